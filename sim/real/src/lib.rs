//! Works with real Apache Kafka clusters. No simulation depends on this crate.
//!
//! | module | purpose |
//! |---|---|
//! | [`remote`] | talks to a real cluster over TCP |
//! | [`init`] | generates a scenario from a real cluster or its configuration files |
//! | [`drive`] | runs a scenario's clients against a real cluster |
//! | [`confirm`] | runs a scenario on Apache Kafka, and compares that with the simulation |
//! | [`yaml`] | loads YAML files |

pub mod confirm;
pub mod drive;
pub mod init;
pub mod remote;
pub mod yaml;

//! Generates a scenario from a real cluster: its config files or its brokers fill a [`ClusterDescription`],
//! which is then written out.
//!
//! | file | contents |
//! |---|---|
//! | `description.rs` | [`ClusterDescription`]: nodes, topics, clients and their relevant configs |
//! | `properties.rs` | a parser for Java's `.properties` |
//! | `files.rs` | [`from_files`]: classifies and reads config files |
//! | `cluster.rs` | [`from_cluster`]: queries a running cluster, read-only |
//! | `write.rs` | [`scenario`]: generates the scenario file |
//! | `variants.rs` | [`fault_variants`]: five variants, each with its faults |
//!
//! *Invariant:* a value is written or printed only if the simulator models its config and can parse it.
//! Secrets therefore never are.

mod cluster;
mod description;
mod files;
mod properties;
mod variants;
mod write;

pub use cluster::from_cluster;
pub use description::ClusterDescription;
pub use files::{FileError, ImportError, from_files};
pub use variants::{FaultVariant, fault_variants};
pub use write::scenario;

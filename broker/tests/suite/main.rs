//! The broker's integration tests. They form one binary, so that the harness and the generic message code are
//! compiled and linked once.
//!
//! | module | content |
//! |---|---|
//! | `harness/` | shared test infrastructure |
//! | `cluster/` | clusters of whole nodes |
//! | `conformance/` | every API in every version, and robustness against any frame |
//! | `controller/` | scripted controller tests, and random walks |
//! | `replica_scripts.rs`, run by `replica_world/` | scripted tests of one broker's partitions |
//! | `replica_model.rs`, run by `replica_cluster/` | randomized replication among three brokers |
//! | `raft_model/` | randomized tests of the metadata quorum |
//! | `storage/` | compaction, retention and timestamps, compared with Kafka 4.4.0 |
//! | `share/` | share groups, compared with Kafka 4.4.0 and under failures |
//! | `tiered/` | tiered storage, compared with measurements of Kafka 4.4.0 |
//! | `log_model.rs` | a partition log compared with a list of batches |
//! | `record_bytes/` | the encoding of the nodes' internal records |
//! | `hostile_bytes/` | fuzz tests of frames, batches and log files |

mod cluster;
mod conformance;
mod controller;
mod harness;
mod hostile_bytes;
mod log_model;
mod raft_model;
mod record_bytes;
mod replica_cluster;
mod replica_model;
mod replica_scripts;
mod replica_world;
mod share;
mod storage;
mod tiered;

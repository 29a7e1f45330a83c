//! The invariants, by subject: the properties of every configuration. What no cause explains is a violation. None of
//! these checks can see the causes.
//!
//! | module | checks of |
//! |---|---|
//! | `log/` | partition logs and acknowledged writes |
//! | `isr/` | ISR membership, leader eligibility and the high watermark |
//! | `leader/` | partition leadership, epochs and replica fetchers |
//! | `quorum/` | the metadata quorum: votes, epochs, roles, commits |
//! | `zookeeper/` | the ZooKeeper ensemble: elections, commits, sessions |
//! | `metadata.rs` | the metadata log and its snapshots |
//! | `zk_mode/` | the controller and the brokers in ZooKeeper mode |
//! | `producer/` | producer guarantees |
//! | `quota.rs` | client quotas |
//! | `consumer/` | the records and offsets that consumers receive |
//! | `group/` | consumer groups and their offsets |
//! | `share/` | share groups: locks, acknowledgements, delivery counts |
//! | `tiered.rs` | tiered storage: uploads, local and remote deletion, remote reads |
//! | `transaction/` | transactions |
//! | `stream/` | stream applications: stores, tasks, pull queries |
//! | `liveness/` | convergence after all faults heal, and time bounds on failover before that |
//! | `needless/` | replicas and members that are removed without a reason |
//! | `limits.rs` | the scenario's limits on unavailability, lag and dropped records |
//! | `assertions.rs` | the nodes' internal assertions |
//! | `migration/` | the migration from ZooKeeper to KRaft |
//! | `mirror/` | MirrorMaker, across clusters |
//! | `application.rs` | the command of `kafkasim test` |

pub mod application;
pub mod assertions;
pub mod consumer;
pub mod group;
pub mod isr;
pub mod leader;
pub mod limits;
pub mod liveness;
pub mod log;
pub mod metadata;
pub mod migration;
pub mod mirror;
pub mod needless;
pub mod producer;
pub mod quorum;
pub mod quota;
pub mod share;
pub mod stream;
pub mod tiered;
pub mod transaction;
pub mod zk_mode;
pub mod zookeeper;

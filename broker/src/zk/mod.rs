//! Kafka's ZooKeeper mode, as in Apache Kafka 3.9: the control plane that keeps its metadata in ZooKeeper.
//! Logs, replication, groups and transactions are the same as with KRaft.
//!
//! | file | responsibility |
//! |---|---|
//! | `task.rs` | runs code that Kafka runs on a thread which blocks on ZooKeeper |
//! | `handle.rs` | [`Zk`]: the requests that such code makes (`KafkaZkClient`) |
//! | `znodes.rs` | the paths and contents of Kafka's znodes |
//! | `entity.rs` | the owners of configs and quotas, and their paths |
//! | `controller/` | [`ZkController`]: the controller election, and the controller |
//! | `events.rs` | the events of brokers and the controller, for checkers and traces |

mod controller;
mod entity;
mod events;
mod handle;
mod task;
pub mod znodes;

pub use controller::ZkController;
pub use entity::Entity;
pub use events::ZkModeEvent;
pub use handle::{Zk, ZkResult};
pub use task::{Shared, Task};

//! Kafka's ZooKeeper mode, as in Apache Kafka 3.9: the control plane that keeps its metadata in ZooKeeper.
//! Logs, replication, groups and transactions are the same as with KRaft.
//!
//! | file | responsibility |
//! |---|---|
//! | `task.rs` | runs code that Kafka runs on a thread which blocks on ZooKeeper |
//! | `handle.rs` | [`Zk`]: the requests that such code makes (`KafkaZkClient`) |
//! | `session.rs` | sends those requests, across lost connections and expired sessions |
//! | `registration.rs` | the cluster id and a broker's ephemeral znode |
//! | `config_watcher.rs` | reads dynamic configs and quotas when they change |
//! | `admin/` | the admin requests that write znodes |
//! | `znodes.rs` | the paths and contents of Kafka's znodes |
//! | `entity.rs` | the owners of configs and quotas, and their paths |
//! | `controller/` | [`ZkController`]: the controller election, and the controller |
//! | `migration/` | the migration to KRaft (KIP-866) |
//! | `events.rs` | the events of brokers and the controller, for checkers and traces |

mod admin;
mod config_watcher;
mod controller;
mod entity;
mod events;
mod handle;
pub mod migration;
mod registration;
mod session;
mod task;
pub mod znodes;

pub use admin::AdminManager;
pub use config_watcher::ConfigWatcher;
pub use controller::ZkController;
pub use entity::Entity;
pub use events::{ZkModeEvent, ZnodeWrite};
pub use handle::{Zk, ZkResult};
pub use registration::{join_cluster, register};
pub use session::{Session, SessionEvent};
pub use task::{Shared, Task};

//! Kafka's ZooKeeper controller (`KafkaController`), as in Apache Kafka 3.9.
//!
//! Every broker runs for election by creating `/controller`. The winner reads all metadata from ZooKeeper
//! into its context and then handles one event at a time. An event writes to ZooKeeper first, and then
//! queues requests for the brokers. While it waits for ZooKeeper, no other event is handled.
//!
//! | file | responsibility |
//! |---|---|
//! | `zk_controller.rs` | [`ZkController`]: the entry point for the node, and the event queue |
//! | `event.rs` | the events, and the outputs of their handlers |
//! | `election.rs` | running for controller, and resigning |
//! | `term.rs` | one term as the controller: failover, and the handler of each event |
//! | `context.rs` | the cached metadata (`ControllerContext`) |
//! | `store.rs` | reads, and writes that are fenced by the controller epoch |
//! | `partition_machine.rs`, `leaders.rs` | the partition state machine, and its election strategies |
//! | `replica_machine.rs` | the replica state machine |
//! | `brokers.rs` | new and dead brokers, controlled shutdown, failed log directories, producer ids |
//! | `topics.rs`, `deletion.rs` | new topics and partitions; topic deletion |
//! | `alter_partition.rs`, `reassignment.rs`, `elect_leaders.rs` | the APIs of these names |
//! | `notify.rs` | turns the context into the partition states of requests |
//! | `batch.rs`, `channels.rs` | build and deliver requests; independent of where the metadata is kept |
//!
//! Limit (simulation): the znodes `/admin/reassign_partitions`, `/admin/preferred_replica_election`,
//! `/isr_change_notification` and `/feature` are not used, and a broker's
//! endpoints do not change while it is registered.
//!
//! Limit (simulation): the controller's reads and writes of ZooKeeper take network round trips and disk syncs,
//! but no CPU time. A real controller with many partitions is slower.

mod alter_partition;
pub(crate) mod batch;
mod brokers;
pub(crate) mod channels;
mod context;
mod deletion;
mod elect_leaders;
mod election;
mod event;
mod leaders;
mod notify;
mod partition_machine;
mod reassignment;
mod replica_machine;
mod store;
mod term;
#[cfg(test)]
mod tests;
mod topics;
mod zk_controller;

pub use zk_controller::ZkController;

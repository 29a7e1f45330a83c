//! Which settings decide how safely a topic is kept.

use broker::group::OFFSETS_TOPIC;
use broker::transaction::TRANSACTION_STATE_TOPIC;

/// The names of the settings that decide how many copies of a topic there are. For internal topics brokers have their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeptBy {
    /// How many replicas.
    pub factor: &'static str,
    /// How many of them must have a record.
    pub min_isr: &'static str,
}

impl KeptBy {
    /// Those of a topic.
    pub fn of(topic: &str) -> KeptBy {
        let (factor, min_isr) = match topic {
            OFFSETS_TOPIC => ("offsets.topic.replication.factor", "the brokers' min.insync.replicas"),
            TRANSACTION_STATE_TOPIC => {
                ("transaction.state.log.replication.factor", "transaction.state.log.min.isr")
            }
            _ => ("replication.factor", "min.insync.replicas"),
        };
        KeptBy { factor, min_isr }
    }
}

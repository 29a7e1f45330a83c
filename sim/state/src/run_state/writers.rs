//! The read-process-write applications and the transactional producers of a plan.

use std::sync::Arc;

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::VecMap;
use broker::ids::TopicPartition;
use broker::trace::TransactionState;
use plan::config::MirrorConfig;
use plan::trace::Blocked;
use plan::{HostId, Plan};

use super::ClusterState;

/// One member of a group or one transactional producer, with one topic that it writes.
#[derive(Debug, Clone)]
pub(super) struct Writer {
    host: HostId,
    /// The `transactional.id`; `None` for an at-least-once streams application.
    transactional_id: Option<String>,
    is_stream: bool,
    topic: String,
}

impl Writer {
    /// Returns the group members that write.
    pub(super) fn members(plan: &Plan) -> Vec<Writer> {
        let written =
            plan.members.iter().flat_map(|member| member.writes().map(move |topic| (member, topic)));
        let writers = written.map(|(member, topic)| Writer {
            host: member.host,
            transactional_id: member.transactional_id().map(str::to_owned),
            is_stream: member.stream.is_some(),
            topic: topic.clone(),
        });
        writers.collect()
    }

    /// Returns the transactional producers that are in no group.
    pub(super) fn standalone(plan: &Plan) -> Vec<Writer> {
        let producers = plan.producers.iter().filter(|producer| producer.transactions.is_some());
        let writers = producers.map(|producer| Writer {
            host: producer.host,
            transactional_id: producer.config.get("transactional.id").cloned(),
            is_stream: false,
            topic: producer.topic.clone(),
        });
        writers.collect()
    }
}

/// The clients that can have transactions, and the transactions that are not complete.
#[derive(Debug, Clone)]
pub(super) struct Transactions {
    /// Transactions that are open, or whose markers are not all written, each with the partitions that get a marker
    /// once its outcome is decided.
    pub(super) open: VecMap<Arc<str>, Vec<TopicPartition>>,
    /// The group members that write what they have read.
    applications: Vec<Writer>,
    /// The transactional producers that belong to no group.
    producers: Vec<Writer>,
}

impl Transactions {
    pub(super) fn new(plan: &Plan) -> Transactions {
        Transactions {
            open: VecMap::new(),
            applications: Writer::members(plan),
            producers: Writer::standalone(plan),
        }
    }

    /// Notes the new state of a transaction.
    pub(super) fn on_change(
        &mut self,
        transactional_id: &Arc<str>,
        state: &TransactionState,
        partitions: &[TopicPartition],
    ) {
        use TransactionState::*;
        match state {
            Ongoing => _ = self.open.insert(transactional_id.clone(), Vec::new()),
            PrepareCommit | PrepareAbort => {
                self.open.insert(transactional_id.clone(), partitions.to_vec());
            }
            Empty | CompleteCommit | CompleteAbort | Dead => {
                self.open.remove(transactional_id);
            }
        }
    }
}

impl ClusterState {
    /// Returns whether the application on this host writes what it has read.
    pub(super) fn is_transforming(&self, host: HostId) -> bool {
        self.transactions.applications.iter().any(|writer| writer.host == host)
    }

    /// Returns whether the application on this host is a streams application.
    pub(super) fn is_streaming(&self, host: HostId) -> bool {
        self.transactions.applications.iter().any(|writer| writer.host == host && writer.is_stream)
    }

    /// Returns whether a read-process-write application writes this topic.
    pub(super) fn is_application_output(&self, topic: &str) -> bool {
        self.transactions.applications.iter().any(|writer| writer.topic == topic)
    }

    /// Returns whether this `transactional.id` has a transaction that is not complete.
    pub fn is_transaction_open(&self, id: &str) -> bool {
        self.transactions.open.keys().any(|open| **open == *id)
    }

    /// Returns whether the transaction with this `transactional.id` cannot complete. A producer that stays down
    /// does not block its transaction, because the coordinator aborts the transaction.
    pub(super) fn is_transaction_blocked(&self, id: &str, blocked: &Blocked) -> bool {
        let is_blocked = |writer: &Writer| {
            writer.transactional_id.as_deref() == Some(id) && blocked.clients.contains(&writer.host)
        };
        let is_unwritable =
            |topic: &str| blocked.unwritable.iter().any(|partition| *partition.topic == *topic);
        let state = self.coordinator_partition(TRANSACTION_STATE_TOPIC, id);
        // The partitions to which the transaction's state and its markers must be written.
        let needed = || self.transactions.open.get(id).into_iter().flatten().chain(&state);
        self.transactions.applications.iter().any(is_blocked)
            || needed().any(|partition| self.no_eligible_leader.contains(partition))
            || MirrorConfig::task_of(id).is_some()
                && needed().any(|partition| blocked.unwritable.contains(partition))
            || blocked.lost_transactions.contains(id)
            || self.transactions.producers.iter().any(|producer| {
                is_blocked(producer)
                    && (is_unwritable(&producer.topic) || is_unwritable(TRANSACTION_STATE_TOPIC))
            })
    }
}

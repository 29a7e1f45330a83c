//! The read-process-write applications of a plan, and the transactions that are not complete.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::trace::TransactionState;
use plan::{HostId, Plan};

use super::ClusterState;

/// The group members that write.
#[derive(Debug, Clone, Default)]
pub(super) struct Writers {
    /// The hosts whose applications write what they have read.
    pub(super) hosts: VecSet<HostId>,
    /// Those of them that run a streams application.
    pub(super) streams: VecSet<HostId>,
    /// The topics that they write.
    pub(super) topics: VecSet<String>,
}

impl Writers {
    pub(super) fn new(plan: &Plan) -> Writers {
        let mut writers = Writers::default();
        for member in &plan.members {
            for topic in member.writes() {
                writers.hosts.insert(member.host);
                writers.streams.extend(member.stream.as_ref().map(|_| member.host));
                writers.topics.insert(topic.clone());
            }
        }
        writers
    }
}

impl ClusterState {
    /// Notes the new state of a transaction.
    pub(super) fn on_transaction(&mut self, id: &Arc<str>, state: TransactionState) {
        use TransactionState::*;
        match state {
            Ongoing | PrepareCommit | PrepareAbort => self.open_transactions.insert(id.clone()),
            Empty | CompleteCommit | CompleteAbort | Dead => self.open_transactions.remove(id),
        };
    }

    /// Returns whether this `transactional.id` has a transaction that is not complete.
    pub fn is_transaction_open(&self, id: &str) -> bool {
        self.open_transactions.contains(id)
    }
}

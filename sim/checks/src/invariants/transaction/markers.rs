//! The part of `transaction-states` that follows the markers of a prepared transaction (TXN-5).

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{ProducerId, TopicPartition};
use broker::trace::{AppendRole, Observation, TransactionState};
use plan::HostId;
use state::Model;

/// For each coordinator and transactional id, the producer of the prepared transaction and the partitions without its marker.
#[derive(Debug, Default)]
pub(super) struct PendingMarkers(VecMap<(HostId, Arc<str>), (ProducerId, Vec<TopicPartition>)>);

impl PendingMarkers {
    /// Processes an event of a node. If it completes a transaction, returns a partition whose leader has appended no marker
    /// since this coordinator prepared or loaded it.
    ///
    /// A coordinator reports the partitions that it leaves out for lack of a leader, which have the cause `marker-skipped`.
    ///
    /// Limit (checks): `transaction-states` requires no marker in a topic that was ever deleted, and none in ZooKeeper mode, where
    /// a restarted coordinator leaves out the partitions that it does not know yet.
    pub fn observe(&mut self, host: HostId, data: &Observation, model: &Model) -> Option<TopicPartition> {
        match data {
            Observation::Appended { log, role, batch }
                if batch.is_control && *role != AppendRole::Follower =>
            {
                for (_, partitions) in
                    self.0.values_mut().filter(|(producer, _)| *producer == batch.producer_id)
                {
                    partitions.retain(|partition| *partition != log.partition);
                }
            }
            Observation::MarkerSkipped { transactional_id, partition: skipped, .. } => {
                let (_, partitions) = self.0.get_mut(&(host, transactional_id.clone()))?;
                partitions.retain(|partition| partition != skipped);
            }
            Observation::BecameLeader { log, .. } => {
                // It reports the transactions of this partition anew, and another coordinator may have completed them.
                let index = model.index_of(log);
                self.0.retain(|(coordinator, id), _| {
                    *coordinator != host || model.transaction_log(id) != index
                });
            }
            Observation::TransactionChanged { transactional_id, producer_id, state, partitions, .. } => {
                use TransactionState::{CompleteAbort, CompleteCommit, PrepareAbort, PrepareCommit};
                let key = (host, transactional_id.clone());
                if matches!(state, PrepareCommit | PrepareAbort) {
                    self.0.insert(key, (*producer_id, partitions.clone()));
                    return None;
                }
                let (_, unmarked) = self.0.remove(&key)?;
                let is_due = |partition: &TopicPartition| {
                    model.log_of(partition).is_some() && model.deleted_logs(partition).next().is_none()
                };
                if matches!(state, CompleteCommit | CompleteAbort) && !model.config().plan.is_zookeeper_mode()
                {
                    return unmarked.into_iter().find(is_due);
                }
            }
            _ => {}
        }
        None
    }
}

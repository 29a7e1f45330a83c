//! Closes the ledger against the disks where no leader shows what is left: on hosts that stay down, and after the checks
//! have stopped.

use std::ops::Range;

use broker::collections::VecSet;
use broker::ids::{Offset, TopicId, TopicPartition};
use broker::trace::Observation;
use plan::PlannedFault;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent};
use reports::model::RecordOutcome;
use scenarios::model::Operation;

use super::batches::AckedBatches;
use super::losses::Placed;
use super::{Departure, Ledger, id_ranges};
use crate::ranges::RangeSet;
use crate::{EndOfRun, Model, StoredLog};

/// Consecutive acknowledged records that the checks have not followed to the end of the run.
#[derive(Debug, Clone)]
pub(super) struct UncheckedRecords {
    partition: TopicPartition,
    /// The id of their topic; `None` if they were acknowledged after the checks had stopped.
    topic_id: Option<TopicId>,
    placed: Placed,
    /// Whether an operator has deleted a topic of that name since they were acknowledged.
    is_topic_deleted: bool,
}

impl UncheckedRecords {
    fn new(partition: &TopicPartition, topic_id: Option<TopicId>, placed: Placed) -> UncheckedRecords {
        UncheckedRecords { partition: partition.clone(), topic_id, placed, is_topic_deleted: false }
    }

    /// Returns whether retention, compaction or an operator has removed the one with this identity, which is on no disk.
    fn is_removed(&self, id: i64, logs: &[&StoredLog], deleted_logs: &VecSet<TopicId>) -> bool {
        let offset = self.placed.offset + (id - self.placed.ids.start);
        let has_passed =
            |log: &&StoredLog| offset < log.offsets.end && log.records.value_at(offset).is_none();
        // The topic that the operator has deleted may be a new one, after the old one was lost with the metadata.
        let is_deleted = self.is_topic_deleted && self.topic_id.is_none_or(|id| deleted_logs.contains(&id));
        is_deleted || logs.iter().any(has_passed)
    }
}

impl Ledger {
    /// Enters the batches of a log that no replica has, after the last of their replicas have lost them.
    pub(super) fn close_destroyed(&mut self, index: usize, acked: &mut AckedBatches, model: &Model) {
        let log = model.log(index);
        let damaged =
            log.replicas.iter().filter_map(|(host, replica)| Some((replica.lost.as_ref()?.from, *host)));
        // The replica that has kept most accounts for what all have lost.
        let Some((_, host)) = damaged.max() else { return };
        for replica in log.replicas.values() {
            acked.split_merged(replica.chain.divergence_offset(&log.committed));
        }
        self.comparisons += acked.0.len() as u64;
        let batches =
            acked.take(0, |batch| log.replicas.values().all(|replica| !batch.is_in(&replica.chain, log)));
        let destroyed =
            self.depart(Departure { log: index, batches, lacked_by: Some(host), is_deleted: false }, model);
        self.final_departures.extend(destroyed);
    }

    fn close_unchecked(&mut self, end: &EndOfRun) {
        let logs: Vec<&StoredLog> = end.disks.values().flatten().collect();
        let stored: RangeSet =
            logs.iter().flat_map(|log| log.records.runs(0..Offset::MAX)).map(|(_, ids)| ids).collect();
        for records in std::mem::take(&mut self.unchecked) {
            let Range { start, end: next } = records.placed.ids;
            self.in_log.extend(stored.overlaps(start, next).into_iter().map(|(from, to)| from..to));
            let is_own = |log: &&StoredLog| {
                log.id.partition == records.partition
                    && records.topic_id.is_none_or(|id| id == log.id.topic_id)
            };
            let own: Vec<&StoredLog> = logs.iter().copied().filter(is_own).collect();
            for id in stored.iter_gaps(start, next).flat_map(|(from, to)| from..to) {
                if records.is_removed(id, &own, &self.deleted_unchecked) {
                    self.enter(RecordOutcome::Removed, Some(id..id + 1), end.at);
                } else {
                    self.enter(RecordOutcome::Lost, Some(id..id + 1), end.at);
                    self.lost_unchecked.get_or_insert_with(&records.partition, RangeSet::default).insert(id);
                }
            }
        }
    }
}

impl Model {
    /// Enters the records that an event sends, fails, acknowledges or deletes after the checks have stopped.
    pub fn observe_unchecked(&mut self, event: &TraceEvent) {
        self.count_sends(event);
        match &event.data {
            EventData::Client(HistoryEvent::Acked { partition, base_offset: Some(base), values, .. }) => {
                let mut offset = *base;
                for ids in id_ranges(values) {
                    let count = ids.end - ids.start;
                    self.ledger.unchecked.push(UncheckedRecords::new(
                        partition,
                        None,
                        Placed { offset, ids },
                    ));
                    offset += count;
                }
            }
            EventData::Client(HistoryEvent::Operated { fault, refused: None, .. }) => {
                self.uncheck_acked();
                let operation = self.config().plan.fault(fault).and_then(PlannedFault::operation);
                let topic = operation.and_then(Operation::deleted_topic).map(str::to_owned);
                for records in &mut self.ledger.unchecked {
                    records.is_topic_deleted |= topic.as_deref() == Some(&*records.partition.topic);
                }
            }
            EventData::Node(Observation::LogDeleted { log, .. }) => {
                self.ledger.deleted_unchecked.insert(log.topic_id);
            }
            _ => {}
        }
    }

    /// Decides the outcomes of the acknowledged records after the checks have stopped. They stay unknown if no disk was
    /// read.
    pub fn close_unchecked_ledger(&mut self, end: &EndOfRun) {
        if !end.disks.is_empty() {
            self.uncheck_acked();
            self.ledger.close_unchecked(end);
        }
    }

    /// Adds the records that were acknowledged before the checks stopped to the unchecked ones.
    fn uncheck_acked(&mut self) {
        for (index, acked) in std::mem::take(&mut self.ledger.acked) {
            let id = self.log(index).id.clone();
            let runs = acked.0.values().flat_map(|batch| batch.runs());
            self.ledger.unchecked.extend(runs.map(|(offset, ids)| {
                UncheckedRecords::new(&id.partition, Some(id.topic_id), Placed { offset, ids })
            }));
        }
    }
}

//! Checks of the brokers' state for idempotent producers.
//!
//! - `producer-state-is-fold` (D-3): a broker's producer state matches its log.
//! - `producer-id-unique` (D-6): no producer id is allocated twice.
//! - `retry-same-offset` (D-5): an idempotent producer gets its batch's real offset, however often it
//!   retries.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LogId, NodeId, Offset, ProducerId, TopicPartition};
use broker::trace::{
    AppendRole, BatchSummary, CleaningStep, MetadataEvent, Observation, ProducerSummary, TruncationReason,
};
use plan::HostId;
use plan::history::{HistoryEvent, Value};
use plan::trace::{EventData, TraceEvent};
use state::dense_map::slot;
use state::{AppendedBatch, Model, ModelStep, SUMMARISED};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum ProducerStateViolation {
    #[error(
        "has producer state {}, but its log has {} ({log})",
        describe(state),
        in_log.as_ref().map_or("nothing".to_owned(), describe)
    )]
    StateDiffers { state: ProducerSummary, in_log: Option<ProducerSummary>, log: LogId },
    #[error("has no producer state for {} ({log})", describe(missing))]
    StateMissing { missing: ProducerSummary, log: LogId },
    #[error("{host} compacts away {}, which is the producer's last batch ({log})", describe(last))]
    LastBatchCompacted { host: String, last: ProducerSummary, log: LogId },
    #[error(
        "producer ids {first}..{end} are allocated to broker {broker}, overlapping ids {other}..{other_end} \
         of broker {owner}"
    )]
    BlocksOverlap {
        first: ProducerId,
        end: ProducerId,
        broker: NodeId,
        other: ProducerId,
        other_end: ProducerId,
        owner: NodeId,
    },
    #[error("producers {owner} and {producer} both write with producer id {producer_id} (offset {offset})")]
    SharedId { owner: u32, producer: u32, producer_id: ProducerId, offset: Offset },
    #[error("producer id {producer_id} is in a log, but only ids {low}..{high} were allocated")]
    UnallocatedId { producer_id: ProducerId, low: ProducerId, high: ProducerId },
    #[error(
        "offsets {base}..{end} of {partition} are acknowledged to an idempotent producer, and no leader \
         appended such a batch there"
    )]
    AckedWithoutAppend { base: Offset, end: Offset, partition: TopicPartition },
}

/// The producer batches in one replica's log, in offset order.
#[derive(Debug, Clone, Default)]
struct ProducerBatches {
    start: Offset,
    /// Below this offset, `entries` has only the last batch and the last marker of each producer.
    summarised: Offset,
    entries: Vec<Entry>,
    /// The last offsets of the batches that disappear when the cleaner swaps in its cleaned segment.
    cleaned: Vec<Offset>,
}

impl ProducerBatches {
    fn summarise(&mut self, end: Offset) {
        let mut seen = VecSet::new();
        self.entries.reverse();
        self.entries.retain(|entry| {
            entry.state.last_offset >= end || seen.insert((entry.state.producer_id, entry.is_control))
        });
        self.entries.reverse();
        self.entries.shrink_to_fit();
        self.summarised = end;
    }

    /// Returns whether a producer whose last batch this is may have expired.
    fn may_have_expired(&self, host: HostId, last: &ProducerSummary, model: &Model) -> bool {
        let found = self.entries.binary_search_by_key(&last.last_offset, |entry| entry.state.last_offset);
        found.is_ok_and(|index| model.may_have_expired(host, self.entries[index].max_timestamp))
    }
}

#[derive(Debug, Clone, Copy)]
struct Entry {
    state: ProducerSummary,
    /// Whether the batch has no sequence number: a transaction marker or a transactional offset commit.
    is_control: bool,
    max_timestamp: i64,
}

impl Entry {
    fn of(batch: &BatchSummary) -> Option<Entry> {
        let records = batch.last_offset - batch.base_offset;
        // Sequences wrap to 0 after the largest one (`DefaultRecordBatch.incrementSequence`).
        let last = (i64::from(batch.base_sequence) + records) & i64::from(i32::MAX);
        let state = ProducerSummary {
            producer_id: batch.producer_id,
            producer_epoch: batch.producer_epoch,
            last_sequence: i32::try_from(last).unwrap_or(0),
            last_offset: batch.last_offset,
        };
        // The offsets of a transaction have no sequences.
        let is_control = batch.is_control || batch.base_sequence < 0;
        if batch.producer_id < 0 {
            return None;
        }
        Some(Entry { state, is_control, max_timestamp: batch.max_timestamp })
    }
}

/// Whenever a broker rebuilds its producer state (boot, truncation, becoming leader), the state matches its
/// log: each producer's last epoch, sequence and offset. Source: D-3, IDM-1, IDM-4, KIP-98.
///
/// The cleaner must keep each producer's last batch, or at least its header (CMP-3).
///
/// State for batches that retention has deleted may or may not be kept. Producers with transaction markers
/// are skipped, because a marker changes the epoch without a sequence. A producer may expire once the
/// timestamp of its last batch is older than `producer.id.expiration.ms`.
#[derive(Debug, Default)]
pub struct ProducerStateIsFold {
    /// The producer batches of each replica, indexed by log and then by host.
    written: Vec<Vec<ProducerBatches>>,
}

/// Returns the producer state implied by the batches below `log_end`, with `None` for producers that are
/// skipped.
fn fold(written: &ProducerBatches, log_end: Offset) -> VecMap<ProducerId, Option<ProducerSummary>> {
    let mut folded = VecMap::new();
    for entry in written.entries.iter().filter(|entry| entry.state.last_offset < log_end) {
        let is_skipped = entry.is_control || folded.get(&entry.state.producer_id) == Some(&None);
        folded.insert(entry.state.producer_id, if is_skipped { None } else { Some(entry.state) });
    }
    folded
}

fn find_difference(
    host: HostId,
    written: &ProducerBatches,
    log_end: Offset,
    reported: &[ProducerSummary],
    log: &LogId,
    model: &Model,
) -> Option<ProducerStateViolation> {
    let folded = fold(written, log_end);
    for state in reported {
        let expected = folded.get(&state.producer_id);
        let is_right = match expected {
            Some(None) => true,
            Some(Some(expected)) => expected == state,
            None => state.last_offset < written.start.max(written.summarised),
        };
        if !is_right {
            return Some(ProducerStateViolation::StateDiffers {
                state: *state,
                in_log: expected.copied().flatten(),
                log: log.clone(),
            });
        }
    }
    let is_reported = |id: ProducerId| reported.iter().any(|state| state.producer_id == id);
    let missing = folded.into_values().flatten().find(|expected| {
        expected.last_offset >= written.start
            && !is_reported(expected.producer_id)
            && !written.may_have_expired(host, expected, model)
    })?;
    Some(ProducerStateViolation::StateMissing { missing, log: log.clone() })
}

fn describe(state: &ProducerSummary) -> String {
    let ProducerSummary { producer_id, producer_epoch, last_sequence, last_offset } = state;
    format!(
        "sequence {last_sequence} of producer {producer_id} (epoch {producer_epoch}) at offset {last_offset}"
    )
}

impl Check for ProducerStateIsFold {
    fn interest(&self) -> Interest {
        Interest::LOG_CONTENT.and(Interest::LOG_START).and(Interest::PRODUCER_STATES).and(Interest::CLEANING)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        if model.log(index).id.is_metadata() {
            return;
        }

        let written = slot(slot(&mut self.written, index), host.0 as usize);
        match observation {
            Observation::Appended { batch, .. } => written.entries.extend(Entry::of(batch)),
            Observation::Truncated {
                to,
                reason: TruncationReason::OutOfRange | TruncationReason::MovedToTieredStorage,
                ..
            } => {
                *written = ProducerBatches { start: *to, ..ProducerBatches::default() };
            }
            Observation::Truncated { to, .. } => {
                let keep = written.entries.partition_point(|entry| entry.state.last_offset < *to);
                written.entries.truncate(keep);
                // A log that is reset to this offset has nothing below it.
                written.start = written.start.min(*to);
            }
            Observation::LogOpened { log_start, batches, .. } => {
                written.start = *log_start;
                written.summarised = 0;
                written.entries = Vec::with_capacity(batches.iter().filter_map(Entry::of).count());
                written.entries.extend(batches.iter().filter_map(Entry::of));
            }
            Observation::LogCreated { .. } | Observation::LogDeleted { .. } => {
                *written = ProducerBatches::default()
            }
            Observation::LogStartAdvanced { to, .. } => written.start = *to,
            Observation::SegmentCleaned { from, to, batches, .. } => {
                let is_removed = |state: &ProducerSummary| {
                    (*from..*to).contains(&state.last_offset)
                        && batches
                            .binary_search_by_key(&state.last_offset, |batch| batch.last_offset)
                            .is_err()
                };
                let mut lasts = fold(written, Offset::MAX).into_values().flatten().peekable();
                findings.evaluations += u64::from(lasts.peek().is_some());
                if let Some(last) =
                    lasts.find(|last| is_removed(last) && !written.may_have_expired(host, last, model))
                {
                    let problem = ProducerStateViolation::LastBatchCompacted {
                        host: model.name(host),
                        last,
                        log: model.log(index).id.clone(),
                    };
                    findings.report(event, model, Some(index), problem);
                }
                written.cleaned = written
                    .entries
                    .iter()
                    .filter(|entry| is_removed(&entry.state))
                    .map(|entry| entry.state.last_offset)
                    .collect();
            }
            Observation::Cleaning { step: CleaningStep::Swapped, .. } => {
                let cleaned = std::mem::take(&mut written.cleaned);
                written.entries.retain(|entry| {
                    entry.is_control || cleaned.binary_search(&entry.state.last_offset).is_err()
                });
            }
            Observation::ProducerStates { log_end, states, .. } => {
                // `remote-state-matches` covers the batches that are only in the object store.
                let tiered = if model.config().tiered_storage.is_some() {
                    model.log(index).replica(host)
                } else {
                    None
                };
                written.start = written.start.max(tiered.map_or(0, |replica| replica.local_start));
                let problem = find_difference(host, written, *log_end, states, &model.log(index).id, model);
                findings.evaluations += u64::from(!states.is_empty() || problem.is_some());
                findings.examined += states.len() as u64;
                if let Some(problem) = problem {
                    let problem = Problem::by(model.name(host), problem);
                    findings.report(event, model, Some(index), problem);
                }
                // A reopened log has all its batches again, and the next summary waits until it has caught up.
                let end = model.log(index).summary.end;
                if written.summarised < end && end <= *log_end {
                    written.summarise(end);
                }
            }
            _ => {}
        }
    }

    fn summarise(&mut self, log: usize, model: &Model) {
        let replicas = self.written.get_mut(log).into_iter().flatten();
        for written in replicas {
            written.summarise(model.log(log).summary.end);
        }
    }
}

/// The producer id blocks that the controller allocates to brokers do not overlap (D-6), every id in a log
/// comes from such a block, and batches with one id are acknowledged to only one producer or
/// `transactional.id`. Source: D-6, KIP-730, VK `ClientsHaveDifferentProducerEpochs`.
#[derive(Debug, Default)]
pub struct ProducerIdUnique {
    /// The end and owner of each allocated block, by its first id.
    blocks: VecMap<ProducerId, (ProducerId, NodeId)>,
    /// The lowest allocated id, and the first id above all allocated blocks.
    range: Option<(ProducerId, ProducerId)>,
    /// For each producer id, the number of the producer whose batches were acknowledged. For a producer with
    /// a `transactional.id`, it is the number of the first incarnation of the first producer with that id.
    owners: VecMap<ProducerId, u32>,
}

impl ProducerIdUnique {
    fn allocated(&mut self, broker: NodeId, first: ProducerId, size: i32) -> Option<ProducerStateViolation> {
        let end = first + i64::from(size);
        let below = self.blocks.range(..end).next_back().filter(|(_, (other_end, _))| *other_end > first);
        let problem = below.map(|(other, (other_end, owner))| ProducerStateViolation::BlocksOverlap {
            first,
            end,
            broker,
            other: *other,
            other_end: *other_end,
            owner: *owner,
        });
        self.blocks.insert(first, (end, broker));
        self.extend_range(first, end);
        problem
    }

    fn extend_range(&mut self, first: ProducerId, end: ProducerId) {
        let (low, high) = self.range.unwrap_or((first, end));
        self.range = Some((low.min(first), high.max(end)));
    }

    fn check_owner(
        &mut self,
        id: ProducerId,
        producer: u32,
        offset: Offset,
    ) -> Option<ProducerStateViolation> {
        let owner = *self.owners.entry(id).or_insert(producer);
        if owner == producer {
            return None;
        }

        Some(ProducerStateViolation::SharedId { owner, producer, producer_id: id, offset })
    }
}

impl Check for ProducerIdUnique {
    fn interest(&self) -> Interest {
        Interest::METADATA.and(Interest::LEADER_APPENDED).and(Interest::ACKED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let problem = match &event.data {
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::ProducerIdsAllocated { broker, first, size },
                ..
            }) if step.is_new_metadata => {
                findings.evaluations += 1;
                self.allocated(*broker, *first, *size)
            }
            // The controller epoch does not fence this write to ZooKeeper, so a former controller can still allocate a
            // block after a migration has copied the metadata (`ZkProducerIdManager.getNewProducerIdBlock`).
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::ProducerIdsAllocated { first, size, .. },
                ..
            }) => return self.extend_range(*first, first + i64::from(*size)),
            EventData::Node(Observation::Appended { role: AppendRole::Leader(_), batch, .. })
                if batch.producer_id >= 0 =>
            {
                let Some((low, high)) = self.range else { return };
                let id = batch.producer_id;
                let is_known = (low..high).contains(&id);
                if !is_known {
                    Some(ProducerStateViolation::UnallocatedId { producer_id: id, low, high })
                } else {
                    None
                }
            }
            EventData::Client(HistoryEvent::Acked {
                partition,
                is_idempotent: true,
                base_offset: Some(base),
                values,
                ..
            }) => {
                // Two leaders may each have written at this offset, and then it is unknown which of them sent
                // the acknowledgement.
                let mut ids = appended_at(model, partition, *base).map(|batch| batch.producer_id);
                let id = ids.next().filter(|id| *id >= 0 && ids.all(|other| other == *id));
                let (Some(id), Some(value)) = (id, values.first()) else { return };
                let config = model.config();
                let kept =
                    config.producer_of(*value).and_then(|producer| producer.transactional_id.as_deref());
                let owner = kept.and_then(|id| config.producers_with_id(id).next());
                let first = owner.and_then(|owner| Value::producer_number(owner.number, 0));
                findings.evaluations += 1;
                self.check_owner(id, first.unwrap_or(value.producer()), *base)
            }
            _ => return,
        };
        findings.examined += 1;
        if let Some(problem) = problem {
            findings.report(event, model, step.log, problem);
        }
    }
}

/// An acknowledgement to an idempotent producer has the offset at which some leader appended an idempotent
/// batch with the same number of records. In particular, the response to a retry has the offset of the
/// original append. Source: D-5, IDM-2, KIP-98.
#[derive(Debug, Default)]
pub struct RetrySameOffset;

/// Batches that leaders appended at this offset, the newest epoch first.
fn appended_at<'a>(
    model: &'a Model,
    partition: &'a TopicPartition,
    base: Offset,
) -> impl Iterator<Item = &'a AppendedBatch> {
    let newest = model.log_of(partition).map(|log| model.log(log));
    let lines = newest.into_iter().flat_map(|log| log.appends_by_epoch.values().rev());
    lines.filter_map(move |line| line.at(base))
}

impl Check for RetrySameOffset {
    fn interest(&self) -> Interest {
        Interest::ACKED
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Client(HistoryEvent::Acked {
            partition,
            is_idempotent: true,
            base_offset: Some(base),
            values,
            ..
        }) = &event.data
        else {
            return;
        };
        // A re-created partition has a new log, which does not contain what the old one acknowledged.
        let Some(log) = model.log_of(partition).filter(|log| !model.log(*log).appends_by_epoch.is_empty())
        else {
            return;
        };
        if *base < model.log(log).summary.end {
            return findings.skip(1, SUMMARISED);
        }
        findings.count_comparison(values.len() as u64);
        let is_match =
            |batch: &AppendedBatch| batch.producer_id >= 0 && batch.records as usize == values.len();
        if appended_at(model, partition, *base).any(is_match) {
            return;
        }
        let end = base + values.len() as Offset;
        let problem =
            ProducerStateViolation::AckedWithoutAppend { base: *base, end, partition: partition.clone() };
        findings.report_offsets(event, model, Some(log), problem, *base..end);
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::BatchSummary;

    use super::*;
    use crate::fixture::*;

    fn produced(base: Offset, producer_id: ProducerId, base_sequence: i32) -> BatchSummary {
        BatchSummary { producer_id, producer_epoch: 0, base_sequence, ..batch(base, 2, 0, 1) }
    }

    mod fold {
        use super::*;

        #[test]
        fn log_reset_to_a_later_start_has_no_producer_state() {
            for (reason, expected) in [
                (TruncationReason::OutOfRange, Outcome::Vacuous),
                (TruncationReason::DivergingEpoch, Outcome::Violated),
            ] {
                let mut trace = TraceBuilder::started(config());
                trace
                    .write(0, &[1], produced(0, 7, 0))
                    .node(1, Observation::Truncated { log: log(), from: 2, to: 9, reason });
                trace.node(1, Observation::ProducerStates { log: log(), log_end: 9, states: vec![] });
                assert_eq!(trace.outcome("producer-state-is-fold"), expected, "{reason:?}");
            }
        }

        fn state(producer_id: ProducerId, last_sequence: i32, last_offset: Offset) -> ProducerSummary {
            ProducerSummary { producer_id, producer_epoch: 0, last_sequence, last_offset }
        }

        /// Appends two batches of producer 9 and one of producer 4, truncates to `truncate`, and reports
        /// `states`.
        fn outcome(truncation: Offset, states: &[ProducerSummary]) -> Outcome {
            let mut trace = TraceBuilder::started(config());
            for batch in [produced(0, 9, 0), produced(2, 4, i32::MAX), produced(4, 9, 2)] {
                trace.write(0, &[], batch);
            }
            trace.truncate(0, 6, truncation);
            let states = states.to_vec();
            trace.node(0, Observation::ProducerStates { log: log(), log_end: truncation, states });
            trace.outcome("producer-state-is-fold")
        }

        #[test]
        fn a_fold_is_accepted_and_sequences_wrap() {
            assert_eq!(outcome(6, &[state(4, 0, 3), state(9, 3, 5)]), Outcome::Held);
            assert_eq!(outcome(4, &[state(4, 0, 3), state(9, 1, 1)]), Outcome::Held);
        }

        #[test]
        fn d_3_state_that_survives_truncation_or_is_missing_is_rejected() {
            assert_eq!(outcome(4, &[state(4, 0, 3), state(9, 3, 5)]), Outcome::Violated);
            assert_eq!(outcome(6, &[state(9, 3, 5)]), Outcome::Violated);
            assert_eq!(outcome(6, &[state(4, 0, 3), state(7, 0, 2), state(9, 3, 5)]), Outcome::Violated);
        }

        #[test]
        fn what_retention_deleted_may_be_remembered_or_not() {
            for states in [&[state(4, 0, 3), state(9, 3, 5)][..], &[state(9, 3, 5)]] {
                let mut trace = TraceBuilder::started(config());
                for batch in [produced(0, 9, 0), produced(2, 4, i32::MAX), produced(4, 9, 2)] {
                    trace.write(0, &[], batch);
                }
                trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: 4 });
                let states = states.to_vec();
                trace.node(0, Observation::ProducerStates { log: log(), log_end: 6, states });
                assert_eq!(trace.outcome("producer-state-is-fold"), Outcome::Held);
            }
        }
    }

    mod ids {
        use super::*;

        const NAME: &str = "producer-id-unique";

        fn allocated(broker: i32, first: ProducerId) -> MetadataEvent {
            MetadataEvent::ProducerIdsAllocated { broker: NodeId(broker), first, size: 1_000 }
        }

        fn started() -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace.commit_metadata(allocated(0, 0)).commit_metadata(allocated(1, 1_000));
            trace
        }

        #[test]
        fn blocks_side_by_side_and_ids_from_them_are_accepted() {
            let mut trace = started();
            trace
                .write(0, &[], produced(0, 5, 0))
                .ack(0, values(1..3))
                .write(0, &[], produced(2, 5, 0))
                .ack(2, values(3..5));
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn restarted_producer_keeps_its_id_only_with_a_transactional_id() {
            for (id, wanted) in [(Some("copy"), Outcome::Held), (None, Outcome::Violated)] {
                let mut config = config();
                config.producers[0].transactional_id = id.map(str::to_owned);
                let mut trace = TraceBuilder::started(config);
                trace.commit_metadata(allocated(0, 0)).write(0, &[], produced(0, 5, 0)).ack(0, values(1..3));
                trace.write(0, &[], produced(2, 5, 0)).ack(2, vec![Value::new(PRODUCER_NUMBER + 1, 0)]);
                assert_eq!(trace.outcome(NAME), wanted);
            }
        }

        #[test]
        fn d_6_blocks_that_overlap_are_rejected() {
            for first in [0, 500, 1_999] {
                let mut trace = started();
                trace.commit_metadata(allocated(2, first));
                assert_eq!(trace.outcome(NAME), Outcome::Violated, "{first}");
            }
        }

        #[test]
        fn d_6_unallocated_or_shared_producer_id_is_rejected() {
            let mut trace = started();
            trace.write(0, &[], produced(0, 2_000, 0));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
            let mut trace = started();
            trace.write(0, &[], produced(0, 5, 0)).ack(0, values(1..3)).write(0, &[], produced(2, 5, 0));
            trace.ack(2, vec![Value::new(7, 1), Value::new(7, 2)]);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }
    }

    mod retry_offset {
        use super::*;

        fn outcome(batch: BatchSummary, reported: i64) -> Outcome {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch).commit(0, 0, 0, 2).ack(reported, values(1..3));
            trace.outcome("retry-same-offset")
        }

        #[test]
        fn acknowledgement_with_the_batch_offset_is_accepted() {
            assert_eq!(outcome(produced(0, 9, 0), 0), Outcome::Held);
        }

        #[test]
        fn d_5_wrong_offset_size_or_producer_is_rejected() {
            let batch = produced(0, 9, 0);
            assert_eq!(outcome(batch, 1), Outcome::Violated);
            assert_eq!(outcome(BatchSummary { last_offset: 2, ..batch }, 0), Outcome::Violated);
            assert_eq!(outcome(BatchSummary { producer_id: -1, ..batch }, 0), Outcome::Violated);
        }
    }
}

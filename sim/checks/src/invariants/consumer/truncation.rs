//! The `truncation-noticed` check (H-6): a consumer never continues in a log that diverges from what it has
//! read.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{EventData, TraceEvent};
use state::ledger::LedgerReader;
use state::ranges::RangeSet;
use state::{CheckerConfig, EndOfRun, HashChain, LogModel, Model, ModelStep, PartitionKey};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum TruncationViolation {
    #[error(
        "{partition} was truncated below offset {position}: {host} reset its position to offset {offset}, \
         expected a seek to the divergence offset"
    )]
    ResetInsteadOfSeek { partition: TopicPartition, position: Offset, host: String, offset: Offset },
    #[error(
        "{partition} was truncated below offset {position}: {host} continued at offset {offset}, expected \
         at most offset {highest}"
    )]
    SeekBeyondDivergence {
        partition: TopicPartition,
        position: Offset,
        host: String,
        offset: Offset,
        highest: Offset,
    },
    #[error(
        "{host} continued at offset {first} of {partition} without detecting that the records it read below \
         offset {next} were truncated"
    )]
    Undetected { host: String, first: Offset, partition: TopicPartition, next: Offset },
    #[error("group {group} did not read offset {offset} of {partition} again after its truncation")]
    NotReadAgain { group: String, offset: Offset, partition: TopicPartition },
}

/// A consumer's progress: its next offset, the hash of the log below that, and the leader epoch of the last
/// record.
#[derive(Debug, Clone, Copy)]
struct ReadPosition {
    next: Offset,
    hash: u64,
    epoch: LeaderEpoch,
}

/// Checks that a consumer changes its position before it continues, if the log was truncated below its
/// position and has since grown past it with other records. Source: KIP-320; the rule number is ours.
///
/// The consumer asks the new leader for the end offset of the epoch of its last record. A leader that never
/// had that epoch returns the end of the previous one. If that is not below the position, which takes several
/// unclean elections, the truncation cannot be detected, and the records that the consumer missed are a
/// explained loss. There is also nothing to detect if the new log starts at or above the position, because
/// the divergent records are deleted (KIP-107), or if they were compacted away before the leader copied the log.
///
/// A stale leader may still serve the old records, and a response from a former leader may still be in flight
/// or buffered for the next poll. So nothing is checked while an old log extends, or extended, beyond what
/// the consumer has read.
///
/// A consumer that detects the truncation seeks to the divergence offset. It must not apply
/// `auto.offset.reset`, which would skip or repeat other records
/// (`SubscriptionState.maybeCompleteValidation`).
///
/// If a group's library does not validate positions, the records that it has missed are counted at the end of the run.
#[derive(Debug, Default)]
pub struct TruncationNoticed {
    positions: VecMap<(HostId, PartitionKey), ReadPosition>,
    /// For each group with a member that does not validate its position: that member, and the ids of all records received.
    received: VecMap<String, (HostId, RangeSet)>,
}

/// Returns the current and the remembered earlier contents of all replicas of a log.
fn all_contents(log: &LogModel) -> impl Iterator<Item = &HashChain> {
    let held =
        log.replicas.values().flat_map(|replica| replica.before_truncations.iter().chain([&replica.chain]));
    held.chain(&log.former_chains)
}

impl TruncationNoticed {
    /// Returns whether the records from `first` on belong to a log that diverges from what this consumer has
    /// read.
    fn has_diverged(position: ReadPosition, first: Offset, log: usize, model: &Model) -> bool {
        let log = model.log(log);
        let host = log.last_leader.and_then(|node| model.host_of(node));
        let leader = host.and_then(|host| log.replica(host));
        let fork = log.forks.iter().find(|fork| fork.contains_batch(position.next - 1, position.epoch));
        if leader.is_some_and(|leader| position.next <= leader.start)
            || host
                .zip(fork)
                .is_some_and(|(host, fork)| log.is_replication_gap(host, fork.offsets.start..position.next))
        {
            return false;
        }
        let has_read_part =
            |chain: &HashChain| chain.has_prefix(position.next, position.hash, position.epoch);
        !has_read_part(&log.committed)
            && !all_contents(log).any(|chain| has_read_part(chain) && chain.end() > first)
    }

    /// Returns whether the consumer's last records were truncated, and position validation must have shown
    /// that. Without a new leader epoch nothing is validated, and the consumer may get `OFFSET_OUT_OF_RANGE`.
    /// An epoch that a deleted topic of the same name had reached may not be new to the consumer.
    fn must_seek(position: ReadPosition, log: &LogModel, model: &Model) -> bool {
        log.start < position.next
            && log.forks.iter().any(|fork| fork.contains_batch(position.next - 1, position.epoch))
            && log.committed.epoch_end(position.epoch) < position.next
            && log.takeover.resumed_epoch < position.epoch
            && model
                .deleted_logs(&log.id.partition)
                .all(|deleted| deleted.newest_epoch < log.takeover.started_epoch)
    }

    /// Returns what is wrong if a consumer whose records were truncated moves to `offset` for this reason.
    fn wrong_move(
        position: ReadPosition,
        offset: Offset,
        reason: PositionReason,
        log: &LogModel,
        host: HostId,
        model: &Model,
    ) -> Option<TruncationViolation> {
        match (reason, &log.forks[..]) {
            (PositionReason::Reset, _) => Some(TruncationViolation::ResetInsteadOfSeek {
                partition: log.id.partition.clone(),
                position: position.next,
                host: model.name(host),
                offset,
            }),
            // Further forks and compaction can move the end offset that a leader returns for an epoch.
            (PositionReason::TruncationDetected, [fork]) if log.compacted.end == 0 => {
                let diverged =
                    all_contents(log).filter(|chain| !chain.has_hash_at(position.next, position.hash));
                let ends = diverged.map(|chain| chain.epoch_end(fork.epoch));
                let highest = ends.fold(fork.offsets.start.max(log.start), Offset::max);
                if highest < offset && offset < position.next {
                    Some(TruncationViolation::SeekBeyondDivergence {
                        partition: log.id.partition.clone(),
                        position: position.next,
                        host: model.name(host),
                        offset,
                        highest,
                    })
                } else {
                    None
                }
            }
            _ => None,
        }
    }

    /// Returns the anomaly of a consumer that continues at `first`. It has a scope only if no leader's
    /// response showed the divergence.
    fn undetected_truncation(
        position: ReadPosition,
        host: HostId,
        first: Offset,
        index: usize,
        model: &Model,
    ) -> ObservedAnomaly {
        let log = model.log(index);
        let name = model.name(host);
        let next = position.next;
        let problem =
            TruncationViolation::Undetected { host: name, first, partition: log.id.partition.clone(), next };
        let fork = log.forks.iter().find(|fork| fork.contains_batch(next - 1, position.epoch));
        match fork {
            Some(fork) if log.committed.epoch_end(position.epoch) >= next => {
                let unread = fork.offsets.start..next;
                let records = log.committed.count_data_records(unread.start, next);
                let anomaly =
                    ObservedAnomaly::of_offsets(AnomalyKind::Unread, Subject::Branch, index, unread, problem);
                anomaly.with_record_count(records).since(0)
            }
            _ => ObservedAnomaly::new(AnomalyKind::Unread, [], problem).at(index, next..first + 1),
        }
    }
}

impl Check for TruncationNoticed {
    fn new(config: &CheckerConfig) -> Self {
        let mut check = TruncationNoticed::default();
        for (id, group) in config.groups.iter() {
            if let Some(member) =
                group.members.iter().find(|host| !group.behaviour(**host).validates_position)
            {
                check.received.insert(id.clone(), (*member, RangeSet::default()));
            }
        }
        check
    }

    fn interest(&self) -> Interest {
        Interest::READS.and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        if !self.received.is_empty()
            && let Some((_, received)) =
                model.config().group_of(host).and_then(|id| self.received.get_mut(id))
        {
            if let EventData::Client(HistoryEvent::Polled { records, .. }) = &event.data {
                findings.count_comparison(records.len() as u64);
                for (_, value) in records.iter() {
                    received.insert(value.0 as i64);
                }
            }
            return;
        }
        let (partition, records) = match &event.data {
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) => (partition, records),
            EventData::Client(HistoryEvent::Positioned { partition, offset, reason }) => {
                if let Some(position) = self.positions.remove(&(host, model.key_of(partition)))
                    && let Some(log) = model.log_of(partition)
                    && Self::must_seek(position, model.log(log), model)
                    && let Some(problem) =
                        Self::wrong_move(position, *offset, *reason, model.log(log), host, model)
                {
                    findings.report(event, model, Some(log), problem);
                }
                return;
            }
            EventData::World(_) => return self.positions.retain(|(reader, _), _| *reader != host),
            _ => return,
        };
        let (Some((first, _)), Some((last, _))) = (records.first(), records.last()) else { return };
        let Some(log) = model.log_of(partition) else { return };
        findings.examined += records.len() as u64;
        let key = (host, model.key_of(partition));
        if let Some(position) = self.positions.get(&key).copied() {
            findings.evaluations += 1;
            if Self::has_diverged(position, *first, log, model) {
                findings.anomaly(Self::undetected_truncation(position, host, *first, log, model));
            }
        }
        // The hash is known only at batch boundaries.
        let committed = &model.log(log).committed;
        if let (Some(hash), Some(epoch)) = (committed.hash_at(last + 1), committed.epoch_at(*last)) {
            self.positions.insert(key, ReadPosition { next: last + 1, hash, epoch });
        } else {
            self.positions.remove(&key);
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (group, (member, received)) in self.received.iter() {
            let is_read_committed = model.config().groups[group].is_read_committed;
            for (index, read) in model.ledger().reads_of(&LedgerReader::Group(group.as_str().into())) {
                let log = model.log(index);
                let Some(records) = end.logs.get(&log.id.partition) else { continue };
                if log.is_deleted {
                    continue;
                }
                let missed = records.iter().filter(|record| {
                    log.is_forked_at(record.offset)
                        && read.done.contains(record.offset)
                        && !received.contains(record.value.0 as i64)
                        && log.first_readable(record.offset, record.offset + 1, is_read_committed).is_some()
                });
                for offset in missed.map(|record| record.offset) {
                    let partition = &log.id.partition;
                    let problem = TruncationViolation::NotReadAgain {
                        group: group.clone(),
                        offset,
                        partition: partition.clone(),
                    };
                    let anomaly = ObservedAnomaly::new(
                        AnomalyKind::Unread,
                        [Subject::Client(*member).whole()],
                        problem,
                    );
                    findings.anomaly(anomaly.in_group(group).at(index, offset..offset + 1));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::{AppendRole, Election, Observation};
    use plan::history::PositionReason;
    use plan::trace::CrashMode;

    use crate::fixture::*;

    /// Runs a trace in which the consumer has read four records from broker 0, broker 1 takes over with only
    /// two of them, and other records follow.
    fn outcome(notices: bool, old_log_goes_on: bool) -> Outcome {
        let mut trace = TraceBuilder::started(config());
        trace.write(0, &[1, 2], batch(0, 2, 0, 1)).append(0, AppendRole::Leader(0), batch(2, 2, 0, 2));
        trace.commit(0, 0, 0, 4).poll(0, values(1..5));
        if old_log_goes_on {
            trace.append(0, AppendRole::Leader(0), batch(4, 2, 0, 3));
        }
        trace.crash(0, CrashMode::Process);
        trace.change(Election::Unclean, Some(1), 1, &[1, 2]).lead(1, 1, 2);
        trace.write(1, &[2], batch(2, 2, 1, 7)).write(1, &[2], batch(4, 2, 1, 8)).commit(1, 1, 2, 6);
        if notices {
            trace.move_to(2, PositionReason::TruncationDetected);
        }
        trace.poll(4, values(7..9));
        trace.outcome("truncation-noticed")
    }

    /// Runs a trace in which brokers 0 and 1 share two records and lead in turns. The consumer has read one
    /// more record, of epoch 2, from broker 1 when broker 0 leads again with four more records of epoch
    /// `first`.
    fn outcome_after_two_elections(first: i32) -> Outcome {
        let config = config().with_unclean_elections();
        let mut trace = TraceBuilder::started(config);
        trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2).elect(Some(0), 1, &[0]).lead(0, 1, 2);
        if first == 1 {
            trace.append(0, AppendRole::Leader(1), batch(2, 4, 1, 5)).commit(0, 1, 2, 6);
        }
        trace.change(Election::Unclean, Some(1), 2, &[1]).lead(1, 2, 2);
        trace.append(1, AppendRole::Leader(2), batch(2, 1, 2, 3)).commit(1, 2, 2, 3).poll(0, values(1..4));
        trace.change(Election::Unclean, Some(0), 3, &[0]);
        if first == 1 {
            trace.lead(0, 3, 6);
        } else {
            trace.lead(0, 3, 2).append(0, AppendRole::Leader(3), batch(2, 4, 3, 5)).commit(0, 3, 2, 6);
        }
        trace.poll(3, values(8..9));
        trace.outcome("truncation-noticed")
    }

    #[test]
    fn kip_320_a_leader_without_the_epoch_of_the_position_cannot_show_a_truncation() {
        assert_eq!(outcome_after_two_elections(1), Outcome::Harm);
        assert_eq!(outcome_after_two_elections(3), Outcome::Violated);
    }

    /// Runs a trace in which the consumer has read two records from broker 0, and possibly prefetched more,
    /// when a power loss destroys them all. Four other records follow, and the log starts at `start`.
    fn outcome_after_power_loss(is_fetched: bool, start: i64) -> Outcome {
        let mut trace = TraceBuilder::started(config());
        trace.append(0, AppendRole::Leader(0), batch(0, 2, 0, 1)).commit(0, 0, 0, 2).poll(0, values(1..3));
        if is_fetched {
            trace.append(0, AppendRole::Leader(0), batch(2, 2, 0, 2)).commit(0, 0, 2, 4);
        }
        trace.crash(0, CrashMode::Power).open(0, 1, &[]).elect(Some(0), 1, &[0]).lead(0, 1, 0);
        trace.append(0, AppendRole::Leader(1), batch(0, 4, 1, 7)).commit(0, 1, 0, 4);
        trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: start });
        trace.poll(2, values(3..5));
        trace.outcome("truncation-noticed")
    }

    #[test]
    fn kip_320_a_reset_after_a_truncation_is_rejected_if_the_leader_epoch_has_changed() {
        for epoch in [0, 1] {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).commit(0, 0, 0, 2).poll(0, values(1..3));
            trace.crash(0, CrashMode::Power).open(0, 1, &[]).elect(Some(0), epoch, &[0]).lead(0, epoch, 0);
            trace.move_to(0, PositionReason::Reset);
            assert_eq!(trace.outcome("truncation-noticed") == Outcome::Violated, epoch == 1);
        }
    }

    #[test]
    fn kip_320_a_seek_above_the_divergence_offset_is_rejected() {
        for offset in [2, 3] {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).write(0, &[], batch(2, 2, 0, 2));
            trace.commit(0, 0, 0, 4).poll(0, values(1..5)).elect(Some(1), 1, &[1, 2]).lead(1, 1, 2);
            trace.move_to(offset, PositionReason::TruncationDetected);
            assert_eq!(trace.outcome("truncation-noticed") == Outcome::Violated, offset == 3);
        }
    }

    #[test]
    fn records_fetched_before_a_power_loss_may_be_delivered_after_it() {
        assert_eq!(outcome_after_power_loss(true, 0), Outcome::Held);
        assert_eq!(outcome_after_power_loss(false, 0), Outcome::Violated);
    }

    #[test]
    fn kip_107_a_divergence_below_the_log_start_offset_cannot_be_detected() {
        assert_eq!(outcome_after_power_loss(false, 1), Outcome::Violated);
        assert_eq!(outcome_after_power_loss(false, 2), Outcome::Held);
    }

    #[test]
    fn kip_320_continuing_after_an_undetected_truncation_is_rejected() {
        assert_eq!(outcome(false, false), Outcome::Violated);
        assert_ne!(outcome(true, false), Outcome::Violated);
        assert_eq!(outcome(false, true), Outcome::Held, "these may be records of the old log");
    }
}

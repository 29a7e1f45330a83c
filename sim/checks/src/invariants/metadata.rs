//! Checks of the metadata log and its snapshots.
//!
//! - `snapshot-at-log-start`: the start offset of the metadata log advances only up to a
//!   snapshot.
//! - `metadata-log-matching` (P-12, Q-17): all nodes have the same metadata at the same offset.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, Offset};
use broker::trace::{MetadataEvent, Observation, TruncationReason};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum MetadataViolation {
    #[error("the metadata log starts at offset {start}, but no snapshot ends there")]
    NoSnapshotAtLogStart { start: Offset },
    #[error("a snapshot ends at offset {offset}, beyond the committed offset {committed}")]
    SnapshotUncommitted { offset: Offset, committed: Offset },
    #[error("the snapshot that ends at offset {offset} has epoch {epoch}, expected {expected}")]
    WrongSnapshotEpoch { offset: Offset, epoch: LeaderEpoch, expected: LeaderEpoch },
    #[error("loaded a snapshot that ends at offset {offset} while it is the quorum leader")]
    LeaderLoadedSnapshot { offset: Offset },
    #[error("{host}: the record at offset {offset} of the metadata log differs from that of {other}")]
    RecordDiffers { host: String, offset: Offset, other: String },
    #[error(
        "{host}: the applied metadata below offset {offset} of the metadata log differs from that of \
         {other}"
    )]
    AppliedMetadataDiffers { host: String, offset: Offset, other: String },
    #[error("{host}: the snapshot below offset {offset} of the metadata log differs from that of {other}")]
    SnapshotDiffers { host: String, offset: Offset, other: String },
}

/// Checks that each node has a snapshot on disk that ends at the start offset of its metadata log. A
/// snapshot covers only committed records, its epoch is that of the last record it covers, and a leader never
/// loads one. Source: KIP-630, AK `SnapshotAtLogStart`.
#[derive(Debug, Default)]
pub struct SnapshotAtLogStart {
    /// The end offsets of the snapshots, by host and disk.
    ends: VecMap<(HostId, u32), VecSet<Offset>>,
    /// The end of the metadata log with which each host first started. An earlier run wrote the snapshots up to there.
    inherited: VecMap<HostId, Offset>,
}

impl SnapshotAtLogStart {
    fn check_log_start(&self, key: (HostId, u32), start: Offset) -> Option<MetadataViolation> {
        let has_one = start <= self.inherited.get(&key.0).copied().unwrap_or(0)
            || self.ends.get(&key).is_some_and(|ends| ends.contains(&start));
        if has_one {
            return None;
        }
        Some(MetadataViolation::NoSnapshotAtLogStart { start })
    }

    fn written(
        &mut self,
        host: HostId,
        offset: Offset,
        epoch: LeaderEpoch,
        model: &Model,
    ) -> Option<MetadataViolation> {
        self.ends.entry((host, model.metadata_log_generation(host))).or_default().insert(offset);
        let (_, log) = model.metadata_log()?;
        let committed = log.committed.end().max(self.inherited.get(&host).copied().unwrap_or(0));
        if offset > committed {
            return Some(MetadataViolation::SnapshotUncommitted { offset, committed });
        }
        let found = log.committed.epoch_at(offset - 1)?;
        if found == epoch {
            return None;
        }
        Some(MetadataViolation::WrongSnapshotEpoch { offset, epoch, expected: found })
    }
}

impl Check for SnapshotAtLogStart {
    fn interest(&self) -> Interest {
        Interest::SNAPSHOT.and(Interest::LOG_START).and(Interest::LOG_OPENED).and(Interest::TRUNCATED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        let key = (host, model.metadata_log_generation(host));
        let problem = match observation {
            Observation::SnapshotWritten { offset, epoch, .. } => self.written(host, *offset, *epoch, model),
            Observation::SnapshotLoaded { offset, .. } => {
                self.ends.entry(key).or_default().insert(*offset);
                let leads = model.leads_quorum(host);
                if leads { Some(MetadataViolation::LeaderLoadedSnapshot { offset: *offset }) } else { None }
            }
            Observation::Truncated { log, to, reason: TruncationReason::Snapshot, .. }
                if log.is_metadata() =>
            {
                self.ends.entry(key).or_default().insert(*to);
                return;
            }
            Observation::LogStartAdvanced { log, to, .. } if log.is_metadata() => {
                self.check_log_start(key, *to)
            }
            Observation::LogOpened { log, log_start, log_end, .. } if log.is_metadata() => {
                if model.has_inherited_logs {
                    self.inherited.entry(host).or_insert(*log_end);
                }
                if *log_start == 0 {
                    return;
                }
                self.check_log_start(key, *log_start)
            }
            _ => return,
        };
        let problem = problem.map(|problem| Problem::about(model.name(host), problem));
        findings.compared(event, model, model.metadata_log().map(|(log, _)| log), problem);
    }
}

/// Checks that all controllers apply the same committed record at each offset, and that all nodes report the
/// same metadata digest at an offset, whether they replayed the log or started from a snapshot. Source: P-12,
/// Q-17, VK `MetadataLogMatching`.
#[derive(Debug, Default)]
pub struct MetadataLogMatching {
    records: VecMap<Offset, (HostId, MetadataEvent)>,
    applied: VecMap<Offset, (HostId, u64)>,
    snapshots: VecMap<Offset, (HostId, u64)>,
    /// The hosts that were already reported. Each is reported once, because a node that diverges stays
    /// diverged.
    reported: VecSet<HostId>,
}

/// Compares `reported` with the first value reported for `offset`. Returns `None` if this is the first,
/// `Some(None)` if they agree, and otherwise the host that reported the different value.
fn compare_with_first<T: PartialEq>(
    first_reports: &mut VecMap<Offset, (HostId, T)>,
    offset: Offset,
    host: HostId,
    reported: T,
) -> Option<Option<HostId>> {
    let Some((other, first)) = first_reports.get(&offset) else {
        first_reports.insert(offset, (host, reported));
        return None;
    };
    Some((*first != reported).then_some(*other))
}

/// Returns a metadata record without `min.insync.replicas`, which comes from the reporting node's
/// configuration and not from the record.
fn without_min_isr(mut record: MetadataEvent) -> MetadataEvent {
    if let MetadataEvent::PartitionChanged { state, .. } = &mut record {
        state.min_isr = 0;
    }
    record
}

impl Check for MetadataLogMatching {
    fn interest(&self) -> Interest {
        Interest::METADATA.and(Interest::METADATA_APPLIED).and(Interest::SNAPSHOT)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        let (offset, compared) = match observation {
            Observation::MetadataCommitted { offset, record: data } if model.node_of(host).is_some() => {
                (*offset, compare_with_first(&mut self.records, *offset, host, without_min_isr(data.clone())))
            }
            Observation::MetadataApplied { offset, digest } => {
                (*offset, compare_with_first(&mut self.applied, *offset, host, *digest))
            }
            Observation::SnapshotWritten { offset, digest, .. }
            | Observation::SnapshotLoaded { offset, digest, .. } => {
                (*offset, compare_with_first(&mut self.snapshots, *offset, host, *digest))
            }
            _ => return,
        };
        findings.examined += 1;
        let Some(other) = compared else { return };
        findings.evaluations += 1;
        let Some(other) = other else { return };
        if !self.reported.insert(host) {
            return;
        }
        let name = model.name(host);
        let other = model.name(other);
        let problem = match observation {
            Observation::MetadataCommitted { .. } => {
                MetadataViolation::RecordDiffers { host: name, offset, other }
            }
            Observation::MetadataApplied { .. } => {
                MetadataViolation::AppliedMetadataDiffers { host: name, offset, other }
            }
            _ => MetadataViolation::SnapshotDiffers { host: name, offset, other },
        };
        let log = model.metadata_log().map(|(log, _)| log);
        findings.report(event, model, log, problem);
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::{LogId, NodeId};
    use broker::trace::{Election, PartitionSnapshot, QuorumRole};

    use super::*;
    use crate::fixture::*;

    mod snapshot_start {
        use super::*;

        fn written(offset: Offset, epoch: LeaderEpoch) -> Observation {
            Observation::SnapshotWritten { offset, epoch, digest: 7 }
        }

        fn starts(to: Offset) -> Observation {
            Observation::LogStartAdvanced { log: LogId::metadata(), from: 0, to }
        }

        fn outcome(records: &[Observation]) -> Outcome {
            let mut trace = committed_quorum();
            for data in records.iter() {
                trace.node(0, data.clone());
            }
            trace.outcome("snapshot-at-log-start")
        }

        #[test]
        fn a_log_that_starts_at_a_snapshot_is_accepted() {
            assert_eq!(outcome(&[written(1, 1), starts(1)]), Outcome::Held);
        }

        #[test]
        fn q_14_a_start_without_a_snapshot_is_rejected() {
            assert_eq!(outcome(&[starts(1)]), Outcome::Violated);
            let opened = Observation::LogOpened {
                log: LogId::metadata(),
                log_start: 1,
                log_end: 1,
                high_watermark: 1,
                batches: vec![],
            };
            assert_eq!(outcome(&[opened]), Outcome::Violated);
        }

        #[test]
        fn q_14_a_snapshot_of_uncommitted_records_or_with_the_wrong_epoch_is_rejected() {
            assert_eq!(outcome(&[written(2, 1)]), Outcome::Violated);
            assert_eq!(outcome(&[written(1, 3)]), Outcome::Violated);
        }

        #[test]
        fn q_15_a_leader_that_loads_a_snapshot_is_rejected() {
            let leads = Observation::QuorumRoleChanged {
                epoch: 1,
                role: QuorumRole::Leader,
                leader: Some(NodeId(0)),
            };
            let loaded = Observation::SnapshotLoaded { offset: 1, epoch: 1, digest: 7 };
            assert_eq!(outcome(std::slice::from_ref(&loaded)), Outcome::Held);
            assert_eq!(outcome(&[leads, loaded]), Outcome::Violated);
        }
    }

    mod log_matching {
        use super::*;

        fn outcome(records: &[(u32, Observation)]) -> Outcome {
            let mut trace = TraceBuilder::with(quorum());
            for (host, data) in records.iter() {
                trace.node(*host, data.clone());
            }
            trace.outcome("metadata-log-matching")
        }

        fn fenced(broker: i32) -> Observation {
            let record = MetadataEvent::BrokerFenced { broker: NodeId(broker) };
            Observation::MetadataCommitted { offset: 4, record }
        }

        fn applied(digest: u64) -> Observation {
            Observation::MetadataApplied { offset: 256, digest }
        }

        fn loaded(digest: u64) -> Observation {
            Observation::SnapshotLoaded { offset: 256, epoch: 1, digest }
        }

        #[test]
        fn nodes_that_agree_are_accepted() {
            let reported = [
                (0, fenced(1)),
                (1, fenced(1)),
                (0, applied(7)),
                (2, applied(7)),
                (0, loaded(9)),
                (1, loaded(9)),
            ];
            assert_eq!(outcome(&reported), Outcome::Held);
            assert_eq!(
                outcome(&reported[..1]),
                Outcome::Vacuous,
                "a single node has nothing to be compared with"
            );
        }

        /// Returns a partition change with this ISR, as reported by a node that is configured with this
        /// `min.insync.replicas`.
        fn partition(isr: &[i32], min_isr: i32) -> Observation {
            let registered = TraceBuilder::started(config()).registration();
            let state = PartitionSnapshot { isr: nodes(isr), min_isr, ..registered };
            let record = MetadataEvent::PartitionChanged { log: log(), election: Election::None, state };
            Observation::MetadataCommitted { offset: 4, record }
        }

        #[test]
        fn different_min_isr_configs_are_accepted_but_different_records_are_not() {
            let reported = |isr: &[i32]| outcome(&[(0, partition(&[0, 1], 2)), (1, partition(isr, 1))]);
            assert_eq!((reported(&[0, 1]), reported(&[0])), (Outcome::Held, Outcome::Violated));
        }

        #[test]
        fn q_17_nodes_that_differ_are_rejected() {
            assert_eq!(outcome(&[(0, fenced(1)), (1, fenced(2))]), Outcome::Violated);
            assert_eq!(outcome(&[(0, applied(7)), (1, applied(8))]), Outcome::Violated);
            assert_eq!(outcome(&[(0, loaded(7)), (1, loaded(8))]), Outcome::Violated);
        }
    }
}

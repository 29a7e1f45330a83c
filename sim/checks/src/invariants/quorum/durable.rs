//! Checks that what the metadata quorum has committed or acknowledged survives crashes.
//!
//! - `quorum-commit-durable`: committed metadata is never lost.
//! - `quorum-high-watermark-monotone`: the quorum's high watermark never decreases.
//! - `synced-before-promised` (D-2): a voter acknowledges only what it has synced.

use broker::collections::VecSet;
use broker::ids::Offset;
use broker::trace::{Observation, QuorumRole};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::dense_map::slot;
use state::{LogModel, Model, ModelStep, Replica};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::invariants::log::agrees_below_high_watermark;
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum DurabilityViolation {
    #[error("a leader commits records that conflict with already committed ones (metadata log)")]
    ConflictingCommit,
    #[error("the log differs from the committed one below its high watermark (metadata log)")]
    DiffersFromCommitted,
    #[error("no voter has the newest committed record any more (metadata log)")]
    CommitOnNoVoter,
    #[error("a leader of the quorum lacks committed records (metadata log)")]
    LeaderIncomplete,
    #[error("its high watermark decreases from {from} to {to} (metadata log)")]
    HighWatermarkDecreased { from: Offset, to: Offset },
    #[error("it exposes high watermark {to} after an earlier leader exposed {before} (metadata log)")]
    ExposedHighWatermarkDecreased { to: Offset, before: Offset },
    #[error(
        "the metadata offset that its controller has applied decreases from {from} to {to} (metadata log)"
    )]
    ControllerOffsetDecreased { from: Offset, to: Offset },
    #[error("the metadata offset that it has applied decreases from {from} to {to} (metadata log)")]
    AppliedOffsetDecreased { from: Offset, to: Offset },
    #[error("{host} fetches the metadata log at offset {offset}, but has synced it only up to {flushed}")]
    FetchedBeforeSync { host: String, offset: Offset, flushed: Offset },
}

/// Returns the conflict if a node's high watermark contradicts what was committed earlier.
fn find_conflict(step: &ModelStep, log: &LogModel, host: HostId) -> Option<DurabilityViolation> {
    if step.conflict.is_some() {
        return Some(DurabilityViolation::ConflictingCommit);
    }
    if agrees_below_high_watermark(log, host) != Some(false) {
        return None;
    }
    Some(DurabilityViolation::DiffersFromCommitted)
}

/// No leader of the latest epoch lacks a committed record or commits conflicting records. Every
/// node's log matches the committed log below its high watermark. The latest committed record is always
/// on some voter's disk. Source: KIP-595, VK `NoLogDivergence`, `LeaderHasAllAckedValues`,
/// `AckedValueNotLost`.
///
/// This holds under any number of power losses, because committed records are synced on a majority. Only disk
/// replacements may lose them.
#[derive(Debug, Default)]
pub struct QuorumCommitDurable;

/// Returns whether this replica would still have the latest committed record after a power loss now.
fn has_durable_commit(replica: &Replica, log: &LogModel) -> bool {
    let boundary = log.committed.end();
    let has_commit =
        !replica.chain.is_anchored() || replica.chain.hash_at(boundary) == log.committed.hash_at(boundary);
    let is_behind = replica.chain.end() < boundary;
    !is_behind && has_commit && (replica.power_loss.is_none() || replica.flushed >= boundary)
}

fn is_commit_lost(log: &LogModel, model: &Model) -> bool {
    log.committed.end() > 0
        && !model
            .controllers()
            .any(|host| log.replica(host).is_some_and(|replica| has_durable_commit(replica, log)))
}

impl Check for QuorumCommitDurable {
    fn interest(&self) -> Interest {
        Interest::QUORUM_HIGH_WATERMARK
            .and(Interest::QUORUM_ROLE)
            .and(Interest::LOG_OPENED)
            .and(Interest::TRUNCATED)
            .and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (Some((index, log)), Some(host)) = (model.metadata_log(), event.host) else { return };
        let problem = match &event.data {
            EventData::Node(Observation::QuorumRoleChanged { role: QuorumRole::Leader, .. }) => None,
            EventData::Node(Observation::QuorumRoleChanged { .. }) => return,
            EventData::Node(_) if step.log != Some(index) => return,
            EventData::Node(Observation::HighWatermark { .. }) => find_conflict(step, log, host),
            _ => is_commit_lost(log, model).then_some(DurabilityViolation::CommitOnNoVoter),
        };
        findings.evaluations += u64::from(log.committed.end() > 0);
        findings.examined += 1;
        let report = |kind, problem| {
            let problem = Problem::about(model.name(host), problem);
            ObservedAnomaly::new(kind, [Subject::Quorum.whole()], problem).in_log(index)
        };
        if step.is_quorum_incomplete {
            let from = log.start;
            let to = log.committed.end();
            let lost = report(AnomalyKind::Lost, DurabilityViolation::LeaderIncomplete);
            findings.anomaly(lost.at(index, from..to).with_record_count((to - from) as u64));
        } else if let Some(problem) = problem {
            findings.anomaly(report(AnomalyKind::Incomplete, problem));
        }
    }
}

/// The offsets that one node has reported since it last booted.
#[derive(Debug, Clone, Copy, Default)]
struct ReportedOffsets {
    committed: Option<Offset>,
    applied: Option<Offset>,
    digested: Option<Offset>,
}

/// The metadata log's high watermark, as exposed by leaders of the latest epoch, never decreases from one
/// leader to the next. Within one boot of a node, neither its high watermark nor its applied offset
/// decreases. Source: Q-8, AK `MonotonicHighWatermark`.
#[derive(Debug, Default)]
pub struct QuorumHighWatermarkMonotone {
    exposed: Offset,
    /// The reported offsets, indexed by host.
    reported_offsets: Vec<ReportedOffsets>,
}

/// Stores `now` in `last`, and returns the previous value if that is higher.
fn replace_offset(last: &mut Option<Offset>, now: Offset) -> Option<Offset> {
    last.replace(now).filter(|before| *before > now)
}

impl Check for QuorumHighWatermarkMonotone {
    fn interest(&self) -> Interest {
        Interest::QUORUM_HIGH_WATERMARK
            .and(Interest::METADATA)
            .and(Interest::METADATA_APPLIED)
            .and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        let reported_offsets = slot(&mut self.reported_offsets, host.0 as usize);
        let problem = match &event.data {
            EventData::Node(Observation::HighWatermark { to, .. }) => {
                let higher = replace_offset(&mut reported_offsets.committed, *to);
                let mut problem =
                    higher.map(|from| DurabilityViolation::HighWatermarkDecreased { from, to: *to });
                if step.is_current_leader {
                    let before = self.exposed;
                    self.exposed = before.max(*to);
                    if *to < before && problem.is_none() {
                        problem =
                            Some(DurabilityViolation::ExposedHighWatermarkDecreased { to: *to, before });
                    }
                }
                problem
            }
            EventData::Node(Observation::MetadataCommitted { offset, .. })
                if model.node_of(host).is_some() =>
            {
                let higher = replace_offset(&mut reported_offsets.applied, *offset);
                higher.map(|from| DurabilityViolation::ControllerOffsetDecreased { from, to: *offset })
            }
            EventData::Node(Observation::MetadataApplied { offset, .. }) => {
                let higher = replace_offset(&mut reported_offsets.digested, *offset);
                higher.map(|from| DurabilityViolation::AppliedOffsetDecreased { from, to: *offset })
            }
            EventData::Node(_) => return,
            _ => {
                *reported_offsets = ReportedOffsets::default();
                return;
            }
        };
        let problem = problem.map(|problem| Problem::about(model.name(host), problem));
        findings.compared(event, model, model.metadata_log().map(|(log, _)| log), problem);
    }
}

/// A voter that fetches the metadata log at an offset thereby acknowledges everything below it. It must have
/// synced those records, or the leader could commit records that a power loss destroys. Source: D-2, K04,
/// KIP-595, VK `RaftFsync`.
///
/// Other checks cover the remaining cases: `one-vote` for votes, and `quorum-commit-on-majority` for the
/// leader's own records. An `acks=all` acknowledgement guarantees replicas, not syncs (Kafka's default).
#[derive(Debug, Default)]
pub struct SyncedBeforePromised {
    /// The nodes already reported, so that each is reported once.
    reported: VecSet<HostId>,
}

impl Check for SyncedBeforePromised {
    fn interest(&self) -> Interest {
        Interest::QUORUM_FETCHED
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(Observation::QuorumFetched { offset, .. }) = &event.data else { return };
        let (Some(host), Some((index, log))) = (event.host, model.metadata_log()) else { return };
        if !model.controllers().any(|voter| voter == host) {
            return;
        }
        findings.count_comparison(1);
        let flushed: Offset = log.replica(host).map_or(0, |replica| replica.flushed);
        if *offset > flushed && self.reported.insert(host) {
            let name = model.name(host);
            let problem = DurabilityViolation::FetchedBeforeSync { host: name, offset: *offset, flushed };
            findings.report_offsets(event, model, Some(index), problem, flushed..*offset);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::{LogId, NodeId};
    use broker::trace::{AppendRole, TruncationReason};
    use plan::trace::{CrashMode, WorldEvent};
    use state::CheckerConfig;

    use super::*;
    use crate::fixture::*;

    mod durable {
        use super::*;

        const NAME: &str = "quorum-commit-durable";

        fn leads(epoch: i32, leader: i32) -> Observation {
            Observation::QuorumRoleChanged { epoch, role: QuorumRole::Leader, leader: Some(NodeId(leader)) }
        }

        #[test]
        fn power_loss_of_all_voters_loses_nothing_synced() {
            let mut trace = committed_quorum();
            for host in 0..3 {
                trace.crash(host, CrashMode::Power);
            }
            trace.open_log(0, 1, LogId::metadata(), &[batch(0, 1, 1, 1)]);
            trace.open_log(2, 1, LogId::metadata(), &[]);
            trace.node(0, leads(2, 0));
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn q_11_a_committed_record_that_no_disk_has_is_rejected() {
            let mut trace = TraceBuilder::with(quorum());
            for (host, role) in [(0, AppendRole::Leader(1)), (1, AppendRole::Follower)] {
                trace.quorum_append(host, role, batch(0, 1, 1, 1));
            }
            trace.quorum_commit(0, 1, 1);
            for host in 0..2 {
                trace.crash(host, CrashMode::Power);
            }
            trace.open_log(1, 1, LogId::metadata(), &[]);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn q_6_a_leader_that_lacks_a_committed_record_is_rejected() {
            let mut trace = committed_quorum();
            trace.node(2, leads(2, 2));
            assert_eq!(trace.verdict(NAME).count, 1);
            let mut trace = committed_quorum();
            trace.node(1, leads(2, 1));
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn q_4_another_committed_history_is_rejected() {
            let mut trace = committed_quorum();
            for host in [1, 2] {
                let reason = TruncationReason::DivergingEpoch;
                trace.node(host, Observation::Truncated { log: LogId::metadata(), from: 1, to: 0, reason });
            }
            trace.quorum_append(2, AppendRole::Leader(2), batch(0, 1, 2, 5));
            trace.quorum_append(1, AppendRole::Follower, batch(0, 1, 2, 5));
            trace.quorum_commit(2, 2, 1);
            let result = trace.verdict(NAME);
            assert!(
                result
                    .violations
                    .iter()
                    .any(|violation| violation.summary.contains("conflict with already committed"))
            );
        }
    }

    mod high_watermark {
        use super::*;

        const NAME: &str = "quorum-high-watermark-monotone";

        fn two_batches() -> TraceBuilder {
            let mut trace = committed_quorum();
            for (host, role) in [(0, AppendRole::Leader(1)), (1, AppendRole::Follower)] {
                trace.quorum_append(host, role, batch(1, 1, 1, 2)).quorum_flush(host, 2);
            }
            trace.quorum_commit(0, 1, 2);
            trace
        }

        #[test]
        fn increasing_high_watermarks_are_accepted_and_a_boot_resets_them() {
            let mut trace = two_batches();
            trace.quorum_high_watermark(1, 0, 2, None).world(1, WorldEvent::Started { incarnation: 1 });
            trace.quorum_high_watermark(1, 0, 1, None);
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn q_8_decreasing_high_watermark_or_applied_offset_is_rejected() {
            let mut trace = two_batches();
            trace.quorum_high_watermark(1, 0, 2, None).quorum_high_watermark(1, 2, 1, None);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
            let mut trace = two_batches();
            for offset in [512, 256] {
                trace.node(1, Observation::MetadataApplied { offset, digest: 0 });
            }
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn q_8_a_later_leader_that_exposes_less_is_rejected() {
            let mut trace = two_batches();
            trace.quorum_commit(1, 2, 1);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }
    }

    mod synced_promise {
        use super::*;

        fn outcome(config: CheckerConfig, is_synced: bool) -> Outcome {
            let mut trace = TraceBuilder::with(config);
            trace.quorum_append(1, AppendRole::Follower, batch(0, 1, 1, 1));
            if is_synced {
                trace.quorum_flush(1, 1);
            }
            trace.node(1, Observation::QuorumFetched { epoch: 1, offset: 1 });
            trace.outcome("synced-before-promised")
        }

        #[test]
        fn a_voter_that_synced_is_accepted() {
            assert_eq!(outcome(quorum(), true), Outcome::Held);
        }

        #[test]
        fn k04_a_voter_that_did_not_sync_is_rejected() {
            assert_eq!(outcome(quorum(), false), Outcome::Violated);
        }

        #[test]
        fn observer_need_not_sync_before_fetching() {
            assert_eq!(outcome(config(), false), Outcome::Vacuous);
        }
    }
}

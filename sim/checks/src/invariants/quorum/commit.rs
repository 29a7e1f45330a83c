//! Checks of what a metadata quorum leader may commit, and that committed records are kept.
//!
//! - `quorum-log-matching`: logs with the same epoch at an offset are identical up to it.
//! - `quorum-commit-on-majority`: what a leader commits is on the disks of a majority of voters.
//! - `no-truncation-below-commit`: no node truncates metadata that it knows to be committed.
//! - `commit-in-own-epoch`: a leader's first commit includes a record of its own epoch.

use broker::collections::VecSet;
use broker::ids::{LeaderEpoch, Offset};
use broker::trace::{Observation, TruncationReason};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{LogModel, Model, ModelStep, Replica};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum QuorumCommitViolation {
    #[error(
        "{host}: a metadata log batch differs from the one that the leader of its epoch wrote at that \
         offset"
    )]
    BatchDiffers { host: String },
    #[error(
        "{host} committed the metadata log up to offset {to}, which only {durable} of {voters} voters have \
         flushed, expected a majority"
    )]
    CommitWithoutMajority { host: String, to: Offset, durable: usize, voters: usize },
    #[error(
        "{host} replaces its log with a snapshot that ends at {to}, below its high watermark \
         {high_watermark} (metadata log)"
    )]
    SnapshotBelowCommit { host: String, to: Offset, high_watermark: Offset },
    #[error("{host} truncates its log to {to}, below its high watermark {high_watermark} (metadata log)")]
    TruncationBelowCommit { host: String, to: Offset, high_watermark: Offset },
    #[error(
        "{host} leads epoch {leader_epoch} and committed the metadata log up to offset {to}, where the last \
         record is of epoch {epoch}, expected one of its own epoch"
    )]
    CommitOfOlderEpoch { host: String, leader_epoch: LeaderEpoch, to: Offset, epoch: LeaderEpoch },
}

/// Two metadata logs that have the same epoch at an offset are identical up to that offset. Source: Q-5,
/// KIP-595, VK `NoLogDivergence`.
#[derive(Debug, Default)]
pub struct QuorumLogMatching {
    reported: VecSet<HostId>,
}

/// Returns whether the voter has synced the leader's log up to `boundary`.
fn has_synced(log: &LogModel, voter: HostId, leader: &Replica, boundary: Offset) -> bool {
    log.replica(voter).is_some_and(|replica| {
        let is_same = || replica.chain.hash_at(boundary) == leader.chain.hash_at(boundary);
        replica.flushed >= boundary && (!replica.chain.is_anchored() || is_same())
    })
}

impl Check for QuorumLogMatching {
    fn interest(&self) -> Interest {
        Interest::QUORUM_APPENDED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((index, host)) = step.log.zip(event.host) else {
            return;
        };
        findings.count_comparison(1);
        if (step.matches_leader == Some(false) || step.other_leader.is_some()) && self.reported.insert(host) {
            let problem = QuorumCommitViolation::BatchDiffers { host: model.name(host) };
            findings.report(event, model, Some(index), problem);
        }
    }
}

/// When the leader of the latest epoch advances the metadata log's high watermark, a majority of the voters
/// have synced the same log up to that offset. A leader that is not a voter does not count itself (KIP-853).
/// Source: Q-7, KIP-595, VR `CommittedEntriesReachMajority`, VK `RaftFsync`.
///
/// A voter whose disk was replaced still counts with its old log until it has fetched it again, because the
/// leader counted it before.
#[derive(Debug, Default)]
pub struct QuorumCommitOnMajority {
    reported: VecSet<HostId>,
}

impl Check for QuorumCommitOnMajority {
    fn interest(&self) -> Interest {
        Interest::QUORUM_HIGH_WATERMARK
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        let Observation::HighWatermark { to, leader: Some(view), .. } = observation else { return };
        let log = model.log(index);
        if !step.is_current_leader {
            return;
        }
        let Some(leader) = log.replica(host) else { return };
        let boundary = leader.chain.batch_boundary(*to);
        let is_durable =
            |voter: &HostId| has_synced(log, *voter, leader, boundary) || model.has_lost_metadata(*voter);
        let hosts = view.isr.iter().filter_map(|voter| model.host_of(*voter));
        let durable = hosts.filter(is_durable).count();
        findings.count_comparison(view.isr.len() as u64);
        if 2 * durable > view.isr.len() || !self.reported.insert(host) {
            return;
        }
        let name = model.name(host);
        let voters = view.isr.len();
        let problem = QuorumCommitViolation::CommitWithoutMajority { host: name, to: *to, durable, voters };
        findings.report(event, model, Some(index), problem);
    }
}

/// No node truncates its metadata log below its own high watermark, and a snapshot that replaces the log does
/// not end below it. Source: Q-9, AK `KafkaRaftClient.handleFetchResponse`, KIP-630.
#[derive(Debug, Default)]
pub struct NoTruncationBelowCommit;

impl Check for NoTruncationBelowCommit {
    fn interest(&self) -> Interest {
        Interest::TRUNCATED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(Observation::Truncated { log, to, reason, .. }) = &event.data else { return };
        let (Some(high_watermark), Some(host)) = (step.high_watermark_before_truncation, event.host) else {
            return;
        };
        if !log.is_metadata() {
            return;
        }
        findings.count_comparison(1);
        if *to >= high_watermark {
            return;
        }
        let host = model.name(host);
        let problem = if *reason == TruncationReason::Snapshot {
            QuorumCommitViolation::SnapshotBelowCommit { host, to: *to, high_watermark }
        } else {
            QuorumCommitViolation::TruncationBelowCommit { host, to: *to, high_watermark }
        };
        findings.report_offsets(event, model, step.log, problem, *to..high_watermark);
    }
}

/// Whenever a leader advances the metadata log's high watermark, the last committed record is from its own
/// epoch. Records of earlier epochs are committed only together with such a record, never by counting their
/// replicas. Source: Q-10, Raft §5.4.2 (figure 8), AK `LeaderState.maybeUpdateHighWatermark`.
#[derive(Debug, Default)]
pub struct CommitInOwnEpoch;

impl Check for CommitInOwnEpoch {
    fn interest(&self) -> Interest {
        Interest::QUORUM_HIGH_WATERMARK
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        let Observation::HighWatermark { to, leader: Some(view), .. } = observation else { return };
        let Some(replica) = model.log(index).replica(host) else { return };
        let Some(epoch) = replica.chain.epoch_at(to - 1) else { return };
        findings.count_comparison(1);
        if epoch == view.leader_epoch {
            return;
        }
        let problem = QuorumCommitViolation::CommitOfOlderEpoch {
            host: model.name(host),
            leader_epoch: view.leader_epoch,
            to: *to,
            epoch,
        };
        findings.report_offsets(event, model, Some(index), problem, to - 1..*to);
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::{LogId, NodeId, Offset};
    use broker::trace::{AppendRole, LeaderView, TruncationReason};

    use super::*;
    use crate::fixture::*;

    mod matching {
        use super::*;

        const NAME: &str = "quorum-log-matching";

        #[test]
        fn identical_logs_are_accepted() {
            assert_eq!(committed_quorum().outcome(NAME), Outcome::Held);
        }

        #[test]
        fn q_5_other_content_in_the_same_epoch_is_rejected() {
            let mut trace = committed_quorum();
            trace.quorum_append(2, AppendRole::Follower, batch(0, 1, 1, 9));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }
    }

    mod majority {
        use super::*;

        const NAME: &str = "quorum-commit-on-majority";

        #[test]
        fn a_majority_on_disk_is_accepted() {
            assert_eq!(committed_quorum().outcome(NAME), Outcome::Held);
        }

        #[test]
        fn q_7_a_copy_that_is_not_synced_does_not_count() {
            let mut trace = TraceBuilder::with(quorum());
            trace.quorum_append(0, AppendRole::Leader(1), batch(0, 1, 1, 1)).quorum_flush(0, 1);
            trace.quorum_append(1, AppendRole::Follower, batch(0, 1, 1, 1)).quorum_commit(0, 1, 1);
            assert!(trace.verdict(NAME).violations[0].summary.contains("1 of 3 voters"));
        }

        #[test]
        fn k10_a_leader_that_is_no_voter_does_not_count_itself() {
            let mut trace = TraceBuilder::with(quorum());
            for (host, role) in [(0, AppendRole::Leader(1)), (1, AppendRole::Follower)] {
                trace.quorum_append(host, role, batch(0, 1, 1, 1)).quorum_flush(host, 1);
            }
            let voters = vec![NodeId(1), NodeId(2)];
            let view = LeaderView { leader_epoch: 1, isr: voters.clone(), maximal_isr: voters, min_isr: 2 };
            trace.quorum_high_watermark(0, 0, 1, Some(view));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }
    }

    mod no_truncation {
        use super::*;

        /// Node 1 has two batches, knows that the first is committed, and truncates to `to`.
        fn outcome(to: Offset, reason: TruncationReason) -> Outcome {
            let mut trace = committed_quorum();
            trace.quorum_high_watermark(1, 0, 1, None).quorum_append(
                1,
                AppendRole::Follower,
                batch(1, 1, 1, 2),
            );
            trace.node(1, Observation::Truncated { log: LogId::metadata(), from: 2, to, reason });
            trace.outcome("no-truncation-below-commit")
        }

        #[test]
        fn truncation_above_the_high_watermark_is_accepted() {
            assert_eq!(outcome(1, TruncationReason::DivergingEpoch), Outcome::Held);
            assert_eq!(outcome(5, TruncationReason::Snapshot), Outcome::Held);
        }

        #[test]
        fn q_9_truncation_of_a_committed_batch_is_rejected() {
            assert_eq!(outcome(0, TruncationReason::DivergingEpoch), Outcome::Violated);
            assert_eq!(outcome(0, TruncationReason::Snapshot), Outcome::Violated);
        }
    }

    mod commit_in_epoch {
        use super::*;

        /// Node 0 leads epoch 2 after epoch 1; it commits to `to`.
        fn outcome(to: i64) -> Outcome {
            let mut trace = TraceBuilder::with(quorum());
            trace.quorum_append(0, AppendRole::Leader(1), batch(0, 1, 1, 1));
            trace.quorum_append(0, AppendRole::Leader(2), batch(1, 1, 2, 2)).quorum_commit(0, 2, to);
            trace.outcome("commit-in-own-epoch")
        }

        #[test]
        fn a_commit_of_an_own_record_is_accepted() {
            assert_eq!(outcome(2), Outcome::Held);
        }

        #[test]
        fn q_10_a_commit_of_an_earlier_epoch_alone_is_rejected() {
            assert_eq!(outcome(1), Outcome::Violated);
        }
    }
}

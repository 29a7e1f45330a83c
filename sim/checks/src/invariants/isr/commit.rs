//! Checks of the replicas that a leader waits for before it advances the high watermark.
//!
//! - `replication-quorum-superset` (P-4): the leader waits for every replica that the controller may elect.
//! - `high-watermark-on-quorum` (P-9): no record is committed that a member of the maximal ISR lacks.

use broker::collections::VecSet;
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset};
use broker::trace::{LeaderView, Observation, PartitionSnapshot};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::dense_map::slot;
use state::{LogModel, Model, ModelStep, candidates, effective_min_isr, node_ids};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum CommitViolation {
    #[error(
        "the controller committed replicas {unawaited:?} to the ISR or ELR, but the leader's high watermark \
         does not wait for them"
    )]
    CandidatesNotAwaited { unawaited: Vec<i32> },
    #[error("the leader's maximal ISR {maximal:?} lacks {lacking:?}")]
    MaximalIsrTooSmall { maximal: Vec<i32>, lacking: Vec<i32> },
    #[error(
        "the leader's maximal ISR {maximal:?} differs from its ISR {isr:?}, although it proposed no change"
    )]
    MaximalIsrTooLarge { maximal: Vec<i32>, isr: Vec<i32> },
    #[error(
        "the high watermark of {log} advanced to {to}, but ISR members {missing:?} have not reached that \
         offset"
    )]
    AheadOfIsr { log: LogId, to: Offset, missing: Vec<i32> },
    #[error(
        "the high watermark of {log} advanced to {to} with {isr_size} in-sync replicas and \
         min.insync.replicas={min_isr}"
    )]
    BelowMinIsr { log: LogId, to: Offset, isr_size: usize, min_isr: i32 },
}

/// What the leader of a partition has reported about its ISR.
#[derive(Debug, Clone, Default)]
struct LeaderState {
    epoch: LeaderEpoch,
    host: Option<HostId>,
    committed: Vec<NodeId>,
    /// Every replica that the leader has proposed for the ISR since the last committed one.
    proposed: Vec<NodeId>,
}

/// Checks that the leader of the newest epoch, while its ISR has at least `min.insync.replicas` members,
/// waits for every replica in the committed ISR and the committed eligible leader replicas. Without a pending
/// proposal, its maximal ISR is exactly the committed one. Source: P-4, KIP-497, KIP-966, VK 966
/// `ReplicationQuorumSuperset`, HK `ValidHighWatermark`.
#[derive(Debug, Default)]
pub struct QuorumSuperset {
    /// The leader's state, by log.
    leader_state: Vec<LeaderState>,
    reported: VecSet<(usize, LeaderEpoch)>,
}

impl QuorumSuperset {
    /// Checks an ISR that the controller commits while a broker leads. Returns any replicas that the leader
    /// does not wait for.
    fn check_committed_isr(
        &mut self,
        log: usize,
        state: &PartitionSnapshot,
        findings: &mut Findings,
    ) -> Option<CommitViolation> {
        let leader_state = self.leader_state.get(log).filter(|leader_state| leader_state.host.is_some())?;
        if leader_state.epoch != state.leader_epoch || leader_state.committed.len() < effective_min_isr(state)
        {
            return None;
        }
        findings.evaluations += 1;
        let counts = |member: &NodeId| {
            leader_state.committed.contains(member) || leader_state.proposed.contains(member)
        };
        let unawaited: Vec<i32> =
            candidates(state).filter(|member| !counts(member)).map(|node| node.0).collect();
        if unawaited.is_empty() {
            return None;
        }

        Some(CommitViolation::CandidatesNotAwaited { unawaited })
    }

    fn moved(
        &self,
        index: usize,
        view: &LeaderView,
        log: &LogModel,
        findings: &mut Findings,
    ) -> Option<CommitViolation> {
        if (view.isr.len() as i64) < i64::from(view.min_isr) || log.uses_old_min_isr(view) {
            return None;
        }
        findings.evaluations += 1;
        let lacking: Vec<i32> = log
            .partition
            .iter()
            .filter(|state| state.leader_epoch == view.leader_epoch)
            .flat_map(candidates)
            .chain(view.isr.iter().copied())
            .filter(|member| !view.maximal_isr.contains(member))
            .map(|node| node.0)
            .collect();
        if !lacking.is_empty() {
            return Some(CommitViolation::MaximalIsrTooSmall {
                maximal: node_ids(&view.maximal_isr),
                lacking,
            });
        }
        let leader_state =
            self.leader_state.get(index).filter(|leader_state| leader_state.epoch == view.leader_epoch)?;
        let has_extra_members = view.maximal_isr.iter().any(|member| !view.isr.contains(member));
        if !has_extra_members || !leader_state.proposed.is_empty() {
            return None;
        }
        let isr = node_ids(&view.isr);
        let maximal = node_ids(&view.maximal_isr);
        Some(CommitViolation::MaximalIsrTooLarge { maximal, isr })
    }
}

impl Check for QuorumSuperset {
    fn interest(&self) -> Interest {
        Interest::PARTITION_HIGH_WATERMARK
            .and(Interest::METADATA)
            .and(Interest::REPLICA_ROLE)
            .and(Interest::LEADER_ISR)
            .and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(observation) = &event.data else {
            let stopped = event.host;
            for leader_state in
                self.leader_state.iter_mut().filter(|leader_state| leader_state.host == stopped)
            {
                leader_state.host = None;
            }
            return;
        };
        let (Some(index), host) = (step.log, event.host) else { return };
        let log = model.log(index);
        let problem = match observation {
            Observation::BecameLeader { leader_epoch, .. } if *leader_epoch == log.newest_epoch => {
                *slot(&mut self.leader_state, index) =
                    LeaderState { epoch: *leader_epoch, host: None, ..LeaderState::default() };
                None
            }
            Observation::IsrCommitted { leader_epoch, isr, .. } if *leader_epoch == log.newest_epoch => {
                let epoch = *leader_epoch;
                let committed = isr.clone();
                *slot(&mut self.leader_state, index) =
                    LeaderState { epoch, host, committed, ..LeaderState::default() };
                None
            }
            Observation::IsrProposed { leader_epoch, to, .. } if *leader_epoch == log.newest_epoch => {
                slot(&mut self.leader_state, index).proposed.extend(to);
                None
            }
            Observation::HighWatermark { leader: Some(view), .. } if step.is_current_leader => {
                self.moved(index, view, log, findings)
            }
            Observation::MetadataCommitted { .. } if step.partition.is_some() => {
                log.partition.as_ref().and_then(|now| self.check_committed_isr(index, now, findings))
            }
            _ => None,
        };
        findings.examined += 1;
        if let Some(problem) = problem
            && self.reported.insert((index, log.newest_epoch))
        {
            let problem = Problem::about(format!("{} (epoch {})", log.id, log.newest_epoch), problem);
            findings.report(event, model, Some(index), problem);
        }
    }
}

/// Checks that when the leader of the newest epoch advances its high watermark, every member of its maximal
/// ISR and of the committed ISR has every record below it, and the ISR has at least `min.insync.replicas`
/// members. Source: P-9, P-4, REP-5, KIP-497.
///
/// A stale leader is skipped: what it commits is protected by the followers' obligations to their new leader.
#[derive(Debug, Default)]
pub struct HighWatermarkOnQuorum {
    reported: VecSet<(usize, i32)>,
}

/// Returns the lowest effective `min.insync.replicas` that the plan and the operator's changes allow a leader
/// to use.
fn planned_min_isr(index: usize, model: &Model) -> i32 {
    let log = model.log(index);
    let configs = model.topic_configs(&log.id.partition.topic);
    let lowest = if model.config().has_external_clients {
        0
    } else {
        configs.iter().map(|config| config.min_insync_replicas).min().unwrap_or(0)
    };
    let staying =
        log.partition.as_ref().map(|state| state.replicas.len() - model.released_replicas(index).len());
    lowest.min(i32::try_from(log.copies.fewest_replicas.min(staying.unwrap_or(usize::MAX))).unwrap_or(0))
}

impl Check for HighWatermarkOnQuorum {
    fn interest(&self) -> Interest {
        Interest::PARTITION_HIGH_WATERMARK
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        let Observation::HighWatermark { from, to, leader: Some(view), .. } = observation else { return };
        let log = model.log(index);
        if !step.is_current_leader || to <= from {
            return;
        }
        let Some(leader) = log.replica(host) else { return };
        findings.evaluations += 1;
        let boundary = leader.chain.batch_boundary(*to);
        let hash = leader.chain.hash_at(boundary);
        let committed = log.partition.iter().flat_map(|partition| partition.isr.iter().copied());
        let others = committed.filter(|member| !view.maximal_isr.contains(member));
        let released = model.released_replicas(index);
        let members =
            view.maximal_isr.iter().copied().chain(others).filter(|member| !released.contains(member));
        let lacks = |member: &NodeId| {
            let Some(at) = model.host_of(*member) else { return false };
            let Some(replica) = log.replica(at) else { return boundary > 0 };
            // A replica that lost power had the records when it fetched, and the controller will learn of the
            // crash.
            let is_lossy = replica.power_loss.is_some() || replica.lost.is_some();
            !is_lossy && replica.chain.is_anchored() && replica.chain.hash_at(boundary) != hash
        };
        findings.examined += members.clone().count() as u64;
        let mut missing: Vec<i32> = members.filter(lacks).map(|member| member.0).collect();
        missing.sort_unstable();
        let min_isr = view.min_isr.max(planned_min_isr(index, model));
        let problem = if !missing.is_empty() {
            CommitViolation::AheadOfIsr { log: log.id.clone(), to: *to, missing }
        } else if (view.isr.len() as i64) < i64::from(min_isr) {
            let isr = view.isr.len();
            CommitViolation::BelowMinIsr { log: log.id.clone(), to: *to, isr_size: isr, min_isr }
        } else {
            return;
        };
        if self.reported.insert((index, view.leader_epoch)) {
            findings.report_offsets(event, model, Some(index), problem, *from..*to);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    fn view(isr: &[i32], maximal: &[i32]) -> Option<LeaderView> {
        Some(LeaderView { leader_epoch: 0, isr: nodes(isr), maximal_isr: nodes(maximal), min_isr: 2 })
    }

    mod superset {
        use super::*;

        const NAME: &str = "replication-quorum-superset";

        fn moved(trace: &mut TraceBuilder, isr: &[i32], maximal: &[i32]) {
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).high_watermark(0, 0, 2, 2, view(isr, maximal));
        }

        #[test]
        fn a_leader_that_waits_for_proposed_members_is_accepted() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0, 1]).isr_committed(0, 0, &[0, 1]);
            trace.propose_isr(&[0, 1], &[0, 1, 2]).elect(Some(0), 0, &[0, 1, 2]);
            moved(&mut trace, &[0, 1], &[0, 1, 2]);
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn p_4_a_leader_that_does_not_wait_for_a_committed_member_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0, 1]).isr_committed(0, 0, &[0, 1]);
            trace.propose_isr(&[0, 1], &[0, 1, 2]).elect(Some(0), 0, &[0, 1, 2]);
            moved(&mut trace, &[0, 1], &[0, 1]);
            assert_eq!(trace.verdict(NAME).count, 1);
        }

        #[test]
        fn p_4_a_member_that_the_leader_did_not_propose_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0, 1]).isr_committed(0, 0, &[0, 1]).elect(Some(0), 0, &[0, 1, 2]);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0, 1]).isr_committed(0, 0, &[0, 1]);
            moved(&mut trace, &[0, 1], &[0, 1, 2]);
            assert_eq!(trace.outcome(NAME), Outcome::Violated, "no ISR change was proposed");
        }

        #[test]
        fn p_4_an_eligible_leader_replica_counts_while_the_isr_is_large_enough() {
            let with_elr = |isr: &[i32]| {
                let mut trace = TraceBuilder::started(config());
                trace.elect(Some(0), 0, isr).isr_committed(0, 0, isr);
                trace.register_partition(|state| state.elr = nodes(&[2]));
                trace.outcome(NAME)
            };
            assert_eq!(with_elr(&[0, 1]), Outcome::Violated);
            assert_eq!(with_elr(&[0]), Outcome::Vacuous, "nothing can be committed");
        }
    }

    mod high_watermark {
        use super::*;

        #[test]
        fn a_high_watermark_that_all_members_reached_is_accepted() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            assert_eq!(trace.outcome("high-watermark-on-quorum"), Outcome::Held);
        }

        #[test]
        fn p_9_a_high_watermark_above_a_members_log_end_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            let result = trace.verdict("high-watermark-on-quorum");
            assert_eq!(result.outcome(), Outcome::Violated);
            assert!(result.violations[0].summary.contains("[2]"));
        }

        #[test]
        fn p_4_a_member_that_the_controller_has_committed_counts_even_if_the_leader_does_not_know() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0, 1]).elect(Some(0), 0, &[0, 1, 2]).write(0, &[1], batch(0, 2, 0, 1));
            trace.high_watermark(0, 0, 2, 2, view(&[0, 1], &[0, 1]));
            assert_eq!(trace.outcome("high-watermark-on-quorum"), Outcome::Violated);
        }

        #[test]
        fn rep_5_advancing_the_high_watermark_below_min_isr_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0]).write(0, &[], batch(0, 2, 0, 1));
            trace.high_watermark(0, 0, 2, 2, view(&[0], &[0]));
            assert_eq!(trace.outcome("high-watermark-on-quorum"), Outcome::Violated);
        }

        #[test]
        fn a_stale_leader_is_skipped() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(1), 1, &[1, 2]).write(0, &[], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            assert_eq!(trace.outcome("high-watermark-on-quorum"), Outcome::Vacuous);
        }
    }
}

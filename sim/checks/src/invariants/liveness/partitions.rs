//! Liveness checks of brokers and partitions.
//!
//! - `isr-proposals-resolve` (L-P2): every ISR change that a leader proposed gets a response.
//! - `replicas-converge` (L-P5): all replicas are identical.
//! - `isr-full` (L-P7): every running replica is in the ISR.
//! - `reassignment-completes` (L-P6): every reassignment completes.
//! - `brokers-unfenced` (L-P1): every running broker is registered and unfenced.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{EndOfRun, HashChain, LogModel, Model, ModelStep, node_ids};
use thiserror::Error;

use super::{Conditions, GRACE_PERIOD, Unmet, partitions, running_host, running_nodes};
use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum ConvergenceViolation {
    #[error(
        "{host}, leader of {log} in epoch {epoch}, still waits for the response to its proposed ISR {isr:?}"
    )]
    ProposalUnanswered { host: String, log: LogId, epoch: LeaderEpoch, isr: Vec<i32> },
    #[error(
        "{log} on broker {node} ends at offset {replica_end} {}and on its leader at offset {leader_end}",
        if replica_end == leader_end { "with different content " } else { "" }
    )]
    ReplicaDiffers { log: LogId, node: NodeId, replica_end: Offset, leader_end: Offset },
    #[error("the high watermark of {log} is {high_watermark}, expected the log end offset {end}")]
    Uncommitted { log: LogId, high_watermark: Offset, end: Offset },
    #[error("{log} has no running leader")]
    NoRunningLeader { log: LogId },
    #[error("replicas {missing:?} of {log} are running but not in the ISR")]
    IsrNotFull { missing: Vec<i32>, log: LogId },
    #[error("{log} on {host} is throttled and {lag} offsets behind, expected it to catch up")]
    ThrottledFollowerLags { log: LogId, host: String, lag: i64 },
    #[error("{log} has no eligible leader, and its {records} records cannot be read")]
    NoEligibleLeader { log: LogId, records: u64 },
    #[error("the reassignment of {log} is still adding replicas {adding:?} and removing {removing:?}")]
    ReassignmentIncomplete { log: LogId, adding: Vec<i32>, removing: Vec<i32> },
    #[error("{host} is running but has no ZooKeeper session")]
    NoSession { host: String },
    #[error("{host} is running but is fenced")]
    Fenced { host: String },
    #[error("{host} is running but has had no request from the controller since it started or registered")]
    NotContacted { host: String },
    #[error("{host} is running but has not registered since it last started")]
    NotRegistered { host: String },
}

/// An ISR proposal that has had no response yet.
#[derive(Debug, Clone)]
struct PendingProposal {
    host: HostId,
    epoch: LeaderEpoch,
    to: Vec<NodeId>,
    at: Instant,
}

impl PendingProposal {
    /// Returns whether it is for this ISR, whose order the controller chooses.
    fn proposes(&self, isr: &[NodeId]) -> bool {
        isr.len() == self.to.len() && isr.iter().all(|node| self.to.contains(node))
    }

    /// Returns whether the leader must have had a response that the trace shows. A refusal of an ineligible
    /// member is not traced, and the leader proposes that member again only when it has caught up.
    fn must_resolve(&self, log: &LogModel, model: &Model) -> bool {
        let is_eligible = |node: &NodeId| {
            let replica = running_host(model, *node).and_then(|host| log.replica(host));
            model.is_serving(*node)
                && replica
                    .is_some_and(|replica| !replica.is_offline && replica.chain.contains(&log.committed))
        };
        !log.is_deleted && model.leader_of(log) == Some(self.host) && self.to.iter().all(is_eligible)
    }
}

/// Checks that at the end no leader still waits for the response to an old ISR proposal: the proposal was
/// committed or superseded, or the broker is no longer the leader. Source: L-P2, REP-9, VK 966
/// `AlterPartitionResolves`.
#[derive(Debug, Default)]
pub struct IsrProposalsResolve {
    /// The pending proposals, by log.
    pending: VecMap<usize, PendingProposal>,
    resolved: u64,
}

impl IsrProposalsResolve {
    fn close(&mut self, is_over: impl Fn(usize, &PendingProposal) -> bool) {
        let before = self.pending.len();
        self.pending.retain(|log, pending| !is_over(*log, pending));
        self.resolved += (before - self.pending.len()) as u64;
    }
}

impl Check for IsrProposalsResolve {
    fn interest(&self) -> Interest {
        Interest::LEADER_ISR.and(Interest::REPLICA_ROLE).and(Interest::METADATA).and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let Some(host) = event.host else { return };
        let EventData::Node(observation) = &event.data else {
            if !matches!(event.data, EventData::World(WorldEvent::Stopped { kind: StopKind::End })) {
                self.close(|_, pending| pending.host == host);
            }
            return;
        };
        let Some(index) = step.log else { return };
        match observation {
            Observation::IsrProposed { leader_epoch, to, .. } => {
                let pending = PendingProposal { host, epoch: *leader_epoch, to: to.clone(), at: event.at };
                if self.pending.insert(index, pending).is_some() {
                    self.resolved += 1;
                }
            }
            Observation::IsrCommitted { .. }
            | Observation::BecameLeader { .. }
            | Observation::BecameFollower { .. } => {
                self.close(|log, pending| log == index && pending.host == host)
            }
            Observation::MetadataCommitted { .. } => {
                let epoch = model.log(index).newest_epoch;
                self.close(|log, pending| log == index && pending.epoch < epoch);
                // The response to a late retry is still on its way.
                if let Some(pending) = self.pending.get_mut(&index)
                    && step.is_new_metadata
                    && model.log(index).partition.as_ref().is_some_and(|state| pending.proposes(&state.isr))
                {
                    pending.at = event.at;
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        for (&log, pending) in &self.pending {
            let ids = node_ids(&pending.to);
            let name = model.name(pending.host);
            let id = &model.log(log).id;
            let problem = ConvergenceViolation::ProposalUnanswered {
                host: name,
                log: id.clone(),
                epoch: pending.epoch,
                isr: ids,
            }
            .into();
            let unmet = pending.must_resolve(model.log(log), model).then_some((pending.at, problem));
            conditions.require(Some(log), unmet);
        }
        conditions.count_met(self.resolved);
    }
}

/// Checks that at the end every running replica has the same batches as the leader, compared by checksum, and
/// that all of them are committed. Source: L-P5, L-P7, VK 966 `AckedValueFullyReplicated`.
#[derive(Debug, Default)]
pub struct ReplicasConverge;

fn replica_problems(log: &LogModel, end: &EndOfRun, model: &Model) -> Vec<Unmet> {
    let Some(state) = &log.partition else { return Vec::new() };
    let leader =
        state.leader.and_then(|leader| running_host(model, leader)).and_then(|host| log.replica(host));
    // `isr-full` reports a partition without a leader.
    let Some(leader) = leader.map(|leader| &leader.chain) else { return Vec::new() };
    // Groups keep committing offsets, so of a recent append only the committed part must be replicated.
    let is_in_flight = log.progress.has_recent_uncommitted(end.at);
    let expected = if is_in_flight { &log.committed } else { leader };
    let empty = HashChain::default();
    let replicas = state.replicas.iter().filter_map(|node| Some((*node, running_host(model, *node)?)));
    let replicas = replicas.map(|(node, host)| {
        let chain = log.replica(host).map_or(&empty, |replica| &replica.chain);
        if chain.contains(expected) && (is_in_flight || chain.end() == leader.end()) {
            return None;
        }
        let id = &log.id;
        let replica_end = chain.end();
        let expected = leader.end();
        let problem =
            ConvergenceViolation::ReplicaDiffers { log: id.clone(), node, replica_end, leader_end: expected }
                .into();
        Some((Instant::ZERO, problem))
    });
    let committed = log.committed.end();
    let end = expected.end();
    let uncommitted = if committed < end {
        Some(ConvergenceViolation::Uncommitted { log: log.id.clone(), high_watermark: committed, end }.into())
    } else {
        None
    };
    replicas.chain(uncommitted.map(|problem| Some((Instant::ZERO, problem)))).collect()
}

impl Check for ReplicasConverge {
    fn interest(&self) -> Interest {
        Interest::NOTHING
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        for (index, log) in partitions(model) {
            for unmet in replica_problems(log, end, model) {
                conditions.require_within(Duration::ZERO, Some(index), unmet);
            }
        }
    }
}

/// Checks that at the end every partition has a running leader, and every running replica is in the committed
/// ISR. Source: L-P7.
///
/// The records of a partition for which the controller knows no eligible leader (ELR-5) count as lost.
/// Throttled followers are evaluated when the settle phase begins, because it stops the writes and removes
/// the throttles.
#[derive(Debug, Default)]
pub struct IsrFull;

fn check_isr_full(log: &LogModel, model: &Model) -> Option<ConvergenceViolation> {
    let state = log.partition.as_ref()?;
    if state.leader.and_then(|leader| running_host(model, leader)).is_none() {
        return Some(ConvergenceViolation::NoRunningLeader { log: log.id.clone() });
    }
    let is_missing = |node: &&NodeId| model.is_node_running(**node) && !state.isr.contains(node);
    let missing: Vec<i32> = state.replicas.iter().filter(is_missing).map(|node| node.0).collect();
    if missing.is_empty() {
        return None;
    }
    Some(ConvergenceViolation::IsrNotFull { missing, log: log.id.clone() })
}

impl Check for IsrFull {
    fn interest(&self) -> Interest {
        Interest::OTHER_WORLD
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        if !event.starts_settle_phase() {
            return;
        }
        for follower in model.followers_not_catching_up() {
            let offsets = model.missing_offsets(&follower);
            let log = model.log(follower.log);
            let problem = ConvergenceViolation::ThrottledFollowerLags {
                log: log.id.clone(),
                host: model.name(follower.follower),
                lag: offsets.end - offsets.start,
            };
            let scope = Subject::Replica(follower.log, follower.follower).over(offsets.clone());
            let records = (offsets.end - offsets.start).unsigned_abs();
            findings.count_comparison(1);
            findings.anomaly(
                ObservedAnomaly::new(AnomalyKind::Lagging, [scope], problem)
                    .at(follower.log, offsets)
                    .with_record_count(records),
            );
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        for (index, log) in partitions(model) {
            let scopes = vec![Subject::Log(index).whole()];
            let first = log.start;
            let last = log.committed.end();
            if let records @ 1.. =
                log.leaderless.as_ref().map_or(0, |_| log.committed.count_data_records(first, last))
            {
                let problem = ConvergenceViolation::NoEligibleLeader { log: log.id.clone(), records };
                conditions.findings.anomaly(
                    ObservedAnomaly::new(AnomalyKind::Lost, scopes, problem)
                        .at(index, first..last)
                        .with_record_count(records),
                );
            } else {
                let unmet = check_isr_full(log, model).map(|problem| (Instant::ZERO, problem.into()));
                conditions.require_within(Duration::ZERO, Some(index), unmet);
            }
        }
    }
}

/// Checks that at the end no partition is still adding or removing replicas. `isr-full` reports partitions
/// without an eligible leader. Source: L-P6, KIP-455, CTL-7, VK 966 `ReassignmentCompletes`.
#[derive(Debug, Default)]
pub struct ReassignmentCompletes {
    /// The start time of each reassignment in progress, by log.
    pending: VecMap<usize, Instant>,
    completed: u64,
}

impl Check for ReassignmentCompletes {
    fn interest(&self) -> Interest {
        Interest::METADATA
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let Some(change) = &step.partition else { return };
        let Some(now) = &model.log(change.log).partition else { return };
        if !now.adding.is_empty() || !now.removing.is_empty() {
            self.pending.entry(change.log).or_insert(event.at);
        } else if self.pending.remove(&change.log).is_some() {
            self.completed += 1;
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        for (&log, since) in self.pending.iter().filter(|(log, _)| !model.log(**log).is_deleted) {
            let LogModel { id, partition, .. } = model.log(log);
            let (adding, removing) = partition
                .as_ref()
                .map_or_else(Default::default, |state| (node_ids(&state.adding), node_ids(&state.removing)));
            let unmet = Some((
                *since,
                ConvergenceViolation::ReassignmentIncomplete { log: id.clone(), adding, removing }.into(),
            ));
            conditions.require_of(Some(Subject::Reassignment(log)), GRACE_PERIOD, Some(log), unmet);
        }
        conditions.count_met(self.completed);
    }
}

/// Checks that at the end every running broker is registered in its current incarnation and is not fenced.
/// Source: L-P1, VK 966 `EventuallyUnfenced`, CTL-3.
#[derive(Debug, Default)]
pub struct BrokersUnfenced;

impl Check for BrokersUnfenced {
    fn interest(&self) -> Interest {
        Interest::NOTHING
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        let brokers = running_nodes(model).filter(|(host, _)| model.config().plan.broker_id(*host).is_some());
        for (host, node) in brokers {
            if model.is_serving(node) {
                conditions.count_met(1);
                continue;
            }
            let host = model.name(host);
            let problem = match model.cluster().broker(node) {
                Some(broker) if broker.is_fenced && model.cluster().is_zookeeper_mode() => {
                    ConvergenceViolation::NoSession { host }
                }
                Some(broker) if broker.is_fenced => ConvergenceViolation::Fenced { host },
                Some(_) if model.cluster().is_zookeeper_mode() => ConvergenceViolation::NotContacted { host },
                _ => ConvergenceViolation::NotRegistered { host },
            };
            conditions.require(None, Some((Instant::ZERO, problem.into())));
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::NodeId;
    use broker::trace::{AppendRole, Election, MetadataEvent};
    use plan::trace::CrashMode;

    use super::*;
    use crate::fixture::*;

    mod isr_proposals {
        use super::*;

        const NAME: &str = "isr-proposals-resolve";

        fn proposed() -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace.propose_isr(&[0, 1, 2], &[0, 1]);
            trace
        }

        #[test]
        fn proposals_that_are_resolved_or_superseded_are_accepted() {
            let mut trace = proposed();
            trace.elect(Some(0), 0, &[0, 1]).isr_committed(0, 0, &[0, 1]);
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Held);
            let mut trace = proposed();
            trace.elect(Some(1), 1, &[0, 1, 2]);
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Held);
        }

        #[test]
        fn l_p2_a_proposal_that_stays_open_until_the_run_stops_its_leader_is_rejected() {
            let mut trace = proposed();
            trace.world(0, WorldEvent::Stopped { kind: StopKind::End });
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Violated);
        }

        #[test]
        fn the_response_is_due_only_some_time_after_the_commit() {
            let is_violated = |ms| {
                let mut trace = proposed();
                let settle_started = Some(trace.at());
                let end = EndOfRun {
                    settle_started,
                    ..trace.wait(60_000).elect(Some(0), 0, &[1, 0]).wait(ms).end()
                };
                trace.verdict_at(&end, NAME).outcome() == Outcome::Violated
            };
            assert_eq!([0, 60_000].map(is_violated), [false, true]);
        }

        #[test]
        fn a_proposal_with_an_ineligible_member_may_have_been_refused() {
            let mut trace = proposed();
            trace.commit_metadata(broker::trace::MetadataEvent::BrokerFenced { broker: NodeId(1) });
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Held);
        }
    }

    mod replicas_converge {
        use super::*;

        const NAME: &str = "replicas-converge";

        fn outcome(third: u32, is_committed: bool) -> Outcome {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1], batch(0, 2, 0, 1));
            if third > 0 {
                trace.append(2, AppendRole::Follower, batch(0, 2, 0, third));
            }
            if is_committed {
                trace.commit(0, 0, 0, 2);
            }
            trace.verdict_after(60_000, NAME).outcome()
        }

        #[test]
        fn equal_logs_are_accepted() {
            assert_eq!(outcome(1, true), Outcome::Held);
        }

        /// The next leader inherits the high watermark and never reports it. Found by
        /// museum/swarm-replication, seed 10091.
        #[test]
        fn the_last_commit_of_a_stale_unclean_leader_counts_as_committed() {
            let mut trace = TraceBuilder::started(config());
            trace.change(Election::Unclean, Some(0), 1, &[0]).lead(0, 1, 0);
            trace.write(0, &[1, 2], batch(0, 2, 1, 1)).elect(Some(1), 2, &[1, 2]);
            trace.commit(0, 1, 0, 2).high_watermark(1, 0, 2, 2, None).lead(1, 2, 2);
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Held);
        }

        /// The broker led before, and its high watermark is at its log end offset. Found by the random plan
        /// any-21406.
        #[test]
        fn earlier_commits_of_an_unclean_leader_count_as_committed() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            trace.append(2, AppendRole::Follower, batch(2, 1, 0, 7)).high_watermark(2, 2, 3, 3, None);
            trace.write(0, &[1], batch(2, 2, 0, 2)).commit(0, 0, 2, 4);
            trace.crash(0, CrashMode::Process).crash(1, CrashMode::Process);
            trace.change(Election::Unclean, Some(2), 1, &[2]).lead(2, 1, 3);
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Held);
        }

        #[test]
        fn l_p5_a_shorter_divergent_or_uncommitted_log_is_rejected() {
            assert_eq!(outcome(0, true), Outcome::Violated);
            assert_eq!(outcome(9, true), Outcome::Violated);
            assert_eq!(outcome(1, false), Outcome::Violated);
        }
    }

    mod isr_full {
        use super::*;

        const NAME: &str = "isr-full";

        #[test]
        fn elr_5_records_without_an_eligible_leader_are_lost() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2).register_partition(|state| {
                state.leader = None;
                state.isr = vec![];
                state.elr = nodes(&[0]);
            });
            trace.wait(10).commit_setting("min.insync.replicas", None);
            trace.at_same_time().register_partition(|state| state.elr = vec![]);
            let result = trace.verdict_after(60_000, NAME);
            assert_eq!((result.outcome(), result.harms[0].records), (Outcome::Harm, 2));
        }

        #[test]
        fn a_full_isr_and_one_without_a_dead_member_are_accepted() {
            assert_eq!(TraceBuilder::started(config()).verdict_after(60_000, NAME).outcome(), Outcome::Held);
            let mut trace = TraceBuilder::started(config());
            trace.crash(2, CrashMode::Process).elect(Some(0), 0, &[0, 1]);
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Held);
        }

        #[test]
        fn l_p7_a_replica_outside_or_no_leader_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0, 1]);
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Violated);
            let mut trace = TraceBuilder::started(config());
            trace.elect(None, 1, &[0]);
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Violated);
        }
    }

    mod reassignment {
        use super::*;

        const NAME: &str = "reassignment-completes";

        fn moving() -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace.register_partition(|state| {
                state.adding = nodes(&[2]);
                state.removing = nodes(&[1]);
            });
            trace
        }

        #[test]
        fn a_reassignment_that_ends_is_accepted() {
            let mut trace = moving();
            trace.register_partition(|state| {
                state.adding = vec![];
                state.removing = vec![];
            });
            assert_eq!(trace.verdict_after(60_000, NAME).outcome(), Outcome::Held);
            assert_eq!(TraceBuilder::started(config()).outcome(NAME), Outcome::Vacuous);
        }

        #[test]
        fn l_p6_a_reassignment_that_never_completes_is_rejected() {
            assert_eq!(moving().verdict_after(60_000, NAME).outcome(), Outcome::Violated);
        }
    }

    mod brokers_unfenced {
        use super::*;

        const NAME: &str = "brokers-unfenced";

        #[test]
        fn brokers_that_serve_are_accepted() {
            assert_eq!(TraceBuilder::started(config()).outcome(NAME), Outcome::Held);
        }

        #[test]
        fn l_p1_a_broker_that_stays_fenced_is_rejected_after_a_while() {
            for (ms, expected) in [(60_000, Outcome::Violated), (5_000, Outcome::NotChecked)] {
                let mut trace = TraceBuilder::started(config());
                trace.commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(1) });
                assert_eq!(trace.verdict_after(ms, NAME).outcome(), expected, "{ms} ms");
            }
        }
    }
}

//! Checks that every replica that may be elected leader has every committed record.
//!
//! - `unclean-exclusion` (P-15): a replica that lost the tail of its log becomes eligible again only after it
//!   has caught up.
//! - `candidates-complete` (P-3): every replica that may be elected has every committed record. This is the
//!   earliest sign of a loss.
//! - `leader-complete` (P-2): a new leader has every committed record.

use std::ops::Range;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset, TopicPartition};
use broker::trace::{Election, Observation};
use plan::HostId;
use plan::trace::{HostState, TraceEvent};
use state::cluster::ClusterNodes;
use state::{HashChain, LogModel, Model, ModelStep, PartitionStep, candidates};
use thiserror::Error;

use super::is_candidate;
use crate::anomaly::{AnomalyKind, ObservedAnomaly, Scope, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum CandidateViolation {
    #[error(
        "broker {node} lost the tail of its log but {} {log} with log end offset {end}; the log is \
         committed up to offset {committed} and the leader's epoch starts at offset {start}",
        role.verb()
    )]
    CandidateAfterLoss {
        node: NodeId,
        role: Candidacy,
        log: LogId,
        end: Offset,
        committed: Offset,
        start: Offset,
    },
    #[error(
        "broker {node} is in the committed {} of {log} but lacks the committed offsets {from}..{to}",
        if *is_in_isr { "ISR" } else { "eligible leader replicas" }
    )]
    CandidateIncomplete { node: NodeId, is_in_isr: bool, log: LogId, from: Offset, to: Offset },
    #[error(
        "{host} became leader of {partition} in epoch {epoch} without the committed offsets {from}..{to}"
    )]
    LeaderIncomplete { host: String, partition: TopicPartition, epoch: LeaderEpoch, from: Offset, to: Offset },
}

/// How a replica can lead a partition.
#[derive(Debug, Clone, Copy)]
enum Candidacy {
    Leader,
    InSync,
    Eligible,
}

impl Candidacy {
    fn verb(self) -> &'static str {
        match self {
            Candidacy::Leader => "leads",
            Candidacy::InSync => "is in the ISR of",
            Candidacy::Eligible => "is an eligible leader replica of",
        }
    }
}

/// Checks that a replica whose recovered log is shorter than before is not in the committed ISR, not an
/// eligible leader replica and not the leader until it has caught up in its registered incarnation: it must
/// have every committed record, and every record up to the start of the current leader's epoch. Source: P-15,
/// KIP-966, KIP-903, VK 966 §6.5.
///
/// A broker is not checked while it is down or has not registered after its restart, because the controller
/// does not know yet. Three cases are exempt: the last member of an ISR without eligible leader replicas (a
/// explained loss), replicas that were eligible before the feature was disabled, and the winner of an unclean
/// election. In ZooKeeper mode so is an [unnoticed restart](Model::unnoticed_restart).
#[derive(Debug, Default)]
pub struct UncleanExclusion {
    /// The replicas that lost records and have not become eligible again since.
    lossy: VecSet<(usize, HostId)>,
}

impl UncleanExclusion {
    /// Checks one broker's role in one partition. `change` is the metadata change that gave it that role.
    fn evaluate(
        &mut self,
        index: usize,
        node: NodeId,
        change: Option<&PartitionStep>,
        model: &Model,
        findings: &mut Findings,
    ) -> Option<CandidateViolation> {
        let host = model.host_of(node)?;
        if !self.lossy.contains(&(index, host)) || !is_registered(model.cluster(), node, host) {
            return None;
        }
        let log = model.log(index);
        let state = log.partition.as_ref()?;
        let is_only_candidate = state.isr == [node] && state.elr.is_empty();
        let is_last_one = !model.cluster().has_elr() && is_only_candidate;
        let was_eligible = log.copies.stale_elr.contains(&node);
        let is_elected_uncleanly = change.is_some_and(|change| change.election == Election::Unclean)
            && model.may_elect_unclean(&log.id.partition.topic);
        // No replica was in sync or eligible, so the last known leader leads again, even if it lost records
        // (KIP-966).
        let is_last_known = change.is_some_and(|change| {
            let before = change.before.as_ref();
            change.election == Election::Unclean
                && model.cluster().has_elr()
                && state.isr == [node]
                && before.is_some_and(|before| before.last_known_elr == [node])
        });
        let is_unnoticed = model.unnoticed_restart(log, host).is_some();
        if is_last_one || was_eligible || is_elected_uncleanly || is_last_known || is_unnoticed {
            self.lossy.remove(&(index, host));
            return None;
        }
        let role = if state.leader == Some(node) {
            Candidacy::Leader
        } else if state.isr.contains(&node) {
            Candidacy::InSync
        } else if state.elr.contains(&node) {
            Candidacy::Eligible
        } else {
            return None;
        };
        findings.evaluations += 1;
        let start = log.epoch_start.unwrap_or(0);
        let replica = log.replica(host);
        let end = replica.map_or(0, |replica| replica.chain.end());
        let has_all = replica.is_some_and(|replica| replica.chain.contains(&log.committed)) && end >= start;
        // The replica is either reported now or has caught up, so stop tracking it.
        self.lossy.remove(&(index, host));
        if has_all {
            return None;
        }
        let committed = log.committed.end();
        Some(CandidateViolation::CandidateAfterLoss {
            node,
            role,
            log: log.id.clone(),
            end,
            committed,
            start,
        })
    }
}

/// Returns whether the broker is up and has registered its current incarnation with the controller.
fn is_registered(cluster: &ClusterNodes, node: NodeId, host: HostId) -> bool {
    cluster.state(host) != HostState::Down
        && cluster.broker(node).is_some()
        && !cluster.has_stale_registration(node)
}

impl Check for UncleanExclusion {
    fn interest(&self) -> Interest {
        Interest::LOG_OPENED.and(Interest::STARTED_SERVING)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        findings.examined += 1;
        let mut replicas = Vec::new();
        if let Some(change) = &step.partition {
            let members = model.log(change.log).partition.iter().flat_map(candidates);
            replicas.extend(members.map(|node| (change.log, node)));
        } else if let Some(broker) = step.started_serving {
            replicas.extend(model.logs().map(|(index, _)| (index, broker)));
        } else if step.reopened.as_ref().is_some_and(|log| log.unchanged_end < log.previous_end) {
            self.lossy.extend(step.log.zip(event.host));
        }
        for (index, node) in replicas {
            if let Some(problem) = self.evaluate(index, node, step.partition.as_ref(), model, findings) {
                findings.report(event, model, Some(index), problem);
            }
        }
    }
}

/// Checks that each running, registered and unfenced member of the committed ISR or of the eligible leader
/// replicas (KIP-966) has every committed record. Source: P-3, ELR-3, VK 966 `LeaderCandidateCompleteness`,
/// HK `StrongIsr`.
///
/// Brokers that are down or have not re-registered are skipped: after a power loss they are still in the ISR,
/// and the controller removes them before they can be elected.
#[derive(Debug, Default)]
pub struct CandidatesComplete {
    /// The candidates that were reported, with the first offset that each lacked.
    incomplete: VecMap<(usize, NodeId), Offset>,
}

impl CandidatesComplete {
    fn evaluate(&mut self, index: usize, node: NodeId, model: &Model, findings: &mut Findings) {
        let log = model.log(index);
        let (Some(host), Some(state)) = (model.host_of(node), &log.partition) else { return };
        if !is_candidate(state, node) || !model.is_serving(node) {
            return;
        }
        findings.count_comparison(1);
        let empty = HashChain::default();
        let chain = log.replica(host).map_or(&empty, |replica| &replica.chain);
        let from = chain.divergence_offset(&log.committed).max(log.start);
        let to = log.committed.end();
        // Deleted records are not required.
        if chain.contains(&log.committed) || from >= to {
            self.incomplete.remove(&(index, node));
            return;
        }
        if self.incomplete.insert((index, node), from) == Some(from) {
            return;
        }
        let problem = CandidateViolation::CandidateIncomplete {
            node,
            is_in_isr: state.isr.contains(&node),
            log: log.id.clone(),
            from,
            to,
        };
        findings.anomaly(
            ObservedAnomaly::new(
                AnomalyKind::Incomplete,
                [Subject::Replica(index, host).over(from..to)],
                problem,
            )
            .at(index, from..to),
        );
    }

    fn evaluate_all(&mut self, index: usize, model: &Model, findings: &mut Findings) {
        let members: Vec<_> = model.log(index).partition.iter().flat_map(candidates).collect();
        // A replica that becomes a candidate again is reported again.
        self.incomplete.retain(|(log, node), _| *log != index || members.contains(node));
        for member in &members {
            self.evaluate(index, *member, model, findings);
        }
    }
}

impl Check for CandidatesComplete {
    fn interest(&self) -> Interest {
        Interest::STARTED_SERVING
            .and(Interest::ISR_COMMITTED)
            .and(Interest::TRUNCATED)
            .and(Interest::LOG_OPENED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let Some(change) = &step.partition {
            return self.evaluate_all(change.log, model, findings);
        }
        if let Some(broker) = step.started_serving {
            for (index, _) in model.logs() {
                self.evaluate(index, broker, model, findings);
            }
        }
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        match observation {
            Observation::IsrCommitted { .. } => self.evaluate_all(index, model, findings),
            Observation::Truncated { .. } | Observation::LogOpened { .. }
                if let Some(node) = model.node_of(host) =>
            {
                self.evaluate(index, node, model, findings)
            }
            _ => {}
        }
    }
}

/// Checks that each broker that becomes leader in the newest committed epoch has every committed record.
/// Source: P-2, KIP-101, VK 966 `LeaderCompleteness`.
#[derive(Debug, Default)]
pub struct LeaderComplete;

impl Check for LeaderComplete {
    fn interest(&self) -> Interest {
        Interest::BECAME_LEADER.and(Interest::PARTITION_HIGH_WATERMARK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        findings.evaluations += u64::from(step.takeover.is_some());
        findings.examined += u64::from(step.takeover.is_some());
        // A stale leader's branch is not a loss by this leader; `acked-writes-durable` reports what was
        // acknowledged there.
        let fork = if step.takeover.is_some() || step.is_current_leader { step.fork.as_ref() } else { None };
        let Some(((fork, index), host)) = fork.zip(step.log).zip(event.host) else { return };
        let LogModel { id, newest_epoch: epoch, .. } = model.log(index);
        let Range { start: from, end: to } = fork.offsets.clone();
        let name = model.name(host);
        let partition = &id.partition;
        let problem = CandidateViolation::LeaderIncomplete {
            host: name,
            partition: partition.clone(),
            epoch: *epoch,
            from,
            to,
        };
        let scope = Scope { epoch: Some(fork.epoch), ..Subject::Branch(index).over(from..to) };
        findings.anomaly(
            ObservedAnomaly::new(AnomalyKind::Lost, [scope], problem)
                .at(index, from..to)
                .with_record_count((to - from) as u64),
        );
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::NodeId;
    use broker::trace::{ConfigResource, Election, MetadataEvent, Observation};
    use plan::trace::CrashMode;

    use crate::Finding;
    use crate::fixture::*;

    mod unclean_exclusion {
        use super::*;

        const NAME: &str = "unclean-exclusion";

        /// Returns a trace in which broker 2 loses committed records in a power loss and registers again,
        /// outside the ISR.
        fn lossy() -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            trace.crash(2, CrashMode::Power).elect(Some(0), 0, &[0, 1]).open(2, 1, &[]);
            trace
        }

        #[test]
        fn a_broker_that_caught_up_is_accepted() {
            let mut trace = lossy();
            trace.register(2).append(2, broker::trace::AppendRole::Follower, batch(0, 2, 0, 1));
            trace.elect(Some(0), 0, &[0, 1, 2]);
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn p_15_a_broker_that_rejoins_the_isr_too_early_is_rejected() {
            let mut trace = lossy();
            trace.register(2).elect(Some(0), 0, &[0, 1, 2]);
            assert_eq!(trace.verdict(NAME).count, 1);
        }

        #[test]
        fn p_15_a_broker_below_the_start_of_the_epoch_is_rejected() {
            let mut trace = lossy();
            trace.register(2).append(2, broker::trace::AppendRole::Follower, batch(0, 2, 0, 1));
            trace.write(0, &[1], batch(2, 2, 0, 2)).elect(Some(1), 1, &[0, 1]).lead(1, 1, 4);
            trace.elect(Some(1), 1, &[0, 1, 2]);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn r12_a_broker_that_stays_eligible_is_rejected_when_it_is_unfenced() {
            let mut trace = lossy();
            trace.register_partition(|state| state.elr = nodes(&[2])).register(2);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn a_broker_may_stay_eligible_after_the_elr_feature_is_disabled() {
            let mut trace = lossy();
            trace.register_partition(|state| state.elr = nodes(&[2]));
            trace.feature("eligible.leader.replicas.version", 1);
            trace.feature("eligible.leader.replicas.version", 0).register(2);
            assert_eq!(trace.outcome(NAME), Outcome::Vacuous);
        }

        #[test]
        fn losses_in_a_deleted_topic_are_ignored() {
            let mut trace = lossy();
            trace.register_partition(|state| state.elr = nodes(&[2])).delete_topic().register(2);
            assert_eq!(trace.outcome(NAME), Outcome::Vacuous);
        }

        #[test]
        fn r10_the_last_member_may_stay_only_without_eligible_leader_replicas() {
            for (level, expected) in [(0, Outcome::Vacuous), (1, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace.feature("eligible.leader.replicas.version", level);
                trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2).elect(Some(0), 0, &[0]);
                trace.crash(0, CrashMode::Power).elect(None, 1, &[0]).open(0, 1, &[]).register(0);
                trace.elect(Some(0), 2, &[0]);
                assert_eq!(trace.outcome(NAME), expected, "level {level}");
            }
        }
    }

    mod candidates_complete {
        use super::*;

        fn committed() -> TraceBuilder {
            committed_with(config())
        }

        fn committed_with(config: state::CheckerConfig) -> TraceBuilder {
            let mut trace = TraceBuilder::started(config);
            trace.elect(Some(0), 0, &[0, 1]).write(0, &[1], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            trace
        }

        #[test]
        fn a_member_that_caught_up_is_accepted() {
            let mut trace = committed();
            trace.append(2, broker::trace::AppendRole::Follower, batch(0, 2, 0, 1)).elect(
                Some(0),
                0,
                &[0, 1, 2],
            );
            assert_eq!(trace.outcome("candidates-complete"), Outcome::Held);
        }

        #[test]
        fn p_3_a_member_that_lacks_a_committed_record_is_rejected_once() {
            let mut trace = committed();
            trace.elect(Some(0), 0, &[0, 1, 2]).elect(Some(0), 0, &[0, 2]);
            assert_eq!(trace.verdict("candidates-complete").count, 1);
        }

        /// For an epoch whose records were all deleted, the leader returns its log start offset as the end.
        /// Found by the random plan any-640023626.
        #[test]
        fn a_member_that_lacks_only_deleted_records_is_accepted() {
            let mut trace = committed();
            trace.node(0, broker::trace::Observation::LogStartAdvanced { log: log(), from: 0, to: 2 });
            trace.elect(Some(0), 0, &[0, 1, 2]);
            assert_eq!(trace.outcome("candidates-complete"), Outcome::Held);
        }

        #[test]
        fn p_3_a_member_that_truncates_a_committed_record_is_rejected() {
            let mut trace = committed();
            trace.truncate(1, 2, 0);
            assert_eq!(trace.outcome("candidates-complete"), Outcome::Violated);
        }

        #[test]
        fn p_3_an_eligible_leader_replica_that_lacks_a_committed_record_is_rejected() {
            for (truncated, expected) in [(2, Outcome::Held), (0, Outcome::Violated)] {
                let mut trace = committed();
                trace.elect(Some(0), 0, &[0]).truncate(1, 2, truncated);
                trace.register_partition(|state| state.elr = nodes(&[1]));
                assert_eq!(trace.outcome("candidates-complete"), expected, "truncated to {truncated}");
            }
        }

        /// Consumers read what the stale leader commits, and the new leader may crash before it reports the
        /// same high watermark. Found by the random plan any-820020563.
        #[test]
        fn commits_of_a_stale_leader_count_if_its_successor_has_the_records() {
            for (followers, begins_at, expected) in
                [(&[1][..], 2, Outcome::Violated), (&[], 0, Outcome::Held)]
            {
                let mut trace = TraceBuilder::started(config());
                trace.elect(Some(0), 0, &[0, 1]).write(0, followers, batch(0, 2, 0, 1));
                trace.elect(Some(1), 1, &[1]).lead(1, 1, begins_at).commit(0, 0, 0, 2);
                trace.truncate(1, begins_at, 0);
                assert_eq!(trace.outcome("candidates-complete"), expected, "{followers:?}");
            }
        }

        /// A larger `min.insync.replicas` makes replicas eligible that lack what the leader continues to
        /// commit. Found by the random plan any-820028360.
        #[test]
        fn records_committed_under_an_old_min_isr_may_be_missing() {
            for (configured, min_isr, expected) in
                [("1", 1, Outcome::Harm), ("2", 1, Outcome::Violated), ("1", 2, Outcome::Violated)]
            {
                let mut trace = committed_with(config().with_setting("min.insync.replicas", configured));
                trace.register_partition(|state| {
                    state.isr = nodes(&[0]);
                    state.elr = nodes(&[1]);
                    state.min_isr = 2;
                });
                let isr = nodes(&[0]);
                let maximal_isr = nodes(&[0]);
                let view = broker::trace::LeaderView { leader_epoch: 0, isr, maximal_isr, min_isr };
                trace.write(0, &[], batch(2, 1, 0, 5)).high_watermark(0, 2, 3, 3, Some(view));
                trace.register_partition(|state| state.partition_epoch += 1);
                assert_eq!(trace.outcome("candidates-complete"), expected, "{min_isr}");
            }
        }

        #[test]
        fn a_lossy_broker_that_has_not_registered_again_is_skipped() {
            let mut trace = committed();
            trace.crash(1, CrashMode::Power).open(1, 1, &[]).elect(Some(0), 0, &[0, 1]);
            assert_eq!(trace.outcome("candidates-complete"), Outcome::Held);
        }

        #[test]
        fn a_lossy_broker_that_registers_and_stays_in_the_isr_is_rejected() {
            let mut trace = committed();
            trace.crash(1, CrashMode::Power).open(1, 1, &[]).register(1);
            assert_eq!(trace.outcome("candidates-complete"), Outcome::Violated);
        }
    }

    mod leader_complete {
        use super::*;

        /// Returns a trace in which broker 1 takes over from broker 0 with `batches` of the two committed
        /// batches in its log.
        fn takeover(batches: i64) -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace.commit_two_batches();
            trace.truncate(1, 4, batches * 2).crash(0, CrashMode::Process);
            trace.elect(Some(1), 1, &[1, 2]).lead(1, 1, batches * 2);
            trace
        }

        #[test]
        fn p_2_a_leader_that_has_everything_is_accepted() {
            assert_eq!(takeover(2).outcome("leader-complete"), Outcome::Held);
        }

        #[test]
        fn p_2_a_leader_without_a_committed_record_is_rejected() {
            let result = takeover(1).verdict("leader-complete");
            assert_eq!((result.outcome(), result.count), (Outcome::Violated, 2));
            assert_eq!(result.violations[0].offsets, Some((2, 3)));
            assert!(result.violations[0].steps.iter().any(|step| step.description.contains("(crash-0)")));
        }

        #[test]
        fn one_loss_is_reported_once() {
            let mut trace = takeover(1);
            trace.truncate(2, 4, 2).elect(Some(2), 2, &[2]).lead(2, 2, 2);
            assert_eq!(trace.verdict("leader-complete").violations.len(), 1);
        }

        #[test]
        fn a_loss_by_an_unclean_election_that_the_topic_enables_is_explained() {
            let config = config().with_unclean_elections();
            let mut trace = TraceBuilder::started(config);
            trace.elect(Some(0), 0, &[0]).write(0, &[], batch(0, 3, 0, 1)).commit(0, 0, 0, 3);
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1]).lead(1, 1, 0);
            let result = trace.verdict("leader-complete");
            assert_eq!(result.outcome(), Outcome::Harm);
            assert_eq!((result.harms[0].records, result.harms[0].offsets), (3, (0, 2)));
            let causes = &result.harms[0].responsible;
            assert_eq!(causes[0].fault.as_deref(), Some("crash-0#1"));
            assert!(causes[1].description.contains("unclean election"));
        }

        #[test]
        fn only_a_lossy_power_loss_of_the_last_in_sync_replica_is_explained() {
            for (mode, isr, expected) in [
                (CrashMode::Power, &[0][..], Outcome::Harm),
                (CrashMode::Wipe, &[0], Outcome::Harm),
                (CrashMode::Process, &[0], Outcome::Violated),
                (CrashMode::Power, &[0, 1], Outcome::Violated),
            ] {
                let mut trace = TraceBuilder::started(config());
                trace.commit_two_batches();
                trace.elect(Some(0), 0, isr).crash(0, mode).open(0, 1, &[batch(0, 2, 0, 1)]);
                trace.register(0).elect(Some(0), 1, isr).lead(0, 1, 2);
                assert_eq!(trace.outcome("leader-complete"), expected, "{mode:?} {isr:?}");
            }
        }

        #[test]
        fn a_power_loss_stays_explained_when_the_disk_is_also_replaced() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).write(0, &[], batch(2, 2, 0, 2)).commit(0, 0, 0, 4);
            trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: 2 });
            trace.elect(Some(0), 0, &[0]).crash(0, CrashMode::Power).open(0, 1, &[batch(0, 2, 0, 1)]);
            trace.crash(0, CrashMode::Wipe).open(0, 2, &[]).register(0);
            trace.elect(Some(0), 1, &[0]);
            assert_eq!(trace.outcome("candidates-complete"), Outcome::Harm);
        }

        /// Runs a trace in which these brokers lose their log tails. The last of them is the last member of
        /// the ISR and leads again.
        fn losing(level: i16, crashes: &[(u32, CrashMode)]) -> Finding {
            let mut trace = TraceBuilder::started(config());
            trace.feature("eligible.leader.replicas.version", level);
            trace.commit_two_batches();
            trace.elect(Some(0), 0, &[0]);
            for (host, mode) in crashes.iter().copied() {
                trace.crash(host, mode).open(host, 1, &[batch(0, 2, 0, 1)]).register(host);
            }
            trace.elect(Some(0), 1, &[0]).lead(0, 1, 2);
            trace.verdict("leader-complete")
        }

        /// Runs a trace with eligible leader replicas in which broker 0 leads, loses its log tail in a power
        /// loss and leads again. `others` first adds the events of the other brokers.
        fn last_leader_loses(others: impl FnOnce(&mut TraceBuilder), is_last_resort: bool) -> Finding {
            let mut trace = TraceBuilder::started(config());
            trace.feature("eligible.leader.replicas.version", 1);
            trace.commit_two_batches();
            others(&mut trace);
            trace.crash(0, CrashMode::Power).open(0, 1, &[batch(0, 2, 0, 1)]).register(0);
            let election = if is_last_resort { Election::Unclean } else { Election::Clean };
            trace.change(election, Some(0), 1, &[0]).lead(0, 1, 2);
            trace.verdict("leader-complete")
        }

        #[test]
        fn overlapping_lossy_and_harmless_crashes_may_lose_the_last_leaders_unsynced_records() {
            let all = [batch(0, 2, 0, 1), batch(2, 2, 0, 2)];
            let down = |trace: &mut TraceBuilder| {
                trace.crash(1, CrashMode::Process).open(1, 1, &all).register(1);
            };
            let result = last_leader_loses(down, true);
            assert_eq!(result.outcome(), Outcome::Harm);
            let causes: Vec<_> =
                result.harms[0].responsible.iter().filter_map(|step| step.fault.clone()).collect();
            assert_eq!(causes, ["crash-1#1", "crash-0#1"]);
            assert_eq!(
                last_leader_loses(down, false).outcome(),
                Outcome::Violated,
                "another replica was eligible"
            );
            assert_eq!(
                last_leader_loses(|_| (), true).outcome(),
                Outcome::Violated,
                "one crash must lose nothing"
            );
            let back = |trace: &mut TraceBuilder| {
                down(trace);
                trace.elect(Some(0), 0, &[0, 1, 2]);
            };
            assert_eq!(
                last_leader_loses(back, true).outcome(),
                Outcome::Violated,
                "the first crash no longer overlaps"
            );
        }

        #[test]
        fn an_unregistered_broker_is_not_a_copy_until_it_is_in_sync_again() {
            let unregistered = |trace: &mut TraceBuilder| {
                trace.commit_metadata(MetadataEvent::BrokerUnregistered { broker: NodeId(1) }).register(1);
            };
            assert_eq!(last_leader_loses(unregistered, true).outcome(), Outcome::Harm);
            let back = |trace: &mut TraceBuilder| {
                unregistered(trace);
                trace.elect(Some(0), 0, &[0, 1, 2]);
            };
            assert_eq!(last_leader_loses(back, true).outcome(), Outcome::Violated);
        }

        #[test]
        fn elr_5_a_replica_cleared_from_the_elr_is_not_a_copy() {
            for (name, wanted) in
                [("min.insync.replicas", Outcome::Harm), ("retention.ms", Outcome::Violated)]
            {
                let forgets = |trace: &mut TraceBuilder| {
                    trace.register_partition(|state| {
                        state.isr = nodes(&[0]);
                        state.elr = nodes(&[1]);
                    });
                    let resource = ConfigResource::Brokers;
                    let value = Some("1".to_owned());
                    let changed = MetadataEvent::ConfigChanged { resource, name: name.to_owned(), value };
                    trace
                        .wait(10)
                        .commit_metadata(changed)
                        .at_same_time()
                        .register_partition(|state| state.elr = vec![]);
                };
                assert_eq!(last_leader_loses(forgets, true).outcome(), wanted, "{name}");
            }
        }

        #[test]
        fn a_second_replica_protects_what_it_has_fetched() {
            for (isr, wanted) in [(&[0][..], Outcome::Harm), (&[0, 1], Outcome::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace.feature("eligible.leader.replicas.version", 1);
                trace.register_partition(|state| {
                    state.replicas = nodes(&[0]);
                    state.isr = nodes(&[0]);
                });
                trace.write(0, &[1], batch(0, 2, 0, 1)).write(0, &[1], batch(2, 2, 0, 2)).commit(0, 0, 0, 4);
                trace.register_partition(|state| {
                    state.replicas = nodes(&[0, 1]);
                    state.isr = nodes(isr);
                });
                trace.crash(0, CrashMode::Power).open(0, 1, &[batch(0, 2, 0, 1)]).register(0);
                trace.elect(Some(0), 1, &[0]).lead(0, 1, 2);
                assert_eq!(trace.outcome("leader-complete"), wanted, "{isr:?}");
            }
        }

        #[test]
        fn with_eligible_leader_replicas_fewer_lossy_crashes_than_min_isr_lose_nothing() {
            let first = (0, CrashMode::Power);
            let second = (1, CrashMode::Power);
            assert_eq!(losing(0, &[first]).outcome(), Outcome::Harm);
            assert_eq!(losing(1, &[first]).outcome(), Outcome::Violated);
            assert_eq!(losing(1, &[second, first]).outcome(), Outcome::Harm);
        }

        #[test]
        fn an_explained_loss_names_its_cause() {
            for (modes, lost) in [
                ([CrashMode::Power, CrashMode::Power], "power"),
                ([CrashMode::Wipe, CrashMode::Wipe], "disk"),
                ([CrashMode::Wipe, CrashMode::Power], "disk or power"),
            ] {
                let result = losing(1, &[(1, modes[0]), (0, modes[1])]);
                let reason = format!("2 copies were enough for acks=all, and 2 replicas lost their {lost}");
                let labeled = &result.harms[0];
                assert_eq!(labeled.reason, reason);
            }
        }

        #[test]
        fn a_reassignment_that_left_too_few_replicas_is_named() {
            let mut trace = TraceBuilder::started(config());
            trace.feature("eligible.leader.replicas.version", 1);
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            trace.register_partition(|state| {
                state.replicas = nodes(&[0]);
                state.isr = nodes(&[0]);
            });
            trace.crash(0, CrashMode::Wipe).open(0, 1, &[]).register(0);
            trace.register_partition(|state| state.leader_epoch = 1).lead(0, 1, 0);
            let result = trace.verdict("leader-complete");
            let labeled = &result.harms[0];
            assert_eq!(labeled.reason, "a reassignment left 1 copy, and 1 replica lost its disk");
            let crate::Cause::CommittedSuffixLost(reason) = labeled.cause else { panic!("{labeled:?}") };
            assert_eq!(
                reason.crashes(),
                Some(crate::causes::committed_suffix_lost::CrashPattern::Reduced { failed: 1 })
            );
        }
    }
}

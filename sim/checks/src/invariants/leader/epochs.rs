//! Checks of partition leadership and epochs.
//!
//! - `epochs-monotone` (P-11): leader, partition and broker epochs never decrease.
//! - `last-known-leader-kept` (P-16): a partition with no eligible replica keeps its last known leader.
//! - `one-leader-per-epoch` (P-1): a partition has at most one leader per leader epoch.

use std::collections::BTreeMap;

use broker::collections::{VecMap, VecSet};
use broker::ids::{BrokerEpoch, LeaderEpoch, LogId, NodeId, PartitionEpoch};
use broker::trace::{MetadataEvent, Observation, PartitionSnapshot};
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{Model, ModelStep, PartitionStep, effective_min_isr, node_ids};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum EpochViolation {
    #[error(
        "broker {broker} registered with broker epoch {epoch}, expected an epoch higher than its previous \
         epoch {before}"
    )]
    BrokerEpochNotHigher { broker: NodeId, epoch: BrokerEpoch, before: BrokerEpoch },
    #[error("the leader epoch decreased to {epoch} from {old_epoch}{}", place(*is_committed))]
    LeaderEpochDecreased { epoch: LeaderEpoch, old_epoch: LeaderEpoch, is_committed: bool },
    #[error("the partition epoch decreased to {new} from {old}{}", place(*is_committed))]
    PartitionEpochDecreased { new: PartitionEpoch, old: PartitionEpoch, is_committed: bool },
    #[error(
        "leader epoch {epoch} has the same partition epoch {partition_epoch} as leader epoch {old_epoch}{}",
        place(*is_committed)
    )]
    PartitionEpochUnchanged {
        epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        old_epoch: LeaderEpoch,
        is_committed: bool,
    },
    #[error(
        "has no eligible replica and records {recorded:?} as its last known leader, expected {expected:?}"
    )]
    WrongLastKnownLeader { recorded: Vec<i32>, expected: Vec<i32> },
    #[error("elected its last known leader {leader}, which is fenced")]
    FencedLastKnownLeader { leader: NodeId },
    #[error("still records {recorded:?} as its last known leader, although enough replicas are in sync")]
    LastKnownLeaderNotCleared { recorded: Vec<i32> },
    #[error("{host} and {other} both appended as leader of {log} in epoch {epoch}")]
    TwoLeaders { host: String, other: String, log: LogId, epoch: LeaderEpoch },
    #[error(
        "{host} became leader of {log} in epoch {leader_epoch}, but the committed leader of that epoch is \
         {}",
        leader.map_or("none".to_owned(), |node| format!("broker {node}"))
    )]
    NotTheCommittedLeader { host: String, log: LogId, leader_epoch: LeaderEpoch, leader: Option<NodeId> },
}

/// Returns the end of a message about epochs, which are either committed or applied by a broker.
fn place(is_committed: bool) -> &'static str {
    if is_committed { " in the committed metadata" } else { "" }
}

type Epochs = (LeaderEpoch, Option<PartitionEpoch>);

/// Checks that a partition's epochs never decrease, in the committed metadata and within one incarnation of
/// each broker, and that a new leader epoch comes with a new partition epoch. Each registration of a broker
/// has a higher broker epoch than the previous one. Source: P-11, CTL-2, CTL-5, KAFKA-6082, KIP-380.
#[derive(Debug, Default)]
pub struct EpochsMonotone {
    /// The last epoch of each broker, by the number of handovers in a migration: each side has its own epochs.
    brokers: VecMap<(u32, NodeId), BrokerEpoch>,
    /// The epochs that each broker has applied, by log, and whether the partition epoch is a KRaft quorum's.
    applied: BTreeMap<(usize, HostId), (Epochs, bool)>,
}

impl EpochsMonotone {
    fn check_broker_epoch(&mut self, broker: NodeId, epoch: BrokerEpoch, model: &Model) -> Option<Problem> {
        let before = self
            .brokers
            .insert((model.cluster().migration().handovers(), broker), epoch)
            .filter(|before| *before >= epoch)?;
        Some(EpochViolation::BrokerEpochNotHigher { broker, epoch, before }.into())
    }

    fn check_applied_epochs(
        &mut self,
        host: HostId,
        index: usize,
        now: Epochs,
        model: &Model,
    ) -> Option<Problem> {
        let key = (index, host);
        let previous = self.applied.get(&key).copied();
        let is_kraft = !model.cluster().is_zookeeper_mode();
        let kept = if now.1.is_none() {
            previous.map(|((_, partition), is_kraft)| ((now.0, partition), is_kraft))
        } else {
            None
        };
        self.applied.insert(key, kept.unwrap_or((now, is_kraft)));
        let (mut before, was_kraft) = previous?;
        // After a rollback the znode's version counts again, and dual writes may have left it behind.
        if was_kraft && !is_kraft && now.1 == before.1 {
            before.1 = None;
        }
        let problem = check_epoch_change(before, now, false)?;
        Some(Problem::about(format!("{} on {}", model.log(index).id, model.name(host)), problem))
    }
}

/// Returns what is wrong with a change from the epochs `before` to `now`. The partition epoch is not always
/// reported.
fn check_epoch_change(before: Epochs, now: Epochs, is_committed: bool) -> Option<EpochViolation> {
    if now.0 < before.0 {
        return Some(EpochViolation::LeaderEpochDecreased {
            epoch: now.0,
            old_epoch: before.0,
            is_committed,
        });
    }
    let old = before.1?;
    let new = now.1?;
    if new < old {
        return Some(EpochViolation::PartitionEpochDecreased { new, old, is_committed });
    }
    if now.0 <= before.0 || new != old {
        return None;
    }

    Some(EpochViolation::PartitionEpochUnchanged {
        epoch: now.0,
        partition_epoch: new,
        old_epoch: before.0,
        is_committed,
    })
}

impl Check for EpochsMonotone {
    fn interest(&self) -> Interest {
        Interest::METADATA
            .and(Interest::REPLICA_ROLE)
            .and(Interest::ISR_COMMITTED)
            .and(Interest::LOG_OPENED)
            .and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        let EventData::Node(observation) = &event.data else {
            if matches!(event.data, EventData::World(WorldEvent::Started { .. })) {
                self.applied.retain(|(_, other), _| *other != host);
            }
            return;
        };
        let problem = match (observation, step.log) {
            (Observation::MetadataCommitted { record, .. }, _) if step.is_new_metadata => match record {
                MetadataEvent::BrokerRegistered { broker, broker_epoch } => {
                    self.check_broker_epoch(*broker, *broker_epoch, model)
                }
                _ => {
                    let Some(PartitionStep { log, before: Some(before), .. }) = &step.partition else {
                        return findings.examined += 1;
                    };
                    let log = model.log(*log);
                    let Some(now) = &log.partition else { return findings.examined += 1 };
                    let old = (before.leader_epoch, Some(before.partition_epoch));
                    check_epoch_change(old, (now.leader_epoch, Some(now.partition_epoch)), true)
                        .map(|problem| Problem::about(&log.id, problem))
                }
            },
            (Observation::BecameLeader { leader_epoch, partition_epoch, .. }, Some(index))
            | (Observation::IsrCommitted { leader_epoch, partition_epoch, .. }, Some(index)) => {
                self.check_applied_epochs(host, index, (*leader_epoch, Some(*partition_epoch)), model)
            }
            (Observation::BecameFollower { leader_epoch, .. }, Some(index)) => {
                self.check_applied_epochs(host, index, (*leader_epoch, None), model)
            }
            (Observation::LogDeleted { .. } | Observation::LogCreated { .. }, Some(index)) => {
                self.applied.remove(&(index, host));
                return;
            }
            _ => return,
        };
        findings.compared(event, model, step.log, problem);
    }
}

/// Checks that while the ISR and the eligible leader replicas are both empty, exactly the last leader is
/// recorded as the last known leader, and that it is not fenced when it is elected. The record is cleared
/// once there is a leader with enough in-sync replicas, or when `min.insync.replicas` changes (ELR-5).
/// Source: P-16, KIP-966, ELR-4, KAFKA-19522.
#[derive(Debug, Default)]
pub struct LastKnownLeaderKept;

fn check_last_known_leader(
    model: &Model,
    change: &PartitionStep,
    now: &PartitionSnapshot,
) -> Option<EpochViolation> {
    let before = change.before.as_ref();
    if model.log(change.log).leaderless.is_some() {
        return None;
    }
    if now.has_no_eligible_leader(false) {
        let expected: Vec<NodeId> = match before.filter(|before| before.has_no_eligible_leader(false)) {
            Some(before) => before.last_known_elr.clone(),
            None => change.last_leader.into_iter().collect(),
        };
        return if now.last_known_elr != expected {
            let recorded = node_ids(&now.last_known_elr);
            let expected = node_ids(&expected);
            Some(EpochViolation::WrongLastKnownLeader { recorded, expected })
        } else {
            None
        };
    }
    let leader = now.leader.filter(|leader| {
        before.is_some_and(|b| b.has_no_eligible_leader(false) && b.last_known_elr.contains(leader))
    });
    if let Some(leader) = leader.filter(|leader| model.cluster().is_fenced(*leader) != Some(false)) {
        return Some(EpochViolation::FencedLastKnownLeader { leader });
    }
    let is_enough = now.isr.len() >= effective_min_isr(now);
    if now.leader.is_none() || !is_enough || now.last_known_elr.is_empty() {
        return None;
    }

    Some(EpochViolation::LastKnownLeaderNotCleared { recorded: node_ids(&now.last_known_elr) })
}

impl Check for LastKnownLeaderKept {
    fn interest(&self) -> Interest {
        Interest::METADATA
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(change) = &step.partition else { return };
        let log = model.log(change.log);
        let Some(now) = &log.partition else { return };
        findings.examined += 1;
        let concerns = |state: &PartitionSnapshot| {
            state.has_no_eligible_leader(false) || !state.last_known_elr.is_empty()
        };
        if !concerns(now) && !change.before.as_ref().is_some_and(concerns) {
            return;
        }
        findings.evaluations += 1;
        if let Some(problem) = check_last_known_leader(model, change, now) {
            let problem = Problem::by(&log.id, problem);
            findings.report(event, model, Some(change.log), problem);
        }
    }
}

/// Checks that in each leader epoch of a partition only one broker appends as the leader, and only the
/// committed leader of that epoch takes over. Source: P-1, CTL-5.
#[derive(Debug, Default)]
pub struct OneLeader {
    reported: VecSet<(usize, LeaderEpoch)>,
}

impl Check for OneLeader {
    fn interest(&self) -> Interest {
        Interest::LEADER_APPENDED.and(Interest::BECAME_LEADER)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        let log = model.log(index);
        let name = model.name(host);
        let (epoch, problem) = match observation {
            Observation::Appended { role: broker::trace::AppendRole::Leader(epoch), .. } => {
                let problem = step.other_leader.map(|other_leader| EpochViolation::TwoLeaders {
                    host: name,
                    other: model.name(other_leader),
                    log: log.id.clone(),
                    epoch: *epoch,
                });
                (*epoch, problem)
            }
            Observation::BecameLeader { leader_epoch, .. } => {
                let committed = log.leaders.get(leader_epoch).copied();
                let is_wrong = committed.is_none() || committed != model.node_of(host);
                let problem = if is_wrong {
                    Some(EpochViolation::NotTheCommittedLeader {
                        host: name,
                        log: log.id.clone(),
                        leader_epoch: *leader_epoch,
                        leader: committed,
                    })
                } else {
                    None
                };
                (*leader_epoch, problem)
            }
            _ => return,
        };
        findings.count_comparison(1);
        if let Some(problem) = problem
            && self.reported.insert((index, epoch))
        {
            findings.report(event, model, Some(index), problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::MetadataEvent;
    use plan::trace::CrashMode;

    use super::*;
    use crate::fixture::*;

    mod epochs {
        use super::*;

        const NAME: &str = "epochs-monotone";

        #[test]
        fn increasing_epochs_and_a_restart_are_accepted() {
            let mut trace = TraceBuilder::started(config());
            trace.follow(1, 0, 0);
            trace.elect(Some(1), 1, &[0, 1]).lead(1, 1, 0).isr_committed(1, 1, &[0, 1]);
            trace.crash(1, CrashMode::Process).open(1, 1, &[]).register(1);
            trace.follow(1, 0, 0);
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn k14_a_broker_that_applies_an_older_leader_epoch_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.follow(1, 3, 0);
            trace.follow(1, 2, 0);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn p_11_a_new_leader_without_a_new_partition_epoch_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.register_partition(|state| {
                state.partition_epoch -= 1;
                state.leader_epoch += 1;
            });
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn p_11_a_reused_broker_epoch_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            let again = |broker_epoch| MetadataEvent::BrokerRegistered { broker: NodeId(1), broker_epoch };
            trace
                .commit_metadata(again(50))
                .commit_metadata(MetadataEvent::BrokerUnregistered { broker: NodeId(1) })
                .commit_metadata(again(50));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }
    }

    mod last_known_leader {
        use super::*;

        const NAME: &str = "last-known-leader-kept";

        /// Returns a trace in which broker 0 was the last leader, no replica is eligible, and `known` is
        /// recorded as the last known leader.
        fn without_candidates(last_known: &[i32]) -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0]).register_partition(|state| {
                state.leader = None;
                state.isr = vec![];
                state.last_known_elr = nodes(last_known);
            });
            trace
        }

        fn elected(trace: &mut TraceBuilder) {
            trace.register_partition(|state| {
                state.leader = Some(NodeId(0));
                state.isr = nodes(&[0]);
                state.last_known_elr = vec![];
            });
        }

        #[test]
        fn a_last_leader_that_is_kept_and_elected_is_accepted() {
            let mut trace = without_candidates(&[0]);
            trace.register_partition(|state| state.leader_epoch += 1);
            elected(&mut trace);
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn p_16_a_missing_or_wrong_last_known_leader_is_rejected() {
            assert_eq!(without_candidates(&[]).outcome(NAME), Outcome::Violated);
            assert_eq!(without_candidates(&[1]).outcome(NAME), Outcome::Violated);
            let mut trace = without_candidates(&[0]);
            trace.register_partition(|state| state.last_known_elr.clear());
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn r12b_a_fenced_last_leader_that_is_elected_is_rejected() {
            let mut trace = without_candidates(&[0]);
            trace.commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(0) });
            elected(&mut trace);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn without_the_elr_feature_nothing_is_checked() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(None, 1, &[0]);
            assert_eq!(trace.outcome(NAME), Outcome::Vacuous);
        }
    }

    mod one_leader {
        use super::*;

        #[test]
        fn a_leader_per_epoch_is_accepted() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).elect(Some(1), 1, &[0, 1, 2]).lead(1, 1, 2);
            trace.write(1, &[0, 2], batch(2, 2, 1, 2));
            assert_eq!(trace.outcome("one-leader-per-epoch"), Outcome::Held);
        }

        #[test]
        fn p_1_two_brokers_that_append_in_one_epoch_are_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).write(1, &[], batch(0, 2, 0, 2)).write(
                1,
                &[],
                batch(2, 2, 0, 3),
            );
            assert_eq!(trace.verdict("one-leader-per-epoch").count, 1);
        }

        #[test]
        fn p_1_a_leader_that_was_not_elected_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.lead(2, 0, 0);
            assert_eq!(trace.outcome("one-leader-per-epoch"), Outcome::Violated);
        }
    }
}

//! The `isr-legal` check (P-10, P-11): the partition state that the controller commits is valid.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, LogId, NodeId, PartitionEpoch};
use broker::trace::{Election, Observation, PartitionSnapshot};
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep, PartitionStep, effective_min_isr};
use thiserror::Error;

use super::is_candidate;
use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum IsrViolation {
    #[error("the controller uses min.insync.replicas={min_isr}, expected {expected}")]
    WrongMinIsr { min_isr: i32, expected: i32 },
    #[error("broker {broker} is in the ISR but is not a replica")]
    NonReplicaInIsr { broker: NodeId },
    #[error("fenced broker {broker} is in the ISR")]
    FencedInIsr { broker: NodeId },
    #[error("a broker is in the ISR twice")]
    DuplicateInIsr,
    #[error("leader {leader} is fenced")]
    FencedLeader { leader: NodeId },
    #[error("leader {leader} is not in the ISR")]
    LeaderNotInIsr { leader: NodeId },
    #[error("broker {broker} is an eligible leader replica but is not a replica")]
    NonReplicaInElr { broker: NodeId },
    #[error("broker {broker} is both in the ISR and an eligible leader replica")]
    InIsrAndElr { broker: NodeId },
    #[error("there are eligible leader replicas although the ISR has min.insync.replicas members")]
    NeedlessElr,
    #[error(
        "(leader epoch, partition epoch) changed from ({old_leader_epoch}, {old_partition_epoch}) to \
         ({leader_epoch}, {partition_epoch}), expected no lower leader epoch and a higher partition epoch"
    )]
    EpochsNotIncreasing {
        old_leader_epoch: LeaderEpoch,
        old_partition_epoch: PartitionEpoch,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
    },
    #[error("the leader changed within leader epoch {leader_epoch}")]
    LeaderChangedInEpoch { leader_epoch: LeaderEpoch },
    #[error(
        "the leader of epoch {leader_epoch} was elected although it may lack records, and unclean leader \
         election is disabled"
    )]
    UncleanElection { leader_epoch: LeaderEpoch },
    #[error("leader {removed} has no successor, expected broker {member}, which is in the ISR and unfenced")]
    NoSuccessor { removed: NodeId, member: NodeId },
    #[error("{log}: the ISR is empty, and there is no eligible leader replica or last known leader")]
    NoEligibleLeader { log: LogId },
}

/// Checks that each committed partition state is valid. Source: P-10, P-11, ELR-1, ELR-2, CTL-5, CTL-6, VK
/// `ValidControllerState` and `IsrAndElr`, HK `LeaderInIsr`.
///
/// - The ISR is a subset of the replicas and contains the leader. It has no fenced member, except that
///   without eligible leader replicas the last member stays.
/// - In ZooKeeper mode a member may stay after it has left the replicas, and a broker counts as fenced once the
///   controller [must know](Model::may_seem_live) that its session has ended. It may not join or be elected
///   once the controller [does know](Model::is_known_dead).
/// - The ISR is empty only if the metadata records a replica that may lead (KIP-966), or that was cleared
///   when `min.insync.replicas` changed (ELR-5) or the feature was disabled.
/// - Eligible leader replicas are replicas outside the ISR, and there are none while the ISR is large enough.
/// - Epochs never decrease.
/// - In KRaft, the record that removes a leader elects another member of the ISR if one can lead.
/// - Unless the topic enables unclean elections, a new leader is in sync, eligible, or the last known leader
///   of a partition that has no such replica.
///
/// Two kinds of record make two changes at once. One that completes a reassignment may elect the replica that
/// it adds to the ISR (CTL-7), if the leader proposed that. One that removes a broker that lost its log tail
/// from the eligible replicas may elect the last known leader.
#[derive(Debug, Default)]
pub struct IsrLegal {
    /// The last ISR that the leader of each log proposed.
    proposed: VecMap<usize, IsrProposal>,
}

/// An ISR that a leader proposed.
#[derive(Debug)]
struct IsrProposal {
    by: Option<NodeId>,
    leader_epoch: LeaderEpoch,
    isr: Vec<NodeId>,
}

/// Returns a problem unless the controller's `min.insync.replicas` is one that the plan or an
/// operator has set.
fn check_min_isr(model: &Model, change: &PartitionStep, current: &PartitionSnapshot) -> Option<IsrViolation> {
    let topic = &model.log(change.log).id.partition.topic;
    let configs = model.topic_configs(topic);
    // A migration copies a partition before the configs of its topic.
    let may_be_copy = change.before.is_none() && !model.config().plan.migration_controllers().is_empty();
    if may_be_copy || model.config().has_external_clients {
        return None;
    }
    let expected = configs.last()?.min_insync_replicas;
    let is_set = configs.iter().any(|config| config.min_insync_replicas == current.min_isr);
    // Every controller reports a change alike, and so without the dynamic configs of its own node id.
    if is_set || model.shared_min_isrs(topic).any(|min_isr| min_isr == current.min_isr) {
        return None;
    }
    Some(IsrViolation::WrongMinIsr { min_isr: current.min_isr, expected })
}

fn check_isr(
    model: &Model,
    before: Option<&PartitionSnapshot>,
    current: &PartitionSnapshot,
) -> Option<IsrViolation> {
    // In ZooKeeper mode, the ISR follows a change of the brokers or of the assignment in later writes.
    let is_lagging = model.cluster().is_zookeeper_mode();
    let stays = |member: &NodeId| is_lagging && before.is_some_and(|before| before.isr.contains(member));
    let non_replica = current.isr.iter().find(|member| !current.replicas.contains(member) && !stays(member));
    let is_fenced = |member: NodeId, is_unchanged: bool| {
        // The copy gives a partition without a state all its replicas as the ISR (`ZkTopicMigrationClient`).
        let was_copied =
            model.is_fenced_before_copy(member) && before.is_none_or(|before| before.isr.contains(&member));
        let may_seem_live =
            is_lagging && model.may_seem_live(member) && (is_unchanged || !model.is_known_dead(member));
        model.cluster().is_fenced(member) != Some(false) && !was_copied && !may_seem_live
    };
    let fenced = if current.isr.len() > 1 {
        current.isr.iter().find(|member| is_fenced(**member, stays(member)))
    } else {
        None
    };

    if let Some(non_replica) = non_replica {
        return Some(IsrViolation::NonReplicaInIsr { broker: *non_replica });
    }
    if let Some(fenced) = fenced {
        return Some(IsrViolation::FencedInIsr { broker: *fenced });
    }
    if current.isr.iter().enumerate().any(|(i, member)| current.isr[..i].contains(member)) {
        return Some(IsrViolation::DuplicateInIsr);
    }
    let leader = current.leader?;
    if is_fenced(leader, before.is_some_and(|before| before.leader == Some(leader))) {
        return Some(IsrViolation::FencedLeader { leader });
    }
    if current.isr.contains(&leader) {
        return None;
    }
    Some(IsrViolation::LeaderNotInIsr { leader })
}

fn check_elr(current: &PartitionSnapshot) -> Option<IsrViolation> {
    if let Some(non_replica) = current.elr.iter().find(|member| !current.replicas.contains(member)) {
        return Some(IsrViolation::NonReplicaInElr { broker: *non_replica });
    }
    if let Some(both) = current.elr.iter().find(|member| current.isr.contains(member)) {
        return Some(IsrViolation::InIsrAndElr { broker: *both });
    }
    let is_large_enough = !current.isr.is_empty() && current.isr.len() >= effective_min_isr(current);
    if !is_large_enough || current.elr.is_empty() {
        return None;
    }

    Some(IsrViolation::NeedlessElr)
}

fn check_transition(
    model: &Model,
    change: &PartitionStep,
    current: &PartitionSnapshot,
    proposal: Option<&IsrProposal>,
) -> Option<IsrViolation> {
    let before = change.before.as_ref()?;
    // ZooKeeper has the assignment in another znode than the state, whose version is the partition epoch.
    let state = |snapshot: &'_ PartitionSnapshot| {
        (snapshot.partition_epoch, snapshot.leader_epoch, snapshot.leader, snapshot.isr.clone())
    };
    if model.cluster().is_zookeeper_mode() && state(before) == state(current) {
        return None;
    }
    if current.leader_epoch < before.leader_epoch || current.partition_epoch <= before.partition_epoch {
        return Some(IsrViolation::EpochsNotIncreasing {
            old_leader_epoch: before.leader_epoch,
            old_partition_epoch: before.partition_epoch,
            leader_epoch: current.leader_epoch,
            partition_epoch: current.partition_epoch,
        });
    }
    if current.leader.is_some()
        && current.leader != before.leader
        && current.leader_epoch == before.leader_epoch
    {
        return Some(IsrViolation::LeaderChangedInEpoch { leader_epoch: current.leader_epoch });
    }
    let is_last_known = |leader: &NodeId| {
        before.last_known_elr == [*leader]
            && (before.has_no_eligible_leader(false) || removes_unavailable_elr(model, before, current))
    };
    let may_lead = |leader: &NodeId| {
        is_candidate(before, *leader)
            || is_last_known(leader)
            || completes_reassignment(before, current, *leader, proposal)
    };
    let leader = current.leader.filter(|leader| current.leader != before.leader && !may_lead(leader));
    let is_unclean =
        change.election == Election::Unclean && !current.leader.as_ref().is_some_and(is_last_known);
    if (leader.is_some() || is_unclean) && !model.may_elect_unclean(&model.log(change.log).id.partition.topic)
    {
        Some(IsrViolation::UncleanElection { leader_epoch: current.leader_epoch })
    } else {
        None
    }
}

/// Returns a problem if a KRaft controller has removed the leader and passed over a member of the ISR.
fn check_successor(
    model: &Model,
    change: &PartitionStep,
    current: &PartitionSnapshot,
) -> Option<IsrViolation> {
    let removed = change.before.as_ref()?.leader?;
    if current.leader.is_some() || model.cluster().is_zookeeper_mode() {
        return None;
    }
    for &member in &current.isr {
        let is_active = model
            .cluster()
            .broker(member)
            .is_some_and(|broker| !broker.is_fenced && !broker.is_shutting_down);
        // The model knows the log directories of the current process only.
        let is_online = !model.cluster().has_stale_registration(member)
            && !model.is_offline(model.log(change.log), member);
        let replica = model.replica_on(model.log(change.log), member);
        let has_stale_directory = replica.is_some_and(|replica| replica.has_stale_directory);
        if member != removed && is_active && is_online && !has_stale_directory {
            return Some(IsrViolation::NoSuccessor { removed, member });
        }
    }
    None
}

/// Returns whether this record completes a reassignment and the old leader proposed the new one for the ISR.
/// The new leader is either an added replica, or an existing one that caught up last.
fn completes_reassignment(
    before: &PartitionSnapshot,
    current: &PartitionSnapshot,
    leader: NodeId,
    proposal: Option<&IsrProposal>,
) -> bool {
    let is_settled = |state: &PartitionSnapshot| state.adding.is_empty() && state.removing.is_empty();
    let is_last = !is_settled(before) && is_settled(current);
    let is_proposed = proposal.is_some_and(|proposal| {
        let is_by_leader = proposal.by == before.leader && proposal.leader_epoch == before.leader_epoch;
        is_by_leader && proposal.isr.contains(&leader)
    });
    is_last && is_proposed && current.isr.contains(&leader)
}

/// Returns whether the only eligible leader replica is on an unavailable broker, and this record removes it.
fn removes_unavailable_elr(model: &Model, before: &PartitionSnapshot, current: &PartitionSnapshot) -> bool {
    let [lost] = before.elr[..] else { return false };
    // A replica whose log directory has failed stays eligible without being fenced, until its broker
    // registers again.
    let is_unavailable = model.cluster().has_stale_registration(lost)
        || model.cluster().broker(lost).is_none_or(|broker| broker.is_fenced || broker.is_shutting_down);
    before.isr.is_empty() && is_unavailable && !current.elr.contains(&lost) && !current.isr.contains(&lost)
}

impl Check for IsrLegal {
    fn interest(&self) -> Interest {
        Interest::METADATA.and(Interest::ISR_PROPOSED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let (EventData::Node(Observation::IsrProposed { leader_epoch, to, .. }), Some(index)) =
            (&event.data, step.log)
        {
            let by = event.host.and_then(|host| model.node_of(host));
            // The controller rejects proposals from a stale leader.
            if self.proposed.get(&index).is_none_or(|proposal| proposal.leader_epoch <= *leader_epoch) {
                self.proposed.insert(index, IsrProposal { by, leader_epoch: *leader_epoch, isr: to.clone() });
            }
            return;
        }
        let Some(change) = &step.partition else { return };
        let log = model.log(change.log);
        let Some(current) = &log.partition else { return };
        findings.count_comparison(current.isr.len() as u64);
        if current.has_no_eligible_leader(true) {
            let problem = IsrViolation::NoEligibleLeader { log: log.id.clone() };
            findings.anomaly(
                ObservedAnomaly::new(AnomalyKind::Stalled, [Subject::Log(change.log).whole()], problem)
                    .in_log(change.log),
            );
        }
        let problem = check_min_isr(model, change, current)
            .or_else(|| check_isr(model, change.before.as_ref(), current))
            .or_else(|| check_elr(current))
            .or_else(|| check_transition(model, change, current, self.proposed.get(&change.log)))
            .or_else(|| check_successor(model, change, current));
        if let Some(problem) = problem {
            let problem = Problem::about(&log.id, problem);
            findings.report(event, model, Some(change.log), problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::MetadataEvent;

    use super::*;
    use crate::fixture::*;

    #[test]
    fn a_leader_is_removed_without_a_successor_only_if_no_other_member_can_lead() {
        for (isr, expected) in [(0, Outcome::Held), (1, Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.elect(None, 1, &[isr]);
            assert_eq!(trace.outcome("isr-legal"), expected, "ISR [{isr}]");
        }
    }

    #[test]
    fn leader_candidates_are_cleared_only_when_min_isr_changes() {
        for (name, wanted) in
            [("min.insync.replicas", Outcome::NotChecked), ("retention.ms", Outcome::Violated)]
        {
            let mut trace = TraceBuilder::started(config());
            trace.register_partition(|state| {
                state.leader = None;
                state.isr = vec![];
                state.elr = nodes(&[0]);
                state.leader_epoch += 1;
            });
            trace
                .wait(10)
                .commit_setting(name, Some("2"))
                .at_same_time()
                .register_partition(|state| state.elr = vec![]);
            assert_eq!(trace.outcome("isr-legal"), wanted, "{name}");
        }
    }

    #[test]
    fn leader_candidates_are_also_cleared_when_the_elr_feature_is_disabled() {
        for (level, wanted) in [(0, Outcome::NotChecked), (1, Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.feature("eligible.leader.replicas.version", 1).register_partition(|state| {
                state.leader = None;
                state.isr = vec![];
                state.elr = nodes(&[0]);
                state.leader_epoch += 1;
            });
            trace.feature("eligible.leader.replicas.version", level);
            trace.register_partition(|state| state.elr = vec![]);
            assert_eq!(trace.outcome("isr-legal"), wanted, "{level}");
        }
    }

    #[test]
    fn shrinking_expanding_and_electing_is_accepted() {
        let mut trace = TraceBuilder::started(config());
        trace.elect(Some(0), 0, &[0, 1]).elect(Some(1), 1, &[1]).elect(Some(1), 1, &[1, 2]);
        trace.commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(2) }).elect(None, 2, &[1]);
        assert_eq!(trace.outcome("isr-legal"), Outcome::Held);
    }

    #[test]
    fn the_last_member_may_be_fenced() {
        let mut trace = TraceBuilder::started(config());
        trace
            .elect(Some(0), 0, &[0])
            .commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(0) })
            .elect(None, 1, &[0]);
        assert_eq!(trace.outcome("isr-legal"), Outcome::Held);
    }

    #[test]
    fn p_10_illegal_registrations_are_rejected() {
        for (leader, epoch, isr) in [
            (Some(0), 0, &[][..]),
            (Some(0), 0, &[0, 7]),
            (Some(0), 0, &[0, 1, 1]),
            (Some(2), 1, &[0, 1]),
            (Some(1), 0, &[0, 1]),
            (Some(0), -1, &[0, 1]),
        ] {
            let mut trace = TraceBuilder::started(config());
            trace.change(Election::Clean, leader, epoch, isr);
            assert_eq!(trace.outcome("isr-legal"), Outcome::Violated, "{leader:?} {epoch} {isr:?}");
        }
    }

    fn with_elr(isr: &[i32], elr: &[i32], last_known: &[i32]) -> Outcome {
        let mut trace = TraceBuilder::started(config());
        trace.register_partition(|state| {
            state.isr = nodes(isr);
            state.elr = nodes(elr);
            state.last_known_elr = nodes(last_known);
            state.leader = state.leader.filter(|leader| isr.contains(&leader.0));
        });
        trace.outcome("isr-legal")
    }

    #[test]
    fn elr_1_an_isr_that_is_too_small_or_empty_has_eligible_replicas_beside_it() {
        for (isr, elr, last_known) in [(&[0][..], &[1, 2][..], &[][..]), (&[], &[1], &[0]), (&[], &[], &[0])]
        {
            assert_eq!(with_elr(isr, elr, last_known), Outcome::Held, "{isr:?} {elr:?} {last_known:?}");
        }
    }

    #[test]
    fn elr_2_illegal_eligible_replicas_are_rejected() {
        for (isr, elr) in [(&[0][..], &[7][..]), (&[0], &[0]), (&[0, 1], &[2]), (&[], &[])] {
            assert_eq!(with_elr(isr, elr, &[]), Outcome::Violated, "{isr:?} {elr:?}");
        }
    }

    /// Runs a trace in which a reassignment replaces broker 0, the leader, with broker 2. `proposal` is the
    /// ISR that broker 0 proposed, and `change` edits the record.
    fn reassigned(proposal: &[i32], change: impl FnOnce(&mut PartitionSnapshot)) -> Outcome {
        let mut trace = TraceBuilder::started(config());
        trace.elect(Some(0), 0, &[0, 1]).register_partition(|state| {
            state.adding = nodes(&[2]);
            state.removing = nodes(&[0]);
        });
        trace.propose_isr(&[0, 1], proposal);
        trace.register_partition(|state| {
            state.leader = Some(NodeId(2));
            state.leader_epoch = 1;
            state.replicas = nodes(&[2, 1]);
            state.isr = nodes(&[1, 2]);
            state.adding = vec![];
            state.removing = vec![];
            change(state);
        });
        trace.outcome("isr-legal")
    }

    #[test]
    fn ctl_7_the_replica_that_ends_a_reassignment_may_lead_at_once() {
        assert_eq!(reassigned(&[0, 1, 2], |_| ()), Outcome::Held);
    }

    #[test]
    fn ctl_7_an_existing_replica_that_caught_up_last_may_lead_at_once() {
        for (proposal, expected) in [(&[0, 1, 2][..], Outcome::Held), (&[0, 1], Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0, 1]).register_partition(|state| state.removing = nodes(&[0]));
            trace.propose_isr(&[0, 1], proposal);
            trace.register_partition(|state| {
                state.leader = Some(NodeId(2));
                state.leader_epoch = 1;
                state.removing = vec![];
                state.replicas = nodes(&[2, 1]);
                state.isr = nodes(&[1, 2]);
            });
            assert_eq!(trace.outcome("isr-legal"), expected, "{proposal:?}");
        }
    }

    #[test]
    fn ctl_7_a_replica_that_is_still_being_added_or_was_not_proposed_may_not_lead() {
        assert_eq!(
            reassigned(&[0, 1], |_| ()),
            Outcome::Violated,
            "the leader did not propose it for the ISR"
        );
        let goes_on = |state: &mut PartitionSnapshot| state.removing = nodes(&[1]);
        assert_eq!(reassigned(&[0, 1, 2], goes_on), Outcome::Violated);
    }

    /// Runs a trace in which broker 1 is eligible and broker 2 is the last known leader. One record leaves
    /// only `stays` eligible and elects broker 2.
    fn last_leader(away: Option<MetadataEvent>, stays: &[i32]) -> Outcome {
        let mut trace = TraceBuilder::started(config());
        trace.register_partition(|state| {
            state.isr = vec![];
            state.elr = nodes(&[1]);
            state.last_known_elr = nodes(&[2]);
            state.leader = None;
        });
        if let Some(away) = away {
            trace.commit_metadata(away);
        }
        trace.register_partition(|state| {
            state.leader = Some(NodeId(2));
            state.leader_epoch = 1;
            state.isr = nodes(&[2]);
            state.elr = nodes(stays);
            state.last_known_elr = vec![];
        });
        trace.outcome("isr-legal")
    }

    #[test]
    fn elr_4_the_last_leader_follows_the_lost_eligible_replica_in_one_record() {
        let broker = NodeId(1);
        for away in [MetadataEvent::BrokerFenced { broker }, MetadataEvent::BrokerShuttingDown { broker }] {
            assert_eq!(last_leader(Some(away.clone()), &[]), Outcome::Held);
            assert_eq!(last_leader(Some(away), &[1]), Outcome::Violated, "it has what was acknowledged");
        }
        assert_eq!(last_leader(None, &[]), Outcome::Violated, "broker 1 is running and has every record");
    }

    #[test]
    fn p_10_a_fenced_member_and_a_forbidden_unclean_election_are_rejected() {
        let mut trace = TraceBuilder::started(config());
        trace.commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(2) }).elect(Some(0), 0, &[0, 2]);
        assert_eq!(trace.outcome("isr-legal"), Outcome::Violated);
        let mut trace = TraceBuilder::started(config());
        trace.elect(Some(0), 0, &[0]).elect(Some(1), 1, &[1]);
        assert_eq!(trace.outcome("isr-legal"), Outcome::Violated);
    }

    #[test]
    fn the_controller_uses_a_min_insync_replicas_that_the_plan_or_an_operator_has_set() {
        for (min_isr, is_requested, expected) in [
            (2, false, Outcome::Held),
            (1, false, Outcome::Violated),
            (1, true, Outcome::Held),
            (3, true, Outcome::Violated),
        ] {
            let topic = scenarios::model::AlterTarget::Topic("orders".to_owned());
            let mut trace = TraceBuilder::started(config().with_change(topic, "min.insync.replicas", "1"));
            if is_requested {
                trace.operate(CONFIGURE);
            }
            trace.register_partition(|state| state.min_isr = min_isr);
            assert_eq!(trace.outcome("isr-legal"), expected, "{min_isr} {is_requested}");
        }
    }

    #[test]
    fn a_value_that_is_committed_after_the_response_must_be_the_requested_one() {
        for (min_isr, expected) in [(1, Outcome::Held), (3, Outcome::Violated)] {
            let topic = scenarios::model::AlterTarget::Topic("orders".to_owned());
            let name = "min.insync.replicas";
            let mut trace = TraceBuilder::started(config().with_change(topic, name, "1"));
            trace.operate(CONFIGURE).commit_setting(name, Some(&min_isr.to_string()));
            trace.register_partition(|state| state.min_isr = min_isr);
            assert_eq!(trace.outcome("isr-legal"), expected, "{min_isr}");
        }
    }
}

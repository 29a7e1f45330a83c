//! The rules for nodes that the scenario shuts down and never starts again.

use reports::model::CauseKind::{Blocked, CommittedSuffixLost};
use reports::model::FailureMode::{BrokerPowerLoss, DiskLoss, NodeOutage, RackOutage};
use scenarios::model::{FaultAction, FaultType, MigrationPhase, Operation};

use super::operator;
use super::recovery::INTERRUPTIONS;
use super::rules::{Rule, Setting, with_remedy};
use super::settings::{Log, Quorum};
use crate::history::Acks;
use crate::plan::{HostId, Plan, PlannedTopic};

/// The members of a partition's replica set, or of the quorum, that are removed.
#[derive(Debug, Clone)]
pub(super) struct Removed {
    /// The most members that one partition, or the quorum, loses.
    count: u32,
    /// The names of the nodes.
    names: String,
}

impl Removed {
    /// Returns the removed brokers that may still have replicas of a topic after the scenario's reassignments.
    pub fn replicas(plan: &Plan, topic: &PlannedTopic) -> Option<Removed> {
        let (mut hosts, replica_sets) = (removed_hosts(plan), operator::final_replicas(plan, topic));
        let is_in = |host: &HostId, ids: &Option<Vec<u32>>| {
            let id = if plan.brokers().contains(host) { plan.node_id(*host) } else { None };
            id.is_some_and(|id| ids.as_ref().is_none_or(|ids| ids.contains(&(id.0 as u32))))
        };
        hosts.retain(|host| replica_sets.iter().any(|ids| is_in(host, ids)));
        let counts = replica_sets.iter().map(|ids| hosts.iter().filter(|host| is_in(host, ids)).count());
        Removed::new(counts.max()?, &hosts, plan)
    }

    /// Returns the removed voters, unless an operator changes the quorum or replaces ZooKeeper.
    pub fn voters(plan: &Plan) -> Option<Removed> {
        let is_changed = plan.faults.iter().any(|fault| {
            matches!(fault.action, FaultAction::Operate { operation: Operation::RemoveVoter { .. }, .. })
        });
        let is_finalized = plan.faults.iter().any(
            |fault| matches!(&fault.action, FaultAction::Migrate(action) if action.to == MigrationPhase::Finalized),
        );
        let is_retired = is_changed || is_finalized && plan.is_zookeeper_mode();
        let mut hosts = removed_hosts(plan);
        hosts.retain(|host| !is_retired && plan.quorum_members().contains(host));
        Removed::new(hosts.len(), &hosts, plan)
    }

    fn new(count: usize, hosts: &[HostId], plan: &Plan) -> Option<Removed> {
        let names = Vec::from_iter(hosts.iter().map(|host| plan.host_name(*host))).join(", ");
        if count == 0 {
            return None;
        }
        Some(Removed { count: count as u32, names })
    }
}

/// Returns the hosts that a `shutdown` without an end names, and that no other fault can start again.
fn removed_hosts(plan: &Plan) -> Vec<HostId> {
    let of_type = |kind| plan.faults.iter().filter(move |fault| fault.action.fault_type() == kind);
    let has_heal = of_type(FaultType::Heal).next().is_some();
    let is_restarted = |host: &HostId| {
        let mut targets = of_type(FaultType::Restart).flat_map(|fault| fault.action.targets());
        targets.any(|target| {
            let named = plan.static_members(target);
            named.is_empty() || named.contains(host)
        })
    };
    let lasting = of_type(FaultType::Shutdown)
        .filter(|fault| fault.is_permanent || fault.hold_us.is_none() && !has_heal);
    let targets = lasting.flat_map(|fault| fault.action.targets());
    let stopped = Vec::from_iter(targets.flat_map(|target| plan.static_members(target)));
    plan.hosts().map(|(host, _)| host).filter(|host| stopped.contains(host) && !is_restarted(host)).collect()
}

/// The rules for replicas on removed brokers.
pub(super) const LOGS: &[Rule<Log>] = &[
    Rule {
        modes: INTERRUPTIONS,
        effect: "cannot be written even without a further failure",
        setting: |log| too_few_replicas(log, |left| left < needed_replicas(log)),
        causes: &[Blocked],
        source: "deployments/scale-down-without-reassignment",
    },
    Rule {
        modes: &[NodeOutage, RackOutage],
        effect: "cannot be written until the broker is back",
        setting: |log| too_few_replicas(log, |left| left == needed_replicas(log)),
        causes: &[],
        source: "deployments/scale-down-without-reassignment",
    },
    Rule {
        modes: &[BrokerPowerLoss, DiskLoss],
        effect: "may be lost",
        setting: |log| too_few_replicas(log, |left| left < 2),
        causes: &[CommittedSuffixLost],
        source: "KIP-966",
    },
];

/// The rules for removed controllers.
pub(super) const QUORUM: &[Rule<Quorum>] = &[Rule {
    modes: &[NodeOutage, RackOutage],
    effect: "cannot change while a controller is down, so no leader can be elected",
    setting: |quorum| too_few_voters(quorum, "replacing a voter before its node is removed"),
    causes: &[],
    source: "KIP-853",
}];

/// Returns the removed members of the quorum, if the others have no majority once one more is down.
pub(super) fn too_few_voters(quorum: &Quorum, remedy: &str) -> Option<Setting> {
    let Removed { count, names } = quorum.removed.as_ref()?;
    let left = quorum.voters.saturating_sub(*count as usize + 1);
    if left * 2 > quorum.voters {
        return None;
    }
    Some(with_remedy(format!("the removal of {names}"), remedy))
}

/// Returns the number of running replicas that a write needs.
fn needed_replicas(log: &Log) -> u32 {
    if log.writer.config.acks == Acks::All { log.min_isr } else { 1 }
}

fn too_few_replicas(log: &Log, is_too_few: impl FnOnce(u32) -> bool) -> Option<Setting> {
    let Removed { count, names } = log.removed.as_ref()?;
    if !is_too_few(log.replicas.saturating_sub(*count)) {
        return None;
    }

    Some(with_remedy(
        format!("the removal of {names}"),
        format!("reassigning all replicas away from {names} first"),
    ))
}

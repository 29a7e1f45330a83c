//! Applies admin operations to a plan, to find the configuration that results from them.

use std::cmp::Reverse;

use broker::collections::sort_by_key;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::release::Release;
use scenarios::model::{
    AlterTarget, ConfigMap, FaultAction, FinalizedFeatures, MigrationPhase, Operation, PartitionIndex,
    Replicas, Target,
};

use crate::plan::{HostId, HostKind, Plan, PlannedTopic};

/// Applies an admin operation to a plan. Returns `false` if the operation cannot affect any guarantee.
pub(super) fn apply(plan: &mut Plan, operation: &Operation) -> bool {
    match operation {
        Operation::Alter { whose: resource, config } => alter(plan, resource, config),
        Operation::Reassign { partition, replicas, .. } => {
            let ids = broker_ids(plan, replicas);
            for topic in plan.topics.iter_mut().filter(|topic| topic.name == partition.topic) {
                (topic.replication_factor, topic.assignment) = (ids.len() as u32, Some(vec![ids.clone()]));
            }
        }
        Operation::DeleteTopic { topic: name } if plan.is_recreated_by_clients(name) => {
            let broker = plan.first_broker_config();
            let sizes = (broker.num_partitions as u32, broker.default_replication_factor as u32);
            for topic in plan.topics.iter_mut().filter(|topic| topic.name == *name) {
                (topic.partitions, topic.replication_factor) = sizes;
                (topic.assignment, topic.config) = (None, ConfigMap::new());
            }
        }
        Operation::UpdateFeature { name, level } => set_level(plan, name, *level),
        Operation::Finalize { features: FinalizedFeatures::All, to } => {
            let release = to.as_ref().and_then(|name| name.parse().ok()).unwrap_or(plan.release);
            for name in release.features() {
                set_level(plan, name, release.default_level(name));
            }
        }
        Operation::RemoveVoter { target } => {
            let voter = resolve_host(plan, target, plan.voters());
            plan.observers.extend(voter);
        }
        Operation::AddVoter { target } => {
            let observer = resolve_host(plan, target, plan.observers.clone());
            plan.observers.retain(|host| Some(*host) != observer);
        }
        _ => return false,
    }
    true
}

/// Changes the level of one feature. Enabling eligible leader replicas gives all nodes the controller's
/// `min.insync.replicas` (KIP-966).
fn set_level(plan: &mut Plan, feature: &str, level: i16) {
    if feature == ELIGIBLE_LEADER_REPLICAS && level > plan.initial_level(feature) {
        let value = plan.first_controller_config().min_insync_replicas.to_string();
        let config = ConfigMap::from([("min.insync.replicas".to_owned(), value)]);
        apply(plan, &Operation::Alter { whose: AlterTarget::Brokers, config });
    }
    fix_levels(plan);
    plan.features.insert(feature.to_owned(), level);
}

/// Lists all levels in the plan, so that they no longer follow from its release or its `metadata.version`.
fn fix_levels(plan: &mut Plan) {
    plan.features =
        Release::LATEST.features().map(|name| (name.to_owned(), plan.initial_level(name))).collect();
}

/// Gives the nodes the release of an `upgrade`. Returns whether the action is one.
pub(super) fn upgrade(plan: &mut Plan, action: &FaultAction) -> bool {
    let Some(release) = action.new_release().and_then(|name| name.parse().ok()) else { return false };
    fix_levels(plan);
    plan.set_release(release);
    true
}

/// Makes the KRaft controllers the quorum of a plan, if they keep the metadata in this phase. Returns whether
/// they do.
///
/// Limit (ZooKeeper mode): `promises` lists what is at risk before or after a migration, but not the hazards
/// of the migration itself.
pub(super) fn migrate(plan: &mut Plan, phase: MigrationPhase) -> bool {
    let has_moved = phase >= MigrationPhase::Hybrid;
    if has_moved {
        for host in plan.zookeepers().into_iter() {
            let server = &mut plan.hosts[host.0 as usize];
            server.kind = HostKind::Client { name: server.name.clone() };
        }
    }
    has_moved
}

/// Returns the broker ids of each partition of a topic after all reassignments; `None` where the controller chooses.
pub(super) fn final_replicas(plan: &Plan, topic: &PlannedTopic) -> Vec<Option<Vec<u32>>> {
    let declared = |index: u32| topic.assignment.as_ref()?.get(index as usize).cloned();
    let reassigned = |index: u32| {
        plan.faults.iter().rev().find_map(|fault| match &fault.action {
            FaultAction::Operate {
                operation: Operation::Reassign { partition, replicas, .. },
                refused: None,
            } if partition.topic == topic.name
                && [PartitionIndex::All, PartitionIndex::One(index)].contains(&partition.partition) =>
            {
                Some(broker_ids(plan, replicas))
            }
            _ => None,
        })
    };
    (0..topic.partitions).map(|index| reassigned(index).or_else(|| declared(index))).collect()
}

fn broker_ids(plan: &Plan, replicas: &Replicas) -> Vec<u32> {
    match replicas {
        Replicas::Listed(ids) => ids.clone(),
        Replicas::Target(target) => target_brokers(plan, target),
    }
}

fn alter(plan: &mut Plan, resource: &AlterTarget, config: &ConfigMap) {
    match resource {
        AlterTarget::Topic(name) => {
            let topics = plan.topics.iter_mut().filter(|topic| topic.name == *name);
            for topic in topics {
                topic.config.extend(config.clone());
            }
        }
        AlterTarget::Brokers => {
            let nodes = plan.hosts.iter_mut().filter(|host| matches!(host.kind, HostKind::Node { .. }));
            for node in nodes {
                // A broker rejects an invalid change and keeps its configs.
                let values =
                    node.config.iter().chain(config).map(|(name, value)| (name.clone(), value.clone()));
                if let Ok(changed) = crate::config::Configs::parse(values.collect()) {
                    node.config = changed;
                }
            }
        }
        // Of a single broker's configs only throttles matter, and that broker may have any partition.
        AlterTarget::Broker(_) => {
            let mut rates = config.clone();
            rates.retain(|name, _| name.ends_with(".throttled.rate"));
            alter(plan, &AlterTarget::Brokers, &rates);
        }
    }
}

/// Returns the ids of the brokers in a target. A role counts as one broker, and a random target as its
/// `count`; those are taken from the largest racks, which is the worst case.
fn target_brokers(plan: &Plan, target: &Target) -> Vec<u32> {
    let mut hosts = plan.static_members(target);
    if hosts.is_empty() {
        hosts = plan.brokers();
        let rack = |host: &HostId| plan.racks.values().find(|rack| rack.contains(host));
        sort_by_key(&mut hosts, |host| Reverse(rack(host).map(|rack| (rack.len(), rack[0]))));
        hosts.truncate(if let Target::Random { count, .. } = target { *count as usize } else { 1 });
    }
    hosts.into_iter().filter_map(|host| Some(plan.node_id(host)?.0 as u32)).collect()
}

/// Returns the host in `all` that `target` names. A role cannot be resolved before the run, so it gives the
/// last host.
fn resolve_host(plan: &Plan, target: &Target, all: Vec<HostId>) -> Option<HostId> {
    let named = plan.static_members(target);
    if named.is_empty() { all.last().copied() } else { all.into_iter().find(|host| named.contains(host)) }
}

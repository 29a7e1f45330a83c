//! Applies admin operations to a plan, to find the configuration that results from them.

use scenarios::model::{AlterTarget, ConfigMap, Operation, Replicas, Target};

use crate::plan::{HostId, HostKind, Plan};

/// Applies an admin operation to a plan. Returns `false` if the operation cannot affect any guarantee.
pub(super) fn apply(plan: &mut Plan, operation: &Operation) -> bool {
    match operation {
        Operation::Alter { whose: resource, config } => alter(plan, resource, config),
        Operation::Reassign { partition, replicas } => {
            let count = match replicas {
                Replicas::Listed(ids) => ids.len(),
                Replicas::Target(target) => target_size(plan, target),
            };
            let topics = plan.topics.iter_mut().filter(|topic| topic.name == partition.topic);
            topics.for_each(|topic| topic.replication_factor = u32::try_from(count).unwrap_or(u32::MAX));
        }
        Operation::UpdateFeature { name, level } => _ = plan.features.insert(name.clone(), *level),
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

fn alter(plan: &mut Plan, resource: &AlterTarget, config: &ConfigMap) {
    match resource {
        AlterTarget::Topic(name) => {
            let topics = plan.topics.iter_mut().filter(|topic| topic.name == *name);
            topics.for_each(|topic| topic.config.extend(config.clone()));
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
        // No rule depends on the config of a single broker.
        AlterTarget::Broker(_) => {}
    }
}

/// Returns the number of machines in a target. A role counts as one machine, and a random target as its
/// `count`.
fn target_size(plan: &Plan, target: &Target) -> usize {
    match target {
        Target::Random { count, .. } => *count as usize,
        _ => plan.static_members(target).len().max(1),
    }
}

/// Returns the host in `all` that `target` names. A role cannot be resolved before the run, so it gives the
/// last host.
fn resolve_host(plan: &Plan, target: &Target, all: Vec<HostId>) -> Option<HostId> {
    let named = plan.static_members(target);
    if named.is_empty() { all.last().copied() } else { all.into_iter().find(|host| named.contains(host)) }
}

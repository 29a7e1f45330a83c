//! Resolves target expressions to hosts.

use broker::collections::{VecMap, sort};
use broker::ids::{NodeId, TopicPartition};
use broker::trace::PartitionSnapshot;
use plan::seed::ChaCha8Rng;
use plan::{HostId, Plan, below};
use scenarios::model::{PartitionIndex, PartitionRef, Target};

use super::ClusterView;

/// The hosts that earlier faults targeted, by the name that the scenario gave them with `as`.
pub type Bindings = VecMap<String, Vec<HostId>>;

/// Returns the hosts that match a target now, sorted and without duplicates. `rng` is the random stream for
/// `random(...)`.
pub fn resolve(
    target: &Target,
    plan: &Plan,
    view: &ClusterView,
    bindings: &Bindings,
    rng: &mut ChaCha8Rng,
) -> Vec<HostId> {
    let mut inner = |target: &Target| resolve(target, plan, view, bindings, rng);
    let mut hosts = match target {
        Target::Leader(p) => nodes_of(p, view, |state| state.leader.into_iter().collect()),
        Target::Follower(p) => nodes_of(p, view, |state| except(&state.replicas, state.leader)),
        Target::IsrFollower(p) => nodes_of(p, view, |state| except(&state.isr, state.leader)),
        Target::NonIsr(p) => nodes_of(p, view, |state| {
            state.replicas.iter().copied().filter(|id| !state.isr.contains(id)).collect()
        }),
        Target::Replica(p, place) => {
            nodes_of(p, view, |state| state.replicas.get(*place as usize).copied().into_iter().collect())
        }
        Target::PreferredLeader(p) => {
            nodes_of(p, view, |state| state.replicas.first().copied().into_iter().collect())
        }
        Target::ActiveController => {
            view.active_controller().and_then(|node| view.host_of(node)).into_iter().collect()
        }
        Target::ZookeeperLeader => view.ensemble().leader().into_iter().collect(),
        Target::Coordinator(group) => {
            view.coordinator(group).and_then(|node| view.host_of(node)).into_iter().collect()
        }
        Target::TransactionCoordinator(id) => {
            view.transaction_coordinator(id).and_then(|node| view.host_of(node)).into_iter().collect()
        }
        Target::ShareCoordinator(group, p) => {
            let nodes = partitions(p, view)
                .into_iter()
                .filter_map(|partition| view.share_coordinator(group, &partition));
            nodes.filter_map(|node| view.host_of(node)).collect()
        }
        Target::Bound(name) => bindings.get(name).cloned().unwrap_or_default(),
        Target::Random { count, of } => {
            let members = inner(of);
            choose(*count as usize, members, rng)
        }
        Target::Union(a, b) => {
            let mut a = inner(a);
            a.extend(inner(b));
            a
        }
        Target::Minus(a, b) => {
            let mut a = inner(a);
            let b = inner(b);
            a.retain(|host| !b.contains(host));
            a
        }
        Target::Intersection(a, b) => {
            let mut a = inner(a);
            let b = inner(b);
            a.retain(|host| b.contains(host));
            a
        }
        fixed => {
            let mut hosts = plan.static_members(fixed);
            hosts.retain(|host| !(plan.multi_cluster.moved_clients.contains(host) && view.is_standby(*host)));
            hosts
        }
    };
    sort(&mut hosts);
    hosts.dedup();
    hosts
}

/// Samples `count` distinct members, or all if there are fewer.
fn choose(count: usize, mut members: Vec<HostId>, rng: &mut ChaCha8Rng) -> Vec<HostId> {
    let mut chosen = Vec::new();
    while chosen.len() < count && !members.is_empty() {
        chosen.push(members.remove(below(members.len() as u64, rng) as usize));
    }
    chosen
}

/// Splits the members at random into two sides whose sizes differ by at most one.
pub(super) fn split(members: Vec<HostId>, rng: &mut ChaCha8Rng) -> (Vec<HostId>, Vec<HostId>) {
    let mut half = choose(members.len() / 2, members.clone(), rng);
    sort(&mut half);
    let other = members.into_iter().filter(|host| !half.contains(host)).collect();
    (half, other)
}

fn except(nodes: &[NodeId], leader: Option<NodeId>) -> Vec<NodeId> {
    nodes.iter().copied().filter(|id| Some(*id) != leader).collect()
}

/// Returns the partitions that a reference denotes.
pub(super) fn partitions(reference: &PartitionRef, view: &ClusterView) -> Vec<TopicPartition> {
    match reference.partition {
        PartitionIndex::One(index) => vec![TopicPartition::new(reference.topic.as_str(), index as i32)],
        PartitionIndex::All => view.partitions_of(&reference.topic),
    }
}

fn nodes_of(
    reference: &PartitionRef,
    view: &ClusterView,
    pick: impl Fn(&PartitionSnapshot) -> Vec<NodeId>,
) -> Vec<HostId> {
    let partitions = partitions(reference, view);
    let states = partitions.iter().filter_map(|partition| view.partition(partition));
    states.flat_map(pick).filter_map(|node| view.host_of(node)).collect()
}

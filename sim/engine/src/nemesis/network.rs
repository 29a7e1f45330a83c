//! Network faults: partitions, degraded links and connection resets.

use plan::{HostId, Plan, PlannedFault};
use scenarios::model::{Direction, Distribution, FaultAction, Halves, LinkScope, Links, PartitionShape, Ppm};

use super::ClusterView;
use super::active_faults::Undo;
use super::injection::{Injection, InjectionOutcome};
use super::target::{Bindings, resolve, split};
use crate::world::{LatencyDist, LinkEffect, NetworkPartition, TrafficClass};

fn classes(links: Links) -> (Vec<TrafficClass>, &'static str) {
    match links {
        Links::All => (Vec::new(), "all"),
        Links::Replication => (vec![TrafficClass::Replication], "replication"),
        Links::Controller => (vec![TrafficClass::Controller, TrafficClass::ZooKeeper], "controller"),
        Links::Zookeeper => (vec![TrafficClass::ZooKeeper], "ZooKeeper"),
        Links::Client => (vec![TrafficClass::Client], "client"),
        Links::New => (vec![TrafficClass::Connect], "new"),
    }
}

/// Returns whether traffic of these classes, or of any class if there are none, can pass between two sets of hosts.
/// Clients do not connect to each other, and take no part in replication or in the metadata quorum.
fn has_links(plan: &Plan, left: &[HostId], right: &[HostId], classes: &[TrafficClass]) -> bool {
    let has_server = |hosts: &[HostId]| hosts.iter().any(|host| plan.is_server(*host));
    let is_internal = |class: &TrafficClass| !matches!(class, TrafficClass::Client | TrafficClass::Connect);
    if classes.iter().any(is_internal) {
        has_server(left) && has_server(right)
    } else {
        has_server(left) || has_server(right)
    }
}

/// Returns all hosts that are not in `hosts`.
fn others(injection: &Injection<'_>, hosts: &[HostId]) -> Vec<HostId> {
    injection.plan.hosts().map(|(id, _)| id).filter(|id| !hosts.contains(id)).collect()
}

/// Returns the two sides of a network partition; `None` for other shapes.
fn sides(injection: &mut Injection<'_>, shape: &PartitionShape) -> Option<(Vec<HostId>, Vec<HostId>)> {
    Some(match shape {
        PartitionShape::Isolate { isolate, from } => {
            let isolated = injection.resolve(isolate);
            let mut rest = match from {
                Some(from) => injection.resolve(from),
                None => others(injection, &isolated),
            };
            // Isolating a set from itself cuts all links inside it.
            if isolated != rest {
                rest.retain(|host| !isolated.contains(host));
            }
            (isolated, rest)
        }
        PartitionShape::Halves(Halves::Drawn { of }) => {
            let members = injection.resolve(of);
            split(members, injection.rng)
        }
        PartitionShape::Halves(Halves::Given { one: left, other: right }) => {
            let left = injection.resolve(left);
            let right = injection.resolve(right);
            (left, right)
        }
        PartitionShape::Groups(_) | PartitionShape::Bridge { .. } | PartitionShape::Ring { .. } => {
            return None;
        }
    })
}

/// Returns the two sides of this fault's first network partition, if they are chosen at random. The target
/// must not depend on roles.
pub fn random_sides(plan: &Plan, fault: &PlannedFault) -> Option<(Vec<HostId>, Vec<HostId>)> {
    let FaultAction::Partition { shape, .. } = &fault.action else { return None };
    let mut rng = fault.rng(plan.seed, 1);
    let mut hosts_of = |target| resolve(target, plan, &ClusterView::new(plan), &Bindings::new(), &mut rng);
    let members = match shape {
        PartitionShape::Halves(Halves::Drawn { of }) => hosts_of(of),
        PartitionShape::Bridge { bridge } => nodes_except(plan, &hosts_of(bridge)),
        _ => return None,
    };
    Some(split(members, &mut rng))
}

fn nodes_except(plan: &Plan, hosts: &[HostId]) -> Vec<HostId> {
    plan.hosts().map(|(id, _)| id).filter(|id| plan.is_server(*id) && !hosts.contains(id)).collect()
}

/// A network partition with more than two sides: the disconnected pairs, the hosts that count as isolated,
/// and a description.
struct MultiwayPartition {
    members: Vec<HostId>,
    pairs: Vec<(Vec<HostId>, Vec<HostId>)>,
    isolated_hosts: Vec<HostId>,
    description: String,
}

fn multiway_partition(injection: &mut Injection<'_>, shape: &PartitionShape) -> Option<MultiwayPartition> {
    match shape {
        PartitionShape::Groups(targets) => {
            let groups: Vec<Vec<HostId>> = targets.iter().map(|target| injection.resolve(target)).collect();
            let mut pairs = Vec::new();
            for (place, group) in groups.iter().enumerate() {
                pairs.extend(groups[place + 1..].iter().map(|other| (group.clone(), other.clone())));
            }
            let largest = groups.iter().max_by_key(|group| group.len())?.clone();
            let members: Vec<HostId> = groups.iter().flatten().copied().collect();
            let isolated_hosts = members.iter().copied().filter(|host| !largest.contains(host)).collect();
            let names: Vec<String> = groups.iter().map(|group| injection.names(group)).collect();
            Some(MultiwayPartition { members, pairs, isolated_hosts, description: names.join(" | ") })
        }
        PartitionShape::Bridge { bridge } => {
            let bridge = injection.resolve(bridge);
            let (left, right) = split(nodes_except(injection.plan, &bridge), injection.rng);
            let description = format!(
                "{} | {} over {}",
                injection.names(&left),
                injection.names(&right),
                injection.names(&bridge)
            );
            let has_sides = !bridge.is_empty() && !left.is_empty();
            let pairs = if has_sides { vec![(left.clone(), right)] } else { Vec::new() };
            Some(MultiwayPartition { members: bridge, pairs, isolated_hosts: left, description })
        }
        PartitionShape::Ring { ring } => {
            let members = injection.resolve(ring);
            let last = members.len().saturating_sub(1);
            let mut pairs = Vec::new();
            for first in 0..members.len() {
                let others = (first + 2..members.len()).filter(|second| (first, *second) != (0, last));
                pairs.extend(others.map(|second| (vec![members[first]], vec![members[second]])));
            }
            let description = format!("ring of {}", injection.names(&members));
            Some(MultiwayPartition { members, pairs, isolated_hosts: Vec::new(), description })
        }
        PartitionShape::Isolate { .. } | PartitionShape::Halves(_) => None,
    }
}

/// Injects a network partition of the given shape, for the selected traffic and direction.
pub(super) fn partition(
    injection: &mut Injection<'_>,
    shape: &PartitionShape,
    one_way: Option<Direction>,
    links: Links,
) -> InjectionOutcome {
    let (classes, label) = classes(links);
    if let Some((left, right)) = sides(injection, shape) {
        return partition_sides(injection, left, right, one_way, &classes, label);
    }
    let Some(MultiwayPartition { members, pairs, isolated_hosts, description }) =
        multiway_partition(injection, shape)
    else {
        return InjectionOutcome::NoTarget;
    };
    if members.is_empty() || pairs.iter().any(|(left, right)| left.is_empty() || right.is_empty()) {
        return InjectionOutcome::NoTarget;
    }
    if !pairs.iter().any(|(left, right)| has_links(injection.plan, left, right, &classes)) {
        return InjectionOutcome::NoEffect;
    }
    let isolated_hosts = if classes.is_empty() { isolated_hosts } else { Vec::new() };
    if !injection.is_allowed(&isolated_hosts) {
        return InjectionOutcome::Skipped;
    }
    let mut undo = Vec::new();
    for (left, right) in &pairs {
        for (from, to) in [(left, right), (right, left)] {
            let partition = NetworkPartition { from: from.clone(), to: to.clone(), classes: classes.clone() };
            undo.push(Undo::Heal(injection.control.partition(partition)));
        }
    }
    let what = format!("{label} links cut: {description}");
    InjectionOutcome::Applied { targets: members, what, undo, isolated: isolated_hosts }
}

fn partition_sides(
    injection: &mut Injection<'_>,
    left: Vec<HostId>,
    right: Vec<HostId>,
    one_way: Option<Direction>,
    classes: &[TrafficClass],
    label: &str,
) -> InjectionOutcome {
    if left.is_empty() || right.is_empty() || (left.len() == 1 && left == right) {
        return InjectionOutcome::NoTarget;
    }
    if !has_links(injection.plan, &left, &right, classes) {
        return InjectionOutcome::NoEffect;
    }
    // `split` puts the smaller half first, so that half counts as isolated.
    let isolated_hosts = if classes.is_empty() { left.clone() } else { Vec::new() };
    if !injection.is_allowed(&isolated_hosts) {
        return InjectionOutcome::Skipped;
    }
    let mut undo = Vec::new();
    let mut partition = |from: &[HostId], to: &[HostId]| {
        let partition = NetworkPartition { from: from.to_vec(), to: to.to_vec(), classes: classes.to_vec() };
        undo.push(Undo::Heal(injection.control.partition(partition)));
    };
    if one_way != Some(Direction::Inbound) || left == right {
        partition(&left, &right);
    }
    if one_way != Some(Direction::Outbound) && left != right {
        partition(&right, &left);
    }
    let arrow = match one_way {
        Some(Direction::Outbound) => "->",
        Some(Direction::Inbound) => "<-",
        None => "<->",
    };
    let is_the_rest = left.len() + right.len() >= injection.plan.hosts.len() && left != right;
    let has_clients = right.iter().any(|host| !injection.plan.is_server(*host));
    let right =
        if is_the_rest && has_clients { "all other hosts".to_owned() } else { injection.names(&right) };
    let what = format!("{label} links cut: {} {arrow} {right}", injection.names(&left));
    InjectionOutcome::Applied { targets: left, what, undo, isolated: isolated_hosts }
}

/// Returns the two sets of hosts between which a link fault applies.
fn ends(injection: &mut Injection<'_>, scope: &LinkScope) -> (Vec<HostId>, Vec<HostId>) {
    match scope {
        LinkScope::Between { one: left, other: right } => (injection.resolve(left), injection.resolve(right)),
        LinkScope::Node { target } => {
            let hosts = injection.resolve(target);
            let rest = others(injection, &hosts);
            (hosts, rest)
        }
    }
}

/// Adds latency, packet loss or a bandwidth limit to links, in both directions.
pub(super) fn degrade(
    injection: &mut Injection<'_>,
    scope: &LinkScope,
    delay: Option<&Distribution>,
    loss: Ppm,
    bandwidth: Option<u64>,
) -> InjectionOutcome {
    let (left, right) = ends(injection, scope);
    if left.is_empty() || right.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let delay = delay.map(LatencyDist::of).filter(|delay| *delay != LatencyDist::Constant(0));
    if delay.is_none() && loss.0 == 0 && bandwidth.is_none() || !has_links(injection.plan, &left, &right, &[])
    {
        return InjectionOutcome::NoEffect;
    }
    let mut description = Vec::new();
    match &delay {
        Some(LatencyDist::Constant(us)) => {
            description.push(format!("{} slower", scenarios::model::Micros(*us)))
        }
        Some(_) => description.push("slower by a random delay".to_owned()),
        None => {}
    }
    if loss.0 > 0 {
        description.push(format!("{} % packet loss", f64::from(loss.0) / 10_000.0));
    }
    description.extend(bandwidth.map(|bps| format!("{bps} bit/s")));
    let mut effect = |from: &[HostId], to: &[HostId]| {
        let from = from.to_vec();
        let to = to.to_vec();
        let effect =
            LinkEffect { from, to, delay: delay.clone(), loss_ppm: loss.0, bandwidth_bps: bandwidth };
        Undo::Heal(injection.control.degrade(effect))
    };
    let undo = vec![effect(&left, &right), effect(&right, &left)];
    let names = injection.names(&left);
    let rest = injection.names(&right);
    let what = format!("links {names} <-> {rest}: {}", description.join(", "));
    InjectionOutcome::Applied { targets: left, what, undo, isolated: Vec::new() }
}

/// Resets connections. With `notifies_peer` both ends notice at once; otherwise the second end notices when
/// it next sends.
pub(super) fn reset(
    injection: &mut Injection<'_>,
    scope: &LinkScope,
    notifies_peer: bool,
) -> InjectionOutcome {
    let (left, right) = ends(injection, scope);
    if left.is_empty() || right.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let count = injection.control.reset(&left, &right, notifies_peer);
    if count == 0 {
        return InjectionOutcome::NoEffect;
    }
    let label = if notifies_peer { "reset" } else { "half-open (dropped by the first host)" };
    let what =
        format!("{count} connections {label}: {} <-> {}", injection.names(&left), injection.names(&right));
    InjectionOutcome::Applied { targets: left, what, undo: Vec::new(), isolated: Vec::new() }
}

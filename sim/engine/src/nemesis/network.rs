//! Network faults: partitions, degraded links and connection resets.

use scenarios::model::{Direction, Distribution, Halves, LinkScope, Links, PartitionShape, Ppm, Verb};

use super::ClusterView;
use super::held::Undo;
use super::injection::{Injection, InjectionOutcome};
use super::target::{Bindings, resolve, split};
use crate::plan::{HostId, Plan, PlannedFault};
use crate::world::{Cut, LatencyDist, LinkEffect, TrafficClass};

fn classes(links: Links) -> (Vec<TrafficClass>, &'static str) {
    match links {
        Links::All => (Vec::new(), "all"),
        Links::Replication => (vec![TrafficClass::Replication], "replication"),
        Links::Controller => (vec![TrafficClass::Controller], "controller"),
        Links::Client => (vec![TrafficClass::Client], "client"),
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
            let one = injection.resolve(isolate);
            let mut other = match from {
                Some(from) => injection.resolve(from),
                None => others(injection, &one),
            };
            // Isolating a set from itself cuts all links inside it.
            if one != other {
                other.retain(|host| !one.contains(host));
            }
            (one, other)
        }
        PartitionShape::Halves(Halves::Drawn { of }) => {
            let members = injection.resolve(of);
            split(members, injection.rng)
        }
        PartitionShape::Halves(Halves::Given { one, other }) => {
            let one = injection.resolve(one);
            let other = injection.resolve(other);
            (one, other)
        }
        PartitionShape::Groups(_) | PartitionShape::Bridge { .. } | PartitionShape::Ring { .. } => {
            return None;
        }
    })
}

/// Returns the two sides of this fault's first network partition, if they are chosen at random. The target
/// must not depend on roles.
pub fn sides_drawn(plan: &Plan, fault: &PlannedFault) -> Option<(Vec<HostId>, Vec<HostId>)> {
    let Verb::Partition { shape, .. } = &fault.verb else { return None };
    let mut rng = fault.rng(plan.seed, 1);
    let mut meant = |target| resolve(target, plan, &ClusterView::new(plan), &Bindings::new(), &mut rng);
    let members = match shape {
        PartitionShape::Halves(Halves::Drawn { of }) => meant(of),
        PartitionShape::Bridge { bridge } => nodes_but(plan, &meant(bridge)),
        _ => return None,
    };
    Some(split(members, &mut rng))
}

fn nodes_but(plan: &Plan, hosts: &[HostId]) -> Vec<HostId> {
    plan.hosts().map(|(id, _)| id).filter(|id| plan.node_id(*id).is_some() && !hosts.contains(id)).collect()
}

/// A network partition with more than two sides: the disconnected pairs, the hosts that count as isolated,
/// and a description.
struct Web {
    members: Vec<HostId>,
    pairs: Vec<(Vec<HostId>, Vec<HostId>)>,
    cut_off: Vec<HostId>,
    words: String,
}

fn web(injection: &mut Injection<'_>, shape: &PartitionShape) -> Option<Web> {
    match shape {
        PartitionShape::Groups(targets) => {
            let groups: Vec<Vec<HostId>> = targets.iter().map(|target| injection.resolve(target)).collect();
            let mut pairs = Vec::new();
            for (place, one) in groups.iter().enumerate() {
                pairs.extend(groups[place + 1..].iter().map(|other| (one.clone(), other.clone())));
            }
            let largest = groups.iter().max_by_key(|group| group.len())?.clone();
            let members: Vec<HostId> = groups.iter().flatten().copied().collect();
            let cut_off = members.iter().copied().filter(|host| !largest.contains(host)).collect();
            let names: Vec<String> = groups.iter().map(|group| injection.names(group)).collect();
            Some(Web { members, pairs, cut_off, words: names.join(" | ") })
        }
        PartitionShape::Bridge { bridge } => {
            let bridge = injection.resolve(bridge);
            let (one, other) = split(nodes_but(injection.plan, &bridge), injection.rng);
            let words = format!(
                "{} | {} over {}",
                injection.names(&one),
                injection.names(&other),
                injection.names(&bridge)
            );
            let is_there = !bridge.is_empty() && !one.is_empty();
            let pairs = if is_there { vec![(one.clone(), other)] } else { Vec::new() };
            Some(Web { members: bridge, pairs, cut_off: one, words })
        }
        PartitionShape::Ring { ring } => {
            let members = injection.resolve(ring);
            let last = members.len().saturating_sub(1);
            let mut pairs = Vec::new();
            for one in 0..members.len() {
                let others = (one + 2..members.len()).filter(|other| (one, *other) != (0, last));
                pairs.extend(others.map(|other| (vec![members[one]], vec![members[other]])));
            }
            let words = format!("ring of {}", injection.names(&members));
            Some(Web { members, pairs, cut_off: Vec::new(), words })
        }
        PartitionShape::Isolate { .. } | PartitionShape::Halves(_) => None,
    }
}

/// Injects a network partition of the given shape, for the selected traffic and direction.
pub(super) fn cut(
    injection: &mut Injection<'_>,
    shape: &PartitionShape,
    one_way: Option<Direction>,
    links: Links,
) -> InjectionOutcome {
    let (classes, word) = classes(links);
    if let Some((one, other)) = sides(injection, shape) {
        return cut_sides(injection, (one, other), one_way, &classes, word);
    }
    let Some(Web { members, pairs, cut_off, words }) = web(injection, shape) else {
        return InjectionOutcome::NoTarget;
    };
    if members.is_empty() || pairs.iter().any(|(one, other)| one.is_empty() || other.is_empty()) {
        return InjectionOutcome::NoTarget;
    }
    if pairs.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    let cut_off = if classes.is_empty() { cut_off } else { Vec::new() };
    if !injection.is_allowed(&cut_off) {
        return InjectionOutcome::Skipped;
    }
    let mut undo = Vec::new();
    for (one, other) in &pairs {
        for (from, to) in [(one, other), (other, one)] {
            let cut = Cut { from: from.clone(), to: to.clone(), classes: classes.clone() };
            undo.push(Undo::Heal(injection.control.cut(cut)));
        }
    }
    let what = format!("{word} links cut: {words}");
    InjectionOutcome::Applied { targets: members, what, undo, isolated: cut_off }
}

fn cut_sides(
    injection: &mut Injection<'_>,
    (one, other): (Vec<HostId>, Vec<HostId>),
    one_way: Option<Direction>,
    classes: &[TrafficClass],
    word: &str,
) -> InjectionOutcome {
    if one.is_empty() || other.is_empty() || (one.len() == 1 && one == other) {
        return InjectionOutcome::NoTarget;
    }
    // `split` puts the smaller half first, so that half counts as isolated.
    let cut_off = if classes.is_empty() { one.clone() } else { Vec::new() };
    if !injection.is_allowed(&cut_off) {
        return InjectionOutcome::Skipped;
    }
    let mut undo = Vec::new();
    let mut cut = |from: &[HostId], to: &[HostId]| {
        let cut = Cut { from: from.to_vec(), to: to.to_vec(), classes: classes.to_vec() };
        undo.push(Undo::Heal(injection.control.cut(cut)));
    };
    if one_way != Some(Direction::Inbound) || one == other {
        cut(&one, &other);
    }
    if one_way != Some(Direction::Outbound) && one != other {
        cut(&other, &one);
    }
    let arrow = match one_way {
        Some(Direction::Outbound) => "->",
        Some(Direction::Inbound) => "<-",
        None => "<->",
    };
    let is_the_rest = one.len() + other.len() >= injection.plan.hosts.len() && one != other;
    let has_clients = other.iter().any(|host| injection.plan.node_id(*host).is_none());
    let other =
        if is_the_rest && has_clients { "all other hosts".to_owned() } else { injection.names(&other) };
    let what = format!("{word} links cut: {} {arrow} {other}", injection.names(&one));
    InjectionOutcome::Applied { targets: one, what, undo, isolated: cut_off }
}

/// Returns the two sets of hosts between which a link fault applies.
fn ends(injection: &mut Injection<'_>, scope: &LinkScope) -> (Vec<HostId>, Vec<HostId>) {
    match scope {
        LinkScope::Between { one, other } => (injection.resolve(one), injection.resolve(other)),
        LinkScope::Node { target } => {
            let one = injection.resolve(target);
            let other = others(injection, &one);
            (one, other)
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
    let (one, other) = ends(injection, scope);
    if one.is_empty() || other.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let delay = delay.map(LatencyDist::of).filter(|delay| *delay != LatencyDist::Constant(0));
    if delay.is_none() && loss.0 == 0 && bandwidth.is_none() {
        return InjectionOutcome::NoEffect;
    }
    let mut words = Vec::new();
    match &delay {
        Some(LatencyDist::Constant(us)) => words.push(format!("{} slower", scenarios::model::Micros(*us))),
        Some(_) => words.push("slower by a random delay".to_owned()),
        None => {}
    }
    if loss.0 > 0 {
        words.push(format!("{} ppm packet loss", loss.0));
    }
    words.extend(bandwidth.map(|bps| format!("{bps} bit/s")));
    let mut effect = |from: &[HostId], to: &[HostId]| {
        let (from, to) = (from.to_vec(), to.to_vec());
        let effect =
            LinkEffect { from, to, delay: delay.clone(), loss_ppm: loss.0, bandwidth_bps: bandwidth };
        Undo::Heal(injection.control.degrade(effect))
    };
    let undo = vec![effect(&one, &other), effect(&other, &one)];
    let (names, rest) = (injection.names(&one), injection.names(&other));
    let what = format!("links {names} <-> {rest}: {}", words.join(", "));
    InjectionOutcome::Applied { targets: one, what, undo, isolated: Vec::new() }
}

/// Resets connections. With `is_told` both ends notice at once; otherwise the second end notices when it next
/// sends.
pub(super) fn reset(injection: &mut Injection<'_>, scope: &LinkScope, is_told: bool) -> InjectionOutcome {
    let (one, other) = ends(injection, scope);
    if one.is_empty() || other.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let count = injection.control.reset(&one, &other, is_told);
    if count == 0 {
        return InjectionOutcome::NoEffect;
    }
    let word = if is_told { "reset" } else { "half-open (dropped by the first host)" };
    let what =
        format!("{count} connections {word}: {} <-> {}", injection.names(&one), injection.names(&other));
    InjectionOutcome::Applied { targets: one, what, undo: Vec::new(), isolated: Vec::new() }
}

//! Writes sampled values and random faults into the scenario. The run stays the same, and each value can then
//! be changed independently.

use engine::nemesis::{ClusterView, point_of, random_sides, target_of};
use plan::trace::EventData;
use plan::{HostId, Plan, PlannedFault, PlannedTrigger};
use reports::model::Fault as Firing;
use run::RunOutcome;
use scenarios::model::{
    Fault, FaultAction, Halves, Micros, PartitionShape, Point, Rate, Scenario, Target, Trigger,
};

use super::case::{Case, Edit, time};
use crate::remedies::cluster::quoted;
use crate::shrink::{clients_start_event, run_traced};

/// Replaces each range or list of choices with the value that was sampled.
pub(super) fn values(case: &Case) -> Vec<Edit> {
    let mut values = of_all_clusters(case, values_in);
    values.retain(|(path, _)| case.draft.get(path).is_some_and(|part| !part.is_leaf));
    values.into_iter().map(|(path, value)| Edit::default().set(path, value)).collect()
}

/// Collects the values of each cluster, with their paths in the file.
fn of_all_clusters<T>(case: &Case, values_in: fn(&Scenario, &Plan) -> Vec<(String, T)>) -> Vec<(String, T)> {
    let all = case.clusters().flat_map(|cluster| {
        values_in(cluster.scenario, cluster.plan)
            .into_iter()
            .map(move |(path, value)| (cluster.path(path), value))
    });
    all.collect()
}

fn values_in(scenario: &Scenario, plan: &Plan) -> Vec<(String, String)> {
    let counts = counts_in(scenario, plan).into_iter().map(|(path, count)| (path, count.to_string()));
    let mut values: Vec<(String, String)> = counts.collect();
    for (n, interval_us) in intervals(scenario, plan) {
        values.retain(|(path, _)| *path != format!("producer.{n}.rate"));
        values.push((format!("producer.{n}.rate"), rate(interval_us)));
    }
    let is_combined = plan.controllers().iter().any(|host| plan.brokers().contains(host));
    values.push(("cluster.mode".to_owned(), quoted(if is_combined { "combined" } else { "isolated" })));
    for (n, fault) in plan.faults.iter().take(scenario.faults.len()).enumerate() {
        values.extend(fault.hold_us.map(|us| (format!("fault.{n}.for"), time(us))));
        if let PlannedTrigger::At { at_us } = fault.trigger {
            values.push((format!("fault.{n}.at"), time(at_us)));
        }
    }
    values
}

/// Returns every count with its path, whether or not the file sets it: nodes, partitions, clients, records
/// per second, and records.
pub(super) fn counts(case: &Case) -> Vec<(String, u64)> {
    of_all_clusters(case, counts_in)
}

fn counts_in(scenario: &Scenario, plan: &Plan) -> Vec<(String, u64)> {
    let clients =
        |name: &str| (0..).take_while(|n| plan.client(&format!("{name}-{n}")).is_some()).count() as u64;
    let mut counts = vec![
        (plan.quorum().size_key().to_owned(), plan.quorum_members().len() as u64),
        ("cluster.brokers".to_owned(), plan.initial_broker_count() as u64),
    ];
    if plan.migrates() {
        counts.push(("cluster.controllers".to_owned(), plan.controllers().len() as u64));
    }
    for (n, topic) in plan.topics.iter().take(scenario.topics.len()).enumerate() {
        counts.push((format!("topic.{n}.partitions"), topic.partitions.into()));
        counts.push((format!("topic.{n}.replication_factor"), topic.replication_factor.into()));
    }
    counts.extend(
        scenario
            .consumers
            .iter()
            .enumerate()
            .map(|(n, consumer)| (format!("consumer.{n}.count"), clients(&consumer.name))),
    );
    counts.extend(
        scenario
            .groups
            .iter()
            .enumerate()
            .map(|(n, group)| (format!("group.{n}.members"), clients(group.name()))),
    );
    counts.extend(
        scenario
            .transforms
            .iter()
            .enumerate()
            .map(|(n, transform)| (format!("transform.{n}.members"), clients(&transform.name))),
    );
    let share_groups = scenario.share_groups.iter().enumerate();
    counts.extend(share_groups.map(|(n, group)| (format!("share_group.{n}.members"), clients(group.name()))));
    for (n, table) in scenario.streams.iter().enumerate() {
        counts.push((format!("stream.{n}.instances"), clients(&table.name)));
    }
    for (n, table) in scenario.applications.iter().enumerate() {
        counts.push((format!("application.{n}.instances"), clients(&table.name)));
    }
    for (n, table) in scenario.sites.mirrors.iter().enumerate() {
        counts.push((format!("mirror.{n}.nodes"), clients(&table.name)));
    }
    for (n, table) in scenario.producers.iter().enumerate() {
        counts.push((format!("producer.{n}.count"), clients(&table.name)));
        counts.extend(table.records.map(|records| (format!("producer.{n}.records"), records)));
    }
    counts.extend(intervals(scenario, plan).map(|(n, us)| (format!("producer.{n}.rate"), 1_000_000 / us)));
    counts
}

/// Returns a rate, in TOML, that gives this time between records.
fn rate(interval_us: u64) -> String {
    let thousandths = 1_000_000_000 / interval_us;
    if 1_000_000_000u64.checked_div(thousandths) == Some(interval_us) {
        return format!("\"{}.{:03}/s\"", thousandths / 1_000, thousandths % 1_000);
    }
    let millionths = Rate::per_second(1_000_000).millionths_per_day / interval_us;
    format!("\"{}.{:06}/d\"", millionths / 1_000_000, millionths % 1_000_000)
}

/// Returns the index of each producer table with the microseconds between the records of its first producer.
fn intervals(scenario: &Scenario, plan: &Plan) -> impl Iterator<Item = (usize, u64)> {
    scenario.producers.iter().enumerate().filter_map(|(n, table)| {
        let host = plan.client(&format!("{}-0", table.name))?;
        let first = plan.producers.iter().find(|producer| producer.host == host)?;
        Some((n, first.interval_us))
    })
}

/// Turns the random faults that fired before the symptom into scripted ones. Those triggered by an event fire
/// just after its time or, if that changes the run, on the event itself.
pub(super) fn chaos(case: &Case, choice: usize) -> Option<Vec<Edit>> {
    case.draft.get("chaos")?;
    if choice != 0 {
        return None;
    }
    let outcome = run_traced(case.plan());
    let written = |is_exact: bool| {
        let tables = case.firings().filter_map(|firing| {
            let (cluster, fault) = case.clusters().find_map(|cluster| {
                Some((cluster, planned_fault(cluster.plan, firing).filter(|fault| fault.is_chaos)?))
            })?;
            let at = firing.fired_at_us;
            let lasts = fault.hold_us?;
            let (trigger, lasts) = match &fault.trigger {
                PlannedTrigger::On { point, .. } if is_exact => {
                    let (_, point) = points_before(&[&point.point], firing, &outcome).pop()?;
                    (Trigger::on(point), lasts)
                }
                PlannedTrigger::On { .. } => (Trigger::at(Micros(at + 1)), lasts - 1),
                _ => (Trigger::at(Micros(at)), lasts),
            };
            let action = pinned_action(cluster.plan, fault, firing)?;
            Some((Fault::new(trigger, action, Some(Micros(lasts))).to_inline_table(), cluster.key()))
        });
        let mut edit = Edit::default().remove("chaos").remove("swarm");
        for (n, (table, cluster)) in (case.faults().len()..).zip(tables) {
            edit = edit.push("fault", table);
            if let Some(cluster) = cluster {
                edit = edit.set(format!("fault.{n}.cluster"), cluster);
            }
        }
        edit
    };
    Some(vec![written(false), written(true)])
}

fn planned_fault<'a>(plan: &'a Plan, firing: &Firing) -> Option<&'a PlannedFault> {
    plan.faults.iter().find(|fault| fault.id == firing.id)
}

/// Returns each occurrence of these injection points in a fault's cluster before it fired: its time in microseconds,
/// and the `on` trigger that matches it.
pub(super) fn points_before(names: &[&str], firing: &Firing, outcome: &RunOutcome) -> Vec<(u64, Point)> {
    let outcome =
        outcome.clusters().find(|cluster| planned_fault(&cluster.plan, firing).is_some()).unwrap_or(outcome);
    let mut view = ClusterView::new(&outcome.plan);
    let begin = clients_start_event(outcome);
    let mut points: Vec<(u64, Point)> = Vec::new();
    for event in outcome.trace.iter().flatten().take_while(|event| event.event < firing.event) {
        view.state.observe(event.host, &event.data);
        if let (EventData::Node(data), Some(host), true) = (&event.data, event.host, event.event > begin)
            && let Some(point) = point_of(names, host, data, &outcome.plan, &view)
        {
            let last = points.iter().rfind(|(_, reached)| Point { nth: 1, ..reached.clone() } == point);
            points.push((event.at.0, Point { nth: last.map_or(1, |(_, last)| last.nth + 1), ..point }));
        }
    }
    points
}

/// Returns the action of a random fault, with its targets replaced by the hosts that it affected.
fn pinned_action(plan: &Plan, fault: &PlannedFault, firing: &Firing) -> Option<FaultAction> {
    let affected = plan.hosts().filter(|(_, host)| firing.targets.contains(&host.name));
    let affected = union_of(plan, affected.map(|(id, _)| id));
    let mut action = fault.action.clone();
    if let Some(target) = action.host_target_mut() {
        *target = affected?;
    } else if let FaultAction::Partition { shape, .. } = &mut action {
        match shape {
            PartitionShape::Halves(Halves::Drawn { .. }) | PartitionShape::Bridge { .. } => {
                let (left, right) = random_sides(plan, fault)?;
                let left = union_of(plan, left)?;
                let right = union_of(plan, right)?;
                *shape = PartitionShape::Halves(Halves::Given { one: left, other: right });
            }
            PartitionShape::Ring { ring: target } | PartitionShape::Isolate { isolate: target, .. } => {
                *target = affected?
            }
            PartitionShape::Halves(Halves::Given { .. }) | PartitionShape::Groups(_) => {}
        }
    }
    Some(action)
}

/// Returns the target that names exactly these hosts, or `None` if there are none.
fn union_of(plan: &Plan, hosts: impl IntoIterator<Item = HostId>) -> Option<Target> {
    let target = |host| target_of(host, plan).unwrap_or(Target::Client(plan.host_name(host).to_owned()));
    hosts.into_iter().map(target).reduce(|all, next| all + next)
}

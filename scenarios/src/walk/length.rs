//! The default length of the run phase and the default time limit. Both grow to fit what the file describes.

use super::fault::longest;
use super::migration::awaits_migration;
use crate::model::{
    Condition, Fault, FaultAction, Micros, Operation, PhaseEnd, PhaseKind, Scenario, SiteAction, Target,
    Trigger, Value,
};

/// The shortest default time limit.
const MIN_TIME_LIMIT: Micros = Micros::from_secs(600);
/// What the default time limit leaves for the `start` and `settle` phases.
const START_AND_SETTLE_TIME: Micros = Micros::from_secs(420);
/// How long a trigger without `within` is waited for.
const DEFAULT_WAIT: Micros = Micros::from_secs(60);
/// The time allowed for an admin operation that another fault waits for, and the least for a rolling restart.
const OPERATION_TIME: Micros = Micros::from_secs(300);
/// The time allowed for one host of a rolling restart to stop and to return to service.
const HOST_RESTART_TIME: Micros = Micros::from_secs(90);
/// The most that the default time limit allows for reading a backlog.
const MAX_BACKLOG_TIME: Micros = Micros::from_secs(7_200);
/// The number of restarts at the longest delay that the default time limit allows for.
const RESTARTS: u64 = 12;

/// Sets the latest end of the default run phase, and the scenario's time limit. If `time_limit` is `None`,
/// computes a limit that is long enough for the phases.
pub(super) fn fit(scenario: &mut Scenario, time_limit: Option<Micros>) {
    let last_fault_end = last_fault_end(scenario);
    for phase in &mut scenario.phases {
        if let PhaseEnd::AfterFaults { quiet, at_most } = &mut phase.end {
            *at_most = last_fault_end.saturating_add(*quiet);
        }
    }
    scenario.time_limit = time_limit.unwrap_or_else(|| default_time_limit(scenario, last_fault_end));
}

fn default_time_limit(scenario: &Scenario, last_fault_end: Micros) -> Micros {
    let script = last_fault_end.max(sending_time(scenario).saturating_mul(2));
    let phases = scenario.phases.iter().filter(|phase| phase.kind == PhaseKind::Run || phase.span.is_some());
    let phases = phases.map(|phase| match &phase.end {
        PhaseEnd::For { length } | PhaseEnd::Until { within: Some(length), .. } => *length,
        PhaseEnd::Until { condition, within: None } => script.max(latest_time(condition)),
        PhaseEnd::AfterFaults { at_most, .. } => script.max(*at_most),
    });
    let restarts = scenario
        .restart_policies
        .iter()
        .map(|policy| policy.delay(u32::MAX).saturating_add(policy.startup_limit()).saturating_mul(RESTARTS));
    let writing = phases.fold(Micros(0), Micros::saturating_add);
    [writing, restarts.max().unwrap_or_default(), backlog_time(scenario, writing)]
        .into_iter()
        .fold(START_AND_SETTLE_TIME, Micros::saturating_add)
        .max(MIN_TIME_LIMIT)
        .saturating_add(reading_time(scenario))
}

/// Returns the time allowed for a consumer that is slower than the producers to read what they write in `writing`.
fn backlog_time(scenario: &Scenario, writing: Micros) -> Micros {
    /// The size of a record in a batch of its own, without its value.
    const OVERHEAD_BYTES: u64 = 100;
    let quotas = scenario.faults.iter().filter_map(|fault| match &fault.action {
        FaultAction::Operate { operation: Operation::Quota { rates, .. }, .. } => {
            rates.get("consumer_byte_rate")
        }
        _ => None,
    });
    let quota = quotas.copied().filter(|rate| *rate > 0).min();
    let processing = scenario.groups.iter().filter_map(|group| group.processing_per_record).max();
    let processing =
        scenario.share_groups.iter().map(|group| group.processing_per_record).fold(processing, Option::max);
    let times = scenario.producers.iter().filter_map(|producer| {
        let records =
            (writing.0 / producer.rate.max()?.interval_us().max(1)).min(producer.records.unwrap_or(u64::MAX));
        let bytes = u64::from(producer.value_bytes.max) + OVERHEAD_BYTES;
        // A throttled fetch returns nothing, so a consumer gets less than its quota.
        let each = quota.map(|rate| Micros(3 * bytes * 1_000_000 / rate)).max(processing)?;
        Some(each.saturating_mul(records).saturating_mul(producer.count.max()?.into()))
    });
    let needed = times.fold(Micros(0), Micros::saturating_add);
    Micros(needed.0.saturating_sub(writing.0)).min(MAX_BACKLOG_TIME)
}

/// Returns the time allowed for reading what `[data]` declares.
fn reading_time(scenario: &Scenario) -> Micros {
    /// The number of partitions or tasks that one host may have to read in turn.
    const IN_TURN: u64 = 50;
    let data = &scenario.data;
    let loading = data.offsets_partition.max(data.transactions_partition) / data.load_rate;
    let seconds =
        data.unflushed / data.recovery_rate + IN_TURN * (loading + data.task_state / data.restore_rate);
    Micros::from_secs(1).saturating_mul(seconds)
}

/// Returns the time that the slowest producer needs for its `records`.
fn sending_time(scenario: &Scenario) -> Micros {
    let times = scenario.producers.iter().filter_map(|producer| {
        let interval = Micros(producer.rate.min()?.interval_us());
        Some(interval.saturating_mul(producer.records?))
    });
    times.max().unwrap_or_default()
}

fn latest_time(condition: &Condition) -> Micros {
    condition.times().into_iter().max().unwrap_or_default()
}

/// Returns the latest simulated time by which all scripted faults complete, ignoring phases.
fn last_fault_end(scenario: &Scenario) -> Micros {
    let faults = &scenario.faults;
    let durations: Vec<Micros> = faults.iter().map(|fault| duration(fault, scenario)).collect();
    // `after` may refer to a later fault, so iterate once per fault to resolve every chain.
    let mut ends = vec![Micros(0); faults.len()];
    for _ in 0..faults.len() {
        for (index, fault) in faults.iter().enumerate() {
            let before = fault.trigger.after().and_then(|id| faults.iter().position(|other| other.id == id));
            let mut from = before.map_or(Micros(0), |before| ends[before]);
            if awaits_migration(&fault.trigger) {
                let migrations = faults.iter().zip(&ends).filter(|(other, _)| is_awaited_migration(other));
                from = migrations.fold(from, |from, (_, end)| from.max(*end));
            }
            let fired = last_firing(&fault.trigger, from);
            ends[index] = fired.saturating_add(durations[index]);
        }
    }
    ends.into_iter().max().unwrap_or_default()
}

/// Returns whether a fault is a migration that does not itself wait for an event of one.
fn is_awaited_migration(fault: &Fault) -> bool {
    matches!(fault.action, FaultAction::Migrate(_)) && !awaits_migration(&fault.trigger)
}

/// Returns the latest time at which a trigger fires, if the fault that it waits for completes at `from`.
fn last_firing(trigger: &Trigger, from: Micros) -> Micros {
    match trigger {
        Trigger::At { at } => at.max().unwrap_or_default(),
        Trigger::Every { every, jitter, count } => {
            let period = every.max().unwrap_or_default().saturating_add(*jitter);
            period.saturating_mul(u64::from(count.unwrap_or(1)))
        }
        Trigger::After { condition: None, .. } => from,
        Trigger::On { within, .. } => from.saturating_add(within.unwrap_or(DEFAULT_WAIT)),
        Trigger::When { condition, within, .. }
        | Trigger::After { condition: Some(condition), within, .. } => match within {
            Some(within) => from.saturating_add(*within),
            None => from.max(latest_time(condition)).saturating_add(DEFAULT_WAIT),
        },
    }
}

/// Returns the time allowed for one firing of a fault. The phase ends early if it completes sooner.
fn duration(fault: &Fault, scenario: &Scenario) -> Micros {
    let is_awaited = || scenario.faults.iter().any(|other| other.trigger.after() == Some(fault.id.as_str()));
    match &fault.action {
        FaultAction::RollingRestart { target, gap, down, .. } => {
            let each = HOST_RESTART_TIME
                .saturating_add(*gap)
                .saturating_add(*down)
                .saturating_add(reading_time(scenario));
            each.saturating_mul(max_hosts(target, scenario)).max(OPERATION_TIME)
        }
        FaultAction::Operate { operation: Operation::Reassign { throttle: Some(_), .. }, .. } => {
            OPERATION_TIME
        }
        FaultAction::Site(SiteAction::Failover(failover)) if failover.planned => failover.timeout,
        FaultAction::Migrate(action) => {
            let each = HOST_RESTART_TIME.saturating_add(action.gap).saturating_add(reading_time(scenario));
            each.saturating_mul(max_hosts(&(Target::Brokers + Target::nodes()), scenario))
        }
        FaultAction::Operate { .. } | FaultAction::Znode(_) if is_awaited() => OPERATION_TIME,
        _ => longest(&fault.duration),
    }
}

/// Returns an upper bound on the number of hosts in a target.
fn max_hosts(target: &Target, scenario: &Scenario) -> u64 {
    let cluster = &scenario.cluster;
    let most = |count: &Value<u32>| u64::from(count.max().unwrap_or(0));
    let of = |target: &Target| max_hosts(target, scenario);
    match target {
        Target::Union(a, b) => of(a) + of(b),
        Target::Minus(all, _) | Target::Intersection(all, _) | Target::Random { of: all, .. } => of(all),
        Target::Bound(_) => of(&(Target::nodes() + Target::Clients)),
        Target::Controllers if scenario.has_migration() => {
            scenario.migration_controller_count().map_or(0, most)
        }
        Target::Controllers | Target::Zookeepers if cluster.zookeeper_count().is_some() => {
            cluster.zookeeper_count().map_or(0, most)
        }
        Target::Controllers => cluster.controllers.as_ref().map_or(3, most) + most(&cluster.observers),
        Target::Clients | Target::Members(_) => {
            let declared =
                super::names::client_names(scenario).into_iter().map(|(_, count)| u64::from(count));
            // The simulator may add a consumer for each topic.
            declared.sum::<u64>() + scenario.topics.len() as u64
        }
        _ => most(&cluster.brokers) + most(&cluster.standby),
    }
}

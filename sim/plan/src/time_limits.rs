//! The settle timeout and the time limit of a run, which grow with the timeouts of its clients and brokers.

use scenarios::model::{
    Bound, ClientLibrary, ConfigMap, CrashMode, FaultAction, PhaseEnd, PhaseKind, RollingMode, Scenario,
};

use super::build::{adds_partitions, operations};
use super::{Plan, PlannedConsumer, PlannedMember, PlannedProducer};

/// The default time that a cluster gets to recover at the end of a run, in microseconds. Source: ours.
const SETTLE_WITHIN_US: u64 = 60_000_000;
/// The most that the time limit grows for one kind of long timeout: two hours. Source: ours.
const MAX_LONG_WAITS_US: u64 = 7_200_000_000;

/// The config for a client's metadata age, and its default. A refresh reveals new partitions.
pub(super) const MAX_AGE: (&str, u64) = ("metadata.max.age.ms", 300_000);
/// The config for a producer's delivery timeout, and its default. It also expires records for deleted
/// partitions.
const DELIVERY_TIMEOUT: (&str, u64) = ("delivery.timeout.ms", 120_000);
/// The config for a classic group's rebalance timeout, and its default. A member waits that long for a
/// JoinGroup response.
const MAX_POLL_INTERVAL: (&str, u64) = ("max.poll.interval.ms", 300_000);
/// The config for how long a coordinator keeps a dead member, and its default.
const SESSION: (&str, u64) = ("session.timeout.ms", 45_000);
/// The configs for how long Java and librdkafka wait for a response. librdkafka's is always set.
const RESPONSE_TIMEOUTS: [(&str, u64); 2] = [("request.timeout.ms", 30_000), ("socket.timeout.ms", 0)];
/// How many dropped connections an application may try in turn during the settle phase. Source: ours.
const DROPPED_CONNECTIONS: u64 = 10;

impl Plan {
    /// Extends the settle timeout and the time limit by the unusually long waits that the configs allow.
    pub(super) fn allow_for_long_waits(&mut self) {
        self.settle_within_us = self.settle_within_us.saturating_add(self.long_session_us());
        let long_waits_us = self.long_session_us().saturating_add(self.longest_backoffs_us());
        // The run waits for two polls, again if they return new records, and then for the settle timeout.
        let longest_poll_us = self.slow_members().map(PlannedMember::max_processing_us).max().unwrap_or(0);
        let processing_us = longest_poll_us.saturating_mul(8).min(MAX_LONG_WAITS_US);
        let waits_us =
            [long_waits_us, self.longest_transaction_us(), processing_us, self.longest_discovery_us()]
                .into_iter();
        self.time_limit_us =
            waits_us.filter(|us| *us <= MAX_LONG_WAITS_US).fold(self.time_limit_us, u64::saturating_add);
    }
}

/// Returns the time that the cluster gets to recover at the end of a run, in microseconds. The `liveness`
/// check's `settle_within` takes precedence over the settle phase's own limit.
pub(super) fn settle_within(scenario: &Scenario) -> u64 {
    if let Some(Bound::Duration(bound)) = scenario.checks.bound("liveness", "settle_within") {
        return bound.0;
    }
    let settle = scenario.phases.iter().find(|phase| phase.kind == PhaseKind::Settle);
    match settle.map(|phase| &phase.end) {
        Some(PhaseEnd::Until { within: Some(within), .. }) => within.0,
        Some(PhaseEnd::For { length }) => length.0,
        _ => SETTLE_WITHIN_US,
    }
}

/// Returns whether a machine can disappear without closing its connections, so that pending requests never
/// get a response.
fn may_lose_responses(scenario: &Scenario) -> bool {
    let is_silent = |mode: &CrashMode| *mode != CrashMode::Process;
    let chaos = &scenario.chaos;
    scenario.network.idle_timeout.is_some()
        || chaos.wipe.is_some()
        || chaos.disk.is_some()
        || chaos.partition.is_some()
        || chaos.crash.iter().any(|crash| crash.mode.iter().any(|(mode, _)| is_silent(mode)))
        || scenario.faults.iter().any(|fault| match &fault.action {
            FaultAction::Crash { mode, .. } => is_silent(mode),
            FaultAction::Disk(disk) => disk.mode.is_damage(),
            FaultAction::RollingRestart { mode, .. } => {
                matches!(mode, RollingMode::Power | RollingMode::Wipe)
            }
            FaultAction::Pause { .. } => fault.is_permanent,
            FaultAction::HalfOpen { .. } | FaultAction::Partition { .. } => true,
            _ => false,
        })
}

/// Returns how long clients may take to notice the operator's topic changes or to time out a lost request, in
/// microseconds. The settle timeout and the time limit are extended by it.
pub(super) fn clients_lag_us(
    scenario: &Scenario,
    producers: &[PlannedProducer],
    consumers: &[PlannedConsumer],
    members: &[PlannedMember],
) -> u64 {
    // The configs of an application are in its code, so it counts as a member with librdkafka's defaults.
    let own_code =
        scenario.applications.first().map(|_| ClientLibrary::Librdkafka.member_config(&ConfigMap::new()));
    let members = members.iter().map(|member| &*member.config).chain(&own_code);
    let readers = consumers.iter().map(|consumer| &*consumer.config).chain(members.clone());
    let writers = producers.iter().map(|producer| &*producer.config);
    let writers = writers.chain(scenario.transforms.iter().map(|table| &table.config));
    let [java, librdkafka] =
        RESPONSE_TIMEOUTS.map(|config| longest_ms(readers.clone().chain(writers.clone()), config));
    let response = java.max(librdkafka);
    let timed_out = match scenario.network.idle_timeout {
        Some(_) => response.saturating_mul(DROPPED_CONNECTIONS),
        // The settle timeout itself allows for Java's default.
        None if may_lose_responses(scenario) => response.saturating_sub(RESPONSE_TIMEOUTS[0].1),
        None => 0,
    };
    let noticed = adds_partitions(scenario).then(|| longest_ms(readers, MAX_AGE));
    let is_deleted = operations(scenario).any(|operation| operation.deleted_topic().is_some());
    let expired = is_deleted.then(|| longest_ms(writers, DELIVERY_TIMEOUT));
    let is_classic = |config: &&ConfigMap| config.get("group.protocol").is_none_or(|name| name == "classic");
    let joining = members.clone().filter(is_classic);
    let joined =
        if may_lose_responses(scenario) { Some(longest_ms(joining, MAX_POLL_INTERVAL)) } else { None };
    // A member that dies while joining is waited for in addition to its previous incarnation.
    let forgotten = 2 * longest_ms(members.clone(), SESSION);
    noticed
        .max(expired)
        .max(joined)
        .unwrap_or(0)
        .max(forgotten)
        .saturating_add(timed_out)
        .saturating_mul(1_000)
}

/// Returns the largest value of a setting (name, default) in these configs, in milliseconds.
fn longest_ms<'a>(configs: impl Iterator<Item = &'a ConfigMap>, (name, default): (&str, u64)) -> u64 {
    let given = |config: &ConfigMap| config.get(name).and_then(|value| value.trim().parse().ok());
    configs.map(|config| given(config).unwrap_or(default)).max().unwrap_or(0)
}

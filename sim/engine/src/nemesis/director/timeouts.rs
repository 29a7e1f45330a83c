//! Whether the timeouts of a plan have an effect in steady state. Skipping would change it.

use broker::MAX_FETCH_WAIT;
use broker::config::BrokerConfig;
use broker::time::Duration;
use plan::Plan;
use plan::config::ConsumerConfig;

use crate::world::LatencyDist;

/// How many of the highest latencies must fit between a heartbeat or fetch and its timeout.
const TRIPS: u32 = 4;

/// The longest wait of a fetch whose phase does not matter. Kafka's default is 500 ms. Source: ours.
const SHORT_FETCH_WAIT: Duration = Duration::from_secs(1);

/// The longest wait of a sleeping fetch. It is below the time from which a client reports a request as unanswered.
const LONGEST_SLEEP: Duration = Duration::from_millis(4_500);

/// Returns whether records can wait for a fetch to end: because it needs more bytes, or because it is long and lacks
/// their partition.
pub(super) fn may_wait_for_fetch(plan: &Plan) -> bool {
    let nodes = plan.hosts.iter().filter(|host| host.kind.is_server()).map(|host| host.config.typed());
    let of_followers =
        nodes.map(|config| (config.replica_fetch_min_bytes > 1, config.replica_fetch_wait_max));
    let of_consumers =
        plan.consumer_configs().map(|(_, config)| (config.fetch_min_bytes > 1, config.fetch_max_wait));
    of_followers.chain(of_consumers).any(|(needs_more, wait)| needs_more || wait > SHORT_FETCH_WAIT)
}

/// Returns for how long a fetch that has nothing to return may wait, so that no timeout is near.
pub(super) fn longest_fetch_wait(plan: &Plan) -> Duration {
    if !plan.keeps_idle_clients() {
        return Duration::ZERO;
    }
    let nodes = plan.hosts.iter().filter(|host| host.kind.is_server());
    let of_followers = nodes.map(|host| host.config.typed().request_timeout);
    let of_consumers = plan.consumer_configs().map(|(_, config)| config.fetch_timeout());
    of_followers.chain(of_consumers).map(|timeout| timeout / 2).fold(LONGEST_SLEEP, Duration::min)
}

/// Returns whether a heartbeat or a fetch can time out without a fault.
pub(super) fn may_time_out(plan: &Plan) -> bool {
    let links = &plan.infrastructure.network.links;
    let is_lossy = links
        .iter()
        .filter_map(|link| link.loss_ppm)
        .chain([plan.infrastructure.network.loss_ppm])
        .any(|ppm| ppm > 0);
    let latencies =
        links.iter().filter_map(|link| link.latency.as_ref()).chain([&plan.infrastructure.network.latency]);
    let highest = |latency| Duration::from_micros(LatencyDist::of(latency).highest_us());
    let trip = latencies.map(highest).max().unwrap_or_default();
    // Each of these has a probability of one in a million at most, so they do not coincide.
    let delay = trip
        .saturating_mul(TRIPS)
        .max(highest(&plan.infrastructure.disk.write) + highest(&plan.infrastructure.disk.fsync));
    is_lossy || timeouts(plan).any(|(interval, timeout)| interval + delay >= timeout)
}

/// Returns each kind of heartbeat and fetch as its interval and the timeout that it must meet.
fn timeouts(plan: &Plan) -> impl Iterator<Item = (Duration, Duration)> {
    let nodes = plan.hosts.iter().filter(|host| host.kind.is_server());
    let of_nodes =
        nodes.flat_map(|host| timeouts_of_node(host.config.typed(), plan.broker_session_timeout()));
    of_nodes.chain(plan.consumer_configs().flat_map(|(_, config)| timeouts_of_consumer(config)))
}

fn timeouts_of_node(config: &BrokerConfig, session: Duration) -> [(Duration, Duration); 5] {
    [
        (MAX_FETCH_WAIT, config.quorum_fetch_timeout),
        (config.heartbeat_interval, session),
        (config.replica_fetch_wait_max, config.replica_lag_time_max),
        (config.replica_fetch_wait_max, config.request_timeout),
        (config.group_consumer_heartbeat_interval, config.group_consumer_session_timeout),
    ]
}

fn timeouts_of_consumer(config: &ConsumerConfig) -> [(Duration, Duration); 2] {
    [(config.heartbeat_interval, config.session_timeout), (config.fetch_max_wait, config.fetch_timeout())]
}

//! Determines whether the network is fast enough for the cluster's timeouts.

use plan::Plan;

/// Returns whether, without faults, follower fetches and broker heartbeats stay within their timeouts even if
/// several consecutive messages have the highest usual latency. Source: REP-6, CTL-3.
pub fn is_network_steady(plan: &Plan) -> bool {
    let round = plan.max_latency() * 2;
    let broker = plan.first_broker_config();
    let session = plan.broker_session_timeout();
    // A ZooKeeper client pings after a third of its session, and drops its connection after two thirds.
    let silence = if plan.is_zookeeper_mode() { session * 2 / 3 } else { broker.heartbeat_interval };
    // A follower is in sync if it was caught up as of its previous fetch.
    let fetches = (round + broker.replica_fetch_wait_max) * 2;
    fetches <= broker.replica_lag_time_max && silence + round <= session
}

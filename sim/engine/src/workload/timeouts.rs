//! Detects timeouts that expire before any response can arrive.

use broker::time::Duration;
use plan::{HostId, Misconfiguration, Plan, PlannedLink, usual_range};

use crate::client::ConsumerConfig;

/// Returns the config that keeps a consumer from ever making progress, and a remedy: its request timeout is
/// below the round trip to the nearest broker, or below the time that it lets brokers wait for more records.
pub fn consumer_misconfiguration(
    plan: &Plan,
    reader: HostId,
    config: &ConsumerConfig,
) -> Option<Misconfiguration> {
    let timeout = config.response_timeout();
    let wait = config.fetch_max_wait;
    let name = if config.socket_timeout.is_some() { "socket.timeout.ms" } else { "request.timeout.ms" };
    let round_trip = min_latency(plan, reader, &plan.brokers()) * 2;
    if timeout <= round_trip {
        let timeout = timeout.as_millis();
        let round_trip = round_trip.as_millis();
        let reason = format!("{name}={timeout} expires before a response can arrive ({round_trip} ms)");
        let sufficient = 2 * (round_trip + wait.as_millis());
        return Some(Misconfiguration::of_client(reason, name, sufficient));
    }
    // With fetch.min.bytes=1 a fetch returns at once unless there is nothing to read.
    if config.fetch_timeout() > wait || config.fetch_min_bytes <= 1 {
        return None;
    }
    let timeout = timeout.as_millis();
    let wait = wait.as_millis();
    let reason = format!("fetch.max.wait.ms={wait} is not below request.timeout.ms={timeout}");
    Some(Misconfiguration::of_client(reason, "fetch.max.wait.ms", timeout / 4))
}

/// Returns the config that may keep controllers from ever electing a leader, and a remedy: vote requests time
/// out before the connection and round trip complete, or before the voter has persisted its vote.
pub fn quorum_misconfiguration(plan: &Plan) -> Option<Misconfiguration> {
    let voters = plan.voters();
    let others =
        |voter: &HostId| voters.iter().copied().filter(|other| other != voter).collect::<Vec<HostId>>();
    // A voter with nearby peers can be elected by them.
    if voters.len() <= 1 {
        return None;
    }
    let farthest = voters.iter().map(|voter| min_latency(plan, *voter, &others(voter))).min()?;
    let timeout = plan.first_controller_config().quorum_request_timeout;
    let describe =
        |what: String| format!("controller.quorum.request.timeout.ms={} with {what}", timeout.as_millis());
    let sync = Duration::from_micros(usual_range(&plan.infrastructure.disk.fsync).0);
    if timeout < farthest * TRIPS {
        let reason = describe(format!("a latency of {} ms between controllers", farthest.as_millis()));
        return Some(Misconfiguration::without_fix(reason));
    }
    if timeout >= sync * SYNCS {
        return None;
    }
    let reason = describe(format!("disks that sync in {} ms", sync.as_millis()));
    Some(Misconfiguration::without_fix(reason))
}

/// The syncs needed to persist a vote: the file and its directory.
const SYNCS: u32 = 2;

/// The one-way trips needed to open a connection, send a request and receive the response.
const TRIPS: u32 = 4;

/// Returns the shortest one-way latency to any of these machines.
fn min_latency(plan: &Plan, from: HostId, to: &[HostId]) -> Duration {
    let latency = |to: HostId| {
        let is_between = |link: &&PlannedLink| {
            let joins = |left: &[HostId], right: &[HostId]| left.contains(&from) && right.contains(&to);
            joins(&link.one, &link.other) || joins(&link.other, &link.one)
        };
        let link_latency = plan
            .infrastructure
            .network
            .links
            .iter()
            .rev()
            .filter(is_between)
            .find_map(|link| link.latency.as_ref());
        usual_range(link_latency.unwrap_or(&plan.infrastructure.network.latency)).0
    };
    Duration::from_micros(to.iter().map(|to| latency(*to)).min().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use plan::fixture::scenario;
    use plan::seed::Seed;
    use scenarios::model::{Distribution, Micros};

    use super::*;

    fn plan(latency_ms: u64) -> Plan {
        let mut scenario = scenario();
        scenario.network.latency = Distribution::constant(Micros(latency_ms * 1_000));
        Plan::from_scenario(&scenario, "", Seed(1)).unwrap()
    }

    #[test]
    fn a_consumer_request_timeout_must_cover_the_response_time() {
        let describe = |latency_ms, config: &[(&str, &str)]| {
            let config = config.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
            consumer_misconfiguration(
                &plan(latency_ms),
                HostId(0),
                &ConsumerConfig::from_map(&config).unwrap(),
            )
            .map(|found| found.reason)
        };
        assert_eq!(describe(100, &[("request.timeout.ms", "201")]), None);
        let wanted = "request.timeout.ms=200 expires before a response can arrive (200 ms)";
        assert_eq!(describe(100, &[("request.timeout.ms", "200")]).as_deref(), Some(wanted));
        let wait = ("fetch.max.wait.ms", "40000");
        assert_eq!(describe(1, &[wait]), None, "available records are returned immediately");
        let wanted = "fetch.max.wait.ms=40000 is not below request.timeout.ms=30000";
        assert_eq!(describe(1, &[wait, ("fetch.min.bytes", "2")]).as_deref(), Some(wanted));
    }

    #[test]
    fn the_quorum_request_timeout_must_cover_latency_and_syncs() {
        let is_reported = |latency_ms| quorum_misconfiguration(&plan(latency_ms)).is_some();
        assert!(!is_reported(500), "two seconds cover four one-way trips");
        assert!(is_reported(501));
        let with_disks = |ms: u64| {
            let mut plan = plan(1);
            plan.infrastructure.disk.fsync = Distribution::constant(Micros(ms * 1_000));
            quorum_misconfiguration(&plan).map(|found| found.reason)
        };
        assert_eq!(with_disks(1_000), None);
        let wanted = "controller.quorum.request.timeout.ms=2000 with disks that sync in 1001 ms";
        assert_eq!(with_disks(1_001).as_deref(), Some(wanted));
    }
}

//! Is the network fast enough for the time-outs of the cluster?

use broker::time::Duration;

use crate::plan::{Plan, usual_range};

/// With more packet loss than this, consecutive retransmissions can outlast a session.
const HARMLESS_LOSS_PPM: u32 = 10_000;

/// Are followers and heartbeats in time as long as nothing is wrong, even if several messages in a row take as long as they
/// usually do at most? Source: REP-6, CTL-3.
pub(super) fn is_steady(plan: &Plan) -> bool {
    let own = plan.network.links.iter().filter_map(|link| link.latency.as_ref());
    let slowest = own.chain([&plan.network.latency]).map(|latency| usual_range(latency).1).max();
    let round = Duration::from_micros(2 * slowest.unwrap_or(0));
    let (broker, controller) = (plan.first_broker(), plan.first_controller());
    // Who had everything at its last fetch but one is in sync.
    let fetches = (round + broker.replica_fetch_wait_max) * 2;
    let losses = plan.network.links.iter().filter_map(|link| link.loss_ppm);
    losses.chain([plan.network.loss_ppm]).all(|loss| loss <= HARMLESS_LOSS_PPM)
        && fetches <= broker.replica_lag_time_max
        && broker.heartbeat_interval + round <= controller.session_timeout
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::LANGUAGE;
    use crate::seed::Seed;

    #[test]
    fn only_a_network_within_the_time_outs_is_steady() {
        // Two fetches have six seconds, a heartbeat has seven.
        for (latency_ms, wanted) in [(1, true), (1_200, true), (1_300, false)] {
            let text = format!(
                "format = 1\nname = \"a\"\n[broker.config]\nreplica.lag.time.max.ms = 6000\n[network]\nlatency = \"{latency_ms}ms\"\n"
            );
            let plan = Plan::draw(&LANGUAGE.parse("a.toml", &text).unwrap(), Seed(1)).unwrap();
            assert_eq!(is_steady(&plan), wanted, "{latency_ms}");
        }
    }
}

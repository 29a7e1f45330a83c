//! Derives from a plan when idle client connections are closed or dropped.
//!
//! Differs from Kafka: without `[network] idle_timeout`, `connections.max.idle.ms` applies only where it is
//! set, because its defaults then cost no more than a reconnect. A value below 1 s counts as 1 s. Brokers send
//! no keepalive probes, and keep their connections to other nodes open. librdkafka's default of 230 s for
//! broker names that contain `azure` is not simulated.

use broker::config::SocketLimits;
use broker::time::Duration;
use engine::world::{IdleLimits, IdleSpec};
use plan::Plan;
use plan::config::MAX_IDLE;
use scenarios::model::ConfigMap;

/// A lower limit would close connections before a usual Fetch has its response.
const LOWEST_LIMIT: Duration = Duration::from_secs(1);

/// Returns the idle limits of the network, the brokers and the applications' clients.
pub(super) fn idle_spec(plan: &Plan) -> IdleSpec {
    let network = plan.infrastructure.network.idle.as_ref();
    let limits = |given: &ConfigMap, max_idle: Option<Duration>, has_keepalive: bool| IdleLimits {
        close_after_us: if network.is_some() || given.contains_key(MAX_IDLE) {
            max_idle.map(|limit| u64::try_from(limit.max(LOWEST_LIMIT).as_micros()).unwrap_or(u64::MAX))
        } else {
            None
        },
        keepalive_us: if has_keepalive { network.map(|network| network.keepalive_us) } else { None },
    };
    let producers = plan.producers.iter().map(|producer| {
        let config = producer.config.typed();
        (producer.host, limits(&producer.config, config.max_idle, config.keepalive.unwrap_or(true)))
    });
    // The consumers that the simulator adds to read each topic are not part of the deployment.
    let is_verifier =
        |host| plan.consumers.iter().any(|consumer| consumer.host == host && consumer.is_verifier);
    let declared = plan.consumer_configs().filter(|(host, _)| !is_verifier(*host));
    let consumers = declared.map(|(host, config)| {
        (host, limits(&config.given, config.max_idle, config.keepalive.unwrap_or(true)))
    });
    let brokers = plan.brokers().into_iter().map(|host| {
        let given = &plan.hosts[host.0 as usize].config;
        let only = given.iter().filter(|(name, _)| *name == MAX_IDLE);
        let socket = SocketLimits::from_map(&only.map(|(name, ms)| (name.clone(), ms.clone())).collect());
        (host, limits(given, socket.ok().and_then(|socket| socket.idle_max), false))
    });
    IdleSpec {
        drop_after_us: network.map(|network| network.timeout_us),
        hosts: producers.chain(consumers).chain(brokers).collect(),
    }
}

//! The settings that many failures depend on, with other values. They show what a violation needs, for which the
//! table has no options.

use broker::metadata::ELIGIBLE_LEADER_REPLICAS;

use super::editor::Setting::*;
use super::editor::Value::{AtLeast, AtMost, Is};
use super::table::{OFF, ON, Options, any};
use crate::plan::Plan;

/// Returns the options for one cluster. `check` has reported the symptom.
pub(super) fn of<'a>(plan: &'a Plan, check: &str) -> Options<'a> {
    let acks = Writers("acks", Is("all"));
    let mut all = any([NoDefects, acks.clone()]);
    all.push(vec![Writers("enable.idempotence", ON), acks]);
    for topic in &plan.topics {
        let (replicas, min_isr) =
            (topic.replication_factor, plan.topic_config(topic).min_insync_replicas as u64);
        let other = if min_isr < replicas.into() { AtLeast(min_isr + 1) } else { AtMost(min_isr.max(2) - 1) };
        all.extend(
            [Topic("min.insync.replicas", other), Replicas(replicas as usize + 1)]
                .map(|setting| vec![On(&topic.name), setting]),
        );
    }
    all.extend(any([
        Topic("unclean.leader.election.enable", OFF),
        Topic("flush.messages", AtMost(1)),
        Affected("group.protocol", Is("classic")),
        Affected("group.protocol", Is("consumer")),
        Affected("auto.offset.reset", Is("earliest")),
        Existing(".static", Some(OFF)),
        Existing(".coordination", Some(Is("kraft"))),
        Feature(ELIGIBLE_LEADER_REPLICAS),
    ]));
    for (name, current) in [
        (plan.quorum().session_config(), plan.broker_session_timeout()),
        ("replica.lag.time.max.ms", plan.first_broker_config().replica_lag_time_max),
    ] {
        let ms = current.as_millis() as u64;
        all.push(vec![Brokers(name, AtMost(ms / 2))]);
        // To detect an outage later would meet a bound on its length only nominally.
        if !plan.checks.bounds.contains_key(check) {
            all.push(vec![Brokers(name, AtLeast(ms.saturating_mul(2)))]);
        }
    }
    all
}

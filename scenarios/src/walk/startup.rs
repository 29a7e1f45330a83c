//! Warns about broker configs with which no broker of Kafka starts. The scenario runs all the same.
//!
//! Source: the constructors of `GroupCoordinatorConfig` and `ShareGroupConfig`, and `KafkaConfig.validateValues`, in
//! Kafka 4.4.0.

use super::Walk;
use super::lint::broker_config_span;
use crate::catalogue::Section;
use crate::diagnostic::Diagnostic;
use crate::model::Scenario;
use crate::syntax::tree::Table;

/// The protocols of groups whose coordinator has a session timeout, a heartbeat interval and an assignment interval.
const PROTOCOLS: [&str; 3] = ["consumer", "share", "streams"];
/// The configs that each of those protocols has.
const OF_EACH_PROTOCOL: [&str; 3] = ["session.timeout.ms", "heartbeat.interval.ms", "assignment.interval.ms"];
/// The configs that only share groups have.
const OF_SHARE_GROUPS: [&str; 3] =
    ["record.lock.duration.ms", "partition.max.record.locks", "delivery.count.limit"];

/// Configs that must not exceed another, which is the one to raise.
const AT_MOST: [(&str, &str); 3] = [
    ("group.share.max.size", "group.share.max.share.sessions"),
    ("group.streams.num.standby.replicas", "group.streams.max.standby.replicas"),
    ("replica.fetch.wait.max.ms", "replica.socket.timeout.ms"),
];

/// One config that limits another.
struct Bound {
    config: String,
    limit: String,
    is_minimum: bool,
}

fn bounds() -> Vec<Bound> {
    let common = PROTOCOLS.iter().flat_map(|protocol| OF_EACH_PROTOCOL.map(|name| (*protocol, name)));
    let mut bounds = Vec::new();
    for (protocol, name) in common.chain(OF_SHARE_GROUPS.map(|name| ("share", name))) {
        for end in ["min", "max"] {
            let (config, limit) =
                (format!("group.{protocol}.{name}"), format!("group.{protocol}.{end}.{name}"));
            bounds.push(Bound { config, limit, is_minimum: end == "min" });
        }
    }
    bounds.extend(AT_MOST.map(|(config, limit)| Bound {
        config: config.into(),
        limit: limit.into(),
        is_minimum: false,
    }));
    bounds
}

/// Returns whether the purpose of a broker config is to limit another one.
pub(super) fn is_bound(name: &str) -> bool {
    name.starts_with("group.") && bounds().iter().any(|bound| bound.limit == name)
}

pub(super) fn check(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    let configs = &walk.language.configs;
    let number = |name: &str| -> Option<i64> {
        let given = scenario.broker_config.get(name).map(String::as_str);
        given.or_else(|| configs.default(Section::Broker, name))?.parse().ok()
    };
    let both = |one: &str, other: &str| number(one).zip(number(other));
    let place = |names: [&str; 2]| names.into_iter().find_map(|name| broker_config_span(walk, root, name));
    let mut refusals = Vec::new();

    let mut lines = Vec::new();
    let mut first = None;
    for Bound { config, limit, is_minimum } in bounds() {
        if let Some((value, bound)) = both(&config, &limit)
            && if is_minimum { value < bound } else { value > bound }
        {
            first = first.or(place([&config, &limit]));
            lines.push(format!("{limit}={value}"));
        }
    }
    refusals.extend(first.map(|span| (span, format!("they also have {}", lines.join(", ")))));

    let mut require = |lower: &str, upper: &str, holds: fn(i64, i64) -> bool, relation: &str| {
        if let Some((low, high)) = both(lower, upper).filter(|(low, high)| !holds(*low, *high)) {
            let condition = format!("{lower} ({low}) is {relation} {upper} ({high})");
            refusals.extend(place([lower, upper]).map(|span| (span, condition)));
        }
    };
    for protocol in PROTOCOLS {
        let [session, heartbeat, _] = OF_EACH_PROTOCOL.map(|name| format!("group.{protocol}.{name}"));
        require(&heartbeat, &session, |heartbeat, session| heartbeat < session, "below");
    }
    require("replica.fetch.wait.max.ms", "replica.lag.time.max.ms", |wait, lag| wait <= lag, "at most");
    let is_in_time = |delay, idle| idle < 0 || delay < idle;
    require("connection.failed.authentication.delay.ms", "connections.max.idle.ms", is_in_time, "below");

    for (span, condition) in refusals {
        let message = format!("Kafka's brokers do not start unless {condition}");
        let help = "the scenario runs as if they did: change [broker.config] before you deploy it";
        walk.report(Diagnostic::warning("scn::refused_by_brokers", message).at(span, "").help(help));
    }
}

//! Suggests another session timeout for a group, with the other settings that Kafka needs to accept it.

use broker::time::Duration;
use scenarios::model::OnFailure;
use state::{GroupSpec, Model};

use crate::suggestion::Timer;
use crate::{Change, Suggestion};

/// The names of the session timeout of a protocol in which the coordinator sets it, of its bounds, and of the
/// heartbeat interval.
const COORDINATOR_CONFIGS: [[&str; 4]; 2] = [
    [
        "group.consumer.session.timeout.ms",
        "group.consumer.min.session.timeout.ms",
        "group.consumer.max.session.timeout.ms",
        "group.consumer.heartbeat.interval.ms",
    ],
    [
        "group.streams.session.timeout.ms",
        "group.streams.min.session.timeout.ms",
        "group.streams.max.session.timeout.ms",
        "group.streams.heartbeat.interval.ms",
    ],
];

/// The defaults of those bounds, and of the heartbeat interval (KIP-848, KIP-1071).
const DEFAULT_MIN: Duration = Duration::from_secs(45);
const DEFAULT_MAX: Duration = Duration::from_secs(60);
const DEFAULT_HEARTBEAT: Duration = Duration::from_secs(5);

/// Returns a shorter session timeout, if that shortens a wait of this length for a session to expire.
pub fn shorter(spec: &GroupSpec, wait: Duration, model: &Model) -> Option<Suggestion> {
    // A member that takes over a record that ends its process only exits sooner.
    let is_poisoned = spec.poison.iter().any(|one| one.reaction == OnFailure::Crash);
    let timer = Timer::SESSION;
    with_timeout(spec, timer.suggested, |current| timer.shortens(current, wait) && !is_poisoned, model)
}

/// Returns a session timeout that outlasts the absence of a member.
pub fn longer(spec: &GroupSpec, absence: Duration, model: &Model) -> Option<Suggestion> {
    let seconds = absence.max(spec.session_timeout.1).as_secs();
    let timeout = Duration::from_secs((seconds + seconds / 4 + 1).next_multiple_of(10));
    let longer = with_timeout(spec, timeout, |current| current < timeout, model)?;
    Some(longer.and(", which also delays the takeover from a failed member"))
}

/// Returns this timeout for each protocol of the group whose current timeout `needs_change`.
fn with_timeout(
    spec: &GroupSpec,
    timeout: Duration,
    needs_change: impl Fn(Duration) -> bool,
    model: &Model,
) -> Option<Suggestion> {
    let ms = i32::try_from(timeout.as_millis()).ok()?;
    let mut changes = Vec::new();
    for (name, (current, heartbeat)) in
        spec.sessions.iter().filter(|(_, (current, _))| needs_change(*current))
    {
        let is_heartbeat_late = timeout < *current && *heartbeat * 2 > timeout;
        let mut add = |is_needed: bool, change| changes.extend(is_needed.then_some(change));
        let on_brokers = |name| Change::Brokers(name, ms.to_string());
        if let Some([name, min, max, interval]) = COORDINATOR_CONFIGS.iter().find(|names| names[0] == name) {
            let bounds = &model.config().outline.session_bounds;
            let bound = |name: &str, default| bounds.get(name).copied().unwrap_or(default);
            add(true, on_brokers(name));
            // The brokers have started with the current value, so it is within their bounds.
            add(timeout < bound(min, DEFAULT_MIN).min(*current), on_brokers(min));
            add(timeout > bound(max, DEFAULT_MAX).max(*current), on_brokers(max));
            add(is_heartbeat_late, Change::Brokers(interval, DEFAULT_HEARTBEAT.as_millis().to_string()));
            continue;
        }
        let nodes = || model.config().nodes();
        let is_too_short = nodes().any(|node| timeout < node.group_min_session_timeout);
        let is_too_long = nodes().any(|node| timeout > node.group_max_session_timeout);
        add(true, Change::Clients(Timer::SESSION.name, ms.to_string()));
        add(is_too_short, on_brokers("group.min.session.timeout.ms"));
        add(is_too_long, on_brokers("group.max.session.timeout.ms"));
        add(is_heartbeat_late, Change::Clients("heartbeat.interval.ms", (ms / 10 * 3).to_string()));
        // librdkafka requires this, and a rebalance waits for a member only this long.
        add(
            timeout > spec.rebalance_timeout.max(*current),
            Change::Clients("max.poll.interval.ms", ms.to_string()),
        );
    }
    (!changes.is_empty()).then(|| Suggestion::of(changes))
}

//! The reasons for exits, refused members and re-created topics.

use reports::model::{DelayKind, MIN_REPORTED_US, ProcessExit, RecreatedTopic, Report, WaitReason};
use reports::render::{counted, list};
use reports::time::seconds;

/// Describes how a re-created topic differs from the declared one.
pub(super) fn describe_recreation(topic: &RecreatedTopic) -> String {
    let size = |count: u32, noun, declared: u32| {
        if count == declared {
            counted(count.into(), noun)
        } else {
            format!("{} instead of {declared}", counted(count.into(), noun))
        }
    };
    let configs: Vec<&str> = topic.lost_configs.iter().map(String::as_str).collect();
    let without =
        if configs.is_empty() { String::new() } else { format!(", and without {}", list(&configs)) };
    format!(
        "with {} (num.partitions) and {} (default.replication.factor){without}",
        size(topic.partitions, "partition", topic.declared_partitions),
        size(topic.replication_factor, "replica", topic.declared_replication_factor),
    )
}

/// Describes the error of an exit, what it means, and what became of the process.
pub(super) fn exit_reason(exit: &ProcessExit, report: &Report) -> String {
    let detail = exit.detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default();
    let when = match exit.times_us[..] {
        [] => String::new(),
        [only] => format!(" at {}", seconds(only)),
        [first, .., last] => {
            format!(" {} times from {} to {}", exit.times_us.len(), seconds(first), seconds(last))
        }
    };
    let end = match (exit.is_final(), exit.crash_loop) {
        (true, true) => ", and still in a crash loop at the end",
        (true, false) => ", and down at the end",
        (false, _) if exit.restarted_by_settle => {
            ": without a [[restart_policy]] it was down until the settle phase"
        }
        (false, true) => " in a crash loop",
        (false, false) => "",
    };
    let meaning = interrupted_start(exit, report).or_else(|| meaning(exit, report)).unwrap_or_default();
    format!("{}{when}{detail}{meaning}; {}{end}", exit.error, counted(exit.restarts, "restart"))
}

/// Describes the error with which a coordinator has refused a member, and what it means.
pub(super) fn refusal_reason(error: &str) -> String {
    error_meaning(error).map_or(error.to_owned(), |meaning| format!("{error}; {meaning}"))
}

/// Says what the error of an exit means, unless its detail does, or a fault may have injected it.
fn meaning(exit: &ProcessExit, report: &Report) -> Option<String> {
    let text = match exit.error.as_str() {
        "REBALANCE_IN_PROGRESS" | "RebalanceInProgressException" | "ILLEGAL_GENERATION"
            if exit.follows_failed_commit() =>
        {
            "a rebalance can fail a commit, and each exit and restart starts another"
        }
        "UNKNOWN_MEMBER_ID" | "CommitFailedException" if exit.follows_failed_commit() => {
            "it was no longer a member, as after max.poll.interval.ms or an expired session"
        }
        error
            if report
                .faults
                .iter()
                .any(|fault| fault.kind == "error" && fault.description.contains(error)) =>
        {
            return None;
        }
        ProcessExit::GRACE_PERIOD if let Some(fault) = impairment(exit, report) => {
            &format!("it was shutting down during the fault: {fault}")
        }
        ProcessExit::GRACE_PERIOD if lacks_quorum(exit, report) => {
            "a controlled shutdown cannot complete without a controller quorum"
        }
        "UNKNOWN_SERVER_ERROR" if exit.detail.is_some() => return None,
        error => error_meaning(error)?,
    };
    Some(format!("; {text}"))
}

/// Returns whether writes waited for a controller quorum when a process first exited.
fn lacks_quorum(exit: &ProcessExit, report: &Report) -> bool {
    let windows = report.cluster.availability.values().flat_map(|partition| &partition.windows);
    windows.filter(|window| window.cause == Some(WaitReason::NoQuorum)).any(|window| {
        exit.times_us
            .first()
            .is_some_and(|at| (window.from_us.saturating_sub(MIN_REPORTED_US)..window.to_us).contains(at))
    })
}

/// Says what an error of a group member means.
fn error_meaning(error: &str) -> Option<&'static str> {
    Some(match error {
        "FENCED_INSTANCE_ID" => "the coordinator has another member.id for its group.instance.id",
        "UNRELEASED_INSTANCE_ID" => "an earlier process still held its group.instance.id",
        "GROUP_ID_NOT_FOUND" => "the coordinator has no group with this id and protocol",
        "UNKNOWN_SERVER_ERROR" => "a coordinator returns it for a batch above message.max.bytes",
        "INCONSISTENT_GROUP_PROTOCOL" => "it has no protocol in common with the other members",
        _ => return None,
    })
}

/// Describes a network or disk fault that affected a process when it first exited.
fn impairment<'a>(exit: &ProcessExit, report: &'a Report) -> Option<&'a str> {
    let at = *exit.times_us.first()?;
    let mut faults = report.faults.iter().filter(|fault| {
        ["partition", "link", "disk"].contains(&fault.kind.as_str()) && fault.targets.contains(&exit.host)
    });
    let active =
        faults.find(|fault| fault.fired_at_us <= at && fault.healed_at_us.is_none_or(|end| at <= end))?;
    Some(&active.description)
}

/// Returns a clause about the work that a liveness probe interrupted, if it killed a process that was starting.
fn interrupted_start(exit: &ProcessExit, report: &Report) -> Option<String> {
    let delays = report
        .cluster
        .delays
        .iter()
        .filter(|delay| exit.error == ProcessExit::PROBE && delay.host == exit.host);
    let mut interrupted =
        delays.filter(|delay| exit.times_us.contains(&(delay.start_us + delay.duration_us)));
    let work = interrupted.find_map(|delay| match delay.kind {
        DelayKind::LogRecovery => Some("log recovery"),
        DelayKind::StateRestoration => Some("state restoration"),
        _ => None,
    })?;
    Some(format!("; the probe interrupted {work}"))
}

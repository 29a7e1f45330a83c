use std::sync::Arc;

use broker::ids::TopicId;
use broker::tiered::RemoteSegment;
use broker::tiered::TieredChange::*;

use super::*;
use crate::fixture::Outcome::{Held, Violated};
use crate::fixture::*;

const TIERED: (&str, &str) = ("remote.storage.enable", "true");

/// Returns a trace in which the leader has committed two records of one segment each. Its tasks run every second.
fn written(settings: &[(&str, &str)]) -> TraceBuilder {
    let mut config = config();
    (config.tiered_storage, config.plan.time_limit_us) = (Some(Default::default()), 600_000_000);
    let own = settings
        .iter()
        .chain(&[("segment.bytes", "150")])
        .map(|(name, value)| (name.to_string(), value.to_string()));
    config.plan.topics[0].config.extend(own);
    let config = config
        .with_node_setting("log.cleaner.backoff.ms", "1000")
        .with_node_setting("log.retention.check.interval.ms", "1000")
        .with_node_setting("remote.log.manager.task.interval.ms", "1000");
    let mut trace = TraceBuilder::started(config);
    trace.node(0, Observation::BrokerState { state: "running" });
    run_quorum(trace.create(REMOTE_METADATA_TOPIC, TopicId::from_u128(405), 1), 0..1);
    trace.write(0, &[1, 2], batch(0, 1, 0, 1)).write(0, &[1, 2], batch(1, 1, 0, 2)).commit(0, 0, 0, 2);
    trace
}

/// Like [`written`], with the upload of the first segment as one of this size.
fn uploaded(setting: (&str, &str), bytes: u64) -> TraceBuilder {
    let (max_timestamp, epochs) = (Instant::ZERO.as_unix_ms(), vec![(0, 0)]);
    let segment =
        Arc::new(RemoteSegment { log: log(), id: Uuid::nil(), offsets: 0..1, max_timestamp, bytes, epochs });
    let mut trace = written(&[TIERED, setting]);
    trace.tiered(0, UploadBegan(segment.clone())).tiered(0, Stored(segment.clone()));
    trace.tiered(0, Recorded(segment, SegmentState::CopyFinished));
    trace
}

fn is_late(mut trace: TraceBuilder, task: Task) -> bool {
    run_quorum(&mut trace, 1..20);
    trace
        .verdict("log-tasks-on-time")
        .violations
        .iter()
        .any(|violation| violation.summary.contains(task.expectation()))
}

#[test]
fn retention_deletes_the_segments_that_breach_it() {
    for (setting, to) in [(("retention.bytes", "100"), 1), (("retention.ms", "1000"), 2)] {
        assert!(is_late(written(&[setting]), Task::Retention));
        assert!(is_late(written(&[setting, ("cleanup.policy", "compact,delete")]), Task::Retention));
        let mut trace = written(&[setting]);
        trace.expire(0, to);
        assert!(!is_late(trace, Task::Retention));
    }
    assert!(!is_late(written(&[("retention.bytes", "101")]), Task::Retention));
}

#[test]
fn each_task_of_a_tiered_log_has_a_bound() {
    assert!(is_late(written(&[TIERED]), Task::Upload));
    assert!(is_late(uploaded(("local.retention.bytes", "100"), 100), Task::LocalRetention));
    assert!(is_late(uploaded(("retention.ms", "1000"), 100), Task::RemoteRetention));
    let mut expired = uploaded(TIERED, 100);
    expired.expire(0, 1);
    assert!(is_late(expired, Task::RemoteDeletion));
    let mut disabled = uploaded(TIERED, 100);
    disabled.wait(10_000).tiered(0, Disabled);
    assert!(is_late(disabled, Task::RemoteDeletion));
    assert!(is_late(uploaded(("retention.bytes", "100"), 100), Task::RemoteRetention));
    for task in Task::ALL {
        assert!(!is_late(uploaded(TIERED, 100), task), "{task:?}");
    }
}

#[test]
fn no_task_of_a_tiered_log_runs_early() {
    for (setting, bytes, expected) in [
        (TIERED, 100, Held),
        (TIERED, 99, Violated),
        (("remote.copy.lag.ms", "60000"), 100, Violated),
        (("remote.log.copy.disable", "true"), 100, Violated),
    ] {
        assert_eq!(uploaded(setting, bytes).outcome("uploads-stable"), expected, "{setting:?}");
    }
    for (limit, expected) in [("100", Held), ("101", Violated)] {
        let mut trace = uploaded(("local.retention.bytes", limit), 100);
        trace.tiered(0, LocalDeleted { offsets: 0..1 });
        assert_eq!(trace.outcome("local-deletion-safe"), expected);
    }
}

#[test]
fn a_new_leader_repeats_an_upload_only_after_it_has_filled_a_gap() {
    let segment = |offset: Offset, id| {
        let (max_timestamp, epochs) = (Instant::ZERO.as_unix_ms(), vec![(0, offset)]);
        Arc::new(RemoteSegment {
            log: log(),
            id: Uuid::from_u128(id),
            offsets: offset..offset + 1,
            max_timestamp,
            bytes: 100,
            epochs,
        })
    };
    for (is_expired, fills_gap, expected) in
        [(false, true, Held), (true, true, Held), (true, false, Violated)]
    {
        let mut trace = written(&[TIERED]);
        trace.tiered(0, Stored(segment(1, 1))).tiered(1, Recorded(segment(1, 1), SegmentState::CopyFinished));
        if is_expired {
            trace.expire(0, 1);
        }
        trace.elect(Some(1), 1, &[0, 1, 2]).lead(1, 1, 2).commit(1, 1, 0, 2);
        if fills_gap {
            trace.tiered(1, UploadBegan(segment(0, 2)));
        }
        trace.tiered(1, UploadBegan(segment(1, 3)));
        assert_eq!(trace.outcome("uploads-stable"), expected);
    }
}

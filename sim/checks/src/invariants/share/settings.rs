//! `share-settings-applied`: leaders use the settings of the plan.

use broker::config::BrokerConfig;
use broker::ids::Offset;
use broker::share::ShareChange;
use broker::time::{Duration, Instant};
use broker::wire::share::AcquiredRecords;
use plan::PlannedShareGroup;
use plan::trace::TraceEvent;
use scenarios::catalogue::by_duration;
use state::{Model, ModelStep, Replica};
use thiserror::Error;

use super::Changed;
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum SettingViolation {
    #[error("the leader uses {name}={used}, expected {planned}")]
    WrongSetting { name: &'static str, used: String, planned: String },
    #[error(
        "offset {last} is acquired with the start offset at {start}, expected at most \
         share.partition.max.record.locks={limit} records in flight"
    )]
    TooManyLocks { last: Offset, start: Offset, limit: i64 },
    #[error("share.auto.offset.reset={policy} starts at offset {start}, expected {expected}")]
    WrongStart { policy: String, start: Offset, expected: Offset },
}

/// Every setting that a leader reports, and that other checks therefore rely on, is that of the plan. It starts where
/// `share.auto.offset.reset` says, and acquires nothing beyond `share.partition.max.record.locks`. Source: KIP-932, KIP-1106.
#[derive(Debug, Default)]
pub struct SettingsApplied;

fn difference<T: PartialEq + std::fmt::Display>(
    name: &'static str,
    used: T,
    planned: T,
) -> Option<SettingViolation> {
    if used == planned {
        return None;
    }
    Some(SettingViolation::WrongSetting { name, used: used.to_string(), planned: planned.to_string() })
}

fn wrong_setting(
    change: &ShareChange,
    group: &PlannedShareGroup,
    broker: &BrokerConfig,
) -> Option<SettingViolation> {
    let number = |name, used: i64, default: i64| difference(name, used, group.value(name, default));
    let ms = |duration: Duration| duration.as_millis() as i64;
    let lock = |used| number("share.record.lock.duration.ms", ms(used), ms(broker.group_share_lock_duration));
    let limit = |used: i16| {
        number("share.delivery.count.limit", used.into(), broker.group_share_delivery_limit.into())
    };
    let level = |is_committed| if is_committed { "read_committed" } else { "read_uncommitted" };
    match *change {
        ShareChange::Acquired {
            lock_duration, delivery_limit, max_record_locks, is_read_committed, ..
        } => lock(lock_duration)
            .or(limit(delivery_limit))
            .or(number(
                "share.partition.max.record.locks",
                max_record_locks,
                broker.group_share_max_record_locks.into(),
            ))
            .or(difference(
                "share.isolation.level",
                level(is_read_committed),
                level(group.is_read_committed()),
            )),
        ShareChange::Renewed { lock_duration, .. } => {
            let name = "share.renew.acknowledge.enable";
            lock(lock_duration).or(difference(name, true, group.value(name, true)))
        }
        ShareChange::Changed { delivery_limit, .. } => limit(delivery_limit),
        _ => None,
    }
}

/// The limit may be overshot to the end of a producer batch, and does not apply to what an earlier leader had in flight.
fn exceeded_window(
    changed: &Changed<'_>,
    records: &[AcquiredRecords],
    limit: i64,
) -> Option<SettingViolation> {
    let log = changed.log();
    let load = changed.partition.loads.get(&changed.broker)?;
    let last = records.last()?.last_offset;
    let base = log.committed.batch_boundary(last);
    if base - load.start < limit || base < load.stored_end || !log.forks.is_empty() {
        return None;
    }
    if (log.readable_between(load.start, base, false) as i64) < limit {
        return None;
    }

    Some(SettingViolation::TooManyLocks { last, start: load.start, limit })
}

/// Returns the lowest and the highest offset at which the first record that is at most this old can be.
fn offsets_of_age(changed: &Changed<'_>, leader: &Replica, age: Duration) -> (Offset, Offset) {
    let log = changed.log();
    let end = leader.high_watermark.max(leader.start);
    let (gain, loss) = changed.model.clock_drift(changed.broker, Instant::ZERO);
    let since_ms =
        (changed.event.at + gain).as_unix_ms().saturating_sub(age.saturating_add(loss).as_millis() as i64);
    let batches = || log.batches(&leader.chain, leader.start..end);
    let lowest = batches().find(|batch| batch.max_timestamp >= since_ms - 1);
    // The newest record of a batch may have been deleted or compacted away.
    let highest = batches().find(|batch| {
        batch.max_timestamp >= since_ms
            && log.readable_between(batch.base.max(leader.start), batch.end(), false)
                == u64::from(batch.records)
    });
    (lowest.map_or(end, |batch| batch.base), highest.map_or(end, |batch| batch.end() - 1))
}

fn wrong_start(changed: &Changed<'_>, policy: &str, start: Offset) -> Option<SettingViolation> {
    let leader = changed.log().replica(changed.broker)?;
    let end = leader.high_watermark.max(leader.start);
    let (lowest, highest) = match by_duration(policy) {
        Some(age) => offsets_of_age(changed, leader, age),
        None if policy == "earliest" => (leader.start, leader.start),
        None => (end, end),
    };
    let expected = start.max(lowest).min(highest);
    if start == expected {
        return None;
    }
    Some(SettingViolation::WrongStart { policy: policy.to_owned(), start, expected })
}

impl Check for SettingsApplied {
    fn interest(&self) -> Interest {
        Interest::SHARE
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(changed) = Changed::of(event, model) else { return };
        let Some(group) = changed.planned() else { return };
        let Some(broker) = model.config().node(changed.broker) else { return };
        let problem = match changed.change {
            ShareChange::Acquired { records, max_record_locks, .. } => {
                exceeded_window(&changed, records, *max_record_locks)
            }
            ShareChange::Loaded { start_offset: start, is_reset: true, .. }
            | ShareChange::NoStartOffset { end: start } => {
                wrong_start(&changed, group.reset_policy(), *start)
            }
            ShareChange::Renewed { .. } | ShareChange::Changed { .. } => None,
            _ => return,
        };
        findings.count_comparison(1);
        if let Some(problem) = wrong_setting(changed.change, group, broker).or(problem) {
            findings.report_in_group(
                event,
                model,
                Some(changed.key.1),
                changed.locate(problem),
                &changed.key.0,
            );
        }
    }
}

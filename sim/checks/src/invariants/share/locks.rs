//! `share-one-holder`, `share-delivery-counts`: the locks and counts within one load of a share-partition.

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::share::{ShareChange, Trigger};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::wire::share::{AcquiredRecords, RecordState, StateBatch};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::ranges::RangeMap;
use state::{InFlight, Model, ModelStep, ShareKey, batch_offsets};
use thiserror::Error;

use super::{ALL, Changed};
use crate::problem::display_or;
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum LockViolation {
    #[error("offset {offset} changes at a former follower, expected it to read the stored state first")]
    StateNotReloaded { offset: Offset },
    #[error(
        "offset {offset} is still locked after {} ms, expected {} ms",
        held.as_millis(),
        duration.as_millis()
    )]
    LockOverdue { offset: Offset, held: Duration, duration: Duration },
    #[error(
        "the lock of offset {offset} expires while its acknowledgement is being stored, expected it to wait \
         for the result"
    )]
    ExpiredWhileStored { offset: Offset },
    #[error(
        "the lock of offset {offset} expires after {} ms, expected {} ms",
        held.as_millis(),
        duration.as_millis()
    )]
    ExpiredEarly { offset: Offset, held: Duration, duration: Duration },
    #[error("{member} acquires offset {first}, expected it to stay with {other}")]
    AcquiredWhileLocked { member: String, first: Offset, other: String },
    #[error("{member} acquires offset {first}, expected it to wait until the last change is stored")]
    AcquiredWhileStored { member: String, first: Offset },
    #[error(
        "{member} acknowledges offset {first}, expected an error, because {} holds it",
        display_or(holder, "no member")
    )]
    AcknowledgedByOther { member: String, first: Offset, holder: Option<String> },
    #[error("offset {offset} is delivered with count {count}, expected {next}")]
    CountNotIncremented { offset: Offset, count: i16, next: i16 },
    #[error("offset {offset} is delivered with count {count}, expected at most {max_limit}")]
    CountAboveLimit { offset: Offset, count: i16, max_limit: i16 },
    #[error(
        "offset {offset} is delivered with count {count}, expected its last delivery to be alone, not one \
         of {total} records"
    )]
    LastDeliveryNotAlone { offset: Offset, count: i16, total: i64 },
    #[error("delivery {count} of {limit} has {size} records of a batch of {batch}, expected at most half")]
    RedeliveryNotThrottled { count: i16, limit: i16, size: i64, batch: i64 },
    #[error(
        "offset {offset} is {state:?} with count {delivery_count} after {trigger}, expected {expected:?} \
         after {count} of {limit} deliveries"
    )]
    WrongState {
        offset: Offset,
        state: RecordState,
        delivery_count: i16,
        trigger: Trigger,
        expected: RecordState,
        count: i16,
        limit: i16,
    },
    #[error("offset {offset} is stored with delivery count {loaded}, expected {expected}")]
    WrongStoredCount { offset: Offset, loaded: i16, expected: i16 },
}

/// The rounding error of a clock that runs at another speed.
const CLOCK_ROUNDING: Duration = Duration::from_millis(1);
/// How late a timer may fire, and how long a write of the state may take without a fault. Source: ours.
const TIMER_SLACK: Duration = Duration::from_secs(1);

/// A record has at most one holder: it is acquired only while it is available and no change of it is being stored, only its
/// holder acknowledges or renews it, and its lock expires neither early nor late. A leader that has been a follower reads the
/// stored state again. Source: KIP-932, KAFKA-18084.
#[derive(Debug, Default)]
pub struct OneHolder {
    /// By log, the brokers that have become followers, each with the number and the time of that event.
    resigned: VecMap<(usize, HostId), (u64, Instant)>,
}

impl OneHolder {
    fn track_brokers(&mut self, event: &TraceEvent, step: &ModelStep) {
        match (&event.data, event.host, step.log) {
            (EventData::Node(Observation::BecameFollower { .. }), Some(host), Some(log)) => {
                self.resigned.insert((log, host), (event.event, event.at));
            }
            // Share-partitions do not notice a role that ends at once.
            (EventData::Node(Observation::BecameLeader { .. }), Some(host), Some(log)) => {
                self.resigned.retain(|key, (_, at)| *key != (log, host) || *at < event.at)
            }
            _ => {}
        }
    }

    fn check_reloaded(&self, changed: &Changed<'_>, findings: &mut Findings) {
        if matches!(changed.change, ShareChange::Acquired { .. } | ShareChange::Changed { .. })
            && let Some((resigned, at)) = self.resigned.get(&(changed.key.1, changed.broker))
            && *at < changed.event.at
            && changed.partition.loads.get(&changed.broker).is_some_and(|load| load.event < *resigned)
            && let Some((offsets, _)) = changed.before(ALL).next()
        {
            let problem = LockViolation::StateNotReloaded { offset: offsets.start };
            findings.violation(changed.violation(offsets, problem));
        }
    }

    /// Reports a lock that has outlived its duration, at an event that shows that the leader still has its locks.
    fn check_expired(changed: &Changed<'_>, findings: &mut Findings) {
        let Some(load) = changed.partition.loads.get(&changed.broker) else { return };
        let Some(fault_free_since) = changed.model.fault_free_since() else { return };
        let before = changed.before(ALL).filter_map(|(offsets, record)| Some((offsets, record?)));
        for (offsets, record) in before.chain(load.records.entries()) {
            let InFlight { lock: Some(lock), write: None, .. } = record else { continue };
            let due = fault_free_since.max(lock.since + lock.duration);
            if changed.event.at > due + TIMER_SLACK {
                let problem = LockViolation::LockOverdue {
                    offset: offsets.start,
                    held: changed.event.at - lock.since,
                    duration: lock.duration,
                };
                return findings.violation(changed.violation(offsets, problem));
            }
        }
    }
}

fn holder(record: Option<&InFlight>) -> Option<&str> {
    Some(&record.filter(|record| record.state == RecordState::Acquired)?.lock.as_ref()?.member)
}

/// Returns why the lock of a record may not expire now, if that is so.
fn early_expiry(changed: &Changed<'_>, offset: Offset, record: Option<&InFlight>) -> Option<LockViolation> {
    let InFlight { lock: Some(lock), write, .. } = record? else { return None };
    if write.is_some() {
        return Some(LockViolation::ExpiredWhileStored { offset });
    }
    let held = changed.model.elapsed_on(changed.broker, lock.since);
    if held.saturating_add(CLOCK_ROUNDING) < lock.duration {
        Some(LockViolation::ExpiredEarly { offset, held, duration: lock.duration })
    } else {
        None
    }
}

impl Check for OneHolder {
    fn interest(&self) -> Interest {
        Interest::SHARE.and(Interest::REPLICA_ROLE)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(changed) = Changed::of(event, model) else { return self.track_brokers(event, step) };
        self.check_reloaded(&changed, findings);
        // The timers of `serve` depend on the load of a real machine.
        if changed.planned().is_some()
            && matches!(changed.change, ShareChange::Acquired { .. } | ShareChange::Changed { .. })
        {
            Self::check_expired(&changed, findings);
        }
        for (offsets, record) in changed.before(ALL) {
            let first = offsets.start;
            let holder = holder(record);
            let problem = match changed.change {
                ShareChange::Acquired { member, .. } => match holder {
                    Some(other) => Some(LockViolation::AcquiredWhileLocked {
                        member: member.to_string(),
                        first,
                        other: other.to_owned(),
                    }),
                    None => record
                        .filter(|record| record.write.is_some())
                        .map(|_| LockViolation::AcquiredWhileStored { member: member.to_string(), first }),
                },
                ShareChange::Renewed { .. } if record.is_none() => None,
                ShareChange::Renewed { member, .. } | ShareChange::Changed { member: Some(member), .. } => {
                    if holder == Some(member) {
                        None
                    } else {
                        Some(LockViolation::AcknowledgedByOther {
                            member: member.to_string(),
                            first,
                            holder: holder.map(str::to_owned),
                        })
                    }
                }
                ShareChange::Changed { records, .. }
                    if records.iter().any(|(trigger, _)| *trigger == Trigger::Expiry) =>
                {
                    early_expiry(&changed, first, record)
                }
                _ => return,
            };
            findings.count_comparison((offsets.end - first) as u64);
            if let Some(problem) = problem {
                findings.violation(changed.violation(offsets, problem));
            }
        }
    }
}

/// A delivery count rises by one from the last or the stored one, and never exceeds the limit. Above a limit of 2, the last
/// delivery is of one record alone. A failed delivery archives a record exactly when it has reached the limit. The stored count
/// is that of the last failed delivery. Source: KIP-932.
#[derive(Debug, Default)]
pub struct DeliveryCounts {
    /// The failed deliveries after which a record was available again.
    failures: VecMap<ShareKey, RangeMap<Failure>>,
    /// The size of the batch in which each record was first delivered, by the event of the load.
    batch_sizes: VecMap<u64, RangeMap<i64>>,
}

/// The failed delivery of a record with the highest count.
#[derive(Debug, Clone, Copy)]
struct Failure {
    delivery_count: i16,
    /// When it failed, if nothing could keep that from being stored.
    stored_from: Option<Instant>,
    /// Whether the time to store it has passed without a fault.
    is_stored: bool,
}

impl DeliveryCounts {
    fn check_acquired(
        changed: &Changed<'_>,
        records: &[AcquiredRecords],
        limit: i16,
        findings: &mut Findings,
    ) {
        let total: i64 = records.iter().map(|range| range.last_offset + 1 - range.first_offset).sum();
        for range in records {
            for (offsets, record) in changed.before(range.first_offset..range.last_offset + 1) {
                findings.count_comparison((offsets.end - offsets.start) as u64);
                let count = range.delivery_count;
                let next = record.map_or(1, |record| record.delivery_count + 1);
                let problem = if count != next {
                    LockViolation::CountNotIncremented { offset: offsets.start, count, next }
                // Without the initialization, an earlier and higher limit is unknown.
                } else if count > changed.partition.max_limit && changed.partition.state_epoch.is_some() {
                    LockViolation::CountAboveLimit {
                        offset: offsets.start,
                        count,
                        max_limit: changed.partition.max_limit,
                    }
                } else if count == limit && limit > 2 && total > 1 {
                    LockViolation::LastDeliveryNotAlone { offset: offsets.start, count, total }
                } else {
                    continue;
                };
                findings.violation(changed.violation(offsets, problem));
            }
        }
    }

    /// Checks that at most half of a batch is delivered once half of its deliveries have failed.
    fn check_throttled(
        &mut self,
        changed: &Changed<'_>,
        records: &[AcquiredRecords],
        limit: i16,
        findings: &mut Findings,
    ) {
        let Some((group, load)) = changed.planned().zip(changed.partition.loads.get(&changed.broker)) else {
            return;
        };
        // With these, a first delivery can be a part of its batch.
        if group.is_read_committed()
            || group.members.iter().any(|member| member.config.typed().modes.is_record_limit)
        {
            return;
        }
        let sizes = self.batch_sizes.entry(load.event).or_default();
        sizes.retain(|offsets, _| offsets.end > load.start);
        for range in records.iter().filter(|range| range.first_offset >= load.stored_end) {
            let offsets = range.first_offset..range.last_offset + 1;
            let count = range.delivery_count;
            let size = offsets.end - offsets.start;
            if count == 1 {
                sizes.set(offsets, Some(size));
            } else if count > (limit - limit / 2).max(2)
                && let [(_, Some(batch))] = sizes.parts(offsets.clone())[..]
                && size > (batch / 2).max(1)
            {
                let problem = LockViolation::RedeliveryNotThrottled { count, limit, size, batch };
                findings.violation(changed.violation(offsets, problem));
            }
        }
    }

    /// Checks the new state of records. Those below the start offset were deleted.
    fn check_changed(
        changed: &Changed<'_>,
        trigger: Trigger,
        batch: &StateBatch,
        limit: i16,
        findings: &mut Findings,
    ) {
        use RecordState::*;
        let start = changed.partition.loads.get(&changed.broker).map_or(0, |load| load.start);
        for (offsets, record) in changed.before(batch_offsets(batch)) {
            findings.count_comparison(1);
            let count = record.map_or(batch.delivery_count, |record| record.delivery_count);
            let discarded = if batch.state == Archiving { Archiving } else { Archived };
            let expected = match trigger {
                Trigger::Accept => Acknowledged,
                Trigger::Gap => Archived,
                Trigger::Reject => discarded,
                Trigger::FailedWrite if batch.state == Acquired => Acquired,
                _ => {
                    if batch.first_offset < start {
                        Archived
                    } else if count < limit {
                        Available
                    } else {
                        discarded
                    }
                }
            };
            if (batch.state, batch.delivery_count) != (expected, count) {
                let problem = LockViolation::WrongState {
                    offset: offsets.start,
                    state: batch.state,
                    delivery_count: batch.delivery_count,
                    trigger,
                    expected,
                    count,
                    limit,
                };
                findings.violation(changed.violation(offsets, problem));
            }
        }
    }

    fn on_failure(&mut self, changed: &Changed<'_>, batch: &StateBatch) {
        let failures = self.failures.get_or_insert_with(&changed.key, RangeMap::default);
        let stored_from =
            if changed.model.do_share_requests_succeed() { Some(changed.event.at) } else { None };
        for (offsets, failure) in failures.parts(batch_offsets(batch)) {
            if failure.is_none_or(|failure| failure.delivery_count < batch.delivery_count) {
                failures.set(
                    offsets,
                    Some(Failure { delivery_count: batch.delivery_count, stored_from, is_stored: false }),
                );
            }
        }
    }

    /// Compares the counts that a leader has loaded with those of the failed deliveries.
    fn check_loaded(&mut self, changed: &Changed<'_>, findings: &mut Findings) {
        let model = changed.model;
        let Some(load) = changed.partition.loads.get(&changed.broker) else { return };
        let failures = self.failures.get_or_insert_with(&changed.key, RangeMap::default);
        let is_intact = model.share_state_log(&changed.key).is_none_or(|log| model.log(log).forks.is_empty());
        for (offsets, record) in load.records.parts(load.start..Offset::MAX) {
            if record.as_ref().is_some_and(|record| record.state != RecordState::Available) {
                continue;
            }
            let loaded = record.map_or(0, |record| record.delivery_count);
            for (offsets, failure) in failures.parts(offsets) {
                let count = failure.map_or(0, |failure| failure.delivery_count);
                let is_stored = is_intact && failure.is_some_and(|failure| failure.is_stored);
                if loaded > count || loaded < count && is_stored {
                    let problem =
                        LockViolation::WrongStoredCount { offset: offsets.start, loaded, expected: count };
                    findings.violation(changed.violation(offsets, problem));
                }
            }
        }
    }
}

impl Check for DeliveryCounts {
    fn interest(&self) -> Interest {
        Interest::SHARE.and(Interest::TICK)
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, _findings: &mut Findings) {
        let Some(since) = model.fault_free_since() else { return };
        for failures in self.failures.values_mut() {
            failures.retain(|_, failure| {
                failure.is_stored |=
                    failure.stored_from.is_some_and(|at| since <= at && event.at - at > TIMER_SLACK);
                true
            });
        }
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(changed) = Changed::of(event, model) else { return };
        match changed.change {
            ShareChange::Acquired { records, delivery_limit, .. } => {
                Self::check_acquired(&changed, records, *delivery_limit, findings);
                self.check_throttled(&changed, records, *delivery_limit, findings);
            }
            ShareChange::Changed { records, delivery_limit, .. } => {
                for (trigger, batch) in records {
                    Self::check_changed(&changed, *trigger, batch, *delivery_limit, findings);
                    if batch.state == RecordState::Available && changed.planned().is_some() {
                        self.on_failure(&changed, batch);
                    }
                }
            }
            ShareChange::Loaded { .. } if changed.planned().is_some() => {
                self.check_loaded(&changed, findings)
            }
            ShareChange::Initialized { .. } if let Some(failures) = self.failures.get_mut(&changed.key) => {
                failures.retain(|_, failure| {
                    failure.stored_from = None;
                    failure.is_stored = false;
                    true
                });
            }
            _ => {}
        }
    }
}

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

use super::{ALL, Changed};
use crate::{Check, Findings, Interest};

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
            let text = format!(
                "offset {} changes at a former follower, expected it to read the stored state first",
                offsets.start
            );
            findings.violation(changed.violation(offsets, &text));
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
                let held = (changed.event.at - lock.since).as_millis();
                let text = format!(
                    "offset {} is still locked after {held} ms, expected {} ms",
                    offsets.start,
                    lock.duration.as_millis()
                );
                return findings.violation(changed.violation(offsets, &text));
            }
        }
    }
}

fn holder(record: Option<&InFlight>) -> Option<&str> {
    Some(&record.filter(|record| record.state == RecordState::Acquired)?.lock.as_ref()?.member)
}

/// Describes why the lock of a record may not expire now, if that is so.
fn early_expiry(changed: &Changed<'_>, record: Option<&InFlight>) -> Option<String> {
    let InFlight { lock: Some(lock), write, .. } = record? else { return None };
    if write.is_some() {
        return Some(
            "while its acknowledgement is being stored, expected it to wait for the result".to_owned(),
        );
    }
    let held = changed.model.elapsed_on(changed.broker, lock.since);
    if held.saturating_add(CLOCK_ROUNDING) < lock.duration {
        Some(format!("after {} ms, expected {} ms", held.as_millis(), lock.duration.as_millis()))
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
                    Some(other) => Some(format!("{member} acquires offset {first}, expected it to stay with {other}")),
                    None => record.filter(|record| record.write.is_some()).map(|_| {
                        format!("{member} acquires offset {first}, expected it to wait until the last change is stored")
                    }),
                },
                ShareChange::Renewed { .. } if record.is_none() => None,
                ShareChange::Renewed { member, .. } | ShareChange::Changed { member: Some(member), .. } => {
                    if holder == Some(member) {
                        None
                    } else {
                        let holder = holder.unwrap_or("no member");
                        Some(format!("{member} acknowledges offset {first}, expected an error, because {holder} holds it"))
                    }
                }
                ShareChange::Changed { records, .. } if records.iter().any(|(trigger, _)| *trigger == Trigger::Expiry) => {
                    early_expiry(&changed, record).map(|why| format!("the lock of offset {first} expires {why}"))
                }
                _ => return,
            };
            findings.count_comparison((offsets.end - first) as u64);
            if let Some(text) = problem {
                findings.violation(changed.violation(offsets, &text));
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
                let expected = if count != next {
                    next.to_string()
                // Without the initialization, an earlier and higher limit is unknown.
                } else if count > changed.partition.max_limit && changed.partition.state_epoch.is_some() {
                    format!("at most {}", changed.partition.max_limit)
                } else if count == limit && limit > 2 && total > 1 {
                    format!("its last delivery to be alone, not one of {total} records")
                } else {
                    continue;
                };
                let text =
                    format!("offset {} is delivered with count {count}, expected {expected}", offsets.start);
                findings.violation(changed.violation(offsets, &text));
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
                let text = format!(
                    "delivery {count} of {limit} has {size} records of a batch of {batch}, expected at most half"
                );
                findings.violation(changed.violation(offsets, &text));
            }
        }
    }

    /// Checks the new state of records. Those below the start offset were deleted.
    fn check_changed(
        changed: &Changed<'_>,
        (trigger, batch): &(Trigger, StateBatch),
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
                let text = format!(
                    "offset {} is {:?} with count {} after {trigger}, expected {expected:?} after {count} of {limit} deliveries",
                    offsets.start, batch.state, batch.delivery_count
                );
                findings.violation(changed.violation(offsets, &text));
            }
        }
    }

    fn on_failure(&mut self, changed: &Changed<'_>, batch: &StateBatch) {
        let failures = self.failures.get_or_insert_with(&changed.key, RangeMap::default);
        let stored_from =
            if changed.model.do_share_requests_succeed() { Some(changed.event.at) } else { None };
        for (offsets, known) in failures.parts(batch_offsets(batch)) {
            if known.is_none_or(|known| known.delivery_count < batch.delivery_count) {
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
                    let text = format!(
                        "offset {} is stored with delivery count {loaded}, expected {count}",
                        offsets.start
                    );
                    findings.violation(changed.violation(offsets, &text));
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
                for change @ (_, batch) in records {
                    Self::check_changed(&changed, change, *delivery_limit, findings);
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

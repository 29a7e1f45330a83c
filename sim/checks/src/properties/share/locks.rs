//! `share-one-holder`, `share-delivery-counts`: the locks and counts within one load of a share-partition.

use broker::share::{ShareChange, Trigger};
use broker::time::Duration;
use broker::wire::share::{RecordState, StateBatch};
use plan::trace::TraceEvent;
use state::{InFlight, Model, Step, batch_offsets};

use super::{ALL, Changed};
use crate::{Check, Findings, Interest};

/// The rounding error of a clock that runs at another speed.
const CLOCK_ROUNDING: Duration = Duration::from_millis(1);

/// A record has at most one holder: it is acquired only while it is available and no change of it is being stored, only its
/// holder acknowledges or renews it, and its lock does not expire early. Source: KIP-932, KAFKA-18084.
#[derive(Debug, Default)]
pub struct OneHolder;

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
    (held.saturating_add(CLOCK_ROUNDING) < lock.duration)
        .then(|| format!("after {} ms, expected {} ms", held.as_millis(), lock.duration.as_millis()))
}

impl Check for OneHolder {
    fn interest(&self) -> Interest {
        Interest::SHARE
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, findings: &mut Findings) {
        let Some(changed) = Changed::of(event, model) else { return };
        for (offsets, record) in changed.before(ALL) {
            let (first, holder) = (offsets.start, holder(record));
            let problem = match changed.change {
                ShareChange::Acquired { member, .. } => match holder {
                    Some(other) => Some(format!("{member} acquires offset {first}, expected it to stay with {other}")),
                    None => record.filter(|record| record.write.is_some()).map(|_| {
                        format!("{member} acquires offset {first}, expected it to wait until the last change is stored")
                    }),
                },
                ShareChange::Renewed { .. } if record.is_none() => None,
                ShareChange::Renewed { member, .. } | ShareChange::Changed { member: Some(member), .. } => {
                    (holder != Some(member)).then(|| {
                        let holder = holder.unwrap_or("no member");
                        format!("{member} acknowledges offset {first}, expected an error, because {holder} holds it")
                    })
                }
                ShareChange::Changed { records, .. } if records.iter().any(|(trigger, _)| *trigger == Trigger::Expiry) => {
                    early_expiry(&changed, record).map(|why| format!("the lock of offset {first} expires {why}"))
                }
                _ => return,
            };
            findings.count_comparison((offsets.end - first) as u64);
            problem
                .into_iter()
                .for_each(|text| findings.violation(changed.violation(offsets.clone(), &text)));
        }
    }
}

/// A delivery count rises by one from the last or the stored one, and never exceeds the limit. A failed delivery archives a
/// record exactly when it has reached the limit, and only such records and rejected ones get dead letters. Source: KIP-932,
/// KIP-1191.
#[derive(Debug, Default)]
pub struct DeliveryCounts;

impl DeliveryCounts {
    /// Checks the new state of records whose delivery has failed. Records below the start offset were deleted.
    fn check_release(changed: &Changed<'_>, batch: &StateBatch, limit: i16, findings: &mut Findings) {
        let start = changed.partition.loads.get(&changed.broker).map_or(0, |load| load.start);
        let (first, count, is_kept) =
            (batch.first_offset, batch.delivery_count, batch.state == RecordState::Available);
        findings.count_comparison(1);
        if first >= start && is_kept != (count < limit) {
            let (seen, expected) =
                if is_kept { ("is available", "archived") } else { ("is archived", "available") };
            let text = format!(
                "offset {first} {seen} after {count} of {limit} deliveries, expected it to be {expected}"
            );
            findings.violation(changed.violation(batch_offsets(batch), &text));
        }
    }
}

impl Check for DeliveryCounts {
    fn interest(&self) -> Interest {
        Interest::SHARE
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, findings: &mut Findings) {
        let Some(changed @ Changed { partition, .. }) = Changed::of(event, model) else { return };
        match changed.change {
            ShareChange::Acquired { records, .. } => {
                for range in records {
                    for (offsets, record) in changed.before(range.first_offset..range.last_offset + 1) {
                        findings.count_comparison((offsets.end - offsets.start) as u64);
                        let (first, count, limit) =
                            (offsets.start, range.delivery_count, partition.max_limit);
                        let next = record.map_or(1, |record| record.delivery_count + 1);
                        // Without the initialization, an earlier and higher limit is unknown.
                        if count != next || count > limit && partition.state_epoch.is_some() {
                            let expected =
                                if count == next { format!("at most {limit}") } else { next.to_string() };
                            let text = format!(
                                "offset {first} is delivered with count {count}, expected {expected}"
                            );
                            findings.violation(changed.violation(offsets, &text));
                        }
                    }
                }
            }
            ShareChange::Changed { records, delivery_limit, .. } => {
                let is_release = |(trigger, batch): &&(Trigger, StateBatch)| {
                    !matches!(trigger, Trigger::Accept | Trigger::Reject | Trigger::Gap)
                        && batch.state != RecordState::Acquired
                };
                for (_, batch) in records.iter().filter(is_release) {
                    Self::check_release(&changed, batch, *delivery_limit, findings);
                }
            }
            ShareChange::DeadLettered { offsets: (first, last), dropped: None }
                if partition.state_epoch.is_some() =>
            {
                findings.count_comparison(1);
                if let Some(&(from, to)) = partition.completed.gaps(*first, last + 1).first() {
                    let text = format!(
                        "offset {from} gets a dead letter, expected it to be rejected or at the limit first"
                    );
                    findings.violation(changed.violation(from..to, &text));
                }
            }
            _ => {}
        }
    }
}

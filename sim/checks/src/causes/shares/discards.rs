//! Records that a share group archives without an acceptance: why their deliveries have failed, and what became of their dead
//! letters.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::metadata::SHARE_VERSION;
use broker::share::{DeadLetterDrop, ShareChange, Trigger};
use broker::time::Instant;
use broker::wire::share::RecordState;
use plan::HostId;
use plan::history::{ProcessingOutcome, ShareMemberEvent};
use plan::trace::offset_runs;
use scenarios::model::OnPoison;
use state::ranges::RangeSet;
use state::{Model, ShareKey, batch_offsets};

use super::reads;
use crate::causes::shares::{FailedAttempts, ShareCause};
use crate::causes::{Label, Labels, Observed};

/// The records of one share-partition whose deliveries have failed.
#[derive(Debug, Default)]
struct Failures {
    /// The offsets that a client has hidden during a renewal.
    hidden: RangeSet,
    /// The offsets in polls that have failed as a whole at the poison record.
    with_poison: RangeSet,
    /// The causes for the records that have reached the limit.
    exhausted: Vec<Label>,
    /// The causes for the dead letters that were dropped.
    dropped: Vec<Label>,
}

/// The time and the records of a poll.
type Poll = (Instant, Vec<(ShareKey, Range<Offset>)>);

#[derive(Debug, Default)]
pub(super) struct Discards {
    partitions: VecMap<ShareKey, Failures>,
    /// The last poll of each member that fails a whole poll at a poison record.
    polls: VecMap<HostId, Poll>,
}

impl Discards {
    /// Processes an event of a member.
    pub fn observe_member(&mut self, host: HostId, event: &ShareMemberEvent, model: &Model) {
        let poison = model.config().share_group_of(host).and_then(|(_, member)| member.work.poison);
        match event {
            ShareMemberEvent::Polled { log, records }
                if matches!(poison, Some((_, OnPoison::ReleaseAll | OnPoison::Crash))) =>
            {
                let (at, ranges) = self.polls.entry(host).or_default();
                if std::mem::replace(at, model.now()) != model.now() {
                    ranges.clear();
                }
                ranges.extend(
                    offset_runs(records).filter_map(|offsets| Some((model.share_key(host, log)?, offsets))),
                );
            }
            ShareMemberEvent::Processed { outcome: ProcessingOutcome::Poison, .. } => {
                for (key, offsets) in self.polls.remove(&host).unwrap_or_default().1 {
                    self.partitions
                        .entry(key)
                        .or_default()
                        .with_poison
                        .insert_range(offsets.start, offsets.end);
                }
            }
            ShareMemberEvent::Hidden { log, offsets: (first, last) } => {
                let Some(key) = model.share_key(host, log) else { return };
                self.partitions.entry(key).or_default().hidden.insert_range(*first, last + 1);
            }
            _ => {}
        }
    }

    /// Processes an event of a share-partition.
    pub fn observe(&mut self, key: &ShareKey, change: &ShareChange, observed: Observed<'_>) {
        let Some(group) = observed.model.config().share_groups.get(&key.0) else { return };
        let topic = group.dead_letter_topic();
        let dropped = |offsets, drop: Option<DeadLetterDrop>| {
            let cause = ShareCause::DeadLetterDropped { topic: topic?.to_owned(), drop };
            Some(label(cause, key, offsets, "no dead letter is written for", observed))
        };
        match change {
            ShareChange::Changed { records, delivery_limit: limit, .. } => {
                let is_discard = |trigger| !matches!(trigger, Trigger::Accept | Trigger::Gap);
                for (trigger, batch) in records
                    .iter()
                    .filter(|(trigger, batch)| is_discard(*trigger) && batch.state > RecordState::Acquired)
                {
                    let failures = self.partitions.get_or_insert_with(key, Failures::default);
                    if *trigger != Trigger::Reject && batch.delivery_count >= *limit {
                        failures.add_exhausted(key, batch_offsets(batch), *trigger, *limit, observed);
                    }
                    if observed.model.cluster().feature(SHARE_VERSION) < Some(2) {
                        failures.dropped.extend(dropped(batch_offsets(batch), None));
                    }
                }
            }
            ShareChange::DeadLettered { offsets: (first, last), dropped: Some(drop) } => {
                let failures = self.partitions.get_or_insert_with(key, Failures::default);
                failures.dropped.extend(dropped(*first..last + 1, Some(*drop)));
            }
            _ => {}
        }
    }

    /// Records the causes. In a group with a dead-letter topic, the limit explains only the records that have a dead letter.
    pub fn finish(&self, model: &Model, labels: &mut Labels) {
        for (key, failures) in self.partitions.iter() {
            let partition = &model.shares().partitions[key];
            let mut add = |label: &Label, parts: Vec<(Offset, Offset)>| {
                for (from, to) in parts {
                    labels.add(label.derive(reads(key).over(from..to)));
                }
            };
            for label @ Label { scope, .. } in &failures.dropped {
                add(label, partition.dead_letters.gaps(scope.range.start, scope.range.end));
            }
            let has_topic = model.config().share_groups[&key.0].dead_letter_topic().is_some();
            for label @ Label { scope, .. } in &failures.exhausted {
                let Range { start, end } = scope.range;
                add(
                    label,
                    if has_topic { partition.dead_letters.overlaps(start, end) } else { vec![(start, end)] },
                );
            }
        }
    }
}

fn label(
    cause: ShareCause,
    key: &ShareKey,
    offsets: Range<Offset>,
    what: &str,
    observed: Observed<'_>,
) -> Label {
    let partition = &observed.model.log(key.1).id.partition;
    let last = offsets.end - 1;
    let description =
        format!("{what} offsets {} to {last} of {partition} in share group {}", offsets.start, key.0);
    Label::at_event(cause, reads(key).over(offsets), observed.event, description)
}

impl Failures {
    /// Notes records that have reached the limit at this trigger, split by why their deliveries have failed.
    fn add_exhausted(
        &mut self,
        key: &ShareKey,
        offsets: Range<Offset>,
        trigger: Trigger,
        limit: i16,
        observed: Observed<'_>,
    ) {
        let partition = &observed.model.shares().partitions[key];
        let reasons: Vec<_> = offsets
            .map(|offset| {
                let attempts = if partition.poison.contains(offset) {
                    FailedAttempts::Poison
                } else if self.with_poison.contains(offset) {
                    FailedAttempts::WithPoison
                } else if self.hidden.contains(offset) && !partition.polled.contains(offset) {
                    FailedAttempts::Hidden
                } else {
                    match trigger {
                        Trigger::Expiry | Trigger::FailedWrite => FailedAttempts::Expired,
                        Trigger::SessionClosed => FailedAttempts::Closed,
                        _ => FailedAttempts::Released,
                    }
                };
                (offset, attempts)
            })
            .collect();
        for run in reasons.chunk_by(|previous, next| previous.1 == next.1) {
            let cause = ShareCause::DeliveryLimit { limit, attempts: run[0].1 };
            let offsets = run[0].0..run[run.len() - 1].0 + 1;
            self.exhausted.push(label(cause, key, offsets, "the delivery limit is reached by", observed));
        }
    }
}

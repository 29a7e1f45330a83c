//! `share-delivers-all`: a share group processes every record.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::Offset;
use plan::trace::TraceEvent;
use state::ranges::{RangeMap, RangeSet};
use state::{EndOfRun, Model, ModelStep, ShareKey, SharePartition};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Scope};
use crate::invariants::share::Changed;
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum DeliveryViolation {
    #[error(
        "the start offset reached {passed}, but no member processed offset {first}, and it has no dead \
         letter"
    )]
    Skipped { passed: Offset, first: Offset },
    #[error("delivery stopped at offset {first}, expected it to reach the high watermark {high_watermark}")]
    Stopped { first: Offset, high_watermark: Offset },
    #[error("offset {from} was processed and has a dead letter, expected only one of these")]
    ProcessedAndDeadLettered { from: Offset },
}

/// From its first start offset on, a share group processes every record, or else an application gives it up and it has its
/// dead letter if the group has a topic for them. A processed record gets no dead letter for reaching the limit. Source:
/// KIP-932, KIP-1191.
#[derive(Debug, Default)]
pub struct DeliversAll {
    /// The event at which the start offset passed records that no member had processed by then.
    passed: VecMap<ShareKey, RangeMap<u64>>,
}

/// Returns the offsets that need nothing further.
fn handled(key: &ShareKey, partition: &SharePartition, end: &EndOfRun, model: &Model) -> RangeSet {
    let mut other_record = RangeSet::default();
    // After a truncation, an offset that was processed may hold another record.
    if let Some((log, values)) =
        end.logs.get(&model.log(key.1).id.partition).zip(model.shares().processed_values.get(&key.0))
        && !model.log(key.1).is_deleted
    {
        let unprocessed = log.iter().filter(|record| !values.contains(record.value.0 as i64));
        for record in unprocessed {
            other_record.insert(record.offset);
        }
    }
    let processed = partition.processed.ranges().flat_map(|range| other_record.gaps(range.start, range.end));
    let has_topic = model.config().share_groups[&key.0].dead_letter_topic().is_some();
    let kept = if has_topic { &partition.dead_letters } else { &partition.rejected };
    let given_up = partition.unprocessable.ranges().flat_map(|range| kept.overlaps(range.start, range.end));
    processed.chain(given_up).map(|(from, to)| from..to).collect()
}

impl DeliversAll {
    fn check(&self, key @ (group, index): &ShareKey, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let log = model.log(*index);
        let none = SharePartition::default();
        let partition = model.shares().partitions.get(key).unwrap_or(&none);
        let is_read_committed = model.config().share_groups[group].is_read_committed();
        let passed = log.committed.end().min(partition.max_start.max(log.start));
        // `failover-reads-all` covers what a moved group had not passed.
        let passed = if model.is_on_other_cluster(group) { passed.min(partition.max_start) } else { passed };
        let to =
            if end.is_final() && !model.is_on_other_cluster(group) { log.committed.end() } else { passed };
        let Some(start) = model.first_share_start(key) else { return };
        let from = log.forks.iter().map(|fork| fork.offsets.start).fold(start, Offset::min);
        findings.count_comparison((to - from).max(0) as u64);
        let anomaly = |kind, offsets: Range<Offset>, problem: DeliveryViolation| {
            let scopes = Scope::of_unread_by(group, *index, offsets.clone(), is_read_committed);
            let problem = Problem::about(format!("share group {group}, {}", log.id.partition), problem);
            ObservedAnomaly::new(kind, scopes, problem)
                .at(*index, offsets)
                .in_group(group)
                .counting_readable(is_read_committed)
                .since(0)
        };
        let times = self.passed.get(key).cloned().unwrap_or_default();
        let handled = handled(key, partition, end, model);
        // A member may still process records that the start offset has passed, unless the run has waited for it.
        let is_final = |offsets: &(Offset, Offset)| {
            end.is_final() || partition.polled.overlaps(offsets.0, offsets.1).is_empty()
        };
        for (range, is_passed) in [(from..passed, true), (from.max(passed)..to, false)] {
            let gaps = handled.gaps(range.start, range.end).into_iter().filter(is_final);
            for (Range { start: from, end: to }, occurred_at) in
                gaps.flat_map(|(from, to)| times.parts(from..to))
            {
                if log.is_deleted && occurred_at.is_none() {
                    continue;
                }
                let Some(first) = log.first_readable(from, to, is_read_committed) else { continue };
                let problem = if is_passed {
                    DeliveryViolation::Skipped { passed, first }
                } else {
                    DeliveryViolation::Stopped { first, high_watermark: range.end }
                };
                findings.anomaly(ObservedAnomaly {
                    is_passed,
                    occurred_at,
                    ..anomaly(AnomalyKind::Unread, first..to, problem)
                });
            }
        }
        let exhausted = partition
            .exhausted
            .ranges()
            .flat_map(|range| partition.dead_letters.overlaps(range.start, range.end));
        for (from, to) in exhausted.flat_map(|(from, to)| partition.processed.overlaps(from, to)) {
            let problem = DeliveryViolation::ProcessedAndDeadLettered { from };
            findings.anomaly(anomaly(AnomalyKind::Duplicate, from..to, problem));
        }
    }
}

impl Check for DeliversAll {
    fn interest(&self) -> Interest {
        Interest::SHARE
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let Some(changed @ Changed { partition, .. }) = &Changed::of(event, model) else { return };
        let Some(group) = model.config().share_groups.get(&changed.key.0) else { return };
        let end = partition.max_start.min(changed.log().committed.end());
        for (from, to) in partition.processed.gaps(model.shares().step.max_start, end) {
            if let Some(first) = changed.log().first_readable(from, to, group.is_read_committed()) {
                self.passed
                    .get_or_insert_with(&changed.key, RangeMap::default)
                    .set(first..to, Some(event.event));
            }
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (group, spec) in &model.config().share_groups {
            let mut partitions = model.shares().partitions.iter().filter(|((id, _), _)| id == group);
            if spec.members.iter().any(|member| member.work.poison.is_some())
                && partitions.all(|(_, member)| member.poison.count() == 0)
            {
                findings.skip(1, "no member processed the poison record: change `poison.at`, or run longer");
            }
            for (log, _) in model.all_logs().filter(|(_, log)| spec.subscribes_to(&log.id.partition.topic)) {
                if !model.awaits_failback(group, &model.log(log).id.partition.topic) {
                    self.check(&(group.clone(), log), end, model, findings);
                }
            }
        }
    }
}

//! Measurements of share groups: redeliveries, concurrent processing, dead letters and waits.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::share::ShareChange;
use broker::trace::Observation;
use plan::HostId;
use plan::history::{HistoryEvent, ShareMemberEvent};
use plan::trace::{EventData, TraceEvent, WorldEvent, offset_runs};
use reports::model::ShareGroup;
use state::commit_times::CommitTimes;
use state::ranges::{RangeMap, RangeSet};
use state::{Model, ShareKey};

#[derive(Debug, Clone, Default)]
struct Deliveries {
    delivered: RangeSet,
    /// The offsets that each member has polled and not finished.
    in_progress: VecMap<HostId, RangeMap<()>>,
    concurrent: RangeSet,
    redeliveries: u64,
    failed_acknowledgements: u64,
    longest_wait_us: u64,
}

impl Deliveries {
    /// Counts a delivery. The records that are not `done` have waited until now.
    fn deliver(
        &mut self,
        log: usize,
        offsets: Range<Offset>,
        done: &RangeSet,
        times: &CommitTimes,
        model: &Model,
    ) {
        let new = self.delivered.gaps(offsets.start, offsets.end);
        self.redeliveries +=
            (offsets.end - offsets.start - new.iter().map(|(from, to)| to - from).sum::<i64>()) as u64;
        self.delivered.insert_range(offsets.start, offsets.end);
        let waiting = done.gaps(offsets.start, offsets.end);
        if let Some(committed) = waiting.first().and_then(|(first, _)| times.get(&log)?.committed_by(*first))
        {
            self.longest_wait_us =
                self.longest_wait_us.max(model.now().saturating_since(committed).as_micros() as u64);
        }
    }

    fn begin(&mut self, member: HostId, offsets: Range<Offset>) {
        let others = self.in_progress.iter().filter(|(other, _)| **other != member);
        for (part, _) in others
            .flat_map(|(_, deliveries)| deliveries.parts(offsets.clone()))
            .filter(|(_, busy)| busy.is_some())
        {
            self.concurrent.insert_range(part.start, part.end);
        }
        self.in_progress.entry(member).or_default().set(offsets, Some(()));
    }
}

#[derive(Debug, Clone, Default)]
pub struct ShareMeter(VecMap<ShareKey, Deliveries>);

impl ShareMeter {
    #[inline]
    pub fn observe(&mut self, event: &TraceEvent, times: &CommitTimes, model: &Model) {
        match (&event.data, event.host) {
            (EventData::Client(HistoryEvent::Share(data)), Some(member)) => {
                self.on_member_event(member, data, times, model)
            }
            (EventData::Node(Observation::Share(share)), _)
                if !model.config().share_groups.contains_key(&share.group) =>
            {
                let (ShareChange::Acquired { records, .. }, Some((key, partition))) =
                    (&share.change, model.share_partition(share))
                else {
                    return;
                };
                let log = key.1;
                let deliveries = self.0.entry(key).or_default();
                for batch in records.iter() {
                    deliveries.deliver(
                        log,
                        batch.first_offset..batch.last_offset + 1,
                        &partition.accepted,
                        times,
                        model,
                    );
                }
            }
            (EventData::World(WorldEvent::Stopped { .. }), Some(host)) => {
                for deliveries in self.0.values_mut() {
                    deliveries.in_progress.remove(&host);
                }
            }
            _ => {}
        }
    }

    fn on_member_event(
        &mut self,
        member: HostId,
        event: &ShareMemberEvent,
        times: &CommitTimes,
        model: &Model,
    ) {
        let Some(key) = event.log().and_then(|log| model.share_key(member, log)) else { return };
        let Some(partition) = model.shares().partitions.get(&key) else { return };
        let log = key.1;
        let deliveries = self.0.entry(key).or_default();
        match event {
            ShareMemberEvent::Polled { records, .. } => {
                for offsets in offset_runs(records) {
                    deliveries.deliver(log, offsets.clone(), &partition.processed, times, model);
                    deliveries.begin(member, offsets);
                }
            }
            ShareMemberEvent::Processed { records, .. } => {
                for offsets in offset_runs(records) {
                    deliveries.in_progress.entry(member).or_default().set(offsets, None);
                }
            }
            ShareMemberEvent::AcknowledgeFailed { count, .. } => deliveries.failed_acknowledgements += count,
            ShareMemberEvent::Assigned { .. }
            | ShareMemberEvent::Hidden { .. }
            | ShareMemberEvent::Acknowledged { .. }
            | ShareMemberEvent::Closing => {}
        }
    }

    pub fn finish(&self, model: &Model) -> BTreeMap<String, ShareGroup> {
        let mut groups: BTreeMap<_, _> =
            model.config().share_groups.keys().map(|id| (id.to_string(), ShareGroup::default())).collect();
        for (key @ (id, log), partition) in model.shares().partitions.iter() {
            let group = groups.entry(id.to_string()).or_default();
            let discarded = partition.rejected.ranges().chain(partition.exhausted.ranges());
            let lacking = discarded.flat_map(|range| partition.dead_letters.gaps(range.start, range.end));
            let unaccepted = lacking.flat_map(|(from, to)| partition.accepted.gaps(from, to));
            let unprocessed = unaccepted.flat_map(|(from, to)| partition.processed.gaps(from, to));
            let dropped: RangeSet = unprocessed.map(|(from, to)| from..to).collect();
            group.accepted += partition.accepted.count();
            group.dead_letters += partition.dead_letters.count();
            group.dropped += dropped.count();
            let log = model.log(*log);
            let start = model.first_share_start(key).unwrap_or(0);
            group.skipped_at_start += log.readable_between(0, start.min(log.committed.end()), false);
            let is_read_committed =
                model.config().share_groups.get(id).is_none_or(|spec| spec.is_read_committed());
            let left =
                partition.completed.gaps(partition.max_start.max(start).max(log.start), log.committed.end());
            if !log.is_deleted {
                for (from, to) in left {
                    group.lag_at_end += log.readable_between(from, to, is_read_committed);
                }
            }
            group.processed_again += partition.processed_again.count();
            group.expired_locks += partition.expired_locks;
            let Some(deliveries) = self.0.get(key) else { continue };
            group.redeliveries += deliveries.redeliveries;
            group.processed_concurrently += deliveries.concurrent.count();
            group.failed_acknowledgements += deliveries.failed_acknowledgements;
            group.longest_wait_us = group.longest_wait_us.max(deliveries.longest_wait_us);
        }
        groups
    }
}

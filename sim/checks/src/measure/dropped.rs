//! Counts records that are gone without an error: left in a producer's buffer, or deleted early by retention.

use broker::ids::Offset;
use broker::tiered::TieredChange;
use broker::time::Duration;
use broker::trace::Observation;
use plan::HostId;
use plan::history::Value;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use reports::model::{DropKind, DroppedRecords};
use reports::time::seconds;
use state::Model;
use state::commit_times::CommitTimes;

use super::micros;

/// The topic, number and reason of the records that one event dropped.
type Found = (String, u64, String);

/// Adds the records that this event drops to the totals by kind and topic.
pub(super) fn count(
    totals: &mut Vec<DroppedRecords>,
    event: &TraceEvent,
    times: &CommitTimes,
    model: &Model,
) {
    let Some(host) = event.host else { return };
    let (kind, found) = match &event.data {
        EventData::World(WorldEvent::BufferLost { values }) => {
            (DropKind::Unsent, unsent(host, values, model))
        }
        EventData::Node(Observation::SegmentsExpired { log, segments }) => {
            let ages: Vec<_> = segments.iter().map(|segment| (segment.end, segment.age_ms)).collect();
            (
                DropKind::ExpiredEarly,
                model.index_of(log).and_then(|log| expired_early(log, &ages, times, model)),
            )
        }
        EventData::Node(Observation::Tiered(tiered)) => {
            let (TieredChange::Expiring { to }, Some(log)) = (&tiered.change, model.index_of(&tiered.log))
            else {
                return;
            };
            (DropKind::ExpiredEarly, expired_early(log, &remote_ages(log, *to, host, model), times, model))
        }
        _ => return,
    };
    let Some((topic, count, reason)) = found else { return };
    match totals.iter_mut().find(|total| total.kind == kind && total.topic == topic) {
        Some(total) => total.count += count,
        None => {
            let t_us = event.at.0;
            let event = event.event;
            let node = model.name(host);
            totals.push(DroppedRecords { kind, topic, count, t_us, event, node, reason });
        }
    }
}

fn unsent(host: HostId, values: &[Value], model: &Model) -> Option<Found> {
    let producer = model.config().producer_of(*values.first()?)?;
    let name = model.name(host);
    let linger = producer.limits.linger.as_millis();
    let reason = match model.logs_of(&producer.topic).find(|log| !log.is_deleted && !model.is_writable(log)) {
        Some(log) => format!("{name} ended without a flush while {} accepted no writes", log.id.partition),
        None => format!("{name} ended without a flush (linger.ms={linger})"),
    };
    Some((producer.topic.clone(), values.len() as u64, reason))
}

/// Returns the end and the age in milliseconds of each remote segment that a broker expires, in order.
fn remote_ages(log: usize, to: Offset, host: HostId, model: &Model) -> Vec<(Offset, i64)> {
    let log = model.log(log);
    let mut ages = Vec::new();
    for segment in log.remote.segments.values().map(|uploaded| &uploaded.segment) {
        if (log.start + 1..=to).contains(&segment.offsets.end) {
            ages.push((segment.offsets.end, model.wall_clock_ms(host) - segment.max_timestamp));
        }
    }
    ages.sort_unstable();
    ages
}

/// Finds the records that expire by age less than half of `retention.ms` after they were committed. Only the
/// first replica to delete a record counts.
fn expired_early(
    index: usize,
    segments: &[(Offset, i64)],
    times: &CommitTimes,
    model: &Model,
) -> Option<Found> {
    let log = model.log(index);
    let now = model.now();
    let topic = &log.id.partition.topic;
    let ms =
        model.topic_configs(topic).iter().map(|config| config.retention_ms).filter(|ms| *ms >= 0).min()?;
    let end: Offset = segments.iter().take_while(|(_, age_ms)| *age_ms > ms).last()?.0;
    let (start, committed) =
        times.get(&index)?.first_younger_than(Duration::from_millis(ms as u64 / 2), now)?;
    let start = start.max(log.start);
    let count = if start < end { log.readable_between(start, end, false) } else { 0 };
    let reason = format!(
        "they were committed at most {} earlier, but by the broker's clock their timestamps were older than \
         retention.ms={ms}",
        seconds(micros(now - committed))
    );
    if count == 0 {
        return None;
    }
    Some((topic.to_string(), count, reason))
}

//! Finds when a stream application processed the records behind an incorrect result.

use std::collections::BTreeMap;
use std::ops::Range;

use state::ranges::RangeSet;
use state::{EndOfRun, Model};
use streams::reference::Difference;
use streams::value::Millis;

use super::partitions;

/// For each timestamp, the event ranges from the append of each record with that timestamp to its last
/// delivery or commit. A result has the timestamp of its input, which links the two. Empty if records were
/// compacted away or a topic was re-created.
#[derive(Debug, Default)]
pub(super) struct ProcessingHistory(BTreeMap<Millis, Vec<Range<i64>>>);

impl ProcessingHistory {
    pub(super) fn new(name: &str, end: &EndOfRun, model: &Model) -> ProcessingHistory {
        let (spec, mut history) = (&model.config().streams[name], ProcessingHistory::default());
        for (id, topic) in spec.topology.topics.iter().enumerate() {
            for partition in partitions(spec, id, end) {
                let Some((index, log)) = model.log_of(partition).map(|index| (index, model.log(index)))
                else {
                    continue;
                };
                if log.compacted.end > 0 || model.deleted_logs(partition).next().is_some() {
                    return ProcessingHistory::default();
                }
                let spans = model.activity(name, index).map(|activity| activity.spans()).unwrap_or_default();
                for (offset, _, raw) in &end.contents[partition] {
                    let timestamp = topic.codec.decode(raw).map_or(raw.timestamp, |record| record.timestamp);
                    history
                        .0
                        .entry(timestamp)
                        .or_default()
                        .extend(spans.get(*offset as usize).cloned().flatten());
                }
            }
        }
        history
    }

    /// Returns the ranges of trace event numbers in which a wrong result may have been computed, or the whole
    /// run if that is unknown.
    pub(super) fn spans(&self, difference: &Difference) -> Vec<Range<i64>> {
        let mut events = RangeSet::default();
        let known = difference.timestamps.iter().flatten().filter_map(|timestamp| self.0.get(timestamp));
        known.flatten().for_each(|span| events.insert_range(span.start, span.end));
        if events.end() == 0 {
            events.insert_range(0, i64::MAX);
        }
        events.ranges().collect()
    }
}

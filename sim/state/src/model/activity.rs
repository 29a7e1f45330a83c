//! When stream applications worked on each record of their topics.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::trace::{AppendRole, Observation};
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent};

use super::{Model, Step};

/// The trace events at which the offsets of one log were appended, or were read or committed by one stream
/// application.
#[derive(Debug, Clone, Default)]
pub struct Activity {
    /// Offsets that a leader appended or that the application received or committed, each with the event,
    /// oldest first.
    accesses: Vec<(Range<Offset>, u64)>,
    /// The last offset that the application committed.
    committed: Offset,
}

impl Activity {
    /// Returns the range of trace event numbers in which any of these offsets was appended, read or
    /// committed.
    pub fn span(&self, offsets: &Range<Offset>) -> Option<Range<i64>> {
        let overlapping =
            self.accesses.iter().filter(|(own, _)| own.start < offsets.end && offsets.start < own.end);
        let mut events = overlapping.map(|(_, event)| *event as i64);
        let first = events.next()?;
        Some(first..events.next_back().unwrap_or(first) + 1)
    }

    /// Returns the [span](Activity::span) of each single offset, indexed by offset.
    pub fn spans(&self) -> Vec<Option<Range<i64>>> {
        let end = self.accesses.iter().map(|(offsets, _)| offsets.end).max().unwrap_or(0);
        let mut spans = vec![None; end as usize];
        for (offsets, event) in &self.accesses {
            for span in &mut spans[offsets.start as usize..offsets.end as usize] {
                span.get_or_insert(*event as i64..0).end = *event as i64 + 1;
            }
        }
        spans
    }

    /// Returns the last offset that the application committed.
    pub fn committed(&self) -> Offset {
        self.committed
    }

    fn add(&mut self, offsets: Range<Offset>, event: &TraceEvent) {
        self.accesses.extend((!offsets.is_empty()).then_some((offsets, event.event)));
    }
}

/// The activity of stream applications, by application and log.
#[derive(Debug, Clone, Default)]
pub(super) struct Activities(VecMap<String, VecMap<usize, Activity>>);

impl Activities {
    fn of(&mut self, application: &str, log: usize) -> &mut Activity {
        self.0.entry(application.to_owned()).or_default().entry(log).or_default()
    }
}

impl Model {
    /// Returns what a stream application did with a log of one of its topics.
    pub fn activity(&self, application: &str, log: usize) -> Option<&Activity> {
        self.activities.0.get(application)?.get(&log)
    }

    pub(super) fn record_activity(&mut self, event: &TraceEvent, step: &Step) {
        let Model { config, activities, newest, .. } = self;
        match (&event.data, config.stream_of(event)) {
            (EventData::Node(Observation::Appended { log, role: AppendRole::Leader(_), batch }), _) => {
                let users = config
                    .streams
                    .iter()
                    .filter(|(_, one)| one.topology.find(&log.partition.topic).is_some());
                for (name, log) in users.filter_map(|(name, _)| Some((name, step.log?))) {
                    activities.of(name, log).add(batch.base_offset..batch.last_offset + 1, event);
                }
            }
            (EventData::Client(HistoryEvent::Polled { partition, records }), Some((name, _))) => {
                if let (Some(log), Some(first), Some(last)) =
                    (newest.get(partition), records.first(), records.last())
                {
                    activities.of(name, *log).add(first.0..last.0 + 1, event);
                }
            }
            (EventData::Client(HistoryEvent::OffsetsCommitted { offsets, .. }), Some((name, _))) => {
                for (log, offset) in
                    offsets.iter().filter_map(|(one, offset)| Some((newest.get(one)?, *offset)))
                {
                    let activity = activities.of(name, *log);
                    let before = std::mem::replace(&mut activity.committed, offset);
                    activity.add(before..offset, event);
                }
            }
            _ => {}
        }
    }
}

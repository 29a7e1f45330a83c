//! The model of a reader: its position in each partition, the time for which records wait there, and its lag.
//!
//! | file | contents |
//! |---|---|
//! | `planned.rs` | the settings of each kind of reader |
//! | `reader.rs` | the positions and stalls of one reader |
//! | `events.rs` | the events that move each kind of reader |
//! | `cursor.rs` | an offset, and the time since which records wait at it |
//! | `lag.rs` | the maximum and the samples of a reader's lag |

mod cursor;
mod events;
mod lag;
mod planned;
mod reader;

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::history::{ExternalEvent, HistoryEvent};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::dense_map::slot;
use state::{Model, ModelStep};

use super::MeterObserver;
pub use cursor::{Cursor, Wait};
pub use planned::PlannedReader;
pub use reader::{GRACE, MIN_STALL, MeasuredReader, ReaderProgress, Stalled};

/// The interval at which the waits are examined. The start and the end of a stall are exact.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The readers of a cluster.
#[derive(Debug, Clone, Default)]
pub struct Readers {
    /// The readers, in the order of their start.
    pub all: Vec<MeasuredReader>,
    /// The index in `all` for each client.
    pub indexes: VecMap<HostId, usize>,
    /// When the waits were last examined.
    pub sampled_at: Instant,
    /// By log, the indexes of its readers. An entry is computed on demand, and all are discarded when a subscription may change.
    of_logs: Vec<Option<Vec<usize>>>,
    /// Whether a reader may have stalls that have not been reported.
    may_have_stalls: bool,
}

impl Readers {
    /// Returns whether an event at this time takes a sample.
    pub fn is_sample_due(&self, now: Instant) -> bool {
        now >= self.sampled_at + SAMPLE_INTERVAL
    }

    /// Ends the waits for records that can no longer be read. Call it before [`Self::observe`].
    pub(super) fn cancel_waits(&mut self, step: &ModelStep, model: &Model) {
        if step.topic_deletion.is_some() {
            for reader in &mut self.all {
                reader.on_topic_deleted(model);
            }
        }
        if self.is_sample_due(model.now()) {
            self.sampled_at = model.now();
            self.may_have_stalls = true;
            for reader in &mut self.all {
                reader.cancel_waits(model);
            }
        }
    }

    /// Processes one event.
    pub(super) fn observe(&mut self, event: &TraceEvent, model: &Model) {
        match &event.data {
            EventData::Client(HistoryEvent::External(_))
            | EventData::Node(Observation::Share(_))
            | EventData::World(WorldEvent::GroupMoved { .. } | WorldEvent::Started { .. }) => {
                self.of_logs.clear();
                self.may_have_stalls = true;
                self.on_subscribing_event(event, model);
            }
            EventData::Client(data) => {
                if let Some(host) = event.host
                    && let Some(index) = self.indexes.get(&host)
                {
                    let reader = &mut self.all[*index];
                    reader.observe(host, data, model);
                    self.may_have_stalls |= !reader.ended.is_empty();
                }
            }
            _ => {}
        }
    }

    /// Processes an event that can add a reader or change what it reads.
    fn on_subscribing_event(&mut self, event: &TraceEvent, model: &Model) -> Option<()> {
        if let EventData::World(WorldEvent::GroupMoved { group }) = &event.data {
            self.all.iter_mut().find(|reader| reader.planned.group.as_ref() == Some(group))?.leave(model);
        }
        let host = event.host?;
        match &event.data {
            EventData::Client(HistoryEvent::External(ExternalEvent::Joining { group, .. })) => {
                _ = self.of_group(group, false, model)
            }
            EventData::Client(HistoryEvent::External(data)) => {
                for reader in &mut self.all {
                    reader.on_external_event(data, model);
                }
            }
            EventData::Node(Observation::Share(share)) => {
                self.of_group(&share.group, true, model).on_share_event(share, model)?
            }
            EventData::World(WorldEvent::Started { .. }) if !self.indexes.contains_key(&host) => {
                self.start(PlannedReader::of(host, model.config())?, model);
            }
            EventData::World(WorldEvent::Started { .. }) if self.all[self.indexes[&host]].is_away => {
                let planned = PlannedReader::of(host, model.config())?;
                // A member that restarts at the moment of a failover does not bring its group back.
                if !model.is_on_other_cluster(planned.group.as_ref()?) {
                    self.all[self.indexes[&host]].arrive(planned, model);
                }
            }
            _ => {}
        }
        Some(())
    }

    /// Adds a reader that starts now, and returns its index.
    fn start(&mut self, planned: PlannedReader, model: &Model) -> usize {
        let index = self.all.len();
        self.indexes.extend(planned.hosts.iter().map(|host| (*host, index)));
        self.all.push(MeasuredReader::start(index, planned, model));
        index
    }

    /// Returns the reader of a group. One that is not known yet has been started by an external client.
    fn of_group(&mut self, id: &str, is_share_group: bool, model: &Model) -> &mut MeasuredReader {
        let existing = self.all.iter().position(|reader| reader.planned.group.as_deref() == Some(id));
        let index = existing.unwrap_or_else(|| {
            self.start(PlannedReader::of_any_group(id, is_share_group, model.config()), model)
        });
        &mut self.all[index]
    }

    /// Passes the stalls that have just ended to an observer.
    pub(super) fn report_stalls(&mut self, observer: &mut dyn MeterObserver, model: &Model) {
        if !std::mem::take(&mut self.may_have_stalls) {
            return;
        }
        for reader in &mut self.all {
            for stall in &reader.ended {
                observer.on_stall(reader, stall, model);
            }
            reader.ended.clear();
        }
    }

    /// Records that the committed records of a log have changed. `lost_from` is the first offset that was lost.
    pub(super) fn on_log_changed(&mut self, log: usize, lost_from: Option<Offset>, model: &Model) {
        let indexes = slot(&mut self.of_logs, log).get_or_insert_with(|| {
            self.all.iter().filter(|reader| reader.reads(log, model)).map(|reader| reader.index).collect()
        });
        for index in indexes {
            let reader = &mut self.all[*index];
            if let Some(from) = lost_from {
                reader.on_records_lost(log, from);
            }
            reader.refresh(log, model);
        }
    }

    /// Ends the run at this time.
    pub(super) fn finish(&mut self, now: Instant, model: &Model) -> Vec<ReaderProgress> {
        self.may_have_stalls = true;
        self.all.iter_mut().map(|reader| reader.finish(now, model)).collect()
    }
}

//! Measures the progress of consumers: stalls while records wait, their reasons, and lag.
//!
//! | file | contents |
//! |---|---|
//! | `reader.rs` | the state of one group, or of one consumer without a group |
//! | `cursor.rs` | an offset, and the time since which records wait at it |
//! | `reason.rs`, `diagnosis.rs`, `text.rs` | why a reader does not advance: the conditions, their detection, their text |
//! | `advice.rs` | what shortens a stall |
//! | `stalls.rs` | the stalls that a report shows |
//! | `lag.rs` | the maximum and the samples of a group's lag |

mod advice;
mod cursor;
mod diagnosis;
mod lag;
mod reader;
mod reason;
mod stalls;
#[cfg(test)]
mod tests;
mod text;

use broker::collections::VecMap;
use broker::tiered::TieredChange;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use reports::model::Group;
use scenarios::model::FaultType;
use state::outline::Traffic;
use state::{Model, Step};

use super::Measurements;
use super::commit_times::CommitTimes;
use diagnosis::NetworkFaults;
use reader::Reader;

/// The interval at which the reasons for waits are sampled. The start and the end of a stall are exact.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The fault types that delay a client's requests until they are healed.
const NETWORK_FAULTS: [FaultType; 3] = [FaultType::Partition, FaultType::Link, FaultType::Hold];

/// The collector of the progress of every reader.
#[derive(Debug, Clone, Default)]
pub(super) struct ProgressMeter {
    readers: Vec<Reader>,
    /// The index in `readers` for each client.
    indexes: VecMap<HostId, usize>,
    faults: NetworkFaults,
    sampled_at: Instant,
}

impl ProgressMeter {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, step: &Step, times: &CommitTimes, model: &Model) {
        if step.topic_deletion.is_some() {
            self.readers.iter_mut().for_each(|reader| reader.on_topic_deleted(model));
        }
        if self.is_sample_due(event.at) {
            let elapsed = event.at - std::mem::replace(&mut self.sampled_at, event.at);
            self.readers.iter_mut().for_each(|reader| reader.sample(elapsed, times, &self.faults, model));
        }
        match (&event.data, event.host) {
            (EventData::Client(data), Some(host)) => {
                if let Some(index) = self.indexes.get(&host) {
                    self.readers[*index].observe(event.event, host, data, model);
                }
            }
            (EventData::Node(Observation::SessionExpired { group }), _) => {
                let own = self.readers.iter_mut().filter(|reader| reader.group.as_deref() == Some(&**group));
                own.for_each(|reader| reader.session_expired_at = Some(event.at));
            }
            (EventData::Node(Observation::Tiered(tiered)), _) => {
                if let (TieredChange::ReadFailed { client_id, timeout, .. }, Some(log)) =
                    (&tiered.change, step.log)
                {
                    self.readers
                        .iter_mut()
                        .for_each(|one| one.on_failed_remote_read(log, client_id, *timeout, model));
                }
            }
            (EventData::World(WorldEvent::Started { .. }), Some(host)) => match self.indexes.get(&host) {
                Some(index) => self.readers[*index].on_restart(host, event.at),
                None => self.on_first_start(host, model),
            },
            (EventData::World(WorldEvent::FaultFired { id, n, kind, what, targets }), _)
                if NETWORK_FAULTS.contains(kind)
                    && model.config().outline.may_affect(id, Traffic::Clients) =>
            {
                self.faults.insert((id.clone(), *n), (targets.clone(), what.clone()));
            }
            (EventData::World(WorldEvent::FaultHealed { id, n }), _) => {
                _ = self.faults.remove(&(id.clone(), *n))
            }
            _ => {}
        }
    }

    /// Returns whether an event at this time takes a sample.
    pub fn is_sample_due(&self, now: Instant) -> bool {
        now >= self.sampled_at + SAMPLE_INTERVAL
    }

    /// Records that the committed records of a log have changed. `lost_from` is the first offset that was lost.
    pub fn on_log_changed(&mut self, log: usize, lost_from: Option<i64>, model: &Model) {
        for reader in &mut self.readers {
            lost_from.into_iter().for_each(|from| reader.on_records_lost(log, from));
            reader.refresh(log, model);
        }
    }

    fn on_first_start(&mut self, host: HostId, model: &Model) {
        let config = model.config();
        let consumer = config.consumers.iter().find(|one| one.host == host && !one.is_verifier);
        let reader = match (config.group_of(host), consumer) {
            (Some(id), _) => Reader::of_group(id, &config.groups[id], model),
            (None, Some(consumer)) => Reader::of_consumer(consumer, model),
            (None, None) => return,
        };
        self.indexes.extend(reader.hosts.iter().map(|host| (*host, self.readers.len())));
        self.readers.push(reader);
    }

    /// Ends the run. A stall of a consumer without a group counts as a read outage of its partition.
    pub fn finish(self, measured: &mut Measurements, now: Instant, model: &Model) {
        for reader in self.readers {
            if let Some(id) = reader.group.clone() {
                let group = measured.groups.entry(id).or_default();
                measured.symptoms.extend(reader.finish(group, now, &self.faults, model));
                continue;
            }
            let mut alone = Group::default();
            reader.finish(&mut alone, now, &self.faults, model);
            for stall in alone.stalls {
                let (time, known) =
                    (stall.duration_us(), measured.availability.entry(stall.partition).or_default());
                let is_same_outage = (known.unreadable_from_us
                    ..known.unreadable_from_us + known.unreadable_us)
                    .contains(&stall.from_us);
                if time > known.unreadable_us {
                    (known.unreadable_from_us, known.unreadable_us) = (stall.from_us, time);
                    known.is_unreadable_at_end = !stall.is_resolved;
                    known.unreadable_reason = stall.reason;
                } else if is_same_outage
                    && time > known.unreadable_us / 2
                    && known.unreadable_reason.is_none()
                {
                    known.unreadable_reason = stall.reason;
                }
            }
        }
    }
}

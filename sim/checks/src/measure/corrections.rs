//! The outages that are added or removed at the end of the run.

use broker::time::{Duration, Instant};
use plan::history::Acks;
use reports::model::WaitReason;
use reports::model::{Availability, Window};
use state::{Model, partition_name};

use super::Measurements;
use crate::causes::outages::{Outages, main_cause};
use crate::causes::write_wait::WriteWait;

/// The shortest wait for a broker that is reported as an outage. Source: ours.
const MIN_WAIT: Duration = Duration::from_secs(2);

/// The time by which a read outage must exceed every write outage to be a separate one. Source: ours.
const MIN_EXCESS: Duration = Duration::from_secs(5);

impl Measurements {
    /// Removes the waits that had not ended at this time. No later event was observed, so their lengths are unknown.
    pub fn remove_open_waits(&mut self, at: Instant) {
        for partition in self.availability.values_mut() {
            partition.windows.retain(|window| window.to_us <= at.0);
            if partition.unreadable_from_us + partition.unreadable_us > at.0 {
                partition.unreadable_us = 0;
                partition.unreadable_reason = None;
                partition.is_unreadable_at_end = false;
            }
        }
        for reader in &mut self.readers {
            reader.stalls.retain(|stall| stall.to_us <= at.0);
        }
        for group in self.share_groups.values_mut() {
            group.stalls.retain(|stall| stall.to_us <= at.0);
        }
        for group in self.groups.values_mut() {
            group.stalls.retain(|stall| stall.to_us <= at.0);
        }
    }

    /// Adds the outages of producers that could not connect, and so sent no record by which an outage is measured.
    /// Removes the read outages that no application had.
    pub(crate) fn correct_outages(&mut self, outages: &Outages, model: &Model) {
        self.add_producer_waits(outages, model);
        let config = model.config();
        for (index, log) in model.all_logs() {
            let topic = &*log.id.partition.topic;
            if model.log_of(&log.id.partition) != Some(index) || config.has_consumer_of(topic) {
                continue;
            }
            let Some(partition) = self.availability.get_mut(&partition_name(&log.id.partition)) else {
                continue;
            };
            // Only a restoration reads a changelog, so the time between two reads says nothing.
            let is_changelog = config.streams.values().any(|stream| stream.is_changelog(topic));
            // With `acks=0`, no write waits, so only the reads show an outage of the cluster.
            let mut writers = config.producers.iter().filter(|producer| producer.topic == topic);
            let is_of_cluster = stopped_high_watermark(index, partition, outages).is_some()
                || writers.all(|producer| producer.acks == Acks::None)
                    && read_outage_reason(index, partition, outages).is_some();
            // The stalls of the groups say what the application saw.
            let is_of_verifier =
                config.is_read_by_groups(topic) && has_separate_read_outage(partition) && !is_of_cluster;
            if is_changelog || is_of_verifier {
                partition.unreadable_us = 0;
                partition.unreadable_from_us = 0;
                partition.unreadable_reason = None;
                partition.is_unreadable_at_end = false;
            }
        }
    }

    fn add_producer_waits(&mut self, outages: &Outages, model: &Model) {
        for producer in &model.config().producers {
            let name = model.name(producer.host);
            let partitions = || model.logs_of(&producer.topic).map(|log| partition_name(&log.id.partition));
            for (from, to) in outages.bootstrap_waits.periods(producer.host, model.now()) {
                let covers = |window: &Window| {
                    let overlap = window.to_us.min(to.0).saturating_sub(window.from_us.max(from.0));
                    window.producer.as_ref().is_none_or(|affected| *affected == name)
                        && overlap * 2 >= to.0 - from.0
                };
                let mut measured = partitions().filter_map(|partition| self.availability.get(&partition));
                if to - from < MIN_WAIT
                    || measured.any(|availability| availability.windows.iter().any(covers))
                {
                    continue;
                }
                let window = Window {
                    from_us: from.0,
                    to_us: to.0,
                    producer: Some(name.clone()),
                    ..Window::default()
                };
                for partition in partitions() {
                    self.availability.entry(partition).or_default().windows.push(window.clone());
                }
            }
        }
    }
}

fn has_separate_read_outage(partition: &Availability) -> bool {
    let writes = partition.windows.iter().map(|window| window.to_us - window.from_us).max();
    partition.unreadable_us >= writes.unwrap_or(0) + super::micros(MIN_EXCESS)
}

/// Returns what stopped the high watermark of a log during its read outage, if nothing else accounts for that.
pub fn stopped_high_watermark(log: usize, partition: &Availability, outages: &Outages) -> Option<WriteWait> {
    read_outage_reason(log, partition, outages).filter(|root| {
        matches!(
            root.reason(),
            WaitReason::BelowMinIsr | WaitReason::FollowerUnreachable | WaitReason::SlowReplication
        )
    })
}

fn read_outage_reason(log: usize, partition: &Availability, outages: &Outages) -> Option<WriteWait> {
    if !has_separate_read_outage(partition) || partition.unreadable_reason.is_some() {
        return None;
    }
    let from = Instant(partition.unreadable_from_us);
    let length = Duration::from_micros(partition.unreadable_us);
    main_cause(&outages.durations([log], (from, from + length), true), length * 2)
}

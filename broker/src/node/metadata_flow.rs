//! What the quorum commits, on its way to the controller and the broker; and the snapshots that come back (KIP-630).

use rand_chacha::ChaCha8Rng;

use super::node::Node;
use crate::config::Delay;
use crate::io::Disk;
use crate::metadata::{CommittedBatch, MetadataImage, MetadataSnapshot};
use crate::time::Instant;
use crate::trace::Observation;

/// A node says what its metadata add up to whenever it applies a multiple of this many records, at least.
const DIGEST_INTERVAL: i64 = 256;

/// Does the batch reach to, or over, an offset at which every node says what its metadata add up to? A digest costs as
/// much as there are partitions, so at least as many records lie between two of them. The same on every node, since
/// equal offsets mean equal images.
fn is_milestone(batch: &CommittedBatch, partitions: usize) -> bool {
    let interval = DIGEST_INTERVAL.max(partitions.next_power_of_two() as i64);
    batch.base_offset / interval != (batch.last_offset + 1) / interval
}

/// Committed batches that a broker has not come to yet. Brokers take different times over them, so that a follower may know a new
/// leader before that one does, be refused, and pause for `replica.fetch.backoff.ms`. Source: the event queue of `MetadataLoader`.
pub(super) struct Backlog {
    batches: Vec<CommittedBatch>,
    pub due_at: Option<Instant>,
    delay: Delay,
    rng: ChaCha8Rng,
}

impl Backlog {
    pub fn new(delay: Delay, rng: ChaCha8Rng) -> Backlog {
        Backlog { batches: Vec::new(), due_at: None, delay, rng }
    }

    fn push(&mut self, batch: CommittedBatch, now: Instant) {
        self.batches.push(batch);
        self.due_at.get_or_insert_with(|| now + self.delay.draw(&mut self.rng));
    }

    pub fn is_due(&self, now: Instant) -> bool {
        self.due_at.is_some_and(|at| at <= now)
    }

    fn take(&mut self) -> Vec<CommittedBatch> {
        self.due_at = None;
        std::mem::take(&mut self.batches)
    }
}

impl Node {
    /// Hands a committed batch to the controller, and to the broker as soon as it comes to it.
    pub(super) fn committed(&mut self, batch: CommittedBatch, now: Instant, disk: &mut dyn Disk) {
        if let Some(controller) = &mut self.controller {
            controller.committed(&batch, now, &mut self.outbox);
            self.applied(&batch, now, disk);
        }
        if let Some(broker) = &mut self.broker {
            broker.backlog.push(batch, now);
            if broker.backlog.is_due(now) {
                self.load_backlog(now, disk);
            }
        }
    }

    /// The broker loads all that waits.
    pub(super) fn load_backlog(&mut self, now: Instant, disk: &mut dyn Disk) {
        for batch in self.broker.as_mut().map(|broker| broker.backlog.take()).unwrap_or_default() {
            if let Some(Err(reason)) = self.broker.as_mut().map(|broker| broker.load(&batch)) {
                return self.outbox.halt(reason);
            }
            if self.controller.is_none() {
                self.applied(&batch, now, disk);
            }
        }
    }

    /// The node's image has this batch in it: says its digest and writes a snapshot, each if it is due.
    fn applied(&mut self, batch: &CommittedBatch, now: Instant, disk: &mut dyn Disk) {
        let is_due = |image: &&MetadataImage| is_milestone(batch, image.partition_count());
        if let Some(digest) = self.image().filter(is_due).map(MetadataImage::digest) {
            self.outbox.fact(Observation::MetadataApplied { offset: batch.last_offset + 1, digest });
        }
        if self.raft.wants_snapshot(now)
            && let Some(snapshot) = self.image().map(|image| image.to_snapshot())
        {
            self.raft.write_snapshot(snapshot, now, disk, &mut self.outbox);
        }
    }

    /// The broker acts upon what it has loaded.
    pub(super) fn publish(&mut self, now: Instant, disk: &mut dyn Disk) {
        if let Some(broker) = &mut self.broker {
            broker.publish(now, disk, &mut self.outbox);
        }
    }

    /// A snapshot takes the place of everything that was applied so far.
    pub(super) fn snapshot_loaded(&mut self, snapshot: &MetadataSnapshot, now: Instant, disk: &mut dyn Disk) {
        self.load_backlog(now, disk);
        if let Some(controller) = &mut self.controller {
            controller.load_snapshot(snapshot, now, &mut self.outbox);
        }
        if let Some(broker) = &mut self.broker
            && let Err(reason) = broker.load_snapshot(snapshot, now, disk, &mut self.outbox)
        {
            self.outbox.halt(reason);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn milestones_are_where_a_multiple_is_reached() {
        let of = |partitions, base_offset, last_offset| {
            is_milestone(&CommittedBatch { base_offset, last_offset, epoch: 1, records: vec![] }, partitions)
        };
        let is = |base_offset, last_offset| of(3, base_offset, last_offset);
        assert!(!is(0, 254) && is(0, 255) && is(255, 255) && is(200, 300));
        assert!(!is(256, 256) && !is(257, 510) && is(257, 511));
        assert!(!of(1_000, 257, 511) && of(1_000, 257, 1_023));
    }
}

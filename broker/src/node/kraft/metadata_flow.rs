//! Passes committed metadata from Raft to the controller and the broker, and writes and loads snapshots
//! (KIP-630).

use rand_chacha::ChaCha8Rng;

use super::KRaftPlane;
use crate::config::Delay;
use crate::metadata::{CommittedBatch, MetadataImage, MetadataSnapshot};
use crate::node::control_plane::Context;
use crate::time::Instant;
use crate::trace::Observation;

/// The minimum number of metadata records between two reports of a node's metadata digest.
const DIGEST_INTERVAL: i64 = 256;

/// Returns whether the batch reaches or crosses an offset at which every node reports its metadata digest.
/// The cost of a digest grows with the number of partitions, so the interval is at least that many records.
/// All nodes choose the same offsets, because equal offsets mean equal images.
fn is_digest_due(batch: &CommittedBatch, partitions: usize) -> bool {
    let interval = DIGEST_INTERVAL.max(partitions.next_power_of_two() as i64);
    batch.base_offset / interval != (batch.last_offset + 1) / interval
}

/// Committed batches that the broker has not loaded yet. The delay varies between brokers, so a follower may
/// learn of a new leader before that leader does, get an error, and pause for `replica.fetch.backoff.ms`.
/// Source: the event queue of `MetadataLoader`.
pub(super) struct MetadataBacklog {
    batches: Vec<CommittedBatch>,
    pub due_at: Option<Instant>,
    delay: Delay,
    rng: ChaCha8Rng,
}

impl MetadataBacklog {
    pub fn new(delay: Delay, rng: ChaCha8Rng) -> MetadataBacklog {
        MetadataBacklog { batches: Vec::new(), due_at: None, delay, rng }
    }

    fn push(&mut self, batch: CommittedBatch, now: Instant) {
        self.batches.push(batch);
        self.due_at.get_or_insert_with(|| now + self.delay.sample(&mut self.rng));
    }

    pub fn is_due(&self, now: Instant) -> bool {
        self.due_at.is_some_and(|at| at <= now)
    }

    fn take(&mut self) -> Vec<CommittedBatch> {
        self.due_at = None;
        std::mem::take(&mut self.batches)
    }
}

impl KRaftPlane {
    /// Passes a committed batch to the controller immediately, and to the broker after its loading delay.
    pub(super) fn on_batch_committed(&mut self, batch: CommittedBatch, cx: &mut Context<'_>) {
        if let Some(controller) = &mut self.controller {
            controller.handle_commit(&batch, cx.now, cx.out);
            self.on_batch_applied(&batch, cx);
        }
        if let Some(driver) = &mut self.driver {
            driver.on_commit(&batch);
        }
        if let Some(link) = &mut self.link {
            link.backlog.push(batch, cx.now);
            if link.backlog.is_due(cx.now) {
                self.load_backlog(cx);
            }
        }
    }

    /// Loads all batches in the backlog into the broker's image.
    pub(super) fn load_backlog(&mut self, cx: &mut Context<'_>) {
        for batch in self.link.as_mut().map(|link| link.backlog.take()).unwrap_or_default() {
            if let (Some(link), Some(broker)) = (&mut self.link, &mut cx.broker)
                && let Err(reason) = link.load(&batch, broker)
            {
                return cx.out.halt(reason);
            }
            if self.controller.is_none() {
                self.on_batch_applied(&batch, cx);
            }
        }
    }

    /// Reports the metadata digest and writes a snapshot, if either is due after applying `batch`.
    fn on_batch_applied(&mut self, batch: &CommittedBatch, cx: &mut Context<'_>) {
        let is_due = |image: &&MetadataImage| is_digest_due(batch, image.partition_count());
        if let Some(digest) = self.image(cx).filter(is_due).map(MetadataImage::digest) {
            cx.out.emit(Observation::MetadataApplied { offset: batch.last_offset + 1, digest });
        }
        if self.raft.is_snapshot_due(cx.now)
            && let Some(snapshot) = self.image(cx).map(|image| image.to_snapshot())
        {
            self.raft.write_snapshot(snapshot, cx.now, cx.disk, cx.out);
        }
    }

    /// Replaces the controller's and the broker's images with a snapshot.
    pub(super) fn snapshot_loaded(&mut self, snapshot: &MetadataSnapshot, cx: &mut Context<'_>) {
        self.load_backlog(cx);
        if let Some(controller) = &mut self.controller {
            controller.load_snapshot(snapshot, cx.now, cx.out);
        }
        self.with_link(cx, |link, broker, now, disk, out| {
            link.load_snapshot(snapshot, broker, now, disk, out)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_is_due_at_each_multiple_of_the_interval() {
        let of = |partitions, base_offset, last_offset| {
            is_digest_due(
                &CommittedBatch { timestamp_ms: 0, base_offset, last_offset, epoch: 1, records: vec![] },
                partitions,
            )
        };
        let is = |base_offset, last_offset| of(3, base_offset, last_offset);
        assert!(!is(0, 254) && is(0, 255) && is(255, 255) && is(200, 300));
        assert!(!is(256, 256) && !is(257, 510) && is(257, 511));
        assert!(!of(1_000, 257, 511) && of(1_000, 257, 1_023));
    }
}

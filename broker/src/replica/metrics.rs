//! The metrics of a broker's partitions.

use super::isr::Isr;
use super::partition::IsrOutcome;
use super::partitions::Partitions;
use crate::metadata::MetadataImage;
use crate::metrics::{Metric, Scrape, Subject};

/// The results of the ISR changes that this broker has proposed. As in Kafka, a change is not counted if its metadata
/// record arrives before the response.
#[derive(Debug, Default)]
pub(super) struct IsrChanges {
    shrinks: u64,
    expands: u64,
    failures: u64,
}

impl IsrChanges {
    /// Counts the response to a proposal.
    pub fn count(&mut self, is_shrink: bool, outcome: IsrOutcome) {
        match outcome {
            IsrOutcome::Committed if is_shrink => self.shrinks += 1,
            IsrOutcome::Committed => self.expands += 1,
            IsrOutcome::RolledBack | IsrOutcome::StaysPending | IsrOutcome::Retry => self.failures += 1,
            IsrOutcome::Ignored => {}
        }
    }

    pub fn scrape(&self, scrape: &mut Scrape) {
        scrape.add(Metric::IsrShrinks, self.shrinks);
        scrape.add(Metric::IsrExpands, self.expands);
        scrape.add(Metric::FailedIsrUpdates, self.failures);
    }
}

impl Isr {
    /// Returns whether a shrink is in flight.
    pub(super) fn is_shrinking(&self) -> bool {
        matches!(self, Isr::PendingShrink { .. })
    }
}

/// Adds the gauges of each partition, and their sums.
pub(super) fn scrape_partitions(partitions: &Partitions, image: &MetadataImage, scrape: &mut Scrape) {
    let mut count = 0;
    let mut leaders = 0;
    let mut reassigning = 0;
    let mut under_replicated = 0;
    let mut under_min_isr = 0;
    let mut at_min_isr = 0;
    for (key, log) in partitions.logs() {
        let Some(partition) = partitions.get(key) else { continue };
        let mut is_under_replicated = false;
        let mut is_under_min_isr = false;
        if let Some(leadership) = partition.leadership() {
            let isr = leadership.isr.committed().len();
            let replicas = leadership.remotes.len() + 1;
            let (adding, removing) = image
                .partition(&key.0, key.1)
                .map_or((0, 0), |state| (state.adding.len(), state.removing.len()));
            is_under_replicated = isr + adding < replicas;
            is_under_min_isr = isr < partition.effective_min_isr();
            leaders += 1;
            reassigning += i64::from(adding + removing > 0);
            at_min_isr += i64::from(isr == partition.effective_min_isr());
        }
        count += 1;
        under_replicated += i64::from(is_under_replicated);
        under_min_isr += i64::from(is_under_min_isr);
        let subject = || Subject::Partition(log.id().partition.clone());
        scrape.add_for(Metric::UnderReplicated, subject(), is_under_replicated);
        scrape.add_for(Metric::UnderMinIsr, subject(), is_under_min_isr);
        scrape.add_for(
            Metric::LastStableOffsetLag,
            subject(),
            log.high_watermark() - log.last_stable_offset(),
        );
    }
    scrape.add(Metric::PartitionCount, count);
    scrape.add(Metric::LeaderCount, leaders);
    scrape.add(Metric::ReassigningPartitions, reassigning);
    scrape.add(Metric::UnderReplicatedPartitions, under_replicated);
    scrape.add(Metric::UnderMinIsrPartitionCount, under_min_isr);
    scrape.add(Metric::AtMinIsrPartitionCount, at_min_isr);
    let log_dirs = partitions.log_dirs();
    scrape.add(Metric::OfflineLogDirectoryCount, log_dirs.all().len() - log_dirs.online().count());
}

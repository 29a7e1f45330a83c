//! The metrics of a controller.

use crate::ids::NodeId;
use crate::metadata::{MetadataImage, MetadataRecord};
use crate::metrics::{Metric, Scrape};
use crate::trace::{Election, MetadataEvent};

/// The elections in the records that a controller has applied, active or not (`ControllerMetricsChanges`).
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct ElectionCounts {
    pub unclean: u64,
    pub from_elr: u64,
}

impl ElectionCounts {
    /// Counts the election of an event, if it has one. `elr` is the result of [`elr_before`].
    pub fn count(&mut self, event: &MetadataEvent, elr: &[NodeId]) {
        if let MetadataEvent::PartitionChanged { election, state, .. } = event {
            self.unclean += u64::from(*election == Election::Unclean);
            self.from_elr += u64::from(state.leader.is_some_and(|leader| elr.contains(&leader)));
        }
    }
}

/// Returns the ELR of the partition that a record is about to change.
pub(super) fn elr_before(image: &MetadataImage, record: &MetadataRecord) -> Vec<NodeId> {
    let MetadataRecord::PartitionChange(change) = record else { return Vec::new() };
    image.partition(&change.topic_id, change.partition).map(|state| state.elr.clone()).unwrap_or_default()
}

/// Adds the gauges that a controller derives from the metadata.
pub(crate) fn scrape_image(image: &MetadataImage, scrape: &mut Scrape) {
    let mut offline = 0;
    let mut imbalanced = 0;
    for (_, _, state) in image.partitions() {
        offline += i64::from(state.leader.is_none());
        imbalanced += i64::from(state.leader != state.replicas.first().copied());
    }
    let fenced = image.brokers.values().filter(|broker| broker.fenced).count();
    scrape.add(Metric::OfflinePartitionsCount, offline);
    scrape.add(Metric::PreferredReplicaImbalanceCount, imbalanced);
    scrape.add(Metric::FencedBrokerCount, fenced);
    scrape.add(Metric::ActiveBrokerCount, image.brokers.len() - fenced);
}

//! A node's metrics, and what it would tell kafka_exporter.

use std::sync::Arc;

use super::Node;
use crate::collections::VecMap;
use crate::group::GroupOffsets;
use crate::ids::{NodeId, TopicId};
use crate::log::PartitionLog;
use crate::metadata::MetadataImage;
use crate::metrics::{Metric, Scrape, Subject};
use crate::time::Instant;
use crate::wire::{ErrorCode, Response};

/// The errors of an append that count as a failed produce request. Source: `ReplicaManager.appendToLocalLog`.
const APPEND_FAILURES: [ErrorCode; 6] = [
    ErrorCode::NotEnoughReplicas,
    ErrorCode::OutOfOrderSequenceNumber,
    ErrorCode::InvalidProducerEpoch,
    ErrorCode::UnknownProducerId,
    ErrorCode::InvalidRecord,
    ErrorCode::InvalidTimestamp,
];

/// The number of partitions in Produce responses, by error code.
#[derive(Debug, Default)]
pub(super) struct ProduceErrors(VecMap<i16, u64>);

impl ProduceErrors {
    /// Counts the codes of a response, if it is a Produce response.
    pub fn count(&mut self, response: &Response) {
        let Response::Produce(response) = response else { return };
        for partition in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
            *self.0.entry(partition.error_code).or_default() += 1;
        }
    }

    fn scrape(&self, scrape: &mut Scrape) {
        for (code, count) in self.0.iter() {
            scrape.add_for(Metric::RequestErrors, Subject::ProduceError(*code), *count);
        }
        let failures = APPEND_FAILURES.iter().filter_map(|error| self.0.get(&error.code()));
        scrape.add(Metric::FailedProduceRequests, failures.sum::<u64>());
    }
}

impl Node {
    /// Returns the node's metrics. It changes nothing.
    pub fn scrape(&self, now: Instant) -> Scrape {
        let mut scrape = Scrape::default();
        self.control.scrape(self.broker.as_ref(), now, &mut scrape);
        if let Some(broker) = &self.broker {
            broker.replica.scrape(&broker.image, &mut scrape);
            self.produce_errors.scrape(&mut scrape);
        }
        scrape
    }

    /// Returns `node.id`.
    pub fn id(&self) -> NodeId {
        self.config.node_id
    }

    /// Returns the metadata with which the node answers clients; `None` unless it is a broker that has started.
    pub fn served_metadata(&self) -> Option<&MetadataImage> {
        if self.is_booting {
            return None;
        }
        self.broker.as_ref().map(|broker| &broker.image)
    }

    /// Returns the log of a partition of which the node believes that it is the leader.
    pub fn leader_log(&self, topic: &TopicId, partition: i32) -> Option<&PartitionLog> {
        let partition = self.broker.as_ref()?.replica.partition(topic, partition)?;
        partition.is_leader().then_some(&partition.log)
    }

    /// Returns each group that the node coordinates, with the members that DescribeGroups lists and its offsets.
    pub fn groups(&self) -> Vec<(Arc<str>, usize, Option<&GroupOffsets>)> {
        self.broker.as_ref().map(|broker| broker.groups.list(&broker.image)).unwrap_or_default()
    }
}

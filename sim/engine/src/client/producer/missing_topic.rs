//! What librdkafka does with records while it has no metadata for their topic.
//!
//! It queues them, where Java blocks the caller. They expire like any record, or fail once brokers report
//! that the topic does not exist (`rd_kafka_topic_set_notexists`).
//!
//! Limit (simulation): if the scenario deletes a topic or changes its partitions, librdkafka does not queue its records
//! without a partition. It uses the last known partitions, or blocks if it has never had any.

use std::sync::Arc;

use broker::ids::TopicPartition;
use broker::time::Instant;
use broker::wire::ErrorCode;

use super::sender::Producer;
use crate::client::metadata::TopicMetadata;
use crate::host::Outputs;

/// What librdkafka's producer keeps for a topic that its metadata may lack.
#[derive(Debug, Default)]
pub(super) struct MissingTopic {
    /// The partitions to use until the producer has seen the topic.
    pub assumed: Option<TopicMetadata>,
    /// The topic if it may be deleted, and when records of it fail at the earliest.
    deletable: Option<(Arc<str>, Instant)>,
}

impl Producer {
    /// Lets librdkafka queue records for this many partitions before it has any metadata for their topic.
    pub fn assume_partitions(&mut self, count: i32) {
        self.missing_topic.assumed = Some(TopicMetadata::without_leaders(count));
    }

    /// Lets librdkafka fail records of this topic when brokers no longer know their partition.
    pub fn expect_deletion(&mut self, topic: &Arc<str>, now: Instant) {
        self.missing_topic.deletable = Some((topic.clone(), now + self.config.metadata_propagation_max));
    }

    /// Fails the queued records of deleted partitions. While the whole topic is missing, that happens once in
    /// each `topic.metadata.propagation.max.ms`, the first of which begins when the producer starts.
    pub(super) fn fail_deleted_partitions(&mut self, now: Instant, out: &mut Outputs) {
        let metadata = self.cluster.metadata();
        let Some((topic, fail_at)) = &mut self.missing_topic.deletable else { return };
        let cached = metadata.topic(topic);
        if cached.is_none() {
            if metadata.broker_count() == 0 || now < *fail_at {
                return;
            }
            *fail_at = now + self.config.metadata_propagation_max;
        }
        let is_deleted = |partition: &TopicPartition| {
            partition.topic == *topic
                && cached.is_none_or(|cached| !cached.partitions.contains_key(&partition.partition))
        };
        for id in self.accumulator.queued_for(is_deleted) {
            self.fail_batch_with(id, ErrorCode::UnknownTopicOrPartition, None, false, out);
        }
    }
}

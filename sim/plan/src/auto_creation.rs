//! Which topics clients create again after an operator has deleted them (`auto.create.topics.enable`).

use scenarios::model::Operation;

use super::{Plan, PlannedConsumer, PlannedMember};
use crate::config::ConsumerConfig;

impl Plan {
    /// Returns whether clients that allow it ask for this topic to be created while it is missing.
    ///
    /// Limit (simulation): clients ask for the automatic creation of a topic only if a `delete_topic` names it.
    /// They therefore never come before the scenario's own CreateTopics, at the start or in a `recreate_topic`.
    pub fn is_created_on_demand(&self, topic: &str) -> bool {
        let deletes = |operation: &Operation| matches!(operation, Operation::DeleteTopic { topic: name } if name == topic);
        self.first_broker_config().auto_create_topics && self.operations().any(deletes)
    }

    /// Returns whether an operator deletes this topic, or deletes and re-creates it.
    pub fn deletes_topic(&self, topic: &str) -> bool {
        self.operations().any(|operation| operation.deleted_topic() == Some(topic))
    }

    /// Returns a topic's number of partitions; `None` if partitions are added or clients re-create the topic.
    pub fn constant_partition_count(&self, topic: &str) -> Option<i32> {
        let adds = |operation: &Operation| matches!(operation, Operation::AddPartitions { topic: name, .. } if name == topic);
        let is_constant = !self.is_created_on_demand(topic) && !self.operations().any(adds);
        self.topics
            .iter()
            .find(|planned| planned.name == topic && is_constant)
            .map(|planned| planned.partitions as i32)
    }

    /// Returns the consumer settings of a member. It allows auto-creation only of topics that are
    /// [created on demand](Plan::is_created_on_demand), and not with a pattern (`ConsumerMetadata`) or in
    /// Kafka Streams (`StreamsConfig`).
    pub fn consumer_config_of(&self, member: &PlannedMember) -> ConsumerConfig {
        let mut config = member.config.typed().consumer.clone();
        config.allow_auto_create_topics &= member.pattern.is_none()
            && member.stream.is_none()
            && member.topics.iter().any(|topic| self.is_created_on_demand(topic));
        if let Some(ms) = member.transform.as_ref().and_then(|transform| transform.consumer_socket_timeout_ms)
        {
            config.socket_timeout = Some(broker::time::Duration::from_millis(ms));
        }
        config
    }

    /// Returns whether a consumer without a group asks for its topic to be created. The simulator's own
    /// verifier never does.
    pub fn creates_topic(&self, consumer: &PlannedConsumer) -> bool {
        !consumer.is_verifier
            && consumer.config.typed().allow_auto_create_topics
            && self.is_created_on_demand(&consumer.topic)
    }

    /// Returns whether the plan deletes this topic and has a client that would create it again.
    pub fn is_recreated_by_clients(&self, topic: &str) -> bool {
        if !self.is_created_on_demand(topic) {
            return false;
        }
        let is_of_member = |member: &PlannedMember| {
            let writes = member.transform.as_ref().is_some_and(|transform| transform.to == topic);
            let reads = member.topics.iter().any(|name| name == topic);
            writes || reads && self.consumer_config_of(member).allow_auto_create_topics
        };
        let by_producer = self.producers.iter().any(|producer| producer.topic == topic);
        let by_consumer =
            self.consumers.iter().any(|consumer| consumer.topic == topic && self.creates_topic(consumer));
        by_producer || by_consumer || self.members.iter().any(is_of_member)
    }
}

//! Automatic creation of topics on first use (`AutoTopicCreationManager`).

use super::api::text;
use crate::collections::VecMap;
use crate::config::BrokerConfig;
use crate::group::OFFSETS_TOPIC;
use crate::metadata::MetadataImage;
use crate::rpc::{Caller, Outbox};
use crate::share::{ACCEPTS_DEAD_LETTERS, SHARE_STATE_TOPIC};
use crate::tiered::{REMOTE_METADATA_TOPIC, metadata_topic_configs};
use crate::transaction::TRANSACTION_STATE_TOPIC;
use crate::wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use crate::wire::messages::{CreateTopicsRequest, MetadataRequest, TopicName};
use crate::wire::streams::TopicInfo;

/// The base of this module's call ids, which keeps them distinct from other calls of [`Caller::Forward`].
const FIRST_CALL: u64 = 1 << 62;
const LAST_CALL: u64 = (1 << 63) - 1;

/// Sends CreateTopics requests to the controller. Responses are ignored: success shows in the metadata, and a
/// later request for a missing topic triggers another attempt.
#[derive(Debug, Default)]
pub struct AutoTopicCreator {
    calls: u64,
    /// The topics being created, keyed by call id.
    in_flight: VecMap<u64, Vec<TopicName>>,
}

impl AutoTopicCreator {
    /// Returns whether `id` identifies a CreateTopics request sent for automatic topic creation.
    pub fn owns(id: u64) -> bool {
        (FIRST_CALL..=LAST_CALL).contains(&id)
    }

    /// Creates the missing topics of a Metadata request, if both the request and `auto.create.topics.enable`
    /// allow it.
    pub fn create_missing(
        &mut self,
        request: &MetadataRequest,
        image: &MetadataImage,
        config: &BrokerConfig,
        out: &mut Outbox,
    ) {
        if !(request.allow_auto_topic_creation && config.auto_create_topics) {
            return;
        }
        let names = super::api::requested_names(request);
        let missing: Vec<TopicName> =
            names.filter(|name| image.topic_by_name(name).is_none()).cloned().collect();
        if !missing.is_empty() {
            self.create(&missing, config, out);
        }
    }

    /// Requests the creation of these topics, skipping those for which a request is in flight.
    pub fn create(&mut self, names: &[TopicName], config: &BrokerConfig, out: &mut Outbox) {
        self.send_request(names.iter().map(|name| auto_created_topic(name, config)).collect(), config, out);
    }

    /// Requests the creation of a streams group's internal topics, regardless of `auto.create.topics.enable`
    /// (KIP-1071).
    pub fn create_for_streams(&mut self, topics: &[TopicInfo], config: &BrokerConfig, out: &mut Outbox) {
        let topics = topics.iter().map(|topic| {
            CreatableTopic::default()
                .with_name(TopicName(text(&topic.name)))
                .with_num_partitions(topic.partitions)
                .with_replication_factor(if topic.replication_factor == 0 {
                    -1
                } else {
                    topic.replication_factor
                })
                .with_configs(
                    topic.topic_configs.iter().map(|(name, setting)| value(name, setting)).collect(),
                )
        });
        self.send_request(topics.collect(), config, out);
    }

    /// Requests the creation of the share group state topic or, by any other name, of a dead-letter topic.
    pub fn create_for_share_groups(&mut self, name: &str, config: &BrokerConfig, out: &mut Outbox) {
        let mut topic = auto_created_topic(&TopicName(text(name)), config);
        if name != SHARE_STATE_TOPIC {
            topic.configs.push(value(ACCEPTS_DEAD_LETTERS, true));
        }
        self.send_request(vec![topic], config, out);
    }

    fn send_request(&mut self, mut topics: Vec<CreatableTopic>, config: &BrokerConfig, out: &mut Outbox) {
        topics.retain(|topic| !self.in_flight.values().flatten().any(|requested| *requested == topic.name));
        if topics.is_empty() {
            return;
        }
        let timeout_ms = i32::try_from(config.request_timeout.as_millis()).unwrap_or(i32::MAX);
        self.calls += 1;
        let id = FIRST_CALL + self.calls;
        self.in_flight.insert(id, topics.iter().map(|topic| topic.name.clone()).collect());
        let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms);
        out.call_controller(Caller::Forward, id, request);
    }

    /// Marks a CreateTopics call as complete, whatever its result.
    pub fn handle_result(&mut self, id: u64) {
        self.in_flight.remove(&id);
    }
}

fn value(name: &str, value: impl ToString) -> CreatableTopicConfig {
    CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(&value.to_string())))
}

/// Returns the value of a default for new topics, or -1 if the controller's applies.
fn own_default(name: &str, value: i32, config: &BrokerConfig) -> i32 {
    let is_deferred = config.release.behaviour().defers_topic_defaults && !config.given.contains_key(name);
    if is_deferred { -1 } else { value }
}

/// Returns the topic that a broker with this config creates when it first needs it.
pub fn auto_created_topic(name: &TopicName, config: &BrokerConfig) -> CreatableTopic {
    let compacted =
        |segment_bytes: i32| vec![value("cleanup.policy", "compact"), value("segment.bytes", segment_bytes)];
    let (partitions, replicas, configs) = match &***name {
        OFFSETS_TOPIC => {
            let configs = compacted(config.offsets_topic_segment_bytes);
            (config.offsets_topic_partitions, config.offsets_topic_replication_factor, configs)
        }
        TRANSACTION_STATE_TOPIC => {
            let mut configs = compacted(config.transaction_topic_segment_bytes);
            configs.push(value("min.insync.replicas", config.transaction_topic_min_isr));
            configs.push(value("unclean.leader.election.enable", "false"));
            (config.transaction_topic_partitions, config.transaction_topic_replication_factor, configs)
        }
        SHARE_STATE_TOPIC => {
            let configs = vec![
                value("cleanup.policy", "delete"),
                value("retention.ms", -1),
                value("segment.bytes", config.share_topic_segment_bytes),
                value("min.insync.replicas", config.share_topic_min_isr),
            ];
            (config.share_topic_partitions, config.share_topic_replication_factor, configs)
        }
        REMOTE_METADATA_TOPIC => {
            let configs = metadata_topic_configs(config).map(|(name, setting)| value(name, setting));
            (config.remote_topic_partitions, config.remote_topic_replication_factor, configs.into())
        }
        _ => {
            let partitions = own_default("num.partitions", config.num_partitions, config);
            let replicas =
                own_default("default.replication.factor", config.default_replication_factor, config);
            (partitions, replicas, Vec::new())
        }
    };
    CreatableTopic::default()
        .with_name(name.clone())
        .with_num_partitions(partitions)
        .with_replication_factor(i16::try_from(replicas).unwrap_or(i16::MAX))
        .with_configs(configs)
}

//! Topics that come into being because somebody needs them (`AutoTopicCreationManager`).

use crate::collections::VecMap;
use crate::config::BrokerConfig;
use crate::group::OFFSETS_TOPIC;
use crate::ids::NodeId;
use crate::io::Listener;
use crate::metadata::MetadataImage;
use crate::rpc::{Call, Caller, Outbox};
use crate::transaction::TRANSACTION_STATE_TOPIC;
use crate::wire::StrBytes;
use crate::wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use crate::wire::messages::{CreateTopicsRequest, MetadataRequest, TopicName};

/// Calls of this room count upwards from here, so that they differ from other calls of [`Caller::Forward`].
const FIRST_CALL: u64 = 1 << 62;
const LAST_CALL: u64 = (1 << 63) - 1;

/// Asks the controller for topics. Whether they come is seen in the metadata; who misses one later asks again.
#[derive(Debug, Default)]
pub struct TopicMaker {
    calls: u64,
    /// What is asked for, by call.
    in_flight: VecMap<u64, Vec<TopicName>>,
}

impl TopicMaker {
    /// Is this the id of a call of this room?
    pub fn owns(id: u64) -> bool {
        (FIRST_CALL..=LAST_CALL).contains(&id)
    }

    /// A client wants to know about topics: those that do not exist are made, if it and the broker allow that
    /// (`auto.create.topics.enable`).
    pub fn make_missing(
        &mut self,
        request: &MetadataRequest,
        image: &MetadataImage,
        controller: Option<NodeId>,
        config: &BrokerConfig,
        out: &mut Outbox,
    ) {
        if !(request.allow_auto_topic_creation && config.auto_create_topics) {
            return;
        }
        let names = super::api::names_asked(request);
        let missing: Vec<TopicName> =
            names.filter(|name| image.topic_by_name(name).is_none()).cloned().collect();
        if !missing.is_empty() {
            self.make(&missing, controller, config, out);
        }
    }

    /// Asks for these topics, unless that is under way.
    pub fn make(
        &mut self,
        names: &[TopicName],
        controller: Option<NodeId>,
        config: &BrokerConfig,
        out: &mut Outbox,
    ) {
        let Some(to) = controller else { return };
        let is_asked = |name: &TopicName| self.in_flight.values().flatten().any(|asked| asked == name);
        let new: Vec<TopicName> = names.iter().filter(|name| !is_asked(name)).cloned().collect();
        if new.is_empty() {
            return;
        }
        let timeout_ms = i32::try_from(config.request_timeout.as_millis()).unwrap_or(i32::MAX);
        let topics = new.iter().map(|name| topic(name, config)).collect();
        self.calls += 1;
        let id = FIRST_CALL + self.calls;
        self.in_flight.insert(id, new);
        out.call(Call {
            caller: Caller::Forward,
            id,
            to,
            listener: Listener::Controller,
            request: CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms).into(),
            timeout: config.request_timeout,
        });
    }

    /// The controller answered, or did not.
    pub fn handle_result(&mut self, id: u64) {
        self.in_flight.remove(&id);
    }
}

fn topic(name: &TopicName, config: &BrokerConfig) -> CreatableTopic {
    let value = |name: &'static str, value: String| {
        CreatableTopicConfig::default()
            .with_name(StrBytes::from_static_str(name))
            .with_value(Some(StrBytes::from_string(value)))
    };
    let compacted = |segment_bytes: i32| {
        vec![value("cleanup.policy", "compact".to_owned()), value("segment.bytes", segment_bytes.to_string())]
    };
    let (partitions, replicas, configs) = match &***name {
        OFFSETS_TOPIC => {
            let configs = compacted(config.offsets_topic_segment_bytes);
            (config.offsets_topic_partitions, config.offsets_topic_replication_factor, configs)
        }
        TRANSACTION_STATE_TOPIC => {
            let mut configs = compacted(config.transaction_topic_segment_bytes);
            configs.push(value("min.insync.replicas", config.transaction_topic_min_isr.to_string()));
            configs.push(value("unclean.leader.election.enable", "false".to_owned()));
            (config.transaction_topic_partitions, config.transaction_topic_replication_factor, configs)
        }
        _ => (config.num_partitions, config.default_replication_factor, Vec::new()),
    };
    CreatableTopic::default()
        .with_name(name.clone())
        .with_num_partitions(partitions)
        .with_replication_factor(i16::try_from(replicas).unwrap_or(i16::MAX))
        .with_configs(configs)
}

//! Finds the partitions to copy, creates their copies, and copies topic configs (`MirrorSourceConnector`).

use broker::collections::VecMap;
use broker::defects::Defect;
use broker::timing::Periodic;
use broker::wire::messages::create_partitions_request::CreatePartitionsTopic;
use broker::wire::messages::describe_configs_request::DescribeConfigsResource;
use broker::wire::messages::incremental_alter_configs_request::AlterableConfig;
use broker::wire::messages::{
    CreatePartitionsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest, TopicName,
};
use broker::wire::{ErrorCode, Response};
use plan::history::MirrorEvent;
use scenarios::model::ConfigMap;

use super::admin::{AdminClient, AdminResult, MAX_BACKOFF, REQUEST_TIMEOUT_MS, To, body, check, only, text};
use super::internal_topics::{self, PartitionKey};
use super::node::Context;
use super::worker::WorkerHandle;
use crate::client::admin::set_configs;

/// `ConfigResource.Type.TOPIC`.
const TOPIC_RESOURCE: i8 = 2;
/// `AlterConfigOp.OpType.DELETE`.
const DELETE: i8 = 1;
/// Values of `DescribeConfigsResponse.ConfigSource`.
const STATIC_BROKER_CONFIG: i8 = 4;
const DEFAULT_CONFIG: i8 = 5;

/// The number of partitions of each topic.
type Topics = VecMap<String, i32>;

struct SourceConnector<'a> {
    context: &'a Context,
    source: AdminClient,
    target: AdminClient,
    /// The topics to copy, as of the last refresh.
    topics: Topics,
}

/// Runs the connector. After the first refresh, one that fails is left to the next interval.
pub(super) async fn run(context: &Context, worker: &WorkerHandle) {
    let config = &context.config;
    internal_topics::create(context, &context.syncs_topic()).await;
    if config.emits_heartbeats {
        internal_topics::create(context, &config.heartbeats_topic()).await;
    }
    let source = AdminClient::new(context, &context.source);
    let target = AdminClient::new(context, &context.target);
    let mut connector = SourceConnector { context, source, target, topics: Topics::new() };
    while connector.refresh(worker).await.is_err() {
        context.sleep(MAX_BACKOFF).await;
    }
    let next_refresh = || context.next_run(Periodic::MirrorTopicRefresh, config.refresh_topics_interval);
    let mut refresh_at = config.refreshes_topics.then(next_refresh);
    let mut sync_at = config.syncs_topic_configs.then(|| context.now());
    while let Some(due) = refresh_at.into_iter().chain(sync_at).min() {
        context.sleep_until(due).await;
        if sync_at == Some(due) {
            sync_at = Some(context.next_run(Periodic::MirrorConfigSync, config.config_sync_interval));
            _ = connector.sync_configs().await;
        } else {
            refresh_at = Some(next_refresh());
            _ = connector.refresh(worker).await;
        }
    }
}

async fn list_topics(admin: &mut AdminClient) -> AdminResult<Topics> {
    let topics = admin.metadata().await?.topics.into_iter();
    Ok(topics
        .filter_map(|topic| Some((topic.name?.as_str().to_owned(), topic.partitions.len() as i32)))
        .collect())
}

/// Raises a topic's number of partitions to `count`.
pub(super) async fn add_partitions(admin: &mut AdminClient, topic: &str, count: i32) -> AdminResult<()> {
    let topic = CreatePartitionsTopic::default()
        .with_name(TopicName(text(topic)))
        .with_count(count)
        .with_assignments(None);
    let request =
        CreatePartitionsRequest::default().with_timeout_ms(REQUEST_TIMEOUT_MS).with_topics(vec![topic]);
    let read = |response| check(only(&body!(CreatePartitions, response).results)?.error_code);
    admin.call(To::AnyBroker, request, read).await
}

/// Sets and deletes configs of a topic, all or none.
pub(super) async fn alter_configs(
    admin: &mut AdminClient,
    topic: String,
    set: &ConfigMap,
    deleted: &[String],
) -> AdminResult<()> {
    let mut resource = set_configs(TOPIC_RESOURCE, topic, set);
    for name in deleted {
        resource.configs.push(
            AlterableConfig::default().with_name(text(name)).with_config_operation(DELETE).with_value(None),
        );
    }
    let read = |response| check(only(&body!(IncrementalAlterConfigs, response).responses)?.error_code);
    admin
        .call(To::AnyBroker, IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), read)
        .await
}

/// Returns the name, value and source of each config of a topic that can be altered.
pub(super) async fn describe_configs(
    admin: &mut AdminClient,
    topic: &str,
) -> AdminResult<Vec<(String, String, i8)>> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(text(topic))
        .with_configuration_keys(None);
    let read = |response| {
        let body = body!(DescribeConfigs, response);
        let result = only(&body.results)?;
        check(result.error_code)?;
        let configs = result.configs.iter().filter(|config| !config.read_only && !config.is_sensitive);
        Ok(configs
            .filter_map(|config| {
                Some((config.name.to_string(), config.value.as_ref()?.to_string(), config.config_source))
            })
            .collect())
    };
    admin.call(To::AnyBroker, DescribeConfigsRequest::default().with_resources(vec![resource]), read).await
}

impl SourceConnector<'_> {
    /// Lists the source's topics, creates what the target lacks, and publishes the partitions.
    async fn refresh(&mut self, worker: &WorkerHandle) -> AdminResult<()> {
        let context = self.context;
        let mut topics = list_topics(&mut self.source).await?;
        topics.retain(|topic, _| context.config.mirrors_topic(topic, &context.target.alias));
        let copies = list_topics(&mut self.target).await?;
        let mut partitions: Vec<PartitionKey> = Vec::new();
        for (topic, count) in topics.clone() {
            let copy = context.remote_topic(&topic);
            match copies.get(&copy) {
                None => self.create_copy(&topic, count).await?,
                Some(existing) if *existing < count => {
                    let event = MirrorEvent::PartitionsRequested { copy: copy.as_str().into(), count };
                    context.report_about(&topic, event);
                    _ = add_partitions(&mut self.target, &copy, count).await
                }
                Some(_) => {}
            }
            partitions.extend((0..count).map(|number| (topic.clone(), number)));
        }
        partitions.sort_by_key(|(topic, _)| context.config.is_heartbeats_topic(topic));
        self.topics = topics;
        worker.publish(|results| results.partitions = Some(partitions));
        Ok(())
    }

    /// Creates a copy. If the target refuses, a task's producer may still have it created with defaults.
    async fn create_copy(&mut self, topic: &str, partitions: i32) -> AdminResult<()> {
        let context = self.context;
        let (mut set, _) = self.configs_of_copy(topic).await?;
        if context.defects.has(Defect::CopyCreatedWithDefaults) {
            set.clear();
        }
        let event = MirrorEvent::TopicConfigsSent {
            topic: topic.into(),
            is_creation: true,
            set: set.clone(),
            deleted: Vec::new(),
        };
        context.report_about(topic, event);
        let copy = context.remote_topic(topic);
        let factor = context.config.replication_factor;
        let result = self.target.create_topic(&copy, partitions, factor, set).await;
        self.report_refusal(topic, result)
    }

    async fn sync_configs(&mut self) -> AdminResult<()> {
        let copies = list_topics(&mut self.target).await?;
        for (topic, _) in self.topics.clone() {
            let copy = self.context.remote_topic(&topic);
            if !copies.contains_key(&copy) {
                continue;
            }
            let (set, deleted) = self.configs_of_copy(&topic).await?;
            let event = MirrorEvent::TopicConfigsSent {
                topic: topic.as_str().into(),
                is_creation: false,
                set: set.clone(),
                deleted: deleted.clone(),
            };
            self.context.report_about(&topic, event);
            let result = alter_configs(&mut self.target, copy, &set, &deleted).await;
            self.report_refusal(&topic, result)?;
        }
        Ok(())
    }

    /// Returns the configs to set on the copy of a topic, and those to delete from it.
    async fn configs_of_copy(&mut self, topic: &str) -> AdminResult<(ConfigMap, Vec<String>)> {
        let config = &self.context.config;
        let mut set = ConfigMap::new();
        let mut deleted = Vec::new();
        for (name, value, source) in describe_configs(&mut self.source, topic).await? {
            if config.copies_config(&name) {
                match source {
                    STATIC_BROKER_CONFIG => {}
                    DEFAULT_CONFIG if !config.uses_source_defaults => deleted.push(name),
                    _ => _ = set.insert(name, value),
                }
            }
        }
        Ok((set, deleted))
    }

    /// Reports an error of the target. Fails only if the target has not responded.
    fn report_refusal(&self, topic: &str, result: AdminResult<()>) -> AdminResult<()> {
        let Some(error) = result.err().filter(|error| *error != ErrorCode::RequestTimedOut) else {
            return result;
        };
        let event = MirrorEvent::TopicConfigsRefused { topic: topic.into(), error: error.into() };
        self.context.report_about(topic, event);
        Ok(())
    }
}

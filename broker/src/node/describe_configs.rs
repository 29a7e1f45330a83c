//! DescribeConfigs and ListConfigResources: the resources that have configs, and their effective values
//! (KIP-133, KIP-226, KIP-1142).
//!
//! Differs from Kafka: ids, roles, listeners and directories come from the scenario's layout, and
//! DescribeConfigs reports them as not set.

use super::api::text;
use crate::config::{ConfigDef, NodeConfig};
use crate::ids::topic_name_error;
use crate::metadata::{ConfigLayers, ConfigSource, EffectiveConfig, MetadataImage, ResourceType};
use crate::release::Coordination;
use crate::wire::messages::describe_configs_request::DescribeConfigsResource;
use crate::wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use crate::wire::messages::list_config_resources_response::ConfigResource;
use crate::wire::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use crate::wire::{ErrorCode, StrBytes};

/// Builds the DescribeConfigs response with all configs of each resource, or only the requested ones. A
/// broker resource must be this broker, or have an empty name for the cluster-wide defaults. Errors per
/// resource: UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION, INVALID_REQUEST.
pub(super) fn describe_configs(
    request: &DescribeConfigsRequest,
    config: &NodeConfig,
    image: &MetadataImage,
) -> DescribeConfigsResponse {
    let results = request.resources.iter().map(|requested| {
        let result = DescribeConfigsResult::default()
            .with_resource_type(requested.resource_type)
            .with_resource_name(requested.resource_name.clone());
        let mut configs = match resource_of(requested, config, image) {
            Ok(resource) => describe(resource, &requested.resource_name, config, image),
            Err((code, message)) => {
                return result.with_error_code(code.code()).with_error_message(Some(text(&message)));
            }
        };
        let keys = requested.configuration_keys.as_ref().filter(|keys| !keys.is_empty());
        configs.retain(|config| keys.is_none_or(|keys| keys.contains(&config.name)));
        if !request.include_synonyms {
            for config in &mut configs {
                config.synonyms.clear();
            }
        }
        if !request.include_documentation {
            for config in &mut configs {
                config.documentation = None;
            }
        }
        result.with_error_message(None).with_configs(configs)
    });
    DescribeConfigsResponse::default().with_results(results.collect())
}

fn resource_of(
    requested: &DescribeConfigsResource,
    config: &NodeConfig,
    image: &MetadataImage,
) -> Result<ResourceType, (ErrorCode, String)> {
    let name = requested.resource_name.as_str();
    let me = config.node_id;
    let invalid = |message| Err((ErrorCode::InvalidRequest, message));
    match ResourceType::from_code(requested.resource_type) {
        Some(ResourceType::Topic) if image.topic_id(name).is_none() => Err(match topic_name_error(name) {
            Some(error) => (ErrorCode::InvalidTopicException, format!("Topic name is invalid: {error}")),
            None => (ErrorCode::UnknownTopicOrPartition, format!("The topic '{name}' does not exist.")),
        }),
        Some(ResourceType::Broker) if name.is_empty() => Ok(ResourceType::Broker),
        Some(ResourceType::Broker | ResourceType::BrokerLogger) if name != me.to_string() => {
            invalid(format!("Unexpected broker id, expected {me} or empty string, but received {name}"))
        }
        Some(resource) if name.is_empty() => invalid(format!("A {} needs a name.", resource.name())),
        Some(resource) => Ok(resource),
        None => invalid(format!("Unsupported resource type: {}", requested.resource_type)),
    }
}

fn describe(
    resource: ResourceType,
    name: &str,
    config: &NodeConfig,
    image: &MetadataImage,
) -> Vec<DescribeConfigsResourceResult> {
    let layers = ConfigLayers::new(image, Some(config.node_id), &config.broker);
    let overrides = image.config(resource, name);
    let definitions = ConfigDef::all(resource.name());
    let cluster_defaults = ConfigLayers::cluster_defaults(image, &config.broker);
    let (source, overrides, mut all) = match resource {
        // The cluster-wide resource lists only the defaults that were set explicitly.
        ResourceType::Broker if name.is_empty() => {
            (ConfigSource::DefaultBroker, &cluster_defaults, Vec::new())
        }
        ResourceType::Broker => (
            ConfigSource::Broker,
            overrides,
            definitions
                .map(|definition| entry(definition.name, Some(definition), layers.resolve_broker(definition)))
                .collect(),
        ),
        _ => (
            ConfigSource::Topic,
            overrides,
            definitions
                .map(|definition| {
                    entry(definition.name, Some(definition), layers.resolve(resource, definition, overrides))
                })
                .collect(),
        ),
    };
    if source == ConfigSource::Broker && !config.zookeeper.is_empty() {
        all.extend(zookeeper_entries(config));
    }
    for (name, value) in overrides {
        if all.iter().all(|listed| listed.name.as_str() != name) {
            let set = EffectiveConfig {
                value: Some(value.clone()),
                synonyms: vec![(source, name.clone(), value.clone())],
            };
            all.push(entry(name, ConfigDef::find(resource.name(), name), set));
        }
    }
    all
}

/// Builds the entries for the static configs that Kafka 4.4 no longer has.
///
/// Differs from Kafka: in ZooKeeper mode, DescribeConfigs omits the configs that Kafka 4.4 no longer has, if
/// they have their default.
fn zookeeper_entries(config: &NodeConfig) -> Vec<DescribeConfigsResourceResult> {
    let entry = |name: &str, value: &str| {
        DescribeConfigsResourceResult::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
            .with_read_only(true)
            .with_config_source(ConfigSource::Static as i8)
            .with_documentation(None)
    };
    let servers: Vec<_> =
        config.zookeeper.iter().map(|server| format!("{}:{}", server.host, server.port)).collect();
    let given =
        config.broker.given.iter().filter(|(name, _)| Coordination::KRaft.lacks_config(name).is_some());
    let connect = entry("zookeeper.connect", &servers.join(","));
    given.map(|(name, value)| entry(name, value)).chain([connect]).collect()
}

/// Builds the response entry for one config. An unknown config is treated as sensitive, because it could be a
/// plugin's password.
fn entry(
    name: &str,
    definition: Option<&ConfigDef>,
    effective: EffectiveConfig,
) -> DescribeConfigsResourceResult {
    let is_sensitive = definition.is_none_or(ConfigDef::is_sensitive);
    let visible_value = |value: &str| (!is_sensitive).then(|| text(value));
    let synonyms = effective.synonyms.iter().map(|(source, name, value)| {
        DescribeConfigsSynonym::default()
            .with_name(text(name))
            .with_value(visible_value(value))
            .with_source(*source as i8)
    });
    DescribeConfigsResourceResult::default()
        .with_name(text(name))
        .with_value(effective.value.as_deref().and_then(visible_value))
        .with_synonyms(synonyms.collect())
        .with_is_sensitive(is_sensitive)
        .with_read_only(definition.is_none_or(ConfigDef::is_read_only))
        .with_config_source(effective.source() as i8)
        .with_config_type(definition.map_or(0, ConfigDef::type_code))
        .with_documentation(
            definition.map(|definition| StrBytes::from_static_str(definition.documentation())),
        )
}

/// Builds the ListConfigResources response: every topic and broker, and the groups and client metrics
/// subscriptions that have configs. Version 0 lists only subscriptions. An unknown resource type gives
/// UNSUPPORTED_VERSION.
pub(super) fn list_config_resources(
    request: &ListConfigResourcesRequest,
    version: i16,
    image: &MetadataImage,
) -> ListConfigResourcesResponse {
    let requested = &request.resource_types;
    let response = ListConfigResourcesResponse::default();
    if requested.iter().any(|code| ResourceType::from_code(*code).is_none()) {
        return response.with_error_code(ErrorCode::UnsupportedVersion.code());
    }
    let is_requested = |resource: &ResourceType| match version {
        0 => *resource == ResourceType::ClientMetrics,
        _ => requested.is_empty() || requested.contains(&resource.code()),
    };
    let resources = ResourceType::ALL.into_iter().filter(is_requested).flat_map(|resource| {
        let names: Vec<_> = match resource {
            ResourceType::Topic => image.topic_ids.keys().map(|name| text(name)).collect(),
            ResourceType::Broker | ResourceType::BrokerLogger => {
                image.brokers.keys().map(|id| text(&id.to_string())).collect()
            }
            _ => image.configs.keys().filter(|key| key.0 == resource).map(|key| text(&key.1)).collect(),
        };
        let listed = ConfigResource::default().with_resource_type(resource.code());
        names.into_iter().map(move |name| listed.clone().with_resource_name(name))
    });
    response.with_config_resources(resources.collect())
}

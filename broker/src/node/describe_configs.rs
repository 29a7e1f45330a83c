//! DescribeConfigs and ListConfigResources: the resources that have configs, and their effective values
//! (KIP-133, KIP-226, KIP-1142).

use super::api::text;
use crate::config::{ConfigDef, NodeConfig};
use crate::ids::topic_name_error;
use crate::metadata::{ConfigLayers, ConfigSource, EffectiveConfig, MetadataImage, ResourceType};
use crate::wire::ErrorCode;
use crate::wire::messages::describe_configs_request::DescribeConfigsResource;
use crate::wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use crate::wire::messages::list_config_resources_response::ConfigResource;
use crate::wire::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, ListConfigResourcesRequest, ListConfigResourcesResponse,
};

/// Builds the DescribeConfigs response with all configs of each resource, or only the requested ones. A
/// broker resource must be this broker, or have an empty name for the cluster-wide defaults. Errors per
/// resource: UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION, INVALID_REQUEST.
///
/// Differs from Kafka: the response contains no config documentation.
pub(super) fn describe_configs(
    request: &DescribeConfigsRequest,
    config: &NodeConfig,
    image: &MetadataImage,
) -> DescribeConfigsResponse {
    let results = request.resources.iter().map(|asked| {
        let result = DescribeConfigsResult::default()
            .with_resource_type(asked.resource_type)
            .with_resource_name(asked.resource_name.clone());
        let mut configs = match resource_of(asked, config, image) {
            Ok(resource) => describe(resource, &asked.resource_name, config, image),
            Err((code, why)) => {
                return result.with_error_code(code.code()).with_error_message(Some(text(&why)));
            }
        };
        let keys = asked.configuration_keys.as_ref().filter(|keys| !keys.is_empty());
        configs.retain(|one| keys.is_none_or(|keys| keys.contains(&one.name)));
        configs.iter_mut().filter(|_| !request.include_synonyms).for_each(|one| one.synonyms.clear());
        result.with_error_message(None).with_configs(configs)
    });
    DescribeConfigsResponse::default().with_results(results.collect())
}

fn resource_of(
    asked: &DescribeConfigsResource,
    config: &NodeConfig,
    image: &MetadataImage,
) -> Result<ResourceType, (ErrorCode, String)> {
    let (name, me) = (asked.resource_name.as_str(), config.node_id);
    let invalid = |why| Err((ErrorCode::InvalidRequest, why));
    match ResourceType::of_code(asked.resource_type) {
        Some(ResourceType::Topic) if image.topic_id(name).is_none() => Err(match topic_name_error(name) {
            Some(flaw) => (ErrorCode::InvalidTopicException, format!("Topic name is invalid: {flaw}")),
            None => (ErrorCode::UnknownTopicOrPartition, format!("The topic '{name}' does not exist.")),
        }),
        Some(ResourceType::Broker) if name.is_empty() => Ok(ResourceType::Broker),
        Some(ResourceType::Broker | ResourceType::BrokerLogger) if name != me.to_string() => {
            invalid(format!("Unexpected broker id, expected {me} or empty string, but received {name}"))
        }
        Some(resource) if name.is_empty() => invalid(format!("A {} needs a name.", resource.word())),
        Some(resource) => Ok(resource),
        None => invalid(format!("Unsupported resource type: {}", asked.resource_type)),
    }
}

fn describe(
    resource: ResourceType,
    name: &str,
    config: &NodeConfig,
    image: &MetadataImage,
) -> Vec<DescribeConfigsResourceResult> {
    let layers = ConfigLayers::new(image, Some(config.node_id), &config.broker);
    let (own, known) = (image.config(resource, name), ConfigDef::all(resource.word()));
    let of_all = ConfigLayers::of_all_brokers(image, &config.broker);
    let (source, own, mut all) = match resource {
        // The cluster-wide resource lists only the defaults that were set explicitly.
        ResourceType::Broker if name.is_empty() => (ConfigSource::DefaultBroker, &of_all, Vec::new()),
        ResourceType::Broker => (
            ConfigSource::Broker,
            own,
            known.map(|one| entry(one.name, Some(one), layers.of_broker(one))).collect(),
        ),
        _ => (
            ConfigSource::Topic,
            own,
            known.map(|one| entry(one.name, Some(one), layers.of(resource, one, own))).collect(),
        ),
    };
    for (name, value) in own {
        if all.iter().all(|told| told.name.as_str() != name) {
            let set = EffectiveConfig {
                value: Some(value.clone()),
                synonyms: vec![(source, name.clone(), value.clone())],
            };
            all.push(entry(name, ConfigDef::find(resource.word(), name), set));
        }
    }
    all
}

/// Builds the response entry for one config. An unknown config is treated as sensitive, because it could be a
/// plugin's password.
fn entry(name: &str, known: Option<&ConfigDef>, effective: EffectiveConfig) -> DescribeConfigsResourceResult {
    let is_sensitive = known.is_none_or(ConfigDef::is_sensitive);
    let told = |value: &str| (!is_sensitive).then(|| text(value));
    let synonyms = effective.synonyms.iter().map(|(source, name, value)| {
        DescribeConfigsSynonym::default()
            .with_name(text(name))
            .with_value(told(value))
            .with_source(*source as i8)
    });
    DescribeConfigsResourceResult::default()
        .with_name(text(name))
        .with_value(effective.value.as_deref().and_then(told))
        .with_synonyms(synonyms.collect())
        .with_is_sensitive(is_sensitive)
        .with_read_only(known.is_none_or(ConfigDef::is_read_only))
        .with_config_source(effective.source() as i8)
        .with_config_type(known.map_or(0, ConfigDef::type_code))
        .with_documentation(None)
}

/// Builds the ListConfigResources response: every topic and broker, and the groups and client metrics
/// subscriptions that have configs. Version 0 lists only subscriptions. An unknown resource type gives
/// UNSUPPORTED_VERSION.
pub(super) fn list_config_resources(
    request: &ListConfigResourcesRequest,
    version: i16,
    image: &MetadataImage,
) -> ListConfigResourcesResponse {
    let (asked, response) = (&request.resource_types, ListConfigResourcesResponse::default());
    if asked.iter().any(|code| ResourceType::of_code(*code).is_none()) {
        return response.with_error_code(ErrorCode::UnsupportedVersion.code());
    }
    let is_asked = |resource: &ResourceType| match version {
        0 => *resource == ResourceType::ClientMetrics,
        _ => asked.is_empty() || asked.contains(&resource.code()),
    };
    let resources = ResourceType::ALL.into_iter().filter(is_asked).flat_map(|resource| {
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

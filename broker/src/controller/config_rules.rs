//! Validation of dynamic configs for each resource type.

use std::collections::BTreeMap;

use super::ControllerContext;
use super::api_error::ApiError;
use crate::config::{ConfigDef, TopicConfig, check_configs, check_tiering, is_security_config, split_list};
use crate::metadata::{ConfigLayers, ResourceType};
use crate::share::OffsetReset;
use crate::wire::ErrorCode;

/// The client properties that a client metrics subscription can match on (KIP-714).
const SELECTORS: [&str; 6] = [
    "client_id",
    "client_instance_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// Validates the complete set of dynamic configs of a resource. Fails with INVALID_CONFIG, INVALID_REQUEST or
/// UNKNOWN_TOPIC_OR_PARTITION. Source: `ControllerConfigurationValidator`, `ConfigAdminManager.preprocess`.
pub(super) fn check(
    context: ControllerContext<'_>,
    resource: ResourceType,
    name: &str,
    values: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    if name.is_empty() && resource != ResourceType::Broker {
        return Err(ApiError::new(ErrorCode::InvalidRequest, format!("A {} needs a name.", resource.name())));
    }
    check_values(context, resource, values)?;
    if resource == ResourceType::Topic && context.image.topic_id(name).is_none() {
        return Err(ApiError::new(
            ErrorCode::UnknownTopicOrPartition,
            format!("The topic '{name}' does not exist."),
        ));
    }
    if resource == ResourceType::Topic {
        check_topic_tiering(context, name, values)?;
    }
    Ok(())
}

/// Validates the tiering configs of a topic against its previous ones, if any. Fails with INVALID_CONFIG.
pub(super) fn check_topic_tiering(
    context: ControllerContext<'_>,
    name: &str,
    values: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let broker = super::configs::effective_broker_config(context);
    let was_tiered = TopicConfig::from_map(context.image.topic_config(name)).is_ok_and(|old| old.is_tiered);
    let invalid = |reason: String| ApiError::new(ErrorCode::InvalidConfig, reason);
    let topic = TopicConfig::resolve(&broker, values).map_err(|reason| invalid(reason.to_string()))?;
    check_tiering(&topic, was_tiered, &broker).map_err(|reason| invalid(reason.to_string()))
}

fn check_values(
    context: ControllerContext<'_>,
    resource: ResourceType,
    values: &BTreeMap<String, String>,
) -> Result<(), ApiError> {
    let definition = |name: &str| ConfigDef::find(resource.name(), name);
    let is_request = resource == ResourceType::Broker
        || resource == ResourceType::ClientMetrics && values.keys().any(|name| definition(name).is_none());
    let code = if is_request { ErrorCode::InvalidRequest } else { ErrorCode::InvalidConfig };
    check_configs(resource.name(), values).map_err(|reason| ApiError::new(code, reason.to_string()))?;
    values.iter().try_for_each(|(name, value)| match (resource, name.as_str()) {
        (ResourceType::Broker, _) if definition(name).is_some_and(ConfigDef::is_read_only) => {
            Err(ApiError::new(code, format!("Cannot update these configs dynamically: [{name}]")))
        }
        // Differs from Kafka: security configs cannot be altered while a broker runs. Kafka can change a
        // listener's keystores and SASL settings. Those of Kerberos, which no listener offers, are stored.
        (ResourceType::Broker, _) if is_security_config(name) && !name.starts_with("sasl.kerberos.") => {
            Err(ApiError::new(code, format!("Security configs are read only at the start: [{name}]")))
        }
        (ResourceType::Group, "errors.deadletterqueue.topic.name") if value.trim().starts_with("__") => {
            Err(ApiError::new(code, format!("{name} must not start with __.")))
        }
        (ResourceType::Group, "share.auto.offset.reset") if OffsetReset::parse(value).is_none() => {
            Err(ApiError::new(
                code,
                format!("{name} must be earliest, latest, or like by_duration:PT1H, not {value}."),
            ))
        }
        (ResourceType::Group, _) => {
            let min = group_bound(context, name, "min");
            let max = group_bound(context, name, "max");
            check_range(name, value, min.unwrap_or(i64::MIN), max.unwrap_or(i64::MAX), code)
        }
        (ResourceType::ClientMetrics, "interval.ms") => {
            check_range(name, value, 100, 3_600_000, ErrorCode::InvalidRequest)
        }
        (ResourceType::ClientMetrics, "match") if !split_list(value).all(is_selector) => Err(ApiError::new(
            code,
            format!("Each match must be NAME=PATTERN, where NAME is one of {}.", SELECTORS.join(", ")),
        )),
        _ => Ok(()),
    })
}

fn is_selector(text: &str) -> bool {
    text.split_once('=').is_some_and(|(name, _)| SELECTORS.contains(&name.trim()))
}

/// Returns the broker's `min` or `max` bound for a group config. For example,
/// `group.consumer.min.session.timeout.ms` is the `min` of `consumer.session.timeout.ms`.
fn group_bound(context: ControllerContext<'_>, name: &str, end: &str) -> Option<i64> {
    let (protocol, rest) = name.split_once('.')?;
    let bound = ConfigDef::find("broker", &format!("group.{protocol}.{end}.{rest}"))?;
    ConfigLayers::new(context.image, None, context.settings).resolve_broker(bound).value?.parse().ok()
}

fn check_range(name: &str, value: &str, min: i64, max: i64, code: ErrorCode) -> Result<(), ApiError> {
    match value.trim().parse() {
        Ok(number) if !(min..=max).contains(&number) => {
            Err(ApiError::new(code, format!("{name} must be from {min} to {max}, not {number}.")))
        }
        _ => Ok(()),
    }
}

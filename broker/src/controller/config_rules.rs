//! Validation of dynamic configs for each resource type.

use std::collections::BTreeMap;

use super::View;
use super::placement::Refusal;
use crate::config::{ConfigDef, check_configs, words};
use crate::metadata::{ConfigLayers, ResourceType};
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
    view: View<'_>,
    resource: ResourceType,
    name: &str,
    values: &BTreeMap<String, String>,
) -> Result<(), Refusal> {
    if name.is_empty() && resource != ResourceType::Broker {
        return Err(Refusal::new(ErrorCode::InvalidRequest, format!("A {} needs a name.", resource.word())));
    }
    check_values(view, resource, values)?;
    if resource == ResourceType::Topic && view.image.topic_id(name).is_none() {
        return Err(Refusal::new(
            ErrorCode::UnknownTopicOrPartition,
            format!("The topic '{name}' does not exist."),
        ));
    }
    Ok(())
}

fn check_values(
    view: View<'_>,
    resource: ResourceType,
    values: &BTreeMap<String, String>,
) -> Result<(), Refusal> {
    let known = |name: &str| ConfigDef::find(resource.word(), name);
    let is_request = resource == ResourceType::Broker
        || resource == ResourceType::ClientMetrics && values.keys().any(|name| known(name).is_none());
    let code = if is_request { ErrorCode::InvalidRequest } else { ErrorCode::InvalidConfig };
    check_configs(resource.word(), values).map_err(|why| Refusal::new(code, why.to_string()))?;
    values.iter().try_for_each(|(name, value)| match (resource, name.as_str()) {
        (ResourceType::Broker, _) if known(name).is_some_and(ConfigDef::is_read_only) => {
            Err(Refusal::new(code, format!("Cannot update these configs dynamically: [{name}]")))
        }
        (ResourceType::Group, _) => {
            let (min, max) = (group_bound(view, name, "min"), group_bound(view, name, "max"));
            within(name, value, min.unwrap_or(i64::MIN), max.unwrap_or(i64::MAX), code)
        }
        (ResourceType::ClientMetrics, "interval.ms") => {
            within(name, value, 100, 3_600_000, ErrorCode::InvalidRequest)
        }
        (ResourceType::ClientMetrics, "match") if !words(value).all(is_selector) => Err(Refusal::new(
            code,
            format!("Each match is NAME=PATTERN, with one of {}.", SELECTORS.join(", ")),
        )),
        _ => Ok(()),
    })
}

fn is_selector(text: &str) -> bool {
    text.split_once('=').is_some_and(|(name, _)| SELECTORS.contains(&name.trim()))
}

/// Returns the broker's `min` or `max` bound for a group config. For example,
/// `group.consumer.min.session.timeout.ms` is the `min` of `consumer.session.timeout.ms`.
fn group_bound(view: View<'_>, name: &str, end: &str) -> Option<i64> {
    let (protocol, rest) = name.split_once('.')?;
    let bound = ConfigDef::find("broker", &format!("group.{protocol}.{end}.{rest}"))?;
    ConfigLayers::new(view.image, None, view.settings).of_broker(bound).value?.parse().ok()
}

fn within(name: &str, value: &str, min: i64, max: i64, code: ErrorCode) -> Result<(), Refusal> {
    match value.trim().parse() {
        Ok(number) if !(min..=max).contains(&number) => {
            Err(Refusal::new(code, format!("{name} must be from {min} to {max}, not {number}.")))
        }
        _ => Ok(()),
    }
}

//! IncrementalAlterConfigs: dynamic changes to topic and broker configs (KIP-226, KIP-339).

use std::borrow::Cow;

use super::placement::Refusal;
use super::{Decision, View, config_rules, elr};
use crate::collections::VecSet;
use crate::config::{BrokerConfig, ConfigDef, ConfigKind, words};
use crate::ids::NodeId;
use crate::metadata::{ConfigRecord, ELIGIBLE_LEADER_REPLICAS, MetadataImage, MetadataRecord, ResourceType};
use crate::wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use crate::wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use crate::wire::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// The config whose change clears the eligible leader replicas (ELR-5).
const MIN_ISR: &str = "min.insync.replicas";

/// An operation on a config value (`AlterConfigOp.OpType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Set,
    Delete,
    Append,
    Subtract,
}

impl Operation {
    fn of_code(code: i8) -> Option<Self> {
        use Operation::*;
        [Set, Delete, Append, Subtract].into_iter().zip(0..).find(|(_, c)| *c == code).map(|(op, _)| op)
    }
}

/// Handles an IncrementalAlterConfigs request. Each resource is updated atomically and independently of the
/// others. Errors per resource: INVALID_REQUEST, INVALID_CONFIG, UNKNOWN_TOPIC_OR_PARTITION. Source: KIP-339,
/// `ConfigurationControlManager.incrementalAlterConfigs`, `ConfigAdminManager.preprocess`.
pub(super) fn alter_configs(view: View<'_>, request: &IncrementalAlterConfigsRequest) -> Decision {
    let mut records = Vec::new();
    let mut responses = Vec::with_capacity(request.resources.len());
    let key = |r: &AlterConfigsResource| (r.resource_type, r.resource_name.clone());
    let mut seen = VecSet::new();
    let repeated: VecSet<_> = request.resources.iter().map(key).filter(|k| !seen.insert(k.clone())).collect();
    for resource in &request.resources {
        let changes = if repeated.contains(&key(resource)) {
            Err(Refusal::new(ErrorCode::InvalidRequest, "Each resource must appear at most once."))
        } else {
            alter_one(view, resource)
        };
        let answer = AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
        responses.push(match changes {
            Ok(changes) => {
                records.extend(changes);
                answer.with_error_code(NO_ERROR).with_error_message(None)
            }
            Err(refusal) => answer
                .with_error_code(refusal.code.code())
                .with_error_message(Some(StrBytes::from_string(refusal.message))),
        });
    }
    if request.validate_only {
        records.clear();
    }
    let response = IncrementalAlterConfigsResponse::default().with_responses(responses);
    let cleared = elr_clearing_records(view, &records);
    let records = records.into_iter().map(MetadataRecord::from).chain(cleared).collect();
    Decision { records, response: response.into() }
}

/// Returns the records that clear the ELR of the partitions affected by a `min.insync.replicas` change in
/// `records` (ELR-5).
fn elr_clearing_records(view: View<'_>, records: &[ConfigRecord]) -> Vec<MetadataRecord> {
    let changes = || records.iter().filter(|record| record.name == MIN_ISR);
    if changes().any(|record| record.resource_type == ResourceType::Broker) {
        return elr::forget(view, None);
    }
    changes().flat_map(|record| elr::forget(view, Some(&record.resource_name))).collect()
}

fn alter_one(view: View<'_>, asked: &AlterConfigsResource) -> Result<Vec<ConfigRecord>, Refusal> {
    let resource_type = check_resource(view.image, asked)?;
    let resource_name = asked.resource_name.to_string();
    let present = view.image.config(resource_type, &resource_name);
    let mut values = present.clone();
    let mut records = Vec::new();
    for (name, operation, value) in operations(asked)? {
        let old = values.remove(name);
        let value = new_value(resource_type, name, operation, value, old.as_ref())?;
        values.extend(value.clone().map(|value| (name.to_string(), value)));
        let (resource_name, name) = (resource_name.clone(), name.to_string());
        records.push(ConfigRecord { resource_type, resource_name, name, value });
    }
    config_rules::check(view, resource_type, &resource_name, &values)?;
    records.iter().try_for_each(|record| check_min_isr(view.image, record))?;
    records.retain(|record| present.get(&record.name) != record.value.as_ref());
    Ok(records)
}

/// Returns the resource's type. Fails if the type is unknown or the resource is an unregistered broker.
fn check_resource(image: &MetadataImage, asked: &AlterConfigsResource) -> Result<ResourceType, Refusal> {
    let name = asked.resource_name.as_str();
    let is_broker = || name.is_empty() || name.parse().is_ok_and(|id| image.broker(NodeId(id)).is_some());
    let why = match ResourceType::of_code(asked.resource_type) {
        Some(ResourceType::Broker) if !is_broker() => format!("No node with id {name} found."),
        Some(known) => return Ok(known),
        None => format!("Unexpected resource type {}.", asked.resource_type),
    };
    Err(Refusal::new(ErrorCode::InvalidRequest, why))
}

/// Returns the requested operations as (config name, operation, value). Fails with INVALID_REQUEST on a
/// duplicate name, an unknown operation or a missing value.
fn operations(asked: &AlterConfigsResource) -> Result<Vec<(&str, Operation, &str)>, Refusal> {
    let mut seen = VecSet::new();
    let all = asked.configs.iter().map(|config| {
        let name = config.name.as_str();
        let why = match (Operation::of_code(config.config_operation), config.value.as_deref()) {
            _ if !seen.insert(name) => format!("Error due to duplicate config keys : {name}"),
            (Some(Operation::Delete), _) => return Ok((name, Operation::Delete, "")),
            (Some(operation), Some(value)) => return Ok((name, operation, value)),
            (Some(_), None) => format!("Null value not supported for : {name}"),
            (None, _) => format!("Unknown operation type {}", config.config_operation),
        };
        Err(Refusal::new(ErrorCode::InvalidRequest, why))
    });
    all.collect()
}

/// Returns the config's value after the operation. `None` means that it reverts to the default.
fn new_value(
    resource: ResourceType,
    name: &str,
    operation: Operation,
    value: &str,
    old: Option<&String>,
) -> Result<Option<String>, Refusal> {
    let is_list =
        |spec: &&ConfigDef| spec.kind() == ConfigKind::List && resource != ResourceType::ClientMetrics;
    let spec = match (operation, ConfigDef::find(resource.word(), name).filter(is_list)) {
        (Operation::Delete, _) => return Ok(None),
        (Operation::Set, _) => return Ok(Some(value.into())),
        (_, Some(spec)) => spec,
        (_, None) => {
            let message = format!("Can't {operation:?} to key {name} because its type is not LIST.");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
    };
    let mut list: Vec<_> =
        words(old.map_or(spec.default, String::as_str)).filter(|word| *word != "null").collect();
    for word in words(value) {
        match operation {
            Operation::Subtract => list.retain(|there| *there != word),
            _ if list.contains(&word) => {}
            _ => list.push(word),
        }
    }
    Ok(Some(list.join(",")))
}

/// Enforces one cluster-wide `min.insync.replicas` while ELR is enabled (KIP-966): setting it per broker or
/// removing the cluster default fails with INVALID_CONFIG.
fn check_min_isr(image: &MetadataImage, change: &ConfigRecord) -> Result<(), Refusal> {
    let is_meant = change.resource_type == ResourceType::Broker && change.name == MIN_ISR;
    let refused = match (change.resource_name.is_empty(), &change.value) {
        _ if !is_meant || !image.features.contains_key(ELIGIBLE_LEADER_REPLICAS) => return Ok(()),
        (true, Some(_)) => return Ok(()),
        (true, None) => format!("Cluster-level {MIN_ISR} cannot be removed"),
        (false, _) => format!("Broker-level {MIN_ISR} cannot be altered"),
    };
    Err(Refusal::new(ErrorCode::InvalidConfig, format!("{refused} while ELR is enabled.")))
}

/// Returns this controller's static broker config, overlaid with any cluster-wide dynamic defaults.
///
/// Differs from Kafka: values set on the controller's own node id are ignored.
pub(super) fn effective_broker<'a>(
    image: &MetadataImage,
    settings: &'a BrokerConfig,
) -> Cow<'a, BrokerConfig> {
    let cluster = image.broker_config(None);
    if cluster.is_empty() { Cow::Borrowed(settings) } else { Cow::Owned(settings.overlaid([cluster])) }
}

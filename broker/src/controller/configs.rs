//! IncrementalAlterConfigs: dynamic changes to topic and broker configs (KIP-226, KIP-339).
//!
//! Differs from Kafka: appending an empty value to a list config has no effect. Kafka rejects it.

use std::borrow::Cow;

use super::api_error::ApiError;
use super::{ControllerContext, ControllerResult, config_rules, elr};
use crate::collections::VecSet;
use crate::config::{BrokerConfig, ConfigDef, ConfigKind, split_list};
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
    fn from_code(code: i8) -> Option<Self> {
        use Operation::*;
        [Set, Delete, Append, Subtract].into_iter().zip(0..).find(|(_, c)| *c == code).map(|(op, _)| op)
    }
}

/// Handles an IncrementalAlterConfigs request. Each resource is updated atomically and independently of the
/// others. Errors per resource: INVALID_REQUEST, INVALID_CONFIG, UNKNOWN_TOPIC_OR_PARTITION. Source: KIP-339,
/// `ConfigurationControlManager.incrementalAlterConfigs`, `ConfigAdminManager.preprocess`.
pub(super) fn alter_configs(
    context: ControllerContext<'_>,
    request: &IncrementalAlterConfigsRequest,
) -> ControllerResult {
    let mut records = Vec::new();
    let mut responses = Vec::with_capacity(request.resources.len());
    let key = |r: &AlterConfigsResource| (r.resource_type, r.resource_name.clone());
    let mut seen = VecSet::new();
    let repeated: VecSet<_> = request.resources.iter().map(key).filter(|k| !seen.insert(k.clone())).collect();
    for resource in &request.resources {
        let changes = if repeated.contains(&key(resource)) {
            Err(ApiError::new(ErrorCode::InvalidRequest, "Each resource must appear at most once."))
        } else {
            alter_one(context, resource)
        };
        let result = AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
        responses.push(match changes {
            Ok(changes) => {
                records.extend(changes);
                result.with_error_code(NO_ERROR).with_error_message(None)
            }
            Err(error) => result
                .with_error_code(error.code.code())
                .with_error_message(Some(StrBytes::from_string(error.message))),
        });
    }
    if request.validate_only {
        records.clear();
    }
    let response = IncrementalAlterConfigsResponse::default().with_responses(responses);
    let cleared = elr_clearing_records(context, &records);
    let records = records.into_iter().map(MetadataRecord::from).chain(cleared).collect();
    ControllerResult { records, response: response.into() }
}

/// Returns the records that give the cluster one `min.insync.replicas` as ELR is enabled: the brokers lose their own
/// dynamic values, and unless there is a cluster default, the controller's static value becomes it. That overrides the
/// brokers' files. Source: `ConfigurationControlManager.maybeGenerateElrSafetyRecords`.
pub(super) fn unify_min_isr(context: ControllerContext<'_>) -> Vec<MetadataRecord> {
    let record = |resource_name: String, value| ConfigRecord {
        resource_type: ResourceType::Broker,
        resource_name,
        name: MIN_ISR.to_owned(),
        value,
    };
    let mut records = Vec::new();
    if !context.image.broker_config(None).contains_key(MIN_ISR) {
        records.push(record(String::new(), Some(context.settings.min_insync_replicas.to_string())));
    }
    for id in context.image.brokers.keys() {
        if context.image.broker_config(Some(*id)).contains_key(MIN_ISR) {
            records.push(record(id.to_string(), None));
        }
    }
    records.into_iter().map(MetadataRecord::from).collect()
}

/// Returns the records that clear the ELR of the partitions affected by a `min.insync.replicas` change in
/// `records` (ELR-5).
fn elr_clearing_records(context: ControllerContext<'_>, records: &[ConfigRecord]) -> Vec<MetadataRecord> {
    let changes = || records.iter().filter(|record| record.name == MIN_ISR);
    if changes().any(|record| record.resource_type == ResourceType::Broker) {
        return elr::clear(context, None);
    }
    changes().flat_map(|record| elr::clear(context, Some(&record.resource_name))).collect()
}

fn alter_one(
    context: ControllerContext<'_>,
    requested: &AlterConfigsResource,
) -> Result<Vec<ConfigRecord>, ApiError> {
    let resource_type = check_resource(context.image, requested)?;
    let resource_name = requested.resource_name.to_string();
    let current = context.image.config(resource_type, &resource_name);
    let mut values = current.clone();
    let mut records = Vec::new();
    for (name, operation, value) in operations(requested)? {
        let old = values.remove(name);
        let value = new_value(resource_type, name, operation, value, old.as_ref())?;
        values.extend(value.clone().map(|value| (name.to_string(), value)));
        let resource_name = resource_name.clone();
        let name = name.to_string();
        records.push(ConfigRecord { resource_type, resource_name, name, value });
    }
    config_rules::check(context, resource_type, &resource_name, &values)?;
    records.iter().try_for_each(|record| check_min_isr(context.image, record))?;
    records.retain(|record| current.get(&record.name) != record.value.as_ref());
    Ok(records)
}

/// Returns the resource's type. Fails if the type is unknown or the resource is an unregistered broker.
fn check_resource(image: &MetadataImage, requested: &AlterConfigsResource) -> Result<ResourceType, ApiError> {
    let name = requested.resource_name.as_str();
    let is_broker = || name.is_empty() || name.parse().is_ok_and(|id| image.broker(NodeId(id)).is_some());
    let reason = match ResourceType::from_code(requested.resource_type) {
        Some(ResourceType::Broker) if !is_broker() => format!("No node with id {name} found."),
        Some(resource_type) => return Ok(resource_type),
        None => format!("Unexpected resource type {}.", requested.resource_type),
    };
    Err(ApiError::new(ErrorCode::InvalidRequest, reason))
}

/// Returns the requested operations as (config name, operation, value). Fails with INVALID_REQUEST on a
/// duplicate name, an unknown operation or a missing value.
fn operations(requested: &AlterConfigsResource) -> Result<Vec<(&str, Operation, &str)>, ApiError> {
    let mut seen = VecSet::new();
    let all = requested.configs.iter().map(|config| {
        let name = config.name.as_str();
        let reason = if !seen.insert(name) {
            format!("Error due to duplicate config keys : {name}")
        } else {
            match (Operation::from_code(config.config_operation), config.value.as_deref()) {
                (Some(Operation::Delete), _) => return Ok((name, Operation::Delete, "")),
                (Some(operation), Some(value)) => return Ok((name, operation, value)),
                (Some(_), None) => format!("Null value not supported for : {name}"),
                (None, _) => format!("Unknown operation type {}", config.config_operation),
            }
        };
        Err(ApiError::new(ErrorCode::InvalidRequest, reason))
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
) -> Result<Option<String>, ApiError> {
    let is_list =
        |spec: &&ConfigDef| spec.kind() == ConfigKind::List && resource != ResourceType::ClientMetrics;
    let spec = match (operation, ConfigDef::find(resource.name(), name).filter(is_list)) {
        (Operation::Delete, _) => return Ok(None),
        (Operation::Set, _) => return Ok(Some(value.into())),
        (_, Some(spec)) => spec,
        (_, None) => {
            let message = format!("Can't {operation:?} to key {name} because its type is not LIST.");
            return Err(ApiError::new(ErrorCode::InvalidConfig, message));
        }
    };
    let mut list: Vec<_> =
        split_list(old.map_or(spec.default, String::as_str)).filter(|item| *item != "null").collect();
    for item in split_list(value) {
        if matches!(operation, Operation::Subtract) {
            list.retain(|existing| *existing != item);
        } else if !list.contains(&item) {
            list.push(item);
        }
    }
    Ok(Some(list.join(",")))
}

/// Enforces one cluster-wide `min.insync.replicas` while ELR is enabled (KIP-966): setting it per broker or
/// removing the cluster default fails with INVALID_CONFIG.
fn check_min_isr(image: &MetadataImage, change: &ConfigRecord) -> Result<(), ApiError> {
    let is_broker_min_isr = change.resource_type == ResourceType::Broker && change.name == MIN_ISR;
    let reason = if !is_broker_min_isr || !image.features.contains_key(ELIGIBLE_LEADER_REPLICAS) {
        return Ok(());
    } else {
        match (change.resource_name.is_empty(), &change.value) {
            (true, Some(_)) => return Ok(()),
            (true, None) => format!("Cluster-level {MIN_ISR} cannot be removed"),
            (false, _) => format!("Broker-level {MIN_ISR} cannot be altered"),
        }
    };
    Err(ApiError::new(ErrorCode::InvalidConfig, format!("{reason} while ELR is enabled.")))
}

/// Returns this controller's static broker config, overlaid with the dynamic configs of the cluster and then those
/// of its own node id (`ConfigurationControlManager.computeEffectiveTopicConfigs`).
pub(super) fn effective_broker_config(context: ControllerContext<'_>) -> Cow<'_, BrokerConfig> {
    let layers = [None, context.node_id].map(|id| context.image.broker_config(id));
    if layers.iter().all(|layer| layer.is_empty()) {
        return Cow::Borrowed(context.settings);
    }
    Cow::Owned(context.settings.with_overrides(layers))
}

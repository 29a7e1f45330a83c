//! AlterClientQuotas: dynamic changes to client quotas (KIP-546).

use super::api_error::ApiError;
use super::{ControllerContext, ControllerResult};
use crate::collections::VecSet;
use crate::metadata::{ClientQuotaRecord, Quota, QuotaEntity, QuotaKey, QuotaLimit, QuotaName};
use crate::wire::messages::alter_client_quotas_request::{EntryData, OpData};
use crate::wire::messages::alter_client_quotas_response::{EntityData, EntryData as EntryResult};
use crate::wire::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// Handles an AlterClientQuotas request. Each entity is updated atomically and independently of the others.
/// Error per entity: INVALID_REQUEST. Source: `ClientQuotaControlManager.alterClientQuotas`.
///
/// Differs from Kafka: if an entity appears twice in AlterClientQuotas, both entries are rejected, not only
/// the later one.
pub(super) fn alter_client_quotas(
    context: ControllerContext<'_>,
    request: &AlterClientQuotasRequest,
) -> ControllerResult {
    let mut records = Vec::new();
    let mut seen = VecSet::new();
    let entities: Vec<_> = request.entries.iter().map(entity).collect();
    let repeated: VecSet<_> = entities.iter().flatten().filter(|entity| !seen.insert(*entity)).collect();
    let mut results = Vec::with_capacity(request.entries.len());
    for (entry, entity) in request.entries.iter().zip(&entities) {
        let changes = match entity {
            Err(error) => Err(error.clone()),
            Ok(entity) if repeated.contains(entity) => Err(invalid("Ignoring duplicate entity")),
            Ok(entity) => changes(context, entity, &entry.ops),
        };
        let result = response_entry(entry);
        results.push(match changes {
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
    let response = AlterClientQuotasResponse::default().with_entries(results);
    ControllerResult { records: records.into_iter().map(Into::into).collect(), response: response.into() }
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}

fn entity(entry: &EntryData) -> Result<QuotaEntity, ApiError> {
    let parts = entry.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()));
    QuotaEntity::from_parts(parts).map_err(|error| invalid(error.to_string()))
}

/// Returns the response entry for an entity, with the error fields not yet set.
pub(super) fn response_entry(entry: &EntryData) -> EntryResult {
    let parts = entry.entity.iter().map(|part| {
        let result = EntityData::default().with_entity_type(part.entity_type.clone());
        result.with_entity_name(part.entity_name.clone())
    });
    EntryResult::default().with_entity(parts.collect())
}

/// Returns the records that apply the requested operations to an entity's quotas.
fn changes(
    context: ControllerContext<'_>,
    entity: &QuotaEntity,
    ops: &[OpData],
) -> Result<Vec<ClientQuotaRecord>, ApiError> {
    let mut seen = VecSet::new();
    if let Some(duplicate) = ops.iter().find(|op| !seen.insert(&op.key)) {
        return Err(invalid(format!("Duplicate quota key {}", &*duplicate.key)));
    }
    let current = context.image.client_quotas.get(entity);
    let mut records = Vec::new();
    for op in ops {
        let (key, value) = if op.remove {
            // Removing an unknown quota key is not an error.
            (QuotaKey::from_name(&op.key), None)
        } else {
            let key = key(entity, &op.key)?;
            (Some(key), Some(quota(key, op.value)?))
        };
        let Some(key) = key else { continue };
        if current.and_then(|quotas| quotas.get(&key)) != value.as_ref() {
            records.push(ClientQuotaRecord { entity: entity.clone(), key, value: QuotaLimit(value) });
        }
    }
    Ok(records)
}

/// Parses a quota key and checks that it suits the entity: the connection creation rate applies only to IP
/// entities, and is the only quota that they can have.
fn key(entity: &QuotaEntity, name: &str) -> Result<QuotaKey, ApiError> {
    let fits = |key: &QuotaKey| (*key == QuotaKey::ConnectionCreationRate) == (entity.ip != QuotaName::Any);
    QuotaKey::from_name(name).filter(fits).ok_or_else(|| invalid(format!("Invalid configuration key {name}")))
}

fn quota(key: QuotaKey, value: f64) -> Result<Quota, ApiError> {
    let name = key.name();
    let is_integer = !matches!(key, QuotaKey::RequestPercentage | QuotaKey::ControllerMutationRate);
    if value.is_nan() || value <= 0.0 {
        return Err(invalid(format!("Quota {name} must be greater than 0")));
    }
    if value >= i64::MAX as f64 {
        return Err(invalid(format!("Proposed value for {name} is too large for a LONG.")));
    }
    if is_integer && (value < 1.0 || value % 1.0 > 1e-6) {
        return Err(invalid(format!("{name} cannot be a fractional value.")));
    }
    Ok(Quota::of(value))
}

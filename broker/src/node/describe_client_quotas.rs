//! DescribeClientQuotas: lists the configured client quotas (KIP-546).

use crate::collections::VecMap;
use crate::metadata::{ClientQuotas, QuotaEntity};
use crate::wire::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use crate::wire::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use crate::wire::{ErrorCode, StrBytes};

/// The condition on one component of a quota entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Match<'a> {
    /// Matches exactly this name, or the default entity if `None`.
    Exact(Option<&'a str>),
    /// Matches any name and the default entity.
    Specified,
}

/// The conditions of a request, keyed by entity type.
type Filter<'a> = VecMap<&'a str, Match<'a>>;

/// Returns the entities that match every component of the filter and, if `strict` is set, have no other
/// components. Errors: INVALID_REQUEST, UNSUPPORTED_VERSION. Source: `ClientQuotasImage.describe`.
pub(super) fn describe_client_quotas(
    request: &DescribeClientQuotasRequest,
    quotas: &ClientQuotas,
) -> DescribeClientQuotasResponse {
    let filter = match filter(request) {
        Ok(filter) => filter,
        Err((error, message)) => {
            return DescribeClientQuotasResponse::default()
                .with_error_code(error.code())
                .with_error_message(Some(StrBytes::from_string(message)))
                .with_entries(None);
        }
    };
    let found = quotas.iter().filter(|(entity, _)| matches_filter(entity, &filter, request.strict));
    let entries = found.map(|(entity, limits)| {
        let parts = entity.parts().map(|(kind, name)| {
            let name = name.map(|name| StrBytes::from_string(name.to_string()));
            EntityData::default().with_entity_type(StrBytes::from_static_str(kind)).with_entity_name(name)
        });
        let values = limits.iter().map(|(key, limit)| {
            ValueData::default().with_key(StrBytes::from_static_str(key.name())).with_value(limit.get())
        });
        EntryData::default().with_entity(parts.collect()).with_values(values.collect())
    });
    DescribeClientQuotasResponse::default().with_error_message(None).with_entries(Some(entries.collect()))
}

fn matches_filter(entity: &QuotaEntity, filter: &Filter<'_>, is_strict: bool) -> bool {
    let parts: VecMap<_, _> = entity.parts().collect();
    let has = |(kind, wanted): (&&str, &Match<'_>)| match (parts.get(kind), wanted) {
        (Some(name), Match::Exact(wanted)) => name == wanted,
        (found, _) => found.is_some(),
    };
    filter.iter().all(has) && !(is_strict && parts.len() != filter.len())
}

fn filter(request: &DescribeClientQuotasRequest) -> Result<Filter<'_>, (ErrorCode, String)> {
    let invalid = |message: String| Err((ErrorCode::InvalidRequest, message));
    let mut filter = Filter::new();
    for component in &request.components {
        let kind = component.entity_type.as_str();
        if kind.is_empty() {
            return invalid("Invalid empty entity type.".into());
        }
        if filter.contains_key(kind) {
            return invalid(format!("Entity type {kind} cannot appear more than once in the filter."));
        }
        if !["ip", "user", "client-id"].contains(&kind) {
            return Err((ErrorCode::UnsupportedVersion, format!("Unsupported entity type {kind}")));
        }
        let wanted = match (component.match_type, component._match.as_deref()) {
            (0, Some(name)) => Match::Exact(Some(name)),
            (1, None) => Match::Exact(None),
            (2, None) => Match::Specified,
            (0, None) => return invalid("An exact match needs a name.".into()),
            (1 | 2, Some(_)) => return invalid("A name is allowed only with an exact match.".into()),
            (other, _) => return invalid(format!("Unknown match type {other}")),
        };
        filter.insert(kind, wanted);
    }
    if filter.contains_key("ip") && filter.len() > 1 {
        return invalid("An IP address cannot be combined with a user or a client id.".into());
    }
    Ok(filter)
}

//! CreateAcls and DeleteAcls (KIP-140, KIP-801). Source: `AclControlManager`.

use rand::Rng;

use super::ControllerResult;
use crate::collections::VecSet;
use crate::ids::Uuid;
use crate::metadata::{AccessControlEntryRecord as Acl, MetadataImage, RemoveAccessControlEntryRecord};
use crate::security::acl::{acl_filter, invalid_reason};
use crate::wire::messages::create_acls_response::AclCreationResult;
use crate::wire::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use crate::wire::messages::{CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse};
use crate::wire::{ErrorCode, StrBytes};

/// Handles a CreateAcls request. An ACL that exists is not created again. Error per ACL: INVALID_REQUEST.
pub(super) fn create_acls(
    image: &MetadataImage,
    rng: &mut impl Rng,
    request: &CreateAclsRequest,
) -> ControllerResult {
    let mut created: Vec<Acl> = Vec::new();
    let mut results = Vec::new();
    for creation in &request.creations {
        let mut acl = Acl {
            id: Uuid::nil(),
            resource_type: creation.resource_type,
            resource_name: creation.resource_name.to_string(),
            pattern_type: creation.resource_pattern_type,
            principal: creation.principal.to_string(),
            host: creation.host.to_string(),
            operation: creation.operation,
            permission_type: creation.permission_type,
        };
        let reason = invalid_reason(&acl);
        let result = AclCreationResult::default().with_error_message(reason.map(StrBytes::from_static_str));
        results.push(result.with_error_code(reason.map_or(0, |_| ErrorCode::InvalidRequest.code())));
        let exists = image.acls.values().chain(&created).any(|existing| {
            acl.id = existing.id;
            *existing == acl
        });
        if reason.is_none() && !exists {
            created.push(Acl { id: Uuid::from_u128(rng.r#gen()), ..acl });
        }
    }
    let response = CreateAclsResponse::default().with_results(results).into();
    ControllerResult { records: created.into_iter().map(Into::into).collect(), response }
}

/// Handles a DeleteAcls request. Error per filter: INVALID_REQUEST.
pub(super) fn delete_acls(image: &MetadataImage, request: &DeleteAclsRequest) -> ControllerResult {
    let mut deleted = VecSet::new();
    let results = request.filters.iter().map(|filter| {
        let filter = acl_filter!(filter);
        let result = DeleteAclsFilterResult::default().with_error_message(None);
        if !filter.is_valid() {
            return result.with_error_code(ErrorCode::InvalidRequest.code());
        }
        let matching = image.acls.values().filter(|acl| filter.matches(acl));
        deleted.extend(matching.clone().map(|acl| acl.id));
        result.with_matching_acls(matching.map(describe).collect())
    });
    let response = DeleteAclsResponse::default().with_filter_results(results.collect()).into();
    let records = deleted.into_iter().map(|id| RemoveAccessControlEntryRecord { id }.into());
    ControllerResult { records: records.collect(), response }
}

fn describe(acl: &Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(acl.resource_type)
        .with_resource_name(StrBytes::from_string(acl.resource_name.clone()))
        .with_pattern_type(acl.pattern_type)
        .with_principal(StrBytes::from_string(acl.principal.clone()))
        .with_host(StrBytes::from_string(acl.host.clone()))
        .with_operation(acl.operation)
        .with_permission_type(acl.permission_type)
}

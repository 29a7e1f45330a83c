//! DescribeAcls and DescribeUserScramCredentials (KIP-140, KIP-554).

use super::api::text;
use crate::collections::VecMap;
use crate::metadata::MetadataImage;
use crate::security::acl::acl_filter;
use crate::wire::ErrorCode;
use crate::wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use crate::wire::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use crate::wire::messages::{
    DescribeAclsRequest, DescribeAclsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
};

/// Builds the DescribeAcls response: the ACLs that match the filter, grouped by resource pattern.
pub(super) fn describe_acls(request: &DescribeAclsRequest, image: &MetadataImage) -> DescribeAclsResponse {
    let filter = acl_filter!(request);
    let mut by_pattern: VecMap<(i8, &str, i8), Vec<AclDescription>> = VecMap::new();
    for acl in image.acls.values().filter(|acl| filter.matches(acl)) {
        by_pattern.entry((acl.resource_type, &acl.resource_name, acl.pattern_type)).or_default().push(
            AclDescription::default()
                .with_principal(text(&acl.principal))
                .with_host(text(&acl.host))
                .with_operation(acl.operation)
                .with_permission_type(acl.permission_type),
        );
    }
    let resources = by_pattern.into_iter().map(|((resource_type, name, pattern_type), acls)| {
        DescribeAclsResource::default()
            .with_resource_type(resource_type)
            .with_resource_name(text(name))
            .with_pattern_type(pattern_type)
            .with_acls(acls)
    });
    DescribeAclsResponse::default().with_resources(resources.collect())
}

/// Builds the DescribeUserScramCredentials response for the requested users, or for all. Errors per user:
/// RESOURCE_NOT_FOUND, DUPLICATE_RESOURCE.
pub(super) fn describe_credentials(
    request: &DescribeUserScramCredentialsRequest,
    image: &MetadataImage,
) -> DescribeUserScramCredentialsResponse {
    let mut mentions: VecMap<&str, usize> = VecMap::new();
    for user in request.users.iter().flatten() {
        *mentions.entry(&user.name).or_default() += 1;
    }
    if mentions.is_empty() {
        mentions = image.scram_credentials.values().map(|credential| (credential.name.as_str(), 1)).collect();
    }
    let results = mentions.into_iter().map(|(user, count)| {
        let credentials = image.scram_credentials.values().filter(|credential| credential.name == user);
        let infos: Vec<_> = credentials
            .map(|credential| {
                CredentialInfo::default()
                    .with_mechanism(credential.mechanism)
                    .with_iterations(credential.iterations)
            })
            .collect();
        let result = DescribeUserScramCredentialsResult::default().with_user(text(user));
        let (error, message) = match (count, infos.is_empty()) {
            (1, false) => return result.with_credential_infos(infos),
            (1, true) => (ErrorCode::ResourceNotFound, "The user has no SCRAM credential."),
            _ => (ErrorCode::DuplicateResource, "A request may name a user only once."),
        };
        result.with_error_code(error.code()).with_error_message(Some(text(message)))
    });
    DescribeUserScramCredentialsResponse::default().with_results(results.collect())
}

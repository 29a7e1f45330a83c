//! Responses to the ACL and SCRAM APIs for a cluster with no authorizer and no users (KIP-140, KIP-554).

use super::api::text;
use crate::wire::messages::create_acls_response::AclCreationResult;
use crate::wire::messages::delete_acls_response::DeleteAclsFilterResult;
use crate::wire::messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult;
use crate::wire::messages::{
    CreateAclsResponse, DeleteAclsResponse, DescribeAclsResponse, DescribeUserScramCredentialsResponse,
};
use crate::wire::{ErrorCode, Request, Response};

/// Returns SECURITY_DISABLED for an ACL request, RESOURCE_NOT_FOUND for each requested SCRAM user, and `None`
/// for any other request.
pub(super) fn handle_request(request: &Request) -> Option<Response> {
    let (code, message) = (ErrorCode::SecurityDisabled.code(), Some(text("This cluster has no authorizer.")));
    Some(match request {
        Request::DescribeAcls(_) => {
            DescribeAclsResponse::default().with_error_code(code).with_error_message(message).into()
        }
        Request::CreateAcls(body) => {
            let refused = AclCreationResult::default().with_error_code(code).with_error_message(message);
            CreateAclsResponse::default().with_results(vec![refused; body.creations.len()]).into()
        }
        Request::DeleteAcls(body) => {
            let refused = DeleteAclsFilterResult::default().with_error_code(code).with_error_message(message);
            DeleteAclsResponse::default().with_filter_results(vec![refused; body.filters.len()]).into()
        }
        Request::DescribeUserScramCredentials(body) => {
            let results = body.users.iter().flatten().map(|user| {
                DescribeUserScramCredentialsResult::default()
                    .with_user(user.name.clone())
                    .with_error_code(ErrorCode::ResourceNotFound.code())
                    .with_error_message(Some(text("This cluster has no credentials.")))
            });
            DescribeUserScramCredentialsResponse::default().with_results(results.collect()).into()
        }
        _ => return None,
    })
}

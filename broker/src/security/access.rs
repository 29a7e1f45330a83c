//! The decisions of Kafka's `StandardAuthorizer` for one client (KIP-801).

use std::net::IpAddr;
use std::sync::Arc;

use super::acl::{
    ALLOW, CLUSTER_NAME, DENY, Operation, PREFIXED, ResourceKind, WILDCARD, covers, covers_host,
};
use super::permissions::permissions;
use crate::collections::VecMap;
use crate::config::AuthorizerConfig;
use crate::ids::Uuid;
use crate::metadata::{AccessControlEntryRecord as Acl, MetadataImage};
use crate::wire::ApiKey;

/// The principal of an ACL that applies to all users.
const ALL_USERS: &str = "User:*";

/// What one client may do, by the ACLs at the time of its request.
#[derive(Debug, Clone)]
pub struct Access {
    acls: Arc<VecMap<Uuid, Acl>>,
    principal: Arc<str>,
    host: IpAddr,
    allows_without_acl: bool,
}

impl Access {
    /// Returns the access of a principal at a host, or `None` for a super user.
    pub fn of(
        principal: &Arc<str>,
        host: IpAddr,
        config: &AuthorizerConfig,
        image: &MetadataImage,
    ) -> Option<Access> {
        if config.super_users.contains(&**principal) {
            return None;
        }
        Some(Access {
            acls: image.acls.clone(),
            principal: principal.clone(),
            host,
            allows_without_acl: config.allows_without_acl,
        })
    }

    /// Returns whether the client has all permissions that an API needs on this resource.
    pub fn permits(&self, api: ApiKey, kind: ResourceKind, name: &str) -> bool {
        let on_cluster = |operation: &Operation| self.allows(*operation, ResourceKind::Cluster, CLUSTER_NAME);
        permissions(api).iter().filter(|needed| needed.resource == kind).all(|needed| {
            self.allows(needed.operation, kind, name)
                || needed.or_on_cluster.iter().any(on_cluster)
                || needed.operation == Operation::IdempotentWrite && self.may_write_some_topic()
        })
    }

    /// Returns whether the client may perform an operation on a resource: no ACL denies it and one allows it,
    /// or the resource has no ACL and such resources are open. Source: `StandardAuthorizerData.authorize`.
    pub fn allows(&self, operation: Operation, kind: ResourceKind, name: &str) -> bool {
        let of_resource = || self.acls_of(kind).filter(|acl| covers(acl, name));
        let has = |permission| of_resource().any(|acl| self.decides(acl, permission, operation));
        !has(DENY) && (has(ALLOW) || self.allows_without_acl && of_resource().next().is_none())
    }

    /// Returns whether some topic is writable, which allows idempotent writes too (KIP-679). Source:
    /// `Authorizer.authorizeByResourceType`.
    fn may_write_some_topic(&self) -> bool {
        let with = |permission| {
            self.acls_of(ResourceKind::Topic)
                .filter(move |acl| self.decides(acl, permission, Operation::Write))
        };
        let overrides = |deny: &Acl, allow: &Acl| match (deny.pattern_type, allow.pattern_type) {
            (PREFIXED, PREFIXED) => covers(deny, &allow.resource_name),
            (PREFIXED, _) => allow.resource_name != WILDCARD && covers(deny, &allow.resource_name),
            (_, PREFIXED) => deny.resource_name == WILDCARD,
            _ => covers(deny, &allow.resource_name),
        };
        // Kafka tries this name first, which is how `allow.everyone.if.no.acl.found` takes effect.
        self.allows(Operation::Write, ResourceKind::Topic, "hardcode")
            || with(ALLOW).any(|allow| !with(DENY).any(|deny| overrides(deny, allow)))
    }

    fn acls_of(&self, kind: ResourceKind) -> impl Iterator<Item = &Acl> {
        self.acls.values().filter(move |acl| acl.resource_type == kind as i8)
    }

    /// Returns whether an ACL has this permission type and applies to this client and operation. An ACL that
    /// allows access or changes also allows describing; one that denies them does not deny describing.
    fn decides(&self, acl: &Acl, permission: i8, operation: Operation) -> bool {
        use Operation::*;
        let implying: &[Operation] = match (permission, operation) {
            (ALLOW, Describe) => &[Read, Write, Delete, Alter],
            (ALLOW, DescribeConfigs) => &[AlterConfigs],
            _ => &[],
        };
        let covers_principal = || acl.principal == *self.principal || acl.principal == ALL_USERS;
        let covers_operation =
            || [All, operation].iter().chain(implying).any(|granting| acl.operation == *granting as i8);
        acl.permission_type == permission
            && covers_principal()
            && covers_operation()
            && covers_host(acl, self.host)
    }
}

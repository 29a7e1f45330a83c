//! The codes in ACLs, the validation of new ACLs, and the filters that select them (KIP-140, KIP-290).

use std::net::IpAddr;

use crate::metadata::AccessControlEntryRecord as Acl;
use crate::wire::ErrorCode;

/// The name of the only resource of the type [`ResourceKind::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// The resource name or host that matches all.
pub const WILDCARD: &str = "*";

/// The code that matches all resource types, pattern types, operations or permission types in a filter.
pub const ANY: i8 = 1;
/// The pattern type of a filter that selects all ACLs that apply to a resource.
pub const MATCH: i8 = 2;
/// The pattern type of an ACL for one resource, or for all if its name is [`WILDCARD`].
pub const LITERAL: i8 = 3;
/// The pattern type of an ACL for the resources whose names start with its name.
pub const PREFIXED: i8 = 4;
/// The permission type that denies.
pub const DENY: i8 = 2;
/// The permission type that allows.
pub const ALLOW: i8 = 3;
/// The highest codes of a resource type and an operation. Those beyond [`ResourceKind`] and [`Operation`] are
/// for delegation tokens and two-phase commits. Their ACLs are stored, but no request needs them.
const LAST_RESOURCE_TYPE: i8 = 7;
const LAST_OPERATION: i8 = 15;

/// A type of resource, with Kafka's code (`ResourceType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceKind {
    Topic = 2,
    Group = 3,
    Cluster = 4,
    TransactionalId = 5,
}

impl ResourceKind {
    /// Returns the error for a client that lacks a permission on such a resource.
    pub fn denied(self) -> ErrorCode {
        match self {
            ResourceKind::Topic => ErrorCode::TopicAuthorizationFailed,
            ResourceKind::Group => ErrorCode::GroupAuthorizationFailed,
            ResourceKind::Cluster => ErrorCode::ClusterAuthorizationFailed,
            ResourceKind::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        }
    }
}

/// An operation on a resource, with Kafka's code (`AclOperation`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    All = 2,
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    ClusterAction,
    DescribeConfigs,
    AlterConfigs,
    IdempotentWrite,
}

/// Returns whether an ACL's pattern covers the resource with this name.
pub(super) fn covers(acl: &Acl, name: &str) -> bool {
    match acl.pattern_type {
        PREFIXED => name.starts_with(&acl.resource_name),
        _ => acl.resource_name == name || acl.resource_name == WILDCARD,
    }
}

/// Parses an IP address or a CIDR range into an address and the number of its low bits that may vary.
fn parse_range(range: &str) -> Option<(IpAddr, u32)> {
    let Some((address, prefix)) = range.split_once('/') else { return Some((range.parse().ok()?, 0)) };
    let address: IpAddr = address.parse().ok()?;
    let bits: u32 = if address.is_ipv4() { 32 } else { 128 };
    Some((address, bits.checked_sub(prefix.parse().ok()?)?))
}

/// Returns whether the host of an ACL covers a client's address (KIP-1276).
pub(super) fn covers_host(acl: &Acl, host: IpAddr) -> bool {
    let (difference, free_bits) = match (parse_range(&acl.host), host) {
        (Some((IpAddr::V4(range), free)), IpAddr::V4(host)) => {
            (u128::from(range.to_bits() ^ host.to_bits()), free)
        }
        (Some((IpAddr::V6(range), free)), IpAddr::V6(host)) => (range.to_bits() ^ host.to_bits(), free),
        _ => return acl.host == WILDCARD,
    };
    difference.checked_shr(free_bits).unwrap_or(0) == 0
}

/// Returns why an ACL cannot be created, if it cannot. Source: `AclApis`, `AclControlManager.validateNewAcl`.
pub fn invalid_reason(acl: &Acl) -> Option<&'static str> {
    let is_cluster = acl.resource_type == ResourceKind::Cluster as i8;
    let rules = [
        (
            (ANY + 1..=LAST_RESOURCE_TYPE).contains(&acl.resource_type),
            "An ACL needs a specific resource type.",
        ),
        (matches!(acl.pattern_type, LITERAL | PREFIXED), "The pattern type must be LITERAL or PREFIXED."),
        ((ANY + 1..=LAST_OPERATION).contains(&acl.operation), "An ACL needs a specific operation, or ALL."),
        (matches!(acl.permission_type, DENY | ALLOW), "The permission type must be ALLOW or DENY."),
        (!acl.resource_name.is_empty(), "An ACL needs a resource name."),
        (
            !is_cluster || acl.resource_name == CLUSTER_NAME,
            "The name of the cluster resource is kafka-cluster.",
        ),
        (acl.principal.contains(':'), "A principal has the form TYPE:NAME, such as User:alice."),
        (!acl.host.is_empty(), "An ACL needs a host, or *."),
        (!acl.host.contains('/') || parse_range(&acl.host).is_some(), "The host is not a valid CIDR range."),
    ];
    rules.into_iter().find(|(holds, _)| !holds).map(|(_, reason)| reason)
}

/// The filter of a DescribeAcls or DeleteAcls request. `None` and [`ANY`] match everything.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AclFilter<'a> {
    pub resource_type: i8,
    pub resource_name: Option<&'a str>,
    pub pattern_type: i8,
    pub principal: Option<&'a str>,
    pub host: Option<&'a str>,
    pub operation: i8,
    pub permission_type: i8,
}

/// Builds an [`AclFilter`] from a `DescribeAclsRequest` or a `DeleteAclsFilter`, which have the same fields.
macro_rules! acl_filter {
    ($message:expr) => {
        $crate::security::acl::AclFilter {
            resource_type: $message.resource_type_filter,
            resource_name: $message.resource_name_filter.as_deref(),
            pattern_type: $message.pattern_type_filter,
            principal: $message.principal_filter.as_deref(),
            host: $message.host_filter.as_deref(),
            operation: $message.operation,
            permission_type: $message.permission_type,
        }
    };
}
pub(crate) use acl_filter;

impl AclFilter<'_> {
    /// Returns whether Kafka knows all codes of the filter.
    pub fn is_valid(&self) -> bool {
        (ANY..=LAST_RESOURCE_TYPE).contains(&self.resource_type)
            && (ANY..=PREFIXED).contains(&self.pattern_type)
            && (ANY..=LAST_OPERATION).contains(&self.operation)
            && (ANY..=ALLOW).contains(&self.permission_type)
    }

    /// Returns whether the filter selects an ACL. Source: `AclBindingFilter.matches`.
    pub fn matches(&self, acl: &Acl) -> bool {
        let is_code = |wanted: i8, code: i8| wanted == ANY || wanted == code;
        let is_text = |wanted: Option<&str>, text: &str| wanted.is_none_or(|wanted| wanted == text);
        let is_pattern = match self.pattern_type {
            MATCH => self.resource_name.is_none_or(|name| covers(acl, name)),
            wanted => is_code(wanted, acl.pattern_type) && is_text(self.resource_name, &acl.resource_name),
        };
        let is_resource = is_pattern && is_code(self.resource_type, acl.resource_type);
        let is_client = is_text(self.principal, &acl.principal) && is_text(self.host, &acl.host);
        let is_permission =
            is_code(self.operation, acl.operation) && is_code(self.permission_type, acl.permission_type);
        is_resource && is_client && is_permission
    }
}

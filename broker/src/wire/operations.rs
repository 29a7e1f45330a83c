//! Authorized operations (KIP-430). Handlers report all of them, and the authorizer removes those that a
//! client may not perform.

/// A resource type for which authorized operations are reported.
#[derive(Debug, Clone, Copy)]
pub enum Operations {
    /// The cluster.
    Cluster,
    /// A topic.
    Topic,
    /// A group.
    Group,
}

impl Operations {
    /// Returns the `authorized_operations` bit field, with one bit per `AclOperation`, or `i32::MIN` if the
    /// request did not ask for it. Source: `AclEntry.supportedOperations`.
    pub fn authorized(self, is_requested: bool) -> i32 {
        let [
            read,
            write,
            create,
            delete,
            alter,
            describe,
            cluster_action,
            describe_configs,
            alter_configs,
            idempotent_write,
        ] = std::array::from_fn(|index| 1 << (3 + index));
        let common = describe | describe_configs | alter_configs;
        if !is_requested {
            return i32::MIN;
        }
        match self {
            Operations::Cluster => common | create | alter | cluster_action | idempotent_write,
            Operations::Topic => common | read | write | create | delete | alter,
            Operations::Group => common | read | delete,
        }
    }
}

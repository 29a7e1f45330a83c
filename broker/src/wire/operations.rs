//! Authorized operations (KIP-430): without an authorizer everybody may do all that can be done.

/// What operations are done to.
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
    /// A bit for each `AclOperation`, or what the field holds if nobody has asked. Source: `AclEntry.supportedOperations`.
    pub fn authorized(self, is_asked: bool) -> i32 {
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
        let of_all = describe | describe_configs | alter_configs;
        match self {
            _ if !is_asked => i32::MIN,
            Operations::Cluster => of_all | create | alter | cluster_action | idempotent_write,
            Operations::Topic => of_all | read | write | create | delete | alter,
            Operations::Group => of_all | read | delete,
        }
    }
}

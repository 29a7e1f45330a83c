//! The settings with which brokers authenticate and authorize external clients.

use std::collections::BTreeMap;

use crate::collections::{VecMap, VecSet};
use crate::metadata::UserScramCredentialRecord;
use crate::time::Duration;

/// The security settings of a cluster. TLS is not among them, because it ends at the sockets.
#[derive(Debug, Clone, Default)]
pub struct SecurityConfig {
    /// The SASL settings of the client listener; `None` if it does not use SASL.
    pub sasl: Option<SaslConfig>,
    /// The settings of the authorizer; `None` if `authorizer.class.name` is not set.
    pub authorizer: Option<AuthorizerConfig>,
    /// The credentials that the cluster is formatted with (`kafka-storage format --add-scram`).
    pub initial_credentials: Vec<UserScramCredentialRecord>,
    /// The configs from which these settings come, except those with passwords, for DescribeConfigs.
    pub described: BTreeMap<String, String>,
}

/// The SASL settings of a listener.
#[derive(Debug, Clone, Default)]
pub struct SaslConfig {
    /// The `sasl.enabled.mechanisms`: some of PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512.
    pub mechanisms: Vec<String>,
    /// The password of each user of PLAIN (`user_NAME` in `sasl.jaas.config`).
    pub plain_passwords: VecMap<String, String>,
    /// The time after which a client must authenticate again (`connections.max.reauth.ms`, KIP-368).
    pub session_lifetime: Option<Duration>,
}

/// The settings of Kafka's `StandardAuthorizer` (KIP-801).
#[derive(Debug, Clone, Default)]
pub struct AuthorizerConfig {
    /// The `super.users`, to which no ACL applies.
    pub super_users: VecSet<String>,
    /// Whether a resource without any ACL is open to all (`allow.everyone.if.no.acl.found`).
    pub allows_without_acl: bool,
}

/// Returns whether a config of a broker or client concerns encryption, authentication or authorization.
pub fn is_security_config(name: &str) -> bool {
    const WORDS: [&str; 10] = [
        "acl",
        "authentication",
        "authorizer",
        "delegation",
        "principal",
        "reauth",
        "sasl",
        "security",
        "ssl",
        "super",
    ];
    name.split('.').any(|word| WORDS.contains(&word))
}

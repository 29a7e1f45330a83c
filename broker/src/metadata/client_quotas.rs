//! Client quotas: the entities that they apply to, and their limits (KIP-13, KIP-55, KIP-546).

use std::fmt;

use crate::collections::VecMap;

/// `ClientQuotaEntity.USER`.
const USER: &str = "user";
/// `ClientQuotaEntity.CLIENT_ID`.
const CLIENT_ID: &str = "client-id";
/// `ClientQuotaEntity.IP`.
const IP: &str = "ip";

/// One component (user, client id or IP) of a quota entity. Variants are ordered by precedence, lowest first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum QuotaName {
    /// The component is not specified, so all its values share the quota.
    #[default]
    Any,
    /// The default entity, which applies to each value that has no quota by name.
    Default,
    /// The user, client id or IP with this name.
    Named(String),
}

impl QuotaName {
    fn matches(&self, name: &str) -> bool {
        match self {
            QuotaName::Any | QuotaName::Default => true,
            QuotaName::Named(entity_name) => entity_name == name,
        }
    }
}

/// The entity that a quota applies to. At least one component is specified.
///
/// The type's ordering is the precedence of quotas (QUO-1): the greatest entity that matches a client
/// applies. The user takes precedence over the client id. Source: `ClientQuotaManager`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct QuotaEntity {
    /// The principal's name.
    pub user: QuotaName,
    /// `client.id`.
    pub client_id: QuotaName,
    /// The source address of connections (KIP-612). It cannot be combined with the other components.
    pub ip: QuotaName,
}

/// The reason why a client quota entity is rejected with `INVALID_REQUEST`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum QuotaEntityError {
    /// The name of an `ip` component is not an IP address.
    #[error("The name of an ip entity must be an IP address.")]
    InvalidIp,
    /// The entity type is none of `user`, `client-id` and `ip`.
    #[error("Unhandled client quota entity type: {0}")]
    UnknownType(String),
    /// Two components have this entity type.
    #[error("Invalid client quota entity, duplicate entity entry {0}")]
    DuplicateType(String),
    /// The component of this entity type has an empty name.
    #[error("Empty {0} not supported")]
    EmptyName(String),
    /// The entity has no component.
    #[error("Invalid empty client quota entity")]
    Empty,
    /// An `ip` component is not the only one.
    #[error("An IP address cannot be combined with a user or a client id.")]
    IpCombined,
}

impl QuotaEntity {
    /// Builds an entity from its components, each an entity type and a name (`None` for the default). Source:
    /// `ClientQuotaControlManager.validateEntity`.
    ///
    /// # Errors
    ///
    /// Fails if the components are not a valid entity.
    pub fn from_parts<'a>(
        parts: impl Iterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Result<Self, QuotaEntityError> {
        let mut entity = QuotaEntity::default();
        for (kind, name) in parts {
            let side = match kind {
                USER => &mut entity.user,
                CLIENT_ID => &mut entity.client_id,
                IP if name.is_some_and(|name| name.parse::<core::net::IpAddr>().is_err()) => {
                    return Err(QuotaEntityError::InvalidIp);
                }
                IP => &mut entity.ip,
                _ => return Err(QuotaEntityError::UnknownType(kind.to_owned())),
            };
            if *side != QuotaName::Any {
                return Err(QuotaEntityError::DuplicateType(kind.to_owned()));
            }
            *side = match name {
                Some("") => return Err(QuotaEntityError::EmptyName(kind.to_owned())),
                Some(name) => QuotaName::Named(name.to_string()),
                None => QuotaName::Default,
            };
        }
        if entity == QuotaEntity::default() {
            return Err(QuotaEntityError::Empty);
        }
        if entity.ip != QuotaName::Any && entity.parts().count() > 1 {
            return Err(QuotaEntityError::IpCombined);
        }
        Ok(entity)
    }

    /// Returns the entity's components. See [`QuotaEntity::from_parts`].
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, Option<&str>)> {
        [(USER, &self.user), (CLIENT_ID, &self.client_id), (IP, &self.ip)].into_iter().filter_map(
            |(kind, name)| match name {
                QuotaName::Any => None,
                QuotaName::Default => Some((kind, None)),
                QuotaName::Named(name) => Some((kind, Some(name.as_str()))),
            },
        )
    }

    /// Returns whether the entity matches this client, regardless of precedence.
    pub fn matches(&self, user: &str, client_id: &str) -> bool {
        self.user.matches(user) && self.client_id.matches(client_id)
    }
}

/// Formats the entity like `user <default>, client-id p`.
impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, (kind, name)) in self.parts().enumerate() {
            write!(f, "{}{kind} {}", if n == 0 { "" } else { ", " }, name.unwrap_or("<default>"))?;
        }
        Ok(())
    }
}

/// The type of a quota.
///
/// Limit (simulation): only byte rate quotas are enforced. The others are stored and reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaKey {
    /// Bytes per second that are fetched from each broker.
    ConsumerByteRate,
    /// Bytes per second that are produced to each broker.
    ProducerByteRate,
    /// The percentage of one thread's time (KIP-124).
    RequestPercentage,
    /// Partitions per second that are created or deleted (KIP-599).
    ControllerMutationRate,
    /// Connections per second from one address (KIP-612).
    ConnectionCreationRate,
}

impl QuotaKey {
    /// Returns Kafka's name for the quota (`QuotaConfig`).
    pub fn name(self) -> &'static str {
        match self {
            QuotaKey::ConsumerByteRate => "consumer_byte_rate",
            QuotaKey::ProducerByteRate => "producer_byte_rate",
            QuotaKey::RequestPercentage => "request_percentage",
            QuotaKey::ControllerMutationRate => "controller_mutation_rate",
            QuotaKey::ConnectionCreationRate => "connection_creation_rate",
        }
    }

    /// Returns the quota key with this name, if there is one.
    pub fn from_name(name: &str) -> Option<Self> {
        use QuotaKey::*;
        [
            ConsumerByteRate,
            ProducerByteRate,
            RequestPercentage,
            ControllerMutationRate,
            ConnectionCreationRate,
        ]
        .into_iter()
        .find(|key| key.name() == name)
    }
}

/// A cluster's client quotas: each entity's limits, in the unit of their key.
pub type ClientQuotas = VecMap<QuotaEntity, VecMap<QuotaKey, Quota>>;

/// The value of a quota: an `f64`, stored as its bits so that it supports exact equality.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Quota(u64);

impl Quota {
    /// Creates a quota with the given value.
    pub fn of(value: f64) -> Self {
        Quota(value.to_bits())
    }

    /// Returns the quota's value.
    pub fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl fmt::Debug for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.get())
    }
}

/// The new limit in a quota record. `None` removes the quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuotaLimit(pub Option<Quota>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_entities_is_kafkas_precedence() {
        // The table in the documentation of `ClientQuotaManager`, highest precedence first.
        let named = |name: &'static str| Some(Some(name));
        let table = [
            (named("u"), named("c")),
            (named("u"), Some(None)),
            (named("u"), None),
            (Some(None), named("c")),
            (Some(None), Some(None)),
            (Some(None), None),
            (None, named("c")),
            (None, Some(None)),
        ];
        let entity = |(user, client_id): (Option<Option<&'static str>>, Option<Option<&'static str>>)| {
            let parts = [user.map(|name| (USER, name)), client_id.map(|name| (CLIENT_ID, name))];
            QuotaEntity::from_parts(parts.into_iter().flatten()).unwrap()
        };
        let entities = table.map(entity);
        assert!(entities.windows(2).all(|pair| pair[0] > pair[1]), "{entities:?}");
        assert!(entities.iter().all(|entity| entity.matches("u", "c")));
        let of_others = entities.iter().filter(|entity| entity.matches("v", "d")).count();
        assert_eq!(of_others, 3, "the defaults");
    }

    #[test]
    fn an_invalid_entity_is_rejected_with_a_reason() {
        let refused = |parts: &[(&str, Option<&str>)]| {
            QuotaEntity::from_parts(parts.iter().copied()).expect_err("no such entity").to_string()
        };
        assert_eq!(refused(&[]), "Invalid empty client quota entity");
        assert_eq!(refused(&[("rack", None)]), "Unhandled client quota entity type: rack");
        assert!(refused(&[(USER, None), (IP, None)]).contains("cannot be combined"));
        assert_eq!(refused(&[(USER, Some(""))]), "Empty user not supported");
        let twice = refused(&[(USER, Some("u")), (USER, None)]);
        assert_eq!(twice, "Invalid client quota entity, duplicate entity entry user");
    }
}

//! Quotas of clients: for whom they are, and how much they allow (KIP-13, KIP-55, KIP-546).

use std::fmt;

use crate::collections::VecMap;

/// `ClientQuotaEntity.USER`.
const USER: &str = "user";
/// `ClientQuotaEntity.CLIENT_ID`.
const CLIENT_ID: &str = "client-id";
/// `ClientQuotaEntity.IP`.
const IP: &str = "ip";

/// What a quota says about one side of a client. Ordered by precedence: a later one wins.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum QuotaName {
    /// Nothing: all of them together.
    #[default]
    Any,
    /// Each one for which there is no quota by name.
    Default,
    /// This one.
    Named(String),
}

impl QuotaName {
    fn matches(&self, name: &str) -> bool {
        match self {
            QuotaName::Any | QuotaName::Default => true,
            QuotaName::Named(own) => own == name,
        }
    }
}

/// Whom a quota is for. At least one side says something.
///
/// The order of the type is the precedence of quotas (QUO-1): of all that match a client the greatest holds. What is said
/// about the user counts before what is said about the client id. Source: `ClientQuotaManager`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct QuotaEntity {
    /// The principal's name.
    pub user: QuotaName,
    /// `client.id`.
    pub client_id: QuotaName,
    /// The address that connections come from (KIP-612); it stands alone.
    pub ip: QuotaName,
}

impl QuotaEntity {
    /// The entity that these parts name: a type, and a name or `None` for the default. Errors: a sentence that says why there
    /// is none (INVALID_REQUEST). Source: `ClientQuotaControlManager.validateEntity`.
    pub fn from_parts<'a>(parts: impl Iterator<Item = (&'a str, Option<&'a str>)>) -> Result<Self, String> {
        let mut entity = QuotaEntity::default();
        for (kind, name) in parts {
            let side = match kind {
                USER => &mut entity.user,
                CLIENT_ID => &mut entity.client_id,
                IP if name.is_some_and(|name| name.parse::<core::net::IpAddr>().is_err()) => {
                    return Err("An ip is named by its address.".into());
                }
                IP => &mut entity.ip,
                _ => return Err(format!("Unhandled client quota entity type: {kind}")),
            };
            if *side != QuotaName::Any {
                return Err(format!("Invalid client quota entity, duplicate entity entry {kind}"));
            }
            *side = match name {
                Some("") => return Err(format!("Empty {kind} not supported")),
                Some(name) => QuotaName::Named(name.to_string()),
                None => QuotaName::Default,
            };
        }
        if entity == QuotaEntity::default() {
            return Err("Invalid empty client quota entity".to_string());
        }
        if entity.ip != QuotaName::Any && entity.parts().count() > 1 {
            return Err("An IP address cannot be combined with a user or a client id.".into());
        }
        Ok(entity)
    }

    /// The entity as parts: see [`QuotaEntity::from_parts`].
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, Option<&str>)> {
        [(USER, &self.user), (CLIENT_ID, &self.client_id), (IP, &self.ip)].into_iter().filter_map(
            |(kind, name)| match name {
                QuotaName::Any => None,
                QuotaName::Default => Some((kind, None)),
                QuotaName::Named(name) => Some((kind, Some(name.as_str()))),
            },
        )
    }

    /// Is it for this client, if nothing greater is?
    pub fn matches(&self, user: &str, client_id: &str) -> bool {
        self.user.matches(user) && self.client_id.matches(client_id)
    }
}

/// As in `user <default>, client-id p`.
impl fmt::Display for QuotaEntity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, (kind, name)) in self.parts().enumerate() {
            write!(f, "{}{kind} {}", if n == 0 { "" } else { ", " }, name.unwrap_or("<default>"))?;
        }
        Ok(())
    }
}

/// What a quota limits.
///
/// Differs from Kafka: only the byte rates are enforced; the others are kept and told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuotaKey {
    /// Bytes per second that are fetched from each broker.
    ConsumerByteRate,
    /// Bytes per second that are produced to each broker.
    ProducerByteRate,
    /// Per cent of the time of one thread (KIP-124).
    RequestPercentage,
    /// Partitions per second that are created or deleted (KIP-599).
    ControllerMutationRate,
    /// Connections per second from one address (KIP-612).
    ConnectionCreationRate,
}

impl QuotaKey {
    /// Kafka's name (`QuotaConfig`).
    pub fn name(self) -> &'static str {
        match self {
            QuotaKey::ConsumerByteRate => "consumer_byte_rate",
            QuotaKey::ProducerByteRate => "producer_byte_rate",
            QuotaKey::RequestPercentage => "request_percentage",
            QuotaKey::ControllerMutationRate => "controller_mutation_rate",
            QuotaKey::ConnectionCreationRate => "connection_creation_rate",
        }
    }

    /// The key of this name.
    pub fn of_name(name: &str) -> Option<Self> {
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

/// The quotas of a cluster: what each entity may do, in the key's unit.
pub type ClientQuotas = VecMap<QuotaEntity, VecMap<QuotaKey, Quota>>;

/// How much is allowed: a decimal number, kept as its bits so that two can be equal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Quota(u64);

impl Quota {
    /// So much.
    pub fn of(value: f64) -> Self {
        Quota(value.to_bits())
    }

    /// How much.
    pub fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl fmt::Debug for Quota {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.get())
    }
}

/// What a record says of a quota: the new limit. None takes it away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuotaLimit(pub Option<Quota>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_entities_is_kafkas_precedence() {
        // The table in the documentation of `ClientQuotaManager`, the strongest first.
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
    fn an_entity_that_nobody_is_has_a_reason() {
        let refused = |parts: &[(&str, Option<&str>)]| {
            QuotaEntity::from_parts(parts.iter().copied()).expect_err("no such entity")
        };
        assert_eq!(refused(&[]), "Invalid empty client quota entity");
        assert_eq!(refused(&[("rack", None)]), "Unhandled client quota entity type: rack");
        assert!(refused(&[(USER, None), (IP, None)]).contains("cannot be combined"));
        assert_eq!(refused(&[(USER, Some(""))]), "Empty user not supported");
        let twice = refused(&[(USER, Some("u")), (USER, None)]);
        assert_eq!(twice, "Invalid client quota entity, duplicate entity entry user");
    }
}

//! The topics, brokers and clients that have dynamic configs or quotas below `/config`.

use std::collections::BTreeMap;

use super::znodes::{self, EntityConfig};
use crate::metadata::{
    ClientQuotaRecord, ConfigRecord, MetadataRecord, Quota, QuotaEntity, QuotaKey, QuotaLimit, ResourceType,
};

/// The name of the default entity of a type.
const DEFAULT: &str = "<default>";
/// The name below `/config` of each component of a quota entity.
const QUOTA_TYPES: [(&str, &str); 3] = [("user", "users"), ("client-id", "clients"), ("ip", "ips")];

/// The owner of an [`EntityConfig`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Entity {
    /// A topic, a broker, or all brokers if the name is empty.
    Resource(ResourceType, String),
    /// A user, client id or IP address.
    Quota(QuotaEntity),
}

impl Entity {
    /// The children of `/config` that hold entities.
    pub const TYPES: [&str; 5] = ["topics", "brokers", "users", "clients", "ips"];

    /// Parses a path below `/config`, such as `topics/orders` or `users/alice/clients/<default>`.
    pub fn parse(path: &str) -> Option<Entity> {
        let parts: Vec<&str> = path.split('/').collect();
        let name = |part: &str| (part != DEFAULT).then(|| unescape(part));
        match parts[..] {
            ["topics", topic] => Some(Entity::Resource(ResourceType::Topic, topic.to_owned())),
            ["brokers", id] => Some(Entity::Resource(ResourceType::Broker, name(id).unwrap_or_default())),
            _ => {
                let component = |pair: &[&str]| {
                    let (kind, _) = QUOTA_TYPES.iter().find(|(_, directory)| *directory == pair[0])?;
                    Some((*kind, name(pair.get(1)?)))
                };
                let components: Vec<_> = parts.chunks(2).map(component).collect::<Option<_>>()?;
                let components = components.iter().map(|(kind, name)| (*kind, name.as_deref()));
                QuotaEntity::from_parts(components).ok().map(Entity::Quota)
            }
        }
    }

    /// Returns the path below `/config`, or `None` for a type of resource that only KRaft has.
    pub fn relative_path(&self) -> Option<String> {
        match self {
            Entity::Resource(ResourceType::Topic, name) => Some(format!("topics/{name}")),
            Entity::Resource(ResourceType::Broker, id) => {
                Some(format!("brokers/{}", if id.is_empty() { DEFAULT } else { id }))
            }
            Entity::Resource(..) => None,
            Entity::Quota(entity) => {
                let part = |(kind, name): (&str, Option<&str>)| {
                    let (_, directory) = QUOTA_TYPES.iter().find(|(entity_type, _)| *entity_type == kind)?;
                    Some(format!("{directory}/{}", name.map_or(DEFAULT.to_owned(), escape)))
                };
                Some(entity.parts().map(part).collect::<Option<Vec<_>>>()?.join("/"))
            }
        }
    }

    /// Returns the absolute path of the config, or `None` as [`Entity::relative_path`] does.
    pub fn path(&self) -> Option<String> {
        Some(format!("{}/{}", znodes::CONFIG, self.relative_path()?))
    }

    /// Returns the entity whose config is at this absolute path.
    pub fn at(path: &str) -> Option<Entity> {
        Entity::parse(path.strip_prefix(znodes::CONFIG)?.strip_prefix('/')?)
    }

    /// Returns the entity, name and value that a config or quota record sets.
    pub fn changed_by(record: &MetadataRecord) -> Option<(Entity, String, Option<String>)> {
        match record {
            MetadataRecord::Config(config) => {
                let entity = Entity::Resource(config.resource_type, config.resource_name.clone());
                Some((entity, config.name.clone(), config.value.clone()))
            }
            MetadataRecord::ClientQuota(change) => {
                let value = change.value.0.map(|quota| quota.get().to_string());
                Some((Entity::Quota(change.entity.clone()), change.key.name().to_owned(), value))
            }
            _ => None,
        }
    }

    /// Returns the metadata records that change this entity's config from `before` to `after`.
    pub fn records(&self, before: &EntityConfig, after: &EntityConfig) -> Vec<MetadataRecord> {
        let before = &before.config;
        let after: &BTreeMap<_, _> = &after.config;
        let removed = before.keys().filter(|name| !after.contains_key(*name));
        let changed = after.keys().filter(|name| before.get(*name) != after.get(*name));
        removed.chain(changed).filter_map(|name| self.record(name, after.get(name))).collect()
    }

    fn record(&self, name: &str, value: Option<&String>) -> Option<MetadataRecord> {
        Some(match self.clone() {
            Entity::Resource(resource_type, resource_name) => {
                ConfigRecord { resource_type, resource_name, name: name.to_owned(), value: value.cloned() }
                    .into()
            }
            Entity::Quota(entity) => {
                let value = QuotaLimit(value.and_then(|text| text.parse().ok()).map(Quota::of));
                ClientQuotaRecord { entity, key: QuotaKey::from_name(name)?, value }.into()
            }
        })
    }
}

/// Escapes the characters that have a meaning in a path.
///
/// Differs from Kafka: the znode of a user or client id escapes only the characters that have a meaning in a
/// path. Kafka URL-encodes all special characters.
fn escape(name: &str) -> String {
    name.replace('%', "%25").replace('/', "%2F").replace('<', "%3C").replace('.', "%2E")
}

fn unescape(name: &str) -> String {
    name.replace("%2E", ".").replace("%3C", "<").replace("%2F", "/").replace("%25", "%")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_identifies_its_entity() {
        for path in ["topics/a.b", "brokers/<default>", "brokers/1", "users/a%2Fb/clients/<default>"] {
            assert_eq!(Entity::parse(path).and_then(|entity| entity.relative_path()).as_deref(), Some(path));
        }
        for path in ["changes/config_change_1", "users/a/clients", "topics"] {
            assert_eq!(Entity::parse(path), None, "{path}");
        }
    }

    #[test]
    fn only_differences_become_records() {
        let config = |pairs: &[(&str, &str)]| EntityConfig {
            config: pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        };
        let topic = Entity::Resource(ResourceType::Topic, "t".into());
        let records = topic.records(&config(&[("a", "1"), ("b", "2")]), &config(&[("b", "2"), ("c", "3")]));
        let expected = [ConfigRecord::topic("t", "a", None), ConfigRecord::topic("t", "c", Some("3"))];
        assert_eq!(records, expected.map(MetadataRecord::from));
    }
}

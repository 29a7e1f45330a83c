//! The binary encoding of the field types used in metadata records.

use super::client_quotas::{Quota, QuotaEntity, QuotaKey, QuotaLimit};
use super::migration::ZkMigrationState;
use super::record::ResourceType;
use super::registration::{LeaderRecoveryState, SupportedLevels};
use crate::collections::VecMap;
use crate::ids::NodeId;
use crate::records::{Field, FieldReader, FieldWriter, Malformed, coded, record};

coded!(ResourceType, "config resource type out of range");
coded!(ZkMigrationState, "migration state out of range");
coded!(LeaderRecoveryState, "leader recovery state out of range");

/// A leader id, encoded as -1 if there is no leader.
impl Field for Option<NodeId> {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.unwrap_or(NodeId(-1)));
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        match from.get()? {
            NodeId(-1) => Ok(None),
            leader if leader.0 >= 0 => Ok(Some(leader)),
            _ => Err(Malformed("leader out of range")),
        }
    }
}

/// A leader change. `None` is encoded by omitting the tagged field.
impl Field for Option<Option<NodeId>> {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.flatten());
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        from.get().map(Some)
    }
}

/// A change of the leader recovery state. `None` is encoded by omitting the tagged field.
impl Field for Option<LeaderRecoveryState> {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.unwrap_or_default());
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        from.get().map(Some)
    }
}

/// A fencing change, encoded as fenced (1), unfenced (-1) or unchanged (0).
impl Field for Option<bool> {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.map_or(0_i8, |fenced| if fenced { 1 } else { -1 }));
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        match from.get::<i8>()? {
            0 => Ok(None),
            1 => Ok(Some(true)),
            -1 => Ok(Some(false)),
            _ => Err(Malformed("fencing change out of range")),
        }
    }
}

record! {
    /// A feature and its levels (`BrokerFeature`).
    struct BrokerFeature {
        /// The feature's name.
        name: String,
        /// Lowest supported level.
        min: i16,
        /// Highest supported level.
        max: i16,
    }
}

/// A broker's supported features, encoded as a list.
impl Field for VecMap<String, SupportedLevels> {
    fn write(&self, out: &mut FieldWriter) {
        let feature = |(name, levels): (&String, &SupportedLevels)| BrokerFeature {
            name: name.clone(),
            min: levels.min,
            max: levels.max,
        };
        out.put(&self.iter().map(feature).collect::<Vec<_>>());
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let features: Vec<BrokerFeature> = from.get()?;
        Ok(features.into_iter().map(|f| (f.name, SupportedLevels { min: f.min, max: f.max })).collect())
    }
}

/// A quota entity, encoded as a list of components: each an entity type and a name (null for the default).
impl Field for QuotaEntity {
    fn write(&self, out: &mut FieldWriter) {
        let part = |(kind, name): (&str, Option<&str>)| (kind.to_string(), name.map(str::to_string));
        out.put(&self.parts().map(part).collect::<Vec<_>>());
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let parts: Vec<(String, Option<String>)> = from.get()?;
        let parts = parts.iter().map(|(kind, name)| (kind.as_str(), name.as_deref()));
        QuotaEntity::from_parts(parts).map_err(|_| Malformed("invalid quota entity"))
    }
}

/// A quota key, encoded as its name.
impl Field for QuotaKey {
    fn write(&self, out: &mut FieldWriter) {
        out.text(Some(self.name()));
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        from.text()?.and_then(QuotaKey::from_name).ok_or(Malformed("quota of an unknown key"))
    }
}

/// A quota limit, encoded as a float and a flag that says whether the quota is removed.
impl Field for QuotaLimit {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.0.map_or(0.0, Quota::get)).put(&self.0.is_none());
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let value: f64 = from.get()?;
        let is_removed: bool = from.get()?;
        Ok(QuotaLimit((!is_removed).then_some(Quota::of(value))))
    }
}

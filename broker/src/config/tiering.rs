//! The topic configs of tiered storage: their effective values and their validation (KIP-405, KIP-950, KIP-1241).

use super::{BrokerConfig, ConfigKind, TopicConfig};

/// The value of a local retention config that stands for the total retention.
pub const AS_RETENTION: i64 = -2;
/// The type of a local retention config.
pub(super) const LOCAL_LIMIT: ConfigKind = ConfigKind::Long { min: AS_RETENTION };

/// The effective settings of a tiered topic. A limit of -1 is never reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tiering {
    /// Whether segments are uploaded. If not, local segments follow the total retention.
    pub copies: bool,
    /// The age beyond which an uploaded segment leaves the disk.
    pub local_retention_ms: i64,
    /// The local size beyond which uploaded segments leave the disk.
    pub local_retention_bytes: i64,
    /// The age at which a segment is uploaded.
    pub copy_lag_ms: i64,
    /// The size of the newer segments at which a segment is uploaded.
    pub copy_lag_bytes: i64,
}

impl TopicConfig {
    /// Returns the effective settings of tiered storage, or `None` if the topic does not use it.
    pub fn tiering(&self) -> Option<Tiering> {
        let resolve = |local, unset, inherited| if local == unset { inherited } else { local };
        let local_retention_ms = resolve(self.local_retention_ms, AS_RETENTION, self.retention_ms);
        let local_retention_bytes = resolve(self.local_retention_bytes, AS_RETENTION, self.retention_bytes);
        if !self.is_tiered || self.cleanup_policy.compacts {
            return None;
        }
        Some(Tiering {
            copies: !self.is_copy_disabled,
            local_retention_ms,
            local_retention_bytes,
            copy_lag_ms: resolve(self.copy_lag_ms, -1, local_retention_ms),
            copy_lag_bytes: resolve(self.copy_lag_bytes, -1, local_retention_bytes),
        })
    }
}

/// The reason why the controller rejects the tiering configs of a topic. `unit` is `ms` or `bytes`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTiering {
    /// The cluster has no tiered storage.
    #[error("remote.storage.enable=true needs the broker config remote.log.storage.system.enable=true")]
    SystemDisabled,
    /// The topic is compacted.
    #[error("remote.storage.enable=true needs a cleanup.policy without compact")]
    Compacted,
    /// Local retention exceeds the total retention.
    #[error("local.retention.{unit}={local} must not keep more than retention.{unit}={total}")]
    LocalRetention { unit: &'static str, local: i64, total: i64 },
    /// The copy lag exceeds local retention.
    #[error("remote.copy.lag.{unit}={lag} must not exceed the local retention of {local}")]
    CopyLag { unit: &'static str, lag: i64, local: i64 },
    /// Uploads are disabled while local retention differs from the total retention.
    #[error(
        "remote.log.copy.disable=true needs local.retention.{unit} to be -2 or equal to retention.{unit}"
    )]
    CopyDisabled { unit: &'static str },
    /// Tiering is turned off without consent to the deletion.
    #[error(
        "remote.storage.enable=false deletes the remote segments and needs remote.log.delete.on.disable=true; to keep \
         them, set remote.log.copy.disable=true instead"
    )]
    DisabledWithoutDeletion,
}

/// Validates the tiering configs of a new or changed topic. Source: `LogConfig.validate`.
///
/// # Errors
///
/// Returns the first rule that the configs break.
pub fn check_tiering(
    topic: &TopicConfig,
    was_tiered: bool,
    broker: &BrokerConfig,
) -> Result<(), InvalidTiering> {
    if topic.is_tiered {
        if !broker.has_tiered_storage {
            return Err(InvalidTiering::SystemDisabled);
        }
    } else if was_tiered && !topic.deletes_on_disable {
        return Err(InvalidTiering::DisabledWithoutDeletion);
    } else {
        return Ok(());
    }
    let tiering = topic.tiering().ok_or(InvalidTiering::Compacted)?;
    for (unit, total, local, lag) in [
        ("bytes", topic.retention_bytes, tiering.local_retention_bytes, tiering.copy_lag_bytes),
        ("ms", topic.retention_ms, tiering.local_retention_ms, tiering.copy_lag_ms),
    ] {
        if total >= 0 && !(0..=total).contains(&local) {
            return Err(InvalidTiering::LocalRetention { unit, local, total });
        } else if local >= 0 && lag > local {
            return Err(InvalidTiering::CopyLag { unit, lag, local });
        } else if !tiering.copies && local != total {
            return Err(InvalidTiering::CopyDisabled { unit });
        }
    }
    Ok(())
}

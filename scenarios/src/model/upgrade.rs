//! The operator's actions in an upgrade to another Kafka release.

use serde::{Deserialize, Serialize};

use super::operation::REFUSED;
use super::{FaultAction, Micros, Operation, RollingMode, Target};
use crate::table::table;

table! {
    /// Nodes restart with the binaries of another release, one after another. Feature levels do not change.
    /// Dedicated controllers come first. A node stops only while all nodes are in service and in their ISRs. One that is
    /// down when the upgrade begins gets the release at its next start.
    UPGRADE "upgrade" => make FaultAction::RollingRestart {
        /// The Kafka release, such as "4.4". An older one is a rollback.
        release "to" = new_release() as Release;
        /// The nodes to upgrade.
        target = target() as Target, "nodes", Target::nodes();
        /// How long each node is back in service before the next one stops.
        gap = duration() as Duration, "5s", Micros::from_secs(5);
        /// How long each node is down.
        down = duration() as Duration, "1s", Micros::from_secs(1);
        with mode = RollingMode::Shutdown;
        with replace_with = None;
        with surge = false;
        with await_ready = true;
        with await_min_isr = false;
    }
}

pub(crate) const FINALIZED_FEATURES: &[&str] = &["all", "metadata"];

/// The features that `finalize` raises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FinalizedFeatures {
    /// Every feature, as `kafka-features upgrade --release-version` does.
    All,
    /// Only `metadata.version`, as `kafka-features upgrade --metadata` and Strimzi do.
    Metadata,
}

table! {
    /// Raises feature levels to those of a release, in one request (UpdateFeatures).
    FINALIZE "finalize" => make Operation::Finalize {
        /// The features to raise: all, or only metadata.version.
        features = one_of(FINALIZED_FEATURES) else None as Word(FINALIZED_FEATURES), "all", FinalizedFeatures::All;
        /// The release whose levels they get.
        to = release() else None as Release, "the newest that a node has";
        also REFUSED;
    }
}

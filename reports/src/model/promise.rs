//! The guarantees of a configuration, derived without running it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The guarantee that a configuration gives one topic, producer or group under one failure mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Promise {
    /// The subject: a topic name, `topic <- producer`, `group ID`, or `cluster` for the controller quorum.
    pub subject: String,
    /// The failure mode.
    pub ordeal: FailureMode,
    /// Whether acknowledged records survive the failure without duplicates or reordering. For `absence`,
    /// whether writes, reads and elections remain available.
    pub is_kept: bool,
    /// The possible effect, e.g. `records may be lost`; null if the guarantee holds. It names each internal
    /// topic that is at risk, e.g. `__consumer_offsets`.
    pub otherwise: Option<String>,
    /// The settings responsible, joined by `and`, e.g. `acks=1`; null if the guarantee holds or no setting is
    /// responsible.
    pub because: Option<String>,
    /// The settings that would make the guarantee hold, e.g. `acks=all`; null if it holds or no setting
    /// would.
    pub remedy: Option<String>,
    /// The causes that can explain the resulting anomalies; empty if the guarantee holds or only availability
    /// is at risk.
    #[serde(default)]
    pub causes: Vec<super::CauseKind>,
    /// The source for this behaviour, e.g. `KIP-966`; null if the guarantee holds.
    #[serde(default)]
    pub source: Option<String>,
}

impl Promise {
    /// The value of `because` for Kafka's default of not syncing each write to disk.
    pub const UNSYNCED: &str = "flush.messages above 1";
}

/// A kind of failure that a guarantee is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum FailureMode {
    /// One broker process crashes. Data written to the page cache survives.
    BrokerCrash,
    /// Several broker processes crash, together or in sequence.
    SeveralCrashes,
    /// One machine loses power, and with it all unsynced data.
    PowerLossOfOne,
    /// All machines lose power at the same time.
    PowerLossOfAll,
    /// One broker restarts with an empty disk.
    LostDisk,
    /// One machine is temporarily unavailable.
    Absence,
    /// A produce response is lost, and the producer retries.
    Retry,
    /// A consumer group rebalances.
    Rebalance,
    /// A consumer or replica of a compacted topic is offline for up to the scenario's time limit, at most one
    /// day.
    LongAbsence,
    /// Timestamps and clocks are skewed by as much as the scenario specifies.
    WrongTime,
    /// Clients keep writing to disks of the size that the scenario specifies.
    SmallDisk,
}

impl FailureMode {
    /// All failure modes, in display order.
    pub const ALL: [FailureMode; 11] = [
        FailureMode::BrokerCrash,
        FailureMode::SeveralCrashes,
        FailureMode::PowerLossOfOne,
        FailureMode::PowerLossOfAll,
        FailureMode::LostDisk,
        FailureMode::Absence,
        FailureMode::Retry,
        FailureMode::Rebalance,
        FailureMode::LongAbsence,
        FailureMode::WrongTime,
        FailureMode::SmallDisk,
    ];
}

impl fmt::Display for FailureMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            FailureMode::BrokerCrash => "a broker crash",
            FailureMode::SeveralCrashes => "multiple broker crashes",
            FailureMode::PowerLossOfOne => "power loss on one broker",
            FailureMode::PowerLossOfAll => "power loss on all brokers",
            FailureMode::LostDisk => "a disk loss",
            FailureMode::Absence => "a node outage",
            FailureMode::Retry => "a producer retry",
            FailureMode::Rebalance => "a group rebalance",
            FailureMode::LongAbsence => "a long consumer or replica outage",
            FailureMode::WrongTime => "clock or timestamp skew",
            FailureMode::SmallDisk => "limited disk space",
        })
    }
}

//! What the configuration promises, derived before anything runs.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What one topic, producer or group has to expect of one kind of trouble.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Promise {
    /// Whose records: a topic, `topic <- producer`, or `group ID`; `cluster` if it is about all of them.
    pub subject: String,
    /// The trouble.
    pub ordeal: Ordeal,
    /// Do acknowledged records survive it, each once and in order? Of an absence: do writes, reads and elections go on?
    pub is_kept: bool,
    /// What may happen if not, in a few words, e.g. `records may be lost`; null when it is kept.
    pub otherwise: Option<String>,
    /// The setting that is responsible, e.g. `acks=1`; null when it is kept or when no setting is.
    pub because: Option<String>,
    /// What would keep the promise, e.g. `acks=all`; null when it is kept or when nothing would.
    pub remedy: Option<String>,
    /// The causes that can then explain an anomaly; empty when it is kept or only availability is at risk.
    #[serde(default)]
    pub causes: Vec<super::CauseKind>,
    /// Where that is written, e.g. `KIP-966`; null when it is kept.
    #[serde(default)]
    pub source: Option<String>,
}

/// The kinds of trouble that a promise is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Ordeal {
    /// The process of one broker dies; its disk keeps what it was given.
    BrokerCrash,
    /// The processes of several brokers die, together or one after another.
    SeveralCrashes,
    /// One machine loses power: what was not synced is gone.
    PowerLossOfOne,
    /// All machines lose power at the same time.
    PowerLossOfAll,
    /// One broker comes back with an empty disk.
    LostDisk,
    /// One machine is away for a while: what needs it waits.
    Absence,
    /// An answer is lost, and the producer sends again.
    Retry,
    /// A group assigns its partitions anew.
    Rebalance,
    /// A reader or a replica of a compacted topic is away for as long as the scenario may take, a day at most.
    LongAbsence,
    /// Timestamps and clocks are as wrong as the scenario has them.
    WrongTime,
    /// Clients write on and on, to disks of the size that the scenario gives them.
    SmallDisk,
}

impl Ordeal {
    /// All of them, in the order in which they are told.
    pub const ALL: [Ordeal; 11] = [
        Ordeal::BrokerCrash,
        Ordeal::SeveralCrashes,
        Ordeal::PowerLossOfOne,
        Ordeal::PowerLossOfAll,
        Ordeal::LostDisk,
        Ordeal::Absence,
        Ordeal::Retry,
        Ordeal::Rebalance,
        Ordeal::LongAbsence,
        Ordeal::WrongTime,
        Ordeal::SmallDisk,
    ];
}

impl fmt::Display for Ordeal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Ordeal::BrokerCrash => "crash of a broker",
            Ordeal::SeveralCrashes => "crash of several brokers",
            Ordeal::PowerLossOfOne => "power loss of one broker",
            Ordeal::PowerLossOfAll => "power loss of all brokers",
            Ordeal::LostDisk => "loss of a disk",
            Ordeal::Absence => "absence of one machine",
            Ordeal::Retry => "retry of a producer",
            Ordeal::Rebalance => "rebalance of a group",
            Ordeal::LongAbsence => "long absence",
            Ordeal::WrongTime => "wrong time",
            Ordeal::SmallDisk => "small disk",
        })
    }
}

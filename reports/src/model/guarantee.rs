//! The guarantees of a configuration, derived without running it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The guarantee that a configuration gives one topic, producer or group under one failure mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Guarantee {
    /// The subject: a topic name, `topic <- producer`, `group ID`, `mirror A->B`, or
    /// `cluster` for the controller quorum. In a further cluster, it ends with `@NAME`.
    pub subject: String,
    /// The kind of failure that the guarantee is about, such as a broker crash.
    pub failure_mode: FailureMode,
    /// Whether acknowledged records survive the failure without duplicates or reordering. For `node-outage`
    /// and `rack-outage`, whether writes, reads and elections remain available.
    pub holds: bool,
    /// The condition under which the guarantee holds, e.g. `unless writes stop for delivery.timeout.ms=120000`,
    /// or that its risk needs, e.g. `while only one replica is in sync`; absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// The possible effect, e.g. `records may be lost`; null if the guarantee holds. It names each internal
    /// topic that is at risk, e.g. `__consumer_offsets`.
    pub risk: Option<String>,
    /// The settings responsible, joined by `and`, e.g. `acks=1`; null if the guarantee holds or no setting is
    /// responsible.
    pub reason: Option<String>,
    /// The settings that would make the guarantee hold, e.g. `acks=all`; null if it holds or no setting
    /// would.
    pub remedy: Option<String>,
    /// The behaviours of Kafka through which the failure can affect records; empty if only availability is at
    /// risk. If the guarantee holds, those that `condition` excepts.
    #[serde(default)]
    pub causes: Vec<super::CauseKind>,
    /// The source for this behaviour, e.g. `KIP-966`; null if the guarantee holds.
    #[serde(default)]
    pub source: Option<String>,
    /// The facts in `subject`, `risk` and `reason`, as separate fields.
    pub details: GuaranteeDetails,
}

impl Guarantee {
    /// The value of `reason` for Kafka's default of not syncing each write to disk.
    pub const UNSYNCED: &str = "flush.messages above 1";
}

/// The machine-readable facts about a guarantee.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct GuaranteeDetails {
    /// What the guarantee is about.
    pub subject: GuaranteeSubject,
    /// The name of the subject's cluster; absent for the first or only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The internal topics that are at risk, sorted, e.g. `__consumer_offsets`.
    pub internal_topics: Vec<String>,
    /// Whether one reason for the risk is that the initial configuration does not sync each write to disk,
    /// which is Kafka's default.
    pub initially_unsynced: bool,
}

/// The topic, group or cluster that a guarantee is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum GuaranteeSubject {
    /// A topic of the scenario.
    Topic {
        /// The name of the topic.
        name: String,
        /// A label for the producers concerned, e.g. `p-0 and 2 more`; null if all are concerned.
        producers: Option<String>,
    },
    /// A consumer group.
    Group {
        /// The group's `group.id`.
        id: String,
    },
    /// A MirrorMaker flow.
    Mirror {
        /// The source and the target, e.g. `primary->backup`.
        flow: String,
    },
    /// The controller quorum.
    Cluster,
}

impl fmt::Display for GuaranteeSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GuaranteeSubject::Topic { name, producers: Some(producers) } => {
                write!(f, "{name} <- {producers}")
            }
            GuaranteeSubject::Topic { name, producers: None } => f.write_str(name),
            GuaranteeSubject::Group { id } => write!(f, "group {id}"),
            GuaranteeSubject::Mirror { flow } => write!(f, "mirror {flow}"),
            GuaranteeSubject::Cluster => f.write_str("cluster"),
        }
    }
}

/// A kind of failure that a guarantee is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum FailureMode {
    /// One broker process crashes. Data written to the page cache survives.
    BrokerCrash,
    /// Several broker processes crash, together or in sequence.
    MultipleBrokerCrashes,
    /// One machine loses power, and with it all unsynced data.
    BrokerPowerLoss,
    /// All machines lose power at the same time.
    ClusterPowerLoss,
    /// One broker restarts with an empty disk.
    DiskLoss,
    /// One machine is temporarily unavailable.
    NodeOutage,
    /// A produce response is lost, and the producer retries.
    ProducerRetry,
    /// A node of MirrorMaker crashes, or its tasks move.
    MirrorRestart,
    /// Clients move to the target of a flow while its source keeps running.
    SiteFailover,
    /// The site of a flow's source is gone for good.
    SiteLoss,
    /// A consumer group rebalances.
    Rebalance,
    /// A consumer or replica is offline for up to the scenario's time limit, at most one day.
    LongOutage,
    /// Timestamps and clocks are skewed by as much as the scenario specifies.
    ClockSkew,
    /// Clients keep writing to disks of the size that the scenario specifies.
    LimitedDiskSpace,
    /// All machines of one rack, zone or site are temporarily unavailable.
    RackOutage,
    /// All machines of one rack, zone or site lose their disks.
    RackLoss,
    /// The object store of a tiered topic is temporarily unavailable.
    ObjectStoreOutage,
    /// Records of a tiered topic leave the disks, and are read from the object store.
    MoveToObjectStore,
}

impl FailureMode {
    /// The failure modes of one cluster, in display order.
    pub const ALL: [FailureMode; 15] = [
        FailureMode::BrokerCrash,
        FailureMode::MultipleBrokerCrashes,
        FailureMode::BrokerPowerLoss,
        FailureMode::ClusterPowerLoss,
        FailureMode::DiskLoss,
        FailureMode::NodeOutage,
        FailureMode::RackOutage,
        FailureMode::RackLoss,
        FailureMode::ProducerRetry,
        FailureMode::Rebalance,
        FailureMode::LongOutage,
        FailureMode::ClockSkew,
        FailureMode::LimitedDiskSpace,
        FailureMode::ObjectStoreOutage,
        FailureMode::MoveToObjectStore,
    ];
}

impl fmt::Display for FailureMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            FailureMode::BrokerCrash => "a broker crash",
            FailureMode::MultipleBrokerCrashes => "multiple broker crashes",
            FailureMode::BrokerPowerLoss => "power loss on one broker",
            FailureMode::ClusterPowerLoss => "power loss on all brokers",
            FailureMode::DiskLoss => "a disk loss",
            FailureMode::NodeOutage => "a node outage",
            FailureMode::RackOutage => "a rack outage",
            FailureMode::RackLoss => "the loss of a rack's disks",
            FailureMode::ProducerRetry => "a producer retry",
            FailureMode::MirrorRestart => "a crash of MirrorMaker",
            FailureMode::SiteFailover => "a failover to the copy",
            FailureMode::SiteLoss => "the loss of the source site",
            FailureMode::Rebalance => "a group rebalance",
            FailureMode::LongOutage => "a long consumer or replica outage",
            FailureMode::ClockSkew => "clock or timestamp skew",
            FailureMode::LimitedDiskSpace => "limited disk space",
            FailureMode::ObjectStoreOutage => "an outage of the object store",
            FailureMode::MoveToObjectStore => "the move to the object store",
        })
    }
}

/// A bug that a Kafka release is known to have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownBug {
    /// The release, such as `3.9`.
    pub release: String,
    /// The bug's id in the museum, with which `defects` enables it.
    pub id: String,
    /// Its issue, such as `KAFKA-16164`.
    pub issue: String,
    /// What it does.
    pub effect: String,
    /// Whether the simulated release has it without `defects`.
    pub is_simulated: bool,
}

//! One row for each simulated release. `facts.tsv` has the part of a row that is derived from the release's jars.
//!
//! To add a release: append a row, and run `sim/interop/run releases --update`.
//!
//! Limit (releases): each release is simulated as one patch release. With KRaft, of the bugs that a later
//! release fixed, only the behaviours in the table of releases, such as the missing pre-vote, are simulated
//! without `defects`.
//!
//! Limit (releases): clients do not follow the cluster's release. Each library is simulated in one version.

use crate::defects::Defect;

/// What follows the binaries of a release, whatever the feature levels are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Behaviour {
    /// Whether a voter runs a pre-vote before it starts an election (KIP-996).
    pub has_pre_vote: bool,
    /// Whether the KRaft controller honours `unclean.leader.election.enable` (KAFKA-12670).
    pub elects_uncleanly: bool,
    /// Whether a fenced broker keeps its session, so that after a controlled shutdown its next process has to wait
    /// for `broker.session.timeout.ms` (`BrokerHeartbeatTracker`).
    pub session_outlasts_fencing: bool,
    /// Whether a reassignment completes only when all target replicas are in the ISR, and not just the new ones
    /// (`PartitionReassignmentReplicas`).
    pub reassignment_awaits_all_replicas: bool,
    /// Whether the controller's checks for preferred and unclean elections run all the time (`PeriodicTaskControlManager`).
    /// Otherwise their interval begins when a partition lacks its preferred leader, or any leader.
    pub has_periodic_elections: bool,
    /// Whether raising `kraft.version` makes a static quorum dynamic. Otherwise the request succeeds without an effect.
    pub upgrades_static_quorum: bool,
    /// Whether KRaft controllers have the metric `UncleanLeaderElectionsPerSec`.
    pub counts_unclean_elections: bool,
    /// Whether they have the metrics of heartbeats and controlled shutdowns (KIP-1131), and of elections from the ELR.
    pub has_broker_state_metrics: bool,
    /// Whether the group and share coordinators append with acks=1, and then wait for the high watermark
    /// (`CoordinatorPartitionWriter`). Otherwise they use acks=all.
    pub has_coordinator_runtime: bool,
    /// Whether an automatically created topic gets the controller's `num.partitions` and `default.replication.factor`,
    /// unless the broker's own file sets them (`DefaultAutoTopicCreationManager`).
    pub defers_topic_defaults: bool,
    /// Whether the transaction coordinator takes a partition without a leader for a deleted one, and completes a
    /// transaction without its marker there (KAFKA-20734).
    pub skips_markers: bool,
    /// Whether a broker waits half of `broker.session.timeout.ms` for the response to a heartbeat (KAFKA-14392).
    /// Otherwise it waits `broker.heartbeat.interval.ms`.
    pub heartbeat_waits_half_session: bool,
    /// Whether a KRaft broker reads dynamic configs from its metadata snapshot before it recovers its logs
    /// (`DynamicBrokerConfig.readDynamicBrokerConfigsFromSnapshot`).
    pub boots_with_dynamic_configs: bool,
    /// Whether brokers can run in ZooKeeper mode in the simulator.
    pub has_zookeeper_mode: bool,
}

pub(super) struct Row {
    pub name: &'static str,
    /// The patch release that was measured.
    pub measured: &'static str,
    pub behaviour: Behaviour,
}

/// A bug of the museum that some simulated releases have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownBug {
    /// The switch that enables it.
    pub defect: Defect,
    /// Its issue, such as `KAFKA-16164`.
    pub issue: &'static str,
    /// The oldest release that was checked and has it, and the last one that has it.
    pub(super) releases: [&'static str; 2],
    /// What it does, with the patch releases if it affects only some.
    pub effect: &'static str,
}

const V3_7: Behaviour = Behaviour {
    has_pre_vote: false,
    elects_uncleanly: false,
    session_outlasts_fencing: false,
    reassignment_awaits_all_replicas: false,
    has_periodic_elections: false,
    upgrades_static_quorum: false,
    counts_unclean_elections: false,
    has_broker_state_metrics: false,
    has_coordinator_runtime: false,
    defers_topic_defaults: false,
    skips_markers: false,
    boots_with_dynamic_configs: false,
    heartbeat_waits_half_session: true,
    has_zookeeper_mode: false,
};
const V3_8: Behaviour = Behaviour { reassignment_awaits_all_replicas: true, ..V3_7 };
const V3_9: Behaviour = Behaviour {
    heartbeat_waits_half_session: false,
    elects_uncleanly: true,
    counts_unclean_elections: true,
    has_zookeeper_mode: true,
    ..V3_8
};
const V4_0: Behaviour = Behaviour {
    has_pre_vote: true,
    session_outlasts_fencing: true,
    has_periodic_elections: true,
    has_coordinator_runtime: true,
    heartbeat_waits_half_session: true,
    has_zookeeper_mode: false,
    ..V3_9
};
const V4_1: Behaviour = Behaviour {
    heartbeat_waits_half_session: false,
    upgrades_static_quorum: true,
    has_broker_state_metrics: true,
    boots_with_dynamic_configs: true,
    ..V4_0
};
const V4_3: Behaviour = Behaviour {
    reassignment_awaits_all_replicas: false,
    defers_topic_defaults: true,
    skips_markers: true,
    ..V4_1
};

/// The releases, oldest first.
pub(super) const ROWS: &[Row] = &[
    Row { name: "3.7", measured: "3.7.2", behaviour: V3_7 },
    Row { name: "3.8", measured: "3.8.1", behaviour: V3_8 },
    Row { name: "3.9", measured: "3.9.2", behaviour: V3_9 },
    Row { name: "4.0", measured: "4.0.2", behaviour: V4_0 },
    Row { name: "4.1", measured: "4.1.2", behaviour: V4_1 },
    Row { name: "4.2", measured: "4.2.2", behaviour: V4_1 },
    Row { name: "4.3", measured: "4.3.2", behaviour: V4_3 },
    Row { name: "4.4", measured: "4.4.0", behaviour: V4_3 },
];

/// The known bugs of the releases. Source: the history and the sources of Apache Kafka.
pub const KNOWN_BUGS: &[KnownBug] = &[
    KnownBug {
        defect: Defect::NoPreVote,
        issue: "KAFKA-16164",
        releases: ["3.7", "3.9"],
        effect: "a controller that was cut off or paused forces an election; simulated without `defects`",
    },
    KnownBug {
        defect: Defect::FixedElectionTimeout,
        issue: "KAFKA-18345",
        releases: ["3.9", "3.9"],
        effect: "in 3.9.0, controller elections can tie repeatedly",
    },
    KnownBug {
        defect: Defect::FencedLastKnownLeader,
        issue: "KAFKA-19522",
        releases: ["4.0", "4.0"],
        effect: "with ELR, a fenced broker can be elected",
    },
    KnownBug {
        defect: Defect::RejectEpochZero,
        issue: "KAFKA-19233",
        releases: ["4.0", "4.1"],
        effect: "with group.protocol=consumer, a member may be unable to rejoin",
    },
    KnownBug {
        defect: Defect::RemoveEpochsAfterAdd,
        issue: "KAFKA-16147",
        releases: ["3.7", "3.7"],
        effect: "with the early consumer protocol, a partition can get two owners",
    },
    KnownBug {
        defect: Defect::EpochCheckpointLost,
        issue: "KAFKA-16541",
        releases: ["3.7", "3.7"],
        effect: "a power loss can damage the leader epoch checkpoint",
    },
    KnownBug {
        defect: Defect::UnfinishedUploadsCounted,
        issue: "KAFKA-17062",
        releases: ["3.7", "3.8"],
        effect: "before 3.8.1, failed uploads count towards remote retention.bytes",
    },
    KnownBug {
        defect: Defect::LocalLogCountedTwice,
        issue: "KAFKA-20732",
        releases: ["3.7", "4.3"],
        effect: "before 4.3.2, local segments can count twice towards retention.bytes",
    },
];

/// The broker configs whose absence in a release is not like their later default, each with the value that it is like.
pub(super) const WHEN_ABSENT: &[(&str, &str)] = &[
    ("group.consumer.assignment.interval.ms", "0"),
    ("group.share.assignment.interval.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("log.dir.failure.timeout.ms", "2147483647"),
];

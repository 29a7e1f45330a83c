//! Admin operations: the fault actions in which an operator sends requests to the cluster.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{ConfigMap, FaultType, Micros, PartitionRef, Target};
use crate::spec::{KeySpec, Kind, optional};
use crate::table::table;

/// One admin operation. Targets and partitions are resolved when the fault fires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// `elect = { partition, kind }`: ElectLeaders (KIP-460).
    Elect { partition: PartitionRef, kind: ElectionKind },
    /// `move_leader = { partition, to }`: makes `to` the first replica by a reassignment, then elects the
    /// preferred leader. If `to` holds no replica, it replaces the preferred leader.
    MoveLeader { partition: PartitionRef, to: Target },
    /// `reassign = { partition, replicas }`: AlterPartitionReassignments (KIP-455), until it is complete.
    Reassign {
        partition: PartitionRef,
        replicas: Replicas,
        /// The replication throttle during the move, in bytes per second (KIP-73).
        #[serde(default, skip_serializing_if = "Option::is_none")]
        throttle: Option<u64>,
    },
    /// `alter = { topic | broker | brokers, config }`: IncrementalAlterConfigs (KIP-339).
    Alter { whose: AlterTarget, config: ConfigMap },
    /// `admin = { delete_topic = "orders" }`.
    DeleteTopic { topic: String },
    /// `admin = { recreate_topic = "orders" }`: deletes the topic and re-creates it as the file declares it.
    RecreateTopic { topic: String },
    /// `admin = { add_partitions = { topic, count } }`: `count` is the new total (CreatePartitions, KIP-195).
    AddPartitions { topic: String, count: u32 },
    /// `admin = { delete_records = { partition, before } }`: DeleteRecords (KIP-107); -1 means the high
    /// watermark.
    DeleteRecords { partition: PartitionRef, before: i64 },
    /// `admin = { unregister = "TARGET" }`: UnregisterBroker.
    Unregister { target: Target },
    /// `admin = { update_feature = { name, level } }`: UpdateFeatures (KIP-584).
    UpdateFeature { name: String, level: i16 },
    /// `finalize = { features, to }`: raises feature levels to those of a release, in one UpdateFeatures request.
    Finalize { features: super::FinalizedFeatures, to: Option<String> },
    /// `admin = { quota = { client, producer_byte_rate, consumer_byte_rate } }`: AlterClientQuotas (KIP-546).
    /// Without a client it sets the default quota. `rates` uses Kafka's names, and 0 removes a quota.
    Quota { client: Option<String>, rates: BTreeMap<String, u64> },
    /// `admin = { add_voter = "TARGET" }`: AddRaftVoter (KIP-853).
    AddVoter { target: Target },
    /// `admin = { remove_voter = "TARGET" }`: RemoveRaftVoter (KIP-853).
    RemoveVoter { target: Target },
    /// `admin = { move_log = { partition, target, dir } }`: AlterReplicaLogDirs (KIP-113); done when the move
    /// has begun.
    MoveLog { partition: PartitionRef, target: Target, dir: String },
    /// `admin = { reset_offsets = { group, ... } }`: `kafka-consumer-groups --reset-offsets --execute`
    /// (KIP-122). Without `partition`, it resets every partition that has a committed offset.
    ResetOffsets { group: String, partition: Option<PartitionRef>, to: ResetTo },
    /// `admin = { delete_group = "billing" }`: DeleteGroups (KIP-229).
    DeleteGroup { group: String },
}

const ELECTIONS: &[&str] = &["preferred", "unclean"];

/// The `refused` key, which every admin operation accepts.
pub(crate) const REFUSED: KeySpec = optional(
    "refused",
    Kind::Text,
    "the operation succeeds",
    "The Kafka error with which the cluster must reject the operation, such as ELECTION_NOT_NEEDED.",
);

table! {
    /// Requests a leader election (ElectLeaders).
    ELECT "elect" => make Operation::Elect {
        /// The partition; `orders/*` means all partitions of the topic.
        partition = partition() as Partition;
        /// The election type: preferred, or unclean, which may elect an out-of-sync replica.
        kind = one_of(ELECTIONS) as Word(ELECTIONS), "preferred", ElectionKind::Preferred;
        also REFUSED;
    }
}

table! {
    /// Makes a broker the preferred leader and has it elected.
    MOVE_LEADER "move_leader" => make Operation::MoveLeader {
        /// The partition whose leader moves.
        partition = partition() as Partition;
        /// The new leader: one broker.
        to = target() as Target;
        also REFUSED;
    }
}

table! {
    /// Moves replicas (AlterPartitionReassignments), until the move is complete.
    REASSIGN "reassign" => make Operation::Reassign {
        /// The partition; `orders/*` means all partitions of the topic.
        partition = partition() as Partition;
        /// The new replicas: ids, preferred leader first, or a target.
        replicas = replicas() as TargetOrInts;
        /// A replication throttle such as "10MB/s", which is removed when the move is complete.
        throttle = byte_rate() as Text, "none";
        also REFUSED;
    }
}

table! {
    /// Gives a topic more partitions (CreatePartitions).
    ADD_PARTITIONS "add_partitions" => make Operation::AddPartitions {
        /// The topic.
        topic = any_topic() as Text;
        /// The new total number of partitions.
        count = small_int(1, 10_000) as Int;
    }
}

table! {
    /// Advances a partition's log start offset (DeleteRecords).
    DELETE_RECORDS "delete_records" => make Operation::DeleteRecords {
        /// The partition; `orders/*` means all partitions of the topic.
        partition = partition() as Partition;
        /// The first offset to keep; -1 means the high watermark.
        before = offset() else None as Offset, "-1", -1;
    }
}

table! {
    /// Finalizes a feature at a level (UpdateFeatures).
    UPDATE_FEATURE "update_feature" => make Operation::UpdateFeature {
        /// The feature's name, such as eligible.leader.replicas.version.
        name = feature() as Text;
        /// The new level; 0 disables the feature.
        level = level_of_feature() as Int;
    }
}

table! {
    /// Begins to move replicas to another log directory of their brokers (AlterReplicaLogDirs).
    MOVE_LOG "move_log" => make Operation::MoveLog {
        /// The partition; `orders/*` means all partitions of the topic.
        partition = partition() as Partition;
        /// The brokers on which to move the replica; those without one are skipped.
        target = target() as Target;
        /// The destination: an entry of `log.dirs`.
        dir = text() as Text;
    }
}

/// The type of a requested leader election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ElectionKind {
    /// Elects the first replica if it is in the ISR. The default.
    Preferred,
    /// Elects a leader for a leaderless partition, even from outside the ISR.
    Unclean,
}

/// Where an operator moves a group's offsets. The result is limited to the offsets that the log has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ResetTo {
    /// The log start offset (`--to-earliest`).
    Earliest,
    /// The high watermark (`--to-latest`).
    Latest,
    /// This offset (`--to-offset`).
    Offset(i64),
    /// The committed offset plus this number (`--shift-by`).
    ShiftBy(i64),
    /// The first record that is at most this old, or else the high watermark (`--by-duration`).
    ByDuration(Micros),
}

impl fmt::Display for ResetTo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ResetTo::Earliest => f.write_str("to earliest"),
            ResetTo::Latest => f.write_str("to latest"),
            ResetTo::Offset(offset) => write!(f, "to offset {offset}"),
            ResetTo::ShiftBy(count) => write!(f, "by {count:+}"),
            ResetTo::ByDuration(age) => write!(f, "to {age} ago"),
        }
    }
}

/// The replicas of a reassignment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Replicas {
    /// These broker ids, the preferred leader first.
    Listed(Vec<u32>),
    /// The brokers that a target expression matches, in order of id.
    Target(Target),
}

/// The resource whose configs are altered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlterTarget {
    /// A topic.
    Topic(String),
    /// One broker.
    Broker(u32),
    /// The cluster-wide default for all brokers.
    Brokers,
}

impl Operation {
    /// Returns the type of the fault.
    pub fn fault_type(&self) -> FaultType {
        match self {
            Operation::Elect { .. } => FaultType::Elect,
            Operation::MoveLeader { .. } => FaultType::MoveLeader,
            Operation::Reassign { .. } => FaultType::Reassign,
            Operation::Alter { .. } => FaultType::Alter,
            Operation::DeleteTopic { .. }
            | Operation::RecreateTopic { .. }
            | Operation::AddPartitions { .. }
            | Operation::DeleteRecords { .. }
            | Operation::Unregister { .. }
            | Operation::MoveLog { .. }
            | Operation::ResetOffsets { .. }
            | Operation::DeleteGroup { .. }
            | Operation::UpdateFeature { .. }
            | Operation::Finalize { .. }
            | Operation::Quota { .. }
            | Operation::AddVoter { .. }
            | Operation::RemoveVoter { .. } => FaultType::Admin,
        }
    }

    /// Returns the operation's target expression, if it has one.
    pub fn target(&self) -> Option<&Target> {
        match self {
            Operation::MoveLeader { to: target, .. }
            | Operation::Reassign { replicas: Replicas::Target(target), .. }
            | Operation::Unregister { target }
            | Operation::MoveLog { target, .. }
            | Operation::AddVoter { target }
            | Operation::RemoveVoter { target } => Some(target),
            _ => None,
        }
    }

    /// Returns whether this operation can turn on a feature other than `metadata.version`.
    pub fn may_enable(&self, feature: &str) -> bool {
        match self {
            Operation::UpdateFeature { name, level } => name == feature && *level > 0,
            Operation::Finalize { features, .. } => *features == super::FinalizedFeatures::All,
            _ => false,
        }
    }

    /// Returns the topic, if this operation is an unclean leader election.
    pub fn unclean_election_topic(&self) -> Option<&str> {
        match self {
            Operation::Elect { partition, kind: ElectionKind::Unclean } => Some(&partition.topic),
            _ => None,
        }
    }

    /// Returns the topic, if this operation adds partitions.
    pub fn expanded_topic(&self) -> Option<&str> {
        match self {
            Operation::AddPartitions { topic, .. } => Some(topic),
            _ => None,
        }
    }

    /// Returns the group, if this operation resets its offsets or deletes it.
    pub fn group(&self) -> Option<&str> {
        match self {
            Operation::ResetOffsets { group, .. } | Operation::DeleteGroup { group } => Some(group),
            _ => None,
        }
    }

    /// Returns the topic, if this operation deletes or re-creates it.
    pub fn deleted_topic(&self) -> Option<&str> {
        match self {
            Operation::DeleteTopic { topic } | Operation::RecreateTopic { topic } => Some(topic),
            _ => None,
        }
    }
}

//! What an operator asks of the cluster: the cluster verbs of a fault.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ConfigMap, PartitionRef, Target};
use crate::spec::{KeySpec, Kind, optional};
use crate::table::table;

/// One task of the operator. Targets and partitions are resolved when the fault fires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// `elect = { partition, kind }`: ElectLeaders (KIP-460).
    Elect { partition: PartitionRef, kind: ElectionKind },
    /// `move_leader = { partition, to }`: puts `to` in the first place of the replicas (a reassignment; if it holds no
    /// replica it takes the place of the preferred leader), then has the preferred leader elected.
    MoveLeader { partition: PartitionRef, to: Target },
    /// `reassign = { partition, replicas }`: AlterPartitionReassignments (KIP-455), until it is complete.
    Reassign { partition: PartitionRef, replicas: Replicas },
    /// `alter = { topic | broker | brokers, config }`: IncrementalAlterConfigs (KIP-339).
    Alter { whose: Configured, config: ConfigMap },
    /// `admin = { delete_topic = "orders" }`.
    DeleteTopic { topic: String },
    /// `admin = { recreate_topic = "orders" }`: deletes it and creates it again as the file declares it.
    RecreateTopic { topic: String },
    /// `admin = { add_partitions = { topic, count } }`: `count` is the new total (CreatePartitions, KIP-195).
    AddPartitions { topic: String, count: u32 },
    /// `admin = { delete_records = { partition, before } }`: DeleteRecords (KIP-107); -1 means the high watermark.
    DeleteRecords { partition: PartitionRef, before: i64 },
    /// `admin = { unregister = "TARGET" }`: UnregisterBroker.
    Unregister { target: Target },
    /// `admin = { update_feature = { name, level } }`: UpdateFeatures (KIP-584).
    UpdateFeature { name: String, level: i16 },
    /// `admin = { quota = { client, producer_byte_rate, consumer_byte_rate } }`: AlterClientQuotas (KIP-546). Without a client
    /// it is the default of all; `rates` are by Kafka's names, 0 takes one away.
    Quota { client: Option<String>, rates: BTreeMap<String, u64> },
    /// `admin = { add_voter = "TARGET" }`: AddRaftVoter (KIP-853).
    AddVoter { target: Target },
    /// `admin = { remove_voter = "TARGET" }`: RemoveRaftVoter (KIP-853).
    RemoveVoter { target: Target },
    /// `admin = { move_log = { partition, target, dir } }`: AlterReplicaLogDirs (KIP-113); done when the move has begun.
    MoveLog { partition: PartitionRef, target: Target, dir: String },
}

const ELECTIONS: &[&str] = &["preferred", "unclean"];

/// A key of every verb of an operator.
pub(crate) const REFUSED: KeySpec = optional(
    "refused",
    Kind::Text,
    "it is done",
    "The Kafka error with which the cluster must refuse, such as ELECTION_NOT_NEEDED.",
);

table! {
    /// Asks for a leader election (ElectLeaders).
    ELECT "elect" => make Operation::Elect {
        /// Of which partition; `orders/*` means all of the topic.
        partition = partition() as Partition;
        /// preferred, or unclean: with whatever is left.
        kind = one_of(ELECTIONS) as Word(ELECTIONS), "preferred", ElectionKind::Preferred;
        also REFUSED;
    }
}

table! {
    /// Makes a broker the preferred leader and has it elected.
    MOVE_LEADER "move_leader" => make Operation::MoveLeader {
        /// Of which partition.
        partition = partition() as Partition;
        /// Who leads then: one broker.
        to = target() as Target;
        also REFUSED;
    }
}

table! {
    /// Moves replicas (AlterPartitionReassignments), until the move is complete.
    REASSIGN "reassign" => make Operation::Reassign {
        /// Of which partition; `orders/*` means all of the topic.
        partition = partition() as Partition;
        /// The new replicas: ids, preferred leader first, or a target.
        replicas = replicas() as TargetOrInts;
        also REFUSED;
    }
}

table! {
    /// Gives a topic more partitions (CreatePartitions).
    ADD_PARTITIONS "add_partitions" => make Operation::AddPartitions {
        /// Which.
        topic = any_topic() as Text;
        /// How many it has then.
        count = small_int(1, 10_000) as Int;
    }
}

table! {
    /// Moves the start of a partition's log up (DeleteRecords).
    DELETE_RECORDS "delete_records" => make Operation::DeleteRecords {
        /// Of which partition; `orders/*` means all of the topic.
        partition = partition() as Partition;
        /// The first offset that stays; -1: the high watermark.
        before = offset() else None as Offset, "-1", -1;
    }
}

table! {
    /// Finalizes a feature at a level (UpdateFeatures).
    UPDATE_FEATURE "update_feature" => make Operation::UpdateFeature {
        /// Kafka's name, such as eligible.leader.replicas.version.
        name = feature() as Text;
        /// The level; 0 turns it off.
        level = level_of_feature() as Int;
    }
}

table! {
    /// Begins to move replicas to another log directory of their brokers (AlterReplicaLogDirs).
    MOVE_LOG "move_log" => make Operation::MoveLog {
        /// Of which partition; `orders/*` means all of the topic.
        partition = partition() as Partition;
        /// On which brokers; those without a replica are passed over.
        target = target() as Target;
        /// To which of `log.dirs`.
        dir = text() as Text;
    }
}

/// Which election an operator asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ElectionKind {
    /// The first replica takes over if it is in sync. The default.
    Preferred,
    /// Somebody leads again, with whatever it has.
    Unclean,
}

/// The replicas of a reassignment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Replicas {
    /// These broker ids, the preferred leader first.
    Listed(Vec<u32>),
    /// The members of a target, in order of id.
    Target(Target),
}

/// Whose configs are altered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Configured {
    /// A topic.
    Topic(String),
    /// One broker.
    Broker(u32),
    /// The default of all brokers.
    Brokers,
}

impl Operation {
    /// The key that names the verb in a file.
    pub fn word(&self) -> &'static str {
        match self {
            Operation::Elect { .. } => "elect",
            Operation::MoveLeader { .. } => "move_leader",
            Operation::Reassign { .. } => "reassign",
            Operation::Alter { .. } => "alter",
            Operation::DeleteTopic { .. }
            | Operation::RecreateTopic { .. }
            | Operation::AddPartitions { .. }
            | Operation::DeleteRecords { .. }
            | Operation::Unregister { .. }
            | Operation::MoveLog { .. }
            | Operation::UpdateFeature { .. }
            | Operation::Quota { .. }
            | Operation::AddVoter { .. }
            | Operation::RemoveVoter { .. } => "admin",
        }
    }

    /// The target expression, if it has one.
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

    /// The topic of which it has a leader elected with whatever is left, if it does.
    pub fn forced_topic(&self) -> Option<&str> {
        match self {
            Operation::Elect { partition, kind: ElectionKind::Unclean } => Some(&partition.topic),
            _ => None,
        }
    }

    /// The topic that it gives more partitions, if it does.
    pub fn grown_topic(&self) -> Option<&str> {
        match self {
            Operation::AddPartitions { topic, .. } => Some(topic),
            _ => None,
        }
    }

    /// The topic whose records it takes away, if it does.
    pub fn deleted_topic(&self) -> Option<&str> {
        match self {
            Operation::DeleteTopic { topic } | Operation::RecreateTopic { topic } => Some(topic),
            _ => None,
        }
    }
}

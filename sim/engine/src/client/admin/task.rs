//! The tasks that an operator executes.

use std::collections::BTreeMap;

use broker::config::ThrottleSide;
use broker::io::{ConnectionId, Input};
use bytes::Bytes;
use scenarios::model::ResetTo;
use serde::{Deserialize, Serialize};

/// The id of the pseudo-connection on which the nemesis submits tasks to the operator; it is never opened.
const TASK_CONNECTION: u64 = 0;

/// The admin requests that carry out one administrative action of a scenario, such as a reassignment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminTask {
    /// Id of the fault.
    pub fault: String,
    /// Which injection of the fault created this task: 1 for the first.
    pub n: u32,
    /// The steps, executed in order; the first rejection ends the task.
    pub steps: Vec<AdminStep>,
}

/// The resource whose configs a step alters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigTarget {
    /// A topic.
    Topic(String),
    /// One broker, or the default of all (`None`).
    Broker(Option<i32>),
}

/// What a step does to a consumer group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupAction {
    /// Resets the offsets of these partitions of a topic, or of all that have a committed offset (KIP-122).
    Reset { partitions: Option<(String, Vec<i32>)>, to: ResetTo },
    /// DeleteGroups (KIP-229).
    Delete,
}

/// One admin request, or one condition to wait for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdminStep {
    /// CreateTopics, with the topic as the scenario declares it.
    CreateTopic {
        topic: String,
        /// Whether a deletion may still be in progress. In ZooKeeper mode it continues after its response.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        awaits_deletion: bool,
    },
    /// DeleteTopics.
    DeleteTopic { topic: String },
    /// ElectLeaders (KIP-460). With `is_needed`, the step is rejected if no partition needs an election.
    Elect { topic: String, partitions: Vec<i32>, is_unclean: bool, is_needed: bool },
    /// AlterPartitionReassignments (KIP-455).
    Reassign { topic: String, partitions: Vec<i32>, replicas: Vec<i32> },
    /// IncrementalAlterConfigs (KIP-339): sets these configs.
    Alter { whose: ConfigTarget, configs: BTreeMap<String, String> },
    /// UpdateFeatures (KIP-584); `level` 0 disables the feature. `is_upgrade` means that the current level is
    /// lower.
    UpdateFeatures { levels: Vec<(String, i16)>, is_upgrade: bool },
    /// AlterClientQuotas (KIP-546) for one client id, or for the default (`None`); a rate of 0 removes the
    /// quota.
    Limit { client: Option<String>, rates: BTreeMap<String, u64> },
    /// CreatePartitions (KIP-195); `count` is the new total.
    AddPartitions { topic: String, count: i32 },
    /// DeleteRecords (KIP-107): deletes the records below `before`; -1 means the high watermark.
    DeleteRecords { topic: String, partition: i32, before: i64 },
    /// UnregisterBroker: removes the broker permanently.
    Unregister { broker: i32 },
    /// AlterReplicaLogDirs (KIP-113).
    MoveLog { broker: i32, topic: String, partition: i32, dir: String },
    /// AddRaftVoter (KIP-853): makes the controller at this address a voter.
    AddVoter { controller: i32, host: String, port: u16 },
    /// RemoveRaftVoter (KIP-853).
    RemoveVoter { controller: i32 },
    /// A change of a group without members, which takes several requests.
    Group { group: String, action: GroupAction },
    /// Wait until metadata shows these replicas and no others: the reassignment is complete.
    AwaitReplicas {
        topic: String,
        partitions: Vec<i32>,
        replicas: Vec<i32>,
        /// The replicas that must also be in the ISR, as (partition, broker). A reassignment that removes no
        /// replica shows its final list from the start.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        in_sync: Vec<(i32, i32)>,
    },
}

impl AdminTask {
    /// Returns whether the task changes only replication throttles.
    pub(super) fn changes_throttle(&self) -> bool {
        let is_throttle = |name: &String| {
            ThrottleSide::ALL.iter().any(|side| name == side.rate_config() || name == side.replicas_config())
        };
        matches!(&self.steps[..], [AdminStep::Alter { configs, .. }] if configs.keys().all(is_throttle))
    }

    /// Encodes the task as an input for the operator's machine.
    pub fn to_input(&self) -> Input {
        let text = serde_json::to_vec(self).expect("a task has only string keys");
        Input::FrameReceived { connection: ConnectionId::incoming(TASK_CONNECTION), frame: Bytes::from(text) }
    }

    /// Decodes a task from an input of the operator's machine. Returns `None` for any other input.
    pub fn from_input(input: &Input) -> Option<AdminTask> {
        let Input::FrameReceived { connection, frame } = input else { return None };
        if connection.is_outgoing() {
            return None;
        }
        serde_json::from_slice(frame).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_round_trips_through_an_input() {
        let steps = vec![AdminStep::DeleteTopic { topic: "orders".to_owned() }];
        let task = AdminTask { fault: "again".to_owned(), n: 2, steps };
        assert_eq!(AdminTask::from_input(&task.to_input()), Some(task));
        assert_eq!(AdminTask::from_input(&Input::TimerDue), None);
        let frame = Bytes::from_static(b"{}");
        let response = Input::FrameReceived { connection: ConnectionId::outgoing(0), frame };
        assert_eq!(AdminTask::from_input(&response), None);
    }
}

//! Converts an application to the messages of the streams protocol (KIP-1071). Sub-topologies are named by
//! their numbers.

use broker::wire::streams::{CopartitionGroup, Subtopology, TaskOffset, Tasks, TopicInfo, Topology};
use streams::assignor::TaskId;
use streams::format::Codec;
use streams::{SubTopology, TopicId};

use super::Application;
use super::assignment::Assignment;
use crate::client::group::TaskAssignmentResult;

/// Returns the topology that an instance sends to its coordinator when it joins.
pub(super) fn topology(application: &Application) -> Topology {
    let parts = application.topology.subtopologies.iter().enumerate();
    Topology { epoch: 0, subtopologies: parts.map(|(n, part)| subtopology(application, n, part)).collect() }
}

fn subtopology(application: &Application, n: usize, part: &SubTopology) -> Subtopology {
    let topics = &application.topology.topics;
    let (repartitioned, given): (Vec<TopicId>, Vec<TopicId>) =
        part.sources.iter().partition(|id| topics[**id].codec == Codec::Repartition);
    // Internal topics were created with the scenario's topics, so their partition counts are explicit and the
    // sinks need not be listed.
    let internal = |id: &TopicId| TopicInfo {
        name: topics[*id].name.clone(),
        partitions: if repartitioned.contains(id) { application.partitions[*id] as i32 } else { 0 },
        replication_factor: application.config.replication_factor.max(0) as i16,
        topic_configs: plan::topic_configs(&topics[*id])
            .into_iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
    };
    let all = |ids: &[TopicId]| (0..ids.len() as i16).collect();
    let joined = CopartitionGroup {
        source_topics: all(&given),
        repartition_source_topics: all(&repartitioned),
        ..Default::default()
    };
    Subtopology {
        id: n.to_string().into(),
        source_topics: given.iter().map(|id| topics[*id].name.clone()).collect(),
        state_changelog_topics: part.stores.iter().map(internal).collect(),
        repartition_source_topics: repartitioned.iter().map(internal).collect(),
        // Only a join has several sources.
        copartition_groups: vec![joined],
        ..Subtopology::default()
    }
}

/// Converts an instance's task progress to task offsets, omitting tasks without local state.
pub(super) fn offsets(progress: Vec<(TaskId, i64)>) -> Vec<TaskOffset> {
    let offsets =
        progress.into_iter().filter(|(_, offset)| *offset > 0).map(|((part, partition), offset)| {
            TaskOffset { subtopology_id: part.to_string().into(), partition: partition as i32, offset }
        });
    offsets.collect()
}

/// Converts the coordinator's task assignment.
pub(super) fn assignment(assigned: TaskAssignmentResult) -> Assignment {
    let ids =
        |tasks: &Tasks| tasks.iter().filter_map(|(part, n)| Some((part.parse().ok()?, *n as u32))).collect();
    match assigned {
        Ok(assigned) => Assignment {
            active: ids(&assigned.active),
            standby: ids(&assigned.standby),
            ..Assignment::default()
        },
        Err(reason) => Assignment { error: Some(reason.clone()), ..Assignment::default() },
    }
}

//! Subscriptions and task assignment by the group leader (`StreamsPartitionAssignor`).
//!
//! Differs from Kafka: the user data of a subscription is JSON.

use std::collections::{BTreeMap, BTreeSet};

use broker::time::Instant;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use streams::assignor::{Assignor, InstanceTasks, RUNNING, TaskId, TaskOffsetSums};

use super::Application;
use super::end_offsets::EndOffsets;
use crate::client::group::{AssignmentRound, InvalidTopics, MemberPayload};

/// The substitute for an unknown end offset: so large that tasks stay where they are
/// (`FallbackPriorTaskAssignor`).
const UNKNOWN_END_OFFSET: i64 = RUNNING / 2;

/// The user data of a thread's subscription: its instance and its task offset sums (`SubscriptionInfo`).
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Subscription {
    pub instance: String,
    pub progress: Vec<(TaskId, i64)>,
    /// With several threads: the thread's index in its instance, and its active and standby tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thread: Option<(u8, BTreeSet<TaskId>)>,
}

/// The user data of a thread's assignment: its active and standby tasks (`AssignmentInfo`).
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Assignment {
    pub active: BTreeSet<TaskId>,
    pub standby: BTreeSet<TaskId>,
    /// Whether a probing rebalance will follow.
    pub is_warming: bool,
    /// Whether the instance rejoins at once, to get tasks that their owners must revoke first
    /// (`nextRebalanceMs`).
    ///
    /// Differs from Kafka: only static instances are told to rejoin at once for tasks that their owners must
    /// revoke first. Dynamic owners always cause that rebalance themselves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rejoins: bool,
    /// Why the application cannot run.
    pub error: Option<InvalidTopics>,
}

pub(super) fn encode_user_data(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

/// Decodes user data; malformed data yields the default.
pub(super) fn decode_user_data<T: Default + for<'a> Deserialize<'a>>(payload: &MemberPayload) -> T {
    serde_json::from_slice(&payload.user_data).unwrap_or_default()
}

/// An assignment that the leader is still computing.
pub(super) struct PendingAssignment {
    pub round: AssignmentRound,
    pub until: Instant,
}

impl PendingAssignment {
    pub fn begin(
        mut round: AssignmentRound,
        application: &Application,
        ends: &mut EndOffsets,
        now: Instant,
    ) -> PendingAssignment {
        let changelogs =
            application.tasks(&application.partitions).flat_map(|task| application.changelogs(task));
        for (_, changelog) in changelogs {
            ends.look_up(changelog);
        }
        round.members.sort_by_cached_key(|member| {
            let Subscription { instance, thread, .. } = decode_user_data(member);
            (application.instance_order.rank(&instance), instance, thread)
        });
        PendingAssignment { round, until: now + application.config.api_timeout }
    }

    /// Returns the assignments of all members; `None` while a changelog end offset is still awaited.
    pub fn compute(
        &self,
        application: &Application,
        ends: &EndOffsets,
        now: Instant,
    ) -> Option<Vec<MemberPayload>> {
        let members = &self.round.members;
        let partitions = match self.partitions(application) {
            Ok(partitions) => partitions,
            Err(error) => {
                let refusal = Assignment { error: Some(error), ..Assignment::default() };
                return Some(
                    members.iter().map(|member| payload(member, &refusal, application, &[])).collect(),
                );
            }
        };
        let tasks = application.tasks(&partitions).map(|task| {
            let end: Option<i64> =
                application.changelogs(task).map(|(_, changelog)| Some(ends.get(&changelog)?.0)).sum();
            let end = match end {
                Some(end) => end,
                None if now >= self.until => UNKNOWN_END_OFFSET,
                None => return None,
            };
            Some((task, application.changelogs(task).next().map(|_| end)))
        });
        let (assignments, is_warming) = assign(application, &tasks.collect::<Option<_>>()?, members);
        let payloads =
            members.iter().zip(assignments).map(|(member, InstanceTasks { mut active, mut standby })| {
                // The current owner must revoke the task first, and then rejoins (KIP-429).
                let others = members
                    .iter()
                    .filter(|other| other.member != member.member)
                    .flat_map(|other| &other.partitions);
                let wanted = active.len();
                standby
                    .extend(others.filter_map(|partition| active.take(&application.task_of(partition)?.0)));
                let rejoins = application.is_static && active.len() < wanted;
                payload(
                    member,
                    &Assignment { active, standby, is_warming, rejoins, error: None },
                    application,
                    &partitions,
                )
            });
        Some(payloads.collect())
    }

    fn partitions(&self, application: &Application) -> Result<Vec<u32>, InvalidTopics> {
        let topology = &application.topology;
        let existing = |name: &str| match self.round.partition_counts.get(name) {
            Some(count) => Some(*count as u32),
            None => topology
                .find(name)
                .filter(|id| topology.topics[*id].is_written)
                .map(|id| application.partitions[id]),
        };
        let unused =
            |name: &str| topology.find(name).filter(|id| topology.subtopology_of(*id).is_none()).map(|_| 1);
        topology.partitions(|name| existing(name).or_else(|| unused(name))).map_err(|(id, message)| {
            InvalidTopics { is_missing: existing(&topology.topics[id].name).is_none(), message }
        })
    }
}

/// Assigns tasks to instances, and those of each instance to its threads. Returns the tasks of each member, and whether
/// a probing rebalance must follow. The threads of an instance must be adjacent.
fn assign(
    application: &Application,
    tasks: &BTreeMap<TaskId, Option<i64>>,
    members: &[MemberPayload],
) -> (Vec<InstanceTasks>, bool) {
    let subscriptions: Vec<Subscription> = members.iter().map(decode_user_data).collect();
    let instances: Vec<_> = subscriptions
        .chunk_by(|subscription, next| {
            subscription.thread.is_some() && subscription.instance == next.instance
        })
        .collect();
    let progress: Vec<_> = instances
        .iter()
        .map(|threads| {
            let mut sums = TaskOffsetSums::new();
            for (task, sum) in threads.iter().flat_map(|thread| &thread.progress) {
                sums.entry(*task).and_modify(|largest| *largest = *sum.max(largest)).or_insert(*sum);
            }
            sums
        })
        .collect();
    let config = &application.config;
    let standbys = config.standby_replicas;
    let warmups = config.warmup_replicas;
    let (assignments, is_warming) =
        Assignor { standbys, warmups, acceptable_lag: config.acceptable_recovery_lag }.assign(
            tasks,
            &progress,
            &instances.iter().map(|threads| threads.len()).collect::<Vec<_>>(),
        );
    let of_threads = instances.iter().zip(assignments).flat_map(|(threads, tasks)| {
        let held = threads.iter().map(|subscription| subscription.thread.clone().unwrap_or_default().1);
        tasks.divide(&held.into_iter().collect::<Vec<_>>())
    });
    (of_threads.collect(), is_warming)
}

fn payload(
    to: &MemberPayload,
    assignment: &Assignment,
    application: &Application,
    counts: &[u32],
) -> MemberPayload {
    let sources = assignment.active.iter().flat_map(|task| application.sources(*task));
    let partitions = sources
        .filter(|(topic, source)| (source.partition as u32) < counts[*topic])
        .map(|(_, source)| source);
    MemberPayload {
        member: to.member.clone(),
        partitions: partitions.collect(),
        user_data: encode_user_data(assignment),
    }
}

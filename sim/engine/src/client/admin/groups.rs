//! Resets a group's offsets or deletes the group, with the requests of `kafka-consumer-groups`.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::Instant;
use broker::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use broker::wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use broker::wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use broker::wire::messages::offset_fetch_response::OffsetFetchResponseGroup;
use broker::wire::messages::{
    BrokerId, DeleteGroupsRequest, FindCoordinatorRequest, GroupId, ListOffsetsRequest, OffsetCommitRequest,
    OffsetFetchRequest,
};
use broker::wire::{ErrorCode, Request, Response, StrBytes};
use scenarios::model::ResetTo;

use super::step::{Destination, StepOutcome, name};
use super::task::GroupAction;

/// `ListOffsetsRequest.EARLIEST_TIMESTAMP` and `LATEST_TIMESTAMP`.
const EARLIEST: i64 = -2;
pub(in crate::client) const LATEST: i64 = -1;

const HAS_MEMBERS: &str = "the group still has members; one that is static or has crashed stays in it until \
                           its session expires";

/// The offsets to commit, sorted by partition.
pub(super) type Offsets = Vec<(TopicPartition, Offset)>;

/// The progress of one [`GroupAction`]: FindCoordinator, then DeleteGroups; or OffsetFetch, ListOffsets, and
/// an OffsetCommit without a member id (`ConsumerGroupCommand.resetOffsets`).
///
/// Differs from Kafka: an offset reset of a group with members is refused by the coordinator, as for
/// `Admin.alterConsumerGroupOffsets`. Kafka's tool first describes the group, and stops. Each ListOffsets has
/// one partition.
#[derive(Debug)]
pub(super) struct GroupCall {
    pub group: Arc<str>,
    action: GroupAction,
    /// The time from which `--by-duration` counts back.
    started: Instant,
    pub coordinator: Option<NodeId>,
    /// The partitions to reset; `None` until OffsetFetch has returned.
    partitions: Option<Vec<PartitionReset>>,
}

/// What is known about one partition to reset.
#[derive(Debug)]
struct PartitionReset {
    partition: TopicPartition,
    committed: Option<Offset>,
    /// The results of ListOffsets, by the requested timestamp; -1 if no record is that recent.
    listed: VecMap<i64, Offset>,
}

impl PartitionReset {
    /// Returns the new offset, or the timestamp that must be looked up first.
    fn target(&self, to: ResetTo, started: Instant) -> Result<Offset, i64> {
        let listed = |timestamp| self.listed.get(&timestamp).copied().ok_or(timestamp);
        let within_log = |offset: Offset| Ok(offset.max(listed(EARLIEST)?).min(listed(LATEST)?));
        match to {
            ResetTo::Earliest => listed(EARLIEST),
            ResetTo::Latest => listed(LATEST),
            ResetTo::Offset(offset) => within_log(offset),
            ResetTo::ShiftBy(count) => within_log(self.committed.unwrap_or(0).saturating_add(count)),
            ResetTo::ByDuration(age) => {
                let found = listed((started.as_unix_ms() - (age.0 / 1_000) as i64).max(0))?;
                if found < 0 { listed(LATEST) } else { Ok(found) }
            }
        }
    }
}

impl GroupCall {
    pub fn new(group: &str, action: GroupAction, started: Instant) -> GroupCall {
        GroupCall { group: group.into(), action, started, coordinator: None, partitions: None }
    }

    /// Creates a call that commits the log start offsets of new partitions, which need not be looked up.
    pub fn committing(group: &str, offsets: &[(TopicPartition, Offset)]) -> GroupCall {
        let reset_of = |(partition, offset): &(TopicPartition, Offset)| PartitionReset {
            partition: partition.clone(),
            committed: None,
            listed: VecMap::from([(EARLIEST, *offset)]),
        };
        let action = GroupAction::Reset { partitions: None, to: ResetTo::Earliest };
        GroupCall {
            partitions: Some(offsets.iter().map(reset_of).collect()),
            ..GroupCall::new(group, action, Instant::ZERO)
        }
    }

    /// Returns the offsets to commit once all are known, or else the index of the partition and the timestamp
    /// to look up next. Returns `None` before OffsetFetch, and for a deletion.
    fn targets(&self) -> Option<Result<Offsets, (usize, i64)>> {
        let GroupAction::Reset { to, .. } = self.action else { return None };
        let targets = self.partitions.as_ref()?.iter().enumerate().map(|(index, reset)| {
            let offset = reset.target(to, self.started).map_err(|timestamp| (index, timestamp))?;
            Ok((reset.partition.clone(), offset))
        });
        Some(targets.collect())
    }

    /// Returns the offsets that a reset commits, once all are known.
    pub fn offsets(&self) -> Option<Offsets> {
        self.targets()?.ok()
    }

    /// Builds the next request, and returns it with the node that it must go to.
    pub fn request(&self, timeout_ms: i32) -> (Request, Destination) {
        let targets = self.targets();
        let id = StrBytes::from_string(self.group.to_string());
        if let (Some(Err((index, timestamp))), Some(partitions)) = (&targets, &self.partitions) {
            let partition = &partitions[*index].partition;
            return (list_offsets(partition, *timestamp, timeout_ms), Destination::Leader(partition.clone()));
        }
        let Some(coordinator) = self.coordinator else {
            let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![id]);
            return (request.into(), Destination::AnyBroker);
        };
        let request = match (&self.action, targets) {
            (GroupAction::Delete, _) => {
                DeleteGroupsRequest::default().with_groups_names(vec![GroupId(id)]).into()
            }
            (_, Some(Ok(offsets))) => commit(GroupId(id), &offsets),
            _ => {
                let all = OffsetFetchRequestGroup::default().with_group_id(GroupId(id)).with_topics(None);
                OffsetFetchRequest::default().with_groups(vec![all]).into()
            }
        };
        (request, Destination::Coordinator(coordinator))
    }

    /// Interprets the response to the last request. `is_retry` means that an earlier attempt may have taken
    /// effect.
    pub fn handle_response(&mut self, response: &Response, is_retry: bool) -> StepOutcome {
        self.apply(response, is_retry).unwrap_or_else(|error| match error {
            ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup => {
                StepOutcome::Rejected(error, Some(HAS_MEMBERS.to_owned()))
            }
            ErrorCode::UnknownTopicOrPartition if matches!(response, Response::OffsetCommit(_)) => {
                StepOutcome::Rejected(error, None)
            }
            _ => {
                if error.is_retriable() || error == ErrorCode::RebalanceInProgress {
                    StepOutcome::Retry
                } else {
                    StepOutcome::Rejected(error, None)
                }
            }
        })
    }

    fn apply(&mut self, response: &Response, is_retry: bool) -> Result<StepOutcome, ErrorCode> {
        let check = |code| ErrorCode::try_from_code(code).map_or(Ok(()), Err);
        match response {
            Response::FindCoordinator(body) => {
                let Some(found) = body.coordinators.first() else { return Ok(StepOutcome::Retry) };
                check(found.error_code)?;
                self.coordinator = Some(NodeId(found.node_id.0));
                Ok(StepOutcome::Continue)
            }
            Response::OffsetFetch(body) => {
                let Some(group) = body.groups.first() else { return Ok(StepOutcome::Retry) };
                check(group.error_code)?;
                Ok(self.select_partitions(group))
            }
            Response::ListOffsets(body) => {
                let found = body.topics.iter().flat_map(|topic| &topic.partitions).next();
                let (Some(found), Some(Err((index, timestamp))), Some(partitions)) =
                    (found, self.targets(), &mut self.partitions)
                else {
                    return Ok(StepOutcome::Retry);
                };
                check(found.error_code)?;
                partitions[index].listed.insert(timestamp, found.offset);
                Ok(StepOutcome::Continue)
            }
            Response::OffsetCommit(body) => {
                let mut partitions = body.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.try_for_each(|partition| check(partition.error_code)).map(|()| StepOutcome::Done)
            }
            Response::DeleteGroups(body) => {
                match body.results.iter().try_for_each(|result| check(result.error_code)) {
                    Err(ErrorCode::GroupIdNotFound) if is_retry => Ok(StepOutcome::Done),
                    result => result.map(|()| StepOutcome::Done),
                }
            }
            _ => Ok(StepOutcome::Retry),
        }
    }

    /// Decides which partitions to reset, from the group's committed offsets.
    ///
    /// Differs from Kafka: an offset reset of all topics is refused for a group without committed offsets.
    /// Kafka's tool does nothing and succeeds.
    fn select_partitions(&mut self, fetched: &OffsetFetchResponseGroup) -> StepOutcome {
        let GroupAction::Reset { partitions, to } = &self.action else { return StepOutcome::Retry };
        let mut committed: VecMap<TopicPartition, Offset> = VecMap::new();
        for topic in &fetched.topics {
            for partition in topic.partitions.iter().filter(|partition| partition.committed_offset >= 0) {
                committed.insert(
                    TopicPartition::new(topic.name.as_str(), partition.partition_index),
                    partition.committed_offset,
                );
            }
        }
        let selected: Vec<TopicPartition> = match partitions {
            Some((topic, numbers)) => {
                numbers.iter().map(|n| TopicPartition::new(topic.as_str(), *n)).collect()
            }
            None => committed.keys().cloned().collect(),
        };
        let invalid = |message| StepOutcome::Rejected(ErrorCode::InvalidRequest, Some(message));
        if selected.is_empty() {
            return invalid("the group has no committed offsets: name a `topic`".to_owned());
        }
        if let (ResetTo::ShiftBy(_), Some(missing)) =
            (to, selected.iter().find(|partition| !committed.contains_key(*partition)))
        {
            return invalid(format!("the group has no committed offset of {missing} to shift"));
        }
        let reset = |partition| PartitionReset {
            committed: committed.get(&partition).copied(),
            partition,
            listed: VecMap::new(),
        };
        self.partitions = Some(selected.into_iter().map(reset).collect());
        StepOutcome::Continue
    }
}

/// Builds a ListOffsets request with `read_uncommitted`, which the tool uses for every group.
pub(in crate::client) fn list_offsets(
    partition: &TopicPartition,
    timestamp: i64,
    timeout_ms: i32,
) -> Request {
    let request =
        ListOffsetsPartition::default().with_partition_index(partition.partition).with_timestamp(timestamp);
    let topic = ListOffsetsTopic::default().with_name(name(&partition.topic)).with_partitions(vec![request]);
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_timeout_ms(timeout_ms)
        .with_topics(vec![topic])
        .into()
}

/// Builds an OffsetCommit request without a member id.
pub fn commit(group: GroupId, offsets: &[(TopicPartition, Offset)]) -> Request {
    let topics = offsets.chunk_by(|left, right| left.0.topic == right.0.topic).map(|offsets| {
        let partitions = offsets.iter().map(|(partition, offset)| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(partition.partition)
                .with_committed_offset(*offset)
        });
        OffsetCommitRequestTopic::default()
            .with_name(name(&offsets[0].0.topic))
            .with_partitions(partitions.collect())
    });
    OffsetCommitRequest::default().with_group_id(group).with_topics(topics.collect()).into()
}

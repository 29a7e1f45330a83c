//! Commits and fetches a group member's offsets (`ConsumerCoordinator`).

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, NodeId, Offset, TopicPartition};
use broker::time::Instant;
use broker::wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use broker::wire::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use broker::wire::messages::{
    GroupId, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse, TopicName,
};
use broker::wire::{ApiKey, ClientError, ErrorCode, NO_ERROR};
use plan::history::HistoryEvent;

use super::coordinator::{Coordinator, RequestTag};
use super::membership::{Membership, Stage};
use super::subscription::text;
use crate::host::Outputs;

/// An offset, and the leader epoch of the record before it.
pub(super) type OffsetAndEpoch = (Offset, LeaderEpoch);

/// The committed and pending offsets of one member's assignment.
///
/// Differs from Kafka: only one offset commit is in flight at a time. Later commits are merged and wait for it.
#[derive(Debug, Default)]
pub(super) struct Offsets {
    /// The group's committed offsets, as far as this member knows.
    committed: VecMap<TopicPartition, OffsetAndEpoch>,
    /// The offsets that are waiting to be committed.
    pending: VecMap<TopicPartition, OffsetAndEpoch>,
    /// The offsets of the commit in flight.
    in_flight: Option<VecMap<TopicPartition, OffsetAndEpoch>>,
    /// Whether the application no longer waits for that commit. It may still take effect.
    is_abandoned: bool,
    /// Partitions whose committed offset must be fetched before they can be read.
    unknown: VecSet<TopicPartition>,
    is_fetching: bool,
    /// The error of the first failed commit that the application has not been told of.
    pub failure: Option<ClientError>,
}

impl Offsets {
    /// Queues those of these offsets for commit that are [new](Offsets::is_new).
    pub fn commit(&mut self, positions: impl IntoIterator<Item = (TopicPartition, OffsetAndEpoch)>) {
        let new: Vec<_> = positions.into_iter().filter(|position| self.is_new(position)).collect();
        self.pending.extend(new);
    }

    /// Returns whether an offset is neither committed nor in flight. After a truncation, the same offset in a
    /// later leader epoch follows other records.
    pub fn is_new(&self, (partition, (offset, epoch)): &(TopicPartition, OffsetAndEpoch)) -> bool {
        let in_flight = self.in_flight.as_ref().and_then(|positions| positions.get(partition));
        in_flight
            .or(self.committed.get(partition))
            .is_none_or(|sent| sent.0 != *offset || (0..*epoch).contains(&sent.1))
    }

    /// Returns the group's committed offset, as far as this member knows.
    pub fn committed(&self, partition: &TopicPartition) -> Option<Offset> {
        self.committed.get(partition).map(|(offset, _)| *offset)
    }

    /// Reports a commit that has failed with this error.
    pub fn fail(&mut self, error: ClientError, out: &mut Outputs) {
        self.failure.get_or_insert(error);
        out.history.push(HistoryEvent::CommitFailed { error });
    }

    /// Returns whether a commit is queued or in flight.
    pub fn is_committing(&self) -> bool {
        self.in_flight.is_some() && !self.is_abandoned || !self.pending.is_empty()
    }

    /// Stops retrying the commit that is queued or in flight.
    pub fn abandon_commit(&mut self) {
        self.pending.clear();
        self.is_abandoned = self.in_flight.is_some();
    }

    /// Queues a newly assigned partition for an OffsetFetch.
    pub fn look_up(&mut self, partition: TopicPartition) {
        self.unknown.insert(partition);
    }

    /// Stops waiting for a partition's committed offset.
    pub fn cancel_look_up(&mut self, partition: &TopicPartition) {
        self.unknown.remove(partition);
    }

    /// Returns whether a partition's committed offset has yet to be fetched.
    pub fn is_unknown(&self, partition: &TopicPartition) -> bool {
        self.unknown.contains(partition)
    }

    /// Discards the state of a revoked partition.
    pub fn drop(&mut self, partition: &TopicPartition) {
        self.committed.remove(partition);
        self.pending.remove(partition);
        self.unknown.remove(partition);
    }

    /// Forgets the committed offsets of the matching topics, so that unchanged offsets are committed again.
    ///
    /// Differs from Kafka: a Java consumer commits an unchanged position again only when the stored offset may differ:
    /// it would expire, the coordinator was lost, or the topic was re-created. A real one commits it at every interval.
    pub fn forget_committed(&mut self, is_of: impl Fn(&str) -> bool) {
        self.committed.retain(|partition, _| !is_of(&partition.topic));
    }

    /// Sends the OffsetCommit and OffsetFetch requests that are due.
    pub fn pump(&mut self, member: &Membership, to: &mut Coordinator, now: Instant, out: &mut Outputs) {
        if member.stage != Stage::Stable {
            return;
        }
        if self.in_flight.is_none() && !self.pending.is_empty() && to.ready(now, out) {
            let pending = std::mem::take(&mut self.pending);
            let tag = RequestTag::OffsetCommit { attempt: member.attempt };
            to.send(commit_request(member, &pending), tag, None, now, out);
            self.in_flight = Some(pending);
        }
        if !self.is_fetching && !self.unknown.is_empty() && to.ready(now, out) {
            self.is_fetching = true;
            to.send(
                fetch_request(member, &self.unknown),
                RequestTag::OffsetFetch { attempt: member.attempt, at: now },
                None,
                now,
                out,
            );
        }
    }

    /// Handles the end of a commit (`None`: no response) and returns the first error. After a retriable
    /// error, the offsets of partitions that are still `owned` are queued again.
    pub fn on_commit_response(
        &mut self,
        member: &Membership,
        owned: &VecSet<TopicPartition>,
        response: Option<&OffsetCommitResponse>,
        out: &mut Outputs,
    ) -> i16 {
        let group = &member.member.group;
        let is_awaited = !std::mem::take(&mut self.is_abandoned);
        let is_retried = |error| !member.reaction(ApiKey::OffsetCommit, error).fails;
        let topics = response.into_iter().flat_map(|response| &response.topics);
        let error_codes = topics.flat_map(|topic| {
            topic.partitions.iter().map(move |p| ((topic.name.as_str(), p.partition_index), p.error_code))
        });
        let error_codes: VecMap<(&str, i32), i16> = error_codes.collect();
        let mut committed = Vec::new();
        let mut first = NO_ERROR;
        for (partition, position) in self.in_flight.take().into_iter().flatten() {
            match error_codes.get(&(&*partition.topic, partition.partition)).copied() {
                Some(NO_ERROR) => committed.push((partition, position)),
                error => {
                    first = if first == NO_ERROR { error.unwrap_or(NO_ERROR) } else { first };
                    if error.and_then(ErrorCode::try_from_code).is_none_or(is_retried)
                        && is_awaited
                        && owned.contains(&partition)
                    {
                        self.pending.entry(partition).or_insert(position);
                    }
                }
            }
        }
        if !committed.is_empty() {
            self.committed.extend(committed.iter().cloned());
            let offsets = committed.into_iter().map(|(partition, (offset, _))| (partition, offset)).collect();
            out.history.push(HistoryEvent::OffsetsCommitted { group: group.clone(), offsets });
        }
        // A fatal error ends the process, and is reported as its exit.
        let is_failure = |error: &ErrorCode| {
            !is_retried(*error) && !member.reaction(ApiKey::OffsetCommit, *error).is_fatal
        };
        if is_awaited && let Some(error) = ErrorCode::try_from_code(first).filter(is_failure) {
            self.fail(error.into(), out);
        }
        first
    }

    /// Handles an OffsetFetch response and returns the offsets of the awaited partitions. `sent` is the
    /// request's destination and time.
    ///
    /// # Errors
    ///
    /// Returns the first error code in the response.
    pub fn on_fetch_response(
        &mut self,
        group: &Arc<str>,
        sent: (NodeId, Instant),
        response: Option<&OffsetFetchResponse>,
        out: &mut Outputs,
    ) -> Result<Vec<(TopicPartition, Option<OffsetAndEpoch>)>, i16> {
        self.is_fetching = false;
        let Some(group_response) = response.and_then(|response| response.groups.first()) else {
            return Ok(Vec::new());
        };
        let partitions = group_response
            .topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(move |p| (&topic.name, p)));
        let errors =
            std::iter::once(group_response.error_code).chain(partitions.clone().map(|(_, p)| p.error_code));
        if let Some(error) = errors.into_iter().find(|code| *code != NO_ERROR) {
            return Err(error);
        }
        let found = partitions.map(|(topic, p)| {
            let position = (p.committed_offset, p.committed_leader_epoch);
            (TopicPartition::new(topic.as_str(), p.partition_index), (position.0 >= 0).then_some(position))
        });
        let found: Vec<(TopicPartition, Option<OffsetAndEpoch>)> =
            found.filter(|(partition, _)| self.unknown.remove(partition)).collect();
        if !found.is_empty() {
            let offsets = found
                .iter()
                .map(|(partition, position)| (partition.clone(), position.map(|position| position.0)))
                .collect();
            let group = group.clone();
            let (by, sent_at) = sent;
            out.history.push(HistoryEvent::OffsetsFetched { group, by, sent_at, offsets });
        }
        let committed =
            found.iter().filter_map(|(partition, position)| Some((partition.clone(), (*position)?)));
        self.committed.extend(committed);
        Ok(found)
    }
}

fn commit_request(
    member: &Membership,
    pending: &VecMap<TopicPartition, OffsetAndEpoch>,
) -> OffsetCommitRequest {
    let mut topics: VecMap<&Arc<str>, Vec<OffsetCommitRequestPartition>> = VecMap::new();
    for (partition, (offset, leader_epoch)) in pending {
        let commit = OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition)
            .with_committed_offset(*offset)
            .with_committed_leader_epoch(*leader_epoch)
            .with_committed_metadata(Some(text("")));
        topics.entry(&partition.topic).or_default().push(commit);
    }
    let topics = topics.into_iter().map(|(topic, partitions)| {
        OffsetCommitRequestTopic::default().with_name(TopicName(text(topic))).with_partitions(partitions)
    });
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(&member.member.group)))
        .with_generation_id_or_member_epoch(member.generation)
        .with_member_id(text(&member.member_id))
        .with_group_instance_id(member.instance_id())
        .with_topics(topics.collect())
}

fn fetch_request(member: &Membership, pending: &VecSet<TopicPartition>) -> OffsetFetchRequest {
    let mut topics: VecMap<&Arc<str>, Vec<i32>> = VecMap::new();
    for partition in pending.iter() {
        topics.entry(&partition.topic).or_default().push(partition.partition);
    }
    let topics = topics.into_iter().map(|(topic, partitions)| {
        OffsetFetchRequestTopics::default()
            .with_name(TopicName(text(topic)))
            .with_partition_indexes(partitions)
    });
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(text(&member.member.group)))
        .with_topics(Some(topics.collect()));
    // With server-side assignment the coordinator validates the member (KIP-848).
    let group = match member.remote {
        Some(_) => group.with_member_id(Some(text(&member.member_id))).with_member_epoch(member.generation),
        None => group,
    };
    OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_offset_is_committed_again_only_in_a_later_leader_epoch() {
        let partition = TopicPartition::new("t", 0);
        let mut offsets = Offsets::default();
        offsets.committed.insert(partition.clone(), (181, 0));
        offsets.commit([(partition.clone(), (181, 0))]);
        assert!(!offsets.is_committing());
        offsets.commit([(partition, (181, 2))]);
        assert!(offsets.is_committing());
    }
}

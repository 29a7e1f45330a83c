//! How far a group has read: what a member commits, and what it asks for (`ConsumerCoordinator`).

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, NodeId, Offset, TopicPartition};
use broker::time::Instant;
use broker::wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use broker::wire::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use broker::wire::messages::{
    GroupId, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse, TopicName,
};
use broker::wire::{ErrorCode, NO_ERROR};

use super::coordinator::{Ask, Coordinator};
use super::membership::{Membership, Stage};
use super::subscription::text;
use crate::history::HistoryEvent;
use crate::host::Outputs;

/// An offset, and the leader epoch of the record before it.
pub(super) type Place = (Offset, LeaderEpoch);

/// The offsets of one member's share.
///
/// Differs from Kafka: one commit is under way at a time; a later one waits and says everything that is new.
#[derive(Debug, Default)]
pub(super) struct Offsets {
    /// What the group has committed, as far as this member knows.
    saved: VecMap<TopicPartition, Offset>,
    /// What is to be committed.
    wanted: VecMap<TopicPartition, Place>,
    /// What the commit under way says.
    under_way: Option<VecMap<TopicPartition, Place>>,
    /// Partitions of which it must know what is committed before it can read them.
    unknown: VecSet<TopicPartition>,
    is_asking: bool,
}

impl Offsets {
    /// Commits these places as soon as the coordinator can be asked, unless that is done or under way.
    pub fn commit(&mut self, places: impl IntoIterator<Item = (TopicPartition, Place)>) {
        let is_new = |(partition, (offset, _)): &(TopicPartition, Place)| {
            let under_way = self.under_way.as_ref().and_then(|places| places.get(partition));
            under_way.map(|place| place.0).or(self.saved.get(partition).copied()) != Some(*offset)
        };
        let new: Vec<_> = places.into_iter().filter(is_new).collect();
        self.wanted.extend(new);
    }

    /// Is something still to be committed, or under way?
    pub fn is_committing(&self) -> bool {
        self.under_way.is_some() || !self.wanted.is_empty()
    }

    /// The member reads this partition from now on, where its group has stopped.
    pub fn look_up(&mut self, partition: TopicPartition) {
        self.unknown.insert(partition);
    }

    /// The member does not read this partition any more.
    pub fn drop(&mut self, partition: &TopicPartition) {
        self.saved.remove(partition);
        self.wanted.remove(partition);
        self.unknown.remove(partition);
    }

    /// Of these topics the same offset is committed again: it would expire, or another topic has the name now.
    ///
    /// Differs from Kafka: there a member commits where it is at every interval, be it what it committed before.
    pub fn forget_saved(&mut self, is_of: impl Fn(&str) -> bool) {
        self.saved.retain(|partition, _| !is_of(&partition.topic));
    }

    /// Asks for what is needed now.
    pub fn pump(&mut self, member: &Membership, to: &mut Coordinator, now: Instant, out: &mut Outputs) {
        if member.stage != Stage::Stable {
            return;
        }
        if self.under_way.is_none() && !self.wanted.is_empty() && to.ready(now, out) {
            let wanted = std::mem::take(&mut self.wanted);
            let ask = Ask::Commit { attempt: member.attempt };
            to.ask(commit_request(member, &wanted), ask, None, now, out);
            self.under_way = Some(wanted);
        }
        if !self.is_asking && !self.unknown.is_empty() && to.ready(now, out) {
            self.is_asking = true;
            to.ask(
                fetch_request(member, &self.unknown),
                Ask::Offsets { attempt: member.attempt, at: now },
                None,
                now,
                out,
            );
        }
    }

    /// A commit is over; `None`: without an answer. Returns the first error. If that may pass, what was not committed is
    /// committed again, as far as it is still `owned`.
    pub fn committed(
        &mut self,
        group: &Arc<str>,
        owned: &VecSet<TopicPartition>,
        response: Option<&OffsetCommitResponse>,
        out: &mut Outputs,
    ) -> i16 {
        let topics = response.into_iter().flat_map(|response| &response.topics);
        let answers = topics.flat_map(|topic| {
            topic.partitions.iter().map(move |p| ((topic.name.as_str(), p.partition_index), p.error_code))
        });
        let answers: VecMap<(&str, i32), i16> = answers.collect();
        let (mut saved, mut first) = (Vec::new(), NO_ERROR);
        for (partition, place) in self.under_way.take().into_iter().flatten() {
            match answers.get(&(&*partition.topic, partition.partition)).copied() {
                Some(NO_ERROR) => saved.push((partition, place.0)),
                error => {
                    first = if first == NO_ERROR { error.unwrap_or(NO_ERROR) } else { first };
                    if error.is_none_or(may_pass) && owned.contains(&partition) {
                        self.wanted.entry(partition).or_insert(place);
                    }
                }
            }
        }
        if !saved.is_empty() {
            self.saved.extend(saved.iter().cloned());
            out.history.push(HistoryEvent::OffsetsCommitted { group: group.clone(), offsets: saved });
        }
        first
    }

    /// The coordinator has said what is committed. `asked`: whom, and when. Returns what it said of partitions that are waited
    /// for, or its error.
    pub fn told(
        &mut self,
        group: &Arc<str>,
        asked: (NodeId, Instant),
        response: Option<&OffsetFetchResponse>,
        out: &mut Outputs,
    ) -> Result<Vec<(TopicPartition, Option<Place>)>, i16> {
        self.is_asking = false;
        let Some(answer) = response.and_then(|response| response.groups.first()) else {
            return Ok(Vec::new());
        };
        let partitions =
            answer.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (&topic.name, p)));
        let errors = std::iter::once(answer.error_code).chain(partitions.clone().map(|(_, p)| p.error_code));
        if let Some(error) = errors.into_iter().find(|code| *code != NO_ERROR) {
            return Err(error);
        }
        let found = partitions.map(|(topic, p)| {
            let place = (p.committed_offset, p.committed_leader_epoch);
            (TopicPartition::new(topic.as_str(), p.partition_index), (place.0 >= 0).then_some(place))
        });
        let found: Vec<(TopicPartition, Option<Place>)> =
            found.filter(|(partition, _)| self.unknown.remove(partition)).collect();
        if !found.is_empty() {
            let offsets =
                found.iter().map(|(one, place)| (one.clone(), place.map(|place| place.0))).collect();
            let (group, (by, asked_at)) = (group.clone(), asked);
            out.history.push(HistoryEvent::OffsetsFetched { group, by, asked_at, offsets });
        }
        let saved = found.iter().filter_map(|(one, place)| Some((one.clone(), place.as_ref()?.0)));
        self.saved.extend(saved);
        Ok(found)
    }
}

/// Is it worth while to commit the same again after this error?
///
/// Differs from Kafka: an unknown topic is deleted for good, and nobody waits for it until the rebalance is over without them.
fn may_pass(error: i16) -> bool {
    use ErrorCode::*;
    // A stale epoch is one that the coordinator has moved on from; the next heartbeat brings the new one (KIP-848).
    let passes = [
        CoordinatorLoadInProgress,
        CoordinatorNotAvailable,
        NotCoordinator,
        RequestTimedOut,
        StaleMemberEpoch,
    ];
    passes.iter().any(|one| one.code() == error)
}

fn commit_request(member: &Membership, wanted: &VecMap<TopicPartition, Place>) -> OffsetCommitRequest {
    let mut topics: VecMap<&Arc<str>, Vec<OffsetCommitRequestPartition>> = VecMap::new();
    for (partition, (offset, leader_epoch)) in wanted {
        let one = OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition)
            .with_committed_offset(*offset)
            .with_committed_leader_epoch(*leader_epoch)
            .with_committed_metadata(Some(text("")));
        topics.entry(&partition.topic).or_default().push(one);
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

fn fetch_request(member: &Membership, wanted: &VecSet<TopicPartition>) -> OffsetFetchRequest {
    let mut topics: VecMap<&Arc<str>, Vec<i32>> = VecMap::new();
    wanted.iter().for_each(|one| topics.entry(&one.topic).or_default().push(one.partition));
    let topics = topics.into_iter().map(|(topic, partitions)| {
        OffsetFetchRequestTopics::default()
            .with_name(TopicName(text(topic)))
            .with_partition_indexes(partitions)
    });
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(text(&member.member.group)))
        .with_topics(Some(topics.collect()));
    // A coordinator that assigns checks who asks (KIP-848).
    let group = match member.remote {
        Some(_) => group.with_member_id(Some(text(&member.member_id))).with_member_epoch(member.generation),
        None => group,
    };
    OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(true)
}

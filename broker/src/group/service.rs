//! The group coordinator's entry point, which dispatches each request to its handler.

use std::sync::Arc;

use super::consumer::everything;
use super::groups::Groups;
use super::members::{MemberTimer, Members};
use super::scope::{OFFSETS_TOPIC, Scope};
use super::{
    admin, consumer_membership, membership, migration, offsets, retention, streams_membership,
    transactional_offsets,
};
use crate::config::NodeConfig;
use crate::ids::{LeaderEpoch, Offset};
use crate::rpc::{Outgoing, ReplyTo};
use crate::time::{Instant, earliest};
use crate::trace::Observation;
use crate::wire::messages::TxnOffsetCommitRequest;
use crate::wire::streams::TopicInfo;
use crate::wire::{ErrorCode, Request};

/// Coordinates every group whose partition of [`OFFSETS_TOPIC`] this broker leads.
#[derive(Debug)]
pub struct GroupCoordinator {
    pub(super) groups: Groups,
    members: Members,
    topic_count: usize,
    retention_due: Instant,
}

impl GroupCoordinator {
    /// Creates a coordinator with no partitions loaded. `seed` seeds the member id generator.
    pub fn new(config: &NodeConfig, seed: u64, now: Instant) -> Self {
        let retention_due = now + config.broker.offsets_retention_check_interval;
        GroupCoordinator {
            groups: Groups::new(config),
            members: Members::new(seed),
            topic_count: 0,
            retention_due,
        }
    }

    /// Handles a request for [`Component::Groups`](crate::wire::Component). Any other request closes its
    /// connection. `client` is the request's `client.id`. Returns the internal topics that must be created
    /// for a streams group.
    pub fn handle(
        &mut self,
        to: ReplyTo,
        request: Request,
        client: &str,
        scope: &mut Scope<'_>,
    ) -> Vec<TopicInfo> {
        let GroupCoordinator { groups, members, .. } = self;
        match &request {
            Request::JoinGroup(join) => membership::join_group(groups, members, to, join, client, scope),
            Request::SyncGroup(sync) => membership::sync_group(groups, members, to, sync, scope),
            Request::Heartbeat(beat) => membership::heartbeat(groups, members, to, beat, scope),
            Request::LeaveGroup(leave) => membership::leave_group(groups, members, to, leave, scope),
            Request::ConsumerGroupHeartbeat(beat) => {
                consumer_membership::consumer_group_heartbeat(groups, members, to, beat, client, scope);
            }
            Request::StreamsGroupHeartbeat(beat) => {
                return streams_membership::streams_group_heartbeat(groups, members, to, beat, client, scope);
            }
            Request::OffsetCommit(commit) => offsets::commit_offsets(groups, to, commit, scope),
            Request::OffsetFetch(fetch) => offsets::fetch_offsets(groups, to, fetch, scope),
            Request::OffsetDelete(delete) => offsets::delete_offsets(groups, to, delete, scope),
            Request::DeleteGroups(delete) => admin::delete_groups(groups, to, delete, scope),
            Request::ListGroups(list) => scope.out.reply(to, admin::list_groups(groups, list)),
            Request::DescribeGroups(asked) => {
                scope.out.reply(to, admin::describe_groups(groups, to.api_version, asked, scope))
            }
            Request::ConsumerGroupDescribe(asked) => {
                scope.out.reply(to, admin::describe_consumer_groups(groups, asked, scope))
            }
            Request::StreamsGroupDescribe(asked) => {
                scope.out.reply(to, streams_membership::describe_streams_groups(groups, asked, scope));
            }
            _ => scope.out.list.push(Outgoing::Disconnect { to }),
        }
        Vec::new()
    }

    /// Handles TxnOffsetCommit after the transaction coordinator has verified whether the offsets partition
    /// is part of the transaction (KIP-890).
    pub fn commit_offsets_in_transaction(
        &mut self,
        to: ReplyTo,
        request: &TxnOffsetCommitRequest,
        verified: Result<(), ErrorCode>,
        scope: &mut Scope<'_>,
    ) {
        transactional_offsets::commit_offsets_in_transaction(&mut self.groups, to, request, verified, scope);
    }

    /// Loads, updates or unloads a partition of [`OFFSETS_TOPIC`]. `lead` holds the leader epoch and high
    /// watermark if this broker leads the partition, and is `None` otherwise. Call this whenever either value
    /// changes.
    pub fn follow(&mut self, partition: i32, lead: Option<(LeaderEpoch, Offset)>, scope: &mut Scope<'_>) {
        let Some((epoch, high_watermark)) = lead else {
            let waiting = self.groups.runtime.resigned(partition);
            self.groups.finish(waiting, Err(ErrorCode::NotCoordinator), scope);
            return self.groups.close(partition, scope);
        };
        if self.groups.runtime.shard(partition).is_ok_and(|shard| shard.epoch == epoch) {
            if let Err(error) = self.groups.runtime.catch_up(partition, scope.log) {
                tracing::error!(partition, %error, "failed to load a partition of {OFFSETS_TOPIC}");
            }
            let waiting = self.groups.runtime.committed(partition, high_watermark);
            return self.groups.finish(waiting, Ok(()), scope);
        }
        match self.groups.runtime.elected(partition, epoch, scope.log) {
            Ok(waiting) => {
                self.groups.finish(waiting, Err(ErrorCode::NotCoordinator), scope);
                self.groups.close(partition, scope);
                let waiting = self.groups.runtime.committed(partition, high_watermark);
                self.groups.finish(waiting, Ok(()), scope);
                self.open(partition, scope);
            }
            // As in Kafka the groups of this partition then have no coordinator.
            Err(error) => tracing::error!(partition, %error, "failed to load a partition of {OFFSETS_TOPIC}"),
        }
    }

    /// Restores the groups of a newly loaded partition. Every member gets a full session timeout, and a full
    /// rebalance timeout if it has partitions to revoke.
    fn open(&mut self, coordinator_partition: i32, scope: &mut Scope<'_>) {
        self.groups.open(coordinator_partition, scope);
        let Ok(shard) = self.groups.runtime.shard(coordinator_partition) else { return };
        let (mut facts, mut members) = (Vec::new(), Vec::new());
        for (id, group) in &shard.written.consumers {
            facts.push(everything(id, group, scope.image));
            members.extend(group.members.keys().map(|member| (id.clone(), member.clone())));
        }
        for (id, group) in &shard.written.streams {
            facts.push(group.everything(id));
            members.extend(group.members.keys().map(|member| (id.clone(), member.clone())));
        }
        for (id, member) in members {
            self.members.expect_nothing(&id, &member);
            match self.groups.streams_group(coordinator_partition, &id) {
                Some(_) => {
                    self.members.expect_thread(&self.groups, coordinator_partition, &id, &member, true, scope)
                }
                None => self.members.expect_consumer(
                    &self.groups,
                    coordinator_partition,
                    &id,
                    &member,
                    true,
                    scope,
                ),
            }
        }
        self.groups.state(coordinator_partition, facts, scope);
    }

    /// Notifies the coordinator that topics were created or deleted. `gone` names the deleted ones, whose
    /// offsets are removed.
    pub fn topics_changed(&mut self, gone: &[Arc<str>], scope: &mut Scope<'_>) {
        (self.members.topics_version, self.topic_count) =
            (scope.image.applied_offset, scope.image.topics.len());
        retention::forget_topics(&mut self.groups, gone, scope);
    }

    /// Returns the number of topics at the last notification of a topic change.
    pub fn topic_count(&self) -> usize {
        self.topic_count
    }

    /// Returns when to call [`GroupCoordinator::handle_timer`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        let retention = (!self.groups.is_empty()).then_some(self.retention_due);
        earliest(earliest(self.groups.next_deadline(), self.members.next_deadline()), retention)
    }

    /// Fires all timers that are due: write timeouts, group and member timers, and offset expiration.
    pub fn handle_timer(&mut self, scope: &mut Scope<'_>) {
        self.groups.handle_timer(scope);
        while let Some(timer) = self.members.pop_due(scope.now) {
            self.member_due(timer, scope);
        }
        if self.retention_due <= scope.now {
            self.retention_due = scope.now + self.groups.config.offsets_retention_check_interval;
            retention::expire_offsets(&mut self.groups, scope);
        }
    }

    /// Handles a member timer by removing the member if it has missed the timeout.
    fn member_due(&mut self, timer: MemberTimer, scope: &mut Scope<'_>) {
        let GroupCoordinator { groups, members, .. } = self;
        let (id, member) = (&timer.group, &timer.member);
        let Some(coordinator_partition) = groups
            .coordinator_partition(id, scope.image)
            .ok()
            .filter(|coordinator_partition| timer.is_missed(groups, *coordinator_partition))
        else {
            return;
        };
        if timer.is_session() {
            scope.out.fact(Observation::SessionExpired { group: id.clone() });
        }
        let removed = match groups.thread(coordinator_partition, id, member) {
            Some(_) => {
                streams_membership::remove_thread(groups, members, coordinator_partition, id, member, scope)
            }
            None => migration::remove_consumers(
                groups,
                members,
                coordinator_partition,
                id,
                std::slice::from_ref(member),
                scope,
            ),
        };
        if removed.is_err() {
            members.try_again(timer, scope.now);
        }
    }
}

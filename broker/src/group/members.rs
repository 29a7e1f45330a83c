//! Member id generation, and the timeouts of members of consumer, streams and share groups (CG-8).

use std::sync::Arc;

use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::consumer::MemberState;
use super::context::{CoordinatorContext, group_duration_config};
use super::groups::Groups;
use crate::idle::IdleTimers;
use crate::ids::{Offset, Uuid};
use crate::time::{Duration, Instant, TimerQueue};

/// The delay before retrying a member's removal after a failed append. Source: this project's choice.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A kind of member timeout. A member that misses one is removed from its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TimeoutKind {
    /// The session timeout: the member must send a heartbeat.
    Session,
    /// The rebalance timeout: the member must revoke its partitions.
    Rebalance,
    /// The join timeout: a classic member that was told to rejoin must send JoinGroup.
    Join,
    /// The sync timeout: a classic member that has joined must send SyncGroup.
    Sync,
}

impl TimeoutKind {
    const ALL: [TimeoutKind; 4] =
        [TimeoutKind::Session, TimeoutKind::Rebalance, TimeoutKind::Join, TimeoutKind::Sync];

    /// Returns the timer key of this timeout for one member of a group.
    fn of(self, group: &Arc<str>, member: &Arc<str>) -> MemberTimer {
        MemberTimer { group: group.clone(), member: member.clone(), kind: self }
    }
}

/// The key of one timeout of one member.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MemberTimer {
    pub group: Arc<str>,
    pub member: Arc<str>,
    kind: TimeoutKind,
}

fn millis(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

impl MemberTimer {
    /// Returns the key of a member's session timeout.
    pub fn session(group: &Arc<str>, member: &Arc<str>) -> MemberTimer {
        TimeoutKind::Session.of(group, member)
    }

    /// Returns whether this is the member's session timeout.
    pub fn is_session(&self) -> bool {
        self.kind == TimeoutKind::Session
    }

    /// Returns whether the member, in its current state, has still not done what this timer was waiting for.
    pub fn is_missed(&self, groups: &Groups, coordinator_partition: i32) -> bool {
        let consumer = groups
            .consumer_group(coordinator_partition, &self.group)
            .and_then(|group| group.members.get(&self.member));
        let thread = groups.streams_member(coordinator_partition, &self.group, &self.member);
        let state =
            consumer.map(|consumer| consumer.current.state).or(thread.map(|thread| thread.current.state));
        match self.kind {
            TimeoutKind::Session => {
                let share_group = groups.share_group(coordinator_partition, &self.group);
                state.is_some() || share_group.is_some_and(|group| group.members.contains_key(&self.member))
            }
            TimeoutKind::Rebalance => state == Some(MemberState::Unrevoked),
            TimeoutKind::Join | TimeoutKind::Sync => consumer.is_some_and(|state| state.is_classic()),
        }
    }
}

/// The member timers and the member id generator for all groups of a coordinator.
#[derive(Debug)]
pub(super) struct Members {
    /// The metadata offset at which a topic was last created or deleted. Regular expressions resolved before
    /// it are resolved again.
    pub topics_version: Offset,
    timers: TimerQueue<MemberTimer>,
    rng: ChaCha8Rng,
}

impl Members {
    /// Creates the state with no timers. `seed` seeds the member id generator.
    pub fn new(seed: u64) -> Self {
        Members { topics_version: 0, timers: TimerQueue::default(), rng: ChaCha8Rng::seed_from_u64(seed) }
    }

    /// Generates a unique member id (a UUID).
    pub fn generate_id(&mut self) -> Arc<str> {
        let mut bytes = [0; 16];
        self.rng.fill_bytes(&mut bytes);
        Uuid::from_bytes(bytes).to_string().into()
    }

    /// Generates a member id in the classic format: `prefix` (the `client.id` or `group.instance.id`)
    /// followed by a UUID.
    pub fn generate_classic_id(&mut self, prefix: &str) -> Arc<str> {
        format!("{prefix}-{}", self.generate_id()).into()
    }

    /// Restarts the session timer of a consumer group member. If `state_changed` (its assignment state
    /// changed), also restarts the rebalance timer, or cancels it if the member has nothing to revoke. A
    /// classic member uses its own session timeout, and has join and sync timers instead of a rebalance
    /// timer.
    pub fn schedule_consumer_timeouts(
        &mut self,
        groups: &Groups,
        coordinator_partition: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        state_changed: bool,
        context: &CoordinatorContext<'_>,
    ) {
        let state =
            groups.consumer_group(coordinator_partition, id).and_then(|group| group.members.get(member));
        let classic = state.and_then(|state| state.subscription.classic.as_ref());
        let session = classic.map(|classic| millis(classic.session_timeout_ms));
        let must_revoke =
            state.filter(|state| !state.is_classic() && state.current.state == MemberState::Unrevoked);
        let rebalance = must_revoke.map(|state| millis(state.subscription.rebalance_timeout_ms));
        let session = session
            .or_else(|| group_duration_config(id, "consumer.session.timeout.ms", context.image))
            .unwrap_or(groups.config.group_consumer_session_timeout);
        self.schedule_timeouts(id, member, session, state_changed.then_some(rebalance), context.now);
    }

    /// Restarts the timers of a streams group member, as [`Members::schedule_consumer_timeouts`] does for a
    /// consumer.
    pub fn schedule_streams_timeouts(
        &mut self,
        groups: &Groups,
        coordinator_partition: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        state_changed: bool,
        context: &CoordinatorContext<'_>,
    ) {
        let session = group_duration_config(id, "streams.session.timeout.ms", context.image);
        let must_revoke = groups
            .streams_member(coordinator_partition, id, member)
            .filter(|state| state.current.state == MemberState::Unrevoked);
        let rebalance = must_revoke.map(|state| millis(state.metadata.rebalance_timeout_ms));
        let session = session.unwrap_or(groups.config.group_streams_session_timeout);
        self.schedule_timeouts(id, member, session, state_changed.then_some(rebalance), context.now);
    }

    /// Restarts the session timer of a share group member.
    pub fn schedule_share_timeout(
        &mut self,
        groups: &Groups,
        id: &Arc<str>,
        member: &Arc<str>,
        context: &CoordinatorContext<'_>,
    ) {
        let session = group_duration_config(id, "share.session.timeout.ms", context.image);
        self.schedule_timeouts(
            id,
            member,
            session.unwrap_or(groups.config.group_share_session_timeout),
            None,
            context.now,
        );
    }

    /// Restarts a member's session timer. `moved` is `Some` if the member's assignment state changed, and
    /// holds the rebalance timeout if the member has something to revoke.
    fn schedule_timeouts(
        &mut self,
        id: &Arc<str>,
        member: &Arc<str>,
        session: Duration,
        moved: Option<Option<Duration>>,
        now: Instant,
    ) {
        self.timers.schedule(TimeoutKind::Session.of(id, member), now + session);
        match moved {
            None => {}
            Some(Some(timeout)) => self.timers.schedule(TimeoutKind::Rebalance.of(id, member), now + timeout),
            Some(None) => self.timers.cancel(&TimeoutKind::Rebalance.of(id, member)),
        }
    }

    /// Starts the join timer of a classic member that was told to rejoin, unless it is already running. The
    /// member must rejoin within its rebalance timeout.
    pub fn schedule_join_timeout(
        &mut self,
        groups: &Groups,
        coordinator_partition: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        context: &CoordinatorContext<'_>,
    ) {
        let timer = TimeoutKind::Join.of(id, member);
        let state =
            groups.consumer_group(coordinator_partition, id).and_then(|group| group.members.get(member));
        if let (Some(state), None) = (state, self.timers.deadline(&timer)) {
            let timeout = millis(state.subscription.rebalance_timeout_ms);
            self.timers.schedule(timer, context.now + timeout);
        }
    }

    /// Replaces the join timer of a classic member that has joined with a sync timer, set to its rebalance
    /// timeout.
    pub fn schedule_sync_timeout(
        &mut self,
        groups: &Groups,
        coordinator_partition: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        context: &CoordinatorContext<'_>,
    ) {
        self.timers.cancel(&TimeoutKind::Join.of(id, member));
        let state =
            groups.consumer_group(coordinator_partition, id).and_then(|group| group.members.get(member));
        if let Some(state) = state {
            let timeout = millis(state.subscription.rebalance_timeout_ms);
            self.timers.schedule(TimeoutKind::Sync.of(id, member), context.now + timeout);
        }
    }

    /// Cancels the sync timer of a classic member that has sent SyncGroup.
    pub fn cancel_sync_timeout(&mut self, id: &Arc<str>, member: &Arc<str>) {
        self.timers.cancel(&TimeoutKind::Sync.of(id, member));
    }

    /// Cancels all timers of a member.
    pub fn cancel_timeouts(&mut self, id: &Arc<str>, member: &Arc<str>) {
        for kind in TimeoutKind::ALL {
            self.timers.cancel(&kind.of(id, member));
        }
    }

    /// Cancels the rebalance timer of a static member that has left temporarily and so has nothing to revoke.
    pub fn cancel_rebalance_timeout(&mut self, id: &Arc<str>, member: &Arc<str>) {
        self.timers.cancel(&TimeoutKind::Rebalance.of(id, member));
    }

    /// Returns the earliest deadline of any member timer.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.timers.next_deadline()
    }

    /// Lists the sessions of the members.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        self.timers.reschedule_each(|timer, at| match timer.kind {
            TimeoutKind::Session => idle.timer(at),
            TimeoutKind::Rebalance | TimeoutKind::Join | TimeoutKind::Sync => idle.prevent_if(true),
        });
    }

    /// Removes and returns a timer that is due at `now`, if there is one.
    pub fn pop_due(&mut self, now: Instant) -> Option<MemberTimer> {
        self.timers.pop_due(now)
    }

    /// Reschedules a timer because the member's removal could not be appended. Kafka also retries after a
    /// short delay.
    pub fn schedule_retry(&mut self, timer: MemberTimer, now: Instant) {
        self.timers.schedule(timer, now + RETRY_INTERVAL);
    }
}

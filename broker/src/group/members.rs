//! What the coordinator keeps for members beside their groups: their ids, and what those of consumer and streams groups must do
//! by the clock (CG-8).

use std::sync::Arc;

use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::consumer::MemberState;
use super::groups::Groups;
use super::scope::{Scope, own_time};
use crate::ids::{Offset, Uuid};
use crate::time::{Duration, Instant, TimerQueue};

/// How long the coordinator waits before it tries again to take a member out when the log takes nothing. Source: ours.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// What a member must do within a certain time. Otherwise it is out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Limit {
    /// Be heard of.
    Session,
    /// Give partitions up.
    Rebalance,
    /// Join again, having been told to: only members that speak the classic protocol.
    Join,
    /// Ask for its share, having joined: the same.
    Sync,
}

impl Limit {
    const ALL: [Limit; 4] = [Limit::Session, Limit::Rebalance, Limit::Join, Limit::Sync];

    /// The timer of one member of a group.
    fn of(self, group: &Arc<str>, member: &Arc<str>) -> MemberTimer {
        MemberTimer { group: group.clone(), member: member.clone(), limit: self }
    }
}

/// One member's limit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MemberTimer {
    pub group: Arc<str>,
    pub member: Arc<str>,
    limit: Limit,
}

fn millis(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

impl MemberTimer {
    /// Returns whether this is the member's session timeout.
    pub fn is_session(&self) -> bool {
        self.limit == Limit::Session
    }

    /// Has the member, as it is now, failed to do what this timer waited for?
    pub fn is_missed(&self, groups: &Groups, home: i32) -> bool {
        let consumer =
            groups.consumer_group(home, &self.group).and_then(|group| group.members.get(&self.member));
        let thread = groups.thread(home, &self.group, &self.member);
        let state = consumer.map(|one| one.current.state).or(thread.map(|one| one.current.state));
        match self.limit {
            Limit::Session => state.is_some(),
            Limit::Rebalance => state == Some(MemberState::Unrevoked),
            Limit::Join | Limit::Sync => consumer.is_some_and(|known| known.is_classic()),
        }
    }
}

/// The members of all groups of a coordinator.
#[derive(Debug)]
pub(super) struct Members {
    /// The offset of the metadata at which topics last came or went: patterns that were resolved before are resolved again.
    pub topics_version: Offset,
    timers: TimerQueue<MemberTimer>,
    rng: ChaCha8Rng,
}

impl Members {
    /// None yet. The seed is for their ids.
    pub fn new(seed: u64) -> Self {
        Members { topics_version: 0, timers: TimerQueue::default(), rng: ChaCha8Rng::seed_from_u64(seed) }
    }

    /// An id that nobody else has.
    pub fn fresh_id(&mut self) -> Arc<str> {
        let mut bytes = [0; 16];
        self.rng.fill_bytes(&mut bytes);
        Uuid::from_bytes(bytes).to_string().into()
    }

    /// The same behind `client.id` or `group.instance.id`, as the classic protocol has it.
    pub fn fresh_member_id(&mut self, prefix: &str) -> Arc<str> {
        format!("{prefix}-{}", self.fresh_id()).into()
    }

    /// The member was heard of: its session begins anew. If it has moved on, so does the time in which it must give
    /// partitions up, if there are any. Who speaks the classic protocol has a session time-out of its own, and has to join and
    /// to sync in time instead.
    pub fn expect_consumer(
        &mut self,
        groups: &Groups,
        home: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        has_moved: bool,
        scope: &Scope<'_>,
    ) {
        let known = groups.consumer_group(home, id).and_then(|group| group.members.get(member));
        let classic = known.and_then(|known| known.subscription.classic.as_ref());
        let session = classic.map(|classic| millis(classic.session_timeout_ms));
        let must_give_up =
            known.filter(|known| !known.is_classic() && known.current.state == MemberState::Unrevoked);
        let rebalance = must_give_up.map(|known| millis(known.subscription.rebalance_timeout_ms));
        let session = session
            .or_else(|| own_time(id, "consumer.session.timeout.ms", scope.image))
            .unwrap_or(groups.config.group_consumer_session_timeout);
        self.expect((id, member), session, has_moved.then_some(rebalance), scope.now);
    }

    /// As [`Members::expect_consumer`].
    pub fn expect_thread(
        &mut self,
        groups: &Groups,
        home: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        has_moved: bool,
        scope: &Scope<'_>,
    ) {
        let session = own_time(id, "streams.session.timeout.ms", scope.image);
        let must_give_up =
            groups.thread(home, id, member).filter(|known| known.current.state == MemberState::Unrevoked);
        let rebalance = must_give_up.map(|known| millis(known.metadata.rebalance_timeout_ms));
        let session = session.unwrap_or(groups.config.group_streams_session_timeout);
        self.expect((id, member), session, has_moved.then_some(rebalance), scope.now);
    }

    /// A session begins. `moved`: the member has moved on, with how long it may take if it must give something up.
    fn expect(
        &mut self,
        (id, member): (&Arc<str>, &Arc<str>),
        session: Duration,
        moved: Option<Option<Duration>>,
        now: Instant,
    ) {
        self.timers.schedule(Limit::Session.of(id, member), now + session);
        match moved {
            None => {}
            Some(Some(timeout)) => self.timers.schedule(Limit::Rebalance.of(id, member), now + timeout),
            Some(None) => self.timers.cancel(&Limit::Rebalance.of(id, member)),
        }
    }

    /// A member that speaks the classic protocol was told to join again: it has its rebalance time-out for that, counted from
    /// the first time.
    pub fn expect_join(
        &mut self,
        groups: &Groups,
        home: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        scope: &Scope<'_>,
    ) {
        let timer = Limit::Join.of(id, member);
        let known = groups.consumer_group(home, id).and_then(|group| group.members.get(member));
        if let (Some(known), None) = (known, self.timers.deadline(&timer)) {
            let timeout = millis(known.subscription.rebalance_timeout_ms);
            self.timers.schedule(timer, scope.now + timeout);
        }
    }

    /// It has joined, and has as long to ask for its share.
    pub fn expect_sync(
        &mut self,
        groups: &Groups,
        home: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        scope: &Scope<'_>,
    ) {
        self.timers.cancel(&Limit::Join.of(id, member));
        let known = groups.consumer_group(home, id).and_then(|group| group.members.get(member));
        if let Some(known) = known {
            let timeout = millis(known.subscription.rebalance_timeout_ms);
            self.timers.schedule(Limit::Sync.of(id, member), scope.now + timeout);
        }
    }

    /// It has asked for its share.
    pub fn expect_no_sync(&mut self, id: &Arc<str>, member: &Arc<str>) {
        self.timers.cancel(&Limit::Sync.of(id, member));
    }

    /// Nothing is expected of this member any more.
    pub fn expect_nothing(&mut self, id: &Arc<str>, member: &Arc<str>) {
        Limit::ALL.into_iter().for_each(|limit| self.timers.cancel(&limit.of(id, member)));
    }

    /// A static member has left for a while: it has nothing to give up.
    pub fn expect_no_revocation(&mut self, id: &Arc<str>, member: &Arc<str>) {
        self.timers.cancel(&Limit::Rebalance.of(id, member));
    }

    /// When the next limit is reached.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.timers.next_deadline()
    }

    /// One that is.
    pub fn pop_due(&mut self, now: Instant) -> Option<MemberTimer> {
        self.timers.pop_due(now)
    }

    /// The log has not taken that the member is out. Kafka tries again soon, too.
    pub fn try_again(&mut self, timer: MemberTimer, now: Instant) {
        self.timers.schedule(timer, now + RETRY_INTERVAL);
    }
}

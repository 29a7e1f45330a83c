//! What members of consumer and streams groups do by the clock (CG-8).

use std::sync::Arc;

use super::consumer::{MemberState, everything};
use super::service::{GroupCoordinator, Scope, own_time};
use crate::time::{Duration, Instant};

/// How long the coordinator waits before it tries again to take a member out when the log takes nothing. Source: ours.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// What a member must do within a certain time. Otherwise it is out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Limit {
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
    pub fn of(self, group: &Arc<str>, member: &Arc<str>) -> MemberTimer {
        MemberTimer { group: group.clone(), member: member.clone(), limit: self }
    }
}

/// One member's limit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MemberTimer {
    group: Arc<str>,
    member: Arc<str>,
    limit: Limit,
}

pub(super) fn millis(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

impl GroupCoordinator {
    /// The member was heard of: its session begins anew. If it has moved on, so does the time in which it must give
    /// partitions up, if there are any. Who speaks the classic protocol has a session time-out of its own, and has to join and
    /// to sync in time instead.
    pub(super) fn expect_consumer(
        &mut self,
        home: i32,
        id: &Arc<str>,
        member: &Arc<str>,
        has_moved: bool,
        scope: &Scope<'_>,
    ) {
        let known = self.consumer_group(home, id).and_then(|group| group.members.get(member));
        let classic = known.and_then(|known| known.subscription.classic.as_ref());
        let session = classic.map(|classic| millis(classic.session_timeout_ms));
        let must_give_up =
            known.filter(|known| !known.is_classic() && known.current.state == MemberState::Unrevoked);
        let rebalance = must_give_up.map(|known| millis(known.subscription.rebalance_timeout_ms));
        let session = session
            .or_else(|| own_time(id, "consumer.session.timeout.ms", scope.image))
            .unwrap_or(self.config.group_consumer_session_timeout);
        self.expect((id, member), session, has_moved.then_some(rebalance), scope.now);
    }

    /// A session begins. `moved`: the member has moved on, with how long it may take if it must give something up.
    pub(super) fn expect(
        &mut self,
        (id, member): (&Arc<str>, &Arc<str>),
        session: Duration,
        moved: Option<Option<Duration>>,
        now: Instant,
    ) {
        self.member_timers.schedule(Limit::Session.of(id, member), now + session);
        match moved {
            None => {}
            Some(Some(timeout)) => {
                self.member_timers.schedule(Limit::Rebalance.of(id, member), now + timeout)
            }
            Some(None) => self.member_timers.cancel(&Limit::Rebalance.of(id, member)),
        }
    }

    /// A member that speaks the classic protocol was told to join again: it has its rebalance time-out for that, counted from
    /// the first time.
    pub(super) fn expect_join(&mut self, home: i32, id: &Arc<str>, member: &Arc<str>, scope: &Scope<'_>) {
        let timer = Limit::Join.of(id, member);
        let known = self.consumer_group(home, id).and_then(|group| group.members.get(member));
        if let (Some(known), None) = (known, self.member_timers.deadline(&timer)) {
            let timeout = millis(known.subscription.rebalance_timeout_ms);
            self.member_timers.schedule(timer, scope.now + timeout);
        }
    }

    /// It has joined, and has as long to ask for its share.
    pub(super) fn expect_sync(&mut self, home: i32, id: &Arc<str>, member: &Arc<str>, scope: &Scope<'_>) {
        self.member_timers.cancel(&Limit::Join.of(id, member));
        let known = self.consumer_group(home, id).and_then(|group| group.members.get(member));
        if let Some(known) = known {
            let timeout = millis(known.subscription.rebalance_timeout_ms);
            self.member_timers.schedule(Limit::Sync.of(id, member), scope.now + timeout);
        }
    }

    /// It has asked for its share.
    pub(super) fn has_synced(&mut self, id: &Arc<str>, member: &Arc<str>) {
        self.member_timers.cancel(&Limit::Sync.of(id, member));
    }

    /// Nothing is expected of this member any more.
    pub(super) fn expect_nothing(&mut self, id: &Arc<str>, member: &Arc<str>) {
        Limit::ALL.into_iter().for_each(|limit| self.member_timers.cancel(&limit.of(id, member)));
    }

    /// The members that an earlier coordinator knew have a session to be heard of, and as long as ever to give partitions up.
    pub(super) fn open_assigned_groups(&mut self, home: i32, scope: &mut Scope<'_>) {
        let Ok(shard) = self.runtime.shard(home) else { return };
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
            self.expect_nothing(&id, &member);
            match self.streams_group(home, &id) {
                Some(_) => self.expect_thread(home, &id, &member, true, scope),
                None => self.expect_consumer(home, &id, &member, true, scope),
            }
        }
        self.state(home, facts, scope);
    }

    /// A member has not done in time what it had to: it is out.
    pub(super) fn member_due(&mut self, timer: MemberTimer, scope: &mut Scope<'_>) {
        let (id, member) = (&timer.group, &timer.member);
        let Ok(home) = self.home(id, scope.image) else { return };
        let consumer = self.consumer_group(home, id).and_then(|group| group.members.get(member));
        let thread = self.streams_group(home, id).and_then(|group| group.members.get(member));
        let Some(state) = consumer.map(|one| one.current.state).or(thread.map(|one| one.current.state))
        else {
            return;
        };
        let is_out = match timer.limit {
            Limit::Session => true,
            Limit::Rebalance => state == MemberState::Unrevoked,
            Limit::Join | Limit::Sync => consumer.is_some_and(|known| known.is_classic()),
        };
        let removed = match thread {
            _ if !is_out => return,
            Some(_) => self.remove_thread(home, id, member, scope),
            None => self.remove_consumers(home, id, std::slice::from_ref(member), scope),
        };
        if removed.is_err() {
            // The log takes nothing now. Kafka tries again soon, too.
            self.member_timers.schedule(timer, scope.now + RETRY_INTERVAL);
        }
    }
}

//! The leader's session timeouts. Source: `SessionTrackerImpl` and `ExpiryQueue`.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use broker::timing::{Periodic, ProcessTiming};
use broker::zookeeper_client::{KeeperError, SessionId, ZooKeeperEvent};

use crate::config::ServerConfig;
use crate::context::Context;

struct Session {
    timeout: Duration,
    expires_at: Instant,
    /// The server to which the client has last connected, if it has connected under this leader.
    owner: Option<u32>,
}

/// The sessions whose end has not been proposed.
#[derive(Default)]
pub(crate) struct SessionTracker(VecMap<SessionId, Session>);

impl SessionTracker {
    /// Starts to track a session, with a full timeout.
    pub fn add(&mut self, ctx: &mut Context, session: SessionId, timeout_ms: i32, owner: Option<u32>) {
        let timeout = Duration::from_millis(timeout_ms.max(0) as u64);
        self.0.insert(session, Session { timeout, expires_at: Instant::ZERO, owner });
        self.touch(ctx, session);
    }

    /// Stops tracking a session, and returns whether it was tracked.
    pub fn remove(&mut self, session: SessionId) -> bool {
        self.0.remove(&session).is_some()
    }

    /// Moves a session's expiry to the first tick after a full timeout.
    pub fn touch(&mut self, ctx: &mut Context, session: SessionId) {
        let Some(tracked) = self.0.get_mut(&session) else { return };
        let ServerConfig { timing, tick_time, .. } = *ctx.config;
        let expires_at =
            timing.next_tick(Periodic::ZooKeeperSessionTick, tick_time, ctx.now + tracked.timeout);
        if std::mem::replace(&mut tracked.expires_at, expires_at) != expires_at {
            ctx.observe(ZooKeeperEvent::SessionRenewed { session, clock: ctx.now });
        }
    }

    /// Moves a session to the server `owner`, and returns whether it is still valid.
    pub fn resume(&mut self, ctx: &mut Context, session: SessionId, owner: u32) -> bool {
        self.touch(ctx, session);
        self.0.get_mut(&session).map(|tracked| tracked.owner = Some(owner)).is_some()
    }

    /// Checks that a session may write through the server `from`.
    pub fn check(&self, session: SessionId, from: u32) -> Result<(), KeeperError> {
        let tracked = self.0.get(&session).ok_or(KeeperError::SessionExpired)?;
        if tracked.owner == Some(from) { Ok(()) } else { Err(KeeperError::SessionMoved) }
    }

    /// Returns when the first session expires.
    pub fn next_expiry(&self) -> Option<Instant> {
        self.0.values().map(|session| session.expires_at).min()
    }

    /// Returns the session that has expired first. Those of one tick are in a hash table of object identities.
    pub fn first_expired(&self, now: Instant, timing: ProcessTiming) -> Option<SessionId> {
        let expired = self.0.iter().filter(|(_, session)| session.expires_at <= now);
        expired.min_by_key(|(id, session)| (session.expires_at, timing.rank(id))).map(|(id, _)| *id)
    }
}

#[cfg(test)]
mod tests {
    use broker::collections::VecSet;

    use super::*;

    #[test]
    fn the_seed_decides_which_session_of_a_tick_expires_first() {
        let session = |at| Session { timeout: Duration::ZERO, expires_at: Instant(at), owner: None };
        let tracker = SessionTracker([(1, session(6)), (2, session(5)), (3, session(5))].into());
        assert_eq!(tracker.first_expired(Instant(4), ProcessTiming::REGULAR), None);
        assert_eq!(tracker.first_expired(Instant(6), ProcessTiming::REGULAR), Some(2));
        let first = |seed| tracker.first_expired(Instant(6), ProcessTiming::started(seed));
        let seen: VecSet<_> = (0..20).filter_map(first).collect();
        assert_eq!(seen, [2, 3].into_iter().collect());
    }
}

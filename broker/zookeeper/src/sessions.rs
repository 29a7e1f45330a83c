//! The leader's session timeouts. Source: `SessionTrackerImpl` and `ExpiryQueue`.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use broker::zookeeper::{KeeperError, SessionId, ZooKeeperEvent};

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
        let tick = (ctx.config.tick_time.as_micros() as u64).max(1);
        let expires_at = Instant(((ctx.now + tracked.timeout).as_micros() / tick + 1) * tick);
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

    /// Returns the session that expires first, and when.
    pub fn next_expiry(&self) -> Option<(Instant, SessionId)> {
        self.0.iter().map(|(id, session)| (session.expires_at, *id)).min()
    }
}

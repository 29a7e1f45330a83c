//! A follower's side of ZAB. Source: `Follower` and `Learner`.

use broker::collections::VecSet;
use broker::io::ConnectionId;
use broker::time::{Duration, Instant};
use broker::zookeeper_client::{ServerRole, SessionId, ZooKeeperEvent, Zxid};

use crate::clients::Clients;
use crate::context::{Context, Stop};
use crate::database::Database;
use crate::message::{Epoch, Message};
use crate::storage::Mark;

/// The number of attempts to reach a leader, whose own election may end a little later.
const CONNECT_ATTEMPTS: u32 = 5;
const CONNECT_BACKOFF: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// Waits for the next attempt to connect.
    Backoff,
    /// Waits for `LeaderInfo`.
    Connecting,
    /// Persists the accepted epoch.
    AcceptingEpoch {
        mark: Mark,
        is_first: bool,
    },
    /// Waits for `NewLeader`.
    AwaitingHistory,
    /// Persists the history. The current epoch must not be durable before it (ZOOKEEPER-4643).
    PersistingHistory(Mark),
    /// Persists the current epoch. Nothing may be acknowledged before that (ZOOKEEPER-4646).
    PersistingEpoch(Mark),
    /// Waits for the first `Commit`.
    Synchronized,
    Serving,
}

pub(crate) struct Follower {
    leader: u32,
    connection: ConnectionId,
    attempts: u32,
    phase: Phase,
    epoch: Epoch,
    /// The end of the backoff, or the time at which the leader has been silent for too long.
    deadline: Instant,
    acknowledged: Option<Zxid>,
    /// The sessions to report in the reply to the next ping.
    touched: VecSet<SessionId>,
}

impl Follower {
    pub fn new(ctx: &mut Context, leader: u32) -> Follower {
        Follower {
            leader,
            connection: ctx.connect(leader),
            attempts: 1,
            phase: Phase::Connecting,
            epoch: 0,
            deadline: ctx.now + ctx.config.init_timeout(),
            acknowledged: None,
            touched: VecSet::new(),
        }
    }

    pub fn connection(&self) -> ConnectionId {
        self.connection
    }

    pub fn next_deadline(&self) -> Instant {
        self.deadline
    }

    pub fn touch(&mut self, session: SessionId) {
        self.touched.insert(session);
    }

    pub fn on_opened(&self, ctx: &mut Context, db: &Database) {
        let info = Message::FollowerInfo { id: ctx.config.id, accepted_epoch: db.storage.accepted_epoch };
        ctx.send(self.connection, &info);
    }

    pub fn on_closed(&mut self, ctx: &Context) -> Result<(), Stop> {
        if self.phase > Phase::Connecting || self.attempts == CONNECT_ATTEMPTS {
            return Err(Stop::Look);
        }
        self.phase = Phase::Backoff;
        self.deadline = ctx.now + CONNECT_BACKOFF;
        Ok(())
    }

    pub fn on_timer(&mut self, ctx: &mut Context) -> Result<(), Stop> {
        if ctx.now >= self.deadline {
            match self.phase {
                Phase::Backoff => {
                    *self = Follower { attempts: self.attempts + 1, ..Follower::new(ctx, self.leader) }
                }
                _ => return Err(Stop::Look),
            }
        }
        Ok(())
    }

    pub fn on_message(
        &mut self,
        ctx: &mut Context,
        db: &mut Database,
        clients: &mut Clients,
        message: Message,
    ) -> Result<(), Stop> {
        match message {
            Message::LeaderInfo { epoch } if self.phase == Phase::Connecting => {
                self.accept(ctx, db, epoch)?
            }
            Message::NewLeader { base, txns } if self.phase == Phase::AwaitingHistory => {
                db.adopt(ctx, self.epoch, base, txns)?;
                self.phase = Phase::PersistingHistory(db.storage.mark(ctx.disk));
            }
            Message::Proposal { txn } if self.phase > Phase::AwaitingHistory => db.append(ctx, txn)?,
            Message::Commit { zxid } if self.phase >= Phase::Synchronized => {
                if std::mem::replace(&mut self.phase, Phase::Serving) != Phase::Serving {
                    let epoch = self.epoch;
                    let leader = Some(self.leader);
                    let last_zxid = db.storage.last_zxid;
                    let role = ServerRole::Following;
                    ctx.observe(ZooKeeperEvent::RoleChanged { role, epoch, leader, last_zxid });
                    clients.start_serving(epoch);
                }
                db.commit(ctx, zxid, clients, false);
            }
            Message::Ping => {
                let sessions = std::mem::take(&mut self.touched).into_iter().collect();
                ctx.send(self.connection, &Message::Touched { sessions });
            }
            Message::Revalidated { session, is_valid } => clients.finish_handshake(ctx, session, is_valid),
            _ => return Err(Stop::Look),
        }
        let is_serving = self.phase == Phase::Serving;
        self.deadline =
            ctx.now + if is_serving { ctx.config.sync_timeout() } else { ctx.config.init_timeout() };
        Ok(())
    }

    fn accept(&mut self, ctx: &mut Context, db: &mut Database, epoch: Epoch) -> Result<(), Stop> {
        if epoch < db.storage.accepted_epoch {
            return Err(Stop::LookLater);
        }
        let is_first = epoch > db.storage.accepted_epoch;
        if is_first {
            db.storage.set_accepted_epoch(ctx.disk, epoch)?;
        }
        self.epoch = epoch;
        self.phase = Phase::AcceptingEpoch { mark: db.storage.mark(ctx.disk), is_first };
        Ok(())
    }

    /// Continues with whatever has waited for the disk.
    pub fn advance(&mut self, ctx: &mut Context, db: &mut Database) -> Result<(), Stop> {
        match self.phase {
            Phase::AcceptingEpoch { mark, is_first } if db.storage.is_durable(mark) => {
                ctx.send(self.connection, &Message::AckEpoch { is_first, position: db.position() });
                self.phase = Phase::AwaitingHistory;
            }
            Phase::PersistingHistory(mark) if db.storage.is_durable(mark) => {
                db.storage.set_current_epoch(ctx.disk, self.epoch)?;
                self.phase = Phase::PersistingEpoch(db.storage.mark(ctx.disk));
            }
            Phase::PersistingEpoch(mark) if db.storage.is_durable(mark) => self.phase = Phase::Synchronized,
            _ => {}
        }
        let zxid = db.acknowledged_zxid(ctx);
        if self.phase >= Phase::Synchronized && self.acknowledged.replace(zxid) != Some(zxid) {
            ctx.send(self.connection, &Message::Ack { zxid });
        }
        Ok(())
    }
}

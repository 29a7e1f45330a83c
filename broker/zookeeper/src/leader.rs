//! The leader's side of ZAB. Source: `Leader` and `LearnerHandler`.
//!
//! A standalone server is a leader that is its own quorum. As in ZooKeeper, it has no epochs: after a restart
//! it continues with the next zxid.

use broker::collections::{VecMap, VecSet, sort};
use broker::io::ConnectionId;
use broker::time::Instant;
use broker::timing::Periodic;
use broker::zookeeper_client::wire::Packet;
use broker::zookeeper_client::{ServerRole, SessionId, Xid, ZooKeeperEvent, Zxid};

use crate::clients::Clients;
use crate::context::{Context, Stop};
use crate::database::Database;
use crate::message::{Action, Epoch, Message, Position, Txn};
use crate::sessions::SessionTracker;
use crate::storage::Mark;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// Waits for the accepted epochs of a quorum.
    Discovery,
    /// Persists an epoch above all of them.
    AcceptingEpoch(Mark),
    /// Waits until a quorum has accepted the epoch.
    ProposingEpoch,
    /// Waits until a quorum has persisted this server's history and the epoch.
    Synchronization(Mark),
    Broadcast,
}

#[derive(Debug, Clone, Copy)]
enum Progress {
    Connected {
        accepted_epoch: Epoch,
    },
    EpochSent,
    EpochAccepted(Position),
    HistorySent,
    /// The follower has persisted the history up to this transaction.
    Acknowledged(Zxid),
}

struct Learner {
    id: u32,
    progress: Progress,
    last_heard: Instant,
    /// The last `Commit` sent.
    committed: Option<Zxid>,
    /// A proposal that the follower has not acknowledged, and since when (`SyncLimitCheck`).
    awaited: Option<(Zxid, Instant)>,
}

impl Learner {
    fn acknowledged(&self) -> Option<Zxid> {
        if let Progress::Acknowledged(zxid) = self.progress { Some(zxid) } else { None }
    }
}

pub(crate) struct Leader {
    phase: Phase,
    epoch: Epoch,
    learners: VecMap<ConnectionId, Learner>,
    /// The followers that have accepted the epoch from this server first.
    accepted_by: VecSet<u32>,
    pub sessions: SessionTracker,
    /// The end of the time for the phase or, during broadcast, the next check of the quorum.
    check_at: Instant,
    ping_at: Instant,
}

impl Leader {
    pub fn new(ctx: &mut Context, db: &mut Database) -> Leader {
        let is_standalone = ctx.config.is_standalone();
        Leader {
            phase: if is_standalone {
                Phase::Synchronization(db.storage.mark(ctx.disk))
            } else {
                Phase::Discovery
            },
            epoch: 0,
            learners: VecMap::new(),
            accepted_by: VecSet::new(),
            sessions: SessionTracker::default(),
            check_at: if is_standalone { Instant::NEVER } else { ctx.now + ctx.config.init_timeout() },
            ping_at: Instant::NEVER,
        }
    }

    pub fn next_deadline(&self) -> Instant {
        let expiry = self.sessions.next_expiry().unwrap_or(Instant::NEVER);
        self.check_at.min(self.ping_at).min(expiry)
    }

    pub fn on_closed(&mut self, connection: ConnectionId) {
        self.learners.remove(&connection);
    }

    /// Closes the connections of the followers that match.
    fn disconnect(&mut self, ctx: &mut Context, matches: impl Fn(&Learner) -> bool) {
        for (id, _) in self.learners.iter().filter(|(_, learner)| matches(learner)) {
            ctx.close(*id);
        }
        self.learners.retain(|_, learner| !matches(learner));
    }

    pub fn close(&mut self, ctx: &mut Context) {
        self.disconnect(ctx, |_| true);
    }

    /// Pings the followers every half tick, checks the quorum every tick, and expires sessions.
    pub fn on_timer(&mut self, ctx: &mut Context, db: &mut Database) -> Result<(), Stop> {
        let now = ctx.now;
        let config = ctx.config;
        if now >= self.ping_at {
            self.ping_at = config.timing.next(Periodic::ZooKeeperLeaderTick, config.tick_time / 2, now);
            self.disconnect(ctx, |learner| {
                let limit =
                    if learner.committed.is_some() { config.sync_timeout() } else { config.init_timeout() };
                let since = learner.awaited.map_or(now, |(_, since)| since).min(learner.last_heard);
                now - since > limit
            });
            let serving = self.learners.iter().filter(|(_, learner)| learner.committed.is_some());
            for (connection, _) in serving {
                ctx.send(*connection, &Message::Ping);
            }
        }
        if now >= self.check_at {
            if self.phase != Phase::Broadcast || self.quorum_zxid(ctx, db).is_none() {
                return Err(Stop::Look);
            }
            self.check_at = config.timing.next(Periodic::ZooKeeperLeaderTick, config.tick_time, now);
        }
        while let Some(session) = self.sessions.first_expired(now, config.timing) {
            self.expire(ctx, db, session, false)?;
        }
        Ok(())
    }

    /// Proposes the end of a session, unless that has been proposed before.
    pub fn expire(
        &mut self,
        ctx: &mut Context,
        db: &mut Database,
        session: SessionId,
        is_forced: bool,
    ) -> Result<(), Stop> {
        if !self.sessions.remove(session) {
            return Ok(());
        }
        ctx.observe(ZooKeeperEvent::SessionExpired { session, clock: ctx.now, is_forced });
        self.propose(ctx, db, session, 0, Action::Execute { packet: Packet::CloseSession })
    }

    /// Handles a message of a follower.
    pub fn on_message(
        &mut self,
        ctx: &mut Context,
        db: &mut Database,
        connection: ConnectionId,
        message: Message,
    ) -> Result<(), Stop> {
        if let Message::FollowerInfo { id, accepted_epoch } = message {
            self.disconnect(ctx, |learner| learner.id == id);
            if id != ctx.config.id && ctx.config.peers.contains_key(&id) {
                let progress = Progress::Connected { accepted_epoch };
                let learner = Learner { id, progress, last_heard: ctx.now, committed: None, awaited: None };
                self.learners.insert(connection, learner);
            }
            return Ok(());
        }
        let Some(learner) = self.learners.get_mut(&connection) else { return Ok(()) };
        learner.last_heard = ctx.now;
        let id = learner.id;
        match (message, learner.progress) {
            (Message::AckEpoch { is_first, position }, Progress::EpochSent) => {
                learner.progress = Progress::EpochAccepted(position);
                if is_first && self.phase == Phase::ProposingEpoch {
                    self.count_epoch_ack(ctx, db.position(), id, position);
                }
            }
            (Message::Ack { zxid }, Progress::HistorySent | Progress::Acknowledged(_)) => {
                learner.progress = Progress::Acknowledged(zxid);
                learner.awaited.take_if(|(awaited, _)| *awaited <= zxid);
            }
            (message, Progress::Acknowledged(_)) if self.phase == Phase::Broadcast => {
                if let Some(reply) = self.on_request(ctx, db, id, message)? {
                    ctx.send(connection, &reply);
                }
            }
            _ => self.disconnect(ctx, |learner| learner.id == id),
        }
        Ok(())
    }

    /// Counts a follower towards the quorum, unless it may have committed transactions that this server
    /// lacks.
    fn count_epoch_ack(&mut self, ctx: &mut Context, leader: Position, id: u32, follower: Position) {
        if (follower.current_epoch, follower.last_zxid) > (leader.current_epoch, leader.last_zxid) {
            self.disconnect(ctx, |learner| learner.id == id);
        } else {
            self.accepted_by.insert(id);
        }
    }

    /// Handles a message on behalf of the clients of the server `from`, which may be this one. Returns the
    /// reply.
    pub fn on_request(
        &mut self,
        ctx: &mut Context,
        db: &mut Database,
        from: u32,
        message: Message,
    ) -> Result<Option<Message>, Stop> {
        match message {
            Message::Touched { sessions } => {
                for id in sessions {
                    self.sessions.touch(ctx, id);
                }
            }
            Message::Revalidate { session } => {
                let is_valid = self.sessions.resume(ctx, session, from);
                return Ok(Some(Message::Revalidated { session, is_valid }));
            }
            Message::Request { session, xid, mut action } => {
                match (&action, self.sessions.check(session, from)) {
                    (Action::OpenSession { timeout_ms }, _) => {
                        self.sessions.add(ctx, session, *timeout_ms, Some(from));
                    }
                    (Action::Execute { packet: Packet::CloseSession }, _) => {
                        _ = self.sessions.remove(session)
                    }
                    (_, Err(error)) => action = Action::Reject { error },
                    (_, Ok(())) => {}
                }
                self.propose(ctx, db, session, xid, action)?;
            }
            _ => {}
        }
        Ok(None)
    }

    fn propose(
        &mut self,
        ctx: &mut Context,
        db: &mut Database,
        session: SessionId,
        xid: Xid,
        action: Action,
    ) -> Result<(), Stop> {
        let zxid = db.storage.last_zxid.max(self.epoch << 32) + 1;
        let txn = Txn { zxid, session, xid, action };
        let frame = Message::Proposal { txn: txn.clone() }.encode();
        for (connection, learner) in self.learners.iter_mut() {
            if matches!(learner.progress, Progress::HistorySent | Progress::Acknowledged(_)) {
                learner.awaited.get_or_insert((zxid, ctx.now));
                ctx.send_frame(*connection, frame.clone());
            }
        }
        Ok(db.append(ctx, txn)?)
    }

    /// Returns the last transaction that a quorum has acknowledged, or `None` if no quorum is synchronized.
    fn quorum_zxid(&self, ctx: &Context, db: &Database) -> Option<Zxid> {
        let mut zxids: Vec<Zxid> = self.learners.values().filter_map(Learner::acknowledged).collect();
        zxids.push(db.acknowledged_zxid(ctx));
        sort(&mut zxids);
        zxids.into_iter().nth_back(ctx.config.quorum() - 1)
    }

    /// Continues with whatever has waited for followers or for the disk.
    pub fn advance(
        &mut self,
        ctx: &mut Context,
        db: &mut Database,
        clients: &mut Clients,
    ) -> Result<(), Stop> {
        self.advance_phase(ctx, db, clients)?;
        let committed = if self.phase == Phase::Broadcast { self.quorum_zxid(ctx, db) } else { None };
        if let Some(zxid) = committed {
            db.commit(ctx, zxid, clients, true);
        }
        for (&connection, learner) in self.learners.iter_mut() {
            match (learner.progress, self.phase) {
                (Progress::Connected { .. }, phase) if phase >= Phase::ProposingEpoch => {
                    ctx.send(connection, &Message::LeaderInfo { epoch: self.epoch });
                    learner.progress = Progress::EpochSent;
                }
                (Progress::EpochAccepted(position), Phase::Synchronization(_) | Phase::Broadcast) => {
                    ctx.send(connection, &db.history_for(position));
                    learner.progress = Progress::HistorySent;
                }
                (Progress::Acknowledged(_), Phase::Broadcast) if learner.committed != Some(db.tree.zxid) => {
                    ctx.send(connection, &Message::Commit { zxid: db.tree.zxid });
                    learner.committed = Some(db.tree.zxid);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn advance_phase(
        &mut self,
        ctx: &mut Context,
        db: &mut Database,
        clients: &mut Clients,
    ) -> Result<(), Stop> {
        let quorum = ctx.config.quorum();
        self.phase = match self.phase {
            Phase::Discovery if self.learners.len() + 1 >= quorum => {
                let epochs = self.learners.values().filter_map(|learner| match learner.progress {
                    Progress::Connected { accepted_epoch } => Some(accepted_epoch),
                    _ => None,
                });
                self.epoch = epochs.fold(db.storage.accepted_epoch, Epoch::max).saturating_add(1);
                db.storage.set_accepted_epoch(ctx.disk, self.epoch)?;
                Phase::AcceptingEpoch(db.storage.mark(ctx.disk))
            }
            Phase::AcceptingEpoch(mark) if db.storage.is_durable(mark) => Phase::ProposingEpoch,
            Phase::ProposingEpoch if self.accepted_by.len() + 1 >= quorum => {
                db.storage.set_current_epoch(ctx.disk, self.epoch)?;
                Phase::Synchronization(db.storage.mark(ctx.disk))
            }
            Phase::Synchronization(mark)
                if db.storage.is_durable(mark) && self.quorum_zxid(ctx, db).is_some() =>
            {
                self.start_broadcast(ctx, db, clients);
                return Ok(());
            }
            _ => return Ok(()),
        };
        self.check_at = ctx.now + ctx.config.init_timeout();
        Ok(())
    }

    /// Commits the whole history, and gives every session a full timeout.
    fn start_broadcast(&mut self, ctx: &mut Context, db: &mut Database, clients: &mut Clients) {
        self.phase = Phase::Broadcast;
        let epoch = self.epoch;
        let leader = Some(ctx.config.id);
        let last_zxid = db.storage.last_zxid;
        ctx.observe(ZooKeeperEvent::RoleChanged { role: ServerRole::Leading, epoch, leader, last_zxid });
        db.commit(ctx, last_zxid, clients, true);
        for (session, timeout_ms) in db.tree.sessions.iter() {
            self.sessions.add(ctx, *session, *timeout_ms, None);
        }
        clients.start_serving(epoch);
        if !ctx.config.is_standalone() {
            self.ping_at =
                ctx.config.timing.next(Periodic::ZooKeeperLeaderTick, ctx.config.tick_time / 2, ctx.now);
            self.check_at =
                ctx.config.timing.next(Periodic::ZooKeeperLeaderTick, ctx.config.tick_time, ctx.now);
        }
    }
}

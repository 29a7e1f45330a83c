//! A server: routes each input to its clients or its role, and changes the role. Source: `QuorumPeer`.

use broker::collections::VecSet;
use broker::io::{ConnectionId, Disk, Effect, Effects, ExitReason, Input, Listener};
use broker::time::Instant;
use broker::zookeeper_client::{ServerRole, SessionId, ZooKeeperEvent};
use bytes::Bytes;

use crate::clients::Clients;
use crate::config::ServerConfig;
use crate::context::{Context, Stop};
use crate::database::{CommitListener, Database};
use crate::election::Election;
use crate::follower::Follower;
use crate::leader::Leader;
use crate::message::{Message, Notification, Vote};
use crate::storage::BootError;

enum Role {
    Looking(Election),
    Following(Follower),
    Leading(Leader),
    Halted,
}

/// A ZooKeeper server, implemented as a state machine without I/O.
pub struct Server {
    config: ServerConfig,
    connections: u64,
    peer: QuorumPeer,
}

struct QuorumPeer {
    role: Role,
    /// The result of the last election, which is reported to servers that look for a leader.
    elected: Notification,
    db: Database,
    clients: Clients,
    /// The connections that other servers have opened.
    accepted: VecSet<ConnectionId>,
}

impl Server {
    /// Starts a server from its disk. `seed` must differ between incarnations.
    ///
    /// # Errors
    ///
    /// Fails if the disk does, or if the snapshot or an epoch file is corrupt.
    pub fn boot(
        config: ServerConfig,
        listener: CommitListener,
        disk: &mut dyn Disk,
        now: Instant,
        seed: u64,
        out: &mut Effects,
    ) -> Result<Server, BootError> {
        let db = Database::recover(disk, listener)?;
        let election = Election::new(own_vote(&config, &db), 1, now);
        let peer = QuorumPeer {
            elected: election.state,
            role: Role::Looking(election),
            db,
            clients: Clients::new(config.id, seed),
            accepted: VecSet::new(),
        };
        let mut server = Server { config, connections: 0, peer };
        server.run(now, disk, out, |peer, ctx| {
            ctx.observe(ZooKeeperEvent::Recovered { last_zxid: peer.db.storage.last_zxid });
            peer.report_looking(ctx);
            if ctx.config.is_standalone() {
                peer.role = Role::Leading(Leader::new(ctx, &mut peer.db));
            }
            Ok(())
        });
        Ok(server)
    }

    /// Handles one input. The server halts on a disk error and on [`Input::ShutdownRequested`].
    pub fn step(&mut self, now: Instant, input: Input, disk: &mut dyn Disk, out: &mut Effects) {
        self.run(now, disk, out, |peer, ctx| peer.handle(ctx, input));
    }

    /// Expires a session before its timeout, as a fault. Does nothing unless this server leads.
    pub fn expire_session(
        &mut self,
        session: SessionId,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Effects,
    ) {
        self.run(now, disk, out, |peer, ctx| match &mut peer.role {
            Role::Leading(leader) => leader.expire(ctx, &mut peer.db, session, true),
            _ => Ok(()),
        });
    }

    /// Returns the time at which the server needs [`Input::TimerDue`].
    pub fn next_deadline(&self) -> Option<Instant> {
        let deadline = match &self.peer.role {
            Role::Looking(election) => election.next_deadline(),
            Role::Following(follower) => follower.next_deadline(),
            Role::Leading(leader) => leader.next_deadline(),
            Role::Halted => Instant::NEVER,
        };
        (deadline != Instant::NEVER).then_some(deadline)
    }

    fn run(
        &mut self,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Effects,
        handle: impl FnOnce(&mut QuorumPeer, &mut Context) -> Result<(), Stop>,
    ) {
        let Server { config, connections, peer } = self;
        if matches!(peer.role, Role::Halted) {
            return;
        }
        let ctx = &mut Context { config, now, disk, out, connections };
        match handle(peer, ctx).and_then(|()| peer.advance(ctx)) {
            Ok(()) => {}
            Err(Stop::Look) => peer.look(ctx, now),
            Err(Stop::LookLater) => peer.look(ctx, now + config.tick_time),
            Err(Stop::Disk(error)) => {
                peer.halt(ctx, ExitReason::failed("write to the data directory", error))
            }
        }
        if !matches!(peer.role, Role::Halted) {
            peer.db.storage.flush(ctx.disk);
        }
    }
}

fn own_vote(config: &ServerConfig, db: &Database) -> Vote {
    Vote { current_epoch: db.storage.current_epoch, last_zxid: db.storage.last_zxid, leader: config.id }
}

impl QuorumPeer {
    fn handle(&mut self, ctx: &mut Context, input: Input) -> Result<(), Stop> {
        match (input, &mut self.role) {
            (Input::ConnectionAccepted { connection, listener }, _) => match listener {
                Listener::ZooKeeper => self.clients.accept(ctx, connection),
                Listener::ZooKeeperPeer => _ = self.accepted.insert(connection),
                _ => ctx.close(connection),
            },
            (Input::ConnectionOpened { connection }, Role::Looking(election)) => {
                election.on_opened(ctx, connection);
            }
            (Input::ConnectionOpened { connection }, Role::Following(follower))
                if follower.connection() == connection =>
            {
                follower.on_opened(ctx, &self.db);
            }
            (Input::ConnectionClosed { connection }, _) => self.on_closed(ctx, connection)?,
            (Input::FrameReceived { connection, frame }, _) => {
                if connection.is_outgoing() || self.accepted.contains(&connection) {
                    self.on_peer_frame(ctx, connection, frame)?;
                } else {
                    self.on_client_frame(ctx, connection, frame)?;
                }
            }
            (Input::TimerDue, Role::Following(follower)) => follower.on_timer(ctx)?,
            (Input::TimerDue, Role::Leading(leader)) => leader.on_timer(ctx, &mut self.db)?,
            (Input::DiskSynced { token, result }, _) => {
                result?;
                let storage = &mut self.db.storage;
                let before = storage.durable_zxid;
                storage.on_synced(ctx.disk, token)?;
                if storage.durable_zxid != before {
                    ctx.observe(ZooKeeperEvent::LogSynced { zxid: storage.durable_zxid });
                }
            }
            (Input::ShutdownRequested, _) => self.halt(ctx, ExitReason::ControlledShutdown),
            (
                Input::ConnectionOpened { .. }
                | Input::ExternalClientAccepted { .. }
                | Input::TimerDue
                | Input::Expire(_),
                _,
            ) => {}
        }
        Ok(())
    }

    fn on_closed(&mut self, ctx: &Context, connection: ConnectionId) -> Result<(), Stop> {
        self.accepted.remove(&connection);
        self.clients.on_closed(connection);
        match &mut self.role {
            Role::Looking(election) => election.on_closed(connection),
            Role::Following(follower) if follower.connection() == connection => follower.on_closed(ctx)?,
            Role::Leading(leader) => leader.on_closed(connection),
            _ => {}
        }
        Ok(())
    }

    fn on_peer_frame(
        &mut self,
        ctx: &mut Context,
        connection: ConnectionId,
        frame: Bytes,
    ) -> Result<(), Stop> {
        match (Message::decode(frame), &mut self.role) {
            (Ok(Message::Election { notification }), role) => {
                let mut current = self.elected;
                if let Role::Looking(election) = role {
                    election.on_notification(ctx, notification);
                    current = election.state;
                }
                if !connection.is_outgoing() {
                    ctx.send(connection, &Message::Election { notification: current });
                }
                Ok(())
            }
            (Ok(message), Role::Following(follower)) if follower.connection() == connection => {
                follower.on_message(ctx, &mut self.db, &mut self.clients, message)
            }
            (Ok(message), Role::Leading(leader)) => leader.on_message(ctx, &mut self.db, connection, message),
            _ => {
                ctx.close(connection);
                self.on_closed(ctx, connection)
            }
        }
    }

    fn on_client_frame(
        &mut self,
        ctx: &mut Context,
        connection: ConnectionId,
        frame: Bytes,
    ) -> Result<(), Stop> {
        let session = self.clients.session_of(connection);
        let message = self.clients.on_frame(ctx, &self.db.tree, connection, frame);
        match &mut self.role {
            Role::Following(follower) => {
                if let Some(session) = session {
                    follower.touch(session);
                }
                if let Some(message) = &message {
                    ctx.send(follower.connection(), message);
                }
            }
            Role::Leading(leader) => {
                if let Some(session) = session {
                    leader.sessions.touch(ctx, session);
                }
                if let Some(message) = message
                    && let Some(Message::Revalidated { session, is_valid }) =
                        leader.on_request(ctx, &mut self.db, ctx.config.id, message)?
                {
                    self.clients.finish_handshake(ctx, session, is_valid);
                }
            }
            Role::Looking(_) | Role::Halted => {}
        }
        Ok(())
    }

    fn advance(&mut self, ctx: &mut Context) -> Result<(), Stop> {
        match &mut self.role {
            Role::Looking(election) => {
                let Some(Vote { leader, .. }) = election.poll(ctx) else { return Ok(()) };
                election.close(ctx);
                self.elected = election.state;
                (self.elected.role, self.role) = if leader == ctx.config.id {
                    (ServerRole::Leading, Role::Leading(Leader::new(ctx, &mut self.db)))
                } else {
                    (ServerRole::Following, Role::Following(Follower::new(ctx, leader)))
                };
                Ok(())
            }
            Role::Following(follower) => follower.advance(ctx, &mut self.db),
            Role::Leading(leader) => leader.advance(ctx, &mut self.db, &mut self.clients),
            Role::Halted => Ok(()),
        }
    }

    /// Leaves the current role, closes the clients' connections, and starts an election at `start`.
    fn look(&mut self, ctx: &mut Context, start: Instant) {
        match &mut self.role {
            Role::Following(follower) => ctx.close(follower.connection()),
            Role::Leading(leader) => leader.close(ctx),
            Role::Looking(_) | Role::Halted => {}
        }
        if self.clients.stop_serving(ctx) {
            self.report_looking(ctx);
        }
        let round = self.elected.round.saturating_add(1);
        self.role = Role::Looking(Election::new(own_vote(ctx.config, &self.db), round, start));
    }

    fn report_looking(&self, ctx: &mut Context) {
        let Vote { current_epoch: epoch, last_zxid, .. } = own_vote(ctx.config, &self.db);
        ctx.observe(ZooKeeperEvent::RoleChanged {
            role: ServerRole::Looking,
            epoch,
            leader: None,
            last_zxid,
        });
    }

    fn halt(&mut self, ctx: &mut Context, reason: ExitReason) {
        self.role = Role::Halted;
        ctx.out.push(Effect::Halt { reason });
    }
}

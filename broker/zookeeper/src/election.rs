//! Fast leader election: the servers converge on the one with the latest history. The result is only a
//! proposal, which ZAB's discovery confirms. Source: `FastLeaderElection`.
//!
//! Differs from ZooKeeper: a looking server opens its own connection to every other one, and gets each
//! notification answered on it. ZooKeeper keeps one connection for each pair.

use broker::collections::VecMap;
use broker::io::ConnectionId;
use broker::time::{Duration, Instant};
use broker::zookeeper_client::ServerRole;

use crate::context::Context;
use crate::message::{Message, Notification, Vote};

/// The time for which a server that has seen a quorum waits for a better vote (`finalizeWait`).
const FINALIZE_WAIT: Duration = Duration::from_millis(200);
/// The limit of the interval between notifications, which starts at [`FINALIZE_WAIT`] and doubles.
///
/// Differs from ZooKeeper: its limit is 60 s, so it can take longer to recover from a long network partition.
const MAX_NOTIFICATION_INTERVAL: Duration = Duration::from_millis(3_200);

struct Link {
    connection: ConnectionId,
    is_open: bool,
}

pub(crate) struct Election {
    /// This server as a candidate.
    own: Vote,
    /// This server's round and vote.
    pub state: Notification,
    /// The latest notification of each other server.
    received: VecMap<u32, Notification>,
    links: VecMap<u32, Link>,
    interval: Duration,
    notify_at: Instant,
    decide_at: Option<Instant>,
}

impl Election {
    /// Creates an election that sends its first notifications at `start`.
    pub fn new(own: Vote, round: u64, start: Instant) -> Election {
        Election {
            own,
            state: Notification { from: own.leader, role: ServerRole::Looking, round, vote: own },
            received: VecMap::new(),
            links: VecMap::new(),
            interval: FINALIZE_WAIT,
            notify_at: start,
            decide_at: None,
        }
    }

    pub fn next_deadline(&self) -> Instant {
        self.decide_at.unwrap_or(self.notify_at)
    }

    /// Repeats the notifications if it is time. Returns the elected vote once the election has ended.
    pub fn poll(&mut self, ctx: &mut Context) -> Option<Vote> {
        if ctx.now < self.next_deadline() {
            return None;
        }
        if self.decide_at.is_some() {
            return Some(self.state.vote);
        }
        self.broadcast(ctx);
        self.notify_at = ctx.now + self.interval;
        self.interval = (self.interval * 2).min(MAX_NOTIFICATION_INTERVAL);
        None
    }

    fn broadcast(&mut self, ctx: &mut Context) {
        for &peer in ctx.config.peers.keys().filter(|peer| **peer != self.state.from) {
            let link = self
                .links
                .entry(peer)
                .or_insert_with(|| Link { connection: ctx.connect(peer), is_open: false });
            if link.is_open {
                ctx.send(link.connection, &Message::Election { notification: self.state });
            }
        }
    }

    pub fn on_opened(&mut self, ctx: &mut Context, connection: ConnectionId) {
        if let Some(link) = self.links.values_mut().find(|link| link.connection == connection) {
            link.is_open = true;
            ctx.send(connection, &Message::Election { notification: self.state });
        }
    }

    pub fn on_closed(&mut self, connection: ConnectionId) {
        self.links.retain(|_, link| link.connection != connection);
    }

    pub fn close(&self, ctx: &mut Context) {
        for link in self.links.values() {
            ctx.close(link.connection);
        }
    }

    pub fn on_notification(&mut self, ctx: &mut Context, other: Notification) {
        if ![other.from, other.vote.leader].iter().all(|id| ctx.config.peers.contains_key(id)) {
            return;
        }
        self.received.insert(other.from, other);
        let Notification { round, vote, .. } = self.state;
        if other.role == ServerRole::Looking && (other.round, other.vote) > (round, vote) {
            self.state.round = other.round;
            self.state.vote = other.vote.max(self.own);
            self.decide_at = None;
            self.notify_at = ctx.now + FINALIZE_WAIT;
            self.broadcast(ctx);
        }
        if let Some(leader) = self.established_leader(ctx.config.quorum()) {
            self.state.round = leader.round;
            self.state.vote = leader.vote;
            self.decide_at = Some(ctx.now);
        } else if self.supporters() >= ctx.config.quorum() {
            self.decide_at.get_or_insert(ctx.now + FINALIZE_WAIT);
        }
    }

    /// Returns the number of servers that share this server's vote in its round, including itself.
    fn supporters(&self) -> usize {
        let agrees = |other: &&Notification| (other.round, other.vote) == (self.state.round, self.state.vote);
        1 + self.received.values().filter(agrees).count()
    }

    /// Returns the notification of a server that leads, if a quorum has already elected it.
    fn established_leader(&self, quorum: usize) -> Option<Notification> {
        let decided = || self.received.values().filter(|other| other.role != ServerRole::Looking);
        let has_quorum =
            |leader: u32| decided().filter(|other| other.vote.leader == leader).count() >= quorum;
        decided().find(|other| other.role == ServerRole::Leading && has_quorum(other.from)).copied()
    }
}

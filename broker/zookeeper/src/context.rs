//! What the parts of a server share during one step.

use broker::io::{ConnectionId, Disk, DiskError, Effect, Effects};
use broker::time::Instant;
use broker::trace::Observation;
use broker::zookeeper_client::ZooKeeperEvent;
use bytes::Bytes;

use crate::config::ServerConfig;
use crate::message::Message;

/// The settings, time, disk and effects of one step.
pub(crate) struct Context<'a> {
    pub config: &'a ServerConfig,
    pub now: Instant,
    pub disk: &'a mut dyn Disk,
    pub out: &'a mut Effects,
    /// The number of connections that the server has opened.
    pub connections: &'a mut u64,
}

impl Context<'_> {
    /// Opens a connection to another server. It never opens if there is no such server.
    pub fn connect(&mut self, server: u32) -> ConnectionId {
        *self.connections += 1;
        let connection = ConnectionId::outgoing(*self.connections);
        if let Some(to) = self.config.peers.get(&server) {
            self.out.push(Effect::Connect { connection, to: to.clone() });
        }
        connection
    }

    pub fn send(&mut self, connection: ConnectionId, message: &Message) {
        self.send_frame(connection, message.encode());
    }

    pub fn send_frame(&mut self, connection: ConnectionId, frame: Bytes) {
        self.out.push(Effect::Send { connection, frame });
    }

    pub fn close(&mut self, connection: ConnectionId) {
        self.out.push(Effect::Close { connection });
    }

    pub fn observe(&mut self, event: ZooKeeperEvent) {
        self.out.observe(Observation::ZooKeeper(event));
    }
}

/// The reason why a leader or follower cannot continue.
#[derive(Debug)]
pub(crate) enum Stop {
    /// It has lost its quorum or its leader, and starts an election.
    Look,
    /// Its leader's epoch is older than one that it has accepted, so joining again at once would fail too.
    LookLater,
    /// The disk has failed, and the process exits.
    Disk(DiskError),
}

impl From<DiskError> for Stop {
    fn from(error: DiskError) -> Stop {
        Stop::Disk(error)
    }
}

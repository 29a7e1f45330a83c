//! A broker's ZooKeeper session (`ZooKeeperClient`): it sends the requests of all tasks, sends them again after
//! a lost connection, and is replaced when it expires.

use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::Zk;
use crate::collections::VecMap;
use crate::config::NodeConfig;
use crate::io::{Address, Effects, Input};
use crate::time::{Duration, Instant};
use crate::zookeeper_client::{Client, ClientEvent, KeeperError, Request, WatchedEvent, Xid};

/// The most requests that are unanswered at a time: the default of `zookeeper.max.in.flight.requests`.
const MAX_IN_FLIGHT: usize = 10;

/// An event that a broker must react to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionEvent {
    /// A new session is established. It has no watches and no ephemeral znodes.
    Opened,
    /// The connection is lost. The session may still be valid.
    Disconnected,
    /// A server has reported that the session has expired. The next one is being opened.
    Expired,
    /// [`Session::close`] has finished.
    Closed,
    /// A watch has fired.
    Watch(WatchedEvent),
    /// A task's request has completed.
    Completed,
}

/// The connection of a broker to ZooKeeper, across sessions.
pub struct Session {
    servers: Vec<Address>,
    timeout: Duration,
    rng: ChaCha8Rng,
    client: Client,
    zk: Zk,
    in_flight: VecMap<Xid, (u64, Request)>,
    is_closing: bool,
    /// The I/O actions and events of the client, which the node must take.
    pub effects: Effects,
}

impl Session {
    /// Starts to open a session for the requests made through `zk`.
    pub fn new(config: &NodeConfig, zk: Zk, seed: u64, now: Instant) -> Session {
        let servers = config.zookeeper.clone();
        let timeout = config.broker.zookeeper_session_timeout;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut client = Client::new(servers.clone(), timeout, rng.next_u64(), now);
        client.timing = config.timing;
        let (in_flight, effects) = Default::default();
        Session { servers, timeout, rng, client, zk, in_flight, is_closing: false, effects }
    }

    /// Returns whether an input concerns a connection to ZooKeeper.
    pub fn owns(input: &Input) -> bool {
        match input {
            Input::ConnectionOpened { connection }
            | Input::ConnectionClosed { connection }
            | Input::FrameReceived { connection, .. } => Client::owns(*connection),
            _ => false,
        }
    }

    /// Handles an input of a connection to ZooKeeper, or a timer.
    pub fn step(&mut self, now: Instant, input: Input) {
        self.client.step(now, input, &mut self.effects);
    }

    /// Sends the requests that tasks have made.
    pub fn send_requests(&mut self, now: Instant) {
        while self.in_flight.len() < MAX_IN_FLIGHT
            && !self.is_closing
            && let Some((id, request)) = self.zk.next_request()
        {
            self.send(id, request, now);
        }
    }

    fn send(&mut self, id: u64, request: Request, now: Instant) {
        let xid = self.client.submit(request.clone(), now, &mut self.effects);
        self.in_flight.insert(xid, (id, request));
    }

    /// Returns the next event. Call it until it returns `None` before [`Session::send_requests`], so that no
    /// new request overtakes one that is sent again.
    pub fn next_event(&mut self, now: Instant) -> Option<SessionEvent> {
        loop {
            match self.client.next_event()? {
                ClientEvent::Connected(session) if session != self.zk.session() => {
                    self.zk.set_session(session);
                    return Some(SessionEvent::Opened);
                }
                ClientEvent::Connected(_) => {}
                ClientEvent::Disconnected => return Some(SessionEvent::Disconnected),
                ClientEvent::Expired | ClientEvent::Closed if self.is_closing => {
                    return Some(SessionEvent::Closed);
                }
                ClientEvent::Expired | ClientEvent::Closed => {
                    self.replace(now);
                    return Some(SessionEvent::Expired);
                }
                ClientEvent::Watch(event) => return Some(SessionEvent::Watch(event)),
                ClientEvent::Completed(xid, result) => match (self.in_flight.remove(&xid), result) {
                    (Some((id, request)), Err(KeeperError::ConnectionLoss)) if !self.is_closing => {
                        self.send(id, request, now)
                    }
                    (Some((id, _)), result) if !self.is_closing => {
                        self.zk.complete(id, result);
                        return Some(SessionEvent::Completed);
                    }
                    _ => {}
                },
            }
        }
    }

    /// Fails all requests of the expired session, and opens a new one.
    fn replace(&mut self, now: Instant) {
        let sent = std::mem::take(&mut self.in_flight).into_values();
        for (id, _) in sent.chain(std::iter::from_fn(|| self.zk.next_request())) {
            self.zk.complete(id, Err(KeeperError::SessionExpired));
        }
        self.zk.set_session(0);
        self.client = Client::new(self.servers.clone(), self.timeout, self.rng.next_u64(), now);
    }

    /// Closes the session, which deletes its ephemeral znodes at once.
    pub fn close(&mut self, now: Instant) {
        self.is_closing = true;
        self.client.close(now, &mut self.effects);
    }

    /// Returns whether [`Session::close`] has been called.
    pub fn is_closing(&self) -> bool {
        self.is_closing
    }

    /// Returns when [`Session::step`] must next be called with a timer.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.client.next_deadline()
    }
}

//! A ZooKeeper client with one session, as a state machine. Source: `ClientCnxn` and `StaticHostProvider`.
//!
//! Differs from ZooKeeper: a request that has not been sent stays queued when an attempt to connect fails.
//! The Java client fails it with `ConnectionLoss`, and Kafka submits it again.

use std::collections::VecDeque;

use bytes::Bytes;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::ZooKeeperEvent;
use super::jute::Malformed;
use super::protocol::*;
use super::wire::*;
use crate::collections::VecSet;
use crate::io::{Address, ConnectionId, Effect, Effects, Input};
use crate::time::{Duration, Instant};
use crate::timing::{Periodic, ProcessTiming};
use crate::trace::Observation;

/// The bit that distinguishes the client's connections from the other connections of its process.
const CONNECTION_BIT: u64 = 1 << 62;
/// The pause after every server has been tried, and the limit of the random pause before each attempt.
const BACKOFF: Duration = Duration::from_secs(1);
const MAX_PING_INTERVAL: Duration = Duration::from_secs(10);

/// An output of a [`Client`], in the order in which it happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientEvent {
    /// A server has opened or resumed the session.
    Connected(SessionId),
    /// The connection was lost. The requests in flight have just failed with `ConnectionLoss`.
    Disconnected,
    /// A server has reported that the session has expired. All requests now fail with `SessionExpired`.
    Expired,
    /// [`Client::close`] has finished.
    Closed,
    /// A watch has fired.
    Watch(WatchedEvent),
    /// A request has a result.
    Completed(Xid, Result<Response, KeeperError>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Waiting { until: Instant },
    Connecting(ConnectionId),
    Connected(ConnectionId),
    Ended,
}

/// The watches that the server has confirmed and that have not fired (`ZKWatchManager`).
#[derive(Debug, Default)]
struct Watches {
    data: VecSet<String>,
    exist: VecSet<String>,
    child: VecSet<String>,
}

impl Watches {
    fn register(&mut self, request: Request, error: Option<KeeperError>) {
        match (request, error) {
            (Request::Exists { path, watch: true }, Some(KeeperError::NoNode)) => self.exist.insert(path),
            (Request::Exists { path, watch: true } | Request::GetData { path, watch: true }, None) => {
                self.data.insert(path)
            }
            (Request::GetChildren { path, watch: true }, None) => self.child.insert(path),
            _ => false,
        };
    }

    /// Removes the watches that `event` triggers, and returns whether there were any.
    fn trigger(&mut self, WatchedEvent { path, kind }: &WatchedEvent) -> bool {
        let on_data = *kind != WatchKind::ChildrenChanged && self.data.remove(path) | self.exist.remove(path);
        let affects_children = matches!(kind, WatchKind::ChildrenChanged | WatchKind::Deleted);
        on_data | (affects_children && self.child.remove(path))
    }

    fn to_packet(&self, relative_zxid: Zxid) -> Option<Packet> {
        let [data, exist, child] =
            [&self.data, &self.exist, &self.child].map(|paths| paths.iter().cloned().collect::<Vec<_>>());
        let any = !(data.is_empty() && exist.is_empty() && child.is_empty());
        if any { Some(Packet::SetWatches(SetWatches { relative_zxid, data, exist, child })) } else { None }
    }
}

/// A client with one session. After [`ClientEvent::Expired`], a new session needs a new client.
#[derive(Debug)]
pub struct Client {
    servers: Vec<Address>,
    /// The index of the server that the client is connected to, or tries next.
    current: usize,
    /// The index of the server that accepted the session last. A round of attempts ends there.
    last_accepted: usize,
    has_reached_a_server: bool,
    rng: ChaCha8Rng,
    state: State,
    requested_timeout: Duration,
    timeout: Duration,
    session: SessionId,
    last_zxid: Zxid,
    last_sent: Instant,
    /// The phase of its pings.
    pub timing: ProcessTiming,
    last_heard: Instant,
    last_xid: Xid,
    /// The packets without a reply. They have been sent if and only if the client is connected.
    pending: VecDeque<(Xid, Packet)>,
    closing: bool,
    watches: Watches,
    events: VecDeque<ClientEvent>,
}

impl Client {
    /// Creates a client that connects at its first deadline. It tries `servers` in a random order. Clients
    /// of one process need different seeds, from which they derive the ids of their connections.
    pub fn new(mut servers: Vec<Address>, session_timeout: Duration, seed: u64, now: Instant) -> Client {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        servers.shuffle(&mut rng);
        Client {
            state: State::Waiting { until: if servers.is_empty() { Instant::NEVER } else { now } },
            servers,
            current: 0,
            last_accepted: 0,
            has_reached_a_server: false,
            rng,
            requested_timeout: session_timeout,
            timeout: session_timeout,
            session: 0,
            last_zxid: 0,
            last_sent: now,
            timing: ProcessTiming::REGULAR,
            last_heard: now,
            last_xid: 0,
            pending: VecDeque::new(),
            closing: false,
            watches: Watches::default(),
            events: VecDeque::new(),
        }
    }

    /// Returns whether a connection was opened by a ZooKeeper client.
    pub fn owns(connection: ConnectionId) -> bool {
        connection >= ConnectionId::outgoing(CONNECTION_BIT)
    }

    /// Sends a request, or queues it until the client is connected. Results arrive in the same order.
    pub fn submit(&mut self, request: Request, now: Instant, out: &mut Effects) -> Xid {
        self.enqueue(Packet::Request(request), now, out);
        if self.state == State::Ended {
            self.fail_pending(KeeperError::SessionExpired);
        }
        self.last_xid
    }

    /// Closes the session. [`ClientEvent::Closed`] follows, also if no server answers.
    pub fn close(&mut self, now: Instant, out: &mut Effects) {
        if std::mem::replace(&mut self.closing, true) {
            return;
        }
        match self.state {
            State::Waiting { .. } | State::Ended => self.end(out),
            State::Connecting(_) | State::Connected(_) => self.enqueue(Packet::CloseSession, now, out),
        }
    }

    /// Handles [`Input::TimerDue`] or an input of the client's connection. Ignores any other input.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Effects) {
        let current = self.connection();
        match input {
            Input::TimerDue if self.next_deadline().is_some_and(|at| at <= now) => self.on_deadline(now, out),
            Input::ConnectionOpened { connection } if current == Some(connection) => {
                self.has_reached_a_server = true;
                let timeout_ms = i32::try_from(self.requested_timeout.as_millis()).unwrap_or(i32::MAX);
                let request = ConnectRequest { last_zxid: self.last_zxid, timeout_ms, session: self.session };
                self.send(request.encode(), now, out);
            }
            Input::ConnectionClosed { connection } if current == Some(connection) => {
                self.disconnect(now, out)
            }
            Input::FrameReceived { connection, frame } if current == Some(connection) => {
                self.last_heard = now;
                let handled = match self.state {
                    State::Connecting(_) => self.on_handshake(connection, frame, now, out),
                    _ => self.on_reply(frame, out),
                };
                if handled.is_err() {
                    self.disconnect(now, out);
                }
            }
            _ => {}
        }
    }

    /// Removes the oldest event.
    pub fn next_event(&mut self) -> Option<ClientEvent> {
        self.events.pop_front()
    }

    /// Returns the time at which the client needs [`Input::TimerDue`].
    pub fn next_deadline(&self) -> Option<Instant> {
        match self.state {
            State::Waiting { until } => (until != Instant::NEVER).then_some(until),
            State::Connecting(_) => Some(self.last_heard + self.timeout / self.servers.len() as u32),
            State::Connected(_) => {
                let interval = (self.timeout / 3).min(MAX_PING_INTERVAL);
                let ping_at = self.timing.next(Periodic::ZooKeeperPing, interval, self.last_sent);
                Some(ping_at.min(self.read_deadline()))
            }
            State::Ended => None,
        }
    }

    fn read_deadline(&self) -> Instant {
        self.last_heard + self.timeout * 2 / 3
    }

    fn connection(&self) -> Option<ConnectionId> {
        match self.state {
            State::Connecting(connection) | State::Connected(connection) => Some(connection),
            State::Waiting { .. } | State::Ended => None,
        }
    }

    fn send(&mut self, frame: Bytes, now: Instant, out: &mut Effects) {
        if let Some(connection) = self.connection() {
            self.last_sent = now;
            out.push(Effect::Send { connection, frame });
        }
    }

    fn enqueue(&mut self, packet: Packet, now: Instant, out: &mut Effects) {
        self.last_xid = self.last_xid.checked_add(1).unwrap_or(1);
        if matches!(self.state, State::Connected(_)) {
            self.send(packet.encode(self.last_xid), now, out);
        }
        self.pending.push_back((self.last_xid, packet));
    }

    fn on_deadline(&mut self, now: Instant, out: &mut Effects) {
        match self.state {
            State::Waiting { .. } => {
                let connection = ConnectionId::outgoing(CONNECTION_BIT | self.rng.r#gen::<u64>() >> 16);
                self.state = State::Connecting(connection);
                self.last_heard = now;
                out.push(Effect::Connect { connection, to: self.servers[self.current].clone() });
            }
            State::Connected(_) if now < self.read_deadline() => {
                self.send(Packet::Ping.encode(PING_XID), now, out);
            }
            _ => self.disconnect(now, out),
        }
    }

    fn on_handshake(
        &mut self,
        connection: ConnectionId,
        frame: Bytes,
        now: Instant,
        out: &mut Effects,
    ) -> Result<(), Malformed> {
        let ConnectResponse { timeout_ms, session } = ConnectResponse::decode(frame)?;
        if timeout_ms <= 0 {
            out.observe(Observation::ZooKeeper(ZooKeeperEvent::ExpiryNoticed { session: self.session }));
            if !self.closing {
                self.events.push_back(ClientEvent::Expired);
            }
            self.end(out);
            return Ok(());
        }
        self.state = State::Connected(connection);
        self.session = session;
        self.timeout = Duration::from_millis(timeout_ms as u64);
        self.last_accepted = self.current;
        let server = self.servers[self.current].host.to_string();
        out.observe(Observation::ZooKeeper(ZooKeeperEvent::Connected { session, server }));
        self.events.push_back(ClientEvent::Connected(session));
        let watches = self.watches.to_packet(self.last_zxid).map(|packet| packet.encode(SET_WATCHES_XID));
        let queued: Vec<_> = self.pending.iter().map(|(xid, packet)| packet.encode(*xid)).collect();
        for frame in watches.into_iter().chain(queued) {
            self.send(frame, now, out);
        }
        Ok(())
    }

    fn on_reply(&mut self, frame: Bytes, out: &mut Effects) -> Result<(), Malformed> {
        let reply = Reply::decode(frame)?;
        let Reply { xid, zxid, error, .. } = reply;
        match (xid, self.pending.front()) {
            (PING_XID, _) => return Ok(()),
            (NOTIFICATION_XID, _) => {
                let event = reply.notification()?;
                if self.watches.trigger(&event) {
                    self.events.push_back(ClientEvent::Watch(event));
                }
                return Ok(());
            }
            (SET_WATCHES_XID, _) => {}
            (_, Some((expected, Packet::Request(request)))) if xid == *expected => {
                self.events.push_back(ClientEvent::Completed(xid, reply.result(request)?));
                if let Some((_, Packet::Request(request))) = self.pending.pop_front() {
                    self.watches.register(request, error);
                }
            }
            (_, Some((expected, Packet::CloseSession))) if xid == *expected => self.end(out),
            _ => return Err(Malformed),
        }
        self.last_zxid = self.last_zxid.max(zxid);
        Ok(())
    }

    /// Closes the connection, and schedules an attempt with the next server.
    fn disconnect(&mut self, now: Instant, out: &mut Effects) {
        if matches!(self.state, State::Connected(_)) {
            self.fail_pending(KeeperError::ConnectionLoss);
            out.observe(Observation::ZooKeeper(ZooKeeperEvent::Disconnected { session: self.session }));
            self.events.push_back(ClientEvent::Disconnected);
        }
        if self.closing {
            return self.end(out);
        }
        self.current = (self.current + 1) % self.servers.len();
        let mut until = if self.current == self.last_accepted { now + BACKOFF } else { now };
        if self.has_reached_a_server {
            until += Duration::from_millis(self.rng.gen_range(0..BACKOFF.as_millis() as u64));
        }
        self.leave(State::Waiting { until }, out);
    }

    fn end(&mut self, out: &mut Effects) {
        self.leave(State::Ended, out);
        self.fail_pending(KeeperError::SessionExpired);
        if self.closing {
            self.events.push_back(ClientEvent::Closed);
        }
    }

    fn leave(&mut self, next: State, out: &mut Effects) {
        if let Some(connection) = self.connection() {
            out.push(Effect::Close { connection });
        }
        self.state = next;
    }

    fn fail_pending(&mut self, error: KeeperError) {
        let requests = self.pending.drain(..).filter(|(_, packet)| matches!(packet, Packet::Request(_)));
        self.events.extend(requests.map(|(xid, _)| ClientEvent::Completed(xid, Err(error))));
    }
}

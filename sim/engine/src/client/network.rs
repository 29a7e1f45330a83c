//! A client's connections to brokers (`NetworkClient`).
//!
//! There is one connection per node, opened on first use; responses arrive in request order. A request
//! without a response within `request.timeout.ms` closes its connection, which fails every other request on
//! it.
//!
//! After a response with a throttle time, no request goes to that node until the time has passed (KIP-219).
//!
//! A new connection is ready once the broker has answered ApiVersions, so a paused broker gets no other request.
//!
//! Differs from Kafka: clients ignore the content of the ApiVersions response. Each request has a fixed version,
//! which all brokers of a run support.

use std::collections::VecDeque;

use broker::IdleTimers;
use broker::collections::VecMap;
use broker::ids::NodeId;
use broker::io::{Address, ConnectionId, Effect, Input};
use broker::time::{Duration, Instant, earliest};
use broker::wire::messages::ApiVersionsRequest;
use broker::wire::{ApiKey, Request, Response, StrBytes, decode_response, encode_request, sent_version};
use bytes::Bytes;
use plan::config::Backoff;
use plan::history::{HistoryEvent, UnansweredRequest};
use plan::seed::ChaCha8Rng;
use rand::Rng;

use crate::host::Outputs;

/// librdkafka's longest reconnect backoff while no broker is connected. It then starts over from
/// `bootstrap.servers` without a backoff (`rd_kafka_rebootstrap`).
///
/// Differs from Kafka: while no broker is connected, a librdkafka client uses a fixed reconnect backoff. A real
/// one tries a broker every 50 ms.
const ALL_DOWN_BACKOFF: Duration = Duration::from_millis(400);
/// The number of failures after which librdkafka's default backoff reaches [`ALL_DOWN_BACKOFF`].
const ALL_DOWN_FAILURES: u32 = 3;
/// librdkafka's default `api.version.request.timeout.ms`.
const LIBRDKAFKA_API_VERSIONS_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest wait for a broker that is reported: far above a default `fetch.max.wait.ms`. Source: ours.
const LONG_WAIT: Duration = Duration::from_secs(5);

/// Settings shared by all connections of one client.
#[derive(Debug, Clone)]
pub struct NetworkSettings {
    /// `client.id`.
    pub client_id: String,
    /// `request.timeout.ms`.
    pub request_timeout: Duration,
    /// `reconnect.backoff.ms` and its maximum.
    pub reconnect: Backoff,
    /// `socket.connection.setup.timeout.ms` and its maximum, which librdkafka does not have (KIP-601).
    pub setup_timeouts: (Duration, Duration),
    /// `max.in.flight.requests.per.connection`.
    pub max_in_flight: usize,
    /// Whether the client is librdkafka, which hardly backs off while it has no connection at all.
    pub is_librdkafka: bool,
}

impl NetworkSettings {
    /// Returns how long a new connection waits for the response to ApiVersions.
    fn api_versions_timeout(&self) -> Duration {
        if self.is_librdkafka { LIBRDKAFKA_API_VERSIONS_TIMEOUT } else { self.request_timeout }
    }
}

/// The reason why a request got no response. The broker may or may not have executed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RequestFailure {
    /// The connection ended.
    #[error("disconnected before a response was received")]
    Disconnected,
    /// No response arrived within `request.timeout.ms`.
    #[error("request timed out")]
    TimedOut,
    /// The response could not be decoded or did not match the request.
    #[error("malformed response")]
    Malformed,
}

/// The completion of a request, or the loss of a connection.
#[derive(Debug)]
pub enum NetworkEvent<T> {
    /// A request got a response or failed.
    Finished {
        /// The node that the request was sent to.
        node: NodeId,
        /// The tag that the caller attached to the request.
        tag: T,
        /// The response, or the reason why there is none.
        result: Result<Response, RequestFailure>,
    },
    /// A connection closed or could not be opened. Its in-flight requests were already reported as failed.
    Disconnected {
        /// The node that the connection led to.
        node: NodeId,
    },
}

#[derive(Debug)]
struct InFlight<T> {
    correlation_id: i32,
    api_key: ApiKey,
    version: i16,
    timeout: Duration,
    deadline: Instant,
    tag: T,
}

#[derive(Debug, PartialEq, Eq)]
enum State {
    Down { retry_at: Instant },
    Connecting { connection: ConnectionId, deadline: Instant },
    CheckingApiVersions { connection: ConnectionId, deadline: Instant },
    Up { connection: ConnectionId },
}

impl State {
    fn connection(&self) -> Option<ConnectionId> {
        match *self {
            State::Down { .. } => None,
            State::Connecting { connection, .. }
            | State::CheckingApiVersions { connection, .. }
            | State::Up { connection } => Some(connection),
        }
    }
}

#[derive(Debug)]
struct Peer<T> {
    state: State,
    failures: u32,
    /// The attempts to connect that have failed since a connection was last open.
    failed_connects: u32,
    is_wanted: bool,
    in_flight: VecDeque<InFlight<T>>,
    /// The end of quota throttling; nothing is sent before then, even on a new connection.
    throttled_until: Option<Instant>,
    /// When the client asked to close the connection, until its next timer does so.
    closing_since: Option<Instant>,
}

impl<T> Peer<T> {
    fn unused() -> Peer<T> {
        Peer {
            state: State::Down { retry_at: Instant::ZERO },
            failures: 0,
            failed_connects: 0,
            is_wanted: false,
            in_flight: VecDeque::new(),
            throttled_until: None,
            closing_since: None,
        }
    }

    /// Returns the earliest timeout among the in-flight requests.
    fn deadline(&self) -> Option<Instant> {
        self.in_flight.iter().map(|request| request.deadline).min()
    }

    /// Returns the time that an attempt to connect may take.
    fn setup_timeout(&self, settings: &NetworkSettings) -> Duration {
        let (first, max) = settings.setup_timeouts;
        if settings.is_librdkafka {
            return first;
        }
        first.saturating_mul(1 << self.failed_connects.min(20)).min(max)
    }

    /// Returns whether the open connection can take another request now.
    fn can_send_more(&self, max_in_flight: usize, now: Instant) -> bool {
        self.in_flight.len() < max_in_flight
            && self.closing_since.is_none()
            && self.throttled_until.is_none_or(|until| until <= now)
    }

    /// Throttles the connection and extends the timeouts of in-flight requests by the same time
    /// (`InFlightRequests`).
    fn throttle(&mut self, time: Duration, now: Instant) {
        self.throttled_until = self.throttled_until.max(Some(now + time));
        for request in &mut self.in_flight {
            request.deadline += time;
        }
    }
}

/// Returns a response's throttle time. Only Produce and Fetch have one, because brokers implement only byte
/// quotas.
fn throttle_time(response: &Response) -> Duration {
    let ms = match response {
        Response::Produce(body) => body.throttle_time_ms,
        Response::Fetch(body) => body.throttle_time_ms,
        _ => 0,
    };
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// The first `transaction.version` in which partition leaders add partitions to a transaction themselves
/// (KIP-890).
pub const LEADERS_ADD_VERSION: i16 = 2;

/// Returns the API version for a request: the newest, except that transactional requests use the last version
/// of their `transaction.version`.
fn version_of(request: &Request, transaction_version: i16) -> i16 {
    let newest = sent_version(request.api_key());
    if transaction_version >= LEADERS_ADD_VERSION {
        return newest;
    }
    match request {
        Request::Produce(produce) if produce.transactional_id.is_some() => 11,
        Request::AddPartitionsToTxn(_) => 3,
        Request::EndTxn(_) | Request::TxnOffsetCommit(_) => 4,
        _ => newest,
    }
}

/// All connections of one client. `T` is the tag that the caller attaches to each request.
#[derive(Debug)]
pub struct Network<T> {
    settings: NetworkSettings,
    client_id: StrBytes,
    /// The address of every known node.
    addresses: VecMap<NodeId, Address>,
    /// The nodes to which the client has tried to connect. Every step visits them, so the others are left out.
    peers: VecMap<NodeId, Peer<T>>,
    by_connection: VecMap<ConnectionId, NodeId>,
    next_connection: u64,
    next_correlation: i32,
    transaction_version: i16,
    rng: ChaCha8Rng,
}

impl<T> Network<T> {
    /// Creates a network client without connections; they are opened on demand.
    pub fn new(settings: NetworkSettings, rng: ChaCha8Rng) -> Self {
        let client_id = StrBytes::from_string(settings.client_id.clone());
        Network {
            settings,
            client_id,
            addresses: VecMap::new(),
            peers: VecMap::new(),
            by_connection: VecMap::new(),
            next_connection: 0,
            next_correlation: 0,
            transaction_version: 0,
            rng,
        }
    }

    /// Sets the `transaction.version` to use. Call it before the first request.
    pub fn set_transaction_version(&mut self, version: i16) {
        self.transaction_version = version;
    }

    /// Sets the first connection id, so that several clients in one program use distinct ids. Call it before
    /// connecting.
    pub fn set_first_connection_id(&mut self, first: u64) {
        self.next_connection = first;
    }

    /// Sets the address used for future connections to a node.
    pub fn set_address(&mut self, node: NodeId, address: Address) {
        self.addresses.insert(node, address);
    }

    /// Returns whether a request can be sent to this node now. Starts connecting if there is no connection
    /// and the backoff has passed.
    pub fn ready(&mut self, node: NodeId, now: Instant, out: &mut Outputs) -> bool {
        if !self.peers.contains_key(&node) && !self.addresses.contains_key(&node) {
            return false;
        }
        let peer = self.peers.get_or_insert_with(&node, Peer::unused);
        match peer.state {
            State::Up { .. } => peer.can_send_more(self.settings.max_in_flight, now),
            State::Connecting { .. } | State::CheckingApiVersions { .. } => false,
            State::Down { retry_at } if retry_at > now => {
                peer.is_wanted = true;
                false
            }
            State::Down { .. } => {
                let connection = ConnectionId::outgoing(self.next_connection);
                self.next_connection += 1;
                peer.state =
                    State::Connecting { connection, deadline: now + peer.setup_timeout(&self.settings) };
                peer.is_wanted = false;
                self.by_connection.insert(connection, node);
                out.effects.push(Effect::Connect { connection, to: self.addresses[&node].clone() });
                false
            }
        }
    }

    /// Closes librdkafka's idle connections to `bootstrap.servers`, which it drops once it knows the brokers
    /// (`rd_kafka_broker_decommission`).
    pub fn close_bootstrap_connections(&mut self, now: Instant, out: &mut Outputs) {
        let is_closed = self.settings.is_librdkafka;
        for (_, peer) in self.peers.iter_mut().take_while(|(node, _)| is_closed && node.0 < 0) {
            if let State::Up { connection } = peer.state
                && peer.in_flight.is_empty()
            {
                peer.state = State::Down { retry_at: now };
                self.by_connection.remove(&connection);
                out.effects.push(Effect::Close { connection });
            }
        }
    }

    /// Closes all connections, and forgets their requests and backoffs.
    pub fn close_all(&mut self, out: &mut Outputs) {
        self.peers.clear();
        let connections = std::mem::take(&mut self.by_connection);
        out.effects.list.extend(connections.keys().map(|&connection| Effect::Close { connection }));
    }

    /// Has the open connection to a node closed at the next timer, which is due at once. Its requests then fail
    /// (`ConsumerNetworkClient.disconnectAsync`).
    pub fn close(&mut self, node: NodeId, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&node).filter(|peer| matches!(peer.state, State::Up { .. })) {
            peer.closing_since = Some(now);
        }
    }

    /// Returns whether this node is in reconnect backoff after a closed or failed connection.
    pub fn is_unavailable(&self, node: NodeId, now: Instant) -> bool {
        let state = self.peers.get(&node).map(|peer| &peer.state);
        matches!(state, Some(State::Down { retry_at }) if *retry_at > now)
    }

    /// Returns whether there is an open connection to this node.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| matches!(peer.state, State::Up { .. }))
    }

    /// Performs [`Effect::AwaitFetch`] on the connection to a node.
    pub fn await_fetch(&self, node: NodeId, out: &mut Outputs) {
        if let Some(connection) = self.peers.get(&node).and_then(|peer| peer.state.connection()) {
            out.effects.push(Effect::AwaitFetch { connection });
        }
    }

    /// Returns for how long the oldest request or attempt to connect has waited.
    pub fn longest_wait(&self, now: Instant) -> Duration {
        let waits = self.peers.keys().filter_map(|node| self.wait(*node, now));
        waits.map(|request| request.waited).max().unwrap_or_default()
    }

    /// Returns the number of in-flight requests on all connections.
    pub fn in_flight(&self) -> usize {
        self.peers.values().map(|peer| peer.in_flight.len()).sum()
    }

    /// Sends a request to a node that is [`Network::ready`]. The outcome is reported as
    /// [`NetworkEvent::Finished`].
    pub fn send(&mut self, node: NodeId, request: &Request, tag: T, now: Instant, out: &mut Outputs) {
        self.send_with_timeout(self.settings.request_timeout, node, request, tag, now, out);
    }

    /// Like [`Network::send`], with an explicit timeout.
    pub fn send_with_timeout(
        &mut self,
        timeout: Duration,
        node: NodeId,
        request: &Request,
        tag: T,
        now: Instant,
        out: &mut Outputs,
    ) {
        self.write(node, request, Some((tag, now, timeout)), out);
    }

    /// Sends a request that gets no response (acks=0).
    pub fn send_without_response(&mut self, node: NodeId, request: &Request, out: &mut Outputs) {
        self.write(node, request, None, out);
    }

    fn write(
        &mut self,
        node: NodeId,
        request: &Request,
        awaited: Option<(T, Instant, Duration)>,
        out: &mut Outputs,
    ) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let State::Up { connection } = peer.state else { return };
        let api_key = request.api_key();
        let version = version_of(request, self.transaction_version);
        let correlation_id = self.next_correlation;
        self.next_correlation = self.next_correlation.wrapping_add(1) & i32::MAX;
        let frame = encode_request(request, version, correlation_id, &self.client_id)
            .expect("clients fill only fields that the newest version has");
        if let Some((tag, sent_at, timeout)) = awaited {
            let deadline = sent_at + timeout;
            peer.in_flight.push_back(InFlight { correlation_id, api_key, version, timeout, deadline, tag });
        }
        out.effects.push(Effect::Send { connection, frame });
    }

    /// Handles one input and returns the requests that it completed and the connections that it closed.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) -> Vec<NetworkEvent<T>> {
        let mut events = Vec::new();
        match input {
            Input::ConnectionOpened { connection } => self.check_api_versions(connection, now, out),
            Input::ConnectionClosed { connection } => {
                if let Some(&node) = self.by_connection.get(&connection) {
                    out.history.extend(self.long_wait(node, now).map(HistoryEvent::Unanswered));
                    self.on_disconnected(node, RequestFailure::Disconnected, now, &mut events);
                }
            }
            Input::FrameReceived { connection, frame } => {
                if let Some(&node) = self.by_connection.get(&connection) {
                    self.on_frame(node, frame, now, out, &mut events);
                }
            }
            Input::TimerDue => self.time_out(now, out, &mut events),
            Input::ConnectionAccepted { .. }
            | Input::ExternalClientAccepted { .. }
            | Input::DiskSynced { .. }
            | Input::ShutdownRequested
            | Input::Expire(_) => {}
        }
        events
    }

    /// Sends the first request of a connection that has been established.
    fn check_api_versions(&mut self, connection: ConnectionId, now: Instant, out: &mut Outputs) {
        let deadline = now + self.settings.api_versions_timeout();
        let Some(peer) = self.peer_of(connection) else { return };
        peer.state = State::CheckingApiVersions { connection, deadline };
        let frame = encode_request(&ApiVersionsRequest::default().into(), 0, 0, &self.client_id)
            .expect("version 0 of ApiVersions has no fields");
        out.effects.push(Effect::Send { connection, frame });
    }

    /// Returns the oldest request to a node, or the attempt to connect, if that has taken long.
    fn long_wait(&self, node: NodeId, now: Instant) -> Option<UnansweredRequest> {
        self.wait(node, now).filter(|request| request.waited >= LONG_WAIT)
    }

    /// Returns the oldest request to a node, or the attempt to connect.
    fn wait(&self, node: NodeId, now: Instant) -> Option<UnansweredRequest> {
        let peer = self.peers.get(&node)?;
        let (api_key, timeout, deadline) = match (&peer.state, peer.in_flight.front()) {
            (State::Connecting { deadline, .. }, _) => (None, peer.setup_timeout(&self.settings), *deadline),
            (State::CheckingApiVersions { deadline, .. }, _) => {
                (Some(ApiKey::ApiVersions), self.settings.api_versions_timeout(), *deadline)
            }
            (_, Some(request)) => (Some(request.api_key), request.timeout, request.deadline),
            _ => return None,
        };
        // Throttling and skipped steady state postpone the deadline, and do not count.
        let waited = timeout.saturating_sub(deadline.saturating_since(now));
        let is_librdkafka = self.settings.is_librdkafka;
        Some(UnansweredRequest { node, api_key, waited, timeout, is_librdkafka })
    }

    fn peer_of(&mut self, connection: ConnectionId) -> Option<&mut Peer<T>> {
        let node = self.by_connection.get(&connection)?;
        self.peers.get_mut(node)
    }

    fn on_frame(
        &mut self,
        node: NodeId,
        frame: Bytes,
        now: Instant,
        out: &mut Outputs,
        events: &mut Vec<NetworkEvent<T>>,
    ) {
        // The response to a JoinGroup is late whenever a rebalance waits for another member.
        if let Some(wait) = self.long_wait(node, now).filter(|wait| wait.api_key != Some(ApiKey::JoinGroup)) {
            out.history.push(HistoryEvent::Unanswered(wait));
        }
        let Some(peer) = self.peers.get_mut(&node) else { return };
        if let State::CheckingApiVersions { connection, .. } = peer.state {
            peer.state = State::Up { connection };
            peer.failures = 0;
            return;
        }
        let Some(request) = peer.in_flight.pop_front() else {
            return self.disconnect(node, RequestFailure::Malformed, now, out, events);
        };
        match decode_response(request.api_key, request.version, frame) {
            Ok((correlation_id, response)) if correlation_id == request.correlation_id => {
                let throttled = throttle_time(&response);
                if !throttled.is_zero() {
                    peer.throttle(throttled, now);
                    out.history.push(HistoryEvent::Throttled { until: now + throttled });
                }
                events.push(NetworkEvent::Finished { node, tag: request.tag, result: Ok(response) });
            }
            _ => {
                events.push(NetworkEvent::Finished {
                    node,
                    tag: request.tag,
                    result: Err(RequestFailure::Malformed),
                });
                self.disconnect(node, RequestFailure::Disconnected, now, out, events);
            }
        }
    }

    fn time_out(&mut self, now: Instant, out: &mut Outputs, events: &mut Vec<NetworkEvent<T>>) {
        let nodes: Vec<NodeId> = self.peers.keys().copied().collect();
        for node in nodes {
            let Some(peer) = self.peers.get_mut(&node) else { continue };
            peer.throttled_until = peer.throttled_until.filter(|until| *until > now);
            match peer.state {
                State::Down { retry_at } if retry_at <= now => peer.is_wanted = false,
                State::Connecting { deadline, .. } | State::CheckingApiVersions { deadline, .. }
                    if deadline <= now =>
                {
                    self.disconnect(node, RequestFailure::Disconnected, now, out, events);
                }
                State::Up { .. } if peer.closing_since.is_some() => {
                    self.disconnect(node, RequestFailure::Disconnected, now, out, events);
                }
                State::Up { .. } if peer.deadline().is_some_and(|at| at <= now) => {
                    self.disconnect(node, RequestFailure::TimedOut, now, out, events);
                }
                _ => {}
            }
        }
    }

    fn disconnect(
        &mut self,
        node: NodeId,
        reason: RequestFailure,
        now: Instant,
        out: &mut Outputs,
        events: &mut Vec<NetworkEvent<T>>,
    ) {
        if let Some(connection) = self.peers.get(&node).and_then(|peer| peer.state.connection()) {
            out.effects.push(Effect::Close { connection });
        }
        out.history.extend(self.long_wait(node, now).map(HistoryEvent::Unanswered));
        self.on_disconnected(node, reason, now, events);
    }

    fn on_disconnected(
        &mut self,
        node: NodeId,
        reason: RequestFailure,
        now: Instant,
        events: &mut Vec<NetworkEvent<T>>,
    ) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let Some(connection) = peer.state.connection() else { return };
        self.by_connection.remove(&connection);
        peer.failures = peer.failures.saturating_add(1);
        let was_open = !matches!(peer.state, State::Connecting { .. });
        peer.failed_connects = if was_open { 0 } else { peer.failed_connects.saturating_add(1) };
        let retry_at = now + self.settings.reconnect.after(peer.failures, &mut self.rng);
        peer.state = State::Down { retry_at };
        peer.closing_since = None;
        for request in peer.in_flight.drain(..) {
            events.push(NetworkEvent::Finished { node, tag: request.tag, result: Err(reason) });
        }
        events.push(NetworkEvent::Disconnected { node });
        if self.settings.is_librdkafka
            && !self.peers.values().any(|peer| matches!(peer.state, State::Up { .. }))
        {
            self.shorten_backoffs(now + ALL_DOWN_BACKOFF);
        }
    }

    /// Ends every reconnect backoff by `until`.
    fn shorten_backoffs(&mut self, until: Instant) {
        for peer in self.peers.values_mut() {
            peer.failures = peer.failures.min(ALL_DOWN_FAILURES);
            if let State::Down { retry_at } = &mut peer.state {
                *retry_at = until.min(*retry_at);
            }
        }
    }

    /// Returns the next time at which a request or connection attempt times out, a needed node's reconnect
    /// backoff ends, or throttling ends.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.peers.values().fold(None, |soonest, peer| {
            let peer_deadline = match peer.state {
                State::Down { retry_at } if peer.is_wanted => Some(retry_at),
                State::Down { .. } => None,
                State::Connecting { deadline, .. } | State::CheckingApiVersions { deadline, .. } => {
                    Some(deadline)
                }
                State::Up { .. } => peer.closing_since.or(earliest(peer.deadline(), peer.throttled_until)),
            };
            earliest(soonest, peer_deadline)
        })
    }

    /// Lists the timeouts and connections of Fetch requests, and the connection to `heartbeats_to`.
    pub fn idle_timers(&mut self, heartbeats_to: Option<NodeId>, idle: &mut IdleTimers) {
        for (node, peer) in self.peers.iter_mut() {
            let State::Up { connection } = peer.state else { continue };
            let fetches = peer.in_flight.iter_mut().filter(|request| request.api_key == ApiKey::Fetch);
            if fetches.map(|fetch| idle.timer(&mut fetch.deadline)).count() > 0
                || heartbeats_to == Some(*node)
            {
                idle.connection(connection);
            }
        }
    }

    /// Picks a node for a request that any node can serve (`leastLoadedNode`): the connected one with the
    /// fewest requests in flight, else one that is connecting, else one that is not in backoff. Ties are
    /// broken randomly.
    pub fn least_loaded(&mut self, nodes: &[NodeId], now: Instant) -> Option<NodeId> {
        let start = if nodes.is_empty() { 0 } else { self.rng.gen_range(0..nodes.len()) };
        let mut best: Option<((u8, usize), NodeId)> = None;
        let unused = Peer::unused();
        for i in 0..nodes.len() {
            let node = nodes[(start + i) % nodes.len()];
            if !self.addresses.contains_key(&node) {
                continue;
            }
            let peer = self.peers.get(&node).unwrap_or(&unused);
            let rank = match peer.state {
                // A JoinGroup can take minutes, and a real client sends it on a connection of its own.
                State::Up { .. } if peer.in_flight.iter().any(|sent| sent.api_key == ApiKey::JoinGroup) => {
                    (4, 0)
                }
                State::Up { .. } if peer.can_send_more(self.settings.max_in_flight, now) => {
                    (0, peer.in_flight.len())
                }
                State::Up { .. } => continue,
                State::Connecting { .. } | State::CheckingApiVersions { .. } => (1, 0),
                State::Down { retry_at } if retry_at <= now => (2, 0),
                State::Down { .. } => (3, 0),
            };
            if best.is_none_or(|(least, _)| rank < least) {
                best = Some((rank, node));
            }
        }
        best.map(|(_, node)| node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kip_601_the_setup_timeout_doubles_up_to_its_maximum() {
        let second = Duration::from_secs(1);
        let settings = NetworkSettings {
            client_id: String::new(),
            request_timeout: second,
            reconnect: Backoff { initial: second, max: second },
            setup_timeouts: (second * 2, second * 5),
            max_in_flight: 1,
            is_librdkafka: false,
        };
        let after =
            |failed_connects| Peer::<()> { failed_connects, ..Peer::unused() }.setup_timeout(&settings);
        assert_eq!([0, 1, 2].map(after), [2, 4, 5].map(Duration::from_secs));
    }
}

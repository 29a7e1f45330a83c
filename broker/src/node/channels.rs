//! This node's outgoing connections, one per (caller, peer), with correlation ids and request timeouts.
//!
//! As in Kafka's `InterBrokerSendThread`, a request has its timeout once while it waits for its connection, and again
//! from the moment when it is sent.
//!
//! Differs from Kafka: the reconnect backoff is left to the callers, each of which has its own retry backoff.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::collections::VecMap;
use crate::config::BrokerConfig;
use crate::idle::IdleTimers;
use crate::ids::NodeId;
use crate::io::{Address, ConnectionId, Effect, Effects};
use crate::rpc::{Call, CallError, CallResult, Caller};
use crate::time::{Duration, Instant, TimerQueue, earliest};
use crate::timing::ProcessTiming;
use crate::wire::messages::ApiVersionsRequest;
use crate::wire::{self, ApiKey, StrBytes};

/// The key of one caller's connection to one peer.
type ChannelKey = (Caller, NodeId);

#[derive(Debug)]
struct InFlight {
    correlation_id: i32,
    id: u64,
    api_key: ApiKey,
    version: i16,
}

/// How far a connection has been established.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Connecting,
    /// The connection is open, and waits for the response to ApiVersions.
    CheckingVersions,
    Ready,
}

#[derive(Debug)]
struct Channel {
    connection: ConnectionId,
    state: State,
    /// The timeout of ApiVersions, which is that of the call for which the connection was opened.
    timeout: Duration,
    /// The frames of `in_flight` with their timeouts, until the connection is ready.
    unsent: Vec<(Bytes, Duration)>,
    in_flight: VecDeque<InFlight>,
}

/// A completed request from this node to another node, with its response or error.
#[derive(Debug)]
pub struct CompletedCall {
    /// The component that made the call.
    pub caller: Caller,
    /// The id that the caller gave the call.
    pub id: u64,
    /// The node that was called.
    pub from: NodeId,
    /// The response, or the reason why the call failed.
    pub result: CallResult,
}

/// All outgoing connections of this node.
#[derive(Debug)]
pub struct Channels {
    client_id: StrBytes,
    channels: VecMap<ChannelKey, Channel>,
    by_connection: VecMap<ConnectionId, ChannelKey>,
    deadlines: TimerQueue<(ChannelKey, i32)>,
    /// When each connection that is not ready is given up.
    setup_deadlines: TimerQueue<ChannelKey>,
    /// The attempts to connect that have failed since the last one that succeeded.
    failed_attempts: VecMap<ChannelKey, u32>,
    /// The time that a first attempt to connect may take, and the time that any may take.
    setup_timeouts: (Duration, Duration),
    timing: ProcessTiming,
    next_connection: u64,
    next_correlation: i32,
}

impl Channels {
    /// Creates an empty set of connections. `client_id` is sent in this node's requests.
    pub fn new(client_id: String, config: &BrokerConfig, timing: ProcessTiming) -> Self {
        Channels {
            client_id: StrBytes::from_string(client_id),
            channels: VecMap::new(),
            by_connection: VecMap::new(),
            deadlines: TimerQueue::default(),
            setup_deadlines: TimerQueue::default(),
            failed_attempts: VecMap::new(),
            setup_timeouts: (config.connection_setup_timeout, config.connection_setup_timeout_max),
            timing,
            next_connection: 0,
            next_correlation: 0,
        }
    }

    /// Sends a call, opening a connection if needed. `address` is the peer's listener, or `None` if unknown.
    /// Returns the failed call if it cannot be attempted at all.
    pub fn call(
        &mut self,
        call: Call,
        address: Option<Address>,
        now: Instant,
        out: &mut Effects,
    ) -> Option<CompletedCall> {
        let key = (call.caller, call.to);
        let fail = |error| {
            Some(CompletedCall { caller: call.caller, id: call.id, from: call.to, result: Err(error) })
        };
        let api_key = call.request.api_key();
        let version = wire::sent_version(api_key);
        self.next_correlation = self.next_correlation.wrapping_add(1) & i32::MAX;
        let correlation_id = self.next_correlation;
        let frame = match wire::encode_request(&call.request, version, correlation_id, &self.client_id) {
            Ok(frame) => frame,
            Err(error) => {
                tracing::warn!(%error, ?api_key, "a request cannot be encoded in its API version");
                return fail(CallError::Unreadable);
            }
        };
        if !self.channels.contains_key(&key) {
            let Some(to) = address else { return fail(CallError::Disconnected) };
            self.open(key, to, call.timeout, now, out);
        }
        let channel = self.channels.get_mut(&key)?;
        channel.in_flight.push_back(InFlight { correlation_id, id: call.id, api_key, version });
        self.deadlines.schedule((key, correlation_id), now + call.timeout);
        if channel.state == State::Ready {
            out.push(Effect::Send { connection: channel.connection, frame });
        } else {
            channel.unsent.push((frame, call.timeout));
        }
        None
    }

    fn open(&mut self, key: ChannelKey, to: Address, timeout: Duration, now: Instant, out: &mut Effects) {
        self.next_connection += 1;
        self.setup_deadlines.schedule(key, now + self.setup_timeout(key));
        let connection = ConnectionId::outgoing(self.next_connection);
        let channel = Channel {
            connection,
            state: State::Connecting,
            timeout,
            unsent: Vec::new(),
            in_flight: VecDeque::new(),
        };
        self.channels.insert(key, channel);
        self.by_connection.insert(connection, key);
        out.push(Effect::Connect { connection, to });
    }

    /// Returns how long the next attempt to connect may take, with Kafka's jitter of 20 %.
    fn setup_timeout(&self, key: ChannelKey) -> Duration {
        let failures = self.failed_attempts.get(&key).copied().unwrap_or(0);
        let (first, max) = self.setup_timeouts;
        let timeout = (first * (1 << failures.min(20))).min(max);
        let percent = self.timing.random(self.next_connection).map_or(100, |random| 80 + random % 41);
        (timeout * percent as u32 / 100).min(max)
    }

    /// Handles an established connection by asking for the peer's versions, or else by sending the queued frames.
    pub fn opened(&mut self, connection: ConnectionId, now: Instant, out: &mut Effects) {
        let Some(&key) = self.by_connection.get(&connection) else { return };
        let Some(channel) = self.channels.get_mut(&key) else { return };
        self.failed_attempts.remove(&key);
        if !key.0.discovers_versions() {
            return self.become_ready(key, now, out);
        }
        channel.state = State::CheckingVersions;
        self.setup_deadlines.schedule(key, now + channel.timeout);
        let request = ApiVersionsRequest::default().into();
        let frame = wire::encode_request(&request, 0, 0, &self.client_id).expect("version 0 has no fields");
        out.push(Effect::Send { connection, frame });
    }

    fn become_ready(&mut self, key: ChannelKey, now: Instant, out: &mut Effects) {
        let Some(channel) = self.channels.get_mut(&key) else { return };
        channel.state = State::Ready;
        self.setup_deadlines.cancel(&key);
        for (call, (frame, timeout)) in channel.in_flight.iter().zip(channel.unsent.drain(..)) {
            self.deadlines.schedule((key, call.correlation_id), now + timeout);
            out.push(Effect::Send { connection: channel.connection, frame });
        }
    }

    /// Handles a closed connection by failing all its in-flight calls.
    pub fn closed(&mut self, connection: ConnectionId) -> Vec<CompletedCall> {
        match self.by_connection.get(&connection) {
            Some(&key) => self.drop_channel(key, CallError::Disconnected),
            None => Vec::new(),
        }
    }

    /// Handles a response frame. One that cannot be decoded closes the connection.
    pub fn received(
        &mut self,
        connection: ConnectionId,
        frame: Bytes,
        now: Instant,
        out: &mut Effects,
    ) -> Vec<CompletedCall> {
        let Some(&key) = self.by_connection.get(&connection) else { return Vec::new() };
        let Some(channel) = self.channels.get_mut(&key) else { return Vec::new() };
        if channel.state == State::CheckingVersions {
            self.become_ready(key, now, out);
            return Vec::new();
        }
        let Some(request) = channel.in_flight.pop_front() else {
            return self.close(key, CallError::Unreadable, out);
        };
        self.deadlines.cancel(&(key, request.correlation_id));
        let finished = |result| CompletedCall { caller: key.0, id: request.id, from: key.1, result };
        match wire::decode_response(request.api_key, request.version, frame) {
            Ok((correlation_id, response)) if correlation_id == request.correlation_id => {
                vec![finished(Ok(response))]
            }
            _ => {
                let mut completed = vec![finished(Err(CallError::Unreadable))];
                completed.extend(self.close(key, CallError::Disconnected, out));
                completed
            }
        }
    }

    /// Fails the calls and the attempts to connect that have timed out.
    pub fn expire(&mut self, now: Instant, out: &mut Effects) -> Vec<CompletedCall> {
        let mut completed = Vec::new();
        while let Some((key, correlation_id)) = self.deadlines.pop_due(now) {
            completed.extend(self.time_out(key, correlation_id, out));
        }
        while let Some(key) = self.setup_deadlines.pop_due(now) {
            completed.extend(self.close(key, CallError::Disconnected, out));
        }
        completed
    }

    /// Fails a call. If it was sent, that also closes its connection, as in Kafka's `NetworkClient`. Otherwise the
    /// attempt to connect continues (`InterBrokerSendThread`).
    fn time_out(&mut self, key: ChannelKey, correlation_id: i32, out: &mut Effects) -> Vec<CompletedCall> {
        let Some(channel) = self.channels.get_mut(&key) else { return Vec::new() };
        let is_late = |call: &InFlight| call.correlation_id == correlation_id;
        let Some(index) = channel.in_flight.iter().position(is_late) else { return Vec::new() };
        let id = channel.in_flight[index].id;
        if channel.state != State::Ready {
            channel.in_flight.remove(index);
            channel.unsent.remove(index);
            return vec![CompletedCall { caller: key.0, id, from: key.1, result: Err(CallError::TimedOut) }];
        }
        let mut completed = self.close(key, CallError::Disconnected, out);
        completed[index].result = Err(CallError::TimedOut);
        completed
    }

    /// Closes a caller's connection to a peer, and forgets its in-flight calls.
    pub fn abandon(&mut self, caller: Caller, to: NodeId, out: &mut Effects) {
        self.close((caller, to), CallError::Disconnected, out);
    }

    /// Performs [`Effect::AwaitFetch`] on the replica fetcher's connection to a leader.
    pub fn await_fetch(&self, leader: NodeId, out: &mut Effects) {
        if let Some(channel) = self.channels.get(&(Caller::Fetcher, leader)) {
            out.push(Effect::AwaitFetch { connection: channel.connection });
        }
    }

    /// Returns when the first call or attempt to connect times out.
    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.deadlines.next_deadline(), self.setup_deadlines.next_deadline())
    }

    /// Lists the timeouts of Fetch requests.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        let is_fetch = |(key, id): &(ChannelKey, i32)| {
            let mut calls = self.channels.get(key).into_iter().flat_map(|channel| &channel.in_flight);
            calls.any(|call| call.correlation_id == *id && call.api_key == ApiKey::Fetch)
        };
        self.deadlines.reschedule_each(|call, at| idle.timer_if(at, || is_fetch(call)));
    }

    fn close(&mut self, key: ChannelKey, error: CallError, out: &mut Effects) -> Vec<CompletedCall> {
        if let Some(channel) = self.channels.get(&key) {
            out.push(Effect::Close { connection: channel.connection });
        }
        self.drop_channel(key, error)
    }

    fn drop_channel(&mut self, key: ChannelKey, error: CallError) -> Vec<CompletedCall> {
        let Some(channel) = self.channels.remove(&key) else { return Vec::new() };
        self.by_connection.remove(&channel.connection);
        self.setup_deadlines.cancel(&key);
        if channel.state == State::Connecting {
            *self.failed_attempts.entry(key).or_default() += 1;
        }
        let mut completed = Vec::with_capacity(channel.in_flight.len());
        for call in channel.in_flight {
            self.deadlines.cancel(&(key, call.correlation_id));
            completed.push(CompletedCall { caller: key.0, id: call.id, from: key.1, result: Err(error) });
        }
        completed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::Listener;
    use crate::wire::messages::VoteRequest;

    fn call(id: u64) -> Call {
        Call {
            caller: Caller::Raft,
            id,
            to: NodeId(2),
            listener: Listener::Controller,
            request: VoteRequest::default().into(),
            timeout: Duration::from_millis(10),
        }
    }

    fn address() -> Option<Address> {
        Some(Address::new("b", 9093))
    }

    #[test]
    fn calls_wait_for_the_connection_and_reuse_it() {
        let mut channels = Channels::new("n".into(), &BrokerConfig::default(), ProcessTiming::REGULAR);
        let mut out = Effects::default();
        assert!(channels.call(call(1), address(), Instant(0), &mut out).is_none());
        assert!(channels.call(call(2), address(), Instant(0), &mut out).is_none());
        let [Effect::Connect { connection, .. }] = out.list[..] else { panic!("one connection") };
        channels.opened(connection, Instant(0), &mut out);
        assert_eq!(out.list.len(), 2, "only ApiVersions is sent");
        assert!(channels.received(connection, Bytes::new(), Instant(4_000), &mut out).is_empty());
        assert_eq!(out.list.len(), 4);
        assert_eq!(channels.next_deadline(), Some(Instant(14_000)), "the timeouts count from the sending");
    }

    #[test]
    fn a_connection_is_closed_if_api_versions_times_out() {
        let mut channels = Channels::new("n".into(), &BrokerConfig::default(), ProcessTiming::REGULAR);
        let mut out = Effects::default();
        channels.call(call(1), address(), Instant(0), &mut out);
        channels.opened(ConnectionId::outgoing(1), Instant(3_000), &mut out);
        assert_eq!(channels.expire(Instant(10_000), &mut out).len(), 1);
        assert!(matches!(out.list.last(), Some(Effect::Send { .. })));
        channels.expire(Instant(13_000), &mut out);
        assert!(matches!(out.list.last(), Some(Effect::Close { .. })));
    }

    #[test]
    fn a_timeout_fails_every_call_on_the_connection() {
        let mut channels = Channels::new("n".into(), &BrokerConfig::default(), ProcessTiming::REGULAR);
        let mut out = Effects::default();
        channels.call(call(1), address(), Instant(0), &mut out);
        channels.opened(ConnectionId::outgoing(1), Instant(0), &mut out);
        channels.received(ConnectionId::outgoing(1), Bytes::new(), Instant(0), &mut out);
        channels.call(call(2), address(), Instant(5_000), &mut out);
        assert_eq!(channels.next_deadline(), Some(Instant(10_000)));
        let completed = channels.expire(Instant(10_000), &mut out);
        let results: Vec<_> = completed.iter().map(|f| (f.id, f.result.clone().unwrap_err())).collect();
        assert_eq!(results, [(1, CallError::TimedOut), (2, CallError::Disconnected)]);
        assert_eq!(channels.next_deadline(), None);
    }

    #[test]
    fn an_attempt_to_connect_outlasts_its_calls_and_takes_longer_each_time() {
        let mut channels = Channels::new("n".into(), &BrokerConfig::default(), ProcessTiming::REGULAR);
        let mut out = Effects::default();
        let mut now = Instant(0);
        for seconds in [10, 20, 30, 30] {
            channels.call(call(1), address(), now, &mut out);
            assert_eq!(channels.expire(now + Duration::from_secs(1), &mut out).len(), 1);
            now += Duration::from_secs(seconds);
            assert_eq!(channels.next_deadline(), Some(now));
            channels.expire(now, &mut out);
            assert!(matches!(out.list.last(), Some(Effect::Close { .. })));
        }
    }

    #[test]
    fn an_unknown_address_fails_at_once() {
        let mut channels = Channels::new("n".into(), &BrokerConfig::default(), ProcessTiming::REGULAR);
        let completed = channels.call(call(1), None, Instant(0), &mut Effects::default()).unwrap();
        assert_eq!(completed.result, Err(CallError::Disconnected));
    }
}

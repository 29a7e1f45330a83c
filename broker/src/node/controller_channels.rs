//! A broker's channels to the active controller (`NodeToControllerRequestThread`).
//!
//! Each channel remembers the first controller that the broker learns of. It looks for the current one again only
//! after a disconnect, a request timeout or NOT_CONTROLLER, and then sends the same request there. So the first request
//! after a controller has gone silent waits for its whole timeout, however long ago the successor was elected.
//!
//! | channel | requests | a request is given up after |
//! |---|---|---|
//! | heartbeat | BrokerRegistration, BrokerHeartbeat | `broker.heartbeat.interval.ms`; half a session in some releases |
//! | alter-partition | AlterPartition | never |
//! | forwarding | admin requests, automatic topic creation, AllocateProducerIds | 60 s; `request.timeout.ms` in ZooKeeper mode |
//! | directory-assignments | AssignReplicasToDirs | 60 s |
//!
//! One attempt takes at most that time, and at most `controller.socket.timeout.ms`.
//!
//! Differs from Kafka (affects results): a broker in ZooKeeper mode creates topics through its forwarding channel, and not in ZooKeeper.
//! That channel therefore follows a new controller at once, also for AllocateProducerIds.

use std::collections::VecDeque;

use super::channels::CompletedCall;
use crate::config::NodeConfig;
use crate::defects::Defect;
use crate::ids::NodeId;
use crate::io::Listener;
use crate::release::Coordination;
use crate::rpc::{Call, CallError, Caller, ControllerCall, Outbox, Outgoing};
use crate::time::{Duration, Instant};
use crate::wire::is_not_controller;

/// The backoff before a channel connects to the same controller again (`NodeToControllerChannelManagerImpl`).
const RECONNECT_BACKOFF: Duration = Duration::from_millis(50);
/// How often a channel looks for a controller while it knows none.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(100);
/// The time after which a forwarded request or an assignment of directories is given up (`BrokerServer.startup`).
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Queued {
    call: ControllerCall,
    /// The time from which the request is not sent again, if there is one.
    deadline: Option<Instant>,
}

#[derive(Debug)]
struct Channel {
    caller: Caller,
    retry_timeout: Option<Duration>,
    /// Whether the channel uses a new controller without waiting for a failure.
    follows_controller: bool,
    /// Whether it also gives up the request in flight then, which is part of the known bug R23.
    abandons_requests: bool,
    /// The controller that the broker knows to be active.
    active: Option<NodeId>,
    /// The controller to which requests are sent.
    remembered: Option<NodeId>,
    /// The unfinished requests. Only the first can be in flight.
    queue: VecDeque<Queued>,
    is_in_flight: bool,
    not_before: Instant,
}

impl Channel {
    fn new(caller: Caller, retry_timeout: Option<Duration>) -> Channel {
        Channel {
            caller,
            retry_timeout,
            follows_controller: false,
            abandons_requests: false,
            active: None,
            remembered: None,
            queue: VecDeque::new(),
            is_in_flight: false,
            not_before: Instant::ZERO,
        }
    }

    fn set_controller(&mut self, active: Option<NodeId>) {
        if self.abandons_requests && active != self.active && std::mem::take(&mut self.is_in_flight) {
            self.queue.pop_front();
        }
        self.active = active;
        if self.remembered.is_none() || self.follows_controller {
            self.remembered = active;
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        (!self.is_in_flight && !self.queue.is_empty()).then_some(self.not_before)
    }

    /// Sends the first request if it is due. Returns it instead if its time is over.
    fn poll(&mut self, socket_timeout: Duration, now: Instant, out: &mut Outbox) -> Option<ControllerCall> {
        self.next_deadline().filter(|at| *at <= now)?;
        if let Some(expired) = self.queue.pop_front_if(|first| first.deadline.is_some_and(|at| at <= now)) {
            return Some(expired.call);
        }
        let Some(to) = self.remembered else {
            self.not_before = now + LOOKUP_INTERVAL;
            return None;
        };
        let ControllerCall { caller, id, request } = self.queue.front()?.call.clone();
        let timeout = self.retry_timeout.map_or(socket_timeout, |retry| retry.min(socket_timeout));
        out.call(Call { caller, id, to, listener: Listener::Controller, request, timeout });
        self.is_in_flight = true;
        None
    }
}

/// The channels of one broker.
#[derive(Debug)]
pub(super) struct ControllerChannels {
    node_id: NodeId,
    socket_timeout: Duration,
    channels: [Channel; 4],
}

impl ControllerChannels {
    /// Creates the channels of a broker that knows no controller yet.
    pub fn new(config: &NodeConfig) -> ControllerChannels {
        let broker = &config.broker;
        let is_zookeeper_mode = config.coordination() == Coordination::ZooKeeper;
        let (heartbeat, forwarding) = if is_zookeeper_mode {
            (broker.request_timeout, broker.request_timeout)
        } else if broker.release.behaviour().heartbeat_waits_half_session {
            (broker.session_timeout / 2, RETRY_TIMEOUT)
        } else {
            (broker.heartbeat_interval, RETRY_TIMEOUT)
        };
        let has_r23 = config.defects.has(Defect::UnmatchedIsrResponse);
        let channels = [
            Channel::new(Caller::Lifecycle, Some(heartbeat)),
            Channel {
                follows_controller: has_r23,
                abandons_requests: has_r23,
                ..Channel::new(Caller::AlterPartition, None)
            },
            Channel {
                follows_controller: is_zookeeper_mode,
                ..Channel::new(Caller::Forward, Some(forwarding))
            },
            Channel::new(Caller::DirAssignments, Some(RETRY_TIMEOUT)),
        ];
        ControllerChannels {
            node_id: config.node_id,
            socket_timeout: broker.controller_socket_timeout,
            channels,
        }
    }

    /// Sets the leader of the metadata quorum, which takes heartbeats.
    pub fn set_quorum_leader(&mut self, leader: Option<NodeId>) {
        self.channels[0].set_controller(leader);
    }

    /// Sets the controller that takes all other requests. Only during a migration can it differ from the leader of the
    /// quorum.
    pub fn set_controller(&mut self, controller: Option<NodeId>) {
        self.channels[1..].iter_mut().for_each(|channel| channel.set_controller(controller));
    }

    fn channel(&mut self, caller: Caller) -> Option<&mut Channel> {
        self.channels.iter_mut().find(|channel| channel.caller == caller)
    }

    /// Queues a request, which [`ControllerChannels::poll`] sends.
    pub fn submit(&mut self, call: ControllerCall, now: Instant) {
        if let Some(channel) = self.channel(call.caller) {
            channel
                .queue
                .push_back(Queued { call, deadline: channel.retry_timeout.map(|timeout| now + timeout) });
        }
    }

    /// Takes the result of one attempt. Returns it if it is final, or does not belong to a channel.
    pub fn handle_result(
        &mut self,
        call: CompletedCall,
        now: Instant,
        out: &mut Outbox,
    ) -> Option<CompletedCall> {
        let is_awaited =
            |channel: &&mut Channel| channel.queue.front().is_some_and(|first| first.call.id == call.id);
        let Some(channel) = self.channel(call.caller).filter(is_awaited) else { return Some(call) };
        channel.is_in_flight = false;
        match &call.result {
            Ok(response) if is_not_controller(response) => {
                out.list.push(Outgoing::CloseChannel { caller: call.caller, to: call.from });
            }
            Err(CallError::Disconnected | CallError::TimedOut) => {}
            Ok(_) | Err(CallError::Unreadable) => {
                channel.queue.pop_front();
                return Some(call);
            }
        }
        channel.remembered = channel.active;
        if channel.remembered == Some(call.from) {
            channel.not_before = now + RECONNECT_BACKOFF;
        }
        None
    }

    /// Sends the requests that are due, and returns those that have been given up.
    pub fn poll(&mut self, now: Instant, out: &mut Outbox) -> Vec<CompletedCall> {
        let mut expired = Vec::new();
        for channel in &mut self.channels {
            while let Some(ControllerCall { caller, id, .. }) = channel.poll(self.socket_timeout, now, out) {
                expired.push(CompletedCall {
                    caller,
                    id,
                    from: self.node_id,
                    result: Err(CallError::TimedOut),
                });
            }
        }
        expired
    }

    /// Returns when [`ControllerChannels::poll`] must next be called.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.channels.iter().filter_map(Channel::next_deadline).min()
    }
}

#[cfg(test)]
mod tests;

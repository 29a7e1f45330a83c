//! Delivers the controller's requests to brokers (`ControllerChannelManager`).
//!
//! Each registered broker has an unbounded queue, of which one request is in flight. A request that gets no
//! response is sent again, until the broker's queue is removed.

use std::collections::VecDeque;

use crate::collections::VecMap;
use crate::ids::NodeId;
use crate::io::{Address, Listener};
use crate::rpc::{Call, CallResult, Caller, Outbox, Outgoing};
use crate::time::{Duration, Instant};
use crate::wire::{Request, Response};

/// The wait before a request is sent again (`RequestSendThread`).
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// The state of the first request in a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Head {
    Unsent,
    InFlight { call: u64 },
    Failed { retry_at: Instant },
}

#[derive(Debug)]
struct Channel {
    address: Option<Address>,
    queue: VecDeque<Request>,
    head: Head,
}

/// A request to which the broker has responded.
#[derive(Debug)]
pub(crate) struct Delivered {
    pub(crate) request: Request,
    pub(crate) response: Response,
}

/// The request queues of all registered brokers.
#[derive(Debug)]
pub(crate) struct BrokerChannels {
    channels: VecMap<NodeId, Channel>,
    timeout: Duration,
    last_call: u64,
}

impl BrokerChannels {
    /// Creates no queues yet. `timeout` is `request.timeout.ms`.
    pub(crate) fn new(timeout: Duration) -> Self {
        BrokerChannels { channels: VecMap::new(), timeout, last_call: 0 }
    }

    /// Opens an empty queue for a broker, in place of any earlier one.
    pub(crate) fn add(&mut self, broker: NodeId, address: Option<Address>, out: &mut Outbox) {
        self.remove(broker, out);
        self.channels.insert(broker, Channel { address, queue: VecDeque::new(), head: Head::Unsent });
    }

    /// Drops a broker's queue and closes the connection to it.
    pub(crate) fn remove(&mut self, broker: NodeId, out: &mut Outbox) {
        if self.channels.remove(&broker).is_some() {
            out.list.push(Outgoing::CloseChannel { caller: Caller::ControllerChannel, to: broker });
        }
    }

    /// Drops all queues.
    pub(crate) fn remove_all(&mut self, out: &mut Outbox) {
        while let Some((&broker, _)) = self.channels.first_key_value() {
            self.remove(broker, out);
        }
    }

    /// Queues a request. It is dropped if the broker has no queue.
    pub(crate) fn send(&mut self, broker: NodeId, request: Request) {
        if let Some(channel) = self.channels.get_mut(&broker) {
            channel.queue.push_back(request);
        }
    }

    /// Handles the result of a call. Returns `None` if it has failed, or if its queue has been dropped.
    pub(crate) fn handle_result(
        &mut self,
        call: u64,
        from: NodeId,
        result: CallResult,
        now: Instant,
    ) -> Option<Delivered> {
        let channel =
            self.channels.get_mut(&from).filter(|channel| channel.head == Head::InFlight { call })?;
        let Ok(response) = result else {
            channel.head = Head::Failed { retry_at: now + RETRY_BACKOFF };
            return None;
        };
        channel.head = Head::Unsent;
        Some(Delivered { request: channel.queue.pop_front()?, response })
    }

    /// Sends the requests that are due.
    pub(crate) fn poll(&mut self, now: Instant, out: &mut Outbox) {
        for (&to, channel) in self.channels.iter_mut() {
            let is_due = match channel.head {
                Head::Unsent => true,
                Head::InFlight { .. } => false,
                Head::Failed { retry_at } => retry_at <= now,
            };
            if !is_due {
                continue;
            }
            let Some(request) = channel.queue.front() else { continue };
            self.last_call += 1;
            channel.head = Head::InFlight { call: self.last_call };
            out.call(Call {
                caller: Caller::ControllerChannel,
                id: self.last_call,
                to,
                listener: Listener::Controller,
                request: request.clone(),
                timeout: self.timeout,
            });
        }
    }

    /// Returns when the next failed request is sent again.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let retry = |channel: &Channel| match channel.head {
            Head::Failed { retry_at } => Some(retry_at),
            _ => None,
        };
        self.channels.values().filter_map(retry).min()
    }

    /// Returns the address of a broker that has a queue.
    pub(crate) fn address_of(&self, broker: NodeId) -> Option<Address> {
        self.channels.get(&broker)?.address.clone()
    }
}

//! The in-flight calls between components. The test chooses which message is delivered next and which is
//! lost.

use std::collections::BTreeMap;

use kafkasim_broker::ids::NodeId;
use kafkasim_broker::io::{ConnectionId, Listener};
use kafkasim_broker::testing::{Call, CallError, CallResult, Caller, ReplyTo, reply_to};
use kafkasim_broker::wire::{ApiKey, Request, Response};

/// The origin and target of a call, used to route its response back.
#[derive(Debug, Clone, Copy)]
pub struct CallOrigin {
    pub node: NodeId,
    /// The incarnation of the calling node.
    pub boot: u64,
    pub caller: Caller,
    pub id: u64,
    pub target: NodeId,
}

impl CallOrigin {
    pub fn of(node: NodeId, boot: u64, call: &Call) -> CallOrigin {
        CallOrigin { node, boot, caller: call.caller, id: call.id, target: call.to }
    }
}

/// An in-flight request or response.
pub enum InFlight {
    Request(CallOrigin, Request),
    Response(CallOrigin, CallResult),
}

impl InFlight {
    pub fn origin(&self) -> CallOrigin {
        let (InFlight::Request(origin, _) | InFlight::Response(origin, _)) = self;
        *origin
    }
}

/// All calls that are not complete.
#[derive(Default)]
pub struct Calls {
    /// The in-flight messages, oldest first.
    pub messages: Vec<InFlight>,
    /// Requests that were delivered and have no response yet.
    open: BTreeMap<ConnectionId, CallOrigin>,
    connections: u64,
}

impl Calls {
    /// Puts a request in flight.
    pub fn send_request(&mut self, origin: CallOrigin, request: Request) {
        self.messages.push(InFlight::Request(origin, request));
    }

    /// Puts a call's result, a response or a failure, in flight.
    pub fn send_result(&mut self, origin: CallOrigin, result: CallResult) {
        self.messages.push(InFlight::Response(origin, result));
    }

    /// Drops the `k`-th message. The caller eventually gets a timeout.
    pub fn lose(&mut self, k: usize) {
        let origin = self.messages.remove(k).origin();
        self.send_result(origin, Err(CallError::TimedOut));
    }

    /// Creates a new connection for one request.
    pub fn connect(&mut self, api_key: ApiKey, api_version: i16, listener: Listener) -> ReplyTo {
        self.connections += 1;
        ReplyTo {
            connection: ConnectionId::incoming(self.connections),
            ..reply_to(api_key, api_version, listener)
        }
    }

    /// Registers a delivered request and returns the address for its response.
    pub fn accept(
        &mut self,
        origin: CallOrigin,
        api_key: ApiKey,
        api_version: i16,
        listener: Listener,
    ) -> ReplyTo {
        let to = self.connect(api_key, api_version, listener);
        self.open.insert(to.connection, origin);
        to
    }

    /// Puts a node's response in flight. Returns whether a caller was waiting for it.
    pub fn reply(&mut self, to: ReplyTo, response: Response) -> bool {
        let Some(origin) = self.open.remove(&to.connection) else { return false };
        self.send_result(origin, Ok(response));
        true
    }

    /// Fails all calls that are waiting for a response from `node` with a disconnect.
    pub fn disconnect(&mut self, node: NodeId) {
        let broken = self.open.extract_if(.., |_, origin| origin.target == node);
        self.messages
            .extend(broken.map(|(_, origin)| InFlight::Response(origin, Err(CallError::Disconnected))));
    }

    /// Drops all in-flight requests from `node` and the responses to them.
    pub fn drop_calls_from(&mut self, node: NodeId) {
        self.messages.retain(|message| message.origin().node != node);
        self.open.retain(|_, origin| origin.node != node);
    }
}

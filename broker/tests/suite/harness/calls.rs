//! The in-flight calls between components. The test chooses which message is delivered next and which is
//! lost.

use std::collections::BTreeMap;

use broker::ids::NodeId;
use broker::io::{ConnectionId, Listener};
use broker::rpc::{Call, CallError, CallResult, Caller, ReplyTo};
use broker::testing::reply_to;
use broker::wire::{ApiKey, Request, Response};

/// The origin and target of a call, used to route its response back.
#[derive(Debug, Clone, Copy)]
pub struct Asker {
    pub node: NodeId,
    /// The incarnation of the calling node.
    pub boot: u64,
    pub caller: Caller,
    pub id: u64,
    pub asked: NodeId,
}

impl Asker {
    pub fn of(node: NodeId, boot: u64, call: &Call) -> Asker {
        Asker { node, boot, caller: call.caller, id: call.id, asked: call.to }
    }
}

/// An in-flight request or response.
pub enum Flight {
    Request(Asker, Request),
    Answer(Asker, CallResult),
}

impl Flight {
    pub fn asker(&self) -> Asker {
        let (Flight::Request(asker, _) | Flight::Answer(asker, _)) = self;
        *asker
    }
}

/// All calls that are not complete.
#[derive(Default)]
pub struct Calls {
    /// The in-flight messages, oldest first.
    pub flights: Vec<Flight>,
    /// Requests that were delivered and have no response yet.
    open: BTreeMap<ConnectionId, Asker>,
    connections: u64,
}

impl Calls {
    /// Puts a request in flight.
    pub fn ask(&mut self, asker: Asker, request: Request) {
        self.flights.push(Flight::Request(asker, request));
    }

    /// Puts a call's result, a response or a failure, in flight.
    pub fn answer(&mut self, asker: Asker, result: CallResult) {
        self.flights.push(Flight::Answer(asker, result));
    }

    /// Drops the `k`-th message. The caller eventually gets a timeout.
    pub fn lose(&mut self, k: usize) {
        let asker = self.flights.remove(k).asker();
        self.answer(asker, Err(CallError::TimedOut));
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
    pub fn accept(&mut self, asker: Asker, api_key: ApiKey, api_version: i16, listener: Listener) -> ReplyTo {
        let to = self.connect(api_key, api_version, listener);
        self.open.insert(to.connection, asker);
        to
    }

    /// Puts a node's response in flight. Returns whether a caller was waiting for it.
    pub fn reply(&mut self, to: ReplyTo, response: Response) -> bool {
        let Some(asker) = self.open.remove(&to.connection) else { return false };
        self.answer(asker, Ok(response));
        true
    }

    /// Fails all calls that are waiting for a response from `node` with a disconnect.
    pub fn disconnect(&mut self, node: NodeId) {
        let broken = self.open.extract_if(.., |_, asker| asker.asked == node);
        self.flights.extend(broken.map(|(_, asker)| Flight::Answer(asker, Err(CallError::Disconnected))));
    }

    /// Drops all in-flight requests from `node` and the responses to them.
    pub fn forget(&mut self, node: NodeId) {
        self.flights.retain(|flight| flight.asker().node != node);
        self.open.retain(|_, asker| asker.node != node);
    }
}

//! Calls between components, in a bag: the test says which message arrives next, and which is lost.

use std::collections::BTreeMap;

use broker::ids::NodeId;
use broker::io::{ConnectionId, Listener};
use broker::rpc::{Call, CallError, CallResult, Caller, ReplyTo};
use broker::testing::reply_to;
use broker::wire::{ApiKey, Request, Response};

/// Who asked whom, so that an answer finds its way back.
#[derive(Debug, Clone, Copy)]
pub struct Asker {
    pub node: NodeId,
    /// Which of the node's processes.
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

/// Something on its way.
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

/// Every call that is not over.
#[derive(Default)]
pub struct Calls {
    /// Oldest first.
    pub flights: Vec<Flight>,
    /// Requests that have arrived and are not answered yet.
    open: BTreeMap<ConnectionId, Asker>,
    connections: u64,
}

impl Calls {
    /// A request sets out.
    pub fn ask(&mut self, asker: Asker, request: Request) {
        self.flights.push(Flight::Request(asker, request));
    }

    /// An answer sets out, or the news that there is none.
    pub fn answer(&mut self, asker: Asker, result: CallResult) {
        self.flights.push(Flight::Answer(asker, result));
    }

    /// Loses the `k`-th message; who waits for an answer gets a time-out at some point.
    pub fn lose(&mut self, k: usize) {
        let asker = self.flights.remove(k).asker();
        self.answer(asker, Err(CallError::TimedOut));
    }

    /// A connection of its own for one request.
    pub fn connect(&mut self, api_key: ApiKey, api_version: i16, listener: Listener) -> ReplyTo {
        self.connections += 1;
        ReplyTo {
            connection: ConnectionId::incoming(self.connections),
            ..reply_to(api_key, api_version, listener)
        }
    }

    /// A request arrives: where its answer goes.
    pub fn accept(&mut self, asker: Asker, api_key: ApiKey, api_version: i16, listener: Listener) -> ReplyTo {
        let to = self.connect(api_key, api_version, listener);
        self.open.insert(to.connection, asker);
        to
    }

    /// A node answers; did somebody wait for that?
    pub fn reply(&mut self, to: ReplyTo, response: Response) -> bool {
        let Some(asker) = self.open.remove(&to.connection) else { return false };
        self.answer(asker, Ok(response));
        true
    }

    /// A node is gone: whoever waits for its answer is disconnected.
    pub fn disconnect(&mut self, node: NodeId) {
        let broken = self.open.extract_if(.., |_, asker| asker.asked == node);
        self.flights.extend(broken.map(|(_, asker)| Flight::Answer(asker, Err(CallError::Disconnected))));
    }

    /// Nothing that a node has asked arrives any more, nor any answer to it.
    pub fn forget(&mut self, node: NodeId) {
        self.flights.retain(|flight| flight.asker().node != node);
        self.open.retain(|_, asker| asker.node != node);
    }
}

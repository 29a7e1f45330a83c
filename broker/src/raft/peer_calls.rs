//! Sends the same request to every voter, retrying until each has responded.

use crate::collections::VecMap;
use crate::ids::NodeId;
use crate::time::Instant;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PeerCall {
    Due(Instant),
    InFlight(u64),
    Done,
}

/// The state of one request to a set of peers. Each peer has at most one call in flight, retried after a
/// backoff until it is done.
#[derive(Debug, Clone, Default)]
pub struct PeerCalls {
    peers: VecMap<NodeId, PeerCall>,
}

impl PeerCalls {
    /// Schedules a call to every peer at `now`.
    pub fn to_all(peers: impl IntoIterator<Item = NodeId>, now: Instant) -> Self {
        PeerCalls { peers: peers.into_iter().map(|peer| (peer, PeerCall::Due(now))).collect() }
    }

    /// Returns the peers to which a call is due at `now`, in id order.
    pub fn due(&self, now: Instant) -> Vec<NodeId> {
        let is_due = |call: &PeerCall| matches!(call, PeerCall::Due(at) if *at <= now);
        self.peers.iter().filter(|(_, call)| is_due(call)).map(|(peer, _)| *peer).collect()
    }

    /// Returns the earliest time at which a call is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.peers
            .values()
            .filter_map(|call| if let PeerCall::Due(at) = call { Some(*at) } else { None })
            .min()
    }

    /// Records that call `id` was sent to `peer`.
    pub fn sent(&mut self, peer: NodeId, id: u64) {
        self.peers.insert(peer, PeerCall::InFlight(id));
    }

    /// Returns whether call `id` to `peer` is in flight.
    pub fn is_waiting_for(&self, id: u64, peer: NodeId) -> bool {
        self.peers.get(&peer) == Some(&PeerCall::InFlight(id))
    }

    /// Replaces the set of peers. Calls to new peers are due at `now`, and removed peers are dropped.
    pub fn set_peers(&mut self, peers: impl IntoIterator<Item = NodeId>, now: Instant) {
        let old = std::mem::take(&mut self.peers);
        let call = |peer: NodeId| (peer, old.get(&peer).copied().unwrap_or(PeerCall::Due(now)));
        self.peers = peers.into_iter().map(call).collect();
    }

    /// Schedules another call to `peer` at `at`.
    pub fn retry_at(&mut self, peer: NodeId, at: Instant) {
        self.peers.insert(peer, PeerCall::Due(at));
    }

    /// Stops sending the request to `peer`. Does nothing if it is not one of the peers.
    pub fn done(&mut self, peer: NodeId) {
        if let Some(call) = self.peers.get_mut(&peer) {
            *call = PeerCall::Done;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_has_one_call_in_flight_and_is_retried_after_a_failure() {
        let mut calls = PeerCalls::to_all([NodeId(1), NodeId(2)], Instant(0));
        assert_eq!(calls.due(Instant(0)), [NodeId(1), NodeId(2)]);
        calls.sent(NodeId(1), 7);
        calls.done(NodeId(2));
        assert_eq!(calls.due(Instant(9)), []);
        assert!(calls.is_waiting_for(7, NodeId(1)) && !calls.is_waiting_for(7, NodeId(2)));
        calls.retry_at(NodeId(1), Instant(5));
        assert!(!calls.is_waiting_for(7, NodeId(1)));
        assert_eq!(
            (calls.next_deadline(), calls.due(Instant(4)), calls.due(Instant(5))),
            (Some(Instant(5)), vec![], vec![NodeId(1)])
        );
    }
}

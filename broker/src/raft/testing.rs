//! The harness of the Raft unit tests: one node on an in-memory disk, driven by the test.

use bytes::Bytes;

use super::fetch_messages::FetchOutcome;
use super::fetch_messages::{FetchResult, ReplicaFetch, fetch_request, fetch_response, read_fetch_response};
use super::messages::{Candidacy, vote_request, vote_response};
use super::{Leadership, Raft, RaftEvent};
use crate::config::NodeConfig;
use crate::defects::{Defect, DefectSet};
use crate::disk::MemoryDisk;
use crate::ids::{LeaderEpoch, NodeId, Offset, Uuid};
use crate::io::Listener;
use crate::log::BatchBuilder;
use crate::rpc::{Call, CallResult, Outbox, Outgoing};
use crate::testing::{quorum_config, reply_to};
use crate::time::{Duration, Instant};
use crate::wire::{Request, Response};

/// A node with the id 1 in a quorum of the voters 1, 2 and 3.
pub struct Harness {
    pub raft: Raft,
    pub disk: MemoryDisk,
    pub now: Instant,
    pub events: Vec<RaftEvent>,
    /// Every request that the node has sent since the harness was created.
    pub sent: Vec<Call>,
    config: NodeConfig,
}

/// Node 2, which the tests use as the other candidate or leader.
pub const TWO: NodeId = NodeId(2);
pub const THREE: NodeId = NodeId(3);

pub fn config(node: i32) -> NodeConfig {
    NodeConfig { cluster_id: "c".into(), ..quorum_config(NodeId(node), &[NodeId(1), TWO, THREE]) }
}

impl Harness {
    /// Boots a node and completes all its syncs.
    pub fn new(node: i32) -> Harness {
        Harness::with_defects(node, [])
    }

    /// Boots a node with the given defects and completes all its syncs.
    pub fn with_defects(node: i32, defects: impl IntoIterator<Item = Defect>) -> Harness {
        let mut harness = Harness::boot(NodeConfig { defects: DefectSet::of(defects), ..config(node) });
        harness.sync();
        harness
    }

    /// Boots a node without completing any sync.
    pub fn unsynced(node: i32) -> Harness {
        Harness::boot(config(node))
    }

    fn boot(config: NodeConfig) -> Harness {
        let mut disk = MemoryDisk::new();
        let now = Instant(1_000);
        let raft = Raft::boot(&config, 1, now, &mut disk, &mut Outbox::default()).unwrap();
        Harness { raft, disk, now, events: Vec::new(), sent: Vec::new(), config }
    }

    /// Crashes the process and boots it again. The page cache survives, and no sync is completed.
    pub fn restart(&mut self) {
        self.disk.process_crash();
        self.raft = Raft::boot(&self.config, 2, self.now, &mut self.disk, &mut Outbox::default()).unwrap();
    }

    fn collect(&mut self, out: Outbox) -> Vec<Outgoing> {
        self.events.extend(self.raft.take_events());
        self.sent.extend(calls(&out.list));
        out.list
    }

    /// Completes syncs until none is pending.
    pub fn sync(&mut self) -> Vec<Outgoing> {
        let mut out = Outbox::default();
        loop {
            let tokens = self.disk.complete_all();
            if tokens.is_empty() {
                return self.collect(out);
            }
            for token in tokens {
                self.raft.handle_synced(token, &Ok(()), self.now, &mut self.disk, &mut out);
            }
        }
    }

    /// Sends a request to the node and returns its immediate outputs.
    pub fn send(&mut self, request: impl Into<Request>) -> Vec<Outgoing> {
        let request = request.into();
        let mut out = Outbox::default();
        let to = reply_to(request.api_key(), 0, Listener::Controller);
        self.raft.handle_request(to, request, self.now, &mut self.disk, &mut out);
        self.collect(out)
    }

    /// Sends a request to the node, completes the syncs, and returns the response.
    pub fn send_and_sync(&mut self, request: impl Into<Request>) -> Option<Response> {
        let mut all = self.send(request);
        all.extend(self.sync());
        all.into_iter()
            .find_map(|o| if let Outgoing::Reply { response, .. } = o { Some(response) } else { None })
    }

    pub fn vote(
        &mut self,
        candidate: NodeId,
        epoch: LeaderEpoch,
        last_epoch: LeaderEpoch,
        end_offset: Offset,
    ) -> bool {
        self.request_vote(Candidacy { candidate, epoch, last_epoch, end_offset, pre_vote: false })
    }

    /// Sends a pre-vote request and returns whether the node grants it.
    pub fn pre_vote(
        &mut self,
        candidate: NodeId,
        epoch: LeaderEpoch,
        last_epoch: LeaderEpoch,
        end_offset: Offset,
    ) -> bool {
        self.request_vote(Candidacy { candidate, epoch, last_epoch, end_offset, pre_vote: true })
    }

    fn request_vote(&mut self, candidacy: Candidacy) -> bool {
        match self.send_and_sync(vote_request("c", NodeId(1), &candidacy)) {
            Some(Response::Vote(v)) => v.topics[0].partitions[0].vote_granted,
            other => panic!("{other:?}"),
        }
    }

    pub fn fetch(
        &mut self,
        replica: i32,
        epoch: LeaderEpoch,
        offset: Offset,
        last_epoch: LeaderEpoch,
    ) -> Option<FetchResult> {
        match self.send_and_sync(fetch_of(replica, epoch, offset, last_epoch))? {
            Response::Fetch(response) => read_fetch_response(&response),
            other => panic!("{other:?}"),
        }
    }

    /// Sends a Fetch request without completing any sync.
    pub fn fetch_unsynced(
        &mut self,
        replica: i32,
        epoch: LeaderEpoch,
        offset: Offset,
        last_epoch: LeaderEpoch,
    ) {
        self.send(fetch_of(replica, epoch, offset, last_epoch));
    }

    /// Fires the timer at the node's next deadline without completing any sync.
    pub fn tick(&mut self) -> Vec<Outgoing> {
        self.now = self.now.max(self.raft.next_deadline().expect("a deadline"));
        let mut out = Outbox::default();
        self.raft.handle_timer(self.now, &mut self.disk, &mut out);
        self.collect(out)
    }

    pub fn result(&mut self, call: &Call, result: CallResult) -> Vec<Outgoing> {
        let mut out = Outbox::default();
        self.raft.handle_result(call.id, call.to, result, self.now, &mut self.disk, &mut out);
        self.collect(out)
    }

    /// Completes a Vote call with the response of a voter that is in `epoch` and knows no leader.
    pub fn voted(&mut self, call: &Call, epoch: LeaderEpoch, granted: bool) -> Vec<Outgoing> {
        let at = Leadership { epoch, leader: None };
        self.result(call, Ok(vote_response(None, at, granted).into()))
    }

    /// Makes the node the leader with the vote of node 2.
    pub fn elect(&mut self) -> LeaderEpoch {
        let epoch = self.elect_unsynced();
        self.sync();
        epoch
    }

    /// Makes the node the leader. Its quorum state is durable, but its first record is not.
    pub fn elect_unsynced(&mut self) -> LeaderEpoch {
        let sent = calls(&self.tick());
        self.voted(&sent[0], self.raft.epoch(), true);
        let sent = calls(&self.sync());
        self.voted(&sent[0], self.raft.epoch(), true);
        let mut out = Outbox::default();
        for token in self.disk.complete_all() {
            self.raft.handle_synced(token, &Ok(()), self.now, &mut self.disk, &mut out);
        }
        self.collect(out);
        assert!(self.raft.is_leader());
        self.raft.epoch()
    }

    /// Completes the in-flight fetch with the given response from the leader.
    pub fn fetched(
        &mut self,
        call: &Call,
        epoch: LeaderEpoch,
        outcome: FetchOutcome,
        hw: Option<Offset>,
    ) -> Vec<Outgoing> {
        let at = Leadership { epoch, leader: Some(call.to) };
        self.result(call, Ok(fetch_response(outcome, at, hw).into()))
    }
}

fn fetch_of(replica: i32, epoch: LeaderEpoch, offset: Offset, last_epoch: LeaderEpoch) -> Request {
    let fetch = ReplicaFetch {
        replica: NodeId(replica),
        directory_id: Uuid::from_u128(replica as u128),
        epoch,
        offset,
        last_epoch,
        high_watermark: None,
        max_wait: Duration::from_millis(500),
        max_bytes: 1 << 20,
    };
    fetch_request("c", &fetch).into()
}

/// Returns the calls among a node's outputs.
pub fn calls(list: &[Outgoing]) -> Vec<Call> {
    list.iter().filter_map(|o| if let Outgoing::Call(call) = o { Some(call.clone()) } else { None }).collect()
}

/// A batch of one record at `offset`.
pub fn batch(offset: Offset, epoch: LeaderEpoch) -> Bytes {
    let mut batch = BatchBuilder::new().base_offset(offset).leader_epoch(epoch);
    batch.push(1, None, Some(b"v"), &[]);
    batch.build()
}

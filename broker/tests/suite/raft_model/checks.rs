//! The invariants checked after every step, using only the events that nodes emit (Q-1..Q-10, D-1, D-2).

use std::collections::{BTreeMap, BTreeSet};

use kafkasim_broker::ids::{LeaderEpoch, NodeId, Offset};
use kafkasim_broker::metadata::{CommittedBatch, MetadataSnapshot};
use kafkasim_broker::testing::RaftEvent;
use kafkasim_broker::trace::{
    AppendRole, BatchSummary, LeaderView, Observation, QuorumRole, TruncationReason,
};

/// One batch and the hash of the log up to it. Equal hashes mean equal prefixes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Link {
    base_offset: Offset,
    last_offset: Offset,
    epoch: LeaderEpoch,
    chain: u64,
}

/// The state of one node, reconstructed from its events.
#[derive(Debug, Default)]
struct NodeState {
    log: Vec<Link>,
    /// The log start offset, and the hash of the records before it.
    log_start: Offset,
    chain_before: u64,
    flushed: Offset,
    high_watermark: Offset,
    persisted_epoch: LeaderEpoch,
    delivered_to: Offset,
    announced: Option<LeaderEpoch>,
    /// The node's role and epoch in its current incarnation.
    role: Option<(QuorumRole, LeaderEpoch)>,
    /// The pre-votes granted to the node in its current round, as (voter, epoch).
    pre_votes: BTreeSet<(NodeId, LeaderEpoch)>,
    /// The state machine: a hash of all delivered values, and the epoch of the last batch.
    state: (u64, LeaderEpoch),
}

impl NodeState {
    fn log_end(&self) -> Offset {
        self.log.last().map_or(self.log_start, |link| link.last_offset + 1)
    }

    fn push(&mut self, batch: &BatchSummary) {
        let before = self.log.last().map_or(self.chain_before, |link| link.chain);
        let mut chain = before ^ 0xcbf2_9ce4_8422_2325;
        for word in
            [batch.base_offset, batch.last_offset, i64::from(batch.leader_epoch), i64::from(batch.crc)]
        {
            chain = (chain ^ word as u64).wrapping_mul(0x0100_0000_01b3).rotate_left(17);
        }
        let base_offset = batch.base_offset;
        let last_offset = batch.last_offset;
        let epoch = batch.leader_epoch;
        assert_eq!(base_offset, self.log_end(), "a gap in the log");
        self.log.push(Link { base_offset, last_offset, epoch, chain });
    }

    fn prefix(&self, end: Offset) -> &[Link] {
        &self.log[..self.log.partition_point(|link| link.last_offset < end)]
    }
}

/// The checker's model of the quorum, built from all events so far.
#[derive(Debug, Default)]
pub struct Checks {
    nodes: BTreeMap<NodeId, NodeState>,
    /// The configured voters, which apply until the log has a voter set.
    configured: BTreeSet<NodeId>,
    /// The controller nodes, any of which may become a voter.
    controllers: Vec<NodeId>,
    leaders: BTreeMap<LeaderEpoch, NodeId>,
    votes: BTreeMap<(NodeId, LeaderEpoch), NodeId>,
    chains: BTreeMap<(Offset, LeaderEpoch), u64>,
    committed: Vec<Link>,
    /// The epoch in which each committed batch was committed.
    committed_in: Vec<LeaderEpoch>,
    /// The appended values, keyed by the epoch and offset of the batch's last record.
    appended: BTreeMap<(LeaderEpoch, Offset), Vec<u8>>,
    /// The hash of the values of all batches up to each offset.
    states: BTreeMap<Offset, u64>,
    /// Each node's latest voter set.
    sets: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The number of voter set changes made by leaders.
    pub changes: usize,
    /// The number of times a snapshot replaced a log.
    pub installed: usize,
    /// How many records of `appended` were delivered as committed on some node.
    pub confirmed: usize,
}

impl Checks {
    pub fn new(controllers: Vec<NodeId>, configured: &[NodeId]) -> Self {
        Checks { controllers, configured: configured.iter().copied().collect(), ..Checks::default() }
    }

    pub fn rebooted(&mut self, node: NodeId) {
        let seen = self.nodes.entry(node).or_default();
        seen.high_watermark = 0;
        seen.delivered_to = 0;
        seen.announced = None;
        seen.role = None;
        seen.state = (0, 0);
        self.sets.remove(&node);
    }

    pub fn note_append(&mut self, epoch: LeaderEpoch, last: Offset, value: Vec<u8>) {
        self.appended.insert((epoch, last), value);
    }

    fn elected(&mut self, epoch: LeaderEpoch, leader: NodeId) {
        let first_leader = *self.leaders.entry(epoch).or_insert(leader);
        assert_eq!(first_leader, leader, "Q-1: two leaders in epoch {epoch}");
    }

    pub fn observation(&mut self, node: NodeId, observation: &Observation) {
        match observation {
            Observation::LogOpened { log_start, log_end, high_watermark, batches, .. } => {
                let chain_before = self.chain_before(*log_start);
                let seen = self.nodes.entry(node).or_default();
                assert!(
                    *log_end >= seen.flushed,
                    "D-1: node {node} lost flushed records: {log_end} < {}",
                    seen.flushed
                );
                seen.log.clear();
                seen.log_start = *log_start;
                seen.chain_before = chain_before;
                seen.high_watermark = *high_watermark;
                for batch in batches {
                    seen.push(batch);
                }
                assert_eq!(*log_end, seen.log_end());
                self.log_matching(node);
            }
            Observation::Appended { role, batch, .. } => {
                if let AppendRole::Leader(epoch) = role {
                    assert_eq!(self.leaders.get(epoch), Some(&node), "append without leadership");
                }
                self.nodes.entry(node).or_default().push(batch);
                self.log_matching(node);
            }
            Observation::LogCreated { .. } => {
                let seen = self.nodes.entry(node).or_default();
                assert_eq!(seen.flushed, 0, "D-1: node {node} lost its log");
                seen.log.clear();
                seen.log_start = 0;
                seen.chain_before = 0;
            }
            // The `LogOpened` event that follows has the full state. A power failure may also undo an
            // unsynced truncation: the log then extends past its known end, with records of an older epoch
            // that were never counted.
            Observation::Truncated { reason: TruncationReason::Recovery, .. } => {}
            Observation::Truncated { to, reason: TruncationReason::Snapshot, .. } => {
                let chain_before = self.chain_before(*to);
                let seen = self.nodes.entry(node).or_default();
                assert!(*to >= seen.high_watermark, "Q-9: node {node} resets its log to {to}");
                self.installed += 1;
                seen.log.clear();
                seen.log_start = *to;
                seen.chain_before = chain_before;
                seen.flushed = seen.flushed.min(*to);
                seen.high_watermark = *to;
            }
            Observation::LogStartAdvanced { to, .. } => {
                let chain_before = self.chain_before(*to);
                let seen = self.nodes.entry(node).or_default();
                assert!(*to <= seen.high_watermark, "P-8: node {node} deletes uncommitted records");
                seen.log.retain(|link| link.last_offset >= *to);
                seen.log_start = *to;
                seen.chain_before = chain_before;
            }
            Observation::SnapshotWritten { offset, .. } => {
                let committed = self.committed.last().map_or(0, |link| link.last_offset + 1);
                assert!(*offset <= committed, "Q-14: a snapshot of what is not committed");
            }
            Observation::Truncated { to, .. } => {
                let seen = self.nodes.entry(node).or_default();
                assert!(
                    *to >= seen.high_watermark,
                    "Q-9: node {node} cuts to {to} < {}",
                    seen.high_watermark
                );
                seen.log.retain(|link| link.last_offset < *to);
                seen.flushed = seen.flushed.min(*to);
                assert_eq!(seen.log_end(), *to, "a truncation within a batch");
            }
            Observation::Flushed { up_to, .. } => self.nodes.entry(node).or_default().flushed = *up_to,
            Observation::HighWatermark { to, leader, .. } => self.high_watermark(node, *to, leader.as_ref()),
            Observation::VotersChanged { voters, .. } => {
                let leads = self.nodes.get(&node).is_some_and(|seen| seen.announced.is_some());
                let now: BTreeSet<NodeId> = voters.iter().copied().collect();
                let before = self.sets.insert(node, now.clone());
                if let (true, Some(before)) = (leads, before) {
                    let changed = before.symmetric_difference(&now).count();
                    assert!(changed <= 1, "Q-16: leader {node} goes from {before:?} to {now:?}");
                }
                self.changes += usize::from(leads);
            }
            Observation::QuorumStatePersisted { epoch, voted_for, leader } => {
                let seen = self.nodes.entry(node).or_default();
                assert!(*epoch >= seen.persisted_epoch, "Q-3: node {node} went back to epoch {epoch}");
                seen.persisted_epoch = *epoch;
                if let Some(leader) = leader {
                    self.elected(*epoch, *leader);
                }
                if let Some(candidate) = voted_for {
                    let first_vote = *self.votes.entry((node, *epoch)).or_insert(*candidate);
                    assert_eq!(first_vote, *candidate, "Q-2: node {node} votes twice in epoch {epoch}");
                }
            }
            Observation::VoteGranted { epoch, candidate } => {
                assert_eq!(
                    self.votes.get(&(node, *epoch)),
                    Some(candidate),
                    "Q-2: a vote left before it was durable"
                );
            }
            Observation::PreVoteGranted { epoch, candidate } => {
                let role = self.nodes[&node].role.map(|(role, _)| role);
                assert_ne!(role, Some(QuorumRole::Leader), "Q-18: leader {node} would vote for {candidate}");
                self.nodes.entry(*candidate).or_default().pre_votes.insert((node, *epoch));
            }
            Observation::QuorumRoleChanged { epoch, role, .. } => {
                self.check_pre_vote(node, *epoch, *role);
                assert_eq!(
                    self.nodes[&node].persisted_epoch, *epoch,
                    "Q-3: a role before its epoch is durable"
                );
                assert!(
                    self.controllers.contains(&node)
                        || matches!(role, QuorumRole::Unattached | QuorumRole::Follower),
                    "Q-12: observer {node} is {role:?}"
                );
                if *role == QuorumRole::Leader {
                    self.elected(*epoch, node);
                    // An epoch's leader may be elected after a later epoch has committed records, which it
                    // need not have.
                    let earlier = self.committed_in.partition_point(|committed| committed <= epoch);
                    let end = earlier.checked_sub(1).map_or(0, |at| self.committed[at].last_offset + 1);
                    let seen = &self.nodes[&node];
                    let committed = self.committed_from(seen.log_start);
                    let committed = &committed[..committed.partition_point(|link| link.last_offset < end)];
                    assert_eq!(
                        seen.prefix(end),
                        committed,
                        "Q-6: leader {node} of epoch {epoch} lacks committed records"
                    );
                }
            }
            _ => {}
        }
    }

    /// Checks Q-18: a node bumps the epoch for an election only after a majority of pre-votes. A candidacy
    /// resumed after a restart does not count as a new one.
    fn check_pre_vote(&mut self, node: NodeId, epoch: LeaderEpoch, role: QuorumRole) {
        let voters = self.sets.get(&node).unwrap_or(&self.configured);
        let majority = voters.len() / 2 + 1;
        let self_vote = usize::from(voters.contains(&node));
        let seen = self.nodes.entry(node).or_default();
        let before = seen.role.replace((role, epoch));
        match (role, before) {
            (QuorumRole::Prospective, _) => seen.pre_votes.clear(),
            (QuorumRole::Candidate, Some((_, pre_vote_epoch))) => {
                let yes =
                    seen.pre_votes.iter().filter(|(_, epoch)| *epoch == pre_vote_epoch).count() + self_vote;
                assert!(yes >= majority, "Q-18: {node} raises the epoch to {epoch} with {yes} pre-votes");
            }
            _ => {}
        }
    }

    /// Checks Q-5: the same (offset, epoch) always identifies the same log prefix, on every node.
    fn log_matching(&mut self, node: NodeId) {
        for link in &self.nodes[&node].log {
            let first_chain = *self.chains.entry((link.last_offset, link.epoch)).or_insert(link.chain);
            assert_eq!(
                first_chain, link.chain,
                "Q-5: node {node} differs below ({}, {})",
                link.last_offset, link.epoch
            );
        }
    }

    fn committed_from(&self, start: Offset) -> &[Link] {
        &self.committed[self.committed.partition_point(|link| link.last_offset < start)..]
    }

    /// Returns the hash of the committed log below `offset`.
    fn chain_before(&self, offset: Offset) -> u64 {
        let below = self.committed.partition_point(|link| link.last_offset < offset);
        let last = below.checked_sub(1).map(|at| self.committed[at]);
        assert_eq!(last.map_or(0, |link| link.last_offset + 1), offset, "no batch ends at {offset}");
        last.map_or(0, |link| link.chain)
    }

    /// Returns a snapshot of a node's state machine.
    pub fn snapshot(&self, node: NodeId) -> Option<MetadataSnapshot> {
        let seen = self.nodes.get(&node)?;
        let (state, epoch) = seen.state;
        let records = vec![state.to_be_bytes().to_vec().into()];
        Some(MetadataSnapshot { end_offset: seen.delivered_to, epoch, records })
    }

    fn high_watermark(&mut self, node: NodeId, to: Offset, leads: Option<&LeaderView>) {
        let seen = self.nodes.entry(node).or_default();
        assert!(to >= seen.high_watermark, "node {node}: the high watermark fell to {to}");
        assert!(to <= seen.log_end());
        seen.high_watermark = to;
        let prefix = seen.prefix(to).to_vec();
        let start = seen.log_start;
        // committed prefixes are prefixes of each other.
        let committed = self.committed_from(start);
        let common = prefix.len().min(committed.len());
        assert_eq!(prefix[..common], committed[..common], "Q-4: node {node} committed something else");
        let Some(view) = leads else {
            assert!(prefix.len() <= committed.len(), "a follower knows more than any leader committed");
            return;
        };
        let last = prefix.last().expect("a leader commits at least its own first record");
        assert_eq!(last.epoch, view.leader_epoch, "Q-10: committed by counting, but of an older epoch");
        let flushed = view.isr.iter().filter(|v| self.nodes.get(v).is_some_and(|s| s.flushed >= to));
        assert!(flushed.count() > view.isr.len() / 2, "Q-7: {to} is committed without a flushed majority");
        let added = prefix.len().saturating_sub(self.committed_from(start).len());
        self.committed.extend_from_slice(&prefix[prefix.len() - added..]);
        self.committed_in.resize(self.committed.len(), view.leader_epoch);
    }

    pub fn event(&mut self, node: NodeId, event: &RaftEvent) {
        let leader_of = |epoch: &LeaderEpoch| self.leaders.get(epoch).copied();
        match event {
            RaftEvent::Committed(batch) => self.check_delivery(node, batch),
            RaftEvent::SnapshotLoaded(snapshot) => self.loaded(node, snapshot),
            RaftEvent::BecameLeader { epoch } => {
                assert_eq!(leader_of(epoch), Some(node));
                let seen = self.nodes.entry(node).or_default();
                let start =
                    seen.log.iter().find(|l| l.epoch == *epoch).expect("its LeaderChange").base_offset;
                assert!(seen.delivered_to > start, "leads before its own first record was handed up");
                seen.announced = Some(*epoch);
            }
            RaftEvent::Resigned { epoch } => {
                let seen = self.nodes.entry(node).or_default();
                assert_eq!(seen.announced.take(), Some(*epoch), "resigned from what it never announced");
            }
            RaftEvent::LeaderChanged { leader, epoch } => {
                if let Some(leader) = leader {
                    self.elected(*epoch, *leader);
                }
            }
        }
    }

    /// Checks that batches are delivered once and in order, and contain what was appended.
    fn check_delivery(&mut self, node: NodeId, batch: &CommittedBatch) {
        let seen = self.nodes.entry(node).or_default();
        assert_eq!(batch.base_offset, seen.delivered_to, "node {node}: a gap or a repetition");
        seen.delivered_to = batch.last_offset + 1;
        assert!(seen.delivered_to <= seen.high_watermark);
        let values = batch.records.iter().flat_map(|(_, value)| value.iter());
        let state = values.fold(seen.state.0, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3).rotate_left(9)
        });
        seen.state = (state, batch.epoch);
        let first_state = *self.states.entry(seen.delivered_to).or_insert(state);
        assert_eq!(first_state, state, "Q-17: node {node} has another state at {}", seen.delivered_to);
        if let Some(value) = self.appended.get(&(batch.epoch, batch.last_offset)) {
            let (offset, last) = batch.records.last().expect("a data batch");
            assert_eq!((*offset, &last[..]), (batch.last_offset, &value[..]));
            self.confirmed += 1;
        } else {
            assert!(batch.records.is_empty(), "committed records that were never appended");
        }
    }

    /// Checks Q-15 (a leader never loads a snapshot) and Q-17 (a snapshot holds the state of its offset).
    fn loaded(&mut self, node: NodeId, snapshot: &MetadataSnapshot) {
        let seen = self.nodes.entry(node).or_default();
        assert_eq!(seen.announced, None, "Q-15: leader {node} loads a snapshot");
        assert!(snapshot.end_offset >= seen.delivered_to, "node {node} goes back");
        let state = u64::from_be_bytes(snapshot.records[0][..].try_into().expect("eight bytes"));
        assert_eq!(
            self.states.get(&snapshot.end_offset),
            Some(&state),
            "Q-17: node {node} loads another state"
        );
        seen.delivered_to = snapshot.end_offset;
        seen.state = (state, snapshot.epoch);
    }
}

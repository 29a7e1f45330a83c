//! The Leader state: appends records, advances the high watermark from the voters' flushed offsets, and
//! announces its epoch (KIP-595).

use std::collections::VecDeque;

use bytes::Bytes;

use super::control_records::leader_change;
use super::describe::{LeaderStatus, ReplicaProgress};
use super::fetch_messages::{FetchOutcome, ReplicaFetch, fetch_response};
use super::leader_fetch::FetchPurgatory;
use super::messages::{begin_request, with_leader_endpoint};
use super::metadata_log::FetchValidation;
use super::peer_calls::PeerCalls;
use super::state::RaftState;
use super::voter_changes::{
    VoterChange, VoterChanges, add_directory_ids, append_voters, with_new_directory_ids,
};
use super::voters::majority;
use super::{Leadership, RaftError, RaftEvent};
use crate::collections::{VecMap, VecSet, sort_by_key};
use crate::defects::{Defect, DefectSet};
use crate::idle::IdleTimers;
use crate::ids::{LeaderEpoch, NodeId, Offset};
use crate::io::Disk;
use crate::rpc::ReplyTo;
use crate::time::{Duration, Instant, earliest};
use crate::trace::LeaderView;
use crate::wire::ErrorCode;

/// Check-quorum state: the voters that have fetched since the leader last had fetches from a majority
/// (KAFKA-15489).
#[derive(Debug, Clone)]
struct QuorumCheck {
    timeout: Duration,
    deadline: Instant,
    fetched_voters: VecSet<NodeId>,
}

/// The state of the quorum leader.
#[derive(Debug, Clone)]
pub struct Leader {
    /// The flushed log end offset of each other voter, or `None` until it fetches in this epoch.
    end_offsets: VecMap<NodeId, Option<Offset>>,
    /// Whether the leader is itself a voter. A removed leader keeps leading until its removal is committed
    /// (KIP-853).
    is_voter: bool,
    always_counts: bool,
    /// Voter set changes that are not yet committed.
    changes: VoterChanges,
    granting: Vec<NodeId>,
    /// The epoch that this node leads. Set when it appends its LeaderChange record.
    epoch: LeaderEpoch,
    /// The epoch's start offset, which is the offset of its LeaderChange record.
    epoch_start: Offset,
    /// Whether the LeaderChange record has been appended.
    has_started: bool,
    /// Whether the `BecameLeader` event has been emitted to the node.
    is_announced: bool,
    /// The high watermark, or `None` until the LeaderChange record is committed. A new leader does not expose
    /// the one it knew as a follower.
    high_watermark: Option<Offset>,
    /// The progress of each replica that has fetched in this epoch.
    progress: ReplicaProgress,
    /// Fetch requests that are waiting for new records or a new high watermark.
    fetches: FetchPurgatory,
    begin: PeerCalls,
    quorum_check: Option<QuorumCheck>,
    commits_old_epochs: bool,
    queue: VecDeque<Vec<Bytes>>,
    queued_records: Offset,
    append_deadline: Option<Instant>,
}

impl Leader {
    /// Creates the state of a leader just elected by the voters in `granting`. Its epoch starts at `log_end`.
    /// It resigns if no majority fetches within `check_quorum_timeout`.
    pub fn new(
        me: NodeId,
        voters: &VecSet<NodeId>,
        granting: Vec<NodeId>,
        log_end: Offset,
        check_quorum_timeout: Duration,
        defects: &DefectSet,
        now: Instant,
    ) -> Self {
        let others = || voters.iter().copied().filter(|n| *n != me);
        let checks_quorum = !defects.has(Defect::NoCheckQuorum);
        let quorum_check = if checks_quorum {
            Some(QuorumCheck {
                timeout: check_quorum_timeout,
                deadline: now + check_quorum_timeout,
                fetched_voters: VecSet::new(),
            })
        } else {
            None
        };
        Leader {
            end_offsets: others().map(|n| (n, None)).collect(),
            is_voter: voters.contains(&me),
            always_counts: defects.has(Defect::LeaderAlwaysCounts),
            changes: VoterChanges::default(),
            granting,
            epoch: -1,
            epoch_start: log_end,
            has_started: false,
            is_announced: false,
            high_watermark: None,
            progress: ReplicaProgress::default(),
            fetches: FetchPurgatory::default(),
            begin: PeerCalls::to_all(others(), now),
            quorum_check,
            commits_old_epochs: defects.has(Defect::CommitByCountingOldEpochs),
            queue: VecDeque::new(),
            queued_records: 0,
            append_deadline: None,
        }
    }

    /// Records that a voter fetched at `offset`, and so has flushed everything below it. Observers are
    /// ignored.
    ///
    /// The latest fetch wins even if its offset is lower: a voter that lost its disk must not be counted for
    /// the records it lost.
    fn record_fetch(&mut self, replica: NodeId, offset: Offset) {
        if let Some(end) = self.end_offsets.get_mut(&replica) {
            *end = Some(offset);
        }
    }

    /// Switches to a new voter set (KIP-853), keeping the known progress of each replica.
    fn adopt_voters(&mut self, me: NodeId, voters: &VecSet<NodeId>, now: Instant) {
        let previous = std::mem::take(&mut self.end_offsets);
        let end_of = |n: &NodeId| {
            previous.get(n).copied().unwrap_or_else(|| self.progress.of(*n).map(|replica| replica.end))
        };
        self.end_offsets = voters.iter().filter(|n| **n != me).map(|n| (*n, end_of(n))).collect();
        self.is_voter = voters.contains(&me);
        self.begin.set_peers(self.end_offsets.keys().copied(), now);
        if let Some(check) = &mut self.quorum_check {
            check.fetched_voters.retain(|n| self.end_offsets.contains_key(n));
            check.deadline = check.deadline.max(now + check.timeout);
        }
    }

    /// Returns the size of the voter set.
    fn voter_count(&self) -> usize {
        self.end_offsets.len() + usize::from(self.is_voter)
    }

    /// Returns how many voters other than the leader are needed for a majority.
    fn others_needed(&self) -> usize {
        majority(self.voter_count()) - usize::from(self.is_voter)
    }

    /// Records a fetch from `replica` in this epoch. Once a majority (including the leader) has fetched, the
    /// check-quorum timer is reset.
    pub fn update_check_quorum(&mut self, replica: NodeId, now: Instant) {
        if !self.end_offsets.contains_key(&replica) {
            return;
        }
        self.begin.done(replica);
        let enough = self.others_needed();
        if let Some(check) = &mut self.quorum_check {
            check.fetched_voters.insert(replica);
            if check.fetched_voters.len() >= enough {
                check.fetched_voters.clear();
                check.deadline = now + check.timeout;
            }
        }
    }

    /// Returns whether a majority has failed to fetch within the check-quorum timeout, in which case the
    /// leader must resign (KAFKA-15489).
    pub fn has_lost_quorum(&self, now: Instant) -> bool {
        self.check_deadline().is_some_and(|deadline| deadline <= now)
    }

    /// Returns when the check-quorum timeout expires, or `None` if the leader is a majority on its own.
    fn check_deadline(&self) -> Option<Instant> {
        let check = self.quorum_check.as_ref()?;
        if self.others_needed() > 0 { Some(check.deadline) } else { None }
    }

    /// Computes a new high watermark from the voters' log end offsets and the leader's flushed offset: the
    /// highest offset that a majority has reached. Returns `None` unless it is above both the epoch's start
    /// offset and the current high watermark (Raft §5.4.2, Q-10).
    fn next_high_watermark(&self, own_flushed: Offset) -> Option<Offset> {
        let mut end_offsets: Vec<Offset> = self.end_offsets.values().map(|end| end.unwrap_or(-1)).collect();
        if self.is_voter || self.always_counts {
            end_offsets.push(own_flushed);
        }
        end_offsets.sort_unstable_by(|a, b| b.cmp(a));
        let reached = end_offsets[majority(self.voter_count()) - 1];
        let is_of_this_epoch = reached > self.epoch_start || (self.commits_old_epochs && reached >= 0);
        if is_of_this_epoch && Some(reached) > self.high_watermark { Some(reached) } else { None }
    }

    /// Returns the preferred successors: the other voters, longest log first (KIP-595).
    pub fn successors(&self) -> Vec<NodeId> {
        let mut voters: Vec<_> = self.end_offsets.iter().map(|(n, end)| (end.unwrap_or(-1), *n)).collect();
        sort_by_key(&mut voters, |(end, n)| (std::cmp::Reverse(*end), *n));
        voters.into_iter().map(|(_, n)| n).collect()
    }

    /// Returns the time of the leader's next timer.
    pub fn next_deadline(&self) -> Option<Instant> {
        let parked = self.fetches.next_deadline();
        let check = earliest(self.changes.next_deadline(), self.check_deadline());
        earliest(earliest(self.append_deadline, self.begin.next_deadline()), earliest(parked, check))
    }

    /// Lists the parked fetches, the check-quorum timeout and the times of the last fetches.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        self.fetches.idle_timers(idle);
        if let Some(check) = &mut self.quorum_check
            && !self.end_offsets.is_empty()
        {
            idle.timer(&mut check.deadline);
        }
        self.progress.idle_timers(idle);
    }

    /// Returns whether call `id` to `peer` is one of this leader's in-flight BeginQuorumEpoch requests.
    pub fn is_waiting_for(&self, id: u64, peer: NodeId) -> bool {
        self.begin.is_waiting_for(id, peer)
    }

    /// Returns a read-only view of the leader's state.
    pub fn status(&self) -> LeaderStatus<'_> {
        LeaderStatus {
            has_started: self.has_started,
            high_watermark: self.high_watermark,
            progress: &self.progress,
        }
    }

    /// Returns the offset that the next appended record will get.
    pub fn next_offset(&self, state: &RaftState) -> Offset {
        state.log.end() + self.queued_records
    }

    /// Queues `records` as one batch and returns the offset that the last one will get. Returns `None` if the
    /// LeaderChange record has not been appended yet.
    pub fn append(&mut self, records: Vec<Bytes>, state: &RaftState, now: Instant) -> Option<Offset> {
        if !self.has_started {
            return None;
        }
        self.queued_records += records.len() as Offset;
        if !records.is_empty() {
            self.queue.push_back(records);
            self.append_deadline.get_or_insert(now + state.timing.append_linger);
        }
        Some(self.next_offset(state) - 1)
    }

    /// Does the leader's pending work: appends and flushes records, advances the high watermark, completes
    /// waiting fetches and voter changes, and sends BeginQuorumEpoch.
    pub fn drive(
        &mut self,
        state: &mut RaftState,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        if !self.has_started {
            self.has_started = true;
            self.epoch = state.quorum.epoch;
            self.epoch_start = state.log.end();
            let voters = state.membership.voters().iter().copied();
            let message = leader_change(state.me, voters, self.granting.iter().copied());
            state.log.append_control(self.epoch, &[message], now, disk, &mut state.held.outbox)?;
        }
        if self.append_deadline.is_some_and(|at| at <= now) {
            self.append_queued(state, now, disk)?;
        }
        if let Some(set) = with_new_directory_ids(self.status(), state) {
            self.append_queued(state, now, disk)?;
            append_voters(set, state, now, disk)?;
        }
        state.log.request_flush(disk);
        self.advance_high_watermark(state, disk)?;
        self.fetches.complete_ready(self.high_watermark, state, now, disk)?;
        for voter in self.begin.due(now) {
            let request = begin_request(&state.cluster_id, voter, state.me, self.epoch);
            let request = with_leader_endpoint(request, state.membership.advertised_address());
            self.begin.sent(voter, state.call(voter, request));
        }
        if let Some(committed) = self.high_watermark {
            self.changes.complete_ready(committed, &mut state.held, now);
        }
        Ok(())
    }

    /// Returns whether the leader's own removal from the voter set is committed (KIP-853).
    pub fn is_removed(&self, state: &RaftState) -> bool {
        let voters_offset = state.membership.sets().latest_offset();
        !state.membership.voters().contains(&state.me)
            && voters_offset.is_some()
            && voters_offset < self.high_watermark
    }

    /// Appends the batches that were queued during the linger time.
    fn append_queued(
        &mut self,
        state: &mut RaftState,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        self.append_deadline = None;
        self.queued_records = 0;
        for records in self.queue.drain(..) {
            state.log.append(state.quorum.epoch, &records, now, disk, &mut state.held.outbox)?;
        }
        Ok(())
    }

    /// Advances the high watermark as far as a majority allows, and delivers the newly committed batches to
    /// the node.
    pub fn advance_high_watermark(
        &mut self,
        state: &mut RaftState,
        disk: &dyn Disk,
    ) -> Result<(), RaftError> {
        // Differs from Kafka: the leader of the quorum counts its own flushed offset towards the high
        // watermark, not its log end offset.
        let own_end = if state.defects.has(Defect::LeaderCountsUnsynced) {
            state.log.end()
        } else {
            state.log.flushed()
        };
        if self.has_started
            && let Some(reached) = self.next_high_watermark(own_end)
        {
            self.high_watermark = Some(reached);
            let voters: Vec<NodeId> = state.membership.voters().iter().copied().collect();
            let view = LeaderView {
                leader_epoch: state.quorum.epoch,
                min_isr: i32::try_from(majority(voters.len())).unwrap_or(i32::MAX),
                isr: voters.clone(),
                maximal_isr: voters,
            };
            state.log.raise_high_watermark(reached, Some(view), &mut state.held.outbox);
        }
        state.deliver_committed(disk)?;
        if !self.is_announced && self.high_watermark.is_some() {
            self.is_announced = true;
            state.held.events.push(RaftEvent::BecameLeader { epoch: self.epoch });
        }
        Ok(())
    }

    /// Handles the completion of a BeginQuorumEpoch request. The request is repeated until the voter fetches
    /// (KIP-595), in case the voter acknowledged it and then forgot the leader or never fetched.
    pub fn on_response(&mut self, voter: NodeId, state: &RaftState, now: Instant) {
        self.begin.retry_at(voter, now + state.timing.fetch_timeout / 2);
    }

    /// Handles a Fetch request from the current epoch: records the replica's progress, then responds or parks
    /// the request.
    pub fn on_fetch(
        &mut self,
        to: ReplyTo,
        fetch: ReplicaFetch,
        state: &mut RaftState,
        now: Instant,
        disk: &dyn Disk,
    ) -> Result<(), RaftError> {
        let is_voter = state.membership.has_voter(fetch.replica, fetch.directory_id);
        if state.defects.has(Defect::FetchOfNonVoterRefused)
            && !is_voter
            && state.membership.sets().was_voter(fetch.replica)
        {
            let refusal = fetch_response(
                FetchOutcome::Refused(ErrorCode::InconsistentVoterSet),
                state.recorded_leadership(),
                None,
            );
            state.held.reply(to, refusal);
            return Ok(());
        }
        if is_voter {
            self.update_check_quorum(fetch.replica, now);
        }
        // A replica's fetch offset is not counted unless its log is a prefix of the leader's.
        let unusable = match state.log.validate_offset_and_epoch(fetch.offset, fetch.last_epoch) {
            FetchValidation::Prefix => None,
            FetchValidation::Diverging(epoch, end_offset) => {
                Some(FetchOutcome::Diverging { epoch, end_offset })
            }
            FetchValidation::Snapshot(id) => Some(FetchOutcome::Snapshot(id)),
            FetchValidation::OutOfRange => Some(FetchOutcome::Refused(ErrorCode::OffsetOutOfRange)),
        };
        if let Some(outcome) = unusable {
            self.fetches.reply(to, &fetch, outcome, self.high_watermark, state);
            return Ok(());
        }
        if is_voter {
            self.record_fetch(fetch.replica, fetch.offset);
        }
        self.progress.record_fetch(fetch.replica, fetch.directory_id, fetch.offset, state.log.end(), now);
        self.advance_high_watermark(state, disk)?;
        self.fetches.complete_or_park(to, fetch, self.high_watermark, state, now, disk)?;
        self.fetches.complete_ready(self.high_watermark, state, now, disk)
    }

    /// Appends a validated voter set change. The new voter set takes effect immediately.
    pub fn change_voters(
        &mut self,
        to: ReplyTo,
        mut proposal: VoterChange,
        state: &mut RaftState,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        // Queued records already have their offsets, so they must be appended first.
        self.append_queued(state, now, disk)?;
        if let Ok(set) = &mut proposal.set {
            add_directory_ids(set, self.status(), state);
        }
        self.changes.begin(to, proposal, state, now, disk)?;
        self.adopt_voters(state.me, state.membership.voters(), now);
        Ok(())
    }

    /// Ends this node's leadership and fails pending fetches and voter changes. `at` is the epoch and leader
    /// that it now knows.
    pub fn step_down(self, at: Leadership, state: &mut RaftState) {
        self.fetches.fail_all(at, &mut state.held);
        self.changes.refuse(&mut state.held);
        if self.is_announced {
            // Not held back until the state is durable: the controller should stop acting as leader as early
            // as possible.
            state.events.push(RaftEvent::Resigned { epoch: self.epoch });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Leadership;
    use super::super::messages::begin_response;
    use super::super::testing::{Harness, calls};
    use super::*;
    use crate::metadata::NotLeader;
    use crate::rpc::{Call, Outgoing};
    use crate::trace::Observation;
    use crate::wire::Request;

    const CHECK_QUORUM_TIMEOUT: Duration = Duration::from_secs(3);

    fn leader_with(voters: i32, epoch_start: Offset, defects: &DefectSet) -> Leader {
        let voters = (1..=voters).map(NodeId).collect();
        Leader::new(
            NodeId(1),
            &voters,
            vec![NodeId(1)],
            epoch_start,
            CHECK_QUORUM_TIMEOUT,
            defects,
            Instant(0),
        )
    }

    fn leader(voters: i32, epoch_start: Offset) -> Leader {
        leader_with(voters, epoch_start, &DefectSet::none())
    }

    #[test]
    fn a_leader_without_fetches_from_a_majority_has_lost_its_quorum() {
        let mut leader = leader(5, 0);
        let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
        leader.update_check_quorum(NodeId(2), at(1));
        leader.update_check_quorum(NodeId(2), at(2));
        leader.update_check_quorum(NodeId(99), at(2));
        assert!(!leader.has_lost_quorum(at(2)) && leader.has_lost_quorum(at(3)));
        leader.update_check_quorum(NodeId(5), at(2));
        assert!(!leader.has_lost_quorum(at(4)) && leader.has_lost_quorum(at(5)));
        assert!(!super::tests::leader(1, 0).has_lost_quorum(at(1_000)), "a single voter is its own majority");
    }

    #[test]
    fn k05_never_runs_check_quorum() {
        let leader = leader_with(3, 0, &DefectSet::of([Defect::NoCheckQuorum]));
        assert!(!leader.has_lost_quorum(Instant::ZERO + CHECK_QUORUM_TIMEOUT * 1_000));
    }

    #[test]
    fn k03_commits_records_of_an_earlier_epoch() {
        let mut leader = leader_with(3, 5, &DefectSet::of([Defect::CommitByCountingOldEpochs]));
        leader.record_fetch(NodeId(2), 4);
        assert_eq!(leader.next_high_watermark(5), Some(4));
    }

    #[test]
    fn k04b_commits_what_the_leader_has_not_synced() {
        for (defects, committed) in [(vec![], 0), (vec![Defect::LeaderCountsUnsynced], 1)] {
            let mut harness = Harness::with_defects(1, defects);
            harness.elect_unsynced();
            harness.fetch_unsynced(2, 1, 1, 1);
            assert_eq!(harness.raft.high_watermark(), committed);
        }
    }

    #[test]
    fn a_leader_without_a_majority_resigns_and_leaves_its_epoch() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        harness.fetch(2, epoch, 1, epoch);
        let fetched_at = harness.now;
        while harness.raft.is_leader() {
            harness.tick();
        }
        assert_eq!(harness.now.saturating_since(fetched_at), Duration::from_secs(3));
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (epoch, None));
        assert!(harness.events.contains(&RaftEvent::Resigned { epoch }));
        while harness.raft.epoch() == epoch {
            harness.tick();
        }
        harness.sync();
        assert_eq!((harness.raft.epoch(), harness.raft.is_leader()), (epoch + 1, false));
    }

    #[test]
    fn begin_quorum_epoch_is_repeated_until_the_voter_fetches() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        let is_begin = |c: &Call| c.to == NodeId(3) && matches!(c.request, Request::BeginQuorumEpoch(_));
        let mut sent = 0;
        for _ in 0..40 {
            for call in std::mem::take(&mut harness.sent).into_iter().filter(is_begin) {
                sent += 1;
                let at = Leadership { epoch, leader: Some(NodeId(1)) };
                harness.result(&call, Ok(begin_response(None, at).into()));
            }
            harness.fetch(2, epoch, 1, epoch);
            harness.tick();
        }
        assert!(sent > 2, "an acknowledgement does not stop BeginQuorumEpoch: {sent} sent");
        harness.fetch(3, epoch, 1, epoch);
        for _ in 0..40 {
            harness.fetch(2, epoch, 1, epoch);
            assert!(!calls(&harness.tick()).iter().any(is_begin));
        }
    }

    #[test]
    fn the_high_watermark_is_what_a_majority_flushed() {
        for (voters, fetched, leader_end, expected) in [
            (1, vec![], 6, Some(6)),
            (3, vec![], 6, None),
            (3, vec![(2, 6)], 6, Some(6)),
            (3, vec![(2, 9), (3, 9)], 6, Some(9)),
            (3, vec![(2, 6), (3, 8)], 9, Some(8)),
            (5, vec![(2, 9), (3, 7)], 8, Some(7)),
            (5, vec![(2, 9)], 9, None),
        ] {
            let mut leader = leader(voters, 5);
            for (voter, offset) in &fetched {
                leader.record_fetch(NodeId(*voter), *offset);
            }
            assert_eq!(
                leader.next_high_watermark(leader_end),
                expected,
                "{voters} voters, {fetched:?}, own {leader_end}"
            );
        }
    }

    #[test]
    fn nothing_is_committed_at_or_below_the_epochs_start() {
        let mut leader = leader(3, 5);
        leader.record_fetch(NodeId(2), 5);
        assert_eq!(leader.next_high_watermark(9), None);
        leader.record_fetch(NodeId(2), 6);
        assert_eq!(leader.next_high_watermark(9), Some(6));
    }

    #[test]
    fn the_high_watermark_never_falls_and_observers_do_not_count() {
        let mut leader = leader(3, 5);
        leader.high_watermark = Some(8);
        leader.record_fetch(NodeId(2), 7);
        leader.record_fetch(NodeId(99), 9);
        assert_eq!(leader.next_high_watermark(9), None);
    }

    #[test]
    fn the_voter_with_the_longest_log_is_the_first_successor() {
        let mut leader = leader(4, 5);
        leader.record_fetch(NodeId(3), 9);
        leader.record_fetch(NodeId(4), 9);
        assert_eq!(leader.successors(), [3, 4, 2].map(NodeId));
    }

    #[test]
    fn leadership_is_announced_only_after_the_first_record_is_committed() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        let announced = |harness: &Harness| harness.events.contains(&RaftEvent::BecameLeader { epoch });
        assert!(!announced(&harness));
        harness.fetch(2, epoch, 1, epoch);
        assert!(announced(&harness));
        let before =
            harness.events.iter().position(|e| matches!(e, RaftEvent::Committed(b) if b.last_offset == 0));
        assert!(before < harness.events.iter().position(|e| *e == RaftEvent::BecameLeader { epoch }));
    }

    #[test]
    fn appends_linger_and_each_is_one_batch_with_the_returned_offset() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        let now = harness.now;
        let value = |v: &'static str| Bytes::from_static(v.as_bytes());
        assert_eq!(harness.raft.append(epoch, vec![value("a"), value("b")], now), Ok(2));
        assert_eq!(harness.raft.append(epoch, vec![value("c")], now), Ok(3));
        assert_eq!(harness.raft.log_end_offset(), 1);
        let events = harness.tick();
        assert_eq!((harness.raft.log_end_offset(), harness.now.saturating_since(now).as_millis()), (4, 25));
        let appended = |o: &&Outgoing| matches!(o, Outgoing::Event(Observation::Appended { .. }));
        assert_eq!(events.iter().filter(appended).count(), 2);
        harness.sync();
        harness.fetch(2, epoch, 4, epoch);
        let committed: Vec<_> = harness
            .events
            .iter()
            .filter_map(
                |e| if let RaftEvent::Committed(batch) = e { Some(batch.records.clone()) } else { None },
            )
            .collect();
        assert_eq!(committed, [vec![], vec![(1, value("a")), (2, value("b"))], vec![(3, value("c"))]]);
    }

    #[test]
    fn only_the_leader_of_the_epoch_appends() {
        let mut harness = Harness::new(1);
        let now = harness.now;
        assert_eq!(
            harness.raft.append(0, vec![Bytes::new()], now),
            Err(NotLeader { epoch: 0, leader: None })
        );
        let epoch = harness.elect();
        let refusal = Err(NotLeader { epoch, leader: Some(NodeId(1)) });
        assert_eq!(harness.raft.append(epoch - 1, vec![Bytes::new()], now), refusal);
        assert!(harness.raft.append(epoch, vec![Bytes::new()], now).is_ok());
    }
}

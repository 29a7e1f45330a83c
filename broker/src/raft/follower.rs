//! The Follower state: fetches from the leader, truncates on divergence, appends, and tracks the high
//! watermark (KIP-595).

use super::RaftError;
use super::fetch_messages::{FetchResult, ReplicaFetch, fetch_request};
use super::response::RaftResponse;
use super::snapshot_fetch::SnapshotDownload;
use super::snapshot_file::{SnapshotContent, SnapshotId};
use super::snapshot_messages::SnapshotChunk;
use super::state::RaftState;
use super::timing::{MAX_FETCH_SIZE_BYTES, MAX_FETCH_WAIT};
use crate::defects::Defect;
use crate::ids::{NodeId, Offset};
use crate::io::Disk;
use crate::log::{AppendError, Batch, batches};
use crate::time::Instant;
use crate::trace::Observation;
use crate::wire::NO_ERROR;

/// A node's fetch loop, with at most one request in flight. It is dropped on a role change, so late responses
/// are ignored.
#[derive(Debug, Clone, Default)]
pub struct Fetcher {
    in_flight: Option<(u64, Offset)>,
    not_before: Instant,
    /// The snapshot being fetched instead of records, if any.
    download: Option<SnapshotDownload>,
    /// A fetched snapshot that is being written to disk. It replaces the log once it is durable.
    pending_install: Option<SnapshotId>,
    /// Whether an observer's fetch goes to a random voter, because its last one to the leader has failed. The one after
    /// that goes to the leader again (`KafkaRaftClient.maybeSendFetchToBestNode`).
    is_discovering: bool,
}

impl Fetcher {
    /// Creates a fetcher that can send its first request immediately.
    pub fn new(now: Instant) -> Self {
        Fetcher { not_before: now, ..Fetcher::default() }
    }

    /// Returns whether call `id` is the in-flight fetch.
    pub fn is_waiting_for(&self, id: u64) -> bool {
        self.in_flight.is_some_and(|(mine, _)| mine == id)
    }

    /// Returns when the next fetch may be sent. Returns `None` while one is in flight, or while a voter (or
    /// potential voter) has unflushed records: its fetch offset asserts that everything below is on disk.
    pub fn ready_at(&self, state: &RaftState) -> Option<Instant> {
        let has_target = state.quorum.leader.is_some() || !state.membership.is_voter();
        let is_flushed = !must_flush(state)
            || state.log.flushed() == state.log.end()
            || state.defects.has(Defect::UnsyncedFetchCounts);
        let is_idle = self.in_flight.is_none() && self.pending_install.is_none();
        if has_target && is_flushed && is_idle { Some(self.not_before) } else { None }
    }

    /// Flushes the log if required, and sends a fetch if one is due.
    pub fn drive(&mut self, state: &mut RaftState, now: Instant, disk: &mut dyn Disk) {
        if must_flush(state) {
            state.log.request_flush(disk);
        }
        if self.ready_at(state).is_none_or(|at| at > now) {
            return;
        }
        let leader = if self.is_discovering { None } else { state.quorum.leader };
        let Some(target) = leader.or_else(|| pick_fetch_target(state)) else { return };
        let id = match &self.download {
            Some(download) => download.request_chunk(target, state),
            None => send_fetch(target, state),
        };
        self.in_flight = Some((id, state.log.end()));
    }

    /// Completes the in-flight fetch and schedules the next after the retry backoff. Returns the log end
    /// offset at the time it was sent.
    pub fn finish(&mut self, state: &RaftState, now: Instant) -> Option<Offset> {
        self.not_before = now + state.timing.retry_backoff;
        self.in_flight.take().map(|(_, offset)| offset)
    }

    /// Applies a Fetch response to the local log. Returns whether the next fetch may be sent immediately,
    /// which is false after an unusable response because it would only be repeated.
    fn apply_fetched(
        &mut self,
        fetched: FetchResult,
        state: &mut RaftState,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<bool, RaftError> {
        if let Some((epoch, end_offset)) = fetched.diverging {
            let was_truncated =
                state.log.truncate_diverging(epoch, end_offset, disk, &mut state.held.outbox)?;
            state.note_truncated();
            return Ok(was_truncated);
        }
        if let Some(id) = fetched.snapshot {
            self.begin_snapshot(id, state, disk)?;
            return Ok(id.epoch <= state.quorum.epoch);
        }
        if !fetched.records.is_empty() {
            // A batch from a future epoch is corrupt or bogus (KAFKA-18723).
            let is_later = |batch: Batch| batch.header.leader_epoch > state.quorum.epoch;
            if batches(fetched.records.clone()).any(|batch| batch.is_ok_and(is_later)) {
                return Ok(false);
            }
            let from = state.log.end();
            let records = fetched.records;
            let appended = state.log.append_fetched(records.clone(), now, disk, &mut state.held.outbox);
            state.note_appended(from, records);
            match appended {
                Ok(()) => {}
                Err(AppendError::Disk(error)) => return Err(error.into()),
                Err(_) => return Ok(false),
            }
        }
        if let Some(high_watermark) = fetched.high_watermark {
            let committed = high_watermark.min(state.log.end());
            state.log.raise_high_watermark(committed, None, &mut state.held.outbox);
        }
        Ok(true)
    }

    /// Starts fetching the snapshot that the leader named, or installs it if it is already on disk. Fails on
    /// a disk error, or if the snapshot ends below the local high watermark.
    fn begin_snapshot(
        &mut self,
        id: SnapshotId,
        state: &mut RaftState,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        state.check_snapshot_end(id.end_offset)?;
        if id.epoch > state.quorum.epoch {
            // A snapshot from a future epoch is corrupt or bogus. Fetch again after the backoff.
            return Ok(());
        }
        let file = state.log.snapshots().read(id, disk)?;
        match file.and_then(|file| SnapshotContent::decode(id, file)) {
            Some(content) => state.install_snapshot(content, disk)?,
            None => self.download = Some(SnapshotDownload::new(id)),
        }
        Ok(())
    }

    /// Handles a received snapshot chunk. Once complete, the snapshot is written, and it replaces the log
    /// when it is durable. Returns whether the next fetch may be sent immediately, which is false if the
    /// snapshot is corrupt or a local snapshot is still being written.
    fn on_snapshot_chunk(
        &mut self,
        chunk: &SnapshotChunk,
        state: &mut RaftState,
        disk: &mut dyn Disk,
    ) -> Result<bool, RaftError> {
        let Some(download) = self.download.take_if(|download| download.is_complete(chunk.size)) else {
            return Ok(true);
        };
        if state.log.snapshots().is_writing() {
            return Ok(false);
        }
        let Some(content) = download.content() else {
            return Ok(false);
        };
        self.pending_install = Some(content.id());
        state.log.write_snapshot(&content, disk, &mut state.held.outbox)?;
        Ok(true)
    }

    /// Handles a snapshot becoming durable. Returns whether it is the one fetched from the leader, which must
    /// now replace the log.
    pub fn take_pending_install(&mut self, id: SnapshotId) -> bool {
        self.pending_install.take_if(|pending| *pending == id).is_some()
    }
}

/// Returns whether this node must flush the records it fetches. A broker without the controller role flushes
/// only on shutdown.
fn must_flush(state: &RaftState) -> bool {
    state.membership.is_controller() || state.shutdown_deadline.is_some()
}

/// Picks a random node to fetch from: another voter, or a leader that this node does not yet know as a voter
/// and otherwise could never rediscover (KAFKA-19354).
fn pick_fetch_target(state: &mut RaftState) -> Option<NodeId> {
    let non_voter_leader = state.quorum.leader.filter(|leader| !state.membership.voters().contains(leader));
    let candidates = state.membership.voters().iter().copied().chain(non_voter_leader);
    let others: Vec<NodeId> = candidates.filter(|n| *n != state.me).collect();
    state.timing.pick(&others)
}

/// Sends a Fetch request to `target` and returns the call id.
fn send_fetch(target: NodeId, state: &mut RaftState) -> u64 {
    let fetch = ReplicaFetch {
        replica: state.me,
        directory_id: state.directory_id,
        epoch: state.quorum.epoch,
        offset: state.log.end(),
        last_epoch: state.log.last_epoch(),
        high_watermark: Some(state.log.high_watermark()),
        max_wait: MAX_FETCH_WAIT,
        max_bytes: MAX_FETCH_SIZE_BYTES,
    };
    let id = state.call(target, fetch_request(&state.cluster_id, &fetch));
    if state.membership.is_voter() {
        state.held.emit(Observation::QuorumFetched { epoch: fetch.epoch, offset: fetch.offset });
    }
    id
}

/// The state of a node that follows the known leader of its epoch.
#[derive(Debug, Clone)]
pub struct Follower {
    /// The time at which the fetch timeout expires, unless a fetch succeeds first.
    pub fetch_deadline: Instant,
    /// Whether a fetch from the leader has succeeded in this epoch. If so, this node considers the leader
    /// alive.
    pub has_fetched: bool,
    /// The state of this node's Fetch requests to the quorum leader.
    pub fetcher: Fetcher,
}

impl Follower {
    /// Handles the response to the in-flight fetch, if it comes from the leader.
    ///
    /// # Errors
    ///
    /// Fails on a disk error, or if the response contradicts committed records.
    pub fn on_response(
        &mut self,
        from: NodeId,
        response: Option<RaftResponse>,
        state: &mut RaftState,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        let fetch_offset = self.fetcher.finish(state, now);
        let was_discovering = std::mem::take(&mut self.fetcher.is_discovering);
        let is_of_this_epoch = |response: &RaftResponse| {
            response.head().leadership.is_none_or(|reported| reported.epoch == state.quorum.epoch)
        };
        let is_from_leader = state.quorum.leader == Some(from);
        let response = if is_from_leader { response.filter(is_of_this_epoch) } else { None };
        let fetch_now = match response {
            Some(RaftResponse::Fetch(fetched))
                if fetched.head.error == NO_ERROR && fetch_offset == Some(state.log.end()) =>
            {
                self.has_fetched = true;
                let fetch_now = self.fetcher.apply_fetched(fetched, state, now, disk)?;
                state.deliver_committed(disk)?;
                fetch_now
            }
            Some(RaftResponse::FetchSnapshot(head, chunk)) => {
                let download = if head.error == NO_ERROR { self.fetcher.download.as_mut() } else { None };
                if !download.is_some_and(|download| download.append_chunk(&chunk)) {
                    // The leader has another snapshot by now, or the chunk is invalid. Fall back to a normal
                    // fetch.
                    self.fetcher.download = None;
                    return Ok(());
                }
                self.fetcher.on_snapshot_chunk(&chunk, state, disk)?
            }
            _ => {
                // Static voters are their own bootstrap servers, so the leader that was just picked is not tried again.
                let has_picked_leader = is_from_leader && state.membership.is_static();
                self.fetcher.is_discovering =
                    (!was_discovering || has_picked_leader) && !state.membership.is_voter();
                return Ok(());
            }
        };
        self.fetch_deadline = now + state.timing.fetch_timeout;
        if fetch_now {
            self.fetcher.not_before = now;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::RaftEvent;
    use super::super::fetch_messages::{FetchOutcome, read_fetch_request};
    use super::super::messages::begin_request;
    use super::super::testing::{Harness, TWO, batch, calls};
    use super::*;
    use crate::rpc::{Call, CallError, Outgoing};
    use crate::time::Duration;
    use crate::trace::Observation;
    use crate::wire::{ErrorCode, Request};

    /// Returns a follower of node 2 in epoch 5, and its in-flight fetch.
    fn follower() -> (Harness, Call) {
        let mut harness = Harness::new(1);
        harness.send(begin_request("c", NodeId(1), TWO, 5));
        let fetch = calls(&harness.sync()).pop().unwrap();
        (harness, fetch)
    }

    fn offset(call: &Call) -> Offset {
        let Request::Fetch(request) = &call.request else { panic!("{call:?}") };
        read_fetch_request(request).unwrap().offset
    }

    #[test]
    fn a_voter_flushes_fetched_records_before_the_next_fetch() {
        let (mut harness, fetch) = follower();
        assert_eq!((fetch.to, offset(&fetch)), (TWO, 0));
        let list = harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 5)), Some(0));
        assert!(calls(&list).is_empty());
        assert_eq!(harness.raft.log_end_offset(), 1);
        let next = calls(&harness.sync());
        assert_eq!(next.iter().map(offset).collect::<Vec<_>>(), [1]);
    }

    #[test]
    fn the_high_watermark_is_learned_and_committed_batches_are_delivered_once() {
        let (mut harness, fetch) = follower();
        harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 5)), Some(9));
        assert_eq!(harness.raft.high_watermark(), 1, "not beyond the own end");
        let committed = |harness: &Harness| {
            harness.events.iter().filter(|e| matches!(e, RaftEvent::Committed(_))).count()
        };
        assert_eq!(committed(&harness), 1);
        let fetch = calls(&harness.sync()).pop().unwrap();
        harness.fetched(&fetch, 5, FetchOutcome::Records(Default::default()), Some(0));
        assert_eq!((harness.raft.high_watermark(), committed(&harness)), (1, 1));
    }

    #[test]
    fn a_diverging_log_is_truncated_but_never_below_the_high_watermark() {
        let (mut harness, fetch) = follower();
        let records = [batch(0, 3), batch(1, 4)].concat();
        harness.fetched(&fetch, 5, FetchOutcome::Records(records.into()), Some(1));
        let fetch = calls(&harness.sync()).pop().unwrap();
        let list = harness.fetched(&fetch, 5, FetchOutcome::Diverging { epoch: 3, end_offset: 1 }, Some(1));
        assert_eq!(harness.raft.log_end_offset(), 1);
        let fetch = calls(&list).pop().expect("the remaining log is flushed, so the next fetch is sent");
        let list = harness.fetched(&fetch, 5, FetchOutcome::Diverging { epoch: 2, end_offset: 0 }, Some(1));
        assert!(
            matches!(&list[..], [.., Outgoing::Halt { reason }] if reason.to_string().contains("high watermark")),
            "{list:?}"
        );
    }

    #[test]
    fn a_node_reports_its_log_changes_before_it_halts() {
        let (mut harness, fetch) = follower();
        harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 5)), Some(0));
        let fetch = calls(&harness.sync()).pop().unwrap();
        let file = harness.disk.list("__cluster_metadata-0").into_iter().find(|name| name.ends_with(".log"));
        const MAGIC: u64 = 16;
        assert!(harness.disk.corrupt_byte(&format!("__cluster_metadata-0/{}", file.unwrap()), MAGIC));
        let list = harness.fetched(&fetch, 5, FetchOutcome::Records(batch(1, 5)), Some(2));
        assert!(
            matches!(&list[..], [Outgoing::Event(Observation::Appended { .. }), .., Outgoing::Halt { .. }]),
            "{list:?}"
        );
    }

    #[test]
    fn records_that_do_not_fit_change_nothing() {
        let (mut harness, fetch) = follower();
        harness.fetched(&fetch, 5, FetchOutcome::Records(batch(7, 5)), Some(8));
        assert_eq!((harness.raft.log_end_offset(), harness.raft.high_watermark()), (0, 0));
        let fetch = calls(&harness.tick()).pop().unwrap();
        harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 6)), Some(1));
        assert_eq!(harness.raft.log_end_offset(), 0, "a batch from a future epoch is rejected");
        let fetch = calls(&harness.tick()).pop().unwrap();
        let mut torn = batch(0, 5).to_vec();
        torn[30] ^= 1;
        harness.fetched(&fetch, 5, FetchOutcome::Records(torn.into()), Some(1));
        assert_eq!(harness.raft.log_end_offset(), 0);
    }

    #[test]
    fn an_unexpected_response_is_ignored() {
        let (mut harness, fetch) = follower();
        let stranger = Call { id: 4711, ..fetch.clone() };
        assert!(harness.fetched(&stranger, 9, FetchOutcome::Records(batch(0, 9)), Some(1)).is_empty());
        harness.result(&fetch, Err(CallError::TimedOut));
        harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 5)), Some(1));
        assert_eq!((harness.raft.epoch(), harness.raft.log_end_offset()), (5, 0));
    }

    #[test]
    fn a_higher_epoch_in_a_response_is_adopted_and_its_records_are_dropped() {
        let (mut harness, fetch) = follower();
        harness.fetched(&fetch, 6, FetchOutcome::Records(batch(0, 6)), Some(1));
        harness.sync();
        assert_eq!(
            (harness.raft.epoch(), harness.raft.leader(), harness.raft.log_end_offset()),
            (6, Some(TWO), 0)
        );
    }

    #[test]
    fn a_second_leader_of_the_epoch_halts_the_node() {
        let (mut harness, fetch) = follower();
        let at = super::super::Leadership { epoch: 5, leader: Some(NodeId(3)) };
        let response = FetchOutcome::Refused(ErrorCode::NotLeaderOrFollower);
        let list = harness
            .result(&fetch, Ok(super::super::fetch_messages::fetch_response(response, at, None).into()));
        assert!(
            matches!(&list[..], [Outgoing::Halt { reason }] if reason.to_string().contains("two leaders")),
            "{list:?}"
        );
        assert_eq!(harness.raft.next_deadline(), None);
    }

    #[test]
    fn a_voter_that_loses_its_leader_starts_a_pre_vote() {
        let (mut harness, _) = follower();
        let began = harness.now;
        let sent = calls(&harness.tick());
        assert_eq!(harness.now.saturating_since(began), Duration::from_secs(2));
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (5, Some(TWO)));
        assert_eq!(sent.len(), 2);
    }

    #[test]
    fn a_voter_reports_its_fetch_offset() {
        let (mut harness, fetch) = follower();
        harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 5)), Some(0));
        let outputs = harness.sync();
        let fetched =
            |o: &Outgoing| matches!(o, Outgoing::Event(Observation::QuorumFetched { epoch: 5, offset: 1 }));
        assert!(outputs.iter().any(fetched), "{outputs:?}");
    }

    #[test]
    fn k04_fetches_again_before_flushing() {
        let mut harness = Harness::with_defects(1, [Defect::UnsyncedFetchCounts]);
        harness.send(begin_request("c", NodeId(1), TWO, 5));
        let fetch = calls(&harness.sync()).pop().unwrap();
        let list = harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 5)), Some(0));
        assert_eq!(calls(&list).iter().map(offset).collect::<Vec<_>>(), [1], "nothing of it is synced");
    }

    #[test]
    fn an_observer_looks_for_the_leader_and_never_becomes_a_candidate() {
        let mut harness = Harness::unsynced(4);
        let sent = calls(&harness.sync()).pop().unwrap();
        let at = super::super::Leadership { epoch: 5, leader: Some(TWO) };
        let response = FetchOutcome::Refused(ErrorCode::FencedLeaderEpoch);
        harness.result(&sent, Ok(super::super::fetch_messages::fetch_response(response, at, None).into()));
        let fetch = calls(&harness.sync()).pop().unwrap();
        assert_eq!(fetch.to, TWO);
        assert_eq!(calls(&harness.tick()).len(), 0, "the fetch is still in flight");
        harness.result(&fetch, Err(crate::rpc::CallError::TimedOut));
        assert_eq!(calls(&harness.tick()).len(), 1, "the observer tries any voter");
        assert_eq!(harness.raft.epoch(), 5);
    }

    #[test]
    fn an_observer_returns_to_a_leader_that_it_does_not_know_as_a_voter() {
        let mut harness = Harness::unsynced(4);
        let leader = NodeId(9);
        let at = super::super::Leadership { epoch: 5, leader: Some(leader) };
        let refuses = || {
            let response = FetchOutcome::Refused(ErrorCode::NotLeaderOrFollower);
            Ok(super::super::fetch_messages::fetch_response(response, at, None).into())
        };
        let sent = calls(&harness.sync()).pop().unwrap();
        harness.result(&sent, refuses());
        let first = calls(&harness.sync()).pop().unwrap();
        assert_eq!(first.to, leader);
        harness.result(&first, Err(crate::rpc::CallError::TimedOut));
        let mut sent = Vec::new();
        for _ in 0..40 {
            for call in calls(&harness.tick()) {
                sent.push(call.to);
                harness.result(&call, refuses());
            }
        }
        let timed_out = sent
            .iter()
            .position(|to| *to != leader)
            .expect("a Fetch is sent to a voter to discover the leader");
        assert!(sent[timed_out..].contains(&leader), "{sent:?}");
    }
}

//! The Raft state machine's public interface: routes inputs to the current role, and holds back outputs until
//! the state they depend on is durable.

use std::collections::VecDeque;

use bytes::Bytes;

use super::directory::Directory;
use super::fetch_messages::read_endpoints;
use super::follower::Fetcher;
use super::leader::Leader;
use super::messages::read_vote_endpoints;
use super::metadata_log::{MetadataLog, SyncOutcome};
use super::quorum_state::{QuorumState, QuorumStateFile};
use super::response::RaftResponse;
use super::roles::Role;
use super::snapshot_file::SnapshotContent;
use super::state::RaftState;
use super::voter_changes::VoterChange;
use super::{Leadership, RaftError, RaftEvent, describe, leader_fetch, voting};
use crate::collections::VecMap;
use crate::config::NodeConfig;
use crate::defects::Defect;
use crate::idle::IdleTimers;
use crate::ids::{LeaderEpoch, NodeId, Offset};
use crate::io::{Address, Disk, DiskError, ExitReason, SyncToken};
use crate::metadata::{MetadataSnapshot, NotLeader};
use crate::rpc::{CallResult, Outbox, Outgoing, ReplyTo};
use crate::time::{Duration, Instant, earliest};
use crate::trace::Observation;
use crate::wire::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use crate::wire::{Request, Response};

/// How long a node that is shutting down waits for another leader to be elected
/// (`KafkaRaftManager.shutdown`).
pub(super) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// An input that is queued while the quorum state is being persisted.
#[derive(Debug)]
enum QueuedInput {
    Request(ReplyTo, Request),
    Result(u64, NodeId, CallResult),
}

/// One node's Raft state machine for the metadata quorum. See the module documentation for the design.
#[derive(Debug)]
pub struct Raft {
    role: Role,
    pub(super) state: RaftState,
    directory: Directory,
    file: QuorumStateFile,
    /// The epoch and leader last reported to the node.
    reported_leadership: Leadership,
    inbox: VecDeque<QueuedInput>,
    halted: bool,
}

impl Raft {
    /// Boots from the state on disk. A node is a voter if it has the controller role and is in the voter set,
    /// and an observer otherwise. `seed` seeds its randomized election timeouts.
    ///
    /// # Errors
    ///
    /// Fails if no voters are configured, if `quorum-state` is corrupt, or on a disk error.
    pub fn boot(
        config: &NodeConfig,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<Raft, RaftError> {
        if config.voters.is_empty() {
            return Err(RaftError::NoVoters);
        }
        let (file, recorded) = QuorumStateFile::open(disk)?;
        let (log, snapshot) = MetadataLog::open(config, now, disk, out)?;
        let directory = Directory::open(seed, disk)?;
        let mut raft = Raft {
            role: Role::Unattached { election_deadline: None, fetcher: Fetcher::default() },
            state: RaftState::open(config, seed, directory.id, log, snapshot, now, disk)?,
            directory,
            file,
            reported_leadership: Leadership { epoch: -1, leader: None },
            inbox: VecDeque::new(),
            halted: false,
        };
        raft.role.enter_boot_role(recorded, &mut raft.state, now);
        raft.drive_until_idle(now, disk, out)?;
        Ok(raft)
    }

    /// Handles a Raft request: Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch for the metadata log,
    /// FetchSnapshot, or a voter change. Any other request closes its connection.
    pub fn handle_request(
        &mut self,
        to: ReplyTo,
        request: Request,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        self.inbox.push_back(QueuedInput::Request(to, request));
        self.finish_input(Ok(()), now, disk, out);
    }

    /// Handles the result of a call made as [`crate::rpc::Caller::Raft`]. A result that is no longer awaited
    /// is ignored.
    pub fn handle_result(
        &mut self,
        id: u64,
        from: NodeId,
        result: CallResult,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        self.inbox.push_back(QueuedInput::Result(id, from, result));
        self.finish_input(Ok(()), now, disk, out);
    }

    /// Handles a completed disk sync. Returns `false` if the token does not belong to Raft. A failed sync
    /// halts the node: what is durable is then unknown, and a retry could falsely report success.
    pub fn handle_synced(
        &mut self,
        token: SyncToken,
        result: &Result<(), DiskError>,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> bool {
        let outcome = if let Some(written) = self.file.on_synced(token, result) {
            written.map_err(RaftError::from).map(|state| {
                let QuorumState { epoch, voted_for, leader } = state;
                out.emit(Observation::QuorumStatePersisted { epoch, voted_for, leader });
            })
        } else if self.directory.on_synced(token) {
            result.clone().map_err(RaftError::from)
        } else {
            match self.state.log.on_synced(token, result, disk, out) {
                Ok(SyncOutcome::Unrelated) => return false,
                Ok(SyncOutcome::Log) => self
                    .role
                    .leader_mut()
                    .map_or(Ok(()), |leader| leader.advance_high_watermark(&mut self.state, disk)),
                Ok(SyncOutcome::Snapshot(content)) => self.on_snapshot_durable(content, disk),
                Err(error) => Err(error),
            }
        };
        self.finish_input(outcome, now, disk, out);
        true
    }

    /// Runs the timers that are due.
    pub fn handle_timer(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if !(self.halted || self.waits_for_disk()) {
            self.role.on_timer(&mut self.state, now);
            self.finish_input(Ok(()), now, disk, out);
        }
    }

    /// Returns when [`Raft::handle_timer`] must next be called. Returns `None` while the quorum state is
    /// being synced.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.halted || self.waits_for_disk() {
            return None;
        }
        let has_duties = matches!(self.role, Role::Leader(_) | Role::Resigned(_));
        let role = if self.state.shutdown_deadline.is_none() || has_duties {
            self.role.next_deadline()
        } else {
            None
        };
        let fetch = self.role.fetcher().and_then(|fetcher| fetcher.ready_at(&self.state));
        earliest(earliest(role, self.state.shutdown_deadline), fetch)
    }

    /// Lists the timers of the fetches between the leader and its followers.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        match &mut self.role {
            Role::Leader(leader) => leader.idle_timers(idle),
            Role::Follower(follower) => idle.timer(&mut follower.fetch_deadline),
            _ => idle.prevent_if(true),
        }
    }

    /// Removes and returns the events since the last call, in order.
    pub fn take_events(&mut self) -> Vec<RaftEvent> {
        std::mem::take(&mut self.state.events)
    }

    /// Queues `records` as one atomic batch and returns the offset that the last one will get. They are
    /// written by the first timer after `controller.quorum.append.linger.ms`.
    ///
    /// # Errors
    ///
    /// Fails if this node is not, or is no longer, the leader of `epoch`.
    pub fn append(
        &mut self,
        epoch: LeaderEpoch,
        records: Vec<Bytes>,
        now: Instant,
    ) -> Result<Offset, NotLeader> {
        let refusal = NotLeader { epoch: self.epoch(), leader: self.leader() };
        if epoch != refusal.epoch || self.halted {
            return Err(refusal);
        }
        let leader = self.role.leader_mut();
        leader.and_then(|leader| leader.append(records, &self.state, now)).ok_or(refusal)
    }

    /// Returns the offset that the next appended record will get, or `None` if this node is not the leader.
    pub fn next_offset(&self) -> Option<Offset> {
        self.role.leader().map(|leader| leader.next_offset(&self.state))
    }

    /// Returns the level of `kraft.version` (KIP-853).
    pub fn kraft_version(&self) -> i16 {
        i16::from(self.state.membership.is_dynamic())
    }

    /// Makes the leader record the voters with their directory ids, unless `validate_only`. Returns `false` if it
    /// does not know those of all voters. Source: `LeaderState.maybeAppendUpgradedKRaftVersion`.
    pub fn make_quorum_dynamic(&mut self, validate_only: bool) -> bool {
        let Some(leader) = self.role.leader() else { return false };
        let mut voters = self.state.membership.sets().latest().clone();
        super::voter_changes::add_directory_ids(&mut voters, leader.status(), &self.state);
        let is_possible = voters.values().all(|voter| !voter.directory_id.is_nil());
        if is_possible && !validate_only {
            self.state.membership.make_dynamic();
        }
        is_possible
    }

    /// Returns whether a snapshot is due. Called after each committed batch is applied.
    pub fn is_snapshot_due(&self, now: Instant) -> bool {
        self.state.snapshot_policy.is_due(now) && !self.halted && !self.state.log.snapshots().is_writing()
    }

    /// Writes a snapshot of the metadata. Does nothing if it is not newer than the latest snapshot, or
    /// extends beyond this node's high watermark.
    pub fn write_snapshot(
        &mut self,
        metadata: MetadataSnapshot,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let latest = self.state.log.snapshots().latest().map_or(0, |id| id.end_offset);
        let is_committed = metadata.end_offset <= self.state.log.high_watermark();
        if self.halted
            || self.state.log.snapshots().is_writing()
            || metadata.end_offset <= latest
            || !is_committed
        {
            return;
        }
        self.state.snapshot_policy.reset(now);
        let voters = self.state.membership.sets().at(metadata.end_offset).cloned();
        let written = self.state.log.write_snapshot(
            &SnapshotContent { metadata, voters },
            disk,
            &mut self.state.held.outbox,
        );
        self.finish_input(written, now, disk, out);
    }

    /// Resigns gracefully, sending the voters EndQuorumEpoch with the preferred successors. Does nothing if
    /// this node is not the leader.
    pub fn resign(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if !self.halted {
            self.role.resign_leadership(&mut self.state, now);
            self.finish_input(Ok(()), now, disk, out);
        }
    }

    /// Starts a graceful shutdown: a leader resigns, the node no longer starts elections, and the log is
    /// flushed. This is the only time that an observer flushes (`KafkaRaftClient.close`). See
    /// [`Raft::is_shut_down`].
    pub fn shut_down(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if self.state.shutdown_deadline.is_none() {
            self.state.shutdown_deadline = Some(now + SHUTDOWN_TIMEOUT);
            self.resign(now, disk, out);
        }
    }

    /// Returns whether a graceful shutdown is complete or has timed out. The log must be flushed, and a voter
    /// also waits for another leader so that it can vote in the election.
    pub fn is_shut_down(&self, now: Instant) -> bool {
        let Some(deadline) = self.state.shutdown_deadline else { return false };
        let others_vote = self.state.membership.voters().iter().any(|voter| *voter != self.state.me);
        let has_other_leader = self.leader().is_some_and(|leader| leader != self.state.me);
        let is_needed = self.state.membership.is_voter() && others_vote && !has_other_leader;
        deadline <= now || self.halted || !is_needed && self.state.log.flushed() == self.state.log.end()
    }

    /// Returns the leader of the current epoch, if known. Returns `None` on a node that has resigned.
    pub fn leader(&self) -> Option<NodeId> {
        self.role.leadership(&self.state).leader
    }

    /// Returns the current quorum epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        self.state.quorum.epoch
    }

    /// Returns whether this node is the quorum leader. It may not yet know how much of its log is committed:
    /// see [`RaftEvent::BecameLeader`].
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns this node's high watermark, below which all records are known to be committed.
    pub fn high_watermark(&self) -> Offset {
        self.state.log.high_watermark()
    }

    /// Returns the log end offset of this node's metadata log.
    pub fn log_end_offset(&self) -> Offset {
        self.state.log.end()
    }

    /// Returns the address of a node's controller listener, if known.
    pub fn address_of(&self, id: NodeId) -> Option<&Address> {
        self.state.membership.address_of(id)
    }

    /// Builds the DescribeQuorum response. `endpoints` are the voters' controller listeners.
    pub fn describe_quorum(
        &self,
        request: &DescribeQuorumRequest,
        endpoints: &VecMap<NodeId, Address>,
        now: Instant,
    ) -> DescribeQuorumResponse {
        describe::describe_quorum(
            request,
            endpoints,
            self.role.leader().map(Leader::status),
            &self.state,
            now,
        )
    }

    /// Returns whether outputs are held back until the quorum state is durable. A node must not forget in a
    /// crash what it has sent.
    fn waits_for_disk(&self) -> bool {
        // Messages also carry the directory id (KIP-853), so it must be durable too.
        let is_id_unsynced = self.directory.is_writing();
        is_id_unsynced || self.file.is_writing() && !self.state.defects.has(Defect::VoteNotDurable)
    }

    /// Finishes the handling of every input: halts the node on an error, and otherwise runs the state machine
    /// until it is idle or must wait for the disk.
    fn finish_input(
        &mut self,
        outcome: Result<(), RaftError>,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        if self.halted {
            self.inbox.clear();
            return;
        }
        if let Err(error) = outcome.and_then(|()| self.drive_until_idle(now, disk, out)) {
            self.halted = true;
            self.emit_log_events(out);
            out.halt(ExitReason::failed("metadata quorum", error));
        }
    }

    fn drive_until_idle(
        &mut self,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), RaftError> {
        loop {
            if self.file.needs(&self.state.quorum) {
                self.file.write(self.state.quorum, disk)?;
            }
            if self.waits_for_disk() {
                self.emit_log_events(out);
                return Ok(());
            }
            self.release(out);
            self.role.drive(&mut self.state, now, disk)?;
            if self.file.needs(&self.state.quorum) {
                continue;
            }
            self.release(out);
            match self.inbox.pop_front() {
                Some(QueuedInput::Request(to, request)) => self.on_request(to, request, now, disk)?,
                Some(QueuedInput::Result(id, from, result)) => self.on_result(id, from, result, now, disk)?,
                None => return Ok(()),
            }
        }
    }

    /// Emits the held events that describe changes to the log. These changes have already happened, and the
    /// node may stop before the other held outputs are released.
    fn emit_log_events(&mut self, out: &mut Outbox) {
        let is_log_event = |outgoing: &Outgoing| {
            matches!(
                outgoing,
                Outgoing::Event(
                    Observation::Appended { .. }
                        | Observation::Truncated { .. }
                        | Observation::LogStartAdvanced { .. }
                        | Observation::ProducerStates { .. }
                        | Observation::Flushed { .. }
                        | Observation::SnapshotWritten { .. }
                        | Observation::SnapshotLoaded { .. }
                )
            )
        };
        let (log_events, still_held) =
            std::mem::take(&mut self.state.held.outbox.list).into_iter().partition(is_log_event);
        self.state.held.outbox.list = still_held;
        let log_events: Vec<Outgoing> = log_events;
        out.list.extend(log_events);
    }

    /// Releases the held outputs and events, now that the state they depend on is durable.
    fn release(&mut self, out: &mut Outbox) {
        out.list.append(&mut self.state.held.outbox.list);
        let leadership = self.role.leadership(&self.state);
        if leadership != self.reported_leadership {
            self.reported_leadership = leadership;
            self.state
                .events
                .push(RaftEvent::LeaderChanged { leader: leadership.leader, epoch: leadership.epoch });
        }
        self.state.events.append(&mut self.state.held.events);
    }

    fn on_request(
        &mut self,
        to: ReplyTo,
        request: Request,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        let Raft { role, state, .. } = self;
        let at = role.leadership(state);
        let leader_status = role.leader().map(Leader::status);
        let response: Response = match request {
            Request::Vote(request) => voting::on_vote_request(&request, role, state, now).into(),
            Request::BeginQuorumEpoch(request) => {
                voting::on_begin_request(&request, role, state, now)?.into()
            }
            Request::EndQuorumEpoch(request) => voting::on_end_request(&request, role, state, now)?.into(),
            Request::Fetch(request) => match leader_fetch::validate_fetch(&request, at, state) {
                Ok(fetch) => {
                    return role
                        .leader_mut()
                        .map_or(Ok(()), |leader| leader.on_fetch(to, fetch, state, now, disk));
                }
                Err(refusal) => (*refusal).into(),
            },
            Request::FetchSnapshot(request) => {
                let (response, served) = leader_fetch::handle_fetch_snapshot(&request, at, state, disk)?;
                if let Some((leader, replica)) = role.leader_mut().zip(served) {
                    leader.update_check_quorum(replica, now);
                }
                response.into()
            }
            Request::AddRaftVoter(request) => {
                let proposal = VoterChange::add(&request, leader_status, state, now);
                return self.change_voters(to, proposal, now, disk);
            }
            Request::RemoveRaftVoter(request) => {
                let proposal = VoterChange::remove(&request, leader_status, state);
                return self.change_voters(to, proposal, now, disk);
            }
            Request::UpdateRaftVoter(request) => {
                let proposal = VoterChange::update(&request, leader_status, state);
                return self.change_voters(to, proposal, now, disk);
            }
            _ => {
                state.held.outbox.list.push(Outgoing::Disconnect { to });
                return Ok(());
            }
        };
        state.held.reply(to, response);
        Ok(())
    }

    fn change_voters(
        &mut self,
        to: ReplyTo,
        proposal: VoterChange,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        let accepting_leader = if proposal.set.is_ok() { self.role.leader_mut() } else { None };
        match accepting_leader {
            Some(leader) => leader.change_voters(to, proposal, &mut self.state, now, disk)?,
            None => proposal.refuse(to, &mut self.state.held),
        }
        Ok(())
    }

    fn on_result(
        &mut self,
        id: u64,
        from: NodeId,
        result: CallResult,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        if !self.role.is_waiting_for(id, from) {
            return Ok(());
        }
        match &result {
            Ok(Response::Fetch(response)) => self.state.membership.learn_addresses(read_endpoints(response)),
            Ok(Response::Vote(response)) => {
                self.state.membership.learn_addresses(read_vote_endpoints(response))
            }
            _ => {}
        }
        let parsed = result.ok().as_ref().and_then(RaftResponse::read);
        self.role.on_response(from, parsed, &mut self.state, now, disk)
    }

    /// Handles a snapshot becoming durable: installs it in place of the log if it was fetched from the
    /// leader, and deletes log data that is no longer needed.
    fn on_snapshot_durable(
        &mut self,
        content: SnapshotContent,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        let MetadataSnapshot { end_offset: offset, epoch, .. } = content.metadata;
        let digest = content.metadata.digest();
        self.state.held.emit(Observation::SnapshotWritten { offset, epoch, digest });
        if let Role::Follower(follower) = &mut self.role
            && follower.fetcher.take_pending_install(content.id())
        {
            self.state.install_snapshot(content, disk)?;
        }
        self.state.log.clean_up(disk, &mut self.state.held.outbox)
    }
}

#[cfg(test)]
mod tests {
    use super::super::QUORUM_STATE_PATH;
    use super::super::messages::{Candidacy, vote_request};
    use super::super::testing::{Harness, TWO, calls, config};
    use super::*;
    use crate::disk::MemoryDisk;
    use crate::wire::messages::MetadataRequest;
    use bytes::Bytes;

    #[test]
    fn vote_requests_leave_only_when_the_own_vote_is_durable() {
        let mut harness = Harness::new(1);
        let requests = calls(&harness.tick());
        assert!(calls(&harness.voted(&requests[0], 0, true)).is_empty());
        assert_eq!(calls(&harness.sync()).iter().map(|c| c.to).collect::<Vec<_>>(), [NodeId(2), NodeId(3)]);
    }

    #[test]
    fn k01_votes_before_the_vote_is_on_the_disk() {
        for (defects, responses) in [(vec![], 0), (vec![Defect::VoteNotDurable], 1)] {
            let mut harness = Harness::with_defects(1, defects);
            let candidacy =
                Candidacy { candidate: TWO, epoch: 5, last_epoch: 0, end_offset: 0, pre_vote: false };
            let list = harness.send(vote_request("c", NodeId(1), &candidacy));
            let replies = list.iter().filter(|o| matches!(o, Outgoing::Reply { .. }));
            assert_eq!(replies.count(), responses);
        }
    }

    #[test]
    fn a_failed_sync_halts_the_node() {
        let mut harness = Harness::new(1);
        let requests = calls(&harness.tick());
        harness.voted(&requests[0], 0, true);
        let token = harness.disk.pending_syncs()[0];
        let mut out = Outbox::default();
        let failed = Err(DiskError::Io("disk".into()));
        assert!(harness.raft.handle_synced(token, &failed, harness.now, &mut harness.disk, &mut out));
        assert!(matches!(&out.list[..], [Outgoing::Halt { .. }]), "{:?}", out.list);
        assert!(harness.send(MetadataRequest::default()).is_empty());
    }

    #[test]
    fn a_non_raft_request_closes_its_connection() {
        let mut harness = Harness::new(1);
        assert!(matches!(&harness.send(MetadataRequest::default())[..], [Outgoing::Disconnect { .. }]));
    }

    #[test]
    fn a_boot_without_voters_or_with_a_damaged_file_is_refused() {
        let boot = |config: &NodeConfig, disk: &mut MemoryDisk| {
            Raft::boot(config, 1, Instant::ZERO, disk, &mut Outbox::default()).map(|_| ())
        };
        let lonely = NodeConfig { voters: Default::default(), ..config(1) };
        assert_eq!(boot(&lonely, &mut MemoryDisk::new()), Err(RaftError::NoVoters));
        let mut disk = MemoryDisk::new();
        disk.replace(QUORUM_STATE_PATH, Bytes::from_static(b"?")).unwrap();
        assert_eq!(boot(&config(1), &mut disk), Err(RaftError::CorruptQuorumState));
    }
}

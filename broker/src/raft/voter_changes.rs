//! Voter set changes, one voter at a time: AddRaftVoter, RemoveRaftVoter, UpdateRaftVoter (KIP-853).
//!
//! A change is a record that takes effect as soon as it is appended. Two rules make this safe: the leader has
//! committed a record in its own epoch, and the previous change is committed. Every majority of the old
//! voters then overlaps every majority of the new ones (Ongaro, raft-dev 2015).
//!
//! Differs from Kafka: a voter change that would have to wait fails immediately with REQUEST_TIMED_OUT, and the
//! operator retries.
//!
//! Differs from Kafka: a new voter is not queried for its versions.
//!
//! Differs from Kafka: the response to AddRaftVoter always waits until the change is committed, even if
//! `ack_when_committed` is false.

use super::RaftError;
use super::control_records::ControlRecord;
use super::describe::LeaderStatus;
use super::state::{HeldOutputs, RaftState};
use super::voters::{Voter, VoterSet};
use crate::defects::Defect;
use crate::ids::{NodeId, Offset, Uuid};
use crate::io::{Address, Disk};
use crate::rpc::ReplyTo;
use crate::time::{Duration, Instant};
use crate::wire::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse,
    UpdateRaftVoterRequest, UpdateRaftVoterResponse,
};
use crate::wire::{ErrorCode, Response, StrBytes};

/// How recently an observer must have been caught up to be added as a voter
/// (`LeaderState.isReplicaCaughtUp`).
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(3_600);
/// The timeout of a voter removal or update, whose requests carry none. It stands in for
/// `controller.quorum.request.timeout.ms`.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(30);
/// The `kraft.version` level at which the voter set is stored in the log.
const DYNAMIC_QUORUM_VERSION: i16 = 1;

/// The type of request that started a voter change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ChangeKind {
    /// AddRaftVoter.
    Add,
    /// RemoveRaftVoter.
    Remove,
    /// UpdateRaftVoter.
    Update,
}

/// A requested voter change and the result of validating it.
pub struct VoterChange {
    change: ChangeKind,
    /// The new voter set, or the error with which the request is rejected.
    pub set: Result<VoterSet, ErrorCode>,
    timeout: Duration,
}

/// A voter change that is appended but not yet committed.
#[derive(Debug, Clone)]
struct PendingChange {
    change: ChangeKind,
    to: ReplyTo,
    offset: Offset,
    /// The time at which the request fails with REQUEST_TIMED_OUT. The change itself is not undone.
    deadline: Instant,
}

fn build_response(change: ChangeKind, error: Option<ErrorCode>) -> Response {
    let code = error.map_or(0, |error| error.code());
    match change {
        ChangeKind::Add => {
            AddRaftVoterResponse::default().with_error_code(code).with_error_message(None).into()
        }
        ChangeKind::Remove => {
            RemoveRaftVoterResponse::default().with_error_code(code).with_error_message(None).into()
        }
        ChangeKind::Update => UpdateRaftVoterResponse::default().with_error_code(code).into(),
    }
}

impl VoterChange {
    /// Validates an AddRaftVoter request, which promotes a caught-up observer to a voter.
    pub fn add(
        request: &AddRaftVoterRequest,
        leader_status: Option<LeaderStatus>,
        state: &RaftState,
        now: Instant,
    ) -> VoterChange {
        let checked = check_request(request.cluster_id.as_ref(), request.voter_id, leader_status, state);
        let set = checked.and_then(|(id, leader)| {
            let directory_id = required(request.voter_directory_id)?;
            let listener = request.listeners.first().ok_or(ErrorCode::InvalidRequest)?;
            check_can_change(leader, state)?;
            if state.membership.voters().contains(&id) {
                return Err(ErrorCode::DuplicateVoter);
            }
            check_caught_up(id, directory_id, leader, now)?;
            let mut set = state.membership.sets().latest().clone();
            let address = Some(Address::new(listener.host.as_str(), listener.port));
            set.insert(id, Voter { directory_id, address });
            Ok(set)
        });
        let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        VoterChange { change: ChangeKind::Add, set, timeout }
    }

    /// Validates a RemoveRaftVoter request. The voter to remove may be the leader.
    pub fn remove(
        request: &RemoveRaftVoterRequest,
        leader_status: Option<LeaderStatus>,
        state: &RaftState,
    ) -> VoterChange {
        let checked = check_request(request.cluster_id.as_ref(), request.voter_id, leader_status, state);
        let set = checked.and_then(|(id, leader)| {
            let directory_id = required(request.voter_directory_id)?;
            check_can_change(leader, state)?;
            let mut set = state.membership.sets().latest().clone();
            let is_voter = set.get(&id).is_some_and(|voter| voter.matches_directory(directory_id));
            if !is_voter {
                return Err(ErrorCode::VoterNotFound);
            }
            set.remove(&id);
            // The voter set must not become empty.
            if set.is_empty() { Err(ErrorCode::InvalidRequest) } else { Ok(set) }
        });
        VoterChange { change: ChangeKind::Remove, set, timeout: REMOVAL_TIMEOUT }
    }

    /// Validates an UpdateRaftVoter request, with which a voter reports its directory id and endpoint.
    pub fn update(
        request: &UpdateRaftVoterRequest,
        leader_status: Option<LeaderStatus>,
        state: &RaftState,
    ) -> VoterChange {
        let checked = check_request(request.cluster_id.as_ref(), request.voter_id, leader_status, state);
        let set = checked.and_then(|(id, leader)| {
            if request.current_leader_epoch < state.quorum.epoch {
                return Err(ErrorCode::FencedLeaderEpoch);
            }
            if request.current_leader_epoch > state.quorum.epoch {
                return Err(ErrorCode::UnknownLeaderEpoch);
            }
            let listener = request.listeners.first().ok_or(ErrorCode::InvalidRequest)?;
            check_can_change(leader, state)?;
            let mut set = state.membership.sets().latest().clone();
            let voter = set.get_mut(&id).filter(|voter| voter.matches_directory(request.voter_directory_id));
            let Some(voter) = voter else { return Err(ErrorCode::VoterNotFound) };
            if !request.voter_directory_id.is_nil() {
                voter.directory_id = request.voter_directory_id;
            }
            voter.address = Some(Address::new(listener.host.as_str(), listener.port));
            Ok(set)
        });
        VoterChange { change: ChangeKind::Update, set, timeout: REMOVAL_TIMEOUT }
    }

    /// Rejects the voter change with its validation error, or with NOT_LEADER_OR_FOLLOWER if it is valid.
    pub fn refuse(self, to: ReplyTo, held: &mut HeldOutputs) {
        held.reply(
            to,
            build_response(self.change, Some(self.set.err().unwrap_or(ErrorCode::NotLeaderOrFollower))),
        );
    }
}

fn check_request<'a>(
    cluster_id: Option<&StrBytes>,
    voter: i32,
    leader_status: Option<LeaderStatus<'a>>,
    state: &RaftState,
) -> Result<(NodeId, LeaderStatus<'a>), ErrorCode> {
    if cluster_id.is_some_and(|id| id.as_str() != state.cluster_id) {
        return Err(ErrorCode::InconsistentClusterId);
    }
    let leader = leader_status.ok_or(ErrorCode::NotLeaderOrFollower)?;
    if voter < 0 { Err(ErrorCode::InvalidRequest) } else { Ok((NodeId(voter), leader)) }
}

/// Checks that a voter change may start: the first record of the leader's epoch and any previous change must
/// be committed.
fn check_can_change(leader: LeaderStatus, state: &RaftState) -> Result<(), ErrorCode> {
    let has_committed =
        leader.high_watermark.is_some() || state.defects.has(Defect::VotersChangeBeforeOwnEpoch);
    let committed = leader.high_watermark.unwrap_or(0);
    let has_no_pending_change =
        state.membership.sets().latest_offset().is_none_or(|offset| offset < committed)
            || state.defects.has(Defect::ConcurrentVoterChanges);
    if !(leader.has_started && has_committed && has_no_pending_change) {
        Err(ErrorCode::RequestTimedOut)
    } else if state.membership.is_static() {
        Err(ErrorCode::UnsupportedVersion)
    } else {
        Ok(())
    }
}

/// Returns the directory id of a request to add or remove a voter, which must have one.
fn required(directory_id: Uuid) -> Result<Uuid, ErrorCode> {
    if directory_id.is_nil() { Err(ErrorCode::InvalidRequest) } else { Ok(directory_id) }
}

/// Checks that the observer is, or recently was, caught up. Commits must not have to wait for a new voter to catch up.
fn check_caught_up(
    id: NodeId,
    directory_id: Uuid,
    leader: LeaderStatus,
    now: Instant,
) -> Result<(), ErrorCode> {
    let observer = leader.progress.of(id).filter(|observer| observer.directory_id == directory_id);
    match observer.and_then(|observer| observer.caught_up_at) {
        Some(at) if now.saturating_since(at) < CAUGHT_UP_WITHIN => Ok(()),
        _ => Err(ErrorCode::RequestTimedOut),
    }
}

/// Gives the voters without a directory id the one that the leader knows. Returns whether any got one.
pub fn add_directory_ids(set: &mut VoterSet, leader: LeaderStatus, state: &RaftState) -> bool {
    let mut has_changed = false;
    for (id, voter) in set.iter_mut().filter(|(_, voter)| voter.directory_id.is_nil()) {
        if *id == state.me {
            voter.directory_id = state.directory_id;
        } else if let Some(progress) = leader.progress.of(*id) {
            voter.directory_id = progress.directory_id;
        }
        has_changed |= !voter.directory_id.is_nil();
    }
    has_changed
}

/// Returns the voter set of a dynamic quorum with further directory ids, if the leader knows any and may record them.
pub fn with_new_directory_ids(leader: LeaderStatus, state: &RaftState) -> Option<VoterSet> {
    let latest = state.membership.sets().latest();
    let lacks_id = state.membership.is_dynamic() && latest.values().any(|voter| voter.directory_id.is_nil());
    // A removed leader resigns once the latest voter set is committed, so it adds none.
    if !lacks_id || !latest.contains_key(&state.me) || check_can_change(leader, state).is_err() {
        return None;
    }
    let mut set = latest.clone();
    add_directory_ids(&mut set, leader, state).then_some(set)
}

/// Appends a voter set, which takes effect immediately. Returns the offset of its record, or any disk error.
pub fn append_voters(
    set: VoterSet,
    state: &mut RaftState,
    now: Instant,
    disk: &mut dyn Disk,
) -> Result<Offset, RaftError> {
    let mut records = vec![ControlRecord::Voters(set.clone())];
    if state.membership.sets().latest_offset().is_none() {
        records.insert(0, ControlRecord::KRaftVersion(DYNAMIC_QUORUM_VERSION));
    }
    let first = state.log.append_control(state.quorum.epoch, &records, now, disk, &mut state.held.outbox)?;
    let offset = first + records.len() as Offset - 1;
    state.membership.sets_mut().add(offset, set);
    state.voters_changed();
    Ok(offset)
}

/// A leader's voter changes that are not yet committed.
#[derive(Debug, Clone, Default)]
pub struct VoterChanges(Vec<PendingChange>);

impl VoterChanges {
    /// Appends the proposed voter set, which takes effect immediately. The response is sent once it is
    /// committed.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn begin(
        &mut self,
        to: ReplyTo,
        proposal: VoterChange,
        state: &mut RaftState,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        let VoterChange { change, set: Ok(set), timeout } = proposal else {
            proposal.refuse(to, &mut state.held);
            return Ok(());
        };
        let offset = append_voters(set, state, now, disk)?;
        self.0.push(PendingChange { change, to, offset, deadline: now + timeout });
        Ok(())
    }

    /// Responds to the requests whose change is committed or has timed out.
    pub fn complete_ready(&mut self, committed: Offset, held: &mut HeldOutputs, now: Instant) {
        for pending in self.0.extract_if(.., |pending| pending.offset < committed || pending.deadline <= now)
        {
            let error = (pending.offset >= committed).then_some(ErrorCode::RequestTimedOut);
            held.reply(pending.to, build_response(pending.change, error));
        }
    }

    /// Returns when the first pending change times out.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.0.iter().map(|change| change.deadline).min()
    }

    /// Fails all pending requests because this node is no longer the leader. The next leader may still commit
    /// their changes.
    pub fn refuse(self, held: &mut HeldOutputs) {
        for pending in self.0 {
            held.reply(pending.to, build_response(pending.change, Some(ErrorCode::NotLeaderOrFollower)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Harness;
    use super::*;
    use crate::collections::VecMap;
    use crate::config::NodeConfig;
    use crate::ids::LeaderEpoch;
    use crate::metadata::KRAFT_VERSION;
    use crate::raft::membership::Membership;
    use crate::raft::testing::config;
    use crate::trace::Observation;
    use crate::wire::messages::add_raft_voter_request::Listener;

    fn add(voter: i32) -> AddRaftVoterRequest {
        let listener = Listener::default().with_host(StrBytes::from_static_str("h4")).with_port(9093);
        AddRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(voter)
            .with_voter_directory_id(Uuid::from_u128(voter as u128))
            .with_listeners(vec![listener])
            .with_timeout_ms(1_000)
    }

    fn remove(voter: i32) -> RemoveRaftVoterRequest {
        RemoveRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(voter)
            .with_voter_directory_id(Uuid::from_u128(voter as u128))
    }

    fn code(response: Option<Response>) -> Option<i16> {
        match response? {
            Response::AddRaftVoter(r) => Some(r.error_code),
            Response::RemoveRaftVoter(r) => Some(r.error_code),
            other => panic!("{other:?}"),
        }
    }

    fn refused(error: ErrorCode) -> Option<i16> {
        Some(error.code())
    }

    /// Returns a leader that has committed its first record, with node 4 as a caught-up observer.
    fn leader(defects: &[Defect]) -> (Harness, LeaderEpoch) {
        let mut harness = Harness::with_defects(1, defects.iter().copied());
        let epoch = harness.elect();
        harness.fetch(2, epoch, 1, epoch);
        harness.fetch(4, epoch, 1, epoch);
        (harness, epoch)
    }

    fn voters(harness: &Harness) -> Vec<i32> {
        harness.raft.state.membership.voters().iter().map(|id| id.0).collect()
    }

    #[test]
    fn a_change_takes_effect_immediately_and_is_acknowledged_when_committed() {
        let (mut harness, epoch) = leader(&[]);
        assert_eq!(code(harness.send_and_sync(add(4))), None);
        assert_eq!(voters(&harness), [1, 2, 3, 4]);
        harness.fetch(2, epoch, 3, epoch);
        assert_eq!(harness.raft.high_watermark(), 1, "two of four are no majority");
        let fetched = harness.fetch(4, epoch, 3, epoch);
        assert!(fetched.is_some() && harness.raft.high_watermark() == 3);
    }

    #[test]
    fn an_invalid_change_is_rejected_and_nothing_is_written() {
        let (mut harness, _) = leader(&[]);
        let end = harness.raft.log_end_offset();
        let foreign = add(4).with_cluster_id(Some(StrBytes::from_static_str("other")));
        assert_eq!(code(harness.send_and_sync(foreign)), refused(ErrorCode::InconsistentClusterId));
        assert_eq!(code(harness.send_and_sync(add(2))), refused(ErrorCode::DuplicateVoter));
        assert_eq!(
            code(harness.send_and_sync(add(5))),
            refused(ErrorCode::RequestTimedOut),
            "node 5 has never fetched"
        );
        assert_eq!(
            code(harness.send_and_sync(add(4).with_listeners(vec![]))),
            refused(ErrorCode::InvalidRequest)
        );
        assert_eq!(code(harness.send_and_sync(remove(9))), refused(ErrorCode::VoterNotFound));
        // Measured on Kafka 4.4.0.
        let without_directory = remove(3).with_voter_directory_id(Uuid::nil());
        assert_eq!(code(harness.send_and_sync(without_directory)), refused(ErrorCode::InvalidRequest));
        let other_disk = add(4).with_voter_directory_id(Uuid::from_u128(99));
        assert_eq!(code(harness.send_and_sync(other_disk)), refused(ErrorCode::RequestTimedOut));
        assert_eq!((harness.raft.log_end_offset(), voters(&harness)), (end, vec![1, 2, 3]));
        let mut follower = Harness::new(1);
        assert_eq!(code(follower.send_and_sync(add(4))), refused(ErrorCode::NotLeaderOrFollower));
    }

    #[test]
    fn a_cluster_with_kraft_version_0_keeps_its_voters() {
        let (mut harness, _) = leader(&[]);
        let features = VecMap::from([(KRAFT_VERSION.to_string(), 0)]);
        harness.raft.state.membership =
            Membership::new(&NodeConfig { features, ..config(1) }, harness.raft.state.directory_id);
        assert_eq!(code(harness.send_and_sync(add(4))), refused(ErrorCode::UnsupportedVersion));
        assert_eq!(code(harness.send_and_sync(remove(3))), refused(ErrorCode::UnsupportedVersion));
        assert_eq!(voters(&harness), [1, 2, 3]);
    }

    #[test]
    fn k09_changes_the_voters_before_the_own_epoch_has_committed() {
        for (defects, expected) in
            [(vec![], refused(ErrorCode::RequestTimedOut)), (vec![Defect::VotersChangeBeforeOwnEpoch], None)]
        {
            let mut harness = Harness::with_defects(1, defects);
            harness.elect();
            assert_eq!(code(harness.send_and_sync(remove(3))), expected);
        }
    }

    #[test]
    fn k09b_changes_the_voters_twice_before_anything_is_committed() {
        for (defects, expected) in
            [(vec![], vec![1, 2, 3, 4]), (vec![Defect::ConcurrentVoterChanges], vec![1, 2, 4])]
        {
            let (mut harness, _) = leader(&defects);
            harness.send_and_sync(add(4));
            harness.send_and_sync(remove(3));
            assert_eq!(voters(&harness), expected);
        }
    }

    #[test]
    fn k10_counts_a_leader_that_was_removed() {
        for (defects, committed) in [(vec![], 1), (vec![Defect::LeaderAlwaysCounts], 3)] {
            let (mut harness, epoch) = leader(&defects);
            harness.send_and_sync(remove(1));
            assert_eq!(voters(&harness), [2, 3]);
            harness.fetch(2, epoch, 3, epoch);
            assert_eq!(harness.raft.high_watermark(), committed, "{defects:?}");
        }
    }

    #[test]
    fn a_removed_leader_leads_until_that_is_committed() {
        let (mut harness, epoch) = leader(&[]);
        harness.send_and_sync(remove(1));
        harness.fetch(2, epoch, 3, epoch);
        assert!(harness.raft.is_leader());
        harness.fetch(3, epoch, 3, epoch);
        assert!(!harness.raft.is_leader());
        assert_eq!(harness.raft.high_watermark(), 3);
    }

    #[test]
    fn k11_rejects_fetches_from_a_removed_voter() {
        for (defects, expected) in
            [(vec![], 0), (vec![Defect::FetchOfNonVoterRefused], ErrorCode::InconsistentVoterSet.code())]
        {
            let (mut harness, epoch) = leader(&defects);
            harness.send_and_sync(remove(3));
            let response = harness.fetch(3, epoch, 1, epoch).expect("a response");
            assert_eq!(response.head.error, expected);
        }
    }

    #[test]
    fn a_voter_set_is_discarded_when_its_record_is_truncated() {
        let (mut harness, epoch) = leader(&[]);
        harness.send_and_sync(remove(3));
        harness.restart();
        harness.sync();
        assert_eq!(voters(&harness), [1, 2], "it is in the log");
        let events =
            harness.send(super::super::messages::begin_request("c", NodeId(1), NodeId(2), epoch + 1));
        let mut all = events;
        all.extend(harness.sync());
        let fetch = super::super::testing::calls(&all).pop().expect("a fetch");
        let diverging = super::super::fetch_messages::FetchOutcome::Diverging { epoch, end_offset: 1 };
        let list = harness.fetched(&fetch, epoch + 1, diverging, Some(0));
        assert_eq!(voters(&harness), [1, 2, 3]);
        let changed = |o: &crate::rpc::Outgoing| {
            matches!(o, crate::rpc::Outgoing::Event(Observation::VotersChanged { offset: -1, .. }))
        };
        assert!(list.iter().any(changed), "{list:?}");
    }
}

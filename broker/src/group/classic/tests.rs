//! Tests of one classic group, driven by its members' requests.

use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::defects::DefectSet;
use crate::io::{ConnectionId, Listener};
use crate::rpc::{Outbox, Outgoing, ReplyTo};
use crate::testing::text;
use crate::time::{Duration, Instant, TimerQueue};
use crate::trace::Observation;
use crate::wire::messages::join_group_request::JoinGroupRequestProtocol;
use crate::wire::messages::sync_group_request::SyncGroupRequestAssignment;
use crate::wire::messages::{HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest};
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Response};

const DELAY: Duration = Duration::from_secs(3);
const SESSION_MS: i32 = 10_000;
const REBALANCE_MS: i32 = 60_000;

/// A group with its clock and the responses that it has sent.
struct Room {
    group: ClassicGroup,
    timers: TimerQueue<GroupTimer>,
    now: Instant,
    requests: i32,
    answers: Vec<(i32, Response)>,
    assigned: Vec<i32>,
    /// How often a leader was told to skip the assignment.
    stands: usize,
    emptied: usize,
    stored: Vec<Store>,
    defects: DefectSet,
}

impl Room {
    fn new() -> Self {
        Room {
            group: ClassicGroup::new("g".into()),
            timers: TimerQueue::default(),
            now: Instant::ZERO,
            requests: 0,
            answers: Vec::new(),
            assigned: Vec::new(),
            stands: 0,
            emptied: 0,
            stored: Vec::new(),
            defects: DefectSet::none(),
        }
    }

    fn turn<T>(&mut self, act: impl FnOnce(&mut ClassicGroup, &mut Turn<'_>) -> T) -> T {
        let mut out = Outbox::default();
        let (timers, defects) = (&mut self.timers, &self.defects);
        let mut turn = Turn { now: self.now, initial_delay: DELAY, timers, out: &mut out, defects };
        let done = act(&mut self.group, &mut turn);
        for outgoing in out.list {
            match outgoing {
                Outgoing::Reply { to, response } => self.answers.push((to.correlation_id, response)),
                Outgoing::Fact(Observation::GroupAssigned { generation, .. }) => {
                    self.assigned.push(generation)
                }
                Outgoing::Fact(Observation::AssignmentStands { .. }) => self.stands += 1,
                Outgoing::Fact(Observation::GroupEmpty { .. }) => self.emptied += 1,
                Outgoing::Fact(Observation::SessionExpired { .. }) => {}
                other => panic!("unexpected: {other:?}"),
            }
        }
        done
    }

    fn request(&mut self, api_key: ApiKey, api_version: i16) -> ReplyTo {
        self.requests += 1;
        let (connection, correlation_id) = (ConnectionId::incoming(self.requests as u64), self.requests);
        ReplyTo { connection, correlation_id, api_key, api_version, listener: Listener::Client }
    }

    /// Sends a JoinGroup in the given version and returns the request's number.
    fn join_as(&mut self, id: &str, instance: Option<&str>, protocols: &[&str], version: i16) -> i32 {
        let to = self.request(ApiKey::JoinGroup, version);
        let protocol = |name: &&str| {
            JoinGroupRequestProtocol::default().with_name(text(name)).with_metadata(Bytes::from_static(b"m"))
        };
        let request = JoinGroupRequest::default()
            .with_member_id(text(id))
            .with_group_instance_id(instance.map(text))
            .with_protocol_type(text("consumer"))
            .with_session_timeout_ms(SESSION_MS)
            .with_rebalance_timeout_ms(REBALANCE_MS)
            .with_protocols(protocols.iter().map(protocol).collect());
        let fresh: Arc<str> = format!("m{}", self.requests).into();
        let store = self.turn(|group, turn| group.join(to, &request, "client", fresh, turn));
        self.stored.push(store);
        to.correlation_id
    }

    fn join(&mut self, id: &str) -> i32 {
        self.join_as(id, None, &["range"], 3)
    }

    fn sync(&mut self, id: &str, generation: i32, parts: &[(&str, &'static [u8])]) -> i32 {
        let to = self.request(ApiKey::SyncGroup, 3);
        let part = |(id, part): &(&str, &'static [u8])| {
            let assignment = Bytes::from_static(part);
            SyncGroupRequestAssignment::default().with_member_id(text(id)).with_assignment(assignment)
        };
        let request = SyncGroupRequest::default()
            .with_member_id(text(id))
            .with_generation_id(generation)
            .with_assignments(parts.iter().map(part).collect());
        let store = self.turn(|group, turn| group.sync(to, &request, turn));
        self.stored.push(store);
        to.correlation_id
    }

    fn heartbeat(&mut self, id: &str, generation: i32) -> Result<(), ErrorCode> {
        let request = HeartbeatRequest::default().with_member_id(text(id)).with_generation_id(generation);
        self.turn(|group, turn| group.heartbeat(&request, turn))
    }

    /// Advances the clock and fires all timers that become due.
    fn pass(&mut self, duration: Duration) {
        let until = self.now + duration;
        while let Some(at) = self.timers.next_deadline().filter(|at| *at <= until) {
            self.now = at;
            while let Some(timer) = self.timers.pop_due(at) {
                let store = self.turn(|group, turn| match timer {
                    GroupTimer::Join(_) => group.join_due(turn),
                    GroupTimer::Sync(_) => group.sync_due(turn),
                    GroupTimer::Session(_, member) => group.session_due(&member, turn),
                });
                self.stored.push(store);
            }
        }
        self.now = until;
    }

    fn joined(&self, number: i32) -> &JoinGroupResponse {
        match self.answers.iter().find(|(id, _)| *id == number) {
            Some((_, Response::JoinGroup(response))) => response,
            other => panic!("request {number}: {other:?}"),
        }
    }

    /// Returns the error code and assignment of a SyncGroup response.
    fn synced(&self, number: i32) -> (i16, &[u8]) {
        match self.answers.iter().find(|(id, _)| *id == number) {
            Some((_, Response::SyncGroup(response))) => (response.error_code, &response.assignment),
            other => panic!("request {number}: {other:?}"),
        }
    }

    fn is_answered(&self, number: i32) -> bool {
        self.answers.iter().any(|(id, _)| *id == number)
    }

    /// Creates a stable group in generation 1 with two members, m1 and m2.
    fn stable() -> Self {
        let mut room = Room::new();
        let (one, two) = (room.join(""), room.join(""));
        room.pass(DELAY * 2);
        assert_eq!((room.joined(one).generation_id, room.joined(two).generation_id), (1, 1));
        let (one, two) = (room.sync("m1", 1, &[("m1", b"a"), ("m2", b"b")]), room.sync("m2", 1, &[]));
        assert!(
            !room.is_answered(one) && !room.is_answered(two),
            "the assignment was sent before it was committed"
        );
        room.commit(1, Ok(()));
        assert_eq!((room.synced(one), room.synced(two)), ((0, &b"a"[..]), (0, &b"b"[..])));
        assert_eq!((room.group.state(), &room.assigned[..]), (GroupState::Stable, &[1][..]));
        room
    }

    /// Completes the write of a rejoined static member's new id with `result`.
    fn write_return(&mut self, result: Result<(), ErrorCode>) {
        let Some(Store::Return { id, before }) = self.stored.pop() else {
            panic!("no static member rejoined")
        };
        let store = self.turn(|group, turn| group.returned(&id, before, result, turn));
        self.stored.push(store);
    }

    fn commit(&mut self, generation: i32, result: Result<(), ErrorCode>) {
        let store = self.turn(|group, turn| group.assigned(generation, result, turn));
        self.stored.push(store);
    }
}

#[test]
fn the_initial_join_phase_waits_for_members_that_start_together() {
    let mut room = Room::new();
    let one = room.join("");
    room.pass(Duration::from_secs(2));
    let two = room.join("");
    room.pass(Duration::from_secs(2));
    assert!(!room.is_answered(one), "a new member extends the join phase");
    room.pass(Duration::from_secs(2));
    let (leader, other) = (room.joined(one), room.joined(two));
    assert_eq!((leader.leader.as_str(), other.leader.as_str()), ("m1", "m1"));
    assert_eq!(
        (leader.members.len(), other.members.len()),
        (2, 0),
        "only the leader receives the member list"
    );
    assert_eq!(leader.protocol_name.as_deref(), Some("range"));
    assert_eq!(room.group.state(), GroupState::CompletingRebalance);
}

#[test]
fn a_new_member_must_rejoin_with_its_member_id() {
    let mut room = Room::new();
    let asked = room.join_as("", None, &["range"], 4);
    let refused = room.joined(asked);
    assert_eq!((refused.error_code, refused.member_id.as_str()), (ErrorCode::MemberIdRequired.code(), "m1"));
    assert!(room.group.members().is_empty());
    let back = room.join_as("m1", None, &["range"], 4);
    room.pass(DELAY);
    assert_eq!(room.joined(back).error_code, NO_ERROR);
    let late = room.join_as("", None, &["range"], 4);
    let id = room.joined(late).member_id.to_string();
    room.pass(Duration::from_millis(SESSION_MS as u64));
    let too_late = room.join_as(&id, None, &["range"], 4);
    assert_eq!(room.joined(too_late).error_code, ErrorCode::UnknownMemberId.code());
}

#[test]
fn a_pending_member_that_leaves_triggers_a_rebalance() {
    let mut room = Room::stable();
    let asked = room.join_as("", None, &["range"], 4);
    let id = room.joined(asked).member_id.to_string();
    assert_eq!(room.heartbeat("m1", 1), Ok(()));
    assert_eq!(room.turn(|group, turn| group.leave(&id, None, turn)), Ok(Store::No));
    assert_eq!(room.heartbeat("m1", 1), Err(ErrorCode::RebalanceInProgress));
}

#[test]
fn a_new_member_triggers_a_rebalance_that_removes_members_that_do_not_rejoin() {
    let mut room = Room::stable();
    let three = room.join("");
    assert_eq!(room.heartbeat("m1", 1), Err(ErrorCode::RebalanceInProgress));
    let one = room.join("m1");
    assert!(!room.is_answered(three), "m2 is missing");
    // m2 sends heartbeats but does not rejoin, so it is removed when the join phase ends.
    for _ in 0..10 {
        room.pass(Duration::from_secs(6));
        let _ = room.heartbeat("m2", 1);
    }
    assert_eq!((room.joined(one).generation_id, room.joined(three).generation_id), (2, 2));
    assert_eq!(room.heartbeat("m2", 1), Err(ErrorCode::UnknownMemberId));
}

#[test]
fn a_member_is_removed_when_its_session_expires() {
    let mut room = Room::stable();
    room.pass(Duration::from_secs(8));
    assert_eq!(room.heartbeat("m1", 1), Ok(()));
    room.pass(Duration::from_secs(4));
    assert_eq!(room.group.members().keys().map(|id| &**id).collect::<Vec<_>>(), ["m1"]);
    assert_eq!(room.heartbeat("m1", 1), Err(ErrorCode::RebalanceInProgress));
    let again = room.join("m1");
    assert_eq!((room.joined(again).generation_id, room.joined(again).members.len()), (2, 1));
}

#[test]
fn a_group_that_becomes_empty_is_persisted() {
    let mut room = Room::stable();
    for id in ["m1", "m2"] {
        let store = room.turn(|group, turn| group.leave(id, None, turn));
        room.stored.push(store.unwrap());
    }
    assert_eq!((room.stored.last(), room.emptied), (Some(&Store::State), 1));
    let stored = room.group.to_stored(room.now);
    assert_eq!((room.group.state(), stored.generation, stored.members.len()), (GroupState::Empty, 2, 0));
    assert_eq!((stored.protocol, stored.leader), (None, None));
    let gone = room.turn(|group, turn| group.leave("m1", None, turn));
    assert_eq!(gone, Err(ErrorCode::UnknownMemberId));
}

#[test]
fn an_assignment_that_cannot_be_committed_is_not_sent() {
    let mut room = Room::new();
    room.join("");
    room.pass(DELAY);
    let one = room.sync("m1", 1, &[("m1", b"a")]);
    assert_eq!(room.stored.last(), Some(&Store::Assignment));
    room.commit(1, Err(ErrorCode::CoordinatorNotAvailable));
    assert_eq!(room.synced(one), (ErrorCode::CoordinatorNotAvailable.code(), &b""[..]));
    assert_eq!((room.group.state(), room.assigned.len()), (GroupState::PreparingRebalance, 0));
    // The write result for an older generation changes nothing.
    room.join("m1");
    room.commit(1, Ok(()));
    assert_eq!((room.group.generation(), room.group.state()), (2, GroupState::CompletingRebalance));
}

#[test]
fn a_member_that_never_sends_sync_group_is_removed() {
    let mut room = Room::new();
    let (_, _) = (room.join(""), room.join(""));
    room.pass(DELAY * 2);
    room.sync("m1", 1, &[("m1", b"a"), ("m2", b"b")]);
    room.commit(1, Ok(()));
    for _ in 0..12 {
        room.pass(Duration::from_secs(5));
        let _ = (room.heartbeat("m1", 1), room.heartbeat("m2", 1));
    }
    assert_eq!(room.heartbeat("m2", 1), Err(ErrorCode::UnknownMemberId));
    assert_eq!(room.group.state(), GroupState::PreparingRebalance);
}

#[test]
fn joining_again_does_not_replace_sync_group() {
    let mut room = Room::new();
    let (_, _) = (room.join(""), room.join(""));
    room.pass(DELAY * 2);
    room.sync("m1", 1, &[("m1", b"a"), ("m2", b"b")]);
    room.commit(1, Ok(()));
    let again = room.join("m2");
    assert_eq!((room.joined(again).generation_id, room.group.state()), (1, GroupState::Stable));
    for _ in 0..12 {
        room.pass(Duration::from_secs(5));
        let _ = (room.heartbeat("m1", 1), room.heartbeat("m2", 1));
    }
    assert_eq!(room.heartbeat("m2", 1), Err(ErrorCode::UnknownMemberId));
}

#[test]
fn a_static_member_rejoins_without_a_rebalance_and_its_old_id_is_fenced() {
    let mut room = Room::new();
    let first = room.join_as("", Some("i"), &["range"], 9);
    room.pass(DELAY);
    let id = room.joined(first).member_id.to_string();
    room.sync(&id, 1, &[(&id, b"a")]);
    room.commit(1, Ok(()));
    let refused = room.join_as("", Some("i"), &["range"], 9);
    assert!(!room.is_answered(refused), "responded before the new id was committed");
    room.write_return(Err(ErrorCode::CoordinatorNotAvailable));
    assert_eq!(room.joined(refused).error_code, ErrorCode::CoordinatorNotAvailable.code());
    assert_eq!(room.group.check_commit(&id, Some("i"), 1), Ok(()), "the old member id is restored");
    let back = room.join_as("", Some("i"), &["range"], 9);
    room.write_return(Ok(()));
    let answer = room.joined(back);
    assert_eq!((answer.generation_id, answer.error_code, answer.skip_assignment), (1, NO_ERROR, true));
    assert_eq!(room.stands, 1);
    let new_id = answer.member_id.to_string();
    assert_ne!(new_id, id);
    assert_eq!(room.group.check_commit(&id, Some("i"), 1), Err(ErrorCode::FencedInstanceId));
    assert_eq!(room.group.check_commit(&new_id, Some("i"), 1), Ok(()));
    let synced = room.sync(&new_id, 1, &[]);
    assert_eq!(room.synced(synced), (NO_ERROR, &b"a"[..]));
}

#[test]
fn commits_are_for_members_of_the_generation() {
    let mut room = Room::new();
    assert_eq!(room.group.check_commit("", None, -1), Ok(()), "the group is empty");
    room = Room::stable();
    let check = |id: &str, generation| room.group.check_commit(id, None, generation);
    assert_eq!(check("m1", 1), Ok(()));
    assert_eq!(check("m1", 0), Err(ErrorCode::IllegalGeneration));
    assert_eq!(check("m9", 1), Err(ErrorCode::UnknownMemberId));
    assert_eq!(check("", -1), Err(ErrorCode::UnknownMemberId));
    room.join("m1");
    assert_eq!(room.group.check_commit("m2", None, 1), Ok(()), "a member that must rejoin may still commit");
    room.join("m2");
    assert_eq!(room.group.check_commit("m2", None, 2), Err(ErrorCode::RebalanceInProgress));
}

#[test]
fn members_need_a_protocol_in_common_and_vote_for_it() {
    let mut room = Room::new();
    let one = room.join_as("", None, &["sticky", "range"], 3);
    let two = room.join_as("", None, &["range", "sticky", "own"], 3);
    let three = room.join_as("", None, &["range", "sticky"], 3);
    let stranger = room.join_as("", None, &["own"], 3);
    assert_eq!(room.joined(stranger).error_code, ErrorCode::InconsistentGroupProtocol.code());
    room.pass(DELAY * 2);
    for number in [one, two, three] {
        assert_eq!(room.joined(number).protocol_name.as_deref(), Some("range"));
    }
}

#[test]
fn the_next_coordinator_restores_the_group_from_the_log() {
    let mut room = Room::stable();
    let stored = room.group.to_stored(room.now);
    let waiting = room.join("m1");
    let group = std::mem::replace(&mut room.group, ClassicGroup::new("g".into()));
    room.turn(|_, turn| group.close(ErrorCode::NotCoordinator, turn));
    assert_eq!(room.joined(waiting).error_code, ErrorCode::NotCoordinator.code());
    assert_eq!(room.timers.next_deadline(), None);
    room.group = room.turn(|_, turn| ClassicGroup::of_stored("g".into(), &stored, turn));
    assert_eq!((room.heartbeat("m1", 1), room.heartbeat("m2", 1)), (Ok(()), Ok(())));
    let again = room.sync("m2", 1, &[]);
    assert_eq!(room.synced(again), (NO_ERROR, &b"b"[..]));
}

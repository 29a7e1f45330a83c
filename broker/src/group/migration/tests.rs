//! Tests of groups that have members of both the classic and the consumer protocol.

use std::sync::Arc;

use bytes::Bytes;

use crate::collections::VecSet;
use crate::config::MigrationPolicy;
use crate::group::GroupCoordinator;
use crate::group::consumer::tests::{heartbeat_request, join};
use crate::group::consumer::{LEAVE_EPOCH, assignment_by_topic_id, encode_assignment};
use crate::group::tests::Harness;
use crate::testing::text;
use crate::timing::ProcessTiming;
use crate::trace::Observation;
use crate::wire::messages::consumer_protocol_subscription::TopicPartition as OwnedTopic;
use crate::wire::messages::join_group_request::JoinGroupRequestProtocol;
use crate::wire::messages::leave_group_request::MemberIdentity;
use crate::wire::messages::sync_group_request::SyncGroupRequestAssignment;
use crate::wire::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, GroupId, HeartbeatRequest, JoinGroupRequest,
    LeaveGroupRequest, ListGroupsRequest, SyncGroupRequest, TopicName,
};
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Response, decode_versioned, encode_versioned};

const BOTH: MigrationPolicy = MigrationPolicy { upgrades: true, downgrades: true };

fn result(code: i16) -> Result<(), ErrorCode> {
    if code == NO_ERROR { Ok(()) } else { Err(ErrorCode::try_from_code(code).unwrap()) }
}

/// Builds the JoinGroup request of a classic member that subscribes to `orders` and still owns these
/// partitions.
fn join_request(member: &str, owned: &[i32]) -> JoinGroupRequest {
    let owned = OwnedTopic::default().with_topic(TopicName(text("orders"))).with_partitions(owned.to_vec());
    let reported = ConsumerProtocolSubscription::default()
        .with_topics(vec![text("orders")])
        .with_owned_partitions(vec![owned]);
    let metadata = encode_versioned(3, &reported).unwrap();
    JoinGroupRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_member_id(text(member))
        .with_protocol_type(text("consumer"))
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(20_000)
        .with_protocols(vec![
            JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(metadata),
        ])
}

impl Harness {
    /// Sends a JoinGroup in the given version. Returns `None` if the request waits for other members.
    fn send_join(
        &mut self,
        request: &JoinGroupRequest,
        version: i16,
    ) -> Option<Result<(String, i32), ErrorCode>> {
        let to = self.to(ApiKey::JoinGroup, version);
        self.send(to, request.clone());
        self.joined()
    }

    fn joined(&mut self) -> Option<Result<(String, i32), ErrorCode>> {
        let response = match self.responses.pop()? {
            Response::JoinGroup(response) => response,
            other => panic!("{other:?}"),
        };
        Some(result(response.error_code).map(|()| (response.member_id.to_string(), response.generation_id)))
    }

    /// Rejoins as a known member and returns the generation.
    fn rejoin(&mut self, member: &str, owned: &[i32]) -> Result<i32, ErrorCode> {
        self.send_join(&join_request(member, owned), 3)
            .expect("the JoinGroup does not wait for other members")
            .map(|(_, generation)| generation)
    }

    /// Sends a SyncGroup and returns the member's assignment, or `None` if that is not yet committed. A
    /// leader assigns `parts` to itself.
    fn sync(&mut self, member: &str, generation: i32, parts: &[i32]) -> Option<Result<Vec<i32>, ErrorCode>> {
        let assignment = assignment_by_topic_id([("orders", parts)].into_iter(), &self.image);
        let part = SyncGroupRequestAssignment::default()
            .with_member_id(text(member))
            .with_assignment(encode_assignment(assignment.iter(), &[0, 3], &self.image));
        let request = SyncGroupRequest::default()
            .with_group_id(GroupId(text("g")))
            .with_member_id(text(member))
            .with_generation_id(generation)
            .with_assignments(vec![part]);
        let to = self.to(ApiKey::SyncGroup, 4);
        self.send(to, request);
        self.synced()
    }

    fn synced(&mut self) -> Option<Result<Vec<i32>, ErrorCode>> {
        let response = match self.responses.pop()? {
            Response::SyncGroup(response) => response,
            other => panic!("{other:?}"),
        };
        Some(result(response.error_code).map(|()| {
            let reported: ConsumerProtocolAssignment = decode_versioned(response.assignment).unwrap();
            reported.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
        }))
    }

    fn heartbeat(&mut self, member: &str, generation: i32) -> Result<(), ErrorCode> {
        let request = HeartbeatRequest::default()
            .with_group_id(GroupId(text("g")))
            .with_member_id(text(member))
            .with_generation_id(generation);
        let to = self.to(ApiKey::Heartbeat, 4);
        self.send(to, request);
        let Some(Response::Heartbeat(response)) = self.responses.pop() else { panic!("no response") };
        result(response.error_code)
    }

    /// Returns the type of the only group.
    fn protocol(&mut self) -> String {
        self.set_leadership(Some(1));
        let listed =
            crate::group::admin::list_groups(&self.coordinator.groups, &ListGroupsRequest::default()).groups;
        assert_eq!(listed.len(), 1, "{listed:?}");
        listed[0].group_type.to_string()
    }

    /// Returns every generation and epoch that the group's events have reported, in order.
    fn epochs(&self) -> Vec<i32> {
        let epoch = |observation: &Observation| match observation {
            Observation::GroupAssigned { generation, .. } => Some(*generation),
            Observation::GroupTarget { group_epoch, .. } | Observation::GroupMembers { group_epoch, .. } => {
                Some(*group_epoch)
            }
            _ => None,
        };
        self.events.iter().filter_map(epoch).collect()
    }
}

/// Creates a classic group in generation 1 whose only member owns both partitions, and returns that member's
/// id.
fn classic() -> (Harness, String) {
    let mut harness = Harness::new();
    assert_eq!(harness.send_join(&join_request("", &[]), 3), None, "waits for the initial rebalance delay");
    harness.advance(3);
    harness.advance(3);
    let (member, generation) = harness.joined().unwrap().unwrap();
    assert_eq!((generation, harness.sync(&member, 1, &[0, 1])), (1, None));
    harness.set_leadership(Some(1));
    assert_eq!(harness.synced(), Some(Ok(vec![0, 1])));
    (harness, member)
}

/// Creates a group with one classic member and the consumer-protocol member `c`, each owning one partition.
fn mixed() -> (Harness, String) {
    let (mut harness, member) = classic();
    assert_eq!(harness.send_heartbeat(&join("c")), Ok((2, Some(vec![]))));
    assert_eq!(harness.heartbeat(&member, 1), Err(ErrorCode::RebalanceInProgress));
    assert_eq!(harness.rejoin(&member, &[0, 1]), Ok(1), "it must revoke one partition first");
    assert_eq!(harness.sync(&member, 1, &[]), Some(Ok(vec![0])));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("c", 2, None)), Ok((2, None)));
    assert_eq!(harness.heartbeat(&member, 1), Err(ErrorCode::RebalanceInProgress));
    assert_eq!(harness.rejoin(&member, &[0]), Ok(2));
    assert_eq!(harness.sync(&member, 2, &[]), Some(Ok(vec![0])));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("c", 2, None)), Ok((2, Some(vec![1]))));
    assert_eq!(harness.heartbeat(&member, 2), Ok(()));
    (harness, member)
}

#[test]
fn epochs_continue_across_an_upgrade_and_a_downgrade() {
    let (mut harness, member) = mixed();
    assert_eq!(harness.protocol(), "consumer");
    assert_eq!(harness.described(), ("Stable".into(), 2, vec![("c".into(), 2), (member.clone(), 2)]));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("c", LEAVE_EPOCH, None)), Ok((LEAVE_EPOCH, None)));
    assert_eq!(harness.protocol(), "classic");
    assert_eq!(harness.heartbeat(&member, 2), Err(ErrorCode::RebalanceInProgress));
    assert_eq!(harness.rejoin(&member, &[]), Ok(3));
    assert_eq!(harness.sync(&member, 3, &[0, 1]), None);
    harness.set_leadership(Some(1));
    assert_eq!(harness.synced(), Some(Ok(vec![0, 1])));
    assert_eq!(harness.send_heartbeat(&join("c")), Ok((4, Some(vec![]))), "and once more");
    let epochs = harness.epochs();
    assert!(epochs.is_sorted() && epochs[0] == 1 && epochs.last() == Some(&4), "{epochs:?}");
}

/// Source: `ClassicGroup.fromConsumerGroup` of Kafka 4.4.0.
#[test]
fn a_downgrade_forgets_a_partition_that_a_member_has_yet_to_revoke() {
    let (mut harness, _) = classic();
    assert_eq!(harness.send_heartbeat(&join("c")), Ok((2, Some(vec![]))));
    harness.send_heartbeat(&heartbeat_request("c", LEAVE_EPOCH, None)).unwrap();
    assert_eq!(harness.protocol(), "classic");
    assert_eq!(harness.send_heartbeat(&join("d")), Ok((3, Some(vec![1]))));
}

#[test]
fn removing_the_last_consumer_protocol_member_downgrades_the_group() {
    let (mut harness, member) = mixed();
    for _ in 0..9 {
        harness.advance(5);
        let _ = harness.heartbeat(&member, 2);
    }
    assert_eq!(harness.protocol(), "classic", "its session has expired");
    let (mut harness, member) = classic();
    harness.send_heartbeat(&join("c")).unwrap();
    harness.coordinator.groups.config.group_consumer_migration_policy =
        MigrationPolicy { downgrades: false, ..BOTH };
    harness.send_heartbeat(&heartbeat_request("c", LEAVE_EPOCH, None)).unwrap();
    assert_eq!(harness.protocol(), "consumer", "the policy forbids a downgrade");
    assert_eq!(harness.rejoin(&member, &[]), Ok(3));
    assert_eq!(harness.sync(&member, 3, &[]), Some(Ok(vec![0, 1])), "which is as good");
}

#[test]
fn a_forbidden_or_impossible_upgrade_fails_with_group_id_not_found() {
    let rejected = |prepare: fn(&mut Harness, &str)| {
        let (mut harness, member) = classic();
        prepare(&mut harness, &member);
        let response = harness.send_heartbeat(&join("c"));
        assert_eq!(harness.coordinator.groups.classic.len(), 1, "it stays as it is");
        response
    };
    assert_eq!(
        rejected(|harness, _| {
            harness.coordinator.groups.config.group_consumer_migration_policy =
                MigrationPolicy { upgrades: false, ..BOTH };
        }),
        Err(ErrorCode::GroupIdNotFound)
    );
    let malformed = |harness: &mut Harness, member: &str| {
        let mut request = join_request(member, &[]);
        request.protocols[0].metadata = Bytes::from_static(b"?");
        harness.send_join(&request, 3).unwrap().unwrap();
    };
    assert_eq!(rejected(malformed), Err(ErrorCode::GroupIdNotFound));
    assert_eq!(
        rejected(|harness, _| harness.coordinator.groups.config.group_consumer_max_size = 1),
        Err(ErrorCode::GroupMaxSizeReached)
    );
}

#[test]
fn a_member_with_a_pending_request_must_rejoin_and_keeps_its_partitions() {
    let upgraded = |mut harness: Harness| {
        let to = harness.to(ApiKey::ConsumerGroupHeartbeat, 1);
        harness.send(to, join("c"));
        assert!(matches!(harness.responses.pop(), Some(Response::ConsumerGroupHeartbeat(_))));
        assert_eq!(harness.protocol(), "consumer");
        harness
    };
    let (mut harness, _) = classic();
    assert_eq!(harness.send_join(&join_request("", &[]), 3), None, "the other has yet to join");
    assert_eq!(upgraded(harness).joined(), Some(Err(ErrorCode::RebalanceInProgress)));
    let (mut harness, member) = classic();
    assert_eq!(harness.rejoin(&member, &[]), Ok(2));
    assert_eq!(harness.sync(&member, 2, &[]), None, "not committed");
    let mut harness = upgraded(harness);
    assert_eq!(harness.synced(), Some(Err(ErrorCode::RebalanceInProgress)));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("c", 3, None)), Ok((3, None)), "nothing is free");
}

#[test]
fn a_classic_member_is_validated_by_the_classic_rules() {
    let (mut harness, member) = mixed();
    let mut with = |change: fn(JoinGroupRequest) -> JoinGroupRequest, version| {
        harness
            .send_join(&change(join_request("", &[])), version)
            .expect("the JoinGroup does not wait for other members")
            .map(|_| ())
    };
    assert_eq!(with(|request| request, 4), Err(ErrorCode::MemberIdRequired));
    assert_eq!(
        with(|request| request.with_protocol_type(text("connect")), 3),
        Err(ErrorCode::InconsistentGroupProtocol)
    );
    let other = |mut request: JoinGroupRequest| {
        request.protocols[0].name = text("own");
        request
    };
    assert_eq!(with(other, 3), Err(ErrorCode::InconsistentGroupProtocol));
    let unknown =
        |request: JoinGroupRequest| request.with_member_id(text("x")).with_group_instance_id(Some(text("i")));
    assert_eq!(with(unknown, 5), Err(ErrorCode::UnknownMemberId));
    assert_eq!(harness.heartbeat("x", 2), Err(ErrorCode::UnknownMemberId));
    assert_eq!(harness.heartbeat("c", 2), Err(ErrorCode::UnknownMemberId), "it uses the consumer protocol");
    assert_eq!(harness.heartbeat(&member, 1), Err(ErrorCode::IllegalGeneration));
    assert_eq!(harness.sync(&member, 3, &[]), Some(Err(ErrorCode::IllegalGeneration)));
    let coordinator_partition =
        harness.coordinator.groups.coordinator_partition("g", &harness.image).unwrap();
    let group = harness.coordinator.groups.consumer_group(coordinator_partition, "g").unwrap();
    let not_its = || std::iter::once(Default::default());
    assert_eq!(group.check_commit(&member, 2, 8, not_its()), Ok(()));
    assert_eq!(group.check_commit(&member, 1, 8, not_its()), Err(ErrorCode::IllegalGeneration));
    harness.send_heartbeat(&join("d")).unwrap();
    assert_eq!(harness.sync(&member, 2, &[]), Some(Err(ErrorCode::RebalanceInProgress)));
    let leaving = MemberIdentity::default().with_member_id(text(&member));
    let request = LeaveGroupRequest::default().with_group_id(GroupId(text("g"))).with_members(vec![leaving]);
    let to = harness.to(ApiKey::LeaveGroup, 5);
    harness.send(to, request);
    let Some(Response::LeaveGroup(response)) = harness.responses.pop() else { panic!("no response") };
    assert_eq!((response.error_code, response.members[0].error_code), (NO_ERROR, NO_ERROR));
    assert_eq!(harness.heartbeat(&member, 2), Err(ErrorCode::UnknownMemberId));
}

#[test]
fn a_member_that_does_not_join_or_sync_in_time_is_removed() {
    let expired = |is_joined: bool| {
        let (mut harness, member) = classic();
        harness.send_heartbeat(&join("c")).unwrap();
        if is_joined {
            assert_eq!(harness.rejoin(&member, &[]), Ok(2));
        }
        for _ in 0..3 {
            let _ = harness.heartbeat(&member, if is_joined { 2 } else { 1 });
            harness.send_heartbeat(&heartbeat_request("c", 2, None)).unwrap();
            harness.advance(7);
        }
        harness.heartbeat(&member, 1)
    };
    assert_eq!(expired(false), Err(ErrorCode::UnknownMemberId));
    assert_eq!(expired(true), Err(ErrorCode::UnknownMemberId));
    let (mut harness, member) = mixed();
    harness.advance(10);
    assert_eq!(
        harness.heartbeat(&member, 2),
        Err(ErrorCode::UnknownMemberId),
        "its own session timeout applies"
    );
}

#[test]
fn a_static_member_can_rejoin_with_the_other_protocol() {
    let fixed = |request: JoinGroupRequest| request.with_group_instance_id(Some(text("i")));
    let mut harness = Harness::new();
    harness.send_join(&fixed(join_request("", &[])), 5);
    harness.advance(3);
    harness.advance(3);
    let (member, _) = harness.joined().unwrap().unwrap();
    harness.sync(&member, 1, &[0, 1]);
    harness.set_leadership(Some(1));
    harness.synced();
    let now = join("c").with_instance_id(Some(text("i")));
    assert_eq!(harness.send_heartbeat(&now), Ok((1, Some(vec![0, 1]))), "it keeps its epoch and assignment");
    assert_eq!(
        harness.send_join(&fixed(join_request(&member, &[])), 5),
        Some(Err(ErrorCode::FencedInstanceId))
    );
    let (back, generation) = harness.send_join(&fixed(join_request("", &[])), 5).unwrap().unwrap();
    assert_eq!((generation, harness.protocol().as_str()), (1, "classic"), "it was the last consumer");
    assert_eq!(harness.sync(&back, 1, &[]), Some(Err(ErrorCode::RebalanceInProgress)));
}

#[test]
fn a_new_coordinator_continues_the_migration() {
    let (mut harness, member) = classic();
    harness.send_heartbeat(&join("c")).unwrap();
    harness.set_leadership(None);
    harness.set_leadership(Some(2));
    assert_eq!(harness.heartbeat(&member, 1), Err(ErrorCode::RebalanceInProgress));
    assert_eq!(harness.rejoin(&member, &[]), Ok(2));
    harness.set_leadership(Some(3));
    assert_eq!(harness.sync(&member, 2, &[]), Some(Ok(vec![0])));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("c", 2, None)), Ok((2, Some(vec![1]))));
    harness.send_heartbeat(&heartbeat_request("c", LEAVE_EPOCH, None)).unwrap();
    harness.set_leadership(Some(4));
    assert_eq!(harness.heartbeat(&member, 2), Ok(()), "Kafka does not persist the rebalance of a downgrade");
    assert_eq!(harness.rejoin(&member, &[]), Ok(3));
    let names: Vec<Arc<str>> = harness.coordinator.groups.classic.keys().cloned().collect();
    assert_eq!(names, [Arc::from("g")]);
    harness.call(GroupCoordinator::handle_timer);
}

#[test]
fn the_seed_decides_which_classic_member_gets_a_free_partition() {
    let owners = |timing| {
        let mut harness = Harness::new();
        harness.coordinator.groups.timing = timing;
        harness.send_heartbeat(&join("a")).unwrap();
        harness.send_heartbeat(&join("b")).unwrap();
        let classic = [(); 3].map(|()| harness.send_join(&join_request("", &[]), 3).unwrap().unwrap().0);
        harness.send_heartbeat(&heartbeat_request("a", LEAVE_EPOCH, None)).unwrap();
        harness.rejoin(&classic[0], &[]).unwrap();
        let groups = &harness.coordinator.groups;
        let partition = groups.coordinator_partition("g", &harness.image).unwrap();
        let targets = &groups.consumer_group(partition, "g").unwrap().targets;
        classic.map(|id| targets.get(id.as_str()).is_some_and(|target| !target.is_empty()))
    };
    let seen: VecSet<_> = (0..30).map(|seed| owners(ProcessTiming::started(seed))).collect();
    assert!((0..3).all(|member| seen.iter().any(|owners| owners[member])), "{seen:?}");
}

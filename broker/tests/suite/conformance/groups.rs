//! Consumer group requests in every version, and one group's path from its first member to its committed
//! offsets.

use bytes::Bytes;
use kafkasim_broker::ids::{NodeId, TopicId};
use kafkasim_broker::io::Listener;
use kafkasim_broker::testing::text;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::join_group_request::JoinGroupRequestProtocol;
use kafkasim_broker::wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafkasim_broker::wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafkasim_broker::wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::streams::{StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest};
use kafkasim_broker::wire::{ApiKey, ErrorCode, NO_ERROR, Request, Response};

use super::samples::{Fixture, TOPIC, topic_name};
use super::versions::error_of;

const GROUP: &str = "billing";
/// An invalid `CoordinatorType`.
const NOTHING: i8 = 9;

fn group() -> GroupId {
    GroupId(text(GROUP))
}

/// Returns a well-formed request of this API and version.
pub fn sample(api_key: ApiKey, version: i16) -> Request {
    match api_key {
        ApiKey::FindCoordinator if version < 4 => {
            // From version 1 on, use a key type that has no coordinator.
            let key_type = if version > 0 { NOTHING } else { 0 };
            FindCoordinatorRequest::default().with_key(text(GROUP)).with_key_type(key_type).into()
        }
        ApiKey::FindCoordinator => FindCoordinatorRequest::default()
            .with_key_type(NOTHING)
            .with_coordinator_keys(vec![text(GROUP)])
            .into(),
        ApiKey::JoinGroup => join("", version).into(),
        ApiKey::SyncGroup => SyncGroupRequest::default()
            .with_group_id(group())
            .with_generation_id(1)
            .with_member_id(text("m"))
            .with_protocol_type((version >= 5).then(|| text("consumer")))
            .with_protocol_name((version >= 5).then(|| text("range")))
            .into(),
        ApiKey::Heartbeat => {
            HeartbeatRequest::default().with_group_id(group()).with_member_id(text("m")).into()
        }
        ApiKey::LeaveGroup => {
            let request = LeaveGroupRequest::default().with_group_id(group());
            if version < 3 { request.with_member_id(text("m")).into() } else { request.into() }
        }
        ApiKey::OffsetCommit => commit(7).into(),
        ApiKey::OffsetFetch => fetch(version).into(),
        ApiKey::OffsetDelete => {
            let partitions = vec![OffsetDeleteRequestPartition::default()];
            let topic =
                OffsetDeleteRequestTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions);
            OffsetDeleteRequest::default().with_group_id(group()).with_topics(vec![topic]).into()
        }
        ApiKey::ListGroups => ListGroupsRequest::default().into(),
        ApiKey::DescribeGroups => DescribeGroupsRequest::default().with_groups(vec![group()]).into(),
        ApiKey::DeleteGroups => DeleteGroupsRequest::default().with_groups_names(vec![group()]).into(),
        ApiKey::ConsumerGroupHeartbeat => ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group())
            .with_member_id(text("m"))
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(vec![topic_name(TOPIC)]))
            .with_topic_partitions(Some(vec![]))
            .into(),
        ApiKey::ConsumerGroupDescribe => {
            ConsumerGroupDescribeRequest::default().with_group_ids(vec![group()]).into()
        }
        ApiKey::StreamsGroupHeartbeat => {
            let group_id = group().as_str().into();
            let member_id = "m".into();
            StreamsGroupHeartbeatRequest { group_id, member_id, member_epoch: 1, ..Default::default() }.into()
        }
        ApiKey::StreamsGroupDescribe => {
            StreamsGroupDescribeRequest { group_ids: vec![group().as_str().into()], ..Default::default() }
                .into()
        }
        other => panic!("{other:?} is not about groups"),
    }
}

fn join(member: &str, version: i16) -> JoinGroupRequest {
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(Bytes::from_static(b"m"));
    JoinGroupRequest::default()
        .with_group_id(group())
        .with_session_timeout_ms(10_000)
        .with_rebalance_timeout_ms(if version > 0 { 60_000 } else { -1 })
        .with_member_id(text(member))
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

fn commit(offset: i64) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default()
        .with_committed_offset(offset)
        .with_committed_leader_epoch(-1)
        .with_committed_metadata(Some(text("so far")));
    let topic =
        OffsetCommitRequestTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
    OffsetCommitRequest::default()
        .with_group_id(group())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic])
}

fn fetch(version: i16) -> OffsetFetchRequest {
    if version < 8 {
        let topic =
            OffsetFetchRequestTopic::default().with_name(topic_name(TOPIC)).with_partition_indexes(vec![0]);
        return OffsetFetchRequest::default().with_group_id(group()).with_topics(Some(vec![topic]));
    }
    let topic =
        OffsetFetchRequestTopics::default().with_name(topic_name(TOPIC)).with_partition_indexes(vec![0]);
    let requested = OffsetFetchRequestGroup::default().with_group_id(group()).with_topics(Some(vec![topic]));
    OffsetFetchRequest::default().with_groups(vec![requested])
}

/// Retries FindCoordinator until there is a coordinator.
fn coordinator(fixture: &mut Fixture) -> NodeId {
    let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![text(GROUP)]).into();
    for _ in 0..50 {
        let target = fixture.target(Listener::Client);
        let Some(Response::FindCoordinator(found)) = fixture.call(target, Listener::Client, &request, 6)
        else {
            panic!("no response")
        };
        if found.coordinators[0].error_code == NO_ERROR {
            return NodeId(found.coordinators[0].node_id.0);
        }
        fixture.cluster.run_for(Duration::from_millis(200));
    }
    panic!("no coordinator for {GROUP}")
}

#[test]
fn committed_offsets_are_returned_in_every_version() {
    let mut fixture = Fixture::new();
    let node = coordinator(&mut fixture);
    for version in 2..=10 {
        let offset = i64::from(version) * 10;
        let request = fixture.in_version(commit(offset).into(), version);
        let Some(Response::OffsetCommit(done)) = fixture.call(node, Listener::Client, &request, version)
        else {
            panic!("OffsetCommit v{version}")
        };
        assert_eq!(done.topics[0].partitions[0].error_code, NO_ERROR, "v{version}");
        for fetch_version in 1..=10 {
            let request = fixture.in_version(fetch(fetch_version).into(), fetch_version);
            let Some(Response::OffsetFetch(reported)) =
                fixture.call(node, Listener::Client, &request, fetch_version)
            else {
                panic!("OffsetFetch v{fetch_version}")
            };
            let (found, note) = match reported.groups.first() {
                Some(group) => {
                    let partition = &group.topics[0].partitions[0];
                    (partition.committed_offset, partition.metadata.clone())
                }
                None => {
                    let partition = &reported.topics[0].partitions[0];
                    (partition.committed_offset, partition.metadata.clone())
                }
            };
            assert_eq!((found, note.as_deref()), (offset, Some("so far")), "v{fetch_version}");
        }
    }
}

#[test]
fn an_unknown_topic_id_fails_alone_and_all_offsets_are_listed_by_id() {
    let mut fixture = Fixture::new();
    let node = coordinator(&mut fixture);
    let known = fixture.topic_id;
    let unknown = TopicId::from_u128(7);
    let mut request = commit(5);
    request.topics = [known, unknown].map(|id| request.topics[0].clone().with_topic_id(id)).into();
    let Some(Response::OffsetCommit(done)) = fixture.call(node, Listener::Client, &request.into(), 10) else {
        panic!("no response")
    };
    let results: Vec<_> =
        done.topics.iter().map(|topic| (topic.topic_id, topic.partitions[0].error_code)).collect();
    assert_eq!(results, [(known, NO_ERROR), (unknown, ErrorCode::UnknownTopicId.code())]);
    let mut request = fetch(10);
    request.groups[0].topics = None;
    let Some(Response::OffsetFetch(all)) = fixture.call(node, Listener::Client, &request.into(), 10) else {
        panic!("no response")
    };
    let [topic] = &all.groups[0].topics[..] else { panic!("expected one topic: {all:?}") };
    assert_eq!((topic.topic_id, topic.partitions[0].committed_offset), (known, 5));
}

#[test]
fn a_first_member_gets_its_member_id_and_then_joins() {
    let mut fixture = Fixture::new();
    let node = coordinator(&mut fixture);
    for version in 0..=9 {
        let mut call =
            |member: &str| match fixture.call(node, Listener::Client, &join(member, version).into(), version)
            {
                Some(Response::JoinGroup(response)) => response,
                other => panic!("JoinGroup v{version}: {other:?}"),
            };
        let mut response = call("");
        if version >= 4 {
            assert_eq!(response.error_code, ErrorCode::MemberIdRequired.code(), "v{version}");
            response = call(&response.member_id);
        }
        assert_eq!((response.error_code, response.members.len()), (NO_ERROR, 1), "v{version}: {response:?}");
        assert_eq!(response.leader, response.member_id);
        let member =
            leave_group_request::MemberIdentity::default().with_member_id(response.member_id.clone());
        let leave = LeaveGroupRequest::default().with_group_id(group()).with_members(vec![member]);
        assert!(fixture.call(node, Listener::Client, &leave.into(), 5).is_some());
    }
}

#[test]
fn invalid_group_requests_get_kafkas_error_and_change_nothing() {
    use ErrorCode::*;
    let mut fixture = Fixture::new();
    let node = coordinator(&mut fixture);
    let mut call = |request: Request, version| fixture.call(node, Listener::Client, &request, version);
    let Some(Response::JoinGroup(member)) = call(join("", 3).into(), 3) else { panic!("no response") };
    let id = member.member_id.clone();
    let generation = member.generation_id;
    let ours =
        |offset| commit(offset).with_member_id(id.clone()).with_generation_id_or_member_epoch(generation);
    let strategy = JoinGroupRequestProtocol::default().with_name(text("sticky"));
    let heartbeat = |member: &str, generation| {
        let request = HeartbeatRequest::default().with_group_id(group()).with_member_id(text(member));
        request.with_generation_id(generation)
    };
    let sync = SyncGroupRequest::default().with_group_id(group()).with_member_id(id.clone());
    let mut nowhere = ours(8);
    nowhere.topics[0].name = topic_name("nowhere");
    let mut talkative = ours(8);
    talkative.topics[0].partitions[0].committed_metadata = Some(text(&"x".repeat(4097)));
    let rejected: [(&str, Request, i16, ErrorCode); 12] = [
        ("a heartbeat of a stranger", heartbeat("x", generation).into(), 4, UnknownMemberId),
        ("a heartbeat of a past generation", heartbeat(&id, generation - 1).into(), 4, IllegalGeneration),
        ("a sync of a past generation", sync.with_generation_id(0).into(), 3, IllegalGeneration),
        ("a commit of a stranger", ours(8).with_member_id(text("x")).into(), 8, UnknownMemberId),
        (
            "a commit of a past generation",
            ours(8).with_generation_id_or_member_epoch(generation - 1).into(),
            8,
            IllegalGeneration,
        ),
        ("a commit from outside while the group has members", commit(8).into(), 8, UnknownMemberId),
        ("a commit for an unknown topic", nowhere.into(), 8, UnknownTopicOrPartition),
        ("a commit with too long a note", talkative.into(), 8, OffsetMetadataTooLarge),
        ("a session too short", join("", 3).with_session_timeout_ms(1).into(), 3, InvalidSessionTimeout),
        (
            "a session too long",
            join("", 3).with_session_timeout_ms(i32::MAX).into(),
            3,
            InvalidSessionTimeout,
        ),
        ("another protocol", join("", 3).with_protocols(vec![strategy]).into(), 3, InconsistentGroupProtocol),
        ("no group id", join("", 3).with_group_id(GroupId(text(""))).into(), 3, InvalidGroupId),
    ];
    let leader = SyncGroupRequest::default().with_group_id(group()).with_member_id(id.clone());
    for (request, version) in [(leader.with_generation_id(generation).into(), 3), (ours(7).into(), 8)] {
        assert_eq!(call(request, version).map(|response| error_of(&response)), Some(NO_ERROR));
    }
    for (what, request, version, wanted) in rejected {
        assert_eq!(call(request, version).map(|response| error_of(&response)), Some(wanted.code()), "{what}");
    }
    let Some(Response::OffsetFetch(reported)) = call(fetch(8).into(), 8) else { panic!("no response") };
    assert_eq!(reported.groups[0].topics[0].partitions[0].committed_offset, 7);
    let Some(Response::DescribeGroups(reported)) = call(sample(ApiKey::DescribeGroups, 5), 5) else {
        panic!("no response")
    };
    assert_eq!((reported.groups[0].group_state.as_str(), reported.groups[0].members.len()), ("Stable", 1));
}

//! Tests of a consumer group, driven by its members' requests to the coordinator.

use std::sync::Arc;

use super::*;
use crate::collections::VecMap;
use crate::defects::{Defect, DefectSet};
use crate::group::GroupCoordinator;
use crate::group::tests::{Harness, topic};
use crate::ids::{Offset, Uuid};
use crate::metadata::MetadataDelta;
use crate::testing::text;
use crate::time::Duration;
use crate::trace::Observation;
use crate::wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use crate::wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, GroupId, JoinGroupRequest,
    ListGroupsRequest, TopicName,
};
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Response};

/// The id of the topic `orders`, which has two partitions.
const ORDERS: u128 = 2;

/// The result of a heartbeat: the member epoch, and the partition indexes of all topics if the response has
/// an assignment.
pub(in crate::group) type HeartbeatResult = Result<(i32, Option<Vec<i32>>), ErrorCode>;

pub(in crate::group) fn join(member: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_member_id(text(member))
        .with_rebalance_timeout_ms(30_000)
        .with_subscribed_topic_names(Some(vec![TopicName(text("orders"))]))
        .with_topic_partitions(Some(vec![]))
}

pub(in crate::group) fn heartbeat_request(
    member: &str,
    epoch: i32,
    owned: Option<&[i32]>,
) -> ConsumerGroupHeartbeatRequest {
    let owned = owned.map(|owned| {
        let orders = TopicPartitions::default().with_topic_id(Uuid::from_u128(ORDERS));
        vec![orders.with_partitions(owned.to_vec())]
    });
    let request = join(member).with_member_epoch(epoch).with_subscribed_topic_names(None);
    request.with_rebalance_timeout_ms(-1).with_topic_partitions(owned)
}

impl Harness {
    pub(in crate::group) fn send_heartbeat(
        &mut self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> HeartbeatResult {
        let to = self.to(ApiKey::ConsumerGroupHeartbeat, 1);
        self.send(to, request.clone());
        let Some(Response::ConsumerGroupHeartbeat(response)) = self.responses.pop() else {
            panic!("no response")
        };
        if response.error_code != NO_ERROR {
            return Err(ErrorCode::try_from_code(response.error_code).unwrap());
        }
        let partitions = response.assignment.map(|assignment| {
            assignment.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
        });
        Ok((response.member_epoch, partitions))
    }

    pub(in crate::group) fn advance(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        self.call(GroupCoordinator::handle_timer);
    }

    fn make_topic(&mut self, name: &str, id: u128, partitions: i32) {
        self.apply(&topic(name, id, partitions));
        self.call(|groups, context| groups.topics_changed(&[], context));
    }

    /// Returns the group's state, its group epoch and each member's epoch.
    pub(in crate::group) fn described(&mut self) -> (String, i32, Vec<(String, i32)>) {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(text("g"))]);
        let mut reported = None;
        self.call(|groups, context| {
            reported =
                crate::group::admin::describe_consumer_groups(&groups.groups, &request, context).groups.pop()
        });
        let group = reported.unwrap();
        let members = group.members.iter().map(|member| (member.member_id.to_string(), member.member_epoch));
        (group.group_state.to_string(), group.group_epoch, members.collect())
    }
}

/// Creates a group in which `a` owns both partitions and `b` has just joined.
fn two_members(defects: DefectSet) -> Harness {
    let mut harness = Harness::with(defects);
    assert_eq!(harness.send_heartbeat(&join("a")), Ok((2, Some(vec![0, 1]))));
    assert_eq!(harness.send_heartbeat(&join("b")), Ok((3, Some(vec![]))));
    harness
}

#[test]
fn a_new_member_gets_its_partitions_once_they_are_released() {
    let mut harness = two_members(DefectSet::none());
    assert_eq!(
        harness.send_heartbeat(&heartbeat_request("a", 2, None)),
        Ok((2, Some(vec![0]))),
        "must revoke one partition"
    );
    assert_eq!(harness.send_heartbeat(&heartbeat_request("b", 3, None)), Ok((3, None)));
    harness.set_leadership(Some(1));
    assert_eq!(harness.described(), ("Reconciling".into(), 3, vec![("a".into(), 2), ("b".into(), 3)]));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, Some(&[0]))), Ok((3, None)));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("b", 3, None)), Ok((3, Some(vec![1]))));
    harness.set_leadership(Some(1));
    assert_eq!(harness.described(), ("Stable".into(), 3, vec![("a".into(), 3), ("b".into(), 3)]));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("b", LEAVE_EPOCH, None)), Ok((LEAVE_EPOCH, None)));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 3, None)), Ok((4, Some(vec![0, 1]))));
}

#[test]
fn heartbeat_responses_wait_for_the_commit() {
    let mut harness = Harness::new();
    harness.set_leadership(None);
    for partition in 0..4 {
        harness.call(|groups, context| groups.update_leadership(partition, Some((2, 0)), context));
    }
    let to = harness.to(ApiKey::ConsumerGroupHeartbeat, 1);
    harness.events.clear();
    harness.send(to, join("a"));
    assert!(harness.responses.is_empty() && harness.events.is_empty());
    harness.set_leadership(Some(2));
    assert_eq!(harness.responses.len(), 1);
    let targets = harness
        .events
        .iter()
        .filter(|observation| matches!(observation, Observation::GroupTarget { .. }))
        .count();
    let members = harness
        .events
        .iter()
        .filter(|observation| matches!(observation, Observation::GroupMembers { .. }))
        .count();
    assert_eq!((targets, members), (1, 2), "one event creates the group and one assigns to its member");
}

#[test]
fn a_member_that_missed_a_response_continues_and_a_fenced_one_rejoins() {
    let mut harness = two_members(DefectSet::none());
    harness.send_heartbeat(&heartbeat_request("a", 2, None)).unwrap();
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, Some(&[0]))), Ok((3, None)));
    assert_eq!(
        harness.send_heartbeat(&heartbeat_request("a", 2, Some(&[0]))),
        Ok((3, None)),
        "a retry after a lost response"
    );
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, None)), Err(ErrorCode::FencedMemberEpoch));
    assert_eq!(
        harness.send_heartbeat(&heartbeat_request("a", 2, Some(&[0, 1]))),
        Err(ErrorCode::FencedMemberEpoch)
    );
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 9, None)), Err(ErrorCode::FencedMemberEpoch));
    assert_eq!(harness.send_heartbeat(&join("a")), Ok((3, Some(vec![0]))));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("c", 3, None)), Err(ErrorCode::UnknownMemberId));
    let mut harness = two_members(DefectSet::of([Defect::RejectEpochZero]));
    harness.send_heartbeat(&heartbeat_request("a", 2, None)).unwrap();
    harness.send_heartbeat(&heartbeat_request("a", 2, Some(&[0]))).unwrap();
    assert_eq!(harness.send_heartbeat(&join("a")), Err(ErrorCode::FencedMemberEpoch));
}

#[test]
fn session_and_rebalance_timeouts_remove_a_member() {
    let mut harness = two_members(DefectSet::none());
    harness.send_heartbeat(&heartbeat_request("a", 2, None)).unwrap();
    harness.advance(29);
    harness.send_heartbeat(&heartbeat_request("a", 2, None)).unwrap();
    harness.send_heartbeat(&heartbeat_request("b", 3, None)).unwrap();
    harness.advance(1);
    assert_eq!(
        harness.send_heartbeat(&heartbeat_request("a", 2, None)),
        Err(ErrorCode::UnknownMemberId),
        "it did not revoke in time"
    );
    assert_eq!(harness.send_heartbeat(&heartbeat_request("b", 3, None)), Ok((4, Some(vec![0, 1]))));
    harness.advance(45);
    assert_eq!(harness.send_heartbeat(&heartbeat_request("b", 4, None)), Err(ErrorCode::UnknownMemberId));
    harness.set_leadership(Some(1));
    assert_eq!(harness.described().0, "Empty");
}

#[test]
fn a_static_member_that_leaves_temporarily_keeps_its_assignment() {
    let mut harness = Harness::new();
    let instance = |request: ConsumerGroupHeartbeatRequest| request.with_instance_id(Some(text("i")));
    assert_eq!(harness.send_heartbeat(&instance(join("a"))), Ok((2, Some(vec![0, 1]))));
    assert_eq!(harness.send_heartbeat(&instance(join("a2"))), Err(ErrorCode::UnreleasedInstanceId));
    let away = instance(heartbeat_request("a", LEAVE_STATIC_EPOCH, None));
    assert_eq!(harness.send_heartbeat(&away), Ok((LEAVE_STATIC_EPOCH, None)));
    assert_eq!(harness.send_heartbeat(&join("b")), Ok((3, Some(vec![]))));
    assert_eq!(
        harness.send_heartbeat(&instance(join("a2"))),
        Ok((3, Some(vec![0]))),
        "the group had not waited"
    );
    assert_eq!(harness.send_heartbeat(&heartbeat_request("b", 3, None)), Ok((3, Some(vec![1]))));
    assert_eq!(
        harness.send_heartbeat(&instance(heartbeat_request("a", 2, None))),
        Err(ErrorCode::FencedInstanceId)
    );
    harness.send_heartbeat(&instance(heartbeat_request("a2", LEAVE_STATIC_EPOCH, None))).unwrap();
    harness.advance(44);
    harness.send_heartbeat(&heartbeat_request("b", 3, None)).unwrap();
    harness.advance(1);
    assert_eq!(
        harness.send_heartbeat(&heartbeat_request("b", 3, None)),
        Ok((4, Some(vec![0, 1]))),
        "it did not come back"
    );
}

#[test]
fn the_group_survives_a_coordinator_change() {
    let mut harness = two_members(DefectSet::none());
    harness.send_heartbeat(&heartbeat_request("a", 2, None)).unwrap();
    harness.set_leadership(None);
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, None)), Err(ErrorCode::NotCoordinator));
    harness.now += Duration::from_secs(40);
    harness.events.clear();
    harness.set_leadership(Some(2));
    let all = harness
        .events
        .iter()
        .filter(|observation| matches!(observation, Observation::GroupMembers { is_all: true, .. }));
    assert_eq!(all.count(), 1);
    assert_eq!(
        harness.send_heartbeat(&heartbeat_request("a", 2, None)),
        Ok((2, None)),
        "must still revoke one partition"
    );
    harness.advance(29);
    assert_eq!(harness.send_heartbeat(&heartbeat_request("b", 3, None)), Ok((3, None)));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, Some(&[0]))), Ok((3, None)));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("b", 3, None)), Ok((3, Some(vec![1]))));
}

#[test]
fn new_partitions_and_newly_matching_topics_are_assigned() {
    let mut harness = Harness::new();
    let pattern = |pattern: &str| join("a").with_subscribed_topic_regex(Some(text(pattern)));
    assert_eq!(harness.send_heartbeat(&pattern("or(ders")), Err(ErrorCode::InvalidRegularExpression));
    let only = pattern("new-.*").with_subscribed_topic_names(None);
    assert_eq!(harness.send_heartbeat(&only), Ok((2, Some(vec![]))));
    harness.make_topic("new-things", 9, 1);
    harness.make_topic("renew-things", 10, 5);
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, None)), Ok((2, None)), "not at once");
    harness.advance(11);
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, None)), Ok((3, Some(vec![0]))));
    let empty = heartbeat_request("a", 3, None).with_subscribed_topic_regex(Some(text("")));
    let orders = empty.with_subscribed_topic_names(Some(vec![TopicName(text("orders"))]));
    assert_eq!(
        harness.send_heartbeat(&orders).unwrap().1,
        Some(vec![]),
        "an empty regular expression unsubscribes"
    );
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 3, Some(&[]))), Ok((4, Some(vec![0, 1]))));
    let mut grown = topic("orders", ORDERS, 3);
    let offset = harness.image.applied_offset + 1;
    harness.image.apply(offset, &grown.remove(3), &mut MetadataDelta::default());
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 4, None)), Ok((5, Some(vec![0, 1, 2]))));
}

#[test]
fn only_members_in_their_epoch_commit() {
    let mut harness = two_members(DefectSet::none());
    harness.commit("g", 0, 5, -1);
    assert_eq!(harness.committed(), Some(ErrorCode::UnknownMemberId.code()), "the group is not empty");
    let group = |harness: &Harness, member: &str, epoch: i32, version: i16| {
        let shards = harness.coordinator.groups.runtime.partitions();
        let group = shards.filter_map(|(_, shard)| shard.written.consumers.get("g")).next().unwrap().clone();
        group.check_commit(member, epoch, version, std::iter::empty())
    };
    assert_eq!(group(&harness, "a", 2, 9), Ok(()));
    assert_eq!(group(&harness, "a", 3, 9), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(group(&harness, "a", 2, 8), Err(ErrorCode::UnsupportedVersion));
    assert_eq!(group(&harness, "z", 2, 9), Err(ErrorCode::UnknownMemberId));
}

#[test]
fn an_empty_group_changes_its_protocol() {
    let mut harness = Harness::new();
    harness.commit("g", 0, 5, -1);
    harness.set_leadership(Some(1));
    harness.responses.clear();
    harness.send_heartbeat(&join("a")).unwrap();
    let classic =
        JoinGroupRequest::default().with_group_id(GroupId(text("g"))).with_session_timeout_ms(10_000);
    let to = harness.to(ApiKey::JoinGroup, 3);
    let rejected = |harness: &mut Harness| {
        harness.send(to, classic.clone());
        let Some(Response::JoinGroup(response)) = harness.responses.pop() else { panic!("no response") };
        response.error_code
    };
    assert_eq!(rejected(&mut harness), ErrorCode::InconsistentGroupProtocol.code());
    let types = |harness: &Harness| {
        let listed =
            crate::group::admin::list_groups(&harness.coordinator.groups, &ListGroupsRequest::default())
                .groups;
        listed.into_iter().map(|group| group.group_type.to_string()).collect::<Vec<_>>()
    };
    harness.set_leadership(Some(1));
    assert_eq!(types(&harness), ["consumer"]);
    harness.send_heartbeat(&heartbeat_request("a", LEAVE_EPOCH, None)).unwrap();
    rejected(&mut harness);
    harness.set_leadership(Some(1));
    assert_eq!(types(&harness), ["classic"]);
    let offsets: VecMap<_, Offset> = harness
        .coordinator
        .groups
        .runtime
        .partitions()
        .flat_map(|(_, shard)| shard.committed.offsets.get("g"))
        .flatten()
        .map(|((topic, partition), committed)| ((topic.clone(), *partition), committed.offset))
        .collect();
    assert_eq!(offsets, [((Arc::from("orders"), 0), 5)].into_iter().collect(), "offsets stay");
}

#[test]
fn the_target_assignment_is_computed_at_most_once_per_interval() {
    let mut harness = Harness::new();
    harness.coordinator.groups.config.group_consumer_assignment_interval = Duration::from_secs(1);
    assert_eq!(harness.send_heartbeat(&join("a")), Ok((2, Some(vec![0, 1]))));
    assert_eq!(harness.send_heartbeat(&join("b")), Ok((2, Some(vec![]))));
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, None)), Ok((2, None)));
    harness.advance(1);
    assert_eq!(harness.send_heartbeat(&heartbeat_request("a", 2, None)), Ok((2, Some(vec![0]))));
}

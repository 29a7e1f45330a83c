//! Tests of a group member against a scripted coordinator.

mod consumer_protocol;

use std::sync::Arc;

use broker::collections::VecSet;
use broker::defects::DefectSet;
use broker::ids::TopicPartition;
use broker::io::Input;
use broker::log::BatchBuilder;
use broker::time::Instant;
use broker::wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use broker::wire::messages::find_coordinator_response::Coordinator;
use broker::wire::messages::join_group_response::JoinGroupResponseMember;
use broker::wire::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use broker::wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use broker::wire::messages::{
    BrokerId, FetchResponse, FindCoordinatorResponse, HeartbeatResponse, JoinGroupResponse,
    LeaveGroupResponse, OffsetCommitResponse, OffsetFetchResponse, SyncGroupResponse, TopicName,
};
use broker::wire::{ErrorCode, NO_ERROR, Request};
use plan::history::HistoryEvent;

use super::subscription::{assigned, assignment, subscriber, text};
use super::{Assignor, GroupConsumer, GroupMember};
use crate::client::ConsumerConfig;
use crate::client::testing::{
    Client, FakeCluster, ReceivedRequest, TOPIC, TOPIC_ID, bootstrap, topic, values,
};
use crate::host::Outputs;

type Fake = FakeCluster<GroupConsumer>;

fn consumer(configs: &[(&str, &str)], instance: Option<&str>) -> GroupConsumer {
    let mut all = vec![("auto.offset.reset", "earliest"), ("auto.commit.interval.ms", "1000")];
    all.extend(configs);
    let member = GroupMember {
        library: Default::default(),
        client_id: "b-0".into(),
        group: "billing".into(),
        instance_id: instance.map(Arc::from),
        topics: vec![topic()],
        pattern: None,
        may_outlive_offsets: false,
        defects: DefectSet::none(),
    };
    GroupConsumer::new(member, ConsumerConfig::from_map(&values(&all)).unwrap(), &bootstrap(), 7)
}

/// Takes the oldest matching request.
fn next<C: Client>(cluster: &mut FakeCluster<C>, is_it: fn(&Request) -> bool) -> ReceivedRequest {
    let waiting: Vec<&Request> = cluster.received.iter().map(|received| &received.request).collect();
    let Some(at) = waiting.iter().position(|request| is_it(request)) else {
        panic!("no such request; pending: {waiting:?}")
    };
    cluster.received.remove(at).expect("it is there")
}

fn has(cluster: &Fake, is_it: fn(&Request) -> bool) -> bool {
    cluster.received.iter().any(|received| is_it(&received.request))
}

const COMMIT: fn(&Request) -> bool = |request| matches!(request, Request::OffsetCommit(_));
const JOIN: fn(&Request) -> bool = |request| matches!(request, Request::JoinGroup(_));
const LEAVE: fn(&Request) -> bool = |request| matches!(request, Request::LeaveGroup(_));
const FETCH: fn(&Request) -> bool = |request| matches!(request, Request::Fetch(_));

fn found<C: Client>(cluster: &mut FakeCluster<C>, node: i32) {
    let received = next(cluster, |request| matches!(request, Request::FindCoordinator(_)));
    let found = Coordinator::default().with_node_id(BrokerId(node)).with_error_code(NO_ERROR);
    let found = found.with_host(text(&format!("b{node}"))).with_port(9092);
    cluster.respond(&received, FindCoordinatorResponse::default().with_coordinators(vec![found]));
}

/// Responds to a JoinGroup, making the member `m` the leader of `generation`. Returns the partitions that it
/// claims.
fn joined<C: Client>(cluster: &mut FakeCluster<C>, generation: i32) -> VecSet<TopicPartition> {
    let received = next(cluster, JOIN);
    let Request::JoinGroup(request) = &received.request else { panic!("{:?}", received.request) };
    let protocol = request.protocols[0].clone();
    let member =
        JoinGroupResponseMember::default().with_member_id(text("m")).with_metadata(protocol.metadata);
    let claim = subscriber(Assignor::CooperativeSticky, &member).claim;
    let response = JoinGroupResponse::default()
        .with_generation_id(generation)
        .with_protocol_type(Some(text("consumer")))
        .with_protocol_name(Some(protocol.name))
        .with_leader(text("m"))
        .with_member_id(text("m"))
        .with_members(vec![member]);
    cluster.respond(&received, response);
    claim.partitions
}

fn partitions(numbers: &[i32]) -> VecSet<TopicPartition> {
    numbers.iter().map(|number| TopicPartition::new(TOPIC, *number)).collect()
}

/// Responds to the SyncGroup with these partitions; `None`: with the member's own assignment.
fn synced<C: Client>(cluster: &mut FakeCluster<C>, assigned: Option<&[i32]>) {
    let received = next(cluster, |request| matches!(request, Request::SyncGroup(_)));
    let Request::SyncGroup(request) = &received.request else { panic!("{:?}", received.request) };
    let of_leader = request.assignments.iter().find(|assigned| assigned.member_id.as_str() == "m");
    let leader_assignment = of_leader.expect("the leader assigns to itself").assignment.clone();
    let assigned = assigned.map_or(leader_assignment, |assigned| assignment(&partitions(assigned)));
    cluster.respond(&received, SyncGroupResponse::default().with_assignment(assigned));
}

/// Expects an OffsetFetch for these partitions and responds with the committed offset.
fn respond_to_offset_fetch<C: Client>(cluster: &mut FakeCluster<C>, numbers: &[i32], committed: i64) {
    let received = next(cluster, |request| matches!(request, Request::OffsetFetch(_)));
    let Request::OffsetFetch(request) = &received.request else { panic!("{:?}", received.request) };
    assert_eq!(request.groups[0].topics.as_ref().unwrap()[0].partition_indexes, numbers);
    let partition = |number: &i32| {
        OffsetFetchResponsePartitions::default()
            .with_partition_index(*number)
            .with_committed_offset(committed)
            .with_committed_leader_epoch(-1)
            .with_metadata(Some(text("")))
    };
    let topic = OffsetFetchResponseTopics::default()
        .with_name(TopicName(text(TOPIC)))
        .with_partitions(numbers.iter().map(partition).collect());
    let group = OffsetFetchResponseGroup::default().with_topics(vec![topic]);
    cluster.respond(&received, OffsetFetchResponse::default().with_groups(vec![group]));
}

/// Reads partition 0 from offset 40 in generation 1.
fn reading_with<C: Client>(consumer: C) -> FakeCluster<C> {
    let mut cluster = FakeCluster::new(consumer);
    found(&mut cluster, 2);
    joined(&mut cluster, 1);
    synced(&mut cluster, None);
    respond_to_offset_fetch(&mut cluster, &[0], 40);
    cluster
}

fn reading() -> Fake {
    reading_with(consumer(&[], None))
}

/// Responds to the next heartbeat with this error code.
fn heartbeat<C: Client>(cluster: &mut FakeCluster<C>, error: i16) {
    cluster.advance_ms(3_000); // heartbeat.interval.ms
    let heartbeat = next(cluster, |request| matches!(request, Request::Heartbeat(_)));
    cluster.respond(&heartbeat, HeartbeatResponse::default().with_error_code(error));
}

/// Responds to the fetch in flight with one record at this offset of partition 0.
fn record<C: Client>(cluster: &mut FakeCluster<C>, offset: i64) {
    let fetch = next(cluster, FETCH);
    let mut records = BatchBuilder::new().base_offset(offset).leader_epoch(1);
    records.push(0, None, Some(&9_u64.to_be_bytes()), &[]);
    let data = PartitionData::default().with_records(Some(records.build())).with_high_watermark(offset + 1);
    let Request::Fetch(request) = &fetch.request else { panic!("{:?}", fetch.request) };
    let others = request.topics[0].partitions.iter().filter(|received| received.partition != 0);
    let others = others.map(|received| PartitionData::default().with_partition_index(received.partition));
    let partitions = std::iter::once(data).chain(others).collect();
    let topic = FetchableTopicResponse::default().with_topic_id(TOPIC_ID).with_partitions(partitions);
    cluster.respond(&fetch, FetchResponse::default().with_responses(vec![topic]));
}

/// Expects a commit of this offset of partition 0 and responds with this error code.
fn committed(cluster: &mut Fake, offset: i64, error: i16) {
    let received = next(cluster, COMMIT);
    let Request::OffsetCommit(request) = &received.request else { panic!("{:?}", received.request) };
    assert_eq!(request.topics[0].partitions[0].committed_offset, offset);
    let partition = OffsetCommitResponsePartition::default().with_error_code(error);
    let topic = OffsetCommitResponseTopic::default()
        .with_name(TopicName(text(TOPIC)))
        .with_partitions(vec![partition]);
    cluster.respond(&received, OffsetCommitResponse::default().with_topics(vec![topic]));
}

fn revocations<C>(cluster: &FakeCluster<C>) -> Vec<bool> {
    let lost = |event: &HistoryEvent| match event {
        HistoryEvent::GroupRevoked { is_lost, .. } => Some(*is_lost),
        _ => None,
    };
    cluster.history.iter().filter_map(lost).collect()
}

fn polled(cluster: &Fake) -> usize {
    cluster.history.iter().filter(|event| matches!(event, HistoryEvent::Polled { .. })).count()
}

#[test]
fn a_member_reads_its_assignment_from_the_committed_offsets() {
    let mut cluster = reading();
    let Request::Fetch(fetch) = next(&mut cluster, FETCH).request else { panic!() };
    assert_eq!(fetch.topics[0].partitions[0].fetch_offset, 40);
    let group: Arc<str> = "billing".into();
    let partitions = partitions(&[0]).into_iter().collect();
    assert!(cluster.history.contains(&HistoryEvent::GroupAssigned { group, generation: 1, partitions }));
}

#[test]
fn a_leader_without_the_metadata_of_its_topic_waits_for_an_update_before_it_assigns() {
    const SYNC: fn(&Request) -> bool = |request| matches!(request, Request::SyncGroup(_));
    for (is_topic_known, expected) in [(true, partitions(&[0])), (false, partitions(&[]))] {
        let mut cluster = FakeCluster::unstarted(consumer(&[], None));
        cluster.is_topic_known = false;
        cluster.input(Input::TimerDue);
        found(&mut cluster, 2);
        joined(&mut cluster, 1);
        assert!(!has(&cluster, SYNC));
        cluster.is_topic_known = is_topic_known;
        cluster.advance_ms(1_000);
        let Request::SyncGroup(request) = next(&mut cluster, SYNC).request else { unreachable!() };
        assert_eq!(assigned(&request.assignments[0].assignment), expected);
    }
}

#[test]
fn kafka_14196_nothing_is_delivered_between_the_last_commit_and_the_rebalance() {
    let mut cluster = reading_with(consumer(&[("auto.commit.interval.ms", "60000")], None));
    record(&mut cluster, 40);
    heartbeat(&mut cluster, ErrorCode::RebalanceInProgress.code());
    record(&mut cluster, 41);
    assert_eq!((polled(&cluster), revocations(&cluster).len(), has(&cluster, JOIN)), (1, 0, false));
    committed(&mut cluster, 41, NO_ERROR);
    assert_eq!((polled(&cluster), revocations(&cluster)), (1, vec![false]));
    let Request::JoinGroup(request) = next(&mut cluster, JOIN).request else { panic!() };
    assert_eq!(request.member_id.as_str(), "m", "the member keeps its id");
}

#[test]
fn an_evicted_member_rejoins_with_a_new_member_id() {
    let mut cluster = reading();
    heartbeat(&mut cluster, ErrorCode::UnknownMemberId.code());
    assert_eq!(revocations(&cluster), [true]);
    let Request::JoinGroup(request) = next(&mut cluster, JOIN).request else { panic!() };
    assert_eq!(request.member_id.as_str(), "");
}

#[test]
fn kip_345_a_fenced_instance_stops() {
    let mut cluster = reading_with(consumer(&[], Some("b-0")));
    heartbeat(&mut cluster, ErrorCode::FencedInstanceId.code());
    cluster.advance_ms(10_000);
    assert_eq!((revocations(&cluster), has(&cluster, JOIN)), (vec![true], false));
    let fenced = |event: &&HistoryEvent| matches!(event, HistoryEvent::GroupFenced { .. });
    assert_eq!(cluster.history.iter().filter(fenced).count(), 1);
    assert_eq!(cluster.exit.as_deref(), Some("FENCED_INSTANCE_ID"));
}

#[test]
fn a_moved_coordinator_is_rediscovered() {
    let mut cluster = reading();
    heartbeat(&mut cluster, ErrorCode::NotCoordinator.code());
    cluster.advance_ms(500);
    found(&mut cluster, 3);
    cluster.advance_ms(3_000);
    assert_eq!(next(&mut cluster, |request| matches!(request, Request::Heartbeat(_))).broker, 3);
    assert!(revocations(&cluster).is_empty(), "the member keeps reading");
}

#[test]
fn a_member_whose_sync_stalls_rediscovers_the_coordinator() {
    let mut cluster = FakeCluster::new(consumer(&[("session.timeout.ms", "10000")], None));
    found(&mut cluster, 2);
    joined(&mut cluster, 1);
    heartbeat(&mut cluster, ErrorCode::RebalanceInProgress.code());
    assert!(!has(&cluster, JOIN), "it knows that the group rebalances");
    cluster.advance_ms(10_000);
    found(&mut cluster, 3);
    assert_eq!(next(&mut cluster, JOIN).broker, 3);
}

#[test]
fn a_commit_is_retried_after_a_retriable_error() {
    let mut cluster = reading();
    record(&mut cluster, 40);
    cluster.advance_ms(1_000);
    committed(&mut cluster, 41, ErrorCode::CoordinatorLoadInProgress.code());
    cluster.advance_ms(200);
    committed(&mut cluster, 41, NO_ERROR);
    assert!(cluster.history.iter().any(|event| matches!(event, HistoryEvent::OffsetsCommitted { .. })));
    cluster.advance_ms(1_000);
    assert!(!has(&cluster, COMMIT), "nothing new was read");
}

#[test]
fn a_leader_assigns_a_topic_once_its_metadata_arrives() {
    let mut cluster = FakeCluster::unstarted(consumer(&[], None));
    cluster.is_topic_known = false;
    cluster.input(Input::TimerDue);
    found(&mut cluster, 2);
    joined(&mut cluster, 1);
    cluster.advance_ms(500);
    synced(&mut cluster, None);
    cluster.is_topic_known = true;
    cluster.advance_ms(2_000);
    joined(&mut cluster, 2);
    synced(&mut cluster, None);
    respond_to_offset_fetch(&mut cluster, &[0], -1);
}

#[test]
fn a_new_partition_triggers_a_rejoin_despite_later_stale_metadata() {
    let configs = [("auto.commit.interval.ms", "60000"), ("metadata.max.age.ms", "1000")];
    let mut cluster = reading_with(consumer(&configs, None));
    record(&mut cluster, 40);
    cluster.leaders.insert(1, (1, 1));
    cluster.advance_ms(1_000);
    assert_eq!((has(&cluster, COMMIT), has(&cluster, JOIN)), (true, false), "it commits first");
    cluster.leaders.remove(&1);
    cluster.advance_ms(1_000);
    committed(&mut cluster, 41, NO_ERROR);
    joined(&mut cluster, 2);
}

#[test]
fn kip_429_a_cooperative_member_keeps_reading_and_revokes_only_moved_partitions() {
    let mut cluster = FakeCluster::unstarted(consumer(
        &[("partition.assignment.strategy", "cooperative-sticky"), ("enable.auto.commit", "false")],
        None,
    ));
    cluster.leaders.insert(1, (1, 1));
    cluster.input(Input::TimerDue);
    found(&mut cluster, 2);
    assert_eq!(joined(&mut cluster, 1), partitions(&[]));
    synced(&mut cluster, None);
    respond_to_offset_fetch(&mut cluster, &[0, 1], 40);
    heartbeat(&mut cluster, ErrorCode::RebalanceInProgress.code());
    record(&mut cluster, 40);
    assert_eq!(polled(&cluster), 1, "while it joins");
    assert_eq!(joined(&mut cluster, 2), partitions(&[0, 1]));
    synced(&mut cluster, Some(&[0]));
    // The member has revoked partition 1, so it can be assigned to another.
    assert_eq!(joined(&mut cluster, 3), partitions(&[0]));
    synced(&mut cluster, Some(&[0]));
    record(&mut cluster, 41);
    assert_eq!((polled(&cluster), revocations(&cluster)), (2, vec![]));
}

#[test]
fn close_commits_and_leaves() {
    let mut cluster = reading_with(consumer(&[("auto.commit.interval.ms", "60000")], None));
    record(&mut cluster, 40);
    cluster.act(|client, now, out| client.close(now, out));
    assert!(!has(&cluster, LEAVE));
    committed(&mut cluster, 41, NO_ERROR);
    let received = next(&mut cluster, LEAVE);
    let Request::LeaveGroup(request) = &received.request else { panic!() };
    assert_eq!((request.members[0].member_id.as_str(), cluster.client.is_closed()), ("m", false));
    cluster.respond(&received, LeaveGroupResponse::default());
    assert_eq!((cluster.client.is_closed(), revocations(&cluster)), (true, vec![false]));
}

#[test]
fn kip_345_a_static_member_closes_without_leave_group() {
    let mut cluster = reading_with(consumer(&[], Some("b-0")));
    cluster.act(|client, now, out| client.close(now, out));
    assert_eq!((cluster.client.is_closed(), has(&cluster, LEAVE)), (true, false));
}

/// A consumer whose application never finishes processing the records of one poll.
struct Stuck(GroupConsumer, usize);

impl Client for Stuck {
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        self.0.step(now, input, out);
        if self.1 == 0 {
            self.1 = self.0.poll(now, out).len();
        }
    }
    fn next_deadline(&self) -> Option<Instant> {
        self.0.next_deadline()
    }
}

#[test]
fn kip_62_a_member_that_does_not_poll_leaves_the_group() {
    let config = [("max.poll.interval.ms", "5000"), ("enable.auto.commit", "false")];
    let mut cluster = reading_with(Stuck(consumer(&config, None), 0));
    record(&mut cluster, 40);
    heartbeat(&mut cluster, NO_ERROR);
    cluster.advance_ms(1_900);
    assert!(!cluster.received.iter().any(|received| LEAVE(&received.request)));
    cluster.advance_ms(100);
    next(&mut cluster, LEAVE);
    assert!(revocations(&cluster).is_empty(), "the application is notified at its next poll");
    cluster.client.1 = 0;
    cluster.input(Input::TimerDue);
    assert_eq!(revocations(&cluster), [true]);
}

#[test]
fn without_a_reset_policy_a_group_that_has_committed_nothing_reads_nothing() {
    let mut cluster = FakeCluster::new(consumer(&[("auto.offset.reset", "none")], None));
    found(&mut cluster, 2);
    joined(&mut cluster, 1);
    synced(&mut cluster, None);
    respond_to_offset_fetch(&mut cluster, &[0], -1);
    cluster.advance_ms(2_000);
    assert!(!has(&cluster, |request| matches!(request, Request::ListOffsets(_) | Request::Fetch(_))));
}

#[test]
fn without_a_reset_policy_a_member_that_is_out_of_range_stops() {
    let mut cluster = reading_with(consumer(&[("auto.offset.reset", "none")], None));
    let fetch = next(&mut cluster, FETCH);
    let data = PartitionData::default().with_error_code(ErrorCode::OffsetOutOfRange.code());
    let topic = FetchableTopicResponse::default().with_topic_id(TOPIC_ID).with_partitions(vec![data]);
    cluster.respond(&fetch, FetchResponse::default().with_responses(vec![topic]));
    cluster.advance_ms(1_000);
    assert!(!has(&cluster, |request| matches!(request, Request::ListOffsets(_) | Request::Fetch(_))));
}

#[test]
fn an_assignment_round_trips() {
    assert_eq!(assigned(&assignment(&partitions(&[3, 1]))), partitions(&[1, 3]));
}

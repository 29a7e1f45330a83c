//! Tests of a member with server-side assignment (KIP-848).

use broker::wire::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use broker::wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::*;

const HEARTBEAT: fn(&Request) -> bool = |request| matches!(request, Request::ConsumerGroupHeartbeat(_));

/// The contents of a heartbeat: the epoch, whether it has the full state, and the owned partitions if it
/// reports them.
type HeartbeatSummary = (i32, bool, Option<Vec<i32>>);

fn summarize(request: &ConsumerGroupHeartbeatRequest) -> HeartbeatSummary {
    let partitions = request.topic_partitions.as_ref();
    let owned = partitions.map(|topics| topics.iter().flat_map(|topic| topic.partitions.clone()).collect());
    (request.member_epoch, request.subscribed_topic_names.is_some(), owned)
}

/// Responds to the next heartbeat; `assigned` is the new assignment, if any.
fn heartbeat(cluster: &mut Fake, epoch: i32, assigned: Option<&[i32]>) -> HeartbeatSummary {
    let received = next(cluster, HEARTBEAT);
    let Request::ConsumerGroupHeartbeat(request) = &received.request else {
        panic!("{:?}", received.request)
    };
    let assigned = assigned.map(|assigned| {
        let topic = TopicPartitions::default().with_topic_id(TOPIC_ID).with_partitions(assigned.to_vec());
        Assignment::default().with_topic_partitions(vec![topic])
    });
    let response = ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(request.member_id.clone()))
        .with_member_epoch(epoch)
        .with_heartbeat_interval_ms(2_000)
        .with_assignment(assigned);
    cluster.respond(&received, response);
    summarize(request)
}

/// Reads partition 0 from offset 40 in epoch 1.
fn reading() -> Fake {
    reading_with(&[("group.protocol", "consumer")])
}

fn reading_with(configs: &[(&str, &str)]) -> Fake {
    let mut cluster = FakeCluster::new(consumer(configs, None));
    found(&mut cluster, 2);
    assert_eq!(heartbeat(&mut cluster, 1, Some(&[0])), (0, true, Some(vec![])));
    assert_eq!(heartbeat(&mut cluster, 1, None), (1, false, Some(vec![0])), "acknowledged immediately");
    respond_to_offset_fetch(&mut cluster, &[0], 40);
    cluster
}

#[test]
fn a_member_joins_and_then_sends_only_changes() {
    let mut cluster = reading();
    assert!(!has(&cluster, HEARTBEAT));
    cluster.advance_ms(2_000);
    assert_eq!(heartbeat(&mut cluster, 1, None), (1, false, None));
}

#[test]
fn partitions_are_committed_before_revocation() {
    let mut cluster = reading();
    record(&mut cluster, 40);
    cluster.advance_ms(900);
    cluster.advance_ms(1_100);
    committed(&mut cluster, 41, NO_ERROR);
    record(&mut cluster, 41);
    heartbeat(&mut cluster, 1, Some(&[]));
    assert!(!has(&cluster, HEARTBEAT), "it still reads");
    committed(&mut cluster, 42, NO_ERROR);
    assert_eq!(heartbeat(&mut cluster, 2, None), (1, false, Some(vec![])));
}

#[test]
fn a_fenced_member_loses_its_partitions_and_rejoins() {
    for error in [ErrorCode::FencedMemberEpoch, ErrorCode::UnknownMemberId, ErrorCode::GroupIdNotFound] {
        let mut cluster = reading();
        cluster.advance_ms(2_000);
        let received = next(&mut cluster, HEARTBEAT);
        cluster.respond(&received, ConsumerGroupHeartbeatResponse::default().with_error_code(error.code()));
        assert_eq!(revocations(&cluster), [true], "{error:?}");
        assert_eq!(heartbeat(&mut cluster, 3, Some(&[0])), (0, true, Some(vec![])), "{error:?}");
    }
}

/// Regression: a member waited forever for a coordinator that its metadata did not list.
#[test]
fn the_coordinator_is_reached_at_the_address_from_find_coordinator() {
    let mut cluster = FakeCluster::new(consumer(&[("group.protocol", "consumer")], None));
    found(&mut cluster, 4);
    assert_eq!(next(&mut cluster, HEARTBEAT).broker, 4);
}

#[test]
fn closing_after_eviction_reports_the_partitions_as_lost() {
    let mut cluster = reading_with(&[("group.protocol", "consumer"), ("auto.commit.interval.ms", "60000")]);
    record(&mut cluster, 40);
    cluster.advance_ms(2_000);
    let received = next(&mut cluster, HEARTBEAT);
    // The final commit is in flight behind the heartbeat.
    cluster.act(|consumer, now, out| consumer.close(now, out));
    let error = ErrorCode::UnknownMemberId.code();
    cluster.respond(&received, ConsumerGroupHeartbeatResponse::default().with_error_code(error));
    assert_eq!(revocations(&cluster), [true]);
}

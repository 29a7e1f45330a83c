//! Tests of the whole controller. The expected sequences of `leader/leader epoch/ISR` after failures are those
//! measured on Apache Kafka 3.9.2.

mod cluster;

use bytes::Bytes;

use crate::ids::NodeId;
use crate::metadata::{MetadataImage, ResourceType};
use crate::rpc::{Outbox, Outgoing};
use crate::testing::text;
use crate::wire::control::ControlledShutdownRequest;
use crate::wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use crate::wire::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use crate::wire::messages::*;
use crate::wire::{ErrorCode, Request, Response};
use crate::zookeeper_controller::znodes::{self, EntityConfig, LogDirEvent, PartitionState, TopicAssignment};
use cluster::{Cluster, TOPIC, TOPIC_ID, nodes, partition};

/// The first controller, which has no replica.
const FIRST: i32 = 9;

fn started(brokers: &[i32], replicas: &[i32]) -> Cluster {
    let mut cluster = Cluster::new(brokers, replicas);
    let isr: String = replicas.iter().map(i32::to_string).collect();
    assert_eq!(cluster.states(), format!("{}/0/{isr}", replicas[0]));
    cluster.received.clear();
    cluster
}

fn three_replicas() -> Cluster {
    started(&[FIRST, 1, 2, 3], &[1, 2, 3])
}

/// Returns the request with which the current leader proposes an ISR.
fn proposal(cluster: &Cluster, isr: &[i32]) -> AlterPartitionRequest {
    let (state, stat) = cluster.get::<PartitionState>(&znodes::partition_state(&partition())).unwrap();
    let members = isr.iter().map(|id| BrokerState::default().with_broker_id(BrokerId(*id)));
    let data = PartitionData::default()
        .with_leader_epoch(state.leader_epoch)
        .with_partition_epoch(stat.version)
        .with_new_isr_with_epochs(members.collect());
    AlterPartitionRequest::default()
        .with_broker_id(BrokerId(state.leader.0))
        .with_broker_epoch(cluster.broker_epoch(state.leader.0))
        .with_topics(vec![TopicData::default().with_topic_id(TOPIC_ID).with_partitions(vec![data])])
}

fn error_of(response: Response) -> Option<ErrorCode> {
    ErrorCode::try_from_code(match response {
        Response::AlterPartition(body) => {
            body.topics.first().map_or(body.error_code, |body| body.partitions[0].error_code)
        }
        Response::AlterPartitionReassignments(body) => body.responses[0].partitions[0].error_code,
        Response::ElectLeaders(body) => body.replica_election_results[0].partition_result[0].error_code,
        Response::ControlledShutdown(body) => body.error_code,
        Response::AllocateProducerIds(body) => body.error_code,
        other => panic!("unexpected response {other:?}"),
    })
}

fn alter_isr(cluster: &mut Cluster, isr: &[i32]) -> Option<ErrorCode> {
    let controller = cluster.run().active()[0];
    let request = proposal(cluster, isr);
    error_of(cluster.call(controller, request))
}

/// Requests a controlled shutdown, and returns how many partitions the broker still leads.
fn shut_down(cluster: &mut Cluster, id: i32) -> usize {
    let request = ControlledShutdownRequest { broker_id: NodeId(id), broker_epoch: cluster.broker_epoch(id) };
    let Response::ControlledShutdown(response) = cluster.call(FIRST, request) else { panic!("wrong API") };
    assert_eq!(response.error_code, 0);
    response.remaining_partitions.len()
}

fn reassign(cluster: &mut Cluster, target: Option<&[i32]>) -> Option<ErrorCode> {
    let replicas = target.map(|target| target.iter().copied().map(BrokerId).collect());
    let partitions = vec![ReassignablePartition::default().with_replicas(replicas)];
    let topic = ReassignableTopic::default().with_name(TopicName(text(TOPIC))).with_partitions(partitions);
    error_of(cluster.call(FIRST, AlterPartitionReassignmentsRequest::default().with_topics(vec![topic])))
}

fn elect(cluster: &mut Cluster, election_type: i8) -> Option<ErrorCode> {
    let request =
        ElectLeadersRequest::default().with_election_type(election_type).with_topic_partitions(None);
    error_of(cluster.call(FIRST, request))
}

fn assignment(cluster: &Cluster) -> TopicAssignment {
    cluster.get(&znodes::topic(TOPIC)).unwrap().0
}

/// Returns the requests that a broker has received, and forgets those of all brokers.
fn received(cluster: &mut Cluster, broker: i32) -> Vec<&'static str> {
    let name = |request| match request {
        Request::LeaderAndIsr(_) => "LeaderAndIsr",
        Request::StopReplica(body) if body.topic_states[0].partition_states[0].delete_partition => "Delete",
        Request::StopReplica(_) => "StopReplica",
        _ => "UpdateMetadata",
    };
    cluster
        .run()
        .received
        .drain(..)
        .filter(|(to, _)| *to == broker)
        .map(|(_, request)| name(request))
        .collect()
}

#[test]
fn a_dead_leader_is_replaced_in_one_write() {
    let mut cluster = three_replicas();
    assert_eq!(cluster.kill(1).states(), "2/1/23");
    cluster.received.clear();
    assert_eq!(cluster.register(1).states(), "");
    assert_eq!(received(&mut cluster, 1), ["UpdateMetadata", "LeaderAndIsr", "UpdateMetadata"]);
    assert_eq!(alter_isr(&mut cluster, &[2, 3, 1]), None);
    assert_eq!(cluster.states(), "2/1/231");
    assert_eq!(received(&mut cluster, 1), ["UpdateMetadata"]);
}

#[test]
fn dropping_a_dead_follower_raises_the_leader_epoch() {
    assert_eq!(three_replicas().kill(2).states(), "1/1/13");
}

#[test]
fn a_controller_without_replicas_is_replaced_without_a_state_change() {
    let mut cluster = three_replicas();
    assert_eq!(cluster.kill(FIRST).states(), "");
    assert_eq!(cluster.active(), [1]);
    assert_eq!(cluster.get::<i32>(znodes::CONTROLLER_EPOCH).unwrap().0, 2);
}

#[test]
fn a_leader_that_dies_with_the_controller_costs_two_epochs() {
    assert_eq!(started(&[1, 2, 3], &[1, 2, 3]).kill(1).states(), "-1/1/23 2/2/23");
}

#[test]
fn a_broker_that_registers_again_unnoticed_fails_and_starts() {
    assert_eq!(three_replicas().kill(1).register(1).states(), "2/1/23");
}

#[test]
fn a_controlled_shutdown_moves_leaders_and_stops_followers() {
    let mut cluster = three_replicas();
    assert_eq!((shut_down(&mut cluster, 1), cluster.states().as_str()), (0, "2/1/23"));
    assert_eq!(alter_isr(&mut cluster, &[2, 3, 1]), Some(ErrorCode::IneligibleReplica));
    cluster.received.clear();
    assert_eq!((shut_down(&mut cluster, 3), cluster.states().as_str()), (0, "2/2/2"));
    assert_eq!(received(&mut cluster, 3), ["StopReplica", "UpdateMetadata", "StopReplica"]);
    assert_eq!((shut_down(&mut cluster, 2), cluster.states().as_str()), (1, ""));
    let stale = ControlledShutdownRequest { broker_id: NodeId(2), broker_epoch: 0 };
    assert_eq!(error_of(cluster.call(FIRST, stale.clone())), Some(ErrorCode::StaleBrokerEpoch));
    assert_eq!(error_of(cluster.call(1, stale)), Some(ErrorCode::NotController));
}

/// Returns a cluster in which the only ISR member is dead, and the other replica is back.
fn without_leader() -> Cluster {
    let mut cluster = started(&[FIRST, 1, 2], &[1, 2]);
    assert_eq!(cluster.kill(2).run().kill(1).run().register(2).states(), "1/1/1 -1/2/1");
    cluster
}

#[test]
fn the_last_isr_member_stays_and_is_elected_when_it_returns() {
    assert_eq!(without_leader().register(1).states(), "1/3/1");
}

#[test]
fn an_unclean_election_follows_a_request_or_a_config_change_at_once() {
    let mut cluster = without_leader();
    assert_eq!(elect(&mut cluster, 0), Some(ErrorCode::PreferredLeaderNotAvailable));
    assert_eq!((elect(&mut cluster, 1), cluster.states().as_str()), (None, "2/3/2(recovering)"));
    assert_eq!((alter_isr(cluster.register(1), &[2, 1]), cluster.states().as_str()), (None, "2/3/21"));
    for (resource, name) in [(ResourceType::Topic, TOPIC), (ResourceType::Broker, "")] {
        let mut cluster = without_leader();
        let mut image = MetadataImage::default();
        let config =
            EntityConfig { config: [("unclean.leader.election.enable".into(), "true".into())].into() };
        if resource == ResourceType::Topic {
            cluster.put(&znodes::topic_config(TOPIC), znodes::encode(&config));
        }
        image.configs.insert((resource, name.to_owned()), config.config);
        cluster.controller(FIRST).on_configs_changed(&image);
        assert_eq!(cluster.states(), "2/3/2(recovering)", "{resource:?}");
    }
}

#[test]
fn the_first_check_for_imbalance_is_five_seconds_after_the_election() {
    let mut cluster = three_replicas();
    assert_eq!(alter_isr(cluster.kill(1).run().register(1), &[2, 3, 1]), None);
    assert_eq!(cluster.wait(4_999).states(), "2/1/23 2/1/231");
    assert_eq!(cluster.wait(1).states(), "1/2/231");
}

#[test]
fn added_partitions_start_on_their_live_replicas() {
    let mut cluster = three_replicas();
    cluster.assign(&[&[1, 2, 3], &[4, 3, 2]]).run();
    let (state, _) = cluster.get::<PartitionState>("/brokers/topics/orders/partitions/1/state").unwrap();
    assert_eq!((state.leader, state.leader_epoch, state.isr), (NodeId(3), 0, nodes(&[3, 2])));
}

#[test]
fn a_deletion_waits_for_a_dead_replica_across_controllers() {
    let mut cluster = three_replicas();
    assert_eq!(cluster.kill(2).states(), "1/1/13");
    cluster.received.clear();
    assert_eq!(cluster.put(&znodes::delete_topic(TOPIC), Bytes::new()).states(), "-1/2/3 -1/3/3");
    assert_eq!(received(&mut cluster, 3), ["UpdateMetadata", "StopReplica", "Delete"]);
    assert_eq!(cluster.kill(FIRST).run().paths_with(TOPIC), 5);
    assert_eq!(cluster.register(2).run().paths_with(TOPIC), 0);
    cluster.states();
    assert_eq!(cluster.assign(&[&[3, 2]]).states(), "3/0/32");
}

#[test]
fn a_reassignment_ends_when_the_target_is_in_sync() {
    let mut cluster = started(&[FIRST, 1, 2, 3], &[1, 2]);
    assert_eq!(reassign(&mut cluster, Some(&[4, 2])), Some(ErrorCode::InvalidReplicaAssignment));
    assert_eq!((reassign(&mut cluster, Some(&[3, 2])), cluster.states().as_str()), (None, "1/1/12"));
    assert_eq!(assignment(&cluster).partitions[&0], nodes(&[3, 2, 1]));
    assert_eq!(cluster.kill(FIRST).states(), "1/2/12", "the next controller resumes it");
    assert_eq!(
        (alter_isr(&mut cluster, &[1, 2, 3]), cluster.states().as_str()),
        (None, "1/2/123 3/3/123 3/4/23")
    );
    assert!(received(&mut cluster, 1).ends_with(&["StopReplica", "Delete", "UpdateMetadata"]));
    let done = assignment(&cluster);
    assert_eq!((&done.partitions[&0], done.removing_replicas.len()), (&nodes(&[3, 2]), 0));
}

#[test]
fn a_cancelled_reassignment_deletes_its_new_replicas() {
    let mut cluster = started(&[FIRST, 1, 2, 3], &[1, 2]);
    assert_eq!(reassign(&mut cluster, None), Some(ErrorCode::NoReassignmentInProgress));
    assert_eq!((reassign(&mut cluster, Some(&[1, 3])), reassign(&mut cluster, None)), (None, None));
    assert_eq!(assignment(&cluster).partitions[&0], nodes(&[1, 2]));
    assert!(received(&mut cluster, 3).contains(&"Delete"));
}

#[test]
fn a_replica_in_a_failed_log_directory_goes_offline() {
    let mut cluster = three_replicas();
    cluster.offline_dirs.push(1);
    let path = format!("{}/log_dir_event_0000000000", znodes::LOG_DIR_EVENTS);
    assert_eq!(cluster.put(&path, znodes::encode(&LogDirEvent { broker: NodeId(1) })).states(), "2/1/23");
    assert_eq!(cluster.paths_with(&path), 0);
}

#[test]
fn alter_partition_checks_its_epochs_in_order() {
    use ErrorCode::*;
    let mut cluster = three_replicas();
    assert_eq!(alter_isr(cluster.kill(3), &[1]), None);
    for (leader_epoch, partition_epoch, isr, expected) in [
        (2, 2, &[1, 2][..], Some(NotController)),
        (0, 3, &[1, 2], Some(NotController)),
        (0, 2, &[1], Some(FencedLeaderEpoch)),
        (1, 1, &[1], None),
        (1, 1, &[1, 2], Some(InvalidUpdateVersion)),
        (1, 2, &[1, 3], Some(IneligibleReplica)),
    ] {
        let mut request = proposal(&cluster, isr);
        let data = &mut request.topics[0].partitions[0];
        data.leader_epoch = leader_epoch;
        data.partition_epoch = partition_epoch;
        assert_eq!(
            error_of(cluster.call(FIRST, request)),
            expected,
            "{leader_epoch} {partition_epoch} {isr:?}"
        );
    }
    let stale = proposal(&cluster, &[1, 2]).with_broker_epoch(0);
    assert_eq!(error_of(cluster.call(FIRST, stale)), Some(StaleBrokerEpoch));
    assert_eq!(cluster.states(), "1/1/12 1/1/1");
}

#[test]
fn a_stale_controller_cannot_write_and_resigns() {
    let mut cluster = three_replicas();
    cluster.deaf.push(FIRST);
    assert_eq!(cluster.delete(znodes::CONTROLLER).run().active(), [1, FIRST]);
    let request = proposal(&cluster, &[1, 2]);
    assert_eq!(error_of(cluster.call(FIRST, request)), Some(ErrorCode::NotController));
    assert_eq!((cluster.states(), cluster.active()), (String::new(), vec![1]));
}

#[test]
fn a_state_from_a_later_controller_epoch_is_never_changed() {
    let mut cluster = three_replicas();
    let path = znodes::partition_state(&partition());
    let state = PartitionState { controller_epoch: 11, ..cluster.get(&path).unwrap().0 };
    assert_eq!(cluster.put(&path, znodes::encode(&state)).kill(1).states(), "1/0/123");
}

#[test]
fn an_election_that_is_sent_twice_is_recognized_or_repeated() {
    let mut cluster = three_replicas();
    cluster.resend = Some(znodes::partition_state(&partition()));
    assert_eq!(cluster.kill(1).states(), "2/1/23 2/2/23");
    cluster.delete(znodes::CONTROLLER).resend = Some(znodes::CONTROLLER.to_owned());
    assert_eq!(cluster.run().active(), [2]);
}

#[test]
fn a_first_state_or_an_isr_that_is_sent_twice_counts_as_failed() {
    let mut cluster = three_replicas();
    cluster.resend = Some(znodes::partition_state(&partition()));
    assert_eq!(alter_isr(&mut cluster, &[1, 2]), Some(ErrorCode::InvalidUpdateVersion));
    assert_eq!(cluster.states(), "1/0/12");
    cluster.received.clear();
    cluster.resend = Some("/brokers/topics/orders/partitions/1/state".to_owned());
    assert_eq!(received(cluster.assign(&[&[1, 2, 3], &[3]]), 3), [""; 0]);
}

#[test]
fn blocks_of_producer_ids_never_overlap() {
    let mut cluster = three_replicas();
    let request = AllocateProducerIdsRequest::default().with_broker_id(BrokerId(1));
    assert_eq!(error_of(cluster.call(FIRST, request.clone())), Some(ErrorCode::StaleBrokerEpoch));
    let request = request.with_broker_epoch(cluster.broker_epoch(1));
    for (is_resent, first) in [(false, 0), (true, 2000), (false, 3000)] {
        cluster.resend = is_resent.then(|| znodes::PRODUCER_ID_BLOCK.to_owned());
        let Response::AllocateProducerIds(block) = cluster.call(FIRST, request.clone()) else {
            panic!("wrong API")
        };
        assert_eq!((block.producer_id_start.0, block.producer_id_len), (first, 1000));
    }
}

#[test]
fn requests_are_retried_in_order_until_the_broker_is_gone() {
    let mut cluster = three_replicas();
    cluster.unreachable = vec![2, 3];
    cluster.kill(1).run().unreachable.clear();
    assert_eq!(received(cluster.wait(99), 2), [""; 0]);
    assert_eq!(received(cluster.wait(1), 2)[..2], ["LeaderAndIsr", "UpdateMetadata"]);
    cluster.unreachable.push(3);
    cluster.register(1).run().kill(3).run().unreachable.clear();
    assert_eq!(cluster.controller(FIRST).next_deadline().map(|at| at.as_micros()), Some(5_000_000));
}

#[test]
fn an_expired_session_rejects_the_queued_requests() {
    let mut cluster = three_replicas();
    let mut out = Outbox::default();
    let request = proposal(&cluster, &[1, 2]);
    cluster.submit(FIRST, request).controller(FIRST).on_session_expired(&mut out);
    let Outgoing::Reply { response, .. } = out.list.remove(0) else { panic!("no response") };
    assert_eq!(error_of(response), Some(ErrorCode::NotController));
    assert_eq!((cluster.states(), cluster.active()), (String::new(), vec![]));
}

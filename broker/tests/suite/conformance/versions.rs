//! Every API in every version gets a response in that version.

use std::collections::BTreeSet;

use kafkasim_broker::ids::NodeId;
use kafkasim_broker::io::Listener;
use kafkasim_broker::testing::CLUSTER_ID;
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{self, ApiKey, ErrorCode, Request, Response};

use super::samples::*;
use crate::harness::net::{self, init_producer_id};

/// Returns the first error code in a response.
pub fn error_of(response: &Response) -> i16 {
    match response {
        Response::LeaderAndIsr(r) => r.error_code,
        Response::StopReplica(r) => r.error_code,
        Response::UpdateMetadata(r) => r.error_code,
        Response::ControlledShutdown(r) => r.error_code,
        Response::Produce(r) => r.responses[0].partition_responses[0].error_code,
        Response::Fetch(r) if r.responses.is_empty() => r.error_code,
        Response::Fetch(r) => r.responses[0].partitions[0].error_code,
        Response::ListOffsets(r) => r.topics[0].partitions[0].error_code,
        Response::Metadata(r) => r.topics[0].error_code,
        Response::ApiVersions(r) => r.error_code,
        Response::CreateTopics(r) => r.topics[0].error_code,
        Response::DeleteTopics(r) => r.responses[0].error_code,
        Response::InitProducerId(r) => r.error_code,
        Response::OffsetForLeaderEpoch(r) => r.topics[0].partitions[0].error_code,
        Response::DescribeCluster(r) => r.error_code,
        Response::Vote(r) => r.topics[0].partitions[0].error_code,
        Response::BeginQuorumEpoch(r) => r.topics[0].partitions[0].error_code,
        Response::EndQuorumEpoch(r) => r.topics[0].partitions[0].error_code,
        Response::DescribeQuorum(r) => r.error_code,
        Response::AddRaftVoter(r) => r.error_code,
        Response::RemoveRaftVoter(r) => r.error_code,
        Response::UpdateRaftVoter(r) => r.error_code,
        Response::FetchSnapshot(r) => r.topics[0].partitions[0].error_code,
        Response::ElectLeaders(r) => r.replica_election_results[0].partition_result[0].error_code,
        Response::AlterPartition(r) => r.error_code,
        Response::BrokerRegistration(r) => r.error_code,
        Response::BrokerHeartbeat(r) => r.error_code,
        Response::AssignReplicasToDirs(r) => r.error_code,
        Response::AlterReplicaLogDirs(r) => r.results[0].partitions[0].error_code,
        Response::AllocateProducerIds(r) => r.error_code,
        Response::AlterPartitionReassignments(r) => r.responses[0].partitions[0].error_code,
        Response::DeleteRecords(r) => r.topics[0].partitions[0].error_code,
        Response::CreatePartitions(r) => r.results[0].error_code,
        Response::UnregisterBroker(r) => r.error_code,
        Response::AlterConfigs(r) => r.responses[0].error_code,
        Response::IncrementalAlterConfigs(r) => r.responses[0].error_code,
        Response::DescribeConfigs(r) => r.results[0].error_code,
        Response::DescribeClientQuotas(r) => r.error_code,
        Response::AlterClientQuotas(r) => r.entries[0].error_code,
        Response::UpdateFeatures(r) => r.error_code,
        Response::ListPartitionReassignments(r) => r.error_code,
        Response::FindCoordinator(r) => r.coordinators.first().map_or(r.error_code, |found| found.error_code),
        Response::JoinGroup(r) => r.error_code,
        Response::SyncGroup(r) => r.error_code,
        Response::Heartbeat(r) => r.error_code,
        Response::LeaveGroup(r) => r.error_code,
        Response::OffsetCommit(r) => r.topics[0].partitions[0].error_code,
        Response::OffsetFetch(r) => match (r.groups.first(), r.topics.first()) {
            (Some(group), _) => group.error_code,
            (None, Some(topic)) => topic.partitions[0].error_code,
            (None, None) => r.error_code,
        },
        Response::OffsetDelete(r) => r.error_code,
        Response::ListGroups(r) => r.error_code,
        Response::DescribeGroups(r) => r.groups[0].error_code,
        Response::DeleteGroups(r) => r.results[0].error_code,
        Response::ConsumerGroupHeartbeat(r) => r.error_code,
        Response::ConsumerGroupDescribe(r) => r.groups[0].error_code,
        Response::StreamsGroupHeartbeat(r) => r.error_code,
        Response::StreamsGroupDescribe(r) => r.groups[0].error_code,
        Response::ShareGroupHeartbeat(r) => r.error_code,
        Response::ShareGroupDescribe(r) => r.groups[0].error_code,
        Response::ShareFetch(r) => r.error_code,
        Response::ShareAcknowledge(r) => r.error_code,
        Response::DescribeShareGroupOffsets(r) => r.groups[0].error_code,
        Response::AlterShareGroupOffsets(r) => r.error_code,
        Response::DeleteShareGroupOffsets(r) => r.error_code,
        Response::InitializeShareGroupState(r) => r.results[0].1[0].error_code,
        Response::ReadShareGroupState(r) => r.results[0].1[0].error_code,
        Response::WriteShareGroupState(r) => r.results[0].1[0].error_code,
        Response::DeleteShareGroupState(r) => r.results[0].1[0].error_code,
        Response::ReadShareGroupStateSummary(r) => r.results[0].1[0].error_code,
        Response::AddPartitionsToTxn(r) if r.error_code != 0 => r.error_code,
        Response::AddPartitionsToTxn(r) => {
            let by_leader = r.results_by_transaction.first().map(|result| &result.topic_results);
            let topics = by_leader.unwrap_or(&r.results_by_topic_v3_and_below);
            topics[0].results_by_partition[0].partition_error_code
        }
        Response::TxnOffsetCommit(r) => r.topics[0].partitions[0].error_code,
        Response::AddOffsetsToTxn(r) => r.error_code,
        Response::EndTxn(r) => r.error_code,
        Response::WriteTxnMarkers(r) => r.markers[0].topics[0].partitions[0].error_code,
        Response::DescribeTransactions(r) => r.transaction_states[0].error_code,
        Response::DescribeLogDirs(r) => r.results.first().map_or(r.error_code, |dir| dir.error_code),
        Response::DescribeProducers(r) => r.topics[0].partitions[0].error_code,
        Response::DescribeTopicPartitions(r) => r.topics.first().map_or(0, |topic| topic.error_code),
        Response::ListConfigResources(r) => r.error_code,
        Response::DescribeAcls(r) => r.error_code,
        Response::CreateAcls(r) => r.results[0].error_code,
        Response::DeleteAcls(r) => r.filter_results[0].error_code,
        Response::DescribeUserScramCredentials(r) => r.error_code,
        Response::AlterUserScramCredentials(r) => r.results[0].error_code,
        Response::SaslHandshake(r) => r.error_code,
        Response::SaslAuthenticate(r) => r.error_code,
        Response::ListTransactions(r) => r.error_code,
    }
}

/// Returns the error expected for a sample request, or `None` for success.
fn expected(listener: Listener, api_key: ApiKey, version: i16) -> Option<ErrorCode> {
    match api_key {
        // Raft rejects the whole request, and before version 7 there is no top-level error field.
        ApiKey::Fetch if listener == Listener::Controller && version < 7 => None,
        // Raft needs both the current and the last fetched epoch, which requires version 12, as in Kafka.
        ApiKey::Fetch if listener == Listener::Controller && version < 12 => Some(ErrorCode::InvalidRequest),
        ApiKey::Fetch if listener == Listener::Controller => Some(ErrorCode::FencedLeaderEpoch),
        ApiKey::DescribeAcls | ApiKey::CreateAcls | ApiKey::DeleteAcls => Some(ErrorCode::SecurityDisabled),
        ApiKey::AlterUserScramCredentials => Some(ErrorCode::UnacceptableCredential),
        ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => Some(ErrorCode::IllegalSaslState),
        ApiKey::ShareAcknowledge => Some(ErrorCode::InvalidShareSessionEpoch),
        ApiKey::CreatePartitions => Some(ErrorCode::InvalidPartitions),
        ApiKey::UnregisterBroker => Some(ErrorCode::BrokerIdNotRegistered),
        ApiKey::AlterPartitionReassignments => Some(ErrorCode::NoReassignmentInProgress),
        ApiKey::DeleteTopics => Some(ErrorCode::UnknownTopicOrPartition),
        ApiKey::ElectLeaders => Some(ErrorCode::UnknownTopicOrPartition),
        // A Vote request in the current epoch has no error, but is not granted because there is a leader.
        ApiKey::Vote => None,
        // Node 77 is neither fetching nor a voter.
        ApiKey::AddRaftVoter => Some(ErrorCode::RequestTimedOut),
        ApiKey::RemoveRaftVoter => Some(ErrorCode::VoterNotFound),
        ApiKey::UpdateRaftVoter => Some(ErrorCode::FencedLeaderEpoch),
        ApiKey::BeginQuorumEpoch | ApiKey::EndQuorumEpoch | ApiKey::FetchSnapshot => {
            Some(ErrorCode::FencedLeaderEpoch)
        }
        ApiKey::AlterPartition
        | ApiKey::BrokerHeartbeat
        | ApiKey::AllocateProducerIds
        | ApiKey::AssignReplicasToDirs => Some(ErrorCode::StaleBrokerEpoch),
        ApiKey::BrokerRegistration => Some(ErrorCode::DuplicateBrokerRegistration),
        // The coordinators do not exist yet, because FindCoordinator is sent last.
        ApiKey::JoinGroup
        | ApiKey::SyncGroup
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::OffsetCommit
        | ApiKey::OffsetFetch
        | ApiKey::OffsetDelete
        | ApiKey::DescribeGroups
        | ApiKey::DeleteGroups
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::StreamsGroupHeartbeat
        | ApiKey::StreamsGroupDescribe
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::ShareGroupDescribe
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::AlterShareGroupOffsets
        | ApiKey::DeleteShareGroupOffsets
        | ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::WriteShareGroupState
        | ApiKey::DeleteShareGroupState
        | ApiKey::ReadShareGroupStateSummary
        | ApiKey::AddPartitionsToTxn
        | ApiKey::AddOffsetsToTxn
        | ApiKey::TxnOffsetCommit
        | ApiKey::EndTxn
        | ApiKey::DescribeTransactions => Some(ErrorCode::NotCoordinator),
        ApiKey::FindCoordinator if version > 0 => Some(ErrorCode::InvalidRequest),
        ApiKey::FindCoordinator => Some(ErrorCode::CoordinatorNotAvailable),
        _ => None,
    }
}

#[test]
fn every_api_version_gets_a_response_on_every_listener_that_offers_it() {
    let mut fixture = Fixture::new();
    let mut seen = BTreeSet::new();
    for listener in LISTENERS {
        for (api_key, version) in all_on(listener) {
            let request = sample(&fixture, listener, api_key, version);
            let target = fixture.target(listener);
            let Some(response) = fixture.call(target, listener, &request, version) else {
                panic!("{api_key:?} v{version} on {listener:?} has no response")
            };
            let code = expected(listener, api_key, version).map_or(0, |error| error.code());
            assert_eq!(error_of(&response), code, "{api_key:?} v{version} on {listener:?}: {response:?}");
            seen.insert(api_key as i16);
        }
    }
    let is_kraft =
        |key: &&ApiKey| wire::handled_by(Listener::Controller, **key) != Some(wire::Component::ZooKeeperMode);
    let supported: BTreeSet<i16> = wire::SUPPORTED.iter().filter(is_kraft).map(|key| *key as i16).collect();
    assert_eq!(seen, supported, "every API is offered somewhere");
    fixture.assert_healthy();
}

#[test]
fn what_a_listener_does_not_offer_closes_the_connection() {
    let mut fixture = Fixture::new();
    for listener in LISTENERS {
        for &api_key in wire::SUPPORTED.iter().filter(|key| !offered(listener).contains(key)) {
            let (_, version) = wire::versions(api_key);
            let frame = encode(&sample(&fixture, Listener::Client, api_key, version), version);
            let connection = fixture.cluster.dial(fixture.target(listener), listener);
            fixture.cluster.send(connection, frame);
            assert_eq!(fixture.cluster.receive(connection, TIMEOUT), None);
            assert!(fixture.cluster.closed.contains(&connection), "{api_key:?} on {listener:?}");
        }
    }
}

#[test]
fn api_versions_lists_exactly_the_apis_of_the_listener() {
    let mut fixture = Fixture::new();
    for listener in LISTENERS {
        for version in 0..=4 {
            let target = fixture.target(listener);
            let request = sample(&fixture, listener, ApiKey::ApiVersions, version);
            let Some(Response::ApiVersions(response)) = fixture.call(target, listener, &request, version)
            else {
                panic!("ApiVersions v{version}")
            };
            let listed: BTreeSet<(i16, i16, i16)> =
                response.api_keys.iter().map(|api| (api.api_key, api.min_version, api.max_version)).collect();
            let ours = offered(listener).into_iter().map(|key| {
                let (min, max) = wire::versions(key);
                (key as i16, if key == ApiKey::Produce { 0 } else { min }, max)
            });
            assert_eq!(listed, ours.collect(), "{listener:?}");
        }
    }
}

#[test]
fn api_versions_refuses_a_client_that_expects_another_node() {
    use ErrorCode::{InvalidRequest, RebootstrapRequired};
    let mut fixture = Fixture::new();
    for (cluster, node, error) in [
        (Some(CLUSTER_ID), 0, None),
        (Some(CLUSTER_ID), 1, Some(RebootstrapRequired)),
        (Some("another"), 0, Some(RebootstrapRequired)),
        (Some(CLUSTER_ID), -1, Some(InvalidRequest)),
        (None, 0, Some(InvalidRequest)),
    ] {
        let request =
            ApiVersionsRequest::default().with_cluster_id(cluster.map(Into::into)).with_node_id(node);
        let response = fixture.call(NodeId(0), Listener::Client, &request.into(), 5).expect("a response");
        assert_eq!(ErrorCode::try_from_code(error_of(&response)), error, "{cluster:?}, node {node}");
    }
}

#[test]
fn configs_have_documentation_on_request() {
    let mut fixture = Fixture::new();
    for is_requested in [false, true] {
        let Request::DescribeConfigs(request) = describe_configs(TOPIC_RESOURCE, TOPIC) else { panic!() };
        let request = request.with_include_documentation(is_requested).into();
        let Some(Response::DescribeConfigs(response)) = fixture.cluster.call(NodeId(0), request) else {
            panic!()
        };
        let configs = &response.results[0].configs;
        assert!(configs.iter().all(|config| config.documentation.is_some() == is_requested));
        let retention = configs.iter().find(|config| config.name.as_str() == "retention.ms").unwrap();
        assert_eq!(
            retention.documentation.as_deref(),
            is_requested.then_some("How long records are retained.")
        );
    }
}

#[test]
fn produce_takes_every_kind_of_acks_in_every_version() {
    let mut fixture = Fixture::new();
    let (min, max) = wire::versions(ApiKey::Produce);
    let mut offset = 0;
    for version in min..=max {
        for acks in [-1, 1] {
            let request = produce_request(fixture.topic_id, version, acks, batch());
            let leader = fixture.leader;
            let Some(Response::Produce(r)) = fixture.call(leader, Listener::Client, &request, version) else {
                panic!("Produce v{version}")
            };
            let partition = &r.responses[0].partition_responses[0];
            assert_eq!((partition.error_code, partition.base_offset), (0, offset), "v{version} acks {acks}");
            match version {
                13.. => assert_eq!(r.responses[0].topic_id, fixture.topic_id),
                _ => assert_eq!(r.responses[0].name.0.as_str(), TOPIC),
            }
            offset += 1;
        }
        let connection = fixture.cluster.dial(fixture.leader, Listener::Client);
        let silent = encode(&produce_request(fixture.topic_id, version, 0, batch()), version);
        fixture.cluster.send(connection, silent);
        assert_eq!(fixture.cluster.receive(connection, kafkasim_broker::time::Duration::from_secs(1)), None);
        offset += 1;
        let next = encode(&produce_request(fixture.topic_id, version, 1, batch()), version);
        fixture.cluster.send(connection, next);
        let response =
            fixture.cluster.receive(connection, TIMEOUT).expect("acks=0 leaves the connection open");
        let Ok((_, Response::Produce(r))) = wire::decode_response(ApiKey::Produce, version, response) else {
            panic!("Produce")
        };
        assert_eq!(r.responses[0].partition_responses[0].base_offset, offset, "v{version} after acks=0");
        offset += 1;
    }
}

#[test]
fn produce_refuses_other_acks_and_unknown_topics() {
    let mut fixture = Fixture::new();
    let code = |fixture: &mut Fixture, request: Request, version| {
        let leader = fixture.leader;
        fixture.call(leader, Listener::Client, &request, version).map(|r| error_of(&r))
    };
    let odd = produce_request(fixture.topic_id, 9, 2, batch());
    assert_eq!(code(&mut fixture, odd, 9), Some(ErrorCode::InvalidRequiredAcks.code()));
    let unknown_topic = produce_request(kafkasim_broker::ids::TopicId::from_u128(5), 13, -1, batch());
    assert_eq!(code(&mut fixture, unknown_topic, 13), Some(ErrorCode::UnknownTopicId.code()));
    let follower = fixture.follower;
    let request = produce_request(fixture.topic_id, 13, -1, batch());
    let Some(response) = fixture.call(follower, Listener::Client, &request, 13) else { panic!("a response") };
    assert_eq!(error_of(&response), ErrorCode::NotLeaderOrFollower.code());
}

#[test]
fn error_responses_encode_in_every_version() {
    let mut fixture = Fixture::new();
    for (api_key, version) in all_on(Listener::Client) {
        let of_partitions =
            [ApiKey::Produce, ApiKey::Fetch, ApiKey::ListOffsets, ApiKey::OffsetForLeaderEpoch];
        if !of_partitions.contains(&api_key) {
            continue;
        }
        let request = sample(&fixture, Listener::Client, api_key, version);
        let follower = fixture.follower;
        let response = fixture.call(follower, Listener::Client, &request, version).expect("a response");
        let code = match api_key {
            // Consumers may read from followers since version 11 (KIP-392).
            ApiKey::Fetch if version >= 11 => 0,
            _ => ErrorCode::NotLeaderOrFollower.code(),
        };
        assert_eq!(error_of(&response), code, "{api_key:?} v{version}");
    }
}

#[test]
fn fetch_returns_the_records_and_names_topics_as_its_version_does() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.produce(batch()), (0, 0));
    let (min, max) = wire::versions(ApiKey::Fetch);
    for version in min..=max {
        for listener in [Listener::Client, Listener::Replication] {
            if listener == Listener::Replication && version < 9 {
                continue;
            }
            let request = sample(&fixture, listener, ApiKey::Fetch, version);
            let leader = fixture.leader;
            let Some(Response::Fetch(r)) = fixture.call(leader, listener, &request, version) else {
                panic!("Fetch v{version}")
            };
            let topic = &r.responses[0];
            let partition = &r.responses[0].partitions[0];
            assert_eq!(partition.high_watermark, 1, "v{version}");
            assert_eq!(net::values(partition.records.clone()), [b"value".to_vec()], "v{version}");
            match version {
                13.. => assert_eq!(topic.topic_id, fixture.topic_id),
                _ => assert_eq!(topic.topic.0.as_str(), TOPIC),
            }
        }
    }
}

#[test]
fn list_offsets_and_epoch_ends_agree_in_every_version() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.produce(batch()), (0, 0));
    for listener in [Listener::Client, Listener::Replication] {
        for (api_key, version) in all_on(listener) {
            if !matches!(api_key, ApiKey::ListOffsets | ApiKey::OffsetForLeaderEpoch) {
                continue;
            }
            let request = sample(&fixture, listener, api_key, version);
            let leader = fixture.leader;
            let epoch_expected = if api_key == ApiKey::ListOffsets && version < 4 { -1 } else { 0 };
            let found = match fixture.call(leader, listener, &request, version) {
                Some(Response::ListOffsets(r)) => {
                    let p = &r.topics[0].partitions[0];
                    (p.error_code, p.offset, p.leader_epoch)
                }
                Some(Response::OffsetForLeaderEpoch(r)) => {
                    let p = &r.topics[0].partitions[0];
                    (p.error_code, p.end_offset, p.leader_epoch)
                }
                other => panic!("{other:?}"),
            };
            assert_eq!(found, (0, 1, epoch_expected), "{api_key:?} v{version} on {listener:?}");
        }
    }
}

#[test]
fn metadata_lists_all_topics_in_every_version() {
    let mut fixture = Fixture::new();
    let topics_of = |fixture: &mut Fixture, request: MetadataRequest, version| match fixture.call(
        NodeId(0),
        Listener::Client,
        &request.into(),
        version,
    ) {
        Some(Response::Metadata(r)) => {
            assert_eq!(r.brokers.len(), 3, "v{version}");
            r.topics
        }
        other => panic!("Metadata v{version}: {other:?}"),
    };
    let (min, max) = wire::versions(ApiKey::Metadata);
    for version in min..=max {
        let none = topics_of(&mut fixture, MetadataRequest::default().with_topics(Some(vec![])), version);
        assert_eq!(none.len(), usize::from(version == 0), "an empty list means all in v0 only");
        let everything = if version == 0 {
            none
        } else {
            topics_of(&mut fixture, MetadataRequest::default().with_topics(None), version)
        };
        assert_eq!(everything.len(), 1, "v{version}");
        assert_eq!(everything[0].name.as_ref().map(|n| n.0.as_str()), Some(TOPIC));
        assert_eq!(everything[0].partitions[0].isr_nodes.len(), 3);
        if version >= 12 {
            let by_id = metadata_request::MetadataRequestTopic::default()
                .with_topic_id(fixture.topic_id)
                .with_name(None);
            let request = MetadataRequest::default().with_topics(Some(vec![by_id.clone()]));
            assert_eq!(topics_of(&mut fixture, request, version)[0].error_code, 0);
            let unknown = by_id.with_topic_id(kafkasim_broker::ids::TopicId::from_u128(5));
            let request = MetadataRequest::default().with_topics(Some(vec![unknown]));
            let found = topics_of(&mut fixture, request, version);
            assert_eq!(found[0].error_code, ErrorCode::UnknownTopicId.code(), "v{version}");
        }
    }
}

#[test]
fn topics_are_created_and_deleted_in_every_version_by_name_and_by_id() {
    for listener in [Listener::Client, Listener::Controller] {
        let mut fixture = Fixture::new();
        for create_version in 2..=7 {
            for delete_version in 1..=6 {
                let name = format!("t-{create_version}-{delete_version}");
                let target = fixture.target(listener);
                let create = create_topics(&name, 2);
                let Some(Response::CreateTopics(r)) = fixture.call(target, listener, &create, create_version)
                else {
                    panic!("CreateTopics v{create_version}")
                };
                assert_eq!((r.topics[0].error_code, r.topics[0].name.0.as_str()), (0, name.as_str()));
                if create_version >= 5 {
                    assert_eq!((r.topics[0].num_partitions, r.topics[0].replication_factor), (2, 3));
                }
                if create_version >= 7 {
                    assert!(!r.topics[0].topic_id.is_nil());
                }
                let delete = delete_topics(&name, delete_version);
                let Some(Response::DeleteTopics(r)) = fixture.call(target, listener, &delete, delete_version)
                else {
                    panic!("DeleteTopics v{delete_version} on {listener:?}")
                };
                assert_eq!(r.responses[0].error_code, 0, "v{delete_version} on {listener:?}");
                assert_eq!(r.responses[0].name.as_ref().map(|n| n.0.as_str()), Some(name.as_str()));
            }
        }
        let by_id = |id| {
            let topic = delete_topics_request::DeleteTopicState::default().with_topic_id(id).with_name(None);
            DeleteTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000).into()
        };
        let target = fixture.target(listener);
        let delete = by_id(fixture.topic_id);
        for code in [0, ErrorCode::UnknownTopicId.code()] {
            let response = fixture.call(target, listener, &delete, 6).expect("a response");
            assert_eq!(error_of(&response), code);
            fixture.cluster.run_for(kafkasim_broker::time::Duration::from_secs(1));
        }
    }
}

#[test]
fn producer_ids_are_fresh_in_every_version() {
    let mut fixture = Fixture::new();
    let mut seen = BTreeSet::new();
    let (min, max) = wire::versions(ApiKey::InitProducerId);
    for version in min..=max {
        let leader = fixture.leader;
        match fixture.call(leader, Listener::Client, &init_producer_id(), version) {
            Some(Response::InitProducerId(r)) => {
                assert_eq!((r.error_code, r.producer_epoch), (0, 0));
                assert!(seen.insert(r.producer_id.0), "{} twice", r.producer_id.0);
            }
            other => panic!("InitProducerId v{version}: {other:?}"),
        }
    }
}

#[test]
fn describe_cluster_names_brokers_and_refuses_controller_endpoints() {
    let mut fixture = Fixture::new();
    for version in 0..=2 {
        let request: Request = DescribeClusterRequest::default().into();
        let Some(Response::DescribeCluster(r)) = fixture.call(NodeId(0), Listener::Client, &request, version)
        else {
            panic!("DescribeCluster v{version}")
        };
        assert_eq!((r.error_code, r.brokers.len(), r.cluster_id.as_str()), (0, 3, CLUSTER_ID));
        if version >= 1 {
            let request = DescribeClusterRequest::default().with_endpoint_type(2).into();
            let response = fixture.call(NodeId(0), Listener::Client, &request, version).expect("a response");
            assert_eq!(error_of(&response), ErrorCode::MismatchedEndpointType.code());
        }
    }
}

#[test]
fn features_are_listed_and_changed_in_every_version_that_supports_them() {
    let mut fixture = Fixture::new();
    let levels = |fixture: &mut Fixture, listener, version| {
        let target = fixture.target(listener);
        let request = sample(fixture, listener, ApiKey::ApiVersions, version);
        let Some(Response::ApiVersions(r)) = fixture.call(target, listener, &request, version) else {
            panic!("ApiVersions v{version}")
        };
        let finalized = r.finalized_features.iter().find(|f| f.name.as_str() == "group.version");
        let supported = r.supported_features.iter().any(|f| f.name.as_str() == "group.version");
        assert_eq!(r.finalized_features_epoch >= 0, version >= 3);
        (finalized.map(|f| f.max_version_level), supported)
    };
    for listener in LISTENERS {
        assert_eq!(levels(&mut fixture, listener, 2), (None, false), "no field for it");
        assert_eq!(
            levels(&mut fixture, listener, 3),
            (Some(1), false),
            "KAFKA-17011: a minimum level of 0 cannot be sent in this version"
        );
        assert_eq!(levels(&mut fixture, listener, 4), (Some(1), true));
    }
    for version in 0..=2 {
        for (level, expected) in [(0, None), (1, Some(1))] {
            let request = update_features("group.version", level, version);
            let Some(Response::UpdateFeatures(r)) =
                fixture.call(NodeId(0), Listener::Client, &request, version)
            else {
                panic!("UpdateFeatures v{version}")
            };
            assert_eq!((r.error_code, r.results.len()), (0, usize::from(version < 2)), "v{version}");
            fixture.cluster.run_for(kafkasim_broker::time::Duration::from_secs(1));
            let found = levels(&mut fixture, Listener::Client, 4).0;
            assert_eq!(found, if level > 0 { expected } else { None }, "v{version}");
        }
        let request = update_features("metadata.version", 99, version);
        let Some(Response::UpdateFeatures(r)) = fixture.call(NodeId(0), Listener::Client, &request, version)
        else {
            panic!("UpdateFeatures v{version}")
        };
        assert_eq!(r.error_code, ErrorCode::InvalidUpdateVersion.code());
        assert!(r.results.iter().all(|result| result.error_code == r.error_code));
    }
}

//! Requests that Kafka rejects are rejected with the same error and have no effect.
//!
//! NOT_CONTROLLER responses are tested for every version in `versions.rs`.

use kafkasim_broker::ids::NodeId;
use kafkasim_broker::io::Listener;
use kafkasim_broker::testing::text;
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{ErrorCode, Request, Response};

use super::samples::*;
use super::versions::error_of;

/// A node id that does not exist.
const UNKNOWN_NODE: i32 = 77;

/// An invalid request: its description, the request, its version, and Kafka's error.
type Case = (&'static str, Request, i16, ErrorCode);

type NewTopic = create_topics_request::CreatableTopic;

fn create(change: impl FnOnce(NewTopic) -> NewTopic) -> Request {
    let topic =
        NewTopic::default().with_name(topic_name("new")).with_num_partitions(1).with_replication_factor(3);
    CreateTopicsRequest::default().with_topics(vec![change(topic)]).with_timeout_ms(30_000).into()
}

fn created_on(brokers: &[i32]) -> impl FnOnce(NewTopic) -> NewTopic {
    let ids = brokers.iter().copied().map(BrokerId).collect();
    let assignment = create_topics_request::CreatableReplicaAssignment::default().with_broker_ids(ids);
    |topic| topic.with_num_partitions(-1).with_replication_factor(-1).with_assignments(vec![assignment])
}

fn topics() -> Vec<Case> {
    use ErrorCode::*;
    let config = create_topics_request::CreatableTopicConfig::default()
        .with_name(text("retention.years"))
        .with_value(Some(text("1")));
    let by_id = delete_topics_request::DeleteTopicState::default()
        .with_name(None)
        .with_topic_id(kafkasim_broker::ids::Uuid::from_u128(9));
    vec![
        ("a topic that exists", create(|t| t.with_name(topic_name(TOPIC))), 7, TopicAlreadyExists),
        ("a name with a slash", create(|t| t.with_name(topic_name("a/b"))), 7, InvalidTopicException),
        ("no partition", create(|t| t.with_num_partitions(0)), 7, InvalidPartitions),
        ("10,001 partitions", create(|t| t.with_num_partitions(10_001)), 7, PolicyViolation),
        ("no replica", create(|t| t.with_replication_factor(0)), 7, InvalidReplicationFactor),
        ("more replicas than brokers", create(|t| t.with_replication_factor(4)), 7, InvalidReplicationFactor),
        (
            "a replica on an unknown broker",
            create(created_on(&[0, UNKNOWN_NODE])),
            7,
            InvalidReplicaAssignment,
        ),
        ("two replicas on one broker", create(created_on(&[0, 0])), 7, InvalidReplicaAssignment),
        ("an unknown config", create(|t| t.with_configs(vec![config])), 7, InvalidConfig),
        ("an unknown topic", delete_topics("nowhere", 6), 6, UnknownTopicOrPartition),
        ("an unknown id", DeleteTopicsRequest::default().with_topics(vec![by_id]).into(), 6, UnknownTopicId),
    ]
}

/// Builds a CreatePartitions request for `count` partitions, assigning each new one to one of `brokers`.
fn grow_on(count: i32, brokers: &[i32]) -> Request {
    let assignment = |id: &i32| {
        create_partitions_request::CreatePartitionsAssignment::default().with_broker_ids(vec![BrokerId(*id)])
    };
    let topic = create_partitions_request::CreatePartitionsTopic::default()
        .with_name(topic_name(TOPIC))
        .with_count(count)
        .with_assignments(Some(brokers.iter().map(assignment).collect()));
    CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000).into()
}

fn elect(kind: i8, partition: i32) -> Request {
    let topic = elect_leaders_request::TopicPartitions::default()
        .with_topic(topic_name(TOPIC))
        .with_partitions(vec![partition]);
    ElectLeadersRequest::default().with_election_type(kind).with_topic_partitions(Some(vec![topic])).into()
}

fn partitions() -> Vec<Case> {
    use ErrorCode::*;
    let Request::AlterPartitionReassignments(fewer) = reassign(TOPIC, Some(&[0, 1])) else { unreachable!() };
    let fewer = fewer.with_allow_replication_factor_change(false);
    vec![
        ("an unknown topic grows", create_partitions("nowhere", 5), 3, UnknownTopicOrPartition),
        ("as many partitions as before", create_partitions(TOPIC, 1), 3, InvalidPartitions),
        ("10,001 more partitions", create_partitions(TOPIC, 10_002), 3, PolicyViolation),
        ("two partitions on one assignment", grow_on(3, &[0]), 3, InvalidReplicaAssignment),
        ("another number of replicas", grow_on(2, &[0]), 3, InvalidReplicaAssignment),
        ("an unknown topic moves", reassign("nowhere", Some(&[0, 1, 2])), 0, UnknownTopicOrPartition),
        (
            "a reassignment to an unknown broker",
            reassign(TOPIC, Some(&[0, 1, UNKNOWN_NODE])),
            0,
            InvalidReplicaAssignment,
        ),
        ("a reassignment to no replicas", reassign(TOPIC, Some(&[])), 0, InvalidReplicaAssignment),
        ("fewer replicas where that is forbidden", fewer.into(), 1, InvalidReplicationFactor),
        ("no reassignment to cancel", reassign(TOPIC, None), 0, NoReassignmentInProgress),
        ("an unknown partition elects", elect(0, 9), 2, UnknownTopicOrPartition),
        ("the preferred leader leads", elect(0, 0), 2, ElectionNotNeeded),
        ("an unclean election while there is a leader", elect(1, 0), 2, ElectionNotNeeded),
        ("a kind of election that does not exist", elect(9, 0), 2, InvalidRequest),
        ("records of an unknown topic", delete_records("nowhere", 0), 2, UnknownTopicOrPartition),
        ("records beyond the end", delete_records(TOPIC, 1_000), 2, OffsetOutOfRange),
    ]
}

/// Builds a request that changes several configs of one resource atomically.
fn alter(kind: i8, resource: &str, configs: &[(&str, &str)]) -> Request {
    let setting = |(name, value): &(&str, &str)| {
        let config = incremental_alter_configs_request::AlterableConfig::default().with_name(text(name));
        config.with_value(Some(text(value)))
    };
    let resource = incremental_alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(resource))
        .with_configs(configs.iter().map(setting).collect());
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource]).into()
}

fn settings() -> Vec<Case> {
    use ErrorCode::*;
    let good = ("retention.ms", "5");
    let unregister = UnregisterBrokerRequest::default().with_broker_id(BrokerId(UNKNOWN_NODE));
    vec![
        (
            "configs of an unknown topic",
            alter(TOPIC_RESOURCE, "nowhere", &[good]),
            1,
            UnknownTopicOrPartition,
        ),
        ("one good and one unknown", alter(TOPIC_RESOURCE, TOPIC, &[good, ("a.b", "1")]), 1, InvalidConfig),
        (
            "one good, one no number",
            alter(TOPIC_RESOURCE, TOPIC, &[good, ("segment.ms", "x")]),
            1,
            InvalidConfig,
        ),
        ("the same config twice", alter(TOPIC_RESOURCE, TOPIC, &[good, good]), 1, InvalidRequest),
        (
            "configs of an unknown broker",
            alter(BROKER_RESOURCE, "77", &[("log.retention.ms", "5")]),
            1,
            InvalidRequest,
        ),
        (
            "a config for the next boot",
            alter(BROKER_RESOURCE, "1", &[("replica.lag.time.max.ms", "5")]),
            1,
            InvalidRequest,
        ),
        ("unregistering an unknown broker", unregister.into(), 0, BrokerIdNotRegistered),
        ("an unknown feature", update_features("telepathy", 1, 2), 2, InvalidUpdateVersion),
        ("an unsupported feature level", update_features("group.version", 99, 2), 2, InvalidUpdateVersion),
    ]
}

fn quotas() -> Vec<Case> {
    use ErrorCode::InvalidRequest;
    let client = ("client-id", Some("p"));
    let rate = "producer_byte_rate";
    let good = (rate, 1_000.0);
    let with_bad_quota =
        |what, quota| (what, alter_client_quota(&[client], &[good, quota]), 1, InvalidRequest);
    let of = |what, entity: &[_]| (what, alter_client_quota(entity, &[good]), 1, InvalidRequest);
    vec![
        of("a quota with an empty entity", &[]),
        of("a quota of a client twice", &[client, client]),
        of("a quota of no name", &[("user", Some(""))]),
        of("a quota with an unknown entity type", &[("planet", None)]),
        with_bad_quota("one good quota and one unknown", ("telepathy_rate", 1.0)),
        with_bad_quota("one good quota and one of nothing", ("consumer_byte_rate", 0.0)),
        with_bad_quota("one good quota and one of half a byte", ("consumer_byte_rate", 0.5)),
        with_bad_quota("the same quota twice", good),
        with_bad_quota("connections of what is no address", ("connection_creation_rate", 50.0)),
    ]
}

fn voters() -> Vec<Case> {
    use ErrorCode::*;
    let listener = || vec![add_raft_voter_request::Listener::default().with_host(text("h")).with_port(9093)];
    let directory = kafkasim_broker::ids::Uuid::from_u128(7);
    let add = |voter| {
        let request = AddRaftVoterRequest::default().with_cluster_id(None).with_voter_id(voter);
        request.with_voter_directory_id(directory).with_listeners(listener()).with_timeout_ms(1_000)
    };
    let remove = |voter| {
        RemoveRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(voter)
            .with_voter_directory_id(directory)
    };
    let elsewhere = || Some(text("another-cluster"));
    vec![
        ("adding an existing voter", add(1).into(), 0, DuplicateVoter),
        ("adding a voter that is not fetching", add(UNKNOWN_NODE).into(), 0, RequestTimedOut),
        (
            "adding a voter without listeners",
            add(UNKNOWN_NODE).with_listeners(vec![]).into(),
            0,
            InvalidRequest,
        ),
        ("a voter without an id", add(-1).into(), 0, InvalidRequest),
        (
            "a voter of another cluster",
            add(UNKNOWN_NODE).with_cluster_id(elsewhere()).into(),
            0,
            InconsistentClusterId,
        ),
        ("removing an unknown voter", remove(UNKNOWN_NODE).into(), 0, VoterNotFound),
        ("a removal elsewhere", remove(1).with_cluster_id(elsewhere()).into(), 0, InconsistentClusterId),
    ]
}

/// Returns the invalid requests that voters send to the quorum leader.
fn of_voters() -> Vec<Case> {
    use ErrorCode::*;
    let update = |epoch| {
        let request = UpdateRaftVoterRequest::default().with_cluster_id(None).with_voter_id(1);
        request.with_current_leader_epoch(epoch)
    };
    let elsewhere = update(0).with_cluster_id(Some(text("another-cluster")));
    vec![
        ("a voter of an earlier epoch", update(0).into(), 0, FencedLeaderEpoch),
        ("a voter of a later epoch", update(1_000).into(), 0, UnknownLeaderEpoch),
        ("a voter that errs about the cluster", elsewhere.into(), 0, InconsistentClusterId),
    ]
}

/// Returns all client-visible state that these requests could change.
fn visible_state(fixture: &mut Fixture) -> Vec<String> {
    let leader = fixture.leader;
    let mut call = |request: Request, version| {
        fixture.call(leader, Listener::Client, &request, version).expect("a response")
    };
    let Response::Metadata(all) = call(MetadataRequest::default().with_topics(None).into(), 12) else {
        panic!()
    };
    let Response::ApiVersions(features) = call(
        ApiVersionsRequest::default()
            .with_client_software_name(text("conformance"))
            .with_client_software_version(text("1.0"))
            .into(),
        3,
    ) else {
        panic!()
    };
    let Response::DescribeClientQuotas(quotas) = call(DescribeClientQuotasRequest::default().into(), 1)
    else {
        panic!()
    };
    let quorum = sample(fixture, Listener::Client, kafkasim_broker::wire::ApiKey::DescribeQuorum, 2);
    let Some(Response::DescribeQuorum(quorum)) = fixture.call(leader, Listener::Client, &quorum, 2) else {
        panic!()
    };
    let voters = quorum.topics[0].partitions[0].current_voters.iter().map(|voter| voter.replica_id.0);
    let mut visible_state = vec![
        format!("{:?} {:?}", all.brokers, all.topics),
        format!("{:?}", features.finalized_features),
        format!("{:?}", quotas.entries),
        format!("{:?}", voters.collect::<Vec<i32>>()),
    ];
    for (kind, name) in [(TOPIC_RESOURCE, TOPIC), (BROKER_RESOURCE, "")] {
        visible_state
            .push(format!("{:?}", fixture.call(leader, Listener::Client, &describe_configs(kind, name), 4)));
    }
    visible_state
}

#[test]
fn invalid_admin_requests_get_kafkas_error_and_change_nothing() {
    let mut fixture = Fixture::new();
    let before = visible_state(&mut fixture);
    let of_operators = [topics(), partitions(), settings(), quotas(), voters()].into_iter().flatten();
    let all = of_operators.map(|case| (Listener::Client, case));
    for (listener, (what, request, version, error)) in
        all.chain(of_voters().into_iter().map(|case| (Listener::Controller, case)))
    {
        let node: NodeId = fixture.target(listener);
        let response = fixture.call(node, listener, &request, version).expect(what);
        let got = ErrorCode::try_from_code(error_of(&response));
        assert_eq!(got, Some(error), "{what}: {response:?}");
        fixture.cluster.run_for(kafkasim_broker::time::Duration::from_millis(100));
        assert_eq!(visible_state(&mut fixture), before, "{what}");
    }
    fixture.assert_healthy();
}

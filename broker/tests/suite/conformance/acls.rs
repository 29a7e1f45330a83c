//! ACLs: the permissions of every API, and the rules of the authorizer. `sim/interop/run security` shows that
//! Kafka 4.4.0 gives the same errors.

use std::sync::Arc;

use kafkasim_broker::config::AuthorizerConfig;
use kafkasim_broker::ids::{NodeId, Uuid};
use kafkasim_broker::io::Listener;
use kafkasim_broker::metadata::{AccessControlEntryRecord as Acl, MetadataDelta, MetadataImage};
use kafkasim_broker::security::acl::Operation::{self, *};
use kafkasim_broker::security::acl::ResourceKind::{self, Cluster, Group, Topic, TransactionalId};
use kafkasim_broker::security::acl::{ALLOW, ANY, CLUSTER_NAME, DENY, LITERAL, PREFIXED};
use kafkasim_broker::security::{Access, permissions};
use kafkasim_broker::testing::text;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::create_acls_request::AclCreation;
use kafkasim_broker::wire::messages::delete_acls_request::DeleteAclsFilter;
use kafkasim_broker::wire::messages::{
    CreateAclsRequest, DeleteAclsRequest, FindCoordinatorRequest, MetadataRequest, ProducerId,
};
use kafkasim_broker::wire::{self, ApiKey, ErrorCode, NO_ERROR, Request, Response};

use super::samples::{Fixture, TOPIC, all_on, batch, offered, produce_request, sample, topic_name};
use super::sasl::{Client, secured};
use super::versions::error_of;
use crate::harness::net;

/// Replaces all ACLs with these, which allow alice an operation on a resource, and waits until they apply.
fn allow_only(fixture: &mut Fixture, allowed: &[(Operation, ResourceKind, &str)]) {
    let all = DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let creation = |(operation, kind, name): &(Operation, ResourceKind, &str)| {
        AclCreation::default()
            .with_resource_type(*kind as i8)
            .with_resource_name(text(if *kind == Cluster { CLUSTER_NAME } else { name }))
            .with_resource_pattern_type(LITERAL)
            .with_principal(text("User:alice"))
            .with_host(text("10.0.0.7"))
            .with_operation(*operation as i8)
            .with_permission_type(ALLOW)
    };
    fixture.cluster.call(NodeId(0), DeleteAclsRequest::default().with_filters(vec![all]).into());
    let creations = allowed.iter().map(creation).collect();
    fixture.cluster.call(NodeId(0), CreateAclsRequest::default().with_creations(creations).into());
    fixture.cluster.run_for(Duration::from_millis(600));
}

/// Returns the error that Kafka gives a client without any permission for the sample request of an API.
fn kafkas_error(api: ApiKey, version: i16) -> Option<ErrorCode> {
    use ApiKey::*;
    Some(match api {
        // These responses list only what the client may see, or have no field for the error.
        ApiVersions | DescribeCluster | DescribeTopicPartitions | ListGroups | ListTransactions => {
            return None;
        }
        DescribeLogDirs if version < 3 => return None,
        SaslHandshake | SaslAuthenticate => ErrorCode::IllegalSaslState,
        FindCoordinator if version > 0 => ErrorCode::InvalidRequest,
        Produce
        | Fetch
        | ListOffsets
        | Metadata
        | OffsetForLeaderEpoch
        | DescribeProducers
        | DeleteRecords
        | CreateTopics
        | DeleteTopics
        | CreatePartitions
        | DescribeConfigs
        | AlterConfigs
        | IncrementalAlterConfigs => Topic.denied(),
        FindCoordinator
        | JoinGroup
        | SyncGroup
        | Heartbeat
        | LeaveGroup
        | OffsetCommit
        | OffsetFetch
        | OffsetDelete
        | DescribeGroups
        | DeleteGroups
        | ConsumerGroupHeartbeat
        | ConsumerGroupDescribe
        | ShareGroupHeartbeat
        | ShareGroupDescribe
        | ShareFetch
        | ShareAcknowledge
        | DescribeShareGroupOffsets
        | AlterShareGroupOffsets
        | DeleteShareGroupOffsets
        | StreamsGroupHeartbeat
        | StreamsGroupDescribe => Group.denied(),
        AddPartitionsToTxn if version < 4 => TransactionalId.denied(),
        AddOffsetsToTxn | TxnOffsetCommit | EndTxn | DescribeTransactions => TransactionalId.denied(),
        _ => Cluster.denied(),
    })
}

fn error_for(fixture: &mut Fixture, client: Client, request: &Request, version: i16) -> Option<ErrorCode> {
    let response = client.call(&mut fixture.cluster, request, version);
    ErrorCode::try_from_code(error_of(&response.unwrap_or_else(|| panic!("no response to {request:?}"))))
}

#[test]
fn every_api_refuses_a_client_without_permissions_as_kafka_does() {
    let mut fixture = secured(None);
    let alice = Client::of(&mut fixture.cluster, fixture.leader, "alice");
    for (api, version) in all_on(Listener::Client) {
        let request = sample(&fixture, Listener::Client, api, version);
        let error = error_for(&mut fixture, alice, &request, version);
        assert_eq!(error, kafkas_error(api, version), "{api:?} v{version}");
    }
}

#[test]
fn the_permissions_of_the_table_suffice_for_every_api() {
    let mut fixture = secured(None);
    let alice = Client::of(&mut fixture.cluster, fixture.leader, "alice");
    for api in offered(Listener::Client) {
        let needed =
            permissions(api).iter().map(|permission| (permission.operation, permission.resource, "*"));
        allow_only(&mut fixture, &needed.into_iter().collect::<Vec<_>>());
        let version = wire::versions(api).1;
        let request = sample(&fixture, Listener::Client, api, version);
        let error = error_for(&mut fixture, alice, &request, version);
        let denials = [Topic, Group, Cluster, TransactionalId].map(|kind| Some(kind.denied()));
        assert!(!denials.contains(&error), "{api:?}: {error:?}");
    }
}

#[test]
fn a_request_that_needs_several_permissions_is_refused_without_any_one() {
    let mut fixture = secured(None);
    let alice = Client::of(&mut fixture.cluster, fixture.leader, "alice");
    let of = |api, version| sample(&fixture, Listener::Client, api, version);
    let find =
        |key_type| FindCoordinatorRequest::default().with_key_type(key_type).with_key(text("k")).into();
    let cases: [(Request, i16, &[ResourceKind]); 8] = [
        (super::transactions::produce("t", ProducerId(7), 0, 12), 12, &[TransactionalId, Topic]),
        (of(ApiKey::OffsetCommit, 10), 10, &[Group, Topic]),
        (of(ApiKey::OffsetFetch, 1), 1, &[Group, Topic]),
        (of(ApiKey::ConsumerGroupHeartbeat, 1), 1, &[Group, Topic]),
        (of(ApiKey::AddPartitionsToTxn, 3), 3, &[TransactionalId, Topic]),
        (of(ApiKey::AddOffsetsToTxn, 4), 4, &[TransactionalId, Group]),
        (of(ApiKey::TxnOffsetCommit, 6), 6, &[TransactionalId, Group, Topic]),
        (find(1), 3, &[TransactionalId]),
    ];
    for missing in [TransactionalId, Group, Topic] {
        let others = [TransactionalId, Group, Topic].into_iter().filter(|kind| *kind != missing);
        allow_only(&mut fixture, &others.map(|kind| (All, kind, "*")).collect::<Vec<_>>());
        for (request, version, _) in cases.iter().filter(|case| case.2.contains(&missing)) {
            let Some(response) = alice.call(&mut fixture.cluster, request, *version) else {
                panic!("{request:?}")
            };
            let code = format!("error_code: {}", missing.denied().code());
            assert!(format!("{response:?}").contains(&code), "without {missing:?}: {response:?}");
        }
    }
}

#[test]
fn a_client_sees_and_writes_only_its_topics_until_its_acl_is_deleted() {
    let mut fixture = secured(None);
    fixture.cluster.call(NodeId(0), net::create_topic("secret", 3, 2));
    allow_only(&mut fixture, &[(Write, Topic, TOPIC), (Read, Topic, TOPIC), (Describe, Topic, "new")]);
    let alice = Client::of(&mut fixture.cluster, fixture.leader, "alice");
    let all = MetadataRequest::default().with_topics(None).with_include_topic_authorized_operations(true);
    let Some(Response::Metadata(all)) = alice.call(&mut fixture.cluster, &all.into(), 12) else { panic!() };
    let listed: Vec<_> =
        all.topics.iter().map(|topic| (topic.name.clone(), topic.topic_authorized_operations)).collect();
    assert_eq!(
        listed,
        [(Some(topic_name(TOPIC)), 1 << Read as i32 | 1 << Write as i32 | 1 << Describe as i32)]
    );
    assert_eq!(
        error_for(&mut fixture, alice, &net::metadata("new"), 12),
        Some(Topic.denied()),
        "not creatable"
    );

    let Request::Produce(mut both) = produce_request(fixture.topic_id, 12, -1, batch()) else { panic!() };
    both.topic_data.push(both.topic_data[0].clone().with_name(topic_name("secret")));
    let Some(Response::Produce(done)) = alice.call(&mut fixture.cluster, &Request::Produce(both), 12) else {
        panic!()
    };
    let results =
        done.responses.iter().map(|topic| (topic.name.as_str(), topic.partition_responses[0].error_code));
    assert_eq!(
        results.into_iter().collect::<Vec<_>>(),
        [(TOPIC, NO_ERROR), ("secret", Topic.denied().code())]
    );

    let Request::Fetch(fetch) = net::fetch(fixture.topic_id, 0) else { panic!() };
    let full = fetch.clone().with_session_epoch(0).into();
    let incremental = fetch.with_session_epoch(1).into();
    let Some(Response::Fetch(read)) = alice.call(&mut fixture.cluster, &full, 13) else { panic!() };
    assert_eq!((read.session_id, net::values(read.responses[0].partitions[0].records.clone()).len()), (0, 1));
    assert_eq!(error_for(&mut fixture, alice, &incremental, 13), Some(ErrorCode::FetchSessionIdNotFound));
    let as_follower = sample(&fixture, Listener::Replication, ApiKey::Fetch, 17);
    assert_eq!(error_for(&mut fixture, alice, &as_follower, 17), Some(Topic.denied()));

    allow_only(&mut fixture, &[]);
    assert_eq!(error_for(&mut fixture, alice, &full, 13), Some(Topic.denied()));
    assert_eq!(
        alice.call(&mut fixture.cluster, &produce_request(fixture.topic_id, 12, 0, batch()), 12),
        None
    );
    assert!(alice.is_closed(&mut fixture.cluster), "acks=0 is refused by closing the connection");
    let admin = Client::of(&mut fixture.cluster, fixture.leader, "admin");
    let Some(Response::Fetch(read)) = admin.call(&mut fixture.cluster, &full, 13) else { panic!() };
    assert_eq!(read.responses[0].partitions[0].high_watermark, 1, "the refused record was not appended");
    let Some(Response::Metadata(all)) =
        admin.call(&mut fixture.cluster, &MetadataRequest::default().with_topics(None).into(), 12)
    else {
        panic!()
    };
    assert_eq!(all.topics.len(), 2, "the topic `new` was not created");
}

/// Returns alice's access by ACLs on topics that have passed through a snapshot. Each is written as in
/// `allow User:alice * orders`, where a name that ends with `-` is a prefix.
fn access(acls: &[(&str, Operation)], allows_without_acl: bool) -> Access {
    let mut image = MetadataImage::default();
    for (offset, (text, operation)) in (0..).zip(acls) {
        let [permission, principal, host, name] = text.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{text}")
        };
        let acl = Acl {
            id: Uuid::from_u128(offset as u128),
            resource_type: Topic as i8,
            resource_name: name.into(),
            pattern_type: if name.ends_with('-') { PREFIXED } else { LITERAL },
            principal: principal.into(),
            host: host.into(),
            operation: *operation as i8,
            permission_type: if permission == "allow" { ALLOW } else { DENY },
        };
        image.apply(offset, &acl.into(), &mut MetadataDelta::default());
    }
    let image = MetadataImage::from_snapshot(&image.to_snapshot()).unwrap();
    let config = AuthorizerConfig { allows_without_acl, ..AuthorizerConfig::default() };
    Access::of(&Arc::from("User:alice"), [10, 0, 0, 7].into(), &config, &image).unwrap()
}

#[test]
fn acls_follow_the_rules_of_the_standard_authorizer() {
    let everything = ("allow User:* * *", All);
    // The ACLs, whether resources without one are open, and whether alice may read and describe `eu-orders`.
    type Case<'a> = (&'a [(&'a str, Operation)], bool, [bool; 2]);
    let cases: [Case<'_>; 13] = [
        (&[], false, [false, false]),
        (&[], true, [true, true]),
        (&[("allow User:bob * eu-", Write)], true, [false, false]),
        (&[("allow User:bob * us-", Write)], true, [true, true]),
        (&[("allow User:alice * eu-orders", Write)], false, [false, true]),
        (&[("allow User:alice * eu", Read)], false, [false, false]),
        (&[("allow User:alice * eu-", Read)], false, [true, true]),
        (&[("allow User:alice 10.0.0.8 *", Read)], false, [false, false]),
        (&[("allow User:alice 10.0.0.0/29 *", Read)], false, [true, true]),
        (&[("allow User:alice 10.0.0.0/30 *", Read)], false, [false, false]),
        (&[everything, ("deny User:alice * eu-", Read)], false, [false, true]),
        (&[everything, ("deny User:* 0.0.0.0/0 *", All)], false, [false, false]),
        (&[everything, ("deny User:bob * *", All)], false, [true, true]),
    ];
    for (acls, is_open, expected) in cases {
        let allowed =
            [Read, Describe].map(|operation| access(acls, is_open).allows(operation, Topic, "eu-orders"));
        assert_eq!(allowed, expected, "{acls:?}, open: {is_open}");
    }
    let is_idempotent = |acls| access(acls, false).permits(ApiKey::InitProducerId, Cluster, CLUSTER_NAME);
    assert!(is_idempotent(&[("allow User:alice * eu-orders", Write)][..]));
    assert!(!is_idempotent(&[("allow User:alice * eu-orders", Write), ("deny User:alice * eu-", Write)][..]));
}

//! Clients that exceed a byte rate quota get a throttle time, and their channel is muted for that long
//! (QUO-1, KIP-219).

use bytes::Bytes;
use kafkasim_broker::io::{ConnectionId, Listener};
use kafkasim_broker::log::BatchBuilder;
use kafkasim_broker::testing::text;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{self, ApiKey, Request, Response};

use super::samples::*;

/// The `client.id` of all requests built by [`encode`].
const CLIENT: &[(&str, Option<&str>)] = &[("client-id", Some("conformance"))];

/// Returns a cluster in which every broker has applied this quota.
fn limited(key: &str, bytes_per_second: f64) -> Fixture {
    let mut fixture = Fixture::new();
    set(&mut fixture, CLIENT, key, bytes_per_second);
    fixture
}

fn set(fixture: &mut Fixture, entity: &[(&str, Option<&str>)], key: &str, bytes_per_second: f64) {
    let request = alter_client_quota(entity, &[(key, bytes_per_second)]);
    let response = fixture.call(fixture.follower, Listener::Client, &request, 1).expect("a response");
    assert_eq!(super::versions::error_of(&response), 0, "{response:?}");
    fixture.cluster.run_for(Duration::from_secs(1));
}

fn batch_of(bytes: usize) -> Bytes {
    let mut batch = BatchBuilder::new();
    batch.push(0, None, Some(&vec![7; bytes]), &[]);
    batch.build()
}

/// Produces over an open connection and returns the throttle time and the offset.
fn produce(fixture: &mut Fixture, connection: ConnectionId, bytes: usize) -> Option<(i32, i64)> {
    let request = produce_request(fixture.topic_id, 13, -1, batch_of(bytes));
    fixture.cluster.send(connection, encode(&request, 13));
    let response = fixture.cluster.receive(connection, Duration::from_secs(2))?;
    let Ok((_, Response::Produce(response))) = wire::decode_response(ApiKey::Produce, 13, response) else {
        panic!("Produce")
    };
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, 0, "a quota is never an error");
    Some((response.throttle_time_ms, partition.base_offset))
}

#[test]
fn a_producer_over_its_quota_is_throttled_and_muted_but_loses_nothing() {
    let mut fixture = limited("producer_byte_rate", 1_000.0);
    let connection = fixture.cluster.dial(fixture.leader, Listener::Client);
    assert_eq!(produce(&mut fixture, connection, 8_000), Some((0, 0)), "ten seconds' worth may come at once");
    let (throttled, offset) = produce(&mut fixture, connection, 7_000).expect("a response at once");
    assert!((5_000..6_000).contains(&throttled) && offset == 1, "{throttled} ms, offset {offset}");
    assert_eq!(produce(&mut fixture, connection, 10), None, "it is not read");
    fixture.cluster.run_for(Duration::from_secs(4));
    let response =
        fixture.cluster.receive(connection, Duration::ZERO).expect("it is read when the time is over");
    let Ok((_, Response::Produce(response))) = wire::decode_response(ApiKey::Produce, 13, response) else {
        panic!("Produce")
    };
    assert_eq!(response.responses[0].partition_responses[0].base_offset, 2);
    fixture.assert_healthy();
}

fn fetch_request(fixture: &mut Fixture, connection: ConnectionId, offset: i64) {
    let partition = fetch_request::FetchPartition::default()
        .with_fetch_offset(offset)
        .with_current_leader_epoch(0)
        .with_partition_max_bytes(1 << 20);
    let topic =
        fetch_request::FetchTopic::default().with_topic_id(fixture.topic_id).with_partitions(vec![partition]);
    let request: Request =
        FetchRequest::default().with_max_bytes(1 << 20).with_topics(vec![topic]).with_session_epoch(0).into();
    fixture.cluster.send(connection, encode(&request, 17));
}

fn fetched(fixture: &mut Fixture, connection: ConnectionId) -> FetchResponse {
    let response = fixture.cluster.receive(connection, Duration::from_secs(30)).expect("a response");
    match wire::decode_response(ApiKey::Fetch, 17, response) {
        Ok((_, Response::Fetch(response))) => *response,
        other => panic!("{other:?}"),
    }
}

fn bytes(response: &FetchResponse) -> usize {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.filter_map(|partition| partition.records.as_ref()).map(Bytes::len).sum()
}

#[test]
fn a_consumer_over_its_quota_gets_nothing_now_and_everything_later() {
    let mut fixture = limited("consumer_byte_rate", 1_000.0);
    for _ in 0..3 {
        assert_eq!(fixture.produce(batch_of(6_000)).0, 0, "replicas have no quota");
    }
    let connection = fixture.cluster.dial(fixture.leader, Listener::Client);
    fetch_request(&mut fixture, connection, 0);
    let first = fetched(&mut fixture, connection);
    assert!((6_000..10_000).contains(&bytes(&first)), "never more than ten seconds' worth at once");
    let mut refusals = 0;
    loop {
        fetch_request(&mut fixture, connection, 1);
        let response = fetched(&mut fixture, connection);
        if response.throttle_time_ms == 0 {
            assert!(bytes(&response) > 6_000);
            break;
        }
        refusals += 1;
        assert_eq!((response.error_code, response.session_id, bytes(&response)), (0, 0, 0));
        assert!((1..4_000).contains(&response.throttle_time_ms), "{} ms", response.throttle_time_ms);
        fetch_request(&mut fixture, connection, 1);
        let almost = Duration::from_millis(u64::from(response.throttle_time_ms.unsigned_abs()) - 1);
        assert!(fixture.cluster.receive(connection, almost).is_none(), "it is not read before its time");
        fetched(&mut fixture, connection);
    }
    assert!((1..10).contains(&refusals), "{refusals}: the window forgets within 11 s");
}

#[test]
fn quotas_are_described_by_entity() {
    let mut fixture = limited("producer_byte_rate", 1_000.0);
    set(&mut fixture, &[("user", None), ("client-id", None)], "consumer_byte_rate", 5.0);
    set(&mut fixture, &[("user", Some("alice"))], "producer_byte_rate", 7.0);
    let mut found = |components: &[(&str, i8, Option<&str>)], strict| {
        let part = |(kind, how, name): &(&str, i8, Option<&str>)| {
            let part = describe_client_quotas_request::ComponentData::default();
            part.with_entity_type(text(kind)).with_match_type(*how).with_match(name.map(text))
        };
        let request = DescribeClientQuotasRequest::default()
            .with_components(components.iter().map(part).collect())
            .with_strict(strict);
        let Some(Response::DescribeClientQuotas(response)) =
            fixture.call(fixture.leader, Listener::Client, &request.into(), 1)
        else {
            panic!("DescribeClientQuotas")
        };
        let values = response.entries.into_iter().flatten().flat_map(|entry| entry.values);
        (response.error_code, values.map(|value| value.value).collect::<Vec<f64>>())
    };
    assert_eq!(found(&[], false), (0, vec![1_000.0, 5.0, 7.0]));
    assert_eq!(found(&[("user", 2, None)], false), (0, vec![5.0, 7.0]));
    assert_eq!(found(&[("user", 2, None)], true), (0, vec![7.0]));
    assert_eq!(found(&[("client-id", 0, Some("conformance"))], true), (0, vec![1_000.0]));
    assert_eq!(found(&[("client-id", 1, None)], false), (0, vec![5.0]));
    assert_eq!(found(&[("user", 0, None)], false).0, 42);
    assert_eq!(found(&[("planet", 2, None)], false).0, 35);
}

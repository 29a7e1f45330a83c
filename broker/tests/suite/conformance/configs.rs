//! Configs are set and read back while the cluster runs, and take effect.

use kafkasim_broker::ids::NodeId;
use kafkasim_broker::io::Listener;
use kafkasim_broker::testing::text;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{ErrorCode, Request, Response};

use super::samples::*;

fn call(fixture: &mut Fixture, node: NodeId, request: &Request, version: i16) -> Response {
    fixture.call(node, Listener::Client, request, version).expect("a response")
}

fn described(
    fixture: &mut Fixture,
    node: NodeId,
    kind: i8,
    name: &str,
    version: i16,
) -> DescribeConfigsResult {
    let Response::DescribeConfigs(r) = call(fixture, node, &describe_configs(kind, name), version) else {
        panic!("DescribeConfigs")
    };
    r.results.into_iter().next().expect("one resource")
}

use describe_configs_response::DescribeConfigsResult;

fn find<'a>(result: &'a DescribeConfigsResult, name: &str) -> &'a DescribeConfigsResourceResult {
    result.configs.iter().find(|config| config.name.as_str() == name).unwrap_or_else(|| panic!("{name}"))
}

fn value(config: &DescribeConfigsResourceResult) -> (Option<&str>, i8) {
    (config.value.as_ref().map(|value| value.as_str()), config.config_source)
}

/// Sets one config, through its broker if it has one, and waits until every broker has applied it.
fn set(fixture: &mut Fixture, kind: i8, resource: &str, name: &str, value: Option<&str>) -> i16 {
    let node = NodeId(resource.parse().unwrap_or(1));
    set_through(fixture, node, kind, resource, name, value)
}

fn set_through(
    fixture: &mut Fixture,
    node: NodeId,
    kind: i8,
    resource: &str,
    name: &str,
    value: Option<&str>,
) -> i16 {
    let config = incremental_alter_configs_request::AlterableConfig::default()
        .with_name(text(name))
        .with_config_operation(i8::from(value.is_none()))
        .with_value(value.map(text));
    let resource = incremental_alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(resource))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]).into();
    let response = call(fixture, node, &request, 1);
    fixture.cluster.run_for(Duration::from_secs(1));
    let Response::IncrementalAlterConfigs(r) = response else { panic!("IncrementalAlterConfigs") };
    r.responses[0].error_code
}

/// Kafka 4.4.0 responded so in `sim/interop/confirm/recorded/reports/controller-and-new-replica-bounce-during-move.json`.
#[test]
fn a_broker_refuses_to_change_the_configs_of_another_one() {
    let mut fixture = Fixture::new();
    let name = "leader.replication.throttled.rate";
    let mut through =
        |node| set_through(&mut fixture, NodeId(node), BROKER_RESOURCE, "2", name, Some("1000"));
    assert_eq!([through(1), through(2)], [ErrorCode::InvalidRequest.code(), 0]);
}

/// Kafka 4.4.0 stores this config, as the admin test of librdkafka expects.
#[test]
fn a_kerberos_config_is_stored() {
    let mut fixture = Fixture::new();
    let name = "sasl.kerberos.min.time.before.relogin";
    assert_eq!(set(&mut fixture, BROKER_RESOURCE, "2", name, Some("58000")), 0);
    let result = described(&mut fixture, NodeId(2), BROKER_RESOURCE, "2", 4);
    assert_eq!(value(find(&result, name)).0, Some("58000"));
}

#[test]
fn a_value_is_described_with_its_source_in_every_version() {
    let mut fixture = Fixture::new();
    for version in 1..=4 {
        let result = described(&mut fixture, NodeId(2), TOPIC_RESOURCE, TOPIC, version);
        assert_eq!(value(find(&result, "min.insync.replicas")), (Some("2"), 1), "the topic's own");
        assert_eq!(value(find(&result, "retention.ms")), (Some("604800000"), 5), "the default");
        assert_eq!(find(&result, "retention.ms").config_type, if version >= 3 { 5 } else { 0 });
    }
    assert_eq!(set(&mut fixture, BROKER_RESOURCE, "", "log.retention.ms", Some("7")), 0);
    assert_eq!(set(&mut fixture, BROKER_RESOURCE, "2", "log.retention.ms", Some("8")), 0);
    let result = described(&mut fixture, NodeId(2), TOPIC_RESOURCE, TOPIC, 4);
    let retention = find(&result, "retention.ms");
    assert_eq!(value(retention), (Some("8"), 2), "this broker's");
    let synonyms: Vec<_> = retention.synonyms.iter().map(|s| (s.name.as_str(), s.source)).collect();
    assert_eq!(synonyms, [("log.retention.ms", 2), ("log.retention.ms", 3), ("log.retention.hours", 5)]);
    let result = described(&mut fixture, NodeId(1), TOPIC_RESOURCE, TOPIC, 4);
    assert_eq!(value(find(&result, "retention.ms")), (Some("7"), 3), "that of all brokers");
    let all = described(&mut fixture, NodeId(1), BROKER_RESOURCE, "", 4);
    assert_eq!(all.configs.len(), 2, "with min.insync.replicas");
    let broker_configs = described(&mut fixture, NodeId(1), BROKER_RESOURCE, "1", 4);
    assert!(
        find(&broker_configs, "replica.lag.time.max.ms").read_only
            && !find(&broker_configs, "log.retention.ms").read_only
    );
    assert_eq!(set(&mut fixture, BROKER_RESOURCE, "2", "log.retention.ms", None), 0);
    let result = described(&mut fixture, NodeId(2), TOPIC_RESOURCE, TOPIC, 4);
    assert_eq!(value(find(&result, "retention.ms")), (Some("7"), 3), "taken away");
}

#[test]
fn legacy_alter_configs_replaces_all_configs_of_a_topic() {
    let mut fixture = Fixture::new();
    let request = replace_configs(TOPIC, &[("retention.ms", "7")]);
    let Response::AlterConfigs(r) = call(&mut fixture, NodeId(1), &request, 0) else {
        panic!("AlterConfigs")
    };
    assert_eq!(r.responses[0].error_code, 0);
    fixture.cluster.run_for(Duration::from_secs(1));
    let result = described(&mut fixture, NodeId(2), TOPIC_RESOURCE, TOPIC, 4);
    assert_eq!(value(find(&result, "retention.ms")), (Some("7"), 1), "the given one");
    assert_eq!(value(find(&result, "min.insync.replicas")), (Some("1"), 3), "not given, and gone");
    let request = replace_configs(TOPIC, &[("retention.ms", "8"), ("retention.years", "1")]);
    let Response::AlterConfigs(r) = call(&mut fixture, NodeId(1), &request, 2) else {
        panic!("AlterConfigs")
    };
    assert_eq!(r.responses[0].error_code, ErrorCode::InvalidConfig.code());
}

#[test]
fn unknown_resources_and_other_brokers_are_not_described() {
    let mut fixture = Fixture::new();
    let code = |fixture: &mut Fixture, kind, name| described(fixture, NodeId(1), kind, name, 4).error_code;
    assert_eq!(code(&mut fixture, TOPIC_RESOURCE, "nowhere"), ErrorCode::UnknownTopicOrPartition.code());
    assert_eq!(code(&mut fixture, BROKER_RESOURCE, "2"), ErrorCode::InvalidRequest.code());
    assert_eq!(code(&mut fixture, 64, "x"), ErrorCode::InvalidRequest.code());
}

#[test]
fn a_changed_value_takes_effect_at_once() {
    let mut fixture = Fixture::new();
    let leader = fixture.leader;
    assert_eq!(set(&mut fixture, TOPIC_RESOURCE, TOPIC, "max.message.bytes", Some("10")), 0);
    assert_eq!(fixture.produce(batch()).0, ErrorCode::MessageTooLarge.code());
    assert_eq!(set(&mut fixture, TOPIC_RESOURCE, TOPIC, "max.message.bytes", None), 0);
    assert_eq!(fixture.produce(batch()), (0, 0));
    assert_eq!(set(&mut fixture, TOPIC_RESOURCE, TOPIC, "min.insync.replicas", Some("3")), 0);
    let removed = fixture.follower;
    fixture.cluster.crash(removed);
    fixture.cluster.run_for(Duration::from_secs(12));
    fixture.refresh(leader);
    assert_eq!(fixture.produce(batch()).0, ErrorCode::NotEnoughReplicas.code());
    let alive = (0..3).map(NodeId).find(|n| *n != removed).expect("two live");
    let request = alter_config(TOPIC, "min.insync.replicas", "2");
    assert!(fixture.call(alive, Listener::Client, &request, 1).is_some());
    fixture.cluster.run_for(Duration::from_secs(1));
    assert_eq!(fixture.produce(batch()).0, 0);
}

//! Reads the layout and configs of a running cluster. All requests are read-only.

use std::collections::BTreeSet;

use broker::collections::{sort_by, sort_by_key};
use broker::config::split_list;
use broker::io::Address;
use broker::metadata::METADATA_VERSION;
use broker::release::Release;
use broker::wire::messages::metadata_response::MetadataResponseTopic;
use broker::wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use broker::wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerProtocolSubscription, DescribeGroupsRequest, GroupId,
    ListGroupsRequest, OffsetFetchRequest,
};
use broker::wire::{Response, decode_versioned};
use scenarios::catalogue::{ConfigRole, Section};
use scenarios::model::ConfigMap;
use simulator::language::LANGUAGE;

use super::description::{Broker, ClusterDescription, Group, MIN_ISR, Topic, import_value};
use crate::remote::{
    ClientSecurity, ClusterClient, RemoteError, Resource, address_of, check_error_code, name_of,
};

/// The sources of a config value (`DescribeConfigsResponse.ConfigSource`).
const DYNAMIC_TOPIC_CONFIG: i8 = 1;
const DYNAMIC_DEFAULT_BROKER_CONFIG: i8 = 3;
const STATIC_BROKER_CONFIG: i8 = 4;
const DEFAULT_CONFIG: i8 = 5;

/// Adds a running cluster's brokers, quorum, topics and groups to a cluster description that was filled from
/// client and controller files. `wanted` lists the topics to include; empty means all.
///
/// # Errors
///
/// Fails if a broker does not respond, rejects DescribeConfigs, or does not know a wanted topic.
pub fn from_cluster(
    description: &mut ClusterDescription,
    bootstrap: Vec<Address>,
    security: &ClientSecurity,
    wanted: &[String],
) -> Result<(), RemoteError> {
    let mut remote = ClusterClient::new(bootstrap, security, ClusterClient::TIMEOUT);
    let mut metadata = remote.metadata(None)?;
    description.voters = remote.quorum().map(|(_, voters)| voters).unwrap_or_default();
    features(description, &mut remote)?;
    if let Some(name) =
        wanted.iter().find(|name| !metadata.topics.iter().any(|topic| name_of(topic) == *name))
    {
        return Err(RemoteError::Rejected(
            format!("--topic {name}"),
            "the cluster has no such topic; omit --topic to include all topics".into(),
        ));
    }
    let place = |topic: &MetadataResponseTopic| wanted.iter().position(|name| name == name_of(topic));
    sort_by_key(&mut metadata.topics, |topic| {
        (place(topic), name_of(topic).starts_with('_'), name_of(topic).to_owned())
    });
    for listed in metadata
        .topics
        .iter()
        .filter(|topic| !topic.is_internal && (wanted.is_empty() || place(topic).is_some()))
    {
        topic(description, &mut remote, listed)?;
    }
    sort_by_key(&mut metadata.brokers, |broker| broker.node_id);
    for broker in &metadata.brokers {
        let mut broker_client =
            ClusterClient::new(vec![address_of(broker)], security, ClusterClient::TIMEOUT);
        let mut config = broker_config(description, &mut broker_client, broker.node_id.0)?;
        config.extend(metadata.topics.iter().filter_map(internal_topic_configs).flatten());
        description.brokers.insert(
            broker.node_id.0,
            Broker { rack: broker.rack.as_ref().map(ToString::to_string), config, is_ephemeral: false },
        );
        if let Err(error) = groups(description, &mut broker_client) {
            description.note(format!("groups may be missing: {error}"));
        }
    }
    sort_by(&mut description.groups, |a, b| a.id.cmp(&b.id));
    add_absent_brokers(description);
    Ok(())
}

fn features(description: &mut ClusterDescription, remote: &mut ClusterClient) -> Result<(), RemoteError> {
    let response = remote.api_versions()?;
    let newest = response.supported_features.iter().find(|feature| feature.name.as_str() == METADATA_VERSION);
    let fits = |release: &Release| {
        Some(release.default_level(METADATA_VERSION)) <= newest.map(|feature| feature.max_version)
    };
    let release = Release::all().rfind(fits).or(Release::all().next()).unwrap_or_default();
    description.hints.release.version = Some(release.into());
    let levels = remote.features()?;
    for name in release.features() {
        match levels.get(name).copied().unwrap_or(0) {
            level if release.supported_levels(name).contains(level) => {
                _ = description.features.insert(name.to_owned(), level)
            }
            _ => description.skip("not simulated", name),
        }
    }
    Ok(())
}

fn topic(
    description: &mut ClusterDescription,
    remote: &mut ClusterClient,
    topic: &MetadataResponseTopic,
) -> Result<(), RemoteError> {
    let name = name_of(topic).to_owned();
    let overrides = remote
        .configs(Resource::Topic, &name)?
        .into_iter()
        .filter(|entry| entry.config_source == DYNAMIC_TOPIC_CONFIG);
    let entries =
        overrides.map(|entry| (entry.name.to_string(), entry.value.unwrap_or_default().to_string()));
    let config = description.import_configs(Section::Topic, entries.collect());
    let mut partitions: Vec<_> = topic.partitions.iter().collect();
    sort_by_key(&mut partitions, |partition| partition.partition_index);
    let replication_factor =
        partitions.iter().map(|partition| partition.replica_nodes.len()).min().unwrap_or(0);
    if partitions.iter().any(|partition| partition.replica_nodes.len() > replication_factor) {
        description.note(format!(
            "the partitions of {name} have different replication factors: the lowest is used for all"
        ));
    }
    let assignment = partitions
        .iter()
        .map(|partition| partition.replica_nodes[..replication_factor].iter().map(|id| id.0).collect());
    description.topics.retain(|topic| topic.name != name);
    description.topics.push(Topic {
        name,
        is_defined: true,
        partitions: Some(partitions.len()),
        replication_factor: Some(replication_factor),
        assignment: assignment.collect(),
        config,
    });
    Ok(())
}

/// Returns the configs with which an internal topic was created. Later changes to the broker configs do not
/// affect it.
fn internal_topic_configs(topic: &MetadataResponseTopic) -> Option<[(String, String); 2]> {
    let replicas = topic.partitions.iter().map(|partition| partition.replica_nodes.len()).min()?;
    super::topics::internal_topic_configs(name_of(topic), topic.partitions.len(), replicas)
}

/// Returns a broker's configs that are set explicitly or whose default differs from that of the simulated
/// Kafka version.
fn broker_config(
    description: &mut ClusterDescription,
    broker_client: &mut ClusterClient,
    id: i32,
) -> Result<ConfigMap, RemoteError> {
    let mut settings = ConfigMap::new();
    for entry in broker_client.configs(Resource::Broker, &id.to_string())? {
        let name = entry.name.to_string();
        let is_set = entry.config_source != DEFAULT_CONFIG;
        let is_layout = ["node.id", "broker.id", "broker.rack", "process.roles", "controller.quorum.voters"]
            .contains(&&*name);
        // A config that is set through a synonym with another unit has a source but no value.
        if is_layout || (entry.value.is_none() && !entry.is_sensitive) {
            continue;
        }
        let value = entry.value.unwrap_or_default().to_string();
        if name == "zookeeper.connect" && description.voters.is_empty() && !value.is_empty() {
            description.uses_zookeeper = true;
            description.hints.controllers = split_list(&value).count();
            continue;
        }
        let imported = import_value(Section::Broker, &name, &value).ok();
        if let Some(imported) = imported.as_ref()
            && entry.config_source == DYNAMIC_DEFAULT_BROKER_CONFIG
        {
            if name == MIN_ISR || LANGUAGE.configs.role(&name) != ConfigRole::Brokers {
                description.controller.insert(name.clone(), imported.clone());
            }
            let in_file = entry
                .synonyms
                .iter()
                .find(|synonym| synonym.source == STATIC_BROKER_CONFIG && synonym.name == entry.name);
            let in_file = in_file
                .and_then(|synonym| import_value(Section::Broker, &name, synonym.value.as_deref()?).ok());
            if let Some(in_file) = in_file.filter(|in_file| in_file != imported) {
                description.note(format!("{name}={in_file} in a broker's file has NO EFFECT: the cluster-wide dynamic config {imported} overrides it"));
            }
        }
        if is_set
            || imported
                .is_some_and(|imported| LANGUAGE.configs.default(Section::Broker, &name) != Some(&imported))
        {
            settings.insert(name, value);
        }
    }
    Ok(description.import_configs(Section::Broker, settings))
}

fn add_absent_brokers(description: &mut ClusterDescription) {
    let holders = description.topics.iter().flat_map(|topic| topic.assignment.concat());
    let absent: BTreeSet<i32> = holders.filter(|id| !description.brokers.contains_key(id)).collect();
    let config = description.brokers.values().next().map(|first| first.config.clone()).unwrap_or_default();
    for id in absent {
        description
            .note(format!("broker {id} has replicas but is not running: in the scenario it runs, with the first broker's configs"));
        description.brokers.insert(id, Broker { config: config.clone(), ..Broker::default() });
    }
}

/// Adds the groups that a broker coordinates. Configs from a member's properties file take precedence.
fn groups(description: &mut ClusterDescription, coordinator: &mut ClusterClient) -> Result<(), RemoteError> {
    let Response::ListGroups(list) = coordinator.send(ListGroupsRequest::default())? else { return Ok(()) };
    check_error_code("to list them", list.error_code, None)?;
    for listed in list.groups {
        if !["consumer", ""].contains(&&*listed.protocol_type) {
            description.skip("groups that are not consumer groups", &listed.group_id);
            continue;
        }
        let mut group =
            members(coordinator, &listed.group_id, listed.group_type.eq_ignore_ascii_case("consumer"))?;
        if group.topics.is_empty() {
            group.topics = committed_topics(coordinator, listed.group_id)?;
        }
        group.topics.retain(|name| description.topics.iter().any(|topic| topic.name == *name));
        if group.topics.is_empty() {
            description.skip("groups that read none of these topics", &group.id);
            continue;
        }
        group.config = description.import_configs(Section::Consumer, group.config);
        match description.groups.iter().position(|existing| existing.id == group.id) {
            Some(at) => {
                let existing = description.groups.remove(at);
                group.is_librdkafka = existing.is_librdkafka;
                group.config.extend(existing.config);
            }
            None => {
                // Brokers do not know this config, and its default is unsafe.
                group.config.insert("auto.offset.reset".into(), "earliest".into());
                description.note("groups without a --from consumer.properties are assumed to have auto.offset.reset=earliest, and otherwise the defaults of the Java client");
            }
        }
        description.groups.push(group);
    }
    Ok(())
}

fn members(
    coordinator: &mut ClusterClient,
    id: &GroupId,
    is_assigned_by_broker: bool,
) -> Result<Group, RemoteError> {
    let mut group = Group { id: id.to_string(), ..Group::default() };
    let response = if is_assigned_by_broker {
        coordinator.send(ConsumerGroupDescribeRequest::default().with_group_ids(vec![id.clone()]))?
    } else {
        coordinator.send(DescribeGroupsRequest::default().with_groups(vec![id.clone()]))?
    };
    let (setting, assignor) = match response {
        Response::ConsumerGroupDescribe(mut response) => {
            let described = response.groups.pop().unwrap_or_default();
            group.config.insert("group.protocol".into(), "consumer".into());
            group.members = described.members.len();
            for member in described.members {
                group.is_static |= member.instance_id.is_some();
                group.topics.extend(member.subscribed_topic_names.iter().map(|name| name.to_string()));
            }
            ("group.remote.assignor", described.assignor_name)
        }
        Response::DescribeGroups(mut response) => {
            let described = response.groups.pop().unwrap_or_default();
            group.members = described.members.len();
            for member in described.members {
                group.is_static |= member.group_instance_id.is_some();
                let subscription = decode_versioned::<ConsumerProtocolSubscription>(member.member_metadata);
                group.topics.extend(
                    subscription
                        .into_iter()
                        .flat_map(|subscription| subscription.topics)
                        .map(|name| name.to_string()),
                );
            }
            ("partition.assignment.strategy", described.protocol_data)
        }
        _ => return Ok(group),
    };
    if !assignor.is_empty() {
        group.config.insert(setting.to_owned(), assignor.to_string());
    }
    Ok(group)
}

fn committed_topics(coordinator: &mut ClusterClient, id: GroupId) -> Result<BTreeSet<String>, RemoteError> {
    let all = OffsetFetchRequestGroup::default().with_group_id(id).with_topics(None);
    Ok(match coordinator.send(OffsetFetchRequest::default().with_groups(vec![all]))? {
        Response::OffsetFetch(response) => response
            .groups
            .iter()
            .flat_map(|group| &group.topics)
            .map(|topic| topic.name.to_string())
            .collect(),
        _ => BTreeSet::new(),
    })
}

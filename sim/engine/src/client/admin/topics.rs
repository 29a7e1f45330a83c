//! A minimal admin client that creates topics and waits until metadata shows them (`KafkaAdminClient`).
//! It then commits the offsets with which groups start.
//!
//! Differs from Kafka: the client that creates a scenario's topics retries every error except
//! TOPIC_ALREADY_EXISTS indefinitely. It first waits for all brokers to register, because replicas are placed
//! only on registered brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::MAX_PARTITIONS_PER_REQUEST;
use broker::collections::VecMap;
use broker::ids::NodeId;
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use broker::wire::messages::{BrokerId, CreateTopicsRequest, IncrementalAlterConfigsRequest, TopicName};
use broker::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes};
use plan::config::{AdminConfig, Backoff};
use plan::history::HistoryEvent;
use plan::seed::{ChaCha8Rng, Seed};
use scenarios::model::ConfigMap;

use super::groups::{GroupCall, Offsets};
use super::step::{StepOutcome, set_configs};
use crate::client::cluster::ClusterClient;
use crate::client::network::RequestFailure;
use crate::host::Outputs;

/// A topic to be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    /// The topic's name.
    pub name: Arc<str>,
    /// Number of partitions; ignored when `assignments` are given.
    pub partitions: i32,
    /// Number of replicas; ignored when `assignments` are given.
    pub replication_factor: i16,
    /// Replicas by partition, the preferred leader first. Empty: the controller places them.
    pub assignments: VecMap<i32, Vec<NodeId>>,
    /// The topic's configs.
    pub configs: BTreeMap<String, String>,
}

impl NewTopic {
    fn partition_count(&self) -> usize {
        if self.assignments.is_empty() { self.partitions.max(0) as usize } else { self.assignments.len() }
    }

    /// Returns the topic as a part of a CreateTopics request.
    pub fn message(&self) -> CreatableTopic {
        let is_placed = !self.assignments.is_empty();
        let assignments = self.assignments.iter().map(|(partition, replicas)| {
            CreatableReplicaAssignment::default()
                .with_partition_index(*partition)
                .with_broker_ids(replicas.iter().map(|id| BrokerId(id.0)).collect())
        });
        let configs = self.configs.iter().map(|(name, value)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_string(name.clone()))
                .with_value(Some(StrBytes::from_string(value.clone())))
        });
        CreatableTopic::default()
            .with_name(TopicName::from(StrBytes::from_string(self.name.to_string())))
            .with_num_partitions(if is_placed { -1 } else { self.partitions })
            .with_replication_factor(if is_placed { -1 } else { self.replication_factor })
            .with_assignments(assignments.collect())
            .with_configs(configs.collect())
    }
}

/// The `ConfigResource.Type` of a group.
const GROUP_RESOURCE: i8 = 32;

/// How long topic creation waits for missing brokers. Source: ours.
const BROKER_REGISTRATION_TIMEOUT: Duration = Duration::from_secs(10);

/// An admin client that creates the scenario's topics.
pub struct Admin {
    cluster: ClusterClient<()>,
    /// The number of brokers in the complete cluster.
    expected_brokers: usize,
    /// When the client started to wait for them, by its own clock.
    waiting_since: Option<Instant>,
    to_create: VecMap<Arc<str>, NewTopic>,
    /// The group configs that are not set yet, by group id.
    group_configs: BTreeMap<String, ConfigMap>,
    /// The remaining commits of initial offsets. The last is in progress.
    commits: Vec<GroupCall>,
    expected: VecMap<Arc<str>, usize>,
    timeout_ms: i32,
    is_in_flight: bool,
    failures: u32,
    retry_at: Instant,
    retry: Backoff,
    rng: ChaCha8Rng,
    last_error: Option<String>,
    now: Instant,
}

impl Admin {
    /// Creates an admin client that creates `topics` in the cluster at `bootstrap` once `brokers` brokers are
    /// live. `name` is its `client.id`.
    pub fn new(
        config: AdminConfig,
        name: &str,
        bootstrap: &[Address],
        brokers: usize,
        topics: Vec<NewTopic>,
        seed: u64,
    ) -> Self {
        let retry = config.retry();
        let settings = super::cluster_settings(&config, name);
        let mut cluster = ClusterClient::new(settings, bootstrap, seed);
        for topic in topics.iter() {
            cluster.add_topic(&topic.name);
        }
        Admin {
            cluster,
            expected_brokers: brokers,
            waiting_since: None,
            expected: topics.iter().map(|topic| (topic.name.clone(), topic.partition_count())).collect(),
            to_create: topics.into_iter().map(|topic| (topic.name.clone(), topic)).collect(),
            timeout_ms: i32::try_from(config.request_timeout.as_millis()).unwrap_or(i32::MAX),
            group_configs: BTreeMap::new(),
            commits: Vec::new(),
            is_in_flight: false,
            failures: 0,
            retry_at: Instant::ZERO,
            retry,
            rng: Seed(seed).stream("admin/retry"),
            last_error: None,
            now: Instant::ZERO,
        }
    }

    /// Sets these group configs before the topics are created, so that every leader knows them.
    pub fn set_group_configs(&mut self, configs: BTreeMap<String, ConfigMap>) {
        self.group_configs = configs;
    }

    /// Commits these offsets, by group id, once the topics exist.
    pub fn set_initial_offsets(&mut self, offsets: &BTreeMap<String, Offsets>) {
        self.commits = offsets.iter().map(|(group, offsets)| GroupCall::committing(group, offsets)).collect();
    }

    /// Returns whether all topics are ready and all initial offsets are committed.
    pub fn is_done(&self) -> bool {
        self.commits.is_empty() && self.group_configs.is_empty() && self.has_topics()
    }

    /// Returns whether all topics exist and every partition has a leader.
    fn has_topics(&self) -> bool {
        let is_ready = |(name, count): (&Arc<str>, &usize)| {
            let topic = self.cluster.metadata().topic(name);
            topic.is_some_and(|t| {
                t.partitions.len() == *count && t.partitions.values().all(|p| p.leader.is_some())
            })
        };
        self.to_create.is_empty() && self.expected.iter().all(is_ready)
    }

    /// Returns the error of the last failed attempt, for diagnostics.
    pub fn last_error(&self) -> Option<&str> {
        self.last_error.as_deref()
    }

    /// Handles one input, then sends any requests that are due.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        for completed in self.cluster.step(now, input, out) {
            if self.to_create.is_empty() {
                self.on_commit_response(completed.result, now, out);
            } else {
                self.on_response(completed.result, now);
            }
        }
        self.pump(now, out);
    }

    /// Sends any requests that are due.
    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        let waiting_since = *self.waiting_since.get_or_insert(now);
        let has_all_brokers = self.cluster.metadata().broker_count() >= self.expected_brokers
            || now >= waiting_since + BROKER_REGISTRATION_TIMEOUT;
        let has_requests = !self.to_create.is_empty() || !self.group_configs.is_empty();
        if !self.to_create.is_empty() && !has_all_brokers {
            self.cluster.request_update();
        } else if has_requests && !self.is_in_flight && self.retry_at <= now {
            // Any broker forwards to the active controller (KIP-590).
            if let Some(node) = self.cluster.any_ready(now, out) {
                self.is_in_flight = true;
                self.cluster.send(node, self.next_request(), (), now, out);
            }
        } else if self.has_topics() {
            self.send_commit(now, out);
        } else if self.to_create.is_empty() {
            self.cluster.request_update();
        }
        self.cluster.refresh(now, out);
    }

    fn send_commit(&mut self, now: Instant, out: &mut Outputs) {
        let Some(call) = self.commits.last() else { return };
        if self.is_in_flight || self.retry_at > now {
            return;
        }
        let node = match call.coordinator {
            None => self.cluster.any_ready(now, out),
            Some(node)
                if self.cluster.is_unavailable(node, now)
                    || !self.cluster.metadata().nodes().contains(&node) =>
            {
                return self.retry_commit(now);
            }
            Some(node) => {
                if self.cluster.ready(node, now, out) {
                    Some(node)
                } else {
                    None
                }
            }
        };
        if let Some(node) = node {
            self.is_in_flight = true;
            self.cluster.send(node, call.request(self.timeout_ms).0, (), now, out);
        }
    }

    fn on_commit_response(
        &mut self,
        result: Result<Response, RequestFailure>,
        now: Instant,
        out: &mut Outputs,
    ) {
        self.is_in_flight = false;
        let Some(call) = self.commits.last_mut() else { return };
        match result.map(|response| call.handle_response(&response, false)) {
            Ok(StepOutcome::Continue) => {}
            Ok(StepOutcome::Done) => {
                let group = call.group.clone();
                let offsets = call.offsets().unwrap_or_default();
                out.history.push(HistoryEvent::OffsetsCommitted { group, offsets });
                self.commits.pop();
            }
            _ => self.retry_commit(now),
        }
    }

    fn retry_commit(&mut self, now: Instant) {
        if let Some(call) = self.commits.last_mut() {
            call.coordinator = None;
        }
        self.cluster.request_update();
        self.back_off(now);
    }

    fn back_off(&mut self, now: Instant) {
        self.failures = self.failures.saturating_add(1);
        self.retry_at = now + self.retry.after(self.failures, &mut self.rng);
    }

    fn next_request(&self) -> Request {
        if self.group_configs.is_empty() {
            let topics = self.next_topics().map(NewTopic::message).collect();
            return CreateTopicsRequest::default()
                .with_timeout_ms(self.timeout_ms)
                .with_topics(topics)
                .into();
        }
        let groups =
            self.group_configs.iter().map(|(id, configs)| set_configs(GROUP_RESOURCE, id.clone(), configs));
        IncrementalAlterConfigsRequest::default().with_resources(groups.collect()).into()
    }

    /// Returns as many of the remaining topics as the controller creates in one request, and at least one.
    fn next_topics(&self) -> impl Iterator<Item = &NewTopic> {
        let mut total = 0;
        self.to_create.values().take_while(move |topic| {
            let is_first = total == 0;
            total += topic.partition_count() as i64;
            is_first || total <= MAX_PARTITIONS_PER_REQUEST
        })
    }

    fn on_response(&mut self, result: Result<Response, RequestFailure>, now: Instant) {
        self.is_in_flight = false;
        let unrequested = self.to_create.len() - self.next_topics().count();
        match result {
            Ok(Response::CreateTopics(response)) => {
                for topic in &response.topics {
                    match ErrorCode::try_from_code(topic.error_code) {
                        None | Some(ErrorCode::TopicAlreadyExists) => {
                            self.to_create.remove(topic.name.as_str());
                        }
                        Some(error) => self.last_error = Some(format!("{}: {error}", topic.name.as_str())),
                    }
                }
                self.cluster.request_update();
            }
            Ok(Response::IncrementalAlterConfigs(response)) => {
                let Some(failed) = response.responses.iter().find(|resource| resource.error_code != NO_ERROR)
                else {
                    return self.group_configs.clear();
                };
                self.last_error =
                    Some(format!("group {}: error {}", failed.resource_name.as_str(), failed.error_code));
            }
            Ok(_) => self.last_error = Some(RequestFailure::Malformed.to_string()),
            Err(reason) => self.last_error = Some(reason.to_string()),
        }
        if self.to_create.len() > unrequested {
            self.back_off(now);
        }
    }

    /// Returns when the client next needs `Input::TimerDue`; `None` once it is done.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.is_done() {
            return None;
        }
        let retry = (!self.is_in_flight && self.retry_at > self.now).then_some(self.retry_at);
        earliest(retry, self.cluster.next_deadline())
    }
}

#[cfg(test)]
mod tests {
    use broker::wire::messages::CreateTopicsResponse;
    use broker::wire::messages::create_topics_response::CreatableTopicResult;

    use super::*;
    use crate::client::testing::{FakeCluster, ReceivedRequest, TOPIC, bootstrap, topic};

    fn respond(cluster: &mut FakeCluster<Admin>, received: &ReceivedRequest, error: i16) {
        let name = TopicName::from(StrBytes::from_static_str(TOPIC));
        let result = CreatableTopicResult::default().with_name(name).with_error_code(error);
        cluster.respond(received, CreateTopicsResponse::default().with_topics(vec![result]));
    }

    #[test]
    fn tries_again_until_the_topic_exists_and_has_leaders() {
        let wanted = NewTopic {
            name: topic(),
            partitions: 1,
            replication_factor: 1,
            assignments: VecMap::from([(0, vec![NodeId(2), NodeId(1)])]),
            configs: BTreeMap::from([("min.insync.replicas".to_string(), "2".to_string())]),
        };
        let admin = Admin::new(AdminConfig::default(), "admin", &bootstrap(), 3, vec![wanted], 3);
        let mut cluster = FakeCluster::new(admin);
        cluster.is_topic_known = false;
        cluster.advance_ms(100);
        let received = cluster.next();
        let Request::CreateTopics(request) = &received.request else { panic!("{:?}", received.request) };
        assert_eq!(request.topics[0].num_partitions, -1);
        assert_eq!(request.topics[0].assignments[0].broker_ids, [BrokerId(2), BrokerId(1)]);
        assert_eq!(request.topics[0].configs[0].name.as_str(), "min.insync.replicas");
        respond(&mut cluster, &received, ErrorCode::InvalidReplicationFactor.code());
        assert!(cluster.client.last_error().is_some());
        cluster.advance_ms(2_000);
        let received = cluster.next();
        respond(&mut cluster, &received, 0);
        assert!(!cluster.client.is_done(), "metadata does not show it yet");
        cluster.is_topic_known = true;
        cluster.leaders.insert(0, (-1, 1));
        cluster.advance_ms(3_000);
        assert!(!cluster.client.is_done(), "no leader yet");
        cluster.leaders.insert(0, (2, 1));
        cluster.advance_ms(3_000);
        assert!(cluster.client.is_done());
        assert_eq!(cluster.client.next_deadline(), None);
    }

    #[test]
    fn one_request_creates_at_most_10000_partitions() {
        let new = |(name, partitions): (&str, i32)| NewTopic {
            name: name.into(),
            partitions,
            replication_factor: 1,
            assignments: VecMap::new(),
            configs: BTreeMap::new(),
        };
        let topics = [("a", 6_000), ("b", 4_000), ("c", 1)].map(new).to_vec();
        let mut cluster =
            FakeCluster::new(Admin::new(AdminConfig::default(), "admin", &bootstrap(), 3, topics, 3));
        for expected in [&["a", "b"][..], &["c"]] {
            cluster.advance_ms(10);
            let received = cluster.next();
            let Request::CreateTopics(request) = &received.request else { panic!("{:?}", received.request) };
            assert_eq!(request.topics.iter().map(|topic| topic.name.as_str()).collect::<Vec<_>>(), expected);
            let created =
                |topic: &CreatableTopic| CreatableTopicResult::default().with_name(topic.name.clone());
            let response =
                CreateTopicsResponse::default().with_topics(request.topics.iter().map(created).collect());
            cluster.respond(&received, response);
        }
    }

    #[test]
    fn topic_creation_waits_for_all_brokers_or_a_timeout() {
        for comes in [true, false] {
            let wanted = NewTopic {
                name: topic(),
                partitions: 6,
                replication_factor: 1,
                assignments: VecMap::new(),
                configs: BTreeMap::new(),
            };
            let admin = Admin::new(AdminConfig::default(), "admin", &bootstrap(), 3, vec![wanted], 3);
            let mut cluster = FakeCluster::unstarted(admin);
            cluster.is_topic_known = false;
            cluster.down.insert(3);
            cluster.input(Input::TimerDue);
            cluster.advance_ms(2_900);
            if comes {
                cluster.down.clear();
            } else {
                cluster.advance_ms(7_000);
            }
            assert!(cluster.received.is_empty(), "{:?}", cluster.received);
            cluster.advance_ms(1_100);
            assert!(matches!(cluster.next().request, Request::CreateTopics(_)));
        }
    }
}

//! An admin client that creates topics.

use std::collections::BTreeMap;

use application::client::{Client, Handle, note_result};
use broker::ids::NodeId;
use broker::io::Input;
use broker::time::{Duration, Instant, earliest};
use broker::wire::messages::CreateTopicsRequest;
use broker::wire::{NO_ERROR, Response};
use engine::client::{ClusterClient, ClusterSettings, ConsumerConfig, RequestFailure};
use engine::world::Outputs;
use scenarios::catalogue::Section;
use scenarios::model::ClientLibrary;
use tokio::sync::oneshot;

use super::client::DefaultClientContext;
use super::config::{FromClientConfig, FromClientConfigAndContext, invalid};
use super::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use super::util::Timeout;
use super::{ClientConfig, ClientContext};

/// The default of both timeouts of [`AdminOptions`]. Source: librdkafka's `socket.timeout.ms`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// The name of a created topic, or the name with the reason why it was not created.
pub type TopicResult = Result<String, (String, Code)>;

/// The replicas of each partition, as broker ids.
pub type PartitionAssignment<'a> = &'a [&'a [i32]];

/// The replicas of a new topic.
#[derive(Debug)]
pub enum TopicReplication<'a> {
    /// This many for each partition.
    Fixed(i32),
    /// These brokers.
    Variable(PartitionAssignment<'a>),
}

/// A topic to be created.
#[derive(Debug)]
pub struct NewTopic<'a> {
    /// The name.
    pub name: &'a str,
    /// The number of partitions.
    pub num_partitions: i32,
    /// The replicas.
    pub replication: TopicReplication<'a>,
    /// The topic's configs.
    pub config: Vec<(&'a str, &'a str)>,
}

impl<'a> NewTopic<'a> {
    /// Creates the description of a topic.
    pub fn new(name: &'a str, num_partitions: i32, replication: TopicReplication<'a>) -> NewTopic<'a> {
        NewTopic { name, num_partitions, replication, config: Vec::new() }
    }

    /// Sets a config of the topic.
    pub fn set(mut self, key: &'a str, value: &'a str) -> NewTopic<'a> {
        self.config.push((key, value));
        self
    }

    fn to_simulated(&self) -> engine::client::NewTopic {
        let (factor, lists) = match self.replication {
            TopicReplication::Fixed(factor) => (factor, &[][..]),
            TopicReplication::Variable(lists) => (-1, lists),
        };
        engine::client::NewTopic {
            name: self.name.into(),
            partitions: self.num_partitions,
            replication_factor: i16::try_from(factor).unwrap_or(i16::MAX),
            assignments: (0..)
                .zip(lists.iter().map(|ids| ids.iter().copied().map(NodeId).collect()))
                .collect(),
            configs: self.config.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        }
    }
}

/// The options of an admin request.
#[derive(Debug, Default)]
pub struct AdminOptions {
    request_timeout: Option<Duration>,
    operation_timeout: Option<Duration>,
    validate_only: bool,
}

impl AdminOptions {
    /// Creates the default options.
    pub fn new() -> AdminOptions {
        AdminOptions::default()
    }

    /// Sets how long the client waits for a connection and the response.
    pub fn request_timeout<T: Into<Timeout>>(self, timeout: Option<T>) -> Self {
        AdminOptions { request_timeout: timeout.and_then(|timeout| timeout.into().limit()), ..self }
    }

    /// Sets how long the broker waits for the operation.
    pub fn operation_timeout<T: Into<Timeout>>(self, timeout: Option<T>) -> Self {
        AdminOptions { operation_timeout: timeout.and_then(|timeout| timeout.into().limit()), ..self }
    }

    /// Sets whether the broker only validates the request.
    pub fn validate_only(self, validate_only: bool) -> Self {
        AdminOptions { validate_only, ..self }
    }
}

/// An admin client.
pub struct AdminClient<C: ClientContext> {
    requests: Handle<Requests>,
    _context: C,
}

impl FromClientConfig for AdminClient<DefaultClientContext> {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        AdminClient::from_config_and_context(config, DefaultClientContext)
    }
}

impl<C: ClientContext> FromClientConfigAndContext<C> for AdminClient<C> {
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        let (given, bootstrap) = config.translate(Section::Producer)?;
        // All clients of librdkafka have the same settings for connections and metadata.
        let config = ConsumerConfig::from_map(&ClientLibrary::Librdkafka.member_config(&given));
        let requests = Handle::new(|name, seed, _| {
            let cluster = ClusterClient::new(
                ClusterSettings::of_consumer(&config.map_err(invalid)?, name),
                &bootstrap,
                seed,
            );
            KafkaResult::Ok(Requests { cluster, calls: BTreeMap::new(), next_id: 0 })
        })?;
        Ok(AdminClient { requests, _context: context })
    }
}

impl<C: ClientContext> AdminClient<C> {
    /// Sends a request to create topics, and returns the future of each topic's result. The future fails if
    /// no response arrives, in which case the topics may exist.
    pub fn create_topics<'a, I: IntoIterator<Item = &'a NewTopic<'a>>>(
        &self,
        topics: I,
        options: &AdminOptions,
    ) -> impl Future<Output = KafkaResult<Vec<TopicResult>>> + use<I, C> {
        let timeout_ms = options.operation_timeout.unwrap_or(DEFAULT_TIMEOUT).as_millis();
        let request = CreateTopicsRequest::default()
            .with_topics(topics.into_iter().map(|topic| topic.to_simulated().message()).collect())
            .with_timeout_ms(i32::try_from(timeout_ms).unwrap_or(i32::MAX))
            .with_validate_only(options.validate_only);
        let (result, receiver) = oneshot::channel();
        self.requests.call(|requests, now, out| {
            let deadline = now + options.request_timeout.unwrap_or(DEFAULT_TIMEOUT);
            requests.calls.insert(requests.next_id, Call { unsent: Some(request), deadline, result });
            requests.next_id += 1;
            requests.pump(now, out);
        });
        async move {
            let result = receiver.await;
            note_result();
            result.unwrap_or(Err(KafkaError::Canceled))
        }
    }
}

/// The state of an [`AdminClient`]. As in librdkafka, a request is sent only once.
struct Requests {
    cluster: ClusterClient<u64>,
    calls: BTreeMap<u64, Call>,
    next_id: u64,
}

struct Call {
    unsent: Option<CreateTopicsRequest>,
    deadline: Instant,
    result: oneshot::Sender<KafkaResult<Vec<TopicResult>>>,
}

impl Requests {
    fn pump(&mut self, now: Instant, out: &mut Outputs) {
        for (_, call) in self.calls.extract_if(.., |_, call| call.deadline <= now) {
            _ = call.result.send(Err(KafkaError::AdminOp(Code::OperationTimedOut)));
        }
        self.cluster.refresh(now, out);
        for (id, call) in &mut self.calls {
            // Any broker forwards to the active controller (KIP-590).
            if call.unsent.is_some()
                && self.cluster.metadata().broker_count() > 0
                && let Some(node) = self.cluster.any_ready(now, out)
                && let Some(request) = call.unsent.take()
            {
                self.cluster.send_with_timeout(call.deadline - now, node, request, *id, now, out);
            }
        }
    }
}

fn topic_results(response: Result<Response, RequestFailure>) -> KafkaResult<Vec<TopicResult>> {
    match response {
        Ok(Response::CreateTopics(response)) => {
            let results = response.topics.iter().map(|topic| match topic.error_code {
                NO_ERROR => Ok(topic.name.to_string()),
                code => Err((topic.name.to_string(), Code::of_code(code))),
            });
            Ok(results.collect())
        }
        Err(RequestFailure::TimedOut) => Err(KafkaError::AdminOp(Code::OperationTimedOut)),
        _ => Err(KafkaError::AdminOp(Code::BrokerTransportFailure)),
    }
}

impl Client for Requests {
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        for response in self.cluster.step(now, input, out) {
            if let Some(call) = self.calls.remove(&response.tag) {
                _ = call.result.send(topic_results(response.result));
            }
        }
        self.pump(now, out);
    }

    fn next_deadline(&self) -> Option<Instant> {
        earliest(self.calls.values().map(|call| call.deadline).min(), self.cluster.next_deadline())
    }
}

//! Admin requests as calls that wait for their result (`KafkaAdminClient`).

use broker::collections::VecMap;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::io::Address;
use broker::time::Duration;
use broker::wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use broker::wire::messages::{
    CreateTopicsRequest, FindCoordinatorRequest, GroupId, MetadataRequest, MetadataResponse,
    OffsetFetchRequest,
};
use broker::wire::{ErrorCode, Request, Response, StrBytes};
use scenarios::model::ConfigMap;

use super::MirrorEndpoint;
use super::node::{Client, Context};
use crate::client::admin::{LATEST, commit, list_offsets};
use crate::client::cluster::ClusterSettings;
use crate::client::{ClusterClient, ConsumerConfig, NewTopic};

/// `default.api.timeout.ms`.
const API_TIMEOUT: Duration = Duration::from_secs(60);
/// `request.timeout.ms`.
pub(super) const REQUEST_TIMEOUT_MS: i32 = 30_000;
/// `retry.backoff.ms`.
pub(super) const BACKOFF: Duration = Duration::from_millis(100);
/// `retry.backoff.max.ms`.
pub(super) const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// The result of an admin call. `REQUEST_TIMED_OUT` means that its retries have run out.
pub(super) type AdminResult<T> = Result<T, ErrorCode>;

/// Returns the body of a response of this API from within a function that returns an [`AdminResult`].
macro_rules! body {
    ($api:ident, $response:expr) => {
        match $response {
            Response::$api(body) => body,
            _ => return Err(ErrorCode::NetworkException),
        }
    };
}
pub(super) use body;

/// The broker that a request goes to.
#[derive(Clone, Copy)]
pub(super) enum To<'a> {
    AnyBroker,
    Broker(NodeId),
    Leader(&'a TopicPartition),
    /// The coordinator of this group.
    Coordinator(&'a str),
}

pub(super) fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

/// Converts an error code into a result.
pub(super) fn check(code: i16) -> AdminResult<()> {
    ErrorCode::try_from_code(code).map_or(Ok(()), Err)
}

/// Returns the entry of a response to a request with one entry.
pub(super) fn only<T>(entries: &[T]) -> AdminResult<&T> {
    entries.first().ok_or(ErrorCode::NetworkException)
}

/// An admin client of one cluster. It does nothing between calls.
pub(super) struct AdminClient {
    context: Context,
    cluster: Client<ClusterClient<u64>>,
    /// The tag of the last request. Responses to earlier ones belong to abandoned calls.
    last_tag: u64,
    coordinators: VecMap<String, NodeId>,
}

impl AdminClient {
    pub fn new(context: &Context, endpoint: &MirrorEndpoint) -> AdminClient {
        let cluster = context.client(|seed, first_connection| {
            let settings = ClusterSettings::of_consumer(&ConsumerConfig::default(), &context.name);
            let mut cluster = ClusterClient::new(settings, &endpoint.bootstrap, seed);
            cluster.set_first_connection_id(first_connection);
            cluster
        });
        AdminClient { context: context.clone(), cluster, last_tag: 0, coordinators: VecMap::new() }
    }

    /// Sends a request until `read` accepts its response or returns an error that is not retriable.
    pub async fn call<T>(
        &mut self,
        to: To<'_>,
        request: impl Into<Request>,
        read: impl Fn(Response) -> AdminResult<T>,
    ) -> AdminResult<T> {
        let context = self.context.clone();
        let request = request.into();
        let mut backoff = BACKOFF;
        let attempts = async {
            loop {
                let timeout = Duration::from_millis(REQUEST_TIMEOUT_MS as u64);
                match self.attempt(to, request.clone(), timeout).await.and_then(&read) {
                    Err(error) if error.is_retriable() && error != ErrorCode::UnknownTopicOrPartition => {}
                    result => return result,
                }
                self.forget_brokers();
                context.sleep(backoff).await;
                backoff = MAX_BACKOFF.min(backoff * 2);
            }
        };
        context.timeout(API_TIMEOUT, attempts).await.unwrap_or(Err(ErrorCode::RequestTimedOut))
    }

    /// Makes the next request look up leaders and coordinators again.
    pub fn forget_brokers(&mut self) {
        self.coordinators.clear();
        self.cluster.inner.request_update();
    }

    /// Sends a request once.
    pub async fn attempt(
        &mut self,
        to: To<'_>,
        request: Request,
        timeout: Duration,
    ) -> AdminResult<Response> {
        if let To::Coordinator(group) = to {
            self.look_up_coordinator(group, timeout).await?;
        }
        self.exchange(to, request, timeout).await
    }

    async fn look_up_coordinator(&mut self, group: &str, timeout: Duration) -> AdminResult<()> {
        if !self.coordinators.contains_key(group) {
            let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]);
            let response = body!(FindCoordinator, self.exchange(To::AnyBroker, find.into(), timeout).await?);
            let found = only(&response.coordinators)?;
            check(found.error_code)?;
            let node = NodeId(found.node_id.0);
            self.cluster.inner.set_address(node, Address::new(found.host.as_str(), found.port as u16));
            self.coordinators.insert(group.to_owned(), node);
        }
        Ok(())
    }

    /// Waits until a broker names the coordinator of a group, unless it is known. A coordinator that has just refused a
    /// connection does not count.
    pub async fn connect_to_coordinator(&mut self, group: &str) {
        let timeout = Duration::from_millis(REQUEST_TIMEOUT_MS as u64);
        loop {
            let found = self.look_up_coordinator(group, timeout).await;
            if found.and_then(|()| self.ready_node(To::Coordinator(group))).is_ok() {
                return;
            }
            self.forget_brokers();
            self.context.sleep(BACKOFF).await;
        }
    }

    async fn exchange(&mut self, to: To<'_>, request: Request, timeout: Duration) -> AdminResult<Response> {
        self.last_tag += 1;
        let tag = self.last_tag;
        let mut unsent = Some(request);
        loop {
            let mut responses = Vec::new();
            self.cluster.handle_input(ClusterClient::next_deadline, |cluster, now, input, out| {
                responses.extend(cluster.step(now, input, out));
            });
            self.cluster.out.history.clear();
            if let Some(response) = responses.into_iter().find(|response| response.tag == tag) {
                return response.result.map_err(|_| ErrorCode::NetworkException);
            }
            if unsent.is_some()
                && let Some(node) = self.ready_node(to)?
                && let Some(request) = unsent.take()
            {
                self.cluster.call(|cluster, now, out| {
                    cluster.send_with_timeout(timeout, node, request, tag, now, out)
                });
            }
            self.context.wait(self.cluster.inner.next_deadline()).await;
        }
    }

    /// Returns the destination once it is connected. Fails if it is a particular broker that cannot be reached.
    fn ready_node(&mut self, to: To<'_>) -> AdminResult<Option<NodeId>> {
        self.cluster.call(|cluster, now, out| {
            cluster.refresh(now, out);
            let node = match to {
                To::AnyBroker => return Ok(cluster.any_ready(now, out)),
                To::Broker(node) => Some(node),
                To::Leader(partition) => cluster.metadata().leader(partition).map(|(node, _)| node),
                To::Coordinator(group) => self.coordinators.get(group).copied(),
            };
            match node {
                Some(node) if cluster.is_unavailable(node, now) => Err(ErrorCode::NetworkException),
                _ => Ok(node.filter(|node| cluster.ready(*node, now, out))),
            }
        })
    }

    /// Returns the brokers and all topics.
    pub async fn metadata(&mut self) -> AdminResult<Box<MetadataResponse>> {
        let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
        let read = |response| {
            let body = body!(Metadata, response);
            check(body.error_code)?;
            body.topics.iter().try_for_each(|topic| check(topic.error_code))?;
            if body.brokers.is_empty() { Err(ErrorCode::NetworkException) } else { Ok(body) }
        };
        let response = self.call(To::AnyBroker, request, read).await?;
        for broker in &response.brokers {
            let address = Address::new(broker.host.as_str(), broker.port as u16);
            self.cluster.inner.set_address(NodeId(broker.node_id.0), address);
        }
        Ok(response)
    }

    /// Creates a topic, unless it exists.
    pub async fn create_topic(
        &mut self,
        name: &str,
        partitions: i32,
        replication_factor: i16,
        configs: ConfigMap,
    ) -> AdminResult<()> {
        let topic = NewTopic {
            name: name.into(),
            partitions,
            replication_factor,
            assignments: VecMap::new(),
            configs,
        };
        let request = CreateTopicsRequest::default()
            .with_timeout_ms(REQUEST_TIMEOUT_MS)
            .with_topics(vec![topic.message()]);
        let read = |response| match check(only(&body!(CreateTopics, response).topics)?.error_code) {
            Err(ErrorCode::TopicAlreadyExists) => Ok(()),
            result => result,
        };
        self.call(To::AnyBroker, request, read).await
    }

    /// Returns a partition's high watermark.
    pub async fn end_offset(&mut self, partition: &TopicPartition) -> AdminResult<Offset> {
        self.cluster.inner.add_topic(&partition.topic);
        let read = |response| {
            let body = body!(ListOffsets, response);
            let found = only(&only(&body.topics)?.partitions)?;
            check(found.error_code).map(|()| found.offset).map_err(|_| ErrorCode::LeaderNotAvailable)
        };
        self.call(To::Leader(partition), list_offsets(partition, LATEST, REQUEST_TIMEOUT_MS), read).await
    }

    /// Returns all committed offsets of a group.
    pub async fn committed_offsets(&mut self, group: &str) -> AdminResult<VecMap<TopicPartition, Offset>> {
        let all = OffsetFetchRequestGroup::default().with_group_id(GroupId(text(group))).with_topics(None);
        let read = |response| {
            let body = body!(OffsetFetch, response);
            let group = only(&body.groups)?;
            let mut offsets = VecMap::new();
            check(group.error_code)?;
            for topic in &group.topics {
                for partition in topic.partitions.iter().filter(|partition| partition.committed_offset >= 0) {
                    offsets.insert(
                        TopicPartition::new(topic.name.as_str(), partition.partition_index),
                        partition.committed_offset,
                    );
                }
            }
            Ok(offsets)
        };
        self.call(To::Coordinator(group), OffsetFetchRequest::default().with_groups(vec![all]), read).await
    }

    /// Commits offsets, sorted by topic, for a group. The coordinator refuses them if the group has members.
    pub async fn commit_offsets(
        &mut self,
        group: &str,
        offsets: &[(TopicPartition, Offset)],
    ) -> AdminResult<()> {
        let read = |response| {
            let body = body!(OffsetCommit, response);
            body.topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .try_for_each(|partition| check(partition.error_code))
        };
        self.call(To::Coordinator(group), commit(GroupId(text(group)), offsets), read).await
    }
}

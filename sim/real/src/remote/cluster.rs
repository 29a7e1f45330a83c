//! Requests that any broker can serve. Each fails with a [`RemoteError`] if no broker responds.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker::collections::sort_by_key;
use broker::ids::METADATA_TOPIC;
use broker::io::Address;
use broker::wire::messages::describe_configs_request::DescribeConfigsResource;
use broker::wire::messages::describe_configs_response::DescribeConfigsResourceResult;
use broker::wire::messages::describe_quorum_request::{PartitionData, TopicData};
use broker::wire::messages::metadata_request::MetadataRequestTopic;
use broker::wire::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use broker::wire::messages::{
    ApiVersionsRequest, DescribeConfigsRequest, DescribeQuorumRequest, FindCoordinatorRequest,
    MetadataRequest, MetadataResponse, TopicName,
};
use broker::wire::{ApiKey, ErrorCode, NO_ERROR, Request, Response, StrBytes};

use super::{BrokerConnection, ClientSecurity, RemoteError};

/// The resource type in DescribeConfigs, with Kafka's numeric code.
#[derive(Debug, Clone, Copy)]
pub enum Resource {
    /// A topic, identified by its name.
    Topic = 2,
    /// A broker, identified by its id. Only that broker can describe its configs.
    Broker = 4,
}

/// A client of a real cluster that uses whichever broker responds.
pub struct ClusterClient {
    addresses: Vec<Address>,
    security: ClientSecurity,
    timeout: Duration,
    connection: Option<BrokerConnection>,
}

impl ClusterClient {
    /// The default request timeout, ample for a healthy cluster. Source: ours.
    pub const TIMEOUT: Duration = Duration::from_secs(15);

    /// Creates a client without connecting. `addresses` must not be empty, and `timeout` is the timeout for
    /// each address.
    pub fn new(addresses: Vec<Address>, security: &ClientSecurity, timeout: Duration) -> ClusterClient {
        ClusterClient { addresses, security: security.clone(), timeout, connection: None }
    }

    /// Sends a request to the broker that responded last, then to each other broker in turn until one
    /// responds.
    pub fn send(&mut self, request: impl Into<Request>) -> Result<Response, RemoteError> {
        let request = request.into();
        let mut others = self.addresses.len() - usize::from(self.connection.is_none());
        loop {
            let connection = self
                .connection
                .take()
                .map_or_else(|| BrokerConnection::open(&self.addresses[0], &self.security, self.timeout), Ok);
            match connection.and_then(|mut connection| {
                connection.send(request.clone()).inspect(|_| self.connection = Some(connection))
            }) {
                Err(RemoteError::NoResponse { .. }) if others > 0 => others -= 1,
                response => return response,
            }
            self.addresses.rotate_left(1);
        }
    }

    /// Switches to the next broker, since a partitioned broker would return stale metadata forever.
    pub fn next_broker(&mut self) {
        self.connection = None;
        self.addresses.rotate_left(1);
    }

    /// Fetches the live brokers and the given topics (`None` for all). Never auto-creates a topic.
    pub fn metadata(&mut self, topics: Option<&[String]>) -> Result<MetadataResponse, RemoteError> {
        let topic = |name: &String| MetadataRequestTopic::default().with_name(Some(TopicName(text(name))));
        let request =
            MetadataRequest::default().with_topics(topics.map(|all| all.iter().map(topic).collect()));
        match self.send(request.with_allow_auto_topic_creation(false))? {
            Response::Metadata(metadata) if !metadata.brokers.is_empty() => Ok(*metadata),
            _ => Err(RemoteError::Rejected("to list brokers".into(), "wait until it has started".into())),
        }
    }

    /// Fetches all configs of a topic or broker, with their synonyms.
    pub fn configs(
        &mut self,
        kind: Resource,
        name: &str,
    ) -> Result<Vec<DescribeConfigsResourceResult>, RemoteError> {
        let resource =
            DescribeConfigsResource::default().with_resource_type(kind as i8).with_resource_name(text(name));
        let request =
            DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(None)]);
        let Response::DescribeConfigs(mut response) = self.send(request.with_include_synonyms(true))? else {
            return Err(RemoteError::Unsupported(ApiKey::DescribeConfigs));
        };
        let result = response.results.pop().unwrap_or_default();
        check_error_code(
            &format!("to describe the configs of {} {name}", format!("{kind:?}").to_lowercase()),
            result.error_code,
            result.error_message,
        )?;
        Ok(result.configs)
    }

    /// Fetches the finalized feature levels (KIP-584). An absent feature has level 0.
    pub fn features(&mut self) -> Result<BTreeMap<String, i16>, RemoteError> {
        let finalized = self.api_versions()?.finalized_features;
        Ok(finalized.iter().map(|feature| (feature.name.to_string(), feature.max_version_level)).collect())
    }

    /// Fetches the APIs and features that a broker supports.
    ///
    /// # Errors
    ///
    /// Fails if no broker responds.
    pub fn api_versions(&mut self) -> Result<broker::wire::messages::ApiVersionsResponse, RemoteError> {
        let request = ApiVersionsRequest::default().with_client_software_name(text("kafkasim"));
        match self.send(request.with_client_software_version(text(env!("CARGO_PKG_VERSION"))))? {
            Response::ApiVersions(response) => Ok(*response),
            _ => Err(RemoteError::Unsupported(ApiKey::ApiVersions)),
        }
    }

    /// Fetches the leader and voters of the metadata quorum. Returns `None` if DescribeQuorum fails or the
    /// cluster has no quorum.
    pub fn quorum(&mut self) -> Option<(i32, BTreeSet<i32>)> {
        let topic = TopicData::default().with_topic_name(TopicName(text(METADATA_TOPIC)));
        let request = DescribeQuorumRequest::default()
            .with_topics(vec![topic.with_partitions(vec![PartitionData::default()])]);
        let Ok(Response::DescribeQuorum(response)) = self.send(request) else { return None };
        let quorum = response
            .topics
            .first()?
            .partitions
            .first()
            .filter(|partition| partition.error_code == NO_ERROR)?;
        Some((quorum.leader_id.0, quorum.current_voters.iter().map(|voter| voter.replica_id.0).collect()))
    }

    /// Fetches the coordinator of a group or `transactional.id`, if one is available.
    pub fn coordinator(&mut self, key: &str, is_transaction: bool) -> Option<i32> {
        let request = FindCoordinatorRequest::default().with_key_type(is_transaction.into());
        let Ok(Response::FindCoordinator(response)) =
            self.send(request.with_coordinator_keys(vec![text(key)]))
        else {
            return None;
        };
        response
            .coordinators
            .first()
            .filter(|coordinator| coordinator.error_code == NO_ERROR)
            .map(|coordinator| coordinator.node_id.0)
    }
}

/// Sorts real broker ids into the order in which a scenario numbers brokers: voters first.
pub fn in_scenario_order(brokers: impl IntoIterator<Item = i32>, voters: &BTreeSet<i32>) -> Vec<i32> {
    let mut ids: Vec<i32> = brokers.into_iter().collect();
    sort_by_key(&mut ids, |id| (!voters.contains(id), *id));
    ids
}

/// Converts a Kafka error code into a result. `what` completes the sentence "the cluster refused ...".
pub fn check_error_code(what: &str, code: i16, message: Option<StrBytes>) -> Result<(), RemoteError> {
    let Some(error) = ErrorCode::try_from_code(code) else { return Ok(()) };
    let message = message.filter(|message| !message.is_empty());
    Err(RemoteError::Rejected(
        what.to_owned(),
        message.map_or_else(|| error.to_string(), |message| message.to_string()),
    ))
}

/// Returns a broker's advertised address.
pub fn address_of(broker: &MetadataResponseBroker) -> Address {
    Address::new(broker.host.as_str(), u16::try_from(broker.port).unwrap_or(0))
}

/// Returns the name of a topic in a Metadata response.
pub fn name_of(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_ref().map_or("", |name| name.as_str())
}

/// Converts a string to the protocol's string type.
pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

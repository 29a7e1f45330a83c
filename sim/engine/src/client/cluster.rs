//! A client's access to the cluster: its connections and its metadata cache.
//!
//! Each producer, consumer and admin client owns one and sees only the responses to its own requests.

use std::sync::Arc;

use broker::IdleTimers;
use broker::defects::DefectSet;
use broker::ids::{LeaderEpoch, NodeId, TopicId, TopicPartition};
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::ProcessTiming;
use broker::wire::messages::MetadataResponse;
use broker::wire::{Request, Response};
use plan::Batching;
use plan::config::{Backoff, ConsumerConfig, Rebootstrap};
use plan::history::HistoryEvent;
use plan::seed::{ChaCha8Rng, Seed};

use super::metadata::{LeaderHint, Metadata, TopicIdChange};
use super::network::{Network, NetworkEvent, NetworkSettings, RequestFailure};
use crate::host::Outputs;

/// The connection and metadata settings that every client needs.
#[derive(Debug, Clone)]
pub struct ClusterSettings {
    /// The connection settings.
    pub network: NetworkSettings,
    /// `retry.backoff.ms` and its maximum.
    pub retry: Backoff,
    /// `metadata.max.age.ms`.
    pub metadata_max_age: Duration,
    /// `None` for `metadata.recovery.strategy=none`.
    pub rebootstrap: Option<Rebootstrap>,
    /// Whether a disconnect can count as a failed metadata refresh, as in the Java producer. The client then tries
    /// about one broker for each retry backoff. Unless it has other requests for every broker, it finds all of them
    /// in reconnect backoff, and rebootstraps, only by chance.
    ///
    /// Differs from Kafka: Java's consumer has this rule too. Ours does not, because its metadata refresh does not see
    /// the connections of its other parts, so it may rebootstrap sooner.
    pub disconnect_fails_refresh: bool,
}

impl ClusterSettings {
    /// Returns the settings of the group member with this name.
    pub(super) fn of_member(config: &ConsumerConfig, name: &str) -> ClusterSettings {
        ClusterSettings {
            network: NetworkSettings {
                client_id: config.client_id_of(name),
                request_timeout: config.response_timeout(),
                reconnect: config.reconnect(),
                setup_timeouts: (config.setup_timeout, config.setup_timeout_max),
                max_in_flight: 100,
                is_librdkafka: config.socket_timeout.is_some(),
            },
            retry: config.retry(),
            metadata_max_age: config.metadata_max_age,
            rebootstrap: config.rebootstrap(),
            disconnect_fails_refresh: false,
        }
    }
}

#[derive(Debug)]
enum Tag<T> {
    Metadata,
    Own(T),
}

/// The outcome of a request that the owning client sent.
#[derive(Debug)]
pub struct ClientResponse<T> {
    /// The node that the request was sent to.
    pub node: NodeId,
    /// The tag that the client attached to the request.
    pub tag: T,
    /// The response, or the reason why there is none.
    pub result: Result<Response, RequestFailure>,
}

/// Which component sends Metadata requests. The components of one consumer have separate connections, but, as
/// in the Java client, one of them fetches metadata for all.
#[derive(Debug)]
enum MetadataMode {
    /// This component fetches metadata for itself.
    Standalone,
    /// This part of the consumer fetches metadata, and keeps the last response for the other parts.
    Provider(Option<Box<MetadataResponse>>),
    /// Another part of the consumer fetches metadata and passes the responses on.
    External,
}

/// Connections and metadata of one client.
#[derive(Debug)]
pub struct ClusterClient<T> {
    network: Network<Tag<T>>,
    metadata: Metadata,
    metadata_mode: MetadataMode,
    rebootstrap: Option<Rebootstrap>,
    disconnect_fails_refresh: bool,
    /// The last [`HistoryEvent::BrokersKnown`].
    known_brokers: Vec<NodeId>,
    /// Whether the history says that the client knows brokers; `None` if it does not report that.
    reported_brokers: Option<bool>,
    rng: ChaCha8Rng,
    now: Instant,
}

impl<T> ClusterClient<T> {
    /// Creates a cluster handle from `bootstrap` (`bootstrap.servers`). As in the Java client, bootstrap
    /// nodes have negative ids until metadata provides the real ones.
    pub fn new(settings: ClusterSettings, bootstrap: &[Address], seed: u64) -> Self {
        let mut network = Network::new(settings.network, Seed(seed).stream("client/network"));
        let mut ids = Vec::with_capacity(bootstrap.len());
        for (address, id) in bootstrap.iter().zip((i32::MIN..=-1).rev()) {
            network.set_address(NodeId(id), address.clone());
            ids.push(NodeId(id));
        }
        let metadata = Metadata::new(settings.metadata_max_age, settings.retry, ids);
        let rng = Seed(seed).stream("client/metadata");
        ClusterClient {
            network,
            metadata,
            metadata_mode: MetadataMode::Standalone,
            rebootstrap: settings.rebootstrap,
            disconnect_fails_refresh: settings.disconnect_fails_refresh,
            known_brokers: Vec::new(),
            reported_brokers: None,
            rng,
            now: Instant::ZERO,
        }
    }

    /// Discards the known brokers, so that no partition has a leader until the next Metadata response.
    pub fn forget_brokers(&mut self) {
        self.metadata.forget_brokers();
    }

    /// Starts again from `bootstrap.servers`, as a new client does. Requests in flight get no outcome.
    pub fn reset(&mut self, now: Instant, out: &mut Outputs) {
        self.network.close_all(out);
        self.metadata.reset(now);
    }

    /// Sets whether Metadata requests ask the broker to create missing topics (`auto.create.topics.enable`).
    pub fn allow_topic_creation(&mut self, is_allowed: bool) {
        self.metadata.creates_topics = is_allowed;
    }

    /// Reports [`HistoryEvent::Bootstrap`] from now on, if `is_wanted`.
    pub fn report_bootstrap(&mut self, is_wanted: bool) {
        self.reported_brokers = is_wanted.then_some(false);
    }

    fn report_known_brokers(&mut self, out: &mut Outputs) {
        if matches!(self.metadata_mode, MetadataMode::External) {
            return;
        }
        let is_done = self.metadata.broker_count() > 0;
        if self.reported_brokers == Some(!is_done) {
            self.reported_brokers = Some(is_done);
            out.history.push(HistoryEvent::Bootstrap { is_done });
        }
        if is_done && self.rebootstrap.is_none() && self.known_brokers != self.metadata.nodes() {
            self.known_brokers = self.metadata.nodes();
            out.history.push(HistoryEvent::BrokersKnown { brokers: self.known_brokers.clone() });
        }
    }

    /// Makes [`ClusterClient::take_metadata_response`] return each Metadata response, to be [passed
    /// on](ClusterClient::update_metadata) to other components.
    pub fn provide_metadata(&mut self) {
        self.metadata_mode = MetadataMode::Provider(None);
    }

    /// Stops sending Metadata requests; another component supplies the responses.
    pub fn use_external_metadata(&mut self) {
        self.metadata_mode = MetadataMode::External;
    }

    /// Takes the latest Metadata response, if it has not been taken yet.
    pub fn take_metadata_response(&mut self) -> Option<Box<MetadataResponse>> {
        match &mut self.metadata_mode {
            MetadataMode::Provider(response) => response.take(),
            MetadataMode::Standalone | MetadataMode::External => None,
        }
    }

    /// Applies a Metadata response, which another component may have received.
    pub fn update_metadata(&mut self, response: &MetadataResponse, now: Instant, out: &mut Outputs) {
        for (node, address) in self.metadata.on_response(response, now, &mut self.rng) {
            self.network.set_address(node, address);
        }
        for TopicIdChange { name, id: topic_id, is_recreated } in self.metadata.take_topic_id_changes() {
            let topic = name.to_string();
            out.history.push(if is_recreated {
                HistoryEvent::TopicReplaced { topic, topic_id }
            } else {
                HistoryEvent::TopicFound { topic, topic_id }
            });
        }
    }

    /// Returns whether a metadata refresh is needed, and clears that flag.
    pub fn take_update_request(&mut self) -> bool {
        self.metadata.take_update_request()
    }

    /// Sets the cluster's `transaction.version`, which selects the versions of transactional requests.
    pub fn set_transaction_version(&mut self, version: i16) {
        self.network.set_transaction_version(version);
    }

    /// Sets the first connection id, so that several clients in one process use distinct ids.
    pub fn set_first_connection_id(&mut self, first: u64) {
        self.network.set_first_connection_id(first);
    }

    /// Sets the phases of its timers, and the orders that Kafka leaves open.
    pub fn set_timing(&mut self, timing: ProcessTiming) {
        self.metadata.timing = timing;
    }

    /// Enables the given injected bugs.
    pub fn enable_defects(&mut self, defects: &DefectSet) {
        self.metadata.enable_defects(defects);
    }

    /// Records a leader epoch seen outside a Metadata response. If it is newer than the cached one, the
    /// partition's leader is unknown until metadata is refreshed.
    pub fn update_last_seen_epoch(&mut self, partition: &TopicPartition, leader_epoch: LeaderEpoch) {
        self.metadata.update_last_seen_epoch(partition, leader_epoch);
    }

    /// Returns the cached metadata.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Includes this topic in all future Metadata requests.
    pub fn add_topic(&mut self, topic: &Arc<str>) {
        self.metadata.add_topic(topic);
    }

    /// Keeps the backoff between Metadata requests at its initial value.
    pub fn use_constant_metadata_backoff(&mut self) {
        self.metadata.use_constant_backoff();
    }

    /// Marks the cached metadata as stale.
    pub fn request_update(&mut self) {
        self.metadata.request_update();
    }

    /// Applies the leader hint of an error response (KIP-951). Returns whether it changed the known leader.
    pub fn apply_leader_hint(
        &mut self,
        partition: &TopicPartition,
        topic_id: TopicId,
        hint: &LeaderHint,
    ) -> bool {
        let is_applied = self.metadata.on_leader_hint(partition, topic_id, hint);
        if is_applied && let Some(address) = hint.address.clone() {
            self.network.set_address(hint.leader, address);
        }
        is_applied
    }

    /// Sets a node's address from a response other than Metadata; the cached metadata may not list the node.
    pub fn set_address(&mut self, node: NodeId, address: Address) {
        self.network.set_address(node, address);
    }

    /// Returns whether a request can be sent to this node now. Starts connecting if necessary.
    pub fn ready(&mut self, node: NodeId, now: Instant, out: &mut Outputs) -> bool {
        self.network.ready(node, now, out)
    }

    /// Returns a node that can accept a request now. Starts connecting to one if there is none.
    pub fn any_ready(&mut self, now: Instant, out: &mut Outputs) -> Option<NodeId> {
        let node = self.network.least_loaded(&self.metadata.nodes(), now)?;
        if self.network.ready(node, now, out) { Some(node) } else { None }
    }

    /// Like [`ClusterClient::any_ready`], but skips the `avoided` node if there are others.
    pub fn any_ready_except(
        &mut self,
        avoided: Option<NodeId>,
        now: Instant,
        out: &mut Outputs,
    ) -> Option<NodeId> {
        let mut nodes = self.metadata.nodes();
        if nodes.len() > 1 {
            nodes.retain(|node| Some(*node) != avoided);
        }
        let node = self.network.least_loaded(&nodes, now)?;
        if self.network.ready(node, now, out) { Some(node) } else { None }
    }

    /// Sends a request to a node that is ready.
    pub fn send(
        &mut self,
        node: NodeId,
        request: impl Into<Request>,
        tag: T,
        now: Instant,
        out: &mut Outputs,
    ) {
        self.network.send(node, &request.into(), Tag::Own(tag), now, out);
    }

    /// Like [`ClusterClient::send`], with an explicit timeout.
    pub fn send_with_timeout(
        &mut self,
        timeout: Duration,
        node: NodeId,
        request: impl Into<Request>,
        tag: T,
        now: Instant,
        out: &mut Outputs,
    ) {
        self.network.send_with_timeout(timeout, node, &request.into(), Tag::Own(tag), now, out);
    }

    /// Keeps the fetch in flight to a node from sleeping.
    pub fn await_fetch(&self, node: NodeId, out: &mut Outputs) {
        self.network.await_fetch(node, out);
    }

    /// Returns whether no request or attempt to connect has waited for longer than it does in a healthy cluster.
    pub fn is_answered(&self, now: Instant) -> bool {
        self.network.longest_wait(now) <= Batching::TRANSFER_TIME
    }

    /// Returns whether this node is in reconnect backoff after a closed or failed connection.
    pub fn is_unavailable(&self, node: NodeId, now: Instant) -> bool {
        self.network.is_unavailable(node, now)
    }

    /// Closes the connection to a node, which fails its requests in the next step.
    pub fn close(&mut self, node: NodeId, now: Instant) {
        self.network.close(node, now);
    }

    /// Returns whether there is an open connection to this node.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.network.is_up(node)
    }

    /// Sends a request that gets no response (acks=0). It is lost unless the node is connected.
    pub fn send_without_response(&mut self, node: NodeId, request: impl Into<Request>, out: &mut Outputs) {
        self.network.send_without_response(node, &request.into(), out);
    }

    /// Handles one input and returns the requests that it completed.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) -> Vec<ClientResponse<T>> {
        let mut responses = Vec::new();
        for event in self.network.step(now, input, out) {
            match event {
                NetworkEvent::Finished { node, tag: Tag::Own(tag), result } => {
                    responses.push(ClientResponse { node, tag, result });
                }
                NetworkEvent::Finished { tag: Tag::Metadata, result, .. } => {
                    self.on_metadata(result, now, out);
                }
                NetworkEvent::Disconnected { .. } => self.on_disconnect(now),
            }
        }
        if self.metadata.broker_count() > 0 {
            self.network.close_bootstrap_connections(now, out);
        }
        self.refresh(now, out);
        responses
    }

    fn on_disconnect(&mut self, now: Instant) {
        if self.disconnect_fails_refresh && self.is_refresh_due(now) {
            self.metadata.on_disconnect_while_due(now, &mut self.rng);
        }
        self.metadata.request_update();
    }

    fn on_metadata(&mut self, result: Result<Response, RequestFailure>, now: Instant, out: &mut Outputs) {
        match result {
            Ok(Response::Metadata(response)) => {
                self.update_metadata(&response, now, out);
                if let MetadataMode::Provider(latest) = &mut self.metadata_mode {
                    *latest = Some(response);
                }
            }
            Ok(_) | Err(_) => self.metadata.on_failure(now, &mut self.rng),
        }
        self.report_known_brokers(out);
    }

    /// Sends a Metadata request if a refresh is due.
    pub fn refresh(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        if !self.is_refresh_due(now) {
            return;
        }
        self.rebootstrap_if_needed(now);
        self.report_known_brokers(out);
        if let Some(node) = self.any_ready(now, out) {
            let request = self.metadata.build_request().into();
            self.network.send(node, &request, Tag::Metadata, now, out);
        }
    }

    fn rebootstrap_if_needed(&mut self, now: Instant) {
        let Some(Rebootstrap { trigger, discards_topics }) = self.rebootstrap else { return };
        let is_unavailable = |node: &NodeId| self.network.is_unavailable(*node, now);
        if self.metadata.has_waited(trigger, now) || self.metadata.nodes().iter().all(is_unavailable) {
            self.metadata.forget_brokers();
            if discards_topics {
                self.metadata.forget_topics();
            }
        }
    }

    /// Returns the time at which the connections or the metadata next need `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        // A refresh that is due already waits for a connection, which has its own deadline.
        earliest(self.network.next_deadline(), self.next_refresh().filter(|at| *at > self.now))
    }

    /// See [`Network::idle_timers`].
    pub fn idle_timers(&mut self, heartbeats_to: Option<NodeId>, idle: &mut IdleTimers) {
        self.network.idle_timers(heartbeats_to, idle);
    }

    fn is_refresh_due(&self, now: Instant) -> bool {
        self.next_refresh().is_some_and(|at| at <= now)
    }

    fn next_refresh(&self) -> Option<Instant> {
        if matches!(self.metadata_mode, MetadataMode::External) {
            return None;
        }
        self.metadata.due_at()
    }
}

//! A client's access to the cluster: its connections and its metadata cache.
//!
//! Each producer, consumer and admin client owns one and sees only the responses to its own requests.

use std::sync::Arc;

use broker::defects::DefectSet;
use broker::ids::{LeaderEpoch, NodeId, TopicId, TopicPartition};
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::wire::messages::MetadataResponse;
use broker::wire::{Request, Response};

use super::metadata::{LeaderHint, Metadata, TopicNews};
use super::network::{Lost, Network, NetworkEvent, NetworkSettings};
use crate::config::Backoff;
use crate::history::HistoryEvent;
use crate::host::Outputs;
use crate::seed::{ChaCha8Rng, Seed};

/// The connection and metadata settings that every client needs.
#[derive(Debug, Clone)]
pub struct ClusterSettings {
    /// The connection settings.
    pub network: NetworkSettings,
    /// `retry.backoff.ms` and its maximum.
    pub retry: Backoff,
    /// `metadata.max.age.ms`.
    pub metadata_max_age: Duration,
}

#[derive(Debug)]
enum Tag<T> {
    Metadata,
    Own(T),
}

/// The outcome of a request that the owning client sent.
#[derive(Debug)]
pub struct Answer<T> {
    /// The node that the request was sent to.
    pub node: NodeId,
    /// The tag that the client attached to the request.
    pub tag: T,
    /// The response, or the reason why there is none.
    pub result: Result<Response, Lost>,
}

/// Which component sends Metadata requests. The components of one consumer have separate connections, but, as
/// in the Java client, one of them fetches metadata for all.
#[derive(Debug)]
enum Asking {
    /// This component fetches metadata for itself.
    Alone,
    /// This part of the consumer fetches metadata, and keeps the last response for the other parts.
    ForAll(Option<Box<MetadataResponse>>),
    /// Another part of the consumer fetches metadata and passes the responses on.
    Never,
}

/// Connections and metadata of one client.
#[derive(Debug)]
pub struct Cluster<T> {
    network: Network<Tag<T>>,
    metadata: Metadata,
    asking: Asking,
    /// `metadata.recovery.strategy=rebootstrap`.
    rebootstraps: bool,
    rng: ChaCha8Rng,
    now: Instant,
}

impl<T> Cluster<T> {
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
        Cluster { network, metadata, asking: Asking::Alone, rebootstraps: false, rng, now: Instant::ZERO }
    }

    /// Enables rebootstrapping: cached metadata is discarded when a refresh is needed and no broker is
    /// reachable (KIP-899).
    ///
    /// Differs from Kafka: only producers rebootstrap, because their callers notice it. Other clients cannot
    /// make progress without a broker either way.
    pub fn rebootstrap(&mut self) {
        self.rebootstraps = true;
    }

    /// Makes [`Cluster::take_news`] return each Metadata response, to be [passed on](Cluster::tell_metadata)
    /// to other components.
    pub fn ask_for_all(&mut self) {
        self.asking = Asking::ForAll(None);
    }

    /// Stops sending Metadata requests; another component supplies the responses.
    pub fn share_metadata(&mut self) {
        self.asking = Asking::Never;
    }

    /// Takes the latest Metadata response, if it has not been taken yet.
    pub fn take_news(&mut self) -> Option<Box<MetadataResponse>> {
        match &mut self.asking {
            Asking::ForAll(news) => news.take(),
            Asking::Alone | Asking::Never => None,
        }
    }

    /// Applies a Metadata response, which another component may have received.
    pub fn tell_metadata(&mut self, news: &MetadataResponse, now: Instant, out: &mut Outputs) {
        for (node, address) in self.metadata.on_response(news, now, &mut self.rng) {
            self.network.set_address(node, address);
        }
        for TopicNews { name, id: topic_id, is_other } in self.metadata.take_topic_news() {
            let topic = name.to_string();
            out.history.push(match is_other {
                true => HistoryEvent::TopicReplaced { topic, topic_id },
                false => HistoryEvent::TopicFound { topic, topic_id },
            });
        }
    }

    /// Returns whether a metadata refresh is needed, and clears that flag.
    pub fn take_need(&mut self) -> bool {
        self.metadata.take_need()
    }

    /// Sets the cluster's `transaction.version`, which selects the versions of transactional requests.
    pub fn speak_transactions(&mut self, version: i16) {
        self.network.speak_transactions(version);
    }

    /// Sets the first connection id, so that several clients in one process use distinct ids.
    pub fn number_connections_from(&mut self, first: u64) {
        self.network.number_connections_from(first);
    }

    /// Enables the given injected bugs.
    pub fn plant(&mut self, defects: &DefectSet) {
        self.metadata.plant(defects);
    }

    /// Records a leader epoch seen outside a Metadata response. If it is newer than the cached one, the
    /// partition's leader is unknown until metadata is refreshed.
    pub fn saw_epoch(&mut self, partition: &TopicPartition, leader_epoch: LeaderEpoch) {
        self.metadata.saw_epoch(partition, leader_epoch);
    }

    /// Returns the cached metadata.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Includes this topic in all future Metadata requests.
    pub fn want(&mut self, topic: &Arc<str>) {
        self.metadata.want(topic);
    }

    /// Marks the cached metadata as stale.
    pub fn request_update(&mut self) {
        self.metadata.request_update();
    }

    /// Applies the leader hint of an error response (KIP-951). Returns whether it changed the known leader.
    pub fn take_leader_hint(
        &mut self,
        partition: &TopicPartition,
        topic_id: TopicId,
        hint: &LeaderHint,
    ) -> bool {
        let is_news = self.metadata.on_leader_hint(partition, topic_id, hint);
        if let Some(address) = hint.address.clone().filter(|_| is_news) {
            self.network.set_address(hint.leader, address);
        }
        is_news
    }

    /// Sets a node's address from a response other than Metadata; the cached metadata may not list the node.
    pub fn take_address(&mut self, node: NodeId, address: Address) {
        self.network.set_address(node, address);
    }

    /// Returns whether a request can be sent to this node now. Starts connecting if necessary.
    pub fn ready(&mut self, node: NodeId, now: Instant, out: &mut Outputs) -> bool {
        self.network.ready(node, now, out)
    }

    /// Returns a node that can accept a request now. Starts connecting to one if there is none.
    pub fn any_ready(&mut self, now: Instant, out: &mut Outputs) -> Option<NodeId> {
        let node = self.network.least_loaded(&self.metadata.nodes(), now)?;
        self.network.ready(node, now, out).then_some(node)
    }

    /// Like [`Cluster::any_ready`], but skips the `avoided` node if there are others.
    pub fn any_ready_but(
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
        self.network.ready(node, now, out).then_some(node)
    }

    /// Sends a request to a node that is ready.
    pub fn ask(
        &mut self,
        node: NodeId,
        request: impl Into<Request>,
        tag: T,
        now: Instant,
        out: &mut Outputs,
    ) {
        self.network.ask(node, &request.into(), Tag::Own(tag), now, out);
    }

    /// Like [`Cluster::ask`], with an explicit timeout.
    pub fn ask_within(
        &mut self,
        timeout: Duration,
        node: NodeId,
        request: impl Into<Request>,
        tag: T,
        now: Instant,
        out: &mut Outputs,
    ) {
        self.network.ask_within(timeout, node, &request.into(), Tag::Own(tag), now, out);
    }

    /// Returns whether this node is in reconnect backoff after a closed or failed connection.
    pub fn is_unavailable(&self, node: NodeId, now: Instant) -> bool {
        self.network.is_unavailable(node, now)
    }

    /// Sends a request that gets no response (acks=0) to a node that is ready.
    pub fn tell(&mut self, node: NodeId, request: impl Into<Request>, out: &mut Outputs) {
        self.network.tell(node, &request.into(), out);
    }

    /// Handles one input and returns the requests that it completed.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) -> Vec<Answer<T>> {
        let mut answers = Vec::new();
        for event in self.network.step(now, input, out) {
            match event {
                NetworkEvent::Finished { node, tag: Tag::Own(tag), result } => {
                    answers.push(Answer { node, tag, result });
                }
                NetworkEvent::Finished { tag: Tag::Metadata, result, .. } => {
                    self.on_metadata(result, now, out);
                }
                NetworkEvent::Disconnected { .. } => self.metadata.request_update(),
            }
        }
        self.refresh(now, out);
        answers
    }

    fn on_metadata(&mut self, result: Result<Response, Lost>, now: Instant, out: &mut Outputs) {
        match result {
            Ok(Response::Metadata(response)) => {
                self.tell_metadata(&response, now, out);
                if let Asking::ForAll(news) = &mut self.asking {
                    *news = Some(response);
                }
            }
            Ok(_) | Err(_) => self.metadata.on_lost(now, &mut self.rng),
        }
    }

    /// Sends a Metadata request if a refresh is due.
    pub fn refresh(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        if self.next_question().is_none_or(|at| at > now) {
            return;
        }
        let is_unavailable = |node: &NodeId| self.network.is_unavailable(*node, now);
        if self.rebootstraps && self.metadata.nodes().iter().all(is_unavailable) {
            self.metadata.rebootstrap();
        }
        if let Some(node) = self.any_ready(now, out) {
            let request = self.metadata.ask(now).into();
            self.network.ask(node, &request, Tag::Metadata, now, out);
        }
    }

    /// Returns the time at which the connections or the metadata next need `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        // A refresh that is due already waits for a connection, which has its own deadline.
        earliest(self.network.next_deadline(), self.next_question().filter(|at| *at > self.now))
    }

    fn next_question(&self) -> Option<Instant> {
        self.metadata.due_at().filter(|_| !matches!(self.asking, Asking::Never))
    }
}

//! The cluster as one client reaches it: connections and metadata together.
//!
//! Producer, consumer and admin own one each and see only the answers to their own questions.

use std::sync::Arc;

use broker::defects::DefectSet;
use broker::ids::{LeaderEpoch, NodeId, TopicId, TopicPartition};
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::wire::messages::MetadataResponse;
use broker::wire::{Request, Response};

use super::backoff::Backoff;
use super::metadata::{LeaderHint, Metadata, TopicNews};
use super::network::{Lost, Network, NetworkEvent, NetworkSettings};
use crate::history::HistoryEvent;
use crate::host::Outputs;
use crate::seed::{ChaCha8Rng, Seed};

/// What every client needs to reach a cluster.
#[derive(Debug, Clone)]
pub struct ClusterSettings {
    /// For the connections.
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

/// The end of one of the owner's questions.
#[derive(Debug)]
pub struct Answer<T> {
    /// Who was asked.
    pub node: NodeId,
    /// The owner's note on the question.
    pub tag: T,
    /// What came of it.
    pub result: Result<Response, Lost>,
}

/// Who asks for metadata. The parts of one consumer have connections of their own, but as in the Java client one of them
/// asks for all.
#[derive(Debug)]
enum Asking {
    /// It does, for itself.
    Alone,
    /// It does, and keeps the last answer for the others.
    ForAll(Option<Box<MetadataResponse>>),
    /// Another one does.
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
    /// Reaches the cluster through `bootstrap` (`bootstrap.servers`), whose nodes have negative ids until metadata
    /// tells their real ones, as in the Java client.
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

    /// From now on it forgets what it knows when it wants to know more and no broker can be reached (KIP-899).
    ///
    /// Differs from Kafka: only producers do, whose callers notice it. Others could not go on without a broker either.
    pub fn rebootstrap(&mut self) {
        self.rebootstraps = true;
    }

    /// From now on [`Cluster::take_news`] has the metadata that others are to be [told](Cluster::tell_metadata).
    pub fn ask_for_all(&mut self) {
        self.asking = Asking::ForAll(None);
    }

    /// From now on it asks for no metadata: it is told.
    pub fn share_metadata(&mut self) {
        self.asking = Asking::Never;
    }

    /// The last answer to a question for metadata, once.
    pub fn take_news(&mut self) -> Option<Box<MetadataResponse>> {
        match &mut self.asking {
            Asking::ForAll(news) => news.take(),
            Asking::Alone | Asking::Never => None,
        }
    }

    /// Takes in what another one was answered.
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

    /// Does it miss something that newer metadata may have? Says so once.
    pub fn take_need(&mut self) -> bool {
        self.metadata.take_need()
    }

    /// See [`Network::speak_transactions`].
    pub fn speak_transactions(&mut self, version: i16) {
        self.network.speak_transactions(version);
    }

    /// See [`Network::number_connections_from`].
    pub fn number_connections_from(&mut self, first: u64) {
        self.network.number_connections_from(first);
    }

    /// With these bugs.
    pub fn plant(&mut self, defects: &DefectSet) {
        self.metadata.plant(defects);
    }

    /// See [`Metadata::saw_epoch`].
    pub fn saw_epoch(&mut self, partition: &TopicPartition, leader_epoch: LeaderEpoch) {
        self.metadata.saw_epoch(partition, leader_epoch);
    }

    /// What is known.
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Asks for this topic from now on.
    pub fn want(&mut self, topic: &Arc<str>) {
        self.metadata.want(topic);
    }

    /// The view is old.
    pub fn request_update(&mut self) {
        self.metadata.request_update();
    }

    /// A refusal said who leads a partition (KIP-951); says whether that is news.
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

    /// Somebody has said where this node is reached; the metadata may not know it yet, or not any more.
    pub fn take_address(&mut self, node: NodeId, address: Address) {
        self.network.set_address(node, address);
    }

    /// May this node be asked now? Starts to connect if need be.
    pub fn ready(&mut self, node: NodeId, now: Instant, out: &mut Outputs) -> bool {
        self.network.ready(node, now, out)
    }

    /// Some node that can be asked now; starts to connect to one if there is none.
    pub fn any_ready(&mut self, now: Instant, out: &mut Outputs) -> Option<NodeId> {
        let node = self.network.least_loaded(&self.metadata.nodes(), now)?;
        self.network.ready(node, now, out).then_some(node)
    }

    /// As [`Cluster::any_ready`], but not this node while there are others.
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

    /// Asks a node that is ready.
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

    /// As [`Cluster::ask`], with a time-out of its own.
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

    /// Did the last connection to this node end, or fail, so that the next one is not tried yet?
    pub fn is_unavailable(&self, node: NodeId, now: Instant) -> bool {
        self.network.is_unavailable(node, now)
    }

    /// Tells a node that is ready something that has no answer (acks=0).
    pub fn tell(&mut self, node: NodeId, request: impl Into<Request>, out: &mut Outputs) {
        self.network.tell(node, &request.into(), out);
    }

    /// Takes one input; returns the answers that it brought.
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

    /// Asks for metadata if that is due.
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

    /// When connections or metadata need `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        // A refresh that is due already waits for a connection, which has its own deadline.
        earliest(self.network.next_deadline(), self.next_question().filter(|at| *at > self.now))
    }

    fn next_question(&self) -> Option<Instant> {
        self.metadata.due_at().filter(|_| !matches!(self.asking, Asking::Never))
    }
}

//! A client's cache of brokers, topics and leaders (`Metadata`).
//!
//! It is refreshed on demand (a stale-metadata error, an unknown topic, a lost connection), at the latest
//! after `metadata.max.age.ms`, and never more often than the retry backoff allows.
//!
//! *Invariant:* a partition's leader epoch never decreases while the topic keeps its id (KIP-320), so a
//! response from a lagging broker cannot direct the client to a stale leader. This also applies to leader
//! hints in error responses ([`LeaderHint`], KIP-951).

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::defects::{Defect, DefectSet};
use broker::ids::{LeaderEpoch, NO_EPOCH, NodeId, TopicId, TopicPartition};
use broker::io::Address;
use broker::time::{Duration, Instant};
use broker::timing::{Periodic, ProcessTiming};
use broker::wire::messages::metadata_request::MetadataRequestTopic;
use broker::wire::messages::metadata_response::MetadataResponsePartition;
use broker::wire::messages::{MetadataRequest, MetadataResponse, TopicName};
use broker::wire::{ErrorCode, NO_ERROR, StrBytes};
use plan::config::Backoff;
use plan::seed::ChaCha8Rng;

use super::errors::means_stale_metadata;

/// One partition as the client knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The partition's leader, if it has one.
    pub leader: Option<NodeId>,
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
}

/// The current leader of a partition, as reported in an error response (KIP-951).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    /// The leader.
    pub leader: NodeId,
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The leader's address, if the response included it.
    pub address: Option<Address>,
}

impl LeaderHint {
    /// Builds a hint from `current_leader` and the leader's entry in `node_endpoints`. Returns `None` if no
    /// leader is named.
    pub fn from_response(
        leader: i32,
        leader_epoch: LeaderEpoch,
        endpoint: Option<(&str, i32)>,
    ) -> Option<LeaderHint> {
        let address = endpoint.map(|(host, port)| Address::new(host, u16::try_from(port).unwrap_or(0)));
        let hint = LeaderHint { leader: NodeId(leader), leader_epoch, address };
        if leader < 0 || leader_epoch < 0 {
            return None;
        }
        Some(hint)
    }
}

/// One topic as the client knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMetadata {
    /// The topic id, which distinguishes re-created topics of the same name (KIP-516).
    pub topic_id: TopicId,
    /// The topic's partitions, by partition number.
    pub partitions: VecMap<i32, PartitionMetadata>,
}

impl TopicMetadata {
    /// Returns a topic with this many partitions, whose id and leaders are unknown.
    pub fn without_leaders(count: i32) -> TopicMetadata {
        let unknown = PartitionMetadata { leader: None, leader_epoch: NO_EPOCH };
        TopicMetadata { topic_id: TopicId::nil(), partitions: (0..count).map(|n| (n, unknown)).collect() }
    }
}

/// One topic as it was last seen.
#[derive(Debug)]
struct CachedTopic {
    /// Whether the last Metadata response included the topic.
    is_listed: bool,
    topic: TopicMetadata,
    /// Partitions missing from the last response, because it came from a lagging broker.
    omitted: VecMap<i32, PartitionMetadata>,
}

impl CachedTopic {
    fn new(topic_id: TopicId) -> CachedTopic {
        let topic = TopicMetadata { topic_id, partitions: VecMap::new() };
        CachedTopic { is_listed: false, topic, omitted: VecMap::new() }
    }
}

/// A notification that a topic name now resolves to a new topic id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicIdChange {
    /// The topic's name.
    pub name: Arc<str>,
    /// The new topic id.
    pub id: TopicId,
    /// Whether the name previously had a different id, i.e. the topic was re-created (KIP-516).
    pub is_recreated: bool,
}

/// One client's view of the cluster.
#[derive(Debug)]
pub struct Metadata {
    max_age: Duration,
    /// The phase of the periodic refresh.
    pub timing: ProcessTiming,
    backoff: Backoff,
    bootstrap: Vec<NodeId>,
    brokers: VecMap<NodeId, Address>,
    wanted: VecSet<Arc<str>>,
    /// Whether requests ask the broker to create the topics that are missing.
    pub creates_topics: bool,
    /// Every topic ever seen, including those that currently do not exist.
    topics: VecMap<Arc<str>, CachedTopic>,
    /// Topic id changes that have not been taken yet.
    topic_id_changes: Vec<TopicIdChange>,
    needs_update: bool,
    is_in_flight: bool,
    attempts: u32,
    not_before: Instant,
    /// When the last refresh succeeded or failed.
    backoff_start: Instant,
    /// When the last response is older than `metadata.max.age.ms`.
    expires_at: Instant,
    /// Since when a refresh has been due without a response.
    waiting_since: Option<Instant>,
    version: u64,
    defects: DefectSet,
}

impl Metadata {
    /// Creates a cache that knows only the nodes of `bootstrap.servers`.
    pub fn new(max_age: Duration, backoff: Backoff, bootstrap: Vec<NodeId>) -> Self {
        Metadata {
            max_age,
            timing: ProcessTiming::REGULAR,
            backoff,
            bootstrap,
            brokers: VecMap::new(),
            wanted: VecSet::new(),
            creates_topics: false,
            topics: VecMap::new(),
            topic_id_changes: Vec::new(),
            needs_update: true,
            is_in_flight: false,
            attempts: 0,
            not_before: Instant::ZERO,
            backoff_start: Instant::ZERO,
            expires_at: Instant::ZERO,
            waiting_since: None,
            version: 0,
            defects: DefectSet::none(),
        }
    }

    /// Enables the given injected bugs.
    pub fn enable_defects(&mut self, defects: &DefectSet) {
        self.defects = defects.clone();
    }

    /// Keeps the backoff between refreshes at its initial value.
    pub fn use_constant_backoff(&mut self) {
        self.backoff.max = self.backoff.initial;
    }

    /// Includes this topic in all future Metadata requests.
    pub fn add_topic(&mut self, topic: &Arc<str>) {
        if !self.wanted.contains(topic) {
            self.wanted.insert(topic.clone());
            self.needs_update = true;
            self.not_before = Instant::ZERO;
            self.backoff_start = Instant::ZERO;
        }
    }

    /// Marks the cache as stale or incomplete, so that it is refreshed as soon as the backoff allows.
    pub fn request_update(&mut self) {
        self.needs_update = true;
    }

    /// Returns whether a refresh is needed and clears that flag; the caller becomes responsible for the
    /// refresh.
    pub fn take_update_request(&mut self) -> bool {
        std::mem::take(&mut self.needs_update)
    }

    /// Returns whether a refresh has been requested.
    pub fn needs_update(&self) -> bool {
        self.needs_update
    }

    /// Returns the number of Metadata responses applied so far.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns a topic's metadata, if it is known.
    pub fn topic(&self, name: &str) -> Option<&TopicMetadata> {
        self.topics.get(name).filter(|seen| seen.is_listed).map(|seen| &seen.topic)
    }

    fn partition_mut(&mut self, partition: &TopicPartition) -> Option<(TopicId, &mut PartitionMetadata)> {
        let seen = self.topics.get_mut(&partition.topic).filter(|seen| seen.is_listed)?;
        Some((seen.topic.topic_id, seen.topic.partitions.get_mut(&partition.partition)?))
    }

    /// Returns a topic's last known metadata, even if the topic no longer exists.
    pub fn last_seen(&self, name: &str) -> Option<&TopicMetadata> {
        self.topics.get(name).map(|seen| &seen.topic)
    }

    /// Returns the last known id of a topic, even if the topic no longer exists.
    pub fn last_id(&self, name: &str) -> Option<TopicId> {
        self.last_seen(name).map(|topic| topic.topic_id)
    }

    /// Takes the topics that were seen for the first time or were re-created (KIP-516) since the last call.
    pub fn take_topic_id_changes(&mut self) -> Vec<TopicIdChange> {
        std::mem::take(&mut self.topic_id_changes)
    }

    /// Returns the name of the topic with this id.
    pub fn name_of(&self, id: TopicId) -> Option<&Arc<str>> {
        self.topics.iter().find(|(_, seen)| seen.is_listed && seen.topic.topic_id == id).map(|(name, _)| name)
    }

    /// Returns a partition's metadata, if it is known.
    pub fn partition(&self, partition: &TopicPartition) -> Option<PartitionMetadata> {
        self.topic(&partition.topic)?.partitions.get(&partition.partition).copied()
    }

    /// Returns a partition's leader and leader epoch, if the leader is a known broker.
    pub fn leader(&self, partition: &TopicPartition) -> Option<(NodeId, LeaderEpoch)> {
        let cached = self.partition(partition)?;
        let leader = cached.leader.filter(|node| self.brokers.contains_key(node))?;
        Some((leader, cached.leader_epoch))
    }

    /// Returns the number of live brokers in the cached metadata.
    pub fn broker_count(&self) -> usize {
        self.brokers.len()
    }

    /// Returns the nodes that requests can go to: the known brokers, or `bootstrap.servers` while there are
    /// none.
    pub fn nodes(&self) -> Vec<NodeId> {
        if self.brokers.is_empty() { self.bootstrap.clone() } else { self.brokers.keys().copied().collect() }
    }

    /// Returns when the next Metadata request is due, or `None` while one is in flight.
    pub fn due_at(&self) -> Option<Instant> {
        if self.is_in_flight {
            return None;
        }
        Some(if self.needs_update { self.not_before } else { self.expires_at.max(self.not_before) })
    }

    /// Builds the next Metadata request and marks it as in flight.
    pub fn build_request(&mut self) -> MetadataRequest {
        self.is_in_flight = true;
        self.needs_update = false;
        let topics = self.wanted.iter().map(|name| {
            let name = TopicName::from(StrBytes::from_string(name.to_string()));
            MetadataRequestTopic::default().with_name(Some(name))
        });
        MetadataRequest::default()
            .with_topics(Some(topics.collect()))
            .with_allow_auto_topic_creation(self.creates_topics)
    }

    /// Handles a failed Metadata request.
    pub fn on_failure(&mut self, now: Instant, rng: &mut ChaCha8Rng) {
        self.is_in_flight = false;
        self.needs_update = true;
        self.back_off(now, rng);
    }

    /// Counts a disconnect as a failure of the refresh that is due, as Java's `DefaultMetadataUpdater` does. That
    /// draws the jitter of the backoff again, so the refresh may turn out not to be due yet.
    pub fn on_disconnect_while_due(&mut self, now: Instant, rng: &mut ChaCha8Rng) {
        self.draw_backoff(rng);
        if self.not_before <= now {
            self.on_failure(now, rng);
        }
    }

    /// Notes that a refresh is due. Returns whether it has been for `limit`, and then starts that time again.
    pub fn has_waited(&mut self, limit: Duration, now: Instant) -> bool {
        self.waiting_since.get_or_insert(now);
        self.waiting_since.take_if(|since| now - *since >= limit).is_some()
    }

    /// Discards the brokers, so that requests go to `bootstrap.servers` again (KIP-899).
    pub fn forget_brokers(&mut self) {
        self.brokers.clear();
    }

    /// Treats every topic as unknown until the next Metadata response.
    pub fn forget_topics(&mut self) {
        for seen in self.topics.values_mut() {
            seen.is_listed = false;
        }
        self.needs_update = true;
    }

    /// Discards the brokers, the topics and the request in flight, and makes a refresh due.
    pub fn reset(&mut self, now: Instant) {
        self.forget_brokers();
        self.forget_topics();
        self.is_in_flight = false;
        self.attempts = 0;
        self.not_before = now;
        self.waiting_since = None;
    }

    /// Applies a Metadata response and returns the brokers' addresses.
    pub fn on_response(
        &mut self,
        response: &MetadataResponse,
        now: Instant,
        rng: &mut ChaCha8Rng,
    ) -> Vec<(NodeId, Address)> {
        self.is_in_flight = false;
        if response.error_code != NO_ERROR || response.brokers.is_empty() {
            self.on_failure(now, rng);
            return Vec::new();
        }
        self.waiting_since = None;
        self.expires_at = self.timing.next(Periodic::MetadataRefresh, self.max_age, now);
        self.version += 1;
        self.brokers = response
            .brokers
            .iter()
            .map(|b| (NodeId(b.node_id.0), Address::new(b.host.as_str(), u16::try_from(b.port).unwrap_or(0))))
            .collect();
        self.update_topics(response);
        self.back_off(now, rng);
        self.brokers.iter().map(|(id, address)| (*id, address.clone())).collect()
    }

    /// Applies the leader hint of an error response (`Metadata.updatePartitionLeadership`). Returns whether
    /// it was applied, which requires a newer epoch of the same topic and a leader with a known address.
    pub fn on_leader_hint(
        &mut self,
        partition: &TopicPartition,
        topic_id: TopicId,
        hint: &LeaderHint,
    ) -> bool {
        let is_reachable = hint.address.is_some() || self.brokers.contains_key(&hint.leader);
        let Some((known_id, cached)) = self.partition_mut(partition) else { return false };
        if known_id != topic_id || hint.leader_epoch <= cached.leader_epoch || !is_reachable {
            return false;
        }
        *cached = PartitionMetadata { leader: Some(hint.leader), leader_epoch: hint.leader_epoch };
        if let Some(address) = &hint.address {
            self.brokers.insert(hint.leader, address.clone());
        }
        true
    }

    /// Records that this leader epoch of the partition was observed (`updateLastSeenEpochIfNewer`). If it is
    /// newer than the cached one, the leader is unknown until metadata is refreshed.
    pub fn update_last_seen_epoch(&mut self, partition: &TopicPartition, leader_epoch: LeaderEpoch) {
        let Some((_, cached)) = self.partition_mut(partition) else { return };
        if cached.leader_epoch < leader_epoch {
            *cached = PartitionMetadata { leader: None, leader_epoch };
            self.needs_update = true;
        }
    }

    fn update_topics(&mut self, response: &MetadataResponse) {
        for seen in self.topics.values_mut() {
            seen.is_listed = false;
        }
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            // A component that shares another's Metadata responses may need fewer topics.
            let Some(name) = self.wanted.get(name.as_str()).cloned() else { continue };
            if let Some(error) = ErrorCode::try_from_code(topic.error_code) {
                self.needs_update |= means_stale_metadata(error) || error.is_retriable();
                continue;
            }
            let id = topic.topic_id;
            let before = self.topics.remove(&name);
            let is_known = before.as_ref().is_some_and(|seen| seen.topic.topic_id == id);
            if !is_known {
                self.topic_id_changes.push(TopicIdChange {
                    name: name.clone(),
                    id,
                    is_recreated: before.is_some(),
                });
            }
            // A re-created topic starts with no cached state.
            let cached = if is_known { before } else { None };
            let mut seen = cached.unwrap_or_else(|| CachedTopic::new(id));
            let mut before = std::mem::take(&mut seen.omitted);
            before.append(&mut seen.topic.partitions);
            let reported = topic.partitions.iter();
            let reported = reported.map(|reported| {
                (
                    reported.partition_index,
                    self.newer(before.get(&reported.partition_index).copied(), reported),
                )
            });
            seen.topic.partitions = reported.collect();
            before.retain(|number, _| !seen.topic.partitions.contains_key(number));
            seen.omitted = before;
            seen.is_listed = true;
            self.needs_update |= seen.topic.partitions.values().any(|partition| partition.leader.is_none());
            self.topics.insert(name, seen);
        }
        self.needs_update |= self.wanted.iter().any(|name| self.topic(name).is_none());
    }

    /// Returns the partition state with the newer leader epoch: the response's or the cached one.
    fn newer(
        &self,
        seen: Option<PartitionMetadata>,
        reported: &MetadataResponsePartition,
    ) -> PartitionMetadata {
        let has_leader = reported.leader_id.0 >= 0;
        let fresh = PartitionMetadata {
            leader: has_leader.then_some(NodeId(reported.leader_id.0)),
            leader_epoch: reported.leader_epoch,
        };
        let is_older = |seen: &PartitionMetadata| {
            seen.leader_epoch > fresh.leader_epoch && !self.defects.has(Defect::OlderMetadataAccepted)
        };
        seen.filter(is_older).unwrap_or(fresh)
    }

    fn back_off(&mut self, now: Instant, rng: &mut ChaCha8Rng) {
        self.attempts = if self.needs_update { self.attempts.saturating_add(1) } else { 1 };
        self.backoff_start = now;
        self.draw_backoff(rng);
    }

    fn draw_backoff(&mut self, rng: &mut ChaCha8Rng) {
        self.not_before = self.backoff_start + self.backoff.after(self.attempts, rng);
    }
}

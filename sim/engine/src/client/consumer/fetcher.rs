//! The consumer's main state machine, which decides what to request from which broker.

use std::collections::VecDeque;
use std::num::NonZeroU64;
use std::sync::Arc;

use broker::IdleTimers;
use broker::collections::{VecMap, VecSet};
use broker::defects::DefectSet;
use broker::ids::{NodeId, Offset, TopicId, TopicPartition};
use broker::io::{Address, Input};
use broker::time::{Instant, earliest};
use broker::timing::ProcessTiming;
use broker::wire::ClientError;
use broker::wire::StrBytes;
use broker::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use broker::wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use broker::wire::messages::{
    BrokerId, ListOffsetsRequest, MetadataResponse, OffsetForLeaderEpochRequest, TopicName,
};
use plan::config::{Backoff, ConsumerConfig, OffsetReset};
use plan::history::{HistoryEvent, PositionReason};
use plan::seed::{ChaCha8Rng, Seed};
use scenarios::model::ClientLibrary;

use super::fetches::NodeFetchState;
use super::position::{Leader, Position, Stage};
use crate::client::cluster::{ClusterClient, ClusterSettings};
use crate::client::network::NetworkSettings;
use crate::host::Outputs;
use crate::world::Leaders;

/// `ListOffsetsRequest.EARLIEST_TIMESTAMP`.
const EARLIEST: i64 = -2;
/// `ListOffsetsRequest.LATEST_TIMESTAMP`.
const LATEST: i64 = -1;
/// The value of `replica_id` that identifies a consumer.
const CONSUMER: BrokerId = BrokerId(-1);
/// The Java consumer's `max.in.flight.requests.per.connection`.
const MAX_IN_FLIGHT: usize = 100;

/// A partition's position and leader at the time of a request. The response is ignored if they have changed.
#[derive(Debug, Clone, Copy)]
pub(super) struct RequestedPosition {
    pub(super) partition: i32,
    pub(super) offset: Offset,
    pub(super) leader: Leader,
}

#[derive(Debug)]
pub(super) enum RequestTag {
    ListOffsets(Vec<RequestedPosition>),
    OffsetForLeaderEpoch(Vec<RequestedPosition>),
    Fetch,
}

/// A consumer of partitions of one topic. Delivered records are recorded in the history.
pub struct Consumer {
    /// The library whose reactions to errors apply.
    pub library: ClientLibrary,
    pub(super) config: ConsumerConfig,
    pub(super) cluster: ClusterClient<RequestTag>,
    pub(super) topic: Arc<str>,
    pub(super) positions: VecMap<i32, Position>,
    /// Partitions whose state changed and whose next request must be re-evaluated.
    pub(super) changed: VecSet<i32>,
    /// The times at which partitions leave backoff.
    pub(super) retries: VecSet<(Instant, i32)>,
    /// Partitions with fetched but undelivered records, once for each fetch, in fetch order.
    pub(super) fetched: VecDeque<i32>,
    /// Whether records are delivered only on poll instead of on arrival.
    pub(super) is_polled: bool,
    defers_positions: bool,
    /// The partitions whose position waits until `defers_positions` is cleared.
    deferred: VecSet<i32>,
    /// The fetch state for each node.
    pub(super) fetch_states: VecMap<NodeId, NodeFetchState>,
    pub(super) retry: Backoff,
    pub(super) rng: ChaCha8Rng,
    pub(super) corrupt_responses: u64,
    /// The first exception that Java's `poll` would have thrown for a fetched partition.
    pub(super) exception: Option<ClientError>,
    pub(super) defects: DefectSet,
    pub(super) assigned: Option<Vec<i32>>,
    /// The highest lag after a poll since the metrics were last sampled.
    pub fetch_lag: crate::world::FetchLag,
    topic_id: Option<TopicId>,
    /// The version of the metadata that all positions reflect. `None` makes the next step apply the metadata, if there
    /// is any.
    pub(super) applied_metadata: Option<NonZeroU64>,
    now: Instant,
}

impl Consumer {
    /// Creates a consumer that connects through `bootstrap` and reads `partitions` of `topic` (`None`: all).
    /// `name` is its default `client.id`.
    pub fn new(
        config: ConsumerConfig,
        name: &str,
        bootstrap: &[Address],
        topic: Arc<str>,
        partitions: Option<Vec<i32>>,
        seed: u64,
    ) -> Self {
        let retry = config.retry();
        let settings = ClusterSettings::of_consumer(&config, name);
        let mut cluster = ClusterClient::new(settings, bootstrap, seed);
        cluster.allow_topic_creation(config.allow_auto_create_topics);
        cluster.report_bootstrap(config.bootstrap_servers.is_some());
        cluster.add_topic(&topic);
        Consumer {
            library: ClientLibrary::Java,
            config,
            cluster,
            topic,
            positions: VecMap::new(),
            changed: VecSet::new(),
            retries: VecSet::new(),
            fetched: VecDeque::new(),
            is_polled: false,
            defers_positions: false,
            deferred: VecSet::new(),
            fetch_lag: None,
            fetch_states: VecMap::new(),
            retry,
            rng: Seed(seed).stream("consumer/retry"),
            corrupt_responses: 0,
            exception: None,
            defects: DefectSet::none(),
            assigned: partitions,
            topic_id: None,
            applied_metadata: None,
            now: Instant::ZERO,
        }
    }

    /// Sets the first connection id, for a program with several clients. Call it before the first step.
    pub fn set_first_connection_id(&mut self, first: u64) {
        self.cluster.set_first_connection_id(first);
    }

    /// Sets the phases of its timers, and the orders that Kafka leaves open.
    pub fn set_timing(&mut self, timing: ProcessTiming) {
        self.cluster.set_timing(timing);
    }

    /// Enables the given injected bugs. Call it before the first step.
    pub fn enable_defects(&mut self, defects: &DefectSet) {
        self.cluster.enable_defects(defects);
        self.defects = defects.clone();
    }

    /// Returns the topic's partition count, if known.
    pub fn partition_count(&self) -> Option<i32> {
        self.cluster.metadata().topic(&self.topic).map(|topic| topic.partitions.len() as i32)
    }

    /// Returns the next offset to deliver from a partition, if it has a position.
    pub fn position(&self, partition: i32) -> Option<Offset> {
        let position = self.positions.get(&partition)?;
        if !matches!(position.stage, Stage::Fetch | Stage::Validate) {
            return None;
        }
        Some(position.offset)
    }

    /// Returns the number of Fetch responses that contained corrupt data.
    pub fn corrupt_responses(&self) -> u64 {
        self.corrupt_responses
    }

    /// Stops sending Metadata requests; another component [supplies](Consumer::update_metadata) the
    /// responses. Call it before the first step.
    pub fn use_external_metadata(&mut self) {
        self.cluster.use_external_metadata();
    }

    /// Applies a Metadata response that another component received.
    pub fn update_metadata(&mut self, response: &MetadataResponse, now: Instant, out: &mut Outputs) {
        self.cluster.update_metadata(response, now, out);
    }

    /// Discards the known brokers, because the component that supplies the metadata has done so.
    pub fn forget_brokers(&mut self) {
        self.cluster.forget_brokers();
    }

    /// Returns the id of the consumed topic, if known.
    pub fn topic_id(&self) -> Option<TopicId> {
        self.cluster.metadata().topic(&self.topic).map(|topic| topic.topic_id)
    }

    /// Returns whether a metadata refresh is needed, and clears that flag.
    pub fn take_update_request(&mut self) -> bool {
        self.cluster.take_update_request()
    }

    /// Handles one input, then sends any requests that are due.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        for response in self.cluster.step(now, input, out) {
            match response.tag {
                RequestTag::ListOffsets(requested) => {
                    self.on_list_offsets_response(&requested, response.result, now, out)
                }
                RequestTag::OffsetForLeaderEpoch(requested) => {
                    self.on_epoch_end_offsets_response(&requested, response.result, now, out)
                }
                RequestTag::Fetch => self.on_fetch_response(response.node, response.result, now, out),
            }
        }
        self.pump(now, out);
    }

    /// Sends any requests that are due. The cost is proportional to the changed partitions, not to the
    /// assignment.
    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        self.apply_metadata();
        while let Some(&(at, number)) = self.retries.first()
            && at <= now
        {
            self.retries.pop_first();
            self.changed.insert(number);
        }
        let mut by_leader: VecMap<NodeId, Vec<i32>> = VecMap::new();
        for number in std::mem::take(&mut self.changed) {
            let Some(position) = self.positions.get(&number) else { continue };
            let is_due = position.is_due(now);
            let stage = position.stage;
            let is_fetched = is_due && stage == Stage::Fetch && !position.is_paused;
            let leader = self.cluster.metadata().leader(&self.topic_partition(number)).map(|(node, _)| node);
            let source = if is_fetched { leader } else { None };
            let source = source.map(|leader| self.select_read_replica(number, leader, now));
            self.fetch_from(number, source);
            match leader {
                Some(node) if is_due && stage != Stage::Fetch => {
                    by_leader.entry(node).or_default().push(number);
                }
                None if is_due => {
                    self.changed.insert(number);
                    self.cluster.request_update();
                }
                _ => {}
            }
        }
        for (node, numbers) in by_leader {
            if self.defers_positions {
                self.defer(numbers, out);
            } else if self.cluster.ready(node, now, out) {
                self.send_list_offsets(node, &numbers, now, out);
                self.send_offset_for_leader_epoch(node, &numbers, now, out);
            } else {
                self.changed.extend(numbers);
            }
        }
        if !self.is_polled || self.library.is_librdkafka() {
            self.send_fetches(now, out);
        }
        self.await_fetches(false, out);
        self.cluster.refresh(now, out);
    }

    /// Returns whether the consumer knows these leaders of its partitions.
    pub fn follows(&self, leaders: &Leaders) -> bool {
        self.positions.keys().all(|number| {
            let partition = self.topic_partition(*number);
            self.cluster.metadata().leader(&partition).map(|(node, _)| node)
                == leaders.get(&partition).copied()
        })
    }

    /// Puts off the requests for the positions of these partitions.
    fn defer(&mut self, numbers: Vec<i32>, out: &mut Outputs) {
        for number in numbers {
            if self.deferred.insert(number) {
                out.history.push(HistoryEvent::PositionDeferred { partition: self.topic_partition(number) });
            }
        }
    }

    /// Returns whether positions wait to be reset or validated.
    pub fn defers_positions(&self) -> bool {
        self.defers_positions
    }

    /// Sets whether positions wait to be reset or validated. A partition whose leader changes is not read meanwhile.
    pub fn defer_positions(&mut self, is_deferred: bool) {
        self.defers_positions = is_deferred;
        self.changed.extend(std::mem::take(&mut self.deferred));
    }

    pub(super) fn topic_partition(&self, number: i32) -> TopicPartition {
        TopicPartition::new(self.topic.clone(), number)
    }

    /// Returns the version of the client's metadata, or `None` before its first update.
    fn metadata_version(&self) -> Option<NonZeroU64> {
        NonZeroU64::new(self.cluster.metadata().version())
    }

    /// If metadata has changed, assigns newly known partitions and checks for leader changes.
    fn apply_metadata(&mut self) {
        let version = self.metadata_version();
        if version == self.applied_metadata {
            return;
        }
        self.applied_metadata = version;
        let Some(topic) = self.cluster.metadata().topic(&self.topic) else { return };
        if self.topic_id.replace(topic.topic_id).is_some_and(|before| before != topic.topic_id) {
            // As in the Java consumer, positions are kept whether or not they are in range in the re-created
            // topic (KAFKA-12257), and fetched records are still delivered. Only the end offsets are reset.
            for position in self.positions.values_mut() {
                position.caught_up_at = None;
                position.end = -1;
            }
        }
        // Iterate over the assignment: a member of a large group reads only a few of the partitions.
        let numbers: VecSet<i32> = match &self.assigned {
            Some(assigned) => assigned.iter().copied().collect(),
            None => topic.partitions.keys().copied().collect(),
        };
        for number in &numbers {
            if !topic.partitions.contains_key(number) {
                continue;
            }
            let partition = TopicPartition::new(self.topic.clone(), *number);
            let stage = self.initial_stage();
            let position = self.positions.entry(*number).or_insert_with(|| Position::new(stage));
            if let Some(leader) = self.cluster.metadata().leader(&partition) {
                position.on_leader(leader);
            }
            self.changed.insert(*number);
        }
    }

    /// Returns the position and known leader of each partition in `numbers` whose stage matches.
    pub(super) fn positions_to_request(
        &self,
        numbers: &[i32],
        is_in_stage: impl Fn(Stage) -> bool,
    ) -> Vec<RequestedPosition> {
        let positions_to_request = numbers.iter().filter_map(|number| {
            let position = self.positions.get(number).filter(|position| is_in_stage(position.stage))?;
            let leader = self.cluster.metadata().leader(&self.topic_partition(*number))?;
            Some(RequestedPosition { partition: *number, offset: position.fetch_offset(), leader })
        });
        positions_to_request.collect()
    }

    fn mark_in_flight(&mut self, requested: &[RequestedPosition]) {
        for asked in requested {
            if let Some(position) = self.positions.get_mut(&asked.partition) {
                position.is_in_flight = true;
            }
        }
    }

    fn topic_name(&self) -> TopicName {
        TopicName::from(StrBytes::from_string(self.topic.to_string()))
    }

    /// Returns whether a partition's position is out of range, and changes only if it is below the log start offset.
    pub(super) fn keeps_position(&self, number: i32) -> bool {
        let stage = self.positions.get(&number).map(|position| position.stage);
        self.library.behaviour().waits_beyond_log_end && stage == Some(Stage::Reset(PositionReason::Reset))
    }

    fn send_list_offsets(&mut self, node: NodeId, numbers: &[i32], now: Instant, out: &mut Outputs) {
        let requested = self.positions_to_request(numbers, |stage| matches!(stage, Stage::Reset(_)));
        if requested.is_empty() {
            return;
        }
        let timestamp = |asked: &RequestedPosition| {
            if self.keeps_position(asked.partition) {
                EARLIEST
            } else {
                match self.config.auto_offset_reset {
                    OffsetReset::ByDuration(age) if !self.positions[&asked.partition].is_all_too_old => {
                        (now.as_unix_ms() - age.as_millis() as i64).max(0)
                    }
                    OffsetReset::ByDuration(_) | OffsetReset::Latest => LATEST,
                    OffsetReset::Earliest | OffsetReset::None => EARLIEST,
                }
            }
        };
        let partitions = requested.iter().map(|asked| {
            ListOffsetsPartition::default()
                .with_partition_index(asked.partition)
                .with_current_leader_epoch(asked.leader.1)
                .with_timestamp(timestamp(asked))
        });
        let topic =
            ListOffsetsTopic::default().with_name(self.topic_name()).with_partitions(partitions.collect());
        let request = ListOffsetsRequest::default()
            .with_replica_id(CONSUMER)
            .with_isolation_level(i8::from(self.config.is_read_committed))
            .with_timeout_ms(millis(self.config.request_timeout))
            .with_topics(vec![topic]);
        self.mark_in_flight(&requested);
        self.cluster.send(node, request, RequestTag::ListOffsets(requested), now, out);
    }

    fn send_offset_for_leader_epoch(
        &mut self,
        node: NodeId,
        numbers: &[i32],
        now: Instant,
        out: &mut Outputs,
    ) {
        let requested = self.positions_to_request(numbers, |stage| stage == Stage::Validate);
        if requested.is_empty() {
            return;
        }
        let partitions = requested.iter().map(|asked| {
            OffsetForLeaderPartition::default()
                .with_partition(asked.partition)
                .with_current_leader_epoch(asked.leader.1)
                .with_leader_epoch(self.positions.get(&asked.partition).map_or(-1, Position::fetch_epoch))
        });
        let topic = OffsetForLeaderTopic::default()
            .with_topic(self.topic_name())
            .with_partitions(partitions.collect());
        let request =
            OffsetForLeaderEpochRequest::default().with_replica_id(CONSUMER).with_topics(vec![topic]);
        self.mark_in_flight(&requested);
        self.cluster.send(node, request, RequestTag::OffsetForLeaderEpoch(requested), now, out);
    }

    /// Returns whether a step or a poll does nothing until a response arrives or the next deadline is reached.
    pub fn is_waiting(&self) -> bool {
        let metadata = self.cluster.metadata();
        let has_applied_metadata =
            self.applied_metadata == self.metadata_version() && !metadata.needs_update();
        let has_result = !self.fetched.is_empty() || self.exception.is_some() || self.lacks_offset();
        has_applied_metadata
            && !has_result
            && self.changed.is_empty()
            && self.fetch_states.values().all(NodeFetchState::is_waiting)
    }

    /// Returns when the consumer next needs `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        let retry = self.retries.first().map(|(at, _)| *at).filter(|at| *at > self.now);
        earliest(retry, self.cluster.next_deadline())
    }

    /// Lists the fetches in flight. The choice of a preferred read replica is renewed by a fetch, so it prevents
    /// skipping. So does a fetch that would not be repeated: it must return on time, or it would receive records
    /// that are written much later. `is_processing`: the application is not polling.
    pub fn idle_timers(&mut self, is_processing: bool, idle: &mut IdleTimers) {
        idle.prevent_if(self.has_last_fetch(is_processing));
        idle.prevent_if(self.positions.values().any(|position| position.preferred.is_some()));
        self.cluster.idle_timers(None, idle);
    }
}

impl ClusterSettings {
    /// Returns the connection and metadata settings for a consumer with this name.
    pub fn of_consumer(config: &ConsumerConfig, name: &str) -> ClusterSettings {
        ClusterSettings {
            network: NetworkSettings {
                client_id: config.client_id_of(name),
                request_timeout: config.response_timeout(),
                reconnect: config.reconnect(),
                setup_timeouts: (config.setup_timeout, config.setup_timeout_max),
                max_in_flight: MAX_IN_FLIGHT,
                is_librdkafka: config.socket_timeout.is_some(),
            },
            retry: config.retry(),
            metadata_max_age: config.metadata_max_age,
            rebootstrap: config.rebootstrap(),
            disconnect_fails_refresh: false,
        }
    }
}

pub(super) fn millis(duration: broker::time::Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

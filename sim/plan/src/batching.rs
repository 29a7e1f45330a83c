//! Which of a plan's records may travel in large batches under steady load, and for how long they are collected.
//!
//! Differs from Kafka: records that were batched under steady load have fewer batch headers. Their logs are
//! smaller, so log recovery and the replication of a whole log take less time.

use std::sync::Arc;

use broker::MAX_DIRTY_TIME;
use broker::collections::{VecMap, VecSet};
use broker::time::Duration;
use scenarios::model::{
    CrashMode, DiskMode, Distribution, FaultAction, Keys, Operation, Processing, RollingMode,
};

use crate::config::Acks;
use crate::{HostId, Plan, PlannedConsumer, PlannedMember, PlannedProducer, PlannedTopic, usual_range};

/// The times for which producers may collect their records. The longest one that fits is used.
const INTERVALS: [Duration; 4] =
    [Duration::from_secs(30), Duration::from_secs(10), Duration::from_secs(3), Duration::from_secs(1)];
const TRANSFER_TIME: Duration = Batching::TRANSFER_TIME;
/// The most round trips that the collected records may take.
const MAX_ROUNDS: u64 = 8;
/// The messages of one round trip: a Produce request, its replication, and the response.
const MESSAGES_PER_ROUND: u64 = 4;
/// The longest `linger.ms`. Records that wait longer would be mistaken for those that wait for an outage.
const MAX_LINGER: Duration = Duration::from_millis(500);
/// The number of equally likely keys for each partition from which none gets twice its share of the records.
const KEYS_PER_PARTITION: u32 = 20;
/// The lowest total rate that is worth batching, in records per minute.
const MIN_RECORDS_PER_MINUTE: u64 = 300;
/// An upper bound on the size of a generated record without its value, and on that of one field of a JSON value.
const RECORD_OVERHEAD: u64 = 64;

/// How the records of one load are batched: those of a topic, or of several that share a group. Source: ours.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batching {
    /// The topics.
    pub topics: Vec<Arc<str>>,
    /// The hosts that write to them.
    pub producers: Vec<HostId>,
    /// The hosts that read them.
    pub readers: Vec<HostId>,
    /// The time for which producers collect their records.
    pub interval: Duration,
    /// The time in which records are sent and their offsets are committed, apart from transfers. Batching also begins only this long after
    /// the last change, so that the lag of a whole commit interval is measured, and every member has sent a heartbeat.
    pub commit_time: Duration,
}

impl Batching {
    /// The time allowed for writing and fetching the collected records, and again for processing them. Both together are
    /// below the second from which a wait counts as an outage.
    pub const TRANSFER_TIME: Duration = Duration::from_millis(450);

    /// Returns the batching of each load of a plan, unless it could change an answer or would save nothing.
    pub fn of(plan: &Plan) -> Vec<Batching> {
        if !allows_batching(plan) {
            return Vec::new();
        }
        let round_us = round_trip_us(plan);
        loads(plan).iter().filter_map(|load| load.batching(plan, round_us)).collect()
    }

    /// Returns for how long a later fault can find the records of a batch in the page cache.
    ///
    /// `may_fire` tells whether the fault with an index in [`Plan::faults`] can still be injected.
    pub fn sync_time(plan: &Plan, may_fire: impl Fn(usize) -> bool) -> Duration {
        let mut faults = plan.faults.iter().enumerate();
        let loses_data = faults.any(|(index, fault)| loses_unsynced_data(&fault.action) && may_fire(index));
        if loses_data { MAX_DIRTY_TIME } else { Duration::ZERO }
    }
}

/// Topics that no group connects with any other, and their clients.
#[derive(Debug, Default)]
struct Load<'a> {
    topics: Vec<&'a PlannedTopic>,
    producers: Vec<&'a PlannedProducer>,
    consumers: Vec<&'a PlannedConsumer>,
    members: Vec<&'a PlannedMember>,
}

/// Divides the topics and clients of a plan into loads.
fn loads(plan: &Plan) -> Vec<Load<'_>> {
    let mut numbers: VecMap<&str, usize> =
        plan.topics.iter().map(|topic| topic.name.as_str()).zip(0..).collect();
    let mut of_groups = VecMap::<&str, VecSet<&str>>::new();
    for member in &plan.members {
        of_groups.entry(&member.group).or_default().extend(member.topics.iter().map(String::as_str));
    }
    for topics in of_groups.values().filter(|topics| topics.len() > 1) {
        let joined: VecSet<usize> = topics.iter().filter_map(|topic| numbers.get(topic).copied()).collect();
        for number in numbers.values_mut().filter(|number| joined.contains(number)) {
            *number = joined.first().copied().unwrap_or(*number);
        }
    }
    let mut loads = VecMap::<Option<usize>, Load<'_>>::new();
    let number = |topic: &String| numbers.get(topic.as_str()).copied();
    for topic in &plan.topics {
        loads.entry(number(&topic.name)).or_default().topics.push(topic);
    }
    for producer in &plan.producers {
        loads.entry(number(&producer.topic)).or_default().producers.push(producer);
    }
    for consumer in &plan.consumers {
        loads.entry(number(&consumer.topic)).or_default().consumers.push(consumer);
    }
    for member in &plan.members {
        loads.entry(member.topics.iter().find_map(number)).or_default().members.push(member);
    }
    loads.into_values().filter(|load| !load.topics.is_empty()).collect()
}

impl Load<'_> {
    /// Returns its batching; `None` if anything in it depends on single records.
    fn batching(&self, plan: &Plan, round_us: u64) -> Option<Batching> {
        let is_plain = self.producers.iter().all(|producer| is_plain_producer(producer))
            && self.members.iter().all(|member| is_plain_member(member))
            && self.topics.iter().all(|topic| keeps_one_segment(plan, self, topic));
        let linger = self
            .producers
            .iter()
            .map(|producer| producer.config.typed().linger)
            .max()
            .filter(|_| is_plain)?;
        let interval = INTERVALS.into_iter().find(|interval| fits(plan, self, *interval, round_us))?;
        let periods = self.members.iter().flat_map(|member| {
            let config = &member.config.typed().consumer;
            let of_broker = plan.first_broker_config().group_consumer_heartbeat_interval;
            [config.auto_commit_interval, config.heartbeat_interval, of_broker]
        });
        let consumers = self.consumers.iter().map(|consumer| consumer.host);
        Some(Batching {
            topics: self.topics.iter().map(|topic| topic.name.as_str().into()).collect(),
            producers: self.producers.iter().map(|producer| producer.host).collect(),
            readers: consumers.chain(self.members.iter().map(|member| member.host)).collect(),
            interval,
            commit_time: periods.max().unwrap_or_default().saturating_add(linger),
        })
    }
}

impl PlannedProducer {
    /// Returns the most records that the producer sends in this time.
    pub fn records_in(&self, time: Duration) -> u64 {
        (time.as_micros() as u64).div_ceil(self.interval_us.max(1))
    }

    /// Returns an upper bound on the size of those records.
    fn bytes_in(&self, time: Duration) -> u64 {
        let fields = self.values.as_ref().map_or(0, |fields| fields.len() as u64);
        self.records_in(time).saturating_mul(u64::from(self.value_bytes.max) + (1 + fields) * RECORD_OVERHEAD)
    }

    /// Returns an upper bound on the part of that size that belongs to one partition of the producer's topic.
    fn partition_bytes_in(&self, time: Duration, topic: &PlannedTopic) -> u64 {
        let is_spread = matches!(self.keys, Keys::Uniform { n } if n / KEYS_PER_PARTITION >= topic.partitions)
            && !self.config.typed().partitioner_ignore_keys;
        self.bytes_in(time) / if is_spread { u64::from(topic.partitions / 2).max(1) } else { 1 }
    }
}

/// Returns whether a plan has enough records for batching to save time, and nothing in its cluster or faults depends on single
/// records.
fn allows_batching(plan: &Plan) -> bool {
    let per_minute = plan.producers.iter().map(|producer| producer.records_in(Duration::from_secs(60)));
    let is_busy = per_minute.fold(0, u64::saturating_add) >= MIN_RECORDS_PER_MINUTE;
    is_busy
        && plan.expect.max_lag.is_none()
        && !plan.has_tiered_storage()
        && plan.keeps_idle_clients()
        && plan.faults.iter().all(|fault| ignores_sizes(&fault.action))
}

/// Returns whether a producer sends at a fixed rate, outside of transactions, and waits long enough for its responses.
fn is_plain_producer(producer: &PlannedProducer) -> bool {
    let config = producer.config.typed();
    let has_plain_records = producer.transactions.is_none() && producer.timestamps.is_none();
    let timeout = config.request_timeout.min(config.delivery_timeout);
    let awaits_responses = config.acks != Acks::None && timeout >= config.linger + TRANSFER_TIME * 4;
    producer.interval_us > 0 && has_plain_records && config.linger <= MAX_LINGER && awaits_responses
}

/// Returns whether a member only reads, and processes each poll before the next without failures.
fn is_plain_member(member: &PlannedMember) -> bool {
    let is_plain = |work: &Processing| {
        let plain = Processing::taking(work.time.clone());
        *work
            == Processing { per_record: work.per_record, on_commit_failure: work.on_commit_failure, ..plain }
    };
    member.number().is_none() && member.processing.as_ref().is_none_or(is_plain)
}

/// Returns whether no segment of a topic is rolled or deleted in the run. Nothing is compacted then either.
fn keeps_one_segment(plan: &Plan, load: &Load<'_>, topic: &PlannedTopic) -> bool {
    let config = plan.topic_config(topic);
    let length = Duration::from_micros(plan.time_limit_us);
    let producers = load.producers.iter().filter(|producer| producer.topic == topic.name);
    let bytes =
        producers.map(|producer| producer.partition_bytes_in(length, topic)).fold(0, u64::saturating_add);
    let is_within = |amount: u64, limit: i64| u64::try_from(limit).ok().is_none_or(|limit| amount <= limit);
    let times = [
        config.retention_ms,
        config.segment_ms,
        config.max_compaction_lag_ms,
        config.timestamp_before_max_ms,
    ];
    let sizes = [config.retention_bytes, config.segment_bytes.into()];
    times.into_iter().all(|limit| is_within(length.as_millis() as u64, limit))
        && sizes.into_iter().all(|limit| is_within(bytes, limit))
}

impl Plan {
    /// Returns whether a client keeps its connections and its producer id between two batches.
    pub fn keeps_idle_clients(&self) -> bool {
        let is_short = |ms: &String| ms.parse().is_ok_and(|ms| Duration::from_millis(ms) < INTERVALS[0] * 2);
        let limits = ["connections.max.idle.ms", "producer.id.expiration.ms"];
        self.infrastructure.network.idle.is_none()
            && !self
                .hosts
                .iter()
                .any(|host| limits.iter().any(|name| host.config.get(*name).is_some_and(is_short)))
    }
}

/// Returns whether the effect of a fault is independent of the sizes of batches and logs.
fn ignores_sizes(action: &FaultAction) -> bool {
    use FaultAction::*;
    match action {
        Crash { .. } | Restart { .. } | Shutdown { .. } | RollingRestart { .. } | Pause { .. } => true,
        Partition { .. } | Reset { .. } | HalfOpen { .. } | Hold { .. } | Drop { .. } | Error(_) => true,
        MetadataLag { .. } | Fence { .. } | ExpireSession { .. } | Expire(_) | Heal { .. } => true,
        Link { bandwidth, .. } => bandwidth.is_none(),
        Disk(fault) => {
            use DiskMode::*;
            matches!(fault.mode, Slow | SlowSync | Stall | Error | Lost | Wipe)
        }
        Operate { operation, .. } => matches!(
            operation,
            Operation::Elect { .. }
                | Operation::MoveLeader { .. }
                | Operation::Reassign { throttle: None, .. }
                | Operation::UpdateFeature { .. }
                | Operation::Finalize { .. }
        ),
        _ => false,
    }
}

fn loses_unsynced_data(action: &FaultAction) -> bool {
    matches!(
        action,
        FaultAction::Crash { mode: CrashMode::Power, .. }
            | FaultAction::RollingRestart { mode: RollingMode::Power, .. }
            | FaultAction::Disk(_)
    )
}

/// Returns the time of a round trip on the slowest link, in microseconds. The rare outliers of a log-normal latency
/// do not add up over several.
fn round_trip_us(plan: &Plan) -> u64 {
    let of_links = plan.infrastructure.network.links.iter().filter_map(|link| link.latency.as_ref());
    let highest = |latency: &Distribution| match latency {
        Distribution::LogNormal { p99, .. } => p99.0,
        _ => usual_range(latency).1,
    };
    of_links
        .chain([&plan.infrastructure.network.latency])
        .map(highest)
        .fold(0, u64::max)
        .saturating_mul(MESSAGES_PER_ROUND)
}

/// Returns whether the records of an interval are written, fetched and processed in time, even if one member gets all.
/// `round_us` is the [time of a round trip](round_trip_us).
fn fits(plan: &Plan, load: &Load<'_>, interval: Duration, round_us: u64) -> bool {
    let rounds = (TRANSFER_TIME.as_micros() as u64 / round_us.max(1)).min(MAX_ROUNDS);
    let of_members = load.members.iter().map(|member| &member.config.typed().consumer);
    let fetch_limits = of_members
        .chain(load.consumers.iter().map(|consumer| consumer.config.typed()))
        .map(|config| config.max_partition_fetch_bytes.min(config.fetch_max_bytes));
    let fetch_bytes =
        fetch_limits.fold(plan.first_broker_config().replica_fetch_max_bytes.unsigned_abs(), u32::min);
    let is_written = |producer: &&PlannedProducer| {
        let Some(topic) = load.topics.iter().find(|topic| topic.name == producer.topic) else { return false };
        let config = producer.config.typed();
        let batch_bytes = u64::from(config.batch_size);
        let bytes = producer.bytes_in(interval);
        let in_flight = u64::from(config.max_in_flight_requests_per_connection.min(5));
        let is_batch_accepted =
            config.batch_size <= plan.topic_config(topic).max_message_bytes.unsigned_abs();
        let is_sent_in_time =
            || producer.partition_bytes_in(interval, topic) <= rounds * in_flight * batch_bytes;
        let is_fetched_in_time = bytes <= rounds * u64::from(fetch_bytes);
        let fits_buffer = || 2 * bytes + batch_bytes * u64::from(topic.partitions) <= config.buffer_memory;
        let fits_queue = || {
            config.queue_max_messages == 0
                || 2 * producer.records_in(interval) <= config.queue_max_messages.into()
        };
        is_batch_accepted && is_sent_in_time() && is_fetched_in_time && fits_buffer() && fits_queue()
    };
    let is_processed = |member: &&PlannedMember| {
        let producers = load.producers.iter().filter(|producer| member.topics.contains(&producer.topic));
        let records: u64 = producers.map(|producer| producer.records_in(interval)).sum();
        let config = &member.config.typed().consumer;
        let polls = MAX_ROUNDS + records / u64::from(config.max_poll_records);
        let poll_us =
            member.processing_us(0).saturating_add(if config.enable_auto_commit { 0 } else { round_us });
        let time_us = poll_us.saturating_mul(polls).saturating_add(member.processing_us(records));
        Duration::from_micros(time_us) <= TRANSFER_TIME
    };
    load.producers.iter().all(is_written) && load.members.iter().all(is_processed)
}

//! Detects effects on applications that are neither anomalies nor outages.

use std::sync::Arc;

use broker::collections::{VecMap, sort_by_key};
use broker::io::DiskError;
use broker::time::{Duration, Instant};
use broker::trace::{Observation, TransactionState};
use broker::wire::{ClientError, ErrorCode};
use checks::Measurements;
use checks::invariants::stream::{committed_records, partitions};
use checks::measure::micros;
use plan::history::{HistoryEvent, StreamEvent};
use plan::trace::{EventData, HostState, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, KeyHash};
use reports::model::{Notice, NoticeKind};
use reports::render::counted;
use reports::time::seconds;
use state::commit_times::CommitTimes;
use state::{EndOfRun, Model, StreamSpec};
use streams::Topic;

use super::compacted_records::CompactedRecords;
use super::deleted_records::DeletedRecords;
use super::undone_deletions::UndoneDeletions;
use super::{add_once, notice, retention};

/// The collector of a run's notices.
#[derive(Debug, Clone, Default)]
pub struct NoticeMeter {
    found: Vec<Notice>,
    /// Whether a node has run out of disk space.
    is_disk_full: bool,
    deleted_records: DeletedRecords,
    undone_deletions: UndoneDeletions,
    compacted: CompactedRecords,
    /// The start of each stream instance that has had no active task since.
    idle_since: VecMap<HostId, Instant>,
    /// The running producer of each transaction that has timed out. It can still commit until the abort is written.
    expired: VecMap<Arc<str>, HostId>,
    /// The number of transactions that timed out while their producer ran, by its host.
    timeouts: VecMap<HostId, u64>,
    /// How often a transform replaced its producer, by its host, the error, and the expiry of its id if that applied.
    replacements: VecMap<(HostId, String, Option<Duration>), u64>,
}

impl NoticeMeter {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        self.deleted_records.observe(event, model);
        self.undone_deletions.observe(event, model);
        self.compacted.observe(event, model);
        match (&event.data, event.host) {
            (EventData::World(WorldEvent::Started { .. }), Some(host)) => self.on_start(host, model),
            (EventData::Client(HistoryEvent::Stream(StreamEvent::Opened { .. })), Some(host)) => {
                let since = self.idle_since.remove(&host);
                self.found.extend(since.and_then(|since| idle_instance(host, event.at - since, model)));
            }
            (EventData::Node(Observation::LogDirFailed { reason, .. }), _) => {
                self.is_disk_full |= is_out_of_space(reason)
            }
            (EventData::World(WorldEvent::Stopped { kind: StopKind::Halt { reason } }), _) => {
                self.is_disk_full |= is_out_of_space(&reason.to_string())
            }
            (EventData::Client(HistoryEvent::Blocked { time }), Some(host)) => {
                if let Some(blocked) = blocked_commit(host, *time, model) {
                    add_once(&mut self.found, blocked);
                }
            }
            // A timeout is not fatal, and the outage behind it is reported.
            (EventData::Client(HistoryEvent::ProducerReplaced { error }), Some(host))
                if *error != ClientError::Timeout =>
            {
                let expiry = if *error == ErrorCode::InvalidProducerIdMapping {
                    model.transactional_id_expired(host)
                } else {
                    None
                };
                *self.replacements.entry((host, error.to_string(), expiry)).or_default() += 1;
            }
            (EventData::Node(Observation::TransactionTimedOut { transactional_id }), _) => {
                let mut owners = model.config().producers_with_id(transactional_id);
                if let Some(owner) =
                    owners.find(|producer| model.cluster().state(producer.host) != HostState::Down)
                {
                    self.expired.insert(transactional_id.clone(), owner.host);
                }
            }
            (EventData::Node(Observation::TransactionChanged { transactional_id, state, .. }), _) => {
                if let Some(host) = self.expired.remove(transactional_id)
                    && *state == TransactionState::PrepareAbort
                {
                    *self.timeouts.entry(host).or_default() += 1;
                }
            }
            _ => {}
        }
    }

    fn on_start(&mut self, host: HostId, model: &Model) {
        let Some(group) = model.config().group_of(host) else { return };
        if model.config().streams.contains_key(group) {
            self.idle_since.insert(host, model.now());
        }
    }

    /// Ends the run and adds the notices, sorted by kind, to the other measurements.
    pub fn finish(mut self, measured: &mut Measurements, times: &CommitTimes, end: &EndOfRun, model: &Model) {
        let config = model.config();
        self.found.extend(self.deleted_records.finish(times, model));
        self.found.extend(self.undone_deletions.finish());
        self.found.extend(self.compacted.finish());
        for (name, spec) in &config.streams {
            self.found.extend(misaligned_join(name, spec, model));
            self.found.extend(unmatched_records(name, spec, end, model));
            self.found.extend(cached_results(name, spec, model));
        }
        self.found.extend(self.timeouts.iter().filter_map(|(host, count)| timed_out(*host, *count, model)));
        for topic in &config.plan.topics {
            self.found.extend(retention::of_topic(&topic.name, self.is_disk_full, times, model));
        }
        self.found.extend(self.replacements.iter().map(|(key, count)| replaced_producer(key, *count, model)));
        sort_by_key(&mut self.found, |notice| notice.kind as u8);
        measured.notices.extend(self.found);
    }
}

/// Returns the notice for a transactional `[[producer]]` of Java that was blocked for clearly longer than `send` can be.
fn blocked_commit(host: HostId, time: Duration, model: &Model) -> Option<Notice> {
    let limits = &model
        .config()
        .producers
        .iter()
        .find(|producer| producer.host == host && producer.transactions.is_some())?
        .limits;
    let has_waited =
        limits.library.is_java() && time > limits.max_block.saturating_add(Duration::from_secs(1));
    if !has_waited {
        return None;
    }
    let description =
        format!("{} waited {} for a transaction to end", model.name(host), seconds(micros(time)));
    let detail = format!(
        "commitTransaction() throws a TimeoutException after max.block.ms={}; the simulated application calls it \
         again, and yours must too, because it can no longer abort",
        limits.max_block.as_millis()
    );
    Some(notice(NoticeKind::BlockedCommit, description, detail))
}

fn is_out_of_space(reason: &str) -> bool {
    reason.contains(&DiskError::Full.to_string())
}

/// Returns the notice for a transform that has created a new producer `count` times after one fatal error.
fn replaced_producer(
    (host, error, expiry): &(HostId, String, Option<Duration>),
    count: u64,
    model: &Model,
) -> Notice {
    let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
    let reason = expiry
        .map(|time| format!("it had been idle for transactional.id.expiration.ms={}; ", time.as_millis()));
    let description = format!("the producer of {} had the fatal error {error} {times}", model.name(*host));
    let advice = "the simulated application creates a new producer, and yours must too, or else it stops";
    notice(NoticeKind::ProducerReplaced, description, reason.unwrap_or_default() + advice)
}

/// Returns the notice for a stream instance that gets its first active task `idle` after its start.
fn idle_instance(host: HostId, idle: Duration, model: &Model) -> Option<Notice> {
    let config = model.config();
    let name = model.config().group_of(host)?;
    let interval = config.streams[name].probing_interval;
    let group = &config.groups[name];
    let has_waited = group.has_classic_members && (interval..interval + interval / 4).contains(&idle);
    if !has_waited {
        return None;
    }
    Some(Notice {
        kind: NoticeKind::IdleInstance,
        duration_us: Some(micros(idle)),
        description: format!("{} had no active task for {}", model.name(host), seconds(micros(idle))),
        detail: "a task moves to a warmed-up instance only at a probing rebalance".to_owned(),
    })
}

/// Returns the notice for a join whose two inputs have the same key in different partitions. Kafka Streams checks only
/// that their partition counts are equal.
fn misaligned_join(name: &str, spec: &StreamSpec, model: &Model) -> Option<Notice> {
    let hash = |topic: &Topic| {
        let mut producers = model.config().producers.iter().filter(|producer| producer.topic == *topic.name);
        producers.find_map(|producer| producer.key_hash).or(topic.is_written.then_some(KeyHash::Murmur2))
    };
    spec.topology.copartitioned.iter().find_map(|pair| {
        let [left, right] = pair.map(|topic| &spec.topology.topics[topic]);
        let (own, others) = hash(left).zip(hash(right)).filter(|(own, others)| own != others)?;
        if model.partition_count(&left.name) <= 1 {
            return None;
        }
        let detail =
            format!("{} is partitioned by {} and {} by {}", left.name, own.name(), right.name, others.name());
        Some(notice(NoticeKind::MisalignedJoin, format!("the join in {name} cannot match most keys"), detail))
    })
}

/// Returns the notice for an inner join of a stream with a table that has no result for a tenth of the records. Only
/// queries that otherwise give one result for each record are counted.
fn unmatched_records(name: &str, spec: &StreamSpec, end: &EndOfRun, model: &Model) -> Option<Notice> {
    let script = &spec.topology.script;
    let count = |topic| {
        partitions(spec, topic, end)
            .map(|partition| committed_records(name, partition, end, model).count())
            .sum()
    };
    let reads_all = model.config().groups[name].skipping_reset_policy.is_none()
        && model.offset_moves().iter().all(|moved| *moved.request.group != *name);
    if end.settle != state::SettleEnd::Settled || !reads_all {
        return None;
    }
    script.queries.iter().find_map(|query| {
        let join = query.joins.first().filter(|join| {
            query.joins.len() == 1 && !join.is_outer[0] && script.relations[join.with].is_table
        })?;
        let is_plain = query.filter.is_none()
            && query.explode.is_empty()
            && query.grouping.is_none()
            && !script.relations[query.from].is_table;
        if !is_plain {
            return None;
        }
        let [input, output]: [usize; 2] = [query.from, query.into].map(count);
        let [stream, table] = [query.from, join.with].map(|topic| &spec.topology.topics[topic].name);
        if input.saturating_sub(output) * 10 <= input {
            return None;
        }
        let description =
            format!("the join in {name} has no result for {} of {input} records of {stream}", input - output);
        let detail = format!("an inner join drops a record whose key is not in {table} yet");
        Some(notice(NoticeKind::UnmatchedRecords, description, detail))
    })
}

/// Returns the notice for an aggregation whose results are read by another application, and emitted only at commits.
fn cached_results(name: &str, spec: &StreamSpec, model: &Model) -> Option<Notice> {
    let config = model.config();
    let streams = &config.plan.members.iter().rfind(|member| member.group == name)?.config.typed().streams;
    let interval = Some(streams.commit_interval)
        .filter(|interval| streams.cache_bytes > 0 && interval.as_secs() >= 5)?;
    let queries = spec.topology.script.queries.iter();
    let aggregations =
        queries.filter(|query| query.grouping.as_ref().is_some_and(|grouping| !grouping.is_final));
    let topic = aggregations.map(|query| &spec.topology.topics[query.into].name).find(|topic| {
        config.has_consumer_of(topic)
            || config.groups.iter().any(|(id, group)| id != name && group.subscribes_to(topic))
    })?;
    let description = format!("{name} updates {topic} only every {}", seconds(micros(interval)));
    Some(notice(NoticeKind::CachedResults, description, "its cache is flushed at each commit"))
}

/// Returns the notice for a running producer of which `count` transactions have timed out.
fn timed_out(host: HostId, count: u64, model: &Model) -> Option<Notice> {
    let producer = model.config().producers.iter().find(|producer| producer.host == host)?;
    let timeout = format!("transaction.timeout.ms={}", producer.transaction_timeout.as_millis());
    let interval = model.config().commit_interval(producer).unwrap_or_default();
    let (kind, reason) = if interval >= producer.transaction_timeout {
        (NoticeKind::CommitsTooLate, format!("it commits only every {} ms", interval.as_millis()))
    } else {
        (NoticeKind::TransactionTimedOut, "the commit was delayed".to_owned())
    };
    let description =
        format!("the coordinator aborted {} of {}", counted(count, "transaction"), model.name(host));
    Some(notice(kind, description, format!("{reason}, and {timeout} passed")))
}

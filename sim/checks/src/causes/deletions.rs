//! Causes for records that are removed from a log: by DeleteRecords (KIP-107), retention, topic deletion or
//! compaction.
//!
//! Retention is evaluated on the sizes and timestamps that the checker saw when the batches were appended,
//! and on the settings of the plan. What a broker reports about its segments is not consulted.

use broker::collections::VecMap;
use broker::ids::{Offset, ProducerId, TopicPartition};
use broker::trace::{MetadataEvent, Observation, RecordKind};
use plan::HostId;
use plan::history::{HistoryEvent, MirrorEvent};
use plan::trace::{EventData, WorldEvent};
use state::{
    ContributingEvent, LogModel, LogStartAdvance, Model, RecordStatus, RecordsDeletion, TopicDeletion,
};

use super::cause::{Carryover, Cause, DeletionTarget, Expiry, RetentionRule, ShareCause};
use super::planned::records_of;
use super::{Observed, Taint, Taints};
use crate::anomaly::Subject;

/// One `DeleteRecords` of an operator.
#[derive(Debug)]
struct DeleteRecordsCall {
    /// The fault's id and the number of its firing.
    firing: (String, u32),
    deletion: RecordsDeletion,
    responsible: ContributingEvent,
    /// By log, the high watermark when the operator got the response; `None` before that.
    high_watermarks_at_response: Option<VecMap<usize, Offset>>,
}

impl DeleteRecordsCall {
    /// Returns the offset up to which this request lets a log be deleted.
    fn limit(&self, index: usize, log: &LogModel) -> Offset {
        let RecordsDeletion { topic, partition, before } = &self.deletion;
        let is_targeted = **topic == *log.id.partition.topic
            && partition.is_none_or(|one| one == log.id.partition.partition);
        let committed = self
            .high_watermarks_at_response
            .as_ref()
            .map_or(log.max_high_watermark, |ends| ends.get(&index).copied().unwrap_or(0));
        if is_targeted { before.map_or(committed, |before| before.min(committed)) } else { 0 }
    }
}

#[derive(Debug, Default)]
pub(super) struct Deletions {
    requests: Vec<DeleteRecordsCall>,
    /// By log, how many of the model's missed markers and stale ranges have been recorded as causes.
    compacted: VecMap<usize, (usize, usize)>,
}

impl Deletions {
    pub(super) fn observe(&mut self, observed: Observed<'_>, taints: &mut Taints) {
        let Observed { event, step, model } = observed;
        match &event.data {
            EventData::World(WorldEvent::FaultFired { id, n, what: description, .. }) => {
                let responsible = || ContributingEvent::fault(event, id, *n, description);
                if let Some(deletion) = model.config().records_deletions.get(id).cloned() {
                    let firing = (id.clone(), *n);
                    self.requests.push(DeleteRecordsCall {
                        firing,
                        deletion,
                        responsible: responsible(),
                        high_watermarks_at_response: None,
                    });
                }
                if let Some(topic) = model.config().partition_additions.get(id) {
                    let cause = Cause::Repartitioned(topic.as_str().into());
                    repartition(topic, &cause, &responsible(), model, taints);
                }
            }
            EventData::Client(HistoryEvent::Mirror(data @ MirrorEvent::PartitionsRequested { copy, .. })) => {
                let request = ContributingEvent::event(event, format!("MirrorMaker {data}"));
                repartition(copy, &Cause::Repartitioned(copy.clone()), &request, model, taints);
            }
            EventData::World(WorldEvent::BatchDamaged { log, batch, is_in_open_segment: false }) => {
                let Some(log) = model.index_of(log) else { return };
                let scope = Subject::Log(log).over(batch.base_offset..batch.last_offset + 1);
                let fault = event.host.and_then(|host| model.fault_at(host, u64::MAX));
                taints.add_for_current_event(
                    Taint::new(Cause::DiskDamaged, scope, event.event).with_responsible(fault),
                );
            }
            EventData::Client(HistoryEvent::Operated { fault, n, .. }) => {
                for request in
                    self.requests.iter_mut().filter(|one| (&one.firing.0, one.firing.1) == (fault, *n))
                {
                    request.high_watermarks_at_response =
                        Some(model.logs().map(|(index, log)| (index, log.max_high_watermark)).collect());
                }
            }
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::TopicCreated { topic, .. },
                ..
            }) if step.is_new_metadata && model.is_auto_created(topic) => {
                let before = model.logs_of(topic).count();
                if model.config().settings.nodes.iter().any(|node| node.num_partitions as usize != before) {
                    let cause = Cause::TopicReplaced(topic.as_str().into(), Carryover::PartitionCount);
                    let created = ContributingEvent::event(event, format!("a client re-creates {topic}"));
                    repartition(topic, &cause, &created, model, taints);
                }
            }
            EventData::Node(data) => self.on_node_event(data, observed, taints),
            _ => {}
        }
        step.topic_deletion.iter().for_each(|topic_deletion| delete_topic(topic_deletion, observed, taints));
    }

    fn on_node_event(&mut self, data: &Observation, observed: Observed<'_>, taints: &mut Taints) {
        let Some(index) = observed.step.log else { return };
        if let Some(deletion) = &observed.step.deletion {
            self.advance_start(index, deletion, observed, taints);
        }
        if let Observation::SegmentCleaned { .. } = data {
            expire_tombstones(index, observed, taints);
        }
        let compacted = &observed.model.log(index).compacted;
        if compacted.missed_markers.is_empty() && compacted.stale.is_empty() {
            return;
        }
        let counts = (compacted.missed_markers.len(), compacted.stale.len());
        let (markers, stale) = self.compacted.insert(index, counts).unwrap_or_default();
        let markers = compacted.missed_markers[markers..]
            .iter()
            .map(|at| (Expiry::Marker, Subject::Transactions(index), at));
        let stale =
            compacted.stale[stale..].iter().map(|at| (Expiry::EpochStart, Subject::Branch(index), at));
        for (expiry, subject, offsets) in markers.chain(stale) {
            let description =
                format!("a follower of {} replicates a compacted log", observed.model.log(index).id);
            let responsible = ContributingEvent::event(observed.event, description);
            taints.add(Taint::caused_by(
                Cause::StateExpired(expiry),
                subject.over(offsets.clone()),
                responsible,
            ));
        }
    }

    /// Records the part of a deletion that a request covers, and the part of the rest that retention covers.
    fn advance_start(
        &self,
        index: usize,
        &LogStartAdvance { from, to, .. }: &LogStartAdvance,
        observed: Observed<'_>,
        taints: &mut Taints,
    ) {
        let Observed { event, model, .. } = observed;
        let log = model.log(index);
        let taint = |cause, from, to| Taint::new(cause, Subject::Log(index).over(from..to), event.event);
        if *log.id.partition.topic == *broker::share::SHARE_STATE_TOPIC {
            // The checks of share groups notice if a needed record is among them.
            taints.add(taint(Cause::ShareGroup(ShareCause::StatePruned), from, to));
            return;
        }
        if model.config().has_external_clients {
            taints.add(taint(Cause::DeletedByRequest(DeletionTarget::External), from, to));
            return;
        }
        let mut next = from;
        if let Some(request) = self.requests.iter().max_by_key(|request| request.limit(index, log)) {
            next = request.limit(index, log).clamp(from, to);
            taints.add(
                taint(Cause::DeletedByRequest(DeletionTarget::Records), from, next)
                    .with_responsible([request.responsible.clone()]),
            );
        }
        let Some(host) = event.host else {
            return;
        };
        for rule in [size_retention_limit, time_retention_limit] {
            let Some((rule, end)) = rule(log, host, next, model) else { continue };
            let description = format!("{} deletes offsets {from}..{to} of {}", model.name(host), log.id);
            taints.add(
                taint(Cause::Retention(rule), next, end.min(to))
                    .with_responsible([ContributingEvent::event(event, description)]),
            );
            next = next.max(end);
        }
    }
}

/// Returns the smallest value of a retention setting that may be in force; `None` if it is off.
fn retention(log: &LogModel, model: &Model, value: fn(&broker::config::TopicConfig) -> i64) -> Option<i64> {
    let configs = model.topic_configs(&log.id.partition.topic);
    let deletes = configs.iter().any(|config| config.cleanup_policy.deletes);
    configs.iter().map(value).filter(|value| deletes && *value >= 0).min()
}

/// Returns the offset up to which a replica can be deleted from `from` on and still hold `retention.bytes`.
fn size_retention_limit(
    log: &LogModel,
    host: HostId,
    from: Offset,
    model: &Model,
) -> Option<(RetentionRule, Offset)> {
    let chain = &log.replica(host)?.chain;
    let retention_bytes = retention(log, model, |config| config.retention_bytes)?;
    let batches = || log.batches(chain, from..chain.end());
    let mut left: i64 = batches().map(|batch| i64::from(batch.bytes)).sum();
    let surplus = batches().take_while(|batch| {
        left -= i64::from(batch.bytes);
        left >= retention_bytes
    });
    Some((RetentionRule::Bytes(retention_bytes), surplus.last()?.end()))
}

/// Returns the offset up to which every batch from `from` on is older than `retention.ms`, or was compacted
/// away.
fn time_retention_limit(
    log: &LogModel,
    host: HostId,
    from: Offset,
    model: &Model,
) -> Option<(RetentionRule, Offset)> {
    let chain = &log.replica(host)?.chain;
    let ms = retention(log, model, |config| config.retention_ms)?;
    let writers = model.config().producers.iter().filter(|one| one.topic == *log.id.partition.topic);
    let spread = writers.map(|one| one.limits.timestamp_spread_ms()).max().unwrap_or(0);
    let old = log.batches(chain, from..chain.end()).take_while(|batch| {
        let kept: i64 =
            log.compacted.retained_ranges(batch.base, batch.end()).map(|(from, to)| to - from).sum();
        // The cleaner may have removed the newest records of the batch.
        let slack = if kept < i64::from(batch.records) { spread } else { 0 };
        kept == 0
            || model.max_wall_clock_ms(host).saturating_sub(batch.max_timestamp).saturating_add(slack) > ms
    });
    let is_backdated = ms as u64 > model.now().as_micros() / 1_000;
    Some((RetentionRule::Age { ms, is_backdated }, old.last()?.end()))
}

fn delete_topic(
    topic_deletion: &TopicDeletion,
    Observed { event, model, .. }: Observed<'_>,
    taints: &mut Taints,
) {
    let Some(request) = &topic_deletion.request else { return };
    let cause = Cause::DeletedByRequest(DeletionTarget::Topic(topic_deletion.topic.as_str().into()));
    for log in model.logs_of(&topic_deletion.topic).filter_map(|log| model.index_of(&log.id)) {
        taints.add(
            Taint::new(cause.clone(), Subject::Log(log).whole(), event.event)
                .with_responsible([request.clone()]),
        );
    }
}

/// Returns whether a producer has written to a partition only before its topic was deleted. The new leader
/// then rejects its next sequence number.
pub(super) fn has_deleted_sequence(partition: &TopicPartition, producer: ProducerId, model: &Model) -> bool {
    let has_batch = |log: &LogModel| {
        log.appends_by_epoch
            .values()
            .flat_map(|line| &line.batches)
            .any(|batch| batch.producer_id == producer)
    };
    model.deleted_logs(partition).any(has_batch)
        && model.log_of(partition).is_some_and(|log| !has_batch(model.log(log)))
}

/// Records that the keys of records which are sent from now on may move to other partitions.
pub(super) fn repartition(
    topic: &str,
    cause: &Cause,
    request: &ContributingEvent,
    model: &Model,
    taints: &mut Taints,
) {
    for producer in model.config().producers.iter().filter(|producer| producer.topic == topic) {
        let all = records_of(producer);
        let next = model.client(producer.host).newest.map_or(all.start, |newest| newest.0 as i64 + 1);
        let scope = Subject::Keys(topic.into()).over(next..all.end);
        taints.add(Taint::caused_by(cause.clone(), scope, request.clone()));
    }
}

/// Records the tombstones that the cleaner has removed as the last record of their keys. `tombstones-seen`
/// checks the time.
fn expire_tombstones(index: usize, Observed { event, step, model }: Observed<'_>, taints: &mut Taints) {
    let (log, subject) = (model.log(index), Subject::Tombstones(index));
    let configs = model.past_topic_configs(&log.id.partition.topic).iter();
    let Some(ms) = configs
        .map(|config| config.delete_retention_ms)
        .min()
        .filter(|_| !model.config().has_external_clients)
    else {
        return;
    };
    for (record, status) in &step.removed {
        let (RecordKind::Tombstone { .. }, RecordStatus::Latest, Some(host)) =
            (record.kind, status, event.host)
        else {
            continue;
        };
        let first = taints.of(&subject).next().map(|first| first.derive(subject.clone().at(record.offset)));
        taints.add(first.unwrap_or_else(|| {
            let expiry =
                Expiry::Tombstone { ms, is_clock_ahead: model.clock_gain_of(host).as_millis() as i64 > ms };
            let description = format!("{} removes tombstones of {}", model.name(host), log.id);
            Taint::caused_by(
                Cause::StateExpired(expiry),
                subject.clone().at(record.offset),
                ContributingEvent::event(event, description),
            )
        }));
    }
}

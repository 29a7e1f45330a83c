//! Causes for records that are removed from a log: by DeleteRecords (KIP-107), retention, topic deletion or
//! compaction.
//!
//! Retention is evaluated on the sizes and timestamps that the checker saw when the batches were appended,
//! and on the settings of the plan. What a broker reports about its segments is not consulted.

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::trace::{Observation, RecordKind};
use engine::history::HistoryEvent;
use engine::trace::{Fact, WorldFact};

use super::cause::{Cause, Expiry, Request, RetentionRule};
use super::planned::records_of;
use super::{Observed, Taint, Taints};
use crate::RecordsDeletion;
use crate::anomaly::Subject;
use crate::model::{Chain, Deletion, LogModel, Model, Responsible, Standing, TopicDeletion};

/// One `DeleteRecords` of an operator.
#[derive(Debug)]
struct Requested {
    /// The fault's id and the number of its firing.
    firing: (String, u32),
    deletion: RecordsDeletion,
    responsible: Responsible,
    /// By log, the high watermark when the operator got the response; `None` before that.
    answered_at: Option<VecMap<usize, Offset>>,
}

impl Requested {
    /// Returns the offset up to which this request lets a log be deleted.
    fn limit(&self, index: usize, log: &LogModel) -> Offset {
        let RecordsDeletion { topic, partition, before } = &self.deletion;
        let is_meant = **topic == *log.id.partition.topic
            && partition.is_none_or(|one| one == log.id.partition.partition);
        let committed =
            self.answered_at.as_ref().map_or(log.stated, |ends| ends.get(&index).copied().unwrap_or(0));
        if is_meant { before.map_or(committed, |before| before.min(committed)) } else { 0 }
    }
}

#[derive(Debug, Default)]
pub(super) struct Deletions {
    requests: Vec<Requested>,
    /// By log, how many of the model's missed markers and stale ranges have been recorded as causes.
    compacted: VecMap<usize, (usize, usize)>,
}

impl Deletions {
    pub(super) fn observe(&mut self, seen: Observed<'_>, taints: &mut Taints) {
        let Observed { event, step, model } = seen;
        match &event.fact {
            Fact::World(WorldFact::FaultFired { id, n, what, .. }) => {
                let responsible = || Responsible::fault(event, id, *n, what);
                if let Some(deletion) = model.config().records_deletions.get(id).cloned() {
                    let firing = (id.clone(), *n);
                    self.requests.push(Requested {
                        firing,
                        deletion,
                        responsible: responsible(),
                        answered_at: None,
                    });
                }
                if let Some(topic) = model.config().growths.get(id) {
                    repartition(topic, &responsible(), model, taints);
                }
            }
            Fact::World(WorldFact::BatchDamaged { log, batch, is_in_open_segment: false }) => {
                let Some(log) = model.index_of(log) else { return };
                let scope = Subject::Log(log).over(batch.base_offset..batch.last_offset + 1);
                let fault = event.host.and_then(|host| model.fault_at(host, u64::MAX));
                taints.add_momentary(Taint::new(Cause::DiskDamaged, scope, event.event).because(fault));
            }
            Fact::Client(HistoryEvent::Operated { fault, n, .. }) => {
                for request in
                    self.requests.iter_mut().filter(|one| (&one.firing.0, one.firing.1) == (fault, *n))
                {
                    request.answered_at =
                        Some(model.logs().map(|(index, log)| (index, log.stated)).collect());
                }
            }
            Fact::Node(fact) => self.node(fact, seen, taints),
            _ => {}
        }
        step.topic_gone.iter().for_each(|gone| delete_topic(gone, seen, taints));
    }

    fn node(&mut self, fact: &Observation, seen: Observed<'_>, taints: &mut Taints) {
        let Some(index) = seen.step.log else { return };
        if let Some(deletion) = &seen.step.deletion {
            self.advance_start(index, deletion, seen, taints);
        }
        if let Observation::SegmentCleaned { .. } = fact {
            expire_tombstones(index, seen, taints);
        }
        let compacted = &seen.model.log(index).compacted;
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
            let what = format!("a follower of {} copies a compacted log", seen.model.log(index).id);
            let responsible = Responsible::event(seen.event, what);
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
        &Deletion { from, to, .. }: &Deletion,
        seen: Observed<'_>,
        taints: &mut Taints,
    ) {
        let Observed { event, model, .. } = seen;
        let log = model.log(index);
        let taint = |cause, from, to| Taint::new(cause, Subject::Log(index).over(from..to), event.event);
        if model.config().is_open {
            taints.add(taint(Cause::DeletedByRequest(Request::External), from, to));
            return;
        }
        let mut next = from;
        if let Some(request) = self.requests.iter().max_by_key(|request| request.limit(index, log)) {
            next = request.limit(index, log).clamp(from, to);
            taints.add(
                taint(Cause::DeletedByRequest(Request::Records), from, next)
                    .because([request.responsible.clone()]),
            );
        }
        let Some((host, replica)) = event.host.and_then(|host| Some((host, log.replica(host)?))) else {
            return;
        };
        for rule in [by_size, by_age] {
            let Some((rule, end)) = rule(log, &replica.chain, next, model) else { continue };
            let what = format!("{} deletes offsets {from}..{to} of {}", model.name(host), log.id);
            taints.add(
                taint(Cause::Retention(rule), next, end.min(to)).because([Responsible::event(event, what)]),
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
fn by_size(log: &LogModel, chain: &Chain, from: Offset, model: &Model) -> Option<(RetentionRule, Offset)> {
    let wanted = retention(log, model, |config| config.retention_bytes)?;
    let batches = || log.batches(chain, from..chain.end());
    let mut left: i64 = batches().map(|batch| i64::from(batch.bytes)).sum();
    let surplus = batches().take_while(|batch| {
        left -= i64::from(batch.bytes);
        left >= wanted
    });
    Some((RetentionRule::Bytes(wanted), surplus.last()?.end()))
}

/// Returns the offset up to which every batch from `from` on is older than `retention.ms`, or was compacted away.
fn by_age(log: &LogModel, chain: &Chain, from: Offset, model: &Model) -> Option<(RetentionRule, Offset)> {
    let ms = retention(log, model, |config| config.retention_ms)?;
    let writers = model.config().producers.iter().filter(|one| one.topic == *log.id.partition.topic);
    let spread = writers.map(|one| one.limits.timestamp_spread_ms()).max().unwrap_or(0);
    let old = log.batches(chain, from..chain.end()).take_while(|batch| {
        let kept: i64 = log.compacted.kept(batch.base, batch.end()).map(|(from, to)| to - from).sum();
        // The cleaner may have removed the newest records of the batch.
        let slack = if kept < i64::from(batch.records) { spread } else { 0 };
        kept == 0 || model.latest_date_ms().saturating_sub(batch.max_timestamp).saturating_add(slack) > ms
    });
    let is_backdated = ms as u64 > model.now().as_micros() / 1_000;
    Some((RetentionRule::Age { ms, is_backdated }, old.last()?.end()))
}

fn delete_topic(gone: &TopicDeletion, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
    let Some(request) = &gone.request else { return };
    let cause = Cause::DeletedByRequest(Request::Topic(gone.topic.as_str().into()));
    for log in model.logs_of(&gone.topic).filter_map(|log| model.index_of(&log.id)) {
        taints.add(
            Taint::new(cause.clone(), Subject::Log(log).whole(), event.event).because([request.clone()]),
        );
    }
}

/// Records that the keys of records which are sent from now on may move to other partitions.
fn repartition(topic: &str, request: &Responsible, model: &Model, taints: &mut Taints) {
    for producer in model.config().producers.iter().filter(|producer| producer.topic == topic) {
        let all = records_of(producer);
        let next = model.client(producer.host).newest.map_or(all.start, |newest| newest.0 as i64 + 1);
        let scope = Subject::Keys(topic.into()).over(next..all.end);
        taints.add(Taint::caused_by(Cause::Repartitioned(topic.into()), scope, request.clone()));
    }
}

/// Records the tombstones that the cleaner has removed as the last record of their keys. `tombstones-seen` checks the time.
fn expire_tombstones(index: usize, Observed { event, step, model }: Observed<'_>, taints: &mut Taints) {
    let (log, subject) = (model.log(index), Subject::Tombstones(index));
    let configs = model.past_topic_configs(&log.id.partition.topic).iter();
    let Some(ms) = configs.map(|config| config.delete_retention_ms).min().filter(|_| !model.config().is_open)
    else {
        return;
    };
    for (record, standing) in &step.removed {
        let (RecordKind::Tombstone { .. }, Standing::Latest, Some(host)) =
            (record.kind, standing, event.host)
        else {
            continue;
        };
        let first = taints.of(&subject).next().map(|first| first.derive(subject.clone().at(record.offset)));
        taints.add(first.unwrap_or_else(|| {
            let expiry =
                Expiry::Tombstone { ms, is_clock_ahead: model.nodes_clock_gain().as_millis() as i64 > ms };
            let what = format!("{} removes tombstones of {}", model.name(host), log.id);
            Taint::caused_by(
                Cause::StateExpired(expiry),
                subject.clone().at(record.offset),
                Responsible::event(event, what),
            )
        }));
    }
}

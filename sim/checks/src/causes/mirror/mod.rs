//! Causes across clusters (KIP-382). They are recorded at the end of a run, each for the records that it concerns.

mod cause;

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::ids::Offset;
use broker::time::{Duration, Instant};
use broker::transaction::TRANSACTION_STATE_TOPIC;
use plan::OffsetReset;
use plan::history::Acks;
use state::{EndOfRun, Model};

use crate::causes::{Blocking, Context, Detector};

pub use cause::MirrorCause;

use state::ContributingEvent;
use state::sites::{
    CopiedPartition, Flow, FlowPartition, Jump, MissingOffset, MovableGroup, Read, Record, SiteLog, SiteModel,
};

use crate::anomaly::Subject;
use crate::causes::{Cause, Taint, Taints};

/// The time after which a write to the target is no longer part of a flow's ordinary lag. Source: ours.
const STALLED_WRITE: Duration = Duration::from_secs(5);

/// The errors with which a record that the source has accepted can fail a source task.
const REJECTIONS: [&str; 5] = [
    "RecordTooLargeException",
    "MESSAGE_TOO_LARGE",
    "RECORD_LIST_TOO_LARGE",
    "INVALID_TIMESTAMP",
    "INVALID_RECORD",
];

/// The errors with which a transactional producer learns that the brokers no longer have its transaction or sequence.
const TRANSACTION_ERRORS: [&str; 7] = [
    "ProducerFencedException",
    "PRODUCER_FENCED",
    "INVALID_PRODUCER_EPOCH",
    "INVALID_TXN_STATE",
    "INVALID_PRODUCER_ID_MAPPING",
    "OUT_OF_ORDER_SEQUENCE_NUMBER",
    "UNKNOWN_PRODUCER_ID",
];

/// Returns whether a batch may fail with this error at this event: the target rejects it, or a config limits its retries.
fn may_fail(flow: &Flow, error: &str, event: &ContributingEvent) -> bool {
    let producer = &flow.config().producer;
    REJECTIONS.iter().any(|known| error.contains(known))
        || error.contains("(delivery.timeout.ms=") && producer.delivery_timeout <= event.at - Instant::ZERO
        || error.contains("(retries=") && producer.retries < i32::MAX as u32
}

/// Records the causes of one subject. Of two that cover a record, the one that is added first explains it.
struct FlowCauses<'a> {
    sites: &'a SiteModel,
    copied: &'a CopiedPartition,
    subject: Subject,
    taints: &'a mut Taints,
}

/// Records all causes across clusters.
fn record(sites: &SiteModel, taints: &mut Taints) {
    for (index, copied) in sites.copied.iter().enumerate() {
        let mut detector = FlowCauses { sites, copied, subject: Subject::Copies(index), taints };
        let Some(flow) = copied.flow.map(|flow| &sites.flows[flow]) else {
            detector.add(
                MirrorCause::NotMirrored(sites.name(copied.cluster).to_owned()),
                sites.lost.get(&copied.cluster),
                |_, _| true,
            );
            continue;
        };
        let none = FlowPartition::default();
        let history = flow.partitions.get(&copied.partition).unwrap_or(&none);
        detector.of_retention(flow);
        detector.of_repetitions(flow, history);
        detector.of_failed_batches(flow, history);
        detector.of_replaced_tasks(flow, history);
        detector.of_gaps(flow, history);
        detector.of_overrides(flow, history);
        detector.of_lag(flow, history);
        detector.of_translations(history);
    }
    for (id, group) in &sites.groups {
        for (index, copied) in sites.inputs_of(group) {
            FlowCauses { sites, copied, subject: Subject::MovedReads(index, id.clone()), taints }
                .of_group(id, group);
        }
    }
    for (id, index, copied) in sites.inputs_left_behind() {
        let mut detector =
            FlowCauses { sites, copied, subject: Subject::MovedReads(index, id.clone()), taints };
        let failover =
            sites.failovers.iter().find(|one| one.producers_started.is_some()).map(|one| &one.began);
        detector.add(MirrorCause::Unmovable(id.clone()), failover, |_, one| sites.is_of_moved_producer(one));
    }
}

impl FlowCauses<'_> {
    fn add(
        &mut self,
        cause: MirrorCause,
        event: Option<&ContributingEvent>,
        is_covered: impl FnMut(usize, &Record) -> bool,
    ) {
        for range in self.copied.select(is_covered) {
            let scope = self.subject.clone().over(range.start as i64..range.end as i64);
            self.taints
                .add(Taint::new(Cause::Mirror(cause.clone()), scope, 0).with_responsible(event.cloned()));
        }
    }

    /// Returns whether the target has lost committed positions of the flow or, in exactly-once mode, its transactions.
    fn has_lost_state(&self, flow: &Flow) -> bool {
        let logs = self.sites.logs.iter().enumerate();
        logs.filter(|(_, log)| log.cluster == flow.planned.to && log.has_lost_commits).any(|(index, log)| {
            let topic = &*log.id.partition.topic;
            topic.starts_with("mm2-offsets.")
                || flow.config().is_exactly_once
                    && (topic == TRANSACTION_STATE_TOPIC || Some(index) == self.copied.target)
        })
    }

    /// Returns the cause for what the target has lost.
    fn target_lost(&self) -> MirrorCause {
        let flow = self.copied.flow.map(|flow| &self.sites.flows[flow]);
        let is_replicated = |flow: &Flow| {
            let copy =
                self.sites.topic_config(flow.planned.to, flow.topics.get(&self.copied.partition.topic)?)?;
            Some(flow.config().replication_factor >= 3 && copy.min_insync_replicas >= 2)
        };
        MirrorCause::TargetLost { has_few_replicas: flow.and_then(is_replicated) != Some(true) }
    }

    /// Records the copies that the target has deleted because its retention is shorter than the source's.
    fn of_retention(&mut self, flow: &Flow) {
        if let Some(retention) = self.sites.shorter_retention(flow, &self.copied.partition.topic) {
            self.add(MirrorCause::CopyExpired(retention), None, |_, one| one.expired_at.is_some());
        }
    }

    /// Records why records were copied more than once, or although they were aborted.
    fn of_repetitions(&mut self, flow: &Flow, history: &FlowPartition) {
        let config = flow.config();
        for (index, pass) in history.passes.iter().enumerate().skip(1) {
            if let Some(offset) = pass.reset_to {
                let was_read =
                    |one: &Record| one.first_read.is_some_and(|read| history.reads[read].pass < index);
                self.add(MirrorCause::Reset, Some(&pass.began), |_, one| {
                    one.offset >= offset && was_read(one) && one.read_again_by >= Some(index)
                });
            }
            // A replaced task on another node can still store an older position.
            let stored = pass.stored.filter(|_| flow.planned.nodes.len() == 1);
            let is_unflushed =
                |one: &Record| Some(one.other_offsets.iter().copied().fold(one.offset, Offset::max)) > stored;
            if !config.is_exactly_once {
                let cause = MirrorCause::Restarted { flush_ms: config.offset_flush_interval.as_millis() };
                self.add(cause, Some(&pass.began), |_, one| {
                    one.read_again_by == Some(index) && is_unflushed(one)
                });
            }
        }
        if !config.is_exactly_once && !config.producer.enable_idempotence {
            let is_retried = |offset| history.retries.iter().any(|(batch, _)| batch.contains(&offset));
            let offsets = |one: &Record| [vec![one.offset], one.other_offsets.clone()].concat();
            self.add(MirrorCause::Retried, None, |_, one| {
                one.copies.len() > 1 && offsets(one).into_iter().any(is_retried)
            });
            if config.producer.max_in_flight_requests_per_connection > 1 {
                self.add(MirrorCause::RetryOvertaken, None, |_, one| is_retried(one.offset));
            }
        }
        let logs = &self.sites.logs;
        self.add(MirrorCause::MarkerLost, None, |_, one| {
            logs[one.log].is_aborted(one.offset) && logs[one.log].has_lost_marker(one.offset)
        });
        if !config.consumer.is_read_committed {
            self.add(MirrorCause::ReadUncommitted, None, |_, _| true);
        }
    }

    /// Records why the records of a failed batch were copied late.
    fn of_failed_batches(&mut self, flow: &Flow, history: &FlowPartition) {
        for (offsets, error, event) in
            history.failed_batches.iter().filter(|(_, error, event)| may_fail(flow, error, event))
        {
            self.add(MirrorCause::CopiedAfterFailure(error.clone()), Some(event), |_, one| {
                offsets.contains(&one.offset)
            });
        }
    }

    /// Records the copies that a task has written after its successor had started beyond their deleted originals.
    fn of_replaced_tasks(&mut self, flow: &Flow, history: &FlowPartition) {
        let logs = &self.sites.logs;
        let is_late = |one: &Record| {
            let (removed, copied) = (logs[one.log].removed_at(one.offset)?, one.copied_at?);
            let (own, later) = history.passes[history.reads[one.first_read?].pass..].split_first()?;
            Some(removed < copied && later.iter().any(|pass| pass.host != own.host && pass.began.at < copied))
        };
        if !flow.config().is_exactly_once {
            self.add(MirrorCause::CopiedByReplacedTask, None, |_, one| {
                one.read_again_by.is_none() && is_late(one) == Some(true)
            });
        }
    }

    /// Records why the flow has passed records without leaving a copy.
    fn of_gaps(&mut self, flow: &Flow, history: &FlowPartition) {
        let (logs, position) = (&self.sites.logs, self.copied.position());
        let (has_lost_state, is_exactly_once) = (self.has_lost_state(flow), flow.config().is_exactly_once);
        let is_affected = |one: &Record| {
            one.read_again_by.is_some()
                || is_exactly_once && one.first_read.is_some() && one.copies.len() != 1
        };
        let deleted = history.copies.iter().filter(|copy| logs[copy.log].is_deleted);
        let deleted = BTreeSet::from_iter(deleted.map(|copy| copy.record.value));
        self.add(MirrorCause::CopyDeleted, None, |_, one| deleted.contains(&one.value()));
        self.add(self.target_lost(), None, |_, one| {
            !one.lost_copies.is_empty() || has_lost_state && is_affected(one)
        });
        let reset = history.passes.iter().rfind(|pass| pass.reset_to.is_some());
        // A task has not dropped a record that it had read, unless it stored a position beyond it.
        let was_pending = |one: &Record| {
            let next = one.first_read.and_then(|read| history.passes.get(history.reads[read].pass + 1));
            next.map_or(one.first_read.is_none(), |next| next.stored < Some(one.offset))
        };
        self.add(MirrorCause::SourceDeleted, reset.map(|pass| &pass.began), |n, one| {
            one.copies.is_empty()
                && logs[one.log].is_removed(one.offset)
                && (n >= position || logs[one.log].is_deleted || was_pending(one))
        });
    }

    /// Records the overrides of client configs with which a flow skips or drops records.
    fn of_overrides(&mut self, flow: &Flow, history: &FlowPartition) {
        let (consumer, cause) = (&flow.config().consumer, MirrorCause::Override);
        if let Some(policy) = consumer.skipping_reset_policy() {
            self.add(cause(format!("consumer.{policy}")), None, |_, one| {
                one.first_read.is_none() && one.offset < history.reset_end
            });
        }
        if consumer.auto_offset_reset == OffsetReset::None {
            self.add(cause("consumer.auto.offset.reset=none".to_owned()), None, |_, _| {
                history.reads.is_empty()
            });
        }
        if flow.config().producer.acks == Acks::None {
            self.add(cause("producer.acks=0".to_owned()), None, |_, one| one.first_read.is_some());
        }
    }

    /// Returns the documented reason for the failure of a source task.
    fn cause_of_failure(&self, flow: &Flow, history: &FlowPartition) -> Option<MirrorCause> {
        let (error, event) = history.failure()?;
        if may_fail(flow, error, event) {
            return Some(MirrorCause::TaskFailed(error.to_owned()));
        }
        let is_copy = |log: &SiteLog| {
            log.cluster == flow.planned.to && flow.topics.values().any(|copy| *copy == log.id.partition.topic)
        };
        let is_lost = self.has_lost_state(flow)
            || self.sites.logs.iter().any(|log| log.has_lost_commits && is_copy(log));
        let is_timeout = history.passes.last()?.is_timed_out;
        (flow.config().is_exactly_once
            && TRANSACTION_ERRORS.iter().any(|known| error.starts_with(known))
            && (is_timeout || is_lost))
            .then(|| MirrorCause::TransactionFailed { error: error.to_owned(), is_timeout })
    }

    /// Returns the cause if a task that ran at this time had been waiting long for the target to accept a record.
    fn stalled_write(&self, flow: &Flow, history: &FlowPartition, time: Instant) -> Option<MirrorCause> {
        let is_waiting = |read: &Read| {
            read.at + STALLED_WRITE <= time
                && history.passes[read.pass].stopped_at.is_none_or(|at| at >= time)
        };
        let unwritten =
            self.copied.records.iter().rev().take_while(|one| one.copied_at.is_none_or(|at| at > time));
        let oldest =
            unwritten.filter_map(|one| Some(history.reads[one.first_read?])).filter(is_waiting).last();
        // A task that waits for the target's metadata reads nothing further.
        let leaderless = self.copied.target.and_then(|log| self.sites.logs[log].leaderless_since(time));
        if oldest.is_none() && leaderless.is_none_or(|since| since + STALLED_WRITE > time) {
            return None;
        }
        let is_rejected = history.retries.iter().any(|(batch, error)| {
            oldest.is_some_and(|read| batch.contains(&read.offset)) && error.contains("NOT_ENOUGH_REPLICAS")
        });
        // A task that waits for the marker of its transaction does not see that error.
        let is_below_min_isr =
            is_rejected || self.copied.target.is_some_and(|log| self.sites.logs[log].was_below_min_isr(time));
        Some(MirrorCause::TargetStalled {
            is_below_min_isr,
            has_few_replicas: flow.config().replication_factor < 3,
        })
    }

    /// Records why records were lost with their site: first what had stopped the flow, then its ordinary lag.
    fn of_site_loss(&mut self, flow: &Flow, history: &FlowPartition, loss: &ContributingEvent) {
        let (sites, position, config) = (self.sites, self.copied.position(), flow.config());
        let (from, to) = (flow.planned.from, flow.planned.to);
        let started = flow.partitions.values().filter_map(|own| Some(own.passes.first()?.began.at)).min();
        if history.passes.is_empty() && started.is_some() && started < self.copied.records[0].acked_at {
            let refresh_seconds = config.refresh_topics_interval.as_secs();
            self.add(MirrorCause::NotDiscovered { refresh_seconds }, Some(loss), |_, _| true);
        }
        if !sites.is_lost(to) {
            if let Some(since) = flow.without_task_since(history, loss.at) {
                self.add(MirrorCause::NoTask, Some(loss), |n, one| {
                    n >= position && one.acked_at > Some(since)
                });
            } else if let Some(cause) = self.stalled_write(flow, history, loss.at) {
                self.add(cause, Some(loss), |n, _| n >= position);
            }
        }
        self.add(MirrorCause::SiteLost(sites.name(from).to_owned()), Some(loss), |n, _| n >= position);
        self.add(MirrorCause::SitesLost, sites.lost.get(&to), |_, one| {
            sites.is_lost(to) && !one.copies.is_empty()
        });
    }

    /// Records why the records beyond the position of the flow were not copied.
    fn of_lag(&mut self, flow: &Flow, history: &FlowPartition) {
        let (sites, position) = (self.sites, self.copied.position());
        let (from, to) = (flow.planned.from, flow.planned.to);
        let mut site_loss = sites.lost.get(&from);
        if let Some((_, event)) = history.failure()
            && let Some(cause) = self.cause_of_failure(flow, history)
        {
            // If both explain a record, the earlier one is reported.
            if let Some(loss) = site_loss.take_if(|loss| loss.event < event.event) {
                self.of_site_loss(flow, history, loss);
            }
            self.add(cause, Some(event), |_, one| Some(one.offset) > history.stored);
        }
        if let Some(loss) = site_loss {
            self.of_site_loss(flow, history, loss);
        }
        let lacks_topics = history.copies.is_empty()
            && [from, to].iter().any(|cluster| sites.clusters[*cluster].lacks_broker);
        let reason =
            match [from, to, 0].into_iter().find_map(|cluster| sites.clusters[cluster].impairment.clone()) {
                _ if flow.running.is_empty() => Some("none of its nodes is running".to_owned()),
                None if lacks_topics => Some("too few brokers are left to create its topics".to_owned()),
                reason => reason,
            };
        if let Some(reason) = reason {
            self.add(
                MirrorCause::Blocked(format!("{} cannot copy them: {reason}", flow.name)),
                None,
                |n, _| n >= position,
            );
        }
    }

    /// Records why an offset of the source or of the target does not mean what MirrorMaker takes it for.
    fn of_translations(&mut self, history: &FlowPartition) {
        let (logs, copied) = (&self.sites.logs, self.copied);
        let old = copied.records.iter().filter(|one| logs[one.log].is_deleted && one.first_read.is_some());
        let old_end = old
            .map(|one| one.offset + 1)
            .max()
            .filter(|_| copied.records.last().is_some_and(|last| last.log != copied.records[0].log));
        self.add(MirrorCause::OffsetsReused { is_recreated: true }, None, |_, one| {
            Some(one.offset) < old_end && (logs[one.log].is_deleted || one.first_read.is_none())
        });
        self.add(MirrorCause::OffsetsReused { is_recreated: false }, None, |_, one| {
            logs[one.log].is_rewritten(one.offset)
        });
        let lost = history.copies.iter().filter(|copy| {
            logs[copy.log].is_deleted || !logs[copy.log].has_kept(copy.record.downstream, copy.record.value)
        });
        let lost = Vec::from_iter(lost.map(|copy| copy.record));
        let is_passed_by = |one: &Record, upstream, downstream| {
            upstream <= one.offset && one.copies.last().is_some_and(|last| *last <= downstream)
        };
        let ends = Vec::from_iter(
            lost.chunk_by(|one, next| one.downstream < next.downstream)
                .map(|run| (run[0].upstream, run[run.len() - 1].downstream)),
        );
        self.add(self.target_lost(), None, |_, one| {
            ends.iter().any(|&(upstream, downstream)| is_passed_by(one, upstream, downstream))
        });
        let mut newest = None;
        self.add(MirrorCause::Overtaken, None, |_, one| {
            let last = one.copies.last().copied();
            newest =
                newest.max(last.filter(|_| {
                    one.copies.len() > 1 + one.other_offsets.len() || one.read_again_by.is_some()
                }));
            last.is_some() && last < newest
        });
    }

    /// Records why a moved group has not received records.
    fn of_group(&mut self, id: &Arc<str>, group: &MovableGroup) {
        let (sites, copied) = (self.sites, self.copied);
        let flow = copied.flow.map(|flow| &sites.flows[flow]);
        if sites.groups_at.is_none() {
            let failover = sites.failovers.first().map(|first| &first.began);
            return self.add(MirrorCause::GroupStayed(id.clone()), failover, |_, _| true);
        }
        self.add(MirrorCause::OnOtherSite(id.clone()), sites.lost.get(&copied.cluster), |_, one| {
            one.survives_elsewhere
        });
        if flow.is_none() && sites.groups_at != Some(copied.cluster) {
            return self.add(
                MirrorCause::NotMirrored(sites.name(copied.cluster).to_owned()),
                None,
                |_, _| true,
            );
        }
        flow.into_iter().for_each(|flow| self.of_retention(flow));
        let places =
            |one: &Record| [Some((one.log, one.offset)), copied.target.zip(one.copies.last().copied())];
        let is_below = |one: &Record, jump: &Jump| {
            places(one).into_iter().flatten().any(|(log, offset)| log == jump.log && offset < jump.offset)
        };
        self.add(MirrorCause::GoneBeforeRead(id.clone()), None, |_, one| {
            let [source, copy] = places(one);
            copy.or(source).is_some_and(|(log, offset)| {
                sites.logs[log].is_removed(offset) || sites.logs[log].is_rewritten(offset)
            })
        });
        let no_offset = |policy: &str, flow: Option<&Flow>, at| {
            let why = flow
                .map_or(MissingOffset::OwnTopic, |flow| sites.why_no_offset(flow, id, &copied.partition, at));
            MirrorCause::NoOffset { group: id.clone(), policy: policy.to_owned(), why }
        };
        for (policy, jump) in
            group.reset_policy.iter().flat_map(|policy| group.resets.iter().map(move |jump| (policy, jump)))
        {
            let cause = no_offset(policy, flow.filter(|_| Some(jump.log) == copied.target), jump.event.at);
            self.add(cause, Some(&jump.event), |_, one| is_below(one, jump));
        }
        for jump in &group.stale_positions {
            self.add(MirrorCause::StaleOffset(id.clone()), Some(&jump.event), |_, one| is_below(one, jump));
        }
        for jump in &group.requested_resets {
            let cause = |is_rewind| MirrorCause::GroupReset { group: id.clone(), is_rewind };
            self.add(cause(true), Some(&jump.event), |_, one| {
                one.log == jump.log && group.replays.contains(&one.value())
            });
            self.add(cause(false), Some(&jump.event), |_, one| is_below(one, jump));
        }
        flow.and_then(|flow| flow.partitions.get(&copied.partition))
            .into_iter()
            .for_each(|history| self.of_translations(history));
        self.of_shared_topic(id);
        self.of_blocked_group(id, group);
    }

    /// Records the target's own records below a translated offset, in a topic that also has copies.
    fn of_shared_topic(&mut self, id: &Arc<str>) {
        let (sites, copied) = (self.sites, self.copied);
        let flows = sites.flows.iter().filter(|flow| {
            flow.planned.to == copied.cluster
                && flow.config().is_identity_policy
                && flow.config().syncs_group_offsets
        });
        let checkpoints =
            flows.filter_map(|flow| flow.partitions.get(&copied.partition)?.checkpoints.get(id));
        let translated = checkpoints.flatten().map(|one| one.downstream).max();
        self.add(MirrorCause::SharedTopic(id.clone()), None, |_, one| Some(one.offset) < translated);
    }

    /// Records why a moved group has not received the records after its position.
    fn of_blocked_group(&mut self, id: &str, group: &MovableGroup) {
        let (sites, copied) = (self.sites, self.copied);
        let delivered = group.delivered(..);
        let position = copied.records.iter().rposition(|one| delivered.contains(&one.value()));
        let impairment = sites.groups_at.and_then(|cluster| sites.clusters[cluster].impairment.clone());
        let plan = sites.groups_at.and_then(|cluster| sites.sites.others.get(cluster.checked_sub(1)?));
        let unsupported = plan
            .filter(|plan| group.needs_kraft && plan.is_zookeeper_mode() && !plan.migrates())
            .map(|_| "ZooKeeper mode lacks group.protocol=consumer".to_owned());
        let without_offset = group
            .needs_offsets
            .then(|| "it has no offset for some of its partitions, and auto.offset.reset=none".to_owned());
        if let Some(reason) = impairment
            .or(unsupported)
            .or(without_offset)
            .or(group.exit.as_ref().map(|error| format!("a member exited ({error})")))
        {
            self.add(
                MirrorCause::Blocked(format!("group {id} cannot read after the failover: {reason}")),
                None,
                |n, _| Some(n) > position,
            );
        }
    }
}

/// Records the causes across clusters.
#[derive(Debug, Default)]
pub struct Mirrors;

impl Detector for Mirrors {
    fn blocks(&self, _: &Taints, model: &Model) -> Vec<Blocking> {
        let mut all = Vec::new();
        for (group, moved) in &model.moved_groups {
            let (cause, scope) =
                (Cause::Mirror(MirrorCause::GroupMoved), Subject::Group(group.as_str().into()).whole());
            all.push(Blocking::permanent(Taint::caused_by(cause, scope, moved.clone())));
        }
        all
    }

    fn finish(&self, end: &EndOfRun, _: &Context, _: &Model, taints: &mut Taints) {
        if let Some(sites) = &end.sites {
            record(sites, taints);
        }
    }
}

//! Causes across clusters (KIP-382). They are recorded at the end of a run, each for the records that it concerns and
//! from the time at which it reached them.

mod cause;
mod groups;

use std::ops::RangeInclusive;

use broker::TRANSACTION_STATE_TOPIC;
use broker::ids::Offset;
use broker::time::{Duration, Instant};
use plan::OffsetReset;
use plan::history::Acks;
use state::sites::{CopiedPartition, Flow, FlowPartition, Record, SiteModel, StateAtLoss};
use state::{ContributingEvent, EndOfRun, Model};

use crate::anomaly::Subject;
use crate::causes::{Cause, Context, Detector, Label, Labels};
pub use cause::{FlowWait, MirrorCause};

/// The time after which a write to the target is no longer part of a flow's ordinary lag. Source: ours.
const STALLED_WRITE: Duration = Duration::from_secs(5);

/// Records the causes of one subject.
struct FlowCauses<'a> {
    sites: &'a SiteModel,
    copied: &'a CopiedPartition,
    subject: Subject,
    labels: &'a mut Labels,
}

/// Records all causes across clusters.
fn record(sites: &SiteModel, labels: &mut Labels) {
    let none = FlowPartition::default();
    for (index, copied) in sites.copied.iter().enumerate() {
        let mut causes = FlowCauses { sites, copied, subject: Subject::Copies(index), labels };
        if let Some(flow) = copied.flow.map(|flow| &sites.flows[flow]) {
            let history = flow.partitions.get(&copied.partition).unwrap_or(&none);
            causes.of_restarts(flow, history);
            causes.of_retries(flow, history);
            causes.of_failures(history);
            causes.of_deletions(flow, history);
            causes.of_reused_offsets();
            causes.of_retention(flow);
            causes.of_lost_copies(flow, history);
            causes.of_settings(flow, history);
            causes.of_lag(flow, history);
        } else if let Some(loss) = sites.lost.get(&copied.cluster) {
            causes.add_at(MirrorCause::OnlyOn(sites.name(copied.cluster).to_owned()), loss, |_, _| true);
        }
    }
    for (id, group) in &sites.groups {
        for (index, copied) in sites.inputs_of(group) {
            FlowCauses { sites, copied, subject: Subject::MovedReads(index, id.clone()), labels }
                .of_group(id, group);
        }
    }
}

impl FlowCauses<'_> {
    /// Records a cause for each record that it has reached, from that time on.
    fn add(
        &mut self,
        cause: MirrorCause,
        event: Option<&ContributingEvent>,
        reached_at: impl FnMut(usize, &Record) -> Option<Instant>,
    ) {
        for (range, at) in self.copied.select(reached_at) {
            let scope = self.subject.clone().over(range.start as i64..range.end as i64);
            let label = Label::new(Cause::Mirror(cause.clone()), scope, self.sites.event_at(at));
            // The scope is complete, so the label of the next range must not extend it.
            self.labels.add(Label { closed: Some(u64::MAX), ..label.with_responsible(event.cloned()) });
        }
    }

    /// Records a cause for the records that it has reached at one event.
    fn add_at(
        &mut self,
        cause: MirrorCause,
        event: &ContributingEvent,
        is_reached: impl Fn(usize, &Record) -> bool,
    ) {
        self.add(cause, Some(event), |n, record| is_reached(n, record).then_some(event.at));
    }

    /// Records what a task has read again: from its stored position, or after a reset.
    fn of_restarts(&mut self, flow: &Flow, history: &FlowPartition) {
        for (index, pass) in history.passes.iter().enumerate().skip(1) {
            let cause = if pass.reset_to.is_some() && (pass.stored.is_some() || flow.config().is_exactly_once)
            {
                MirrorCause::Reset
            } else if flow.config().is_exactly_once {
                continue;
            } else {
                MirrorCause::Restarted { flush_ms: flow.config().offset_flush_interval.as_millis() }
            };
            self.add_at(cause, &pass.began, |_, record| record.read_again_by == Some(index));
        }
    }

    /// Records the batches that were sent again without idempotence.
    fn of_retries(&mut self, flow: &Flow, history: &FlowPartition) {
        if flow.config().is_exactly_once || flow.config().producer.enable_idempotence {
            return;
        }
        for is_overtaken in [false, true] {
            self.add(MirrorCause::Retried { is_overtaken }, None, |_, record| {
                let is_in = |batch: &RangeInclusive<Offset>| {
                    batch.contains(&record.offset)
                        || record.other_offsets.iter().any(|other| batch.contains(other))
                };
                history.retries.iter().find(|(batch, _)| is_in(batch)).map(|(_, at)| *at)
            });
        }
    }

    /// Records what the source has deleted before the task that went past it could read it. A replaced task may still
    /// copy it late, and also what compaction has removed.
    fn of_deletions(&mut self, flow: &Flow, history: &FlowPartition) {
        let sites = self.sites;
        let position = self.copied.position();
        let reset = history.passes.iter().rfind(|pass| pass.reset_to.is_some());
        self.add(MirrorCause::SourceDeleted, reset.map(|pass| &pass.began), |n, record| {
            let removed = sites.log(record.log).removed_at(record.offset)?;
            let Some(read) = record.first_read else { return Some(removed) };
            // A task has not dropped a record that it had read, unless it stored a position beyond it.
            let next = history.passes.get(history.reads[read].pass + 1);
            let is_pending = next
                .is_some_and(|next| next.stored < Some(record.offset) || sites.log(record.log).is_deleted);
            if record.copies.is_empty() && (n >= position || is_pending) { Some(removed) } else { None }
        });
        if flow.config().is_exactly_once {
            return;
        }
        self.add(MirrorCause::CopiedByReplacedTask, reset.map(|pass| &pass.began), |_, record| {
            let (first_pass, later) =
                history.passes[history.reads[record.first_read?].pass..].split_first()?;
            let is_replaced = later
                .iter()
                .any(|pass| pass.host != first_pass.host && Some(pass.began.at) < record.copied_at);
            if !is_replaced || record.read_again_by.is_some() {
                return None;
            }
            let source = sites.log(record.log);
            let compacted = record.copied_at.filter(|_| source.is_compacted_at(record.offset));
            source.removed_at(record.offset).or(compacted)
        });
    }

    /// Records the offsets of the source that have had two records, or whose transaction has had two markers.
    fn of_reused_offsets(&mut self) {
        let sites = self.sites;
        let records = &self.copied.records;
        let old =
            records.iter().filter(|record| sites.log(record.log).is_deleted && record.first_read.is_some());
        let old_end = old.map(|record| record.offset + 1).max();
        let last_log = records[records.len() - 1].log;
        let recreated =
            if records[0].log != last_log { sites.log(records[0].log).history.deleted_at } else { None };
        // A replaced task may still read what its successor has skipped.
        let later = records.iter().filter(|record| record.log == last_log && Some(record.offset) >= old_end);
        let continued = later.filter_map(|record| record.first_read).min();
        self.add(MirrorCause::SourceRewritten { is_recreated: true }, None, |_, record| {
            let is_skipped = record.first_read.is_none_or(|read| continued.is_some_and(|first| first < read));
            let recreated = recreated?;
            if Some(record.offset) < old_end && (sites.log(record.log).is_deleted || is_skipped) {
                Some(recreated)
            } else {
                None
            }
        });
        self.add(MirrorCause::SourceRewritten { is_recreated: false }, None, |_, record| {
            let log = sites.log(record.log);
            let offset = record.offset;
            let loss = *log.history.losses.first()?;
            if log.is_aborted(offset) && log.has_lost_marker(offset) {
                Some(loss)
            } else {
                log.reused_at(offset)
            }
        });
    }

    /// Records the copies that the target has deleted because its retention is shorter than the source's.
    fn of_retention(&mut self, flow: &Flow) {
        if let Some(retention) = self.sites.shorter_retention(flow, &self.copied.partition.topic) {
            self.add(MirrorCause::CopyExpired(retention), None, |_, record| record.expired_at);
        }
    }

    /// Returns when the target has lost committed positions of the flow or, in exactly-once mode, its transactions.
    fn state_losses(&self, flow: &Flow) -> Vec<Instant> {
        let positions = flow.config().positions_topic(self.sites.name(flow.planned.from)).name;
        let logs = self.sites.logs(flow.planned.to).filter(|log| {
            let topic = &*log.id.partition.topic;
            let has_transactions =
                topic == TRANSACTION_STATE_TOPIC || flow.topics.values().any(|copy| **copy == *topic);
            topic == positions || flow.config().is_exactly_once && has_transactions
        });
        logs.flat_map(|log| &log.history.losses).copied().collect()
    }

    /// Returns the cause for what the target has lost.
    fn target_lost(&self, flow: &Flow) -> MirrorCause {
        let sites = self.sites;
        let to = flow.planned.to;
        let copy = flow.copy_of(&self.copied.partition).unwrap_or(self.copied.partition.clone());
        let is_deleted = sites.logs_of(to, &copy).any(|log| log.is_deleted);
        MirrorCause::TargetLost { is_deleted }
    }

    /// Records the copies that the target has lost, and those whose position or transaction it has lost. The second
    /// position after a loss was written after it, and ends its effect.
    fn of_lost_copies(&mut self, flow: &Flow, history: &FlowPartition) {
        self.add(self.target_lost(flow), None, |_, record| Some(record.lost_copies.first()?.end));
        for loss in self.state_losses(flow) {
            let end = history
                .stored
                .iter()
                .map(|(_, at)| *at)
                .filter(|at| *at > loss)
                .nth(1)
                .unwrap_or(Instant::NEVER);
            self.add(self.target_lost(flow), None, |_, record| {
                let is_affected = record.read_again_by.is_some()
                    || flow.config().is_exactly_once && record.copies.len() != 1;
                if !is_affected || history.reads[record.first_read?].at >= end {
                    return None;
                }
                Some(loss)
            });
        }
    }

    /// Records the configs with which a flow skips or drops records, or copies aborted ones.
    fn of_settings(&mut self, flow: &Flow, history: &FlowPartition) {
        let config = flow.config();
        let start = Instant::ZERO;
        if let Some(policy) = config.consumer.skipping_reset_policy() {
            self.add(MirrorCause::Setting(format!("consumer.{policy}")), None, |_, record| {
                if record.first_read.is_some() || record.offset >= history.reset_end {
                    return None;
                }
                Some(start)
            });
        }
        if config.consumer.auto_offset_reset == OffsetReset::None && history.reads.is_empty() {
            self.add(MirrorCause::Setting("consumer.auto.offset.reset=none".to_owned()), None, |_, _| {
                Some(start)
            });
        }
        if config.producer.acks == Acks::None {
            self.add(MirrorCause::Setting("producer.acks=0".to_owned()), None, |_, record| {
                Some(history.reads[record.first_read?].at)
            });
        }
        if !config.refreshes_topics && self.is_undiscovered(flow, history) {
            self.add(MirrorCause::Setting("refresh.topics.enabled=false".to_owned()), None, |_, _| {
                Some(start)
            });
        }
        if !config.consumer.is_read_committed {
            self.add(MirrorCause::ReadUncommitted, None, |_, _| Some(start));
        }
    }

    /// Returns whether the partition was created after the start of the flow, and has never had a task.
    fn is_undiscovered(&self, flow: &Flow, history: &FlowPartition) -> bool {
        let created = self.sites.log(self.copied.records[0].log).history.created;
        history.passes.is_empty() && created.is_some_and(|(at, _)| !flow.interruptions.is_before_start(at))
    }

    /// Records the batches that have failed, and what a failed task has not stored as copied.
    fn of_failures(&mut self, history: &FlowPartition) {
        for (offsets, error, event) in &history.failed_batches {
            self.add_at(MirrorCause::TaskFailed(error.clone()), event, |_, record| {
                offsets.contains(&record.offset)
            });
        }
        if let Some((error, event)) = history.failure() {
            let position = self.copied.position();
            self.add_at(MirrorCause::TaskFailed(error.clone()), event, |n, _| n >= position);
        }
    }

    /// Returns what the flow was waiting for when its source was lost, if that was more than its ordinary lag.
    fn wait_at(&self, flow: &Flow, history: &FlowPartition, time: Instant) -> Option<FlowWait> {
        let StateAtLoss { has_task, has_leader, is_below_min_isr } =
            *flow.at_loss.get(&self.copied.partition)?;
        if self.sites.is_lost(flow.planned.to) {
            return Some(FlowWait::LostTarget);
        } else if self.is_undiscovered(flow, history) {
            return Some(FlowWait::Discovery {
                refresh_seconds: flow.config().refresh_topics_interval.as_secs(),
            });
        } else if !has_task {
            return Some(FlowWait::Task);
        }
        let unwritten =
            self.copied.records.iter().rev().take_while(|record| record.copied_at.is_none_or(|at| at > time));
        let reads = unwritten.clone().filter_map(|record| Some(history.reads[record.first_read?]));
        let waiting = reads.filter(|read| history.passes[read.pass].stopped_at.is_none_or(|at| at >= time));
        // A task that waits for the target's metadata reads nothing further.
        let awaits_metadata = !has_leader && self.copied.target.is_some();
        let unread =
            if awaits_metadata { unwritten.filter_map(|record| record.acked_at).min() } else { None };
        let since = waiting.map(|read| read.at).chain(unread).min()?;
        if since + STALLED_WRITE > time {
            return None;
        }
        Some(FlowWait::Write { is_below_min_isr })
    }

    /// Returns whether the partition has no running task, while a transaction is open in the log of positions, and the
    /// target has lost state. In exactly-once mode, a task reads that log to its end before it starts (KIP-618).
    fn awaits_hanging_transaction(&self, flow: &Flow, history: &FlowPartition) -> bool {
        let positions = flow.config().positions_topic(self.sites.name(flow.planned.from)).name;
        let mut logs = self.sites.logs(flow.planned.to).filter(|log| *log.id.partition.topic == *positions);
        history.passes.last().is_none_or(|pass| pass.stopped_at.is_some())
            && !self.state_losses(flow).is_empty()
            && logs.any(|log| log.replicas.values().any(|replica| replica.first_unstable_offset.is_some()))
    }

    /// Records why the records beyond the position of the flow were not copied.
    fn of_lag(&mut self, flow: &Flow, history: &FlowPartition) {
        let sites = self.sites;
        let position = self.copied.position();
        let from = flow.planned.from;
        let to = flow.planned.to;
        if let Some(loss) = sites.lost.get(&from) {
            let cause = MirrorCause::SiteLost {
                site: sites.name(from).to_owned(),
                wait: self.wait_at(flow, history, loss.at),
            };
            self.add_at(cause, loss, |n, record| {
                let was_copied = record.lost_copies.iter().any(|held| held.end > loss.at);
                n >= position && !was_copied || sites.is_lost(to) && !record.copies.is_empty()
            });
        }
        let lacks_topics = history.copies.is_empty()
            && [from, to].iter().any(|cluster| sites.clusters[*cluster].lacks_broker);
        let reason = if sites.has_no_node(flow) {
            "none of its nodes is running"
        } else if self.awaits_hanging_transaction(flow, history) {
            "its tasks cannot read their positions, behind a transaction that hangs since the target lost records"
        } else {
            match [from, to, 0].into_iter().find_map(|cluster| sites.clusters[cluster].impairment.as_deref())
            {
                Some(reason) => reason,
                _ => {
                    if lacks_topics {
                        "too few brokers are left to create its topics"
                    } else {
                        return;
                    }
                }
            }
        };
        let cause = MirrorCause::Blocked(format!("{} cannot copy them: {reason}", flow.name));
        self.add(cause, None, |n, _| (n >= position).then_some(Instant::NEVER));
    }
}

/// Records the causes across clusters.
#[derive(Debug, Default)]
pub struct Mirrors;

impl Detector for Mirrors {
    fn finish(&self, end: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (group, moved) in &model.group_moves.departures {
            let scope = Subject::Group(group.as_str().into()).whole();
            labels.add(Label::new(MirrorCause::GroupMoved, scope, moved.event).stalling());
        }
        if let Some(sites) = &end.sites {
            record(sites, labels);
        }
    }
}

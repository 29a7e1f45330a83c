//! The measurements that the limits and goals of `[expect]` need.
//!
//! | file | contents |
//! |---|---|
//! | `mod.rs` | [`Meter`]: collects the [`Measurements`]: failovers, ISR changes, quorum elections |
//! | `cause.rs` | the fault that caused a leader change, and its time |
//! | `availability.rs` | the availability of one partition: time without a leader, time without successful writes |
//! | `producer_waits.rs` | write outages of a single producer |
//! | `readers/` | the positions, stalls and lag of every reader |
//! | `corrections.rs` | the outages that are added or removed at the end of the run |
//! | `mirrors.rs` | flows, lost sites and failovers between clusters |
//! | `dropped.rs` | records that were never sent, or deleted early by retention |
//! | `commit_times.rs` | when each record was committed |
//! | `coverage.rs` | [`Coverage`]: counters for `reach` |

use std::collections::BTreeMap;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::{Election, MetadataEvent, Observation, PartitionSnapshot, TruncationReason};
use broker::wire::{ClientError, ErrorCode};
use plan::HostId;
use plan::history::{Acks, HistoryEvent, Value};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use reports::model::{
    Availability, ControllerElection, DroppedRecords, Failover, Group, IsrChange, Truncation,
};

mod availability;
mod cause;
pub mod commit_times;
pub mod corrections;
mod coverage;
mod dropped;
pub mod mirrors;
mod producer_waits;
pub mod readers;
#[cfg(test)]
mod tests;

use state::{EndOfRun, Model, PartitionStep, Step};

use crate::Interest;
use crate::causes::Observed;
use availability::AvailabilityTracker;
use cause::FailoverCauses;
use readers::{Reader, ReaderProgress, Readers, Stalled};

pub use coverage::Coverage;

/// All measurements of a run, in the form that reports use. The checker leaves those empty that no limit needs, and
/// the crate `diagnosis` adds them once all checks have finished.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Measurements {
    /// Every failover, in order of election.
    pub failovers: Vec<Failover>,
    /// Every ISR change, in order of commit.
    pub isr_changes: Vec<IsrChange>,
    /// Every truncation of a partition replica, in order.
    pub truncations: Vec<Truncation>,
    /// The records that were never sent or were deleted early, by topic.
    pub dropped_records: Vec<DroppedRecords>,
    /// The effects on applications that are neither anomalies nor outages.
    pub notices: Vec<reports::model::Notice>,
    /// The deleted topics that a client created again.
    pub recreated_topics: Vec<reports::model::RecreatedTopic>,
    /// Every election of the quorum.
    pub controller_elections: Vec<ControllerElection>,
    /// The longest stall and the highest lag of each reader.
    pub readers: Vec<ReaderProgress>,
    /// Consumer groups, by `group.id`.
    pub groups: BTreeMap<String, Group>,
    /// The topics that have used tiered storage, by name.
    pub tiered_topics: BTreeMap<String, reports::model::TieredTopic>,
    /// Share groups, by `group.id`.
    pub share_groups: BTreeMap<String, reports::model::ShareGroup>,
    /// Stream applications, by `application.id`.
    pub streams: BTreeMap<String, reports::model::Stream>,
    /// The availability of each partition, keyed by `topic/index`.
    pub availability: BTreeMap<String, Availability>,
    /// The totals of external clients.
    pub external: reports::model::ExternalClients,
    /// The flows, lost sites and failovers of a run with several clusters.
    pub mirroring: Option<reports::model::Mirroring>,
}

/// The current measurement state of one partition.
#[derive(Debug, Clone, Default)]
struct PartitionMeter {
    tracker: AvailabilityTracker,
    /// The leader's last proposal of an ISR, until it is committed.
    proposed: Vec<NodeId>,
    /// The indexes of the failovers after which no write has been acknowledged yet.
    unacked: Vec<usize>,
    /// The indexes of the failovers after which no record has been read yet.
    unread: Vec<usize>,
}

/// Follows the measurements of a run, without being able to change them.
pub trait MeterObserver {
    /// Processes an event. The model has seen it, and the meter has not.
    fn observe(&mut self, _observed: Observed<'_>, _meter: &Meter) {}
    /// Processes a stall that has just ended.
    fn on_stall(&mut self, _reader: &Reader, _stall: &Stalled, _model: &Model) {}
}

impl MeterObserver for () {}

/// The collector of a run's measurements.
#[derive(Debug, Clone, Default)]
pub struct Meter {
    measured: Measurements,
    partitions: VecMap<TopicPartition, PartitionMeter>,
    fenced_at: VecMap<NodeId, Instant>,
    causes: FailoverCauses,
    /// The progress of every reader.
    pub readers: Readers,
    /// When each record was committed.
    pub commit_times: commit_times::CommitTimes,
    /// When a partition of `__transaction_state` last changed.
    transaction_log_changed_at: Instant,
    /// The start and the end of the time for which each application was blocked since its last record.
    blocked: VecMap<HostId, (Instant, Instant)>,
    /// The partitions on which sends of each producer have failed since its last acknowledgement.
    failing: VecMap<HostId, VecSet<TopicPartition>>,
}

impl Meter {
    /// The frequent kinds of events that no measurement or [`Coverage`] counter depends on.
    pub(crate) const IGNORED: Interest = Interest::APPENDED
        .and(Interest::FLUSHED)
        .and(Interest::FETCHER)
        .and(Interest::BECAME_FOLLOWER)
        .and(Interest::ISR_COMMITTED)
        .and(Interest::FETCH_SESSION)
        .and(Interest::QUORUM_FETCHED)
        .and(Interest::QUORUM_HIGH_WATERMARK)
        .and(Interest::METADATA_APPLIED);

    /// Returns whether the next event must be observed even if its kind is ignored.
    pub(crate) fn is_sample_due(&self, now: Instant) -> bool {
        self.readers.is_sample_due(now)
    }

    /// Processes one event.
    pub fn observe(&mut self, observed: Observed<'_>, observer: &mut dyn MeterObserver) {
        let Observed { event, step, model } = observed;
        self.readers.cancel_waits(step, model);
        self.readers.report_stalls(observer, model);
        observer.observe(observed, self);
        self.readers.observe(event, model);
        dropped::count(&mut self.measured.dropped_records, event, &self.commit_times, model);
        if let (Some(log), EventData::Node(observation)) = (step.log, &event.data) {
            self.on_log_event(event, log, observation, step, model);
        }
        if let Some((log, lost_from)) = changed_log(observed) {
            self.commit_times.entry(log).or_default().set_end(model.log(log).committed.end(), event.at);
            self.readers.on_log_changed(log, lost_from, model);
            self.end_outage_at_abort(log, model);
        }
        match (&event.data, event.host) {
            (EventData::Node(observation), Some(host)) => self.node(event, host, observation, step, model),
            (EventData::Client(data), Some(host)) => self.on_client_event(event, host, data, model),
            (EventData::World(data), host) => self.on_world_event(event, host, data, model),
            _ => {}
        }
        self.readers.report_stalls(observer, model);
    }

    /// Tracks the truncations of a partition's replicas.
    fn on_log_event(
        &mut self,
        event: &TraceEvent,
        index: usize,
        observation: &Observation,
        step: &Step,
        model: &Model,
    ) {
        let log = model.log(index);
        let removed = match observation {
            Observation::Truncated { from, to, .. } => Some(*to..*from),
            _ => step.reopened.as_ref().map(|reopened| reopened.unchanged_end..reopened.previous_end),
        };
        if let Some((removed, host)) =
            removed.filter(|removed| !removed.is_empty() && !log.id.is_metadata()).zip(event.host)
        {
            let is_replication = matches!(observation, Observation::Truncated { reason, .. } if *reason != TruncationReason::Recovery);
            self.measured.truncations.push(Truncation {
                t_us: event.at.0,
                event: event.event,
                node: model.name(host),
                partition: log.id.partition.to_string(),
                offsets: [removed.start, removed.end - 1].map(reports::model::Offset),
                is_recovery: !is_replication,
            });
        }
    }

    fn node(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        observation: &Observation,
        step: &Step,
        model: &Model,
    ) {
        match observation {
            Observation::MetadataCommitted { record, .. } if step.is_new_metadata => {
                self.on_metadata_record(event, record, step, model)
            }
            Observation::LogDirFailed { logs, .. } => {
                for log in logs.iter().filter(|log| leads(host, log, model)) {
                    self.partitions
                        .entry(log.partition.clone())
                        .or_default()
                        .tracker
                        .on_leader_lost(event.at);
                }
            }
            Observation::IsrProposed { log, to, .. } => {
                self.partitions.entry(log.partition.clone()).or_default().proposed.clone_from(to);
            }
            Observation::BecameLeader { log, leader_epoch, epoch_start, .. } if step.takeover.is_some() => {
                let current = self.partitions.entry(log.partition.clone()).or_default();
                current.tracker.on_become_leader(event.at, *leader_epoch, *epoch_start);
                let matching = current.unacked.iter().rev().find_map(|index| {
                    let failover = &self.measured.failovers[*index];
                    (failover.new_epoch == *leader_epoch).then_some(*index)
                });
                if let Some(index) = matching {
                    self.measured.failovers[index].leader_active_us.get_or_insert(event.at.0);
                }
            }
            Observation::FirstUndecided { log, offset } if leads(host, log, model) => {
                let tracker = &mut self.partitions.entry(log.partition.clone()).or_default().tracker;
                tracker.set_first_unstable_offset(event.at, *offset);
            }
            Observation::Truncated { log, from, to, reason } if *reason != TruncationReason::Recovery => {
                self.truncated(&log.partition, (from - to).max(0) as u64);
            }
            Observation::BrokerState { state: "shutting-down" } => {
                self.causes.mark_down(host, event.event, event.at)
            }
            Observation::ControllerActive { epoch, active: true } => {
                if let Some(NodeId(leader)) = model.node_of(host) {
                    let (t_us, node, event) = (event.at.0, model.name(host), Some(event.event));
                    let election = ControllerElection { t_us, epoch: *epoch, leader, node, event };
                    self.measured.controller_elections.push(election);
                }
            }
            _ => {}
        }
    }

    /// Ends a read outage, as a delivery does, if an abort has just been committed that leaves nothing to read.
    fn end_outage_at_abort(&mut self, index: usize, model: &Model) {
        let log = model.log(index);
        if let Some(PartitionMeter { tracker, .. }) = self.partitions.get_mut(&log.id.partition)
            && let Some(from) = tracker.ended_transaction.take()
            && log.first_readable(from, log.committed.end().max(from), true).is_none()
        {
            tracker.read(model.now(), &log.id.partition, model);
        }
    }

    fn on_metadata_record(&mut self, event: &TraceEvent, data: &MetadataEvent, step: &Step, model: &Model) {
        match data {
            MetadataEvent::BrokerFenced { broker } => self.fenced(event.at, *broker, model),
            MetadataEvent::BrokerUnfenced { broker } => {
                if let Some(host) = model.host_of(*broker) {
                    self.causes.mark_up(host);
                }
            }
            MetadataEvent::PartitionChanged { log, state, .. } => {
                if let Some(change) = &step.partition {
                    self.on_partition_changed(event, &log.partition, state, change, model);
                }
            }
            MetadataEvent::TopicDeleted { topic, .. } => {
                for (_, current) in
                    self.partitions.iter_mut().filter(|(partition, _)| *partition.topic == **topic)
                {
                    current.tracker.finish(event.at, model);
                    let availability = std::mem::take(&mut current.tracker.availability);
                    *current = PartitionMeter::default();
                    current.tracker.availability = availability;
                }
            }
            _ => {}
        }
    }

    /// Attributes truncated records to the partition's latest failover, regardless of which leader wrote
    /// them.
    fn truncated(&mut self, partition: &TopicPartition, records: u64) {
        let partition = partition.to_string();
        let last = self.measured.failovers.iter_mut().rev().find(|failover| failover.partition == partition);
        if let Some(failover) = last {
            failover.truncated_records += records;
        }
    }

    /// Records that a broker was fenced. The fencing record may follow the elections that it causes, in the
    /// same batch.
    fn fenced(&mut self, at: Instant, broker: NodeId, model: &Model) {
        self.fenced_at.insert(broker, at);
        let just_elected =
            self.measured.failovers.iter_mut().rev().take_while(|failover| failover.elected_us == Some(at.0));
        for failover in just_elected.filter(|failover| failover.old_leader == Some(broker.0)) {
            failover.detected_us.get_or_insert(at.0);
            if failover.fault_us.is_none() {
                // The controller may notice a fault only after its end.
                let fault = model.host_of(broker).and_then(|host| model.fault_at(host, u64::MAX));
                (failover.cause, failover.fault_us) =
                    fault.and_then(|start| Some((start.fault?, start.at.0))).unzip();
            }
        }
    }

    fn on_partition_changed(
        &mut self,
        event: &TraceEvent,
        partition: &TopicPartition,
        state: &PartitionSnapshot,
        change: &PartitionStep,
        model: &Model,
    ) {
        if *partition.topic == *broker::transaction::TRANSACTION_STATE_TOPIC {
            self.transaction_log_changed_at = event.at;
        }
        let current = self.partitions.entry(partition.clone()).or_default();
        let Some(before) = &change.before else {
            current.tracker.on_partition_changed(event.at, state, false);
            return;
        };
        if before.isr != state.isr {
            let reason = isr_reason(&current.proposed, before, state, change, model);
            if has_same_members(&current.proposed, &state.isr) {
                current.proposed.clear();
            }
            self.measured.isr_changes.push(IsrChange {
                t_us: event.at.0,
                partition: partition.to_string(),
                from: ids(&before.isr),
                to: ids(&state.isr),
                reason: reason.to_owned(),
                event: Some(event.event),
            });
        }
        let new_leader = state.leader.filter(|leader| Some(*leader) != change.last_leader);
        let cause = change
            .last_leader
            .and_then(|leader| model.host_of(leader))
            .and_then(|host| self.causes.of(host, &model.firings));
        let (cause, fault) = cause.unzip();
        if new_leader.is_some() {
            current.tracker.interrupt(fault.unwrap_or(event.at), "leader moved");
        }
        let has_shrunk = before.isr.iter().any(|member| !state.isr.contains(member));
        current.tracker.on_partition_changed(event.at, state, has_shrunk);
        let Some(new_leader) = new_leader else { return };
        let detected = change.last_leader.and_then(|leader| self.fenced_at.get(&leader)).copied();
        current.unacked.push(self.measured.failovers.len());
        current.unread.push(self.measured.failovers.len());
        self.measured.failovers.push(Failover {
            partition: partition.to_string(),
            cause,
            old_leader: change.last_leader.map(|NodeId(id)| id),
            new_leader: Some(new_leader.0),
            old_epoch: before.leader_epoch,
            new_epoch: state.leader_epoch,
            unclean: change.election == Election::Unclean,
            fault_us: fault.map(|at| at.0),
            detected_us: detected.filter(|at| fault.is_some_and(|fault| *at >= fault)).map(|at| at.0),
            elected_us: Some(event.at.0),
            isr_before: ids(&before.isr),
            isr_after: ids(&state.isr),
            event: Some(event.event),
            ..Failover::default()
        });
    }

    fn on_client_event(&mut self, event: &TraceEvent, host: HostId, data: &HistoryEvent, model: &Model) {
        match data {
            HistoryEvent::Blocked { time } => {
                let since = Instant(event.at.0.saturating_sub(time.as_micros() as u64));
                self.blocked.entry(host).or_insert((since, event.at)).1 = event.at;
            }
            HistoryEvent::Sent { partition, values } => {
                // A record that is written long after a slow commit has not waited for it.
                let blocked =
                    self.blocked.remove(&host).filter(|(_, end)| event.at - *end <= Duration::from_secs(1));
                let since = blocked.map_or(event.at, |(since, _)| since);
                let linger = || {
                    model.config().producer_of(values.first).map_or(Duration::ZERO, |one| one.limits.linger)
                };
                let tracker = &mut self.partitions.entry(partition.clone()).or_default().tracker;
                // A producer whose other records still wait has not recovered.
                if !self.failing.contains_key(&host) || model.client(host).in_flight <= values.count() {
                    let healed_at = self.failing.get(&host).and_then(|_| model.firings.healed_at(host));
                    tracker.close_if_idle(
                        since,
                        self.transaction_log_changed_at.max(healed_at.unwrap_or_default()),
                    );
                }
                tracker.sent(host, *values, since, linger);
            }
            HistoryEvent::Failed { partition, values, error, .. } => {
                let tracker = &mut self.partitions.entry(partition.clone()).or_default().tracker;
                self.failing.entry(host).or_default().insert(partition.clone());
                let is_fenced = model.config().is_fenced_send(host, *error);
                match is_unrelated_to_outage(*error) && !is_fenced {
                    true => tracker.rejected(host, values, event.at),
                    false => tracker.failed(host, values, event.at, is_fenced),
                }
            }
            HistoryEvent::Acked { partition, acks, base_offset, values, .. } => {
                self.on_acked(host, partition, (*acks, *base_offset), values, model)
            }
            HistoryEvent::Polled { partition, records } => {
                let Some(current) = self.partitions.get_mut(partition) else { return };
                if model.config().is_standalone_consumer(host) {
                    current.tracker.read(event.at, partition, model);
                }
                let newest = records.last().map(|(offset, _)| *offset);
                let Some(epoch) = newest.and_then(|newest| current.tracker.serving_epoch(newest)) else {
                    return;
                };
                for index in take_completed(&mut current.unread, &self.measured.failovers, epoch) {
                    self.measured.failovers[index].first_read_us = Some(event.at.0);
                }
            }
            _ => {}
        }
    }

    fn on_acked(
        &mut self,
        host: HostId,
        partition: &TopicPartition,
        (acks, base_offset): (Acks, Option<Offset>),
        values: &[Value],
        model: &Model,
    ) {
        let now = model.now();
        let Some(current) = self.partitions.get_mut(partition) else { return };
        let waited_since = current.tracker.oldest_pending_send();
        let sent_at = current.tracker.complete(host, values, now);
        current.tracker.producer_waits.count_from(host, Some(now));
        for failed in self.failing.remove(&host).iter().flatten() {
            self.partitions.entry(failed.clone()).or_default().tracker.on_producer_recovered(
                now,
                sent_at,
                model.firings.healed_at(host),
            );
        }
        let Some(current) = self.partitions.get_mut(partition) else { return };
        let newest = base_offset.map(|base| base + values.len() as Offset - 1);
        let is_on_leader = || newest.is_some_and(|newest| leader_has(partition, newest, model));
        let proves_availability = current.tracker.proves_availability(acks, is_on_leader);
        let epoch =
            newest.filter(|_| proves_availability).and_then(|newest| current.tracker.serving_epoch(newest));
        let Some(epoch) = epoch else {
            return current
                .tracker
                .on_unproven_ack(now, sent_at.filter(|_| acks == Acks::Leader && !is_on_leader()));
        };
        current.tracker.succeeded(now, waited_since);
        for index in take_completed(&mut current.unacked, &self.measured.failovers, epoch) {
            let failover = &mut self.measured.failovers[index];
            failover.first_ack_us = Some(now.0);
            let blocked_since = waited_since.map(|since| since.0).max(failover.fault_us);
            failover.unavailable_us = since(blocked_since, failover.first_ack_us);
        }
    }

    fn on_world_event(&mut self, event: &TraceEvent, host: Option<HostId>, data: &WorldEvent, model: &Model) {
        let Some(host) = host else { return };
        if matches!(data, WorldEvent::Paused | WorldEvent::Resumed | WorldEvent::Started { .. }) {
            let from = (!matches!(data, WorldEvent::Paused)).then_some(event.at);
            self.partitions.values_mut().for_each(|one| one.tracker.producer_waits.count_from(host, from));
        }
        match data {
            WorldEvent::Stopped { kind: StopKind::End } => {}
            WorldEvent::Stopped { .. } | WorldEvent::Paused => {
                self.causes.mark_down(host, event.event, event.at);
                if matches!(data, WorldEvent::Stopped { .. }) {
                    self.partitions
                        .values_mut()
                        .for_each(|current| current.tracker.on_producer_stopped(host, event.at));
                }
                self.for_each_led_partition(host, model, |tracker| tracker.on_leader_lost(event.at));
            }
            WorldEvent::Resumed => {
                self.causes.mark_up(host);
                self.for_each_led_partition(host, model, |tracker| tracker.on_leader_available(event.at));
            }
            _ => {}
        }
    }

    /// Calls `apply` for each partition that this host leads according to the committed metadata.
    fn for_each_led_partition(
        &mut self,
        host: HostId,
        model: &Model,
        mut apply: impl FnMut(&mut AvailabilityTracker),
    ) {
        let Some(node) = model.node_of(host) else { return };
        for (_, log) in model.logs() {
            if log.partition.as_ref().is_some_and(|partition| partition.leader == Some(node)) {
                apply(&mut self.partitions.entry(log.id.partition.clone()).or_default().tracker);
            }
        }
    }

    /// Ends the run and returns the measurements.
    pub fn finish(&mut self, end: &EndOfRun, model: &Model) -> Measurements {
        self.measured.mirroring = end.sites.as_deref().map(mirrors::measure);
        for (partition, mut current) in std::mem::take(&mut self.partitions) {
            current.tracker.finish(end.at, model);
            self.measured.availability.insert(partition.to_string(), current.tracker.availability);
        }
        self.measured.readers = self.readers.finish(end.at, model);
        for failover in &mut self.measured.failovers {
            failover.detect_us = since(failover.fault_us, failover.detected_us);
            failover.elect_us = since(failover.detected_us, failover.elected_us);
        }
        std::mem::take(&mut self.measured)
    }
}

/// Returns the log of the partition whose committed records an event has changed, and the first offset that it has lost.
pub fn changed_log(Observed { event, step, model }: Observed<'_>) -> Option<(usize, Option<Offset>)> {
    let log = step.log?;
    let is_commit = matches!(event.data, EventData::Node(Observation::HighWatermark { leader: Some(_), .. }));
    if !(is_commit || step.takeover.is_some() || step.deletion.is_some()) || model.log(log).id.is_metadata() {
        return None;
    }
    Some((log, step.conflict.or(step.takeover.iter().flatten().map(|loss| loss.from).next())))
}

/// Returns whether this host leads the partition according to the committed metadata.
fn leads(host: HostId, log: &LogId, model: &Model) -> bool {
    let state = model.log_of(&log.partition).and_then(|log| model.log(log).partition.as_ref());
    state.is_some_and(|state| state.leader.is_some() && state.leader == model.node_of(host))
}

/// Returns whether the error of a send concerns its records or its producer, and not the partition. A producer that
/// names topics instead of their ids counts as writing to a deleted one until it refreshes its metadata.
fn is_unrelated_to_outage(error: ClientError) -> bool {
    error.is_rejection()
        || matches!(
            error,
            ClientError::Code(ErrorCode::InvalidProducerEpoch)
                | ClientError::Fenced
                | ClientError::AckedByDeletedTopic
        )
}

/// Returns whether the log of the partition's committed leader has reached this offset.
fn leader_has(partition: &TopicPartition, offset: Offset, model: &Model) -> bool {
    let log = model.log_of(partition).map(|log| model.log(log));
    log.and_then(|log| log.replica(model.leader_of(log)?)).is_some_and(|leader| leader.chain.end() > offset)
}

/// Returns the time between two instants, if both are known.
fn since(from: Option<u64>, to: Option<u64>) -> Option<u64> {
    Some(to?.saturating_sub(from?))
}

fn ids(nodes: &[NodeId]) -> Vec<i32> {
    nodes.iter().map(|node| node.0).collect()
}

/// Returns a duration in microseconds.
pub fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// Removes and returns the open failovers up to `epoch`, whose leader has now served a client.
fn take_completed(open: &mut Vec<usize>, failovers: &[Failover], epoch: LeaderEpoch) -> Vec<usize> {
    let count = open.iter().take_while(|index| failovers[**index].new_epoch <= epoch).count();
    open.drain(..count).collect()
}

fn has_same_members(one: &[NodeId], other: &[NodeId]) -> bool {
    one.len() == other.len() && one.iter().all(|node| other.contains(node))
}

/// Returns the reason for an ISR change.
fn isr_reason(
    proposed: &[NodeId],
    before: &PartitionSnapshot,
    state: &PartitionSnapshot,
    change: &PartitionStep,
    model: &Model,
) -> &'static str {
    let leaves = |node: &&NodeId| !state.isr.contains(node);
    let is_leaving =
        |node: &NodeId| model.cluster().broker(*node).is_some_and(|broker| broker.is_shutting_down);
    // The last member leaves without a proposal, because no leader is left to make one.
    let is_zookeeper_mode = model.cluster().is_zookeeper_mode();
    let is_proposed = match is_zookeeper_mode {
        true => before.leader_epoch == state.leader_epoch && !has_same_members(&before.isr, &state.isr),
        false => !proposed.is_empty() && has_same_members(proposed, &state.isr),
    };
    let is_released =
        |node: &NodeId| state.removing.contains(node) && model.cluster().is_fenced(*node) == Some(false);
    let joins = |node: &NodeId| !before.isr.contains(node);
    match (is_proposed, change.election) {
        (_, Election::Unclean) if state.isr == before.last_known_elr => "last known leader",
        (_, Election::Unclean) => "unclean election",
        (true, _) if state.isr.len() > before.isr.len() => "caught up",
        (true, _) => "replica.lag.time.max.ms",
        (false, _) if before.replicas != state.replicas => "reassignment",
        (false, _) if state.isr.iter().any(joins) => "elected from the ELR",
        (false, _) if before.isr.iter().filter(leaves).any(is_leaving) => "controlled shutdown",
        (false, _)
            if before
                .isr
                .iter()
                .filter(leaves)
                .any(|node| model.is_offline(model.log(change.log), *node)) =>
        {
            "log directory failed"
        }
        (false, _) if is_zookeeper_mode && before.isr.iter().filter(leaves).any(is_released) => {
            "reassignment"
        }
        (false, _) if is_zookeeper_mode => "session expired",
        (false, _) => "fenced",
    }
}

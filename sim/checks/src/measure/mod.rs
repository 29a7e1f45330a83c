//! The measurements that the limits of `[expect]` need.
//!
//! | file | contents |
//! |---|---|
//! | `mod.rs` | [`Meter`]: collects the [`Measurements`] |
//! | `cause.rs` | the fault that caused a leader change, and its time |
//! | `availability.rs` | the availability of one partition: time without a leader, time without successful writes |
//! | `producer_waits.rs` | write outages of a single producer |
//! | `readers/` | the positions, stalls and lag of every reader |
//! | `corrections.rs` | the outages that are added or removed at the end of the run |
//! | `mirrors.rs` | the stalls and lag of flows, and the interruptions in failovers between clusters |
//! | `dropped.rs` | records that were never sent, or deleted early by retention |

use std::collections::BTreeMap;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, LogId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::{MetadataEvent, Observation, PartitionSnapshot};
use broker::wire::{ClientError, ErrorCode};
use plan::HostId;
use plan::history::{Acks, HistoryEvent, Value};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use reports::model::{
    Availability, ControllerElection, DroppedRecords, Failover, Group, IsrChange, PartitionName, Truncation,
};
use state::commit_times::CommitTimes;

mod availability;
mod cause;
pub mod corrections;
mod dropped;
pub mod mirrors;
mod producer_waits;
pub mod readers;

use state::{EndOfRun, Model, ModelStep, PartitionStep};

use crate::Interest;
use crate::causes::Observed;
use availability::AvailabilityTracker;
use cause::FailoverCauses;
use readers::{MeasuredReader, ReaderProgress, Readers, Stalled};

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
    /// The periods in which no controller could change the metadata.
    pub controller_outages: Vec<reports::model::ControllerOutage>,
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
    pub availability: BTreeMap<PartitionName, Availability>,
    /// The totals of external clients.
    pub external: reports::model::ExternalClients,
    /// The flows, lost sites and failovers of a run with several clusters.
    pub mirroring: Option<reports::model::Mirroring>,
}

/// Follows the measurements of a run, without being able to change them.
pub trait MeterObserver {
    /// Processes an event. The model has seen it, and the meter has not.
    fn observe(&mut self, _observed: Observed<'_>, _meter: &Meter) {}
    /// Processes a stall that has just ended.
    fn on_stall(&mut self, _reader: &MeasuredReader, _stall: &Stalled, _model: &Model) {}
    /// Processes a write that the leader of an epoch has acknowledged, with the time since which writes had waited.
    fn on_write(&mut self, _: &TopicPartition, _: LeaderEpoch, _since: Option<Instant>, _now: Instant) {}
    /// Processes a delivery of records by the leader of an epoch.
    fn on_read(&mut self, _: &TopicPartition, _: LeaderEpoch, _now: Instant) {}
}

impl MeterObserver for () {}

/// The collector of a run's measurements.
#[derive(Debug, Clone, Default)]
pub struct Meter {
    measured: Measurements,
    partitions: VecMap<TopicPartition, AvailabilityTracker>,
    causes: FailoverCauses,
    /// The progress of every reader.
    pub readers: Readers,
    /// When each record was committed.
    pub commit_times: CommitTimes,
    /// When a partition of `__transaction_state` last changed.
    transaction_log_changed_at: Instant,
    /// The start and the end of the time for which each application was blocked since its last record.
    blocked: VecMap<HostId, (Instant, Instant)>,
    /// Since when each application has been blocked for lack of metadata, if it still is.
    awaiting_metadata: VecMap<HostId, Instant>,
    /// The partitions on which sends of each producer have failed since its last acknowledgement.
    failing: VecMap<HostId, VecSet<TopicPartition>>,
}

/// The records of one acknowledgement to a producer.
struct AckedRecords<'a> {
    partition: &'a TopicPartition,
    acks: Acks,
    base_offset: Option<Offset>,
    values: &'a [Value],
}

impl Meter {
    /// The frequent kinds of events that no measurement or coverage counter depends on.
    pub(crate) const IGNORED: Interest = Interest::APPENDED
        .and(Interest::FLUSHED)
        .and(Interest::FETCHER)
        .and(Interest::BECAME_FOLLOWER)
        .and(Interest::ISR_COMMITTED)
        .and(Interest::FETCH_SESSION)
        .and(Interest::QUORUM_FETCHED)
        .and(Interest::QUORUM_HIGH_WATERMARK)
        .and(Interest::METADATA_APPLIED);

    /// Processes one event.
    pub fn observe(&mut self, observed: Observed<'_>, observer: &mut dyn MeterObserver) {
        let Observed { event, step, model } = observed;
        self.readers.cancel_waits(step, model);
        self.readers.report_stalls(observer, model);
        observer.observe(observed, self);
        self.readers.observe(event, model);
        dropped::count(&mut self.measured.dropped_records, event, &self.commit_times, model);
        if let Some((log, lost_from)) = changed_log(observed) {
            self.commit_times.entry(log).or_default().set_end(model.log(log).committed.end(), event.at);
            self.readers.on_log_changed(log, lost_from, model);
            self.end_outage_at_abort(log, model);
        }
        match (&event.data, event.host) {
            (EventData::Node(observation), Some(host)) => self.node(host, observation, observed),
            (EventData::Client(data), Some(host)) => self.on_client_event(event, host, data, model, observer),
            (EventData::World(data), host) => self.on_world_event(event, host, data, model),
            _ => {}
        }
        self.readers.report_stalls(observer, model);
    }

    fn node(
        &mut self,
        host: HostId,
        observation: &Observation,
        Observed { event, step, model }: Observed<'_>,
    ) {
        match observation {
            Observation::MetadataCommitted { record, .. } if step.is_new_metadata => {
                self.on_metadata_record(event, record, step, model)
            }
            Observation::LogDirFailed { logs, .. } => {
                for log in logs.iter().filter(|log| leads(host, log, model)) {
                    self.tracker(&log.partition).on_leader_lost(event.at);
                }
            }
            Observation::BecameLeader { log, leader_epoch, epoch_start, .. } if step.takeover.is_some() => {
                self.tracker(&log.partition).on_become_leader(event.at, *leader_epoch, *epoch_start);
            }
            Observation::FirstUndecided { log, offset } if leads(host, log, model) => {
                self.tracker(&log.partition).set_first_unstable_offset(event.at, *offset);
            }
            Observation::BrokerState { state: "shutting-down" } => {
                self.causes.mark_down(host, event.event, event.at)
            }
            _ => {}
        }
    }

    /// Ends a read outage, as a delivery does, if an abort has just been committed that leaves nothing to read.
    fn end_outage_at_abort(&mut self, index: usize, model: &Model) {
        let log = model.log(index);
        if let Some(tracker) = self.partitions.get_mut(&log.id.partition)
            && let Some(from) = tracker.ended_transaction.take()
            && log.first_readable(from, log.committed.end().max(from), true).is_none()
        {
            tracker.read(model.now(), &log.id.partition, model);
        }
    }

    fn on_metadata_record(
        &mut self,
        event: &TraceEvent,
        data: &MetadataEvent,
        step: &ModelStep,
        model: &Model,
    ) {
        match data {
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
                for (_, tracker) in
                    self.partitions.iter_mut().filter(|(partition, _)| *partition.topic == **topic)
                {
                    tracker.finish(event.at, model);
                    let availability = std::mem::take(&mut tracker.availability);
                    *tracker = AvailabilityTracker::default();
                    tracker.availability = availability;
                }
            }
            _ => {}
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
        if *partition.topic == *broker::TRANSACTION_STATE_TOPIC {
            self.transaction_log_changed_at = event.at;
        }
        let Some(before) = &change.before else {
            return self.tracker(partition).on_partition_changed(event.at, state, false);
        };
        if state.leader.is_some() && state.leader != change.last_leader {
            let since = self.failover_cause(change, model).map_or(event.at, |(_, at)| at);
            self.tracker(partition).interrupt(since, "leader moved");
        }
        let has_shrunk = before.isr.iter().any(|member| !state.isr.contains(member));
        self.tracker(partition).on_partition_changed(event.at, state, has_shrunk);
    }

    /// Returns the fault that has cost a partition its last leader, and the time of that fault.
    pub fn failover_cause(&self, change: &PartitionStep, model: &Model) -> Option<(String, Instant)> {
        self.causes.of(model.host_of(change.last_leader?)?, &model.firings)
    }

    fn tracker(&mut self, partition: &TopicPartition) -> &mut AvailabilityTracker {
        self.partitions.entry(partition.clone()).or_default()
    }

    fn on_client_event(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        data: &HistoryEvent,
        model: &Model,
        observer: &mut dyn MeterObserver,
    ) {
        match data {
            HistoryEvent::AwaitsMetadata => _ = self.awaiting_metadata.insert(host, event.at),
            HistoryEvent::Blocked { time } => {
                self.awaiting_metadata.remove(&host);
                let since = Instant(event.at.0.saturating_sub(time.as_micros() as u64));
                self.blocked.entry(host).or_insert((since, event.at)).1 = event.at;
            }
            HistoryEvent::Sent { partition, values } => {
                self.awaiting_metadata.remove(&host);
                // A record that is written long after a slow commit has not waited for it.
                let blocked =
                    self.blocked.remove(&host).filter(|(_, end)| event.at - *end <= Duration::from_secs(1));
                let since = blocked.map_or(event.at, |(since, _)| since);
                let linger = || {
                    model
                        .config()
                        .producer_of(values.first)
                        .map_or(Duration::ZERO, |producer| producer.limits.linger)
                };
                let tracker = self.partitions.entry(partition.clone()).or_default();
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
                let tracker = self.partitions.entry(partition.clone()).or_default();
                self.failing.entry(host).or_default().insert(partition.clone());
                if model.config().is_fenced_send(host, *error) {
                    tracker.failed(host, values, event.at, true);
                } else if is_unrelated_to_outage(*error) {
                    tracker.rejected(host, values, event.at);
                } else if *error == ClientError::TransactionAborted {
                    tracker.aborted(host, values, event.at);
                } else {
                    tracker.failed(host, values, event.at, false);
                }
            }
            HistoryEvent::Acked { partition, acks, base_offset, values, .. } => {
                let acked = AckedRecords { partition, acks: *acks, base_offset: *base_offset, values };
                self.on_acked(host, acked, model, observer)
            }
            HistoryEvent::TransactionEnded { is_committed: Some(false) } => {
                for partition in self.failing.get(&host).into_iter().flatten() {
                    self.partitions.entry(partition.clone()).or_default().on_transaction_aborted(event.at);
                }
            }
            HistoryEvent::Polled { partition, records, .. } => {
                let Some(tracker) = self.partitions.get_mut(partition) else { return };
                if model.config().is_standalone_consumer(host) {
                    tracker.read(event.at, partition, model);
                }
                let newest = records.last().map(|(offset, _)| *offset);
                if let Some(epoch) = newest.and_then(|newest| tracker.serving_epoch(newest)) {
                    observer.on_read(partition, epoch, event.at);
                }
            }
            _ => {}
        }
    }

    fn on_acked(
        &mut self,
        host: HostId,
        acked: AckedRecords<'_>,
        model: &Model,
        observer: &mut dyn MeterObserver,
    ) {
        let AckedRecords { partition, acks, base_offset, values } = acked;
        let now = model.now();
        let Some(tracker) = self.partitions.get_mut(partition) else { return };
        let waited_since = tracker.oldest_pending_send();
        let sent_at = tracker.complete(host, values, now);
        tracker.producer_waits.count_from(host, Some(now));
        for failed in self.failing.remove(&host).iter().flatten() {
            self.tracker(failed).on_producer_recovered(now, sent_at, model.firings.healed_at(host));
        }
        let Some(tracker) = self.partitions.get_mut(partition) else { return };
        let newest = base_offset.map(|base| base + values.len() as Offset - 1);
        let is_on_leader = || newest.is_some_and(|newest| leader_has(partition, newest, model));
        let proves_availability = tracker.proves_availability(acks, is_on_leader);
        let epoch =
            if proves_availability { newest.and_then(|newest| tracker.serving_epoch(newest)) } else { None };
        let Some(epoch) = epoch else {
            // The previous leader has appended these records, and the current one has committed them.
            if acks == Acks::All && tracker.is_served_and_idle() && is_on_leader() {
                return tracker.succeeded(now, waited_since);
            }
            let is_counted = acks == Acks::All || acks == Acks::Leader && !is_on_leader();
            return tracker.on_unproven_ack(now, if is_counted { sent_at } else { None });
        };
        tracker.succeeded(now, waited_since);
        observer.on_write(partition, epoch, waited_since, now);
    }

    fn on_world_event(&mut self, event: &TraceEvent, host: Option<HostId>, data: &WorldEvent, model: &Model) {
        let Some(host) = host else { return };
        if matches!(data, WorldEvent::Paused | WorldEvent::Resumed | WorldEvent::Started { .. }) {
            for tracker in self.partitions.values_mut() {
                match data {
                    WorldEvent::Paused => tracker.producer_waits.count_from(host, None),
                    WorldEvent::Resumed => tracker.producer_waits.count_from(host, Some(event.at)),
                    _ => tracker.producer_waits.on_started(host),
                }
            }
        }
        match data {
            WorldEvent::Stopped { kind: StopKind::End } => {}
            WorldEvent::Stopped { .. } | WorldEvent::Paused => {
                self.causes.mark_down(host, event.event, event.at);
                if matches!(data, WorldEvent::Stopped { .. }) {
                    let blocked_since = self.awaiting_metadata.remove(&host);
                    for tracker in self.partitions.values_mut() {
                        tracker.on_producer_stopped(host, blocked_since, event.at);
                    }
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
                apply(self.tracker(&log.id.partition));
            }
        }
    }

    /// Ends the run and returns the measurements.
    pub fn finish(&mut self, end: &EndOfRun, model: &Model) -> Measurements {
        self.measured.mirroring = end.sites.as_deref().map(mirrors::measure);
        for (partition, mut tracker) in std::mem::take(&mut self.partitions) {
            tracker.finish(end.at, model);
            self.measured.availability.insert(state::partition_name(&partition), tracker.availability);
        }
        self.measured.readers = self.readers.finish(end.at, model);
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
    let lost = step.takeover.and(step.fork.as_ref()).map(|fork| fork.offsets.start);
    Some((log, step.conflict.or(lost)))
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

/// Returns a duration in microseconds.
pub fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

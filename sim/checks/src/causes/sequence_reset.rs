//! Records that idempotence does not protect: a producer sends them again under new sequence numbers
//! (KIP-360), or the leader has no state by which to recognise a retry. The scope is always what the producer
//! had in flight to one partition.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicId, TopicPartition};
use broker::trace::{AppendRole, BatchSummary, Observation};
use broker::wire::{ApiKey, ClientError};
use plan::HostId;
use plan::history::{HistoryEvent, Value};
use plan::trace::{EventData, WorldEvent};
use reports::model::CauseKind;
use scenarios::model::FaultAction;
use state::Model;

use crate::anomaly::Subject;
use crate::causes::behaviour::{Explains, RETRY_APPENDED};
use crate::causes::label::LabelId;
use crate::causes::send_failed::{Limit, SendFailure};
use crate::causes::state_expired::Expiry;
use crate::causes::topic_replaced::{Carryover, ReplacedTopic};
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Label, Labels, Observed};

/// A broker recognises a retry of this many of a producer's last batches. Source:
/// `ProducerStateEntry.NUM_BATCHES_TO_RETAIN`.
const NUM_BATCHES_TO_RETAIN: usize = 5;
/// An upper bound on the batches in flight: five for each of several leaders. Source: ours.
const RECENT_BATCHES: usize = 32;

/// Producer id, producer epoch and first sequence number of a batch.
type BatchIdentity = (ProducerId, ProducerEpoch, i32);

/// A batch that a leader appended.
#[derive(Debug, Clone, Copy)]
struct Appended {
    identity: BatchIdentity,
    offset: Offset,
    epoch: LeaderEpoch,
    max_timestamp: i64,
    event: u64,
}

impl Appended {
    /// Returns whether a replica may have expired the producer whose last batch this is. Brokers expire
    /// producers every `producer.id.expiration.check.interval.ms`, and when they rebuild a log's state.
    fn may_have_expired(&self, log: usize, host: HostId, model: &Model) -> bool {
        let expires_at_ms = self
            .max_timestamp
            .saturating_add(model.config().broker().producer_id_expiration.as_millis() as i64);
        let check = model.log(log).replica(host).map(|replica| replica.producer_expiry);
        check.is_some_and(|check| check.event > self.event && check.clock_ms >= expires_at_ms)
    }
}

#[derive(Debug, Default)]
pub struct Sequences {
    /// The clients that have had each producer id. There are several if they share a `transactional.id`.
    owners: VecMap<ProducerId, VecSet<HostId>>,
    /// The last batches of each producer in each log, oldest first.
    recent: BTreeMap<(usize, ProducerId), VecDeque<Appended>>,
    /// The producers that had batches on a discarded branch: their newest epoch there, and the label of the
    /// branch.
    lost: VecMap<(usize, ProducerId), (ProducerEpoch, LabelId)>,
    /// The re-created topics for whose deleted predecessor a client has stale metadata.
    stale_metadata: Vec<(HostId, String)>,
    /// The first and last record in flight when a fault held a Produce request, or after one may have timed out. It can
    /// arrive after its retry.
    held: BTreeSet<(TopicPartition, Value, Value)>,
    /// The event at which each replica has last rebuilt its producer state, by log and host.
    rebuilt: BTreeMap<(usize, HostId), u64>,
}

/// Records that `cause` may duplicate or reorder the records that the idempotent producer on `host` has in
/// flight to a partition, starting at `refused` if that is earlier.
fn label_in_flight(
    cause: Cause,
    host: HostId,
    partition: &TopicPartition,
    refused: Option<Value>,
    observed: Observed<'_>,
    labels: &mut Labels,
) {
    let pending = observed.model.client(host).pending(partition);
    let is_idempotent = |value: Value| {
        observed.model.config().producer_of(value).is_some_and(|producer| producer.is_idempotent())
    };
    let Some([(oldest, _), (newest, _)]) = pending.filter(|[(oldest, _), _]| is_idempotent(*oldest)) else {
        return;
    };
    let first = refused.map_or(oldest, |refused| oldest.min(refused)).0;
    let scope = Subject::Records(Some(partition.clone())).over(first as i64..newest.0 as i64 + 1);
    labels.add(Label::new(cause, scope, observed.event.event));
}

/// Returns the hosts that write to a topic and have records in flight.
fn active_writers<'a>(topic: &'a str, model: &'a Model) -> impl Iterator<Item = HostId> {
    let writers = model.config().producers.iter().filter(move |producer| producer.topic == topic);
    writers.map(|producer| producer.host).filter(|host| model.client(*host).in_flight > 0)
}

fn producer_expired(model: &Model) -> Cause {
    Cause::StateExpired(Expiry::Producer { ms: model.config().broker().producer_id_expiration.as_millis() })
}

fn reset_after(cause: &Cause) -> Cause {
    Cause::SequenceReset(ResetTrigger::After(Box::new(cause.clone())))
}

/// Labels the records in flight of a producer whose first batch in the leader's log does not have sequence 0
/// (KAFKA-14312).
fn on_first_batch_overtaken(
    log: usize,
    owners: &VecSet<HostId>,
    observed: Observed<'_>,
    labels: &mut Labels,
) {
    for &host in owners {
        let cause = Cause::SequenceReset(ResetTrigger::FirstBatchOvertaken);
        label_in_flight(cause, host, &observed.model.log(log).id.partition, None, observed, labels);
    }
}

impl Detector for Sequences {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, labels: &mut Labels) {
        let branch = context.branch;
        let failure = context.failure.as_ref();
        let Observed { event, step, model } = observed;
        if let (Some(branch), Some(log), Some(fork)) = (branch, step.log, &step.fork) {
            let batches = model.log(log).discarded_batches(fork).filter(|batch| batch.producer_id >= 0);
            for batch in batches {
                _ = self.lost.insert((log, batch.producer_id), (batch.producer_epoch, branch));
            }
        }
        let Some(host) = event.host else { return };
        match (&event.data, step.log) {
            (
                EventData::Node(Observation::Appended { role: AppendRole::Leader(_), batch, .. }),
                Some(log),
            ) => {
                self.on_append(log, host, batch, observed, labels);
            }
            (EventData::Client(HistoryEvent::ProducerIdAssigned { producer_id }), _) => {
                self.owners.entry(*producer_id).or_default().insert(host);
            }
            (EventData::Node(observation), Some(log)) => {
                if matches!(observation, Observation::LogOpened { .. } | Observation::Truncated { .. }) {
                    self.rebuilt.insert((log, host), event.event);
                }
                on_records_removed(log, observed, labels);
            }
            (EventData::Client(HistoryEvent::OutOfSequence { partition, first, identity, by }), _) => {
                if let Some(cause) = self.reset_cause(partition, *first, *identity, *by, observed, labels) {
                    label_in_flight(cause, host, partition, Some(*first), observed, labels);
                }
            }
            // A batch that expires leaves the later sequences alone; one that fails with a broker's error
            // does not (KAFKA-14397).
            (EventData::Client(HistoryEvent::Failed { partition, error, values, .. }), _)
                if *error != ClientError::Timeout =>
            {
                let Some(failure) = failure else { return };
                label_in_flight(
                    reset_after(failure),
                    host,
                    partition,
                    values.first().copied(),
                    observed,
                    labels,
                );
            }
            (EventData::World(WorldEvent::MessageHeld { from, fault, .. }), _)
                if holds_produce_requests(fault, model) =>
            {
                for partition in model.logs().map(|(_, log)| &log.id.partition) {
                    let pending = model.client(*from).pending(partition);
                    self.held.extend(pending.map(|[(first, _), (last, _)]| (partition.clone(), first, last)));
                }
            }
            (EventData::Client(HistoryEvent::TopicReplaced { topic, topic_id }), _) => {
                self.on_topic_replaced(host, topic, *topic_id, observed, labels)
            }
            _ => {}
        }
    }
}

impl Sequences {
    fn on_append(
        &mut self,
        log: usize,
        host: HostId,
        batch: &BatchSummary,
        observed: Observed<'_>,
        labels: &mut Labels,
    ) {
        if batch.base_sequence < 0 {
            return;
        }
        let model = observed.model;
        let identity = (batch.producer_id, batch.producer_epoch, batch.base_sequence);
        let recent = self.recent.entry((log, batch.producer_id)).or_default();
        let owners = self.owners.entry(batch.producer_id).or_default();
        let is_in_log = |appended: &&Appended| {
            let epoch =
                model.log(log).replica(host).and_then(|replica| replica.chain.epoch_at(appended.offset));
            appended.offset < batch.base_offset && epoch == Some(appended.epoch)
        };
        if batch.base_sequence > 0 && !recent.iter().rev().any(|earlier| is_in_log(&earlier)) {
            on_first_batch_overtaken(log, owners, observed, labels);
        }
        let has_old = recent.iter().any(|earlier| model.may_have_expired(host, earlier.max_timestamp));
        if has_old
            && recent.iter().rev().find(is_in_log).is_none_or(|last| last.may_have_expired(log, host, model))
        {
            on_producer_expired(log, owners, batch, observed, labels);
            let partition = &model.log(log).id.partition;
            let is_late = recent.back().is_some_and(|last| last.identity >= identity);
            for (_, first, last) in
                self.held.iter().filter(|(held_partition, ..)| is_late && held_partition == partition)
            {
                let scope = Subject::Records(Some(partition.clone())).over(first.0 as i64..last.0 as i64 + 1);
                labels.add(Label::new(producer_expired(model), scope, observed.event.event));
            }
        }
        for owner in owners.iter() {
            let partition = &model.log(log).id.partition;
            let now = model.now();
            if let Some([(first, sent_at), (last, _)]) = model.client(*owner).pending(partition)
                && model
                    .config()
                    .producer_of(first)
                    .is_some_and(|spec| now - sent_at >= spec.limits.request_timeout)
            {
                self.held.insert((partition.clone(), first, last));
            }
        }
        // A leader that does not continue a sequence does not have it.
        while recent.back().is_some_and(|last| last.identity >= identity) {
            recent.pop_back();
        }
        let offset = batch.base_offset;
        let epoch = batch.leader_epoch;
        let max_timestamp = batch.max_timestamp;
        recent.push_back(Appended { identity, offset, epoch, max_timestamp, event: observed.event.event });
        if recent.len() > RECENT_BATCHES {
            recent.pop_front();
        }
    }

    /// Returns the cause for which a broker could legitimately reject a batch with
    /// `OUT_OF_ORDER_SEQUENCE_NUMBER` although the batch may be in the log. A transactional producer aborts
    /// instead of renumbering. Source: `TransactionManager.canRetry`.
    fn reset_cause(
        &self,
        partition: &TopicPartition,
        first: Value,
        identity: BatchIdentity,
        by: NodeId,
        observed: Observed<'_>,
        labels: &Labels,
    ) -> Option<Cause> {
        let Observed { event, model, .. } = observed;
        let writer = model.config().producer_of(first).filter(|writer| writer.transactional_id.is_none())?;
        let log = model.log_of(partition)?;
        let earlier = labels.at(&Subject::Records(Some(partition.clone())), first.0 as i64);
        let lost = self.lost.get(&(log, identity.0)).filter(|(epoch, _)| identity.1 <= *epoch);
        if self.stale_metadata.iter().any(|(host, topic)| Some(*host) == event.host && *topic == writer.topic)
        {
            Some(reset_after(&Cause::TopicReplaced(ReplacedTopic(
                partition.topic.clone(),
                Carryover::Offset,
            ))))
        } else if let Some((_, branch)) = lost {
            Some(reset_after(&labels.get(*branch).cause))
        } else if let Some(earlier) = earlier {
            Some(earlier.cause.clone())
        } else if model.leader_of(model.log(log)) != model.host_of(by) {
            Some(Cause::SequenceReset(ResetTrigger::StaleLeader))
        } else if self.has_expired(log, identity, model.host_of(by)?, model) {
            Some(producer_expired(model))
        } else if self.is_evicted(log, identity) {
            Some(Cause::SequenceReset(ResetTrigger::TooManyInFlight))
        } else if self.is_missing_from_snapshot(log, identity, model.host_of(by)?) {
            Some(Cause::SequenceReset(ResetTrigger::Snapshot))
        } else {
            None
        }
    }

    /// Returns whether a broker has rebuilt its producer state after this batch and a later one were appended. A
    /// snapshot has only the last batch of each producer (`ProducerStateManager.writeSnapshot`).
    fn is_missing_from_snapshot(&self, log: usize, identity: BatchIdentity, broker: HostId) -> bool {
        let recent = self.recent.get(&(log, identity.0)).into_iter().flatten();
        let next = recent.skip_while(|batch| batch.identity != identity).nth(1);
        next.zip(self.rebuilt.get(&(log, broker))).is_some_and(|(next, rebuilt)| next.event < *rebuilt)
    }

    /// Returns whether a broker may have expired the producer after this batch, possibly while it was a follower.
    fn has_expired(&self, log: usize, identity: BatchIdentity, broker: HostId, model: &Model) -> bool {
        let mut recent = self.recent.get(&(log, identity.0)).into_iter().flatten();
        recent.any(|batch| batch.identity == identity && batch.may_have_expired(log, broker, model))
    }

    /// Returns whether a batch was appended and followed by as many as a broker remembers, the last of them
    /// by a later leader. `max.in.flight.requests.per.connection` counts separately for each leader. Seen
    /// with 4.4.0: `findings/six-batches-double.sh`.
    fn is_evicted(&self, log: usize, identity: BatchIdentity) -> bool {
        let recent = self.recent.get(&(log, identity.0)).into_iter().flatten();
        let epochs: Vec<LeaderEpoch> =
            recent.skip_while(|batch| batch.identity != identity).map(|batch| batch.epoch).collect();
        epochs.len() > NUM_BATCHES_TO_RETAIN && epochs.first() < epochs.last()
    }

    /// Labels a client's in-flight records if stale metadata gives it the id of a deleted topic, which
    /// rejects the client's sequence numbers.
    fn on_topic_replaced(
        &mut self,
        host: HostId,
        topic: &str,
        topic_id: TopicId,
        observed: Observed<'_>,
        labels: &mut Labels,
    ) {
        self.stale_metadata.retain(|(client, name)| (*client, name.as_str()) != (host, topic));
        let logs = || observed.model.logs_of(topic);
        if logs().any(|log| !log.is_deleted && log.id.topic_id != topic_id) {
            self.stale_metadata.push((host, topic.to_owned()));
            let cause = reset_after(&Cause::TopicReplaced(ReplacedTopic(topic.into(), Carryover::Offset)));
            for log in logs() {
                label_in_flight(cause.clone(), host, &log.id.partition, None, observed, labels);
            }
        }
    }
}

/// Records that the leader may have expired this batch's producer, after which it accepts any sequence number
/// (`ProducerStateManager.isProducerExpired`).
fn on_producer_expired(
    log: usize,
    owners: &VecSet<HostId>,
    batch: &BatchSummary,
    observed: Observed<'_>,
    labels: &mut Labels,
) {
    let model = observed.model;
    let cause = producer_expired(model);
    labels.add_for_current_event(Label::new(
        cause.clone(),
        Subject::Sequences(log).at(batch.base_offset),
        observed.event.event,
    ));
    let partition = &model.log(log).id.partition;
    for &host in owners {
        if let Some((first, last)) = model.client(host).indeterminate.get(partition) {
            let scope = Subject::Records(Some(partition.clone())).over(first.0 as i64..last.0 as i64 + 1);
            labels.add(Label::new(cause.clone(), scope, observed.event.event));
        }
        label_in_flight(cause.clone(), host, partition, None, observed, labels);
    }
}

/// Labels the in-flight records of producers whose batches may have been deleted or compacted away. A replica
/// that starts after them cannot detect the retry of a batch among them whose response was lost. Source:
/// `truncateFullyAndStartAt`, `ProducerAppendInfo.checkSequence`.
fn on_records_removed(log: usize, observed: Observed<'_>, labels: &mut Labels) {
    let Observed { step, model, .. } = observed;
    let (to, cause) = match (&step.deletion, step.removed.last()) {
        (Some(deletion), _) => {
            let Some(label) = labels.at(&Subject::Log(log), deletion.to - 1) else { return };
            (deletion.to, reset_after(&label.cause))
        }
        (None, Some((last, _))) => (last.offset + 1, Cause::SequenceReset(ResetTrigger::Compaction)),
        (None, None) => return,
    };
    let partition = &model.log(log).id.partition;
    for host in active_writers(&partition.topic, model) {
        let acked = model.client(host).acked.get(partition);
        if acked.is_none_or(|acked| acked.log != Some(log) || acked.offset + 1 < to) {
            label_in_flight(cause.clone(), host, partition, None, observed, labels);
        }
    }
}

/// Why a producer renumbered its batches, or a broker no longer recognised them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResetTrigger {
    /// A stale leader rejected a sequence number.
    StaleLeader,
    /// More batches were in flight to two leaders than a broker remembers.
    TooManyInFlight,
    /// A leader without a batch of the producer accepted a later one before the first (KAFKA-14312).
    FirstBatchOvertaken,
    /// A leader had loaded its producer state from a snapshot, which has only the last batch of each producer.
    Snapshot,
    /// Compaction removed the producer's batches, so a broker no longer knew its sequence numbers.
    Compaction,
    /// Another cause removed or failed an earlier batch.
    After(Box<Cause>),
    /// An external client sent failed records again under other sequence numbers. Its frames do not show why.
    External,
}

impl Behaviour for ResetTrigger {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::SequenceReset,
        recorded_when: "An idempotent producer has to renumber batches, or a leader cannot recognise a \
                retry: after a rejection by a stale leader, more than five batches in flight to two \
                leaders, a restart that leaves only the last batch known, or an earlier batch that failed, was lost, deleted or compacted. Also when a \
                leader that has no batch of a producer accepts a sequence other than 0, a defect of Kafka 4.4.0.",
        source: "KIP-360, KAFKA-14397, KAFKA-14312",
    }];

    fn explains(&self) -> Explains {
        &[RETRY_APPENDED]
    }

    fn text(&self) -> String {
        match self {
            ResetTrigger::StaleLeader => {
                "a stale leader rejected a sequence number, and the producer reset its sequences".to_owned()
            }
            ResetTrigger::TooManyInFlight => "more than five batches were in flight to an old and a new leader, and the producer reset its sequences".to_owned(),
            ResetTrigger::FirstBatchOvertaken => "a leader accepted a later batch before the producer's first one (KAFKA-14312)".to_owned(),
            ResetTrigger::Snapshot => "after a restart or a truncation the leader knew only the producer's last batch, and the producer reset its sequences".to_owned(),
            ResetTrigger::Compaction => "cleanup.policy=compact".to_owned(),
            ResetTrigger::External => "an idempotent producer sent failed records again under new sequence numbers".to_owned(),
            ResetTrigger::After(cause) => match &**cause {
                Cause::SendFailed(SendFailure { limit: Limit::DeliveryTimeout { ms, .. }, names, .. }) => {
                    format!("{}={ms}", names.name("delivery.timeout.ms"))
                }
                Cause::SendFailed(failure) => {
                    format!("a sequence number reset after {}", failure.text())
                }
                other => other.text(),
            },
        }
    }
}

fn holds_produce_requests(fault: &str, model: &Model) -> bool {
    let action = model.config().plan.fault(fault).map(|fault| &fault.action);
    matches!(action, Some(FaultAction::Hold { what, .. }) if what.message.key == ApiKey::Produce as i16 && !what.message.is_response)
}

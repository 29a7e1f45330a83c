//! Why a transaction of a producer that is in no group may be aborted.

use std::ops::Range;

use broker::collections::VecMap;
use broker::time::Instant;
use broker::trace::Observation;
use broker::wire::{ApiKey, ClientError, ErrorCode};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{CoordinatorError, EventData, StopKind, WorldEvent};
use state::{ContributingEvent, Model, ProducerSpec};

use crate::anomaly::Subject;
use crate::causes::blocked::BlockReason;
use crate::causes::blocked::fencing::{Fencing, describe_fencing};
use crate::causes::client_setting::ClientSetting;
use crate::causes::deleted_by_request::{DeletionTarget, has_deleted_sequence};
use crate::causes::send_failed::is_sequence_error;
use crate::causes::taint::TaintId;
use crate::causes::{Cause, Context, Detector, Observed, Taint, Taints};

#[derive(Debug)]
struct Transaction {
    /// The ids of the records that were sent in the transaction.
    records: Range<i64>,
    began: Instant,
    /// When its producer gave it up.
    ended: Option<Instant>,
    is_checkpointed: bool,
    /// The first recorded reason for the transaction to abort. It also covers records that are sent afterwards.
    abort: Option<Taint>,
}

#[derive(Debug, Default)]
pub struct Aborts {
    /// The open or checkpointed transaction of each producer.
    open: VecMap<HostId, Transaction>,
    /// The recorded cause for the transaction that each stopped producer has left open.
    left_open: VecMap<HostId, TaintId>,
}

impl Detector for Aborts {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        let (failure, fencings) = (context.failure.as_ref(), &context.fencings);
        let Observed { event, model, .. } = observed;
        for producer in model.config().producers.iter().filter(|producer| producer.transactions.is_some()) {
            let has_id = |id: &str| producer.transactional_id.as_deref() == Some(id);
            let fencing = || fencings.of(producer.host);
            match &event.data {
                // The timeout of a shared id concerns only the producer that has the newest epoch.
                EventData::Node(Observation::TransactionTimedOut { transactional_id })
                    if has_id(transactional_id) && fencing().is_none() =>
                {
                    self.follow(producer, observed, failure, taints)
                }
                EventData::Node(Observation::TransactionChanged { transactional_id, .. }) => {
                    let cause = if has_id(transactional_id) { fencing() } else { None };
                    self.fence(producer, cause, taints)
                }
                _ if event.host == Some(producer.host) => {
                    self.fence(producer, fencing(), taints);
                    self.follow(producer, observed, failure, taints);
                }
                _ => {}
            }
        }
    }
}

impl Aborts {
    /// Records why the open transaction of a producer is aborted, if an InitProducerId request has fenced it.
    fn fence(
        &mut self,
        producer: &ProducerSpec,
        fencing: Option<(Fencing, ContributingEvent)>,
        taints: &mut Taints,
    ) {
        let open =
            self.open.get_mut(&producer.host).filter(|open| open.abort.is_none() && open.ended.is_none());
        let Some((open, (fencing, initialisation))) = open.zip(fencing) else { return };
        let reason = AbortReason::Fenced { fencing, is_checkpointed: producer.has_checkpoints() };
        let cause = Cause::ClientSetting(ClientSetting::Aborted(reason));
        let taint =
            Taint::caused_by(cause, Subject::Records(None).over(open.records.clone()), initialisation);
        taints.add(open.abort.insert(taint).clone());
    }

    /// Processes an event of a producer, or the timeout of its transaction.
    fn follow(
        &mut self,
        producer: &ProducerSpec,
        observed: Observed<'_>,
        failure: Option<&Cause>,
        taints: &mut Taints,
    ) {
        let (Observed { event, model, .. }, host) = (observed, producer.host);
        // The transaction of a stopped producer ends with its timeout, or with the producer's restart.
        if matches!(event.data, EventData::Node(_) | EventData::World(WorldEvent::Started { .. }))
            && let Some(id) = self.left_open.remove(&host)
            && !model.is_running(host)
        {
            let reason = AbortReason::LongDowntime { ms: producer.transaction_timeout.as_millis() };
            taints.get_mut(id).cause = Cause::ClientSetting(ClientSetting::Aborted(reason));
        }
        match (&event.data, self.open.get_mut(&host)) {
            // A checkpointed transaction takes no more records, so this one begins another.
            (
                EventData::Client(HistoryEvent::Sent { values, .. }),
                None | Some(Transaction { is_checkpointed: true, .. } | Transaction { ended: Some(_), .. }),
            ) => {
                let records = values.ids();
                self.open.insert(
                    host,
                    Transaction {
                        records,
                        began: event.at,
                        ended: None,
                        is_checkpointed: false,
                        abort: None,
                    },
                );
            }
            (EventData::Client(HistoryEvent::Sent { values, .. }), Some(open)) => {
                open.records.end = values.ids().end;
                if let Some(abort) = &open.abort {
                    taints.add(abort.derive(Subject::Records(None).over(values.ids())));
                }
            }
            (EventData::Client(HistoryEvent::TransactionCheckpointed), Some(open)) => {
                open.is_checkpointed = true
            }
            (EventData::Client(HistoryEvent::TransactionEnded { is_committed: Some(true) }), _) => {
                _ = self.open.remove(&host)
            }
            // A new producer has taken over.
            (
                EventData::World(WorldEvent::InitProducerIdArrived { sent_at, is_bump: false, .. }),
                Some(open),
            ) if *sent_at > open.began => _ = self.open.remove(&host),
            (data, Some(open)) => {
                if open.abort.is_none()
                    && let Some((reason, what)) = open.abort_reason(producer, observed, failure, taints)
                {
                    let is_exit = reason == AbortReason::Exit;
                    let cause = Cause::ClientSetting(ClientSetting::Aborted(reason));
                    let what = format!("the transaction of {} {what}", model.name(host));
                    let scope = Subject::Records(None).over(open.records.clone());
                    let taint = Taint::at_event(cause, scope, event, what);
                    let id = taints.add(open.abort.insert(taint).clone());
                    if is_exit && let Some(id) = id {
                        self.left_open.insert(host, id);
                    }
                }
                let ends = matches!(
                    data,
                    EventData::Client(HistoryEvent::TransactionEnded { .. })
                        | EventData::World(WorldEvent::Stopped { .. })
                );
                if ends && !open.is_checkpointed {
                    open.ended.get_or_insert(event.at);
                }
            }
            _ => {}
        }
    }
}

impl Transaction {
    /// Returns why this event lets the transaction be aborted, and what happens to it.
    fn abort_reason(
        &self,
        producer: &ProducerSpec,
        Observed { event, model, .. }: Observed<'_>,
        failure: Option<&Cause>,
        taints: &Taints,
    ) -> Option<(AbortReason, &'static str)> {
        let Transaction { began, is_checkpointed, .. } = *self;
        let is_old = model.elapsed_for_transactions(producer.host, began) >= producer.transaction_timeout;
        let deletion = |topic: &str| {
            AbortReason::Error(Some(Box::new(Cause::DeletedByRequest(DeletionTarget::Topic(topic.into())))))
        };
        match &event.data {
            // A fatal error ends the transaction and the process together. `no-fatal-errors` checks that error.
            EventData::World(WorldEvent::Stopped { kind })
                if kind.is_error_exit() && self.ended == Some(event.at) =>
            {
                Some((AbortReason::Error(expired_id(producer.host, model).map(Box::new)), "fails"))
            }
            _ if self.ended.is_some() => None,
            // No timeout is long enough for a transaction that waits for a deleted topic.
            EventData::Node(_) if is_old && model.is_topic_deleted(&producer.topic) => {
                Some((deletion(&producer.topic), "times out"))
            }
            EventData::Node(_) if is_old => Some((
                AbortReason::Timeout { ms: producer.transaction_timeout.as_millis(), is_checkpointed },
                "times out",
            )),
            EventData::World(WorldEvent::ErrorInjected {
                api: ApiKey::EndTxn,
                error,
                is_applied: false,
                ..
            }) if is_checkpointed && !error.is_retriable() => {
                Some((AbortReason::CommitRefused(*error), "cannot be committed"))
            }
            _ if is_checkpointed => None,
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                Some((AbortReason::Exit, "is left open"))
            }
            EventData::Client(HistoryEvent::OutOfSequence { partition, identity, .. })
                if has_deleted_sequence(partition, identity.0, model) =>
            {
                Some((deletion(&partition.topic), "fails with OUT_OF_ORDER_SEQUENCE_NUMBER"))
            }
            EventData::Client(HistoryEvent::OutOfSequence { partition, identity, .. }) => {
                let index = model.log_of(partition)?;
                let log = model.log(index);
                let mut discarded = log.forks.iter().flat_map(|fork| log.discarded_batches(fork));
                let lost = discarded
                    .find(|batch| (batch.producer_id, batch.producer_epoch) == (identity.0, identity.1))?;
                let cause =
                    taints.at(&Subject::Log(index), lost.base).map(|taint| Box::new(taint.cause.clone()));
                Some((AbortReason::Error(cause), "fails with OUT_OF_ORDER_SEQUENCE_NUMBER"))
            }
            EventData::Client(HistoryEvent::Failed { error, .. })
            | EventData::World(WorldEvent::ErrorReceived(CoordinatorError { error, .. }))
                if *error == ErrorCode::InvalidProducerIdMapping && failure.is_none() =>
            {
                Some((AbortReason::Error(Some(Box::new(expired_id(producer.host, model)?))), "fails"))
            }
            EventData::Client(HistoryEvent::Failed { error, partition, values, .. })
                if failure.is_none() && is_sequence_error(*error) =>
            {
                taints.at(&Subject::Records(Some(partition.clone())), values.first()?.0 as i64)?;
                Some((AbortReason::Error(None), "fails"))
            }
            EventData::Client(HistoryEvent::Failed { .. }) => {
                Some((AbortReason::Error(Some(Box::new(failure?.clone()))), "fails"))
            }
            EventData::Client(HistoryEvent::TransactionEnded { .. })
                if model.client(producer.host).injected.values().any(|(_, at)| *at >= began) =>
            {
                Some((AbortReason::Error(None), "fails"))
            }
            _ => None,
        }
    }
}

/// Returns the cause to record if the coordinator may have removed the `transactional.id` of an idle producer.
/// Its next transaction gets `INVALID_PRODUCER_ID_MAPPING`, which is fatal in Java (KAFKA-18019).
pub fn expired_id(host: HostId, model: &Model) -> Option<Cause> {
    let ms = model.transactional_id_expired(host)?.as_millis();
    Some(Cause::Blocked(BlockReason::ExpiredId { ms }))
}

/// Why a transaction was aborted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AbortReason {
    /// The process ended, and had not stored the transaction in a checkpoint.
    Exit,
    /// As `Exit`, and the process was still down when `transaction.timeout.ms` had passed.
    LongDowntime { ms: u128 },
    /// `transaction.timeout.ms` passed.
    Timeout { ms: u128, is_checkpointed: bool },
    /// The application got an error; with its cause if it was a failed send.
    Error(Option<Box<Cause>>),
    /// A fault answered the commit of a checkpointed transaction with this error.
    CommitRefused(ClientError),
    /// An InitProducerId request ended the producer's epoch.
    Fenced { fencing: Fencing, is_checkpointed: bool },
}

/// Describes why a transaction was aborted.
pub fn describe_abort(reason: &AbortReason) -> String {
    match reason {
        AbortReason::Exit => "the producer stopped before its commit, so its transaction was aborted (with `checkpoints = true` \
             it commits after the restart, as Flink does, unless transaction.timeout.ms has passed)".to_owned(),
        AbortReason::LongDowntime { ms } => format!(
                "the producer was down until transaction.timeout.ms={ms} had aborted its open transaction"
            ),
        AbortReason::Timeout { ms, is_checkpointed } => {
            let which = if *is_checkpointed { "a checkpointed" } else { "an open" };
            format!("{which} transaction was aborted after transaction.timeout.ms={ms}")
        }
        AbortReason::CommitRefused(error) => format!(
            "the commit of a checkpointed transaction failed with {error} (injected by a fault)"
        ),
        AbortReason::Fenced { fencing, is_checkpointed } => {
            let which = if *is_checkpointed { "checkpointed" } else { "open" };
            format!("{}, which aborted the {which} transaction of {}", describe_fencing(fencing), fencing.fenced)
        }
        AbortReason::Error(None) => "the producer got an error, and its transaction was aborted".to_owned(),
        AbortReason::Error(Some(cause)) => {
            format!("a transaction was aborted after {}", cause.text())
        }
    }
}

//! Why a transaction of a producer that is in no group may be aborted.

use std::ops::Range;

use broker::collections::VecMap;
use broker::trace::Observation;
use broker::wire::{ApiKey, ClientError};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, StopKind, WorldEvent};
use state::{ContributingEvent, EndOfRun, Model, ProducerSpec};

use crate::anomaly::Subject;
use crate::causes::client_setting::ClientSetting;
use crate::causes::client_setting::fencing::{Fencing, describe_fencing};
use crate::causes::deleted_by_request::DeletionTarget;
use crate::causes::stalls::StallCause;
use crate::causes::{Cause, Context, Detector, Label, Labels, Observed};

#[derive(Debug)]
struct Transaction {
    /// The ids of its records.
    records: Range<i64>,
    is_checkpointed: bool,
    /// Whether the producer has given up its commit, or has aborted it.
    is_ended: bool,
    /// The first event that can have aborted it.
    abort: Option<(AbortReason, ContributingEvent)>,
}

/// Labels each transaction with the first event that can have aborted it.
#[derive(Debug, Default)]
pub struct Aborts {
    /// The indexes of the producers that write in transactions; `None` before the first event.
    producers: Option<Vec<usize>>,
    transactions: VecMap<HostId, Vec<Transaction>>,
}

impl Detector for Aborts {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, _: &mut Labels) {
        let Observed { event, model, .. } = observed;
        let all = &model.config().producers;
        let transactional = || (0..all.len()).filter(|index| all[*index].transactions.is_some()).collect();
        for index in self.producers.get_or_insert_with(transactional) {
            let producer = &all[*index];
            let is_concerned = match &event.data {
                EventData::Node(
                    Observation::TransactionTimedOut { transactional_id }
                    | Observation::TransactionChanged { transactional_id, .. },
                ) => producer.transactional_id.as_deref() == Some(transactional_id),
                _ => event.host == Some(producer.host),
            };
            if is_concerned {
                follow(self.transactions.entry(producer.host).or_default(), producer, observed, context);
            }
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, _: &Model, labels: &mut Labels) {
        for transaction in self.transactions.values().flatten() {
            if let Some((reason, event)) = transaction.abort.clone() {
                let scope = Subject::Records(None).over(transaction.records.clone());
                labels.add(Label::caused_by(ClientSetting::Aborted(reason), scope, event));
            }
        }
    }
}

/// Processes an event of a producer or of its transactional id. `all` has its transactions that have not committed.
fn follow(all: &mut Vec<Transaction>, producer: &ProducerSpec, observed: Observed<'_>, context: &Context) {
    let Observed { event, model, .. } = observed;
    // A restarted process begins with the transaction of its checkpoint.
    let is_resumed =
        all.last().is_some_and(|last| last.is_checkpointed && !last.is_ended && last.abort.is_none());
    if matches!(event.data, EventData::Client(HistoryEvent::TransactionBegun)) && !is_resumed {
        all.push(Transaction { records: 0..0, is_checkpointed: false, is_ended: false, abort: None });
    }
    let Some(last) = all.last_mut() else { return };
    match &event.data {
        EventData::Client(HistoryEvent::Sent { values, .. }) if last.records.is_empty() => {
            last.records = values.ids()
        }
        EventData::Client(HistoryEvent::Sent { values, .. }) => last.records.end = values.ids().end,
        EventData::Client(HistoryEvent::TransactionCheckpointed) => last.is_checkpointed = true,
        EventData::Client(HistoryEvent::TransactionEnded { is_committed: Some(true) }) => {
            all.pop();
            return;
        }
        EventData::Client(HistoryEvent::TransactionEnded { .. }) => last.is_ended = true,
        EventData::Node(Observation::TransactionTimedOut { .. }) if !model.is_running(producer.host) => {
            if let Some((reason @ AbortReason::Exit, _)) = &mut last.abort {
                *reason = AbortReason::LongDowntime { ms: producer.transaction_timeout.as_millis() };
            }
        }
        _ => {}
    }
    if last.abort.is_none()
        && let Some(reason) = abort_reason(producer, last.is_checkpointed, observed, context)
    {
        let description = format!("the transaction of {} cannot commit", model.name(producer.host));
        last.abort = Some((reason, ContributingEvent::event(event, description)));
    }
}

/// Returns how this event can abort the last transaction of a producer.
fn abort_reason(
    producer: &ProducerSpec,
    is_checkpointed: bool,
    Observed { event, model, .. }: Observed<'_>,
    context: &Context,
) -> Option<AbortReason> {
    if let Some((fencing, _)) = context.fencings.of(producer.host) {
        return Some(AbortReason::Fenced { fencing, is_checkpointed });
    }
    let error = |cause: Option<Cause>| Some(AbortReason::Error(cause.map(Box::new)));
    let deletion = || Cause::DeletedByRequest(DeletionTarget::Topic(producer.topic.as_str().into()));
    match &event.data {
        EventData::Node(Observation::TransactionTimedOut { .. })
            if model.is_topic_deleted(&producer.topic) =>
        {
            error(Some(deletion()))
        }
        EventData::Node(Observation::TransactionTimedOut { .. }) => {
            Some(AbortReason::Timeout { ms: producer.transaction_timeout.as_millis(), is_checkpointed })
        }
        EventData::World(WorldEvent::ErrorInjected {
            api: ApiKey::EndTxn, error, is_applied: false, ..
        }) if is_checkpointed && !error.is_retriable() => Some(AbortReason::CommitRefused(*error)),
        EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End && !is_checkpointed => {
            Some(AbortReason::Exit)
        }
        EventData::Client(HistoryEvent::OutOfSequence { partition, .. }) => {
            error(model.was_deleted(partition).then(deletion))
        }
        EventData::Client(HistoryEvent::Failed { .. } | HistoryEvent::TransactionEnded { .. }) => {
            error(context.failure.clone().or_else(|| expired_id(producer.host, model)))
        }
        _ => None,
    }
}

/// Returns the cause to record if the coordinator may have removed the `transactional.id` of an idle producer.
/// Its next transaction gets `INVALID_PRODUCER_ID_MAPPING`, which is fatal in Java (KAFKA-18019).
pub fn expired_id(host: HostId, model: &Model) -> Option<Cause> {
    let ms = model.transactional_id_expired(host)?.as_millis();
    Some(Cause::Stall(StallCause::ExpiredId { ms }))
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
        AbortReason::Error(None) => "the producer got an error, and did not commit its transaction".to_owned(),
        AbortReason::Error(Some(cause)) => {
            format!("a transaction was aborted after {}", cause.text())
        }
    }
}

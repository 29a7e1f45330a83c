//! The causes that follow from what external clients have sent, in place of their unknown settings.

use plan::history::{Acks, ExternalEvent, ExternalProducer, HistoryEvent};
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{ContributingEvent, EndOfRun, Model, NotIdempotent};

use crate::anomaly::{AnomalyKind, ReaderClass, Scope, Subject};
use crate::causes::behaviour::{Explains, FAILED};
use crate::causes::client_setting::ClientSetting;
use crate::causes::sequence_reset::ResetTrigger;
use crate::causes::topic_replaced::{Carryover, ReplacedTopic};
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Label, Labels, Observed};

fn scope(producer: &ExternalProducer, records: &std::ops::Range<i64>) -> Scope {
    Subject::Records(Some(producer.partition.clone())).over(producer.values(records))
}

/// Returns the cause of a duplicate or a reordering by a retry that no sequence number identifies.
fn retry_cause(producer: &ExternalProducer) -> Cause {
    let reason = if producer.is_idempotent {
        return Cause::SequenceReset(ResetTrigger::External);
    } else {
        match producer.acks {
            Acks::All => NotIdempotent::Disabled,
            weak => NotIdempotent::Acks(weak),
        }
    };
    Cause::ClientSetting(ClientSetting::NotIdempotent { reason, may_duplicate: true, may_reorder: true })
}

/// The error of the first send that an application has reported as failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedFailure(pub String);

impl Behaviour for ReportedFailure {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::SendFailed,
        recorded_when: "An application reports a failed send with `POST /sent`. Its client's limits are unknown.",
        source: "",
    }];

    fn explains(&self) -> Explains {
        &[&[(AnomalyKind::Failed, FAILED)]]
    }

    fn text(&self) -> String {
        format!("the client gave up: {}", self.0)
    }
}

/// Records the causes of the anomalies that happen inside a client.
fn add_client_causes(model: &Model, labels: &mut Labels) {
    let writes = &model.external().writes;
    for (index, sends) in writes.reported.unwritten.iter().enumerate() {
        let cause = match (&sends.first.error, sends.acks) {
            (Some(error), _) => Cause::ReportedFailure(ReportedFailure(error.clone())),
            (None, Some(Acks::None)) => Cause::WeakAck(Acks::None),
            (None, _) => continue,
        };
        labels.add(Label::new(cause, Subject::ReportedSends.at(index as i64), sends.seen.0));
    }
    // An idempotent producer promises to send its records in order.
    let reordered = writes.reordered.iter().filter(|affected| !affected.producer.is_idempotent);
    for affected in writes.duplicated.iter().chain(reordered).filter(|affected| affected.is_by_client) {
        labels.add(Label::new(
            retry_cause(&affected.producer),
            scope(&affected.producer, &affected.records),
            affected.seen.0,
        ));
    }
}

/// Records retries, weak acknowledgements, failed sends, seeks, re-created topics and uncommitted reads.
#[derive(Debug, Default)]
pub struct ExternalClients;

impl Detector for ExternalClients {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { event, .. } = observed;
        let EventData::Client(HistoryEvent::External(data)) = &event.data else { return };
        let batch = match data {
            ExternalEvent::Failed { batch, .. } if !batch.producer.is_idempotent => batch,
            ExternalEvent::Sent(batch) if batch.is_renumbered => batch,
            // The client has not waited for the response.
            ExternalEvent::Sent(batch) if batch.retries > 0 && !batch.producer.is_idempotent => batch,
            _ => return,
        };
        for records in &batch.records {
            labels.add(Label::new(
                retry_cause(&batch.producer),
                scope(&batch.producer, records),
                event.event,
            ));
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        let external = model.external();
        add_client_causes(model, labels);
        for lost in &external.writes.lost {
            let acks = lost.producer.acks;
            if acks == Acks::None || acks == Acks::Leader && lost.former_leader.is_some() {
                let fault = lost.former_leader.and_then(|leader| model.fault_at(leader, u64::MAX));
                let label =
                    Label::new(Cause::WeakAck(acks), scope(&lost.producer, &lost.records), lost.seen.0);
                labels.add(label.with_responsible(fault));
            }
        }
        for ((log, id), progress) in &external.reads.groups {
            let reads = Subject::Reads(*log, ReaderClass::Group(id.clone()));
            let topic = &model.log(*log).id.partition.topic;
            if let Some(end) = progress.former_position.max(progress.refused_to)
                && let Some((event, at)) = model.last_deletion(topic)
            {
                let cause = ReplacedTopic(topic.clone(), Carryover::Offset);
                let deletion = ContributingEvent::at(event, at, format!("topic {topic} is deleted"));
                labels.add(Label::caused_by(cause, reads.clone().over(0..end), deletion));
            }
            for (offsets, jump) in &progress.jumps {
                let scope = reads.clone().over(offsets.clone());
                labels.add(Label::caused_by(ClientSetting::PositionMoved, scope, jump.clone()));
            }
        }
        for (_, reads) in
            external.reads.clients.iter().filter(|((.., is_read_committed), _)| !is_read_committed)
        {
            let cause = Cause::ClientSetting(ClientSetting::ReadUncommitted);
            labels.add(Label::new(cause, Subject::Client(reads.host).whole(), 0));
        }
    }
}

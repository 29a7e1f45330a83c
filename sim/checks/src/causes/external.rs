//! The causes that follow from what external clients have sent, in place of their unknown settings.

use plan::history::{Acks, ExternalEvent, ExternalProducer, HistoryEvent, SentBatch};
use plan::trace::EventData;
use state::{EndOfRun, Model, NotIdempotent};

use crate::anomaly::{Reader, Scope, Subject};
use crate::causes::client_setting::ClientSetting;
use crate::causes::sequence_reset::ResetTrigger;
use crate::causes::{Cause, Context, Detector, Observed, Taint, Taints};

fn scope(producer: &ExternalProducer, records: &std::ops::Range<i64>) -> Scope {
    Subject::Records(Some(producer.partition.clone())).over(producer.values(records))
}

/// Records retries, weak acknowledgements, seeks and uncommitted reads.
#[derive(Debug, Default)]
pub struct ExternalClients;

impl Detector for ExternalClients {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Observed { event, .. } = observed;
        let EventData::Client(HistoryEvent::External(data)) = &event.data else { return };
        let (batch, cause): (&SentBatch, _) = match data {
            ExternalEvent::Failed { batch, .. } if !batch.producer.is_idempotent => {
                let reason = match batch.producer.acks {
                    Acks::All => NotIdempotent::Disabled,
                    weak => NotIdempotent::Acks(weak),
                };
                let setting = ClientSetting::NotIdempotent { reason, may_duplicate: true, may_reorder: true };
                (batch, Cause::ClientSetting(setting))
            }
            ExternalEvent::Sent(batch) if batch.is_renumbered => {
                (batch, Cause::SequenceReset(ResetTrigger::External))
            }
            _ => return,
        };
        for records in &batch.records {
            taints.add(Taint::new(cause.clone(), scope(&batch.producer, records), event.event));
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, taints: &mut Taints) {
        let external = model.external();
        for lost in &external.writes.lost {
            let acks = lost.producer.acks;
            if acks == Acks::None || acks == Acks::Leader && lost.former_leader.is_some() {
                let fault = lost.former_leader.and_then(|leader| model.fault_at(leader, u64::MAX));
                let taint =
                    Taint::new(Cause::WeakAck(acks), scope(&lost.producer, &lost.records), lost.seen.0);
                taints.add(taint.with_responsible(fault));
            }
        }
        for ((log, id), progress) in &external.reads.groups {
            for (offsets, jump) in &progress.jumps {
                let scope = Subject::Reads(*log, Reader::Group(id.clone())).over(offsets.clone());
                taints.add(Taint::caused_by(ClientSetting::PositionMoved, scope, jump.clone()));
            }
        }
        for (_, reads) in
            external.reads.clients.iter().filter(|((.., is_read_committed), _)| !is_read_committed)
        {
            let cause = Cause::ClientSetting(ClientSetting::ReadUncommitted);
            taints.add(Taint::new(cause, Subject::Client(reads.host).whole(), 0));
        }
    }
}

//! Records that a producer without idempotence may duplicate or reorder: those whose request did not simply
//! succeed.

use broker::ids::TopicPartition;
use plan::history::{HistoryEvent, Value};
use plan::trace::EventData;
use scenarios::model::RetryUnit;

use crate::anomaly::Subject;
use crate::causes::client_setting::ClientSetting;
use crate::causes::{Cause, Context, Detector, Label, Labels, Observed};

/// Records the batches that may be appended twice or late.
#[derive(Debug, Default)]
pub struct Retries;

impl Detector for Retries {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { event, step, model } = observed;
        let mut add = |partition: &TopicPartition, (first, last): (Value, Value), is_retry| {
            let Some(writer) = model.config().producer_of(first) else { return };
            let Some(reason) = writer.not_idempotent else { return };
            // If each send is retried on its own, the library is the cause of any reordering.
            let is_ordered =
                writer.retries_in_order || writer.limits.library.behaviour().retry_unit == RetryUnit::Send;
            let may_duplicate = is_retry;
            let may_reorder = !(is_retry && is_ordered);
            let cause =
                Cause::ClientSetting(ClientSetting::NotIdempotent { reason, may_duplicate, may_reorder });
            let scope = Subject::Records(Some(partition.clone())).over(first.0 as i64..last.0 as i64 + 1);
            labels.add(Label::new(cause, scope, event.event));
        };
        match &event.data {
            EventData::Client(HistoryEvent::Retried { partition, records, error }) => {
                let writer = model.config().producer_of(records.0);
                if !writer.is_some_and(|writer| writer.limits.is_failed_connection(*error)) {
                    add(partition, *records, true)
                }
            }
            // The request may still be in flight, and arrive after later ones.
            EventData::Client(HistoryEvent::Failed { partition, values, is_definite: false, .. }) => {
                if let Some((first, last)) = values.first().zip(values.last()) {
                    add(partition, (*first, *last), false);
                }
            }
            _ => {}
        }
        // Requests to two brokers are not ordered.
        if let Some(log) = step.log
            && step.takeover.is_some()
        {
            let partition = &model.log(log).id.partition;
            let pending = model
                .config()
                .producers
                .iter()
                .filter_map(|producer| model.client(producer.host).pending(partition));
            for [(oldest, _), (newest, _)] in pending {
                add(partition, (oldest, newest), false);
            }
        }
    }
}

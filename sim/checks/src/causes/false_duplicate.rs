//! A fault answers a batch with `DUPLICATE_SEQUENCE_NUMBER`, which a producer takes for an acknowledgement.

use broker::collections::VecMap;
use plan::HostId;
use plan::history::{DUPLICATE_SEQUENCE, HistoryEvent};
use plan::trace::{EventData, WorldEvent};
use reports::model::CauseKind;
use state::ContributingEvent;

use super::behaviour::{CauseDescription, Explains, LOST, plain};
use super::{Behaviour, Cause, CauseRow, Context, Detector, Observed, Taint, Taints};
use crate::anomaly::{AnomalyKind, Subject};

/// A batch that no broker has received was reported as a duplicate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FalseDuplicate;

impl Behaviour for FalseDuplicate {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::SendFailed,
        recorded_when: "A fault answers a Produce request with `DUPLICATE_SEQUENCE_NUMBER` instead of the broker.",
        scope: "The records in flight then that the producer reports as acknowledged without an offset.",
        closes: "Never.",
        explains: "Lost records",
        source: "`Sender.completeBatch`",
    }];

    fn kind(&self) -> CauseKind {
        CauseKind::SendFailed
    }

    fn explains(&self) -> Explains {
        &[&[(AnomalyKind::Lost, LOST)]]
    }

    fn text(&self) -> CauseDescription {
        plain(format!("the producer took {DUPLICATE_SEQUENCE} (injected by a fault) for an acknowledgement"))
    }
}

/// The last such response to each client.
#[derive(Debug, Default)]
pub struct FalseDuplicates(VecMap<HostId, ContributingEvent>);

impl Detector for FalseDuplicates {
    fn observe(&mut self, Observed { event, step, model }: Observed<'_>, _: &Context, taints: &mut Taints) {
        let process = || event.host.map(|host| model.config().process_of(host));
        match &event.data {
            EventData::World(WorldEvent::ErrorInjected { error, is_applied: false, fault, .. })
                if error == DUPLICATE_SEQUENCE =>
            {
                let response = ContributingEvent::event(event, format!("fault {fault} answers with {error}"));
                self.0.extend(process().map(|host| (host, response)));
            }
            EventData::Client(HistoryEvent::Acked { base_offset: None, values, .. }) => {
                let response = process().and_then(|host| self.0.get(&host));
                let Some(response) = response.filter(|response| Some(response.at) >= step.sent_at) else {
                    return;
                };
                for value in values {
                    let scope = Subject::Records(None).at(value.0 as i64);
                    taints.add(Taint::caused_by(
                        Cause::FalseDuplicate(FalseDuplicate),
                        scope,
                        response.clone(),
                    ));
                }
            }
            _ => {}
        }
    }
}

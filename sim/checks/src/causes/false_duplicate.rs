//! A fault answers a batch with `DUPLICATE_SEQUENCE_NUMBER`, which a producer takes for an acknowledgement.

use broker::collections::VecMap;
use broker::wire::ErrorCode;
use plan::history::HistoryEvent;
use plan::trace::{EventData, RequestPart, WorldEvent};
use reports::model::CauseKind;
use state::ContributingEvent;

use super::behaviour::{Explains, LOST};
use super::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};
use crate::anomaly::{AnomalyKind, Subject};

/// A batch that no broker has received was reported as a duplicate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FalseDuplicate;

impl Behaviour for FalseDuplicate {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::SendFailed,
        recorded_when: "A fault answers a Produce request with `DUPLICATE_SEQUENCE_NUMBER` instead of the broker.",
        source: "`Sender.completeBatch`",
    }];

    fn explains(&self) -> Explains {
        &[&[(AnomalyKind::Lost, LOST)]]
    }

    fn text(&self) -> String {
        "the producer took DUPLICATE_SEQUENCE_NUMBER (injected by a fault) for an acknowledgement".to_owned()
    }
}

/// Such responses, by the batch that each is for.
#[derive(Debug, Default)]
pub struct FalseDuplicates(VecMap<RequestPart, ContributingEvent>);

impl Detector for FalseDuplicates {
    fn observe(&mut self, Observed { event, .. }: Observed<'_>, _: &Context, labels: &mut Labels) {
        match &event.data {
            EventData::World(WorldEvent::ErrorInjected {
                error, is_applied: false, fault, parts, ..
            }) if *error == ErrorCode::DuplicateSequenceNumber => {
                let response = ContributingEvent::event(event, format!("fault {fault} answers with {error}"));
                self.0.extend(parts.iter().map(|batch| (*batch, response.clone())));
            }
            EventData::Client(HistoryEvent::Acked { base_offset: None, values, .. }) => {
                let Some(response) = values.last().and_then(|last| self.0.remove(&RequestPart::Batch(*last)))
                else {
                    return;
                };
                for value in values {
                    let scope = Subject::Records(None).at(value.0 as i64);
                    labels.add(Label::caused_by(FalseDuplicate, scope, response.clone()));
                }
            }
            _ => {}
        }
    }
}

//! `disk-damaged`: a batch was damaged in a segment that recovery does not verify.

use plan::trace::{EventData, WorldEvent};
use reports::model::{Anomaly as Harm, CauseKind};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::Explains;
use crate::causes::{Behaviour, CauseRow, Context, Detector, Observed, Taint, Taints};

/// A batch was damaged in a closed segment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DamagedBatch;

impl Behaviour for DamagedBatch {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::DiskDamaged,
        recorded_when: "A fault damages a batch in a closed segment.",
        scope: "That batch.",
        closes: "Same event.",
        explains: "The damaged batch, which Kafka would serve",
        source: "`LogLoader`",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Damaged, Some(Harm::Damaged))]]
    }

    fn text(&self) -> String {
        "Kafka would serve this corrupt batch, because it does not validate closed segments; the simulator truncates it".to_owned()
    }
}

impl Detector for DamagedBatch {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Observed { event, model, .. } = observed;
        if let EventData::World(WorldEvent::BatchDamaged { log, batch, is_in_open_segment: false }) =
            &event.data
        {
            let Some(log) = model.index_of(log) else { return };
            let scope = Subject::Log(log).over(batch.base_offset..batch.last_offset + 1);
            let fault = event.host.and_then(|host| model.fault_at(host, u64::MAX));
            taints
                .add_for_current_event(Taint::new(DamagedBatch, scope, event.event).with_responsible(fault));
        }
    }
}

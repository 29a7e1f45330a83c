//! `disk-damaged`: a batch was damaged in a segment that recovery does not verify.

use broker::ids::Offset;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, WorldEvent};
use reports::model::{Anomaly, CauseKind};
use state::{EndOfRun, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, LOST, NO_PROGRESS};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

/// A batch was damaged in a closed segment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DamagedBatch;

impl Behaviour for DamagedBatch {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::DiskDamaged,
        recorded_when: "A fault damages a batch in a closed segment.",
        source: "`LogLoader`",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Damaged, Some(Anomaly::Damaged)), (Lost, LOST), (LostAfterRead, None)], NO_PROGRESS]
    }

    fn text(&self) -> String {
        "a corrupt batch in a closed segment, which log recovery does not verify".to_owned()
    }
}

/// The damaged batches that replicas still have: the log, the host, and the cause with the batch's offsets.
#[derive(Debug, Default)]
pub struct DamagedBatches(Vec<(usize, HostId, Label)>);

impl Detector for DamagedBatches {
    fn observe(&mut self, Observed { event, step, model }: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Some(host) = event.host else { return };
        let kept = match &event.data {
            EventData::World(WorldEvent::BatchDamaged { log, batch, is_in_open_segment: false }) => {
                let Some(log) = model.index_of(log) else { return };
                let scope = Subject::Replica(log, host).over(batch.base_offset..batch.last_offset + 1);
                let label = Label::new(DamagedBatch, scope, event.event);
                return self.0.push((log, host, label.with_responsible(model.fault_at(host, u64::MAX))));
            }
            EventData::Node(Observation::LogOpened { log_start, log_end, .. }) => *log_start..*log_end,
            EventData::Node(Observation::LogStartAdvanced { to, .. }) => *to..Offset::MAX,
            EventData::Node(Observation::Truncated { to, .. }) => 0..*to,
            EventData::Node(Observation::LogCreated { .. }) => 0..0,
            _ => return,
        };
        let is_own = |log: usize, holder: HostId| Some(log) == step.log && holder == host;
        self.0.retain(|(log, holder, label)| {
            !is_own(*log, *holder) || kept.contains(&(label.scope.range.end - 1))
        });
        for (.., label) in self.0.iter().filter(|(log, holder, _)| is_own(*log, *holder)) {
            labels.add_for_current_event(label.clone());
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (index, holder, label) in &self.0 {
            if model.leader_of(model.log(*index)) == Some(*holder) {
                labels.add(label.derive(Subject::Log(*index).over(label.scope.range.clone())));
                labels.add(label.derive(Subject::Log(*index).whole()).stalling());
                labels.add(label.derive(Subject::Isr(*index).whole()).stalling());
            }
        }
    }
}

//! `disk-damaged`: a batch was damaged in a segment that recovery does not verify.

use broker::SHUTTING_DOWN;
use broker::collections::VecSet;
use broker::ids::Offset;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, StopKind, WorldEvent};
use reports::model::{Anomaly, CauseKind};
use state::{EndOfRun, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, LOST, NO_PROGRESS};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

/// Where a damaged batch is that recovery does not verify.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DamagedBatch {
    /// In a segment before the active one.
    InClosedSegment,
    /// In the log of a broker that had shut down cleanly, and has not written since.
    AfterCleanShutdown,
}

impl Behaviour for DamagedBatch {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::DiskDamaged,
        recorded_when: "A fault damages a batch in a closed segment, or after a clean shutdown.",
        source: "`LogLoader`",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Damaged, Some(Anomaly::Damaged)), (Lost, LOST), (LostAfterRead, None)], NO_PROGRESS]
    }

    fn text(&self) -> String {
        match self {
            DamagedBatch::InClosedSegment => {
                "a corrupt batch in a closed segment, which log recovery does not verify"
            }
            DamagedBatch::AfterCleanShutdown => {
                "a corrupt batch after a clean shutdown, which skips log recovery"
            }
        }
        .to_owned()
    }
}

/// Follows the damaged batches that recovery does not find.
#[derive(Debug, Default)]
pub struct DamagedBatches {
    /// Those that replicas still have: the log, the host, and the cause with the batch's offsets.
    held: Vec<(usize, HostId, Label)>,
    /// The brokers whose disk can mark a clean shutdown: from its start until they run again, with a working disk.
    shut_down: VecSet<HostId>,
}

impl Detector for DamagedBatches {
    fn observe(&mut self, Observed { event, step, model }: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Some(host) = event.host else { return };
        let kept = match &event.data {
            EventData::World(WorldEvent::BatchDamaged { log, batch, is_in_active_segment }) => {
                let cause = if !is_in_active_segment {
                    DamagedBatch::InClosedSegment
                } else if self.shut_down.contains(&host) {
                    DamagedBatch::AfterCleanShutdown
                } else {
                    return;
                };
                let Some(log) = model.index_of(log) else { return };
                let scope = Subject::Replica(log, host).over(batch.base_offset..batch.last_offset + 1);
                let label = Label::new(cause, scope, event.event);
                return self.held.push((log, host, label.with_responsible(model.fault_at(host, u64::MAX))));
            }
            EventData::Node(Observation::BrokerState { state: SHUTTING_DOWN })
            | EventData::World(WorldEvent::Stopped { kind: StopKind::Halt { .. } }) => {
                self.shut_down.insert(host);
                return;
            }
            EventData::Node(Observation::BrokerState { state: "running" }) if !model.has_active_fault() => {
                self.shut_down.remove(&host);
                return;
            }
            EventData::Node(Observation::LogOpened { log_start, log_end, .. }) => *log_start..*log_end,
            EventData::Node(Observation::LogStartAdvanced { to, .. }) => *to..Offset::MAX,
            EventData::Node(Observation::Truncated { to, .. }) => 0..*to,
            EventData::Node(Observation::LogCreated { .. }) => 0..0,
            _ => return,
        };
        let is_own = |log: usize, holder: HostId| Some(log) == step.log && holder == host;
        self.held.retain(|(log, holder, label)| {
            !is_own(*log, *holder) || kept.contains(&(label.scope.range.end - 1))
        });
        for (.., label) in self.held.iter().filter(|(log, holder, _)| is_own(*log, *holder)) {
            labels.add_for_current_event(label.clone());
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (index, holder, label) in &self.held {
            if model.leader_of(model.log(*index)) == Some(*holder) {
                labels.add(label.derive(Subject::Log(*index).over(label.scope.range.clone())));
                labels.add(label.derive(Subject::Log(*index).whole()).stalling());
                labels.add(label.derive(Subject::Isr(*index).whole()).stalling());
            }
        }
    }
}

//! `resent-write`: the ZooKeeper controller of Kafka 3.9 does not recognise a write that it has sent twice.

use broker::collections::VecMap;
use broker::trace::Observation;
use broker::zookeeper_controller::ZkModeEvent;
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{ContributingEvent, EndOfRun, Model};

use crate::anomaly::Subject;
use crate::causes::behaviour::{Explains, NO_PROGRESS};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

/// The controller treats its applied write of a partition's first state, or of an ISR, as failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AbandonedWrite {
    /// No broker leads a new partition.
    FirstState,
    /// The leader cannot change the ISR.
    Isr,
    /// The controller does not notice that a reassignment can complete.
    Reassignment,
}

impl Behaviour for AbandonedWrite {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::ResentWrite,
        recorded_when: "The ZooKeeper controller loses its connection, and then treats its write of a \
                partition's first state or of a leader's ISR as failed, although ZooKeeper has that version.",
        source: "`findings/zookeeper-write-retry-is-not-recognised.sh`",
    }];

    fn explains(&self) -> Explains {
        &[NO_PROGRESS]
    }

    fn text(&self) -> String {
        let effect = match self {
            AbandonedWrite::FirstState => "no broker leads the new partition",
            AbandonedWrite::Isr => "the leader cannot change the ISR",
            AbandonedWrite::Reassignment => "the reassignment does not complete",
        };
        let reason = "the controller did not recognise a write that it had sent to ZooKeeper twice (a defect \
        of Kafka 3.9)";
        format!("{effect}, because {reason}")
    }
}

/// Finds the ISRs that cannot change, and the reassignments that cannot complete.
#[derive(Debug, Default)]
pub struct ResentWrites {
    /// The abandoned write of each partition that was being reassigned. The controller looks at a reassignment again only
    /// after a successful AlterPartition request, or when it takes over (`KafkaController.maybeCompleteReassignment`).
    reassignments: VecMap<usize, ContributingEvent>,
}

impl Detector for ResentWrites {
    fn observe(&mut self, Observed { event, step, model }: Observed<'_>, _: &Context, _: &mut Labels) {
        match &event.data {
            EventData::Node(Observation::ZkMode(ZkModeEvent::WriteAbandoned { partition, .. })) => {
                let Some(index) = model.log_of(partition) else { return };
                let log = model.log(index);
                if let (Some(write), Some(state)) = (&log.resent_write, &log.partition)
                    && !(state.adding.is_empty() && state.removing.is_empty())
                {
                    self.reassignments.insert(index, write.since.clone());
                }
            }
            EventData::Node(Observation::IsrProposed { .. }) => self
                .reassignments
                .retain(|log, _| step.log != Some(*log) || model.log(*log).resent_write.is_some()),
            EventData::Node(Observation::ControllerActive { active: true, .. }) => self.reassignments.clear(),
            _ => {}
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (log, since) in &self.reassignments {
            let scope = Subject::Reassignment(*log).whole();
            labels.add(Label::caused_by(AbandonedWrite::Reassignment, scope, since.clone()).stalling());
        }
        for (index, log) in model.logs() {
            let Some(write) = &log.resent_write else { continue };
            let cause = if log.is_unannounced() { AbandonedWrite::FirstState } else { AbandonedWrite::Isr };
            let label = Label::caused_by(cause, Subject::Isr(index).whole(), write.since.clone()).stalling();
            if !model.is_writable(log) {
                labels.add(label.derive(Subject::Log(index).whole()));
            }
            labels.add(label);
        }
    }
}

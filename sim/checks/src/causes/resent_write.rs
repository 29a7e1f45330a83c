//! `resent-write`: the ZooKeeper controller of Kafka 3.9 does not recognise a write that it has sent twice.

use reports::model::CauseKind;
use state::{EndOfRun, Model};

use crate::anomaly::Subject;
use crate::causes::behaviour::{Explains, NO_PROGRESS};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels};

/// The controller treats its applied write of a partition's first state, or of an ISR, as failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AbandonedWrite {
    pub is_first_state: bool,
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
        let effect = if self.is_first_state {
            "no broker leads the new partition"
        } else {
            "the leader cannot change the ISR"
        };
        let reason = "the controller did not recognise a write that it had sent to ZooKeeper twice (a defect \
        of Kafka 3.9)";
        format!("{effect}, because {reason}")
    }
}

/// Finds the ISRs that cannot change.
#[derive(Debug, Default)]
pub struct ResentWrites;

impl Detector for ResentWrites {
    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (index, log) in model.logs() {
            let Some(write) = &log.resent_write else { continue };
            let cause = AbandonedWrite { is_first_state: log.is_unannounced() };
            let label = Label::caused_by(cause, Subject::Isr(index).whole(), write.since.clone()).stalling();
            if !model.is_writable(log) {
                labels.add(label.derive(Subject::Log(index).whole()));
            }
            labels.add(label);
        }
    }
}

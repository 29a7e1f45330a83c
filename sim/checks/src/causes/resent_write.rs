//! `resent-write`: the ZooKeeper controller of Kafka 3.9 does not recognise a write that it has sent twice.

use reports::model::CauseKind;
use state::{LogModel, Model};

use crate::anomaly::{Scope, Subject};
use crate::causes::behaviour::{Explains, OUT_OF_SERVICE};
use crate::causes::{Behaviour, Blocking, CauseRow, Detector, Taint, Taints};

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
        scope: "The ISR and the reassignment of that partition. If no broker leads it, or the ISR that its \
                leader keeps cannot commit, also its uncommitted offsets, and the groups and transactions that \
                depend on it.",
        closes: "With the next write of that state, or when the leader gets it. For a first state also \
                when a new controller takes over.",
        explains: "An ISR that cannot change, permanent unavailability, unresolved sends, unread records",
        source: "`findings/zookeeper-write-retry-is-not-recognised.sh`",
    }];

    fn explains(&self) -> Explains {
        OUT_OF_SERVICE
    }

    fn text(&self) -> String {
        let effect = match self.is_first_state {
            true => "no broker leads the new partition",
            false => "the leader cannot change the ISR",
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
    fn blocks(&self, _: &Taints, model: &Model) -> Vec<Blocking> {
        let isrs = model.logs().filter_map(|(index, log)| resent_write(log, Subject::Isr(index).whole()));
        isrs.map(Blocking::permanent).collect()
    }
}

/// Returns the cause to record in this scope if the controller has not recognised its write of the log's
/// state.
pub fn resent_write(log: &LogModel, scope: Scope) -> Option<Taint> {
    let since = log.resent_write.as_ref()?.since.clone();
    Some(Taint::caused_by(AbandonedWrite { is_first_state: log.is_unannounced() }, scope, since))
}

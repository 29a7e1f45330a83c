//! `compaction`: the log cleaner removed records that an application needed.

use reports::model::CauseKind;
use state::{EndOfRun, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, LOST};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels};

/// The topic with this name is compacted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompactedTopic(pub String);

impl Behaviour for CompactedTopic {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::Compaction,
        recorded_when: "The log cleaner removes records that a stream application reads as a stream, before it has read them.",
        source: "`LogCleaner`",
    }];

    fn explains(&self) -> Explains {
        &[&[(AnomalyKind::Unread, LOST)]]
    }

    fn text(&self) -> String {
        format!("cleanup.policy=compact on {}", self.0)
    }
}

/// Records the offsets that the log cleaner has processed.
#[derive(Debug, Default)]
pub struct CleanedLogs;

impl Detector for CleanedLogs {
    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (index, log) in model.logs() {
            let cause = CompactedTopic(log.id.partition.topic.to_string());
            labels.add(Label::new(cause, Subject::Compacted(index).over(0..log.compacted.end), 0));
        }
    }
}

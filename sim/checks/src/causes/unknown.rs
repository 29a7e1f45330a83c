//! `unknown`: the label of harm for which no cause was recorded.

use reports::model::CauseKind;

use super::behaviour::{ABORTED, DUPLICATED, Explains, FAILED, LOST, REORDERED, UNREAD};
use super::{Behaviour, CauseRow};
use crate::anomaly::AnomalyKind::*;

/// A [check of harm](crate::CheckDefinition::reports_harm) has found harm outside the scope of every recorded cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unknown {
    /// Whether clients that kafkasim does not simulate took part in the run.
    pub has_external_clients: bool,
}

impl Behaviour for Unknown {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::Unknown,
        recorded_when: "A check of harm finds harm to records that no other cause covers. It may be a bug in kafkasim or \
            in an external client, or a defect that the scenario enables. `accept` cannot name this cause.",
        scope: "Those records.",
        closes: "Same event.",
        explains: "Lost, duplicated, reordered, unread, aborted and failed records; wrong results",
        source: "",
    }];

    fn explains(&self) -> Explains {
        &[
            &[(Lost, LOST), (Uncommitted, LOST), (OutputNotDelivered, LOST), (OutputNotProduced, LOST)],
            &[(MissingResult, LOST), (StaleResult, LOST), (ChangedResult, LOST)],
            &[(Duplicate, DUPLICATED), (Resent, DUPLICATED), (Reordered, REORDERED)],
            &[
                (Unread, UNREAD),
                (Skipped, UNREAD),
                (AbortedRead, ABORTED),
                (Failed, FAILED),
                (Rejected, FAILED),
            ],
        ]
    }

    fn text(&self) -> String {
        let suspects = if self.has_external_clients { "a client or in kafkasim" } else { "kafkasim" };
        format!("cause unknown; it may be a bug in {suspects}")
    }
}

//! `unknown`: the label of harm for which no cause was recorded.

use reports::model::CauseKind;

use super::behaviour::{ABORTED, DUPLICATED, Explains, FAILED, LOST, NO_PROGRESS, REORDERED, UNREAD};
use super::{Behaviour, CauseRow};
use crate::anomaly::AnomalyKind::*;

/// A [check of harm](crate::CheckDefinition::reports_harm) has found harm outside the scope of every recorded cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unknown {
    /// Whether clients that kafkasim does not simulate took part in the run.
    pub has_external_clients: bool,
    /// The client or group that has left the work undone, if the harm is a [stall](crate::anomaly::ObservedAnomaly::is_stall).
    pub stalled: Option<Stalled>,
}

/// Who has stalled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stalled {
    /// The group or share group with this id.
    Group(String),
    /// A client without a group.
    Client,
}

impl Behaviour for Unknown {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::Unknown,
        recorded_when: "A check of harm finds harm to records that no other cause covers. It may be a bug in kafkasim or \
            in an external client, or a defect that the scenario enables. `accept` cannot name this cause.",
        source: "",
    }];

    fn explains(&self) -> Explains {
        if self.stalled.is_some() {
            return &[NO_PROGRESS];
        }
        &[
            &[(Lost, LOST), (Uncommitted, LOST), (OutputNotDelivered, LOST), (OutputNotProduced, LOST)],
            &[(MissingResult, LOST), (StaleResult, LOST), (ChangedResult, LOST)],
            &[(Duplicate, DUPLICATED), (Resent, DUPLICATED), (Rewind, DUPLICATED), (Conflict, DUPLICATED)],
            &[(Reordered, REORDERED), (SequenceGap, REORDERED)],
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

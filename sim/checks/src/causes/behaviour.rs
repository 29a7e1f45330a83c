//! What every cause declares about itself.

use reports::model::{Anomaly, CauseKind};

use crate::anomaly::AnomalyKind;
use crate::anomaly::AnomalyKind::*;

/// A documented behaviour of Kafka. A value has the details of one occurrence.
pub trait Behaviour {
    /// The situations in which it occurs, for `kafkasim list causes` and the reference page.
    const SITUATIONS: &[CauseRow];

    /// Where a recorded scope is wider than the harm, so that a bug inside it is reported with this cause.
    const LIMITS: &[&str] = &[];

    /// Returns the name under which reports and scenarios know it.
    /// A type whose situations have several kinds must override this.
    fn kind(&self) -> CauseKind {
        Self::SITUATIONS[0].kind
    }

    /// Returns the kinds of anomaly that it can produce.
    fn explains(&self) -> Explains;

    /// Describes the setting or event that allows the anomaly.
    fn text(&self) -> String;
}

/// One situation in which Kafka may lose, duplicate, reorder or withhold records by design.
#[derive(Debug, Clone, Copy)]
pub struct CauseRow {
    /// The cause under which reports list the situation.
    pub kind: CauseKind,
    /// The condition on which the checker records that this situation has occurred.
    pub recorded_when: &'static str,
    /// The KIPs, issues or classes of Kafka that document the behaviour; may be empty.
    pub source: &'static str,
}

/// The anomalies that a cause can explain, in groups.
pub type Explains = &'static [&'static [Entry]];

/// A kind of anomaly, and how a report lists it. `None`: it is only counted, because it harms no application
/// or another check lists the same harm.
pub type Entry = (AnomalyKind, Option<Anomaly>);

pub const LOST: Option<Anomaly> = Some(Anomaly::Lost);
pub const DUPLICATED: Option<Anomaly> = Some(Anomaly::Duplicated);
pub const REORDERED: Option<Anomaly> = Some(Anomaly::Reordered);
pub const UNREAD: Option<Anomaly> = Some(Anomaly::Unread);
pub const ABORTED: Option<Anomaly> = Some(Anomaly::Aborted);
pub const FAILED: Option<Anomaly> = Some(Anomaly::Failed);

/// The work that is left when a client or a partition stops making progress.
pub const NO_PROGRESS: &[Entry] = &[
    (Stalled, None),
    (Exited, None),
    (Unread, UNREAD),
    (OutputNotProduced, None),
    (Unresolved, FAILED),
    (Unavailable, Some(Anomaly::Unavailable)),
];

/// The ways in which the state or the results of a stream application can be wrong.
pub const WRONG_RESULTS: &[Entry] = &[
    (Duplicate, DUPLICATED),
    (MissingResult, LOST),
    (StaleResult, LOST),
    (ChangedResult, LOST),
    (Conflict, None),
];

/// What follows when a retry is appended as a new batch. A stream application's last row of a key may then be
/// an old one.
pub const RETRY_APPENDED: &[Entry] = &[
    (Duplicate, DUPLICATED),
    (Reordered, REORDERED),
    (Conflict, None),
    (StaleResult, LOST),
    (ChangedResult, LOST),
];

/// What follows when a group and its offsets are removed.
pub const OFFSETS_REMOVED: &[Entry] = &[
    (OffsetMissing, None),
    (OlderOffsetMissing, None),
    (Rewind, None),
    (Duplicate, DUPLICATED),
    (ChangedResult, LOST),
];

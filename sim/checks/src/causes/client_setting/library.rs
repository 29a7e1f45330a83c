//! Guarantees that a client library does not give, whatever its configs.

use broker::collections::VecMap;
use broker::ids::TopicPartition;
use plan::HostId;
use plan::history::{HistoryEvent, Value};
use plan::trace::EventData;
use reports::model::CauseKind;
use scenarios::model::{ClientLibrary, RetryUnit};
use state::CheckerConfig;

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{ABORTED, Explains, LOST, REORDERED, UNREAD};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

/// A library, and what it has done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LibraryCause(pub ClientLibrary, pub Omission);

/// What a library does differently from the Java client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Omission {
    RetriesEachSend,
    /// Two records were sent with one sequence number. `is_acked`: this is the one that was acknowledged.
    SharedSequence {
        is_acked: bool,
    },
    CommitsBeforeProcessing,
    NoPositionValidation,
    DeliversAborted,
}

impl Behaviour for LibraryCause {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::ClientSetting,
        recorded_when: "A [client library](client-libraries.md) retries each send on its own timer, reuses the \
            sequence number of a failed request, commits before processing, does not validate its position, or \
            does not drop aborted records.",
        source: "`sim/interop/run libraries`",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self.1 {
            Omission::RetriesEachSend => &[&[(Reordered, REORDERED)]],
            Omission::SharedSequence { is_acked: true } => &[&[(Lost, LOST), (Conflict, None)]],
            Omission::SharedSequence { is_acked: false } => &[&[(Conflict, None)]],
            Omission::CommitsBeforeProcessing | Omission::NoPositionValidation => &[&[(Unread, UNREAD)]],
            Omission::DeliversAborted => &[&[(AbortedRead, ABORTED)]],
        }
    }

    fn text(&self) -> String {
        let behaviour = match self.1 {
            Omission::RetriesEachSend => "retries each send on its own timer, so later sends overtake it",
            Omission::SharedSequence { .. } => {
                "reused the sequence number of a failed request, so the leader took a new record for a duplicate"
            }
            Omission::CommitsBeforeProcessing => "commits each record before the application processes it",
            Omission::NoPositionValidation => "does not detect that the log was truncated below its position",
            Omission::DeliversAborted => "delivers aborted records even with read_committed",
        };
        format!("{} {behaviour}", self.0.name())
    }
}

/// Records the sends that are overtaken or share a sequence number, and the members that omit a check.
#[derive(Debug, Default)]
pub struct Libraries {
    /// The records whose requests may have been appended with the producer's next sequence number.
    unanswered: VecMap<(HostId, TopicPartition), Vec<Value>>,
}

impl Detector for Libraries {
    fn start(config: &CheckerConfig, labels: &mut Labels) {
        for group in config.groups.values() {
            for (&host, &library) in group.libraries.iter() {
                let mut add = |omission| {
                    labels.add(Label::new(LibraryCause(library, omission), Subject::Client(host).whole(), 0))
                };
                if !library.behaviour().validates_position {
                    add(Omission::NoPositionValidation);
                }
                if !library.behaviour().drops_aborted && group.is_read_committed {
                    add(Omission::DeliversAborted);
                }
            }
        }
    }

    fn observe(&mut self, Observed { event, model, .. }: Observed<'_>, _: &Context, labels: &mut Labels) {
        let EventData::Client(data) = &event.data else { return };
        let (partition, record) = match data {
            HistoryEvent::Retried { partition, records: (first, _), .. } => (partition, Some(first)),
            HistoryEvent::Acked { partition, values, .. }
            | HistoryEvent::Failed { partition, values, .. } => (partition, values.first()),
            _ => return,
        };
        let Some(&record) = record else { return };
        let Some(writer) = model.config().producer_of(record) else { return };
        let library = writer.limits.library;
        let mut add = |omission, record: Value| {
            let scope = Subject::Records(None).at(record.0 as i64);
            labels.add(Label::new(LibraryCause(library, omission), scope, event.event));
        };
        if matches!(data, HistoryEvent::Retried { .. }) && library.behaviour().retry_unit == RetryUnit::Send {
            add(Omission::RetriesEachSend, record);
        }
        if !writer.reuses_sequences() {
            return;
        }
        let unanswered = self.unanswered.entry((writer.host, partition.clone())).or_default();
        match data {
            HistoryEvent::Retried { error, .. } | HistoryEvent::Failed { error, .. } => {
                unanswered.extend(writer.limits.may_have_appended(*error).then_some(record))
            }
            _ => {
                for other in unanswered.drain(..).filter(|other| *other != record) {
                    add(Omission::SharedSequence { is_acked: true }, record);
                    add(Omission::SharedSequence { is_acked: false }, other);
                }
            }
        }
    }
}

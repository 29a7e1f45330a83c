//! Reports the results of a producer's sends to the `writes-succeed` check.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::time::{Duration, Instant};
use engine::world::Outputs;
use plan::history::{ExternalEvent, HistoryEvent, RecordContent};

use super::Message;
use super::error::RDKafkaErrorCode as Code;
use super::message::OwnedMessage;

/// The time within which a record that a full queue has refused must be sent again. Until then the refusal is
/// backpressure, which a service may be under at the end of a run. Source: ours.
const QUEUE_FULL_GRACE: Duration = Duration::from_secs(10);

/// The reporter of a producer without transactions. In a transaction, an error makes the commit fail instead.
#[derive(Default)]
pub(crate) struct ResultReporter {
    /// The records that a full queue has refused, each with the end of its grace period.
    refused: BTreeMap<RecordContent, Instant>,
    /// No grace period ends before this time.
    next_expiry: Option<Instant>,
}

fn content(message: &OwnedMessage) -> RecordContent {
    let key = message.key().map(Vec::from);
    let value = message.payload().map(Vec::from);
    RecordContent { topic: message.place.topic.clone(), key, value }
}

fn report(record: RecordContent, error: Option<Code>, out: &mut Outputs) {
    let error = error.map(|code| match code {
        Code::PurgeQueue => {
            "PurgeQueue (its producer was dropped without a flush, or had a fatal error)".into()
        }
        code => format!("{code:?}"),
    });
    out.history
        .push(HistoryEvent::External(ExternalEvent::SendCompleted { record: Arc::new(record), error }));
}

impl ResultReporter {
    /// Notes that the producer has accepted a record.
    pub fn on_queued(&mut self, message: &OwnedMessage) {
        if !self.refused.is_empty() {
            self.refused.remove(&content(message));
        }
    }

    /// Notes that the producer has refused a record.
    pub fn on_refused(&mut self, message: &OwnedMessage, code: Code, now: Instant, out: &mut Outputs) {
        if code != Code::QueueFull {
            return report(content(message), Some(code), out);
        }
        self.refused.insert(content(message), now + QUEUE_FULL_GRACE);
        self.next_expiry.get_or_insert(now + QUEUE_FULL_GRACE);
    }

    /// Reports the result of an accepted record.
    pub fn on_completed(&self, message: &OwnedMessage, error: Option<Code>, out: &mut Outputs) {
        report(content(message), error, out);
    }

    /// Returns when [`ResultReporter::expire`] is next needed.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.next_expiry
    }

    /// Reports the refused records whose grace period has ended at `now`.
    pub fn expire(&mut self, now: Instant, out: &mut Outputs) {
        if self.next_expiry.is_some_and(|at| at <= now) {
            for (record, _) in self.refused.extract_if(.., |_, end| *end <= now) {
                report(record, Some(Code::QueueFull), out);
            }
            self.next_expiry = self.refused.values().copied().min();
        }
    }
}

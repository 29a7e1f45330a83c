//! The model of external clients, whose history is decoded from their frames.
//!
//! | file | contents |
//! |---|---|
//! | `writes.rs` | which of the records that they sent are in the logs, how often and in which order |
//! | `reads.rs` | which offsets they fetched, committed and processed |
//! | `sends.rs` | which sends of applications under test have failed |

mod reads;
mod sends;
mod writes;

use std::collections::BTreeMap;

use broker::trace::{AppendRole, Observation};
use plan::history::{ExternalEvent, HistoryEvent};
use plan::trace::{EventData, TraceEvent};
use reports::model::{ExternalClient, ExternalClients};

pub use reads::{ExternalReads, GroupProgress};
pub use sends::ApplicationSends;
pub use writes::{Affected, ExternalWrites};

use super::{Model, Step};

/// What is known about external clients.
#[derive(Debug, Clone, Default)]
pub struct ExternalModel {
    /// The records that they sent.
    pub writes: ExternalWrites,
    /// The offsets that they fetched, committed and processed.
    pub reads: ExternalReads,
    /// The results of the sends of applications under test.
    pub sends: ApplicationSends,
    totals: BTreeMap<String, ExternalClient>,
}

impl ExternalModel {
    /// Returns the totals for the report.
    pub fn totals(&self) -> ExternalClients {
        ExternalClients { clients: self.totals.clone(), groups: self.reads.processing_totals() }
    }

    fn count(&mut self, event: &ExternalEvent) {
        let (client, sent, acked, fetched) = match event {
            ExternalEvent::Sent(batch) => (&batch.producer.client, batch.record_count(), 0, 0),
            ExternalEvent::Acked { batch, .. } => (&batch.producer.client, 0, batch.record_count(), 0),
            ExternalEvent::Fetched { client, fetched } => (client, 0, 0, fetched.records),
            _ => return,
        };
        let totals = self.totals.entry(client.to_string()).or_default();
        totals.sent += sent;
        totals.acked += acked;
        totals.fetched += fetched;
    }
}

impl Model {
    /// Returns the model of external clients. Its anomalies are complete only at the end of the run.
    pub fn external(&self) -> &ExternalModel {
        &self.external
    }

    /// Returns whether a group has both simulated and external members.
    pub fn is_mixed_group(&self, id: &str) -> bool {
        self.external.reads.joined_groups.contains(id) && self.config().groups.contains_key(id)
    }

    /// Runs `update` on the model of external clients, with the rest of the model.
    fn with_external(&mut self, update: impl FnOnce(&mut ExternalModel, &Model)) {
        let mut external = std::mem::take(&mut self.external);
        update(&mut external, self);
        self.external = external;
    }

    pub(super) fn track_external_clients(&mut self, event: &TraceEvent, step: &Step) {
        match (&event.data, step.log) {
            (EventData::Client(HistoryEvent::External(data)), _) => self.with_external(|external, model| {
                external.count(data);
                external.writes.observe(event, data, model);
                external.reads.observe(event, data, model);
                external.sends.observe(event, data);
            }),
            (EventData::Node(Observation::BatchRestamped { received_crc, crc }), _) => {
                self.external.writes.on_restamped(*received_crc, *crc)
            }
            (
                EventData::Node(Observation::Appended { role: AppendRole::Leader(_), batch, .. }),
                Some(log),
            ) => self.external.writes.on_append(event, (log, &self.logs[log]), batch),
            _ => {}
        }
    }

    /// Discards what is known about the records that every replica of a log has deleted.
    pub(super) fn prune_deleted(&mut self, log: usize) {
        let Some(start) = self.logs[log].replicas.values().map(|replica| replica.start).min() else { return };
        self.with_external(|external, model| external.writes.resolve_below(log, start, model));
        self.logs[log].prune_deleted();
    }

    /// Compares all records of external clients with the logs as they are at the end of the run.
    pub fn finish_external_clients(&mut self) {
        self.with_external(|external, model| external.writes.finish(model));
    }
}

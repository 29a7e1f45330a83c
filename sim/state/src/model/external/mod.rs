//! The model of external clients, whose history is decoded from their frames.
//!
//! | file | contents |
//! |---|---|
//! | `writes.rs` | which of the records that they sent are in the logs, how often and in which order |
//! | `reported_sends.rs` | what applications report to have sent, compared with that |
//! | `evictions.rs` | how often their members were evicted from groups |
//! | `reads.rs` | which offsets they fetched, committed and processed |
//! | `sends.rs` | which sends of applications under test have failed |

mod evictions;
mod reads;
mod reported_sends;
mod sends;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::trace::{AppendRole, Observation};
use plan::history::{AdminRequest, ExternalEvent, HistoryEvent};
use plan::trace::{EventData, TraceEvent};
use reports::model::{ExternalClient, ExternalClients};

pub use reads::{ExternalReads, GroupProgress};
pub use reported_sends::UnwrittenSends;
pub use sends::ApplicationSends;
pub use writes::{Affected, ExternalWrites};

use super::{Model, ModelStep};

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
    evictions: evictions::Evictions,
    /// The requests for unclean elections that the cluster may still carry out.
    elections: Vec<Arc<AdminRequest>>,
}

impl ExternalModel {
    /// Returns the totals for the report.
    pub fn totals(&self, model: &Model) -> ExternalClients {
        let mut totals = ExternalClients {
            clients: self.totals.clone(),
            groups: self.reads.processing_totals(),
            evictions: self.evictions.repeated(),
            ..ExternalClients::default()
        };
        if model.config().plan.has_real_clients() {
            totals.unreported_sends = self.writes.reported.unreported_topics();
            totals.unreported_processing = self.reads.unreported_topics(model);
        }
        totals
    }

    /// Returns whether any external client has sent or fetched a record.
    pub fn has_records(&self) -> bool {
        !self.totals.is_empty()
    }

    /// Returns whether an admin client waits for an unclean election in this topic.
    pub(super) fn is_electing_unclean(&self, topic: &str) -> bool {
        self.elections.iter().any(|request| match &**request {
            AdminRequest::ElectUnclean(Some(topics)) => topics.iter().any(|name| **name == *topic),
            _ => true,
        })
    }

    fn track_elections(&mut self, event: &ExternalEvent) {
        match event {
            ExternalEvent::AdminRequested { request, .. }
                if matches!(**request, AdminRequest::ElectUnclean(_)) =>
            {
                self.elections.push(request.clone());
            }
            ExternalEvent::ElectionAnswered(request) => {
                self.elections.retain(|other| !Arc::ptr_eq(other, request))
            }
            _ => {}
        }
    }

    fn count(&mut self, event: &ExternalEvent) {
        match event {
            ExternalEvent::Sent(batch) => {
                let totals = self.totals_of(&batch.producer.client);
                totals.sent += batch.record_count() - batch.retries;
                totals.retries += batch.retries;
            }
            ExternalEvent::Acked { batch, .. } => {
                self.totals_of(&batch.producer.client).acked += batch.record_count()
            }
            ExternalEvent::Fetched { client, fetched } => self.totals_of(client).fetched += fetched.records,
            _ => {}
        }
    }

    fn totals_of(&mut self, client: &str) -> &mut ExternalClient {
        self.totals.entry(client.to_owned()).or_default()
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

    pub(super) fn track_external_clients(&mut self, event: &TraceEvent, step: &ModelStep) {
        match (&event.data, step.log) {
            (EventData::Client(HistoryEvent::External(data)), _) => self.with_external(|external, model| {
                external.count(data);
                external.track_elections(data);
                external.evictions.observe(data, model);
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
        if let Some(change) = &step.partition
            && self.was_deleted(&self.logs[change.log].id.partition)
        {
            self.with_external(|external, model| external.reads.on_recreated(change.log, model));
        }
    }

    /// Discards what is known about the records that every replica of a log has deleted.
    pub(super) fn prune_deleted(&mut self, log: usize) {
        let Some(start) = self.logs[log].replicas.values().map(|replica| replica.start).min() else { return };
        self.with_external(|external, model| external.writes.on_deleted(log, start, model));
        self.logs[log].prune_deleted();
    }

    /// Compares all records of external clients with the logs as they are at the end of the run.
    pub fn finish_external_clients(&mut self) {
        self.with_external(|external, model| external.writes.finish(model));
    }
}

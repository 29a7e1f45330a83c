//! How the occurrences of causes are found.

use broker::collections::VecMap;
use broker::ids::Offset;
use plan::trace::TraceEvent;
use state::{CheckerConfig, EndOfRun, GroupPartition, Model, ModelStep};

use crate::causes::client_setting::fencing::Fencings;
use crate::causes::committed_suffix_lost::forks::Forks;
use crate::causes::deleted_by_request::DeletedTopic;
use crate::causes::label::LabelId;
use crate::causes::outages::Outages;
use crate::causes::send_failed;
use crate::causes::{Cause, Labels};

/// One event, with what it changed and the model after it.
#[derive(Clone, Copy)]
pub struct Observed<'a> {
    pub event: &'a TraceEvent,
    pub step: &'a ModelStep,
    pub model: &'a Model,
}

/// Watches a run, and records each occurrence of a cause with its scope, its start and its end.
pub trait Detector: Default {
    /// Records what follows from the plan alone.
    fn start(_config: &CheckerConfig, _labels: &mut Labels) {}

    /// Processes one event, before the checks do. Events of the metadata log's replication are left out.
    fn observe(&mut self, _observed: Observed<'_>, _context: &Context, _labels: &mut Labels) {}

    /// Records what depends on the state in which the run ends.
    fn finish(&self, _end: &EndOfRun, _context: &Context, _model: &Model, _labels: &mut Labels) {}
}

/// The two causes from which others derive, discarded branches and failed sends, and the observations that several
/// detectors need. It has seen an event before they do.
#[derive(Debug, Default)]
pub struct Context {
    pub forks: Forks,
    /// The recorded cause, if the current event has discarded committed records.
    pub branch: Option<LabelId>,
    /// The cause, if the current event is a failed send.
    pub failure: Option<Cause>,
    pub outages: Outages,
    pub fencings: Fencings,
    /// The topics that an operator has deleted, by name.
    pub deleted_topics: VecMap<String, DeletedTopic>,
}

impl Context {
    /// Processes one event.
    pub fn observe(&mut self, observed: Observed<'_>, labels: &mut Labels) {
        let Observed { event, step, .. } = observed;
        self.fencings.observe(observed);
        self.branch = self.forks.observe(observed, labels);
        self.failure = send_failed::observe(observed, &self.outages, labels);
        if let Some(deletion) = &step.topic_deletion
            && let Some(request) = deletion.request.clone()
        {
            self.deleted_topics
                .insert(deletion.topic.clone(), DeletedTopic { request, event: event.event, at: event.at });
        }
    }

    /// Returns a group's last acknowledged commit for a partition of the topic that has this name now.
    pub fn committed(&self, key: &GroupPartition, model: &Model) -> Offset {
        let created = self.deleted_topics.get(&*key.1.topic).map_or(0, |deletion| deletion.event);
        let last = model.commits(key).iter().rev().find(|commit| commit.acked_at.is_some());
        last.filter(|commit| commit.event > created).map_or(0, |commit| commit.offset)
    }
}

//! The interface between a run and its checker.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::time::Instant;
use checks::CheckResults;
use diagnosis::Diagnosis;
use plan::history::UnansweredRequest;
use plan::trace::TraceEvent;
use plan::{HostId, Plan};
use state::ranges::RangeSet;
use state::{FinalLogs, SettleEnd, Unsettled};

/// A checker: observes a run's events and reports afterwards which checks held.
pub trait RunChecker: Send {
    /// Observes one event.
    fn observe(&mut self, event: &TraceEvent);
    /// Notes what a client has waited for. No verdict may depend on it.
    fn on_unanswered(&mut self, _at: Instant, _host: HostId, _request: &UnansweredRequest) {}
    /// Switches to an updated plan, which may contain more admin operations than the previous one.
    fn update_plan(&mut self, _plan: &Plan) {}
    /// Returns whether a check of level `error` has been violated so far.
    fn has_violation(&self) -> bool {
        false
    }

    /// Returns whether the checks have stopped before the end, so that every disk must be read.
    fn has_stopped(&self) -> bool {
        false
    }

    /// Runs the end-of-run checks and returns the results, with the advice.
    fn finish(&mut self, ending: &FinalState) -> (CheckResults, Diagnosis);
}

/// How the run ended, for the checks that run at the end.
#[derive(Debug, Clone)]
pub struct FinalState {
    /// How the settle phase ended.
    pub settle: SettleEnd,
    /// Whether the run ended for this cluster with the loss of its site.
    pub is_site_lost: bool,
    /// The ids of the records of which no site that is left has a copy, by the index of their log.
    pub lost_with_site: VecMap<usize, RangeSet>,
    /// The start of the settle phase; `None` if the run never reached it.
    pub settle_started: Option<Instant>,
    /// The simulated time at which the run ended.
    pub at: Instant,
    /// What was stuck.
    pub unsettled: Vec<Unsettled>,
    /// The records in the leaders' logs.
    pub logs: Arc<FinalLogs>,
    /// The disks that were read.
    pub disks: Arc<state::FinalDisks>,
    /// The records of the stream applications' topics, with their keys and values.
    pub contents: Arc<state::StreamContents>,
    /// For the first of several clusters: the model of all of them, and the number of the run's last event.
    pub sites: Option<(Arc<state::SiteModel>, u64)>,
}

/// A checker that checks nothing, so its runs are always inconclusive.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoChecker;

impl RunChecker for NoChecker {
    fn observe(&mut self, _event: &TraceEvent) {}
    fn finish(&mut self, _ending: &FinalState) -> (CheckResults, Diagnosis) {
        Default::default()
    }
}

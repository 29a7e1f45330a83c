//! What a run needs of a judge, and what it gets back.

use std::sync::Arc;

use broker::time::Instant;

use crate::check::{HeldLogs, Judgement};
use crate::plan::Plan;
use crate::trace::Blocked;
use crate::trace::TraceEvent;

/// Watches a run, and says afterwards what held.
pub trait Judging: Send {
    /// Takes one fact in.
    fn observe(&mut self, event: &TraceEvent);
    /// The run goes on by this plan, which asks more of the operator than the one before.
    fn follow(&mut self, _plan: &Plan) {}
    /// Has a check of level `error` been violated so far?
    fn has_violation(&self) -> bool {
        false
    }
    /// Returns what the settle phase need not wait for: what is blocked for good, and what is blocked for now.
    fn blocked(&self) -> [Blocked; 2] {
        Default::default()
    }

    /// The run is over.
    fn finish(&mut self, ending: &Ending) -> Judgement;
}

/// How the run ended, for checks that look at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ending {
    /// Did the cluster settle in time?
    pub is_settled: bool,
    /// Did it not for reasons that are permitted, or because the run was over before?
    pub is_excused: bool,
    /// Whether every client that is not blocked had finished writing and reading.
    pub is_drained: bool,
    /// When the settle phase began; `None` if the run never got there, or was over while somebody still got on.
    pub settle_started: Option<Instant>,
    /// World time of the end.
    pub at: Instant,
    /// What kept the cluster from settling, or else why the run ended, in words.
    pub reason: String,
    /// What the leaders' logs hold.
    pub logs: Arc<HeldLogs>,
    /// The same with keys and values, of the topics of stream applications.
    pub contents: Arc<crate::check::Contents>,
}

/// A judge that looks at nothing: what it watches can only be inconclusive.
#[derive(Debug, Clone, Copy, Default)]
pub struct Unjudged;

impl Judging for Unjudged {
    fn observe(&mut self, _event: &TraceEvent) {}
    fn finish(&mut self, _ending: &Ending) -> Judgement {
        Judgement::default()
    }
}

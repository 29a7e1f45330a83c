//! Everything that a report is made of.

use broker::time::Instant;
use reports::model::{EndReason, Reach, UnfiredFault};

use super::{Conclusion, Tally};
use crate::check::Judgement;
use crate::nemesis::PhaseRecord;
use crate::plan::Plan;
use crate::trace::{Checkpoint, TraceEvent};
use crate::world::Traffic;

/// One run, judged. A function of plan and binary; no wall clock.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// What ran.
    pub plan: Plan,
    /// Digest of everything that happened.
    pub fingerprint: String,
    /// Number of events in it.
    pub events: u64,
    /// Digests on the way.
    pub checkpoints: Vec<Checkpoint>,
    /// Why the run ended.
    pub end_reason: EndReason,
    /// What the simulator said when it could not go on.
    pub failure: Option<String>,
    /// World time of the end.
    pub at: Instant,
    /// Inputs delivered.
    pub inputs: u64,
    /// Of those, frames.
    pub frames: u64,
    /// Between each two machines that have talked.
    pub traffic: Vec<Traffic>,
    /// Phases, in order.
    pub phases: Vec<PhaseRecord>,
    /// What keeps the cluster from being settled, one line each; empty if it is.
    pub unsettled: Vec<String>,
    /// Faults that never struck.
    pub unfired: Vec<UnfiredFault>,
    /// Random strikes that would have broken more than the plan allows.
    pub skipped_strikes: u64,
    /// Faults that struck, panics, clients.
    pub tally: Tally,
    /// What the judge found.
    pub judgement: Judgement,
    /// Goals.
    pub reach: Vec<Reach>,
    /// What happened against what was expected.
    pub conclusion: Conclusion,
    /// What the user should know.
    pub warnings: Vec<String>,
    /// Every fact in order, if asked for.
    pub trace: Option<Vec<TraceEvent>>,
}

impl Outcome {
    /// `scenario[@variant]/seed-N`: names the run in a suite.
    pub fn key(&self) -> String {
        run_key(&self.plan)
    }
}

/// `scenario[@variant]/seed-N`.
pub(super) fn run_key(plan: &Plan) -> String {
    let variant = plan.variant.as_ref().map(|variant| format!("@{variant}")).unwrap_or_default();
    format!("{}{variant}/seed-{}", plan.scenario, plan.seed)
}

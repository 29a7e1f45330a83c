//! Everything that a report is made of.

use broker::time::Instant;
use reports::model::{EndReason, Reach, UnfiredFault};
use scenarios::model::Level;

use super::{Conclusion, Tally};
use crate::check::{Judgement, PermittedLoss};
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

/// Checks that count what producers have lost; with `acks=0` they know no offsets.
const OF_PRODUCERS: [&str; 2] = ["acked-writes-durable", "writes-succeed"];

impl Outcome {
    /// Losses that the configuration allows, each once, with the check that saw it; only of checks that decide something.
    pub fn losses(&self) -> Vec<(&str, &PermittedLoss)> {
        let findings = self.judgement.findings.iter().filter(|finding| finding.level == Level::Error);
        let all = findings.flat_map(|finding| finding.permitted.iter().map(|loss| (finding.check, loss)));
        let all: Vec<(&str, &PermittedLoss)> = all.collect();
        let is_alike = |one: &PermittedLoss, other: &PermittedLoss| {
            (one.anomaly, &one.partition) == (other.anomaly, &other.partition)
        };
        // What a new leader lacks are the very records that producers miss, whichever setting each of them blames.
        let is_missed = |lacked: &PermittedLoss| {
            all.iter().any(|(check, loss)| {
                let (from, to) = loss.offsets;
                let overlaps = from < 0 || (from <= lacked.offsets.1 && lacked.offsets.0 <= to);
                OF_PRODUCERS.contains(check) && is_alike(loss, lacked) && overlaps
            })
        };
        let mut losses: Vec<(&str, &PermittedLoss)> = Vec::new();
        for (check, loss) in
            all.iter().filter(|(check, loss)| *check != "leader-complete" || !is_missed(loss))
        {
            // Several checks may see the same records go.
            let is_known = |(_, known): &(&str, &PermittedLoss)| {
                is_alike(known, loss) && known.offsets == loss.offsets && known.reason == loss.reason
            };
            if !losses.iter().any(is_known) {
                losses.push((check, loss));
            }
        }
        losses
    }

    /// `scenario[@variant]/seed-N`: names the run in a suite.
    pub fn key(&self) -> String {
        run_key(&self.plan)
    }
}

/// `scenario[@variant]/seed-N`.
pub(super) fn run_key(plan: &Plan) -> String {
    format!("{}/seed-{}", reports::model::scenario_key(&plan.scenario, plan.variant.as_deref()), plan.seed)
}

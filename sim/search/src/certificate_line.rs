//! Aggregates the runs of one fault type into a line of a certificate.

use std::path::Path;

use broker::collections::VecMap;
use plan::seed::Seed;
use reports::model::{Anomaly, FaultTypeResult};

use crate::explore::{EnumerationQuery, InjectionPoints, Leaf, SearchSpace};
use crate::findings::{Reproduction, SaveError};

/// The runs in which `certify` injected one fault into one target, and statistics on the times at which it
/// did.
pub type TaskResult = (Vec<Leaf>, InjectionPoints);

/// Builds the row of one fault type in the result of `certify`, and keeps the worst run for each kind of
/// anomaly.
#[derive(Default)]
pub struct LineBuilder {
    line: FaultTypeResult,
    /// Whether the fault is one of the scenario's own.
    is_own: bool,
    /// Whether the fault took effect in any run.
    took_effect: bool,
    violated: Option<Leaf>,
    slowest: Option<Leaf>,
    internal: Option<Leaf>,
    worst_by_anomaly: VecMap<Anomaly, Leaf>,
}

impl LineBuilder {
    /// Starts the `certify` result line of a fault type that has `count` targets.
    pub fn new(name: &str, count: usize, is_own: bool) -> LineBuilder {
        let line =
            FaultTypeResult { fault_type: name.to_owned(), is_complete: true, ..FaultTypeResult::default() };
        let mut builder = LineBuilder { line, is_own, ..LineBuilder::default() };
        if count == 0 {
            builder.mark_incomplete("its target depends on another fault");
        }
        builder
    }

    /// Records that the fault type was not tested exhaustively, and why. The first reason is kept.
    pub fn mark_incomplete(&mut self, why: &str) {
        self.line.is_complete = false;
        self.line.incomplete_reason.get_or_insert_with(|| why.to_owned());
    }

    /// Adds the runs in which the fault was injected into one target. `query` is `None` for the unmodified
    /// scenario.
    pub fn add(&mut self, query: Option<&EnumerationQuery>, (leaves, points): TaskResult) {
        // Runs with fewer actions did not get the fault: the last run, and those that only delayed
        // metadata.
        let tried =
            leaves.iter().filter(|leaf| query.is_none_or(|query| leaf.steps.count == query.with.steps()));
        self.took_effect |= tried.clone().any(|leaf| !leaf.is_idle);
        self.line.runs += tried.clone().count() as u64;
        self.line.converged_runs += tried.filter(|leaf| leaf.steps.is_pruned).count() as u64;
        self.line.skipped_points += points.merged;
        self.line.span_us = self.line.span_us.max(points.span_us);
        if let Some(query) = query
            && points.is_incomplete
        {
            if u128::from(points.span_us) >= query.window.as_micros() {
                self.mark_incomplete("--window is too short");
            } else {
                self.mark_incomplete("--time limit reached");
            }
        }
        // A run that ended early has no final result, so it counts only if it had already failed.
        for leaf in leaves {
            if !leaf.steps.is_pruned || leaf.problem.is_some() {
                self.record_worst(leaf);
            }
        }
    }

    fn record_worst(&mut self, leaf: Leaf) {
        if leaf.problem.as_ref().is_some_and(|find| find.check == "inconclusive") {
            self.mark_incomplete("a run was inconclusive");
        }
        let line = &mut self.line;
        line.group_stall_us = line.group_stall_us.max(leaf.stall_us);
        line.dropped_records = line.dropped_records.max(leaf.dropped_records);
        if leaf.unavailable_us > line.write_unavailable_us {
            line.write_unavailable_us = leaf.unavailable_us;
            self.slowest = Some(leaf.clone());
        }
        if leaf.lost_internal_records > line.internal_records_lost {
            line.internal_records_lost = leaf.lost_internal_records;
            self.internal = Some(leaf.clone());
        }
        for (anomaly, records) in &leaf.affected_records {
            let most = line.anomalies.entry(*anomaly).or_default();
            if records > most {
                *most = *records;
                self.worst_by_anomaly.insert(*anomaly, leaf.clone());
            }
        }
        let find = leaf.problem.as_ref().filter(|find| find.is_violation());
        if let (Some(find), None) = (find, &line.violation) {
            line.violation = Some(format!("{}: {}", find.check, find.summary));
            self.violated = Some(leaf);
        }
    }

    /// Writes the scenarios that reproduce the worst runs, and returns the finished line.
    pub fn finish(
        mut self,
        out: &Path,
        search_space: &SearchSpace,
        seed: Seed,
    ) -> Result<FaultTypeResult, SaveError> {
        if self.line.runs > 0 && !self.took_effect {
            self.line.incomplete_reason.get_or_insert_with(|| "it never took effect".to_owned());
            // A generic fault may have nothing to affect, such as a lost response with acks=0. A fault
            // of the scenario is meant to take effect.
            self.line.is_complete &= !self.is_own;
        }
        let violated = self.violated.map(|leaf| ("violated".to_owned(), leaf));
        let worst_by_anomaly =
            self.worst_by_anomaly.into_iter().map(|(anomaly, leaf)| (anomaly.to_string(), leaf));
        let internal = self.internal.map(|leaf| ("internal".to_owned(), leaf));
        let write = |(word, leaf): (String, Leaf)| {
            let name = slug(&format!("{} {word}", self.line.fault_type));
            let about = leaf.problem.as_ref().map(|find| find.summary.as_str()).unwrap_or_default();
            let text = search_space.file(&name, seed, &leaf.steps);
            let path = Reproduction { name: &name, text, verdict: leaf.verdict }.save(out, about)?;
            Ok(path.display().to_string())
        };
        let files = violated
            .into_iter()
            .chain(worst_by_anomaly)
            .chain(internal)
            .map(write)
            .collect::<Result<_, SaveError>>()?;
        let slowest = self.slowest.map(|leaf| write(("outage".to_owned(), leaf))).transpose()?;
        Ok(FaultTypeResult { files, longest_outage_file: slowest, ..self.line })
    }
}

/// Converts a text to a scenario name: lowercase words joined by hyphens.
fn slug(text: &str) -> String {
    let text = text.replace('\'', "").to_ascii_lowercase();
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-")
}

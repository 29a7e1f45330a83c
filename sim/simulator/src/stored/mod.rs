//! The run of a stored report: repeats it from the report alone, also in another build, and keeps it as a regression.
//!
//! | file | contents |
//! |---|---|
//! | `symptom.rs` | [`ReportedSymptom`]: what a report says has gone wrong |
//! | `other_build.rs` | [`find_run`]: the run that comes closest to that of another build |
//! | `regression.rs` | [`Regression`]: a scenario that guards the repair of a failure |

mod other_build;
mod regression;
mod symptom;

use plan::Plan;
use plan::seed::Seed;
use reports::Report;
use reports::model::{Reproduce, Tool};
use run::{Explain, RunOptions, Until};

pub use other_build::{Closeness, FoundRun, find_run};
pub use regression::{Regression, RegressionError, RegressionState, RegressionTarget, TriedSeeds};
pub use symptom::ReportedSymptom;

use crate::language::LANGUAGE;
use crate::report::stop_event;
use crate::{ScenarioSource, Simulation};

/// Returns the scenario that a report contains; `None` for a report of 0.3.0 or earlier. `path` is that of the report.
///
/// # Errors
///
/// Fails if this build cannot read the scenario.
pub fn source_of(
    report: &Report,
    path: &str,
    tool: Tool,
) -> Result<Option<ScenarioSource>, scenarios::Report> {
    let stored = &report.run.scenario;
    let Some(text) = &stored.text else { return Ok(None) };
    let mut parsed = LANGUAGE.parse(&format!("the scenario in {path} as TOML"), text)?;
    parsed.scenario.variant.clone_from(&stored.variant);
    parsed.source_digest = stored.digest.replacen("b3:", "blake3:", 1);
    let source = ScenarioSource::at(parsed, stored.path.clone(), tool);
    Ok(Some(ScenarioSource { stored: Some((path.to_owned(), stored.clone())), ..source }))
}

/// Replaces the commands of a report with those that need only the report at `path`. A typical run has no such command.
/// Does nothing if the report cannot be replayed alone.
pub fn name_in_commands(report: &mut Report, path: &str) {
    let Ok(Some(source)) = source_of(report, path, report.run.tool.clone()) else { return };
    if report.run.fingerprint.last.is_empty() {
        return;
    }
    report.run.reproduce = source.reproduce(report.run.seed, stop_event(report));
    if let Some(typical) = &mut report.typical_run {
        typical.run.reproduce = Reproduce::default();
    }
}

/// Returns the report of one run without the stories of its records; `None` if the seed gives no valid plan.
fn report_of(source: &ScenarioSource, seed: u64, until: Option<Until>) -> Option<Report> {
    let plan = Plan::build(&source.parsed, Seed(seed)).ok()?;
    let options = RunOptions { until, explanation: Explain::Never, ..RunOptions::default() };
    Some(Simulation::of_plan(source, &plan, options).report)
}

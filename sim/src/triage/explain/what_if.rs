//! Finds what would have prevented a failure by changing each setting and removing each fault, one at a time.

use reports::model::{Effect, Experiment};
use scenarios::Parsed;

use super::{ContinuationResults, ExplainContext, continuation, settings};
use crate::nemesis::SuppressedFaults;
use crate::plan::{FaultScope, Plan, PlannedTrigger};
use crate::triage::{clients_start_event, read, run_traced, without_labels};

/// For each fault that fired before the symptom, compares continuations from just before it with and without
/// the fault, and adds the result to `rows`. Returns `None` if interrupted.
pub(super) fn faults(context: &ExplainContext<'_>, rows: &mut Vec<Experiment>) -> Option<()> {
    let plan = &context.outcome.plan;
    for firing in context.firings().iter().filter(|firing| firing.occurrence == 1) {
        // A kill by a liveness probe is not in the plan.
        let Some(index) = plan.faults.iter().position(|fault| fault.id == firing.id) else { continue };
        let change = match firing.kind.as_str() {
            "heal" => format!("delayed to the end of the run: {}", firing.description),
            _ => format!("without {}", firing.description),
        };
        (context.effort.progress)(&change);
        let with = context.run_continuations(plan, firing.event - 1, SuppressedFaults::Nothing)?.failed;
        let without =
            with_the_same_faults(context, plan.clone(), firing.event - 1, SuppressedFaults::Fault(index))?;
        rows.push(Experiment { event: Some(firing.event), ..row(context, change, with, without) });
    }
    Some(())
}

/// Tries each config change. A config applies from the start, so its runs are continued from when the clients
/// start, like the baseline runs, of which `baseline` failed. Nothing is tried if too few failed to
/// distinguish a fix from chance. Adds each result to `rows`, and returns `None` if interrupted.
pub(super) fn settings(
    context: &ExplainContext<'_>,
    parsed: &Parsed,
    baseline: u32,
    rows: &mut Vec<Experiment>,
) -> Option<()> {
    let plan = &context.outcome.plan;
    if Effect::of(0, baseline, context.effort.runs) == Effect::Unknown {
        return Some(());
    }
    for setting in settings::alternatives(&parsed.scenario, plan, context.symptom.check) {
        let mut draft = without_labels(parsed);
        setting.values.iter().for_each(|(path, value)| draft.set(path, value));
        // A config that Kafka would reject is not a remedy.
        let Some((_, changed)) = read(&draft, plan.seed) else { continue };
        (context.effort.progress)(&setting.description);
        let after = clients_start_event(&run_traced(&changed));
        let results = with_the_same_faults(context, changed, after, SuppressedFaults::Nothing)?;
        let set = setting.values.iter().map(|(path, value)| format!("{path}={value}")).collect();
        rows.push(Experiment { set, ..row(context, setting.description, baseline, results) });
    }
    Some(())
}

/// Runs continuations in which a fault whose trigger no longer occurs fires at its original time. Otherwise a
/// change could look like a fix merely because it stalls the fault sequence.
fn with_the_same_faults(
    context: &ExplainContext<'_>,
    mut plan: Plan,
    after: u64,
    left_out: SuppressedFaults,
) -> Option<ContinuationResults> {
    let mut fired = continuation(&plan, after, left_out, 0).stats.faults;
    for firing in context.firings() {
        let is_missing = !fired.iter().any(|one| one.id == firing.id);
        let Some(fault) =
            plan.faults.iter_mut().find(|one| is_missing && !one.is_chaos && one.id == firing.id)
        else {
            continue;
        };
        (fault.scope, fault.trigger) = (FaultScope::Run, PlannedTrigger::At { at_us: firing.fired_at_us });
        fired = continuation(&plan, after, left_out, 0).stats.faults;
    }
    context.run_continuations(&plan, after, left_out)
}

fn row(
    context: &ExplainContext<'_>,
    change: String,
    baseline: u32,
    mut results: ContinuationResults,
) -> Experiment {
    // The inconclusive runs might all have failed.
    let [best, worst] = [results.failed, results.failed + results.inconclusive]
        .map(|failed| Effect::of(failed, baseline, context.effort.runs));
    if results.inconclusive > 0 {
        results.other_problems.insert(format!(
            "in {} of the reruns a fault never fired, or time ran out",
            results.inconclusive
        ));
    }
    Experiment {
        change,
        set: Vec::new(),
        event: None,
        failed: results.failed,
        baseline_failed: baseline,
        effect: if worst == Effect::None && best != worst { Effect::Unknown } else { worst },
        other_findings: results.other_problems.into_iter().collect(),
    }
}

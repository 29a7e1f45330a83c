//! Finds what would have prevented a failure by changing each setting and removing each fault, one at a time.

use broker::time::Instant;
use reports::model::{Effect, Experiment, Explanation, Sample};

use super::ExplainContext;
use super::reruns::{Continuation, Reruns};
use crate::nemesis::SuppressedFaults;
use crate::plan::{FaultScope, Plan, PlannedTrigger};
use crate::remedies::{Change, variations};
use crate::report::{ScenarioSource, report_with_candidates};
use crate::run::{RunOptions, Until};
use crate::triage::{clients_start_event, read, without_labels};

/// The number of reruns of a baseline without `--runs`. If all of them fail, two reruns can show that a change
/// prevents the failure.
const BASELINE_RUNS: u32 = 11;

/// Returns the unchanged reruns from the start of the clients.
pub(super) fn baseline(context: &ExplainContext<'_>) -> Sample {
    (context.effort.progress)("rerunning with other seeds");
    unchanged(context, clients_start_event(context.outcome))
}

fn unchanged(context: &ExplainContext<'_>, after: u64) -> Sample {
    let (plan, mut reruns) = (&context.outcome.plan, Reruns::default());
    let is_clear = |&Reruns { sample: Sample { failed, runs }, .. }: &Reruns| {
        let at_best = Sample { failed: failed + BASELINE_RUNS - runs, runs: BASELINE_RUNS };
        runs == BASELINE_RUNS || !at_best.is_usable_baseline()
    };
    context.sample(
        Continuation { plan, after, left_out: SuppressedFaults::Nothing, until: None },
        &mut reruns,
        &is_clear,
    );
    reruns.sample
}

/// For each fault that fired before the symptom, compares continuations with and without it. They start just before
/// the fault, unless all reruns of the explanation's baseline fail.
pub(super) fn faults(context: &ExplainContext<'_>, explanation: &mut Explanation) {
    let plan = &context.outcome.plan;
    // Later faults take fewer reruns, because fewer triggers depend on them.
    for firing in context.firings().iter().rev().filter(|firing| firing.occurrence == 1) {
        let mut planned = plan.clusters().flat_map(|cluster| &cluster.faults);
        // A kill by a liveness probe is not in the plan.
        let Some(index) = planned.position(|fault| fault.id == firing.id) else { continue };
        let change = match firing.kind.as_str() {
            "heal" => format!("delayed to the end of the run: {}", firing.description),
            _ => format!("without {}", firing.description),
        };
        (context.effort.progress)(&change);
        let (after, baseline) = match explanation.baseline.always_fails() {
            true => (clients_start_event(context.outcome), explanation.baseline),
            false => (firing.event - 1, unchanged(context, firing.event - 1)),
        };
        match with_the_same_faults(context, plan.clone(), after, SuppressedFaults::Fault(index), baseline) {
            Some(reruns) => explanation
                .faults
                .push(Experiment { event: Some(firing.event), ..row(change, baseline, reruns) }),
            None => explanation.not_tried.push(change),
        }
    }
    explanation.faults.reverse();
}

/// Returns the changes that `run` advises against the symptom, and then the variations.
fn changes(context: &ExplainContext<'_>, origin: &ScenarioSource) -> Vec<Change> {
    let (report, mut candidates) = report_with_candidates(context.outcome, origin);
    if context.symptom.anomaly().is_some() {
        candidates
            .retain(|candidate| candidate.effects.iter().any(|index| report.effects[*index].cause.is_some()));
    }
    candidates.sort_by_key(|candidate| candidate.change.to_string().len());
    let advised = candidates.into_iter().map(|candidate| candidate.change);
    let mut all: Vec<Change> = Vec::new();
    for change in advised.chain(variations(&origin.parsed, &context.outcome.plan, context.symptom.check)) {
        if !change.is_manual() && !all.iter().any(|known| known.is_same(&change)) {
            all.push(change);
        }
    }
    all
}

/// Tries each config change. A config applies from the start, so its runs are continued from when the clients
/// start, like those of the explanation's baseline. Nothing is tried if too few of those failed to distinguish a fix
/// from chance.
pub(super) fn settings(context: &ExplainContext<'_>, origin: &ScenarioSource, explanation: &mut Explanation) {
    let (plan, baseline) = (&context.outcome.plan, explanation.baseline);
    for change in changes(context, origin) {
        // A config that Kafka would reject is not a remedy.
        let Some((_, changed)) = read(&change.apply(without_labels(&origin.parsed)), plan.seed) else {
            continue;
        };
        let description = change.to_string();
        if !baseline.is_usable_baseline() {
            explanation.not_tried.push(description);
            continue;
        }
        (context.effort.progress)(&format!("trying {description}"));
        let after = context.may_rerun().then(|| find_clients_start(context, &changed));
        let reruns = after.and_then(|after| {
            with_the_same_faults(context, changed, after, SuppressedFaults::Nothing, baseline)
        });
        let set = change.overrides().unwrap_or_default();
        match reruns {
            Some(reruns) => {
                explanation.settings.push(Experiment { set, ..row(description, baseline, reruns) })
            }
            None => explanation.not_tried.push(description),
        }
    }
    let best = explanation.settings.iter().find(|row| row.effect == Effect::Prevents);
    explanation.prevented_by = best.map(|row| row.change.clone());
}

/// Returns the event at which the clients of a changed plan start. That is usually as early as in the explained run.
fn find_clients_start(context: &ExplainContext<'_>, plan: &Plan) -> u64 {
    let start = context.outcome.phases.get(1).map(|phase| Until::Time(Instant(phase.start.0 / 4 * 5)));
    let find = |until| {
        clients_start_event(
            &context
                .simulate(plan, RunOptions { trace_until: Some(u64::MAX), until, ..RunOptions::default() }),
        )
    };
    Some(find(start)).filter(|event| *event > 0).unwrap_or_else(|| find(None))
}

/// Runs continuations in which a fault whose trigger no longer occurs fires at its original time. Otherwise a
/// change could look like a fix merely because it stalls the fault sequence. Returns `None` if the reruns had to stop.
fn with_the_same_faults(
    context: &ExplainContext<'_>,
    mut plan: Plan,
    after: u64,
    left_out: SuppressedFaults,
    baseline: Sample,
) -> Option<Reruns> {
    let first_rerun = |plan: &Plan| {
        if !context.may_rerun() {
            return None;
        }
        Some(context.rerun(Continuation { plan, after, left_out, until: None }, 0))
    };
    let mut first = first_rerun(&plan)?;
    for firing in context.firings() {
        let is_missing = !first.stats.faults.iter().any(|fired| fired.id == firing.id)
            && !context.symptom.has_same_effect_in(&first);
        let others = plan.sites.iter_mut().flat_map(|sites| &mut sites.others);
        let mut planned = plan.faults.iter_mut().chain(others.flat_map(|other| &mut other.faults));
        let Some(fault) = planned.find(|fault| is_missing && !fault.is_chaos && fault.id == firing.id) else {
            continue;
        };
        (fault.scope, fault.trigger) = (FaultScope::Run, PlannedTrigger::At { at_us: firing.fired_at_us });
        first = first_rerun(&plan)?;
    }
    let mut reruns = context.evaluate(&first);
    let is_clear = |reruns: &Reruns| {
        reruns.inconclusive > 0
            || !baseline.is_usable_baseline()
            || Effect::of(reruns.sample, baseline) != Effect::Unknown
    };
    context.sample(Continuation { plan: &plan, after, left_out, until: None }, &mut reruns, &is_clear);
    Some(reruns)
}

fn row(change: String, baseline: Sample, reruns: Reruns) -> Experiment {
    let Reruns { sample, inconclusive, mut other_problems } = reruns;
    // The inconclusive runs might all have failed.
    let [best, worst] = [sample.failed, sample.failed + inconclusive]
        .map(|failed| Effect::of(Sample { failed, ..sample }, baseline));
    if inconclusive > 0 {
        other_problems
            .insert(format!("in {inconclusive} of the reruns a fault never fired, or time ran out"));
    }
    Experiment {
        change,
        set: Vec::new(),
        event: None,
        reruns: sample,
        baseline,
        effect: if worst == Effect::None && best != worst { Effect::Unknown } else { worst },
        other_findings: other_problems.into_iter().collect(),
    }
}

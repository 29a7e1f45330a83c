//! Finds what would have prevented a failure by changing each setting and removing each fault, one at a time.

use reports::model::{Effect, WhatIf};
use scenarios::Parsed;

use super::{Inquiry, Tally, continuation, settings};
use crate::nemesis::LeftOut;
use crate::plan::{FaultScope, Plan, PlannedTrigger};
use crate::triage::{booted, read, substance, traced};

/// For each fault that fired before the symptom, compares continuations from just before it with and without
/// the fault.
pub(super) fn faults(inquiry: &Inquiry<'_>) -> Option<Vec<WhatIf>> {
    let plan = &inquiry.outcome.plan;
    let mut rows = Vec::new();
    for strike in inquiry.strikes().iter().filter(|strike| strike.n == 1) {
        let change = match strike.kind.as_str() {
            "heal" | "restart" => format!("not before the end of the run: {}", strike.what),
            _ => format!("without {}", strike.what),
        };
        (inquiry.effort.progress)(&change);
        let index = plan
            .faults
            .iter()
            .position(|fault| fault.id == strike.id)
            .expect("every fired fault is in the plan");
        let with = inquiry.continued(plan, strike.event - 1, LeftOut::Nothing)?.failed;
        let without = with_the_same_faults(inquiry, plan.clone(), strike.event - 1, LeftOut::Fault(index))?;
        rows.push(WhatIf { event: Some(strike.event), ..row(inquiry, change, with, without) });
    }
    Some(rows)
}

/// Tries each config change. A config applies from the start, so its runs are continued from when the clients
/// start, like the baseline runs, of which `as_it_is` failed. Nothing is tried if too few failed to
/// distinguish a fix from chance.
pub(super) fn settings(inquiry: &Inquiry<'_>, parsed: &Parsed, as_it_is: u32) -> Option<Vec<WhatIf>> {
    let plan = &inquiry.outcome.plan;
    let mut rows = Vec::new();
    if Effect::of(0, as_it_is, inquiry.effort.runs) == Effect::Unknown {
        return Some(rows);
    }
    for setting in settings::others(&parsed.scenario, plan, inquiry.symptom.check) {
        let mut draft = substance(parsed);
        setting.values.iter().for_each(|(path, value)| draft.set(path, value));
        // A config that Kafka would reject is not a remedy.
        let Some((_, changed)) = read(&draft, plan.seed) else { continue };
        (inquiry.effort.progress)(&setting.words);
        let after = booted(&traced(&changed));
        let tally = with_the_same_faults(inquiry, changed, after, LeftOut::Nothing)?;
        let set = setting.values.iter().map(|(path, value)| format!("{path}={value}")).collect();
        rows.push(WhatIf { set, ..row(inquiry, setting.words, as_it_is, tally) });
    }
    Some(rows)
}

/// Runs continuations in which a fault whose trigger no longer occurs fires at its original time. Otherwise a
/// change could look like a fix merely because it stalls the fault sequence.
fn with_the_same_faults(
    inquiry: &Inquiry<'_>,
    mut plan: Plan,
    after: u64,
    left_out: LeftOut,
) -> Option<Tally> {
    let mut struck = continuation(&plan, after, left_out, 0).tally.faults;
    for strike in inquiry.strikes() {
        let is_missing = !struck.iter().any(|one| one.id == strike.id);
        let Some(fault) =
            plan.faults.iter_mut().find(|one| is_missing && !one.is_chaos && one.id == strike.id)
        else {
            continue;
        };
        (fault.scope, fault.trigger) = (FaultScope::Run, PlannedTrigger::At { at_us: strike.fired_at_us });
        struck = continuation(&plan, after, left_out, 0).tally.faults;
    }
    inquiry.continued(&plan, after, left_out)
}

fn row(inquiry: &Inquiry<'_>, change: String, otherwise: u32, mut tally: Tally) -> WhatIf {
    // The inconclusive runs might all have failed.
    let [best, worst] = [tally.failed, tally.failed + tally.void]
        .map(|failed| Effect::of(failed, otherwise, inquiry.effort.runs));
    if tally.void > 0 {
        tally.instead.insert(format!("in {} a fault never fired, or time ran out", tally.void));
    }
    WhatIf {
        change,
        set: Vec::new(),
        event: None,
        failed: tally.failed,
        failed_otherwise: otherwise,
        effect: if worst == Effect::None && best != worst { Effect::Unknown } else { worst },
        instead: tally.instead.into_iter().collect(),
    }
}

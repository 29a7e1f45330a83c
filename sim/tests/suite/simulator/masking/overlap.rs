//! Each prelude also runs during and after each museum bug.
//!
//! A prelude can then keep the bug from happening, or cure it. So a run without a violation is compared with the same
//! run without the bug: the bug is *hidden* if its check explains or skips more there, on each of several seeds.

use kafkasim::plan::{FaultScope, Plan, PlannedPhase};
use kafkasim::run::{RunOptions, RunOutcome, RunSetup, simulate};
use scenarios::model::{Micros, PhaseEnd, PhaseKind};

use super::{
    Case, PRELUDE, SEEDS, cases_of, delay, draw, move_poison, museum_files, read, rotated, violations,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Position {
    /// The middle of the prelude is at the scenario's last fault before the violation.
    During,
    /// The prelude runs between the scenario and its settle phase.
    After,
}

fn run(plan: &Plan) -> RunOutcome {
    simulate(plan, &RunSetup::kafka(), RunOptions { until_violation: true, ..RunOptions::default() })
}

/// Returns when a run found its first violation, in microseconds.
fn found_at_us(outcome: &RunOutcome) -> u64 {
    let all = outcome.check_results.findings.iter().flat_map(|finding| &finding.violations);
    all.map(|violation| violation.at.0).min().unwrap_or(outcome.at.0)
}

/// Returns the plan of a case with one prelude. `alone` is the complete run of its scenario without the prelude.
fn plan(case: &Case, position: Position, alone: &RunOutcome, seed: u64) -> Plan {
    let mut plan = draw(&format!("{}.json", case.title), &case.text, seed);
    let (name, length_us) = (format!("{PRELUDE}0"), case.lengths_us[0]);
    let fired = alone.stats.faults.iter().map(|fault| fault.fired_at_us);
    let bug_us = fired.filter(|at| *at <= found_at_us(alone)).max().unwrap_or(0);
    for fault in plan.faults.iter_mut().filter(|fault| fault.id.starts_with(PRELUDE)) {
        if position == Position::During {
            fault.scope = FaultScope::AfterStart;
            delay(&mut fault.trigger, bug_us.saturating_sub(alone.phases[1].start.0 + length_us / 2), true);
        } else {
            fault.scope = FaultScope::Phase(name.clone());
        }
    }
    // A phase that waits for all faults would also wait for those of the prelude.
    for (phase, record) in plan.phases.iter_mut().zip(&alone.phases) {
        if let PhaseEnd::AfterFaults { .. } = phase.end {
            phase.end = PhaseEnd::For { length: Micros(record.end.unwrap_or(alone.at).0 - record.start.0) };
        }
    }
    let phase = PlannedPhase {
        name,
        kind: PhaseKind::Run,
        end: PhaseEnd::For { length: Micros(length_us) },
        heal: None,
    };
    for other in plan.sites.iter_mut().flat_map(|sites| &mut sites.others) {
        other.phases.insert(other.phases.len() - 1, phase.clone());
    }
    plan.phases.insert(plan.phases.len() - 1, phase);
    plan.time_limit_us = 2 * plan.time_limit_us + length_us;
    move_poison(&mut plan);
    plan
}

/// Returns how many anomalies the scenario's own check has explained, and how many comparisons it has skipped.
fn tolerated(outcome: &RunOutcome) -> u64 {
    let mut findings = outcome.check_results.findings.iter();
    let own = findings.find(|finding| Some(finding.check) == outcome.plan.expect.check.as_deref());
    own.map_or(0, |own| own.explained + own.skipped.values().sum::<u64>())
}

fn is_hidden(plan: Plan) -> bool {
    let outcome = run(&plan);
    violations(&outcome).is_empty()
        && tolerated(&outcome) > 0
        && tolerated(&outcome) > tolerated(&run(&Plan { defects: Vec::new(), ..plan }))
}

/// Returns the selected cases of these scenarios in which a prelude hides the bug.
fn hidden(
    files: impl Iterator<Item = String>,
    position: Position,
    selects: fn(&Case) -> bool,
) -> Vec<String> {
    let mut hidden = Vec::new();
    for file in files {
        let cases = Vec::from_iter(cases_of(&file, false).into_iter().filter(selects));
        if cases.is_empty() {
            continue;
        }
        let alone = simulate(
            &draw(&file, &read(&format!("scenarios/{file}")), 1),
            &RunSetup::kafka(),
            RunOptions::default(),
        );
        // Nothing takes back a violation that was found before the settle phase.
        let settle = alone.phases.iter().find(|phase| phase.kind == PhaseKind::Settle);
        if alone.phases.len() < 2
            || position == Position::After && settle.is_none_or(|settle| found_at_us(&alone) < settle.start.0)
        {
            continue;
        }
        for case in cases {
            if (1..=SEEDS).all(|seed| is_hidden(plan(&case, position, &alone, seed))) {
                hidden.push(case.title);
            }
        }
    }
    hidden
}

#[test]
fn a_later_deletion_does_not_hide_skipped_records() {
    let files = museum_files().filter(|file| file.contains("/C05-"));
    assert_eq!(hidden(files, Position::After, |case| case.title.contains("recreate-topic")), [""; 0]);
}

#[test]
fn a_later_fault_does_not_hide_a_throttle_below_its_rate() {
    let files = museum_files().filter(|file| file.contains("/C16-"));
    assert_eq!(hidden(files, Position::After, |case| case.title.contains("delete-records")), [""; 0]);
}

#[test]
fn a_second_fault_does_not_hide_a_missing_election() {
    let files = museum_files().filter(|file| file.contains("/C10-"));
    assert_eq!(hidden(files, Position::During, |case| case.title.contains("election-with-loss")), [""; 0]);
}

#[test]
fn a_later_loss_of_commits_does_not_hide_the_commit_of_a_zombie() {
    let files = museum_files().filter(|file| file.contains("/W05-"));
    assert_eq!(
        hidden(files, Position::During, |case| case.title.contains("coordinator-state-lost")),
        [""; 0]
    );
}

#[test]
#[ignore = "a campaign"]
fn no_concurrent_prelude_hides_a_museum_bug() {
    assert_eq!(hidden(rotated(museum_files()), Position::During, Case::is_selected), [""; 0]);
}

#[test]
#[ignore = "a campaign"]
fn no_later_prelude_hides_a_museum_bug() {
    assert_eq!(hidden(rotated(museum_files()), Position::After, Case::is_selected), [""; 0]);
}

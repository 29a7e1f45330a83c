//! Renders what alert rules did: in one run, and as a table over the runs of a suite.

use super::style::{Style, Tone, columns, counted, left, printable, right};
use crate::model::{Alert, AlertDelay, AlertResults, AlertState, AlertedEffect, Outcome, SuiteReport};
use crate::time::rounded_seconds;

/// The width of the labels of a run's findings.
const LABEL_WIDTH: usize = 18;
/// The most reasons for which alerts are listed as not evaluated, without `-v`.
const MAX_REASONS: usize = 4;

/// Renders the alerts of one run: the first for each harmful effect, and then the findings about single alerts.
pub(super) fn of_run(results: &AlertResults, style: &Style) -> String {
    let title = format!(
        "alerts of {} (scrapes every {}, {})",
        results.rule_file,
        rounded_seconds(results.scrape_interval_us),
        counted(u64::from(results.scrape_phases), "scrape phase"),
    );
    let mut out = style.title(&title);
    if results.harms.is_empty() {
        out += "  the run had no harmful effect\n";
    }
    for harm in &results.harms {
        out += &of_harm(harm, results.scrape_phases, style);
    }
    out.push('\n');
    out += &findings(results, style);
    out += &not_evaluated(&results.alerts.iter().collect::<Vec<_>>(), style);
    for expectation in &results.expectations {
        let (label, tone) = match expectation.outcome {
            Outcome::AsExpected => ("as expected", Tone::Good),
            Outcome::Unexpected => ("not as expected", Tone::Bad),
            Outcome::Inconclusive => ("inconclusive", Tone::Warning),
        };
        out += &labelled(label, tone, &expectation.description, style);
    }
    out
}

fn of_harm(harm: &AlertedEffect, phases: u32, style: &Style) -> String {
    let start = rounded_seconds(harm.period.from_us);
    let time = if harm.is_timed { format!("from {start}") } else { format!("delay counted from {start}") };
    let mut out = style.wrapped("  ", Tone::Plain, &format!("{} ({time})", harm.description));
    let mut add = |tone, text: String| out += &style.wrapped("      ", tone, &text);
    match &harm.first_alert {
        Some(first) => {
            let tone = if first.delay.phases == phases { Tone::Good } else { Tone::Warning };
            let mut text = format!("first alert: {} after {}", first.name, range(first.delay));
            if first.delay.phases < phases {
                text += &format!(", in {} of {phases} scrape phases", first.delay.phases);
            }
            add(tone, text);
        }
        None if harm.already_firing.is_empty() => add(Tone::Bad, "no alert fired".to_owned()),
        None => {
            let names = harm.already_firing.join(", ");
            add(Tone::Warning, format!("no new alert fired; already firing: {names}"));
        }
    }
    if !harm.resolved_early.is_empty() {
        let mut names = Vec::new();
        for alert in &harm.resolved_early {
            names.push(format!("{} at {}", alert.name, rounded_seconds(alert.t_us)));
        }
        add(Tone::Warning, format!("resolved while it lasted: {}", names.join(", ")));
    }
    out
}

/// Formats a delay: `30s`, or `25s to 40s`.
fn range(delay: AlertDelay) -> String {
    let min = whole_seconds(delay.min_us);
    let max = whole_seconds(delay.max_us);
    if min == max { min } else { format!("{min} to {max}") }
}

/// Formats a delay in seconds, rounded up.
fn whole_seconds(us: u64) -> String {
    format!("{}s", us.div_ceil(1_000_000))
}

/// Renders one line for each kind of finding that some alert has.
fn findings(results: &AlertResults, style: &Style) -> String {
    let mut out = String::new();
    let mut add = |label: &str, tone, describe: &dyn Fn(&Alert) -> Option<String>| {
        let texts: Vec<_> = results.alerts.iter().filter_map(describe).collect();
        if !texts.is_empty() {
            out += &labelled(label, tone, &texts.join(", "), style);
        }
    };
    let name_if = |alert: &Alert, holds: bool| if holds { Some(alert.name.clone()) } else { None };
    add("fired", Tone::Plain, &|alert| {
        Some(format!("{} at {}", alert.name, rounded_seconds(alert.periods.first()?.from_us)))
    });
    add("fired without harm", Tone::Warning, &|alert| name_if(alert, alert.fired_without_harm));
    add("never resolved", Tone::Warning, &|alert| name_if(alert, alert.is_firing_at_end));
    add("still pending", Tone::Warning, &|alert| name_if(alert, alert.is_pending_at_end));
    add("only pending", Tone::Plain, &|alert| {
        name_if(alert, alert.state == AlertState::Pending && !alert.is_pending_at_end)
    });
    add("depends on phase", Tone::Warning, &|alert| {
        let fired = alert.firing_phases;
        let all = results.scrape_phases;
        if fired == 0 || fired >= all {
            return None;
        }
        Some(format!("{} fired in {fired} of {all}", alert.name))
    });
    let is_silent = |alert: &Alert| alert.state == AlertState::Silent;
    let silent = results.alerts.iter().filter(|alert| is_silent(alert)).count();
    if style.has_details {
        add("silent", Tone::Faint, &|alert| name_if(alert, is_silent(alert)));
    } else if silent > 0 {
        out += &labelled("silent", Tone::Faint, &format!("{}: -v", counted(silent as u64, "alert")), style);
    }
    out
}

fn labelled(label: &str, tone: Tone, text: &str, style: &Style) -> String {
    style.wrapped(&format!("  {}  ", left(label, LABEL_WIDTH)), tone, text)
}

/// Renders the alerts that were not evaluated. Those with the same reason share a line.
fn not_evaluated(alerts: &[&Alert], style: &Style) -> String {
    let mut reasons: Vec<(&str, Vec<&str>)> = Vec::new();
    for alert in alerts {
        let Some(reason) = &alert.reason else { continue };
        match reasons.iter_mut().find(|(listed, _)| listed == reason) {
            Some((_, names)) => names.push(&alert.name),
            None => reasons.push((reason, vec![&alert.name])),
        }
    }
    let shown = if style.has_details { reasons.len() } else { reasons.len().min(MAX_REASONS) };
    let mut out = String::new();
    for (reason, names) in &reasons[..shown] {
        out += &labelled("not evaluated", Tone::Warning, &format!("{}: {reason}", names.join(", ")), style);
    }
    let others: Vec<_> = reasons[shown..].iter().flat_map(|(_, names)| names).copied().collect();
    if !others.is_empty() {
        let text = format!("{}: the JSON report has the reasons", others.join(", "));
        out += &labelled("not evaluated", Tone::Warning, &text, style);
    }
    out
}

/// One row of a suite's table: the name of a run, and its alerts.
type Incident<'a> = (String, &'a AlertResults);

/// Renders the table of runs by alerts; nothing if the suite evaluated no rules.
pub(super) fn of_suite(suite: &SuiteReport, style: &Style) -> String {
    let incidents = incidents(suite);
    let Some((_, first)) = incidents.first() else { return String::new() };
    let mut active = Vec::new();
    let mut silent = Vec::new();
    let mut lacking = Vec::new();
    for alert in &first.alerts {
        let in_runs: Vec<_> =
            incidents.iter().filter_map(|(_, results)| results.alert(&alert.name)).collect();
        if in_runs.iter().any(|in_run| matches!(in_run.state, AlertState::Fired | AlertState::Pending)) {
            active.push(alert.name.as_str());
        } else if let Some(unevaluated) =
            in_runs.iter().find(|in_run| in_run.state == AlertState::NotEvaluated)
        {
            lacking.push(*unevaluated);
        } else {
            silent.push(alert.name.as_str());
        }
    }
    let title = format!("alerts of {}: the longest delay after the first fault", first.rule_file);
    let mut out = style.title(&title) + &table(&incidents, &active, style) + "\n";
    if !silent.is_empty() {
        out += &labelled("always silent", Tone::Plain, &silent.join(", "), style);
    }
    out += &not_evaluated(&lacking, style);
    out + &undetected(&incidents, style)
}

/// Returns the runs with alerts. Their names leave out a directory that all share, and the seed if it is the only one.
fn incidents(suite: &SuiteReport) -> Vec<Incident<'_>> {
    let first = suite.items.first().and_then(|item| item.scenario.rsplit_once('/'));
    let directory = first.map(|(directory, _)| format!("{directory}/")).unwrap_or_default();
    let is_shared = suite.items.iter().all(|item| item.scenario.starts_with(&directory));
    let mut incidents = Vec::new();
    for seeds in suite.scenarios() {
        for item in seeds {
            let full = if seeds.len() == 1 { item.name() } else { item.key.clone() };
            let name = if is_shared { full.strip_prefix(&directory).unwrap_or(&full) } else { &full };
            incidents.extend(item.alerts.as_deref().map(|results| (printable(name), results)));
        }
    }
    incidents
}

/// Renders a numbered column for each of these alerts, in as many tables as the width requires, and their legend.
fn table(incidents: &[Incident<'_>], alerts: &[&str], style: &Style) -> String {
    if alerts.is_empty() {
        return "  no alert fired or was pending\n".to_owned();
    }
    let width = incidents.iter().map(|(name, _)| columns(name)).fold("incident".len(), usize::max);
    let cells = incidents.iter().flat_map(|(_, results)| alerts.iter().map(|alert| cell(alert, results)));
    let cell_width = cells.map(|text| text.len()).fold(3, usize::max) + 1;
    let per_table = (style.width.saturating_sub(width + 2) / cell_width).max(1);
    let numbered: Vec<_> = alerts.iter().copied().zip(1_usize..).collect();
    let mut out = String::new();
    for part in numbered.chunks(per_table) {
        let mut titles = format!("  {}", left("incident", width));
        for (_, number) in part {
            titles += &right(&number.to_string(), cell_width);
        }
        out += &format!("{}\n", style.paint(Tone::Faint, &titles));
        for (name, results) in incidents {
            out += &format!("  {}", left(name, width));
            for (alert, _) in part {
                out += &right(&cell(alert, results), cell_width);
            }
            out.push('\n');
        }
        out.push('\n');
    }
    for (alert, number) in numbered {
        out += &format!("  {number:>2}  {}\n", printable(alert));
    }
    let legend = "- is silent, pend only pending, and n/e not evaluated. With ? it fired only in some scrape \
                  phases, and with early its condition held before the fault.";
    out + &style.wrapped("  ", Tone::Faint, legend)
}

fn cell(name: &str, results: &AlertResults) -> String {
    let Some(alert) = results.alert(name) else { return "n/e".to_owned() };
    match (alert.state, alert.delay) {
        (AlertState::NotEvaluated, _) => "n/e".to_owned(),
        (AlertState::Silent, _) => "-".to_owned(),
        (AlertState::Pending, _) => "pend".to_owned(),
        (AlertState::Fired, None) => "early".to_owned(),
        (AlertState::Fired, Some(delay)) if delay.phases < results.scrape_phases => {
            whole_seconds(delay.max_us) + "?"
        }
        (AlertState::Fired, Some(delay)) => whole_seconds(delay.max_us),
    }
}

/// Renders the worst effect of each run after which no alert began to fire in every scrape phase.
fn undetected(incidents: &[Incident<'_>], style: &Style) -> String {
    let mut out = String::new();
    for (name, results) in incidents {
        let is_missed = |harm: &&AlertedEffect| {
            harm.first_alert.as_ref().is_none_or(|first| first.delay.phases < results.scrape_phases)
        };
        if let Some(harm) = results.harms.iter().find(is_missed) {
            let label = match &harm.first_alert {
                Some(_) => "depends on phase",
                None if harm.already_firing.is_empty() => "no alert",
                None => "no new alert",
            };
            out += &labelled(label, Tone::Warning, &format!("{name}: {}", harm.description), style);
        }
    }
    out
}

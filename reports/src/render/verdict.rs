//! The verdict line of a run.

use super::style::{Style, Tone, columns, counted};
use super::{external, witness};
use crate::effects;
use crate::model::{
    CauseKind, Check, CheckResult, EffectKind, EffectLevel, EffectSubject, EffectUnit, EndReason, MIGRATION,
    Outcome, PermittedAnomaly, Report, RunEffect, Verdict, WITHIN_LIMITS, ZNODES,
};

pub(super) const EXPECTED_VIOLATION: &str = "EXPECTED VIOLATION";
/// The lowest exit code that means that the run itself is unreliable.
const NONDETERMINISM: u8 = 3;

/// The anomaly that each check rules out. The verdict mentions only those whose check held.
const RULED_OUT: [(&str, &str); 3] =
    [("acked-writes-durable", "lost"), ("no-duplicates", "duplicated"), ("producer-order", "reordered")];

/// The first line of a summary.
pub(crate) struct VerdictLine {
    /// The label, such as `PASS`.
    pub word: &'static str,
    pub tone: Tone,
    /// The forms of the text that follows it, the most complete first.
    texts: Vec<String>,
}

impl VerdictLine {
    /// Returns the line of a run. One that has the harm or violation that its scenario expects is not `PASS`.
    pub fn of(report: &Report) -> VerdictLine {
        let line = |word, tone, texts| VerdictLine { word, tone, texts };
        let or = |full: Option<&String>, short: &str| {
            Vec::from_iter(full.cloned().into_iter().chain([short.to_owned()]))
        };
        let word = match (report.verdict, report.outcome) {
            _ if report.exit_code >= NONDETERMINISM => {
                return line("FAIL", Tone::Bad, or(report.warnings.last(), "internal error in kafkasim"));
            }
            _ if report.has_unaccepted_harm() => "HARM",
            (Verdict::Inconclusive, _) | (_, Outcome::Inconclusive) => {
                return line("INCONCLUSIVE", Tone::Warning, or(report.reasons.first(), &shortfall(report)));
            }
            (Verdict::Violation, Outcome::Unexpected) => {
                return line("FAIL", Tone::Bad, of_violation(report));
            }
            (Verdict::Violation, _) => return line(EXPECTED_VIOLATION, Tone::Warning, of_violation(report)),
            // The last reason states what was expected instead.
            (_, Outcome::Unexpected) => {
                return line(
                    "FAIL",
                    Tone::Bad,
                    or(report.reasons.last(), "the result is not the expected one"),
                );
            }
            (Verdict::Harm, _) => return line("HARM", Tone::Warning, of_tolerated_harm(report)),
            _ if report.effects.iter().any(|effect| effect.level <= EffectLevel::Warning) => "WARNING",
            _ => return line("PASS", Tone::Good, with_missing_reports(of_effects(report), report)),
        };
        line(word, Tone::Warning, of_effects(report))
    }

    /// Returns the most complete text that fits after the label in this many columns, or else the shortest.
    pub fn text(&self, width: usize) -> &str {
        let fits = |text: &&String| self.word.len() + 2 + columns(text) <= width;
        self.texts.iter().find(fits).or(self.texts.last()).map_or("", String::as_str)
    }
}

/// Returns whether a summary begins with `PASS`. The exit code does not tell, because it is also 0 for a warning.
pub fn is_pass(report: &Report) -> bool {
    VerdictLine::of(report).tone == Tone::Good
}

/// Returns the first word of a report, such as `PASS`, and the reason that follows it.
pub fn verdict_line(report: &Report) -> (&'static str, String) {
    let line = VerdictLine::of(report);
    (line.word, line.text(usize::MAX).to_owned())
}

/// Renders the first line for a finding with this verdict, regardless of what the scenario expects.
pub fn headline(verdict: Verdict, sentence: &str, style: &Style) -> String {
    match verdict {
        Verdict::Harm => style.headline("HARM", Tone::Warning, sentence),
        Verdict::Violation => style.headline("FAIL", Tone::Bad, sentence),
        Verdict::Pass | Verdict::Inconclusive => style.headline("WARNING", Tone::Warning, sentence),
    }
}

/// Says in a few words why a run is inconclusive.
fn shortfall(report: &Report) -> String {
    match report.unfired_faults.first() {
        Some(fault) if !report.expected.accepts_unfired => {
            format!("fault `{}` did not take effect", fault.id)
        }
        _ if report.end_reason != EndReason::Settled => {
            "the run ended before the cluster had recovered".to_owned()
        }
        _ => "the run did not test what the scenario requires".to_owned(),
    }
}

/// Describes the first panic, or else the most important violation.
fn of_violation(report: &Report) -> Vec<String> {
    match (report.panics.first(), witness::violated_by_importance(report).first()) {
        (Some(panic), _) => {
            vec![format!("{} panicked: {}", panic.node, panic.message), format!("{} panicked", panic.node)]
        }
        (_, Some(check)) if check.name == WITHIN_LIMITS => {
            vec![check_summary(check), "a limit in [expect] is exceeded".to_owned()]
        }
        (_, Some(check)) => vec![check_summary(check), format!("{} is violated", check.name)],
        _ => vec!["a check is violated".to_owned()],
    }
}

/// Names the worst harm, and says that the scenario expects or accepts it.
fn of_tolerated_harm(report: &Report) -> Vec<String> {
    let why = if report.expected.verdict == Verdict::Harm { "as expected" } else { "accepted" };
    of_effects(report).iter().map(|text| format!("{text}, {why}")).collect()
}

/// Says whether records were lost, and names the worst harm, or else the worst effect.
fn of_effects(report: &Report) -> Vec<String> {
    let has_held = |name: &str| {
        report.checks.iter().any(|check| check.name == name && check.result == CheckResult::Held)
    };
    let scope = scope(report);
    let ranked =
        &report.effects[report.effects.iter().position(|effect| effect.kind.is_harm()).unwrap_or(0)..];
    let Some(worst) = ranked.first().map(|worst| total(worst, ranked)) else {
        let words =
            Vec::from_iter(RULED_OUT.iter().filter(|(name, _)| has_held(name)).map(|(_, word)| *word));
        return vec![match &words[..] {
            [] => "all applicable checks held".to_owned(),
            [only] => format!("no records {only}{scope}"),
            [others @ .., last] => format!("no records {} or {last}{scope}", others.join(", ")),
        }];
    };
    let is_intact = has_held(RULED_OUT[0].0)
        && report.permitted_anomalies.is_empty()
        && report.dropped_records.is_empty()
        && report.streams.values().all(|stream| stream.records_in_open_windows == 0)
        && report.notices.iter().all(|notice| !notice.kind.is_harmful());
    let full = match worst.wait {
        _ if is_intact => Some(format!("no records lost{scope}; {worst}")),
        Some(wait) => Some(format!("{worst} ({})", wait.label())),
        None => None,
    };
    full.into_iter().chain([worst.to_string(), worst.description]).collect()
}

/// Returns the words that limit a statement such as `no records lost` to what was observed.
fn scope(report: &Report) -> &'static str {
    if !report.operations.pending.is_empty() {
        " so far"
    } else if report.has_passed_faults() && report.external.is_empty() {
        // With external clients, the seed does not decide the run.
        " on this seed"
    } else {
        ""
    }
}

/// Makes each form of a text name the reports that the applications of `serve` have not made.
fn with_missing_reports(texts: Vec<String>, report: &Report) -> Vec<String> {
    let paths = Vec::from_iter(external::missing_reports(&report.external).into_iter().map(|(path, _)| path));
    if paths.is_empty() {
        return texts;
    }
    texts.iter().map(|text| format!("{text} (without {})", paths.join(", "))).collect()
}

/// Returns an effect together with the anomalies of its kind that have other topics or reasons. What an operator has
/// deleted is counted separately.
fn total(worst: &RunEffect, all: &[RunEffect]) -> RunEffect {
    if !matches!(
        (worst.kind, worst.unit),
        (EffectKind::Anomaly(_), EffectUnit::Records | EffectUnit::Partitions)
    ) {
        return worst.clone();
    }
    let mut sum = worst.clone();
    let class =
        |effect: &RunEffect| (effect.kind, effect.unit, effect.cause == Some(CauseKind::DeletedByRequest));
    for other in all[1..].iter().filter(|other| class(other) == class(worst)) {
        if other.wait != sum.wait {
            sum.wait = None;
        }
        sum.size += other.size;
        if other.cause != sum.cause {
            sum.cause = None;
        }
        if other.subject != sum.subject {
            sum.subject = EffectSubject::Deployment;
        }
    }
    RunEffect { description: effects::describe(&sum), ..sum }
}

pub(crate) fn check_summary(check: &Check) -> String {
    check
        .summary
        .clone()
        .unwrap_or_else(|| format!("{} is violated {}", check.name, counted(check.count, "time")))
}

/// Describes the anomaly at a location that is neither a partition nor a group.
pub fn control_plane_failure(location: &str) -> Option<&'static str> {
    match location {
        ZNODES => Some("ZooKeeper lost committed metadata"),
        MIGRATION => Some("the migration to KRaft broke down"),
        _ => None,
    }
}

/// Returns whether a topic or partition is internal to Kafka, like `__consumer_offsets`.
pub(super) fn is_internal(name: &str) -> bool {
    name.starts_with("__")
}

/// Returns whether an anomaly counts application records, as opposed to committed offsets or internal records.
pub fn counts_records(loss: &PermittedAnomaly) -> bool {
    !loss.is_written_by_mirror && is_about_records(&loss.partition)
}

/// Returns whether `location` holds application records, as opposed to committed offsets or internal records.
pub fn is_about_records(location: &str) -> bool {
    !location.starts_with("group ") && !is_internal(location) && control_plane_failure(location).is_none()
}

//! Derives the verdict of a report from `checks`, `figures` and `run.reasons` alone.

use reports::Report;
use reports::model::{Anomaly, Check, CheckLevel, CheckResult, Figures, Verdict};
use reports::render;

/// The words of the reasons that compare the verdict with `[expect]`, and so are no missing evidence.
const COMPARISONS: [&str; 3] = [" was expected", ": expected a count ", " is not the only violation"];

fn derive(checks: &[Check], figures: &Figures, reasons: &[String]) -> Verdict {
    let violated = || checks.iter().filter(|check| check.result == CheckResult::Violated);
    let has_panic = reasons.iter().any(|reason| reason.contains(" panicked: "));
    if has_panic || violated().any(|check| check.level == CheckLevel::Error) {
        return Verdict::Violation;
    }
    let mut harmed = checks.iter().filter(|check| check.anomalies.iter().copied().any(Anomaly::is_harm));
    if let Some(check) = harmed.next() {
        let is_verdict =
            reasons.first().is_some_and(|reason| reason.starts_with(&format!("{} found harm", check.name)));
        return if is_verdict { Verdict::Harm } else { Verdict::Inconclusive };
    }
    if !reasons.iter().all(|reason| COMPARISONS.iter().any(|words| reason.contains(words))) {
        return Verdict::Inconclusive;
    }
    // The ledger also counts the lost records of a check that is at level `warn`, or off.
    let is_off = |check: &Check| check.name == "acked-writes-durable" && check.level == CheckLevel::Info;
    let is_tolerated = violated().next().is_some() || checks.iter().any(is_off);
    let has_harm = figures.records.values().any(|count| *count > 0) && !is_tolerated;
    if has_harm { Verdict::Harm } else { Verdict::Pass }
}

/// Describes a verdict that does not follow from the checks, or a `PASS` beside a finding.
pub fn verify(report: &Report) -> Option<String> {
    let derived = derive(&report.checks, &report.figures, &report.run.reasons);
    if derived != report.verdict {
        return Some(format!("expected the verdict {derived} from the checks, found {}", report.verdict));
    }
    let finding =
        report.checks.iter().find(|check| matches!(check.result, CheckResult::Harm | CheckResult::Violated));
    let finding = finding.filter(|_| render::is_pass(report))?;
    Some(format!("expected no PASS, because {} has the result {}", finding.name, finding.result))
}

//! Marks the report of a run that kafkasim itself has got wrong.

use reports::Report;
use run::determinism::{Comparison, Divergence};
use run::{INTERNAL, NONDETERMINISM, worst_exit_code};

/// Marks a report as an internal error if it contradicts itself, with a warning for each contradiction. Returns these
/// warnings. Call it again after changing the report.
pub fn verify_consistency(report: &mut Report) -> Vec<String> {
    let mut warnings = Vec::new();
    for contradiction in report.contradictions() {
        let warning = format!("internal error, the report is inconsistent: {contradiction}");
        report.exit_code = INTERNAL;
        if !report.run.warnings.contains(&warning) {
            report.run.warnings.push(warning.clone());
        }
        warnings.push(warning);
    }
    warnings
}

/// Marks a report as nondeterministic if two other runs of its plan differ from each other, or from its own run, which
/// had this fingerprint. Returns the warning that it adds.
pub(crate) fn verify_determinism(
    report: &mut Report,
    fingerprint: &str,
    others: Comparison,
) -> Option<String> {
    let how = match others {
        Comparison::Differs(divergence) => describe(&divergence),
        Comparison::Same { fingerprint: same } => {
            (same != fingerprint).then(|| "two runs matched, but a third did not".to_owned())?
        }
    };
    let warning = format!("two runs of this plan differ: {how}");
    report.exit_code = worst_exit_code([report.exit_code, NONDETERMINISM]);
    report.run.warnings.push(warning.clone());
    Some(warning)
}

fn describe(divergence: &Divergence) -> String {
    let line = |line: &Option<run::EventLine>| match line {
        Some(line) => format!("event {} at {} us on {}: {}", line.event, line.at.0, line.host, line.what),
        None => "the end of the run".to_owned(),
    };
    match &divergence.first {
        Some([first, second]) => format!("one had {}; the other had {}", line(first), line(second)),
        None => format!(
            "fingerprints {} and {}, equal up to event {}",
            divergence.fingerprints[0], divergence.fingerprints[1], divergence.agree_up_to
        ),
    }
}

#[cfg(test)]
mod tests {
    use reports::model::{Expected, Seed, Verdict};

    use super::*;

    fn a_report() -> Report {
        let expected = Expected {
            verdict: Verdict::Pass,
            check: None,
            accept: Vec::new(),
            accept_causes: Vec::new(),
            accepts_unfired: false,
        };
        Report::without_results(Default::default(), reports::model::Scenario::default(), Seed(1), expected)
    }

    #[test]
    fn an_inconsistent_report_is_an_internal_error() {
        let mut report = a_report();
        assert_eq!(verify_consistency(&mut report), [""; 0]);
        assert_eq!(report.exit_code, 2);
        report.verdict = Verdict::Pass;
        let warnings = verify_consistency(&mut report);
        assert_eq!(report.exit_code, INTERNAL);
        assert!(warnings[0].starts_with("internal error"), "{warnings:?}");
        verify_consistency(&mut report);
        assert_eq!(report.run.warnings, warnings);
    }

    #[test]
    fn nondeterminism_does_not_hide_an_internal_error() {
        for (fingerprint, before, after) in [("a", 2, 2), ("b", 2, NONDETERMINISM), ("b", INTERNAL, INTERNAL)]
        {
            let mut report = Report { exit_code: before, ..a_report() };
            verify_determinism(&mut report, fingerprint, Comparison::Same { fingerprint: "a".to_owned() });
            assert_eq!(report.exit_code, after);
        }
    }
}

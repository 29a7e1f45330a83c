//! Consistency checks for a report: its verdict, outcome and exit code must follow from its findings.

use super::{
    Anomaly, CheckLevel, CheckResult, EndReason, Outcome, Report, UnfiredFault, UnfiredReason, Verdict,
};

impl Report {
    /// Returns the contradictions in this report. Every report that kafkasim writes must have none.
    ///
    /// This is an independent implementation of the verdict rules: a pass requires that every fault fired,
    /// every goal was reached, a check was evaluated and the cluster settled. Callers assert it before they
    /// write a report.
    pub fn contradictions(&self) -> Vec<String> {
        let mut out = Vec::new();
        for check in &self.checks {
            if check.result == CheckResult::Held && check.evaluations == 0 {
                out.push(format!("check {} is reported as held but was never evaluated", check.name));
            }
        }
        // Only a loss needs a responsible event. A setting alone can explain the other anomalies.
        let lost = self.anomalies.iter().filter(|loss| loss.anomaly == Anomaly::Lost);
        for loss in lost.clone().filter(|loss| loss.responsible.is_empty()) {
            out.push(format!("the loss on {} has no responsible event", loss.subject));
        }
        let listed: u64 = lost.filter(|loss| loss.effect.is_none()).map(|loss| loss.count).sum();
        if let Some(total) = self.figures.records.get(Anomaly::Lost.name())
            && listed > *total
        {
            out.push(format!(
                "the anomalies have {listed} lost records, expected at most the {total} of the figures"
            ));
        }
        if let Some(ledger) = &self.ledger
            && ledger.accounted() != self.clients.produced
        {
            out.push(format!(
                "the ledger accounts for {} records, expected {}",
                ledger.accounted(),
                self.clients.produced
            ));
        }
        let broken = self.has_violation();
        let is_passing = matches!(self.verdict, Verdict::Pass | Verdict::Harm);
        if self.verdict == Verdict::Violation && !broken {
            out.push("a violation without a violated check or a panic".to_owned());
        }
        if is_passing && broken {
            out.push(format!("verdict {} with a violated check or a panic", self.verdict));
        }
        if self.outcome == Outcome::AsExpected && is_passing {
            out.extend(
                self.inconclusive_reasons()
                    .into_iter()
                    .map(|gap| format!("verdict {}, but {gap}", self.verdict)),
            );
        }
        if is_passing && (self.verdict == Verdict::Harm) != self.harm().next().is_some() {
            out.push(format!("verdict {} with {} entries of harm", self.verdict, self.harm().count()));
        }
        for expectation in self.run.alerts.iter().flat_map(|alerts| &alerts.expectations) {
            if self.outcome == Outcome::AsExpected && expectation.outcome != Outcome::AsExpected {
                out.push(format!("outcome {}, but {}", self.outcome, expectation.description));
            }
        }
        out.extend(self.outcome_contradiction());
        out
    }

    /// Returns whether a node panicked, or a check whose level is `error` was violated.
    fn has_violation(&self) -> bool {
        let violated = self.violated().any(|check| check.level == CheckLevel::Error);
        violated || !self.cluster.panics.is_empty()
    }

    /// Returns the reasons why the run tested less than a pass requires.
    pub(crate) fn inconclusive_reasons(&self) -> Vec<String> {
        let describe = |fault: &UnfiredFault| match fault.reason {
            UnfiredReason::Unfinished => format!("fault {} did not complete: {}", fault.id, fault.detail),
            _ => format!("fault {} had no effect", fault.id),
        };
        let mut gaps: Vec<String> = Vec::new();
        if !self.run.expected.accepts_unfired {
            gaps.extend(self.run.unfired_faults.iter().map(describe));
            gaps.extend(self.run.operations.cut_short.iter().cloned());
        }
        gaps.extend(
            self.run
                .goals
                .iter()
                .filter(|goal| !goal.reached)
                .map(|goal| format!("goal {} was missed", goal.name)),
        );
        let exercised = |result| matches!(result, CheckResult::Held | CheckResult::Harm);
        if !self.checks.iter().any(|check| exercised(check.result)) {
            gaps.push("no check was exercised".to_owned());
        }
        if self.run.end_reason != EndReason::Settled {
            gaps.push(format!("the run ended early: {}", self.run.end_reason));
        }
        gaps
    }

    /// Returns a contradiction if the outcome or exit code does not follow from the verdict and the
    /// expectation. Nondeterminism (3) and internal errors (70) are detected outside the run and may replace
    /// its exit code.
    fn outcome_contradiction(&self) -> Option<String> {
        let follows = match (self.verdict, self.outcome) {
            (Verdict::Inconclusive, Outcome::Inconclusive) => true,
            (Verdict::Inconclusive, Outcome::Unexpected) => false,
            (Verdict::Harm, Outcome::AsExpected) if self.run.expected.verdict == Verdict::Pass => {
                !self.has_unaccepted_harm()
            }
            (verdict, Outcome::AsExpected) => verdict == self.run.expected.verdict,
            (_, Outcome::Unexpected) => true,
            (_, Outcome::Inconclusive) => false,
        };
        let code = match self.outcome {
            Outcome::AsExpected => 0,
            Outcome::Unexpected => 1,
            Outcome::Inconclusive => 2,
        };
        if !follows {
            return Some(format!(
                "outcome {} does not follow from verdict {}, expected {}",
                self.outcome, self.verdict, self.run.expected.verdict
            ));
        }
        let agrees = self.exit_code == code || matches!(self.exit_code, 3 | 70);
        if agrees {
            return None;
        }
        Some(format!("outcome {} with exit code {}", self.outcome, self.exit_code))
    }
}

//! Compares the alerts of a run with `[expect] alerts`, and corrects the result of the run.

use std::collections::BTreeMap;

use reports::Report;
use reports::model::{Alert, AlertExpectation, AlertResults, AlertState, Outcome, Verdict};
use reports::time::rounded_seconds;
use run::{exit_code, worst_exit_code};
use scenarios::model::{ExpectedAlert, Micros};

use super::scrape::SECOND;

/// Returns the result of each expectation, for a run that ended at `end_us`.
pub fn check(
    expected: &BTreeMap<String, ExpectedAlert>,
    results: &AlertResults,
    end_us: u64,
) -> Vec<AlertExpectation> {
    let mut checked = Vec::new();
    for (key, expectation) in expected {
        let is_any = key == ExpectedAlert::ANY;
        let is_meant =
            |alert: &&Alert| if is_any { !expected.contains_key(&alert.name) } else { alert.name == *key };
        let subject = Subject { alerts: results.alerts.iter().filter(is_meant).collect(), is_any };
        let within_us = match *expectation {
            ExpectedAlert::Within(Micros(us)) => Some(us),
            ExpectedAlert::Silent => None,
        };
        let other = if expected.len() > 1 { " other" } else { "" };
        let wanted = match (is_any, within_us.map(rounded_seconds)) {
            (true, Some(time)) => format!("some{other} alert must fire within {time}"),
            (true, None) => format!("no{other} alert may fire"),
            (false, Some(time)) => format!("{key} must fire within {time}"),
            (false, None) => format!("{key} must stay silent"),
        };
        let (outcome, seen) = if subject.alerts.is_empty() && !is_any {
            (Outcome::Inconclusive, "there is no such alert".to_owned())
        } else {
            match within_us {
                Some(within_us) => subject.fires(within_us, results, end_us),
                None => subject.stays_silent(),
            }
        };
        checked.push(AlertExpectation {
            alert: key.clone(),
            within_us,
            outcome,
            description: format!("{wanted}: {seen}"),
        });
    }
    checked
}

/// The alerts that one expectation is about.
struct Subject<'a> {
    alerts: Vec<&'a Alert>,
    /// Whether the key is `*`, and not the name of one alert.
    is_any: bool,
}

impl Subject<'_> {
    /// Returns the word for an alert in a sentence that follows the expectation.
    fn name<'a>(&self, alert: &'a Alert) -> &'a str {
        if self.is_any { &alert.name } else { "it" }
    }

    /// Returns whether an alert fired in time in every scrape phase, and what was seen.
    fn fires(&self, within_us: u64, results: &AlertResults, end_us: u64) -> (Outcome, String) {
        let phases = results.scrape_phases;
        let fired = self.alerts.iter().filter_map(|alert| Some((self.name(alert), alert.delay?)));
        let seen = match fired.min_by_key(|(_, delay)| (delay.phases < phases, delay.max_us)) {
            Some((name, delay)) if delay.phases < phases => {
                format!("{name} fired in only {} of {phases} scrape phases", delay.phases)
            }
            Some((name, delay)) => {
                let seen = format!("{name} fired after up to {}s", delay.max_us.div_ceil(SECOND));
                if delay.max_us <= within_us {
                    return (Outcome::AsExpected, seen);
                }
                format!("{seen}, counted from {}", rounded_seconds(results.incident_start_us))
            }
            None if self.is_any => "none began to fire".to_owned(),
            None if self.has(AlertState::Fired) => "its condition held before the fault".to_owned(),
            None if self.has(AlertState::Pending) => "it was only pending".to_owned(),
            None => "it did not fire".to_owned(),
        };
        match self.gap() {
            Some(gap) => (Outcome::Inconclusive, gap),
            None if end_us < results.incident_start_us.saturating_add(within_us) => (
                Outcome::Inconclusive,
                "the run ended before that time; give it a longer [[phase]]".to_owned(),
            ),
            None => (Outcome::Unexpected, seen),
        }
    }

    /// Returns whether no alert fired in any scrape phase, and what was seen.
    fn stays_silent(&self) -> (Outcome, String) {
        let fired =
            self.alerts.iter().filter_map(|alert| Some((alert.periods.first()?.from_us, self.name(alert))));
        if let Some((t_us, name)) = fired.min() {
            return (Outcome::Unexpected, format!("{name} fired at {}", rounded_seconds(t_us)));
        }
        if let Some(gap) = self.gap() {
            return (Outcome::Inconclusive, gap);
        }
        if let Some(alert) = self.alerts.iter().find(|alert| alert.is_pending_at_end) {
            let seen = format!("{} was pending when the run ended; add a longer [[phase]]", self.name(alert));
            return (Outcome::Inconclusive, seen);
        }
        (Outcome::AsExpected, if self.is_any { "none fired" } else { "it did not fire" }.to_owned())
    }

    fn has(&self, state: AlertState) -> bool {
        self.alerts.iter().any(|alert| alert.state == state)
    }

    /// Describes the first alert that was not evaluated.
    fn gap(&self) -> Option<String> {
        let (alert, reason) = self.alerts.iter().find_map(|alert| Some((alert, alert.reason.as_ref()?)))?;
        Some(format!("{} was not evaluated: {reason}", self.name(alert)))
    }
}

/// Makes the result of a run no better than that of its expectations.
pub fn apply(expectations: &[AlertExpectation], report: &mut Report) {
    let with = |outcome| {
        expectations
            .iter()
            .filter(move |expectation| expectation.outcome == outcome)
            .map(|expectation| expectation.description.clone())
    };
    let failed: Vec<_> = with(Outcome::Unexpected).collect();
    let open: Vec<_> = with(Outcome::Inconclusive).collect();
    if report.outcome != Outcome::AsExpected || failed.is_empty() && open.is_empty() {
        return;
    }
    // The summary begins with the first reason of an inconclusive run, and with the last of an unexpected one.
    if failed.is_empty() {
        report.verdict = Verdict::Inconclusive;
        report.outcome = Outcome::Inconclusive;
        report.run.reasons.splice(..0, open);
    } else {
        report.outcome = Outcome::Unexpected;
        report.run.reasons.extend(failed.into_iter().rev());
    }
    report.exit_code = worst_exit_code([report.exit_code, exit_code(report.outcome)]);
}

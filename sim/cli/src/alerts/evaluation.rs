//! Evaluates the rules of a file on the series of a run, in every scrape phase.

use std::collections::{BTreeMap, BTreeSet};

use simulator::metrics::{Metrics, Series};

use super::coverage::{Available, Gaps};
use super::history::{self, Evaluated, History};
use super::promtool::{FailedRule, Test};
use super::rules::Rule;
use super::scrape::{PHASES, SECOND, Schedule};
use super::selector::{Labels, NAME};
use super::{AlertError, AlertRules};

/// The most scrapes or evaluations in one phase: a day at 15 s. promtool keeps all samples in memory.
const MAX_STEPS: u64 = 5_760;

/// An evaluation in progress.
struct Evaluation<'a> {
    source: &'a AlertRules,
    metrics: &'a Metrics,
    /// The labels of each series of `metrics`.
    scraped: Vec<Labels>,
    /// The first and the last second that is observed.
    span_s: [u64; 2],
    /// The series that recording rules have written.
    recorded: Vec<Labels>,
    gaps: Gaps,
}

/// Returns what each alert did from `start_us` until the end of the metrics.
pub fn evaluate(source: &AlertRules, metrics: &Metrics, start_us: u64) -> Result<Vec<Evaluated>, AlertError> {
    let mut evaluation = Evaluation {
        source,
        metrics,
        scraped: metrics.series.iter().map(labels_of).collect(),
        span_s: [start_us.div_ceil(SECOND), metrics.end_us / SECOND],
        recorded: Vec::new(),
        gaps: Gaps::new(),
    };
    evaluation.add_unsuitable_intervals();
    add_unknown_times(&source.file.rules, source.options.evaluation_interval_s, &mut evaluation.gaps);
    evaluation.add_gaps(false);
    let mut phases = vec![BTreeMap::new(); PHASES as usize];
    // promtool ignores the interval of a group.
    let alerts = source.file.rules.iter().filter(|rule| rule.is_alert);
    for interval_s in alerts.map(|rule| evaluation.interval_s(rule)).collect::<BTreeSet<_>>() {
        for (phase, histories) in (0..).zip(&mut phases) {
            let schedule =
                Schedule::new(phase, evaluation.span_s, source.options.scrape_interval_s, interval_s);
            evaluation.run(schedule, histories)?;
        }
    }
    evaluation.add_gaps(true);
    Ok(source.file.alert_names().into_iter().map(|name| evaluation.result(name, &phases)).collect())
}

/// Excludes the rules that use the calendar, and those that read a recording rule with a longer interval: promtool
/// evaluates all rules of a test at one interval, so they would see its results too early.
fn add_unknown_times(rules: &[Rule], default_s: u64, gaps: &mut Gaps) {
    let interval_s = |rule: &Rule| rule.interval_s.unwrap_or(default_s);
    for (index, rule) in rules.iter().enumerate() {
        if rule.uses_calendar {
            gaps.insert(index, "it depends on the date or the time of day".to_owned());
        }
        for source in rules.iter().filter(|other| !other.is_alert && interval_s(other) > interval_s(rule)) {
            if rule.selectors.iter().any(|selector| selector.accepts_name(&source.name)) {
                let name = &source.name;
                let seconds = interval_s(source);
                gaps.insert(
                    index,
                    format!("{name} is recorded only every {seconds}s; give both groups that interval"),
                );
            }
        }
    }
}

fn labels_of(series: &Series) -> Labels {
    let mut labels = series.labels.clone();
    labels.insert(NAME.to_owned(), series.name.clone());
    labels
}

impl<'a> Evaluation<'a> {
    fn rules(&self) -> impl Iterator<Item = (usize, &'a Rule)> + use<'a> {
        self.source.file.rules.iter().enumerate()
    }

    fn interval_s(&self, rule: &Rule) -> u64 {
        rule.interval_s.unwrap_or(self.source.options.evaluation_interval_s)
    }

    /// Excludes the alerts whose intervals are too long or too short for the run.
    fn add_unsuitable_intervals(&mut self) {
        let length_s = self.span_s[1].saturating_sub(self.span_s[0]);
        for (index, rule) in self.rules().filter(|(_, rule)| rule.is_alert) {
            let scrape_s = self.source.options.scrape_interval_s;
            let evaluation_s = self.interval_s(rule);
            let shorter_s = scrape_s.min(evaluation_s);
            let longer_s = scrape_s.max(evaluation_s);
            if length_s < longer_s {
                self.gaps
                    .insert(index, format!("the run is shorter than an interval of {longer_s}s; run longer"));
            } else if length_s / shorter_s > MAX_STEPS {
                let remedy = "shorten it, or raise --scrape-interval and --evaluation-interval";
                self.gaps.insert(
                    index,
                    format!("the run has over {MAX_STEPS} intervals of {shorter_s}s; {remedy}"),
                );
            }
        }
    }

    fn add_gaps(&mut self, has_recorded: bool) {
        let available = Available {
            names: &self.source.options.naming.metric_names(),
            scraped: &self.scraped,
            recorded: has_recorded.then_some(&self.recorded[..]),
        };
        available.add_gaps(&self.source.file.rules, &mut self.gaps);
    }

    /// Returns the alerts with this interval that can be evaluated, and the recording rules that they need.
    fn rules_for(&self, interval_s: u64) -> Vec<&'a Rule> {
        let mut chosen = BTreeMap::new();
        loop {
            let chosen_before = chosen.len();
            for (index, rule) in self.rules().filter(|(index, _)| !self.gaps.contains_key(index)) {
                let reads_it =
                    |other: &&Rule| other.selectors.iter().any(|selector| selector.accepts_name(&rule.name));
                let is_needed = if rule.is_alert {
                    self.interval_s(rule) == interval_s
                } else {
                    chosen.values().any(reads_it)
                };
                if is_needed {
                    chosen.insert(index, rule);
                }
            }
            if chosen.len() == chosen_before {
                return chosen.into_values().collect();
            }
        }
    }

    /// Evaluates the alerts of one interval in one phase. If a rule fails, it starts again without that rule.
    fn run(
        &mut self,
        schedule: Schedule,
        histories: &mut BTreeMap<String, History>,
    ) -> Result<(), AlertError> {
        loop {
            let rules = self.rules_for(schedule.evaluation_s);
            if rules.is_empty() {
                return Ok(());
            }
            let mut series = Vec::new();
            for (source, labels) in self.metrics.series.iter().zip(&self.scraped) {
                if rules.iter().flat_map(|rule| &rule.selectors).any(|selector| selector.matches(labels)) {
                    series.push(source);
                }
            }
            let recorded: Vec<_> =
                rules.iter().filter(|rule| !rule.is_alert).map(|rule| &*rule.name).collect();
            let groups = self.source.file.groups_with(&rules);
            let test = Test { groups: &groups, series: &series, recorded: &recorded, schedule };
            match self.source.promtool.evaluate(&test)? {
                Ok(results) => {
                    history::add(histories, &results.alerts, schedule);
                    self.recorded.extend(results.recorded);
                    return Ok(());
                }
                Err(failed) => self.exclude(&failed)?,
            }
        }
    }

    /// Excludes the rules with the name of a failed one, and those that depend on them.
    fn exclude(&mut self, failed: &FailedRule) -> Result<(), AlertError> {
        let gaps_before = self.gaps.len();
        for (index, _) in self.rules().filter(|(_, rule)| rule.name == failed.name) {
            self.gaps.entry(index).or_insert_with(|| format!("the expression failed: {}", failed.error));
        }
        if self.gaps.len() == gaps_before {
            return Err(AlertError::Output(format!("rule {}: {}", failed.name, failed.error)));
        }
        self.add_gaps(false);
        Ok(())
    }

    /// Returns the result of an alert. It counts as evaluated only if all rules with its name were.
    fn result(&self, name: &str, phases: &[BTreeMap<String, History>]) -> Evaluated {
        let mut alerts = self.rules().filter(|(_, rule)| rule.is_alert && rule.name == name);
        let gap = alerts.find_map(|(index, _)| self.gaps.get(&index).cloned());
        let mut result = Evaluated { name: name.to_owned(), phases: Vec::new(), gap };
        if result.gap.is_none() {
            result.phases.extend(phases.iter().map(|phase| phase.get(name).cloned().unwrap_or_default()));
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::rules::RuleFile;

    #[test]
    fn the_calendar_and_a_slower_recording_rule_are_gaps() {
        let text = "groups:
          - { interval: 3m, rules: [{ record: slow, expr: up }, { alert: Same, expr: slow }] }
          - { rules: [{ alert: Faster, expr: slow }, { alert: Day, expr: up and on() hour () > 8 }, { alert: A, expr: per_hour }] }";
        let mut gaps = Gaps::new();
        add_unknown_times(&RuleFile::parse(text).unwrap().rules, 15, &mut gaps);
        assert_eq!(gaps.into_keys().collect::<Vec<_>>(), [2, 3]);
    }
}

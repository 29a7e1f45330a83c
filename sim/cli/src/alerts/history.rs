//! Turns the alerts at each evaluation into the periods in which they were pending and firing.

use std::collections::BTreeMap;

use reports::model::{AlertDelay, Period};

use super::scrape::{SECOND, Schedule};
use super::selector::Labels;

/// One period in which an alert was firing for one set of labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Firing {
    /// The first evaluation at which its condition held.
    pub active_us: u64,
    /// The longest time from a change in the cluster until an evaluation sees it.
    pub latency_us: u64,
    /// From the evaluation at which it fired until the one at which it resolved, or the end of the run.
    pub period: Period,
}

/// What an alert did in one scrape phase.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    /// The periods in which it was firing. Those of different labels may overlap.
    pub firings: Vec<Firing>,
    /// Whether its condition held at any evaluation.
    pub was_active: bool,
    /// Whether it was firing at the last evaluation.
    pub is_firing_at_end: bool,
    /// Whether it was pending at the last evaluation, for any labels.
    pub is_pending_at_end: bool,
}

impl History {
    /// Returns the periods in which the alert was firing for any labels, in order.
    pub fn periods(&self) -> Vec<Period> {
        let mut all: Vec<_> = self.firings.iter().map(|firing| firing.period).collect();
        all.sort();
        let mut merged: Vec<Period> = Vec::new();
        for period in all {
            match merged.last_mut() {
                Some(last) if period.from_us <= last.to_us => last.to_us = last.to_us.max(period.to_us),
                _ => merged.push(period),
            }
        }
        merged
    }
}

/// What an alert did in each scrape phase, or why it was not evaluated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evaluated {
    /// The alert's name.
    pub name: String,
    /// Its history in each phase. It is empty if the alert was not evaluated.
    pub phases: Vec<History>,
    /// Why it was not evaluated.
    pub gap: Option<String>,
}

impl Evaluated {
    /// Returns the time from `from_us` until the first of the counted firings of each phase; `None` if none counts.
    pub fn delay(&self, from_us: u64, counts: impl Fn(&Firing) -> bool) -> Option<AlertDelay> {
        let mut delays = Vec::new();
        for history in &self.phases {
            let counted = history.firings.iter().filter(|firing| counts(firing));
            delays.extend(counted.map(|firing| firing.period.from_us.saturating_sub(from_us)).min());
        }
        Some(AlertDelay {
            min_us: *delays.iter().min()?,
            max_us: *delays.iter().max()?,
            phases: delays.len() as u32,
        })
    }
}

/// The state of an alert for one set of labels, while its condition holds.
#[derive(Debug, Clone, Copy)]
struct Active {
    since_us: u64,
    firing_since_us: Option<u64>,
}

/// Adds the series of `ALERTS` at each evaluation of one phase to the histories, which are by the alert's name.
pub fn add(
    histories: &mut BTreeMap<String, History>,
    alerts: &BTreeMap<u64, Vec<Labels>>,
    schedule: Schedule,
) {
    let latency_us = (schedule.scrape_s + schedule.evaluation_s) * SECOND;
    let mut close = |labels: &Labels, active: Active, to_us: u64, is_end: bool| {
        let history = histories.entry(labels.get("alertname").cloned().unwrap_or_default()).or_default();
        history.was_active = true;
        history.is_firing_at_end |= is_end && active.firing_since_us.is_some();
        history.is_pending_at_end |= is_end && active.firing_since_us.is_none();
        if let Some(from_us) = active.firing_since_us {
            history.firings.push(Firing {
                active_us: active.since_us,
                latency_us,
                period: Period { from_us, to_us },
            });
        }
    };
    let mut previous: BTreeMap<Labels, Active> = BTreeMap::new();
    for (&time_s, series) in alerts {
        let now_us = schedule.simulated_us(time_s);
        let mut current = BTreeMap::new();
        for labels in series {
            let mut labels = labels.clone();
            let is_firing = labels.remove("alertstate").is_some_and(|state| state == "firing");
            let continued =
                previous.remove(&labels).unwrap_or(Active { since_us: now_us, firing_since_us: None });
            let active = current.entry(labels).or_insert(continued);
            if is_firing {
                active.firing_since_us.get_or_insert(now_us);
            }
        }
        for (labels, active) in std::mem::replace(&mut previous, current) {
            close(&labels, active, now_us, false);
        }
    }
    for (labels, active) in previous {
        close(&labels, active, schedule.simulated_us(schedule.length_s), true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::promtool::parse_report;

    #[test]
    fn the_periods_of_several_label_sets_are_merged() {
        let report = r#"
        got: {} 0E+00, {alertname="A", alertstate="pending", pod="b1"} 0E+00
        got: {} 1E+01, {alertname="A", alertstate="firing", pod="b1"} 1E+01, {alertname="A", alertstate="pending", pod="b2"} 1E+01
        got: {} 2E+01, {alertname="A", alertstate="firing", pod="b2"} 2E+01
        got: {} 3E+01
        got: {} 4E+01, {alertname="A", alertstate="pending", pod="b1"} 4E+01, {alertname="B", alertstate="firing"} 4E+01"#;
        let schedule = Schedule { origin_s: 100, length_s: 45, offset_s: 0, scrape_s: 10, evaluation_s: 10 };
        let mut histories = BTreeMap::new();
        add(&mut histories, &parse_report(report).unwrap().alerts, schedule);
        let a = &histories["A"];
        let b = &histories["B"];
        assert_eq!(a.firings.iter().map(|firing| firing.active_us / SECOND).collect::<Vec<_>>(), [100, 110]);
        assert_eq!(a.periods(), [Period { from_us: 110 * SECOND, to_us: 130 * SECOND }]);
        assert_eq!(b.periods(), [Period { from_us: 140 * SECOND, to_us: 145 * SECOND }]);
        assert_eq!(
            [a, b].map(|phase| (phase.is_pending_at_end, phase.is_firing_at_end)),
            [(true, false), (false, true)]
        );
    }
}

//! Puts the alerts beside the harmful effects of a run. They are related only by their times.

use std::cmp::Reverse;

use diagnosis::effects::periods_of;
use reports::Report;
use reports::model::{Alert, AlertState, AlertedEffect, EffectLevel, FirstAlert, Period, ResolvedAlert};

use super::history::{Evaluated, Firing, History};
use super::scrape::SECOND;

/// How long an effect must outlast an alert for that to have resolved early. Clients can take `request.timeout.ms` to
/// notice that the cluster has recovered.
const RECOVERY_US: u64 = 30 * SECOND;

/// The harmful effects of a run.
#[derive(Debug, Clone, Default)]
pub struct Incident {
    /// The time of the first fault, or else the start of the first effect.
    pub start_us: u64,
    /// The effects, without their alerts.
    harms: Vec<AlertedEffect>,
    /// All periods of the effects.
    periods: Vec<Period>,
}

impl Incident {
    /// Returns the effects of a run that are more than part of any failover. The cluster is running from `ready_us`.
    pub fn of(report: &Report, ready_us: u64) -> Incident {
        let first_fault_us = report.faults.iter().map(|fault| fault.fired_at_us).min();
        let ends = report.faults.iter().map(|fault| fault.healed_at_us.unwrap_or(report.run.time.end_us));
        let whole = Period {
            from_us: first_fault_us.unwrap_or(ready_us),
            to_us: ends.max().unwrap_or(report.run.time.end_us),
        };
        let mut incident = Incident::default();
        for (index, effect) in report.effects.iter().enumerate() {
            if effect.level == EffectLevel::Minor {
                continue;
            }
            let mut periods = periods_of(effect, report);
            let is_timed = !periods.is_empty();
            if !is_timed {
                periods.push(whole);
            }
            let description = effect.to_string();
            incident.harms.push(AlertedEffect {
                effect: index,
                description,
                period: periods[0],
                is_timed,
                ..AlertedEffect::default()
            });
            incident.periods.extend(periods);
        }
        let first_harm_us =
            incident.harms.iter().filter(|harm| harm.is_timed).map(|harm| harm.period.from_us).min();
        incident.start_us = first_fault_us.or(first_harm_us).unwrap_or(ready_us);
        for harm in incident.harms.iter_mut().filter(|harm| !harm.is_timed) {
            harm.period.from_us = incident.start_us;
        }
        incident
    }

    /// Returns whether an alert fired after a period had begun, for a condition that arose before it ended. A condition
    /// that held before the incident says nothing about it.
    fn follows(&self, firing: &Firing, period: Period) -> bool {
        firing.active_us >= self.start_us
            && firing.period.from_us >= period.from_us
            && firing.active_us <= period.to_us + firing.latency_us
    }

    /// Returns each effect with its alerts.
    pub fn harms(&self, alerts: &[Evaluated]) -> Vec<AlertedEffect> {
        let mut harms = self.harms.clone();
        for harm in &mut harms {
            let period = harm.period;
            let mut following = Vec::new();
            for alert in alerts {
                let name = || alert.name.clone();
                if let Some(delay) = alert.delay(period.from_us, |firing| self.follows(firing, period)) {
                    following.push(FirstAlert { name: name(), delay });
                }
                let periods: Vec<_> = alert.phases.iter().flat_map(History::periods).collect();
                if periods
                    .iter()
                    .any(|firing| firing.from_us < period.from_us && period.from_us < firing.to_us)
                {
                    harm.already_firing.push(name());
                }
                let is_early =
                    |t_us: &u64| harm.is_timed && period.from_us < *t_us && t_us + RECOVERY_US < period.to_us;
                if let Some(t_us) = periods.iter().map(|firing| firing.to_us).filter(is_early).min() {
                    harm.resolved_early.push(ResolvedAlert { name: name(), t_us });
                }
            }
            harm.first_alert =
                following.into_iter().min_by_key(|first| (Reverse(first.delay.phases), first.delay.max_us));
        }
        harms
    }

    /// Summarizes what an alert did in all phases.
    pub fn summary(&self, alert: &Evaluated) -> Alert {
        let fired: Vec<_> = alert.phases.iter().filter(|history| !history.firings.is_empty()).collect();
        let state = match &alert.gap {
            Some(_) => AlertState::NotEvaluated,
            None if !fired.is_empty() => AlertState::Fired,
            None if alert.phases.iter().any(|history| history.was_active) => AlertState::Pending,
            None => AlertState::Silent,
        };
        let has_harm = |firing: &Firing| {
            let overlaps = |harm_period: Period| {
                firing.period.from_us <= harm_period.to_us && harm_period.from_us < firing.period.to_us
            };
            self.periods.iter().any(|period| overlaps(*period) || self.follows(firing, *period))
        };
        Alert {
            name: alert.name.clone(),
            state,
            reason: alert.gap.clone(),
            firing_phases: fired.len() as u32,
            delay: alert.delay(self.start_us, |firing| firing.active_us >= self.start_us),
            periods: fired.first().map(|history| history.periods()).unwrap_or_default(),
            fired_without_harm: !fired.is_empty()
                && !fired.iter().flat_map(|phase| &phase.firings).any(has_harm),
            is_firing_at_end: alert.phases.iter().any(|history| history.is_firing_at_end),
            is_pending_at_end: alert
                .phases
                .iter()
                .any(|phase| phase.is_pending_at_end && !phase.is_firing_at_end),
        }
    }
}

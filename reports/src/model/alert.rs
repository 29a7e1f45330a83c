//! What Prometheus alert rules did during a run, beside the harm that the run had.

use serde::{Deserialize, Serialize};

/// The result of evaluating a rule file on the metrics of a run, once for each of several scrape phases.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AlertResults {
    /// The rule file, relative to the working directory.
    pub rule_file: String,
    /// The time between two scrapes.
    pub scrape_interval_us: u64,
    /// The time between two evaluations of a rule group that has no `interval` of its own.
    pub evaluation_interval_us: u64,
    /// The number of scrape phases: the offsets of scrapes and evaluations that were tried.
    pub scrape_phases: u32,
    /// The time of the first fault. Without one, the start of the first harmful effect, or else the end of the
    /// `start` phase.
    pub incident_start_us: u64,
    /// Every alert of the file, in its order. Rules with the same name are one alert.
    pub alerts: Vec<Alert>,
    /// The harmful effects of the run with their alerts, the worst first.
    pub harms: Vec<AlertedEffect>,
    /// The entries of `[expect] alerts`, with their results.
    pub expectations: Vec<AlertExpectation>,
}

/// What one alert did.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Alert {
    /// The alert's name.
    pub name: String,
    /// The furthest state that it reached in any scrape phase.
    pub state: AlertState,
    /// Why it was not evaluated; null if it was.
    pub reason: Option<String>,
    /// The number of scrape phases in which it fired.
    pub firing_phases: u32,
    /// The time from `incident_start_us` until it fired; null if it did not, or if its condition already held.
    pub delay: Option<AlertDelay>,
    /// When it was firing, in the first scrape phase in which it fired.
    pub periods: Vec<Period>,
    /// Whether it fired, and at no time in connection with a harmful effect.
    pub fired_without_harm: bool,
    /// Whether it was firing at the end of the run, in any scrape phase.
    pub is_firing_at_end: bool,
    /// Whether it was pending and not firing at the end of the run, in any scrape phase.
    pub is_pending_at_end: bool,
}

/// The furthest state that an alert reached.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum AlertState {
    /// It needs series that the simulation does not have, or its expression failed.
    #[default]
    NotEvaluated,
    /// Its condition never held.
    Silent,
    /// Its condition held, but never for as long as its `for`.
    Pending,
    /// It fired.
    Fired,
}

/// How long an alert took to fire, over the scrape phases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AlertDelay {
    /// The shortest delay.
    pub min_us: u64,
    /// The longest delay.
    pub max_us: u64,
    /// The number of scrape phases in which it fired.
    pub phases: u32,
}

/// A span of simulated time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Period {
    /// Its start.
    pub from_us: u64,
    /// Its end, or that of the run.
    pub to_us: u64,
}

/// One harmful effect, and the alerts around it. They are related only by their times.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AlertedEffect {
    /// The index of the effect in `effects`.
    pub effect: usize,
    /// The effect with its subject, e.g. `topic orders: no writes for 185s`.
    pub description: String,
    /// The longest period of the effect.
    pub period: Period,
    /// Whether `period` was measured. Otherwise it is the time from the first fault to the end of the last.
    pub is_timed: bool,
    /// The first alert that began to fire after the effect had begun; null if none did.
    pub first_alert: Option<FirstAlert>,
    /// The alerts that were already firing when the effect began.
    pub already_firing: Vec<String>,
    /// The alerts that resolved while the effect lasted.
    pub resolved_early: Vec<ResolvedAlert>,
}

/// The first alert after the start of a harmful effect. One that fires in more scrape phases takes precedence.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FirstAlert {
    /// The alert's name.
    pub name: String,
    /// The time from the start of the effect until the alert fired.
    pub delay: AlertDelay,
}

/// An alert that resolved while a harmful effect lasted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ResolvedAlert {
    /// The alert's name.
    pub name: String,
    /// The earliest time at which it resolved, in any scrape phase.
    pub t_us: u64,
}

/// The result of one entry of `[expect] alerts`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AlertExpectation {
    /// The alert's name, or `*`.
    pub alert: String,
    /// The time within which it must fire; null if it must stay silent.
    pub within_us: Option<u64>,
    /// Whether it did that in every scrape phase.
    pub outcome: super::Outcome,
    /// What was expected and what was seen.
    pub description: String,
}

impl AlertResults {
    /// Returns the alert with this name.
    pub fn alert(&self, name: &str) -> Option<&Alert> {
        self.alerts.iter().find(|alert| alert.name == name)
    }
}

//! One fault of a plan: its trigger, action, duration and random stream.

/// An injection point: a node event that triggers a fault.
pub use scenarios::model::Point as PlannedPoint;
use scenarios::model::{Condition, FaultAction, Operation, PhaseEnd};
use serde::{Deserialize, Serialize};

use crate::seed::{ChaCha8Rng, Seed};

/// A scripted fault, or one random fault.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// A unique id: the one from the scenario, or `chaos-KIND-N`.
    pub id: String,
    /// The name of the random stream for the choices made when the fault fires.
    pub stream: String,
    /// Whether this is a random fault. It obeys [`super::ChaosLimits`], and is skipped rather than reported
    /// as unfired when it cannot.
    pub is_chaos: bool,
    /// The phases in which the fault may fire, and the origin of its times.
    pub scope: FaultScope,
    /// The trigger that makes the fault fire.
    pub trigger: PlannedTrigger,
    /// The fault type and its parameters.
    #[serde(rename = "verb")] // Part of the plan digest in reports.
    pub action: FaultAction,
    /// The duration in microseconds after which the fault is undone automatically.
    pub hold_us: Option<u64>,
    /// Whether the fault is never undone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_permanent: bool,
}

impl PlannedFault {
    /// Returns what the operator does, if the fault is an administrative action.
    pub fn operation(&self) -> Option<&Operation> {
        if let FaultAction::Operate { operation, .. } = &self.action { Some(operation) } else { None }
    }

    /// Returns the random stream for the fault's `n`-th injection attempt, starting at 1.
    pub fn rng(&self, seed: Seed, n: u32) -> ChaCha8Rng {
        seed.stream(&format!("{}/{n}", self.stream))
    }
}

impl super::Plan {
    /// Returns the fault with this id.
    pub fn fault(&self, id: &str) -> Option<&PlannedFault> {
        self.faults.iter().find(|fault| fault.id == id)
    }

    /// Returns the administrative action of the fault with this id.
    pub fn operation(&self, id: &str) -> Option<&Operation> {
        self.fault(id)?.operation()
    }

    /// Returns all administrative actions.
    pub fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.faults.iter().filter_map(PlannedFault::operation)
    }

    /// Returns the conditions that faults and phases wait for.
    pub fn conditions(&self) -> impl Iterator<Item = &Condition> {
        let of_faults = self.faults.iter().filter_map(|fault| match &fault.trigger {
            PlannedTrigger::When { condition, .. } => Some(condition),
            PlannedTrigger::After { condition, .. } => condition.as_ref(),
            _ => None,
        });
        let of_phases = self.phases.iter().filter_map(|phase| match &phase.end {
            PhaseEnd::Until { condition, .. } => Some(condition),
            _ => None,
        });
        of_faults.chain(of_phases)
    }
}

/// The phases in which a fault may fire, and the origin of its times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultScope {
    /// In any phase between `start` and `settle`; times count from the start of the run.
    Run,
    /// In this phase; times count from its start.
    Phase(String),
    /// In any phase between `start` and `settle`; times count from the end of `start`.
    AfterStart,
}

/// The trigger of a fault. All times are in microseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PlannedTrigger {
    /// Once, at this time.
    At { at_us: u64 },
    /// After each period, each up to `jitter_us` later.
    Every { every_us: u64, jitter_us: u64, count: Option<u32> },
    /// When the condition becomes true.
    When { condition: Condition, once: bool, within_us: Option<u64> },
    /// Fires once the fault with the id `fault` has completed: immediately, or with a `condition`, the first
    /// time that it is true afterwards. Unless `once`, also each later time that it becomes true.
    After { fault: String, condition: Option<Condition>, once: bool, within_us: Option<u64> },
    /// When the injection point occurs on a node; with `after` only once that fault has completed, and with
    /// `from_us` not before that time.
    On {
        point: PlannedPoint,
        after: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from_us: Option<u64>,
        within_us: Option<u64>,
    },
}

impl std::fmt::Display for PlannedTrigger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        use scenarios::model::Micros;
        match self {
            PlannedTrigger::At { at_us } => write!(f, "at {}", Micros(*at_us)),
            PlannedTrigger::Every { every_us, .. } => write!(f, "every {}", Micros(*every_us)),
            PlannedTrigger::When { condition, .. } => write!(f, "when {condition}"),
            PlannedTrigger::On { point, after, from_us, .. } => {
                write!(f, "on {}", point.point)?;
                if let Some(from) = from_us {
                    write!(f, " from {}", Micros(*from))?;
                }
                if let Some(node) = &point.node {
                    write!(f, " of {node}")?;
                }
                if let Some(partition) = &point.partition {
                    write!(f, " {partition}")?;
                }
                if point.nth > 1 {
                    write!(f, " no. {}", point.nth)?;
                }
                after.as_ref().map_or(Ok(()), |after| write!(f, " after {after}"))
            }
            PlannedTrigger::After { fault, condition: None, .. } => write!(f, "after {fault}"),
            PlannedTrigger::After { fault, condition: Some(condition), .. } => {
                write!(f, "after {fault} when {condition}")
            }
        }
    }
}

//! What the control port of `serve` asks the director during a run.

use broker::time::Instant;
use reports::model::UnfiredReason;
use scenarios::model::{Condition, FaultAction};

use super::Director;
use crate::nemesis::{ClusterView, ConditionContext};

/// The progress of a fault that fires once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultStatus {
    /// The fault has not fired, or its admin operation, rolling restart or migration is in progress.
    Pending,
    /// The fault has been carried out. Its effect may last.
    Done,
    /// The fault had no effect, for this reason.
    Failed(String),
}

impl Director {
    /// Returns whether the start phase is over.
    pub fn has_started(&self) -> bool {
        self.first_run.is_some()
    }

    /// Returns whether a condition holds now.
    pub fn holds(&self, condition: &Condition, view: &ClusterView, now: Instant) -> bool {
        ConditionContext { plan: &self.plan, view, bindings: &self.bindings, events: &[], now }
            .holds(condition)
    }

    /// Returns the progress of the fault at this index of the plan.
    pub fn fault_status(&self, index: usize) -> FaultStatus {
        let watch = &self.triggers[index];
        let is_in_progress = self.operator.pending.contains(&index)
            || self.rolling.iter().any(|rolling| rolling.fault == index)
            || self.migration.is_pending(index);
        if let Some(refusal) = &watch.refusal {
            return FaultStatus::Failed(refusal.clone());
        }
        if is_in_progress {
            return FaultStatus::Pending;
        }
        if watch.fired > 0 {
            return FaultStatus::Done;
        }
        match watch.missed {
            Some(_) if matches!(self.plan.faults[index].action, FaultAction::Expire(_)) => {
                FaultStatus::Failed("no running coordinator has such a member or open transaction".to_owned())
            }
            Some(UnfiredReason::NoTarget) => FaultStatus::Failed("no host matches its target".to_owned()),
            Some(_) => FaultStatus::Failed("it changed nothing".to_owned()),
            None => FaultStatus::Pending,
        }
    }

    /// Leaves a fault out of [`Director::unfired`], because its failure has been reported to the test.
    pub fn withdraw(&mut self, index: usize) {
        self.triggers[index].is_withdrawn = true;
    }
}

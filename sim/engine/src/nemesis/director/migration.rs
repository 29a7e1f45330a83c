//! Passes `migrate` actions to the operator of the migration, and records its progress.

use broker::time::Instant;
use plan::trace::EventData;
use reports::model::{MigrationMilestone, StuckOperation, UnfiredReason};
use scenarios::model::FaultAction;

use super::Director;
use crate::nemesis::ClusterView;
use crate::nemesis::migration::{Context, Migration, Request};
use crate::nemesis::points::milestone;
use crate::world::Control;

impl Director {
    fn with_operator<T>(
        &mut self,
        view: &ClusterView,
        control: &mut dyn Control,
        act: impl FnOnce(&mut Migration, &mut Context<'_>) -> T,
    ) -> T {
        let active_faults = &mut self.active_faults;
        let events = &mut self.pending_events;
        act(&mut self.migration, &mut Context { plan: &self.plan, view, active_faults, control, events })
    }

    /// Hands the `migrate` action of a fault that is due to the operator.
    pub(super) fn request_migration(&mut self, index: usize, view: &ClusterView, control: &mut dyn Control) {
        let FaultAction::Migrate(action) = self.plan.faults[index].action.clone() else { return };
        match self.with_operator(view, control, |operator, cx| operator.request(index, &action, cx)) {
            Request::Accepted { cancelled } => {
                self.triggers[index].fired += 1;
                for fault in cancelled {
                    self.complete_migration(fault, control.now());
                }
                self.advance_migration(view, control);
            }
            Request::Needless => self.triggers[index].missed = Some(UnfiredReason::NoEffect),
            Request::TooLate => {
                let refusal = "a migration cannot be rolled back once its finalization has begun";
                self.triggers[index].refusal = Some(refusal.to_owned());
            }
        }
    }

    /// Lets the operator do what is due.
    pub(super) fn advance_migration(&mut self, view: &ClusterView, control: &mut dyn Control) {
        if !self.migration.is_busy() {
            return;
        }
        if let Some(fault) = self.with_operator(view, control, Migration::step) {
            self.complete_migration(fault, control.now());
        } else if self.migration.has_failed(control.now()) {
            let wait = self.migration.describe_wait(&self.plan, view);
            self.operations
                .stuck
                .push(StuckOperation { description: format!("the migration cannot complete: {wait}") });
            let fault = self.with_operator(view, control, Migration::abandon);
            if let Some(fault) = fault {
                self.complete_migration(fault, control.now());
            }
        }
        self.record_healed(control.now());
    }

    fn complete_migration(&mut self, fault: usize, now: Instant) {
        self.triggers[fault].completed.get_or_insert(now);
        self.last_resolved = Some(now);
    }

    /// Records an event for the report, if it begins a new stage of the migration.
    pub(super) fn note_milestone(&mut self, data: &EventData, now: Instant) {
        let Some(name) = milestone(data) else { return };
        let milestones = &mut self.operations.migration;
        // Every new leader repeats the driver's stages, and every controller reports each record.
        let mut attempt = milestones.iter().rev().take_while(|milestone| milestone.name != "provision");
        if matches!(data, EventData::World(_)) || attempt.all(|milestone| milestone.name != name) {
            milestones.push(MigrationMilestone { name: name.to_owned(), at_us: now.0 });
        }
    }
}

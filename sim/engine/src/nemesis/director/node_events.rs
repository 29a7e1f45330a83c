//! The node events that fault triggers and conditions wait for.

use plan::{Plan, PlannedPoint, PlannedTrigger};

use crate::nemesis::points::ObservedEvent;

/// The node events that a plan refers to, and those of them that are occurring.
#[derive(Default)]
pub(super) struct NodeEvents {
    /// Whether any fault is triggered by a node event.
    has_triggers: bool,
    /// The node events that conditions refer to with `event(...)`.
    in_conditions: Vec<PlannedPoint>,
    /// The node events that are occurring right now, among those that scenario conditions refer to.
    pub(super) current: Vec<PlannedPoint>,
}

impl NodeEvents {
    pub(super) fn new(plan: &Plan) -> NodeEvents {
        let mut events = NodeEvents::default();
        events.watch(plan);
        events
    }

    /// Watches for the events of this plan from now on.
    pub(super) fn watch(&mut self, plan: &Plan) {
        self.has_triggers =
            plan.faults.iter().any(|fault| matches!(fault.trigger, PlannedTrigger::On { .. }));
        self.in_conditions.clear();
        for condition in plan.conditions() {
            condition.visit_events(&mut |point| self.in_conditions.push(point.clone()));
        }
    }

    /// Returns whether a trigger or a condition refers to a node event.
    pub(super) fn is_watching(&self) -> bool {
        self.has_triggers || self.has_conditions()
    }

    /// Returns whether a condition refers to a node event.
    pub(super) fn has_conditions(&self) -> bool {
        !self.in_conditions.is_empty()
    }

    /// Notes an event as occurring if a condition refers to it. Returns whether one does.
    pub(super) fn observe(&mut self, observed: &ObservedEvent) -> bool {
        let before = self.current.len();
        self.current.extend(self.in_conditions.iter().filter(|point| observed.is_at(point)).cloned());
        self.current.len() > before
    }
}

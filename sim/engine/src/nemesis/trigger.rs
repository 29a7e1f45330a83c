//! Decides when a fault is due.

use broker::time::{Duration, Instant};
use plan::seed::ChaCha8Rng;
use plan::{FaultScope, Plan, PlannedFault, PlannedTrigger, below};
use reports::model::UnfiredReason;

use super::StateChanges;
use super::condition::{ConditionContext, depends_on, time_marks};
use super::points::ObservedEvent;

/// The trigger state of one fault.
#[derive(Debug, Clone)]
pub(super) struct TriggerState {
    /// The number of firings that had an effect.
    pub fired: u32,
    /// The number of injection attempts, whatever their outcome.
    pub attempts: u32,
    /// The reason why the last ineffective attempt had no effect.
    pub missed: Option<UnfiredReason>,
    /// A description of the unexpected result of an operator task.
    pub refusal: Option<String>,
    /// When the fault first completed: it had fired and its duration had elapsed.
    pub completed: Option<Instant>,
    /// Whether the fault will not fire again.
    pub is_over: bool,
    /// Whether the run does not depend on the fault having an effect.
    pub is_withdrawn: bool,
    /// The instant from which the trigger's times are measured; `None` until the fault's phase begins.
    anchor: Option<Instant>,
    /// The time of the next injection or, for a fault triggered by a node event, the time from which such
    /// events count.
    next: Option<Instant>,
    deadline: Option<Instant>,
    period: u64,
    was_true: bool,
    /// How many times the node event that triggers the fault has occurred.
    seen: u32,
    /// Whether the awaited event has occurred and the fault has not fired yet.
    is_hit: bool,
    jitter: ChaCha8Rng,
}

/// The inputs for deciding whether a fault is due.
pub(super) struct TriggerInput<'a> {
    pub context: ConditionContext<'a>,
    /// The completion time of the fault that `after` refers to.
    pub after: Option<Instant>,
}

fn later(from: Instant, micros: u64) -> Instant {
    from + Duration::from_micros(micros)
}

impl TriggerState {
    pub fn new(plan: &Plan, fault: &PlannedFault) -> TriggerState {
        TriggerState {
            fired: 0,
            attempts: 0,
            missed: None,
            refusal: None,
            completed: None,
            is_over: false,
            is_withdrawn: false,
            anchor: None,
            next: None,
            deadline: None,
            period: 0,
            was_true: false,
            seen: 0,
            is_hit: false,
            jitter: plan.seed.stream(&format!("{}/jitter", fault.stream)),
        }
    }

    /// Enables the trigger when a phase in which the fault may fire begins. `first_run` is when cluster
    /// start-up ended.
    pub fn arm(&mut self, fault: &PlannedFault, now: Instant, first_run: Instant) {
        if self.anchor.is_some() {
            return;
        }
        let anchor = match fault.scope {
            FaultScope::Run => Instant::ZERO,
            FaultScope::AfterStart => first_run,
            FaultScope::Phase(_) => now,
        };
        self.anchor = Some(anchor);
        match &fault.trigger {
            PlannedTrigger::At { at_us } => self.next = Some(later(anchor, *at_us)),
            PlannedTrigger::Every { every_us, jitter_us, .. } => {
                // Skip the periods that passed while the cluster was booting.
                self.period = now.saturating_since(anchor).as_micros() as u64 / every_us;
                self.next_period(anchor, *every_us, *jitter_us);
            }
            PlannedTrigger::When { within_us, .. } => {
                self.deadline = within_us.map(|within| later(anchor, within));
            }
            PlannedTrigger::On { after: None, from_us, within_us, .. } => {
                self.next = from_us.map(|from| later(anchor, from));
                self.deadline = within_us.map(|within| later(anchor, within));
            }
            PlannedTrigger::After { .. } | PlannedTrigger::On { .. } => {}
        }
    }

    /// Disables the trigger permanently when the phases in which the fault may fire have ended.
    pub fn disarm(&mut self) {
        self.is_over |= self.anchor.is_some();
        self.next = None;
        self.deadline = None;
    }

    fn is_armed(&self) -> bool {
        self.anchor.is_some() && !self.is_over
    }

    fn next_period(&mut self, anchor: Instant, every_us: u64, jitter_us: u64) {
        self.period += 1;
        let jitter = below(jitter_us.saturating_add(1), &mut self.jitter);
        self.next = Some(later(anchor, self.period.saturating_mul(every_us).saturating_add(jitter)));
    }

    /// Returns whether the fault is due; true once for each firing.
    pub fn is_due(&mut self, fault: &PlannedFault, trigger_input: &TriggerInput<'_>) -> bool {
        let (Some(anchor), false) = (self.anchor, self.is_over) else { return false };
        let is_past = |at: Option<Instant>| at.is_some_and(|at| trigger_input.context.now >= at);
        match &fault.trigger {
            PlannedTrigger::At { .. } => {
                let is_due = is_past(self.next);
                self.is_over = is_due;
                is_due
            }
            PlannedTrigger::Every { every_us, jitter_us, count } => {
                if !is_past(self.next) {
                    return false;
                }
                self.next_period(anchor, *every_us, *jitter_us);
                self.is_over = count.is_some_and(|count| self.attempts + 1 >= count);
                true
            }
            PlannedTrigger::When { condition, once, .. } => {
                let is_true = trigger_input.context.holds(condition);
                self.has_become_true(is_true, *once, is_past(self.deadline))
            }
            PlannedTrigger::On { after, within_us, .. } => {
                if after.is_some() {
                    self.deadline =
                        trigger_input.after.and_then(|after| within_us.map(|within| later(after, within)));
                }
                self.next = self.next.filter(|from| trigger_input.context.now < *from);
                let is_due = std::mem::take(&mut self.is_hit);
                self.is_over = is_due || is_past(self.deadline);
                is_due
            }
            PlannedTrigger::After { condition, once, within_us, .. } => {
                let Some(after) = trigger_input.after else { return false };
                self.deadline = within_us.map(|within| later(after, within));
                let is_true =
                    condition.as_ref().is_none_or(|condition| trigger_input.context.holds(condition));
                self.has_become_true(is_true, *once, is_past(self.deadline))
            }
        }
    }

    /// Returns whether the condition has just become true. `is_late` means that the deadline for the trigger's
    /// first firing has passed.
    fn has_become_true(&mut self, is_true: bool, once: bool, is_late: bool) -> bool {
        let is_due = is_true && !self.was_true;
        self.was_true = is_true;
        self.is_over = (is_due && once) || (!is_due && self.attempts == 0 && is_late);
        is_due
    }

    /// Handles a node event and returns whether the fault's injection point has been reached. `after`: the
    /// fault that this one waits for, if any, has completed.
    pub fn observe(&mut self, fault: &PlannedFault, observed: &ObservedEvent<'_>, after: bool) -> bool {
        let PlannedTrigger::On { point, .. } = &fault.trigger else { return false };
        let is_early = self.next.is_some();
        if !self.is_armed() || is_early || !after || !observed.is_at(point) {
            return false;
        }
        self.seen += 1;
        self.is_hit |= self.seen == point.nth;
        self.is_hit
    }

    /// Makes the fault due now, because its injection point occurred just before the fault was added to the
    /// plan.
    pub fn mark_due(&mut self) {
        self.is_hit = true;
    }

    /// Handles the end of a node event: a condition that held only because of it can trigger again.
    pub fn on_event_end(&mut self, fault: &PlannedFault, context: &ConditionContext<'_>) {
        if let PlannedTrigger::When { condition, .. }
        | PlannedTrigger::After { condition: Some(condition), .. } = &fault.trigger
        {
            let mut has_event = false;
            condition.visit_events(&mut |_| has_event = true);
            self.was_true &= !has_event || context.holds(condition);
        }
    }

    /// Returns the kinds of change, other than time, that can make the fault due.
    pub fn interest(&self, fault: &PlannedFault) -> StateChanges {
        match &fault.trigger {
            PlannedTrigger::When { condition, .. }
            | PlannedTrigger::After { condition: Some(condition), .. }
                if self.is_armed() =>
            {
                depends_on(condition)
            }
            _ => StateChanges::NONE,
        }
    }

    /// Returns the next time at which the fault may become due through time alone.
    pub fn wake(&self, fault: &PlannedFault, now: Instant) -> Option<Instant> {
        if !self.is_armed() {
            return None;
        }
        let mut marks = Vec::new();
        match &fault.trigger {
            PlannedTrigger::When { condition, .. }
            | PlannedTrigger::After { condition: Some(condition), .. } => {
                time_marks(condition, &mut marks);
            }
            _ => {}
        }
        let marks = marks.into_iter().map(Instant).filter(|at| *at > now);
        let deadline = self.deadline.filter(|at| *at > now);
        marks.chain(self.next).chain(deadline).min()
    }
}

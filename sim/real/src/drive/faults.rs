//! Schedules when each fault is injected and undone. Times are microseconds since the clients started.

use broker::collections::VecSet;
use plan::{FaultScope, Plan, PlannedFault, PlannedTrigger, below};
use scenarios::model::{FaultAction, Heal};

use super::resolver::{FaultContext, ResolvedTarget, Resolver};

/// One injection of a fault into a real cluster, or its undoing.
#[derive(Debug, Clone)]
pub struct FaultStep {
    /// The fault's index in the plan.
    pub fault: usize,
    pub is_undo: bool,
    /// The nodes and clients that the fault affects. `others` holds those on the other side of a network
    /// fault.
    pub targets: VecSet<ResolvedTarget>,
    pub others: VecSet<ResolvedTarget>,
}

#[derive(Debug, Clone, Default)]
struct State {
    attempts: u32,
    has_fired: bool,
    was_true: bool,
    is_over: bool,
    /// The time at which the fault first completed: it had fired and its `for` duration had elapsed.
    completed: Option<u64>,
}

/// The fault scheduler of a plan. The caller executes each [`FaultStep`] it is given and then calls
/// [`FaultScheduler::done`].
pub struct FaultScheduler<'a> {
    pub memory: FaultContext,
    plan: &'a Plan,
    states: Vec<State>,
    /// The pending undo actions, with the time at which each is due.
    active: Vec<(FaultStep, Option<u64>)>,
    is_busy: bool,
    last_done: u64,
}

impl<'a> FaultScheduler<'a> {
    pub fn new(plan: &'a Plan) -> Self {
        let states = vec![State::default(); plan.faults.len()];
        FaultScheduler {
            memory: FaultContext::default(),
            plan,
            states,
            active: Vec::new(),
            is_busy: false,
            last_done: 0,
        }
    }

    /// Returns the next fault action that is due. Only one is in progress at a time, because targets depend
    /// on earlier actions.
    ///
    /// `phase` is the current phase's name and start time, or `None` if no more faults may fire.
    pub fn next(&mut self, resolver: &Resolver<'_>, phase: Option<(&str, u64)>) -> Option<FaultStep> {
        if self.is_busy {
            return None;
        }
        let undone = self
            .active
            .iter()
            .rposition(|(_, until)| phase.is_none() || until.is_some_and(|at| at <= resolver.now_us));
        let action = match undone {
            Some(at) => self.active.remove(at).0,
            None => (0..self.states.len()).find_map(|fault| {
                let (name, since) = phase?;
                if !self.is_due(fault, resolver, name, since) {
                    return None;
                }
                self.resolve_targets(fault, resolver)
            })?,
        };
        self.is_busy = true;
        Some(action)
    }

    pub fn done(&mut self, action: FaultStep, now_us: u64) {
        self.is_busy = false;
        self.last_done = now_us;
        let fault = &self.plan.faults[action.fault];
        if action.is_undo || fault.hold_us.is_none() {
            self.states[action.fault].completed.get_or_insert(now_us);
        }
        if action.is_undo {
            return;
        }
        match &fault.action {
            FaultAction::Heal { heal } => self.heal(heal),
            FaultAction::Restart { .. } => {
                let is_down = |active: &FaultStep| {
                    matches!(
                        self.plan.faults[active.fault].action,
                        FaultAction::Crash { .. } | FaultAction::Shutdown { .. }
                    )
                };
                for (active, _) in self.active.iter_mut().filter(|(active, _)| is_down(active)) {
                    active.targets = &active.targets - &action.targets;
                }
            }
            FaultAction::RollingRestart { .. }
            | FaultAction::Reset { .. }
            | FaultAction::HalfOpen { .. }
            | FaultAction::Operate { .. } => {}
            _ => self.active.push((
                FaultStep { is_undo: true, ..action },
                fault.hold_us.map(|hold| now_us.saturating_add(hold)),
            )),
        }
    }

    /// Schedules the given faults to be undone immediately.
    pub fn heal(&mut self, heal: &Heal) {
        for (action, until) in &mut self.active {
            if !matches!(heal, Heal::Faults(ids) if !ids.contains(&self.plan.faults[action.fault].id)) {
                *until = Some(0);
            }
        }
    }

    pub fn is_healed(&self) -> bool {
        !self.is_busy && self.active.is_empty()
    }

    /// Returns the time of the last fault action, if no further action is scheduled.
    pub fn idle_since(&self) -> Option<u64> {
        let is_idle = !self.is_busy && self.active.iter().all(|(_, until)| until.is_none());
        if !is_idle || !self.states.iter().all(|state| state.is_over) {
            return None;
        }
        Some(self.last_done)
    }

    /// Returns a message for each fault that never fired.
    pub fn unfired(&self) -> impl Iterator<Item = String> {
        self.plan.faults.iter().zip(&self.states).filter(|(_, state)| !state.has_fired).map(
            |(fault, state)| {
                format!(
                    "fault {} ({}) {}",
                    fault.id,
                    fault.trigger,
                    if state.attempts > 0 { "matched no target" } else { "was never due" }
                )
            },
        )
    }

    fn is_due(&mut self, number: usize, resolver: &Resolver<'_>, phase: &str, since: u64) -> bool {
        let fault = &self.plan.faults[number];
        let Some(origin) = self.trigger_origin(fault, phase, since) else { return false };
        if self.states[number].is_over {
            return false;
        }
        let elapsed = resolver.now_us - origin;
        let state = &mut self.states[number];
        let (is_due, is_last, within) = match &fault.trigger {
            PlannedTrigger::At { at_us } => (elapsed >= *at_us, true, None),
            PlannedTrigger::Every { every_us, jitter_us, count } => {
                let nth = state.attempts + 1;
                let late = elapsed.checked_sub(every_us.saturating_mul(nth.into()));
                let jitter = || {
                    below(
                        jitter_us.saturating_add(1),
                        &mut self.plan.seed.stream(&format!("{}/jitter/{nth}", fault.stream)),
                    )
                };
                (late.is_some_and(|late| late >= jitter()), *count == Some(nth), None)
            }
            PlannedTrigger::When { condition, once, within_us } => {
                let is_true = resolver.holds(condition, &self.memory);
                (!std::mem::replace(&mut state.was_true, is_true) && is_true, *once, *within_us)
            }
            PlannedTrigger::After { condition, once, within_us, .. } => {
                let is_true =
                    condition.as_ref().is_none_or(|condition| resolver.holds(condition, &self.memory));
                (!std::mem::replace(&mut state.was_true, is_true) && is_true, *once, *within_us)
            }
            PlannedTrigger::On { .. } => return false,
        };
        state.attempts += u32::from(is_due);
        state.is_over =
            (is_due && is_last) || (state.attempts == 0 && within.is_some_and(|within| elapsed >= within));
        is_due
    }

    /// Returns the time to which the fault's trigger is relative, or `None` while the fault may not fire.
    fn trigger_origin(&self, fault: &PlannedFault, phase: &str, since: u64) -> Option<u64> {
        match (&fault.scope, &fault.trigger) {
            (FaultScope::Phase(scope), _) if scope != phase => None,
            (_, PlannedTrigger::After { fault, .. }) => {
                self.states[self.plan.faults.iter().position(|planned| planned.id == *fault)?].completed
            }
            (FaultScope::Phase(_), _) => Some(since),
            _ => Some(0),
        }
    }

    /// Resolves the fault's targets into an action. Returns `None` if its first target matches nothing.
    fn resolve_targets(&mut self, number: usize, resolver: &Resolver<'_>) -> Option<FaultStep> {
        let fault = &self.plan.faults[number];
        let mut rng = fault.rng(self.plan.seed, self.states[number].attempts);
        let mut sides =
            fault.action.targets().into_iter().map(|target| resolver.resolve(target, &self.memory, &mut rng));
        let targets = match sides.next() {
            Some(targets) if targets.is_empty() => return None,
            targets => targets.unwrap_or_default(),
        };
        let others = sides.flatten().filter(|other| !targets.contains(other)).collect();
        self.memory.bindings.extend(fault.action.binding().map(|name| (name.to_owned(), targets.clone())));
        self.memory.acked_at_fault.insert(fault.id.clone(), resolver.acked.values().sum());
        self.states[number].has_fired = true;
        Some(FaultStep { fault: number, is_undo: false, targets, others })
    }
}

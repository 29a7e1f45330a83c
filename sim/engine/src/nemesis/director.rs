//! Advances a run through its phases and injects faults when they are due.

use broker::io::Input;
use broker::node::CONTROLLED_SHUTDOWN_TIMEOUT;
use broker::time::{Duration, Instant};
use reports::model::{UnfiredFault, UnfiredReason};
use scenarios::model::{Condition, Heal, Operation, PhaseEnd, PhaseKind, Verb};

use super::condition::{ConditionContext, depends_on, time_marks};
use super::held::Held;
use super::injection::{Injection, InjectionOutcome, LeftOut};
use super::points::ObservedEvent;
use super::rolling::Rolling;
use super::trigger::{TriggerInput, Watch};
use super::{Bindings, Change, ClusterView, PhaseRecord, heal, resolve};
use crate::plan::{FaultScope, HostId, Plan, PlannedPhase, PlannedPoint, PlannedTrigger, usual_range};
use crate::trace::{Fact, WorldFact};
use crate::world::Control;

/// How long after the last progress a client or replica still counts as making progress. Source: ours.
const PROGRESS_WINDOW: Duration = Duration::from_secs(20);
/// The minimum length of the final recovery (settle) phase, so that the cluster notices what was healed at
/// its start. Source: ours.
const SETTLES_NOT_BEFORE: Duration = Duration::from_secs(3);

/// The fault scheduler: advances a run through its phases, and injects and heals the planned faults.
pub struct Director {
    /// The faults that are suppressed: they do nothing when they are due.
    pub left_out: LeftOut,
    plan: Plan,
    /// Whether every fault has no effect and is reported as such. Used to test that no scenario passes
    /// without its faults.
    is_inert: bool,
    watches: Vec<Watch>,
    bindings: Bindings,
    held: Held,
    /// Fault firings that end automatically: (end time, fault index, firing number).
    expiries: Vec<(Instant, usize, u32)>,
    /// The rolling restarts in progress.
    rolling: Vec<Rolling>,
    phases: Vec<PhaseRecord>,
    first_run: Option<Instant>,
    /// The longest time that a group's application takes to process one poll.
    longest_work: Duration,
    /// The last value of the counter of client and replication progress, and the time when it last increased.
    steps: (u64, Instant),
    /// The longest `delivery.timeout.ms` of any producer.
    longest_delivery: Duration,
    /// Whether a producer has records in flight during the final recovery phase.
    is_delivering: bool,
    last_resolved: Option<Instant>,
    /// The last time at which a broker was requesting controlled shutdown.
    left_at: Instant,
    skipped: u64,
    /// The faults whose operator tasks are pending, in order; the first is in progress.
    orders: Vec<usize>,
    /// The number of operator results processed so far.
    heard: usize,
    /// Whether any fault is triggered by a node event.
    watches_points: bool,
    /// The node events that conditions refer to with `event(...)`.
    events: Vec<PlannedPoint>,
    /// The node events that are occurring right now, among those that scenario conditions refer to.
    happening: Vec<PlannedPoint>,
    /// Whether a node event that a fault trigger or a condition waits for has occurred since the last step.
    is_hit: bool,
    interest: Change,
    wake: Option<Instant>,
    /// An additional wake-up time requested by the caller.
    other_wake: Option<Instant>,
    is_ended: bool,
    is_settled: bool,
    is_unsettled_by_cause: bool,
    hit_time_limit: bool,
    is_cut_short: bool,
    facts: Vec<WorldFact>,
}

impl Director {
    /// Creates the fault scheduler of a run that has not started. With `is_inert`, no fault has any effect.
    pub fn new(plan: &Plan, is_inert: bool) -> Director {
        Director {
            watches: plan.faults.iter().map(|fault| Watch::new(plan, fault)).collect(),
            plan: plan.clone(),
            is_inert,
            left_out: LeftOut::Nothing,
            bindings: Bindings::new(),
            held: Held::with_idle(&plan.standby),
            expiries: Vec::new(),
            rolling: Vec::new(),
            phases: Vec::new(),
            first_run: None,
            longest_work: longest_work(plan),
            steps: (0, Instant::ZERO),
            longest_delivery: longest_delivery(plan),
            is_delivering: false,
            last_resolved: None,
            left_at: Instant::ZERO,
            skipped: 0,
            orders: Vec::new(),
            heard: 0,
            watches_points: watches_points(plan),
            events: events_of(plan),
            happening: Vec::new(),
            is_hit: false,
            interest: Change::ALL,
            wake: None,
            other_wake: None,
            is_ended: false,
            is_settled: false,
            is_unsettled_by_cause: false,
            hit_time_limit: false,
            is_cut_short: false,
            facts: Vec::new(),
        }
    }

    /// Switches to an extended plan as if it had applied from the start. The plan may append faults and
    /// change how future phases end. `due` is a fault whose injection point has just occurred.
    pub fn follow(&mut self, plan: &Plan, due: Option<usize>, now: Instant) {
        let phase = self.phases.last().map_or("", |phase| phase.name.as_str());
        for fault in plan.faults.iter().skip(self.watches.len()) {
            let mut watch = Watch::new(plan, fault);
            if matches!(fault.scope, FaultScope::Run) || fault.scope == FaultScope::Phase(phase.to_owned()) {
                watch.arm(fault, now, self.first_run.unwrap_or(now));
            }
            self.watches.push(watch);
        }
        if let Some(due) = due {
            self.watches[due].is_there();
        }
        self.is_hit |= due.is_some();
        self.watches_points = watches_points(plan);
        self.events = events_of(plan);
        self.plan = plan.clone();
        // The wake-up time may have changed.
        self.wake = None;
    }

    /// Requests an observer alarm at this simulated time, in addition to those that faults and phases need.
    pub fn wake_too(&mut self, at: Option<Instant>) {
        if self.other_wake != at {
            self.other_wake = at;
            self.wake = None;
        }
    }

    /// Performs the actions that are due and returns the resulting events for recording. Apply them to the
    /// view and call again until none are returned.
    pub fn step(&mut self, view: &ClusterView, change: Change, control: &mut dyn Control) -> Vec<WorldFact> {
        let now = control.now();
        let is_time = self.wake.is_none_or(|wake| now >= wake);
        let is_hit = std::mem::take(&mut self.is_hit);
        if self.is_ended || !(is_time || is_hit || change.touches(self.interest)) {
            return Vec::new();
        }
        if self.phases.is_empty() {
            self.enter(0, view, now, control);
        }
        if view.steps() > self.steps.0 {
            self.steps = (view.steps(), now);
        }
        self.read_operator_results(view, now);
        self.expire(now, control);
        if view.has_broker_shutting_down() {
            self.left_at = now;
        }
        self.held.start_awaited(control);
        // A pending unregistration may be retried, which would unregister a broker that was restarted before
        // the response.
        let heals_all = |phase: &PlannedPhase| !matches!(phase.heal, Some(Heal::Faults(_)));
        let is_settling =
            self.current().is_some_and(|phase| phase.kind == PhaseKind::Settle && heals_all(phase));
        if is_settling && !self.is_unregistering() {
            heal::restart_unregistered(view, &mut self.held, control);
            self.note_healed(now);
        }
        self.roll(view, now, control);
        // After a fault fires, the view must be updated before anything else is decided in this event.
        if !self.inject_next(view, now, control) {
            self.end_phase_if_over(view, now, control);
        }
        if now.as_micros() >= self.plan.time_limit_us && !self.is_ended {
            self.hit_time_limit = true;
            // Not settling is no failure if the settle timeout has not expired yet.
            let settle = self.phases.last().filter(|phase| phase.kind == PhaseKind::Settle);
            self.is_unsettled_by_cause |= settle.is_some_and(|settle| now < self.settles_until(settle.start));
            self.is_cut_short = settle.is_some() && now < self.progress_deadline();
            self.end_run(control);
        }
        self.look_ahead(now, control);
        if self.facts.is_empty() {
            self.end_events(view, now);
        }
        std::mem::take(&mut self.facts)
    }

    /// Clears the current node events once all triggers have seen them.
    fn end_events(&mut self, view: &ClusterView, now: Instant) {
        if std::mem::take(&mut self.happening).is_empty() {
            return;
        }
        let context = ConditionContext { plan: &self.plan, view, bindings: &self.bindings, events: &[], now };
        for (watch, fault) in self.watches.iter_mut().zip(&self.plan.faults) {
            watch.event_is_over(fault, &context);
        }
    }

    /// Checks a node's event against the triggers that wait for events. `view` must already include it.
    pub fn observe(&mut self, view: &ClusterView, host: Option<HostId>, fact: &Fact) {
        let is_watching = self.watches_points || !self.events.is_empty();
        if self.is_ended || !is_watching {
            return;
        }
        let (Some(host), Fact::Node(fact)) = (host, fact) else { return };
        let observed = ObservedEvent { host, fact, plan: &self.plan, view, bindings: &self.bindings };
        let happening = self.events.iter().filter(|point| observed.is_at(point)).cloned();
        let before = self.happening.len();
        self.happening.extend(happening);
        self.is_hit |= self.happening.len() > before;
        for index in 0..self.watches.len() {
            let fault = &self.plan.faults[index];
            let after = match &fault.trigger {
                PlannedTrigger::On { after, .. } => {
                    after.as_ref().is_none_or(|fault| self.completed(fault).is_some())
                }
                _ => continue,
            };
            let observed = ObservedEvent { host, fact, plan: &self.plan, view, bindings: &self.bindings };
            self.is_hit |= self.watches[index].sees(fault, &observed, after);
        }
    }

    // ---- phases ----

    fn current(&self) -> Option<&PlannedPhase> {
        self.plan.phases.get(self.phases.len().checked_sub(1)?)
    }

    fn enter(&mut self, index: usize, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        if let Some(last) = self.phases.last_mut() {
            last.end = Some(now);
        }
        let Some(phase) = self.plan.phases.get(index).cloned() else {
            self.end_run(control);
            return;
        };
        let record =
            PhaseRecord { name: phase.name.clone(), kind: phase.kind, start: now, end: None, is_met: true };
        self.phases.push(record);
        self.facts.push(WorldFact::PhaseStarted { name: phase.name.clone() });
        if phase.kind == PhaseKind::Run && self.first_run.is_none() {
            self.first_run = Some(now);
            self.start_clients(control);
        }
        for (fault, watch) in self.plan.faults.iter().zip(&mut self.watches) {
            let is_open = match &fault.scope {
                FaultScope::Run | FaultScope::AfterStart => phase.kind == PhaseKind::Run,
                FaultScope::Phase(name) => *name == phase.name,
            };
            if is_open {
                watch.arm(fault, now, self.first_run.unwrap_or(now));
            } else {
                watch.disarm();
            }
        }
        if phase.kind == PhaseKind::Settle {
            let what = phase.heal.as_ref().unwrap_or(&Heal::All);
            self.break_off(what, now, control);
            heal::undo(what, &self.plan, view, &mut self.held, control);
            self.expiries.clear();
            let producers = self.plan.producers.iter();
            producers.for_each(|producer| control.tell(producer.host, Input::ShutdownRequested));
        } else if let Some(what) = &phase.heal {
            self.break_off(what, now, control);
            heal::undo(what, &self.plan, view, &mut self.held, control);
        }
        self.note_healed(now);
    }

    fn start_clients(&self, control: &mut dyn Control) {
        for host in self.plan.clients() {
            control.start(host);
        }
    }

    fn end_phase_if_over(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        let (Some(phase), Some(record)) = (self.current().cloned(), self.phases.last().cloned()) else {
            return;
        };
        if phase.kind == PhaseKind::Settle {
            self.is_delivering = self.plan.producers.iter().any(|one| view.is_delivering(one.host));
        }
        let passed = now.saturating_since(record.start);
        let is_past = |micros: u64| passed >= Duration::from_micros(micros);
        let all_well = Condition::And(vec![Condition::Drained, Condition::AllIsrFull]);
        let events = &self.happening;
        let context = ConditionContext { plan: &self.plan, view, bindings: &self.bindings, events, now };
        let met = |condition| context.holds(condition);
        // At its timeout a cluster counts as healthy if clients are blocked only for permitted reasons.
        let is_whole = || {
            let is_at_work = self.is_operator_at_work() && !view.has_partition_without_eligible_leader();
            view.drained_at_last() && view.all_isr_full() && !is_at_work
        };
        let (is_over, is_met) = match &phase.end {
            PhaseEnd::For { length } if phase.kind == PhaseKind::Settle => {
                let is_over = is_past(length.0);
                (is_over, is_over && met(&all_well) && !self.is_operator_at_work())
            }
            PhaseEnd::For { length } => (is_past(length.0), true),
            PhaseEnd::Until { condition, within } => {
                let is_late = match phase.kind {
                    PhaseKind::Settle => now >= self.settles_until(record.start),
                    _ => within.is_some_and(|within| is_past(within.0)),
                };
                let is_stable = phase.kind != PhaseKind::Settle || self.is_stable(view, record.start, now);
                let is_met = is_stable && met(condition);
                (is_met || is_late, is_met)
            }
            PhaseEnd::AfterFaults { quiet, at_most } => {
                let quiet_since = self.faults_over_since(record.start);
                let is_quiet = quiet_since.is_some_and(|at| now >= at + Duration::from_micros(quiet.0));
                (is_quiet || now.as_micros() >= at_most.0, true)
            }
        };
        if !is_over {
            return;
        }
        let is_settle = phase.kind == PhaseKind::Settle;
        (self.is_settled, self.is_unsettled_by_cause) =
            (is_settle && is_met, is_settle && !is_met && is_whole());
        if let Some(record) = self.phases.last_mut() {
            record.is_met = is_met || self.is_unsettled_by_cause;
        }
        self.enter(self.phases.len(), view, now, control);
    }

    /// Returns the deadline of the settle phase that began at `start`. It is extended while clients and
    /// replicas make progress, until producers' delivery timeouts expire, and until a broker whose controlled
    /// shutdown is not approved exits on its own.
    fn settles_until(&self, start: Instant) -> Instant {
        let start = start.max(self.left_at.min(start + CONTROLLED_SHUTDOWN_TIMEOUT));
        (start + self.bound()).max(self.progress_deadline())
    }

    /// Returns how long the cluster may take to recover at the end of a run while nothing makes progress.
    fn bound(&self) -> Duration {
        let delivery = if self.is_delivering { self.longest_delivery } else { Duration::ZERO };
        self.longest_work + delivery + Duration::from_micros(self.plan.settle_within_us)
    }

    /// Returns the time after which clients and replicas count as stalled, unless they make further progress.
    /// Applications with a processing time get longer, since they may have a backlog.
    fn progress_deadline(&self) -> Instant {
        self.steps.1 + if self.longest_work.is_zero() { PROGRESS_WINDOW } else { self.bound() }
    }

    /// Returns whether the cluster state can be trusted after healing. A just-healed cluster may only look
    /// healthy: until a restarted broker registers, the metadata describes its previous log. A controller
    /// that was removed from the voters resigns when that is committed, so another must have taken over.
    fn is_stable(&self, view: &ClusterView, start: Instant, now: Instant) -> bool {
        let is_node = |host| self.plan.node_id(host).is_some() && !self.held.is_idle(host);
        let mut nodes = self.plan.hosts().filter(|(host, _)| is_node(*host));
        now >= start.max(self.left_at) + SETTLES_NOT_BEFORE
            && (view.is_lost()
                || nodes.all(|(host, _)| view.is_at_work(host))
                    && view.active_controller().is_some()
                    && !self.is_operator_at_work())
    }

    /// Returns when the last scripted fault ended, or the phase start if that is later; `None` while one is
    /// pending.
    fn faults_over_since(&self, phase_start: Instant) -> Option<Instant> {
        let faults = self.plan.faults.iter().enumerate();
        let mut scripted = faults.filter(|(_, fault)| !fault.is_chaos && fault.scope == FaultScope::Run);
        let is_held = |index| {
            self.expiries.iter().any(|(_, fault, _)| *fault == index)
                || self.rolling.iter().any(|rolling| rolling.fault == index)
        };
        let is_over = |index: usize| self.watches[index].is_over && !self.orders.contains(&index);
        let all_over = scripted.all(|(index, _)| is_over(index) && !is_held(index));
        all_over.then(|| self.last_resolved.map_or(phase_start, |at| at.max(phase_start)))
    }

    fn end_run(&mut self, control: &mut dyn Control) {
        self.is_ended = true;
        control.end_run();
    }

    // ---- faults ----

    /// Injects the first due fault, in plan order. Returns `false` if none had an effect.
    fn inject_next(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) -> bool {
        for index in 0..self.watches.len() {
            let after = match &self.plan.faults[index].trigger {
                PlannedTrigger::After { fault, .. } | PlannedTrigger::On { after: Some(fault), .. } => {
                    self.completed(fault)
                }
                _ => None,
            };
            let events = &self.happening;
            let context = ConditionContext { plan: &self.plan, view, bindings: &self.bindings, events, now };
            let trigger_input = TriggerInput { context, after };
            let was_over = self.watches[index].is_over;
            let is_due = self.watches[index].is_due(&self.plan.faults[index], &trigger_input);
            if is_due {
                let facts = self.facts.len();
                self.injection(index, view, now, control);
                if self.facts.len() > facts {
                    return true;
                }
            } else if !was_over && self.watches[index].is_over {
                self.last_resolved = Some(now);
            }
        }
        false
    }

    fn completed(&self, id: &str) -> Option<Instant> {
        let index = self.plan.faults.iter().position(|fault| fault.id == id)?;
        self.watches[index].completed
    }

    fn injection(&mut self, index: usize, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        let fault = self.plan.faults[index].clone();
        self.watches[index].tried += 1;
        let mut rng = fault.rng(self.plan.seed, self.watches[index].tried);
        if self.left_out.covers(index, &fault.verb) {
            let meant = fault
                .verb
                .targets()
                .first()
                .map(|one| resolve(one, &self.plan, view, &self.bindings, &mut rng));
            return self.leave_out(index, meant.unwrap_or_default(), now);
        }
        // A heal counts as fired even if there was nothing to heal: the cluster is healthy afterwards.
        let healed = match &fault.verb {
            Verb::Heal { heal } if !self.is_inert => Some(match self.break_off(heal, now, control) {
                true => "rolling restart cancelled",
                false => "nothing was left to heal",
            }),
            _ => None,
        };
        let outcome = if self.is_inert {
            InjectionOutcome::NoEffect
        } else {
            let mut injection = Injection {
                fault: &fault.id,
                n: self.watches[index].fired + 1,
                verb: &fault.verb,
                plan: &self.plan,
                view,
                bindings: &self.bindings,
                held: &mut self.held,
                control,
                rng: &mut rng,
                is_chaos: fault.is_chaos,
            };
            match (injection.carry_out(), healed) {
                (InjectionOutcome::NoEffect, Some(what)) => InjectionOutcome::Applied {
                    targets: Vec::new(),
                    what: what.to_owned(),
                    undo: Vec::new(),
                    isolated: Vec::new(),
                },
                (outcome, _) => outcome,
            }
        };
        self.last_resolved = Some(now);
        match outcome {
            InjectionOutcome::NoTarget => self.watches[index].missed = Some(UnfiredReason::NoTarget),
            InjectionOutcome::NoEffect => self.watches[index].missed = Some(UnfiredReason::NoEffect),
            InjectionOutcome::Skipped => self.skipped += 1,
            InjectionOutcome::Began { targets, what, params } => {
                self.watches[index].fired += 1;
                let n = self.watches[index].fired;
                self.rolling.push(Rolling::new(index, n, &params, &targets));
                let kind = fault.verb.word().to_owned();
                self.facts.push(WorldFact::FaultFired { id: fault.id, n, kind, what, targets });
                self.roll(view, now, control);
            }
            InjectionOutcome::Applied { targets, what, undo, isolated } => {
                let watch = &mut self.watches[index];
                watch.fired += 1;
                let n = watch.fired;
                match fault.hold_us {
                    Some(hold) if !undo.is_empty() => {
                        self.expiries.push((now + Duration::from_micros(hold), index, n));
                    }
                    _ if matches!(fault.verb, Verb::Operate { .. }) => self.orders.push(index),
                    _ => watch.completed = watch.completed.or(Some(now)),
                }
                if let Some(name) = fault.verb.binds() {
                    self.bindings.insert(name.to_owned(), targets.clone());
                }
                self.held.hold(&fault.id, n, undo, isolated);
                if let Verb::Operate { operation: Operation::Unregister { .. }, .. } = fault.verb {
                    self.held.note_unregistered(&fault.id, n, &targets);
                }
                let kind = fault.verb.word().to_owned();
                self.facts.push(WorldFact::FaultFired { id: fault.id, n, kind, what, targets });
            }
        }
        self.note_healed(now);
    }

    /// Suppresses a fault: it does nothing, but the script continues as if it had fired on the hosts in
    /// `meant`.
    fn leave_out(&mut self, index: usize, meant: Vec<HostId>, now: Instant) {
        let (fault, watch) = (&self.plan.faults[index], &mut self.watches[index]);
        watch.fired += 1;
        match fault.hold_us {
            Some(hold) => self.expiries.push((now + Duration::from_micros(hold), index, watch.fired)),
            None => watch.completed = watch.completed.or(Some(now)),
        }
        if let Some(name) = fault.verb.binds() {
            self.bindings.insert(name.to_owned(), meant);
        }
        self.last_resolved = Some(now);
        let (id, kind, what) = (fault.id.clone(), "none".to_owned(), "left out".to_owned());
        self.facts.push(WorldFact::FaultFired { id, n: watch.fired, kind, what, targets: Vec::new() });
    }

    fn is_operator_at_work(&self) -> bool {
        !self.orders.is_empty()
    }

    /// Returns whether the operator is waiting for an UnregisterBroker response.
    fn is_unregistering(&self) -> bool {
        let in_hand = self.orders.first().map(|index| &self.plan.faults[*index].verb);
        matches!(in_hand, Some(Verb::Operate { operation: Operation::Unregister { .. }, .. }))
    }

    /// Processes the results of finished operator tasks.
    fn read_operator_results(&mut self, view: &ClusterView, now: Instant) {
        for report in view.operated().iter().skip(self.heard) {
            self.heard += 1;
            let Some(index) = self.plan.faults.iter().position(|fault| fault.id == report.fault) else {
                continue;
            };
            let expected = match &self.plan.faults[index].verb {
                Verb::Operate { refused, .. } => refused.as_deref(),
                _ => None,
            };
            if let Some(done) = self.orders.iter().position(|order| *order == index) {
                self.orders.remove(done);
            }
            let watch = &mut self.watches[index];
            watch.completed = watch.completed.or(Some(now));
            let words = report.words.as_ref().map(|words| format!(" ({words})")).unwrap_or_default();
            watch.refusal = match (report.refused.as_deref(), expected) {
                (got, wanted) if got == wanted => watch.refusal.take(),
                (Some(got), None) => Some(format!("the cluster rejected the operation: {got}{words}")),
                (None, Some(wanted)) => Some(format!("the operation succeeded, but {wanted} was expected")),
                (Some(got), Some(wanted)) => Some(format!(
                    "the cluster rejected the operation: {got}{words}, but {wanted} was expected"
                )),
                (None, None) => None,
            };
            self.last_resolved = Some(now);
        }
    }

    /// Undoes the faults whose duration has elapsed.
    fn expire(&mut self, now: Instant, control: &mut dyn Control) {
        let (due, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.expiries).into_iter().partition(|e| e.0 <= now);
        self.expiries = rest;
        for (_, index, n) in due {
            self.held.release(&self.plan.faults[index].id, n, control);
            self.watches[index].completed = self.watches[index].completed.or(Some(now));
            self.last_resolved = Some(now);
        }
        self.note_healed(now);
    }

    /// Advances the rolling restarts.
    fn roll(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        for mut rolling in std::mem::take(&mut self.rolling) {
            if rolling.step(view, now, control) {
                self.rolled(&rolling, now);
            } else {
                self.rolling.push(rolling);
            }
        }
    }

    fn rolled(&mut self, rolling: &Rolling, now: Instant) {
        let watch = &mut self.watches[rolling.fault];
        watch.completed = watch.completed.or(Some(now));
        self.last_resolved = Some(now);
        let id = self.plan.faults[rolling.fault].id.clone();
        self.facts.push(WorldFact::FaultHealed { id, n: rolling.n });
    }

    /// Cancels the rolling restarts that a heal covers. Returns whether there were any.
    fn break_off(&mut self, heal: &Heal, now: Instant, control: &mut dyn Control) -> bool {
        let is_meant = |rolling: &Rolling| match heal {
            Heal::All => true,
            Heal::Faults(ids) => ids.contains(&self.plan.faults[rolling.fault].id),
        };
        let (broken, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.rolling).into_iter().partition(is_meant);
        self.rolling = rest;
        let was_any = !broken.is_empty();
        for rolling in broken {
            self.rolled(&rolling, now);
            rolling.break_off(&mut self.held, control);
        }
        was_any
    }

    /// Records the healed faults. A fault that was healed by other means also counts as completed.
    fn note_healed(&mut self, now: Instant) {
        for fact in self.held.take_healed() {
            if let WorldFact::FaultHealed { id, n } = &fact
                && let Some(index) = self.plan.faults.iter().position(|fault| fault.id == *id)
            {
                self.expiries.retain(|(_, fault, injection)| (*fault, *injection) != (index, *n));
                self.watches[index].completed = self.watches[index].completed.or(Some(now));
                self.last_resolved = Some(now);
            }
            self.facts.push(fact);
        }
    }

    /// Computes which changes to watch for and schedules the next wake-up.
    fn look_ahead(&mut self, now: Instant, control: &mut dyn Control) {
        if self.is_ended {
            return;
        }
        let mut interest = Change::NONE;
        let mut wakes = vec![Instant(self.plan.time_limit_us)];
        wakes.extend(self.other_wake);
        if !self.rolling.is_empty() || self.held.awaits() {
            interest = interest.and(Change::HOSTS).and(Change::METADATA);
            wakes.extend(self.rolling.iter().filter_map(Rolling::wake));
        }
        for (fault, watch) in self.plan.faults.iter().zip(&self.watches) {
            interest = interest.and(watch.interest(fault));
            wakes.extend(watch.wake(fault, now));
        }
        if self.is_operator_at_work() {
            interest = interest.and(Change::CLIENTS);
        }
        wakes.extend(self.expiries.iter().map(|(at, _, _)| *at));
        if let (Some(phase), Some(record)) = (self.current(), self.phases.last()) {
            let from = |start: Instant, micros: u64| start + Duration::from_micros(micros);
            match &phase.end {
                PhaseEnd::For { length } => wakes.push(from(record.start, length.0)),
                PhaseEnd::Until { condition, within } => {
                    interest = interest.and(depends_on(condition)).and(Change::METADATA);
                    let mut marks = Vec::new();
                    time_marks(condition, &mut marks);
                    wakes.extend(marks.into_iter().map(Instant).filter(|at| *at > now));
                    wakes.extend(within.map(|within| from(record.start, within.0)));
                    wakes.push(self.settles_until(record.start));
                    wakes.push(record.start.max(self.left_at) + SETTLES_NOT_BEFORE);
                }
                PhaseEnd::AfterFaults { quiet, at_most } => {
                    wakes.push(Instant(at_most.0));
                    wakes.extend(self.faults_over_since(record.start).map(|at| from(at, quiet.0)));
                }
            }
        }
        // Events of this step may complete what another fault waits for.
        self.interest = if self.facts.is_empty() { interest } else { interest.and(Change::HOSTS) };
        let next = wakes.into_iter().filter(|at| *at > now).min();
        if next != self.wake
            && let Some(at) = next
        {
            control.wake_at(at);
        }
        self.wake = next.or(Some(Instant(u64::MAX)));
    }

    // ---- results ----

    /// Returns the phases that have started, in order.
    pub fn phases(&self) -> &[PhaseRecord] {
        &self.phases
    }

    /// Returns whether the cluster recovered in the final (settle) phase: by default, all ISRs are full and
    /// all records are read.
    pub fn is_settled(&self) -> bool {
        self.is_settled
    }

    /// Returns the reasons why the cluster has not recovered by the end of the run, one line each.
    pub fn unsettled(&self, view: &ClusterView) -> Vec<String> {
        if self.is_settled {
            return Vec::new();
        }
        let at_work = self.plan.faults.iter().enumerate().filter(|(index, _)| self.orders.contains(index));
        let tasks =
            at_work.map(|(_, fault)| format!("the admin operation of {} is still in progress", fault.id));
        view.unsettled().into_iter().chain(tasks).collect()
    }

    /// Returns whether the failure to recover at the end of the run is expected: only clients with a known
    /// cause, such as a quota, are blocked, or the run's time limit came before the recovery timeout.
    pub fn is_unsettled_by_cause(&self) -> bool {
        self.is_unsettled_by_cause
    }

    /// Returns whether the run ended while clients or replicas were still making progress.
    pub fn is_cut_short(&self) -> bool {
        self.is_cut_short
    }

    /// Returns whether the run ended at the plan's time limit.
    pub fn hit_time_limit(&self) -> bool {
        self.hit_time_limit
    }

    /// Returns the number of random faults that were skipped because they would have exceeded the plan's
    /// limits.
    pub fn skipped(&self) -> u64 {
        self.skipped
    }

    /// Returns the faults that never had an effect, in plan order. Random faults that had no target or came
    /// too late are omitted, because scenarios do not rely on them.
    pub fn unfired(&self, view: &ClusterView) -> Vec<UnfiredFault> {
        let mut unfired = Vec::new();
        for (index, (fault, watch)) in self.plan.faults.iter().zip(&self.watches).enumerate() {
            // A message fault that intercepted nothing had no effect.
            let is_empty = watch.fired > 0 && catches(&fault.verb) && view.caught(&fault.id) == 0;
            let unanswered = match &watch.refusal {
                Some(_) => Some(UnfiredReason::Rejected),
                None => self.orders.contains(&index).then_some(UnfiredReason::Unfinished),
            };
            let did = watch.fired > 0 && !is_empty && unanswered.is_none();
            if did || (fault.is_chaos && !(self.is_inert && watch.tried > 0)) {
                continue;
            }
            let missed = unanswered.or(watch.missed).unwrap_or(UnfiredReason::ConditionUnmet);
            let reason = if is_empty { UnfiredReason::NoEffect } else { missed };
            let detail = match reason {
                _ if is_empty => "the fault fired, but no matching message was sent".to_owned(),
                UnfiredReason::Rejected => watch.refusal.clone().unwrap_or_default(),
                UnfiredReason::Unfinished => {
                    "the admin operation was still in progress when the run ended".to_owned()
                }
                UnfiredReason::ConditionUnmet => format!("the trigger never fired: {}", fault.trigger),
                UnfiredReason::NoTarget => "the fault was due, but no host matched its target".to_owned(),
                UnfiredReason::NoEffect => "the fault was due, but changed nothing".to_owned(),
            };
            let (kind, trigger) = (fault.verb.word().to_owned(), Some(fault.trigger.to_string()));
            unfired.push(UnfiredFault { id: fault.id.clone(), kind, trigger, reason, detail });
        }
        unfired
    }
}

fn longest_work(plan: &Plan) -> Duration {
    let works = plan.members.iter().filter_map(|member| member.processing.as_ref());
    let longest = works.map(|processing| usual_range(&processing.time).1).max();
    Duration::from_micros(longest.unwrap_or(0))
}

fn longest_delivery(plan: &Plan) -> Duration {
    // An invalid config was already rejected when the producer's program was built.
    let configs = plan.producers.iter().map(|one| one.config.typed());
    configs.map(|config| config.delivery_timeout).max().unwrap_or(Duration::ZERO)
}

fn watches_points(plan: &Plan) -> bool {
    plan.faults.iter().any(|fault| matches!(fault.trigger, PlannedTrigger::On { .. }))
}

/// Returns all node events that the plan's conditions refer to.
fn events_of(plan: &Plan) -> Vec<PlannedPoint> {
    let of_faults = plan.faults.iter().filter_map(|fault| match &fault.trigger {
        PlannedTrigger::When { condition, .. } => Some(condition),
        PlannedTrigger::After { condition, .. } => condition.as_ref(),
        _ => None,
    });
    let of_phases = plan.phases.iter().filter_map(|phase| match &phase.end {
        PhaseEnd::Until { condition, .. } => Some(condition),
        _ => None,
    });
    let mut events = Vec::new();
    for condition in of_faults.chain(of_phases) {
        condition.events(&mut |point| events.push(point.clone()));
    }
    events
}

/// Returns whether this fault type only intercepts messages and has no effect otherwise.
fn catches(verb: &Verb) -> bool {
    matches!(verb, Verb::Hold { .. } | Verb::Drop { .. } | Verb::MetadataLag { .. } | Verb::Fence { .. })
}

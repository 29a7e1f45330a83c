//! Advances a run through its phases and injects faults when they are due.

mod alarm;
mod calm_loads;
mod client_timers;
mod clusters;
mod migration;
mod node_events;
mod operator_queue;
mod pending;
mod phases;
mod requests;
mod restarts;
mod results;
mod settle;
mod settle_progress;
mod skipping;
mod timeouts;
mod unfinished;

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use reports::model::{Operations, UnfiredReason};
use scenarios::model::{FaultAction, Heal, Operation, PhaseEnd, PhaseKind, SiteAction};

pub use self::requests::FaultStatus;
use plan::trace::{EventData, WorldEvent};
use plan::{FaultScope, HostId, Plan, PlannedPhase, PlannedTrigger};

use self::alarm::Alarm;
use self::node_events::NodeEvents;
use self::operator_queue::OperatorQueue;
use self::results::Ending;
use self::settle_progress::SettleProgress;
use super::active_faults::ActiveFaults;
use super::condition::{ConditionContext, depends_on, time_marks};
use super::exits::ExitLog;
use super::injection::{Injection, InjectionOutcome};
use super::migration::Migration;
use super::points::ObservedEvent;
use super::rolling::RollingRestart;
use super::supervisor::Supervisor;
use super::trigger::{TriggerInput, TriggerState};
use super::{Bindings, ClusterView, PhaseRecord, StateChanges, heal};
use crate::world::Control;

/// The fault scheduler: advances a run through its phases, and injects and heals the planned faults.
pub struct Director {
    plan: Plan,
    /// Whether every fault has no effect and is reported as such. Used to test that no scenario passes
    /// without its faults.
    is_inert: bool,
    triggers: Vec<TriggerState>,
    bindings: Bindings,
    active_faults: ActiveFaults,
    /// Fault firings that end automatically: (end time, fault index, firing number).
    expiries: Vec<(Instant, usize, u32)>,
    /// The rolling restarts in progress.
    rolling: Vec<RollingRestart>,
    migration: Migration,
    /// The hosts that have a restart policy.
    supervisors: VecMap<HostId, Supervisor>,
    timers: client_timers::ClientTimers,
    skipping: skipping::Skipping,
    settle: SettleProgress,
    /// The brokers without a restart policy whose start has just failed because of ZooKeeper.
    failed_starts: Vec<HostId>,
    probe_kills: u32,
    exits: ExitLog,
    /// The faults that the settle phase kept, undid or cut short.
    operations: Operations,
    /// Until when the default run phase, which is otherwise over, waits for producers to send their `records`.
    awaits_producers_until: Option<Instant>,
    run_extension: pending::RunExtension,
    phases: Vec<PhaseRecord>,
    /// Whether the current phase has met its condition, if it is over and waits for other clusters.
    phase_result: Option<bool>,
    is_site_lost: bool,
    first_run: Option<Instant>,
    throttle_removal: super::throttles::ThrottleRemoval,
    last_resolved: Option<Instant>,
    skipped: u64,
    operator: OperatorQueue,
    node_events: NodeEvents,
    alarm: Alarm,
    ending: Ending,
    pending_events: Vec<WorldEvent>,
}

impl Director {
    /// Creates the fault scheduler of a run that has not started. With `is_inert`, no fault has any effect.
    pub fn new(plan: &Plan, is_inert: bool) -> Director {
        Director {
            triggers: plan.faults.iter().map(|fault| TriggerState::new(plan, fault)).collect(),
            plan: plan.clone(),
            is_inert,
            bindings: Bindings::new(),
            active_faults: ActiveFaults::new(plan),
            expiries: Vec::new(),
            rolling: Vec::new(),
            migration: Migration::default(),
            supervisors: Supervisor::all(plan),
            timers: client_timers::ClientTimers::new(plan),
            settle: SettleProgress::new(plan),
            skipping: skipping::Skipping::new(plan),
            failed_starts: Vec::new(),
            probe_kills: 0,
            exits: ExitLog::default(),
            operations: Operations::default(),
            awaits_producers_until: None,
            run_extension: Default::default(),
            phases: Vec::new(),
            phase_result: None,
            is_site_lost: false,
            first_run: None,
            throttle_removal: Default::default(),
            last_resolved: None,
            skipped: 0,
            operator: OperatorQueue::default(),
            node_events: NodeEvents::new(plan),
            alarm: Alarm::new(),
            ending: Ending::default(),
            pending_events: Vec::new(),
        }
    }

    /// Switches to an extended plan as if it had applied from the start. The plan may append faults and
    /// change how future phases end. `due` is a fault whose injection point has just occurred.
    pub fn update_plan(&mut self, plan: &Plan, due: Option<usize>, now: Instant) {
        let phase = self.phases.last().map_or("", |phase| phase.name.as_str());
        for fault in plan.faults.iter().skip(self.triggers.len()) {
            let mut watch = TriggerState::new(plan, fault);
            if !matches!(fault.scope, FaultScope::Phase(_))
                || fault.scope == FaultScope::Phase(phase.to_owned())
            {
                watch.arm(fault, now, self.first_run.unwrap_or(now));
            }
            self.triggers.push(watch);
        }
        if let Some(due) = due {
            self.triggers[due].mark_due();
        }
        self.alarm.is_hit |= due.is_some();
        self.node_events.watch(plan);
        self.plan = plan.clone();
        // The wake-up time may have changed.
        self.alarm.wake = None;
    }

    /// Requests an observer alarm at this simulated time, in addition to those that faults and phases need.
    pub fn set_extra_wake(&mut self, at: Option<Instant>) {
        self.alarm.set_extra_wake(at);
    }

    /// Performs the actions that are due and returns the resulting events for recording. Apply them to the
    /// view and call again until none are returned.
    pub fn step(
        &mut self,
        view: &ClusterView,
        change: StateChanges,
        control: &mut dyn Control,
    ) -> Vec<WorldEvent> {
        let now = control.now();
        let is_due = self.alarm.take_due(now, change);
        if self.ending.is_ended || !is_due {
            return Vec::new();
        }
        if self.phases.is_empty() {
            self.enter_phase(0, view, now, control);
        }
        self.settle.note_progress(view.progress_count(), now);
        self.follow_data_work(view, now, control);
        self.read_operator_results(view, now);
        self.expire(now, control);
        if view.has_broker_shutting_down() {
            self.settle.last_shutdown_at = now;
        }
        self.enforce_grace_periods(now, control);
        self.retry_failed_starts(control);
        if self.active_faults.start_pending(control) {
            self.settle.last_shutdown_at = now;
        }
        // A pending unregistration may be retried, which would unregister a broker that was restarted before
        // the response.
        let heals_all = |phase: &PlannedPhase| !matches!(phase.heal, Some(Heal::Faults(_)));
        let is_settling =
            self.current().is_some_and(|phase| phase.kind == PhaseKind::Settle && heals_all(phase));
        if is_settling && !self.is_unregistering() {
            heal::restart_unregistered(view, &mut self.active_faults, control);
            heal::delete_stray_logs(&self.plan, view, &mut self.active_faults, control);
            self.record_healed(now);
        }
        self.advance_rolling_restarts(view, now, control);
        self.advance_migration(view, control);
        self.supervise(view, now, control);
        if self.settle_start().is_some() {
            self.report_out_of_service(view, control);
        }
        // After a fault fires, the view must be updated before anything else is decided in this event.
        if !self.inject_next(view, now, control) {
            self.end_phase_if_over(view, now, control);
        }
        if now.as_micros() >= self.plan.time_limit_us && !self.ending.is_ended {
            self.ending.hit_time_limit = true;
            self.end_run(view, control);
        }
        self.schedule_wake(now, control);
        if self.pending_events.is_empty() {
            self.end_events(view, now);
        }
        std::mem::take(&mut self.pending_events)
            .into_iter()
            .flat_map(|event| self.with_threads(event))
            .collect()
    }

    /// Extends an event about hosts to their threads.
    fn with_threads(&self, mut event: WorldEvent) -> Vec<WorldEvent> {
        let mut of_threads = Vec::new();
        match &mut event {
            WorldEvent::FaultFired { targets, .. } => {
                let threads: Vec<_> = targets.iter().flat_map(|host| self.plan.threads_of(*host)).collect();
                targets.extend(threads)
            }
            WorldEvent::OutOfService { host, failure } => of_threads.extend(
                self.plan
                    .threads_of(*host)
                    .map(|host| WorldEvent::OutOfService { host, failure: failure.clone() }),
            ),
            _ => {}
        }
        [event].into_iter().chain(of_threads).collect()
    }

    /// Clears the current node events once all triggers have seen them.
    fn end_events(&mut self, view: &ClusterView, now: Instant) {
        if std::mem::take(&mut self.node_events.current).is_empty() {
            return;
        }
        let context = ConditionContext { plan: &self.plan, view, bindings: &self.bindings, events: &[], now };
        for (watch, fault) in self.triggers.iter_mut().zip(&self.plan.faults) {
            watch.on_event_end(fault, &context);
        }
    }

    /// Passes an event to the restart policies and the triggers. `view` must already include it.
    pub fn observe(&mut self, view: &ClusterView, now: Instant, host: Option<HostId>, data: &EventData) {
        if let Some(host) = host {
            self.observe_process(host, data, now);
        }
        self.timers.observe(&self.plan, view, now, host, data);
        self.alarm.is_hit |= self.run_extension.is_waiting;
        self.note_milestone(data, now);
        self.skipping.observe(now, host, data);
        if self.ending.is_ended || !self.node_events.is_watching() {
            return;
        }
        let (EventData::Node(_) | EventData::World(WorldEvent::MigrationStep { .. })) = data else { return };
        let observed = ObservedEvent { host, data, plan: &self.plan, view, bindings: &self.bindings };
        self.alarm.is_hit |= self.node_events.observe(&observed);
        for index in 0..self.triggers.len() {
            let fault = &self.plan.faults[index];
            let after = match &fault.trigger {
                PlannedTrigger::On { after, .. } => {
                    after.as_ref().is_none_or(|fault| self.completed(fault).is_some())
                }
                _ => continue,
            };
            let observed = ObservedEvent { host, data, plan: &self.plan, view, bindings: &self.bindings };
            self.alarm.is_hit |= self.triggers[index].observe(fault, &observed, after);
        }
    }

    // ---- phases ----

    /// Injects the first due fault, in plan order. Returns `false` if none had an effect.
    fn inject_next(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) -> bool {
        for index in 0..self.triggers.len() {
            let after = match &self.plan.faults[index].trigger {
                PlannedTrigger::After { fault, .. } | PlannedTrigger::On { after: Some(fault), .. } => {
                    self.completed(fault)
                }
                _ => None,
            };
            let events = &self.node_events.current;
            let context = ConditionContext { plan: &self.plan, view, bindings: &self.bindings, events, now };
            let trigger_input = TriggerInput { context, after };
            let was_over = self.triggers[index].is_over;
            let is_due = self.triggers[index].is_due(&self.plan.faults[index], &trigger_input);
            if is_due {
                let pending_events = self.pending_events.len();
                self.injection(index, view, now, control);
                if self.pending_events.len() > pending_events {
                    return true;
                }
            } else if !was_over && self.triggers[index].is_over {
                self.last_resolved = Some(now);
            }
        }
        false
    }

    fn completed(&self, id: &str) -> Option<Instant> {
        let index = self.plan.faults.iter().position(|fault| fault.id == id)?;
        self.triggers[index].completed
    }

    fn injection(&mut self, index: usize, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        let fault = self.plan.faults[index].clone();
        self.triggers[index].attempts += 1;
        let mut rng = fault.rng(self.plan.seed, self.triggers[index].attempts);
        // A heal counts as fired even if there was nothing to heal: the cluster is healthy afterwards.
        let healed = match &fault.action {
            FaultAction::Heal { heal } if !self.is_inert => Some(if self.cancel(heal, now, control) {
                "rolling restart cancelled"
            } else {
                "nothing was left to heal"
            }),
            _ => None,
        };
        if fault.action.new_release().is_some() {
            // An upgrade replaces one that is in progress.
            let upgrades = self.plan.faults.iter().filter(|other| other.action.new_release().is_some());
            self.cancel(&Heal::Faults(upgrades.map(|other| other.id.clone()).collect()), now, control);
        }
        let outcome = if self.is_inert {
            InjectionOutcome::NoEffect
        } else {
            let mut injection = Injection {
                fault: &fault.id,
                n: self.triggers[index].fired + 1,
                action: &fault.action,
                plan: &self.plan,
                view,
                bindings: &self.bindings,
                active_faults: &mut self.active_faults,
                control,
                rng: &mut rng,
                is_chaos: fault.is_chaos,
            };
            match (injection.inject(), healed) {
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
            InjectionOutcome::NoTarget => self.triggers[index].missed = Some(UnfiredReason::NoTarget),
            InjectionOutcome::NoEffect => self.triggers[index].missed = Some(UnfiredReason::NoEffect),
            InjectionOutcome::MigrationRequested => self.request_migration(index, view, control),
            InjectionOutcome::Refused(reason) => self.triggers[index].refusal = Some(reason),
            InjectionOutcome::Skipped => self.skipped += 1,
            InjectionOutcome::RollingRestartStarted { targets, what, params } => {
                self.triggers[index].fired += 1;
                let n = self.triggers[index].fired;
                self.rolling.push(RollingRestart::new(index, n, &params, &targets));
                let kind = fault.action.fault_type();
                self.pending_events.push(WorldEvent::FaultFired { id: fault.id, n, kind, what, targets });
                self.advance_rolling_restarts(view, now, control);
            }
            InjectionOutcome::Applied { targets, what, undo, isolated } => {
                let watch = &mut self.triggers[index];
                watch.fired += 1;
                let n = watch.fired;
                match fault.hold_us {
                    Some(hold) if !undo.is_empty() => {
                        self.expiries.push((now + Duration::from_micros(hold), index, n));
                    }
                    _ => {
                        if matches!(
                            fault.action,
                            FaultAction::Operate { .. }
                                | FaultAction::Znode(_)
                                | FaultAction::Site(SiteAction::Failover(_))
                        ) {
                            self.operator.pending.push(index)
                        } else {
                            watch.completed = watch.completed.or(Some(now));
                        }
                    }
                }
                if let Some(name) = fault.action.binding() {
                    self.bindings.insert(name.to_owned(), targets.clone());
                }
                self.active_faults.add(&fault.id, n, undo, isolated);
                if fault.is_permanent {
                    self.active_faults.make_permanent(&fault.id);
                } else if fault.hold_us.is_none() && matches!(fault.action, FaultAction::Crash { .. }) {
                    for host in &targets {
                        self.on_failure(*host, now);
                    }
                }
                if let FaultAction::Operate { operation: Operation::Unregister { .. }, .. } = fault.action {
                    self.active_faults.record_unregistered(&fault.id, n, &targets);
                }
                let kind = fault.action.fault_type();
                self.pending_events.push(WorldEvent::FaultFired { id: fault.id, n, kind, what, targets });
            }
        }
        self.record_healed(now);
    }

    /// Returns whether an admin operation or a migration is in progress.
    pub fn is_operator_busy(&self) -> bool {
        !self.operator.pending.is_empty() || self.migration.is_busy()
    }

    /// Returns whether the operator is waiting for an UnregisterBroker response.
    fn is_unregistering(&self) -> bool {
        let current = self.operator.pending.first().map(|index| &self.plan.faults[*index].action);
        matches!(current, Some(FaultAction::Operate { operation: Operation::Unregister { .. }, .. }))
    }

    /// Processes the results of finished operator tasks.
    fn read_operator_results(&mut self, view: &ClusterView, now: Instant) {
        for report in self.operator.take_unread(view.operator_results()) {
            let Some(index) = self.plan.faults.iter().position(|fault| fault.id == report.fault) else {
                continue;
            };
            let expected = match &self.plan.faults[index].action {
                FaultAction::Operate { refused, .. } => refused.as_deref(),
                FaultAction::Migrate(_) => {
                    self.migration.on_znodes_edited();
                    continue;
                }
                _ => None,
            };
            self.operator.finish(index);
            let watch = &mut self.triggers[index];
            watch.completed = watch.completed.or(Some(now));
            let message = report.message.as_ref().map(|message| format!(" ({message})")).unwrap_or_default();
            watch.refusal = match (report.refused.as_deref(), expected) {
                (got, wanted) if got == wanted => watch.refusal.take(),
                (Some(got), None) => Some(format!("the cluster rejected the operation: {got}{message}")),
                (None, Some(wanted)) => Some(format!("the operation succeeded, but {wanted} was expected")),
                (Some(got), Some(wanted)) => Some(format!(
                    "the cluster rejected the operation: {got}{message}, but {wanted} was expected"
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
            self.active_faults.release(&self.plan.faults[index].id, n, control);
            self.triggers[index].completed = self.triggers[index].completed.or(Some(now));
            self.last_resolved = Some(now);
        }
        self.record_healed(now);
    }

    /// Advances the rolling restarts.
    fn advance_rolling_restarts(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        for mut rolling in std::mem::take(&mut self.rolling) {
            rolling.skip_removed(&self.active_faults);
            if rolling.step(view, now, &mut self.active_faults, control) {
                self.complete_rolling_restart(&rolling, now);
            } else {
                self.rolling.push(rolling);
            }
        }
    }

    fn complete_rolling_restart(&mut self, rolling: &RollingRestart, now: Instant) {
        let watch = &mut self.triggers[rolling.fault];
        watch.completed = watch.completed.or(Some(now));
        self.last_resolved = Some(now);
        let id = self.plan.faults[rolling.fault].id.clone();
        self.pending_events.push(WorldEvent::FaultHealed { id, n: rolling.n });
    }

    /// Cancels the rolling restarts that a heal covers. Returns whether there were any.
    fn cancel(&mut self, heal: &Heal, now: Instant, control: &mut dyn Control) -> bool {
        let is_covered = |rolling: &RollingRestart| match heal {
            Heal::All => true,
            Heal::Faults(ids) => ids.contains(&self.plan.faults[rolling.fault].id),
        };
        let (broken, rest): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.rolling).into_iter().partition(is_covered);
        self.rolling = rest;
        let was_any = !broken.is_empty();
        for rolling in broken {
            self.complete_rolling_restart(&rolling, now);
            rolling.cancel(&mut self.active_faults, control);
        }
        was_any
    }

    /// Records the healed faults. A fault that was healed by other means also counts as completed.
    fn record_healed(&mut self, now: Instant) {
        for data in self.active_faults.take_healed() {
            if let WorldEvent::FaultHealed { id, n } = &data
                && let Some(index) = self.plan.faults.iter().position(|fault| fault.id == *id)
            {
                self.expiries.retain(|(_, fault, injection)| (*fault, *injection) != (index, *n));
                self.triggers[index].completed = self.triggers[index].completed.or(Some(now));
                self.last_resolved = Some(now);
            }
            self.pending_events.push(data);
        }
    }

    /// Computes which changes to watch for and schedules the next wake-up.
    fn schedule_wake(&mut self, now: Instant, control: &mut dyn Control) {
        if self.ending.is_ended {
            return;
        }
        let mut interest = StateChanges::NONE;
        let mut wakes = vec![Instant(self.plan.time_limit_us)];
        wakes.extend(self.alarm.extra_wake);
        wakes.extend(self.awaits_producers_until);
        wakes.push(self.run_extension.until);
        wakes.extend(self.supervisors.values().filter_map(Supervisor::wake));
        wakes.extend(self.grace_deadlines().map(|(_, at)| at));
        wakes.extend(self.migration.wake());
        if !self.rolling.is_empty()
            || self.migration.is_busy()
            || !self.supervisors.is_empty()
            || self.active_faults.has_pending_restart()
        {
            interest = interest.union(StateChanges::HOSTS).union(StateChanges::METADATA);
            wakes.extend(self.rolling.iter().filter_map(RollingRestart::wake));
        }
        for (fault, watch) in self.plan.faults.iter().zip(&self.triggers) {
            interest = interest.union(watch.interest(fault));
            wakes.extend(watch.wake(fault, now));
        }
        let awaits_readiness = self.rolling.iter().any(|rolling| rolling.awaited().is_some());
        if self.is_operator_busy() || self.awaits_producers_until.is_some() || awaits_readiness {
            interest = interest.union(StateChanges::CLIENTS);
        }
        if (self.plan.served.is_some() || !self.plan.groups_with_offsets.is_empty())
            && self.first_run.is_none()
        {
            interest = StateChanges::ALL;
        }
        wakes.extend(self.expiries.iter().map(|(at, _, _)| *at));
        if let (Some(phase), Some(record)) = (self.current(), self.phases.last()) {
            let from = |start: Instant, micros: u64| start + Duration::from_micros(micros);
            match &phase.end {
                PhaseEnd::For { length } => wakes.push(from(record.start, length.0)),
                PhaseEnd::Until { condition, within } => {
                    interest = interest.union(depends_on(condition)).union(StateChanges::METADATA);
                    let mut marks = Vec::new();
                    time_marks(condition, &mut marks);
                    wakes.extend(marks.into_iter().map(Instant).filter(|at| *at > now));
                    wakes.extend(within.map(|within| from(record.start, within.0)));
                    wakes.push(self.settle_deadline(record.start));
                    wakes.push(self.earliest_settle_end(record.start));
                }
                PhaseEnd::AfterFaults { quiet, at_most } => {
                    wakes.push(Instant(at_most.0));
                    wakes.extend(self.faults_over_since(record.start).map(|at| from(at, quiet.0)));
                }
            }
        }
        // Events of this step may complete what another fault waits for.
        self.alarm.interest =
            if self.pending_events.is_empty() { interest } else { interest.union(StateChanges::HOSTS) };
        let next = wakes.into_iter().filter(|at| *at > now).min();
        if next != self.alarm.wake {
            if let Some(at) = next {
                control.wake_at(at);
            }
            self.plan_skipping(now, next);
        }
        self.alarm.wake = next.or(Some(Instant(u64::MAX)));
    }
}

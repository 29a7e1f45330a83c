//! The start and the end of each phase of a run.

use broker::time::{Duration, Instant};
use plan::trace::WorldEvent;
use plan::{FaultScope, PlannedPhase};
use scenarios::model::{Condition, PhaseEnd, PhaseKind};
use state::SettleEnd;

use super::Director;
use super::settle::PROGRESS_WINDOW;
use crate::nemesis::condition::ConditionContext;
use crate::nemesis::{ClusterView, PhaseRecord, heal};
use crate::world::Control;

impl Director {
    pub(super) fn current(&self) -> Option<&PlannedPhase> {
        self.plan.phases.get(self.phases.len().checked_sub(1)?)
    }

    pub(super) fn enter_phase(
        &mut self,
        index: usize,
        view: &ClusterView,
        now: Instant,
        control: &mut dyn Control,
    ) {
        if let Some(last) = self.phases.last_mut() {
            last.end = Some(now);
        }
        let Some(phase) = self.plan.phases.get(index).cloned() else {
            self.end_run(view, control);
            return;
        };
        if phase.kind == PhaseKind::Settle {
            self.report_preempted(view, now);
        }
        let record =
            PhaseRecord { name: phase.name.clone(), kind: phase.kind, start: now, end: None, is_met: true };
        self.phases.push(record);
        self.pending_events.push(WorldEvent::PhaseStarted { name: phase.name.clone() });
        if phase.kind == PhaseKind::Settle {
            control.keep_idle_connections();
        }
        if phase.kind == PhaseKind::Run && self.first_run.is_none() {
            self.first_run = Some(now);
            self.start_clients(control);
        }
        for (fault, watch) in self.plan.faults.iter().zip(&mut self.triggers) {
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
            self.note_cut_work(view, now);
            self.begin_settle(phase.heal.as_ref(), view, control);
        } else if let Some(what) = &phase.heal {
            self.cancel(what, now, control);
            heal::undo(what, &self.plan, view, &mut self.active_faults, control);
        }
        self.record_healed(now);
    }

    fn start_clients(&self, control: &mut dyn Control) {
        for host in self
            .plan
            .clients()
            .into_iter()
            .filter(|host| !self.plan.standby.contains(host) && !self.active_faults.is_absent(*host))
        {
            control.start(host);
        }
    }

    pub(super) fn end_phase_if_over(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) {
        let (Some(phase), Some(record)) = (self.current().cloned(), self.phases.last().cloned()) else {
            return;
        };
        if phase.kind == PhaseKind::Settle {
            self.settle.is_delivering =
                self.plan.producers.iter().any(|producer| view.is_delivering(producer.host));
            self.wait_for_other_clusters(now);
        }
        let passed = now.saturating_since(record.start);
        let is_past = |micros: u64| passed >= Duration::from_micros(micros);
        let healthy = Condition::And(vec![Condition::Drained, Condition::AllIsrFull]);
        let events = &self.node_events.current;
        let context = ConditionContext { plan: &self.plan, view, bindings: &self.bindings, events, now };
        let met = |condition| context.holds(condition);
        let (is_over, is_met) = match &phase.end {
            PhaseEnd::For { length } if phase.kind == PhaseKind::Settle => {
                let is_over = is_past(length.0);
                (is_over, is_over && met(&healthy) && !self.is_operator_busy())
            }
            PhaseEnd::For { length } => (is_past(length.0), true),
            PhaseEnd::Until { condition, within } => {
                let is_late = match phase.kind {
                    PhaseKind::Settle => now >= self.settle_deadline(record.start),
                    _ => within.is_some_and(|within| is_past(within.0)),
                };
                let is_stable = match phase.kind {
                    PhaseKind::Start if !view.awaited_offsets.is_empty() => false,
                    PhaseKind::Start => self.plan.served.is_none() || view.is_ready_for_clients(&self.plan),
                    PhaseKind::Run => true,
                    PhaseKind::Settle => self.is_stable(view, record.start, now),
                };
                let is_met = is_stable && met(condition);
                (is_met || is_late, is_met)
            }
            PhaseEnd::AfterFaults { quiet, at_most } => {
                let quiet_since = self.faults_over_since(record.start);
                let is_quiet = quiet_since.is_some_and(|at| now >= at + Duration::from_micros(quiet.0));
                let is_over = is_quiet || now.as_micros() >= at_most.0;
                self.awaits_producers_until = self.sending_deadline(view).filter(|at| is_over && now < *at);
                let is_over = is_over && self.awaits_producers_until.is_none();
                (is_over && !self.extend_run(view, Duration::from_micros(quiet.0), now), true)
            }
        };
        self.phase_result = is_over.then_some(is_met);
        if is_over && !self.plan.has_other_clusters() {
            self.end_phase(is_met, view, now, control);
        }
    }

    pub(super) fn end_phase(
        &mut self,
        is_met: bool,
        view: &ClusterView,
        now: Instant,
        control: &mut dyn Control,
    ) {
        self.phase_result = None;
        let mut is_met = is_met;
        if let Some(start) = self.settle_start() {
            let is_stuck =
                now >= self.settle_deadline(start).min(self.last_activity(start) + PROGRESS_WINDOW);
            self.ending.settle = if is_met {
                SettleEnd::Settled
            } else if is_stuck {
                SettleEnd::Stuck
            } else {
                SettleEnd::CutShort
            };
            // What is stuck is a result of the run.
            is_met |= is_stuck;
        }
        if let Some(record) = self.phases.last_mut() {
            record.is_met = is_met;
        }
        self.enter_phase(self.phases.len(), view, now, control);
    }

    /// Returns when the last scripted fault ended, or the phase start if that is later; `None` while one is
    /// pending.
    pub(super) fn faults_over_since(&self, phase_start: Instant) -> Option<Instant> {
        let faults = self.plan.faults.iter().enumerate();
        let mut scripted = faults.filter(|(_, fault)| !fault.is_chaos);
        let is_held = |index| {
            self.expiries.iter().any(|(_, fault, _)| *fault == index)
                || self.rolling.iter().any(|rolling| rolling.fault == index)
                || self.migration.is_pending(index)
        };
        let is_over = |index: usize| self.triggers[index].is_over && !self.operator.pending.contains(&index);
        let all_over = scripted.all(|(index, _)| is_over(index) && !is_held(index));
        if !all_over {
            return None;
        }
        Some(self.last_resolved.map_or(phase_start, |at| at.max(phase_start)))
    }

    pub(super) fn end_run(&mut self, view: &ClusterView, control: &mut dyn Control) {
        self.report_pending_at_end(view, control.now());
        self.ending.is_ended = true;
        control.end_run();
    }
}

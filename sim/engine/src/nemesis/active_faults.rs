//! The active fault effects, and how to undo them.

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::io::Input;
use broker::time::Instant;
use plan::trace::WorldEvent;
use plan::{HostId, Plan};

use crate::world::{Control, EffectId, HostState};

/// The action that undoes one effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Undo {
    /// Boot a machine that was crashed.
    Start(HostId),
    /// Boot a machine that was told to shut down, as soon as it has.
    StartWhenDown(HostId),
    /// Boot a machine if it has halted on its own.
    StartIfHalted(HostId),
    /// Resume a paused machine.
    Resume(HostId),
    /// Remove a network partition or another lasting effect.
    Heal(EffectId),
}

#[derive(Debug, Clone)]
struct ActiveEffect {
    fault: String,
    n: u32,
    undo: Vec<Undo>,
    /// Running machines that this effect isolates from the cluster.
    isolated: Vec<HostId>,
}

impl ActiveEffect {
    /// Returns the machines that this effect has crashed or shut down.
    fn stopped(&self) -> impl Iterator<Item = HostId> {
        self.undo.iter().filter_map(|undo| match undo {
            Undo::Start(host) | Undo::StartWhenDown(host) => Some(*host),
            _ => None,
        })
    }
}

/// All active fault effects, in the order of injection.
#[derive(Debug, Clone, Default)]
pub struct ActiveFaults {
    active_effects: Vec<ActiveEffect>,
    healed: Vec<(String, u32)>,
    /// The ids of the faults that no heal undoes.
    permanent: VecSet<String>,
    /// Failed machines that are restarted by their restart policy, and not when faults are undone.
    supervised: VecSet<HostId>,
    /// Standby machines that have never run or were replaced, and stay down until a fault starts them.
    standby: Vec<HostId>,
    /// The controllers of a migration that are not provisioned, and hosts that are foreign or retired. No fault starts
    /// them.
    absent: VecSet<HostId>,
    /// Machines that are shutting down and will be restarted once they are down.
    pending_restarts: Vec<HostId>,
    /// The logs to delete from the disks of these machines before they are started.
    stray_logs: VecMap<HostId, Vec<TopicPartition>>,
    /// The machines that a fault has told to shut down and that have not exited yet, with the time of the request.
    pub(super) stopping: VecMap<HostId, Instant>,
    /// Running brokers that the operator unregisters, each with the fault and firing responsible.
    brokers_to_restart: VecMap<HostId, (String, u32)>,
    /// When unregistered brokers were last restarted. The view does not reflect the restart at that instant.
    restarted_at: Option<Instant>,
}

impl ActiveFaults {
    /// Creates a state without active faults, in which the plan's standby machines are down.
    pub(super) fn new(plan: &Plan) -> ActiveFaults {
        let foreign = plan.hosts().map(|(host, _)| host).filter(|host| plan.is_foreign(*host));
        let absent = plan
            .migration_controllers()
            .into_iter()
            .chain(foreign)
            .chain(plan.multi_cluster.moved_clients.clone())
            .collect();
        ActiveFaults { standby: plan.standby.clone(), absent, ..ActiveFaults::default() }
    }

    /// Returns whether the machine is still in standby, or not provisioned. Healing does not start it.
    pub(super) fn is_standby(&self, host: HostId) -> bool {
        self.standby.contains(&host) || self.is_absent(host)
    }

    /// Returns whether the machine is a controller that is not provisioned.
    pub(super) fn is_absent(&self, host: HostId) -> bool {
        self.absent.contains(&host)
    }

    /// Lets faults and heals start a controller from now on.
    pub(super) fn provision(&mut self, host: HostId) {
        self.absent.remove(&host);
    }

    /// Keeps a controller down until it is provisioned again, and ends the faults that have stopped it.
    pub(super) fn deprovision(&mut self, host: HostId) {
        self.started(host);
        self.absent.insert(host);
    }

    /// Puts a machine that is being replaced in standby, so that nothing but a `restart` fault starts it again.
    pub(super) fn retire(&mut self, host: HostId) {
        self.started(host);
        self.standby.push(host);
    }

    /// Records the effects of the `n`-th firing of a fault.
    pub(super) fn add(&mut self, fault: &str, n: u32, undo: Vec<Undo>, isolated: Vec<HostId>) {
        if !undo.is_empty() {
            self.active_effects.push(ActiveEffect { fault: fault.to_owned(), n, undo, isolated });
        }
    }

    /// Records that the `n`-th firing of a fault unregisters these brokers.
    pub(super) fn record_unregistered(&mut self, fault: &str, n: u32, brokers: &[HostId]) {
        self.brokers_to_restart.extend(brokers.iter().map(|host| (*host, (fault.to_owned(), n))));
    }

    /// Records that an unregistered broker was restarted, so that it registers again.
    pub(super) fn record_restart(&mut self, broker: HostId, now: Instant) {
        self.restarted_at = Some(now);
        self.healed.extend(self.brokers_to_restart.remove(&broker));
    }

    /// Returns whether unregistered brokers were restarted at this very instant.
    pub(super) fn has_restarted_at(&self, now: Instant) -> bool {
        self.restarted_at == Some(now)
    }

    /// Undoes the active effects of the `n`-th injection of a fault. Returns whether there were any.
    pub(super) fn release(&mut self, fault: &str, n: u32, control: &mut dyn Control) -> bool {
        self.release_where(control, |effect| effect.fault == fault && effect.n == n)
    }

    /// Undoes the active effects of these faults. Returns whether there were any.
    pub(super) fn release_faults(&mut self, faults: &[String], control: &mut dyn Control) -> bool {
        self.release_where(control, |effect| faults.contains(&effect.fault))
    }

    /// Undoes all active effects. Returns whether there were any.
    pub(super) fn release_all(&mut self, control: &mut dyn Control) -> bool {
        self.release_where(control, |_| true)
    }

    fn release_where(
        &mut self,
        control: &mut dyn Control,
        mut choose: impl FnMut(&ActiveEffect) -> bool,
    ) -> bool {
        let (chosen, rest): (Vec<ActiveEffect>, Vec<ActiveEffect>) = std::mem::take(&mut self.active_effects)
            .into_iter()
            .partition(|effect| choose(effect) && !self.permanent.contains(&effect.fault));
        self.active_effects = rest;
        for effect in &chosen {
            for undo in &effect.undo {
                match undo {
                    Undo::Start(host) | Undo::StartIfHalted(host) if self.must_stay_down(*host) => false,
                    Undo::Start(host) => control.start(*host),
                    Undo::StartIfHalted(host) => {
                        let others = [Undo::Start, Undo::StartWhenDown, Undo::StartIfHalted];
                        !self.is_standby(*host)
                            && !others.iter().any(|undo| self.has_undo(undo(*host)))
                            && control.start(*host)
                    }
                    Undo::StartWhenDown(host) => self.start_when_down(*host, control),
                    // Another fault may still keep the machine paused.
                    Undo::Resume(host) => !self.has_undo(Undo::Resume(*host)) && control.resume(*host),
                    Undo::Heal(id) => control.heal(*id),
                };
            }
            self.healed.push((effect.fault.clone(), effect.n));
        }
        !chosen.is_empty()
    }

    fn has_undo(&self, undo: Undo) -> bool {
        self.active_effects.iter().any(|effect| effect.undo.contains(&undo))
    }

    /// Tells a machine to shut down.
    pub(super) fn shut_down(&mut self, host: HostId, control: &mut dyn Control) {
        if control.state(host) != HostState::Down {
            self.stopping.entry(host).or_insert(control.now());
        }
        control.deliver(host, Input::ShutdownRequested);
    }

    /// Starts a machine now if it is down, otherwise as soon as it is.
    pub(super) fn start_when_down(&mut self, host: HostId, control: &mut dyn Control) -> bool {
        if self.must_stay_down(host) {
            return false;
        }
        let is_down = control.state(host) == HostState::Down;
        if !is_down && !self.pending_restarts.contains(&host) {
            self.pending_restarts.push(host);
        }
        is_down && control.start(host)
    }

    /// Makes sure that a machine whose restart is interrupted comes back, unless a fault keeps it down.
    pub(super) fn finish_restart(&mut self, host: HostId, control: &mut dyn Control) {
        let is_stopped = control.state(host) == HostState::Down || self.stopping.contains_key(&host);
        if is_stopped && !self.keeps_down(host) {
            self.start_when_down(host, control);
        }
    }

    /// Lets a machine that is shutting down stay down.
    pub(super) fn cancel_pending_restart(&mut self, host: HostId) {
        self.pending_restarts.retain(|pending| *pending != host);
        self.stray_logs.remove(&host);
    }

    /// Shuts a running broker down, unless it is stopping already, and starts it again without these logs.
    pub(super) fn restart_without(
        &mut self,
        host: HostId,
        logs: Vec<TopicPartition>,
        control: &mut dyn Control,
    ) {
        if !self.stopping.contains_key(&host) {
            self.shut_down(host, control);
            self.start_when_down(host, control);
            self.stray_logs.insert(host, logs);
        }
    }

    /// Starts the machines that were shutting down and are now down. Returns whether any has started.
    pub(super) fn start_pending(&mut self, control: &mut dyn Control) -> bool {
        let pending = self.pending_restarts.len();
        self.pending_restarts.retain(|host| {
            if control.state(*host) != HostState::Down {
                return true;
            }
            for log in self.stray_logs.remove(host).iter().flatten() {
                control.delete_log(*host, log);
            }
            !control.start(*host)
        });
        self.pending_restarts.len() < pending
    }

    /// Returns whether a machine is waiting to be restarted after its shutdown.
    pub(super) fn has_pending_restart(&self) -> bool {
        !self.pending_restarts.is_empty()
    }

    /// Records that a machine was started by other means, so that no fault keeps it down any more.
    pub(super) fn started(&mut self, host: HostId) {
        self.supervised.remove(&host);
        self.standby.retain(|standby| *standby != host);
        self.cancel_pending_restart(host);
        for effect in &mut self.active_effects {
            effect.undo.retain(|undo| ![Undo::Start(host), Undo::StartWhenDown(host)].contains(undo));
            if effect.undo.is_empty() {
                self.healed.push((effect.fault.clone(), effect.n));
            }
        }
        self.active_effects.retain(|effect| !effect.undo.is_empty());
    }

    /// Takes the events for the faults healed since the last call.
    pub(super) fn take_healed(&mut self) -> Vec<WorldEvent> {
        let healed = std::mem::take(&mut self.healed);
        healed.into_iter().map(|(id, n)| WorldEvent::FaultHealed { id, n }).collect()
    }

    /// Returns whether this machine is down, paused or isolated.
    pub(super) fn is_impaired(&self, host: HostId, control: &dyn Control) -> bool {
        (control.state(host) != HostState::Up && !self.is_standby(host))
            || self.active_effects.iter().any(|effect| effect.isolated.contains(&host))
    }
}

// Permanent faults, and machines that no heal may start.
impl ActiveFaults {
    /// Marks a fault that has fired as permanent, so that it is never undone.
    pub(super) fn make_permanent(&mut self, fault: &str) {
        self.permanent.insert(fault.to_owned());
        let stopped: Vec<HostId> = self.stopped_by(fault).collect();
        self.pending_restarts.retain(|host| !stopped.contains(host));
    }

    /// Records that a machine's restart policy decides when it starts again.
    pub(super) fn leave_to_supervisor(&mut self, host: HostId) {
        self.supervised.insert(host);
        // A pause ends with its process.
        for effect in &mut self.active_effects {
            effect.undo.retain(|undo| *undo != Undo::Resume(host));
        }
    }

    pub(super) fn is_active(&self, fault: &str) -> bool {
        self.active_effects.iter().any(|effect| effect.fault == fault)
    }

    /// Returns the machines that this fault keeps down.
    pub(super) fn stopped_by(&self, fault: &str) -> impl Iterator<Item = HostId> {
        let effects = self.active_effects.iter().filter(move |effect| effect.fault == fault);
        effects.flat_map(ActiveEffect::stopped).filter(|host| !self.supervised.contains(host))
    }

    fn permanent_effects(&self) -> impl Iterator<Item = &ActiveEffect> {
        self.active_effects.iter().filter(|effect| self.permanent.contains(&effect.fault))
    }

    /// Returns whether this undo action must be skipped because it would undo a permanent fault.
    pub(super) fn is_withheld(&self, undo: Undo) -> bool {
        self.permanent_effects().any(|effect| effect.undo.contains(&undo))
    }

    pub(super) fn is_stopped_permanently(&self, host: HostId) -> bool {
        self.is_withheld(Undo::Start(host))
            || self.is_withheld(Undo::StartWhenDown(host))
            || self.is_absent(host)
    }

    /// Returns whether healing another fault must not start this machine.
    pub(super) fn must_stay_down(&self, host: HostId) -> bool {
        self.supervised.contains(&host) || self.is_stopped_permanently(host)
    }

    /// Returns whether a fault or a restart policy decides when this machine starts again.
    pub(super) fn keeps_down(&self, host: HostId) -> bool {
        self.must_stay_down(host)
            || self.active_effects.iter().any(|effect| effect.stopped().any(|stopped| stopped == host))
    }

    /// Returns the machines that permanent faults keep down, paused or isolated. The pause of a process for which
    /// `has_probe` holds is not permanent, because its liveness probe kills it.
    pub(super) fn permanently_impaired(
        &self,
        has_probe: impl Fn(HostId) -> bool,
        control: &dyn Control,
    ) -> Vec<HostId> {
        let mut hosts = Vec::new();
        for effect in self.permanent_effects() {
            for undo in &effect.undo {
                match *undo {
                    Undo::Heal(_) => hosts.extend(&effect.isolated),
                    Undo::Resume(host) if has_probe(host) => {}
                    Undo::Start(host)
                    | Undo::StartWhenDown(host)
                    | Undo::StartIfHalted(host)
                    | Undo::Resume(host) => {
                        if !control.state(host).is_running() {
                            hosts.push(host);
                        }
                    }
                }
            }
        }
        hosts
    }
}

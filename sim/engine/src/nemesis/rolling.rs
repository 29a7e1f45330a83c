//! A rolling restart: one machine at a time, each only after the previous one is back in service.

use std::collections::VecDeque;

use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::trace::CrashMode;
use scenarios::model::{Micros, RollingMode};

use super::ClusterView;
use super::active_faults::ActiveFaults;
use super::update::RollingUpdate;
use super::upgrade::Upgrade;
use crate::world::{Control, HostState};

/// The state of the machine that is being restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Told to stop, and not down yet.
    Stopping,
    /// Down until this time.
    Down(Instant),
    /// Started at this time; back in service once it is registered and unfenced.
    Starting(Instant),
    /// Back in service; the next machine is restarted at this time.
    InService(Instant),
}

/// A rolling restart in progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RollingRestart {
    /// Index of the fault in the plan.
    pub fault: usize,
    /// Which injection of the fault started this rolling restart: 1 for the first.
    pub n: u32,
    mode: RollingMode,
    gap: Duration,
    down: Duration,
    await_ready: bool,
    await_min_isr: bool,
    remaining: VecDeque<HostId>,
    current: Option<(HostId, Stage)>,
    update: Option<RollingUpdate>,
    upgrade: Option<Upgrade>,
}

/// The parameters of a rolling restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RollingParams {
    pub mode: RollingMode,
    pub gap: Duration,
    pub down: Duration,
    /// Whether `gap` begins only when the machine [is ready](ClusterView::is_ready).
    pub await_ready: bool,
    /// Whether a broker stops only when no partition [needs it](ClusterView::partition_needing).
    pub await_min_isr: bool,
    /// The steps that replace the machines, if they are not restarted.
    pub update: Option<RollingUpdate>,
    /// What an upgrade does in addition.
    pub upgrade: Option<Upgrade>,
}

impl RollingParams {
    /// Returns the parameters of a restart in place.
    pub fn new(mode: RollingMode, gap: Micros, down: Micros, await_ready: bool) -> Self {
        RollingParams {
            mode,
            gap: Duration::from_micros(gap.0),
            down: Duration::from_micros(down.0),
            await_ready,
            await_min_isr: false,
            update: None,
            upgrade: None,
        }
    }
}

/// Stops a machine in this way.
pub(super) fn stop(
    host: HostId,
    mode: RollingMode,
    active_faults: &mut ActiveFaults,
    control: &mut dyn Control,
) {
    match mode {
        RollingMode::Shutdown | RollingMode::Wipe => active_faults.shut_down(host, control),
        RollingMode::Process => _ = control.crash(host, CrashMode::Process),
        RollingMode::Power => _ = control.crash(host, CrashMode::Power),
    }
}

impl RollingRestart {
    /// Creates a rolling restart that has not stopped any machine yet.
    pub fn new(fault: usize, n: u32, params: &RollingParams, hosts: &[HostId]) -> RollingRestart {
        let RollingParams { mode, gap, down, await_ready, await_min_isr, update, upgrade } = params.clone();
        RollingRestart {
            fault,
            n,
            mode,
            gap,
            down,
            await_ready,
            await_min_isr,
            remaining: if update.is_none() { hosts.iter().copied().collect() } else { Default::default() },
            update,
            upgrade,
            current: None,
        }
    }

    /// Performs the actions that are due. Returns whether all machines have been restarted.
    pub fn step(
        &mut self,
        view: &ClusterView,
        now: Instant,
        active_faults: &mut ActiveFaults,
        control: &mut dyn Control,
    ) -> bool {
        if let Some(update) = &mut self.update {
            return update.step(self.mode, view, active_faults, control);
        }
        loop {
            let Some((host, stage)) = self.current else {
                let Some(&host) = self.remaining.front() else { return true };
                if self.blocking_partition(view).is_some() {
                    return false;
                }
                if self
                    .upgrade
                    .as_mut()
                    .is_some_and(|upgrade| !upgrade.try_install(host, view, active_faults, control))
                {
                    return false;
                }
                self.remaining.pop_front();
                stop(host, self.mode, active_faults, control);
                self.current = Some((host, Stage::Stopping));
                continue;
            };
            let next = match stage {
                Stage::Stopping if control.state(host) == HostState::Down => {
                    if self.mode == RollingMode::Wipe {
                        control.crash(host, CrashMode::Wipe);
                    }
                    Stage::Down(now + self.down)
                }
                Stage::Stopping => {
                    // If the end of another fault started the machine as it stops, it would never be seen down.
                    active_faults.cancel_pending_restart(host);
                    return false;
                }
                Stage::Down(until) if now >= until => {
                    control.start(host);
                    Stage::Starting(now)
                }
                Stage::Starting(_) if self.await_ready && !view.is_ready(host) => return false,
                // The view learns of the start only after this instant.
                Stage::Starting(since) if now > since && view.is_in_service(host) => {
                    Stage::InService(now + self.gap)
                }
                Stage::InService(until) if now >= until => {
                    self.current = None;
                    continue;
                }
                _ => return false,
            };
            self.current = Some((host, next));
        }
    }

    /// Returns the machines that have not been started again yet.
    pub fn unfinished(&self) -> impl Iterator<Item = HostId> {
        let current = self.current.filter(|(_, stage)| matches!(stage, Stage::Stopping | Stage::Down(_)));
        let replaced = self.update.iter().flat_map(RollingUpdate::unfinished);
        current.map(|(host, _)| host).into_iter().chain(self.remaining.iter().copied()).chain(replaced)
    }

    /// Returns the machine that must become ready before the restart continues.
    pub fn awaited(&self) -> Option<HostId> {
        match self.current {
            Some((host, Stage::Starting(_))) if self.await_ready => Some(host),
            None if let Some(upgrade) = &self.upgrade => upgrade.awaited,
            _ => self.update.as_ref()?.awaited(),
        }
    }

    /// Returns the partition for which `await_min_isr` keeps the next broker running.
    pub fn blocking_partition<'a>(&self, view: &'a ClusterView) -> Option<&'a TopicPartition> {
        if !self.await_min_isr || self.current.is_some() {
            return None;
        }
        view.partition_needing(*self.remaining.front()?)
    }

    /// Leaves out the machines that a permanent fault has stopped.
    pub fn skip_removed(&mut self, active_faults: &ActiveFaults) {
        self.remaining.retain(|host| !active_faults.is_stopped_permanently(*host));
        self.current.take_if(|(host, _)| active_faults.is_stopped_permanently(*host));
    }

    /// Returns the next time at which an action is due.
    pub fn wake(&self) -> Option<Instant> {
        if let Some(update) = &self.update {
            return update.wake();
        }
        match self.current?.1 {
            Stage::Stopping => None,
            Stage::Down(at) | Stage::InService(at) => Some(at),
            Stage::Starting(since) => Some(since + Duration::from_micros(1)),
        }
    }

    /// Cancels the restart: a machine that is down or stopping is started again, and the rest are left
    /// running.
    pub fn cancel(self, active_faults: &mut ActiveFaults, control: &mut dyn Control) {
        if let Some((host, Stage::Stopping | Stage::Down(_))) = self.current {
            active_faults.start_when_down(host, control);
        }
    }
}

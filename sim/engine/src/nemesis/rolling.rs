//! A rolling restart: one machine at a time, each only after the previous one is back in service.

use std::collections::VecDeque;

use broker::io::Input;
use broker::time::{Duration, Instant};
use scenarios::model::RollingMode;

use super::ClusterView;
use super::active_faults::ActiveFaults;
use crate::plan::HostId;
use crate::trace::CrashMode;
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
    remaining: VecDeque<HostId>,
    current: Option<(HostId, Stage)>,
}

/// The parameters of a rolling restart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RollingParams {
    pub mode: RollingMode,
    pub gap: Duration,
    pub down: Duration,
}

impl RollingRestart {
    /// Creates a rolling restart that has not stopped any machine yet.
    pub fn new(fault: usize, n: u32, params: &RollingParams, hosts: &[HostId]) -> RollingRestart {
        let RollingParams { mode, gap, down } = *params;
        RollingRestart {
            fault,
            n,
            mode,
            gap,
            down,
            remaining: hosts.iter().copied().collect(),
            current: None,
        }
    }

    /// Performs the actions that are due. Returns whether all machines have been restarted.
    pub fn step(&mut self, view: &ClusterView, now: Instant, control: &mut dyn Control) -> bool {
        loop {
            let Some((host, stage)) = self.current else {
                let Some(host) = self.remaining.pop_front() else { return true };
                self.stop(host, control);
                self.current = Some((host, Stage::Stopping));
                continue;
            };
            let next = match stage {
                Stage::Stopping if control.state(host) == HostState::Down => Stage::Down(now + self.down),
                Stage::Down(until) if now >= until => {
                    control.start(host);
                    Stage::Starting(now)
                }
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

    fn stop(&self, host: HostId, control: &mut dyn Control) {
        match self.mode {
            RollingMode::Shutdown => control.deliver(host, Input::ShutdownRequested),
            RollingMode::Process => {
                control.crash(host, CrashMode::Process);
            }
            RollingMode::Power => {
                control.crash(host, CrashMode::Power);
            }
        }
    }

    /// Returns the next time at which an action is due.
    pub fn wake(&self) -> Option<Instant> {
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

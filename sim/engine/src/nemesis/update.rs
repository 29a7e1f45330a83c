//! A rolling update: the members of one `[[group]]` table replace other members of their group, one at a time.
//!
//! Like a Kubernetes Deployment without a readiness probe, it continues even if new members fail, unless it has
//! `await_ready`.

use std::collections::VecDeque;

use broker::time::{Duration, Instant};
use plan::HostId;
use scenarios::model::{RollingMode, Target};

use super::ClusterView;
use super::active_faults::ActiveFaults;
use super::injection::{Injection, InjectionOutcome};
use super::rolling::{RollingParams, stop};
use crate::world::{Control, HostState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Start(HostId),
    Stop(HostId),
    AwaitExit(HostId),
    AwaitReady(HostId),
    Wait(Duration),
    WaitUntil(Instant),
}

/// The remaining steps of a rolling update.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RollingUpdate(VecDeque<Step>);

/// Begins to replace the targets with the members of the table `name`. Targets outside its group are left alone.
pub(super) fn begin(
    injection: &mut Injection<'_>,
    target: &Target,
    name: &str,
    surge: bool,
    mut params: RollingParams,
) -> InjectionOutcome {
    let plan = injection.plan;
    let new = plan.clients_of_table(name);
    let group = |host: &HostId| plan.group_of(*host);
    let mut old = injection.resolve(target);
    old.retain(|host| {
        new.first().map(group) == Some(group(host))
            && !new.contains(host)
            && !injection.active_faults.is_standby(*host)
    });
    if old.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let gap = Some(Step::Wait(params.gap));
    let down = Some(Step::Wait(params.down));
    let steps = (0..old.len().max(new.len())).flat_map(|n| {
        let stop = old.get(n).copied().map(Step::Stop);
        let start = new.get(n).copied().map(Step::Start);
        let ready = if params.await_ready { new.get(n).copied().map(Step::AwaitReady) } else { None };
        if surge { [start, ready, gap, stop, None] } else { [stop, down, start, ready, gap] }
    });
    params.update = Some(RollingUpdate(steps.flatten().collect()));
    let what = format!("rolling update of {} to {name}", injection.names(&old));
    InjectionOutcome::RollingRestartStarted { targets: old, what, params }
}

impl RollingUpdate {
    /// Performs the steps that are due. Returns whether the update is complete.
    pub fn step(
        &mut self,
        mode: RollingMode,
        view: &ClusterView,
        active_faults: &mut ActiveFaults,
        control: &mut dyn Control,
    ) -> bool {
        while let Some(step) = self.0.front_mut() {
            match *step {
                Step::Start(host) => {
                    active_faults.started(host);
                    control.start(host);
                    self.0.pop_front();
                }
                Step::Stop(host) => {
                    active_faults.retire(host);
                    stop(host, mode, active_faults, control);
                    *step = Step::AwaitExit(host);
                }
                Step::Wait(time) => *step = Step::WaitUntil(control.now() + time),
                Step::AwaitExit(host) if control.state(host) != HostState::Down => return false,
                Step::WaitUntil(at) if control.now() < at => return false,
                Step::AwaitReady(host) if !view.is_ready(host) => return false,
                Step::AwaitExit(_) | Step::AwaitReady(_) | Step::WaitUntil(_) => _ = self.0.pop_front(),
            }
        }
        true
    }

    /// Returns the members that have not been stopped or started yet.
    pub fn unfinished(&self) -> impl Iterator<Item = HostId> {
        self.0.iter().filter_map(|step| match step {
            Step::Start(host) | Step::Stop(host) => Some(*host),
            _ => None,
        })
    }

    /// Returns the new member that must join its group before the update continues.
    pub fn awaited(&self) -> Option<HostId> {
        if let Some(Step::AwaitReady(host)) = self.0.front() { Some(*host) } else { None }
    }

    /// Returns the next time at which a step is due.
    pub fn wake(&self) -> Option<Instant> {
        if let Some(Step::WaitUntil(at)) = self.0.front() { Some(*at) } else { None }
    }
}

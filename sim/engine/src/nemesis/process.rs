//! Faults of processes: crash, restart, shutdown, rolling restart, pause.

use scenarios::model::{CrashMode, RollingMode, Target};

use super::active_faults::Undo;
use super::injection::{Injection, InjectionOutcome};
use super::rolling::RollingParams;
use crate::world::HostState;

/// Crashes the targets that are running or paused.
pub(super) fn crash(injection: &mut Injection<'_>, target: &Target, mode: CrashMode) -> InjectionOutcome {
    let victims = injection.resolve(target);
    if victims.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let is_wipe = mode == CrashMode::Wipe;
    let is_lossy = mode != CrashMode::Process;
    if !injection.is_allowed(&victims)
        || !injection.may_crash(&victims, is_lossy)
        || (is_wipe && !injection.may_lose_disks(&victims))
    {
        return InjectionOutcome::Skipped;
    }
    let label = match mode {
        CrashMode::Process => "process crash of",
        CrashMode::Power => "power loss of",
        CrashMode::Wipe => "new, empty disk for",
    };
    let down: Vec<_> = victims.into_iter().filter(|host| injection.control.crash(*host, mode)).collect();
    if down.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    let what = format!("{label} {}", injection.names(&down));
    let undo = down.iter().map(|host| Undo::Start(*host)).collect();
    InjectionOutcome::Applied { targets: down, what, undo, isolated: Vec::new() }
}

/// Boots the targets that are down.
pub(super) fn restart(injection: &mut Injection<'_>, target: &Target) -> InjectionOutcome {
    let mut targets = injection.resolve(target);
    targets.retain(|host| !injection.active_faults.is_absent(*host));
    if targets.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let up: Vec<_> = targets.into_iter().filter(|host| injection.control.start(*host)).collect();
    if up.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    for host in &up {
        injection.active_faults.started(*host);
    }
    let what = format!("restart of {}", injection.names(&up));
    InjectionOutcome::Applied { targets: up, what, undo: Vec::new(), isolated: Vec::new() }
}

/// Requests a controlled shutdown of the running targets. A paused machine is skipped, unless it has a grace
/// period.
pub(super) fn shutdown(injection: &mut Injection<'_>, target: &Target) -> InjectionOutcome {
    let victims = injection.resolve(target);
    if victims.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    if !injection.is_allowed(&victims) {
        return InjectionOutcome::Skipped;
    }
    let can_stop = |host: &_| match injection.control.state(*host) {
        HostState::Paused => {
            injection.plan.restart_policy(*host).is_some_and(|policy| policy.grace_period.is_some())
        }
        other => other.is_running(),
    };
    let stopping: Vec<_> = victims.into_iter().filter(can_stop).collect();
    if stopping.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    for host in &stopping {
        injection.active_faults.shut_down(*host, injection.control);
    }
    let what = format!("controlled shutdown of {}", injection.names(&stopping));
    let undo = stopping.iter().map(|host| Undo::StartWhenDown(*host)).collect();
    InjectionOutcome::Applied { targets: stopping.clone(), what, undo, isolated: stopping }
}

/// Restarts the targets that run, one after another.
pub(super) fn rolling_restart(
    injection: &mut Injection<'_>,
    target: &Target,
    params: RollingParams,
) -> InjectionOutcome {
    let mut targets = injection.resolve(target);
    if targets.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    targets.retain(|host| injection.control.state(*host).is_running());
    if targets.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    let label = match params.mode {
        RollingMode::Shutdown => "controlled",
        RollingMode::Process => "process crashes",
        RollingMode::Power => "power losses",
        RollingMode::Wipe => "controlled, each with a new, empty disk",
    };
    let what = format!("rolling restart of {} ({label})", injection.names(&targets));

    InjectionOutcome::RollingRestartStarted { targets, what, params }
}

/// Pauses the running targets.
pub(super) fn pause(injection: &mut Injection<'_>, target: &Target) -> InjectionOutcome {
    let victims = injection.resolve(target);
    if victims.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    if !injection.is_allowed(&victims) {
        return InjectionOutcome::Skipped;
    }
    let is_up = |host: &_| injection.control.state(*host).is_running();
    let up: Vec<_> = victims.into_iter().filter(is_up).collect();
    let paused: Vec<_> = up.into_iter().filter(|host| injection.control.pause(*host)).collect();
    if paused.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    let what = format!("pause of {}", injection.names(&paused));
    let undo = paused.iter().map(|host| Undo::Resume(*host)).collect();
    InjectionOutcome::Applied { targets: paused, what, undo, isolated: Vec::new() }
}

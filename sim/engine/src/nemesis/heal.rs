//! Undoes the faults that are still active.

use plan::Plan;
use plan::trace::CrashMode;
use scenarios::model::Heal;

use super::ClusterView;
use super::active_faults::{ActiveFaults, Undo};
use super::injection::{Injection, InjectionOutcome};
use crate::world::{Control, HostState};

/// Executes the `heal` action.
pub(super) fn heal(injection: &mut Injection<'_>, heal: &Heal) -> InjectionOutcome {
    let has_changed = undo(heal, injection.plan, injection.view, injection.active_faults, injection.control);
    let what = match heal {
        Heal::All => "everything healed".to_owned(),
        Heal::Faults(ids) => format!("healed {}", ids.join(", ")),
    };
    if has_changed {
        InjectionOutcome::Applied { targets: Vec::new(), what, undo: Vec::new(), isolated: Vec::new() }
    } else {
        InjectionOutcome::NoEffect
    }
}

/// Undoes active faults. With `All`, also starts or resumes machines that are down or paused for any reason
/// other than a permanent fault or a restart policy. Returns whether there was anything to undo.
pub(super) fn undo(
    heal: &Heal,
    plan: &Plan,
    view: &ClusterView,
    active_faults: &mut ActiveFaults,
    control: &mut dyn Control,
) -> bool {
    match heal {
        Heal::Faults(ids) => active_faults.release_faults(ids, control),
        Heal::All => {
            let mut has_changed =
                active_faults.release_all(control) | restart_unregistered(view, active_faults, control);
            for (host, _) in plan.hosts().filter(|(host, _)| !active_faults.is_standby(*host)) {
                has_changed |= match control.state(host) {
                    HostState::Down => {
                        !active_faults.must_stay_down(host)
                            && !view.has_finished(host)
                            && !active_faults.is_withheld(Undo::StartIfHalted(host))
                            && control.start(host)
                    }
                    HostState::Paused => {
                        !active_faults.is_withheld(Undo::Resume(host)) && control.resume(host)
                    }
                    HostState::Up | HostState::Starting => false,
                };
            }
            has_changed
        }
    }
}

/// Restarts running brokers that lost their registration or a log directory, which only a restart recovers.
/// Returns whether there were any.
pub(super) fn restart_unregistered(
    view: &ClusterView,
    active_faults: &mut ActiveFaults,
    control: &mut dyn Control,
) -> bool {
    let mut has_changed = false;
    let now = control.now();
    if active_faults.has_restarted_at(now) {
        return false;
    }
    for host in view.brokers_to_restart() {
        let is_kept =
            active_faults.must_stay_down(host) || active_faults.is_withheld(Undo::StartIfHalted(host));
        if !is_kept && control.crash(host, CrashMode::Process) && control.start(host) {
            active_faults.record_restart(host, now);
            has_changed = true;
        }
    }
    has_changed
}

/// Restarts each running broker that refuses a partition because of a stray log, and deletes that log while it is down.
pub(super) fn delete_stray_logs(
    plan: &Plan,
    view: &ClusterView,
    active_faults: &mut ActiveFaults,
    control: &mut dyn Control,
) {
    for (host, _) in plan.hosts() {
        let logs: Vec<_> = view.stray_logs(host).cloned().collect();
        if !logs.is_empty() && control.state(host) == HostState::Up && !active_faults.must_stay_down(host) {
            active_faults.restart_without(host, logs, control);
        }
    }
}

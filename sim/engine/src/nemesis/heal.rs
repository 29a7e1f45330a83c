//! Undoes the faults that are still active.

use scenarios::model::Heal;

use super::ClusterView;
use super::held::Held;
use super::injection::{Injection, InjectionOutcome};
use crate::plan::Plan;
use crate::trace::CrashMode;
use crate::world::{Control, HostState};

/// Executes the `heal` action.
pub(super) fn heal(injection: &mut Injection<'_>, heal: &Heal) -> InjectionOutcome {
    let did = undo(heal, injection.plan, injection.view, injection.held, injection.control);
    let what = match heal {
        Heal::All => "everything healed".to_owned(),
        Heal::Faults(ids) => format!("healed {}", ids.join(", ")),
    };
    match did {
        true => {
            InjectionOutcome::Applied { targets: Vec::new(), what, undo: Vec::new(), isolated: Vec::new() }
        }
        false => InjectionOutcome::NoEffect,
    }
}

/// Undoes active faults. With `All`, also starts or resumes machines that are down or paused for any reason.
/// Returns whether there was anything to undo.
pub(super) fn undo(
    heal: &Heal,
    plan: &Plan,
    view: &ClusterView,
    held: &mut Held,
    control: &mut dyn Control,
) -> bool {
    match heal {
        Heal::Faults(ids) => held.release_faults(ids, control),
        Heal::All => {
            let mut did = held.release_all(control) | restart_unregistered(view, held, control);
            for (host, _) in plan.hosts().filter(|(host, _)| !held.is_idle(*host)) {
                did |= match control.state(host) {
                    HostState::Down => control.start(host),
                    HostState::Paused => control.resume(host),
                    HostState::Up | HostState::Starting => false,
                };
            }
            did
        }
    }
}

/// Restarts running brokers that lost their registration or a log directory, which only a restart recovers.
/// Returns whether there were any.
pub(super) fn restart_unregistered(view: &ClusterView, held: &mut Held, control: &mut dyn Control) -> bool {
    let (mut did, now) = (false, control.now());
    if held.brings_back(now) {
        return false;
    }
    for host in view.brokers_to_restart() {
        if control.crash(host, CrashMode::Process) && control.start(host) {
            held.bring_back(host, now);
            did = true;
        }
    }
    did
}

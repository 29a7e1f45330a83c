//! Undoes the faults that are still active.

use scenarios::model::Heal;

use super::ClusterView;
use super::held::Held;
use super::strike::{Strike, Struck};
use crate::plan::Plan;
use crate::trace::CrashMode;
use crate::world::{Control, HostState};

/// Executes the `heal` action.
pub(super) fn heal(strike: &mut Strike<'_>, heal: &Heal) -> Struck {
    let did = undo(heal, strike.plan, strike.view, strike.held, strike.control);
    let what = match heal {
        Heal::All => "everything healed".to_owned(),
        Heal::Faults(ids) => format!("healed {}", ids.join(", ")),
    };
    match did {
        true => Struck::Did { targets: Vec::new(), what, undo: Vec::new(), isolated: Vec::new() },
        false => Struck::NoEffect,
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
            let mut did = held.release_all(control) | restart_outcasts(view, held, control);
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
pub(super) fn restart_outcasts(view: &ClusterView, held: &mut Held, control: &mut dyn Control) -> bool {
    let (mut did, now) = (false, control.now());
    if held.brings_back(now) {
        return false;
    }
    for host in view.outcasts() {
        if control.crash(host, CrashMode::Process) && control.start(host) {
            held.bring_back(host, now);
            did = true;
        }
    }
    did
}

//! Faults of disks and clocks.

use broker::config::BrokerConfig;
use broker::log::LogDir;
use scenarios::model::{ClockFault, DiskFault, DiskMode, Micros};

use super::held::Undo;
use super::strike::{Strike, Struck};
use crate::plan::{HostId, Plan};
use crate::world::DiskTrouble;

/// The default delay that a slow disk adds to a sync.
const DELAY: Micros = Micros(500_000);

/// Injects a disk fault on those targets that are nodes.
pub(super) fn disk(strike: &mut Strike<'_>, fault: &DiskFault) -> Struck {
    let mut targets = strike.resolve(&fault.target);
    let plan = strike.plan;
    let dir = |host: &HostId| log_dir(plan, *host, fault.dir.as_ref()?);
    targets.retain(|host| plan.node_id(*host).is_some() && fault.dir.is_some() == dir(host).is_some());
    if targets.is_empty() {
        return Struck::NoTarget;
    }
    let (ends_node, is_damage) =
        (matches!(fault.mode, DiskMode::Full | DiskMode::Error), fault.mode.is_damage());
    if !strike.is_allowed(&targets)
        || (ends_node || is_damage) && !strike.may_crash(&targets, is_damage)
        || fault.mode == DiskMode::Wipe && !strike.may_lose_disks(&targets)
    {
        return Struck::Skipped;
    }
    let (trouble, words) = trouble(fault);
    let mut undo = Vec::new();
    match trouble {
        Some(trouble) => {
            undo.extend(
                targets.iter().map(|host| Undo::Heal(strike.control.trouble_disk(*host, dir(host), trouble))),
            );
            undo.extend(targets.iter().filter(|_| ends_node).map(|host| Undo::Revive(*host)));
        }
        None => {
            targets.retain(|host| strike.control.damage_disk(*host, dir(host), fault.mode));
            undo.extend(targets.iter().map(|host| Undo::Start(*host)));
        }
    }
    if targets.is_empty() {
        return Struck::NoEffect;
    }
    let isolated = if ends_node || fault.mode == DiskMode::Stall { targets.clone() } else { Vec::new() };
    let part = fault.dir.as_ref().map_or(String::new(), |path| format!("{path} of "));
    Struck::Did { what: format!("{words} {part}{}", strike.names(&targets)), targets, undo, isolated }
}

/// Returns the lasting effect of a disk fault, if it has one, and its description.
fn trouble(fault: &DiskFault) -> (Option<DiskTrouble>, &'static str) {
    match fault.mode {
        DiskMode::Slow => {
            (Some(DiskTrouble::Slow { delay_us: fault.delay.unwrap_or(DELAY).0 }), "slow disk of")
        }
        DiskMode::Stall => (Some(DiskTrouble::Stalled), "syncs stall on"),
        DiskMode::Full if fault.bytes.is_some() => {
            (Some(DiskTrouble::Full { bytes: fault.bytes }), "small disk for")
        }
        DiskMode::Full => (Some(DiskTrouble::Full { bytes: None }), "full disk of"),
        DiskMode::Error => (Some(DiskTrouble::Failing), "failing disk of"),
        DiskMode::Lost => (Some(DiskTrouble::Lying), "syncs do nothing on"),
        DiskMode::Torn => (None, "power loss and a torn write on"),
        DiskMode::Misdirected => (None, "power loss and a misdirected write on"),
        DiskMode::BitRot => (None, "power loss and bit rot on"),
        DiskMode::Wipe => (None, "new, empty disk for"),
    }
}

/// Returns the broker's log directory with this path.
fn log_dir(plan: &Plan, host: HostId, path: &str) -> Option<LogDir> {
    let config = BrokerConfig::from_map(&plan.hosts[host.0 as usize].config).ok()?;
    config.effective_log_dirs().iter().position(|own| own == path).map(|place| LogDir(place as u32))
}

/// Skews the clocks of the targets, whether they run or not.
pub(super) fn clock(strike: &mut Strike<'_>, fault: &ClockFault) -> Struck {
    let targets = strike.resolve(&fault.target);
    if targets.is_empty() {
        return Struck::NoTarget;
    }
    let (mut undo, speed) = (Vec::new(), fault.speed());
    for host in &targets {
        strike.control.set_date_back(*host, fault.back.unwrap_or_default().0);
        let id = strike.control.skew_clock(*host, fault.jump.unwrap_or_default().0, speed);
        undo.extend(speed.map(|_| Undo::Heal(id)));
    }
    let jumps = fault.jump.map(|jump| format!("jumps {jump} ahead"));
    let back = fault.back.map(|back| format!("is set {back} back"));
    let runs = speed.map(|speed| match speed.0 {
        0 => "stands still".to_owned(),
        milli => format!("makes {} of a second", Micros(milli * 1_000)),
    });
    let deeds: Vec<String> = jumps.into_iter().chain(back).chain(runs).collect();
    let what = format!("clock of {} {}", strike.names(&targets), deeds.join(" and "));
    Struck::Did { targets, what, undo, isolated: Vec::new() }
}

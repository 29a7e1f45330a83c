//! Faults of disks, the object store and clocks.

use broker::log::LogDir;
use broker::tiered::StoreOperation;
use plan::{HostId, Plan};
use scenarios::model::{ClockFault, DiskFault, DiskMode, Micros, Ppm, StoreCall, StoreFault};

use super::active_faults::Undo;
use super::injection::{Injection, InjectionOutcome};
use crate::world::{DiskImpairment, StoreImpairment};

/// The default delay that a slow disk adds to an operation.
const DELAY: Micros = Micros(500_000);

/// Returns whether the fault budget allows a disk fault on these targets.
fn is_within_budget(injection: &Injection<'_>, targets: &[HostId], mode: DiskMode, ends_node: bool) -> bool {
    if !injection.is_allowed(targets) {
        return false;
    }
    let stops_node = ends_node || mode.is_damage();
    if stops_node && !injection.may_crash(targets, mode.is_damage()) {
        return false;
    }
    mode != DiskMode::Wipe || injection.may_lose_disks(targets)
}

/// Injects a disk fault on those targets that are nodes or ZooKeeper servers.
pub(super) fn disk(injection: &mut Injection<'_>, fault: &DiskFault) -> InjectionOutcome {
    let mut targets = injection.resolve(&fault.target);
    let plan = injection.plan;
    let dir = |host: &HostId| log_dir(plan, *host, fault.dir.as_ref()?);
    targets.retain(|host| plan.is_server(*host) && fault.dir.is_some() == dir(host).is_some());
    if targets.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let ends_node = matches!(fault.mode, DiskMode::Full | DiskMode::Error);
    if !is_within_budget(injection, &targets, fault.mode, ends_node) {
        return InjectionOutcome::Skipped;
    }
    let (impairment, description) = impairment(fault);
    let mut undo = Vec::new();
    match impairment {
        Some(impairment) => {
            undo.extend(
                targets
                    .iter()
                    .map(|host| Undo::Heal(injection.control.impair_disk(*host, dir(host), impairment))),
            );
            if ends_node {
                undo.extend(targets.iter().map(|host| Undo::StartIfHalted(*host)));
            }
        }
        None => {
            targets.retain(|host| injection.control.damage_disk(*host, dir(host), fault.mode));
            undo.extend(targets.iter().map(|host| Undo::Start(*host)));
        }
    }
    if targets.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    let isolated = if ends_node || fault.mode == DiskMode::Stall { targets.clone() } else { Vec::new() };
    let part = fault.dir.as_ref().map_or(String::new(), |path| format!("{path} of "));
    InjectionOutcome::Applied {
        what: format!("{description} {part}{}", injection.names(&targets)),
        targets,
        undo,
        isolated,
    }
}

/// Returns the lasting effect of a disk fault, if it has one, and its description.
fn impairment(fault: &DiskFault) -> (Option<DiskImpairment>, &'static str) {
    match fault.mode {
        DiskMode::Slow | DiskMode::SlowSync => {
            let blocks_appends = fault.mode == DiskMode::Slow;
            (
                Some(DiskImpairment::Slow { delay_us: fault.delay.unwrap_or(DELAY).0, blocks_appends }),
                "slow disk of",
            )
        }
        DiskMode::Stall => (Some(DiskImpairment::Stalled), "fsync stalls on"),
        DiskMode::Full if fault.bytes.is_some() => {
            (Some(DiskImpairment::Full { bytes: fault.bytes }), "small disk for")
        }
        DiskMode::Full => (Some(DiskImpairment::Full { bytes: None }), "full disk of"),
        DiskMode::Error => (Some(DiskImpairment::Failing), "failing disk of"),
        DiskMode::Lost => (Some(DiskImpairment::IgnoresSyncs), "fsync is ignored on"),
        DiskMode::Torn => (None, "power loss and a torn write on"),
        DiskMode::Misdirected => (None, "power loss and a misdirected write on"),
        DiskMode::BitRot => (None, "power loss and bit rot on"),
        DiskMode::Wipe => (None, "new, empty disk for"),
    }
}

/// Returns the broker's log directory with this path.
fn log_dir(plan: &Plan, host: HostId, path: &str) -> Option<LogDir> {
    plan.node_id(host)?;
    let config = plan.hosts[host.0 as usize].config.typed();
    config.effective_log_dirs().iter().position(|dir| dir == path).map(|place| LogDir(place as u32))
}

/// Makes the object store fail or slow for those targets that are brokers.
pub(super) fn object_store(injection: &mut Injection<'_>, fault: &StoreFault) -> InjectionOutcome {
    let mut targets = injection.resolve(&fault.target);
    let brokers = injection.plan.brokers();
    targets.retain(|host| brokers.contains(host));
    if targets.is_empty() {
        return InjectionOutcome::NoTarget;
    } else if fault.calls.is_empty() || !injection.plan.has_tiered_storage() {
        return InjectionOutcome::NoEffect;
    }
    let mut undo = Vec::new();
    let mut names = Vec::new();
    let delay_us = fault.delay.unwrap_or_default().0;
    let error_ppm = fault.error_rate().0;
    for call in &fault.calls {
        let (operation, name) = match call {
            StoreCall::Read => (StoreOperation::Read, "reads"),
            StoreCall::Write => (StoreOperation::Write, "uploads"),
            StoreCall::Delete => (StoreOperation::Delete, "deletions"),
        };
        let impairment = DiskImpairment::ObjectStore(StoreImpairment { operation, delay_us, error_ppm });
        undo.extend(
            targets.iter().map(|host| Undo::Heal(injection.control.impair_disk(*host, None, impairment))),
        );
        names.push(name);
    }
    let effect = match fault.delay {
        Some(delay) if error_ppm == 0 => format!("take {delay} longer"),
        _ => {
            if error_ppm == Ppm::ONE.0 {
                "fail".to_owned()
            } else {
                "sometimes fail".to_owned()
            }
        }
    };
    let what = format!("object store: {} {effect} on {}", names.join(", "), injection.names(&targets));
    InjectionOutcome::Applied { targets, what, undo, isolated: Vec::new() }
}

/// Skews the clocks of the targets, whether they run or not.
pub(super) fn clock(injection: &mut Injection<'_>, fault: &ClockFault) -> InjectionOutcome {
    let targets = injection.resolve(&fault.target);
    if targets.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    let mut undo = Vec::new();
    let speed = fault.speed();
    for host in &targets {
        injection.control.set_wall_clock_back(*host, fault.back.unwrap_or_default().0);
        let id = injection.control.skew_clock(*host, fault.jump.unwrap_or_default().0, speed);
        undo.extend(speed.map(|_| Undo::Heal(id)));
    }
    let jumps = fault.jump.map(|jump| format!("jumps {jump} ahead"));
    let back = fault.back.map(|back| format!("is set {back} back"));
    let runs = speed.map(|speed| match speed.0 {
        0 => "is frozen".to_owned(),
        milli => format!("advances {} per second", Micros(milli * 1_000)),
    });
    let effects: Vec<String> = jumps.into_iter().chain(back).chain(runs).collect();
    let what = format!("clock of {} {}", injection.names(&targets), effects.join(" and "));
    InjectionOutcome::Applied { targets, what, undo, isolated: Vec::new() }
}

//! One firing of a fault: dispatch by fault type, and the limits of random faults.

use broker::ids::NodeId;
use plan::seed::ChaCha8Rng;
use plan::{HostId, Plan};
use scenarios::model::FaultAction;

use super::active_faults::{ActiveFaults, Undo};
use super::rolling::RollingParams;
use super::target::{Bindings, resolve};
use super::{ClusterView, cluster, hardware, heal, message, network, process, zookeeper};
use crate::world::{Control, InterceptAction};

/// The context for injecting a fault.
pub(super) struct Injection<'a> {
    /// The fault's id.
    pub fault: &'a str,
    /// Which injection of the fault this is, starting at 1. Attempts without an effect are not counted.
    pub n: u32,
    pub action: &'a FaultAction,
    pub plan: &'a Plan,
    pub view: &'a ClusterView,
    pub bindings: &'a Bindings,
    pub active_faults: &'a mut ActiveFaults,
    pub control: &'a mut dyn Control,
    pub rng: &'a mut ChaCha8Rng,
    /// Whether this is a random fault, which must respect the plan's limits.
    pub is_chaos: bool,
}

/// The outcome of injecting a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum InjectionOutcome {
    /// The fault cannot be simulated in the present state, for this reason.
    Refused(String),
    /// No host matched the target.
    NoTarget,
    /// The fault changed nothing.
    NoEffect,
    /// A random fault was skipped because it would have exceeded the limits.
    Skipped,
    /// The fault fired.
    Applied { targets: Vec<HostId>, what: String, undo: Vec<Undo>, isolated: Vec<HostId> },
    /// The fault started a rolling restart.
    RollingRestartStarted { targets: Vec<HostId>, what: String, params: RollingParams },
    /// The fault is a task for the operator of the migration.
    MigrationRequested,
}

impl Injection<'_> {
    /// Resolves a target to the hosts that match it now.
    pub fn resolve(&mut self, target: &scenarios::model::Target) -> Vec<HostId> {
        resolve(target, self.plan, self.view, self.bindings, self.rng)
    }

    /// Returns the hosts' names, separated by commas. Clients that the scenario does not declare are named only if
    /// there is no other host.
    pub fn names(&self, hosts: &[HostId]) -> String {
        let has_declared = hosts.iter().any(|host| !self.plan.is_internal(*host));
        let shown = hosts.iter().filter(|host| !(has_declared && self.plan.is_internal(**host)));
        let names: Vec<&str> = shown.map(|host| self.plan.host_name(*host)).collect();
        names.join(", ")
    }

    /// Returns whether the plan's limits allow taking these machines out of service as well. Always true for
    /// scripted faults.
    pub fn is_allowed(&self, victims: &[HostId]) -> bool {
        if !self.is_chaos {
            return true;
        }
        let out =
            |host: &HostId| victims.contains(host) || self.active_faults.is_impaired(*host, self.control);
        let brokers_out = self.plan.brokers().iter().filter(|host| out(host)).count();
        let hits_broker = self.plan.brokers().iter().any(|host| victims.contains(host));
        let keeps_quorum = |voters: &Vec<HostId>| {
            !voters.iter().any(|host| victims.contains(host))
                || voters.iter().filter(|host| !out(host)).count() * 2 > voters.len()
        };
        let limits = self.plan.limits;
        (!hits_broker || brokers_out <= limits.max_down as usize)
            && (!limits.keep_quorum || self.view.quorums().iter().all(keeps_quorum))
    }

    /// Returns whether a random fault may wipe these machines' disks without risking acknowledged records.
    /// Counting replicas that are already out of sync, fewer than `min.insync.replicas` may lack data, and
    /// the ISR must keep a member. If the quorum must be kept, voters are never wiped: a voter that forgets
    /// its vote breaks Raft's safety.
    pub fn may_lose_disks(&self, victims: &[HostId]) -> bool {
        if !self.is_chaos {
            return true;
        }
        let voters = self.view.quorums().concat();
        if self.plan.limits.keep_quorum && victims.iter().any(|victim| voters.contains(victim)) {
            return false;
        }
        let nodes: Vec<NodeId> = victims.iter().filter_map(|host| self.view.node_of(*host)).collect();
        self.view.partitions().filter(|state| state.replicas.iter().any(|id| nodes.contains(id))).all(
            |state| {
                let is_intact = |id: &&NodeId| state.isr.contains(id) && !nodes.contains(id);
                let intact = state.replicas.iter().filter(is_intact).count();
                let lacking = state.replicas.len() - intact;
                intact > 0 && (lacking as i64) < i64::from(state.min_isr)
            },
        )
    }

    /// Returns whether a random fault may crash these machines, losing unsynced data if `is_lossy`, without
    /// risking acknowledged records. Once any broker has lost data, a complete replica must survive. With
    /// eligible leader replicas, that is a member of the ISR or ELR that has not crashed, since only such a
    /// replica is elected. Without them the last ISR member leads whatever it has lost, so fewer than
    /// `min.insync.replicas` may be affected (KIP-966, docs/internals/rules.md).
    pub fn may_crash(&self, victims: &[HostId], is_lossy: bool) -> bool {
        let recovering = self.view.recovering();
        if !self.is_chaos || !(is_lossy || recovering.values().any(|has_lost| *has_lost)) {
            return true;
        }
        let nodes: Vec<NodeId> = victims.iter().filter_map(|host| self.view.node_of(*host)).collect();
        self.view.partitions().filter(|state| state.replicas.iter().any(|id| nodes.contains(id))).all(
            |state| {
                let is_affected = |id: &&NodeId| nodes.contains(id) || recovering.contains_key(id);
                if self.view.cluster.has_elr() {
                    return state.isr.iter().chain(&state.elr).any(|id| !is_affected(&id));
                }
                let affected = state.replicas.iter().filter(is_affected).count();
                (affected as i64) < i64::from(state.min_isr)
            },
        )
    }

    /// Injects the fault.
    pub fn inject(&mut self) -> InjectionOutcome {
        let action = self.action;
        if let Some(reason) = super::upgrade::limit(action, self.plan, self.view) {
            return InjectionOutcome::Refused(reason);
        }
        match action {
            FaultAction::Crash { target, mode, .. } => process::crash(self, target, *mode),
            FaultAction::Restart { target } => process::restart(self, target),
            FaultAction::Shutdown { target, .. } => process::shutdown(self, target),
            FaultAction::RollingRestart {
                target,
                mode,
                gap,
                down,
                replace_with,
                surge,
                await_ready,
                await_min_isr,
                release,
            } => {
                let params = RollingParams {
                    await_min_isr: *await_min_isr,
                    ..RollingParams::new(*mode, *gap, *down, *await_ready)
                };
                match (replace_with, release.as_ref().and_then(|name| name.parse().ok())) {
                    (Some(name), _) => super::update::begin(self, target, name, *surge, params),
                    (None, Some(release)) => super::upgrade::begin(self, target, release, params),
                    (None, None) => process::rolling_restart(self, target, params),
                }
            }
            FaultAction::Pause { target, .. } => process::pause(self, target),
            FaultAction::Partition { shape, one_way, links, .. } => {
                network::partition(self, shape, *one_way, *links)
            }
            FaultAction::Link { scope, delay, loss, bandwidth } => {
                network::degrade(self, scope, delay.as_ref(), *loss, *bandwidth)
            }
            FaultAction::Reset { scope } => network::reset(self, scope, true),
            FaultAction::HalfOpen { scope } => network::reset(self, scope, false),
            FaultAction::Hold { what, .. } => message::intercept(self, what, InterceptAction::Hold, "held"),
            FaultAction::Drop { what, .. } => {
                message::intercept(self, what, InterceptAction::Reset, "dropped")
            }
            FaultAction::Error(error) => message::answer_with_error(self, error),
            FaultAction::MetadataLag { target, .. } => message::metadata_lag(self, target),
            FaultAction::Fence { target, .. } => message::fence(self, target),
            FaultAction::Expire(fault) => super::expiry::expire(self, fault),
            FaultAction::ExpireSession { target } => zookeeper::expire_session(self, target),
            FaultAction::BackupZookeeper { target } => zookeeper::backup(self, target),
            FaultAction::RestoreZookeeper { target } => zookeeper::restore(self, target),
            FaultAction::Site(action) => super::sites::inject(self, action),
            FaultAction::Znode(edit) => zookeeper::edit_znodes(self, edit),
            FaultAction::Migrate(_) => InjectionOutcome::MigrationRequested,
            FaultAction::Disk(fault) => hardware::disk(self, fault),
            FaultAction::ObjectStore(fault) => hardware::object_store(self, fault),
            FaultAction::Clock(fault) => hardware::clock(self, fault),
            FaultAction::Heal { heal } => heal::heal(self, heal),
            FaultAction::Operate { operation, .. } => cluster::operate(self, operation),
        }
    }
}

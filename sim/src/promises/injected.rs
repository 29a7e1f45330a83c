//! Maps the faults that a run has injected to failure modes.

use std::collections::BTreeSet;

use broker::wire::ApiKey;
use reports::model::FailureMode::{self, *};
use scenarios::model::{
    CrashMode, DiskMode, FaultAction, Links, Operation, PartitionShape, RollingMode, SiteAction,
};

use crate::language::response;
use crate::plan::{HostId, Plan, PlannedFault};
use crate::run::RunOutcome;

/// Returns the failure modes of which a run has injected an instance, on any cluster.
///
/// It errs towards more modes: a fault also counts as what it can bring about. An isolated broker can be replaced
/// as leader like a crashed one, and its producers retry.
pub fn injected_failures(outcome: &RunOutcome) -> BTreeSet<FailureMode> {
    let (mut modes, mut failed_brokers) = (BTreeSet::new(), 0);
    for injection in injections(outcome) {
        let possible = injection.possible_modes();
        if possible.contains(&BrokerCrash) {
            failed_brokers += injection.brokers();
        }
        modes.extend(possible.into_iter().chain(injection.exact_mode()));
    }
    if failed_brokers > 1 {
        modes.insert(MultipleBrokerCrashes);
    }
    if !modes.is_empty() && outcome.plan.clusters().any(Plan::has_tiered_storage) {
        modes.insert(MoveToObjectStore);
    }
    modes
}

/// One firing of a planned fault.
pub(super) struct Injection<'a> {
    /// The plan of the fault's cluster.
    plan: &'a Plan,
    fault: &'a PlannedFault,
    hosts: Vec<HostId>,
    hits_mirror: bool,
}

/// Returns the firings of all clusters. The kills of a liveness probe follow from the configuration, and are left out.
pub(super) fn injections(outcome: &RunOutcome) -> Vec<Injection<'_>> {
    let mirrors = outcome.plan.sites.iter().flat_map(|sites| &sites.mirrors);
    let mirror_nodes =
        Vec::from_iter(mirrors.flat_map(|mirror| &mirror.nodes).map(|node| outcome.plan.host_name(*node)));
    let mut all = Vec::new();
    for fired in &outcome.stats.faults {
        let cluster = outcome.other_clusters.iter().find(|other| other.stats.faults.contains(fired));
        let plan = &cluster.unwrap_or(outcome).plan;
        let Some(fault) = plan.faults.iter().find(|fault| fault.id == fired.id) else { continue };
        let hosts = plan.hosts().filter(|(_, host)| fired.targets.contains(&host.name)).map(|(id, _)| id);
        let hits_mirror = fired.targets.iter().any(|name| mirror_nodes.contains(&name.as_str()));
        all.push(Injection { plan, fault, hosts: hosts.collect(), hits_mirror });
    }
    all
}

impl Injection<'_> {
    /// Returns the failure mode whose definition the fault meets, if there is one.
    pub fn exact_mode(&self) -> Option<FailureMode> {
        let brokers = self.brokers();
        match &self.fault.action {
            FaultAction::Site(SiteAction::Lose(_)) => Some(SiteLoss),
            FaultAction::Site(SiteAction::Failover(_)) => Some(SiteFailover),
            _ if self.fault.is_permanent => None,
            FaultAction::Crash { mode, .. } if brokers > 0 && self.hits_only_servers() => {
                match (mode, self.hosts.len()) {
                    (CrashMode::Process, 1) => Some(BrokerCrash),
                    (CrashMode::Process, _) => Some(MultipleBrokerCrashes),
                    (CrashMode::Power, 1) => Some(BrokerPowerLoss),
                    (CrashMode::Power, _) => {
                        if brokers >= self.plan.initial_broker_count() {
                            Some(ClusterPowerLoss)
                        } else {
                            None
                        }
                    }
                    (CrashMode::Wipe, 1) => Some(DiskLoss),
                    (CrashMode::Wipe, _) => self.is_within_rack().then_some(RackLoss),
                }
            }
            FaultAction::Crash { mode: CrashMode::Process, .. }
            | FaultAction::Shutdown { .. }
            | FaultAction::Pause { .. }
            | FaultAction::Partition {
                shape: PartitionShape::Isolate { from: None, .. },
                one_way: None,
                links: Links::All,
                ..
            } => match self.hosts[..] {
                [host] if self.plan.is_server(host) => Some(NodeOutage),
                [_] if self.hits_mirror => Some(MirrorRestart),
                [host] => self.plan.group_of(host).map(|_| Rebalance),
                _ => {
                    if self.hits_only_servers() && self.is_within_rack() {
                        Some(RackOutage)
                    } else {
                        None
                    }
                }
            },
            FaultAction::Drop { what, .. }
                if what.nth.is_some() && what.message == response(ApiKey::Produce) =>
            {
                Some(ProducerRetry)
            }
            FaultAction::ObjectStore(_) => Some(ObjectStoreOutage),
            FaultAction::Clock(_) => Some(ClockSkew),
            _ => None,
        }
    }

    /// Returns the failure modes whose effects the fault can have.
    fn possible_modes(&self) -> Vec<FailureMode> {
        use FaultAction::*;
        let mut modes = match &self.fault.action {
            Heal { .. } | BackupZookeeper { .. } | Restart { .. } => return Vec::new(),
            Clock(_) => return vec![ClockSkew],
            ObjectStore(_) => return vec![ObjectStoreOutage],
            Site(_) => return vec![MirrorRestart, ProducerRetry, Rebalance],
            Operate { operation, .. } => {
                return match operation {
                    Operation::Elect { .. }
                    | Operation::MoveLeader { .. }
                    | Operation::Reassign { .. }
                    | Operation::Unregister { .. } => vec![BrokerCrash, ProducerRetry],
                    Operation::AddPartitions { .. }
                    | Operation::RecreateTopic { .. }
                    | Operation::DeleteGroup { .. } => vec![Rebalance],
                    _ => Vec::new(),
                };
            }
            Hold { .. } | Drop { .. } | Error(_) | Reset { .. } | Expire(_) | Migrate(_) => {
                vec![ProducerRetry, Rebalance]
            }
            _ if self.brokers() == 0 => Vec::new(),
            Crash { mode: CrashMode::Power, .. } | RollingRestart { mode: RollingMode::Power, .. } => {
                vec![BrokerPowerLoss]
            }
            Crash { mode: CrashMode::Wipe, .. } | RollingRestart { mode: RollingMode::Wipe, .. } => {
                vec![DiskLoss]
            }
            Disk(disk) => match disk.mode {
                DiskMode::Full => vec![LimitedDiskSpace],
                DiskMode::Slow | DiskMode::SlowSync | DiskMode::Stall => Vec::new(),
                _ => vec![DiskLoss],
            },
            _ => Vec::new(),
        };
        if modes.contains(&BrokerPowerLoss) && self.brokers() >= self.plan.initial_broker_count().min(3) {
            modes.push(ClusterPowerLoss);
        }
        if self.covers_rack() {
            if modes.contains(&BrokerPowerLoss) || modes.contains(&DiskLoss) {
                modes.push(RackLoss);
            }
            modes.push(RackOutage);
        }
        for host in &self.hosts {
            modes.extend(self.modes_of_host(*host));
        }
        modes
    }

    /// Returns the failure modes that any disturbance of a host can bring about.
    fn modes_of_host(&self, host: HostId) -> &'static [FailureMode] {
        if self.plan.brokers().contains(&host) {
            &[BrokerCrash, NodeOutage, ProducerRetry, Rebalance, LongOutage]
        } else if self.plan.is_server(host) {
            &[NodeOutage]
        } else if self.plan.group_of(host).is_some() {
            &[Rebalance, LongOutage]
        } else if self.plan.producers.iter().any(|producer| producer.host == host) {
            &[ProducerRetry]
        } else if self.hits_mirror {
            &[MirrorRestart, LongOutage]
        } else {
            &[LongOutage]
        }
    }

    fn brokers(&self) -> usize {
        self.plan.brokers().iter().filter(|broker| self.hosts.contains(broker)).count()
    }

    fn hits_only_servers(&self) -> bool {
        self.hosts.iter().all(|host| self.plan.is_server(*host))
    }

    fn is_within_rack(&self) -> bool {
        self.brokers() > 0 && super::racks::most_in_one_rack(self.plan, &self.hosts) == self.hosts.len()
    }

    /// Returns whether the fault hits all brokers of a rack.
    fn covers_rack(&self) -> bool {
        self.plan.racks.values().any(|rack| {
            let mut brokers = self.plan.brokers();
            brokers.retain(|broker| rack.contains(broker));
            !brokers.is_empty() && brokers.iter().all(|broker| self.hosts.contains(broker))
        })
    }
}

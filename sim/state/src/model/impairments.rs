//! The network, disk and clock faults that are never undone, and what they can keep from recovering.

use plan::{HostId, PlannedFault};
use scenarios::model::{FaultAction, Links, PartitionShape};

use super::{LogModel, Model};

impl Model {
    /// Returns whether a permanent network, disk or clock fault has fired.
    pub fn has_impairment(&self) -> bool {
        self.impairments(|_| true).next().is_some()
    }

    fn impairments(&self, is_needed: impl Fn(HostId) -> bool) -> impl Iterator<Item = &PlannedFault> {
        let active = self.active_faults().iter().filter(move |fault| fault.disturbs(&is_needed));
        active.filter_map(|fault| fault.planned.as_deref()).filter(|planned| planned.is_permanent)
    }

    /// Returns whether a permanent network, disk or clock fault affects this host.
    pub fn is_impaired(&self, host: HostId) -> bool {
        self.impairments(|target| target == host).next().is_some()
    }

    /// Returns whether a host is impaired and can still disturb others, which an isolated one cannot.
    fn is_degraded(&self, host: HostId) -> bool {
        self.impairments(|target| target == host).any(|fault| match &fault.action {
            FaultAction::Partition { shape, one_way: None, links: Links::All, .. } => {
                !matches!(shape, PartitionShape::Isolate { from: None, .. })
            }
            _ => true,
        })
    }

    /// Returns whether a controller is degraded, or isolation leaves no majority of the voters.
    /// In ZooKeeper mode every broker can be the controller, and the servers are the voters.
    pub fn is_quorum_impaired(&self) -> bool {
        let servers = || self.config.zookeepers();
        if self.uses_zookeeper() {
            let mut hosts = servers().chain(self.cluster.nodes().map(|(_, host)| host));
            let is_impaired = hosts.any(|host| self.is_degraded(host))
                || servers().any(|host| self.is_impaired(host)) && self.lacks_zookeeper_majority();
            if is_impaired || self.cluster.is_zookeeper_mode() {
                return is_impaired;
            }
        }
        let lacks_majority = |host: HostId| 2 * self.lost_voters(host) >= self.voters(host).len().max(1);
        self.controllers().any(|host| self.is_degraded(host))
            || self.controllers().any(|host| self.is_impaired(host)) && self.controllers().any(lacks_majority)
    }

    /// Returns whether a partition has a degraded replica, or an isolated one that is still in its ISR.
    pub fn is_partition_impaired(&self, log: &LogModel) -> bool {
        let Some(state) = &log.partition else { return false };
        state.replicas.iter().any(|node| {
            self.host_of(*node).is_some_and(|host| {
                self.is_degraded(host) || self.is_impaired(host) && state.isr.contains(node)
            })
        })
    }

    /// Returns whether a permanent network, disk or clock fault affects one of these clients, any node or any
    /// producer. The clients may be waiting for that node or producer.
    pub fn are_clients_impaired(&self, clients: &[HostId]) -> bool {
        let nodes = self.cluster.nodes().map(|(_, host)| host).chain(self.config.zookeepers());
        let producers = self.config.producers.iter().map(|producer| producer.host);
        nodes.chain(producers).chain(clients.iter().copied()).any(|host| self.is_impaired(host))
    }
}

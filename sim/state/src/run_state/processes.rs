//! The hosts that stay out of service, and the work that clients have left.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LogId, NodeId, Offset, TopicPartition};
use broker::trace::PartitionSnapshot;
use plan::trace::HostState;
use plan::{HostId, Plan};
use scenarios::model::PhaseKind;

use super::ClusterState;

fn is_completing_reassignment(state: &PartitionSnapshot) -> bool {
    !(state.adding.is_empty() && state.removing.is_empty()) && state.has_targets_in_sync()
}

/// The hosts that are not in full service: not yet, no longer, or not yet again.
#[derive(Debug, Clone, Default)]
pub(super) struct Absences {
    /// Machines that are not in service from the start.
    pub(super) standby: VecSet<HostId>,
    /// Machines that the settle phase does not bring back.
    pub(super) out_of_service: VecSet<HostId>,
    /// Brokers that crashed and are not yet back in the ISR of all their partitions; `true` if they may have
    /// lost data.
    pub(super) recovering: VecMap<NodeId, bool>,
    /// The names of the settle phases.
    pub(super) settle_phases: Vec<String>,
    /// Whether one of them has begun.
    pub(super) is_settling: bool,
}

impl Absences {
    pub(super) fn new(plan: &Plan) -> Absences {
        let standby = plan.standby.iter().chain(&plan.multi_cluster.moved_clients).copied().collect();
        let settle = plan.phases.iter().filter(|phase| phase.kind == PhaseKind::Settle);
        let settle_phases = settle.map(|phase| phase.name.clone()).collect();
        Absences { standby, settle_phases, ..Absences::default() }
    }
}

impl ClusterState {
    /// Returns whether a broker is in the ISR of all its partitions, or a member has joined its group.
    pub fn is_ready(&self, host: HostId) -> bool {
        match self.node_of(host) {
            Some(node) => self.partition_awaiting(node).is_none(),
            None => self.members.has_joined.get(&host) != Some(&false),
        }
    }

    /// Describes what keeps a host from being [ready](Self::is_ready), if anything does.
    pub fn why_not_ready(&self, host: HostId) -> Option<String> {
        if let Some(node) = self.node_of(host) {
            return Some(format!("it is not in the ISR of {}", self.partition_awaiting(node)?));
        }
        (!self.is_ready(host)).then(|| "it has not joined its group".to_owned())
    }

    /// Returns whether a partition has no leader although an unfenced broker could lead it.
    pub fn awaits_election(&self) -> bool {
        let is_unfenced = |node| self.cluster.is_fenced(node) == Some(false);
        let mut states = self.partitions.values().map(|partition| &partition.state);
        states.any(|state| {
            state.leader.is_none() && crate::partitions::possible_leaders(state, false).any(is_unfenced)
        })
    }

    /// Returns a partition whose ISR would be too small without this broker, although it has replicas to spare.
    /// Source: Strimzi's `KafkaAvailability`.
    pub fn partition_needing(&self, host: HostId) -> Option<&TopicPartition> {
        let node = self.node_of(host)?;
        for (name, partition) in self.partitions.iter() {
            let state = &partition.state;
            let min_isr = crate::effective_min_isr(state);
            if state.isr.contains(&node) && state.isr.len() <= min_isr && min_isr < state.replicas.len() {
                return Some(name);
            }
        }
        None
    }

    /// Returns a partition that has a replica on this broker outside its ISR.
    fn partition_awaiting(&self, node: NodeId) -> Option<&TopicPartition> {
        let mut all = self.partitions.iter();
        all.find(|(_, partition)| {
            !partition.state.isr.contains(&node) && partition.state.replicas.contains(&node)
        })
        .map(|(id, _)| id)
    }

    /// Returns whether the settle phase does not bring this host back.
    pub fn is_out_of_service(&self, host: HostId) -> bool {
        self.absences.out_of_service.contains(&host)
    }

    /// Describes what keeps a broker from ever copying a partition, if it stays out of service.
    pub fn why_unable_to_replicate(&self, host: HostId) -> Option<&'static str> {
        if !self.is_out_of_service(host) {
            return None;
        }
        match self.cluster.state(host) {
            HostState::Down => Some("stays down"),
            HostState::Paused => Some("stays paused"),
            _ => {
                if self.cluster.needs_restart(host) {
                    Some("has an offline log directory")
                } else if self.cluster.is_fenced(self.node_of(host)?) == Some(true) {
                    Some("stays fenced")
                } else {
                    None
                }
            }
        }
    }

    /// Returns whether any node stays out of service during the final recovery (settle) phase.
    pub fn has_node_out_of_service(&self) -> bool {
        self.absences.out_of_service.iter().any(|host| self.cluster.is_server(*host))
    }

    /// Returns whether a host is out of service and its process does not run.
    fn is_gone(&self, host: HostId) -> bool {
        self.is_out_of_service(host) && self.cluster.state(host) != HostState::Up
    }

    /// Returns the highest offset of the metadata log that a node knows to be committed.
    pub fn committed_metadata_end(&self) -> Offset {
        let replicas = self.replicas.get(&LogId::metadata().partition).into_iter().flatten();
        replicas.map(|replica| replica.high_watermark).max().unwrap_or(0)
    }

    /// Returns the running nodes that do not know the metadata log to be committed up to `end`.
    pub fn nodes_without_metadata(&self, end: Offset) -> Vec<HostId> {
        let partition = LogId::metadata().partition;
        let mut hosts = Vec::new();
        for (_, host) in self.cluster.nodes() {
            let is_running = self.cluster.state(host) == HostState::Up && !self.is_out_of_service(host);
            if is_running && self.high_watermark(&partition, Some(host)).unwrap_or(0) < end {
                hosts.push(host);
            }
        }
        hosts
    }

    /// Returns whether there is an active controller, and neither it nor its majority is gone.
    pub fn has_lasting_controller(&self) -> bool {
        let members = self.quorum_members();
        let gone = members.iter().filter(|member| self.is_gone(**member)).count();
        self.cluster.controller().is_some_and(|host| !self.is_gone(host)) && 2 * gone < members.len()
    }

    /// Returns whether a partition has a leader and its ISR is as complete as the nodes that are out of service
    /// allow. `replicas` is the expected replica count.
    pub fn has_best_isr(&self, state: &PartitionSnapshot, replicas: usize) -> bool {
        // The ZooKeeper controller completes a reassignment in several writes after the last ISR change.
        if self.cluster.is_zookeeper_mode() && is_completing_reassignment(state) {
            return false;
        }
        if state.leader.is_none() {
            return false;
        }
        let lost = || self.absences.out_of_service.iter().filter_map(|host| self.node_of(*host));
        let absent = lost().filter(|node| state.replicas.contains(node) && !state.isr.contains(node)).count();
        state.isr.len() + absent >= replicas
            && !lost().any(|node| {
                self.host_of(node).is_some_and(|host| self.is_gone(host)) && state.isr.contains(&node)
            })
    }

    /// Returns how many records a producer has sent; `None` if it has no limit, is down or was shut down.
    pub fn sent(&self, host: HostId) -> Option<u64> {
        let sent = *self.records.sent.get(&host)?;
        if self.cluster.state(host) == HostState::Down { None } else { Some(sent) }
    }

    /// Returns whether a client has unacknowledged or unprocessed records, or unread ones in a partition that it should read.
    /// A restarted group member counts as having its previous assignment until it gets a new one.
    pub fn has_waiting_records(&self, host: HostId) -> bool {
        let read_partitions =
            self.readers.iter().filter(|(reader, _)| *reader == host).map(|(_, partition)| partition);
        let is_unread = |partition: &TopicPartition| {
            self.last_stable_offset(partition, None)
                .is_some_and(|end| self.reached_offset(host, partition) < end)
        };
        self.records.in_flight.get(&host).is_some_and(|records| *records > 0)
            || self.members.busy_workers.contains(&host)
            || read_partitions.chain(self.members.assignments.get(&host).into_iter().flatten()).any(is_unread)
    }
}

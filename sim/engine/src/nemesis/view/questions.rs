//! What can be asked of the view.

use broker::collections::VecMap;
use broker::group::{OFFSETS_TOPIC, partition_of};
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::trace::PartitionFact;
use broker::transaction::TRANSACTION_STATE_TOPIC;
use scenarios::model::NodeState;

use super::{ClusterView, Replica};
use crate::plan::HostId;
use crate::trace::HostState;

impl ClusterView {
    /// The node on a host, if one runs there.
    pub fn node_of(&self, host: HostId) -> Option<NodeId> {
        self.cluster.node_of(host)
    }

    /// The host of a node.
    pub fn host_of(&self, node: NodeId) -> Option<HostId> {
        self.cluster.host_of(node)
    }

    /// Partitions of a topic that exist, or that the plan wants.
    pub fn partitions_of(&self, topic: &str) -> Vec<TopicPartition> {
        let all = self.wanted.keys().chain(&self.given_up).filter(|partition| *partition.topic == *topic);
        let mut all: Vec<TopicPartition> = all.cloned().collect();
        broker::collections::sort(&mut all);
        all
    }

    /// The committed state of a partition.
    pub fn partition(&self, partition: &TopicPartition) -> Option<&PartitionFact> {
        self.partitions.get(partition).map(|partition| &partition.state)
    }

    /// The committed state of every partition.
    pub fn partitions(&self) -> impl Iterator<Item = &PartitionFact> {
        self.partitions.values().map(|partition| &partition.state)
    }

    /// Brokers that crashed and are not yet back in the ISR of all their partitions; true: they may have lost something.
    pub fn shaken(&self) -> &VecMap<NodeId, bool> {
        &self.shaken
    }

    /// Are replicas eligible to lead that left the ISR with everything (KIP-966)?
    pub fn has_eligible_replicas(&self) -> bool {
        self.cluster.has_elr()
    }

    /// The committed voters of the metadata quorum.
    pub fn voters(&self) -> &[NodeId] {
        &self.voters.1
    }

    /// The active controller.
    pub fn active_controller(&self) -> Option<NodeId> {
        self.cluster.controller().and_then(|host| self.node_of(host))
    }

    /// The broker that coordinates a group: it leads the partition on which the group's name falls.
    pub fn coordinator(&self, group: &str) -> Option<NodeId> {
        self.leader_for(OFFSETS_TOPIC, group)
    }

    /// The broker that coordinates the transactions of this `transactional.id`.
    pub fn transaction_coordinator(&self, id: &str) -> Option<NodeId> {
        self.leader_for(TRANSACTION_STATE_TOPIC, id)
    }

    /// Who leads the partition of an internal topic on which this key falls.
    fn leader_for(&self, topic: &str, key: &str) -> Option<NodeId> {
        let count = self.partitions.keys().filter(|partition| *partition.topic == *topic).count();
        let number = partition_of(key, i32::try_from(count).ok()?);
        self.partition(&TopicPartition::new(topic, number))?.leader
    }

    /// Is there a partition that nobody may lead any more? Whoever waits for something there waits in vain.
    pub fn has_abandoned(&self) -> bool {
        !self.given_up.is_empty()
    }

    fn replica_at(&self, partition: &TopicPartition, host: HostId) -> Option<Replica> {
        self.replicas.get(partition)?.get(host.0 as usize).copied()
    }

    fn leader_host(&self, partition: &TopicPartition) -> Option<HostId> {
        self.host_of(self.partition(partition)?.leader?)
    }

    /// The leader's log, if the leader has taken over: until then nobody knows what is left of it.
    pub(super) fn led(&self, partition: &TopicPartition) -> Option<Replica> {
        let epoch = self.partition(partition)?.leader_epoch;
        self.replica_at(partition, self.leader_host(partition)?)
            .filter(|replica| replica.leads == Some(epoch))
    }

    /// The high watermark at a host, or at the leader.
    pub fn high_watermark(&self, partition: &TopicPartition, host: Option<HostId>) -> Option<Offset> {
        let host = host.or_else(|| self.leader_host(partition))?;
        Some(self.replica_at(partition, host)?.high_watermark)
    }

    /// The last stable offset at a host, or at the leader: everything below belongs to no open transaction (KIP-98).
    pub fn last_stable_offset(&self, partition: &TopicPartition, host: Option<HostId>) -> Option<Offset> {
        let host = host.or_else(|| self.leader_host(partition))?;
        let replica = self.replica_at(partition, host)?;
        Some(replica.undecided.map_or(replica.high_watermark, |first| first.min(replica.high_watermark)))
    }

    /// The log end offset at a host, or at the leader.
    pub fn log_end(&self, partition: &TopicPartition, host: Option<HostId>) -> Option<Offset> {
        let host = host.or_else(|| self.leader_host(partition))?;
        Some(self.replica_at(partition, host)?.log_end)
    }

    /// What a machine is doing, as the world and the controller see it. A broker that is not registered, because it was
    /// in standby or because somebody unregistered it, is fenced.
    pub fn state(&self, host: HostId) -> NodeState {
        match self.cluster.state(host) {
            HostState::Down | HostState::Starting => NodeState::Down,
            HostState::Paused => NodeState::Paused,
            HostState::Up => {
                let is_fenced = |node| self.cluster.is_fenced(node).unwrap_or(self.standby.contains(&host));
                let is_fenced = self.node_of(host).is_some_and(is_fenced);
                if is_fenced { NodeState::Fenced } else { NodeState::Running }
            }
        }
    }

    /// Brokers that run and know that their registration counts no more, or have a failed log directory: that lasts until they are restarted.
    pub fn outcasts(&self) -> impl Iterator<Item = HostId> {
        let hosts = self.cluster.nodes().map(|(_, host)| host);
        hosts.filter(|host| self.cluster.is_outcast(*host) && self.cluster.state(*host) == HostState::Up)
    }

    /// Are the metadata gone, and the cluster with them?
    pub fn is_lost(&self) -> bool {
        self.is_lost
    }

    /// Does a broker ask the controller to let it go?
    pub fn is_anybody_leaving(&self) -> bool {
        !self.leaving.is_empty()
    }

    /// Has the machine never been in service?
    pub(super) fn is_idle(&self, host: HostId) -> bool {
        self.standby.contains(&host) && !self.cluster.has_booted(host)
    }

    /// Runs, and the metadata knows it: it is neither fenced nor waiting to register again after a boot.
    pub fn is_at_work(&self, host: HostId) -> bool {
        let is_returning = self.node_of(host).is_some_and(|node| self.cluster.is_returning(node));
        self.state(host) == NodeState::Running && !is_returning
    }

    /// Records of a topic acknowledged so far.
    pub fn acked(&self, topic: &str) -> u64 {
        self.acked.get(topic).copied().unwrap_or(0)
    }

    /// Records acknowledged since this fault first struck; 0 until then.
    pub fn acked_since(&self, fault: &str) -> u64 {
        self.marks.get(fault).map_or(0, |mark| self.acked_total - mark)
    }

    /// The level of a feature; 0: it is off.
    pub fn feature_level(&self, name: &str) -> i16 {
        self.cluster.feature(name).unwrap_or(0)
    }

    /// How often somebody got further than anybody before him: with work, with records to write, to read or to copy.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Messages that this fault has held back or kept from arriving.
    pub fn caught(&self, fault: &str) -> u64 {
        self.caught.get(fault).copied().unwrap_or(0)
    }
}

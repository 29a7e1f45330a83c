//! What the model needs only in a migration from ZooKeeper to KRaft (KIP-866).

use broker::collections::{VecMap, VecSet};
use broker::ids::{LogId, NodeId, Offset, TopicPartition};
use broker::metadata::ZkMigrationState;
use broker::time::{Duration, Instant};
use broker::trace::{MetadataEvent, Observation};
use broker::zookeeper_client::{Version, Zxid};
use broker::zookeeper_controller::migration::{DriverState, MigrationEvent};
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use plan::HostId;
use plan::trace::{EventData, MigrationStep, TraceEvent, WorldEvent};
use scenarios::model::FaultType;

use super::{ContributingEvent, LogModel, Model, ModelStep};
use crate::partitions::possible_leaders;

/// The reason why the controller does not elect a leader for a partition, or remove a failed follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ElectionBlock {
    /// After a rollback, the partition's state has a quorum epoch as its controller epoch, which is above the
    /// ZooKeeper controller's. That controller never changes such a state (KAFKA-20488).
    HighQuorumEpoch,
    /// The quorum had fenced a member of the ISR before it copied the partition, so it does not fence it again.
    /// Source: `KRaftMigrationDriver.areZkBrokersReadyForMigration`, which also accepts a fenced broker.
    FencedBeforeCopy,
    /// The partition was copied without a leader, although the quorum had already unfenced a candidate. It
    /// elects one only when it next unfences a broker, or in a preferred leader election. Source:
    /// `ReplicationControlManager.handleBrokerUnfenced`.
    UnfencedBeforeCopy,
    /// A candidate of a partition without a leader was unfenced before it could lead, because its new disk was not
    /// reported yet or it was no replica yet. The next election is that at another unfencing or, with KRaft, a
    /// periodic one.
    UnfencedTooEarly,
}

#[derive(Debug, Clone, Default)]
pub(super) struct MigrationModel {
    /// The number of handovers that the model has followed.
    handovers: u32,
    /// The last transaction of ZooKeeper that has been processed.
    zxid: Zxid,
    /// The value of `/controller_epoch`.
    controller_epoch: i32,
    /// The version and the controller epoch of each state znode.
    znodes: VecMap<TopicPartition, (Version, i32)>,
    /// The brokers that were fenced at the copy, and have been neither unfenced nor registered again.
    fenced_before_copy: VecSet<NodeId>,
    /// The offset of the last change that the driver has not sent to the brokers, and since when there is one.
    undelivered: Option<(Offset, Instant)>,
    /// The event at which each broker last applied a request that the quorum had sent to its previous process.
    stale_requests: VecMap<NodeId, u64>,
    /// The logs that were copied without a leader, until the quorum next unfences a broker.
    copied_without_leader: VecSet<LogId>,
}

impl Model {
    /// Processes an event of a run that migrates, after the cluster state and before the rest of the model.
    pub(super) fn track_migration(&mut self, event: &TraceEvent, step: &ModelStep) {
        match &event.data {
            EventData::World(WorldEvent::MigrationStep { step: MigrationStep::Provision }) => {
                self.begin_metadata_log()
            }
            EventData::Node(Observation::ZkMode(ZkModeEvent::ControlRequest {
                is_kraft: true,
                error: None,
                ..
            })) => {
                let node = event.host.and_then(|host| self.node_of(host));
                let stale = node.filter(|node| self.cluster.has_stale_registration(*node));
                self.migration.stale_requests.extend(stale.map(|node| (node, event.event)));
            }
            EventData::Node(Observation::ZkMode(data)) => self.on_migration_event(data),
            EventData::Node(Observation::LogDeleted { log }) if log.is_metadata() => {
                if let Some(host) = event.host {
                    self.hosts[host.0 as usize].deleted_metadata_logs += 1;
                }
            }
            EventData::Node(Observation::MetadataCommitted { offset, .. })
                if step.is_new_metadata && self.is_dual_writing() =>
            {
                let since = self.migration.undelivered.map_or(event.at, |(_, since)| since);
                self.migration.undelivered = Some((*offset, since));
            }
            _ => {}
        }
        if self.migration.handovers != self.cluster.migration().handovers() {
            self.on_handover(event);
        }
        if let EventData::Node(Observation::MetadataCommitted { record, .. }) = &event.data
            && step.is_new_metadata
        {
            self.migration.copied_without_leader.retain(|id| !triggers_election(record, id));
            self.migration.fenced_before_copy.retain(|node| self.cluster.is_fenced(*node) == Some(true));
            if let MetadataEvent::BrokerRegistered { broker, .. } = record {
                self.migration.fenced_before_copy.remove(broker);
            }
        }
        if self.migration.undelivered.is_some() && !(self.is_dual_writing() && self.has_zookeeper_brokers()) {
            self.migration.undelivered = None;
        }
    }

    /// Replaces the metadata log of an earlier attempt by an empty one.
    fn begin_metadata_log(&mut self) {
        if let Some(index) = self.log_index.metadata {
            self.logs[index] = LogModel::new(LogId::metadata());
        }
    }

    fn on_migration_event(&mut self, event: &ZkModeEvent) {
        match event {
            ZkModeEvent::Committed { zxid, write } if *zxid > self.migration.zxid => {
                self.migration.zxid = *zxid;
                match write {
                    ZnodeWrite::ControllerEpoch(epoch) => self.migration.controller_epoch = *epoch,
                    ZnodeWrite::State { partition, version, state } => {
                        self.migration.znodes.insert(partition.clone(), (*version, state.controller_epoch));
                    }
                    _ => {}
                }
            }
            ZkModeEvent::Migration(MigrationEvent::State(DriverState::DualWrite)) => {
                self.migration.undelivered = None
            }
            ZkModeEvent::Migration(MigrationEvent::Written { offset, .. })
                if self.migration.undelivered.is_some_and(|(last, _)| last <= *offset) =>
            {
                self.migration.undelivered = None
            }
            _ => {}
        }
    }

    fn on_handover(&mut self, event: &TraceEvent) {
        self.migration.handovers = self.cluster.migration().handovers();
        let is_kraft = !self.cluster.is_zookeeper_mode();
        let fenced = self.cluster.nodes().map(|(node, _)| node);
        self.migration.fenced_before_copy =
            fenced.filter(|node| is_kraft && self.cluster.is_fenced(*node) == Some(true)).collect();
        let has_no_leader =
            |log: &&LogModel| log.partition.as_ref().is_some_and(|state| state.leader.is_none());
        let leaderless = self.logs.iter().filter(has_no_leader).map(|log| log.id.clone());
        self.migration.copied_without_leader =
            if is_kraft { leaderless.collect() } else { Default::default() };
        // The version of a state znode, which dual writes do not keep equal to it, is the partition epoch again.
        for log in self.logs.iter_mut().filter(|log| !is_kraft && !log.is_deleted) {
            if let Some((state, znode)) =
                log.partition.as_mut().zip(self.migration.znodes.get(&log.id.partition))
            {
                state.partition_epoch = znode.0;
            }
        }
        self.on_controller_changed();
        let side = if is_kraft { "the KRaft quorum" } else { "ZooKeeper" };
        let description = format!("{side} has the valid metadata from here on");
        self.record_evidence(event, None, description);
    }

    /// Returns whether the quorum has the valid metadata, and writes it to ZooKeeper.
    pub fn is_dual_writing(&self) -> bool {
        let migration = self.cluster.migration();
        migration.is_kraft_in_charge() && migration.state() == ZkMigrationState::Migration
    }

    /// Returns whether a broker that is not down runs in ZooKeeper mode.
    pub fn has_zookeeper_brokers(&self) -> bool {
        let is_up = |host| self.cluster.state(host) != plan::trace::HostState::Down;
        self.cluster.nodes().any(|(_, host)| self.cluster.is_zookeeper_broker(host) && is_up(host))
    }

    /// Returns since when brokers in ZooKeeper mode have been waiting for changes that the quorum has committed.
    pub fn write_behind_since(&self) -> Option<Instant> {
        self.migration.undelivered.map(|(_, since)| since)
    }

    /// Returns whether a broker has been fenced since before the copy, so that it may still be in ISRs.
    pub fn is_fenced_before_copy(&self, broker: NodeId) -> bool {
        self.migration.fenced_before_copy.contains(&broker)
    }

    /// Returns whether a broker has, after this event, applied a request that was meant for its previous process.
    pub(super) fn has_applied_stale_request(&self, broker: NodeId, after: u64) -> bool {
        self.migration.stale_requests.get(&broker).is_some_and(|event| *event > after)
    }

    /// Returns why the controller does not elect a leader for a partition, or react to the failure of a replica.
    pub fn election_block(&self, log: &LogModel) -> Option<ElectionBlock> {
        let is_unfenced = |node: NodeId| self.cluster.is_fenced(node) == Some(false);
        if log.has_changed_without_leader
            && let Some(state) = &log.partition
            && possible_leaders(state, self.elects_uncleanly_at_once(log)).any(is_unfenced)
        {
            return Some(ElectionBlock::UnfencedTooEarly);
        }
        if self.migration.handovers == 0 {
            return None;
        }
        let state = log.partition.as_ref()?;
        if self.cluster.is_zookeeper_mode() {
            let (_, written_by) = self.migration.znodes.get(&log.id.partition)?;
            return if *written_by > self.migration.controller_epoch {
                Some(ElectionBlock::HighQuorumEpoch)
            } else {
                None
            };
        }
        if self.migration.copied_without_leader.contains(&log.id) {
            let candidates = if self.elects_uncleanly_at_once(log) { &state.replicas } else { &state.isr };
            return if candidates.iter().copied().any(is_unfenced) {
                Some(ElectionBlock::UnfencedBeforeCopy)
            } else {
                None
            };
        }
        let is_stuck =
            state.leader.is_some() && state.isr.iter().any(|node| self.is_fenced_before_copy(*node));
        if !is_stuck {
            return None;
        }
        Some(ElectionBlock::FencedBeforeCopy)
    }

    /// Returns the last fault that changed a znode by hand, which a rollback does too.
    pub fn znode_fault(&self) -> Option<&ContributingEvent> {
        let last = self.firings.0.iter().rfind(|firing| firing.kind == FaultType::Znode)?;
        self.cluster.migrates().then_some(&last.start)
    }

    /// Returns the number of times that a host has lost its metadata log and `quorum-state`: with its disk, or as
    /// a migrating broker, which deletes them at every start.
    pub fn metadata_log_generation(&self, host: HostId) -> u32 {
        self.host(host).map_or(0, |host| host.lost_disks + host.deleted_metadata_logs)
    }

    /// Returns the longest time for which a broker may be silent before the side that is in charge now treats it
    /// as failed.
    pub fn broker_session_timeout(&self) -> Duration {
        let of_quorum = self.config.nodes().map(|node| node.session_timeout);
        let of_quorum = if self.cluster.migration().is_kraft_in_charge() { of_quorum.max() } else { None };
        of_quorum.unwrap_or(self.config.broker_session_timeout)
    }
}

/// Returns whether the quorum has tried to elect a leader for this log when it wrote the record.
fn triggers_election(record: &MetadataEvent, id: &LogId) -> bool {
    match record {
        MetadataEvent::PartitionChanged { log, state, .. } => log == id && state.leader.is_some(),
        _ => matches!(record, MetadataEvent::BrokerUnfenced { .. }),
    }
}

impl ElectionBlock {
    /// Describes the state of the partition.
    pub fn text(self) -> &'static str {
        match self {
            ElectionBlock::HighQuorumEpoch => "the rollback left a higher epoch, KAFKA-20488",
            ElectionBlock::FencedBeforeCopy => {
                "the migration copied an ISR with a broker that was already fenced"
            }
            ElectionBlock::UnfencedBeforeCopy => "the migration copied the partition without a leader",
            ElectionBlock::UnfencedTooEarly => "a new disk or replica waits for the next election",
        }
    }
}

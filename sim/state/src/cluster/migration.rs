//! The state of a migration from ZooKeeper to KRaft (KIP-866) that the trace shows: the mode of each node, and
//! which side has the valid metadata.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicId};
use broker::metadata::ZkMigrationState;
use broker::trace::{MetadataEvent, Observation};
use broker::zookeeper_client::Zxid;
use broker::zookeeper_controller::migration::{Failure, MigrationEvent};
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use plan::trace::{EventData, MigrationStep, WorldEvent};
use plan::{HostId, NodeMode};

use super::Commit;

/// A failure of a migration after which neither ZooKeeper nor the quorum has metadata that all nodes follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigrationBreakdown {
    /// A new quorum has taken over although `/migration` was left from an earlier attempt. It skips the copy, and
    /// deletes every topic from ZooKeeper (KAFKA-17146).
    StaleZnode,
    /// The copy is committed, but `/migration` does not record it, so no driver ever continues.
    CopyNotRecorded,
    /// `/migration` was deleted while the quorum runs, so no driver ever continues.
    ZnodeDeleted,
    /// `/controller` was deleted while the quorum runs, so a broker becomes a second controller.
    TwoControllers,
    /// A rollback has discarded changes that the quorum had committed and ZooKeeper lacks.
    ChangesDiscarded,
    /// A broker has marked a topic for deletion after the takeover, and the copy has that topic. Such a write has no
    /// condition on the controller epoch (`AdminZkClient.deleteTopic`).
    DeletionUndone,
}

impl MigrationBreakdown {
    /// Returns whether this can happen although the operator follows the documented steps.
    pub fn is_unavoidable(self) -> bool {
        matches!(self, Self::CopyNotRecorded | Self::DeletionUndone)
    }
}

/// The state of a migration. It stays at its default in a run without one.
#[derive(Debug, Clone, Default)]
pub struct Migration {
    /// The mode of the current or last process of each node that the operator has configured.
    modes: VecMap<HostId, NodeMode>,
    /// The number of quorums that have been provisioned.
    attempt: u32,
    has_quorum: bool,
    state: ZkMigrationState,
    /// The highest offset that the current quorum has reported.
    last: Option<Offset>,
    /// The offset of the quorum's last change that it has to write to ZooKeeper.
    last_change: Option<Offset>,
    /// The number of times that the side in charge has changed. It is odd while KRaft is in charge.
    handovers: u32,
    /// Whether `/controller` names a KRaft controller.
    is_claimed: bool,
    /// Whether `/migration` was deleted while the current quorum was in charge.
    is_znode_deleted: bool,
    /// The offset that `/migration` has, or had when it was deleted. `None` before the copy is recorded.
    written: Option<Offset>,
    has_znode: bool,
    /// The last transaction that changed `/controller` or `/migration`.
    zxid: Zxid,
    /// The topics that were marked for deletion in ZooKeeper between the takeover and the end of the copy.
    late_deletions: Vec<TopicId>,
    breakdown: Option<MigrationBreakdown>,
}

impl Migration {
    /// Processes any event but a committed metadata record.
    #[inline]
    pub(super) fn observe(&mut self, host: Option<HostId>, data: &EventData) {
        match (data, host) {
            (EventData::World(WorldEvent::Configured { mode }), Some(host)) => {
                _ = self.modes.insert(host, *mode)
            }
            (EventData::World(WorldEvent::MigrationStep { step }), _) => self.on_step(*step),
            (EventData::Node(Observation::ZkMode(event)), _) if self.attempt > 0 => {
                self.on_zk_mode_event(event)
            }
            _ => {}
        }
    }

    fn on_step(&mut self, step: MigrationStep) {
        match step {
            MigrationStep::Provision => {
                self.attempt += 1;
                self.has_quorum = true;
                (self.state, self.last, self.last_change, self.is_znode_deleted) = Default::default();
                self.late_deletions.clear();
            }
            MigrationStep::RemoveQuorum => self.has_quorum = false,
            _ => {}
        }
    }

    fn on_zk_mode_event(&mut self, event: &ZkModeEvent) {
        match event {
            ZkModeEvent::Committed { zxid, write: ZnodeWrite::Migration(progress) } if *zxid > self.zxid => {
                self.zxid = *zxid;
                self.has_znode = progress.is_some();
                self.is_znode_deleted |= progress.is_none() && self.has_quorum && self.is_kraft_in_charge();
                if let Some(progress) = progress {
                    self.written = Some(progress.kraft_metadata_offset).filter(|offset| *offset > 0);
                }
            }
            ZkModeEvent::Committed { zxid, write: ZnodeWrite::KRaftController(epoch) }
                if *zxid > self.zxid =>
            {
                self.zxid = *zxid;
                self.is_claimed = epoch.is_some();
                let breakdown = if self.is_claimed { self.on_claim() } else { self.on_release() };
                self.breakdown = self.breakdown.or(breakdown);
            }
            ZkModeEvent::Migration(MigrationEvent::Failed(Failure::CopyNotRecorded))
                if self.written.is_none() =>
            {
                self.breakdown.get_or_insert(if self.is_znode_deleted {
                    MigrationBreakdown::ZnodeDeleted
                } else {
                    MigrationBreakdown::CopyNotRecorded
                });
            }
            _ => {}
        }
    }

    fn on_claim(&self) -> Option<MigrationBreakdown> {
        let is_stale =
            self.state == ZkMigrationState::PreMigration && self.has_znode && self.written.is_some();
        if !is_stale {
            return None;
        }
        Some(MigrationBreakdown::StaleZnode)
    }

    /// Handles the deletion of the KRaft controller's znode, after which the brokers elect a controller.
    fn on_release(&mut self) -> Option<MigrationBreakdown> {
        if self.state == ZkMigrationState::PostMigration {
            return None;
        }
        self.handovers += u32::from(self.is_kraft_in_charge());
        if self.has_quorum {
            Some(MigrationBreakdown::TwoControllers)
        } else if self.last_change > self.written {
            Some(MigrationBreakdown::ChangesDiscarded)
        } else {
            None
        }
    }

    /// Processes a record that ZooKeeper reports.
    pub(super) fn on_zookeeper_commit(&mut self, record: &MetadataEvent) -> Commit {
        if self.is_kraft_in_charge() {
            return Commit::Inactive;
        }
        match record {
            MetadataEvent::TopicDeleted { topic_id, .. } if self.is_claimed => {
                self.late_deletions.push(*topic_id)
            }
            _ => {}
        }
        Commit::Valid
    }

    /// Processes a record that the migration's quorum reports.
    pub(super) fn on_commit(&mut self, offset: Offset, record: &MetadataEvent) -> Commit {
        use MetadataEvent::*;
        if self.last >= Some(offset) {
            return Commit::None;
        }
        self.last = Some(offset);
        match record {
            MigrationStateChanged { state } => {
                self.state = *state;
                self.handovers +=
                    u32::from(*state == ZkMigrationState::Migration && !self.is_kraft_in_charge());
            }
            TopicCreated { topic_id, .. } if self.late_deletions.contains(topic_id) => {
                self.breakdown.get_or_insert(MigrationBreakdown::DeletionUndone);
            }
            TopicCreated { .. }
            | TopicDeleted { .. }
            | PartitionChanged { .. }
            | ConfigChanged { .. }
            | ProducerIdsAllocated { .. }
                if self.is_kraft_in_charge() =>
            {
                self.last_change = Some(offset)
            }
            _ => {}
        }
        if self.is_kraft_in_charge() { Commit::Valid } else { Commit::Inactive }
    }

    /// Returns whether the operator has given this node a mode.
    pub(super) fn is_configured(&self, host: HostId) -> bool {
        self.modes.contains_key(&host)
    }

    /// Returns the mode of a node's current or last process, if the operator has given it one.
    pub fn mode(&self, host: HostId) -> Option<NodeMode> {
        self.modes.get(&host).copied()
    }

    /// Returns the number of quorums that have been provisioned. Each has its own log and epochs.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// Returns whether a quorum has been provisioned, and no rollback has removed it.
    pub fn has_quorum(&self) -> bool {
        self.has_quorum
    }

    /// Returns the migration state that the last quorum has committed.
    pub fn state(&self) -> ZkMigrationState {
        self.state
    }

    /// Returns whether the quorum has the valid metadata: it has committed the copy, and there was no rollback.
    pub fn is_kraft_in_charge(&self) -> bool {
        self.handovers % 2 == 1
    }

    /// Returns how often the side with the valid metadata has changed.
    pub fn handovers(&self) -> u32 {
        self.handovers
    }

    /// Returns whether `/controller` names a KRaft controller, so that no broker can be the controller.
    pub fn is_claimed(&self) -> bool {
        self.is_claimed
    }

    /// Returns whether ZooKeeper lacks a change of topics, configs or producer ids that the quorum has committed.
    pub fn is_zookeeper_behind(&self) -> bool {
        self.is_kraft_in_charge() && self.last_change > self.written
    }

    /// Returns why the migration has broken down, if it has.
    pub fn breakdown(&self) -> Option<MigrationBreakdown> {
        self.breakdown
    }
}

//! The progress of a migration to KRaft, as an operator sees it in logs and metrics.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, NodeId, Offset};
use broker::metadata::ZkMigrationState;
use broker::trace::{MetadataEvent, Observation, QuorumRole};
use broker::zk::ZkModeEvent;
use broker::zk::migration::{DriverState, MigrationEvent};

use crate::nemesis::Change;
use crate::plan::{HostId, NodeMode, Plan};
use crate::trace::{EventData, MigrationStep, WorldEvent};

/// The state of a migration. It stays empty in a run without one.
#[derive(Debug, Clone, Default)]
pub struct MigrationView {
    controllers: Vec<HostId>,
    /// The mode of the current or last process of each node that the operator has configured.
    modes: VecMap<HostId, NodeMode>,
    /// The brokers whose process has completed its startup.
    started: VecSet<HostId>,
    /// The state of the quorum; `None` unless it is provisioned.
    quorum: Option<Quorum>,
}

#[derive(Debug, Clone, Default)]
struct Quorum {
    state: ZkMigrationState,
    /// The leader of the newest epoch that has had one.
    leader: Option<(LeaderEpoch, HostId)>,
    drivers: VecMap<HostId, DriverState>,
    awaited_brokers: Vec<NodeId>,
    /// The offset of the last committed change.
    committed: Offset,
    /// The offset up to which ZooKeeper has the metadata log.
    written: Offset,
}

impl Quorum {
    fn observe(&mut self, host: HostId, event: &Observation) -> Change {
        match event {
            Observation::QuorumRoleChanged { epoch, role: QuorumRole::Leader, .. } => {
                self.leader = self.leader.max(Some((*epoch, host)));
            }
            Observation::MetadataCommitted { offset, record } => {
                self.committed = self.committed.max(*offset);
                if let MetadataEvent::MigrationStateChanged { state } = record {
                    self.state = self.state.max(*state);
                }
            }
            Observation::ZkMode(ZkModeEvent::Migration(event)) => match event {
                MigrationEvent::State(state) => _ = self.drivers.insert(host, *state),
                MigrationEvent::WaitsForBrokers(brokers) => self.awaited_brokers.clone_from(brokers),
                MigrationEvent::Written { offset, .. } => self.written = self.written.max(*offset),
                _ => return Change::NONE,
            },
            _ => return Change::NONE,
        }
        Change::METADATA
    }
}

impl MigrationView {
    pub(super) fn new(plan: &Plan) -> MigrationView {
        MigrationView { controllers: plan.migration_controllers(), ..MigrationView::default() }
    }

    pub(super) fn observe(&mut self, host: Option<HostId>, data: &EventData) -> Change {
        match (data, host) {
            _ if self.controllers.is_empty() => return Change::NONE,
            (EventData::World(WorldEvent::MigrationStep { step }), _) => match step {
                MigrationStep::Provision => self.quorum = Some(Quorum::default()),
                MigrationStep::RemoveQuorum => self.quorum = None,
                _ => {}
            },
            (EventData::World(WorldEvent::Configured { mode }), Some(host)) => {
                self.modes.insert(host, *mode);
            }
            (EventData::World(WorldEvent::Stopped { .. }), Some(host)) => {
                self.started.remove(&host);
                self.quorum.iter_mut().for_each(|quorum| _ = quorum.drivers.remove(&host));
            }
            (EventData::Node(Observation::BrokerState { state: "running" }), Some(host)) => {
                self.started.insert(host);
            }
            (EventData::Node(event), Some(host)) if self.controllers.contains(&host) => {
                return self.quorum.as_mut().map_or(Change::NONE, |quorum| quorum.observe(host, event));
            }
            _ => return Change::NONE,
        }
        Change::METADATA
    }

    /// Returns the mode of a node's current or last process.
    pub fn mode(&self, host: HostId) -> NodeMode {
        self.modes.get(&host).copied().unwrap_or(NodeMode::ZooKeeper)
    }

    /// Returns whether a node's process has completed its startup. A controller has none to complete.
    pub fn has_started(&self, host: HostId) -> bool {
        self.started.contains(&host) || self.controllers.contains(&host)
    }

    /// Returns the controllers, if they are provisioned.
    pub fn controllers(&self) -> Option<&[HostId]> {
        self.quorum.as_ref().map(|_| &self.controllers[..])
    }

    /// Returns whether a host is a controller that is not provisioned.
    pub fn is_absent(&self, host: HostId) -> bool {
        self.quorum.is_none() && self.controllers.contains(&host)
    }

    /// Returns the migration state that the quorum has committed.
    pub fn state(&self) -> ZkMigrationState {
        self.quorum.as_ref().map_or(ZkMigrationState::None, |quorum| quorum.state)
    }

    /// Returns the quorum's leader and the state of its driver, unless that is inactive.
    pub fn driver(&self) -> Option<(HostId, DriverState)> {
        let quorum = self.quorum.as_ref()?;
        let (_, leader) = quorum.leader?;
        Some((leader, *quorum.drivers.get(&leader).filter(|state| **state != DriverState::Inactive)?))
    }

    /// Returns the quorum's leader, if its driver has taken over `/controller`.
    pub fn controller(&self) -> Option<HostId> {
        use DriverState::{BecomeController, WaitForBrokers, WaitForControllerQuorum};
        let (leader, state) = self.driver()?;
        (!matches!(state, WaitForControllerQuorum | WaitForBrokers | BecomeController)).then_some(leader)
    }

    /// Returns the brokers that the driver last waited for.
    pub fn awaited_brokers(&self) -> &[NodeId] {
        self.quorum.as_ref().map_or(&[], |quorum| &quorum.awaited_brokers)
    }

    /// Returns whether ZooKeeper lacks a change that the quorum has committed since the copy.
    pub fn is_zookeeper_behind(&self) -> bool {
        let is_behind = |quorum: &Quorum| quorum.written < quorum.committed;
        self.state() == ZkMigrationState::Migration && self.quorum.as_ref().is_some_and(is_behind)
    }
}

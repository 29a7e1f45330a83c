//! The progress of a migration to KRaft, as an operator sees it in logs and metrics.

use broker::collections::VecMap;
use broker::ids::NodeId;
use broker::metadata::ZkMigrationState;
use broker::trace::Observation;
use broker::zookeeper_controller::ZkModeEvent;
use broker::zookeeper_controller::migration::{DriverState, MigrationEvent};
use plan::trace::{EventData, StopKind, WorldEvent};
use plan::{HostId, Plan};

use super::{ClusterState, StateChanges};
use crate::cluster::Migration;

/// What the processes of a migration have logged. It stays empty in a run without one.
#[derive(Debug, Clone, Default)]
pub(super) struct MigrationLogs {
    controllers: Vec<HostId>,
    drivers: VecMap<HostId, DriverState>,
    awaited_brokers: Vec<NodeId>,
}

impl MigrationLogs {
    pub fn new(plan: &Plan) -> MigrationLogs {
        MigrationLogs { controllers: plan.migration_controllers(), ..MigrationLogs::default() }
    }

    pub fn observe(&mut self, host: HostId, data: &EventData) -> StateChanges {
        if let EventData::Node(Observation::ZkMode(ZkModeEvent::TopicIdRefused { .. })) = data {
            return StateChanges::METADATA;
        }
        if self.controllers.is_empty() {
            return StateChanges::NONE;
        }
        match data {
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                self.drivers.remove(&host);
            }
            EventData::Node(Observation::BrokerState { state: "running" }) => {}
            EventData::Node(Observation::ZkMode(ZkModeEvent::Migration(event))) => match event {
                MigrationEvent::State(state) => _ = self.drivers.insert(host, *state),
                MigrationEvent::WaitsForBrokers(brokers) => self.awaited_brokers.clone_from(brokers),
                _ => {}
            },
            EventData::Node(Observation::ZkMode(ZkModeEvent::Committed { .. })) => {}
            _ => return StateChanges::NONE,
        }
        StateChanges::METADATA
    }
}

impl ClusterState {
    /// Returns the state of the migration.
    pub fn migration(&self) -> &Migration {
        self.cluster.migration()
    }

    /// Returns whether a node of a migration has completed its startup. A controller has none to complete.
    pub fn has_started(&self, host: HostId) -> bool {
        self.cluster.has_started(host) || self.migration_logs.controllers.contains(&host)
    }

    /// Returns whether a host is a controller of a migration that is not provisioned.
    pub(super) fn is_absent(&self, host: HostId) -> bool {
        self.migration_logs.controllers.contains(&host) && !self.migration().has_quorum()
    }

    /// Returns the state of the migration driver on the active KRaft controller, unless it is inactive.
    pub fn driver_state(&self) -> Option<DriverState> {
        let state = self.migration_logs.drivers.get(&self.cluster.kraft_controller()?);
        state.copied().filter(|state| *state != DriverState::Inactive)
    }

    /// Returns the brokers that the migration driver last waited for.
    pub fn awaited_brokers(&self) -> &[NodeId] {
        &self.migration_logs.awaited_brokers
    }

    /// Returns the members of each quorum that the cluster depends on now. A migration depends on two.
    pub fn quorums(&self) -> Vec<Vec<HostId>> {
        let migration = self.migration();
        if !migration.has_quorum() || migration.state() == ZkMigrationState::PostMigration {
            return vec![self.quorum_members()];
        }
        vec![self.ensemble().servers().to_vec(), self.migration_logs.controllers.clone()]
    }
}

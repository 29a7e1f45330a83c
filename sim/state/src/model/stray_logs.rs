//! Logs of deleted topics that keep a broker in ZooKeeper mode from hosting a new topic of the same name.
//!
//! A broker keeps such a log if it was down while a reassignment removed its replica, or while a KRaft controller
//! deleted the topic. Source: `findings/zookeeper-stray-replica-blocks-new-topic.sh`.

use broker::collections::VecSet;
use broker::ids::LogId;
use broker::trace::Observation;
use broker::zookeeper_controller::ZkModeEvent;
use broker::zookeeper_controller::migration::{DriverState, MigrationEvent};
use plan::HostId;
use plan::trace::TraceEvent;

use super::{LogModel, Model};

/// The replicas that a broker has refused with INCONSISTENT_TOPIC_ID, and has not created since.
#[derive(Debug, Clone, Default)]
pub(super) struct RefusedReplicas(VecSet<(HostId, LogId)>);

impl Model {
    /// Records the start and the end of each refusal. A new active KRaft controller ends all of them, because its
    /// full LeaderAndIsr request deletes stray logs.
    pub(super) fn track_stray_logs(&mut self, event: &TraceEvent, data: &Observation) {
        let Some(host) = event.host else { return };
        match data {
            Observation::ZkMode(ZkModeEvent::TopicIdRefused { log }) => self.on_refusal(event, host, log),
            Observation::LogCreated { log } => {
                _ = self.zookeeper.refused_replicas.0.remove(&(host, log.clone()))
            }
            Observation::ZkMode(ZkModeEvent::Migration(MigrationEvent::State(DriverState::DualWrite))) => {
                self.zookeeper.refused_replicas.0.clear()
            }
            _ => {}
        }
    }

    /// Accepts a refusal only if the broker does have the log of a deleted topic with that name.
    fn on_refusal(&mut self, event: &TraceEvent, host: HostId, id: &LogId) {
        let is_stray = |log: &LogModel| {
            log.is_deleted && log.id.partition == id.partition && log.id != *id && log.replica(host).is_some()
        };
        if let Some(index) = self.index_of(id)
            && self.logs.iter().any(is_stray)
        {
            self.zookeeper.refused_replicas.0.insert((host, id.clone()));
            let description = format!("{} still has the log of the deleted {id}", self.name(host));
            self.record_evidence(event, Some(index), description);
        }
    }

    /// Returns whether a broker cannot create its replica of this log until its stray log is deleted.
    pub(super) fn is_refused(&self, log: &LogModel, host: HostId) -> bool {
        self.zookeeper.refused_replicas.0.iter().any(|(other, id)| *other == host && *id == log.id)
    }
}

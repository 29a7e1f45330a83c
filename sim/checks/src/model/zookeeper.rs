//! What the model needs only in ZooKeeper mode, where the controller learns of a change after ZooKeeper has
//! committed it, and brokers later still.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, NodeId};
use broker::time::{Duration, Instant};
use broker::trace::{Election, MetadataEvent, Observation};
use broker::zk::ZkModeEvent;
use engine::plan::HostId;
use engine::trace::TraceEvent;

use super::{LogModel, Model, Step};

/// The time for the controller to handle a change once it is connected to ZooKeeper. Source: ours.
const CONTROLLER_DELAY: Duration = Duration::from_secs(10);

/// The reason why a replica that has lost records in a crash is in the ISR after its restart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnnoticedRestart {
    /// The controller took over after the crash, and found the broker registered again.
    NewController,
    /// The leader's proposal to add the replica concerned its previous process. Only KRaft compares the
    /// broker epochs in AlterPartition (KIP-903).
    StaleProposal,
}

/// The events at which a replica was last proposed for the ISR, and last joined it.
#[derive(Debug, Clone, Copy, Default)]
struct Expansion {
    proposed: u64,
    committed: u64,
    /// Whether a leader in KRaft mode made the proposal, so that the controller compared the broker epochs.
    has_broker_epochs: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ZooKeeperMode {
    /// The event at which a controller last became active.
    controller_event: u64,
    /// When the znode of each broker was last deleted.
    expired_at: VecMap<NodeId, Instant>,
    /// The event at which each broker last got its first request from the controller.
    noticed: VecMap<NodeId, u64>,
    /// The brokers that have applied UpdateMetadata since a broker, topic or partition last changed.
    informed: VecSet<HostId>,
    /// The last expansion of an ISR, by log and broker.
    expansions: VecMap<(usize, NodeId), Expansion>,
}

impl Model {
    /// Processes an event of a node or server, after the rest of the model.
    pub(super) fn track_zookeeper_mode(&mut self, event: &TraceEvent, data: &Observation, step: &mut Step) {
        let is_zookeeper_broker = event.host.is_some_and(|host| self.cluster.is_zookeeper_broker(host));
        let state = &mut self.zookeeper_mode;
        state.noticed.extend(step.started_serving.map(|broker| (broker, event.event)));
        match data {
            Observation::ControllerActive { active: true, .. } if is_zookeeper_broker => {
                state.controller_event = event.event
            }
            Observation::ZkMode(ZkModeEvent::ControlRequest { api, error: None, .. }) => {
                state.informed.extend(event.host.filter(|_| *api == "UpdateMetadata"));
                if let Some(broker) = step.started_serving {
                    self.on_broker_registered(broker);
                }
            }
            Observation::IsrProposed { from, to, .. } => {
                for key in
                    to.iter().filter(|node| !from.contains(node)).filter_map(|node| step.log.zip(Some(*node)))
                {
                    let expansion = state.expansions.entry(key).or_default();
                    (expansion.proposed, expansion.has_broker_epochs) = (event.event, !is_zookeeper_broker);
                }
            }
            Observation::MetadataCommitted { record, .. } if step.is_new_metadata => {
                state.on_metadata_record(event, record, step)
            }
            Observation::ZooKeeper(_) => {
                step.is_quorum_incomplete = self.cluster.ensemble().has_lost_commits()
            }
            _ => {}
        }
    }

    /// Returns whether the committed metadata may be that of an earlier `serve` process, which ZooKeeper reports
    /// again from its data directory. That ends with the first controller of this process.
    pub fn may_replay_earlier_run(&self) -> bool {
        self.config.has_external_clients
            && self.cluster.is_zookeeper_mode()
            && self.zookeeper_mode.controller_event == 0
    }

    /// Returns whether a broker has been sent metadata since the last change that the controller announces.
    pub(super) fn is_informed(&self, host: HostId) -> bool {
        self.zookeeper_mode.informed.contains(&host)
    }

    /// Returns whether the ZooKeeper controller may still treat a broker as live whose znode is gone. It learns of
    /// the deletion through a watch, and may first have to find a working server, which takes up to a session.
    pub fn may_seem_live(&self, broker: NodeId) -> bool {
        let bound = self.config.broker_session_timeout + self.nodes_clock_loss() + CONTROLLER_DELAY;
        let expired_at = self.zookeeper_mode.expired_at.get(&broker);
        expired_at.is_some_and(|at| self.now - *at <= bound || !self.is_fault_free_for(bound, &[]))
    }

    /// Returns the replicas that a leader may no longer know, although ZooKeeper still lists them. Once all
    /// target replicas of a reassignment are in sync, the controller first sends those alone to the leader.
    /// Source: `KafkaController.onPartitionReassignment`, steps B3 to B7.
    pub fn released_replicas<'a>(&self, log: &'a LogModel) -> &'a [NodeId] {
        let state = log.partition.as_ref().filter(|state| {
            self.cluster.is_zookeeper_mode()
                && state.replicas.iter().all(|node| state.removing.contains(node) || state.isr.contains(node))
        });
        state.map_or(&[], |state| &state.removing)
    }

    /// Returns why a replica that has lost records is in the ISR without having fetched them again, if ZooKeeper
    /// mode allows that.
    pub fn unnoticed_restart(&self, log: &LogModel, host: HostId) -> Option<UnnoticedRestart> {
        let (state, node) =
            (&self.zookeeper_mode, self.node_of(host).filter(|_| self.config.is_zookeeper_mode())?);
        let crash = log.replica(host)?.lost.as_ref()?.event;
        let expansion = state.expansions.get(&(self.index_of(&log.id)?, node)).copied().unwrap_or_default();
        let restart = state.noticed.get(&node).copied().filter(|noticed| *noticed > crash);
        if !log.partition.as_ref()?.isr.contains(&node) || restart.is_some_and(|at| expansion.proposed > at) {
            return None;
        }
        match () {
            () if expansion.committed > crash => {
                (!expansion.has_broker_epochs).then_some(UnnoticedRestart::StaleProposal)
            }
            () => (state.controller_event > crash).then_some(UnnoticedRestart::NewController),
        }
    }
}

impl LogModel {
    /// Forgets the batches that the leader of an epoch no longer has when it begins to lead in it again.
    pub(super) fn resume_epoch(&mut self, host: HostId, epoch: LeaderEpoch) {
        let end = self.replica(host).map_or(0, |replica| replica.chain.end());
        let Some(appends) = self.appends_by_epoch.get_mut(&epoch).filter(|one| one.leader == host) else {
            return;
        };
        let kept = appends.batches.partition_point(|batch| batch.end() <= end);
        if kept < appends.batches.len() {
            appends.batches.truncate(kept);
            appends.rewritten_from = Some(appends.rewritten_from.map_or(end, |from| from.min(end)));
        }
    }
}

impl ZooKeeperMode {
    fn on_metadata_record(&mut self, event: &TraceEvent, record: &MetadataEvent, step: &Step) {
        match record {
            MetadataEvent::ConfigChanged { .. } | MetadataEvent::ProducerIdsAllocated { .. } => return,
            // The KRaft controller has taken over.
            MetadataEvent::MigrationStateChanged { .. } => self.controller_event = event.event,
            MetadataEvent::BrokerFenced { broker } => _ = self.expired_at.insert(*broker, event.at),
            MetadataEvent::PartitionChanged { election: Election::None, state, .. } => {
                let before = step.partition.as_ref().and_then(|change| change.before.as_ref());
                let joined =
                    state.isr.iter().filter(|node| before.is_some_and(|before| !before.isr.contains(node)));
                for key in joined.filter_map(|node| step.log.zip(Some(*node))) {
                    self.expansions.entry(key).or_default().committed = event.event;
                }
            }
            _ => {}
        }
        self.informed.clear();
    }
}

//! What the model needs only in ZooKeeper mode, where the controller learns of a change after ZooKeeper has
//! committed it, and brokers later still.

use broker::collections::{VecMap, VecSet};
use broker::ids::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use broker::time::{Duration, Instant};
use broker::trace::{AppendRole, Election, MetadataEvent, Observation};
use broker::zookeeper_controller::ZkModeEvent;
use plan::HostId;
use plan::trace::TraceEvent;

use super::{ContributingEvent, HashChain, LogModel, Model, ModelStep, PartitionStep};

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
    /// A migrating broker has no epoch in the quorum until it has registered there, so it accepted a request for
    /// its previous process. Source: `ZkBrokerEpochManager.isBrokerEpochStale`.
    StaleRequest,
}

/// The events at which a replica was last proposed for the ISR, and last joined it.
#[derive(Debug, Clone, Copy, Default)]
struct Expansion {
    proposed: u64,
    committed: u64,
    /// Whether a leader in KRaft mode made the proposal, so that the controller compared the broker epochs.
    has_broker_epochs: bool,
}

/// The parts of the model that only a cluster with ZooKeeper needs.
#[derive(Debug, Clone, Default)]
pub(super) struct ZooKeeperModel {
    mode: ZooKeeperMode,
    pub(super) resent_writes: super::resent_writes::ResentWrites,
    pub(super) refused_replicas: super::stray_logs::RefusedReplicas,
    pub(super) partial_metadata: super::partial_metadata::PartialMetadata,
}

#[derive(Debug, Clone, Default)]
struct ZooKeeperMode {
    /// The event at which a controller last became active.
    controller_event: u64,
    /// The highest controller epoch in a request that a broker has applied, and the event of the first such
    /// request.
    first_request: (i32, u64),
    /// The events at which each broker has registered.
    registrations: VecMap<NodeId, Vec<u64>>,
    /// When the znode of each broker was last deleted.
    expired_at: VecMap<NodeId, Instant>,
    /// The broker epoch of each broker's last registration.
    broker_epochs: VecMap<NodeId, BrokerEpoch>,
    /// The brokers of whose expiry the controller has learned, by a watch or at its election.
    known_dead: VecSet<NodeId>,
    /// By log and leader epoch, the replicas that a reassignment was removing, if that epoch began with all
    /// target replicas in sync.
    released: VecMap<(usize, LeaderEpoch), Vec<NodeId>>,
    /// The event at which each broker last got its first request from the controller.
    noticed: VecMap<NodeId, u64>,
    /// The last expansion of an ISR, by log and broker.
    expansions: VecMap<(usize, NodeId), Expansion>,
}

impl Model {
    /// Processes an event of a node or server, after the rest of the model.
    pub(super) fn track_zookeeper_mode(
        &mut self,
        event: &TraceEvent,
        data: &Observation,
        step: &mut ModelStep,
    ) {
        let is_zookeeper_broker = event.host.is_some_and(|host| self.cluster.is_zookeeper_broker(host));
        self.track_resent_writes(event, data, step);
        self.track_partial_metadata(event, data);
        self.track_stray_logs(event, data);
        step.diverged_at = self.divergence(event, data, step);
        let state = &mut self.zookeeper.mode;
        state.noticed.extend(step.started_serving.map(|broker| (broker, event.event)));
        match data {
            Observation::ControllerActive { active: true, .. } if is_zookeeper_broker => {
                state.controller_event = event.event;
                let expired =
                    state.expired_at.keys().filter(|node| self.cluster.is_fenced(**node) == Some(true));
                state.known_dead = expired.copied().collect();
            }
            Observation::ZkMode(ZkModeEvent::BrokerLost { broker, broker_epoch })
                if state.broker_epochs.get(broker) == Some(broker_epoch)
                    && self.cluster.controller() == event.host =>
            {
                state.known_dead.insert(*broker);
            }
            Observation::ZkMode(ZkModeEvent::ControlRequest { controller_epoch, error: None, .. }) => {
                if *controller_epoch > state.first_request.0 {
                    state.first_request = (*controller_epoch, event.event);
                }
                if let Some(broker) = step.started_serving {
                    self.on_broker_registered(broker);
                }
            }
            Observation::IsrProposed { from, to, .. } => {
                for key in
                    to.iter().filter(|node| !from.contains(node)).filter_map(|node| step.log.zip(Some(*node)))
                {
                    let expansion = state.expansions.entry(key).or_default();
                    expansion.proposed = event.event;
                    expansion.has_broker_epochs = !is_zookeeper_broker;
                }
            }
            Observation::MetadataCommitted { record, .. } if step.is_new_metadata => {
                state.on_metadata_record(event, record, step);
                match &step.partition {
                    Some(change) if change.before.is_some() => self.on_state_written(change),
                    Some(change) if self.cluster.is_zookeeper_mode() => self.on_first_state(event, change),
                    _ => {}
                }
            }
            Observation::HighWatermark { leader: Some(view), to, .. } => {
                if let Some(index) = step.log {
                    self.on_leader_commit(event, index, view.leader_epoch, *to);
                }
            }
            Observation::ZooKeeper(_) => {
                step.is_quorum_incomplete = self.cluster.ensemble().has_lost_commits()
            }
            _ => {}
        }
    }

    fn on_state_written(&mut self, change: &PartitionStep) {
        let log = &mut self.logs[change.log];
        let mode = &mut self.zookeeper.mode;
        let Some((before, state)) = change.before.as_ref().zip(log.partition.as_ref()) else { return };
        if state.leader_epoch > before.leader_epoch
            && !state.removing.is_empty()
            && state.has_targets_in_sync()
        {
            mode.released.insert((change.log, state.leader_epoch), state.removing.clone());
        }
        let cluster = &self.cluster;
        let replicas = &log.replicas;
        let committed = &log.committed;
        log.committed_without.retain(|host, _| {
            cluster.node_of(*host).is_some_and(|node| state.isr.contains(&node))
                && !replicas.get(host).is_some_and(|replica| replica.chain.contains(committed))
        });
    }

    /// Records the released ISR members that lack what the leader of `epoch`, which may be stale, has committed.
    fn on_leader_commit(&mut self, event: &TraceEvent, index: usize, epoch: LeaderEpoch, to: Offset) {
        let released = if self.cluster.is_zookeeper_mode() {
            self.zookeeper.mode.released.get(&(index, epoch))
        } else {
            None
        };
        for node in released.cloned().unwrap_or_default() {
            let (Some(host), log) = (self.host_of(node), &self.logs[index]) else { continue };
            let both = log.replica(host).zip(event.host.and_then(|leader| log.replica(leader)));
            let has_all =
                both.is_some_and(|(replica, leader)| replica.chain.divergence_offset(&leader.chain) >= to);
            if !has_all && log.partition.as_ref().is_some_and(|state| state.isr.contains(&node)) {
                let description =
                    format!("a reassignment releases broker {node}, and records are committed without it");
                let since = ContributingEvent::event(event, description);
                self.logs[index].committed_without.entry(host).or_insert(since);
            }
        }
    }

    /// Returns [`ModelStep::diverged_at`]: a follower appends beyond a rewritten offset at which it differs, its leader
    /// counts it as caught up beyond that offset, or a new leader has the follower's epoch beyond that offset.
    fn divergence(&self, event: &TraceEvent, data: &Observation, step: &ModelStep) -> Option<Offset> {
        let index = step.log.filter(|index| self.logs[*index].has_rewritten_epoch)?;
        let offset_of = |node: &NodeId| self.rewritten_offset(index, self.host_of(*node)?);
        match data {
            Observation::Appended { role: AppendRole::Follower, .. } => {
                self.rewritten_offset(index, event.host?)
            }
            Observation::IsrProposed { from, to, .. } => {
                to.iter().filter(|node| !from.contains(node)).find_map(offset_of)
            }
            Observation::HighWatermark { leader: Some(view), to, .. } if step.is_current_leader => {
                view.maximal_isr.iter().filter_map(offset_of).find(|offset| offset < to)
            }
            Observation::BecameLeader { .. } => {
                let replicas = &self.logs[index].replicas;
                let leader = &replicas.get(&event.host?)?.chain;
                replicas.iter().find_map(|(host, replica)| {
                    let offset = self.rewritten_offset(index, *host)?;
                    let epoch = replica.chain.epoch_at(offset)?;
                    let end = leader.epoch_end(epoch);
                    if end > offset && leader.epoch_at(end - 1) == Some(epoch) { Some(offset) } else { None }
                })
            }
            _ => None,
        }
    }

    /// Returns the first offset at which a follower differs from its leader, if one of the two has there what a
    /// restarted leader wrote when it continued its epoch. Leader epochs cannot reveal that difference.
    fn rewritten_offset(&self, index: usize, follower: HostId) -> Option<Offset> {
        let log = &self.logs[index];
        let chains = [&log.replica(follower)?.chain, &log.replica(log.takeover.newest_leader?)?.chain];
        let offset = chains[0].divergence_offset(chains[1]);
        if chains.iter().any(|chain| chain.end() <= offset || !chain.is_anchored()) {
            return None;
        }
        let rewritten_from =
            |chain: &HashChain| log.appends_by_epoch.get(&chain.epoch_at(offset)?)?.rewritten_from;
        let is_rewritten = chains.into_iter().filter_map(rewritten_from).any(|from| from <= offset);
        is_rewritten.then_some(offset)
    }

    /// Returns whether the committed metadata may be that of an earlier `serve` process, which ZooKeeper reports
    /// again from its data directory. That ends with the first controller of this process.
    pub fn may_replay_earlier_run(&self) -> bool {
        self.config.has_external_clients
            && self.cluster.is_zookeeper_mode()
            && self.zookeeper.mode.controller_event == 0
    }

    /// Returns whether the ZooKeeper controller may still treat a broker as live whose znode is gone. It learns of
    /// the deletion through a watch, and may first have to find a working server, which takes up to a session.
    pub fn may_seem_live(&self, broker: NodeId) -> bool {
        let bound = self.config.broker_session_timeout + CONTROLLER_DELAY;
        let expired_at = self.zookeeper.mode.expired_at.get(&broker);
        expired_at.is_some_and(|at| self.now - *at <= bound || !self.is_fault_free_for(bound))
    }

    /// Returns whether the controller has learned that a broker's session has ended. It then removes the
    /// broker from the ISRs in several writes, but neither adds nor elects it.
    pub fn is_known_dead(&self, broker: NodeId) -> bool {
        self.zookeeper.mode.known_dead.contains(&broker)
    }

    /// Returns the replicas that a leader may no longer know, although ZooKeeper still lists them. Once all
    /// target replicas of a reassignment are in sync, the controller first sends those alone to the leader,
    /// with a new leader epoch. Source: `KafkaController.onPartitionReassignment`, steps B3 to B7.
    pub fn released_replicas(&self, log: usize) -> &[NodeId] {
        let Some(state) = &self.logs[log].partition else { return &[] };
        let released = self.zookeeper.mode.released.get(&(log, state.leader_epoch));
        released
            .filter(|nodes| self.cluster.is_zookeeper_mode() && **nodes == state.removing)
            .map_or(&[], Vec::as_slice)
    }

    /// Returns why a replica that has lost records is in the ISR without having fetched them again, if ZooKeeper
    /// mode allows that.
    pub fn unnoticed_restart(&self, log: &LogModel, host: HostId) -> Option<UnnoticedRestart> {
        if !self.config.is_zookeeper_mode() {
            return None;
        }
        let state = &self.zookeeper.mode;
        let node = self.node_of(host)?;
        let crash = log.replica(host)?.lost.as_ref()?.event;
        let expansion = state.expansions.get(&(self.index_of(&log.id)?, node)).copied().unwrap_or_default();
        let restart = state.noticed.get(&node).copied().filter(|noticed| *noticed > crash);
        if !log.partition.as_ref()?.isr.contains(&node) || restart.is_some_and(|at| expansion.proposed > at) {
            return None;
        }
        // A controller reads the registrations before it sends its first request.
        let read_until = Some(state.first_request.1).filter(|first| *first > state.controller_event);
        let registered = state.registrations.get(&node).into_iter().flatten().find(|at| **at > crash);
        let was_found = !self.cluster.is_zookeeper_mode()
            || registered.is_some_and(|at| read_until.is_none_or(|until| *at < until));
        if self.has_applied_stale_request(node, crash) {
            Some(UnnoticedRestart::StaleRequest)
        } else if expansion.committed > crash {
            if expansion.has_broker_epochs { None } else { Some(UnnoticedRestart::StaleProposal) }
        } else if state.controller_event > crash && was_found {
            Some(UnnoticedRestart::NewController)
        } else {
            None
        }
    }
}

impl LogModel {
    /// Notes which batches the leader of an epoch no longer has when it begins to lead in it again.
    pub(super) fn resume_epoch(&mut self, host: HostId, epoch: LeaderEpoch) {
        let end = self.replica(host).map_or(0, |replica| replica.chain.end());
        let Some(appends) = self.appends_by_epoch.get_mut(&epoch).filter(|appends| appends.leader == host)
        else {
            return;
        };
        if appends.batches.last().is_some_and(|batch| batch.end() > end) {
            appends.resumes_at = Some(end);
            self.has_rewritten_epoch = true;
            appends.rewritten_from = Some(appends.rewritten_from.map_or(end, |from| from.min(end)));
        }
    }
}

impl ZooKeeperMode {
    fn on_metadata_record(&mut self, event: &TraceEvent, record: &MetadataEvent, step: &ModelStep) {
        match record {
            // The KRaft controller has taken over.
            MetadataEvent::MigrationStateChanged { .. } => self.controller_event = event.event,
            MetadataEvent::BrokerRegistered { broker, broker_epoch } => {
                self.registrations.entry(*broker).or_default().push(event.event);
                self.broker_epochs.insert(*broker, *broker_epoch);
                self.known_dead.remove(broker);
            }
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
    }
}

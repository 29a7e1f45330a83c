//! The cluster state derived from the trace so far: which machines run, and what the metadata quorum has
//! committed. The nemesis and the checker each keep a copy, because the checker receives events slightly
//! later.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId, Offset};
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::node::SHUTTING_DOWN;
use broker::trace::{MetadataEvent, Observation};
use broker::zk::ZkModeEvent;

use super::{CrashMode, Ensemble, EventData, StopKind, WorldEvent};
use crate::plan::{HostId, HostKind, MetadataQuorum};

/// The run state of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostState {
    /// Running.
    Up,
    /// Paused: the process exists but does not run.
    Paused,
    /// Started but still booting. Only fault injection sees this state; in the trace the machine is still
    /// down.
    Starting,
    /// No process is running.
    Down,
}

impl HostState {
    /// Returns whether the process is running or starting, so that a signal would reach it.
    pub fn is_running(self) -> bool {
        matches!(self, HostState::Up | HostState::Starting)
    }
}

/// Deduplicates committed metadata records, which every controller reports, and reports again after a
/// restart.
#[derive(Debug, Clone, Copy, Default)]
pub struct CommittedMetadata {
    last: Option<Offset>,
}

impl CommittedMetadata {
    /// Records that a controller reported the metadata record at `offset` as committed. Returns `true` if the
    /// offset is higher than every offset reported before, and `false` for a repeated report.
    pub fn is_first_report(&mut self, offset: Offset) -> bool {
        let is_first_report = self.last.is_none_or(|last| offset > last);
        self.last = self.last.max(Some(offset));
        is_first_report
    }
}

/// The last committed state of one broker.
#[derive(Debug, Clone, Default)]
pub struct Broker {
    /// Whether the controller has fenced the broker.
    pub is_fenced: bool,
    /// Whether the broker is in controlled shutdown.
    pub is_shutting_down: bool,
    /// The incarnation in which the broker registered. In ZooKeeper mode it is `None` until the controller has
    /// noticed the registration, and has sent its first request.
    incarnation: Option<u32>,
    is_unregistered: bool,
}

/// The state of one machine.
#[derive(Debug, Clone, Copy)]
struct Host {
    state: HostState,
    /// The current or last incarnation; `None` if the machine has never booted.
    incarnation: Option<u32>,
    /// Whether its broker knows that its registration is invalid, or has a failed log directory.
    needs_restart: bool,
    /// The newest quorum epoch in which the node has persisted a vote.
    voted: Option<LeaderEpoch>,
}

impl Host {
    const NEW: Host = Host { state: HostState::Down, incarnation: None, needs_restart: false, voted: None };
}

/// The state of machines, brokers, features and the active controller.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// The offset of the last committed record that changed the metadata.
    pub last_change: Offset,
    nodes: Vec<Option<NodeId>>,
    host_of: VecMap<NodeId, HostId>,
    hosts: Vec<Host>,
    committed: CommittedMetadata,
    brokers: VecMap<NodeId, Broker>,
    features: VecMap<String, i16>,
    controller: Option<(LeaderEpoch, HostId)>,
    /// The newest quorum epoch in which a vote was lost together with its voter's disk.
    forgotten_vote: Option<LeaderEpoch>,
    quorum: MetadataQuorum,
    ensemble: Ensemble,
}

impl Cluster {
    /// Creates the initial state of these hosts.
    pub fn new<'a>(kinds: impl Iterator<Item = &'a HostKind> + Clone) -> Cluster {
        let nodes: Vec<Option<NodeId>> = kinds.clone().map(HostKind::node_id).collect();
        let hosts = nodes.iter().enumerate();
        Cluster {
            host_of: hosts.filter_map(|(host, node)| Some(((*node)?, HostId(host as u32)))).collect(),
            hosts: vec![Host::NEW; nodes.len()],
            nodes,
            committed: CommittedMetadata::default(),
            brokers: VecMap::new(),
            features: VecMap::new(),
            controller: None,
            forgotten_vote: None,
            quorum: MetadataQuorum::initial(kinds.clone()),
            ensemble: Ensemble::new(MetadataQuorum::ZooKeeper.hosts(kinds).collect()),
            last_change: 0,
        }
    }

    /// Applies one event. Returns whether it is the first report of a committed metadata record.
    pub fn observe(&mut self, host: Option<HostId>, data: &EventData) -> bool {
        match (data, host) {
            (EventData::World(data), Some(host)) => self.world(host, data),
            (EventData::Node(Observation::ControllerActive { epoch, active }), Some(host)) => {
                self.update_controller(host, *epoch, *active);
            }
            (
                EventData::Node(Observation::QuorumStatePersisted { epoch, voted_for: Some(_), .. }),
                Some(host),
            ) => {
                self.hosts[host.0 as usize].voted = Some(*epoch);
            }
            (EventData::Node(Observation::BrokerReplaced | Observation::LogDirFailed { .. }), Some(host)) => {
                self.hosts[host.0 as usize].needs_restart = true;
            }
            (EventData::Node(Observation::ZooKeeper(event)), Some(host)) => {
                self.ensemble.observe(host, event)
            }
            (EventData::Node(event), Some(host)) if let Some(broker) = self.noticed_broker(host, event) => {
                let incarnation = Some(self.incarnation(host));
                self.change(broker, |one| one.incarnation = incarnation);
            }
            // ZooKeeper does not record a controlled shutdown.
            (EventData::Node(Observation::BrokerState { state: SHUTTING_DOWN }), Some(host))
                if self.is_zookeeper_mode() =>
            {
                let broker = self.node_of(host).and_then(|node| self.brokers.get_mut(&node));
                broker.into_iter().for_each(|broker| broker.is_shutting_down = true);
            }
            (EventData::Node(Observation::MetadataCommitted { offset, record: data }), _) => {
                let is_first_report = self.committed.is_first_report(*offset);
                if is_first_report {
                    self.last_change = self.last_change.max(*offset);
                    self.metadata(data);
                }
                return is_first_report;
            }
            _ => {}
        }
        false
    }

    fn world(&mut self, host: HostId, data: &WorldEvent) {
        let state = match data {
            WorldEvent::Started { incarnation } => {
                let host = &mut self.hosts[host.0 as usize];
                (host.incarnation, host.needs_restart) = (Some(*incarnation), false);
                HostState::Up
            }
            WorldEvent::Resumed => HostState::Up,
            WorldEvent::Paused => HostState::Paused,
            // Every machine stops at the end of the run; that is no change of the cluster.
            WorldEvent::Stopped { kind: StopKind::End } => return,
            WorldEvent::Stopped { kind } => {
                if *kind == StopKind::Crash(CrashMode::Wipe) {
                    self.ensemble.on_disk_replaced(host);
                    self.forgotten_vote = self.forgotten_vote.max(self.hosts[host.0 as usize].voted.take());
                }
                HostState::Down
            }
            _ => return,
        };
        self.set_state(host, state);
    }

    /// Sets the run state of a machine.
    pub fn set_state(&mut self, host: HostId, state: HostState) {
        self.hosts[host.0 as usize].state = state;
        if state == HostState::Down {
            self.ensemble.on_host_down(host);
            self.controller = self.controller.filter(|(_, leader)| *leader != host);
        }
    }

    fn update_controller(&mut self, host: HostId, epoch: LeaderEpoch, is_active: bool) {
        let newest = self.controller.map_or(LeaderEpoch::MIN, |(epoch, _)| epoch);
        if is_active && epoch >= newest {
            self.controller = Some((epoch, host));
        } else if !is_active {
            self.controller = self.controller.filter(|(_, leader)| *leader != host);
        }
    }

    fn metadata(&mut self, data: &MetadataEvent) {
        match data {
            MetadataEvent::BrokerRegistered { broker, .. } => {
                let incarnation = self.host_of(*broker).map_or(0, |host| self.incarnation(host));
                let incarnation = (!self.is_zookeeper_mode()).then_some(incarnation);
                let new = Broker { is_fenced: true, incarnation, ..Broker::default() };
                self.brokers.insert(*broker, new);
            }
            MetadataEvent::BrokerUnregistered { broker } => {
                self.change(*broker, |one| (one.is_fenced, one.is_unregistered) = (true, true));
            }
            MetadataEvent::BrokerFenced { broker } => {
                self.change(*broker, |one| one.is_fenced = true);
                // `/controller` goes with the session, whether or not its owner learns of that.
                let expired = self.host_of(*broker).filter(|_| self.is_zookeeper_mode());
                self.controller = self.controller.filter(|(_, host)| Some(*host) != expired);
            }
            MetadataEvent::BrokerUnfenced { broker } => self.change(*broker, |one| one.is_fenced = false),
            MetadataEvent::BrokerShuttingDown { broker } => {
                self.change(*broker, |one| one.is_shutting_down = true);
            }
            MetadataEvent::FeatureChanged { name, level } => _ = self.features.insert(name.clone(), *level),
            MetadataEvent::TopicCreated { .. }
            | MetadataEvent::TopicDeleted { .. }
            | MetadataEvent::PartitionChanged { .. }
            | MetadataEvent::ConfigChanged { .. }
            | MetadataEvent::MigrationStateChanged { .. }
            | MetadataEvent::ProducerIdsAllocated { .. } => {}
        }
    }

    fn change(&mut self, broker: NodeId, change: impl FnOnce(&mut Broker)) {
        // A broker that was loaded from a snapshot has no registration event.
        change(self.brokers.entry(broker).or_insert(Broker { incarnation: Some(0), ..Broker::default() }));
    }

    /// Returns the node on a host.
    pub fn node_of(&self, host: HostId) -> Option<NodeId> {
        self.nodes.get(host.0 as usize).copied().flatten()
    }

    /// Returns whether a host is a Kafka node or a ZooKeeper server.
    pub fn is_server(&self, host: HostId) -> bool {
        self.node_of(host).is_some() || self.ensemble.servers().contains(&host)
    }

    /// Returns the kind of hosts that keep the metadata now.
    pub fn quorum(&self) -> MetadataQuorum {
        self.quorum
    }

    /// Returns whether ZooKeeper keeps the metadata now, and one of the brokers is the controller.
    pub fn is_zookeeper_mode(&self) -> bool {
        self.quorum == MetadataQuorum::ZooKeeper
    }

    /// Returns the state of the ZooKeeper ensemble.
    pub fn ensemble(&self) -> &Ensemble {
        &self.ensemble
    }

    /// Returns the broker on this host if the event, which has not been applied yet, is its first request from
    /// the ZooKeeper controller since it registered.
    pub fn noticed_broker(&self, host: HostId, event: &Observation) -> Option<NodeId> {
        let Observation::ZkMode(ZkModeEvent::ControlRequest { error: None, .. }) = event else { return None };
        self.node_of(host)
            .filter(|node| self.broker(*node).is_some_and(|one| !one.is_fenced && one.incarnation.is_none()))
    }

    /// Returns the host of a node.
    pub fn host_of(&self, node: NodeId) -> Option<HostId> {
        self.host_of.get(&node).copied()
    }

    /// Returns every node with its host.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, HostId)> {
        self.host_of.iter().map(|(node, host)| (*node, *host))
    }

    /// Returns the run state of a machine.
    pub fn state(&self, host: HostId) -> HostState {
        self.hosts[host.0 as usize].state
    }

    /// Returns whether the machine has ever booted.
    pub fn has_booted(&self, host: HostId) -> bool {
        self.hosts[host.0 as usize].incarnation.is_some()
    }

    /// Returns the current or last incarnation of a machine, counting from 0.
    fn incarnation(&self, host: HostId) -> u32 {
        self.hosts[host.0 as usize].incarnation.unwrap_or(0)
    }

    /// Returns a broker's state, if it is registered.
    pub fn broker(&self, node: NodeId) -> Option<&Broker> {
        self.brokers.get(&node).filter(|broker| !broker.is_unregistered)
    }

    /// Returns whether the broker is fenced or unregistered; `None` if it never registered.
    pub fn is_fenced(&self, node: NodeId) -> Option<bool> {
        self.brokers.get(&node).map(|broker| broker.is_fenced)
    }

    /// Returns whether the broker has rebooted since it registered, so that the metadata describes its
    /// previous incarnation. In ZooKeeper mode a new registration counts once the controller has noticed it.
    pub fn has_stale_registration(&self, node: NodeId) -> bool {
        let boot = self.host_of(node).map(|host| self.incarnation(host));
        self.brokers.get(&node).is_some_and(|broker| broker.incarnation != boot)
    }

    /// Returns whether the broker knows that its registration was replaced or removed, or has a failed log
    /// directory. Only a restart recovers it.
    pub fn needs_restart(&self, host: HostId) -> bool {
        self.hosts[host.0 as usize].needs_restart
    }

    /// Returns the committed level of a feature; `None` if none is committed.
    pub fn feature(&self, name: &str) -> Option<i16> {
        self.features.get(name).copied()
    }

    /// Returns whether eligible leader replicas are enabled (KIP-966); false until the feature level is
    /// committed.
    pub fn has_elr(&self) -> bool {
        self.feature(ELIGIBLE_LEADER_REPLICAS).is_some_and(|level| level > 0)
    }

    /// Returns whether a feature that is enabled by default is enabled; true until a level is committed.
    pub fn is_feature_enabled(&self, feature: &str) -> bool {
        self.feature(feature) != Some(0)
    }

    /// Returns whether any metadata record has been committed.
    pub fn has_metadata(&self) -> bool {
        self.committed.last.is_some()
    }

    /// Returns whether this quorum epoch can have a second leader, because a voter with a new disk has
    /// forgotten its vote. Source: KIP-853.
    pub fn may_elect_again(&self, epoch: LeaderEpoch) -> bool {
        self.forgotten_vote >= Some(epoch)
    }

    /// Returns the active controller, unless it is down.
    pub fn controller(&self) -> Option<HostId> {
        self.controller.map(|(_, host)| host)
    }
}

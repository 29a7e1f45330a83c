//! The cluster, as a trace has told of it so far: which machines run, and what the metadata quorum has committed. Faults and the
//! judge each keep one, since the judge hears of everything a little later.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId, Offset};
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::trace::{MetadataFact, Observation};

use super::{CrashMode, Fact, StopKind, WorldFact};
use crate::plan::HostId;

/// What a machine is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostState {
    /// Runs.
    Up,
    /// Lives but does not run.
    Paused,
    /// Was started, and does not run yet. Only whoever controls the world knows: by the facts it is down.
    Starting,
    /// Does not live.
    Down,
}

impl HostState {
    /// Is there a process that a signal would reach?
    pub fn is_awake(self) -> bool {
        matches!(self, HostState::Up | HostState::Starting)
    }
}

/// Every controller states every committed record, and states it again after a restart: the first time is the news.
#[derive(Debug, Clone, Copy, Default)]
pub struct Committed {
    last: Option<Offset>,
}

impl Committed {
    /// Is the record at this offset stated for the first time? Takes note of it.
    pub fn is_news(&mut self, offset: Offset) -> bool {
        let is_news = self.last.is_none_or(|last| offset > last);
        self.last = self.last.max(Some(offset));
        is_news
    }
}

/// One broker, as the quorum has committed it, now or last.
#[derive(Debug, Clone, Default)]
pub struct Broker {
    /// Fenced: the controller takes it for dead.
    pub is_fenced: bool,
    /// On its way out (CTL-3).
    pub is_shutting_down: bool,
    /// The boot in which it registered.
    incarnation: u32,
    is_unregistered: bool,
}

/// One machine.
#[derive(Debug, Clone, Copy)]
struct Host {
    state: HostState,
    /// The boot in which it is or was; `None`: it never was in any.
    incarnation: Option<u32>,
    /// Its broker knows that its registration counts no more, or has a failed log directory.
    is_outcast: bool,
    /// The newest epoch of the metadata quorum in which it gave its vote, as its disk knows.
    voted: Option<LeaderEpoch>,
}

impl Host {
    const NEW: Host = Host { state: HostState::Down, incarnation: None, is_outcast: false, voted: None };
}

/// Machines, brokers, features and the active controller.
#[derive(Debug, Clone)]
pub struct Cluster {
    nodes: Vec<Option<NodeId>>,
    host_of: VecMap<NodeId, HostId>,
    hosts: Vec<Host>,
    committed: Committed,
    brokers: VecMap<NodeId, Broker>,
    features: VecMap<String, i16>,
    controller: Option<(LeaderEpoch, HostId)>,
    /// The newest epoch of the metadata quorum in which a vote was given that went with the disk of its voter.
    forgotten_vote: Option<LeaderEpoch>,
}

impl Cluster {
    /// Before anything has happened. `nodes`: the node on each host, if one is to run there.
    pub fn new(nodes: Vec<Option<NodeId>>) -> Cluster {
        let hosts = nodes.iter().enumerate();
        Cluster {
            host_of: hosts.filter_map(|(host, node)| Some(((*node)?, HostId(host as u32)))).collect(),
            hosts: vec![Host::NEW; nodes.len()],
            nodes,
            committed: Committed::default(),
            brokers: VecMap::new(),
            features: VecMap::new(),
            controller: None,
            forgotten_vote: None,
        }
    }

    /// Takes one fact in. Returns whether it is a committed record of the metadata log that is news.
    pub fn observe(&mut self, host: Option<HostId>, fact: &Fact) -> bool {
        match (fact, host) {
            (Fact::World(fact), Some(host)) => self.world(host, fact),
            (Fact::Node(Observation::ControllerActive { epoch, active }), Some(host)) => {
                self.leads(host, *epoch, *active);
            }
            (Fact::Node(Observation::QuorumStatePersisted { epoch, voted_for: Some(_), .. }), Some(host)) => {
                self.hosts[host.0 as usize].voted = Some(*epoch);
            }
            (Fact::Node(Observation::BrokerReplaced | Observation::LogDirFailed { .. }), Some(host)) => {
                self.hosts[host.0 as usize].is_outcast = true;
            }
            (Fact::Node(Observation::MetadataCommitted { offset, fact }), _) => {
                let is_news = self.committed.is_news(*offset);
                if is_news {
                    self.metadata(fact);
                }
                return is_news;
            }
            _ => {}
        }
        false
    }

    fn world(&mut self, host: HostId, fact: &WorldFact) {
        let state = match fact {
            WorldFact::Started { incarnation } => {
                let host = &mut self.hosts[host.0 as usize];
                (host.incarnation, host.is_outcast) = (Some(*incarnation), false);
                HostState::Up
            }
            WorldFact::Resumed => HostState::Up,
            WorldFact::Paused => HostState::Paused,
            // Every machine stops when the run is over: that says nothing about the cluster.
            WorldFact::Stopped { kind: StopKind::End } => return,
            WorldFact::Stopped { kind } => {
                if *kind == StopKind::Crash(CrashMode::Wipe) {
                    self.forgotten_vote = self.forgotten_vote.max(self.hosts[host.0 as usize].voted.take());
                }
                HostState::Down
            }
            _ => return,
        };
        self.set_state(host, state);
    }

    /// A machine does something else from now on.
    pub fn set_state(&mut self, host: HostId, state: HostState) {
        self.hosts[host.0 as usize].state = state;
        if state == HostState::Down {
            self.controller = self.controller.filter(|(_, leader)| *leader != host);
        }
    }

    fn leads(&mut self, host: HostId, epoch: LeaderEpoch, is_active: bool) {
        let newest = self.controller.map_or(LeaderEpoch::MIN, |(epoch, _)| epoch);
        if is_active && epoch >= newest {
            self.controller = Some((epoch, host));
        } else if !is_active {
            self.controller = self.controller.filter(|(_, leader)| *leader != host);
        }
    }

    fn metadata(&mut self, fact: &MetadataFact) {
        match fact {
            MetadataFact::BrokerRegistered { broker, .. } => {
                let incarnation = self.host_of(*broker).map_or(0, |host| self.incarnation(host));
                let new = Broker { is_fenced: true, incarnation, ..Broker::default() };
                self.brokers.insert(*broker, new);
            }
            MetadataFact::BrokerUnregistered { broker } => {
                self.change(*broker, |one| (one.is_fenced, one.is_unregistered) = (true, true));
            }
            MetadataFact::BrokerFenced { broker } => self.change(*broker, |one| one.is_fenced = true),
            MetadataFact::BrokerUnfenced { broker } => self.change(*broker, |one| one.is_fenced = false),
            MetadataFact::BrokerShuttingDown { broker } => {
                self.change(*broker, |one| one.is_shutting_down = true);
            }
            MetadataFact::FeatureChanged { name, level } => _ = self.features.insert(name.clone(), *level),
            MetadataFact::TopicCreated { .. }
            | MetadataFact::TopicDeleted { .. }
            | MetadataFact::PartitionChanged { .. }
            | MetadataFact::ConfigChanged { .. }
            | MetadataFact::ProducerIdsAllocated { .. } => {}
        }
    }

    fn change(&mut self, broker: NodeId, change: impl FnOnce(&mut Broker)) {
        // Of whom a snapshot told, nobody has stated the registration.
        change(self.brokers.entry(broker).or_default());
    }

    /// The node on a host.
    pub fn node_of(&self, host: HostId) -> Option<NodeId> {
        self.nodes.get(host.0 as usize).copied().flatten()
    }

    /// The host of a node.
    pub fn host_of(&self, node: NodeId) -> Option<HostId> {
        self.host_of.get(&node).copied()
    }

    /// Every node with its host.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, HostId)> {
        self.host_of.iter().map(|(node, host)| (*node, *host))
    }

    /// What a machine is doing.
    pub fn state(&self, host: HostId) -> HostState {
        self.hosts[host.0 as usize].state
    }

    /// Has the machine ever run?
    pub fn has_booted(&self, host: HostId) -> bool {
        self.hosts[host.0 as usize].incarnation.is_some()
    }

    /// Which boot a machine is in, or was in last; they count from 0.
    fn incarnation(&self, host: HostId) -> u32 {
        self.hosts[host.0 as usize].incarnation.unwrap_or(0)
    }

    /// A registered broker.
    pub fn broker(&self, node: NodeId) -> Option<&Broker> {
        self.brokers.get(&node).filter(|broker| !broker.is_unregistered)
    }

    /// Is the broker fenced, or not registered any more? `None`: it never was.
    pub fn is_fenced(&self, node: NodeId) -> Option<bool> {
        self.brokers.get(&node).map(|broker| broker.is_fenced)
    }

    /// Has the broker booted since it registered? Then what the metadata say of it is about its last life.
    pub fn is_returning(&self, node: NodeId) -> bool {
        let boot = self.host_of(node).map(|host| self.incarnation(host));
        self.brokers.get(&node).is_some_and(|broker| Some(broker.incarnation) != boot)
    }

    /// Does the broker know that the controller has another registration of it, or none, or has a log directory of it failed?
    /// Nothing but a restart brings it back.
    pub fn is_outcast(&self, host: HostId) -> bool {
        self.hosts[host.0 as usize].is_outcast
    }

    /// The committed level of a feature; `None`: nobody has set it.
    pub fn feature(&self, name: &str) -> Option<i16> {
        self.features.get(name).copied()
    }

    /// Are eligible leader replicas kept (KIP-966)? Not before the feature's level is committed.
    pub fn has_elr(&self) -> bool {
        self.feature(ELIGIBLE_LEADER_REPLICAS).is_some_and(|level| level > 0)
    }

    /// Is a feature on that is so by default? Until its level is committed, the default counts.
    pub fn is_on(&self, feature: &str) -> bool {
        self.feature(feature) != Some(0)
    }

    /// Has any record of the metadata log been committed?
    pub fn has_metadata(&self) -> bool {
        self.committed.last.is_some()
    }

    /// Can this epoch of the metadata quorum have a second leader? A voter with a new disk does not know that it has voted there.
    /// Source: KIP-853.
    pub fn may_elect_again(&self, epoch: LeaderEpoch) -> bool {
        self.forgotten_vote >= Some(epoch)
    }

    /// The active controller, if it lives.
    pub fn controller(&self) -> Option<HostId> {
        self.controller.map(|(_, host)| host)
    }
}

//! The hosts that stay out of service at the end of a run, and what cannot recover without them.

use broker::collections::VecMap;
use broker::ids::{NodeId, Offset};
use broker::time::Duration;
use broker::trace::{Load, Observation};
use plan::trace::{EventData, HostFailure, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, MetadataQuorum};
use reports::model::ProcessExit;

use super::{ContributingEvent, LogModel, Model};

/// The time that a broker gets to be unfenced, beyond the expiry of its old session. Source: ours.
const STARTUP_TIME: Duration = Duration::from_secs(20);

/// A host that stays down, paused or isolated.
#[derive(Debug, Clone)]
pub struct OutOfService {
    /// The fault or event that took the host out of service.
    pub since: ContributingEvent,
    /// The failure that keeps the host down, unless the scenario removed it.
    pub failure: Option<HostFailure>,
}

/// The reason why a partition never accepts writes again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PermanentOutage {
    /// Every replica that may be elected is out of service.
    Offline,
    /// Fewer replicas remain than this `min.insync.replicas`.
    BelowMinIsr(i32),
    /// The partition needs a new leader or ISR, and the metadata quorum is lost.
    NoQuorum(MetadataQuorum),
    /// A [`super::ResentWrite`] has left the partition without a leader, or with an ISR that cannot commit.
    ResentWrite,
    /// The partition needs a new leader or ISR, and the migration keeps the controller from changing it.
    ElectionBlocked(super::ElectionBlock),
}

/// The hosts, disks and voters that the cluster has lost for good.
#[derive(Debug, Clone, Default)]
pub(super) struct Losses {
    /// The hosts that the settle phase does not bring back.
    pub(super) out_of_service: VecMap<HostId, OutOfService>,
    /// Whether any host lost its whole disk. Replacing a single log directory does not count.
    pub(super) has_replaced_disks: bool,
    /// The newest voter set in the metadata log, with its offset. There is none in a static quorum.
    recorded_voters: Option<(Offset, Vec<NodeId>)>,
    /// The members of that set whose disk was replaced, each with its fault. They return as observers (KIP-853).
    replaced_voters: VecMap<HostId, ContributingEvent>,
}

impl Model {
    /// Notes whether a process that exits or is killed by its probe should have been working. Call it before the
    /// event changes the model.
    pub(super) fn track_failures(&mut self, event: &TraceEvent) {
        let Some(id) = event.host else { return };
        let index = id.0 as usize;
        let is_overdue = match &event.data {
            EventData::Node(Observation::LoadStarted { load: Load::Logs, .. }) => {
                self.hosts[index].recovered_at = Some(event.at + self.max_recovery_time(id));
                return;
            }
            EventData::World(WorldEvent::FaultFired { id: fault, .. }) if fault == ProcessExit::PROBE => {
                self.hosts[index].was_killed_by_probe = true;
                let ready = self.undisturbed_since().max(self.hosts[index].recovered_at);
                let allowed = self.config.broker_session_timeout + STARTUP_TIME;
                self.is_running(id)
                    && match self.node_of(id) {
                        Some(_) => ready.is_some_and(|ready| event.at > ready + allowed),
                        None => self.is_poll_overdue(id),
                    }
            }
            EventData::World(WorldEvent::Stopped { kind: kind @ StopKind::Halt { .. } }) => {
                // In ZooKeeper mode a broker cannot start while its previous session lasts.
                self.is_server(id) && !kind.is_controlled_shutdown() && !self.cluster.has_stale_znode(id)
            }
            EventData::World(WorldEvent::Started { .. }) => {
                if let Some(host) = self.hosts.get_mut(index) {
                    host.was_killed_by_probe = false;
                }
                return;
            }
            _ => return,
        };
        let is_healthy = self.undisturbed_since().is_some()
            && self.cluster.controller().is_some()
            && (!self.uses_zookeeper() || self.has_zookeeper_quorum());
        let failures = &mut self.hosts[index].unexplained_failures;
        *failures = if is_overdue && is_healthy { *failures + 1 } else { 0 };
    }

    /// Returns whether a process is in a crash loop that neither a fault nor its start-up explains.
    pub fn fails_without_reason(&self, host: HostId) -> bool {
        self.hosts.get(host.0 as usize).is_some_and(|host| host.unexplained_failures >= 2)
    }

    /// Returns whether a host's liveness probe has killed it since its last start.
    pub fn was_killed_by_probe(&self, host: HostId) -> bool {
        self.hosts.get(host.0 as usize).is_some_and(|host| host.was_killed_by_probe)
    }

    /// Returns the hosts that the settle phase does not bring back.
    pub fn out_of_service(&self) -> impl Iterator<Item = (HostId, &OutOfService)> {
        self.losses.out_of_service.iter().map(|(host, state)| (*host, state))
    }

    /// Returns whether the settle phase does not bring this node back.
    pub fn is_node_out_of_service(&self, node: NodeId) -> bool {
        self.host_of(node).is_some_and(|host| self.losses.out_of_service.contains_key(&host))
    }

    /// Notes a voter set that a node reports. A replaced voter that it lacks may be added again with its new disk.
    pub(super) fn on_voter_set(&mut self, offset: Offset, voters: &[NodeId]) {
        if offset > self.losses.recorded_voters.as_ref().map_or(-1, |(newest, _)| *newest) {
            let hosts = Vec::from_iter(voters.iter().filter_map(|node| self.host_of(*node)));
            self.losses.replaced_voters.retain(|host, _| hosts.contains(host));
            self.losses.recorded_voters = Some((offset, voters.to_vec()));
        }
    }

    /// Notes that a host has a new disk, with which it is no voter of a dynamic quorum.
    pub(super) fn on_disk_replaced(&mut self, event: &TraceEvent, host: HostId) {
        if let (Some((_, voters)), Some(node)) = (&self.losses.recorded_voters, self.node_of(host))
            && voters.contains(&node)
        {
            let description = format!("{} gets a new disk, with which it is no voter", self.name(host));
            self.losses.replaced_voters.insert(host, ContributingEvent::event(event, description));
        }
    }

    /// Returns the voters of a dynamic quorum whose disks were replaced, each with that event.
    pub fn replaced_voters(&self) -> &VecMap<HostId, ContributingEvent> {
        &self.losses.replaced_voters
    }

    /// Returns whether a host stays out of service, or a voter stays an observer.
    pub fn has_lost_hosts(&self) -> bool {
        !self.losses.out_of_service.is_empty() || !self.losses.replaced_voters.is_empty()
    }

    /// Returns how many of the voters that a node knows never vote again.
    pub(super) fn lost_voters(&self, host: HostId) -> usize {
        let voters = self.voters(host).iter().filter_map(|node| self.host_of(*node));
        voters.filter(|voter| self.is_lost_to_quorum(*voter)).count()
    }

    fn is_lost_to_quorum(&self, host: HostId) -> bool {
        self.losses.out_of_service.contains_key(&host) || self.losses.replaced_voters.contains_key(&host)
    }

    /// Returns whether all brokers in ZooKeeper mode are gone for good. With no controller, the znodes keep
    /// their last leaders.
    pub fn has_no_broker_left(&self) -> bool {
        self.cluster.has_no_broker_left(|host| self.losses.out_of_service.contains_key(&host))
    }

    /// Returns whether at least half of the ZooKeeper servers are out of service.
    pub(super) fn lacks_zookeeper_majority(&self) -> bool {
        let servers = self.cluster.ensemble().servers();
        2 * servers.iter().filter(|host| self.losses.out_of_service.contains_key(*host)).count()
            >= servers.len()
    }

    /// Returns whether brokers will never again get changes of the metadata.
    pub fn is_quorum_lost_permanently(&self) -> bool {
        self.lost_quorum().is_some()
    }

    /// Returns the quorum that the brokers need, and that will never have a leader again. During dual writes, those
    /// in ZooKeeper mode need both.
    pub fn lost_quorum(&self) -> Option<MetadataQuorum> {
        let needs_zookeeper =
            self.cluster.is_zookeeper_mode() || self.is_dual_writing() && self.has_zookeeper_brokers();
        if needs_zookeeper && self.lacks_zookeeper_majority() && !self.has_zookeeper_quorum() {
            return Some(MetadataQuorum::ZooKeeper);
        }
        if self.cluster.is_zookeeper_mode() || !self.is_kraft_quorum_lost() {
            return None;
        }
        Some(MetadataQuorum::KRaft)
    }

    /// Returns whether the KRaft quorum has no leader and never will: for each remaining voter, at least half of
    /// the voters that it knows are out of service or replaced.
    pub fn is_kraft_quorum_lost(&self) -> bool {
        let can_lead = |host: HostId| {
            let voters = self.voters(host);
            // A node that is booting has not reported its voters yet.
            !self.is_lost_to_quorum(host) && (voters.is_empty() || 2 * self.lost_voters(host) < voters.len())
        };
        self.has_lost_hosts()
            && !self.controllers().any(can_lead)
            && self.cluster.kraft_controller().is_none_or(|host| !self.is_running(host))
    }

    /// Returns whether unclean elections have always been enabled for a partition. One that was enabled later
    /// may wait for `unclean.leader.election.interval.ms`.
    pub fn elects_uncleanly_at_once(&self, log: &LogModel) -> bool {
        let configs = self.past_topic_configs(&log.id.partition.topic);
        !self.config.has_external_clients
            && !configs.is_empty()
            && configs.iter().all(|config| config.unclean_leader_election)
    }

    /// Returns whether a broker has learned that the record with a partition's newest leader epoch is committed.
    /// Until then it neither leads nor fetches in that epoch.
    fn knows_leader_epoch(&self, log: &LogModel, node: NodeId) -> bool {
        let host = self.host_of(node);
        if host.is_some_and(|host| self.cluster.is_zookeeper_broker(host)) {
            return match host == self.leader_of(log) {
                true => log.epoch_start.is_some(),
                false => host.and_then(|host| log.replica(host)?.fetch_epoch) == Some(log.newest_epoch),
            };
        }
        let copy = self.metadata_log().and_then(|(_, metadata)| metadata.replica(self.host_of(node)?));
        copy.is_some_and(|copy| copy.high_watermark > log.takeover.epoch_record)
    }

    /// Returns why a partition cannot become writable without the hosts that are out of service, if so.
    pub fn permanent_outage(&self, log: &LogModel) -> Option<PermanentOutage> {
        if log.is_deleted || log.id.is_metadata() {
            return None;
        }
        let state = log.partition.as_ref()?;
        let is_lost = |node: &NodeId| self.is_node_out_of_service(*node);
        if log.is_stopped_by_resent_write(is_lost) {
            return Some(PermanentOutage::ResentWrite);
        }
        if let Some(quorum) = self.lost_quorum() {
            let works = |node: &NodeId| {
                self.is_serving(*node) && !is_lost(node) && self.knows_leader_epoch(log, *node)
            };
            let is_intact = state.isr.iter().all(works);
            return if !is_intact || !self.is_writable(log) {
                Some(PermanentOutage::NoQuorum(quorum))
            } else {
                None
            };
        }
        if self.has_no_broker_left() {
            return Some(PermanentOutage::Offline);
        }
        let needs_change = state.leader.is_none() || state.isr.iter().any(is_lost);
        if needs_change && let Some(block) = self.election_block(log) {
            return Some(PermanentOutage::ElectionBlocked(block));
        }
        if state.leader.is_none() {
            let can_lead =
                |node: &NodeId| self.is_serving(*node) && !is_lost(node) && !self.is_offline(log, *node);
            if self.elects_uncleanly_at_once(log) && state.replicas.iter().any(can_lead) {
                return None;
            }
            // The last known leader is a candidate only if there is no other (KIP-966).
            let others = [&state.isr[..], &state.elr[..]].concat();
            let candidates = if others.is_empty() { &state.last_known_elr[..] } else { &others[..] };
            return if !candidates.is_empty() && candidates.iter().all(is_lost) {
                Some(PermanentOutage::Offline)
            } else {
                None
            };
        }
        let remaining =
            state.replicas.iter().filter(|node| !is_lost(node) || state.isr.contains(node)).count();
        let is_too_few = (remaining as i32) < state.min_isr.min(state.replicas.len() as i32);
        if !is_too_few {
            return None;
        }
        Some(PermanentOutage::BelowMinIsr(state.min_isr))
    }
}

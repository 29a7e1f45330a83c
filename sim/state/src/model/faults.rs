//! The faults that are active, each with its size and its reach.
//!
//! A *minor* fault only delays messages, by too little for a timeout: it extends time bounds by [`Model::fault_delay`]
//! and suspends nothing. Any other fault suspends the bounds of the hosts that it reaches.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use broker::transaction::TRANSACTION_STATE_TOPIC;
use plan::trace::{TraceEvent, WorldEvent};
use plan::{HostId, HostKind};
use scenarios::model::FaultType;

use super::{LogModel, Model, Step};
use crate::ClockFault;

/// The most delayed messages in a row that one bounded action needs, such as the start of a consumer. Source: ours.
const MESSAGES_PER_BOUND: u32 = 60;

/// A network, disk or clock fault that has fired and is not healed.
#[derive(Debug, Clone)]
pub struct ActiveFault {
    /// The id of the fault in the plan.
    pub id: String,
    /// The number of this firing, from 1.
    pub n: u32,
    /// The type of the fault.
    pub kind: FaultType,
    /// The hosts whose links, disks or clocks it affects; empty if it can affect any.
    pub reach: Vec<HostId>,
    /// The most that it delays one message, if it is minor.
    pub size: Option<Duration>,
}

impl ActiveFault {
    /// Returns whether it can keep one of the selected hosts from working in time.
    pub fn disturbs(&self, is_needed: impl Fn(HostId) -> bool) -> bool {
        self.size.is_none() && (self.reach.is_empty() || self.reach.iter().any(|host| is_needed(*host)))
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Faults {
    active: Vec<ActiveFault>,
    /// The highest sum of the sizes of minor faults that were active together.
    max_delay: Duration,
    /// The last time that a lasting fault was healed, or a node started, stopped, paused or resumed.
    changed_at: Instant,
    /// By target and fault id, the clock faults that have fired, each with the time of its last firing.
    clocks: VecMap<(HostId, String), (ClockFault, Instant)>,
    /// The most that the clock of any node has gained, and lost.
    node_clock_drift: (Duration, Duration),
}

impl Faults {
    fn clock_faults_of(&self, host: HostId) -> impl Iterator<Item = &(ClockFault, Instant)> {
        self.clocks.iter().filter(move |((target, _), _)| *target == host).map(|(_, fired)| fired)
    }
}

impl Model {
    pub(super) fn track_faults(&mut self, event: &TraceEvent, data: &WorldEvent, step: &mut Step) {
        match data {
            WorldEvent::FaultFired { id, n, kind, targets, .. } => {
                if self.is_lasting(id, *kind) {
                    step.fault = Some(self.activate(id, *n, *kind, targets));
                }
                let Some(clock) = self.config.clock_faults.get(id).copied() else { return };
                self.faults
                    .clocks
                    .extend(targets.iter().map(|host| ((*host, id.clone()), (clock, event.at))));
                for host in targets.iter().filter(|host| self.cluster.is_server(**host)) {
                    let gain = self.clock_gain_of(*host);
                    let loss = self.faults.clock_faults_of(*host).map(|(one, _)| one.loss).sum();
                    self.faults.node_clock_drift =
                        (self.faults.node_clock_drift.0.max(gain), self.faults.node_clock_drift.1.max(loss));
                    self.faults.changed_at = event.at;
                }
            }
            WorldEvent::GroupMoved { group } => {
                let moved = super::ContributingEvent::event(event, format!("a failover moves group {group}"));
                self.moved_groups.insert(group.clone(), moved);
            }
            WorldEvent::Started { .. }
                if let Some(host) = event.host
                    && let Some(group) = self
                        .config
                        .group_of(host)
                        .or(self.config.share_group_of(host).map(|(id, _)| &**id))
                    && self.is_on_other_cluster(group) =>
            {
                self.moved_groups.remove(group);
                self.arrivals.insert(group.to_owned(), event.event);
                self.add_failback_topics();
            }
            WorldEvent::FaultHealed { id, n } => {
                step.fault =
                    self.faults.active.extract_if(.., |fault| (&fault.id, fault.n) == (id, *n)).next();
                if step.fault.as_ref().is_some_and(|fault| fault.size.is_none()) {
                    self.faults.changed_at = event.at;
                }
                self.disturbances.on_healed(id, *n, event.at);
            }
            _ if event.host.is_some_and(|host| self.is_server(host)) => self.faults.changed_at = event.at,
            _ => {}
        }
    }

    /// Subscribes the groups that have returned to this cluster to the copies of their topics.
    pub(super) fn add_failback_topics(&mut self) {
        for (_, spec) in self.config.groups.iter_mut().filter(|(group, _)| self.arrivals.contains_key(*group))
        {
            spec.topics.append(&mut spec.failback_topics);
        }
    }

    /// Returns whether a failover has moved a group away from this cluster, or has yet to move it here.
    pub fn is_on_other_cluster(&self, group: &str) -> bool {
        self.moved_groups.contains_key(group) || self.awaits_failover(group)
    }

    /// Returns whether a group of another cluster has never run on this one.
    pub fn awaits_failover(&self, group: &str) -> bool {
        let first = self.config.groups.get(group).and_then(|spec| spec.members.first());
        first
            .or_else(|| Some(&self.config.share_groups.get(group)?.members.first()?.host))
            .is_some_and(|host| self.config.moved_clients.contains(host))
            && !self.arrivals.contains_key(group)
    }

    /// Returns whether a group subscribes to a copy only after a failback, which has not happened.
    pub fn awaits_failback(&self, group: &str, topic: &str) -> bool {
        if let Some(spec) = self.config.groups.get(group) {
            return spec.failback_topics.iter().any(|own| own == topic);
        }
        let Some(spec) = self.config.share_groups.get(group) else { return false };
        let mut originals =
            spec.members.iter().filter(|member| !self.config.moved_clients.contains(&member.host));
        spec.subscribes_to(topic)
            && !self.arrivals.contains_key(group)
            && originals.all(|member| member.topics.iter().all(|own| own != topic))
    }

    /// Returns whether a stream application has moved here, and MirrorMaker writes to its changelogs or repartition topics.
    pub fn has_mirrored_state(&self, application: &str) -> bool {
        let (spec, group) = (&self.config.streams[application], &self.config.groups[application]);
        let mut copies = spec.topology.topics.iter().filter(|topic| self.config.is_copy(&topic.name));
        self.arrivals.contains_key(application)
            && copies.any(|topic| {
                spec.is_changelog(&topic.name) || topic.is_written && group.subscribes_to(&topic.name)
            })
    }

    fn activate(&mut self, id: &str, n: u32, kind: FaultType, targets: &[HostId]) -> ActiveFault {
        let others: Duration = self.faults.active.iter().filter_map(|fault| fault.size).sum();
        let size = self
            .config
            .minor_faults
            .get(id)
            .copied()
            .filter(|size| others + *size <= self.config.harmless_delay);
        self.faults.max_delay = self.faults.max_delay.max(others + size.unwrap_or_default());
        let reach = if self.config.bridges.contains(id) { Vec::new() } else { targets.to_vec() };
        let fault = ActiveFault { id: id.to_owned(), n, kind, reach, size };
        self.faults.active.push(fault.clone());
        fault
    }

    /// Returns the network, disk and clock faults that are active, oldest first.
    pub fn active_faults(&self) -> &[ActiveFault] {
        &self.faults.active
    }

    /// Returns whether an active fault [disturbs](ActiveFault::disturbs) one of the selected hosts.
    pub fn is_disturbed(&self, is_needed: impl Fn(HostId) -> bool) -> bool {
        self.faults.active.iter().any(|fault| fault.disturbs(&is_needed))
    }

    /// Returns whether a partition needs this host to commit records and to elect a leader: it has a replica, or can
    /// keep the metadata.
    pub fn is_needed_by(&self, log: &LogModel, host: HostId) -> bool {
        match self.config.hosts.get(host.0 as usize) {
            Some(HostKind::Node { node_id, is_controller: false, .. }) if !self.uses_zookeeper() => {
                log.partition.as_ref().is_none_or(|state| state.replicas.contains(node_id))
            }
            _ => self.is_server(host),
        }
    }

    /// Returns the time by which the minor faults so far extend a time bound.
    pub fn fault_delay(&self) -> Duration {
        self.faults.max_delay * MESSAGES_PER_BOUND
    }

    /// Returns the longest usual round-trip time, with the minor faults so far.
    pub fn round_trip(&self) -> Duration {
        self.config.round_trip + self.faults.max_delay * 2
    }

    /// Returns whether a fault of this type lasts until it is healed.
    fn is_lasting(&self, id: &str, kind: FaultType) -> bool {
        !kind.is_instant() && self.config.clock_faults.get(id).is_none_or(|clock| clock.is_gradual)
    }

    /// Returns the time since which no network, disk or clock fault has been active and no node has changed
    /// its state. Returns `None` while such a fault is active.
    pub fn undisturbed_since(&self) -> Option<Instant> {
        (!self.is_disturbed(|_| true)).then_some(self.faults.changed_at)
    }

    /// Returns the most time that can have passed since an instant by the clock of this host.
    pub fn elapsed_on(&self, host: HostId, since: Instant) -> Duration {
        let gains =
            self.faults.clock_faults_of(host).filter(|(clock, fired)| clock.is_gradual || *fired >= since);
        gains.fold(self.now - since, |sum, (clock, _)| sum.saturating_add(clock.gain))
    }

    /// Returns how far the faults so far can have put the clock of this host ahead.
    pub fn clock_gain_of(&self, host: HostId) -> Duration {
        self.faults.clock_faults_of(host).fold(Duration::ZERO, |sum, (one, _)| sum.saturating_add(one.gain))
    }

    /// Returns `error` if a clock fault has affected a current or former coordinator of this group or transactional
    /// id, and otherwise zero. `topic` is the coordinator's internal topic.
    pub fn coordinator_clock_error(&self, topic: &str, id: &str, error: Duration) -> Duration {
        let was_coordinator = |node| {
            let log = self.coordinator_log(topic, id);
            log.is_some_and(|log| self.log(log).leaders.values().any(|leader| *leader == node))
        };
        let mut affected = self.faults.clocks.keys().filter_map(|(host, _)| self.node_of(*host));
        if affected.any(was_coordinator) { error } else { Duration::ZERO }
    }

    /// Returns the [clock error](Self::coordinator_clock_error) of a client's transaction coordinator.
    pub fn transaction_clock_error(&self, client: HostId, error: Duration) -> Duration {
        let producers = self.config.producers.iter().filter(|one| one.host == client);
        let ids = producers.filter_map(|one| one.transactional_id.as_deref());
        ids.map(|id| self.coordinator_clock_error(TRANSACTION_STATE_TOPIC, id, error))
            .max()
            .unwrap_or_default()
    }

    /// Returns how far the faults so far can have put the clock of any node ahead.
    pub fn nodes_clock_gain(&self) -> Duration {
        self.faults.node_clock_drift.0
    }

    /// Returns how late the faults so far can make a timer of a node.
    pub fn nodes_clock_loss(&self) -> Duration {
        self.faults.node_clock_drift.1
    }
}

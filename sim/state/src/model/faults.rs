//! The faults that are active, each with its size and its reach.
//!
//! A *minor* fault only delays messages, by too little for a timeout: it extends time bounds by [`Model::fault_delay`]
//! and suspends nothing. Any other fault suspends the bounds of the hosts that it reaches.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use plan::trace::{TraceEvent, WorldEvent};
use plan::{HostId, HostKind};
use scenarios::model::FaultAction;

use super::{ContributingEvent, LogModel, Model, ModelStep};
use crate::Firing;

/// The most delayed messages in a row that one bounded action needs, such as the start of a consumer. Source: ours.
const MESSAGES_PER_BOUND: u32 = 60;

#[derive(Debug, Clone, Default)]
pub(super) struct Faults {
    active: Vec<Firing>,
    /// The highest sum of the sizes of minor faults that were active together.
    max_delay: Duration,
    /// The time in which the minor faults that are healed have delayed messages.
    past_time: Duration,
    /// The last time that a lasting fault was healed, or a node started, stopped, paused or resumed.
    changed_at: Instant,
}

/// The groups that failovers have moved from and to this cluster.
#[derive(Debug, Clone, Default)]
pub struct GroupMoves {
    /// The groups that a failover has moved to another cluster, each with that event.
    pub departures: VecMap<String, ContributingEvent>,
    /// The event at which a failover last moved each group to this cluster.
    pub arrivals: VecMap<String, u64>,
}

impl Model {
    /// Records a fault that has just fired or been healed.
    pub(super) fn on_firing(&mut self, mut firing: Firing, step: &mut ModelStep) {
        let clock =
            if let Some(FaultAction::Clock(clock)) = firing.action() { Some(clock.clone()) } else { None };
        let size = firing.planned.as_ref().and_then(|planned| self.config.plan.max_delay_of(planned));
        if firing.healed_at.is_some() {
            step.fault = self.faults.active.extract_if(.., |fault| fault.start == firing.start).next();
            match &step.fault {
                Some(fault) if fault.size.is_none() => self.faults.changed_at = self.now,
                Some(fault) => self.faults.past_time += self.delaying_time(fault),
                None => {}
            }
        } else if !firing.is_instant() {
            let others: Duration = self.faults.active.iter().filter_map(|fault| fault.size).sum();
            firing.size = size.filter(|size| others + *size <= self.config.harmless_delay);
            self.faults.max_delay = self.faults.max_delay.max(others + firing.size.unwrap_or_default());
            self.faults.active.push(firing.clone());
            step.fault = Some(firing.clone());
        } else if size.is_some() {
            firing.size = size;
            step.fault = Some(firing.clone());
        }
        if let Some(clock) = clock {
            self.change_clocks(&firing, &clock);
            if size.is_none() && firing.targets.iter().any(|host| self.is_server(*host)) {
                self.faults.changed_at = self.now;
            }
        }
        self.record_fault_disturbance(&firing, step.fault.is_some());
    }

    pub(super) fn track_faults(&mut self, event: &TraceEvent, data: &WorldEvent) {
        match data {
            WorldEvent::FaultFired { .. } => {}
            WorldEvent::GroupMoved { group } => {
                let moved = ContributingEvent::event(event, format!("a failover moves group {group}"));
                self.group_moves.departures.insert(group.clone(), moved);
            }
            WorldEvent::GroupArrived { group } if self.is_on_other_cluster(group) => {
                self.group_moves.departures.remove(group);
                self.group_moves.arrivals.insert(group.clone(), event.event);
                self.add_failback_topics();
            }
            _ if event.host.is_some_and(|host| self.is_server(host)) => self.faults.changed_at = event.at,
            _ => {}
        }
    }

    /// Subscribes the groups that have returned to this cluster to the copies of their topics.
    pub(super) fn add_failback_topics(&mut self) {
        for (_, spec) in
            self.config.groups.iter_mut().filter(|(group, _)| self.group_moves.arrivals.contains_key(*group))
        {
            spec.topics.append(&mut spec.failback_topics);
        }
    }

    /// Returns whether a failover has moved a group away from this cluster, or has yet to move it here.
    pub fn is_on_other_cluster(&self, group: &str) -> bool {
        self.group_moves.departures.contains_key(group) || self.awaits_failover(group)
    }

    /// Returns whether a group of another cluster has never run on this one.
    pub fn awaits_failover(&self, group: &str) -> bool {
        let first = self.config.groups.get(group).and_then(|spec| spec.members.first());
        first
            .or_else(|| Some(&self.config.share_groups.get(group)?.members.first()?.host))
            .is_some_and(|host| self.config.plan.multi_cluster.moved_clients.contains(host))
            && !self.group_moves.arrivals.contains_key(group)
    }

    /// Returns whether a group subscribes to a copy only after a failback, which has not happened.
    pub fn awaits_failback(&self, group: &str, topic: &str) -> bool {
        if let Some(spec) = self.config.groups.get(group) {
            return spec.failback_topics.iter().any(|own| own == topic);
        }
        let Some(spec) = self.config.share_groups.get(group) else { return false };
        let mut originals = spec
            .members
            .iter()
            .filter(|member| !self.config.plan.multi_cluster.moved_clients.contains(&member.host));
        spec.subscribes_to(topic)
            && !self.group_moves.arrivals.contains_key(group)
            && originals.all(|member| member.topics.iter().all(|own| own != topic))
    }

    /// Returns whether a stream application has moved here, and MirrorMaker writes to its changelogs or repartition topics.
    pub fn has_mirrored_state(&self, application: &str) -> bool {
        let (spec, group) = (&self.config.streams[application], &self.config.groups[application]);
        let mut copies = spec.topology.topics.iter().filter(|topic| self.config.is_copy(&topic.name));
        self.group_moves.arrivals.contains_key(application)
            && copies.any(|topic| {
                spec.is_changelog(&topic.name) || topic.is_written && group.subscribes_to(&topic.name)
            })
    }

    /// Returns the network, disk and clock faults that are active, oldest first.
    pub fn active_faults(&self) -> &[Firing] {
        &self.faults.active
    }

    /// Returns whether an active fault [disturbs](Firing::disturbs) one of the selected hosts.
    pub fn is_disturbed(&self, is_needed: impl Fn(HostId) -> bool) -> bool {
        self.faults.active.iter().any(|fault| fault.disturbs(&is_needed))
    }

    /// Returns whether a partition needs this host to commit records and to elect a leader: it has a replica, or can
    /// keep the metadata.
    pub fn is_needed_by(&self, log: &LogModel, host: HostId) -> bool {
        match self.config.plan.hosts.get(host.0 as usize).map(|host| &host.kind) {
            Some(HostKind::Node { node_id, is_controller: false, .. }) if !self.uses_zookeeper() => {
                log.partition.as_ref().is_none_or(|state| state.replicas.contains(node_id))
            }
            _ => self.is_server(host),
        }
    }

    /// Returns the time by which the minor faults so far extend a time bound.
    pub fn fault_delay(&self) -> Duration {
        self.delay_of(MESSAGES_PER_BOUND)
    }

    /// Returns the most that the minor faults so far delay this many messages in a row: no longer than they have lasted.
    fn delay_of(&self, messages: u32) -> Duration {
        let active: Duration = self.faults.active.iter().map(|fault| self.delaying_time(fault)).sum();
        (self.faults.max_delay * messages).min(self.faults.past_time + active)
    }

    /// Returns the time from the start of a minor fault until the arrival of a message that is sent now.
    fn delaying_time(&self, fault: &Firing) -> Duration {
        fault.size.map_or(Duration::ZERO, |size| self.now - fault.start.at + size)
    }

    /// Returns the longest usual time for this many round trips in a row, with the minor faults so far.
    pub fn round_trips(&self, count: u32) -> Duration {
        self.config.round_trip * count + self.delay_of(2 * count)
    }

    /// Returns the time since which no network, disk or clock fault has been active and no node has changed
    /// its state. Returns `None` while such a fault is active.
    pub fn undisturbed_since(&self) -> Option<Instant> {
        if self.is_disturbed(|_| true) {
            return None;
        }
        Some(self.faults.changed_at)
    }
}

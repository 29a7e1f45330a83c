//! The network, disk and clock faults that are active, and the groups that failovers have moved.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use plan::trace::{HostState, StopKind, TraceEvent, WorldEvent};
use scenarios::model::FaultAction;

use super::{ContributingEvent, Model, ModelStep};
use crate::Firing;

#[derive(Debug, Clone, Default)]
pub(super) struct Faults {
    active: Vec<Firing>,
    /// The last time that a fault of the cluster fired or ended, a node started, stopped or resumed, or the controller
    /// changed.
    changed_at: Instant,
    /// Whether a controller has been active.
    has_had_controller: bool,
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
    pub(super) fn on_firing(&mut self, firing: Firing, step: &mut ModelStep) {
        if firing.healed_at.is_some() {
            step.fault = self.faults.active.extract_if(.., |fault| fault.start == firing.start).next();
        } else if !firing.is_instant() {
            self.faults.active.push(firing.clone());
            step.fault = Some(firing.clone());
        }
        if let Some(FaultAction::Clock(clock)) = firing.action() {
            self.change_clocks(&firing, clock);
        }
        let has_node = firing.targets.iter().any(|host| self.is_server(*host));
        if step.fault.is_some() || has_node || firing.operation().is_some() {
            self.faults.changed_at = self.now;
        }
    }

    /// Notes that a controller has become active or has resigned.
    pub(super) fn on_controller_changed(&mut self) {
        if self.faults.has_had_controller {
            self.faults.changed_at = self.now;
        }
        self.faults.has_had_controller = true;
    }

    pub(super) fn track_faults(&mut self, event: &TraceEvent, data: &WorldEvent) {
        match data {
            WorldEvent::Started { incarnation: 0 } | WorldEvent::Stopped { kind: StopKind::End } => {}
            WorldEvent::GroupMoved { group } => {
                let moved = ContributingEvent::event(event, format!("a failover moves group {group}"));
                self.group_moves.departures.insert(group.clone(), moved);
            }
            WorldEvent::GroupArrived { group } if self.is_on_other_cluster(group) => {
                self.group_moves.departures.remove(group);
                self.group_moves.arrivals.insert(group.clone(), event.event);
                self.add_failback_topics();
            }
            WorldEvent::Started { .. } | WorldEvent::Stopped { .. } | WorldEvent::Resumed
                if event.host.is_some_and(|host| self.is_server(host)) =>
            {
                self.faults.changed_at = event.at
            }
            _ => {}
        }
    }

    /// Subscribes the groups that have returned to this cluster to the copies of their topics.
    pub(super) fn add_failback_topics(&mut self) {
        self.config.groups.change_each(|group, spec| {
            if self.group_moves.arrivals.contains_key(group) {
                spec.topics.append(&mut spec.failback_topics);
            }
        });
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
            return spec.failback_topics.iter().any(|failback_topic| failback_topic == topic);
        }
        let Some(spec) = self.config.share_groups.get(group) else { return false };
        let mut originals = spec
            .members
            .iter()
            .filter(|member| !self.config.plan.multi_cluster.moved_clients.contains(&member.host));
        spec.subscribes_to(topic)
            && !self.group_moves.arrivals.contains_key(group)
            && originals.all(|member| member.topics.iter().all(|subscribed| subscribed != topic))
    }

    /// Returns whether a stream application has moved here, and MirrorMaker writes to its changelogs or repartition topics.
    pub fn has_mirrored_state(&self, application: &str) -> bool {
        let spec = &self.config.streams[application];
        let group = &self.config.groups[application];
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

    /// Returns whether a network, disk or clock fault is active. No time bound runs meanwhile.
    pub fn has_active_fault(&self) -> bool {
        !self.faults.active.is_empty()
    }

    /// Returns the time from which every time bound counts: the last fault, or the last change of a node or of the
    /// controller. Returns `None` while a network, disk or clock fault is active or a node is paused, and in a network
    /// that is too slow or lossy for the configured timeouts.
    pub fn fault_free_since(&self) -> Option<Instant> {
        let is_paused = |host| self.is_server(host) && self.cluster.state(host) == HostState::Paused;
        let has_pause = self.config.plan.hosts().any(|(host, _)| is_paused(host));
        if self.has_active_fault() || has_pause || !self.config.has_reliable_network() {
            return None;
        }
        Some(self.faults.changed_at)
    }

    /// Returns whether the cluster has been [fault-free](Self::fault_free_since) for this long, or since the start.
    pub fn is_fault_free_for(&self, time: Duration) -> bool {
        self.fault_free_since().is_some_and(|since| since == Instant::ZERO || self.now - since > time)
    }
}

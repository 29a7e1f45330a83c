//! Updates the model for committed metadata records, faults, and host starts and stops.

use broker::ids::{LogId, NodeId};
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::time::Instant;
use broker::trace::{ConfigResource, Election, MetadataEvent, PartitionSnapshot};
use plan::HostId;
use plan::trace::{CrashMode, StopKind, TraceEvent, WorldEvent};

use super::{ContributingEvent, LogModel, Model, ModelStep, PartitionStep, UncleanElection, UncleanShutdown};
use crate::node_ids;

/// The last changes of the settings that clear eligible leader replicas (ELR-5, KIP-966).
#[derive(Debug, Clone, Default)]
pub(super) struct ElrSettings {
    /// Whether the eligible leader replicas feature was enabled at the last feature change.
    is_enabled: bool,
    /// The resource whose `min.insync.replicas` changed last, and the time of the change.
    min_isr_changed: Option<(ConfigResource, Instant)>,
}

impl ElrSettings {
    /// Returns whether the last change of `min.insync.replicas` applies to this topic and happened at this time.
    fn has_min_isr_changed(&self, topic: &str, now: Instant) -> bool {
        let Some((resource, at)) = &self.min_isr_changed else { return false };
        resource.topic().is_none_or(|changed| changed == topic) && *at == now
    }
}

impl Model {
    pub(super) fn on_metadata_record(
        &mut self,
        event: &TraceEvent,
        data: &MetadataEvent,
        step: &mut ModelStep,
    ) {
        match data {
            MetadataEvent::BrokerRegistered { .. } if self.cluster.is_zookeeper_mode() => {}
            MetadataEvent::BrokerRegistered { broker, .. } => self.on_broker_registered(*broker),
            MetadataEvent::BrokerUnregistered { broker } => {
                if let Some(host) = self.host_of(*broker) {
                    self.unclean_shutdown(event, host, true);
                }
            }
            MetadataEvent::BrokerFenced { broker } => {
                let state =
                    if self.cluster.is_zookeeper_mode() { "has no ZooKeeper session" } else { "is fenced" };
                self.record_evidence(event, None, format!("broker {broker} {state}"));
            }
            MetadataEvent::BrokerShuttingDown { broker } => {
                self.record_evidence(event, None, format!("broker {broker} is shutting down"));
            }
            MetadataEvent::FeatureChanged { name, level } => {
                let had_elr = std::mem::replace(&mut self.elr_settings.is_enabled, self.cluster.has_elr());
                if self.elr_settings.is_enabled && !had_elr {
                    self.mark_missing_last_leaders();
                }
                if self.elr_settings.is_enabled != had_elr {
                    for log in &mut self.logs {
                        log.copies.stale_elr = match &log.partition {
                            Some(state) if had_elr => state.elr.clone(),
                            _ => Vec::new(),
                        };
                    }
                }
                self.handle_elr_disabled(event);
                self.record_evidence(event, None, format!("feature {name} is at level {level}"));
            }
            MetadataEvent::BrokerUnfenced { broker } => {
                let is_kraft = !self.cluster.is_zookeeper_mode();
                step.started_serving = is_kraft.then_some(*broker);
                for log in &mut self.logs {
                    log.has_changed_without_leader = false;
                }
                let state = if is_kraft { "is unfenced" } else { "is registered in ZooKeeper" };
                self.record_evidence(event, None, format!("broker {broker} {state}"));
            }
            MetadataEvent::TopicDeleted { topic_id, .. } => {
                for (index, log) in
                    self.logs.iter_mut().enumerate().filter(|(_, log)| log.id.topic_id == *topic_id)
                {
                    log.is_deleted = true;
                    self.log_index.deleted.insert(index);
                }
            }
            MetadataEvent::PartitionChanged { log, election, state } => {
                self.on_partition_changed(event, log, *election, state, step);
            }
            MetadataEvent::ConfigChanged { resource, name, .. } => {
                if name == "min.insync.replicas" {
                    self.elr_settings.min_isr_changed = Some((resource.clone(), event.at));
                }
            }
            MetadataEvent::TopicCreated { .. }
            | MetadataEvent::ProducerIdsAllocated { .. }
            | MetadataEvent::MigrationStateChanged { .. } => {}
        }
    }

    pub(super) fn on_broker_registered(&mut self, broker: NodeId) {
        let Some(host) = self.host_of(broker) else { return };
        for log in &mut self.logs {
            let is_last = log.is_last_candidate(broker);
            let replica = log.replicas.get_mut(&host);
            if let Some(lost) = replica.and_then(|replica| replica.lost.as_mut()) {
                lost.is_last_in_sync.get_or_insert(is_last);
            }
        }
    }

    fn on_partition_changed(
        &mut self,
        event: &TraceEvent,
        id: &LogId,
        election: Election,
        state: &PartitionSnapshot,
        step: &mut ModelStep,
    ) {
        let index = self.event_log(id, step);
        self.log_index.newest.insert(id.partition.clone(), index);
        let in_sync = state.isr.iter().filter(|member| self.is_serving(**member));
        let in_sync: Vec<HostId> = in_sync.filter_map(|member| self.host_of(*member)).collect();
        for host in in_sync {
            // With a failed log directory, a broker may take a replica that it does not have for one of those in it.
            let is_offline =
                self.hosts[host.0 as usize].has_failed_dir && self.logs[index].replica(host).is_none();
            let replica = self.logs[index].replica_mut(host);
            replica.unclean_shutdown = None;
            replica.is_offline |= is_offline;
        }
        let is_forced = self.elr_settings.has_min_isr_changed(&id.partition.topic, event.at);
        let lost_elr = self.was_elr_disabled();
        let clearing_setting = if is_forced {
            Some("min.insync.replicas")
        } else {
            lost_elr.then_some(ELIGIBLE_LEADER_REPLICAS)
        };
        let log = &mut self.logs[index];
        let before = log.update_registration(state.clone());
        let last_leader = log.last_leader;
        log.changed_at = event.at;
        let had_no_leader = before.as_ref().is_some_and(|before| before.leader.is_none());
        log.has_changed_without_leader = had_no_leader && state.leader.is_none();
        if !state.isr.is_empty() {
            log.leaderless = None;
        }
        log.lacks_last_leader &= state.leader.is_none();
        if log.lacks_last_leader && state.has_no_eligible_leader(true) {
            log.mark_no_eligible_leader(event, ELIGIBLE_LEADER_REPLICAS);
        }
        if let Some((setting, before)) = clearing_setting.zip(before.as_ref()) {
            if before.isr.is_empty() && state.has_no_eligible_leader(!lost_elr) {
                log.mark_no_eligible_leader(event, setting);
            }
            if !before.elr.is_empty() && state.elr.is_empty() {
                log.clear_elr(setting);
            }
        }
        if state.leader_epoch != log.newest_epoch {
            log.epoch_start = None;
            log.takeover.caught_up_at = None;
        }
        log.newest_epoch = state.leader_epoch;
        if let Some(leader) = state.leader {
            log.leaders.entry(state.leader_epoch).or_insert(leader);
            log.last_leader = Some(leader);
            if election == Election::Unclean {
                log.unclean_election = Some(UncleanElection { epoch: state.leader_epoch, leader });
            }
        }
        let how = if election == Election::Unclean { "unclean election: " } else { "" };
        let leader = state.leader.map_or("none".to_owned(), |leader| leader.to_string());
        let mut description = format!(
            "{how}{id}: leader {leader}, epoch {}, ISR {:?}",
            state.leader_epoch,
            node_ids(&state.isr)
        );
        for (label, members) in [("elr", &state.elr), ("last known leader", &state.last_known_elr)] {
            if !members.is_empty() {
                description.push_str(&format!(", {label} {:?}", node_ids(members)));
            }
        }
        self.record_evidence(event, Some(index), description);
        if let Some(before) = &before {
            self.track_directories(index, before, state);
        }
        step.partition = Some(PartitionStep { log: index, before, last_leader, election });
    }

    /// Notes the replica whose new log directory a change shows to be in the metadata: the one that it elects,
    /// or the only one that has a directory to report if nothing else changes (AssignReplicasToDirs).
    fn track_directories(&mut self, index: usize, before: &PartitionSnapshot, state: &PartitionSnapshot) {
        let replicas = self.logs[index].replicas.iter();
        let stale: Vec<HostId> =
            replicas.filter(|(_, replica)| replica.has_stale_directory).map(|(host, _)| *host).collect();
        if stale.is_empty() {
            return;
        }
        let elected = state.leader.filter(|_| state.leader != before.leader);
        let elected = elected.and_then(|leader| self.host_of(leader));
        let is_assignment =
            *state == PartitionSnapshot { partition_epoch: state.partition_epoch, ..before.clone() };
        for &host in &stale {
            let is_registered =
                self.node_of(host).is_some_and(|node| !self.cluster.has_stale_registration(node));
            let has_reported = is_assignment && is_registered && stale.len() == 1;
            if has_reported || elected == Some(host) {
                self.logs[index].replica_mut(host).has_stale_directory = false;
            }
        }
    }

    /// Marks the partitions that have no leader when eligible leader replicas are enabled. The controller
    /// records no last known leader for them, so if their last in-sync replica returns from a crash, no
    /// replica is eligible.
    fn mark_missing_last_leaders(&mut self) {
        for log in &mut self.logs {
            log.lacks_last_leader = log.partition.as_ref().is_some_and(|state| state.leader.is_none());
        }
    }

    /// Updates the partitions if the eligible leader replicas feature was disabled. The last known leader may
    /// then no longer lead, and replicas that were eligible stay so until the partition changes, even if they
    /// lose records.
    fn handle_elr_disabled(&mut self, event: &TraceEvent) {
        if !self.was_elr_disabled() {
            return;
        }
        for log in &mut self.logs {
            if log.partition.as_ref().is_some_and(|state| state.has_no_eligible_leader(false)) {
                log.mark_no_eligible_leader(event, ELIGIBLE_LEADER_REPLICAS);
            }
            if log.partition.as_ref().is_some_and(|state| !state.elr.is_empty()) {
                log.clear_elr(ELIGIBLE_LEADER_REPLICAS);
            }
        }
    }

    pub(super) fn on_world_event(
        &mut self,
        event: &TraceEvent,
        host: Option<HostId>,
        data: &WorldEvent,
        step: &mut ModelStep,
    ) {
        self.track_faults(event, data);
        if let WorldEvent::FaultFired { id, what: description, .. } = data {
            self.recent_events.end_startup();
            self.record_evidence(event, None, format!("{description} ({id})"));
        }
        if let WorldEvent::RecordsBatched { topics, detailed_at, .. } = data {
            for topic in topics {
                self.detailed_at.insert(topic.clone(), *detailed_at);
            }
        }
        let Some(id) = host else { return };
        self.track_dropped_connections(id, data);
        let Some(host) = self.hosts.get_mut(id.0 as usize) else { return };
        match data {
            WorldEvent::Started { .. } => {
                // The client that creates the topics starts with the nodes.
                if !self.is_server(id) && self.has_had_controller() {
                    self.recent_events.end_startup();
                }
                self.record_evidence(event, None, format!("{} starts", self.name(id)));
            }
            WorldEvent::OutOfService { failure, .. } => {
                let fault = self.fault_at(id, u64::MAX);
                // A client's last fault need not be related to the failure that keeps it down.
                let fault = if failure.is_none() || self.is_server(id) { fault } else { None };
                let since = fault.unwrap_or_else(|| {
                    ContributingEvent::event(event, format!("{} stays down", self.name(id)))
                });
                self.losses
                    .out_of_service
                    .insert(id, super::OutOfService { since, failure: failure.clone() });
            }
            WorldEvent::SyncsLost => {
                for log in self.logs.iter_mut().filter(|log| !log.id.is_metadata()) {
                    log.damage(id, 0);
                }
            }
            WorldEvent::SyncsLostOf { logs } => {
                for log in self.logs.iter_mut().filter(|log| logs.contains(&log.id)) {
                    log.damage(id, 0);
                }
            }
            WorldEvent::LogDirWiped { logs } => self.log_dir_wiped(event, id, logs),
            WorldEvent::BatchDamaged { log, batch, .. } => {
                let index = self.index(log);
                let log = &mut self.logs[index];
                log.damage(id, log.compacted.gap_before(batch.base_offset));
            }
            // The end of the run stops every host. The final checks use the state before that.
            WorldEvent::Stopped { kind: StopKind::End } => {}
            WorldEvent::Stopped { kind } => {
                host.last_voters = std::mem::take(&mut host.voters);
                host.quorum_state = None;
                host.has_failed_dir = false;
                host.was_clean_shutdown = kind.is_controlled_shutdown();
                if *kind == StopKind::Crash(CrashMode::Wipe) {
                    host.lost_disks += 1;
                    self.losses.has_replaced_disks = true;
                    // The node treats the removed controllers as voters again, and they refuse to vote, so no
                    // leader is ever elected.
                    step.is_quorum_incomplete = self.was_last_voter(id);
                    self.on_disk_replaced(event, id);
                }
                self.stop_replicas(event, id, kind);
                self.record_evidence(
                    event,
                    None,
                    format!("{} stops: {}", self.name(id), describe_stop(kind)),
                );
            }
            _ => {}
        }
    }

    fn unclean_shutdown(&mut self, event: &TraceEvent, host: HostId, is_unregistered: bool) {
        let unclean_shutdown = UncleanShutdown { event: event.event, at: event.at, is_unregistered };
        for replica in self.logs.iter_mut().filter_map(|log| log.replicas.get_mut(&host)) {
            replica.unclean_shutdown = Some(unclean_shutdown);
        }
    }

    /// Marks the replicas in a failed log directory as offline. The broker can then no longer prove a clean
    /// shutdown.
    ///
    /// A broker cannot name the logs of a directory that fails at its start. They are those that it has not reopened.
    pub(super) fn log_dir_failed(&mut self, event: &TraceEvent, host: HostId, path: &str, logs: &[LogId]) {
        self.unclean_shutdown(event, host, false);
        self.hosts[host.0 as usize].has_failed_dir = true;
        let is_closed = |log: &LogModel| log.replica(host).is_some_and(|replica| replica.is_closed);
        for log in self.logs.iter_mut().filter(|log| logs.contains(&log.id) || is_closed(log)) {
            log.replica_mut(host).is_offline = true;
        }
        self.record_evidence(event, None, format!("{path} of {} is offline", self.name(host)));
    }

    fn log_dir_wiped(&mut self, event: &TraceEvent, host: HostId, logs: &[LogId]) {
        self.unclean_shutdown(event, host, false);
        let wiped = self.logs.iter_mut().filter(|log| logs.contains(&log.id));
        for replica in wiped.filter_map(|log| log.replicas.get_mut(&host)) {
            replica.power_loss = Some((event.event, event.at));
            replica.flushed = 0;
            replica.was_wiped = true;
            replica.has_stale_directory = !self.cluster.is_zookeeper_mode();
        }
    }

    /// Updates the replicas of a host that has stopped.
    fn stop_replicas(&mut self, event: &TraceEvent, id: HostId, kind: &StopKind) {
        let is_wipe = *kind == StopKind::Crash(CrashMode::Wipe);
        let is_power_loss = is_wipe || *kind == StopKind::Crash(CrashMode::Power);
        if !kind.is_controlled_shutdown() {
            self.unclean_shutdown(event, id, false);
        }
        for replica in self.logs.iter_mut().filter_map(|log| log.replicas.get_mut(&id)) {
            replica.resign(event);
            replica.is_closed = true;
            if is_power_loss {
                let is_incomplete = replica.lost.is_some() || replica.power_loss.is_some();
                replica.is_damaged &= is_incomplete;
                replica.is_disk_replaced = is_wipe || replica.is_disk_replaced && is_incomplete;
                replica.has_stale_directory |= is_wipe && !self.cluster.is_zookeeper_mode();
                replica.power_loss = Some((event.event, event.at));
            }
            if is_wipe {
                // A replaced disk need not have anything that the old one had synced.
                replica.flushed = 0;
            }
        }
    }
}

fn describe_stop(kind: &StopKind) -> String {
    match kind {
        StopKind::Crash(CrashMode::Process) => "process crash".to_owned(),
        StopKind::Crash(CrashMode::Power) => "power loss".to_owned(),
        StopKind::Crash(CrashMode::Wipe) => "disk replaced".to_owned(),
        StopKind::Halt { reason } => format!("halt: {reason}"),
        StopKind::Panic { message } => format!("panic: {message}"),
        StopKind::End => "end".to_owned(),
        StopKind::OtherThreadFailed => "failure of another thread".to_owned(),
    }
}

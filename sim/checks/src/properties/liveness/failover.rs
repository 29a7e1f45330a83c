//! Bounds on failover while faults are still active. Healing cures many bugs, so the end of a run would not
//! show them.
//!
//! - `leader-elected` (CTL-3, CTL-5): a partition whose leader is down gets another one.
//! - `partitions-reassigned` (CG-3, CG-7): the partitions of a dead member go to a running one.

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::{VecMap, VecSet};
use broker::group::OFFSETS_TOPIC;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::{MetadataEvent, Observation};
use broker::zookeeper::ZooKeeperEvent;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, HostState, TraceEvent, WorldEvent};
use scenarios::model::FaultType;
use state::{CheckerConfig, ContributingEvent, GroupSpec, LogModel, Model, ModelStep};

use super::{partitions, running_host};
use crate::anomaly::{Anomaly, AnomalyKind, ReaderClass, Scope, Subject};
use crate::{Check, Findings, Interest};

/// A partition whose leader is down or missing, and that has a running eligible replica, gets a leader within
/// `broker.session.timeout.ms`. With `unclean.leader.election.enable`, every replica is eligible. Source:
/// CTL-3, CTL-5.
///
/// The time counts from the last event that can restart a session: a change of the controller or of a replica's
/// broker, or a network, disk or clock fault that reaches the partition.
/// A longer wait across such events counts as skipped. The
/// quorum is healthy if it commits a record that the controller wrote after the deadline. ZooKeeper has no such
/// records: it is healthy while it has a quorum and no network, disk or clock fault is active.
///
/// Limit (checks): `leader-elected` does not apply to a leader that is paused or isolated.
#[derive(Debug, Default)]
pub struct LeaderElected {
    /// The partitions that need a leader, by log.
    waiting: VecMap<usize, PendingElection>,
    reported: VecSet<usize>,
    evaluated_at: Instant,
}

#[derive(Debug, Clone, Copy, Default)]
struct PendingElection {
    /// The total time for which a replica has been eligible.
    waited: Duration,
    /// The start of the bound, or `None` if it starts at the next evaluation.
    counted_from: Option<Instant>,
    /// The controller's log end offset at the deadline.
    written: Option<Offset>,
    /// The interval of the task that must elect, if no event does.
    interval: Duration,
}

impl PendingElection {
    fn restart(&mut self) {
        (self.counted_from, self.written) = (None, None);
    }
}

/// Returns whether a process starts, stops, or resumes after a pause in which a timeout can have expired.
fn changes_process(event: &TraceEvent, step: &ModelStep) -> bool {
    use WorldEvent::{Resumed, Started, Stopped};
    matches!(event.data, EventData::World(Started { .. } | Stopped { .. } | Resumed)) && !step.is_short_pause
}

fn needs_leader(log: &LogModel, model: &Model) -> bool {
    // The controller elects no leader for a partition whose state it believes not to exist.
    model.leader_of(log).is_none_or(|leader| model.cluster().state(leader) == HostState::Down)
        && !log.is_unannounced()
}

/// Returns a replica that the controller must elect if the partition needs a leader, and how long it may wait. In KRaft,
/// unclean elections that an operator has enabled wait for `unclean.leader.election.interval.ms`.
fn candidate(log: &LogModel, model: &Model) -> Option<(NodeId, Duration)> {
    if let Some(node) = eligible_replica(log, model.elects_uncleanly_at_once(log), model) {
        return Some((node, Duration::ZERO));
    }
    let configs = model.topic_configs(&log.id.partition.topic);
    if !model.are_settings_applied() || !configs.iter().all(|config| config.unclean_leader_election) {
        return None;
    }
    let controller = model.config().node(model.cluster().controller()?)?;
    let interval = if model.cluster().is_zookeeper_mode() {
        Duration::ZERO
    } else {
        controller.unclean_leader_election_interval
    };
    Some((eligible_replica(log, true, model)?, interval))
}

fn eligible_replica(log: &LogModel, is_unclean: bool, model: &Model) -> Option<NodeId> {
    let state = log.partition.as_ref()?;
    let clean = if state.isr.is_empty() { &state.elr } else { &state.isr };
    let eligible = if is_unclean { &state.replicas } else { clean };
    eligible.iter().copied().find(|node| {
        let is_staying = model.cluster().broker(*node).is_some_and(|broker| !broker.is_shutting_down);
        running_host(model, *node).is_some()
            && model.is_serving(*node)
            && is_staying
            && !model.is_offline(log, *node)
    })
}

impl LeaderElected {
    /// The extra time allowed for a heartbeat that is still in flight.
    const SLACK: Duration = Duration::from_secs(5);
    const RESTARTED: &str =
        "a partition got no leader in time, but another fault may have delayed the election";

    /// Returns whether this event can delay the elections of all partitions.
    fn delays_all_elections(event: &TraceEvent, step: &ModelStep, model: &Model) -> bool {
        match &event.data {
            EventData::World(_) if changes_process(event, step) => {
                let is_server =
                    event.host.is_some_and(|host| model.cluster().ensemble().servers().contains(&host));
                is_server || event.host == model.cluster().controller()
            }
            // A new leader of the ensemble starts every session's timeout again.
            EventData::Node(Observation::ZooKeeper(data)) => {
                matches!(data, ZooKeeperEvent::RoleChanged { .. })
            }
            EventData::Node(Observation::ControllerActive { .. }) => true,
            _ => false,
        }
    }

    fn check_deadlines(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let (quorum, Some(controller)) = (model.metadata_log().map(|(_, log)| log), event.host) else {
            return;
        };
        let is_zookeeper_mode = model.cluster().is_zookeeper_mode();
        let bound =
            model.broker_session_timeout() + model.nodes_clock_loss() + model.fault_delay() + Self::SLACK;
        let before = std::mem::take(&mut self.waiting);
        let elapsed = event.at - std::mem::replace(&mut self.evaluated_at, event.at);
        for (index, log) in partitions(model).filter(|(_, log)| needs_leader(log, model)) {
            let election =
                self.waiting.entry(index).or_insert(before.get(&index).copied().unwrap_or_default());
            let Some((node, interval)) = candidate(log, model) else {
                election.restart();
                continue;
            };
            if model.election_block(log).is_some() {
                election.restart();
                continue;
            }
            if election.interval != interval {
                *election = PendingElection { interval, ..PendingElection::default() };
            }
            let bound = bound.saturating_add(interval);
            if before.contains_key(&index) {
                election.waited += elapsed;
            }
            let since = *election.counted_from.get_or_insert(event.at);
            findings.count_comparison(1);
            let is_overdue = match is_zookeeper_mode {
                true => {
                    event.at - since > bound
                        && !model.is_disturbed(|host| model.is_server(host))
                        && model
                            .config()
                            .zookeepers()
                            .all(|host| model.cluster().state(host) != HostState::Paused)
                        && model.config().has_reliable_network()
                }
                false => {
                    election.written.zip(quorum).is_some_and(|(end, quorum)| quorum.committed.end() > end)
                }
            };
            if is_overdue && self.reported.insert(index) {
                let summary = format!(
                    "{} has had no running leader for {} ms although broker {node} is eligible, expected one within {} ms",
                    log.id.partition,
                    (event.at - since).as_millis(),
                    bound.as_millis()
                );
                findings.report(event, model, Some(index), summary);
            } else if event.at - since > bound
                && let Some(quorum) = quorum
            {
                election.written =
                    election.written.or(quorum.replica(controller).map(|replica| replica.chain.end()));
            } else if election.waited > bound {
                findings.skip(1, Self::RESTARTED);
            }
        }
    }
}

impl Check for LeaderElected {
    fn interest(&self) -> Interest {
        let changes = Interest::HOST_STATE.and(Interest::FAULT);
        Interest::TICK.and(Interest::CONTROLLER).and(Interest::OTHER_NODE).and(changes)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let delays_all = Self::delays_all_elections(event, step, model);
        let host = if changes_process(event, step) { event.host } else { None };
        for (log, election) in self.waiting.iter_mut() {
            let is_needed = |host| model.is_needed_by(model.log(*log), host);
            if delays_all
                || step.fault.as_ref().is_some_and(|fault| fault.disturbs(is_needed))
                || host.is_some_and(|host| model.log(*log).replica(host).is_some())
            {
                election.restart();
            }
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let controller = model.cluster().controller();
        let is_active = match model.cluster().is_zookeeper_mode() {
            true => {
                controller.is_some_and(|host| model.is_running(host))
                    && !model.cluster().migration().is_claimed()
            }
            false => controller == event.host,
        };
        if is_active {
            self.check_deadlines(event, model, findings);
        }
    }
}

/// When a member dies, a running member of its group is assigned its partitions within a bound. Source: CG-3,
/// CG-7.
///
/// The bound is two sessions (a member that dies while it joins keeps its place until the rebalance is over),
/// two polls' work and `PartitionsReassigned::SLACK`. It counts from the last change of a node, a member
/// or the metadata that the group uses, and only while the coordinator can write and no network, disk or clock
/// fault disturbs a host that the group needs.
///
/// After a fault that is not a member's death a member may wait `max.poll.interval.ms` for a response
/// that never comes, so the bound counts from the end of that time, unless all have committed offsets since.
/// If all running members are new, their first
/// join replaces the polls. A late reassignment that another fault may have delayed counts as skipped.
#[derive(Debug, Default)]
pub struct PartitionsReassigned {
    /// The assignments of the running members.
    assigned: VecMap<HostId, Vec<TopicPartition>>,
    /// When each member last committed offsets.
    committed_at: VecMap<HostId, Instant>,
    groups: VecMap<String, GroupFailover>,
    evaluated_at: Instant,
}

/// The state of [`PartitionsReassigned`] for one group.
#[derive(Debug, Default)]
struct GroupFailover {
    /// The partitions of dead members that no member has been assigned since, each with the time of that death plus
    /// the time for which the group could not rebalance.
    orphans: VecMap<TopicPartition, Instant>,
    /// The last time at which a fault can have lost a request between a member and its coordinator.
    last_cluster_fault: Option<Instant>,
    /// The last time at which a fault of another broker can have delayed a request for metadata.
    last_distant_fault: Option<Instant>,
    /// The last time at which a change or an active fault can have delayed a rebalance.
    last_delay: Instant,
    /// The anomaly to report at the end, when it is known whether the group is blocked.
    late: Option<Anomaly>,
}

impl GroupFailover {
    fn on_world_event(
        &mut self,
        group: (&str, &GroupSpec),
        event: &TraceEvent,
        step: &ModelStep,
        model: &Model,
    ) {
        let is_needed = |host| needs(group, host, model);
        match (&step.fault, &event.data) {
            (Some(fault), _) if fault.disturbs(is_needed) => self.last_cluster_fault = Some(event.at),
            (Some(fault), _) if fault.disturbs(|host| model.is_server(host)) => {
                self.last_distant_fault = Some(event.at)
            }
            (Some(_), _) => {}
            // A pause loses no request.
            (None, EventData::World(WorldEvent::FaultFired { kind, targets, .. }))
                if *kind != FaultType::Pause =>
            {
                for &host in targets {
                    match (is_needed(host), model.is_server(host)) {
                        (true, true) => self.last_cluster_fault = Some(event.at),
                        (true, false) => self.last_delay = event.at,
                        (false, true) => self.last_distant_fault = Some(event.at),
                        (false, false) => {}
                    }
                }
            }
            (None, _) => {
                if changes_process(event, step)
                    && event.host.is_some_and(|host| model.is_server(host) || is_needed(host))
                {
                    self.last_delay = event.at;
                }
            }
        }
    }

    /// Returns the partition that has needed an owner for the longest time, and since when.
    fn oldest_orphan(&self, group: &GroupSpec, model: &Model) -> Option<(TopicPartition, Instant)> {
        let needs_owner = |partition: &TopicPartition| {
            // A topic that only some members subscribe to may have no running subscriber.
            group.partial_topics.iter().all(|topic| **topic != *partition.topic)
                && model.log_of(partition).is_some_and(|log| !model.log(log).is_deleted)
        };
        let orphans = self.orphans.iter().filter(|(partition, _)| needs_owner(partition));
        orphans.min_by_key(|(_, since)| **since).map(|(partition, since)| (partition.clone(), *since))
    }
}

/// Returns whether a group's members may write to a topic, directly or through a transaction coordinator.
fn writes_to((name, group): (&str, &GroupSpec), topic: &str, model: &Model) -> bool {
    match (model.config().streams.get(name), &group.transform.output_topic) {
        (Some(stream), _) => {
            topic == TRANSACTION_STATE_TOPIC || stream.topology.topics.iter().any(|used| *used.name == *topic)
        }
        (None, Some(output)) => topic == TRANSACTION_STATE_TOPIC || topic == output,
        (None, None) => false,
    }
}

/// Returns whether a rebalance needs this host: a member, or a node for the group's offsets or output.
fn needs((name, group): (&str, &GroupSpec), host: HostId, model: &Model) -> bool {
    let offsets_log = if model.is_server(host) { model.offsets_log(name) } else { None };
    let Some(offsets) = offsets_log else {
        return model.is_server(host) || group.members.contains(&host);
    };
    let mut logs = partitions(model)
        .filter(|(index, log)| *index == offsets || writes_to((name, group), &log.id.partition.topic, model));
    logs.any(|(_, log)| model.is_needed_by(log, host) || log.replica(host).is_some())
}

/// Returns whether a committed metadata record can delay a group's rebalance.
fn delays_rebalance(record: &MetadataEvent, (name, group): (&str, &GroupSpec), model: &Model) -> bool {
    let uses = |topic: &str| {
        topic == OFFSETS_TOPIC || group.subscribes_to(topic) || writes_to((name, group), topic, model)
    };
    match record {
        MetadataEvent::ConfigChanged { .. }
        | MetadataEvent::ProducerIdsAllocated { .. }
        | MetadataEvent::MigrationStateChanged { .. } => false,
        MetadataEvent::TopicCreated { topic, .. } | MetadataEvent::TopicDeleted { topic, .. } => uses(topic),
        MetadataEvent::PartitionChanged { log, .. } => uses(&log.partition.topic),
        _ => true,
    }
}

impl PartitionsReassigned {
    /// The extra time allowed for heartbeat intervals, backoffs and the rebalance itself.
    const SLACK: Duration = Duration::from_secs(20);
    /// The extra time for requests for metadata or for the coordinator that time out at an unrelated broker.
    const METADATA_TIMEOUTS: Duration = Duration::from_secs(70);
    const SUSPENDED: &str = "a dead member's partition was not reassigned in time, but another fault may have \
                             delayed the rebalance";

    fn on_world_event(&mut self, event: &TraceEvent, data: &WorldEvent, step: &ModelStep, model: &Model) {
        for (name, state) in self.groups.iter_mut() {
            let group = &model.config().groups[name];
            state.on_world_event((name, group), event, step, model);
            if let (WorldEvent::Stopped { .. }, Some(host)) = (data, event.host)
                && group.members.contains(&host)
            {
                let partitions = self.assigned.remove(&host).into_iter().flatten();
                state.orphans.extend(partitions.map(|partition| (partition, event.at)));
            }
        }
    }

    /// Returns when no member can still be waiting for a response that was lost in a fault at this time: each has
    /// committed offsets since, or its JoinGroup request has timed out.
    fn recovered_at(&self, group: &GroupSpec, fault: Instant, model: &Model) -> Instant {
        let has_recovered = |host: &HostId| {
            !model.is_running(*host)
                || self.committed_at.get(host).is_some_and(|at| *at > fault + group.session_timeout.1)
        };
        fault
            + if group.members.iter().all(has_recovered) {
                group.session_timeout.1.min(group.rebalance_timeout)
            } else {
                group.rebalance_timeout
            }
    }

    /// Returns whether no running member has had an assignment since it started.
    fn has_only_new_members(&self, group: &GroupSpec) -> bool {
        !group.members.iter().any(|member| self.assigned.contains_key(member))
    }

    fn bound(&self, group: &GroupSpec, model: &Model) -> Duration {
        let config = model.config();
        let rejoin = if self.has_only_new_members(group) {
            let delays = config.nodes().map(|node| {
                node.group_initial_rebalance_delay.max(node.group_streams_initial_rebalance_delay)
            });
            // A second member that joins during the initial delay extends it (KIP-134).
            delays.max().unwrap_or_default() * 2 + model.startup_latency()
        } else {
            group.processing.max_time * 2
        };
        group.session_timeout.1 * 2 + rejoin + model.clock_loss() + model.fault_delay() + Self::SLACK
    }

    /// Returns whether a fault is active that can delay a rebalance.
    fn is_suspended(&self, (name, group): (&str, &GroupSpec), model: &Model) -> bool {
        model.is_disturbed(|host| {
            needs((name, group), host, model) || self.has_only_new_members(group) && model.is_server(host)
        }) || model.write_behind_since().is_some()
            || model.open_dropped_connection(&group.members).is_some()
            || model.cluster().nodes().any(|(_, host)| model.cluster().state(host) == HostState::Paused)
            || !model.config().has_steady_network
            || self.has_only_new_members(group) && !model.are_all_brokers_available()
    }

    /// Returns whether a group has a member that can take over, and a coordinator that can let it.
    fn can_rebalance(&self, (name, group): (&str, &GroupSpec), model: &Model) -> bool {
        // A member that writes does not poll while its output is unavailable.
        let mut outputs =
            partitions(model).filter(|(_, log)| writes_to((name, group), &log.id.partition.topic, model));
        let is_paused = |member: &HostId| model.cluster().state(*member) == HostState::Paused;
        let can_join = |member: &HostId| {
            model.cluster().state(*member) == HostState::Up
                && group.refusals.iter().all(|(refused, _)| refused != member)
                && model.stopped_list(*member).is_none()
                && !model.awaits_global_transaction(*member)
        };
        // The assignor of a stream application assigns nothing while a source topic is missing.
        let exists = |topic: &String| model.logs_of(topic).any(|log| !log.is_deleted);
        (!model.config().streams.contains_key(name) || group.topics.iter().all(exists))
            && (!self.has_only_new_members(group) || group.members.iter().any(can_join))
            && !group.members.iter().any(is_paused)
            && !model.awaits_coordinator_load(&group.members)
            && group.feature.is_none_or(|feature| model.cluster().is_feature_enabled(feature))
            && model.offsets_log(name).is_some_and(|log| model.is_writable(model.log(log)))
            && outputs.all(|(_, log)| model.is_writable(log))
    }

    fn check_deadline(
        &self,
        (name, state): (&str, &mut GroupFailover),
        event: &TraceEvent,
        model: &Model,
        findings: &mut Findings,
    ) {
        let group = &model.config().groups[name];
        let Some((partition, since)) = state.oldest_orphan(group, model) else { return };
        if !self.can_rebalance((name, group), model) {
            for since in state.orphans.values_mut() {
                *since += event.at - self.evaluated_at.max(*since);
            }
            state.last_delay = event.at;
            return;
        }
        if self.is_suspended((name, group), model) {
            state.last_delay = event.at;
        } else {
            findings.count_comparison(1);
        }
        let mut bound = self.bound(group, model);
        if event.at <= since + bound {
            return;
        }
        if model.is_disturbed(|host| model.is_server(host))
            || state.last_distant_fault.is_some_and(|at| at + Self::METADATA_TIMEOUTS > since)
        {
            bound += Self::METADATA_TIMEOUTS;
        }
        let recovered = state.last_cluster_fault.map(|fault| self.recovered_at(group, fault, model));
        if event.at <= since.max(state.last_delay).max(recovered.unwrap_or_default()) + bound {
            findings.skip(1, Self::SUSPENDED);
        } else if state.late.is_none() {
            let waited = (event.at - since).as_millis();
            let summary = format!(
                "group {name}: at {}, {partition} had had no owner for {waited} ms since its member died, expected one within {} ms",
                reports::time::seconds(event.at.0),
                bound.as_millis()
            );
            let log = model.log_of(&partition);
            let anomaly =
                Anomaly::new(AnomalyKind::Unassigned, blocked_by(name, log), summary).in_group(name);
            let deadline = ContributingEvent::event(event, format!("{partition} still has no owner"));
            state.late = Some(anomaly.occurred_at(event.event).in_log(log).with_evidence([deadline]));
        }
    }
}

/// Returns the scopes of a group that does not read a log.
fn blocked_by(group: &str, log: Option<usize>) -> impl Iterator<Item = Scope> {
    let reads = log.map(|log| Subject::Reads(log, ReaderClass::Group(group.into())));
    [Subject::Group(group.into())].into_iter().chain(reads).map(Subject::whole)
}

impl Check for PartitionsReassigned {
    fn new(config: &CheckerConfig) -> Self {
        let groups = config.groups.keys().map(|name| (name.clone(), GroupFailover::default())).collect();
        PartitionsReassigned { groups, ..Self::default() }
    }

    fn interest(&self) -> Interest {
        let changes = Interest::HOST_STATE.and(Interest::FAULT);
        Interest::TICK.and(Interest::METADATA).and(Interest::GROUP_CLIENT).and(changes)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        match (&event.data, event.host) {
            (EventData::World(data), _) => self.on_world_event(event, data, step, model),
            (EventData::Client(HistoryEvent::GroupAssigned { group, partitions, .. }), Some(host)) => {
                if let Some(state) = self.groups.get_mut(&**group) {
                    state.orphans.retain(|partition, _| !partitions.contains(partition));
                }
                self.assigned.insert(host, partitions.clone());
            }
            (EventData::Client(HistoryEvent::OffsetsCommitted { .. }), Some(host)) => {
                self.committed_at.insert(host, event.at);
            }
            (EventData::Client(HistoryEvent::GroupFenced { .. }), Some(host)) => {
                _ = self.assigned.remove(&host)
            }
            (EventData::Node(Observation::MetadataCommitted { record, .. }), _) if step.is_new_metadata => {
                for (name, state) in self.groups.iter_mut() {
                    if delays_rebalance(record, (name, &model.config().groups[name]), model) {
                        state.last_delay = event.at;
                    }
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let mut groups = std::mem::take(&mut self.groups);
        for (name, state) in groups.iter_mut() {
            self.check_deadline((name, state), event, model, findings);
        }
        (self.groups, self.evaluated_at) = (groups, event.at);
    }

    fn report_deferred(&mut self, findings: &mut Findings) {
        for anomaly in self.groups.values_mut().filter_map(|state| state.late.take()) {
            findings.anomaly(anomaly);
        }
    }
}

#[cfg(test)]
mod tests {
    use plan::trace::CrashMode;

    use super::*;
    use crate::fixture::Outcome::{self, Held, Vacuous, Violated};
    use crate::fixture::*;
    use crate::properties::group::fixture::{GROUP, group_config};

    #[test]
    fn a_partition_gets_a_leader_within_the_session_timeout() {
        for (seconds, expected) in [(14, Held), (17, Violated)] {
            let mut trace = TraceBuilder::started(config());
            run_quorum(trace.crash(0, CrashMode::Process), 0..seconds);
            run_quorum(trace.elect(Some(1), 1, &[1, 2]), seconds..60);
            assert_eq!(trace.outcome("leader-elected"), expected, "{seconds} s");
        }
    }

    #[test]
    fn any_replica_is_expected_to_lead_if_unclean_elections_are_enabled() {
        let mut config = config();
        let own = &mut config.plan.topics[0].config;
        own.insert("unclean.leader.election.enable".to_owned(), "true".to_owned());
        let mut trace = TraceBuilder::started(config);
        run_quorum(trace.elect(Some(0), 0, &[0]).crash(0, CrashMode::Process), 0..60);
        assert_eq!(trace.outcome("leader-elected"), Violated);
    }

    #[test]
    fn no_leader_is_expected_without_an_eligible_replica_or_a_working_quorum() {
        let mut trace = TraceBuilder::started(config());
        run_quorum(trace.elect(Some(0), 0, &[0]).crash(0, CrashMode::Process), 0..60);
        assert_eq!(trace.outcome("leader-elected"), Vacuous);
        let mut trace = TraceBuilder::started(config());
        run_quorum(trace.crash(0, CrashMode::Process), 0..1);
        run_quorum(trace.wait(60_000), 1..2);
        assert_eq!(trace.outcome("leader-elected"), Held);
    }

    /// Runs a trace in which the member with the only partition crashes, and the other member is assigned it
    /// `seconds` later.
    fn reassigned_after(seconds: Offset, meanwhile: impl FnOnce(&mut TraceBuilder)) -> Outcome {
        let mut trace = TraceBuilder::started(group_config().with_group(|group| {
            group.members.insert(0, HostId(PRODUCER));
            (group.feature, group.session_timeout.1) = (None, Duration::from_secs(10));
        }));
        let assigned = |generation, partitions| HistoryEvent::GroupAssigned {
            group: GROUP.into(),
            generation,
            partitions,
        };
        trace.coordinate(0).owns(1, vec![partition()]).client(PRODUCER, assigned(1, Vec::new()));
        meanwhile(trace.crash(CONSUMER, CrashMode::Process));
        run_quorum(&mut trace, 0..seconds);
        run_quorum(trace.client(PRODUCER, assigned(2, vec![partition()])), seconds..90);
        trace.outcome("partitions-reassigned")
    }

    #[test]
    fn the_partitions_of_a_dead_member_are_reassigned_within_two_sessions_and_the_slack() {
        assert_eq!(reassigned_after(39, |_| ()), Held);
        assert_eq!(reassigned_after(41, |_| ()), Violated);
    }

    #[test]
    fn no_reassignment_is_expected_without_a_coordinator() {
        assert_eq!(reassigned_after(80, |trace| _ = trace.elect_coordinator(None, 1)), Vacuous);
    }
}

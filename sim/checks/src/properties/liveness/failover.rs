//! Bounds on failover while faults are still active. Healing cures many bugs, so the end of a run would not
//! show them.
//!
//! - `leader-elected` (CTL-3, CTL-5): a partition whose leader is down gets another one.
//! - `partitions-reassigned` (CG-3, CG-7): the partitions of a dead member go to a running one.

use broker::collections::{VecMap, VecSet};
use broker::group::OFFSETS_TOPIC;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::{MetadataEvent, Observation};
use broker::transaction::TRANSACTION_STATE_TOPIC;
use broker::zookeeper::ZooKeeperEvent;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, HostState, TraceEvent, WorldEvent};
use state::{CheckerConfig, ContributingEvent, GroupSpec, LogModel, Model, Step};

use super::{partitions, running_host};
use crate::anomaly::{Anomaly, AnomalyKind, Reader, Scope, Subject};
use crate::{Check, Findings, Interest, Violation};

/// A partition whose leader is down or missing, and that has a running eligible replica, gets a leader within
/// `broker.session.timeout.ms`. With `unclean.leader.election.enable`, every replica is eligible. Source:
/// CTL-3, CTL-5.
///
/// The time counts from the last event that can restart a session: a change of the controller or of a replica's
/// broker, or a network, disk or clock fault of a node. A longer wait across such events counts as skipped. The
/// quorum is healthy if it commits a record that the controller wrote after the deadline. ZooKeeper has no such
/// records: it is healthy while it has a quorum and no network, disk or clock fault is active.
#[derive(Debug, Default)]
pub struct LeaderElected {
    /// The partitions that need a leader, by log.
    waiting: VecMap<usize, PendingElection>,
    /// The network, disk and clock faults of nodes that have not been healed.
    active: VecSet<(String, u32)>,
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
}

impl PendingElection {
    fn restart(&mut self) {
        (self.counted_from, self.written) = (None, None);
    }
}

/// Returns whether a fault has targets, and all of them are clients.
fn targets_only_clients(targets: &[HostId], model: &Model) -> bool {
    !targets.is_empty() && targets.iter().all(|host| !model.is_server(*host))
}

fn needs_leader(log: &LogModel, model: &Model) -> bool {
    // The controller elects no leader for a partition whose state it believes not to exist.
    model.leader_of(log).is_none_or(|leader| model.cluster().state(leader) == HostState::Down)
        && !log.is_unannounced()
}

/// Returns a replica that the controller must elect if the partition needs a leader.
fn candidate(log: &LogModel, model: &Model) -> Option<NodeId> {
    let state = log.partition.as_ref()?;
    let eligible = match () {
        () if model.elects_uncleanly_at_once(log) => &state.replicas,
        () if state.isr.is_empty() => &state.elr,
        () => &state.isr,
    };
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
    fn delays_all_elections(&mut self, event: &TraceEvent, model: &Model) -> bool {
        match &event.data {
            EventData::World(WorldEvent::FaultFired { id, n, kind, targets, .. }) => {
                let delays = !kind.is_instant() && !targets_only_clients(targets, model);
                self.active.extend(delays.then(|| (id.clone(), *n)));
                delays
            }
            EventData::World(WorldEvent::FaultHealed { id, n }) => self.active.remove(&(id.clone(), *n)),
            EventData::World(_) => {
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
        let bound = model.broker_session_timeout() + model.nodes_clock_loss() + Self::SLACK;
        let before = std::mem::take(&mut self.waiting);
        let elapsed = event.at - std::mem::replace(&mut self.evaluated_at, event.at);
        for (index, log) in partitions(model).filter(|(_, log)| needs_leader(log, model)) {
            let election =
                self.waiting.entry(index).or_insert(before.get(&index).copied().unwrap_or_default());
            let Some(node) = candidate(log, model).filter(|_| model.election_block(log).is_none()) else {
                election.restart();
                continue;
            };
            if before.contains_key(&index) {
                election.waited += elapsed;
            }
            let since = *election.counted_from.get_or_insert(event.at);
            findings.count_comparison(1);
            let is_overdue = match is_zookeeper_mode {
                true => {
                    event.at - since > bound
                        && self.active.is_empty()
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
                findings.violation(Violation::detected_at(event, model, Some(index), summary));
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
        let changes = Interest::STARTED.and(Interest::STOPPED).and(Interest::PAUSED).and(Interest::FAULT);
        Interest::TICK.and(Interest::CONTROLLER).and(Interest::OTHER_NODE).and(changes)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, _findings: &mut Findings) {
        let delays_all = self.delays_all_elections(event, model);
        let host = event.host.filter(|_| matches!(event.data, EventData::World(_)));
        for (log, election) in self.waiting.iter_mut() {
            if delays_all || host.is_some_and(|host| model.log(*log).replica(host).is_some()) {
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
/// two polls' work and [`PartitionsReassigned::SLACK`]. It counts from the last change of a node, a member
/// or the metadata that the group uses, and only while the coordinator can write and no network, disk or clock
/// fault of a node or a member is active.
///
/// After a fault that is not a member's death a member may wait `max.poll.interval.ms` for a response
/// that never comes, so the bound counts from the end of that time. If all running members are new, their first
/// join replaces the polls. A late reassignment that another fault may have delayed counts as skipped.
#[derive(Debug, Default)]
pub struct PartitionsReassigned {
    /// The assignments of the running members.
    assigned: VecMap<HostId, Vec<TopicPartition>>,
    groups: VecMap<String, GroupFailover>,
    evaluated_at: Instant,
}

/// The state of [`PartitionsReassigned`] for one group.
#[derive(Debug, Default)]
struct GroupFailover {
    /// The partitions of dead members that no member has been assigned since, each with the time of that death plus
    /// the time for which the group could not rebalance.
    orphans: VecMap<TopicPartition, Instant>,
    /// The faults of nodes and members that last until they are healed.
    active: VecSet<(String, u32)>,
    last_cluster_fault: Option<Instant>,
    /// The last time at which a change or an active fault can have delayed a rebalance.
    last_delay: Instant,
    /// The anomaly to report at the end, when it is known whether the group is blocked.
    late: Option<Anomaly>,
}

impl GroupFailover {
    fn on_world_event(&mut self, group: &GroupSpec, event: &TraceEvent, data: &WorldEvent, model: &Model) {
        let is_node = |host: &HostId| model.is_server(*host);
        let is_member = |host: &HostId| group.members.contains(host);
        match data {
            WorldEvent::FaultFired { id, n, kind, targets, .. } => {
                let has_member = targets.iter().any(is_member);
                if model.is_lasting(id, *kind) && (has_member || !targets_only_clients(targets, model)) {
                    self.active.insert((id.clone(), *n));
                    self.last_cluster_fault = Some(event.at);
                } else if targets.iter().any(is_node) {
                    self.last_cluster_fault = Some(event.at);
                } else if has_member {
                    self.last_delay = event.at;
                }
            }
            WorldEvent::FaultHealed { id, n } if self.active.remove(&(id.clone(), *n)) => {
                self.last_cluster_fault = Some(event.at)
            }
            _ if event.host.is_some_and(|host| is_node(&host) || is_member(&host)) => {
                self.last_delay = event.at
            }
            _ => {}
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
    match (model.config().streams.get(name), &group.output_topic) {
        (Some(stream), _) => {
            topic == TRANSACTION_STATE_TOPIC || stream.topology.topics.iter().any(|one| *one.name == *topic)
        }
        (None, Some(output)) => topic == TRANSACTION_STATE_TOPIC || topic == output,
        (None, None) => false,
    }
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
    const SUSPENDED: &str = "a dead member's partition was not reassigned in time, but another fault may have \
                             delayed the rebalance";

    fn on_world_event(&mut self, event: &TraceEvent, data: &WorldEvent, model: &Model) {
        for (name, state) in self.groups.iter_mut() {
            let group = &model.config().groups[name];
            state.on_world_event(group, event, data, model);
            if let (WorldEvent::Stopped { .. }, Some(host)) = (data, event.host)
                && group.members.contains(&host)
            {
                let partitions = self.assigned.remove(&host).into_iter().flatten();
                state.orphans.extend(partitions.map(|partition| (partition, event.at)));
            }
        }
    }

    /// Returns whether no running member has had an assignment since it started.
    fn has_only_new_members(&self, group: &GroupSpec) -> bool {
        !group.members.iter().any(|member| self.assigned.contains_key(member))
    }

    fn bound(&self, group: &GroupSpec, model: &Model) -> Duration {
        let config = model.config();
        let rejoin = if self.has_only_new_members(group) {
            let delays = config.settings.nodes.iter().map(|node| {
                node.group_initial_rebalance_delay.max(node.group_streams_initial_rebalance_delay)
            });
            // A second member that joins during the initial delay extends it (KIP-134).
            delays.max().unwrap_or_default() * 2 + model.startup_latency()
        } else {
            group.max_processing_time * 2
        };
        group.session_timeout.1 * 2 + rejoin + config.max_clock_loss + Self::SLACK
    }

    /// Returns whether a fault is active that can delay a rebalance.
    fn is_suspended(&self, state: &GroupFailover, group: &GroupSpec, model: &Model) -> bool {
        !state.active.is_empty()
            || model.write_behind_since().is_some()
            || model.open_dropped_connection(&group.members).is_some()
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
        };
        (!self.has_only_new_members(group) || group.members.iter().any(can_join))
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
            state.orphans.values_mut().for_each(|since| *since += event.at - self.evaluated_at.max(*since));
            state.last_delay = event.at;
            return;
        }
        if self.is_suspended(state, group, model) {
            state.last_delay = event.at;
        } else {
            findings.count_comparison(1);
        }
        let bound = self.bound(group, model);
        let recovered = state.last_cluster_fault.map(|fault| fault + group.rebalance_timeout);
        if event.at <= since + bound {
            return;
        }
        if event.at <= state.last_delay.max(recovered.unwrap_or_default()) + bound {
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
    let reads = log.map(|log| Subject::Reads(log, Reader::Group(group.into())));
    [Subject::Group(group.into())].into_iter().chain(reads).map(Subject::whole)
}

impl Check for PartitionsReassigned {
    fn new(config: &CheckerConfig) -> Self {
        let groups = config.groups.keys().map(|name| (name.clone(), GroupFailover::default())).collect();
        PartitionsReassigned { groups, ..Self::default() }
    }

    fn interest(&self) -> Interest {
        let changes = Interest::STARTED.and(Interest::STOPPED).and(Interest::PAUSED).and(Interest::FAULT);
        Interest::TICK.and(Interest::METADATA).and(Interest::GROUP_CLIENT).and(changes)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, _findings: &mut Findings) {
        match (&event.data, event.host) {
            (EventData::World(data), _) => self.on_world_event(event, data, model),
            (EventData::Client(HistoryEvent::GroupAssigned { group, partitions, .. }), Some(host)) => {
                if let Some(state) = self.groups.get_mut(&**group) {
                    state.orphans.retain(|one, _| !partitions.contains(one));
                }
                self.assigned.insert(host, partitions.clone());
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
        self.groups
            .values_mut()
            .filter_map(|state| state.late.take())
            .for_each(|anomaly| findings.anomaly(anomaly));
    }
}

#[cfg(test)]
mod tests {
    use plan::trace::CrashMode;

    use super::*;
    use crate::CheckResult::{self, Held, Vacuous, Violated};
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
        let own = config.settings.topics.entry("orders".to_owned()).or_default();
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
    fn reassigned_after(seconds: Offset, meanwhile: impl FnOnce(&mut TraceBuilder)) -> CheckResult {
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

//! Bounds on failover while faults are still active. Healing cures many bugs, so the end of a run would not
//! show them.
//!
//! - `leader-elected` (CTL-3, CTL-5): a partition whose leader is down gets another one.
//! - `partitions-reassigned` (CG-3, CG-7): the partitions of a dead member go to a running one.

use broker::collections::{VecMap, VecSet};
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use engine::history::HistoryEvent;
use engine::plan::HostId;
use engine::trace::{EventData, HostState, StopKind, TraceEvent, WorldEvent};

use super::{partitions, running_host};
use crate::anomaly::{Anomaly, AnomalyKind, Reader, Scope, Subject};
use crate::model::LogModel;
use crate::{Check, ContributingEvent, Findings, GroupSpec, Interest, Model, Step, Violation};

/// A partition whose leader is down or missing, and that has a running eligible replica, gets a leader within
/// `broker.session.timeout.ms`. With `unclean.leader.election.enable`, every replica is eligible. Source:
/// CTL-3, CTL-5.
///
/// The time counts from the last event that can restart a session: a change of the controller, of a node or
/// of the network. The quorum is healthy if it commits a record that the controller wrote after the deadline.
#[derive(Debug, Default)]
pub struct LeaderElected {
    /// By log: the time since which it has needed a leader, and the controller's log end offset at the
    /// deadline.
    waiting: VecMap<usize, (Instant, Option<Offset>)>,
    reported: VecSet<usize>,
}

/// Returns a replica that the controller must elect, if the partition's leader is down or missing.
fn candidate(log: &LogModel, model: &Model) -> Option<NodeId> {
    let state = log.partition.as_ref()?;
    if model.leader_of(log).is_some_and(|leader| model.cluster().state(leader) != HostState::Down) {
        return None;
    }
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

    fn check_deadlines(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let Some((quorum, controller)) = model.metadata_log().map(|(_, log)| log).zip(event.host) else {
            return;
        };
        let bound = model.config().broker_session_timeout + model.nodes_clock_loss() + Self::SLACK;
        let before = std::mem::take(&mut self.waiting);
        for (index, log) in partitions(model) {
            let Some(node) = candidate(log, model) else { continue };
            let (since, mut written) = before.get(&index).copied().unwrap_or((event.at, None));
            findings.count_comparison(1);
            if written.is_some_and(|end| quorum.committed.end() > end) && self.reported.insert(index) {
                let summary = format!(
                    "{} has had no running leader for {} ms although broker {node} is eligible, expected one within {} ms",
                    log.id.partition,
                    (event.at - since).as_millis(),
                    bound.as_millis()
                );
                findings.violation(Violation::detected_at(event, model, Some(index), summary));
            } else if event.at - since > bound {
                written = written.or(quorum.replica(controller).map(|replica| replica.chain.end()));
            }
            self.waiting.insert(index, (since, written));
        }
    }
}

impl Check for LeaderElected {
    fn interest(&self) -> Interest {
        let changes = Interest::STARTED.and(Interest::STOPPED).and(Interest::PAUSED).and(Interest::FAULT);
        Interest::TICK.and(Interest::CONTROLLER).and(changes)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, _findings: &mut Findings) {
        if event.host.is_none_or(|host| model.node_of(host).is_some()) {
            self.waiting.clear();
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        if model.cluster().controller() == event.host {
            self.check_deadlines(event, model, findings);
        }
    }
}

/// When a member dies, a running member of its group is assigned its partitions within a bound. Source: CG-3,
/// CG-7.
///
/// The bound is two sessions (a member that dies while it joins keeps its place until the rebalance is over),
/// two polls' work and [`PartitionsReassigned::SLACK`]. It counts from the last change of a machine or a
/// partition, and only while the coordinator can write and no fault of the network, a disk or a clock is
/// active. After a fault that is not a member's death a member may wait `max.poll.interval.ms` for a response
/// that never comes, so the bound counts from the end of that time. If all running members are new, their first
/// join replaces the polls. A late reassignment that another fault may have delayed counts as skipped.
#[derive(Debug, Default)]
pub struct PartitionsReassigned {
    /// The assignments of the running members.
    assigned: VecMap<HostId, Vec<TopicPartition>>,
    /// By group: the partitions of dead members that no member has been assigned since.
    orphans: VecMap<String, VecSet<TopicPartition>>,
    /// Faults that last until they are healed.
    active: VecSet<(String, u32)>,
    last_change: Instant,
    last_cluster_fault: Option<Instant>,
    /// By group: the last time at which a member started or stopped, or at which it could not rebalance.
    restarted: VecMap<String, Instant>,
    /// By group: the last time at which an active fault suspended the bound.
    suspended: VecMap<String, Instant>,
    /// The anomalies to report at the end, when it is known whether each group is blocked.
    late: VecMap<String, Anomaly>,
}

impl PartitionsReassigned {
    /// The extra time allowed for heartbeat intervals, backoffs and the rebalance itself.
    const SLACK: Duration = Duration::from_secs(20);
    const SUSPENDED: &str = "a dead member's partition was not reassigned in time, but another fault may have \
                             delayed the rebalance";

    fn on_world_event(&mut self, event: &TraceEvent, data: &WorldEvent, model: &Model) {
        let group = event.host.and_then(|host| Some((host, model.config().group_of(host)?)));
        match (data, group) {
            (WorldEvent::Stopped { kind: StopKind::End }, _) => return,
            (WorldEvent::Stopped { .. }, Some((host, group))) => {
                self.orphans
                    .entry(group.to_owned())
                    .or_default()
                    .extend(self.assigned.remove(&host).into_iter().flatten());
            }
            (WorldEvent::FaultFired { id, n, kind, targets, .. }, _) => {
                if model.is_lasting(id, kind) {
                    self.active.insert((id.clone(), *n));
                }
                if model.is_lasting(id, kind) || targets.iter().any(|host| model.node_of(*host).is_some()) {
                    self.last_cluster_fault = Some(event.at);
                }
            }
            (WorldEvent::FaultHealed { id, n }, _) if self.active.remove(&(id.clone(), *n)) => {
                self.last_cluster_fault = Some(event.at)
            }
            _ => {}
        }
        match (group, event.host) {
            (Some((_, group)), _) => _ = self.restarted.insert(group.to_owned(), event.at),
            (None, Some(host)) if model.node_of(host).is_none() => {}
            _ => self.last_change = event.at,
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
    fn is_suspended(&self, group: &GroupSpec, model: &Model) -> bool {
        !self.active.is_empty()
            || !model.config().has_steady_network
            || self.has_only_new_members(group) && !model.are_all_brokers_available()
    }

    /// Returns whether a group has a member that can take over, and a coordinator that can let it.
    fn can_rebalance(&self, (name, group): (&str, &GroupSpec), model: &Model) -> bool {
        // A member that writes does not poll while its output is unavailable.
        let writes = group.output_topic.is_some() || model.config().streams.contains_key(name);
        let is_paused = |member: &HostId| model.cluster().state(*member) == HostState::Paused;
        let can_join = |member: &HostId| {
            model.cluster().state(*member) == HostState::Up
                && group.refusals.iter().all(|(refused, _)| refused != member)
        };
        (!self.has_only_new_members(group) || group.members.iter().any(can_join))
            && !group.members.iter().any(is_paused)
            && !model.awaits_coordinator_load(&group.members)
            && group.feature.is_none_or(|feature| model.cluster().is_feature_enabled(feature))
            && model.offsets_log(name).is_some_and(|log| model.is_writable(model.log(log)))
            && (!writes || partitions(model).all(|(_, log)| model.is_writable(log)))
    }

    fn check_deadlines(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        for (name, orphans) in &self.orphans {
            let group = &model.config().groups[name];
            let exists = |partition: &&TopicPartition| {
                model.log_of(partition).is_some_and(|log| !model.log(log).is_deleted)
            };
            // A topic that only some members subscribe to may have no running subscriber.
            let is_wanted =
                |one: &&TopicPartition| group.partial_topics.iter().all(|topic| **topic != *one.topic);
            let Some(partition) = orphans.iter().filter(is_wanted).find(exists) else { continue };
            if !self.can_rebalance((name, group), model) {
                self.restarted.insert(name.clone(), event.at);
                continue;
            }
            if self.is_suspended(group, model) {
                self.suspended.insert(name.clone(), event.at);
            } else {
                findings.count_comparison(1);
            }
            let bound = self.bound(group, model);
            let since = self.last_change.max(self.restarted.get(name).copied().unwrap_or_default());
            let recovered = self.last_cluster_fault.map(|fault| fault + group.rebalance_timeout);
            let delayed_until = recovered.max(self.suspended.get(name).copied());
            if event.at <= since + bound {
                continue;
            }
            if delayed_until.is_some_and(|until| event.at <= until + bound) {
                findings.skip(1, Self::SUSPENDED);
            } else if !self.late.contains_key(name) {
                let waited = (event.at - since).as_millis();
                let summary = format!(
                    "group {name}: at {}, {partition} had had no owner for {waited} ms since its member died, expected one within {} ms",
                    reports::time::seconds(event.at.0),
                    bound.as_millis()
                );
                let anomaly =
                    Anomaly::new(AnomalyKind::Unassigned, blocked_by(name, model.log_of(partition)), summary)
                        .in_group(name);
                let deadline = ContributingEvent::event(event, format!("{partition} still has no owner"));
                self.late.insert(
                    name.clone(),
                    anomaly
                        .occurred_at(event.event)
                        .in_log(model.log_of(partition))
                        .with_evidence([deadline]),
                );
            }
        }
    }
}

/// Returns the scopes of a group that does not read a log.
fn blocked_by(group: &str, log: Option<usize>) -> impl Iterator<Item = Scope> {
    let reads = log.map(|log| Subject::Reads(log, Reader::Group(group.into())));
    [Subject::Group(group.into())].into_iter().chain(reads).map(Subject::whole)
}

impl Check for PartitionsReassigned {
    fn interest(&self) -> Interest {
        let changes = Interest::STARTED.and(Interest::STOPPED).and(Interest::PAUSED).and(Interest::FAULT);
        Interest::TICK.and(Interest::METADATA).and(Interest::GROUP_CLIENT).and(changes)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, _findings: &mut Findings) {
        match (&event.data, event.host) {
            (EventData::World(data), _) => self.on_world_event(event, data, model),
            (EventData::Client(HistoryEvent::GroupAssigned { group, partitions, .. }), Some(host)) => {
                self.orphans
                    .get_mut(&**group)
                    .into_iter()
                    .for_each(|orphans| orphans.retain(|one| !partitions.contains(one)));
                self.assigned.insert(host, partitions.clone());
            }
            (EventData::Client(HistoryEvent::GroupFenced { .. }), Some(host)) => {
                _ = self.assigned.remove(&host)
            }
            (EventData::Node(Observation::MetadataCommitted { .. }), _) if step.is_new_metadata => {
                self.last_change = event.at
            }
            _ => {}
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        self.check_deadlines(event, model, findings);
    }

    fn report_deferred(&mut self, findings: &mut Findings) {
        std::mem::take(&mut self.late).into_values().for_each(|anomaly| findings.anomaly(anomaly));
    }
}

#[cfg(test)]
mod tests {
    use engine::trace::CrashMode;

    use super::*;
    use crate::CheckResult::{self, Held, Vacuous, Violated};
    use crate::fixture::*;
    use crate::group::fixture::{GROUP, group_config};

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

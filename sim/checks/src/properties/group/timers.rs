//! Checks that a group's timers fire on time. A wrong timer has the same effects as a crash, so other checks
//! would permit them.
//!
//! - `sessions-legal` (CG-3): a member's session does not expire early.
//! - `auto-commits-run`: a member with `enable.auto.commit` commits what it has read.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::history::{HistoryEvent, StreamEvent};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use scenarios::model::{FaultType, Heartbeats};
use state::{CheckerConfig, GroupSpec, Model, ModelStep};

use crate::{Check, Findings, Interest};

/// After a disturbance, the time for a member's requests to time out and for it to find its coordinator
/// again.
const RECOVERY: Duration = Duration::from_secs(120);

/// A coordinator expires a session no earlier than [`GroupSpec::min_session_duration`] after a member stopped
/// or a [disturbance](Model::disturbed_for) began. Source: CG-3; `session.timeout.ms`, KIP-848.
///
/// Limit (checks): `sessions-legal` lets a session expire at any time once the group's partition of
/// `__consumer_offsets` is permanently unwritable.
#[derive(Debug, Default)]
pub struct SessionsLegal {
    /// By group, the times at which members stopped.
    stops: VecMap<String, Vec<Instant>>,
}

impl SessionsLegal {
    fn record_stops(&mut self, hosts: impl IntoIterator<Item = HostId>, model: &Model) {
        for group in hosts.into_iter().filter_map(|host| model.config().group_of(host)) {
            self.stops.entry(group.to_owned()).or_default().push(model.now());
        }
    }

    /// Returns how long ago the earliest event was that can have interrupted a member's heartbeats.
    fn interrupted_for(&self, name: &str, group: &GroupSpec, model: &Model) -> Duration {
        let within = longest_session(group, model);
        let stops = self
            .stops
            .get(name)
            .into_iter()
            .flatten()
            .map(|at| model.now() - *at)
            .filter(|ago| *ago <= within);
        // A coordinator that can never write again can neither answer a member that joins nor remove one.
        let outage = model.offsets_log(name).and_then(|log| model.permanent_outage(model.log(log)));
        let lost_nodes =
            model.out_of_service().filter(|(host, _)| outage.is_some() && model.is_server(*host));
        let unwritable = lost_nodes.map(|(_, node)| model.now() - node.since.at);
        stops.chain(unwritable).chain(model.disturbed_for(within, &group.members)).max().unwrap_or_default()
    }
}

impl Check for SessionsLegal {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE.and(Interest::STOPPED).and(Interest::STREAM).and(Interest::FAULT)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let config = model.config();
        match &event.data {
            // A stream thread can end long before the other threads of its process.
            EventData::World(WorldEvent::FaultFired { kind: FaultType::Shutdown, targets, .. }) => {
                self.record_stops(targets.iter().copied(), model)
            }
            // One that is replaced does not leave its group.
            EventData::World(WorldEvent::Stopped { .. })
            | EventData::Client(HistoryEvent::Stream(StreamEvent::ThreadFailed { .. })) => {
                self.record_stops(event.host, model)
            }
            EventData::Node(Observation::SessionExpired { group: name }) => {
                // A static member that exceeds `max.poll.interval.ms` stops its heartbeats without leaving.
                let is_regular = |group: &&GroupSpec| {
                    let mut slow =
                        group.processing.slow_polls.iter().map(|slow| group.behaviour(slow.host).heartbeats);
                    group.processing.max_time < group.rebalance_timeout
                        && slow.all(|heartbeats| heartbeats != Heartbeats::BetweenRecords)
                        && config.has_reliable_network()
                        && !config.has_quotas()
                };
                let Some(group) = config.groups.get(&**name).filter(is_regular) else { return };
                let elapsed = self.interrupted_for(name, group, model);
                findings.count_comparison(1);
                let since = model.ago(longest_session(group, model));
                let error = event.host.map(|host| model.session_clock_error(host, &group.members, since));
                if elapsed + error.unwrap_or_default() < group.min_session_duration {
                    let (setting, session) = &group.session_timeout;
                    let summary = format!(
                        "group {name}: a member's session expired at most {} ms after a fault could have \
                         stopped its heartbeats, expected it to last {setting}={}",
                        elapsed.as_millis(),
                        session.as_millis()
                    );
                    findings.report_in_group(event, model, model.offsets_log(name), summary, name);
                }
            }
            _ => {}
        }
    }
}

/// Checks that, while its group is stable and no fault is active, a member with `enable.auto.commit` commits
/// within `auto.commit.interval.ms` of a poll that returned records, and before it closes. Source:
/// `ConsumerCoordinator`.
#[derive(Debug, Default)]
pub struct AutoCommitsRun {
    applies: bool,
    /// The time of each member's first poll with records since its last commit.
    uncommitted: VecMap<HostId, Instant>,
    /// By group: when a member last started, stopped or was assigned partitions.
    changed_at: VecMap<String, Instant>,
}

impl AutoCommitsRun {
    /// The extra time allowed for the commit itself, and for a rebalance in which every member responds.
    const SLACK: Duration = Duration::from_secs(10);

    /// Returns the group of a member, if nothing can keep the member from committing now.
    fn stable_group<'a>(&self, host: HostId, model: &'a Model) -> Option<&'a GroupSpec> {
        let config = model.config();
        let (name, group) = config.groups.get_key_value(config.group_of(host)?)?;
        let log = model.log(model.offsets_log(name)?);
        let changed_at = self.changed_at.get(name).map_or(log.changed_at, |at| log.changed_at.max(*at));
        let is_stable = group.auto_commits
            && !group.processing.takes_time
            && group.transform.output_topic.is_none()
            && !config.streams.contains_key(name)
            && config.deleted_topics().next().is_none()
            && !config.has_quotas()
            && model.is_writable(log)
            && model.now() - changed_at > group.session_timeout.1 + Self::SLACK
            && model.is_fault_free_for(group.rebalance_timeout + RECOVERY, &group.members);
        if is_stable { Some(group) } else { None }
    }
}

impl Check for AutoCommitsRun {
    fn new(config: &CheckerConfig) -> Self {
        AutoCommitsRun { applies: config.has_auto_commits(), ..AutoCommitsRun::default() }
    }

    fn interest(&self) -> Interest {
        let members =
            Interest::POLLED.and(Interest::GROUP_CLIENT).and(Interest::STARTED).and(Interest::STOPPED);
        if self.applies { members.and(Interest::TICK) } else { Interest::NOTHING }
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Client(HistoryEvent::Polled { .. }) => {
                self.uncommitted.entry(host).or_insert(event.at);
                return;
            }
            EventData::Client(HistoryEvent::OffsetsCommitted { .. }) => {
                findings.count_comparison(1);
                self.uncommitted.remove(&host);
                return;
            }
            EventData::World(WorldEvent::Stopped { kind }) if kind.is_controlled_shutdown() => {
                if self.uncommitted.contains_key(&host) && self.stable_group(host, model).is_some() {
                    let summary = format!(
                        "{} closed without committing the offsets of its last poll, although \
                         enable.auto.commit=true",
                        model.name(host)
                    );
                    findings.report(event, model, None, summary);
                }
            }
            EventData::World(WorldEvent::Stopped { kind: StopKind::End }) => return,
            EventData::World(_) | EventData::Client(HistoryEvent::GroupAssigned { .. }) => {}
            _ => return,
        }
        self.uncommitted.remove(&host);
        self.changed_at.extend(model.config().group_of(host).map(|group| (group.to_owned(), event.at)));
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let waiting = self
            .uncommitted
            .iter()
            .map(|(host, since)| (*host, event.at - *since))
            .filter(|(_, waited)| *waited > Self::SLACK);
        let mut late = waiting.filter_map(|(host, waited)| {
            Some((host, waited, self.stable_group(host, model)?.commit_interval))
        });
        if let Some((host, waited, interval)) =
            late.find(|(_, waited, interval)| *waited > *interval + Self::SLACK)
        {
            let summary = format!(
                "{} has not committed its offsets for {} ms, expected a commit every \
                 auto.commit.interval.ms={}",
                model.name(host),
                waited.as_millis(),
                interval.as_millis()
            );
            findings.report(event, model, None, summary);
            self.uncommitted.remove(&host);
        }
    }
}

/// Returns how long a session can last without a heartbeat. A new coordinator and a rebalance each start it again.
fn longest_session(group: &GroupSpec, model: &Model) -> Duration {
    group.session_timeout.1 * 2 + group.rebalance_timeout + model.clock_loss() + RECOVERY
}

#[cfg(test)]
mod tests {
    use broker::io::ExitReason;
    use plan::trace::CrashMode;

    use super::super::fixture::{GROUP, group_config};
    use super::*;
    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::*;

    #[test]
    fn a_session_does_not_expire_early() {
        let call = plan::history::BlockingCall::Delivery;
        let replacement =
            HistoryEvent::Stream(StreamEvent::ThreadFailed { task: None, call, is_replaced: true });
        let crash = WorldEvent::Stopped { kind: StopKind::Crash(CrashMode::Process) };
        let (id, what, targets) = ("stop".to_owned(), String::new(), vec![HostId(CONSUMER)]);
        let shutdown = WorldEvent::FaultFired { id, n: 1, kind: FaultType::Shutdown, what, targets };
        for stop in [EventData::World(crash), EventData::World(shutdown), EventData::Client(replacement)] {
            for (ms, expected) in [(4_000, Held), (3_000, Violated)] {
                let config = group_config().with_group(|group| {
                    (group.min_session_duration, group.rebalance_timeout) = (Duration::from_secs(4), RECOVERY)
                });
                let mut trace = TraceBuilder::started(config);
                trace.event(Some(CONSUMER), stop.clone()).wait(ms);
                trace.node(0, Observation::SessionExpired { group: GROUP.into() });
                assert_eq!(trace.outcome("sessions-legal"), expected, "{ms} ms after {stop:?}");
            }
        }
    }

    #[test]
    fn a_removed_node_explains_a_late_expiry_only_if_the_coordinator_cannot_write() {
        for (removed, expected) in [(&[CONTROLLER, 1][..], Held), (&[1], Violated)] {
            let config = group_config().with_group(|group| {
                (group.min_session_duration, group.rebalance_timeout) = (Duration::from_secs(4), RECOVERY)
            });
            let mut trace = TraceBuilder::started(config);
            trace.coordinate(0);
            for host in removed {
                trace.crash(*host, CrashMode::Process);
                trace.world(*host, WorldEvent::OutOfService { host: HostId(*host), failure: None });
            }
            trace.wait(600_000).node(0, Observation::SessionExpired { group: GROUP.into() });
            assert_eq!(trace.outcome("sessions-legal"), expected, "{removed:?}");
        }
    }

    /// Returns a trace in which a member with `auto.commit.interval.ms=5000` has just polled records that it
    /// has not committed.
    fn uncommitted() -> TraceBuilder {
        let mut config = group_config()
            .with_group(|group| (group.auto_commits, group.commit_interval) = (true, Duration::from_secs(5)));
        config.plan.faults.clear();
        let mut trace = TraceBuilder::started(config);
        trace.coordinate(0).wait(20_000).commit_acked(0).poll(0, values(0..2));
        trace
    }

    #[test]
    fn a_member_commits_within_its_interval() {
        for (seconds, expected) in [(14, Held), (16, Violated)] {
            let mut trace = uncommitted();
            run_quorum(&mut trace, 0..seconds);
            assert_eq!(trace.outcome("auto-commits-run"), expected, "{seconds} s");
        }
    }

    #[test]
    fn a_member_commits_before_it_closes() {
        for (commits, expected) in [(true, Held), (false, Violated)] {
            let mut trace = uncommitted();
            if commits {
                trace.commit_acked(2);
            }
            trace.exit(CONSUMER, ExitReason::ControlledShutdown);
            assert_eq!(trace.outcome("auto-commits-run"), expected, "{commits}");
        }
    }
}

//! `share-sessions`: the group coordinator notices dead members, neither early nor late.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::TopicPartition;
use broker::metadata::SHARE_VERSION;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::history::{HistoryEvent, ShareMemberEvent};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use plan::{HostId, PlannedShareGroup, PlannedShareMember};
use state::{Model, ModelStep};

use crate::{Check, Findings, Interest};

/// After a disturbance, the time for requests to time out and for their retries. Source: ours.
const RECOVERY: Duration = Duration::from_secs(60);
/// The time allowed for creating the internal topics and initializing a share-partition. Source: ours.
const SLACK: Duration = Duration::from_secs(10);

/// A member's session lasts `share.session.timeout.ms` from its last heartbeat. A few heartbeats after that, each subscribed
/// partition is assigned to a running member, and each running member has a partition. Source: KIP-932.
#[derive(Debug, Default)]
pub struct Sessions {
    /// The partitions of each running member.
    assignments: VecMap<HostId, Vec<TopicPartition>>,
    /// The members of each group that have stopped without leaving it.
    crashes: VecMap<Arc<str>, Vec<Crash>>,
    /// When each running member has started, and when its first heartbeat has been answered.
    joins: VecMap<HostId, (Instant, Option<Instant>)>,
    /// When a member of each group last started.
    started_at: VecMap<Arc<str>, Instant>,
    /// By group and log, since when no running member has had the partition, or a subscriber has had none.
    unassigned: VecMap<(Arc<str>, usize), Instant>,
}

/// A member that has stopped without leaving its group.
#[derive(Debug, Clone, Copy)]
struct Crash {
    at: Instant,
    /// When it had started, and when its first heartbeat had been answered.
    join: (Instant, Option<Instant>),
}

impl Crash {
    /// Returns the time from which it can have been silent. Its session begins with its first heartbeat, whose response
    /// waits for a write, and it sends no second one before that response.
    fn silent_from(self, heartbeat: Duration) -> Instant {
        match self.join {
            (_, Some(answered)) if answered + heartbeat * 2 <= self.at => self.at,
            (started, _) => started,
        }
    }
}

/// Returns a group's session timeout, heartbeat interval and assignment interval on a coordinator.
fn timers(group: &PlannedShareGroup, coordinator: HostId, model: &Model) -> Option<[Duration; 3]> {
    let broker = model.config().node(coordinator)?;
    Some([
        group.duration("share.session.timeout.ms", broker.group_share_session_timeout),
        group.duration("share.heartbeat.interval.ms", broker.group_share_heartbeat_interval),
        group.duration("share.assignment.interval.ms", broker.group_share_assignment_interval),
    ])
}

fn hosts(group: &PlannedShareGroup) -> Vec<HostId> {
    group.members.iter().map(|member| member.host).collect()
}

/// Returns whether a member runs, and cannot leave its group for lack of polls.
fn is_active(member: &PlannedShareMember, model: &Model) -> bool {
    model.is_running(member.host)
        && Duration::from_micros(member.max_processing_us())
            < member.config.typed().consumer.max_poll_interval
}

impl Sessions {
    /// Returns whether a subscriber of a topic has joined its group, and has no partition.
    fn is_idle(&self, member: &PlannedShareMember, topic: &str, model: &Model) -> bool {
        self.assignments.get(&member.host).is_some_and(Vec::is_empty)
            && member.topics.iter().any(|own| own == topic)
            && is_active(member, model)
            && model.do_share_requests_succeed(&[member.host])
    }

    /// Describes why no session of a group may expire now, if that is so.
    fn early_expiry(&self, id: &Arc<str>, coordinator: HostId, model: &Model) -> Option<String> {
        let (config, group) = (model.config(), model.config().share_groups.get(id)?);
        let [session, heartbeat, _] = timers(group, coordinator, model)?;
        if !config.has_reliable_network() || !model.is_writable(model.log(model.offsets_log(id)?)) {
            return None;
        }
        // A new coordinator starts the session again.
        let within = (session + RECOVERY) * 2 + model.clock_loss();
        let crashes = self.crashes.get(id).into_iter().flatten();
        let silence = crashes
            .filter(|crash| model.now() - crash.at <= within)
            .map(|crash| model.now() - crash.silent_from(heartbeat))
            .chain(model.disturbed_for(within, &hosts(group)))
            .max()
            .unwrap_or_default();
        let error = model.session_clock_error(coordinator, &hosts(group), model.ago(within));
        if silence + heartbeat * 2 + model.round_trips(2) + error >= session {
            return None;
        }
        Some(format!(
            "share group {id}: a session expired at most {} ms after its heartbeats can have stopped, expected it to last share.session.timeout.ms={}",
            silence.as_millis(),
            session.as_millis()
        ))
    }

    /// Returns when a partition must have a running member, unless something can still prevent that.
    fn deadline(
        &self,
        key @ (id, log): &(Arc<str>, usize),
        mut since: Instant,
        model: &Model,
    ) -> Option<Instant> {
        let (group, topic) = (model.config().share_groups.get(id)?, &model.log(*log).id.partition.topic);
        let coordinators = [model.offsets_log(id)?, model.share_state_log(key)?].map(|log| model.log(log));
        let mut subscribers =
            group.members.iter().filter(|member| member.topics.iter().any(|own| **own == **topic));
        if !subscribers.any(|member| is_active(member, model))
            || !model.cluster().is_feature_enabled(SHARE_VERSION)
            || !coordinators.iter().all(|log| model.is_writable(log) && log.forks.is_empty())
        {
            return None;
        }
        let [session, heartbeat, assignment] = timers(group, model.leader_of(coordinators[0])?, model)?;
        let fault = model.fault_free_since(&hosts(group))?;
        if fault > Instant::ZERO {
            since = since.max(fault + RECOVERY + session);
        }
        since = since.max(model.share_retries_end(id).unwrap_or_default());
        let crash = self.crashes.get(id).and_then(|all| all.last()).map(|crash| crash.at + session);
        let changes = coordinators
            .iter()
            .map(|log| log.changed_at)
            .chain(self.started_at.get(id).copied())
            .chain(crash);
        Some(
            changes.fold(since, Instant::max)
                + heartbeat * 3
                + assignment
                + model.clock_loss()
                + model.fault_delay()
                + SLACK,
        )
    }
}

impl Check for Sessions {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE
            .and(Interest::SHARE_MEMBER)
            .and(Interest::STARTED)
            .and(Interest::STOPPED)
            .and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Node(Observation::SessionExpired { group })
                if !model.config().has_external_clients =>
            {
                if let Some(summary) = self.early_expiry(group, host, model) {
                    findings.report_in_group(event, model, model.offsets_log(group), summary, group);
                }
            }
            EventData::Client(HistoryEvent::Share(ShareMemberEvent::Assigned { partitions, .. })) => {
                self.assignments.insert(host, partitions.clone());
                if let Some((_, answered)) = self.joins.get_mut(&host) {
                    answered.get_or_insert(event.at);
                }
            }
            EventData::World(data) if let Some((id, _)) = model.config().share_group_of(host) => {
                self.assignments.remove(&host);
                match data {
                    WorldEvent::Stopped { kind }
                        if kind.is_controlled_shutdown() && model.do_share_requests_succeed(&[host]) => {}
                    WorldEvent::Stopped { .. } => {
                        let join = self.joins.remove(&host).unwrap_or((event.at, None));
                        self.crashes.entry(id.clone()).or_default().push(Crash { at: event.at, join });
                    }
                    _ => {
                        self.joins.insert(host, (event.at, None));
                        self.started_at.insert(id.clone(), event.at);
                    }
                }
            }
            _ => {}
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        if model.config().has_external_clients {
            return;
        }
        for (id, group) in &model.config().share_groups {
            for (index, log) in model.logs().filter(|(_, log)| group.subscribes_to(&log.id.partition.topic)) {
                findings.count_comparison(1);
                let (key, partition) = ((id.clone(), index), &log.id.partition);
                let mut assignments =
                    group.members.iter().filter_map(|member| self.assignments.get(&member.host));
                let idle = group.members.iter().find(|member| self.is_idle(member, &partition.topic, model));
                if idle.is_none() && assignments.any(|own| own.contains(partition)) {
                    self.unassigned.remove(&key);
                    continue;
                }
                let since = *self.unassigned.entry(key.clone()).or_insert(event.at);
                if let Some(deadline) = self.deadline(&key, since, model)
                    && deadline < event.at
                {
                    self.unassigned.remove(&key);
                    let problem = match idle {
                        Some(member) => format!("{} has had no partition", model.name(member.host)),
                        None => format!("no running member has had {partition}"),
                    };
                    let summary = format!(
                        "share group {id}: {problem} for {} ms, expected an assignment within {} ms",
                        (event.at - since).as_millis(),
                        (deadline - since).as_millis()
                    );
                    findings.report_in_group(event, model, Some(index), summary, id);
                }
            }
        }
    }
}

//! The periods in which a flow need not make progress, and the deadlines that follow from them.

use std::ops::Range;

use broker::TRANSACTION_STATE_TOPIC;
use broker::group::OFFSETS_TOPIC;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::trace::{CrashMode, EventData, HostState, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, Plan, PlannedMirror};
use scenarios::model::{FaultAction, FaultType, Operation, SiteAction};

use super::{Flow, SiteLog, SiteModel};
use crate::firings::Firing;
use crate::{CheckerConfig, ModelStep};

/// The time that every bound allows for requests and backoffs. Source: ours.
const MARGIN: Duration = Duration::from_secs(5);
/// The most consecutive round trips that one step of MirrorMaker takes, a restart of its task included. Source: ours.
const ROUND_TRIPS: u32 = 40;
/// The time for which an admin call is retried: the default of `default.api.timeout.ms`.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The time in which the timeouts of an admin call, a JoinGroup and a further request pass.
///
/// Limit (checks): after a fault, the bounds of a mirror flow resume only when its requests have timed out,
/// which takes about three minutes with the default configs. A run that ends earlier does not check them.
const TIMEOUTS: Duration = ADMIN_TIMEOUT.saturating_add(Duration::from_secs(65 + 30));

/// What interrupts a flow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Interruption {
    /// A firing of a fault.
    Fault(String, u32),
    /// One of its nodes, or a server of one of its clusters, is paused, stops or starts.
    Process(HostId),
    /// None of its nodes runs.
    NoNode,
    /// A partition or a quorum that it needs is unavailable.
    Unavailable,
    /// A quota has throttled one of its clients.
    Throttled,
    /// This source task has failed.
    FailedTask(u32),
}

/// How long a flow may need after an interruption.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recovery {
    /// Sessions expire, and the nodes join again.
    Prompt,
    /// In addition, TCP retransmits after a backoff that has grown with the interruption.
    Retransmission,
    /// In addition, requests that get no response time out.
    Timeouts,
    /// The effect remains.
    Never,
}

/// The interruptions of one flow.
#[derive(Debug, Clone)]
pub struct Interruptions {
    /// In the order of their starts. The first is the start of the flow.
    all: Vec<(Interruption, Recovery, Range<Instant>)>,
    /// The time that every bound allows for the network and the clients' configs.
    pub margin: Duration,
    /// The length of [`Recovery::Prompt`].
    rejoin: Duration,
    /// How long the tasks of a node that has left the group can stay unassigned.
    takeover: Duration,
    /// The length of [`Recovery::Timeouts`].
    timeouts: Duration,
    /// The ends of the controlled shutdowns of its nodes during which nothing else interrupted it.
    clean_shutdowns: Vec<(HostId, Instant)>,
    /// The time of the last event.
    pub(super) now: Instant,
}

impl Interruptions {
    pub(super) fn new(mirror: &PlannedMirror, plans: &[Plan], network: &CheckerConfig) -> Interruptions {
        let (config, has_peers) = (mirror.config.typed(), u32::from(mirror.nodes.len() > 1));
        let (producer, consumer) = (&config.producer, &config.consumer);
        let (source, target) = (&plans[mirror.from], &plans[mirror.to]);
        let waits = producer.linger
            + consumer.fetch_max_wait
            + producer.retry_backoff_max.max(consumer.retry_backoff_max);
        let sessions =
            config.session_timeout.max(source.broker_session_timeout()).max(target.broker_session_timeout());
        let reconnect = producer.reconnect_backoff_max.max(consumer.reconnect_backoff_max);
        let start = if network.has_reliable_network() { Recovery::Prompt } else { Recovery::Never };
        Interruptions {
            all: vec![(Interruption::NoNode, start, Instant::ZERO..Instant::NEVER)],
            margin: MARGIN
                + waits
                + network.round_trip * ROUND_TRIPS
                + config.heartbeat_interval * 4 * has_peers,
            rejoin: MARGIN
                + sessions
                + reconnect
                + target.first_broker_config().group_initial_rebalance_delay,
            takeover: config.rebalance_delay * has_peers,
            timeouts: TIMEOUTS.max(producer.request_timeout.max(consumer.request_timeout) * 2),
            clean_shutdowns: Vec::new(),
            now: Instant::ZERO,
        }
    }

    fn open(&self) -> impl Iterator<Item = &Interruption> {
        self.all
            .iter()
            .filter(|(.., period)| period.end == Instant::NEVER)
            .map(|(interruption, ..)| interruption)
    }

    pub(super) fn begin(&mut self, interruption: Interruption, recovery: Recovery, now: Instant) {
        if self.open().all(|open| *open != interruption) {
            self.all.push((interruption, recovery, now..Instant::NEVER));
        }
    }

    pub(super) fn end(&mut self, interruption: &Interruption, now: Instant) {
        for (.., period) in self.all.iter_mut().filter(|(own, ..)| own == interruption) {
            period.end = period.end.min(now);
        }
    }

    /// Replaces a pause that was too short for any timeout, and what began with it, by an extension of the bounds.
    fn on_short_pause(&mut self, host: HostId, now: Instant) {
        let mut open = self.all.iter().filter(|(.., period)| period.end == Instant::NEVER);
        let Some((.., pause)) = open.find(|(own, ..)| *own == Interruption::Process(host)).cloned() else {
            return;
        };
        let effects = [Interruption::Process(host), Interruption::Unavailable];
        self.all.retain(|(own, _, period)| *period != pause || !effects.contains(own));
        self.margin += now - pause.start;
    }

    /// Returns the periods, each with its recovery.
    fn periods(&self) -> impl Iterator<Item = Range<Instant>> {
        self.all.iter().map(|(_, recovery, period)| {
            let further = match recovery {
                _ if period.end == Instant::NEVER => return period.clone(),
                Recovery::Never => return period.start..Instant::NEVER,
                Recovery::Prompt => Duration::ZERO,
                Recovery::Retransmission => self.timeouts.min((period.end - period.start) * 2),
                Recovery::Timeouts => self.timeouts,
            };
            let takeover = if period.start == Instant::ZERO { Duration::ZERO } else { self.takeover };
            period.start..period.end + self.rejoin + further + takeover
        })
    }

    /// Returns when the flow had first been uninterrupted for `needed` and the margin since a time; `None` if the run
    /// ended before.
    pub fn deadline(&self, mut since: Instant, needed: Duration) -> Option<Instant> {
        let needed = needed.saturating_add(self.margin);
        for period in self.periods() {
            if period.start.saturating_since(since) < needed {
                since = since.max(period.end);
            }
        }
        if self.now.saturating_since(since) <= needed {
            return None;
        }
        Some(since + needed)
    }

    /// Returns the [deadline](Self::deadline) of a periodic admin call to every selected broker. A call to one that
    /// stops is retried until it times out, also after the broker has left the metadata (`ConstantNodeIdProvider`).
    pub fn deadline_for_all(
        &self,
        is_called: impl Fn(HostId) -> bool,
        since: Instant,
        interval: Duration,
    ) -> Option<Instant> {
        let mut deadline = self.deadline(since, interval)?;
        for (interruption, _, period) in &self.all {
            if matches!(interruption, Interruption::Process(host) if is_called(*host))
                && period.start < deadline
            {
                deadline = deadline.max(self.deadline(period.start + ADMIN_TIMEOUT, interval)?);
            }
        }
        Some(deadline)
    }

    /// Returns whether the flow was interrupted at this time by something other than the failure of a task.
    pub fn precede(&self, time: Instant) -> bool {
        let mut all = self.all.iter().zip(self.periods());
        all.any(|((interruption, ..), period)| {
            !matches!(interruption, Interruption::FailedTask(_)) && period.contains(&time)
        })
    }

    /// Notes the end of a node's controlled shutdown.
    fn on_shutdown(&mut self, node: HostId, now: Instant) {
        let current = self.periods().filter(|period| period.start > Instant::ZERO && now <= period.end);
        if current.count() == 1
            && self.all[0].1 != Recovery::Never
            && matches!(self.all.last(), Some((Interruption::Fault(..), Recovery::Prompt, _)))
        {
            self.clean_shutdowns.push((node, now));
        }
    }

    /// Returns whether only the controlled shutdown of this node interrupted the flow at this time.
    pub fn is_clean_shutdown(&self, node: Option<HostId>, time: Instant) -> bool {
        self.clean_shutdowns
            .iter()
            .any(|(host, end)| Some(*host) == node && (time..time + self.margin).contains(end))
    }

    /// Returns when a fault or the change of a process first interrupted the flow.
    pub fn first_fault_at(&self) -> Option<Instant> {
        let mut all = self.all.iter();
        let (.., period) =
            all.find(|(own, ..)| matches!(own, Interruption::Fault(..) | Interruption::Process(_)))?;
        Some(period.start)
    }

    /// Returns whether no node had started by this time.
    pub fn is_before_start(&self, time: Instant) -> bool {
        time <= self.all[0].2.end
    }

    /// Returns whether an interruption itself, without the flow's recovery, is within the margin of this time.
    pub fn surround(&self, time: Instant) -> bool {
        let mut periods = self.all[1..].iter().map(|(.., period)| period);
        periods.any(|period| {
            period.start <= time + self.margin && time.saturating_since(period.end) <= self.margin
        })
    }

    /// Returns whether anything but its start has interrupted the flow at this time, or within the margin after it.
    pub fn affect(&self, time: Instant) -> bool {
        let mut periods =
            self.periods().filter(|period| period.start > Instant::ZERO || period.end == Instant::NEVER);
        periods.any(|period| period.start <= time + self.margin && time <= period.end)
    }
}

/// Returns how a flow recovers from a fault that reaches it; `None` if the fault cannot delay it, or does so only
/// through the processes that it stops. A fault that a search has added has no `action`.
fn recovery_from(kind: FaultType, action: Option<&FaultAction>) -> Option<Recovery> {
    use FaultType::*;
    if let Some(FaultAction::Operate { operation, .. }) = action {
        return match operation {
            Operation::Alter { config, .. } if config.contains_key("min.insync.replicas") => {
                Some(Recovery::Prompt)
            }
            Operation::Alter { .. }
            | Operation::Quota { .. }
            | Operation::AddPartitions { .. }
            | Operation::DeleteRecords { .. }
            | Operation::ResetOffsets { .. } => None,
            Operation::Elect { .. } | Operation::MoveLeader { .. } => Some(Recovery::Prompt),
            _ => Some(Recovery::Timeouts),
        };
    }
    match kind {
        Crash | Restart | Pause | Heal | Failover | LoseSite | BackupZookeeper => None,
        Shutdown | RollingRestart | Reset => Some(Recovery::Prompt),
        Partition | PartitionSites | Hold => Some(Recovery::Retransmission),
        Alter | Admin | Znode | RestoreZookeeper | Migrate => Some(Recovery::Never),
        _ => Some(Recovery::Timeouts),
    }
}

impl SiteModel {
    /// Processes an event that the model of its cluster has seen.
    pub(super) fn track_interruptions(&mut self, cluster: usize, event: &TraceEvent, step: &ModelStep) {
        match (&event.data, event.host) {
            (EventData::World(WorldEvent::FaultFired { id, n, kind, targets, .. }), _) => {
                self.on_fault(cluster, (id, *n, *kind), targets, event.at)
            }
            (EventData::World(_), _)
                if let Some(Firing { id, n, .. }) = self.models[cluster].firings.healed_by(event) =>
            {
                for flow in &mut self.flows {
                    flow.interruptions.end(&Interruption::Fault(id.clone(), *n), event.at);
                }
            }
            (_, Some(host)) if step.is_short_pause => {
                for flow in &mut self.flows {
                    flow.interruptions.on_short_pause(host, event.at);
                }
                self.on_process_change(cluster, host, &WorldEvent::Resumed, event.at)
            }
            (EventData::World(data), Some(host)) => self.on_process_change(cluster, host, data, event.at),
            (EventData::Node(Observation::QuotaChecked { client_id, throttle_time, .. }), _)
                if !throttle_time.is_zero() =>
            {
                return self.on_throttled(client_id, event.at);
            }
            (EventData::Node(Observation::LoadStarted { .. } | Observation::LoadEnded { .. }), _) => {}
            _ if step.is_new_metadata || step.fork.is_some() || step.started_serving.is_some() => {}
            _ => return,
        }
        self.track_availability(event.at);
    }

    fn on_fault(
        &mut self,
        cluster: usize,
        (id, n, kind): (&str, u32, FaultType),
        targets: &[HostId],
        now: Instant,
    ) {
        let plan = &self.plans[cluster];
        let fault = plan.faults.iter().find(|fault| fault.id == id && fault.action.fault_type() == kind);
        let action = fault.map(|fault| &fault.action);
        let Some(recovery) = recovery_from(kind, action) else { return };
        let is_instant = self.models[cluster].firings.0.last().is_some_and(Firing::is_instant);
        let has_server = targets.is_empty() || targets.iter().any(|host| plan.is_server(*host));
        for Flow { planned, interruptions, .. } in &mut self.flows {
            let is_own = |cluster| [planned.from, planned.to].contains(&cluster);
            let is_reached = match action {
                Some(FaultAction::Site(SiteAction::Partition(names))) => {
                    names.iter().all(|name| is_own(self.sites.index_of(name)))
                }
                _ => has_server && is_own(cluster) || targets.iter().any(|host| planned.nodes.contains(host)),
            };
            if !is_reached {
                continue;
            }
            if let Some(delay) = fault.and_then(|fault| plan.max_delay_of(fault)) {
                if n == 1 {
                    interruptions.margin += delay * 2 * ROUND_TRIPS;
                }
            } else {
                let end = if is_instant && kind != FaultType::PartitionSites { now } else { Instant::NEVER };
                interruptions.all.push((Interruption::Fault(id.to_owned(), n), recovery, now..end));
            }
        }
    }

    fn on_throttled(&mut self, client_id: &str, now: Instant) {
        for Flow { planned, interruptions, .. } in &mut self.flows {
            let config = planned.config.typed();
            for name in planned.nodes.iter().map(|node| self.plans[0].host_name(*node)) {
                if [name, &config.producer.client_id_of(name), &config.consumer.client_id_of(name)]
                    .contains(&client_id)
                {
                    interruptions.begin(Interruption::Throttled, Recovery::Never, now);
                }
            }
        }
    }

    fn on_process_change(&mut self, cluster: usize, host: HostId, data: &WorldEvent, now: Instant) {
        let is_server = self.models[cluster].is_server(host);
        let recovery = match data {
            WorldEvent::Started { incarnation: 0 } | WorldEvent::Resumed => None,
            WorldEvent::Stopped { kind: StopKind::End } => return,

            WorldEvent::Stopped { kind: StopKind::Crash(mode) } if *mode != CrashMode::Process => {
                Some(Recovery::Timeouts)
            }
            WorldEvent::Started { .. } | WorldEvent::Stopped { .. } => Some(Recovery::Prompt),
            WorldEvent::Paused => Some(Recovery::Retransmission),
            WorldEvent::DroppedConnectionUsed { .. } => Some(Recovery::Timeouts),
            _ => return,
        };
        for index in 0..self.flows.len() {
            let has_no_node = self.has_no_node(&self.flows[index]);
            let Flow { planned, interruptions, .. } = &mut self.flows[index];
            if planned.nodes.contains(&host)
                && matches!(data, WorldEvent::Stopped { kind } if kind.is_controlled_shutdown())
            {
                interruptions.on_shutdown(host, now);
            }
            if planned.nodes.contains(&host) || is_server && [planned.from, planned.to].contains(&cluster) {
                interruptions.end(&Interruption::Process(host), now);
                let end = if *data == WorldEvent::Paused { Instant::NEVER } else { now };
                interruptions
                    .all
                    .extend(recovery.map(|recovery| (Interruption::Process(host), recovery, now..end)));
            }
            match has_no_node {
                true => interruptions.begin(Interruption::NoNode, Recovery::Prompt, now),
                false => interruptions.end(&Interruption::NoNode, now),
            }
        }
    }

    /// Begins or ends [`Interruption::Unavailable`] after a change of a process or of the metadata.
    pub(super) fn track_availability(&mut self, now: Instant) {
        for index in 0..self.flows.len() {
            match self.can_serve(&self.flows[index]) {
                true => self.flows[index].interruptions.end(&Interruption::Unavailable, now),
                false => {
                    self.flows[index].interruptions.begin(Interruption::Unavailable, Recovery::Prompt, now)
                }
            }
        }
    }

    /// Returns whether both clusters of a flow have a quorum, and can commit to the partitions that it uses.
    fn can_serve(&self, flow: &Flow) -> bool {
        let (from, to) = (flow.planned.from, flow.planned.to);
        let is_stopped = |cluster: usize, host: HostId| {
            let state = self.models[cluster].cluster();
            state.is_server(host) && state.has_booted(host) && state.state(host) == HostState::Down
        };
        let is_working = |cluster: usize| {
            let (plan, members) = (&self.plans[cluster], self.plans[cluster].quorum_members());
            let stopped = members.iter().filter(|host| is_stopped(cluster, **host));
            !self.is_lost(cluster)
                && stopped.count() * 2 < members.len()
                && (plan.data.is_default() || !self.models[cluster].has_loading_coordinator())
        };
        let own = flow.config().created_topics(self.name(from), self.name(to));
        let mut needed = Vec::from_iter(own.iter().map(|topic| self.log_of_topic(flow, topic)));
        for log in self.newest_logs(from).filter(|log| flow.topics.contains_key(&log.id.partition.topic)) {
            if !self.can_commit(log) {
                return false;
            }
            needed.push(self.target_log(flow, &log.id.partition).map(|log| self.log(log)));
        }
        let coordinators = |cluster, topic: &'static str| {
            self.logs(cluster).filter(move |log| *log.id.partition.topic == *topic)
        };
        if !coordinators(from, OFFSETS_TOPIC).all(|log| self.can_commit(log)) {
            return false;
        }
        for topic in [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC] {
            if topic == OFFSETS_TOPIC || flow.config().is_exactly_once {
                needed.extend(coordinators(to, topic).map(Some).chain([coordinators(to, topic).next()]));
            }
        }
        // A creation that has failed is only repeated at the next refresh.
        let can_create =
            self.plans[0].hosts().all(|(host, _)| !is_stopped(from, host) && !is_stopped(to, host))
                && flow.interruptions.open().all(|interruption| *interruption == Interruption::NoNode);
        // After a loss of what the flow has written, its positions can be wrong and its transactions can hang.
        let is_intact = |log: SiteLog<'_>| log.forks.is_empty() && self.can_commit(log);
        is_working(from) && is_working(to) && needed.iter().all(|log| log.map_or(can_create, is_intact))
    }

    fn can_commit(&self, log: SiteLog<'_>) -> bool {
        let (Some(state), model) = (&log.partition, &self.models[log.key.cluster]) else { return true };
        // The registration has the `min.insync.replicas` of its own time.
        let in_sync = state.isr.len() as i32;
        let has_min_isr = in_sync >= state.min_isr
            && (state.isr.len() == state.replicas.len()
                || self
                    .past_topic_configs(log.key.cluster, &log.id.partition.topic)
                    .iter()
                    .all(|config| in_sync >= config.min_insync_replicas));
        !log.is_deleted && has_min_isr && model.is_writable(&log)
    }
}

//! The periods in which a flow need not make progress, and the deadlines that follow from them.

use std::ops::Range;

use broker::group::OFFSETS_TOPIC;
use broker::time::{Duration, Instant};
use broker::transaction::TRANSACTION_STATE_TOPIC;
use plan::trace::{CrashMode, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, Plan, PlannedMirror};
use scenarios::model::{FaultAction, FaultType, Operation, SiteAction};

use super::{Flow, SiteLog, SiteModel};

/// The time that every bound allows for requests and backoffs. Source: ours.
const MARGIN: Duration = Duration::from_secs(5);
/// The most consecutive round trips that one step of MirrorMaker takes, a restart of its task included. Source: ours.
const ROUND_TRIPS: u32 = 40;
/// The time in which the timeouts of an admin call, a JoinGroup and a further request pass.
const TIMEOUTS: Duration = Duration::from_secs(60 + 65 + 30);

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
    /// The time of the last event.
    pub(super) now: Instant,
}

impl Interruptions {
    /// `round_trip` is `None` if the network can delay a message without bound.
    pub(super) fn new(mirror: &PlannedMirror, plans: &[Plan], round_trip: Option<Duration>) -> Interruptions {
        let (config, has_peers) = (mirror.config.typed(), u32::from(mirror.nodes.len() > 1));
        let (producer, consumer) = (&config.producer, &config.consumer);
        let (source, target) = (&plans[mirror.from], &plans[mirror.to]);
        let waits = producer.linger
            + consumer.fetch_max_wait
            + producer.retry_backoff_max.max(consumer.retry_backoff_max);
        let sessions =
            config.session_timeout.max(source.broker_session_timeout()).max(target.broker_session_timeout());
        let reconnect = producer.reconnect_backoff_max.max(consumer.reconnect_backoff_max);
        let start = if round_trip.is_some() { Recovery::Prompt } else { Recovery::Never };
        Interruptions {
            all: vec![(Interruption::NoNode, start, Instant::ZERO..Instant::NEVER)],
            margin: MARGIN
                + waits
                + round_trip.unwrap_or_default() * ROUND_TRIPS
                + config.heartbeat_interval * 4 * has_peers,
            rejoin: MARGIN
                + sessions
                + reconnect
                + target.first_broker_config().group_initial_rebalance_delay,
            takeover: config.rebalance_delay * has_peers,
            timeouts: TIMEOUTS.max(producer.request_timeout.max(consumer.request_timeout) * 2),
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
        (self.now.saturating_since(since) > needed).then(|| since + needed)
    }

    /// Returns whether the flow was interrupted at this time by something other than the failure of a task.
    pub fn precede(&self, time: Instant) -> bool {
        let mut all = self.all.iter().zip(self.periods());
        all.any(|((interruption, ..), period)| {
            !matches!(interruption, Interruption::FailedTask(_)) && period.contains(&time)
        })
    }

    /// Returns whether no node had started by this time.
    pub fn is_before_start(&self, time: Instant) -> bool {
        time <= self.all[0].2.end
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
            Operation::Quota { .. } => Some(Recovery::Never),
            Operation::Alter { config, .. } if config.contains_key("min.insync.replicas") => {
                Some(Recovery::Never)
            }
            Operation::Alter { .. }
            | Operation::AddPartitions { .. }
            | Operation::DeleteRecords { .. }
            | Operation::ResetOffsets { .. } => None,
            Operation::Elect { .. } | Operation::MoveLeader { .. } => Some(Recovery::Prompt),
            _ => Some(Recovery::Timeouts),
        };
    }
    match kind {
        Crash | Restart | Pause | Heal | Failover | LoseSite | BackupZookeeper | Suppressed => None,
        Shutdown | RollingRestart | Reset => Some(Recovery::Prompt),
        Partition | PartitionSites | Hold => Some(Recovery::Retransmission),
        Alter | Admin | Znode | RestoreZookeeper | Migrate => Some(Recovery::Never),
        _ => Some(Recovery::Timeouts),
    }
}

impl SiteModel {
    /// Processes an event of the world, after the flows' nodes are updated.
    pub(super) fn track_interruptions(&mut self, cluster: usize, event: &TraceEvent, data: &WorldEvent) {
        match (data, event.host) {
            (WorldEvent::FaultFired { id, n, kind, targets, .. }, _) => {
                self.on_fault(cluster, (id, *n, *kind), targets, event.at)
            }
            (WorldEvent::FaultHealed { id, n }, _) => {
                for flow in &mut self.flows {
                    flow.interruptions.end(&Interruption::Fault(id.clone(), *n), event.at);
                }
            }
            (_, Some(host)) => self.on_process_change(cluster, host, data, event.at),
            _ => {}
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
        let (plan, ids) = (&self.plans[cluster], self.sites.all[cluster].ids);
        let fault = plan.faults.iter().find(|fault| fault.id == id && fault.action.fault_type() == kind);
        let action = fault.map(|fault| &fault.action);
        let Some(recovery) = recovery_from(kind, action) else { return };
        let has_server =
            targets.is_empty() || targets.iter().any(|host| plan.hosts[host.0 as usize].kind.is_server());
        for Flow { planned, interruptions, .. } in &mut self.flows {
            let is_own = |cluster| [planned.from, planned.to].contains(&cluster);
            let is_reached = match action {
                Some(FaultAction::Site(SiteAction::Partition(names))) => {
                    names.iter().all(|name| is_own(self.sites.index_of(name)))
                }
                _ => {
                    has_server && is_own(cluster)
                        || targets.iter().any(|host| planned.nodes.contains(&ids.to_world(*host)))
                }
            };
            if !is_reached {
                continue;
            }
            if let Some(delay) = fault.and_then(|fault| plan.max_delay_of(fault)) {
                if n == 1 {
                    interruptions.margin += delay * 2 * ROUND_TRIPS;
                }
            } else {
                let end =
                    if kind.is_instant() && kind != FaultType::PartitionSites { now } else { Instant::NEVER };
                interruptions.all.push((Interruption::Fault(id.to_owned(), n), recovery, now..end));
            }
        }
    }

    fn on_process_change(&mut self, cluster: usize, host: HostId, data: &WorldEvent, now: Instant) {
        let (plan, own_id) = (&self.plans[cluster], self.sites.all[cluster].ids.to_cluster(host));
        let is_server = plan.hosts[own_id.0 as usize].kind.is_server();
        let recovery = match data {
            WorldEvent::Started { incarnation: 0 } | WorldEvent::Resumed => None,
            WorldEvent::Stopped { kind: StopKind::End } => return,
            // Logs and coordinators take as long to load as the declared data requires.
            WorldEvent::Stopped { .. } if is_server && !plan.data.is_default() => Some(Recovery::Never),
            WorldEvent::Stopped { kind: StopKind::Crash(mode) } if *mode != CrashMode::Process => {
                Some(Recovery::Timeouts)
            }
            WorldEvent::Started { .. } | WorldEvent::Stopped { .. } => Some(Recovery::Prompt),
            WorldEvent::Paused => Some(Recovery::Retransmission),
            WorldEvent::DroppedConnectionUsed { .. } => Some(Recovery::Timeouts),
            _ => return,
        };
        match data {
            WorldEvent::Stopped { .. } if is_server => _ = self.stopped_servers.insert((cluster, own_id)),
            WorldEvent::Started { .. } => _ = self.stopped_servers.remove(&(cluster, own_id)),
            _ => {}
        }
        for Flow { planned, interruptions, running, .. } in &mut self.flows {
            if planned.nodes.contains(&host) || is_server && [planned.from, planned.to].contains(&cluster) {
                interruptions.end(&Interruption::Process(host), now);
                let end = if *data == WorldEvent::Paused { Instant::NEVER } else { now };
                interruptions
                    .all
                    .extend(recovery.map(|recovery| (Interruption::Process(host), recovery, now..end)));
            }
            match running.is_empty() {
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
        let has_quorum = |cluster: usize| {
            let members = self.plans[cluster].quorum_members();
            let stopped = members.iter().filter(|host| self.stopped_servers.contains(&(cluster, **host)));
            !self.is_lost(cluster) && stopped.count() * 2 < members.len()
        };
        let own = flow.config().created_topics(self.name(from), self.name(to));
        let mut needed = Vec::from_iter(own.iter().map(|topic| self.log_of_topic(flow, topic)));
        for (partition, log) in &self.newest[from] {
            if flow.topics.contains_key(&partition.topic) {
                needed.extend([
                    Some(&self.logs[*log]),
                    self.target_log(flow, partition).map(|log| &self.logs[log]),
                ]);
            }
        }
        let coordinators = |cluster, topic: &'static str| {
            self.logs.iter().filter(move |log| log.cluster == cluster && *log.id.partition.topic == *topic)
        };
        needed.extend(coordinators(from, OFFSETS_TOPIC).map(Some));
        for topic in [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC] {
            if topic == OFFSETS_TOPIC || flow.config().is_exactly_once {
                needed.extend(coordinators(to, topic).map(Some).chain([coordinators(to, topic).next()]));
            }
        }
        // A creation that has failed is only repeated at the next refresh.
        let can_create = self.stopped_servers.iter().all(|(cluster, _)| ![from, to].contains(cluster))
            && flow.interruptions.open().all(|interruption| *interruption == Interruption::NoNode);
        has_quorum(from)
            && has_quorum(to)
            && needed.iter().all(|log| log.map_or(can_create, |log| self.can_commit(log)))
    }

    /// After a loss of committed records, positions can be beyond the end of a log and transactions can hang.
    fn can_commit(&self, log: &SiteLog) -> bool {
        let Some(state) = &log.state else { return true };
        let mut isr = state.isr.iter().filter_map(|node| self.plans[log.cluster].node(*node));
        !log.is_deleted
            && log.losses.is_empty()
            && state.leader.is_some()
            && state.isr.len() as i32 >= state.min_isr
            && isr.all(|host| !self.stopped_servers.contains(&(log.cluster, host)))
    }
}

//! The stops and pauses of hosts, from which remedies derive how many failures a cluster must tolerate.

use broker::collections::{VecMap, VecSet};
use broker::ids::NodeId;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use checks::causes::Observed;
use checks::causes::outages::{RootCause, running_voters};
use plan::HostId;
use plan::trace::{CrashMode, EventData, StopKind, WorldEvent};
use state::{LogModel, Model};

/// What has happened to the hosts so far.
#[derive(Debug, Default)]
pub struct HostFailures {
    /// The time at which each log directory failed, and the logs that it had.
    failed_log_dirs: Vec<(Instant, Vec<usize>)>,

    /// The pauses of each client: their start, and their end if they have ended.
    pauses: VecMap<HostId, Vec<(Instant, Option<Instant>)>>,
    /// The brokers that have had an unclean shutdown or lost a log directory.
    pub unclean_brokers: VecSet<HostId>,
    /// The nodes that have lost a disk.
    pub wiped_nodes: VecSet<HostId>,
    /// The brokers that were shut down and have not been started again.
    pub removed_brokers: VecSet<NodeId>,
    /// Each set of brokers that were out of service or out of sync at once.
    outage_sets: VecSet<Vec<NodeId>>,
    /// Whether a node was ever paused, or stopped without a controlled shutdown.
    pub has_unannounced_stop: bool,
    /// Whether a majority of the voters was ever stopped.
    pub has_lost_majority: bool,
}

impl HostFailures {
    /// Processes one event.
    pub fn observe(&mut self, Observed { event, step, model }: Observed<'_>) {
        match (&event.data, event.host) {
            _ if step.fault.is_some() => {}
            (EventData::World(data), host) => self.on_world_event(data, host, model),
            (EventData::Node(Observation::LogDirFailed { logs, .. }), Some(host)) => {
                self.failed_log_dirs
                    .push((model.now(), logs.iter().filter_map(|log| model.index_of(log)).collect()));
                self.on_failure(host, model);
            }
            _ => {}
        }
    }

    /// Returns how long a client was paused during a period.
    pub fn paused_time(&self, host: HostId, (from, to): (Instant, Instant)) -> Duration {
        let pauses = self.pauses.get(&host).into_iter().flatten();
        pauses.map(|(start, end)| to.min(end.unwrap_or(to)).saturating_since(from.max(*start))).sum()
    }

    /// Returns whether any client has been paused.
    pub fn has_paused_client(&self) -> bool {
        !self.pauses.is_empty()
    }

    /// Returns the most brokers that were out of service or out of sync at once.
    pub fn most_brokers_out(&self) -> usize {
        self.outage_sets.iter().map(Vec::len).max().unwrap_or(0)
    }

    /// Like [`Outages::most_brokers_out`], but does not count the brokers that were removed.
    pub fn most_remaining_brokers_out(&self) -> usize {
        let remains = |node: &&NodeId| !self.removed_brokers.contains(*node);
        self.outage_sets.iter().map(|set| set.iter().filter(remains).count()).max().unwrap_or(0)
    }

    fn track_pause(&mut self, host: HostId, data: &WorldEvent, now: Instant) {
        match (data, self.pauses.get_mut(&host).and_then(|pauses| pauses.last_mut())) {
            (WorldEvent::Paused, _) => self.pauses.entry(host).or_default().push((now, None)),
            (WorldEvent::Resumed | WorldEvent::Stopped { .. }, Some((_, end @ None))) => *end = Some(now),
            _ => {}
        }
    }

    fn on_world_event(&mut self, data: &WorldEvent, host: Option<HostId>, model: &Model) {
        match (data, host.filter(|host| model.is_server(*host)).map(|host| (host, model.node_of(host)))) {
            (WorldEvent::Stopped { kind: StopKind::End }, _) => return,
            (WorldEvent::Stopped { kind }, Some((_, node))) if kind.is_controlled_shutdown() => {
                self.removed_brokers.extend(node.filter(|node| is_broker(*node, model)));
            }
            (WorldEvent::Stopped { .. } | WorldEvent::LogDirWiped { .. }, Some((host, _))) => {
                let is_wiped = matches!(
                    data,
                    WorldEvent::LogDirWiped { .. }
                        | WorldEvent::Stopped { kind: StopKind::Crash(CrashMode::Wipe) }
                );
                self.wiped_nodes.extend(is_wiped.then_some(host));
                self.on_failure(host, model)
            }
            (WorldEvent::Started { .. }, Some((_, node))) => {
                self.removed_brokers.retain(|removed| Some(*removed) != node);
            }
            (WorldEvent::Paused | WorldEvent::Resumed, Some(_)) => self.has_unannounced_stop = true,
            (_, None) => return host.into_iter().for_each(|host| self.track_pause(host, data, model.now())),
            _ => return,
        }
        if matches!(data, WorldEvent::Stopped { .. } | WorldEvent::Paused) {
            let (running, voters) = running_voters(model);
            self.has_lost_majority |= running * 2 <= voters;
            self.outage_sets.insert(brokers_out(model));
        }
    }

    fn on_failure(&mut self, host: HostId, model: &Model) {
        self.unclean_brokers.extend(model.node_of(host).filter(|node| is_broker(*node, model)).map(|_| host));
        self.has_unannounced_stop = true;
    }

    /// Returns the cause of an outage that began when a replicated log of its topic went offline on one broker, and
    /// lasted for about `replica.lag.time.max.ms`. The other partitions wait behind that log's requests.
    pub fn offline_follower(
        &self,
        topic: &str,
        (from, to): (Instant, Instant),
        model: &Model,
    ) -> Option<RootCause> {
        let lag = model.config().broker().replica_lag_time_max;
        let is_replicated = |log: &LogModel| {
            *log.id.partition.topic == *topic
                && log.partition.as_ref().is_some_and(|state| state.replicas.len() > 1)
        };
        let is_start = |(at, logs): &(Instant, Vec<usize>)| {
            from < *at + lag / 2
                && *at < from + lag / 4
                && to >= *at + lag * 3 / 4
                && logs.iter().any(|log| is_replicated(model.log(*log)))
        };
        self.failed_log_dirs.iter().any(is_start).then_some(RootCause::OfflineFollower(lag))
    }

    /// Returns whether a replica of this log has been in a failed log directory.
    pub fn had_offline_replica(&self, log: usize) -> bool {
        self.failed_log_dirs.iter().any(|(_, logs)| logs.contains(&log))
    }
}

/// Returns whether a node has ever registered as a broker.
fn is_broker(node: NodeId, model: &Model) -> bool {
    model.cluster().is_fenced(node).is_some()
}

/// Returns the brokers that have ever registered.
pub fn brokers(model: &Model) -> impl Iterator<Item = NodeId> {
    let hosts = (0..model.config().plan.hosts.len() as u32).map(HostId);
    hosts.filter_map(|host| model.node_of(host)).filter(|node| is_broker(*node, model))
}

/// Returns the brokers that are stopped, fenced or missing from an ISR.
fn brokers_out(model: &Model) -> Vec<NodeId> {
    let is_out = |node: &NodeId| {
        let mut states = model.logs().filter_map(|(_, log)| log.partition.as_ref());
        !model.is_serving(*node)
            || !model.is_node_running(*node)
            || states.any(|state| state.replicas.contains(node) && !state.isr.contains(node))
    };
    brokers(model).filter(is_out).collect()
}

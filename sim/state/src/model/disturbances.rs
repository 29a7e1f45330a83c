//! The periods in which a fault or a failover can delay requests.
//!
//! A disturbance reaches the hosts of its fault. A partition needs only its replicas and the controllers, whereas a
//! client can ask any broker for metadata. A client is also disturbed while it uses a connection that the network has
//! dropped. Minor faults (see `faults.rs`) are no disturbances.

use broker::time::{Duration, Instant};
use plan::HostId;
use plan::trace::{StopKind, WorldEvent};
use scenarios::model::{FaultType, Operation};

use super::{LogModel, Model, ModelStep};
use crate::Firing;

/// Disturbances that ended this long ago are dropped. No bound of a check reaches that far back.
const KEPT_FOR: Duration = Duration::from_secs(3_600);

/// A pause delays a request once, and not each of its messages, so it may be this many times as long as a minor fault.
const PAUSE_FACTOR: u32 = 4;

#[derive(Debug, Clone)]
struct Disturbance {
    /// The hosts that the disturbance affects; empty if it can affect any.
    reach: Vec<HostId>,
    from: Instant,
    until: Until,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Until {
    /// Until the fault that fired at this event is healed.
    Healed(u64),
    /// Until this host resumes or stops.
    Resumed(HostId),
    /// The disturbance lasts until this coordinator has loaded the log with this index.
    Loaded(HostId, usize),
    Time(Instant),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Disturbances {
    all: Vec<Disturbance>,
    /// The dropped connections that clients have used, oldest first.
    pub(super) dropped_connections: Vec<super::dropped_connections::DroppedConnection>,
    /// The time at which a controller last became active or resigned.
    controller_changed_at: Option<Instant>,
}

impl Disturbances {
    fn add(&mut self, reach: Vec<HostId>, now: Instant, until: Until) {
        self.all.retain(|old| !matches!(old.until, Until::Time(end) if now - end > KEPT_FOR));
        self.all.push(Disturbance { reach, from: now, until });
    }

    fn end(&mut self, until: &Until, now: Instant) {
        for disturbance in self.all.iter_mut().filter(|disturbance| disturbance.until == *until) {
            disturbance.until = Until::Time(now);
        }
    }

    /// Forgets the pause of a host if it has lasted for at most `limit`. Returns whether it has.
    fn remove_pause(&mut self, host: HostId, now: Instant, limit: Duration) -> bool {
        self.all.extract_if(.., |own| own.until == Until::Resumed(host) && now - own.from <= limit).count()
            > 0
    }

    /// Records a coordinator's load, which disturbs only its own clients.
    pub(super) fn load_started(&mut self, clients: Vec<HostId>, host: HostId, log: usize, now: Instant) {
        if !clients.is_empty() {
            self.add(clients, now, Until::Loaded(host, log));
        }
    }

    pub(super) fn load_ended(&mut self, host: HostId, log: usize, now: Instant) {
        self.end(&Until::Loaded(host, log), now);
    }

    /// Records a disturbance of the nodes that has just ended.
    pub(super) fn add_past(&mut self, from: Instant, now: Instant) {
        self.all.push(Disturbance { reach: Vec::new(), from, until: Until::Time(now) });
    }

    pub(super) fn controller_changed(&mut self, now: Instant) {
        if self.controller_changed_at.replace(now).is_some() {
            self.add(Vec::new(), now, Until::Time(now));
        }
    }

    /// Returns the start and, if it is over, the end of each disturbance of the selected hosts.
    fn of(&self, is_needed: impl Fn(HostId) -> bool) -> impl Iterator<Item = (Instant, Option<Instant>)> {
        let applies =
            move |own: &&Disturbance| own.reach.is_empty() || own.reach.iter().any(|host| is_needed(*host));
        self.all.iter().filter(applies).map(|disturbance| {
            (disturbance.from, if let Until::Time(end) = disturbance.until { Some(end) } else { None })
        })
    }
}

impl Model {
    pub(super) fn record_disturbance(
        &mut self,
        host: Option<HostId>,
        data: &WorldEvent,
        step: &mut ModelStep,
    ) {
        if let (WorldEvent::Stopped { .. }, Some(host)) = (data, host) {
            self.end_loads(host, None);
        }
        if let Some(host) = host {
            self.track_dropped_connections(host, data);
        }
        let now = self.now;
        let is_node = |host: &HostId| self.cluster.is_server(*host);
        match (data, host) {
            (WorldEvent::Stopped { kind: StopKind::End }, _) => {}
            (WorldEvent::Resumed, Some(host))
                if self.disturbances.remove_pause(host, now, self.config.harmless_delay * PAUSE_FACTOR) =>
            {
                step.is_short_pause = true
            }
            (WorldEvent::Paused, Some(host)) => self.disturbances.add(vec![host], now, Until::Resumed(host)),
            (
                WorldEvent::Resumed | WorldEvent::Stopped { .. } | WorldEvent::Started { incarnation: 1.. },
                Some(host),
            ) => {
                self.disturbances.end(&Until::Resumed(host), now);
                if is_node(&host) {
                    self.disturbances.add(vec![host], now, Until::Time(now));
                }
            }
            _ => {}
        }
    }

    pub(super) fn record_fault_disturbance(&mut self, firing: &Firing, is_lasting: bool) {
        let until = if is_lasting { Until::Healed(firing.start.event) } else { Until::Time(self.now) };
        if firing.healed_at.is_some() {
            self.disturbances.end(&until, self.now);
        } else if firing.size.is_none() && self.can_delay(firing) {
            self.disturbances.add(firing.reach().to_vec(), self.now, until);
        }
    }

    /// Returns whether a fault can delay a request by itself. A machine that it stops or pauses reports that
    /// separately, and checks allow for quotas on their own.
    fn can_delay(&self, firing: &Firing) -> bool {
        match firing.kind {
            FaultType::Crash
            | FaultType::Restart
            | FaultType::Pause
            | FaultType::Heal
            | FaultType::BackupZookeeper => false,
            // These affect no link within a cluster.
            FaultType::LoseSite | FaultType::PartitionSites | FaultType::Failover => false,
            // A broker stops serving requests before it exits.
            FaultType::Shutdown => firing.targets.iter().any(|host| self.is_server(*host)),
            _ => match firing.operation() {
                Some(Operation::Alter { config, .. }) => config.contains_key("min.insync.replicas"),
                Some(
                    Operation::DeleteRecords { .. }
                    | Operation::Quota { .. }
                    | Operation::AddPartitions { .. },
                ) => false,
                Some(other) => other.deleted_topic().is_none() && other.group().is_none(),
                None => true,
            },
        }
    }

    /// Like [`Disturbances::of`], with the dropped connections that these clients have used, and the current
    /// wait for the migration driver.
    fn disturbances_of<'a>(
        &'a self,
        clients: &'a [HostId],
    ) -> impl Iterator<Item = (Instant, Option<Instant>)> {
        let dropped = self
            .dropped_connections()
            .iter()
            .filter(|dropped| clients.iter().any(|client| self.config.process_of(*client) == dropped.client));
        let write_behind = self.long_write_behind().map(|since| (since, None));
        self.disturbances
            .of(move |host| self.is_server(host) || clients.contains(&host))
            .chain(dropped.map(|connection| (connection.from, connection.to)))
            .chain(write_behind)
    }

    /// Returns the time since which the nodes and these clients have been fault-free: nothing has happened
    /// that can delay their requests. A broker may be down. Returns `None` during a disturbance, and if the
    /// network is too slow for the configured timeouts.
    pub fn fault_free_since(&self, clients: &[HostId]) -> Option<Instant> {
        if !self.config.has_reliable_network() {
            return None;
        }
        self.disturbances_of(clients).try_fold(Instant::ZERO, |latest, (_, end)| Some(latest.max(end?)))
    }

    /// Like [`Model::fault_free_since`], for only the hosts that a partition [needs](Model::is_needed_by).
    pub fn partition_fault_free_since(&self, log: &LogModel) -> Option<Instant> {
        if !self.config.has_reliable_network() || self.long_write_behind().is_some() {
            return None;
        }
        let mut disturbances = self.disturbances.of(|host| self.is_needed_by(log, host));
        disturbances.try_fold(Instant::ZERO, |latest, (_, end)| Some(latest.max(end?)))
    }

    /// Returns whether the nodes and these clients have been fault-free for this long, or since the start of
    /// the run.
    pub fn is_fault_free_for(&self, time: Duration, clients: &[HostId]) -> bool {
        self.fault_free_since(clients).is_some_and(|since| since == Instant::ZERO || self.now - since > time)
    }

    /// Returns the time since the start of the oldest recent fault or failover that can delay requests of the
    /// nodes or of these clients. Recent means still active, or ended at most `within` ago.
    pub fn disturbed_for(&self, within: Duration, clients: &[HostId]) -> Option<Duration> {
        let recent =
            self.disturbances_of(clients).filter(|(_, end)| end.is_none_or(|end| self.now - end <= within));
        recent.map(|(from, _)| self.now - from).max()
    }

    /// Returns whether the controller that is active now was active before this instant too.
    pub fn has_settled_controller(&self) -> bool {
        self.cluster.controller().is_some() && self.disturbances.controller_changed_at < Some(self.now)
    }
}

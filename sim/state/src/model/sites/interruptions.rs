//! The period in which the time bounds of a flow apply: from its start until something first interrupts it.
//!
//! Limit (checks): the time bounds of a mirror flow do not resume after a fault of its nodes or clusters. Its stalls are still
//! measured, and records that it never copies are harm.

use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, Plan, PlannedMirror};
use scenarios::model::{FaultType, Operation};

use super::SiteModel;
use crate::CheckerConfig;

/// The time that every bound allows for requests and backoffs. Source: ours.
const MARGIN: Duration = Duration::from_secs(5);
/// The most consecutive round trips that one step of MirrorMaker takes, a restart of its task included. Source: ours.
const ROUND_TRIPS: u32 = 40;

/// When one flow started, and when it was first interrupted.
#[derive(Debug, Clone)]
pub struct Interruptions {
    /// The time that every bound allows for the network and the clients' configs.
    pub margin: Duration,
    /// The time that its nodes may take to join their group and start the tasks.
    startup: Duration,
    started_at: Instant,
    interrupted_at: Instant,
    /// The time of the first fault that has reached it.
    pub first_fault_at: Option<Instant>,
    /// The time of the last event.
    pub(super) now: Instant,
}

impl Interruptions {
    pub(super) fn new(mirror: &PlannedMirror, plans: &[Plan], network: &CheckerConfig) -> Interruptions {
        let config = mirror.config.typed();
        let backoff = config.producer.retry_backoff_max.max(config.consumer.retry_backoff_max);
        let waits = config.producer.linger + config.consumer.fetch_max_wait + backoff;
        let rebalance = if mirror.nodes.len() > 1 { config.heartbeat_interval * 4 } else { Duration::ZERO };
        let initial_delay = plans[mirror.to].first_broker_config().group_initial_rebalance_delay;
        Interruptions {
            margin: MARGIN + waits + network.round_trip * ROUND_TRIPS + rebalance,
            startup: MARGIN + config.session_timeout + initial_delay,
            started_at: Instant::NEVER,
            interrupted_at: if network.has_reliable_network() { Instant::NEVER } else { Instant::ZERO },
            first_fault_at: None,
            now: Instant::ZERO,
        }
    }

    /// Ends the time bounds.
    pub(super) fn interrupt(&mut self, now: Instant) {
        self.interrupted_at = self.interrupted_at.min(now);
    }

    /// Returns when the flow has had `needed` and the margin since a time; `None` if it was interrupted or the run ended
    /// before.
    pub fn deadline(&self, since: Instant, needed: Duration) -> Option<Instant> {
        let since = since.max(self.started_at.min(self.now) + self.startup);
        let needed = needed.saturating_add(self.margin);
        if self.now.min(self.interrupted_at).saturating_since(since) <= needed {
            return None;
        }
        Some(since + needed)
    }

    /// Returns whether the flow had been interrupted by this time, or within the margin after it.
    pub fn affect(&self, time: Instant) -> bool {
        self.interrupted_at <= time + self.margin
    }

    /// Returns whether no node had started by this time.
    pub fn is_before_start(&self, time: Instant) -> bool {
        time <= self.started_at
    }
}

/// Returns whether an operation leaves every partition available.
fn is_harmless(operation: &Operation) -> bool {
    match operation {
        Operation::Alter { config, .. } => !config.contains_key("min.insync.replicas"),
        Operation::AddPartitions { .. }
        | Operation::DeleteRecords { .. }
        | Operation::ResetOffsets { .. } => true,
        _ => false,
    }
}

impl SiteModel {
    /// Processes an event that the model of its cluster has seen.
    pub(super) fn track_interruptions(&mut self, cluster: usize, event: &TraceEvent) {
        match &event.data {
            EventData::World(WorldEvent::Started { incarnation: 0 }) => {
                for flow in &mut self.flows {
                    if event.host.is_some_and(|host| flow.planned.nodes.contains(&host)) {
                        flow.interruptions.started_at = flow.interruptions.started_at.min(event.at);
                    }
                }
            }
            EventData::World(WorldEvent::FaultFired { id, kind, targets, .. }) => {
                let moves_clients = *kind == FaultType::Failover;
                if !moves_clients && !self.plans[cluster].operation(id).is_some_and(is_harmless) {
                    self.on_fault(cluster, targets, event.at);
                }
            }
            EventData::World(WorldEvent::Stopped { kind: StopKind::End }) => {}
            EventData::World(WorldEvent::Stopped { .. } | WorldEvent::DroppedConnectionUsed { .. }) => {
                self.on_fault(cluster, event.host.as_slice(), event.at);
            }
            EventData::Node(Observation::QuotaChecked { throttle_time, .. }) if !throttle_time.is_zero() => {
                self.interrupt_flows(event.at);
            }
            _ => {}
        }
    }

    /// Interrupts the flows that a fault reaches. One without targets can reach any host.
    fn on_fault(&mut self, cluster: usize, targets: &[HostId], now: Instant) {
        let has_server =
            targets.is_empty() || targets.iter().any(|host| self.plans[cluster].is_server(*host));
        for flow in &mut self.flows {
            if has_server || targets.iter().any(|host| flow.planned.nodes.contains(host)) {
                flow.interruptions.interrupt(now);
                flow.interruptions.first_fault_at.get_or_insert(now);
            }
        }
    }

    /// Ends the time bounds of all flows.
    pub(super) fn interrupt_flows(&mut self, now: Instant) {
        for flow in &mut self.flows {
            flow.interruptions.interrupt(now);
        }
    }
}

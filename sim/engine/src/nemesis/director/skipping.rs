//! When steady state may be left out: in the waits of a phase, between events that are not routine.

use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::zookeeper_client::ZooKeeperEvent;
use plan::history::HistoryEvent;
use plan::trace::{EventData, WorldEvent};
use plan::{Batching, HostId, Plan, PlannedPhase, PlannedTrigger};
use scenarios::model::{PhaseEnd, PhaseKind};

use super::Director;
use super::calm_loads::Loads;
use super::timeouts::{longest_fetch_wait, may_time_out, may_wait_for_fetch};
use crate::nemesis::{ClusterView, StateChanges};
use crate::world::{CalmLoad, SkipWindow};

/// The shortest wait in which the time between two batches is skipped.
const MIN_STEADY_TIME: Duration = Duration::from_secs(120);

/// The director's state for skipping.
#[derive(Debug, Default)]
pub(super) struct Skipping {
    /// Whether the plan allows it.
    is_allowed: bool,
    longest_fetch_wait: Duration,
    loads: Loads,
    /// The current wait, if steady state may be left out in it.
    window: Option<SkipWindow>,
}

impl Skipping {
    /// Creates the state for a plan.
    pub fn new(plan: &Plan) -> Skipping {
        if needs_every_event(plan) {
            return Skipping::default();
        }
        Skipping {
            is_allowed: true,
            longest_fetch_wait: longest_fetch_wait(plan),
            loads: Loads::new(plan),
            window: None,
        }
    }

    #[inline]
    pub fn observe(&mut self, now: Instant, host: Option<HostId>, data: &EventData) {
        if let Some(window) = &mut self.window
            && !is_routine(data)
        {
            window.quiet_since = now;
            window.disturbances += u64::from(self.loads.observe(now, host, data));
        }
    }
}

/// Returns whether a plan depends on events of steady state, or has clients that cannot tell whether they do.
fn needs_every_event(plan: &Plan) -> bool {
    let has_external_clients = plan.served.is_some() || !plan.external_hosts.is_empty();
    let has_streams = plan.members.iter().any(|member| member.stream.is_some());
    let has_own_loops = has_streams || !plan.share_groups.is_empty() || !plan.applications.is_empty();
    plan.simulates_steady_state
        || has_external_clients
        || has_own_loops
        || may_time_out(plan)
        || may_wait_for_fetch(plan)
}

/// Returns whether only time ends a phase.
fn is_timed(phase: &PlannedPhase) -> bool {
    phase.kind != PhaseKind::Settle && !matches!(phase.end, PhaseEnd::Until { .. })
}

impl Director {
    /// Returns the period in which steady state may be left out, if there is one now.
    #[inline]
    pub fn skip_window(&self) -> Option<SkipWindow> {
        self.skipping.window
    }

    /// Returns the loads whose replicas and readers keep up; `None` if a fault may come at a time that is not known.
    pub fn calm_loads(&mut self, view: &ClusterView, now: Instant) -> Option<Vec<CalmLoad>> {
        if !self.waits_only_for_time() {
            self.skipping.loads.disturb_all(now);
            return (!self.has_faults_ahead()).then(Vec::new);
        }
        let sync_time = Batching::sync_time(&self.plan, |fault| self.may_fire(fault));
        Some(self.skipping.loads.calm(view, now, sync_time))
    }

    /// Returns whether the fault with this index can still be injected. A rolling restart has fired once, but goes on.
    fn may_fire(&self, fault: usize) -> bool {
        !self.triggers[fault].is_over || !self.rolling.is_empty()
    }

    /// Returns whether a fault, a migration, an operation or a restart policy can still stop a host or move a leader.
    fn has_faults_ahead(&self) -> bool {
        (0..self.triggers.len()).any(|fault| self.may_fire(fault))
            || self.migration.is_busy()
            || self.is_operator_busy()
            || !self.supervisors.is_empty()
    }

    /// Returns whether no phase, fault, rolling restart, migration or operation waits for a change of the cluster's state.
    fn waits_only_for_time(&self) -> bool {
        let mut faults = self.plan.faults.iter().zip(&self.triggers);
        self.current().is_some_and(is_timed)
            && faults.all(|(fault, trigger)| trigger.interest(fault) == StateChanges::NONE)
            && self.rolling.iter().all(|rolling| rolling.wake().is_some())
            && !self.migration.is_busy()
            && !self.is_operator_busy()
    }

    /// Decides whether steady state may be left out in the wait from `now` until the next timed action.
    pub(super) fn plan_skipping(&mut self, now: Instant, end: Option<Instant>) {
        self.skipping.window = end.and_then(|end| self.window_until(now, end));
        self.skipping.loads.disturb_all(now);
    }

    fn window_until(&self, now: Instant, end: Instant) -> Option<SkipWindow> {
        let phase = self.current().filter(|_| self.skipping.is_allowed && !self.awaits_node_event())?;
        let length = end - now;
        let is_long = phase.kind == PhaseKind::Run && length >= Plan::MIN_QUIET_TIME
            || is_timed(phase) && !self.skipping.loads.is_empty() && length >= MIN_STEADY_TIME;
        Some(SkipWindow {
            quiet_since: now,
            end,
            is_long,
            has_faults_ahead: self.has_faults_ahead(),
            longest_fetch_wait: self.skipping.longest_fetch_wait,
            disturbances: 0,
        })
    }

    /// Returns whether a fault or a condition waits for a node event, which may be one of steady state.
    fn awaits_node_event(&self) -> bool {
        let mut faults = self.plan.faults.iter().zip(&self.triggers);
        self.node_events.has_conditions()
            || faults
                .any(|(fault, state)| matches!(fault.trigger, PlannedTrigger::On { .. }) && !state.is_over)
    }
}

/// Returns whether an event belongs to writing, reading or deleting records in a healthy cluster. After any other,
/// heartbeats may have something to tell.
fn is_routine(data: &EventData) -> bool {
    use {HistoryEvent as Client, Observation as Node};
    match data {
        EventData::Node(event) => matches!(
            event,
            Node::Appended { .. }
                | Node::HighWatermark { .. }
                | Node::Flushed { .. }
                | Node::FirstUndecided { .. }
                | Node::ProducerStates { .. }
                | Node::ProducersExpired { .. }
                | Node::LogStartAdvanced { .. }
                | Node::SegmentsExpired { .. }
                | Node::CleaningBegan { .. }
                | Node::Cleaning { .. }
                | Node::SegmentCleaned { .. }
                | Node::SteadyStateSkipped { .. }
                | Node::QuorumFetched { .. }
                | Node::MetadataApplied { .. }
                | Node::SnapshotWritten { .. }
                | Node::FetchSessionPartitions { .. }
                | Node::QuotaChecked { .. }
                | Node::AssignmentStands { .. }
                | Node::OffsetCommitAccepted { .. }
                | Node::TransactionChanged { .. }
                | Node::TransactionAborted { .. }
                | Node::ZooKeeper(ZooKeeperEvent::SessionRenewed { .. })
        ),
        EventData::Client(event) => matches!(
            event,
            Client::Sent { .. }
                | Client::Acked { .. }
                | Client::Polled { .. }
                | Client::CaughtUp { .. }
                | Client::Processed { .. }
                | Client::RecordProcessed { .. }
                | Client::Derived { .. }
                | Client::AutoCommitStarted { .. }
                | Client::OffsetsCommitted { .. }
                | Client::TransactionBegun
                | Client::TransactionCheckpointed
                | Client::TransactionEnded { .. }
        ),
        EventData::World(event) => matches!(event, WorldEvent::RecordsBatched { .. }),
    }
}

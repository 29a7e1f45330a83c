//! When steady state may be skipped: in a long wait of a phase, between events that are not routine.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use broker::trace::Observation;
use broker::zookeeper_client::ZooKeeperEvent;
use plan::history::HistoryEvent;
use plan::trace::{EventData, WorldEvent};
use plan::{Batching, Plan, PlannedTrigger};
use scenarios::model::{PhaseEnd, PhaseKind};

use super::Director;
use super::timeouts::{may_time_out, may_wait_for_fetch};
use crate::nemesis::{ClusterView, StateChanges};
use crate::world::{Leaders, SkipWindow};

/// The director's state for skipping.
#[derive(Debug, Default)]
pub(super) struct Skipping {
    /// The current wait, if steady state may be skipped in it.
    window: Option<SkipWindow>,
    /// The log end offsets at the last call of [`Director::steady_leaders`] in this wait.
    ends: Option<VecMap<TopicPartition, Offset>>,
}

impl Skipping {
    #[inline]
    pub fn observe(&mut self, now: Instant, data: &EventData) {
        if let Some(window) = &mut self.window
            && !is_routine(data)
        {
            window.quiet_since = now;
        }
    }
}

impl Director {
    /// Returns the period in which steady state may be skipped, if there is one now.
    #[inline]
    pub fn skip_window(&self) -> Option<SkipWindow> {
        self.skipping.window
    }

    /// Returns the leader of each partition, if all replicas and readers have kept up with the load since the last call,
    /// and only time can make the next fault due.
    pub fn steady_leaders(&mut self, view: &ClusterView) -> Option<Leaders> {
        let ends = view
            .expected
            .keys()
            .map(|partition| (partition.clone(), view.log_end(partition, None).unwrap_or(0)));
        let earlier = self.skipping.ends.replace(ends.collect())?;
        if !self.waits_only_for_time() || !view.is_replicated_to(&earlier) {
            return None;
        }
        if self.has_started() && !view.is_read_up_to(&earlier) {
            return None;
        }
        let leader =
            |partition: &TopicPartition| Some((partition.clone(), view.partition(partition)?.leader?));
        earlier.keys().map(leader).collect()
    }

    /// Returns whether no fault, rolling restart or operation waits for a change of the cluster's state.
    fn waits_only_for_time(&self) -> bool {
        let mut faults = self.plan.faults.iter().zip(&self.triggers);
        faults.all(|(fault, trigger)| trigger.interest(fault) == StateChanges::NONE)
            && self.rolling.iter().all(|rolling| rolling.wake().is_some())
            && !self.is_operator_busy()
    }

    /// Decides whether steady state may be skipped in the wait from `now` until the next timed action.
    pub(super) fn plan_skipping(&mut self, now: Instant, end: Option<Instant>) {
        self.skipping = Skipping { window: end.and_then(|end| self.window_until(now, end)), ends: None };
    }

    fn window_until(&self, now: Instant, end: Instant) -> Option<SkipWindow> {
        let phase = self.current()?;
        let length = end - now;
        let is_timed = phase.kind != PhaseKind::Settle && !matches!(phase.end, PhaseEnd::Until { .. });
        // A rolling restart has fired once, but goes on.
        let may_fire = |fault: usize| !self.triggers[fault].is_over || !self.rolling.is_empty();
        let is_steady = is_timed && length >= Batching::MIN_STEADY_TIME;
        let batching = if is_steady { Batching::of(&self.plan, may_fire) } else { None };
        let is_long_run_phase = phase.kind == PhaseKind::Run && length >= Plan::MIN_QUIET_TIME;
        let is_skippable = batching.is_some() || is_long_run_phase;
        if !is_skippable || self.needs_every_event() {
            return None;
        }
        Some(SkipWindow { quiet_since: now, end, batching })
    }

    /// Returns whether the scenario depends on events of steady state, which skipping would leave out.
    fn needs_every_event(&self) -> bool {
        let has_external_clients = self.plan.served.is_some() || !self.plan.external_hosts.is_empty();
        self.awaits_node_event()
            || self.plan.simulates_steady_state
            || has_external_clients
            || may_time_out(&self.plan)
            || may_wait_for_fetch(&self.plan)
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

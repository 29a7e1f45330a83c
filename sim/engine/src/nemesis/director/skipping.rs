//! When steady state may be skipped: in a long wait of a run phase, between events that are not routine.

use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::history::HistoryEvent;
use plan::trace::EventData;
use plan::{Plan, PlannedTrigger};
use scenarios::model::PhaseKind;

use super::Director;
use super::timeouts::{may_time_out, may_wait_for_fetch};
use crate::world::SkipWindow;

/// How long before a fault or the end of a phase skipping stops, so that the fault can meet heartbeats in flight.
const LEAD_TIME: Duration = Duration::from_secs(2);

/// The director's state for skipping.
#[derive(Debug, Default)]
pub(super) struct Skipping {
    /// The end of the current wait less [`LEAD_TIME`], if steady state may be skipped in it.
    until: Option<Instant>,
    /// The time of the last event in this wait that was not routine.
    quiet_since: Instant,
}

impl Skipping {
    #[inline]
    pub fn observe(&mut self, now: Instant, data: &EventData) {
        if self.until.is_some() && !is_routine(data) {
            self.quiet_since = now;
        }
    }
}

impl Director {
    /// Returns the period in which steady state may be skipped, if there is one now.
    #[inline]
    pub fn skip_window(&self) -> Option<SkipWindow> {
        self.skipping.until.map(|until| SkipWindow { quiet_since: self.skipping.quiet_since, until })
    }

    /// Decides whether steady state may be skipped in the wait from `now` until the next timed action.
    pub(super) fn plan_skipping(&mut self, now: Instant, end: Option<Instant>) {
        let is_allowed = |end: &Instant| {
            *end - now >= Plan::MIN_QUIET_TIME
                && self.current().is_some_and(|phase| phase.kind == PhaseKind::Run)
                && !self.awaits_node_event()
                && !self.plan.simulates_steady_state
                && self.plan.served.is_none()
                && self.plan.external_hosts.is_empty()
                && !may_time_out(&self.plan)
                && !may_wait_for_fetch(&self.plan)
        };
        let until = end.filter(is_allowed).map(|end| Instant(end.0 - LEAD_TIME.as_micros() as u64));
        self.skipping = Skipping { until, quiet_since: now };
    }

    /// Returns whether a fault or a condition waits for a node event, which may be one of steady state.
    fn awaits_node_event(&self) -> bool {
        let mut faults = self.plan.faults.iter().zip(&self.triggers);
        !self.events.is_empty()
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
        EventData::World(_) => false,
    }
}

//! The consequences that a timer still delays. The run waits for them, or reports that it has ended before them.

use broker::time::{Duration, Instant};
use plan::HostId;

use super::Director;
use crate::nemesis::ClusterView;

/// What has yet to happen to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingKind {
    /// The metadata refresh at which it finds added partitions or a new topic.
    NewPartitions,
    /// The expiry of its session, after it has stopped without leaving its group.
    SessionExpiry,
    /// The abort of the transaction that it has left open.
    TransactionTimeout,
    /// The commit after a slow poll, which shows whether it is still in its group.
    SlowPoll,
}

/// One consequence that has not been observed yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pending {
    pub kind: PendingKind,
    pub client: HostId,
    /// The latest time at which its timer ends.
    pub due: Instant,
}

/// The time that is added to the default run phase.
#[derive(Debug, Default)]
pub(super) struct RunExtension {
    /// Whether something is pending. Afterwards the phase continues for its quiet period.
    pub is_waiting: bool,
    /// The end of the wait, or of that period.
    pub until: Instant,
}

impl Director {
    /// Returns what is pending. It includes items that were due already, from which a client may still be recovering.
    fn pending(&self, view: &ClusterView) -> Vec<Pending> {
        let mut pending = self.timers.pending(&self.plan, view);
        for (client, id, time) in self.plan.abort_times() {
            let is_gone = !view.cluster.state(client).is_running() || view.is_out_of_service(client);
            // Until the settle phase, a fault may have kept the coordinator from aborting.
            if is_gone
                && view.is_transaction_open(id)
                && let Some(since) = self.settle_start().or_else(|| self.abandoned_at(id, view))
            {
                pending.push(Pending { kind: PendingKind::TransactionTimeout, client, due: since + time });
            }
        }
        pending
    }

    /// Returns when the last producer with this `transactional.id` stopped, unless one still runs.
    fn abandoned_at(&self, id: &str, view: &ClusterView) -> Option<Instant> {
        let mut latest = None;
        for (client, ..) in self.plan.abort_times().filter(|(_, transactional_id, _)| *transactional_id == id)
        {
            if view.cluster.state(client).is_running() {
                return None;
            }
            latest = latest.max(self.timers.stopped_at(client));
        }
        latest
    }

    /// Returns whether the settle phase would keep an item from happening: it stops the producers, and a client that
    /// it restarts ends its own transaction and, as a static member, resumes its session.
    fn is_preempted_by_settle(&self, item: &Pending) -> bool {
        let member = self.plan.members.iter().find(|member| member.host == item.client);
        let is_restarted = !self.active_faults.must_stay_down(self.plan.process_of(item.client));
        match item.kind {
            PendingKind::NewPartitions => {
                self.plan.producers.iter().any(|producer| producer.host == item.client)
            }
            PendingKind::SessionExpiry => is_restarted && member.is_some_and(|member| member.is_static),
            PendingKind::TransactionTimeout => is_restarted,
            PendingKind::SlowPoll => false,
        }
    }

    /// Returns whether an item shows its harm only while producers write: to new partitions, or to those of a dead
    /// member whose session is long enough for a warning.
    fn needs_load(&self, item: &Pending) -> bool {
        match item.kind {
            PendingKind::NewPartitions => true,
            PendingKind::SessionExpiry => self
                .timers
                .stopped_at(item.client)
                .is_some_and(|stopped| item.due.0 > stopped.0 + reports::model::WARNING_US),
            _ => false,
        }
    }

    /// Returns whether the default run phase, which is otherwise over, continues for what cannot be left to the settle
    /// phase. It does not beside a repeating fault, which could renew the wait for ever.
    pub(super) fn extend_run(&mut self, view: &ClusterView, quiet: Duration, now: Instant) -> bool {
        let mut faults = self.plan.faults.iter().zip(&self.triggers);
        let repeats = faults.any(|(fault, trigger)| !fault.is_chaos && trigger.fired > 0 && !trigger.is_over);
        let mut awaited = self.pending(view);
        awaited.retain(|item| self.needs_load(item) || self.is_preempted_by_settle(item));
        awaited.retain(|item| now < item.due && item.due + quiet <= self.latest_wait_end());
        if !repeats
            && !self.is_site_lost
            && let Some(until) = awaited.iter().map(|item| item.due).max()
        {
            self.run_extension = RunExtension { is_waiting: true, until };
        } else if self.run_extension.is_waiting {
            self.run_extension = RunExtension { is_waiting: false, until: now + quiet };
        }
        now < self.run_extension.until
    }

    /// Reports what will never happen because the settle phase begins now.
    pub(super) fn report_preempted(&mut self, view: &ClusterView, now: Instant) {
        for item in self.pending(view) {
            if self.is_preempted_by_settle(&item) {
                self.report_pending(&item, now);
            }
        }
    }

    /// Reports what is pending at the end of the run. What only delays reads does not matter once all is read.
    pub(super) fn report_pending_at_end(&mut self, view: &ClusterView, now: Instant) {
        for item in self.pending(view) {
            if !self.is_settled() || self.needs_load(&item) || item.kind == PendingKind::SlowPoll {
                self.report_pending(&item, now);
            }
        }
    }

    fn report_pending(&mut self, item: &Pending, now: Instant) {
        let what = match item.kind {
            PendingKind::NewPartitions => "a metadata refresh",
            PendingKind::SessionExpiry => "the session timeout",
            PendingKind::TransactionTimeout => "the transaction timeout",
            PendingKind::SlowPoll => "the commit after a slow poll",
        };
        let name = self.plan.host_name(item.client);
        let seconds = item.due.0.div_ceil(1_000_000);
        let clause = format!("{what} of {name}, due by {seconds}s");
        if item.due > now && !self.is_site_lost && !self.operations.pending.contains(&clause) {
            self.operations.pending.push(clause);
        }
    }
}

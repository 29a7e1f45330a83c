//! The settle phase's wait for consumers with long backoffs.
//!
//! Such a consumer, and its group, get the settle timeout again from the end of each backoff that it takes.
//! Everything else must have recovered by the ordinary deadline.

use broker::collections::VecMap;
use broker::time::Instant;
use plan::{HostId, Plan};

use super::Director;
use crate::nemesis::ClusterView;

/// The backoffs that consumers have taken, and the resulting deadline.
pub(super) struct LongBackoffs {
    /// For each consumer with long backoffs, the latest end of one.
    ends: VecMap<HostId, Option<Instant>>,
    /// The time until which the settle phase has been extended.
    pub deadline: Instant,
}

impl LongBackoffs {
    pub fn new(plan: &Plan) -> LongBackoffs {
        let ends = plan.long_backoffs_us().map(|(host, _)| (host, None)).collect();
        LongBackoffs { ends, deadline: Instant::ZERO }
    }
}

impl Director {
    /// Notes that a client backs off until `end`.
    pub fn on_backoff(&mut self, host: HostId, end: Instant) {
        if let Some(latest) = self.backoffs.ends.get_mut(&host) {
            *latest = (*latest).max(Some(end));
        }
    }

    /// Returns the consumers that still have time to recover from a backoff, each with its deadline.
    pub(super) fn awaited_backoffs(&self, start: Instant, now: Instant) -> Vec<(HostId, Instant)> {
        let deadline = |(host, most_us): (HostId, u64)| {
            let end = (*self.backoffs.ends.get(&host)?).filter(|end| *end > start)?;
            let limit = Instant(self.ordinary_deadline(start).0.saturating_add(most_us));
            Some((host, limit.min(end + self.settle_timeout())))
        };
        self.plan.long_backoffs_us().filter_map(deadline).filter(|(_, at)| *at > now).collect()
    }

    /// Extends a settle phase that has reached its deadline, if only such consumers have not recovered.
    pub(super) fn wait_for_backoffs(&mut self, view: &ClusterView, start: Instant, now: Instant) {
        if self.backoffs.ends.is_empty() || now < self.settle_deadline(start) {
            return;
        }
        let (hosts, deadlines): (Vec<HostId>, Vec<Instant>) =
            self.awaited_backoffs(start, now).into_iter().unzip();
        if view.all_isr_full() && view.drained_except(&hosts) {
            self.backoffs.deadline = deadlines.into_iter().min().unwrap_or(now);
        }
    }
}

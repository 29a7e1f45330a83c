//! The settle phase's wait for a transaction whose producer has stopped. Only `transaction.timeout.ms` ends it.

use broker::time::Instant;

use super::Director;
use super::settle::PROGRESS_WINDOW;
use crate::nemesis::ClusterView;
use crate::world::Control;

impl Director {
    /// Extends a settle phase that has reached its deadline until the coordinator must have aborted such
    /// transactions. Replication must have recovered by the ordinary deadline.
    pub(super) fn wait_for_aborts(&mut self, view: &ClusterView, start: Instant, control: &dyn Control) {
        let now = control.now();
        if now < self.settle_deadline(start) || !view.all_isr_full() {
            return;
        }
        let abandoned = self.plan.abort_times().filter(|(host, id, _)| {
            view.is_transaction_open(id)
                && (!control.state(*host).is_running() || view.is_out_of_service(*host))
        });
        if let Some(due) = abandoned.map(|(.., time)| start + time).filter(|due| *due > now).min() {
            self.extended_deadline = due + PROGRESS_WINDOW;
        }
    }
}

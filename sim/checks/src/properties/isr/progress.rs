//! `high-watermark-advances` (REP-5): with enough replicas in sync, what they all hold is committed.

use broker::collections::VecSet;
use broker::time::Duration;
use plan::trace::TraceEvent;
use state::{LogModel, Model};

use crate::{Check, Findings, Interest};

/// Checks that while a partition is [fault-free](Model::partition_fault_free_since) and
/// [writable](Model::is_writable), its high watermark reaches what every member of the ISR holds. Source:
/// REP-5.
///
/// The bound is `replica.lag.time.max.ms` × 1.5 plus `HighWatermarkAdvances::SLACK`: a replica that the
/// leader has proposed for the ISR counts too, until the leader removes it.
#[derive(Debug, Default)]
pub struct HighWatermarkAdvances {
    reported: VecSet<usize>,
}

impl HighWatermarkAdvances {
    /// The extra time allowed for a request that was lost with its connection: `replica.socket.timeout.ms`
    /// and a backoff, or an AlterPartition request.
    const SLACK: Duration = Duration::from_secs(35);
}

/// Returns whether every member of the ISR holds a record above the high watermark.
fn is_replicated(log: &LogModel, model: &Model) -> bool {
    let mut members = log.partition.iter().flat_map(|state| &state.isr);
    members.all(|node| {
        model.replica_on(log, *node).is_some_and(|replica| replica.chain.end() > log.committed.end())
    })
}

impl Check for HighWatermarkAdvances {
    fn interest(&self) -> Interest {
        Interest::TICK
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let bound = model.config().broker().replica_lag_time_max * 3 / 2
            + model.nodes_clock_loss()
            + model.fault_delay()
            + Self::SLACK;
        let applies =
            |log| model.partition_fault_free_since(log).is_some_and(|since| event.at - since > bound);
        if model.logs().any(|(_, log)| log.partition.is_some() && applies(log)) {
            findings.count_comparison(1);
        }
        for (index, log) in model.logs() {
            let Some(waited) =
                log.progress.uncommitted_since().map(|since| event.at - since.max(log.changed_at))
            else {
                continue;
            };
            if waited > bound
                && applies(log)
                && model.is_writable(log)
                && is_replicated(log, model)
                && self.reported.insert(index)
            {
                let summary = format!(
                    "{}: the high watermark has stayed at {} for {} ms although every member of the ISR \
                     has records above it, expected it to advance within {} ms",
                    log.id,
                    log.committed.end(),
                    waited.as_millis(),
                    bound.as_millis()
                );
                findings.report(event, model, Some(index), summary);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::*;

    #[test]
    fn the_high_watermark_may_stay_only_below_min_isr_or_behind_a_member() {
        for (isr, followers, expected) in
            [(&[0, 1][..], &[1][..], Violated), (&[0], &[], Held), (&[0, 1], &[], Held)]
        {
            let mut trace = TraceBuilder::started(config());
            run_quorum(trace.elect(Some(0), 0, isr).write(0, followers, batch(0, 1, 0, 1)), 0..90);
            assert_eq!(trace.outcome("high-watermark-advances"), expected, "{isr:?}, {followers:?}");
        }
    }
}

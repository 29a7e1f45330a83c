//! `isr-stable` (REP-6, REP-7): a replica that keeps up stays in the ISR.

use broker::ids::{LogId, NodeId};
use broker::time::Duration;
use plan::trace::TraceEvent;
use state::{Model, ModelStep};
use thiserror::Error;

use super::LastFault;
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum StabilityViolation {
    #[error(
        "broker {broker} leaves the ISR of {log}, expected it to stay: it runs and has all the leader's records"
    )]
    NeedlessShrink { broker: NodeId, log: LogId },
}

/// Checks that no running replica with all the leader's records leaves the ISR, whether the leader or the controller
/// removes it. Source: REP-6, REP-7, `Replica.isCaughtUp`.
#[derive(Debug, Default)]
pub struct IsrStable {
    last_fault: LastFault,
}

impl IsrStable {
    /// How long an AlterPartition request can wait for a former controller: `controller.socket.timeout.ms` by default, and
    /// a new connection.
    const PROPOSAL_DELAY: Duration = Duration::from_secs(40);

    /// Returns whether no fault can account for a change of an ISR now.
    fn is_fault_over(&self, model: &Model) -> bool {
        let config = model.config();
        let timeout = config.broker_session_timeout.max(config.broker().replica_lag_time_max * 3 / 2);
        self.last_fault.is_over(timeout + Self::PROPOSAL_DELAY, model.now(), model)
    }
}

impl Check for IsrStable {
    fn interest(&self) -> Interest {
        LastFault::INTEREST.and(Interest::METADATA)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        self.last_fault.observe(event);
        let Some(change) = step.partition.as_ref().filter(|_| self.is_fault_over(model)) else { return };
        findings.count_comparison(1);
        let log = model.log(change.log);
        let (Some(before), Some(now)) = (&change.before, &log.partition) else { return };
        let Some(leader) = before.leader.and_then(|leader| model.replica_on(log, leader)) else { return };
        for &broker in before.isr.iter().filter(|member| !now.isr.contains(member)) {
            let is_assigned = now.replicas.contains(&broker) && !now.removing.contains(&broker);
            let is_caught_up =
                model.replica_on(log, broker).is_some_and(|own| own.chain.contains(&leader.chain));
            if is_assigned && is_caught_up && !model.is_offline(log, broker) {
                let problem = StabilityViolation::NeedlessShrink { broker, log: log.id.clone() };
                findings.report(event, model, Some(change.log), problem);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use scenarios::model::FaultType;

    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::{TraceBuilder, batch, config};

    #[test]
    fn only_a_replica_that_lacks_records_leaves_the_isr() {
        for (followers, expected) in [(&[1][..], Held), (&[1, 2], Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, followers, batch(0, 1, 0, 1)).elect(Some(0), 0, &[0, 1]);
            assert_eq!(trace.outcome("isr-stable"), expected, "{followers:?}");
        }
    }

    #[test]
    fn a_fault_accounts_for_a_change_only_for_some_time() {
        for (ms, expected) in [(40_000, Held), (120_000, Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.fire("cut", FaultType::Partition, &[2]).heal("cut").wait(ms).elect(Some(0), 0, &[0, 1]);
            assert_eq!(trace.outcome("isr-stable"), expected, "{ms}");
        }
    }
}

//! The `broker-invariants` check: no internal assertion fails on any host.

use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum AssertionViolation {
    #[error("{host} panics: {message}")]
    Panic { host: String, message: String },
}

/// Checks that no host panics, whether on a broker's `invariant!` assertion or on an unexpected error.
/// Evaluated once per boot. Source: ours (DESIGN: a panic in a node is itself a violation).
#[derive(Debug, Default)]
pub struct BrokerInvariants;

impl Check for BrokerInvariants {
    fn interest(&self) -> Interest {
        Interest::STARTED.and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        match &event.data {
            EventData::World(WorldEvent::Started { .. }) => {
                findings.count_comparison(1);
            }
            EventData::World(WorldEvent::Stopped { kind: StopKind::Panic { message } }) => {
                let name = event.host.map_or("a machine".to_owned(), |host| model.name(host));
                let message = message.lines().next().unwrap_or_default();
                let problem = AssertionViolation::Panic { host: name, message: message.to_owned() };
                findings.report(event, model, None, problem);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use plan::HostId;
    use plan::trace::CrashMode;

    use super::*;
    use crate::fixture::*;

    #[test]
    fn a_crash_is_not_a_panic() {
        let mut trace = TraceBuilder::started(config());
        trace.crash(1, CrashMode::Process);
        assert_eq!(trace.outcome("broker-invariants"), Outcome::Held);
    }

    #[test]
    fn a_panic_is_reported_with_its_node_and_time() {
        let mut trace = TraceBuilder::started(config());
        let message = "broker invariant broken: isr is empty (isr.rs:7:1)".to_owned();
        trace.world(1, WorldEvent::Stopped { kind: StopKind::Panic { message } });
        let at = trace.at();
        let result = trace.verdict("broker-invariants");
        let violation = &result.violations[0];
        assert_eq!((result.count, violation.host, violation.at), (1, Some(HostId(1)), at));
        assert!(
            violation.summary.contains("node 1 panics: broker invariant broken"),
            "{}",
            violation.summary
        );
    }
}

//! The `availability` check: no partition is unavailable for longer than the scenario allows.

use broker::collections::{VecMap, sort_by_key};
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{CheckerConfig, EndOfRun, EvidenceStep, LogModel, Model, ModelStep, effective_min_isr};
use thiserror::Error;

use crate::{Check, Findings, Interest, Violation};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum AvailabilityViolation {
    #[error(
        "{partition} had no leader for {} ms, expected at most {} ms",
        lasted.as_millis(),
        bound.as_millis()
    )]
    Leaderless { partition: TopicPartition, lasted: Duration, bound: Duration },
    #[error(
        "{partition} was unavailable for acks=all writes for {} ms, expected at most {} ms",
        lasted.as_millis(),
        bound.as_millis()
    )]
    Unavailable { partition: TopicPartition, lasted: Duration, bound: Duration },
}

/// The name of the check in scenarios.
pub const NAME: &str = "availability";

/// A kind of partition outage for which a scenario may set a bound. Source: ours; the definitions are those
/// of the report's availability.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outage {
    /// The partition has no running, registered leader.
    Leaderless,
    /// The partition has no leader, or its ISR is smaller than `min.insync.replicas`, so `acks=all` writes
    /// are rejected.
    Unavailable,
}

impl Outage {
    const ALL: [Outage; 2] = [Outage::Leaderless, Outage::Unavailable];

    fn bound_name(self) -> &'static str {
        match self {
            Outage::Leaderless => "max_leaderless",
            Outage::Unavailable => "max_unavailable",
        }
    }

    fn is_active(self, log: &LogModel, model: &Model) -> bool {
        let Some(state) = &log.partition else { return false };
        let runs = |node: &broker::ids::NodeId| {
            model.is_serving(*node) && !model.is_offline(log, *node) && model.is_node_running(*node)
        };
        let is_leaderless = !state.leader.as_ref().is_some_and(runs);
        is_leaderless || (self == Outage::Unavailable && state.isr.len() < effective_min_isr(state))
    }

    /// Returns a problem if an outage of this length exceeds its bound.
    fn exceeded_bound(self, log: usize, lasted: Duration, model: &Model) -> Option<AvailabilityViolation> {
        let bound = Duration::from_micros(model.config().bound(NAME, self.bound_name())?);
        if lasted <= bound {
            return None;
        }
        let partition = model.log(log).id.partition.clone();
        Some(match self {
            Outage::Leaderless => AvailabilityViolation::Leaderless { partition, lasted, bound },
            Outage::Unavailable => AvailabilityViolation::Unavailable { partition, lasted, bound },
        })
    }
}

/// Checks that no partition is leaderless for longer than `max_leaderless`, or unavailable for `acks=all`
/// writes for longer than `max_unavailable`. An outage without a bound is not checked.
#[derive(Debug, Default)]
pub struct Availability {
    is_bounded: bool,
    /// The time and event at which each current outage began, by log and kind.
    since: VecMap<(usize, Outage), (Instant, u64)>,
}

impl Availability {
    /// Returns whether the scenario sets either bound.
    pub fn is_bounded(config: &CheckerConfig) -> bool {
        Outage::ALL.iter().any(|outage| config.bound(NAME, outage.bound_name()).is_some())
    }

    fn update_outages(&mut self, log: usize, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        findings.evaluations += 1;
        for outage in Outage::ALL {
            if outage.is_active(model.log(log), model) {
                self.since.entry((log, outage)).or_insert((event.at, event.event));
            } else if let Some((since, first_event)) = self.since.remove(&(log, outage))
                && let Some(problem) = outage.exceeded_bound(log, event.at - since, model)
            {
                let violation = Violation::detected_at(event, model, Some(log), problem);
                findings.violation(with_outage_start(violation, since, first_event));
            }
        }
    }
}

fn with_outage_start(mut violation: Violation, at: Instant, event: u64) -> Violation {
    violation.steps.push(EvidenceStep::new(event, at, None, "the partition becomes unavailable".to_owned()));
    sort_by_key(&mut violation.steps, |step| step.event);
    violation
}

impl Check for Availability {
    fn new(config: &CheckerConfig) -> Self {
        Availability { is_bounded: Self::is_bounded(config), ..Availability::default() }
    }

    fn interest(&self) -> Interest {
        if !self.is_bounded {
            return Interest::NOTHING;
        }
        Interest::METADATA.and(Interest::HOST_STATE).and(Interest::OTHER_NODE)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        match (&event.data, &step.partition) {
            // The end of the run stops every host. Open outages are checked in `finish`.
            (EventData::World(WorldEvent::Stopped { kind: StopKind::End }), _) => {}
            (_, Some(change)) => self.update_outages(change.log, event, model, findings),
            (EventData::Node(data), None)
                if !step.is_new_metadata && !matches!(data, Observation::LogDirFailed { .. }) => {}
            _ => {
                for (log, _) in model.logs() {
                    self.update_outages(log, event, model, findings);
                }
            }
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (&(log, outage), &(since, first_event)) in
            self.since.iter().filter(|((log, _), _)| !model.log(*log).is_deleted)
        {
            if let Some(problem) = outage.exceeded_bound(log, end.at - since, model) {
                let violation = Violation::detected_at_end(end, model, Some(log), problem);
                findings.violation(with_outage_start(violation, since, first_event));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use plan::trace::CrashMode;

    use super::*;
    use crate::fixture::*;

    fn bounded(bound: &str, ms: u64) -> CheckerConfig {
        let bounds = BTreeMap::from([(bound.to_owned(), ms * 1_000)]);
        CheckerConfig { bounds: BTreeMap::from([(NAME.to_owned(), bounds)]), ..config() }
    }

    /// Returns a trace in which the leader crashes and another one is elected `ms` milliseconds later.
    fn failover(config: CheckerConfig, ms: u64) -> TraceBuilder {
        let mut trace = TraceBuilder::started(config);
        trace.crash(0, CrashMode::Process).wait(ms).elect(Some(1), 1, &[1, 2]);
        trace
    }

    #[test]
    fn a_short_time_without_a_leader_is_accepted_and_a_long_one_rejected() {
        for (ms, expected) in [(8_000, Outcome::Held), (11_000, Outcome::Violated)] {
            let outcome = failover(bounded("max_leaderless", 10_000), ms).outcome(NAME);
            assert_eq!(outcome, expected, "{ms} ms");
        }
    }

    #[test]
    fn a_time_without_a_leader_that_never_ends_is_rejected() {
        let mut trace = TraceBuilder::started(bounded("max_leaderless", 10_000));
        trace.crash(0, CrashMode::Process).wait(11_000);
        let result = trace.verdict(NAME);
        assert_eq!(result.count, 1);
        assert!(
            result.violations[0].summary.starts_with("orders/0 had no leader for"),
            "{:?}",
            result.violations
        );
    }

    #[test]
    fn an_isr_below_min_isr_counts_as_unavailable() {
        for (isr, expected) in [(&[0, 1][..], Outcome::Held), (&[0][..], Outcome::Violated)] {
            let mut trace = TraceBuilder::started(bounded("max_unavailable", 5_000));
            trace.elect(Some(0), 0, isr).wait(6_000).elect(Some(0), 0, &[0, 1, 2]);
            assert_eq!(trace.outcome(NAME), expected, "{isr:?}");
        }
    }

    #[test]
    fn an_outage_without_a_bound_is_not_checked() {
        assert_eq!(failover(config(), 60_000).outcome(NAME), Outcome::NotApplicable);
        assert_eq!(failover(bounded("max_unavailable", 90_000), 60_000).outcome(NAME), Outcome::Held);
    }
}

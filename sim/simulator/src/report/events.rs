//! Converts the fingerprint, phases and elections of a run for its report.

use reports::model as m;
use run::RunOutcome;

/// The fingerprint algorithm: BLAKE3 over all events in order. See [`plan::trace::Fingerprint`].
const ALGORITHM: &str = "blake3-chain/1";

pub(super) fn fingerprint(outcome: &RunOutcome) -> m::Fingerprint {
    let checkpoint = |checkpoint: &plan::trace::Checkpoint| m::Checkpoint {
        event: checkpoint.event,
        t_us: checkpoint.at.0,
        hash: checkpoint.hash.clone(),
    };
    m::Fingerprint {
        algo: ALGORITHM.to_owned(),
        events: outcome.events,
        last: outcome.fingerprint.clone(),
        checkpoints: outcome.checkpoints.iter().map(checkpoint).collect(),
    }
}

pub(super) fn time(outcome: &RunOutcome) -> m::TimeSpan {
    let phases = outcome.phases.iter().map(|phase| m::Phase {
        name: phase.name.clone(),
        start_us: phase.start.0,
        end_us: phase.end.unwrap_or(outcome.at).0,
    });
    let batched_us = (outcome.stats.batched.as_micros() as u64).min(outcome.at.0);
    m::TimeSpan { end_us: outcome.at.0, skipped_us: outcome.skipped_us, batched_us, phases: phases.collect() }
}

/// Returns the counts of elections. Those of controllers are among the measurements.
pub(super) fn elections(outcome: &RunOutcome) -> m::Elections {
    let coverage = &outcome.check_results.coverage;
    m::Elections {
        controller: Vec::new(),
        outages: Vec::new(),
        partition_clean: coverage.leader_changes.saturating_sub(coverage.unclean_elections),
        partition_unclean: coverage.unclean_elections,
    }
}

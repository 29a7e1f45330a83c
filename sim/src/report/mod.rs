//! Converts the outcome of a run ([`crate::run::Outcome`]) to its report ([`reports::Report`]).
//!
//! This module makes no decisions. Every field is a function of the outcome and the scenario file, so the
//! same build, scenario and seed always give the same report.
//!
//! | file | contents |
//! |---|---|
//! | `origin.rs` | [`ScenarioSource`]: the scenario file, its overrides, and the commands that reproduce the run |
//! | `findings.rs` | checks with their witnesses, permitted losses and coverage |
//! | `events.rs` | phases, elections and the fingerprint |
//! | `trace.rs` | [`TracePrinter`]: one line for each trace event |
//! | `external.rs` | the trace lines of external clients |
//! | `librdkafka.rs` | librdkafka's names for the configs and errors that a report mentions |
//! | `warnings.rs` | warnings for the user |

mod events;
mod external;
mod findings;
mod librdkafka;
mod origin;
mod trace;
mod warnings;

use std::collections::BTreeMap;

use broker::collections::sort_by_key;
use reports::model::{Anomaly, Check, Clients, Config, Expected, Report, Seed, Tool, Verdict};
use scenarios::catalogue::Section;
use scenarios::model::ExpectedVerdict;

pub(crate) use findings::{node, step};
pub(crate) use librdkafka::OwnNames;
pub use origin::ScenarioSource;
pub(crate) use trace::metadata_record;
pub use trace::{TraceLevel, TracePrinter};

use crate::run::Outcome;

/// Returns the name, version and source digest of this build.
pub fn tool() -> Tool {
    Tool {
        name: "kafkasim".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        source_digest: Some(env!("KAFKASIM_SOURCE_DIGEST").to_owned()),
    }
}

/// Builds the report of one run.
pub fn report(outcome: &Outcome, origin: &ScenarioSource) -> Report {
    let (plan, measured) = (&outcome.plan, &outcome.check_results.measurements);
    let seed = Seed(plan.seed.0);
    let mut report = Report::without_results(tool(), origin.scenario(), seed, expected(outcome));
    report.plan_digest = plan.digest();
    report.verdict = outcome.conclusion.verdict;
    report.reasons = outcome.conclusion.reasons.clone();
    report.outcome = outcome.conclusion.outcome;
    report.exit_code = outcome.conclusion.exit_code;
    report.end_reason = outcome.end_reason;
    report.fingerprint = events::fingerprint(outcome);
    report.time = events::time(outcome);
    report.defects = plan.defects.clone();
    report.faults = outcome.stats.faults.clone();
    report.unfired_faults = outcome.unfired.clone();
    report.operations = outcome.operations.clone();
    report.operations.recreated_topics = measured.recreated_topics.clone();
    report.goals = outcome.reach.clone();
    report.checks = findings::checks(outcome);
    report.permitted_anomalies = findings::permitted_losses(outcome);
    report.guarantees = crate::promises::promises(plan);
    report.panics = outcome.stats.panics.clone();
    report.failovers = measured.failovers.clone();
    report.availability = measured.availability.clone();
    report.isr_changes = measured.isr_changes.clone();
    report.truncations = measured.truncations.clone();
    report.dropped_records = measured.dropped_records.clone();
    report.external = measured.external.clone();
    report.notices = measured.notices.clone();
    report.delays = outcome.stats.delays(plan, outcome.at);
    report.summarize_failovers();
    report.elections = events::elections(outcome);
    report.clients = clients(outcome);
    report.groups = measured.groups.clone();
    report.tiered_topics = measured.tiered_topics.clone();
    report.share_groups = measured.share_groups.clone();
    report.mirroring = measured.mirroring.clone();
    report.streams = measured.streams.clone();
    report.coverage = findings::coverage(outcome);
    report.config = config(origin);
    let names = OwnNames::of(&origin.parsed, plan).translate(&mut report);
    report.warnings = names.into_iter().chain(warnings::of(outcome, origin)).collect();
    if !report.fingerprint.last.is_empty() {
        report.reproduce = origin.reproduce(seed, stop_event(&report));
    }
    report
}

fn expected(outcome: &Outcome) -> Expected {
    let expect = &outcome.plan.expect;
    let verdict = match expect.verdict {
        ExpectedVerdict::Pass => Verdict::Pass,
        ExpectedVerdict::Violation => Verdict::Violation,
        ExpectedVerdict::PermittedLoss => Verdict::PermittedLoss,
        ExpectedVerdict::Inconclusive => Verdict::Inconclusive,
    };
    let is_accepted = |anomaly: &Anomaly| expect.accept.contains(anomaly.name());
    let accept = Anomaly::ALL.into_iter().filter(is_accepted).collect();
    let accept_causes = reports::model::CauseKind::ALL
        .iter()
        .copied()
        .filter(|cause| expect.accept.contains(cause.name()))
        .collect();
    Expected {
        verdict,
        check: expect.check.clone(),
        accept,
        accept_causes,
        accepts_unfired: expect.accepts_unfired,
    }
}

/// Returns the event at which the suggested replay stops: the most important violation or an earlier panic,
/// or else the last event responsible for a loss.
fn stop_event(report: &Report) -> Option<u64> {
    let mut violated: Vec<&Check> = report.violated().collect();
    sort_by_key(&mut violated, |check| check.level);
    let seen = violated
        .iter()
        .filter_map(|check| check.witness.as_ref())
        .find_map(|witness| witness.final_bad_event.or(witness.first_bad_event));
    let panic = report.panics.iter().map(|panic| panic.event).min();
    let lost =
        report.permitted_anomalies.iter().flat_map(|loss| &loss.responsible).map(|cause| cause.event).max();
    seen.into_iter().chain(panic).min().or(lost)
}

fn clients(outcome: &Outcome) -> Clients {
    let tally = &outcome.stats;
    Clients {
        produced: tally.produced,
        acked: tally.acked,
        failed: tally.failed,
        indeterminate: tally.indeterminate,
        indeterminate_in_log: tally.indeterminate_in_log,
        unsent: tally.unsent,
        errors: tally.errors.clone(),
        blocked_us: tally.blocked.as_micros() as u64,
        ack_latency_us: tally.ack_latencies_us.quantiles(),
        delivery_latency_us: tally.delivery_latencies(&outcome.plan),
    }
}

fn config(origin: &ScenarioSource) -> Config {
    let configs = &origin.parsed.language.configs;
    let section = |section: Section| configs.of(section).iter().map(move |config| (section.name(), config));
    let all = Section::ALL.into_iter().flat_map(section);
    let defaults: BTreeMap<String, &str> =
        all.map(|(section, config)| (format!("{section}: {}", config.name), config.default)).collect();
    Config {
        unmodelled: origin.parsed.unmodelled_configs.clone(),
        defaults_digest: reports::digest::of_json(&defaults),
    }
}

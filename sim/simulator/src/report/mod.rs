//! Converts the outcome of a run ([`run::RunOutcome`]) to its report ([`reports::Report`]).
//!
//! This module makes no decisions. Every field is a function of the outcome and the scenario file, so the
//! same build, scenario and seed always give the same report.
//!
//! | file | contents |
//! |---|---|
//! | `origin.rs` | [`ScenarioSource`]: the scenario file, its overrides, and the commands that reproduce the run |
//! | `findings.rs` | checks with their witnesses, harm and coverage |
//! | `stories.rs` | the events that have led to each harm, violation and stall |
//! | `events.rs` | phases, elections and the fingerprint |
//! | `trace.rs` | [`TracePrinter`]: one line for each trace event |
//! | `trace_filter.rs` | [`TraceFilter`]: selects the events of a partition, a client or a record |
//! | `external.rs` | the trace lines of external clients |
//! | `librdkafka.rs` | librdkafka's names for the configs and errors that a report mentions |
//! | `reruns/` | [`Reruns`]: tests the advised changes |
//! | `scope.rs` | the limits of the simulation on which a scenario depends |
//! | `warnings.rs` | warnings for the user |

mod events;
mod external;
mod findings;
mod librdkafka;
mod origin;
mod reruns;
mod scope;
mod stories;
mod trace;
mod trace_filter;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use broker::collections::sort_by_key;
use checks::{Harm, Measurements};
use diagnosis::effects::Limits;
use plan::Plan;
use reports::model::{
    Anomaly, Check, Clients, Config, Expected, Fault, Report, Seed, Verdict, WITHIN_LIMITS,
};
use run::RunOutcome;
use scenarios::catalogue::Section;
use scenarios::model::{Bound, ExpectedAlert, ExpectedVerdict, Keys, Micros};

pub use findings::node;
pub use origin::{ScenarioSource, relative};
pub use reruns::{RerunEvent, Reruns};
pub use trace::{TraceLevel, TracePrinter};
pub use trace_filter::{FilterError, TraceFilter};

use crate::pinning::faults::as_fired;
use crate::pinning::roles::Roles;
use crate::remedies;
pub use crate::remedies::Suggestion;

/// Returns the plan with a verdict that does not depend on `[expect] alerts`. Without this, such a plan cannot pass.
pub fn without_alerts(mut plan: Plan) -> Plan {
    plan.checks.named.retain(|name| name != ExpectedAlert::CHECK);
    plan
}

/// Builds the report of one run. Its changes are untested.
pub fn report(outcome: &RunOutcome, origin: &ScenarioSource) -> Report {
    report_with_suggestions(outcome, origin).0
}

/// Like [`report`], and also returns the edits behind each of its changes.
pub fn report_with_suggestions(outcome: &RunOutcome, origin: &ScenarioSource) -> (Report, Vec<Suggestion>) {
    let mut report = measured_report(outcome, origin);
    let bounds = outcome
        .plan
        .checks
        .bounds
        .get(WITHIN_LIMITS)
        .into_iter()
        .flatten()
        .map(|(key, bound)| (key.clone(), *bound));
    let number = |(Bound::Duration(Micros(value)) | Bound::Count(value))| value;
    let limits =
        Limits(bounds.chain(outcome.plan.expect.limits()).map(|(key, bound)| (key, number(bound))).collect());
    report.effects = diagnosis::effects::of(&report, &limits);
    report.figures = reports::model::Figures::of(&report.effects);
    report.longest_stalls = stories::stalls(&report, outcome);
    let suggestions = remedies::suggestions(&report, outcome, &origin.parsed);
    report.changes = suggestions.iter().map(Suggestion::untested).collect();
    (report, suggestions)
}

fn measured_report(outcome: &RunOutcome, origin: &ScenarioSource) -> Report {
    let plan = &outcome.plan;
    let seed = Seed(plan.seed.0);
    let mut report =
        Report::without_results(origin.tool.clone(), origin.scenario(plan), seed, expected(outcome));
    report.run.plan_digest = plan.digest();
    let initial = plan.clusters().map(|cluster| cluster.release);
    for release in initial.chain(outcome.stats.installed.iter().copied()).map(String::from) {
        if !report.run.kafka_releases.contains(&release) {
            report.run.kafka_releases.push(release);
        }
    }
    report.verdict = outcome.conclusion.verdict;
    report.run.reasons = outcome.conclusion.reasons.clone();
    report.outcome = outcome.conclusion.outcome;
    report.exit_code = outcome.conclusion.exit_code;
    report.run.end_reason = outcome.end_reason;
    report.run.fingerprint = events::fingerprint(outcome);
    report.run.time = events::time(outcome);
    report.run.defects = plan.defects.clone();
    report.faults = faults(outcome);
    report.run.unfired_faults = outcome.unfired.clone();
    report.run.operations = outcome.operations.clone();
    report.run.goals = outcome.reach.clone();
    let stories = stories::Stories::of(outcome);
    report.checks = findings::checks(outcome, &stories);
    report.anomalies = findings::anomalies(outcome, &stories);
    report.cluster.panics = outcome.stats.panics.clone();
    report.cluster.delays = outcome.stats.delays(plan, outcome.at);
    report.cluster.elections = events::elections(outcome);
    report.clients = clients(outcome);
    for (cluster, results) in
        outcome.clusters().map(|cluster_outcome| &cluster_outcome.check_results).enumerate()
    {
        let site = if cluster > 0 { plan.sites.as_ref().map(|sites| &sites.all[cluster]) } else { None };
        if let Some(ledger) = &results.ledger {
            report.ledger.get_or_insert_default().add(ledger, site.map(|site| site.name.as_str()));
        }
        add_measurements(&mut report, results.measurements.clone(), site.map(|site| site.name.as_str()));
    }
    report.summarize_failovers();
    report.run.coverage = findings::coverage(outcome);
    report.run.config = config(origin);
    let names = librdkafka::own_names(outcome);
    report.run.warnings = names.into_iter().chain(warnings::of(outcome, origin)).collect();
    if !report.run.fingerprint.last.is_empty() {
        report.run.reproduce = origin.reproduce(seed, stop_event(&report));
    }
    report
}

/// Returns the injected faults, each with the table that repeats it.
fn faults(outcome: &RunOutcome) -> Vec<Fault> {
    let violated = outcome
        .check_results
        .findings
        .iter()
        .find_map(|finding| finding.violations.first()?.partition.clone());
    let harmed = violated.or_else(|| outcome.harms.iter().find_map(Harm::partition));
    let clusters: Vec<_> = outcome.clusters().collect();
    let repeatable = |firing: &Fault| {
        let role_of =
            |cluster: usize, host| Roles::before(firing.event, clusters[cluster]).of(host, harmed.as_ref());
        Fault { as_fired: as_fired(&outcome.plan, firing, &role_of), ..firing.clone() }
    };
    outcome.stats.faults.iter().map(repeatable).collect()
}

/// Adds the measurements of one cluster, with the name of a further one after those of its topics, partitions and groups.
fn add_measurements(report: &mut Report, measured: Measurements, cluster: Option<&str>) {
    let suffix = &cluster.map_or(String::new(), |name| format!("@{name}"));
    // Every field is named, so that a new one cannot be left out.
    let Measurements {
        mut failovers,
        mut isr_changes,
        mut truncations,
        mut dropped_records,
        mut recreated_topics,
        notices,
        controller_elections,
        controller_outages,
        readers: _,
        groups,
        tiered_topics,
        share_groups,
        streams,
        availability,
        external,
        mirroring,
    } = measured;
    for failover in failovers.iter_mut() {
        failover.partition += suffix;
    }
    for change in isr_changes.iter_mut() {
        change.partition += suffix;
    }
    for truncation in truncations.iter_mut() {
        truncation.partition += suffix;
    }
    for dropped in dropped_records.iter_mut() {
        dropped.topic += suffix;
    }
    for recreated in recreated_topics.iter_mut() {
        recreated.topic += suffix;
    }
    report.cluster.failovers.extend(failovers);
    report.cluster.isr_changes.extend(isr_changes);
    report.cluster.truncations.extend(truncations);
    report.clients.dropped_records.extend(dropped_records);
    report.run.operations.recreated_topics.extend(recreated_topics);
    report.cluster.notices.extend(notices);
    report.cluster.elections.controller.extend(controller_elections);
    report.cluster.elections.outages.extend(controller_outages);
    report.clients.groups.extend(with_suffix(groups, suffix));
    report.cluster.tiered_topics.extend(with_suffix(tiered_topics, suffix));
    report.clients.share_groups.extend(with_suffix(share_groups, suffix));
    report.clients.streams.extend(with_suffix(streams, suffix));
    for (partition, availability) in availability {
        report.cluster.availability.insert(partition.in_cluster(cluster), availability);
    }
    if cluster.is_none() {
        report.clients.external = external;
        report.cluster.mirroring = mirroring;
    } else {
        sort_by_key(&mut report.cluster.failovers, |failover| failover.elected_us.or(failover.fault_us));
        sort_by_key(&mut report.cluster.isr_changes, |change| change.t_us);
        sort_by_key(&mut report.cluster.truncations, |truncation| truncation.event);
        sort_by_key(&mut report.cluster.elections.controller, |election| election.t_us);
    }
}

fn with_suffix<T>(by_name: BTreeMap<String, T>, suffix: &str) -> impl Iterator<Item = (String, T)> {
    by_name.into_iter().map(move |(name, value)| (name + suffix, value))
}

fn expected(outcome: &RunOutcome) -> Expected {
    let expect = &outcome.plan.expect;
    let verdict = match expect.verdict {
        ExpectedVerdict::Pass => Verdict::Pass,
        ExpectedVerdict::Violation => Verdict::Violation,
        ExpectedVerdict::Harm => Verdict::Harm,
        ExpectedVerdict::Inconclusive => Verdict::Inconclusive,
    };
    let is_accepted = |anomaly: &Anomaly| expect.accept.contains(anomaly.name());
    let accept = Anomaly::ALL.into_iter().filter(is_accepted).collect();
    let accept_causes = reports::model::CauseKind::acceptable()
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
pub(crate) fn stop_event(report: &Report) -> Option<u64> {
    let mut violated: Vec<&Check> = report.violated().collect();
    sort_by_key(&mut violated, |check| check.level);
    let seen = violated
        .iter()
        .filter_map(|check| check.witness.as_ref())
        .find_map(|witness| witness.final_bad_event.or(witness.first_bad_event));
    let panic = report.cluster.panics.iter().map(|panic| panic.event).min();
    let lost = report.anomalies.iter().flat_map(|loss| &loss.responsible).map(|cause| cause.event).max();
    seen.into_iter().chain(panic).min().or(lost)
}

fn clients(outcome: &RunOutcome) -> Clients {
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
        unkeyed_topics: unkeyed_topics(&outcome.plan),
        ..Clients::default()
    }
}

fn unkeyed_topics(plan: &Plan) -> Vec<String> {
    let unkeyed =
        plan.producers.iter().filter(|producer| producer.keys == Keys::None && producer.templates.is_empty());
    let written: BTreeSet<&String> = unkeyed.map(|producer| &producer.topic).collect();
    let topics = plan.topics.iter().filter(|topic| topic.partitions > 1 && written.contains(&topic.name));
    topics.map(|topic| topic.name.clone()).collect()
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

//! The report of one run: `kafkasim.report/3`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    Availability, Check, CheckResult, Clients, Config, Coverage, Elections, EndReason, Expected, Failover,
    FailoverSummary, Fault, Fingerprint, Goal, Group, IsrChange, Outcome, Panic, PermittedAnomaly, Reproduce,
    Scenario, Seed, TimeSpan, Tool, UnfiredFault, Verdict,
};

/// The complete result of one run. The same build, scenario and command line always give the same bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Report {
    /// Always `kafkasim.report/3`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.report/3")))]
    pub schema: String,
    /// The build that wrote the report.
    pub tool: Tool,
    /// The scenario file, with the variant and overrides of this run.
    pub scenario: Scenario,
    /// The Kafka releases that were simulated, such as `3.9`: those with which the clusters start, and those that nodes
    /// were upgraded to.
    #[serde(default)]
    pub kafka_releases: Vec<String>,
    /// The seed from which all randomness of the run derives.
    pub seed: Seed,
    /// The digest of the plan: the scenario with each of its random values fixed by the seed.
    pub plan_digest: String,
    /// The verdict, regardless of what the scenario expects.
    pub verdict: Verdict,
    /// The reasons for the verdict, one sentence each. If the verdict is unexpected, the last one states what
    /// was expected.
    #[serde(default)]
    pub reasons: Vec<String>,
    /// The effects on applications and operators, the worst first.
    #[serde(default)]
    pub effects: Vec<super::RunEffect>,
    /// The changes that may reduce them, the best first. Only `kafkasim run` without `--seeds` reruns them.
    #[serde(default)]
    pub changes: Vec<super::AdvisedChange>,
    /// The results of the other seeds, if `kafkasim run` was given no seed and this run is the worst; otherwise null. It is
    /// empty if only one seed fitted the budget of events.
    #[serde(default)]
    pub other_seeds: Option<Vec<super::SeedResult>>,
    /// What the rules of `--alerts` did. Omitted without that option.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alerts: Option<Box<super::AlertResults>>,
    /// What the scenario expects.
    pub expected: Expected,
    /// The result of comparing the verdict with the expectation.
    pub outcome: Outcome,
    /// The process exit code for this run alone.
    pub exit_code: u8,
    /// Why the run ended.
    pub end_reason: EndReason,
    /// The commands that reproduce the run.
    pub reproduce: Reproduce,
    /// The hash of all events of the run.
    pub fingerprint: Fingerprint,
    /// The simulated duration and the phases of the run.
    pub time: TimeSpan,
    /// The names of the known defects that were enabled, sorted.
    pub defects: Vec<String>,
    /// The injected faults, in chronological order.
    pub faults: Vec<Fault>,
    /// The faults that did not have their intended effect.
    pub unfired_faults: Vec<UnfiredFault>,
    /// The processes that exited, and the faults that were kept, undone or cut short.
    #[serde(default, skip_serializing_if = "super::Operations::is_empty")]
    pub operations: super::Operations,
    /// The scenario's conditions on what must happen in the run, e.g. at least one leader change, with
    /// results.
    pub goals: Vec<Goal>,
    /// Every check, in the order of `kafkasim list checks`.
    pub checks: Vec<Check>,
    /// Anomalies that the configuration allows: losses, duplicates and the others.
    pub permitted_anomalies: Vec<PermittedAnomaly>,
    /// Panics of nodes.
    pub panics: Vec<Panic>,
    /// The partition leader changes, in chronological order.
    pub failovers: Vec<Failover>,
    /// Statistics over all failovers, ISR changes and write unavailability.
    #[serde(default)]
    pub failover_summary: FailoverSummary,
    /// The availability of each partition, by `topic/index`.
    pub availability: BTreeMap<String, Availability>,
    /// The ISR changes, in chronological order.
    pub isr_changes: Vec<IsrChange>,
    /// The truncations of partition replicas, in chronological order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub truncations: Vec<super::Truncation>,
    /// Records that are gone although no guarantee of Kafka was broken. They do not affect the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped_records: Vec<super::DroppedRecords>,
    /// Further effects on applications. They do not affect the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<super::Notice>,
    /// The delays that depend on the amount of data or on a slow disk, in chronological order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub delays: Vec<super::Delay>,
    /// The totals of the clients of `serve`, or of applications under test. `clients` does not count them.
    #[serde(default, skip_serializing_if = "super::ExternalClients::is_empty")]
    pub external: super::ExternalClients,
    /// The results across clusters, if the run has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirroring: Option<super::Mirroring>,
    /// The controller and partition leader elections.
    pub elections: Elections,
    /// The topics that have used tiered storage, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tiered_topics: BTreeMap<String, super::TieredTopic>,
    /// Consumer groups, by id.
    pub groups: BTreeMap<String, Group>,
    /// Share groups, by id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub share_groups: BTreeMap<String, super::ShareGroup>,
    /// Stream applications, by `application.id`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub streams: BTreeMap<String, super::Stream>,
    /// The totals over all producers.
    pub clients: Clients,
    /// What has become of every record; null if the run had no checker.
    #[serde(default)]
    pub ledger: Option<super::Ledger>,
    /// Which kinds of event, such as crashes or ISR shrinks, occurred in the run. Each kind has a counter.
    pub coverage: Coverage,
    /// The configs without effect, and the digest of the defaults.
    pub config: Config,
    /// Warnings for the user, e.g. about a phase that ended early.
    pub warnings: Vec<String>,
}

impl Report {
    /// Returns whether a pass was expected, but the run had harm that the scenario does not accept.
    pub fn has_unaccepted_harm(&self) -> bool {
        self.verdict == Verdict::Harm
            && self.expected.verdict == Verdict::Pass
            && self.harm().any(|harm| !self.expected.accepts(harm.anomaly, harm.cause))
    }

    /// Returns the anomalies that harm records.
    pub fn harm(&self) -> impl Iterator<Item = &PermittedAnomaly> {
        self.permitted_anomalies.iter().filter(|entry| entry.anomaly.is_harm())
    }

    /// Creates a report without results. It is inconclusive, with exit code 2, so that it cannot pass if a
    /// field is never filled in.
    pub fn without_results(tool: Tool, scenario: Scenario, seed: Seed, expected: Expected) -> Report {
        Report {
            schema: <Self as crate::json::Document>::SCHEMA.to_owned(),
            tool,
            scenario,
            seed,
            kafka_releases: Vec::new(),
            plan_digest: String::new(),
            verdict: Verdict::Inconclusive,
            reasons: Vec::new(),
            effects: Vec::new(),
            changes: Vec::new(),
            other_seeds: None,
            alerts: None,
            expected,
            outcome: Outcome::Inconclusive,
            exit_code: 2,
            end_reason: EndReason::Fatal,
            reproduce: Reproduce::default(),
            fingerprint: Fingerprint::default(),
            time: TimeSpan::default(),
            defects: Vec::new(),
            faults: Vec::new(),
            unfired_faults: Vec::new(),
            operations: super::Operations::default(),
            goals: Vec::new(),
            checks: Vec::new(),
            permitted_anomalies: Vec::new(),
            panics: Vec::new(),
            failovers: Vec::new(),
            failover_summary: FailoverSummary::default(),
            availability: BTreeMap::new(),
            isr_changes: Vec::new(),
            truncations: Vec::new(),
            dropped_records: Vec::new(),
            external: super::ExternalClients::default(),
            notices: Vec::new(),
            delays: Vec::new(),
            mirroring: None,
            elections: Elections::default(),
            tiered_topics: BTreeMap::new(),
            groups: BTreeMap::new(),
            share_groups: BTreeMap::new(),
            streams: BTreeMap::new(),
            ledger: None,
            clients: Clients::default(),
            coverage: Coverage::default(),
            config: Config::default(),
            warnings: Vec::new(),
        }
    }

    /// Computes `failover_summary`. Call it after setting `failovers`, `availability` and `isr_changes`.
    pub fn summarize_failovers(&mut self) {
        self.failover_summary = FailoverSummary::of(&self.failovers, &self.availability, &self.isr_changes);
    }

    /// Returns the longest time, in microseconds, for which a consumer or a group did not read a partition.
    pub fn longest_read_outage_us(&self) -> Option<u64> {
        let of_groups = self.groups.values().map(|group| group.longest_stall_us());
        self.availability.values().map(|partition| partition.unreadable_us).chain(of_groups).max()
    }

    /// Returns the stalls of all consumer groups and share groups, each with the id of its group.
    pub fn stalls(&self) -> impl Iterator<Item = (&str, &super::Stall)> + Clone {
        let of_share_groups = self.share_groups.iter().map(|(id, group)| (id, &group.stalls));
        let all = self.groups.iter().map(|(id, group)| (id, &group.stalls)).chain(of_share_groups);
        all.flat_map(|(id, stalls)| stalls.iter().map(move |stall| (&**id, stall)))
    }

    /// Returns whether the check with this name was exercised and has held.
    pub fn has_held(&self, name: &str) -> bool {
        self.checks.iter().any(|check| check.name == name && check.result == CheckResult::Held)
    }

    /// Returns whether the acknowledged records were verified, and the run had no anomaly and dropped no record.
    pub fn is_intact(&self) -> bool {
        self.has_held("acked-writes-durable")
            && self.permitted_anomalies.is_empty()
            && self.dropped_records.is_empty()
            && self.streams.values().all(|stream| stream.records_in_open_windows == 0)
            && self.notices.iter().all(|notice| !notice.kind.is_harmful())
    }

    /// Returns the violated checks, in report order.
    pub fn violated(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().filter(|check| check.result == CheckResult::Violated)
    }

    /// Returns `<scenario>[@variant]/seed-<N>`, the key of this run in a suite and its directory under
    /// `<out>`.
    pub fn key(&self) -> String {
        self.scenario.run_key(self.seed)
    }
}

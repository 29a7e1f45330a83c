//! The report of a suite: `kafkasim.suite/1`.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Outcome, RunFailovers, Seed, SeedFailovers, Tool, Verdict};

/// Exit codes of the command line that an item is counted by rather than by its outcome.
const EXIT_NONDETERMINISM: u8 = 3;
const EXIT_INTERNAL: u8 = 70;

/// Many runs, one line each. Written also when the suite was interrupted, with `complete` false.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SuiteReport {
    /// Always `kafkasim.suite/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.suite/1")))]
    pub schema: String,
    /// The program.
    pub tool: Tool,
    /// Digest of the list of all keys that the suite was to run: shards of one suite share it.
    pub plan_digest: String,
    /// The part of the suite that this is; null for the whole.
    #[serde(default)]
    pub shard: Option<Shard>,
    /// Whether every run of the plan, or of this shard of it, is among the items.
    pub complete: bool,
    /// The items, counted.
    pub counts: SuiteCounts,
    /// What failovers cost, by scenario and variant, over its seeds. Scenarios without a failover are left out.
    #[serde(default)]
    pub failovers: Vec<SeedFailovers>,
    /// The runs, sorted by scenario, variant and seed, whatever the order in which they ended.
    pub items: Vec<SuiteItem>,
}

/// One of the parts that a suite is cut into.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Shard {
    /// Which one, from 1.
    pub index: u32,
    /// Of how many.
    pub count: u32,
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

/// Items by kind. The kinds exclude each other: they sum up to `total`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SuiteCounts {
    /// All items.
    pub total: u64,
    /// As the scenario expects, or forgiven.
    pub as_expected: u64,
    /// Not as the scenario expects.
    pub unexpected: u64,
    /// Proves nothing.
    pub inconclusive: u64,
    /// Two runs of one seed differ (exit code 3).
    pub nondeterministic: u64,
    /// Internal error (exit code 70).
    pub internal: u64,
}

/// One run of a suite.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SuiteItem {
    /// `<scenario>[@variant]/seed-<N>`, also the directory of the run under `<out>`.
    pub key: String,
    /// The scenario's name.
    pub scenario: String,
    /// The variant, if one ran.
    pub variant: Option<String>,
    /// The seed.
    pub seed: Seed,
    /// Verdict against expectation.
    pub outcome: Outcome,
    /// What happened.
    pub verdict: Verdict,
    /// Whether it is only unexpected because the configuration permits what came, and the scenario does not accept it.
    #[serde(default)]
    pub permitted: bool,
    /// The exit code that this run alone gives.
    pub exit_code: u8,
    /// Whether the outcome does not count against the suite: `seeds = "some"` asks for one seed that shows what is
    /// expected, and another seed of the scenario shows it. In a shard: another seed may show it, the merge decides.
    #[serde(default)]
    pub forgiven: bool,
    /// Whether all that is wrong is that it does not show what is expected of some seed.
    #[serde(default)]
    pub forgivable: bool,
    /// What its failovers cost.
    #[serde(default)]
    pub failovers: RunFailovers,
    /// Digest of the run's `report.json`; null when the run left none (internal error).
    pub report_digest: Option<String>,
    /// Digest of all that the answer depends on: binary, scenario file, variant, seed, options. Null outside of `kafkasim suite`,
    /// and when the machine had a say (the wall watchdog).
    #[serde(default)]
    pub input_digest: Option<String>,
    /// What is wrong; null when the exit code is 0.
    #[serde(default)]
    pub complaint: Option<Box<Complaint>>,
}

/// What a CI shows of a run that is not as expected.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Complaint {
    /// The scenario file, relative to the working directory.
    pub file: String,
    /// The line that it is about, from 1: the fault that did nothing, else what is expected, else the name.
    pub line: u64,
    /// The first word and its reason, in one line.
    pub headline: String,
    /// The first lines of the result, as the terminal shows them.
    pub text: String,
    /// Shows the run again, with nothing but the scenario file.
    pub command: String,
}

impl fmt::Display for Complaint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n\n{}", self.text, self.command)
    }
}

/// What an item counts as, worst first: the precedence of exit codes. Not written; made from exit code and outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ItemKind {
    /// Internal error.
    Internal,
    /// Two runs of one seed differ.
    Nondeterministic,
    /// Not as the scenario expects.
    Unexpected,
    /// Proves nothing.
    Inconclusive,
    /// As the scenario expects.
    AsExpected,
}

/// `<scenario>[@variant]/seed-<N>`.
pub(crate) fn key(scenario: &str, variant: Option<&str>, seed: Seed) -> String {
    format!("{}/seed-{seed}", scenario_key(scenario, variant))
}

/// `<scenario>[@variant]`.
pub fn scenario_key(scenario: &str, variant: Option<&str>) -> String {
    variant.map_or_else(|| scenario.to_owned(), |variant| format!("{scenario}@{variant}"))
}

impl SuiteItem {
    /// An item with its key made from its parts.
    pub fn new(scenario: &str, variant: Option<&str>, seed: Seed) -> SuiteItem {
        SuiteItem {
            key: key(scenario, variant, seed),
            scenario: scenario.to_owned(),
            variant: variant.map(str::to_owned),
            seed,
            outcome: Outcome::Inconclusive,
            verdict: Verdict::Inconclusive,
            permitted: false,
            exit_code: 2,
            forgiven: false,
            forgivable: false,
            failovers: RunFailovers::default(),
            report_digest: None,
            input_digest: None,
            complaint: None,
        }
    }

    /// `<scenario>[@variant]`.
    pub fn name(&self) -> String {
        scenario_key(&self.scenario, self.variant.as_deref())
    }

    /// What it counts as. An exit code of nondeterminism or of an internal error outweighs the outcome.
    pub fn kind(&self) -> ItemKind {
        match (self.exit_code, self.outcome) {
            (EXIT_INTERNAL, _) => ItemKind::Internal,
            (EXIT_NONDETERMINISM, _) => ItemKind::Nondeterministic,
            (_, Outcome::AsExpected) => ItemKind::AsExpected,
            _ if self.forgiven => ItemKind::AsExpected,
            (_, Outcome::Unexpected) => ItemKind::Unexpected,
            (_, Outcome::Inconclusive) => ItemKind::Inconclusive,
        }
    }

    /// The item of a finished run; `report_digest` is the digest of the bytes of its `report.json`.
    pub fn of(report: &super::Report, report_digest: String) -> SuiteItem {
        SuiteItem {
            outcome: report.outcome,
            verdict: report.verdict,
            permitted: report.is_permitted(),
            exit_code: report.exit_code,
            failovers: RunFailovers::from(&report.failover_summary),
            report_digest: Some(report_digest),
            ..SuiteItem::new(&report.scenario.name, report.scenario.variant.as_deref(), report.seed)
        }
    }
}

impl SuiteCounts {
    /// Counts items by kind.
    pub fn of(items: &[SuiteItem]) -> SuiteCounts {
        let mut counts = SuiteCounts { total: items.len() as u64, ..SuiteCounts::default() };
        for item in items {
            *counts.of_kind(item.kind()) += 1;
        }
        counts
    }

    fn of_kind(&mut self, kind: ItemKind) -> &mut u64 {
        match kind {
            ItemKind::Internal => &mut self.internal,
            ItemKind::Nondeterministic => &mut self.nondeterministic,
            ItemKind::Unexpected => &mut self.unexpected,
            ItemKind::Inconclusive => &mut self.inconclusive,
            ItemKind::AsExpected => &mut self.as_expected,
        }
    }
}

impl SuiteReport {
    /// A suite report from runs in any order: sorts and counts them, so that the number of workers does not show.
    pub fn assemble(
        tool: Tool,
        plan_digest: String,
        complete: bool,
        mut items: Vec<SuiteItem>,
    ) -> SuiteReport {
        items.sort_by(|a, b| (&a.scenario, &a.variant, a.seed).cmp(&(&b.scenario, &b.variant, b.seed)));
        SuiteReport {
            schema: <Self as crate::json::Document>::SCHEMA.to_owned(),
            tool,
            plan_digest,
            shard: None,
            complete,
            counts: SuiteCounts::of(&items),
            failovers: failovers(&items),
            items,
        }
    }

    /// The seeds of each scenario and variant; never none.
    pub fn scenarios(&self) -> impl Iterator<Item = &[SuiteItem]> {
        self.items.chunk_by(is_same)
    }
}

fn is_same(a: &SuiteItem, b: &SuiteItem) -> bool {
    (&a.scenario, &a.variant) == (&b.scenario, &b.variant)
}

/// Over the seeds of each scenario and variant; `items` are sorted by them.
fn failovers(items: &[SuiteItem]) -> Vec<SeedFailovers> {
    let of_one = |seeds: &[SuiteItem]| {
        let runs: Vec<RunFailovers> = seeds.iter().map(|item| item.failovers).collect();
        seeds.first().and_then(|item| SeedFailovers::of(&item.scenario, item.variant.as_deref(), &runs))
    };
    items.chunk_by(is_same).filter_map(of_one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(seed: u64, outcome: Outcome, exit_code: u8) -> SuiteItem {
        SuiteItem { outcome, exit_code, ..SuiteItem::new("a", None, Seed(seed)) }
    }

    #[test]
    fn kinds_sum_up_to_the_total() {
        let items = [
            item(1, Outcome::AsExpected, 0),
            item(2, Outcome::Unexpected, 1),
            item(3, Outcome::Inconclusive, 2),
            item(4, Outcome::AsExpected, 3),
            item(5, Outcome::Unexpected, 70),
            item(6, Outcome::AsExpected, 0),
        ];
        let counts = SuiteCounts::of(&items);
        let want = SuiteCounts {
            total: 6,
            as_expected: 2,
            unexpected: 1,
            inconclusive: 1,
            nondeterministic: 1,
            internal: 1,
        };
        assert_eq!(counts, want);
    }

    #[test]
    fn the_order_in_which_runs_end_does_not_show() {
        let mut items: Vec<_> = [10, 9, 2].map(|seed| item(seed, Outcome::AsExpected, 0)).into();
        items.push(SuiteItem::new("a", Some("fixed"), Seed(1)));
        let forward = SuiteReport::assemble(Tool::default(), String::new(), true, items.clone());
        items.reverse();
        let backward = SuiteReport::assemble(Tool::default(), String::new(), true, items);
        assert_eq!(forward, backward);
        let keys: Vec<_> = forward.items.iter().map(|item| item.key.as_str()).collect();
        assert_eq!(keys, ["a/seed-2", "a/seed-9", "a/seed-10", "a@fixed/seed-1"]);
    }
}

//! The first word with its reason, and what it is made of: what was violated, permitted, missing.

use std::collections::BTreeSet;

use super::style::{Style, Tone, counted, printable};
use super::{standstill, story};
use crate::model::{
    Anomaly, Check, CheckLevel, CheckResult, EndReason, Ordeal, Outcome, Report, Responsible, UnfiredReason,
    Verdict,
};
use crate::time::seconds;

/// What a check that held has looked for: a green word says no more than was looked at.
const LOOKED_FOR: [(&str, &str); 4] = [
    ("acked-writes-durable", "lost"),
    ("no-duplicates", "doubled"),
    ("producer-order", "reordered"),
    ("group-reads-all", "left unread"),
];

/// The verdict, which run it was, and a line for each thing that decided it.
pub(super) fn of(report: &Report, style: &Style) -> String {
    let (word, tone, reason) = first_line(report);
    let mut out = style.headline(word, tone, &reason);
    let variant = report.scenario.variant.as_ref().map(|name| format!("@{name}")).unwrap_or_default();
    let (name, end) = (printable(&format!("{}{variant}", report.scenario.name)), seconds(report.time.end_us));
    out.push_str(&format!("  {name}   seed {}   {end} simulated\n", report.seed));
    out.push_str(&violations(report, style));
    out.push_str(&permitted(report, style));
    out.push_str(&skipped(report, style));
    out.push_str(&doubts(report, style));
    out
}

/// The log of all that controllers know: brokers, topics, configs.
const METADATA: &str = "__cluster_metadata/0";

const PERMITTED: &str = "PERMITTED";
const INCONCLUSIVE: &str = "INCONCLUSIVE";

fn first_word(report: &Report) -> &'static str {
    first_line(report).0
}

/// The word, its colour, and the reason.
pub(crate) fn first_line(report: &Report) -> (&'static str, Tone, String) {
    /// From here on an exit code says that the run itself cannot be trusted.
    const NONDETERMINISM: u8 = 3;
    if report.exit_code >= NONDETERMINISM {
        let last = report.warnings.last().cloned();
        return ("FAIL", Tone::Bad, last.unwrap_or_else(|| "a bug of kafkasim itself".to_owned()));
    }
    let permitted = || format!("{}, and {}", counts(report), permission(report));
    if report.is_permitted() {
        return (PERMITTED, Tone::Doubt, permitted());
    }
    match (report.verdict, report.outcome) {
        (Verdict::Inconclusive, _) | (_, Outcome::Inconclusive) => {
            let first = report.reasons.first().cloned();
            (INCONCLUSIVE, Tone::Doubt, first.unwrap_or_else(|| "the run proves nothing".to_owned()))
        }
        (Verdict::Violation, Outcome::Unexpected) => ("FAIL", Tone::Bad, violated(report)),
        // The last reason says what was expected instead.
        (verdict, Outcome::Unexpected) => {
            let last = report.reasons.last().cloned();
            let otherwise = || format!("{} was expected, {verdict} came", report.expected.verdict);
            ("FAIL", Tone::Bad, last.unwrap_or_else(otherwise))
        }
        (Verdict::Pass, Outcome::AsExpected) => ("PASS", Tone::Good, passed(report)),
        (Verdict::Violation, Outcome::AsExpected) => {
            ("PASS", Tone::Good, format!("as expected, {}", violated(report)))
        }
        (Verdict::PermittedLoss, Outcome::AsExpected) => {
            ("PASS", Tone::Good, format!("as expected, {}", permitted()))
        }
    }
}

/// The most telling violation in a sentence.
fn violated(report: &Report) -> String {
    let panic = report.panics.first().map(|panic| format!("{} panicked: {}", panic.node, panic.message));
    let check = story::in_order(report).into_iter().next();
    panic.or_else(|| check.map(sentence)).unwrap_or_else(|| "a check is violated".to_owned())
}

pub(crate) fn sentence(check: &Check) -> String {
    check
        .summary
        .clone()
        .unwrap_or_else(|| format!("{} is violated {}", check.name, counted(check.count, "time")))
}

/// What did not happen, and which setting would have allowed it.
fn passed(report: &Report) -> String {
    if !report.permitted_losses.is_empty() {
        return format!("{}, which the scenario accepts", counts(report));
    }
    let has_held = |name: &str| {
        report.checks.iter().any(|check| check.name == name && check.result == CheckResult::Held)
    };
    // A member that dies before its commit leaves its records to the next one: applications see them twice.
    let again: u64 = report.groups.values().map(|group| group.duplicates).sum();
    let is_so = |name: &str, word: &str| has_held(name) && (again == 0 || word != "doubled");
    let words: Vec<&str> =
        LOOKED_FOR.iter().filter(|(name, word)| is_so(name, word)).map(|(_, word)| *word).collect();
    let nothing = match words.split_last() {
        None => "every check that applies held".to_owned(),
        Some((last, [])) => format!("nothing was {last} in this run"),
        Some((last, others)) => format!("nothing was {} or {last} in this run", others.join(", ")),
    };
    let standstill = standstill::long(report).map(|long| format!(", but {long}")).unwrap_or_default();
    if again > 0 {
        let were = if again == 1 { "was" } else { "were" };
        return format!("{nothing}{standstill}, and {} {were} read again", counted(again, "record"));
    }
    let common = [
        Ordeal::BrokerCrash,
        Ordeal::SeveralCrashes,
        Ordeal::PowerLossOfOne,
        Ordeal::LostDisk,
        Ordeal::Retry,
    ];
    let is_open = |ordeal: &Ordeal| {
        let mut broken =
            report.promises.iter().filter(|promise| promise.ordeal == *ordeal && !promise.is_kept);
        broken
            .find(|promise| !promise.subject.starts_with("group ") && promise.subject != "cluster")?
            .because
            .clone()
    };
    match common.iter().find_map(is_open) {
        Some(because) => format!("{nothing} (no promise with {because}){standstill}"),
        None => format!("{nothing}{standstill}"),
    }
}

/// Without metadata there is no topic any more, and nothing of what was written can be read.
fn without_metadata(report: &Report, anomaly: Anomaly) -> String {
    match (anomaly, report.clients.acked) {
        (Anomaly::Failed, _) => "no controller was ever elected".to_owned(),
        (_, 0) => "the cluster has lost its metadata".to_owned(),
        (_, 1) => "1 acknowledged record was lost with the cluster's metadata".to_owned(),
        (_, acked) => format!("{acked} acknowledged records were lost with the cluster's metadata"),
    }
}

/// What an operator or an application asked for is no matter of settings.
fn permission(report: &Report) -> &'static str {
    match report.permitted_losses.iter().any(|loss| loss.prevented_by.is_some()) {
        true => "the configuration allows it",
        false => "no setting prevents it",
    }
}

/// `61 records were lost, 3 written twice`.
fn counts(report: &Report) -> String {
    if let Some(loss) = report.permitted_losses.iter().find(|loss| loss.partition == METADATA) {
        return format!("{} ({})", without_metadata(report, loss.anomaly), loss.reason);
    }
    let of = |anomaly: &Anomaly| {
        let losses = || report.permitted_losses.iter().filter(|loss| loss.anomaly == *anomaly);
        let kinds = [RECORD, COMMITTED_OFFSET, OWN_RECORD].into_iter().filter_map(|kind| {
            let (mut count, mut has_place) = (0, false);
            for loss in losses().filter(|loss| kind_of(&loss.partition) == kind) {
                count += loss.count;
                has_place |= has_order(&loss.partition);
            }
            (count > 0).then(|| (count, kind, in_words(*anomaly, has_place)))
        });
        let mut kinds: Vec<_> = kinds.collect();
        // What Kafka keeps for itself matters by what comes of it.
        if kinds.len() > 1 {
            kinds.retain(|(_, kind, _)| *kind != OWN_RECORD);
        }
        kinds
    };
    let mut parts = Vec::new();
    for (count, kind, word) in Anomaly::ALL.iter().flat_map(of) {
        parts.push(match (parts.is_empty(), kind) {
            (true, _) if count == 1 => format!("1 {kind} was {word}"),
            (true, _) => format!("{count} {kind}s were {word}"),
            (false, RECORD) => format!("{count} {word}"),
            (false, _) => format!("{} {word}", counted(count, kind)),
        });
    }
    parts.join(", ")
}

const RECORD: &str = "record";
const COMMITTED_OFFSET: &str = "committed offset";
const OWN_RECORD: &str = "internal record";

/// What is lost at this place.
fn kind_of(place: &str) -> &'static str {
    match place {
        group if group.starts_with("group ") => COMMITTED_OFFSET,
        internal if internal.starts_with("__") => OWN_RECORD,
        _ => RECORD,
    }
}

/// Whether a loss at this place is one of records of applications, not of what Kafka keeps for itself.
pub fn is_about_records(place: &str) -> bool {
    kind_of(place) == RECORD
}

/// Only within a partition there is an order. A topic alone is named when its keys have moved to others.
fn has_order(place: &str) -> bool {
    place.contains('/')
}

pub(super) fn in_words(anomaly: Anomaly, has_order: bool) -> &'static str {
    match anomaly {
        Anomaly::Lost => "lost",
        Anomaly::Doubled => "written twice",
        Anomaly::Reordered if !has_order => "parted from earlier ones of their key",
        Anomaly::Reordered => "out of order",
        Anomaly::Unread => "never read",
        Anomaly::Aborted => "read although aborted",
        Anomaly::Damaged => "damaged on a disk",
        Anomaly::Failed => "refused or given up",
    }
}

/// Violated checks with their stories, and panics. The first line has told the first of them.
fn violations(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    let is_told = |sentence: &str| first_line(report).2.ends_with(sentence);
    for (check, story) in story::of(report, style) {
        let note = if check.level == CheckLevel::Error { "" } else { " (decides nothing here)" };
        let sentence = sentence(check);
        let sentence = if is_told(&sentence) { String::new() } else { format!("   {sentence}") };
        out.push_str(&style.wrapped("  x ", Tone::Bad, &format!("{}{note}{sentence}", check.name)));
        out.push_str(&story);
    }
    for panic in &report.panics {
        let place = panic.location.as_ref().map(|place| format!(" at {place}")).unwrap_or_default();
        let text = format!("{} panicked{place}: {}", panic.node, panic.message);
        out.push_str(&style.wrapped("  x ", Tone::Bad, &text));
    }
    out
}

/// Records with the same fate for the same reason.
pub(crate) struct Sum<'a> {
    anomaly: Anomaly,
    kind: &'static str,
    reason: &'a str,
    remedy: Option<&'a str>,
    count: u64,
    pub partitions: BTreeSet<&'a str>,
    /// What led to it.
    pub causes: Vec<&'a Responsible>,
}

impl Sum<'_> {
    /// `100 records lost in orders/0: acks=1; acks=all prevents it`.
    pub fn text(&self, report: &Report) -> String {
        let has_order = self.partitions.iter().any(|place| has_order(place));
        let place = match self.partitions.len() {
            1 => self.partitions.iter().copied().collect(),
            many => format!("{many} partitions"),
        };
        let remedy = self.remedy.map(|remedy| format!("; {remedy} prevents it")).unwrap_or_default();
        let what = match self.count {
            0 => without_metadata(report, self.anomaly),
            count => {
                format!("{} {} in {place}", counted(count, self.kind), in_words(self.anomaly, has_order))
            }
        };
        format!("{what}: {}{remedy}", self.reason)
    }
}

/// A line for each anomaly and setting, added up over partitions, and how to accept them.
fn permitted(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    for sum in sums(report) {
        out.push_str(&style.wrapped("  ~ ", Tone::Doubt, &sum.text(report)));
    }
    if first_word(report) == PERMITTED {
        let found: BTreeSet<Anomaly> = report.permitted_losses.iter().map(|loss| loss.anomaly).collect();
        let words: Vec<String> = found.iter().map(|anomaly| format!("\"{anomaly}\"")).collect();
        out.push_str(&format!("    to accept it: [expect] accept = [{}]\n", words.join(", ")));
    }
    out
}

/// The worst first, and of equal ones the most.
pub(crate) fn sums(report: &Report) -> Vec<Sum<'_>> {
    let mut sums: Vec<Sum<'_>> = Vec::new();
    for loss in &report.permitted_losses {
        let (reason, remedy) = (loss.reason.as_str(), loss.prevented_by.as_deref());
        let kind = kind_of(&loss.partition);
        let same = sums.iter().position(|sum| {
            (sum.anomaly, sum.kind, sum.reason, sum.remedy) == (loss.anomaly, kind, reason, remedy)
        });
        let at = same.unwrap_or_else(|| {
            sums.push(Sum {
                anomaly: loss.anomaly,
                kind,
                reason,
                remedy,
                count: 0,
                partitions: BTreeSet::new(),
                causes: Vec::new(),
            });
            sums.len() - 1
        });
        sums[at].count += loss.count;
        sums[at].partitions.insert(&loss.partition);
        sums[at].causes.extend(&loss.responsible);
    }
    sums.sort_by_key(|sum| (sum.anomaly, std::cmp::Reverse(sum.count)));
    sums
}

/// A line for each reason for which a deciding check left comparisons out, unless the run has failed anyway.
fn skipped(report: &Report, style: &Style) -> String {
    let checks = report
        .checks
        .iter()
        .filter(|check| check.level == CheckLevel::Error && report.verdict != Verdict::Violation);
    let lines = checks.flat_map(|check| {
        check
            .skipped
            .iter()
            .map(|one| format!("{} skipped {}: {}", check.name, counted(one.count, "comparison"), one.reason))
    });
    lines.map(|line| style.wrapped("  - ", Tone::Faint, &line)).collect()
}

/// What else keeps the run from proving something, and what helps.
fn doubts(report: &Report, style: &Style) -> String {
    let doubts: Vec<String> = match first_word(report) {
        INCONCLUSIVE => report.reasons.iter().skip(1).cloned().collect(),
        PERMITTED => report.gaps(),
        _ => return String::new(),
    };
    let mut out = String::new();
    for doubt in doubts {
        out.push_str(&style.wrapped("  ? ", Tone::Doubt, &doubt));
    }
    let unfired = report.unfired_faults.iter().filter(|_| !report.expected.accepts_unfired);
    let unfired = unfired.map(|fault| match fault.reason {
        UnfiredReason::ConditionUnmet => "change the trigger of a fault, or give it more time",
        UnfiredReason::NoTarget => "aim a fault at a node that exists then",
        UnfiredReason::NoEffect => "let a fault strike while there is something to break",
        UnfiredReason::Refused => {
            "ask for something else or at another time, or expect the refusal with `refused`"
        }
        UnfiredReason::Unfinished => "ask an operator earlier, or heal what he waits for",
    });
    let missed = report.reach.iter().filter(|goal| !goal.ok);
    let missed = missed.map(|_| "run longer, or ask for less in [expect]");
    let cut_short = match report.end_reason {
        EndReason::Settled | EndReason::Panic | EndReason::Asked => None,
        EndReason::TimeLimit => Some("raise time_limit, or see what never ended"),
        EndReason::EventBudget => Some("look for a livelock, or shorten the run"),
        EndReason::WallWatchdog => Some("try again on an idle machine"),
        EndReason::Fatal => Some("see the warnings"),
    };
    let mut remedies: Vec<&str> = Vec::new();
    for remedy in unfired.chain(missed).chain(cut_short) {
        if !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    if !remedies.is_empty() {
        out.push_str(&style.wrapped("    what helps: ", Tone::Plain, &remedies.join("; ")));
    }
    out
}

//! Renders the verdict of a run and the findings behind it: violations, permitted anomalies and gaps.

use std::collections::BTreeSet;

use super::style::{Style, Tone, counted, printable};
use super::{application, guarantees, operations, outage, witness};
use crate::model::{
    Advice, Anomaly, CauseKind, Check, CheckLevel, CheckResult, EndReason, FailureMode, MIGRATION, Outcome,
    PermittedAnomaly, Report, ResponsibleEvent, UnfiredFault, UnfiredReason, Verdict, ZNODES,
};
use crate::time::seconds;

/// The anomaly that each check rules out. A `PASS` line mentions only those whose check held.
const RULED_OUT: [(&str, &str); 4] = [
    ("acked-writes-durable", "lost"),
    ("no-duplicates", "duplicated"),
    ("producer-order", "reordered"),
    ("group-reads-all", "left unconsumed"),
];

/// Renders the verdict line, the scenario and seed, and a line for each finding that decided the verdict.
pub(super) fn section(report: &Report, style: &Style) -> String {
    let (word, tone, reason) = first_line(report);
    let mut out = style.headline(word, tone, &reason);
    let variant = report.scenario.variant.as_ref().map(|name| format!("@{name}")).unwrap_or_default();
    let (name, end) = (printable(&format!("{}{variant}", report.scenario.name)), seconds(report.time.end_us));
    out.push_str(&format!("  {name}   seed {}   {end} simulated\n", report.seed));
    if report.time.skipped_us > 0 {
        let skipped = seconds(report.time.skipped_us);
        out.push_str(&format!("  {skipped} of steady state skipped (skip_steady_state)\n"));
    }
    out.push_str(&violations(report, style));
    out.push_str(&operations::section(report, style));
    out.push_str(&permitted(report, style));
    out.push_str(&skipped(report, style));
    out.push_str(&inconclusive_reasons(report, style));
    out
}

/// The partition of the KRaft metadata log.
const METADATA: &str = "__cluster_metadata/0";

/// Describes the anomaly at a location that is neither a partition nor a group.
pub fn control_plane_failure(location: &str) -> Option<&'static str> {
    match location {
        ZNODES => Some("ZooKeeper lost committed metadata"),
        MIGRATION => Some("the migration to KRaft broke down"),
        _ => None,
    }
}

pub(super) const EXPECTED_LOSS: &str = "EXPECTED LOSS";
pub(super) const EXPECTED_ANOMALY: &str = "EXPECTED ANOMALY";
pub(super) const EXPECTED_VIOLATION: &str = "EXPECTED VIOLATION";
const PERMITTED: &str = "PERMITTED";
const INCONCLUSIVE: &str = "INCONCLUSIVE";

/// Returns the first word of a report, such as `PASS`, and the reason that follows it.
pub fn verdict_line(report: &Report) -> (&'static str, String) {
    let (word, _, reason) = first_line(report);
    (word, reason)
}

fn verdict_label(report: &Report) -> &'static str {
    first_line(report).0
}

/// Returns the verdict label (such as `PASS`), its colour and its reason.
///
/// A run that loses records or violates a check as its scenario expects begins with `EXPECTED`, not with
/// `PASS`.
pub(crate) fn first_line(report: &Report) -> (&'static str, Tone, String) {
    let (word, tone, reason) = verdict_and_reason(report);
    let is_decided_otherwise =
        matches!(report.verdict, Verdict::Violation | Verdict::Inconclusive) || word == "FAIL";
    let stuck = report.operations.stuck.iter().map(|one| one.description.clone());
    if is_decided_otherwise {
        let stuck = stuck.filter(|_| word == INCONCLUSIVE);
        return (word, tone, Vec::from_iter([reason].into_iter().chain(stuck)).join("; "));
    }
    let others = [operations::headline(report), Some(reason.clone()), operations::recreation(report)];
    let parts: Vec<String> = stuck.chain(others.into_iter().flatten()).collect();
    if parts.len() == 1 {
        return (word, tone, reason);
    }
    (if word == "PASS" { "WARNING" } else { word }, Tone::Warning, parts.join("; "))
}

fn verdict_and_reason(report: &Report) -> (&'static str, Tone, String) {
    /// The lowest exit code that means that the run itself is unreliable.
    const NONDETERMINISM: u8 = 3;
    if report.exit_code >= NONDETERMINISM {
        let last = report.warnings.last().cloned();
        return ("FAIL", Tone::Bad, last.unwrap_or_else(|| "internal error in kafkasim".to_owned()));
    }
    let permitted = || format!("{}, and {}", counts(report), permission(report));
    if report.is_permitted() {
        return (
            PERMITTED,
            Tone::Warning,
            [vec![permitted()], application::other_effects(report)].concat().join("; "),
        );
    }
    let has = |anomaly| report.permitted_anomalies.iter().any(|loss| loss.anomaly == anomaly);
    let has_loss = has(Anomaly::Lost);
    match (report.verdict, report.outcome) {
        (Verdict::Inconclusive, _) | (_, Outcome::Inconclusive) => {
            let refused = report.groups.iter().find_map(|(name, group)| application::refused(name, group));
            let first = report.reasons.first().map(|first| {
                [vec![first.clone()], Vec::from_iter(refused), application::lasting_harm(report)]
                    .concat()
                    .join("; ")
            });
            (
                INCONCLUSIVE,
                Tone::Warning,
                first.unwrap_or_else(|| "the run did not test what the scenario requires".to_owned()),
            )
        }
        (Verdict::Violation, Outcome::Unexpected) => ("FAIL", Tone::Bad, violated(report)),
        // The last reason states what was expected instead.
        (verdict, Outcome::Unexpected) => {
            let last = report.reasons.last().cloned();
            let otherwise = || format!("expected verdict {}, got {verdict}", report.expected.verdict);
            ("FAIL", Tone::Bad, last.unwrap_or_else(otherwise))
        }
        (Verdict::Pass, Outcome::AsExpected) if has_loss => (EXPECTED_LOSS, Tone::Warning, passed(report)),
        (Verdict::Pass, Outcome::AsExpected)
            if has(Anomaly::Unavailable) || !application::lasting_harm(report).is_empty() =>
        {
            ("WARNING", Tone::Warning, passed(report))
        }
        (Verdict::Pass, Outcome::AsExpected) => ("PASS", Tone::Good, passed(report)),
        (Verdict::Violation, Outcome::AsExpected) => (EXPECTED_VIOLATION, Tone::Warning, violated(report)),
        (Verdict::PermittedLoss, Outcome::AsExpected) => {
            (if has_loss { EXPECTED_LOSS } else { EXPECTED_ANOMALY }, Tone::Warning, permitted())
        }
    }
}

/// Describes the first panic, or else the most important violation.
fn violated(report: &Report) -> String {
    let panic = report.panics.first().map(|panic| format!("{} panicked: {}", panic.node, panic.message));
    let check = witness::violated_by_importance(report).into_iter().next();
    panic.or_else(|| check.map(check_summary)).unwrap_or_else(|| "a check is violated".to_owned())
}

pub(crate) fn check_summary(check: &Check) -> String {
    check
        .summary
        .clone()
        .unwrap_or_else(|| format!("{} is violated {}", check.name, counted(check.count, "time")))
}

/// Returns the reason for a pass: the accepted anomalies and other lasting harm, or else the anomalies that
/// were ruled out. Long outages and delays follow.
fn passed(report: &Report) -> String {
    let mut harm = application::lasting_harm(report);
    let outages = outage::named(report).into_iter().map(|outage| outage.text);
    let mut delays: Vec<String> = outages.filter(|text| !harm.contains(text)).collect();
    delays.extend(report.groups.iter().find_map(|(name, group)| application::fell_behind(name, group)));
    delays.extend(report.groups.iter().find_map(|(name, group)| application::refused(name, group)));
    delays.extend(application::open_windows(report));
    delays.extend(super::delays::notable(report));
    delays.extend(application::notices(report, false));
    if !report.permitted_anomalies.is_empty() {
        harm.insert(0, format!("{}, which the scenario accepts", counts(report)));
    }
    if !harm.is_empty() {
        return [harm, delays].concat().join("; ");
    }
    let separator = if delays.len() > 2 { "; " } else { " and " };
    let delays = if delays.is_empty() { String::new() } else { format!(", but {}", delays.join(separator)) };
    // If a member fails before it commits, the next owner of its partitions consumes those records again.
    let again = [application::redeliveries(report), super::mirroring::redeliveries(report)];
    let again = again.into_iter().flatten().reduce(|first, second| format!("{first}, and {second}"));
    let nothing = ruled_out(report, again.is_some());
    match again {
        None => format!("{nothing}{}{delays}", topic_at_risk(report).unwrap_or_default()),
        Some(again) => format!("{nothing}{delays}, and {again}"),
    }
}

/// Lists the anomalies that the checks ruled out and that no measurement contradicts.
fn ruled_out(report: &Report, has_redeliveries: bool) -> String {
    let is_ruled_out = |name: &str, word: &str| {
        let is_contradicted = match word {
            "duplicated" => has_redeliveries,
            "lost" => application::open_windows(report).is_some(),
            "left unconsumed" => report
                .checks
                .iter()
                .any(|check| check.name == "failover-reads-all" && !check.skipped.is_empty()),
            _ => false,
        };
        !is_contradicted
            && report.checks.iter().any(|check| check.name == name && check.result == CheckResult::Held)
    };
    let words: Vec<&str> =
        RULED_OUT.iter().filter(|(name, word)| is_ruled_out(name, word)).map(|(_, word)| *word).collect();
    match words.split_last() {
        None => "all applicable checks held".to_owned(),
        Some((last, [])) => format!("nothing was {last} in this run"),
        Some((last, others)) => format!("nothing was {} or {last} in this run", others.join(", ")),
    }
}

/// Describes, in parentheses, a setting that puts a topic at risk in a common failure.
fn topic_at_risk(report: &Report) -> Option<String> {
    let common = [
        FailureMode::BrokerCrash,
        FailureMode::MultipleBrokerCrashes,
        FailureMode::BrokerPowerLoss,
        FailureMode::DiskLoss,
        FailureMode::ProducerRetry,
    ];
    let is_open = |failure_mode: &FailureMode| {
        let mut broken = report
            .guarantees
            .iter()
            .filter(|guarantee| guarantee.failure_mode == *failure_mode && !guarantee.holds);
        let guarantee = broken.find(|guarantee| guarantees::is_about_topic(guarantee))?;
        Some((guarantees::subject(guarantee), guarantee.reason.as_ref()?))
    };
    common.iter().find_map(is_open).map(|(topic, reason)| format!(" ({topic} is at risk with {reason})"))
}

/// Describes a failure of the metadata log. Losing it loses every topic, and so every acknowledged record.
fn metadata_failure(report: &Report, anomaly: Anomaly) -> String {
    match (anomaly, report.clients.acked) {
        (Anomaly::Failed, _) => "no controller was ever elected".to_owned(),
        (_, 0) => "the cluster has lost its metadata".to_owned(),
        (_, 1) => "1 acknowledged record was lost with the cluster's metadata".to_owned(),
        (_, acked) => format!("{acked} acknowledged records were lost with the cluster's metadata"),
    }
}

/// Says whether a setting could have prevented the anomalies. None prevents what an operator requested.
fn permission(report: &Report) -> &'static str {
    match report.permitted_anomalies.iter().all(|loss| loss.advice.is_unavoidable) {
        true => "no setting prevents it",
        false => "the configuration allows it",
    }
}

/// Summarises the permitted anomalies: `61 records were lost, 3 duplicated`.
pub(super) fn counts(report: &Report) -> String {
    let mut losses = report.permitted_anomalies.iter();
    if let Some((failure, loss)) =
        losses.find_map(|loss| control_plane_failure(&loss.partition).zip(Some(loss)))
    {
        return format!("{failure} ({})", loss.reason);
    }
    if let Some(loss) = report.permitted_anomalies.iter().find(|loss| loss.partition == METADATA) {
        return format!("{} ({})", metadata_failure(report, loss.anomaly), loss.reason);
    }
    let of = |anomaly: &Anomaly| {
        let losses = || report.permitted_anomalies.iter().filter(|loss| loss.anomaly == *anomaly);
        let kinds = [RECORD, COMMITTED_OFFSET, INTERNAL_RECORD].into_iter().filter_map(|kind| {
            let own = || losses().filter(|loss| noun_of(loss) == kind);
            let word = match anomaly {
                Anomaly::Lost if own().all(|loss| loss.cause == Some(CauseKind::Retention)) => {
                    "deleted unread by retention"
                }
                Anomaly::Lost if own().all(|loss| loss.is_aborted) => "lost with an aborted transaction",
                _ => describe_anomaly(*anomaly, own().any(|loss| is_partition(&loss.partition))),
            };
            let count: u64 = own().map(|loss| loss.count).sum();
            (count > 0).then_some((count, kind, word))
        });
        let mut kinds: Vec<_> = kinds.collect();
        // Mention internal records only if no application records or committed offsets are affected.
        if kinds.len() > 1 {
            kinds.retain(|(_, kind, _)| *kind != INTERNAL_RECORD);
        }
        kinds
    };
    let mut parts = Vec::new();
    for (count, kind, word) in Anomaly::ALL.iter().filter(|one| **one != Anomaly::Unavailable).flat_map(of) {
        parts.push(match (parts.is_empty(), kind) {
            (true, _) if count == 1 => format!("1 {kind} was {word}"),
            (true, _) => format!("{count} {kind}s were {word}"),
            (false, RECORD) => format!("{count} {word}"),
            (false, _) => format!("{} {word}", counted(count, kind)),
        });
    }
    parts.splice(0..0, operations::unavailable_total(report));
    parts.join(", ")
}

const RECORD: &str = "record";
const COMMITTED_OFFSET: &str = "committed offset";
const INTERNAL_RECORD: &str = "internal record";

/// Returns whether a topic or partition is internal to Kafka, like `__consumer_offsets`.
pub(super) fn is_internal(name: &str) -> bool {
    name.starts_with("__")
}

/// Returns the noun for what is stored at `location`, which is a partition, a topic or a group.
fn record_noun(location: &str) -> &'static str {
    match location {
        group if group.starts_with("group ") => COMMITTED_OFFSET,
        partition if is_internal(partition) || control_plane_failure(partition).is_some() => INTERNAL_RECORD,
        _ => RECORD,
    }
}

/// Returns the noun for what an anomaly counts.
fn noun_of(loss: &PermittedAnomaly) -> &'static str {
    if loss.is_written_by_mirror { INTERNAL_RECORD } else { record_noun(&loss.partition) }
}

/// Returns whether an anomaly counts application records, as opposed to committed offsets or internal records.
pub fn counts_records(loss: &PermittedAnomaly) -> bool {
    noun_of(loss) == RECORD
}

/// Returns whether `location` holds application records, as opposed to committed offsets or internal records.
pub fn is_about_records(location: &str) -> bool {
    record_noun(location) == RECORD
}

/// Returns whether `location` is a partition. A reordering names a whole topic when keys moved between its
/// partitions.
fn is_partition(location: &str) -> bool {
    location.contains('/')
}

pub(super) fn describe_anomaly(anomaly: Anomaly, is_partition: bool) -> &'static str {
    match anomaly {
        Anomaly::Lost => "lost",
        Anomaly::Duplicated => "duplicated",
        Anomaly::Reordered if !is_partition => {
            "sent to a different partition than earlier records of their key"
        }
        Anomaly::Reordered => "reordered",
        Anomaly::Unread => "never consumed",
        Anomaly::Aborted => "read from aborted transactions",
        Anomaly::Damaged => "corrupted on disk",
        Anomaly::Unreplicated => "not copied to a throttled replica",
        Anomaly::Failed => "rejected or expired",
        Anomaly::Unavailable => "unavailable",
    }
}

/// Renders the violated checks with their witnesses, and the panics. A summary that is in the verdict line is
/// not repeated.
fn violations(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    let is_shown = |sentence: &str| first_line(report).2.ends_with(sentence);
    for (check, steps) in witness::render_all(report, style) {
        let note = if check.level == CheckLevel::Error { "" } else { " (does not affect the verdict)" };
        let sentence = check_summary(check);
        let sentence = if is_shown(&sentence) { String::new() } else { format!("   {sentence}") };
        out.push_str(&style.wrapped("  x ", Tone::Bad, &format!("{}{note}{sentence}", check.name)));
        out.push_str(&steps);
    }
    for panic in &report.panics {
        let location = panic.location.as_ref().map(|location| format!(" at {location}")).unwrap_or_default();
        let text = format!("{} panicked{location}: {}", panic.node, panic.message);
        out.push_str(&style.wrapped("  x ", Tone::Bad, &text));
    }
    out
}

/// The permitted anomalies of the same kind, reason and remedy, added up over partitions.
pub(crate) struct AnomalyTotal<'a> {
    anomaly: Anomaly,
    kind: &'static str,
    reason: &'a str,
    advice: &'a Advice,
    count: u64,
    pub partitions: BTreeSet<&'a str>,
    /// The faults and events responsible.
    pub causes: Vec<&'a ResponsibleEvent>,
    /// The first of the anomalies that are added up here. The timeline shows the events of this anomaly.
    pub first: &'a PermittedAnomaly,
}

impl AnomalyTotal<'_> {
    /// Describes the total: `100 records lost in orders/0: acks=1; acks=all prevents it`.
    pub fn text(&self, report: &Report) -> String {
        let is_partition = self.partitions.iter().any(|location| is_partition(location));
        let location = match self.partitions.len() {
            1 => self.partitions.iter().copied().collect(),
            many if self.first.is_written_by_mirror => format!("{many} partitions that MirrorMaker writes"),
            many if self.kind == INTERNAL_RECORD => format!("{many} internal partitions"),
            many => format!("{many} partitions"),
        };
        let description = match self.count {
            _ if self.anomaly == Anomaly::Unavailable => operations::stay_unavailable(
                &Vec::from_iter(self.partitions.iter().copied()),
                self.partitions.len(),
            ),
            _ if let Some(failure) = control_plane_failure(&self.first.partition) => failure.to_owned(),
            0 => metadata_failure(report, self.anomaly),
            count => {
                format!(
                    "{} {} in {location}",
                    counted(count, self.kind),
                    describe_anomaly(self.anomaly, is_partition)
                )
            }
        };
        format!("{description}{}: {}", self.skipped_offsets(report), self.explanation())
    }

    /// Returns the reason with the advice: `acks=1; acks=all prevents it`.
    pub fn explanation(&self) -> String {
        format!("{}{}", self.reason, self.advice.clause())
    }

    /// Lists the offsets that an operator made a group skip: ` (orders/0 offsets 3..9)`.
    fn skipped_offsets(&self, report: &Report) -> String {
        if (self.anomaly, self.first.cause) != (Anomaly::Unread, Some(CauseKind::OffsetsReset)) {
            return String::new();
        }
        let own = report
            .permitted_anomalies
            .iter()
            .filter(|one| (one.anomaly, &*one.reason) == (self.anomaly, self.reason));
        let ranges: Vec<String> = own
            .map(|one| format!("{} offsets {}..{}", one.partition, one.offsets[0], one.offsets[1]))
            .collect();
        format!(" ({})", operations::list(&Vec::from_iter(ranges.iter().map(String::as_str))))
    }
}

/// Renders a line for each anomaly and reason, and how to accept the anomalies in the scenario.
fn permitted(report: &Report, style: &Style) -> String {
    let mut out = String::new();
    for sum in anomaly_totals(report) {
        out.push_str(&style.wrapped("  ~ ", Tone::Warning, &sum.text(report)));
    }
    if verdict_label(report) == PERMITTED {
        if report.permitted_anomalies.iter().any(|loss| loss.advice == Advice::default()) {
            out.push_str("    to search for a setting that prevents it: kafkasim explain\n");
        }
        let found: BTreeSet<Anomaly> = report.permitted_anomalies.iter().map(|loss| loss.anomaly).collect();
        let words: Vec<String> = found.iter().map(|anomaly| format!("\"{anomaly}\"")).collect();
        out.push_str(&format!("    to accept it: [expect] accept = [{}]\n", words.join(", ")));
    }
    out
}

/// Adds up the permitted anomalies over partitions, sorted by severity and then by descending count.
pub(crate) fn anomaly_totals(report: &Report) -> Vec<AnomalyTotal<'_>> {
    let mut sums: Vec<AnomalyTotal<'_>> = Vec::new();
    for loss in &report.permitted_anomalies {
        let (reason, advice) = (loss.reason.as_str(), &loss.advice);
        let kind = noun_of(loss);
        let same = sums.iter().position(|sum| {
            (sum.anomaly, sum.kind, sum.reason, sum.advice) == (loss.anomaly, kind, reason, advice)
                && sum.first.is_written_by_mirror == loss.is_written_by_mirror
        });
        let at = same.unwrap_or_else(|| {
            sums.push(AnomalyTotal {
                anomaly: loss.anomaly,
                kind,
                reason,
                advice,
                count: 0,
                partitions: BTreeSet::new(),
                causes: Vec::new(),
                first: loss,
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

/// Renders a line for each reason why an `error` check skipped comparisons, unless the verdict is a
/// violation.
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

/// Returns what makes a fault take effect.
fn unfired_remedy(fault: &UnfiredFault) -> &'static str {
    match (fault.reason, fault.kind.as_str()) {
        (UnfiredReason::ConditionUnmet, _) => "change the fault's trigger, or run longer",
        (UnfiredReason::NoTarget, _) => "target a node that exists when the fault fires",
        (UnfiredReason::NoEffect, "migrate") => {
            "name a phase that the migration has not reached; only \"zookeeper\" goes back"
        }
        (UnfiredReason::NoEffect, "restore_zookeeper") => "add a backup_zookeeper before it",
        (UnfiredReason::NoEffect, _) => "inject the fault while there is traffic or data for it to affect",
        (UnfiredReason::Rejected, "migrate") => "roll back before the finalization begins",
        (UnfiredReason::Rejected, _) => {
            "change the admin request or its time, or expect its error with `refused`"
        }
        (UnfiredReason::Unfinished, "migrate") => {
            "heal the fault that blocks the migration, or reassign the replicas of a broker that never returns"
        }
        (UnfiredReason::Unfinished, _) => {
            "start the admin operation earlier, or heal the fault that blocks it"
        }
    }
}

/// Renders the remaining reasons why the run is inconclusive or incomplete, and how to fix them.
fn inconclusive_reasons(report: &Report, style: &Style) -> String {
    let gaps: Vec<String> = match verdict_label(report) {
        INCONCLUSIVE => report.reasons.iter().skip(1).cloned().collect(),
        PERMITTED => report.inconclusive_reasons(),
        _ => return String::new(),
    };
    let mut out = String::new();
    for gap in gaps {
        out.push_str(&style.wrapped("  ? ", Tone::Warning, &gap));
    }
    let unfired = report.unfired_faults.iter().filter(|_| !report.expected.accepts_unfired);
    let unfired = unfired.map(unfired_remedy);
    let missed = report.goals.iter().filter(|goal| !goal.reached);
    let missed = missed.map(|_| "run longer, or lower the goals in [expect]");
    let cut_short = match report.end_reason {
        EndReason::Settled | EndReason::Panic | EndReason::StopRequested | EndReason::Fatal => None,
        EndReason::TimeLimit => Some("raise time_limit, or find out what keeps the cluster from settling"),
        EndReason::EventBudget => Some("raise event_budget, shorten the run, or look for a livelock"),
        EndReason::MemoryBudget => {
            Some("lower the rates, shorten the run, use fewer workers (-j), or raise KAFKASIM_MEMORY_MB")
        }
        EndReason::WallWatchdog => Some("try again on an idle machine"),
    };
    let cut = report.operations.cut_short.first().filter(|_| !report.expected.accepts_unfired);
    let cut = cut.map(|_| match report.operations.never_ready.is_empty() {
        true => "give the run a longer [[phase]], or set [expect] unfired = \"accepted\"",
        false => {
            "remove what keeps it from becoming ready; if the stuck rollout is the expected result, set [expect] \
             unfired = \"accepted\""
        }
    });
    let mut remedies: Vec<&str> = Vec::new();
    for remedy in unfired.chain(cut).chain(missed).chain(cut_short) {
        if !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    if !remedies.is_empty() {
        out.push_str(&style.wrapped("    to fix it: ", Tone::Plain, &remedies.join("; ")));
    }
    out
}

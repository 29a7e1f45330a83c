//! Derives the effects of a run from the measurements in its report, and ranks them.
//!
//! `sources.rs` converts each kind of measurement, and `periods.rs` finds the times of an effect.

mod periods;
mod sources;

use std::cmp::Reverse;

use crate::model::{
    Advice, Anomaly, CauseKind, ChangeStatus, EffectKind, EffectLevel, EffectSubject, EffectUnit,
    PermittedAnomaly, Report, RunEffect, WaitReason,
};

pub use periods::periods_of;
use sources::of_anomaly;

/// The length of a stall, an outage or a backlog above which it is a warning, unless the scenario sets a limit.
pub const WARNING_US: u64 = 60_000_000;
/// The shortest wait that gets advice: about a failover with Kafka's defaults.
const NOTABLE_US: u64 = 10_000_000;
/// The shortest wait that is reported. Every producer waits briefly for its first metadata.
pub(crate) const MIN_REPORTED_US: u64 = 1_000_000;
/// The fewest redeliveries that get advice. A few follow any failure of a member.
const NOTABLE_RECORDS: u64 = 10;

/// The limits of `[expect]` that replace [`WARNING_US`].
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    /// `max_unavailable`, in microseconds.
    pub max_unavailable_us: Option<u64>,
    /// Whether `max_lag` is set, so that its check decides about a backlog.
    pub has_max_lag: bool,
}

/// Returns the effects of a run, the worst first.
pub fn of(report: &Report, limits: Limits) -> Vec<RunEffect> {
    let mut parts = sources::all(report);
    // The largest part gives the reason.
    parts.sort_by_key(|part| Reverse((part.is_permanent, part.size)));
    let mut effects: Vec<RunEffect> = Vec::new();
    for part in parts {
        match effects.iter_mut().find(|known| known.is_same(&part)) {
            Some(known) => add_part(known, part),
            None => effects.push(part),
        }
    }
    for effect in &mut effects {
        effect.level = level(effect, report, limits);
        if effect.description.is_empty() {
            effect.description = describe(effect);
        }
    }
    let is_shown = |effect: &RunEffect| {
        effect.is_permanent && effect.level <= EffectLevel::Warning
            || effect.kind == EffectKind::Anomaly(Anomaly::Unavailable)
    };
    if !effects.iter().any(is_shown) {
        effects.extend(sources::of_unsettled(report));
    }
    effects.sort_by_key(rank);
    effects
}

/// Adds a smaller part to an effect. The count of an anomaly must not be attributed to only one of its reasons.
fn add_part(effect: &mut RunEffect, part: RunEffect) {
    /// The length from which a text gets no further reasons.
    const MAX_LENGTH: usize = 300;
    effect.size = effect.unit.combine(effect.size, part.size);
    if let (Some(_), Some(reason), Some(other)) = (effect.cause, &mut effect.reason, part.reason)
        && !reason.contains(&other)
        && reason.len() < MAX_LENGTH
    {
        *reason += &format!("; for others, {other}");
    }
}

/// Returns the entries of `permitted_anomalies` that an effect adds up, with their indexes.
pub fn anomalies_of<'a>(
    effect: &RunEffect,
    report: &'a Report,
) -> impl Iterator<Item = (usize, &'a PermittedAnomaly)> {
    let all = report.permitted_anomalies.iter().enumerate();
    all.filter(|(_, loss)| loss.cause == effect.cause && of_anomaly(loss, report).is_same(effect))
}

/// Returns the index of the effect of a report to which an effect of another seed belongs.
pub fn row_of(effect: &RunEffect, report: &Report) -> Option<usize> {
    let exact = report.effects.iter().position(|own| own.is_like(effect) && own.wait == effect.wait);
    exact.or_else(|| report.effects.iter().position(|own| own.is_like(effect)))
}

/// Returns the worst harm of a run, together with the harm of its kind that has other subjects or reasons.
pub fn worst_harm(report: &Report) -> Option<RunEffect> {
    let index = report.effects.iter().position(|effect| effect.kind.is_harm())?;
    Some(total(&report.effects[index], &report.effects[index + 1..]))
}

/// Returns an effect together with the lesser anomalies of its kind that have other topics or reasons.
pub(crate) fn total(worst: &RunEffect, lesser: &[RunEffect]) -> RunEffect {
    if !matches!(
        (worst.kind, worst.unit),
        (EffectKind::Anomaly(_), EffectUnit::Records | EffectUnit::Partitions)
    ) {
        return worst.clone();
    }
    let mut sum = worst.clone();
    for other in lesser.iter().filter(|other| are_counted_together(other, worst)) {
        if other.wait != sum.wait {
            sum.wait = None;
        }
        sum.size += other.size;
        if other.cause != sum.cause {
            sum.cause = None;
        }
        if other.subject != sum.subject {
            sum.subject = EffectSubject::Deployment;
        }
    }
    RunEffect { description: describe(&sum), ..sum }
}

/// Returns whether two effects belong to one total. What an operator has deleted is counted separately.
pub(crate) fn are_counted_together(first: &RunEffect, second: &RunEffect) -> bool {
    let class =
        |effect: &RunEffect| (effect.kind, effect.unit, effect.cause == Some(CauseKind::DeletedByRequest));
    class(first) == class(second)
}

/// Returns the longest time, in microseconds, for which an application could not write, read or query.
pub fn longest_outage_us(report: &Report) -> u64 {
    use EffectKind::{Failover, NoProgress, NoQueries, NoReads, NoWrites};
    let is_outage =
        |effect: &&RunEffect| matches!(effect.kind, NoWrites | NoReads | NoProgress | NoQueries | Failover);
    report.effects.iter().filter(is_outage).map(|effect| effect.size).max().unwrap_or(0)
}

/// Describes an effect with its size.
fn describe(effect: &RunEffect) -> String {
    describe_size(effect, &effect.unit.format(effect.size))
}

/// Describes an effect with the range of its sizes on several seeds. A description in the words of its source stays.
pub(crate) fn describe_range(effect: &RunEffect, sizes: &[u64]) -> String {
    if effect.description != describe(effect) {
        return effect.description.clone();
    }
    describe_size(effect, &effect.unit.format_range(sizes))
}

fn describe_size(effect: &RunEffect, size: &str) -> String {
    let label = effect.kind.label();
    match (effect.kind, effect.unit) {
        (EffectKind::Anomaly(Anomaly::Lost), _) if effect.cause == Some(CauseKind::Retention) => {
            format!("{size} deleted unread")
        }
        (EffectKind::Anomaly(Anomaly::Unavailable), _) => format!("{size} left {label}"),
        (EffectKind::Behind, _) if effect.is_permanent => format!("fell {size} {label}, growing"),
        (EffectKind::Behind, _) => format!("fell {size} {label}"),
        (EffectKind::Latency, _) | (_, EffectUnit::Times) => format!("{label} {size}"),
        (_, EffectUnit::Microseconds) if effect.is_permanent => {
            let state = if effect.wait == Some(WaitReason::Throttled) { "ongoing" } else { "stuck" };
            format!("{label} for {size}, {state}")
        }
        (_, EffectUnit::Microseconds) => format!("{label} for {size}"),
        _ => format!("{size} {label}"),
    }
}

fn level(effect: &RunEffect, report: &Report, limits: Limits) -> EffectLevel {
    use EffectKind::{
        Behind, DeadLettered, Delay, FailedCommits, HeldInWindows, Latency, NotMirrored, Notice, Redelivered,
    };
    let of_anomaly = |anomaly: Anomaly| {
        if anomaly.is_harm() && !report.expected.accepts(anomaly, effect.cause) {
            EffectLevel::Anomaly
        } else if anomaly == Anomaly::Lost || !anomaly.is_harm() {
            EffectLevel::Warning
        } else {
            EffectLevel::Notable
        }
    };
    let notable_from = |size| if effect.size >= size { EffectLevel::Notable } else { EffectLevel::Minor };
    match effect.kind {
        EffectKind::Anomaly(anomaly) => of_anomaly(anomaly),
        NotMirrored => of_anomaly(Anomaly::Lost),
        Notice(kind) if kind.is_harmful() => EffectLevel::Warning,
        Notice(_) | HeldInWindows | DeadLettered => EffectLevel::Notable,
        Redelivered => match effect.wait {
            Some(WaitReason::NoValidOffset) => EffectLevel::Warning,
            // Two members may have processed the record at once.
            Some(WaitReason::Acquired) => EffectLevel::Notable,
            _ => notable_from(NOTABLE_RECORDS),
        },
        FailedCommits | Latency => EffectLevel::Minor,
        Delay(kind) if kind.is_latency() => notable_from(sources::HIGH_LATENCY_US),
        Delay(_) => notable_from(NOTABLE_US),
        Behind if limits.has_max_lag => notable_from(NOTABLE_US),
        _ if effect.wait == Some(WaitReason::ShutDown) => notable_from(NOTABLE_US),
        _ if effect.is_permanent || effect.unit != EffectUnit::Microseconds => EffectLevel::Warning,
        _ if effect.size > limits.max_unavailable_us.unwrap_or(WARNING_US) => EffectLevel::Warning,
        _ => notable_from(NOTABLE_US),
    }
}

/// Returns a key by which a worse effect comes first.
pub fn rank(effect: &RunEffect) -> impl Ord + use<> {
    let (class, anomaly) = match effect.kind {
        EffectKind::Anomaly(anomaly) if effect.subject == EffectSubject::Deployment => (0, Some(anomaly)),
        EffectKind::Anomaly(anomaly) if effect.unit == EffectUnit::InternalRecords => (3, Some(anomaly)),
        EffectKind::Anomaly(Anomaly::Lost) | EffectKind::NotMirrored => (1, None),
        EffectKind::Anomaly(Anomaly::Unread | Anomaly::Unavailable)
        | EffectKind::Unsent
        | EffectKind::ExpiredEarly => (2, None),
        EffectKind::Anomaly(anomaly) => (2, Some(anomaly)),
        // It can fill the disks, and so explains the exits and outages that follow it.
        EffectKind::NoUploads if effect.level == EffectLevel::Warning => (3, None),
        _ if effect.wait == Some(WaitReason::ShutDown) => (9, None),
        EffectKind::Redelivered | EffectKind::FailedCommits | EffectKind::Latency => (8, None),
        EffectKind::NoCommits | EffectKind::Delay(_) if !effect.is_permanent => (7, None),
        EffectKind::Notice(kind) if !kind.is_harmful() => (6, None),
        EffectKind::NotChecked => (6, None),
        _ if effect.unit == EffectUnit::Microseconds => (5, None),
        _ => (4, None),
    };
    (effect.level, class, anomaly, effect.unit, Reverse((effect.is_permanent, effect.size)))
}

/// Copies the first change for each effect to the anomalies, outages, stalls and re-created topics that it stands for.
pub fn copy_advice(report: &mut Report) {
    let anomalies = Vec::from_iter(report.permitted_anomalies.iter().map(|loss| of_anomaly(loss, report)));
    let advice = |part: &RunEffect| {
        let index = report.effects.iter().position(|effect| effect.is_same(part))?;
        let change = report.changes.iter().find(|change| match change.status {
            ChangeStatus::Remedy => change.reductions.iter().any(|rest| rest.effect == index),
            status => status <= ChangeStatus::Inconclusive && change.effects.contains(&index),
        })?;
        let text = Some(change.description.clone());
        if change.status == ChangeStatus::Remedy && change.largest_remainder(index) == Some(0) {
            let trade_off = change.new_effects.first().map(RunEffect::to_string);
            return Some(Advice { prevented_by: text, trade_off, ..Advice::default() });
        }
        Some(Advice { suggestion: text, ..Advice::default() })
    };
    for (loss, part) in report.permitted_anomalies.iter_mut().zip(anomalies) {
        loss.advice =
            Advice { is_unavoidable: loss.advice.is_unavoidable, ..advice(&part).unwrap_or_default() };
    }
    for (partition, availability) in &mut report.availability {
        for window in &mut availability.windows {
            window.advice = advice(&sources::of_window(partition, window)).unwrap_or_default();
        }
    }
    for topic in &mut report.operations.recreated_topics {
        topic.advice = advice(&sources::of_recreation(topic)).unwrap_or_default();
    }
    let of_shares = report.share_groups.iter_mut().map(|(id, group)| (id, &mut group.stalls));
    for (id, stalls) in report.groups.iter_mut().map(|(id, group)| (id, &mut group.stalls)).chain(of_shares) {
        for stall in stalls {
            stall.suggestion = advice(&sources::of_stall(id, stall))
                .and_then(|advice| advice.prevented_by.or(advice.suggestion));
        }
    }
}

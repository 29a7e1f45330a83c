//! Derives the effects of a run from the measurements in its report, and ranks them.
//!
//! `sources.rs` converts each kind of measurement, and `periods.rs` finds the times of an effect.

mod periods;
mod sources;

use std::cmp::Reverse;

use crate::model::{
    Anomaly, EffectKind, EffectLevel, EffectSubject, EffectUnit, Figures, Report, ReportedAnomaly, RunEffect,
    WaitReason,
};

pub use periods::periods_of;
use sources::of_anomaly;

/// The length of a stall, an outage or a backlog above which it is a warning, unless the scenario sets a limit.
pub const WARNING_US: u64 = 60_000_000;
/// The shortest wait that gets advice: about a failover with Kafka's defaults.
const NOTABLE_US: u64 = 10_000_000;
/// The shortest wait that is reported. Every producer waits briefly for its first metadata.
pub(crate) const MIN_REPORTED_US: u64 = 1_000_000;
/// The fewest subjects that share a row.
const SEVERAL: usize = 3;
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
    let mut effects = share_rows(of_single_subjects(report));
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

/// Returns an effect for each subject and reason, the largest first.
fn of_single_subjects(report: &Report) -> Vec<RunEffect> {
    let mut parts = sources::all(report);
    // The largest part gives the reason.
    parts.sort_by_key(|part| Reverse((part.is_permanent, part.size)));
    let mut effects: Vec<RunEffect> = Vec::new();
    for part in parts {
        match effects.iter_mut().find(|existing| existing.is_same(&part)) {
            Some(existing) => add_part(existing, part),
            None => effects.push(part),
        }
    }
    effects
}

/// Returns the effects of the single subjects that an effect stands for.
pub fn members_of(effect: &RunEffect, report: &Report) -> Vec<RunEffect> {
    if effect.subject.members().len() == 1 {
        return vec![effect.clone()];
    }
    let mut members = of_single_subjects(report);
    members.retain(|member| member.is_same(effect));
    members
}

/// Merges the effects that [`SEVERAL`] subjects of one kind have for the same reason.
fn share_rows(effects: Vec<RunEffect>) -> Vec<RunEffect> {
    let mut classes: Vec<Vec<RunEffect>> = Vec::new();
    for effect in effects {
        match classes.iter_mut().find(|class| are_alike(&class[0], &effect)) {
            Some(class) => class.push(effect),
            None => classes.push(vec![effect]),
        }
    }
    let mut rows = Vec::new();
    for class in classes {
        if class.len() < SEVERAL {
            rows.extend(class);
        } else {
            rows.push(shared_row(class));
        }
    }
    rows
}

fn are_alike(first: &RunEffect, second: &RunEffect) -> bool {
    let class = |effect: &RunEffect| (effect.subject.noun(), effect.kind, effect.unit, effect.is_permanent);
    let is_labelled = first.cause.is_some() || first.wait.is_some();
    let has_same_label = first.cause == second.cause && first.wait == second.wait;
    let has_same_explanation = has_same_label && (is_labelled || first.reason == second.reason);
    first.subject != EffectSubject::Deployment
        && class(first) == class(second)
        && first.description == second.description
        && has_same_explanation
}

/// Returns the row of alike effects, of which the first is the largest.
fn shared_row(members: Vec<RunEffect>) -> RunEffect {
    let mut row = members[0].clone();
    row.subject = EffectSubject::Several(members.iter().map(|member| member.subject.clone()).collect());
    if row.unit == EffectUnit::Microseconds {
        row.smallest = members.iter().map(|member| member.size).min();
    }
    if row.cause.is_none() && members.iter().any(|member| member.reason != row.reason) {
        row.reason = row.reason.map(|reason| format!("{reason} ({})", members[0].subject));
    }
    for member in members.into_iter().skip(1) {
        add_part(&mut row, member);
    }
    row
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

/// Returns the entries of `anomalies` that an effect adds up, with their indexes.
pub fn anomalies_of<'a>(
    effect: &RunEffect,
    report: &'a Report,
) -> impl Iterator<Item = (usize, &'a ReportedAnomaly)> {
    let all = report.anomalies.iter().enumerate();
    all.filter(|(_, loss)| {
        let mut part = of_anomaly(loss, report);
        // The ledger decides among these kinds.
        if is_kind_of_loss(part.kind) && is_kind_of_loss(effect.kind) {
            part.kind = effect.kind;
        }
        part.is_same(effect)
    })
}

fn is_kind_of_loss(kind: EffectKind) -> bool {
    matches!(kind, EffectKind::Anomaly(Anomaly::Lost) | EffectKind::NotMirrored | EffectKind::Missing)
}

/// Returns the index of the effect of a report to which an effect of another seed belongs.
pub fn row_of(effect: &RunEffect, report: &Report) -> Option<usize> {
    let exact = report.effects.iter().position(|row| row.is_like(effect) && row.wait == effect.wait);
    exact.or_else(|| report.effects.iter().position(|row| row.is_like(effect)))
}

/// All measurements of a run, whether or not they have a row.
pub struct Measurements(Vec<RunEffect>);

impl Measurements {
    /// Collects those of a report.
    pub fn of(report: &Report) -> Measurements {
        let unsettled = report.effects.iter().filter(|effect| effect.kind == EffectKind::Unsettled).cloned();
        Measurements([sources::all(report), sources::implied(report), unsettled.collect()].concat())
    }

    /// Returns the figure that an effect measures for its subjects, whatever the reason.
    pub fn size(&self, effect: &RunEffect) -> u64 {
        self.parts(effect).fold(0, |size, part| effect.unit.combine(size, part.size))
    }

    /// Returns the most partitions that such an effect has affected at once.
    pub fn partitions(&self, effect: &RunEffect) -> u32 {
        self.parts(effect).map(|part| part.partitions).max().unwrap_or(0)
    }

    fn parts(&self, effect: &RunEffect) -> impl Iterator<Item = &RunEffect> {
        self.0.iter().filter(|part| part.measures_same(effect))
    }
}

/// Returns the totals of these effects.
pub fn figures(effects: &[RunEffect]) -> Figures {
    use EffectKind::{Failover, NoProgress, NoQueries, NoReads, NoWrites};
    let mut figures = Figures::default();
    for kind in EffectKind::HARM {
        let parts = effects.iter().filter(|effect| effect.kind == kind && effect.unit == EffectUnit::Records);
        figures.records.insert(kind.name(), parts.map(|effect| effect.size).sum());
    }
    for effect in effects {
        if matches!(effect.kind, NoWrites | NoReads | NoProgress | NoQueries | Failover) {
            figures.longest_outage_us = figures.longest_outage_us.max(effect.size);
        }
    }
    figures
}

/// Returns the worst harm of a run, together with the harm of its kind that has other subjects or reasons.
pub fn worst_harm(report: &Report) -> Option<RunEffect> {
    let index = report.effects.iter().position(|effect| effect.kind.is_harm())?;
    Some(total(&report.effects[index], &report.effects[index + 1..]))
}

/// Returns an effect together with the lesser ones of its kind. For an anomaly that is the count of all subjects and
/// reasons. For the time of several subjects, it is the range of all subjects.
pub(crate) fn total(worst: &RunEffect, lesser: &[RunEffect]) -> RunEffect {
    let is_count =
        worst.kind.anomaly().is_some() && matches!(worst.unit, EffectUnit::Records | EffectUnit::Partitions);
    if !is_count && worst.smallest.is_none() {
        return worst.clone();
    }
    let mut sum = worst.clone();
    let mut subjects = worst.subject.members().to_vec();
    for other in lesser.iter().filter(|other| are_counted_together(other, worst)) {
        if other.subject.noun() != worst.subject.noun() {
            continue;
        }
        sum.size = sum.unit.combine(sum.size, other.size);
        sum.smallest = sum.smallest.map(|_| 0);
        sum.wait = sum.wait.filter(|wait| other.wait == Some(*wait));
        sum.cause = sum.cause.filter(|cause| other.cause == Some(*cause));
        sum.occurs_without_faults &= other.occurs_without_faults;
        for member in other.subject.members() {
            if !subjects.contains(member) {
                subjects.push(member.clone());
            }
        }
    }
    if subjects.len() > 1 {
        sum.subject = EffectSubject::Several(subjects);
    }
    RunEffect { description: describe(&sum), ..sum }
}

/// Returns whether two effects belong to one total.
pub(crate) fn are_counted_together(first: &RunEffect, second: &RunEffect) -> bool {
    (first.kind, first.unit) == (second.kind, second.unit)
}

/// Describes an effect with its size.
fn describe(effect: &RunEffect) -> String {
    describe_size(effect, &[effect.size])
}

/// Describes an effect with the range of its sizes on several seeds. A description in the words of its source stays.
pub(crate) fn describe_range(effect: &RunEffect, sizes: &[u64]) -> String {
    if effect.description != describe(effect) {
        return effect.description.clone();
    }
    describe_size(effect, sizes)
}

fn describe_size(effect: &RunEffect, sizes: &[u64]) -> String {
    let size = effect.unit.format_range(&[sizes, effect.smallest.as_slice()].concat());
    let label = effect.kind.label();
    match (effect.kind, effect.unit) {
        (EffectKind::Anomaly(Anomaly::Unavailable), _) => format!("{size} left {label}"),
        (EffectKind::Behind, _) if effect.is_permanent => format!("fell {size} {label}, growing"),
        (EffectKind::Behind, _) => format!("fell {size} {label}"),
        (_, EffectUnit::Times) => format!("{label} {size}"),
        (_, EffectUnit::Microseconds) if effect.is_permanent => {
            let state = if effect.wait == Some(WaitReason::Throttled) { "ongoing" } else { "stuck" };
            format!("{label} for {size}, {state}")
        }
        (_, EffectUnit::Microseconds) => format!("{label} for {size}"),
        _ => format!("{size} {label}"),
    }
}

fn level(effect: &RunEffect, report: &Report, limits: Limits) -> EffectLevel {
    use EffectKind::{Behind, DeadLettered, Delay, FailedCommits, HeldInWindows, Notice, Redelivered};
    if let Some(anomaly) = effect.kind.anomaly() {
        return if anomaly.is_harm() && !report.run.expected.accepts(anomaly, effect.cause) {
            EffectLevel::Anomaly
        } else if anomaly == Anomaly::Lost || !anomaly.is_harm() {
            EffectLevel::Warning
        } else {
            EffectLevel::Notable
        };
    }
    let notable_from = |size| if effect.size >= size { EffectLevel::Notable } else { EffectLevel::Minor };
    match effect.kind {
        Notice(kind) if kind.is_harmful() => EffectLevel::Warning,
        Notice(_) | HeldInWindows | DeadLettered => EffectLevel::Notable,
        Redelivered => match effect.wait {
            Some(WaitReason::NoValidOffset) => EffectLevel::Warning,
            // Two members may have processed the record at once.
            Some(WaitReason::Acquired) => EffectLevel::Notable,
            _ => notable_from(NOTABLE_RECORDS),
        },
        FailedCommits => EffectLevel::Minor,
        Delay(kind) if kind.is_latency() => EffectLevel::Notable,
        Delay(_) => notable_from(NOTABLE_US),
        Behind if limits.has_max_lag => notable_from(NOTABLE_US),
        _ => {
            let is_shut_down = effect.wait == Some(WaitReason::ShutDown);
            let is_temporary = !effect.is_permanent && effect.unit == EffectUnit::Microseconds;
            let is_brief = is_temporary && effect.size <= limits.max_unavailable_us.unwrap_or(WARNING_US);
            if !is_shut_down && !is_brief { EffectLevel::Warning } else { notable_from(NOTABLE_US) }
        }
    }
}

/// Returns a key by which a worse effect comes first.
pub fn rank(effect: &RunEffect) -> impl Ord + use<> {
    let (class, anomaly) = match effect.kind {
        EffectKind::Anomaly(anomaly) if effect.subject == EffectSubject::Deployment => (0, Some(anomaly)),
        EffectKind::Anomaly(anomaly) if effect.unit == EffectUnit::InternalRecords => (3, Some(anomaly)),
        EffectKind::Missing => (2, None),
        kind if kind.anomaly() == Some(Anomaly::Lost) => (1, None),
        EffectKind::Anomaly(Anomaly::Unread | Anomaly::Unavailable)
        | EffectKind::Unsent
        | EffectKind::ExpiredEarly => (2, None),
        kind if kind.anomaly().is_some() => (2, kind.anomaly()),
        // It can fill the disks, and so explains the exits and outages that follow it.
        EffectKind::NoUploads if effect.level == EffectLevel::Warning => (3, None),
        _ => (class_without_anomaly(effect), None),
    };
    (effect.level, class, anomaly, effect.unit, Reverse((effect.is_permanent, effect.size)))
}

/// Returns the class in [`rank`] of an effect that does no harm to records.
fn class_without_anomaly(effect: &RunEffect) -> i32 {
    if effect.wait == Some(WaitReason::ShutDown) {
        return 9;
    }
    match effect.kind {
        EffectKind::Redelivered | EffectKind::FailedCommits => 8,
        EffectKind::NoCommits | EffectKind::Delay(_) if !effect.is_permanent => 7,
        EffectKind::Notice(kind) if !kind.is_harmful() => 6,
        EffectKind::NotChecked => 6,
        _ => {
            if effect.unit == EffectUnit::Microseconds {
                5
            } else {
                4
            }
        }
    }
}

//! Renders the guarantees of a configuration for `kafkasim promises`.

use std::collections::BTreeMap;

use super::style::{Style, Tone, printable};
use crate::model::{FailureMode, Guarantee, GuaranteeSubject};

/// Renders every guarantee, grouped by subject. Each risk is followed by its effect and its remedy.
pub fn guarantees(all: &[Guarantee], style: &Style) -> String {
    Vec::from_iter(by_subject(all).map(|own| section(all, own, style))).join("\n")
}

/// Renders the known bugs of each release, after an empty line.
pub fn known_bugs(all: &[crate::model::KnownBug], style: &Style) -> String {
    let mut out = String::new();
    for own in all.chunk_by(|a, b| a.release == b.release) {
        out +=
            &format!("\n{}\n", style.paint(Tone::Strong, &format!("known bugs of Kafka {}", own[0].release)));
        for bug in own {
            let how = if bug.is_simulated {
                "simulated".to_owned()
            } else {
                format!("to try it: defects = [{:?}]", bug.id)
            };
            out += &style.wrapped(
                &format!("  {}: ", bug.issue),
                Tone::Warning,
                &format!("{} ({how})", bug.effect),
            );
        }
    }
    out
}

/// Renders the guarantees of one subject, with one `survives` line for each condition.
fn section(all: &[Guarantee], own: &[Guarantee], style: &Style) -> String {
    let mut out = format!("{}\n", style.paint(Tone::Strong, &printable(&subject(&own[0]))));
    let (mut kept, mut shared) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
    for guarantee in own.iter().filter(|guarantee| guarantee.holds) {
        if breaks_cluster(all, guarantee, guarantee.failure_mode) {
            shared.push(guarantee.failure_mode);
        } else {
            kept.entry(&guarantee.condition).or_default().push(guarantee.failure_mode);
        }
    }
    for (condition, modes) in kept {
        out += &style.wrapped("  survives: ", Tone::Good, &listed(&modes));
        if let Some(condition) = condition {
            out += &style.wrapped("             ", Tone::Plain, condition);
        }
    }
    if !shared.is_empty() {
        let risk =
            format!("{} (the metadata quorum, see `cluster{}`)", listed(&shared), cluster_suffix(&own[0]));
        out += &style.wrapped("  at risk: ", Tone::Warning, &risk);
    }
    for guarantee in own.iter().filter(|guarantee| !guarantee.holds) {
        let condition = guarantee.condition.as_ref().map(|text| format!(" {text}")).unwrap_or_default();
        let risk = format!("{}{condition} ({})", guarantee.failure_mode, setting(guarantee));
        out += &style.wrapped("  at risk: ", Tone::Warning, &risk);
        let remedy = guarantee.remedy.as_ref().map(|remedy| format!("prevented by {remedy}"));
        for text in guarantee.risk.iter().chain(&remedy) {
            out += &style.wrapped("             ", Tone::Plain, text);
        }
    }
    out
}

/// Returns whether a failure breaks the quorum of a guarantee's cluster. No topic or group survives it then.
fn breaks_cluster(guarantees: &[Guarantee], of: &Guarantee, mode: FailureMode) -> bool {
    guarantees.iter().any(|guarantee| {
        guarantee.failure_mode == mode
            && !guarantee.holds
            && guarantee.details.subject == GuaranteeSubject::Cluster
            && guarantee.details.cluster == of.details.cluster
    })
}

/// Returns the subject with its kind: `topic orders`, `topic orders (producer p-0)`, `group billing` or
/// `cluster`.
pub(super) fn subject(guarantee: &Guarantee) -> String {
    let suffix = cluster_suffix(guarantee);
    match &guarantee.details.subject {
        GuaranteeSubject::Topic { name, producers: Some(producers) } => {
            format!("topic {name}{suffix} (producer {producers})")
        }
        GuaranteeSubject::Topic { name, producers: None } => format!("topic {name}{suffix}"),
        other => format!("{other}{suffix}"),
    }
}

fn cluster_suffix(guarantee: &Guarantee) -> String {
    guarantee.details.cluster.as_ref().map(|name| format!("@{name}")).unwrap_or_default()
}

fn setting(guarantee: &Guarantee) -> &str {
    guarantee.reason.as_deref().unwrap_or("no setting prevents it")
}

fn by_subject(guarantees: &[Guarantee]) -> impl Iterator<Item = &[Guarantee]> {
    guarantees.chunk_by(|a, b| subject(a) == subject(b))
}

fn listed(modes: &[FailureMode]) -> String {
    modes.iter().map(FailureMode::to_string).collect::<Vec<_>>().join(", ")
}

//! Describes the flows between clusters, lost sites and failovers.

use super::style::counted;
use crate::model::{ConfigDifference, MirrorFlow, MirrorLag, Report, SiteFailover, TranslatedOffset};
use crate::time::seconds;

/// The most offsets that are listed for one group.
const MAX_OFFSETS: usize = 3;

/// Returns the lines of the summary, each with its label.
pub(crate) fn lines(report: &Report) -> Vec<(&'static str, String)> {
    let Some(mirroring) = &report.cluster.mirroring else { return Vec::new() };
    let mut lines: Vec<_> = mirroring.flows.iter().flat_map(flow).map(|text| ("mirror", text)).collect();
    for site in &mirroring.lost_sites {
        let text = format!(
            "{} was lost at {}; recovery point: {}",
            site.cluster,
            seconds(site.t_us),
            missing(&site.recovery_point)
        );
        lines.push(("site", text));
    }
    lines.extend(mirroring.failovers.iter().flat_map(failover).map(|text| ("failover", text)));
    lines
}

/// Describes a recovery point.
pub fn missing(lag: &MirrorLag) -> String {
    match lag.records {
        0 => "no acknowledged record was missing".to_owned(),
        count => {
            format!("{} missing, up to {} old", counted(count, "acknowledged record"), seconds(lag.age_us))
        }
    }
}

fn flow(flow: &MirrorFlow) -> Vec<String> {
    let mut first = format!("{}->{} copied {}", flow.from, flow.to, counted(flow.copied, "record"));
    if flow.duplicates > 0 {
        first += &format!(", with {}", counted(flow.duplicates, "duplicate"));
    }
    if let MirrorLag { records: records @ 1.., age_us } = flow.max_lag {
        first += &format!("; {} lacked at most {records}, for up to {}", flow.to, seconds(age_us));
    }
    let groups = flow.offsets.iter().map(|(id, offsets)| {
        if offsets.iter().any(|offset| offset.translated.is_some()) {
            let repeats = counted(offsets.iter().map(|offset| offset.repeats).sum(), "record");
            format!("group {id} would read {repeats} again on {}: {}", flow.to, translations(offsets))
        } else {
            format!("group {id} would start by auto.offset.reset on {}: {}", flow.to, translations(offsets))
        }
    });
    let differences = flow.config_differences.iter().map(difference);
    [first].into_iter().chain(groups).chain(differences).collect()
}

fn translations(offsets: &[TranslatedOffset]) -> String {
    let mut parts: Vec<_> = offsets
        .iter()
        .take(MAX_OFFSETS)
        .map(|position| {
            let translated =
                position.translated.map_or("no offset".to_owned(), |offset| offset.0.to_string());
            format!("{} {} -> {translated}", position.partition, position.committed.0)
        })
        .collect();
    if offsets.len() > MAX_OFFSETS {
        parts.push(format!("and {} more", offsets.len() - MAX_OFFSETS));
    }
    let reason = offsets.iter().find_map(|offset| offset.reason.as_ref());
    parts.join(", ") + &reason.map(|reason| format!(" ({reason})")).unwrap_or_default()
}

fn difference(ConfigDifference { topic, name, source, target, deleted }: &ConfigDifference) -> String {
    let [source, target] = [source, target].map(|value| value.as_deref().unwrap_or("the default"));
    match deleted {
        Some(value) => format!(
            "a config sync deleted {name}={value} from {topic}; config.properties.exclude prevents that"
        ),
        None => format!("{name} of {topic} is {target}, and {source} on its source"),
    }
}

fn failover(failover: &SiteFailover) -> Vec<String> {
    let SiteFailover { from, to, .. } = failover;
    let mut first = format!(
        "from {from} to {to} at {}; recovery point: {}; ",
        seconds(failover.t_us),
        missing(&failover.recovery_point)
    );
    first += &failover
        .recovery_time_us
        .map_or("not all clients resumed".to_owned(), |us| format!("recovery time: {}", seconds(us)));
    first.extend(failover.writes_unavailable_us.map(|us| format!(" ({} for writes)", seconds(us))));
    let groups = failover.groups.iter().map(|(id, group)| {
        let mut text = format!("group {id} read {} again on {to}", counted(group.read_again, "record"));
        text.extend(group.skipped.map(|count| format!(" and skipped {count}")));
        if !group.offsets.is_empty() {
            text.push_str(&format!(": {}", translations(&group.offsets)));
        }
        text
    });
    [first].into_iter().chain(groups).collect()
}

//! Upgrades documents of schema version 1 to version 2, which renamed keys and enum values, and reconstructs
//! the fields that older reports have only as text.

use serde_json::Value;

use crate::model::{Guarantee, GuaranteeDetails, GuaranteeSubject, ResponsibleEvent};

/// The renames, as document, path, name in version 1 and name in version 2.
///
/// The path leads to an object that has the key, or to a string that has the value. It passes through arrays,
/// and `*` stands for every value of a map. Paths use the new names, so a key comes before the keys below it.
const RENAMES: &[(&str, &str, &str, &str)] = &[
    ("report", "", "permitted_losses", "permitted_anomalies"),
    ("report", "", "promises", "guarantees"),
    ("report", "", "reach", "goals"),
    ("report", "availability.*", "unread_because", "unreadable_reason"),
    ("report", "availability.*", "unread_us", "unreadable_us"),
    ("report", "availability.*.windows", "why", "reason"),
    ("report", "checks.witness.steps", "what", "description"),
    ("report", "end_reason", "asked", "stop-requested"),
    ("report", "expected.accept", "doubled", "duplicated"),
    ("report", "faults", "n", "occurrence"),
    ("report", "faults", "what", "description"),
    ("report", "groups.*", "unread_because", "unconsumed_reason"),
    ("report", "groups.*", "unread_us", "unconsumed_us"),
    ("report", "groups.*.lag", "at_us", "t_us"),
    ("report", "permitted_anomalies.anomaly", "doubled", "duplicated"),
    ("report", "permitted_anomalies.responsible", "what", "description"),
    ("report", "guarantees", "because", "reason"),
    ("report", "guarantees", "is_kept", "holds"),
    ("report", "guarantees", "ordeal", "failure_mode"),
    ("report", "guarantees", "otherwise", "risk"),
    ("report", "guarantees.failure_mode", "several-crashes", "multiple-broker-crashes"),
    ("report", "guarantees.failure_mode", "power-loss-of-one", "broker-power-loss"),
    ("report", "guarantees.failure_mode", "power-loss-of-all", "cluster-power-loss"),
    ("report", "guarantees.failure_mode", "lost-disk", "disk-loss"),
    ("report", "guarantees.failure_mode", "absence", "node-outage"),
    ("report", "guarantees.failure_mode", "retry", "producer-retry"),
    ("report", "guarantees.failure_mode", "long-absence", "long-outage"),
    ("report", "guarantees.failure_mode", "wrong-time", "clock-skew"),
    ("report", "guarantees.failure_mode", "small-disk", "limited-disk-space"),
    ("report", "goals", "got", "actual"),
    ("report", "goals", "ok", "reached"),
    ("report", "goals", "want", "condition"),
    ("report", "reproduce", "window", "trace_command"),
    ("report", "scenario", "params", "overrides"),
    ("report", "streams.*", "answers", "query_results"),
    ("report", "streams.*", "takeovers", "task_migrations"),
    ("report", "streams.*.task_migrations", "stood_still_us", "unavailable_us"),
    ("report", "unfired_faults.reason", "refused", "rejected"),
    ("report", "goals.name", "partitions", "network_partitions"),
    ("report", "goals.name", "referrals", "read_replica_redirects"),
    ("report", "coverage", "probes_hit", "counters_hit"),
    ("report", "coverage", "probes_total", "counters_total"),
    ("report", "coverage.missed", "partitions", "network_partitions"),
    ("report", "coverage.missed", "referrals", "read_replica_redirects"),
    ("suite", "counts", "internal", "internal_errors"),
    ("suite", "items", "complaint", "failure"),
    ("suite", "items", "forgivable", "lacks_expected_finding"),
    ("suite", "items", "forgiven", "found_by_other_seed"),
    ("sweep", "cells", "beaten_by", "dominated_by"),
    ("sweep", "cells", "figures", "measurements"),
    ("sweep", "cells", "not_promised", "at_risk"),
    ("sweep", "cells.state", "refused", "invalid"),
    ("sweep", "measures.unit", "standstill-us", "unavailable-us"),
    ("sweep", "measures.name", "doubled", "duplicated"),
    ("sweep", "measures.name", "internal", "internal_records_lost"),
    ("sweep", "measures.name", "read_again", "redelivered"),
    ("sweep", "measures.name", "writes_still_us", "write_unavailable_us"),
    ("sweep", "measures.name", "reads_still_us", "read_unavailable_us"),
    ("sweep", "measures.name", "rebalance_stops_us", "rebalance_pause_us"),
    ("sweep", "cells.measurements", "doubled", "duplicated"),
    ("sweep", "cells.measurements", "internal", "internal_records_lost"),
    ("sweep", "cells.measurements", "read_again", "redelivered"),
    ("sweep", "cells.measurements", "writes_still_us", "write_unavailable_us"),
    ("sweep", "cells.measurements", "reads_still_us", "read_unavailable_us"),
    ("sweep", "cells.measurements", "rebalance_stops_us", "rebalance_pause_us"),
    ("certificate", "", "lines", "results"),
    ("certificate", "", "outage_us", "fault_duration_us"),
    ("certificate", "results", "gap", "incomplete_reason"),
    ("certificate", "results", "harm", "anomalies"),
    ("certificate", "results", "internal", "internal_records_lost"),
    ("certificate", "results", "joined", "converged_runs"),
    ("certificate", "results", "merged", "skipped_points"),
    ("certificate", "results", "slowest", "longest_outage_file"),
    ("certificate", "results", "standstill_us", "write_unavailable_us"),
    ("certificate", "results", "tried", "runs"),
    ("certificate", "results", "trouble", "fault_type"),
    ("certificate", "results.anomalies", "doubled", "duplicated"),
    ("explanation", "", "curve", "failure_curve"),
    ("explanation", "", "failed_as_it_is", "baseline_failed"),
    ("explanation", "", "lines", "events"),
    ("explanation", "", "turn", "critical_event"),
    ("explanation", "faults", "failed_otherwise", "baseline_failed"),
    ("explanation", "faults", "instead", "other_findings"),
    ("explanation", "faults.effect", "rarer", "reduces"),
    ("explanation", "events", "what", "description"),
    ("explanation", "scenario", "params", "overrides"),
    ("explanation", "settings", "failed_otherwise", "baseline_failed"),
    ("explanation", "settings", "instead", "other_findings"),
    ("explanation", "settings.effect", "rarer", "reduces"),
    ("explanation", "critical_event.step", "what", "description"),
    ("diff", "", "causes", "inputs"),
    ("diff", "", "first_turn", "first_major_event"),
    ("diff", "inputs", "what", "name"),
    ("diff", "first_event", "what", "description"),
    ("diff", "first_major_event", "what", "description"),
    ("diff", "results", "what", "name"),
    ("history-report", "", "unsure", "uncertainties"),
    ("history-report", "anomalies.severity", "unsure", "uncertain"),
    ("history-report", "anomalies.witness", "what", "description"),
    ("history-report", "counts", "meaning", "description"),
    ("history-report", "counts.severity", "unsure", "uncertain"),
    ("museum", "", "pieces", "defects"),
    ("museum", "defects", "campaigns_red", "campaigns_detected"),
    ("museum", "defects", "control_green", "control_passes"),
    ("museum", "defects", "cpu_s_to_red_median", "cpu_s_to_detect_median"),
    ("museum", "defects", "directed_red", "directed_fails"),
    ("museum", "defects", "explored", "explore"),
    ("museum", "defects", "seeds_to_red_median", "seeds_to_detect_median"),
    ("museum", "defects.explore", "cpu_s_to_red_median", "cpu_s_to_detect_median"),
    ("museum", "defects.explore", "red", "campaigns_detected"),
    ("museum", "defects.explore", "run", "campaigns_run"),
    ("museum", "defects.explore", "runs_to_red_median", "runs_to_detect_median"),
    ("bench", "", "figures", "measurements"),
    ("bench", "measurements", "bar", "threshold"),
];

/// Rewrites a version 1 document in place. `schema` is its new schema name, e.g. `kafkasim.report/2`.
pub(crate) fn from_version_1(document: &mut Value, schema: &str) {
    for (_, path, old, new) in RENAMES.iter().filter(|(name, ..)| schema == format!("kafkasim.{name}/2")) {
        rename(document, path, old, new);
    }
    if let Some(name) = document.get_mut("schema") {
        *name = schema.into();
    }
}

/// Renames the key or string value `old` wherever `path` leads.
fn rename(value: &mut Value, path: &str, old: &str, new: &str) {
    let (key, rest) = path.split_once('.').unwrap_or((path, ""));
    match (value, key) {
        (Value::Array(items), _) => items.iter_mut().for_each(|item| rename(item, path, old, new)),
        (Value::String(text), "") if text == old => *text = new.to_owned(),
        (Value::Object(map), "") => {
            if let Some(child) = map.remove(old) {
                map.insert(new.to_owned(), child);
            }
        }
        (Value::Object(map), "*") => map.values_mut().for_each(|child| rename(child, rest, old, new)),
        (Value::Object(map), _) => {
            if let Some(child) = map.get_mut(key) {
                rename(child, rest, old, new);
            }
        }
        _ => {}
    }
}

/// Reconstructs [`Guarantee::details`] from the wording of the reports that lack it.
pub(crate) fn guarantee_details(guarantee: &Guarantee) -> GuaranteeDetails {
    let text = guarantee.subject.as_str();
    let subject = match (text.split_once(" <- "), text.strip_prefix("group ")) {
        (Some((name, producers)), _) => {
            GuaranteeSubject::Topic { name: name.into(), producers: Some(producers.into()) }
        }
        (_, Some(id)) => GuaranteeSubject::Group { id: id.into() },
        _ if text == "cluster" => GuaranteeSubject::Cluster,
        _ => GuaranteeSubject::Topic { name: text.into(), producers: None },
    };
    let is_at_risk = |topic: &&str| guarantee.risk.iter().any(|risk| risk.contains(*topic));
    let topics = ["__consumer_offsets", "__transaction_state"].into_iter().filter(is_at_risk);
    let mut settings = guarantee.reason.iter().flat_map(|reason| reason.split(" and "));
    GuaranteeDetails {
        cluster: None,
        subject,
        internal_topics: topics.map(str::to_owned).collect(),
        initially_unsynced: settings.any(|setting| setting == "flush.messages above 1"),
    }
}

/// Reconstructs [`ResponsibleEvent::subject`] and [`ResponsibleEvent::action`] from the wording of the reports
/// that lack them.
pub(crate) fn subject_and_action(event: &ResponsibleEvent) -> (Option<&str>, &str) {
    let parts = event
        .description
        .split_once(": ")
        .filter(|(subject, _)| event.fault.is_none() && !subject.contains(' '));
    parts.map_or((None, &event.description), |(subject, action)| (Some(subject), action))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reference_page_lists_every_rename() {
        let page = include_str!("../../docs/reference/reports.md");
        for (document, path, old, new) in RENAMES {
            let (start, pair) = (format!("| {document} | `.{path}` |"), format!("`{old}` → `{new}`"));
            let is_listed = page.lines().any(|line| line.starts_with(&start) && line.contains(&pair));
            assert!(is_listed, "docs/reference/reports.md lacks the row {start} {pair} |");
        }
    }
}

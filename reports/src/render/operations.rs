//! Renders the stages of a migration, permanent faults, and the faults that the settle phase undid.

use super::style::list;
use crate::model::Report;
use crate::time::seconds;

/// Lists the stages of the migration to KRaft with their times, if there is one.
pub(crate) fn migration(report: &Report) -> Option<String> {
    let stages = report
        .run
        .operations
        .migration
        .iter()
        .map(|stage| format!("{} {}", stage.name, seconds(stage.at_us)));
    let stages: Vec<_> = stages.into_iter().collect();
    if stages.is_empty() {
        return None;
    }
    Some(format!("migration: {}", stages.join(", ")))
}

/// Returns the notes about pending consequences, the faults that the settle phase undid, and those that stayed.
pub(crate) fn notes(report: &Report) -> Vec<String> {
    let operations = &report.run.operations;
    let mut notes = Vec::new();
    if !operations.pending.is_empty() {
        notes.push(format!(
            "the run ended before {}; a longer run may show more",
            operations.pending.join("; ")
        ));
    }
    if let Some(faults) = describe_faults(report, &operations.healed_by_settle) {
        notes.push(format!("undone by the settle phase: {faults}; for = \"forever\" keeps a fault"));
    }
    if let Some(faults) = describe_faults(report, &operations.permanent_faults) {
        notes.push(format!("never undone: {faults}"));
    }
    notes
}

/// Lists the last firing of each of these faults.
fn describe_faults(report: &Report, ids: &[String]) -> Option<String> {
    let faults = ids.iter().filter_map(|id| report.faults.iter().rfind(|fault| fault.id == *id));
    let descriptions: Vec<&str> = faults.map(|fault| fault.description.as_str()).collect();
    if descriptions.is_empty() {
        return None;
    }
    Some(list(&descriptions))
}

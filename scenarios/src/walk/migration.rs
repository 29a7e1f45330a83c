//! Reads and checks the actions of a migration to KRaft.

use super::{Fields, Walk};
use crate::diagnostic::Diagnostic;
use crate::model::{Fault, FaultAction, MIGRATION_POINT_PREFIX, MigrationPhase, Point, Scenario, Trigger};

impl Walk<'_> {
    pub(crate) fn migrate_keys_fit(&mut self, fields: &Fields<'_>, to: &Option<MigrationPhase>) {
        let entry = fields.table.get("keep_migration_znode");
        if let Some(entry) = entry
            && *to != Some(MigrationPhase::Zookeeper)
        {
            let message = "`keep_migration_znode` applies to a rollback: it requires `to = \"zookeeper\"`";
            self.report(Diagnostic::error("scn::stray_key", message).at(entry.key_span, ""));
        }
    }

    pub(crate) fn znode_keys_fit(&mut self, fields: &Fields<'_>) {
        if fields.table.entries.is_empty() {
            self.bad_value(fields.span, "this action has no effect: give `delete` or `controller_epoch`");
        }
    }
}

/// Returns whether a trigger waits for an event of a migration.
pub(super) fn awaits_migration(trigger: &Trigger) -> bool {
    let mut found = false;
    let mut visit = |point: &Point| found |= point.point.starts_with(MIGRATION_POINT_PREFIX);
    match trigger {
        Trigger::On { point, .. } => visit(point),
        Trigger::When { condition, .. } | Trigger::After { condition: Some(condition), .. } => {
            condition.visit_events(&mut visit)
        }
        _ => {}
    }
    found
}

/// Reports a fault that needs a migration in a scenario that begins none.
pub(super) fn check_fault(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    let (message, span) = if scenario.has_migration() {
        return;
    } else {
        match &fault.action {
            FaultAction::Migrate(_) => ("there is no migration to roll back", fault.action_span),
            _ => {
                if awaits_migration(&fault.trigger) {
                    ("this event occurs only in a migration to KRaft", fault.trigger_span)
                } else {
                    return;
                }
            }
        }
    };
    let finding = Diagnostic::error("scn::no_migration", message).at(span, "");
    walk.report(finding.help("add a fault that begins one, such as `migrate = \"hybrid\"`"));
}

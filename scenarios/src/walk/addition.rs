//! Reads a fault or a condition that is given while a scenario runs.

use super::{Walk, coordination, names};
use crate::diagnostic::{Diagnostic, Report};
use crate::load::Parsed;
use crate::model::{Condition, Fault, FaultAction, Span};
use crate::names::triggers;
use crate::syntax::tree::{Entry, Node, Val};
use crate::syntax::{json, toml};

impl Parsed {
    /// Parses the keys of one `[[fault]]` table, as JSON if `name` ends in `.json` and otherwise as TOML. Also
    /// returns whether the fault has a trigger; without one it is due at once.
    ///
    /// # Errors
    ///
    /// Returns the diagnostics if the fault would be invalid at the end of this scenario.
    pub fn parse_fault(&self, name: &str, text: &str) -> Result<(Fault, bool), Report> {
        let (mut node, errors) = if name.ends_with(".json") { json::parse(text) } else { toml::parse(text) };
        if !errors.is_empty() {
            return Err(Report::new(name, text, errors));
        }
        let has_trigger =
            node.as_table().is_none_or(|table| triggers().any(|(key, _)| table.get(key).is_some()));
        if let (Val::Table(table), false) = (&mut node.value, has_trigger) {
            let now = Node { span: Span::default(), value: Val::Str("0s".to_owned()) };
            table.entries.push(Entry { key: "at".to_owned(), key_span: now.span, node: now });
        }
        let mut walk = Walk::new(text, self.language);
        let fault = walk.fault(&node, self.scenario.faults.len() + 1);
        if let Some(fault) = &fault {
            self.check_added(&mut walk, fault);
        }
        self.finish(walk, name, fault).map(|fault| (fault, has_trigger))
    }

    fn check_added(&self, walk: &mut Walk<'_>, fault: &Fault) {
        if self.scenario.fault(&fault.id).is_some() {
            let finding =
                Diagnostic::error("scn::duplicate_id", format!("two faults are named `{}`", fault.id));
            walk.report(finding.help("give this one another `id`"));
        }
        if fault.phase.is_some() {
            walk.bad_value(fault.span, "a fault that is added to a running cluster takes no `phase`");
        }
        names::expiry(walk, &self.scenario, fault);
        coordination::check_fault(walk, &self.scenario, fault);
        let is_kraft = self.scenario.cluster.zookeeper_count().is_none();
        if matches!(fault.action, FaultAction::Migrate(_)) && !is_kraft && !self.scenario.has_migration() {
            let message =
                "the cluster has no controllers to migrate to: serve a scenario with a `migrate` fault";
            walk.bad_value(fault.action_span, message);
        }
    }

    /// Parses a condition.
    ///
    /// # Errors
    ///
    /// Returns the diagnostics if the condition would be invalid in this scenario.
    pub fn parse_condition(&self, text: &str) -> Result<Condition, Report> {
        let source = format!("'{text}'");
        let mut walk = Walk::new(&source, self.language);
        let condition =
            walk.condition(&Node { span: Span::new(0, source.len()), value: Val::Str(text.into()) });
        self.finish(walk, "condition", condition)
    }

    fn finish<T>(&self, mut walk: Walk<'_>, name: &str, read: Option<T>) -> Result<T, Report> {
        names::references(&mut walk, &self.scenario);
        let report = Report::new(name, walk.text, walk.findings);
        match read {
            Some(read) if report.error_count() == 0 => Ok(read),
            _ => Err(report),
        }
    }
}

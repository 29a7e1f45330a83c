//! Parsing of phases, and the implicit ones: `start` first, `settle` last, and one run phase if the file has
//! none.

use super::Walk;
use crate::diagnostic::Diagnostic;
use crate::model::{Condition, Micros, Phase, PhaseEnd, PhaseKind, Scenario};
use crate::spec;
use crate::syntax::tree::Node;

/// The default timeout of the `start` and `settle` phases.
const DEFAULT_TIMEOUT: Micros = Micros::from_secs(60);
/// How long the default run phase continues after the last scripted fault has completed.
const QUIET_PERIOD: Micros = Micros::from_secs(30);

impl Walk<'_> {
    pub(super) fn phase(&mut self, node: &Node) -> Option<Phase> {
        let fields = self.open_node(&spec::PHASE, node)?;
        let name = fields.node("name").and_then(|node| self.name(node));
        let length = fields.node("for").and_then(|node| self.duration(node));
        let until = fields.node("until").map(|node| self.condition(node));
        let within = fields.node("within").and_then(|node| self.duration(node));
        let heal = fields.node("heal").and_then(|node| self.heal(node));
        let is_settle = name.as_deref() == Some("settle");
        match (fields.get("for"), fields.get("until")) {
            (Some(length), Some(until)) => {
                let finding =
                    Diagnostic::error("scn::two_ends", "a phase cannot have both `for` and `until`");
                self.report(
                    finding
                        .at(length.key_span, "ends after this duration")
                        .at(until.key_span, "ends when this condition holds"),
                );
            }
            (None, None) if !is_settle => {
                let finding =
                    Diagnostic::error("scn::missing_key", "this phase never ends").at(fields.span, "");
                self.report(finding.help("give `for`, or `until` with `within`"));
            }
            _ => {}
        }
        if let (Some(entry), None) = (fields.get("within"), fields.get("until")) {
            self.report(
                Diagnostic::error("scn::stray_key", "`within` requires `until`").at(entry.key_span, ""),
            );
        }
        let span = Some(fields.whole());
        fields.close();
        let end = match until {
            Some(condition) => PhaseEnd::Until { condition: condition?, within },
            None if is_settle && length.is_none() => default_settle_end(),
            None => PhaseEnd::For { length: length? },
        };
        let name = name?;
        let kind = match name.as_str() {
            "start" => PhaseKind::Start,
            "settle" => PhaseKind::Settle,
            _ => PhaseKind::Run,
        };
        Some(Phase { name, kind, end, heal, span })
    }

    /// Adds the implicit phases that the file leaves out, and checks the order of the explicit ones.
    pub(super) fn complete_phases(&mut self, mut phases: Vec<Phase>) -> Vec<Phase> {
        let last = phases.len().saturating_sub(1);
        for (index, phase) in phases.iter().enumerate() {
            let misplaced = match phase.kind {
                PhaseKind::Start => index != 0,
                PhaseKind::Settle => index != last,
                PhaseKind::Run => false,
            };
            if let (true, Some(span)) = (misplaced, phase.span) {
                let span = self.first_line(span);
                let message = format!("phase `{}` is out of order", phase.name);
                let finding = Diagnostic::error("scn::phase_order", message).at(span, "");
                self.report(finding.help("`start` must be the first phase and `settle` the last"));
            }
        }
        let phase =
            |name: &str, kind, end| Phase { name: name.to_owned(), kind, end, heal: None, span: None };
        if !phases.iter().any(|phase| phase.kind == PhaseKind::Start) {
            let end = PhaseEnd::Until { condition: Condition::AllIsrFull, within: Some(DEFAULT_TIMEOUT) };
            phases.insert(0, phase("start", PhaseKind::Start, end));
        }
        if !phases.iter().any(|phase| phase.kind == PhaseKind::Run) {
            // `length::fit` adds the time that the faults need.
            let at_most = QUIET_PERIOD;
            phases.insert(
                1,
                phase("run", PhaseKind::Run, PhaseEnd::AfterFaults { quiet: QUIET_PERIOD, at_most }),
            );
        }
        if !phases.iter().any(|phase| phase.kind == PhaseKind::Settle) {
            phases.push(phase("settle", PhaseKind::Settle, default_settle_end()));
        }
        phases
    }

    /// Reports a fixed-length phase that cannot end within the time limit.
    pub(super) fn check_time_limit(&mut self, scenario: &Scenario) {
        let mut end = Micros(0);
        for phase in &scenario.phases {
            let (PhaseEnd::For { length }, Some(span)) = (&phase.end, phase.span) else { continue };
            end = end.saturating_add(*length);
            if end >= scenario.time_limit {
                let message =
                    format!("the time limit ({}) is reached before this phase ends", scenario.time_limit);
                let finding = Diagnostic::error("scn::phase_after_time_limit", message);
                let help = format!("the phases take {end} plus the startup time: raise `time_limit`");
                return self.report(finding.at(self.first_line(span), "").help(help));
            }
        }
    }
}

fn default_settle_end() -> PhaseEnd {
    let condition = Condition::And(vec![Condition::Drained, Condition::AllIsrFull]);
    PhaseEnd::Until { condition, within: Some(DEFAULT_TIMEOUT) }
}

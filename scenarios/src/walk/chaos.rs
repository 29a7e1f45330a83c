//! Reads and validates a scenario's swarm and chaos settings.

use super::{Fields, Walk};
use crate::diagnostic::Diagnostic;
use crate::model::tables::SHAPES;
use crate::model::{ChaosCrash, ChaosShape, CrashMode, MaxDown, Micros, Value};
use crate::syntax::tree::{Node, Val};

/// The only formula accepted for `max_down`, with whitespace removed.
const REPLICA_MINORITY: &str = "floor((replication_factor-1)/2)";

impl Walk<'_> {
    pub(crate) fn max_down(&mut self, node: &Node) -> Option<MaxDown> {
        let Val::Str(text) = &node.value else {
            return self.int_draw(node, 0, 1_000).map(MaxDown::Count);
        };
        let formula: String = text.chars().filter(|c| !c.is_whitespace()).collect();
        if formula == REPLICA_MINORITY {
            return Some(MaxDown::ReplicaMinority);
        }
        let finding = Diagnostic::error("scn::bad_value", "unknown formula for `max_down`").at(node.span, "");
        self.report(finding.help("write a number, or \"floor((replication_factor - 1) / 2)\""));
        None
    }

    pub(crate) fn shape(&mut self, node: &Node) -> Option<ChaosShape> {
        if node.as_str() == Some("groups") {
            self.not_modelled_yet("the partition shape `groups`", node.span);
            return None;
        }
        self.one_of(node, SHAPES)
    }

    pub(crate) fn effect_does_something(&mut self, effect: &Fields<'_>) {
        if effect.table.entries.is_empty() {
            self.bad_value(effect.span, "this link effect does nothing: give `delay`, `loss` or `bandwidth`");
        }
    }

    pub(crate) fn period(&mut self, node: &Node) -> Option<Micros> {
        let period = self.duration(node)?;
        if period == Micros(0) {
            self.bad_value(node.span, "a mean interval must be greater than 0");
            return None;
        }
        Some(period)
    }
}

/// Returns whether chaos can choose a power failure as its crash mode.
pub(super) fn may_lose_power(crash: &ChaosCrash) -> bool {
    crash.mode.iter().any(|(mode, weight)| *mode == CrashMode::Power && *weight > 0)
}

/// Returns whether `max_down` is a fixed 0, so that no broker may go down.
pub(super) fn allows_none_down(max_down: &MaxDown) -> bool {
    matches!(max_down, MaxDown::Count(Value::Fixed(0)))
}

//! Reads scripted faults. Each has one trigger and one action.

use super::{Fields, Walk};
use crate::diagnostic::Diagnostic;
use crate::model::tables::ON;
use crate::model::{
    ClockFault, DiskMode, Fault, FaultAction, Heal, Micros, Milli, SiteAction, Span, Trigger, Value,
};
use crate::names::actions;
use crate::spec::{self, Need};
use crate::syntax::tree::{Entry, Node, Val};
use crate::table::Table;

/// Returns whether `key` is a fault action, including those that are not modelled yet.
fn is_action(key: &str) -> bool {
    spec::FAULT.key(key).is_some_and(|key| key.action.is_some() || key.need == Need::NotYet)
}

impl Walk<'_> {
    pub(crate) fn fault(&mut self, node: &Node, number: usize) -> Option<Fault> {
        let fields = self.open_node(&spec::FAULT, node)?;
        let id = match fields.node("id") {
            Some(node) => self.name(node),
            None => Some(format!("fault-{number}")),
        };
        let phase = fields.node("phase").and_then(|node| self.text(node));
        let is_permanent = fields.node("for").is_some_and(|node| node.as_str() == Some("forever"));
        let duration = match fields.node("for") {
            Some(node) if !is_permanent => self.draw(node, Walk::duration),
            _ => None,
        };
        let trigger = self.trigger(&fields);
        let action = self.action(&fields);
        if let (Some((action, _)), Some(entry)) = (&action, fields.get("for"))
            && matches!(
                action,
                FaultAction::Restart { .. }
                    | FaultAction::RollingRestart { .. }
                    | FaultAction::Heal { .. }
                    | FaultAction::ExpireSession { .. }
                    | FaultAction::BackupZookeeper { .. }
                    | FaultAction::RestoreZookeeper { .. }
                    | FaultAction::Migrate(_)
                    | FaultAction::Site(SiteAction::Lose(_) | SiteAction::Failover(_))
                    | FaultAction::Znode(_)
                    | FaultAction::Expire(_)
                    | FaultAction::Operate { .. }
                    | FaultAction::Clock(ClockFault { drift: None, freeze: false, .. })
            )
        {
            let message = match action {
                FaultAction::RollingRestart { release: Some(_), .. } => {
                    "an upgrade ends with its last node, so it takes no `for`: roll it back with another `upgrade`".to_owned()
                }
                FaultAction::RollingRestart { .. } => {
                    "a rolling restart ends with its last node, so it takes no `for`".to_owned()
                }
                FaultAction::Migrate(_) => {
                    "a migration ends with its last step, so it takes no `for`: roll it back with `migrate = \"zookeeper\"`".to_owned()
                }
FaultAction::Site(SiteAction::Lose(_)) => "the loss of a site is permanent, so it takes no `for`: for an outage, crash its brokers".to_owned(),
                FaultAction::Clock(_) => "a clock jump is permanent, so it takes no `for`".to_owned(),
                action => format!("`{}` is instantaneous, so it takes no `for`", action.key()),
            };
            self.report(Diagnostic::error("scn::needless_for", message).at(entry.key_span, ""));
        }
        let span = fields.whole();
        fields.close();
        let ((trigger, trigger_span), (action, action_span)) = trigger.zip(action)?;
        Some(Fault {
            id: id?,
            phase,
            trigger,
            action,
            duration,
            is_permanent,
            span,
            trigger_span,
            action_span,
        })
    }

    fn trigger(&mut self, fields: &Fields<'_>) -> Option<(Trigger, Span)> {
        let at = fields.get("at");
        let every = fields.get("every");
        let when = fields.get("when");
        let after = fields.get("after");
        let on = fields.get("on");
        let given: Vec<&Entry> = [at, every, when, on, after].into_iter().flatten().collect();
        let is_pair = given.len() == 2 && (when.is_some() || on.is_some()) && after.is_some();
        let Some(first) = given.first() else {
            self.trigger_options(fields, None);
            if fields.has_unknown_key() {
                return None;
            }
            let finding =
                Diagnostic::error("scn::no_trigger", "this fault has no trigger").at(fields.span, "");
            self.report(finding.help("add a trigger: at, every, when, on, or after"));
            return None;
        };
        if given.len() > 1 && !is_pair {
            let mut finding = Diagnostic::error("scn::two_triggers", "a fault must have exactly one trigger");
            for entry in &given {
                finding = finding.at(entry.key_span, format!("`{}`", entry.key));
            }
            self.report(finding.help(
                "split it into two [[fault]] tables; only `after` may be combined, with `when` or `on`",
            ));
        }
        let options = self.trigger_options(fields, Some(first));
        let condition = when.map(|entry| self.condition(&entry.node));
        let span = Span::new(
            first.key_span.start,
            given.iter().map(|e| e.node.span.end).max().unwrap_or(first.node.span.end),
        );
        let point = on.map(|entry| self.table(&entry.node, &ON));
        let trigger = if let Some(point) = point {
            let after = match after {
                Some(entry) => {
                    let fault = self.text(&entry.node)?;
                    self.refer_fault(&fault, &entry.node);
                    Some(fault)
                }
                None => None,
            };
            Trigger::On { point: point?, after, within: options.within }
        } else if let Some(entry) = after {
            let fault = self.text(&entry.node)?;
            self.refer_fault(&fault, &entry.node);
            let condition = match condition {
                Some(None) => return None,
                Some(parsed) => parsed,
                None => None,
            };
            Trigger::After { fault, condition, once: options.once, within: options.within }
        } else if let Some(condition) = condition {
            Trigger::When { condition: condition?, once: options.once, within: options.within }
        } else if let Some(entry) = at {
            Trigger::At { at: self.draw(&entry.node, Walk::duration)? }
        } else {
            let entry = every?;
            let every = self.draw(&entry.node, Walk::duration)?;
            if every.literals().contains(&&Micros(0)) {
                self.bad_value(entry.node.span, "a period must be greater than 0");
                return None;
            }
            Trigger::Every { every, jitter: options.jitter, count: options.count }
        };
        Some((trigger, span))
    }

    pub(crate) fn point_name(&mut self, node: &Node) -> Option<String> {
        let name = self.text(node)?;
        let known = self.language.point_names();
        if known.contains(&name.as_str()) {
            return Some(name);
        }
        let help = match crate::names::nearest(&name, known.iter().copied()) {
            Some(name) => format!("did you mean `{name}`?"),
            None => "`kafkasim list points` lists the injection points".to_owned(),
        };
        let finding = Diagnostic::error("scn::unknown_point", format!("unknown point `{name}`"));
        self.report(finding.at(node.span, "").help(help));
        None
    }

    /// Reads the keys that apply only to some triggers, and reports those that do not fit the given trigger.
    fn trigger_options(&mut self, fields: &Fields<'_>, trigger: Option<&Entry>) -> TriggerOptions {
        let has = |key| fields.table.get(key).is_some();
        for (key, fits, needs) in [
            ("jitter", has("every"), "every"),
            ("count", has("every"), "every"),
            ("once", has("when"), "when"),
            ("within", has("when") || has("after") || has("on"), "when"),
        ] {
            if let (Some(entry), false, Some(_)) = (fields.table.get(key), fits, trigger) {
                let message = format!("`{key}` requires `{needs}`");
                self.report(Diagnostic::error("scn::stray_key", message).at(entry.key_span, ""));
            }
        }
        TriggerOptions {
            jitter: fields.node("jitter").and_then(|node| self.duration(node)).unwrap_or_default(),
            count: fields.node("count").and_then(|node| self.small_int(node, 1, u32::MAX)),
            once: fields.node("once").and_then(|node| self.boolean(node)).unwrap_or(true),
            within: fields.node("within").and_then(|node| self.duration(node)),
        }
    }

    fn action(&mut self, fields: &Fields<'_>) -> Option<(FaultAction, Span)> {
        // Mark every action key as read, whichever one is given.
        for (action, _) in actions() {
            fields.get(action);
        }
        let given: Vec<&Entry> = fields.table.entries.iter().filter(|entry| is_action(&entry.key)).collect();
        let Some(entry) = given.first() else {
            if fields.has_unknown_key() {
                return None;
            }
            let finding = Diagnostic::error("scn::no_action", "this fault has no action").at(fields.span, "");
            let known: Vec<&str> = actions().map(|(action, _)| action).collect();
            self.report(finding.help(format!("add one of: {}", known.join(", "))));
            return None;
        };
        if given.len() > 1 {
            let mut finding = Diagnostic::error("scn::two_actions", "a fault must have exactly one action");
            for entry in &given {
                finding = finding.at(entry.key_span, format!("`{}`", entry.key));
            }
            self.report(finding.help("split it into two [[fault]] tables"));
        }
        let span = Span::new(entry.key_span.start, entry.node.span.end.max(entry.key_span.end));
        let node = &entry.node;
        // An action that is not modelled yet has no reader. It was reported when the table was opened.
        let read = spec::FAULT.key(&entry.key)?.action?;
        let action = read(self, node)?;
        assert_eq!(action.key(), entry.key, "a fault action's name must equal its key");
        Some((action, span))
    }

    /// Reads a fault action's table. `"TARGET"` is short for `{ target = "TARGET" }`.
    pub(crate) fn target_or_table(
        &mut self,
        node: &Node,
        table: &'static Table<FaultAction>,
    ) -> Option<FaultAction> {
        self.value_or_table(node, "target", table)
    }

    /// Reads a table. Any other value is short for a table that has only `key`, with that value.
    pub(crate) fn value_or_table<T>(
        &mut self,
        node: &Node,
        key: &str,
        table: &'static Table<T>,
    ) -> Option<T> {
        self.table(&node.or_table_with(key), table)
    }

    pub(crate) fn disk_keys_fit(&mut self, fields: &Fields<'_>, mode: &Option<DiskMode>) {
        let mode = mode.map(|mode| if mode == DiskMode::SlowSync { DiskMode::Slow } else { mode });
        for (key, needs, word) in [("delay", DiskMode::Slow, "slow"), ("bytes", DiskMode::Full, "full")] {
            if let Some(entry) = fields.table.get(key)
                && mode.is_some_and(|mode| mode != needs)
            {
                let message = format!("`{key}` requires `mode = \"{word}\"`");
                self.report(Diagnostic::error("scn::stray_key", message).at(entry.key_span, ""));
            }
        }
    }

    pub(crate) fn expire_keys_fit(&mut self, fields: &Fields<'_>) {
        let has = |key| fields.table.get(key).is_some();
        if has("group") == has("transaction") || has("client_id") && !has("group") {
            self.bad_value(fields.span, "give either `group`, optionally with `client_id`, or `transaction`");
        }
    }

    pub(crate) fn clock_keys_fit(
        &mut self,
        fields: &Fields<'_>,
        drift: &Option<Milli>,
        freeze: &Option<bool>,
    ) {
        let has = |key| fields.table.get(key).is_some();
        let message = match (drift, *freeze == Some(true)) {
            (Some(_), true) => "a clock cannot both drift and freeze: give `drift` or `freeze`",
            (Some(Milli(100_001..)), _) => "`drift` must be at most 100: for more, use `jump`",
            (None, false) if !has("jump") && !has("back") && !has("drift") => {
                "this clock fault has no effect: give `jump`, `back`, `drift` or `freeze`"
            }
            _ => return,
        };
        self.bad_value(fields.span, message);
    }

    /// Reads what to heal: `"all"`, one fault id, or a list of ids.
    pub(crate) fn heal(&mut self, node: &Node) -> Option<Heal> {
        if node.as_str() == Some("all") {
            return Some(Heal::All);
        }
        let nodes = match &node.value {
            Val::Array(items) => items.as_slice(),
            _ => std::slice::from_ref(node),
        };
        let ids: Vec<String> = nodes
            .iter()
            .filter_map(|node| {
                let id = self.text(node)?;
                self.refer_fault(&id, node);
                Some(id)
            })
            .collect();
        if ids.len() != nodes.len() {
            return None;
        }
        Some(Heal::Faults(ids))
    }
}

struct TriggerOptions {
    jitter: Micros,
    count: Option<u32>,
    once: bool,
    within: Option<Micros>,
}

/// Returns the maximum that a sampled duration can take, or 0 if it is absent.
pub(super) fn longest(value: &Option<Value<Micros>>) -> Micros {
    value.as_ref().and_then(Value::max).unwrap_or_default()
}

//! Substitution of `[params]`: a string that consists only of `"${x}"` is replaced by that parameter's value,
//! keeping its type.

use std::collections::BTreeMap;

use super::Walk;
use crate::diagnostic::Diagnostic;
use crate::syntax::tree::{Node, Table, Val};

/// Replaces every reference in `root` and returns the parameters as text.
pub(super) fn resolve(walk: &mut Walk<'_>, root: &mut Table) -> BTreeMap<String, String> {
    let Some(entry) = root.get("params") else {
        let none = Table::default();
        substitute_all(walk, root, &none);
        return BTreeMap::new();
    };
    let Some(params) = entry.node.as_table().cloned() else {
        let node = entry.node.clone();
        walk.wrong_type(&node, "[params] must be a table");
        return BTreeMap::new();
    };
    substitute_all(walk, root, &params);
    params.entries.iter().map(|entry| (entry.key.clone(), entry.node.to_text())).collect()
}

/// Substitutes parameters in all top-level entries except `params` itself.
fn substitute_all(walk: &mut Walk<'_>, root: &mut Table, params: &Table) {
    for entry in &mut root.entries {
        if entry.key != "params" {
            substitute(walk, &mut entry.node, params);
        }
    }
}

fn substitute(walk: &mut Walk<'_>, node: &mut Node, params: &Table) {
    match &mut node.value {
        Val::Array(items) => {
            for item in items.iter_mut() {
                substitute(walk, item, params);
            }
        }
        Val::Table(table) => {
            for entry in &mut table.entries {
                substitute(walk, &mut entry.node, params);
            }
        }
        Val::Str(text) => {
            let Some(name) = text.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')) else {
                if text.contains("${") {
                    let message = "a parameter reference must be the whole value, not part of a string";
                    walk.report(Diagnostic::error("scn::partial_param", message).at(node.span, ""));
                }
                return;
            };
            match params.get(name) {
                Some(param) => node.value = param.node.value.clone(),
                None => {
                    let known: Vec<&str> = params.entries.iter().map(|entry| entry.key.as_str()).collect();
                    walk.unknown_word("scn::unknown_param", "parameter", name, &known, node.span);
                }
            }
        }
        _ => {}
    }
}

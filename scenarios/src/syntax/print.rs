//! The tree as TOML, in the way in which the shipped files are written.

use std::fmt::Write;

use super::tree::{Node, Table, Val};

/// The file with this tree. What each key `is_wanted` for stays, in its order; comments are lost.
pub(crate) fn print(root: &Node, is_wanted: &dyn Fn(&str) -> bool) -> String {
    let mut text = String::new();
    let entries = root.as_table().map(|table| table.entries.as_slice()).unwrap_or_default();
    let wanted = || entries.iter().filter(|entry| is_wanted(&entry.key));
    let is_inline = |node: &Node| node.as_table().is_none() && tables(node).is_none();
    for entry in wanted().filter(|entry| is_inline(&entry.node)) {
        line(&mut text, &key(&entry.key), &entry.node);
    }
    for entry in wanted() {
        if let Some(table) = entry.node.as_table() {
            section(&mut text, &key(&entry.key), table);
        }
        for one in tables(&entry.node).into_iter().flatten() {
            let _ = write!(text, "\n[[{}]]\n", key(&entry.key));
            one.entries.iter().for_each(|own| line(&mut text, &key(&own.key), &own.node));
        }
    }
    text
}

/// A table with a header; tables in it have their own.
fn section(text: &mut String, name: &str, table: &Table) {
    let is_own = |node: &Node| name == "chaos" && node.as_table().is_some();
    if name.ends_with(".config") {
        let _ = write!(text, "\n[{name}]\n");
        configs("", table).iter().for_each(|own| _ = writeln!(text, "{own}"));
        return;
    }
    let (own, inline): (Vec<_>, Vec<_>) =
        table.entries.iter().partition(|entry| entry.key == "config" || is_own(&entry.node));
    if !inline.is_empty() || own.is_empty() {
        let _ = write!(text, "\n[{name}]\n");
    }
    inline.iter().for_each(|entry| line(text, &key(&entry.key), &entry.node));
    for entry in own {
        let name = format!("{name}.{}", key(&entry.key));
        match entry.node.as_table() {
            Some(table) => section(text, &name, table),
            None => line(text, &name, &entry.node),
        }
    }
}

/// The elements, if it is a list of tables and nothing else.
fn tables(node: &Node) -> Option<Vec<&Table>> {
    let items = node.as_array().filter(|items| !items.is_empty())?;
    items.iter().map(Node::as_table).collect()
}

fn line(text: &mut String, key: &str, node: &Node) {
    let _ = writeln!(text, "{key} = {}", value(node, key == "config"));
}

/// Kafka's names keep their dots.
fn configs(prefix: &str, table: &Table) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in &table.entries {
        // In TOML a key with a value cannot be the way to another one.
        let is_way = |one: &str, to: &str| to.strip_prefix(one).is_some_and(|rest| rest.starts_with('.'));
        let clashes = table.entries.iter().any(|other| is_way(&other.key, &entry.key));
        let words: Vec<String> =
            if clashes { vec![key(&entry.key)] } else { entry.key.split('.').map(key).collect() };
        let name = format!("{prefix}{}", words.join("."));
        match entry.node.as_table() {
            Some(table) => lines.extend(configs(&format!("{name}."), table)),
            None => lines.push(format!("{name} = {}", value(&entry.node, false))),
        }
    }
    lines
}

/// In one line.
pub(crate) fn value(node: &Node, is_config: bool) -> String {
    match &node.value {
        Val::Str(text) => string(text),
        Val::Int(number) => number.to_string(),
        Val::Decimal(number) => number.clone(),
        Val::Bool(is_so) => is_so.to_string(),
        // No key takes one: such a file was refused.
        Val::Date => "\"\"".to_owned(),
        Val::Array(items) => {
            let items: Vec<String> = items.iter().map(|item| value(item, false)).collect();
            format!("[{}]", items.join(", "))
        }
        Val::Table(table) if table.entries.is_empty() => "{}".to_owned(),
        Val::Table(table) if is_config => format!("{{ {} }}", configs("", table).join(", ")),
        Val::Table(table) => {
            let one = |entry: &super::tree::Entry| {
                format!("{} = {}", key(&entry.key), value(&entry.node, entry.key == "config"))
            };
            let entries: Vec<String> = table.entries.iter().map(one).collect();
            format!("{{ {} }}", entries.join(", "))
        }
    }
}

fn key(name: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    if !name.is_empty() && name.chars().all(is_bare) { name.to_owned() } else { string(name) }
}

/// A basic string: what JSON escapes TOML reads alike, apart from the character that only TOML forbids.
fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}

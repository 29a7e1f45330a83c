//! Prints the syntax tree as TOML, in the style of the shipped scenario files.

use std::fmt::Write;

use super::tree::{Node, Table, Val};

/// Prints the top-level keys for which `is_wanted` is true, in their order. Comments are lost.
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
        for element in tables(&entry.node).into_iter().flatten() {
            let _ = write!(text, "\n[[{}]]\n", key(&entry.key));
            for field in &element.entries {
                line(&mut text, &key(&field.key), &field.node);
            }
        }
    }
    text
}

/// Prints a table with a header. Nested config and chaos tables get their own headers.
fn section(text: &mut String, name: &str, table: &Table) {
    let has_header = |node: &Node| name == "chaos" && node.as_table().is_some();
    if name.ends_with(".config") {
        let _ = write!(text, "\n[{name}]\n");
        for config_line in configs("", table).iter() {
            _ = writeln!(text, "{config_line}");
        }
        return;
    }
    let (sections, inline): (Vec<_>, Vec<_>) =
        table.entries.iter().partition(|entry| entry.key == "config" || has_header(&entry.node));
    if !inline.is_empty() || sections.is_empty() {
        let _ = write!(text, "\n[{name}]\n");
    }
    for entry in inline.iter() {
        line(text, &key(&entry.key), &entry.node);
    }
    for entry in sections {
        let name = format!("{name}.{}", key(&entry.key));
        match entry.node.as_table() {
            Some(table) => section(text, &name, table),
            None => line(text, &name, &entry.node),
        }
    }
}

/// Returns the elements of a non-empty list that contains only tables.
fn tables(node: &Node) -> Option<Vec<&Table>> {
    let items = node.as_array().filter(|items| !items.is_empty())?;
    items.iter().map(Node::as_table).collect()
}

fn line(text: &mut String, key: &str, node: &Node) {
    let _ = writeln!(text, "{key} = {}", value(node, key == "config"));
}

/// Returns one line per config, with Kafka's names as dotted keys.
fn configs(prefix: &str, table: &Table) -> Vec<String> {
    let mut lines = Vec::new();
    for entry in &table.entries {
        // In TOML, a key with a value cannot also be a prefix of a dotted key.
        let is_prefix =
            |prefix: &str, to: &str| to.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('.'));
        let clashes = table.entries.iter().any(|other| is_prefix(&other.key, &entry.key));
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

/// Prints a value on one line.
pub(crate) fn value(node: &Node, is_config: bool) -> String {
    match &node.value {
        Val::Str(text) => string(text),
        Val::Int(number) => number.to_string(),
        Val::Decimal(number) => number.clone(),
        Val::Bool(flag) => flag.to_string(),
        // No key accepts a date, so such a file was already rejected.
        Val::Date => "\"\"".to_owned(),
        Val::Array(items) => {
            let items: Vec<String> = items.iter().map(|item| value(item, false)).collect();
            format!("[{}]", items.join(", "))
        }
        Val::Table(table) if table.entries.is_empty() => "{}".to_owned(),
        Val::Table(table) if is_config => format!("{{ {} }}", configs("", table).join(", ")),
        Val::Table(table) => {
            let print_entry = |entry: &super::tree::Entry| {
                format!("{} = {}", key(&entry.key), value(&entry.node, entry.key == "config"))
            };
            let entries: Vec<String> = table.entries.iter().map(print_entry).collect();
            format!("{{ {} }}", entries.join(", "))
        }
    }
}

pub(crate) fn key(name: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    if !name.is_empty() && name.chars().all(is_bare) { name.to_owned() } else { string(name) }
}

/// Prints a TOML basic string. JSON's escapes are valid TOML; DEL must be escaped in addition.
pub(crate) fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}

//! Writes a changed scenario into the text of its file, and keeps the comments and the layout of everything else.
//!
//! Tables are compared by the dotted paths of their values, because a file may write a config as `a.b`, as `"a.b"` or
//! below a header.

use scenarios::draft::Draft;
use toml_edit::{Array, ArrayOfTables, DocumentMut, InlineTable, Item, RawString, Table, TableLike, Value};

/// Applies the difference between two drafts to the text from which the first was made.
pub(super) fn patch(text: &str, before: &Draft, after: &Draft) -> Result<String, String> {
    let before = parse(&before.to_string())?;
    let after = parse(&after.to_string())?;
    let mut document = parse(text)?;
    patch_table(document.as_item_mut(), before.as_item(), after.as_item());
    Ok(print(&document, text))
}

/// Removes a top-level key from a text.
pub(super) fn without(text: &str, key: &str) -> Result<String, String> {
    let mut document = parse(text)?;
    document.remove(key);
    Ok(print(&document, text))
}

fn parse(text: &str) -> Result<DocumentMut, String> {
    text.parse()
        .map_err(|error: toml_edit::TomlError| format!("the file is not valid TOML: {}", error.message()))
}

/// Prints a document with the line endings of the original.
fn print(document: &DocumentMut, original: &str) -> String {
    // `toml_edit` groups the dotted keys of an inline table by their first word. Where that is the only change, undo it.
    let reprinted = parse(original).map(|unchanged| unchanged.to_string()).unwrap_or_default();
    let letters = |line: &str| {
        let mut letters = Vec::from(line.replace(' ', ""));
        letters.sort_unstable();
        letters
    };
    let mut regrouped: Vec<_> = reprinted.lines().zip(original.lines()).collect();
    regrouped.retain(|(new, old)| new != old && new.contains('{') && letters(new) == letters(old));
    let mut text = String::new();
    for line in document.to_string().lines() {
        text += regrouped.iter().find(|(new, _)| *new == line).map_or(line, |(_, old)| old);
        text += if original.contains("\r\n") { "\r\n" } else { "\n" };
    }
    text
}

/// A value or a list in a table, at any depth.
struct Leaf<'a> {
    /// The dotted path.
    path: String,
    /// The keys from the table to the leaf, each with its item. The last is the leaf.
    chain: Vec<(&'a str, &'a Item)>,
}

impl Leaf<'_> {
    fn item(&self) -> &Item {
        self.chain.last().expect("a leaf has a key").1
    }
}

fn leaves(table: &Item) -> Vec<Leaf<'_>> {
    let mut all = Vec::new();
    for (key, item) in table.as_table_like().into_iter().flat_map(TableLike::iter) {
        let inner = leaves(item);
        if inner.is_empty() {
            all.push(Leaf { path: key.to_owned(), chain: vec![(key, item)] });
        }
        for Leaf { path, chain } in inner {
            all.push(Leaf { path: format!("{key}.{path}"), chain: [vec![(key, item)], chain].concat() });
        }
    }
    all
}

/// Returns whether two items of printed drafts are equal.
fn is_same(a: &Item, b: &Item) -> bool {
    let text = |item: &Item| Some(item.clone().into_value().ok()?.decorated("", "").to_string());
    text(a) == text(b)
}

fn patch_table(target: &mut Item, before: &Item, after: &Item) {
    let before = leaves(before);
    let after = leaves(after);
    for old in &before {
        // The key of an empty table stays if the table has got values.
        let is_parent =
            |new: &Leaf<'_>| old.item().is_table_like() && rest_of(&new.path, &old.path).is_some();
        if !after.iter().any(|new| new.path == old.path || is_parent(new)) {
            remove(target, &old.path);
        }
    }
    for new in &after {
        match (before.iter().find(|old| old.path == new.path), find(target, &new.path)) {
            (Some(old), _) if is_same(old.item(), new.item()) => {}
            (Some(old), Some(item)) => patch_item(item, old.item(), new.item()),
            _ => insert(target, &new.chain),
        }
    }
}

fn patch_item(target: &mut Item, before: &Item, after: &Item) {
    match (tables(target), tables(before), tables(after)) {
        (Some(elements), Some(before), Some(after)) => match target.as_array_mut() {
            Some(list) => patch_inline_list(list, &before, &after),
            None => *target = with_headers(patch_list(elements, &before, &after)),
        },
        _ => {
            let decor = target.as_value().map(|old| old.decor().clone()).unwrap_or_default();
            let mut value = value_of(after);
            *value.decor_mut() = decor;
            *target = Item::Value(value);
        }
    }
}

/// Patches a list of inline tables. The comment at the end of a table's line moves with that table.
fn patch_inline_list(list: &mut Array, before: &[Item], after: &[Item]) {
    let text = |raw: Option<&RawString>| raw.and_then(RawString::as_str).unwrap_or_default().to_owned();
    let mut gaps = vec![String::new(); list.len() + 1];
    for (index, value) in list.iter().enumerate() {
        gaps[index] += &text(value.decor().prefix());
        gaps[index + 1] += &text(value.decor().suffix());
    }
    gaps[list.len()] += &text(Some(list.trailing()));
    // Each gap has the end of a line, and then what precedes the next table.
    let gaps: Vec<_> = gaps.iter().map(|gap| gap.split_at(gap.find('\n').unwrap_or(0))).collect();
    let indent = if gaps.iter().any(|(_, rest)| rest.contains('\n')) { "\n  " } else { " " };
    let elements =
        list.iter().zip(gaps.windows(2)).map(|(value, gaps)| value.clone().decorated(gaps[0].1, gaps[1].0));
    let elements = patch_list(elements.map(Item::Value).collect(), before, after);
    let join = |line_end: &str, rest: &str| {
        if line_end.contains('#') && !rest.starts_with('\n') {
            format!("{line_end}\n{rest}")
        } else {
            format!("{line_end}{rest}")
        }
    };
    list.clear();
    let mut line_end = gaps[0].0.to_owned();
    for element in elements {
        let value = element.as_value().cloned().unwrap_or_else(|| value_of(&element).decorated(indent, ""));
        let prefix = join(&line_end, &text(value.decor().prefix()));
        line_end = text(value.decor().suffix());
        list.push_formatted(value.decorated(prefix, ""));
    }
    list.set_trailing(join(&line_end, gaps[gaps.len() - 1].1));
}

/// Changes, removes and adds the tables that are between the unchanged start and end of a list.
fn patch_list(mut targets: Vec<Item>, before: &[Item], after: &[Item]) -> Vec<Item> {
    let start = before.iter().zip(after).take_while(|(old, new)| is_same(old, new)).count();
    let from_end = before[start..].iter().rev().zip(after[start..].iter().rev());
    let end = from_end.take_while(|(old, new)| is_same(old, new)).count();
    let old_end = before.len() - end;
    let new_end = after.len() - end;
    let common_end = old_end.min(new_end);
    for index in start..common_end {
        // A draft sorts the clusters, so that a table may have another index in the file.
        let name = |table: &Item| table.get("name").and_then(Item::as_str).map(str::to_owned);
        let by_name = targets.iter().position(|table| name(table) == name(&before[index]));
        let place = match by_name {
            Some(moved) if name(&targets[index]) != name(&before[index]) => moved,
            _ => index,
        };
        patch_table(&mut targets[place], &before[index], &after[index]);
    }
    targets.splice(common_end..old_end, after[common_end..new_end].iter().map(detached));
    targets
}

/// Returns the elements of a list of tables, however it is written.
fn tables(list: &Item) -> Option<Vec<Item>> {
    match list {
        Item::ArrayOfTables(tables) => Some(tables.iter().cloned().map(Item::Table).collect()),
        Item::Value(Value::Array(values))
            if !values.is_empty() && values.iter().all(Value::is_inline_table) =>
        {
            Some(values.iter().cloned().map(Item::Value).collect())
        }
        _ => None,
    }
}

fn with_headers(tables: Vec<Item>) -> Item {
    Item::ArrayOfTables(
        tables.into_iter().filter_map(|table| table.into_table().ok()).collect::<ArrayOfTables>(),
    )
}

/// Returns an item as it is written after `=`.
fn value_of(item: &Item) -> Value {
    let mut value = item.clone().into_value().expect("a parsed item has a value");
    value.decor_mut().clear();
    value
}

/// Copies an item without its positions in its document, so that it is printed where it is put.
fn detached(item: &Item) -> Item {
    match item {
        Item::Table(table) => {
            let mut copy: Table = table.iter().map(|(key, item)| (key, detached(item))).collect();
            copy.set_implicit(table.is_implicit());
            copy.set_dotted(table.is_dotted());
            Item::Table(copy)
        }
        Item::ArrayOfTables(_) => with_headers(tables(item).iter().flatten().map(detached).collect()),
        _ => Item::Value(value_of(item)),
    }
}

/// Returns what follows a key in a dotted path that starts with it.
fn rest_of<'a>(path: &'a str, key: &str) -> Option<&'a str> {
    path.strip_prefix(key)?.strip_prefix('.')
}

/// Returns the keys that lead to a dotted path.
fn keys_of(table: &Item, path: &str) -> Option<Vec<String>> {
    for (key, item) in table.as_table_like()?.iter() {
        if key == path {
            return Some(vec![key.to_owned()]);
        }
        if let Some(rest) = rest_of(path, key).and_then(|rest| keys_of(item, rest)) {
            return Some([vec![key.to_owned()], rest].concat());
        }
    }
    None
}

fn find<'a>(mut item: &'a mut Item, path: &str) -> Option<&'a mut Item> {
    for key in keys_of(item, path)? {
        item = item.as_table_like_mut()?.get_mut(&key)?;
    }
    Some(item)
}

/// Removes a key, and the tables that become empty.
fn remove(target: &mut Item, path: &str) {
    let Some(key) = keys_of(target, path).and_then(|keys| keys.into_iter().next()) else { return };
    let Some(table) = target.as_table_like_mut() else { return };
    let mut is_empty = true;
    if let (Some(rest), Some(child)) = (rest_of(path, &key), table.get_mut(&key)) {
        remove(child, rest);
        is_empty = child.as_table_like().is_some_and(TableLike::is_empty);
    }
    if is_empty {
        table.remove(&key);
    }
    normalize_spaces(target);
}

/// Adds a leaf. A missing table gets the style that it has in the chain.
fn insert(target: &mut Item, chain: &[(&str, &Item)]) {
    let is_inline = target.is_inline_table();
    let (Some(table), [(key, item), rest @ ..]) = (target.as_table_like_mut(), chain) else { return };
    let leaf = chain[chain.len() - 1].1;
    let new = if is_inline { Item::Value(value_of(leaf)) } else { detached(leaf) };
    match table.get_mut(key) {
        None if rest.is_empty() => _ = table.insert(key, new),
        None => insert(table.entry(key).or_insert(empty_like(item, is_inline)), rest),
        Some(child) if child.is_table_like() && !rest.is_empty() => insert(child, rest),
        // A config whose name is the start of that of another one can only be written in quotes.
        Some(_) if !rest.is_empty() => {
            table.insert(&chain.iter().map(|(key, _)| *key).collect::<Vec<_>>().join("."), new);
        }
        Some(child) if leaf.is_table_like() => *child = new,
        Some(_) => {
            let siblings = table.remove(key).unwrap_or_default();
            for sibling in leaves(&siblings) {
                table.insert(&format!("{key}.{}", sibling.path), detached(sibling.item()));
            }
            table.insert(key, new);
        }
    }
    normalize_spaces(target);
}

fn empty_like(model: &Item, is_inline: bool) -> Item {
    let is_dotted = model.as_table_like().is_some_and(TableLike::is_dotted);
    if is_inline || model.is_inline_table() && !is_dotted {
        let mut table = InlineTable::new();
        table.set_dotted(is_dotted);
        return Item::Value(table.into());
    }
    let mut table = Table::new();
    table.set_dotted(is_dotted);
    table.set_implicit(true);
    Item::Table(table)
}

/// Resets the spaces in an inline table of one line, which depend on which value is the last.
fn normalize_spaces(item: &mut Item) {
    fn reset(table: &mut InlineTable) {
        table.fmt();
        table.set_trailing("");
        for (_, value) in table.iter_mut() {
            if let Some(inner) = value.as_inline_table_mut() {
                reset(inner);
            }
        }
    }
    if !value_of(item).to_string().contains('\n')
        && let Some(table) = item.as_inline_table_mut()
    {
        reset(table);
    }
}

#[cfg(test)]
mod tests {
    use scenarios::Overrides;
    use simulator::language::LANGUAGE;

    use super::*;

    fn patched(text: &str, edit: impl FnOnce(&mut Draft)) -> String {
        let before = Draft::parse(text).unwrap();
        let mut after = before.clone();
        edit(&mut after);
        patch(text, &before, &after).unwrap()
    }

    #[test]
    fn comments_stay_with_their_keys_and_tables() {
        let text = "# top\nformat = 1\n\n# first\n[[fault]]\nat = '1s'\n\n# second\n[[fault]]\nat  = '2s'   # why\n\n\
                    [expect] # last\nverdict = 'pass'\n";
        assert_eq!(patched(text, |_| {}), text);
        assert_eq!(patched(text, |draft| draft.set("fault.1.at", "'3s'")), text.replace("'2s'", "\"3s\""));
        assert_eq!(
            patched(text, |draft| draft.remove("fault.0")),
            text.replace("\n# first\n[[fault]]\nat = '1s'\n", "")
        );
        assert_eq!(
            patched(text, |draft| draft.push("fault", "{ at = '4s' }")),
            text.replace("[expect]", "[[fault]]\nat = \"4s\"\n\n[expect]")
        );
        assert_eq!(patched(text, |draft| draft.set("seed", "7")), text.replace("= 1\n", "= 1\nseed = 7\n"));
    }

    #[test]
    fn comments_stay_with_the_tables_of_an_inline_list() {
        let text = "fault = [\n  { at = '1s' }, # first\n  { at = '2s' }, # second\n]\n";
        assert_eq!(
            patched(text, |draft| draft.remove("fault.0")),
            "fault = [\n  { at = '2s' }, # second\n]\n"
        );
        let longer = patched(text, |draft| draft.push("fault", "{ at = '3s' }"));
        assert_eq!(longer, text.replace(']', "  { at = \"3s\" },\n]"));
    }

    #[test]
    fn an_unchanged_inline_table_keeps_its_order() {
        let text =
            "format = 1\n[[topic]]\nconfig = { retention.ms = 1, flush.ms = 2, retention.bytes = 3 }\n";
        assert_eq!(patched(text, |draft| draft.set("format", "2")), text.replace("format = 1", "format = 2"));
    }

    #[test]
    fn a_config_is_found_however_it_is_written() {
        for (config, expected) in [
            ("config = { retention.ms = 1 }", "config = { retention.ms = 2, retention.bytes = 3 }"),
            ("config = { 'retention.ms' = 1 }", "config = { 'retention.ms' = 2, retention.bytes = 3 }"),
            ("config = {}", "config = { retention.ms = 2, retention.bytes = 3 }"),
            ("config.retention.ms = 1", "config.retention.ms = 2\nconfig.retention.bytes = 3"),
            (
                "[topic.config]\nretention.ms = 1 # a",
                "[topic.config]\nretention.ms = 2 # a\nretention.bytes = 3",
            ),
        ] {
            let text = patched(&format!("[[topic]]\n{config}\n"), |draft| {
                draft.set("topic.0.config.retention.ms", "2");
                draft.set("topic.0.config.retention.bytes", "3");
            });
            assert_eq!(text, format!("[[topic]]\n{expected}\n"));
        }
    }

    #[test]
    fn the_name_of_a_config_may_start_with_that_of_another() {
        for (first, second) in [("log.dirs", "log.dirs.x"), ("log.dirs.x", "log.dirs")] {
            let text = format!("[broker.config]\r\n{first} = 1\r\n");
            let text = patched(&text, |draft| draft.set(&format!("broker.config.{second}"), "2"));
            let value =
                |name| Draft::parse(&text).unwrap().get(&format!("broker.config.{name}")).unwrap().value;
            assert_eq!([value(first), value(second)], ["1", "2"], "{text}");
            assert_eq!(text.matches('\n').count(), text.matches("\r\n").count());
        }
    }

    #[test]
    fn every_variant_of_a_shipped_scenario_can_be_written_into_its_file() {
        let values = |draft: &Draft| {
            let leaves = draft.parts().into_iter().filter(|part| part.is_leaf);
            leaves.map(|part| (part.path, part.value)).collect::<std::collections::BTreeMap<_, _>>()
        };
        let mut count = 0;
        for file in scenarios::shipped::files("../../scenarios".as_ref()).unwrap() {
            let text = std::fs::read_to_string(&file.path).unwrap();
            let variants = parse(&text).ok().and_then(|document| tables(document.get("variant")?));
            if file.name.starts_with("museum/") {
                continue;
            }
            for variant in variants.unwrap_or_default().iter() {
                let overrides =
                    Overrides { variant: variant["name"].as_str().map(str::to_owned), set: Vec::new() };
                let after = Draft::of(&LANGUAGE.parse_with("a.toml", &text, &overrides).unwrap());
                let patched = patch(&text, &Draft::parse(&text).unwrap(), &after).unwrap();
                assert_eq!(
                    values(&Draft::parse(&patched).unwrap()),
                    values(&after),
                    "{}:\n{patched}",
                    file.name
                );
                count += 1;
            }
        }
        assert!(count > 100, "{count}");
    }
}

//! The code has none of the forms that the style rules in `CONTRIBUTING.md` reject and Clippy has no lint for.

use std::path::{Path, PathBuf};

const TUPLE_ASSIGNMENT: &str = "a tuple is assigned to a tuple pattern; write one statement for each value";
const FROM_ITER: &str = "`::from_iter(..)`; write `.collect()`";
const GUARDED_WILDCARD: &str = "`_ if condition =>`; write an early return, or `if`";

/// Returns the Rust files below a directory, except build output.
fn rust_files(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in directory.read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.ends_with("target") {
            found.extend(rust_files(&path));
        } else if path.extension() == Some("rs".as_ref()) {
            found.push(path);
        }
    }
    found
}

/// Returns the length of the comment, string or character literal at the start of a text, if there is one.
fn comment_or_literal(text: &str) -> Option<usize> {
    let through = |from: usize, end: &str| Some(from + text[from..].find(end)? + end.len());
    match text.as_bytes() {
        [b'/', b'/', ..] => text.find('\n'),
        [b'/', b'*', ..] => through(2, "*/"),
        [b'\'', b'\\', ..] => through(3, "'"),
        [b'\'', _, b'\'', ..] => Some(3),
        [b'r', b'#' | b'"', ..] => {
            let hashes = text[1..].bytes().take_while(|byte| *byte == b'#').count();
            text[1 + hashes..].strip_prefix('"')?;
            through(2 + hashes, &format!("\"{}", "#".repeat(hashes)))
        }
        [b'"', ..] => {
            let mut at = 1;
            while text.as_bytes()[at] != b'"' {
                at += if text.as_bytes()[at] == b'\\' { 2 } else { 1 };
            }
            Some(at + 1)
        }
        _ => None,
    }
}

/// Returns a source text in which only the line breaks of comments and literals are left.
fn code_of(mut source: &str) -> String {
    let mut code = String::new();
    while let Some(first) = source.chars().next() {
        if let Some(length) = comment_or_literal(source) {
            code.extend(source[..length].matches('\n'));
            source = &source[length..];
        } else {
            code.push(first);
            source = &source[first.len_utf8()..];
        }
    }
    code
}

/// Returns what follows the tuple at the start of some code, if there is one.
fn after_tuple(code: &str) -> Option<&str> {
    let inside = code.trim_start().strip_prefix('(')?;
    let mut depth = 0;
    let mut has_comma = false;
    for (at, letter) in inside.char_indices() {
        match letter {
            ')' if depth == 0 => return has_comma.then(|| &inside[at + 1..]),
            ',' if depth == 0 => has_comma = true,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Returns what follows `(a, b) = (x, y)` at the start of some code. It may have a `let` and a type.
fn after_tuple_assignment(code: &str) -> Option<&str> {
    let mut rest = after_tuple(code.strip_prefix("let ").unwrap_or(code))?;
    if let Some(annotation) = rest.strip_prefix(':') {
        rest = after_tuple(annotation)?;
    }
    after_tuple(rest.strip_prefix(" =")?)
}

/// Returns whether some code starts with a whole statement, or the body of an arm, that assigns a tuple to a tuple.
fn is_tuple_assignment(code: &str) -> bool {
    let rest = after_tuple_assignment(code.trim_start());
    rest.is_some_and(|rest| rest.trim_start().starts_with([';', ',', '}']))
}

/// Returns the rejected forms in a formatted source text, each with its line number.
fn rejected(source: &str) -> Vec<(usize, &'static str)> {
    let code = code_of(source);
    let mut found = Vec::new();
    let mut rest = code.as_str();
    for (number, line) in (1..).zip(code.split_inclusive('\n')) {
        let arm_body = line.find("=> ").map(|at| &rest[at + 2..]);
        if !line.trim().is_empty() && (is_tuple_assignment(rest) || arm_body.is_some_and(is_tuple_assignment))
        {
            found.push((number, TUPLE_ASSIGNMENT));
        }
        if line.contains("::from_iter(") {
            found.push((number, FROM_ITER));
        }
        if line.trim_start().starts_with("_ if ") {
            found.push((number, GUARDED_WILDCARD));
        }
        rest = &rest[line.len()..];
    }
    found
}

#[test]
fn the_code_has_no_rejected_form() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut found = Vec::new();
    for path in ["broker", "reports", "scenarios", "sim"].iter().flat_map(|name| rust_files(&root.join(name)))
    {
        for (number, message) in rejected(&std::fs::read_to_string(&path).unwrap()) {
            found.push(format!("{}:{number}: {message}", path.strip_prefix(&root).unwrap().display()));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn each_rejected_form_is_found_and_similar_code_is_not() {
    for (source, message) in [
        ("let (a, mut b) = (x, f(y, ')'));", TUPLE_ASSIGNMENT),
        ("let (a, b): (u8, Vec<u8>) =\n    (\n        x,\n        y,\n    );", TUPLE_ASSIGNMENT),
        ("(self.a, self.b) = (x, \"\\\"\");", TUPLE_ASSIGNMENT),
        ("Some(x) => (a, b) = (x, y),", TUPLE_ASSIGNMENT),
        ("let all = Vec::from_iter(items);", FROM_ITER),
        ("    _ if is_late => return,", GUARDED_WILDCARD),
    ] {
        assert_eq!(rejected(&format!("// A comment.\n{source}\n")), [(2, message)], "{source}");
    }
    for source in [
        "let (Some(a), Some(b)) = (x, y) else { return };",
        "if let (Some(a), Some(b)) = (x, y) {}",
        "let (a, b) = (x).method();",
        "let (a, b) = (x, y).method();",
        "Some(_) if is_late => (a, b),",
        "fn from_iter(items: I) -> Self {}",
        "// Vec::from_iter(items)\n",
        "let text = r#\"a \"\n_ if b\"#;",
    ] {
        assert_eq!(rejected(source), [], "{source}");
    }
}

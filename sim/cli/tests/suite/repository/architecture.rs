//! Tests the layering inside of the engine and the checks, which no crate boundary enforces.

use std::path::{Path, PathBuf};

/// The modules of the engine, from the lowest layer to the highest.
const MODULES: &[&str] = &["world", "host", "client", "workload", "nemesis"];
/// The modules in which the scheduler's name may appear.
const SCHEDULED: [&str; 2] = ["world", "host"];

/// Returns the module of every `crate::NAME` in a text, ignoring comments. Also handles
/// `crate::{a, b::c}`.
fn modules_used(text: &str) -> Vec<String> {
    let code: Vec<&str> = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let code = code.join("\n");
    let mut used = Vec::new();
    for (at, _) in code.match_indices("crate::") {
        let rest = &code[at + "crate::".len()..];
        match rest.strip_prefix('{') {
            Some(group) => used.extend(heads_of_group(group)),
            None => used.push(word(rest)),
        }
    }
    used
}

fn word(text: &str) -> String {
    text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
}

/// Returns the first path segment of each item in a `{...}` group whose opening brace has been removed.
fn heads_of_group(group: &str) -> Vec<String> {
    let mut depth = 0;
    let mut heads = Vec::new();
    let mut is_head = true;
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => return heads,
            '}' => depth -= 1,
            ',' if depth == 0 => is_head = true,
            c if is_head && c.is_alphanumeric() => {
                heads.push(word(&group[at..]));
                is_head = false;
            }
            _ => {}
        }
    }
    heads
}

/// Returns the layering violations in the text of one of a module's files.
fn broken_rules(module: &str, text: &str) -> Vec<String> {
    let place = MODULES.iter().position(|name| *name == module).expect("the module is in the list");
    let mut broken = Vec::new();
    for used in modules_used(text) {
        if MODULES[place + 1..].contains(&used.as_str()) {
            broken.push(format!("{module} uses {used}, which is in a higher layer"));
        }
    }
    let mentions = |line: &str| !line.trim_start().starts_with("//") && line.contains("madsim");
    if !SCHEDULED.contains(&module) && text.lines().any(mentions) {
        broken.push(format!("{module} refers to the scheduler by name"));
    }
    broken
}

fn files(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

fn module_of(source: &Path, file: &Path) -> Option<String> {
    let first = file.strip_prefix(source).ok()?.components().next()?;
    let name = first.as_os_str().to_str()?.trim_end_matches(".rs").to_owned();
    MODULES.contains(&name.as_str()).then_some(name)
}

#[test]
fn each_module_of_the_engine_uses_only_lower_layers() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../engine/src");
    let mut found = Vec::new();
    files(&source, &mut found);
    assert!(found.len() > MODULES.len(), "the sources were not found");
    let mut broken = Vec::new();
    for file in &found {
        let Some(module) = module_of(&source, file) else {
            continue;
        };
        let rules = broken_rules(&module, &std::fs::read_to_string(file).unwrap());
        broken.extend(rules.into_iter().map(|rule| format!("{}: {rule}", file.display())));
    }
    assert!(broken.is_empty(), "\n{}", broken.join("\n"));
}

#[test]
fn no_check_can_see_the_causes() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../checks/src");
    let mut found = Vec::new();
    files(&source.join("invariants"), &mut found);
    files(&source.join("harm"), &mut found);
    // These files give the anomalies of the checks their causes.
    found.retain(|file| !["label.rs", "settle.rs", "value.rs"].iter().any(|name| file.ends_with(name)));
    for file in found {
        let text = std::fs::read_to_string(&file).unwrap();
        let used = modules_used(text.split("#[cfg(test)]\nmod tests {").next().unwrap());
        assert!(!used.iter().any(|name| name == "causes"), "{}", file.display());
    }
}

#[test]
fn layering_violations_are_detected() {
    assert_eq!(broken_rules("host", "use crate::nemesis::Director;").len(), 1);
    assert_eq!(broken_rules("host", "use crate::{world::World, client::{self, Producer}};").len(), 1);
    assert_eq!(broken_rules("client", "use madsim::time;").len(), 1);
    assert_eq!(broken_rules("world", "use madsim::time;"), [""; 0]);
    assert_eq!(broken_rules("host", "// use crate::nemesis::Director;"), [""; 0]);
}

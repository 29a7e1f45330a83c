//! Tests of the dependencies between the modules of this crate.

use std::path::{Path, PathBuf};

/// The modules that hold checks.
const CHECK_MODULES: &[&str] = &[
    "assertions",
    "consumer",
    "external",
    "group",
    "isr",
    "leader",
    "limits",
    "liveness",
    "log",
    "metadata",
    "mirror",
    "producer",
    "quorum",
    "quota",
    "share",
    "stream",
    "tiered",
    "transaction",
    "zk_mode",
    "zookeeper",
];

/// Returns the files of the module at this path, which has no extension.
fn files(module: &Path) -> Vec<PathBuf> {
    match std::fs::read_dir(module) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.expect("a readable entry").path())).collect(),
        Err(_) => vec![module.with_extension("rs")],
    }
}

/// Returns the names that follow `crate::` or `super::` before the test module, including those within
/// braces.
fn imports(source: &str) -> Vec<&str> {
    let code = source.split("#[cfg(test)]\nmod tests").next().unwrap_or(source);
    let is_name = |c: char| c.is_alphanumeric() || c == '_';
    let mut names = Vec::new();
    for (start, prefix) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        let rest = &code[start + prefix.len()..];
        let (mut depth, mut is_first) = (0, true);
        for token in rest.split_inclusive(|c: char| !is_name(c)) {
            let name = token.trim_end_matches(|c: char| !is_name(c));
            if is_first && !name.is_empty() {
                names.push(name);
                is_first = false;
            }
            depth += i32::from(token.ends_with('{')) - i32::from(token.ends_with('}'));
            is_first |= depth == 1 && token.ends_with(',');
            if depth <= 0 {
                break;
            }
        }
    }
    names
}

fn assert_independent(module: &str, forbidden: &[&str]) {
    for file in files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src").join(module)) {
        let source = std::fs::read_to_string(&file).expect("the module exists");
        let found = imports(&source).into_iter().find(|name| forbidden.contains(name));
        assert_eq!(found, None, "{} uses a module that it must not depend on", file.display());
    }
}

#[test]
fn the_model_depends_on_no_check_cause_or_anomaly() {
    assert_independent("model", &[CHECK_MODULES, &["anomaly", "causes", "tolerated"]].concat());
}

#[test]
fn no_check_depends_on_the_causes() {
    CHECK_MODULES.iter().for_each(|module| assert_independent(module, &["causes", "tolerated"]));
}

#[test]
fn imports_are_found_in_paths_and_in_braces_but_not_in_tests() {
    let source = "use crate::{a::{x, y},\n b};\nfn f() { crate::c::x(super::d) }\n#[cfg(test)]\nmod tests { use crate::e; }";
    assert_eq!(imports(source), ["a", "b", "c", "d"]);
}

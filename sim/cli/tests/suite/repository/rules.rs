//! Tests that every rule cited in code or reports is in `docs/internals/rules.md`, and that every rule there
//! is cited.

use std::collections::BTreeSet;
use std::path::Path;

/// The prefixes of rule ids.
const FAMILIES: [&str; 20] = [
    "LOG-", "REP-", "CTL-", "ELR-", "RET-", "FS-", "QUO-", "CG-", "OFF-", "IDM-", "TXN-", "Q-", "P-", "D-",
    "G-", "T-", "W-", "H-", "L-Q", "L-P",
];

/// Returns the rule ids in a text.
fn rules(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let is_rule = |word: &&str| {
        let number = FAMILIES.iter().chain(&["L-G"]).find_map(|family| word.strip_prefix(family));
        number.is_some_and(|number| !number.is_empty() && number.bytes().all(|b| b.is_ascii_digit()))
    };
    words
        .filter(|word| word.len() > 2 && word.as_bytes()[word.len() - 1].is_ascii_digit())
        .filter(is_rule)
        .collect()
}

/// Appends the Rust files below a directory to `text`.
fn read(directory: &Path, text: &mut String) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read(&path, text);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            text.push_str(&std::fs::read_to_string(path).unwrap());
        }
    }
}

#[test]
fn every_cited_rule_is_documented_and_every_documented_rule_is_cited() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut code = String::new();
    for dir in [
        "broker/src",
        "broker/tests",
        "sim/cli/src",
        "sim/real/src",
        "sim/run/src",
        "sim/search/src",
        "sim/serve/src",
        "sim/simulator/src",
        "sim/anomaly/src",
        "sim/engine/src",
        "sim/checks/src",
        "sim/diagnosis/src",
        "sim/plan/src",
        "sim/state/src",
        "reports/src",
        "scenarios/src",
    ] {
        read(&root.join(dir), &mut code);
    }
    let documented = std::fs::read_to_string(root.join("docs/internals/rules.md")).unwrap();
    let rows: BTreeSet<&str> = documented
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.split(' ').next())
        .filter(|id| rules(id).len() == 1)
        .collect();
    let cited = rules(&code);
    assert!(cited.len() > 90, "{}", cited.len());
    assert_eq!(cited.difference(&rows).collect::<Vec<_>>(), Vec::<&&str>::new(), "cited but not documented");
    assert_eq!(rows.difference(&cited).collect::<Vec<_>>(), Vec::<&&str>::new(), "documented but not cited");
}

#[test]
fn rule_ids_are_distinguished_from_other_words() {
    let text = "REP-5; KIP-497, L-P1..L-P7 (P-4) and KAFKA-123, P-x, UTF-8";
    assert_eq!(rules(text), BTreeSet::from(["REP-5", "L-P1", "L-P7", "P-4"]));
}

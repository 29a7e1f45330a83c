//! The links of the documentation resolve.

use std::path::{Path, PathBuf};

use crate::support::root;

const SCANNED: &[&str] = &[
    "README.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "docs",
    "findings",
    "broker",
    "reports",
    "scenarios",
    "sim",
];

/// Returns every Markdown page, with its text.
fn pages() -> Vec<(PathBuf, String)> {
    let mut pending: Vec<_> = SCANNED.iter().map(|path| root().join(path)).collect();
    let mut found = Vec::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "md") {
            found.push((path.clone(), std::fs::read_to_string(path).unwrap()));
        }
    }
    found
}

/// Returns the anchor that GitHub gives a Markdown heading.
fn anchor(heading: &str) -> String {
    let kept = heading
        .trim_start_matches('#')
        .trim()
        .chars()
        .filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// Returns whether a relative link of a page names an existing file and, if it has an anchor, one of its
/// headings.
fn resolves(page: &Path, link: &str) -> bool {
    let (file, wanted) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let has_heading = |text: String| text.lines().any(|line| line.starts_with('#') && anchor(line) == wanted);
    target.exists() && (wanted.is_empty() || std::fs::read_to_string(target).is_ok_and(has_heading))
}

#[test]
fn every_link_of_the_documentation_resolves() {
    let mut count = 0;
    let mut broken = Vec::new();
    for (page, text) in pages() {
        let links = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains("://")) {
            count += 1;
            if !resolves(&page, link) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty() && count > 100, "{count} links, broken: {broken:#?}");
}

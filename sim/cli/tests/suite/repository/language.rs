//! Code, output and documentation use standard terms, and the links of the documentation resolve.

use std::path::{Path, PathBuf};

/// Words that stood for a technical term, each with what to write instead. `docs/glossary.md` has the
/// project's own terms.
const REJECTED: &[(&str, &str)] = &[
    ("agenda", "event queue"),
    ("anew", "again, reset"),
    ("anybody", "a noun"),
    ("asker", "requester"),
    ("befall", "affect"),
    ("calm", "fault-free"),
    ("census", "enumeration"),
    ("crew", "worker pool"),
    ("deed", "fault action"),
    ("detour", "branch point"),
    ("dice", "rng"),
    ("door", "entry point"),
    ("everybody", "a noun"),
    ("excuse", "cause"),
    ("hunt", "search"),
    ("impostor", "fenced instance"),
    ("inquiry", "query"),
    ("judge", "checker, check"),
    ("mend", "heal, fix"),
    ("mistrust", "unclean shutdown"),
    ("nobody", "a noun"),
    ("obstacle", "blocking setting"),
    ("ordeal", "fault sequence"),
    ("outcast", "unregistered broker"),
    ("patience", "timeout"),
    ("roster", "shard assignment"),
    ("somebody", "a noun"),
    ("standstill", "unavailability"),
    ("story", "explanation, script"),
    ("stranded", "blocked"),
    ("struck", "injected"),
    ("trouble", "fault type"),
    ("unborn", "never formed"),
    ("waiver", "cause"),
    ("whoever", "a noun"),
    ("whom", "a noun"),
];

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

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns every scanned file with one of these extensions, with its text.
fn files(extensions: &[&str]) -> Vec<(PathBuf, String)> {
    let mut pending: Vec<_> = SCANNED.iter().map(|path| root().join(path)).collect();
    let mut found = Vec::new();
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if extensions.iter().any(|extension| path.extension() == Some(extension.as_ref()))
            && !path.ends_with(file!())
        {
            found.push((path.clone(), std::fs::read_to_string(path).unwrap()));
        }
    }
    found
}

/// Returns the rejected words of a line, also inside identifiers and with a regular ending.
fn rejected(line: &str) -> Vec<&'static (&'static str, &'static str)> {
    let mut spaced = String::new();
    for letter in line.chars() {
        if letter.is_ascii_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(letter);
    }
    let spaced = spaced.to_ascii_lowercase();
    let is_form_of = |word: &str, stem: &str| {
        word.strip_prefix(stem).is_some_and(|ending| ["", "s", "d", "ed"].contains(&ending))
    };
    let words = spaced.split(|letter: char| !letter.is_ascii_alphabetic());
    let mut found = Vec::new();
    for word in words.filter(|word| !word.is_empty()) {
        found.extend(REJECTED.iter().find(|(stem, _)| is_form_of(word, stem)));
    }
    found
}

/// Returns whether a line is part of a recorded run: the program of a finding, or the id of a fault in a
/// case of a fixed bug, which seeds that fault's random stream.
fn is_exempt(path: &Path, line: &str) -> bool {
    let is_in = |directory: &str| path.starts_with(root().join(directory));
    (is_in("findings") && !line.starts_with('#'))
        || (is_in("sim/cli/tests/cases/fixed-bugs") && line.starts_with("id "))
}

#[test]
fn code_output_and_documentation_use_no_rejected_word() {
    let mut found = Vec::new();
    for (path, text) in files(&["rs", "md", "snap", "txt", "toml", "sh"]) {
        let lowercase = text.to_lowercase();
        if REJECTED.iter().all(|(stem, _)| !lowercase.contains(stem)) {
            continue;
        }
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !is_exempt(&path, line)) {
            let place = |(word, instead): &(&str, &str)| {
                format!("{}:{number}: `{word}`, expected {instead}", path.display())
            };
            found.extend(rejected(line).into_iter().map(place));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn rejected_words_are_found_in_identifiers_but_not_inside_other_words() {
    let words = |line| rejected(line).into_iter().map(|(word, _)| *word).collect::<Vec<_>>();
    assert_eq!(words("struct KafkaJudge { my_dice: Deeds } // Nobody"), ["judge", "dice", "deed", "nobody"]);
    assert!(words("indices recommend indeed").is_empty());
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
    for (page, text) in files(&["md"]) {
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

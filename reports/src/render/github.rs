//! A suite for GitHub Actions: annotations as workflow commands, and a step summary in Markdown.

use super::style::{Style, counted, printable};
use super::suite;
use crate::model::{Complaint, ItemKind, SeedFailovers, SuiteItem, SuiteReport};
use crate::time::seconds;

/// GitHub shows ten errors of a step; one is kept to say how many more there are.
const ANNOTATIONS: usize = 9;
/// Stories and rows of a summary: GitHub drops one of more than 1 MiB.
const STORIES: usize = 50;
const ROWS: usize = 1_000;

/// One error on a line (from 1) of a file, whose path is relative to the repository.
pub fn annotation(file: &str, line: u64, title: &str, message: &str) -> String {
    let data = |text: &str| text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    let property = |text: &str| data(text).replace(':', "%3A").replace(',', "%2C");
    format!("::error file={},line={line},title={}::{}\n", property(file), property(title), data(message))
}

/// An annotation for each scenario and variant that is red. `folder`: from the repository to where the suite ran, empty or with
/// a `/` at its end.
pub fn annotations(suite: &SuiteReport, folder: &str) -> String {
    let red = red(suite);
    let one = |(title, complaint): &(String, &Complaint)| {
        annotation(&format!("{folder}{}", complaint.file), complaint.line, title, &complaint.to_string())
    };
    let mut out: String = red.iter().take(ANNOTATIONS).map(one).collect();
    if red.len() > ANNOTATIONS {
        let rest = counted((red.len() - ANNOTATIONS) as u64, "more scenario");
        out.push_str(&format!("::error title=kafkasim::and {rest}: see the summary\n"));
    }
    out
}

/// The verdict, what is red and why, and what failovers cost.
pub fn summary(suite: &SuiteReport) -> String {
    let mut out = format!("## {}", suite::verdict(suite, &Style::default()));
    let red = red(suite);
    for (title, complaint) in red.iter().take(STORIES) {
        // Indented, not fenced: no text can end such a block.
        let block: String = complaint.to_string().lines().map(|line| format!("    {line}\n")).collect();
        out.push_str(&format!("\n### {}\n\n{block}", code(title)));
    }
    out.push_str(&rest(red.len(), STORIES));
    if !suite.failovers.is_empty() {
        out.push_str("\n### Longest wait of producers for a failover, over seeds\n\n");
        out.push_str("| scenario | runs | failovers | unclean | median | p99 | longest |\n|---|--:|--:|--:|--:|--:|--:|\n");
        out.extend(suite.failovers.iter().take(ROWS).map(row));
        out.push_str(&rest(suite.failovers.len(), ROWS));
    }
    out + "\n"
}

/// The worst run of each scenario and variant that has a red one, worst first, with a title.
fn red(suite: &SuiteReport) -> Vec<(String, &Complaint)> {
    let mut all = Vec::new();
    for seeds in suite.scenarios() {
        let red: Vec<&SuiteItem> = seeds.iter().filter(|item| item.kind() != ItemKind::AsExpected).collect();
        let Some(worst) = red.iter().copied().min_by_key(|item| item.kind()) else { continue };
        let title = format!("{}: {} of {}", worst.name(), red.len(), counted(seeds.len() as u64, "seed"));
        all.extend(worst.complaint.as_deref().map(|complaint| (worst.kind(), title, complaint)));
    }
    all.sort_by_key(|(kind, ..)| *kind);
    all.into_iter().map(|(_, title, complaint)| (title, complaint)).collect()
}

fn row(seeds: &SeedFailovers) -> String {
    let waits = seeds.unavailable_us.map(|waits| [waits.p50, waits.p99, waits.max].map(seconds).join(" | "));
    let (name, waits) = (code(&seeds.name()), waits.as_deref().unwrap_or("- | - | -"));
    format!("| {name} | {} | {} | {} | {waits} |\n", seeds.runs, seeds.count, seeds.unclean)
}

fn rest(count: usize, shown: usize) -> String {
    if count > shown {
        format!("\n... and {} more, all are in suite.json\n", count - shown)
    } else {
        String::new()
    }
}

fn code(text: &str) -> String {
    format!("`{}`", printable(text).replace(['`', '|'], "\u{FFFD}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Seed, Tool};

    #[test]
    fn no_text_becomes_a_command_of_its_own() {
        let told = annotation("a,b.toml", 3, "x: y", "100%\n::stop-commands::z");
        assert_eq!(told, "::error file=a%2Cb.toml,line=3,title=x%3A y::100%25%0A::stop-commands::z\n");
    }

    #[test]
    fn many_red_runs_are_ten_annotations_and_the_worst_is_among_them() {
        let item = |n: u64| SuiteItem {
            complaint: Some(Box::default()),
            exit_code: if n == 23 { 70 } else { 2 },
            ..SuiteItem::new(&format!("s{:02}", n / 2), None, Seed(n))
        };
        let suite = SuiteReport::assemble(Tool::default(), String::new(), true, (0..24).map(item).collect());
        let told = annotations(&suite, "");
        let lines: Vec<&str> = told.lines().collect();
        assert_eq!(lines.len(), 10);
        assert!(lines[0].contains("s11%3A 2 of 2 seeds") && lines[9].contains("3 more scenarios"), "{told}");
    }
}

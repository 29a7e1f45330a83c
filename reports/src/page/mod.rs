//! One run, suite or sweep as an HTML file: no network, no other file, for any browser.
//!
//! The file holds the document as JSON and what shows it: plain JavaScript and CSS, as they stand in this room. Texts from
//! scenarios reach the page as data only, and a script puts them there as text: none can become markup.
//!
//! | file | what |
//! |---|---|
//! | `recording.rs` | [`Recording`]: a run as values over time |
//! | `findings.rs` | what a run has shown, each with the events that led to it |
//! | `perfetto.rs` | [`perfetto`](fn@perfetto): the same for Chrome's trace viewers |
//! | `page.html`, `style.css` | the frame, and how everything looks |
//! | `common.js` | elements, times, tables, the dots of failovers |
//! | `run.js` | a run: what it has shown, what the cluster went through |
//! | `tracks.js` | the recording, read |
//! | `timeline.js` | time to the right: machines, faults, offsets |
//! | `moment.js` | the cluster at one moment |
//! | `suite.js` | many runs |
//! | `sweep.js` | configurations: a heat map, and a dot for each seed |

mod findings;
mod perfetto;
mod recording;

use serde::Serialize;

pub use perfetto::perfetto;
pub use recording::{Committed, Line, Machine, Moments, Partition, Reader, Recording, Replica, State, Track};

use self::findings::{Finding, Happening};
use crate::model::{Explanation, Report, Step, SuiteReport, SweepReport};
use crate::render::{self, Style};

/// What the scripts of a run's page are given.
#[derive(Serialize)]
struct RunData<'a> {
    /// `PASS`, `FAIL`, `PERMITTED` or `INCONCLUSIVE`.
    word: &'a str,
    /// Why.
    sentence: &'a str,
    /// What the scenario shows, in its own words.
    about: &'a str,
    why: Option<Why<'a>>,
    findings: Vec<Finding>,
    happenings: Vec<Happening>,
    /// Happenings of less weight.
    omitted: usize,
    report: &'a Report,
    recording: &'a Recording,
}

/// What `kafkasim explain` found.
#[derive(Serialize)]
struct Why<'a> {
    lines: &'a [Step],
    experiments: String,
}

/// The page of a run. `about`: what its scenario shows. The same arguments give the same bytes.
pub fn run(report: &Report, recording: &Recording, about: &str, explanation: Option<&Explanation>) -> String {
    let style = Style { has_details: true, width: 100, colour: false };
    let why = explanation
        .map(|one| Why { lines: &one.lines, experiments: render::explanation::experiments(one, &style) });
    let (word, _, sentence) = render::verdict::first_line(report);
    let (happenings, omitted) = findings::happenings(report);
    let data = RunData {
        word,
        sentence: &sentence,
        about,
        why,
        findings: findings::of(report),
        happenings,
        omitted,
        report,
        recording,
    };
    let text = render::run(report, &style);
    let scripts = [
        include_str!("common.js"),
        include_str!("tracks.js"),
        include_str!("timeline.js"),
        include_str!("moment.js"),
        include_str!("run.js"),
    ];
    page(&format!("{word}: {}", report.key()), &data, &text, &scripts)
}

/// The page of a suite. `out`: the directory with its reports, for commands.
pub fn suite(suite: &SuiteReport, out: &str) -> String {
    #[derive(Serialize)]
    struct SuiteData<'a> {
        word: &'a str,
        sentence: &'a str,
        suite: &'a SuiteReport,
        out: &'a str,
    }
    let text = render::suite(suite, out, &Style { has_details: true, width: 100, colour: false });
    let first = text.lines().next().unwrap_or_default();
    let (word, sentence) = first.split_once("  ").unwrap_or((first, ""));
    let data = SuiteData { word, sentence, suite, out };
    page(&format!("{word}: {sentence}"), &data, &text, &[include_str!("common.js"), include_str!("suite.js")])
}

/// The page of a sweep. `about`: what its scenario shows.
pub fn sweep(sweep: &SweepReport, about: &str) -> String {
    use render::sweep::{Column, facts, figures, first_line, labels, remark};
    #[derive(Serialize)]
    struct SweepData<'a> {
        word: &'a str,
        sentence: &'a str,
        about: &'a str,
        facts: Vec<String>,
        labels: Vec<&'a str>,
        columns: Vec<Column<'a>>,
        remarks: Vec<String>,
        sweep: &'a SweepReport,
    }
    let (word, _, sentence) = first_line(sweep);
    let (labels, remarks) = (labels(&sweep.axes), sweep.cells.iter().map(remark).collect());
    let data = SweepData {
        word,
        sentence: &sentence,
        about,
        facts: facts(sweep),
        labels,
        columns: figures(sweep),
        remarks,
        sweep,
    };
    let text = render::sweep(sweep, &Style { has_details: true, width: 100, colour: false });
    page(
        &format!("{word}: {}", sweep.scenario),
        &data,
        &text,
        &[include_str!("common.js"), include_str!("sweep.js")],
    )
}

/// `text` is for whoever has no scripts.
fn page(title: &str, data: &impl Serialize, text: &str, scripts: &[&str]) -> String {
    let data = serde_json::to_string(data).expect("documents have string keys");
    fill(
        include_str!("page.html"),
        &[
            ("title", &escaped(title)),
            ("style", include_str!("style.css")),
            ("text", &escaped(text)),
            // Only `<` could end the element or begin a comment in it, and in JSON it stands only in strings.
            ("data", &data.replace('<', "\\u003c")),
            ("script", &scripts.concat()),
        ],
    )
}

/// Text as HTML.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// Puts values where the template names them, `{{so}}`. What a value holds is not looked at again.
fn fill(template: &str, values: &[(&str, &str)]) -> String {
    let mut parts = template.split("{{");
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once("}}").expect("the template closes every name");
        let (_, value) = values.iter().find(|(other, _)| *other == name).expect("every name has a value");
        out.push_str(value);
        out.push_str(rest);
    }
    out
}

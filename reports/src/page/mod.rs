//! Renders a run, suite or sweep as a self-contained HTML file.
//!
//! The file embeds the document as JSON, with the JavaScript and CSS from this directory. Text from scenarios
//! reaches the page only as data, which the scripts insert as text nodes, so it cannot inject markup.
//!
//! | file | contents |
//! |---|---|
//! | `recording.rs` | [`Recording`]: a run as time series |
//! | `findings.rs` | the findings of a run, with the events that led to them |
//! | `perfetto.rs` | [`perfetto`](fn@perfetto): export in Chrome's trace event format |
//! | `page.html`, `style.css` | the template and the style sheet |
//! | `common.js` | helpers for elements, times and tables |
//! | `run.js` | the page of a run |
//! | `tracks.js` | decoding of the recording |
//! | `timeline.js` | the chart of machines, faults and offsets over time |
//! | `cluster_state.js` | the cluster state at the selected time |
//! | `suite.js` | the page of a suite |
//! | `sweep.js` | the page of a sweep: a heat map, and a dot for each seed |

mod findings;
mod perfetto;
mod recording;

use std::collections::BTreeSet;

use serde::Serialize;

pub use perfetto::perfetto;
pub use recording::{
    Consumer, Machine, Partition, PartitionState, Plot, Recording, Replica, State, TimeAxis, TraceLine, Track,
};

use self::findings::{ClusterEvent, Finding};
use crate::model::{Explanation, Report, Step, SuiteReport, SweepReport};
use crate::render::{self, Style};

/// The data embedded in the page of a run.
#[derive(Serialize)]
struct RunData<'a> {
    /// The notice about configs that are not simulated.
    unmodelled: Option<String>,
    /// The verdict label, e.g. `PASS` or `EXPECTED LOSS`.
    verdict: &'a str,
    /// The reason for the verdict.
    summary: &'a str,
    /// The description of the scenario.
    about: &'a str,
    explanation: Option<ExplanationData<'a>>,
    findings: Vec<Finding>,
    /// The subject, the description and the reason of each effect.
    effects: Vec<[String; 3]>,
    /// The description and the result of each change.
    changes: Vec<[String; 2]>,
    /// What limits the meaning of the result, one sentence each.
    notes: Vec<String>,
    /// What producers and consumers experienced, one sentence each.
    client_summary: Vec<String>,
    cluster_events: Vec<ClusterEvent>,
    /// The number of less important cluster events that are omitted.
    omitted: usize,
    report: &'a Report,
    recording: &'a Recording,
}

/// The result of `kafkasim explain`, as shown on the page.
#[derive(Serialize)]
struct ExplanationData<'a> {
    events: &'a [Step],
    experiments: String,
}

/// Renders the page of a run. `about` is the scenario's description. The same arguments give the same bytes.
pub fn run(report: &Report, recording: &Recording, about: &str, explanation: Option<&Explanation>) -> String {
    let style = Style { has_details: true, width: 100, colour: false };
    let explanation = explanation.map(|one| ExplanationData {
        events: &one.events,
        experiments: render::explanation::experiments(one, &style),
    });
    let (verdict, summary) = render::verdict_line(report);
    let (cluster_events, omitted) = findings::cluster_events(report);
    let data = RunData {
        unmodelled: render::unmodelled::notice(&report.config.unmodelled),
        verdict,
        summary: &summary,
        about,
        explanation,
        findings: findings::collect(report),
        notes: render::operations::notes(report)
            .into_iter()
            .chain(report.risk.as_ref().map(render::changes::risk))
            .collect(),
        effects: report
            .effects
            .iter()
            .map(|effect| {
                [
                    effect.subject.to_string(),
                    effect.description.clone(),
                    effect.reason.clone().unwrap_or_default(),
                ]
            })
            .collect(),
        changes: report
            .changes
            .iter()
            .map(|change| [change.description.clone(), render::changes::result(change, report)])
            .collect(),
        client_summary: [render::measurements::results(report), render::measurements::lines(report)].concat(),
        cluster_events,
        omitted,
        report,
        recording,
    };
    let text = render::run(report, &style);
    let scripts = [
        include_str!("common.js"),
        include_str!("tracks.js"),
        include_str!("timeline.js"),
        include_str!("cluster_state.js"),
        include_str!("run.js"),
    ];
    page(&format!("{verdict}: {}", report.key()), &data, &text, &scripts)
}

/// Renders the page of a suite. `out` is the directory of its reports, for replay commands.
pub fn suite(suite: &SuiteReport, out: &str) -> String {
    #[derive(Serialize)]
    struct SuiteData<'a> {
        unmodelled: Option<String>,
        verdict: &'a str,
        summary: &'a str,
        suite: &'a SuiteReport,
        out: &'a str,
    }
    let text = render::suite(suite, out, &Style { has_details: true, width: 100, colour: false });
    let first = text.lines().next().unwrap_or_default();
    let (verdict, summary) = first.split_once("  ").unwrap_or((first, ""));
    let configs = BTreeSet::from_iter(suite.items.iter().flat_map(|item| item.unmodelled.clone()));
    let unmodelled = render::unmodelled::notice(&Vec::from_iter(configs));
    let data = SuiteData { unmodelled, verdict, summary, suite, out };
    page(
        &format!("{verdict}: {summary}"),
        &data,
        &text,
        &[include_str!("common.js"), include_str!("suite.js")],
    )
}

/// Renders the page of a sweep. `about` is the scenario's description.
pub fn sweep(sweep: &SweepReport, about: &str) -> String {
    use render::sweep::{Column, first_line, labels, measure_columns, remark, run_details};
    #[derive(Serialize)]
    struct SweepData<'a> {
        unmodelled: Option<String>,
        verdict: &'a str,
        summary: &'a str,
        about: &'a str,
        details: Vec<String>,
        labels: Vec<&'a str>,
        columns: Vec<Column<'a>>,
        remarks: Vec<String>,
        sweep: &'a SweepReport,
    }
    let (verdict, _, summary) = first_line(sweep);
    let (labels, remarks) = (labels(&sweep.axes), sweep.cells.iter().map(remark).collect());
    let data = SweepData {
        unmodelled: render::unmodelled::notice(&sweep.unmodelled),
        verdict,
        summary: &summary,
        about,
        details: run_details(sweep),
        labels,
        columns: measure_columns(sweep),
        remarks,
        sweep,
    };
    let text = render::sweep(sweep, &Style { has_details: true, width: 100, colour: false });
    page(
        &format!("{verdict}: {}", sweep.scenario),
        &data,
        &text,
        &[include_str!("common.js"), include_str!("sweep.js")],
    )
}

/// Fills in the page template. `text` is the fallback for browsers without JavaScript.
fn page(title: &str, data: &impl Serialize, text: &str, scripts: &[&str]) -> String {
    let data = serde_json::to_string(data).expect("documents have string keys");
    fill(
        include_str!("page.html"),
        &[
            ("title", &escaped(title)),
            ("style", include_str!("style.css")),
            ("text", &escaped(text)),
            // Only `<` could close the script element or open a comment, and in JSON it occurs only inside
            // strings.
            ("data", &data.replace('<', "\\u003c")),
            ("script", &scripts.concat()),
        ],
    )
}

/// Escapes text for HTML.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

/// Replaces each `{{name}}` in the template with its value. Placeholders inside values are not expanded.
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

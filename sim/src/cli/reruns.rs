//! `run`: runs the scenario again with each set of advised settings, because a remedy can uncover a second cause.

use reports::{Report, render};

use super::Failure;
use super::batch::Item;
use super::screen::Screen;
use crate::remedies::{self, AdvisedSettings};
use crate::report::{ScenarioSource, report};
use crate::run::{RunOptions, RunSetup, simulate};

/// The number of reruns without `--reruns`.
const DEFAULT_LIMIT: usize = 3;

/// The number of events above which a run takes several seconds, and is not repeated without `--reruns`.
const MAX_EVENTS: u64 = 3_000_000;

/// Returns the number of reruns for a run without `--reruns`.
pub(super) fn default_limit(report: &Report) -> usize {
    if report.fingerprint.events > MAX_EVENTS { 0 } else { DEFAULT_LIMIT }
}

/// Prints the result of a rerun for each of the first `limit` sets of settings, as soon as it is known.
pub(super) fn print(
    item: &Item,
    original: &Report,
    advice: &[AdvisedSettings],
    limit: usize,
    screen: &Screen,
) -> Result<(), Failure> {
    let (style, mut tried) = (screen.style(false), 0);
    for AdvisedSettings { text, changes } in advice.iter().take(limit) {
        let Ok((parsed, plan)) = remedies::apply(&item.origin.parsed, &item.plan, changes) else { continue };
        let outcome = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
        let rerun = report(&outcome, &ScenarioSource { parsed, path: item.origin.path.clone(), until: None });
        let separator = if tried == 0 { "\n" } else { "" };
        screen.print(&format!("{separator}{}", render::rerun(text, &rerun, original, &style)))?;
        tried += 1;
    }
    if limit > 0 && advice.len() > limit {
        screen.print(&render::omitted_reruns(advice.len() - limit, advice.len(), &style))?;
    }
    Ok(())
}

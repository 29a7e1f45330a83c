//! `kafkasim promises`: what a configuration promises, before anything runs.

use super::args::{Format, PromisesArgs};
use super::screen::Screen;
use super::{Exit, Failure, select};
use broker::collections::tree;

/// Derives the promises of a scenario's configuration and prints them. Whatever a seed draws is drawn with the scenario's own.
pub fn promises(args: &PromisesArgs, screen: &Screen) -> Result<Exit, Failure> {
    let selection = &args.selection;
    let origin = select::scenario(&selection.scenario, selection.variant.as_deref(), &selection.set)?;
    let promises = crate::promises::promises(&select::plan(&origin, select::own_seed(&origin))?);
    match args.format {
        Format::Json => screen.print(&reports::json::to_canonical_json(&tree([("promises", promises)]))),
        Format::Human => screen.print(&reports::render::promises(&promises, &screen.style)),
    }
}

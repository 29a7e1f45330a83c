//! `kafkasim promises`: prints the guarantees of a configuration without running it.

use broker::collections::VecSet;
use clap::Args;

use super::args::{Format, Selection};
use super::screen::Screen;
use super::{Exit, Failure, select};

const HELP: &str = "\
Derives the guarantees of each topic and consumer group from the configuration. For a fault that puts \
records at risk, it names the setting responsible. It also lists the known bugs of the cluster's release.

Examples:
  kafkasim promises scenarios/quickstart.toml
  kafkasim promises quickstart --set topic.orders.config.min.insync.replicas=1";

/// The arguments of `promises`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct PromisesArgs {
    #[command(flatten)]
    selection: Selection,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
}

/// Derives the guarantees of a scenario's configuration and prints them. The seed decides any randomized
/// values.
pub fn promises(args: &PromisesArgs, screen: &Screen) -> Result<Exit, Failure> {
    let (origin, seed) = args.selection.choice()?.load()?;
    screen.warn_unmodelled(&origin.parsed.unmodelled_configs);
    let plan = select::plan(&origin, seed)?;
    if let Some(name) = crate::promises::uncovered_library(&plan) {
        let message = format!(
            "guarantees are derived only for the clients \"java\" and \"librdkafka\", not for \"{name}\": \
             try the faults with `kafkasim certify`, or run the real library with `kafkasim test`"
        );
        return Err(Failure::new(Exit::ScenarioInvalid, message));
    }
    let guarantees = crate::promises::promises(&plan);
    let releases = VecSet::from_iter(plan.clusters().flat_map(|cluster| cluster.releases()));
    let known_bugs = Vec::from_iter(releases.into_iter().flat_map(crate::promises::known_bugs));
    screen.print(&match args.format {
        Format::Json => reports::json::to_canonical_json(
            &serde_json::json!({ "guarantees": guarantees, "known_bugs": known_bugs }),
        ),
        Format::Human => {
            reports::render::guarantees(&guarantees, &screen.style)
                + &reports::render::known_bugs(&known_bugs, &screen.style)
        }
    })
}

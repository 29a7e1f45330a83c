//! `kafkasim merge`: merges the shards of a suite into one report.

use std::path::PathBuf;

use clap::Args;

use super::publish::Publish;
use super::screen::Screen;
use super::{Exit, Failure};
use crate::suite::{self, Merged, Times};

const HELP: &str = "\
Exits with 5 if a shard or seed is missing or duplicated, or comes from a different suite or build.

Example:
  kafkasim merge kafkasim-out --junit junit.xml";

/// The arguments of `merge`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct MergeArgs {
    /// The --out directory of each shard, or a directory that contains them.
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    #[command(flatten)]
    publish: Publish,
}

/// Writes and prints the report that the suite would have produced on one machine.
pub fn merge(args: &MergeArgs, screen: &Screen) -> Result<Exit, Failure> {
    let out = &args.publish.out;
    args.publish.prepare()?;
    let times = Times::of_last_run(out)?;
    let Merged { head, entries } = suite::merge(&args.dirs, out)?;
    times.update(&entries, out)?;
    args.publish.suite(&head, true, entries, screen)
}

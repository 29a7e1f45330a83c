//! `kafkasim merge`: the shards of a suite as one report.

use std::path::PathBuf;

use clap::Args;

use super::publish::Publish;
use super::screen::Screen;
use super::{Exit, Failure};
use crate::suite::{self, Merged, Times};

/// `merge`.
#[derive(Debug, Args)]
pub struct MergeArgs {
    /// The --out of each shard, or a directory above them.
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    #[command(flatten)]
    publish: Publish,
}

/// Writes and prints what the suite would have on one machine.
pub fn merge(args: &MergeArgs, screen: &Screen) -> Result<Exit, Failure> {
    let out = &args.publish.out;
    args.publish.prepare()?;
    let times = Times::of_last_run(out)?;
    let Merged { head, entries } = suite::merge(&args.dirs, out)?;
    times.renew(&entries, out)?;
    args.publish.suite(&head, true, entries, screen)
}

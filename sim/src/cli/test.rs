//! `kafkasim test`: runs a user's command against a simulated cluster, and injects the scenario's faults.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use super::args::{Format, Modifiers, PageArgs, RUN_NAME, SeedRange};

const HELP: &str = "\
Each instance of the command gets KAFKA_BOOTSTRAP_SERVERS, KAFKASIM_INSTANCE (its name) and KAFKASIM_URL (the URL of the \
control port). The cluster and the command share a clock, which skips the time in which both wait. The seed fixes \
only the faults, so two runs of a seed can differ. This command needs Linux.

Examples:
  kafkasim test --reads orders --writes invoices -- java -jar billing.jar
  kafkasim test billing.toml --seeds 1..20 --junit junit.xml -- python billing.py";

/// The arguments of `test`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct TestArgs {
    /// A scenario file, or a name from `kafkasim list scenarios` [default: ten minutes with the standard failures].
    #[arg(value_name = RUN_NAME, required_unless_present_any = ["reads", "writes"])]
    scenario: Option<String>,
    #[command(flatten)]
    modifiers: Modifiers,
    /// For the standard failures: a topic that the command consumes in a group (repeatable). A simulated producer
    /// writes JSON records to it, unless it is also given to --writes.
    #[arg(long, value_name = "TOPIC", conflicts_with = "scenario")]
    reads: Vec<String>,
    /// For the standard failures: a topic to which the command produces (repeatable).
    #[arg(long, value_name = "TOPIC", conflicts_with = "scenario")]
    writes: Vec<String>,
    /// For the standard failures: the number of instances of the command.
    #[arg(long, value_name = "N", default_value_t = 2, conflicts_with = "scenario")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100))]
    instances: u32,
    /// Run these seeds, both ends included, one after another.
    #[arg(long, value_name = "A..B")]
    seeds: Option<SeedRange>,
    /// Let the clock run at most N times as fast as real time; 1 is real time [default: no limit].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    speed: Option<u32>,
    /// Write the report, the page and the output of the instances to `<DIR>/<scenario>[@variant]/seed-<N>/`.
    #[arg(long, value_name = "DIR", default_value = super::publish::OUT)]
    out: PathBuf,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
    #[command(flatten)]
    page: PageArgs,
    /// Also write JUnit XML, with a test case for each seed.
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Print everything that does not fit on one screen.
    #[arg(short = 'v', long)]
    verbose: bool,
    /// The program to test, and its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "linux")]
pub use linux::test;

/// Fails, because the processes are watched through Linux's `/proc`.
#[cfg(not(target_os = "linux"))]
pub fn test(_: &TestArgs, _: &super::screen::Screen) -> Result<super::Exit, super::Failure> {
    let message = "`test` needs Linux: run it in a container, or use `kafkasim serve --control`";
    Err(super::Failure::new(super::Exit::Usage, message))
}

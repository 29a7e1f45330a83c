//! `cargo dev`: the commands that test and measure kafkasim itself. They are not installed.

mod baseline;
mod bench;
mod estate;
mod museum;
mod scaling;
mod skipping;

use std::process::ExitCode;

use allocator as _;
use clap::Parser;
use kafkasim::commands::Exit;
use kafkasim::commands::support::screen::{Colour, Screen};

/// Test and measure kafkasim itself.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo dev")]
enum Command {
    /// Verify that the checks detect each built-in bug.
    Museum(museum::MuseumArgs),
    /// Print the results of many runs, to compare two commits.
    Baseline(baseline::BaselineArgs),
    /// Measure the CPU time and peak memory of kafkasim, alone or beside another commit.
    Bench(bench::BenchArgs),
    /// Verify that the work for one event does not grow with the cluster. Needs Valgrind.
    Scaling,
    /// Verify that skipping steady state changes no result.
    Skipping(skipping::SkippingArgs),
}

impl Command {
    fn execute(&self) -> Exit {
        let screen = Screen::new(Colour::Auto);
        let result = match self {
            Command::Museum(args) => museum::museum(args, &screen),
            Command::Baseline(args) => baseline::baseline(args, &screen),
            Command::Bench(args) => bench::bench(args, &screen),
            Command::Scaling => scaling::scaling(&screen),
            Command::Skipping(args) => skipping::skipping(args, &screen),
        };
        result.unwrap_or_else(|failure| {
            failure.print(&screen);
            failure.exit
        })
    }
}

fn main() -> ExitCode {
    ExitCode::from(Command::parse().execute().code())
}

#[cfg(test)]
mod tests;

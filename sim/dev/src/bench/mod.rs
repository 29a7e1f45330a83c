//! `cargo dev bench`: the CPU time and peak memory of some command lines of `kafkasim`.
//!
//! | file | contents |
//! |---|---|
//! | `rows.rs` | the command lines |
//! | `binaries.rs` | builds the working tree and other commits |
//! | `measure.rs` | runs a command line with one or two binaries |
//! | `table.rs` | the output |

pub mod binaries;
mod measure;
mod rows;
mod table;

use std::io;
use std::num::NonZeroUsize;
use std::path::Path;

use clap::Args;
use clap::builder::PossibleValuesParser;
use kafkasim::commands::support::screen::Screen;
use kafkasim::commands::{Exit, Failure};

use rows::ROWS;

const HELP: &str = "\
Measures a release build of the working tree, or the binary in the variable KAFKASIM. With --beside, both binaries run \
at the same time, on Linux on one core, so that changes in the machine's speed affect them alike.

Examples:
  cargo dev bench
  cargo dev bench quickstart chaos --beside main --rounds 5";

/// The arguments of `dev bench`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct BenchArgs {
    /// The rows to measure [default: all].
    #[arg(value_name = "ROW", value_parser = PossibleValuesParser::new(ROWS.iter().map(|row| row.name)))]
    rows: Vec<String>,
    /// Also measure this commit, which is built once, or this binary.
    #[arg(long, value_name = "COMMIT|BINARY")]
    beside: Option<String>,
    /// Measure each row this many times, and print the medians.
    #[arg(long, value_name = "N", default_value = "1")]
    rounds: NonZeroUsize,
}

/// Measures the selected rows, and prints a line for each.
pub fn bench(args: &BenchArgs, screen: &Screen) -> Result<Exit, Failure> {
    let failure = |error: io::Error| Failure::new(Exit::Io, error.to_string());
    let binaries = binaries::prepare(args.beside.as_deref()).map_err(failure)?;
    rows::write_estates().map_err(failure)?;
    // After the builds, which use all cores.
    #[cfg(target_os = "linux")]
    measure::use_one_core().map_err(failure)?;
    screen.print(&table::header(args.beside.is_some()))?;
    for row in ROWS {
        if !args.rows.is_empty() && !args.rows.iter().any(|name| name == row.name) {
            continue;
        }
        let mut rounds = Vec::new();
        for _ in 0..args.rounds.get() {
            rounds.push(measure::measure(&binaries, &row.arguments()).map_err(failure)?);
        }
        screen.print(&table::line(row.name, &rounds))?;
    }
    Ok(Exit::AsExpected)
}

/// Returns the root of the repository, to which the paths in the rows are relative.
fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

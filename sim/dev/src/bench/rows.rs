//! The rows of the benchmark. `docs/internals/performance.md` says what each stands for.

use std::{fs, io};

use super::root;
use crate::estate::Estate;

/// A named command line of `kafkasim`. It must exit with 0.
pub struct Row {
    pub name: &'static str,
    command: &'static str,
}

/// All rows, in the order in which they run. There are at most twelve.
pub const ROWS: &[Row] = &[
    Row { name: "quickstart", command: "run quickstart --seeds 1..10 -j1" },
    Row { name: "chaos", command: "run chaos/random-faults --seeds 1..20 -j1" },
    Row { name: "chaos-groups", command: "run chaos/groups --seeds 1..10 -j1" },
    Row { name: "chaos-transactions", command: "run chaos/transactions --seeds 1..10 -j1" },
    Row { name: "quiet-six-hours", command: "run sim/dev/bench/quiet-six-hours.toml --seed=1 --reruns=0" },
    Row { name: "busy-minute", command: "run sim/dev/bench/busy-minute.toml --seed=1 --reruns=0" },
    Row { name: "production-roll", command: "run sim/dev/bench/production-roll.toml --seed=1 --reruns=0" },
    Row { name: "partitions-10k", command: "run sim/dev/bench/partitions-10k.toml --seed=1 --reruns=0" },
    Row { name: "large-group", command: "run sim/dev/bench/large-group.toml --seed=1 --reruns=0" },
    Row { name: "estate-10", command: "run target/bench/estate-10.toml --seed=1 --reruns=0" },
    Row { name: "estate-160", command: "run target/bench/estate-160.toml --seed=1 --reruns=0" },
    // On this seed, one record reaches `delivery.timeout.ms`.
    Row {
        name: "estate-640",
        command: "run target/bench/estate-640.toml --seed=1 --reruns=0 --set=expect.accept=['failed']",
    },
];

/// Generates the scenario files of the `estate` rows.
pub fn write_estates() -> io::Result<()> {
    let directory = root().join("target/bench");
    fs::create_dir_all(&directory)?;
    for (brokers, services) in [(6, 10), (24, 160), (48, 640)] {
        fs::write(
            directory.join(format!("estate-{services}.toml")),
            Estate::losing_zone(brokers, services).file(),
        )?;
    }
    Ok(())
}

impl Row {
    /// Returns the arguments for `kafkasim`.
    pub fn arguments(&self) -> Vec<&'static str> {
        self.command.split(' ').collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, FromArgMatches};
    use kafkasim::commands::support::args::Selection;
    use kafkasim::commands::support::select;
    use kafkasim::commands::{Cli, Failure};
    use kafkasim::console::capture;

    use super::*;

    fn parse(row: &Row) -> Result<Selection, clap::Error> {
        let matches = Cli::command().no_binary_name(true).try_get_matches_from(row.arguments())?;
        let (_, arguments) = matches.subcommand().unwrap();
        Selection::from_arg_matches(arguments)
    }

    fn build_plan(selection: &Selection) -> Result<(), Failure> {
        let (source, seed) = selection.choice()?.load()?;
        select::plan(&source, seed)?;
        Ok(())
    }

    #[test]
    fn every_row_has_a_valid_command_line_and_scenario() {
        write_estates().unwrap();
        for row in ROWS {
            let selection = parse(row).unwrap_or_else(|error| panic!("{}: {error}", row.name));
            let (result, _) = capture(root(), || build_plan(&selection)).unwrap();
            assert!(result.is_ok(), "{}: {result:?}", row.name);
        }
    }
}

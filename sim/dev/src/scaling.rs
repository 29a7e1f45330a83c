//! `cargo dev scaling`: tests that the work for one event does not grow with the number of unrelated topics and clients.
//!
//! The work is the number of instructions, as Valgrind counts them. It does not depend on the machine's speed or caches.

use std::io;
use std::path::Path;
use std::process::Command;

use kafkasim::commands::support::screen::Screen;
use kafkasim::commands::{Exit, Failure};
use reports::model::Report;

use crate::bench::binaries::{current_binary, run};
use crate::estate::Estate;

/// The services of the small and of the large cluster.
const SERVICES: [u32; 2] = [10, 160];
/// The most work for an event of the large cluster, in percent of that in the small one.
const LIMIT_PERCENT: u64 = 130;

/// Runs the same services in a small and in a large number, and compares their work.
pub fn scaling(screen: &Screen) -> Result<Exit, Failure> {
    let failure = |error: io::Error| Failure::new(Exit::Io, error.to_string());
    let binary = current_binary().map_err(failure)?;
    let [few, many] = SERVICES;
    let small = instructions_per_event(&binary, few).map_err(failure)?;
    let large = instructions_per_event(&binary, many).map_err(failure)?;
    let percent = large * 100 / small;
    let is_within = percent <= LIMIT_PERCENT;
    screen.print(&format!(
        "{}  an event takes {small} instructions with {few} services and {large} with {many}: {percent} %, \
         expected at most {LIMIT_PERCENT} %\n",
        if is_within { "PASS" } else { "FAIL" }
    ))?;
    Ok(if is_within { Exit::AsExpected } else { Exit::Unexpected })
}

fn instructions_per_event(binary: &Path, services: u32) -> io::Result<u64> {
    let directory = tempfile::tempdir()?;
    // A short run, because Valgrind is slow.
    let fault = format!("at = \"10s\"\n{}\nfor = \"12s\"", Estate::POWER_LOSS);
    let estate = Estate { fault, partitions: 3, ..Estate::losing_zone(6, services) };
    let file = estate.file() + "[[phase]]\nname = \"run\"\nfor = \"30s\"\n";
    std::fs::write(directory.path().join("estate.toml"), file)?;
    let json = run(Command::new("valgrind")
        .args(["--quiet", "--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=counts"])
        .arg(binary)
        .args(["run", "estate.toml", "--seed=1", "--reruns=0", "--format=json"])
        .current_dir(&directory))?;
    let report: Report = serde_json::from_str(&json)?;
    let counts = std::fs::read_to_string(directory.path().join("counts"))?;
    let total = counts.lines().find_map(|line| line.strip_prefix("summary: ")?.parse::<u64>().ok());
    let total = total.ok_or_else(|| io::Error::other("expected a summary line in the output of Valgrind"))?;
    Ok(total / report.run.fingerprint.events)
}

//! Measures the peak memory of a run. This needs a separate process that does nothing else.

use std::process::Command;

use super::BenchError;
use super::benchmarks::run_plan;
use super::history;
use super::workloads::BENCH_SCENARIOS;
use kafkasim::run::bytes_in;

/// Returns the peak memory, in bytes, of a child process that runs one seed of the named benchmark scenario.
pub fn measure_peak_rss(name: &str) -> Result<u64, BenchError> {
    let failed = |what: String| BenchError::Memory(what);
    let program = std::env::current_exe().map_err(|error| failed(error.to_string()))?;
    let child = Command::new(program).args(["bench", "--one-run-of", name]).output();
    let child = child.map_err(|error| failed(error.to_string()))?;
    let text = String::from_utf8_lossy(&child.stdout).into_owned();
    text.trim().parse().map_err(|_| failed(format!("the child process printed {text:?}")))
}

/// Runs one seed of the named benchmark scenario and returns this process's peak memory in bytes. Called in
/// the child process.
pub fn run_and_get_peak_rss(name: &str) -> Result<u64, BenchError> {
    match BENCH_SCENARIOS.iter().find(|scenario| scenario.name == name) {
        Some(scenario) => _ = run_plan(&scenario.plan(1)?),
        None if name == history::NAME => _ = history::cpu_ms(false)?,
        None => return Err(BenchError::Unknown(name.to_owned())),
    }
    let status = std::fs::read_to_string("/proc/self/status")
        .map_err(|error| BenchError::Memory(format!("/proc/self/status: {error}")))?;
    bytes_in(&status, "VmHWM").ok_or_else(|| BenchError::Memory("/proc/self/status has no VmHWM".to_owned()))
}

//! Measures the CPU time and peak memory of child processes.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use tempfile::TempDir;
use wait4::{ResourceUsage, Wait4};

use super::root;

/// The time between two tests of whether a process has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What one run of a command line costs.
#[derive(Debug, Clone, Copy)]
pub struct Cost {
    /// The CPU time in user and kernel mode.
    pub cpu_seconds: f64,
    /// The peak resident memory, in millions of bytes.
    pub peak_mb: f64,
}

/// Restricts this thread, and the processes that it starts, to the last of its cores.
#[cfg(target_os = "linux")]
pub fn use_one_core() -> io::Result<()> {
    use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};

    let this_thread = nix::unistd::Pid::from_raw(0);
    let allowed = sched_getaffinity(this_thread)?;
    let last = (0..CpuSet::count()).rfind(|&core| allowed.is_set(core) == Ok(true));
    let mut cores = CpuSet::new();
    cores.set(last.expect("a running thread has a core"))?;
    Ok(sched_setaffinity(this_thread, &cores)?)
}

/// Runs all binaries at the same time with these arguments, and returns the cost of each.
///
/// A binary is run again until all have ended once, so that a fast one sees the same changes in the machine's speed
/// as a slow one.
///
/// # Errors
///
/// Fails with the command line and its output if a binary does not exit with 0.
pub fn measure(binaries: &[PathBuf], arguments: &[&str]) -> io::Result<Vec<Cost>> {
    let mut runners = Vec::new();
    for binary in binaries {
        runners.push(Runner::new(binary, arguments)?);
    }
    while runners.iter().any(|runner| runner.usages.is_empty()) {
        for runner in &mut runners {
            runner.poll()?;
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "outside of any simulation: waits for child processes"
        )]
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(runners.iter().map(Runner::cost).collect())
}

/// A command line that is run repeatedly. Dropping it kills the run in progress.
struct Runner<'a> {
    binary: &'a Path,
    arguments: &'a [&'a str],
    /// The directory for the reports and the output.
    directory: TempDir,
    child: Option<Child>,
    /// The resources that each complete run has used.
    usages: Vec<ResourceUsage>,
}

impl<'a> Runner<'a> {
    fn new(binary: &'a Path, arguments: &'a [&'a str]) -> io::Result<Runner<'a>> {
        Ok(Runner { binary, arguments, directory: tempfile::tempdir()?, child: None, usages: Vec::new() })
    }

    /// Starts a run if there is none, or records the current one if it has ended.
    fn poll(&mut self) -> io::Result<()> {
        let Some(child) = &mut self.child else { return self.start() };
        let Some(end) = child.try_wait4()? else { return Ok(()) };
        self.child = None;
        if !end.status.success() {
            let output = fs::read_to_string(self.output_path())?;
            return Err(self.error(&format!("failed ({}):\n{}", end.status, output.trim_end())));
        }
        self.usages.push(end.rusage);
        Ok(())
    }

    fn start(&mut self) -> io::Result<()> {
        let output = File::create(self.output_path())?;
        let mut command = Command::new(self.binary);
        command.args(self.arguments).arg("--out").arg(self.directory.path());
        command.current_dir(root()).stdout(output.try_clone()?).stderr(output);
        self.child = Some(command.spawn().map_err(|error| self.error(&format!("cannot start: {error}")))?);
        Ok(())
    }

    /// Returns the file that receives standard output and standard error.
    fn output_path(&self) -> PathBuf {
        self.directory.path().join("output.txt")
    }

    fn error(&self, problem: &str) -> io::Error {
        io::Error::other(format!("`{} {}` {problem}", self.binary.display(), self.arguments.join(" ")))
    }

    /// Returns the mean CPU time and the highest peak memory of the complete runs.
    fn cost(&self) -> Cost {
        let cpu: Duration = self.usages.iter().map(|usage| usage.utime + usage.stime).sum();
        let peak_bytes = self.usages.iter().map(|usage| usage.maxrss).max().unwrap_or(0);
        Cost { cpu_seconds: cpu.as_secs_f64() / self.usages.len() as f64, peak_mb: peak_bytes as f64 / 1e6 }
    }
}

impl Drop for Runner<'_> {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            _ = child.kill();
            _ = child.wait();
        }
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn each_binary_has_a_cost() {
        let costs = measure(&["sh".into(), "sh".into()], &["-c", "true"]).unwrap();
        assert_eq!(costs.len(), 2);
        assert!(costs.iter().all(|cost| cost.peak_mb > 0.0), "{costs:?}");
    }

    #[test]
    fn a_failure_shows_the_command_line_and_its_output() {
        let script = "echo verdict; echo problem >&2; exit 3";
        let error = measure(&["sh".into()], &["-c", script]).unwrap_err();
        assert_eq!(error.to_string(), format!("`sh -c {script}` failed (exit status: 3):\nverdict\nproblem"));
    }
}

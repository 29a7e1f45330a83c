//! Watches a run from outside the simulation: shows its progress, and stops it before memory runs out.

use std::io::Write;

use broker::time::{Duration, Instant};
use engine::host::EndReason;
use indicatif::{HumanDuration, ProgressBar, ProgressFinish, ProgressStyle};
use plan::Plan;
use scenarios::model::{PhaseEnd, PhaseKind};

/// The environment variable that sets the memory budget of the process, in megabytes.
const BUDGET_VARIABLE: &str = "KAFKASIM_MEMORY_MB";
/// The default budget, in percent of the memory of the machine or container. The report needs memory too.
const BUDGET_PERCENT: u64 = 70;
/// The real time after which a run counts as long.
const LONG: Duration = Duration::from_secs(2);

/// Returns when the next progress line is due if standard error is not a terminal, given the time of the last one. The
/// interval grows, so that a log has only a few lines, but a CI system still sees output.
pub fn next_progress_line(last: Duration) -> Duration {
    last + (last * 2).clamp(Duration::from_secs(10), Duration::from_secs(300))
}

/// The monitor of one run.
pub(super) struct Monitor {
    /// The simulated time that the run is planned to take, if its progress is shown.
    length: Option<Duration>,
    /// Whether that is only an upper bound.
    may_end_earlier: bool,
    bar: Option<ProgressBar>,
    #[expect(clippy::disallowed_types, reason = "progress is outside of the simulation")]
    started: std::time::Instant,
    next_line: Duration,
    growth: MemoryGrowth,
}

/// The growth of the memory in the second tenth of a run. The first tenth includes the start of the cluster.
#[derive(Debug, Default)]
struct MemoryGrowth {
    /// The first sample after the first tenth: the simulated time, and the memory in bytes.
    first: Option<(Duration, u64)>,
    is_measured: bool,
}

impl MemoryGrowth {
    /// Adds a sample. Returns once, after a fifth of `length`, the memory that the run needs if it keeps growing at this rate.
    fn project(&mut self, simulated: Duration, used: u64, length: Duration) -> Option<u64> {
        if self.is_measured || simulated < length / 10 {
            return None;
        }
        let (since, before) = *self.first.get_or_insert((simulated, used));
        if simulated <= since + length / 10 {
            return None;
        }
        self.is_measured = true;
        let grown = u128::from(used.saturating_sub(before));
        let more = grown * length.saturating_sub(simulated).as_micros() / (simulated - since).as_micros();
        Some(used.saturating_add(u64::try_from(more).unwrap_or(u64::MAX)))
    }
}

impl Monitor {
    #[expect(clippy::disallowed_types, reason = "progress is outside of the simulation")]
    pub fn new(plan: &Plan, shows_progress: bool) -> Monitor {
        let length = shows_progress.then(|| planned_length(plan));
        let mut phases = plan.phases.iter().filter(|phase| phase.kind == PhaseKind::Run);
        let may_end_earlier = phases.any(|phase| !matches!(phase.end, PhaseEnd::For { .. }));
        let next_line = next_progress_line(Duration::ZERO);
        Monitor {
            length,
            may_end_earlier,
            bar: None,
            started: std::time::Instant::now(),
            next_line,
            growth: MemoryGrowth::default(),
        }
    }

    /// Shows that the run has reached `now`. Returns why it must stop, if it must.
    pub fn check(&mut self, now: Instant) -> Option<EndReason> {
        let elapsed = self.started.elapsed();
        if let Some(length) = self.length
            && elapsed >= LONG
        {
            self.show(now - Instant::ZERO, length, elapsed);
        }
        let used = bytes_in(&std::fs::read_to_string("/proc/self/status").ok()?, "VmRSS")?;
        let budget = memory_budget()?;
        if used > budget {
            return Some(EndReason::MemoryBudget);
        }
        if let Some(length) = self.length
            && let Some(needed) = self.growth.project(now - Instant::ZERO, used, length)
            && needed > budget
        {
            self.warn_of_memory(needed, budget);
        }
        None
    }

    fn warn_of_memory(&self, needed: u64, budget: u64) {
        let warn = || {
            let _ = writeln!(
                std::io::stderr(),
                "kafkasim: if its memory keeps growing at this rate, the run needs {} MB and stops at the budget of {} MB. \
                 Reduce the rates, the partitions, the clients or the length of the run, or raise {BUDGET_VARIABLE}.",
                needed / 1_000_000,
                budget / 1_000_000,
            );
        };
        match &self.bar {
            Some(bar) => bar.suspend(warn),
            None => warn(),
        }
    }

    fn show(&mut self, simulated: Duration, length: Duration, elapsed: Duration) {
        let bar = self.bar.get_or_insert_with(|| {
            let style = ProgressStyle::with_template("{bar:20}  {msg}").expect("the template is valid");
            ProgressBar::new(length.as_secs()).with_style(style).with_finish(ProgressFinish::AndClear)
        });
        let text = describe(simulated, length, self.may_end_earlier, elapsed);
        if bar.is_hidden() && elapsed >= self.next_line {
            self.next_line = next_progress_line(elapsed);
            // Unlike `eprintln!`, this does not panic if standard error is closed.
            let _ = writeln!(std::io::stderr(), "kafkasim: {text}");
        }
        bar.set_position(simulated.as_secs());
        bar.set_message(text);
    }
}

/// Returns the total length of the run phases, or the time limit if one of them has no fixed length.
pub fn planned_length(plan: &Plan) -> Duration {
    let lengths =
        plan.phases.iter().filter(|phase| phase.kind == PhaseKind::Run).map(|phase| match phase.end {
            PhaseEnd::For { length } => length.0,
            PhaseEnd::AfterFaults { at_most, .. } => at_most.0,
            PhaseEnd::Until { .. } => plan.time_limit_us,
        });
    Duration::from_micros(lengths.fold(0, u64::saturating_add).min(plan.time_limit_us))
}

/// Describes the progress, and estimates the remaining real time from the speed so far.
fn describe(simulated: Duration, length: Duration, may_end_earlier: bool, elapsed: Duration) -> String {
    if simulated > length {
        return format!(
            "{}s simulated, waiting for faults to end and clients to finish",
            simulated.as_secs()
        );
    }
    let (bound, estimate) = if may_end_earlier { ("at most ", "up to") } else { ("", "about") };
    let done = format!("{}s of {bound}{}s simulated", simulated.as_secs(), length.as_secs());
    let rest = length.saturating_sub(simulated).as_millis() * elapsed.as_millis();
    match rest.checked_div(simulated.as_millis()).and_then(|ms| u64::try_from(ms).ok()) {
        Some(ms @ 1..) => format!("{done}, {estimate} {} left", HumanDuration(Duration::from_millis(ms))),
        _ => done,
    }
}

/// Returns the memory that the process may use, in bytes; `None` if the system does not tell how much it has.
fn memory_budget() -> Option<u64> {
    let number = |text: String| text.trim().parse::<u64>().ok();
    if let Some(megabytes) = std::env::var(BUDGET_VARIABLE).ok().and_then(number) {
        return Some(megabytes.saturating_mul(1_000_000));
    }
    let read = |path: &str| std::fs::read_to_string(path).ok();
    let machine = bytes_in(&read("/proc/meminfo")?, "MemTotal")?;
    // A limit may be set on the process's control group or on any above it, as Slurm and Kubernetes do.
    let groups = read("/proc/self/cgroup").unwrap_or_default();
    let cgroup =
        std::path::Path::new(groups.lines().find_map(|line| line.strip_prefix("0::")).unwrap_or("/"));
    let files = cgroup.ancestors().map(|group| format!("/sys/fs/cgroup{}/memory.max", group.display()));
    let files = files.chain(["/sys/fs/cgroup/memory/memory.limit_in_bytes".to_owned()]);
    Some(files.filter_map(|file| number(read(&file)?)).fold(machine, u64::min) / 100 * BUDGET_PERCENT)
}

/// Returns a size from a file such as `/proc/meminfo`, which gives it in kB, in bytes.
fn bytes_in(text: &str, key: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(':'))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1_024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_read_in_bytes() {
        assert_eq!(bytes_in("Name:\tx\nVmHWM:\t   12 kB\nVmRSS:\t 4 kB\n", "VmHWM"), Some(12_288));
        assert_eq!(bytes_in("VmRSS:\t 4 kB\n", "VmHWM"), None);
    }

    #[test]
    fn the_memory_is_projected_once_from_its_growth_after_the_start() {
        let mut growth = MemoryGrowth::default();
        let samples = [(5, 100), (10, 500), (20, 600), (21, 610), (30, 700)];
        let length = Duration::from_secs(100);
        let projected =
            samples.map(|(second, used)| growth.project(Duration::from_secs(second), used, length));
        assert_eq!(projected, [None, None, None, Some(1_400), None]);
    }

    #[test]
    fn progress_lines_become_rare() {
        let times = std::iter::successors(Some(Duration::ZERO), |last| Some(next_progress_line(*last)));
        assert_eq!(
            times.take(7).map(|time| time.as_secs()).collect::<Vec<_>>(),
            [0, 10, 30, 90, 270, 570, 870]
        );
    }

    #[test]
    fn the_rest_is_estimated_from_the_speed_so_far() {
        let after = |simulated| {
            describe(Duration::from_secs(simulated), Duration::from_secs(600), false, Duration::from_secs(10))
        };
        assert_eq!(after(150), "150s of 600s simulated, about 30 seconds left");
        assert_eq!(
            [after(0), after(603)],
            ["0s of 600s simulated", "603s simulated, waiting for faults to end and clients to finish"]
        );
    }
}

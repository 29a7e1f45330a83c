//! Watches a run from outside the simulation: reports its progress, and stops it before memory runs out.

use broker::time::{Duration, Instant};
use engine::host::EndReason;
use plan::Plan;
use scenarios::model::{PhaseEnd, PhaseKind};

/// The environment variable that sets the memory budget of the process, in megabytes.
const BUDGET_VARIABLE: &str = "KAFKASIM_MEMORY_MB";
/// The default budget, in percent of the memory of the machine or container. The report needs memory too.
const BUDGET_PERCENT: u64 = 70;

/// Shows the progress of one run to its user.
pub trait ProgressView {
    /// Shows that the run has reached this simulated time. It is called about ten times a second.
    fn show(&mut self, simulated: Duration);

    /// Shows a warning about the run.
    fn warn(&self, message: &str);
}

/// Creates the view for the run of a plan.
pub type ShowProgress = fn(&Plan) -> Box<dyn ProgressView>;

/// The monitor of one run.
pub(super) struct Monitor {
    /// The simulated time that the run is planned to take.
    length: Duration,
    view: Option<Box<dyn ProgressView>>,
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
    pub fn new(plan: &Plan, progress: Option<ShowProgress>) -> Monitor {
        let view = progress.map(|create| create(plan));
        Monitor { length: planned_length(plan), view, growth: MemoryGrowth::default() }
    }

    /// Shows that the run has reached `now`. Returns why it must stop, if it must.
    pub fn check(&mut self, now: Instant) -> Option<EndReason> {
        let simulated = now - Instant::ZERO;
        if let Some(view) = &mut self.view {
            view.show(simulated);
        }
        let used = bytes_in(&std::fs::read_to_string("/proc/self/status").ok()?, "VmRSS")?;
        let budget = memory_budget()?;
        if used > budget {
            return Some(EndReason::MemoryBudget);
        }
        if let Some(view) = &self.view
            && let Some(needed) = self.growth.project(simulated, used, self.length)
            && needed > budget
        {
            view.warn(&format!(
                "if its memory keeps growing at this rate, the run needs {} MB and stops at the budget of {} MB. \
                 Reduce the rates, the partitions, the clients or the length of the run, or raise {BUDGET_VARIABLE}.",
                needed / 1_000_000,
                budget / 1_000_000,
            ));
        }
        None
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
}

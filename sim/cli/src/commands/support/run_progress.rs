//! The progress of one long run on standard error.

use std::time::Duration;

use indicatif::{HumanDuration, ProgressBar, ProgressFinish, ProgressStyle};
use plan::Plan;
use run::{ProgressView, planned_length};
use scenarios::model::{PhaseEnd, PhaseKind};

use super::Stopwatch;
use crate::console::progress_bar;

/// The real time after which a run counts as long.
const LONG: Duration = Duration::from_secs(2);

/// Returns when the next progress line is due if standard error is not a terminal, given the time of the last one. The
/// interval grows, so that a log has only a few lines, but a CI system still sees output.
pub fn next_progress_line(last: Duration) -> Duration {
    last + (last * 2).clamp(Duration::from_secs(10), Duration::from_secs(300))
}

/// Returns the view of a run's progress: a bar on a terminal, and otherwise a line from time to time.
pub fn view(plan: &Plan) -> Box<dyn ProgressView> {
    let mut phases = plan.phases.iter().filter(|phase| phase.kind == PhaseKind::Run);
    Box::new(RunProgress {
        length: planned_length(plan),
        may_end_earlier: phases.any(|phase| !matches!(phase.end, PhaseEnd::For { .. })),
        bar: None,
        clock: Stopwatch::start(),
        next_line: next_progress_line(Duration::ZERO),
    })
}

struct RunProgress {
    /// The simulated time that the run is planned to take.
    length: Duration,
    /// Whether that is only an upper bound.
    may_end_earlier: bool,
    bar: Option<ProgressBar>,
    clock: Stopwatch,
    next_line: Duration,
}

impl ProgressView for RunProgress {
    fn show(&mut self, simulated: Duration) {
        let elapsed = Duration::from_micros(self.clock.wall_us());
        if elapsed < LONG {
            return;
        }
        let bar = self.bar.get_or_insert_with(|| {
            let style = ProgressStyle::with_template("{bar:20}  {msg}").expect("the template is valid");
            progress_bar(Some(self.length.as_secs())).with_style(style).with_finish(ProgressFinish::AndClear)
        });
        let text = describe(simulated, self.length, self.may_end_earlier, elapsed);
        if bar.is_hidden() && elapsed >= self.next_line {
            self.next_line = next_progress_line(elapsed);
            // The output that a test captures must not depend on the speed of the machine.
            if !crate::console::is_captured() {
                eprintln!("kafkasim: {text}");
            }
        }
        bar.set_position(simulated.as_secs());
        bar.set_message(text);
    }

    fn warn(&self, message: &str) {
        let warn = || eprintln!("kafkasim: {message}");
        match &self.bar {
            Some(bar) => bar.suspend(warn),
            None => warn(),
        }
    }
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

#[cfg(test)]
mod tests {
    use super::*;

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

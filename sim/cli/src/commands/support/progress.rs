//! Progress on standard error: a bar with a line per worker on a terminal, periodic lines otherwise.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use simulator::report::RerunEvent;

use super::Stopwatch;
use super::run_progress::next_progress_line;
use crate::console::progress_bar;

/// The interval between redraws on a terminal.
const DRAW_EVERY_US: u64 = 200_000;

/// The duration from which a run is marked as slow. Most take less than a second.
const SLOW_US: u64 = 10_000_000;

/// The appearance of a bar with a known end.
const BAR_TEMPLATE: &str = "{bar:20} {elapsed} (eta {eta})  {msg}";

/// Returns when the next line is due if standard error is not a terminal, given the time of the last one.
pub fn next_line_us(last_us: u64) -> u64 {
    next_progress_line(Duration::from_micros(last_us)).as_micros() as u64
}

/// A status line for work of unknown length. It is cleared when dropped.
pub struct Status {
    line: ProgressBar,
    clock: Stopwatch,
    last_line_us: Mutex<u64>,
}

impl Status {
    /// Creates an empty status line.
    pub fn start() -> Status {
        let line = progress_bar(None)
            .with_style(ProgressStyle::default_spinner())
            .with_finish(indicatif::ProgressFinish::AndClear);
        Status { line, clock: Stopwatch::start(), last_line_us: Mutex::new(0) }
    }

    /// Replaces the status message.
    pub fn set(&self, message: &str) {
        self.line.set_message(message.to_owned());
        let mut last = self.last_line_us.lock().expect("the lock is not poisoned");
        if self.line.is_hidden() && self.clock.wall_us() >= next_line_us(*last) {
            *last = self.clock.wall_us();
            eprintln!("kafkasim: {message}");
        }
    }

    /// Shows a bar for the runs after the first, which `noun` names. Its end moves only if a result calls for a further round.
    pub fn show_rerun(&self, event: RerunEvent, noun: &str) {
        match event {
            RerunEvent::Planned(count) => {
                self.line.set_length(self.line.length().unwrap_or(0) + count as u64)
            }
            RerunEvent::Finished => self.line.inc(1),
        }
        if let Ok(style) = ProgressStyle::with_template(BAR_TEMPLATE) {
            self.line.set_style(style);
        }
        self.set(&format!("{}/{} {noun}", self.line.position(), self.line.length().unwrap_or(0)));
    }
}

/// The progress of a known number of runs, shared by the workers.
#[derive(Debug)]
pub struct Progress {
    clock: Stopwatch,
    state: Arc<Mutex<State>>,
    /// The thread that displays the state periodically, until the sender is dropped.
    display_thread: Option<(Sender<()>, JoinHandle<()>)>,
}

#[derive(Debug, Default)]
struct State {
    total: usize,
    done: usize,
    unexpected: usize,
    /// The name and start time of each worker's current run.
    workers: Vec<Option<(String, u64)>>,
    /// The duration and the name of the slowest run.
    slowest: (u64, String),
}

/// A guard that shows a run as in progress until it is dropped.
#[derive(Debug)]
pub struct ActiveRun<'a> {
    progress: &'a Progress,
    worker: usize,
}

impl Progress {
    /// Starts displaying progress, unless there is only one run.
    pub fn start(total: usize) -> Progress {
        let clock = Stopwatch::start();
        let state = Arc::new(Mutex::new(State { total, ..State::default() }));
        if total <= 1 {
            return Progress { clock, state, display_thread: None };
        }
        let (stop, stopped) = mpsc::channel();
        let shared = state.clone();
        let bar = progress_bar(Some(total as u64));
        if bar.is_hidden() {
            eprintln!("kafkasim: 0/{total} runs");
        }
        let thread = std::thread::spawn(move || display(&shared, clock, &bar, &stopped));
        Progress { clock, state, display_thread: Some((stop, thread)) }
    }

    /// Records the start of the run with this name.
    pub fn begin(&self, name: String) -> ActiveRun<'_> {
        let workers = &mut lock(&self.state).workers;
        let worker = workers.iter().position(Option::is_none).unwrap_or(workers.len());
        workers.resize(workers.len().max(worker + 1), None);
        workers[worker] = Some((name, self.clock.wall_us()));
        ActiveRun { progress: self, worker }
    }

    /// Counts a finished run.
    pub fn done(&self, is_as_expected: bool) {
        let mut state = lock(&self.state);
        state.done += 1;
        state.unexpected += usize::from(!is_as_expected);
    }

    /// Stops displaying progress and clears the bar.
    pub fn finish(self) {
        if let Some((stop, display_thread)) = self.display_thread {
            drop(stop);
            // A failure of the progress display must not discard the results.
            let _ = display_thread.join();
        }
    }
}

impl Drop for ActiveRun<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.progress.state);
        if let Some((name, since_us)) = state.workers[self.worker].take() {
            let this = (self.progress.clock.wall_us().saturating_sub(since_us), name);
            state.slowest = std::mem::take(&mut state.slowest).max(this);
        }
    }
}

impl State {
    /// Renders a summary line and a line for each busy worker.
    fn lines(&self, now_us: u64) -> String {
        let mut text = format!("{}/{} runs, {} not as expected", self.done, self.total, self.unexpected);
        for (worker, run) in (1..).zip(&self.workers) {
            let Some((name, since_us)) = run else { continue };
            let elapsed_us = now_us.saturating_sub(*since_us);
            let slow = if elapsed_us >= SLOW_US { "  SLOW" } else { "" };
            text.push_str(&format!("\n  worker {worker:<2} {:>4}s  {name}{slow}", elapsed_us / 1_000_000));
        }
        text
    }
}

fn display(state: &Mutex<State>, clock: Stopwatch, bar: &ProgressBar, stopped: &mpsc::Receiver<()>) {
    if let Ok(style) = ProgressStyle::with_template(BAR_TEMPLATE) {
        bar.set_style(style);
    }
    let mut is_running = true;
    while is_running {
        let now_us = clock.wall_us();
        let pause_us = if bar.is_hidden() { next_line_us(now_us) - now_us } else { DRAW_EVERY_US };
        is_running = stopped.recv_timeout(Duration::from_micros(pause_us)) == Err(RecvTimeoutError::Timeout);
        let lines = lock(state).lines(clock.wall_us());
        if bar.is_hidden() {
            eprintln!("kafkasim: {lines}");
        }
        bar.set_message(lines);
        bar.set_position(lock(state).done as u64);
    }
    bar.finish_and_clear();
    if let (elapsed_us @ SLOW_US.., name) = &lock(state).slowest {
        eprintln!("kafkasim: slowest run: {name} ({}s)", elapsed_us / 1_000_000);
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("the lock is not poisoned")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_keeps_its_line_and_slow_runs_are_marked() {
        let progress = Progress::start(1);
        let first = progress.begin("a".to_owned());
        let _second = progress.begin("b".to_owned());
        drop(first);
        let _third = progress.begin("c".to_owned());
        let mut state = lock(&progress.state);
        for (run, since_us) in state.workers.iter_mut().flatten().zip([SLOW_US, 0]) {
            run.1 = since_us;
        }
        let lines = "0/1 runs, 0 not as expected\n  worker 1     0s  c\n  worker 2    10s  b  SLOW";
        assert_eq!(state.lines(SLOW_US), lines);
    }
}

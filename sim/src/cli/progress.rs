//! How far it is, on standard error: a bar and a line for each worker on a terminal, else the same lines now and then.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::bench::Stopwatch;
use indicatif::{ProgressBar, ProgressStyle};

/// Between two lines where there is no terminal.
pub const LINE_EVERY_US: u64 = 5_000_000;

/// Between two pictures on a terminal.
const DRAW_EVERY_US: u64 = 200_000;

/// A run is called slow from here on: most take less than a second.
const SLOW_US: u64 = 10_000_000;

/// What is being done, where nobody knows how much is left. Goes away when it is dropped.
pub struct Status {
    line: ProgressBar,
    clock: Stopwatch,
    last_line_us: Mutex<u64>,
}

impl Status {
    /// Shows nothing yet.
    pub fn start() -> Status {
        let line = ProgressBar::new_spinner().with_finish(indicatif::ProgressFinish::AndClear);
        Status { line, clock: Stopwatch::start(), last_line_us: Mutex::new(0) }
    }

    /// This is what is being done now.
    pub fn tell(&self, words: &str) {
        self.line.set_message(words.to_owned());
        let mut last = self.last_line_us.lock().expect("nobody panics while holding it");
        if self.line.is_hidden() && self.clock.wall_us() >= *last + LINE_EVERY_US {
            *last = self.clock.wall_us();
            eprintln!("kafkasim: {words}");
        }
    }
}

/// Progress over a number of runs. Shared by workers.
#[derive(Debug)]
pub struct Progress {
    clock: Stopwatch,
    state: Arc<Mutex<State>>,
    /// Shows the state, also while no run ends, until the sender is dropped.
    teller: Option<(Sender<()>, JoinHandle<()>)>,
}

#[derive(Debug, Default)]
struct State {
    total: usize,
    done: usize,
    bad: usize,
    /// What each worker runs, and since when.
    workers: Vec<Option<(String, u64)>>,
    /// How long it took, and its name.
    slowest: (u64, String),
}

/// A run that is under way, until this is dropped.
#[derive(Debug)]
pub struct UnderWay<'a> {
    progress: &'a Progress,
    worker: usize,
}

impl Progress {
    /// Begins. A single run shows nothing.
    pub fn start(total: usize) -> Progress {
        let (clock, state) = (Stopwatch::start(), Arc::new(Mutex::new(State { total, ..State::default() })));
        let teller = (total > 1).then(|| {
            let ((stop, stopped), state) = (mpsc::channel(), state.clone());
            let bar = ProgressBar::new(total as u64);
            if bar.is_hidden() {
                eprintln!("kafkasim: 0/{total} runs");
            }
            (stop, std::thread::spawn(move || tell(&state, clock, &bar, &stopped)))
        });
        Progress { clock, state, teller }
    }

    /// A worker begins the run of this name.
    pub fn begin(&self, name: String) -> UnderWay<'_> {
        let workers = &mut lock(&self.state).workers;
        let worker = workers.iter().position(Option::is_none).unwrap_or(workers.len());
        workers.resize(workers.len().max(worker + 1), None);
        workers[worker] = Some((name, self.clock.wall_us()));
        UnderWay { progress: self, worker }
    }

    /// One more run is done.
    pub fn done(&self, is_as_expected: bool) {
        let mut state = lock(&self.state);
        state.done += 1;
        state.bad += usize::from(!is_as_expected);
    }

    /// The end: the bar goes away.
    pub fn finish(self) {
        if let Some((stop, teller)) = self.teller {
            drop(stop);
            // Results count, whatever became of their progress.
            let _ = teller.join();
        }
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.progress.state);
        if let Some((name, since_us)) = state.workers[self.worker].take() {
            let this = (self.progress.clock.wall_us().saturating_sub(since_us), name);
            state.slowest = std::mem::take(&mut state.slowest).max(this);
        }
    }
}

impl State {
    /// A line for all, and one for each worker that is busy.
    fn lines(&self, now_us: u64) -> String {
        let mut text = format!("{}/{} runs, {} not as expected", self.done, self.total, self.bad);
        for (worker, run) in (1..).zip(&self.workers) {
            let Some((name, since_us)) = run else { continue };
            let took_us = now_us.saturating_sub(*since_us);
            let slow = if took_us >= SLOW_US { "  SLOW" } else { "" };
            text.push_str(&format!("\n  worker {worker:<2} {:>4}s  {name}{slow}", took_us / 1_000_000));
        }
        text
    }
}

fn tell(state: &Mutex<State>, clock: Stopwatch, bar: &ProgressBar, stopped: &mpsc::Receiver<()>) {
    if let Ok(style) = ProgressStyle::with_template("{bar:20} {elapsed} (eta {eta})  {msg}") {
        bar.set_style(style);
    }
    let pause = Duration::from_micros(if bar.is_hidden() { LINE_EVERY_US } else { DRAW_EVERY_US });
    let mut goes_on = true;
    while goes_on {
        goes_on = stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout);
        let lines = lock(state).lines(clock.wall_us());
        if bar.is_hidden() {
            eprintln!("kafkasim: {lines}");
        }
        bar.set_message(lines);
        bar.set_position(lock(state).done as u64);
    }
    bar.finish_and_clear();
    if let (took_us @ SLOW_US.., name) = &lock(state).slowest {
        eprintln!("kafkasim: the slowest was {name}, with {}s", took_us / 1_000_000);
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("nobody panics while holding it")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_keeps_its_line_and_what_is_slow_is_called_so() {
        let progress = Progress::start(1);
        let (first, _second) = (progress.begin("a".to_owned()), progress.begin("b".to_owned()));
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

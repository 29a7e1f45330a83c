//! How far it is, on standard error: a bar on a terminal, else a line now and then.

use std::io::IsTerminal;
use std::sync::Mutex;

use crate::bench::Stopwatch;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// Between two lines where there is no terminal.
pub const LINE_EVERY_US: u64 = 5_000_000;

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
    bar: Option<ProgressBar>,
    clock: Stopwatch,
    state: Mutex<State>,
    total: usize,
}

#[derive(Debug, Default)]
struct State {
    done: usize,
    bad: usize,
    last_line_us: u64,
}

impl Progress {
    /// Begins. A single run shows nothing.
    pub fn start(total: usize) -> Progress {
        let bar = (total > 1 && std::io::stderr().is_terminal()).then(|| {
            let bar = ProgressBar::with_draw_target(Some(total as u64), ProgressDrawTarget::stderr());
            let template = "{bar:30} {pos}/{len} runs  {msg}  {elapsed} (eta {eta})";
            if let Ok(style) = ProgressStyle::with_template(template) {
                bar.set_style(style);
            }
            bar
        });
        let progress = Progress { bar, clock: Stopwatch::start(), state: Mutex::default(), total };
        if progress.bar.is_none() && total > 1 {
            eprintln!("kafkasim: 0/{total} runs");
        }
        progress
    }

    /// One more run is done.
    pub fn done(&self, is_as_expected: bool) {
        let mut state = self.state.lock().expect("nobody panics while holding it");
        state.done += 1;
        state.bad += usize::from(!is_as_expected);
        let words = format!("{} not as expected", state.bad);
        match &self.bar {
            Some(bar) => {
                bar.set_position(state.done as u64);
                bar.set_message(words);
            }
            None => {
                let now = self.clock.wall_us();
                let is_due = now.saturating_sub(state.last_line_us) >= LINE_EVERY_US;
                if self.total > 1 && (is_due || state.done == self.total) {
                    state.last_line_us = now;
                    eprintln!("kafkasim: {}/{} runs, {words}", state.done, self.total);
                }
            }
        }
    }

    /// The end: the bar goes away.
    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

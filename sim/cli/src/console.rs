//! Standard output and standard error, which a test can capture to run a command in its own process.

use std::io::{self, IsTerminal, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use indicatif::{ProgressBar, ProgressDrawTarget};

/// What a command has printed.
#[derive(Debug, Default)]
pub struct Captured {
    /// The text on standard output.
    pub out: String,
    /// The text on standard error.
    pub err: String,
}

/// An output stream of the process.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Stream {
    Out,
    Err,
}

impl Stream {
    /// Writes and flushes a text.
    pub fn write(self, text: &str) -> io::Result<()> {
        if let Some(captured) = captured().as_mut() {
            match self {
                Stream::Out => captured.out.push_str(text),
                Stream::Err => captured.err.push_str(text),
            }
            return Ok(());
        }
        match self {
            Stream::Out => io::stdout().write_all(text.as_bytes()).and_then(|()| io::stdout().flush()),
            Stream::Err => io::stderr().write_all(text.as_bytes()),
        }
    }

    /// Returns whether the stream leads to a terminal.
    pub fn is_terminal(self) -> bool {
        if is_captured() {
            return false;
        }
        match self {
            Stream::Out => io::stdout().is_terminal(),
            Stream::Err => io::stderr().is_terminal(),
        }
    }
}

/// Returns a progress bar on standard error, which is hidden unless that is a terminal.
pub(crate) fn progress_bar(length: Option<u64>) -> ProgressBar {
    let target = if is_captured() { ProgressDrawTarget::hidden() } else { ProgressDrawTarget::stderr() };
    ProgressBar::with_draw_target(length, target)
}

fn captured() -> MutexGuard<'static, Option<Captured>> {
    static CAPTURED: Mutex<Option<Captured>> = Mutex::new(None);
    CAPTURED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns whether the command runs inside [`capture`], so that the terminal and the signals are not its own.
pub(crate) fn is_captured() -> bool {
    captured().is_some()
}

/// Runs a command in `directory`, and returns its result and its output. The working directory belongs to the
/// whole process, so concurrent calls take turns, and other threads must use absolute paths.
///
/// # Errors
///
/// Fails if the working directory cannot be changed.
pub fn capture<T>(directory: &Path, command: impl FnOnce() -> T) -> io::Result<(T, Captured)> {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let previous = std::env::current_dir()?;
    std::env::set_current_dir(directory)?;
    *captured() = Some(Captured::default());
    let result = catch_unwind(AssertUnwindSafe(command));
    let output = captured().take().unwrap_or_default();
    std::env::set_current_dir(previous)?;
    Ok((result.unwrap_or_else(|panic| resume_unwind(panic)), output))
}

//! Ctrl-C handling.

use std::sync::atomic::{AtomicBool, Ordering};

use super::Exit;

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Installs a Ctrl-C handler and returns its flag. The first Ctrl-C sets the flag, so that the command
/// starts no more runs and reports partial results. The second exits immediately.
pub fn listen() -> &'static AtomicBool {
    let handler = || {
        if INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(i32::from(Exit::Interrupted.code()));
        }
        eprintln!("kafkasim: interrupted; waiting for the runs in progress (press Ctrl-C again to exit now)");
    };
    install(handler);
    &INTERRUPTED
}

/// Installs a Ctrl-C handler that exits immediately, because a partial run has no result. Returns
/// `flag`, which is never set.
pub fn stop_at_once(flag: &AtomicBool) -> &AtomicBool {
    let handler = || {
        eprintln!("kafkasim: interrupted; no report is written for an incomplete run");
        std::process::exit(i32::from(Exit::Interrupted.code()));
    };
    install(handler);
    flag
}

fn install(handler: fn()) {
    if !crate::console::is_captured()
        && let Err(error) = ctrlc::set_handler(handler)
    {
        eprintln!(
            "kafkasim: failed to install the Ctrl-C handler, so Ctrl-C will discard partial results: {error}"
        );
    }
}

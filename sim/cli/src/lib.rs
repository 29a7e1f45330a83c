//! The `kafkasim` command line: arguments, terminal output and exit codes. The commands get their answers from the crates
//! [`simulator`], [`search`], [`serve`] and [`real`].
//!
//! | module | purpose |
//! |---|---|
//! | [`commands`] | one module for each command |
//! | [`console`] | standard output and standard error |
//! | `alerts` | evaluates Prometheus alert rules on the metrics of a run, with promtool |
//! | `ui` | serves the page on which a scenario is changed and run |

/// Prints to standard error and ignores write errors (`2>&1 | head`, a full disk), on which the standard
/// macro would panic. The exit code still reports the result.
macro_rules! eprint {
    ($($words:tt)*) => {{
        let _ = $crate::console::Stream::Err.write(&format!($($words)*));
    }};
}

/// Like [`eprint`], with a trailing newline.
macro_rules! eprintln {
    ($($words:tt)*) => {{
        let _ = $crate::console::Stream::Err.write(&(format!($($words)*) + "\n"));
    }};
}

mod alerts;
pub mod commands;
pub mod console;
mod ui;

use reports::model::Tool;

/// Returns the name, version, source digest and commit of this build.
pub fn tool() -> Tool {
    Tool {
        name: "kafkasim".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        source_digest: Some(env!("KAFKASIM_SOURCE_DIGEST").to_owned()),
        commit: Some(env!("KAFKASIM_COMMIT").to_owned()).filter(|commit| !commit.is_empty()),
    }
}

//! The command line.
//!
//! Code that touches the real world (files, terminal, signals, threads) is here or in `alerts`, `suite`, `serve`,
//! `remote`, `drive` or `reports`. Results go to standard output; progress and errors go to standard
//! error. With `--format json`, standard output is exactly one document. A command that cannot finish
//! returns a `Failure`: an exit code and a message.
//!
//! Each command has a file of its name, with its arguments, help and implementation. The other files:
//!
//! | file | contents |
//! |---|---|
//! | `command.rs` | the list of commands, their groups, the top-level help |
//! | `args.rs` | arguments that several commands share |
//! | `alerts.rs` | `--alerts`: its options, and its part in a run |
//! | `exit.rs` | [`Exit`]: the exit codes |
//! | `failure.rs` | the error type of commands |
//! | `select.rs` | resolves `SCENARIO@VARIANT:SEED` to a scenario and a plan |
//! | `source.rs` | resolves a report or a scenario to the run to repeat |
//! | `built_in.rs` | the shipped scenarios, embedded in the binary |
//! | `differences.rs` | the known differences from Kafka, collected from comments |
//! | `until.rs` | parses simulated times and event numbers |
//! | `batch.rs` | runs plans on workers and writes their reports |
//! | `sharding.rs` | `--shard` for `certify`, `explore` and `sweep` |
//! | `impact.rs` | `run --seeds`: the summary of anomalies and unavailability |
//! | `publish.rs` | outputs a suite's report: terminal, HTML, JUnit, GitHub |
//! | `regress.rs` | `shrink --save` and `suite --regressions` |
//! | `stopwatch.rs` | [`Stopwatch`]: wall and CPU time |
//! | `explore_random.rs` | `explore` without a scenario |
//! | `findings.rs` | counts and saves the distinct failures of a search |
//! | `certificate_line.rs` | aggregates the runs of one line of a certificate |
//! | `cluster_state.rs` | `replay --at`: the cluster's state at one time |
//! | `page.rs` | `--html`: writes and opens HTML reports |
//! | `progress.rs` | progress on standard error |
//! | `screen.rs` | standard output and colors |
//! | `interrupt.rs` | Ctrl-C handling |
//! | `reference.rs` | the test that generates `docs/reference/` |

mod alerts;
pub mod args;
mod batch;
mod built_in;
mod certificate_line;
mod certify;
mod check;
mod cluster_state;
mod command;
mod command_config;
mod completions;
mod confirm;
mod ctl;
mod differences;
mod drive;
pub mod exit;
mod explore;
mod explore_random;
mod failure;
pub mod findings;
mod impact;
mod init;
pub mod interrupt;
mod list;
mod merge;
mod page;
pub mod progress;
mod publish;
#[cfg(test)]
mod reference;
mod regress;
mod replay;
mod run;
mod schema;
pub mod screen;
mod security;
pub mod select;
mod serve;
mod sharding;
mod show;
mod shrink;
mod source;
mod sql;
mod stopwatch;
mod suite;
mod sweep;
mod test;
mod ui;
mod until;

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use clap::error::ErrorKind;

use crate::console::Stream;
pub use command::Cli;
pub use exit::Exit;
pub use failure::Failure;
use screen::Screen;
pub use stopwatch::Stopwatch;

/// Parses the command line, executes the command and returns the exit code.
pub fn main() -> ExitCode {
    let exit = catch_unwind(AssertUnwindSafe(|| execute(std::env::args_os()))).unwrap_or_else(|_| {
        let arguments: Vec<String> = std::env::args().skip(1).collect();
        eprintln!(
            "kafkasim: internal error. This is a bug in kafkasim; please report it with the message above and \
             this command:\n  kafkasim {}",
            arguments.join(" ")
        );
        Exit::Internal
    });
    ExitCode::from(exit.code())
}

/// Executes a command line, whose first word is the name of the program.
pub fn execute(words: impl IntoIterator<Item: Into<OsString> + Clone>) -> Exit {
    let cli = match Cli::from_words(words) {
        Ok(cli) => cli,
        Err(error) => {
            let stream = if error.use_stderr() { Stream::Err } else { Stream::Out };
            // The exit code still reports the error if the message cannot be printed.
            let _ = if stream.is_terminal() { error.print() } else { stream.write(&error.to_string()) };
            if error.kind() == ErrorKind::InvalidSubcommand {
                eprintln!("\n{}", command::START);
            }
            return if error.use_stderr() { Exit::Usage } else { Exit::AsExpected };
        }
    };
    warn_of_ignored_variables();
    if std::env::var_os("RUST_LOG").is_some() {
        serve::start_logging();
    }
    let screen = Screen::new(cli.color);
    match cli.command.execute(&screen) {
        Ok(exit) => exit,
        Err(failure) => {
            failure.print(&screen);
            failure.exit
        }
    }
}

/// Warns about `MADSIM_TEST_*` variables. madsim's test runner reads them, but this binary does not.
fn warn_of_ignored_variables() {
    let names: Vec<String> = std::env::vars_os()
        .map(|(name, _)| name.to_string_lossy().into_owned())
        .filter(|name| name.starts_with("MADSIM_TEST_"))
        .collect();
    if !names.is_empty() {
        eprintln!("kafkasim: ignoring {} (a run depends only on its scenario and seed)", names.join(", "));
    }
}

//! The command line. Everything that touches the real world (files, terminal, signals, threads) is here, in `suite`, `serve`, `remote`, `drive` or `reports`.
//!
//! Results go to standard output, progress and complaints to standard error. With `--format json` standard output is
//! exactly one document. What ends a command early is a failure: an exit code and one sentence.
//!
//! | file | what |
//! |---|---|
//! | `args.rs` | what can be typed |
//! | `exit.rs` | [`Exit`]: every exit code |
//! | `failure.rs` | why a command could not do what it was asked for |
//! | `select.rs` | from a name on the command line to a scenario and a plan |
//! | `built_in.rs` | the shipped scenarios, embedded in the binary |
//! | `until.rs` | `12s` or an event number |
//! | `work.rs` | runs plans on workers, writes each report |
//! | `run.rs`, `suite.rs`, `replay.rs` | the commands that run something |
//! | `merge.rs` | the shards of a suite as one report |
//! | `publish.rs` | the report of a suite: terminal, page, JUnit, GitHub |
//! | `sweep.rs` | configurations compared |
//! | `again.rs` | the run that a report, or a scenario and a seed, mean |
//! | `shrink.rs`, `explain.rs`, `diff.rs`, `regress.rs` | a red run: cut down, explained, compared, kept |
//! | `promises.rs` | what a configuration promises |
//! | `sql.rs` | statements on files |
//! | `serve.rs` | a cluster for clients from outside |
//! | `check.rs`, `init.rs`, `drive.rs` | a real cluster: its history judged, its scenario written, our clients run against it |
//! | `museum.rs` | is every known defect caught? |
//! | `certify.rs`, `tally.rs` | what a configuration survives |
//! | `explore.rs` | short sequences of moves |
//! | `soak.rs` | random plans |
//! | `finds.rs` | what came of many runs, each kind of find once |
//! | `moment.rs` | `replay --at`: the cluster at one moment |
//! | `page.rs` | `--html`: the page about a run or a suite |
//! | `list.rs` | what exists, as tables and as JSON |
//! | `bench.rs` | figures per CPU-second |
//! | `progress.rs` | how far it is, on standard error |
//! | `screen.rs` | standard output, colours |
//! | `interrupt.rs` | Ctrl-C |

mod again;
pub mod args;
mod bench;
mod built_in;
mod certify;
mod check;
mod diff;
mod drive;
pub mod exit;
mod explain;
mod explore;
mod failure;
mod finds;
mod init;
mod interrupt;
mod list;
mod merge;
mod moment;
mod museum;
mod page;
mod progress;
mod promises;
mod publish;
mod regress;
mod replay;
mod run;
mod screen;
mod select;
mod serve;
mod shrink;
mod soak;
mod sql;
mod suite;
mod sweep;
mod tally;
mod until;
mod work;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};
use clap_complete::Shell;
use scenarios::shipped;

use crate::language::LANGUAGE;
use args::{Cli, Command, SchemaKind};
pub use exit::Exit;
use failure::Failure;
use screen::Screen;

/// What the binary does: reads the command line, obeys, gives the exit code.
pub fn main() -> ExitCode {
    let exit = catch_unwind(AssertUnwindSafe(start)).unwrap_or_else(|_| {
        let words: Vec<String> = std::env::args().skip(1).collect();
        eprintln!(
            "kafkasim: internal error, a bug of kafkasim itself; please report it with the message above and this command \
             (without --seed it ran the scenario's own seed, else 1):\n  kafkasim {}",
            words.join(" ")
        );
        Exit::Internal
    });
    ExitCode::from(exit.code())
}

fn start() -> Exit {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            // Nobody reads a usage message that cannot be printed.
            let _ = error.print();
            if error.kind() == ErrorKind::InvalidSubcommand {
                eprintln!("\n{}", args::START);
            }
            return if error.use_stderr() { Exit::Usage } else { Exit::AsExpected };
        }
    };
    warn_of_ignored_variables();
    let screen = Screen::new(cli.color);
    match obey(&cli.command, &screen) {
        Ok(exit) => exit,
        Err(failure) => {
            failure.print(&screen);
            failure.exit
        }
    }
}

fn obey(command: &Command, screen: &Screen) -> Result<Exit, Failure> {
    match command {
        Command::Run(args) => run::run(args, screen),
        Command::Promises(args) => promises::promises(args, screen),
        Command::Sql(args) => sql::sql(args, screen),
        Command::Suite(args) => suite::suite(args, screen),
        Command::Merge(args) => merge::merge(args, screen),
        Command::Sweep(args) => sweep::sweep(args, screen),
        Command::Replay(args) => replay::replay(args, screen),
        Command::Shrink(args) => shrink::shrink(args, screen),
        Command::Explain(args) => explain::explain(args, screen),
        Command::Diff(args) => diff::diff(args, screen),
        Command::Regress(args) => regress::regress(args, screen),
        Command::List(args) => list::list(args, screen),
        Command::Show(args) => show(&args.scenario, screen),
        Command::Schema(args) => schema(args.what, screen),
        Command::Completions(args) => completions(args.shell, screen),
        Command::Serve(args) => serve::serve(args, screen),
        Command::Check(args) => check::check(args, screen),
        Command::Init(args) => init::init(args, screen),
        Command::Drive(args) => drive::drive(args, screen),
        Command::Museum(args) => museum::museum(args, screen),
        Command::Certify(args) => certify::certify(args, screen),
        Command::Explore(args) => explore::explore(args, screen),
        Command::Soak(args) => soak::soak(args, screen),
        Command::Bench(args) => bench::bench(args, screen),
    }
}

/// Ignores local files: in `show NAME > scenarios/NAME.toml` the shell has already created an empty one.
fn show(name: &str, screen: &Screen) -> Result<Exit, Failure> {
    let path = match built_in::text(Path::new(name)) {
        Some(_) => name.into(),
        None => shipped::find(&[&built_in::files(Path::new(select::SHIPPED))], name)?,
    };
    screen.print(built_in::text(&path).expect("the path is that of a built-in scenario"))
}

fn completions(shell: Shell, screen: &Screen) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "kafkasim", &mut script);
    screen.print(&String::from_utf8_lossy(&script))
}

fn schema(what: SchemaKind, screen: &Screen) -> Result<Exit, Failure> {
    let name = match what {
        SchemaKind::Scenario => return screen.print(&LANGUAGE.schema_text()),
        SchemaKind::Report => "report",
        SchemaKind::Suite => "suite",
        SchemaKind::Sweep => "sweep",
        SchemaKind::RunMeta => "run-meta",
        SchemaKind::Bench => "bench",
        SchemaKind::Museum => "museum",
        SchemaKind::HistoryReport => "history-report",
        SchemaKind::Certificate => "certificate",
        SchemaKind::Explanation => "explanation",
        SchemaKind::Diff => "diff",
    };
    let schema = reports::schema::SCHEMAS.iter().find(|schema| schema.name == name);
    screen.print(schema.expect("each document has its schema").text)
}

/// The scheduler's own test runner reads variables that would change every run; this binary does not, and says so.
fn warn_of_ignored_variables() {
    let names: Vec<String> = std::env::vars_os()
        .map(|(name, _)| name.to_string_lossy().into_owned())
        .filter(|name| name.starts_with("MADSIM_TEST_"))
        .collect();
    if !names.is_empty() {
        eprintln!("kafkasim: ignored: {} (a run depends on scenario and seed alone)", names.join(", "));
    }
}

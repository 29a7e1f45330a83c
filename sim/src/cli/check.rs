//! `kafkasim check`: judges what the clients of a real cluster were told.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::PossibleValuesParser;
use reports::model::{HistoryReport, Verdict};

use super::args::Format;
use super::screen::Screen;
use super::{Exit, Failure};
use crate::anomaly::{self, Anomaly, History};

/// `check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Our JSON lines, or the history.edn of Jepsen's Kafka workload; `-` is standard input.
    history: PathBuf,
    /// How readers got their partitions; after `subscribe` they may move between two polls [default: as the history shows].
    #[arg(long, value_name = "HOW", value_delimiter = ',', value_parser = ["assign", "subscribe"])]
    sub_via: Vec<String>,
    /// The order of a log is a dependency between its writers; G1c is tolerated then, as by Jepsen.
    #[arg(long)]
    ww_deps: bool,
    /// Readers had isolation.level=read_uncommitted.
    #[arg(long)]
    read_uncommitted: bool,
    /// Trust the order of the lines, whatever their times say.
    #[arg(long)]
    ignore_times: bool,
    /// Find only what Jepsen's checker finds, and weigh it as that does.
    #[arg(long)]
    jepsen_compat: bool,
    #[command(flatten)]
    answer: AnswerArgs,
}

/// How the verdict on a history is found and told.
#[derive(Debug, Args)]
pub struct AnswerArgs {
    /// Anomalies that are reported and fail nothing.
    #[arg(long, value_name = "NAME", value_delimiter = ',', hide_possible_values = true)]
    #[arg(value_parser = PossibleValuesParser::new(Anomaly::ALL.iter().map(|anomaly| anomaly.name())))]
    tolerate: Vec<String>,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
    /// Show more witnesses, also of what is tolerated.
    #[arg(short = 'v', long)]
    verbose: bool,
}

/// Reads a history, judges it and prints the verdict.
pub fn check(args: &CheckArgs, screen: &Screen) -> Result<Exit, Failure> {
    let mut history = load(&args.history, args.ignore_times || args.jepsen_compat)?;
    let options = &mut history.options;
    if !args.sub_via.is_empty() {
        options.subscribes = Some(args.sub_via.iter().any(|way| way == "subscribe"));
    }
    options.has_ww_deps |= args.ww_deps;
    options.reads_uncommitted |= args.read_uncommitted;
    options.is_jepsen_compatible = args.jepsen_compat;
    args.answer.print(&args.answer.judge(history, &args.history), screen)
}

/// The history in a file.
pub fn load(path: &Path, ignores_times: bool) -> Result<History, Failure> {
    let mut piped = Vec::new();
    let bytes = if path == "-" {
        std::io::stdin().read_to_end(&mut piped).map(|_| piped)
    } else {
        std::fs::read(path)
    };
    let name = path.display();
    let bytes = bytes.map_err(|error| Failure::new(Exit::Io, format!("failed to read {name}: {error}")))?;
    anomaly::read(&bytes, ignores_times)
        .map_err(|error| Failure::new(Exit::ScenarioInvalid, format!("{name}:{error}")))
}

impl AnswerArgs {
    /// The report on the history that was read from `path`.
    pub fn judge(&self, mut history: History, path: &Path) -> HistoryReport {
        let is_named = |anomaly: &Anomaly| self.tolerate.iter().any(|name| name == anomaly.name());
        history.options.tolerated = Anomaly::ALL.iter().copied().filter(is_named).collect();
        anomaly::judge(&history, &path.display().to_string())
    }

    /// Prints a report; gives the exit code of its verdict.
    pub fn print(&self, report: &HistoryReport, screen: &Screen) -> Result<Exit, Failure> {
        match self.format {
            Format::Json => screen.print_document(report)?,
            Format::Human => screen.print(&reports::render::history(report, &screen.style(self.verbose)))?,
        };
        Ok(match report.verdict {
            Verdict::Pass => Exit::AsExpected,
            Verdict::Violation | Verdict::PermittedLoss => Exit::Unexpected,
            Verdict::Inconclusive => Exit::Inconclusive,
        })
    }
}

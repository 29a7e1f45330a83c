//! `cargo dev bench`: runs the benchmarks.

use clap::Args;
use reports::BenchReport;
use reports::model::{Limit, Measurement};

use super::{BENCHMARKS, run_and_get_peak_rss};
use kafkasim::cli::args::Format;
use kafkasim::cli::screen::Screen;
use kafkasim::cli::{Exit, Failure};

const HELP: &str = "\
Speeds are per second of CPU time.

Example:
  cargo dev bench --format json";

/// The arguments of `dev bench`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct BenchArgs {
    /// Run only the benchmarks whose name contains this text.
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// The output format.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
    /// Run one seed of this workload, print the peak memory use and exit. The memory benchmarks start a
    /// child process with this option.
    #[arg(long, hide = true, value_name = "SCENE")]
    one_run_of: Option<String>,
}

/// Runs the selected benchmarks and prints their results.
pub fn bench(args: &BenchArgs, screen: &Screen) -> Result<Exit, Failure> {
    if let Some(scenario) = &args.one_run_of {
        return screen.print(&format!("{}\n", run_and_get_peak_rss(scenario)?));
    }
    let wanted = |name: &str| args.only.as_ref().is_none_or(|only| name.contains(only));
    let rows: Vec<_> = BENCHMARKS.iter().filter(|row| wanted(row.name)).collect();
    if rows.is_empty() {
        let names: Vec<&str> = BENCHMARKS.iter().map(|row| row.name).collect();
        let message = format!("nothing selected: the benchmarks are {}", names.join(", "));
        return Err(Failure::new(Exit::NothingSelected, message));
    }
    let mut figures = Vec::new();
    for row in rows {
        eprintln!("kafkasim: measuring {}", row.name);
        figures.push(row.measure()?);
    }
    let report = BenchReport::new(figures);
    if args.format == Format::Json {
        screen.print_document(&report)
    } else {
        screen.print(&report.measurements.iter().map(line).collect::<String>())
    }
}

fn line(figure: &Measurement) -> String {
    let target = match (figure.threshold, figure.meets_threshold()) {
        (Some(target), Some(is_reached)) => {
            let sign = if target.limit == Limit::AtLeast { ">=" } else { "<=" };
            format!("target {sign} {}: {}", target.value, if is_reached { "reached" } else { "MISSED" })
        }
        _ => "no target".to_owned(),
    };
    format!(
        "{:<28} {:>14} {:<11} {target}\n    {}\n",
        figure.name, figure.value, figure.unit, figure.definition
    )
}

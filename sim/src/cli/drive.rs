//! `kafkasim drive`: a scenario's clients against a real cluster; their history is judged.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use broker::io::Address;
use clap::Args;
use reports::model::Verdict;
use reports::write::{write_atomically, write_document};
use scenarios::model::{Micros, PhaseEnd, PhaseKind};

use super::args::Selection;
use super::check::{AnswerArgs, load};
use super::screen::Screen;
use super::{Exit, Failure, finds, interrupt, select};
use crate::drive::{DriveError, Site, needs_hook, refusals};
use crate::plan::Plan;
use crate::remote::parse_address;

/// `drive`.
#[derive(Debug, Args)]
pub struct DriveArgs {
    #[command(flatten)]
    selection: Selection,
    /// A PLAINTEXT listener of the cluster. The run makes topics and groups of its own there, named kafkasim-*.
    #[arg(long, required = true, value_name = "HOST:PORT", value_delimiter = ',', value_parser = parse_address)]
    bootstrap: Vec<Address>,
    /// A shell command that carries out each fault. It finds $KAFKASIM_ACTION (strike, undo), $KAFKASIM_VERB (crash, pause, ...) and
    /// $KAFKASIM_NODES (their node.id); more in docs/real-clusters.md.
    #[arg(long, value_name = "COMMAND")]
    on_fault: Option<String>,
    /// Leave out the scenario's faults.
    #[arg(long, conflicts_with = "on_fault")]
    no_faults: bool,
    /// How long clients write, e.g. `30s`; phases share it equally [default: as the scenario says].
    #[arg(long, value_name = "T")]
    time: Option<String>,
    /// Decides keys, sizes and random targets [default: the scenario's own, else 1].
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Where history.jsonl and its report go [default: a new directory in kafkasim-out/drive].
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Leave the run's topics in the cluster, as after a FAIL.
    #[arg(long)]
    keep_topics: bool,
    #[command(flatten)]
    answer: AnswerArgs,
}

/// Drives, judges, cleans up and prints the verdict.
pub fn drive(args: &DriveArgs, screen: &Screen) -> Result<Exit, Failure> {
    let mut site = Site::find(plan(args)?, args.bootstrap.clone())?;
    let out = args
        .out
        .clone()
        .unwrap_or_else(|| Path::new("kafkasim-out/drive").join(site.prefix.trim_end_matches('-')));
    let interrupted = interrupt::listen();
    let report = site.create_topics().map_err(Failure::from).and_then(|()| {
        let path = write_atomically(&out, "history.jsonl", &[])?;
        let mut file = File::create(&path).map_err(DriveError::History)?;
        eprintln!("kafkasim: writing to topics {}*; brokers, network and disks are the cluster's, not the scenario's", site.prefix);
        crate::drive::drive(&mut site, args.on_fault.as_deref(), &mut file, interrupted)?;
        Ok(args.answer.judge(load(&path, false)?, &path))
    });
    if args.keep_topics || report.as_ref().is_ok_and(|report| report.verdict == Verdict::Violation) {
        eprintln!("kafkasim: topics {}* are left for you to look at", site.prefix);
    } else if let Err(error) = site.clean() {
        eprintln!("kafkasim: topics {}* are left: {error}", site.prefix);
    }
    let report = report?;
    write_document(&out, &report)?;
    let exit = args.answer.print(&report, screen)?;
    Ok(if interrupted.load(Ordering::Relaxed) { Exit::Interrupted } else { exit })
}

/// The plan, if it can be driven.
fn plan(args: &DriveArgs) -> Result<Plan, Failure> {
    let selection = &args.selection;
    let origin = select::scenario(&selection.scenario, selection.variant.as_deref(), &selection.set)?;
    let mut plan = select::plan(&origin, args.seed.unwrap_or_else(|| select::own_seed(&origin)))?;
    plan.faults.retain(|_| !args.no_faults);
    if let Some(time) = &args.time {
        plan.phases.retain(|phase| phase.kind == PhaseKind::Run);
        let length = Micros(finds::duration_us("--time", time)? / plan.phases.len().max(1) as u64);
        plan.phases.iter_mut().for_each(|phase| phase.end = PhaseEnd::For { length });
        plan.time_limit_us = u64::MAX;
    }
    let refusals = refusals(&plan);
    if !refusals.is_empty() {
        return Err(Failure::new(
            Exit::ScenarioInvalid,
            format!("{} cannot be driven:\n  {}", origin.path, refusals.join("\n  ")),
        ));
    }
    match plan.faults.iter().find(|fault| args.on_fault.is_none() && needs_hook(&fault.verb)) {
        Some(fault) => {
            let (id, verb) = (&fault.id, fault.verb.word());
            Err(Failure::new(
                Exit::Usage,
                format!("who carries out fault {id} ({verb})? Give --on-fault COMMAND, or say --no-faults"),
            ))
        }
        None => Ok(plan),
    }
}

impl From<DriveError> for Failure {
    fn from(error: DriveError) -> Failure {
        let exit = if matches!(error, DriveError::Misfit(_)) { Exit::ScenarioInvalid } else { Exit::Io };
        Failure::new(exit, error.to_string())
    }
}

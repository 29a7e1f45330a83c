//! `kafkasim soak`: random plans, as many as there is time for.

use std::sync::atomic::Ordering;

use super::args::{PlanKind, SoakArgs};
use super::finds::{self, Finds};
use super::screen::Screen;
use super::{Exit, Failure, interrupt};
use crate::bench::Stopwatch;
use crate::run::suite;
use crate::soak::{self, Kind, Trial};

/// If neither a number of plans nor a time is given.
const PLANS: u64 = 500;
/// Plans between two looks at what was found. Finds are told in the order of plans, whatever the workers do.
const ROUND: u64 = 32;

/// Runs plans until there were enough, time is up or Ctrl-C comes. Each new find leaves a file that shows it again.
pub fn soak(args: &SoakArgs, screen: &Screen) -> Result<Exit, Failure> {
    finds::prepare(&args.out)?;
    let limit_us = args.time.as_deref().map(|text| finds::duration_us("--time", text)).transpose()?;
    let plans = args.plans.unwrap_or(if limit_us.is_some() { u64::MAX } else { PLANS });
    let (clock, interrupted) = (Stopwatch::start(), interrupt::listen());
    let is_over =
        || interrupted.load(Ordering::Relaxed) || limit_us.is_some_and(|limit| clock.wall_us() >= limit);
    let (mut found, mut begun, mut exit) = (Finds::of("plans", "PASS"), 0, Exit::AsExpected);
    while begun < plans && !is_over() {
        let count = ROUND.min(plans - begun);
        let one = |index: usize| {
            let (kind, seed) = plan(args, begun + index as u64);
            (!is_over()).then(|| Trial::run(kind, seed))
        };
        let trials = suite::spread(count as usize, args.jobs.count(), interrupted, one);
        for trial in trials.into_iter().flatten().flatten() {
            let trial = trial
                .map_err(|error| Failure::new(Exit::Internal, format!("the generator is wrong: {error}")))?;
            exit = exit.and(Exit::of_code(i32::from(trial.exit_code)));
            let name = format!("{}-{}", trial.kind, trial.seed);
            let news = found.add(trial.find.as_ref(), &trial.permitted, || name.clone());
            if let Some(find) = trial.find.filter(|_| news.is_find) {
                let text = soak::file(trial.kind, trial.seed);
                finds::keep(&args.out, &name, &find, &text, screen)?;
            }
        }
        begun += count;
        eprintln!("kafkasim: {} plans, {} finds", found.runs, found.len());
    }
    screen.print(&found.to_string())?;
    let exit = exit.and(found.exit());
    Ok(if interrupted.load(Ordering::Relaxed) { exit.and(Exit::Interrupted) } else { exit })
}

/// The n-th plan: of both kinds in turn, if none was asked for.
fn plan(args: &SoakArgs, n: u64) -> (Kind, u64) {
    match args.kind {
        Some(PlanKind::Safe) => (Kind::Safe, args.first + n),
        Some(PlanKind::Any) => (Kind::Any, args.first + n),
        None => ([Kind::Safe, Kind::Any][n as usize % 2], args.first + n / 2),
    }
}

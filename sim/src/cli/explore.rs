//! `kafkasim explore`: short sequences of moves, as many as there is time for.

use std::sync::atomic::Ordering;

use super::args::ExploreArgs;
use super::finds::{self, Finds};
use super::screen::Screen;
use super::{Exit, Failure, interrupt, select};
use crate::bench::Stopwatch;
use crate::explore::{Crew, Leaf, Means, Region, Ways};
use crate::seed::Seed;

/// If neither a number of runs nor a time is given.
const RUNS: u64 = 1_000;

/// Continues runs until there were enough, time is up or Ctrl-C comes. Each new find leaves a file that shows it again.
pub fn explore(args: &ExploreArgs, screen: &Screen) -> Result<Exit, Failure> {
    let selection = &args.selection;
    let origin = select::scenario(&selection.scenario, selection.variant.as_deref(), &selection.set)?;
    let region = Region::of(&origin.parsed).map_err(Failure::explore)?;
    // What cannot be explored is refused here, not by each worker.
    region.troubles(Seed(args.first)).map_err(Failure::explore)?;
    finds::prepare(&args.out)?;
    let limit_us = args.time.as_deref().map(|text| finds::duration_us("--time", text)).transpose()?;
    let runs = args.runs.unwrap_or(if limit_us.is_some() { u64::MAX } else { RUNS });
    let starts = runs.div_ceil(u64::from(Ways::USUAL.openings * Ways::USUAL.sequences));
    let walk = |start: usize| {
        let grown = region.walk(Seed(args.first + start as u64), Ways::USUAL, Means::BEST);
        grown.map(|grown| grown.leaves).map_err(|error| error.to_string())
    };
    let clock = Stopwatch::start();
    let crew = Crew::new(usize::try_from(starts).unwrap_or(usize::MAX), args.jobs, walk)
        .map_err(Failure::explore)?;
    let interrupted = interrupt::listen();
    let (mut found, mut seed, mut failure) = (Finds::of("runs", "PERMITTED"), args.first, None);
    let is_over =
        || interrupted.load(Ordering::Relaxed) || limit_us.is_some_and(|limit| clock.wall_us() >= limit);
    crew.hear(is_over, |leaves: Result<Vec<Leaf>, String>| {
        if failure.is_some() {
            return;
        }
        let leaves = leaves.map_err(|error| Failure::new(Exit::Internal, error));
        failure = leaves.and_then(|leaves| note(&leaves, seed, &region, &mut found, args, screen)).err();
        seed += 1;
        eprintln!("kafkasim: {} runs from {} starts, {} finds", found.runs, seed - args.first, found.len());
    })
    .map_err(Failure::explore)?;
    if let Some(failure) = failure {
        return Err(failure);
    }
    screen.print(&found.to_string())?;
    let exit = found.exit();
    Ok(if interrupted.load(Ordering::Relaxed) { exit.and(Exit::Interrupted) } else { exit })
}

/// Counts the runs of one start, and keeps what is new.
fn note(
    leaves: &[Leaf],
    seed: u64,
    region: &Region,
    found: &mut Finds,
    args: &ExploreArgs,
    screen: &Screen,
) -> Result<(), Failure> {
    for (n, leaf) in leaves.iter().enumerate() {
        let name = format!("{seed}-{n}");
        // What a setting permits is told at the end, and has a file too.
        let find = leaf.find.as_ref().filter(|find| find.check != "permitted");
        let path = || args.out.join(format!("{name}.toml")).display().to_string();
        let news = found.add(find, &leaf.permitted, path);
        let text = || region.file(&name, Seed(seed), &leaf.moves);
        match find.filter(|_| news.is_find) {
            Some(find) => finds::keep(&args.out, &name, find, &text(), screen)?,
            None if news.is_permitted => {
                _ = finds::write(&args.out, &name, &leaf.permitted.join("; "), &text())?
            }
            None => {}
        }
    }
    Ok(())
}

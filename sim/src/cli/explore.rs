//! `kafkasim explore`: short sequences of moves, as many as there is time for.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::Ordering;

use reports::model::scenario_key;
use reports::render::counted;
use serde::{Deserialize, Serialize};

use super::args::ExploreArgs;
use super::finds::{self, Finds};
use super::progress::LINE_EVERY_US;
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
    let scenario = &origin.parsed.scenario;
    let out = args.out.join(scenario_key(&scenario.name, scenario.variant.as_deref()));
    finds::prepare(&out)?;
    let bookmark = out.join(format!("interrupted-{}-{}.json", region.id(), args.first));
    let mut search = Search::resume(&bookmark).unwrap_or_else(Search::new);
    let is_interrupted = search.go_on(&region, args, &out, screen)?;
    finds::leave(&bookmark, is_interrupted.then_some(&search))?;
    let exit = if is_interrupted { search.found.exit().and(Exit::Interrupted) } else { search.found.exit() };
    screen.print(&search.found.to_string())?;
    Ok(exit)
}

/// How far a search has come.
#[derive(Serialize, Deserialize)]
struct Search {
    /// Starts whose runs are all counted.
    starts: u64,
    /// Time on the wall, in microseconds.
    spent_us: u64,
    /// Those in which a move was made.
    states: BTreeSet<u64>,
    /// The least distance to a loss of any of them.
    nearest: Option<u32>,
    found: Finds,
}

impl Search {
    fn new() -> Search {
        let found = Finds::of("runs", "PERMITTED");
        Search { starts: 0, spent_us: 0, states: BTreeSet::new(), nearest: None, found }
    }

    /// The one that Ctrl-C has left here.
    fn resume(bookmark: &Path) -> Option<Search> {
        let search: Search = finds::resume(bookmark)?;
        eprintln!("kafkasim: going on after {} runs, from {}", search.found.runs, bookmark.display());
        Some(search)
    }

    /// Counts one start after the other, whichever worker has made it. `true`: Ctrl-C has ended it.
    fn go_on(
        &mut self,
        region: &Region,
        args: &ExploreArgs,
        out: &Path,
        screen: &Screen,
    ) -> Result<bool, Failure> {
        let limit_us = args.time.as_deref().map(|text| finds::duration_us("--time", text)).transpose()?;
        let runs = args.runs.unwrap_or(if limit_us.is_some() { u64::MAX } else { RUNS });
        let (first, before_us, clock) =
            (args.first.wrapping_add(self.starts), self.spent_us, Stopwatch::start());
        let walk = |start: usize| {
            let grown = region.walk(Seed(first.wrapping_add(start as u64)), Ways::USUAL, Means::BEST);
            grown.map(|grown| grown.leaves).map_err(|error| error.to_string())
        };
        let crew = Crew::new(usize::MAX, args.jobs.count(), walk).map_err(Failure::explore)?;
        let interrupted = interrupt::listen();
        let (is_done, mut noted) = (Cell::new(self.found.runs >= runs), Ok(()));
        let is_late = || limit_us.is_some_and(|limit| before_us + clock.wall_us() >= limit);
        let is_over = || is_done.get() || is_late() || interrupted.load(Ordering::Relaxed);
        let mut told = (before_us, self.states.len());
        crew.hear(is_over, |leaves: Result<Vec<Leaf>, String>| {
            let leaves = leaves.map_err(|error| Failure::new(Exit::Internal, error));
            noted = leaves.and_then(|leaves| self.note(&leaves, region, args.first, out, screen));
            is_done.set(noted.is_err() || self.found.runs >= runs);
            self.spent_us = before_us + clock.wall_us();
            if told.0 == before_us || self.spent_us >= told.0 + LINE_EVERY_US || is_done.get() {
                eprintln!("kafkasim: {}", self.progress(told));
                told = (self.spent_us, self.states.len());
            }
        })
        .map_err(Failure::explore)?;
        noted.map(|()| interrupted.load(Ordering::Relaxed))
    }

    /// In one line; the last one was told at that time, of so many states.
    fn progress(&self, (then_us, known): (u64, usize)) -> String {
        let (runs, states, finds) = (self.found.runs, self.states.len(), self.found.len());
        let rate = (states - known) as u64 * 1_000_000 / (self.spent_us - then_us).max(1);
        let nearest =
            self.nearest.map(|steps| format!("least distance to a loss {steps}, ")).unwrap_or_default();
        format!(
            "{runs} runs, {states} states ({rate} new a second), {nearest}{}",
            counted(finds as u64, "find")
        )
    }

    /// Counts the runs of one start, and keeps what is new.
    fn note(
        &mut self,
        leaves: &[Leaf],
        region: &Region,
        first: u64,
        out: &Path,
        screen: &Screen,
    ) -> Result<(), Failure> {
        let seed = first.wrapping_add(self.starts);
        self.starts += 1;
        for (n, leaf) in leaves.iter().enumerate() {
            self.states.extend(&leaf.moves.states);
            self.nearest = self.nearest.into_iter().chain(leaf.moves.nearest).min();
            let name = format!("{seed}-{n}");
            // What a setting permits is told at the end, and has a file too.
            let find = leaf.find.as_ref().filter(|find| find.check != "permitted");
            let path = || out.join(format!("{name}.toml")).display().to_string();
            let news = self.found.add(find, &leaf.permitted, path);
            let text = || region.file(&name, Seed(seed), &leaf.moves);
            match find.filter(|_| news.is_find) {
                Some(find) => finds::keep(out, &name, find, &text(), screen)?,
                None if news.is_permitted => {
                    _ = finds::write(out, &name, &leaf.permitted.join("; "), &text())?
                }
                None => {}
            }
        }
        Ok(())
    }
}

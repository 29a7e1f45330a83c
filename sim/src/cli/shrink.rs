//! `kafkasim shrink`: a scenario that shows something, cut down to what is needed for it.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use reports::render::{counted, headline};

use super::again::RedRun;
use super::args::{ShrinkArgs, ShrinkBudget};
use super::progress::Status;
use super::screen::Screen;
use super::{Exit, Failure, finds, interrupt, page};
use crate::bench::Stopwatch;
use crate::triage::{Shrinker, Size};

/// Shrinks, and prints what is left.
pub fn shrink(args: &ShrinkArgs, screen: &Screen) -> Result<Exit, Failure> {
    let red = match RedRun::find(&args.red, "cut down")? {
        Ok(red) => red,
        Err(why) => return screen.print(&why).and(Ok(Exit::Inconclusive)),
    };
    let (shrinker, file, exit) = cut_down(&red, &args.budget, screen)?;
    let file = file.display();
    screen.print(&format!(
        "\n{}\n  again   kafkasim run {file}\n  why     kafkasim explain {file}\n",
        shrinker.file()
    ))?;
    Ok(exit)
}

/// Shrinks until nothing is left to try, the budget is used up or Ctrl-C comes, and says how far it got. The smallest file so far is
/// always on disk.
pub fn cut_down(
    red: &RedRun,
    budget: &ShrinkBudget,
    screen: &Screen,
) -> Result<(Shrinker, PathBuf, Exit), Failure> {
    let limit_us = budget.time.as_deref().map(|text| finds::duration_us("--time", text)).transpose()?;
    let (clock, interrupted, status) = (Stopwatch::start(), interrupt::listen(), Status::start());
    let name = &red.origin.parsed.scenario.name;
    let file = free_place(&budget.out, name);
    let mut shrinker = Shrinker::new(&red.origin.parsed, &red.outcome, &red.symptom);
    let mut on_disk = String::new();
    shrinker.shrink(&mut |shrinker| {
        status.tell(&sizes(shrinker));
        let was = std::mem::replace(&mut on_disk, shrinker.file());
        // What cannot be written is tried once more below, and told there.
        (was == on_disk || page::write(&file, &on_disk).is_ok())
            && !interrupted.load(Ordering::Relaxed)
            && budget.runs.is_none_or(|runs| shrinker.runs < runs)
            && limit_us.is_none_or(|limit| clock.wall_us() < limit)
    });
    drop(status);
    page::write(&file, &shrinker.file())?;
    let symptom = shrinker.symptom();
    let mut text = headline(symptom.verdict(), &symptom.sentence(), &screen.style);
    text += &format!("  {}\n", sizes(&shrinker));
    if !shrinker.is_done {
        text += &format!("  stopped early; it goes on with: kafkasim shrink {}\n", file.display());
    }
    for (other, scenario) in shrinker.others() {
        let file = page::write(&free_place(&budget.out, &format!("{name}-{}", other.check)), &scenario)?;
        text += &format!("  another find, {}: kafkasim run {}\n", other.check, file.display());
    }
    screen.print(&text)?;
    Ok((
        shrinker,
        file,
        if interrupted.load(Ordering::Relaxed) { Exit::Interrupted } else { Exit::AsExpected },
    ))
}

/// `<dir>/<name>.toml`, with a number if that is taken: it may be another find, or the file that is being shrunk.
pub fn free_place(dir: &Path, name: &str) -> PathBuf {
    let numbered = (2_u64..).map(|n| format!("{name}-{n}.toml"));
    let mut places = [format!("{name}.toml")].into_iter().chain(numbered).map(|file| dir.join(file));
    places.find(|place| !place.exists()).expect("there is no last number")
}

fn sizes(shrinker: &Shrinker) -> String {
    let words = |size: Size| format!("{} and {} events", counted(size.faults as u64, "fault"), size.events);
    format!(
        "{} -> {}, in {}",
        words(shrinker.original),
        words(shrinker.size()),
        counted(shrinker.runs, "run")
    )
}

//! `kafkasim regress`: keeps what was found, says which still show it, and puts the others away.

use std::path::{Path, PathBuf};

use reports::render::counted;
use scenarios::{Overrides, shipped};

use super::again::RedRun;
use super::args::{RedArgs, RegressArgs, RegressCommand, ShrinkBudget};
use super::progress::Progress;
use super::screen::Screen;
use super::{Exit, Failure, interrupt, page, select, shrink};
use crate::run::suite::spread;
use crate::seed::Seed;
use crate::triage::{Standing, regression};

/// Does one of the three.
pub fn regress(args: &RegressArgs, screen: &Screen) -> Result<Exit, Failure> {
    match &args.command {
        RegressCommand::Add { red, name, budget } => add(&args.dir, red, name.as_deref(), budget, screen),
        RegressCommand::Run { jobs } => run(&standings(&args.dir, jobs.count())?, screen),
        RegressCommand::Prune { jobs, out } => prune(&standings(&args.dir, jobs.count())?, out, screen),
    }
}

fn add(
    dir: &Path,
    red: &RedArgs,
    name: Option<&str>,
    budget: &ShrinkBudget,
    screen: &Screen,
) -> Result<Exit, Failure> {
    let red = match RedRun::find(red, "keep")? {
        Ok(red) => red,
        Err(why) => return screen.print(&why).and(Ok(Exit::Inconclusive)),
    };
    let (shrinker, _, exit) = shrink::cut_down(&red, budget, screen)?;
    if exit == Exit::Interrupted {
        return Ok(exit);
    }
    let known = if dir.exists() { shipped::files(dir)? } else { Vec::new() };
    let numbers = known.iter().filter_map(|file| file.name.split('-').next()?.parse::<u32>().ok());
    let name = format!(
        "{:03}-{}",
        numbers.max().map_or(1, |last| u64::from(last) + 1),
        name.unwrap_or(red.symptom.check)
    );
    let text = regression(&shrinker, &format!("regressions/{name}"));
    let is_same = |other: String| other.lines().skip(2).eq(text.lines().skip(2));
    match known.iter().find(|file| std::fs::read_to_string(&file.path).is_ok_and(is_same)) {
        Some(same) => screen.print(&format!("  it is kept already, as {}\n", same.path.display())),
        None => {
            let file = page::write(&dir.join(format!("{name}.toml")), &text)?;
            screen.print(&format!("  kept as {}\n", file.display()))
        }
    }
}

fn standings(dir: &Path, jobs: usize) -> Result<Vec<(PathBuf, Standing)>, Failure> {
    let files = if dir.exists() { shipped::files(dir)? } else { Vec::new() };
    if files.is_empty() {
        let sentence = format!("no scenario file below {}: `kafkasim regress add` makes one", dir.display());
        return Err(Failure::new(Exit::NothingSelected, sentence));
    }
    let origins = files.iter().map(|file| select::load(&file.path, &Overrides::default()));
    let origins = origins.collect::<Result<Vec<_>, _>>()?;
    let progress = Progress::start(files.len());
    let standings = spread(files.len(), jobs, interrupt::listen(), |n| {
        let _shown = progress.begin(files[n].name.clone());
        let standing = Standing::of(&origins[n].parsed, Seed(select::own_seed(&origins[n])));
        progress.done(standing.as_ref().is_ok_and(is_well));
        Ok((files[n].path.clone(), standing.map_err(|error| Failure::plan(&origins[n].path, &error))?))
    });
    progress.finish();
    let interrupted = || Err(Failure::new(Exit::Interrupted, "interrupted; no file was changed"));
    standings.into_iter().map(|standing| standing.unwrap_or_else(interrupted)).collect()
}

fn is_well(standing: &Standing) -> bool {
    !matches!(standing, Standing::Gone | Standing::Broken(_))
}

fn run(standings: &[(PathBuf, Standing)], screen: &Screen) -> Result<Exit, Failure> {
    let well = standings.iter().filter(|(_, standing)| is_well(standing)).count();
    let (word, exit) =
        if well == standings.len() { ("PASS", Exit::AsExpected) } else { ("FAIL", Exit::Unexpected) };
    let mut text =
        format!("{word}: {well} of {} as expected\n", counted(standings.len() as u64, "regression"));
    for (file, standing) in standings {
        let (word, more) = match standing {
            Standing::Holds => ("holds", String::new()),
            Standing::Shows => ("shows", String::new()),
            Standing::Moved(seed) => {
                ("moved", format!(": only on another seed now; write seed = \"{seed}\""))
            }
            Standing::Gone => ("GONE", format!(": none of {} seeds shows it", Standing::SEEDS)),
            Standing::Broken(why) => ("BROKEN", format!(": {why}")),
        };
        text += &format!("  {word:<6}  {}{more}\n", file.display());
    }
    if standings.iter().any(|(_, standing)| *standing == Standing::Gone) {
        text += "\nWhat is gone because it is mended guards the mend without its [expect] and [checks].\n\
                 `kafkasim regress prune` puts the others away.\n";
    }
    screen.print(&text).and(Ok(exit))
}

fn prune(standings: &[(PathBuf, Standing)], out: &Path, screen: &Screen) -> Result<Exit, Failure> {
    let mut left = standings.len() as u64;
    for (file, _) in standings.iter().filter(|(_, standing)| *standing == Standing::Gone) {
        let failed = |error| Failure::new(Exit::Io, format!("failed to move {}: {error}", file.display()));
        let place = shrink::free_place(out, &file.file_stem().unwrap_or_default().to_string_lossy());
        page::write(&place, &std::fs::read_to_string(file).map_err(failed)?)?;
        std::fs::remove_file(file).map_err(failed)?;
        screen.print(&format!("moved {} to {}\n", file.display(), place.display()))?;
        left -= 1;
    }
    screen.print(&format!("{left} of {} left\n", counted(standings.len() as u64, "regression")))
}

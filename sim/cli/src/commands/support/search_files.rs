//! The files that `certify` and `explore` write: checkpoints, and the scenarios of failures.

use std::path::{Path, PathBuf};

use reports::model::scenario_key;
use reports::write::WriteError;
use search::findings::Reproduction;
use search::random_scenarios::Problem;
use serde::Serialize;
use serde::de::DeserializeOwned;
use simulator::ScenarioSource;

use super::screen::Screen;
use super::{Exit, Failure};

/// Returns the directory below `out` for the results of a scenario.
pub fn directory(out: &Path, origin: &ScenarioSource) -> PathBuf {
    let scenario = &origin.parsed.scenario;
    out.join(scenario_key(&scenario.name, scenario.variant.as_deref()))
}

/// Creates the output directory.
pub fn prepare(out: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(out)
        .map_err(|source| WriteError::Directory { dir: out.to_owned(), source }.into())
}

/// Loads the progress that an interrupted command saved, if there is any.
pub fn load_checkpoint<T: DeserializeOwned>(checkpoint: &Path) -> Option<T> {
    serde_json::from_slice(&std::fs::read(checkpoint).ok()?).ok()
}

/// Saves the progress, so that the same command can resume. With `None`, deletes the checkpoint.
pub fn save_checkpoint<T: Serialize>(checkpoint: &Path, progress: Option<&T>) -> Result<(), Failure> {
    let Some(progress) = progress else {
        // The file usually does not exist.
        let _ = std::fs::remove_file(checkpoint);
        return Ok(());
    };
    let write = || std::fs::write(checkpoint, serde_json::to_vec(progress)?);
    write().map_err(|error| Failure::new(Exit::Io, format!("{}: {error}", checkpoint.display())))?;
    eprintln!("kafkasim: repeat the command to resume");
    Ok(())
}

/// Saves the scenario of a failure, and prints the command that runs it.
pub fn save_failure(
    reproduction: &Reproduction<'_>,
    out: &Path,
    problem: &Problem,
    screen: &Screen,
) -> Result<(), Failure> {
    let about = format!("{}: {}", problem.check, problem.summary);
    let path = reproduction.save(out, &about)?;
    screen.print(&format!("{about}\n    kafkasim run {}\n", path.display()))?;
    Ok(())
}

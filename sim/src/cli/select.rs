//! From a name on the command line to a scenario and a plan.

use std::path::{Path, PathBuf};

use broker::collections::sort;
use scenarios::Parsed;
use scenarios::load::{LoadError, Overrides};
use scenarios::shipped::{self, ScenarioFile};

use super::{Exit, Failure, built_in};
use crate::language::LANGUAGE;
use crate::plan::Plan;
use crate::report::Origin;
use crate::seed::Seed;

/// The directory in which scenario names are looked up, on disk and among the built-in scenarios.
pub const SHIPPED: &str = "scenarios";

/// The seed of a run that names none, nor does its scenario.
const DEFAULT_SEED: u64 = 1;

/// Finds and reads the scenario that is meant, with variant and overrides applied.
pub fn scenario(name: &str, variant: Option<&str>, set: &[String]) -> Result<Origin, Failure> {
    let overrides = Overrides { variant: variant.map(str::to_owned), set: pairs(set)? };
    load(&find(name)?, &overrides)
}

/// Returns the path for a command-line argument, which is either a path or a scenario name.
fn find(name: &str) -> Result<PathBuf, Failure> {
    let path = Path::new(name);
    if built_in::replacing(path).is_some() {
        eprintln!("kafkasim: no file {name} here: using the built-in scenario");
    }
    // A missing path gets the error of the operating system when it is opened.
    if path.is_file() || name.ends_with(".toml") || name.ends_with(".json") {
        return Ok(path.to_owned());
    }
    let found = shipped::find(&[&local_files()?, &built_in::files(Path::new(SHIPPED))], name)?;
    let similar = PathBuf::from(format!("{name}.toml"));
    if similar.is_file() && similar != found {
        eprintln!("kafkasim: `{name}` selects {}; write {name}.toml to use the file here", found.display());
    }
    Ok(found)
}

/// Returns every scenario that can be selected by name, local or built in, sorted by name.
pub fn named() -> Result<Vec<ScenarioFile>, Failure> {
    let mut files = local_files()?;
    files.extend(built_in::files(Path::new(SHIPPED)));
    sort(&mut files);
    files.dedup();
    Ok(files)
}

fn local_files() -> Result<Vec<ScenarioFile>, LoadError> {
    let dir = Path::new(SHIPPED);
    if dir.is_dir() { shipped::files(dir) } else { Ok(Vec::new()) }
}

/// Returns the scenarios below `dir`: those on disk if it exists, otherwise the built-in ones.
pub fn files(dir: &Path) -> Result<Vec<ScenarioFile>, Failure> {
    if dir.exists() {
        return Ok(shipped::files(dir)?);
    }
    let (embedded, dir) = (built_in::files(dir), dir.display());
    if embedded.is_empty() {
        let remedy = format!("name a directory of scenario files, or `{SHIPPED}` for the built-in ones");
        return Err(Failure::new(Exit::Io, format!("there is no directory {dir}: {remedy}")));
    }
    eprintln!("kafkasim: no directory {dir} here: using the built-in scenarios");
    Ok(embedded)
}

/// Parses the scenario at `path`: the file on disk if there is one, otherwise the built-in one.
pub fn parse(path: &Path, overrides: &Overrides) -> Result<Parsed, LoadError> {
    let Some(text) = built_in::replacing(path) else { return LANGUAGE.load_with(path, overrides) };
    LANGUAGE.parse_with(&path.display().to_string(), text, overrides).map_err(LoadError::Invalid)
}

/// Parses the scenario at `path` as [`parse`] does, and records where it came from.
pub fn load(path: &Path, overrides: &Overrides) -> Result<Origin, Failure> {
    Ok(Origin::new(parse(path, overrides)?, &directory()?))
}

/// The working directory: reports tell paths relative to it.
pub fn directory() -> Result<PathBuf, Failure> {
    std::env::current_dir()
        .map_err(|error| Failure::new(Exit::Io, format!("failed to find the working directory: {error}")))
}

/// What `--set` was given.
pub fn pairs(set: &[String]) -> Result<Vec<(String, String)>, Failure> {
    set.iter().map(|text| pair(text)).collect()
}

fn pair(text: &str) -> Result<(String, String), Failure> {
    let (path, value) =
        text.split_once('=').filter(|(path, _)| !path.trim().is_empty()).ok_or_else(|| {
            let help = "expected PATH=VALUE, such as topic.orders.config.min.insync.replicas=1";
            Failure::new(Exit::Usage, format!("--set {text}: {help}"))
        })?;
    Ok((path.trim().to_owned(), value.trim().to_owned()))
}

/// The seed if none is given: the scenario's own, else 1.
pub fn own_seed(origin: &Origin) -> u64 {
    origin.parsed.scenario.seed.unwrap_or(DEFAULT_SEED)
}

/// The plan of a scenario and a seed.
pub fn plan(origin: &Origin, seed: u64) -> Result<Plan, Failure> {
    Plan::draw(&origin.parsed, Seed(seed)).map_err(|error| Failure::plan(&origin.path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_may_hold_an_equals_sign() {
        assert_eq!(pair("a.b=c=d").unwrap(), ("a.b".to_owned(), "c=d".to_owned()));
        assert_eq!(pair("a.b").unwrap_err().exit, Exit::Usage);
        assert_eq!(pair("=b").unwrap_err().exit, Exit::Usage);
    }
}

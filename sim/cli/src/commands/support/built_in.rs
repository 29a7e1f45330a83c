//! The shipped scenarios, embedded in the binary by `build.rs`.
//!
//! Each has the path that it has in the repository, such as `scenarios/quickstart.toml`. A report
//! and its replay commands are therefore the same inside and outside of a checkout. A path that
//! starts with `./` or `/` never names a built-in scenario.

use std::path::Path;

use broker::collections::sort;
use scenarios::shipped::ScenarioFile;

/// The path and the text of each scenario.
const SCENARIOS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));

/// Returns the text of the built-in scenario with this path.
pub fn text(path: &Path) -> Option<&'static str> {
    SCENARIOS.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| *text)
}

/// Returns the text of the built-in scenario with this path, unless a file on disk has the path.
pub fn fallback_text(path: &Path) -> Option<&'static str> {
    let text = text(path)?;
    if path.exists() { None } else { Some(text) }
}

/// Returns the built-in scenarios below `dir`, named and sorted as by [`scenarios::shipped::files`].
pub fn files(dir: &Path) -> Vec<ScenarioFile> {
    let below = |(path, _): &(&str, &str)| {
        let (name, _extension) = Path::new(path).strip_prefix(dir).ok()?.to_str()?.rsplit_once('.')?;
        Some(ScenarioFile { name: name.to_owned(), path: path.into() })
    };
    let mut files: Vec<ScenarioFile> = SCENARIOS.iter().filter_map(below).collect();
    sort(&mut files);
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shipped_scenario_but_the_regressions_is_embedded_unchanged() {
        let mut on_disk = scenarios::shipped::files(Path::new("../../scenarios")).unwrap();
        on_disk.retain(|file| !file.name.starts_with("regressions/"));
        let embedded = files(Path::new("scenarios"));
        assert_eq!(embedded.len(), on_disk.len());
        for (embedded, on_disk) in embedded.iter().zip(&on_disk) {
            assert_eq!(embedded.name, on_disk.name);
            let text = std::fs::read_to_string(&on_disk.path).unwrap();
            assert_eq!(fallback_text(&embedded.path), Some(text.as_str()), "{}", embedded.name);
        }
    }

    #[test]
    fn an_explicit_path_is_never_built_in() {
        assert_eq!(fallback_text(Path::new("./scenarios/quickstart.toml")), None);
        assert_eq!(files(Path::new("./scenarios")), []);
        assert_eq!(files(Path::new("scenarios/quickstart.toml")), []);
    }
}

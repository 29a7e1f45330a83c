//! The scenario file of a run, and the commands that reproduce the run.

use std::path::{Component, Path, PathBuf};

use plan::Plan;
use reports::model::{Reproduce, Scenario, Seed, Tool, scenario_key};
use reports::shell::{self, quoted};
use scenarios::Parsed;
use scenarios::draft::Draft;

/// The seed of a scenario that names none.
const DEFAULT_SEED: u64 = 1;

/// The scenario file of a run, the overrides applied to it, and the program that runs it.
#[derive(Debug, Clone)]
pub struct ScenarioSource {
    /// The parsed scenario, with its variant and overrides applied.
    pub parsed: Parsed,
    /// The path of the file, relative to the working directory, with `/` as separator.
    pub path: String,
    /// The `--until` argument as given, for the command that reproduces the run.
    pub until: Option<String>,
    /// The build that reports name as their writer.
    pub tool: Tool,
    /// If the scenario comes from a report: the path of that report, and how it names the scenario.
    pub stored: Option<(String, Scenario)>,
}

impl ScenarioSource {
    /// Pairs a parsed scenario with the path of its file. Its path is made relative to `directory`, so that
    /// no report contains an absolute path.
    pub fn new(parsed: Parsed, directory: &Path, tool: Tool) -> ScenarioSource {
        let path = relative(Path::new(&parsed.file_name), directory);
        ScenarioSource::at(parsed, path, tool)
    }

    /// Pairs a parsed scenario with the path that reports give for it.
    pub fn at(parsed: Parsed, path: String, tool: Tool) -> ScenarioSource {
        ScenarioSource { parsed, path, until: None, tool, stored: None }
    }

    /// Returns the source of a changed scenario, with the same path and program.
    pub fn with_scenario(&self, parsed: Parsed) -> ScenarioSource {
        ScenarioSource::at(parsed, self.path.clone(), self.tool.clone())
    }

    /// Returns the scenario's `seed`, or else the first of its `seeds`, or else 1.
    pub fn default_seed(&self) -> u64 {
        self.own_seed().unwrap_or(DEFAULT_SEED)
    }

    /// Returns the scenario's `seed`, or else the first of its `seeds`.
    pub fn own_seed(&self) -> Option<u64> {
        self.parsed.scenario.seed.or(self.parsed.scenario.seeds.first().copied())
    }

    /// Describes the scenario for the report of a run with this plan.
    pub(super) fn scenario(&self, plan: &Plan) -> Scenario {
        let draft = Draft::of(&self.parsed);
        let sampled =
            crate::pinning::values::sampled(&draft, &self.parsed.scenario, plan).into_iter().collect();
        let named = self.stored.as_ref().map_or_else(|| self.names(), |(_, scenario)| scenario.clone());
        Scenario { text: Some(draft.to_string()), sampled, ..named }
    }

    fn names(&self) -> Scenario {
        let scenario = &self.parsed.scenario;
        Scenario {
            name: scenario.name.clone(),
            path: self.path.clone(),
            digest: self.digest(),
            variant: scenario.variant.clone(),
            overrides: self.parsed.overrides.set.iter().cloned().collect(),
            resolved_digest: reports::digest::of_json(scenario),
            ..Scenario::default()
        }
    }

    /// Returns the digest of the scenario file, in the `b3:` format of reports.
    pub fn digest(&self) -> String {
        let digest = &self.parsed.source_digest;
        format!("b3:{}", digest.split_once(':').map_or(digest.as_str(), |(_, hex)| hex))
    }

    /// Returns the commands that reproduce the run. `stop_event` is the event at which the traced replay
    /// stops.
    pub(crate) fn reproduce(&self, seed: Seed, stop_event: Option<u64>) -> Reproduce {
        let (command, cli_args) = match &self.stored {
            Some((report, _)) => ("replay", shell::path(report)),
            None => ("run", self.cli_args(seed)),
        };
        let until =
            self.until.as_ref().map(|until| format!(" --until {}", quoted(until))).unwrap_or_default();
        // `--until` stops after the step that contains this event, so the event itself is shown.
        let trace_command =
            stop_event.map(|event| format!("kafkasim replay {cli_args} --until {event} --trace debug"));
        Reproduce { command: format!("kafkasim {command} {cli_args}{until}"), trace_command }
    }

    /// Returns the command-line arguments that select this run: `PATH[@VARIANT]:SEED` and the overrides.
    pub fn cli_args(&self, seed: Seed) -> String {
        let mut words = match self.parsed.scenario.variant.as_deref() {
            // After `@`, such a name would be read as part of the path.
            Some(variant)
                if variant.contains(['/', '@'])
                    || variant.ends_with(".toml")
                    || variant.ends_with(".json") =>
            {
                vec![format!("{}:{seed} --variant {}", shell::path(&self.path), quoted(variant))]
            }
            variant => vec![format!("{}:{seed}", shell::path(scenario_key(&self.path, variant)))],
        };
        for (path, value) in &self.parsed.overrides.set {
            words.push(format!("--set {}", quoted(&format!("{path}={value}"))));
        }
        words.join(" ")
    }
}

/// Returns `path` relative to `directory`. A relative path is kept, except that `./` is dropped and `/` is
/// the separator.
pub fn relative(path: &Path, directory: &Path) -> String {
    let path = if path.is_absolute() { from(path, directory) } else { path.to_owned() };
    let parts = path.components().filter(|part| *part != Component::CurDir);
    let parts: Vec<String> = parts.map(|part| part.as_os_str().to_string_lossy().into_owned()).collect();
    parts.join("/")
}

fn from(path: &Path, directory: &Path) -> PathBuf {
    let common = path.components().zip(directory.components()).take_while(|(a, b)| a == b).count();
    let up = directory.components().skip(common).map(|_| Component::ParentDir);
    up.chain(path.components().skip(common)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::LANGUAGE;

    fn origin(file: &str) -> ScenarioSource {
        let text = "format = 1\nname = \"a/b\"\n[cluster]\nbrokers = 1\n[[topic]]\nname = \"t\"\n";
        let parsed = LANGUAGE.parse(file, text).unwrap_or_else(|report| panic!("{report}"));
        ScenarioSource::new(parsed, Path::new("/home/me"), Tool::default())
    }

    #[test]
    fn no_report_holds_an_absolute_path() {
        for (given, shown) in [
            ("scenarios/a.toml", "scenarios/a.toml"),
            ("./a.toml", "a.toml"),
            ("../a.toml", "../a.toml"),
            ("/home/me/x/a.toml", "x/a.toml"),
            ("/srv/a.toml", "../../srv/a.toml"),
        ] {
            assert_eq!(origin(given).path, shown);
        }
    }

    #[test]
    fn commands_can_be_pasted_into_a_shell() {
        let mut origin = origin("it's here/a.toml");
        origin.parsed.overrides.set.push(("cluster.brokers".to_owned(), "{ min = 1 }".to_owned()));
        let reproduce = origin.reproduce(Seed(7), Some(41));
        let words = r"'it'\''s here/a.toml':7 --set 'cluster.brokers={ min = 1 }'";
        assert_eq!(reproduce.command, format!("kafkasim run {words}"));
        assert_eq!(
            reproduce.trace_command,
            Some(format!("kafkasim replay {words} --until 41 --trace debug"))
        );
    }

    #[test]
    fn a_variant_follows_the_path_unless_it_looks_like_one() {
        let mut origin = origin("a.toml");
        for (variant, expected) in [("safe", "a.toml@safe:7"), ("acks/1", "a.toml:7 --variant acks/1")] {
            origin.parsed.scenario.variant = Some(variant.to_owned());
            assert_eq!(origin.cli_args(Seed(7)), expected);
        }
    }

    #[test]
    fn the_digest_has_the_format_of_reports() {
        let origin = origin("a.toml");
        assert_eq!(origin.digest(), reports::digest::of_bytes(origin.parsed.text.as_bytes()));
    }
}

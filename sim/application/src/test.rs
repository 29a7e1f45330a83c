//! Runs the seeds of a test, or a command of `kafkasim` with the test's applications.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use kafkasim::commands::Exit;
use kafkasim::tool;
use plan::Plan;
use plan::seed::Seed;
use reports::render::Style;
use run::{RunOptions, RunOutcome, RunSetup, simulate};
use scenarios::Overrides;
use simulator::language::LANGUAGE;
use simulator::report::{ScenarioSource, report};

use crate::divergence::Journal;
use crate::process::lock;
use crate::programs::{Function, Programs};
use crate::{Application, ExitStatus};

/// The variable that makes [`Test::run`] execute a command instead of its seeds.
const COMMAND_VARIABLE: &str = "KAFKASIM_COMMAND";
/// One in this many passing seeds runs twice, to detect nondeterminism.
const REPEAT_EVERY: usize = 10;
const USUAL_CAUSES: &str = "\
A seed can be replayed only if the application depends on nothing else. Look for statics that outlive a run, \
threads, files, addresses of values, and random numbers that do not come from the standard library. \
tokio::select! needs `biased;` or --cfg tokio_unstable.";

/// A test of applications in a simulated cluster.
#[must_use = "a test does nothing until it is run"]
pub struct Test {
    scenario: PathBuf,
    overrides: Overrides,
    programs: Programs,
    seeds: RangeInclusive<u64>,
}

/// The reason why a test has failed. It prints as the verdict and the commands that debug it.
#[derive(Clone, PartialEq, Eq)]
pub struct Failure {
    /// The failing seed; `None` if the scenario cannot be run.
    pub seed: Option<u64>,
    /// The ids of the checks that were violated, or have found harm with an unknown cause.
    pub checks: Vec<&'static str>,
    message: String,
}

impl Test {
    /// Creates a test of the scenario file at this path, which `cargo test` resolves in the package's
    /// directory.
    pub fn new(scenario: impl Into<PathBuf>) -> Test {
        let (overrides, programs) = Default::default();
        Test { scenario: scenario.into(), overrides, programs, seeds: 1..=20 }
    }

    /// Gives the `[[application]]` with this name its function, which is called at each start of an instance.
    /// A panic in it, or in a task that it spawns, fails the test.
    pub fn application<F>(
        mut self,
        name: &str,
        function: impl Fn(Application) -> F + Send + Sync + 'static,
    ) -> Test
    where
        F: Future<Output: ExitStatus> + Send + 'static,
    {
        let function: Function = Arc::new(move |application| {
            let main = function(application);
            Box::pin(async move { main.await.error() })
        });
        self.programs.functions.insert(name.to_owned(), function);
        self
    }

    /// Sets the seeds to run. The default is `1..=20`.
    pub fn seeds(self, seeds: RangeInclusive<u64>) -> Test {
        Test { seeds, ..self }
    }

    /// Applies a `[[variant]]` of the scenario.
    pub fn variant(mut self, name: &str) -> Test {
        self.overrides.variant = Some(name.to_owned());
        self
    }

    /// Overrides a value of the scenario, as `--set PATH=VALUE` does.
    pub fn set(mut self, path: &str, value: &str) -> Test {
        self.overrides.set.push((path.to_owned(), value.to_owned()));
        self
    }

    /// Runs the seeds in order. If `KAFKASIM_COMMAND` is set, such as to `shrink billing.toml:7`, executes
    /// that command of `kafkasim` with the test's applications instead.
    ///
    /// # Panics
    ///
    /// Panics with the [`Failure`] of [`Test::try_run`], or if the command's exit code is not 0.
    #[track_caller]
    pub fn run(self) {
        if let Some(command) = std::env::var(COMMAND_VARIABLE).ok().filter(|command| !command.is_empty()) {
            let exit = self.execute(&command);
            assert!(exit == Exit::AsExpected, "`kafkasim {command}` has exit code {}", exit.code());
        } else if let Err(failure) = self.try_run() {
            panic!("{failure}");
        }
    }

    /// Runs the seeds in order, until one fails.
    ///
    /// # Errors
    ///
    /// Fails if the scenario is invalid, a seed does not have the scenario's expected verdict, or two runs of
    /// a seed differ. The first seed, every tenth and a failing one run twice.
    pub fn try_run(self) -> Result<(), Failure> {
        let source = self.load().map_err(Failure::before_run)?;
        for (index, seed) in self.seeds.clone().enumerate() {
            let plan = Plan::build(&source.parsed, Seed(seed))
                .map_err(|error| Failure::before_run(format!("{}:{seed}: {error}", source.path)))?;
            let (outcome, journal) = self.simulate(&plan, false);
            let has_failed = outcome.conclusion.exit_code != 0;
            if has_failed || index % REPEAT_EVERY == 0 {
                let (again, other) = self.simulate(&plan, has_failed);
                if again.fingerprint != outcome.fingerprint {
                    return Err(Failure::of_divergence(seed, journal.first_difference(&other)));
                } else if has_failed {
                    return Err(Failure::of_run(&again, &source));
                }
            }
        }
        Ok(())
    }

    fn load(&self) -> Result<ScenarioSource, String> {
        let parsed =
            LANGUAGE.load_with(&self.scenario, &self.overrides).map_err(|error| error.to_string())?;
        let path = self.scenario.display();
        let tables = &parsed.scenario.applications;
        if let Some(table) = tables.iter().find(|table| !self.programs.functions.contains_key(&table.name)) {
            let name = &table.name;
            return Err(format!(
                "{path}: `{name}` has no function: add .application({name:?}, ...) to the test"
            ));
        }
        if let Some(name) =
            self.programs.functions.keys().find(|name| tables.iter().all(|table| table.name != **name))
        {
            return Err(format!("{path} does not run `{name}`: add an [[application]] with name = {name:?}"));
        }
        if let Some(id) =
            parsed.scenario.group_ids().find(|id| tables.iter().any(|table| table.group_id() == *id))
        {
            return Err(format!(
                "{path}: an [[application]] cannot share the group `{id}` with simulated members: use more \
                 `instances`, or another group"
            ));
        }
        if self.seeds.is_empty() {
            return Err(format!("the range of seeds {:?} is empty", self.seeds));
        }
        Ok(ScenarioSource::new(parsed, &std::env::current_dir().unwrap_or_default(), tool()))
    }

    fn simulate(&self, plan: &Plan, is_traced: bool) -> (RunOutcome, Journal) {
        let journal = Journal::default();
        let factory = Programs { journal: Some(journal.clone()), ..self.programs.clone() };
        let options = RunOptions { trace_until: is_traced.then_some(u64::MAX), ..RunOptions::default() };
        (simulate(plan, &RunSetup { factory: &factory, ..RunSetup::kafka() }, options), journal)
    }

    fn execute(self, command: &str) -> Exit {
        // The factory belongs to the whole process, in which several tests may be selected.
        static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
        let _turn = lock(&ONE_AT_A_TIME);
        let Some(arguments) = shlex::split(command) else {
            eprintln!("{COMMAND_VARIABLE} has an unmatched quote: {command}");
            return Exit::Usage;
        };
        RunSetup::install(Box::leak(Box::new(self.programs)));
        let exit = kafkasim::commands::execute(["kafkasim".to_owned()].into_iter().chain(arguments));
        eprintln!("Where a command above is `kafkasim ARGUMENTS`, run: {}", shell_line("ARGUMENTS"));
        exit
    }
}

/// Returns the line for a shell that executes a command of `kafkasim` in the current test.
fn shell_line(command: &str) -> String {
    // The test harness names each test's thread after the test.
    let test = std::thread::current()
        .name()
        .filter(|name| *name != "main")
        .map(|name| format!(" -- --exact {name}"));
    format!("{COMMAND_VARIABLE}='{}' cargo sim{}", command.replace('\'', r"'\''"), test.unwrap_or_default())
}

impl Failure {
    fn before_run(message: String) -> Failure {
        Failure { seed: None, checks: Vec::new(), message }
    }

    fn of_divergence(seed: u64, difference: Option<String>) -> Failure {
        let difference =
            difference.unwrap_or("the applications' timers or panics are not the same".to_owned());
        let message = format!("two runs of seed {seed} differ: {difference}\n{USUAL_CAUSES}");
        Failure { seed: Some(seed), checks: Vec::new(), message }
    }

    fn of_run(outcome: &RunOutcome, source: &ScenarioSource) -> Failure {
        let mut report = report(outcome, source);
        report.run.reproduce = Default::default();
        let seed = report.run.seed.0;
        let run = source.cli_args(report.run.seed);
        let mut message =
            format!("seed {seed} fails\n\n{}\n", reports::render::run(&report, &Style::default()));
        for (label, command) in [
            ("replay", format!("replay {run}")),
            ("shrink", format!("shrink {run}")),
            ("view", format!("replay {run} --trace off --html seed-{seed}.html")),
        ] {
            message += &format!("  {label:<8}{}\n", shell_line(&command));
        }
        let findings = outcome.check_results.findings.iter();
        let failed = findings.filter(|finding| finding.is_unexplained());
        Failure { seed: Some(seed), checks: failed.map(|finding| finding.check).collect(), message }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

// `unwrap` and a test that returns a `Result` print this form.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

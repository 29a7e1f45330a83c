//! The cluster and the clients of a scenario, without its own faults: what moves are made on.

use scenarios::Parsed;
use scenarios::diagnostic::Report;
use scenarios::model::{Fault, Micros, PhaseEnd, PhaseKind, Scenario};

use crate::language::LANGUAGE;
use crate::plan::{Plan, PlanError};
use crate::seed::Seed;

/// What of a file says what happens to the cluster, and what is expected of it.
const SCRIPT: [&str; 12] = [
    "about",
    "chaos",
    "expect",
    "fault",
    "name",
    "phase",
    "refs",
    "seed",
    "sweep",
    "swarm",
    "tags",
    "time_limit",
];
/// Longer than any run: nobody waits for the end of this phase.
const FOR_EVER: Micros = Micros::from_secs(100_000);
/// Where it does not matter how long a run lasts.
const ANY: Micros = Micros::from_secs(1);
/// A run has an operator from its start if its file has a request; a walk does not know by then whether it will make one.
pub(super) const OPERATOR: &str = r#"# Never asked for: it is why this run has an operator.
[[fault]]
id = "operator"
when = "time() < 0s"
admin = { update_feature = { name = "group.version", level = 1 } }

"#;

/// Why there is nothing to explore.
#[derive(Debug, thiserror::Error)]
pub enum GroundError {
    /// The file without its faults is no scenario any more.
    #[error("{0}")]
    Scenario(Report),
    /// Its values do not fit together with this seed.
    #[error("{0}")]
    Plan(#[from] PlanError),
}

/// A cluster with its clients.
#[derive(Debug, Clone)]
pub(super) struct Ground {
    name: String,
    text: String,
    scenario: Scenario,
    digest: String,
    /// The file as it was, with its faults.
    own: Scenario,
}

impl Ground {
    /// That of a scenario.
    pub fn of(parsed: &Parsed) -> Result<Ground, GroundError> {
        let is_wanted = |key: &str| key != "variant" && !SCRIPT.contains(&key);
        let name = parsed.scenario.name.clone();
        let text = parsed.to_toml(is_wanted);
        let own = parsed.scenario.clone();
        let ground = Ground { name, text, scenario: own.clone(), digest: String::new(), own };
        let bare = ground.parse(&ground.file("ground", "", ANY))?;
        Ok(Ground { scenario: bare.scenario, digest: bare.source_digest, ..ground })
    }

    /// The same with an operator, who waits for requests.
    pub fn with_operator(&self) -> Result<Ground, GroundError> {
        let mut ground = self.clone();
        ground.scenario.faults = self.parse(&self.file("operator", OPERATOR, ANY))?.scenario.faults;
        Ok(ground)
    }

    /// What a file on this ground says.
    pub fn parse(&self, text: &str) -> Result<Parsed, GroundError> {
        LANGUAGE.parse(&format!("{}.toml", self.name), text).map_err(GroundError::Scenario)
    }

    /// The verbs of the faults that the file itself has with this seed, random ones too.
    pub fn own_verbs(&self, seed: Seed) -> Result<Vec<&'static str>, PlanError> {
        let plan = Plan::draw_scenario(&self.own, &self.digest, seed)?;
        Ok(plan.faults.iter().map(|fault| fault.verb.word()).collect())
    }

    /// A short word that another cluster, or other clients, do not have.
    pub fn id(&self) -> String {
        blake3::hash(self.text.as_bytes()).to_hex()[..12].to_owned()
    }

    /// The scenario file in which these faults strike, and in which everything is healed after so long a run.
    pub fn file(&self, name: &str, faults: &str, length: Micros) -> String {
        format!(
            "name = \"{}/{name}\"\ntime_limit = \"1h\"\n{}\n{faults}\n[[phase]]\nname = \"run\"\nfor = \"{length}\"\n\n[expect]\nunfired = \"accepted\"\n",
            self.name, self.text
        )
    }

    /// The plan of such a file.
    pub fn plan(&self, seed: Seed, faults: &[Fault], length: Option<Micros>) -> Result<Plan, PlanError> {
        let mut scenario = self.scenario.clone();
        scenario.faults.extend_from_slice(faults);
        let run = scenario.phases.iter_mut().find(|phase| phase.kind == PhaseKind::Run);
        run.into_iter().for_each(|run| run.end = PhaseEnd::For { length: length.unwrap_or(FOR_EVER) });
        let mut plan = Plan::draw_scenario(&scenario, &self.digest, seed)?;
        let every = LANGUAGE.checks.iter();
        plan.checks = every.map(|check| (check.id.to_owned(), scenario.checks.level(check.id))).collect();
        Ok(plan)
    }
}

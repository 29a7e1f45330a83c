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

/// A `[[fault]]` of the file.
#[derive(Debug, Clone, Copy)]
pub(super) struct Own<'a> {
    pub fault: &'a Fault,
    /// What it does, as a line of the file.
    pub verb: &'a str,
}

/// A cluster with its clients.
#[derive(Debug, Clone)]
pub(super) struct Ground {
    name: String,
    text: String,
    scenario: Scenario,
    digest: String,
    /// The file as it was, with its faults.
    own: Parsed,
    /// The verbs of those.
    verbs: Vec<String>,
}

impl Ground {
    /// That of a scenario.
    pub fn of(parsed: &Parsed) -> Result<Ground, GroundError> {
        let is_wanted = |key: &str| key != "variant" && !SCRIPT.contains(&key);
        let name = parsed.scenario.name.clone();
        let text = parsed.to_toml(is_wanted);
        let (own, verbs) = (parsed.clone(), parsed.verbs());
        let ground = Ground { name, text, scenario: own.scenario.clone(), digest: String::new(), own, verbs };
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

    /// The plan of the file as it is, with its faults.
    pub fn own_plan(&self, seed: Seed) -> Result<Plan, PlanError> {
        Plan::draw(&self.own, seed)
    }

    /// That file under another name, variant and replaced values written out.
    pub fn own_file(&self, name: &str) -> String {
        let text = self.own.to_toml(|key| !["name", "seed", "variant"].contains(&key));
        format!("name = \"{}/{name}\"\n{text}", self.name)
    }

    /// The `[[fault]]` tables of the file.
    pub fn own_faults(&self) -> impl Iterator<Item = Own<'_>> {
        self.own.scenario.faults.iter().zip(&self.verbs).map(|(fault, verb)| Own { fault, verb })
    }

    /// Can it strike without any other fault?
    pub fn bears(&self, own: &Own<'_>) -> bool {
        self.parse(&self.file("alone", &format!("[[fault]]\nat = \"1s\"\n{}\n", own.verb), ANY)).is_ok()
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

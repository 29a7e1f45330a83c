//! Searches for failures by branching a run and injecting short fault sequences during state transitions.
//!
//! A *move* is one injected fault or admin operation. A *leaf* is the end of one branch.
//!
//! | file | contents |
//! |---|---|
//! | `tree.rs` | branches a run by forking the process |
//! | `ground.rs` | the base scenario: cluster and clients without the scenario's faults |
//! | `moves.rs` | the catalogue of moves |
//! | `aim.rs` | chooses the target of a move |
//! | `script.rs` | the moves of one run so far, and the resulting plan |
//! | `walk.rs` | random sequences of moves |
//! | `troubles.rs` | the fault types that `certify` covers |
//! | `census.rs` | injects a fault at every distinct injection point |
//! | `workers.rs` | a pool of worker processes |

mod aim;
mod census;
mod ground;
mod moves;
mod script;
mod tree;
mod troubles;
mod walk;
mod workers;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use broker::time::Duration;
use reports::model::{Anomaly, CauseKind};
use reports::render::is_about_records;
use scenarios::Parsed;
use scenarios::model::Micros;
use serde::{Deserialize, Serialize};

use crate::plan::Plan;
use crate::run::{Guide, Outcome, RunOptions, Stage, guided, simulate};
use crate::seed::Seed;
use crate::soak::{Find, permitted};
use census::Census;
pub use census::{Merging, Moments};
pub use ground::GroundError;
use ground::{Ground, OPERATOR};
pub use script::Moves;
use script::{Made, Script};
use tree::{Chooser, grow};
pub use tree::{Grown, Means, TreeError};
use troubles::{Leaders, Trouble};
use walk::Walk;
pub use walk::Ways;
pub use workers::Crew;

/// The result of one branch of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leaf {
    /// The faults that were injected in this branch.
    pub moves: Moves,
    /// The violation or other notable result of this branch, if any.
    pub find: Option<Find>,
    /// Each permitted anomaly that occurred, with its cause.
    pub permitted: Vec<String>,
    /// The number of application records affected by each permitted anomaly.
    pub harm: BTreeMap<Anomaly, u64>,
    /// The number of lost committed offsets and other records of Kafka's internal topics.
    pub internal: u64,
    /// The longest time for which a partition was unavailable for writes, in microseconds.
    pub standstill_us: u64,
    /// Whether some move had no effect: it matched no target or message, or was rejected.
    pub is_idle: bool,
    /// The fingerprint of the run: a digest of all its events.
    pub fingerprint: String,
    /// Number of events.
    pub events: u64,
}

/// The result of a search for a violation, with the effort it took.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hunt {
    /// The number of runs, counting every branch.
    pub runs: u64,
    /// The CPU time in microseconds, including all branches of the last seed.
    pub cpu_us: u64,
    /// The check that was violated, or `None` if the search found no violation.
    pub red_by: Option<String>,
}

/// A fault type that `certify` covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TroubleKind {
    /// The fault type's label.
    pub name: String,
    /// The number of faults of this type, one per possible target. Zero for a fault that refers to another
    /// fault's target.
    pub count: usize,
    /// Whether this is one of the scenario file's own faults.
    pub is_own: bool,
    /// Whether the fault may cause a leader change, in which case replication lag matters.
    pub moves_leaders: bool,
}

/// What a fault is combined with in an enumeration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum With {
    /// The fault is injected alone.
    Alone,
    /// Traffic between brokers is briefly delayed when the fault takes effect, which a network may do at any
    /// time.
    Lateness,
    /// Each fault of the type with this index follows, at every injection point before the first fault ends.
    Another(usize),
}

impl With {
    /// Returns the number of moves in a run in which the fault was injected.
    pub fn moves(self) -> usize {
        if self == With::Alone { 1 } else { 2 }
    }
}

/// The parameters of an enumeration: which fault to inject, and within which limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Inquiry {
    /// The fault type, as an index into [`Region::troubles`].
    pub kind: usize,
    /// The index of the fault within its type.
    pub number: usize,
    /// What the fault is combined with.
    pub with: With,
    /// The maximum time for which the run is observed.
    pub window: Duration,
    /// How much to deduplicate injection points and runs.
    pub merging: Merging,
    /// The CPU time, in microseconds, after which no more injection points are tried.
    pub budget_us: Option<u64>,
}

/// The reason a search could not run.
#[derive(Debug, thiserror::Error)]
pub enum ExploreError {
    /// The scenario cannot serve as the base of a search.
    #[error("{0}")]
    Ground(#[from] GroundError),
    /// The run could not be branched, for example because forking failed.
    #[error("{0}")]
    Tree(#[from] TreeError),
}

/// A search space: a scenario's cluster and clients, and the faults that can be injected into them.
#[derive(Debug, Clone)]
pub struct Region {
    ground: Arc<Ground>,
    /// The duration of a fault, if it overrides the default.
    outage: Option<Duration>,
}

impl Region {
    /// Creates the search space of a scenario.
    pub fn of(parsed: &Parsed) -> Result<Region, GroundError> {
        Ok(Region { ground: Arc::new(Ground::of(parsed)?), outage: None })
    }

    /// Sets the duration of faults. With `None` a fault lasts until other nodes have detected it.
    pub fn with_outage(self, outage: Option<Duration>) -> Region {
        Region { outage, ..self }
    }

    /// Returns the duration of a fault.
    pub fn outage(&self, seed: Seed) -> Result<Duration, GroundError> {
        Ok(self.outage.unwrap_or(troubles::absence(&self.ground.plan(seed, &[], None)?)))
    }

    /// Returns a short hash that identifies this search space.
    pub fn id(&self) -> String {
        self.ground.id()
    }

    /// Returns the scenario file that reproduces a branch with these moves.
    pub fn file(&self, name: &str, seed: Seed, moves: &Moves) -> String {
        let rest = match moves.is_own {
            true => self.ground.own_file(name),
            false => self.ground.file(name, &moves.faults, Micros(moves.length_us)),
        };
        format!("seed = \"{seed}\"\n{rest}")
    }

    /// Branches one run into many random sequences of moves.
    pub fn walk(&self, seed: Seed, ways: Ways, means: Means) -> Result<Grown<Leaf>, ExploreError> {
        let ground = Arc::new(self.ground.with_operator()?);
        let plan = ground.plan(seed, &[], None).map_err(GroundError::Plan)?;
        let guide = |chooser: Chooser, made: Made| -> Box<dyn Guide> {
            Box::new(Walk::new(&plan, ways, chooser, Script::new(ground.clone(), seed, made)))
        };
        Ok(grow(means, |chooser| leaf(&plan, chooser, &guide))?)
    }

    /// Returns whether this leaf has a violation that disappears when the same moves run without the injected
    /// defects.
    fn shows_defect(&self, seed: Seed, leaf: &Leaf) -> bool {
        let control = || {
            let mut parsed = self.ground.parse(&self.file("control", seed, &leaf.moves)).ok()?;
            parsed.scenario.defects.clear();
            Some(simulate(&Plan::draw(&parsed, seed).ok()?, &Stage::kafka(), RunOptions::default()))
        };
        let is_red = |find: &Option<Find>| find.as_ref().is_some_and(Find::is_violation);
        is_red(&leaf.find) && control().is_some_and(|outcome| !is_red(&Find::of(&outcome)))
    }

    /// Returns all fault types that apply to this cluster.
    pub fn troubles(&self, seed: Seed) -> Result<Vec<TroubleKind>, ExploreError> {
        let kind = |Trouble { name, moves, leaders, own, .. }: Trouble| TroubleKind {
            is_own: own.is_some(),
            name,
            count: moves.len(),
            moves_leaders: leaders != Leaders::Stay,
        };
        Ok(Trouble::all(&self.ground, seed, self.outage(seed)?)?.into_iter().map(kind).collect())
    }

    /// Returns whether the original scenario has any faults.
    pub fn has_faults(&self, seed: Seed) -> Result<bool, GroundError> {
        Ok(!self.ground.own_plan(seed)?.faults.is_empty())
    }

    /// Runs the original scenario as written, with its own faults.
    pub fn as_written(&self, seed: Seed) -> Result<Leaf, GroundError> {
        let outcome = simulate(&self.ground.own_plan(seed)?, &Stage::kafka(), RunOptions::default());
        Ok(Leaf::of(outcome, Moves { is_own: true, ..Moves::default() }))
    }

    /// Injects one fault at every distinct injection point of a run, each in its own branch.
    pub fn census(
        &self,
        seed: Seed,
        inquiry: &Inquiry,
        means: Means,
    ) -> Result<(Grown<Leaf>, Moments), ExploreError> {
        let Inquiry { kind, number, with, window, merging, budget_us } = *inquiry;
        let troubles = Trouble::all(&self.ground, seed, self.outage(seed)?)?;
        let (one, other) =
            (&troubles[kind], &troubles[if let With::Another(other) = with { other } else { kind }]);
        let ground = match one.is_request() || other.is_request() {
            true => Arc::new(self.ground.with_operator()?),
            false => self.ground.clone(),
        };
        let plan = ground.plan(seed, &[], None).map_err(GroundError::Plan)?;
        let (trouble, absence) = (one.moves[number].clone(), one.length.max(other.length));
        let (first, second, between) = match with {
            With::Alone => (trouble, Vec::new(), one.length),
            With::Lateness if one.leaders == Leaders::MoveLater => {
                (trouble, vec![troubles::lateness()], one.length)
            }
            With::Lateness => (troubles::lateness(), vec![trouble], troubles::LATE),
            With::Another(_) => (trouble, other.moves.clone(), one.length),
        };
        let run = |chooser: Chooser| {
            let moments = Arc::new(Mutex::new(Moments::default()));
            let guide = |chooser: Chooser, made: Made| -> Box<dyn Guide> {
                Box::new(Census {
                    first: first.clone(),
                    second: second.clone(),
                    between,
                    absence,
                    window,
                    merging,
                    budget_us,
                    chooser,
                    script: Script::new(ground.clone(), seed, made),
                    moments: moments.clone(),
                    state: census::State::default(),
                })
            };
            let leaf = leaf(&plan, chooser, &guide);
            let moments = *moments.lock().unwrap_or_else(PoisonError::into_inner);
            (leaf, moments)
        };
        let Grown { leaves, cpu_us } = grow(means, run)?;
        let (leaves, moments): (Vec<Leaf>, Vec<Moments>) = leaves.into_iter().unzip();
        // The last branch has no fault, so it has seen every injection point. Any branch may have run out of
        // time.
        let is_cut = moments.iter().any(|one| one.is_cut);
        let seen = moments.last().copied().unwrap_or_default();
        Ok((Grown { leaves, cpu_us }, Moments { is_cut, ..seen }))
    }
}

/// Runs random walks from successive seeds until an injected defect causes a violation or the CPU budget is
/// spent. Each seed uses the search space that has simulated the fewest events so far.
pub fn hunt(regions: &[Region], first: Seed, budget_us: u64, means: Means) -> Result<Hunt, ExploreError> {
    let (mut hunt, mut spent) = (Hunt::default(), vec![(0, 0); regions.len()]);
    for seed in first.0.. {
        let next = regions.iter().zip(&mut spent).min_by_key(|(_, (events, _))| *events);
        let Some((region, (events, starts))) = next.filter(|_| hunt.cpu_us < budget_us) else { break };
        let Grown { leaves, cpu_us } = region.walk(Seed(seed), Ways::after(*starts), means)?;
        *starts += 1;
        *events += leaves.iter().map(|leaf| leaf.events).sum::<u64>();
        hunt.cpu_us += cpu_us;
        let place = leaves.iter().position(|leaf| region.shows_defect(Seed(seed), leaf));
        hunt.runs += place.map_or(leaves.len(), |place| place + 1) as u64;
        if let Some(place) = place {
            hunt.red_by = leaves[place].find.as_ref().map(|find| find.check.clone());
            break;
        }
    }
    Ok(hunt)
}

/// Runs one branch to its end.
fn leaf(plan: &Plan, chooser: Chooser, guide: &dyn Fn(Chooser, Made) -> Box<dyn Guide>) -> Leaf {
    let made = Made::default();
    let options = RunOptions { until_violation: true, ..RunOptions::default() };
    let outcome = guided(plan, &Stage::kafka(), options, guide(chooser, made.clone()));
    let mut moves = made.lock().unwrap_or_else(PoisonError::into_inner).clone();
    if plan.operator.is_some() {
        moves.faults.insert_str(0, OPERATOR);
    }
    if moves.length_us == 0 {
        // The run ended before its last move: nothing may be healed before that time.
        let began = outcome.phases.last().map_or(outcome.at, |phase| phase.start);
        moves.length_us = outcome.at.saturating_since(began).as_micros() as u64 + 1;
    }
    Leaf::of(outcome, moves)
}

impl Leaf {
    fn of(outcome: Outcome, moves: Moves) -> Leaf {
        let (harm, internal) = harm(&outcome);
        Leaf {
            // A run that was stopped on purpose is notable only if it has a violation.
            find: Find::of(&outcome).filter(|find| !moves.is_cut || find.is_violation()),
            moves,
            // Records deleted on request say nothing about a configuration.
            permitted: permitted(&outcome, |cause| cause != CauseKind::DeletedByRequest),
            harm,
            internal,
            standstill_us: standstill_us(&outcome),
            is_idle: outcome.unfired.iter().any(|fault| script::is_move(&fault.id)),
            fingerprint: outcome.fingerprint,
            events: outcome.events,
        }
    }
}

/// Counts affected records as the run's report does: application records by anomaly, and records of internal
/// topics.
fn harm(outcome: &Outcome) -> (BTreeMap<Anomaly, u64>, u64) {
    let (mut harm, mut internal) = (BTreeMap::new(), 0);
    for (_, loss) in outcome.losses() {
        match is_about_records(&loss.place()) {
            true => *harm.entry(loss.anomaly).or_default() += loss.records,
            // A lost quorum has no record count.
            false => internal += loss.records.max(1),
        }
    }
    (harm, internal)
}

fn standstill_us(outcome: &Outcome) -> u64 {
    let all = outcome.judgement.measurements.availability.values().flat_map(|one| &one.windows);
    all.map(|window| window.to_us - window.from_us).max().unwrap_or(0)
}

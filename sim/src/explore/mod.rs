//! Runs that go on in several ways: short sequences of moves, from where something is in motion.
//!
//! | file | what |
//! |---|---|
//! | `tree.rs` | one run that goes on in several ways, by copies of the process |
//! | `ground.rs` | the cluster and the clients of a scenario, without its own faults |
//! | `moves.rs` | what can be done in one move |
//! | `aim.rs` | whom a move strikes |
//! | `script.rs` | the moves of one run so far, and the plan that they make |
//! | `walk.rs` | random sequences of moves |
//! | `troubles.rs` | what can befall a cluster, as a certificate counts it |
//! | `census.rs` | every trouble at every distinct moment |
//! | `workers.rs` | work shared out among processes |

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

/// The end of one way in which a run went on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leaf {
    /// What was done to the cluster.
    pub moves: Moves,
    /// What is remarkable about it.
    pub find: Option<Find>,
    /// Each anomaly that a setting permits, with its reason.
    pub permitted: Vec<String>,
    /// How many records of applications something happened to that a setting permits.
    pub harm: BTreeMap<Anomaly, u64>,
    /// How many committed offsets and other records of Kafka itself are gone.
    pub internal: u64,
    /// The longest time in which a partition took no writes, in microseconds.
    pub standstill_us: u64,
    /// Some move did nothing: it found nobody to strike or no message to catch, or it was refused.
    pub is_idle: bool,
    /// Digest of everything that happened.
    pub fingerprint: String,
    /// Number of events.
    pub events: u64,
}

/// What it took until something was violated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hunt {
    /// Runs, from however few starts.
    pub runs: u64,
    /// CPU time in microseconds, the last start as a whole.
    pub cpu_us: u64,
    /// The check that saw it; `None`: nothing was violated.
    pub red_by: Option<String>,
}

/// A kind of trouble.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TroubleKind {
    /// Its name.
    pub name: String,
    /// How many there are of it: whom it can befall. None of a fault that names whom another one has struck.
    pub count: usize,
    /// It is a fault of the file.
    pub is_own: bool,
    /// It may take the lead from a broker: then it matters who has which records.
    pub moves_leaders: bool,
}

/// What a trouble comes with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum With {
    /// Nothing else.
    Alone,
    /// Brokers hear of each other late for a moment when it takes effect, as networks may do at any time.
    Lateness,
    /// Each trouble of this kind follows, at every moment before the first one is over.
    Another(usize),
}

impl With {
    /// How many moves a run has made in which the trouble came.
    pub fn moves(self) -> usize {
        if self == With::Alone { 1 } else { 2 }
    }
}

/// What a census tries, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Inquiry {
    /// The kind of trouble, by its place in [`Region::troubles`].
    pub kind: usize,
    /// Which one of that kind.
    pub number: usize,
    /// What else there is.
    pub with: With,
    /// The run is looked at for so long at most.
    pub window: Duration,
    /// What is tried only once.
    pub merging: Merging,
    /// Nothing more is tried after so much CPU time, in microseconds.
    pub budget_us: Option<u64>,
}

/// Why nothing was explored.
#[derive(Debug, thiserror::Error)]
pub enum ExploreError {
    /// The scenario is no ground for it.
    #[error("{0}")]
    Ground(#[from] GroundError),
    /// The system does not let us.
    #[error("{0}")]
    Tree(#[from] TreeError),
}

/// A scenario's cluster and clients, and what can be done to them.
#[derive(Debug, Clone)]
pub struct Region {
    ground: Arc<Ground>,
    /// How long a trouble lasts, if not as usual.
    outage: Option<Duration>,
}

impl Region {
    /// That of a scenario.
    pub fn of(parsed: &Parsed) -> Result<Region, GroundError> {
        Ok(Region { ground: Arc::new(Ground::of(parsed)?), outage: None })
    }

    /// The same with troubles that last so long; `None`: until others have noticed them.
    pub fn with_outage(self, outage: Option<Duration>) -> Region {
        Region { outage, ..self }
    }

    /// How long a trouble lasts.
    pub fn outage(&self, seed: Seed) -> Result<Duration, GroundError> {
        Ok(self.outage.unwrap_or(troubles::absence(&self.ground.plan(seed, &[], None)?)))
    }

    /// A short word that tells it from others.
    pub fn id(&self) -> String {
        self.ground.id()
    }

    /// The scenario file that shows the end of these moves again.
    pub fn file(&self, name: &str, seed: Seed, moves: &Moves) -> String {
        let rest = match moves.is_own {
            true => self.ground.own_file(name),
            false => self.ground.file(name, &moves.faults, Micros(moves.length_us)),
        };
        format!("seed = \"{seed}\"\n{rest}")
    }

    /// Continues one run in many ways.
    pub fn walk(&self, seed: Seed, ways: Ways, means: Means) -> Result<Grown<Leaf>, ExploreError> {
        let ground = Arc::new(self.ground.with_operator()?);
        let plan = ground.plan(seed, &[], None).map_err(GroundError::Plan)?;
        let guide = |chooser: Chooser, made: Made| -> Box<dyn Guide> {
            Box::new(Walk::new(&plan, ways, chooser, Script::new(ground.clone(), seed, made)))
        };
        Ok(grow(means, |chooser| leaf(&plan, chooser, &guide))?)
    }

    /// Is something violated at this leaf, and nothing after the same moves without the planted defects?
    fn shows_defect(&self, seed: Seed, leaf: &Leaf) -> bool {
        let control = || {
            let mut parsed = self.ground.parse(&self.file("control", seed, &leaf.moves)).ok()?;
            parsed.scenario.defects.clear();
            Some(simulate(&Plan::draw(&parsed, seed).ok()?, &Stage::kafka(), RunOptions::default()))
        };
        let is_red = |find: &Option<Find>| find.as_ref().is_some_and(Find::is_violation);
        is_red(&leaf.find) && control().is_some_and(|outcome| !is_red(&Find::of(&outcome)))
    }

    /// Everything that can befall this cluster.
    pub fn troubles(&self, seed: Seed) -> Result<Vec<TroubleKind>, ExploreError> {
        let kind = |Trouble { name, moves, leaders, own, .. }: Trouble| TroubleKind {
            is_own: own.is_some(),
            name,
            count: moves.len(),
            moves_leaders: leaders != Leaders::Stay,
        };
        Ok(Trouble::all(&self.ground, seed, self.outage(seed)?)?.into_iter().map(kind).collect())
    }

    /// Does anything strike in the file as it is?
    pub fn has_faults(&self, seed: Seed) -> Result<bool, GroundError> {
        Ok(!self.ground.own_plan(seed)?.faults.is_empty())
    }

    /// The one run that the file itself makes.
    pub fn as_written(&self, seed: Seed) -> Result<Leaf, GroundError> {
        let outcome = simulate(&self.ground.own_plan(seed)?, &Stage::kafka(), RunOptions::default());
        Ok(Leaf::of(outcome, Moves { is_own: true, ..Moves::default() }))
    }

    /// Has one trouble come at every distinct moment of one run.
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
        // The last way is the one in which nothing was done: it has seen every moment. Any of them may have been cut short.
        let is_cut = moments.iter().any(|one| one.is_cut);
        let seen = moments.last().copied().unwrap_or_default();
        Ok((Grown { leaves, cpu_us }, Moments { is_cut, ..seen }))
    }
}

/// Walks from one start after the other until a planted defect violates something, or so much CPU time is spent. Each start is on the cluster that
/// has had the fewest events so far.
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

/// Runs one way to its end.
fn leaf(plan: &Plan, chooser: Chooser, guide: &dyn Fn(Chooser, Made) -> Box<dyn Guide>) -> Leaf {
    let made = Made::default();
    let options = RunOptions { until_violation: true, ..RunOptions::default() };
    let outcome = guided(plan, &Stage::kafka(), options, guide(chooser, made.clone()));
    let mut moves = made.lock().unwrap_or_else(PoisonError::into_inner).clone();
    if plan.operator.is_some() {
        moves.faults.insert_str(0, OPERATOR);
    }
    if moves.length_us == 0 {
        // It ended before its last move: nothing may be healed until then.
        let began = outcome.phases.last().map_or(outcome.at, |phase| phase.start);
        moves.length_us = outcome.at.saturating_since(began).as_micros() as u64 + 1;
    }
    Leaf::of(outcome, moves)
}

impl Leaf {
    fn of(outcome: Outcome, moves: Moves) -> Leaf {
        let (harm, internal) = harm(&outcome);
        Leaf {
            // That it has not come to its end is nothing remarkable.
            find: Find::of(&outcome).filter(|find| !moves.is_cut || find.is_violation()),
            moves,
            // That deleted records are gone says nothing about a configuration.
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

/// What a report of the run counts: records of applications by anomaly, and Kafka's own.
fn harm(outcome: &Outcome) -> (BTreeMap<Anomaly, u64>, u64) {
    let (mut harm, mut internal) = (BTreeMap::new(), 0);
    for (_, loss) in outcome.losses() {
        match is_about_records(&loss.place()) {
            true => *harm.entry(loss.anomaly).or_default() += loss.records,
            // A quorum that is gone has no number of records.
            false => internal += loss.records.max(1),
        }
    }
    (harm, internal)
}

fn standstill_us(outcome: &Outcome) -> u64 {
    let all = outcome.judgement.measurements.availability.values().flat_map(|one| &one.windows);
    all.map(|window| window.to_us - window.from_us).max().unwrap_or(0)
}

//! Shrinks a scenario to the minimum that still reproduces a symptom.
//!
//! The run is first cut after its symptom. Sampled values are then pinned, so that random faults become scripted ones. Each pass proposes
//! edits, and an edit is kept if the run still shows the symptom. Many edits are tried at once, then bisected
//! (Zeller and Hildebrandt 2002, delta debugging). Shrinking ends when no pass changes anything.
//!
//! | file | contents |
//! |---|---|
//! | `case.rs` | a scenario that reproduces the symptom, and edits of it |
//! | `pin.rs` | writes sampled values and random faults into the scenario |
//! | `passes.rs` | the shrinking passes and their order |

mod case;
mod passes;
mod pin;

use std::ops::RangeInclusive;

use broker::collections::{VecMap, VecSet};
use plan::Plan;
use plan::seed::Seed;
use reports::model::Verdict;
use run::RunOutcome;
use scenarios::Parsed;
use scenarios::draft::Draft;

pub(super) use self::case::Case;
use self::case::Edit;
pub use self::case::Size;
use self::passes::{PASSES, Pass};
use super::{Symptom, read, run, without_labels};

/// The other seeds on which the shrunk scenario is tried.
pub(super) const OTHER_SEEDS: RangeInclusive<u64> = 1..=5;

/// A callback that is called before each run. It may inspect the progress, and returns whether to continue.
type Watcher<'a> = &'a mut dyn FnMut(&Shrinker) -> bool;

/// Minimizes a scenario. Holds the smallest one so far that reproduces a given violation or anomaly.
pub struct Shrinker {
    /// The size of the original scenario.
    pub original: Size,
    /// The number of runs so far.
    pub runs: u64,
    /// Whether shrinking has finished, with nothing left to try.
    pub is_done: bool,
    name: String,
    pub(super) best: Case,
    /// The other seeds on which the result reproduces the symptom.
    pub(super) seeds: Vec<Seed>,
    /// New violations found while shrinking that the original does not have: the first for each check.
    others: VecMap<&'static str, Case>,
    /// The checks that the scenario violated before shrinking.
    known: VecSet<&'static str>,
    /// Whether each plan that has been run shows the symptom, by its digest.
    tried: VecMap<String, bool>,
    /// The last run on each other seed, with the digest of its plan. Shrinking may continue on that seed.
    of_other_seeds: VecMap<Seed, (String, RunOutcome)>,
    /// Whether the original also reproduces on the next seed. Shrinking preserves this, so that a reliable
    /// failure does not become a race.
    is_reliable: bool,
    is_stopped: bool,
}

impl Shrinker {
    /// Creates a shrinker for a scenario, a run of it, and one of that run's symptoms.
    pub fn new(parsed: &Parsed, outcome: &RunOutcome, symptom: &Symptom) -> Shrinker {
        let violated = outcome.check_results.findings.iter().filter(|finding| finding.is_violated());
        let draft = without_labels(parsed);
        let (bare, plan) = read(&draft, outcome.plan.seed).expect("a scenario is valid without its labels");
        let best = Case { draft, parsed: bare, outcome: run(&plan), symptom: symptom.clone() };
        Shrinker {
            original: best.size(),
            runs: 1,
            is_done: false,
            name: parsed.scenario.name.clone(),
            best,
            seeds: Vec::new(),
            others: VecMap::new(),
            known: violated.map(|finding| finding.check).collect(),
            tried: [(digest(&plan), true)].into(),
            of_other_seeds: VecMap::new(),
            is_reliable: false,
            is_stopped: false,
        }
    }

    /// Shrinks until nothing is left to try or `watcher` returns false.
    pub fn shrink(&mut self, watcher: Watcher<'_>) {
        self.is_reliable = self.best.draft.get("chaos").is_none()
            && self.reproduces_on_next_seed(&self.best.clone(), watcher);
        loop {
            let before = self.best.draft.to_string();
            for pass in PASSES {
                self.pass(pass, watcher);
            }
            if self.best.draft.to_string() == before {
                break;
            }
        }
        let current_seed = self.best.plan().seed;
        let draft = self.best.draft.clone();
        self.seeds = OTHER_SEEDS
            .map(Seed)
            .filter(|seed| *seed != current_seed && self.reproduces_on(&draft, *seed, watcher))
            .collect();
        self.is_done = !self.is_stopped;
    }

    /// Returns the size of the smallest scenario so far.
    pub fn size(&self) -> Size {
        self.best.size()
    }

    /// Returns the violation or anomaly being reproduced, as it occurs in the smallest scenario so far.
    pub fn symptom(&self) -> &Symptom {
        &self.best.symptom
    }

    /// Returns the file of the smallest scenario so far.
    pub fn file(&self) -> String {
        self.best.file(&self.name, &[], &self.seeds)
    }

    /// Returns the new violations found while shrinking, each with its scenario file.
    pub fn others(&self) -> impl Iterator<Item = (&Symptom, String)> {
        self.others
            .iter()
            .map(|(check, case)| (&case.symptom, case.file(&format!("{}-{check}", self.name), &[], &[])))
    }

    fn pass(&mut self, pass: &Pass, watcher: Watcher<'_>) {
        if self.is_stopped {
            return;
        }
        match pass {
            Pass::Most(edits) => self.bisect(&edits(&self.best), watcher),
            Pass::First(choices) => {
                let mut next = 0;
                // Each choice is computed from the result of the previous one.
                while let Some(edits) = choices(&self.best, next) {
                    edits.chunks(1).any(|edit| self.attempt(edit, watcher));
                    next += 1;
                }
            }
        }
    }

    fn bisect(&mut self, edits: &[Edit], watcher: Watcher<'_>) {
        if edits.is_empty() || self.attempt(edits, watcher) || edits.len() == 1 {
            return;
        }
        // Bisecting a few edits costs more runs than trying each.
        let part = if edits.len() <= 4 { 1 } else { edits.len().div_ceil(2) };
        for edits in edits.chunks(part) {
            self.bisect(edits, watcher);
        }
    }

    /// Applies these edits and keeps them if the symptom still occurs. Returns whether they were kept.
    fn attempt(&mut self, edits: &[Edit], watcher: Watcher<'_>) -> bool {
        if self.is_stopped {
            return false;
        }
        let mut draft = self.best.draft.clone();
        for edit in edits.iter() {
            edit.apply(&mut draft);
        }
        let seed = edits.iter().find_map(|edit| edit.seed).unwrap_or(self.best.plan().seed);
        let Some(case) = self.case(draft, seed, watcher) else { return false };
        let is_simpler = case.size() <= self.original && edits[0].goal.is_met(&self.best, &case);
        if !is_simpler || !case.has_same_problem_as(&self.best) {
            return false;
        }
        if self.is_reliable && !self.reproduces_on_next_seed(&case, watcher) {
            return false;
        }
        self.best = case;
        true
    }

    fn reproduces_on_next_seed(&mut self, case: &Case, watcher: Watcher<'_>) -> bool {
        self.reproduces_on(&case.draft, Seed(case.plan().seed.0.wrapping_add(1)), watcher)
    }

    fn reproduces_on(&mut self, draft: &Draft, seed: Seed, watcher: Watcher<'_>) -> bool {
        let Some((_, plan)) = read(draft, seed) else { return false };
        let digest = digest(&plan);
        if !self.tried.contains_key(&digest)
            && let Some(outcome) = self.run(&plan, watcher)
        {
            self.of_other_seeds.insert(seed, (digest.clone(), outcome));
        }
        self.tried.get(&digest) == Some(&true)
    }

    /// Runs a draft, unless its plan has been tried before. Returns `None` if it does not reproduce the
    /// symptom.
    fn case(&mut self, draft: Draft, seed: Seed, watcher: Watcher<'_>) -> Option<Case> {
        let (parsed, plan) = read(&draft, seed)?;
        let own = digest(&plan);
        if own == digest(self.best.plan()) {
            return Some(Case { draft, parsed, ..self.best.clone() });
        }
        let outcome = match self.of_other_seeds.get(&seed) {
            Some((known, _)) if *known == own => self.of_other_seeds.remove(&seed)?.1,
            _ if self.tried.contains_key(&own) => return None,
            _ => self.run(&plan, watcher)?,
        };
        if let Some(symptom) = self.symptom_in(&outcome) {
            return Some(Case { draft, parsed, outcome, symptom });
        }
        let violations =
            Symptom::all(&outcome).into_iter().filter(|symptom| symptom.verdict() == Verdict::Violation);
        let symptom =
            violations.min_by_key(Symptom::event).filter(|first| !self.known.contains(first.check))?;
        self.others.entry(symptom.check).or_insert(Case { draft, parsed, outcome, symptom });
        None
    }

    fn run(&mut self, plan: &Plan, watcher: Watcher<'_>) -> Option<RunOutcome> {
        self.is_stopped = self.is_stopped || !watcher(self);
        self.runs += u64::from(!self.is_stopped);
        if self.is_stopped {
            return None;
        }
        let outcome = run(plan);
        self.tried.insert(digest(plan), self.symptom_in(&outcome).is_some());
        Some(outcome)
    }

    /// Returns the symptom if this run reproduces it with a matching verdict. An explained loss must not be
    /// masked by a violation or an inconclusive run.
    fn symptom_in(&self, outcome: &RunOutcome) -> Option<Symptom> {
        let verdicts = [self.best.symptom.verdict(), self.best.outcome.conclusion.verdict];
        let symptom = self.best.symptom.find_in(outcome)?;
        if verdicts.contains(&outcome.conclusion.verdict) { Some(symptom) } else { None }
    }
}

/// Returns a digest of the plan that ignores how its source file is written.
fn digest(plan: &Plan) -> String {
    let mut plan = plan.clone();
    plan.source.digest.clear();
    plan.digest()
}

//! A shrunk scenario with its expectation, and whether that still comes.

use reports::model::{Outcome as Word, Verdict};
use scenarios::Parsed;
use scenarios::model::{ExpectedVerdict, Scenario};

use super::shrink::OTHER_SEEDS;
use super::{Shrinker, Symptom, quoted, read, run};
use crate::plan::{Plan, PlanError};
use crate::run::Outcome;
use crate::seed::Seed;

/// The file of a regression with this name: it passes as long as the symptom comes.
pub fn regression(shrinker: &Shrinker, name: &str) -> String {
    let mut case = shrinker.best.clone();
    let (check, verdict) = (case.symptom.check, case.symptom.verdict());
    let others = OTHER_SEEDS.filter_map(|seed| read(&case.draft, Seed(seed))).map(|(_, plan)| run(&plan));
    let outcomes: Vec<_> = others.chain([case.outcome.clone()]).collect();
    let (showing, rest): (Vec<_>, Vec<_>) =
        outcomes.iter().partition(|one| case.symptom.again_in(one).is_some());
    // One cause trips several checks, and an expectation is about one.
    let violated =
        showing.iter().flat_map(|one| &one.judgement.findings).filter(|finding| finding.is_violated());
    for other in violated.filter(|finding| finding.check != check) {
        let path = format!("checks.{}", other.check);
        let has_bounds = case.draft.get(&path).is_some_and(|part| !part.is_leaf);
        case.draft.set(&if has_bounds { format!("{path}.level") } else { path }, &quoted("warn"));
    }
    case.draft.set("tags", "[\"regression\"]");
    case.draft.set("expect", &format!("{{ verdict = \"{verdict}\", check = \"{check}\" }}"));
    if !rest.is_empty() {
        case.draft.set("expect.seeds", &quoted("some"));
    }
    if !case.outcome.unfired.is_empty() {
        case.draft.set("expect.unfired", &quoted("accepted"));
    }
    case.file(name, &shrinker.seeds)
}

/// What has become of a regression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// It expects that all is well, and it is.
    Holds,
    /// It shows what it was kept for.
    Shows,
    /// Its own seed does not show it any more, this one does.
    Moved(Seed),
    /// None of [`Standing::SEEDS`] shows it, and nothing is violated: it is mended, or the plan misses it now.
    Gone,
    /// Something else comes, or the run proves nothing: why.
    Broken(String),
}

impl Standing {
    /// Other code makes another run of a seed, but the plan still means the same: so many seeds are tried.
    pub const SEEDS: u64 = 20;

    /// Runs a scenario on its own seed, and on others if what it expects does not come. Errors: its values do not fit together.
    pub fn of(parsed: &Parsed, own: Seed) -> Result<Standing, PlanError> {
        let is_guard = !matches!(
            parsed.scenario.expect.verdict,
            ExpectedVerdict::Violation | ExpectedVerdict::PermittedLoss
        );
        let mut doubt = None;
        for seed in [own].into_iter().chain((1..=Self::SEEDS).map(Seed).filter(|seed| *seed != own)) {
            let outcome = run(&Plan::draw(parsed, seed)?);
            let why = format!("seed {seed}: {}", outcome.conclusion.reasons.join("; "));
            let is_expected = |one: &Symptom| parsed.scenario.expect.check.as_deref() == Some(one.check);
            match outcome.conclusion.outcome {
                Word::AsExpected if is_guard => return Ok(Standing::Holds),
                Word::AsExpected if has_another_reason(&parsed.scenario, &outcome) => {
                    doubt = doubt.or(Some(format!("not for the reason in `about`; {why}")));
                }
                Word::AsExpected => {
                    return Ok(if seed == own { Standing::Shows } else { Standing::Moved(seed) });
                }
                _ if is_guard || outcome.conclusion.verdict == Verdict::Violation => {
                    return Ok(Standing::Broken(why));
                }
                _ if Symptom::all(&outcome).iter().any(is_expected) => doubt = doubt.or(Some(why)),
                // A check that decides nothing here may still see the cause.
                _ => doubt = doubt.or_else(|| still_violated(&outcome)),
            }
        }
        Ok(doubt.map_or(Standing::Gone, Standing::Broken))
    }
}

fn still_violated(outcome: &Outcome) -> Option<String> {
    let violated = outcome.judgement.findings.iter().find(|finding| !finding.violations.is_empty())?;
    Some(format!(
        "seed {}: what it expects does not come, but {} is violated",
        outcome.plan.seed, violated.check
    ))
}

/// An expectation names only the check; `about` of a shrunk file has the reason too.
fn has_another_reason(scenario: &Scenario, outcome: &Outcome) -> bool {
    let has_reason = scenario.about.split(':').next() == scenario.expect.check.as_deref();
    has_reason && !Symptom::all(outcome).iter().any(|one| one.is_told_by(&scenario.about))
}

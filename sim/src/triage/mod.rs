//! From a red run to its cause: the smallest scenario that shows the same, why it came to that, and how it differs from another run.
//!
//! Everything here is found out by running again with something changed, and is a function of scenario, seed and the number of runs.
//!
//! | file | what |
//! |---|---|
//! | `symptom.rs` | [`Symptom`]: what went wrong in a run, and whether another run shows the same |
//! | `shrink/` | [`Shrinker`]: leaves out and simplifies whatever is not needed for it |
//! | `explain/` | [`explain`](fn@explain): six lines, when it became inevitable, what would have prevented it |
//! | `diff.rs` | [`diff`](fn@diff): where two runs part, and why |
//! | `regression.rs` | [`Standing`]: a shrunk scenario with its expectation, and whether that still comes |

mod diff;
mod explain;
mod regression;
mod shrink;
mod symptom;

use scenarios::Parsed;
use scenarios::draft::Draft;

pub use diff::diff;
pub use explain::{Effort, explain};
pub use regression::{Standing, regression};
pub use shrink::{Shrinker, Size};
pub use symptom::Symptom;

use crate::language::LANGUAGE;
use crate::plan::Plan;
use crate::run::{Outcome, RunOptions, Stage, simulate};
use crate::seed::Seed;
use crate::trace::{Fact, WorldFact};

/// Keys that say what a file is and what is expected of it: they change no event.
const LABELS: [&str; 9] = ["about", "allow", "expect", "format", "name", "refs", "seed", "sweep", "tags"];

/// Runs a plan, and keeps every fact.
pub fn traced(plan: &Plan) -> Outcome {
    simulate(plan, &Stage::kafka(), RunOptions { trace_until: Some(u64::MAX), ..RunOptions::default() })
}

fn run(plan: &Plan) -> Outcome {
    simulate(plan, &Stage::kafka(), RunOptions::default())
}

/// The event of a [`traced`] run at which the cluster is up and clients begin; 0 if they never do.
fn booted(outcome: &Outcome) -> u64 {
    let facts = outcome.trace.iter().flatten();
    let mut phases = facts.filter(|event| matches!(event.fact, Fact::World(WorldFact::PhaseStarted { .. })));
    phases.nth(1).map_or(0, |event| event.event)
}

/// A scenario without its [`LABELS`].
fn substance(parsed: &Parsed) -> Draft {
    let mut draft = Draft::of(parsed);
    LABELS.iter().for_each(|label| draft.remove(label));
    draft
}

/// What has become of a [`substance`]; `None`: it is no scenario any more.
fn read(draft: &Draft, seed: Seed) -> Option<(Parsed, Plan)> {
    let parsed = LANGUAGE.parse("draft.toml", &format!("format = 1\nname = \"draft\"\n{draft}")).ok()?;
    let plan = Plan::draw(&parsed, seed).ok()?;
    Some((parsed, plan))
}

/// As a TOML string.
fn quoted(text: impl ToString) -> String {
    serde_json::Value::from(text.to_string()).to_string()
}

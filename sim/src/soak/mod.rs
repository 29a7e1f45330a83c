//! Random plans: any legal cluster, any faults and requests of an operator, at any moment. Nobody can tune a broker or a
//! check to them.
//!
//! A plan is an ordinary scenario file, a function of [`Kind`] and seed: what goes wrong in it is shown again by
//! `kafkasim run`, and cut down by `kafkasim shrink`.
//!
//! | file | what |
//! |---|---|
//! | `ground.rs` | the cluster, its topics and its clients |
//! | `script.rs` | which faults, when, how long |
//! | `deeds.rs` | what a fault does to machines and messages |
//! | `operator.rs` | what an operator asks for |
//! | `whom.rs` | targets and conditions |
//! | `dice.rs` | choices |
//! | `trial.rs` | [`Trial`]: runs a plan and says what is remarkable about it |
//! | `second_opinion.rs` | compares the checks with the independent history checker |

mod deeds;
mod dice;
mod ground;
mod operator;
mod script;
mod second_opinion;
#[cfg(test)]
mod tests;
mod trial;
mod whom;

use std::fmt;

use crate::seed::Seed;
pub use deeds::MESSAGES;
pub(crate) use dice::Dice;
use ground::Ground;
pub use trial::{Find, Trial, TrialError, permitted};

/// What a plan is to show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Three replicas or more, `min.insync.replicas=2`, `acks=all`, idempotence, and no more broken at once than Kafka
    /// promises to survive: nothing may be lost, doubled or reordered that the operator did not ask for.
    Safe,
    /// Any configuration that Kafka takes: what goes wrong must be what its settings permit.
    Any,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Safe => "safe",
            Kind::Any => "any",
        })
    }
}

/// The scenario file of a plan.
pub fn file(kind: Kind, seed: u64) -> String {
    let mut dice = Dice::new(Seed(seed), &format!("soak/{kind}/ground"));
    let mut ground = Ground::draw(kind, &mut dice);
    let mut dice = Dice::new(Seed(seed), &format!("soak/{kind}/stream"));
    if dice.one_in(10) {
        ground.stream(&mut dice);
    }
    let mut dice = Dice::new(Seed(seed), &format!("soak/{kind}/script"));
    let script = script::draw(&ground, &mut dice);
    format!(
        "format = 1\nname = \"soak/{kind}-{seed}\"\nseed = \"{seed}\"\ntime_limit = \"10m\"\nallow = {ALLOWED}\n\n{}\n{script}",
        ground.text
    )
}

/// Warnings about files that do not say what was meant: these mean nothing in particular.
const ALLOWED: &str = "[\"acks_all_min_isr_1\", \"config_without_reader\", \"crash_shorter_than_session\", \
                       \"internal_topic_rf_above_brokers\", \"min_isr_above_rf\", \"min_isr_in_brokers_files\", \
                       \"partition_shorter_than_lag\", \"refused_by_brokers\", \"when_before_lag\"]";

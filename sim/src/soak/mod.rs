//! Generates random scenarios: any valid cluster, with any faults and admin operations at any time. Brokers
//! and checks cannot be tuned to them.
//!
//! Each is an ordinary scenario file, determined by its [`Kind`] and seed. `kafkasim run` reproduces a
//! failure, and `kafkasim shrink` minimises it.
//!
//! | file | contents |
//! |---|---|
//! | `ground.rs` | the cluster, its topics and its clients |
//! | `script.rs` | the faults, with their triggers and durations |
//! | `deeds.rs` | fault actions on machines and messages |
//! | `operator.rs` | admin operations |
//! | `whom.rs` | targets and conditions |
//! | `dice.rs` | random sampling helpers |
//! | `trial.rs` | [`Trial`]: runs a plan and extracts its notable result |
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

/// The class of random plans to generate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// At least three replicas, `min.insync.replicas=2`, `acks=all`, idempotence, and no more concurrent
    /// failures than Kafka guarantees to survive. No record may be lost, duplicated or reordered unless an
    /// admin operation requested it.
    Safe,
    /// Any configuration that Kafka accepts. Every anomaly must be permitted by its settings.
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

/// Generates the scenario file for a kind and seed.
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

/// Lint warnings that point out probable mistakes in hand-written files. They mean nothing for random ones.
const ALLOWED: &str = "[\"acks_all_min_isr_1\", \"config_without_reader\", \"crash_shorter_than_session\", \
                       \"internal_topic_rf_above_brokers\", \"min_isr_above_rf\", \"min_isr_in_brokers_files\", \
                       \"partition_shorter_than_lag\", \"refused_by_brokers\", \"when_before_lag\"]";

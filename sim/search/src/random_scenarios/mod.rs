//! Generates random scenarios: any valid cluster, with any faults and admin operations at any time. Brokers
//! and checks cannot be tuned to them.
//!
//! Each is an ordinary scenario file, determined by its [`Kind`] and seed. `kafkasim run` reproduces a
//! failure, and `kafkasim shrink` minimises it.
//!
//! | file | contents |
//! |---|---|
//! | `features.rs` | the features that a scenario has |
//! | `base.rs` | the cluster and its topics |
//! | `clients.rs` | producers, consumers, groups and applications |
//! | `queries.rs` | the SQL of a stream application |
//! | `script.rs` | the table of faults, their triggers and durations, and the accepted causes |
//! | `actions.rs` | fault actions on machines and messages |
//! | `admin.rs` | admin operations |
//! | `zookeeper.rs` | the fault actions of ZooKeeper mode |
//! | `migration.rs` | the operator's actions in a migration to KRaft |
//! | `upgrade.rs` | the operator's actions in an upgrade |
//! | `mirrors.rs` | a second cluster, and failovers |
//! | `everyday.rs` | deployments and faults that `confirm` can run on Kafka |
//! | `targets.rs` | targets and conditions |
//! | `rng.rs` | random sampling helpers |
//! | `trial.rs` | [`Trial`]: runs a plan and extracts its notable result |

mod actions;
mod admin;
mod base;
mod clients;
mod everyday;
mod features;
mod migration;
mod mirrors;
mod queries;
mod rng;
mod script;
mod targets;
#[cfg(test)]
mod tests;
mod trial;
mod upgrade;
mod zookeeper;

use clap::ValueEnum;
use plan::seed::Seed;

pub(crate) use actions::messages;
use base::BaseScenario;
use features::Features;
pub use features::Kind;
pub use rng::SimRng;
pub use trial::{Problem, Trial, labeled};

/// Generates the scenario file for a kind and seed.
pub fn file(kind: Kind, seed: u64) -> String {
    let rng = |part: &str| SimRng::new(Seed(seed), &format!("soak/{kind}/{part}"));
    let base = BaseScenario::generate(Features::sample(kind, &mut rng("features")), &mut rng("base"));
    // Batching steady load can hide a bug.
    let steady = if rng("batching").one_in(2) { "skip_steady_state = false\n" } else { "" };
    let script = script::generate(&base, &mut rng("script"));
    format!(
        "format = 1\nname = \"soak/{kind}-{seed}\"\nseed = \"{seed}\"\ntime_limit = \"30m\"\nallow = {ALLOWED}\n{steady}{}\n{script}",
        base.text
    )
}

/// Generates the scenario file with this name, such as `soak/mixed-7`. Returns `None` for other names.
pub fn file_named(name: &str) -> Option<String> {
    let (kind, seed) = name.strip_prefix("soak/")?.split_once('-')?;
    Some(file(Kind::from_str(kind, false).ok()?, seed.parse().ok()?))
}

/// Lint warnings that point out probable mistakes in hand-written files. They mean nothing for random ones.
pub const ALLOWED: &str = "[\"acks_all_min_isr_1\", \"config_without_reader\", \"crash_shorter_than_session\", \
                       \"elr_lowers_min_isr\", \"ignored_by_release\", \
                       \"internal_topic_rf_above_brokers\", \"min_isr_above_rf\", \"min_isr_in_brokers_files\", \
                       \"partition_shorter_than_lag\", \"recreated_by_clients\", \"refused_by_brokers\", \
                       \"when_before_lag\"]";

//! Generates random scenarios: any valid cluster, with any faults and admin operations at any time. Brokers
//! and checks cannot be tuned to them.
//!
//! Each is an ordinary scenario file, determined by its [`Kind`] and seed. `kafkasim run` reproduces a
//! failure, and `kafkasim shrink` minimises it.
//!
//! | file | contents |
//! |---|---|
//! | `base.rs` | the cluster, its topics and its clients |
//! | `script.rs` | the faults, with their triggers and durations |
//! | `actions.rs` | fault actions on machines and messages |
//! | `admin.rs` | admin operations |
//! | `errors.rs` | error responses |
//! | `data.rs` | declared data, throttles and slow appends |
//! | `deployments.rs` | the plans of [`Kind::Deployments`] |
//! | `zookeeper.rs` | the cluster and the faults of [`Kind::ZooKeeper`] |
//! | `migration.rs` | the operator's actions of [`Kind::Migration`] |
//! | `mirrors.rs` | the plans of [`Kind::Mirrors`] |
//! | `queries.rs` | the plans of [`Kind::Queries`] |
//! | `shares.rs` | the share group of [`Kind::Shares`] |
//! | `tiered.rs` | the configs and the faults of [`Kind::Tiered`] |
//! | `targets.rs` | targets and conditions |
//! | `rng.rs` | random sampling helpers |
//! | `trial.rs` | [`Trial`]: runs a plan and extracts its notable result |
//! | `second_opinion.rs` | compares the checks with the independent history checker |

mod actions;
mod admin;
mod base;
mod data;
mod deployments;
mod errors;
mod migration;
mod mirrors;
mod queries;
mod rng;
mod script;
mod second_opinion;
mod shares;
mod targets;
#[cfg(test)]
mod tests;
mod tiered;
mod trial;
mod zookeeper;

use std::fmt;

use scenarios::model::Fault;
use serde::{Deserialize, Serialize};

use crate::seed::Seed;
pub(crate) use actions::messages;
use base::BaseScenario;
pub use rng::SimRng;
pub use trial::{Problem, Trial, permitted};

/// The class of random plans to generate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// At least three replicas, `min.insync.replicas=2`, `acks=all`, idempotence, and no more concurrent
    /// failures than Kafka guarantees to survive. No record may be lost, duplicated or reordered unless an
    /// admin operation requested it.
    Safe,
    /// Any configuration that Kafka accepts. Every anomaly must be permitted by its settings.
    Any,
    /// Small plans with permanent faults, restart policies, rolling updates, poison records, transactional
    /// producers and error codes. Every anomaly must have a cause.
    Deployments,
    /// Plans in ZooKeeper mode, with faults of the ensemble and its sessions: like `Safe` for an even seed, and
    /// like `Any` for an odd one.
    ZooKeeper,
    /// Like `ZooKeeper`, with a migration to KRaft and sometimes a rollback. Neither quorum loses a disk.
    Migration,
    /// Two clusters with MirrorMaker between them, the loss of a site, and failovers. Every anomaly must have a cause.
    Mirrors,
    /// Plans with tiered topics: like `Safe` for an even seed, and like `Any` for an odd one.
    Tiered,
    /// Random valid SQL with `exactly_once_v2` on a safe cluster under chaos. Its results must equal the plain
    /// evaluation.
    Queries,
    /// Plans with a share group: like `Safe` for an even seed, and like `Any` for an odd one.
    Shares,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Safe => "safe",
            Kind::Any => "any",
            Kind::Deployments => "deployments",
            Kind::ZooKeeper => "zookeeper",
            Kind::Migration => "migration",
            Kind::Mirrors => "mirrors",
            Kind::Tiered => "tiered",
            Kind::Queries => "queries",
            Kind::Shares => "shares",
        })
    }
}

/// Generates the scenario file for a kind and seed.
pub fn file(kind: Kind, seed: u64) -> String {
    let RandomScenario { header, faults, footer } = generate(kind, seed);
    let faults: Vec<String> = faults.iter().map(Fault::to_string).collect();
    format!("{header}{}\n{footer}", faults.join("\n"))
}

/// The parts of a random scenario, in file order.
struct RandomScenario {
    /// The cluster, topics and clients, as TOML text.
    header: String,
    faults: Vec<Fault>,
    /// The phases, checks and expectations, as TOML text.
    footer: String,
}

fn generate(kind: Kind, seed: u64) -> RandomScenario {
    let scenario = match kind {
        Kind::Safe | Kind::Any | Kind::ZooKeeper | Kind::Migration | Kind::Shares | Kind::Tiered => {
            with_cluster_faults(kind, seed)
        }
        Kind::Deployments => deployments::generate(seed),
        Kind::Mirrors => mirrors::generate(seed),
        Kind::Queries => queries::generate(seed),
    };
    let minutes = if kind == Kind::Migration { 30 } else { 10 };
    let header = format!(
        "format = 1\nname = \"soak/{kind}-{seed}\"\nseed = \"{seed}\"\ntime_limit = \"{minutes}m\"\n\
         allow = {ALLOWED}\n\n{}",
        scenario.header
    );
    RandomScenario { header, ..scenario }
}

fn with_cluster_faults(kind: Kind, seed: u64) -> RandomScenario {
    // Renaming a random stream would change the scenario of every seed.
    let mut rng = SimRng::new(Seed(seed), &format!("soak/{kind}/ground"));
    let is_safe = kind == Kind::Safe || kind != Kind::Any && seed.is_multiple_of(2);
    let mut base = BaseScenario::generate(if is_safe { Kind::Safe } else { Kind::Any }, kind, &mut rng);
    let mut rng = SimRng::new(Seed(seed), &format!("soak/{kind}/stream"));
    if rng.one_in(10) {
        base.stream(matches!(seed % 10, 3..=5), &mut rng);
    }
    let mut rng = SimRng::new(Seed(seed), &format!("soak/{kind}/script"));
    let (mut faults, mut footer) = script::generate(&base, &mut rng);
    faults.extend(errors::generate(&mut SimRng::new(Seed(seed), &format!("soak/{kind}/errors"))));
    if base.is_tiered {
        faults.push(tiered::add_late_reader(&mut base.text, &mut rng));
    }
    let mut rng = SimRng::new(Seed(seed), &format!("soak/{kind}/data"));
    if rng.one_in(16) {
        footer.push_str(&data::add(base.kind, &mut faults, &mut rng));
    }
    RandomScenario { header: base.text, faults, footer }
}

/// Lint warnings that point out probable mistakes in hand-written files. They mean nothing for random ones.
pub const ALLOWED: &str = "[\"acks_all_min_isr_1\", \"config_without_reader\", \"crash_shorter_than_session\", \
                       \"internal_topic_rf_above_brokers\", \"min_isr_above_rf\", \"min_isr_in_brokers_files\", \
                       \"partition_shorter_than_lag\", \"refused_by_brokers\", \"when_before_lag\"]";

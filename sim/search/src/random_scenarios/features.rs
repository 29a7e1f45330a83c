//! The features of a random scenario. Each is turned on independently, unless Kafka lacks the combination.

use std::fmt;

use broker::metadata::SHARE_VERSION;
use broker::release::Release;
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::SimRng;

/// The feature that every random scenario of a search has. The others are chosen at random.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
pub enum Kind {
    /// None in particular.
    Mixed,
    /// A safe configuration, with faults that it must survive.
    Safe,
    /// Any configuration and any faults; no invariant may be violated.
    Any,
    /// Permanent faults, restart policies, rolling updates, poison records, librdkafka and error codes.
    Deployments,
    /// ZooKeeper mode, with faults of the ensemble and its sessions.
    #[value(name = "zookeeper")]
    ZooKeeper,
    /// A migration to KRaft that is sometimes rolled back.
    Migration,
    /// A second cluster with MirrorMaker, the loss of a site, and failovers.
    Mirrors,
    /// Tiered topics, with faults of the object store.
    Tiered,
    /// A stream application with random SQL queries.
    Queries,
    /// A share group.
    Shares,
    /// An ordinary deployment with default timeouts, and one to three faults that `confirm` supports.
    Everyday,
    /// A release before the newest, with KRaft.
    Releases,
    /// An upgrade to a newer release, which is finalized or rolled back.
    Upgrade,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

/// What one random scenario has.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Features {
    /// At least three replicas, `min.insync.replicas=2`, `acks=all`, idempotence, and no more concurrent losses of
    /// data than Kafka guarantees to survive.
    pub safety: bool,
    pub zookeeper: bool,
    /// Implies `zookeeper`.
    pub migration: bool,
    pub share_group: bool,
    pub tiered_storage: bool,
    pub stream: bool,
    pub transform: bool,
    pub transactional_producer: bool,
    pub deployment: bool,
    pub mirror: bool,
    /// Whether the second cluster is in ZooKeeper mode. Implies `mirror`.
    pub zookeeper_target: bool,
    /// A `[data]` table, so that recoveries, loads and restorations take time.
    pub declared_data: bool,
    /// A scenario that can run on a real cluster. Of the other features, it can have only transactions.
    pub everyday: bool,
    /// The release with which clusters with KRaft start.
    pub release: Release,
    /// The release to which the first cluster is upgraded.
    pub upgrade_to: Option<Release>,
}

impl Features {
    /// Samples the features. Those that cost the most to simulate are the rarest.
    pub fn sample(kind: Kind, rng: &mut SimRng) -> Features {
        if kind == Kind::Everyday {
            let transform = rng.one_in(4);
            let transactional_producer = rng.one_in(4);
            return Features { everyday: true, transform, transactional_producer, ..Features::default() };
        }
        let all: Vec<_> = Release::all().collect();
        let is_older = matches!(kind, Kind::Releases | Kind::Upgrade);
        let release = if is_older { rng.pick(&all[..all.len() - 1]) } else { Release::LATEST };
        let newer: Vec<_> = Release::all().filter(|other| *other > release).collect();
        let upgrade_to = (kind == Kind::Upgrade).then(|| rng.pick(&newer));
        let mut has = |forced_by: Kind, one_in: u32| rng.one_in(one_in) || kind == forced_by;
        // Kafka 3.9, the last release with ZooKeeper, has no share groups.
        let needs_kraft = kind == Kind::Shares || is_older;
        let migration = has(Kind::Migration, 30) && !needs_kraft;
        let zookeeper = has(Kind::ZooKeeper, 6) && !needs_kraft || migration;
        let mut has = Features {
            safety: has(Kind::Safe, 2) && kind != Kind::Any,
            zookeeper,
            migration,
            share_group: has(Kind::Shares, 5) && !zookeeper && release.default_level(SHARE_VERSION) > 0,
            tiered_storage: has(Kind::Tiered, 7),
            stream: has(Kind::Queries, 6),
            deployment: has(Kind::Deployments, 4),
            mirror: has(Kind::Mirrors, 12),
            transform: rng.one_in(6),
            transactional_producer: rng.one_in(6),
            declared_data: rng.one_in(16),
            zookeeper_target: false,
            everyday: false,
            release,
            upgrade_to,
        };
        // A deployment has permanent faults, poison records and injected errors.
        has.deployment &= kind == Kind::Deployments || !has.safety;
        has.safety &= !has.deployment;
        // A stream application does not survive the defect `resent-write` in one of its topics.
        has.stream &= kind == Kind::Queries || !(has.safety && zookeeper);
        has.safety &= !(has.stream && zookeeper);
        // Nor do brokers survive it in `__remote_log_metadata`.
        has.tiered_storage &= kind == Kind::Tiered || !(has.safety && zookeeper);
        has.safety &= !(has.tiered_storage && zookeeper);
        // The clusters share their configs, and ZooKeeper mode refuses those of a migration and of share groups.
        has.zookeeper_target = has.mirror
            && !(has.safety && has.tiered_storage)
            && !migration
            && !is_older
            && !has.share_group
            && rng.one_in(if zookeeper { 2 } else { 4 });
        has
    }

    /// Returns whether any cluster starts in ZooKeeper mode, which lacks the configs of KRaft.
    pub fn has_zookeeper_cluster(self) -> bool {
        self.zookeeper || self.zookeeper_target
    }

    /// Returns the oldest release that any node runs.
    pub fn oldest_release(self) -> Release {
        if self.has_zookeeper_cluster() { Release::of_zookeeper_mode() } else { self.release }
    }

    /// Returns whether all clusters start with a feature turned on.
    pub fn enables(self, feature: &str) -> bool {
        self.oldest_release().default_level(feature) > 0
    }
}

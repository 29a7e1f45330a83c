//! The object store of tiered storage (KIP-405), and its faults.

use serde::{Deserialize, Serialize};

use super::{Distribution, Micros, Ppm, Target};
use crate::table::table;

/// The names of all [`Correction`]s.
pub const CORRECTIONS: &[&str] = &["tiering-reenabled", "divergent-remote-read", "stale-upload-offset"];

/// A defect of Kafka 4.4.0 that a scenario can correct, named after its cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Correction {
    /// Deleted remote segments no longer count as uploaded.
    TieringReenabled,
    /// A remote read stops where its segment leaves the leader's history.
    DivergentRemoteRead,
    /// A truncation lowers the highest uploaded offset.
    StaleUploadOffset,
}

table! {
    /// The object store of topics with remote.storage.enable, without faults.
    TIERED_STORAGE "[tiered_storage]" => struct TieredStorage or Default {
        /// How long one upload, read or deletion takes.
        latency: Distribution = distribution() as Distribution, "lognormal, median 30ms, p99 200ms", Distribution::LogNormal { median: Micros(30_000), p99: Micros(200_000) };
        /// Probability that a call fails, at most 0.5.
        errors: Ppm = probability() as Probability, "0", Ppm(0);
        /// The defects of Kafka 4.4.0 that are corrected. Kafka has no such setting.
        corrected: Vec<Correction> = some_of(CORRECTIONS) as Words(CORRECTIONS), "none", Vec::new();
    }
}

impl TieredStorage {
    /// Returns a latency that about half of the calls reach, or more of them.
    pub fn typical_latency(&self) -> Micros {
        match self.latency {
            Distribution::Uniform { min, max } => Micros(min.0.midpoint(max.0)),
            Distribution::Constant { value: parameter }
            | Distribution::Exponential { mean: parameter }
            | Distribution::Normal { mean: parameter, .. }
            | Distribution::LogNormal { median: parameter, .. }
            | Distribution::Pareto { min: parameter, .. } => parameter,
        }
    }

    /// Returns whether the scenario sets none of the keys.
    pub fn is_default(&self) -> bool {
        *self == TieredStorage::default()
    }
}

pub(super) const STORE_CALLS: &[&str] = &["read", "write", "delete"];

/// A kind of call to the object store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreCall {
    /// A read for a consumer or a follower.
    Read,
    /// An upload.
    Write,
    /// A deletion.
    Delete,
}

impl StoreCall {
    /// All kinds of call.
    pub const ALL: [StoreCall; 3] = [StoreCall::Read, StoreCall::Write, StoreCall::Delete];
}

table! {
    /// Calls to the object store fail or are slow.
    STORE_FAULT "object_store" => struct StoreFault {
        /// The brokers whose calls are affected.
        target: Target = target() as Target, "brokers", Target::Brokers;
        /// The calls that are affected.
        calls: Vec<StoreCall> = some_of(STORE_CALLS) as Words(STORE_CALLS), "all", StoreCall::ALL.to_vec();
        /// The extra latency of each call.
        delay: Option<Micros> = duration() as Duration, "none";
        /// Probability that a call fails.
        errors: Option<Ppm> = probability() as Probability, "1, or 0 with `delay`";
    }
}

impl StoreFault {
    /// Returns the probability that an affected call fails.
    pub fn error_rate(&self) -> Ppm {
        self.errors.unwrap_or(if self.delay.is_some() { Ppm(0) } else { Ppm::ONE })
    }
}

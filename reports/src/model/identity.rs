//! What ran, what was expected of it, and how to see it again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Anomaly, Seed, Verdict};

/// The program that wrote the document. Its version is part of what a report's bytes are a function of.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Tool {
    /// `kafkasim`.
    pub name: String,
    /// Version of the crate, e.g. `0.1.0`.
    pub version: String,
    /// Digest of the sources that the binary was built from, when known.
    pub source_digest: Option<String>,
}

impl Tool {
    /// Describes the build for people: `0.1.0 from sources b3:5d0c1f27a9e4`.
    pub fn build(&self) -> String {
        match &self.source_digest {
            Some(digest) => format!("{} from sources {digest:.15}", self.version),
            None => format!("{} from unknown sources", self.version),
        }
    }
}

/// The scenario file and the choices made for this run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Scenario {
    /// The scenario's `name`, also the directory of its results.
    pub name: String,
    /// Path as given, relative to the working directory; never absolute.
    pub path: String,
    /// Digest of the file's bytes.
    pub digest: String,
    /// The `[[variant]]` that ran, if one was chosen.
    pub variant: Option<String>,
    /// `--set PATH=VALUE` overrides, as text.
    pub params: BTreeMap<String, String>,
    /// Digest of the scenario after variant and overrides.
    pub resolved_digest: String,
}

/// What the scenario's `[expect]` asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Expected {
    /// The verdict that makes the run as expected.
    pub verdict: Verdict,
    /// The check that must be the one to go red, when a violation is expected.
    pub check: Option<String>,
    /// Anomalies that may come where the configuration permits them, without a word in the verdict.
    #[serde(default)]
    pub accept: Vec<Anomaly>,
    /// Causes whose anomalies are accepted likewise, of whatever kind they are.
    #[serde(default)]
    pub accept_causes: Vec<super::CauseKind>,
    /// Whether a fault that never did anything is as good as one that did.
    #[serde(default)]
    pub accepts_unfired: bool,
}

/// How to see the run again. Commands are one line each and can be pasted into a shell; empty if it cannot be repeated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Reproduce {
    /// Runs the same scenario with the same seed.
    pub command: String,
    /// Replays up to just after the interesting moment, with more trace; null when nothing is of interest.
    pub window: Option<String>,
    /// Path of the saved plan, when one was written.
    pub plan: Option<String>,
}

/// Rolling hash over every delivered frame, disk completion, timer and observation.
/// Two runs are the same run when their fingerprints are equal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Fingerprint {
    /// How the hash is made, e.g. `blake3-chain/1`.
    pub algo: String,
    /// Number of events hashed.
    pub events: u64,
    /// The hash after the last event; empty if the run was in real time: it cannot be repeated.
    #[serde(rename = "final")]
    pub last: String,
    /// Hashes on the way, every 65,536 events: they bisect the first event in which two runs differ.
    pub checkpoints: Vec<Checkpoint>,
}

/// The fingerprint at one event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Checkpoint {
    /// Event id.
    pub event: u64,
    /// Simulated time of the event.
    pub t_us: u64,
    /// The hash after it.
    pub hash: String,
}

/// Simulated time of the run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TimeSpan {
    /// When the run ended.
    pub end_us: u64,
    /// The phases it went through, in order.
    pub phases: Vec<Phase>,
}

/// One phase: `start`, `run` or `settle`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Phase {
    /// Name of the phase.
    pub name: String,
    /// First moment of the phase.
    pub start_us: u64,
    /// First moment after it.
    pub end_us: u64,
}

impl Scenario {
    /// `<scenario>[@variant]/seed-<N>`: the key of a run in a suite, and its directory under `<out>`.
    pub fn run_key(&self, seed: Seed) -> String {
        super::suite::key(&self.name, self.variant.as_deref(), seed)
    }
}

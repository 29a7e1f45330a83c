//! Machine-dependent data about a run, kept separate from its report: `kafkasim.run-meta/2`.

use serde::{Deserialize, Serialize};

/// The machine-dependent data of a run. Two runs of one seed differ only in this document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunMeta {
    /// Always `kafkasim.run-meta/2`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.run-meta/2")))]
    pub schema: String,
    /// Wall time of the run.
    pub wall_us: u64,
    /// The CPU time of the process during the run; 0 if several runs were executed in parallel.
    pub cpu_us: u64,
    /// The machine that executed the run.
    pub host: Host,
    /// The compiler that built the binary.
    pub rustc: String,
    /// The version of kafkasim.
    pub version: String,
    /// The number of runs executed in parallel.
    pub workers: u64,
}

/// The platform on which a run was executed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Host {
    /// Operating system, e.g. `linux`.
    pub os: String,
    /// Architecture, e.g. `x86_64`.
    pub arch: String,
}

impl RunMeta {
    /// Creates a document with the schema name set and all other fields empty.
    pub fn new() -> RunMeta {
        RunMeta { schema: <Self as crate::json::Document>::SCHEMA.to_owned(), ..RunMeta::default() }
    }
}

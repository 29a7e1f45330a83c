//! The known defects that the checks detect: `kafkasim.museum/2`.

use serde::{Deserialize, Serialize};

/// The result of `cargo dev museum`, which tests the checks by enabling each known bug (defect) in turn.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MuseumReport {
    /// Always `kafkasim.museum/2`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.museum/2")))]
    pub schema: String,
    /// The number of independent searches with random faults (campaigns) for each defect; 0 if only the
    /// directed scenarios were run.
    pub campaigns: u64,
    /// The maximum number of seeds that one random search for a defect tries.
    pub seed_limit: u64,
    /// The results, one for each defect, ordered by its id.
    pub defects: Vec<DefectResult>,
}

/// The results for one known defect.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DefectResult {
    /// The id of the defect, as in `kafkasim list defects`, e.g. `R06`.
    pub defect: String,
    /// The name of the defect, e.g. `no-maximal-isr`.
    pub name: String,
    /// The directed scenario that triggers the defect; null if there is none.
    pub scenario: Option<String>,
    /// Whether the scenario written to trigger the defect violates its expected check on every seed.
    pub directed_fails: bool,
    /// Whether the scenario written to trigger the defect passes on every seed with the defect disabled.
    pub control_passes: bool,
    /// The check that detects the defect first in most random searches. Without searches, the check that the
    /// defect's scenario expects.
    pub first_check: Option<String>,
    /// The median number of seeds until a campaign finds the defect; null if at least half of the campaigns
    /// never find it.
    pub seeds_to_detect_median: Option<u64>,
    /// The median CPU time in seconds until a campaign finds the defect; null if at least half never find it.
    /// The CPU time of a defect's campaigns is divided among them in proportion to their simulated events.
    pub cpu_s_to_detect_median: Option<f64>,
    /// The number of independent searches that found the defect.
    pub campaigns_detected: u64,
    /// The number of independent searches for the defect.
    pub campaigns_run: u64,
    /// The results of searching for the defect with `kafkasim explore`; null if that was not run.
    pub explore: Option<ExploreResult>,
}

/// The results of searching for a defect with the short fault sequences of `kafkasim explore`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExploreResult {
    /// The number of independent searches that found the defect.
    pub campaigns_detected: u64,
    /// The number of independent searches for the defect.
    pub campaigns_run: u64,
    /// The median number of runs until a campaign finds the defect; null if at least half of the campaigns
    /// never find it.
    pub runs_to_detect_median: Option<u64>,
    /// The median CPU time in seconds until a campaign finds the defect; null if at least half never find it.
    pub cpu_s_to_detect_median: Option<f64>,
}

impl MuseumReport {
    /// Creates a report from the results for each defect.
    pub fn new(campaigns: u64, seed_limit: u64, defects: Vec<DefectResult>) -> MuseumReport {
        let schema = <Self as crate::json::Document>::SCHEMA.to_owned();
        MuseumReport { schema, campaigns, seed_limit, defects }
    }

    /// Returns the number of defects whose directed scenario fails with the defect and passes without it.
    pub fn caught(&self) -> usize {
        self.defects.iter().filter(|defect| defect.is_caught()).count()
    }
}

impl DefectResult {
    /// Returns whether the directed scenario fails with the defect and passes without it.
    pub fn is_caught(&self) -> bool {
        self.directed_fails && self.control_passes
    }
}

//! The known defects that the checks detect: `kafkasim.museum/1`.

use serde::{Deserialize, Serialize};

/// The result of `kafkasim museum`, which enables each known defect in turn.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MuseumReport {
    /// Always `kafkasim.museum/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.museum/1")))]
    pub schema: String,
    /// The number of random-fault campaigns for each defect; 0 if only directed scenarios were run.
    pub campaigns: u64,
    /// The maximum number of seeds in a campaign.
    pub seed_limit: u64,
    /// The results, one for each defect, ordered by museum id.
    pub pieces: Vec<MuseumPiece>,
}

/// The results for one known defect.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MuseumPiece {
    /// The museum id of the defect, e.g. `R06`.
    pub defect: String,
    /// The name of the defect, e.g. `no-maximal-isr`.
    pub name: String,
    /// The directed scenario; null if there is none.
    pub scenario: Option<String>,
    /// Whether the directed scenario violates its expected check on every seed that was run.
    pub directed_red: bool,
    /// Whether the same scenario without the defect passes on every seed that was run.
    pub control_green: bool,
    /// The check that most campaigns violate first. Without campaigns, the check that the directed scenario
    /// expects.
    pub first_check: Option<String>,
    /// The median number of seeds until a campaign finds the defect; null if at least half of the campaigns
    /// never find it.
    pub seeds_to_red_median: Option<u64>,
    /// The median CPU time in seconds until a campaign finds the defect; null if at least half never find it.
    /// The CPU time of a defect's campaigns is divided among them in proportion to their simulated events.
    pub cpu_s_to_red_median: Option<f64>,
    /// The number of campaigns that found the defect.
    pub campaigns_red: u64,
    /// The number of campaigns that were run.
    pub campaigns_run: u64,
    /// The results of the `explore` campaigns; null if none were run.
    pub explored: Option<Explored>,
}

/// The results of searching for a defect with the short fault sequences of `kafkasim explore`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Explored {
    /// The number of campaigns that found the defect.
    pub red: u64,
    /// The number of campaigns that were run.
    pub run: u64,
    /// The median number of runs until a campaign finds the defect; null if at least half of the campaigns
    /// never find it.
    pub runs_to_red_median: Option<u64>,
    /// The median CPU time in seconds until a campaign finds the defect; null if at least half never find it.
    pub cpu_s_to_red_median: Option<f64>,
}

impl MuseumReport {
    /// Creates a report from the results for each defect.
    pub fn new(campaigns: u64, seed_limit: u64, pieces: Vec<MuseumPiece>) -> MuseumReport {
        let schema = <Self as crate::json::Document>::SCHEMA.to_owned();
        MuseumReport { schema, campaigns, seed_limit, pieces }
    }

    /// Returns the number of defects whose directed scenario fails with the defect and passes without it.
    pub fn caught(&self) -> usize {
        self.pieces.iter().filter(|piece| piece.is_caught()).count()
    }
}

impl MuseumPiece {
    /// Returns whether the directed scenario fails with the defect and passes without it.
    pub fn is_caught(&self) -> bool {
        self.directed_red && self.control_green
    }
}

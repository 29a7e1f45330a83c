//! The instances of applications whose code a test supplies.

use scenarios::model::{Distribution, Scenario};
use serde::{Deserialize, Serialize};

use super::build::push_client;
use super::sample::sample_value;
use super::{HostId, Plan, PlannedHost};
use crate::seed::Seed;

/// One instance of an `[[application]]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedApplication {
    /// The host that runs the instance.
    pub host: HostId,
    /// The name of the application.
    pub name: String,
    /// Its `group.id`.
    pub group: String,
    /// The topics that the group must have read and committed at the end of the run.
    pub reads: Vec<String>,
    /// Whether the instance must have finished at the end of the run.
    pub finishes: bool,
    /// The time of one operation of the key-value store, in microseconds.
    pub store_latency: Distribution,
}

/// Adds a host for each instance of the scenario's applications.
pub(super) fn applications(
    scenario: &Scenario,
    seed: Seed,
    hosts: &mut Vec<PlannedHost>,
) -> Vec<PlannedApplication> {
    let mut all = Vec::new();
    for table in &scenario.applications {
        let count =
            sample_value(&table.instances, &mut seed.stream(&format!("plan/client/{}/count", table.name)));
        all.extend((0..count).map(|n| PlannedApplication {
            host: push_client(hosts, format!("{}-{n}", table.name)),
            name: table.name.clone(),
            group: table.group_id().to_owned(),
            reads: table.reads.clone(),
            finishes: table.finishes,
            store_latency: table.store_latency.clone(),
        }));
    }
    all
}

impl Plan {
    /// Returns whether a host runs an instance of an `[[application]]`.
    pub fn is_application(&self, host: HostId) -> bool {
        self.applications.iter().any(|application| application.host == host)
    }
}

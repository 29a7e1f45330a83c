//! Process exits, and what became of the scenario's faults at the end of the run.

use serde::{Deserialize, Serialize};

/// The process exits, the topics that clients re-created, and the faults that were kept, undone or cut short.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Operations {
    /// The fatal errors and liveness probe kills, one entry for each host and error, oldest first.
    pub exits: Vec<ProcessExit>,
    /// The ids of the faults that the settle phase left in place.
    pub permanent_faults: Vec<String>,
    /// The ids of the scripted faults that the settle phase undid without the scenario asking for it.
    pub healed_by_settle: Vec<String>,
    /// What the end of a phase cut short, one sentence each. It makes the run inconclusive unless the
    /// scenario accepts unfired faults.
    pub cut_short: Vec<String>,
    /// The consequences that had not happened when the phases or the time limit ended the run, one clause each:
    /// `a metadata refresh of p-0, due by 331s`. They do not change the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending: Vec<String>,
    /// The hosts that a rolling restart with `await_ready` was still waiting for when it was cut short.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub never_ready: Vec<String>,
    /// The rolling updates and reassignments that can never complete, for a known reason. Unlike `cut_short`,
    /// they are a result of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stuck: Vec<StuckOperation>,
    /// What was still stuck when the settle phase gave up, one line each, such as `orders/0 has no leader`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsettled: Vec<String>,
    /// The topics that an operator deleted and a client created again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recreated_topics: Vec<RecreatedTopic>,
    /// The stages of a migration from ZooKeeper to KRaft and of its rollback, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub migration: Vec<MigrationMilestone>,
}

/// The beginning of one stage of a migration from ZooKeeper to KRaft.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MigrationMilestone {
    /// The name of its injection point, without `migration.`.
    pub name: String,
    /// The simulated time, in microseconds.
    pub at_us: u64,
}

impl Operations {
    /// Returns whether there is nothing to report.
    pub fn is_empty(&self) -> bool {
        *self == Operations::default()
    }
}

/// A rolling update, a reassignment or the removal of a voter that can never complete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StuckOperation {
    /// What is stuck, and why.
    pub description: String,
}

/// A deleted topic that a client created again, with the brokers' defaults (`auto.create.topics.enable`).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecreatedTopic {
    /// The topic's name.
    pub topic: String,
    /// When it was last created.
    pub t_us: u64,
    /// The number of partitions at the end of the run.
    pub partitions: u32,
    /// The number of replicas of its first partition at the end of the run.
    pub replication_factor: u32,
    /// The number of partitions that the scenario declares.
    pub declared_partitions: u32,
    /// The replication factor that the scenario declares.
    pub declared_replication_factor: u32,
    /// The topic configs that the scenario declares, as `name=value`. The new topic has none of them.
    pub lost_configs: Vec<String>,
}

/// The exits of one node or client with one error.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ProcessExit {
    /// The name of the node or client.
    pub host: String,
    /// Kafka's name for the error, e.g. `UNRELEASED_INSTANCE_ID`, or `liveness probe`.
    pub error: String,
    /// The details of the first exit, if there are any.
    pub detail: Option<String>,
    /// The time of each exit.
    pub times_us: Vec<u64>,
    /// How many of these exits were followed by a restart.
    pub restarts: u64,
    /// Whether the settle phase restarted the process, which has no restart policy.
    pub restarted_by_settle: bool,
    /// Whether its restart policy saw the process fail at least three times in a row; for a command, within a minute.
    pub crash_loop: bool,
    /// For a command: the last lines of its output before the first of these exits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_output: Vec<String>,
}

impl ProcessExit {
    /// The `error` of a process that its liveness probe killed, and the id of that kill among the faults.
    pub const PROBE: &str = "liveness probe";

    /// The `error` of a process that was killed because its shutdown outlasted `grace_period`.
    pub const GRACE_PERIOD: &str = "SIGKILL after the grace period";

    /// The `detail` of an application that exited because an offset commit failed.
    pub const FAILED_COMMIT: &str = "an offset commit failed";

    /// How long after a fault an exit of a command may still be due to it: the default of `session.timeout.ms`.
    pub const FAULT_WINDOW_US: u64 = 45_000_000;

    /// Returns the index of the first of three exits of a command within a minute, given their times.
    pub fn crash_loop_start(times_us: &[u64]) -> Option<usize> {
        times_us.windows(3).position(|times| times[2] - times[0] <= 60_000_000)
    }

    /// Returns whether the application exited because an offset commit failed.
    pub fn follows_failed_commit(&self) -> bool {
        self.detail.as_deref() == Some(Self::FAILED_COMMIT)
    }

    /// Returns whether the last exit was followed by no restart.
    pub fn is_final(&self) -> bool {
        self.restarts < self.times_us.len() as u64
    }
}

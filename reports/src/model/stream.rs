//! The results of stream applications: task migrations and pull queries.

use serde::{Deserialize, Serialize};

/// The results of one stream application.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stream {
    /// The task migrations, in chronological order.
    pub task_migrations: Vec<TaskMigration>,
    /// The results of the application's pull queries at the end of the run.
    pub query_results: Vec<QueryResult>,
    /// The number of input records in windows that had not emitted their final result when the run ended.
    #[serde(default)]
    pub records_in_open_windows: u64,
    /// What the client of `pull_queries` saw during the run, if the application has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_queries: Option<PullQueries>,
}

/// The pull queries that a client sent to the instances of an application, each from its first result on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PullQueries {
    /// The number of queries that got a result or failed.
    pub sent: u64,
    /// The number of queries that got no result for one of their partitions.
    pub failed: u64,
    /// The number of results with rows from a standby or restoring store.
    pub from_standby: u64,
    /// The number of results with rows that their task had changed since its last commit.
    pub uncommitted: u64,
    /// The number of those whose task then failed before it completed a commit. Only with `exactly_once_v2`.
    pub rolled_back: u64,
    /// The longest time for which a record had been in an input partition of the queried task without being reflected
    /// in a result. Time before a repartition topic does not count.
    pub max_staleness_us: u64,
    /// The periods in which every attempt of a query failed, in chronological order.
    pub outages: Vec<PullQueryOutage>,
}

impl PullQueries {
    /// Returns the longest outage, if there is one.
    pub fn longest_outage(&self) -> Option<&PullQueryOutage> {
        self.outages.iter().max_by_key(|outage| outage.duration_us)
    }
}

/// A period in which a pull query got no result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PullQueryOutage {
    /// The query as written in the scenario.
    pub query: String,
    /// The time at which the first failed attempt was sent.
    pub t_us: u64,
    /// The time until the next successful attempt was sent, or until the end of the run.
    pub duration_us: u64,
    /// Why the attempts failed.
    pub reason: String,
}

/// A task migration: a stream task resumes after it was lost or revoked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TaskMigration {
    /// The task id, as sub-topology and partition, e.g. `1_0`.
    pub task: String,
    /// The instance or thread that ran the task before.
    pub from: String,
    /// The instance or thread that runs the task now.
    pub to: String,
    /// The time at which the task resumed.
    pub t_us: u64,
    /// The time for which the task was unavailable, since the previous instance revoked it, crashed or
    /// paused.
    pub unavailable_us: u64,
    /// The part of the unavailability between the task's assignment and its resumption.
    pub restore_us: u64,
    /// The number of records restored from the task's changelogs.
    pub restored_records: u64,
}

/// The result of a pull query (`SELECT`) on a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueryResult {
    /// The query as written in the scenario.
    pub query: String,
    /// The column names.
    pub columns: Vec<String>,
    /// The result rows, with one string for each column.
    pub rows: Vec<Vec<String>>,
}

//! Shards the commands other than `suite`, whose work is a numbered list of independent tasks.
//!
//! A shard only records the result of each of its tasks in its journal. The merge passes all results, in task
//! order, to the code that evaluates them on one machine.

use std::fmt;

use reports::digest;
use reports::model::{Shard, Tool};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Record, SuiteHeader, keys_digest};

/// The command whose work is divided into shards.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ShardedCommand {
    /// `suite`.
    #[default]
    Suite,
    /// `certify`. A task injects one fault into one target.
    Certify,
    /// `explore` with a scenario. A task is one seed, with all its branches.
    Explore,
    /// `explore` without a scenario. A task is one random scenario.
    #[serde(rename = "soak")]
    RandomScenarios,
    /// `sweep`. A task is one seed of one cell.
    Sweep,
}

impl ShardedCommand {
    /// Returns the noun for one entry of this command's journal.
    pub(super) fn unit(self) -> &'static str {
        if self == ShardedCommand::Suite { "run" } else { "task" }
    }
}

impl fmt::Display for ShardedCommand {
    /// Writes the noun for one execution of the command.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ShardedCommand::Suite => "suite",
            ShardedCommand::Certify => "certification",
            ShardedCommand::Explore => "search",
            ShardedCommand::RandomScenarios => "run of random scenarios",
            ShardedCommand::Sweep => "sweep",
        })
    }
}

/// The journal entry of one finished task.
#[derive(Debug, Serialize, Deserialize)]
pub struct TaskEntry<T> {
    /// The index of the task among those of all shards, from 0.
    pub index: usize,
    /// The task's result.
    pub result: T,
}

impl<T: Serialize + DeserializeOwned> Record for TaskEntry<T> {
    fn key(&self) -> String {
        key(self.index)
    }
}

fn key(index: usize) -> String {
    format!("task-{index}")
}

/// The tasks of one shard.
#[derive(Debug)]
pub struct TaskAssignment {
    /// The header that identifies the command and the shard.
    pub head: SuiteHeader,
    /// The indexes of the shard's tasks, in ascending order.
    pub indexes: Vec<usize>,
}

impl TaskAssignment {
    /// Computes a shard's part of `count` tasks. `parameters` is everything that their results depend on, and
    /// `build` is the result of [`build`](super::build).
    pub fn new(
        command: ShardedCommand,
        parameters: serde_json::Value,
        tool: Tool,
        build: String,
        count: usize,
        shard: Shard,
    ) -> TaskAssignment {
        let indexes: Vec<usize> =
            (0..count).filter(|index| owner(*index, shard.count) == shard.index).collect();
        let mut keys: Vec<String> = indexes.iter().copied().map(key).collect();
        keys.sort_unstable();
        let all: Vec<String> = (0..count).map(key).collect();
        let head = SuiteHeader {
            tool,
            build,
            command,
            inputs: digest::of_bytes(parameters.to_string().as_bytes()),
            parameters,
            plan_digest: keys_digest(all.iter().map(String::as_str)),
            shard: Some(shard),
            keys,
            invalid: Vec::new(),
        };
        TaskAssignment { head, indexes }
    }
}

/// Returns the shard (1-based) of a task. Shards take tasks in turn, and each round starts one shard later,
/// because cheap and expensive tasks often alternate.
fn owner(index: usize, shards: u32) -> u32 {
    let shards = shards as usize;
    ((index + index / shards) % shards) as u32 + 1
}

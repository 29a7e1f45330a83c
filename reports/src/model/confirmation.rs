//! The result of a scenario on Apache Kafka, beside its simulated results.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The output of `kafkasim confirm`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Confirmation {
    /// `kafkasim.confirmation/1`.
    pub schema: String,
    /// What happened on Kafka.
    pub real: RealRun,
    /// The verdict of each simulated run.
    pub verdicts: Vec<SimulatedVerdict>,
    /// Each quantity that is not 0 in every run.
    pub measures: Vec<ComparedMeasure>,
    /// Each partition whose leader or ISR has changed.
    pub partitions: Vec<ComparedPartition>,
    /// Each limit of the scenario.
    pub limits: Vec<ComparedLimit>,
    /// The ids of the faults that have hit other hosts on Kafka than in every simulated run.
    pub faults_with_other_targets: Vec<String>,
    /// The range of a restart in `kafkasim run`, in milliseconds.
    pub default_restart_ms: (u64, u64),
}

/// One run on Apache Kafka, with all that a simulation needs to repeat it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RealRun {
    /// `kafkasim.real-run/1`.
    pub schema: String,
    /// The run, as `SCENARIO[@VARIANT]:SEED`.
    pub scenario: String,
    /// The digest of the scenario's values, without its descriptions, expectations and planted bugs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario_digest: Option<String>,
    /// The version of Kafka.
    pub kafka: String,
    /// The replicas of each partition at the start, by topic. It includes the internal topics.
    pub assignment: BTreeMap<String, Vec<Vec<u32>>>,
    /// The time that each restart of a node has taken on this machine, in milliseconds. It excludes the waits for a
    /// controller and for the end of the broker's old session.
    pub restarts_ms: Vec<u64>,
    /// The machine's highest load average, in percent of its cores. Version 0.2.0 has not recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_load_percent: Option<u64>,
    /// The reasons why the run proves nothing, such as a fault that never fired.
    pub inconclusive: Vec<String>,
    /// What the clients and the metadata log have shown.
    pub observed: Observed,
}

/// What can be observed of a run from outside the brokers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Observed {
    /// The node id of the active controller when the clients started.
    pub controller: Option<i32>,
    /// The quantities that are not 0, by subject, such as `topic orders`.
    pub measures: BTreeMap<String, BTreeMap<Quantity, u64>>,
    /// The states of each initial partition of the scenario's topics, in order, by `TOPIC/PARTITION`.
    pub partitions: BTreeMap<String, Vec<LeaderAndIsr>>,
    /// The faults, in the order in which they were injected.
    #[serde(default)]
    pub faults: Vec<InjectedFault>,
    /// The number of times that a client has exited with an error.
    #[serde(default)]
    pub client_exits: u64,
}

/// One injection of a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InjectedFault {
    /// The fault's id.
    pub id: String,
    /// The time in the scenario, in milliseconds.
    pub at_ms: u64,
    /// The names of the hosts that it has hit.
    pub targets: Vec<String>,
}

/// The leader of a partition, if it has one, and its sorted ISR.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LeaderAndIsr(pub Option<i32>, pub Vec<i32>);

/// What is measured of a topic, a reader or a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Quantity {
    /// Acknowledged records that the leader lacks at the end, other than by retention or compaction.
    Lost,
    /// Further copies of records in the log.
    Duplicated,
    /// Records that are in the log after a later one of their producer.
    Reordered,
    /// Records that are in another partition than the first record of their key and producer.
    KeyMoved,
    /// Sends that ended with an error.
    Failed,
    /// Acknowledged records that a reader has passed without finishing them.
    Skipped,
    /// Partitions without a running leader at the end.
    Offline,
    /// Records that were in the buffer of a producer when it stopped.
    Unsent,
    /// Acknowledged records that a reader has not reached at the end.
    Pending,
    /// 1 if a process has exited with an error.
    Exited,
    /// The longest time for which a producer got no acknowledgement from a partition, in milliseconds.
    NoWritesMs,
    /// The longest time for which a reader got no new record from a partition after one was sent, in milliseconds.
    NoReadsMs,
    /// Records that a group has received more than once.
    Redelivered,
}

impl Quantity {
    /// Returns whether it is the length of an outage.
    pub fn is_outage(self) -> bool {
        matches!(self, Quantity::NoWritesMs | Quantity::NoReadsMs)
    }

    /// Returns the verdict of a run that has only this quantity, with a value above 0.
    pub fn verdict(self, value: u64) -> ObservedVerdict {
        use Quantity::*;
        match self {
            Lost | Duplicated | Reordered | KeyMoved | Failed | Skipped | Offline => ObservedVerdict::Anomaly,
            Unsent | Pending | Exited => ObservedVerdict::Warning,
            NoWritesMs | NoReadsMs if value > super::WARNING_US / 1000 => ObservedVerdict::Warning,
            NoWritesMs | NoReadsMs | Redelivered => ObservedVerdict::Pass,
        }
    }
}

/// A verdict without regard to `[expect]`, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ObservedVerdict {
    /// Nothing was harmed.
    Pass,
    /// An outage was long, or a process exited.
    Warning,
    /// Records were harmed. In a simulated run, the configuration permits that.
    Anomaly,
    /// The run proves nothing.
    Inconclusive,
    /// A check was violated. Only a simulated run is checked.
    Fail,
}

/// The verdict of one simulated run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SimulatedVerdict {
    /// The verdict that `kafkasim run` gives.
    pub reported: ObservedVerdict,
    /// The verdict by the measures alone, as for the real run.
    pub observed: ObservedVerdict,
}

impl SimulatedVerdict {
    /// Returns whether the report has found harm that the measures cannot show, such as lost offset commits.
    pub fn has_internal_harm(self) -> bool {
        self.observed < self.reported && self.reported <= ObservedVerdict::Anomaly
    }
}

/// One quantity on Kafka, and its range in the simulated runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ComparedMeasure {
    /// The topic, reader or process.
    pub subject: String,
    /// What was measured.
    pub quantity: Quantity,
    /// The value on Kafka.
    pub real: u64,
    /// The lowest simulated value.
    pub min: u64,
    /// The highest simulated value.
    pub max: u64,
    /// Whether the real value is within the tolerance of that range.
    pub agrees: bool,
}

/// A limit of the scenario, on Kafka and in the runs of `kafkasim run`, which copy nothing from the real one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ComparedLimit {
    /// Its key, such as `max_unavailable`.
    pub name: String,
    /// Whether Kafka has exceeded it; `null` if that cannot be measured from outside the brokers.
    pub is_exceeded: Option<bool>,
    /// For each seed of `run`, whether it has exceeded the limit.
    pub seeds: Vec<bool>,
}

impl ComparedLimit {
    /// Returns whether a seed has Kafka's result, or that result is unknown.
    pub fn agrees(&self) -> bool {
        self.is_exceeded.is_none_or(|real| self.seeds.contains(&real))
    }
}

/// The states of one partition on Kafka, and in the simulated run that is most like it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ComparedPartition {
    /// `TOPIC/PARTITION`.
    pub partition: String,
    /// The states on Kafka.
    pub real: Vec<LeaderAndIsr>,
    /// The simulated states.
    pub simulated: Vec<LeaderAndIsr>,
    /// Whether both have the same sequence of leaders.
    pub has_same_leaders: bool,
    /// Whether both end with the same ISR.
    pub has_same_final_isr: bool,
    /// Whether the same replicas leave the ISR in both.
    pub has_same_isr_removals: bool,
}

impl ComparedPartition {
    /// Returns whether the leaders, the replicas that leave the ISR and the final ISR are the same. Replicas join and
    /// leave an ISR in any order.
    pub fn agrees(&self) -> bool {
        self.has_same_leaders && self.has_same_final_isr && self.has_same_isr_removals
    }
}

impl Observed {
    /// Returns the value of a quantity.
    pub fn value(&self, subject: &str, quantity: Quantity) -> u64 {
        self.measures.get(subject).and_then(|values| values.get(&quantity)).copied().unwrap_or(0)
    }

    /// Returns the verdict by the measures.
    pub fn verdict(&self) -> ObservedVerdict {
        let verdicts = self.measures.values().flatten().map(|(quantity, value)| quantity.verdict(*value));
        verdicts.max().unwrap_or(ObservedVerdict::Pass)
    }
}

impl RealRun {
    /// Returns the shortest and the longest restart in milliseconds, if a node has restarted.
    pub fn restart_range_ms(&self) -> Option<(u64, u64)> {
        Some((*self.restarts_ms.iter().min()?, *self.restarts_ms.iter().max()?))
    }

    /// Returns whether version 0.2.0 has recorded it. It then lacks the faults, the exits and the order of keys, and
    /// its restart times include the wait for the old session.
    pub fn is_partial(&self) -> bool {
        self.max_load_percent.is_none()
    }

    /// Returns the verdict of the run.
    pub fn verdict(&self) -> ObservedVerdict {
        if self.inconclusive.is_empty() { self.observed.verdict() } else { ObservedVerdict::Inconclusive }
    }
}

impl Confirmation {
    /// Returns whether a simulated run has the real verdict, and none has violated a check.
    pub fn has_same_verdict(&self) -> bool {
        let real = self.real.verdict();
        self.verdicts.iter().all(|run| run.reported != ObservedVerdict::Fail)
            && self
                .verdicts
                .iter()
                .any(|run| run.reported == real || run.has_internal_harm() && run.observed == real)
    }

    /// Returns the number of differences in the verdict, the measures, the limits and the partitions.
    pub fn differences(&self) -> usize {
        usize::from(!self.has_same_verdict())
            + self.measures.iter().filter(|measure| !measure.agrees).count()
            + self.limits.iter().filter(|limit| !limit.agrees()).count()
            + self.partitions.iter().filter(|partition| !partition.agrees()).count()
    }
}

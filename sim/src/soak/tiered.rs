//! The configs and faults of tiered topics, for [`Kind::Tiered`](super::Kind).

use scenarios::faults;
use scenarios::model::{
    AlterTarget, CORRECTIONS, Fault, FaultAction, Micros, Operation, StoreCall, Target, Trigger,
};

use super::rng::SimRng;
use super::script::FaultGenerator;

/// Local retention and copy lags. Each is valid with every total retention of a random scenario.
const LOCAL_RETENTIONS: [&str; 4] = [
    "local.retention.ms = 500",
    "local.retention.bytes = 3000",
    "local.retention.ms = 2000, remote.copy.lag.ms = 1000",
    "local.retention.bytes = 6000, remote.copy.lag.ms = -1, remote.copy.lag.bytes = 2000",
];

/// Changes of a tiered topic. Only the last one deletes records.
const CHANGES: [&[(&str, &str)]; 3] = [
    &[("remote.log.copy.disable", "true"), ("local.retention.ms", "-2"), ("local.retention.bytes", "-2")],
    &[
        ("remote.storage.enable", "true"),
        ("remote.log.copy.disable", "false"),
        ("local.retention.ms", "1000"),
    ],
    &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")],
];

/// Returns the table `[tiered_storage]`.
pub(super) fn store(rng: &mut SimRng) -> String {
    let corrected = if rng.one_in(3) { CORRECTIONS } else { &[] };
    format!("[tiered_storage]\nerrors = {}\ncorrected = {corrected:?}\n\n", rng.pick(&["0", "0", "0.1"]))
}

/// Returns the broker configs of a cluster whose metadata topic has these replication settings.
pub(super) fn broker_configs(replicas: u32, min_isr: u32, rng: &mut SimRng) -> [String; 7] {
    [
        "remote.log.storage.system.enable = true".to_owned(),
        format!("remote.log.manager.task.interval.ms = {}", rng.pick(&[300, 1_000])),
        format!("log.roll.ms = {}", rng.pick(&[500, 2_000])),
        format!("follower.fetch.last.tiered.offset.enable = {}", rng.one_in(2)),
        format!("rlmm.config.remote.log.metadata.topic.num.partitions = {}", rng.between(1, 2)),
        format!("rlmm.config.remote.log.metadata.topic.replication.factor = {replicas}"),
        format!("rlmm.config.remote.log.metadata.topic.min.isr = {min_isr}"),
    ]
}

/// Returns the configs that make a topic tiered.
pub(super) fn topic_configs(rng: &mut SimRng) -> String {
    format!("remote.storage.enable = true, {}", rng.pick(&LOCAL_RETENTIONS))
}

/// Adds a consumer to a scenario, and returns the fault after which it reads all tiers in the settle phase.
pub(super) fn add_late_reader(text: &mut String, rng: &mut SimRng) -> Fault {
    let level = rng.pick(&["read_committed", "read_uncommitted"]);
    *text += &format!(
        "[[consumer]]\nname = \"late\"\ntopic = \"orders\"\n\
         config = {{ auto.offset.reset = \"earliest\", isolation.level = \"{level}\" }}\n\n"
    );
    let crash = faults::crash(Target::Client("late-0".to_owned()));
    Fault {
        id: "late".to_owned(),
        phase: Some("chaos".to_owned()),
        ..Fault::new(Trigger::at(Micros::from_secs(1)), crash, None)
    }
}

impl FaultGenerator<'_> {
    /// Generates an outage or a slowdown of the object store.
    pub fn disturb_store(&mut self) -> FaultAction {
        let target = if self.rng.one_in(2) { Target::Brokers } else { self.brokers() };
        let calls =
            if self.rng.one_in(2) { StoreCall::ALL.to_vec() } else { vec![self.rng.pick(&StoreCall::ALL)] };
        let delay = self.rng.one_in(3).then(|| Micros::from_millis(self.rng.pick(&[300, 700, 5_000])));
        faults::store_fault(target, &calls, delay)
    }

    /// Generates a request that pauses or resumes uploads, or in an unsafe plan turns tiered storage off.
    pub fn alter_tiering(&mut self) -> Operation {
        let values = self.rng.pick(&CHANGES[..CHANGES.len() - usize::from(self.base.is_safe())]);
        let config = values.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Operation::Alter { whose: AlterTarget::Topic(self.topic()), config }
    }
}

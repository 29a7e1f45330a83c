//! Adds share groups to a random scenario, for [`Kind::Shares`](super::Kind).

use super::base::BaseScenario;
use super::rng::SimRng;

/// The id of the share group that faults name.
pub(super) const GROUP: &str = "jobs";

/// Optional keys of any share group.
const WORK: [&str; 6] = [
    "processing = { dist = \"exp\", mean = \"50ms\" }",
    "processing_per_record = \"2ms\"",
    "slow_record = { at = \"3s\", takes = \"12s\", once = true }",
    "commit_sync = true",
    "config.share.acquire.mode = \"record_limit\"",
    "config.max.poll.records = 3",
];

/// Optional keys with explicit acknowledgement.
const EXPLICIT_WORK: [&str; 3] = ["releases = 0.05", "rejects = 0.02", "renew_every = \"1s\""];

/// Optional keys that can lose records.
const UNSAFE: [&str; 3] = [
    "config.share.delivery.count.limit = 2",
    "config.share.partition.max.record.locks = 100",
    "config.max.poll.interval.ms = 5000",
];

/// Returns the broker configs of a cluster with share groups, whose internal topics have these replication settings.
pub(super) fn broker_configs(replicas: u32, min_isr: u32, rng: &mut SimRng) -> [String; 7] {
    [
        format!("share.coordinator.state.topic.num.partitions = {}", rng.between(1, 3)),
        format!("share.coordinator.state.topic.replication.factor = {replicas}"),
        format!("share.coordinator.state.topic.min.isr = {min_isr}"),
        format!("share.coordinator.snapshot.update.records.per.snapshot = {}", rng.pick(&[5, 500])),
        format!("group.share.record.lock.duration.ms = {}", rng.pick(&[2_000, 5_000, 30_000])),
        format!("group.share.session.timeout.ms = {}", rng.pick(&[3_000, 45_000])),
        "group.share.heartbeat.interval.ms = 500".to_owned(),
    ]
}

impl BaseScenario {
    /// Adds a share group that reads all topics, and sometimes its dead-letter topic.
    pub fn share_group(&mut self, rng: &mut SimRng) {
        let (members, is_explicit) = (rng.between(1, 4), !rng.one_in(3));
        let explicit: &[&str] = if is_explicit { &EXPLICIT_WORK } else { &[] };
        let risky: &[&str] = if self.is_safe() { &[] } else { &UNSAFE };
        let optional = WORK.iter().chain(explicit).chain(risky).filter(|_| rng.one_in(3));
        let mut keys = Vec::from_iter(optional.map(|key| (*key).to_owned()));
        keys.extend(is_explicit.then(|| "config.share.acknowledgement.mode = \"explicit\"".to_owned()));
        if rng.one_in(4) {
            let reaction =
                if is_explicit { rng.pick(&["release", "release_all", "reject", "crash"]) } else { "crash" };
            keys.push(format!("poison = {{ at = \"2s\", on_failure = \"{reaction}\" }}"));
            self.has_poison = true;
        }
        if self.is_safe() || rng.one_in(2) {
            keys.push("config.share.auto.offset.reset = \"earliest\"".to_owned());
        }
        if self.is_safe() || rng.one_in(2) {
            keys.push("config.share.isolation.level = \"read_committed\"".to_owned());
        }
        if rng.one_in(2) {
            keys.push("config.errors.deadletterqueue.topic.name = \"dlq.jobs\"".to_owned());
            self.text += &format!(
                "[[topic]]\nname = \"dlq.jobs\"\nreplication_factor = {}\nconfig.errors.deadletterqueue.group.enable = true\n\n",
                self.brokers.min(3)
            );
        }
        let topics = Vec::from_iter(self.topics.iter().map(|topic| topic.name));
        self.text += &format!(
            "[[share_group]]\nid = \"{GROUP}\"\nmembers = {members}\ntopics = {topics:?}\n{}\n\n",
            keys.join("\n")
        );
        self.clients.extend((0..members).map(|n| format!("{GROUP}-{n}")));
    }
}

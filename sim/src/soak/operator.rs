//! Generates random admin operations.

use super::Kind;
use super::script::{FaultAction, Script};

impl Script<'_> {
    fn is_safe(&self) -> bool {
        self.base.kind == Kind::Safe
    }

    pub fn elect(&mut self) -> FaultAction {
        let partition = self.partitions();
        let kind = if !self.is_safe() && self.rng.one_in(3) { "unclean" } else { "preferred" };
        FaultAction::done(format!("elect = {{ partition = \"{partition}\", kind = \"{kind}\" }}"))
    }

    pub fn move_leader(&mut self) -> FaultAction {
        let partition = self.partition();
        FaultAction::done(format!(
            "move_leader = {{ partition = \"{partition}\", to = \"{}\" }}",
            self.broker()
        ))
    }

    /// Generates a reassignment or a move between log directories. A safe plan keeps the replication factor.
    pub fn reassign(&mut self) -> FaultAction {
        let partition = self.partitions();
        let base = self.base;
        if base.has_log_dirs && self.rng.one_in(2) {
            let (target, dir) = (self.brokers(), self.rng.pick(&["/a", "/b"]));
            return FaultAction::done(format!(
                "admin = {{ move_log = {{ partition = \"{partition}\", target = \"{target}\", dir = \"{dir}\" }} }}"
            ));
        }
        let brokers = base.brokers + base.standby;
        let count = if self.is_safe() { 3 } else { self.rng.between(1, base.brokers) };
        FaultAction::done(match self.rng.one_in(3) && !self.is_safe() {
            true => format!(
                "reassign = {{ partition = \"{partition}\", replicas = \"random({count}, brokers)\" }}"
            ),
            false => {
                let ids = self.rng.distinct(count, brokers);
                format!("reassign = {{ partition = \"{partition}\", replicas = {ids:?} }}")
            }
        })
    }

    pub fn alter(&mut self) -> FaultAction {
        let whose = match self.rng.between(0, 3) {
            0 => "brokers = true".to_owned(),
            1 => format!("broker = {}", self.rng.between(0, self.base.brokers - 1)),
            _ => format!("topic = \"{}\"", self.topic()),
        };
        let is_topic = whose.starts_with("topic");
        let config = match self.rng.between(0, 3) {
            0 if is_topic => "flush.messages = 1",
            0 => "log.flush.interval.messages = 1",
            // If the ISR is empty, this change makes the controller clear the eligible leader replicas, even
            // if the value stays the same.
            1 if !self.is_safe() => self.rng.pick(&["min.insync.replicas = 1", "min.insync.replicas = 2"]),
            2 if !self.is_safe() => self
                .rng
                .pick(&["unclean.leader.election.enable = true", "unclean.leader.election.enable = false"]),
            _ if is_topic => "max.message.bytes = 500000",
            _ => "message.max.bytes = 500000",
        };
        FaultAction::done(format!("alter = {{ {whose}, config = {{ {config} }} }}"))
    }

    /// Generates an operation that deletes records: DeleteRecords, or re-creating the topic.
    pub fn delete(&mut self) -> FaultAction {
        let topic = self.topic();
        let partition = self.partitions();
        let before = self.rng.number(&[1, 20, 100]);
        let task = match self.rng.between(0, 3) {
            0 => format!("recreate_topic = \"{topic}\""),
            1 => format!("delete_records = {{ partition = \"{partition}\", before = {before} }}"),
            _ => format!("delete_records = {{ partition = \"{partition}\" }}"),
        };
        FaultAction::done(format!("admin = {{ {task} }}"))
    }

    pub fn add_partitions(&mut self) -> FaultAction {
        let topic = &self.base.topics[self.rng.place(self.base.topics.len())];
        let count = topic.partitions + self.rng.between(1, 2);
        FaultAction::done(format!(
            "admin = {{ add_partitions = {{ topic = \"{}\", count = {count} }} }}",
            topic.name
        ))
    }

    pub fn quota(&mut self) -> FaultAction {
        let client = match self.rng.one_in(2) {
            true => {
                format!("client = \"{}\", ", self.base.clients[self.rng.place(self.base.clients.len())])
            }
            false => String::new(),
        };
        let rate = self.rng.pick(&["producer_byte_rate", "consumer_byte_rate"]);
        let bytes = self.rng.number(&[0, 5_000, 100_000]);
        FaultAction::done(format!("admin = {{ quota = {{ {client}{rate} = {bytes} }} }}"))
    }

    /// Generates a change of a feature level, of the registered brokers or of the quorum's voters.
    pub fn membership(&mut self) -> FaultAction {
        let base = self.base;
        let level = if self.is_safe() { 1 } else { self.rng.between(0, 1) };
        // Enabling eligible leader replicas while a partition's last replica is down leaves it permanently
        // without a leader (findings/elr-turned-on-while-down.sh), and the time at which a request takes
        // effect cannot be controlled.
        let features = ["eligible.leader.replicas.version", "transaction.version", "group.version"];
        let feature = self.rng.pick(&features[usize::from(self.is_safe())..]);
        let observer = base.controllers + self.rng.between(0, base.observers.max(1) - 1);
        let task = match self.rng.between(0, 4) {
            0 | 1 if base.observers > 0 => format!("add_voter = \"controller({observer})\""),
            2 if base.controllers > 1 => "remove_voter = \"random(controllers)\"".to_owned(),
            3 if !self.is_safe() => format!("unregister = \"{}\"", self.broker()),
            _ => format!("update_feature = {{ name = \"{feature}\", level = {level} }}"),
        };
        FaultAction::done(format!("admin = {{ {task} }}"))
    }
}

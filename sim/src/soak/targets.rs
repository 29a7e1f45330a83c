//! Generates random targets and conditions.

use super::script::Script;
use crate::nemesis::{POINTS, TURNING_POINTS};

impl Script<'_> {
    /// Samples a partition, such as `orders/0`.
    pub fn partition(&mut self) -> String {
        let topic = &self.base.topics[self.rng.place(self.base.topics.len())];
        format!("{}/{}", topic.name, self.rng.between(0, topic.partitions - 1))
    }

    /// Samples a replica target, such as `replica(orders/0, 1)`.
    fn replica(&mut self) -> String {
        let topic = &self.base.topics[self.rng.place(self.base.topics.len())];
        let partition = self.rng.between(0, topic.partitions - 1);
        format!("replica({}/{partition}, {})", topic.name, self.rng.between(0, topic.replicas - 1))
    }

    /// Samples one or all partitions of a topic: `orders/0` or `orders/*`.
    pub fn partitions(&mut self) -> String {
        match self.rng.one_in(4) {
            true => format!("{}/*", self.topic()),
            false => self.partition(),
        }
    }

    pub fn topic(&mut self) -> &'static str {
        self.base.topics[self.rng.place(self.base.topics.len())].name
    }

    /// Samples a target for one broker, by id or by its role when the fault fires.
    pub fn broker(&mut self) -> String {
        let partition = self.partition();
        let base = self.base;
        match self.rng.between(0, 11) {
            0 | 1 => format!("broker({})", self.rng.between(0, base.brokers + base.standby - 1)),
            2 | 3 => format!("leader({partition})"),
            4 => format!("random(isr_follower({partition}))"),
            5 => format!("random(follower({partition}))"),
            6 => format!("random(non_isr({partition}))"),
            7 => self.replica(),
            8 => format!("preferred_leader({partition})"),
            9 if !base.groups.is_empty() => {
                format!("coordinator(group:{})", self.rng.pick(&base.groups))
            }
            9 | 10 if !base.transforms.is_empty() => {
                format!("coordinator(txn:{}-0)", self.rng.pick(&base.transforms))
            }
            _ => "random(brokers)".to_owned(),
        }
    }

    /// Samples a target for one or several brokers.
    pub fn brokers(&mut self) -> String {
        match self.rng.between(0, 11) {
            0 => "brokers".to_owned(),
            1 => "random(2, brokers)".to_owned(),
            2 => format!("brokers - {}", self.broker()),
            3 => format!("{} + {}", self.broker(), self.broker()),
            4 => format!("brokers & follower({})", self.partition()),
            5 if self.base.has_racks => format!("rack({})", self.rng.pick(&["a", "b"])),
            6 if !self.bound.is_empty() => format!("${}", self.bound[self.rng.place(self.bound.len())]),
            _ => self.broker(),
        }
    }

    /// Samples a target for brokers or controllers.
    pub fn nodes(&mut self) -> String {
        let controllers = self.base.controllers + self.base.observers;
        match self.rng.between(0, 9) {
            0 => "active_controller".to_owned(),
            1 => format!("controller({})", self.rng.between(0, controllers - 1)),
            2 => "random(controllers)".to_owned(),
            3 => "random(brokers + controllers)".to_owned(),
            _ => self.brokers(),
        }
    }

    /// Samples a target for brokers, controllers or clients.
    pub fn any_host(&mut self) -> String {
        match self.rng.between(0, 11) {
            0 => format!("client({})", self.base.clients[self.rng.place(self.base.clients.len())]),
            1 => "random(clients)".to_owned(),
            2 if !self.base.groups.is_empty() => {
                format!("random(members({}))", self.rng.pick(&self.base.groups))
            }
            _ => self.nodes(),
        }
    }

    /// Samples a condition that may become true.
    pub fn condition(&mut self) -> String {
        match self.rng.between(0, 7) {
            0 => format!("{} && {}", self.comparison(), self.comparison()),
            1 => format!("{} || {}", self.comparison(), self.comparison()),
            2 => format!("!({})", self.comparison()),
            _ => self.comparison(),
        }
    }

    fn comparison(&mut self) -> String {
        let partition = self.partition();
        let few = self.rng.between(1, 200);
        let broker = self.rng.between(0, self.base.brokers - 1);
        match self.rng.between(0, 16) {
            0 => format!("isr_size({partition}) < {}", self.rng.between(2, 3)),
            1 => format!("isr({partition}) == [{broker}]"),
            2 => format!("elr({partition}) != []"),
            3 => format!("leader({partition}) == none"),
            4 => format!("leader({partition}) != {broker}"),
            5 => format!("hw({partition}) >= {few}"),
            6 => format!("leo({partition}, broker({broker})) >= {few}"),
            7 => format!("lso({partition}) >= {few}"),
            8 => format!("epoch({partition}) >= {}", self.rng.between(1, 4)),
            9 => {
                let state = self.rng.pick(&["running", "fenced", "paused", "down"]);
                format!("state(broker({broker})) == {state}")
            }
            10 | 11 => format!("acked(orders) >= {few}"),
            12 if !self.ids.is_empty() => {
                format!("acked_since({}) >= {}", self.earlier(), self.rng.between(1, 50))
            }
            13 if !self.nets.is_empty() => {
                format!("caught({}) >= 1", self.nets[self.rng.place(self.nets.len())])
            }
            14 => format!("voters() != [{}]", self.rng.between(0, self.base.controllers - 1)),
            15 => format!("event({}, node=broker({broker}))", self.point()),
            16 => format!("time() >= {}s", self.rng.between(5, 20)),
            _ => self.rng.pick(&["all_isr_full", "drained"]).to_owned(),
        }
    }

    /// Samples an injection point.
    pub fn point(&mut self) -> &'static str {
        let points = POINTS;
        let turning = TURNING_POINTS;
        match self.rng.one_in(2) {
            true => turning[self.rng.place(turning.len())],
            false => points[self.rng.place(points.len())].0,
        }
    }

    /// Samples the id of an earlier fault in the file.
    pub fn earlier(&mut self) -> String {
        self.ids[self.rng.place(self.ids.len())].clone()
    }
}

//! Generates everyday scenarios: ordinary deployments with Kafka's default timeouts, and one to three faults that
//! `kafkasim confirm` can inject into a real cluster.

use scenarios::faults::{self, admin};
use scenarios::model::{FaultAction, Micros, Operation, Replicas, RollingMode, Target};

use super::base::{BaseScenario, Topic};
use super::features::Features;
use super::rng::SimRng;
use super::script::{ALWAYS, ActionRow, FaultGenerator};

const ACTIONS: &[ActionRow] = &[
    (10, ALWAYS, |s| {
        let broker = s.busy_broker();
        s.stop(broker)
    }),
    (2, ALWAYS, |s| s.stop(Target::ActiveController)),
    (2, |base| base.has_racks, |s| s.stop(Target::Rack("a".to_owned()))),
    (1, ALWAYS, |_| faults::crash(Target::Brokers.random(2))),
    (2, |base| base.is_isolated, |s| faults::disk_loss(s.busy_broker())),
    (1, ALWAYS, |s| s.roll(Target::Brokers, RollingMode::Shutdown, None)),
    (3, |base| !base.groups.is_empty(), |s| s.stop_member()),
    (1, ALWAYS, |s| {
        let replicas = Replicas::Listed(s.rng.distinct(3, s.base.brokers));
        admin(Operation::Reassign { partition: s.partition(), replicas, throttle: None })
    }),
    (1, ALWAYS, |s| admin(Operation::MoveLeader { partition: s.partition(), to: s.broker() })),
    (1, ALWAYS, |s| admin(s.add_partitions())),
];

/// The delivery guarantees of a producer, with the default as the most common one.
const ACKS: &str = "<config.enable.idempotence = true|config.enable.idempotence = true|config.acks = '1'
    config.enable.idempotence = false|config.enable.idempotence = false>";

impl BaseScenario {
    pub fn everyday(has: Features, rng: &mut SimRng) -> BaseScenario {
        let brokers = rng.between(3, 6);
        let is_isolated = rng.one_in(2);
        let controllers = if is_isolated { rng.pick(&[1, 1, 3]) } else { 3 };
        let has_racks = rng.one_in(2);
        let mut base =
            BaseScenario { has, brokers, controllers, is_isolated, has_racks, ..Default::default() };
        base.everyday_cluster(rng);
        base.everyday_topic("orders", rng);
        base.add("[[producer]] \n topic = 'orders' \n rate = '<5|5|10>/s'", rng);
        base.add("<keys = { dist = 'uniform', n = 100 }|>", rng);
        if has.transactional_producer {
            base.add("commit_interval = '1s' \n config.transactional.id = 'job'", rng);
        } else {
            base.add(&format!("client = '<java|java|librdkafka>' \n {ACKS}"), rng);
        }
        if rng.one_in(4) {
            base.consumer("c", "orders", rng);
        } else {
            base.everyday_group(rng);
        }
        if has.transform {
            base.everyday_topic("copies", rng);
            base.add(
                "[[transform]] \n name = 'copy' \n members = <1|2> \n from = 'orders' \n to = 'copies'",
                rng,
            );
            base.add("config.auto.offset.reset = 'earliest'", rng);
            base.groups.push("copy");
        }
        base
    }

    fn everyday_cluster(&mut self, rng: &mut SimRng) {
        let brokers = self.brokers;
        let controllers = self.controllers;
        let mode = if self.is_isolated { "isolated" } else { "combined" };
        self.add(
            &format!("[cluster] \n brokers = {brokers} \n controllers = {controllers} \n mode = '{mode}'"),
            rng,
        );
        if self.has_racks {
            for (first, rack) in (0..).zip(["a", "b", "c"]) {
                self.add(
                    &format!("racks.{rack} = {:?}", (first..brokers).step_by(3).collect::<Vec<_>>()),
                    rng,
                );
            }
        }
        let configs = "[controller.config]
            min.insync.replicas = 2
            [broker.config]
            min.insync.replicas = 2
            offsets.topic.num.partitions = 4
            transaction.state.log.num.partitions = 4";
        self.add(configs, rng);
    }

    fn everyday_topic(&mut self, name: &'static str, rng: &mut SimRng) {
        let partitions = rng.pick(&[1, 3, 6]);
        let (replicas, min_isr) = rng.pick(&[(3, 2), (3, 2), (3, 2), (3, 1), (2, 1), (2, 2)]);
        self.add(&format!("[[topic]] \n name = '{name}' \n partitions = {partitions}"), rng);
        self.add(&format!("replication_factor = {replicas} \n config.min.insync.replicas = {min_isr}"), rng);
        self.topics.push(Topic { name, partitions, replicas });
    }

    fn everyday_group(&mut self, rng: &mut SimRng) {
        let table = "[[group]]
            id = 'billing'
            members = <1|2|3>
            topics = ['orders']
            client = '<java|java|librdkafka>'
            config.auto.offset.reset = 'earliest'
            config.isolation.level = 'read_committed'
            config.enable.auto.commit = <true|false>
            config.<group.protocol = 'consumer'|partition.assignment.strategy = 'range'|partition.assignment.strategy = 'cooperative-sticky'>";
        self.add(table, rng);
        self.groups.push("billing");
    }
}

impl FaultGenerator<'_> {
    /// Adds faults that follow or overlap each other, and advances the clock to their end.
    pub fn add_everyday_faults(&mut self) {
        // The groups have formed by then.
        self.clock_ms = 10_000;
        let mut end_ms = 0;
        for _ in 0..self.rng.between(1, 3) {
            let action = self.pick_action(ACTIONS);
            let length_ms = self.rng.pick(&[5_000, 15_000, 15_000, 25_000]);
            let duration = action.lasts().then(|| Micros::from_millis(length_ms));
            let takes_ms = match action {
                FaultAction::RollingRestart { .. } => 10_000 * u64::from(self.base.brokers),
                _ => {
                    if action.lasts() {
                        length_ms
                    } else {
                        0
                    }
                }
            };
            end_ms = end_ms.max(self.clock_ms + takes_ms);
            self.add_now(action, duration);
            self.clock_ms += u64::from(self.rng.between(2_000, 12_000));
        }
        // A restarted node has joined its ISRs by then.
        self.clock_ms = end_ms + 10_000;
    }
}

//! Generates a second cluster with MirrorMaker, its faults, and failovers.

use broker::wire::ApiKey;
use reports::model::CauseKind::{ClientSetting, GroupMoved, MirrorGap, MirroredAgain, NotMirrored};
use scenarios::faults;
use scenarios::model::{Failover, Fault, FaultAction, Micros, MovedClients, SiteAction, Target, Trigger};
use simulator::language::response;

use super::base::BaseScenario;
use super::rng::SimRng;
use super::script::FaultGenerator;

const FLOW: &str = "nodes = <1|2>
    [mirror.config]
    tasks.max = <1|2>
    offset.lag.max = <0|10|100>
    offset.flush.interval.ms = <2000|10000|60000>
    emit.checkpoints.interval.seconds = <1|5>
    sync.group.offsets.enabled = <true|true|true|false>
    sync.group.offsets.interval.seconds = <1|5>
    refresh.groups.interval.seconds = <2|5>
    refresh.topics.interval.seconds = <5|30>
    scheduled.rebalance.max.delay.ms = <0|10000>
    exactly.once.source.support = '<disabled|disabled|enabled>'
    consumer.isolation.level = 'read_<uncommitted|committed>'";

impl BaseScenario {
    /// Adds the cluster `b`, a flow into it, and sometimes a flow back and a reader of the copy.
    pub fn second_cluster(&mut self, rng: &mut SimRng) {
        let brokers = self.topics.iter().map(|topic| topic.replicas).fold(3, u32::max);
        let coordination = if self.has.zookeeper_target { "zookeeper" } else { "kraft" };
        let tables = format!(
            "[[cluster]]
            name = 'b'
            brokers = {brokers}
            controllers = <1|3>
            coordination = '{coordination}'
            [[link]]
            between = ['a', 'b']
            latency = '<1|20|100>ms'"
        );
        self.add(&tables, rng);
        let flow = format!("{FLOW} \n replication.factor = {}", if self.has.safety { "3" } else { "<2|3>" });
        self.add(&format!("[[mirror]] \n from = 'a' \n to = 'b' \n {flow}"), rng);
        let mut copy = "a.orders";
        if rng.one_in(3) {
            self.add(&format!("[[mirror]] \n from = 'b' \n to = 'a' \n {flow}"), rng);
        } else if rng.one_in(5) && !self.has.stream && !self.has.share_group {
            // Changelogs and dead-letter topics cannot be checked if MirrorMaker also writes to them.
            copy = "orders";
            self.add(
                "replication.policy.class = 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy'",
                rng,
            );
        }
        if rng.one_in(2) {
            let reader = format!(
                "<[[consumer]] \n name = 'remote' \n topic = '{copy}'|[[group]] \n id = 'remote' \n topics = ['{copy}']>
                cluster = 'b'
                config.auto.offset.reset = 'earliest'
                config.isolation.level = 'read_committed'
                config.metadata.max.age.ms = 10000"
            );
            self.add(&reader, rng);
        }
        self.causes.extend([NotMirrored, MirrorGap, MirroredAgain, GroupMoved, ClientSetting]);
    }
}

impl FaultGenerator<'_> {
    /// Adds the loss of a site, failovers, both or nothing.
    pub fn add_disaster(&mut self) {
        let mut failover = |to: &str| {
            use MovedClients::{All, Groups, Producers};
            let planned = self.rng.one_in(3);
            let clients = self.rng.pick(&[All, All, Producers, Groups]);
            SiteAction::Failover(Failover {
                planned,
                clients,
                timeout: Micros::from_secs(10),
                ..Failover::to(to)
            })
        };
        let there = failover("b");
        let back = failover("a");
        let lose = |site: &str| SiteAction::Lose(site.to_owned());

        let actions = match self.rng.index(9) {
            0 => vec![],
            1 => vec![lose("b")],

            2 | 3 => vec![there],
            8 => vec![lose("a")],
            4 | 5 => vec![there, back],
            _ => vec![lose("a"), there],
        };
        for action in actions {
            self.clock_ms += self.rng.pick(&[500, 4_000, 11_000]);
            self.add_now(FaultAction::Site(action), None);
        }
    }

    /// Returns the text of a fault of the second cluster.
    pub fn fault_of_second_cluster(&mut self) -> String {
        let action = match self.rng.index(4) {
            0 if !self.base.has.safety => faults::power_loss(Target::Brokers),
            1 => faults::drop_next(response(ApiKey::Produce)),
            2 => self.stop(Target::Clients.random(1)),
            _ => self.stop(Target::Brokers.random(1)),
        };
        let trigger = Trigger::at(Micros::from_millis(self.rng.between(0, self.clock_ms as u32).into()));
        let id = "on-b".to_owned();
        let phase = Some("chaos".to_owned());
        format!(
            "{}cluster = \"b\"\n",
            Fault { id, phase, ..Fault::new(trigger, action, Some(Micros::from_secs(5))) }
        )
    }
}

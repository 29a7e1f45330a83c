//! The plans of [`Kind::Mirrors`](super::Kind::Mirrors): two clusters with random flows, faults and failovers.

use scenarios::faults::{self, HostFault};
use scenarios::model::{
    Failover, Fault, FaultAction, Micros, MovedClients, Operation, PartitionIndex, PartitionRef, SiteAction,
    Target, Trigger,
};

use super::{RandomScenario, SimRng};
use crate::seed::Seed;

/// The length of the phase with faults, in seconds.
const LENGTH: u32 = 50;

pub(super) fn generate(seed: u64) -> RandomScenario {
    let rng = &mut SimRng::new(Seed(seed), "soak/mirrors");
    let is_two_way = rng.one_in(3);
    let mut header = [cluster("a", rng), cluster("b", rng), flow(["a", "b"], is_two_way, rng)].concat();
    header.extend(is_two_way.then(|| flow(["b", "a"], true, rng)));
    header += &workload(rng);
    let mut faults = Vec::from_iter((0..rng.between(1, 4)).map(|_| {
        let action = action(rng);
        let duration = action.lasts().then(|| Micros::from_millis(rng.pick(&[300, 3_000, 12_000, 25_000])));
        Fault::new(at(5, LENGTH - 10, rng), action, duration)
    }));
    faults.extend(disaster(rng));
    faults.iter_mut().zip(0..).for_each(|(fault, n)| fault.id = format!("f{n}"));
    let footer = format!(
        "[swarm]\nenable_each = 0.4\nmax_down = {}\n\n\
         [chaos.crash]\ntargets = \"random(brokers)\"\nmean_every = \"20s\"\ndown = \"10s\"\n\n\
         [chaos.partition]\nshapes = \"isolate\"\nmean_every = \"25s\"\nhold = \"10s\"\n\n\
         [[phase]]\nname = \"chaos\"\nfor = \"{LENGTH}s\"\n\n\
         [expect]\nunfired = \"accepted\"\naccept = [\"lost\", \"duplicated\", \"reordered\", \"unread\", \"aborted\", \"failed\"]\n",
        rng.between(1, 2)
    );
    RandomScenario { header, faults, footer: of_target(rng) + &footer }
}

fn at(from: u32, to: u32, rng: &mut SimRng) -> Trigger {
    Trigger::at(Micros::from_millis(rng.between(from * 1_000, to * 1_000).into()))
}

fn cluster(name: &str, rng: &mut SimRng) -> String {
    format!(
        "[[cluster]]\nname = \"{name}\"\ncoordination = \"{}\"\nconfig.min.insync.replicas = {}\n\n",
        rng.pick(&["kraft", "kraft", "kraft", "zookeeper"]),
        rng.between(1, 2)
    )
}

fn flow([from, to]: [&str; 2], is_two_way: bool, rng: &mut SimRng) -> String {
    let mut text = format!(
        "[[mirror]]\nfrom = \"{from}\"\nto = \"{to}\"\nnodes = {}\n\n[mirror.config]\n",
        rng.between(1, 2)
    );
    let choices: [(&str, &[&str]); 12] = [
        ("tasks.max", &["1", "2"]),
        ("replication.factor", &["2", "3"]),
        ("offset.lag.max", &["0", "10", "100"]),
        ("offset.flush.interval.ms", &["2000", "10000", "60000"]),
        ("emit.checkpoints.interval.seconds", &["1", "5"]),
        ("sync.group.offsets.enabled", &["true", "true", "true", "false"]),
        ("sync.group.offsets.interval.seconds", &["1", "5"]),
        ("refresh.groups.interval.seconds", &["5", "15"]),
        ("refresh.topics.interval.seconds", &["5", "30"]),
        ("scheduled.rebalance.max.delay.ms", &["0", "10000"]),
        ("exactly.once.source.support", &["\"disabled\"", "\"disabled\"", "\"enabled\""]),
        ("consumer.isolation.level", &["\"read_uncommitted\"", "\"read_committed\""]),
    ];
    text.extend(choices.map(|(name, values)| format!("{name} = {}\n", rng.pick(values))));
    if !is_two_way && rng.one_in(5) {
        text += "replication.policy.class = \"org.apache.kafka.connect.mirror.IdentityReplicationPolicy\"\n";
    }
    text + "\n"
}

fn workload(rng: &mut SimRng) -> String {
    format!(
        "[[link]]\nbetween = [\"a\", \"b\"]\nlatency = \"{}ms\"\n\n\
         [broker.config]\noffsets.topic.num.partitions = 1\ntransaction.state.log.num.partitions = 1\n\n\
         [[topic]]\nname = \"orders\"\npartitions = {}\nreplication_factor = 3\n\n\
         [[producer]]\ntopic = \"orders\"\nrate = \"5/s\"\nkeys = {{ dist = \"uniform\", n = 10 }}\n{}\n\
         [[group]]\nid = \"billing\"\nmembers = {}\ntopics = [\"orders\"]\n\
         config = {{ auto.offset.reset = \"{}\", isolation.level = \"read_committed\", metadata.max.age.ms = 10000 }}\n\n",
        rng.pick(&[1, 20, 100]),
        rng.between(1, 2),
        rng.pick(&[
            "",
            "",
            "config.enable.idempotence = false\n",
            "commit_interval = \"2s\"\nconfig.transactional.id = \"t\"\n"
        ]),
        rng.between(1, 2),
        rng.pick(&["earliest", "earliest", "latest"]),
    )
}

fn action(rng: &mut SimRng) -> FaultAction {
    let on_host: [HostFault; 4] = [faults::crash, faults::pause, faults::shutdown, faults::isolate];
    let (topic, client) = ("orders".to_owned(), |name: &str| Target::Client(name.to_owned()));
    match rng.index(12) {
        0 => faults::admin(Operation::RecreateTopic { topic }),
        1 => faults::admin(Operation::AddPartitions { topic, count: 3 }),
        2 => faults::admin(Operation::DeleteRecords {
            partition: PartitionRef { topic, partition: PartitionIndex::All },
            before: -1,
        }),
        3 => faults::power_loss(Target::Brokers),
        4 | 5 => FaultAction::Site(SiteAction::Partition(["a", "b"].map(str::to_owned))),
        6 | 7 => rng.pick(&on_host)(client(rng.pick(&["p-0", "billing-0"]))),
        _ => rng.pick(&on_host)(client("mirror-0")),
    }
}

/// Returns a fault of the second cluster as text, or nothing.
fn of_target(rng: &mut SimRng) -> String {
    let action = match rng.index(8) {
        0 => faults::power_loss(Target::Brokers),
        1 | 2 => faults::drop_next(crate::language::response(broker::wire::ApiKey::Produce)),
        _ => return String::new(),
    };
    let fault = Fault {
        id: "on-b".to_owned(),
        ..Fault::new(at(15, LENGTH - 10, rng), action, Some(Micros::from_secs(5)))
    };
    format!("{fault}cluster = \"b\"\n\n")
}

/// Returns the loss of a site, failovers, both or nothing.
fn disaster(rng: &mut SimRng) -> Vec<Fault> {
    let mut failover = |to: &str| {
        let clients =
            rng.pick(&[MovedClients::All, MovedClients::All, MovedClients::Producers, MovedClients::Groups]);
        SiteAction::Failover(Failover {
            planned: rng.one_in(3),
            clients,
            timeout: Micros::from_secs(20),
            ..Failover::to(to)
        })
    };
    let (there, back, lose) = (failover("b"), failover("a"), |site: &str| SiteAction::Lose(site.to_owned()));
    let actions = match rng.index(8) {
        0 => vec![],
        1 => vec![lose("b")],
        2 | 3 => vec![there],
        4 | 5 => vec![there, back],
        _ => vec![lose("a"), there],
    };
    let timed = actions.into_iter().zip([(20, 35), (36, LENGTH - 2)]);
    timed.map(|(action, (from, to))| Fault::new(at(from, to, rng), FaultAction::Site(action), None)).collect()
}

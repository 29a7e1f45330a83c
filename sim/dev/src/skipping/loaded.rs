//! Random scenarios with long periods of steady load before, during and after their faults.

use plan::seed::Seed;
use search::random_scenarios::{ALLOWED, SimRng};

/// Generates the scenario file of a seed.
pub fn file(seed: u64) -> String {
    let rng = &mut SimRng::new(Seed(seed), "soak/loaded");
    let header = format!("format = 1\nname = \"soak/loaded-{seed}\"\nseed = \"{seed}\"\nallow = {ALLOWED}\n");
    [header, cluster(rng), producer(rng), reader(rng), script(rng)].join("\n")
}

/// Returns the cluster and its topic. Some return leaderships to their preferred replicas within a steady period.
fn cluster(rng: &mut SimRng) -> String {
    let control_plane =
        rng.pick(&["", "", "mode = \"isolated\"\ncontrollers = 1\n", "coordination = \"zookeeper\"\n"]);
    format!(
        "[cluster]\nbrokers = 3\n{control_plane}\n[broker.config]\noffsets.topic.num.partitions = 1\n\
         leader.imbalance.check.interval.seconds = {}\n\n[[topic]]\nname = \"orders\"\npartitions = {}\n\
         replication_factor = {}\nconfig = {{ min.insync.replicas = {}, unclean.leader.election.enable = {} }}\n",
        rng.pick(&[100, 300]),
        rng.between(1, 4),
        rng.between(2, 3),
        rng.between(1, 2),
        rng.one_in(3),
    )
}

fn producer(rng: &mut SimRng) -> String {
    let kind = rng.pick(&[
        "",
        "config.acks = \"1\"",
        "config.enable.idempotence = false",
        "client = \"librdkafka\"",
        "client = \"librdkafka\"\nconfig.acks = \"1\"",
    ]);
    let keys = rng.pick(&["", "keys = { dist = \"uniform\", n = 50 }"]);
    format!("[[producer]]\ntopic = \"orders\"\nrate = \"{}/s\"\n{keys}\n{kind}\n", rng.between(5, 12))
}

fn reader(rng: &mut SimRng) -> String {
    let kind = rng.pick(&[
        "",
        "config.enable.auto.commit = false",
        "config.auto.commit.interval.ms = 20000",
        "client = \"librdkafka\"",
        "processing_per_record = \"1ms\"",
        "static = true",
    ]);
    format!(
        "[[group]]\nid = \"billing\"\nmembers = {}\ntopics = [\"orders\"]\nconfig.auto.offset.reset = \"earliest\"\n{kind}\n",
        rng.between(1, 2)
    )
}

/// Returns one fault, with a steady period before it, after it, or during it.
fn script(rng: &mut SimRng) -> String {
    let long = rng.between(130_000, 220_000);
    let short = rng.between(15_000, 30_000);
    let (before, during, after) = rng.pick(&[
        (long, short, short),
        (long, short, short),
        (long, short, short),
        (short, long, short),
        (short, short, long),
    ]);
    let action = rng.pick(&[
        "crash = \"leader(orders/0)\"",
        "crash = { target = \"leader(orders/0)\", mode = \"power\" }",
        "crash = { target = \"brokers\", mode = \"power\" }",
        "shutdown = \"leader(orders/0)\"",
        "partition = { isolate = \"leader(orders/0)\" }",
        "pause = \"leader(orders/0)\"",
        "crash = \"coordinator(group:billing)\"",
        "crash = \"members(billing)\"",
        "crash = \"client(billing-0)\"",
    ]);
    format!(
        "[[fault]]\nat = \"{before}ms\"\n{action}\nfor = \"{during}ms\"\n\n[[phase]]\nname = \"run\"\nfor = \"{}ms\"\n",
        before + during + after
    )
}

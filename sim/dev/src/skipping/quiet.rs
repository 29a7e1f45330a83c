//! Random scenarios with long quiet periods, in which segments are deleted or compacted and state expires.

use plan::seed::Seed;
use search::random_scenarios::{ALLOWED, SimRng};

/// Generates the scenario file of a seed.
pub fn file(seed: u64) -> String {
    let rng = &mut SimRng::new(Seed(seed), "soak/quiet");
    let header = format!("format = 1\nname = \"soak/quiet-{seed}\"\nseed = \"{seed}\"\nallow = {ALLOWED}\n");
    // The planted bugs show only after a long time, so they test that skipping hides no violation.
    let bug = rng.pick(&["C06", "C07", "C10", "C11"]);
    let defects = if rng.one_in(4) { format!("defects = [\"{bug}\"]\n") } else { String::new() };
    [header + &defects, cluster(rng), topic(rng), producer(rng), reader(rng), script(rng)].join("\n")
}

fn cluster(rng: &mut SimRng) -> String {
    let control_plane =
        rng.pick(&["", "", "mode = \"isolated\"\ncontrollers = 1\n", "coordination = \"zookeeper\"\n"]);
    format!(
        "[cluster]\nbrokers = 3\n{control_plane}\n[broker.config]\noffsets.topic.num.partitions = 1\n\
         transaction.state.log.num.partitions = 1\nlog.retention.check.interval.ms = {}\noffsets.retention.minutes = {}\n\
         offsets.retention.check.interval.ms = 60000\nproducer.id.expiration.ms = {}\n\
         producer.id.expiration.check.interval.ms = 60000\ntransactional.id.expiration.ms = {}\n\
         transaction.remove.expired.transaction.cleanup.interval.ms = 60000\n",
        rng.pick(&[47_000, 300_000]),
        rng.pick(&[2, 10_080]),
        rng.pick(&[150_000, 86_400_000]),
        rng.pick(&[200_000, 604_800_000]),
    )
}

fn topic(rng: &mut SimRng) -> String {
    let cleanup = rng.pick(&[
        "retention.ms = 604800000",
        "retention.ms = 190000",
        "retention.bytes = 1000",
        "cleanup.policy = \"compact\", delete.retention.ms = 130000",
    ]);
    format!(
        "[[topic]]\nname = \"orders\"\npartitions = {}\nreplication_factor = {}\n\
         config = {{ min.insync.replicas = {}, segment.ms = {}, {cleanup} }}\n",
        rng.between(1, 2),
        rng.between(2, 3),
        rng.between(1, 2),
        rng.pick(&[61_000, 173_000]),
    )
}

fn producer(rng: &mut SimRng) -> String {
    let kind = rng.pick(&[
        "",
        "",
        "config.acks = \"1\"",
        "config.transactional.id = \"writer\"",
        "client = \"librdkafka\"",
    ]);
    let records = rng.pick(&["", "", "records = 3"]);
    let rate = rng.pick(&["0.004/s", "0.03/s", "0.07/s", "0.3/s"]);
    format!(
        "[[producer]]\ntopic = \"orders\"\nrate = \"{rate}\"\nkeys = {{ dist = \"uniform\", n = 4 }}\n{records}\n{kind}\n"
    )
}

fn reader(rng: &mut SimRng) -> String {
    let kind = rng.pick(&[
        "",
        "config.enable.auto.commit = false",
        "config.isolation.level = \"read_committed\"",
        "client = \"librdkafka\"",
        "processing = \"3s\"",
        "static = true",
    ]);
    format!(
        "[[group]]\nid = \"billing\"\nmembers = {}\ntopics = [\"orders\"]\nconfig.auto.offset.reset = \"earliest\"\n{kind}\n",
        rng.between(1, 2)
    )
}

/// Returns one fault, with a quiet period of over ten minutes before it, after it, or during it.
fn script(rng: &mut SimRng) -> String {
    let long = rng.between(620_000, 700_000);
    let short = rng.between(20_000, 60_000);
    let (before, during, after) =
        rng.pick(&[(long, short, short), (long, short, short), (short, long, short), (short, short, long)]);
    let action = rng.pick(&[
        "crash = \"leader(orders/0)\"",
        "crash = \"leader(orders/0)\"",
        "crash = { target = \"leader(orders/0)\", mode = \"power\" }",
        "shutdown = \"leader(orders/0)\"",
        "partition = { isolate = \"leader(orders/0)\" }",
        "crash = \"active_controller\"",
        "crash = \"members(billing)\"",
        "crash = \"client(billing-0)\"",
    ]);
    format!(
        "[[fault]]\nat = \"{before}ms\"\n{action}\nfor = \"{during}ms\"\n\n[[phase]]\nname = \"run\"\nfor = \"{}ms\"\n",
        before + during + after
    )
}

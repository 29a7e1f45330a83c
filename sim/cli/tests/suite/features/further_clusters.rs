//! Limits and the debugging commands, when the failure is not in the first cluster.

use std::fs::File;

use plan::Plan;
use plan::seed::Seed;
use scenarios::Parsed;
use simulator::language::LANGUAGE;

use crate::support::{CommandOutput, assert_has, assert_remedy, command, directory, kafkasim, read};

/// Two clusters with a topic and a producer each. The tables of the second come first.
const CLUSTERS: &str = "format = 1
    name = 'a'
    cluster = [{ name = 'a', brokers = 1 }, { name = 'b', brokers = 2, controllers = 1, mode = 'isolated' }]
    broker.config.offsets.topic = { num.partitions = 1, replication.factor = 1 }
    topic = [{ name = 'pay', cluster = 'b', assignment = [[0, 1]] }, { name = 't', replication_factor = 1 }]
    producer = [{ topic = 'pay', cluster = 'b', rate = '2/s', config.acks = '1' }, { topic = 't', rate = '1/s' }]
    phase = [{ name = 'run', for = '20s' }]
    ";
/// The leader of `pay` acknowledges records that it cannot replicate. The pause is irrelevant.
const LOSS: &str = "fault = [
    { at = '5s', cluster = 'b', partition.isolate = 'broker(0)', partition.from = 'brokers + controllers', for = '14s' },
    { at = '3s', pause = 'broker(0)', for = '1s' },
]";
const OUTAGE: &str = "fault = [{ at = '5s', cluster = 'b', crash = 'broker(0)', for = '12s' }]\n";

/// Runs a command on the two clusters with these keys, and returns its output with single spaces.
fn output(keys: &str, command: &str) -> String {
    let files = directory(&[("a.toml", &[CLUSTERS, keys].concat())]);
    let ended = kafkasim(files.path(), &command.split(' ').collect::<Vec<_>>());
    assert!(matches!(ended.code, Some(0 | 1)), "{ended:?}");
    ended.out.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Like [`output`], but returns a file that the command writes.
fn written(keys: &str, command: &str, file: &str) -> String {
    let files = directory(&[("a.toml", &[CLUSTERS, keys].concat())]);
    kafkasim(files.path(), &command.split(' ').collect::<Vec<_>>());
    read(files.path(), file)
}

#[test]
fn a_config_of_a_cluster_without_an_effect_is_reported() {
    let out = output("", "run a.toml --set cluster.b.config.min.insync.replicas=2");
    assert_has(&out, &["in the brokers' static config has no effect"]);
}

#[test]
fn shrink_pins_random_faults_in_their_cluster() {
    let chaos = "chaos.crash = { targets = ['random(brokers)'], mean_every = '3s', down = '12s' }
        swarm.max_down = 1
        expect.max_unavailable = '6s'";
    let file = written(chaos, "shrink a.toml --out out", "out/a.toml");
    assert!(!file.contains("[chaos") && !file.contains("topic = \"t\""), "{file}");
    assert_has(file.split("[[fault]]").nth(1).unwrap(), &["crash", "cluster = \"b\""]);
}

#[test]
fn replay_shows_every_cluster() {
    assert_has(
        &output(OUTAGE, "replay a.toml --at 8s"),
        &["cluster a at ", "broker-0 running", "broker-0.b down"],
    );
    assert_has(
        &written(OUTAGE, "replay a.toml --perfetto out", "out"),
        &["t/0 high watermark", "pay/0 high watermark"],
    );
}

#[test]
fn a_step_goes_to_the_nearest_event_of_any_cluster() {
    let files = directory(&[("a.toml", &[CLUSTERS, OUTAGE].concat()), ("keys", "\n\nb\n")]);
    let mut replay = command(files.path(), &["replay", "a.toml", "--at", "4.999s", "--step"]);
    let ended =
        CommandOutput::from(replay.stdin(File::open(files.path().join("keys")).unwrap()).output().unwrap());
    let states: Vec<_> = ended
        .out
        .lines()
        .filter_map(|line| line.strip_prefix("  broker-0.b")?.split_whitespace().next())
        .collect();
    // Before the fault, at the fault, at the crash, and at the fault again.
    assert_eq!(states, ["running", "running", "down", "running"]);
}

#[test]
fn a_sweep_counts_the_machines_of_every_cluster() {
    let csv = written("", "sweep a.toml --set cluster.b.brokers=3 --seeds 1..1 --out out", "out/a/sweep.csv");
    let (header, row) = csv.trim().split_once('\n').unwrap();
    let machines = header.split(',').zip(row.split(',')).find(|(name, _)| name.starts_with("machines"));
    assert_eq!(machines.unwrap().1, "5");
}

#[test]
fn an_override_of_an_ambiguous_name_applies_to_the_first_cluster() {
    let parsed = LANGUAGE.parse("a.toml", &CLUSTERS.replace("'pay'", "'t'")).unwrap();
    let plan =
        Plan::build(&parsed.apply_set("topic.t.config.flush.messages", "1").unwrap(), Seed(1)).unwrap();
    let is_set: Vec<bool> =
        plan.clusters().map(|cluster| cluster.topics[0].config.contains_key("flush.messages")).collect();
    assert_eq!(is_set, [true, false]);
}

#[test]
fn shrink_counts_all_losses_with_the_same_reason() {
    let deletions = "fault = [
        { at = '8s', cluster = 'b', admin.delete_records = { partition = 'pay/0', before = 3 } },
        { at = '9s', cluster = 'b', admin.delete_records = { partition = 'pay/0', before = 7 } },
    ]";
    assert_has(&output(deletions, "shrink a.toml --runs 1"), &["HARM: 7 records lost in pay/0"]);
}

fn plan_of(text: &str) -> (Parsed, Plan) {
    let parsed = LANGUAGE.parse("a.toml", text).unwrap();
    let plan = Plan::from_scenario(&parsed.scenario, "", Seed(1)).unwrap();
    (parsed, plan)
}

#[test]
fn the_order_of_the_clusters_does_not_change_the_plan() {
    let [plan, swapped] = [["a", "b"], ["b", "a"]].map(|[first, second]| {
        plan_of(&format!(
            "format = 1
            name = 'a'
            cluster = [{{ name = '{first}' }}, {{ name = '{second}' }}]
            mirror = [{{ from = 'b', to = 'a' }}]
            topic = [{{ name = 't', cluster = 'b' }}]
            producer = [{{ topic = 't', cluster = 'b' }}]
            fault = [{{ at = '9s', failover.to = 'a' }}]"
        ))
        .1
    });
    assert_eq!(plan.digest(), swapped.digest());
}

/// The table of `t` has no `cluster` in one file, and that of `pay` in the other, so each cluster is the first once.
#[test]
fn the_order_of_the_clusters_changes_no_verdict_or_advice() {
    const A: &str = "{ name = 'a', brokers = 1 }";
    let text = [CLUSTERS, LOSS].concat();
    let swapped = text
        .replace(&format!("{A}, "), "")
        .replace("'isolated' }", &format!("'isolated' }}, {A}"))
        .replace(" cluster = 'b',", "")
        .replace("'t',", "'t', cluster = 'a',")
        .replace("'3s',", "'3s', cluster = 'a',");
    let [result, of_swapped] = [(text, "a"), (swapped, "b")].map(|(text, first)| {
        let (parsed, _) = plan_of(&text);
        assert_eq!(parsed.scenario.cluster.name.as_deref(), Some(first));
        let report = assert_remedy(&text, "acks=all");
        (report.verdict, report.exit_code, report.changes[0].description.clone())
    });
    assert_eq!(result, of_swapped);
}

//! `kafkasim promises` for racks, timeouts and retention, and its agreement with runs.

use kafkasim::language::LANGUAGE;
use kafkasim::plan::Plan;
use kafkasim::promises::injected_failures;
use kafkasim::run::{RunOptions, RunOutcome, RunSetup, simulate};
use kafkasim::seed::Seed;
use kafkasim::soak::Problem;
use reports::model::FailureMode::{self, *};
use reports::model::{Anomaly, Certificate, FaultTypeResult, Guarantee};
use scenarios::Overrides;

use crate::support::{assert_has, directory, kafkasim, read, root};

/// The failure mode that covers each fault type of `certify`.
const FAULT_TYPES: [(&str, FailureMode); 9] = [
    ("any 1 crash", BrokerCrash),
    ("any 1 power loss", BrokerPowerLoss),
    ("loss of any 1 broker's disk", DiskLoss),
    ("any 1 machine isolated", NodeOutage),
    ("power loss of all machines", ClusterPowerLoss),
    ("any 1 Produce response lost", ProducerRetry),
    ("any 1 rack isolated", RackOutage),
    ("power loss of any 1 rack", RackLoss),
    ("loss of any 1 rack's disks", RackLoss),
];

/// The duration of each fault, in seconds. A failover and a connection timeout take less, so writes stop for
/// this long only if they wait for the fault to end.
const OUTAGE_SECS: u64 = 30;

/// The `[cluster]` tables of the generated configurations.
const CLUSTERS: [&str; 5] = [
    "brokers = 3, racks = { a = [0], b = [1], c = [2] }",
    "brokers = 3, racks = { a = [0, 1], b = [2] }",
    "brokers = 4, mode = 'isolated', racks = { a = [0, 1], b = [2, 3] }, controller_racks = { a = [0], b = [1], c = [2] }",
    "brokers = 4, mode = 'isolated', racks = { a = [0, 1], b = [2], c = [3] }, controller_racks = { a = [0, 1], b = [2] }",
    "brokers = 4, mode = 'isolated', racks = { a = [0, 1, 2], b = [3] }",
];

/// The distance between sampled configurations. It has no common factor with any radix, so every setting varies.
const STEP: usize = 1_237;

/// Returns a scenario whose settings are the digits of `number` in mixed radix. Number 0 is the safest.
fn configuration(mut number: usize) -> String {
    let mut pick = |values: &[&'static str]| {
        let value = values[number % values.len()];
        number /= values.len();
        value
    };
    let (cluster, min_isr, replicas) = (pick(&CLUSTERS), pick(&["2", "1", "3"]), pick(&["3", "3", "2", "1"]));
    let (acks, elr) = (pick(&["all", "all", "1"]), pick(&["1", "1", "0"]));
    let (unclean, flush) = (pick(&["false", "true"]), pick(&["1000000", "1"]));
    let group = pick(&["", "{ id = 'g', topics = ['t'], config = { auto.commit.interval.ms = 500 } }"]);
    format!(
        "format = 1
         name = 'generated'
         cluster = {{ {cluster}, machine = 'instant', features = {{ eligible.leader.replicas.version = {elr} }} }}
         group = [{group}]
         [controller.config]
         broker.session.timeout.ms = 900
         min.insync.replicas = {min_isr}
         [broker.config]
         broker.heartbeat.interval.ms = 300
         request.timeout.ms = 2000
         offsets.topic.num.partitions = 1
         [[topic]]
         name = 't'
         replication_factor = {replicas}
         config = {{ unclean.leader.election.enable = {unclean}, flush.messages = {flush} }}
         [[producer]]
         topic = 't'
         rate = '2/s'
         [producer.config]
         acks = '{acks}'
         request.timeout.ms = 1000"
    )
}

fn promises(text: &str) -> Vec<Guarantee> {
    promises_with(text, Vec::new())
}

fn promises_with(text: &str, set: Vec<(String, String)>) -> Vec<Guarantee> {
    let overrides = Overrides { set, ..Overrides::default() };
    let parsed = LANGUAGE.parse_with("a.toml", text, &overrides).unwrap_or_else(|report| panic!("{report}"));
    kafkasim::promises::promises(&Plan::build(&parsed, Seed(1)).unwrap())
}

fn is_broken(mode: FailureMode, result: &FaultTypeResult, survives_retries: bool) -> bool {
    let is_covered = |anomaly: &Anomaly| match anomaly {
        Anomaly::Duplicated | Anomaly::Reordered => survives_retries,
        other => *other == Anomaly::Lost,
    };
    let has_stopped = result.write_unavailable_us >= (OUTAGE_SECS - 1) * 1_000_000;
    result.anomalies.keys().any(is_covered)
        || result.internal_records_lost > 0
        || matches!(mode, NodeOutage | RackOutage) && has_stopped
}

/// Certifies a configuration, and asserts that no promise is broken. Returns the failure modes that did harm.
fn compare(number: usize, options: &[&str]) -> Vec<FailureMode> {
    let (text, outage) = (configuration(number), format!("{OUTAGE_SECS}s"));
    let (dir, promises) = (directory(&[("a.toml", &text)]), promises(&text));
    let survives = |mode| promises.iter().all(|promise| promise.failure_mode != mode || promise.holds);
    let command = ["certify", "a.toml", "--format", "json", "--outage", &outage];
    let ended = kafkasim(dir.path(), &[&command, options].concat());
    let certificate: Certificate = reports::json::read(&ended.out).unwrap_or_else(|_| panic!("{ended:?}"));
    let mut harmful = Vec::new();
    for result in &certificate.results {
        let Some((_, mode)) = FAULT_TYPES.into_iter().find(|(name, _)| *name == result.fault_type) else {
            continue;
        };
        assert!(result.runs > 0 && result.violation.is_none(), "configuration {number}: {result:#?}");
        if is_broken(mode, result, survives(ProducerRetry)) {
            assert!(!survives(mode), "expected to survive {mode}, got {result:#?} for\n{text}");
            harmful.push(mode);
        }
    }
    harmful
}

#[test]
fn certify_finds_the_rack_outages_that_promises_predicts() {
    let options = ["--only", "rack isolated", "--window", "1ms"];
    assert_eq!(compare(0, &options), []);
    assert_eq!(compare(1, &options), [RackOutage]);
}

#[test]
#[ignore = "a campaign"]
fn certify_breaks_no_promise_of_generated_configurations() {
    for number in 0..12 {
        compare(number * STEP, &["--time", "8s", "-j", "1"]);
    }
}

#[test]
#[ignore = "a campaign"]
fn certify_finds_the_loss_that_promises_predicts_for_a_cluster_power_loss() {
    assert_eq!(compare(0, &["--only", "power loss of all machines", "--window", "3s"]), [ClusterPowerLoss]);
}

#[test]
fn rack_guarantees_cover_topics_internal_topics_and_the_quorum() {
    let at_risk = |number| -> Vec<String> {
        let text = configuration(number).replace("group = []", "group = [{ id = 'g', topics = ['t'] }]");
        let all = promises(&text)
            .into_iter()
            .filter(|promise| matches!(promise.failure_mode, RackOutage | RackLoss));
        all.filter(|promise| !promise.holds)
            .map(|promise| format!("{} {:?}", promise.subject, promise.failure_mode))
            .collect()
    };
    let replicas = ["t RackOutage", "t RackLoss", "group g RackOutage", "group g RackLoss"];
    let quorum = ["cluster RackOutage", "cluster RackLoss"];
    assert_eq!(at_risk(0), [""; 0]);
    assert_eq!(at_risk(2), replicas);
    assert_eq!(at_risk(3), quorum);
    assert_eq!(at_risk(4), [&replicas[..], &quorum].concat());
    assert_eq!(at_risk(12), ["t RackOutage", "group g RackOutage"], "min.insync.replicas=3 in two sites");
}

/// Returns the overrides that apply a printed remedy. `path` gives the scenario's key for a setting.
fn overrides(risk: &Guarantee, path: impl Fn(&str) -> String) -> Vec<(String, String)> {
    let remedy = risk.remedy.as_ref().expect("expected a risk with a remedy");
    // A leading digit makes a number larger.
    let remedy = remedy.replace(" of at least ", "=").replace(" above ", "=1");
    let settings = remedy.split(' ').filter_map(|word| word.split_once('='));
    settings.map(|(name, value)| (path(name), value.to_owned())).collect()
}

#[track_caller]
fn assert_removes(risk: &Guarantee, text: &str, set: Vec<(String, String)>) {
    let mut after = promises_with(text, set);
    after.retain(|promise| {
        risk.subject.starts_with(&promise.subject) && promise.failure_mode == risk.failure_mode
    });
    assert!(after[0].holds, "expected the remedy to remove {risk:#?}, got {after:#?} for\n{text}");
}

#[test]
fn each_remedy_for_a_generated_configuration_removes_its_risk() {
    let producers = [
        "'all'",
        "'0'",
        "'0'\nenable.idempotence = false",
        "'1'\nenable.idempotence = false\nmax.in.flight.requests.per.connection = 9",
    ];
    for n in 0..30 {
        let text = configuration(n * STEP).replace("'all'", producers[n / 7 % 4]);
        for risk in promises(&text).iter().filter(|promise| !promise.holds) {
            let set = overrides(risk, |name| match name {
                "replication.factor" => "topic.t.replication_factor".to_owned(),
                "flush.messages" if risk.subject != "t" => {
                    "broker.config.log.flush.interval.messages".to_owned()
                }
                "flush.messages" | "unclean.leader.election.enable" => format!("topic.t.config.{name}"),
                "offsets.topic.replication.factor" => format!("broker.config.{name}"),
                "min.insync.replicas" => format!("controller.config.{name}"),
                "eligible.leader.replicas.version" => format!("cluster.features.{name}"),
                "auto.offset.reset" => format!("group.g.config.{name}"),
                _ => format!("producer.0.config.{name}"),
            });
            let needs_racks = risk.remedy.as_ref().is_some_and(|remedy| remedy.contains("3 racks"));
            let cluster = CLUSTERS[n * STEP % CLUSTERS.len()];
            assert_removes(
                risk,
                &text.replace(cluster, if needs_racks { CLUSTERS[0] } else { cluster }),
                set,
            );
        }
    }
}

#[test]
#[ignore = "five long runs"]
fn each_remedy_for_a_shipped_scenario_removes_its_risk() {
    for (name, mode, table, must_pass) in [
        ("deployments/throttle-left-behind", BrokerCrash, "fault.throttle.alter.config", true),
        ("deployments/probe-kills-recovering-broker", BrokerCrash, "restart_policy.0", true),
        ("deployments/checkpointed-transaction-times-out", NodeOutage, "producer.0.config", true),
        ("deployments/poison-pill", Rebalance, "group.0", false),
        ("recipes/P10-application-resends", ProducerRetry, "producer.0.config", true),
        ("recipes/P11-work-in-background", Rebalance, "group.0.config", true),
        ("recipes/P13-offsets-retention", Rebalance, "broker.config", false),
        ("recipes/P17-missed-tombstones", LongOutage, "topic.0.config", false),
        ("recipes/P22-batch-above-segment", ProducerRetry, "topic.0.config", false),
        ("recipes/P30-backfill", ClockSkew, "topic.0.config", false),
        ("recipes/P37-clock-set-back", ClockSkew, "topic.0.config", false),
    ] {
        let text = read(&root(), &format!("scenarios/{name}.toml"));
        let risk = promises(&text)
            .into_iter()
            .find(|promise| promise.failure_mode == mode && !promise.holds)
            .expect(name);
        let set = overrides(&risk, |name| {
            format!("{}.{name}", if name == "auto.offset.reset" { "group.0.config" } else { table })
        });
        let options = Vec::from_iter(set.iter().map(|(path, value)| format!("--set={path}={value}")));
        assert_removes(&risk, &text, set);
        if must_pass {
            let command =
                ["run", name, "--set=expect={}"].into_iter().chain(options.iter().map(String::as_str));
            let ended = kafkasim(directory(&[]).path(), &Vec::from_iter(command));
            assert_eq!(ended.code, Some(0), "{name}: {ended:?}");
        }
    }
}

/// Returns a scenario with a topic of three replicas and a producer, which have these further keys.
fn small(topic: &str, producer: &str) -> String {
    format!(
        "format = 1\nname = 'a'\n[[topic]]\nname = 't'\nreplication_factor = 3\n{topic}\n\
         [[producer]]\ntopic = 't'\nrate = '2/s'\n{producer}\n"
    )
}

fn printed(text: &str) -> String {
    let ended = kafkasim(directory(&[("a.toml", text)]).path(), &["promises", "a.toml"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    Vec::from_iter(ended.out.split_whitespace()).join(" ")
}

#[test]
fn risks_and_guarantees_state_their_conditions() {
    for (topic, producer, expected) in [
        ("", "", "a disk loss while only one replica is in sync (min.insync.replicas=1)"),
        (
            "",
            "config.acks = 1",
            "a disk loss (acks=1 and min.insync.replicas=1) records may be lost prevented",
        ),
        ("", "", "multiple broker crashes unless writes stop for delivery.timeout.ms=120000"),
        ("", "config.enable.idempotence = false", "a node outage except for the risks of a producer retry"),
        ("", "flush_on_exit = false\nconfig.transactional.id = 'x'", "aborted when the producer exits"),
        ("config.retention.ms = 20000", "", "outage if the lag exceeds the retention (retention.ms=20000)"),
        (
            "config.retention.bytes = 9000",
            "",
            "outage if the lag exceeds the retention (retention.bytes=9000)",
        ),
    ] {
        assert_has(&printed(&small(topic, producer)), &[expected]);
    }
}

#[test]
fn a_timeout_below_a_failover_is_a_risk_until_its_remedy_is_applied() {
    for (producer, reason) in [
        ("client = 'librdkafka'\nconfig.transactional.id = 'x'", "transaction.timeout.ms=60000"),
        (
            "config = { transactional.id = 'x', transaction.timeout.ms = 20000 }",
            "transaction.timeout.ms=20000",
        ),
        ("client = 'librdkafka'\nconfig.message.timeout.ms = 5000", "message.timeout.ms=5000"),
        ("config.delivery.timeout.ms = 31000", "delivery.timeout.ms=31000"),
        ("config.retries = 0", "retries=0"),
    ] {
        let text = small("", producer);
        let risk = promises(&text).into_iter().find(|risk| risk.failure_mode == NodeOutage).unwrap();
        assert_has(risk.reason.as_deref().unwrap_or_default(), &[reason]);
        assert_removes(&risk, &text, overrides(&risk, |name| format!("producer.0.config.{name}")));
    }
}

const MIRROR: &str = "[[cluster]]\nname = 'a'\n[[cluster]]\nname = 'b'\n[[mirror]]\nfrom = 'a'\nto = 'b'\n";

#[test]
fn remedies_for_a_flow_have_the_keys_of_mm2_properties() {
    let text = small(
        "config.max.message.bytes = 9000000",
        "value_bytes = 2000000\nconfig.max.request.size = 9000000",
    );
    let keys = ["a->b.producer.override.max.request.size=4000000", "b.exactly.once.source.support=enabled"];
    assert_has(&printed(&(text + MIRROR)), &keys);
}

fn run_with_faults(text: &str, actions: &[&str]) -> RunOutcome {
    let mut text = format!("{text}[[phase]]\nname = 'run'\nfor = '18s'\n");
    for action in actions {
        text += &format!("[[fault]]\nat = '5s'\nfor = '12s'\n{action}\n");
    }
    let parsed = LANGUAGE.parse("a.toml", &text).unwrap_or_else(|report| panic!("{report}"));
    simulate(&Plan::build(&parsed, Seed(1)).unwrap(), &RunSetup::kafka(), RunOptions::default())
}

#[test]
fn a_fault_counts_as_the_failures_that_it_can_bring_about() {
    let of_broker = [BrokerCrash, NodeOutage, ProducerRetry, Rebalance, LongOutage];
    let group = "[broker.config]\noffsets.topic.num.partitions = 1\n[[group]]\nid = 'g'\ntopics = ['t']";
    for (tables, actions, expected) in [
        ("", &[][..], &[][..]),
        ("", &["pause = 'leader(t/0)'"], &of_broker),
        (group, &["shutdown = 'members(g)'"], &[Rebalance, LongOutage]),
        (MIRROR, &["cluster = 'b'\npause = 'broker(0)'"], &of_broker),
        (MIRROR, &["crash = 'client(mirror-0)'"], &[MirrorRestart, LongOutage]),
    ] {
        let modes = injected_failures(&run_with_faults(&small("", tables), actions));
        assert_eq!(Vec::from_iter(modes), expected, "{actions:?}");
    }
}

#[test]
fn a_wrong_guarantee_is_caught_by_a_single_fault() {
    let safe = small("config.min.insync.replicas = 2", "");
    let text = small("", "").replace("replication_factor = 3", "replication_factor = 1");
    let (right, wrong) = (promises(&text), promises(&safe));
    let disk_loss = "crash = { target = 'leader(t/0)', mode = 'wipe' }";
    let outcome = run_with_faults(&text, &[disk_loss]);
    assert_eq!(Problem::of_guarantees(&outcome, &right), None);
    let problem = Problem::of_guarantees(&outcome, &wrong).expect("the only replica is lost");
    assert_has(&problem.summary, &["t is said to survive a disk loss", "committed-suffix-lost"]);

    let outcome = run_with_faults(&text, &[disk_loss, "pause = 'client(p-0)'"]);
    assert!(!outcome.losses().is_empty());
    assert_eq!(Problem::of_guarantees(&outcome, &wrong), None);
}

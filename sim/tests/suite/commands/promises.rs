//! `kafkasim promises` for racks, and its agreement with `kafkasim certify`.

use kafkasim::language::LANGUAGE;
use kafkasim::plan::Plan;
use kafkasim::seed::Seed;
use reports::model::FailureMode::{self, *};
use reports::model::{Anomaly, Certificate, FaultTypeResult, Guarantee};
use scenarios::load::Overrides;

use crate::support::{directory, kafkasim, read, root};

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
    let survives = |mode| promises.iter().all(|one| one.failure_mode != mode || one.holds);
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
        let all = promises(&text).into_iter().filter(|one| matches!(one.failure_mode, RackOutage | RackLoss));
        all.filter(|one| !one.holds).map(|one| format!("{} {:?}", one.subject, one.failure_mode)).collect()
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
    after.retain(|one| risk.subject.starts_with(&one.subject) && one.failure_mode == risk.failure_mode);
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
        for risk in promises(&text).iter().filter(|one| !one.holds) {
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
        let risk =
            promises(&text).into_iter().find(|one| one.failure_mode == mode && !one.holds).expect(name);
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

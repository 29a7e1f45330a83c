//! The root causes and remedies that a run prints.

use kafkasim::diagnosis::{Change, Remedy};
use kafkasim::language::LANGUAGE;
use kafkasim::plan::Plan;
use kafkasim::remedies;
use kafkasim::run::{Outcome, RunOptions, RunSetup, simulate};
use kafkasim::seed::Seed;
use kafkasim::soak::Kind;
use reports::model::OutageCause;
use reports::model::OutageCause::*;
use scenarios::Parsed;

use crate::support::{directory, group, kafkasim, read, root, saved_trial, scenario};

fn run(parsed: &Parsed) -> Outcome {
    simulate(&Plan::build(parsed, Seed(1)).unwrap(), &RunSetup::kafka(), RunOptions::default())
}

fn shipped(name: &str) -> Parsed {
    LANGUAGE.load(&root().join(format!("scenarios/{name}.toml"))).unwrap_or_else(|error| panic!("{error}"))
}

/// Asserts that a scenario has an anomaly with this root cause and remedy, and that all its remedies work.
fn assert_remedy(parsed: &Parsed, outage: Option<OutageCause>, remedy: Option<&str>) {
    let outcome = run(parsed);
    let losses = outcome.losses();
    let mut found =
        losses.iter().map(|(_, loss)| (loss.cause.outage(), outcome.diagnosis.remedy(loss).prevented_by()));
    let expected = (outage, remedy.map(str::to_owned));
    assert!(found.any(|one| one == expected), "expected {expected:?}, got {losses:#?}");
    let tests = remedies::test_all(parsed, &outcome);
    assert!(
        tests.is_empty() == remedy.is_none() && tests.iter().all(|test| test.failure.is_none()),
        "{tests:#?}"
    );
}

#[test]
fn full_disks_need_retention_on_the_topic_that_fills_them() {
    let remedy = "retention.bytes=1048576 and segment.bytes=1048576 on clicks with log.retention.check.interval.ms=5000";
    assert_remedy(&shipped("deployments/one-topic-fills-every-disk"), Some(DiskFull), Some(remedy));
}

#[test]
fn a_rolling_restart_needs_a_third_replica() {
    let parsed = shipped("deployments/patching-with-two-replicas");
    assert_remedy(&parsed, Some(BelowMinIsr), Some("replication.factor=3"));
}

#[test]
fn removed_brokers_need_a_reassignment() {
    let remedy = "reassigning all replicas away from broker-3, broker-4, broker-5 first";
    assert_remedy(
        &shipped("deployments/scale-down-without-reassignment"),
        Some(NoEligibleReplica),
        Some(remedy),
    );
}

#[test]
fn the_loss_of_a_site_needs_an_in_sync_replica_in_the_other() {
    assert_remedy(&shipped("deployments/stretch-two-and-a-half"), None, Some("min.insync.replicas=3"));
}

/// Returns a scenario with one partition on these brokers, and one fault that lasts 12 seconds.
fn with_fault(replicas: &str, fault: &str) -> String {
    format!(
        "format = 1
         name = 'a'
         topic = [{{ name = 't', assignment = [{replicas}] }}]
         producer = [{{ topic = 't', rate = '2/s', config = {{ request.timeout.ms = 1000, delivery.timeout.ms = 5000 }} }}]
         phase = [{{ name = 'run', for = '20s' }}]
         fault = [{{ at = '6s', for = '12s', {fault} }}]"
    )
}

#[test]
fn the_remedy_for_expired_sends_fits_the_root_cause() {
    let timeout = Some("delivery.timeout.ms=120000");
    for (replicas, fault, cause, remedy) in [
        ("[0, 1, 2]", "pause = 'broker(0) + broker(1)'", NoQuorum, None),
        (
            "[0]",
            "pause = 'broker(0)'",
            NoEligibleReplica,
            Some("replication.factor=3 with delivery.timeout.ms=120000"),
        ),
        ("[0, 1, 2]", "partition = { isolate = 'clients' }", ProducerIsolated, timeout),
        ("[0, 1, 2]", "pause = 'broker(1)'", FollowerUnreachable, timeout),
    ] {
        assert_remedy(&LANGUAGE.parse("a.toml", &with_fault(replicas, fault)).unwrap(), Some(cause), remedy);
    }
}

#[test]
fn no_timeout_is_advised_for_a_partition_that_the_recreated_topic_lacks() {
    for (kind, seed) in [(Kind::Safe, 502_268), (Kind::Any, 710_437)] {
        let trial = saved_trial(kind, seed);
        assert!(trial.permitted.iter().any(|one| one.contains("delivery.timeout.ms")), "{trial:?}");
        assert_eq!(trial.problem, None);
    }
}

#[test]
fn more_replicas_of_one_internal_topic_are_not_claimed_to_save_offsets_lost_with_both() {
    let trial = saved_trial(Kind::Any, 721);
    assert!(trial.permitted.iter().any(|one| one.contains("also affected transactions")), "{trial:?}");
    assert_eq!(trial.problem, None);
}

#[test]
fn more_replicas_of_the_input_are_not_advised_if_the_output_is_unavailable() {
    let trial = saved_trial(Kind::Deployments, 10_721);
    assert!(trial.permitted.iter().any(|one| one.starts_with("unread: no write is")), "{trial:?}");
    assert_eq!(trial.problem, None);
}

#[test]
fn more_replicas_can_be_applied_to_a_topic_that_an_application_creates() {
    let trial = saved_trial(Kind::Any, 507_221);
    assert!(trial.permitted.iter().any(|one| one.contains("lost its disk")), "{trial:?}");
    assert_eq!(trial.problem, None);
}

#[test]
fn an_outage_without_failed_sends_has_its_root_cause_in_every_format() {
    let dir = directory(&[("a.toml", &with_fault("[0]", "pause = 'broker(0)'").replace("5000", "60000"))]);
    let ended = kafkasim(dir.path(), &["run", "a.toml", "--html", "a.html"]);
    let sentence = "no replica eligible to lead; replication.factor=3 prevents it, but writes still pause";
    assert!(Vec::from_iter(ended.out.split_whitespace()).join(" ").contains(sentence), "{ended:?}");
    assert!(read(dir.path(), "a.html").contains(sentence));
    assert!(read(dir.path(), "kafkasim-out/a/seed-1/report.json").contains("\"no-eligible-replica\""));
}

#[test]
fn a_wrong_remedy_fails_its_test() {
    let parsed = LANGUAGE.parse("a.toml", &with_fault("[0]", "partition = { isolate = 'clients' }")).unwrap();
    let mut outcome = run(&parsed);
    for (_, remedy) in &mut outcome.diagnosis.remedies {
        let changes = vec![Change::Clients("delivery.timeout.ms", "6000".to_owned())];
        *remedy = Remedy::Changes { changes, trade_off: None };
    }
    let failure = remedies::test_all(&parsed, &outcome).remove(0).failure.unwrap_or_default();
    assert!(failure.starts_with("expected no failed records in t") && failure.contains("=6000"), "{failure}");
}

/// Shipped scenarios have causes that random plans do not reach.
#[test]
#[ignore = "a campaign"]
fn the_remedies_of_shipped_scenarios_work() {
    let mut failures = Vec::new();
    for folder in ["recipes", "deployments"] {
        for file in scenarios::shipped::files(&root().join("scenarios").join(folder)).unwrap() {
            let parsed = shipped(&format!("{folder}/{}", file.name));
            let outcome = run(&parsed);
            let tests = remedies::test_all(&parsed, &outcome)
                .into_iter()
                .chain(remedies::test_suggestions(&parsed, &outcome));
            failures
                .extend(tests.filter(|test| test.failure.is_some()).map(|test| (file.name.clone(), test)));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn the_remedy_for_each_config_that_blocks_a_group_works() {
    let reader = |keys| scenario("", &group(keys));
    let transform = |keys: &str| {
        let table = "[[transform]]\nname = 'c'\nmembers = 1\nfrom = 't'\nto = 'u'\nconfig.auto.offset.reset = 'earliest'";
        scenario("", &format!("{table}\n{keys}")).replace("{ name = 't' }", "{ name = 't' }, { name = 'u' }")
    };
    for (text, remedy) in [
        (reader("").replace("earliest", "none"), "auto.offset.reset=earliest"),
        (
            reader("").replace("topic.replication.factor = 1", "topic.replication.factor = 3"),
            "offsets.topic.replication.factor=1",
        ),
        (reader("config.session.timeout.ms = 5000"), "session.timeout.ms=6000"),
        (reader("processing = '8s'\nconfig.max.poll.interval.ms = 6000"), "max.poll.interval.ms=16000"),
        (
            reader("config.fetch.max.wait.ms = 40000\nconfig.fetch.min.bytes = 900000"),
            "fetch.max.wait.ms=7500",
        ),
        (reader("config.request.timeout.ms = 100\n[network]\nlatency = '60ms'"), "request.timeout.ms=1240"),
        (transform("config.transaction.timeout.ms = 3600000"), "transaction.timeout.ms=900000"),
        (
            transform("processing = '20s'\nconfig.transaction.timeout.ms = 5000"),
            "transaction.timeout.ms=40000",
        ),
    ] {
        assert_remedy(&LANGUAGE.parse("a.toml", &text).unwrap(), None, Some(remedy));
    }
}

#[test]
fn a_restart_after_a_scale_down_needs_a_reassignment_and_no_fourth_replica() {
    let text = with_fault("[0, 1, 3]", "shutdown = 'broker(0)' }, { at = '4s', shutdown = 'broker(3)'")
        .replace("name = 't',", "name = 't', config.min.insync.replicas = 2,")
        + "\ncluster.brokers = 4";
    let remedy = "reassigning all replicas away from broker-3 first";
    assert_remedy(&LANGUAGE.parse("a.toml", &text).unwrap(), Some(BelowMinIsr), Some(remedy));
}

#[test]
fn a_remedy_fails_its_test_if_the_rerun_has_a_violation() {
    let text = with_fault("[0]", "partition = { isolate = 'clients' }");
    let outcome = run(&LANGUAGE.parse("a.toml", &text).unwrap());
    let strict = LANGUAGE.parse("a.toml", &format!("{text}\n[expect]\nmax_unavailable = '1s'")).unwrap();
    let failure = remedies::test_all(&strict, &outcome).remove(0).failure.unwrap_or_default();
    assert!(failure.starts_with("expected a run that settles, got violation"), "{failure}");
}

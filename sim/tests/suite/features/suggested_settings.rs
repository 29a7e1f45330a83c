//! The settings after "try": when a run gives them, and that they pass the test which soak applies.

use kafkasim::diagnosis::{Change, Suggestion};
use kafkasim::language::LANGUAGE;
use kafkasim::plan::Plan;
use kafkasim::remedies::{self, RemedyTest};
use kafkasim::run::{Outcome, RunOptions, RunSetup, simulate};
use kafkasim::seed::Seed;
use scenarios::Parsed;

use crate::support::{assert_has, fault, group, run, scenario, with_broker};

fn simulated(text: &str) -> (Parsed, Outcome) {
    let parsed = LANGUAGE.parse("a.toml", text).unwrap_or_else(|error| panic!("{error}"));
    let outcome =
        simulate(&Plan::build(&parsed, Seed(1)).unwrap(), &RunSetup::kafka(), RunOptions::default());
    (parsed, outcome)
}

/// Asserts that a scenario suggests these settings and no others, and that they help.
#[track_caller]
pub fn assert_suggests(text: &str, settings: &[&str]) {
    let (parsed, outcome) = simulated(text);
    let expected = settings.iter().map(|one| RemedyTest { remedy: one.to_string(), failure: None });
    assert_eq!(remedies::test_suggestions(&parsed, &outcome), Vec::from_iter(expected));
}

/// Asserts that a scenario has this remedy and no other, and that it works.
#[track_caller]
fn assert_prevented_by(text: &str, remedy: &str) {
    let (parsed, outcome) = simulated(text);
    assert_eq!(
        remedies::test_all(&parsed, &outcome),
        [RemedyTest { remedy: remedy.to_owned(), failure: None }]
    );
}

fn crashed_member(keys: &str) -> String {
    scenario("", &(fault("crash = 'members(g)'\nfor = '1s'") + &group(keys)))
}

fn stream(keys: &str, action: &str) -> String {
    let table = "[[stream]]
        name = 's'
        instances = 2
        sql = \"\"\"CREATE STREAM t (id VARCHAR KEY, a BIGINT) WITH (kafka_topic='t', value_format='json');
                 CREATE TABLE o AS SELECT id, SUM(a) AS n FROM t GROUP BY id EMIT CHANGES;\"\"\"";
    let producer = "keys = { dist = 'uniform', n = 20 }\nvalues.a.uniform = [1, 9]";
    scenario(producer, &format!("{}{table}\n{keys}", fault(&format!("{action}\nfor = 'forever'"))))
        .replace("name = 't'", "name = 't', partitions = 2")
}

#[test]
fn a_false_suggestion_fails_its_test() {
    let (parsed, mut outcome) = simulated(&crashed_member(""));
    // An unrelated setting, a value that hardly differs, and one with which the member cannot join.
    for (name, ms, failure) in [
        ("metadata.max.age.ms", 5_000, "expected the longest wait (OwnerDown) of group g to fall from"),
        ("session.timeout.ms", 44_000, "expected the longest wait (OwnerDown) of group g to fall from"),
        ("session.timeout.ms", 4_000, "expected a run without"),
    ] {
        let symptoms = outcome.diagnosis.symptoms.iter_mut();
        for suggestion in symptoms.filter_map(|symptom| symptom.suggestion.as_mut()) {
            *suggestion = Suggestion::from(Change::Clients(name, ms.to_string()));
        }
        let test = remedies::test_suggestions(&parsed, &outcome).remove(0);
        assert!(test.failure.as_ref().is_some_and(|seen| seen.starts_with(failure)), "{test:?}");
    }
}

#[test]
fn a_shorter_session_comes_with_the_settings_that_kafka_needs_for_it() {
    assert_suggests(&crashed_member(""), &["session.timeout.ms=10000"]);
    assert_suggests(
        &with_broker(
            &crashed_member("config.heartbeat.interval.ms = 15000"),
            "group.min.session.timeout.ms = 30000",
        ),
        &["session.timeout.ms=10000 with group.min.session.timeout.ms=10000 and heartbeat.interval.ms=3000"],
    );
    assert_suggests(
        &crashed_member("config.group.protocol = 'consumer'"),
        &["group.consumer.session.timeout.ms=10000 with group.consumer.min.session.timeout.ms=10000"],
    );
}

#[test]
fn a_group_with_two_protocols_needs_both_session_timeouts() {
    let update = fault("rolling_restart = { target = 'members(g)', replace_with = 'v' }");
    let tables =
        group("static = true") + &group("name = 'v'\nstatic = true\nconfig.group.protocol = 'consumer'");
    let both = "group.consumer.session.timeout.ms=10000 with group.consumer.min.session.timeout.ms=10000 and \
                session.timeout.ms=10000";
    assert_suggests(&scenario("", &(tables + &update)), &[both]);
}

#[test]
fn a_shorter_session_is_not_suggested_if_no_other_member_can_take_over() {
    assert_suggests(&scenario("", &(fault("pause = 'members(g)'\nfor = '30s'") + &group(""))), &[]);
}

#[test]
fn a_longer_session_outlasts_the_absence_of_the_member() {
    let cut = fault("partition = { isolate = 'client(g-0)' }\nfor = '25s'");
    let members = group("config.session.timeout.ms = 6000").replace("members = 1", "members = 2");
    assert_suggests(&scenario("", &(cut + &members)).replace("2/s", "20/s"), &["session.timeout.ms=40000"]);
}

#[test]
fn leaving_the_group_is_suggested_only_after_a_clean_close() {
    assert_suggests(
        &stream("", "shutdown = 'client(s-0)'"),
        &["leaving the group on close (`leaves_group = true`)"],
    );
    assert_suggests(&stream("", "crash = 'client(s-0)'"), &["session.timeout.ms=10000"]);
}

#[test]
fn a_standby_replica_is_not_suggested_twice() {
    let text = |keys: &str| {
        stream(
            &format!("config.session.timeout.ms = 6000\n{keys}\n[data]\ntask_state = '600MB'"),
            "crash = 'client(s-0)'",
        )
    };
    assert_suggests(&text(""), &["num.standby.replicas=1"]);
    let both = text("config.num.standby.replicas = 1").replace("instances = 2", "instances = 3");
    assert_suggests(&both, &[]);
}

#[test]
fn a_lower_transaction_timeout_is_suggested_only_for_a_stopped_producer_without_checkpoints() {
    let text = |keys: &str, faults: &str| {
        let producer =
            format!("config = {{ transactional.id = 'job', transaction.timeout.ms = 90000 }}\n{keys}");
        let other = "[[producer]]\nname = 'q'\ntopic = 't'\nrate = '1/s'\n";
        scenario(&producer, &(group("config.isolation.level = 'read_committed'") + other + faults))
    };
    let crash = fault("crash = 'client(p-0)'\nfor = 'forever'");
    assert_suggests(&text("", &crash), &["transaction.timeout.ms=15000"]);
    assert_suggests(&text("checkpoints = true", &crash), &[]);
    let out = run(&text("checkpoints = true\ncommit_interval = '20s'", ""), 0);
    assert_has(&out, &["to shorten it, try more frequent commits"]);
    assert!(!out.contains("transaction.timeout.ms for"), "{out}");
}

#[test]
fn a_quota_is_raised_to_twice_the_write_rate() {
    let quota = fault("admin.quota = { client = 'p-0', producer_byte_rate = 1000 }");
    let producer = "value_bytes = 9900\nconfig = { delivery.timeout.ms = 6000, request.timeout.ms = 3000 }";
    assert_prevented_by(&scenario(producer, &quota), "producer_byte_rate=40000");
}

#[test]
fn librdkafka_stores_offsets_after_processing_instead_of_committing_by_hand() {
    let member = group("client = 'librdkafka'\nprocessing = '8s'\nconfig.auto.commit.interval.ms = 500");
    let text = scenario("", &(member + "[[fault]]\nat = '18s'\ncrash = 'members(g)'\nfor = '1s'"));
    assert_prevented_by(&text, "enable.auto.offset.store=false");
}

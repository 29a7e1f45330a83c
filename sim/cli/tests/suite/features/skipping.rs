//! Tests long runs: skipping steady state, batching steady load, and the budgets for events and memory.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::trace::Observation;
use plan::Plan;
use plan::seed::Seed;
use plan::trace::{EventData, WorldEvent};
use reports::model::{EndReason, Report};
use run::{RunOptions, RunSetup, simulate};
use simulator::language::LANGUAGE;

use crate::support::{CommandOutput, assert_has, command, directory, kafkasim, run};

/// Returns a scenario of 40 minutes with one record a minute. `topic` is added to the topic's configs.
fn quiet(topic: &str, rest: &str) -> String {
    format!(
        "format = 1
         name = 'a'
         cluster = {{ brokers = 3 }}
         broker.config.offsets.topic.num.partitions = 1
         topic = [{{ name = 't', assignment = [[0, 1, 2]], config = {{ min.insync.replicas = 2, {topic} }} }}]
         producer = [{{ topic = 't', rate = '1/m' }}]
         group = [{{ id = 'g', members = 2, topics = ['t'], config.auto.offset.reset = 'earliest' }}]
         phase = [{{ name = 'run', for = '40m' }}]
         {rest}"
    )
}

fn with_fault(fault: &str) -> String {
    quiet("segment.ms = 604800000", &format!("[[fault]]\nat = '15m'\n{fault}"))
}

fn report(text: &str, options: &[&str]) -> Report {
    let arguments = [&["run", "a.toml", "--format", "json"], options].concat();
    let ended = kafkasim(directory(&[("a.toml", text)]).path(), &arguments);
    reports::json::read(&ended.out).unwrap_or_else(|error| panic!("{error}: {ended:?}"))
}

#[test]
fn most_of_a_quiet_run_is_skipped_and_a_failover_takes_its_usual_time() {
    let text = with_fault("crash = 'leader(t/0)'\nfor = '20s'");
    let report = report(&text, &["--determinism-check"]);
    assert_eq!(report.exit_code, 0);
    assert!(report.run.time.skipped_us > report.run.time.end_us / 10 * 9, "{:?}", report.run.time);
    let failover = report.cluster.failovers.iter().find(|failover| failover.partition == "t/0").unwrap();
    let seconds = (failover.elected_us.unwrap() - failover.fault_us.unwrap()) / 1_000_000;
    assert!((7..=10).contains(&seconds), "{failover:?}");
    assert_has(&run(&text, 0), &["of steady state skipped (skip_steady_state)"]);
}

#[test]
fn nothing_is_skipped_if_it_is_turned_off_or_could_change_a_timeout() {
    let skipped = |setting| {
        report(&quiet("segment.ms = 604800000", ""), &["--until", "30s", "--set", setting])
            .run
            .time
            .skipped_us
    };
    assert!(skipped("skip_steady_state=true") > 0);
    for setting in [
        "skip_steady_state=false",
        "network.loss=0.001",
        "network.latency=\"400ms\"",
        "group.g.config.fetch.min.bytes=1000",
        "group.g.config.fetch.max.wait.ms=5000",
        "broker.config.replica.fetch.min.bytes=1000",
    ] {
        assert_eq!(skipped(setting), 0, "{setting}");
    }
}

#[test]
fn the_session_of_a_dead_member_expires_on_time() {
    let report = report(
        &with_fault("crash = { target = 'client(g-0)', mode = 'power' }\nfor = '20m'"),
        &["--set", "expect.max_unavailable=\"60s\""],
    );
    assert_eq!(report.exit_code, 0, "{:?}", report.run.reasons);
    assert!(report.run.time.skipped_us > 1_900_000_000, "{:?}", report.run.time);
}

/// The coordinator is down from 900 s, so the session of 45 s ends before the run stops.
#[test]
fn librdkafka_loses_its_partitions_on_time_without_a_coordinator() {
    let text = with_fault("crash = 'coordinator(group:g)'\nfor = '20m'");
    let settings = ["group.g.client=librdkafka", "broker.config.offsets.topic.replication.factor=1"];
    let arguments = ["replay", "a.toml", "--until", "946s", "--set", settings[0], "--set", settings[1]];
    let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &arguments);
    assert_eq!(ended.out.matches("partitions in group g lost").count(), 2, "{ended:?}");
}

/// A fetch that is sent when processing begins returns empty. If it waited, it would hold one record for the next poll.
#[test]
fn a_slow_consumer_has_the_same_lag_with_and_without_skipping() {
    let text = quiet("segment.ms = 604800000", "")
        .replace("40m", "15m")
        .replace("members = 2", "processing = '110s'");
    let [with, without] = ["skip_steady_state=true", "skip_steady_state=false"]
        .map(|setting| report(&text, &["--set", setting]));
    assert!(with.run.time.skipped_us > with.run.time.end_us / 2, "{:?}", with.run.time);
    assert_eq!(with.clients.groups["g"].max_lag.records, without.clients.groups["g"].max_lag.records);
}

#[test]
fn a_run_stops_at_the_memory_budget() {
    let endless = quiet("segment.ms = 604800000", "").replace("40m", "1000h");
    let dir = directory(&[("a.toml", &format!("skip_steady_state = false\n{endless}"))]);
    let mut limited = command(dir.path(), &["run", "a.toml:1"]);
    let ended: CommandOutput = limited.env("KAFKASIM_MEMORY_MB", "1").output().unwrap().into();
    assert_eq!(ended.code, Some(2), "{ended:?}");
    assert_has(&ended.out, &["INCONCLUSIVE", &EndReason::MemoryBudget.to_string(), "KAFKASIM_MEMORY_MB"]);
}

/// Returns a scenario with three minutes of steady load before a fault.
fn loaded(fault: &str) -> String {
    format!(
        "format = 1
         name = 'a'
         cluster = {{ brokers = 3 }}
         broker.config.offsets.topic.num.partitions = 1
         topic = [{{ name = 't', partitions = 2, replication_factor = 3, config.min.insync.replicas = 2 }}]
         producer = [{{ name = 'p', topic = 't', rate = '10/s', keys = {{ dist = 'uniform', n = 9 }} }}]
         group = [{{ id = 'g', members = 1, topics = ['t'], config.auto.offset.reset = 'earliest' }}]
         fault = [{{ at = '3m', for = '20s', {fault} }}]
         phase = [{{ name = 'run', for = '205s' }}]"
    )
}

/// Returns the periods in which records were held, in seconds, and the most records in a batch of `t`.
fn batched(text: &str) -> (Vec<Range<u64>>, i64) {
    let plan = Plan::build(&LANGUAGE.parse("a.toml", text).unwrap(), Seed(1)).unwrap();
    let options = RunOptions { trace_until: Some(u64::MAX), ..RunOptions::default() };
    let mut periods = Vec::<Range<u64>>::new();
    let mut largest = 0;
    for event in simulate(&plan, &RunSetup::kafka(), options).trace.unwrap() {
        let second = event.at.0 / 1_000_000;
        match event.data {
            EventData::World(WorldEvent::RecordsBatched { until, .. }) => match periods.last_mut() {
                Some(last) if last.end >= second => last.end = until.0 / 1_000_000,
                _ => periods.push(second..until.0 / 1_000_000),
            },
            EventData::Node(Observation::Appended { log, batch, .. }) if *log.partition.topic == *"t" => {
                largest = largest.max(batch.last_offset - batch.base_offset + 1);
            }
            _ => {}
        }
    }
    (periods, largest)
}

#[test]
fn the_writeback_of_the_page_cache_keeps_its_phase_while_records_are_batched() {
    let text = loaded("crash = { target = 'brokers', mode = 'power' }");
    let plan = Plan::build(&LANGUAGE.parse("a.toml", &text).unwrap(), Seed(1)).unwrap();
    let last_flushes = |plan: &Plan| {
        let options = RunOptions { trace_until: Some(u64::MAX), ..RunOptions::default() };
        let outcome = simulate(plan, &RunSetup::kafka(), options);
        assert_eq!(outcome.stats.batched.is_zero(), plan.simulates_steady_state);
        let mut flushes = BTreeMap::new();
        for event in outcome.trace.unwrap() {
            let second = event.at.0 / 1_000_000;
            if let EventData::Node(Observation::Flushed { log, .. }) = event.data
                && !log.is_metadata()
                && second < 180
            {
                flushes.insert((event.host, log.partition), second);
            }
        }
        flushes
    };
    let detailed = last_flushes(&Plan { simulates_steady_state: true, ..plan.clone() });
    assert_eq!(detailed.len(), 9, "three partitions with three replicas");
    assert_eq!(last_flushes(&plan), detailed);
}

#[test]
fn batching_steady_load_changes_no_count_lag_or_latency() {
    let text = loaded("crash = 'client(g-0)'");
    let with = report(&text, &["--determinism-check"]);
    let without = report(&text, &["--set", "skip_steady_state=false"]);
    assert!(
        with.run.time.batched_us > 150_000_000 && without.run.time.batched_us == 0,
        "{:?}",
        with.run.time
    );
    assert!(with.run.fingerprint.events * 2 < without.run.fingerprint.events);
    let answers = |report: &Report| {
        let group = &report.clients.groups["g"];
        let latency = report.clients.ack_latency_us.unwrap();
        (report.verdict, report.clients.acked, group.duplicates, group.max_lag.records, latency.p50 / 2_000)
    };
    assert_eq!(answers(&with), answers(&without));
    assert!(with.clients.groups["g"].duplicates > 0);
}

#[test]
fn the_lag_of_a_whole_commit_interval_is_measured_before_batching() {
    let setting = "group.g.config.auto.commit.interval.ms=30000";
    let report = report(&loaded("crash = 'leader(t/0)'"), &["--until", "80s", "--set", setting]);
    assert!(
        report.run.time.batched_us > 0 && report.clients.groups["g"].max_lag.records >= 300,
        "{:?}",
        report.clients.groups["g"]
    );
}

#[test]
fn the_pings_of_zookeeper_do_not_prevent_batching() {
    let options = ["--until", "60s", "--set", "cluster.coordination=zookeeper"];
    assert!(report(&loaded("crash = 'leader(t/0)'"), &options).run.time.batched_us > 30_000_000);
}

#[test]
fn detail_returns_in_time_for_commits_writeback_and_preferred_elections() {
    let (periods, records) = batched(&loaded("crash = 'leader(t/0)'"));
    assert!(
        matches!(periods[..], [Range { start: ..20, end: 172 }, ..]) && records > 100,
        "{periods:?} {records}"
    );
    let (periods, _) = batched(&loaded("crash = { target = 'leader(t/0)', mode = 'power' }"));
    assert!(matches!(periods[..], [Range { end: 137, .. }]), "{periods:?}");
    // The broker is back at 21 s, and gets its partitions again at 100 s.
    let text = loaded("shutdown = 'leader(t/0)'").replace("'3m'", "'1s'")
        + "\ntiming = 'regular'\nbroker.config.leader.imbalance.check.interval.seconds = 100";
    let (periods, _) = batched(&text);
    assert!(
        matches!(periods[..], [Range { end: 93..=94, .. }, Range { start: 101.., .. }, ..]),
        "{periods:?}"
    );
}

#[test]
fn nothing_is_batched_where_that_could_matter() {
    let is_batched = |setting| {
        report(&loaded("crash = 'leader(t/0)'"), &["--until", "20s", "--set", setting]).run.time.batched_us
            > 0
    };
    for setting in ["group.g.processing_per_record=\"1ms\"", "group.g.config.enable.auto.commit=false"] {
        assert!(is_batched(setting), "{setting}");
    }
    for setting in [
        "group.g.processing_per_record=\"60ms\"",
        "producer.p.config.transactional.id=\"w\"",
        "expect.max_lag=1000",
        "producer.p.config.linger.ms=20000",
        "producer.p.config.batch.size=0",
        "topic.t.config.max.message.bytes=1000",
        "topic.t.config.retention.ms=60000",
        "fault=[{ when = 'acked(t) >= 1800', within = '200s', crash = 'leader(t/0)', for = '20s' }]",
        "fault=[{ at = '3m', disk = { target = 'broker(0)', mode = 'bit_rot' }, for = '20s' }]",
        "fault=[{ at = '3m', admin.quota.producer_byte_rate = 1000 }]",
    ] {
        assert!(!is_batched(setting), "{setting}");
    }
    // A synchronous commit for each record takes too long on a slow network.
    let slow = loaded("crash = 'leader(t/0)'") + "\nnetwork.latency = '20ms'";
    for auto_commit in [true, false] {
        let config = format!("group.g.config={{ enable.auto.commit = {auto_commit}, max.poll.records = 1 }}");
        assert_eq!(report(&slow, &["--until", "20s", "--set", &config]).run.time.batched_us > 0, auto_commit);
    }
}

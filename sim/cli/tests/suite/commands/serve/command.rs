//! The verdict of `kafkasim test` on an application. The application is this test program: see [`application`].
#![cfg(target_os = "linux")]
#![expect(clippy::disallowed_methods, reason = "the application and the service take time")]

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread::sleep;
use std::time::Duration;

use broker::log::batches;
use broker::wire::Response;
use broker::wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use broker::wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use broker::wire::messages::{FindCoordinatorRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest};

use super::client::{connect, fetch, name, send_request, write};
use super::external::until_loaded;
use crate::support::{CommandOutput, assert_has, command, directory};

/// The variable that has the behaviour of the application.
const BEHAVIOUR: &str = "BEHAVIOUR";

const SCENARIO: &str = "format = 1
name = 'a'
cluster = { brokers = 1, controllers = 1, machine = 'instant' }
broker.config = { offsets.topic.num.partitions = 1, offsets.topic.replication.factor = 1 }
topic = [{ name = 'orders' }, { name = 'payments' }, { name = 'invoices' }, { name = 'shipments' }, { name = 'orders-dlt' }]
producer = [{ topic = 'orders', rate = '1/s', templates = ['{\"key\": \"k\", \"value\": {\"order\": \"{id}\"}}'], records = 20 }]
application = [{ name = 'app', reads = ['orders'], writes = ['invoices'] }]
restart_policy = [{ target = 'members(app)', backoff = '1s' }]
phase = [{ name = 'run', for = '22s' }]
";

/// A consumer of one partition, which commits each record that it has processed.
struct Reader {
    broker: TcpStream,
    topic: &'static str,
    offset: i64,
    commits: bool,
}

impl Reader {
    /// Starts at the committed offset of the group that has the name of the topic.
    fn start(topic: &'static str) -> Reader {
        let servers = std::env::var("KAFKA_BOOTSTRAP_SERVERS").unwrap();
        let mut broker = connect(servers.rsplit_once(':').unwrap().1.parse().unwrap());
        until_loaded(
            &mut broker,
            FindCoordinatorRequest::default().with_key(topic.into()).into(),
            3,
            |response| {
                let Response::FindCoordinator(found) = response else { panic!() };
                (found.error_code, ())
            },
        );
        let partitions =
            OffsetFetchRequestTopic::default().with_name(name(topic)).with_partition_indexes(vec![0]);
        let request = OffsetFetchRequest::default().with_group_id(GroupId(topic.into()));
        let offset =
            until_loaded(&mut broker, request.with_topics(Some(vec![partitions])).into(), 5, |response| {
                let Response::OffsetFetch(fetched) = response else { panic!() };
                (
                    fetched.error_code,
                    fetched.topics.first().map_or(0, |topic| topic.partitions[0].committed_offset),
                )
            });
        Reader { broker, topic, offset: offset.max(0), commits: true }
    }

    fn poll(&mut self, mut process: impl FnMut(&mut TcpStream, i64, &[u8])) {
        let records = fetch(&mut self.broker, &name(self.topic), self.offset).records.unwrap_or_default();
        for batch in batches(records).map(Result::unwrap) {
            for record in batch.records().map(Result::unwrap) {
                assert!(str::from_utf8(record.headers[0].1.unwrap()).is_ok(), "expected an id as text");
                process(&mut self.broker, record.offset, record.value.unwrap());
                self.offset = record.offset + 1;
                if self.commits {
                    self.commit(self.offset);
                }
            }
        }
    }

    fn commit(&mut self, offset: i64) {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic =
            OffsetCommitRequestTopic::default().with_name(name(self.topic)).with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default().with_group_id(GroupId(self.topic.into()));
        send_request(&mut self.broker, request.with_topics(vec![topic]), 5);
    }
}

/// Writes an invoice for each order, except as its behaviour says.
fn application(behaviour: &str) -> ! {
    if behaviour == "starts-slowly" {
        sleep(Duration::from_secs(70));
    }
    if std::env::var("KAFKASIM_INSTANCE").unwrap() == "late-0" {
        sleep(Duration::from_secs(95));
        Reader::start("payments");
        std::process::exit(0);
    }
    let mut orders = Reader { commits: !behaviour.starts_with("own-offsets"), ..Reader::start("orders") };
    let mut held = Vec::new();
    let mut payments = Reader::start("payments");
    let first_offset = orders.offset;
    loop {
        payments.poll(|_, _, _| {});
        orders.poll(|broker, offset, order| {
            let mut send = |topic, value: &[u8]| write(broker, &name(topic), value);
            match (behaviour, offset) {
                ("drops", 3 | 7) | ("writes-nothing", _) | ("own-offsets-drops", 19) => {}
                ("falls-silent", 10..85) => {}
                ("swaps", 3) => held = order.to_vec(),
                ("swaps", 4) => [order, &held].into_iter().for_each(|order| send("invoices", order)),
                ("ships", _) | ("ships-most", 2..) => {
                    ["invoices", "shipments"].into_iter().for_each(|topic| send(topic, order))
                }
                ("routes", ..5) => send("shipments", order),
                ("dead-letters", 3) => send("orders-dlt", order),
                ("counts", _) => send("invoices", offset.to_string().as_bytes()),
                ("repeats", 3) => (0..2).for_each(|_| send("invoices", order)),
                ("exits", 10) if first_offset < 10 => std::process::exit(1),
                ("crashes", 10) => std::process::exit(1),
                ("quits", 10) => std::process::exit(0),
                ("dies", 10) if first_offset < 10 => sleep(Duration::from_secs(100_000)),
                ("stalls", 10) => {
                    sleep(Duration::from_secs(70));
                    send("invoices", order);
                }
                ("queries", 10) => {
                    query();
                    send("invoices", order);
                }
                _ => send("invoices", &order.to_ascii_uppercase()),
            }
        });
        sleep(Duration::from_millis(500));
    }
}

/// Waits for the service, and asserts that the shared clock has not gained on the kernel's meanwhile.
fn query() {
    let mut service = connect(std::env::var("SERVICE").unwrap().parse().unwrap());
    service.write_all(b"?").unwrap();
    let lead = || {
        let real = std::fs::read_to_string("/proc/uptime").unwrap();
        let real: f64 = real.split_whitespace().next().unwrap().parse().unwrap();
        std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64() - real
    };
    let lead_before = lead();
    service.read_exact(&mut [0]).unwrap();
    assert!(lead() - lead_before < 1.0, "expected no skip during the query");
}

/// Tests the application with this behaviour, asserts the exit code, and returns the summary on one line.
fn test(behaviour: &str, options: &[&str], code: i32) -> String {
    test_beside(behaviour, options, 0, code)
}

fn test_beside(behaviour: &str, options: &[&str], service_port: u16, code: i32) -> String {
    let folder = directory(&[("a.toml", SCENARIO)]);
    let this = std::env::current_exe().unwrap();
    let name = "commands::serve::command::a_correct_application_passes";
    let arguments =
        [&["test", "a.toml"], options, &["--", this.to_str().unwrap(), "--exact", name, "--nocapture"]];
    let mut test = command(folder.path(), &arguments.concat());
    test.env(BEHAVIOUR, behaviour).env("SERVICE", service_port.to_string());
    let ended = CommandOutput::from(test.output().unwrap());
    assert_eq!(ended.code, Some(code), "{}{}", ended.out, ended.err);
    ended.out.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_correct_application_passes() {
    if let Ok(behaviour) = std::env::var(BEHAVIOUR) {
        application(&behaviour);
    }
    let summary = test("dead-letters", &["--guarantee", "exactly-once"], 0);
    assert_has(
        &summary,
        &["PASS no fault injected; 20 records in, 20 out; none missing, 0 repeated", "orders-dlt: 1 record"],
    );
}

#[test]
fn input_without_output_is_harm() {
    let fault = "fault=[{ when = 'acked(orders) >= 7', link = { target = 'client(app-0)', delay = '1ms' }, for = '4s' }]";
    let summary = test("drops", &["--set", fault, "-v"], 1);
    let parts = [
        "missing ids of orders: ksid",
        "the application is past orders/0@",
        "HARM topic orders: 2 records missing from the output",
        "1 with no fault active",
        "1 during fault-1",
    ];
    assert_has(&summary, &parts);
}

#[test]
fn input_that_was_never_committed_is_not_attributed_to_a_fault() {
    let fault = "fault=[{ when = 'acked(orders) >= 15', pause = 'broker(0)', for = '1s' }]";
    let summary = test("quits", &["--set", fault], 1);
    assert_has(
        &summary,
        &["10 missing from the output", "(never committed by a group, such as orders/0@10)"],
    );
}

#[test]
fn a_repeat_is_counted_and_is_harm_only_with_exactly_once() {
    assert_has(
        &test("repeats", &[], 0),
        &["PASS no fault injected; 20 records in, 21 out; none missing, 1 repeated"],
    );
    let summary = test("repeats", &["--guarantee", "exactly-once"], 1);
    assert_has(&summary, &["HARM no fault injected; topic orders: 1 record repeated in the output"]);
}

#[test]
fn an_empty_topic_is_harm_and_output_without_ids_is_inconclusive() {
    assert_has(
        &test("writes-nothing", &["--guarantee", "none"], 1),
        &["HARM no fault injected; topic invoices: no output"],
    );
    assert_has(
        &test("writes-nothing", &[], 1),
        &["20 records missing from the output", "invoices: 0 records"],
    );
    assert_has(
        &test("counts", &[], 2),
        &["INCONCLUSIVE", "the guarantee for orders cannot be checked", "--guarantee none"],
    );
}

#[test]
fn several_outputs_need_every_id_or_exactly_one_unless_the_user_says_which() {
    let test = |behaviour, more: &[&str], code| {
        test(behaviour, &[&["--writes", "invoices,shipments"], more].concat(), code)
    };
    assert_has(&test("ships", &[], 0), &["PASS"]);
    assert_has(&test("routes", &[], 0), &["PASS"]);
    assert_has(
        &test("ships-most", &[], 2),
        &["invoices has 20, shipments has 18", "--ids-in every-topic or"],
    );
    assert_has(&test("ships-most", &["--ids-in", "any-topic"], 0), &["PASS"]);
    assert_has(&test("", &["--ids-in", "any-topic"], 0), &["PASS", "shipments: 0 records"]);
    let summary = test("ships-most", &["--ids-in", "every-topic"], 1);
    assert_has(&summary, &["2 records missing from the output", "their ids are not in shipments"]);
}

#[test]
fn another_order_of_a_key_is_a_warning_and_harm_if_order_is_required() {
    assert_has(
        &test("swaps", &[], 0),
        &["WARNING no fault injected; topic orders: 1 record out of order in the output"],
    );
    assert_has(
        &test("swaps", &["--ordered"], 1),
        &["HARM no fault injected; topic orders: 1 record reordered"],
    );
    assert_has(&test("repeats", &["--ordered"], 0), &["PASS"]);
    let other_key = ["--ordered", "--set", r#"producer.0.templates=['{"key": "other", "value": "{id}"}']"#];
    assert_has(&test("swaps", &other_key, 2), &["the order of orders cannot be checked"]);
}

#[test]
fn an_id_in_the_output_is_progress_like_a_commit() {
    assert_has(&test("own-offsets", &[], 0), &["PASS no fault injected; 20 records in, 20 out"]);
    assert_has(
        &test("own-offsets-drops", &[], 1),
        &["HARM no fault injected; topic orders: 1 record missing"],
    );
    let without_output = ["--set", "application.0.writes=[]"];
    assert_has(
        &test("own-offsets", &without_output, 2),
        &["nothing shows that the command has processed orders"],
    );
}

#[test]
fn neither_a_slow_start_nor_a_pause_of_the_only_instance_is_a_stall() {
    let pause = "fault=[{ at = '5s', pause = 'client(app-0)', for = '70s' }]";
    assert_has(&test("", &["--set", "phase.0.for=80s", "--set", pause], 0), &["PASS"]);
    assert_has(&test("starts-slowly", &["--set", "phase.0.for=80s"], 0), &["PASS"]);
}

#[test]
fn the_slow_start_of_another_instance_hides_no_stall() {
    let applications = "application=[{ name = 'app', reads = ['orders'], writes = ['invoices'], guarantee = 'none' }, { name = 'late', finishes = true }]";
    let sets = [applications, "phase.0.for=100s", "producer.0.records=95"].map(|set| ["--set", set]);
    let summary = test("falls-silent", &sets.concat(), 0);
    assert_has(&summary, &["WARNING", "topic invoices: no writes for 7"]);
}

#[test]
fn accepted_harm_is_a_warning() {
    assert_has(
        &test("drops", &["--set", "expect.accept=['lost']"], 0),
        &["WARNING no fault injected; topic orders: 2 records"],
    );
}

#[test]
fn each_topic_may_have_its_own_group() {
    let producers = "producer=[{ topic = 'orders', records = 3 }, { topic = 'payments', records = 4 }]";
    let options =
        ["--set", producers, "--set", "application.0.reads=['orders', 'payments']", "--guarantee", "none"];
    assert_has(&test("", &options, 0), &["PASS no fault injected; 7 records in, 3 out"]);
}

#[test]
fn an_exit_fails_unless_a_fault_was_active_and_the_restart_recovers() {
    assert_has(
        &test("exits", &[], 1),
        &["FAIL no fault injected; app-0 exited at ", "without a fault: status 1"],
    );
    let fault = ["--set", "fault=[{ at = '5s', pause = 'client(app-0)', for = '3s' }]"];
    assert_has(&test("exits", &fault, 0), &["WARNING app-0: exited once", " after fault-1"]);
    assert_has(&test("crashes", &fault, 1), &["app-0 is in a crash loop from "]);
}

#[test]
fn a_stall_is_a_warning_and_fails_if_only_a_restart_ends_it() {
    let longer = ["--set", "phase.0.for=100s"];
    assert_has(
        &test("stalls", &longer, 0),
        &["WARNING no fault injected; group orders: no ", "without a fault"],
    );
    let restart = ["--set", "fault=[{ at = '80s', crash = 'client(app-0)', for = '1s' }]"];
    let summary = test("dies", &[longer, restart].concat(), 1);
    assert_has(&summary, &["FAIL", "group orders was stuck from ", "until app-0 was stopped at 8"]);
}

#[test]
fn the_clock_does_not_skip_while_a_service_is_awaited() {
    let service = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = service.local_addr().unwrap().port();
    let responder = std::thread::spawn(move || {
        let (mut client, _) = service.accept().unwrap();
        client.read_exact(&mut [0]).unwrap();
        // The work of the service, during which a skipping clock would advance by many seconds.
        sleep(Duration::from_secs(1));
        client.write_all(b"!").unwrap();
    });
    assert_has(&test_beside("queries", &[], port, 0), &["PASS"]);
    responder.join().unwrap();
}

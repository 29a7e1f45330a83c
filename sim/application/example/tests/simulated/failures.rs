//! How a test fails, and the commands that it prints.

use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kafkasim_application::{Failure, Test};
use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::ext::ProducerExt;
use rdkafka::producer::{FutureProducer, FutureRecord};
use tokio::time::sleep;

use crate::host::{job, with_fault};
use crate::support::config;

#[track_caller]
fn fails_with(test: Test, words: &str) -> Failure {
    let failure = test.try_run().expect_err("the test must fail");
    let text = failure.to_string().split_whitespace().map(str::to_owned).collect::<Vec<_>>().join(" ");
    assert!(text.contains(words), "{failure}");
    failure
}

#[test]
fn a_panic_is_the_failure_of_the_application() {
    let failure = fails_with(
        job(|_| async { assert_eq!(1 + 1, 3, "wrong sum") }),
        "FAIL no fault injected; job-0 panicked",
    );
    assert!(failure.seed == Some(1) && !failure.to_string().contains("internal"), "{failure}");
}

#[test]
fn an_application_that_never_finishes_fails() {
    let failure = fails_with(job(|_| std::future::pending::<()>()), "job-0 has not finished");
    assert_eq!(failure.checks, ["within-limits"]);
    assert!(!failure.to_string().contains("is unfenced"), "expected no events of the startup: {failure}");
}

#[test]
fn an_application_that_never_reads_fails() {
    let test = job(|_| async {}).set("application.job.reads", "['t']");
    assert_eq!(fails_with(test, "application job has committed no offset of t/").checks, ["within-limits"]);
}

/// Returns a service that subscribes to `t` as a member of `group`, and never reads.
fn stuck_consumer(group: &'static str) -> Test {
    let test = job(move |app| async move {
        let consumer: StreamConsumer = config(&app).set("group.id", group).create().unwrap();
        consumer.subscribe(&["t"]).unwrap();
        std::future::pending::<()>().await
    });
    test.set("application.job.finishes", "false")
}

#[test]
fn a_subscription_must_be_declared() {
    let reading = |group, topics| stuck_consumer(group).set("application.job.reads", topics);
    for test in [stuck_consumer("job"), reading("other", "[]"), reading("job", "['own']")] {
        fails_with(test, r#"add "t" to `reads`"#);
    }
    fails_with(reading("other", "['t']"), r#"set group = "other""#);
    fails_with(reading("other", "['own']"), "application job reads own, but no record was written there");
}

#[test]
fn a_send_that_is_buffered_at_the_exit_fails() {
    let sending = |is_flushed: bool| {
        job(move |app| async move {
            let producer: FutureProducer = config(&app).create().unwrap();
            for value in ["a", "b"] {
                drop(producer.send_result(FutureRecord::<(), _>::to("own").payload(value)));
            }
            if is_flushed {
                producer.flush_and_wait(Duration::from_secs(20)).await.unwrap();
            }
        })
    };
    sending(true).run();
    let expected =
        "2 records for own failed and had no successful retry; the first is of job-0, with PurgeQueue";
    assert_eq!(fails_with(sending(false), expected).checks, ["writes-succeed"]);
}

#[test]
fn a_failed_send_must_be_retried() {
    let sending = |second: &'static str| {
        let test = job(move |app| async move {
            let producer: FutureProducer = config(&app).set("message.timeout.ms", "2000").create().unwrap();
            let send =
                |value| producer.send(FutureRecord::<(), str>::to("own").payload(value), Duration::ZERO);
            sleep(Duration::from_secs(2)).await;
            send("a").await.unwrap_err();
            sleep(Duration::from_secs(15)).await;
            send(second).await.unwrap();
        });
        test.set("fault", "[{ at = '1s', for = '5s', partition = { isolate = 'client(job-0)' } }]")
    };
    sending("a").run();
    fails_with(sending("b"), "1 record for own failed and had no successful retry");
}

#[test]
fn a_full_queue_fails_only_if_the_record_is_dropped() {
    let service = |count: u32, is_retried: bool| {
        let test = job(move |app| async move {
            let mut config = config(&app);
            config.set("queue.buffering.max.messages", "2").set("linger.ms", "1000");
            let producer: FutureProducer = config.create().unwrap();
            for value in (0..count).map(|number| number.to_string()) {
                let record = || FutureRecord::<(), _>::to("own").payload(&value);
                while producer.send_result(record()).is_err() && is_retried {
                    sleep(Duration::from_millis(100)).await;
                }
            }
            std::future::pending::<()>().await
        });
        test.set("application.job.finishes", "false")
    };
    service(u32::MAX, true).run();
    let expected =
        "1 record for own failed and had no successful retry; the first is of job-0, with QueueFull";
    fails_with(service(3, false), expected);
}

#[test]
fn a_refused_record_fails() {
    let test = job(|app| async move {
        let producer: FutureProducer = config(&app).create().unwrap();
        drop(producer.send_result(FutureRecord::<(), _>::to("own").payload(&vec![0; 2 << 20])));
    });
    fails_with(test, "with MessageSizeTooLarge");
}

#[test]
fn a_group_with_simulated_members_is_refused() {
    let test = job(|_| async {}).set("group", "[{ id = 'g', topics = ['t'] }]");
    fails_with(test.set("application.job.group", "'g'"), "cannot share the group `g`");
}

#[test]
fn a_service_that_ends_with_an_error_fails() {
    let test = job(|_| async { Err("no license") }).set("application.job.finishes", "false");
    assert_eq!(fails_with(test, "job-0 exited: no license").checks, ["within-limits"]);
}

#[test]
fn nondeterminism_is_named() {
    static STARTS: AtomicU64 = AtomicU64::new(0);
    let test = job(|app| async move {
        sleep(Duration::from_secs(STARTS.fetch_add(1, Ordering::Relaxed))).await;
        app.connect("broker-0", 9092).await.map(drop)
    });
    let failure = fails_with(test, "two runs of seed 1 differ: job-0 is not deterministic");
    assert!(failure.to_string().contains("job-0 connects to broker-0:9092"), "{failure}");
}

#[test]
fn a_test_and_its_scenario_must_name_the_same_applications() {
    fails_with(Test::new("tests/simulated/job.toml"), "`job` has no function");
    fails_with(job(|_| async {}).application("other", |_| async {}), "does not run `other`");
}

fn panics_after_a_restart() -> Test {
    let test = job(|app| async move {
        assert_eq!(app.restarts(), 0, "restarted");
        sleep(Duration::from_secs(8)).await;
    });
    with_fault(test, "crash")
}

#[test]
#[should_panic(expected = "restarted")]
fn a_failing_test() {
    panics_after_a_restart().run();
}

#[test]
fn the_printed_commands_work() {
    let message =
        fails_with(panics_after_a_restart(), "cargo sim -- --exact failures::the_printed_").to_string();
    let out =
        std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("commands-{}", std::process::id()));
    let execute = |label: &str, more: &str| {
        let line = message.lines().find_map(|line| line.trim().strip_prefix(label)).unwrap();
        let variable = line.split(" cargo sim").next().unwrap().replace("seed-1.html", "OUT/page.html");
        let script = format!("{variable}'{more}' \"$0\" --exact failures::a_failing_test");
        let script = script.replace("OUT/", &format!("{}/", out.display()));
        let output = Command::new("sh").args(["-c", &script]).arg(std::env::current_exe().unwrap()).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    std::fs::create_dir_all(&out).unwrap();
    assert!(execute("replay ", "").contains("PANIC: assertion"));
    let shrunk = execute("shrink ", " --runs 3 --out OUT/");
    assert!(shrunk.contains("[[application]]") && shrunk.contains("client(job-0)"), "{shrunk}");
    execute("view ", "");
    assert!(std::fs::read_to_string(out.join("page.html")).unwrap().contains("job-0 panicked"));
    std::fs::remove_dir_all(out).unwrap();
}

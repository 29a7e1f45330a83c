//! Tests of what the summary says about applications, and of the limits of `[expect]`.

use crate::support::{TINY, directory, kafkasim, read, root};

/// Returns a scenario of `deployments/` with another `[expect]` table and without its variants.
fn scenario(name: &str, expect: &str) -> String {
    let text = read(&root(), &format!("scenarios/deployments/{name}.toml"));
    format!("{}\n[expect]\n{expect}\n", text.split("[expect]").next().unwrap())
}

/// Runs a scenario, asserts its exit code, and returns its output without line breaks and indentation.
pub fn run(text: &str, code: i32) -> String {
    let ended = kafkasim(directory(&[("a.toml", text)]).path(), &["run", "a.toml"]);
    assert_eq!(ended.code, Some(code), "{ended:?}");
    ended.out.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub fn assert_has(out: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(out.contains(part), "`{part}` is not in: {out}"));
}

#[test]
fn the_first_line_and_the_timeline_have_the_write_outage_and_the_longer_stall() {
    let out = run(&scenario("closest-replica-falls-behind", ""), 0);
    assert_has(
        &out,
        &["and writes were unavailable", "but group reader made no progress on events/0 for 33."],
    );
    assert_has(
        &out,
        &["preferred read replica, broker 1,", "writes stop", "new reads of group reader resume"],
    );
}

#[test]
fn a_group_that_resumes_just_before_the_end_is_not_stuck() {
    let text = scenario("one-copy-of-consumer-offsets", "").replace("\"75s\"", "\"56s\"");
    let out = run(&text.replace("session.timeout.ms = 10000", "session.timeout.ms = 20000"), 0);
    assert!(out.contains("group app made no progress") && !out.contains("is stuck"), "{out}");
}

#[test]
fn buffered_records_are_lost_and_lingering_is_not_an_outage() {
    let out = run(&scenario("exit-without-flush", ""), 0);
    assert_has(&out, &["WARNING: 67 records were lost unsent", "acknowledged, 67 unsent"]);
    assert!(!out.contains("unknown outcome") && !out.contains("unavailable"), "{out}");
}

#[test]
fn retention_is_reported_only_if_it_is_early() {
    let backfill = scenario("backfill-deleted-by-retention", "reach = { expired_segments = \">= 1\" }");
    assert_has(&run(&backfill, 0), &["WARNING: 100 records were deleted early by retention"]);
    let on_time = backfill.replace("604800000", "2000").replace("720h", "1ms");
    assert_has(&run(&on_time, 0), &["PASS: "]);
}

#[test]
fn records_in_open_windows_are_counted() {
    let out = run(&scenario("window-never-closes", ""), 0);
    assert!(
        out.contains("but 16 records were held in windows") && !out.contains("nothing was lost"),
        "{out}"
    );
}

#[test]
fn the_timeline_has_the_truncation_that_lost_the_records() {
    let out = run(&read(&root(), "scenarios/recipes/P01-acks-one.toml"), 0);
    assert_has(&out, &["broker-0 truncates orders/0: offsets 100 to 199 are removed"]);
}

#[test]
fn the_timeline_has_every_broker_that_a_full_disk_stopped() {
    let full = r#"disk = { target = "brokers", mode = "full" }"#;
    let text = TINY.replace(r#"pause = "leader(t/0)""#, full).replace(r#""1s""#, r#""2s""#);
    let out = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]).out;
    let count =
        |words: &str| out.lines().filter(|line| line.starts_with("  ") && line.contains(words)).count();
    assert!(count("  exits: ") > 0 && count("  exits: ") == count("  ! broker-"), "{out}");
}

#[test]
fn a_read_outage_ends_when_the_open_transaction_is_aborted() {
    let out = run(&read(&root(), "scenarios/deployments/checkpointed-transaction-times-out.toml"), 0);
    assert_has(&out, &["reads of sink/0 unavailable for 11."]);
}

#[test]
fn an_exceeded_limit_fails_a_suite_and_appears_in_junit_and_html() {
    let dir = directory(&[("a.toml", &scenario("slow-consumer", "max_lag = 45"))]);
    for arguments in [["suite", ".", "--junit", "out.xml"], ["run", "a.toml", "--html", "out.html"]] {
        let ended = kafkasim(dir.path(), &arguments);
        assert!(ended.code == Some(1) && ended.out.starts_with("FAIL"), "{ended:?}");
        assert_has(&read(dir.path(), arguments[3]), &["billing reached 55, expected at most 45 (max_lag)"]);
    }
    assert_has(&read(dir.path(), "out.html"), &["behind (the application was still processing records)"]);
}

#[test]
fn a_fault_that_is_due_before_the_cluster_has_started_is_reported_as_postponed() {
    for (at, is_postponed) in [("1s", true), ("0s", false), ("9s", false)] {
        let fault = format!("fault = [{{ id = 'early', at = '{at}', pause = 'broker(0)', for = '1ms' }}]");
        let out = run(
            &format!(
                "format = 1\nname = 'a'\ntopic = [{{ name = 't' }}]\nproducer = [{{ topic = 't', records = 1 }}]\n{fault}"
            ),
            0,
        );
        assert_eq!(out.contains("fault early was postponed from"), is_postponed, "{out}");
    }
}

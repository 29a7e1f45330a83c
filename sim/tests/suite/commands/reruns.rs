//! The reruns with the advised settings that follow the summary of `run`.

use crate::support::{assert_has, directory, execute, fault, group, scenario};

/// Runs a scenario without the tests' setting that disables reruns. Returns the exit code, and the text of the reruns.
fn reruns(text: &str, options: &[&str]) -> (i32, String) {
    let dir = directory(&[("a.toml", text)]);
    let ended = execute(dir.path(), &[&["run", "a.toml"], options].concat());
    let words = Vec::from_iter(ended.out.split_whitespace()).join(" ");
    (ended.code.unwrap(), words.split_once("advice rerun").unwrap_or_default().1.to_owned())
}

/// Returns a scenario whose group skips its first records, and then waits for the session of a crashed member.
fn two_problems() -> String {
    let members = group("").replace("'earliest'", "'latest'").replace("members = 1", "members = 2");
    scenario("keys = { dist = 'uniform', n = 50 }", &(members + &fault("crash = 'client(g-0)'\nfor = '1m'")))
        .replace("name = 't'", "name = 't', partitions = 2")
}

#[test]
fn each_advised_setting_is_rerun_and_the_exit_code_is_that_of_the_first_run() {
    let (code, text) = reruns(&two_problems(), &[]);
    assert_eq!(code, 1);
    assert_has(
        &text,
        &["with auto.offset.reset=earliest: no anomaly; no progress for 4", "with session.timeout.ms=10000"],
    );
}

#[test]
fn the_number_of_reruns_can_be_limited() {
    let (_, text) = reruns(&two_problems(), &["--reruns", "1"]);
    assert!(text.contains("1 of 2 not tried; to try all: --reruns 2") && !text.contains("session"), "{text}");
    for options in [["--reruns", "0"], ["--until", "70s"], ["--format", "json"]] {
        assert_eq!(reruns(&two_problems(), &options).1, "", "{options:?}");
    }
}

#[test]
fn a_rerun_names_a_second_cause() {
    let transform = "[[transform]]\nfrom = 't'\nto = 'o'\nprocessing = '30s'\n\
                     config = { auto.offset.reset = 'earliest', transaction.timeout.ms = 10000, max.poll.interval.ms = 20000 }";
    let text = scenario("", transform).replace("{ name = 't' }", "{ name = 't' }, { name = 'o' }");
    let parts =
        ["with transaction.timeout.ms=60000:", "never consumed (max.poll.interval.ms=20000 is less than"];
    assert_has(&reruns(&text, &[]).1, &parts);
}

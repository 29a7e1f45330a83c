//! Suites in CI: shards, merging, resuming after `kill -9`, `--changed-since`, JUnit and GitHub.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use reports::{SuiteReport, json};

use crate::support::{CommandOutput, TINY, command, directory, read};

/// Returns a scenario that fails because its expected violation does not occur.
pub fn failing() -> String {
    TINY.replace("tiny", "failing")
        + "\n[expect]\nverdict = \"violation\"\ncheck = \"acked-writes-durable\"\n"
}

fn keys(dir: &Path, out: &str) -> Vec<String> {
    let suite: SuiteReport = json::read(&read(dir, &format!("{out}/suite.json"))).unwrap();
    suite.items.into_iter().map(|item| item.key).collect()
}

/// Runs the binary and asserts its exit code. A suite reuses only the results of the same executable.
fn ends(dir: &Path, line: &str, code: i32) -> CommandOutput {
    let ended =
        CommandOutput::from(command(dir, &line.split_whitespace().collect::<Vec<_>>()).output().unwrap());
    assert_eq!(ended.code, Some(code), "{line}: {ended:?}");
    ended
}

#[test]
fn merged_shards_equal_an_unsharded_suite() {
    let dir = directory(&[("s/tiny.toml", TINY), ("s/failing.toml", &(failing() + "seeds = \"some\"\n"))]);
    let dir = dir.path();
    ends(dir, "suite s --out whole", 1);
    // Shard 3 is empty, and shard 1 cannot know that no other seed shows the violation.
    for n in 1..=3 {
        ends(dir, &format!("suite s --shard {n}/3 --out parts/{n}"), 0);
    }
    assert!(ends(dir, "merge parts parts/1 --out all", 1).out.starts_with("FAIL  2 runs"));
    for file in ["suite.json", "failing/seed-1/report.json", "tiny/seed-1/report.json"] {
        assert_eq!(read(&dir.join("all"), file), read(&dir.join("whole"), file));
    }
    assert!(read(dir, "all/times.json").contains("\"failing\"") && !dir.join("parts/1/times.json").exists());
    fs::remove_dir_all(dir.join("parts/1/failing")).unwrap();
    assert!(ends(dir, "merge parts", 5).err.contains("lacks the report of the failing run failing/seed-1"));
}

#[test]
fn a_shard_whose_scenario_has_become_invalid_leaves_no_stale_result() {
    let dir = directory(&[("s/tiny.toml", TINY)]);
    let dir = dir.path();
    ends(dir, "suite s --shard 1/1 --junit junit.xml", 0);
    fs::write(dir.join("s/tiny.toml"), "oops").unwrap();
    ends(dir, "suite s --shard 1/1 --junit junit.xml", 65);
    assert!(ends(dir, "merge kafkasim-out", 65).out.contains("0 runs: 0 as expected; 1 invalid scenario"));
    assert!(read(dir, "junit.xml").contains("<failure "));
}

#[test]
fn an_incomplete_merge_names_the_problem_and_writes_nothing() {
    let dir = directory(&[("s/tiny.toml", TINY)]);
    let dir = dir.path();
    let refused = |dirs: &str, why: &str| {
        let ended = ends(dir, &format!("merge {dirs} --junit junit.xml"), 5);
        assert!(ended.err.contains(why) && ended.out.is_empty(), "{why}: {ended:?}");
        assert!(!dir.join("kafkasim-out").exists() && !dir.join("junit.xml").exists());
    };
    let shard = |rest: &str| ends(dir, &format!("suite s --seeds {rest}"), 0);
    shard("1..2 --shard 1/2 --out a");
    refused("s", "no shard found under s");
    refused("a", "shard 2/2 is missing");
    shard("1..3 --shard 2/2 --out b");
    refused("a b", "b/shard-2-of-2 is from another suite (other scenarios or seeds)");
    shard("1..2 --shard 2/2 --out b");
    shard("1..2 --shard 2/2 --out c");
    refused("a b c", "shard 2/2 appears twice");
    shard("1..2 --shard 3/3 --out d");
    refused("a b d", "d/shard-3-of-3 is from another number of shards");
    let journal = read(dir, "b/shard-2-of-2/journal.jsonl");
    for (text, why) in [
        (&journal[..journal.len() - 20], "lacks 1 run (tiny/seed-2)"),
        (&journal[..20], "journal.jsonl:1 is not a valid shard header"),
        (&journal.replace("tiny/", "../"), "journal.jsonl:1 is not a valid shard header"),
        (&journal.replace(env!("CARGO_PKG_VERSION"), "0.0.0"), "another version (0.0.0 from sources b3:"),
        (&journal.replace("\"build\":\"b3:", "\"build\":\""), "another build"),
        (&journal.replace("[\"tiny/seed-2\"]", "[]"), "some runs are in no shard"),
    ] {
        fs::write(dir.join("b/shard-2-of-2/journal.jsonl"), text).unwrap();
        refused("a b", why);
    }
    fs::write(dir.join("s/tiny.toml"), TINY.replace("20/s", "10/s")).unwrap();
    shard("1..2 --shard 2/2 --out b");
    refused("a b", "files or options differ");
    assert!(ends(dir, "merge a nowhere", 74).err.contains("nowhere"));
    ends(dir, "merge a c", 0);
}

#[test]
fn shards_are_balanced_by_the_times_of_the_last_run() {
    let [a, b] = ["a", "b"].map(|name| TINY.replace("tiny", name));
    let times = r#"{ "a": 1, "b": 1, "tiny": 9 }"#;
    let dir =
        directory(&[("s/a.toml", &a), ("s/b.toml", &b), ("s/tiny.toml", TINY), ("timed/times.json", times)]);
    ends(dir.path(), "suite s --shard 2/2 --out timed", 0);
    assert_eq!(keys(dir.path(), "timed/shard-2-of-2"), ["a/seed-1", "b/seed-1"]);
    ends(dir.path(), "suite s --shard 1/2 --out plain", 0);
    assert!(
        ends(dir.path(), "merge plain timed", 5)
            .err
            .contains("a/seed-1 is assigned to both shard 1/2 and shard 2/2")
    );
    ends(dir.path(), "suite s --shard 1/2 --out plain --times timed/times.json", 0);
    ends(dir.path(), "merge plain timed", 0);
}

#[test]
fn the_same_command_resumes_after_kill_9() {
    let dir = directory(&[("tiny.toml", TINY)]);
    let dir = dir.path();
    // The pipe has no reader, so the suite blocks at its end until it is killed.
    assert!(std::process::Command::new("mkfifo").arg(dir.join("pipe")).status().unwrap().success());
    let line = "suite . --seeds 1..8 -j 2 --github";
    let mut suite = command(dir, &line.split(' ').collect::<Vec<_>>());
    let mut child =
        suite.env("GITHUB_STEP_SUMMARY", "pipe").stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let done = || {
        fs::read_to_string(dir.join("kafkasim-out/journal.jsonl"))
            .unwrap_or_default()
            .matches("}}\n")
            .count()
            .saturating_sub(1)
    };
    while done() < 2 && child.try_wait().unwrap().is_none() {
        std::thread::yield_now();
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let before = done();
    assert!(ends(dir, line, 0).err.contains(&format!("{before} of 8 runs are done")));
    assert_eq!(done(), 8, "nothing ran twice");
    let resumed = read(dir, "kafkasim-out/suite.json");
    assert!(ends(dir, line, 0).err.starts_with("kafkasim: 0/8 runs"), "a finished suite restarts");
    assert_eq!(read(dir, "kafkasim-out/suite.json"), resumed);
}

#[test]
fn changed_since_runs_only_changed_inputs_and_keeps_failures() {
    let dir = directory(&[("s/tiny.toml", TINY), ("s/failing.toml", &failing())]);
    let dir = dir.path();
    let have_run = |out: &str| {
        ["failing", "tiny"].map(|name| dir.join(out).join(name).join("seed-1/run-meta.json").exists())
    };
    let since = |out: &str, more: &str| {
        ends(dir, &format!("suite s --changed-since old/suite.json --out {out} {more}"), 1);
        have_run(out)
    };
    ends(dir, "suite s --out old", 1);
    assert_eq!(since("same", ""), [false, false]);
    assert_eq!(read(dir, "same/suite.json"), read(dir, "old/suite.json"));
    ends(dir, "replay same/failing/seed-1/report.json", 1);
    assert_eq!(since("stricter", "--determinism-check"), [true, true]);

    let rebuilt = "cp \"$0\" other && echo >> other && ./other suite s --changed-since old --out rebuilt";
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", rebuilt, crate::support::binary()]).current_dir(dir).output().unwrap();
    assert_eq!(have_run("rebuilt"), [true, true]);

    fs::write(dir.join("s/tiny.toml"), TINY.replace("20/s", "10/s")).unwrap();
    assert_eq!(since("edited", ""), [false, true]);
    fs::remove_dir_all(dir.join("old/failing")).unwrap();
    assert_eq!(since("bare", ""), [true, true]);
}

#[test]
fn ci_outputs_have_the_location_and_replay_command_of_each_failure() {
    let idle = TINY.replace("tiny", "idle").replace("at    = \"4s\"", "when  = \"isr_size(t/0) < 1\"");
    let moves = TINY.replace("pause =", "shutdown =");
    let dir = directory(&[
        ("s/tiny.toml", &moves),
        ("s/failing.toml", &failing()),
        ("s/idle.toml", &idle),
        ("step.md", "before\n"),
    ]);
    let dir = dir.path();
    let mut suite = command(dir, &["suite", "s", "--junit", "junit.xml", "--github"]);
    let ended: CommandOutput = suite.env("GITHUB_STEP_SUMMARY", "step.md").output().unwrap().into();
    let line = |text: &str, start: &str| text.lines().position(|line| line.starts_with(start)).unwrap() + 1;
    for (name, line) in [("failing", line(&failing(), "[expect]")), ("idle", line(&idle, "when"))] {
        assert!(ended.out.contains(&format!("\n::error file=s/{name}.toml,line={line},")), "{ended:?}");
    }
    let junit = read(dir, "junit.xml");
    let summary = read(dir, "step.md");
    let counts = ["<testcase ", "<failure message=\"FAIL: ", "<error message=\"INCONCLUSIVE: "];
    assert_eq!(counts.map(|start| junit.matches(start).count()), [3, 1, 1], "{junit}");
    assert!(
        summary.starts_with("before\n## FAIL") && summary.contains("| `tiny` | 1 | 1 | 0 | "),
        "{summary}"
    );
    let again = "replay s/failing.toml:1";
    assert!([&junit, &summary, &ended.out].iter().all(|text| text.contains(again)));
    ends(dir, again, 1);

    fs::write(dir.join("s/failing.toml"), TINY.replace("rate ", "rat ")).unwrap();
    let ended = ends(dir, "suite s --github --format json", 65);
    let place = format!("::error file=s/failing.toml,line={},", line(TINY, "rate"));
    assert!(ended.out.starts_with('{') && ended.err.contains(&place), "{ended:?}");
}

#[test]
fn a_merge_annotates_the_invalid_files_of_its_shards() {
    let invalid = TINY.replace("tiny", "invalid").replace("rate ", "rat ");
    let dir = directory(&[("s/tiny.toml", TINY), ("s/invalid.toml", &invalid)]);
    ends(dir.path(), "suite ./s --shard 1/1", 65);
    let ended = ends(dir.path(), "merge kafkasim-out --github", 65);
    let line = TINY.lines().position(|line| line.starts_with("rate")).unwrap() + 1;
    assert!(ended.out.contains(&format!("::error file=s/invalid.toml,line={line},")), "{ended:?}");
}

#[test]
fn invalid_input_is_rejected_before_anything_is_written() {
    let dir = directory(&[("s/tiny.toml", TINY), ("cut.json", "{\n\"schema\": ")]);
    for (option, code, why) in [
        ("--shard 0/4", 64, "such as 3/16"),
        ("--seeds 0..18446744073709551615", 64, "use fewer seeds"),
        ("--junit s/tiny.toml", 64, "would be overwritten"),
        ("--times cut.json", 74, "line 2"),
        ("--changed-since cut.json", 74, "cut.json: not a kafkasim.suite/3"),
        ("--changed-since nowhere", 74, "omit --changed-since"),
    ] {
        let ended = ends(dir.path(), &format!("suite s {option}"), code);
        assert!(ended.err.contains(why) && !dir.path().join("kafkasim-out").exists(), "{ended:?}");
    }
}

//! `shrink`, `explain`, `diff` and `regress`.

use std::fs;

use reports::json;
use reports::model::RunDiff;
use tempfile::TempDir;

use super::support::{TINY, directory, kafkasim, read, root};

const REPORT: &str = "kafkasim-out/tiny/seed-5/report.json";
const COMMANDS: [&[&str]; 3] = [&["shrink"], &["explain"], &["regress", "add"]];

/// A directory in which a run has failed.
fn red() -> TempDir {
    let dir = directory(&[("tiny.toml", TINY)]);
    let run = ["run", "tiny.toml", "--seed", "5", "--set", "defects=[\"K01\"]"];
    assert_eq!(kafkasim(dir.path(), &run).code, Some(1));
    dir
}

#[test]
fn a_run_is_cut_down_to_a_file_that_shows_the_same_however_early_that_ends() {
    let (dir, file) = (red(), "kafkasim-out/shrunk/tiny.toml");
    for (arguments, is_early) in [(&["shrink", REPORT, "--runs", "2"][..], true), (&["shrink", file], false)]
    {
        let ended = kafkasim(dir.path(), arguments);
        assert!(ended.code == Some(0) && ended.out.starts_with("FAIL: "), "{ended:?}");
        assert_eq!(ended.out.contains("stopped early"), is_early, "{ended:?}");
        let again = kafkasim(dir.path(), &["run", file]);
        assert!(again.code == Some(1) && again.out.contains("  x quorum-"), "{again:?}");
    }
    assert!(!read(dir.path(), "kafkasim-out/shrunk/tiny-2.toml").contains("[[fault]]"));
}

#[test]
fn a_file_that_somebody_wrote_is_never_overwritten() {
    let dir = red();
    assert_eq!(kafkasim(dir.path(), &["shrink", REPORT, "--out", "."]).code, Some(0));
    for file in ["tiny.toml", REPORT] {
        assert_eq!(kafkasim(dir.path(), &["replay", REPORT, "--html", file]).code, Some(64));
    }
    assert_eq!(read(dir.path(), "tiny.toml"), TINY);
}

#[test]
fn a_green_run_has_no_cause() {
    let dir = directory(&[("tiny.toml", TINY)]);
    for command in COMMANDS {
        let ended = kafkasim(dir.path(), &[command, &["tiny.toml"]].concat());
        assert!(ended.code == Some(2) && ended.out.starts_with("INCONCLUSIVE: nothing to "), "{ended:?}");
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "there is nothing to keep");
}

#[test]
fn a_report_of_another_version_or_half_of_one_is_refused_with_the_remedy() {
    let dir = red();
    let text = read(dir.path(), REPORT);
    let other = text.replace("kafkasim.report/1", "kafkasim.report/2");
    for (bad, place) in [(&text[..text.len() / 2], " at line "), (&other, "found `kafkasim.report/2`")] {
        fs::write(dir.path().join("bad.json"), bad).unwrap();
        for command in COMMANDS.into_iter().chain([&["diff", REPORT][..]]) {
            let ended = kafkasim(dir.path(), &[command, &["bad.json"]].concat());
            assert!(
                ended.code == Some(74) && ended.err.contains(place) && ended.err.contains("again"),
                "{ended:?}"
            );
        }
    }
}

#[test]
fn the_replaced_disk_is_explained_as_the_readme_shows() {
    let ended = kafkasim(&root(), &["explain", "replaced-disk", "--runs", "5"]);
    assert!(ended.code == Some(0) && ended.out.starts_with("PERMITTED: "), "{ended:?}");
    assert!(read(&root(), "README.md").contains(&ended.out), "{}", ended.out);
}

#[test]
fn two_runs_part_where_their_files_do() {
    let dir = red();
    let same = kafkasim(dir.path(), &["diff", REPORT, "tiny.toml:5", "--set", "defects=[\"K01\"]"]);
    assert!(same.code == Some(0) && same.out.starts_with("SAME: "), "{same:?}");

    let ended = kafkasim(
        dir.path(),
        &["diff", "tiny.toml", "tiny.toml", "--set", "fault.stop.for=2s", "--format", "json"],
    );
    let diff: RunDiff = json::read(&ended.out).unwrap();
    assert_eq!((ended.code, diff.causes.len(), diff.causes[0].what.as_str()), (Some(1), 1, "fault.0.for"));
    let [Some(first), _] = diff.first_event.unwrap() else { panic!("{ended:?}") };
    assert_eq!((first.t_us, first.what.as_str()), (5_000_000, "fault stop#1 is over"));

    insta::assert_snapshot!(
        kafkasim(dir.path(), &["diff", "replaced-disk", "replaced-disk@two-in-sync"]).out
    );
}

#[test]
fn a_report_whose_file_has_changed_is_compared_by_its_results() {
    let dir = red();
    fs::write(dir.path().join("tiny.toml"), TINY.replace("20/s", "10/s")).unwrap();
    let diff: RunDiff =
        json::read(&kafkasim(dir.path(), &["diff", REPORT, "tiny.toml:5", "--format", "json"]).out).unwrap();
    assert!(!diff.is_replayed && diff.first_event.is_none(), "{diff:?}");
    assert!(diff.results.iter().any(|row| row.what == "records written"), "{diff:?}");
}

#[test]
fn a_regression_is_kept_as_long_as_it_shows_something() {
    let dir = red();
    let says = |arguments: &[&str], code, words: &str| {
        let ended = kafkasim(dir.path(), arguments);
        assert!(ended.code == Some(code) && ended.out.contains(words), "{ended:?}");
    };
    let file = "scenarios/regressions/001-vote.toml";
    says(&["regress", "add", REPORT, "--name", "vote"], 0, file);
    says(&["regress", "add", REPORT], 0, "kept already");
    says(&["suite", "scenarios"], 0, "PASS");
    fs::write(dir.path().join("scenarios/regressions/guard.toml"), TINY).unwrap();
    says(&["regress", "run"], 0, &format!("shows   {file}"));
    says(&["regress", "prune"], 0, "2 of 2");

    let text = read(dir.path(), file);
    let expect_another =
        |line| if str::starts_with(line, "check = ") { "check = \"log-matching\"" } else { line };
    fs::write(dir.path().join(file), text.lines().map(expect_another).collect::<Vec<_>>().join("\n"))
        .unwrap();
    says(&["regress", "run"], 1, "BROKEN");
    says(&["regress", "prune"], 0, "2 of 2");

    fs::write(dir.path().join(file), text.replacen(": ", ": once upon a time ", 1)).unwrap();
    says(&["regress", "run"], 1, "not for the reason");

    let mended = text.replace("\"K01\"", "");
    fs::write(dir.path().join(file), &mended).unwrap();
    says(&["regress", "run"], 1, &format!("GONE    {file}"));
    says(&["regress", "prune"], 0, "1 of 2");
    assert_eq!(read(dir.path(), "kafkasim-out/pruned/001-vote.toml"), mended);
    says(&["regress", "run"], 0, "1 of 1");
}

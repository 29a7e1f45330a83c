//! The exit codes of the binary.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use reports::SuiteReport;

use crate::support::{TINY, command, directory, kafkasim, read, root};

#[test]
fn as_expected_is_0() {
    let dir = directory(&[("tiny.toml", TINY)]);
    let ended = kafkasim(dir.path(), &["run", "tiny.toml"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(
        ended.out.starts_with("PASS  ") && ended.out.contains("\ntiny   Kafka 4.4   seed 1"),
        "{ended:?}"
    );
}

#[test]
fn an_expected_violation_that_is_absent_is_1() {
    let text = format!("{TINY}\n[expect]\nverdict = \"violation\"\ncheck = \"leader-complete\"\n");
    let dir = directory(&[("tiny.toml", &text)]);
    let ended = kafkasim(dir.path(), &["run", "tiny.toml"]);
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(ended.out.starts_with("FAIL"), "{ended:?}");
}

#[test]
fn faults_without_effect_are_2() {
    let dir = directory(&[("tiny.toml", TINY)]);
    let ended = kafkasim(dir.path(), &["run", "tiny.toml", "--inert-faults"]);
    assert_eq!(ended.code, Some(2), "{ended:?}");
    assert!(ended.out.starts_with("INCONCLUSIVE"), "{ended:?}");
}

#[test]
fn a_suite_whose_faults_have_no_effect_is_2() {
    let dir = directory(&[("s/tiny.toml", TINY)]);
    let ended = kafkasim(dir.path(), &["suite", "s", "--seeds", "1..2", "--inert-faults"]);
    assert_eq!(ended.code, Some(2), "{ended:?}");
}

#[test]
fn a_run_that_is_stopped_early_is_2() {
    let dir = directory(&[("tiny.toml", TINY)]);
    // Stop before the fault, and while the cluster settles.
    for until in ["3s", "9s"] {
        let ended = kafkasim(dir.path(), &["run", "tiny.toml", "--until", until]);
        assert_eq!(ended.code, Some(2), "{ended:?}");
    }
}

#[test]
fn a_topic_with_only_cordoned_log_directories_is_65() {
    let dir = directory(&[("tiny.toml", TINY)]);
    let ended =
        kafkasim(dir.path(), &["run", "tiny.toml", "--set", r#"broker.config.cordoned.log.dirs="*""#]);
    assert!(ended.code == Some(65) && ended.err.contains("leaves only 0 brokers"), "{ended:?}");
}

#[test]
fn nothing_selected_is_4() {
    let dir = directory(&[]);
    std::fs::create_dir(dir.path().join("empty")).unwrap();
    let ended = kafkasim(dir.path(), &["suite", "empty"]);
    assert_eq!(ended.code, Some(4), "{ended:?}");
    assert!(ended.err.contains("nothing selected"), "{ended:?}");
}

#[test]
fn an_invalid_command_line_is_64() {
    let dir = directory(&[("tiny.toml", TINY)]);
    for arguments in [
        &[][..],
        &["frobnicate"],
        &["run"],
        &["run", "tiny.toml", "--seeds", "5..3"],
        &["run", "tiny.toml", "--seed", "1", "--seeds", "1..2"],
        &["run", "tiny.toml", "--until", "later"],
        &["run", "tiny.toml", "--set", "cluster.brokers"],
        &["list", "everything"],
    ] {
        let ended = kafkasim(dir.path(), arguments);
        assert_eq!(ended.code, Some(64), "{arguments:?}: {ended:?}");
        assert_eq!(ended.out, "", "{arguments:?}");
    }
}

#[test]
fn help_and_typos_suggest_first_commands() {
    for (arguments, hint) in [
        (&[][..], "Usage: kafkasim"),
        (&["--help"], "Exit codes"),
        (&["-h"], "Usage: kafkasim"),
        (&["certif"], "similar"),
        (&["run", "replaced-dsk"], "did you mean `replaced-disk`?"),
    ] {
        let ended = kafkasim(&root(), arguments);
        let output = format!("{}{}", ended.out, ended.err);
        assert!(
            output.contains("kafkasim run replaced-disk") && output.contains(hint),
            "{arguments:?}: {output}"
        );
    }
}

#[test]
fn completion_scripts_list_the_commands() {
    let dir = directory(&[]);
    for shell in ["bash", "zsh", "fish"] {
        let ended = kafkasim(dir.path(), &["completions", shell]);
        assert!(ended.code == Some(0) && ended.out.contains("certify"), "{shell}: {ended:?}");
    }
}

#[test]
fn help_and_version_are_0() {
    let dir = directory(&[]);
    for arguments in [&["--help"][..], &["--version"], &["run", "--help"], &["help", "suite"]] {
        assert_eq!(kafkasim(dir.path(), arguments).code, Some(0), "{arguments:?}");
    }
}

#[test]
fn ten_errors_are_listed_and_are_65() {
    let text = read(&root(), "scenarios/tests/rejects/01-ten-mistakes.toml");
    let dir = directory(&[("ten.toml", &text)]);
    let ended = kafkasim(dir.path(), &["run", "ten.toml"]);
    assert_eq!(ended.code, Some(65), "{ended:?}");
    assert!(ended.err.contains("10 errors in ten.toml"), "{}", ended.err);
    assert!(ended.err.contains("did you mean"), "{}", ended.err);
    assert!(!dir.path().join("kafkasim-out").exists(), "nothing ran, so nothing is written");
}

#[test]
fn a_file_without_its_extension_and_a_directory_get_a_hint() {
    let dir = directory(&[("tiny.toml", TINY), ("mine/tiny.toml", TINY)]);
    for (name, hint) in [("tiny", "did you mean `tiny.toml`?"), ("mine", "use `kafkasim suite`")] {
        let ended = kafkasim(dir.path(), &["run", name]);
        assert!(ended.code == Some(74) && ended.err.contains(hint), "{name}: {ended:?}");
    }
}

#[test]
fn an_unknown_variant_is_65_and_an_unknown_path_too() {
    let dir = directory(&[("tiny.toml", TINY)]);
    for arguments in [["--variant", "nope"], ["--set", "cluster.brokrs=1"]] {
        let ended = kafkasim(dir.path(), &["run", "tiny.toml", arguments[0], arguments[1]]);
        assert_eq!(ended.code, Some(65), "{arguments:?}: {ended:?}");
    }
}

#[test]
fn an_invalid_file_of_a_suite_is_a_failed_case_and_the_others_run() {
    let dir = directory(&[
        ("s/a.toml", "format = 1\nname = \"a\"\nx = 1\n"),
        ("s/b.toml", "format = 1\nname = \"b\"\ny = 1\n"),
        ("s/tiny.toml", TINY),
    ]);
    let ended = kafkasim(dir.path(), &["suite", "s", "--junit", "junit.xml"]);
    assert_eq!(ended.code, Some(65), "{ended:?}");
    assert!(ended.err.contains("a.toml") && ended.err.contains("b.toml"), "{}", ended.err);
    assert!(ended.out.starts_with("FAIL  1 run: 1 as expected; 2 invalid scenarios"), "{}", ended.out);
    let junit = std::fs::read_to_string(dir.path().join("junit.xml")).unwrap();
    assert_eq!(["<testcase ", "<failure "].map(|tag| junit.matches(tag).count()), [3, 2], "{junit}");
}

#[test]
fn an_unreadable_path_is_74_with_a_one_line_message() {
    let dir = directory(&[]);
    for arguments in [
        ["run", "missing.toml"],
        ["run", "scenarios/missing.toml"],
        ["suite", "missing"],
        ["replay", "missing/report.json"],
    ] {
        let ended = kafkasim(dir.path(), &arguments);
        assert_eq!(ended.code, Some(74), "{arguments:?}: {ended:?}");
        assert_eq!(ended.err.trim_end().lines().count(), 1, "{arguments:?}: {ended:?}");
    }
}

#[test]
fn a_misspelled_scenario_name_is_74_with_a_suggestion() {
    let ended = kafkasim(directory(&[]).path(), &["run", "failover/leader-crsh"]);
    assert_eq!(ended.code, Some(74), "{ended:?}");
    assert!(ended.err.contains("did you mean `failover/leader-crash`?"), "{ended:?}");
}

#[test]
fn the_exit_code_is_kept_if_standard_error_is_closed() {
    let dir = directory(&[("tiny.toml", TINY)]);
    for (arguments, code) in [(&["run", "tiny.toml", "--set", "cluster.brokers=0"][..], 65), (&["run"], 64)] {
        let (reader, closed) = std::io::pipe().unwrap();
        drop(reader);
        let status = command(dir.path(), arguments).stderr(closed).status().unwrap();
        assert_eq!(status.code(), Some(code), "{arguments:?}");
    }
}

#[test]
fn an_output_directory_that_is_a_file_is_74_and_stays_a_file() {
    let dir = directory(&[("tiny.toml", TINY), ("results", "mine\n")]);
    for arguments in [&["run", "tiny.toml", "--out", "results"][..], &["suite", ".", "--out", "results/x"]] {
        let ended = kafkasim(dir.path(), arguments);
        assert_eq!(ended.code, Some(74), "{ended:?}");
        assert_eq!((ended.out.as_str(), ended.err.trim_end().lines().count()), ("", 1), "{ended:?}");
    }
    assert_eq!(read(dir.path(), "results"), "mine\n");
    let names = std::fs::read_dir(dir.path()).unwrap().count();
    assert_eq!(names, 2, "nothing half-written is left");
}

#[test]
fn an_interrupted_suite_is_130_and_writes_partial_results() {
    let dir = directory(&[("s/tiny.toml", TINY)]);
    let mut child = command(dir.path(), &["suite", "s", "--seeds", "1..1000"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    let mut progress = BufReader::new(child.stderr.take().unwrap());
    // The first progress line is printed after the Ctrl-C handler is installed.
    let mut line = String::new();
    progress.read_line(&mut line).unwrap();
    assert_eq!(line, "kafkasim: 0/1000 runs\n");
    let killed = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(killed.success());
    let mut rest = String::new();
    progress.read_to_string(&mut rest).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130), "{rest}");
    let suite: SuiteReport = reports::json::read(&read(dir.path(), "kafkasim-out/suite.json")).unwrap();
    assert!(!suite.complete);
    assert!(suite.counts.total < 1_000, "{:?}", suite.counts);
    for item in &suite.items {
        let report = read(dir.path(), &format!("kafkasim-out/{}/report.json", item.key));
        assert_eq!(item.report_digest, Some(reports::digest::of_bytes(report.as_bytes())));
    }
}

#[test]
fn an_interrupted_run_is_130_and_says_that_there_is_no_report() {
    let long = TINY.replace("for  = \"6s\"", "for  = \"10h\"").replacen(
        "\n[cluster]",
        "time_limit = \"20h\"\n[cluster]",
        1,
    );
    let dir = directory(&[("long.toml", &long)]);
    let mut child = command(dir.path(), &["run", "long.toml"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    // The directory is created after the Ctrl-C handler is installed and before the run starts.
    let out = dir.path().join("kafkasim-out");
    while !out.exists() && child.try_wait().unwrap().is_none() {
        std::thread::yield_now();
    }
    let killed = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(killed.success());
    let ended = child.wait_with_output().unwrap();
    let err = String::from_utf8(ended.stderr).unwrap();
    assert_eq!(ended.status.code(), Some(130), "{err}");
    assert_eq!(err, "kafkasim: interrupted; no report is written for an incomplete run\n");
}

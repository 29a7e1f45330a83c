//! `kafkasim certify`.

use reports::model::{Anomaly, Certificate, FaultTypeResult};

use crate::support::{TINY, directory, kafkasim};

const QUICK: &str = "[broker.config]\nbroker.session.timeout.ms = 900\nbroker.heartbeat.interval.ms = 150";

/// A scenario with one replica, and a producer whose sends expire after three seconds.
const OWN: &str = r#"format = 1
name = "own"
timing = "regular"
cluster = { brokers = 1, controllers = 1, mode = "isolated" }
topic = [{ name = "orders" }]
producer = [{ topic = "orders", rate = "5/s", config = { request.timeout.ms = 1000, delivery.timeout.ms = 3000 } }]"#;

/// The time limit expires before the first run starts.
#[test]
fn a_search_without_runs_is_inconclusive() {
    let dir = directory(&[]);
    for command in ["explore quickstart --time 0s", "explore --time 0s"] {
        let ended = kafkasim(dir.path(), &command.split(' ').collect::<Vec<_>>());
        assert!(ended.code == Some(2) && ended.out.starts_with("INCONCLUSIVE  0 "), "{command}: {ended:?}");
    }
}

#[test]
#[ignore = "a campaign"]
fn a_result_worse_than_the_expected_certificate_exits_with_1() {
    let dir = directory(&[("tiny.toml", &format!("{TINY}\n{QUICK}"))]);
    let certify = |only: &str, more: &[&str]| {
        kafkasim(dir.path(), &[&["certify", "tiny.toml", "--only", only, "--format", "json"], more].concat())
    };
    let ended = certify("of all", &["--outage", "2s"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let mut certificate: Certificate = reports::json::read(&ended.out).unwrap();
    assert!(
        certificate.fault_duration_us == 2_000_000 && certificate.results[0].span_us > 0,
        "{certificate:?}"
    );
    let lost = certificate.results[0].anomalies[&Anomaly::Lost];
    assert!(certificate.results[0].files[0].ends_with("power-loss-of-all-machines-lost.toml"));
    let shown = kafkasim(dir.path(), &["run", &certificate.results[0].files[0]]);
    assert!(shown.out.starts_with(&format!("HARM  topic t: {lost} record")), "{lost}: {shown:?}");

    let path = format!("kafkasim-out/certify/{}/certificate.json", certificate.scenario);
    assert_eq!(certify("of all", &["--expect", &path]).code, Some(64), "it would be overwritten");
    let again = |only, certificate: &Certificate| {
        std::fs::write(dir.path().join("expected.json"), reports::json::to_canonical_json(certificate))
            .unwrap();
        certify(only, &["--expect", "expected.json", "--outage", "2s"])
    };
    assert_eq!(again("of all", &certificate).code, Some(0));
    assert_eq!(again("Produce response", &certificate).code, Some(4), "nothing would be compared");
    certificate.results[0].anomalies.clear();
    let weaker = again("of all", &certificate);
    assert_eq!(weaker.code, Some(1), "{weaker:?}");
    assert!(weaker.err.contains("weaker than expected: power loss of all machines"), "{weaker:?}");
}

#[test]
fn twice_tries_every_pair_and_a_time_limit_marks_lines_incomplete() {
    let dir = directory(&[("tiny.toml", &format!("{TINY}\n{QUICK}"))]);
    let only = ["--only", "Produce response", "--only", "of all"];
    let rest = ["--twice", "--time", "1ms", "--format", "json"];
    let ended = kafkasim(dir.path(), &[&["certify", "tiny.toml"], &only[..], &rest].concat());
    let certificate: Certificate = reports::json::read(&ended.out).unwrap();
    let names: Vec<&str> = certificate.results.iter().map(|line| line.fault_type.as_str()).collect();
    assert_eq!(names.len(), 2 + 4, "{names:?}");
    assert_eq!(names[3], "power loss of all machines, then any 1 Produce response lost");
    assert!(ended.code == Some(2) && certificate.results.iter().all(|line| !line.is_complete), "{ended:?}");
}

/// Certifies a scenario with these faults, and returns the exit code and the lines for those faults.
fn certify_faults(faults: &str) -> (Option<i32>, Vec<FaultTypeResult>) {
    let dir = directory(&[("own.toml", &format!("fault = [{faults}]\n{OWN}\n{QUICK}"))]);
    let ended = kafkasim(
        dir.path(),
        &["certify", "own.toml", "--only", "file's", "--window", "2ms", "--format", "json"],
    );
    let certificate: Certificate = reports::json::read(&ended.out).unwrap_or_else(|_| panic!("{ended:?}"));
    for file in certificate.results.iter().flat_map(|line| &line.files) {
        assert!(kafkasim(dir.path(), &["run", file]).out.starts_with("HARM"), "{file}");
    }
    (ended.code, certificate.results)
}

#[test]
fn a_fault_of_the_scenario_keeps_its_duration() {
    let (_, lines) = certify_faults(r#"{ at = "1s", partition = { isolate = "clients" }, for = "6s" }"#);
    assert!(lines.iter().all(|line| line.anomalies.contains_key(&Anomaly::Failed)), "{lines:?}");
}

#[test]
fn a_dependent_fault_runs_only_in_the_unmodified_scenario() {
    let (code, lines) = certify_faults(
        r#"{ at = "1s", pause = { target = "broker(0)", as = "one" }, for = "1ms" },
        { at = "2s", crash = { target = "$one", mode = "wipe" }, for = "1s" }"#,
    );
    let [wipe, written] = &lines[..] else { panic!("{lines:?}") };
    assert_eq!(
        (code, wipe.runs, wipe.incomplete_reason.as_deref()),
        (Some(2), 0, Some("its target depends on another fault"))
    );
    assert!(written.runs == 1 && written.anomalies.contains_key(&Anomaly::Lost), "{written:?}");
}

#[test]
fn a_fault_without_effect_is_inconclusive() {
    let text = format!("{OWN}\n{QUICK}\n[[fault]]\nat = \"1s\"\nhold = {{ message = \"EndTxn request\" }}");
    let dir = directory(&[("own.toml", &text)]);
    let ended = kafkasim(dir.path(), &["certify", "own.toml", "--only", "hold"]);
    assert!(ended.out.starts_with("INCONCLUSIVE") && ended.out.contains("it never took effect"), "{ended:?}");
    assert_eq!(
        kafkasim(dir.path(), &["certify", "own.toml", "--only", "hold", "--only", "flood"]).code,
        Some(4)
    );
}

#[test]
fn a_scenario_without_a_producer_is_inconclusive() {
    let dir = directory(&[("idle.toml", "format = 1\nname = \"idle\"\n[[topic]]\nname = \"orders\"")]);
    let ended = kafkasim(dir.path(), &["certify", "idle.toml"]);
    assert!(ended.code == Some(2) && ended.err.contains("add a [[producer]]"), "{ended:?}");
}

#[cfg(unix)]
#[test]
fn the_same_command_resumes_after_ctrl_c() {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    let dir = directory(&[("tiny.toml", &format!("{TINY}\n{QUICK}"))]);
    let arguments = ["certify", "tiny.toml", "--only", "1 crash", "--window", "5ms"];
    let mut first = crate::support::command(dir.path(), &arguments);
    let mut child = first.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut progress = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    progress.find(|line| line.ends_with(" faults")).unwrap();
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let [resumed, fresh] = [(); 2].map(|()| kafkasim(dir.path(), &arguments));
    assert!(
        resumed.err.contains("resuming after") && !fresh.err.contains("resuming"),
        "{resumed:?} {fresh:?}"
    );
    assert_eq!(resumed.out, fresh.out);
}

#[test]
fn a_fault_that_exceeds_a_limit_fails_and_its_file_repeats_that() {
    for (limit, is_exceeded) in [("5s", true), ("5m", false)] {
        let dir = directory(&[("a.toml", &format!("{OWN}\nexpect = {{ max_unavailable = '{limit}' }}"))]);
        let ended = kafkasim(
            dir.path(),
            &["certify", "a.toml", "--only", "1 crash", "--window", "20ms", "--format", "json"],
        );
        let line = reports::json::read::<Certificate>(&ended.out).unwrap().results.remove(0);
        assert!(line.runs > 0 && (ended.code == Some(1)) == is_exceeded, "{ended:?}");
        if is_exceeded {
            assert!(kafkasim(dir.path(), &["run", &line.files[0]]).out.contains("(max_unavailable)"));
        }
    }
}

/// A branch that equals an earlier one stops early, possibly between the crash of the leader and the election.
#[test]
#[ignore = "a campaign"]
fn a_crash_with_acks_1_loses_records_and_violates_no_check() {
    let text = "format = 1
        name = 'acks-one'
        timing = 'regular'
        topic = [{ name = 'orders', replication_factor = 3, config.min.insync.replicas = 2 }]
        producer = [{ topic = 'orders', rate = '100/s', records = 300, config = { acks = 1, enable.idempotence = false } }]";
    let ended = kafkasim(directory(&[("a.toml", text)]).path(), &["certify", "a.toml", "--only", "1 crash"]);
    assert!(ended.out.starts_with("HARM") && ended.out.contains("up to 126 records lost"), "{ended:?}");
}

//! `kafkasim certify`.

use reports::model::Certificate;

use super::support::{TINY, directory, kafkasim};

const QUICK: &str = "[broker.config]\nbroker.session.timeout.ms = 900\nbroker.heartbeat.interval.ms = 150";

/// All the time went into preparation.
#[test]
fn nothing_that_was_run_proves_nothing() {
    let dir = directory(&[]);
    for command in ["explore quickstart --time 0s", "soak --time 0s"] {
        let ended = kafkasim(dir.path(), &command.split(' ').collect::<Vec<_>>());
        assert!(ended.code == Some(2) && ended.out.starts_with("INCONCLUSIVE  0 "), "{command}: {ended:?}");
    }
}

#[test]
fn whatever_is_weaker_than_before_is_1() {
    let dir = directory(&[("tiny.toml", &format!("{TINY}\n{QUICK}"))]);
    let certify = |only: &str, more: &[&str]| {
        kafkasim(dir.path(), &[&["certify", "tiny.toml", "--only", only, "--format", "json"], more].concat())
    };
    let ended = certify("of all", &["--outage", "2s"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let mut certificate: Certificate = reports::json::read(&ended.out).unwrap();
    assert!(certificate.outage_us == 2_000_000 && certificate.lines[0].span_us > 0, "{certificate:?}");
    let lost = certificate.lines[0].harm[&reports::model::Anomaly::Lost];
    let shown = kafkasim(dir.path(), &["run", &certificate.lines[0].files[0]]);
    assert!(shown.out.starts_with(&format!("PERMITTED: {lost} record")), "{lost}: {shown:?}");

    let own = format!("kafkasim-out/certify/{}/certificate.json", certificate.scenario);
    assert_eq!(certify("of all", &["--expect", &own]).code, Some(64), "it would be written over");
    let again = |only, certificate: &Certificate| {
        std::fs::write(dir.path().join("expected.json"), reports::json::to_canonical_json(certificate))
            .unwrap();
        certify(only, &["--expect", "expected.json", "--outage", "2s"])
    };
    assert_eq!(again("of all", &certificate).code, Some(0));
    assert_eq!(again("answer", &certificate).code, Some(4), "nothing would be compared");
    certificate.lines[0].harm.clear();
    let weaker = again("of all", &certificate);
    assert_eq!(weaker.code, Some(1), "{weaker:?}");
    assert!(weaker.err.contains("weaker than expected: power loss of all machines"), "{weaker:?}");
}

#[test]
fn where_nothing_is_written_nothing_is_certified() {
    let dir = directory(&[("idle.toml", "format = 1\nname = \"idle\"\n[[topic]]\nname = \"orders\"")]);
    let ended = kafkasim(dir.path(), &["certify", "idle.toml"]);
    assert!(ended.code == Some(2) && ended.err.contains("add a [[producer]]"), "{ended:?}");
}

#[cfg(unix)]
#[test]
fn after_ctrl_c_the_same_command_goes_on() {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    let dir = directory(&[("tiny.toml", &format!("{TINY}\n{QUICK}"))]);
    let arguments = ["certify", "tiny.toml", "--only", "1 crash", "--window", "5ms"];
    let mut first = super::support::command(dir.path(), &arguments);
    let mut child = first.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut progress = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    progress.find(|line| line.ends_with(" troubles")).unwrap();
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let [resumed, anew] = [(); 2].map(|()| kafkasim(dir.path(), &arguments));
    assert!(resumed.err.contains("going on after") && !anew.err.contains("going on"), "{resumed:?} {anew:?}");
    assert_eq!(resumed.out, anew.out);
}

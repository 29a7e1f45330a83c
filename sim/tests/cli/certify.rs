//! `kafkasim certify`.

use reports::model::{Anomaly, Certificate, CertificateLine};

use super::support::{TINY, directory, kafkasim};

const QUICK: &str = "[broker.config]\nbroker.session.timeout.ms = 900\nbroker.heartbeat.interval.ms = 150";

/// One copy, and a producer that gives up after three seconds.
const OWN: &str = r#"format = 1
name = "own"
cluster = { brokers = 1, controllers = 1, mode = "isolated" }
topic = [{ name = "orders" }]
producer = [{ topic = "orders", rate = "5/s", config = { request.timeout.ms = 1000, delivery.timeout.ms = 3000 } }]"#;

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
    let lost = certificate.lines[0].harm[&Anomaly::Lost];
    assert!(certificate.lines[0].files[0].ends_with("power-loss-of-all-machines-lost.toml"));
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
fn twice_means_every_pair_and_a_budget_says_how_far_it_got() {
    let dir = directory(&[("tiny.toml", &format!("{TINY}\n{QUICK}"))]);
    let only = ["--only", "answer", "--only", "of all"];
    let rest = ["--twice", "--budget", "1ms", "--format", "json"];
    let ended = kafkasim(dir.path(), &[&["certify", "tiny.toml"], &only[..], &rest].concat());
    let certificate: Certificate = reports::json::read(&ended.out).unwrap();
    let names: Vec<&str> = certificate.lines.iter().map(|line| line.trouble.as_str()).collect();
    assert_eq!(names.len(), 2 + 4, "{names:?}");
    assert_eq!(names[3], "power loss of all machines, then any 1 answer to a producer lost");
    assert!(ended.code == Some(2) && certificate.lines.iter().all(|line| !line.is_complete), "{ended:?}");
}

/// The certificate of the file's own faults, which are these.
fn own(faults: &str) -> (Option<i32>, Vec<CertificateLine>) {
    let dir = directory(&[("own.toml", &format!("fault = [{faults}]\n{OWN}\n{QUICK}"))]);
    let ended = kafkasim(
        dir.path(),
        &["certify", "own.toml", "--only", "file's", "--window", "2ms", "--format", "json"],
    );
    let certificate: Certificate = reports::json::read(&ended.out).unwrap_or_else(|_| panic!("{ended:?}"));
    for file in certificate.lines.iter().flat_map(|line| &line.files) {
        assert!(kafkasim(dir.path(), &["run", file]).out.starts_with("PERMITTED"), "{file}");
    }
    (ended.code, certificate.lines)
}

#[test]
fn a_fault_of_the_file_lasts_as_long_as_it_says() {
    let (_, lines) = own(r#"{ at = "1s", partition = { isolate = "clients" }, for = "6s" }"#);
    assert!(lines.iter().all(|line| line.harm.contains_key(&Anomaly::Failed)), "{lines:?}");
}

#[test]
fn what_cannot_strike_alone_is_not_tried_and_the_file_as_written_is() {
    let (code, lines) = own(r#"{ at = "1s", pause = { target = "broker(0)", as = "one" }, for = "1ms" },
        { at = "2s", crash = { target = "$one", mode = "wipe" }, for = "1s" }"#);
    let [wipe, written] = &lines[..] else { panic!("{lines:?}") };
    assert_eq!(
        (code, wipe.tried, wipe.gap.as_deref()),
        (Some(2), 0, Some("it names whom another fault has struck"))
    );
    assert!(written.tried == 1 && written.harm.contains_key(&Anomaly::Lost), "{written:?}");
}

#[test]
fn a_fault_that_does_nothing_certifies_nothing() {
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

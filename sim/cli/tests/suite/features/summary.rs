//! Tests of what the summary says about applications, and of the limits of `[expect]`.

use crate::support::{TINY, assert_has, directory, kafkasim, read, root};

/// Returns a scenario of `deployments/` with another `[expect]` table and without its variants.
fn scenario(name: &str, expect: &str) -> String {
    let text = read(&root(), &format!("scenarios/deployments/{name}.toml"));
    format!("{}\n[expect]\n{expect}\n", text.split("[expect]").next().unwrap())
}

#[test]
fn the_timeline_has_every_broker_that_a_full_disk_stopped() {
    let full = r#"disk = { target = "brokers", mode = "full" }"#;
    let text = TINY.replace(r#"pause = "leader(t/0)""#, full).replace(r#""1s""#, r#""2s""#);
    let out = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml", "-v"]).out;
    let count =
        |words: &str| out.lines().filter(|line| line.starts_with("  ") && line.contains(words)).count();
    assert!(count(": exits: ") > 0 && count(": exits: ") == count("  exited "), "{out}");
}

#[test]
fn an_exceeded_limit_fails_a_suite_and_appears_in_junit_and_html() {
    let dir = directory(&[("a.toml", &scenario("slow-consumer", "max_lag = 45"))]);
    for arguments in [["suite", ".", "--junit", "out.xml"], ["run", "a.toml", "--html", "out.html"]] {
        let ended = kafkasim(dir.path(), &arguments);
        assert!(ended.code == Some(1) && ended.out.starts_with("FAIL"), "{ended:?}");
        assert_has(&read(dir.path(), arguments[3]), &["billing reached 55, expected at most 45 (max_lag)"]);
    }
    assert_has(&read(dir.path(), "out.html"), &["behind", "the application was still processing records"]);
}

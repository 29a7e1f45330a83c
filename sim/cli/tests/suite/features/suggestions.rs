//! What `run` advises for common incidents.

use crate::support::{assert_has, directory, fault, group, kafkasim, run, scenario};

/// Returns all output of a command on a scenario, on one line.
fn output(command: &str, text: &str, options: &[&str]) -> String {
    let ended = kafkasim(directory(&[("a.toml", text)]).path(), &[&[command, "a.toml"], options].concat());
    (ended.out + &ended.err).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_static_member_that_is_replaced_under_a_new_id_is_explained() {
    let update = fault("rolling_restart = { target = 'members(g)', replace_with = 'v' }");
    let tables = group("static = true") + &group("name = 'v'\nstatic = true") + &update;
    let text = scenario("", &tables);
    assert_has(&run(&text, 0), &["kept for the static member g-0"]);
    let hint = output("shrink", &text, &["--seed=1"]);
    let (_, limit) = hint.rsplit_once("--set ").expect("the output names a limit");
    assert_has(&output("run", &text, &["--set", limit]), &["FAIL", "max_unavailable"]);
}

#[test]
fn a_rate_of_zero_is_refused() {
    assert_has(
        &output("run", &scenario("", "").replace("2/s", "0/s"), &[]),
        &["a rate must be greater than 0"],
    );
}

//! An operator resets a group's offsets, or deletes the group.

use crate::support::{assert_has, directory, fault, group, kafkasim, scenario};

/// Returns a scenario in which the application `g` is down from 12 s to 22 s, and an operator acts at 20 s.
fn stopped(application: &str, admin: &str) -> String {
    let stop = fault("shutdown = 'members(g)'\nfor = '10s'");
    let tables = format!("{application}{stop}[[fault]]\nat = '20s'\nadmin = {{ {admin} }}\n");
    scenario("", &tables).replace("{ name = 't' }", "{ name = 't' }, { name = 'u' }")
}

fn reset(keys: &str) -> String {
    format!("reset_offsets = {{ group = 'g', {keys} }}")
}

#[test]
fn an_invalid_reset_is_an_error_in_the_file() {
    for (text, error) in [
        (stopped(&group(""), &reset("topic = 'u', to = 'latest'")), "group `g` does not read `u`"),
        (stopped(&group(""), &reset("to = 'latest', shift_by = 1")), "exactly one of"),
    ] {
        let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
        assert_has(&ended.err, &[error]);
    }
}

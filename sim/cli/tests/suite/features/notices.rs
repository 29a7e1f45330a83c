//! Failures that the summary names although the clients of the scenario may not notice them.

use crate::support::{directory, group, kafkasim, scenario};

#[test]
fn a_run_of_several_seeds_counts_exits() {
    let text = scenario("", &group("poison = { at = '5s', on_failure = 'crash' }"));
    let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml", "--seeds", "1..2"]);
    assert!(ended.out.contains("exits (an uncaught exception)"), "{ended:?}");
}

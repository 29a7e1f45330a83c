//! Random plans have summaries that fit on a screen.

use kafkasim::soak::Kind;

use crate::support::{directory, execute_one_seed};

fn assert_summaries_fit(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let files = directory(&[("a.toml", &kafkasim::soak::file(Kind::Mixed, seed))]);
        let out = execute_one_seed(files.path(), &["run", "a.toml", "--reruns=1"]).out;
        assert!(
            (5..=24).contains(&out.lines().count()) && out.lines().all(|line| line.chars().count() <= 80),
            "{out}"
        );
    }
}

#[test]
fn the_summaries_of_some_random_plans_fit_on_a_screen() {
    assert_summaries_fit(1..4);
}

#[test]
#[ignore = "a campaign"]
fn the_summaries_of_many_random_plans_fit_on_a_screen() {
    assert_summaries_fit(4..150);
}

//! Transforms whose processing outlasts their timeouts, or fails.

use crate::applications::{assert_caught, scenario};
use crate::summary::{assert_has, run};

/// Returns a transform of 40 records with these keys, whose transactions time out after 5 s.
fn transform(keys: &str) -> String {
    let table = format!(
        "[[transform]]\nname = 'x'\nfrom = 't'\nto = 'out'
         config.auto.offset.reset = 'earliest'\nconfig.transaction.timeout.ms = 5000\n{keys}"
    );
    scenario("records = 40", &table).replace("{ name = 't' }", "{ name = 't' }, { name = 'out' }")
}

const SLOW: &str = "slow_record = { at = '1s', takes = '20s' }\n";

#[test]
fn a_slow_record_aborts_its_transaction_at_every_attempt() {
    let parts = ["40 records never consumed in t/0", "transaction.timeout.ms=40000 prevents it"];
    assert_has(&run(&transform(SLOW), 1), &parts);
    assert_has(&run(&transform(SLOW).replace("ms = 5000", "ms = 40000"), 0), &["PASS"]);
    assert_has(&run(&transform(&SLOW.replace(" }", ", once = true }")), 0), &["aborted 1 transaction"]);
    let both = transform(&format!("{SLOW}config.max.poll.interval.ms = 10000"));
    assert_has(&run(&both, 1), &["max.poll.interval.ms=40000 with transaction.timeout.ms=40000 prevents it"]);
}

#[test]
fn a_stuck_transform_has_consumed_none_of_its_uncommitted_input() {
    assert_has(&run(&transform("processing = '30s'"), 1), &["40 records never consumed in t/0"]);
}

#[test]
fn a_transaction_that_ends_before_the_coordinators_next_check_commits() {
    let output = run(&transform("processing = '7500ms'"), 0);
    assert_has(&output, &["WARNING: the coordinator aborted", "0 at the end"]);
    // Each attempt meets the check again if it takes as long as the interval between two checks.
    assert_has(&run(&transform("processing = '10s'"), 1), &["PERMITTED", "never consumed in t/0"]);
}

#[test]
fn a_slow_transaction_does_not_explain_skipped_records() {
    let text = transform("slow_record = { at = '15s', takes = '20s' }\nconfig.max.poll.records = 2");
    assert_caught(&text, "C05", "group-reads-all");
}

#[test]
fn a_stuck_transform_does_not_explain_a_read_of_its_aborted_output() {
    let text = transform("processing_per_record = '3s'")
        .replace("records = 40", "records = 12")
        .replace("2/s", "50/s");
    assert_has(&run(&text, 1), &["never consumed in t/0"]);
    assert_caught(&text, "C04", "no-aborted-reads");
}

#[test]
fn a_poison_record_blocks_a_transform_unless_it_is_skipped() {
    for (reaction, effect) in [
        ("retry", "20 records never consumed in t/0"),
        ("crash", "x-0 exited (an uncaught exception)"),
        ("skip", "1 record never consumed in t/0"),
    ] {
        let text = transform(&format!("poison = {{ at = '10s', on_failure = '{reaction}' }}"));
        assert_has(
            &run(&text, 1),
            &["PERMITTED", effect, "group x always fails to process offset 20 of t/0"],
        );
    }
}

#[test]
fn a_poison_record_does_not_explain_other_records_that_a_transform_skips() {
    for reaction in ["retry", "crash", "skip"] {
        let keys =
            format!("poison = {{ at = '10s', on_failure = '{reaction}' }}\nconfig.max.poll.records = 1");
        assert_caught(&transform(&keys), "C05", "exactly-once");
    }
}

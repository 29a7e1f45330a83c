//! What people read: snapshots of the terminal sinks.

use super::support;
use reports::model::{
    Availability, Failover, Fault, IsrChange, Outcome, Panic, Seed, SuiteItem, SuiteReport, Verdict,
};
use reports::render::{self, Style};

fn narrow() -> Style {
    Style { colour: false, width: 80, ..Style::default() }
}

/// As with `-v`.
fn in_full() -> Style {
    Style { has_details: true, ..narrow() }
}

#[test]
fn everything_that_is_behind_a_pass() {
    insta::assert_snapshot!(render::run(&support::pass(), &in_full()));
}

#[test]
fn a_moment_without_reads_is_not_worth_a_word() {
    let mut report = support::pass();
    for (unread_us, is_told) in [(9_129_000, true), (999_999, false)] {
        let availability = Availability { unread_us, ..Availability::default() };
        report.availability.insert("orders/0".into(), availability);
        assert_eq!(
            render::run(&report, &narrow()).contains("reads of orders/0 stood still for 9.129s"),
            is_told
        );
    }
}

#[test]
fn promises() {
    insta::assert_snapshot!(render::promises(&support::promises(), &narrow()));
}

#[test]
fn an_anomaly_that_the_file_did_not_expect_is_no_pass() {
    let mut report = support::permitted_loss();
    report.expected.verdict = Verdict::Pass;
    report.outcome = Outcome::Unexpected;
    report.permitted_losses[0].prevented_by = Some("unclean.leader.election.enable=false".into());
    let other =
        reports::model::PermittedLoss { partition: "orders/1".into(), ..report.permitted_losses[0].clone() };
    report.permitted_losses.push(other);
    insta::assert_snapshot!(render::run(&report, &narrow()));
}

#[test]
fn what_was_lost_with_the_metadata_is_what_people_had_written() {
    let mut report = support::permitted_loss();
    report.clients.acked = 100;
    report.permitted_losses[0].partition = "__cluster_metadata/0".into();
    let text = render::run(&report, &Style { width: 160, ..narrow() });
    assert!(text.contains("100 acknowledged records were lost with the cluster's metadata ("), "{text}");
}

#[test]
fn a_run_that_cannot_be_trusted_is_no_pass() {
    let mut report = support::pass();
    report.exit_code = 3;
    report.warnings.push("two runs of this plan differ".into());
    let text = render::run(&report, &narrow());
    assert!(text.starts_with("FAIL: two runs of this plan differ"), "{text}");
}

#[test]
fn pass() {
    insta::assert_snapshot!(render::run(&support::pass(), &narrow()));
}

#[test]
fn violation() {
    insta::assert_snapshot!(render::run(&support::violation(), &narrow()));
}

#[test]
fn permitted_loss() {
    insta::assert_snapshot!(render::run(&support::permitted_loss(), &narrow()));
}

#[test]
fn inconclusive() {
    insta::assert_snapshot!(render::run(&support::inconclusive(), &narrow()));
}

#[test]
fn suite() {
    insta::assert_snapshot!(render::suite(&support::suite(), "kafkasim-out/", &narrow()));
}

#[test]
fn a_suite_compares_the_failovers_of_its_seeds() {
    let run = |seed: u64, waited_us| {
        let mut report = support::pass();
        (report.seed, report.failovers[0].unavailable_us) = (Seed(seed), Some(waited_us));
        report.sum_up();
        SuiteItem::of(&report, String::new())
    };
    let items = vec![run(1, 9_000_000), run(2, 4_000_000), run(3, 12_500_000)];
    let suite = SuiteReport::assemble(support::tool(), String::new(), true, items);
    let text = render::suite(&suite, "out", &Style::default());
    let line = text.lines().last().unwrap_or_default().split_whitespace().collect::<Vec<_>>();
    assert_eq!(line, ["failover/leader-crash@two-consumers", "3", "6", "0", "9.000s", "12.500s", "12.500s"]);
}

#[test]
fn a_suite_that_is_red_only_for_what_its_configuration_permits_says_so() {
    let item = |seed, outcome, permitted| SuiteItem {
        outcome,
        permitted,
        verdict: Verdict::PermittedLoss,
        exit_code: 1,
        ..SuiteItem::new("a", None, Seed(seed))
    };
    let first_line = |items: Vec<SuiteItem>| {
        let suite = SuiteReport::assemble(support::suite().tool, String::new(), true, items);
        render::suite(&suite, "out", &narrow()).lines().next().unwrap_or_default().to_owned()
    };
    let permitted = item(1, Outcome::Unexpected, true);
    let line = "PERMITTED  1 run: 0 as expected, 1 with anomalies that the configuration permits";
    assert_eq!(first_line(vec![permitted.clone()]), line);
    // The second one was to be a violation.
    let both = first_line(vec![permitted, item(2, Outcome::Unexpected, false)]);
    assert!(both.starts_with("FAIL  2 runs: 0 as expected, 1 unexpected, 1 with"), "{both}");
}

#[test]
fn an_interrupted_suite_says_so() {
    let whole = support::suite();
    let items = whole.items.into_iter().filter(|item| item.exit_code == 0).collect();
    let partial = SuiteReport::assemble(whole.tool, whole.plan_digest, false, items);
    let text = render::suite(&partial, "out", &narrow());
    assert!(text.starts_with("INTERRUPTED  3 runs: 3 as expected (interrupted"), "{text}");
}

#[test]
fn colours_change_nothing_but_colours() {
    for report in [support::pass(), support::violation(), support::permitted_loss(), support::inconclusive()]
    {
        let coloured = render::run(&report, &Style { colour: true, ..narrow() });
        assert!(coloured.contains('\u{1b}'));
        assert_eq!(without_ansi(&coloured), render::run(&report, &narrow()));
    }
}

fn without_ansi(text: &str) -> String {
    let mut out = String::new();
    let mut inside = false;
    for c in text.chars() {
        match (inside, c) {
            (false, '\u{1b}') => inside = true,
            (false, c) => out.push(c),
            (true, 'm') => inside = false,
            (true, _) => {}
        }
    }
    out
}

#[test]
fn an_unfired_fault_is_never_a_pass() {
    let text = render::run(&support::inconclusive(), &narrow());
    assert!(text.starts_with("INCONCLUSIVE"), "{text}");
}

#[test]
fn an_absent_violation_is_named() {
    let mut report = support::pass();
    report.expected.verdict = Verdict::Violation;
    report.expected.check = Some("log-matching".into());
    report.outcome = Outcome::Unexpected;
    let text = render::run(&report, &narrow());
    assert!(text.starts_with("FAIL"), "{text}");
    assert!(text.contains("FAIL: violation was expected, pass came"), "{text}");
}

#[test]
fn a_panic_is_in_the_reasons_and_in_the_timeline() {
    let mut report = support::violation();
    report.panics = vec![Panic {
        node: "broker-2".into(),
        event: 99,
        t_us: 5_000_000,
        message: "high watermark moved back".into(),
        location: Some("broker/src/replica/partition.rs:77".into()),
        asserted: true,
    }];
    let text = render::run(&report, &in_full());
    assert!(text.contains("x broker-2 panicked at broker/src/replica/partition.rs:77:"), "{text}");
    assert!(text.contains("5.000s  broker-2  PANIC high watermark moved back"), "{text}");
}

#[test]
fn a_long_timeline_keeps_the_evidence_and_says_what_it_left_out() {
    let mut report = support::violation();
    let change = |t_us| IsrChange { t_us, partition: "orders/0".into(), ..IsrChange::default() };
    report.isr_changes.extend((0..500).map(|second| change(second * 1_000_000)));
    let text = render::run(&report, &in_full());
    assert!(text.contains("offset 1204 overwritten"), "{text}");
    assert!(text.contains("process crash of broker-0"), "{text}");
    assert!(text.contains("more moments of less weight, all are in report.json"), "{text}");
    assert!(text.lines().count() < 100, "{text}");
}

#[test]
fn a_leader_that_stays_and_cannot_write_has_a_row() {
    let mut report = support::pass();
    assert!(!render::run(&report, &in_full()).contains("the leader stayed"));
    let window =
        reports::model::Window { from_us: 2_000_000, to_us: 48_000_000, why: "no answer".to_owned() };
    report.availability.entry("stalled/0".to_owned()).or_default().windows.push(window);
    let text = render::run(&report, &in_full());
    assert!(text.lines().any(|line| line.starts_with("  stalled/0") && line.ends_with("46.000s")), "{text}");
    assert!(text.contains("the leader stayed, and took no writes from 2.000s on"), "{text}");
}

#[test]
fn of_five_hundred_failovers_the_longest_are_named_and_all_are_summed_up() {
    let mut report = support::pass();
    let first = report.failovers[0].clone();
    let failover = |n: u64| Failover {
        partition: format!("orders/{n}"),
        unavailable_us: Some(n * 1_000_000),
        first_ack_us: first.fault_us.map(|fault| fault + n * 1_000_000),
        ..first.clone()
    };
    report.failovers = (1..=500).map(failover).collect();
    report.sum_up();
    let text = render::run(&report, &Style { width: 100, ..in_full() });
    let section: Vec<&str> = text
        .lines()
        .skip_while(|line| !line.starts_with("failovers"))
        .take_while(|line| !line.is_empty())
        .collect();
    insta::assert_snapshot!(section.join("\n"));
    assert!(section.iter().all(|line| line.chars().count() <= 100));
}

#[test]
fn the_replay_command_is_one_line_on_any_screen() {
    let report = support::violation();
    let command = report.reproduce.window.clone().unwrap();
    for width in [0, 20, 80, 200] {
        let text = render::run(&report, &Style { width, ..narrow() });
        assert!(text.lines().any(|line| line.ends_with(&command)), "{text}");
    }
}

#[test]
fn text_from_outside_cannot_steer_the_terminal() {
    let mut report = support::pass();
    report.scenario.name = "a\u{1b}]0;title\u{7}".into();
    report.warnings = vec!["b\u{1b}[2J".into()];
    report.faults =
        vec![Fault { id: "c\u{1b}[1m".into(), targets: vec!["\u{1b}n".into()], ..Fault::default() }];
    report.checks[0].name.push('\u{1b}');
    report.reach[0].want.push('\u{1b}');
    report.failovers[0].cause = Some("\u{1b}d".into());
    report.fingerprint.last.push('\u{9b}');
    let text = render::run(&report, &in_full());
    assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text:?}");
}

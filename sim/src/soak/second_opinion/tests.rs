use anomaly::Anomaly;
use reports::model::CheckResult;

use super::{CHECK, LOST, TRUNCATED, UNREAD, disagreement, expected_checks, record, run};
use crate::checks::{CHECKS, Level};
use crate::language::LANGUAGE;
use crate::plan::Plan;
use crate::seed::Seed;
use crate::soak::Kind;

/// A scenario with an injected defect that loses acknowledged records.
const LOSES_RECORDS: &str = include_str!("../../../../scenarios/museum/R01-truncate-to-high-watermark.toml");

fn plan(text: &str) -> Plan {
    Plan::build(&LANGUAGE.parse("plan.toml", text).unwrap(), Seed(1)).unwrap()
}

#[test]
fn a_loss_that_the_simulator_reports_is_no_disagreement() {
    let (outcome, find) = run(&plan(LOSES_RECORDS));
    assert!(outcome.check_results.findings.iter().any(|finding| finding.is_violated()));
    assert_eq!(find, None);
}

#[test]
fn a_loss_that_the_simulator_misses_is_a_disagreement() {
    let mut plan = plan(LOSES_RECORDS);
    for check in ["acked-writes-durable", "offsets-consistent"] {
        plan.checks.levels.insert(check.to_owned(), Level::Off);
    }
    let find = run(&plan).1.expect("a disagreement");
    assert_eq!(find.check, CHECK);
    assert!(find.summary.contains("acked-writes-durable]"), "{}", find.summary);
}

#[test]
fn every_expected_check_exists() {
    let rows = Anomaly::ALL
        .iter()
        .flat_map(|anomaly| [true, false].map(|is_acked| expected_checks(*anomaly, is_acked)));
    for check in rows.flatten().chain([&TRUNCATED, &UNREAD]) {
        assert!(CHECKS.iter().any(|row| row.name == *check), "{check}");
    }
}

fn file(kind: Kind, seed: u64) -> String {
    std::fs::read_to_string(format!("{}/tests/plans/{kind}-{seed}.toml", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn soak_plan(kind: Kind, seed: u64) -> Plan {
    Plan::build(&LANGUAGE.parse("plan.toml", &file(kind, seed)).unwrap(), Seed(seed)).unwrap()
}

/// Returns a soak plan whose situation needs these assignments of its two topics. The racks decide those of the internal ones.
fn placed_plan(seed: u64, assignments: [&str; 2], racks: &str) -> Plan {
    let mut parsed = LANGUAGE.parse("plan.toml", &file(Kind::Any, seed)).unwrap();
    for (index, assignment) in assignments.iter().enumerate() {
        parsed = parsed.apply_set(&format!("topic.{index}.assignment"), assignment).unwrap();
    }
    Plan::build(&parsed.apply_set("cluster.racks", racks).unwrap(), Seed(seed)).unwrap()
}

/// Asserts that the two checkers agree on a soak plan, and that a check has this result.
fn assert_agreement(seed: u64, check: &str, result: CheckResult) {
    assert_agreement_on(&soak_plan(Kind::Any, seed), check, result);
}

fn assert_agreement_on(plan: &Plan, check: &str, result: CheckResult) {
    let ((outcome, find), seed) = (run(plan), plan.seed);
    assert_eq!(find, None, "plan {seed}");
    let finding = outcome.check_results.findings.iter().find(|finding| finding.check == check).unwrap();
    assert_eq!(finding.result, result, "plan {seed}");
}

#[test]
fn a_duplicate_that_was_read_is_reported_although_an_election_removes_it() {
    let plan = placed_plan(10002, ["[[0], [1], [2], [0], [1]]", "[[2], [0]]"], "{}");
    assert_agreement_on(&plan, "no-duplicates", CheckResult::PermittedLoss);
}

#[test]
fn a_loss_with_acks_0_is_reported_although_older_records_were_deleted() {
    let parsed = LANGUAGE.parse("plan.toml", &file(Kind::Any, 10207)).unwrap();
    assert_agreement_on(
        &Plan::build(&parsed, Seed(1)).unwrap(),
        "writes-succeed",
        CheckResult::PermittedLoss,
    );
}

#[test]
fn a_loss_with_acks_1_is_reported_although_its_offsets_are_deleted_later() {
    for seed in [10932, 12266] {
        assert_agreement(seed, "acked-writes-durable", CheckResult::PermittedLoss);
    }
}

#[test]
fn a_reordering_is_reported_although_the_records_are_deleted_unread() {
    assert_agreement(12173, "producer-order", CheckResult::PermittedLoss);
}

#[test]
fn a_partition_without_a_leader_has_no_known_end() {
    assert_agreement(10598, "acked-writes-durable", CheckResult::Held);
}

#[test]
fn deleted_offsets_that_an_unclean_leader_uses_again_count_as_its_loss() {
    assert_agreement(10671, TRUNCATED, CheckResult::PermittedLoss);
}

#[test]
fn the_history_of_a_topic_ends_with_its_deletion() {
    // A stale broker serves a poll, a commit and a Produce request of the deleted topic.
    for seed in [20293, 20954, 30945] {
        assert_eq!(run(&soak_plan(Kind::Any, seed)).1, None, "plan {seed}");
    }
}

fn assert_no_violation(seed: u64) {
    let (outcome, find) = run(&soak_plan(Kind::Safe, seed));
    let violated = outcome.check_results.findings.iter().find(|finding| finding.is_violated());
    assert_eq!((violated, find), (None, None), "plan {seed}");
}

#[test]
fn an_aborted_copy_of_a_compacted_record_is_not_missing() {
    assert_no_violation(21010);
}

#[test]
fn a_run_waits_for_an_application_whose_output_topic_is_recreated() {
    assert_no_violation(21177);
}

#[test]
fn a_table_whose_input_topic_was_deleted_keeps_its_rows() {
    assert_no_violation(41047);
}

#[test]
fn records_behind_an_open_transaction_are_reported_as_unread() {
    let plan = placed_plan(300_659, ["[[4, 1]]", "[[2, 1, 4]]"], "{ a = [2, 3, 4], b = [0, 1] }");
    assert_agreement_on(&plan, "liveness", CheckResult::PermittedLoss);
}

#[test]
fn an_expired_producer_explains_a_late_retry_of_a_batch_that_had_failed() {
    assert_agreement(301_766, "no-duplicates", CheckResult::PermittedLoss);
}

#[test]
fn two_producers_recover_from_lost_transaction_state_separately() {
    assert_agreement(300_331, "groups-converge", CheckResult::PermittedLoss);
}

#[test]
fn a_stale_leader_does_not_replace_the_proposal_that_ends_a_reassignment() {
    assert_no_violation(314_618);
}

#[test]
fn an_expired_producer_of_a_stream_application_explains_duplicate_results() {
    assert_agreement(316_246, "stream-results", CheckResult::PermittedLoss);
}

#[test]
fn a_late_acknowledgement_of_a_stale_leader_does_not_make_another_record_lost() {
    assert_no_violation(1137);
}

#[test]
fn what_a_stale_leader_acknowledged_is_not_ordered_in_a_deleted_topic() {
    assert_no_violation(300_996);
}

#[test]
fn a_static_leader_does_not_assign_before_it_has_metadata() {
    let (outcome, _) = run(&soak_plan(Kind::Safe, 308_552));
    let reads = outcome.check_results.findings.iter().find(|finding| finding.check == "group-reads-all");
    assert_eq!(reads.map(|finding| finding.result), Some(CheckResult::Held));
}

#[test]
fn a_transaction_that_is_unread_in_an_unavailable_partition_is_reported() {
    let (outcome, find) = run(&soak_plan(Kind::Deployments, 619));
    assert_eq!(find, None);
    assert!(outcome.losses().iter().any(|(_, loss)| loss.cause.outage().is_some()));
}

#[test]
fn an_unavailable_partition_does_not_explain_a_torn_transaction_in_another() {
    const SCENARIO: &str = "format = 1
        name = 'a'
        cluster = { brokers = 2, controllers = 1, mode = 'isolated' }
        topic = [{ name = 'down', assignment = [[0]] }, { name = 'up', assignment = [[1]] }]
        producer = [{ topic = 'down', records = 2 }, { topic = 'up', records = 2 }]
        fault = [{ at = '8s', crash = 'broker(0)', for = 'forever' }]";
    const TORN: &str = r#"{"p":1,"ty":"ok","f":"txn","mops":[["send","down/0",0,1],["send","up/0",0,1]]}
        {"p":2,"ty":"ok","f":"poll","mops":[["poll",{"READ":[[0,1]]}]]}
        {"kind":"end","log_end":{"down/0":1,"up/0":1}}"#;
    let (outcome, mut history) = record(&plan(SCENARIO));
    history.sends.clear();
    history.lines = TORN.replace("READ", "up/0");
    assert_eq!(disagreement(&history, &outcome.check_results), None);
    history.lines = TORN.replace("READ", "down/0");
    let find = disagreement(&history, &outcome.check_results).expect("a disagreement");
    assert!(find.summary.contains("acked-writes-durable]"), "{}", find.summary);
}

#[test]
fn a_partition_with_unread_records_does_not_explain_the_loss_of_others() {
    const SCENARIO: &str = "format = 1
        name = 'a'
        cluster = { brokers = 1, controllers = 1, mode = 'isolated' }
        topic = [{ name = 't' }]
        producer = [{ topic = 't', records = 4 }]
        fault = [{ at = '8s', crash = 'broker(0)', for = 'forever' }]";
    const LOSS: &str = r#"{"p":1,"ty":"ok","f":"send","mops":[["send","t/0",2,VALUE]]}
        {"kind":"end","log_end":{"t/0":2}}"#;
    let (mut outcome, mut history) = record(&plan(SCENARIO));
    let lost = history.sends.iter().find(|send| send.offset == Some(2)).unwrap();
    history.lines = LOSS.replace("VALUE", &lost.value.0.to_string());
    for (unread, polled_to, is_explained) in
        [((2, 3), 0, true), ((3, 3), 0, false), ((0, 1), 0, false), ((-1, -1), 2, true), ((-1, -1), 3, false)]
    {
        let finding =
            outcome.check_results.findings.iter_mut().find(|finding| finding.check == UNREAD).unwrap();
        for loss in &mut finding.permitted {
            loss.offsets = unread;
        }
        for key in &mut history.keys {
            (key.end, key.polled_to) = (None, polled_to);
        }
        let find = disagreement(&history, &outcome.check_results);
        assert_eq!(find.is_none(), is_explained, "{unread:?} {polled_to}: {find:?}");
    }
}

#[test]
fn a_record_may_be_delivered_again_at_its_offset_only_if_its_loss_is_reported() {
    let mut plan = placed_plan(713_194, ["[[3, 2, 1, 4]]", "[[0], [1]]"], "{ a = [1, 3], b = [0, 2, 4] }");
    assert_eq!(run(&plan).1, None);
    plan.checks.levels.extend([LOST, TRUNCATED].map(|check| (check.to_owned(), Level::Off)));
    assert!(run(&plan).1.is_some());
}

#[test]
fn only_a_replaced_static_member_may_ignore_the_commits_of_its_generation() {
    let (outcome, mut history) = record(&soak_plan(Kind::Deployments, 711_257));
    assert_eq!(disagreement(&history, &outcome.check_results), None);
    history.lines = history.lines.replace(r#""gen":0"#, r#""gen":1"#);
    assert!(disagreement(&history, &outcome.check_results).is_some());
}

#[test]
fn a_write_without_acks_outdates_the_end_that_a_stopped_reader_has_seen() {
    let text = "format = 1
        name = 'a'
        topic = [{ name = 't' }]
        producer = [{ topic = 't', rate = '2/s', config.acks = 0 }]
        consumer = [{ topic = 't', config.auto.offset.reset = 'earliest' }]
        group = [{ id = 'g', topics = ['t'], has_offsets = true }]
        restart_policy = [{ target = 'clients', restart = false }]
        fault = [{ at = '6s', crash = 'client(c-0)' }]";
    assert_eq!(run(&plan(text)).1, None);
}

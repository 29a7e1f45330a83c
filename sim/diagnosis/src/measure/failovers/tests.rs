//! Tests of the measurements of failovers and availability.

use checks::fixture::*;
use plan::history::Acks;
use plan::trace::{CrashMode, WorldEvent};
use reports::model::Availability;

use super::*;
use crate::tests::diagnosed;

/// Returns a trace in which broker 0 crashes and is fenced, and broker 1 takes over. Each event takes one
/// millisecond.
fn failover() -> TraceBuilder {
    failover_as(Acks::All)
}

fn failover_as(acks: Acks) -> TraceBuilder {
    let mut trace = TraceBuilder::started(config());
    trace
        .write(0, &[1, 2], batch(0, 2, 0, 1))
        .commit(0, 0, 0, 2)
        .ack_as(acks, 0, values(1..3))
        .poll(0, values(1..3))
        .send(values(3..4));
    trace.crash(0, CrashMode::Process);
    trace
        .commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(0) })
        .elect(Some(1), 1, &[1, 2])
        .lead(1, 1, 2);
    trace
}

fn measured(trace: TraceBuilder) -> (Vec<Failover>, Availability) {
    let failovers = diagnosed(&trace).0.failovers;
    (failovers, trace.finish().measurements.availability.remove("orders/0").unwrap_or_default())
}

#[test]
fn the_times_of_a_failover_are_measured() {
    let mut trace = failover();
    let active = trace.at();
    trace.write(1, &[2], batch(2, 1, 1, 5)).ack(2, values(3..4)).poll(2, values(3..4));
    let end = trace.at();
    let (failovers, availability) = measured(trace);
    let [failover] = &failovers[..] else { panic!("{failovers:?}") };
    assert_eq!((failover.cause.as_deref(), failover.old_leader), (Some("crash-0#1"), Some(0)));
    assert_eq!((failover.new_leader, failover.old_epoch, failover.new_epoch), (Some(1), 0, 1));
    let before = |events: u64| Some(active.0 - events * 1_000);
    assert_eq!((failover.fault_us, failover.detected_us), (before(4), before(2)));
    assert_eq!((failover.detect_us, failover.elect_us), (Some(2_000), Some(1_000)));
    assert_eq!((failover.elected_us, failover.leader_active_us), (before(1), Some(active.0)));
    let acked = end.0 - 1_000;
    assert_eq!((failover.first_ack_us, failover.first_read_us), (Some(acked), Some(end.0)));
    let blocked = since(before(4), Some(acked));
    assert_eq!(failover.unavailable_us, blocked, "the record was sent before the fault");
    assert_eq!((availability.leaderless_us, availability.unwritable_us), (3_000, acked - active.0 + 3_000));
}

#[test]
fn a_late_acknowledgement_of_an_old_offset_still_ends_an_outage() {
    let mut trace = failover();
    trace
        .write(1, &[2], batch(2, 1, 1, 5))
        .wait(20_000)
        .elect(Some(2), 2, &[1, 2])
        .lead(2, 2, 3)
        .ack(2, values(3..4))
        .wait(30_000);
    assert_eq!(measured(trace).1.unwritable_us / 1_000_000, 20);
}

#[test]
fn an_acks_1_response_ends_a_failover_unless_a_producer_uses_acks_all() {
    for (before, after, is_acked) in [
        (Acks::Leader, Acks::Leader, true),
        (Acks::All, Acks::Leader, false),
        (Acks::Leader, Acks::None, false),
    ] {
        let mut trace = failover_as(before);
        trace.write(1, &[2], batch(2, 1, 1, 5)).ack_as(after, 2, values(3..4));
        let acked = trace.at();
        let (failovers, availability) = measured(trace);
        assert_eq!(failovers[0].first_ack_us, is_acked.then_some(acked.0), "{before:?} {after:?}");
        assert_eq!(availability.windows.len(), usize::from(is_acked), "{before:?} {after:?}");
    }
}

#[test]
fn with_acks_1_an_isolated_leader_is_an_outage_until_its_successor_acknowledges() {
    let mut trace = TraceBuilder::started(config());
    trace.send(values(1..3)).wait(9_000).elect(Some(1), 1, &[1, 2]).lead(1, 1, 0);
    trace.wait(15_000).ack_as(Acks::Leader, 0, values(1..3)).send(values(3..4));
    trace.wait(1_000).write(1, &[2], batch(0, 1, 1, 1)).ack_as(Acks::Leader, 0, values(3..4));
    assert_eq!(
        measured(trace).1.unwritable_us / 1_000_000,
        25,
        "counted from the first send, not from the election"
    );
}

#[test]
fn an_old_record_counts_if_the_old_leader_cannot_have_sent_it() {
    let mut dead = failover();
    let active = dead.at();
    dead.poll(1, values(2..3)).wait(1_000).poll(2, values(3..4));
    assert_eq!(measured(dead).0[0].first_read_us, Some(active.0 + 1_000));
    let mut alive = TraceBuilder::started(config());
    alive.write(0, &[1, 2], batch(0, 1, 0, 1)).commit(0, 0, 0, 1);
    alive.elect(Some(1), 1, &[0, 1, 2]).lead(1, 1, 1).poll(0, values(1..2)).poll(1, values(2..3));
    let second = alive.at();
    assert_eq!(
        measured(alive).0[0].first_read_us,
        Some(second.0),
        "the first may be a late response from the old leader"
    );
}

#[test]
fn a_read_pause_is_attributed_to_an_open_transaction() {
    for (is_open, because) in [(true, Some("read_committed waited for an open transaction")), (false, None)] {
        let mut config = config();
        config.producers[0].transactional_id = Some("copy".to_owned());
        let mut trace = TraceBuilder::started(config);
        trace.write(0, &[1, 2], batch(0, 1, 0, 1)).commit(0, 0, 0, 1).poll(0, values(1..2));
        let undecided = |trace: &mut TraceBuilder, offset| {
            trace.node(0, Observation::FirstUndecided { log: log(), offset });
        };
        trace.send(values(2..3));
        undecided(&mut trace, is_open.then_some(1));
        trace.wait(30_000);
        undecided(&mut trace, None);
        trace.poll(1, values(2..3));
        let (_, availability) = measured(trace);
        assert!(availability.unreadable_us >= 30_000_000);
        assert_eq!(availability.unreadable_reason.as_deref(), because);
    }
}

#[test]
fn a_partition_without_writes_has_no_unavailability_window() {
    let mut trace = TraceBuilder::started(config());
    trace.elect(Some(1), 1, &[0, 1, 2]).lead(1, 1, 0).wait(60_000).send(values(1..2));
    let sent = trace.at();
    trace.write(1, &[0, 2], batch(0, 1, 1, 1)).ack(0, values(1..2));
    let acked = trace.at();
    let (failovers, availability) = measured(trace);
    let failover = &failovers[0];
    assert_eq!((failover.cause.as_ref(), failover.fault_us, failover.detected_us), (None, None, None));
    let waited = acked.0 - sent.0;
    assert_eq!((failover.unavailable_us, failover.first_ack_us), (Some(waited), Some(acked.0)));
    assert_eq!((availability.leaderless_us, availability.unwritable_us), (0, waited));
}

#[test]
fn two_failovers_without_a_success_between_end_together_and_the_time_counts_once() {
    let mut trace = failover();
    let first_fault = trace.at().0 - 4_000;
    trace.crash(1, CrashMode::Process);
    let second_fault = trace.at().0 - 1_000;
    trace.elect(Some(2), 2, &[1, 2]).lead(2, 2, 2);
    trace.write(2, &[], batch(2, 1, 2, 5)).ack(2, values(3..4));
    let acked = trace.at().0;
    let (failovers, availability) = measured(trace);
    assert_eq!(failovers.iter().map(|failover| failover.first_ack_us).collect::<Vec<_>>(), [Some(acked); 2]);
    assert_eq!(failovers[0].unavailable_us, Some(acked - first_fault));
    assert_eq!(failovers[1].unavailable_us, Some(acked - second_fault));
    let [window] = &availability.windows[..] else { panic!("{:?}", availability.windows) };
    let waited = window.to_us - window.from_us;
    assert_eq!((availability.unwritable_us, waited), (waited, acked - first_fault - 1_000));
}

#[test]
fn an_isr_that_is_too_small_keeps_writes_waiting_without_a_failover() {
    let mut trace = TraceBuilder::started(config());
    trace.elect(Some(0), 0, &[0]);
    trace.send(values(1..2));
    let sent = trace.at();
    trace.wait(5_000).elect(Some(0), 0, &[0, 1, 2]).write(0, &[1, 2], batch(0, 1, 0, 1)).ack(0, values(1..2));
    let acked = trace.at();
    let (failovers, availability) = measured(trace);
    assert_eq!((failovers.len(), availability.unwritable_us), (0, acked.0 - sent.0));
    assert_eq!(availability.windows[0].reason, "ISR below min.insync.replicas");
}

#[test]
fn a_dead_follower_holds_writes_back_until_it_leaves_the_isr() {
    let mut trace = TraceBuilder::started(config());
    trace.send(values(1..2));
    let sent = trace.at();
    trace.wait(9_000).elect(Some(0), 0, &[0, 1]).write(0, &[1], batch(0, 1, 0, 1)).ack(0, values(1..2));
    let acked = trace.at();
    let (failovers, availability) = measured(trace);
    assert_eq!((failovers.len(), availability.unwritable_us), (0, acked.0 - sent.0));
    assert_eq!((availability.leaderless_us, availability.windows.len()), (0, 1));
}

#[test]
fn a_paused_leader_counts_as_no_leader() {
    let mut trace = TraceBuilder::started(config());
    trace.world(0, WorldEvent::Paused).wait(2_000).world(0, WorldEvent::Resumed);
    let (failovers, availability) = measured(trace);
    assert_eq!((failovers.len(), availability.leaderless_us), (0, 2_001_000));
    assert_eq!(availability.unwritable_us, 0, "there were no writes");
}

#[test]
fn truncated_records_are_attributed_to_the_last_failover() {
    let mut trace = failover();
    trace.elect(Some(2), 2, &[1, 2]).lead(2, 2, 2).truncate(0, 2, 1);
    let (failovers, _) = measured(trace);
    assert_eq!(failovers.iter().map(|failover| failover.truncated_records).collect::<Vec<_>>(), [0, 1]);
}

#[test]
fn isr_changes_have_a_reason() {
    let mut trace = TraceBuilder::started(config());
    let propose = |to: &[i32]| Observation::IsrProposed {
        log: log(),
        leader_epoch: 0,
        from: Vec::new(),
        to: nodes(to),
    };
    trace.node(0, propose(&[0, 1])).elect(Some(0), 0, &[0, 1]);
    trace.node(0, propose(&[0, 1, 2])).elect(Some(0), 0, &[0, 1, 2]);
    trace.elect(Some(1), 1, &[1, 2]).node(1, propose(&[0, 1, 2])).elect(Some(1), 1, &[0, 1, 2]);
    trace.commit_metadata(MetadataEvent::BrokerShuttingDown { broker: NodeId(2) }).elect(Some(1), 1, &[0, 1]);
    trace.register_partition(|state| {
        state.replicas = nodes(&[0, 1]);
        state.isr = nodes(&[1]);
    });
    let changes = diagnosed(&trace).0.isr_changes;
    let reasons: Vec<&str> = changes.iter().map(|change| change.reason.as_str()).collect();
    let wanted = [
        "replica.lag.time.max.ms",
        "caught up",
        "fenced",
        "caught up",
        "controlled shutdown",
        "reassignment",
    ];
    assert_eq!(reasons, wanted);
}

#[test]
fn the_last_member_leaves_for_the_same_reasons_as_others_and_comes_back_by_an_election() {
    let mut trace = TraceBuilder::started(config());
    trace.elect(Some(0), 0, &[0]);
    trace.commit_metadata(MetadataEvent::BrokerShuttingDown { broker: NodeId(0) }).elect(None, 1, &[]);
    trace.elect(Some(1), 2, &[1]).elect(None, 3, &[]);
    let changes = diagnosed(&trace).0.isr_changes;
    let reasons: Vec<&str> = changes.iter().map(|change| change.reason.as_str()).collect();
    assert_eq!(reasons, ["fenced", "controlled shutdown", "elected from the ELR", "fenced"]);
}

#[test]
fn a_partition_without_a_new_leader_is_leaderless_to_the_end() {
    let mut trace = TraceBuilder::started(config());
    trace.elect(None, 1, &[0]);
    let since = trace.at();
    trace.send(values(1..2)).register(2);
    let end = trace.at();
    let (failovers, availability) = measured(trace);
    assert_eq!((failovers.len(), availability.leaderless_us), (0, end.0 - since.0));
    assert_eq!(availability.unwritable_us, end.0 - since.0 - 1_000, "measured from the first write");
}

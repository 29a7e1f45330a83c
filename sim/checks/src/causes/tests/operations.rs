//! What operations and injected errors explain: inside the scope, just outside, and once it no longer applies.

use broker::group::OFFSETS_TOPIC;
use broker::ids::TopicPartition;
use broker::io::ExitReason;
use broker::time::Duration;
use broker::trace::{Load, Observation};
use broker::wire::{ApiKey, ErrorCode};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{CrashMode, RequestPart, WorldEvent};
use reports::model::CauseKind;
use scenarios::model::FaultType;

use super::{assert_explained, assert_unexplained};
use crate::fixture::*;
use crate::properties::group::fixture::{GROUP, group_config};

fn injected(api: ApiKey, error: ErrorCode) -> WorldEvent {
    let (fault, error) = ("error".to_owned(), error.into());
    let parts = vec![RequestPart::Batch(values(0..1)[0]), RequestPart::Partition(log().topic_id, 0)];
    WorldEvent::ErrorInjected { fault, api, error, is_applied: false, broker: HostId(0), parts }
}

#[test]
fn a_removed_broker_explains_only_a_partition_that_no_other_replica_may_lead() {
    let finding = |isr: &[i32], unclean: &str, removed: u32| {
        let mut trace =
            TraceBuilder::started(config().with_setting("unclean.leader.election.enable", unclean));
        trace.elect(Some(0), 0, isr).crash(0, CrashMode::Process).elect(None, 1, isr);
        trace.world(removed, WorldEvent::OutOfService { host: HostId(removed), failure: None });
        trace.verdict("isr-full")
    };
    let inside = finding(&[0], "false", 0);
    assert!(inside.violations.is_empty() && inside.causes.contains(&CauseKind::Blocked), "{inside:#?}");
    assert_unexplained(&finding(&[0, 1], "false", 0));
    assert_unexplained(&finding(&[0], "true", 0));
    assert_unexplained(&finding(&[0], "false", 2));
}

#[test]
fn a_lost_quorum_explains_an_idle_replica_only_if_it_missed_the_election() {
    let outage = |uninformed: Option<u32>| {
        let mut trace = TraceBuilder::started(config());
        trace.elect(Some(1), 1, &[0, 1]);
        let index = trace.model().index_of(&log()).unwrap();
        let record = trace.model().log(index).takeover.epoch_record;
        for broker in 0..3 {
            trace.quorum_high_watermark(broker, 0, record + i64::from(uninformed != Some(broker)), None);
        }
        trace.crash(CONTROLLER, CrashMode::Process);
        trace.world(CONTROLLER, WorldEvent::OutOfService { host: HostId(CONTROLLER), failure: None });
        trace.model().permanent_outage(trace.model().log(index)).is_some()
    };
    assert!(outage(Some(1)) && outage(Some(0)), "the leader or a follower in the ISR");
    assert!(!outage(Some(2)), "a follower outside the ISR");
    assert!(!outage(None), "a leader that knows of its election must take over");
}

#[test]
fn a_permanent_network_fault_explains_only_the_partitions_that_it_can_disturb() {
    let finding = |keys: &str, target: u32| {
        let mut trace = TraceBuilder::started(config().with_fault("cut", keys));
        trace.fire("cut", FaultType::Partition, &[target]).elect(Some(0), 0, &[0]);
        trace.verdict("isr-full")
    };
    for target in [0, CONTROLLER] {
        let inside = finding("metadata_lag = 'broker(1)', for = 'forever'", target);
        assert!(inside.violations.is_empty() && !inside.skipped.is_empty(), "{inside:#?}");
    }
    assert_unexplained(&finding("metadata_lag = 'broker(1)', for = 'forever'", CONSUMER));
    assert_unexplained(&finding("partition = { isolate = 'broker(1)' }, for = 'forever'", 2));
    assert_unexplained(&finding("metadata_lag = 'broker(1)'", 0));
}

#[test]
fn a_topic_may_stay_unread_only_while_a_deployment_leaves_it_without_a_subscriber() {
    let finding = |is_deployment: bool, returns: bool| {
        let mut trace = TraceBuilder::started(group_config().with_group(|group| {
            group.has_standby_members = is_deployment;
            group.subscriptions = vec![(HostId(CONSUMER), group.topics.clone())];
        }));
        trace.positioned(0).exit(CONSUMER, ExitReason::ControlledShutdown);
        trace.write(0, &[1, 2], batch(0, 8, 0, 1)).commit(0, 0, 0, 8);
        if returns {
            trace.world(CONSUMER, WorldEvent::Started { incarnation: 1 });
        }
        trace.verdict("group-reads-all")
    };
    assert_explained(&finding(true, false), CauseKind::Blocked);
    assert_unexplained(&finding(false, false));
    assert_unexplained(&finding(true, true));
}

#[test]
fn a_loading_coordinator_disturbs_only_its_own_clients_until_it_has_finished() {
    let load = || Load::Coordinator(TopicPartition::new(OFFSETS_TOPIC, 0));
    let members = group_config().groups[GROUP].members.clone();
    let mut config = group_config();
    config.plan.data.offsets_partition = 20 * config.plan.data.load_rate;
    let mut trace = TraceBuilder::started(config);
    trace
        .coordinate(0)
        .node(0, Observation::LoadStarted { load: load(), bytes: 1, time: Duration::from_secs(9) });
    assert_eq!(trace.model().fault_free_since(&members), None);
    assert!(trace.model().fault_free_since(&[HostId(PRODUCER)]).is_some());
    trace.wait(9_000).node(0, Observation::LoadEnded { load: load(), is_finished: true });
    assert_eq!(trace.model().fault_free_since(&members), Some(trace.at()));
}

#[test]
fn a_load_disturbs_clients_only_as_long_as_the_declared_size_requires() {
    for (ms, is_disturbed) in [(9_000, true), (12_000, false)] {
        let mut config = group_config();
        config.plan.data.offsets_partition = 10 * config.plan.data.load_rate;
        let members = config.groups[GROUP].members.clone();
        let load = Load::Coordinator(TopicPartition::new(OFFSETS_TOPIC, 0));
        let mut trace = TraceBuilder::started(config);
        trace
            .coordinate(0)
            .node(0, Observation::LoadStarted { load, bytes: 1, time: Duration::from_secs(600) });
        trace.wait(ms).send(values(0..1));
        assert_eq!(trace.model().fault_free_since(&members).is_none(), is_disturbed, "after {ms} ms");
    }
}

#[test]
fn a_log_recovery_may_last_only_as_long_as_the_declared_size_requires() {
    let mut config = config();
    config.plan.data.unflushed = 80 * config.plan.data.recovery_rate;
    let mut trace = TraceBuilder::started(config);
    trace.node(0, Observation::LoadStarted { load: Load::Logs, bytes: 1, time: Duration::from_secs(600) });
    let due = trace.model().host(HostId(0)).unwrap().recovered_at.unwrap();
    assert_eq!((due - trace.at()).as_secs(), 41, "40 s for each thread, and the slack");
}

#[test]
fn an_injected_error_explains_no_record_that_is_sent_later() {
    let (mut trace, error) = (TraceBuilder::started(config()), ErrorCode::InvalidTopicException);
    trace
        .world(PRODUCER, injected(ApiKey::Produce, error))
        .wait(1)
        .send(values(1..2))
        .fail(error.into(), values(1..2));
    assert_unexplained(&trace.verdict("writes-succeed"));
}

#[test]
fn an_injected_unknown_id_explains_fencing_only_until_the_next_transaction() {
    let finding = |error: ErrorCode, begins_again: bool| {
        let mut trace = TraceBuilder::started(config());
        trace
            .wait(1)
            .client(PRODUCER, HistoryEvent::TransactionBegun)
            .world(PRODUCER, injected(ApiKey::EndTxn, error));
        trace.at_same_time().client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: None });
        if begins_again {
            trace.client(PRODUCER, HistoryEvent::TransactionBegun);
        }
        trace.halt(PRODUCER, ErrorCode::ProducerFenced);
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(ErrorCode::InvalidProducerIdMapping, false), CauseKind::Blocked);
    assert_unexplained(&finding(ErrorCode::NotCoordinator, false));
    assert_unexplained(&finding(ErrorCode::InvalidProducerIdMapping, true));
}

#[test]
fn an_injected_offset_out_of_range_resets_only_the_position_that_the_consumer_had_then() {
    let result = |error: ErrorCode, is_positioned_again: bool| {
        let at = |offset, reason| HistoryEvent::Positioned { partition: partition(), offset, reason };
        let mut trace = TraceBuilder::started(config());
        trace.write(0, &[1, 2], batch(0, 8, 0, 1)).commit(0, 0, 0, 8);
        trace
            .client(CONSUMER, at(4, PositionReason::Committed))
            .world(CONSUMER, injected(ApiKey::Fetch, error));
        if is_positioned_again {
            trace.client(CONSUMER, at(4, PositionReason::Committed));
        }
        trace.client(CONSUMER, at(0, PositionReason::Reset));
        trace.outcome("reads-monotonic")
    };
    assert_eq!(result(ErrorCode::OffsetOutOfRange, false), Outcome::Held);
    assert_eq!(result(ErrorCode::NotLeaderOrFollower, false), Outcome::Violated);
    assert_eq!(result(ErrorCode::OffsetOutOfRange, true), Outcome::Violated);
}

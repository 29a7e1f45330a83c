//! The causes that applications bring about, each next to an anomaly that it must not explain.

use std::sync::Arc;

use broker::ids::TopicPartition;
use broker::io::ExitReason;
use broker::time::Duration;
use broker::trace::Observation;
use plan::history::{HistoryEvent, Value};
use plan::trace::WorldEvent;
use plan::{HostId, KeyHash, PlannedTransactions};
use reports::model::CauseKind;
use scenarios::model::OnFailure;
use state::{EndOfRun, FinalRecord, PoisonSpec, ProducerSpec, StreamSpec};
use streams::topology::Topology;

use super::{assert_explained, assert_violated};
use crate::fixture::*;
use crate::properties::group::fixture::{GROUP, group_config};

#[test]
fn only_different_hashes_explain_a_key_in_two_partitions() {
    let finding = |hash| {
        let mut config = config();
        config.plan.faults.clear();
        config.plan.topics[0].partitions = 2;
        let first = ProducerSpec {
            partitions_by_key: true,
            key_hash: Some(KeyHash::Murmur2),
            ..config.producers[0].clone()
        };
        config.producers = vec![first.clone(), ProducerSpec { number: 2, key_hash: Some(hash), ..first }];
        let mut trace = TraceBuilder::started(config);
        trace.add_partition();
        let log = |n: u32| {
            (
                TopicPartition::new("orders", n as i32),
                FromIterator::from_iter([FinalRecord {
                    offset: 0,
                    value: Value::new((n + 1) * Value::INCARNATIONS, 0),
                    key: Some(7),
                }]),
            )
        };
        let end = EndOfRun { logs: Arc::new((0..2).map(log).collect()), ..trace.end() };
        trace.verdict_at(&end, "key-order")
    };
    assert_explained(&finding(KeyHash::Crc32), CauseKind::ClientSetting);
    assert_violated(&finding(KeyHash::Murmur2));
}

#[test]
fn only_its_timeout_explains_the_abort_of_a_checkpointed_transaction() {
    let finding = |down_ms, id: &str| {
        let mut config = config();
        config.producers[0].transactional_id = Some("job".to_owned());
        config.producers[0].transactions =
            Some(PlannedTransactions { version: 2, commit_interval_us: 1, commit_delay_us: Some(1) });
        let mut trace = TraceBuilder::started(config);
        trace.client(PRODUCER, HistoryEvent::TransactionBegun).send(values(0..1)).ack(0, values(0..1));
        trace
            .client(PRODUCER, HistoryEvent::TransactionCheckpointed)
            .exit(PRODUCER, ExitReason::ControlledShutdown)
            .wait(down_ms);
        trace
            .node(0, Observation::TransactionTimedOut { transactional_id: id.into() })
            .transaction(0, true)
            .commit(0, 0, 0, 2);
        trace.verdict("transactions-commit")
    };
    assert_explained(&finding(60_000, "job"), CauseKind::ClientSetting);
    assert_violated(&finding(59_000, "job"));
    assert_violated(&finding(60_000, "other"));
}

#[test]
fn only_a_later_epoch_of_another_producer_explains_a_fenced_producer() {
    let other = CONSUMER;
    // Each step is an InitProducerId of a host, and whether the coordinator has received it.
    let trace = |steps: &[(u32, bool)], error: &'static str| {
        let mut config = config();
        config.producers[0].transactional_id = Some("job".to_owned());
        config.producers[0].transactions =
            Some(PlannedTransactions { version: 2, commit_interval_us: 1, commit_delay_us: None });
        config.producers.push(ProducerSpec { number: 2, host: HostId(other), ..config.producers[0].clone() });
        let mut trace = TraceBuilder::started(config);
        for (producer_epoch, &(host, has_arrived)) in (0..).zip(steps) {
            trace.client(host, HistoryEvent::EpochRequested);
            if has_arrived {
                let changed = Observation::TransactionChanged {
                    transactional_id: "job".into(),
                    producer_id: 7,
                    producer_epoch,
                    state: broker::trace::TransactionState::Empty,
                    coordinator_epoch: 0,
                    partitions: Vec::new(),
                };
                trace
                    .node(0, changed)
                    .client(host, HistoryEvent::EpochReceived { producer_id: 7, producer_epoch });
            }
        }
        trace.client(PRODUCER, HistoryEvent::TransactionBegun).send(values(0..1)).ack(0, values(0..1));
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(false) });
        trace.exit(PRODUCER, ExitReason::fatal(error));
        trace
    };
    let findings = |steps: &[(u32, bool)], error| {
        (trace(steps, error).verdict("transactions-commit"), trace(steps, error).verdict("no-fatal-errors"))
    };
    let fenced = [(PRODUCER, true), (other, true)];
    let (aborted, exit) = findings(&fenced, "PRODUCER_FENCED");
    assert_explained(&aborted, CauseKind::ClientSetting);
    assert_explained(&exit, CauseKind::Blocked);
    assert_violated(&findings(&fenced, "INVALID_RECORD").1);
    for steps in [
        &[(other, true), (PRODUCER, true)][..],
        &[(PRODUCER, true), (other, false)],
        &[(PRODUCER, true), (other, true), (PRODUCER, true)],
    ] {
        let (aborted, exit) = findings(steps, "PRODUCER_FENCED");
        assert_violated(&aborted);
        assert_violated(&exit);
    }
}

/// Starts a trace in which this host is planned to fail at the producer's record `n`.
fn with_poison(host: u32, n: u64, reaction: OnFailure) -> TraceBuilder {
    let mut config = group_config();
    let group = config.groups.get_mut(GROUP).unwrap();
    group.has_processing_time = true;
    group.poison =
        vec![PoisonSpec { host: HostId(host), record: Some(Value::new(PRODUCER_NUMBER, n)), reaction }];
    TraceBuilder::started(config)
}

#[test]
fn a_processing_failure_is_a_cause_only_with_the_planned_member_record_and_reaction() {
    let finding = |mut trace: TraceBuilder| {
        let failure =
            HistoryEvent::ProcessingFailed { partition: partition(), offset: 3, reaction: OnFailure::Crash };
        trace.write(0, &[1, 2], batch(0, 8, 0, 1)).commit(0, 0, 0, 8).positioned(0).poll(0, values(0..8));
        trace.client(CONSUMER, failure).halt(CONSUMER, "an uncaught exception");
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(with_poison(CONSUMER, 3, OnFailure::Crash)), CauseKind::Blocked);
    assert_violated(&finding(with_poison(CONSUMER, 4, OnFailure::Crash)));
    assert_violated(&finding(with_poison(CONSUMER, 3, OnFailure::Skip)));
    assert_violated(&finding(with_poison(PRODUCER, 3, OnFailure::Crash)));
    assert_violated(&finding(TraceBuilder::started(group_config())));
}

#[test]
fn a_poison_record_explains_no_earlier_record_and_none_once_the_group_is_past_it() {
    let finding = |processed, reaction, next| {
        let mut trace = with_poison(CONSUMER, 3, reaction);
        trace.write(0, &[1, 2], batch(0, 8, 0, 1)).commit(0, 0, 0, 8).positioned(0).poll(0, values(0..8));
        trace.client(CONSUMER, HistoryEvent::Processed { partition: partition(), offsets: (0, processed) });
        trace
            .client(CONSUMER, HistoryEvent::ProcessingFailed { partition: partition(), offset: 3, reaction });
        trace.client(
            CONSUMER,
            HistoryEvent::Positioned {
                partition: partition(),
                offset: next,
                reason: plan::history::PositionReason::Sought,
            },
        );
        trace.verdict("group-reads-all")
    };
    assert_explained(&finding(3, OnFailure::Retry, 3), CauseKind::Blocked);
    assert_violated(&finding(2, OnFailure::Retry, 3));
    assert_violated(&finding(3, OnFailure::Retry, 4));
    assert_violated(&finding(3, OnFailure::Skip, 3));
}

#[test]
fn a_member_that_skips_a_poison_record_will_finish_the_rest_of_its_poll() {
    let mut trace = with_poison(CONSUMER, 0, OnFailure::Skip);
    trace.write(0, &[1, 2], batch(0, 8, 0, 1)).commit(0, 0, 0, 8).positioned(0).poll(0, values(0..1));
    trace.client(
        CONSUMER,
        HistoryEvent::ProcessingFailed { partition: partition(), offset: 0, reaction: OnFailure::Skip },
    );
    trace.positioned(0).poll(0, values(0..8));
    assert_explained(&trace.verdict("group-reads-all"), CauseKind::Blocked);
}

#[test]
fn without_a_fault_only_a_timeout_explains_an_abort_and_also_of_later_records() {
    let finding = |id: &str| {
        let mut config = config();
        config.has_steady_network = true;
        config.producers[0].transactional_id = Some("job".to_owned());
        config.producers[0].transactions =
            Some(PlannedTransactions { version: 2, commit_interval_us: 1, commit_delay_us: None });
        let mut trace = TraceBuilder::started(config);
        trace.wait(600_000).client(PRODUCER, HistoryEvent::TransactionBegun).send(values(0..1)).wait(60_000);
        trace.node(0, Observation::TransactionTimedOut { transactional_id: id.into() }).send(values(1..2));
        trace
            .client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(false) })
            .halt(PRODUCER, "PRODUCER_FENCED");
        trace.verdict("transactions-commit")
    };
    assert_explained(&finding("job"), CauseKind::ClientSetting);
    assert_violated(&finding("other"));
}

#[test]
fn an_exit_explains_the_abort_only_of_the_transaction_that_it_leaves_open() {
    let finding = |host: u32, aborts_another: bool| {
        let mut config = config();
        config.producers[0].transactional_id = Some("job".to_owned());
        config.producers[0].transactions =
            Some(PlannedTransactions { version: 2, commit_interval_us: 1, commit_delay_us: None });
        let (mut trace, abort) =
            (TraceBuilder::started(config), || HistoryEvent::TransactionEnded { is_committed: Some(false) });
        trace.wait(600_000).client(PRODUCER, HistoryEvent::TransactionBegun).send(values(0..1));
        trace.exit(host, ExitReason::ControlledShutdown).world(host, WorldEvent::Started { incarnation: 1 });
        if host != PRODUCER {
            trace.client(PRODUCER, abort());
        }
        if aborts_another {
            trace
                .client(PRODUCER, HistoryEvent::TransactionBegun)
                .send(values(1..2))
                .client(PRODUCER, abort());
        }
        trace.verdict("transactions-commit")
    };
    assert_explained(&finding(PRODUCER, false), CauseKind::ClientSetting);
    assert_violated(&finding(CONSUMER, false));
    assert_violated(&finding(PRODUCER, true));
}

#[test]
fn an_expired_transactional_id_explains_an_abort_only_after_an_idle_period() {
    let finding = |idle_ms| {
        let mut config = config();
        config = config.with_node_setting("transactional.id.expiration.ms", "10000");
        config.has_steady_network = true;
        config.producers[0].transactional_id = Some("job".to_owned());
        config.producers[0].transactions =
            Some(PlannedTransactions { version: 2, commit_interval_us: 1, commit_delay_us: None });
        let mut trace = TraceBuilder::started(config);
        trace.wait(600_000).client(PRODUCER, HistoryEvent::TransactionBegun);
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(true) });
        trace.wait(idle_ms).client(PRODUCER, HistoryEvent::TransactionBegun).send(values(0..1));
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(false) });
        trace.verdict("transactions-commit")
    };
    assert_explained(&finding(10_000), CauseKind::ClientSetting);
    assert_violated(&finding(9_000));
}

#[test]
fn a_transaction_timeout_explains_only_the_exit_of_a_fenced_producer() {
    let finding = |ms, error: &str| {
        let mut trace = TraceBuilder::started(config());
        trace.client(PRODUCER, HistoryEvent::TransactionBegun).wait(ms).halt(PRODUCER, error);
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(60_000, "PRODUCER_FENCED"), CauseKind::Blocked);
    assert_violated(&finding(59_000, "PRODUCER_FENCED"));
    for error in ["INVALID_PRODUCER_ID_MAPPING", "UNKNOWN_SERVER_ERROR", "TimeoutException"] {
        assert_violated(&finding(60_000, error));
    }
}

#[test]
fn an_added_partition_explains_only_that_the_assignor_refuses_a_topology_that_cannot_grow() {
    const SOURCE: &str = "CREATE STREAM orders (id VARCHAR KEY, amount BIGINT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');";
    const COUNT: &str = "CREATE TABLE counts AS SELECT id, COUNT(*) AS n FROM orders GROUP BY id;";
    const COPY: &str = "CREATE STREAM copies AS SELECT id, amount FROM orders;";
    const REFUSAL: &str = "the changelog has 1 partitions, expected 2";
    let finding = |query: &str, error: &str| {
        let topology =
            Topology::new("copy", streams::sql::compile(&format!("{SOURCE} {query}"), &[]).unwrap());
        let mut config = transform_config();
        let spec = config.plan.topics[0].clone();
        config.plan.topics.extend(
            topology
                .topics
                .iter()
                .map(|topic| plan::PlannedTopic { name: topic.name.to_string(), ..spec.clone() }),
        );
        let stream =
            StreamSpec { topology, is_exactly_once: true, has_cache: true, probing_interval: Duration::ZERO };
        config.streams.insert("copy".to_owned(), stream);
        let mut trace = TraceBuilder::started(config);
        trace.add_partition().halt(PRODUCER, error);
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(COUNT, REFUSAL), CauseKind::Blocked);
    assert_violated(&finding(COPY, REFUSAL));
    assert_violated(&finding(COUNT, "UNKNOWN_SERVER_ERROR"));
    assert_violated(&finding(COUNT, "INVALID_REQUEST"));
}

#[test]
fn a_stream_thread_may_fail_only_after_task_timeout_ms_and_a_fault() {
    use plan::history::{BlockingCall, StreamEvent};
    use plan::trace::WorldEvent::{Paused, Resumed};
    let finding = |has_fault: bool, ms: u64, error: &str| {
        let mut config = transform_config();
        let limits = state::outline::InstanceLimits {
            task_timeout: Some(Duration::from_secs(20)),
            ..Default::default()
        };
        config.outline.instance_limits.insert(HostId(PRODUCER), limits);
        let (mut trace, task, call) = (TraceBuilder::started(config), Some((0, 0)), BlockingCall::Commit);
        trace
            .wait(600_000)
            .client(PRODUCER, HistoryEvent::Stream(StreamEvent::TimedOut { task, call }))
            .wait(ms);
        if has_fault {
            trace.world(0, Paused).world(0, Resumed);
        }
        let failed = StreamEvent::ThreadFailed { task, call, is_replaced: false };
        trace.client(PRODUCER, HistoryEvent::Stream(failed)).halt(PRODUCER, error);
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(true, 20_000, "TimeoutException"), CauseKind::Blocked);
    assert_violated(&finding(true, 19_000, "TimeoutException"));
    assert_violated(&finding(false, 20_000, "TimeoutException"));
    assert_violated(&finding(true, 20_000, "UNKNOWN_SERVER_ERROR"));
}

#[test]
fn only_a_request_that_timed_out_during_a_fault_lets_a_producer_fence_itself() {
    let finding = |has_timed_out: bool, has_arrived: bool, quiet_ms: u64| {
        let mut config = config();
        config.producers[0].transactional_id = Some("job".to_owned());
        config.producers[0].transactions =
            Some(PlannedTransactions { version: 2, commit_interval_us: 1, commit_delay_us: None });
        let epoch = |producer_epoch| Observation::TransactionChanged {
            transactional_id: "job".into(),
            producer_id: 7,
            producer_epoch,
            state: broker::trace::TransactionState::Empty,
            coordinator_epoch: 0,
            partitions: Vec::new(),
        };
        let mut trace = TraceBuilder::started(config);
        trace
            .world(0, plan::trace::WorldEvent::Paused)
            .wait(1_000)
            .world(0, plan::trace::WorldEvent::Resumed);
        let request =
            if has_timed_out { HistoryEvent::EpochRequestTimedOut } else { HistoryEvent::EpochRequested };
        trace.client(PRODUCER, request).node(0, epoch(0));
        trace
            .client(PRODUCER, HistoryEvent::EpochReceived { producer_id: 7, producer_epoch: 0 })
            .wait(quiet_ms);
        if has_arrived {
            trace.node(0, epoch(1));
        }
        trace.exit(PRODUCER, ExitReason::fatal("PRODUCER_FENCED"));
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(true, true, 0), CauseKind::Blocked);
    assert_violated(&finding(false, true, 0));
    assert_violated(&finding(true, false, 0));
    assert_violated(&finding(true, true, 600_000));
}

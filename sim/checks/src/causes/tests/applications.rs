//! The causes that applications bring about, each next to an anomaly that it must not explain.

use std::sync::Arc;

use broker::ids::{NodeId, TopicPartition};
use broker::io::{ConnectionId, ExitReason};
use broker::time::{Duration, Instant};
use broker::trace::{BatchSummary, Observation, TransactionState};
use broker::wire::{ApiKey, ClientError, ErrorCode};
use plan::history::{HistoryEvent, Value};
use plan::trace::{CoordinatorError, WorldEvent};
use plan::{HostId, KeyHash, PlannedTransactions};
use reports::model::CauseKind;
use scenarios::model::OnFailure;
use state::{CheckerConfig, EndOfRun, FinalRecord, PoisonSpec, ProducerSpec, StreamSpec};
use streams::Topology;

use super::{assert_explained, assert_unexplained};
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
    assert_unexplained(&finding(KeyHash::Murmur2));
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
    assert_unexplained(&finding(59_000, "job"));
    assert_unexplained(&finding(60_000, "other"));
}

/// Returns a config whose producer has the `transactional.id` "job".
fn transactional_config() -> CheckerConfig {
    let mut config = config();
    config.producers[0].transactional_id = Some("job".into());
    config.producers[0].transactions =
        Some(PlannedTransactions { version: 2, commit_interval_us: 1, commit_delay_us: None });
    config
}

/// Starts a trace in which these hosts send InitProducerId. The coordinator handles the requests with these indices.
fn initialised(senders: &[u32], handled: &[u64]) -> TraceBuilder {
    let mut config = transactional_config();
    let other = ProducerSpec {
        number: 2,
        host: HostId(CONSUMER),
        transaction_timeout: Duration::from_secs(5),
        ..config.producers[0].clone()
    };
    config.producers.push(other);
    let mut trace = TraceBuilder::started(config);
    for (index, host) in (0..).zip(senders) {
        let (transactional_id, broker, connection) = ("job".into(), HostId(0), ConnectionId::incoming(index));
        let sent_at = trace.wait(1).at();
        trace.world(
            *host,
            WorldEvent::InitProducerIdArrived {
                transactional_id,
                broker,
                connection,
                sent_at,
                is_bump: false,
            },
        );
    }
    for (epoch, index) in (0..).zip(handled) {
        let (connection, producer) = (ConnectionId::incoming(*index), (7, epoch));
        trace.node(0, Observation::ProducerInitialized { connection, producer, is_abort: false });
        trace.node(0, changed(epoch, TransactionState::Empty));
    }
    trace
}

fn changed(producer_epoch: i16, state: TransactionState) -> Observation {
    Observation::TransactionChanged {
        transactional_id: "job".into(),
        producer_id: 7,
        producer_epoch,
        state,
        coordinator_epoch: 0,
        partitions: Vec::new(),
    }
}

#[test]
fn only_a_request_that_is_handled_after_its_own_newest_fences_a_producer() {
    for senders in [[CONSUMER, PRODUCER], [PRODUCER, PRODUCER]] {
        let exit = |handled, error| {
            let mut trace = initialised(&senders, handled);
            trace.halt(PRODUCER, error);
            trace.verdict("no-fatal-errors")
        };
        let abort = |handled| {
            let mut trace = initialised(&senders, handled);
            trace.client(PRODUCER, HistoryEvent::TransactionBegun).send(values(0..1)).ack(0, values(0..1));
            trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(false) });
            trace.verdict("transactions-commit")
        };
        assert_explained(&abort(&[1, 0]), CauseKind::ClientSetting);
        assert_explained(&exit(&[1, 0], ErrorCode::ProducerFenced), CauseKind::Blocked);
        assert_unexplained(&exit(&[1, 0], ErrorCode::InvalidRecord));
        // No client has sent request 2.
        for handled in [&[0, 1][..], &[1], &[1, 2]] {
            assert_unexplained(&abort(handled));
            assert_unexplained(&exit(handled, ErrorCode::ProducerFenced));
        }
    }
}

#[test]
fn a_shared_id_has_the_timeout_of_the_producer_with_the_newest_epoch() {
    let is_early = |handled| {
        let mut trace = initialised(&[PRODUCER, CONSUMER], handled);
        trace.node(0, changed(1, TransactionState::Ongoing)).wait(5_000);
        trace.node(0, Observation::TransactionTimedOut { transactional_id: "job".into() });
        trace.verdict("transaction-timeouts").is_violated()
    };
    assert!(is_early(&[1, 0]));
    assert!(!is_early(&[0, 1]));
}

/// Returns an error of broker 0 for a request that was sent at this time.
fn received(api: ApiKey, error: ErrorCode, requested_at: Instant) -> WorldEvent {
    WorldEvent::ErrorReceived(CoordinatorError {
        broker: HostId(0),
        api,
        error: error.into(),
        requested_at,
        instance: None,
    })
}

/// Returns a config whose group member exits when a commit fails.
fn exiting_group() -> CheckerConfig {
    group_config().with_group(|group| {
        group.exit_on_failed_commit.push(HostId(CONSUMER));
        group.rebalance_timeout = Duration::from_secs(300);
        group.min_session_duration = Duration::from_secs(40);
    })
}

#[test]
fn a_commit_may_fail_only_between_the_start_of_a_rebalance_and_the_next_assignment() {
    let finding = |api, is_assigned_again| {
        let (config, error) = (exiting_group(), ErrorCode::RebalanceInProgress);
        let assigned = |generation| HistoryEvent::GroupAssigned {
            group: GROUP.into(),
            generation,
            partitions: vec![partition()],
        };
        let mut trace = TraceBuilder::started(config);
        trace.wait(1_000).client(CONSUMER, assigned(1)).world(CONSUMER, received(api, error, Instant::ZERO));
        if is_assigned_again {
            trace.wait(1_000).client(CONSUMER, assigned(2));
        }
        trace.client(CONSUMER, HistoryEvent::CommitFailed { error: error.into() });
        trace.exit(CONSUMER, ExitReason::FailedCommit(error.into()));
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(ApiKey::Heartbeat, false), CauseKind::Blocked);
    assert_unexplained(&finding(ApiKey::Heartbeat, true));
    assert_unexplained(&finding(ApiKey::OffsetCommit, false));
}

#[test]
fn a_commit_may_find_no_group_only_between_the_loss_of_its_records_and_the_next_assignment() {
    let finding = |is_lost, is_assigned_again| {
        let mut trace = TraceBuilder::started(exiting_group());
        trace.coordinate(0).persist_group(1).owns(1, vec![partition()]);
        if is_lost {
            trace.lose_group_record();
        } else {
            trace.elect_coordinator(Some(0), 1).become_coordinator(0, 1, 1);
        }
        if is_assigned_again {
            trace.wait(1_000).owns(2, vec![partition()]);
        }
        let error = ErrorCode::GroupIdNotFound.into();
        trace
            .client(CONSUMER, HistoryEvent::CommitFailed { error })
            .exit(CONSUMER, ExitReason::FailedCommit(error));
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(true, false), CauseKind::Blocked);
    assert_unexplained(&finding(false, false));
    assert_unexplained(&finding(true, true));
}

#[test]
fn a_sequence_error_explains_an_abort_only_if_a_batch_of_that_producer_epoch_was_lost() {
    let finding = |producer_id, producer_epoch| {
        let mut trace = TraceBuilder::started(transactional_config().with_unclean_elections());
        let lost = BatchSummary { producer_id, producer_epoch, ..batch(0, 1, 0, 1) };
        trace.elect(Some(0), 0, &[0]).write(0, &[], lost).commit(0, 0, 0, 1).elect_unclean(0);
        trace.client(PRODUCER, HistoryEvent::TransactionBegun).send(values(1..2));
        let (first, identity) = (values(1..2)[0], (7, 1, 1));
        trace.client(
            PRODUCER,
            HistoryEvent::OutOfSequence { partition: partition(), first, identity, by: NodeId(1) },
        );
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(false) });
        trace.verdict("transactions-commit")
    };
    assert_explained(&finding(7, 1), CauseKind::ClientSetting);
    assert_unexplained(&finding(7, 0));
    assert_unexplained(&finding(8, 1));
}

/// Starts a trace in which this host is planned to fail at the producer's record `n`.
fn with_poison(host: u32, n: u64, reaction: OnFailure) -> TraceBuilder {
    let mut config = group_config();
    let group = config.groups.get_mut(GROUP).unwrap();
    group.processing.takes_time = true;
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
        trace.client(CONSUMER, failure).exit(CONSUMER, ExitReason::fatal("an uncaught exception"));
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(with_poison(CONSUMER, 3, OnFailure::Crash)), CauseKind::Blocked);
    assert_unexplained(&finding(with_poison(CONSUMER, 4, OnFailure::Crash)));
    assert_unexplained(&finding(with_poison(CONSUMER, 3, OnFailure::Skip)));
    assert_unexplained(&finding(with_poison(PRODUCER, 3, OnFailure::Crash)));
    assert_unexplained(&finding(TraceBuilder::started(group_config())));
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
    assert_unexplained(&finding(2, OnFailure::Retry, 3));
    assert_unexplained(&finding(3, OnFailure::Retry, 4));
    assert_unexplained(&finding(3, OnFailure::Skip, 3));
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
fn only_a_timeout_explains_an_abort_and_also_of_later_records() {
    let finding = |id: &str| {
        let mut config = transactional_config();
        config.has_steady_network = true;
        let mut trace = TraceBuilder::started(config);
        trace.client(PRODUCER, HistoryEvent::TransactionBegun).send(values(0..1)).wait(60_000);
        trace.world(0, WorldEvent::Paused).world(0, WorldEvent::Resumed);
        trace.node(0, Observation::TransactionTimedOut { transactional_id: id.into() }).send(values(1..2));
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(false) });
        trace.verdict("transactions-commit")
    };
    assert_explained(&finding("job"), CauseKind::ClientSetting);
    assert_unexplained(&finding("other"));
}

#[test]
fn an_exit_explains_the_abort_only_of_the_transaction_that_it_leaves_open() {
    let finding = |host: u32, aborts_another: bool| {
        let config = transactional_config();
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
    assert_unexplained(&finding(CONSUMER, false));
    assert_unexplained(&finding(PRODUCER, true));
}

#[test]
fn an_expired_transactional_id_explains_an_abort_only_after_an_idle_period() {
    let finding = |idle_ms| {
        let mut config = transactional_config().with_node_setting("transactional.id.expiration.ms", "10000");
        config.has_steady_network = true;
        let mut trace = TraceBuilder::started(config);
        trace.wait(600_000).client(PRODUCER, HistoryEvent::TransactionBegun);
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(true) });
        trace.wait(idle_ms).client(PRODUCER, HistoryEvent::TransactionBegun).send(values(0..1));
        trace.world(PRODUCER, received(ApiKey::EndTxn, ErrorCode::InvalidProducerIdMapping, Instant::ZERO));
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(false) });
        trace.verdict("transactions-commit")
    };
    assert_explained(&finding(10_000), CauseKind::ClientSetting);
    assert_unexplained(&finding(9_000));
}

#[test]
fn a_transaction_timeout_explains_only_the_exit_of_a_fenced_producer() {
    let finding = |ms, error: ClientError| {
        let mut trace = TraceBuilder::started(config());
        trace.client(PRODUCER, HistoryEvent::TransactionBegun).wait(ms).halt(PRODUCER, error);
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(60_000, ErrorCode::ProducerFenced.into()), CauseKind::Blocked);
    assert_unexplained(&finding(59_000, ErrorCode::ProducerFenced.into()));
    for error in [
        ErrorCode::InvalidProducerIdMapping.into(),
        ErrorCode::UnknownServerError.into(),
        ClientError::Timeout,
    ] {
        assert_unexplained(&finding(60_000, error));
    }
}

#[test]
fn an_added_partition_explains_only_that_the_assignor_refuses_a_topology_that_cannot_grow() {
    const SOURCE: &str = "CREATE STREAM orders (id VARCHAR KEY, amount BIGINT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');";
    const COUNT: &str = "CREATE TABLE counts AS SELECT id, COUNT(*) AS n FROM orders GROUP BY id;";
    const COPY: &str = "CREATE STREAM copies AS SELECT id, amount FROM orders;";
    let refusal = |is_missing| ExitReason::InvalidTopics { is_missing, message: String::new() };
    let finding = |query: &str, reason| {
        let topology = Topology::new("copy", streams::compile(&format!("{SOURCE} {query}"), &[]).unwrap());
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
        trace.add_partition().exit(PRODUCER, reason);
        trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(COUNT, refusal(false)), CauseKind::Blocked);
    assert_unexplained(&finding(COPY, refusal(false)));
    assert_unexplained(&finding(COUNT, refusal(true)));
    assert_unexplained(&finding(COUNT, ExitReason::client(ErrorCode::InvalidRequest)));
}

#[test]
fn a_stream_thread_may_fail_only_after_task_timeout_ms_and_a_fault() {
    use plan::history::{BlockingCall, StreamEvent};
    use plan::trace::WorldEvent::{Paused, Resumed};
    let finding = |has_fault: bool, ms: u64, error: ClientError| {
        let mut config = transform_config();
        config.plan.members.push(crate::fixture::member_with(HostId(PRODUCER), "task.timeout.ms", "20000"));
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
    assert_explained(&finding(true, 20_000, ClientError::Timeout), CauseKind::Blocked);
    assert_unexplained(&finding(true, 19_000, ClientError::Timeout));
    assert_unexplained(&finding(false, 20_000, ClientError::Timeout));
    assert_unexplained(&finding(true, 20_000, ErrorCode::UnknownServerError.into()));
}

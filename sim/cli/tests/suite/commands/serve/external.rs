//! The verdict of `serve` on its clients, and faults on their groups and transactions.

use std::net::TcpStream;

use broker::log::BatchBuilder;
use broker::wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use broker::wire::messages::elect_leaders_request::TopicPartitions;
use broker::wire::messages::join_group_request::JoinGroupRequestProtocol;
use broker::wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use broker::wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use broker::wire::messages::*;
use broker::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes};

use super::client::{SHORT_SESSIONS, Served, attempts, connect, name, produce, read, send_request, write};

const GROUP: GroupId = GroupId(StrBytes::from_static_str("billing"));

pub fn produce_error(stream: &mut TcpStream, request: ProduceRequest) -> i16 {
    let Response::Produce(response) = send_request(stream, request, 9) else { panic!() };
    response.responses[0].partition_responses[0].error_code
}

/// Repeats a request while the coordinator is loading, or is not available.
pub fn until_loaded<T>(
    stream: &mut TcpStream,
    request: Request,
    version: i16,
    read: impl Fn(Response) -> (i16, T),
) -> T {
    let mut results = attempts().map(|_| read(send_request(stream, request.clone(), version)));
    let (error, result) = results.find(|(error, _)| ![14, 15, 16].contains(error)).expect("a coordinator");
    assert_eq!(error, NO_ERROR, "{request:?}");
    result
}

/// Connects to the coordinator of a group (`key_type` 0) or a transactional id (1).
pub fn coordinator(served: &Served, key: &'static str, key_type: i8) -> TcpStream {
    let find = FindCoordinatorRequest::default().with_key(key.into()).with_key_type(key_type);
    connect(until_loaded(&mut served.connect(), find.into(), 3, |response| {
        let Response::FindCoordinator(found) = response else { panic!() };
        (found.error_code, found.port as u16)
    }))
}

/// A static member of the group.
struct Member {
    stream: TcpStream,
    id: StrBytes,
    generation: i32,
}

impl Member {
    fn join(served: &Served) -> Member {
        Member::join_on(coordinator(served, "billing", 0))
    }

    fn join_on(mut stream: TcpStream) -> Member {
        let instance = Some(StrBytes::from("one"));
        let join = JoinGroupRequest::default().with_group_id(GROUP).with_group_instance_id(instance.clone());
        let join = join
            .with_session_timeout_ms(45_000)
            .with_rebalance_timeout_ms(45_000)
            .with_protocol_type("consumer".into());
        let join = join.with_protocols(vec![JoinGroupRequestProtocol::default().with_name("range".into())]);
        let (id, generation) = until_loaded(&mut stream, join.into(), 5, |response| {
            let Response::JoinGroup(joined) = response else { panic!() };
            (joined.error_code, (joined.member_id, joined.generation_id))
        });
        let sync = SyncGroupRequest::default().with_group_id(GROUP).with_group_instance_id(instance);
        send_request(&mut stream, sync.with_member_id(id.clone()).with_generation_id(generation), 3);
        let topic =
            OffsetFetchRequestTopic::default().with_name(name("orders")).with_partition_indexes(vec![0]);
        send_request(
            &mut stream,
            OffsetFetchRequest::default().with_group_id(GROUP).with_topics(Some(vec![topic])),
            5,
        );
        Member { stream, id, generation }
    }

    /// Leaves the group.
    fn leave(&mut self) {
        let leave = LeaveGroupRequest::default().with_group_id(GROUP).with_member_id(self.id.clone());
        send_request(&mut self.stream, leave, 2);
    }

    /// Commits an offset of `orders/0` by topic id, and returns the error code.
    fn commit(&mut self, offset: i64) -> i16 {
        let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
        let id = super::client::topic(&mut self.stream, &name("orders")).topics[0].topic_id;
        let topic = OffsetCommitRequestTopic::default().with_topic_id(id);
        let topic = topic.with_partitions(vec![partition]);
        let commit = OffsetCommitRequest::default().with_group_id(GROUP).with_topics(vec![topic]);
        let commit =
            commit.with_member_id(self.id.clone()).with_generation_id_or_member_epoch(self.generation);
        let commit = commit.with_group_instance_id(Some("one".into()));
        let Response::OffsetCommit(response) = send_request(&mut self.stream, commit, 10) else { panic!() };
        response.topics[0].partitions[0].error_code
    }
}

#[test]
fn records_that_a_failover_loses_with_acks_1_are_reported() {
    let served = Served::controlled(&[]);
    let orders = name("orders");
    let mut leader = served.connect();
    assert_eq!(produce_error(&mut leader, produce(&orders, b"kept", -1)), NO_ERROR);
    served.ctl(&["fault", "partition={ isolate = 'leader(orders/0)', links = 'replication' }"]);
    for _ in 0..5 {
        assert_eq!(produce_error(&mut leader, produce(&orders, b"lost", 1)), NO_ERROR);
    }
    assert!(served.verdict().starts_with("PASS"), "{}", served.verdict());
    served.ctl(&["fault", "move_leader={ partition = 'orders/0', to = 'broker(1)' }"]);
    let verdict = served.verdict();
    assert!(verdict.starts_with("HARM topic orders: 5 records lost"), "{verdict}");
    assert!(
        verdict.contains("acks=1") && verdict.contains("client test sent 6 records (6 acknowledged)"),
        "{verdict}"
    );
    assert_eq!(served.stop().code, Some(1));
}

#[test]
fn a_retry_is_recognised_even_if_the_broker_sets_the_timestamp() {
    let served = Served::controlled(&["--set", "broker.config.log.message.timestamp.type=LogAppendTime"]);
    let mut leader = served.connect();
    let orders = name("orders");
    for _ in 0..2 {
        write(&mut leader, &orders, b"same");
    }
    served.ctl(&[
        "fault",
        "error={ request = 'Produce', code = 'REQUEST_TIMED_OUT', nth = 1, applied = true }",
    ]);
    assert_eq!(produce_error(&mut leader, produce(&orders, b"same", -1)), ErrorCode::RequestTimedOut.code());
    assert!(served.verdict().starts_with("PASS"), "{}", served.verdict());
    write(&mut leader, &orders, b"same");
    assert!(served.verdict().starts_with("HARM topic orders: 1 record duplicated"), "{}", served.verdict());
}

#[test]
fn committed_records_must_be_processed() {
    let served = Served::controlled(&[]);
    let orders = name("orders");
    for _ in 0..3 {
        write(&mut served.connect(), &orders, b"order");
    }
    let mut member = Member::join(&served);
    read(&mut served.connect(), &orders, 3);
    assert_eq!(member.commit(3), NO_ERROR);
    served
        .ctl(&["wait", "lag(billing) == 0 && committed(billing, orders/0) == 3 && group_size(billing) == 1"]);
    served.ctl(&["processed", "billing", "orders/0@0"]);
    let expected =
        "x group-reads-all group billing committed offset 3, but never processed 2 records: orders/0@1 to @2";
    assert!(served.verdict().contains(expected), "{}", served.verdict());
    served.ctl(&["processed", "billing", "orders/0@1", "orders/0@2"]);
    assert!(served.verdict().starts_with("PASS"), "{}", served.verdict());
}

#[test]
fn a_static_member_restarts_and_commits_until_its_session_is_expired() {
    let served = Served::controlled(&[]);
    let first = Member::join(&served);
    let mut second = Member::join(&served);
    assert!(first.id != second.id && first.generation == second.generation);
    assert_eq!(second.commit(0), NO_ERROR);
    assert_eq!(served.try_ctl(&["fault", "expire={ group = 'billing', client_id = 'other' }"]).code, Some(2));
    served.ctl(&["fault", "expire={ group = 'billing', client_id = 'test' }"]);
    assert_eq!(second.commit(0), ErrorCode::UnknownMemberId.code());
    served.ctl(&["fault", "reset=members(billing)"]);
    served.ctl(&["fault", "pause=coordinator(group:billing)"]);
    assert!(served.verdict().starts_with("PASS"), "{}", served.verdict());
}

#[test]
fn a_transaction_is_expired_and_its_read_is_reported() {
    let served = Served::controlled(&[]);
    let orders = name("orders");
    let mut stream = coordinator(&served, "relay", 1);
    let id = TransactionalId("relay".into());
    let init = InitProducerIdRequest::default().with_transactional_id(Some(id.clone()));
    let (producer, epoch) =
        until_loaded(&mut stream, init.with_transaction_timeout_ms(60_000).into(), 2, |response| {
            let Response::InitProducerId(given) = response else { panic!() };
            (given.error_code, (given.producer_id, given.producer_epoch))
        });
    let topic = AddPartitionsToTxnTopic::default().with_name(orders.clone()).with_partitions(vec![0]);
    let add = AddPartitionsToTxnRequest::default().with_v3_and_below_transactional_id(id.clone());
    let add = add.with_v3_and_below_producer_id(producer).with_v3_and_below_producer_epoch(epoch);
    send_request(&mut stream, add.with_v3_and_below_topics(vec![topic]), 3);
    let mut batch = BatchBuilder::new().producer(producer.0, epoch, 0).transactional();
    batch.push(0, None, Some(b"order"), &[]);
    let mut request = produce(&orders, b"", -1).with_transactional_id(Some(id));
    request.topic_data[0].partition_data[0].records = Some(batch.build());
    assert_eq!(produce_error(&mut served.connect(), request), NO_ERROR);
    read(&mut served.connect(), &orders, 1);
    assert_eq!(served.state()["open_transactions"], serde_json::json!(["relay"]));

    served.ctl(&["fault", "expire={ transaction = 'relay' }"]);
    served.ctl(&["wait", "lso(orders/0) == 2"]);
    let verdict = served.verdict();
    assert!(verdict.starts_with("HARM topic orders: 1 record read but aborted"), "{verdict}");
}

/// Returns a request for one record with acks=all.
fn produce_at(timestamp: i64, value: &str) -> ProduceRequest {
    let mut batch = BatchBuilder::new();
    batch.push(timestamp, None, Some(value.as_bytes()), &[]);
    let mut request = produce(&name("orders"), b"", -1);
    request.topic_data[0].partition_data[0].records = Some(batch.build());
    request
}

pub fn assert_verdict(served: &Served, parts: &[&str]) {
    let verdict = served.verdict();
    assert!(parts.iter().all(|part| verdict.contains(part)), "expected {parts:?} in: {verdict}");
}

#[test]
fn retries_with_new_timestamps_and_reported_sends_are_checked() {
    let served = Served::controlled(&[]);
    let mut leader = served.connect();
    for (value, is_applied) in [("a", true), ("b", false)] {
        let fault = format!(
            "error={{ request = 'Produce', code = 'REQUEST_TIMED_OUT', nth = 1, applied = {is_applied} }}"
        );
        served.ctl(&["fault", &fault]);
        assert_ne!(produce_error(&mut leader, produce_at(1, value)), NO_ERROR);
    }
    assert_verdict(
        &served,
        &["PASS no records duplicated or reordered within each partition (without /sent)"],
    );
    for value in ["a", "c", "b"] {
        assert_eq!(produce_error(&mut leader, produce_at(2, value)), NO_ERROR);
    }
    assert_verdict(
        &served,
        &["1 record duplicated", "1 record reordered", "sent 3 records (3 acknowledged, 2 sent again)"],
    );

    served.ctl(&["sent", "shop", "orders", "a", "a", "b", "c"]);
    served.ctl(&["sent", "shop", "orders", "d", "e", "--error", "out of retries"]);
    assert_verdict(&served, &["HARM", "2 records failed", "out of retries"]);
    assert!(!served.verdict().contains("duplicated"), "{}", served.verdict());
    served.ctl(&["sent", "shop", "orders", "f"]);
    assert_verdict(
        &served,
        &["FAIL", "producer shop reports 1 record as sent, but no broker has acknowledged"],
    );
}

#[test]
fn an_unclean_election_of_an_admin_client_permits_the_loss_and_the_skip() {
    let topic = "topic=[{ name = 'orders', assignment = [[1, 2]] }]";
    let served = Served::with(&[&["--control", "0", "--set", topic], &SHORT_SESSIONS[..]].concat());
    let orders = name("orders");
    let stop = |broker: &str| {
        let fault = served.ctl(&["fault", &format!("shutdown={broker}")]);
        served.ctl(&["wait", &format!("state({broker}) == down")]);
        fault.split(':').next().unwrap().to_owned()
    };
    let first_fault = stop("broker(2)");
    let mut old_leader = connect(served.ports[1]);
    let mut member = Member::join(&served);
    for _ in 0..2 {
        write(&mut old_leader, &orders, b"old");
    }
    read(&mut old_leader, &orders, 2);
    assert_eq!(member.commit(2), NO_ERROR);
    assert_verdict(&served, &["PASS", "(without /sent, /processed)", "gets although aborted (orders)"]);

    stop("broker(1)");
    served.ctl(&["heal", &first_fault]);
    served.ctl(&["wait", "state(broker(2)) == running"]);
    let partitions = TopicPartitions::default().with_topic(orders.clone()).with_partitions(vec![0]);
    let elect =
        ElectLeadersRequest::default().with_election_type(1).with_topic_partitions(Some(vec![partitions]));
    send_request(&mut served.connect(), elect, 1);
    let mut leader = connect(served.ports[2]);
    attempts()
        .find(|_| produce_error(&mut leader, produce_at(0, "first")) == NO_ERROR)
        .expect("broker 2 leads");
    for _ in 0..2 {
        write(&mut leader, &orders, b"new");
    }
    assert_verdict(&served, &["HARM topic orders: 2 records lost", "2 records unread", "requested"]);
}

#[test]
fn a_member_that_is_evicted_again_and_again_is_a_warning() {
    let served = Served::controlled(&["--set", "broker.config.group.initial.rebalance.delay.ms=0"]);
    let mut member = Member::join(&served);
    for expected in ["PASS", "PASS", "WARNING no fault injected; group billing: evicted 3 times"] {
        member.leave();
        member = Member::join_on(member.stream);
        assert_verdict(&served, &[expected]);
    }
}

#[test]
fn records_of_a_deleted_topic_can_be_reported_and_each_violation_is_named() {
    let served = Served::controlled(&[]);
    let orders = name("orders");
    for _ in 0..4 {
        write(&mut served.connect(), &orders, b"order");
    }
    let mut member = Member::join(&served);
    read(&mut served.connect(), &orders, 4);
    assert_eq!(member.commit(4), NO_ERROR);
    served.ctl(&["processed", "billing", "orders/0@0", "orders/0@2"]);
    assert_verdict(&served, &["1 record: orders/0@1", "1 record: orders/0@3"]);
    send_request(
        &mut served.connect(),
        DeleteTopicsRequest::default().with_topic_names(vec![orders]).with_timeout_ms(30_000),
        4,
    );
    served.ctl(&["processed", "billing", "orders/0@1", "orders/0@3"]);
    assert_verdict(&served, &["PASS"]);
}

#[test]
fn a_retry_in_another_partition_is_a_duplicate_if_both_attempts_were_written() {
    let topic = "topic=[{ name = 'orders', assignment = [[0, 1], [0, 1]] }]";
    let served = Served::with(&["--control", "0", "--set", topic]);
    let mut leader = served.connect();
    for (value, is_applied, expected) in [("a", false, "PASS"), ("b", true, "1 record duplicated")] {
        let fault = format!(
            "error={{ request = 'Produce', code = 'REQUEST_TIMED_OUT', nth = 1, applied = {is_applied} }}"
        );
        served.ctl(&["fault", &fault]);
        assert_ne!(produce_error(&mut leader, produce_at(1, value)), NO_ERROR);
        let mut retry = produce_at(2, value);
        retry.topic_data[0].partition_data[0].index = 1;
        assert_eq!(produce_error(&mut leader, retry), NO_ERROR);
        assert_verdict(&served, &[expected]);
    }
}

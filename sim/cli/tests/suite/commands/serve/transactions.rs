//! What the requests of real clients show about their transactions and their refused writes.

use std::net::TcpStream;

use broker::log::BatchBuilder;
use broker::wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use broker::wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use broker::wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use broker::wire::messages::*;
use broker::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes};

use super::client::{Served, attempts, fetch, name, produce, send_request, write};
use super::external::{assert_verdict, coordinator, produce_error, until_loaded};

const GROUP: GroupId = GroupId(StrBytes::from_static_str("billing"));

/// Starts a cluster with one order.
fn start() -> Served {
    let served = Served::controlled(&[
        "--set",
        "topic=[{ name = 'orders', assignment = [[0]] }, { name = 'invoices', assignment = [[0]] }]",
    ]);
    write(&mut served.connect(), &name("orders"), b"order");
    served
}

/// An application of the old transaction protocol, which reads `orders` and writes `invoices`.
struct Relay {
    id: TransactionalId,
    producer: (ProducerId, i16),
    sequence: i32,
    leader: TcpStream,
    transactions: TcpStream,
    group: TcpStream,
}

impl Relay {
    /// Gets a producer id and the committed offset of the group, and reads from the start.
    fn start(served: &Served, id: &'static str) -> Relay {
        let mut transactions = coordinator(served, id, 1);
        let id = TransactionalId(id.into());
        let init = InitProducerIdRequest::default().with_transactional_id(Some(id.clone()));
        let producer =
            until_loaded(&mut transactions, init.with_transaction_timeout_ms(60_000).into(), 2, |response| {
                let Response::InitProducerId(given) = response else { panic!() };
                (given.error_code, (given.producer_id, given.producer_epoch))
            });
        let mut group = coordinator(served, "billing", 0);
        let topic =
            OffsetFetchRequestTopic::default().with_name(name("orders")).with_partition_indexes(vec![0]);
        let request = OffsetFetchRequest::default().with_group_id(GROUP).with_topics(Some(vec![topic]));
        until_loaded(&mut group, request.into(), 5, |response| {
            let Response::OffsetFetch(fetched) = response else { panic!() };
            (fetched.error_code, ())
        });
        let mut relay = Relay { id, producer, sequence: 0, leader: served.connect(), transactions, group };
        relay.read();
        relay
    }

    fn read(&mut self) {
        fetch(&mut self.leader, &name("orders"), 0);
    }

    /// Sends a request to the transaction coordinator, again while the previous transaction completes.
    fn call(&mut self, request: impl Into<Request>) {
        let request = request.into();
        let mut errors = attempts().map(|_| match send_request(&mut self.transactions, request.clone(), 3) {
            Response::AddPartitionsToTxn(added) => {
                added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            }
            Response::AddOffsetsToTxn(added) => added.error_code,
            Response::EndTxn(ended) => ended.error_code,
            other => panic!("{other:?}"),
        });
        assert_eq!(errors.find(|error| *error != ErrorCode::ConcurrentTransactions.code()), Some(NO_ERROR));
    }

    fn send(&mut self, value: &str) {
        let (producer, epoch) = self.producer;
        let topic = AddPartitionsToTxnTopic::default().with_name(name("invoices")).with_partitions(vec![0]);
        let add = AddPartitionsToTxnRequest::default().with_v3_and_below_transactional_id(self.id.clone());
        let add = add.with_v3_and_below_producer_id(producer).with_v3_and_below_producer_epoch(epoch);
        self.call(add.with_v3_and_below_topics(vec![topic]));
        let mut batch = BatchBuilder::new().producer(producer.0, epoch, self.sequence).transactional();
        batch.push(-1, None, Some(value.as_bytes()), &[]);
        let mut request = produce(&name("invoices"), b"", -1).with_transactional_id(Some(self.id.clone()));
        request.topic_data[0].partition_data[0].records = Some(batch.build());
        assert_eq!(produce_error(&mut self.leader, request), NO_ERROR);
        self.sequence += 1;
    }

    /// Commits the transaction with the offset after the order, and without a generation.
    fn commit(&mut self) {
        let (producer, epoch) = self.producer;
        let add =
            AddOffsetsToTxnRequest::default().with_transactional_id(self.id.clone()).with_group_id(GROUP);
        self.call(add.with_producer_id(producer).with_producer_epoch(epoch));
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(1);
        let topic =
            TxnOffsetCommitRequestTopic::default().with_name(name("orders")).with_partitions(vec![partition]);
        let commit =
            TxnOffsetCommitRequest::default().with_transactional_id(self.id.clone()).with_group_id(GROUP);
        let commit = commit.with_producer_id(producer).with_producer_epoch(epoch).with_topics(vec![topic]);
        send_request(&mut self.group, commit, 1);
        self.end(true);
    }

    fn end(&mut self, is_commit: bool) {
        let (producer, epoch) = self.producer;
        let end = EndTxnRequest::default().with_transactional_id(self.id.clone()).with_committed(is_commit);
        self.call(end.with_producer_id(producer).with_producer_epoch(epoch));
    }
}

#[test]
fn two_committed_transactions_for_one_input_are_a_duplicate() {
    let served = start();
    let mut zombie = Relay::start(&served, "first");
    zombie.send("invoice 1");
    let mut successor = Relay::start(&served, "second");
    successor.send("invoice 2");
    successor.commit();
    assert_verdict(&served, &["PASS", "transactions of second: 1 committed, 0 aborted"]);
    zombie.commit();
    assert_verdict(
        &served,
        &["HARM no fault injected; topic orders: 1 record repeated in the output", "no generation"],
    );
}

#[test]
fn a_commit_must_not_pass_over_the_input_of_an_aborted_transaction() {
    for (reads_again, verdict) in
        [(true, "PASS"), (false, "HARM no fault injected; topic invoices: 1 record uncommitted")]
    {
        let served = start();
        let mut relay = Relay::start(&served, "relay");
        relay.send("invoice at 10:00");
        relay.end(false);
        if reads_again {
            relay.read();
            relay.send("invoice at 10:01");
        }
        relay.commit();
        assert_verdict(&served, &[verdict, "1 committed, 1 aborted (0 timed out) with 1 record"]);
    }
}

#[test]
fn a_record_that_is_reported_as_sent_must_not_be_aborted() {
    let served = start();
    let mut relay = Relay::start(&served, "relay");
    relay.send("invoice");
    relay.end(false);
    served.ctl(&["wait", "lso(invoices/0) == 2"]);
    served.ctl(&["sent", "relay", "invoices", "invoice"]);
    assert_verdict(
        &served,
        &["HARM no fault injected; topic invoices: 1 record uncommitted", "reported them as sent"],
    );
}

#[test]
fn a_refused_write_that_is_never_sent_again_is_harm() {
    let served = start();
    let mut leader = served.connect();
    let invoices = name("invoices");
    served.ctl(&["fault", "error={ request = 'Produce', code = 'NOT_ENOUGH_REPLICAS', nth = 1 }"]);
    assert_ne!(produce_error(&mut leader, produce(&invoices, b"first", -1)), NO_ERROR);
    assert_verdict(&served, &["PASS"]);
    write(&mut leader, &invoices, b"second");
    assert_verdict(
        &served,
        &["HARM topic invoices: 1 record failed", "NOT_ENOUGH_REPLICAS, and were never sent again"],
    );
}

/// KafkaJS 2.2.4 gives the retry a new timestamp, and it can arrive after the late response.
#[test]
fn a_retry_after_a_late_response_is_no_new_record() {
    for (is_idempotent, verdict) in [(true, "PASS"), (false, "HARM topic invoices: 1 record duplicated")] {
        let served = start();
        let mut leader = served.connect();
        served.ctl(&["fault", "hold={ message = 'Produce response', nth = 1 }", "for='1200ms'"]);
        for timestamp in [1, 2] {
            let mut batch = BatchBuilder::new();
            if is_idempotent {
                batch = batch.producer(7, 0, 0);
            }
            batch.push(timestamp, None, Some(b"invoice"), &[]);
            let mut request = produce(&name("invoices"), b"", -1);
            request.topic_data[0].partition_data[0].records = Some(batch.build());
            assert_eq!(produce_error(&mut leader, request), NO_ERROR);
        }
        assert_verdict(&served, &[verdict]);
    }
}

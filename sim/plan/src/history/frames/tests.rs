use broker::log::BatchBuilder;
use broker::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker::wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use broker::wire::messages::{
    GroupId, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, ProduceRequest, ProduceResponse,
};
use broker::wire::{StrBytes, encode_request, encode_response};

use super::*;
use crate::history::SentBatch;

const HOST: HostId = HostId(0);

fn orders() -> TopicName {
    TopicName(StrBytes::from_static_str("orders"))
}

/// Sends records, given as timestamp and value, and returns their numbers.
fn send(decoder: &mut FrameDecoder, connection: u64, records: &[(i64, &str)]) -> Vec<i64> {
    send_in(BatchBuilder::new(), decoder, connection, records)
}

fn send_in(
    batch: BatchBuilder,
    decoder: &mut FrameDecoder,
    connection: u64,
    records: &[(i64, &str)],
) -> Vec<i64> {
    sent_batch(batch, decoder, connection, records).records.iter().cloned().flatten().collect()
}

fn sent_batch(
    mut batch: BatchBuilder,
    decoder: &mut FrameDecoder,
    connection: u64,
    records: &[(i64, &str)],
) -> Arc<SentBatch> {
    for (timestamp, value) in records.iter() {
        batch.push(*timestamp, None, Some(value.as_bytes()), &[]);
    }
    let data = PartitionProduceData::default().with_records(Some(batch.build()));
    let data = TopicProduceData::default().with_name(orders()).with_partition_data(vec![data]);
    let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![data]);
    let frame = encode_request(&request.into(), 9, 7, &StrBytes::from_static_str("app")).unwrap();
    match &decoder.on_request(HOST, ConnectionId::outgoing(connection), &frame)[..] {
        [ExternalEvent::Identified { .. }, ExternalEvent::Sent(batch)] | [ExternalEvent::Sent(batch)] => {
            batch.clone()
        }
        other => panic!("expected one sent batch, got {other:?}"),
    }
}

fn respond(decoder: &mut FrameDecoder, connection: u64, error_code: i16) -> Vec<ExternalEvent> {
    let result = PartitionProduceResponse::default().with_error_code(error_code);
    let result = TopicProduceResponse::default().with_name(orders()).with_partition_responses(vec![result]);
    let frame = encode_response(&ProduceResponse::default().with_responses(vec![result]).into(), 9, 7);
    decoder.on_response(HOST, ConnectionId::outgoing(connection), &frame.unwrap())
}

fn real_decoder() -> FrameDecoder {
    let mut decoder = FrameDecoder::default();
    decoder.producers.are_real = true;
    decoder
}

#[test]
fn equal_records_after_an_acknowledgement_are_new_records() {
    let mut decoder = FrameDecoder::default();
    assert_eq!(send(&mut decoder, 1, &[(5, "a"), (5, "a")]), [0, 1]);
    assert!(matches!(respond(&mut decoder, 1, 0)[..], [ExternalEvent::Acked { .. }]));
    assert_eq!(send(&mut decoder, 1, &[(5, "a")]), [2]);
}

#[test]
fn a_simulated_retry_keeps_its_number_in_another_batch_but_not_with_another_timestamp() {
    let mut decoder = FrameDecoder::default();
    send(&mut decoder, 1, &[(5, "a"), (5, "b"), (5, "c")]);
    let closed = decoder.on_closed(HOST, ConnectionId::outgoing(1));
    assert!(matches!(closed[..], [ExternalEvent::Failed { error: None, .. }]));
    assert_eq!(send(&mut decoder, 2, &[(5, "a"), (6, "b"), (5, "c"), (5, "c")]), [0, 3, 2, 4]);
    let failed = respond(&mut decoder, 2, 7);
    assert!(
        matches!(&failed[..], [ExternalEvent::Failed { error: Some(error), .. }] if error.to_string() == "REQUEST_TIMED_OUT")
    );
    assert_eq!(send(&mut decoder, 2, &[(5, "b"), (6, "b")]), [1, 3]);
}

#[test]
fn a_retry_with_its_sequence_number_may_have_another_timestamp_but_not_another_value() {
    let mut decoder = FrameDecoder::default();
    let first = || BatchBuilder::new().producer(1, 0, 0);
    assert_eq!(send_in(first(), &mut decoder, 1, &[(5, "a")]), [0]);
    assert_eq!(send_in(first(), &mut decoder, 2, &[(6, "a")]), [0]);
    assert_eq!(send_in(first(), &mut decoder, 3, &[(6, "b")]), [1]);
}

#[test]
fn a_real_retry_may_have_another_timestamp_and_producer_id() {
    let mut decoder = real_decoder();
    send_in(BatchBuilder::new().producer(1, 0, 0), &mut decoder, 1, &[(5, "a")]);
    respond(&mut decoder, 1, 45);
    assert_eq!(send_in(BatchBuilder::new().producer(2, 0, 0), &mut decoder, 1, &[(6, "b")]), [1]);
    let retry = sent_batch(BatchBuilder::new().producer(2, 0, 1), &mut decoder, 1, &[(7, "a")]);
    assert_eq!((retry.records[0].start, retry.retries, retry.is_renumbered), (0, 1, true));
}

#[test]
fn equal_content_is_no_retry_if_the_client_sends_equal_records() {
    let mut decoder = real_decoder();
    for (timestamp, error_code) in [(5, 0), (6, 7)] {
        send(&mut decoder, 1, &[(timestamp, "a")]);
        respond(&mut decoder, 1, error_code);
    }
    let next = sent_batch(BatchBuilder::new(), &mut decoder, 1, &[(7, "a")]);
    assert_eq!((next.retries, &next.possible_retries[..]), (0, &[2][..]));
    assert_eq!(send(&mut decoder, 1, &[(6, "a")]), [1]);
}

#[test]
fn equal_content_is_no_retry_after_the_client_has_closed_its_last_connection() {
    let mut decoder = real_decoder();
    send(&mut decoder, 1, &[(5, "a")]);
    send(&mut decoder, 2, &[(5, "b")]);
    decoder.on_closed_by_client(HOST, ConnectionId::outgoing(1));
    assert_eq!(send(&mut decoder, 2, &[(6, "a")]), [0]);
    decoder.on_closed_by_client(HOST, ConnectionId::outgoing(2));
    assert_eq!(send(&mut decoder, 3, &[(7, "a"), (5, "b")]), [2, 1]);
}

#[test]
fn a_sequence_number_is_reused_only_by_another_record() {
    let mut decoder = real_decoder();
    let first = || BatchBuilder::new().producer(1, 0, 4);
    for (records, expected) in
        [(&[(5, "a")][..], None), (&[(6, "a"), (6, "b")], None), (&[(7, "c")], Some(4))]
    {
        assert_eq!(sent_batch(first(), &mut decoder, 1, records).reused_sequence, expected);
        respond(&mut decoder, 1, 7);
    }
}

/// Returns whether a request and its response show an eviction.
fn is_evicted(decoder: &mut FrameDecoder, connection: u64, exchange: (Request, Response)) -> bool {
    let (request, response) = exchange;
    let id = ConnectionId::outgoing(connection);
    decoder.on_request(HOST, id, &encode_request(&request, 2, 7, &StrBytes::from_static_str("app")).unwrap());
    let events = decoder.on_response(HOST, id, &encode_response(&response, 2, 7).unwrap());
    matches!(events[..], [ExternalEvent::Evicted { .. }])
}

#[test]
fn a_member_is_evicted_if_it_is_unknown_or_joins_where_it_has_left() {
    let group = || GroupId("g".into());
    let member = || StrBytes::from("m");
    let join = || {
        let joined =
            JoinGroupResponse::default().with_member_id(member()).with_protocol_name(Some("range".into()));
        (JoinGroupRequest::default().with_group_id(group()).into(), joined.into())
    };
    let beat = |code| {
        let request = HeartbeatRequest::default().with_group_id(group()).with_member_id(member());
        (request.into(), HeartbeatResponse::default().with_error_code(code).into())
    };
    let leave = || {
        let request = LeaveGroupRequest::default().with_group_id(group()).with_member_id(member());
        (request.into(), LeaveGroupResponse::default().into())
    };
    let mut decoder = real_decoder();
    let rebalanced_then_unknown = [join(), beat(27), beat(25), beat(25)];
    assert_eq!(
        rebalanced_then_unknown.map(|step| is_evicted(&mut decoder, 1, step)),
        [false, false, true, false]
    );
    let slow_poll = [join(), leave(), join(), leave()];
    assert_eq!(slow_poll.map(|step| is_evicted(&mut decoder, 1, step)), [false, false, true, false]);
    assert!(!is_evicted(&mut decoder, 2, join()));
}

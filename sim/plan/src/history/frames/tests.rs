use broker::log::BatchBuilder;
use broker::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use broker::wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use broker::wire::messages::{ProduceRequest, ProduceResponse};
use broker::wire::{StrBytes, encode_request, encode_response};

use super::*;

const HOST: HostId = HostId(0);

fn orders() -> TopicName {
    TopicName(StrBytes::from_static_str("orders"))
}

/// Sends records, given as timestamp and value, and returns their numbers.
fn send(decoder: &mut FrameDecoder, connection: u64, records: &[(i64, &str)]) -> Vec<i64> {
    send_in(BatchBuilder::new(), decoder, connection, records)
}

fn send_in(
    mut batch: BatchBuilder,
    decoder: &mut FrameDecoder,
    connection: u64,
    records: &[(i64, &str)],
) -> Vec<i64> {
    records
        .iter()
        .for_each(|(timestamp, value)| _ = batch.push(*timestamp, None, Some(value.as_bytes()), &[]));
    let data = PartitionProduceData::default().with_records(Some(batch.build()));
    let data = TopicProduceData::default().with_name(orders()).with_partition_data(vec![data]);
    let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![data]);
    let frame = encode_request(&request.into(), 9, 7, &StrBytes::from_static_str("app")).unwrap();
    match &decoder.on_request(HOST, ConnectionId::outgoing(connection), &frame)[..] {
        [ExternalEvent::Identified { .. }, ExternalEvent::Sent(batch)] | [ExternalEvent::Sent(batch)] => {
            batch.records.iter().cloned().flatten().collect()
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

#[test]
fn equal_records_after_an_acknowledgement_are_new_records() {
    let mut decoder = FrameDecoder::default();
    assert_eq!(send(&mut decoder, 1, &[(5, "a"), (5, "a")]), [0, 1]);
    assert!(matches!(respond(&mut decoder, 1, 0)[..], [ExternalEvent::Acked { .. }]));
    assert_eq!(send(&mut decoder, 1, &[(5, "a")]), [2]);
}

#[test]
fn a_retry_keeps_its_number_in_another_batch_but_not_with_another_timestamp() {
    let mut decoder = FrameDecoder::default();
    send(&mut decoder, 1, &[(5, "a"), (5, "b"), (5, "c")]);
    let closed = decoder.on_closed(HOST, ConnectionId::outgoing(1));
    assert!(matches!(closed[..], [ExternalEvent::Failed { error: None, .. }]));
    assert_eq!(send(&mut decoder, 2, &[(5, "a"), (6, "b"), (5, "c"), (5, "c")]), [0, 3, 2, 4]);
    let failed = respond(&mut decoder, 2, 7);
    assert!(
        matches!(&failed[..], [ExternalEvent::Failed { error: Some(error), .. }] if error == "REQUEST_TIMED_OUT")
    );
    assert_eq!(send(&mut decoder, 2, &[(5, "b"), (6, "b")]), [1, 3]);
}

#[test]
fn a_retry_with_its_sequence_number_may_have_another_timestamp_but_not_another_value() {
    let (mut decoder, first) = (FrameDecoder::default(), || BatchBuilder::new().producer(1, 0, 0));
    assert_eq!(send_in(first(), &mut decoder, 1, &[(5, "a")]), [0]);
    assert_eq!(send_in(first(), &mut decoder, 2, &[(6, "a")]), [0]);
    assert_eq!(send_in(first(), &mut decoder, 3, &[(6, "b")]), [1]);
}

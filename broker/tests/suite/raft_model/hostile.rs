//! Fuzzes Raft with arbitrary messages from peers. No field value may make a node panic. It may halt, but
//! only for two leaders in an epoch or a truncation below the high watermark.

use bytes::Bytes;
use kafkasim_broker::ids::{METADATA_TOPIC, METADATA_TOPIC_ID, NodeId};
use kafkasim_broker::io::Listener;
use kafkasim_broker::log::BatchBuilder;
use kafkasim_broker::testing::{Call, Outgoing, Raft, quorum_config, reply_to};
use kafkasim_broker::time::Instant;
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{ApiKey, Request, Response, StrBytes};
use kafkasim_broker::{MemoryDisk, Outbox};
use proptest::prelude::*;

/// The random field values for one message.
#[derive(Debug, Clone)]
pub struct Fields {
    kind: u8,
    a: i32,
    b: i32,
    c: i64,
    d: i64,
    error: i16,
    sane_topic: bool,
}

fn small() -> impl Strategy<Value = i32> {
    prop_oneof![8 => -1..9i32, 1 => Just(i32::MAX), 1 => Just(i32::MIN), 1 => any::<i32>()]
}

fn long() -> impl Strategy<Value = i64> {
    prop_oneof![8 => -1..9i64, 1 => Just(i64::MAX), 1 => Just(i64::MIN), 1 => any::<i64>()]
}

pub fn fields() -> impl Strategy<Value = Fields> {
    let error = prop_oneof![4 => Just(0i16), 1 => -1..120i16];
    (any::<u8>(), small(), small(), long(), long(), error, prop::bool::weighted(0.9))
        .prop_map(|(kind, a, b, c, d, error, sane_topic)| Fields { kind, a, b, c, d, error, sane_topic })
}

fn topic(w: &Fields) -> TopicName {
    TopicName(StrBytes::from_static_str(if w.sane_topic { METADATA_TOPIC } else { "other" }))
}

macro_rules! single_topic {
    ($module:ident, $w:expr, $partition:expr) => {
        vec![$module::TopicData::default().with_topic_name(topic($w)).with_partitions(vec![$partition])]
    };
}

fn request(w: &Fields) -> Request {
    let a = w.a;
    let b = BrokerId(w.b);
    match w.kind % 5 {
        0 => VoteRequest::default()
            .with_topics(single_topic!(
                vote_request,
                w,
                vote_request::PartitionData::default()
                    .with_replica_epoch(a)
                    .with_replica_id(b)
                    .with_last_offset(w.c)
                    .with_last_offset_epoch(w.d as i32)
                    .with_pre_vote(w.kind & 8 != 0)
            ))
            .into(),
        1 => BeginQuorumEpochRequest::default()
            .with_topics(single_topic!(
                begin_quorum_epoch_request,
                w,
                begin_quorum_epoch_request::PartitionData::default().with_leader_epoch(a).with_leader_id(b)
            ))
            .into(),
        2 => EndQuorumEpochRequest::default()
            .with_topics(single_topic!(
                end_quorum_epoch_request,
                w,
                end_quorum_epoch_request::PartitionData::default()
                    .with_leader_epoch(a)
                    .with_leader_id(b)
                    .with_preferred_successors(vec![w.c as i32, 1, w.d as i32])
            ))
            .into(),
        3 => {
            let id =
                fetch_snapshot_request::SnapshotId::default().with_end_offset(w.c).with_epoch(w.d as i32);
            let partition = fetch_snapshot_request::PartitionSnapshot::default()
                .with_current_leader_epoch(a)
                .with_snapshot_id(id)
                .with_position(w.d);
            let topic = fetch_snapshot_request::TopicSnapshot::default()
                .with_name(topic(w))
                .with_partitions(vec![partition]);
            FetchSnapshotRequest::default()
                .with_replica_id(b)
                .with_max_bytes(w.c as i32)
                .with_topics(vec![topic])
                .into()
        }
        _ => {
            let partition = fetch_request::FetchPartition::default()
                .with_current_leader_epoch(a)
                .with_fetch_offset(w.c)
                .with_last_fetched_epoch(w.d as i32)
                .with_high_watermark(w.d)
                .with_partition_max_bytes(w.c as i32);
            let topic =
                fetch_request::FetchTopic::default().with_topic(topic(w)).with_partitions(vec![partition]);
            FetchRequest::default()
                .with_replica_state(fetch_request::ReplicaState::default().with_replica_id(b))
                .with_max_wait_ms(w.d as i32)
                .with_topics(vec![topic])
                .into()
        }
    }
}

fn records(w: &Fields) -> Bytes {
    let mut batch = BatchBuilder::new().base_offset(w.c).leader_epoch(w.d as i32);
    batch.push(w.d, None, Some(b"v"), &[]);
    let mut bytes = batch.build().to_vec();
    if w.kind & 64 != 0 {
        let at = (w.kind as usize * 7) % bytes.len();
        bytes[at] ^= w.kind;
    }
    bytes.into()
}

/// Builds a response of the right type for `call`, with arbitrary content.
fn response(call: &Call, w: &Fields) -> Response {
    let epoch = w.a;
    let leader = BrokerId(w.b);
    match call.request.api_key() {
        ApiKey::Vote => VoteResponse::default()
            .with_topics(single_topic!(
                vote_response,
                w,
                vote_response::PartitionData::default()
                    .with_leader_epoch(epoch)
                    .with_leader_id(leader)
                    .with_error_code(w.error)
                    .with_vote_granted(w.kind & 1 != 0)
            ))
            .into(),
        ApiKey::BeginQuorumEpoch => BeginQuorumEpochResponse::default()
            .with_topics(single_topic!(
                begin_quorum_epoch_response,
                w,
                begin_quorum_epoch_response::PartitionData::default()
                    .with_leader_epoch(epoch)
                    .with_leader_id(leader)
                    .with_error_code(w.error)
            ))
            .into(),
        ApiKey::Fetch if w.kind & 2 != 0 => {
            let mut partition = fetch_response::PartitionData::default()
                .with_error_code(w.error)
                .with_high_watermark(w.d)
                .with_current_leader(
                    fetch_response::LeaderIdAndEpoch::default()
                        .with_leader_epoch(epoch)
                        .with_leader_id(leader),
                )
                .with_records(Some(records(w)));
            if w.kind & 32 != 0 {
                partition.diverging_epoch =
                    fetch_response::EpochEndOffset::default().with_epoch(w.d as i32).with_end_offset(w.c);
            }
            if w.kind & 16 != 0 {
                partition.snapshot_id =
                    fetch_response::SnapshotId::default().with_epoch(w.d as i32).with_end_offset(w.c);
            }
            let topic = fetch_response::FetchableTopicResponse::default()
                .with_topic(topic(w))
                .with_topic_id(METADATA_TOPIC_ID)
                .with_partitions(vec![partition]);
            FetchResponse::default().with_responses(vec![topic]).into()
        }
        ApiKey::FetchSnapshot => {
            let leader = fetch_snapshot_response::LeaderIdAndEpoch::default()
                .with_leader_epoch(epoch)
                .with_leader_id(leader);
            let id =
                fetch_snapshot_response::SnapshotId::default().with_end_offset(w.c).with_epoch(w.d as i32);
            let partition = fetch_snapshot_response::PartitionSnapshot::default()
                .with_error_code(w.error)
                .with_current_leader(leader)
                .with_snapshot_id(id)
                .with_size(w.d)
                .with_position(w.c)
                .with_unaligned_records(records(w));
            let topic = fetch_snapshot_response::TopicSnapshot::default()
                .with_name(topic(w))
                .with_partitions(vec![partition]);
            FetchSnapshotResponse::default().with_topics(vec![topic]).into()
        }
        _ => FetchResponse::default().with_error_code(w.error).into(),
    }
}

/// Feeds arbitrary messages to one node. Even entries are responses to its calls and odd ones are requests.
/// In between, disks sync and timers fire.
pub fn feed_messages(node: NodeId, reported: &[Fields]) {
    let voters: Vec<NodeId> = (1..=3).map(NodeId).collect();
    let mut disk = MemoryDisk::new();
    let mut out = Outbox::default();
    let mut now = Instant::ZERO;
    let mut raft = Raft::boot(&quorum_config(node, &voters), 1, now, &mut disk, &mut out).unwrap();
    let mut calls: Vec<Call> = Vec::new();
    for w in reported {
        for token in disk.complete_all() {
            raft.handle_synced(token, &Ok(()), now, &mut disk, &mut out);
        }
        match w.kind % 5 {
            0 | 1 => {
                let request = request(w);
                let to = reply_to(request.api_key(), 0, Listener::Controller);
                raft.handle_request(to, request, now, &mut disk, &mut out);
            }
            2 | 3 if !calls.is_empty() => {
                let call = calls.remove(w.kind as usize % calls.len());
                raft.handle_result(call.id, call.to, Ok(response(&call, w)), now, &mut disk, &mut out);
            }
            _ => {
                now = now.max(raft.next_deadline().unwrap_or(now));
                raft.handle_timer(now, &mut disk, &mut out);
            }
        }
        raft.take_events();
        for outgoing in out.list.drain(..) {
            match outgoing {
                Outgoing::Call(call) => calls.push(call),
                Outgoing::Halt { reason } => {
                    let reason = reason.to_string();
                    assert!(reason.contains("two leaders") || reason.contains("high watermark"), "{reason}");
                    return;
                }
                _ => {}
            }
        }
    }
}

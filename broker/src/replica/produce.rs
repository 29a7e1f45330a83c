//! The Produce handler (REP-10): appends as the leader and, with acks=all, waits for the ISR.

use bytes::Bytes;

use crate::ids::{NO_EPOCH, Offset, TopicId};
use crate::log::{AppendError, AppendInfo, BatchHeader, RecordFlaw, ZSTD};
use crate::metadata::MetadataImage;
use crate::replica::delayed_produce::{Appended, Awaited, DelayedProduce};
use crate::replica::internal::InternalTopics;
use crate::replica::leader_hint::leader_hint;
use crate::replica::partitions::{Event, Partitions};
use crate::replica::verification::{VerificationResults, check_verification};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::{Outgoing, ReplyTo};
use crate::time::Duration;
use crate::trace::{Observation, ProduceRejection};
use crate::wire::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse,
};
use crate::wire::messages::{ProduceRequest, ProduceResponse, TopicName};
use crate::wire::{ErrorCode, StrBytes};

/// The origin of a write to a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Writer {
    /// A client with its `acks`.
    Client { acks: i16 },
    /// A coordinator, which always uses acks=all.
    Coordinator,
}

impl Writer {
    fn acks(self) -> i16 {
        match self {
            Writer::Client { acks } => acks,
            Writer::Coordinator => -1,
        }
    }
}

/// From this version on topics are named by id (KIP-516).
const TOPIC_ID_VERSION: i16 = 13;
/// From this version on batches may be compressed with zstd (KIP-110).
const ZSTD_VERSION: i16 = 7;

/// The reason why an append was rejected.
pub(super) struct Refusal {
    pub error: ErrorCode,
    /// The log's error, if the log rejected the append.
    by_log: Option<AppendError>,
}

impl From<ErrorCode> for Refusal {
    fn from(error: ErrorCode) -> Refusal {
        Refusal { error, by_log: None }
    }
}

impl Refusal {
    fn rejection(&self, acks: i16, bytes: usize) -> Option<ProduceRejection> {
        match (self.error, &self.by_log) {
            (ErrorCode::NotLeaderOrFollower, _) => Some(ProduceRejection::NotLeader),
            (ErrorCode::NotEnoughReplicas, _) => Some(ProduceRejection::NotEnoughReplicas { acks }),
            (ErrorCode::MessageTooLarge, _) => Some(ProduceRejection::TooLarge { bytes }),
            (_, Some(AppendError::Records(flaws))) => flaws.iter().find_map(|(_, flaw)| match *flaw {
                RecordFlaw::Timestamp { timestamp, .. } => {
                    Some(ProduceRejection::InvalidTimestamp { timestamp })
                }
                RecordFlaw::NoKey => None,
            }),
            _ => None,
        }
    }

    /// Writes the error into the partition response, with the invalid records (KIP-467) and, where deleted
    /// records may explain an unknown producer, the log start offset (KIP-360).
    fn tell(&self, answer: &mut PartitionProduceResponse, log_start: Offset) {
        answer.error_code = self.error.code();
        let text = |words: String| Some(StrBytes::from_string(words));
        match &self.by_log {
            Some(error @ AppendError::Records(flaws)) => {
                let told = |(index, flaw): &(i32, RecordFlaw)| {
                    BatchIndexAndErrorMessage::default()
                        .with_batch_index(*index)
                        .with_batch_index_error_message(text(flaw.to_string()))
                };
                answer.record_errors = flaws.iter().map(told).collect();
                answer.error_message = text(error.to_string());
            }
            Some(AppendError::OutOfOrderSequence { .. } | AppendError::InvalidProducerEpoch { .. }) => {}
            _ if self.error == ErrorCode::NotEnoughReplicas => {}
            _ => return,
        }
        answer.log_start_offset = log_start;
    }
}

/// Checks that the request's version and transactional id allow this batch. Malformed batches are left for
/// the log to reject.
fn check_request(records: &Bytes, version: i16, has_transactional_id: bool) -> Result<(), ErrorCode> {
    match BatchHeader::parse(records) {
        Ok(header) if header.is_transactional() && !has_transactional_id => {
            Err(ErrorCode::TransactionalIdAuthorizationFailed)
        }
        Ok(header) if header.compression() == ZSTD && version < ZSTD_VERSION => {
            Err(ErrorCode::UnsupportedCompressionType)
        }
        _ if records.is_empty() => Err(ErrorCode::InvalidRecord),
        _ => Ok(()),
    }
}

/// Appends the records of a Produce request. Either responds, or returns a delayed produce that waits for
/// replication.
pub(super) fn produce(
    partitions: &mut Partitions,
    internal: &InternalTopics,
    to: ReplyTo,
    request: ProduceRequest,
    verified: &VerificationResults,
    scope: &mut Scope<'_>,
) -> Option<DelayedProduce> {
    let acks = request.acks;
    let mut response = ProduceResponse::default();
    let mut awaited = Vec::new();
    let mut misdirected = Vec::new();
    let mut has_failed = false;
    for topic in request.topic_data {
        let topic_id = produced_topic(internal, to.api_version, &topic.name, topic.topic_id, scope.image);
        let mut answers = Vec::with_capacity(topic.partition_data.len());
        for data in topic.partition_data {
            let (at, number) = ((response.responses.len(), answers.len()), data.index);
            let mut answer = PartitionProduceResponse::default()
                .with_index(data.index)
                .with_base_offset(-1)
                .with_log_append_time_ms(-1);
            let appended = topic_id.map_err(Refusal::from).and_then(|id| {
                let (key, records) = ((id, number), data.records.unwrap_or_default());
                if partitions.get(&key).is_none() {
                    scope.image.partition(&id, number).ok_or(ErrorCode::UnknownTopicOrPartition)?;
                }
                check_request(&records, to.api_version, request.transactional_id.is_some())?;
                check_verification(partitions, key, &records, verified)?;
                Ok((key, append_for_client(partitions, key, records, acks, scope)?))
            });
            match appended {
                Ok((key, info)) => {
                    answer.base_offset = info.base_offset;
                    answer.log_append_time_ms = info.log_append_time;
                    answer.log_start_offset = partitions[&key].log.log_start_offset();
                    awaited.push(Awaited { key, required: info.last_offset + 1, at });
                }
                Err(refusal) => {
                    let partition = topic_id.ok().and_then(|id| partitions.get(&(id, number)));
                    refusal.tell(&mut answer, partition.map_or(-1, |one| one.log.log_start_offset()));
                    has_failed = true;
                    if let (ErrorCode::NotLeaderOrFollower, Ok(id)) = (refusal.error, topic_id) {
                        misdirected.push(((id, number), at));
                    }
                }
            }
            answers.push(answer);
        }
        response.responses.push(
            TopicProduceResponse::default()
                .with_name(topic.name)
                .with_topic_id(topic.topic_id)
                .with_partition_responses(answers),
        );
    }
    for (key, at) in misdirected {
        leader_hint(partitions, &key, scope.image).tell_producer(&mut response, at, &to);
    }
    match acks {
        0 if has_failed => scope.out.list.push(Outgoing::Disconnect { to }),
        0 => scope.out.list.push(Outgoing::NoReply { to }),
        -1 if !awaited.is_empty() => {
            let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
            let (response, deadline) = (Appended::Produce(response), scope.now + timeout);
            return Some(DelayedProduce { to, response, awaited, deadline });
        }
        _ => scope.out.reply(to, response),
    }
    None
}

/// Resolves a topic of a Produce request to its id. Fails if it is unknown or internal.
pub(super) fn produced_topic(
    internal: &InternalTopics,
    version: i16,
    name: &TopicName,
    id: TopicId,
    image: &MetadataImage,
) -> Result<TopicId, ErrorCode> {
    let found = if version >= TOPIC_ID_VERSION {
        image.topic(&id).map(|_| id).ok_or(ErrorCode::UnknownTopicId)?
    } else {
        image.topic_id(name.0.as_str()).ok_or(ErrorCode::UnknownTopicOrPartition)?
    };
    // Only coordinators may write to internal topics (`KafkaApis.handleProduceRequest`).
    if internal.contains(&found) { Err(ErrorCode::InvalidTopicException) } else { Ok(found) }
}

/// Appends a client's batch, and emits an event if it is rejected.
fn append_for_client(
    partitions: &mut Partitions,
    key: PartitionKey,
    records: Bytes,
    acks: i16,
    scope: &mut Scope<'_>,
) -> Result<AppendInfo, Refusal> {
    let bytes = records.len();
    append(partitions, key, records, Writer::Client { acks }, scope).inspect_err(|refusal| {
        if let Some((partition, rejection)) = partitions.get(&key).zip(refusal.rejection(acks, bytes)) {
            scope.out.fact(Observation::ProduceRejected { log: partition.log.id().clone(), rejection });
        }
    })
}

/// Appends records to a partition that this broker leads, after checking `acks` and `min.insync.replicas`.
pub(super) fn append(
    partitions: &mut Partitions,
    key: PartitionKey,
    records: Bytes,
    writer: Writer,
    scope: &mut Scope<'_>,
) -> Result<AppendInfo, Refusal> {
    let (acks, is_stopping) = (writer.acks(), partitions.is_stopping());
    if !(-1..=1).contains(&acks) {
        return Err(ErrorCode::InvalidRequiredAcks.into());
    }
    let Some(partition) = partitions.get_mut(&key) else {
        let error = if scope.image.partition(&key.0, key.1).is_some() {
            partitions.error_for_absent(&key)
        } else {
            ErrorCode::UnknownTopicOrPartition
        };
        return Err(error.into());
    };
    let Some(leadership) = partition.leadership().filter(|_| !is_stopping) else {
        return Err(ErrorCode::NotLeaderOrFollower.into());
    };
    if acks == -1 && leadership.isr.committed().len() < partition.effective_min_isr() {
        return Err(ErrorCode::NotEnoughReplicas.into());
    }
    let epoch = partition.leader_epoch();
    crate::invariant!(epoch != NO_EPOCH, "{}: the leader has no leader epoch", partition.log.id());
    let appended = match writer {
        Writer::Client { .. } => {
            partition.log.append_as_leader(records, epoch, scope.now, scope.disk, scope.out)
        }
        Writer::Coordinator => {
            partition.log.append_as_coordinator(records, epoch, scope.now, scope.disk, scope.out)
        }
    };
    let info = match appended {
        Ok(info) => info,
        Err(error) => {
            if let AppendError::Disk(error) = &error {
                scope.out.fail(
                    partition.log.log_dir(),
                    format!("failed to append to {}: {error}", partition.log.id()),
                );
            }
            return Err(Refusal { error: error.code(), by_log: Some(error) });
        }
    };
    partition.log.flush_if_wanted(scope.disk);
    partitions.note(key, Event::Appended);
    partitions.advance_high_watermark(&key, scope);
    Ok(info)
}

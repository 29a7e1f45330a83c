//! Sends the requests that share groups need between brokers, and retries them (`PersisterStateManager`,
//! `ShareGroupDLQStateManager`).
//!
//! Differs from Kafka: the requests of share groups between brokers find their destination in the broker's own
//! metadata, are not batched, and back off without jitter.

use std::sync::Arc;

use bytes::Bytes;

use super::state::{PartitionState, ShareKey, StateOperation, StateResult};
use super::{SHARE_STATE_TOPIC, state_messages};
use crate::collections::VecMap;
use crate::group::partition_in;
use crate::ids::{NO_EPOCH, NodeId};
use crate::io::Listener;
use crate::metadata::{MetadataImage, TopicImage};
use crate::replica::PartitionKey;
use crate::rpc::{Call, CallResult, Caller, Outbox, Outgoing};
use crate::time::{Duration, Instant, TimerQueue};
use crate::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use crate::wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use crate::wire::messages::{BrokerId, ListOffsetsRequest, ProduceRequest, TopicName};
use crate::wire::{ErrorCode, Request, Response, StrBytes};

/// The number of attempts, and the backoff that doubles with each of them. Source: `PersisterStateManager`.
const MAX_ATTEMPTS: u32 = 5;
const BACKOFF: Duration = Duration::from_secs(1);
/// The ListOffsets timestamp that requests the high watermark.
const LATEST: i64 = -1;

/// An operation that the leader of some partition performs.
#[derive(Debug, Clone)]
pub(crate) enum RemoteOperation {
    /// An operation of the share coordinator. Its topic is created if it is missing.
    State(ShareKey, StateOperation),
    /// Looks up a high watermark, which is returned as the start offset. It is not retried.
    HighWatermark(PartitionKey),
    /// Appends a batch to the partition with the number of the source partition, modulo the partition count. The topic
    /// is created if it is missing.
    DeadLetters { topic: Arc<str>, source_partition: i32, batch: Bytes },
}

impl RemoteOperation {
    fn topic<'a>(&self, image: &'a MetadataImage, out: &mut Outbox) -> Option<&'a TopicImage> {
        let name = match self {
            RemoteOperation::HighWatermark((topic, _)) => return image.topic(topic),
            RemoteOperation::State(..) => SHARE_STATE_TOPIC,
            RemoteOperation::DeadLetters { topic, .. } => topic,
        };
        let topic = image.topic_by_name(name);
        if topic.is_none() {
            out.list.push(Outgoing::CreateShareTopic { name: name.into() });
        }
        topic
    }

    /// Returns the request and the broker to send it to, or `None` if its partition has no leader.
    fn route(&self, timeout: Duration, image: &MetadataImage, out: &mut Outbox) -> Option<(NodeId, Request)> {
        let topic = self.topic(image, out)?;
        let (partition, request) = match self {
            RemoteOperation::State(key, operation) => {
                (partition_in(topic, &key.to_string(), image), state_messages::request(key, operation))
            }
            RemoteOperation::HighWatermark((_, partition)) => (*partition, list_offsets(topic, *partition)),
            RemoteOperation::DeadLetters { source_partition, batch, .. } => {
                let partition = source_partition.checked_rem(topic.partitions.len() as i32)?;
                let data =
                    PartitionProduceData::default().with_index(partition).with_records(Some(batch.clone()));
                let data =
                    TopicProduceData::default().with_topic_id(topic.id).with_partition_data(vec![data]);
                let timeout_ms = i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
                let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(timeout_ms);
                (partition, request.with_topic_data(vec![data]).into())
            }
        };
        Some((topic.partitions.get(&partition)?.leader?, request))
    }

    /// Returns the number of attempts, and the error after the last one.
    fn limit(&self) -> (u32, ErrorCode) {
        match self {
            RemoteOperation::State(..) => (MAX_ATTEMPTS, ErrorCode::CoordinatorNotAvailable),
            RemoteOperation::HighWatermark(_) => (1, ErrorCode::LeaderNotAvailable),
            RemoteOperation::DeadLetters { .. } => (MAX_ATTEMPTS, ErrorCode::LeaderNotAvailable),
        }
    }
}

fn list_offsets(topic: &TopicImage, partition: i32) -> Request {
    let partition = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(LATEST);
    let topic = ListOffsetsTopic::default()
        .with_name(TopicName(StrBytes::from_string(topic.name.to_string())))
        .with_partitions(vec![partition.with_current_leader_epoch(NO_EPOCH)]);
    ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]).into()
}

/// Returns the result in a response, or `None` if the operation should be retried.
fn result_of(response: &Response) -> Option<StateResult> {
    use ErrorCode::*;
    let (code, state) = match response {
        Response::Produce(r) => {
            (r.responses.first()?.partition_responses.first()?.error_code, PartitionState::default())
        }
        Response::ListOffsets(r) => {
            let found = r.topics.first()?.partitions.first()?;
            (found.error_code, PartitionState { start_offset: found.offset, ..PartitionState::default() })
        }
        _ => state_messages::result(response)?,
    };
    match ErrorCode::try_from_code(code) {
        None => Some(Ok(state)),
        Some(
            NotCoordinator
            | CoordinatorNotAvailable
            | CoordinatorLoadInProgress
            | NotLeaderOrFollower
            | UnknownTopicOrPartition
            | UnknownTopicId,
        ) => None,
        Some(error) => Some(Err(error)),
    }
}

#[derive(Debug)]
struct Pending<T> {
    operation: RemoteOperation,
    token: T,
    attempts: u32,
}

/// The unfinished operations of one caller. Each has a token, which is returned with its result.
#[derive(Debug)]
pub(crate) struct RetryingClient<T> {
    caller: Caller,
    timeout: Duration,
    last_id: u64,
    pending: VecMap<u64, Pending<T>>,
    retries: TimerQueue<u64>,
}

impl<T> RetryingClient<T> {
    /// Creates a client whose requests time out after `timeout`.
    pub fn new(caller: Caller, timeout: Duration) -> Self {
        RetryingClient { caller, timeout, last_id: 0, pending: VecMap::new(), retries: TimerQueue::default() }
    }

    /// Starts an operation. [`Self::handle_result`] or [`Self::retry`] returns its result.
    pub fn send(
        &mut self,
        operation: RemoteOperation,
        token: T,
        image: &MetadataImage,
        now: Instant,
        out: &mut Outbox,
    ) {
        self.last_id += 1;
        self.pending.insert(self.last_id, Pending { operation, token, attempts: 0 });
        self.attempt(self.last_id, image, now, out);
    }

    fn attempt(&mut self, id: u64, image: &MetadataImage, now: Instant, out: &mut Outbox) {
        let Some(pending) = self.pending.get_mut(&id) else { return };
        pending.attempts += 1;
        let caller = self.caller;
        let timeout = self.timeout;
        match pending.operation.route(timeout, image, out) {
            Some((to, request)) => {
                out.call(Call { caller, id, to, listener: Listener::Replication, request, timeout })
            }
            None => self.back_off(id, now),
        }
    }

    fn back_off(&mut self, id: u64, now: Instant) {
        let Some(Pending { operation, attempts, .. }) = self.pending.get(&id) else { return };
        let is_last = *attempts == operation.limit().0;
        self.retries.schedule(id, if is_last { now } else { now + BACKOFF * (1 << attempts) });
    }

    /// Handles the response to a request, and returns the operation's result if it has ended.
    pub fn handle_result(&mut self, id: u64, result: CallResult, now: Instant) -> Option<(T, StateResult)> {
        let Some(result) = result.ok().as_ref().and_then(result_of) else {
            self.back_off(id, now);
            return None;
        };
        Some((self.pending.remove(&id)?.token, result))
    }

    /// Retries the operations whose backoff has ended, and returns those that have no attempt left.
    pub fn retry(&mut self, image: &MetadataImage, now: Instant, out: &mut Outbox) -> Vec<(T, StateResult)> {
        let mut failed = Vec::new();
        while let Some(id) = self.retries.pop_due(now) {
            match self.pending.get(&id).map(|pending| (pending.attempts, pending.operation.limit())) {
                Some((attempts, (most, error))) if attempts == most => {
                    failed.extend(self.pending.remove(&id).map(|pending| (pending.token, Err(error))))
                }
                _ => self.attempt(id, image, now, out),
            }
        }
        failed
    }

    /// Returns the tokens of the unfinished operations.
    pub fn tokens(&self) -> impl Iterator<Item = &T> {
        self.pending.values().map(|pending| &pending.token)
    }

    /// Returns when to call [`Self::retry`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.retries.next_deadline()
    }
}

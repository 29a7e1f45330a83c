//! DeleteRecords: advances the log start offset on request (KIP-107, RET-2).

use crate::ids::{Offset, TopicId};
use crate::io::ConnectionId;
use crate::log::LogError;
use crate::metadata::MetadataImage;
use crate::replica::partition::Partition;
use crate::replica::partitions::{PartitionEvent, Partitions};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::{Outbox, ReplyTo};
use crate::time::{Duration, Instant};
use crate::wire::ErrorCode;
use crate::wire::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use crate::wire::messages::{DeleteRecordsRequest, DeleteRecordsResponse};

/// The offset that stands for the high watermark (`DeleteRecordsRequest.HIGH_WATERMARK`).
const UP_TO_HIGH_WATERMARK: Offset = -1;
/// The low watermark returned for a partition with an error (`DeleteRecordsResponse.INVALID_LOW_WATERMARK`).
const NO_LOW_WATERMARK: Offset = -1;

/// One partition of a delayed DeleteRecords. It completes when every live replica's log start offset reaches
/// `required`.
#[derive(Debug)]
struct PendingPartition {
    key: PartitionKey,
    required: Offset,
    /// The position of this partition in the response: indexes into the topic list and that topic's partition
    /// list.
    at: (usize, usize),
}

/// A DeleteRecords request that the leader has applied and that waits for the followers.
#[derive(Debug)]
struct DelayedDelete {
    to: ReplyTo,
    response: DeleteRecordsResponse,
    awaited: Vec<PendingPartition>,
    deadline: Instant,
}

/// The delayed DeleteRecords requests in arrival order (`DelayedDeleteRecords`). There are too few to need an
/// index.
#[derive(Debug, Default)]
pub(super) struct DelayedDeletes {
    waiting: Vec<DelayedDelete>,
}

impl DelayedDeletes {
    /// Advances the log start offset of partitions that this broker leads, at most to the high watermark, and
    /// responds once every live replica has followed.
    ///
    /// Per-partition errors: UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER, OFFSET_OUT_OF_RANGE,
    /// POLICY_VIOLATION (`cleanup.policy` lacks `delete`), and REQUEST_TIMED_OUT (the leader advanced but a
    /// follower did not). Source: `ReplicaManager.deleteRecords`.
    pub fn delete_records(
        &mut self,
        partitions: &mut Partitions,
        to: ReplyTo,
        request: DeleteRecordsRequest,
        scope: &mut Scope<'_>,
    ) {
        let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        let mut topics = Vec::with_capacity(request.topics.len());
        let mut awaited = Vec::new();
        for topic in request.topics {
            let id = scope.image.topic_id(topic.name.as_str());
            let mut results = Vec::with_capacity(topic.partitions.len());
            for requested in topic.partitions {
                let result =
                    DeleteRecordsPartitionResult::default().with_partition_index(requested.partition_index);
                let moved = delete_below(partitions, id, requested.partition_index, requested.offset, scope);
                results.push(match moved {
                    Ok((key, required)) => {
                        awaited.push(PendingPartition { key, required, at: (topics.len(), results.len()) });
                        result.with_low_watermark(required)
                    }
                    Err(error) => result.with_error_code(error.code()).with_low_watermark(NO_LOW_WATERMARK),
                });
            }
            topics.push(DeleteRecordsTopicResult::default().with_name(topic.name).with_partitions(results));
        }
        let response = DeleteRecordsResponse::default().with_topics(topics);
        for awaited in &awaited {
            partitions.push_event(awaited.key, PartitionEvent::LogStart);
        }
        if awaited.is_empty() {
            scope.out.reply(to, response);
        } else {
            let delete = DelayedDelete { to, response, awaited, deadline: scope.now + timeout };
            self.waiting.push(delete);
        }
    }

    /// Returns the earliest deadline of a delayed request.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.waiting.iter().map(|delete| delete.deadline).min()
    }

    /// Returns whether no request is waiting.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns the partitions that delayed requests wait for.
    pub fn keys(&self) -> Vec<PartitionKey> {
        self.waiting.iter().flat_map(|delete| delete.awaited.iter().map(|awaited| awaited.key)).collect()
    }

    /// Drops the delayed requests of a closed connection.
    pub fn connection_closed(&mut self, connection: ConnectionId) {
        self.waiting.retain(|delete| delete.to.connection != connection);
    }

    /// Re-evaluates the requests that wait on a partition, after a replica's log start offset advanced or
    /// this broker lost leadership.
    pub fn try_complete(
        &mut self,
        partitions: &Partitions,
        key: &PartitionKey,
        image: &MetadataImage,
        out: &mut Outbox,
    ) {
        if self.is_empty() {
            return;
        }
        let led = partitions.get(key).filter(|partition| partition.is_leader());
        let low = led.map(|partition| low_watermark(partition, image)).ok_or(ErrorCode::NotLeaderOrFollower);
        for delete in &mut self.waiting {
            let response = &mut delete.response;
            delete.awaited.retain(|awaited| {
                if awaited.key != *key || low.is_ok_and(|low| low < awaited.required) {
                    return true;
                }
                set_result(response, awaited.at, low);
                false
            });
        }
        self.respond(out, |delete| delete.awaited.is_empty());
    }

    /// Responds to expired requests with REQUEST_TIMED_OUT.
    pub fn expire(&mut self, now: Instant, out: &mut Outbox) {
        for delete in self.waiting.iter_mut().filter(|delete| delete.deadline <= now) {
            for awaited in &delete.awaited {
                set_result(&mut delete.response, awaited.at, Err(ErrorCode::RequestTimedOut));
            }
        }
        self.respond(out, |delete| delete.deadline <= now);
    }

    fn respond(&mut self, out: &mut Outbox, is_done: impl Fn(&DelayedDelete) -> bool) {
        let (done, waiting) =
            std::mem::take(&mut self.waiting).into_iter().partition(|delete| is_done(delete));
        self.waiting = waiting;
        let done: Vec<DelayedDelete> = done;
        for delete in done {
            out.reply(delete.to, delete.response);
        }
    }
}

fn set_result(response: &mut DeleteRecordsResponse, at: (usize, usize), low: Result<Offset, ErrorCode>) {
    let result = response.topics.get_mut(at.0).and_then(|topic| topic.partitions.get_mut(at.1));
    if let Some(result) = result {
        result.error_code = low.err().map_or(0, |error| error.code());
        result.low_watermark = low.unwrap_or(NO_LOW_WATERMARK);
    }
}

pub(super) fn delete_below(
    partitions: &mut Partitions,
    id: Option<TopicId>,
    partition: i32,
    before: Offset,
    scope: &mut Scope<'_>,
) -> Result<(PartitionKey, Offset), ErrorCode> {
    let id = id.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    scope.image.partition(&id, partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let key = (id, partition);
    let is_stopping = partitions.is_stopping();
    let led = partitions.get_mut(&key).filter(|partition| partition.is_leader());
    if is_stopping {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    let Some(partition) = led else {
        return Err(ErrorCode::NotLeaderOrFollower);
    };
    let log = &mut partition.log;
    if !log.settings().cleanup_policy.deletes {
        return Err(ErrorCode::PolicyViolation);
    }
    let before = if before == UP_TO_HIGH_WATERMARK { log.high_watermark() } else { before };
    if before < 0 {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    match log.advance_log_start(before, scope.disk, scope.out) {
        Ok(()) => Ok((key, before)),
        Err(error) => {
            if let LogError::Disk(error) = &error {
                scope.out.fail_log_dir(
                    log.log_dir(),
                    format!("failed to move the start of {}", log.id()),
                    error,
                );
            }
            Err(error.code())
        }
    }
}

/// Returns the lowest log start offset among the leader and all followers on unfenced brokers
/// (`Partition.lowWatermarkIfLeader`).
fn low_watermark(partition: &Partition, image: &MetadataImage) -> Offset {
    let remotes = partition.leadership().map_or(&[][..], |leadership| &leadership.remotes);
    let live = remotes.iter().filter(|remote| image.broker(remote.id).is_some_and(|broker| !broker.fenced));
    let starts = live.map(|remote| remote.log_start.unwrap_or(-1));
    starts.chain([partition.log.log_start_offset()]).min().unwrap_or(-1)
}

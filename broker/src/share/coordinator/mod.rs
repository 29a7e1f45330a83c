//! The share coordinator, which stores the state of share-partitions in `__share_group_state`
//! (`ShareCoordinatorService`).
//!
//! The topic is not compacted. The state of a share-partition is its last snapshot with the updates after it, and the
//! coordinator deletes the records below the oldest snapshot that is still needed.

mod record;
mod shard;

pub use record::{ShareSnapshot, ShareStateRecord, ShareUpdate};

use super::state::{PartitionState, ShareKey, StateOperation, StateResult};
use super::{SHARE_STATE_TOPIC, ShareChange, events, state_messages};
use crate::collections::VecMap;
use crate::config::NodeConfig;
use crate::coordinator::{CoordinatorLog, CoordinatorRuntime};
use crate::defects::{Defect, DefectSet};
use crate::group::{CoordinatorContext, client_error, partition_in};
use crate::ids::{LeaderEpoch, Offset};
use crate::log::batches;
use crate::records;
use crate::replica::PartitionKey;
use crate::rpc::{Outbox, Outgoing, ReplyTo};
use crate::time::{Duration, Instant, earliest};
use crate::timing::{Periodic, ProcessTiming};
use crate::wire::{ErrorCode, Request};
use shard::ShareShard;

/// How often idle share-partitions get a new snapshot and the topic is pruned. Source: the defaults of Kafka's internal
/// configs `share.coordinator.cold.partition.snapshot.interval.ms` and `share.coordinator.state.topic.prune.interval.ms`.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(300);

/// A request whose operations are not all committed.
#[derive(Debug)]
struct PendingRequest {
    to: ReplyTo,
    results: Vec<(PartitionKey, StateResult)>,
    remaining: usize,
}

/// The id of a pending request and the index of one of its operations, or `None` for the coordinator's own writes.
type Waiter = Option<(u64, usize)>;

/// Coordinates every share-partition whose partition of [`SHARE_STATE_TOPIC`] this broker leads.
#[derive(Debug)]
pub struct ShareCoordinator {
    runtime: CoordinatorRuntime<ShareShard, Waiter>,
    requests: VecMap<u64, PendingRequest>,
    write_timeout: Duration,
    updates_per_snapshot: u32,
    defects: DefectSet,
    timing: ProcessTiming,
    /// When the next maintenance is due, once a partition has been loaded.
    maintenance_due: Option<Instant>,
}

impl ShareCoordinator {
    /// Creates a coordinator with no partitions loaded.
    pub fn new(config: &NodeConfig) -> Self {
        ShareCoordinator {
            runtime: CoordinatorRuntime::default(),
            requests: VecMap::new(),
            write_timeout: config.broker.share_write_timeout,
            updates_per_snapshot: config.broker.share_updates_per_snapshot.unsigned_abs(),
            defects: config.defects.clone(),
            timing: config.timing,
            maintenance_due: None,
        }
    }

    /// Handles a request for [`Component::ShareCoordinator`](crate::wire::Component), and responds once all its operations
    /// are committed. Any other request closes its connection.
    pub fn handle(&mut self, to: ReplyTo, request: &Request, context: &mut CoordinatorContext<'_>) {
        let Some(operations) = state_messages::operations(request) else {
            return context.out.list.push(Outgoing::Disconnect { to });
        };
        if operations.first().is_none_or(|(key, _)| key.group.is_empty()) {
            return context.out.reply(to, state_messages::response(to.api_key, Vec::new()));
        }
        let id = self.requests.last_key_value().map_or(0, |(last, _)| last + 1);
        let results =
            operations.iter().map(|(key, _)| (key.partition, Ok(PartitionState::default()))).collect();
        self.requests.insert(id, PendingRequest { to, results, remaining: operations.len() });
        for (index, (key, operation)) in operations.into_iter().enumerate() {
            let initialized = match operation {
                StateOperation::Initialize { state_epoch, start_offset } => {
                    Some(ShareChange::Initialized { state_epoch, start_offset })
                }
                _ => None,
            };
            match self.decide(&key, operation, context) {
                Ok((partition, record, state)) => {
                    if let Some(change) = initialized {
                        events::emit(&key, change, context.image, context.out);
                    }
                    if let Some(request) = self.requests.get_mut(&id) {
                        request.results[index].1 = Ok(state);
                    }
                    self.write(partition, record.into_iter().collect::<Vec<_>>(), Some((id, index)), context);
                }
                Err(error) => self.finish(vec![Some((id, index))], Err(error), context.out),
            }
        }
    }

    /// Returns the partition that stores a share-partition, the record to write there, and the state to respond with.
    fn decide(
        &self,
        key: &ShareKey,
        operation: StateOperation,
        context: &CoordinatorContext<'_>,
    ) -> Result<(i32, Option<ShareStateRecord>, PartitionState), ErrorCode> {
        let topic = context.image.topic_by_name(SHARE_STATE_TOPIC).ok_or(ErrorCode::NotCoordinator)?;
        let partition = partition_in(topic, &key.to_string(), context.image);
        let shard = &self.runtime.shard(partition)?.written;
        let is_unstored = matches!(operation, StateOperation::Read { .. })
            && self.defects.has(Defect::ShareReadEpochNotStored);
        let (record, state) =
            shard.decide(key, operation, self.updates_per_snapshot, context.image, context.now)?;
        Ok((partition, if is_unstored { None } else { record }, state))
    }

    fn write(
        &mut self,
        partition: i32,
        records: Vec<ShareStateRecord>,
        waiter: Waiter,
        context: &mut CoordinatorContext<'_>,
    ) {
        let CoordinatorContext { log, now, out, .. } = context;
        match self.runtime.write(partition, records, waiter, self.write_timeout, *log, *now, out) {
            Ok(()) => {
                let completed = self.runtime.take_completed(partition);
                self.finish(completed, Ok(()), out)
            }
            Err((error, waiter)) => self.finish(vec![waiter], Err(client_error(error)), out),
        }
    }

    /// Ends operations, and responds to the requests that have no others left.
    fn finish(&mut self, waiters: Vec<Waiter>, result: Result<(), ErrorCode>, out: &mut Outbox) {
        for (id, index) in waiters.into_iter().flatten() {
            let Some(request) = self.requests.get_mut(&id) else { continue };
            if let Err(error) = result {
                request.results[index].1 = Err(error);
            }
            request.remaining -= 1;
            if request.remaining == 0
                && let Some(PendingRequest { to, results, .. }) = self.requests.remove(&id)
            {
                out.reply(to, state_messages::response(to.api_key, results));
            }
        }
    }

    /// Responds with COORDINATOR_LOAD_IN_PROGRESS for a partition until its leadership is next updated.
    pub fn mark_loading(&mut self, partition: i32) {
        self.runtime.mark_loading(partition);
    }

    /// Loads, updates or unloads a partition of [`SHARE_STATE_TOPIC`]. `leadership` holds the leader epoch and high
    /// watermark if this broker leads the partition. Call this whenever either value changes.
    pub fn update_leadership(
        &mut self,
        partition: i32,
        leadership: Option<(LeaderEpoch, Offset)>,
        context: &mut CoordinatorContext<'_>,
    ) {
        let Some((epoch, high_watermark)) = leadership else {
            let abandoned = self.runtime.on_resignation(partition);
            return self.finish(abandoned, Err(ErrorCode::NotCoordinator), context.out);
        };
        match self.runtime.on_election(partition, epoch, context.log) {
            Ok(abandoned) => self.finish(abandoned, Err(ErrorCode::NotCoordinator), context.out),
            Err(error) => {
                tracing::error!(partition, %error, "failed to load a partition of {SHARE_STATE_TOPIC}")
            }
        }
        let due =
            self.timing.next_on_demand(Periodic::ShareStateMaintenance, MAINTENANCE_INTERVAL, context.now);
        self.maintenance_due.get_or_insert(due);
        let completed = self.runtime.on_high_watermark(partition, high_watermark);
        self.finish(completed, Ok(()), context.out);
    }

    /// Deletes the state of the share-partitions whose topics no longer exist.
    pub fn topics_deleted(&mut self, context: &mut CoordinatorContext<'_>) {
        let image = context.image;
        self.write_to_each(|shard| shard.tombstones_of_deleted_topics(image), context);
    }

    fn write_to_each(
        &mut self,
        records: impl Fn(&ShareShard) -> Vec<ShareStateRecord>,
        context: &mut CoordinatorContext<'_>,
    ) {
        let all: Vec<_> = self
            .runtime
            .partitions()
            .map(|(partition, shard)| (partition, records(&shard.written)))
            .collect();
        for (partition, records) in all {
            // A batch of several snapshots could exceed `max.message.bytes`.
            for record in records {
                self.write(partition, vec![record], None, context);
            }
        }
    }

    /// Returns when to call [`ShareCoordinator::handle_timer`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.runtime.next_deadline(), self.maintenance_due)
    }

    /// Times out overdue writes, and does the periodic maintenance if it is due. Returns the partitions to prune, each with
    /// the offset below which no record is needed.
    pub fn handle_timer(&mut self, context: &mut CoordinatorContext<'_>) -> Vec<(i32, Offset)> {
        let expired = self.runtime.expire(context.now);
        let now = context.now;
        self.finish(expired, Err(ErrorCode::CoordinatorNotAvailable), context.out);
        if self.maintenance_due.is_none_or(|at| now < at) {
            return Vec::new();
        }
        self.maintenance_due = Some(now + MAINTENANCE_INTERVAL);
        let needed = self.runtime.partitions().filter_map(|(partition, shard)| {
            Some((partition, first_needed_offset(partition, shard.high_watermark(), context.log)?))
        });
        let needed = needed.collect();
        self.write_to_each(|shard| shard.snapshots_of_idle(MAINTENANCE_INTERVAL, now), context);
        needed
    }
}

/// Returns the offset of the oldest snapshot that is the last committed one of its share-partition.
fn first_needed_offset(partition: i32, high_watermark: Offset, log: &dyn CoordinatorLog) -> Option<Offset> {
    let mut snapshots = VecMap::new();
    let mut next = 0;
    while next < high_watermark {
        for batch in batches(log.read(partition, next).ok().filter(|bytes| !bytes.is_empty())?) {
            let batch = batch.ok()?;
            next = batch.header.next_offset();
            if next <= high_watermark {
                for record in batch.records() {
                    let record = record.ok()?;
                    match records::decode(record.key?, record.value).ok()? {
                        Some(found @ ShareStateRecord::Snapshot { value: Some(_), .. }) => {
                            snapshots.insert(found.key(), record.offset)
                        }
                        Some(found @ ShareStateRecord::Snapshot { value: None, .. }) => {
                            snapshots.remove(&found.key())
                        }
                        _ => None,
                    };
                }
            }
        }
    }
    snapshots.into_values().min()
}

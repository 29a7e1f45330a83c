//! The share-partitions that a broker has loaded: their windows, lock timers, and writes to the share coordinator and to
//! dead-letter topics.

use std::sync::Arc;

use super::LeaderContext;
use super::dead_letters::Destination;
use super::sessions::Member;
use super::window::{Discarded, Span, Window, WriteId};
use crate::collections::VecMap;
use crate::config::{BrokerConfig, NodeConfig};
use crate::defects::DefectSet;
use crate::ids::{LeaderEpoch, Offset};
use crate::metadata::MetadataImage;
use crate::replica::PartitionKey;
use crate::rpc::{CallResult, Caller};
use crate::share::{
    DeadLetterDrop, OffsetReset, PartitionState, RemoteOperation, RetryingClient, ShareChange,
    ShareGroupConfig, ShareKey, StateOperation, StateResult, Trigger, WireError,
};
use crate::tiered::StoreCalls;
use crate::time::{Instant, TimerQueue, earliest};
use crate::wire::ErrorCode;
use crate::wire::share::acknowledge_type::RENEW;
use crate::wire::share::{RecordState, StateBatch};

/// The id of a pending request.
pub(super) type RequestId = u64;

/// Something that pending requests may wait for.
#[derive(Debug)]
pub(super) enum Event {
    /// Records of a share-partition may have become acquirable. A release alone does not count, as in Kafka.
    Unblocked(ShareKey),
    LoadFailed(ShareKey, ErrorCode),
    /// The write of a request's acknowledgements in one partition has ended.
    Acknowledged(RequestId, PartitionKey, Result<(), ErrorCode>),
}

#[derive(Debug)]
struct SharePartition {
    /// The id that tells this load of the share-partition from others.
    load: u64,
    /// The leader epoch at the load. A later one on the same broker changes nothing.
    leader_epoch: LeaderEpoch,
    state_epoch: i32,
    /// The window, once it is loaded.
    window: Option<Window>,
    /// Whether its group has left the broker. It is kept only to finish its writes and dead letters.
    is_abandoned: bool,
}

/// An unfinished call for one load of a share-partition.
#[derive(Debug)]
struct Token {
    key: ShareKey,
    load: u64,
    purpose: Purpose,
}

#[derive(Debug)]
enum Purpose {
    Load,
    /// Stores changes that are undone if it fails.
    Change {
        write: WriteId,
        request: Option<RequestId>,
    },
    /// Stores changes that hold anyway. Records among them that are ARCHIVING get their dead letters afterwards.
    Notice {
        archiving: Vec<Discarded>,
    },
    DeadLetters(Span),
}

/// The share-partitions of a broker.
#[derive(Debug)]
pub(super) struct SharePartitions {
    pub broker: BrokerConfig,
    /// The reads from the object store.
    pub store: StoreCalls,
    defects: DefectSet,
    loaded: VecMap<ShareKey, SharePartition>,
    coordinators: RetryingClient<Token>,
    dead_letters: RetryingClient<Token>,
    expiries: TimerQueue<ShareKey>,
    last_id: u64,
    /// What has happened since the pending requests were last looked at.
    pub events: Vec<Event>,
}

/// Maps an error of the share coordinator to the one that clients get (`SharePartition.fetchPersisterError`).
fn client_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::CoordinatorNotAvailable => error,
        ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch => ErrorCode::NotLeaderOrFollower,
        _ => ErrorCode::UnknownServerError,
    }
}

fn caused_by(trigger: Trigger, batches: &[StateBatch]) -> Vec<(Trigger, StateBatch)> {
    batches.iter().map(|batch| (trigger, *batch)).collect()
}

/// Emits the new states of records, if there are any. `by` is the member that has caused them, and their write.
fn report(
    key: &ShareKey,
    by: Option<(&Member, WriteId)>,
    records: Vec<(Trigger, StateBatch)>,
    &ShareGroupConfig { delivery_limit, .. }: &ShareGroupConfig,
    context: &mut LeaderContext<'_>,
) {
    if !records.is_empty() {
        let (member, write) = by.map(|(member, write)| (member.id.clone(), write)).unzip();
        context.emit(key, ShareChange::Changed { member, write, records, delivery_limit });
    }
}

/// Applies `share.auto.offset.reset`. The result is not stored before the first write, so until then every load resolves
/// it again, as in Kafka. Fails with OFFSET_NOT_AVAILABLE if no record is young enough.
///
/// Differs from Kafka: the search of the object store for a share group's `by_duration` takes no time.
fn reset_offset(
    key: &PartitionKey,
    reset: OffsetReset,
    context: &LeaderContext<'_>,
) -> Result<Offset, ErrorCode> {
    let log = &context.leader(key)?.log;
    match reset {
        OffsetReset::Earliest => Ok(log.log_start_offset()),
        OffsetReset::Latest => Ok(log.high_watermark()),
        OffsetReset::ByDuration(age) => {
            let since_ms =
                context.now.as_unix_ms().saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX));
            if log.is_remote(log.log_start_offset()) {
                let remote = context.replica.remote_log(key).ok_or(ErrorCode::ReplicaNotAvailable)?;
                if let Some(segment) = remote.segment_for_timestamp(since_ms)
                    && let Some((_, offset)) = remote.search(segment, since_ms, context.disk)?
                {
                    return Ok(offset);
                }
            }
            let found =
                log.offset_for_timestamp(since_ms.max(0), context.disk).map_err(|error| error.code())?;
            found
                .map(|(_, offset)| offset)
                .filter(|offset| *offset < log.high_watermark())
                .ok_or(ErrorCode::OffsetNotAvailable)
        }
    }
}

impl SharePartitions {
    pub fn new(NodeConfig { broker, defects, .. }: &NodeConfig) -> SharePartitions {
        SharePartitions {
            broker: broker.clone(),
            store: StoreCalls::default(),
            defects: defects.clone(),
            loaded: VecMap::new(),
            coordinators: RetryingClient::new(Caller::ShareState, broker.request_timeout),
            dead_letters: RetryingClient::new(Caller::DeadLetters, broker.request_timeout),
            expiries: TimerQueue::default(),
            last_id: 0,
            events: Vec::new(),
        }
    }

    /// Returns the settings of a group.
    pub fn config(&self, group: &str, image: &MetadataImage) -> ShareGroupConfig {
        ShareGroupConfig::of(group, &self.broker, image)
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Returns the window of a share-partition, or `None` while it is being loaded. Fails unless this broker leads it.
    pub fn get_or_load(
        &mut self,
        key: &ShareKey,
        context: &mut LeaderContext<'_>,
    ) -> Result<Option<&Window>, ErrorCode> {
        let leader_epoch = context.leader(&key.partition)?.leader_epoch();
        if self.loaded.get(key).is_none_or(|loaded| loaded.is_abandoned) {
            let load = self.next_id();
            self.loaded.insert(
                key.clone(),
                SharePartition { load, leader_epoch, state_epoch: 0, window: None, is_abandoned: false },
            );
            let read = RemoteOperation::State(key.clone(), StateOperation::Read { leader_epoch });
            let token = Token { key: key.clone(), load, purpose: Purpose::Load };
            self.coordinators.send(read, token, context.image, context.now, context.out);
        }
        Ok(self.loaded[key].window.as_ref())
    }

    /// Changes the window of a share-partition, if it is loaded, and keeps its lock timer up to date.
    pub fn with_window<R>(
        &mut self,
        key: &ShareKey,
        context: &mut LeaderContext<'_>,
        change: impl FnOnce(&mut Window) -> R,
    ) -> Option<R> {
        let window = self.loaded.get_mut(key)?.window.as_mut()?;
        let start = window.start;
        let result = change(window);
        if window.start != start {
            context.emit(
                key,
                ShareChange::StartAdvanced { to: window.start, complete_to: window.complete_to() },
            );
        }
        match window.next_expiry() {
            Some(at) => self.expiries.schedule(key.clone(), at),
            None => self.expiries.cancel(key),
        }
        Some(result)
    }

    /// Forgets share-partitions with their locks. The next fetch loads the stored state.
    pub fn unload(&mut self, selects: impl Fn(&ShareKey) -> bool) {
        for key in self.loaded.keys().filter(|key| selects(key)).cloned().collect::<Vec<_>>() {
            self.loaded.remove(&key);
            self.expiries.cancel(&key);
        }
    }

    /// Gives up the share-partitions of a group that has no session left. The next fetch loads the stored state.
    pub fn abandon(&mut self, group: &str) {
        for (_, partition) in self.loaded.iter_mut().filter(|(key, _)| *key.group == *group) {
            partition.is_abandoned = true;
        }
        self.unload_abandoned();
    }

    fn unload_abandoned(&mut self) {
        let is_busy = |load: u64| {
            self.coordinators.tokens().chain(self.dead_letters.tokens()).any(|token| token.load == load)
        };
        let idle =
            self.loaded.iter().filter(|(_, partition)| partition.is_abandoned && !is_busy(partition.load));
        let idle: Vec<_> = idle.map(|(key, _)| key.clone()).collect();
        self.unload(|key| idle.contains(key));
    }

    /// Applies the acknowledgements of a request. Returns whether an [`Event::Acknowledged`] will follow.
    ///
    /// # Errors
    ///
    /// Those of [`Window::acknowledge`], or UNKNOWN_TOPIC_OR_PARTITION if the share-partition is not loaded, as after a
    /// leader change.
    pub fn acknowledge(
        &mut self,
        member: &Member,
        request: RequestId,
        partition: PartitionKey,
        spans: &[(Span, i8)],
        context: &mut LeaderContext<'_>,
    ) -> Result<bool, ErrorCode> {
        let key = ShareKey::new(&member.group, partition.0, partition.1);
        let write = self.next_id();
        let config = self.config(&member.group, context.image);
        let now = context.now;
        let changed = self
            .with_window(&key, context, |window| window.acknowledge(&member.id, spans, write, &config, now));
        let changed = changed.ok_or(ErrorCode::UnknownTopicOrPartition)??;
        for (span, _) in spans.iter().filter(|(_, kind)| *kind == RENEW) {
            let member = member.id.clone();
            let lock_duration = config.lock_duration;
            context
                .emit(&key, ShareChange::Renewed { member, offsets: (span.first, span.last), lock_duration });
        }
        let batches = changed.iter().map(|(_, batch)| *batch).collect();
        report(&key, Some((member, write)), changed, &config, context);
        Ok(self.write(&key, batches, Purpose::Change { write, request: Some(request) }, context))
    }

    /// Releases a member's records in a partition. Their delivery counts stay.
    pub fn release(&mut self, member: &Member, partition: PartitionKey, context: &mut LeaderContext<'_>) {
        let key = ShareKey::new(&member.group, partition.0, partition.1);
        let write = self.next_id();
        let config = self.config(&member.group, context.image);
        let released = self.with_window(&key, context, |window| window.release(&member.id, write, &config));
        let released = released.unwrap_or_default();
        report(&key, Some((member, write)), caused_by(Trigger::SessionClosed, &released), &config, context);
        self.write(&key, released, Purpose::Change { write, request: None }, context);
    }

    /// Stores changed records, and returns whether there are any. The start offset moves only after the write, so the
    /// stored one is one write behind.
    fn write(
        &mut self,
        key: &ShareKey,
        batches: Vec<StateBatch>,
        purpose: Purpose,
        context: &mut LeaderContext<'_>,
    ) -> bool {
        if batches.is_empty() {
            return false;
        }
        let Some(SharePartition { load, leader_epoch, state_epoch, window: Some(window), .. }) =
            self.loaded.get(key)
        else {
            return false;
        };
        let start_offset = window.start;
        let complete_count = window.complete_count();
        let change = PartitionState {
            state_epoch: *state_epoch,
            leader_epoch: *leader_epoch,
            start_offset,
            complete_count,
            batches,
        };
        let operation = StateOperation::Write(change);
        let token = Token { key: key.clone(), load: *load, purpose };
        self.coordinators.send(
            RemoteOperation::State(key.clone(), operation),
            token,
            context.image,
            context.now,
            context.out,
        );
        true
    }

    /// Handles the response to a request for the share coordinator or with dead letters.
    pub fn handle_result(
        &mut self,
        caller: Caller,
        id: u64,
        result: CallResult,
        context: &mut LeaderContext<'_>,
    ) {
        let client =
            if caller == Caller::DeadLetters { &mut self.dead_letters } else { &mut self.coordinators };
        if let Some((token, result)) = client.handle_result(id, result, context.now) {
            self.finish(token, result, context);
            self.unload_abandoned();
        }
    }

    fn finish(
        &mut self,
        Token { key, load, purpose }: Token,
        result: StateResult,
        context: &mut LeaderContext<'_>,
    ) {
        let error = result.as_ref().err().map(|error| WireError(error.code()));
        match purpose {
            Purpose::Change { write, .. } => context.emit(&key, ShareChange::Written { write, error }),
            Purpose::DeadLetters(Span { first, last }) => {
                let dropped = error.map(DeadLetterDrop::Failed);
                context.emit(&key, ShareChange::DeadLettered { offsets: (first, last), dropped })
            }
            Purpose::Load | Purpose::Notice { .. } => {}
        }
        let result = result.map_err(client_error);
        let outcome = result.as_ref().map(drop).map_err(|error| *error);
        if let Purpose::Change { request: Some(request), .. } = purpose {
            self.events.push(Event::Acknowledged(request, key.partition, outcome));
        }
        if self.loaded.get(&key).is_none_or(|current| current.load != load) {
            return;
        }
        let config = self.config(&key.group, context.image);
        let now = context.now;
        let archiving = match purpose {
            Purpose::Load => self.finish_load(&key, result, &config, context),
            Purpose::DeadLetters(span) => return self.archive(&key, span, context),
            Purpose::Change { .. } | Purpose::Notice { .. }
                if outcome == Err(ErrorCode::NotLeaderOrFollower) =>
            {
                return self.unload(|other| *other == key);
            }
            Purpose::Change { write, .. } => {
                let complete = |window: &mut Window| window.complete(write, outcome.is_ok(), &config, now);
                let (undone, archiving) = self.with_window(&key, context, complete).unwrap_or_default();
                report(&key, None, caused_by(Trigger::FailedWrite, &undone), &config, context);
                archiving
            }
            Purpose::Notice { archiving } => archiving,
        };
        if self.with_window(&key, context, Window::advance) == Some(true) {
            self.events.push(Event::Unblocked(key.clone()));
        }
        self.send_dead_letters(&key, load, &archiving, &config, context);
    }

    /// Creates the window from the stored state, and returns the records whose dead letters an earlier leader had begun.
    fn finish_load(
        &mut self,
        key: &ShareKey,
        result: StateResult,
        config: &ShareGroupConfig,
        context: &mut LeaderContext<'_>,
    ) -> Vec<Discarded> {
        let loaded = result.and_then(|state| {
            let start = match state.start_offset {
                0.. => state.start_offset,
                _ => reset_offset(&key.partition, config.offset_reset, context)?,
            };
            Ok((start, state))
        });
        match (loaded, self.loaded.get_mut(key)) {
            (Ok((start_offset, state)), Some(partition)) => {
                self.events.push(Event::Unblocked(key.clone()));
                partition.state_epoch = state.state_epoch;
                let window = Window::load(start_offset, &state.batches, &self.defects);
                let leader_epoch = partition.leader_epoch;
                let is_reset = state.start_offset < 0;
                context.emit(
                    key,
                    ShareChange::Loaded { leader_epoch, start_offset, is_reset, batches: state.batches },
                );
                partition.window.insert(window).archiving(config)
            }
            (failed, _) => {
                if let (Err(ErrorCode::OffsetNotAvailable), Ok(leader)) =
                    (&failed, context.leader(&key.partition))
                {
                    let end = leader.log.high_watermark();
                    context.emit(key, ShareChange::NoStartOffset { end });
                }
                self.loaded.remove(key);
                self.events.extend(failed.err().map(|error| Event::LoadFailed(key.clone(), error)));
                Vec::new()
            }
        }
    }

    /// Writes the dead letters of records. They are archived afterwards, whether that succeeds or not.
    fn send_dead_letters(
        &mut self,
        key: &ShareKey,
        load: u64,
        archiving: &[Discarded],
        config: &ShareGroupConfig,
        context: &mut LeaderContext<'_>,
    ) {
        let destination = archiving.first().and_then(|_| Destination::of(config, &self.broker, context));
        let log_end = context.leader(&key.partition).map_or(0, |leader| leader.log.log_end_offset());
        for discarded @ Discarded { records, .. } in archiving {
            let usable = if records.last_offset < log_end { destination.as_ref() } else { None };
            let Some(destination) = usable else {
                let drop = if destination.is_some() {
                    DeadLetterDrop::Truncated
                } else {
                    DeadLetterDrop::InvalidTopic
                };
                let offsets = (records.first_offset, records.last_offset);
                context.emit(key, ShareChange::DeadLettered { offsets, dropped: Some(drop) });
                self.archive(key, records.into(), context);
                continue;
            };
            for (span, batch) in destination.batches(key, discarded, config, context) {
                let topic = Arc::clone(&destination.topic);
                let source_partition = key.partition.1;
                let token = Token { key: key.clone(), load, purpose: Purpose::DeadLetters(span) };
                let operation = RemoteOperation::DeadLetters { topic, source_partition, batch };
                self.dead_letters.send(operation, token, context.image, context.now, context.out);
            }
        }
    }

    fn archive(&mut self, key: &ShareKey, span: Span, context: &mut LeaderContext<'_>) {
        let archived = self.with_window(key, context, |window| window.archive(span)).unwrap_or_default();
        self.write(key, archived, Purpose::Notice { archiving: Vec::new() }, context);
    }

    /// Returns when to call [`SharePartitions::handle_timer`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(
            earliest(self.expiries.next_deadline(), self.store.due),
            earliest(self.coordinators.next_deadline(), self.dead_letters.next_deadline()),
        )
    }

    /// Ends the locks that have expired, and retries calls.
    pub fn handle_timer(&mut self, context: &mut LeaderContext<'_>) {
        let image = context.image;
        let now = context.now;
        if self.store.due.is_some_and(|at| at <= now) {
            self.store.poll(&self.broker, now, context.disk, context.out);
        }
        while let Some(key) = self.expiries.pop_due(now) {
            let config = self.config(&key.group, image);
            for span in self.with_window(&key, context, |window| window.expired(now)).unwrap_or_default() {
                let changed = self
                    .with_window(&key, context, |window| window.expire(span, &config))
                    .unwrap_or_default();
                report(&key, None, caused_by(Trigger::Expiry, &changed), &config, context);
                let archiving = changed.iter().filter(|batch| batch.state == RecordState::Archiving);
                let archiving = archiving.map(|&records| Discarded { records, is_rejected: false }).collect();
                self.write(&key, changed, Purpose::Notice { archiving }, context);
            }
            self.events.push(Event::Unblocked(key));
        }
        let mut failed = self.coordinators.retry(image, now, context.out);
        failed.extend(self.dead_letters.retry(image, now, context.out));
        for (token, result) in failed {
            self.finish(token, result, context);
            self.unload_abandoned();
        }
    }
}

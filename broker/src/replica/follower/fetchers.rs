//! The broker's replica fetchers: building Fetch requests and applying the responses (REP-2, REP-4).

use crate::collections::VecMap;
use crate::config::ThrottleSide;
use crate::defects::{Defect, DefectSet};
use crate::ids::{LeaderEpoch, LogId, NO_EPOCH, NodeId};
use crate::io::Listener;
use crate::replica::follower::{Fetcher, ReplicationOutcome, RequestedPosition, process_partition_data};
use crate::replica::partition::Partition;
use crate::replica::partitions::{PartitionEvent, Partitions};
use crate::replica::remote::RemoteStart;
use crate::replica::session::is_reported_epoch;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::{Call, CallResult, Caller, Outbox, Outgoing};
use crate::time::{Duration, Instant};
use crate::trace::{FetchSessionPartition, Observation};
use crate::wire::messages::fetch_request::{FetchPartition, ReplicaState};
use crate::wire::messages::fetch_response::PartitionData;
use crate::wire::messages::{FetchRequest, FetchResponse};
use crate::wire::{ErrorCode, Response};

/// One fetcher for each leader that this broker follows (`ReplicaFetcherManager`).
#[derive(Debug, Default)]
pub(in crate::replica) struct ReplicaFetcherManager {
    by_leader: VecMap<NodeId, Fetcher>,
    calls: u64,
    /// The partitions that are paused while they read remote state, each with its leader.
    remote_starts: Vec<(NodeId, RequestedPosition, RemoteStart)>,
    /// Whether partitions are only removed from fetchers, and no longer added.
    pub is_draining: bool,
    /// Whether the connection of a removed fetcher stays open, which the known bug R16 needs.
    keeps_connections: bool,
}

/// Keeps the fetch in flight from [sleeping](crate::replica::sleep), if the next one will differ.
fn await_fetch(fetcher: &mut Fetcher, leader: NodeId, out: &mut Outbox) {
    if fetcher.becomes_awaited() {
        out.list.push(Outgoing::AwaitFetch { leader });
    }
}

impl ReplicaFetcherManager {
    /// Creates a manager without fetchers.
    pub fn new(defects: &DefectSet) -> Self {
        let keeps_connections = defects.has(Defect::StaleFetchResponse);
        ReplicaFetcherManager { keeps_connections, ..ReplicaFetcherManager::default() }
    }

    /// Returns the highest lag of any fetched partition, in records.
    pub fn max_lag(&self) -> i64 {
        self.by_leader.values().map(Fetcher::max_lag).max().unwrap_or(0)
    }

    /// Returns the leaders that have a fetcher.
    pub fn sources(&self) -> Vec<NodeId> {
        self.by_leader.keys().copied().collect()
    }

    /// Assigns the partition to the fetcher for `source` in this leader epoch, or stops fetching it if
    /// `source` is `None` (P-17).
    ///
    /// A fetcher without partitions is removed, and its connection is closed
    /// (`AbstractFetcherManager.shutdownIdleFetcherThreads`). A fetcher whose partition
    /// is re-added in a new epoch is kept, so it still has at most one fetch in flight.
    pub fn fetch_from(
        &mut self,
        key: PartitionKey,
        log: LogId,
        leader_epoch: LeaderEpoch,
        source: Option<NodeId>,
        out: &mut Outbox,
    ) {
        let source = if self.is_draining { None } else { source };
        let mut was_fetched = false;
        for fetcher in self.by_leader.values_mut() {
            was_fetched |= fetcher.remove(&key);
        }
        if let Some(source) = source {
            self.by_leader.entry(source).or_default().add(key, leader_epoch);
        }
        self.by_leader.retain(|leader, fetcher| {
            if fetcher.is_empty() && !self.keeps_connections {
                out.list.push(Outgoing::CloseChannel { caller: Caller::Fetcher, to: *leader });
            }
            !fetcher.is_empty()
        });
        if was_fetched || source.is_some() {
            out.emit(Observation::FetcherChanged { log, leader_epoch, leader: source });
        }
    }

    /// Stops all fetchers.
    pub fn stop(&mut self, partitions: &Partitions, out: &mut Outbox) {
        for key in std::mem::take(&mut self.by_leader).values().flat_map(Fetcher::keys) {
            let partition = &partitions[key];
            let log = partition.log.id().clone();
            let leader_epoch = partition.leader_epoch();
            out.emit(Observation::FetcherChanged { log, leader_epoch, leader: None });
        }
    }

    /// Marks all partitions of all fetchers as changed, after a broker config change.
    pub fn mark_all_changed(&mut self) {
        for fetcher in self.by_leader.values_mut() {
            fetcher.mark_all_changed();
        }
    }

    /// Sends a Fetch request to one leader, unless one is in flight or the broker epoch is not yet known
    /// (KIP-903). If all partitions are backing off, returns the time at which to retry.
    pub fn send(
        &mut self,
        partitions: &mut Partitions,
        source: NodeId,
        now: Instant,
        out: &mut Outbox,
    ) -> Option<Instant> {
        let fetcher = self.by_leader.get_mut(&source)?;
        await_fetch(fetcher, source, out);
        if fetcher.is_busy() || partitions.broker_epoch() < 0 || partitions.is_stopping() {
            return None;
        }
        // The fetcher thread itself reads the object store (`TierStateMachine.start`), so all its partitions wait.
        if self.remote_starts.iter().any(|(leader, ..)| *leader == source) {
            return None;
        }
        // Kafka's fetcher blocks while it flushes. A fetch sent without these partitions could delay them by
        // up to `replica.fetch.wait.max.ms`.
        let awaits_flush =
            |key: &PartitionKey| partitions.get(key).is_some_and(|partition| partition.log.awaits_flush());
        if fetcher.has_changed(awaits_flush) {
            return None;
        }
        // Each fetch checks the throttle again. Only a fetcher with nothing else to fetch waits for the backoff.
        if !fetcher.session.is_idle() {
            fetcher.resume_throttled();
        }
        for key in fetcher.take_changed(now) {
            apply_throttle(partitions, key, fetcher, now, out);
            let partition_request = entry(partitions, &key, fetcher, now);
            fetcher.set_partition_request(key, partition_request);
        }
        if fetcher.session.is_idle() {
            return fetcher.next_ready();
        }
        self.calls += 1;
        fetcher.sent(self.calls);
        self.emit_session(partitions, source, now, out);
        let replica_state = ReplicaState::default()
            .with_replica_id(partitions.rules().me.0.into())
            .with_replica_epoch(partitions.broker_epoch());
        let request = FetchRequest::default()
            .with_replica_state(replica_state)
            .with_max_wait_ms(millis(partitions.config().replica_fetch_wait_max))
            .with_min_bytes(partitions.config().replica_fetch_min_bytes)
            .with_max_bytes(partitions.config().replica_fetch_response_max_bytes);
        let fetcher = self.by_leader.get_mut(&source)?;
        out.call(Call {
            caller: Caller::Fetcher,
            id: self.calls,
            to: source,
            listener: Listener::Replication,
            request: fetcher.session.build_request(request).into(),
            timeout: partitions.config().request_timeout,
        });
        await_fetch(fetcher, source, out);
        None
    }

    /// Periodically emits an event with the full partition list that the next incremental fetch implies,
    /// recomputed for every partition whether or not it is marked as changed (P-18).
    fn emit_session(&self, partitions: &Partitions, source: NodeId, now: Instant, out: &mut Outbox) {
        let Some(fetcher) = self.by_leader.get(&source) else { return };
        let (session_id, session_epoch) = fetcher.session.position();
        if !is_reported_epoch(session_epoch) {
            return;
        }
        let expected = fetcher.keys().filter_map(|key| {
            let partition_request = entry(partitions, key, fetcher, now)?;
            Some(FetchSessionPartition {
                log: partitions.get(key)?.log.id().clone(),
                fetch_offset: partition_request.fetch_offset,
                leader_epoch: partition_request.current_leader_epoch,
            })
        });
        out.emit(Observation::FetchSessionPartitions {
            peer: source,
            session_id,
            session_epoch,
            is_leader: false,
            partitions: expected.collect(),
        });
    }

    /// Marks a partition as changed in its fetcher, after a change to its local log.
    pub fn mark_changed(&mut self, partitions: &Partitions, key: &PartitionKey, out: &mut Outbox) {
        if let Some(leader) = partitions.get(key).and_then(Partition::leader)
            && let Some(fetcher) = self.by_leader.get_mut(&leader)
        {
            fetcher.mark_changed(*key);
            await_fetch(fetcher, leader, out);
        }
    }

    /// Handles a Fetch response or failure. Ignores it unless it belongs to the in-flight fetch.
    pub fn on_response(
        &mut self,
        partitions: &mut Partitions,
        id: u64,
        from: NodeId,
        result: CallResult,
        scope: &mut Scope<'_>,
    ) {
        let response = match result {
            Ok(Response::Fetch(response)) => Some(response),
            Ok(_) | Err(_) => None,
        };
        let fetcher = self.by_leader.get_mut(&from);
        let Some(fetcher) = fetcher.and_then(|fetcher| fetcher.on_response(id).then_some(fetcher)) else {
            if let Some(response) = &response {
                self.process_stale_response(partitions, response, scope);
            }
            return;
        };
        let pause = scope.now + partitions.config().replica_fetch_backoff;
        match response {
            Some(response) if fetcher.session.handle_response(&response) => {
                self.process_response(partitions, from, &response, scope)
            }
            // After a session error, the next fetch is a full fetch and is sent immediately.
            Some(response) if is_session_error(response.error_code) => {}
            Some(_) => fetcher.pause_all(pause),
            None => {
                fetcher.session.handle_error();
                fetcher.pause_all(pause);
            }
        }
    }

    /// Resumes the partitions whose read of remote state has ended, after a backoff if it has failed.
    pub fn finish_remote_starts(&mut self, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        self.remote_starts.retain(|(leader, requested, start)| {
            let Some(result) = partitions.remote.calls.result(start.call) else { return true };
            partitions.remote.calls.release(start.call);
            if let Some((fetcher, partition)) =
                self.by_leader.get_mut(leader).zip(partitions.get(&requested.key))
                && fetcher.is_current(requested, partition.log.log_end_offset())
            {
                let is_done = result.is_ok() && start.finish(&requested.key, partitions, scope);
                let backoff =
                    if is_done { Duration::ZERO } else { partitions.config().replica_fetch_backoff };
                fetcher.pause(requested, scope.now + backoff);
            }
            false
        });
    }

    /// Applies a Fetch response partition by partition.
    fn process_response(
        &mut self,
        partitions: &mut Partitions,
        from: NodeId,
        response: &FetchResponse,
        scope: &mut Scope<'_>,
    ) {
        for topic in &response.responses {
            for data in &topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let fetcher = self.by_leader.get_mut(&from);
                match fetcher.and_then(|fetcher| fetcher.take_requested(&key)) {
                    Some(requested) => self.process_partition(partitions, from, &requested, data, scope),
                    None => self.process_stale_partition(partitions, key, data, scope),
                }
            }
        }
        if let Some(fetcher) = self.by_leader.get_mut(&from) {
            fetcher.mark_rest_validated();
        }
    }

    fn process_stale_response(
        &mut self,
        partitions: &mut Partitions,
        response: &FetchResponse,
        scope: &mut Scope<'_>,
    ) {
        for topic in &response.responses {
            for data in &topic.partitions {
                self.process_stale_partition(partitions, (topic.topic_id, data.partition_index), data, scope);
            }
        }
    }

    /// Handles a stale response, which is for an earlier fetch or an earlier position. It is ignored unless
    /// the known bug R16 is enabled.
    fn process_stale_partition(
        &mut self,
        partitions: &mut Partitions,
        key: PartitionKey,
        data: &PartitionData,
        scope: &mut Scope<'_>,
    ) {
        if !partitions.rules().defects.has(Defect::StaleFetchResponse) {
            return;
        }
        let Some((partition, rules)) = partitions.with_rules(&key).filter(|(found, _)| !found.is_leader())
        else {
            return;
        };
        if let ReplicationOutcome::Failed(error) =
            process_partition_data(&mut partition.log, data, rules, scope)
        {
            scope.out.fail_log_dir(
                partition.log.log_dir(),
                format!("failed to copy to {}", partition.log.id()),
                error,
            );
        }
        partitions.push_event(key, PartitionEvent::HighWatermark);
        self.mark_changed(partitions, &key, scope.out);
    }

    fn process_partition(
        &mut self,
        partitions: &mut Partitions,
        from: NodeId,
        requested: &RequestedPosition,
        data: &PartitionData,
        scope: &mut Scope<'_>,
    ) {
        let key = requested.key;
        let backoff = partitions.config().replica_fetch_backoff;
        let (Some(fetcher), Some((partition, rules))) =
            (self.by_leader.get_mut(&from), partitions.with_rules(&key))
        else {
            return self.process_stale_partition(partitions, key, data, scope);
        };
        if !fetcher.is_current(requested, partition.log.log_end_offset()) {
            return self.process_stale_partition(partitions, key, data, scope);
        }
        crate::invariant!(!partition.is_leader(), "{}: the leader has a replica fetcher", partition.log.id());
        if data.error_code == ErrorCode::OffsetMovedToTieredStorage.code()
            && partition.log.settings().tiering.is_some()
        {
            fetcher.fence(requested);
            return self.remote_starts.push((
                from,
                *requested,
                RemoteStart::begin(&key, data, partitions, scope.now),
            ));
        }
        let high_watermark = partition.log.high_watermark();
        let log_start = partition.log.log_start_offset();
        match process_partition_data(&mut partition.log, data, rules, scope) {
            ReplicationOutcome::Progress { has_records } => {
                fetcher.mark_validated(key, has_records);
                fetcher.set_lag(&key, data.high_watermark.saturating_sub(partition.log.log_end_offset()));
            }
            ReplicationOutcome::Truncated => {}
            ReplicationOutcome::Backoff => fetcher.pause(requested, scope.now + backoff),
            ReplicationOutcome::Fenced => fetcher.fence(requested),
            ReplicationOutcome::Failed(error) => {
                scope.out.fail_log_dir(
                    partition.log.log_dir(),
                    format!("failed to copy to {}", partition.log.id()),
                    error,
                );
            }
        }
        fetcher.mark_changed(key);
        let high_watermark_changed = partition.log.high_watermark() != high_watermark;
        let log_start_changed = partition.log.log_start_offset() != log_start;
        partition.log.maybe_flush(scope.disk);
        partitions.throttles.record(ThrottleSide::Follower, key, data.records.as_deref(), scope.now);
        if high_watermark_changed {
            partitions.push_event(key, PartitionEvent::HighWatermark);
        }
        if log_start_changed {
            partitions.push_event(key, PartitionEvent::LogStart);
        }
    }
}

/// Pauses a lagging partition if `follower.replication.throttled.rate` is exceeded (KIP-73,
/// `RemoteLeaderEndPoint.buildFetch`).
fn apply_throttle(
    partitions: &mut Partitions,
    key: PartitionKey,
    fetcher: &mut Fetcher,
    now: Instant,
    out: &mut Outbox,
) {
    if partitions.throttles.applies(ThrottleSide::Follower, key)
        && fetcher.may_throttle(&key, now)
        && partitions.check_throttle(ThrottleSide::Follower, key, partitions.rules().me, now, out)
    {
        fetcher.throttle(key, now + partitions.config().replica_fetch_backoff.max(Duration::from_millis(1)));
    }
}

/// Builds a partition's entry for a Fetch request. Returns `None` while the partition is paused.
fn entry(
    partitions: &Partitions,
    key: &PartitionKey,
    fetcher: &Fetcher,
    now: Instant,
) -> Option<FetchPartition> {
    let log = &partitions.get(key)?.log;
    let leader_epoch = fetcher.ready(key, now)?;
    let last_epoch = log.latest_epoch().unwrap_or(NO_EPOCH);
    // Before KIP-320 and KIP-595, a follower checked for divergence only once, when its leader epoch changed.
    let (leader_epoch, last_epoch) = if !partitions.rules().defects.has(Defect::UnfencedFetch) {
        (leader_epoch, last_epoch)
    } else if fetcher.is_validated(key) {
        (NO_EPOCH, NO_EPOCH)
    } else {
        (NO_EPOCH, last_epoch)
    };
    let partition_request = FetchPartition::default()
        .with_partition(key.1)
        .with_current_leader_epoch(leader_epoch)
        .with_fetch_offset(log.log_end_offset())
        .with_last_fetched_epoch(last_epoch)
        .with_log_start_offset(log.log_start_offset())
        .with_partition_max_bytes(partitions.config().replica_fetch_max_bytes);
    Some(partition_request)
}

fn is_session_error(code: i16) -> bool {
    let errors = [ErrorCode::FetchSessionIdNotFound, ErrorCode::InvalidFetchSessionEpoch];
    errors.iter().any(|error| error.code() == code)
}

fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

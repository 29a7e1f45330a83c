//! The `ReplicaManager`: the interface between a broker's partitions and the rest of the node.

mod timers;

use bytes::Bytes;

use self::timers::{Timer, periodic_tasks};
use crate::collections::VecSet;
use crate::config::{BrokerConfig, NodeConfig};
use crate::defects::Defect;
use crate::ids::{BrokerEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicId};
use crate::io::{ConnectionId, Disk, DiskError, SyncToken};
use crate::log::{LogDir, LogError, PartitionLog};
use crate::metadata::{MetadataDelta, MetadataImage};
use crate::metrics::{Metric, Scrape};
use crate::quota::ClientIdentity;
use crate::release::Coordination;
use crate::replica::alter_partition::AlterPartitionManager;
use crate::replica::apply::Reconciler;
use crate::replica::cleaner::LogCleaner;
use crate::replica::delayed_produce::DelayedProduces;
use crate::replica::delete_records::{DelayedDeletes, delete_below};
use crate::replica::fetch::FollowerProgress;
use crate::replica::flushing::{FlushManager, write_log_starts};
use crate::replica::follower::ReplicaFetcherManager;
use crate::replica::internal::{CoordinatorUpdate, InternalTopics};
use crate::replica::leader_hint::leader_hint;
use crate::replica::log_dirs::{self, AssignmentsManager, LogDirIds, LogDirMoves};
use crate::replica::metrics::{IsrChanges, scrape_partitions};
use crate::replica::partition::{IsrOutcome, Partition};
use crate::replica::partitions::{PartitionEvent, Partitions};
use crate::replica::produce::AppendOrigin;
use crate::replica::read::WatchedOffset;
use crate::replica::reads::FetchManager;
use crate::replica::remote::{DelayedLookups, RemoteLogManager};
use crate::replica::verification::{Verification, VerificationGuard, VerificationResults};
use crate::replica::writeback::Writeback;
use crate::replica::{PartitionKey, Scope, markers, offsets, produce, verification};
use crate::rpc::{CallResult, Caller, Outbox, ReplyTo};
use crate::tiered::RemoteLog;
use crate::time::{Duration, Instant, TimerQueue};
use crate::wire::ErrorCode;
use crate::wire::control::{
    LeaderAndIsrRequest, LeaderAndIsrResponse, StopReplicaRequest, StopReplicaResponse,
};
use crate::wire::messages::{
    AlterReplicaLogDirsRequest, DeleteRecordsRequest, DescribeLogDirsRequest, DescribeLogDirsResponse,
    FetchRequest, FetchResponse, ListOffsetsRequest, OffsetForLeaderEpochRequest, ProduceRequest,
    WriteTxnMarkersRequest,
};

/// Maximum bytes that a coordinator reads at once: the default of `offsets.load.buffer.size`.
const LOAD_BYTES: usize = 5 << 20;

/// The partitions of one broker and the components that operate on them. It dispatches each input to a
/// component, then notifies the others of the resulting changes (`process_events`).
///
/// *Invariant:* a follower partition is fetched from exactly one leader, and a leader partition from none
/// (P-17).
#[derive(Debug)]
pub struct ReplicaManager {
    partitions: Partitions,
    previous_broker_epoch: BrokerEpoch,
    is_caught_up: bool,
    fetchers: ReplicaFetcherManager,
    proposals: AlterPartitionManager,
    isr_changes: IsrChanges,
    reads: FetchManager,
    produces: DelayedProduces,
    deletes: DelayedDeletes,
    internal: InternalTopics,
    /// The partitions whose high watermark or role has changed, once [`ReplicaManager::report_changes`] was called.
    changed: Option<VecSet<PartitionKey>>,
    timers: TimerQueue<Timer>,
    flushing: FlushManager,
    writeback: Writeback,
    cleaner: LogCleaner,
    moves: LogDirMoves,
    assignments: AssignmentsManager,
    /// The tasks of tiered partitions, if `remote.log.storage.system.enable` is set.
    remote: Option<Box<RemoteLogManager>>,
    lookups: DelayedLookups,
}

impl ReplicaManager {
    /// Opens every log on the disk, running recovery unless the last shutdown was clean. Applies no metadata
    /// yet. `seed` generates the ids of new log directories.
    ///
    /// # Errors
    ///
    /// Fails if a log cannot be opened.
    pub fn boot(
        config: &NodeConfig,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<ReplicaManager, LogError> {
        let mut partitions = Partitions::new(config);
        let clean_shutdown = partitions.open(config.coordination(), seed, now, disk, out)?;
        let moves = LogDirMoves::boot(&mut partitions, disk, out);
        let timers = periodic_tasks(config, now);
        Ok(ReplicaManager {
            partitions,
            previous_broker_epoch: clean_shutdown.unwrap_or(-1),
            // In ZooKeeper mode the roles come from requests, so there is no metadata log to catch up with.
            is_caught_up: config.coordination() == Coordination::ZooKeeper,
            fetchers: ReplicaFetcherManager::new(&config.defects),
            proposals: AlterPartitionManager::new(&config.defects),
            isr_changes: IsrChanges::default(),
            reads: FetchManager::new(&config.broker, now),
            produces: DelayedProduces::default(),
            deletes: DelayedDeletes::default(),
            internal: InternalTopics::default(),
            changed: None,
            timers,
            flushing: FlushManager::default(),
            writeback: Writeback::default(),
            cleaner: LogCleaner::default(),
            moves,
            assignments: AssignmentsManager::new(config.coordination()),
            remote: config.broker.has_tiered_storage.then(|| Box::new(RemoteLogManager::new(seed))),
            lookups: DelayedLookups::default(),
        })
    }

    /// Returns the previous broker epoch after a clean shutdown, otherwise -1. The broker sends it when it
    /// registers (CTL-2).
    pub fn previous_broker_epoch(&self) -> BrokerEpoch {
        self.previous_broker_epoch
    }

    /// Returns a partition hosted on this broker.
    pub fn partition(&self, topic: &TopicId, partition: i32) -> Option<&Partition> {
        self.partitions.get(&(*topic, partition))
    }

    /// Returns the broker's config, with its dynamic values.
    pub fn config(&self) -> &BrokerConfig {
        self.partitions.config()
    }

    /// Returns all open logs, including those that were found at boot and are not hosted yet.
    pub fn logs(&self) -> impl Iterator<Item = &PartitionLog> {
        self.partitions.logs().map(|(_, log)| log)
    }

    /// Applies a metadata delta. The image in `scope` is the state after `delta`.
    ///
    /// Does nothing until the image contains this broker's current registration, because replaying older
    /// metadata would make it lead in stale epochs. At that point the whole image is applied, and after that
    /// each delta.
    pub fn apply(&mut self, delta: &MetadataDelta, scope: &mut Scope<'_>) {
        if self.partitions.is_stopping() {
            return;
        }
        self.internal.update_topic_ids(scope.image, &self.partitions);
        if self.is_caught_up {
            self.reconciler().apply_delta(delta, scope);
            self.assignments.check(delta.changed_partitions.iter().copied(), &self.partitions, scope);
            if delta.changed_cluster
                || !delta.changed_configs.is_empty()
                || !delta.changed_partitions.is_empty()
            {
                self.cleaner.wake_if_needed(&self.partitions, &self.internal, scope.now);
                self.reconcile_remote(scope);
            } else if !delta.deleted_topics.is_empty() {
                self.reconcile_remote(scope);
            }
            if !delta.changed_brokers.is_empty() {
                // DeleteRecords does not wait for replicas on fenced or removed brokers.
                for key in self.deletes.keys() {
                    self.partitions.push_event(key, PartitionEvent::LogStart);
                }
            }
        } else {
            self.catch_up(scope);
            self.assignments.check_all(&self.partitions, scope);
        }
        self.send_fetches(scope.now, scope.out);
        self.process_events(scope);
    }

    /// Returns whether the partition has a log on this broker, even if it has no role or is offline.
    pub fn has_log(&self, key: &PartitionKey) -> bool {
        self.partitions.has_log(key)
    }

    /// Handles a LeaderAndIsr request from the current controller (ZooKeeper mode).
    pub fn leader_and_isr(
        &mut self,
        request: &LeaderAndIsrRequest,
        scope: &mut Scope<'_>,
    ) -> LeaderAndIsrResponse {
        if self.partitions.is_stopping() {
            return LeaderAndIsrResponse::default();
        }
        let response = self.reconciler().leader_and_isr(request, scope);
        self.reconcile_remote(scope);
        self.cleaner.wake_if_needed(&self.partitions, &self.internal, scope.now);
        self.send_fetches(scope.now, scope.out);
        self.process_events(scope);
        response
    }

    /// Stops fetching in later leader epochs, as a broker in ZooKeeper mode does from the start of its controlled
    /// shutdown. A new leader therefore does not wait for it. Source: `ReplicaManager.makeFollowers`.
    pub fn start_no_more_fetchers(&mut self) {
        self.fetchers.is_draining = true;
    }

    /// Handles a StopReplica request from the current controller (ZooKeeper mode).
    pub fn stop_replicas(
        &mut self,
        request: &StopReplicaRequest,
        scope: &mut Scope<'_>,
    ) -> StopReplicaResponse {
        let response = self.reconciler().stop_replicas(request, scope);
        self.reconcile_remote(scope);
        self.process_events(scope);
        response
    }

    /// Handles a ListOffsets request.
    pub fn list_offsets(&mut self, to: ReplyTo, request: ListOffsetsRequest, scope: &mut Scope<'_>) {
        self.lookups.list_offsets(&mut self.partitions, to, request, scope);
    }

    /// Handles an OffsetForLeaderEpoch request: responds with the end offset of the largest epoch not above
    /// the requested one (LOG-2).
    pub fn offset_for_leader_epoch(
        &mut self,
        to: ReplyTo,
        request: OffsetForLeaderEpochRequest,
        image: &MetadataImage,
        out: &mut Outbox,
    ) {
        offsets::offset_for_leader_epoch(&self.partitions, to, request, image, out);
    }

    /// Handles a Fetch request from a consumer or follower. Responds immediately if there is enough data or
    /// something to report. Otherwise the request waits for data, a state change or its timeout. `client`
    /// selects the quota.
    ///
    /// The only top-level errors are those of fetch sessions. All others are per partition.
    pub fn fetch(
        &mut self,
        to: ReplyTo,
        client: ClientIdentity,
        request: FetchRequest,
        scope: &mut Scope<'_>,
    ) {
        let progress = FollowerProgress {
            proposals: &mut self.proposals,
            is_log_start_awaited: !self.deletes.is_empty(),
        };
        match self.reads.fetch(&mut self.partitions, progress, to, client, request, scope) {
            Ok(()) => self.process_events(scope),
            Err(error) => scope.out.reply(to, FetchResponse::default().with_error_code(error.code())),
        }
    }

    /// Handles a Produce request. Responds to acks=all once the high watermark has passed the last record, to
    /// acks=1 immediately, and to acks=0 never. A failed acks=0 request closes the connection, which is the
    /// only signal its producer can get.
    ///
    /// A batch that starts a transaction in a partition must first be verified by the coordinator: see
    /// [`ReplicaManager::verifications`].
    pub fn produce(
        &mut self,
        to: ReplyTo,
        request: ProduceRequest,
        verified: &VerificationResults,
        scope: &mut Scope<'_>,
    ) {
        let delayed = produce::produce(&mut self.partitions, &self.internal, to, request, verified, scope);
        if let Some(delayed) = delayed {
            self.produces.complete_or_park(&self.partitions, delayed, scope.out);
        }
        self.process_events(scope);
    }

    /// Returns the partitions in which this Produce request would start a transaction, which the coordinator
    /// must verify (KIP-890).
    pub fn verifications(
        &mut self,
        request: &ProduceRequest,
        version: i16,
        image: &MetadataImage,
    ) -> Vec<Verification> {
        verification::verifications(&mut self.partitions, &self.internal, request, version, image)
    }

    /// Returns the transaction verification needed before a coordinator writes to a partition on a producer's
    /// behalf. Returns `None` if the transaction is already open there or this broker does not lead the
    /// partition.
    pub fn verification_of(
        &self,
        key: PartitionKey,
        producer: (ProducerId, ProducerEpoch),
        is_adding: bool,
    ) -> Option<Verification> {
        verification::verification_of(&self.partitions, key, producer, is_adding)
    }

    /// Returns the current verification guard of a producer in a partition's log.
    pub fn guard(&self, key: &PartitionKey, producer_id: ProducerId) -> VerificationGuard {
        verification::guard(&self.partitions, key, producer_id)
    }

    /// Handles a WriteTxnMarkers request: appends each marker to its partitions and responds once they are
    /// replicated. An error in one partition does not affect the others.
    pub fn write_txn_markers(
        &mut self,
        to: ReplyTo,
        request: &WriteTxnMarkersRequest,
        scope: &mut Scope<'_>,
    ) {
        let delayed = markers::write_txn_markers(&mut self.partitions, to, request, scope);
        self.produces.complete_or_park(&self.partitions, delayed, scope.out);
        self.process_events(scope);
    }

    /// Handles a DeleteRecords request: advances the log start offsets and responds once every live replica
    /// has followed.
    pub fn delete_records(&mut self, to: ReplyTo, request: DeleteRecordsRequest, scope: &mut Scope<'_>) {
        self.deletes.delete_records(&mut self.partitions, to, request, scope);
        self.process_events(scope);
    }

    /// Handles an AlterReplicaLogDirs request. Responds as soon as the moves have started.
    pub fn alter_log_dirs(
        &mut self,
        to: ReplyTo,
        request: &AlterReplicaLogDirsRequest,
        scope: &mut Scope<'_>,
    ) {
        let response = self.moves.alter(&mut self.partitions, request, scope);
        scope.out.reply(to, response);
    }

    /// Handles a DescribeLogDirs request.
    pub fn describe_log_dirs(&self, request: &DescribeLogDirsRequest) -> DescribeLogDirsResponse {
        log_dirs::describe(&self.partitions, &self.moves, request)
    }

    /// Returns the log directory ids to report to the controller.
    pub fn log_dir_ids(&self) -> LogDirIds {
        self.partitions.log_dirs().ids(self.partitions.config())
    }

    /// Returns whether any log directory is offline.
    pub fn has_failed_log_dir(&self) -> bool {
        self.partitions.log_dirs().has_failed()
    }

    /// Returns whether a log directory other than this one is online.
    pub fn has_other_log_dir(&self, log_dir: LogDir) -> bool {
        self.partitions.log_dirs().online().any(|dir| dir.log_dir != log_dir)
    }

    /// Takes a log directory and its replicas offline, unless it already is.
    pub fn fail_log_dir(&mut self, log_dir: LogDir, reason: String, scope: &mut Scope<'_>) {
        if self.partitions.log_dirs().get(log_dir).is_online {
            self.reconciler().fail_log_dir(log_dir, reason, scope);
            self.reconcile_remote(scope);
            self.flushing.on_log_dir_failed(log_dir, &mut self.partitions, scope);
            self.process_events(scope);
        }
    }

    /// Returns the next change to an internal topic's partition that its coordinator must handle.
    pub fn next_coordinator_update(&mut self) -> Option<CoordinatorUpdate> {
        self.internal.next_coordinator_update(&self.partitions)
    }

    /// Starts to collect the partitions for [`ReplicaManager::next_changed_partition`].
    pub fn report_changes(&mut self) {
        self.changed.get_or_insert_default();
    }

    /// Returns the next partition whose high watermark or role has changed.
    pub fn next_changed_partition(&mut self) -> Option<PartitionKey> {
        self.changed.as_mut()?.pop_first()
    }

    /// Deletes the records below an offset of a coordinator's partition, if this broker leads it.
    pub fn prune(&mut self, topic: &str, partition: i32, offset: Offset, scope: &mut Scope<'_>) {
        if let Ok((key, _)) =
            delete_below(&mut self.partitions, scope.image.topic_id(topic), partition, offset, scope)
        {
            self.partitions.push_event(key, PartitionEvent::LogStart);
            self.process_events(scope);
        }
    }

    /// Appends a coordinator's batch with acks=all semantics and returns the offset after it. The batch is
    /// committed when the high watermark reaches that offset.
    ///
    /// # Errors
    ///
    /// The error codes of a Produce request.
    pub fn append_internally(
        &mut self,
        key: PartitionKey,
        batch: Bytes,
        scope: &mut Scope<'_>,
    ) -> Result<Offset, ErrorCode> {
        let topic = scope.image.topic(&key.0).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let origin = AppendOrigin::coordinator_of(&topic.name, self.partitions.config().release);
        let appended =
            produce::append(&mut self.partitions, key, batch, origin, scope).map_err(|refusal| refusal.error);
        self.process_events(scope);
        appended.map(|info| info.last_offset + 1)
    }

    /// Reads whole batches for a coordinator, committed or not, starting at `from` or at the log start offset
    /// if that is higher. Returns no bytes at the log end offset.
    ///
    /// # Errors
    ///
    /// NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR.
    pub fn read_internally(
        &self,
        key: &PartitionKey,
        from: Offset,
        disk: &dyn Disk,
    ) -> Result<Bytes, ErrorCode> {
        let log = &self.partitions.get(key).ok_or(ErrorCode::NotLeaderOrFollower)?.log;
        let from = from.max(log.log_start_offset());
        log.read(from, log.log_end_offset(), LOAD_BYTES, true, disk).map_err(|_| ErrorCode::KafkaStorageError)
    }

    /// Sets the broker epoch after registration. Fetch and AlterPartition requests carry it, so none is sent
    /// earlier.
    pub fn set_broker_epoch(&mut self, broker_epoch: BrokerEpoch) {
        self.partitions.set_broker_epoch(broker_epoch);
        self.timers.schedule(Timer::CatchUp, Instant::ZERO);
    }

    /// Sets how far the wall clock, which logs use for timestamps and retention, lags the monotonic clock.
    pub fn set_wall_clock_lag(&mut self, lag: Duration) {
        self.partitions.set_wall_clock_lag(lag);
    }

    /// Drops the delayed requests of a closed connection.
    pub fn connection_closed(&mut self, connection: ConnectionId, now: Instant) {
        self.produces.connection_closed(connection);
        self.reads.connection_closed(&mut self.partitions, connection, now);
        self.deletes.connection_closed(connection);
    }

    fn reconcile_remote(&mut self, scope: &mut Scope<'_>) {
        if let Some(remote) = &mut self.remote {
            remote.reconcile(&mut self.partitions, scope);
        }
    }

    /// Continues the tasks and requests that wait for the object store or for its metadata.
    fn poll_remote(&mut self, scope: &mut Scope<'_>) {
        if self.partitions.is_stopping() {
            return;
        }
        let Some(remote) = self.remote.as_mut() else { return };
        self.partitions.poll_store(scope);
        remote.poll(&mut self.partitions, scope);
        self.reads.complete_remote(&mut self.partitions, scope);
        self.lookups.complete(&mut self.partitions, scope);
        self.fetchers.finish_remote_starts(&mut self.partitions, scope);
        self.send_fetches(scope.now, scope.out);
    }

    /// Returns a partition's log with its remote segments, once their metadata is loaded.
    pub fn remote_log(&self, key: &PartitionKey) -> Option<RemoteLog<'_>> {
        self.partitions.remote_log(key).ok()
    }

    /// Handles the response to a Fetch, AlterPartition or AssignReplicasToDirs request that this broker sent.
    pub fn handle_result(
        &mut self,
        caller: Caller,
        id: u64,
        from: NodeId,
        result: CallResult,
        scope: &mut Scope<'_>,
    ) {
        match caller {
            Caller::Fetcher => {
                self.fetchers.on_response(&mut self.partitions, id, from, result, scope);
                self.send_fetch(from, scope.now, scope.out);
            }
            Caller::AlterPartition => self.on_alter_partition_response(id, result, scope),
            Caller::DirAssignments => self.assignments.on_response(scope.now),
            Caller::RemoteMetadataProducer | Caller::RemoteMetadataConsumer => {
                self.partitions.remote.metadata.on_response(caller, id, from, result, scope.now, scope.out);
                self.poll_remote(scope);
            }
            Caller::Raft
            | Caller::ControllerChannel
            | Caller::Lifecycle
            | Caller::ControlledShutdown
            | Caller::Forward
            | Caller::ShareState
            | Caller::ShareGroupState
            | Caller::DeadLetters
            | Caller::TransactionMarkers
            | Caller::TransactionVerifications => {}
        }
        self.process_events(scope);
    }

    /// Handles a completed sync, ignoring those requested by other components. A failed sync takes its log
    /// directory offline.
    pub fn handle_synced(&mut self, token: SyncToken, result: &Result<(), DiskError>, scope: &mut Scope<'_>) {
        self.moves.on_synced(token, result, scope);
        let awaited = self.flushing.on_synced(&mut self.partitions, token, result, scope);
        if self.cleaner.is_busy() && result.is_ok() {
            self.cleaner.run(&mut self.partitions, &mut self.flushing, scope);
            self.process_events(scope);
        }
        let Some(key) = awaited.filter(|key| self.partitions.get(key).is_some()) else { return };
        // The flush required by `flush.messages` has completed: a leader may advance the high watermark and a
        // follower may fetch again.
        self.produces.flushed(&key, self.partitions[&key].log.recovery_point(), scope.out);
        self.fetchers.mark_changed(&self.partitions, &key, scope.out);
        if self.partitions.advance_high_watermark(&key, scope) {
            self.process_events(scope);
        }
        self.send_fetches(scope.now, scope.out);
    }

    /// Starts a clean shutdown: stops appending and fetching, flushes all logs, and then writes the
    /// checkpoints and the clean shutdown marker. See [`ReplicaManager::is_stopped`].
    ///
    /// Differs from Kafka: the clean shutdown marker explicitly waits for the flush of the logs, because
    /// syncs are asynchronous here.
    pub fn shutdown(&mut self, disk: &mut dyn Disk, out: &mut Outbox) {
        if !self.partitions.is_stopping() {
            self.partitions.stop();
            self.moves.suspend(&mut self.partitions, disk);
            self.cleaner.stop(&mut self.partitions, disk, out);
            self.fetchers.stop(&self.partitions, out);
            write_log_starts(&mut self.partitions, disk, out);
            self.flushing.flush_all(&mut self.partitions, disk, out);
        }
    }

    /// Returns whether [`ReplicaManager::shutdown`] has completed, meaning that everything, including the
    /// marker, is durable.
    pub fn is_stopped(&self) -> bool {
        self.flushing.is_stopped()
    }

    /// Returns whether the broker reports the log directories of its replicas before it asks to be unfenced.
    pub fn is_reporting_log_dirs(&self) -> bool {
        self.assignments.start_waits_until.is_some()
    }

    /// Applies the whole metadata image once it contains this broker's current registration.
    fn catch_up(&mut self, scope: &mut Scope<'_>) {
        let me = self.partitions.rules().me;
        let epoch = self.partitions.broker_epoch();
        let is_recent =
            epoch >= 0 && scope.image.broker(me).is_some_and(|broker| broker.broker_epoch >= epoch);
        if is_recent && !self.is_caught_up && !self.partitions.is_stopping() {
            self.is_caught_up = true;
            self.reconciler().apply_image(scope);
            self.reconcile_remote(scope);
            self.assignments.check_at_start(&self.partitions, scope);
            self.cleaner.wake_if_needed(&self.partitions, &self.internal, scope.now);
        }
    }

    /// Adds the metrics of the partitions and the fetchers.
    pub fn scrape(&self, image: &MetadataImage, scrape: &mut Scrape) {
        scrape_partitions(&self.partitions, image, scrape);
        self.isr_changes.scrape(scrape);
        scrape.add(Metric::MaxLag, self.fetchers.max_lag());
    }

    fn reconciler(&mut self) -> Reconciler<'_> {
        let ReplicaManager { partitions, fetchers, proposals, reads, moves, .. } = self;
        Reconciler { partitions, fetchers, proposals, reads, moves }
    }

    fn on_alter_partition_response(&mut self, id: u64, result: CallResult, scope: &mut Scope<'_>) {
        for (key, number, response) in self.proposals.completed(id, result, scope.now) {
            let mut outcome = IsrOutcome::Ignored;
            if let Some(partition) = self.partitions.get_mut(&key) {
                let is_shrink =
                    partition.leadership().is_some_and(|leadership| leadership.isr.is_shrinking());
                outcome = partition.on_isr_response(number, response, scope.out);
                self.isr_changes.count(is_shrink, outcome);
            }
            match outcome {
                IsrOutcome::Retry => self.proposals.back_off(scope.now),
                IsrOutcome::Ignored | IsrOutcome::RolledBack | IsrOutcome::StaysPending => {
                    self.proposals.withdraw(&key, Some(number));
                }
                IsrOutcome::Committed => {
                    self.proposals.withdraw(&key, Some(number));
                    if !self.partitions.rules().defects.has(Defect::NoHighWatermarkAfterShrink) {
                        self.partitions.advance_high_watermark(&key, scope);
                    }
                    self.reads.touch(&mut self.partitions, &key, scope.now);
                }
            }
        }
    }

    /// Completes the delayed operations that recent partition events affect, then sends pending ISR
    /// proposals.
    fn process_events(&mut self, scope: &mut Scope<'_>) {
        for (key, event) in self.partitions.take_events() {
            self.internal.mark_changed(&key);
            if let (Some(changed), PartitionEvent::HighWatermark | PartitionEvent::Changed) =
                (&mut self.changed, &event)
            {
                changed.insert(key);
            }
            match event {
                PartitionEvent::Appended => {
                    self.reads.on_offset_advanced(&mut self.partitions, &key, WatchedOffset::LogEnd, scope)
                }
                PartitionEvent::HighWatermark => {
                    self.produces.try_complete(&self.partitions, &key, scope.out);
                    self.reads.on_offset_advanced(
                        &mut self.partitions,
                        &key,
                        WatchedOffset::HighWatermark,
                        scope,
                    );
                }
                PartitionEvent::LogStart => {
                    self.deletes.try_complete(&self.partitions, &key, scope.image, scope.out);
                    self.reads.touch(&mut self.partitions, &key, scope.now);
                    self.fetchers.mark_changed(&self.partitions, &key, scope.out);
                }
                PartitionEvent::Changed => {
                    self.deletes.try_complete(&self.partitions, &key, scope.image, scope.out);
                    if !self.partitions.get(&key).is_some_and(Partition::is_leader) {
                        let leader = leader_hint(&self.partitions, &key, scope.image);
                        self.produces.fail(&key, &leader, scope.out);
                    }
                    self.reads.on_partition_changed(&mut self.partitions, &key, scope);
                }
            }
        }
        self.send_proposals(scope.now, scope.out);
    }

    /// Sends a Fetch request to each leader whose replica fetcher is ready.
    fn send_fetches(&mut self, now: Instant, out: &mut Outbox) {
        for source in self.fetchers.sources() {
            self.send_fetch(source, now, out);
        }
    }

    fn send_fetch(&mut self, source: NodeId, now: Instant, out: &mut Outbox) {
        if let Some(retry_at) = self.fetchers.send(&mut self.partitions, source, now, out) {
            self.timers.schedule(Timer::Fetcher(source), retry_at);
        }
    }

    fn send_proposals(&mut self, now: Instant, out: &mut Outbox) {
        if let Some(retry_at) =
            self.proposals.send(self.partitions.rules().me, self.partitions.broker_epoch(), now, out)
        {
            self.timers.schedule(Timer::AlterPartition, retry_at);
        }
    }
}

//! The components of a node with the broker role, apart from Raft: the applied metadata, the replicas, the
//! coordinators and the registration.

use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::auto_topic_creation::AutoTopicCreator;
use super::channels::CompletedCall;
use super::coordinator_loads::CoordinatorLoads;
use super::forward::Forwarder;
use super::lifecycle::{LifecycleEvent, LifecycleManager};
use super::log_recovery::LogRecovery;
use super::metadata_cache::MetadataResponseCache;
use super::metadata_flow::MetadataBacklog;
use super::producer_ids::ProducerIdManager;
use super::verification::Verifications;
use crate::config::NodeConfig;
use crate::group::GroupCoordinator;
use crate::ids::{BrokerEpoch, NodeId, Uuid};
use crate::io::{ConnectionId, Disk, ExitReason};
use crate::log::LogError;
use crate::metadata::{CommittedBatch, MetadataDelta, MetadataImage, MetadataSnapshot, QuotaKey};
use crate::quota::ClientQuotaManager;
use crate::replica::{ReplicaManager, Scope};
use crate::rpc::{Caller, Outbox};
use crate::time::{Duration, Instant, earliest};
use crate::trace::{Load, Observation};
use crate::transaction::TransactionCoordinator;

/// The broker role of a node.
pub(super) struct BrokerRole {
    pub image: MetadataImage,
    pub backlog: MetadataBacklog,
    /// The changes to the image that have not been published yet.
    pending_delta: MetadataDelta,
    has_unpublished: bool,
    pub replica: ReplicaManager,
    /// The unfinished log recovery, during which the replica manager does nothing.
    recovery: Option<LogRecovery>,
    pub loads: CoordinatorLoads,
    pub groups: GroupCoordinator,
    pub transactions: TransactionCoordinator,
    pub verifications: Verifications,
    pub topics: AutoTopicCreator,
    pub metadata_cache: MetadataResponseCache,
    pub lifecycle: LifecycleManager,
    pub producer_ids: ProducerIdManager,
    pub producer_quota: ClientQuotaManager,
    pub forwarder: Forwarder,
    pub controller: Option<NodeId>,
    /// How long this broker takes to close after the controller approves its shutdown.
    shutdown_time: Duration,
}

impl BrokerRole {
    pub fn boot(
        config: &NodeConfig,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<BrokerRole, LogError> {
        let replica = ReplicaManager::boot(config, seed, now, disk, out)?;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut id = [0; 16];
        rng.fill_bytes(&mut id);
        let incarnation_id = Uuid::from_bytes(id);
        let lifecycle = LifecycleManager::new(
            config,
            incarnation_id,
            replica.previous_broker_epoch(),
            replica.log_dir_ids(),
            now,
        );
        Ok(BrokerRole {
            image: MetadataImage::default(),
            pending_delta: MetadataDelta::default(),
            has_unpublished: false,
            recovery: LogRecovery::needed(config, &replica),
            loads: CoordinatorLoads::new(config.data),
            replica,
            groups: GroupCoordinator::new(config, rng.next_u64(), now),
            transactions: TransactionCoordinator::new(config, now),
            verifications: Verifications::new(config.broker.request_timeout),
            topics: AutoTopicCreator::default(),
            metadata_cache: MetadataResponseCache::default(),
            lifecycle,
            producer_ids: ProducerIdManager::new(config.node_id, config.broker.request_timeout),
            producer_quota: ClientQuotaManager::new(QuotaKey::ProducerByteRate, &config.broker),
            forwarder: Forwarder::new(config.broker.request_timeout),
            controller: None,
            shutdown_time: config.delays.shutdown.sample(&mut rng),
            backlog: MetadataBacklog::new(config.delays.metadata, rng),
        })
    }

    /// Applies a committed batch to the image. Brokers see only committed metadata (KIP-595). The changes
    /// take effect in [`BrokerRole::publish`].
    ///
    /// # Errors
    ///
    /// Fails if a record cannot be decoded, which halts the node.
    pub fn load(&mut self, batch: &CommittedBatch) -> Result<(), ExitReason> {
        self.has_unpublished = true;
        self.image.apply_batch(batch, &mut self.pending_delta).map_err(|error| {
            ExitReason::failed(format!("metadata batch at offset {} is unreadable", batch.base_offset), error)
        })
    }

    /// Publishes everything loaded since the last call as one change, so a broker that was partitioned for a
    /// while may see a leader epoch jump. Source: `MetadataLoader.handleCommit`, which publishes once for all
    /// batches committed together.
    pub fn publish(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if !std::mem::take(&mut self.has_unpublished) {
            return;
        }
        let delta = std::mem::take(&mut self.pending_delta);
        if !delta.is_empty() {
            self.with_replica(now, disk, out, |replica, scope| replica.apply(&delta, scope));
            self.report_log_dirs(now);
        }
        self.topics_changed(&delta, now, disk, out);
        self.unfence_if_ready(now, out);
    }

    /// Replaces the image with a snapshot and publishes the difference.
    ///
    /// # Errors
    ///
    /// Fails if a record cannot be decoded, which halts the node.
    pub fn load_snapshot(
        &mut self,
        snapshot: &MetadataSnapshot,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(), ExitReason> {
        let image = MetadataImage::from_snapshot(snapshot).map_err(|error| {
            ExitReason::failed(
                format!("metadata snapshot at offset {} is unreadable", snapshot.end_offset),
                error,
            )
        })?;
        self.publish(now, disk, out);
        let delta = MetadataDelta::between(&self.image, &image);
        self.image = image;
        if !delta.is_empty() {
            self.with_replica(now, disk, out, |replica, scope| replica.apply(&delta, scope));
            self.report_log_dirs(now);
        }
        self.topics_changed(&delta, now, disk, out);
        self.unfence_if_ready(now, out);
        Ok(())
    }

    /// Lets the replicas lead and follow, once the broker has registered and recovered its logs.
    fn start_replicas(&mut self, epoch: BrokerEpoch, now: Instant, out: &mut Outbox) {
        self.replica.set_broker_epoch(epoch);
        self.unfence_if_ready(now, out);
    }

    /// Asks to be unfenced if the logs are recovered and the metadata is recent.
    fn unfence_if_ready(&mut self, now: Instant, out: &mut Outbox) {
        if self.recovery.is_none() {
            self.lifecycle.metadata_applied(self.image.applied_offset, now, out);
        }
    }

    /// Returns when log recovery ends or, after it, when the replica manager's next timer is due.
    fn replica_deadline(&self) -> Option<Instant> {
        self.recovery.as_ref().map_or_else(|| self.replica.next_deadline(), |recovery| recovery.ends_at)
    }

    /// Returns whether the applied metadata shows this incarnation of the broker as unfenced.
    pub fn is_unfenced(&self, me: NodeId) -> bool {
        self.image.broker(me).is_some_and(|it| !it.fenced && it.broker_epoch == self.lifecycle.broker_epoch())
    }

    /// Passes the current log directories to the lifecycle manager, which reports changes to the controller.
    pub fn report_log_dirs(&mut self, now: Instant) {
        self.lifecycle.set_log_dirs(self.replica.log_dir_ids(), now);
    }

    /// Runs `call` with this broker's replica manager.
    pub fn with_replica(
        &mut self,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
        call: impl FnOnce(&mut ReplicaManager, &mut Scope<'_>),
    ) {
        call(&mut self.replica, &mut Scope { image: &self.image, now, disk, out });
    }

    pub fn set_controller(&mut self, controller: Option<NodeId>, now: Instant, out: &mut Outbox) {
        self.controller = controller;
        self.lifecycle.set_controller(controller, now);
        self.replica.set_controller(controller, now, out);
        self.poll(now, out);
    }

    /// Handles the result of a call made by one of the broker's components. Returns `true` if the broker must
    /// now close its logs.
    pub fn handle_result(
        &mut self,
        finished: CompletedCall,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> bool {
        let CompletedCall { caller, id, from, result } = finished;
        match caller {
            Caller::Fetcher | Caller::AlterPartition | Caller::DirAssignments => {
                self.with_replica(now, disk, out, |replica, scope| {
                    replica.handle_result(caller, id, from, result, scope)
                });
            }
            Caller::Lifecycle => match self.lifecycle.handle_result(id, result, now, out) {
                LifecycleEvent::None => {}
                LifecycleEvent::Registered(epoch) => match &mut self.recovery {
                    Some(recovery) => recovery.start(now, out),
                    None => self.start_replicas(epoch, now, out),
                },
                LifecycleEvent::ShutDownNow if self.shutdown_time.is_zero() => return true,
                LifecycleEvent::ShutDownNow => self.lifecycle.close_until(now + self.shutdown_time),
            },
            Caller::Forward if ProducerIdManager::owns(id) => {
                self.producer_ids.handle_result(id, result, now, out)
            }
            Caller::Forward if AutoTopicCreator::owns(id) => self.topics.handle_result(id),
            Caller::Forward => self.forwarder.handle_result(id, result, out),
            Caller::TransactionVerifications => self.on_verification_result(id, result, now, disk, out),
            Caller::TransactionMarkers => self.transactions.handle_result(id, from, result, now),
            Caller::Raft | Caller::ControllerChannel => {}
        }
        self.poll(now, out);
        false
    }

    pub fn connection_closed(&mut self, connection: ConnectionId) {
        self.replica.connection_closed(connection);
        self.producer_ids.connection_closed(connection);
        self.verifications.connection_closed(connection);
        self.forwarder.connection_closed(connection);
    }

    pub fn handle_timer(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if self.replica_deadline().is_some_and(|at| at <= now) {
            if self.recovery.take().is_some() {
                out.emit(Observation::LoadEnded { load: Load::Logs, is_finished: true });
                self.start_replicas(self.lifecycle.broker_epoch(), now, out);
            }
            self.with_replica(now, disk, out, |replica, scope| replica.handle_timer(scope));
        }
        self.handle_group_timers(now, disk, out);
        self.handle_transaction_timers(now, disk, out);
        if self.lifecycle.next_deadline().is_some_and(|at| at <= now) {
            self.report_log_dirs(now);
        }
        self.lifecycle.handle_timer(self.image.applied_offset, now, out);
        self.poll(now, out);
    }

    /// Requests a block of producer ids if a client is waiting for one.
    pub fn poll(&mut self, now: Instant, out: &mut Outbox) {
        self.producer_ids.poll(self.controller, self.lifecycle.broker_epoch(), now, out);
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let own = earliest(self.lifecycle.next_deadline(), self.producer_ids.next_deadline());
        let own = earliest(own, earliest(self.backlog.due_at, self.loads.next_deadline()));
        let coordinators = earliest(self.groups.next_deadline(), self.transactions.next_deadline());
        earliest(own, earliest(self.replica_deadline(), coordinators))
    }
}

//! The components of a node with the broker role, apart from its control plane: the applied metadata, the
//! replicas and the coordinators.

use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::auto_topic_creation::AutoTopicCreator;
use super::channels::CompletedCall;
use super::controller_channels::ControllerChannels;
use super::coordinator_loads::CoordinatorLoads;
use super::forward::Forwarder;
use super::log_recovery::LogRecovery;
use super::metadata_cache::MetadataResponseCache;
use super::producer_ids::ProducerIdManager;
use super::verification::Verifications;
use crate::config::NodeConfig;
use crate::group::{GroupCoordinator, OFFSETS_TOPIC};
use crate::ids::{BrokerEpoch, NodeId, Uuid};
use crate::io::{ConnectionId, Disk};
use crate::log::LogError;
use crate::metadata::{MetadataImage, QuotaKey};
use crate::quota::ClientQuotaManager;
use crate::release::Coordination;
use crate::replica::{ReplicaManager, Scope};
use crate::rpc::{Caller, Outbox};
use crate::share::{ShareCoordinator, SharePartitionManager};
use crate::time::{Duration, Instant, earliest};
use crate::trace::{Load, Observation};
use crate::transaction::{TRANSACTION_STATE_TOPIC, TransactionCoordinator};

/// The broker role of a node.
pub(super) struct BrokerRole {
    pub image: MetadataImage,
    /// The id of this process.
    pub incarnation_id: Uuid,
    /// The epoch of the current registration, or -1 before the first.
    pub broker_epoch: BrokerEpoch,
    pub replica: ReplicaManager,
    /// The unfinished log recovery, during which the replica manager does nothing.
    recovery: Option<LogRecovery>,
    pub loads: CoordinatorLoads,
    pub groups: GroupCoordinator,
    pub transactions: TransactionCoordinator,
    pub share_coordinator: ShareCoordinator,
    /// The leader's part of share groups, from the first request for it on.
    pub shares: Option<Box<SharePartitionManager>>,
    pub verifications: Verifications,
    pub topics: AutoTopicCreator,
    pub metadata_cache: MetadataResponseCache,
    pub producer_ids: ProducerIdManager,
    pub producer_quota: ClientQuotaManager,
    pub forwarder: Forwarder,
    pub controller: Option<NodeId>,
    pub controller_channels: ControllerChannels,
    /// How long this broker takes to close after the controller approves its shutdown.
    pub shutdown_time: Duration,
}

/// Returns the metadata with which a broker starts.
///
/// Differs from Kafka: in ZooKeeper mode, a broker uses the configured partition counts of the coordinators'
/// topics. Kafka reads them from ZooKeeper if the topics exist.
fn empty_image(config: &NodeConfig) -> MetadataImage {
    let mut image = MetadataImage::default();
    if config.coordination() == Coordination::ZooKeeper {
        image.coordinator_partitions.extend([
            (OFFSETS_TOPIC, config.broker.offsets_topic_partitions),
            (TRANSACTION_STATE_TOPIC, config.broker.transaction_topic_partitions),
        ]);
    }
    image
}

impl BrokerRole {
    /// Opens the broker's logs. Also returns its random number generator, for use by the control plane.
    pub fn boot(
        config: &NodeConfig,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(BrokerRole, ChaCha8Rng), LogError> {
        let replica = ReplicaManager::boot(config, seed, now, disk, out)?;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut id = [0; 16];
        rng.fill_bytes(&mut id);
        let broker = BrokerRole {
            image: empty_image(config),
            incarnation_id: Uuid::from_bytes(id),
            broker_epoch: -1,
            recovery: LogRecovery::needed(config, &replica),
            loads: CoordinatorLoads::new(config.data),
            replica,
            groups: GroupCoordinator::new(config, rng.next_u64(), now),
            transactions: TransactionCoordinator::new(config, now),
            share_coordinator: ShareCoordinator::new(config),
            shares: None,
            verifications: Verifications::new(&config.broker),
            topics: AutoTopicCreator::default(),
            metadata_cache: MetadataResponseCache::default(),
            producer_ids: ProducerIdManager::new(config.node_id),
            producer_quota: ClientQuotaManager::new(QuotaKey::ProducerByteRate, &config.broker),
            forwarder: Forwarder::new(config.node_id),
            controller: None,
            controller_channels: ControllerChannels::new(config),
            shutdown_time: config.delays.shutdown.sample(&mut rng),
        };
        Ok((broker, rng))
    }

    /// Makes a log recovery that has not started use the dynamic configs that the broker has now.
    pub fn configure_recovery(&mut self, me: NodeId) {
        if let Some(recovery) = &mut self.recovery {
            let layers = [None, Some(me)].map(|broker| self.image.broker_config(broker));
            recovery.configure(&self.replica.config().with_overrides(layers));
        }
    }

    /// Starts the log recovery, if one is needed and has not started.
    pub fn start_recovery(&mut self, now: Instant, out: &mut Outbox) {
        if let Some(recovery) = &mut self.recovery {
            recovery.start(now, out);
        }
    }

    /// Ends the log recovery if its time is over, and returns whether it has done so.
    pub fn finish_recovery(&mut self, now: Instant, out: &mut Outbox) -> bool {
        let is_over =
            self.recovery.take_if(|recovery| recovery.ends_at.is_some_and(|at| at <= now)).is_some();
        if is_over {
            out.emit(Observation::LoadEnded { load: Load::Logs, is_finished: true });
        }
        is_over
    }

    /// Returns whether the logs need no further recovery.
    pub fn is_recovered(&self) -> bool {
        self.recovery.is_none()
    }

    /// Returns when log recovery ends or, after it, when the replica manager's next timer is due.
    fn replica_deadline(&self) -> Option<Instant> {
        self.recovery.as_ref().map_or_else(|| self.replica.next_deadline(), |recovery| recovery.ends_at)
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

    pub fn set_controller(&mut self, controller: Option<NodeId>) {
        self.controller = controller;
        self.controller_channels.set_controller(controller);
    }

    /// Handles the result of a call made by one of the broker's components.
    pub fn handle_result(
        &mut self,
        finished: CompletedCall,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let CompletedCall { caller, id, from, result } = finished;
        match caller {
            Caller::Fetcher
            | Caller::AlterPartition
            | Caller::DirAssignments
            | Caller::RemoteMetadataProducer
            | Caller::RemoteMetadataConsumer => {
                self.with_replica(now, disk, out, |replica, scope| {
                    replica.handle_result(caller, id, from, result, scope)
                });
            }
            Caller::Forward if ProducerIdManager::owns(id) => {
                self.producer_ids.handle_result(id, result, now, out)
            }
            Caller::Forward if AutoTopicCreator::owns(id) => self.topics.handle_result(id),
            Caller::Forward => self.forwarder.handle_result(id, result, out),
            Caller::TransactionVerifications => self.on_verification_result(id, result, now, disk, out),
            Caller::TransactionMarkers => self.transactions.handle_result(id, from, result, now),
            Caller::ShareState | Caller::DeadLetters => {
                self.with_shares(now, disk, out, |shares, context| {
                    shares.handle_result(caller, id, result, context)
                })
            }
            Caller::ShareGroupState => self
                .with_groups(now, disk, out, |groups, scope| groups.handle_share_result(id, result, scope)),
            Caller::Raft | Caller::Lifecycle | Caller::ControlledShutdown | Caller::ControllerChannel => {}
        }
        self.poll(now, out);
    }

    pub fn connection_closed(
        &mut self,
        connection: ConnectionId,
        now: Instant,
        disk: &dyn Disk,
        out: &mut Outbox,
    ) {
        self.with_shares(now, disk, out, |shares, context| shares.connection_closed(connection, context));
        self.replica.connection_closed(connection, now);
        self.producer_ids.connection_closed(connection);
        self.verifications.connection_closed(connection);
        self.forwarder.connection_closed(connection);
    }

    /// Runs the timers of the replicas and the coordinators. Call [`BrokerRole::finish_recovery`] before it,
    /// and [`BrokerRole::poll`] after it.
    pub fn handle_timer(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if self.replica_deadline().is_some_and(|at| at <= now) {
            self.with_replica(now, disk, out, |replica, scope| replica.handle_timer(scope));
        }
        self.handle_group_timers(now, disk, out);
        self.handle_transaction_timers(now, disk, out);
        self.handle_share_timers(now, disk, out);
        self.retry_verifications(now, disk, out);
    }

    /// Requests a block of producer ids if a client is waiting for one.
    pub fn poll(&mut self, now: Instant, out: &mut Outbox) {
        self.producer_ids.poll(self.broker_epoch, now, out);
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let deadline = earliest(self.producer_ids.next_deadline(), self.loads.next_deadline());
        let deadline = earliest(deadline, self.verifications.next_deadline());
        let coordinators = earliest(self.groups.next_deadline(), self.transactions.next_deadline());
        let shares = self.shares.as_ref().and_then(|shares| shares.next_deadline());
        let deadline = earliest(deadline, earliest(shares, self.share_coordinator.next_deadline()));
        earliest(deadline, earliest(self.replica_deadline(), coordinators))
    }
}

//! A broker's link to the KRaft controller: its registration, and the metadata that it loads and publishes.

use rand_chacha::ChaCha8Rng;

use super::lifecycle::{LifecycleEvent, LifecycleManager};
use super::metadata_flow::MetadataBacklog;
use crate::config::NodeConfig;
use crate::ids::NodeId;
use crate::io::{Disk, ExitReason};
use crate::metadata::{CommittedBatch, MetadataDelta, MetadataImage, MetadataSnapshot};
use crate::node::broker_role::BrokerRole;
use crate::node::channels::CompletedCall;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant, earliest};

/// The state that a broker has only in KRaft mode.
pub(super) struct BrokerLink {
    pub node_id: NodeId,
    pub lifecycle: LifecycleManager,
    pub backlog: MetadataBacklog,
    /// When the last metadata record that was applied had been written, or the process started.
    pub applied_record_time: Instant,
    /// The timestamp of the last batch that was loaded, in milliseconds since the Unix epoch.
    loaded_timestamp_ms: Option<i64>,
    /// The changes to the broker's image that have not been published yet, if a batch has been loaded.
    unpublished: Option<MetadataDelta>,
}

impl BrokerLink {
    pub fn new(config: &NodeConfig, broker: &BrokerRole, rng: ChaCha8Rng, now: Instant) -> BrokerLink {
        let previous_epoch = broker.replica.previous_broker_epoch();
        let log_dirs = broker.replica.log_dir_ids();
        BrokerLink {
            node_id: config.node_id,
            lifecycle: LifecycleManager::new(config, broker.incarnation_id, previous_epoch, log_dirs, now),
            backlog: MetadataBacklog::new(config.delays.metadata, rng),
            applied_record_time: now,
            loaded_timestamp_ms: None,
            unpublished: None,
        }
    }

    /// Applies a committed batch to the broker's image. Brokers see only committed metadata (KIP-595). The
    /// changes take effect in [`BrokerLink::publish`].
    ///
    /// # Errors
    ///
    /// Fails if a record cannot be decoded, which halts the node.
    pub fn load(&mut self, batch: &CommittedBatch, broker: &mut BrokerRole) -> Result<(), ExitReason> {
        self.loaded_timestamp_ms = Some(batch.timestamp_ms);
        broker.image.apply_batch(batch, self.unpublished.get_or_insert_default()).map_err(|error| {
            ExitReason::failed(format!("metadata batch at offset {} is unreadable", batch.base_offset), error)
        })
    }

    /// Publishes everything loaded since the last call as one change, so a broker that was partitioned for a
    /// while may see a leader epoch jump. Source: `MetadataLoader.handleCommit`, which publishes once for all
    /// batches committed together.
    pub fn publish(&mut self, broker: &mut BrokerRole, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        let Some(delta) = self.unpublished.take() else { return };
        if let Some(timestamp_ms) = self.loaded_timestamp_ms.take() {
            let age_ms = u64::try_from(now.as_unix_ms() - timestamp_ms).unwrap_or(0);
            self.applied_record_time = now.saturating_sub(Duration::from_millis(age_ms));
        }
        if !delta.is_empty() {
            broker.with_replica(now, disk, out, |replica, scope| replica.apply(&delta, scope));
            self.report_log_dirs(broker, now);
        }
        broker.topics_changed(&delta, now, disk, out);
        self.unfence_if_ready(broker, now, out);
    }

    /// Replaces the broker's image with a snapshot and publishes the difference.
    pub fn load_snapshot(
        &mut self,
        snapshot: &MetadataSnapshot,
        broker: &mut BrokerRole,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let image = match MetadataImage::from_snapshot(snapshot) {
            Ok(image) => image,
            Err(error) => {
                let what = format!("metadata snapshot at offset {} is unreadable", snapshot.end_offset);
                return out.halt(ExitReason::failed(what, error));
            }
        };
        self.publish(broker, now, disk, out);
        self.unpublished = Some(MetadataDelta::between(&broker.image, &image));
        broker.image = image;
        self.publish(broker, now, disk, out);
        if broker.replica.config().release.behaviour().boots_with_dynamic_configs {
            broker.configure_recovery(self.node_id);
        }
    }

    /// Lets the replicas lead and follow, once the broker has registered and recovered its logs.
    fn start_replicas(&mut self, broker: &mut BrokerRole, now: Instant, out: &mut Outbox) {
        broker.replica.set_broker_epoch(broker.broker_epoch);
        self.unfence_if_ready(broker, now, out);
    }

    /// Asks to be unfenced if the logs are recovered and the metadata is recent.
    fn unfence_if_ready(&mut self, broker: &BrokerRole, now: Instant, out: &mut Outbox) {
        if broker.is_recovered() && !broker.replica.is_reporting_log_dirs() {
            self.lifecycle.metadata_applied(broker.image.applied_offset, now, out);
        }
    }

    /// Passes the current log directories to the lifecycle manager, which reports changes to the controller.
    pub fn report_log_dirs(&mut self, broker: &BrokerRole, now: Instant) {
        self.lifecycle.set_log_dirs(broker.replica.log_dir_ids(), now);
    }

    /// Handles the result of a registration or heartbeat.
    pub fn handle_result(
        &mut self,
        call: CompletedCall,
        broker: &mut BrokerRole,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        match self.lifecycle.handle_result(call.id, call.result, now, out) {
            LifecycleEvent::None => {}
            LifecycleEvent::Registered(epoch) => {
                broker.broker_epoch = epoch;
                broker.start_recovery(now, out);
                if broker.is_recovered() {
                    self.start_replicas(broker, now, out);
                }
            }
            LifecycleEvent::ShutDownNow if broker.shutdown_time.is_zero() => {
                return broker.replica.shutdown(disk, out);
            }
            LifecycleEvent::ShutDownNow => self.lifecycle.close_until(now + broker.shutdown_time),
        }
        broker.poll(now, out);
    }

    /// Runs the timers of the broker and then those of its lifecycle, if any is due.
    pub fn handle_timer(
        &mut self,
        broker: &mut BrokerRole,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        if earliest(self.next_deadline(), broker.next_deadline()).is_none_or(|at| at > now) {
            return;
        }
        if broker.finish_recovery(now, out) {
            self.start_replicas(broker, now, out);
        }
        broker.handle_timer(now, disk, out);
        self.unfence_if_ready(broker, now, out);
        if self.lifecycle.next_deadline().is_some_and(|at| at <= now) {
            self.report_log_dirs(broker, now);
        }
        self.lifecycle.handle_timer(broker.image.applied_offset, now, out);
        broker.poll(now, out);
        if self.lifecycle.take_shutdown_due(now) {
            broker.replica.shutdown(disk, out);
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.lifecycle.next_deadline(), self.backlog.due_at)
    }
}

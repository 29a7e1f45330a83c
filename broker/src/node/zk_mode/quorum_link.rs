//! The link of a migrating broker to the KRaft quorum (KIP-866). The broker follows the metadata log only to
//! learn the quorum's leader and its own progress; it applies nothing from it.

use crate::config::NodeConfig;
use crate::ids::{BrokerEpoch, LogId, METADATA_TOPIC, NodeId, Offset};
use crate::io::{Disk, DiskError, SyncToken};
use crate::node::broker_role::BrokerRole;
use crate::node::channels::CompletedCall;
use crate::node::control_plane::Context;
use crate::node::kraft::{LifecycleEvent, LifecycleManager};
use crate::raft::{Raft, RaftError, RaftEvent};
use crate::rpc::{Caller, Outbox};
use crate::time::{Instant, earliest};
use crate::trace::Observation;
use crate::zookeeper_controller::ZkModeEvent;

/// A Raft observer, and the broker's registration and heartbeats.
pub(super) struct QuorumLink {
    raft: Raft,
    /// Exists once the broker has started.
    lifecycle: Option<LifecycleManager>,
    /// The offset of the last committed record that the broker has fetched.
    highest_offset: Offset,
    broker_epoch: BrokerEpoch,
    may_stop: bool,
}

impl QuorumLink {
    /// Starts with an empty metadata log, because the one on the disk may be that of an attempt that was rolled
    /// back (KAFKA-16463).
    pub fn boot(
        config: &NodeConfig,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<QuorumLink, RaftError> {
        let directory = format!("{METADATA_TOPIC}-0");
        if !disk.list(&directory).is_empty() {
            disk.remove_dir(&directory)?;
            out.emit(Observation::LogDeleted { log: LogId::metadata() });
        }
        let raft = Raft::boot(config, seed, now, disk, out)?;
        Ok(QuorumLink { raft, lifecycle: None, highest_offset: -1, broker_epoch: -1, may_stop: false })
    }

    /// Begins to register with the quorum, unless that has begun already.
    pub fn start(&mut self, broker: &BrokerRole, cx: &Context<'_>) {
        self.lifecycle.get_or_insert_with(|| {
            LifecycleManager::new(cx.config, broker.incarnation_id, -1, broker.replica.log_dir_ids(), cx.now)
        });
    }

    /// Returns the active KRaft controller, if it is known.
    pub fn leader(&self) -> Option<NodeId> {
        self.raft.leader()
    }

    /// Returns the epoch of the registration with the quorum, or -1.
    pub fn broker_epoch(&self) -> BrokerEpoch {
        self.broker_epoch
    }

    /// Asks the KRaft controller for a controlled shutdown.
    pub fn shut_down(&mut self, cx: &mut Context<'_>) {
        self.may_stop = !self.lifecycle.as_mut().is_some_and(|lifecycle| lifecycle.shut_down(cx.now, cx.out));
    }

    /// Returns whether the controller has approved the shutdown, or the broker has given up waiting for that.
    pub fn may_stop(&self) -> bool {
        self.may_stop
    }

    /// Ends the heartbeats and flushes the metadata log. Returns whether that is complete.
    pub fn close(&mut self, cx: &mut Context<'_>) -> bool {
        self.lifecycle = None;
        self.raft.shut_down(cx.now, cx.disk, cx.out);
        self.raft.is_shut_down(cx.now)
    }

    /// Handles the result of a call to the quorum.
    pub fn handle_result(&mut self, call: CompletedCall, cx: &mut Context<'_>) {
        if call.caller == Caller::Raft {
            return self.raft.handle_result(call.id, call.from, call.result, cx.now, cx.disk, cx.out);
        }
        let Some(lifecycle) = &mut self.lifecycle else { return };
        match lifecycle.handle_result(call.id, call.result, cx.now, cx.out) {
            LifecycleEvent::None => {}
            LifecycleEvent::Registered(broker_epoch) => {
                self.broker_epoch = broker_epoch;
                cx.out.emit(Observation::ZkMode(ZkModeEvent::RegisteredWithQuorum { broker_epoch }));
                lifecycle.metadata_applied(self.highest_offset, cx.now, cx.out);
            }
            LifecycleEvent::ShutDownNow => {
                self.may_stop = true;
                self.lifecycle = None;
            }
        }
    }

    pub fn handle_synced(
        &mut self,
        token: SyncToken,
        result: &Result<(), DiskError>,
        cx: &mut Context<'_>,
    ) -> bool {
        self.raft.handle_synced(token, result, cx.now, cx.disk, cx.out)
    }

    pub fn handle_timer(&mut self, cx: &mut Context<'_>) {
        if self.raft.next_deadline().is_some_and(|at| at <= cx.now) {
            self.raft.handle_timer(cx.now, cx.disk, cx.out);
        }
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.handle_timer(self.highest_offset, cx.now, cx.out);
            self.may_stop |= lifecycle.take_shutdown_due(cx.now);
        }
    }

    /// Processes Raft's events.
    pub fn poll(&mut self, cx: &mut Context<'_>) {
        for event in self.raft.take_events() {
            match event {
                RaftEvent::Committed(batch) => self.highest_offset = batch.last_offset,
                RaftEvent::SnapshotLoaded(snapshot) => self.highest_offset = snapshot.end_offset - 1,
                _ => {}
            }
        }
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.metadata_applied(self.highest_offset, cx.now, cx.out);
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.raft.next_deadline(), self.lifecycle.as_ref().and_then(LifecycleManager::next_deadline))
    }
}

//! Writes that ZooKeeper has applied and that the controller treats as failed, a defect of Kafka 3.9.
//!
//! The controller sends a write again if it loses its connection before the response. The second attempt
//! fails on the version that the first has written. Source:
//! `findings/zookeeper-write-retry-is-not-recognised.sh`.

use broker::collections::VecMap;
use broker::ids::{NodeId, PartitionEpoch, TopicPartition};
use broker::time::Instant;
use broker::trace::Observation;
use broker::zookeeper_client::ZooKeeperEvent;
use broker::zookeeper_controller::ZkModeEvent;
use plan::HostId;
use plan::trace::TraceEvent;

use super::{ContributingEvent, LogModel, Model, ModelStep};
use crate::effective_min_isr;

/// A state of a partition that is in ZooKeeper, but that its leader has not been told.
#[derive(Debug, Clone)]
pub struct ResentWrite {
    /// The event at which the controller gave up the write.
    pub since: ContributingEvent,
    /// The ISR that the leader keeps and cannot change. `None` for a partition's first state: no broker
    /// leads.
    pub leader_isr: Option<Vec<NodeId>>,
    /// Whether that controller is still in charge, so that brokers have the previous state in their metadata.
    pub is_cache_stale: bool,
    partition_epoch: PartitionEpoch,
}

/// What decides whether a failed write had been sent twice.
#[derive(Debug, Clone, Default)]
pub(super) struct ResentWrites {
    /// When each client last lost its connection to ZooKeeper, or replaced a lost one.
    disconnected_at: VecMap<HostId, Instant>,
    /// The ISR before the last write of each log's state.
    previous_isrs: VecMap<usize, Vec<NodeId>>,
    /// The first states that the current controller has given up, by log. A reassignment still announces their leader,
    /// but the partition stays a `NewPartition`, for which every election fails (`ZkPartitionStateMachine`).
    first_states: VecMap<usize, ResentWrite>,
}

impl Model {
    /// Records the start and the end of each [`ResentWrite`]. It ends with the next write of that state, or
    /// when the leader gets it after all. A new controller sends it, which helps only if there is no leader
    /// yet.
    pub(super) fn track_resent_writes(&mut self, event: &TraceEvent, data: &Observation, step: &ModelStep) {
        let Some(host) = event.host else { return };
        match (data, step.log) {
            (Observation::ZooKeeper(ZooKeeperEvent::Disconnected { .. }), _) => {
                self.zookeeper.resent_writes.disconnected_at.insert(host, event.at);
            }
            (Observation::ZooKeeper(ZooKeeperEvent::Connected { .. }), _) => {
                if let Some(at) = self.zookeeper.resent_writes.disconnected_at.get_mut(&host) {
                    *at = event.at;
                }
            }
            (Observation::ZkMode(ZkModeEvent::WriteAbandoned { partition, partition_epoch }), _) => {
                self.on_write_abandoned(event, host, partition, *partition_epoch);
            }
            (Observation::ControllerActive { active: true, .. }, _)
                if self.cluster.is_zookeeper_broker(host) =>
            {
                self.zookeeper.resent_writes.first_states.clear();
                for log in &mut self.logs {
                    if let Some(write) = &mut log.resent_write {
                        write.is_cache_stale = false;
                    }
                    log.end_resent_write(event.at, |write| write.leader_isr.is_none());
                }
            }
            (Observation::IsrCommitted { partition_epoch, .. }, Some(index)) => {
                self.logs[index]
                    .end_resent_write(event.at, |write| *partition_epoch >= write.partition_epoch);
            }
            _ => {}
        }
        if let Some(change) = &step.partition
            && let Some(before) = &change.before
            && let log = &mut self.logs[change.log]
            && log.partition.as_ref().is_some_and(|state| state.partition_epoch != before.partition_epoch)
        {
            log.end_resent_write(event.at, |_| true);
            match log.partition.as_ref().and_then(|state| state.leader) {
                None => {
                    log.resent_write = self.zookeeper.resent_writes.first_states.get(&change.log).cloned()
                }
                leader if leader != before.leader => {
                    _ = self.zookeeper.resent_writes.first_states.remove(&change.log)
                }
                Some(_) => {}
            }
            self.zookeeper.resent_writes.previous_isrs.insert(change.log, before.isr.clone());
        }
        // The leader may have waited for this broker, which the committed ISR no longer names.
        if let Some(broker) = step.started_serving {
            let awaiting = self.logs.iter_mut().filter(|log| log.kept_isr().contains(&broker));
            for log in awaiting {
                log.changed_at = event.at;
            }
        }
    }

    /// Accepts a failed write as resent only if ZooKeeper has exactly that version, and the controller was
    /// without a connection at most one session before the write was applied.
    fn on_write_abandoned(
        &mut self,
        event: &TraceEvent,
        controller: HostId,
        partition: &TopicPartition,
        partition_epoch: PartitionEpoch,
    ) {
        let Some(index) = self.log_of(partition) else { return };
        let log = &self.logs[index];
        let session = self.config.broker_session_timeout + self.nodes_clock_loss();
        let disconnected_at = self.zookeeper.resent_writes.disconnected_at.get(&controller);
        if log.partition.as_ref().is_none_or(|state| state.partition_epoch != partition_epoch)
            || disconnected_at.is_none_or(|at| *at + session < log.changed_at)
            || log.is_deleted
            || log.resent_write.is_some()
        {
            return;
        }
        let description = format!(
            "{} sent its write of {partition} again after a lost connection, and treats it as failed",
            self.name(controller)
        );
        self.record_evidence(event, Some(index), description.clone());
        let write = ResentWrite {
            since: ContributingEvent::event(event, description),
            leader_isr: self.zookeeper.resent_writes.previous_isrs.get(&index).cloned(),
            is_cache_stale: self.cluster.controller() == Some(controller),
            partition_epoch,
        };
        if write.leader_isr.is_none() {
            self.zookeeper.resent_writes.first_states.insert(index, write.clone());
        }
        self.logs[index].resent_write = Some(write);
    }
}

impl LogModel {
    fn end_resent_write(&mut self, now: Instant, is_over: impl Fn(&ResentWrite) -> bool) {
        if self.resent_write.take_if(|write| is_over(write)).is_some() {
            self.changed_at = now;
        }
    }

    /// Returns the ISR that the leader keeps after a [`ResentWrite`]; otherwise nothing.
    fn kept_isr(&self) -> &[NodeId] {
        self.resent_write.as_ref().and_then(|write| write.leader_isr.as_deref()).unwrap_or_default()
    }

    /// Returns whether no broker has been told the partition's first state.
    pub fn is_unannounced(&self) -> bool {
        self.resent_write.as_ref().is_some_and(|write| write.leader_isr.is_none())
    }

    /// Returns whether a [`ResentWrite`] stops `acks=all` writes: no broker leads, or the ISR that the leader
    /// keeps is too small or has an absent member.
    pub fn is_stopped_by_resent_write(&self, is_absent: impl Fn(&NodeId) -> bool) -> bool {
        let Some(state) = &self.partition else { return false };
        let kept = self.kept_isr();
        self.resent_write.is_some()
            && (kept.len() < effective_min_isr(state).max(1) || kept.iter().any(is_absent))
    }
}

//! `migration-writes-ordered`: a change goes from the metadata log to ZooKeeper, and from there to the brokers.

use std::collections::VecDeque;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset, TopicPartition};
use broker::trace::Observation;
use broker::zookeeper_controller::ZnodeWrite;
use broker::zookeeper_controller::znodes::{NO_LEADER, PartitionState};
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use crate::invariants::zk_mode::Writes;
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum DualWriteViolation {
    #[error(
        "{partition}: ZooKeeper got leader {leader}, epoch {leader_epoch} and ISR {isr:?} after the \
         takeover, expected a state that the quorum has committed since the last one written"
    )]
    UncommittedState { partition: TopicPartition, leader: NodeId, leader_epoch: LeaderEpoch, isr: Vec<i32> },
    #[error("/migration has offset {offset}, but the committed metadata log ends at {end}")]
    AheadOfMetadataLog { offset: Offset, end: Offset },
    #[error("{log}: {host} is in leader epoch {leader_epoch}, but ZooKeeper has {stored}")]
    BrokerAheadOfZooKeeper { log: LogId, host: String, leader_epoch: LeaderEpoch, stored: LeaderEpoch },
}

/// A partition's leader, leader epoch and ISR.
type State = (NodeId, LeaderEpoch, Vec<NodeId>);

/// Checks that after the takeover ZooKeeper gets only partition states that are committed in the metadata log, in
/// that order, so none from a ZooKeeper controller. `/migration` is never ahead of the committed log. A broker in
/// ZooKeeper mode takes no role in a leader epoch that ZooKeeper has not had. Source: KIP-866.
#[derive(Debug, Default)]
pub struct WritesOrdered {
    writes: Writes,
    /// The committed states of each partition, from the last one that ZooKeeper has.
    committed: VecMap<TopicPartition, VecDeque<State>>,
    /// The leader epoch in each state znode.
    stored: VecMap<TopicPartition, LeaderEpoch>,
}

impl WritesOrdered {
    fn on_state_written(
        &mut self,
        partition: &TopicPartition,
        state: &PartitionState,
    ) -> Option<DualWriteViolation> {
        let written = (state.leader, state.leader_epoch, state.isr.clone());
        let states = self.committed.entry(partition.clone()).or_default();
        let Some(position) = states.iter().position(|committed| *committed == written) else {
            let isr: Vec<i32> = state.isr.iter().map(|node| node.0).collect();
            return Some(DualWriteViolation::UncommittedState {
                partition: partition.clone(),
                leader: state.leader,
                leader_epoch: state.leader_epoch,
                isr,
            });
        };
        states.drain(..position);
        None
    }

    /// Returns the result of the comparison, if the write is compared.
    fn on_write(&mut self, write: &ZnodeWrite, model: &Model) -> Option<Option<DualWriteViolation>> {
        match write {
            ZnodeWrite::State { partition, state, .. } => {
                self.stored.insert(partition.clone(), state.leader_epoch);
                if model.cluster().migration().is_claimed() {
                    Some(self.on_state_written(partition, state))
                } else {
                    None
                }
            }
            ZnodeWrite::Migration(Some(progress)) => {
                let offset = progress.kraft_metadata_offset;
                let end = model.metadata_log().map_or(0, |(_, log)| log.committed.end());
                Some((offset >= end).then_some(DualWriteViolation::AheadOfMetadataLog { offset, end }))
            }
            _ => None,
        }
    }

    fn on_commit(&mut self, index: usize, model: &Model) {
        let log = model.log(index);
        let Some(state) = &log.partition else { return };
        let states = self.committed.entry(log.id.partition.clone()).or_default();
        if !model.is_dual_writing() {
            states.clear();
        }
        states.push_back((state.leader.unwrap_or(NO_LEADER), state.leader_epoch, state.isr.clone()));
    }
}

impl Check for WritesOrdered {
    fn interest(&self) -> Interest {
        Interest::METADATA.and(Interest::OTHER_NODE).and(Interest::REPLICA_ROLE)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let Some(change) = &step.partition {
            return self.on_commit(change.log, model);
        }
        let compared = match (&event.data, event.host) {
            (
                EventData::Node(
                    Observation::BecameLeader { log, leader_epoch, .. }
                    | Observation::BecameFollower { log, leader_epoch, .. },
                ),
                Some(host),
            ) if model.is_dual_writing() && model.cluster().is_zookeeper_broker(host) => {
                let stored = self.stored.get(&log.partition).copied().unwrap_or(-1);
                Some((*leader_epoch > stored).then(|| DualWriteViolation::BrokerAheadOfZooKeeper {
                    log: log.clone(),
                    host: model.name(host),
                    leader_epoch: *leader_epoch,
                    stored,
                }))
            }
            _ => self.writes.first_report(event).and_then(|write| self.on_write(write, model)),
        };
        let Some(problem) = compared else { return };
        findings.compared(event, model, step.log, problem);
    }
}

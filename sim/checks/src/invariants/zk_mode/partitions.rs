//! Checks of ISR changes in ZooKeeper mode.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::zookeeper_client::Version;
use broker::zookeeper_controller::ZnodeWrite;
use broker::zookeeper_controller::znodes::PartitionState;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use super::Writes;
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum PartitionViolation {
    #[error("the ISR is empty, expected its last member to stay")]
    EmptyIsr,
    #[error("the partition epoch is {version}, expected {expected}")]
    WrongPartitionEpoch { version: Version, expected: Version },
    #[error("leader {leader} has epoch {epoch}, expected {expected}")]
    WrongLeaderEpoch { leader: NodeId, epoch: LeaderEpoch, expected: LeaderEpoch },
    #[error(
        "the ISR {isr:?} was written in leader epoch {epoch} although the leader did not propose it, \
         expected a new epoch"
    )]
    IsrNotProposed { isr: Vec<i32>, epoch: LeaderEpoch },
    #[error(
        "{log}: the high watermark is {max_high_watermark} after the ISR has shrunk to the leader, expected \
         its log end offset {end}"
    )]
    HighWatermarkNotAdvanced { log: LogId, max_high_watermark: Offset, end: Offset },
}

/// Checks each write of a partition's state znode. Its version rises by 1, and the ISR is not empty. A write
/// by the controller's own decision raises the leader epoch by 1. Any other keeps the leader, and has an ISR
/// that the leader proposed in that epoch. Source: KIP-497, `ZkReplicaStateMachine`.
#[derive(Debug, Default)]
pub struct PartitionWritesLegal {
    writes: Writes,
    states: VecMap<TopicPartition, (Version, PartitionState)>,
    /// The ISRs that have been proposed in each partition's current leader epoch.
    proposed: VecMap<TopicPartition, VecSet<(LeaderEpoch, VecSet<NodeId>)>>,
}

impl PartitionWritesLegal {
    fn problem(
        &self,
        id: &TopicPartition,
        version: Version,
        new: &PartitionState,
        model: &Model,
    ) -> Option<PartitionViolation> {
        let epoch = new.leader_epoch;
        let isr = new.isr.iter().map(|node| node.0).collect::<Vec<_>>();
        if isr.is_empty() {
            return Some(PartitionViolation::EmptyIsr);
        }
        let (old_version, old) = self.states.get(id)?;
        if version <= 0 {
            return None;
        }
        if version != old_version + 1 {
            return Some(PartitionViolation::WrongPartitionEpoch { version, expected: old_version + 1 });
        }
        if epoch == old.leader_epoch + 1 {
            return None;
        }
        if (epoch, new.leader) != (old.leader_epoch, old.leader) {
            return Some(PartitionViolation::WrongLeaderEpoch {
                leader: new.leader,
                epoch,
                expected: old.leader_epoch + 1,
            });
        }
        let proposal = (epoch, new.isr.iter().copied().collect());
        // The proposals for a topic that is marked for deletion do not reach the checks.
        let is_proposed = self.proposed.get(id).is_some_and(|all| all.contains(&proposal))
            || model.is_topic_deleted(&id.topic)
            || model.may_replay_earlier_run();
        if is_proposed {
            return None;
        }

        Some(PartitionViolation::IsrNotProposed { isr, epoch })
    }
}

impl Check for PartitionWritesLegal {
    fn interest(&self) -> Interest {
        Interest::ISR_PROPOSED.and(Interest::OTHER_NODE)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let EventData::Node(Observation::IsrProposed { log, leader_epoch, to, .. }) = &event.data {
            let proposal = (*leader_epoch, to.iter().copied().collect());
            self.proposed.entry(log.partition.clone()).or_default().insert(proposal);
        }
        let Some(ZnodeWrite::State { partition, version, state }) = self.writes.first_report(event) else {
            return;
        };
        let problem =
            self.problem(partition, *version, state, model).map(|problem| Problem::about(partition, problem));
        findings.compared(event, model, model.log_of(partition), problem);
        if let Some(proposed) = self.proposed.get_mut(partition) {
            proposed.retain(|(epoch, _)| *version > 0 && *epoch == state.leader_epoch);
        }
        self.states.insert(partition.clone(), (*version, state.clone()));
    }
}

/// Checks that a leader that has shrunk its ISR to itself commits its log at once, if `min.insync.replicas` is
/// 1. No fetch and no request from the controller follows that would make it do so. Source: KAFKA-13091.
///
/// Only a shrink that is confirmed quickly is checked, because a follower that catches up meanwhile limits the
/// high watermark again.
#[derive(Debug, Default)]
pub struct HighWatermarkFollowsShrink {
    /// When each leader proposed to be alone in its ISR, by log.
    proposed: VecMap<(usize, HostId), Instant>,
    /// The offset that each leader has to commit, and since when.
    expected: VecMap<(usize, HostId), (Offset, Instant)>,
}

impl HighWatermarkFollowsShrink {
    const QUICK: Duration = Duration::from_millis(200);
}

impl Check for HighWatermarkFollowsShrink {
    fn interest(&self) -> Interest {
        Interest::LEADER_ISR.and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let (Some(host), Some(index)) = (event.host, step.log) else { return };
        let log = model.log(index);
        let proposed_at = self.proposed.remove(&(index, host));
        let Some(end) = log.replica(host).map(|leader| leader.chain.end()) else { return };
        // With `flush.messages`, a leader commits only what it has synced.
        let commits_alone = model
            .topic_configs(&log.id.partition.topic)
            .iter()
            .all(|config| config.min_insync_replicas == 1 && config.flush_messages == i64::MAX);
        let are_others_behind =
            log.replicas.iter().all(|(other, replica)| *other == host || replica.chain.end() < end);
        if !commits_alone || !are_others_behind {
            return;
        }
        match &event.data {
            EventData::Node(Observation::IsrProposed { to, .. }) if to.len() == 1 => {
                self.proposed.insert((index, host), event.at);
            }
            EventData::Node(Observation::IsrCommitted { isr, .. })
                if isr.len() == 1 && proposed_at.is_some_and(|at| event.at - at <= Self::QUICK) =>
            {
                self.expected.insert((index, host), (end, event.at));
            }
            _ => {}
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        self.expected.retain(|(index, host), (end, since)| {
            let log = model.log(*index);
            if event.at > *since && !log.is_deleted && model.leader_of(log) == Some(*host) {
                findings.count_comparison(1);
                if log.max_high_watermark < *end {
                    let problem = PartitionViolation::HighWatermarkNotAdvanced {
                        log: log.id.clone(),
                        max_high_watermark: log.max_high_watermark,
                        end: *end,
                    };
                    findings.report(event, model, Some(*index), problem);
                }
            }
            event.at == *since
        });
    }
}

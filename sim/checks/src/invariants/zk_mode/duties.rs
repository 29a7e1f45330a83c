//! `controller-acts`: what the ZooKeeper controller may do to a partition.

use broker::collections::VecSet;
use broker::ids::NodeId;
use broker::time::Instant;
use plan::trace::TraceEvent;
use scenarios::model::FaultType;
use state::{Firing, Model, ModelStep, PartitionStep};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ControllerViolation {
    #[error("the first ISR lacks broker {node}, expected every working replica")]
    FirstIsrIncomplete { node: NodeId },
    #[error("the reassignment has ended, expected it to wait until broker {node} is in sync")]
    ReassignmentEndedEarly { node: NodeId },
    #[error("leader {leader} is replaced, expected no election with auto.leader.rebalance.enable=false")]
    UnrequestedElection { leader: NodeId },
}

/// A first ISR has every working replica, a reassignment ends only after its targets were in sync, and a working leader is
/// replaced only on request. Source: `KafkaController`.
#[derive(Debug, Default)]
pub struct ControllerActs {
    /// The added replicas that have been in sync since their reassignment began, by log.
    moved: VecSet<(usize, NodeId)>,
}

impl ControllerActs {
    /// Returns what is wrong with a partition's new state.
    fn wrong_change(&self, change: &PartitionStep, model: &Model) -> Option<ControllerViolation> {
        let log = model.log(change.log);
        let config = model.config();
        let state = log.partition.as_ref()?;
        if config.has_external_clients {
            return None;
        }
        let mut outside = state.replicas.iter().filter(|node| !state.isr.contains(node));
        let Some(before) = &change.before else {
            let node = outside
                .find(|node| model.fault_free_since() == Some(Instant::ZERO) && model.is_serving(**node))?;
            return Some(ControllerViolation::FirstIsrIncomplete { node: *node });
        };
        if let Some(node) = outside.find(|node| before.adding.contains(node) && !state.adding.contains(node))
            && !self.moved.contains(&(change.log, *node))
        {
            return Some(ControllerViolation::ReassignmentEndedEarly { node: *node });
        }
        let replaced = before
            .leader
            .filter(|old| state.leader.is_some_and(|new| new != *old) && state.isr.contains(old))?;
        let is_election = |firing: &Firing| {
            matches!(firing.kind, FaultType::Elect | FaultType::MoveLeader | FaultType::Reassign)
        };
        let is_requested = model.firings.0.iter().any(is_election)
            || config.nodes().any(|broker| broker.auto_leader_rebalance);
        if is_requested {
            return None;
        }

        Some(ControllerViolation::UnrequestedElection { leader: replaced })
    }

    fn track_reassignment(&mut self, log: usize, model: &Model) {
        let Some(state) = &model.log(log).partition else { return };
        self.moved.retain(|(other, node)| *other != log || state.adding.contains(node));
        for node in state.adding.iter().filter(|node| state.isr.contains(node)) {
            self.moved.insert((log, *node));
        }
    }
}

impl Check for ControllerActs {
    fn interest(&self) -> Interest {
        Interest::METADATA
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(change) = &step.partition else { return };
        let problem = self.wrong_change(change, model);
        let problem = problem.map(|problem| Problem::about(&model.log(change.log).id, problem));
        findings.compared(event, model, step.log, problem);
        self.track_reassignment(change.log, model);
    }
}

//! The strategies for electing a partition's leader (`Election`). Each takes the first suitable replica in
//! assignment order.

use std::collections::BTreeMap;

use super::context::{Context, Leadership};
use crate::config::flag;
use crate::ids::{NodeId, TopicPartition};
use crate::metadata::LeaderRecoveryState;

/// The reason for an election (`PartitionLeaderElectionStrategy`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Strategy {
    /// The leader is offline. The new one comes from the ISR, which loses its offline members.
    Offline,
    /// Like `Offline`, but if no ISR member is online, any online replica becomes the only one.
    Unclean,
    /// A reassignment ends. The leader must be a target replica.
    Reassign,
    /// The first replica is to lead.
    Preferred,
    /// The leader is shutting down. The ISR loses all brokers that are.
    ControlledShutdown,
}

/// Returns the state after an election, or `None` if no replica is suitable.
pub(super) fn elect(
    context: &Context,
    id: &TopicPartition,
    current: &Leadership,
    strategy: Strategy,
) -> Option<Leadership> {
    let replicas = context.assigned(id);
    let isr = &current.state.isr;
    let candidates = if strategy == Strategy::Preferred { replicas.get(..1)? } else { replicas };
    let online = context.online(id, candidates);
    let Some(&leader) = online.iter().find(|replica| isr.contains(replica)) else {
        if strategy != Strategy::Unclean {
            return None;
        }
        let leader = *online.first()?;
        let mut next = current.next_epoch(leader, vec![leader]);
        next.state.leader_recovery_state = LeaderRecoveryState::Recovering.code();
        return Some(next);
    };
    let isr = match strategy {
        Strategy::Offline | Strategy::Unclean => context.online(id, isr),
        Strategy::Reassign | Strategy::Preferred => isr.clone(),
        Strategy::ControlledShutdown => {
            isr.iter().copied().filter(|member| !context.shutting_down.contains(member)).collect()
        }
    };
    Some(current.next_epoch(leader, isr))
}

/// Returns the replicas that are sent the result of an election.
pub(super) fn recipients(context: &Context, id: &TopicPartition, strategy: Strategy) -> Vec<NodeId> {
    let replicas = context.assigned(id);
    match strategy {
        Strategy::Offline | Strategy::Unclean => context.online(id, replicas),
        Strategy::Reassign | Strategy::Preferred => replicas.to_vec(),
        Strategy::ControlledShutdown => {
            replicas.iter().copied().filter(|replica| !context.is_in_offline_dir(id, *replica)).collect()
        }
    }
}

/// Returns the value of `unclean.leader.election.enable` in a set of dynamic configs.
pub(super) fn unclean_override(config: &BTreeMap<String, String>) -> Option<bool> {
    let (name, value) = config.get_key_value("unclean.leader.election.enable")?;
    flag(name, value).ok()
}

//! The replica state machine (`ZkReplicaStateMachine`): starts, stops and deletes replicas, and removes
//! those that go offline from their ISR.

use super::context::Replica;
use super::event::Handled;
use super::term::Term;
use crate::collections::VecMap;
use crate::ids::{NodeId, TopicPartition};
use crate::zookeeper_controller::znodes::NO_LEADER;

/// The state of a replica in the controller's memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplicaState {
    /// It was just assigned, and can only follow.
    New,
    /// It can lead or follow.
    Online,
    /// It was stopped, or its broker or log directory has failed.
    Offline,
    /// Its broker has been asked to delete it.
    DeletionStarted,
    /// Its broker has confirmed the deletion.
    DeletionSuccessful,
    /// It cannot be deleted now.
    DeletionIneligible,
    /// It is not assigned.
    NonExistent,
}

impl ReplicaState {
    fn may_follow(self, previous: ReplicaState) -> bool {
        use ReplicaState::*;
        match self {
            New => previous == NonExistent,
            Online | Offline => matches!(previous, New | Online | Offline | DeletionIneligible),
            DeletionStarted => previous == Offline,
            DeletionSuccessful => previous == DeletionStarted,
            DeletionIneligible => matches!(previous, Offline | DeletionStarted),
            NonExistent => previous == DeletionSuccessful,
        }
    }
}

impl Term {
    /// Sends their states to all online replicas, and removes the others from their ISRs.
    pub(super) async fn start_replica_machine(&mut self) -> Handled {
        let online = self.context.replicas(|id, broker| self.context.is_online(id, broker));
        let offline = self.context.replicas(|id, broker| !self.context.is_online(id, broker));
        for (id, broker) in &online {
            self.set_replica_state(id, *broker, ReplicaState::Online);
        }
        for (id, broker) in &offline {
            self.set_replica_state(id, *broker, ReplicaState::DeletionIneligible);
        }
        self.move_replicas(&online, ReplicaState::Online);
        self.take_offline(&offline).await
    }

    fn set_replica_state(&mut self, id: &TopicPartition, broker: NodeId, state: ReplicaState) {
        self.context.update(id, |partition| {
            partition.replicas.insert(broker, state);
        });
    }

    /// Moves replicas to a state other than `Offline`. Those for which the transition is invalid are skipped.
    pub(super) fn move_replicas(&mut self, replicas: &[Replica], target: ReplicaState) {
        for (id, broker) in replicas {
            let previous = self.context.replica_state(id, *broker);
            let leads =
                self.context.leadership(id).is_some_and(|leadership| leadership.state.leader == *broker);
            if !target.may_follow(previous) || target == ReplicaState::New && leads {
                continue;
            }
            match target {
                ReplicaState::New => self.add_leader_and_isr(&[*broker], id, true),
                ReplicaState::Online if previous != ReplicaState::New => {
                    self.add_leader_and_isr(&[*broker], id, false);
                }
                ReplicaState::DeletionStarted => self.add_stop_replica(id, *broker, true),
                _ => {}
            }
            self.set_replica_state(id, *broker, target);
        }
        self.send_batch();
    }

    /// Moves replicas to `Offline`: stops them and removes them from their ISRs, one broker after the other.
    pub(super) async fn take_offline(&mut self, replicas: &[Replica]) -> Handled {
        let mut by_broker: VecMap<NodeId, Vec<TopicPartition>> = VecMap::new();
        for (id, broker) in replicas {
            if ReplicaState::Offline.may_follow(self.context.replica_state(id, *broker)) {
                by_broker.entry(*broker).or_default().push(id.clone());
            }
        }
        for (broker, ids) in by_broker {
            for id in &ids {
                self.add_stop_replica(id, broker, false);
            }
            let (with_state, mut stopped): (Vec<_>, Vec<_>) =
                ids.into_iter().partition(|id| self.context.leadership(id).is_some());
            if !stopped.is_empty() {
                self.batch.add_metadata_recipients(self.context.broker_ids());
            }
            for id in self.remove_from_isrs(broker, with_state).await? {
                if !self.context.is_being_deleted(&id.topic) {
                    let mut others = self.context.assigned(&id).to_vec();
                    others.retain(|other| *other != broker);
                    self.add_leader_and_isr(&others, &id, false);
                }
                stopped.push(id);
            }
            for id in &stopped {
                self.set_replica_state(id, broker, ReplicaState::Offline);
            }
        }
        self.send_batch();
        Ok(())
    }

    /// Removes a broker from ISRs, unless it is the last member, and from leadership. Each write raises the
    /// leader epoch. Returns the partitions for which that has succeeded or was not needed.
    async fn remove_from_isrs(
        &mut self,
        broker: NodeId,
        mut remaining: Vec<TopicPartition>,
    ) -> Handled<Vec<TopicPartition>> {
        let mut done = Vec::new();
        while !remaining.is_empty() {
            let mut next = Vec::new();
            for (id, current) in self.read_states_to_change(&remaining).await? {
                if !current.state.isr.contains(&broker) {
                    self.context.update(&id, |partition| partition.leadership = Some(current));
                    done.push(id);
                    continue;
                }
                let leader = if current.state.leader == broker { NO_LEADER } else { current.state.leader };
                let mut isr = current.state.isr.clone();
                if isr.len() > 1 {
                    isr.retain(|member| *member != broker);
                }
                next.push((id, current.next_epoch(leader, isr)));
            }
            let written = self.write_states(next).await?;
            done.extend(written.done);
            remaining = written.conflicts;
        }
        Ok(done)
    }
}

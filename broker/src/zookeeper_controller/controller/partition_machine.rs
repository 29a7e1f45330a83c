//! The partition state machine (`ZkPartitionStateMachine`): gives partitions their first state, and elects
//! their leaders.

use std::sync::Arc;

use super::context::Leadership;
use super::event::Handled;
use super::leaders::{self, Strategy, unclean_override};
use super::store::States;
use super::term::Term;
use crate::collections::VecSet;
use crate::ids::TopicPartition;
use crate::metadata::LeaderRecoveryState;
use crate::zookeeper_controller::znodes::{self, EntityConfig, PartitionState};

/// The state of a partition in the controller's memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PartitionPhase {
    /// It has replicas, but no state znode.
    New,
    /// It has a leader.
    Online,
    /// It needs an election.
    Offline,
    /// Its deletion has started.
    NonExistent,
}

impl Term {
    /// Derives the phases from the cache, and elects the leaders that are missing.
    pub(super) async fn start_partition_machine(&mut self) -> Handled {
        let with_state = self.context.select(|_, partition| partition.leadership.is_some());
        self.set_phase(&with_state, PartitionPhase::Online);
        self.mark_leaderless_offline();
        self.bring_online(None).await.map(drop)
    }

    pub(super) fn set_phase(&mut self, ids: &[TopicPartition], phase: PartitionPhase) {
        for id in ids {
            self.context.update(id, |partition| partition.phase = phase);
        }
    }

    /// Marks the partitions whose leader is not online as offline.
    pub(super) fn mark_leaderless_offline(&mut self) {
        let context = &self.context;
        let leaderless = context.select(|id, partition| {
            let is_offline = partition.leader().is_some_and(|leader| !context.is_online(id, leader));
            is_offline && !context.is_being_deleted(&id.topic)
        });
        self.set_phase(&leaderless, PartitionPhase::Offline);
    }

    /// Tries to give a leader to the new and offline partitions of one topic, or of all
    /// (`triggerOnlinePartitionStateChange`). Returns the offline partitions that now have one.
    pub(super) async fn bring_online(&mut self, topic: Option<&str>) -> Handled<Vec<TopicPartition>> {
        let ids = self.context.select(|id, partition| {
            matches!(partition.phase, PartitionPhase::New | PartitionPhase::Offline)
                && topic.is_none_or(|topic| *id.topic == *topic)
                && !self.context.is_being_deleted(&id.topic)
        });
        self.elect(&ids, Strategy::Offline).await
    }

    /// Moves partitions to `Online`: new ones get their first state, the others an election. Returns the
    /// partitions whose election has succeeded.
    pub(super) async fn elect(
        &mut self,
        ids: &[TopicPartition],
        strategy: Strategy,
    ) -> Handled<Vec<TopicPartition>> {
        let in_phase = |phases: &[PartitionPhase]| -> Vec<TopicPartition> {
            let matches = |id: &&_| {
                self.context.partitions.get(*id).is_some_and(|partition| phases.contains(&partition.phase))
            };
            ids.iter().filter(matches).cloned().collect()
        };
        let new = in_phase(&[PartitionPhase::New]);
        let mut remaining = in_phase(&[PartitionPhase::Online, PartitionPhase::Offline]);
        self.initialize(&new).await?;
        let mut elected = Vec::new();
        while !remaining.is_empty() {
            let current = self.read_states_to_change(&remaining).await?;
            let next = self.choose_leaders(current, strategy).await?;
            let written = self.write_states(next).await?;
            elected.extend(written.done);
            remaining = written.conflicts;
        }
        for id in &elected {
            self.add_leader_and_isr(&leaders::recipients(&self.context, id, strategy), id, false);
        }
        self.set_phase(&elected, PartitionPhase::Online);
        self.send_batch();
        Ok(elected)
    }

    /// Creates the first states: the online replicas form the ISR, and the first of them leads.
    async fn initialize(&mut self, ids: &[TopicPartition]) -> Handled {
        let states = ids.iter().filter_map(|id| {
            let isr = self.context.online(id, self.context.assigned(id));
            let leader = *isr.first()?;
            let controller_epoch = self.fence.epoch;
            let state =
                PartitionState { leader, leader_epoch: 0, isr, controller_epoch, leader_recovery_state: 0 };
            Some((id.clone(), Leadership { state, partition_epoch: 0 }))
        });
        let states = states.collect();
        let created = self.create_states(states).await?;
        for id in &created {
            self.add_leader_and_isr(&self.context.online(id, self.context.assigned(id)), id, true);
        }
        self.set_phase(&created, PartitionPhase::Online);
        Ok(())
    }

    /// Returns the next states of the partitions that can have a leader. An offline partition without an
    /// online ISR member has an unclean election if its topic's config allows that.
    async fn choose_leaders(&self, current: States, strategy: Strategy) -> Handled<States> {
        let mut next = Vec::new();
        let mut failed = Vec::new();
        for (id, leadership) in current {
            match leaders::elect(&self.context, &id, &leadership, strategy) {
                Some(elected) => next.push((id, elected)),
                None if strategy == Strategy::Offline => failed.push((id, leadership)),
                None => {}
            }
        }
        let topics = failed.iter().map(|(id, _)| id.topic.clone()).collect();
        let unclean = self.allowing_unclean_elections(topics).await?;
        for (id, leadership) in failed.into_iter().filter(|(id, _)| unclean.contains(&id.topic)) {
            let elected = leaders::elect(&self.context, &id, &leadership, Strategy::Unclean);
            next.extend(elected.map(|elected| (id, elected)));
        }
        let recovering = LeaderRecoveryState::Recovering.code();
        let unclean = next.iter().filter(|(_, elected)| elected.state.leader_recovery_state == recovering);
        self.host.unclean_elections.with(|count| *count += unclean.count());
        Ok(next)
    }

    /// Returns those of `topics` that have `unclean.leader.election.enable`, in ZooKeeper or by default.
    async fn allowing_unclean_elections(&self, topics: VecSet<Arc<str>>) -> Handled<VecSet<Arc<str>>> {
        let paths = topics.iter().map(|topic| znodes::topic_config(topic)).collect();
        let configs = self.read::<EntityConfig>(paths, false).await?;
        let default = self.host.is_unclean_by_default.with(|default| *default);
        let allowing = topics.into_iter().zip(configs).filter_map(|(topic, config)| {
            let is_allowed =
                config.and_then(|(stored, _)| unclean_override(&stored.config)).unwrap_or(default);
            is_allowed.then_some(topic)
        });
        Ok(allowing.collect())
    }
}

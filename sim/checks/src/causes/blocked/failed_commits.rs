//! Why the offset commit of a member that then exits could fail.
//!
//! A commit fails if its member is not in the group's current generation. So something must have ended the member's
//! last generation: the coordinator has asked it to rejoin, partitions were left to assign, or it was removed.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::time::Instant;
use broker::trace::Observation;
use broker::wire::{ClientError, ErrorCode};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, WorldEvent};
use state::{GroupSpec, Model};

use super::exit_cause::CommitFailure;
use super::refused_members::{has_twin, is_commit};
use crate::causes::Observed;

/// The generations of the members that exit when a commit fails.
#[derive(Debug, Default)]
pub struct Generations {
    /// When each generation of a classic group was committed, and how many partitions it assigns.
    committed: VecMap<(Arc<str>, i32), (Instant, usize)>,
    /// When each member last got an assignment, and of which generation.
    assigned: VecMap<HostId, (Instant, i32)>,
    /// When each member last got an error that is not about a commit, or a session of its group expired.
    interrupted: VecMap<HostId, Instant>,
}

impl Generations {
    /// Processes an event of a host.
    pub fn observe(&mut self, host: HostId, Observed { event, model, .. }: Observed<'_>) {
        let exiting = |group: &str| {
            model.config().groups.get(group).into_iter().flat_map(|spec| &spec.exit_on_failed_commit)
        };
        match &event.data {
            EventData::Node(Observation::GroupAssigned { group, generation, assignment })
                if exiting(group).next().is_some() =>
            {
                let count = assignment.iter().map(|(_, partitions)| partitions.len()).sum();
                self.committed.entry((group.clone(), *generation)).or_insert((event.at, count));
            }
            EventData::Node(Observation::SessionExpired { group }) => {
                self.interrupted.extend(exiting(group).map(|member| (*member, event.at)));
            }
            EventData::World(WorldEvent::ErrorReceived(response)) if !is_commit(response.api) => {
                self.interrupted.insert(host, event.at);
            }
            EventData::World(WorldEvent::ErrorInjected { .. }) => _ = self.interrupted.insert(host, event.at),
            EventData::Client(HistoryEvent::GroupAssigned { generation, .. }) => {
                self.assigned.insert(host, (event.at, *generation));
            }
            _ => {}
        }
    }

    /// Returns why a commit of this member can fail with this error now, if the member exits at such a
    /// failure. `received_since` is the earliest arrival of the response.
    pub fn explain(
        &self,
        host: HostId,
        error: ClientError,
        received_since: Instant,
        model: &Model,
    ) -> Option<CommitFailure> {
        use ClientError::{Code, CommitFailed, Rebalancing};
        use ErrorCode::*;
        let (name, group) =
            model.config().groups.iter().find(|(_, group)| group.exit_on_failed_commit.contains(&host))?;
        let has_lost_state = model.offsets_log(name).is_some_and(|log| !model.log(log).forks.is_empty());
        match error {
            Code(code) if model.client(host).was_injected(code, received_since) => {
                Some(CommitFailure::Injected)
            }
            Code(UnknownTopicOrPartition) if has_deleted_topic(group, model) => {
                Some(CommitFailure::TopicDeleted)
            }
            // The group's generation has ended with the loss of its records.
            Code(GroupIdNotFound) if has_lost_state && self.has_ended(host, name, group, model) => {
                Some(CommitFailure::Rebalance)
            }
            Code(RebalanceInProgress | IllegalGeneration | UnknownMemberId | FencedInstanceId)
            | CommitFailed
            | Rebalancing
                if self.has_ended(host, name, group, model) =>
            {
                Some(CommitFailure::Rebalance)
            }
            _ => None,
        }
    }

    /// Returns whether the last generation of a member can have ended.
    fn has_ended(&self, host: HostId, name: &str, group: &GroupSpec, model: &Model) -> bool {
        let Some(&(assigned_at, generation)) = self.assigned.get(&host) else { return false };
        let committed = self.committed.get(&(name.into(), generation));
        let since = committed.map_or(assigned_at, |(at, _)| *at);
        // The first round of a cooperative rebalance leaves partitions out too (KIP-429).
        let partitions = model.logs().filter(|(_, log)| group.subscribes_to(&log.id.partition.topic)).count();
        committed.is_some_and(|(_, count)| *count != partitions || has_deleted_topic(group, model))
            || self.interrupted.get(&host).is_some_and(|at| *at >= since)
            || model.offsets_log(name).is_some_and(|log| model.log(log).changed_at >= since)
            || has_twin(host, group, model)
            || has_timed_out(host, group, since, model)
    }
}

fn has_deleted_topic(group: &GroupSpec, model: &Model) -> bool {
    model.all_logs().any(|(_, log)| log.is_deleted && group.subscribes_to(&log.id.partition.topic))
}

/// Returns whether a member can have given up its membership since an instant: its last poll has exceeded
/// `max.poll.interval.ms`, or a fault has lasted for that time or for a session.
fn has_timed_out(host: HostId, group: &GroupSpec, since: Instant, model: &Model) -> bool {
    let own = group.processing.slow_polls.iter().find(|slow| slow.host == host);
    let (interval, gain) =
        (own.map_or(group.rebalance_timeout, |slow| slow.limit), model.clock_gain_of(host));
    let disturbed = model.disturbed_for(model.now() - since, &[host]).unwrap_or_default() + gain;
    model.client(host).processing_time + disturbed >= interval
        || model.exceeds_poll_interval(host, group)
        || disturbed >= group.min_session_duration
}

//! The changes that an operator has made to the committed offsets of groups (KIP-122, KIP-229).

use std::ops::Range;
use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};
use broker::trace::Observation;
use plan::history::{AdminRequest, ExternalEvent, HistoryEvent};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use scenarios::model::{Operation, ResetTo};

use super::{ContributingEvent, GroupPartition, Model};

/// An operator's request to reset the offsets of a group, or to delete it.
#[derive(Debug, Clone)]
pub struct GroupRequest {
    /// `group.id`.
    pub group: Arc<str>,
    /// Where the offsets move; `None` for a deletion.
    pub to: Option<ResetTo>,
    /// The firing of the fault, or the request of an external client.
    pub responsible: ContributingEvent,
    /// The offsets that the operator has asked the coordinator to commit.
    offsets: Vec<(TopicPartition, Offset)>,
}

impl GroupRequest {
    /// Returns what the request of an external client asks of each group.
    fn of_external(client: &str, request: &AdminRequest, event: &TraceEvent) -> Vec<GroupRequest> {
        let of_group = |group: &Arc<str>, action: &str| GroupRequest {
            group: group.clone(),
            to: None,
            responsible: ContributingEvent::event(
                event,
                format!("{client} requests to {action} group {group}"),
            ),
            offsets: Vec::new(),
        };
        match request {
            AdminRequest::DeleteGroups(groups) => {
                groups.iter().map(|group| of_group(group, "delete")).collect()
            }
            AdminRequest::ResetOffsets { group, offsets } => {
                let of_offset = |entry: &(TopicPartition, Offset)| GroupRequest {
                    to: Some(ResetTo::Offset(entry.1)),
                    offsets: vec![entry.clone()],
                    ..of_group(group, "reset the offsets of")
                };
                offsets.iter().map(of_offset).collect()
            }
            AdminRequest::ElectUnclean(_) | AdminRequest::DeleteTopics(_) => Vec::new(),
        }
    }
}

/// A change of one committed offset that a coordinator accepted from the operator.
#[derive(Debug, Clone)]
pub struct OffsetMove {
    /// The operator's request.
    pub request: Arc<GroupRequest>,
    /// The index of the partition's log.
    pub log: usize,
    /// The event at which the coordinator accepted the change.
    pub event: u64,
    /// The new offset; `None` if it was deleted.
    pub offset: Option<Offset>,
    /// The offsets that the group passes without reading them.
    pub skipped: Range<Offset>,
    /// The offsets that the group had committed and can receive again.
    pub repeated: Range<Offset>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct OffsetResets {
    requests: Vec<Arc<GroupRequest>>,
    moves: Vec<OffsetMove>,
}

impl Model {
    /// Returns the operator's changes of committed offsets, oldest first.
    pub fn offset_moves(&self) -> &[OffsetMove] {
        &self.offset_resets.moves
    }

    /// Returns the operator's changes of one group's offset in one partition, oldest first.
    pub fn offset_moves_of<'a>(
        &'a self,
        group: &'a str,
        partition: &TopicPartition,
    ) -> impl DoubleEndedIterator<Item = &'a OffsetMove> + use<'a> {
        let log = self.log_of(partition);
        self.offset_moves()
            .iter()
            .filter(move |moved| *moved.request.group == *group && Some(moved.log) == log)
    }

    /// Returns the operator's last request to delete this group.
    pub fn group_deletion(&self, group: &str) -> Option<&Arc<GroupRequest>> {
        self.offset_resets
            .requests
            .iter()
            .rev()
            .find(|request| *request.group == *group && request.to.is_none())
    }

    /// Processes one event, before its commit is recorded.
    pub(super) fn track_offset_resets(&mut self, event: &TraceEvent) {
        let resets = &mut self.offset_resets;
        match &event.data {
            EventData::World(WorldEvent::FaultFired { id, n, what, .. }) => {
                let Some(operation) = self.config.plan.operation(id) else { return };
                let Some(group) = operation.group() else { return };
                let to = if let Operation::ResetOffsets { to, .. } = operation { Some(*to) } else { None };
                let group = group.into();
                let responsible = ContributingEvent::fault(event, id, *n, what);
                resets.requests.push(Arc::new(GroupRequest { group, to, responsible, offsets: Vec::new() }));
            }
            EventData::Client(HistoryEvent::External(ExternalEvent::AdminRequested { client, request })) => {
                // The model of external clients covers the groups that the scenario lacks.
                let mut requests = GroupRequest::of_external(client, request, event);
                requests.retain(|request| self.config.groups.contains_key(&*request.group));
                resets.requests.extend(requests.into_iter().map(Arc::new));
            }
            EventData::Client(HistoryEvent::ResetRequested { fault, n, offsets, .. }) => {
                let firing = Some(format!("{fault}#{n}"));
                for request in
                    resets.requests.iter_mut().filter(|request| request.responsible.fault == firing)
                {
                    Arc::make_mut(request).offsets.clone_from(offsets);
                }
            }
            EventData::Node(Observation::OffsetCommitAccepted {
                group, partition, offset, member, ..
            }) if member.is_empty() => {
                let wanted = (partition.clone(), *offset);
                let mut requests = resets.requests.iter().rev();
                let Some(request) = requests
                    .find(|request| request.group == *group && request.offsets.contains(&wanted))
                    .cloned()
                else {
                    return;
                };
                let moved =
                    self.offset_move(request, &(group.clone(), partition.clone()), Some(*offset), event);
                self.offset_resets.moves.extend(moved);
            }
            EventData::Node(Observation::GroupDeleted { group }) => {
                let Some(request) = self.group_deletion(group) else { return };
                let keys = self.commits_of(group).map(|(key, _)| key);
                let moves: Vec<OffsetMove> =
                    keys.filter_map(|key| self.offset_move(request.clone(), key, None, event)).collect();
                self.offset_resets.moves.extend(moves);
            }
            _ => {}
        }
    }

    /// Describes a change to `offset`. The previous offset is that of the last acknowledged commit or of a
    /// later one.
    fn offset_move(
        &self,
        request: Arc<GroupRequest>,
        key: &GroupPartition,
        offset: Option<Offset>,
        event: &TraceEvent,
    ) -> Option<OffsetMove> {
        let log = self.log_of(&key.1)?;
        let commits = self.commits(key);
        let acked = commits.iter().rposition(|commit| commit.acked_at.is_some());
        let previous = || commits[acked.unwrap_or(0)..].iter().map(|commit| commit.offset);
        let deleted = self.last_deletion(&key.1.topic).map(|(event, _)| event);
        let removed = self
            .offset_moves_of(&key.0, &key.1)
            .rfind(|moved| moved.offset.is_none())
            .map(|moved| moved.event);
        let is_stored = acked.is_some_and(|index| Some(commits[index].event) > deleted.max(removed));
        let lowest = if is_stored { previous().min().unwrap_or(0) } else { 0 };
        let highest = previous().max().unwrap_or(0);
        // A reset goes further than requested only to reach the log start offset, which has its own cause.
        let furthest = match request.to {
            None | Some(ResetTo::Earliest) => 0,
            Some(ResetTo::Offset(offset)) => offset,
            Some(ResetTo::ShiftBy(count)) => highest.saturating_add(count),
            Some(ResetTo::Latest | ResetTo::ByDuration(_)) => Offset::MAX,
        };
        let new = offset.unwrap_or(0);
        let skipped = lowest..new.min(furthest);
        let repeated = new..highest;
        Some(OffsetMove { request, log, event: event.event, offset, skipped, repeated })
    }
}

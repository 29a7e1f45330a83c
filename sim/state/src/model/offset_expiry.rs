//! Tracks when a group's offsets may expire: after it has had no members for the offsets retention time
//! (OFF-4).

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::group::OFFSETS_TOPIC;
use broker::ids::TopicPartition;
use broker::time::Instant;
use broker::trace::Observation;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent, WorldEvent};

use super::{GroupPartition, Model};

/// The presence of each group's members. A running client is not necessarily in its group, because its
/// requests may not arrive.
#[derive(Debug, Default)]
pub struct OffsetExpiryTracker(VecMap<Arc<str>, GroupPresence>);

#[derive(Debug, Default)]
struct GroupPresence {
    running: VecSet<HostId>,
    /// The time since which no member has been running.
    all_stopped_since: Option<Instant>,
    /// The members that the coordinator knows, under server-side assignment (KIP-848).
    members: VecSet<Arc<str>>,
    /// The time from which offset retention is measured, while the coordinator has no members.
    empty_since: Option<Instant>,
    /// The time of the last commit for each partition.
    committed_at: VecMap<TopicPartition, Instant>,
}

impl OffsetExpiryTracker {
    /// Processes one event. Returns a group that has a member again, or that finds no offset, after its offsets may have
    /// expired.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) -> Option<Arc<str>> {
        let host = event.host?;
        let (group, since) = match &event.data {
            EventData::World(data) => {
                let group: Arc<str> = model.config().group_of(host)?.into();
                (group.clone(), self.0.entry(group).or_default().on_host_event(host, data, event.at)?)
            }
            EventData::Node(
                data @ (Observation::GroupEmpty { group }
                | Observation::GroupAssigned { group, .. }
                | Observation::GroupMembers { group, .. }
                | Observation::OffsetCommitAccepted { group, .. }),
            ) if model.is_coordinator(host, group) => (
                group.clone(),
                self.0.entry(group.clone()).or_default().on_coordinator_event(data, event.at)?,
            ),
            // A member can fetch offsets before it learns that it was removed.
            EventData::Client(HistoryEvent::OffsetsFetched { group, offsets, .. })
                if offsets.iter().any(|(_, offset)| offset.is_none()) =>
            {
                (group.clone(), self.0.get(group)?.empty_since?)
            }
            _ => return None,
        };
        if !exceeds_retention(&group, since, model) {
            return None;
        }
        Some(group)
    }

    /// Returns whether this offset was committed too recently to have expired, regardless of membership.
    pub fn is_within_retention(&self, (group, partition): &GroupPartition, model: &Model) -> bool {
        let committed_at = self.0.get(group).and_then(|offsets| offsets.committed_at.get(partition));
        committed_at.is_some_and(|at| !exceeds_retention(group, *at, model))
    }
}

/// Returns whether the retention time can have passed since an instant by the clocks of the group's coordinators.
fn exceeds_retention(group: &str, since: Instant, model: &Model) -> bool {
    model.now() - since + model.coordinator_clock_error(OFFSETS_TOPIC, group, since)
        >= model.config().broker().offsets_retention
}

impl GroupPresence {
    /// Records that a member's host started or stopped. If it is the first to run again, returns the time
    /// since which none had.
    fn on_host_event(&mut self, host: HostId, data: &WorldEvent, now: Instant) -> Option<Instant> {
        match data {
            WorldEvent::Started { .. } | WorldEvent::Resumed => {
                self.running.insert(host);
                return self.all_stopped_since.take();
            }
            WorldEvent::Stopped { .. } | WorldEvent::Paused => {
                self.running.remove(&host);
                if self.running.is_empty() {
                    self.all_stopped_since = Some(now);
                }
            }
            _ => {}
        }
        None
    }

    /// Records the offset commits and membership changes that the group coordinator reports. If the group has
    /// a member again, returns the time from which offset retention was measured.
    fn on_coordinator_event(&mut self, data: &Observation, now: Instant) -> Option<Instant> {
        match data {
            Observation::OffsetCommitAccepted { partition, .. } => {
                self.committed_at.insert(partition.clone(), now);
            }
            Observation::GroupEmpty { .. } => _ = self.empty_since.get_or_insert(now),
            Observation::GroupMembers { is_all, members, .. } => {
                if *is_all {
                    self.members.clear();
                }
                for member in members {
                    match member.epoch {
                        Some(_) => self.members.insert(member.member.clone()),
                        None => self.members.remove(&member.member),
                    };
                }
                if !self.members.is_empty() {
                    return self.empty_since.take();
                }
                // Such a group does not persist when its last member left, so retention is measured from each
                // commit.
                self.empty_since = Some(self.committed_at.values().min().copied().unwrap_or(now));
            }
            _ => return self.empty_since.take(),
        }
        None
    }
}

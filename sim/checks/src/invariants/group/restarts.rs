//! Detects when a group restarts from scratch, so that its epochs and generations repeat.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::Model;

/// A detector of groups that restart from epoch 0.
///
/// An empty group can be replaced by one of another protocol, which counts from 0. The coordinator reports
/// that once it is committed. A coordinator that is replaced first never does, and its successor loads the
/// new group from the log. The appended tombstones, or a member that no coordinator has reported before,
/// distinguish this case from a rollback to old state, which is not allowed.
///
/// A coordinator does not report the classic groups that it loads, so the first sign of a new one is its
/// generation. It differs from a downgraded group in that it has none of the earlier members.
#[derive(Debug, Default)]
pub struct GroupRestarts(VecMap<Arc<str>, ReportedGroup>);

/// What coordinators have reported about a group.
#[derive(Debug, Default)]
struct ReportedGroup {
    last_coordinator: Option<HostId>,
    last_epoch: i32,
    /// Whether the last report was of a consumer or streams group, and not of a classic one.
    has_epochs: bool,
    members: BTreeSet<Arc<str>>,
    /// Whether a coordinator has appended its tombstones, and none has reported the whole group since.
    may_be_deleted: bool,
}

impl GroupRestarts {
    /// Processes one event. Returns the group that has restarted, if any.
    pub fn observe<'a>(&mut self, event: &'a TraceEvent, model: &Model) -> Option<&'a Arc<str>> {
        let (group, epoch, is_all, members): (_, _, _, Vec<&Arc<str>>) = match &event.data {
            EventData::Node(Observation::GroupMembers { group, group_epoch, is_all, members }) => {
                (group, *group_epoch, *is_all, members.iter().map(|joined| &joined.member).collect())
            }
            EventData::Node(Observation::GroupAssigned { group, generation, assignment }) => {
                (group, *generation, false, assignment.iter().map(|(member, _)| member).collect())
            }
            EventData::Node(Observation::GroupTombstonesAppended { group }) => {
                self.0.entry(group.clone()).or_default().may_be_deleted = true;
                return None;
            }
            _ => return None,
        };
        let host = event.host?;
        let reported = self.0.entry(group.clone()).or_default();
        if !model.is_coordinator(host, group) {
            // This broker may become the next coordinator itself.
            reported.last_coordinator.take_if(|last| *last == host);
            // What it reports is committed, and its successor will load that.
            return (epoch == 0).then_some(group);
        }
        let is_classic = matches!(event.data, EventData::Node(Observation::GroupAssigned { .. }));
        let is_replaced = is_classic
            && reported.has_epochs
            && !members.iter().any(|member| reported.members.contains(*member));
        let members_before = reported.members.len();
        reported.members.extend(members.into_iter().cloned());
        let may_be_deleted = is_all && std::mem::take(&mut reported.may_be_deleted);
        let has_new_member = reported.members.len() > members_before;
        let is_loaded =
            may_be_deleted || (is_all && reported.last_coordinator != Some(host) && has_new_member);
        let is_reset = epoch == 0 || ((is_loaded || is_replaced) && epoch <= reported.last_epoch);
        reported.last_coordinator = Some(host);
        reported.last_epoch = epoch;
        reported.has_epochs = !is_classic;
        if is_reset { Some(group) } else { None }
    }
}

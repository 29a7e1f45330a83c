//! Members that a coordinator may refuse with an error that is fatal for them.

use broker::time::{Duration, Instant};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, StopKind, WorldEvent};
use state::Model;

use crate::causes::Observed;

/// The error for a static member whose `group.instance.id` is still in use (KIP-848).
pub const UNRELEASED_INSTANCE_ID: &str = "UNRELEASED_INSTANCE_ID";

/// The time that a request and the removal of a member may take without faults. Source: ours.
const MARGIN: Duration = Duration::from_secs(2);

/// The session that an earlier process of a static member may have left at the coordinator.
#[derive(Debug, Default)]
pub struct OldSession {
    has_joined: bool,
    /// When the last process that may have joined stopped, and whether it tried to leave the group.
    stopped: Option<(Instant, bool)>,
}

impl OldSession {
    /// Processes an event of the member.
    pub fn observe(&mut self, host: HostId, Observed { event, model, .. }: Observed<'_>) {
        match &event.data {
            EventData::Client(HistoryEvent::GroupAssigned { .. }) => self.has_joined = true,
            EventData::World(WorldEvent::Stopped { kind: StopKind::Halt { reason } })
                if reason.error() == Some(UNRELEASED_INSTANCE_ID) && !self.has_joined => {}
            EventData::World(WorldEvent::Stopped { kind }) => {
                let has_left = std::mem::take(&mut self.has_joined) && kind.is_controlled_shutdown();
                self.stopped = model.config().group_of(host).map(|_| (event.at, has_left));
            }
            _ => {}
        }
    }

    /// Returns whether the session can still exist. A fault can keep a leave request from arriving, and a new
    /// coordinator starts every session timeout again. The session may be the member's
    /// own: a repeated join is refused too (`findings/static-join-is-not-idempotent.sh`).
    pub fn may_be_open(&self, host: HostId, model: &Model) -> bool {
        let config = model.config();
        let Some(name) = config.group_of(host) else { return false };
        let group = &config.groups[name];
        if self.stopped.is_none() && group.feature.is_none() {
            return false;
        }
        let session = group.session_timeout.1 + model.clock_loss() + MARGIN;
        let is_recent = |at: Instant| model.now() - at <= session;
        let has_moved = model
            .offsets_log(name)
            .map(|log| model.log(log))
            .is_some_and(|log| log.leaders.len() > 1 && is_recent(log.changed_at));
        // A member that has lost its coordinator does not leave, and may notice the loss a session later.
        let was_disturbed = !model.is_fault_free_for(session * 2, &[host]);
        let is_abandoned = self.stopped.is_some_and(|(at, has_left)| is_recent(at) && !has_left);
        // The coordinator cannot remove a member without writing to its partition.
        let is_kept = self.stopped.is_some()
            && model.offsets_log(name).is_some_and(|log| !model.is_writable(model.log(log)));
        group.is_static && (is_abandoned || is_kept || has_moved || was_disturbed)
    }
}

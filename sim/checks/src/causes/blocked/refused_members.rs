//! Members that a coordinator may refuse with an error that is fatal for them.
//!
//! Each such response is compared with what its coordinator held or did while the request was in flight.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::group::OFFSETS_TOPIC;
use broker::io::ExitReason;
use broker::time::{Duration, Instant};
use broker::trace::{MemberSnapshot, Observation};
use broker::wire::{ApiKey, ErrorCode};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{CoordinatorError, EventData, StopKind, WorldEvent};
use state::{ContributingEvent, GroupSpec, Model};

use crate::anomaly::Subject;
use crate::causes::blocked::BlockReason;
use crate::causes::{Cause, Observed, Taint};

/// The time that a request and the removal of a member may take without faults. Source: ours.
const MARGIN: Duration = Duration::from_secs(2);

/// The member epoch of a static member that has left, and whose `group.instance.id` is free (KIP-848).
const RELEASED: i32 = -2;

/// The `group.instance.id` that each member holds, by member id.
type Members = VecMap<Arc<str>, Option<Arc<str>>>;

/// What has kept a coordinator from accepting a request.
#[derive(Debug, Clone)]
pub enum RefusalReason {
    /// The group is full, or another member has the `group.instance.id`.
    Members,
    /// A classic group could not be upgraded.
    FailedUpgrade,
    /// `__consumer_offsets` has rejected a batch of this many bytes at this event. Seen with Kafka 4.4.0 for SyncGroup,
    /// ConsumerGroupHeartbeat and OffsetCommit (`handleOperationException`).
    OversizedBatch(usize, ContributingEvent),
}

/// The responses with which coordinators have refused members.
#[derive(Debug, Default)]
pub struct Refusals {
    /// The committed members of each consumer or streams group.
    members: VecMap<Arc<str>, Members>,
    /// By broker and group, the last failure that is answered with `UNKNOWN_SERVER_ERROR`.
    failures: VecMap<(HostId, Arc<str>), (Instant, RefusalReason)>,
    /// The last justified refusal of each process, until it has succeeded with such a request.
    refused: VecMap<HostId, (CoordinatorError, RefusalReason)>,
}

impl Refusals {
    /// Processes an event.
    pub fn observe(&mut self, Observed { event, model, .. }: Observed<'_>) {
        let (Some(host), config) = (event.host, model.config()) else { return };
        match &event.data {
            EventData::Node(Observation::GroupBatchTooLarge { group, bytes }) => {
                let text = format!("{OFFSETS_TOPIC} rejects a batch of {bytes} bytes for group {group}");
                let refusal = RefusalReason::OversizedBatch(*bytes, ContributingEvent::event(event, text));
                self.failures.insert((host, group.clone()), (event.at, refusal));
            }
            EventData::Node(Observation::GroupUpgradeFailed { group }) => {
                self.failures.insert((host, group.clone()), (event.at, RefusalReason::FailedUpgrade));
            }
            EventData::Node(Observation::GroupAssigned { group, .. }) => _ = self.members.remove(group),
            EventData::Node(Observation::GroupMembers { group, is_all, members, .. })
                if model.is_coordinator(host, group) =>
            {
                let known = self.members.entry(group.clone()).or_default();
                if *is_all {
                    known.clear();
                }
                for MemberSnapshot { member, instance, epoch, .. } in members {
                    match *epoch {
                        None => known.remove(member),
                        Some(RELEASED) => known.insert(member.clone(), None),
                        Some(_) => known.insert(member.clone(), instance.clone()),
                    };
                }
            }
            EventData::World(WorldEvent::ErrorReceived(response)) => {
                self.refused
                    .retain(|process, (earlier, _)| *process != host || earlier.error != response.error);
                if let Some(refusal) =
                    config.group_of(host).and_then(|group| self.refusal(group, response, model))
                {
                    self.refused.insert(host, (response.clone(), refusal));
                }
            }
            EventData::Client(
                data @ (HistoryEvent::GroupAssigned { group, .. }
                | HistoryEvent::OffsetsCommitted { group, .. }),
            ) => {
                let has_committed = matches!(data, HistoryEvent::OffsetsCommitted { .. });
                self.refused.retain(|process, (response, _)| {
                    let is_replaced =
                        config.group_of(*process) == Some(&**group) && !model.is_running(*process);
                    is_commit(response.api) != has_committed || *process != host && !is_replaced
                });
            }
            _ => {}
        }
    }

    /// Returns what justifies an error in the response to a member of this group.
    fn refusal(&self, group: &str, response: &CoordinatorError, model: &Model) -> Option<RefusalReason> {
        let log = model.log(model.offsets_log(group)?);
        // A coordinator decides by what it has written, which is reported only once it is committed.
        let is_unchanged = model.is_coordinator(response.broker, group)
            && log.progress.uncommitted_since().is_none()
            && log.progress.committed_at.max(log.changed_at) < response.requested_at;
        let members = if is_unchanged { self.members.get(group) } else { None };
        let is_justified = match response.error.code()? {
            ErrorCode::UnknownServerError => {
                let (at, refusal) = self.failures.get(&(response.broker, group.into()))?;
                return if *at >= response.requested_at { Some(refusal.clone()) } else { None };
            }
            ErrorCode::GroupMaxSizeReached => {
                members.is_none_or(|all| all.len() >= model.config().groups[group].max_size)
            }
            ErrorCode::UnreleasedInstanceId => {
                members.is_none_or(|all| all.values().any(|held| *held == response.instance))
            }
            _ => false,
        };
        if !is_justified {
            return None;
        }
        Some(RefusalReason::Members)
    }

    /// Returns what has justified this error, if the current process of a member has received it.
    pub fn reason_for(&self, host: HostId, error: ErrorCode, model: &Model) -> Option<&RefusalReason> {
        let (response, refusal) = self.refused.get(&model.config().process_of(host))?;
        if response.error == error && response.requested_at >= model.client(host).started_at {
            Some(refusal)
        } else {
            None
        }
    }

    /// Returns the cause to record for `subject` if a member's last attempt has failed at a batch that exceeds the
    /// limit which the plan and the operator have set.
    pub fn oversized(&self, host: HostId, subject: Subject, model: &Model) -> Option<Taint> {
        let (group, process) = (model.config().group_of(host)?, model.config().process_of(host));
        let (_, RefusalReason::OversizedBatch(bytes, rejection)) = self.refused.get(&process)? else {
            return None;
        };
        let limit = model.topic_configs(OFFSETS_TOPIC).iter().map(|config| config.max_message_bytes).min()?;
        let cause = Cause::Blocked(BlockReason::OversizedBatch { group: group.to_owned(), limit });
        if *bytes as i64 <= limit.into() {
            return None;
        }
        Some(Taint::caused_by(cause, subject.whole(), rejection.clone()))
    }
}

/// Returns whether a request commits offsets.
pub fn is_commit(api: ApiKey) -> bool {
    matches!(api, ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit)
}

/// Returns whether another member that may have the same `group.instance.id` has run at the same time as this one's
/// process, or until a fault that can have delayed its last request.
pub fn has_twin(host: HostId, group: &GroupSpec, model: &Model) -> bool {
    let shares = |member: HostId| group.refusals.contains(&(member, ErrorCode::FencedInstanceId));
    let overlaps = |other: HostId| {
        model.is_running(other)
            || model.client(other).stopped_at.is_some_and(|at| {
                at + MARGIN >= model.client(host).started_at
                    || !model.is_fault_free_for(model.now() - at, &[])
            })
    };
    shares(host) && group.members.iter().any(|other| *other != host && shares(*other) && overlaps(*other))
}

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
                if *reason == ExitReason::client(ErrorCode::UnreleasedInstanceId) && !self.has_joined => {}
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
        // The coordinator cannot remove a member without writing to its partition. That may be one which this
        // member replaces in a rolling update.
        let is_kept = model.offsets_log(name).is_some_and(|log| !model.is_writable(model.log(log)));
        group.is_static && (is_abandoned || is_kept || has_moved || was_disturbed)
    }
}

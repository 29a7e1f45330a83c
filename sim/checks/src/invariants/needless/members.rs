//! `members-kept` (KIP-62, KIP-345): a member that is in time stays in its group.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{CheckerConfig, Model, ModelStep};
use thiserror::Error;

use super::{LastFault, has_reliable_hosts};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum MembershipViolation {
    #[error("{member} is removed from group {group}, expected it to stay: it runs and polls in time")]
    Evicted { member: String, group: Arc<str> },
    #[error(
        "{member} is fenced from group {group}, expected it to stay: no other member has its group.instance.id"
    )]
    Fenced { member: String, group: Arc<str> },
}

/// Checks that a coordinator removes no member that runs and polls in time, and fences no static member that is alone
/// with its `group.instance.id`. Source: KIP-62, KIP-345.
#[derive(Debug, Default)]
pub struct MembersKept {
    last_fault: LastFault,
    /// When a coordinator last gave each member an assignment or confirmed its commit.
    confirmed_at: VecMap<HostId, Instant>,
    /// Whether a fault has held up a host or a request. A JoinGroup request that arrives late fences its own member.
    has_delayed: bool,
}

impl MembersKept {
    /// Returns whether the scenario has a group that only a fault can make late.
    pub fn applies(config: &CheckerConfig) -> bool {
        config.has_groups() && has_reliable_hosts(config)
    }

    /// Returns whether a member has been in its group for a whole session since the last fault, and is in time.
    fn must_stay(&self, member: HostId, group: &str, model: &Model) -> bool {
        let config = model.config();
        let Some(spec) = config.groups.get(group) else { return false };
        let (_, session) = spec.session_timeout;
        let limit: Duration = session.min(spec.rebalance_timeout) / 2;
        // A member that writes also waits for its producer.
        let is_in_time = spec.processing.max_time < limit
            && spec.processing.slow_polls.is_empty()
            && spec.blocked_members.is_empty()
            && !has_shared_ids(group, model)
            && config.producers.iter().all(|producer| producer.host != member);
        is_in_time
            && self.confirmed_at.get(&member).is_some_and(|at| self.last_fault.is_over(session, *at, model))
    }

    /// Returns whether only a second member with the same `group.instance.id` could have fenced this one, and none exists.
    fn is_alone(&self, member: HostId, group: &str, model: &Model) -> bool {
        let has_shared_ids = has_shared_ids(group, model);
        let has_lost_state = model.offsets_log(group).is_some_and(|log| !model.log(log).forks.is_empty());
        let has_restarted = model.client(member).stopped_at.is_some();
        has_reliable_hosts(model.config())
            && !(self.has_delayed || has_shared_ids || has_lost_state || has_restarted)
    }
}

/// Returns whether a member of a group takes the `group.instance.id` of another.
fn has_shared_ids(group: &str, model: &Model) -> bool {
    model.config().plan.members.iter().any(|member| member.group == group && member.instance_id.is_some())
}

impl Check for MembersKept {
    fn interest(&self) -> Interest {
        LastFault::INTEREST.and(Interest::GROUP_CLIENT).and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        self.last_fault.observe(event);
        self.has_delayed |=
            model.has_active_fault() || matches!(event.data, EventData::World(WorldEvent::Paused));
        let (EventData::Client(data), Some(host)) = (&event.data, event.host) else { return };
        let (group, problem) = match data {
            HistoryEvent::GroupAssigned { .. } | HistoryEvent::OffsetsCommitted { .. } => {
                self.confirmed_at.insert(host, event.at);
                return;
            }
            HistoryEvent::GroupRevoked { group, is_lost: true, .. } if self.must_stay(host, group, model) => {
                (group, MembershipViolation::Evicted { member: model.name(host), group: group.clone() })
            }
            HistoryEvent::GroupFenced { group, is_written: true } if self.is_alone(host, group, model) => {
                (group, MembershipViolation::Fenced { member: model.name(host), group: group.clone() })
            }
            _ => return,
        };
        findings.report_in_group(event, model, model.offsets_log(group), problem, group);
    }

    fn tick(&mut self, _event: &TraceEvent, model: &Model, findings: &mut Findings) {
        if model.config().has_groups() && self.last_fault.is_over(Duration::ZERO, model.now(), model) {
            findings.count_comparison(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use scenarios::model::FaultType;

    use super::*;
    use crate::fixture::{CONSUMER, Outcome, TraceBuilder};
    use crate::invariants::group::fixture::{GROUP, group_config};

    /// Returns whether the check is violated if a member is told this a minute after its last assignment.
    fn is_violated(has_fault: bool, processing: Duration, removal: HistoryEvent) -> bool {
        let mut config = group_config();
        config.groups.change_each(|_, group| {
            group.session_timeout.1 = Duration::from_secs(45);
            group.rebalance_timeout = Duration::from_secs(300);
            group.processing.max_time = processing;
        });
        let mut trace = TraceBuilder::started(config);
        trace.owns(1, Vec::new());
        if has_fault {
            trace.fire("cut", FaultType::Partition, &[CONSUMER]).heal("cut");
        }
        trace.wait(60_000).client(CONSUMER, removal);
        trace.outcome("members-kept") == Outcome::Violated
    }

    #[test]
    fn only_a_fault_or_slow_processing_accounts_for_an_eviction() {
        let evicted = || HistoryEvent::GroupRevoked { group: GROUP.into(), is_lost: true, is_saved: true };
        assert!(is_violated(false, Duration::ZERO, evicted()));
        assert!(!is_violated(true, Duration::ZERO, evicted()));
        assert!(!is_violated(false, Duration::from_secs(400), evicted()));
    }

    #[test]
    fn only_a_delayed_request_accounts_for_fencing_a_member_with_its_own_id() {
        let fenced = || HistoryEvent::GroupFenced { group: GROUP.into(), is_written: true };
        assert!(is_violated(false, Duration::ZERO, fenced()));
        assert!(!is_violated(true, Duration::ZERO, fenced()));
    }
}

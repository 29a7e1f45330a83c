//! `heartbeat-fencing` (CG-6). It compares only what one broker reports without a change of coordinator, so it also holds
//! for a stale coordinator and after lost state.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum HeartbeatViolation {
    #[error(
        "group {group}: a heartbeat of {member} in epoch {epoch} is accepted, expected UNKNOWN_MEMBER_ID"
    )]
    UnknownMember { group: String, member: String, epoch: i32 },
    #[error(
        "group {group}: a heartbeat of {member} in epoch {epoch} is accepted, expected at most the member's \
         current epoch {current}"
    )]
    FutureEpoch { group: String, member: String, epoch: i32, current: i32 },
    #[error(
        "group {group}: a heartbeat of {member} in epoch {epoch} is accepted, expected its current epoch \
         {current} or its previous epoch {previous}"
    )]
    StaleEpoch { group: String, member: String, epoch: i32, current: i32, previous: i32 },
}

/// A coordinator accepts a heartbeat only in the member's current epoch, or in the one before it, whose
/// response may have been lost. Source: CG-6; KIP-848, KIP-1071.
///
/// Brokers report only the heartbeats that are not in the current epoch.
#[derive(Debug, Default)]
pub struct HeartbeatFencing(VecMap<(HostId, Arc<str>), VecMap<Arc<str>, MemberEpochs>>);

#[derive(Debug, Clone, Copy)]
struct MemberEpochs {
    current: i32,
    /// The member's previous epoch. `None` until a change is observed: the coordinator may have loaded the
    /// member from its log.
    previous: Option<i32>,
}

impl Check for HeartbeatFencing {
    fn interest(&self) -> Interest {
        Interest::GROUP
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (Some(host), EventData::Node(data)) = (event.host, &event.data) else { return };
        match data {
            Observation::GroupMembers { group, is_all, members, .. } => {
                let by_member = self.0.entry((host, group.clone())).or_default();
                if *is_all {
                    by_member.clear();
                }
                for member in members {
                    let Some(current) = member.epoch else {
                        by_member.remove(&member.member);
                        continue;
                    };
                    let epochs = by_member
                        .entry(member.member.clone())
                        .or_insert(MemberEpochs { current, previous: None });
                    if epochs.current != current {
                        *epochs = MemberEpochs { current, previous: Some(epochs.current) };
                    }
                }
            }
            Observation::HeartbeatInOtherEpoch { group, member, epoch } => {
                let Some(by_member) = self.0.get(&(host, group.clone())) else { return };
                findings.count_comparison(1);
                let problem = match by_member.get(member) {
                    None => HeartbeatViolation::UnknownMember {
                        group: group.to_string(),
                        member: member.to_string(),
                        epoch: *epoch,
                    },
                    Some(MemberEpochs { current, .. }) if epoch > current => {
                        HeartbeatViolation::FutureEpoch {
                            group: group.to_string(),
                            member: member.to_string(),
                            epoch: *epoch,
                            current: *current,
                        }
                    }
                    Some(MemberEpochs { current, previous: Some(previous) }) if epoch != previous => {
                        HeartbeatViolation::StaleEpoch {
                            group: group.to_string(),
                            member: member.to_string(),
                            epoch: *epoch,
                            current: *current,
                            previous: *previous,
                        }
                    }
                    Some(_) => return,
                };
                findings.report_in_group(event, model, model.offsets_log(group), problem, group);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::TraceBuilder;
    use crate::invariants::group::fixture::{GROUP, group_config};

    fn heartbeat(trace: &mut TraceBuilder, member: &str, epoch: i32) {
        trace.node(
            0,
            Observation::HeartbeatInOtherEpoch { group: GROUP.into(), member: member.into(), epoch },
        );
    }

    #[test]
    fn cg_6_only_the_previous_epoch_of_a_known_member_is_accepted() {
        for (member, epoch, expected) in
            [("a", 3, Held), ("a", 2, Violated), ("a", 6, Violated), ("b", 3, Violated)]
        {
            let mut trace = TraceBuilder::with(group_config());
            for epoch in [2, 3, 5, 5] {
                trace.update_members(epoch, &[("a", Some(epoch), &[0])]);
            }
            heartbeat(&mut trace, member, epoch);
            assert_eq!(trace.outcome("heartbeat-fencing"), expected, "{member} {epoch}");
        }
    }

    #[test]
    fn cg_6_the_previous_epoch_of_a_loaded_member_is_unknown() {
        let mut trace = TraceBuilder::with(group_config());
        trace.update_members(2, &[("a", Some(2), &[0])]).load_members(5, &[("a", Some(5), &[0])]);
        heartbeat(&mut trace, "a", 4);
        assert_eq!(trace.outcome("heartbeat-fencing"), Held);
    }
}

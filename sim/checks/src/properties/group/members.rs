//! `heartbeat-fencing` (CG-6). It compares only what one broker reports without a change of coordinator, so it also holds
//! for a stale coordinator and after lost state.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};

use crate::{Check, Findings, Interest};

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
                let known = self.0.entry((host, group.clone())).or_default();
                if *is_all {
                    known.clear();
                }
                for member in members {
                    let Some(current) = member.epoch else {
                        known.remove(&member.member);
                        continue;
                    };
                    let epochs = known
                        .entry(member.member.clone())
                        .or_insert(MemberEpochs { current, previous: None });
                    if epochs.current != current {
                        *epochs = MemberEpochs { current, previous: Some(epochs.current) };
                    }
                }
            }
            Observation::HeartbeatInOtherEpoch { group, member, epoch } => {
                let Some(known) = self.0.get(&(host, group.clone())) else { return };
                findings.count_comparison(1);
                let expected = match known.get(member) {
                    None => "expected UNKNOWN_MEMBER_ID".to_owned(),
                    Some(MemberEpochs { current, .. }) if epoch > current => {
                        format!("expected at most the member's current epoch {current}")
                    }
                    Some(MemberEpochs { current, previous: Some(previous) }) if epoch != previous => {
                        format!("expected its current epoch {current} or its previous epoch {previous}")
                    }
                    Some(_) => return,
                };
                let summary = format!(
                    "group {group}: a heartbeat of {member} in epoch {epoch} is accepted, {expected}"
                );
                findings.report_in_group(event, model, model.offsets_log(group), summary, group);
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
    use crate::properties::group::fixture::{GROUP, group_config};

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

//! When the coordinator of a consumer or streams group must fence or remove a member.
//!
//! - `heartbeat-fencing` (CG-6): a heartbeat is accepted only in the member's current or previous epoch.
//! - `revocations-bounded` (CG-8): a member that does not revoke within the rebalance timeout is removed.
//!
//! Both compare only what one broker reports without a change of coordinator, so they also hold for a stale
//! coordinator and after lost state.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::group::OFFSETS_TOPIC;
use broker::ids::Offset;
use broker::time::{Duration, Instant};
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

/// A member that is told to revoke partitions or tasks does so within its rebalance timeout
/// (`max.poll.interval.ms`), or is removed. Source: CG-8; KIP-848, KIP-1071.
///
/// A member is revoking if an assignment is committed for it in an epoch below that of the target. Removing
/// it takes a write, so it is reported only when the coordinator has shown that it can write: after the
/// timeout, it has committed new records `RevocationsBounded::COMMITS` times, at least a second apart.
/// Groups with classic members, which have other timeouts, are left out.
#[derive(Debug, Default)]
pub struct RevocationsBounded {
    target_epochs: VecMap<(HostId, Arc<str>), i32>,
    /// The pending revocations, by coordinator, group and member.
    revoking: VecMap<(HostId, Arc<str>, Arc<str>), Revocation>,
}

#[derive(Debug)]
struct Revocation {
    since: Instant,
    /// The commits that were counted after the timeout.
    commits: u32,
    /// The next commit counts if it comes after this time and is beyond this offset.
    counts_after: (Instant, Offset),
}

impl RevocationsBounded {
    /// The number of commits that prove that the coordinator can write. The first may be of older records,
    /// and the second may come just before a failed removal is retried.
    const COMMITS: u32 = 3;

    fn forget(&mut self, host: HostId, is_forgotten: impl Fn(&Arc<str>) -> bool) {
        self.target_epochs.retain(|(other, group), _| *other != host || !is_forgotten(group));
        self.revoking.retain(|(other, group, _), _| *other != host || !is_forgotten(group));
    }
}

impl Check for RevocationsBounded {
    fn interest(&self) -> Interest {
        Interest::GROUP.and(Interest::BECAME_LEADER).and(Interest::HIGH_WATERMARK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (Some(host), EventData::Node(data)) = (event.host, &event.data) else { return };
        let config = model.config();
        match data {
            Observation::BecameLeader { log, .. } if *log.partition.topic == *OFFSETS_TOPIC => {
                self.forget(host, |group| model.offsets_log(group) == step.log);
            }
            Observation::GroupMembers { group, is_all: true, .. } => {
                self.forget(host, |other| other == group)
            }
            Observation::GroupTarget { group, group_epoch, .. } if !config.has_external_clients => {
                self.target_epochs.insert((host, group.clone()), *group_epoch);
            }
            Observation::GroupMembers { group, members, .. } => {
                let spec = config.groups.get(&**group).filter(|spec| !spec.has_classic_members);
                let Some((spec, target)) = spec.zip(self.target_epochs.get(&(host, group.clone()))) else {
                    return;
                };
                for member in members {
                    let key = (host, group.clone(), member.member.clone());
                    if self.revoking.remove(&key).is_some() {
                        findings.count_comparison(1);
                    }
                    if member.epoch.is_some_and(|epoch| (1..*target).contains(&epoch)) {
                        let counts_after = (event.at + spec.rebalance_timeout, 0);
                        self.revoking.insert(key, Revocation { since: event.at, commits: 0, counts_after });
                    }
                }
            }
            Observation::HighWatermark { to, log_end, leader: Some(_), .. } => {
                for ((coordinator, group, member), revocation) in &mut self.revoking {
                    let (time, offset) = revocation.counts_after;
                    if event.at <= time + model.clock_drift(*coordinator, revocation.since).1
                        || *to <= offset
                        || *coordinator != host
                        || model.offsets_log(group) != step.log
                    {
                        continue;
                    }
                    revocation.commits += 1;
                    revocation.counts_after = (event.at + Duration::from_secs(1), *log_end);
                    if revocation.commits == Self::COMMITS {
                        findings.count_comparison(1);
                        let summary = format!(
                            "group {group}: {member} has not revoked its partitions after {} ms, expected \
                             the group coordinator to remove it after the rebalance timeout of {} ms",
                            (event.at - revocation.since).as_millis(),
                            config.groups[&**group].rebalance_timeout.as_millis()
                        );
                        findings.report_in_group(event, model, step.log, summary, group);
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Outcome::{Held, Vacuous, Violated};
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

    /// Returns a trace in which member `a`, with a rebalance timeout of 10 s, has just been asked to revoke a
    /// partition.
    fn revoking() -> TraceBuilder {
        let mut config = group_config();
        config.groups.get_mut(GROUP).expect("the fixture has it").rebalance_timeout = Duration::from_secs(10);
        let mut trace = TraceBuilder::started(config);
        let assignment = vec![("a".into(), Vec::new())];
        trace
            .coordinate(0)
            .node(0, Observation::GroupTarget { group: GROUP.into(), group_epoch: 3, assignment });
        trace.update_members(3, &[("a", Some(2), &[0])]);
        trace
    }

    fn commit_every_two_seconds(trace: &mut TraceBuilder, count: Offset) {
        for to in 1..=count {
            trace.wait(2_001).commit_group_log(to);
        }
    }

    #[test]
    fn cg_8_a_member_revokes_in_time_or_is_removed() {
        for (epoch, expected) in [(Some(3), Held), (None, Held), (Some(2), Violated)] {
            let mut trace = revoking();
            trace.wait(9_000).update_members(3, &[("a", epoch, &[])]);
            commit_every_two_seconds(&mut trace, 7);
            assert_eq!(trace.outcome("revocations-bounded"), expected, "{epoch:?}");
        }
    }

    #[test]
    fn cg_8_a_coordinator_that_cannot_write_removes_no_member() {
        let mut trace = revoking();
        commit_every_two_seconds(trace.wait(60_000), 2);
        assert_eq!(trace.outcome("revocations-bounded"), Vacuous);
    }

    #[test]
    fn cg_8_the_timeout_restarts_when_the_group_is_loaded() {
        let mut trace = revoking();
        commit_every_two_seconds(trace.wait(9_000).load_members(3, &[("a", Some(2), &[0])]), 4);
        assert_eq!(trace.outcome("revocations-bounded"), Vacuous);
    }
}

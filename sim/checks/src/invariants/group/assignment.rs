//! Checks of partition assignment in consumer groups.
//!
//! - `group-owners` (G-1, G-2, G-6): each partition has one owner, and generations increase.
//! - `group-epochs` (G-3, G-6): the epochs of a consumer group and its members never decrease.
//! - `group-single-holder` (G-1, G-5): no partition is owned by two members of a consumer group.
//! - `group-subscribed` (G-2): no member is assigned a topic that the group does not subscribe to.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LogId, TopicPartition};
use broker::trace::{MemberSnapshot, Observation};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use super::Epochs;
use super::restarts::GroupRestarts;
use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum AssignmentViolation {
    #[error("{partition} is assigned to both {member} and {other}")]
    AssignedTwice { partition: TopicPartition, member: String, other: String },
    #[error("static member {member} appears {occurrences} times in the assignment")]
    StaticMemberTwice { member: String, occurrences: usize },
    #[error(
        "group {group}: generation {generation} was committed after generation {previous}, expected a \
         higher one"
    )]
    GenerationNotHigher { group: String, generation: i32, previous: i32 },
    #[error("member {member} has epoch {epoch}, which is above the group epoch")]
    MemberAheadOfGroup { member: String, epoch: i32 },
    #[error("the epoch of member {member} decreased from {before} to {epoch}")]
    MemberEpochDecreased { member: String, before: i32, epoch: i32 },
    #[error("the group epoch decreased from {before} to {group_epoch}")]
    GroupEpochDecreased { before: i32, group_epoch: i32 },
    #[error("group {group}: {log} is owned by both {other} and {member}")]
    OwnedTwice { group: String, log: LogId, other: String, member: String },
    #[error(
        "group {group}, generation {generation}: {member} is assigned {partition}, but no member subscribes \
         to that topic"
    )]
    NotSubscribed { group: String, generation: i32, member: String, partition: TopicPartition },
}

/// Checks that in a committed assignment no partition has two owners and no static member appears twice, and
/// that its generation is higher than the group's last committed one, across coordinator changes. Source:
/// G-1, G-2, G-6; VK 848 `NoDoubleClientAssignment`; KIP-345.
#[derive(Debug, Default)]
pub struct GroupOwners {
    generations: VecMap<Arc<str>, Generation>,

    restarts: GroupRestarts,
}

/// The last committed generation of a group.
#[derive(Debug)]
struct Generation {
    number: i32,
    /// The event at which the generation was reported.
    event: u64,
    members: Vec<Arc<str>>,
    /// The partitions with an acknowledged commit, and whether each offset is still stored. A group without
    /// offsets is deleted as soon as it is empty (`GroupMetadataManager.maybeDeleteGroup`).
    offsets: VecMap<TopicPartition, bool>,
    /// Whether a member has stopped or revoked its assignment, or the coordinator has removed the last
    /// member.
    has_member_left: bool,
}

impl GroupOwners {
    /// Tracks the member events that determine whether its group may be deleted.
    fn on_member_event(&mut self, event: &TraceEvent, model: &Model) {
        let group = event.host.and_then(|host| model.config().group_of(host));
        let Some(last) = group.and_then(|group| self.generations.get_mut(group)) else { return };
        match &event.data {
            EventData::Client(HistoryEvent::OffsetsCommitted { offsets, .. }) => {
                for (partition, _) in offsets.iter() {
                    last.offsets.entry(partition.clone()).or_insert(true);
                }
            }
            EventData::Client(HistoryEvent::GroupRevoked { .. })
            | EventData::World(WorldEvent::Stopped { .. } | WorldEvent::Paused) => {
                last.has_member_left = true
            }
            _ => {}
        }
    }

    /// Tracks the coordinator events that determine whether a group may be deleted.
    fn on_coordinator_event(&mut self, data: &Observation) {
        let (Observation::GroupEmpty { group }
        | Observation::OffsetForgotten { group, .. }
        | Observation::OffsetCommitAccepted { group, .. }) = data
        else {
            return;
        };
        let Some(last) = self.generations.get_mut(group) else { return };
        match data {
            Observation::OffsetForgotten { partition, .. } => {
                _ = last.offsets.insert(partition.clone(), false)
            }
            // Acknowledgements count again from now on. Until now, one could have been for an offset that was
            // removed.
            Observation::OffsetCommitAccepted { partition, .. } => {
                last.offsets.retain(|other, is_stored| *is_stored || other != partition);
            }
            _ => last.has_member_left = true,
        }
    }

    /// Forgets the last generation if the group may have been deleted and re-created: it had no offsets, and
    /// none of its previous members is among `members`.
    fn forget_if_deleted(&mut self, group: &str, members: &[Arc<str>]) {
        let is_kept = |last: &Generation| {
            let has_offsets = last.offsets.values().any(|is_stored| *is_stored);
            !last.has_member_left || has_offsets || last.members.iter().any(|member| members.contains(member))
        };
        self.generations.retain(|other, last| **other != *group || is_kept(last));
    }

    /// Records a generation. Returns the previous one and the event that reported it.
    fn record_generation(
        &mut self,
        group: &Arc<str>,
        number: i32,
        event: u64,
        members: Vec<Arc<str>>,
    ) -> Option<(i32, u64)> {
        let mut last = self.generations.remove(group);
        let offsets = last.as_mut().map(|last| std::mem::take(&mut last.offsets)).unwrap_or_default();
        self.generations
            .insert(group.clone(), Generation { number, event, members, offsets, has_member_left: false });
        last.map(|last| (last.number, last.event))
    }
}

/// Returns whether these are exactly the partitions of a whole topic, each once. This is the fast path for
/// large groups.
fn covers_topic_once(owned: &[(i32, usize)]) -> bool {
    let mut is_owned = vec![false; owned.len()];
    let mut is_new = |number: i32| {
        let slot = usize::try_from(number).ok().and_then(|number| is_owned.get_mut(number));
        slot.is_some_and(|is_owned| !std::mem::replace(is_owned, true))
    };
    owned.iter().all(|(number, _)| is_new(*number))
}

/// Returns a partition that is assigned to two members, if there is one.
fn find_double_assignment(assignment: &[(Arc<str>, Vec<TopicPartition>)]) -> Option<AssignmentViolation> {
    // By topic: the partition numbers, each with the index of its member.
    let mut owned: VecMap<&str, Vec<(i32, usize)>> = VecMap::new();
    for (slot, (_, assigned)) in assignment.iter().enumerate() {
        for neighbours in assigned.chunk_by(|previous, next| Arc::ptr_eq(&previous.topic, &next.topic)) {
            let numbers = neighbours.iter().map(|partition| (partition.partition, slot));
            owned.entry(&neighbours[0].topic).or_default().extend(numbers);
        }
    }
    owned.into_iter().filter(|(_, owned)| !covers_topic_once(owned)).find_map(|(topic, mut owned)| {
        owned.sort_unstable();
        let twice = owned.windows(2).find(|pair| pair[0].0 == pair[1].0)?;
        let (number, left) = twice[0];
        let (_, right) = twice[1];
        let partition = TopicPartition::new(topic, number);
        Some(AssignmentViolation::AssignedTwice {
            partition,
            member: assignment[left].0.to_string(),
            other: assignment[right].0.to_string(),
        })
    })
}

/// Returns a static member that appears twice. Its `member.id` starts with its
/// `group.instance.id`, which is the client's name.
fn duplicate_static_member(
    group: &str,
    assignment: &[(Arc<str>, Vec<TopicPartition>)],
    model: &Model,
) -> Option<AssignmentViolation> {
    let group = model.config().groups.get(group).filter(|group| group.is_static)?;
    // The name of a stream instance is also a prefix of the names of its threads.
    let owner = |member: &str| {
        let has_prefix = |host: &&HostId| {
            member.strip_prefix(&model.name(**host)).is_some_and(|rest| rest.starts_with('-'))
        };
        group.members.iter().filter(has_prefix).max_by_key(|host| model.name(**host).len())
    };
    let owners: Vec<_> = assignment.iter().filter_map(|(member, _)| owner(member)).collect();
    group.members.iter().find_map(|host| {
        let occurrences = owners.iter().filter(|owner| **owner == host).count();
        if occurrences <= 1 {
            return None;
        }

        Some(AssignmentViolation::StaticMemberTwice { member: model.name(*host), occurrences })
    })
}

impl Check for GroupOwners {
    fn interest(&self) -> Interest {
        Interest::GROUP
            .and(Interest::GROUP_CLIENT)
            .and(Interest::BECAME_LEADER)
            .and(Interest::STOPPED)
            .and(Interest::PAUSED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if step.fork.is_some() {
            // The offsets that keep a group from being deleted may be gone.
            let generations =
                self.generations.iter_mut().filter(|(group, _)| model.offsets_log(group) == step.log);
            for (_, last) in generations {
                last.offsets.clear();
            }
        }
        if let Some(group) = self.restarts.observe(event, model) {
            self.generations.remove(group);
        }
        let (group, generation, assignment) = match &event.data {
            EventData::Node(
                Observation::GroupAssigned { group, generation, assignment }
                | Observation::GroupTarget { group, group_epoch: generation, assignment },
            ) => (group, generation, assignment),
            EventData::Client(_) | EventData::World(_) => return self.on_member_event(event, model),
            EventData::Node(data) => return self.on_coordinator_event(data),
        };
        let members: Vec<Arc<str>> = assignment.iter().map(|(member, _)| member.clone()).collect();
        self.forget_if_deleted(group, &members);
        // A stale coordinator may report late what was committed long ago.
        if !event.host.is_some_and(|host| model.is_coordinator(host, group)) {
            return;
        }
        findings.count_comparison(assignment.iter().map(|(_, assigned)| assigned.len() as u64).sum::<u64>());
        let last = self.record_generation(group, *generation, event.event, members);
        if let Some((last, reported)) = last.filter(|(last, _)| last >= generation) {
            findings.anomaly(membership_rewind(
                group,
                reported,
                AssignmentViolation::GenerationNotHigher {
                    group: group.to_string(),
                    generation: *generation,
                    previous: last,
                },
            ));
        }
        if let Some(problem) =
            find_double_assignment(assignment).or_else(|| duplicate_static_member(group, assignment, model))
        {
            let problem = Problem::about(format!("group {group}, generation {generation}"), problem);
            findings.report_in_group(event, model, None, problem, group);
        }
    }
}

/// Returns the anomaly of a group whose coordinator contradicts the membership that was reported at an
/// earlier event.
pub(super) fn membership_rewind(
    group: &Arc<str>,
    reported: u64,
    problem: impl Into<Problem>,
) -> ObservedAnomaly {
    ObservedAnomaly::new(
        AnomalyKind::Rewind,
        [Subject::Membership(group.clone()).at(reported as i64)],
        problem,
    )
    .in_group(group)
}

/// Checks that the group epoch of a consumer group never decreases, nor the epoch of a member while it stays
/// in the group, across coordinator changes, and that no member is ahead of its group (KIP-848). Source: G-3,
/// G-6, CG-5; VK 848 `ValidMemberEpoch`.
///
/// A stale coordinator does not report that a member left and rejoined, although its successor loads that
/// from the log. So a coordinator that loads a later group epoch may find a member that has only just joined.
#[derive(Debug, Default)]
pub struct GroupEpochs {
    /// The epochs of each group, and the event at which they were last reported.
    groups: VecMap<Arc<str>, (Epochs, u64)>,
    restarts: GroupRestarts,
}

/// Returns what is wrong with the epoch of a member whose previous epoch, if any, was `before`. A negative
/// epoch means that a static member has left temporarily.
fn check_member_epoch(
    member: &MemberSnapshot,
    before: Option<i32>,
    group_epoch: i32,
) -> Option<AssignmentViolation> {
    let id = &member.member;
    let epoch = member.epoch?;
    if epoch > group_epoch {
        return Some(AssignmentViolation::MemberAheadOfGroup { member: id.to_string(), epoch });
    }
    let before = before.filter(|before| epoch >= 0 && epoch < *before)?;
    Some(AssignmentViolation::MemberEpochDecreased { member: id.to_string(), before, epoch })
}

impl Check for GroupEpochs {
    fn interest(&self) -> Interest {
        Interest::GROUP
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let restarted = self.restarts.observe(event, model);
        self.groups.retain(|group, _| restarted != Some(group));
        let EventData::Node(Observation::GroupMembers { group, group_epoch, is_all, members }) = &event.data
        else {
            return;
        };
        if !event.host.is_some_and(|host| model.is_coordinator(host, group)) {
            return;
        }
        if *group_epoch == 0 {
            return;
        }
        findings.count_comparison(members.len() as u64);
        let ((last, epochs), reported) = self.groups.entry(group.clone()).or_default();
        let reported = std::mem::replace(reported, event.event);
        let mut problems = Vec::new();
        let may_have_joined = *is_all && group_epoch > last;
        if group_epoch < last {
            problems
                .push(AssignmentViolation::GroupEpochDecreased { before: *last, group_epoch: *group_epoch });
        }
        problems.extend(members.iter().filter_map(|member| {
            let is_new = may_have_joined && member.epoch == Some(0);
            let before = if is_new { None } else { epochs.get(&member.member).copied() };
            check_member_epoch(member, before, *group_epoch)
        }));
        *last = *group_epoch;
        if *is_all {
            epochs.clear();
        }
        for member in members {
            match member.epoch {
                Some(epoch) => _ = epochs.insert(member.member.clone(), epoch),
                None => _ = epochs.remove(&member.member),
            }
        }
        for problem in problems {
            findings.anomaly(membership_rewind(
                group,
                reported,
                Problem::about(format!("group {group}, epoch {group_epoch}"), problem),
            ));
        }
    }
}

/// Checks that, in the coordinator's committed state, a partition that a member of a consumer group owns or
/// has yet to revoke belongs to no other member (KIP-848). Source: G-1, G-5, CG-7; VK 848
/// `NoDoubleClientAssignment`, `ValidPartitionEpoch`.
#[derive(Debug, Default)]
pub struct GroupSingleHolder {
    /// The partition owners, by group.
    owners: VecMap<Arc<str>, PartitionOwners>,
}

/// The partitions of the members of one group.
#[derive(Debug, Default)]
struct PartitionOwners {
    /// The member that was last reported to have each partition. It may have released it since.
    latest: VecMap<PartitionKey, Arc<str>>,
    /// The partitions that each member has now, sorted.
    assignments: VecMap<Arc<str>, Vec<PartitionKey>>,
}

/// A partition, ordered so that names are rarely compared. Streams groups give no topic ids.
type PartitionKey = (i32, u128, Arc<str>);

fn key(log: &LogId) -> PartitionKey {
    (log.partition.partition, log.topic_id.as_u128(), log.partition.topic.clone())
}

impl PartitionOwners {
    /// Records that a member has a partition. Returns another member that still has it.
    fn claim(&mut self, member: &Arc<str>, partition: PartitionKey) -> Option<Arc<str>> {
        let other = self.latest.insert(partition.clone(), member.clone()).filter(|other| other != member)?;
        if self.assignments.get(&other)?.binary_search(&partition).is_err() {
            return None;
        }
        Some(other)
    }
}

impl Check for GroupSingleHolder {
    fn interest(&self) -> Interest {
        Interest::GROUP
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(Observation::GroupMembers { group, is_all, members, .. }) = &event.data else {
            return;
        };
        if !event.host.is_some_and(|host| model.is_coordinator(host, group)) {
            return;
        }
        let owners = self.owners.entry(group.clone()).or_default();
        if *is_all {
            *owners = PartitionOwners::default();
        }
        // A partition can be released and assigned in one event.
        for member in members {
            let mut assigned: Vec<PartitionKey> = member.partitions.iter().map(key).collect();
            assigned.sort_unstable();
            owners.assignments.insert(member.member.clone(), assigned);
        }
        for member in members {
            findings.count_comparison(member.partitions.len() as u64);
            for log in &member.partitions {
                if let Some(other) = owners.claim(&member.member, key(log)) {
                    let problem = AssignmentViolation::OwnedTwice {
                        group: group.to_string(),
                        log: log.clone(),
                        other: other.to_string(),
                        member: member.member.to_string(),
                    };
                    findings.report_in_group(event, model, model.log_of(&log.partition), problem, group);
                }
            }
        }
    }
}

/// An assignment holds only partitions of topics that its group is subscribed to. Source: G-2; VK 848
/// `LegalTargetAssignment`.
#[derive(Debug, Default)]
pub struct GroupSubscribed;

impl Check for GroupSubscribed {
    fn interest(&self) -> Interest {
        Interest::GROUP
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(
            Observation::GroupAssigned { group, generation, assignment }
            | Observation::GroupTarget { group, group_epoch: generation, assignment },
        ) = &event.data
        else {
            return;
        };
        let Some(spec) = model.config().groups.get(&**group) else { return };
        findings.evaluations += 1;
        for (member, assigned) in assignment {
            findings.examined += assigned.len() as u64;
            if let Some(other) = assigned.iter().find(|partition| !spec.subscribes_to(&partition.topic)) {
                let problem = AssignmentViolation::NotSubscribed {
                    group: group.to_string(),
                    generation: *generation,
                    member: member.to_string(),
                    partition: other.clone(),
                };
                findings.report_in_group(event, model, model.log_of(other), problem, group);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicPartition;
    use broker::trace::Observation;

    use super::super::fixture::{GROUP, Member, group_config};
    use super::*;
    use crate::fixture::Outcome;
    use crate::fixture::{CONSUMER, ConfigEdits, TraceBuilder};

    mod owners {
        use super::*;

        fn outcome(assignments: &[(i32, &[&str])]) -> Outcome {
            let mut trace = TraceBuilder::started(group_config());
            trace.coordinate(0);
            for (generation, members) in assignments {
                trace.assigned(*generation, members);
            }
            trace.outcome("group-owners")
        }

        #[test]
        fn single_owners_and_increasing_generations_are_accepted() {
            assert_eq!(outcome(&[(1, &["a", "-b"]), (2, &["-a", "b"]), (5, &[])]), Outcome::Held);
        }

        #[test]
        fn g_1_two_owners_are_rejected() {
            assert_eq!(outcome(&[(1, &["a", "b"])]), Outcome::Violated);
        }

        #[test]
        fn g_1_two_owners_are_found_among_any_partitions() {
            let cases: [(&[i32], &[i32], bool); 4] = [
                (&[0, 2, 4], &[1, 3], false),
                (&[0, 1], &[2, 1], true),
                (&[7], &[9, 7], true),
                (&[7], &[9, i32::MAX, -1], false),
            ];
            let assigned =
                |numbers: &[i32]| numbers.iter().map(|n| TopicPartition::new("orders", *n)).collect();
            for (left, right, is_shared) in cases {
                let assignment: [(Arc<str>, Vec<TopicPartition>); 2] =
                    [("a".into(), assigned(left)), ("b".into(), assigned(right))];
                assert_eq!(find_double_assignment(&assignment).is_some(), is_shared, "{left:?} {right:?}");
            }
        }

        #[test]
        fn g_6_a_repeated_generation_is_rejected() {
            assert_eq!(outcome(&[(2, &["a"]), (2, &["b"])]), Outcome::Violated);
        }

        #[test]
        fn g_6_a_generation_may_repeat_if_its_record_was_lost() {
            for (unclean_by_default, wanted) in [(true, Outcome::NotChecked), (false, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(
                    group_config()
                        .with_node_setting("unclean.leader.election.enable", &unclean_by_default.to_string()),
                );
                trace
                    .coordinate(0)
                    .persist_group()
                    .assigned(2, &["a"])
                    .lose_group_record()
                    .assigned(2, &["b"]);
                assert_eq!(trace.outcome("group-owners"), wanted);
            }
        }

        #[test]
        fn a_group_whose_offsets_were_deleted_with_their_topic_ends_with_its_last_member() {
            for (has_committed_again, wanted) in [(false, Outcome::Held), (true, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(group_config());
                trace.coordinate(0).assigned(2, &["a"]).accepted("a", 2, 1).offset_deleted().commit_acked(1);
                if has_committed_again {
                    trace.accepted("a", 2, 1).commit_acked(1);
                }
                trace.world(CONSUMER, WorldEvent::Paused).assigned(1, &["b"]);
                assert_eq!(trace.outcome("group-owners"), wanted, "{has_committed_again}");
            }
        }

        #[test]
        fn late_reports_of_a_stale_coordinator_are_ignored() {
            let mut trace = TraceBuilder::started(group_config());
            trace.coordinate(0).assigned(2, &["a"]).coordinate(1).assigned(1, &["b"]);
            assert_eq!(trace.outcome("group-owners"), Outcome::Held);
        }

        #[test]
        fn kip_345_a_static_member_that_appears_twice_is_rejected() {
            for (is_static, wanted) in [(true, Outcome::Violated), (false, Outcome::Held)] {
                let mut config = group_config().with_group(|group| group.is_static = is_static);
                config.plan.hosts[CONSUMER as usize].name = "billing-0".to_owned();
                let mut trace = TraceBuilder::started(config);
                trace.coordinate(0).assigned(1, &["billing-0-x", "-billing-0-y"]);
                assert_eq!(trace.outcome("group-owners"), wanted);
            }
        }
    }

    mod epochs {
        use super::*;

        /// Runs a trace of these pairs of the group epoch and the epoch of the only member.
        fn outcome(steps: &[(i32, Option<i32>)]) -> Outcome {
            let mut trace = TraceBuilder::started(group_config());
            trace.coordinate(0);
            for (group, member) in steps.iter() {
                trace.update_members(*group, &[("a", *member, &[])]);
            }
            trace.outcome("group-epochs")
        }

        #[test]
        fn a_late_report_or_an_unknown_member_shows_that_a_group_restarted_before_a_coordinator_change() {
            let held = Outcome::Held;
            let violated = Outcome::Violated;
            for (is_reported, next, found, wanted) in
                [(false, 1, "c", held), (false, 1, "a", violated), (true, 1, "a", held), (true, 0, "a", held)]
            {
                let mut trace = TraceBuilder::started(group_config());
                trace
                    .coordinate(0)
                    .update_members(1, &[("a", Some(1), &[])])
                    .update_members(3, &[("a", None, &[]), ("b", Some(3), &[])]);
                trace.coordinate(1);
                if is_reported {
                    trace.update_members(0, &[]);
                }
                trace.coordinate(next);
                let members = vec![MemberSnapshot {
                    member: found.into(),
                    instance: None,
                    epoch: Some(1),
                    partitions: Vec::new(),
                }];
                trace.node(
                    next as u32,
                    Observation::GroupMembers { group: GROUP.into(), group_epoch: 1, is_all: true, members },
                );
                assert_eq!(trace.outcome("group-epochs"), wanted, "{found} at {next}");
            }
        }

        #[test]
        fn increasing_epochs_are_accepted() {
            assert_eq!(outcome(&[(1, Some(1)), (3, Some(1)), (3, Some(3))]), Outcome::Held);
            assert_eq!(outcome(&[(2, Some(2)), (2, Some(-2)), (2, Some(2))]), Outcome::Held, "away");
            assert_eq!(
                outcome(&[(2, Some(2)), (3, None), (4, Some(0))]),
                Outcome::Held,
                "the member rejoins"
            );
            assert_eq!(outcome(&[(5, Some(5)), (0, None), (1, Some(1))]), Outcome::Held, "another group");
        }

        #[test]
        fn a_new_coordinator_may_load_a_member_that_left_and_rejoined() {
            for (epoch, member, wanted) in
                [(3, 0, Outcome::Held), (3, 1, Outcome::Violated), (2, 0, Outcome::Violated)]
            {
                let mut trace = TraceBuilder::started(group_config());
                trace
                    .coordinate(0)
                    .update_members(2, &[("a", Some(2), &[])])
                    .load_members(epoch, &[("a", Some(member), &[])]);
                assert_eq!(trace.outcome("group-epochs"), wanted, "{epoch} {member}");
            }
        }

        #[test]
        fn g_6_a_decreasing_group_or_member_epoch_is_rejected() {
            assert_eq!(outcome(&[(3, Some(1)), (2, Some(1))]), Outcome::Violated);
            assert_eq!(outcome(&[(3, Some(3)), (3, Some(2))]), Outcome::Violated);
        }

        #[test]
        fn lost_epochs_may_repeat_if_the_configuration_allows_the_loss() {
            for (unclean_by_default, wanted) in [(true, Outcome::NotChecked), (false, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(
                    group_config()
                        .with_node_setting("unclean.leader.election.enable", &unclean_by_default.to_string()),
                );
                trace
                    .coordinate(0)
                    .persist_group()
                    .update_members(3, &[("a", Some(3), &[])])
                    .lose_group_record()
                    .update_members(2, &[("a", Some(2), &[])]);
                assert_eq!(trace.outcome("group-epochs"), wanted);
            }
        }

        #[test]
        fn g_3_a_member_ahead_of_its_group_is_rejected() {
            assert_eq!(outcome(&[(3, Some(4))]), Outcome::Violated);
        }
    }

    mod holders {
        use super::*;

        fn outcome(steps: &[&[Member<'_>]]) -> Outcome {
            let mut trace = TraceBuilder::started(group_config());
            trace.coordinate(0);
            for members in steps.iter() {
                trace.update_members(9, members);
            }
            trace.outcome("group-single-holder")
        }

        #[test]
        fn a_partition_that_was_revoked_first_is_accepted() {
            let first = [("a", Some(1), &[0, 1][..])];
            assert_eq!(outcome(&[&first, &[("a", Some(2), &[0])], &[("b", Some(2), &[1])]]), Outcome::Held);
            assert_eq!(outcome(&[&first, &[("a", None, &[]), ("a2", Some(2), &[0, 1])]]), Outcome::Held);
        }

        /// The re-elected broker's log may prevail in the end, and it then reports its state. Found by
        /// museum/swarm-groups with fences, seed 39.
        #[test]
        fn a_reelected_coordinator_is_not_checked_until_it_learns_of_its_election() {
            let mut trace = TraceBuilder::started(group_config());
            trace.coordinate(0).update_members(9, &[("a", Some(1), &[0])]);
            trace.elect_coordinator(None, 1).update_members(9, &[("a", None, &[])]);
            trace.elect_coordinator(Some(0), 2).update_members(9, &[("b", Some(2), &[0])]);
            assert_eq!(trace.outcome("group-single-holder"), Outcome::Held);
        }

        #[test]
        fn g_1_a_partition_with_two_members_is_rejected() {
            let first = [("a", Some(1), &[0, 1][..])];
            assert_eq!(outcome(&[&first, &[("b", Some(2), &[1])]]), Outcome::Violated);
        }
    }

    mod subscribed {
        use super::*;

        fn outcome(topic: &str) -> Outcome {
            let mut trace = TraceBuilder::started(group_config());
            let assignment = vec![("a".into(), vec![TopicPartition::new(topic, 0)])];
            trace.node(0, Observation::GroupTarget { group: GROUP.into(), group_epoch: 1, assignment });
            trace.outcome("group-subscribed")
        }

        #[test]
        fn a_topic_of_the_group_is_accepted() {
            assert_eq!(outcome("orders"), Outcome::Held);
        }

        #[test]
        fn g_2_an_unsubscribed_topic_is_rejected() {
            assert_eq!(outcome("payments"), Outcome::Violated);
        }
    }
}

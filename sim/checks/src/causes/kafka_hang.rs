//! `kafka-hang`: a follower, a reassignment, the quorum or a group is in a state that Kafka does not leave by itself.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::defects::Hang;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{ContributingEvent, EndOfRun, LogModel, Model};

use crate::anomaly::Subject;
use crate::causes::behaviour::{Explains, NO_PROGRESS};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

const fn situation(recorded_when: &'static str, source: &'static str) -> CauseRow {
    CauseRow { kind: CauseKind::KafkaHang, recorded_when, source }
}

impl Behaviour for Hang {
    const SITUATIONS: &[CauseRow] = &[
        situation(
            "A follower has records, and its log ends inside the leader's first batch.",
            "`Partition.appendRecordsToFollowerOrFutureReplica`",
        ),
        situation(
            "A reassignment has replaced another one, and both adds and removes a replica.",
            "`findings/replaced-reassignment-keeps-old-lists.sh`",
        ),
        situation(
            "Only a removed voter has the record of its removal, and no other voter can be elected without its vote.",
            "`QuorumState.isVoter`",
        ),
        situation(
            "The coordinator changes after a group was downgraded to the classic protocol, and before it has rebalanced.",
            "`ClassicGroup.fromConsumerGroup`",
        ),
        situation(
            "A member of a streams group has missed the response with its tasks, which is not repeated.",
            "`GroupMetadataManager.streamsGroupHeartbeat`",
        ),
    ];

    fn explains(&self) -> Explains {
        &[NO_PROGRESS]
    }

    fn text(&self) -> String {
        let (state, name) = match self {
            Hang::FollowerInsideBatch => (
                "a follower stopped fetching, because its log ends inside the leader's first batch",
                "follower-inside-batch",
            ),
            Hang::ReplacedReassignment => (
                "a reassignment replaced another one, and stays until it is cancelled",
                "replaced-reassignment",
            ),
            Hang::RemovedVoter => (
                "no controller can be elected, because only a removed voter knows of its removal",
                "removed-voter",
            ),
            Hang::DowngradedGroup => (
                "a new coordinator did not rebalance the group after its downgrade to the classic protocol",
                "downgraded-group",
            ),
            Hang::TasksSentOnce => {
                ("an instance missed the response with its tasks, which is not repeated", "tasks-sent-once")
            }
        };
        format!("{state} (Kafka's defect {name})")
    }
}

/// A downgrade of a group that no rebalance has followed.
#[derive(Debug, Clone)]
struct Downgrade {
    since: ContributingEvent,
    /// The change of the coordinator after it, if any.
    takeover: Option<ContributingEvent>,
}

/// Follows the start and the end of each hang, and labels those that last until the end of the run.
#[derive(Debug, Clone, Default)]
pub struct Hangs {
    /// The followers that have stopped, by log and host.
    followers: VecMap<(usize, HostId), ContributingEvent>,
    /// The reassignments that both add and remove a replica, by log.
    reassignments: VecMap<usize, ContributingEvent>,
    /// The last change of each controller's voter set.
    voter_changes: VecMap<HostId, ContributingEvent>,
    downgrades: VecMap<Arc<str>, Downgrade>,
    /// The members that do not know their tasks, by group and member id.
    unaware_members: VecMap<(Arc<str>, Arc<str>), ContributingEvent>,
}

/// Returns whether a reassignment both adds and removes a replica of this partition.
fn has_endless_reassignment(log: &LogModel) -> bool {
    log.partition.as_ref().is_some_and(|state| state.adding.iter().any(|node| state.removing.contains(node)))
}

impl Hangs {
    /// Processes one event.
    pub fn follow(&mut self, observed: Observed<'_>) {
        if let EventData::Node(observation) = &observed.event.data {
            self.observe_partitions(observation, observed);
            self.observe_members(observation, observed);
        }
    }

    /// Returns the hang that keeps partitions of this group without an owner now, if any.
    pub fn of_group(&self, group: &str) -> Option<Hang> {
        if self.downgrades.get(group).is_some_and(|downgrade| downgrade.takeover.is_some()) {
            return Some(Hang::DowngradedGroup);
        }
        self.unaware_members.keys().any(|(of, _)| **of == *group).then_some(Hang::TasksSentOnce)
    }

    fn observe_partitions(
        &mut self,
        observation: &Observation,
        Observed { event, step, model }: Observed<'_>,
    ) {
        if let Some(change) = &step.partition {
            let log = model.log(change.log);
            if has_endless_reassignment(log) {
                let what = format!("a reassignment of {} adds and removes the same replica", log.id);
                self.reassignments.entry(change.log).or_insert(ContributingEvent::event(event, what));
            } else {
                self.reassignments.remove(&change.log);
            }
        }
        let Some((index, host)) = step.log.zip(event.host) else { return };
        match observation {
            Observation::FollowerStopped { log } => {
                let what = format!("{} stops fetching {log}", model.name(host));
                self.followers.insert((index, host), ContributingEvent::event(event, what));
            }
            Observation::FetcherChanged { .. } | Observation::LogDeleted { .. } => {
                self.followers.remove(&(index, host));
            }
            Observation::BecameLeader { .. } => {
                for (group, downgrade) in self.downgrades.iter_mut() {
                    if model.offsets_log(group) == Some(index) {
                        let what = format!("{} becomes the coordinator of group {group}", model.name(host));
                        downgrade.takeover.get_or_insert(ContributingEvent::event(event, what));
                    }
                }
            }
            _ => {}
        }
    }

    fn observe_members(&mut self, observation: &Observation, Observed { event, model, .. }: Observed<'_>) {
        match observation {
            Observation::VotersChanged { voters, .. } => {
                let Some(host) = event.host else { return };
                let what = format!("{} adopts the voter set {:?}", model.name(host), state::node_ids(voters));
                self.voter_changes.insert(host, ContributingEvent::event(event, what));
            }
            Observation::GroupDowngraded { group } => {
                let since = ContributingEvent::event(event, format!("group {group} is downgraded"));
                self.downgrades.insert(group.clone(), Downgrade { since, takeover: None });
            }
            Observation::GroupAssigned { group, .. } | Observation::GroupEmpty { group } => {
                self.downgrades.remove(group);
            }
            Observation::TasksExchanged { group, member, is_unaware: true } => {
                let what = format!("{member} reports other tasks than group {group} has assigned to it");
                self.unaware_members
                    .insert((group.clone(), member.clone()), ContributingEvent::event(event, what));
            }
            Observation::TasksExchanged { group, member, is_unaware: false } => {
                self.unaware_members.remove(&(group.clone(), member.clone()));
            }
            Observation::GroupMembers { group, members, .. } => {
                self.downgrades.remove(group);
                for left in members.iter().filter(|member| member.epoch.is_none()) {
                    self.unaware_members.remove(&(group.clone(), left.member.clone()));
                }
            }
            _ => {}
        }
    }
}

impl Detector for Hangs {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, _: &mut Labels) {
        self.follow(observed);
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        let label = |hang: Hang, subject: Subject, since: &ContributingEvent| {
            Label::caused_by(hang, subject.whole(), since.clone()).stalling()
        };
        for ((log, _), since) in &self.followers {
            labels.add(label(Hang::FollowerInsideBatch, Subject::Isr(*log), since));
            if !model.is_writable(model.log(*log)) {
                labels.add(label(Hang::FollowerInsideBatch, Subject::Log(*log), since));
            }
        }
        for (log, since) in &self.reassignments {
            labels.add(label(Hang::ReplacedReassignment, Subject::Reassignment(*log), since));
        }
        if let Some(since) = model.blocking_removed_voter().and_then(|host| self.voter_changes.get(&host)) {
            labels.add(label(Hang::RemovedVoter, Subject::Quorum, since));
        }
        for (group, Downgrade { since, takeover }) in &self.downgrades {
            if let Some(takeover) = takeover {
                let stall = label(Hang::DowngradedGroup, Subject::Group(group.clone()), since);
                labels.add(stall.with_responsible([takeover.clone()]));
            }
        }
        for ((group, _), since) in &self.unaware_members {
            labels.add(label(Hang::TasksSentOnce, Subject::Group(group.clone()), since));
        }
    }
}

//! Partition leader election and ISR updates.

use super::configs::effective_broker_config;
use super::reassignment::{Assignment, try_complete};
use super::{ControllerContext, elr};
use crate::config::TopicConfig;
use crate::defects::Defect;
use crate::ids::{NodeId, TopicId, Uuid};
use crate::metadata::{
    LeaderRecoveryState, MetadataImage, MetadataRecord, PartitionChangeRecord, PartitionRegistration,
    TopicImage,
};

/// Returns a topic's effective config. Values are validated on creation. If one is still invalid, the
/// broker's defaults are used.
pub(super) fn effective_topic_config(context: ControllerContext<'_>, topic: &str) -> TopicConfig {
    let broker = effective_broker_config(context);
    let mut config =
        TopicConfig::resolve(&broker, context.image.topic_config(topic)).unwrap_or_else(|_| TopicConfig {
            min_insync_replicas: broker.min_insync_replicas,
            unclean_leader_election: broker.unclean_leader_election,
            ..TopicConfig::default()
        });
    if context.defects.has(Defect::ControllerIgnoresMinIsr) {
        config.min_insync_replicas = 1;
    }
    config
}

/// The type of a leader election (`PartitionChangeBuilder.Election`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Election {
    /// Keeps the current leader if it can still lead, otherwise elects the first replica in the ISR that can.
    Online,
    /// Elects the preferred replica if it can lead, even if the current leader is still available.
    Preferred,
    /// Like `Online`, but as a last resort elects any replica that can lead
    /// (`unclean.leader.election.enable`).
    Unclean,
}

/// The set of replicas from which a leader was elected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeaderSource {
    /// The elected leader was in the ISR, so the election is clean.
    Isr,
    /// The leader is in the ELR. It has all acknowledged records and becomes the only ISR member.
    Elr,
    /// The leader is in neither the ISR nor the ELR. It becomes the only ISR member and may lack acknowledged
    /// records.
    Unclean,
}

/// A builder for a change to one partition's state (`PartitionChangeBuilder`).
/// [`PartitionChangeBuilder::build`] computes the record to write. Source: CTL-5.
#[derive(Debug)]
pub(super) struct PartitionChangeBuilder<'a> {
    topic_id: TopicId,
    number: i32,
    partition: &'a PartitionRegistration,
    target: Assignment,
    target_isr: Vec<NodeId>,
    target_recovery: LeaderRecoveryState,
    election: Election,
    /// `min.insync.replicas` of the topic.
    min_isr: usize,
    /// Whether eligible leader replicas (ELR) are enabled.
    elr_enabled: bool,
    /// Whether the leader epoch rises when the ISR shrinks, as brokers in ZooKeeper mode expect (KIP-866).
    bumps_epoch_on_shrink: bool,
    /// Whether a reassignment waits for all its target replicas.
    awaits_all_replicas: bool,
    /// A replica that may have lost the tail of its log in an unclean shutdown.
    unclean_shutdown: Option<NodeId>,
    /// Whether the last known leader is elected even if it cannot lead (injected bug R12b, KAFKA-19522).
    elects_fenced_last_leader: bool,
    /// Whether a replica stays in the ELR after an unclean shutdown (injected bug R12).
    keeps_unclean_in_elr: bool,
    /// Replicas whose log directories are offline. They cannot lead (KIP-858).
    offline: Vec<NodeId>,
    /// A replica that was assigned to another log directory, and that directory's id.
    new_directory: Option<(NodeId, Uuid)>,
    /// The metadata before the change.
    image: &'a MetadataImage,
}

impl<'a> PartitionChangeBuilder<'a> {
    /// Creates a builder that changes nothing yet. The election type is online or unclean, depending on the
    /// topic's config.
    pub(super) fn new(
        context: ControllerContext<'a>,
        topic: &TopicImage,
        number: i32,
        partition: &'a PartitionRegistration,
    ) -> Self {
        let settings = effective_topic_config(context, &topic.name);
        let is_offline = |id: &NodeId| {
            context.image.broker(*id).is_some_and(|broker| !broker.has_online_dir(partition.directory(*id)))
        };
        PartitionChangeBuilder {
            offline: partition.replicas.iter().copied().filter(is_offline).collect(),
            new_directory: None,
            image: context.image,
            topic_id: topic.id,
            number,
            partition,
            target: Assignment::of(partition),
            target_isr: partition.isr.clone(),
            target_recovery: partition.leader_recovery_state,
            min_isr: usize::try_from(settings.min_insync_replicas).unwrap_or(1).max(1),
            elr_enabled: elr::is_enabled(context),
            bumps_epoch_on_shrink: context.image.migration.is_in_progress(),
            awaits_all_replicas: context.settings.release.behaviour().reassignment_awaits_all_replicas,
            unclean_shutdown: None,
            elects_fenced_last_leader: context.defects.has(Defect::FencedLastKnownLeader),
            keeps_unclean_in_elr: context.defects.has(Defect::UncleanBrokerStaysEligible),
            election: if settings.unclean_leader_election { Election::Unclean } else { Election::Online },
        }
    }

    /// Sets the target ISR.
    pub(super) fn target_isr(mut self, isr: Vec<NodeId>) -> Self {
        self.target_isr = isr;
        self
    }

    /// Marks a replica as having possibly lost the tail of its log, which keeps it out of the ELR (KIP-966).
    pub(super) fn unclean_shutdown(mut self, replica: Option<NodeId>) -> Self {
        self.unclean_shutdown = if self.keeps_unclean_in_elr { None } else { replica };
        self
    }

    /// Sets the target replicas, including those being added and removed.
    pub(super) fn target_assignment(mut self, assignment: Assignment) -> Self {
        self.target = assignment;
        self
    }

    /// Sets a replica's log directory. If the directory is offline, the replica is removed from the ISR. One that
    /// comes online cannot lead before the next change (`ReplicationControlManager.LeaderAcceptor`).
    pub(super) fn directory(mut self, replica: NodeId, directory: Uuid, is_online: bool) -> Self {
        self.new_directory = Some((replica, directory));
        if !is_online {
            self.offline.push(replica);
            self.target_isr.retain(|id| *id != replica);
        }
        self
    }

    /// Returns the log directories of the target replicas, or `None` if they are unchanged.
    fn directories(&self) -> Option<Vec<Uuid>> {
        if self.new_directory.is_none() && self.partition.directories.is_empty() {
            return None;
        }
        let of = |id: &NodeId| {
            if !self.partition.replicas.contains(id) {
                return self.image.default_directory(*id);
            }
            let moved = self.new_directory.filter(|(replica, _)| replica == id);
            moved.map_or(self.partition.directory(*id), |(_, to)| to)
        };
        Some(self.target.replicas.iter().map(of).collect()).filter(|now| *now != self.partition.directories)
    }

    /// Sets the target leader recovery state.
    pub(super) fn target_recovery(mut self, state: LeaderRecoveryState) -> Self {
        self.target_recovery = state;
        self
    }

    /// Sets the election type, overriding the topic's config.
    pub(super) fn election(mut self, election: Election) -> Self {
        self.election = election;
        self
    }

    /// Elects a leader and returns it with its origin. Candidates are tried in this order: the preferred
    /// replica (in a preferred election); the current leader; the first replica in the ISR, or in the ELR if
    /// the ISR is empty; the last known leader; and, in an unclean election, the first replica that can lead.
    fn elect(
        &self,
        eligible: &[NodeId],
        can_lead: &impl Fn(NodeId) -> bool,
    ) -> Option<(NodeId, LeaderSource)> {
        let in_sync = |n: &NodeId| self.target_isr.contains(n) && can_lead(*n);
        let is_eligible = |n: &NodeId| self.target_isr.is_empty() && eligible.contains(n) && can_lead(*n);
        let clean = |n: NodeId| {
            if in_sync(&n) {
                Some((n, LeaderSource::Isr))
            } else if is_eligible(&n) {
                Some((n, LeaderSource::Elr))
            } else {
                None
            }
        };
        let replicas = &self.target.replicas;
        let preferred = if self.election == Election::Preferred { replicas.first().copied() } else { None };
        preferred
            .and_then(clean)
            .or_else(|| self.partition.leader.and_then(clean))
            .or_else(|| replicas.iter().copied().find_map(clean))
            .or_else(|| self.last_known_leader(eligible, can_lead).map(|n| (n, LeaderSource::Unclean)))
            .or_else(|| {
                let any = replicas.iter().copied().find(|n| can_lead(*n));
                if self.election == Election::Unclean {
                    any.map(|n| (n, LeaderSource::Unclean))
                } else {
                    None
                }
            })
    }

    /// Returns the last known leader if both the ISR and the ELR are empty and it can lead. It may have lost
    /// the tail of its log, so this counts as an unclean election. Up to 4.0 Kafka elected it even if it
    /// could not lead (KAFKA-19522).
    fn last_known_leader(&self, eligible: &[NodeId], can_lead: &impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let [last] = self.partition.last_known_elr[..] else { return None };
        let is_needed = self.elr_enabled && self.target_isr.is_empty() && eligible.is_empty();
        if is_needed && (can_lead(last) || self.elects_fenced_last_leader) { Some(last) } else { None }
    }

    /// Returns the ELR after this change. If ELR has been disabled, returns the previous ELR: its members can
    /// still be elected by this change, which then clears the ELR.
    fn eligible(&self) -> Vec<NodeId> {
        let before = self.partition;
        let replicas = &self.target.replicas;
        let isr = &self.target_isr;
        if self.elr_enabled {
            elr::eligible_after(before, replicas, isr, self.min_isr, self.unclean_shutdown)
        } else {
            before.elr.clone()
        }
    }

    /// Returns the record to write, or `None` if nothing changes. Without ELR the ISR never becomes empty:
    /// the last member stays, even if it cannot lead (CTL-6). A change that adds the last new replica of a
    /// reassignment to the ISR completes the reassignment (CTL-7).
    pub(super) fn build(mut self, can_lead: impl Fn(NodeId) -> bool) -> Option<PartitionChangeRecord> {
        if let Some((replicas, isr)) = try_complete(&self.target, &self.target_isr, self.awaits_all_replicas)
        {
            self.target = Assignment::stable(replicas);
            self.target_isr = isr;
        }
        let before = self.partition;
        let mut eligible = self.eligible();
        let elected = self.elect(&eligible, &|id| can_lead(id) && !self.offline.contains(&id));
        let leader = elected.map(|(leader, _)| leader);
        let mut record = PartitionChangeRecord::new(self.topic_id, self.number);
        if leader != before.leader {
            record.leader = Some(leader);
        }
        record.directories = self.directories();
        self.target.record_changes(before, &mut record);
        let mut isr = self.target_isr;
        let mut recovery = self.target_recovery;
        match elected {
            Some((leader, LeaderSource::Elr)) => {
                isr = vec![leader];
                eligible.retain(|n| *n != leader);
            }
            Some((leader, LeaderSource::Unclean)) => {
                isr = vec![leader];
                recovery = LeaderRecoveryState::Recovering;
                eligible.clear();
            }
            Some((_, LeaderSource::Isr)) | None => {}
        }
        if !self.elr_enabled {
            eligible.clear();
            if isr.is_empty() {
                isr.clone_from(&before.isr);
            }
        }
        if self.bumps_epoch_on_shrink && before.isr.iter().any(|member| !isr.contains(member)) {
            record.leader = Some(leader);
        }
        let last_known = elr::last_known_after(before, &self.target.replicas, leader, self.elr_enabled);
        let unless_same = |now: Vec<NodeId>, then: &[NodeId]| (now != then).then_some(now);
        record.isr = unless_same(isr, &before.isr);
        record.elr = unless_same(eligible, &before.elr);
        record.last_known_elr = unless_same(last_known, &before.last_known_elr);
        if recovery != before.leader_recovery_state {
            record.leader_recovery_state = Some(recovery);
        }
        (!record.is_noop()).then_some(record)
    }
}

/// A change in a broker's availability that affects its partitions.
#[derive(Debug, Clone, Copy)]
enum BrokerChange {
    /// The broker is removed from every ISR and cannot lead.
    Down(NodeId),
    /// The broker may have lost the tails of its logs. It is removed from every ISR and ELR and cannot lead.
    UncleanShutdown(NodeId),
    /// The broker is being unfenced. It can lead, although the metadata image still shows it as fenced.
    Unfenced(NodeId),
}

/// Returns the change records for every partition affected by a change in a broker's availability. Source:
/// `ReplicationControlManager.generateLeaderAndIsrUpdates`.
///
/// Differs from Kafka: a broker that is unfenced during its controlled shutdown cannot lead. Kafka allows it,
/// since its brokers never make that request.
fn leader_and_isr_updates(
    context: ControllerContext<'_>,
    broker_change: BrokerChange,
) -> Vec<MetadataRecord> {
    let image = context.image;
    let (removed, unclean_shutdown, unfenced) = match broker_change {
        BrokerChange::Down(broker) => (Some(broker), None, None),
        BrokerChange::UncleanShutdown(broker) => (Some(broker), Some(broker), None),
        BrokerChange::Unfenced(broker) => (None, None, Some(broker)),
    };
    let elr_enabled = elr::is_enabled(context);
    let stays = |n: NodeId| image.broker(n).is_some_and(|b| !b.in_controlled_shutdown);
    let can_lead = |n: NodeId| Some(n) != removed && (image.is_active(n) || Some(n) == unfenced && stays(n));
    let is_affected = |p: &PartitionRegistration| match broker_change {
        BrokerChange::Down(broker) => p.isr.contains(&broker),
        BrokerChange::UncleanShutdown(broker) => {
            p.isr.contains(&broker) || elr_enabled && p.elr.contains(&broker)
        }
        BrokerChange::Unfenced(_) => p.leader.is_none(),
    };
    image
        .partitions()
        .filter(|(_, _, partition)| is_affected(partition))
        .filter_map(|(topic, number, partition)| {
            let isr = partition.isr.iter().copied().filter(|n| Some(*n) != removed).collect();
            let skips_election = matches!(broker_change, BrokerChange::Down(broker) if partition.leader == Some(broker))
                && context.defects.has(Defect::NoElectionOnFencing);
            let change = PartitionChangeBuilder::new(context, topic, number, partition).target_isr(isr).unclean_shutdown(unclean_shutdown);
            change.build(|n| can_lead(n) && !skips_election)
        })
        .map(MetadataRecord::from)
        .collect()
}

/// Returns the records for a broker that is fenced, shutting down, or replaced by a new incarnation after a
/// clean shutdown. It is removed from every ISR, and the partitions it led get another leader or none
/// (CTL-6).
pub(super) fn on_broker_down(context: ControllerContext<'_>, broker: NodeId) -> Vec<MetadataRecord> {
    leader_and_isr_updates(context, BrokerChange::Down(broker))
}

/// Returns the records for a broker that registers after an unclean shutdown and may have lost the tails of
/// its logs. It is removed from every ISR and ELR (KIP-966).
pub(super) fn on_unclean_shutdown(context: ControllerContext<'_>, broker: NodeId) -> Vec<MetadataRecord> {
    leader_and_isr_updates(context, BrokerChange::UncleanShutdown(broker))
}

/// Returns the records for a broker that is unfenced. Leaderless partitions may get a leader, uncleanly where
/// that is enabled.
pub(super) fn on_broker_unfenced(context: ControllerContext<'_>, broker: NodeId) -> Vec<MetadataRecord> {
    leader_and_isr_updates(context, BrokerChange::Unfenced(broker))
}

/// Returns a recovered partition with leader and partition epoch 1 and an empty ELR.
#[cfg(test)]
pub(super) fn registration(replicas: &[i32], isr: &[i32], leader: Option<i32>) -> PartitionRegistration {
    let nodes = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
    let first = crate::testing::partition_registration(nodes(replicas), nodes(isr), leader.map(NodeId));
    PartitionRegistration { leader_epoch: 1, partition_epoch: 1, ..first }
}

/// Returns a change builder for partition 0 of a topic without configs.
#[cfg(test)]
pub(super) fn change_of(partition: &PartitionRegistration) -> PartitionChangeBuilder<'_> {
    let image = Box::leak(Box::default());
    let settings = Box::leak(Box::default());
    let defects = Box::leak(Box::default());
    let topic =
        TopicImage { name: "t".into(), id: crate::ids::Uuid::from_u128(5), partitions: Default::default() };
    let context = ControllerContext { image, node_id: None, settings, defects };
    PartitionChangeBuilder::new(context, &topic, 0, partition)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn an_available_leader_stays_even_if_it_is_not_preferred() {
        let p = registration(&[1, 2, 3], &[1, 2, 3], Some(3));
        assert_eq!(change_of(&p).election(Election::Unclean).build(|_| true), None);
    }

    #[test]
    fn a_new_leader_is_the_first_replica_of_the_isr_that_can_lead() {
        let p = registration(&[3, 1, 2], &[1, 2, 3], Some(3));
        let record = change_of(&p).target_isr(nodes(&[1, 2])).build(|n| n != NodeId(3));
        let record = record.unwrap();
        assert_eq!((record.leader, record.isr), (Some(Some(NodeId(1))), Some(nodes(&[1, 2]))));
        assert_eq!(record.leader_recovery_state, None);
    }

    #[test]
    fn the_last_isr_member_stays_in_the_isr_but_loses_leadership() {
        let p = registration(&[1, 2], &[1], Some(1));
        let record = change_of(&p).target_isr(vec![]).build(|n| n == NodeId(2)).unwrap();
        assert_eq!((record.leader, record.isr), (Some(None), None));
    }

    #[test]
    fn an_unclean_leader_is_the_only_isr_member_and_is_recovering() {
        let p = registration(&[1, 2], &[1], Some(1));
        let record = change_of(&p).target_isr(vec![]).election(Election::Unclean);
        let record = record.build(|n| n == NodeId(2)).unwrap();
        assert_eq!((record.leader, record.isr), (Some(Some(NodeId(2))), Some(nodes(&[2]))));
        assert_eq!(record.leader_recovery_state, Some(LeaderRecoveryState::Recovering));
    }

    #[test]
    fn unclean_election_is_the_last_resort() {
        let p = registration(&[1, 2, 3], &[3], None);
        let record = change_of(&p).election(Election::Unclean).build(|_| true).unwrap();
        assert_eq!((record.leader, record.leader_recovery_state), (Some(Some(NodeId(3))), None));
    }

    #[test]
    fn a_preferred_election_replaces_an_available_leader() {
        let p = registration(&[1, 2, 3], &[1, 2, 3], Some(3));
        let preferred =
            |can_lead: fn(NodeId) -> bool| change_of(&p).election(Election::Preferred).build(can_lead);
        assert_eq!(preferred(|_| true).unwrap().leader, Some(Some(NodeId(1))));
        // Broker 1 cannot lead, so broker 3 stays leader. Broker 2 is not preferred over it.
        assert_eq!(preferred(|n| n != NodeId(1)), None);
    }

    /// Returns a change builder for a partition with min.insync.replicas=2 and ELR enabled.
    fn eligible(p: &PartitionRegistration) -> PartitionChangeBuilder<'_> {
        PartitionChangeBuilder { min_isr: 2, elr_enabled: true, ..change_of(p) }
    }

    #[test]
    fn elr_1_with_eligible_replicas_the_isr_may_become_empty() {
        let p = registration(&[1, 2, 3], &[1], Some(1));
        let record = eligible(&p).target_isr(vec![]).build(|n| n != NodeId(1)).unwrap();
        assert_eq!((record.leader, record.isr), (Some(None), Some(vec![])));
        assert_eq!((record.elr, record.last_known_elr), (Some(nodes(&[1])), Some(nodes(&[1]))));
    }

    #[test]
    fn an_eligible_replica_leads_and_becomes_the_isr() {
        let mut p = registration(&[1, 2, 3], &[], None);
        p.elr = nodes(&[2, 1]);
        p.last_known_elr = nodes(&[1]);
        let record = eligible(&p).build(|n| n != NodeId(1)).unwrap();
        assert_eq!((record.leader, record.isr), (Some(Some(NodeId(2))), Some(nodes(&[2]))));
        assert_eq!((record.elr, record.last_known_elr), (Some(nodes(&[1])), Some(vec![])));
        assert_eq!(record.leader_recovery_state, None, "nothing is lost");
    }

    #[test]
    fn after_elr_is_disabled_its_members_can_be_elected_only_by_the_next_change() {
        let mut p = registration(&[1, 2, 3], &[], None);
        p.elr = nodes(&[1, 2]);
        p.last_known_elr = nodes(&[1]);
        let record = change_of(&p).build(|n| n == NodeId(2)).unwrap();
        assert_eq!(
            (record.leader, record.isr, record.elr),
            (Some(Some(NodeId(2))), Some(nodes(&[2])), Some(vec![]))
        );
        let record = change_of(&p).build(|n| n == NodeId(3)).unwrap();
        assert_eq!((record.leader, record.isr, record.elr), (None, None, Some(vec![])));
        p.elr = vec![];
        assert_eq!(change_of(&p).build(|_| true), None, "the recorded last known leader must be ignored");
    }

    #[test]
    fn no_elr_member_is_elected_while_the_isr_is_not_empty() {
        let mut p = registration(&[1, 2, 3], &[2], None);
        p.elr = nodes(&[1]);
        assert_eq!(eligible(&p).build(|n| n == NodeId(1)), None);
    }

    #[test]
    fn the_last_known_leader_leads_only_if_it_can() {
        let mut p = registration(&[1, 2, 3], &[], None);
        p.last_known_elr = nodes(&[1]);
        assert_eq!(eligible(&p).build(|n| n == NodeId(2)), None, "KAFKA-19522");
        let record = eligible(&p).build(|_| true).unwrap();
        assert_eq!((record.leader, record.isr), (Some(Some(NodeId(1))), Some(nodes(&[1]))));
        assert_eq!(record.leader_recovery_state, Some(LeaderRecoveryState::Recovering));
        let defective = PartitionChangeBuilder { elects_fenced_last_leader: true, ..eligible(&p) };
        assert_eq!(defective.build(|_| false).unwrap().leader, Some(Some(NodeId(1))), "R12b");
    }

    #[test]
    fn an_uncleanly_shut_down_replica_leaves_the_isr_and_the_elr() {
        let p = registration(&[1, 2, 3], &[1], Some(1));
        let removed =
            |p| eligible(p).target_isr(vec![]).unclean_shutdown(Some(NodeId(1))).build(|_| false).unwrap();
        let record = removed(&p);
        assert_eq!((record.isr, record.elr, record.last_known_elr), (Some(vec![]), None, Some(nodes(&[1]))));
        let defective = PartitionChangeBuilder { keeps_unclean_in_elr: true, ..eligible(&p) };
        let record = defective.target_isr(vec![]).unclean_shutdown(Some(NodeId(1))).build(|_| false).unwrap();
        assert_eq!(record.elr, Some(nodes(&[1])), "R12");
    }

    #[test]
    fn an_unclean_election_clears_the_elr() {
        let mut p = registration(&[1, 2, 3], &[], None);
        p.elr = nodes(&[1]);
        p.last_known_elr = nodes(&[1]);
        let record = eligible(&p).election(Election::Unclean).build(|n| n == NodeId(3)).unwrap();
        assert_eq!(
            (record.isr, record.elr, record.last_known_elr),
            (Some(nodes(&[3])), Some(vec![]), Some(vec![]))
        );
        assert_eq!(record.leader_recovery_state, Some(LeaderRecoveryState::Recovering));
    }
}

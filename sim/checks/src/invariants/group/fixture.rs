//! Constructed traces of the group `billing`, which has one member on the consumer's host.

use std::sync::Arc;

use broker::group::OFFSETS_TOPIC;
use broker::ids::{LogId, NodeId, Offset, TopicId, TopicPartition};
use broker::time::Instant;
use broker::trace::{
    AppendRole, Election, LeaderView, MemberSnapshot, MetadataEvent, Observation, PartitionSnapshot,
    TruncationReason,
};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use state::{CheckerConfig, GroupSpec};

use crate::fixture::{CONSUMER, DELETE_TOPIC, TraceBuilder, batch, config, partition};

pub const GROUP: &str = "billing";

pub fn group_config() -> CheckerConfig {
    let group = GroupSpec {
        members: vec![HostId(CONSUMER)],
        topics: vec!["orders".to_owned()],
        feature: Some(broker::metadata::GROUP_VERSION),
        ..GroupSpec::default()
    };
    CheckerConfig { groups: state::GroupSpecs::new([(GROUP.to_owned(), group)].into()), ..config() }
}

/// A member of a consumer group: its name, its epoch (`None` if it has left) and its partitions.
pub type Member<'a> = (&'a str, Option<i32>, &'a [i32]);

fn offsets() -> LogId {
    LogId { partition: TopicPartition::new(OFFSETS_TOPIC, 0), topic_id: TopicId::from_u128(78) }
}

impl TraceBuilder {
    /// Elects this broker leader of the only partition of the offsets topic, and makes it take over.
    pub fn coordinate(&mut self, leader: i32) -> &mut TraceBuilder {
        self.elect_coordinator(Some(leader), leader).become_coordinator(leader as u32, leader, 0)
    }

    /// Makes this broker take over as the leader of the offsets topic's partition.
    pub fn become_coordinator(&mut self, host: u32, epoch: i32, epoch_start: Offset) -> &mut TraceBuilder {
        let log = offsets();
        let leader_epoch = epoch;
        let partition_epoch = epoch;
        self.node(host, Observation::BecameLeader { log, leader_epoch, partition_epoch, epoch_start })
    }

    /// Elects a leader for the offsets topic's partition, without the broker learning of it yet.
    pub fn elect_coordinator(&mut self, leader: Option<i32>, epoch: i32) -> &mut TraceBuilder {
        self.change_coordinator(Election::Clean, leader, epoch)
    }

    /// Elects broker 1 uncleanly, without the record of [`TraceBuilder::persist_group`]. Broker 0 then
    /// truncates that record and leads again.
    pub fn lose_group_record(&mut self) -> &mut TraceBuilder {
        self.change_coordinator(Election::Unclean, Some(1), 1).become_coordinator(1, 1, 0);
        let reason = TruncationReason::DivergingEpoch;
        self.node(0, Observation::Truncated { log: offsets(), from: 1, to: 0, reason });
        self.elect_coordinator(Some(0), 2).become_coordinator(0, 2, 0)
    }

    /// Gives a broker an empty replica of the offsets topic's partition.
    pub fn create_offsets_log(&mut self, host: u32) -> &mut TraceBuilder {
        self.node(host, Observation::LogCreated { log: offsets() })
    }

    /// Makes broker 0, the coordinator in epoch 0, append a record.
    pub fn append_group_record(&mut self) -> &mut TraceBuilder {
        self.node(
            0,
            Observation::Appended { log: offsets(), role: AppendRole::Leader(0), batch: batch(0, 1, 0, 1) },
        )
    }

    /// Makes broker 0, the coordinator in epoch 0, append a record and commit it.
    pub fn persist_group(&mut self) -> &mut TraceBuilder {
        self.append_group_record();
        let isr = vec![NodeId(0)];
        let view = LeaderView { leader_epoch: 0, isr: isr.clone(), maximal_isr: isr, min_isr: 1 };
        let log = offsets();
        let leader = Some(view);
        self.node(0, Observation::HighWatermark { log, from: 0, to: 1, log_start: 0, log_end: 1, leader })
    }

    fn change_coordinator(
        &mut self,
        election: Election,
        leader: Option<i32>,
        epoch: i32,
    ) -> &mut TraceBuilder {
        let log = offsets();
        let brokers = vec![NodeId(0), NodeId(1), NodeId(2)];
        let state = PartitionSnapshot {
            leader: leader.map(NodeId),
            leader_epoch: epoch,
            partition_epoch: epoch,
            replicas: brokers.clone(),
            isr: brokers,
            min_isr: 1,
            elr: vec![],
            last_known_elr: vec![],
            adding: vec![],
            removing: vec![],
            is_recovering: false,
        };
        self.commit_metadata(MetadataEvent::PartitionChanged { log, election, state })
    }

    /// Commits an assignment. Each name is a member that gets partition 0, or nothing if the name starts with
    /// a dash.
    pub fn assigned(&mut self, generation: i32, members: &[&str]) -> &mut TraceBuilder {
        let assigned = |name: &&str| if name.starts_with('-') { Vec::new() } else { vec![partition()] };
        let assignment =
            members.iter().map(|name| (Arc::from(name.trim_start_matches('-')), assigned(name))).collect();
        self.node(0, Observation::GroupAssigned { group: GROUP.into(), generation, assignment })
    }

    /// Commits the state of some members of a consumer group: their epochs (`None` if they have left) and
    /// partitions.
    pub fn update_members(&mut self, group_epoch: i32, members: &[Member<'_>]) -> &mut TraceBuilder {
        self.members(group_epoch, false, members)
    }

    /// Makes a coordinator load the state of all members of a consumer group from the log.
    pub fn load_members(&mut self, group_epoch: i32, members: &[Member<'_>]) -> &mut TraceBuilder {
        self.members(group_epoch, true, members)
    }

    fn members(&mut self, group_epoch: i32, is_all: bool, members: &[Member<'_>]) -> &mut TraceBuilder {
        let member = |(member, epoch, numbers): &Member<'_>| {
            let log = |number: &i32| LogId {
                partition: TopicPartition::new("orders", *number),
                topic_id: TopicId::from_u128(7),
            };
            MemberSnapshot {
                instance: None,
                member: Arc::from(*member),
                epoch: *epoch,
                partitions: numbers.iter().map(log).collect(),
            }
        };
        let members = members.iter().map(member).collect();
        self.node(0, Observation::GroupMembers { group: GROUP.into(), group_epoch, is_all, members })
    }

    /// Makes a coordinator accept an offset commit.
    pub fn accepted(&mut self, member: &str, generation: i32, offset: Offset) -> &mut TraceBuilder {
        let group = GROUP.into();
        let member = Arc::from(member);
        let partition = partition();
        self.node(0, Observation::OffsetCommitAccepted { group, partition, offset, member, generation })
    }

    /// Makes a coordinator remove the offset because the topic was deleted.
    pub fn offset_deleted(&mut self) -> &mut TraceBuilder {
        self.node(0, Observation::OffsetForgotten { group: GROUP.into(), partition: partition() })
    }

    /// Acknowledges an offset commit to the member.
    pub fn commit_acked(&mut self, offset: Offset) -> &mut TraceBuilder {
        let offsets = vec![(partition(), offset)];
        self.client(CONSUMER, HistoryEvent::OffsetsCommitted { group: GROUP.into(), offsets })
    }

    /// Gives the member broker 0's response to an OffsetFetch request sent at `sent_at`.
    pub fn offset_fetched(&mut self, requested_at: Instant, offset: Option<Offset>) -> &mut TraceBuilder {
        let offsets = vec![(partition(), offset)];
        let group = GROUP.into();
        let by = NodeId(0);
        self.client(CONSUMER, HistoryEvent::OffsetsFetched { group, by, sent_at: requested_at, offsets })
    }

    pub fn positioned(&mut self, offset: Offset) -> &mut TraceBuilder {
        self.move_to(offset, PositionReason::Start)
    }

    /// Changes the position of the consumer.
    pub fn move_to(&mut self, offset: Offset, reason: PositionReason) -> &mut TraceBuilder {
        self.client(CONSUMER, HistoryEvent::Positioned { partition: partition(), offset, reason })
    }

    /// Deletes and re-creates the topic. The member learns of it if `is_known`.
    pub fn replace_topic(&mut self, is_known: bool) -> &mut TraceBuilder {
        let topic = "orders".to_owned();
        let topic_id = TopicId::from_u128(9);
        self.fire_admin_fault(DELETE_TOPIC)
            .delete_topic()
            .commit_metadata(MetadataEvent::TopicCreated { topic: topic.clone(), topic_id });
        if is_known {
            self.client(CONSUMER, HistoryEvent::TopicReplaced { topic, topic_id });
        }
        self
    }

    pub fn owns(&mut self, generation: i32, partitions: Vec<TopicPartition>) -> &mut TraceBuilder {
        self.client(CONSUMER, HistoryEvent::GroupAssigned { group: GROUP.into(), generation, partitions })
    }
}

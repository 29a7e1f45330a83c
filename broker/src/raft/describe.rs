//! DescribeQuorum: reports the leader, voters and observers, and their replication progress (KIP-595,
//! KIP-836, KIP-853).

use super::messages::{metadata_topic, wire_id};
use super::state::RaftState;
use super::voters::Voter;
use crate::collections::VecMap;
use crate::idle::IdleTimers;
use crate::ids::{METADATA_TOPIC, NodeId, Offset, Uuid};
use crate::io::{Address, Listener};
use crate::metadata::listener_name;
use crate::time::{Duration, Instant};
use crate::wire::messages::describe_quorum_response::{
    Listener as WireListener, Node, PartitionData, ReplicaState, TopicData,
};
use crate::wire::messages::{BrokerId, DescribeQuorumRequest, DescribeQuorumResponse};
use crate::wire::{ErrorCode, StrBytes};

/// How long an observer is still reported after its last fetch (`LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
const OBSERVER_SESSION: Duration = Duration::from_secs(300);

/// The replication progress of one voter or observer, as tracked by the leader.
#[derive(Debug, Clone)]
pub struct Progress {
    /// The replica's directory id.
    pub directory_id: Uuid,
    /// The replica's log end offset at its last fetch.
    pub end: Offset,
    fetched_at: Instant,
    last_fetch_leader_end: Offset,
    /// The last time at which the replica was caught up with the leader.
    pub caught_up_at: Option<Instant>,
}

/// The progress of every replica that has fetched in the leader's epoch.
#[derive(Debug, Clone, Default)]
pub struct ReplicaProgress {
    replicas: VecMap<NodeId, Progress>,
}

/// A read-only view of the state that only the quorum leader has.
#[derive(Debug, Clone, Copy)]
pub struct LeaderStatus<'a> {
    /// Whether the leader has appended its LeaderChange record.
    pub has_started: bool,
    /// The high watermark, or `None` until the LeaderChange record is committed.
    pub high_watermark: Option<Offset>,
    /// The progress of the other replicas.
    pub progress: &'a ReplicaProgress,
}

impl ReplicaProgress {
    /// Records a fetch at `offset` from a replica whose log is a prefix of the leader's, which ends at
    /// `leader_end`.
    ///
    /// The replica is caught up as of now if it has the whole log. It was caught up as of its previous fetch
    /// if it has reached the leader's log end offset of that time (KIP-836).
    pub fn record_fetch(
        &mut self,
        replica: NodeId,
        directory_id: Uuid,
        offset: Offset,
        leader_end: Offset,
        now: Instant,
    ) {
        // Progress recorded for another directory id does not apply to this disk.
        let before = self.replicas.get(&replica).filter(|before| before.directory_id == directory_id);
        let caught_up_at = if offset >= leader_end {
            Some(now)
        } else {
            let had_all = before.filter(|b| offset >= b.last_fetch_leader_end).map(|b| b.fetched_at);
            had_all.max(before.and_then(|b| b.caught_up_at))
        };
        let progress = Progress {
            directory_id,
            end: offset,
            fetched_at: now,
            last_fetch_leader_end: leader_end,
            caught_up_at,
        };
        self.replicas.insert(replica, progress);
    }

    /// Lists the times at which the replicas last fetched and were caught up.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        for replica in self.replicas.values_mut() {
            idle.timer(&mut replica.fetched_at);
            if let Some(at) = &mut replica.caught_up_at {
                idle.timer(at);
            }
        }
    }

    /// Returns a replica's progress, or `None` if it has not fetched in this epoch.
    pub fn of(&self, replica: NodeId) -> Option<&Progress> {
        self.replicas.get(&replica)
    }

    fn describe(&self, replica: NodeId) -> ReplicaState {
        let Some(progress) = self.replicas.get(&replica) else { return replica_state(replica, -1) };
        replica_state(replica, progress.end)
            .with_replica_directory_id(progress.directory_id)
            .with_last_fetch_timestamp(progress.fetched_at.as_unix_ms())
            .with_last_caught_up_timestamp(progress.caught_up_at.map_or(-1, Instant::as_unix_ms))
    }
}

fn replica_state(replica: NodeId, end: Offset) -> ReplicaState {
    ReplicaState::default()
        .with_replica_id(BrokerId(replica.0))
        .with_log_end_offset(end)
        .with_last_fetch_timestamp(-1)
        .with_last_caught_up_timestamp(-1)
}

fn is_for_metadata_partition(request: &DescribeQuorumRequest) -> bool {
    let [topic] = request.topics.as_slice() else { return false };
    let [partition] = topic.partitions.as_slice() else { return false };
    topic.topic_name.0.as_str() == METADATA_TOPIC && partition.partition_index == 0
}

/// Builds the DescribeQuorum response. `endpoints` are the voters' controller listeners. A non-leader returns
/// NOT_LEADER_OR_FOLLOWER. A request for anything but the single metadata partition gets
/// UNKNOWN_TOPIC_OR_PARTITION.
pub fn describe_quorum(
    request: &DescribeQuorumRequest,
    endpoints: &VecMap<NodeId, Address>,
    leader_status: Option<LeaderStatus>,
    state: &RaftState,
    now: Instant,
) -> DescribeQuorumResponse {
    if !is_for_metadata_partition(request) {
        return unknown_partitions(request);
    }
    let Some(leader) = leader_status else {
        return DescribeQuorumResponse::default()
            .with_error_code(ErrorCode::NotLeaderOrFollower.code())
            .with_error_message(None);
    };
    let is_observer =
        |id: NodeId, progress: &Progress| !state.membership.has_voter(id, progress.directory_id);
    let voter = |(id, voter): (&NodeId, &Voter)| {
        let described = if *id == state.me {
            replica_state(state.me, state.log.end())
                .with_last_fetch_timestamp(now.as_unix_ms())
                .with_last_caught_up_timestamp(now.as_unix_ms())
        } else if leader.progress.of(*id).is_some_and(|progress| is_observer(*id, progress)) {
            replica_state(*id, -1)
        } else {
            leader.progress.describe(*id)
        };
        if voter.directory_id.is_nil() {
            described
        } else {
            described.with_replica_directory_id(voter.directory_id)
        }
    };
    let seen = leader.progress.replicas.iter();
    let observers = seen.filter(|(replica, progress)| {
        is_observer(**replica, progress) && now.saturating_since(progress.fetched_at) <= OBSERVER_SESSION
    });
    let partition = PartitionData::default()
        .with_partition_index(0)
        .with_error_message(None)
        .with_leader_id(wire_id(Some(state.me)))
        .with_leader_epoch(state.quorum.epoch)
        .with_high_watermark(leader.high_watermark.unwrap_or(-1))
        .with_current_voters(state.membership.sets().latest().iter().map(voter).collect())
        .with_observers(observers.map(|(replica, _)| leader.progress.describe(*replica)).collect());
    let nodes =
        state.membership.voters().iter().filter_map(|voter| Some(node(*voter, endpoints.get(voter)?)));
    DescribeQuorumResponse::default()
        .with_error_message(None)
        .with_topics(vec![
            TopicData::default().with_topic_name(metadata_topic()).with_partitions(vec![partition]),
        ])
        .with_nodes(nodes.collect())
}

fn unknown_partitions(request: &DescribeQuorumRequest) -> DescribeQuorumResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            PartitionData::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(ErrorCode::UnknownTopicOrPartition.code())
                .with_error_message(None)
        });
        TopicData::default().with_topic_name(topic.topic_name.clone()).with_partitions(partitions.collect())
    });
    DescribeQuorumResponse::default().with_error_message(None).with_topics(topics.collect())
}

fn node(voter: NodeId, address: &Address) -> Node {
    let listener = WireListener::default()
        .with_name(StrBytes::from_static_str(listener_name(Listener::Controller)))
        .with_host(StrBytes::from_string(address.host.to_string()))
        .with_port(address.port);
    Node::default().with_node_id(BrokerId(voter.0)).with_listeners(vec![listener])
}

#[cfg(test)]
mod tests {
    use super::super::testing::{Harness, config};
    use super::*;
    use crate::wire::messages::{TopicName, describe_quorum_request as request};

    fn request_for(topic: &str, partition: i32) -> DescribeQuorumRequest {
        let partition = request::PartitionData::default().with_partition_index(partition);
        let topic = request::TopicData::default()
            .with_topic_name(TopicName(StrBytes::from_string(topic.to_owned())))
            .with_partitions(vec![partition]);
        DescribeQuorumRequest::default().with_topics(vec![topic])
    }

    fn describe(harness: &Harness, request: &DescribeQuorumRequest) -> DescribeQuorumResponse {
        harness.raft.describe_quorum(request, &config(1).voters, harness.now)
    }

    #[test]
    fn the_leader_reports_the_progress_of_every_replica() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        harness.fetch(4, epoch, 0, 0);
        harness.fetch(2, epoch, 1, epoch);
        let response = describe(&harness, &request_for(METADATA_TOPIC, 0));
        let partition = &response.topics[0].partitions[0];
        assert_eq!((response.error_code, partition.error_code), (0, 0));
        assert_eq!((partition.leader_id.0, partition.leader_epoch, partition.high_watermark), (1, epoch, 1));
        let now = harness.now.as_unix_ms();
        let row = |r: &ReplicaState| {
            (r.replica_id.0, r.log_end_offset, r.last_fetch_timestamp, r.last_caught_up_timestamp)
        };
        let voters: Vec<_> = partition.current_voters.iter().map(row).collect();
        assert_eq!(voters, [(1, 1, now, now), (2, 1, now, now), (3, -1, -1, -1)]);
        let observers: Vec<_> = partition.observers.iter().map(row).collect();
        assert_eq!(observers, [(4, 0, now, -1)]);
        assert_eq!(response.nodes.iter().map(|n| n.node_id.0).collect::<Vec<_>>(), [1, 2, 3]);
        harness.now = harness.now + OBSERVER_SESSION + Duration::from_millis(1);
        assert!(
            describe(&harness, &request_for(METADATA_TOPIC, 0)).topics[0].partitions[0].observers.is_empty()
        );
    }

    #[test]
    fn a_replica_that_reaches_the_previous_log_end_was_caught_up_at_its_previous_fetch() {
        let mut progress = ReplicaProgress::default();
        let two = NodeId(2);
        let caught_up = |p: &ReplicaProgress| p.replicas[&two].caught_up_at;
        progress.record_fetch(two, Uuid::nil(), 3, 9, Instant(1));
        assert_eq!(caught_up(&progress), None);
        progress.record_fetch(two, Uuid::nil(), 9, 12, Instant(2));
        assert_eq!(caught_up(&progress), Some(Instant(1)));
        progress.record_fetch(two, Uuid::nil(), 10, 12, Instant(3));
        assert_eq!(caught_up(&progress), Some(Instant(1)), "the last caught-up time never moves back");
        progress.record_fetch(two, Uuid::nil(), 12, 12, Instant(4));
        assert_eq!(caught_up(&progress), Some(Instant(4)));
    }

    #[test]
    fn non_leaders_and_other_topics_return_errors() {
        let harness = Harness::new(1);
        let not_leader = ErrorCode::NotLeaderOrFollower.code();
        assert_eq!(describe(&harness, &request_for(METADATA_TOPIC, 0)).error_code, not_leader);
        let unknown = ErrorCode::UnknownTopicOrPartition.code();
        for request in [request_for("orders", 0), request_for(METADATA_TOPIC, 1)] {
            let response = describe(&harness, &request);
            assert_eq!((response.error_code, response.topics[0].partitions[0].error_code), (0, unknown));
        }
        assert_eq!(describe(&harness, &DescribeQuorumRequest::default()).topics, []);
    }
}

//! What the plan says about a reader.

use broker::ids::TopicPartition;
use broker::time::Duration;
use plan::{HostId, PlannedShareMember};
use state::{CheckerConfig, ConsumerSpec};

/// The settings of a reader.
#[derive(Debug, Clone, Default)]
pub struct PlannedReader {
    /// `group.id`; `None` for a consumer without a group.
    pub group: Option<String>,
    /// Whether it is a share group, whose members finish records in any order and commit no offsets (KIP-932).
    pub is_share_group: bool,
    /// The hosts of its simulated members. A group of external clients has none.
    pub hosts: Vec<HostId>,
    /// `isolation.level=read_committed`.
    pub is_read_committed: bool,
    topics: Vec<String>,
    /// The numbers of the partitions that it reads; `None` for all.
    numbers: Option<Vec<u32>>,
    /// Whether it may start behind the records that its topics already have.
    pub skips_existing: bool,
    /// Whether the application finishes records by committing a transaction.
    pub is_transactional: bool,
    /// The members that finish records some time after their delivery.
    pub processing_members: Vec<HostId>,
    /// The time between two automatic commits.
    pub commit_interval: Duration,
    /// The longest time that the application takes for the records of one poll.
    pub processing_time: Duration,
}

impl PlannedReader {
    /// Returns the reader that a host belongs to. The verifier is no reader, because it is not part of the application.
    pub(super) fn of(host: HostId, config: &CheckerConfig) -> Option<PlannedReader> {
        if let Some(id) = config.group_of(host) {
            return Some(Self::of_group(id, config));
        }
        if let Some((id, _)) = config.share_group_of(host) {
            return Some(Self::of_share_group(id, config));
        }
        config
            .consumers
            .iter()
            .find(|consumer| consumer.host == host && !consumer.is_verifier)
            .map(Self::of_consumer)
    }

    fn of_group(id: &str, config: &CheckerConfig) -> PlannedReader {
        let spec = &config.groups[id];
        let is_exactly_once = config.streams.get(id).is_some_and(|stream| stream.is_exactly_once);
        PlannedReader {
            group: Some(id.to_owned()),
            hosts: spec.members.clone(),
            is_read_committed: spec.is_read_committed,
            topics: spec.topics.clone(),
            is_transactional: is_exactly_once || spec.transform.output_topic.is_some(),
            processing_members: spec.processing.members.clone(),
            commit_interval: spec.stream_commit_interval.unwrap_or(spec.commit_interval),
            processing_time: spec.processing.max_time,
            skips_existing: spec.skipping_reset_policy.is_some(),
            ..PlannedReader::default()
        }
    }

    fn of_share_group(id: &str, config: &CheckerConfig) -> PlannedReader {
        let group = &config.share_groups[id];
        let processing_us = group.members.iter().map(PlannedShareMember::max_processing_us).max();
        // The members that a failback would start also subscribe to copies, which the first ones never read.
        let is_moved =
            |member: &PlannedShareMember| config.plan.multi_cluster.moved_clients.contains(&member.host);
        let first_members =
            group.members.iter().filter(|member| is_moved(member) == is_moved(&group.members[0]));
        PlannedReader {
            group: Some(id.to_owned()),
            is_share_group: true,
            hosts: group.members.iter().map(|member| member.host).collect(),
            is_read_committed: group.is_read_committed(),
            topics: first_members.flat_map(|member| member.topics.clone()).collect(),
            skips_existing: group.reset_policy() != "earliest",
            processing_time: Duration::from_micros(processing_us.unwrap_or(0)),
            ..PlannedReader::default()
        }
    }

    /// Returns a group by its id. If the plan lacks it, its partitions are learned from the requests of its members.
    pub(super) fn of_any_group(id: &str, is_share_group: bool, config: &CheckerConfig) -> PlannedReader {
        if config.groups.contains_key(id) {
            return Self::of_group(id, config);
        }
        if config.share_groups.contains_key(id) {
            return Self::of_share_group(id, config);
        }
        PlannedReader { group: Some(id.to_owned()), is_share_group, ..PlannedReader::default() }
    }

    fn of_consumer(spec: &ConsumerSpec) -> PlannedReader {
        PlannedReader {
            hosts: vec![spec.host],
            is_read_committed: spec.is_read_committed,
            topics: vec![spec.topic.clone()],
            numbers: spec.partitions.clone(),
            skips_existing: spec.resets_to_latest,
            ..PlannedReader::default()
        }
    }

    /// Returns whether the reader reads a partition.
    pub fn reads(&self, TopicPartition { topic, partition }: &TopicPartition) -> bool {
        self.topics.iter().any(|subscribed| **subscribed == **topic)
            && self.numbers.as_ref().is_none_or(|numbers| numbers.contains(&(*partition as u32)))
    }
}

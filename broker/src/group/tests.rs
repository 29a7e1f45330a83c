//! Tests of the group coordinator with an in-memory log.

use std::sync::Arc;

use super::*;
use crate::config::NodeConfig;
use crate::coordinator::{CoordinatorLog, MemoryLog};
use crate::defects::DefectSet;
use crate::ids::{NodeId, Offset};
use crate::io::Listener;
use crate::log::Marker;
use crate::metadata::{FeatureLevelRecord, MetadataDelta, MetadataImage, MetadataRecord};
use crate::rpc::{Outbox, Outgoing, ReplyTo};
use crate::testing::{image_of, node_config, reply_to, text, topic_records};
use crate::time::{Duration, Instant};
use crate::trace::Observation;
use crate::wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use crate::wire::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopic};
use crate::wire::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, GroupId, ListGroupsRequest, OffsetCommitRequest,
    OffsetFetchRequest, OffsetFetchResponse, TopicName,
};
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Request, Response};

const PARTITIONS: i32 = 4;

pub(super) struct Harness {
    pub(super) coordinator: GroupCoordinator,
    log: MemoryLog,
    pub(super) image: MetadataImage,
    pub(super) now: Instant,
    pub(super) responses: Vec<Response>,
    /// All events emitted so far.
    pub(super) events: Vec<Observation>,
}

pub(super) fn topic(name: &str, id: u128, partitions: i32) -> Vec<MetadataRecord> {
    topic_records(name, id, (0..partitions).map(|_| None))
}

impl Harness {
    /// Creates a coordinator that leads every partition in epoch 1.
    pub(super) fn new() -> Self {
        Harness::with(DefectSet::none())
    }

    pub(super) fn with(defects: DefectSet) -> Self {
        let group_version = FeatureLevelRecord { name: "group.version".into(), level: 1 }.into();
        let records =
            [vec![group_version], topic(OFFSETS_TOPIC, 1, PARTITIONS), topic("orders", 2, 2)].concat();
        let image = image_of(&records);
        let now = Instant::ZERO;
        let mut config = NodeConfig { defects, ..node_config(NodeId(1)) };
        config.broker.group_consumer_assignment_interval = Duration::ZERO;
        let coordinator = GroupCoordinator::new(&config, 7, now);
        let mut harness = Harness {
            coordinator,
            log: MemoryLog::default(),
            image,
            now,
            responses: Vec::new(),
            events: Vec::new(),
        };
        harness.set_leadership(Some(1));
        harness
    }

    pub(super) fn call(&mut self, call: impl FnOnce(&mut GroupCoordinator, &mut CoordinatorContext<'_>)) {
        let mut out = Outbox::default();
        let mut context = CoordinatorContext {
            log: &mut self.log,
            image: &self.image,
            now: self.now,
            out: &mut out,
            access: None,
        };
        call(&mut self.coordinator, &mut context);
        self.responses.extend(out.list.into_iter().filter_map(|outgoing| match outgoing {
            Outgoing::Reply { response, .. } => Some(response),
            Outgoing::Event(observation) => {
                self.events.push(observation);
                None
            }
            _ => None,
        }));
    }

    pub(super) fn send(&mut self, to: ReplyTo, request: impl Into<Request>) {
        self.call(|groups, context| _ = groups.handle(to, request.into(), "client", context));
    }

    /// Applies committed metadata records.
    pub(super) fn apply(&mut self, records: &[MetadataRecord]) {
        for record in records {
            self.image.apply(self.image.applied_offset + 1, record, &mut MetadataDelta::default());
        }
    }

    /// Makes the broker the leader of every partition in this epoch with all records committed, or, with
    /// `None`, makes it resign.
    pub(super) fn set_leadership(&mut self, epoch: Option<i32>) {
        for partition in 0..PARTITIONS {
            self.call(|groups, context| {
                groups.update_leadership(partition, epoch.map(|epoch| (epoch, Offset::MAX)), context)
            });
        }
    }

    pub(super) fn to(&self, api_key: ApiKey, api_version: i16) -> ReplyTo {
        reply_to(api_key, api_version, Listener::Client)
    }

    pub(super) fn commit(&mut self, group: &str, partition: i32, offset: Offset, generation: i32) {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(offset)
            .with_committed_leader_epoch(3)
            .with_committed_metadata(Some(text("note")));
        let topic = OffsetCommitRequestTopic::default()
            .with_name(TopicName(text("orders")))
            .with_partitions(vec![partition]);
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_generation_id_or_member_epoch(generation)
            .with_topics(vec![topic]);
        let to = self.to(ApiKey::OffsetCommit, 9);
        self.send(to, request);
    }

    /// Returns the error code of the only partition in the only response since the last call.
    pub(super) fn committed(&mut self) -> Option<i16> {
        match &std::mem::take(&mut self.responses)[..] {
            [] => None,
            [Response::OffsetCommit(response)] => Some(response.topics[0].partitions[0].error_code),
            other => panic!("{other:?}"),
        }
    }

    /// Writes the marker that ends a producer's transaction to this group's partition.
    pub(super) fn end_transaction(&mut self, group: &str, producer: i64, is_commit: bool) {
        let marker = Marker { is_commit, coordinator_epoch: 0 }.to_batch(producer, 0, self.now);
        self.log.append(partition_of(group, PARTITIONS), marker, &mut Outbox::default()).unwrap();
    }

    /// Fetches all committed offsets of a group as (partition, offset, leader epoch, metadata), or the error
    /// code.
    fn offsets(&mut self, group: &str) -> Result<Vec<(i32, Offset, i32, String)>, i16> {
        let requested =
            OffsetFetchRequestGroup::default().with_group_id(GroupId(text(group))).with_topics(None);
        let response = self.fetch(OffsetFetchRequest::default().with_groups(vec![requested]));
        let group = &response.groups[0];
        if group.error_code != NO_ERROR {
            return Err(group.error_code);
        }
        let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
        let reported = partitions.map(|p| {
            let metadata = p.metadata.as_ref().map(ToString::to_string).unwrap_or_default();
            (p.partition_index, p.committed_offset, p.committed_leader_epoch, metadata)
        });
        Ok(reported.collect())
    }

    pub(super) fn fetch(&mut self, request: OffsetFetchRequest) -> OffsetFetchResponse {
        self.fetch_as(9, request)
    }

    fn fetch_as(&mut self, version: i16, request: OffsetFetchRequest) -> OffsetFetchResponse {
        let to = self.to(ApiKey::OffsetFetch, version);
        self.send(to, request);
        let Some(Response::OffsetFetch(response)) = self.responses.pop() else { panic!("no response") };
        *response
    }
}

#[test]
fn group_ids_map_to_the_same_partitions_as_in_kafka() {
    // Java: Math.abs("billing".hashCode()) % 50, and a name whose hash is negative.
    let hash = |name: &str| partition_of(name, i32::MAX);
    assert_eq!((hash(""), hash("a"), hash("ab")), (0, 97, 97 * 31 + 98));
    assert_eq!(hash("polygenelubricants"), 0, "its hash code has no absolute value");
    // Its hash code is -1_367_724_422.
    assert_eq!(partition_of("cancel", 50), 22);
}

#[test]
fn a_commit_is_acknowledged_and_visible_once_replicated() {
    let mut harness = Harness::new();
    let coordinator_partition = partition_of("g", PARTITIONS);
    harness.commit("g", 1, 42, -1);
    assert_eq!(harness.committed(), None);
    assert_eq!(harness.offsets("g"), Ok(vec![]), "not committed yet");
    harness.call(|groups, context| groups.update_leadership(coordinator_partition, Some((1, 1)), context));
    assert_eq!(harness.committed(), Some(NO_ERROR));
    assert_eq!(harness.offsets("g"), Ok(vec![(1, 42, 3, "note".to_owned())]));
}

#[test]
fn offset_fetch_returns_not_coordinator_at_top_level_or_per_partition_by_version() {
    let mut harness = Harness::new();
    harness.set_leadership(None);
    let topic = OffsetFetchRequestTopic::default()
        .with_name(TopicName(text("orders")))
        .with_partition_indexes(vec![0, 1]);
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId(text("g"))).with_topics(Some(vec![topic]));
    let refusal = ErrorCode::NotCoordinator.code();
    let reported = |version, harness: &mut Harness| {
        let response = harness.fetch_as(version, request.clone());
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        (response.error_code, partitions.map(|partition| partition.error_code).collect::<Vec<_>>())
    };
    assert_eq!(reported(1, &mut harness), (NO_ERROR, vec![refusal, refusal]));
    assert_eq!(reported(2, &mut harness), (refusal, vec![]));
}

#[test]
fn offsets_survive_a_coordinator_change() {
    let mut harness = Harness::new();
    harness.commit("g", 0, 5, -1);
    harness.commit("g", 0, 9, -1);
    harness.set_leadership(None);
    assert_eq!(harness.responses.len(), 2, "both commits get a response although their outcome is unknown");
    assert_eq!(harness.offsets("g"), Err(ErrorCode::NotCoordinator.code()));
    harness.set_leadership(Some(2));
    assert_eq!(harness.offsets("g"), Ok(vec![(0, 9, 3, "note".to_owned())]));
}

#[test]
fn a_group_with_only_offsets_is_empty_after_a_coordinator_change_and_expires() {
    let mut harness = Harness::new();
    harness.commit("g", 0, 5, -1);
    harness.set_leadership(None);
    harness.set_leadership(Some(2));
    let listed = super::admin::list_groups(&harness.coordinator.groups, &ListGroupsRequest::default());
    assert_eq!(listed.groups.iter().map(|group| group.group_state.as_str()).collect::<Vec<_>>(), ["Empty"]);
    harness.now += Duration::from_secs(8 * 86_400);
    harness.call(GroupCoordinator::handle_timer);
    harness.set_leadership(Some(2));
    assert_eq!(harness.offsets("g"), Ok(vec![]));
}

#[test]
fn rejected_commits_return_the_right_error_codes() {
    let mut harness = Harness::new();
    harness.commit("g", 7, 5, -1);
    assert_eq!(harness.committed(), Some(ErrorCode::UnknownTopicOrPartition.code()));
    harness.commit("other", 0, 5, 3);
    assert_eq!(harness.committed(), Some(ErrorCode::GroupIdNotFound.code()));
    harness.log.append_errors.push_back(ErrorCode::NotEnoughReplicas);
    harness.commit("g", 0, 5, -1);
    assert_eq!(harness.committed(), Some(ErrorCode::CoordinatorNotAvailable.code()));
    harness.commit("g", 0, 5, -1);
    harness.now += Duration::from_secs(5);
    harness.call(GroupCoordinator::handle_timer);
    assert_eq!(
        harness.committed(),
        Some(ErrorCode::CoordinatorNotAvailable.code()),
        "not replicated in time"
    );
}

#[test]
fn admin_requests_list_groups_and_delete_empty_ones() {
    let mut harness = Harness::new();
    let coordinator_partition = partition_of("g", PARTITIONS);
    harness.commit("g", 0, 5, -1);
    harness.call(|groups, context| groups.update_leadership(coordinator_partition, Some((1, 1)), context));
    let listed = crate::group::admin::list_groups(&harness.coordinator.groups, &ListGroupsRequest::default());
    assert_eq!((listed.groups.len(), listed.groups[0].group_state.as_str()), (1, "Empty"));
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(text("g")), GroupId(text("x"))]);
    harness.call(|groups, context| {
        let described = super::admin::describe_groups(&groups.groups, 6, &request, context);
        let reported: Vec<_> =
            described.groups.iter().map(|g| (g.error_code, g.group_state.as_str())).collect();
        assert_eq!(reported, [(NO_ERROR, "Empty"), (ErrorCode::GroupIdNotFound.code(), "Dead")]);
    });
    let request =
        DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text("g")), GroupId(text("x"))]);
    let to = harness.to(ApiKey::DeleteGroups, 2);
    harness.call(|groups, context| {
        groups.update_leadership(partition_of("g", PARTITIONS), Some((1, 1)), context)
    });
    harness.send(to, request);
    assert!(!matches!(harness.responses.last(), Some(Response::DeleteGroups(_))), "not committed yet");
    harness.set_leadership(Some(1));
    let Some(Response::DeleteGroups(response)) = harness.responses.pop() else { panic!("no response") };
    let errors: Vec<i16> = response.results.iter().map(|result| result.error_code).collect();
    assert_eq!(errors, [NO_ERROR, ErrorCode::GroupIdNotFound.code()]);
    harness.set_leadership(Some(1));
    assert_eq!(harness.offsets("g"), Ok(vec![]));
}

#[test]
fn unused_offsets_expire() {
    let mut harness = Harness::new();
    harness.commit("old", 0, 5, -1);
    harness.now += Duration::from_secs(6 * 86_400);
    harness.commit("new", 0, 5, -1);
    harness.set_leadership(Some(1));
    harness.now += Duration::from_secs(86_400);
    harness.call(GroupCoordinator::handle_timer);
    harness.set_leadership(Some(1));
    assert_eq!((harness.offsets("old"), harness.offsets("new").map(|all| all.len())), (Ok(vec![]), Ok(1)));
    let names: Vec<Arc<str>> = harness.coordinator.groups.classic.keys().cloned().collect();
    assert_eq!(names, [Arc::from("new")]);
}

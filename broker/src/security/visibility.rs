//! Removes from a response what the client may not see, and the operations that it may not perform (KIP-430).

use super::Access;
use super::acl::ResourceKind::{self, Cluster, Group, Topic, TransactionalId};
use super::acl::{CLUSTER_NAME, Operation};
use super::refusal::refused_streams_group;
use crate::metadata::MetadataImage;
use crate::wire::messages::consumer_group_describe_response::DescribedGroup as ConsumerGroup;
use crate::wire::messages::metadata_response::MetadataResponseTopic;
use crate::wire::messages::share_group_describe_response::DescribedGroup as ShareGroup;
use crate::wire::messages::{
    CreateTopicsResponse, DeleteTopicsResponse, MetadataRequest, MetadataResponse, TopicName,
};
use crate::wire::streams::DescribedGroup as StreamsGroup;
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Response, StrBytes};

/// The value of `authorized_operations` if the request did not ask for them.
const NOT_REQUESTED: i32 = i32::MIN;

impl Access {
    /// Restricts the response to a request from which the denied resources were removed.
    pub(crate) fn restrict(&self, response: &mut Response) {
        let api = response.api_key();
        let sees = |kind, name: &str| self.permits(api, kind, name);
        match response {
            Response::ListGroups(r) => r.groups.retain(|group| sees(Group, &group.group_id)),
            Response::ListTransactions(r) => {
                r.transaction_states.retain(|state| sees(TransactionalId, &state.transactional_id));
            }
            Response::DescribeTransactions(r) => {
                let states = r.transaction_states.iter_mut();
                for state in states {
                    state.topics.retain(|topic| sees(Topic, &topic.topic));
                }
            }
            Response::OffsetFetch(r) => {
                r.topics.retain(|topic| sees(Topic, &topic.name));
                for group in &mut r.groups {
                    group.topics.retain(|topic| sees(Topic, &topic.name));
                }
            }
            Response::DescribeGroups(r) => {
                for group in &mut r.groups {
                    self.restrict_operations(&mut group.authorized_operations, Group, &group.group_id);
                }
            }
            Response::DescribeTopicPartitions(r) => {
                for topic in &mut r.topics {
                    let name = topic.name.clone().unwrap_or_default();
                    self.restrict_operations(&mut topic.topic_authorized_operations, Topic, &name);
                }
            }
            Response::DescribeCluster(r) => {
                self.restrict_operations(&mut r.cluster_authorized_operations, Cluster, CLUSTER_NAME);
            }
            Response::ConsumerGroupDescribe(r) => {
                for group in &mut r.groups {
                    self.restrict_consumers(group);
                }
            }
            Response::StreamsGroupDescribe(r) => {
                for group in &mut r.groups {
                    self.restrict_streams(group);
                }
            }
            Response::ShareGroupDescribe(r) => {
                for group in &mut r.groups {
                    self.restrict_shares(group);
                }
            }
            Response::CreateTopics(r) => self.restrict_created(r),
            _ => {}
        }
    }

    /// Clears the bits of the operations that are not allowed. Those on the cluster are reported only to a
    /// client that may describe it.
    fn restrict_operations(&self, bits: &mut i32, kind: ResourceKind, name: &str) {
        use Operation::*;
        if *bits == NOT_REQUESTED {
            return;
        }
        let all = [Read, Write, Create, Delete, Alter, Describe, ClusterAction];
        let all = all.into_iter().chain([DescribeConfigs, AlterConfigs, IdempotentWrite]);
        let is_reported = kind != Cluster || self.allows(Describe, kind, name);
        let allowed = all.filter(|operation| is_reported && self.allows(*operation, kind, name));
        *bits &= allowed.map(|operation| 1 << operation as i32).sum::<i32>();
    }

    fn restrict_consumers(&self, group: &mut ConsumerGroup) {
        self.restrict_operations(&mut group.authorized_operations, Group, &group.group_id);
        let is_visible =
            (group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]))
                .flat_map(|assignment| &assignment.topic_partitions)
                .all(|topic| self.permits(ApiKey::ConsumerGroupDescribe, Topic, &topic.topic_name));
        if !is_visible {
            let id = group.group_id.clone();
            *group = ConsumerGroup::default().with_group_id(id).with_error_code(Topic.denied().code());
        }
    }

    fn restrict_streams(&self, group: &mut StreamsGroup) {
        self.restrict_operations(&mut group.authorized_operations, Group, &group.group_id);
        let is_visible =
            group.topology.iter().flat_map(|topology| &topology.subtopologies).flatten().all(|part| {
                let internal = part.state_changelog_topics.iter().chain(&part.repartition_source_topics);
                (part.source_topics.iter().chain(&part.repartition_sink_topics))
                    .chain(internal.map(|topic| &topic.name))
                    .all(|name| self.permits(ApiKey::StreamsGroupDescribe, Topic, name))
            });
        if !is_visible {
            *group = refused_streams_group(group.group_id.clone(), Topic.denied().code());
        }
    }

    fn restrict_shares(&self, group: &mut ShareGroup) {
        self.restrict_operations(&mut group.authorized_operations, Group, &group.group_id);
        let is_visible = (group.members.iter().flat_map(|member| &member.assignment.topic_partitions))
            .all(|topic| self.permits(ApiKey::ShareGroupDescribe, Topic, &topic.topic_name));
        if !is_visible {
            let id = group.group_id.clone();
            *group = ShareGroup::default().with_group_id(id).with_error_code(Topic.denied().code());
        }
    }

    fn restrict_created(&self, response: &mut CreateTopicsResponse) {
        for topic in response.topics.iter_mut().filter(|topic| topic.error_code == NO_ERROR) {
            if !self.permits(ApiKey::DescribeConfigs, Topic, &topic.name) {
                topic.num_partitions = -1;
                topic.replication_factor = -1;
                topic.configs = Some(Vec::new());
                topic.topic_config_error_code = Topic.denied().code();
            }
        }
    }

    /// Completes the refusal of DeleteTopics with what the client may know: that a topic does not exist, or
    /// the name that belongs to an id.
    pub(crate) fn explain_undeleted(&self, refusal: &mut DeleteTopicsResponse, image: &MetadataImage) {
        let sees = |name: &str| self.permits(ApiKey::Metadata, Topic, name);
        for result in &mut refusal.responses {
            match (&result.name, image.topic(&result.topic_id)) {
                (Some(name), _) if sees(name) && image.topic_id(name).is_none() => {
                    result.error_code = ErrorCode::UnknownTopicOrPartition.code();
                }
                (None, Some(topic)) if sees(&topic.name) => {
                    result.name = Some(TopicName(StrBytes::from_string(topic.name.to_string())));
                }
                _ => {}
            }
        }
    }

    /// Restricts a Metadata response. A topic that the client may not describe is left out if all topics were
    /// requested, and is otherwise refused whether it exists or not. `creates` says that missing topics are
    /// created, so that those that the client may not create are refused too.
    pub(crate) fn restrict_metadata(
        &self,
        request: &MetadataRequest,
        creates: bool,
        response: &mut MetadataResponse,
    ) {
        let requested = request.topics.as_deref().unwrap_or_default();
        let is_by_id = requested.iter().any(|topic| !topic.topic_id.is_nil());
        response.topics.retain_mut(|topic| {
            let Some(name) = topic.name.clone() else { return true };
            let is_created = creates && topic.topic_id.is_nil();
            if self.permits(ApiKey::Metadata, Topic, &name)
                && (!is_created || self.permits(ApiKey::CreateTopics, Topic, &name))
            {
                self.restrict_operations(&mut topic.topic_authorized_operations, Topic, &name);
                return true;
            }
            let refused = MetadataResponseTopic::default().with_error_code(Topic.denied().code());
            *topic = if is_by_id {
                refused.with_name(None).with_topic_id(topic.topic_id)
            } else {
                refused.with_name(Some(name))
            };
            !requested.is_empty()
        });
        self.restrict_operations(&mut response.cluster_authorized_operations, Cluster, CLUSTER_NAME);
    }
}

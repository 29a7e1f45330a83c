//! Recognises the requests of admin clients that can explain anomalies.

use std::sync::Arc;

use broker::wire::messages::{ElectLeadersResponse, OffsetCommitRequest};
use broker::wire::{ErrorCode, Request};

use super::TopicNames;
use crate::history::AdminRequest;

/// `ElectionType.UNCLEAN` (KIP-460).
const UNCLEAN: i8 = 1;

/// Returns what a request asks for, if it is such a request.
pub(super) fn request(request: &Request, topics: &TopicNames) -> Option<AdminRequest> {
    match request {
        Request::ElectLeaders(elect) if elect.election_type == UNCLEAN => {
            let named = elect.topic_partitions.as_ref();
            let names = named.map(|all| all.iter().map(|entry| entry.topic.as_str().into()).collect());
            Some(AdminRequest::ElectUnclean(names))
        }
        Request::DeleteTopics(delete) => {
            let mut names: Vec<_> = delete.topic_names.iter().map(|name| Arc::from(name.as_str())).collect();
            for topic in &delete.topics {
                let name = topic.name.clone().unwrap_or_default();
                names.extend(topics.partition(&name, topic.topic_id, 0).map(|partition| partition.topic));
            }
            Some(AdminRequest::DeleteTopics(names))
        }
        Request::DeleteGroups(delete) => Some(AdminRequest::DeleteGroups(
            delete.groups_names.iter().map(|id| id.as_str().into()).collect(),
        )),
        Request::OffsetCommit(commit) if commit.generation_id_or_member_epoch < 0 => {
            Some(reset(commit, topics))
        }
        _ => None,
    }
}

fn reset(commit: &OffsetCommitRequest, topics: &TopicNames) -> AdminRequest {
    let mut offsets = Vec::new();
    for topic in &commit.topics {
        for entry in &topic.partitions {
            let partition = topics.partition(&topic.name, topic.topic_id, entry.partition_index);
            offsets.extend(partition.map(|partition| (partition, entry.committed_offset)));
        }
    }
    AdminRequest::ResetOffsets { group: commit.group_id.as_str().into(), offsets }
}

/// Returns whether a response leaves open whether an election will still happen.
pub(super) fn has_timed_out(response: &ElectLeadersResponse) -> bool {
    let partitions = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
    let mut codes = partitions.map(|result| result.error_code).chain([response.error_code]);
    codes.any(|code| code == ErrorCode::RequestTimedOut.code())
}

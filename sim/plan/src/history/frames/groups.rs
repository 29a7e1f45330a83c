//! Derives the events of groups from requests to join, offset commits and OffsetFetch.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicId, TopicPartition};
use broker::wire::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use broker::wire::{ErrorCode, Request, Response};

use super::TopicNames;
use crate::history::{ExternalEvent, TransactionOffsets};

/// Returns the event of a request to join a group.
pub(super) fn joining(client: &Arc<str>, request: &Request) -> Option<ExternalEvent> {
    let (group, is_static) = match request {
        Request::JoinGroup(join) => (join.group_id.as_str(), join.group_instance_id.is_some()),
        Request::ConsumerGroupHeartbeat(beat) if beat.member_epoch == 0 => {
            (beat.group_id.as_str(), beat.instance_id.is_some())
        }
        Request::StreamsGroupHeartbeat(beat) if beat.member_epoch == 0 => {
            (&*beat.group_id, beat.instance_id.is_some())
        }
        _ => return None,
    };
    Some(ExternalEvent::Joining { client: client.clone(), group: group.into(), is_static })
}

/// Returns whether the response to a request tells something about committed offsets.
pub(super) fn concerns_offsets(request: &Request) -> bool {
    use Request::{EndTxn, InitProducerId, OffsetCommit, OffsetFetch, TxnOffsetCommit};
    matches!(request, OffsetCommit(_) | OffsetFetch(_) | TxnOffsetCommit(_) | EndTxn(_) | InitProducerId(_))
}

/// The offset commits of open transactions, by `transactional.id`.
#[derive(Debug, Default)]
pub(super) struct Groups(VecMap<Arc<str>, Vec<ExternalEvent>>);

impl Groups {
    /// Returns the events of a response to a request that [concerns offsets](concerns_offsets).
    pub(super) fn on_response(
        &mut self,
        client: &Arc<str>,
        request: &Request,
        response: &Response,
        topics: &TopicNames,
    ) -> Vec<ExternalEvent> {
        if let Some(id) = fenced_id(request, response) {
            return vec![ExternalEvent::Fenced { transactional_id: id.into() }];
        }
        match (request, response) {
            (Request::OffsetCommit(request), Response::OffsetCommit(response)) => {
                let offsets = committed(request, response, topics);
                let is_member = request.generation_id_or_member_epoch >= 0;
                return commit(client, &request.group_id, offsets, is_member).into_iter().collect::<Vec<_>>();
            }
            (Request::OffsetFetch(request), Response::OffsetFetch(response)) => {
                return fetched(client, request, response, topics);
            }
            (Request::TxnOffsetCommit(request), Response::TxnOffsetCommit(response)) => {
                let offsets = committed_in_transaction(request, response, topics);
                let event = commit(
                    client,
                    &request.group_id,
                    offsets.clone(),
                    request.generation_id_or_member_epoch >= 0,
                );
                self.0.entry(request.transactional_id.as_str().into()).or_default().extend(event);
                let member = (!request.member_id.is_empty()).then(|| request.member_id.as_str().into());
                let offsets =
                    Arc::new(TransactionOffsets { group: request.group_id.as_str().into(), member, offsets });
                return vec![ExternalEvent::OffsetsAdded { producer_id: request.producer_id.0, offsets }];
            }
            (Request::EndTxn(request), Response::EndTxn(response)) if response.error_code == 0 => {
                let commits = self.0.remove(request.transactional_id.as_str());
                return if request.committed { commits.unwrap_or_default() } else { Vec::new() };
            }
            (Request::InitProducerId(request), Response::InitProducerId(response))
                if response.error_code == 0 =>
            {
                if let Some(id) = &request.transactional_id {
                    self.0.remove(id.as_str());
                }
            }
            _ => {}
        }
        Vec::new()
    }
}

/// Returns the `transactional.id` of a request that its coordinator has refused as fenced.
fn fenced_id<'a>(request: &'a Request, response: &Response) -> Option<&'a str> {
    let (id, code) = match (request, response) {
        (Request::EndTxn(request), Response::EndTxn(response)) => {
            (&request.transactional_id, response.error_code)
        }
        (Request::InitProducerId(request), Response::InitProducerId(response)) => {
            (request.transactional_id.as_ref()?, response.error_code)
        }
        _ => return None,
    };
    let error = ErrorCode::try_from_code(code)?;
    matches!(error, ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch).then_some(id.as_str())
}

fn commit(
    client: &Arc<str>,
    group: &str,
    offsets: Vec<(TopicPartition, Offset)>,
    is_member: bool,
) -> Option<ExternalEvent> {
    let client = client.clone();
    let group = group.into();
    if offsets.is_empty() {
        return None;
    }
    Some(ExternalEvent::Committed { client, group, offsets, is_member })
}

fn committed(
    request: &OffsetCommitRequest,
    response: &OffsetCommitResponse,
    topics: &TopicNames,
) -> Vec<(TopicPartition, Offset)> {
    let accepted = response.topics.iter().flat_map(|topic| {
        let accepted = topic.partitions.iter().filter(|answer| answer.error_code == 0);
        accepted.filter_map(|answer| topics.partition(&topic.name, topic.topic_id, answer.partition_index))
    });
    let accepted: VecSet<TopicPartition> = accepted.collect();
    let requested = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().filter_map(|committed| {
            Some((
                topics.partition(&topic.name, topic.topic_id, committed.partition_index)?,
                committed.committed_offset,
            ))
        })
    });
    requested.filter(|(partition, _)| accepted.contains(partition)).collect()
}

fn committed_in_transaction(
    request: &TxnOffsetCommitRequest,
    response: &TxnOffsetCommitResponse,
    topics: &TopicNames,
) -> Vec<(TopicPartition, Offset)> {
    let accepted = response.topics.iter().flat_map(|topic| {
        let accepted = topic.partitions.iter().filter(|answer| answer.error_code == 0);
        accepted.filter_map(|answer| topics.partition(&topic.name, TopicId::nil(), answer.partition_index))
    });
    let accepted: VecSet<TopicPartition> = accepted.collect();
    let requested = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().filter_map(|committed| {
            Some((
                topics.partition(&topic.name, TopicId::nil(), committed.partition_index)?,
                committed.committed_offset,
            ))
        })
    });
    requested.filter(|(partition, _)| accepted.contains(partition)).collect()
}

/// Returns an event for each group of an OffsetFetch response. Before version 8 it has only one (KIP-709).
fn fetched(
    client: &Arc<str>,
    request: &OffsetFetchRequest,
    response: &OffsetFetchResponse,
    topics: &TopicNames,
) -> Vec<ExternalEvent> {
    let committed = |offset: Offset| (offset >= 0).then_some(offset);
    let single = response.topics.iter().filter(|_| response.error_code == 0).flat_map(|topic| {
        topic.partitions.iter().filter(|answer| answer.error_code == 0).filter_map(|answer| {
            let partition = topics.partition(&topic.name, TopicId::nil(), answer.partition_index)?;
            Some((partition, committed(answer.committed_offset)))
        })
    });
    let several = response.groups.iter().filter(|group| group.error_code == 0).map(|group| {
        let offsets = group.topics.iter().flat_map(|topic| {
            topic.partitions.iter().filter(|answer| answer.error_code == 0).filter_map(|answer| {
                let partition = topics.partition(&topic.name, topic.topic_id, answer.partition_index)?;
                Some((partition, committed(answer.committed_offset)))
            })
        });
        (group.group_id.as_str(), offsets.into_iter().collect::<Vec<_>>())
    });
    let all = several.chain([(request.group_id.as_str(), single.into_iter().collect::<Vec<_>>())]);
    let event = |(group, offsets): (&str, _)| ExternalEvent::OffsetsFetched {
        client: client.clone(),
        group: group.into(),
        offsets,
    };
    all.filter(|(_, offsets)| !offsets.is_empty()).map(event).collect()
}

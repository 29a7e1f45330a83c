//! ShareFetch and ShareAcknowledge requests in a common form, and their responses.

use std::sync::Arc;

use super::sessions::{FINAL_EPOCH, INITIAL_EPOCH, Member, Session};
use super::window::Span;
use crate::collections::{VecMap, VecSet};
use crate::io::Listener;
use crate::metadata::MetadataImage;
use crate::records::InVersion;
use crate::replica::PartitionKey;
use crate::rpc::ReplyTo;
use crate::tiered::CallId;
use crate::time::{Duration, Instant};
use crate::wire::share::acknowledge_type::{GAP, RENEW};
use crate::wire::share::*;
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Request, Response};

/// The longest member id. Source: `KafkaApis.isMemberIdValid`.
const MAX_MEMBER_ID_LENGTH: usize = 36;
/// The `share_acquire_mode` with an exact `max_records`.
const RECORD_LIMIT_MODE: i8 = 1;

/// The limits of a ShareFetch request that may acquire records.
#[derive(Debug, Clone, Copy)]
pub(super) struct FetchLimits {
    pub deadline: Instant,
    pub min_bytes: usize,
    pub max_bytes: usize,
    pub max_records: i64,
    pub batch_size: i64,
    pub is_record_limit: bool,
}

/// A ShareFetch or ShareAcknowledge request.
#[derive(Debug)]
pub(super) struct ShareRequest<'a> {
    pub member: Member,
    pub epoch: i32,
    pub topics: &'a ByTopic<Acknowledgements>,
    pub forgotten: Vec<PartitionKey>,
    pub may_renew: bool,
    pub limits: Option<FetchLimits>,
}

fn member(group: &Option<Arc<str>>, id: &Option<Arc<str>>) -> Result<Member, ErrorCode> {
    let id = id.clone().filter(|id| (1..=MAX_MEMBER_ID_LENGTH).contains(&id.len()));
    group.clone().zip(id).map(|(group, id)| Member { group, id }).ok_or(ErrorCode::InvalidRequest)
}

impl ShareRequest<'_> {
    /// Validates a request. Fails with INVALID_REQUEST or INVALID_SHARE_SESSION_EPOCH.
    pub fn parse(request: &Request, now: Instant) -> Result<ShareRequest<'_>, ErrorCode> {
        match request {
            Request::ShareFetch(fetch) => ShareRequest::of_fetch(fetch, now),
            Request::ShareAcknowledge(request) => {
                let member = member(&request.group_id, &request.member_id)?;
                let epoch = request.share_session_epoch;
                if epoch == INITIAL_EPOCH {
                    return Err(ErrorCode::InvalidShareSessionEpoch);
                }
                let topics = &request.topics;
                let may_renew = request.is_renew_ack.0;
                Ok(ShareRequest { member, epoch, topics, forgotten: Vec::new(), may_renew, limits: None })
            }
            _ => Err(ErrorCode::InvalidRequest),
        }
    }

    fn of_fetch(request: &ShareFetchRequest, now: Instant) -> Result<ShareRequest<'_>, ErrorCode> {
        let member = member(&request.group_id, &request.member_id)?;
        let epoch = request.share_session_epoch;
        let topics = &request.topics;
        let may_renew = request.is_renew_ack.0;
        let acknowledges = each_partition(topics).any(|(_, (_, batches))| !batches.is_empty());
        let asks_for_records =
            [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records] != [0; 4];
        if epoch == INITIAL_EPOCH && acknowledges || may_renew && asks_for_records {
            return Err(ErrorCode::InvalidRequest);
        }
        let size = |bytes: i32| usize::try_from(bytes).unwrap_or(0);
        let limits = if epoch != FINAL_EPOCH && request.max_records > 0 {
            Some(FetchLimits {
                deadline: now + Duration::from_millis(size(request.max_wait_ms) as u64),
                min_bytes: size(request.min_bytes),
                max_bytes: size(request.max_bytes),
                max_records: request.max_records.into(),
                batch_size: request.batch_size.into(),
                is_record_limit: request.share_acquire_mode.0 == RECORD_LIMIT_MODE,
            })
        } else {
            None
        };
        let forgotten =
            each_partition(&request.forgotten_topics).map(|(topic, partition)| (topic, *partition)).collect();
        Ok(ShareRequest { member, epoch, topics, forgotten, may_renew, limits })
    }

    /// Converts the acknowledgements of a partition to spans of one type each. Fails with INVALID_REQUEST if they are
    /// malformed or not sorted (`KafkaApis.validateAcknowledgementBatches`).
    pub fn spans(&self, batches: &[AcknowledgementBatch]) -> Result<Vec<(Span, i8)>, ErrorCode> {
        let mut spans = Vec::new();
        let mut previous_end = -1;
        for AcknowledgementBatch { first_offset: first, last_offset: last, acknowledge_types: types } in
            batches
        {
            let has_each = last.checked_sub(*first) == Some(types.len() as i64 - 1);
            let is_known = |kind: &i8| (GAP..RENEW).contains(kind) || *kind == RENEW && self.may_renew;
            if !(previous_end..=*last).contains(first)
                || !(types.len() == 1 || has_each)
                || !types.iter().all(is_known)
            {
                return Err(ErrorCode::InvalidRequest);
            }
            let mut rest = types.len() as i64;
            for same in types.chunk_by(|a, b| a == b) {
                let from = first + (types.len() as i64 - rest);
                rest -= same.len() as i64;
                spans.push((Span::new(from, last - rest), same[0]));
            }
            previous_end = *last;
        }
        Ok(spans)
    }
}

/// A request that waits for records, or for its acknowledgements to be stored.
#[derive(Debug)]
pub(super) struct PendingRequest {
    pub to: ReplyTo,
    pub member: Member,
    /// The limits and the partitions of the fetch, until it has ended.
    pub fetch: Option<(FetchLimits, Vec<PartitionKey>)>,
    /// The reads from the object store that its fetch waits for.
    pub remote_reads: VecMap<PartitionKey, CallId>,
    /// The number of unfinished writes of its acknowledgements.
    pub writes: usize,
    pub results: VecMap<PartitionKey, FetchedPartition>,
    /// The partitions that its fetch has read.
    pub read: Vec<PartitionKey>,
    /// The partitions of the session that it closes, whose records are released after its acknowledgements.
    pub closed_partitions: VecSet<PartitionKey>,
    /// Whether its connection has closed. As in Kafka, that takes effect only when the response is sent.
    pub is_disconnected: bool,
}

impl PendingRequest {
    /// Returns the entry of a partition in the response, adding it if necessary.
    pub fn result(&mut self, key: PartitionKey) -> &mut FetchedPartition {
        self.results.entry(key).or_insert_with(|| FetchedPartition { partition: key.1, ..Default::default() })
    }

    /// Returns whether the request waits for records of a partition.
    pub fn awaits(&self, key: &PartitionKey) -> bool {
        self.fetch.as_ref().is_some_and(|(_, partitions)| partitions.contains(key))
    }

    /// Ends the fetch of one partition with an error.
    pub fn fail_fetch(&mut self, key: PartitionKey, error: ErrorCode) {
        if let Some((_, partitions)) = &mut self.fetch {
            partitions.retain(|other| *other != key);
        }
        self.result(key).error_code = error.code();
    }

    /// Adds the partitions that were read without a result, unless the session has already reported them.
    pub fn add_unreported(&mut self, Session { epoch, partitions, reported, .. }: &mut Session) {
        for key in std::mem::take(&mut self.read).into_iter().filter(|key| reported.insert(*key)) {
            self.result(key);
        }
        if *epoch == INITIAL_EPOCH + 1 {
            reported.clone_from(partitions);
        }
        reported.retain(|key| self.results.get(key).is_none_or(|result| result.error_code == NO_ERROR));
    }

    /// Builds the response from the results.
    pub fn take_response(&mut self, lock_duration: Duration, image: &MetadataImage) -> Response {
        let is_fetch = self.to.api_key == ApiKey::ShareFetch;
        let mut node_endpoints: Vec<NodeEndpoint> = Vec::new();
        let results =
            std::mem::take(&mut self.results).into_iter().map(|((topic, partition), mut result)| {
                let error = if is_fetch { result.error_code } else { result.acknowledge_error_code };
                if let Some(state) = image.partition(&topic, partition)
                    && error == ErrorCode::NotLeaderOrFollower.code()
                {
                    result.current_leader = (state.leader.map_or(-1, |leader| leader.0), state.leader_epoch);
                    let endpoint = state.leader.and_then(|leader| endpoint(leader, image));
                    node_endpoints.extend(endpoint.filter(|endpoint| !node_endpoints.contains(endpoint)));
                }
                (topic, result)
            });
        let lock_ms = i32::try_from(lock_duration.as_millis()).unwrap_or(i32::MAX);
        if is_fetch {
            let responses = by_topic(results);
            return ShareFetchResponse {
                acquisition_lock_timeout_ms: lock_ms,
                responses,
                node_endpoints,
                ..Default::default()
            }
            .into();
        }
        let responses = by_topic(results.map(|(topic, result)| {
            let FetchedPartition { partition, acknowledge_error_code: error_code, current_leader, .. } =
                result;
            (topic, AcknowledgedPartition { partition, error_code, current_leader })
        }));
        let acquisition_lock_timeout_ms = InVersion(lock_ms);
        ShareAcknowledgeResponse {
            acquisition_lock_timeout_ms,
            responses,
            node_endpoints,
            ..Default::default()
        }
        .into()
    }
}

fn endpoint(node_id: crate::ids::NodeId, image: &MetadataImage) -> Option<NodeEndpoint> {
    let broker = image.broker(node_id).filter(|broker| !broker.fenced)?;
    let address = broker.address(Listener::Client)?;
    Some(NodeEndpoint { node_id, host: address.host, port: address.port.into(), rack: broker.rack.clone() })
}

/// Returns the response that gives an error for a whole request.
pub(super) fn error_response(api: ApiKey, error: ErrorCode) -> Response {
    match api {
        ApiKey::ShareFetch => ShareFetchResponse { error_code: error.code(), ..Default::default() }.into(),
        _ => ShareAcknowledgeResponse { error_code: error.code(), ..Default::default() }.into(),
    }
}

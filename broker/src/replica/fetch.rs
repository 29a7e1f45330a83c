//! Fetch requests from followers and consumers, and one read pass over their partitions (REP-5, REP-11,
//! FS-1).

use bytes::Bytes;

use crate::config::BrokerConfig;
use crate::defects::Defect;
use crate::ids::NodeId;
use crate::metadata::MetadataImage;
use crate::quota::ClientIdentity;
use crate::replica::alter_partition::AlterPartitionManager;
use crate::replica::leader_hint::leader_hint;
use crate::replica::partitions::{PartitionEvent, Partitions};
use crate::replica::read::{
    FetchSender, NO_BROKER_EPOCH, ReadLimit, ReadResult, error_response, read_error_response, read_partition,
    read_remote, readable_end,
};
use crate::replica::remote::RemoteReads;
use crate::replica::replica_selector::{may_redirect, preferred_read_replica};
use crate::replica::session::{FetchSession, INITIAL_EPOCH, NO_SESSION, SessionId};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::ReplyTo;
use crate::wire::ErrorCode;
use crate::wire::messages::fetch_request::FetchTopic;
use crate::wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use crate::wire::messages::{FetchRequest, FetchResponse};

/// From this version on topics are named by id (KIP-516).
pub(super) const TOPIC_ID_VERSION: i16 = 13;
/// From this version on a consumer may read from a follower (KIP-392).
const READ_FROM_FOLLOWER_VERSION: i16 = 11;
/// From this version on, a follower sends its id and broker epoch in `replica_state` (KIP-903).
const REPLICA_STATE_VERSION: i16 = 15;

/// A Fetch request being processed. Its partitions are stored in its fetch session.
#[derive(Debug)]
pub(super) struct FetchJob {
    /// The destination of the response.
    pub to: ReplyTo,
    /// The fetch session that holds the request's partitions.
    pub session: SessionId,
    /// Whether the request asks to create an incremental fetch session.
    pub wants_session: bool,
    min_bytes: usize,
    max_bytes: usize,
    /// The identity of a consumer, if there are quotas.
    pub quota_client: Option<ClientIdentity>,
    /// The remote reads that the fetch waits for.
    pub remote: RemoteReads,
    /// The `client.id`, if there are remote reads.
    pub remote_client_id: Option<std::sync::Arc<str>>,
}

impl FetchJob {
    /// Creates the processing state of a Fetch request, with no fetch session assigned yet. A consumer's
    /// fetch is capped at `fetch.max.bytes`.
    pub fn new(to: ReplyTo, reader: FetchSender, request: &FetchRequest, config: &BrokerConfig) -> Self {
        let max_bytes = match reader {
            FetchSender::Follower { .. } => request.max_bytes,
            FetchSender::Consumer { .. } => request.max_bytes.min(config.fetch_max_bytes),
        };
        FetchJob {
            to,
            session: NO_SESSION,
            wants_session: request.session_epoch == INITIAL_EPOCH,
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0),
            max_bytes: usize::try_from(max_bytes).unwrap_or(0),
            quota_client: None,
            remote: RemoteReads::default(),
            remote_client_id: None,
        }
    }

    /// Charges the fetch to this client's quota, and caps its size at `max_response_bytes` bytes.
    pub fn apply_quota(&mut self, client: ClientIdentity, max_response_bytes: Option<usize>) {
        self.quota_client = Some(client);
        self.max_bytes = self.max_bytes.min(max_response_bytes.unwrap_or(usize::MAX));
    }
}

/// The broker-wide state that a follower's fetch can affect: pending ISR changes and delayed DeleteRecords
/// requests.
pub(super) struct FollowerProgress<'a> {
    /// The queue for proposals to add the follower to an ISR.
    pub proposals: &'a mut AlterPartitionManager,
    /// Whether a DeleteRecords request is waiting for followers' log start offsets to advance.
    pub is_log_start_awaited: bool,
}

/// The result of one attempt to serve a Fetch request by reading the changed partitions of its fetch session.
#[derive(Default)]
pub(super) struct ReadPass {
    /// The response under construction, which so far holds only the endpoints of other leaders.
    response: FetchResponse,
    /// The partitions to include in the response.
    partitions: Vec<(PartitionKey, PartitionData)>,
    bytes: usize,
    /// Whether to respond immediately, because of an error, a diverging epoch or a preferred read replica.
    is_urgent: bool,
    /// The partitions that need a remote read. `bytes` includes the most that each can return.
    pub remote: Vec<PartitionKey>,
}

impl ReadPass {
    /// Returns whether the fetch can complete, because it has enough bytes or something urgent to report.
    pub fn is_enough_for(&self, job: &FetchJob) -> bool {
        self.is_urgent || self.bytes >= job.min_bytes.min(job.max_bytes)
    }

    /// Adds UNKNOWN_TOPIC_OR_PARTITION errors for requested topics that do not exist.
    pub fn add_unknown_topics(&mut self, unknown_topics: Vec<FetchTopic>) {
        self.is_urgent |= !unknown_topics.is_empty();
        self.response.responses = unknown_topics.into_iter().map(unknown_topic_response).collect();
    }

    /// Builds the response. Also returns the number of unknown topics, which come first in it.
    pub fn into_response(self, session: &FetchSession) -> (FetchResponse, usize) {
        let mut response = self.response;
        let unknown_topics = response.responses.len();
        for (key, data) in self.partitions {
            if let Some(topic) = response.responses.last_mut().filter(|topic| topic.topic_id == key.0) {
                topic.partitions.push(data);
                continue;
            }
            let topic = FetchableTopicResponse::default()
                .with_topic(session.names.get(&key.0).cloned().unwrap_or_default())
                .with_topic_id(key.0)
                .with_partitions(vec![data]);
            response.responses.push(topic);
        }
        (response, unknown_topics)
    }
}

/// Identifies the sender of a Fetch request as a follower or a consumer, as far as the request version
/// allows.
pub(super) fn reader_of(request: &FetchRequest, version: i16) -> FetchSender {
    let (id, broker_epoch) = if version >= REPLICA_STATE_VERSION {
        (request.replica_state.replica_id.0, request.replica_state.replica_epoch)
    } else {
        (request.replica_id.0, NO_BROKER_EPOCH)
    };
    if id >= 0 {
        return FetchSender::Follower { id: NodeId(id), broker_epoch };
    }
    FetchSender::Consumer {
        is_read_committed: request.isolation_level == 1,
        may_read_follower: version >= READ_FROM_FOLLOWER_VERSION,
    }
}

/// Fills in the ids of topics requested by name. Removes and returns the topics that do not exist.
pub(super) fn resolve_topic_ids(
    request: &mut FetchRequest,
    version: i16,
    image: &MetadataImage,
) -> Vec<FetchTopic> {
    if version >= TOPIC_ID_VERSION {
        return Vec::new();
    }
    let (known_topics, unknown_topics) = std::mem::take(&mut request.topics)
        .into_iter()
        .partition(|topic| image.topic_id(topic.topic.0.as_str()).is_some());
    request.topics = known_topics;
    for topic in &mut request.topics {
        topic.topic_id = image.topic_id(topic.topic.0.as_str()).unwrap_or_default();
    }
    for topic in &mut request.forgotten_topics_data {
        topic.topic_id = image.topic_id(topic.topic.0.as_str()).unwrap_or_default();
    }
    unknown_topics
}

/// Reads every partition of the fetch session that may have changed since the last response. `progress` is
/// given only for the first pass, when the request arrives, so that a follower's progress is recorded once.
pub(super) fn read_dirty_partitions(
    partitions: &mut Partitions,
    job: &FetchJob,
    session: &mut FetchSession,
    mut progress: Option<FollowerProgress<'_>>,
    scope: &mut Scope<'_>,
) -> ReadPass {
    let mut pass = ReadPass::default();
    let dirty = session.dirty();
    pass.partitions.reserve_exact(dirty.len());
    for key in dirty {
        let Some(requested) = session.requested(&key) else { continue };
        let budget = match session.reader {
            FetchSender::Follower { id, .. }
                if partitions.should_leader_throttle(key, id, scope.now, scope.out) =>
            {
                ReadLimit { max_bytes: 0, at_least_one: false }
            }
            _ => ReadLimit {
                max_bytes: job.max_bytes.saturating_sub(pass.bytes),
                at_least_one: pass.bytes == 0,
            },
        };
        let read =
            read_partition(partitions, &key, requested, session.reader, budget, scope.image, scope.disk);
        let read = read.and_then(|mut read| {
            if read.is_remote && (budget.max_bytes > 0 || budget.at_least_one) {
                let max_bytes =
                    budget.max_bytes.min(usize::try_from(requested.partition_max_bytes).unwrap_or(0));
                let offset = requested.fetch_offset;
                let budget = ReadLimit { max_bytes, ..budget };
                if !read_remote(partitions, &key, offset, budget, &job.remote, &mut read.data, scope)? {
                    pass.remote.push(key);
                    pass.bytes += max_bytes;
                }
            }
            Ok(read)
        });
        let data = match read {
            Ok(mut read) => {
                if let Some(preferred) = preferred_read_replica(partitions, &key, session, scope.image) {
                    read.data.preferred_read_replica = preferred.0.into();
                    read.data.records = Some(Bytes::new());
                    pass.is_urgent = true;
                }
                pass.bytes += read.data.records.as_ref().map_or(0, Bytes::len);
                pass.is_urgent |= read.is_diverging;
                if let Some(progress) = &mut progress {
                    record_progress(partitions, &key, session, &read, progress, scope);
                }
                read.data
            }
            Err(error) => {
                pass.is_urgent = true;
                // A request that names topics by name cannot receive UNKNOWN_TOPIC_ID.
                let is_unknown = error == ErrorCode::UnknownTopicId && !session.names.is_empty();
                let error = if is_unknown { ErrorCode::UnknownTopicOrPartition } else { error };
                let mut data = read_error_response(partitions, &key, session.reader, error);
                leader_hint(partitions, &key, scope.image).add_to_fetch_response(
                    &mut data,
                    &mut pass.response,
                    &job.to,
                );
                data
            }
        };
        if session.must_respond(&key, &data) {
            pass.partitions.push((key, data));
        }
    }
    pass
}

/// Records a follower's fetch offset (REP-5), which may expand the ISR and advance the high watermark. As in
/// Kafka, the response to this fetch still carries the previous high watermark. Marks the partition as quiet
/// in the session if nothing remains to report or do.
fn record_progress(
    partitions: &mut Partitions,
    key: &PartitionKey,
    session: &mut FetchSession,
    read: &ReadResult,
    progress: &mut FollowerProgress<'_>,
    scope: &mut Scope<'_>,
) {
    let may_be_redirected =
        partitions.get(key).is_some_and(|partition| may_redirect(partitions, session, partition));
    let (Some(requested), Some((partition, rules))) = (session.requested(key), partitions.with_rules(key))
    else {
        return;
    };
    // A diverging follower's records beyond the divergence offset are not from this log, so its fetch offset
    // does not count.
    let counts = !read.is_diverging || rules.defects.has(Defect::FetchStateOnDivergence);
    if let (FetchSender::Follower { id, broker_epoch }, true) = (session.reader, counts) {
        let log_start_changed = partition.update_follower_log_start(id, requested.log_start_offset);
        let offset = requested.fetch_offset;
        let end = read.leader_end;
        let proposal = partition.update_follower_fetch_state(id, broker_epoch, offset, end, rules, scope);
        if let Some(proposal) = proposal {
            progress.proposals.submit(*key, proposal);
        }
        if log_start_changed && progress.is_log_start_awaited {
            partitions.push_event(*key, PartitionEvent::LogStart);
        }
        partitions.advance_high_watermark(key, scope);
    }
    let partition = &partitions[key];
    let is_up_to_date = match session.reader {
        FetchSender::Follower { id, .. } => partition.is_follower_up_to_date(id, requested.fetch_offset),
        reader @ FetchSender::Consumer { .. } => {
            readable_end(partition, reader) == requested.fetch_offset && !may_be_redirected
        }
    };
    let is_current = read.data.high_watermark == partition.log.high_watermark();
    if is_up_to_date && is_current && !session.must_respond(key, &read.data) {
        session.mark_quiet(key, partition.leader_epoch());
    }
}

fn unknown_topic_response(topic: FetchTopic) -> FetchableTopicResponse {
    let refusal = |requested| error_response(requested, ErrorCode::UnknownTopicOrPartition);
    let responses = topic.partitions.iter().map(|requested| refusal(requested.partition)).collect();
    FetchableTopicResponse::default().with_topic(topic.topic).with_partitions(responses)
}

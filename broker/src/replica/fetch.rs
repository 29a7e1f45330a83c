//! Fetch requests from followers and consumers, and one read pass over their partitions (REP-5, REP-11,
//! FS-1).

use bytes::Bytes;

use crate::config::BrokerConfig;
use crate::defects::Defect;
use crate::ids::{NodeId, TopicId};
use crate::metadata::MetadataImage;
use crate::replica::alter_partition::AlterPartitions;
use crate::replica::closest::{closer_replica, may_refer};
use crate::replica::leader_hint::leader_hint;
use crate::replica::partitions::{Event, Partitions};
use crate::replica::read::{Budget, NO_BROKER_EPOCH, Read, Reader, read_one, readable_end, refusal, refused};
use crate::replica::session::{FetchSession, INITIAL_EPOCH, NO_SESSION, SessionId};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::ReplyTo;
use crate::wire::ErrorCode;
use crate::wire::messages::fetch_request::FetchTopic;
use crate::wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use crate::wire::messages::{FetchRequest, FetchResponse, TopicName};

/// From this version on topics are named by id (KIP-516).
const TOPIC_ID_VERSION: i16 = 13;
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
    /// The topic names, for request versions without topic ids.
    names: Vec<(TopicId, TopicName)>,
    /// The `client.id` of a consumer, if there are quotas.
    pub metered: Option<String>,
}

impl FetchJob {
    /// Creates the processing state of a Fetch request, with no fetch session assigned yet. A consumer's
    /// fetch is capped at `fetch.max.bytes`.
    pub fn new(to: ReplyTo, reader: Reader, request: &FetchRequest, config: &BrokerConfig) -> Self {
        let knows_ids = to.api_version >= TOPIC_ID_VERSION;
        let by_name = request.topics.iter().filter(|_| !knows_ids);
        let max_bytes = match reader {
            Reader::Follower { .. } => request.max_bytes,
            Reader::Consumer { .. } => request.max_bytes.min(config.fetch_max_bytes),
        };
        FetchJob {
            to,
            session: NO_SESSION,
            wants_session: knows_ids && request.session_epoch == INITIAL_EPOCH,
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0),
            max_bytes: usize::try_from(max_bytes).unwrap_or(0),
            names: by_name.map(|topic| (topic.topic_id, topic.topic.clone())).collect(),
            metered: None,
        }
    }

    /// Charges the fetch to this client's quota, and caps its size at `max_at_once` bytes.
    pub fn meter(&mut self, client_id: &str, max_at_once: Option<usize>) {
        self.metered = Some(client_id.to_string());
        self.max_bytes = self.max_bytes.min(max_at_once.unwrap_or(usize::MAX));
    }
}

/// The broker-wide state that a follower's fetch can affect: pending ISR changes and delayed DeleteRecords
/// requests.
pub(super) struct Progress<'a> {
    /// The queue for proposals to add the follower to an ISR.
    pub proposals: &'a mut AlterPartitions,
    /// Whether a DeleteRecords request is waiting for followers' log start offsets to advance.
    pub is_log_start_awaited: bool,
}

/// The result of one attempt to serve a Fetch request by reading the changed partitions of its fetch session.
#[derive(Default)]
pub(super) struct Pass {
    /// The response under construction, which so far holds only the endpoints of other leaders.
    response: FetchResponse,
    /// The partitions to include in the response.
    news: Vec<(PartitionKey, PartitionData)>,
    bytes: usize,
    /// Whether to respond immediately, because of an error, a diverging epoch or a preferred read replica.
    is_urgent: bool,
}

impl Pass {
    /// Returns whether the fetch can complete, because it has enough bytes or something urgent to report.
    pub fn is_enough_for(&self, job: &FetchJob) -> bool {
        self.is_urgent || self.bytes >= job.min_bytes.min(job.max_bytes)
    }

    /// Adds UNKNOWN_TOPIC_OR_PARTITION errors for requested topics that do not exist.
    pub fn refuse(&mut self, unknown_topics: Vec<FetchTopic>) {
        self.is_urgent |= !unknown_topics.is_empty();
        self.response.responses = unknown_topics.into_iter().map(unknown_topic_response).collect();
    }

    /// Builds the response. Also returns the number of unknown topics, which come first in it.
    pub fn into_response(self, job: &FetchJob) -> (FetchResponse, usize) {
        let mut response = self.response;
        let unknown_topics = response.responses.len();
        for (key, data) in self.news {
            if let Some(topic) = response.responses.last_mut().filter(|topic| topic.topic_id == key.0) {
                topic.partitions.push(data);
                continue;
            }
            let name = job.names.iter().find(|(id, _)| *id == key.0);
            let topic = FetchableTopicResponse::default()
                .with_topic(name.map(|(_, name)| name.clone()).unwrap_or_default())
                .with_topic_id(key.0)
                .with_partitions(vec![data]);
            response.responses.push(topic);
        }
        (response, unknown_topics)
    }
}

/// Identifies the sender of a Fetch request as a follower or a consumer, as far as the request version
/// allows.
pub(super) fn reader_of(request: &FetchRequest, version: i16) -> Reader {
    let (id, broker_epoch) = if version >= REPLICA_STATE_VERSION {
        (request.replica_state.replica_id.0, request.replica_state.replica_epoch)
    } else {
        (request.replica_id.0, NO_BROKER_EPOCH)
    };
    if id >= 0 {
        return Reader::Follower { id: NodeId(id), broker_epoch };
    }
    Reader::Consumer {
        is_read_committed: request.isolation_level == 1,
        may_read_follower: version >= READ_FROM_FOLLOWER_VERSION,
    }
}

/// Fills in the ids of topics requested by name. Removes and returns the topics that do not exist.
pub(super) fn identify(request: &mut FetchRequest, version: i16, image: &MetadataImage) -> Vec<FetchTopic> {
    if version >= TOPIC_ID_VERSION {
        return Vec::new();
    }
    let (known, unknown_topics) = std::mem::take(&mut request.topics)
        .into_iter()
        .partition(|topic| image.topic_id(topic.topic.0.as_str()).is_some());
    request.topics = known;
    for topic in &mut request.topics {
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
    mut progress: Option<Progress<'_>>,
    scope: &mut Scope<'_>,
) -> Pass {
    let mut pass = Pass::default();
    for key in session.dirty() {
        let Some(asked) = session.asked(&key) else { continue };
        let budget =
            Budget { max_bytes: job.max_bytes.saturating_sub(pass.bytes), at_least_one: pass.bytes == 0 };
        let data = match read_one(partitions, &key, asked, session.reader, budget, scope.image, scope.disk) {
            Ok(mut read) => {
                if let Some(closer) = closer_replica(partitions, &key, session, scope.image) {
                    read.data.preferred_read_replica = closer.0.into();
                    read.data.records = Some(Bytes::new());
                    pass.is_urgent = true;
                }
                pass.bytes += read.data.records.as_ref().map_or(0, Bytes::len);
                pass.is_urgent |= read.is_diverging;
                if let Some(progress) = &mut progress {
                    note_progress(partitions, &key, session, &read, progress, scope);
                }
                read.data
            }
            Err(error) => {
                pass.is_urgent = true;
                // A request that names topics by name cannot receive UNKNOWN_TOPIC_ID.
                let is_unknown = error == ErrorCode::UnknownTopicId && !job.names.is_empty();
                let error = if is_unknown { ErrorCode::UnknownTopicOrPartition } else { error };
                let mut data = refusal(partitions, &key, error);
                leader_hint(partitions, &key, scope.image).tell_reader(
                    &mut data,
                    &mut pass.response,
                    &job.to,
                );
                data
            }
        };
        if session.must_respond(&key, &data) {
            pass.news.push((key, data));
        }
    }
    pass
}

/// Records a follower's fetch offset (REP-5), which may expand the ISR and advance the high watermark. As in
/// Kafka, the response to this fetch still carries the previous high watermark. Marks the partition as quiet
/// in the session if nothing remains to report or do.
fn note_progress(
    partitions: &mut Partitions,
    key: &PartitionKey,
    session: &mut FetchSession,
    read: &Read,
    progress: &mut Progress<'_>,
    scope: &mut Scope<'_>,
) {
    let may_be_referred =
        partitions.get(key).is_some_and(|partition| may_refer(partitions, session, partition));
    let (Some(asked), Some((partition, rules))) = (session.asked(key), partitions.with_rules(key)) else {
        return;
    };
    // A diverging follower's records beyond the divergence offset are not from this log, so its fetch offset
    // does not count.
    let counts = !read.is_diverging || rules.defects.has(Defect::FetchStateOnDivergence);
    if let (Reader::Follower { id, broker_epoch }, true) = (session.reader, counts) {
        let begins_higher = partition.follower_begins_at(id, asked.log_start_offset);
        let (offset, end) = (asked.fetch_offset, read.leader_end);
        let proposal = partition.follower_fetched(id, broker_epoch, offset, end, rules, scope);
        if let Some(proposal) = proposal {
            progress.proposals.submit(*key, proposal);
        }
        if begins_higher && progress.is_log_start_awaited {
            partitions.note(*key, Event::LogStart);
        }
        partitions.advance_high_watermark(key, scope);
    }
    let partition = &partitions[key];
    let is_settled = match session.reader {
        Reader::Follower { id, .. } => partition.is_settled_with(id, asked.fetch_offset),
        reader @ Reader::Consumer { .. } => {
            readable_end(partition, reader) == asked.fetch_offset && !may_be_referred
        }
    };
    let is_current = read.data.high_watermark == partition.log.high_watermark();
    if is_settled && is_current && !session.must_respond(key, &read.data) {
        session.mark_quiet(key, partition.leader_epoch());
    }
}

fn unknown_topic_response(topic: FetchTopic) -> FetchableTopicResponse {
    let refusal = |asked| refused(asked, ErrorCode::UnknownTopicOrPartition);
    let answers = topic.partitions.iter().map(|asked| refusal(asked.partition)).collect();
    FetchableTopicResponse::default().with_topic(topic.topic).with_partitions(answers)
}

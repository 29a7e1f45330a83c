//! Fetch: a request of a follower or a consumer from its arrival to its answer (REP-5, REP-11, FS-1).

use bytes::Bytes;

use crate::defects::Defect;
use crate::ids::{NodeId, TopicId};
use crate::metadata::MetadataImage;
use crate::replica::closest::{closer_replica, may_refer};
use crate::replica::leader_hint::leader_hint;
use crate::replica::manager::ReplicaManager;
use crate::replica::partitions::Event;
use crate::replica::purgatory::OperationId;
use crate::replica::read::{Budget, NO_BROKER_EPOCH, Read, Reader, read_one, readable_end, refusal, refused};
use crate::replica::session::{FetchSession, INITIAL_EPOCH, SessionId};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::ReplyTo;
use crate::time::{Duration, Instant};
use crate::wire::messages::fetch_request::FetchTopic;
use crate::wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use crate::wire::messages::{FetchRequest, FetchResponse, TopicName};
use crate::wire::{self, ErrorCode};

/// From this version on topics are named by id (KIP-516).
const TOPIC_ID_VERSION: i16 = 13;
/// From this version on a consumer may read from a follower (KIP-392).
const READ_FROM_FOLLOWER_VERSION: i16 = 11;
/// From this version on a follower names itself and its broker epoch in `replica_state` (KIP-903).
const REPLICA_STATE_VERSION: i16 = 15;

/// A fetch request; its partitions are in its session.
#[derive(Debug)]
pub struct FetchJob {
    /// Who asked.
    pub to: ReplyTo,
    /// What it reads.
    pub session: SessionId,
    wants_session: bool,
    min_bytes: usize,
    max_bytes: usize,
    /// The topics, for a reader that knows them by name.
    names: Vec<(TopicId, TopicName)>,
    /// The `client.id` of a consumer, if there are quotas.
    metered: Option<String>,
}

/// One pass over the partitions that may have news.
#[derive(Default)]
struct Pass {
    /// Only the addresses of other leaders, so far.
    response: FetchResponse,
    /// What the reader has to hear.
    news: Vec<(PartitionKey, PartitionData)>,
    bytes: usize,
    /// An error, a diverging epoch or a better replica: the reader must hear of it at once.
    is_urgent: bool,
}

/// Who asks, as far as the request's version tells.
fn reader_of(request: &FetchRequest, version: i16) -> Reader {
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

/// Gives topics that are asked for by name their ids. Returns those that do not exist.
fn identify(request: &mut FetchRequest, image: &MetadataImage) -> Vec<FetchTopic> {
    let (known, strangers) = std::mem::take(&mut request.topics)
        .into_iter()
        .partition(|topic| image.topic_id(topic.topic.0.as_str()).is_some());
    request.topics = known;
    for topic in &mut request.topics {
        topic.topic_id = image.topic_id(topic.topic.0.as_str()).unwrap_or_default();
    }
    strangers
}

impl ReplicaManager {
    /// Reads for a consumer or a follower. Answers at once if there is enough to read or something to report, otherwise
    /// the request waits for data, a state change or its own time limit.
    /// Errors: FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH; all others concern single partitions. `client_id` says
    /// whose quota is used.
    pub fn fetch(&mut self, to: ReplyTo, client_id: &str, mut request: FetchRequest, scope: &mut Scope<'_>) {
        let knows_ids = to.api_version >= TOPIC_ID_VERSION;
        let strangers = if knows_ids { Vec::new() } else { identify(&mut request, scope.image) };
        let reader = reader_of(&request, to.api_version);
        let by_name = request.topics.iter().filter(|_| !knows_ids);
        let names = by_name.map(|topic| (topic.topic_id, topic.topic.clone())).collect();
        let max_bytes = match reader {
            Reader::Follower { .. } => request.max_bytes,
            Reader::Consumer { .. } => request.max_bytes.min(self.partitions.config().fetch_max_bytes),
        };
        let mut max_bytes = usize::try_from(max_bytes).unwrap_or(0);
        let is_metered = !reader.is_follower() && !scope.image.client_quotas.is_empty();
        let metered = is_metered.then(|| client_id.to_string());
        if is_metered {
            let most = self.consumer_quota.max_at_once(client_id, &scope.image.client_quotas);
            max_bytes = most.map_or(max_bytes, |most| max_bytes.min(most));
        }
        let min_bytes = usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes);
        let max_wait = request.max_wait_ms;
        let wants_session = knows_ids && request.session_epoch == INITIAL_EPOCH;
        let mut session = match self.session_of(reader, request, scope) {
            Ok(session) => session,
            Err(error) => return scope.out.reply(to, FetchResponse::default().with_error_code(error.code())),
        };
        let job = FetchJob { to, session: session.id, wants_session, min_bytes, max_bytes, names, metered };
        let mut pass = self.read_news(&job, &mut session, true, scope);
        let is_due = pass.is_urgent || pass.bytes >= job.min_bytes || max_wait <= 0 || !strangers.is_empty();
        pass.response.responses = strangers.into_iter().map(refuse_stranger).collect();
        if is_due || session.is_empty() {
            self.answer_fetch(job, session, pass, scope);
        } else {
            let deadline = scope.now + Duration::from_millis(u64::try_from(max_wait).unwrap_or(0));
            session.waiting = Some(self.purgatory.park_fetch(job, deadline));
            self.sessions.put(session);
        }
        self.settle(scope);
    }

    /// Answers a waiting fetch if it has enough to read by now; `key` is the partition that has news.
    pub(super) fn try_waiting_fetch(&mut self, id: OperationId, key: &PartitionKey, scope: &mut Scope<'_>) {
        let Some(job) = self.purgatory.fetch(id) else { return };
        let Some(session) = self.sessions.get(job.session) else { return };
        let (Some(asked), Some(partition)) = (session.asked(key), self.partitions.get(key)) else { return };
        if readable_end(partition, session.reader) <= asked.fetch_offset {
            return;
        }
        self.answer_if(id, |job, pass| pass.is_urgent || pass.bytes >= job.min_bytes, scope);
    }

    /// Answers a waiting fetch with what there is.
    pub(super) fn answer_waiting_fetch(&mut self, id: OperationId, scope: &mut Scope<'_>) {
        self.answer_if(id, |_, _| true, scope);
    }

    fn answer_if(
        &mut self,
        id: OperationId,
        is_due: impl Fn(&FetchJob, &Pass) -> bool,
        scope: &mut Scope<'_>,
    ) {
        let Some((job, deadline)) = self.purgatory.take_fetch(id) else { return };
        let Some(mut session) = self.sessions.take(job.session) else { return };
        let pass = self.read_news(&job, &mut session, false, scope);
        if is_due(&job, &pass) {
            session.waiting = None;
            self.answer_fetch(job, session, pass, scope);
        } else {
            self.purgatory.return_fetch(id, job, deadline);
            self.sessions.put(session);
        }
    }

    fn answer_fetch(&mut self, job: FetchJob, mut session: FetchSession, pass: Pass, scope: &mut Scope<'_>) {
        let mut response = pass.response;
        let strangers = response.responses.len();
        for (key, data) in pass.news {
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
        let throttled = self.throttle(&job, &response, scope.image, scope.now);
        if throttled.is_zero() {
            for topic in &response.responses[strangers..] {
                for data in &topic.partitions {
                    session.tell(&(topic.topic_id, data.partition_index), data);
                }
            }
        } else {
            response = FetchResponse::default().with_throttle_time_ms(throttled.as_millis() as i32);
        }
        let wants_session = job.wants_session && throttled.is_zero();
        response.session_id = self.finish_session(session, wants_session, scope.now);
        scope.out.reply(job.to, response);
    }

    /// How long a consumer has to pause before it may have this (QUO-1). It then gets nothing, a fetch that begins a session
    /// does not begin one, and what was read does not count (KIP-219).
    fn throttle(
        &mut self,
        job: &FetchJob,
        response: &FetchResponse,
        image: &MetadataImage,
        now: Instant,
    ) -> Duration {
        let Some(client_id) = &job.metered else { return Duration::ZERO };
        let bytes = wire::size_of(response, job.to.api_version);
        self.consumer_quota.record_if_sent(client_id, bytes, &image.client_quotas, now)
    }

    /// Reads every partition that may have news for the session. A follower's progress counts once, when its
    /// request arrives.
    fn read_news(
        &mut self,
        job: &FetchJob,
        session: &mut FetchSession,
        is_arriving: bool,
        scope: &mut Scope<'_>,
    ) -> Pass {
        let mut pass = Pass::default();
        for key in session.dirty() {
            let Some(asked) = session.asked(&key) else { continue };
            let budget =
                Budget { max_bytes: job.max_bytes.saturating_sub(pass.bytes), at_least_one: pass.bytes == 0 };
            let data = match read_one(
                &self.partitions,
                &key,
                asked,
                session.reader,
                budget,
                scope.image,
                scope.disk,
            ) {
                Ok(mut read) => {
                    if let Some(closer) = closer_replica(&self.partitions, &key, session, scope.image) {
                        read.data.preferred_read_replica = closer.0.into();
                        read.data.records = Some(Bytes::new());
                        pass.is_urgent = true;
                    }
                    pass.bytes += read.data.records.as_ref().map_or(0, Bytes::len);
                    pass.is_urgent |= read.is_diverging;
                    if is_arriving {
                        self.note_progress(&key, session, &read, scope);
                    }
                    read.data
                }
                Err(error) => {
                    pass.is_urgent = true;
                    // Who knows no ids cannot be told that one is unknown.
                    let is_unknown = error == ErrorCode::UnknownTopicId && !job.names.is_empty();
                    let error = if is_unknown { ErrorCode::UnknownTopicOrPartition } else { error };
                    let mut data = refusal(&self.partitions, &key, error);
                    leader_hint(&self.partitions, &key, scope.image).tell_reader(
                        &mut data,
                        &mut pass.response,
                        &job.to,
                    );
                    data
                }
            };
            if session.is_news(&key, &data) {
                pass.news.push((key, data));
            }
        }
        pass
    }

    /// A follower's accepted fetch says how far it is (REP-5): it may join the ISR, the high watermark may move. The
    /// answer to this very fetch still carries the high watermark from before, as in Kafka. If there is nothing left to
    /// say or to do, the partition is quiet.
    fn note_progress(
        &mut self,
        key: &PartitionKey,
        session: &mut FetchSession,
        read: &Read,
        scope: &mut Scope<'_>,
    ) {
        let may_be_referred =
            self.partitions.get(key).is_some_and(|partition| may_refer(&self.partitions, session, partition));
        let (Some(asked), Some((partition, rules))) = (session.asked(key), self.partitions.with_rules(key))
        else {
            return;
        };
        // What a follower has above the place where the histories part is not of this log.
        let counts = !read.is_diverging || rules.defects.has(Defect::FetchStateOnDivergence);
        if let (Reader::Follower { id, broker_epoch }, true) = (session.reader, counts) {
            let begins_higher = partition.follower_begins_at(id, asked.log_start_offset);
            let (offset, end) = (asked.fetch_offset, read.leader_end);
            let proposal = partition.follower_fetched(id, broker_epoch, offset, end, rules, scope);
            if let Some(proposal) = proposal {
                self.alter.submit(*key, proposal);
            }
            if begins_higher && !self.deletes.is_empty() {
                self.partitions.note(*key, Event::LogStart);
            }
            self.partitions.advance_high_watermark(key, scope);
        }
        let partition = &self.partitions[key];
        let is_settled = match session.reader {
            Reader::Follower { id, .. } => partition.is_settled_with(id, asked.fetch_offset),
            reader @ Reader::Consumer { .. } => {
                readable_end(partition, reader) == asked.fetch_offset && !may_be_referred
            }
        };
        let is_current = read.data.high_watermark == partition.log.high_watermark();
        if is_settled && is_current && !session.is_news(key, &read.data) {
            session.mark_quiet(key, partition.leader_epoch());
        }
    }
}

fn refuse_stranger(topic: FetchTopic) -> FetchableTopicResponse {
    let refusal = |asked| refused(asked, ErrorCode::UnknownTopicOrPartition);
    let answers = topic.partitions.iter().map(|asked| refusal(asked.partition)).collect();
    FetchableTopicResponse::default().with_topic(topic.topic).with_partitions(answers)
}

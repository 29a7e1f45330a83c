//! The share sessions of a consumer: its fetches, its buffer and its acknowledgements.
//!
//! A broker gets one request at a time, so acknowledgements wait for a fetch that is in flight. They go only to the broker
//! that holds the locks, and fail if it no longer leads or its session has ended (KAFKA-18618, KAFKA-19485).

use std::collections::VecDeque;
use std::sync::Arc;

use broker::InVersion;
use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset, TopicId};
use broker::io::{Address, Input};
use broker::time::{Instant, earliest};
use broker::wire::share::acknowledge_type::{ACCEPT, GAP, REJECT, RENEW};
use broker::wire::share::*;
use broker::wire::{ErrorCode, Request, Response};
use plan::config::ShareConsumerConfig;
use plan::history::ShareMemberEvent;

use super::record;
use super::records::{Acknowledgements, ShareRecords, encode, read};
use crate::client::metadata::LeaderHint;
use crate::client::{ClientResponse, ClusterClient, ClusterSettings, GroupMember};
use crate::host::Outputs;

/// The first id of the connections to leaders. Lower ones belong to the coordinator's connections.
const FIRST_CONNECTION: u64 = 1 << 32;
/// The session epoch that opens a session.
const INITIAL_EPOCH: i32 = 0;
/// The session epoch that closes a session.
const FINAL_EPOCH: i32 = -1;

/// Acknowledgements by partition.
type ByPartition = VecMap<LogId, Acknowledgements>;

/// The share session with one broker.
#[derive(Debug, Default)]
struct Session {
    /// The epoch of the next request.
    epoch: i32,
    partitions: VecSet<LogId>,
    /// The acknowledgements that wait to be sent.
    queued: ByPartition,
    /// Whether `queued` gets a request of its own, instead of waiting for the next fetch.
    is_urgent: bool,
    is_in_flight: bool,
    /// Whether the request in flight belongs to a `commitSync`.
    is_commit_in_flight: bool,
    retry_at: Instant,
}

/// Fetches and acknowledges records. The tag of a request is its acknowledgements.
#[derive(Debug)]
pub(super) struct Fetcher {
    pub cluster: ClusterClient<ByPartition>,
    group: Arc<str>,
    member: Arc<str>,
    config: ShareConsumerConfig,
    sessions: VecMap<NodeId, Session>,
    /// The acquired records that no poll has returned, by producer batch, each with the broker that holds their locks.
    buffer: VecDeque<(NodeId, ShareRecords)>,
    /// The broker that holds the locks of the last poll's records, by partition.
    polled_from: VecMap<LogId, NodeId>,
    /// The acknowledgements that no poll or commit has passed on yet.
    unsent: VecMap<NodeId, ByPartition>,
    /// Whether a poll has found nothing, and no fetch has acquired anything since.
    wants_records: bool,
    is_renewing: bool,
    /// With `record_limit`, the one broker that is asked for records, and whether that request is in flight.
    turn: (Option<NodeId>, bool),
    commit_deadline: Option<Instant>,
    is_closing: bool,
}

fn fail(acknowledgements: ByPartition, error: ErrorCode, out: &mut Outputs) {
    for (log, offsets) in acknowledgements {
        let count = offsets.len() as u64;
        let error = error.into();
        record(ShareMemberEvent::AcknowledgeFailed { log, count, error }, out);
    }
}

fn renews(acknowledgements: &ByPartition) -> bool {
    acknowledgements.values().flat_map(|offsets| offsets.values()).any(|kind| *kind == RENEW)
}

/// Returns the entries of a request for these partitions and for those with acknowledgements.
fn entries(added: &[LogId], acknowledgements: &ByPartition) -> ByTopic<(i32, Vec<AcknowledgementBatch>)> {
    let all = acknowledgements.keys().chain(added.iter().filter(|log| !acknowledgements.contains_key(*log)));
    let batches = |log| acknowledgements.get(log).map(encode).unwrap_or_default();
    by_topic(all.map(|log| (log.topic_id, (log.partition.partition, batches(log)))))
}

fn is_partition(log: &LogId, topic: TopicId, partition: i32) -> bool {
    (log.topic_id, log.partition.partition) == (topic, partition)
}

/// Removes and returns the acknowledgements that were sent for a partition.
fn take_partition(
    sent: &mut ByPartition,
    topic: TopicId,
    partition: i32,
) -> Option<(LogId, Acknowledgements)> {
    let log = sent.keys().find(|log| is_partition(log, topic, partition))?.clone();
    let offsets = sent.remove(&log)?;
    Some((log, offsets))
}

impl Fetcher {
    pub fn new(
        member: &GroupMember,
        id: Arc<str>,
        config: &ShareConsumerConfig,
        bootstrap: &[Address],
        seed: u64,
    ) -> Self {
        let mut cluster = ClusterClient::new(
            ClusterSettings::of_member(&config.consumer, &member.client_id),
            bootstrap,
            seed,
        );
        cluster.use_external_metadata();
        cluster.set_first_connection_id(FIRST_CONNECTION);
        for topic in &member.topics {
            cluster.add_topic(topic);
        }
        Fetcher {
            cluster,
            group: member.group.clone(),
            member: id,
            config: config.clone(),
            sessions: VecMap::new(),
            buffer: VecDeque::new(),
            polled_from: VecMap::new(),
            unsent: VecMap::new(),
            wants_records: false,
            is_renewing: false,
            turn: (None, false),
            commit_deadline: None,
            is_closing: false,
        }
    }

    /// Takes whole batches from the buffer until they reach `max.poll.records`, and passes the acknowledgements on.
    pub fn poll(&mut self) -> Vec<ShareRecords> {
        let mut polled: Vec<ShareRecords> = Vec::new();
        let mut count = 0;
        self.polled_from.clear();
        while count < self.config.consumer.max_poll_records as usize
            && let Some((node, batch)) = self.buffer.pop_front_if(|(node, batch)| {
                self.polled_from.get(&batch.log).is_none_or(|polled_node| polled_node == node)
            })
        {
            count += batch.records.len();
            self.polled_from.insert(batch.log.clone(), node);
            match polled.iter_mut().find(|earlier| earlier.log == batch.log) {
                Some(earlier) => earlier.records.extend(batch.records),
                None => polled.push(batch),
            }
        }
        self.wants_records |= polled.is_empty();
        self.is_renewing = false;
        self.commit_deadline = None;
        self.queue_unsent(!polled.is_empty());
        polled
    }

    pub fn poll_during_renewal(&mut self) {
        self.wants_records |= !self.unsent.is_empty();
        self.is_renewing = true;
        self.queue_unsent(false);
    }

    pub fn acknowledge(&mut self, log: &LogId, offset: Offset, kind: i8) {
        if let Some(node) = self.polled_from.get(log) {
            self.unsent.entry(*node).or_default().get_or_insert_with(log, VecMap::new).insert(offset, kind);
        }
    }

    fn queue_unsent(&mut self, is_urgent: bool) {
        for (node, partitions) in std::mem::take(&mut self.unsent) {
            let session = self.sessions.entry(node).or_default();
            session.is_urgent |= is_urgent;
            for (log, offsets) in partitions {
                session.queued.entry(log).or_default().extend(offsets);
            }
        }
    }

    pub fn commit_sync(&mut self, now: Instant) {
        self.queue_unsent(true);
        self.commit_deadline = Some(now + self.config.consumer.api_timeout);
    }

    pub fn is_committing(&self) -> bool {
        self.commit_deadline.is_some()
            && self.sessions.values().any(|session| session.is_urgent || session.is_commit_in_flight)
    }

    /// Begins to close the sessions. In implicit mode the records of the last poll are not accepted, and so are released.
    pub fn close(&mut self) {
        if !self.config.modes.is_explicit {
            self.unsent.clear();
        }
        self.queue_unsent(true);
        self.is_closing = true;
        self.wants_records = false;
    }

    /// Returns whether [`Fetcher::close`] was called, and all sessions have ended.
    pub fn is_closed(&self) -> bool {
        self.is_closing
            && self.sessions.values().all(|session| session.epoch == INITIAL_EPOCH && !session.is_in_flight)
    }

    fn leader(&self, log: &LogId) -> Option<NodeId> {
        let metadata = self.cluster.metadata();
        metadata.name_of(log.topic_id).and(metadata.leader(&log.partition)).map(|(node, _)| node)
    }

    /// Sends each broker that has no request in flight the one that is due.
    pub fn pump(&mut self, assignment: &[LogId], now: Instant, out: &mut Outputs) {
        self.commit_deadline.take_if(|at| *at <= now);
        let leaders: Vec<_> = assignment.iter().map(|log| self.leader(log)).collect();
        if leaders.contains(&None) {
            self.cluster.request_update();
        }
        for node in leaders.iter().flatten() {
            self.sessions.entry(*node).or_default();
        }
        if self.config.modes.is_record_limit && self.wants_records && !self.turn.1 {
            let usable =
                || leaders.iter().flatten().copied().filter(|node| !self.cluster.is_unavailable(*node, now));
            if !usable().any(|node| Some(node) == self.turn.0) {
                self.turn.0 = usable().filter(|node| Some(*node) > self.turn.0).min().or(usable().min());
            }
        }
        for node in self.sessions.keys().copied().collect::<Vec<_>>() {
            let session = &self.sessions[&node];
            if !session.is_in_flight && session.retry_at <= now {
                let led = assignment.iter().zip(&leaders).filter(|(_, leader)| **leader == Some(node));
                self.fail_unsendable(node, out);
                self.send(node, &led.map(|(log, _)| log.clone()).collect::<Vec<_>>(), now, out);
            }
        }
    }

    /// Fails the acknowledgements whose locks a broker can no longer hold.
    fn fail_unsendable(&mut self, node: NodeId, out: &mut Outputs) {
        let Some(session) = self.sessions.get_mut(&node).filter(|session| !session.queued.is_empty()) else {
            return;
        };
        let queued = std::mem::take(&mut session.queued);
        let is_open = session.epoch != INITIAL_EPOCH;
        let (moved, mut kept): (ByPartition, ByPartition) =
            queued.into_iter().partition(|(log, _)| self.leader(log).is_some_and(|leader| leader != node));
        fail(moved, ErrorCode::NotLeaderOrFollower, out);
        if !is_open {
            fail(std::mem::take(&mut kept), ErrorCode::ShareSessionNotFound, out);
        }
        let session = self.sessions.entry(node).or_default();
        session.is_urgent = session.is_urgent && !kept.is_empty();
        session.queued = kept;
    }

    /// Sends a broker a request, if it needs one. It leads the assigned partitions in `led`.
    fn send(&mut self, node: NodeId, led: &[LogId], now: Instant, out: &mut Outputs) {
        let Some(session) = self.sessions.get_mut(&node) else { return };
        let acquires = !led.is_empty() && (!self.config.modes.is_record_limit || self.turn.0 == Some(node));
        let has_changed = session.partitions.iter().any(|log| !led.contains(log));
        let closes = self.is_closing && session.epoch != INITIAL_EPOCH;
        let fetches = self.wants_records && !session.is_urgent && (acquires || has_changed);
        let acknowledges = session.is_urgent || self.wants_records && !session.queued.is_empty();
        if !(closes || fetches || acknowledges) {
            return;
        }
        if !self.cluster.ready(node, now, out) {
            if self.cluster.is_unavailable(node, now) && session.epoch != INITIAL_EPOCH {
                // The connection has closed, and the session with it.
                fail(std::mem::take(session).queued, ErrorCode::NetworkException, out);
            }
            return;
        }
        let acknowledgements = std::mem::take(&mut session.queued);
        let group_id = Some(self.group.clone());
        let member_id = Some(self.member.clone());
        let share_session_epoch = if closes { FINAL_EPOCH } else { session.epoch };
        let is_renewal = renews(&acknowledgements);
        let is_renew_ack = InVersion(is_renewal);
        session.is_commit_in_flight =
            std::mem::take(&mut session.is_urgent) && self.commit_deadline.is_some();
        session.is_in_flight = true;
        session.epoch = share_session_epoch.checked_add(1).unwrap_or(1);
        let request: Request = if fetches {
            let previous = std::mem::replace(&mut session.partitions, led.iter().cloned().collect());
            let added: Vec<_> = led.iter().filter(|log| !previous.contains(*log)).cloned().collect();
            // The broker adds the partitions of acknowledgements to the session.
            let gone = previous.iter().chain(acknowledgements.keys()).filter(|log| !led.contains(log));
            let forgotten_topics = by_topic(gone.map(|log| (log.topic_id, log.partition.partition)));
            let topics = entries(&added, &acknowledgements);
            self.turn.1 |= acquires && !is_renewal;
            let limits = if acquires && !is_renewal { self.limits() } else { ShareFetchRequest::default() };
            ShareFetchRequest {
                group_id,
                member_id,
                share_session_epoch,
                is_renew_ack,
                topics,
                forgotten_topics,
                ..limits
            }
            .into()
        } else {
            let topics = entries(&[], &acknowledgements);
            ShareAcknowledgeRequest { group_id, member_id, share_session_epoch, is_renew_ack, topics }.into()
        };
        self.cluster.send(node, request, acknowledgements, now, out);
    }

    /// Returns a request with the limits of a fetch that acquires records.
    fn limits(&self) -> ShareFetchRequest {
        let config = &self.config.consumer;
        let int = |value: u32| i32::try_from(value).unwrap_or(i32::MAX);
        ShareFetchRequest {
            max_wait_ms: i32::try_from(config.fetch_max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: int(config.fetch_min_bytes),
            max_bytes: int(config.fetch_max_bytes),
            max_records: int(config.max_poll_records),
            batch_size: int(config.max_poll_records),
            share_acquire_mode: InVersion(self.config.modes.is_record_limit.into()),
            ..Default::default()
        }
    }

    /// Handles one input.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        for ClientResponse { node, tag: mut sent, result } in self.cluster.step(now, input, out) {
            let result = match result {
                Ok(Response::ShareFetch(response)) => ErrorCode::try_from_code(response.error_code)
                    .map_or_else(|| Ok(self.on_fetched(node, &response, &mut sent, now, out)), Err),
                Ok(Response::ShareAcknowledge(response)) => ErrorCode::try_from_code(response.error_code)
                    .map_or_else(|| Ok(self.on_acknowledged(node, &response, &mut sent, now, out)), Err),
                _ => Err(ErrorCode::NetworkException),
            };
            let session = self.sessions.entry(node).or_default();
            session.is_in_flight = false;
            session.is_commit_in_flight = false;
            if let Err(error) = result {
                session.epoch = INITIAL_EPOCH;
                session.partitions = VecSet::new();
                fail(sent, error, out);
            }
            if result != Ok(true) {
                session.retry_at = now + self.config.consumer.retry_backoff;
            }
            if self.turn == (Some(node), true) {
                self.turn = (Some(NodeId(node.0 + 1)), false);
            }
        }
    }

    /// Buffers the records of a response. Returns `false` if the next request should wait for the backoff.
    fn on_fetched(
        &mut self,
        node: NodeId,
        response: &ShareFetchResponse,
        sent: &mut ByPartition,
        now: Instant,
        out: &mut Outputs,
    ) -> bool {
        let mut is_clean = true;
        for (topic, fetched) in each_partition(&response.responses) {
            if let Some((log, offsets)) = take_partition(sent, topic, fetched.partition) {
                self.on_result(node, log, offsets, fetched.acknowledge_error_code, now, out);
            }
            let mut in_session =
                self.sessions.get(&node).into_iter().flat_map(|session| session.partitions.iter());
            let Some(log) = in_session.find(|log| is_partition(log, topic, fetched.partition)).cloned()
            else {
                continue;
            };
            if ErrorCode::try_from_code(fetched.error_code).is_some() {
                let (leader, epoch) = fetched.current_leader;
                is_clean &= self.follow_leader(&log, leader, epoch, &response.node_endpoints);
                continue;
            }
            let (batches, gaps) = read(fetched);
            if !gaps.is_empty() {
                let queued =
                    self.sessions.entry(node).or_default().queued.get_or_insert_with(&log, VecMap::new);
                queued.extend(gaps.into_iter().map(|offset| (offset, GAP)));
            }
            self.wants_records &= batches.is_empty();
            if self.is_renewing {
                for range in &fetched.acquired_records {
                    record(
                        ShareMemberEvent::Hidden {
                            log: log.clone(),
                            offsets: (range.first_offset, range.last_offset),
                        },
                        out,
                    );
                }
            }
            self.buffer.extend(
                batches.into_iter().map(|records| (node, ShareRecords { log: log.clone(), records })),
            );
        }
        is_clean
    }

    /// Handles the response to acknowledgements. Returns `false` if the next request should wait for the backoff.
    fn on_acknowledged(
        &mut self,
        node: NodeId,
        response: &ShareAcknowledgeResponse,
        sent: &mut ByPartition,
        now: Instant,
        out: &mut Outputs,
    ) -> bool {
        let mut is_clean = true;
        for (topic, result) in each_partition(&response.responses) {
            if let Some((log, offsets)) = take_partition(sent, topic, result.partition) {
                is_clean &= self.on_result(node, log, offsets, result.error_code, now, out);
            }
        }
        is_clean
    }

    /// Handles the result of a partition's acknowledgements. Only `commitSync` retries them, and only after an error of the
    /// share coordinator. Returns `false` if they are retried.
    fn on_result(
        &mut self,
        node: NodeId,
        log: LogId,
        offsets: Acknowledgements,
        code: i16,
        now: Instant,
        out: &mut Outputs,
    ) -> bool {
        let Some(error) = ErrorCode::try_from_code(code) else {
            let completed = offsets.iter().filter(|(_, kind)| [ACCEPT, REJECT].contains(kind));
            let offsets = completed.map(|(offset, _)| *offset).collect();
            record(ShareMemberEvent::Acknowledged { log, offsets }, out);
            return true;
        };
        let session = self.sessions.entry(node).or_default();
        let is_awaited = session.is_commit_in_flight && self.commit_deadline.is_some_and(|at| now < at);
        if is_awaited && error == ErrorCode::CoordinatorNotAvailable {
            session.queued.entry(log).or_default().extend(offsets);
            session.is_urgent = true;
            return false;
        }
        if error != ErrorCode::InvalidRecordState {
            self.cluster.request_update();
        }
        fail(VecMap::from([(log, offsets)]), error, out);
        true
    }

    /// Applies the leader that an error response names (KIP-951), or else refreshes the metadata. Returns whether the leader
    /// has changed.
    fn follow_leader(
        &mut self,
        log: &LogId,
        leader: i32,
        epoch: LeaderEpoch,
        nodes: &[NodeEndpoint],
    ) -> bool {
        let endpoint =
            nodes.iter().find(|node| node.node_id.0 == leader).map(|node| (&*node.host, node.port));
        let hint = LeaderHint::from_response(leader, epoch, endpoint);
        self.cluster.request_update();
        hint.is_some_and(|hint| self.cluster.apply_leader_hint(&log.partition, log.topic_id, &hint))
    }

    pub fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let retries = self.sessions.values().map(|session| session.retry_at).filter(|at| *at > now).min();
        let commit = if self.is_committing() { self.commit_deadline } else { None };
        earliest(earliest(retries, commit), self.cluster.next_deadline())
    }
}

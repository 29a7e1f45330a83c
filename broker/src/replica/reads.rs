//! The lifecycle of Fetch requests: fetch sessions, delayed fetches and quotas (REP-11, FS-1, QUO-1).
//!
//! A caught-up follower sends incremental fetches that list no partitions. Its caught-up time is therefore
//! updated lazily, when the partition changes or the session ends.

use crate::config::{BrokerConfig, ThrottleSide};
use crate::defects::{Defect, DefectSet};
use crate::idle::IdleTimers;
use crate::ids::{LogId, TopicPartition};
use crate::io::ConnectionId;
use crate::metadata::{MetadataImage, QuotaKey};
use crate::quota::{ClientIdentity, ClientQuotaManager};
use crate::replica::fetch::{
    FetchJob, FollowerProgress, ReadPass, TOPIC_ID_VERSION, read_dirty_partitions, reader_of,
    resolve_topic_ids,
};
use crate::replica::partitions::Partitions;
use crate::replica::purgatory::{OperationId, Purgatory};
use crate::replica::read::{FetchSender, WatchedOffset, readable_end};
use crate::replica::remote::RemoteReads;
use crate::replica::session::{
    FetchSession, FetchSessionCache, NO_SESSION, SessionId, is_reported_epoch, next_epoch,
};
use crate::replica::sleep::{SleepRules, end_of_period};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::{Outbox, ReplyTo};
use crate::tiered::TieredChange;
use crate::time::{Duration, Instant};
use crate::trace::{FetchSessionPartition, Observation};
use crate::wire::messages::{FetchRequest, FetchResponse};
use crate::wire::{self, ErrorCode};

/// The fetch sessions, delayed fetches and consumer quotas of a broker.
#[derive(Debug)]
pub(super) struct FetchManager {
    sessions: FetchSessionCache,
    /// The delayed fetches. Each is referenced by its session.
    delayed: Purgatory<FetchJob>,
    sleep: SleepRules,
    consumer_quota: ClientQuotaManager,
}

impl FetchManager {
    /// Creates the state with no sessions or delayed fetches.
    pub fn new(config: &BrokerConfig, now: Instant) -> Self {
        FetchManager {
            sessions: FetchSessionCache::new(now),
            delayed: Purgatory::default(),
            sleep: SleepRules::default(),
            consumer_quota: ClientQuotaManager::new(QuotaKey::ConsumerByteRate, config),
        }
    }

    /// Responds to a Fetch request or delays it.
    ///
    /// # Errors
    ///
    /// A fetch session error, which the caller must send as the response.
    pub fn fetch(
        &mut self,
        partitions: &mut Partitions,
        progress: FollowerProgress<'_>,
        to: ReplyTo,
        client: ClientIdentity,
        mut request: FetchRequest,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        let is_awaited = self.sleep.awaited.remove(&to.connection);
        let unknown_topics = resolve_topic_ids(&mut request, to.api_version, scope.image);
        let reader = reader_of(&request, to.api_version);
        let mut job = FetchJob::new(to, reader, &request, partitions.config());
        if !reader.is_follower() && !scope.image.client_quotas.is_empty() {
            let max_bytes = self.consumer_quota.max_response_bytes(&client, &scope.image.client_quotas);
            job.apply_quota(client.clone(), max_bytes);
        }
        let max_wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
        let is_by_name = to.api_version < TOPIC_ID_VERSION;
        let mut session = self.session_of(partitions, reader, request, is_by_name, scope)?;
        // Differs from Kafka: before version 13, a fetch that names a missing or deleted topic has no session, so
        // the client repeats full requests. Kafka keeps such a topic in the session.
        if !unknown_topics.is_empty() || session.names.keys().any(|id| scope.image.topic(id).is_none()) {
            job.wants_session = false;
            self.sessions.uncache(&mut session);
        }
        job.session = session.id;
        let mut pass = read_dirty_partitions(partitions, &job, &mut session, Some(progress), scope);
        pass.add_unknown_topics(unknown_topics);
        if !pass.remote.is_empty() {
            job.remote = RemoteReads::start(&pass.remote, partitions, scope.now);
            job.remote_client_id = Some(client.client_id.as_str().into());
            session.waiting =
                Some(self.delayed.park(job, scope.now + partitions.config().remote_fetch_max_wait));
            self.sessions.put(session);
        } else if pass.is_enough_for(&job) || max_wait.is_zero() || session.is_empty() {
            self.complete_fetch(partitions, job, session, pass, scope);
        } else {
            let is_idle = session.is_cached && !session.any_dirty(|_| true) && job.quota_client.is_none();
            let sleep = self.sleep.length(max_wait).filter(|_| is_idle && !is_awaited);
            session.sleep_period = sleep.map(|_| max_wait);
            session.waiting = Some(self.delayed.park(job, scope.now + sleep.unwrap_or(max_wait)));
            self.sessions.put(session);
        }
        Ok(())
    }

    /// Marks a partition as dirty in all its sessions without completing delayed fetches, so that their next
    /// read includes it.
    pub fn touch(&mut self, partitions: &mut Partitions, key: &PartitionKey, now: Instant) {
        self.wake_readers(partitions, key, None, now);
    }

    /// Sets the longest wait of a [sleeping](super::sleep) fetch. Zero wakes all.
    pub fn let_sleep(&mut self, longest: Duration, now: Instant) {
        if std::mem::replace(&mut self.sleep.longest, longest) > longest {
            for id in self.delayed.find(|_| true) {
                self.end_sleep_of(id, now);
            }
        }
    }

    /// Makes the fetch that waits on a connection, or else the next one, return on time.
    pub fn wake_fetch(&mut self, connection: ConnectionId, now: Instant) {
        if self.sleep.awaited.contains(&connection) {
            return;
        }
        match self.delayed.find(|job| job.to.connection == connection).first() {
            Some(id) => self.end_sleep_of(*id, now),
            None => _ = self.sleep.awaited.insert(connection),
        }
    }

    fn end_sleep_of(&mut self, id: OperationId, now: Instant) {
        if let Some(session) = self.delayed.get(id).and_then(|job| self.sessions.get_mut(job.session)) {
            end_sleep(session, &mut self.delayed, now);
        }
    }

    /// Completes the delayed fetches that wait on `watch` for this partition and now have enough data.
    pub fn on_offset_advanced(
        &mut self,
        partitions: &mut Partitions,
        key: &PartitionKey,
        watch: WatchedOffset,
        scope: &mut Scope<'_>,
    ) {
        for id in self.wake_readers(partitions, key, Some(watch), scope.now) {
            if self.has_more(partitions, id, key) {
                self.complete_if(partitions, id, ReadPass::is_enough_for, scope);
            }
        }
    }

    /// Completes every delayed fetch on a partition whose role or epoch has changed, or that was removed.
    pub fn on_partition_changed(
        &mut self,
        partitions: &mut Partitions,
        key: &PartitionKey,
        scope: &mut Scope<'_>,
    ) {
        for id in self.wake_readers(partitions, key, None, scope.now) {
            self.complete_if(partitions, id, |_, _| true, scope);
        }
    }

    /// Returns the earliest deadline of a delayed fetch.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.delayed.next_deadline()
    }

    /// Lists the delayed fetches whose response would tell the fetcher nothing new.
    pub fn idle_timers(&mut self, partitions: &Partitions, idle: &mut IdleTimers) {
        self.delayed.reschedule_each(|job, deadline| {
            let Some(session) = self.sessions.get_mut(job.session) else { return };
            let is_idle = !session
                .any_dirty(|key| session.reader.is_follower() || has_more_for(session, partitions, key));
            idle.timer_if(deadline, || is_idle);
            idle.timer_if(&mut session.used_at, || is_idle);
        });
    }

    /// Completes the expired fetches with whatever data is available.
    pub fn expire(&mut self, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        for id in self.delayed.due(scope.now) {
            self.end_sleep_of(id, scope.now);
            self.emit_failed_reads(partitions, id, scope.out);
            self.complete_if(partitions, id, |_, _| true, scope);
        }
    }

    /// Completes the fetches whose remote reads have all ended.
    pub fn complete_remote(&mut self, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        for id in self.delayed.find(|job| job.remote.are_done(partitions)) {
            self.emit_failed_reads(partitions, id, scope.out);
            self.complete_if(partitions, id, |_, _| true, scope);
        }
    }

    /// Emits an event for each remote read of a completing fetch that has failed or is late.
    fn emit_failed_reads(&self, partitions: &Partitions, id: OperationId, out: &mut Outbox) {
        let Some(FetchJob { remote, remote_client_id: Some(client_id), session, .. }) = self.delayed.get(id)
        else {
            return;
        };
        for (key, result) in remote.results(partitions).filter(|(_, result)| *result != Some(Ok(()))) {
            let requested = self.sessions.get(*session).and_then(|session| session.requested(key));
            if let Some((requested, partition)) = requested.zip(partitions.get(key)) {
                let offset = requested.fetch_offset;
                let timeout = result.is_none().then_some(partitions.config().remote_fetch_max_wait);
                TieredChange::ReadFailed { client_id: client_id.clone(), offset, timeout }
                    .emit(partition.log.id(), out);
            }
        }
    }

    /// Removes a delayed fetch and discards its remote reads.
    fn take_delayed(&mut self, partitions: &mut Partitions, id: OperationId) -> Option<FetchJob> {
        self.delayed.take(id).inspect(|job| job.remote.release(partitions))
    }

    /// Drops the delayed fetches of a closed connection. Their cached sessions remain.
    pub fn connection_closed(&mut self, partitions: &mut Partitions, connection: ConnectionId, now: Instant) {
        self.sleep.awaited.remove(&connection);
        for id in self.delayed.find(|job| job.to.connection == connection) {
            self.end_sleep_of(id, now);
            let session = self.take_delayed(partitions, id).and_then(|job| self.sessions.take(job.session));
            let Some(mut session) = session else { continue };
            session.waiting = None;
            if session.is_cached { self.sessions.put(session) } else { self.sessions.end(session) }
        }
    }

    /// Marks a partition as dirty in all its sessions. Returns the delayed fetches that wait on `watch`, or
    /// all of them if it is `None`, in arrival order.
    fn wake_readers(
        &mut self,
        partitions: &mut Partitions,
        key: &PartitionKey,
        watch: Option<WatchedOffset>,
        now: Instant,
    ) -> Vec<OperationId> {
        let mut waiting = Vec::new();
        for id in self.sessions.readers(key).to_vec() {
            let Some(session) = self.sessions.get_mut(id) else { continue };
            end_sleep(session, &mut self.delayed, now);
            mark_dirty(partitions, session, key);
            let is_awaited = watch.is_none_or(|watch| watch == session.reader.watch());
            if is_awaited {
                waiting.extend(session.waiting);
            }
        }
        waiting.sort_unstable();
        waiting
    }

    /// Returns whether the partition has readable records at or beyond a delayed fetch's offset.
    fn has_more(&self, partitions: &Partitions, id: OperationId, key: &PartitionKey) -> bool {
        let job = self.delayed.get(id).filter(|job| job.remote.is_empty());
        let session = job.and_then(|job| self.sessions.get(job.session));
        session.is_some_and(|session| has_more_for(session, partitions, key))
    }

    fn complete_if(
        &mut self,
        partitions: &mut Partitions,
        id: OperationId,
        is_due: impl Fn(&ReadPass, &FetchJob) -> bool,
        scope: &mut Scope<'_>,
    ) {
        let Some(job) = self.delayed.get(id) else { return };
        let Some(mut session) = self.sessions.take(job.session) else {
            self.take_delayed(partitions, id);
            return;
        };
        let pass = read_dirty_partitions(partitions, job, &mut session, None, scope);
        if is_due(&pass, job)
            && let Some(job) = self.take_delayed(partitions, id)
        {
            session.waiting = None;
            self.complete_fetch(partitions, job, session, pass, scope);
        } else {
            self.sessions.put(session);
        }
    }

    fn complete_fetch(
        &mut self,
        partitions: &mut Partitions,
        job: FetchJob,
        mut session: Box<FetchSession>,
        pass: ReadPass,
        scope: &mut Scope<'_>,
    ) {
        let (mut response, unknown_topics) = pass.into_response(&session);
        let throttled = self.throttle(&job, &response, &partitions.rules().defects, scope);
        if throttled.is_zero() {
            for topic in &response.responses[unknown_topics..] {
                for data in &topic.partitions {
                    let key = (topic.topic_id, data.partition_index);
                    session.record_response(&key, data);
                    if session.reader.is_follower() {
                        partitions.throttles.record(
                            ThrottleSide::Leader,
                            key,
                            data.records.as_deref(),
                            scope.now,
                        );
                    }
                }
            }
        } else {
            response = FetchResponse::default().with_throttle_time_ms(throttled.as_millis() as i32);
        }
        let wants_session = job.wants_session && throttled.is_zero();
        response.session_id = self.finish_session(partitions, session, wants_session, scope.now);
        scope.out.reply(job.to, response);
    }

    /// Returns the throttle time for sending this response to a consumer (QUO-1). A throttled fetch gets an
    /// empty response, creates no session and is not charged to the quota (KIP-219).
    fn throttle(
        &mut self,
        job: &FetchJob,
        response: &FetchResponse,
        defects: &DefectSet,
        scope: &mut Scope<'_>,
    ) -> Duration {
        let Some(client) = &job.quota_client else { return Duration::ZERO };
        let bytes = wire::size_of(response, job.to.api_version);
        let charged = if defects.has(Defect::FetchQuotaInBits) { bytes * 8 } else { bytes };
        let quotas = &scope.image.client_quotas;
        let throttle_time = self.consumer_quota.record_if_sent(client, charged, quotas, scope.now);
        scope.out.emit(self.consumer_quota.observation(client, bytes, throttle_time));
        throttle_time
    }

    /// Takes the request's fetch session out of the cache, or creates one, and updates it from the request.
    /// Fails with FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH or FETCH_SESSION_TOPIC_ID_ERROR.
    fn session_of(
        &mut self,
        partitions: &mut Partitions,
        reader: FetchSender,
        request: FetchRequest,
        is_by_name: bool,
        scope: &mut Scope<'_>,
    ) -> Result<Box<FetchSession>, ErrorCode> {
        let id = request.session_id;
        let epoch = request.session_epoch;
        let mut session = if epoch > 0 {
            let mut session = self.take_session(id, epoch, is_by_name)?;
            self.drop_waiting(partitions, &mut session, scope.out);
            if session.reader != reader || reader.is_outdated(scope.image) {
                mark_all_dirty(partitions, &mut session);
                session.reader = reader;
            }
            session.epoch = next_epoch(epoch);
            session
        } else {
            let former = self.sessions.get(id).filter(|session| session.is_cached).map(|session| session.id);
            if let Some(mut former) = former.and_then(|id| self.sessions.take(id)) {
                self.drop_waiting(partitions, &mut former, scope.out);
                self.end_session(partitions, former);
            }
            self.sessions.begin(reader, scope.now)
        };
        for topic in request.forgotten_topics_data {
            for key in topic.partitions.into_iter().map(|number| (topic.topic_id, number)) {
                mark_dirty(partitions, &mut session, &key);
                self.sessions.remove_partition(&mut session, &key);
            }
        }
        for topic in request.topics {
            if is_by_name {
                session.names.insert(topic.topic_id, topic.topic);
            }
            for requested in topic.partitions {
                let key = (topic.topic_id, requested.partition);
                mark_dirty(partitions, &mut session, &key);
                self.sessions.update_partition(&mut session, key, requested);
            }
        }
        session.rack = request.rack_id;
        session.used_at = scope.now;
        if is_reported_epoch(epoch) {
            emit_session(&session, epoch, scope.image, scope.out);
        }
        Ok(session)
    }

    fn take_session(
        &mut self,
        id: SessionId,
        epoch: i32,
        is_by_name: bool,
    ) -> Result<Box<FetchSession>, ErrorCode> {
        match self.sessions.get(id).filter(|session| session.is_cached) {
            None => Err(ErrorCode::FetchSessionIdNotFound),
            Some(session) if session.epoch != epoch => Err(ErrorCode::InvalidFetchSessionEpoch),
            Some(session) if session.names.is_empty() == is_by_name => {
                Err(ErrorCode::FetchSessionTopicIdError)
            }
            Some(_) => self.sessions.take(id).ok_or(ErrorCode::FetchSessionIdNotFound),
        }
    }

    /// Fails an earlier delayed fetch of the session, which its sender has superseded.
    ///
    /// Differs from Kafka: a delayed fetch that a later one of its session supersedes fails immediately
    /// instead of at its timeout.
    fn drop_waiting(&mut self, partitions: &mut Partitions, session: &mut FetchSession, out: &mut Outbox) {
        session.sleep_period = None;
        let job = session.waiting.take().and_then(|id| self.take_delayed(partitions, id));
        if let Some(job) = job {
            let error = ErrorCode::InvalidFetchSessionEpoch.code();
            out.reply(job.to, FetchResponse::default().with_error_code(error));
        }
    }

    /// Caches or ends a session after its fetch has completed. The session is kept if it was already cached,
    /// or if one was requested and the cache has space. Returns the session id for the response.
    fn finish_session(
        &mut self,
        partitions: &mut Partitions,
        mut session: Box<FetchSession>,
        wants_session: bool,
        now: Instant,
    ) -> SessionId {
        if session.is_empty() {
            self.end_session(partitions, session);
            return NO_SESSION;
        }
        if wants_session && !session.is_cached {
            let slots = usize::try_from(partitions.config().fetch_session_cache_slots).unwrap_or(0);
            if let Ok(evicted) = self.sessions.try_evict(&session, slots, now) {
                if let Some(evicted) = evicted.and_then(|id| self.sessions.take(id)) {
                    self.end_session(partitions, evicted);
                }
                self.sessions.cache(&mut session);
            }
        }
        let id = session.response_id();
        if session.is_cached {
            self.sessions.put(session)
        } else {
            self.end_session(partitions, session)
        }
        id
    }

    /// Ends a session that was taken out of the cache. If it has a delayed fetch, it ends when that
    /// completes.
    fn end_session(&mut self, partitions: &mut Partitions, mut session: Box<FetchSession>) {
        mark_all_dirty(partitions, &mut session);
        if session.waiting.is_some() {
            self.sessions.uncache(&mut session);
            self.sessions.put(session);
        } else {
            self.sessions.end(session);
        }
    }
}

/// Makes a session's sleeping fetch return at the end of its current period, and count as sent at the start of that.
fn end_sleep(session: &mut FetchSession, delayed: &mut Purgatory<FetchJob>, now: Instant) {
    if let Some((period, id)) = session.sleep_period.take().zip(session.waiting)
        && let Some(end) = delayed.reschedule(id, |deadline| end_of_period(deadline, period, now))
    {
        session.used_at = end.saturating_sub(period);
    }
}

/// Returns whether a partition has records that a session may read and has not requested past.
fn has_more_for(session: &FetchSession, partitions: &Partitions, key: &PartitionKey) -> bool {
    let both = session.requested(key).zip(partitions.get(key));
    both.is_some_and(|(requested, partition)| {
        readable_end(partition, session.reader) > requested.fetch_offset
    })
}

/// Makes the fetch session read a partition again. If it was being skipped as unchanged and the leader epoch
/// is unchanged, records that the follower was caught up as of the session's last fetch.
fn mark_dirty(partitions: &mut Partitions, session: &mut FetchSession, key: &PartitionKey) {
    let (Some(epoch), FetchSender::Follower { id, broker_epoch }) = (session.mark_dirty(key), session.reader)
    else {
        return;
    };
    let partition = partitions.get_mut(key).filter(|partition| partition.leader_epoch() == epoch);
    if let (Some(partition), Some(requested)) = (partition, session.requested(key)) {
        partition.follower_was_caught_up(id, broker_epoch, requested.fetch_offset, session.used_at);
    }
}

fn mark_all_dirty(partitions: &mut Partitions, session: &mut FetchSession) {
    for key in session.quiet() {
        mark_dirty(partitions, session, &key);
    }
}

/// Emits an event with the leader's view of the partitions in a follower's fetch session (P-18).
fn emit_session(session: &FetchSession, session_epoch: i32, image: &MetadataImage, out: &mut Outbox) {
    let FetchSender::Follower { id: peer, .. } = session.reader else { return };
    let partitions = session.partitions().map(|((topic_id, number), requested)| {
        let name = image.topic(topic_id).map_or_else(|| "?".into(), |topic| topic.name.clone());
        let log = LogId { partition: TopicPartition::new(name, *number), topic_id: *topic_id };
        FetchSessionPartition {
            log,
            fetch_offset: requested.fetch_offset,
            leader_epoch: requested.current_leader_epoch,
        }
    });
    out.emit(Observation::FetchSessionPartitions {
        peer,
        session_id: session.id,
        session_epoch,
        is_leader: true,
        partitions: partitions.collect(),
    });
}

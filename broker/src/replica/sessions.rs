//! What becomes of fetch sessions, and of the followers whose progress they hold (FS-1).
//!
//! A follower that has everything fetches on and on without a word about its partitions. That it is in sync all the
//! time is written down when it matters: when something happens to the partition, or the session ends.

use crate::ids::{LogId, TopicPartition};
use crate::io::ConnectionId;
use crate::metadata::MetadataImage;
use crate::replica::manager::ReplicaManager;
use crate::replica::partitions::Partitions;
use crate::replica::purgatory::{OperationId, Watch};
use crate::replica::read::Reader;
use crate::replica::session::{FetchSession, NO_SESSION, SessionId, is_stated, next_epoch};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;
use crate::time::Instant;
use crate::trace::{FetchSessionPartition, Observation};
use crate::wire::ErrorCode;
use crate::wire::messages::{FetchRequest, FetchResponse};

impl ReplicaManager {
    /// The session that a fetch is of, taken out and brought up to date with the request.
    /// Errors: FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH.
    pub(super) fn session_of(
        &mut self,
        reader: Reader,
        request: FetchRequest,
        scope: &mut Scope<'_>,
    ) -> Result<FetchSession, ErrorCode> {
        let (id, epoch) = (request.session_id, request.session_epoch);
        let mut session = if epoch > 0 {
            let mut session = self.take_session(id, epoch)?;
            self.drop_waiting(&mut session, scope.out);
            if session.reader != reader || reader.is_outdated(scope.image) {
                mark_all_dirty(&mut self.partitions, &mut session);
                session.reader = reader;
            }
            session.epoch = next_epoch(epoch);
            session
        } else {
            let former = self.sessions.get(id).filter(|session| session.is_kept).map(|session| session.id);
            if let Some(mut former) = former.and_then(|id| self.sessions.take(id)) {
                self.drop_waiting(&mut former, scope.out);
                self.end_session(former);
            }
            self.sessions.begin(reader, scope.now)
        };
        for topic in request.forgotten_topics_data {
            for key in topic.partitions.into_iter().map(|number| (topic.topic_id, number)) {
                mark_dirty(&mut self.partitions, &mut session, &key);
                self.sessions.forget(&mut session, &key);
            }
        }
        for topic in request.topics {
            for asked in topic.partitions {
                let key = (topic.topic_id, asked.partition);
                mark_dirty(&mut self.partitions, &mut session, &key);
                self.sessions.ask(&mut session, key, asked);
            }
        }
        session.rack = request.rack_id;
        session.used_at = scope.now;
        if is_stated(epoch) {
            state(&session, epoch, scope.image, scope.out);
        }
        Ok(session)
    }

    fn take_session(&mut self, id: SessionId, epoch: i32) -> Result<FetchSession, ErrorCode> {
        match self.sessions.get(id).filter(|session| session.is_kept) {
            None => Err(ErrorCode::FetchSessionIdNotFound),
            Some(session) if session.epoch != epoch => Err(ErrorCode::InvalidFetchSessionEpoch),
            Some(_) => self.sessions.take(id).ok_or(ErrorCode::FetchSessionIdNotFound),
        }
    }

    /// An earlier fetch of the session still waits: its reader has given it up.
    ///
    /// Differs from Kafka: it is refused at once, and not when its time is up.
    fn drop_waiting(&mut self, session: &mut FetchSession, out: &mut Outbox) {
        let job = session.waiting.take().and_then(|id| self.purgatory.take_fetch(id));
        if let Some((job, _)) = job {
            let error = ErrorCode::InvalidFetchSessionEpoch.code();
            out.reply(job.to, FetchResponse::default().with_error_code(error));
        }
    }

    /// A fetch of the session was answered. Keeps it if it is one, or shall be and there is room. Returns what the reader
    /// is told for its number.
    pub(super) fn finish_session(
        &mut self,
        mut session: FetchSession,
        wants_session: bool,
        now: Instant,
    ) -> SessionId {
        if session.is_empty() {
            self.end_session(session);
            return NO_SESSION;
        }
        if wants_session && !session.is_kept {
            let slots = usize::try_from(self.partitions.config().fetch_session_cache_slots).unwrap_or(0);
            if let Ok(evicted) = self.sessions.make_room(&session, slots, now) {
                if let Some(evicted) = evicted.and_then(|id| self.sessions.take(id)) {
                    self.end_session(evicted);
                }
                self.sessions.keep(&mut session);
            }
        }
        let id = session.told_id();
        if session.is_kept {
            self.sessions.put(session)
        } else {
            self.end_session(session)
        }
        id
    }

    /// A session that is taken out ends; if a fetch of it waits, only when that is answered.
    fn end_session(&mut self, mut session: FetchSession) {
        mark_all_dirty(&mut self.partitions, &mut session);
        if session.waiting.is_some() {
            self.sessions.let_go(&mut session);
            self.sessions.put(session);
        } else {
            self.sessions.end(session);
        }
    }

    /// Something happened to a partition, or is about to: its readers must look at it again. Returns the fetches that wait
    /// for that, in order of arrival; `None` stands for anything that they may wait for.
    pub(super) fn wake_readers(&mut self, key: &PartitionKey, watch: Option<Watch>) -> Vec<OperationId> {
        let mut waiting = Vec::new();
        for id in self.sessions.readers(key).to_vec() {
            let Some(session) = self.sessions.get_mut(id) else { continue };
            mark_dirty(&mut self.partitions, session, key);
            let is_awaited = watch.is_none_or(|watch| watch == session.reader.watch());
            waiting.extend(session.waiting.filter(|_| is_awaited));
        }
        waiting.sort_unstable();
        waiting
    }

    /// Drops the fetches that wait on a connection that ended. Their sessions stay.
    pub(super) fn forget_fetches(&mut self, connection: ConnectionId) {
        for job in self.purgatory.forget(connection) {
            let Some(mut session) = self.sessions.take(job.session) else { continue };
            session.waiting = None;
            if session.is_kept { self.sessions.put(session) } else { self.sessions.end(session) }
        }
    }
}

/// The partition is not quiet any more. Up to the session's last fetch its follower had everything; that counts as long as
/// the leader epoch is still the same.
fn mark_dirty(partitions: &mut Partitions, session: &mut FetchSession, key: &PartitionKey) {
    let (Some(epoch), Reader::Follower { id, broker_epoch }) = (session.mark_dirty(key), session.reader)
    else {
        return;
    };
    let partition = partitions.get_mut(key).filter(|partition| partition.leader_epoch() == epoch);
    if let (Some(partition), Some(asked)) = (partition, session.asked(key)) {
        partition.follower_had_everything(id, broker_epoch, asked.fetch_offset, session.used_at);
    }
}

fn mark_all_dirty(partitions: &mut Partitions, session: &mut FetchSession) {
    for key in session.quiet() {
        mark_dirty(partitions, session, &key);
    }
}

/// Says what the leader takes the partitions of a follower's session for (P-18).
fn state(session: &FetchSession, session_epoch: i32, image: &MetadataImage, out: &mut Outbox) {
    let Reader::Follower { id: peer, .. } = session.reader else { return };
    let partitions = session.partitions().map(|((topic_id, number), asked)| {
        let name = image.topic(topic_id).map_or_else(|| "?".into(), |topic| topic.name.clone());
        let log = LogId { partition: TopicPartition::new(name, *number), topic_id: *topic_id };
        FetchSessionPartition {
            log,
            fetch_offset: asked.fetch_offset,
            leader_epoch: asked.current_leader_epoch,
        }
    });
    out.fact(Observation::FetchSessionPartitions {
        peer,
        session_id: session.id,
        session_epoch,
        is_leader: true,
        partitions: partitions.collect(),
    });
}

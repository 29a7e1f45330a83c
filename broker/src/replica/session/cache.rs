//! All fetch sessions of a broker (`FetchSessionCache`).

use super::{FetchSession, SessionId};
use crate::collections::VecMap;
use crate::replica::PartitionKey;
use crate::replica::read::FetchSender;
use crate::time::{Duration, Instant};
use crate::wire::messages::fetch_request::FetchPartition;

/// The idle time after which a session may be evicted, and the age after which a larger session may evict it
/// (`min.incremental.fetch.session.eviction.ms`, which is not configurable).
const EVICTION_TIMEOUT: Duration = Duration::from_secs(120);

/// The fetch sessions of a broker, indexed by id and by partition.
#[derive(Debug, Default)]
pub struct FetchSessionCache {
    sessions: VecMap<SessionId, Box<FetchSession>>,
    readers: VecMap<PartitionKey, Vec<SessionId>>,
    cached: usize,
    last_id: SessionId,
    /// The time of its creation. No session is older.
    created_at: Instant,
}

impl FetchSessionCache {
    /// Creates an empty cache. The first session id is derived from the clock, so that ids from before a
    /// restart are not mistaken for current ones.
    ///
    /// Differs from Kafka: fetch session ids are consecutive. Kafka's are random.
    pub fn new(now: Instant) -> Self {
        // Odd multipliers spread neighbouring times over all numbers.
        let mixed = now.0.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        FetchSessionCache {
            last_id: i32::try_from(mixed >> 34).unwrap_or(0),
            created_at: now,
            ..FetchSessionCache::default()
        }
    }

    /// Creates a session that is not cached yet. The caller must hand it back with [`FetchSessionCache::put`]
    /// or [`FetchSessionCache::end`].
    pub fn begin(&mut self, reader: FetchSender, now: Instant) -> Box<FetchSession> {
        loop {
            self.last_id = self.last_id.checked_add(1).unwrap_or(1);
            if !self.sessions.contains_key(&self.last_id) {
                break;
            }
        }
        Box::new(FetchSession::new(self.last_id, reader, now))
    }

    /// Takes a fetch session out of the cache while a request uses it. [`FetchSessionCache::put`] puts it
    /// back.
    pub fn take(&mut self, id: SessionId) -> Option<Box<FetchSession>> {
        self.sessions.remove(&id)
    }

    /// Stores a fetch session that came from [`FetchSessionCache::take`] or [`FetchSessionCache::begin`].
    pub fn put(&mut self, session: Box<FetchSession>) {
        self.sessions.insert(session.id, session);
    }

    /// Returns a fetch session, unless [`FetchSessionCache::take`] has removed it to serve a request.
    pub fn get(&self, id: SessionId) -> Option<&FetchSession> {
        self.sessions.get(&id).map(Box::as_ref)
    }

    /// Returns a fetch session mutably, unless [`FetchSessionCache::take`] has removed it to serve a request.
    pub fn get_mut(&mut self, id: SessionId) -> Option<&mut FetchSession> {
        self.sessions.get_mut(&id).map(Box::as_mut)
    }

    /// Returns the ids of the sessions that contain a partition.
    pub fn readers(&self, key: &PartitionKey) -> &[SessionId] {
        self.readers.get(key).map_or(&[], Vec::as_slice)
    }

    /// Adds or updates a partition in a fetch session, and in the index of sessions by partition.
    pub fn update_partition(
        &mut self,
        session: &mut FetchSession,
        key: PartitionKey,
        requested: FetchPartition,
    ) {
        if session.update_partition(key, requested) {
            self.readers.entry(key).or_default().push(session.id);
        }
    }

    /// Removes a partition from a fetch session, and from the index of sessions by partition.
    pub fn remove_partition(&mut self, session: &mut FetchSession, key: &PartitionKey) {
        if session.remove_partition(key) {
            self.remove_reader(key, session.id);
        }
    }

    fn remove_reader(&mut self, key: &PartitionKey, id: SessionId) {
        if let Some(readers) = self.readers.get_mut(key) {
            readers.retain(|reader| *reader != id);
            if readers.is_empty() {
                self.readers.remove(key);
            }
        }
    }

    /// Closes a fetch session: frees its cache slot and removes it from the index of sessions by partition.
    pub fn end(&mut self, mut session: Box<FetchSession>) {
        self.uncache(&mut session);
        for (key, _) in session.partitions() {
            self.remove_reader(key, session.id);
        }
    }

    /// Frees a fetch session's cache slot. Its client finds out with a later response.
    pub fn uncache(&mut self, session: &mut FetchSession) {
        self.cached -= usize::from(session.is_cached);
        session.is_cached = false;
    }

    /// Gives a fetch session a cache slot, so that it outlives the current request.
    pub fn cache(&mut self, session: &mut FetchSession) {
        self.cached += usize::from(!session.is_cached);
        session.is_cached = true;
    }

    /// Returns the session to evict so that `newcomer` can be cached, or `None` if a slot is free
    /// (`tryEvict`).
    ///
    /// An idle session is evicted first. Otherwise the least valuable one is evicted if the newcomer is worth
    /// more: followers rank above consumers, and larger sessions above smaller ones. For its first two
    /// minutes a session is protected, except that a follower may evict a consumer.
    ///
    /// # Errors
    ///
    /// `CacheFull` if no session can be evicted.
    pub fn try_evict(
        &self,
        newcomer: &FetchSession,
        slots: usize,
        now: Instant,
    ) -> Result<Option<SessionId>, CacheFull> {
        if self.cached < slots {
            return Ok(None);
        }
        // A consumer without a session asks at every fetch, so avoid the search while all sessions are protected.
        if !newcomer.reader.is_follower() && now.saturating_since(self.created_at) <= EVICTION_TIMEOUT {
            return Err(CacheFull);
        }
        let cached = || self.sessions.values().map(Box::as_ref).filter(|session| session.is_cached);
        let stalest = cached().min_by_key(|session| (session.used_at, session.id)).ok_or(CacheFull)?;
        if now.saturating_since(stalest.used_at) > EVICTION_TIMEOUT {
            return Ok(Some(stalest.id));
        }
        let value = |session: &FetchSession| (session.reader.is_follower(), session.len());
        let is_evictable = |session: &&FetchSession| {
            let is_old = session.used_at.saturating_since(session.created_at) > EVICTION_TIMEOUT;
            is_old || (newcomer.reader.is_follower() && !session.reader.is_follower())
        };
        let least = cached().filter(is_evictable).min_by_key(|session| (value(session), session.id));
        least.filter(|least| value(newcomer) > value(least)).map(|least| Some(least.id)).ok_or(CacheFull)
    }
}

/// The error returned when the fetch session cache is full and no session can be evicted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CacheFull;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{NodeId, Uuid};

    const CONSUMER: FetchSender = FetchSender::Consumer { is_read_committed: false, may_read_follower: true };
    const FOLLOWER: FetchSender = FetchSender::Follower { id: NodeId(2), broker_epoch: 5 };

    fn seconds(n: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(n)
    }

    /// Returns an uncached session with `size` partitions.
    fn session(
        sessions: &mut FetchSessionCache,
        reader: FetchSender,
        size: i32,
        now: Instant,
    ) -> Box<FetchSession> {
        let mut session = sessions.begin(reader, now);
        for number in 0..size {
            sessions.update_partition(&mut session, (Uuid::from_u128(7), number), FetchPartition::default());
        }
        session
    }

    /// Returns a cache with these (reader, size) sessions, created at time 0 and last used at `used_at`.
    fn full(all: &[(FetchSender, i32)], used_at: Instant) -> (FetchSessionCache, Vec<SessionId>) {
        let mut sessions = FetchSessionCache::new(Instant::ZERO);
        let mut ids = Vec::new();
        for (reader, size) in all {
            let mut cached = session(&mut sessions, *reader, *size, Instant::ZERO);
            sessions.cache(&mut cached);
            cached.used_at = used_at;
            ids.push(cached.id);
            sessions.put(cached);
        }
        (sessions, ids)
    }

    #[test]
    fn young_sessions_stay_but_a_follower_takes_the_place_of_the_smallest_consumer() {
        let now = seconds(60);
        let (mut sessions, ids) = full(&[(CONSUMER, 3), (CONSUMER, 2), (FOLLOWER, 1)], now);
        let consumer = session(&mut sessions, CONSUMER, 9, now);
        assert_eq!(sessions.try_evict(&consumer, 3, now), Err(CacheFull));
        assert_eq!(sessions.try_evict(&consumer, 4, now), Ok(None));
        let follower = session(&mut sessions, FOLLOWER, 1, now);
        assert_eq!(sessions.try_evict(&follower, 3, now), Ok(Some(ids[1])));
    }

    #[test]
    fn old_session_is_evicted_by_a_larger_one() {
        let now = seconds(121);
        let (mut sessions, ids) = full(&[(CONSUMER, 2), (FOLLOWER, 1)], now);
        let larger = session(&mut sessions, CONSUMER, 3, now);
        assert_eq!(sessions.try_evict(&larger, 2, now), Ok(Some(ids[0])));
        let equal = session(&mut sessions, CONSUMER, 2, now);
        assert_eq!(sessions.try_evict(&equal, 2, now), Err(CacheFull));
    }

    #[test]
    fn idle_session_is_evicted_by_any_newcomer() {
        let (mut sessions, ids) = full(&[(FOLLOWER, 9)], Instant::ZERO);
        let consumer = session(&mut sessions, CONSUMER, 1, seconds(121));
        assert_eq!(sessions.try_evict(&consumer, 1, seconds(120)), Err(CacheFull));
        assert_eq!(sessions.try_evict(&consumer, 1, seconds(121)), Ok(Some(ids[0])));
        assert_eq!(sessions.try_evict(&consumer, 0, Instant::ZERO), Err(CacheFull));
    }

    #[test]
    fn ended_session_is_removed_from_the_partition_index() {
        let (mut sessions, ids) = full(&[(FOLLOWER, 1)], Instant::ZERO);
        let key = (Uuid::from_u128(7), 0);
        assert_eq!(sessions.readers(&key), ids);
        let session = sessions.take(ids[0]).unwrap();
        sessions.end(session);
        assert_eq!((sessions.readers(&key).len(), sessions.cached), (0, 0));
    }

    #[test]
    fn session_ids_are_not_reused_after_a_restart() {
        let first = |now| FetchSessionCache::new(now).begin(FOLLOWER, now).id;
        assert!(first(seconds(0)) > 0);
        assert!(first(seconds(0)).abs_diff(first(seconds(30))) > 1_000);
    }
}

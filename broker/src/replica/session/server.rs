//! The server side of one fetch session: the requested partitions, what was last returned for each, and which
//! have changed.

use super::{NO_SESSION, SessionId};
use crate::collections::VecMap;
use crate::ids::{LeaderEpoch, Offset, TopicId};
use crate::replica::PartitionKey;
use crate::replica::purgatory::OperationId;
use crate::replica::read::FetchSender;
use crate::time::{Duration, Instant};
use crate::wire::messages::TopicName;
use crate::wire::messages::fetch_request::FetchPartition;
use crate::wire::messages::fetch_response::PartitionData;
use crate::wire::{NO_ERROR, StrBytes};

/// The cached high watermark of a partition for which nothing, or only an error, has been returned.
const NOT_SENT: Offset = -1;

/// One partition of a session (`CachedPartition`).
#[derive(Debug)]
struct CachedPartition {
    requested: FetchPartition,
    high_watermark: Offset,
    log_start: Offset,
    state: ReadState,
}

/// Whether the next fetch must read the partition.
#[derive(Debug, Clone, Copy)]
enum ReadState {
    /// The partition must be read, at this position in the read order.
    Dirty(u64),
    /// The partition can be skipped: in this leader epoch, the fetcher is up to date and all records are
    /// replicated.
    Quiet(LeaderEpoch),
}

/// One fetch session on the server. Quiet (unchanged) partitions cost nothing until they change
/// ([`FetchSession::mark_dirty`]).
///
/// A sessionless fetch gets a temporary session that ends with its response, so reading and waiting have one
/// code path.
#[derive(Debug)]
pub struct FetchSession {
    /// The session id. It is returned to the client only if the session is cached.
    pub id: SessionId,
    /// The follower or consumer that owns the session.
    pub reader: FetchSender,
    /// `client.rack` of a consumer; empty if it has none.
    pub rack: StrBytes,
    /// The names of the topics, if the fetcher uses a request version without topic ids.
    pub names: VecMap<TopicId, TopicName>,
    /// Whether the session is cached, and so outlives the current response.
    pub is_cached: bool,
    /// The epoch that the next incremental fetch must carry.
    pub epoch: i32,
    /// The time at which the session was created.
    pub created_at: Instant,
    /// When the last fetch arrived.
    pub used_at: Instant,
    /// The session's delayed fetch, if any.
    pub waiting: Option<OperationId>,
    /// The `max_wait_ms` of that fetch, while it sleeps.
    pub sleep_period: Option<Duration>,
    partitions: VecMap<PartitionKey, CachedPartition>,
    dirty: VecMap<u64, PartitionKey>,
    turns: u64,
}

impl FetchSession {
    /// Creates a fetch session without partitions.
    pub fn new(id: SessionId, reader: FetchSender, now: Instant) -> Self {
        FetchSession {
            id,
            reader,
            rack: StrBytes::default(),
            names: VecMap::new(),
            is_cached: false,
            epoch: 1,
            created_at: now,
            used_at: now,
            waiting: None,
            sleep_period: None,
            partitions: VecMap::new(),
            dirty: VecMap::new(),
            turns: 0,
        }
    }

    /// Returns whether the session belongs to a consumer that set `client.rack`.
    pub fn has_rack(&self) -> bool {
        !self.reader.is_follower() && !self.rack.is_empty()
    }

    /// Returns the session id for the response, which is 0 unless the session is cached.
    pub fn response_id(&self) -> SessionId {
        if self.is_cached { self.id } else { NO_SESSION }
    }

    /// Returns the number of partitions.
    pub fn len(&self) -> usize {
        self.partitions.len()
    }

    /// Returns whether the session has no partitions.
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Returns the partitions with their fetch parameters.
    pub fn partitions(&self) -> impl Iterator<Item = (&PartitionKey, &FetchPartition)> {
        self.partitions.iter().map(|(key, cached)| (key, &cached.requested))
    }

    /// Returns the fetch parameters of one partition.
    pub fn requested(&self, key: &PartitionKey) -> Option<&FetchPartition> {
        self.partitions.get(key).map(|cached| &cached.requested)
    }

    /// Adds a partition or updates its fetch parameters. Returns true if it is new to the session.
    ///
    /// Differs from Kafka: after a leader epoch change, a fetch session sends the partition's high watermark
    /// again. A follower that discarded a response which raced with the election would otherwise miss it until
    /// the next one.
    pub(super) fn update_partition(&mut self, key: PartitionKey, requested: FetchPartition) -> bool {
        if let Some(cached) = self.partitions.get_mut(&key) {
            if cached.requested.current_leader_epoch != requested.current_leader_epoch {
                cached.high_watermark = NOT_SENT;
            }
            cached.requested = requested;
            self.mark_dirty(&key);
            return false;
        }
        let state = self.next_turn(key);
        let cached = CachedPartition { requested, high_watermark: NOT_SENT, log_start: NOT_SENT, state };
        self.partitions.insert(key, cached);
        true
    }

    /// Removes a partition. Returns true if it was in the session.
    pub(super) fn remove_partition(&mut self, key: &PartitionKey) -> bool {
        let Some(cached) = self.partitions.remove(key) else { return false };
        if let ReadState::Dirty(turn) = cached.state {
            self.dirty.remove(&turn);
        }
        true
    }

    fn next_turn(&mut self, key: PartitionKey) -> ReadState {
        self.turns += 1;
        self.dirty.insert(self.turns, key);
        ReadState::Dirty(self.turns)
    }

    /// Returns the partitions that the next fetch must read, in read order.
    pub fn dirty(&self) -> Vec<PartitionKey> {
        self.dirty.values().copied().collect()
    }

    /// Returns whether a partition that must be read meets a condition.
    pub fn any_dirty(&self, condition: impl Fn(&PartitionKey) -> bool) -> bool {
        self.dirty.values().any(condition)
    }

    /// Marks a partition as changed. If fetches were skipping it as unchanged, returns the leader epoch in
    /// which that started.
    pub fn mark_dirty(&mut self, key: &PartitionKey) -> Option<LeaderEpoch> {
        let ReadState::Quiet(epoch) = self.partitions.get(key)?.state else { return None };
        let state = self.next_turn(*key);
        self.partitions.get_mut(key)?.state = state;
        Some(epoch)
    }

    /// Returns the quiet partitions, which fetches skip until they change.
    pub fn quiet(&self) -> Vec<PartitionKey> {
        let is_quiet = |cached: &CachedPartition| matches!(cached.state, ReadState::Quiet(_));
        self.partitions.iter().filter(|(_, cached)| is_quiet(cached)).map(|(key, _)| *key).collect()
    }

    /// Marks a partition as quiet, so that fetches skip it until it changes.
    pub fn mark_quiet(&mut self, key: &PartitionKey, epoch: LeaderEpoch) {
        if let Some(cached) = self.partitions.get_mut(key)
            && let ReadState::Dirty(turn) = std::mem::replace(&mut cached.state, ReadState::Quiet(epoch))
        {
            self.dirty.remove(&turn);
        }
    }

    /// Returns whether the response must include this partition: it has an error, a diverging epoch, a
    /// preferred read replica, records, or a changed high watermark or log start offset. Source:
    /// `CachedPartition.maybeUpdateResponseData`.
    pub fn must_respond(&self, key: &PartitionKey, data: &PartitionData) -> bool {
        let Some(cached) = self.partitions.get(key) else { return false };
        is_urgent(data)
            || data.preferred_read_replica.0 >= 0
            || has_records(data)
            || data.high_watermark != cached.high_watermark
            || data.log_start_offset != cached.log_start
    }

    /// Records that `data` was returned for a partition. A partition that returned records moves to the end
    /// of the read order. After an error, the next response includes the partition again.
    pub fn record_response(&mut self, key: &PartitionKey, data: &PartitionData) {
        let turn = if has_records(data) { Some(self.next_turn(*key)) } else { None };
        let Some(cached) = self.partitions.get_mut(key) else { return };
        cached.high_watermark = if is_urgent(data) { NOT_SENT } else { data.high_watermark };
        cached.log_start = data.log_start_offset;
        if let Some(turn) = turn
            && let ReadState::Dirty(before) = std::mem::replace(&mut cached.state, turn)
        {
            self.dirty.remove(&before);
        }
    }
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| !records.is_empty())
}

/// Returns whether the partition has an error or a diverging epoch, which must be returned immediately.
pub(super) fn is_urgent(data: &PartitionData) -> bool {
    data.error_code != NO_ERROR || data.diverging_epoch.end_offset >= 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Uuid;
    use crate::wire::ErrorCode;
    use crate::wire::messages::fetch_response::EpochEndOffset;

    const A: PartitionKey = (Uuid::from_u128(7), 0);
    const B: PartitionKey = (Uuid::from_u128(7), 1);

    fn session() -> FetchSession {
        let reader = FetchSender::Consumer { is_read_committed: false, may_read_follower: true };
        let mut session = FetchSession::new(1, reader, Instant::ZERO);
        session.update_partition(A, FetchPartition::default());
        session.update_partition(B, FetchPartition::default());
        session
    }

    fn data(high_watermark: i64) -> PartitionData {
        PartitionData::default().with_high_watermark(high_watermark).with_preferred_read_replica((-1).into())
    }

    #[test]
    fn only_changed_partitions_are_returned() {
        let mut session = session();
        assert!(session.must_respond(&A, &data(0)), "no response has been sent yet");
        session.record_response(&A, &data(0));
        assert!(!session.must_respond(&A, &data(0)));
        let diverging = EpochEndOffset::default().with_end_offset(0);
        for changed in [
            data(1),
            data(0).with_log_start_offset(1),
            data(0).with_records(Some(bytes::Bytes::from_static(b"x"))),
            data(0).with_preferred_read_replica(2.into()),
            data(0).with_diverging_epoch(diverging),
            data(0).with_error_code(ErrorCode::NotLeaderOrFollower.code()),
        ] {
            assert!(session.must_respond(&A, &changed), "{changed:?}");
        }
    }

    #[test]
    fn unchanged_partition_is_returned_again_after_an_error() {
        let mut session = session();
        session.record_response(&A, &data(5));
        session.record_response(&A, &data(5).with_error_code(ErrorCode::NotLeaderOrFollower.code()));
        assert!(session.must_respond(&A, &data(5)));
    }

    #[test]
    fn partition_that_returned_records_is_read_last() {
        let mut session = session();
        session.record_response(&A, &data(0));
        assert_eq!(session.dirty(), [A, B]);
        session.record_response(&A, &data(1).with_records(Some(bytes::Bytes::from_static(b"x"))));
        assert_eq!(session.dirty(), [B, A]);
    }

    #[test]
    fn a_quiet_partition_is_read_again_after_it_changes() {
        let mut session = session();
        session.mark_quiet(&A, 3);
        assert_eq!((session.dirty(), session.quiet()), (vec![B], vec![A]));
        assert_eq!((session.mark_dirty(&A), session.mark_dirty(&A)), (Some(3), None));
        assert_eq!(session.dirty(), [B, A]);
        session.mark_quiet(&B, 3);
        assert!(session.remove_partition(&A) && !session.remove_partition(&A));
        assert_eq!((session.dirty(), session.len()), (vec![], 1));
    }
}

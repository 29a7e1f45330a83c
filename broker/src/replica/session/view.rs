//! One fetch session at the server: what the reader asks for, what it was told, and who has news for it.

use super::{NO_SESSION, SessionId};
use crate::collections::VecMap;
use crate::ids::{LeaderEpoch, Offset};
use crate::replica::PartitionKey;
use crate::replica::purgatory::OperationId;
use crate::replica::read::Reader;
use crate::time::Instant;
use crate::wire::messages::fetch_request::FetchPartition;
use crate::wire::messages::fetch_response::PartitionData;
use crate::wire::{NO_ERROR, StrBytes};

/// What a reader that was told nothing, or an error, has for a high watermark.
const NOT_TOLD: Offset = -1;

/// One partition of a session (`CachedPartition`).
#[derive(Debug)]
struct Cached {
    asked: FetchPartition,
    high_watermark: Offset,
    log_start: Offset,
    place: Place,
}

/// Does the next fetch have to look at the partition?
#[derive(Debug, Clone, Copy)]
enum Place {
    /// Yes, in this turn.
    Dirty(u64),
    /// No: the reader knows everything, and everybody has everything, in this leader epoch.
    Quiet(LeaderEpoch),
}

/// The partitions that a reader fetches again and again. Those that are quiet cost nothing until something happens to
/// them ([`FetchSession::mark_dirty`]).
///
/// A fetch without a session has one, too, that ends with its answer: there is one way to read and to wait.
#[derive(Debug)]
pub struct FetchSession {
    /// Its number; told to the reader only if it is kept.
    pub id: SessionId,
    /// Who reads.
    pub reader: Reader,
    /// `client.rack` of a consumer; empty if it has none.
    pub rack: StrBytes,
    /// Does it outlive the answer?
    pub is_kept: bool,
    /// The epoch that the next incremental fetch must carry.
    pub epoch: i32,
    /// When it began.
    pub created_at: Instant,
    /// When the last fetch arrived.
    pub used_at: Instant,
    /// The fetch that waits for news.
    pub waiting: Option<OperationId>,
    partitions: VecMap<PartitionKey, Cached>,
    dirty: VecMap<u64, PartitionKey>,
    turns: u64,
}

impl FetchSession {
    /// A session without partitions.
    pub fn new(id: SessionId, reader: Reader, now: Instant) -> Self {
        FetchSession {
            id,
            reader,
            rack: StrBytes::default(),
            is_kept: false,
            epoch: 1,
            created_at: now,
            used_at: now,
            waiting: None,
            partitions: VecMap::new(),
            dirty: VecMap::new(),
            turns: 0,
        }
    }

    /// Does the reader say where it stands?
    pub fn has_rack(&self) -> bool {
        !self.reader.is_follower() && !self.rack.is_empty()
    }

    /// What the answer calls it.
    pub fn told_id(&self) -> SessionId {
        if self.is_kept { self.id } else { NO_SESSION }
    }

    /// How many partitions it has.
    pub fn len(&self) -> usize {
        self.partitions.len()
    }

    /// Has it none?
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Its partitions, and what is asked for.
    pub fn partitions(&self) -> impl Iterator<Item = (&PartitionKey, &FetchPartition)> {
        self.partitions.iter().map(|(key, cached)| (key, &cached.asked))
    }

    /// What is asked for of one partition.
    pub fn asked(&self, key: &PartitionKey) -> Option<&FetchPartition> {
        self.partitions.get(key).map(|cached| &cached.asked)
    }

    /// Asks for a partition from now on, or for something else of it; true if it is new here.
    ///
    /// Differs from Kafka: in a new leader epoch the reader is told everything again. It passes over an answer that crossed
    /// with the election, and would not hear of that high watermark until there is another one.
    pub(super) fn ask(&mut self, key: PartitionKey, asked: FetchPartition) -> bool {
        if let Some(cached) = self.partitions.get_mut(&key) {
            if cached.asked.current_leader_epoch != asked.current_leader_epoch {
                cached.high_watermark = NOT_TOLD;
            }
            cached.asked = asked;
            self.mark_dirty(&key);
            return false;
        }
        let place = self.next_turn(key);
        let cached = Cached { asked, high_watermark: NOT_TOLD, log_start: NOT_TOLD, place };
        self.partitions.insert(key, cached);
        true
    }

    /// Asks no more for a partition; true if it was asked for.
    pub(super) fn forget(&mut self, key: &PartitionKey) -> bool {
        let Some(cached) = self.partitions.remove(key) else { return false };
        if let Place::Dirty(turn) = cached.place {
            self.dirty.remove(&turn);
        }
        true
    }

    fn next_turn(&mut self, key: PartitionKey) -> Place {
        self.turns += 1;
        self.dirty.insert(self.turns, key);
        Place::Dirty(self.turns)
    }

    /// The partitions that the next fetch has to look at, in turn.
    pub fn dirty(&self) -> Vec<PartitionKey> {
        self.dirty.values().copied().collect()
    }

    /// Something happened to a partition. If it was quiet, the leader epoch in which it was.
    pub fn mark_dirty(&mut self, key: &PartitionKey) -> Option<LeaderEpoch> {
        let Place::Quiet(epoch) = self.partitions.get(key)?.place else { return None };
        let place = self.next_turn(*key);
        self.partitions.get_mut(key)?.place = place;
        Some(epoch)
    }

    /// The partitions of which there is nothing to say until something happens.
    pub fn quiet(&self) -> Vec<PartitionKey> {
        let is_quiet = |cached: &Cached| matches!(cached.place, Place::Quiet(_));
        self.partitions.iter().filter(|(_, cached)| is_quiet(cached)).map(|(key, _)| *key).collect()
    }

    /// There is nothing more to say of a partition until something happens to it.
    pub fn mark_quiet(&mut self, key: &PartitionKey, epoch: LeaderEpoch) {
        if let Some(cached) = self.partitions.get_mut(key)
            && let Place::Dirty(turn) = std::mem::replace(&mut cached.place, Place::Quiet(epoch))
        {
            self.dirty.remove(&turn);
        }
    }

    /// Does the reader have to hear this of a partition? An error, a diverging epoch, a better replica, records, or another
    /// high watermark or log start than it was told. Source: `CachedPartition.maybeUpdateResponseData`.
    pub fn is_news(&self, key: &PartitionKey, data: &PartitionData) -> bool {
        let Some(cached) = self.partitions.get(key) else { return false };
        is_urgent(data)
            || data.preferred_read_replica.0 >= 0
            || has_records(data)
            || data.high_watermark != cached.high_watermark
            || data.log_start_offset != cached.log_start
    }

    /// The reader is told this. Who got records goes to the end of the line; after an error everything is news.
    pub fn tell(&mut self, key: &PartitionKey, data: &PartitionData) {
        let turn = has_records(data).then(|| self.next_turn(*key));
        let Some(cached) = self.partitions.get_mut(key) else { return };
        cached.high_watermark = if is_urgent(data) { NOT_TOLD } else { data.high_watermark };
        cached.log_start = data.log_start_offset;
        if let Some(turn) = turn
            && let Place::Dirty(before) = std::mem::replace(&mut cached.place, turn)
        {
            self.dirty.remove(&before);
        }
    }
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| !records.is_empty())
}

/// Must the reader hear of it at once, whatever else there is?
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
        let reader = Reader::Consumer { is_read_committed: false, may_read_follower: true };
        let mut session = FetchSession::new(1, reader, Instant::ZERO);
        session.ask(A, FetchPartition::default());
        session.ask(B, FetchPartition::default());
        session
    }

    fn data(high_watermark: i64) -> PartitionData {
        PartitionData::default().with_high_watermark(high_watermark).with_preferred_read_replica((-1).into())
    }

    #[test]
    fn only_what_the_reader_does_not_know_is_news() {
        let mut session = session();
        assert!(session.is_news(&A, &data(0)), "it was told nothing yet");
        session.tell(&A, &data(0));
        assert!(!session.is_news(&A, &data(0)));
        let diverging = EpochEndOffset::default().with_end_offset(0);
        for news in [
            data(1),
            data(0).with_log_start_offset(1),
            data(0).with_records(Some(bytes::Bytes::from_static(b"x"))),
            data(0).with_preferred_read_replica(2.into()),
            data(0).with_diverging_epoch(diverging),
            data(0).with_error_code(ErrorCode::NotLeaderOrFollower.code()),
        ] {
            assert!(session.is_news(&A, &news), "{news:?}");
        }
    }

    #[test]
    fn after_an_error_the_same_as_before_is_news() {
        let mut session = session();
        session.tell(&A, &data(5));
        session.tell(&A, &data(5).with_error_code(ErrorCode::NotLeaderOrFollower.code()));
        assert!(session.is_news(&A, &data(5)));
    }

    #[test]
    fn who_got_records_goes_to_the_end_of_the_line() {
        let mut session = session();
        session.tell(&A, &data(0));
        assert_eq!(session.dirty(), [A, B]);
        session.tell(&A, &data(1).with_records(Some(bytes::Bytes::from_static(b"x"))));
        assert_eq!(session.dirty(), [B, A]);
    }

    #[test]
    fn a_quiet_partition_is_looked_at_when_something_happened_to_it() {
        let mut session = session();
        session.mark_quiet(&A, 3);
        assert_eq!((session.dirty(), session.quiet()), (vec![B], vec![A]));
        assert_eq!((session.mark_dirty(&A), session.mark_dirty(&A)), (Some(3), None));
        assert_eq!(session.dirty(), [B, A]);
        session.mark_quiet(&B, 3);
        assert!(session.forget(&A) && !session.forget(&A));
        assert_eq!((session.dirty(), session.len()), (vec![], 1));
    }
}

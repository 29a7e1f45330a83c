//! The conversation of a follower with one leader (`ReplicaFetcherThread`).

use crate::collections::{VecMap, VecSet};
use crate::ids::{LeaderEpoch, Offset};
use crate::replica::PartitionKey;
use crate::replica::session::SessionHandler;
use crate::time::Instant;
use crate::wire::messages::fetch_request::FetchPartition;

/// Where one partition stands in the conversation.
#[derive(Debug, Clone, PartialEq, Eq)]
struct FetchState {
    leader_epoch: LeaderEpoch,
    /// Tells this membership from an earlier one of the same partition.
    generation: u64,
    pause: Pause,
    /// The leader took this log for a part of its own since the leader epoch began.
    has_agreed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pause {
    None,
    /// After an error (`replica.fetch.backoff.ms`).
    Until(Instant),
    /// Fenced: this broker's metadata is old; a new leader epoch will come.
    UntilNewEpoch,
}

/// What one partition asked for: its answer counts only if the partition still stands there (R16).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Requested {
    /// The partition.
    pub key: PartitionKey,
    /// The leader epoch asked in.
    pub leader_epoch: LeaderEpoch,
    /// The offset asked for: the log end at that time.
    pub offset: Offset,
    generation: u64,
}

/// Fetches from one leader everything that it leads and this broker follows.
///
/// There is at most one fetch in flight; an answer with any other number is not even looked at (R16b). A fetch costs what
/// has changed since the last one: the leader's session remembers the rest (KIP-227).
#[derive(Debug, Default)]
pub struct Fetcher {
    partitions: VecMap<PartitionKey, FetchState>,
    /// What the leader knows, and is to be told next.
    pub session: SessionHandler,
    /// Of these the next fetch may have to say something else.
    changed: VecSet<PartitionKey>,
    paused: VecSet<(Instant, PartitionKey)>,
    in_flight: Option<u64>,
    /// What the fetch in flight, or an earlier one of the session, asked for.
    requested: VecMap<PartitionKey, Requested>,
    /// What was asked for anew and not answered yet.
    unanswered: VecSet<PartitionKey>,
    generations: u64,
}

impl Fetcher {
    /// Starts to fetch a partition, anew if it was being fetched.
    pub fn add(&mut self, key: PartitionKey, leader_epoch: LeaderEpoch) {
        self.generations += 1;
        let state =
            FetchState { leader_epoch, generation: self.generations, pause: Pause::None, has_agreed: false };
        self.partitions.insert(key, state);
        self.changed.insert(key);
    }

    /// Stops to fetch a partition; was it fetched?
    pub fn remove(&mut self, key: &PartitionKey) -> bool {
        let was_fetched = self.partitions.remove(key).is_some();
        if was_fetched {
            self.changed.insert(*key);
        }
        was_fetched
    }

    /// The partitions that are fetched.
    pub fn keys(&self) -> impl Iterator<Item = &PartitionKey> {
        self.partitions.keys()
    }

    /// Is nothing fetched from this leader any more?
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Is this partition fetched from this leader?
    pub fn contains(&self, key: &PartitionKey) -> bool {
        self.partitions.contains_key(key)
    }

    /// Is a fetch in flight?
    pub fn is_busy(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Something happened to a partition's log: the leader may have to be told.
    pub fn touch(&mut self, key: PartitionKey) {
        self.changed.insert(key);
    }

    /// Something happened to all of them.
    pub fn touch_all(&mut self) {
        self.changed.extend(self.partitions.keys());
    }

    /// Is this so of a partition that is fetched and of which the next fetch may have to say something else?
    pub fn has_changed(&self, is_so: impl Fn(&PartitionKey) -> bool) -> bool {
        self.changed.iter().any(|key| self.partitions.contains_key(key) && is_so(key))
    }

    /// The partitions of which the next fetch may have to say something else than the last one.
    pub fn take_changed(&mut self, now: Instant) -> VecSet<PartitionKey> {
        while let Some(&(at, key)) = self.paused.first()
            && at <= now
        {
            self.paused.pop_first();
            self.changed.insert(key);
        }
        std::mem::take(&mut self.changed)
    }

    /// The leader epoch in which a partition may be asked for now.
    pub fn ready(&self, key: &PartitionKey, now: Instant) -> Option<LeaderEpoch> {
        let state = self.partitions.get(key)?;
        match state.pause {
            Pause::Until(at) if at > now => None,
            Pause::UntilNewEpoch => None,
            Pause::None | Pause::Until(_) => Some(state.leader_epoch),
        }
    }

    /// When a paused partition may be asked for again.
    pub fn next_ready(&self) -> Option<Instant> {
        self.paused.first().map(|(at, _)| *at)
    }

    /// The next fetch asks for this of a partition; `None`: nothing.
    pub fn ask(&mut self, key: PartitionKey, asked: Option<FetchPartition>) {
        match (&asked, self.partitions.get(&key)) {
            (Some(asked), Some(state)) => {
                let (leader_epoch, generation) = (state.leader_epoch, state.generation);
                let offset = asked.fetch_offset;
                self.requested.insert(key, Requested { key, leader_epoch, offset, generation });
                self.unanswered.insert(key);
            }
            _ => {
                self.requested.remove(&key);
                self.unanswered.remove(&key);
            }
        }
        self.session.want(key, asked);
    }

    /// A fetch goes out under this number.
    pub fn sent(&mut self, call: u64) {
        crate::invariant!(self.in_flight.is_none(), "a second fetch to the same leader");
        self.in_flight = Some(call);
    }

    /// An answer arrived under this number: is it to the fetch in flight? Then another one may be sent.
    pub fn answered(&mut self, call: u64) -> bool {
        self.in_flight.take_if(|id| *id == call).is_some()
    }

    /// A partition is answered: what was asked for.
    pub fn take_answered(&mut self, key: &PartitionKey) -> Option<Requested> {
        self.unanswered.remove(key);
        self.requested.get(key).copied()
    }

    /// An answer was carried out. Of whom it does not speak, the leader has nothing to say: the histories agree.
    pub fn rest_agreed(&mut self) {
        for key in std::mem::take(&mut self.unanswered) {
            self.agreed(key, false);
        }
    }

    /// Everything that was asked for waits until `at`.
    pub fn pause_all(&mut self, at: Instant) {
        for requested in self.requested.values().copied().collect::<Vec<_>>() {
            self.pause(&requested, at);
        }
    }

    /// Does the partition still stand where it asked (R16)?
    pub fn is_current(&self, requested: &Requested, log_end: Offset) -> bool {
        requested.offset == log_end
            && self.partitions.get(&requested.key).is_some_and(|state| {
                state.generation == requested.generation && state.leader_epoch == requested.leader_epoch
            })
    }

    /// The partition's log agrees with its leader's, and got data or there was none.
    pub fn agreed(&mut self, key: PartitionKey, has_records: bool) {
        self.changed.insert(key);
        if let Some(state) = self.partitions.get_mut(&key) {
            state.has_agreed = true;
            if has_records {
                state.pause = Pause::None;
            }
        }
    }

    /// Did the leader take the partition's log for a part of its own since the leader epoch began?
    pub fn has_agreed(&self, key: &PartitionKey) -> bool {
        self.partitions.get(key).is_some_and(|state| state.has_agreed)
    }

    /// The partition waits until `at`, if it is still the same membership.
    pub fn pause(&mut self, requested: &Requested, at: Instant) {
        self.set_pause(requested, Pause::Until(at));
    }

    /// The partition waits for a new leader epoch.
    pub fn fence(&mut self, requested: &Requested) {
        self.set_pause(requested, Pause::UntilNewEpoch);
    }

    fn set_pause(&mut self, requested: &Requested, pause: Pause) {
        if let Some(state) = self.partitions.get_mut(&requested.key)
            && state.generation == requested.generation
        {
            state.pause = pause;
            self.changed.insert(requested.key);
            if let Pause::Until(at) = pause {
                self.paused.insert((at, requested.key));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Uuid;

    const A: PartitionKey = (Uuid::from_u128(7), 0);

    /// Asks for A at offset 10 under this number.
    fn ask(fetcher: &mut Fetcher, call: u64) {
        let asked = FetchPartition::default().with_fetch_offset(10);
        fetcher.ask(A, Some(asked));
        fetcher.sent(call);
    }

    fn asked(fetcher: &mut Fetcher, call: u64) -> Requested {
        ask(fetcher, call);
        assert!(fetcher.answered(call));
        fetcher.take_answered(&A).unwrap()
    }

    fn changed(fetcher: &mut Fetcher, now: u64) -> Vec<PartitionKey> {
        fetcher.take_changed(Instant(now)).into_iter().collect()
    }

    #[test]
    fn an_answer_counts_only_for_the_fetch_in_flight() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        ask(&mut fetcher, 1);
        assert!(!fetcher.answered(7));
        assert!(fetcher.answered(1));
        assert!(!fetcher.answered(1), "a second copy of the same answer");
    }

    #[test]
    fn an_answer_counts_only_where_the_partition_still_stands() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        let requested = asked(&mut fetcher, 1);
        assert!(fetcher.is_current(&requested, 10));
        assert!(!fetcher.is_current(&requested, 9), "the log was cut meanwhile");
        fetcher.add(A, 4);
        assert!(!fetcher.is_current(&requested, 10), "another leader epoch");
        fetcher.add(A, 3);
        assert!(!fetcher.is_current(&requested, 10), "another membership of the same epoch");
    }

    #[test]
    fn a_pause_ends_by_itself_and_a_fence_with_a_new_epoch() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        let requested = asked(&mut fetcher, 1);
        fetcher.pause(&requested, Instant(50));
        assert_eq!((fetcher.ready(&A, Instant(49)), fetcher.next_ready()), (None, Some(Instant(50))));
        assert_eq!(changed(&mut fetcher, 49), [A], "the leader is to forget it");
        assert_eq!(changed(&mut fetcher, 50), [A], "and to hear of it again");
        assert_eq!(fetcher.ready(&A, Instant(50)), Some(3));
        fetcher.fence(&requested);
        assert_eq!((fetcher.ready(&A, Instant(99)), fetcher.next_ready()), (None, None));
        fetcher.add(A, 4);
        assert_eq!(fetcher.ready(&A, Instant(99)), Some(4));
    }

    #[test]
    fn a_partition_of_which_an_answer_is_silent_agrees() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        ask(&mut fetcher, 1);
        fetcher.rest_agreed();
        assert!(fetcher.has_agreed(&A));
    }

    #[test]
    fn agreement_is_of_one_leader_epoch() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        assert!(!fetcher.has_agreed(&A));
        fetcher.agreed(A, false);
        assert!(fetcher.has_agreed(&A));
        fetcher.add(A, 4);
        assert!(!fetcher.has_agreed(&A));
    }
}

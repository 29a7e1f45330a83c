//! A follower's fetch state for one leader (`ReplicaFetcherThread`).

use crate::collections::{VecMap, VecSet};
use crate::ids::{LeaderEpoch, Offset};
use crate::replica::PartitionKey;
use crate::replica::session::FetchSessionHandler;
use crate::time::Instant;
use crate::wire::messages::fetch_request::FetchPartition;

/// The fetch state of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
struct FetchState {
    leader_epoch: LeaderEpoch,
    /// Changes each time the partition is added to the fetcher, so that stale responses can be recognized.
    generation: u64,
    pause: Pause,
    /// Whether the leader has confirmed in this leader epoch that the log does not diverge.
    is_validated: bool,
    /// The number of records below the leader's high watermark that the log lacked at the last response in this leader
    /// epoch.
    lag: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pause {
    None,
    /// Backing off until this time after an error (`replica.fetch.backoff.ms`).
    Until(Instant),
    /// Fenced because this broker's metadata is stale. Fetching resumes with a new leader epoch.
    UntilNewEpoch,
}

/// The position at which a partition was fetched. The response applies only if the partition is still at that
/// position (R16).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestedPosition {
    /// The partition.
    pub key: PartitionKey,
    /// The leader epoch in the request.
    pub leader_epoch: LeaderEpoch,
    /// The fetch offset, which was the log end offset at that time.
    pub offset: Offset,
    generation: u64,
}

/// The fetcher for all partitions that this broker follows from one leader.
///
/// At most one fetch is in flight, and responses with any other request id are ignored (R16b). A fetch lists
/// only the partitions that changed, because the leader's fetch session holds the rest (KIP-227).
#[derive(Debug, Default)]
pub struct Fetcher {
    partitions: VecMap<PartitionKey, FetchState>,
    /// The client side of the fetch session with the leader.
    pub session: FetchSessionHandler,
    /// The partitions whose fetch offset or other parameters must be recomputed for the next Fetch request.
    changed: VecSet<PartitionKey>,
    paused: VecSet<(Instant, PartitionKey)>,
    /// The partitions that a replication throttle has paused, each with the end of its pause.
    throttled: VecMap<PartitionKey, Instant>,
    in_flight: Option<u64>,
    /// Whether that fetch is known to need its response on time.
    is_awaited: bool,
    /// The position last requested for each partition in the session.
    requested: VecMap<PartitionKey, RequestedPosition>,
    /// The partitions with a newly requested position that no response has covered yet.
    awaiting_response: VecSet<PartitionKey>,
    generations: u64,
}

impl Fetcher {
    /// Adds a partition, resetting its state if it was already being fetched.
    pub fn add(&mut self, key: PartitionKey, leader_epoch: LeaderEpoch) {
        self.generations += 1;
        let state = FetchState {
            leader_epoch,
            generation: self.generations,
            pause: Pause::None,
            is_validated: false,
            lag: None,
        };
        self.partitions.insert(key, state);
        self.changed.insert(key);
    }

    /// Removes a partition. Returns whether it was being fetched.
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

    /// Returns whether the fetcher has no partitions.
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Returns whether a fetch is in flight.
    pub fn is_busy(&self) -> bool {
        self.in_flight.is_some()
    }

    /// Marks a partition as changed, so that the next fetch recomputes its entry.
    pub fn mark_changed(&mut self, key: PartitionKey) {
        self.changed.insert(key);
    }

    /// Makes the next Fetch request recompute the parameters of all partitions.
    pub fn mark_all_changed(&mut self) {
        self.changed.extend(self.partitions.keys());
    }

    /// Returns whether any changed partition of this fetcher matches the predicate.
    pub fn has_changed(&self, predicate: impl Fn(&PartitionKey) -> bool) -> bool {
        self.changed.iter().any(|key| self.partitions.contains_key(key) && predicate(key))
    }

    /// Drains the changed partitions, including those whose backoff has ended.
    pub fn take_changed(&mut self, now: Instant) -> VecSet<PartitionKey> {
        while let Some(&(at, key)) = self.paused.first()
            && at <= now
        {
            self.paused.pop_first();
            self.changed.insert(key);
        }
        std::mem::take(&mut self.changed)
    }

    /// Returns the partition's leader epoch if it can be fetched now, or `None` if it is paused or fenced.
    pub fn ready(&self, key: &PartitionKey, now: Instant) -> Option<LeaderEpoch> {
        let state = self.partitions.get(key)?;
        match state.pause {
            Pause::Until(at) if at > now => None,
            Pause::UntilNewEpoch => None,
            Pause::None | Pause::Until(_) => Some(state.leader_epoch),
        }
    }

    /// Returns the earliest time at which a partition's backoff ends.
    pub fn next_ready(&self) -> Option<Instant> {
        self.paused.first().map(|(at, _)| *at)
    }

    /// Sets the partition's entry for the next fetch. `None` omits the partition.
    pub fn set_partition_request(&mut self, key: PartitionKey, request: Option<FetchPartition>) {
        match (&request, self.partitions.get(&key)) {
            (Some(request), Some(state)) => {
                let leader_epoch = state.leader_epoch;
                let generation = state.generation;
                let offset = request.fetch_offset;
                self.requested.insert(key, RequestedPosition { key, leader_epoch, offset, generation });
                self.awaiting_response.insert(key);
            }
            _ => {
                self.requested.remove(&key);
                self.awaiting_response.remove(&key);
            }
        }
        self.session.set_partition(key, request);
    }

    /// Records that a fetch was sent with request id `call`.
    pub fn sent(&mut self, call: u64) {
        crate::invariant!(self.in_flight.is_none(), "two Fetch requests in flight to the same leader");
        self.in_flight = Some(call);
        self.is_awaited = false;
    }

    /// Returns true once for a fetch in flight whose successor will or may differ from it.
    pub fn becomes_awaited(&mut self) -> bool {
        let has_changes = !self.changed.is_empty() || !self.paused.is_empty();
        self.is_busy() && has_changes && !std::mem::replace(&mut self.is_awaited, true)
    }

    /// Returns whether `call` is the in-flight fetch, and if so marks it as complete so that another can be
    /// sent.
    pub fn on_response(&mut self, call: u64) -> bool {
        self.in_flight.take_if(|id| *id == call).is_some()
    }

    /// Marks a partition as covered by the response and returns the position that was requested.
    pub fn take_requested(&mut self, key: &PartitionKey) -> Option<RequestedPosition> {
        self.awaiting_response.remove(key);
        self.requested.get(key).copied()
    }

    /// Marks the partitions that the response omitted as not diverging, because the leader would have
    /// reported a divergence. Those that were validated and in sync already are not marked as changed, so that
    /// idle partitions cost nothing per fetch. The others may be throttled.
    pub fn mark_rest_validated(&mut self) {
        for key in std::mem::take(&mut self.awaiting_response) {
            if !self.partitions.get(&key).is_some_and(|state| state.is_validated && state.lag == Some(0)) {
                self.mark_validated(key, false);
            }
        }
    }

    /// Pauses all requested partitions until `at`.
    pub fn pause_all(&mut self, at: Instant) {
        for requested in self.requested.values().copied().collect::<Vec<_>>() {
            self.pause(&requested, at);
        }
    }

    /// Returns whether the partition is still at the offset and leader epoch that were requested (R16).
    pub fn is_current(&self, requested: &RequestedPosition, log_end: Offset) -> bool {
        requested.offset == log_end
            && self.partitions.get(&requested.key).is_some_and(|state| {
                state.generation == requested.generation && state.leader_epoch == requested.leader_epoch
            })
    }

    /// Records that the partition's log does not diverge from the leader's. Receiving records also ends its
    /// backoff.
    pub fn mark_validated(&mut self, key: PartitionKey, has_records: bool) {
        self.changed.insert(key);
        if let Some(state) = self.partitions.get_mut(&key) {
            state.is_validated = true;
            if has_records {
                state.pause = Pause::None;
            }
        }
    }

    /// Returns whether the leader has confirmed in this leader epoch that the partition's log does not
    /// diverge.
    pub fn is_validated(&self, key: &PartitionKey) -> bool {
        self.partitions.get(key).is_some_and(|state| state.is_validated)
    }

    /// Records how far the partition's log is below the high watermark in the leader's response.
    pub fn set_lag(&mut self, key: &PartitionKey, lag: i64) {
        if let Some(state) = self.partitions.get_mut(key) {
            state.lag = Some(lag.max(0));
        }
    }

    /// Returns the highest lag of any partition, in records.
    pub fn max_lag(&self) -> i64 {
        self.partitions.values().filter_map(|state| state.lag).max().unwrap_or(0)
    }

    /// Returns whether the partition is due to be fetched and may lag, so that a throttle applies to it
    /// (`RemoteLeaderEndPoint.shouldFollowerThrottle`).
    pub fn may_throttle(&self, key: &PartitionKey, now: Instant) -> bool {
        self.ready(key, now).is_some() && self.partitions[key].lag != Some(0)
    }

    /// Leaves the partition out of fetches until `at`.
    pub fn throttle(&mut self, key: PartitionKey, at: Instant) {
        if let Some(state) = self.partitions.get_mut(&key) {
            state.pause = Pause::Until(at);
            self.paused.insert((at, key));
            self.throttled.insert(key, at);
        }
    }

    /// Ends the pauses that [`Fetcher::throttle`] has begun.
    pub fn resume_throttled(&mut self) {
        for (key, at) in std::mem::take(&mut self.throttled) {
            if let Some(state) = self.partitions.get_mut(&key).filter(|state| state.pause == Pause::Until(at))
            {
                state.pause = Pause::None;
                self.paused.remove(&(at, key));
                self.mark_changed(key);
            }
        }
    }

    /// Pauses the partition until `at`, unless it was re-added since the request.
    pub fn pause(&mut self, requested: &RequestedPosition, at: Instant) {
        self.set_pause(requested, Pause::Until(at));
    }

    /// Pauses the partition until it gets a new leader epoch.
    pub fn fence(&mut self, requested: &RequestedPosition) {
        self.set_pause(requested, Pause::UntilNewEpoch);
    }

    fn set_pause(&mut self, requested: &RequestedPosition, pause: Pause) {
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

    /// Sends a fetch for partition A at offset 10 with this request id.
    fn set_partition_request(fetcher: &mut Fetcher, call: u64) {
        let request = FetchPartition::default().with_fetch_offset(10);
        fetcher.set_partition_request(A, Some(request));
        fetcher.sent(call);
    }

    fn send_fetch(fetcher: &mut Fetcher, call: u64) -> RequestedPosition {
        set_partition_request(fetcher, call);
        assert!(fetcher.on_response(call));
        fetcher.take_requested(&A).unwrap()
    }

    fn changed(fetcher: &mut Fetcher, now: u64) -> Vec<PartitionKey> {
        fetcher.take_changed(Instant(now)).into_iter().collect()
    }

    #[test]
    fn response_counts_only_for_the_in_flight_fetch() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        set_partition_request(&mut fetcher, 1);
        assert!(!fetcher.on_response(7));
        assert!(fetcher.on_response(1));
        assert!(!fetcher.on_response(1), "a duplicate response");
    }

    #[test]
    fn response_counts_only_if_the_fetch_position_is_unchanged() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        let requested = send_fetch(&mut fetcher, 1);
        assert!(fetcher.is_current(&requested, 10));
        assert!(!fetcher.is_current(&requested, 9), "the log was truncated meanwhile");
        fetcher.add(A, 4);
        assert!(!fetcher.is_current(&requested, 10), "another leader epoch");
        fetcher.add(A, 3);
        assert!(!fetcher.is_current(&requested, 10), "the partition was re-added in the same epoch");
    }

    #[test]
    fn a_pause_ends_by_itself_and_a_fence_with_a_new_epoch() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        let requested = send_fetch(&mut fetcher, 1);
        fetcher.pause(&requested, Instant(50));
        assert_eq!((fetcher.ready(&A, Instant(49)), fetcher.next_ready()), (None, Some(Instant(50))));
        assert_eq!(changed(&mut fetcher, 49), [A], "the paused partition leaves the session");
        assert_eq!(changed(&mut fetcher, 50), [A], "the partition rejoins the session after the backoff");
        assert_eq!(fetcher.ready(&A, Instant(50)), Some(3));
        fetcher.fence(&requested);
        assert_eq!((fetcher.ready(&A, Instant(99)), fetcher.next_ready()), (None, None));
        fetcher.add(A, 4);
        assert_eq!(fetcher.ready(&A, Instant(99)), Some(4));
    }

    #[test]
    fn partition_omitted_from_a_response_does_not_diverge() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        set_partition_request(&mut fetcher, 1);
        fetcher.mark_rest_validated();
        assert!(fetcher.is_validated(&A));
    }

    #[test]
    fn an_omitted_partition_is_recomputed_only_while_it_may_lag() {
        for (lag, expected) in [(1, vec![A]), (0, vec![])] {
            let mut fetcher = Fetcher::default();
            fetcher.add(A, 3);
            fetcher.mark_validated(A, false);
            fetcher.set_lag(&A, lag);
            assert_eq!(changed(&mut fetcher, 0), [A]);
            set_partition_request(&mut fetcher, 1);
            fetcher.mark_rest_validated();
            assert_eq!(changed(&mut fetcher, 0), expected);
        }
    }

    #[test]
    fn validation_applies_to_one_leader_epoch() {
        let mut fetcher = Fetcher::default();
        fetcher.add(A, 3);
        assert!(!fetcher.is_validated(&A));
        fetcher.mark_validated(A, false);
        assert!(fetcher.is_validated(&A));
        fetcher.add(A, 4);
        assert!(!fetcher.is_validated(&A));
    }
}

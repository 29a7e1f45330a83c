//! What a leader knows about one follower (REP-1, REP-5, REP-6).

use crate::ids::{BrokerEpoch, NodeId, Offset};
use crate::metadata::MetadataImage;
use crate::time::{Duration, Instant};

/// The leader's state for one follower (Kafka's `Replica`). `None` means "never during this leadership".
/// Kafka uses -1 or 0 for that, which a clock that starts at zero would misread as "just now".
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowerState {
    /// The follower's broker id.
    pub id: NodeId,
    /// The follower's log end offset, taken from its last accepted fetch.
    pub log_end: Option<Offset>,
    /// The follower's log start offset at its last accepted fetch (KIP-107).
    pub log_start: Option<Offset>,
    /// The time of the follower's last fetch, and the leader's log end offset at that time.
    last_fetch: Option<(Instant, Offset)>,
    /// The last time at which the follower was fully caught up.
    last_caught_up: Option<Instant>,
    /// The broker epoch in the follower's last accepted fetch (KIP-903).
    pub broker_epoch: Option<BrokerEpoch>,
    /// Whether the follower's log end offset is from an earlier leader epoch but counts for this one. Only
    /// the known bug R19 (KAFKA-13790) sets it.
    pub is_from_earlier_epoch: bool,
}

impl FollowerState {
    /// Creates the state of a follower that has not fetched yet.
    pub fn unknown(id: NodeId) -> Self {
        FollowerState {
            id,
            log_end: None,
            log_start: None,
            last_fetch: None,
            last_caught_up: None,
            broker_epoch: None,
            is_from_earlier_epoch: false,
        }
    }

    /// Resets the state for a new leader epoch, even if this broker also led the previous one, because the
    /// follower may have truncated its log under another leader in between (REP-1, KAFKA-13790). An ISR
    /// member gets a full `replica.lag.time.max.ms` to fetch.
    pub fn begin_epoch(&mut self, is_in_sync: bool, now: Instant) {
        *self =
            FollowerState { last_caught_up: is_in_sync.then_some(now), ..FollowerState::unknown(self.id) };
    }

    /// Starts a new leader epoch but keeps the follower's earlier position. Used only by the known bugs R19
    /// and H01.
    pub fn keep_across_epochs(&mut self, is_in_sync: bool, leader_end: Offset, now: Instant) {
        if is_in_sync {
            self.last_fetch = Some((now, leader_end));
            self.last_caught_up = Some(now);
        } else {
            self.is_from_earlier_epoch = self.log_end.is_some();
        }
    }

    /// Records a fetch at `offset` when the leader's log end offset was `leader_end` (REP-5, REP-6).
    pub fn record_fetch(
        &mut self,
        offset: Offset,
        leader_end: Offset,
        broker_epoch: BrokerEpoch,
        now: Instant,
    ) {
        let caught_up = if offset >= leader_end {
            Some(now)
        } else {
            match self.last_fetch {
                Some((at, end_then)) if offset >= end_then => Some(at),
                _ => None,
            }
        };
        self.last_caught_up = self.last_caught_up.max(caught_up);
        self.log_end = Some(offset);
        self.last_fetch = Some((now, leader_end));
        self.broker_epoch = Some(broker_epoch);
        self.is_from_earlier_epoch = false;
    }

    /// Returns whether the follower is at the leader's log end offset, or was caught up within
    /// `replica.lag.time.max.ms` (REP-6).
    pub fn is_caught_up(&self, leader_end: Offset, now: Instant, lag_time_max: Duration) -> bool {
        self.log_end == Some(leader_end)
            || self.last_caught_up.is_some_and(|at| now.saturating_since(at) <= lag_time_max)
    }

    /// Returns whether the metadata allows the follower in the ISR: its broker is unfenced, is not in
    /// controlled shutdown, and has the broker epoch that it fetched with (REP-8, KIP-841, KIP-903). In
    /// ZooKeeper mode the metadata has no broker epochs.
    pub fn is_eligible(&self, image: &MetadataImage) -> bool {
        image.broker(self.id).is_some_and(|broker| {
            broker.is_active() && (broker.broker_epoch < 0 || self.broker_epoch == Some(broker.broker_epoch))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAG: Duration = Duration::from_micros(100);

    #[test]
    fn reaching_the_previous_log_end_counts_as_caught_up_at_the_previous_fetch() {
        let mut remote = FollowerState::unknown(NodeId(2));
        remote.record_fetch(5, 10, 1, Instant(1_000));
        assert!(!remote.is_caught_up(10, Instant(1_000), LAG), "it never had everything");
        remote.record_fetch(10, 20, 1, Instant(1_050));
        assert!(remote.is_caught_up(20, Instant(1_100), LAG), "at 1000 the end was 10, and it has 10");
        assert!(!remote.is_caught_up(20, Instant(1_101), LAG));
        remote.record_fetch(20, 20, 1, Instant(1_200));
        assert!(
            remote.is_caught_up(20, Instant(9_999), LAG),
            "it has everything, however long ago it fetched"
        );
    }

    #[test]
    fn follower_that_never_fetched_is_not_caught_up_at_time_zero() {
        assert!(!FollowerState::unknown(NodeId(2)).is_caught_up(0, Instant::ZERO, LAG));
    }

    #[test]
    fn a_new_epoch_forgets_positions_and_gives_only_the_isr_credit() {
        let mut remote = FollowerState::unknown(NodeId(2));
        remote.record_fetch(10, 10, 1, Instant(1_000));
        let mut outside = remote.clone();
        remote.begin_epoch(true, Instant(2_000));
        outside.begin_epoch(false, Instant(2_000));
        assert_eq!((remote.log_end, outside.log_end), (None, None));
        assert!(remote.is_caught_up(12, Instant(2_100), LAG));
        assert!(!outside.is_caught_up(12, Instant(2_000), LAG));
    }

    #[test]
    fn position_kept_across_epochs_counts_until_the_next_fetch() {
        let mut remote = FollowerState::unknown(NodeId(2));
        remote.record_fetch(10, 10, 1, Instant(1_000));
        remote.keep_across_epochs(false, 12, Instant(2_000));
        assert_eq!((remote.log_end, remote.is_from_earlier_epoch), (Some(10), true));
        remote.record_fetch(3, 12, 1, Instant(2_050));
        assert_eq!((remote.log_end, remote.is_from_earlier_epoch), (Some(3), false));
    }
}

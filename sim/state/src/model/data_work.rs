//! The followers that a replication throttle delays, and the partitions that coordinators are loading.

use broker::config::ThrottleSide;
use broker::ids::{LogId, NodeId, Offset};
use broker::time::{Duration, Instant};
use broker::trace::Load;
use plan::HostId;

use super::Model;

/// A follower that was not throttled for this long is no longer throttled. It exceeds the default quota window.
const THROTTLE_GAP: Duration = Duration::from_secs(15);
/// How long a follower must have been throttled before its lag shows a trend. It fetches in bursts.
const TREND_TIME: Duration = Duration::from_secs(30);

/// A follower of a log that one broker throttles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ThrottledFollower {
    /// The index of the log.
    pub log: usize,
    /// The follower's host.
    pub follower: HostId,
    /// The broker that enforces the throttle.
    pub by: HostId,
    /// Whether the broker enforces the throttle as the leader or as the follower.
    pub side: ThrottleSide,
    /// The throttle rate that the broker reports, in bytes per second.
    pub rate: i64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Period {
    first: Instant,
    last: Instant,
    first_lag: Offset,
}

impl Model {
    /// Returns the committed offsets that a follower lacks.
    pub fn missing_offsets(&self, throttled: &ThrottledFollower) -> std::ops::Range<Offset> {
        let log = self.log(throttled.log);
        log.replica(throttled.follower).map_or(0, |replica| replica.chain.end())..log.committed.end()
    }

    fn lag(&self, throttled: &ThrottledFollower) -> Offset {
        let missing = self.missing_offsets(throttled);
        missing.end - missing.start
    }

    pub(super) fn on_throttled(
        &mut self,
        by: HostId,
        log: &LogId,
        follower: NodeId,
        side: ThrottleSide,
        rate: i64,
    ) {
        let Some(follower) = self.host_of(follower) else { return };
        let throttled = ThrottledFollower { log: self.index(log), follower, by, side, rate };
        let now = self.now;
        let current =
            self.throttled.get(&throttled).copied().filter(|period| now - period.last <= THROTTLE_GAP);
        let period = current.unwrap_or(Period { first: now, last: now, first_lag: self.lag(&throttled) });
        self.throttled.insert(throttled, Period { last: now, ..period });
    }

    /// Returns the running followers outside the ISR whose lag has not shrunk since they were first throttled.
    pub fn followers_not_catching_up(&self) -> Vec<ThrottledFollower> {
        let is_outside_isr = |throttled: &ThrottledFollower| {
            let state = self.log(throttled.log).partition.as_ref().zip(self.node_of(throttled.follower));
            state.is_some_and(|(state, node)| state.replicas.contains(&node) && !state.isr.contains(&node))
        };
        let behind = self.throttled.iter().filter(|(throttled, period)| {
            let is_still_throttled = self.now - period.last <= THROTTLE_GAP;
            let is_long_enough = self.now - period.first >= TREND_TIME;
            let has_kept_its_lag = || self.lag(throttled) >= period.first_lag.max(1);
            is_still_throttled
                && is_long_enough
                && has_kept_its_lag()
                && self.is_running(throttled.follower)
                && is_outside_isr(throttled)
        });
        let mut followers: Vec<_> = behind.map(|(throttled, _)| *throttled).collect();
        followers.dedup_by_key(|throttled| (throttled.log, throttled.follower));
        followers
    }

    /// Returns whether a coordinator is loading this log.
    pub fn is_loading(&self, log: usize) -> bool {
        let wanted = Load::Coordinator(self.log(log).id.partition.clone());
        self.cluster.loads().any(|load| *load == wanted)
    }
}

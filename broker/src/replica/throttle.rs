//! Replication throttles (KIP-73, `ReplicationQuotaManager`).
//!
//! All traffic of a throttled replica counts towards the rate, but only followers that are out of sync are
//! delayed. In-sync followers can therefore use up the whole rate.

use crate::collections::{VecMap, VecSet};
use crate::config::{BrokerConfig, ThrottleSide, TopicConfig};
use crate::defects::{Defect, DefectSet};
use crate::ids::NodeId;
use crate::quota::{Rate, Window};
use crate::replica::PartitionKey;
use crate::replica::partitions::Partitions;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::trace::Observation;

/// The minimum time between two `ReplicaThrottled` trace events for one replica.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A broker's throttled replicas and their recent traffic.
#[derive(Debug)]
pub(super) struct Throttles {
    replicas: VecSet<(ThrottleSide, PartitionKey)>,
    /// The rates of this broker's throttled replication traffic as a leader and as a follower.
    rates: [Rate; 2],
    window: Window,
    /// What one byte counts towards a rate: 1, unless a bug is planted.
    charge_per_byte: i64,
    /// By partition and follower, the earliest time of the next `ReplicaThrottled` trace event.
    report_at: VecMap<(PartitionKey, NodeId), Instant>,
}

impl Throttles {
    pub fn new(config: &BrokerConfig, defects: &DefectSet) -> Throttles {
        let window = Window {
            samples: config.replication_quota_window_num.unsigned_abs(),
            sample_ms: u64::from(config.replication_quota_window_size_seconds.unsigned_abs()) * 1_000,
        };
        let charge_per_byte = if defects.has(Defect::ReplicationThrottleInBits) { 8 } else { 1 };
        Throttles {
            charge_per_byte,
            replicas: VecSet::new(),
            rates: Default::default(),
            window,
            report_at: VecMap::new(),
        }
    }

    /// Applies a topic's config to the replica of one of its partitions on this broker, `me`.
    pub fn configure(&mut self, key: PartitionKey, config: &TopicConfig, me: NodeId) {
        for side in ThrottleSide::ALL {
            if side.applies_to(config, key.1, me) {
                self.replicas.insert((side, key));
            } else {
                self.replicas.remove(&(side, key));
            }
        }
    }

    /// Returns whether the topic's config lists this broker's replica for this side.
    pub fn applies(&self, side: ThrottleSide, key: PartitionKey) -> bool {
        self.replicas.contains(&(side, key))
    }

    /// Counts the records of one partition of a Fetch response, if its replica is throttled.
    pub fn record(&mut self, side: ThrottleSide, key: PartitionKey, records: Option<&[u8]>, now: Instant) {
        if self.applies(side, key) {
            let bytes = records.map_or(0, <[u8]>::len) as i64;
            self.rates[side as usize].record(bytes * self.charge_per_byte, self.window, now);
        }
    }
}

impl Partitions {
    /// Returns whether the leader must send no records to this follower now
    /// (`ReplicaManager.shouldLeaderThrottle`).
    pub fn should_leader_throttle(
        &mut self,
        key: PartitionKey,
        follower: NodeId,
        now: Instant,
        out: &mut Outbox,
    ) -> bool {
        let leadership = || self.get(&key)?.leadership();
        self.throttles.applies(ThrottleSide::Leader, key)
            && leadership().is_some_and(|state| !state.isr.committed().contains(&follower))
            && self.check_throttle(ThrottleSide::Leader, key, follower, now, out)
    }

    /// Returns whether the rate of this side is exceeded, and if so reports that `follower` is delayed.
    pub fn check_throttle(
        &mut self,
        side: ThrottleSide,
        key: PartitionKey,
        follower: NodeId,
        now: Instant,
        out: &mut Outbox,
    ) -> bool {
        if self.rules().defects.has(Defect::ReplicationThrottleIgnored) {
            return false;
        }
        let Some(rate) = side.rate(self.config()) else { return false };
        let Throttles { rates, window, report_at, .. } = &mut self.throttles;
        let is_exceeded = !rates[side as usize].throttle_time(rate.max(1), *window, now).is_zero();
        if is_exceeded && report_at.get(&(key, follower)).is_none_or(|at| *at <= now) {
            report_at.insert((key, follower), now + REPORT_INTERVAL);
            out.emit(Observation::ReplicaThrottled {
                log: self[&key].log.id().clone(),
                follower,
                side,
                rate,
            });
        }
        is_exceeded
    }
}

//! The size of a fault: how long it can delay one message, and whether that can make anything time out.

use broker::time::Duration;
use scenarios::model::{DiskMode, FaultAction, Micros};

use crate::{Plan, PlannedFault, usual_range};

/// The most delayed messages that one timeout has to cover: a connection, a request and its replication. Source: ours.
const MESSAGES_PER_TIMEOUT: u32 = 8;

/// The most syncs, and the most appends, for which one request waits. Source: ours.
const DISK_OPERATIONS: (u64, u64) = (4, 50);

impl Plan {
    /// Returns the most that a minor fault delays one message. A fault is minor if it only delays, by too little for
    /// any timeout of the plan to expire. Returns `None` for any other fault.
    pub fn max_delay_of(&self, fault: &PlannedFault) -> Option<Duration> {
        let us = match &fault.action {
            FaultAction::Link { delay: Some(delay), loss, bandwidth: None, .. } if loss.0 == 0 => {
                usual_range(delay).1
            }
            FaultAction::Hold { .. } | FaultAction::MetadataLag { .. } => fault.hold_us?,
            FaultAction::Disk(disk) => match (disk.mode, disk.delay) {
                (DiskMode::SlowSync, Some(Micros(us))) => us.saturating_mul(DISK_OPERATIONS.0),
                (DiskMode::Slow, Some(Micros(us))) => us.saturating_mul(DISK_OPERATIONS.1),
                _ => return None,
            },
            _ => return None,
        };
        Some(Duration::from_micros(us)).filter(|delay| *delay <= self.harmless_delay())
    }

    /// Returns the delay that can be added to every message before the tightest timeout of the plan may expire.
    pub fn harmless_delay(&self) -> Duration {
        let (broker, controller) = (self.first_broker_config(), self.first_controller_config());
        let session = self.broker_session_timeout();
        let mut margins = vec![
            controller.quorum_request_timeout,
            controller.quorum_election_timeout,
            controller.quorum_fetch_timeout / 2,
            broker.replica_lag_time_max.saturating_sub(broker.replica_fetch_wait_max * 2),
            if self.is_zookeeper_mode() {
                session / 3
            } else {
                session.saturating_sub(broker.heartbeat_interval)
            },
            broker.group_consumer_session_timeout.saturating_sub(broker.group_consumer_heartbeat_interval),
        ];
        let of_members = self.members.iter().map(|member| &member.config.typed().producer);
        for producer in self.producers.iter().map(|producer| producer.config.typed()).chain(of_members) {
            margins.extend([
                producer.response_timeout(),
                producer.delivery_timeout.saturating_sub(producer.linger),
            ]);
        }
        for (_, consumer) in self.consumer_configs() {
            margins.push(consumer.response_timeout().saturating_sub(consumer.fetch_max_wait));
            margins.push(consumer.session_timeout.saturating_sub(consumer.heartbeat_interval));
        }
        (margins.into_iter().min().unwrap_or_default() / MESSAGES_PER_TIMEOUT)
            .saturating_sub(self.max_latency())
    }

    /// Returns the highest usual latency of any link, without faults.
    pub fn max_latency(&self) -> Duration {
        let own = self.network.links.iter().filter_map(|link| link.latency.as_ref());
        let slowest = own.chain([&self.network.latency]).map(|latency| usual_range(latency).1).max();
        Duration::from_micros(slowest.unwrap_or(0))
    }
}

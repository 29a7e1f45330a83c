//! The size of a fault: how long it can delay one message, and whether that can make anything time out.

use broker::time::Duration;
use scenarios::model::{DiskMode, FaultAction, Micros};

use crate::{Plan, PlannedFault, usual_range};

/// The most delayed messages that one timeout has to cover: a connection, a request and its replication. Source: ours.
const MESSAGES_PER_TIMEOUT: u32 = 8;

/// The same for the timeouts of the KRaft quorum, whose responses wait for no other host. Source: ours.
const MESSAGES_PER_QUORUM_TIMEOUT: u32 = 4;

/// The most syncs, and the most appends, for which one request waits. Source: ours.
const DISK_OPERATIONS: (u64, u64) = (4, 50);

/// With more packet loss than this, consecutive retransmissions can outlast a session. Source: ours.
const HARMLESS_LOSS_PPM: u64 = 10_000;

/// The bytes that a link may have to carry for each record beside its value, and for all other traffic. Source: ours.
const OVERHEAD_BYTES: (u64, u64) = (200, 1 << 20);

impl Plan {
    /// Returns the most that a minor fault delays one message. A fault is minor if it only delays, by too little for
    /// any timeout of the plan to expire. Returns `None` for any other fault.
    pub fn max_delay_of(&self, fault: &PlannedFault) -> Option<Duration> {
        let us = match &fault.action {
            FaultAction::Link { delay, loss, bandwidth, .. } => {
                if loss.0 > 0 && self.max_loss_ppm() + self.added_loss_ppm() > HARMLESS_LOSS_PPM {
                    return None;
                }
                let queued = bandwidth.map_or(Some(0), |bps| self.max_queue_time_us(bps))?;
                delay.as_ref().map_or(0, |delay| usual_range(delay).1).saturating_add(queued)
            }
            FaultAction::Clock(clock) if clock.speed().is_none() => {
                clock.jump.max(clock.back).unwrap_or_default().0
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
        let quorum = controller
            .quorum_election_timeout
            .min(controller.quorum_request_timeout / 2)
            .min(controller.quorum_fetch_timeout / 2);
        let mut margins = vec![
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
            .min(quorum / MESSAGES_PER_QUORUM_TIMEOUT)
            .saturating_sub(self.max_latency())
    }

    /// Returns whether some link loses so many packets that a session can expire without a fault.
    pub fn has_lossy_network(&self) -> bool {
        self.max_loss_ppm() > HARMLESS_LOSS_PPM
    }

    fn max_loss_ppm(&self) -> u64 {
        self.infrastructure
            .network
            .links
            .iter()
            .filter_map(|link| link.loss_ppm)
            .fold(self.infrastructure.network.loss_ppm, u32::max)
            .into()
    }

    /// Returns the packet loss of all faults together.
    fn added_loss_ppm(&self) -> u64 {
        let mut sum = 0;
        for fault in &self.faults {
            if let FaultAction::Link { loss, .. } = fault.action {
                sum += u64::from(loss.0);
            }
        }
        sum
    }

    /// Returns how long a link takes for all that the producers can write in the run, if the plan has all data.
    fn max_queue_time_us(&self, bits_per_second: u64) -> Option<u64> {
        if self.producers.is_empty()
            || self.served.is_some()
            || !self.applications.is_empty()
            || !self.data.is_default()
        {
            return None;
        }
        let mut bytes = OVERHEAD_BYTES.1;
        for producer in &self.producers {
            let records = producer.records.or(self.time_limit_us.checked_div(producer.interval_us))?;
            bytes = bytes.saturating_add(
                records.saturating_mul(u64::from(producer.value_bytes.max) + OVERHEAD_BYTES.0),
            );
        }
        bytes.saturating_mul(8_000_000).checked_div(bits_per_second)
    }

    /// Returns the highest usual latency of any link, without faults.
    pub fn max_latency(&self) -> Duration {
        let own = self.infrastructure.network.links.iter().filter_map(|link| link.latency.as_ref());
        let slowest =
            own.chain([&self.infrastructure.network.latency]).map(|latency| usual_range(latency).1).max();
        Duration::from_micros(slowest.unwrap_or(0))
    }
}

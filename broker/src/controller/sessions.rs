//! Broker heartbeat sessions on the active controller.

use super::brokers::BrokerState;
use crate::collections::VecMap;
use crate::config::NodeConfig;
use crate::idle::IdleTimers;
use crate::ids::{BrokerEpoch, NodeId, Offset};
use crate::metadata::MetadataImage;
use crate::time::{Duration, Instant, TimerQueue};
use crate::timing::{Periodic, ProcessTiming};

#[derive(Debug, Clone, Copy)]
struct HeartbeatState {
    broker_epoch: BrokerEpoch,
    /// The metadata offset in the broker's last heartbeat, or -1 if there was none yet.
    metadata_offset: Offset,
    /// The metadata offset that every active broker must have applied before this broker may stop. Set only
    /// during its controlled shutdown.
    shutdown_offset: Option<Offset>,
}

/// The in-memory heartbeat state of all brokers, kept for one controller term (`BrokerHeartbeatManager`,
/// `BrokerHeartbeatTracker`). Source: CTL-3.
#[derive(Debug)]
pub(super) struct Sessions {
    timeout: Duration,
    /// The schedule of checks for expired sessions: the start time and the period in microseconds. Source:
    /// `QuorumController.maybeFenceStaleBrokerPeriodNs`.
    checks: (Instant, u64),
    timing: ProcessTiming,
    brokers: VecMap<NodeId, HeartbeatState>,
    expiry: TimerQueue<NodeId>,
}

impl Sessions {
    /// Starts a fresh session for every unfenced broker, because the previous controller's heartbeat times
    /// are unknown. A fenced broker gets none, so it can re-register immediately. Source:
    /// `ClusterControlManager.activate`.
    pub(super) fn begin(config: &NodeConfig, image: &MetadataImage, now: Instant) -> Self {
        let timeout = config.broker.session_timeout;
        let period = config.delays.session_checks.map_or(Duration::ZERO, |count| timeout / count);
        let first = config.timing.in_startup(Periodic::BrokerSessionCheck, period, now).unwrap_or(now);
        let checks = (first, (period.as_micros() as u64).max(1));
        let mut sessions = Sessions {
            timeout,
            checks,
            timing: config.timing,
            brokers: VecMap::new(),
            expiry: TimerQueue::default(),
        };
        for broker in image.brokers.values() {
            sessions.register(broker.id, broker.broker_epoch);
            if !broker.fenced {
                sessions.expiry.schedule(broker.id, now + timeout);
            }
        }
        sessions
    }

    /// Returns whether the broker has an unexpired session with this broker epoch. This includes fenced
    /// brokers that keep sending heartbeats. A session also outlasts a controlled shutdown, so the next
    /// incarnation must wait for it to expire. Source: `BrokerHeartbeatTracker.hasValidSession`.
    pub(super) fn is_valid(&self, broker: NodeId, epoch: BrokerEpoch, now: Instant) -> bool {
        self.brokers.get(&broker).is_some_and(|c| c.broker_epoch == epoch)
            && self.expiry.deadline(&broker).is_some_and(|at| at > now)
    }

    /// Returns the time until a broker's session expires; zero if it has none.
    pub(super) fn time_left(&self, broker: NodeId, now: Instant) -> Duration {
        self.expiry.deadline(&broker).map_or(Duration::ZERO, |at| at - now)
    }

    /// Records a broker registration. The session of a new broker epoch starts with its first heartbeat.
    pub(super) fn register(&mut self, broker: NodeId, epoch: BrokerEpoch) {
        let state = HeartbeatState { broker_epoch: epoch, metadata_offset: -1, shutdown_offset: None };
        let before = self.brokers.insert(broker, state);
        if before.is_some_and(|old| old.broker_epoch != epoch) {
            self.expiry.cancel(&broker);
        }
    }

    /// Renews a broker's session after a heartbeat that moved it to state `next`. `written` is the last
    /// offset in the metadata log.
    pub(super) fn touch(
        &mut self,
        broker: NodeId,
        next: BrokerState,
        metadata_offset: Offset,
        written: Offset,
        now: Instant,
    ) {
        let Some(state) = self.brokers.get_mut(&broker) else { return };
        state.metadata_offset = metadata_offset;
        match next {
            BrokerState::Fenced | BrokerState::ShutdownNow => state.shutdown_offset = None,
            BrokerState::ControlledShutdown => {
                state.shutdown_offset.get_or_insert(written);
            }
            BrokerState::Unfenced => {}
        }
        self.expiry.schedule(broker, now + self.timeout);
    }

    /// Returns the metadata offset that all active brokers must reach before this broker may shut down, or
    /// `None` if it has not requested a controlled shutdown since this controller became active.
    pub(super) fn shutdown_offset(&self, broker: NodeId) -> Option<Offset> {
        self.brokers.get(&broker)?.shutdown_offset
    }

    /// Returns the lowest metadata offset reported by an active broker, or `Offset::MAX` if there is no
    /// active broker.
    pub(super) fn lowest_active_offset(&self, image: &MetadataImage) -> Offset {
        self.brokers
            .iter()
            .filter(|(id, c)| c.shutdown_offset.is_none() && image.broker(**id).is_some_and(|b| !b.fenced))
            .map(|(_, c)| c.metadata_offset)
            .min()
            .unwrap_or(Offset::MAX)
    }

    /// Removes one expired session, if any, and returns its broker and broker epoch. Of those that one check finds, it
    /// is the first in a hash table (`BrokerHeartbeatTracker.maybeRemoveExpired`).
    pub(super) fn pop_expired(&mut self, now: Instant) -> Option<(NodeId, BrokerEpoch)> {
        if self.next_deadline()? > now {
            return None;
        }
        let rank = |broker: &&NodeId| self.timing.rank((broker, self.brokers[*broker].broker_epoch));
        let broker = *self.expiry.due(now).min_by_key(rank)?;
        self.expiry.cancel(&broker);
        let state = self.brokers.get_mut(&broker)?;
        state.shutdown_offset = None;
        Some((broker, state.broker_epoch))
    }

    /// Returns the time of the next periodic check that will find an expired session.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let (Instant(first), period) = self.checks;
        self.expiry
            .next_deadline()
            .map(|at| Instant(first + at.0.saturating_sub(first).next_multiple_of(period)))
    }

    /// Lists the expiry of each session.
    pub(super) fn idle_timers(&mut self, idle: &mut IdleTimers) {
        self.expiry.reschedule_each(|_, at| idle.checked_timeout(at));
    }
}

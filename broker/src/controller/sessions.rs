//! When each broker was heard of last.

use super::brokers::BrokerState;
use crate::collections::VecMap;
use crate::config::NodeConfig;
use crate::ids::{BrokerEpoch, NodeId, Offset};
use crate::metadata::MetadataImage;
use crate::time::{Duration, Instant, TimerQueue};

#[derive(Debug, Clone, Copy)]
struct Contact {
    broker_epoch: BrokerEpoch,
    /// What the broker last said it had applied, -1 if nothing yet.
    metadata_offset: Offset,
    /// The offset that every active broker must have applied before this broker may go; set while it is shutting down.
    shutdown_offset: Option<Offset>,
}

/// Soft state about brokers: it lives as long as one term (`BrokerHeartbeatManager`, `BrokerHeartbeatTracker`). Source: CTL-3.
#[derive(Debug)]
pub(super) struct Sessions {
    timeout: Duration,
    /// Expired sessions are looked for from then on, so many microseconds apart. Source: `QuorumController.maybeFenceStaleBrokerPeriodNs`.
    checks: (Instant, u64),
    contacts: VecMap<NodeId, Contact>,
    expiry: TimerQueue<NodeId>,
}

impl Sessions {
    /// Every broker that is not fenced gets a fresh session: the earlier controller's clock is not known here. One that is fenced
    /// may register anew at once. Source: `ClusterControlManager.activate`.
    pub(super) fn begin(config: &NodeConfig, image: &MetadataImage, now: Instant) -> Self {
        let timeout = config.broker.session_timeout;
        let period = config.delays.session_checks.map_or(0, |count| (timeout / count).as_micros() as u64);
        let checks = (now, period.max(1));
        let mut sessions =
            Sessions { timeout, checks, contacts: VecMap::new(), expiry: TimerQueue::default() };
        for broker in image.brokers.values() {
            sessions.register(broker.id, broker.broker_epoch);
            if !broker.fenced {
                sessions.expiry.schedule(broker.id, now + timeout);
            }
        }
        sessions
    }

    /// Does a session of this registration run? True for fenced brokers as well, while they keep in touch, and for a while after a
    /// controlled shutdown: the next incarnation waits for the end of it. Source: `BrokerHeartbeatTracker.hasValidSession`.
    pub(super) fn is_valid(&self, broker: NodeId, epoch: BrokerEpoch, now: Instant) -> bool {
        self.contacts.get(&broker).is_some_and(|c| c.broker_epoch == epoch)
            && self.expiry.deadline(&broker).is_some_and(|at| at > now)
    }

    /// The broker registered. The session of a new registration begins with its first heartbeat.
    pub(super) fn register(&mut self, broker: NodeId, epoch: BrokerEpoch) {
        let contact = Contact { broker_epoch: epoch, metadata_offset: -1, shutdown_offset: None };
        let before = self.contacts.insert(broker, contact);
        if before.is_some_and(|old| old.broker_epoch != epoch) {
            self.expiry.cancel(&broker);
        }
    }

    /// A heartbeat was dealt with and the broker is now in state `next`; `written` is the last offset of the log.
    pub(super) fn touch(
        &mut self,
        broker: NodeId,
        next: BrokerState,
        metadata_offset: Offset,
        written: Offset,
        now: Instant,
    ) {
        let Some(contact) = self.contacts.get_mut(&broker) else { return };
        contact.metadata_offset = metadata_offset;
        match next {
            BrokerState::Fenced | BrokerState::ShutdownNow => contact.shutdown_offset = None,
            BrokerState::ControlledShutdown => {
                contact.shutdown_offset.get_or_insert(written);
            }
            BrokerState::Unfenced => {}
        }
        self.expiry.schedule(broker, now + self.timeout);
    }

    /// The offset at which the broker's controlled shutdown is complete; `None` if it is not shutting down in this term.
    pub(super) fn shutdown_offset(&self, broker: NodeId) -> Option<Offset> {
        self.contacts.get(&broker)?.shutdown_offset
    }

    /// The lowest metadata offset that an active broker said it had applied; the highest number if there is none.
    pub(super) fn lowest_active_offset(&self, image: &MetadataImage) -> Offset {
        self.contacts
            .iter()
            .filter(|(id, c)| c.shutdown_offset.is_none() && image.broker(**id).is_some_and(|b| !b.fenced))
            .map(|(_, c)| c.metadata_offset)
            .min()
            .unwrap_or(Offset::MAX)
    }

    /// Takes one broker whose session ran out.
    pub(super) fn pop_expired(&mut self, now: Instant) -> Option<(NodeId, BrokerEpoch)> {
        while self.next_deadline().is_some_and(|at| at <= now)
            && let Some(broker) = self.expiry.pop_due(now)
        {
            if let Some(contact) = self.contacts.get_mut(&broker) {
                contact.shutdown_offset = None;
                return Some((broker, contact.broker_epoch));
            }
        }
        None
    }

    /// When it next finds a session that has run out.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let (Instant(first), period) = self.checks;
        self.expiry
            .next_deadline()
            .map(|at| Instant(first + at.0.saturating_sub(first).next_multiple_of(period)))
    }
}

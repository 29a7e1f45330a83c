//! Producers that are fenced by an InitProducerId request which reaches the coordinator after its sender has
//! closed the connection or has stopped. The request names no epoch, so the coordinator cannot tell that it
//! is old (KIP-98).
//!
//! Each such request accounts for one abort or new epoch of its `transactional.id` at the broker that
//! received it. The producer counts as fenced until the coordinator grants another epoch, or accepts a
//! transaction again.

use broker::collections::{VecMap, VecSet};
use broker::time::Instant;
use broker::trace::{Observation, TransactionState};
use plan::HostId;
use plan::trace::{EventData, WorldEvent};
use state::{ContributingEvent, Model};

use crate::causes::Observed;
use crate::causes::blocked::shared_ids::{FencedBy, Fencing};
use crate::causes::client_setting::aborts::may_be_delayed;

/// A late request that has not changed an epoch yet.
#[derive(Debug)]
struct LateRequest {
    sender: HostId,
    broker: HostId,
    arrived: Instant,
    is_of_stopped_process: bool,
}

/// The late requests, and the producers that they have fenced.
#[derive(Debug, Default)]
pub struct LateRequests {
    pending: Vec<LateRequest>,
    /// The producers whose id has received an epoch since their current process started.
    initialised: VecSet<HostId>,
    /// The fenced producers, each with whether its current process had an epoch to lose.
    fenced: VecMap<HostId, (Fencing, ContributingEvent, bool)>,
}

impl LateRequests {
    /// Processes an event.
    pub fn observe(&mut self, observed: Observed<'_>) {
        let Some(host) = observed.event.host else { return };
        match &observed.event.data {
            &EventData::World(WorldEvent::LateInitProducerId { broker, is_of_stopped_process }) => {
                let arrived = observed.event.at;
                self.pending.push(LateRequest { sender: host, broker, arrived, is_of_stopped_process });
            }
            EventData::World(WorldEvent::Started { .. }) => {
                self.initialised.remove(&host);
                self.fenced.remove(&host);
            }
            EventData::Node(Observation::TransactionChanged { transactional_id, state, .. }) => {
                self.on_transaction_changed(host, transactional_id, *state, observed)
            }
            _ => {}
        }
    }

    fn on_transaction_changed(
        &mut self,
        broker: HostId,
        id: &str,
        state: TransactionState,
        Observed { event, model, .. }: Observed<'_>,
    ) {
        // InitProducerId aborts the open transaction, or else starts an epoch without one.
        let may_be_init = matches!(state, TransactionState::Empty | TransactionState::PrepareAbort);
        let request = may_be_init.then(|| self.take_request(broker, id, model)).flatten();
        let hosts = VecSet::from_iter(model.config().producers_with_id(id).map(|one| one.host));
        for host in hosts {
            if let Some(request) = &request {
                let sender = model.name(request.sender);
                let what = format!("a late request of {sender} initialises transactional.id={id}");
                let by = match request.is_of_stopped_process {
                    _ if request.sender != host => FencedBy::Producer(sender),
                    true => FencedBy::EarlierProcess,
                    false => FencedBy::TimedOutRequest,
                };
                let fencing = Fencing { transactional_id: id.to_owned(), fenced: model.name(host), by };
                let had_epoch = self.initialised.contains(&host);
                self.fenced.insert(host, (fencing, ContributingEvent::event(event, what), had_epoch));
            } else if matches!(state, TransactionState::Empty | TransactionState::Ongoing) {
                self.fenced.remove(&host);
            }
            if state == TransactionState::Empty {
                self.initialised.insert(host);
            }
        }
    }

    /// Removes and returns the oldest request for this id that the broker can still be processing.
    fn take_request(&mut self, broker: HostId, id: &str, model: &Model) -> Option<LateRequest> {
        let index = self.pending.iter().position(|request| {
            let sender = model.config().producers_with_id(id).find(|one| one.host == request.sender);
            request.broker == broker
                && sender.is_some_and(|sender| {
                    let timeout = sender.limits.request_timeout;
                    model.now() - request.arrived <= timeout || may_be_delayed(sender, timeout, model)
                })
        })?;
        Some(self.pending.remove(index))
    }

    /// Returns the late request that has ended the newest epoch of this producer, and that event.
    pub fn fencing(&self, host: HostId) -> Option<(Fencing, ContributingEvent)> {
        self.fenced.get(&host).map(|(fencing, change, _)| (fencing.clone(), change.clone()))
    }

    /// Returns [`LateRequests::fencing`] if the current process of the producer had an epoch before it.
    pub fn fencing_of_process(&self, host: HostId) -> Option<(Fencing, ContributingEvent)> {
        self.fencing(host).filter(|_| self.fenced[&host].2)
    }
}

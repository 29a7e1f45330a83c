//! Producers that are fenced by an InitProducerId request (KIP-98): that of another producer with the same
//! `transactional.id`, or one of their own that timed out and reached the coordinator after its retry.
//!
//! A producer counts as fenced only if the coordinator has changed the epoch of its id while another producer was
//! waiting for InitProducerId, and has done so after the change that gave the producer its own epoch. A request
//! that timed out accounts for one such change, and only while a fault can have delayed it.

use broker::collections::VecMap;
use broker::ids::{ProducerEpoch, ProducerId};
use broker::trace::{Observation, TransactionState};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, WorldEvent};
use state::{ContributingEvent, Model, ProducerSpec};

use crate::causes::Observed;
use crate::causes::behaviour::{CauseDescription, plain, text};
use crate::causes::blocked::late_requests::LateRequests;
use crate::causes::client_setting::aborts::may_be_delayed;

type Identity = (ProducerId, ProducerEpoch);

/// A producer that shares its id, or whose InitProducerId request has timed out.
#[derive(Debug, Default)]
struct Sharer {
    /// Whether the coordinator may still receive an InitProducerId request of the producer.
    is_initialising: bool,
    /// Whether the process that last asked for an epoch has stopped.
    is_stopped: bool,
    /// The changes of the epoch that its InitProducerId requests can have made, oldest first.
    changes: Vec<(Identity, ContributingEvent)>,
    /// The last event at which its epoch is known to have been the newest. `None` before it has had one.
    owned_at: Option<u64>,
    /// Whether its current process has received an epoch.
    has_epoch: bool,
    /// The event at which its current process began its last transaction.
    began: Option<u64>,
    /// The number of its InitProducerId requests that timed out and may still arrive.
    timed_out: usize,
    /// The changes of the epoch that those requests can have made after a retry had succeeded, oldest first.
    late_changes: Vec<ContributingEvent>,
}

/// The producers that report their InitProducerId requests.
#[derive(Debug, Default)]
pub struct SharedIds {
    sharers: VecMap<HostId, Sharer>,
    /// The producer id and epoch that a coordinator last reported for the id of each of them.
    newest: VecMap<HostId, Identity>,
    late_requests: LateRequests,
}

impl SharedIds {
    /// Processes an event.
    pub fn observe(&mut self, observed: Observed<'_>) {
        self.late_requests.observe(observed);
        let Observed { event, model, .. } = observed;
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Client(HistoryEvent::EpochRequested) => {
                let own = self.sharers.entry(host).or_default();
                (own.is_initialising, own.is_stopped) = (true, false);
            }
            EventData::Client(HistoryEvent::EpochRequestTimedOut) => {
                let own = self.sharers.entry(host).or_default();
                (own.is_initialising, own.timed_out) = (true, own.timed_out + 1);
            }
            // The next process does not report which epoch it gets.
            EventData::World(WorldEvent::Started { .. }) if !model.config().has_shared_id(host) => {
                self.sharers.remove(&host);
            }
            EventData::Node(Observation::TransactionChanged {
                transactional_id,
                producer_id,
                producer_epoch,
                state,
                ..
            }) if !self.sharers.is_empty() => {
                let identity = (*producer_id, *producer_epoch);
                // InitProducerId aborts the open transaction, or else starts an epoch without one.
                let may_be_init = matches!(state, TransactionState::Empty | TransactionState::PrepareAbort);
                for producer in model.config().producers_with_id(transactional_id) {
                    let is_new = self.newest.insert(producer.host, identity) != Some(identity);
                    let Some(own) = self.sharers.get_mut(&producer.host) else { continue };
                    if is_new && may_be_init {
                        let name = model.name(producer.host);
                        let what = format!("{name} initialises transactional.id={transactional_id}");
                        own.on_new_epoch(identity, ContributingEvent::event(event, what), producer, model);
                    }
                }
            }
            _ => self.sharers.get_mut(&host).into_iter().for_each(|own| own.observe(observed)),
        }
    }

    /// Returns who has initialised the id of this producer since it got its epoch, and that event.
    pub fn fencing(&self, host: HostId, model: &Model) -> Option<(Fencing, ContributingEvent)> {
        self.reported_fencing(host, model).or_else(|| self.late_requests.fencing(host))
    }

    /// Returns [`SharedIds::fencing`] for the requests that the producers have reported.
    fn reported_fencing(&self, host: HostId, model: &Model) -> Option<(Fencing, ContributingEvent)> {
        let owned_at = self.sharers.get(&host)?.owned_at?;
        let id = model.config().producers.iter().find(|one| one.host == host)?.transactional_id.as_ref()?;
        let later = |other: HostId| {
            let sharer = self.sharers.get(&other)?;
            let changes = sharer.changes.iter().filter(|_| other != host).map(|(_, change)| change);
            let changes = changes.chain(&sharer.late_changes).filter(|change| change.event > owned_at);
            Some((other, changes.min_by_key(|change| change.event)?))
        };
        let others = model.config().producers_with_id(id).filter_map(|one| later(one.host));
        let (other, change) = others.min_by_key(|(other, change)| (change.event, *other == host))?;
        let by =
            if other == host { FencedBy::TimedOutRequest } else { FencedBy::Producer(model.name(other)) };
        Some((Fencing { transactional_id: id.clone(), fenced: model.name(host), by }, change.clone()))
    }

    /// Returns [`SharedIds::fencing`] if the current process of the producer has an epoch that can be rejected.
    pub fn fencing_of_process(&self, host: HostId, model: &Model) -> Option<(Fencing, ContributingEvent)> {
        let reported = self.reported_fencing(host, model).filter(|_| self.sharers[&host].has_epoch);
        reported.or_else(|| self.late_requests.fencing_of_process(host))
    }
}

impl Sharer {
    /// Records a change of the epoch, if a request of this producer can have made it.
    fn on_new_epoch(
        &mut self,
        identity: Identity,
        change: ContributingEvent,
        own: &ProducerSpec,
        model: &Model,
    ) {
        if self.is_initialising {
            self.changes.push((identity, change));
            // A process that has stopped does not repeat its request.
            self.is_initialising = !self.is_stopped;
        } else if self.timed_out > 0 && may_be_delayed(own, own.limits.request_timeout, model) {
            self.timed_out -= 1;
            self.late_changes.push(change);
        } else {
            self.timed_out = 0;
        }
    }

    fn observe(&mut self, Observed { event, .. }: Observed<'_>) {
        match event.data {
            EventData::Client(HistoryEvent::EpochReceived { producer_id, producer_epoch }) => {
                // Any later change was made by a request that timed out, or by another producer that was waiting.
                let own = self.changes.iter().rposition(|(one, _)| *one == (producer_id, producer_epoch));
                let later = self.changes.split_off(own.map_or(self.changes.len(), |index| index + 1));
                let count = later.len().min(self.timed_out);
                self.timed_out -= count;
                self.late_changes.extend(later.into_iter().take(count).map(|(_, change)| change));
                self.owned_at = Some(own.map_or(event.event, |index| self.changes[index].1.event));
                (self.is_initialising, self.has_epoch) = (false, true);
            }
            EventData::Client(HistoryEvent::TransactionBegun) if self.has_epoch => {
                self.began = Some(event.event)
            }
            EventData::Client(HistoryEvent::TransactionEnded { is_committed: Some(true) }) => {
                self.owned_at = self.owned_at.max(self.began)
            }
            EventData::World(WorldEvent::Started { .. }) => (self.has_epoch, self.began) = (false, None),
            EventData::World(WorldEvent::Stopped { .. }) => self.is_stopped = true,
            _ => {}
        }
    }
}

/// An InitProducerId request has ended the epoch of a running producer (KIP-98).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fencing {
    pub transactional_id: String,
    /// The name of the producer whose epoch has ended.
    pub fenced: String,
    pub by: FencedBy,
}

/// The sender of the InitProducerId request that has fenced a producer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FencedBy {
    /// The producer of this name, which has the same `transactional.id`.
    Producer(String),
    /// The fenced process, whose retry had overtaken the request.
    TimedOutRequest,
    /// A process of the fenced producer that had stopped.
    EarlierProcess,
}

/// Describes who has fenced a producer.
pub fn describe_fencing(Fencing { transactional_id, fenced, by }: &Fencing) -> CauseDescription {
    match by {
        FencedBy::Producer(by) => plain(format!(
            "{by} fenced {fenced} by initialising their shared transactional.id={transactional_id}"
        )),
        FencedBy::EarlierProcess => text(
            format!("{fenced} was fenced by a delayed InitProducerId request of its previous process"),
            "creating a new producer after a fencing error",
        ),
        FencedBy::TimedOutRequest => text(
            format!(
                "{fenced} fenced itself with an InitProducerId request that timed out and arrived after its retry"
            ),
            "a request.timeout.ms above the delay of that request",
        ),
    }
}

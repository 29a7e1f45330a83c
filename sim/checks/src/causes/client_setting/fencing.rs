//! Producers that are fenced by an InitProducerId request (KIP-98): that of another producer with the same
//! `transactional.id`, or one of their own that timed out and reached the coordinator after its retry.
//!
//! The network reports who sends each request, and the coordinator which request it appends an epoch for. That fences
//! every producer with the id, except the one that is waiting for the response.

use broker::collections::VecMap;
use broker::trace::Observation;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, WorldEvent};
use state::{ContributingEvent, InitRequest};

use crate::causes::Observed;

#[derive(Debug, Default)]
struct Producer {
    /// Whether a coordinator has accepted a request of its current process.
    has_epoch: bool,
    /// The event at which it began its last transaction.
    began: u64,
    /// The first request that has ended its newest epoch.
    fencing: Option<(Fencing, ContributingEvent)>,
}

/// Which transactional producers are fenced.
#[derive(Debug, Default)]
pub struct Fencings(VecMap<HostId, Producer>);

impl Fencings {
    /// Processes an event.
    pub fn observe(&mut self, observed: Observed<'_>) {
        let Observed { event, model, .. } = observed;
        let Some(host) = event.host else { return };
        match (&event.data, self.0.get_mut(&host)) {
            (EventData::Node(Observation::ProducerInitialized { connection, is_abort, .. }), _) => {
                if let Some(request) = model.init_request(host, *connection) {
                    self.on_initialized(request, *is_abort, observed);
                }
            }
            (EventData::World(WorldEvent::Started { .. }), Some(producer)) => producer.has_epoch = false,
            (EventData::Client(HistoryEvent::TransactionBegun), Some(producer)) => {
                producer.began = event.event
            }
            // The coordinator has failed to commit the other epoch.
            (
                EventData::Client(HistoryEvent::TransactionEnded { is_committed: Some(true) }),
                Some(producer),
            ) => {
                producer.fencing.take_if(|(_, change)| producer.has_epoch && change.event < producer.began);
            }
            _ => {}
        }
    }

    fn on_initialized(
        &mut self,
        request: &InitRequest,
        is_abort: bool,
        Observed { event, model, .. }: Observed<'_>,
    ) {
        let id = &request.transactional_id;
        let sender = model.name(request.sender);
        let is_awaited = model.is_awaited(request);
        for host in model.config().producers_with_id(id).map(|producer| producer.host) {
            let producer = self.0.entry(host).or_default();
            let by = if host != request.sender {
                FencedBy::Producer(sender.clone())
            } else if request.is_bump && (is_awaited || !is_abort) {
                // Every attempt of a bump gets the same epoch (KIP-360).
                continue;
            } else if is_awaited {
                producer.has_epoch = true;
                producer.fencing = None;
                continue;
            } else if request.sent_at < model.client(host).started_at {
                FencedBy::EarlierProcess
            } else {
                FencedBy::TimedOutRequest
            };
            let late = if is_awaited { "" } else { "a late request of " };
            let change =
                ContributingEvent::event(event, format!("{late}{sender} initialises transactional.id={id}"));
            let fencing = Fencing { transactional_id: id.to_string(), fenced: model.name(host), by };
            producer.fencing.get_or_insert((fencing, change));
        }
    }

    /// Returns who has initialised the id of this producer since it got its epoch, and that event.
    pub fn of(&self, host: HostId) -> Option<(Fencing, ContributingEvent)> {
        self.0.get(&host)?.fencing.clone()
    }

    /// Returns [`Fencings::of`] if the current process of the producer has an epoch that can be rejected.
    pub fn of_process(&self, host: HostId) -> Option<(Fencing, ContributingEvent)> {
        let fencing = self.of(host)?;
        if self.0[&host].has_epoch { Some(fencing) } else { None }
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
pub fn describe_fencing(Fencing { transactional_id, fenced, by }: &Fencing) -> String {
    match by {
        FencedBy::Producer(by) => {
            format!("{by} fenced {fenced} by initialising their shared transactional.id={transactional_id}")
        }
        FencedBy::EarlierProcess => {
            format!("{fenced} was fenced by a delayed InitProducerId request of its previous process")
        }
        FencedBy::TimedOutRequest => format!(
            "{fenced} fenced itself with an InitProducerId request that timed out and arrived after its retry"
        ),
    }
}

//! The faults that have fired, and when each has ended.

use std::sync::Arc;

use broker::time::Instant;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use plan::{HostId, Plan, PlannedFault};
use scenarios::model::{FaultAction, FaultType, Milli, Operation};

use crate::ContributingEvent;
use crate::Traffic;

/// One firing of a fault.
#[derive(Debug, Clone)]
pub struct Firing {
    /// The id of the fault.
    pub id: String,
    /// The number of this firing, from 1.
    pub n: u32,
    /// The type of the fault.
    pub kind: FaultType,
    /// The hosts that it has hit.
    pub targets: Vec<HostId>,
    /// The fault in the plan, unless a rerun leaves it out or the simulator adds it, as for a liveness probe.
    pub planned: Option<Arc<PlannedFault>>,
    /// The event of the firing.
    pub start: ContributingEvent,
    /// The event at which it was healed, the operator got its response, or a host that it had crashed started.
    pub end: Option<u64>,
    /// When it was healed, or has affected its only message.
    pub healed_at: Option<Instant>,
    /// Whether the operator has given up an attempt, which a broker may still execute.
    pub has_abandoned_attempt: bool,
}

impl Firing {
    /// Returns what the plan says that the fault does.
    pub fn action(&self) -> Option<&FaultAction> {
        Some(&self.planned.as_ref()?.action)
    }

    /// Returns the operator's request, if the fault is one.
    pub fn operation(&self) -> Option<&Operation> {
        self.planned.as_ref()?.operation()
    }

    /// Returns whether it is over as soon as it has fired, like a jump of a clock.
    pub fn is_instant(&self) -> bool {
        match self.action() {
            Some(FaultAction::Clock(clock)) => clock.speed().is_none_or(|speed| speed == Milli::ONE),
            _ => self.kind.is_instant(),
        }
    }

    /// Returns whether it affects only the `nth` message.
    fn affects_one_message(&self) -> bool {
        match self.action() {
            Some(FaultAction::Error(error)) => error.nth.is_some(),
            Some(FaultAction::Drop { what, .. }) => what.nth.is_some(),
            _ => false,
        }
    }

    /// Returns whether it can affect this traffic, if it is a network fault.
    pub fn may_affect(&self, traffic: Traffic) -> bool {
        self.action().and_then(Traffic::of).is_none_or(|only| only == traffic)
    }
}

/// Every firing so far, oldest first.
#[derive(Debug, Clone, Default)]
pub struct Firings(pub Vec<Firing>);

impl Firings {
    /// Processes one event. Returns the firing that it has begun or healed.
    pub fn observe(&mut self, event: &TraceEvent, plan: &Plan) -> Option<&Firing> {
        match (&event.data, event.host) {
            (EventData::World(WorldEvent::FaultFired { id, n, kind, what, targets }), _) => {
                self.0.push(Firing {
                    id: id.clone(),
                    n: *n,
                    kind: *kind,
                    targets: targets.clone(),
                    planned: plan.fault(id).cloned().map(Arc::new),
                    start: ContributingEvent::fault(event, id, *n, what),
                    end: None,
                    healed_at: None,
                    has_abandoned_attempt: false,
                });
                return self.0.last();
            }
            (EventData::World(WorldEvent::FaultHealed { id, n }), _) => {
                return self.heal(id, *n, event);
            }
            (
                EventData::World(
                    WorldEvent::ErrorInjected { fault, .. } | WorldEvent::MessageDropped { fault, .. },
                ),
                _,
            ) => {
                let firing =
                    self.0.iter().find(|firing| firing.id == *fault && firing.healed_at.is_none())?;
                if firing.affects_one_message() {
                    return self.heal(fault, firing.n, event);
                }
            }
            (EventData::Client(HistoryEvent::Operated { fault, n, .. }), _) => _ = self.end(fault, *n, event),
            (EventData::Client(HistoryEvent::AttemptAbandoned { fault, n }), _) => {
                self.0
                    .iter_mut()
                    .rfind(|firing| firing.id == *fault && firing.n == *n)?
                    .has_abandoned_attempt = true;
            }
            (EventData::World(WorldEvent::Started { .. }), Some(host)) => {
                for firing in &mut self.0 {
                    if firing.kind == FaultType::Crash && firing.targets.contains(&host) {
                        firing.end.get_or_insert(event.event);
                    }
                }
            }
            _ => {}
        }
        None
    }

    fn heal(&mut self, id: &str, n: u32, event: &TraceEvent) -> Option<&Firing> {
        let firing = self.end(id, n, event)?;
        if firing.healed_at.is_some() && firing.affects_one_message() {
            return None;
        }
        firing.healed_at = Some(event.at);
        Some(firing)
    }

    fn end(&mut self, id: &str, n: u32, event: &TraceEvent) -> Option<&mut Firing> {
        let firing = self.0.iter_mut().rfind(|firing| firing.id == id && firing.n == n)?;
        firing.end.get_or_insert(event.event);
        Some(firing)
    }

    /// Returns those that have hit a host.
    pub fn of(&self, host: HostId) -> impl DoubleEndedIterator<Item = &Firing> {
        self.0.iter().filter(move |firing| firing.targets.contains(&host))
    }

    /// Returns the operator's requests.
    pub fn requests(&self) -> impl DoubleEndedIterator<Item = (&Firing, &Operation)> {
        self.0.iter().filter_map(|firing| Some((firing, firing.operation()?)))
    }

    /// Returns when a fault of this host was last healed.
    pub fn healed_at(&self, host: HostId) -> Option<Instant> {
        self.of(host).filter_map(|firing| firing.healed_at).max()
    }
}

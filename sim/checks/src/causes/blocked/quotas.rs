//! The quotas that an operator has set (KIP-13).

use broker::collections::VecMap;
use plan::HostId;
use plan::history::THROTTLE_GRACE_PERIOD;
use plan::trace::{EventData, WorldEvent};
use scenarios::model::Operation;
use state::{ContributingEvent, Model};

use crate::causes::Observed;

pub const PRODUCER_RATE: &str = "producer_byte_rate";
pub const CONSUMER_RATE: &str = "consumer_byte_rate";

/// Describes the quota of one client, or of several with the same `client.id`.
pub fn describe_quota(name: &str, rate: u64, clients: usize) -> String {
    let shared = format!(" for {clients} clients that share a client.id");
    format!("{name}={rate}{}", if clients > 1 { &shared } else { "" })
}

/// The rate in bytes per second and the request that set it, by `client.id` (`None` for the default) and name
/// of the quota.
#[derive(Debug, Default)]
pub struct Quotas(VecMap<(Option<String>, String), (u64, ContributingEvent)>);

impl Quotas {
    pub fn observe(&mut self, Observed { event, model, .. }: Observed<'_>) {
        let EventData::World(WorldEvent::FaultFired { id, n, what: description, .. }) = &event.data else {
            return;
        };
        let Some(Operation::Quota { client, rates }) = model.config().plan.operation(id) else { return };
        for (name, rate) in rates {
            self.0.insert(
                (client.clone(), name.clone()),
                (*rate, ContributingEvent::fault(event, id, *n, description)),
            );
        }
        self.0.retain(|_, (rate, _)| *rate > 0);
    }

    /// Returns the rate of the named quota and the request that set it, if the client was throttled recently.
    pub fn throttling(&self, host: HostId, name: &str, model: &Model) -> Option<&(u64, ContributingEvent)> {
        model.client(host).throttled_until.filter(|until| *until + THROTTLE_GRACE_PERIOD >= model.now())?;
        let of = |client: Option<String>| self.0.get(&(client, name.to_owned()));
        of(Some(model.config().client_id(host).to_owned())).or_else(|| of(None))
    }
}

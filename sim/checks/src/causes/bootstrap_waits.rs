//! Clients that cannot connect, because they are limited to brokers that are unavailable: to `bootstrap.servers` at
//! their start and after a rebootstrap, or to the brokers that they know if they never rebootstrap (KIP-899).

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use plan::HostId;
use state::{BrokerList, Model};

/// A period in which a client could not connect.
#[derive(Debug)]
struct Wait {
    start: Instant,
    end: Option<Instant>,
    list: BrokerList,
}

/// The periods in which each client could not connect.
#[derive(Debug, Default)]
pub struct BootstrapWaits(VecMap<HostId, Vec<Wait>>);

impl BootstrapWaits {
    /// Starts and ends periods. `is_cut_off` selects the hosts behind a network fault.
    pub fn update(&mut self, is_cut_off: impl Fn(HostId) -> bool, model: &Model) {
        for (client, _) in model.clients() {
            let open =
                self.0.get_mut(&client).and_then(|all| all.last_mut()).filter(|wait| wait.end.is_none());
            match (model.unusable_list(client, &is_cut_off), open) {
                (None, Some(wait)) => wait.end = Some(model.now()),
                (Some(list), None) => {
                    self.0.entry(client).or_default().push(Wait { start: model.now(), end: None, list });
                }
                _ => {}
            }
        }
    }

    /// Returns the periods of a client. One that has not ended lasts until `now`.
    pub fn periods(&self, client: HostId, now: Instant) -> impl Iterator<Item = (Instant, Instant)> {
        self.0.get(&client).into_iter().flatten().map(move |wait| (wait.start, wait.end.unwrap_or(now)))
    }

    /// Returns the list that kept a client from connecting for longer than `limit` during a period.
    pub fn longer_than(
        &self,
        limit: Duration,
        client: HostId,
        period: (Instant, Instant),
    ) -> Option<BrokerList> {
        let (from, to) = period;
        let overlap = |wait: &Wait| to.min(wait.end.unwrap_or(to)).saturating_since(from.max(wait.start));
        let waits = self.0.get(&client).filter(|all| all.iter().map(overlap).sum::<Duration>() > limit)?;
        waits.iter().max_by_key(|wait| overlap(wait)).map(|wait| wait.list)
    }
}

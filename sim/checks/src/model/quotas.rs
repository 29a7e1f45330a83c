//! Clients that are as slow as their quotas want (KIP-13).

use broker::collections::VecMap;
use engine::history::SLOWED_FOR;
use engine::plan::HostId;
use engine::trace::{TraceEvent, WorldFact};

use super::Permit;
use crate::{Model, Responsible};

/// What the rate of writers is called.
pub const PRODUCER_RATE: &str = "producer_byte_rate";
/// What the rate of readers is called.
pub const CONSUMER_RATE: &str = "consumer_byte_rate";

/// Whose quota it is (`None`: of everybody who has no own), and its name.
type Quota = (Option<String>, String);

/// The quotas in force, and who set them.
#[derive(Debug, Clone, Default)]
pub(super) struct Quotas(VecMap<Quota, (u64, Responsible)>);

impl Model {
    pub(super) fn quota_asked(&mut self, event: &TraceEvent, fact: &WorldFact) {
        let WorldFact::FaultFired { id, n, what, .. } = fact else { return };
        let Some((client, rates)) = self.config.quotas.get(id) else { return };
        for (name, rate) in rates {
            let (fault, what) = (Some(format!("{id}#{n}")), what.clone());
            let cause = Responsible { fault, event: event.event, at: event.at, what };
            self.quotas.0.insert((client.clone(), name.clone()), (*rate, cause));
        }
        self.quotas.0.retain(|_, (rate, _)| *rate > 0);
    }

    /// The quota of this name that has held a client back until just now.
    pub fn slowed(&self, host: HostId, name: &str) -> Option<Permit> {
        self.host(host)?.throttled.filter(|until| *until + SLOWED_FOR >= self.now)?;
        let of = |client: Option<String>| self.quotas.0.get(&(client, name.to_owned()));
        let (rate, cause) = of(Some(self.name(host))).or_else(|| of(None))?;
        Some(Permit {
            reason: format!("{name}={rate}"),
            prevented_by: Some(format!("a larger {name}")),
            responsible: vec![cause.clone()],
        })
    }

    /// The quota that holds some member of a group back.
    pub(super) fn slowed_group(&self, group: &str) -> Option<Permit> {
        let members = self.config.groups.get(group)?.members.iter();
        let slowed =
            members.flat_map(|member| [CONSUMER_RATE, PRODUCER_RATE].map(|name| self.slowed(*member, name)));
        slowed.flatten().next()
    }
}

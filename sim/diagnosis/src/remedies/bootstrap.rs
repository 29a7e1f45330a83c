//! Explains groups whose members could not connect.

use broker::time::{Duration, Instant};
use checks::Measurements;

use super::Remedies;

impl Remedies<'_> {
    /// Adds the reason why a group had no consumer, if its members could not connect.
    pub fn add_bootstrap_waits(&self, measurements: &mut Measurements) {
        for (name, group) in &mut measurements.groups {
            let Some(spec) = self.model.config().groups.get(name) else { continue };
            let from = Instant(group.unconsumed_from_us);
            let length = Duration::from_micros(group.unconsumed_us.values().copied().max().unwrap_or(0));
            let waits = &self.causes.context.outages.bootstrap_waits;
            let list_of = |host| waits.longer_than(length / 2, host, (from, from + length));
            if spec
                .members
                .iter()
                .all(|host| list_of(*host).is_some() || self.model.client(*host).polled_at <= from)
                && let Some((member, list)) =
                    spec.members.iter().find_map(|host| Some((*host, list_of(*host)?)))
            {
                let reason = list.describe(member, self.model);
                group.unconsumed_reason = Some(format!("{reason}; try {}", crate::Change::to_connect(list)));
            }
        }
    }
}

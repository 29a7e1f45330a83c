//! Reports clients that could not connect, and so never sent or received the records by which outages are measured.

use broker::time::{Duration, Instant};
use reports::model::Window;

use super::Remedies;
use crate::Measurements;

/// The shortest wait for a broker that is reported as an outage. Source: ours.
const MIN_WAIT: Duration = Duration::from_secs(2);

impl Remedies<'_> {
    /// Adds the outages of producers that could not connect, and the reason why such a group had no consumer.
    pub fn add_bootstrap_waits(&self, measurements: &mut Measurements) {
        self.add_producer_waits(measurements);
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

    fn add_producer_waits(&self, measurements: &mut Measurements) {
        let model = self.model;
        for producer in &model.config().producers {
            let name = model.name(producer.host);
            let partitions = || model.logs_of(&producer.topic).map(|log| log.id.partition.to_string());
            for (from, to) in self.causes.context.outages.bootstrap_waits.periods(producer.host, model.now())
            {
                let covers = |one: &Window| {
                    let overlap = one.to_us.min(to.0).saturating_sub(one.from_us.max(from.0));
                    one.producer.as_ref().is_none_or(|own| *own == name) && overlap * 2 >= to.0 - from.0
                };
                let mut known = partitions().filter_map(|one| measurements.availability.get(&one));
                if to - from < MIN_WAIT || known.any(|one| one.windows.iter().any(covers)) {
                    continue;
                }
                let window = Window {
                    from_us: from.0,
                    to_us: to.0,
                    producer: Some(name.clone()),
                    ..Window::default()
                };
                for partition in partitions() {
                    measurements.availability.entry(partition).or_default().windows.push(window.clone());
                }
            }
        }
    }
}

//! The members that are evicted from their group again and again, without a fault in between.

use std::sync::Arc;

use broker::collections::VecMap;
use plan::history::ExternalEvent;
use reports::model::RepeatedEviction;

use crate::model::Model;

/// The fewest such evictions that are reported. One fault can cause two. Source: ours.
const MIN_REPORTED: u64 = 3;

#[derive(Debug, Clone, Default)]
struct Series {
    /// The number of faults that had fired at the last eviction.
    faults: usize,
    /// The number of evictions since the last of them.
    count: u64,
    longest: u64,
}

/// The evictions by group and `client.id`.
#[derive(Debug, Clone, Default)]
pub(super) struct Evictions(VecMap<(Arc<str>, Arc<str>), Series>);

impl Evictions {
    pub(super) fn observe(&mut self, event: &ExternalEvent, model: &Model) {
        let ExternalEvent::Evicted { client, group } = event else { return };
        let series = self.0.entry((group.clone(), client.clone())).or_default();
        if series.faults != model.firings.0.len() {
            series.faults = model.firings.0.len();
            series.count = 0;
        }
        series.count += 1;
        series.longest = series.longest.max(series.count);
    }

    pub(super) fn repeated(&self) -> Vec<RepeatedEviction> {
        let repeated = self.0.iter().filter(|(_, series)| series.longest >= MIN_REPORTED);
        repeated
            .map(|((group, client), series)| RepeatedEviction {
                group: group.to_string(),
                client: client.to_string(),
                count: series.longest,
            })
            .collect()
    }
}

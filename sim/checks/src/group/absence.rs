//! When a coordinator may forget a group: nobody of it was there for as long as offsets are kept (OFF-4).

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::time::Instant;
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent, WorldFact};

use crate::{Interest, Model};

/// Which members of each group run.
#[derive(Debug, Default)]
pub struct Absence {
    running: VecMap<Arc<str>, VecSet<HostId>>,
    /// Since when none of a group runs.
    alone_since: VecMap<Arc<str>, Instant>,
}

impl Absence {
    /// What [`Absence::observe`] must see.
    pub const INTEREST: Interest = Interest::STARTED.and(Interest::STOPPED).and(Interest::PAUSED);

    /// Takes one event in. Returns a group whose first member is back after `offsets.retention.minutes` or more.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) -> Option<Arc<str>> {
        let (Fact::World(fact), Some(host)) = (&event.fact, event.host) else { return None };
        let group: Arc<str> = model.config().group_of(host)?.into();
        let running = self.running.entry(group.clone()).or_default();
        match fact {
            WorldFact::Started { .. } | WorldFact::Resumed => {
                running.insert(host);
                let since = self.alone_since.remove(&group)?;
                (event.at - since + model.config().clocks_gain >= model.config().offsets_retention)
                    .then_some(group)
            }
            WorldFact::Stopped { .. } | WorldFact::Paused => {
                running.remove(&host);
                if running.is_empty() {
                    self.alone_since.insert(group, event.at);
                }
                None
            }
            _ => None,
        }
    }
}

//! What follows when a leader loads a share-partition without a start offset, or with stale state.

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::share::ShareChange;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, describe_share};
use state::{ContributingEvent, ShareKey, SharePartition};

use super::reads;
use crate::anomaly::Subject;
use crate::causes::shares::ShareCause;
use crate::causes::{Label, Labels, Observed};

/// What is known to be stored of one share-partition.
#[derive(Debug, Default)]
struct Stored {
    /// The state epoch of the last initialization.
    state_epoch: Option<i32>,
    /// Whether a write of a start offset has succeeded since.
    has_start: bool,
    /// The highest offset that `share.auto.offset.reset` has chosen.
    reset_to: Option<Offset>,
}

#[derive(Debug, Default)]
pub(super) struct Loads(VecMap<ShareKey, Stored>);

fn subject((group, log): &ShareKey) -> Subject {
    Subject::ShareState(*log, group.clone())
}

fn step(observed: Observed<'_>) -> ContributingEvent {
    let description = match &observed.event.data {
        EventData::Node(Observation::Share(event)) => describe_share(event),
        _ => String::new(),
    };
    ContributingEvent::event(observed.event, description)
}

impl Loads {
    /// Processes an event of a share-partition.
    pub fn observe(
        &mut self,
        key: &ShareKey,
        partition: &SharePartition,
        broker: HostId,
        change: &ShareChange,
        observed: Observed<'_>,
        labels: &mut Labels,
    ) {
        let stored = self.0.get_or_insert_with(key, Stored::default);
        match change {
            ShareChange::Initialized { state_epoch, .. } => {
                stored.has_start = false;
                if stored.state_epoch.replace(*state_epoch) == Some(*state_epoch) {
                    let earlier = subject(key).over(0..observed.event.event as i64);
                    labels.add(Label::caused_by(ShareCause::Reinitialized, earlier, step(observed)));
                }
            }
            ShareChange::Loaded { start_offset: start, is_reset: true, .. }
            | ShareChange::NoStartOffset { end: start } => stored.on_reset(key, *start, observed, labels),
            ShareChange::Written { .. } => stored.has_start |= observed.model.shares().step.stored.is_some(),
            ShareChange::Acquired { records, .. } => {
                let epoch = partition.loads.get(&broker).map(|load| load.leader_epoch);
                let acknowledgements = records.iter().flat_map(|batch| {
                    partition.acknowledgements_of(batch.first_offset..batch.last_offset + 1)
                });
                for (later, _) in acknowledgements.filter(|(other, _)| Some(other.leader_epoch) > epoch) {
                    let scope = subject(key).at(later.event as i64);
                    labels.add_for_current_event(Label::caused_by(
                        ShareCause::StaleLeader,
                        scope,
                        step(observed),
                    ));
                }
            }
            _ => {}
        }
    }
}

impl Stored {
    /// Records what `share.auto.offset.reset` skips, if no start offset was stored.
    fn on_reset(&mut self, key: &ShareKey, start: Offset, observed: Observed<'_>, labels: &mut Labels) {
        let model = observed.model;
        let Some(policy) = model.config().share_groups.get(&key.0).map(|group| group.reset_policy()) else {
            return;
        };
        // An added partition has the start offset 0 from its initialization on (KAFKA-20742).
        if policy == "earliest" || model.is_added_share_partition(key) || self.has_start {
            return;
        }
        let cause = ShareCause::StartReset { policy: policy.to_owned(), is_first: self.reset_to.is_none() };
        let from = self.reset_to.unwrap_or(0);
        let start = start.min(model.log(key.1).max_high_watermark);
        self.reset_to = Some(from.max(start));
        labels.add(Label::caused_by(cause, reads(key).over(from..start), step(observed)));
    }
}

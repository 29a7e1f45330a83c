//! Partitions that a group does not read: librdkafka has left them paused, or a static leader has not assigned them.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::trace::Observation;
use plan::history::HistoryEvent;
use plan::trace::EventData;
use state::Model;

use crate::causes::blocked::BlockReason;
use crate::causes::blocked::stale_assignments::StaleAssignments;
use crate::causes::scopes::group_reads;
use crate::causes::{Blocking, Context, Detector, Observed, Taint, Taints};

/// Follows the assignments of all groups.
#[derive(Debug, Default)]
pub struct Assignments {
    /// The logs that each group has left paused, until a poll returns records of them.
    stuck: VecMap<(Arc<str>, usize), Taint>,
    pub static_assignments: StaleAssignments,
}

impl Detector for Assignments {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, _: &mut Taints) {
        let Observed { event, model, .. } = observed;
        let Some(host) = event.host else { return };
        let group = || model.config().group_of(host).map(Arc::<str>::from);
        match &event.data {
            EventData::Node(
                data @ (Observation::GroupAssigned { group, .. }
                | Observation::AssignmentStands { group, .. }),
            ) if model.config().groups.get(&**group).is_some_and(|group| group.is_static) => {
                self.static_assignments.observe(data, model);
            }
            EventData::Client(HistoryEvent::LeftPaused { partition }) => {
                let Some((group, log)) = group().zip(model.log_of(partition)) else { return };
                let what = format!(
                    "{} is assigned {partition} again, but the partition is still paused",
                    model.name(host)
                );
                let scope = group_reads(&group, log)
                    .over(context.committed(&(group.clone(), partition.clone()), model)..Offset::MAX);
                let taint = Taint::at_event(BlockReason::LeftPaused, scope, event, what);
                self.stuck.insert((group, log), taint);
            }
            EventData::Client(HistoryEvent::Polled { partition, .. }) if !self.stuck.is_empty() => {
                if let Some(key) = group().zip(model.log_of(partition)) {
                    self.stuck.remove(&key);
                }
            }
            _ => {}
        }
    }

    fn blocks(&self, _: &Taints, model: &Model) -> Vec<Blocking> {
        let existing = self.stuck.iter().filter(|((_, log), _)| !model.log(*log).is_deleted);
        existing.map(|(_, taint)| Blocking::permanent(taint.clone())).collect()
    }
}

//! Checks of share groups (KIP-932). What needs neither the plan nor the events of members also applies to
//! external clients. Order is not checked: redelivered records come after later ones.
//!
//! | file | checks |
//! |---|---|
//! | `locks.rs` | `share-one-holder`, `share-delivery-counts` |
//! | `progress.rs` | `share-acknowledged-once`, `share-start-offset` |
//! | `settings.rs` | `share-settings-applied` |
//! | `members.rs` | `share-members-agree` |
//! | `dead_letters.rs` | `share-dead-letters` |
//! | `committed.rs` | `share-reads-committed` |

mod committed;
mod dead_letters;
#[cfg(test)]
pub(crate) mod fixture;
mod locks;
mod members;
mod progress;
mod settings;
#[cfg(test)]
mod tests;

use std::ops::Range;

use broker::ids::Offset;
use broker::share::ShareChange;
use broker::trace::Observation;
use plan::trace::{EventData, TraceEvent};
use plan::{HostId, PlannedShareGroup};

pub use committed::ReadsCommitted;
pub use dead_letters::DeadLetters;
pub use locks::{DeliveryCounts, OneHolder};
pub use members::MembersAgree;
pub use progress::{AcknowledgedOnce, StartOffset};
pub use settings::SettingsApplied;

use state::{InFlight, LogModel, Model, ShareKey, SharePartition};

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Scope};
use crate::{Problem, Violation};

/// An event of a share-partition, with the model after it.
pub(crate) struct Changed<'a> {
    event: &'a TraceEvent,
    broker: HostId,
    change: &'a ShareChange,
    pub key: ShareKey,
    pub partition: &'a SharePartition,
    model: &'a Model,
}

impl<'a> Changed<'a> {
    /// Returns `None` for any other event, and for the events of a deleted topic.
    pub fn of(event: &'a TraceEvent, model: &'a Model) -> Option<Changed<'a>> {
        let EventData::Node(Observation::Share(share)) = &event.data else { return None };
        let (key, partition) =
            model.share_partition(share).filter(|((_, log), _)| !model.log(*log).is_deleted)?;
        Some(Changed { event, broker: event.host?, change: &share.change, key, partition, model })
    }

    /// Returns the earlier states of those of the event's records that lie within a range.
    fn before(
        &self,
        within: Range<Offset>,
    ) -> impl Iterator<Item = (Range<Offset>, Option<&'a InFlight>)> + use<'a> {
        let all = &self.model.shares().step.before;
        let first = all.partition_point(|(offsets, _)| offsets.end <= within.start);
        let overlapping = all[first..].iter().take_while(move |(offsets, _)| offsets.start < within.end);
        overlapping.map(|(offsets, record)| (offsets.clone(), record.as_ref()))
    }

    /// Returns the group in the plan, unless external clients may change its settings or join it.
    fn planned(&self) -> Option<&'a PlannedShareGroup> {
        let config = self.model.config();
        if config.has_external_clients { None } else { config.share_groups.get(&self.key.0) }
    }

    pub fn log(&self) -> &'a LogModel {
        self.model.log(self.key.1)
    }

    /// Returns a problem whose message begins with this share-partition.
    fn locate(&self, problem: impl Into<Problem>) -> Problem {
        Problem::about(format!("share group {}, {}", self.key.0, self.log().id.partition), problem)
    }

    fn violation(&self, offsets: Range<Offset>, problem: impl Into<Problem>) -> Violation {
        let violation =
            Violation::detected_at(self.event, self.model, Some(self.key.1), self.locate(problem));
        violation.with_offsets(offsets.start, offsets.end).in_group(&self.key.0)
    }

    fn anomaly(
        &self,
        kind: AnomalyKind,
        scopes: Vec<Scope>,
        offsets: Range<Offset>,
        problem: impl Into<Problem>,
    ) -> ObservedAnomaly {
        ObservedAnomaly::new(kind, scopes, self.locate(problem)).at(self.key.1, offsets).in_group(&self.key.0)
    }
}

/// Any offset.
const ALL: Range<Offset> = Offset::MIN..Offset::MAX;

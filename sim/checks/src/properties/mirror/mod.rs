//! The checks across clusters. They run at the end, on the [`SiteModel`] in [`EndOfRun::sites`]. Source: KIP-382, KIP-545.
//!
//! | file | checks |
//! |---|---|
//! | `records.rs` | `mirror-copies-all`, `mirror-copies-once`, `failover-reads-all` |
//! | `offsets.rs` | `mirror-offset-syncs`, `mirror-translation` |
//! | `configs.rs` | `mirror-topic-configs` |

mod configs;
#[cfg(test)]
pub(crate) mod fixture;
mod offsets;
mod records;
#[cfg(test)]
mod tests;

use std::ops::Range;

pub use configs::TopicConfigs;
pub use offsets::{OffsetSyncs, Translation};
pub use records::{CopiesAll, CopiesOnce, FailoverReadsAll};

use state::sites::{CopiedPartition, SiteModel};
use state::{ContributingEvent, EndOfRun, Model};

use crate::anomaly::{Anomaly, AnomalyKind, RecordCount, Subject};
use crate::{Check, Findings, Interest};

/// A property of several clusters.
pub trait SiteCheck: Send {
    /// Evaluates the property for the whole run.
    fn check(sites: &SiteModel, findings: &mut Findings);
}

impl<C: SiteCheck> Check for C {
    fn interest(&self) -> Interest {
        Interest::NONE
    }

    fn finish(&mut self, end: &EndOfRun, _: &Model, findings: &mut Findings) {
        end.sites.iter().for_each(|sites| C::check(sites, findings));
    }
}

/// Returns the anomaly of the records with these indexes. `describe` gets their partition and offsets as text.
fn of_records(
    kind: AnomalyKind,
    (subject, copied): (Subject, &CopiedPartition),
    records: Range<usize>,
    describe: impl Fn(String) -> String,
) -> Anomaly {
    let first = copied.records[records.start].offset;
    let offsets = first..first + records.len() as i64;
    let summary = describe(crate::properties::external::describe(&copied.partition, &offsets));
    let anomaly = Anomaly::new(kind, [subject.over(records.start as i64..records.end as i64)], summary);
    Anomaly {
        record_count: RecordCount::Each,
        cluster: copied.label.clone(),
        ..anomaly.at(None, offsets).reported_under(copied.partition.clone())
    }
}

/// Returns an anomaly that no cause can explain, with the event that shows it.
fn violation(summary: String, evidence: impl IntoIterator<Item = ContributingEvent>) -> Anomaly {
    Anomaly::new(AnomalyKind::Conflict, [], summary).with_evidence(evidence)
}

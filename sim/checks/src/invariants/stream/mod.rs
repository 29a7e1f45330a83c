//! Checks of stream applications.
//!
//! | file | checks |
//! |---|---|
//! | `global_tables.rs` | tasks start only after the global tables are restored |
//! | `pull_queries.rs` | the results and the availability of pull queries |
//! | `standbys.rs` | a streams group has standby tasks only if it is configured to |
//! | `stores.rs` | restored stores and standbys match their changelogs |
//! | `tasks.rs` | each task has one owner, and tasks are balanced at the end |
//! | `threads.rs` | one thread of an instance runs a task, and polls in time |

mod global_tables;
mod pull_queries;
mod standbys;
mod stores;
mod tasks;
mod threads;

use std::ops::Range;

use broker::ids::{Offset, TopicPartition};
use plan::trace::TraceEvent;
use state::StreamSpec;
use streams::{Record, TopicId};

pub use global_tables::GlobalTablesRestored;
pub use pull_queries::{PullQueryAvailability, PullQueryResults};
pub use standbys::StandbysConfigured;
pub use stores::StoresMatch;
pub use tasks::TaskOwnedOnce;
pub use threads::{PollsInTime, TaskLockedOnce};

use state::{ContributingEvent, EndOfRun, LogModel, Model};

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Findings, Problem};

/// The partitions of one topic of an application.
pub fn partitions<'a>(
    spec: &'a StreamSpec,
    topic: TopicId,
    end: &'a EndOfRun,
) -> impl Iterator<Item = &'a TopicPartition> {
    end.contents.keys().filter(move |partition| partition.topic == spec.topology.topics[topic].name)
}

/// Returns the records that application `name` would read from a partition at the end of the run, each with
/// its offset and whether the application wrote it itself.
pub fn committed_records<'a>(
    name: &str,
    partition: &TopicPartition,
    end: &'a EndOfRun,
    model: &'a Model,
) -> impl Iterator<Item = (Offset, bool, Record)> + use<'a> {
    let config = model.config();
    let log = model.log_of(partition).map(|log| model.log(log));
    let topology = &config.streams[name].topology;
    let group = &config.groups[name];
    let source = log.zip(topology.find(&partition.topic));
    end.contents.get(partition).map_or(&[][..], Vec::as_slice).iter().filter_map(
        move |(offset, value, raw)| {
            let (log, topic) = source?;
            let is_aborted = group.is_read_committed && log.aborted_between(*offset, offset + 1) > 0;
            let is_own = value
                .and_then(|value| config.producer_of(value))
                .is_some_and(|producer| group.members.contains(&producer.host));
            let row = topology.topics[topic].codec.decode(raw)?;
            if is_aborted {
                return None;
            }
            Some((*offset, is_own, row))
        },
    )
}

/// Why a store is not compared with its changelog outside of [`known_offsets`].
const UNKNOWN_CHANGELOG: &str = "the changelog was compacted, deleted or mirrored, or has not settled";

/// Returns the offsets of a changelog for which the end of the run shows what a store must have had there. The final
/// contents reach up to the first open transaction, and to the high watermark of the last leader.
fn known_offsets(changelog: &TopicPartition, log: &LogModel, end: &EndOfRun, model: &Model) -> Range<Offset> {
    let is_known = end.is_final()
        && end.contents.contains_key(changelog)
        && !model.was_deleted(changelog)
        && !model.config().is_copy(&changelog.topic)
        && log.start == 0;
    // A leader that has restarted without a controller has only the high watermark of its checkpoint.
    let leader = model.leader_of(log).and_then(|host| log.replica(host));
    let behind = leader.map(|replica| replica.high_watermark).filter(|offset| *offset < log.committed.end());
    let readable = model
        .first_unstable_offset(log)
        .into_iter()
        .chain(behind)
        .min()
        .map_or(Offset::MAX, |offset| offset + 1);
    if is_known { log.compacted.end..readable } else { 0..0 }
}

/// A store that lacked a committed record. It is reported at the end of the run, when it is known which records the
/// cluster has lost.
#[derive(Debug)]
struct StaleStore {
    log: usize,
    /// The offset of the record.
    offset: Offset,
    seen: TraceEvent,
    problem: Problem,
}

impl StaleStore {
    fn report(&self, model: &Model, findings: &mut Findings) {
        let what = format!("the store lacks offset {} of {}", self.offset, model.log(self.log).id.partition);
        findings.anomaly(store_conflict(
            self.log,
            self.offset,
            &self.seen,
            what,
            self.problem.clone(),
            model,
        ));
    }
}

/// Returns the anomaly of a store that differs from its changelog at this offset.
fn store_conflict(
    log: usize,
    offset: Offset,
    seen: &TraceEvent,
    what: String,
    problem: impl Into<Problem>,
    model: &Model,
) -> ObservedAnomaly {
    let anomaly = ObservedAnomaly::new(AnomalyKind::Conflict, [Subject::Store(log).at(offset)], problem)
        .with_evidence([ContributingEvent::event(seen, what)]);
    // A later loss in the changelog changes what the store is compared with.
    let is_rewritten = !model.log(log).forks.is_empty() || model.log(log).misses_markers();
    if is_rewritten { anomaly } else { anomaly.occurred_at(seen.event) }
}

//! `store-restored` (W-2), `standby-committed` (W-3): a state store holds exactly the committed content of
//! its changelog, and a global store that of its topic.

use broker::collections::{VecMap, sort_by_key};
use broker::ids::{Offset, TopicPartition};
use plan::history::{HistoryEvent, StreamEvent};
use plan::trace::{EventData, TraceEvent};
use state::{EndOfRun, Model, ModelStep};
use streams::{Position, Record, Store};
use thiserror::Error;

use super::{UNKNOWN_CHANGELOG, committed_records, known_offsets, store_conflict};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum StoreViolation {
    #[error(
        "the {store_kind} of {instance} differs from the committed content of {changelog} below offset \
         {offset}"
    )]
    DiffersFromChangelog {
        store_kind: &'static str,
        instance: String,
        changelog: TopicPartition,
        offset: Offset,
    },
}

/// A store matches its changelog when its task starts running or, with `STANDBY`, while it is a standby.
/// A global store counts as that of a running task, and is compared up to once a second.
/// Stores are compared at the end of the run, when transaction outcomes are known. Offsets that the cleaner
/// has since compacted are skipped. Source: W-2, W-3.
#[derive(Debug, Default)]
pub struct StoresMatch<const STANDBY: bool>(VecMap<(String, TopicPartition), Vec<Report>>);

/// The changelog offset and the digest of a store, with the event that reported them.
type Report = (Offset, u64, TraceEvent);

/// Returns the committed records of a partition with their offsets, in the form that they have in a store.
fn store_rows<'a>(
    name: &str,
    partition: &TopicPartition,
    end: &'a EndOfRun,
    model: &'a Model,
) -> impl Iterator<Item = (Offset, Record)> {
    let topology = &model.config().streams[name].topology;
    let global = topology.find(&partition.topic).and_then(|topic| topology.script.relations.get(topic));
    committed_records(name, partition, end, model).filter_map(move |(offset, _, record)| {
        let Some(table) = global else { return Some((offset, record)) };
        let row = table.schema.widen(record, Position { partition: partition.partition, offset });
        if row.key.value.is_null() {
            return None;
        }
        Some((offset, row))
    })
}

impl<const STANDBY: bool> Check for StoresMatch<STANDBY> {
    fn interest(&self) -> Interest {
        Interest::STREAM
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, _findings: &mut Findings) {
        if let EventData::Client(HistoryEvent::Stream(StreamEvent::Holds {
            changelog,
            offset,
            digest,
            is_standby,
        })) = &event.data
            && *is_standby == STANDBY
            && let Some((name, _)) = model.config().stream_of(event)
        {
            self.0.entry((name.clone(), changelog.clone())).or_default().push((
                *offset,
                *digest,
                event.clone(),
            ));
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for ((name, changelog), reports) in &mut self.0 {
            let Some(index) = model.log_of(changelog) else { continue };
            let comparable = known_offsets(changelog, model.log(index), end, model);
            let count = reports.len();
            reports.retain(|(offset, ..)| comparable.contains(offset));
            findings.skip((count - reports.len()) as u64, UNKNOWN_CHANGELOG);
            sort_by_key(reports, |(offset, ..)| *offset);
            let mut store = Store::default();
            let mut rows = store_rows(name, changelog, end, model).peekable();
            for (offset, digest, event) in reports.iter() {
                while let Some((_, row)) = rows.next_if(|(at, _)| at < offset) {
                    store.put(&row);
                }
                findings.count_comparison(1);
                if store.digest() != *digest {
                    let instance = event.host.map(|host| model.name(host)).unwrap_or_default();
                    let store_kind = if STANDBY { "standby" } else { "store" };
                    let problem = StoreViolation::DiffersFromChangelog {
                        store_kind,
                        instance: instance.clone(),
                        changelog: changelog.clone(),
                        offset: *offset,
                    };
                    let what = format!("{instance} reports its {store_kind}");
                    findings.anomaly(store_conflict(index, *offset, event, what, problem, model));
                }
            }
        }
    }
}

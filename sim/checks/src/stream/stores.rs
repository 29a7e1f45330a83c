//! `store-restored` (W-2), `standby-committed` (W-3): a state store holds exactly the committed content of
//! its changelog.

use broker::collections::{VecMap, sort_by_key};
use broker::ids::{Offset, TopicPartition};
use engine::history::{HistoryEvent, StreamEvent};
use engine::trace::{EventData, TraceEvent};
use streams::store::Store;

use super::committed_records;
use crate::anomaly::{Anomaly, AnomalyKind, Subject};
use crate::{Check, EndOfRun, Findings, Interest, Model, Step};

/// A store matches its changelog when its task starts running or, with `STANDBY`, while it is a standby.
/// Stores are compared at the end of the run, when transaction outcomes are known. Offsets that the cleaner
/// has since compacted are skipped. Source: W-2, W-3.
#[derive(Debug, Default)]
pub struct StoresMatch<const STANDBY: bool>(VecMap<TopicPartition, Vec<(Offset, u64, TraceEvent)>>);

impl<const STANDBY: bool> Check for StoresMatch<STANDBY> {
    fn interest(&self) -> Interest {
        Interest::STREAM
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, _model: &Model, _findings: &mut Findings) {
        if let EventData::Client(HistoryEvent::Stream(StreamEvent::Holds {
            changelog,
            offset,
            digest,
            is_standby,
        })) = &event.data
            && *is_standby == STANDBY
        {
            self.0.entry(changelog.clone()).or_default().push((*offset, *digest, event.clone()));
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (changelog, reports) in &mut self.0 {
            let Some(((name, _), index)) =
                model.config().stream_of(&reports[0].2).zip(model.log_of(changelog))
            else {
                continue;
            };
            let log = model.log(index);
            // The final contents reach up to the first open transaction.
            let readable = model.first_unstable_offset(log).unwrap_or(Offset::MAX);
            let is_known = end.is_drained
                && end.contents.contains_key(changelog)
                && model.deleted_logs(changelog).next().is_none()
                && log.start == 0;
            let count = reports.len();
            reports.retain(|(offset, ..)| is_known && (log.compacted.end..=readable).contains(offset));
            findings.skip(
                (count - reports.len()) as u64,
                "the changelog was compacted or deleted, or has not settled",
            );
            sort_by_key(reports, |(offset, ..)| *offset);
            let (mut store, mut rows) =
                (Store::default(), committed_records(name, changelog, end, model).into_iter().peekable());
            for (offset, digest, event) in reports.iter() {
                while let Some((.., row)) = rows.next_if(|(at, ..)| at < offset) {
                    store.put(&row);
                }
                findings.count_comparison(1);
                if store.digest() != *digest {
                    let (instance, store_kind) = (
                        event.host.map(|host| model.name(host)).unwrap_or_default(),
                        if STANDBY { "standby" } else { "store" },
                    );
                    let summary = format!(
                        "the {store_kind} of {instance} differs from the committed content of {changelog} below offset {offset}"
                    );
                    let anomaly =
                        Anomaly::new(AnomalyKind::Conflict, [Subject::Store(index).at(*offset)], summary);
                    let anomaly = anomaly.with_evidence([crate::ContributingEvent::event(
                        event,
                        format!("{instance} reports its {store_kind}"),
                    )]);
                    // A later loss in the changelog changes what the store is compared with.
                    let is_rewritten = !log.forks.is_empty() || !log.compacted.missed_markers.is_empty();
                    findings.anomaly(if is_rewritten { anomaly } else { anomaly.occurred_at(event.event) });
                }
            }
        }
    }
}

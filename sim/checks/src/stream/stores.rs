//! store-restored (W-2), standby-committed (W-3): a store holds what its changelog has committed, and nothing else.

use broker::collections::{VecMap, sort_by_key};
use broker::ids::{Offset, TopicPartition};
use engine::history::{HistoryEvent, StreamEvent};
use engine::trace::{Fact, TraceEvent};
use streams::store::Store;

use super::{committed, lost_ground};
use crate::{Check, EndOfRun, Findings, Interest, Model, Step, Violation};

/// What stores held when their tasks began to run, or (`STANDBY`) while they followed. It is compared in the end, when it is known
/// what was committed; not where the cleaner has since put later rows in the place of those. Source: W-2, W-3.
#[derive(Debug, Default)]
pub struct StoresMatch<const STANDBY: bool>(VecMap<TopicPartition, Vec<(Offset, u64, TraceEvent)>>);

impl<const STANDBY: bool> Check for StoresMatch<STANDBY> {
    fn interest(&self) -> Interest {
        Interest::STREAM
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, _model: &Model, _found: &mut Findings) {
        if let Fact::Client(HistoryEvent::Stream(StreamEvent::Holds {
            changelog,
            offset,
            digest,
            is_standby,
        })) = &event.fact
            && *is_standby == STANDBY
        {
            self.0.entry(changelog.clone()).or_default().push((*offset, *digest, event.clone()));
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        for (changelog, claims) in self.0.iter_mut().filter(|_| end.settled) {
            let Some(((name, _), index)) =
                model.config().stream_of(&claims[0].2).zip(model.log_of(changelog))
            else {
                continue;
            };
            let log = model.log(index);
            if log.is_deleted || log.start > 0 || lost_ground(name, model).is_some() {
                continue;
            }
            sort_by_key(claims, |(offset, ..)| *offset);
            let (mut store, mut rows) =
                (Store::default(), committed(name, changelog, end, model).into_iter().peekable());
            for (offset, digest, event) in claims.iter().filter(|(offset, ..)| *offset >= log.compacted.end) {
                while let Some((.., row)) = rows.next_if(|(at, ..)| at < offset) {
                    store.put(&row);
                }
                found.compared(1);
                if store.digest() != *digest {
                    let (who, what) = (
                        event.host.map(|host| model.name(host)).unwrap_or_default(),
                        if STANDBY { "standby" } else { "store" },
                    );
                    let summary = format!(
                        "the {what} of {who} has other rows than {changelog} has committed below offset {offset}"
                    );
                    found.violation(Violation::seen_at(event, model, None, summary));
                }
            }
        }
    }
}

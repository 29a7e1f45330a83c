//! What befalls stream applications that nobody is to blame for.

use super::Permit;
use crate::{Model, Responsible};
use engine::history::{HistoryEvent, StreamEvent};
use engine::trace::{Fact, StopKind, TraceEvent, WorldFact};

impl Model {
    /// An instance ends itself when its topics do not fit any more, or a record of its is refused.
    ///
    /// A broker that has not heard of its successor answers as a leader. Nothing tells a task which restores from it that rows are
    /// missing: no offset of a changelog is committed with those of the input. Source: `StoreChangelogReader`.
    pub(super) fn stream_instance(&mut self, event: &TraceEvent) {
        let Some(((name, _), host)) = self.config.stream_of(event).zip(event.host) else { return };
        let permit = |reason: &str, what: &dyn std::fmt::Display| {
            let what = format!("{} {what}", self.name(host));
            let responsible = vec![Responsible { fault: None, event: event.event, at: event.at, what }];
            Permit { reason: reason.to_owned(), prevented_by: None, responsible }
        };
        match &event.fact {
            Fact::World(WorldFact::Started { .. }) => _ = self.fenced.remove(&host),
            Fact::World(WorldFact::Stopped { kind: kind @ StopKind::Halt { reason } })
                if !kind.is_orderly() =>
            {
                let permit = permit(reason, &"ends itself");
                self.fenced.insert(host, Some(permit));
            }
            Fact::Client(HistoryEvent::Stream(told @ StreamEvent::RestoredTo { changelog, end, by })) => {
                let Some(log) = self.log_of(changelog).map(|log| self.log(log)) else { return };
                if log.leaders.values().next_back() != Some(by)
                    && log.first_readable(*end, log.committed.end(), true).is_some()
                {
                    let permit =
                        permit("a store was restored from a broker that led its changelog no more", told);
                    self.restored_short.entry(name.clone()).or_insert(permit);
                }
            }
            _ => {}
        }
    }

    /// Why a topic of this application was deleted, be it there again or not.
    pub fn deleted_under(&self, application: &str) -> Option<&Permit> {
        self.config
            .streams
            .get(application)?
            .topology
            .topics
            .iter()
            .find_map(|topic| self.topics_gone.get(&*topic.name))
    }

    /// Why a task of this application has run without rows that its changelog had committed.
    pub fn restored_short(&self, application: &str) -> Option<&Permit> {
        self.restored_short.get(application)
    }
}

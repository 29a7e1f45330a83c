//! Where logs begin, and who lets records go: an operator (KIP-107), and retention, as the plan or a later config has it.

use broker::collections::VecMap;
use broker::ids::{LogId, Offset};
use broker::time::Instant;
use engine::plan::HostId;
use engine::trace::{TraceEvent, WorldFact};

use super::{Deletion, Permit};
use crate::{Model, RecordsDeletion, Responsible, Retention, Step};

/// What lets records go besides the plan's retention.
#[derive(Debug, Clone, Default)]
pub(super) struct DeletionRules {
    /// Every value that a topic's retention ever had since the run began, the shortest of each; `None`: that of all brokers.
    /// What is turned off again may still be at work somewhere.
    retention: VecMap<Option<String>, Retention>,
    /// What operators asked for, oldest first.
    asked: Vec<(RecordsDeletion, Responsible)>,
}

impl Model {
    /// A log on `host` begins at `to` now.
    pub(super) fn begins(
        &mut self,
        event: &TraceEvent,
        index: usize,
        host: HostId,
        to: Offset,
        step: &mut Step,
    ) {
        let log = &self.logs[index];
        let from = log.start;
        if log.id.is_metadata() || to <= from {
            return;
        }
        let permit = self.lets_go(&log.id, to, event.at).map(|(reason, cause)| {
            // One cause, one permit, however often it strikes.
            let known = log.start_permit.clone().filter(|known| known.reason == reason);
            known.unwrap_or_else(|| {
                let what = format!("{} lets offsets {from}..{to} of {} go", self.name(host), log.id);
                let own = Responsible { fault: None, event: event.event, at: event.at, what };
                // Retention is switched off by -1; nothing but an operator stands behind the other reasons.
                let prevented_by = reason.split_once('=').map(|(setting, _)| format!("{setting}=-1"));
                Permit { reason, prevented_by, responsible: vec![cause.unwrap_or(own)] }
            })
        });
        if let Some(permit) = &permit {
            self.sequences.deleted((index, &log.id.partition), to, permit, &self.config);
        }
        let what = format!("{} on {} begins at {to}", self.logs[index].id, self.name(host));
        self.tell(event, Some(index), what);
        let log = &mut self.logs[index];
        (log.start, log.start_permit) = (to, permit.clone());
        step.deletion = Some(Deletion { from, to, permit });
    }

    /// Why a log may begin at `to`, and which fault asked for it.
    fn lets_go(&self, id: &LogId, to: Offset, now: Instant) -> Option<(String, Option<Responsible>)> {
        let is_asked = |(asked, _): &&(RecordsDeletion, Responsible)| {
            let has_it = asked.partition.is_none_or(|number| number == id.partition.partition);
            *asked.topic == *id.partition.topic && has_it && asked.before.is_none_or(|before| to <= before)
        };
        if let Some((_, cause)) = self.deletions.asked.iter().rev().find(is_asked) {
            return Some(("deletion of records by request".to_owned(), Some(cause.clone())));
        }
        if self.config.is_open {
            return Some(("deletion of records by a client from outside".to_owned(), None));
        }

        let by_size = |retention: &Retention| retention.bytes.map(|bytes| format!("retention.bytes={bytes}"));
        // Nothing is older than the run, unless its timestamp says so.
        let (run_ms, age_ms) = (now.as_micros() / 1_000, self.logs[self.index[id]].expired_age_ms);
        let by_age = |retention: &Retention| match retention.ms? {
            ms if ms <= run_ms => Some(format!("retention.ms={ms}")),
            ms if ms <= age_ms => Some(format!("retention.ms={ms} and timestamps that look older than that")),
            _ => None,
        };
        let mut rules = self.retentions(&id.partition.topic);
        rules.find_map(|rule| by_size(&rule).or_else(|| by_age(&rule))).map(|reason| (reason, None))
    }

    /// Every retention that a topic has been under.
    pub fn retentions(&self, topic: &str) -> impl Iterator<Item = Retention> {
        let planned = self.config.topics.get(topic).map(|facts| facts.retention);
        let since = [Some(topic.to_owned()), None].map(|whose| self.deletions.retention.get(&whose).copied());
        [planned].into_iter().chain(since).flatten()
    }

    /// A config was set: it may be a retention.
    pub(super) fn retention_changed(&mut self, resource: &str, name: &str, value: Option<&str>) {
        let Some(value) = value.and_then(|value| value.parse::<u64>().ok()) else { return };
        let topic = resource.strip_prefix("topic ").map(str::to_owned);
        let rule = self.deletions.retention.entry(topic).or_default();
        let shortest = |known: &mut Option<u64>, value: u64| {
            *known = Some(known.map_or(value, |known| known.min(value)));
        };
        match name.strip_prefix("log.").unwrap_or(name) {
            "retention.bytes" => shortest(&mut rule.bytes, value),
            "retention.ms" => shortest(&mut rule.ms, value),
            "retention.minutes" => shortest(&mut rule.ms, value.saturating_mul(60_000)),
            "retention.hours" => shortest(&mut rule.ms, value.saturating_mul(3_600_000)),
            _ => {}
        }
    }

    /// A fault struck: it may be an operator who wants records gone.
    pub(super) fn deletion_asked(&mut self, event: &TraceEvent, fact: &WorldFact) {
        if let WorldFact::FaultFired { id, n, what, .. } = fact
            && let Some(asked) = self.config.records_deletions.get(id).cloned()
        {
            let (fault, what) = (Some(format!("{id}#{n}")), what.clone());
            let cause = Responsible { fault, event: event.event, at: event.at, what };
            self.deletions.asked.push((asked, cause));
        }
    }
}

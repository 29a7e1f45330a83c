//! Recorded instances of causes, and the one function that decides whether they explain an anomaly.

use std::ops::Range;

use broker::collections::{VecMap, sort_by_key};
use plan::trace::TraceEvent;
use reports::model::{Anomaly, CauseKind};
use state::ContributingEvent;

use crate::anomaly::{ObservedAnomaly, Observer, Scope, Subject};
use crate::causes::Cause;
use crate::causes::behaviour::NO_PROGRESS;

/// An indirect effect of a cause, which the cause's description mentions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consequence {
    /// Transactions lost their state, or cannot complete.
    Transactions,
    /// A transaction stays open.
    OpenTransaction,
    /// A group has lost offsets or members.
    GroupState,
    /// A share group has lost stored state.
    ShareState,
    /// New records have offsets that a share group has completed.
    ReusedOffsets,
}

/// One recorded occurrence of a cause, such as an unclean election: the offsets, records or clients whose
/// anomalies it can explain, and the trace events during which it applies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Label {
    /// The documented behaviour of Kafka that occurred.
    pub cause: Cause,
    /// The indirect effect of the cause that its description should mention, if any.
    pub consequence: Option<Consequence>,
    /// The offsets, records or clients whose anomalies this occurrence of the cause can explain.
    pub scope: Scope,
    /// Whether it labels only [stalls](ObservedAnomaly::is_stall), whatever else its cause can do.
    pub is_stall: bool,
    /// The number of the trace event from which the cause applies.
    pub opened: u64,
    /// The number of the trace event at which the cause stopped applying, if it has.
    pub closed: Option<u64>,
    /// The clients for which the cause stopped applying early, each with the number of that trace event.
    pub closed_for: VecMap<Observer, u64>,
    /// The faults and events that led to this occurrence of the cause, oldest first.
    pub responsible: Vec<ContributingEvent>,
    /// Each later trace event that extended the range of `scope`, with the previous end of the range.
    pub extensions: Vec<(u64, i64)>,
}

impl Label {
    /// Creates an occurrence of `cause` that can explain anomalies in `scope` from trace event `opened` on.
    pub fn new(cause: impl Into<Cause>, scope: Scope, opened: u64) -> Label {
        Label {
            cause: cause.into(),
            consequence: None,
            scope,
            is_stall: false,
            opened,
            closed: None,
            closed_for: VecMap::new(),
            responsible: Vec::new(),
            extensions: Vec::new(),
        }
    }

    /// Creates an occurrence of `cause` that can explain anomalies in `scope` from the event `responsible`
    /// on.
    pub fn caused_by(cause: impl Into<Cause>, scope: Scope, responsible: ContributingEvent) -> Label {
        Label::new(cause, scope, responsible.event).with_responsible([responsible])
    }

    /// Adds faults or events that led to this occurrence of the cause.
    pub fn with_responsible(mut self, responsible: impl IntoIterator<Item = ContributingEvent>) -> Label {
        self.responsible.extend(responsible);
        self
    }

    /// Returns a copy that applies the same cause to another scope, such as the offset commits in a lost
    /// batch.
    pub fn derive(&self, scope: Scope) -> Label {
        Label { scope, closed: None, closed_for: VecMap::new(), extensions: Vec::new(), ..self.clone() }
    }

    /// Returns a copy that applies the same cause to another scope and mentions `consequence` in its
    /// description.
    pub fn derive_as(&self, consequence: Consequence, scope: Scope) -> Label {
        Label { consequence: Some(consequence), ..self.derive(scope) }
    }

    /// Makes this the label of [stalls](ObservedAnomaly::is_stall) in its scope.
    pub fn stalling(self) -> Label {
        Label { is_stall: true, ..self }
    }

    /// Returns whether it takes its subject out of Kafka's guarantees, so that an invariant which depends on those is
    /// not checked. The fault budget and deletions do not: they are exact.
    pub fn suspends_invariants(&self) -> bool {
        use CauseKind::*;
        match self.cause.kind() {
            CommittedSuffixLost => self.consequence.is_some() || self.is_stall,
            Retention | DeletedByRequest | OffsetsReset | TopicReplaced => false,
            _ => true,
        }
    }

    /// Limits the cause to one event, so that it explains one repetition of earlier work and no further one.
    pub fn once_at(self, event: u64) -> Label {
        Label { closed: Some(event), ..self }
    }

    fn extend(&mut self, next: &Label) {
        let end = self.scope.range.end;
        let last = self.extensions.last().map_or(self.opened, |(event, _)| *event);
        if next.scope.range.end > end {
            if next.opened > last {
                self.extensions.push((next.opened, end));
            }
            self.scope.range.end = next.scope.range.end;
        }
    }

    /// Returns the range of `scope` as it was at a trace event, without later extensions.
    fn range_at(&self, event: u64) -> Range<i64> {
        let later = self.extensions.get(self.extensions.partition_point(|(grown, _)| *grown <= event));
        self.scope.range.start..later.map_or(self.scope.range.end, |(_, end)| *end)
    }

    /// Returns whether the label closes separately for each producer. The record identities of two producers
    /// can be adjacent.
    fn is_per_producer(&self) -> bool {
        self.consequence == Some(Consequence::Transactions) || matches!(self.cause, Cause::WeakAck(_))
    }

    /// Returns whether `next` only extends this label's range.
    fn is_extended_by(&self, next: &Label) -> bool {
        let range = &self.scope.range;
        let next_start = next.scope.range.start;
        let overlaps = range.contains(&next_start);
        let adjoins = range.start <= next_start && next_start == range.end;
        let has_same_cause = || {
            self.is_stall == next.is_stall
                && self.scope.epoch == next.scope.epoch
                && self.consequence == next.consequence
                && self.cause == next.cause
        };
        let is_open_for_all = self.closed.is_none() && self.closed_for.is_empty();
        (overlaps || (adjoins && !self.is_per_producer())) && is_open_for_all && has_same_cause()
    }

    /// Creates a label that opens at this event, which is responsible for it and is described by `what`.
    pub fn at_event(cause: impl Into<Cause>, scope: Scope, event: &TraceEvent, what: String) -> Label {
        Label::caused_by(cause, scope, ContributingEvent::event(event, what))
    }
}

/// The index of a recorded cause in [`Labels`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LabelId(usize);

/// A part of an anomaly that one recorded cause explains.
#[derive(Debug)]
pub struct ExplainedPart<'a> {
    /// The recorded cause that explains this part of the anomaly.
    pub label: &'a Label,
    /// The kind of harm under which a report lists this part, or `None` if it is only counted.
    pub harm: Option<Anomaly>,
    /// The explained offsets or record ids, in the unit of the anomaly's first scope.
    pub range: Range<i64>,
}

/// An anomaly's range, split into the parts that recorded causes explain and the parts that none does.
#[derive(Debug, Default)]
pub struct Explanation<'a> {
    /// The explained parts, the oldest cause first.
    pub parts: Vec<ExplainedPart<'a>>,
    /// The parts that no cause explains.
    pub unexplained: Vec<Range<i64>>,
}

/// All recorded occurrences of causes in a run, indexed by the log, group or client that they affect.
#[derive(Debug, Clone, Default)]
pub struct Labels {
    all: Vec<Label>,
    by_subject: VecMap<Subject, Vec<LabelId>>,
    /// The recorded causes that apply to the current trace event only.
    single_event: Vec<Label>,
}

impl Labels {
    /// Records an occurrence of a cause, or extends the last one of its subject. An empty scope explains
    /// nothing and is dropped.
    pub fn add(&mut self, label: Label) -> Option<LabelId> {
        if label.scope.range.is_empty() {
            return None;
        }
        let ids = self.by_subject.entry(label.scope.subject.clone()).or_default();
        if let Some(&last) = ids.last().filter(|last| self.all[last.0].is_extended_by(&label)) {
            self.all[last.0].extend(&label);
            return Some(last);
        }
        ids.push(LabelId(self.all.len()));
        self.all.push(label);
        ids.last().copied()
    }

    /// Records a cause that only explains anomalies of the current event.
    pub fn add_for_current_event(&mut self, label: Label) {
        self.single_event.push(label);
    }

    /// Drops the causes that applied to the previous trace event only.
    pub fn next_event(&mut self) {
        self.single_event.clear();
    }

    pub fn get(&self, id: LabelId) -> &Label {
        &self.all[id.0]
    }

    pub fn get_mut(&mut self, id: LabelId) -> &mut Label {
        &mut self.all[id.0]
    }

    /// Returns the recorded causes that affect a subject, oldest first.
    pub fn of<'a>(&'a self, subject: &Subject) -> impl DoubleEndedIterator<Item = &'a Label> + use<'a> {
        self.by_subject.get(subject).into_iter().flatten().map(|id| self.get(*id))
    }

    /// Returns the newest recorded cause that covers this offset, record id or event number of a subject.
    pub fn at(&self, subject: &Subject, position: i64) -> Option<&Label> {
        self.of(subject).rev().find(|label| label.scope.range.contains(&position))
    }

    /// Returns all recorded causes, oldest first, except those that apply to a single trace event.
    pub fn all(&self) -> &[Label] {
        &self.all
    }

    /// Decides which parts of an anomaly, detected at event `now`, are explained.
    ///
    /// A label explains a part if its cause can produce the anomaly's kind, its scope covers that
    /// part, it had opened when the anomaly happened, and it had not closed before the anomaly's earlier
    /// observation. The oldest label wins, but a weak `acks` setting explains only what no other cause does.
    pub fn explain(&self, anomaly: &ObservedAnomaly, now: u64) -> Explanation<'_> {
        let whole = anomaly.scopes.first().map_or(0..1, |first| first.range.clone());
        let happened = anomaly.occurred_at.unwrap_or(now);
        let since = anomaly.since.unwrap_or(happened);
        let mut candidates = Vec::new();
        for scope in &anomaly.scopes {
            let single_event = self.single_event.iter().filter(|label| label.scope.subject == scope.subject);
            let all = self.of(&scope.subject).chain(single_event);
            for label in all.filter(|label| !label.is_stall || anomaly.is_stall()) {
                let closed = anomaly
                    .observer
                    .and_then(|observer| label.closed_for.get(&observer).copied())
                    .or(label.closed);
                let is_open = label.opened <= happened && closed.is_none_or(|closed| since <= closed);
                let Some(range) = covered(label, happened, scope, &anomaly.scopes[0]) else { continue };
                if !is_open {
                    continue;
                }
                let of_stall = NO_PROGRESS.iter().find(|(kind, _)| label.is_stall && *kind == anomaly.kind);
                let entry = label.cause.entry(anomaly.kind).or(of_stall);
                candidates.extend(entry.map(|(_, harm)| ExplainedPart { label, harm: *harm, range }));
            }
        }
        sort_by_key(&mut candidates, |ExplainedPart { label, .. }| {
            (matches!(label.cause, Cause::WeakAck(_)), label.opened)
        });
        let mut explanation = Explanation { parts: Vec::new(), unexplained: vec![whole] };
        for candidate in candidates {
            explanation.subtract(&candidate);
        }
        explanation
    }
}

/// Returns the part of an anomaly's first scope that a label covered at an event, through one of its scopes. A
/// scope with another unit or range than the first counts only if it is covered entirely.
fn covered(label: &Label, event: u64, scope: &Scope, first: &Scope) -> Option<Range<i64>> {
    let is_newer = scope.epoch.zip(label.scope.epoch).is_some_and(|(epoch, newest)| epoch > newest);
    let covered = label.range_at(event);
    let common = scope.range.start.max(covered.start)..scope.range.end.min(covered.end);
    if is_newer || common.is_empty() {
        return None;
    }
    let has_same_unit =
        scope.subject.unit().zip(first.subject.unit()).is_none_or(|(unit, first)| unit == first);
    if has_same_unit && scope.range == first.range {
        return Some(common);
    }
    if common != scope.range {
        return None;
    }
    Some(first.range.clone())
}

impl<'a> Explanation<'a> {
    /// Moves what a label covers from the unexplained parts to the explained ones.
    fn subtract(&mut self, by: &ExplainedPart<'a>) {
        for part in std::mem::take(&mut self.unexplained) {
            let range = part.start.max(by.range.start)..part.end.min(by.range.end);
            if range.is_empty() {
                self.unexplained.push(part);
                continue;
            }
            self.unexplained.extend(
                [part.start..range.start, range.end..part.end].into_iter().filter(|rest| !rest.is_empty()),
            );
            self.parts.push(ExplainedPart { range, ..*by });
        }
    }
}

impl Label {
    /// Returns the description of the cause, including any indirect effect.
    pub fn text(&self) -> String {
        let effect = match self.consequence {
            None | Some(Consequence::GroupState) => "",
            Some(Consequence::Transactions) => ", which also affected transactions",
            Some(Consequence::OpenTransaction) => ", which left a transaction open",
            Some(Consequence::ShareState) => ", which lost the stored state of a share group",
            Some(Consequence::ReusedOffsets) => {
                ", after which a share group skipped the new records at offsets that it had completed"
            }
        };
        self.cause.text() + effect
    }
}

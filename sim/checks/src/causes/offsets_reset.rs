//! What a group skips or processes again because an operator reset its offsets or deleted it.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::trace::Observation;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::EventData;
use reports::model::CauseKind;
use scenarios::model::{OnFailure, ResetTo};
use state::{GroupRequest, OffsetMove};

use crate::anomaly::{AnomalyKind, ReaderClass, Scope, Subject};
use crate::causes::behaviour::{DUPLICATED, Explains, LOST, OFFSETS_REMOVED, UNREAD, same_variant};
use crate::causes::blocked::BlockReason;
use crate::causes::taint::TaintId;
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Observed, Taint, Taints};

#[derive(Debug, Default)]
pub struct OffsetResets {
    /// The taints of the offsets that resets have skipped, by their subject.
    skips: VecMap<Subject, Vec<TaintId>>,
}

impl From<&GroupRequest> for Cause {
    fn from(request: &GroupRequest) -> Cause {
        let change =
            request.to.map_or(OffsetChange::GroupDeleted { reset_policy: None }, OffsetChange::Reset);
        Cause::OffsetsReset(ResetGroup(request.group.clone(), change))
    }
}

fn reads(moved: &OffsetMove) -> Subject {
    Subject::Reads(moved.log, ReaderClass::Group(moved.request.group.clone()))
}

impl Detector for OffsetResets {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Observed { event, model, .. } = observed;
        let taint = |request: &GroupRequest, scope: Scope| {
            Taint::new(request, scope, event.event).with_responsible([request.responsible.clone()])
        };
        let earlier = 0..event.event as i64;
        for moved in model.offset_moves().iter().rev().take_while(|moved| moved.event == event.event) {
            let (request, group) = (&*moved.request, &moved.request.group);
            // A poison record that the reset passes no longer blocks the group.
            taints.withdraw(&reads(moved), |taint| {
                let Cause::Blocked(BlockReason::PoisonRecord { offset, reaction, .. }) = &taint.cause else {
                    return false;
                };
                *reaction != OnFailure::Skip && moved.skipped.contains(offset)
            });
            let skip = taints.add(taint(request, reads(moved).over(moved.skipped.clone())));
            self.skips.entry(reads(moved)).or_default().extend(skip);
            taints.add(
                taint(request, Subject::Input(moved.log, group.clone()).over(moved.repeated.clone()))
                    .once_at(event.event),
            );
            if moved.offset.is_none() {
                let partition = model.log(moved.log).id.partition.clone();
                taints.add(taint(
                    request,
                    Subject::Commits(group.clone(), Some(partition)).over(earlier.clone()),
                ));
            }
        }
        match &event.data {
            EventData::Node(Observation::GroupDeleted { group }) => {
                let Some(request) = model.group_deletion(group) else { return };
                taints.add(taint(request, Subject::Membership(group.clone()).over(earlier)));
            }
            // The group starts where the last reset has put it, so it must read what earlier ones skipped
            // beyond that.
            EventData::Client(HistoryEvent::Positioned {
                partition,
                offset,
                reason: PositionReason::Committed,
            }) => {
                let Some(group) = event.host.and_then(|host| model.config().group_of(host)) else { return };
                let last = model.offset_moves_of(group, partition).next_back();
                let Some(last) = last.filter(|last| last.offset == Some(*offset)) else { return };
                for id in self.skips.get(&reads(last)).into_iter().flatten() {
                    let range = &mut taints.get_mut(*id).scope.range;
                    range.end = range.end.min(*offset).max(range.start);
                }
            }
            _ => {}
        }
    }
}

/// An operator changed the committed offsets of this group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResetGroup(pub Arc<str>, pub OffsetChange);

/// How an operator changed a group's committed offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OffsetChange {
    /// `kafka-consumer-groups --reset-offsets` (KIP-122).
    Reset(ResetTo),
    /// DeleteGroups (KIP-229). `reset_policy` is `auto.offset.reset` with its value, if that then skips
    /// records.
    GroupDeleted { reset_policy: Option<String> },
}

impl Behaviour for ResetGroup {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::OffsetsReset,
        recorded_when: "A coordinator accepts the offsets of an operator's reset, or deletes a group \
                on request.",
        scope: "For that group, the offsets between its previous commit and the new one. After a deletion: \
                its earlier commits and generations, the input below them, and what `auto.offset.reset` skips.",
        closes: "Never. Skipped offsets are no longer covered once the group has restarted below them after \
                another reset.",
        explains: "Unread records, duplicated output; after a deletion, missing commits",
        source: "KIP-122, KIP-229",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self.1 {
            OffsetChange::GroupDeleted { reset_policy: None } => &[OFFSETS_REMOVED],
            _ => &[&[
                (Unread, UNREAD),
                (OutputNotProduced, None),
                (Duplicate, DUPLICATED),
                (ChangedResult, LOST),
            ]],
        }
    }

    fn text(&self) -> String {
        let ResetGroup(group, change) = self;
        match change {
            OffsetChange::Reset(to) => format!("an operator reset the offsets of group {group} {to}"),
            OffsetChange::GroupDeleted { reset_policy: None } => {
                format!("an operator deleted group {group}")
            }
            OffsetChange::GroupDeleted { reset_policy: Some(setting) } => {
                format!("an operator deleted group {group}, and {setting}")
            }
        }
    }

    fn is_similar_to(&self, other: &Self) -> bool {
        same_variant(&self.1, &other.1)
    }
}

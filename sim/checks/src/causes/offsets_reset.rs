//! What a group skips or processes again because an operator reset its offsets or deleted it.

use std::sync::Arc;

use broker::trace::Observation;
use plan::trace::EventData;
use reports::model::CauseKind;
use scenarios::model::ResetTo;
use state::GroupRequest;

use crate::anomaly::{AnomalyKind, Scope, Subject};
use crate::causes::behaviour::{DUPLICATED, Explains, LOST, OFFSETS_REMOVED, UNREAD};
use crate::causes::scopes::group_reads;
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Label, Labels, Observed};

/// Records what the requests of an operator make a group skip or repeat.
#[derive(Debug, Default)]
pub struct OffsetResets;

impl From<&GroupRequest> for Cause {
    fn from(request: &GroupRequest) -> Cause {
        let change =
            request.to.map_or(OffsetChange::GroupDeleted { reset_policy: None }, OffsetChange::Reset);
        Cause::OffsetsReset(ResetGroup(request.group.clone(), change))
    }
}

impl Detector for OffsetResets {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { event, model, .. } = observed;
        let label = |request: &GroupRequest, scope: Scope| {
            Label::new(request, scope, event.event).with_responsible([request.responsible.clone()])
        };
        let earlier = 0..event.event as i64;
        for moved in model.offset_moves().iter().rev().take_while(|moved| moved.event == event.event) {
            let request = &*moved.request;
            let group = &moved.request.group;
            labels.add(label(request, group_reads(group, moved.log).over(moved.skipped.clone())));
            labels.add(
                label(request, Subject::Input(moved.log, group.clone()).over(moved.repeated.clone()))
                    .once_at(event.event),
            );
            if moved.offset.is_none() {
                let partition = model.log(moved.log).id.partition.clone();
                labels.add(label(
                    request,
                    Subject::Commits(group.clone(), Some(partition)).over(earlier.clone()),
                ));
            }
        }
        if let EventData::Node(Observation::GroupDeleted { group }) = &event.data
            && let Some(request) = model.group_deletion(group)
        {
            labels.add(label(request, Subject::Membership(group.clone()).over(earlier)));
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
}

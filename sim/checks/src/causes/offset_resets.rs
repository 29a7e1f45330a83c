//! What a group skips or processes again because an operator reset its offsets or deleted it.

use broker::collections::VecMap;
use broker::trace::Observation;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::EventData;
use scenarios::model::OnFailure;
use state::{GroupRequest, OffsetMove};

use super::cause::{BlockReason, Cause, OffsetChange};
use super::taint::TaintId;
use super::{Observed, Taint, Taints};
use crate::anomaly::{Reader, Scope, Subject};

#[derive(Debug, Default)]
pub(super) struct OffsetResets {
    /// The taints of the offsets that resets have skipped, by their subject.
    skips: VecMap<Subject, Vec<TaintId>>,
}

impl From<&GroupRequest> for Cause {
    fn from(request: &GroupRequest) -> Cause {
        let change =
            request.to.map_or(OffsetChange::GroupDeleted { reset_policy: None }, OffsetChange::Reset);
        Cause::OffsetsReset(request.group.clone(), change)
    }
}

fn reads(moved: &OffsetMove) -> Subject {
    Subject::Reads(moved.log, Reader::Group(moved.request.group.clone()))
}

impl OffsetResets {
    pub(super) fn observe(&mut self, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        let taint = |request: &GroupRequest, scope: Scope| {
            Taint::new(request.into(), scope, event.event).with_responsible([request.responsible.clone()])
        };
        let earlier = 0..event.event as i64;
        for moved in model.offset_moves().iter().rev().take_while(|one| one.event == event.event) {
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
            taints.add(taint(request, Subject::Input(moved.log, group.clone()).over(moved.repeated.clone())));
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

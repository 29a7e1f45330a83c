//! Records that a group never processes because it has committed their offsets before it had finished them.

use broker::ids::Offset;
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{EventData, StopKind, WorldEvent};
use scenarios::model::CommitPoint;
use state::{ContributingEvent, GroupSpec};

use crate::causes::client_setting::ClientSetting;
use crate::causes::client_setting::library::{LibraryCause, Omission};
use crate::causes::scopes::group_reads;
use crate::causes::{Cause, Context, Detector, Label, Labels, Observed};

/// Labels what such a group has received when a member stops, or starts at the committed offset.
#[derive(Debug, Default)]
pub struct EarlyCommits;

impl Detector for EarlyCommits {
    fn observe(&mut self, Observed { event, model, .. }: Observed<'_>, _: &Context, labels: &mut Labels) {
        let resumed = match &event.data {
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => None,
            EventData::Client(HistoryEvent::Positioned {
                partition,
                offset,
                reason: PositionReason::Committed,
            }) => Some((partition, *offset)),
            _ => return,
        };
        let Some(host) = event.host else { return };
        let Some(group) = model.config().group_of(host) else { return };
        let spec = &model.config().groups[group];
        let Some(cause) = early_commit(spec, host) else { return };
        for (index, log) in model.logs().filter(|(_, log)| spec.subscribes_to(&log.id.partition.topic)) {
            let (end, responsible) = match resumed {
                Some((partition, _)) if *partition != log.id.partition => continue,
                Some((partition, offset)) => {
                    let what = format!("group {group} continues {partition} at offset {offset}");
                    (offset, ContributingEvent::event(event, what))
                }
                None => {
                    let stop = ContributingEvent::event(event, format!("{} stops", model.name(host)));
                    (Offset::MAX, model.fault_at(host, event.event).unwrap_or(stop))
                }
            };
            let scope = group_reads(&group.into(), index).over(0..end.min(model.highest_read(group, index)));
            labels.add(Label::new(cause.clone(), scope, event.event).with_responsible([responsible]));
        }
    }
}

/// Returns why the commits of a member can run ahead of its processing, if they can.
fn early_commit(group: &GroupSpec, member: HostId) -> Option<Cause> {
    let library = group.library(member);
    if group.processing.out_of_order_members.contains(&member) {
        Some(ClientSetting::OutOfOrderCommit.into())
    } else if !group.commits_early() {
        None
    } else if library.behaviour().commit_point == CommitPoint::BeforeProcessing {
        Some(LibraryCause(library, Omission::CommitsBeforeProcessing).into())
    } else {
        Some(ClientSetting::EarlyCommit.into())
    }
}

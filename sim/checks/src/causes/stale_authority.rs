//! `stale-authority`: a leader or coordinator responded after another had taken over its role.

use std::sync::Arc;

use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::Instant;
use plan::history::HistoryEvent;
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{ContributingEvent, LogModel};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{DUPLICATED, Explains, LOST, WRONG_RESULTS};
use crate::causes::scopes::input_from;
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

/// The role in which a replaced node responded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StaleRole {
    /// A stale leader returned an old end offset to a client that had just started (KIP-320).
    Leader,
    /// A stale leader returned an old changelog end offset to a restoring task (`StoreChangelogReader`).
    ChangelogLeader,
    /// A group coordinator returned old offsets.
    Coordinator,
}

impl Behaviour for StaleRole {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::StaleAuthority,
        recorded_when: "A replaced leader returns an end offset to a new client or a restoring task; a \
                replaced or lagging coordinator returns offsets.",
        source: "KIP-320, KIP-345, `CoordinatorLoaderImpl`, `StoreChangelogReader`",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self {
            StaleRole::Leader => &[&[(Rewind, None)]],
            StaleRole::ChangelogLeader => &[WRONG_RESULTS],
            StaleRole::Coordinator => &[&[
                (OffsetRewound, None),
                (OffsetMissing, None),
                (OlderOffsetMissing, None),
                (Duplicate, DUPLICATED),
                (ChangedResult, LOST),
            ]],
        }
    }

    fn text(&self) -> String {
        match self {
            StaleRole::Leader => "a stale leader returned an old end offset".to_owned(),
            StaleRole::ChangelogLeader => {
                "a store was restored from a stale leader of its changelog".to_owned()
            }
            StaleRole::Coordinator => "a stale group coordinator returned an old offset".to_owned(),
        }
    }
}

/// Records the responses of replaced leaders and coordinators.
#[derive(Debug, Default)]
pub struct StaleResponses;

impl Detector for StaleResponses {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { event, model, .. } = observed;
        match &event.data {
            EventData::Client(HistoryEvent::EndOffset { partition, offset }) => {
                if let Some(log) = model.log_of(partition)
                    && let Some(label) = stale_end_offset_label(model.log(log), *offset, observed)
                {
                    labels.add_for_current_event(label);
                }
            }
            EventData::Client(HistoryEvent::OffsetsFetched { group, by, sent_at, offsets })
                if model.config().has_groups() =>
            {
                on_offset_fetch(group, *by, *sent_at, offsets, observed, labels)
            }
            _ => {}
        }
    }
}

/// Returns the cause to record for a ListOffsets response that holds the high watermark of a stale leader. A
/// client that has just started knows no leader epoch by which to reject it (KIP-320).
fn stale_end_offset_label(
    log: &LogModel,
    end: Offset,
    Observed { event, model, .. }: Observed<'_>,
) -> Option<Label> {
    let client = event.host?;
    let leader = model.leader_of(log);
    let started = model.client(client).started;
    let mut stale =
        log.replicas.iter().filter(|(host, replica)| Some(**host) != leader && replica.led_until >= started);
    if !stale.any(|(_, replica)| replica.high_watermark == end) {
        return None;
    }
    Some(Label::new(StaleRole::Leader, Subject::Response(client).whole(), event.event))
}

/// Labels an OffsetFetch response that may have stale offsets: the broker has been replaced as the group
/// coordinator, or had not yet committed what its predecessor wrote (`CoordinatorLoaderImpl`;
/// `findings/deposed-coordinator-doubles.sh`).
fn on_offset_fetch(
    group: &Arc<str>,
    by: NodeId,
    requested_at: Instant,
    offsets: &[(TopicPartition, Option<Offset>)],
    observed: Observed<'_>,
    labels: &mut Labels,
) {
    let Observed { event, model, .. } = observed;
    let (Some(client), Some(broker)) = (event.host, model.host_of(by)) else { return };
    let caught_up_at = model.offsets_log(group).and_then(|log| model.log(log).takeover.caught_up_at);
    if caught_up_at.is_some_and(|at| at <= requested_at) && model.is_coordinator(broker, group) {
        return;
    }
    let response =
        ContributingEvent::event(event, format!("{} returns stale offsets of {group}", model.name(broker)));
    let stale = Label::new(StaleRole::Coordinator, Subject::Response(client).whole(), event.event)
        .with_responsible(model.fault_at(broker, event.event).into_iter().chain([response]));
    for (partition, offset) in offsets {
        let offset = offset.unwrap_or(0);
        let is_old =
            model.commits(&(group.clone(), partition.clone())).iter().any(|commit| commit.offset > offset);
        if is_old && let Some(scope) = input_from(group, partition, offset, model) {
            labels.add(stale.derive(scope).once_at(event.event));
        }
    }
    labels.add_for_current_event(stale);
}

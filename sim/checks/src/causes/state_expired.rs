//! `state-expired`: state has reached the end of its retention period. `sequence_reset.rs` detects expired producers.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::trace::{Observation, RecordKind};
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{OffsetExpiryTracker, RecordStatus};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{
    ABORTED, Explains, LOST, NO_PROGRESS, OFFSETS_REMOVED, RETRY_APPENDED, UNREAD, WRONG_RESULTS,
};
use crate::causes::scopes::input_from;
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Label, Labels, Observed};

/// State that expired at the end of its retention period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expiry {
    /// A group and its offsets (KIP-211).
    Offsets { minutes: u64 },
    /// A producer's sequence numbers (KIP-854).
    Producer { ms: u128 },
    /// A tombstone (KIP-534).
    Tombstone { ms: i64, is_clock_ahead: bool },
    /// A transaction marker that a replica had not copied yet.
    Marker,
    /// The first batch of a leader epoch, which a replica needed to detect divergence.
    EpochStart,
}

impl Behaviour for Expiry {
    const SITUATIONS: &[CauseRow] = &[
        CauseRow {
            kind: CauseKind::StateExpired,
            recorded_when: "A group returns after `offsets.retention.minutes`.",
            source: "KIP-211",
        },
        CauseRow {
            kind: CauseKind::StateExpired,
            recorded_when: "A leader appends a batch of a producer that has passed `producer.id.expiration.ms`.",
            source: "KIP-854",
        },
        CauseRow {
            kind: CauseKind::StateExpired,
            recorded_when: "The log cleaner removes a tombstone, or a follower replicates a log from which the \
                cleaner has removed a transaction marker or the start of a leader epoch.",
            source: "KIP-534",
        },
    ];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self {
            Expiry::Offsets { .. } => &[OFFSETS_REMOVED],
            Expiry::Producer { .. } => &[&[(SequenceGap, None)], RETRY_APPENDED],
            Expiry::Tombstone { .. } => &[&[(Unread, UNREAD)]],
            Expiry::Marker => &[
                &[(AbortedRead, ABORTED), (Skipped, UNREAD), (OutputNotDelivered, LOST)],
                WRONG_RESULTS,
                NO_PROGRESS,
            ],
            Expiry::EpochStart => &[&[(Conflict, ABORTED), (Lost, LOST), (Skipped, None), (Unread, UNREAD)]],
        }
    }

    fn text(&self) -> String {
        match *self {
            Expiry::Offsets { minutes } => format!("offsets.retention.minutes={minutes}"),
            Expiry::Producer { ms } => format!("timestamps older than producer.id.expiration.ms={ms}"),
            Expiry::Tombstone { ms, is_clock_ahead } => {
                let clock = if is_clock_ahead { " on a clock that runs ahead" } else { "" };
                format!(
                    "tombstones expired after delete.retention.ms={ms}{clock}, so a consumer still has their keys"
                )
            }
            Expiry::Marker => {
                "a replica lagged for longer than delete.retention.ms and missed a transaction marker"
                    .to_owned()
            }
            Expiry::EpochStart => {
                "cleanup.policy=compact removed the first batch of a leader epoch".to_owned()
            }
        }
    }
}

/// Records expired offsets, and what compaction removes.
#[derive(Debug, Default)]
pub struct ExpiredState {
    offset_expiry: OffsetExpiryTracker,
    /// By log, how many of the model's missed markers and stale ranges have been recorded as causes.
    compacted: VecMap<usize, (usize, usize)>,
}

impl Detector for ExpiredState {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { event, model, .. } = observed;
        if model.config().has_groups()
            && let Some(group) = self.offset_expiry.observe(event, model)
        {
            self.expire(&group, observed, labels);
        }
        if let EventData::Node(data) = &event.data {
            self.on_node_event(data, observed, labels);
        }
    }
}

impl ExpiredState {
    fn on_node_event(&mut self, data: &Observation, observed: Observed<'_>, labels: &mut Labels) {
        let Some(index) = observed.step.log else { return };
        if let Observation::SegmentCleaned { .. } = data {
            expire_tombstones(index, observed, labels);
        }
        let compacted = &observed.model.log(index).compacted;
        if compacted.missed_markers.is_empty() && compacted.stale.is_empty() {
            return;
        }
        let counts = (compacted.missed_markers.len(), compacted.stale.len());
        let (markers, stale) = self.compacted.insert(index, counts).unwrap_or_default();
        let markers = compacted.missed_markers[markers..]
            .iter()
            .map(|at| (Expiry::Marker, Subject::Transactions(index), at));
        let stale =
            compacted.stale[stale..].iter().map(|at| (Expiry::EpochStart, Subject::Branch(index), at));
        for (expiry, subject, offsets) in markers.chain(stale) {
            let description =
                format!("a follower of {} replicates a compacted log", observed.model.log(index).id);
            labels.add(Label::at_event(expiry, subject.over(offsets.clone()), observed.event, description));
        }
    }

    /// Records that a group's offsets may have expired, when it becomes active again after
    /// `offsets.retention.minutes` without members (KIP-211).
    fn expire(&self, group: &Arc<str>, Observed { event, model, .. }: Observed<'_>, labels: &mut Labels) {
        let cause = Cause::StateExpired(Expiry::Offsets {
            minutes: model.config().broker().offsets_retention.as_secs() / 60,
        });
        let rejoin = format!("group {group} is active again, and its offsets may have expired");
        let earlier = 0..event.event as i64;
        let expired =
            Label::at_event(cause, Subject::Membership(group.clone()).over(earlier.clone()), event, rejoin);
        for (key, _) in
            model.commits_of(group).filter(|(key, _)| !self.offset_expiry.is_within_retention(key, model))
        {
            let commits = Subject::Commits(group.clone(), Some(key.1.clone())).over(earlier.clone());
            labels.add(expired.derive(commits));
            if let Some(input) = input_from(group, &key.1, 0, model) {
                labels.add(expired.derive(input).once_at(event.event));
            }
        }
        labels.add(expired);
    }
}

/// Records the tombstones that the cleaner has removed as the last record of their keys. `tombstones-seen`
/// checks the time.
fn expire_tombstones(index: usize, Observed { event, step, model }: Observed<'_>, labels: &mut Labels) {
    let log = model.log(index);
    let subject = Subject::Tombstones(index);
    let configs = model.past_topic_configs(&log.id.partition.topic).iter();
    let Some(ms) = configs.map(|config| config.delete_retention_ms).min() else { return };
    if model.config().has_external_clients {
        return;
    }
    for (record, status) in &step.removed {
        let (RecordKind::Tombstone { .. }, RecordStatus::Latest, Some(host)) =
            (record.kind, status, event.host)
        else {
            continue;
        };
        let first = labels.of(&subject).next().map(|first| first.derive(subject.clone().at(record.offset)));
        labels.add(first.unwrap_or_else(|| {
            let expiry =
                Expiry::Tombstone { ms, is_clock_ahead: model.clock_gain_of(host).as_millis() as i64 > ms };
            let description = format!("{} removes tombstones of {}", model.name(host), log.id);
            Label::at_event(expiry, subject.clone().at(record.offset), event, description)
        }));
    }
}

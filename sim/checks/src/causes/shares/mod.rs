//! Causes in share groups (KIP-932).
//!
//! | file | contents |
//! |---|---|
//! | `loads.rs` | state that was never stored, or is stale |
//! | `discards.rs` | records that reach the delivery limit, and dead letters that are dropped |

mod discards;
mod loads;

use broker::trace::Observation;
use plan::history::HistoryEvent;
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{EndOfRun, Model, ShareKey};

use crate::anomaly::{AnomalyKind, ReaderClass, Subject};
use crate::causes::behaviour::{ABORTED, DUPLICATED, Explains, LOST, UNREAD};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

/// The offsets of a share-partition that its group does not get.
fn reads((group, log): &ShareKey) -> Subject {
    Subject::Reads(*log, ReaderClass::Group(group.clone()))
}

#[derive(Debug, Default)]
pub struct Shares {
    loads: loads::Loads,
    discards: discards::Discards,
}

impl Detector for Shares {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { event, model, .. } = observed;
        match (&event.data, event.host) {
            (EventData::Node(Observation::Share(share)), Some(broker)) => {
                let Some((key, partition)) = model.share_partition(share) else { return };
                self.loads.observe(&key, partition, broker, &share.change, observed, labels);
                self.discards.observe(&key, &share.change, observed);
            }
            (EventData::Client(HistoryEvent::Share(data)), Some(member)) => {
                self.discards.observe_member(member, data, model)
            }
            _ => {}
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        self.discards.finish(model, labels);
        let is_uncommitted =
            |id| model.config().share_groups.get(id).is_some_and(|group| !group.is_read_committed());
        for key in model.shares().partitions.keys().filter(|(id, _)| is_uncommitted(id)) {
            labels.add(Label::new(ShareCause::ReadUncommitted, reads(key).whole(), 0));
        }
    }
}

/// A documented behaviour of share groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareCause {
    /// A leader applied this `share.auto.offset.reset`, for the first time or again, because no start offset was stored.
    StartReset { policy: String, is_first: bool },
    /// Records reached this `share.delivery.count.limit`.
    DeliveryLimit { limit: i16, attempts: FailedAttempts },
    /// The dead letters of records were not written to this topic. `None`: `share.version` was below 2.
    DeadLetterDropped { topic: String, drop: Option<broker::share::DeadLetterDrop> },
    /// `share.isolation.level=read_uncommitted`.
    ReadUncommitted,
    /// A replaced leader delivered records that its successor had completed.
    StaleLeader,
    /// A repeated request initialized the state a second time.
    Reinitialized,
    /// The share coordinator deleted records that later snapshots have replaced.
    StatePruned,
}

/// Why the deliveries of a record in a share group have failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailedAttempts {
    /// It is the poison record.
    Poison,
    /// It was in a poll that failed at the poison record.
    WithPoison,
    /// A client acquired it while it renewed other records, and did not return it (KIP-1222).
    Hidden,
    /// Its last lock expired.
    Expired,
    /// Its last holder released it.
    Released,
    /// The session or the connection of its last holder closed.
    Closed,
}

impl Behaviour for ShareCause {
    const SITUATIONS: &[CauseRow] = &[
        CauseRow {
            kind: CauseKind::CommittedSuffixLost,
            recorded_when: "The same, in a partition that a share group reads or in which its coordinators store it.",
            source: "KIP-932",
        },
        CauseRow {
            kind: CauseKind::Retention,
            recorded_when: "The log start offset of `__share_group_state` advances.",
            source: "KIP-932",
        },
        CauseRow {
            kind: CauseKind::StaleAuthority,
            recorded_when: "A leader delivers records that a share group has acknowledged in a later leader epoch. Or a \
                share coordinator gets a second initialization with the same state epoch.",
            source: "KIP-932",
        },
        CauseRow {
            kind: CauseKind::ShareStartReset,
            recorded_when: "A leader loads a share-partition with `latest` or `by_duration`, and no write of its start offset \
                has succeeded. Not in a partition that was added to a topic for which the group already had state.",
            source: "KIP-932, `share.auto.offset.reset`",
        },
        CauseRow {
            kind: CauseKind::DeliveryLimit,
            recorded_when: "A delivery in a share group fails, and the record's count has reached `share.delivery.count.limit`.",
            source: "KIP-932",
        },
        CauseRow {
            kind: CauseKind::DeadLetterDropped,
            recorded_when: "A leader gives up a dead letter, or `share.version` is 1.",
            source: "KIP-1191",
        },
    ];

    fn kind(&self) -> CauseKind {
        match self {
            ShareCause::StartReset { .. } => CauseKind::ShareStartReset,
            ShareCause::DeliveryLimit { .. } => CauseKind::DeliveryLimit,
            ShareCause::DeadLetterDropped { .. } => CauseKind::DeadLetterDropped,
            ShareCause::ReadUncommitted => CauseKind::ClientSetting,
            ShareCause::StaleLeader | ShareCause::Reinitialized => CauseKind::StaleAuthority,
            ShareCause::StatePruned => CauseKind::Retention,
        }
    }

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self {
            ShareCause::StartReset { .. } => &[&[(Unread, UNREAD)]],
            ShareCause::DeliveryLimit { .. } => &[&[(Unread, UNREAD), (Duplicate, DUPLICATED)]],
            ShareCause::DeadLetterDropped { .. } => &[&[(Unread, LOST)]],
            ShareCause::ReadUncommitted => &[&[(AbortedRead, ABORTED)]],
            ShareCause::StaleLeader | ShareCause::Reinitialized => &[&[(Duplicate, DUPLICATED)]],
            ShareCause::StatePruned => &[&[(Removed, None)]],
        }
    }

    fn text(&self) -> String {
        match self {
            ShareCause::StartReset { policy, is_first: true } => format!(
                "share.auto.offset.reset={policy} applied at the first fetch, after they were written"
            ),
            ShareCause::StartReset { policy, .. } => format!(
                "share.auto.offset.reset={policy} applied again, because the start offset is not stored before the first acknowledgement"
            ),
            ShareCause::DeliveryLimit { limit, attempts } => {
                let how = match attempts {
                    FailedAttempts::Poison => "by the poison record",
                    FailedAttempts::WithPoison => "in polls that failed at a poison record",
                    FailedAttempts::Hidden => {
                        "before any application saw them: polls that renewed locks had acquired and hidden them"
                    }
                    FailedAttempts::Expired => "after their locks had expired",
                    FailedAttempts::Released => {
                        "after members had released them, with no backoff between deliveries"
                    }
                    FailedAttempts::Closed => {
                        "after their holders had stopped or lost their connections, which counts as a failed delivery"
                    }
                };
                format!("share.delivery.count.limit={limit} was reached {how}")
            }
            ShareCause::DeadLetterDropped { topic, drop: None } => {
                format!("share.version=1 ignores the dead-letter topic {topic}")
            }
            ShareCause::DeadLetterDropped { topic, drop: Some(drop) } => {
                format!("their dead letters in {topic} were dropped: {}", plan::trace::describe_drop(*drop))
            }
            ShareCause::ReadUncommitted => "share.isolation.level=read_uncommitted".to_owned(),
            ShareCause::StaleLeader => {
                "a stale leader delivered records that had been acknowledged to its successor".to_owned()
            }
            ShareCause::Reinitialized => {
                "a delayed request initialized the state of a share group again".to_owned()
            }
            ShareCause::StatePruned => "the share coordinator pruned its topic".to_owned(),
        }
    }
}

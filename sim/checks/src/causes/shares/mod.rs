//! Causes in share groups (KIP-932).
//!
//! | file | contents |
//! |---|---|
//! | `stored_state.rs` | state that was never stored, was lost or is stale, and offsets that are reused |
//! | `discards.rs` | records that reach the delivery limit, and dead letters that are dropped |
//! | `blocked.rs` | members that exit, and groups that cannot make progress |

mod blocked;
mod discards;
mod stored_state;

use broker::trace::Observation;
use plan::history::{HistoryEvent, ShareMemberEvent};
use plan::trace::{EventData, WorldEvent};
use reports::model::CauseKind;
use state::{EndOfRun, Model, ShareKey};

use crate::anomaly::{AnomalyKind, ReaderClass, Subject};
use crate::causes::behaviour::{ABORTED, DUPLICATED, Explains, LOST, UNREAD, same_variant};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Observed, Taint, Taints};

/// The offsets of a share-partition that its group does not get.
fn reads((group, log): &ShareKey) -> Subject {
    Subject::Reads(*log, ReaderClass::Group(group.clone()))
}

#[derive(Debug, Default)]
pub struct Shares {
    state: stored_state::StoredState,
    discards: discards::Discards,
}

impl Detector for Shares {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        if let Some(branch) = context.branch {
            self.state.on_fork(taints.get(branch).clone(), observed, taints);
        }
        let Observed { event, model, .. } = observed;
        match (&event.data, event.host) {
            (EventData::Node(Observation::Share(share)), Some(broker)) => {
                let Some((key, partition)) = model.share_partition(share) else { return };
                self.state.observe((&key, partition), (broker, &share.change), observed, taints);
                self.discards.observe(&key, &share.change, observed);
            }
            (EventData::World(WorldEvent::Started { .. }), Some(host)) => {
                self.state.on_started(host, observed)
            }
            (
                EventData::Client(HistoryEvent::Share(ShareMemberEvent::Assigned { partitions, .. })),
                Some(member),
            ) => self.state.on_assigned(member, partitions, model),
            (EventData::Client(HistoryEvent::Share(data)), Some(member)) => {
                self.discards.observe_member(member, data, model)
            }
            _ => {}
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, taints: &mut Taints) {
        self.discards.finish(model, taints);
        let is_uncommitted =
            |id| model.config().share_groups.get(id).is_some_and(|group| !group.is_read_committed());
        for key in model.shares().partitions.keys().filter(|(id, _)| is_uncommitted(id)) {
            taints.add(Taint::new(ShareCause::ReadUncommitted, reads(key).whole(), 0));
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
            scope: "In a partition that it reads: the offsets from the first lost one on that the group had completed or \
                passed. In `__share_group_state`: the writes from the first lost one on. In `__consumer_offsets`: the \
                group's members if its first record is lost, and the share-partitions whose initialization is lost.",
            closes: "Never.",
            explains: "New records at reused offsets that are never delivered, deliveries after an acknowledgement, members \
                that exit, a group that stalls",
            source: "KIP-932",
        },
        CauseRow {
            kind: CauseKind::Retention,
            recorded_when: "The log start offset of `__share_group_state` advances.",
            scope: "The removed offsets.",
            closes: "Never.",
            explains: "The removal, and no effect on a share group",
            source: "KIP-932",
        },
        CauseRow {
            kind: CauseKind::StaleAuthority,
            recorded_when: "A leader delivers records that a share group has acknowledged in a later leader epoch. Or a \
                share coordinator gets a second initialization with the same state epoch.",
            scope: "That delivery; the acknowledgements before the initialization.",
            closes: "Delivery: same event. Otherwise never.",
            explains: "Deliveries after an acknowledgement",
            source: "KIP-932",
        },
        CauseRow {
            kind: CauseKind::ShareStartReset,
            recorded_when: "A leader loads a share-partition with `latest` or `by_duration`, and no write of its start offset \
                has succeeded. Not in a partition that was added to a topic for which the group already had state.",
            scope: "For that group, the committed offsets below the new start offset.",
            closes: "Never.",
            explains: "Unread records",
            source: "KIP-932, `share.auto.offset.reset`",
        },
        CauseRow {
            kind: CauseKind::DeliveryLimit,
            recorded_when: "A delivery in a share group fails, and the record's count has reached `share.delivery.count.limit`.",
            scope: "That record. In a group with a dead-letter topic, only if its dead letter was written.",
            closes: "Never.",
            explains: "Unread records; dead letters of records that were processed",
            source: "KIP-932",
        },
        CauseRow {
            kind: CauseKind::DeadLetterDropped,
            recorded_when: "A leader gives up a dead letter, for a reason that the plan and the logs confirm; or \
                `share.version` is 1.",
            scope: "That record, unless another attempt has written its dead letter.",
            closes: "Never.",
            explains: "Lost records",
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

    fn is_similar_to(&self, other: &Self) -> bool {
        match (self, other) {
            (
                ShareCause::DeliveryLimit { attempts: a, .. },
                ShareCause::DeliveryLimit { attempts: b, .. },
            ) => a == b,
            _ => same_variant(self, other),
        }
    }
}

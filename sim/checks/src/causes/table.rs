//! Which cause may explain which kind of anomaly. This is the only such table.

use broker::defects::TieringDefect;
use reports::model::Anomaly as Harm;

use super::cause::{
    AbortReason, BlockReason, Carryover, Cause, ClientSetting, Expiry, OffsetChange, QueryRule, ShareCause,
    StaleRole,
};
use super::mirror::MirrorCause;
use crate::anomaly::AnomalyKind::{self, *};

/// A kind of anomaly, and how a report lists it. `None`: it is only counted, because it harms no application
/// or another check lists the same harm.
type Entry = (AnomalyKind, Option<Harm>);

const LOST: Option<Harm> = Some(Harm::Lost);
const DUPLICATED: Option<Harm> = Some(Harm::Duplicated);
const REORDERED: Option<Harm> = Some(Harm::Reordered);
const UNREAD: Option<Harm> = Some(Harm::Unread);
const ABORTED: Option<Harm> = Some(Harm::Aborted);
const FAILED: Option<Harm> = Some(Harm::Failed);

/// The kinds of anomaly that can result when a client stops making progress.
const NO_PROGRESS: &[Entry] =
    &[(Stalled, None), (Unassigned, None), (Unread, UNREAD), (OutputNotProduced, None)];

/// The ways in which the state or the results of a stream application can be wrong.
const WRONG_RESULTS: &[Entry] = &[
    (Duplicate, DUPLICATED),
    (MissingResult, LOST),
    (StaleResult, LOST),
    (ChangedResult, LOST),
    (Conflict, None),
];

/// What follows when a retry is appended as a new batch. A stream application's last row of a key may then be
/// an old one.
const RETRY_APPENDED: &[Entry] = &[
    (Duplicate, DUPLICATED),
    (Reordered, REORDERED),
    (Conflict, None),
    (StaleResult, LOST),
    (ChangedResult, LOST),
];

/// What follows when a group and its offsets are removed.
const OFFSETS_REMOVED: &[Entry] = &[
    (OffsetMissing, None),
    (OlderOffsetMissing, None),
    (Rewind, None),
    (Duplicate, DUPLICATED),
    (ChangedResult, LOST),
];

fn row(cause: &Cause) -> &'static [&'static [Entry]] {
    match cause {
        Cause::CommittedSuffixLost(_) => &[
            &[(Lost, LOST), (Incomplete, None), (Rewind, None), (Skipped, None), (Exited, None)],
            &[
                (OffsetRewound, LOST),
                (Uncommitted, LOST),
                (OffsetMissing, LOST),
                (OlderOffsetMissing, None),
                (AbortedRead, ABORTED),
                (OutputNotDelivered, LOST),
            ],
            WRONG_RESULTS,
            NO_PROGRESS,
        ],
        Cause::WeakAck(_) | Cause::SentOnDroppedConnection(_) => &[&[(Lost, LOST)]],
        Cause::Retention(_) => &[&[
            (Removed, None),
            (Lost, LOST),
            (LostAfterRead, None),
            (Unread, LOST),
            (Skipped, None),
            (OutputNotProduced, None),
            (OutputNotDelivered, None),
        ]],
        Cause::DeletedByRequest(_) => &[
            &[
                (Removed, None),
                (Lost, LOST),
                (LostAfterRead, LOST),
                (OffsetMissing, None),
                (OlderOffsetMissing, None),
                (Exited, None),
            ],
            &[(Skipped, None), (OutputNotDelivered, None), (Unread, None), (OutputNotProduced, None)],
            &[(NotUploaded, None), (InNoTier, None)],
        ],
        Cause::TopicReplaced(_, Carryover::PartitionCount) => &[&[(Reordered, REORDERED), (Conflict, None)]],
        Cause::TopicReplaced(..) => {
            &[&[(Duplicate, DUPLICATED), (Skipped, None), (OutputNotDelivered, None)], NO_PROGRESS]
        }
        Cause::StaleAuthority(StaleRole::Leader) => &[&[(Rewind, None)]],
        Cause::StaleAuthority(StaleRole::ChangelogLeader) => &[WRONG_RESULTS],
        Cause::StaleAuthority(StaleRole::Coordinator) => &[&[
            (OffsetRewound, None),
            (OffsetMissing, None),
            (OlderOffsetMissing, None),
            (Duplicate, DUPLICATED),
            (ChangedResult, LOST),
        ]],
        Cause::StaleAuthority(StaleRole::UnpersistedMember | StaleRole::LateJoin) => {
            &[&[(Exited, None)], NO_PROGRESS]
        }
        Cause::Mirror(cause) => of_mirror(cause),
        Cause::SequenceReset(_) => &[RETRY_APPENDED],
        Cause::ClientSetting(setting) => of_setting(setting),
        Cause::SendFailed(_) => &[&[(Failed, FAILED), (Rejected, None), (Exited, None)], NO_PROGRESS],
        Cause::StateExpired(expiry) => of_expiry(*expiry),
        Cause::Repartitioned(_) | Cause::PartialMetadata(_) => {
            &[&[(Reordered, REORDERED), (Conflict, None), (Exited, None)], NO_PROGRESS]
        }
        Cause::NoEligibleLeader { .. } => &[&[(Lost, LOST), (OutputNotDelivered, None)], NO_PROGRESS],
        Cause::Blocked(BlockReason::OutOfService(_)) | Cause::ResentWrite { .. } => &[
            &[(Unavailable, Some(Harm::Unavailable)), (Unresolved, FAILED), (OutputNotDelivered, None)],
            NO_PROGRESS,
        ],
        Cause::Blocked(BlockReason::ReplicationThrottle { .. }) => &[&[(Lagging, Some(Harm::Unreplicated))]],
        // The group cannot get past the record, but it still rebalances.
        Cause::Blocked(BlockReason::PoisonRecord { .. } | BlockReason::InvalidTimestamps(_)) => &[&[
            (Unresolved, FAILED),
            (Exited, None),
            (Stalled, None),
            (Unread, UNREAD),
            (OutputNotProduced, None),
        ]],
        Cause::Blocked(_) => &[&[(Unresolved, FAILED), (Exited, None)], NO_PROGRESS],
        Cause::MetadataLost { .. } | Cause::MigrationBrokeDown(_) => &[&[(Lost, LOST), (Incomplete, None)]],
        Cause::OffsetsReset(_, OffsetChange::GroupDeleted { reset_policy: None }) => &[OFFSETS_REMOVED],
        Cause::OffsetsReset(..) => {
            &[&[(Unread, UNREAD), (OutputNotProduced, None), (Duplicate, DUPLICATED), (ChangedResult, LOST)]]
        }
        Cause::ShareGroup(cause) => match cause {
            ShareCause::StartReset { .. } => &[&[(Unread, UNREAD)]],
            ShareCause::DeliveryLimit { .. } => &[&[(Unread, UNREAD), (Duplicate, DUPLICATED)]],
            ShareCause::DeadLetterDropped { .. } => &[&[(Unread, LOST)]],
            ShareCause::ReadUncommitted => &[&[(AbortedRead, ABORTED)]],
            ShareCause::StaleLeader | ShareCause::Reinitialized => &[&[(Duplicate, DUPLICATED)]],
            ShareCause::StatePruned => &[&[(Removed, None)]],
        },
        Cause::Tiering(TieringDefect::DivergentRead) => &[
            &[(Misread, UNREAD), (Skipped, None), (Unread, None), (Rewind, None), (AbortedRead, ABORTED)],
            &[(OutputNotProduced, None), (OutputNotDelivered, None)],
            WRONG_RESULTS,
        ],
        Cause::Tiering(_) => &[
            &[(InNoTier, LOST), (NotUploaded, None), (Removed, None), (Lost, None), (LostAfterRead, None)],
            &[(Rewind, None), (OutputNotDelivered, None)],
            NO_PROGRESS,
        ],
        Cause::SegmentsForgotten => &[
            &[(Removed, None), (Lost, LOST), (LostAfterRead, LOST)],
            &[(Skipped, None), (Rewind, None), (OutputNotDelivered, None)],
            NO_PROGRESS,
        ],
        Cause::DiskDamaged => &[&[(Damaged, Some(Harm::Damaged))]],
        Cause::QuerySemantics(QueryRule::Row(_)) => &[WRONG_RESULTS],
        Cause::QuerySemantics(QueryRule::Malformed(_)) => &[&[(Unread, UNREAD)]],
    }
}

fn of_setting(setting: &ClientSetting) -> &'static [&'static [Entry]] {
    match setting {
        ClientSetting::NotIdempotent { may_duplicate: false, .. } => &[&[(Reordered, REORDERED)]],
        ClientSetting::NotIdempotent { may_reorder: false, .. } => &[&[(Duplicate, DUPLICATED)]],
        ClientSetting::NotIdempotent { .. } => &[&[(Duplicate, DUPLICATED), (Reordered, REORDERED)]],
        ClientSetting::Partitioners(_) => &[&[(Reordered, REORDERED)]],
        ClientSetting::Aborted(AbortReason::Error(_)) => &[&[(Uncommitted, FAILED)]],
        ClientSetting::Aborted(_) => &[&[(Uncommitted, LOST)]],
        ClientSetting::Resend => &[&[(Resent, DUPLICATED)]],
        ClientSetting::OffsetReset { .. } | ClientSetting::EarlyCommit | ClientSetting::OutOfOrderCommit => {
            &[&[(Unread, UNREAD), (OutputNotProduced, None)]]
        }
        ClientSetting::PositionMoved => &[&[(Unread, UNREAD)]],
        ClientSetting::ReadUncommitted => &[&[(AbortedRead, ABORTED)]],
        ClientSetting::AtLeastOnce | ClientSetting::Rewound => {
            &[&[(Duplicate, DUPLICATED), (ChangedResult, LOST)]]
        }
        ClientSetting::ZombieWrite { is_in_changelog: false } => &[&[(StaleResult, LOST)]],
        ClientSetting::ZombieWrite { is_in_changelog: true } => {
            &[&[(StaleResult, LOST), (MissingResult, LOST)]]
        }
    }
}

fn of_mirror(cause: &MirrorCause) -> &'static [&'static [Entry]] {
    use MirrorCause::*;
    match cause {
        CopiedAfterFailure(_) | CopiedByReplacedTask | RetryOvertaken => &[&[(Reordered, REORDERED)]],
        SitesLost
        | CopyDeleted
        | SiteLost(_)
        | NotDiscovered { .. }
        | NoTask
        | TargetStalled { .. }
        | SourceDeleted
        | Override(_)
        | TaskFailed(_)
        | TransactionFailed { .. } => &[&[(Lost, LOST)]],
        NotMirrored(_) | Blocked(_) | CopyExpired(_) => &[&[(Lost, LOST), (Unread, UNREAD)]],
        OffsetsReused { .. } => &[&[(Lost, LOST), (Reordered, REORDERED), (Skipped, None), (Unread, UNREAD)]],
        TargetLost { .. } => &[&[
            (Lost, LOST),
            (Duplicate, DUPLICATED),
            (Reordered, REORDERED),
            (Skipped, None),
            (Unread, UNREAD),
        ]],
        Restarted { .. } | Retried | Reset => &[&[(Duplicate, DUPLICATED)]],
        Overtaken => &[&[(Skipped, None), (Unread, UNREAD)]],
        MarkerLost | ReadUncommitted => &[&[(AbortedRead, ABORTED)]],
        NoOffset { .. }
        | GroupReset { .. }
        | GroupStayed(_)
        | Unmovable(_)
        | OnOtherSite(_)
        | SharedTopic(_)
        | StaleOffset(_)
        | GoneBeforeRead(_) => &[&[(Unread, UNREAD)]],
        GroupMoved => &[&[(Stalled, None), (Unassigned, None), (Unread, None)]],
    }
}

fn of_expiry(expiry: Expiry) -> &'static [&'static [Entry]] {
    match expiry {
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

/// Returns the entry for this kind of anomaly in the row of a cause; `None` if the cause cannot explain it.
pub(super) fn lookup(cause: &Cause, kind: AnomalyKind) -> Option<&'static Entry> {
    row(cause).iter().copied().flatten().find(|(listed, _)| *listed == kind)
}

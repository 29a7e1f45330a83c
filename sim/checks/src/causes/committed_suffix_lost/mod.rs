//! `committed-suffix-lost`: a leader lacks committed records, after more faults than the configuration protects against.

use reports::model::CauseKind;
use state::UnnoticedRestart;

use crate::anomaly::AnomalyKind;
use crate::causes::behaviour::{
    ABORTED, CauseDescription, Explains, LOST, NO_PROGRESS, WRONG_RESULTS, plain, same_variant, text,
};
use crate::causes::{Behaviour, CauseRow};

pub mod budget;
pub mod coordinators;
pub mod forks;

/// The reason why the configuration allows a leader to lack committed records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossReason {
    /// An unclean election that the configuration enables.
    UncleanElection,
    /// An unclean election that an operator requested. With `copies` of each record of the log with this
    /// index, a complete replica would have been available.
    RequestedElection { log: usize, copies: usize },
    /// The leader committed records under an old `min.insync.replicas` that had since been raised.
    MinIsrRaised,
    /// In ZooKeeper mode, the leader no longer waited for an ISR member that a reassignment was removing.
    Released,
    /// The last member of the ISR lost records, without eligible leader replicas.
    LastInSync { has_lost_disk: bool, remedy: LossRemedy },
    /// In ZooKeeper mode, a replica that had lost records was in the ISR after its restart.
    Unnoticed { restart: state::UnnoticedRestart, remedy: LossRemedy },
    /// Every replica that was required to have the records lost them.
    AllCopies { copies: CopyLimit, replicas: usize, failure: StorageFailure, remedy: LossRemedy },
    /// No replica was eligible, and the last known leader had lost records.
    LastKnownLeader { has_unregistered: bool, failure: StorageFailure, remedy: LossRemedy },
}

/// Why so few copies of committed records existed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyLimit {
    /// `min.insync.replicas` requires this many copies.
    Required(usize),
    /// No number of copies was enough: every replica lost its disk.
    NoneLeft,
    /// A reassignment left this many replicas.
    Reassigned(usize),
    /// A change of this setting cleared the eligible leader replicas.
    ClearedBy(&'static str),
}

/// The kind of failure in which the replicas lost records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StorageFailure {
    Power,
    Disk,
    DiskOrPower,
    SyncedData,
}

/// The change that would have prevented a loss through crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossRemedy {
    Flush,
    FlushOnReliableDisks,
    ChangeLater,
    Reassign(usize),
    /// Replacing a disk only when the replicas of the previous one are back in the ISR.
    AwaitIsr,
    /// Keeping `copies` copies of each committed record of the partition whose log index is `log`.
    Copies {
        log: usize,
        copies: usize,
    },
}

impl Behaviour for LossReason {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::CommittedSuffixLost,
        recorded_when: "A leader lacks committed records for a reason that Kafka permits: an unclean \
                election was enabled or requested, too many replicas lost data, or `min.insync.replicas` was \
                raised and the leader had not yet applied the change. In ZooKeeper mode also: a replica that \
                lost data is in the ISR after its restart, because the controller changed meanwhile or the \
                leader had proposed it before; or the leader has committed records without an ISR member that \
                a reassignment is about to remove.",
        scope: "The lost offsets of the partition, up to the leader epoch of the lost records. Also the \
                state stored at those offsets: offset commits, group membership, transaction markers and \
                transaction state.",
        closes: "When no replica holds the lost records, the log has grown past them, and no client can \
                still receive them. Earlier for a consumer that has set its position, or a producer whose \
                earlier sends have completed. For lost transaction state: after two commits in the last lost \
                producer epoch or a later one. For other state in the lost records: never.",
        explains: "Lost records, incomplete replicas, offsets that move backwards or are skipped, lost \
                commits, duplicates, aborted reads, wrong stream results, clients that exit or stall",
        source: "KIP-966, `unclean.leader.election.enable`",
    }];

    const LIMITS: &[&str] = &[
        "**Lost transaction state** covers all records and commits of that producer until two further \
        transactions have committed.",
    ];

    fn kind(&self) -> CauseKind {
        CauseKind::CommittedSuffixLost
    }

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[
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
        ]
    }

    fn text(&self) -> CauseDescription {
        match *self {
            LossReason::RequestedElection { .. } => {
                plain("an unclean leader election requested by an operator")
            }
            LossReason::UncleanElection => plain("unclean.leader.election.enable=true"),
            LossReason::Released => plain(
                "a replica that a reassignment was removing was still in the ISR, although the leader no \
             longer waited for it (a defect of Kafka 3.9)",
            ),
            LossReason::MinIsrRaised => text(
                "min.insync.replicas was raised, but the leader had not yet applied the change",
                "raising min.insync.replicas while all replicas are in sync",
            ),
            LossReason::LastInSync { has_lost_disk: true, remedy } => {
                crash_loss("the last in-sync replica lost its disk", remedy)
            }
            LossReason::LastInSync { has_lost_disk: false, remedy } => {
                crash_loss("power loss of the last in-sync replica", remedy)
            }
            LossReason::Unnoticed { restart: UnnoticedRestart::NewController, remedy } => crash_loss(
                "a replica that had lost records stayed in the ISR, because it was back before a new controller took over",
                remedy,
            ),
            LossReason::Unnoticed { restart: UnnoticedRestart::StaleProposal, remedy } => crash_loss(
                "a replica lost records while it was being added to the ISR, which ZooKeeper mode does not detect (KIP-903)",
                remedy,
            ),
            LossReason::Unnoticed { restart: UnnoticedRestart::StaleRequest, remedy } => crash_loss(
                "a migrating broker that had lost records took its old role before it had registered with the KRaft quorum again",
                remedy,
            ),
            LossReason::AllCopies { copies, replicas, failure: medium, remedy } => {
                crash_loss(all_copies(copies, replicas, medium), remedy)
            }
            LossReason::LastKnownLeader { has_unregistered, failure, remedy } => {
                let events = if has_unregistered {
                    "unclean shutdowns and unregistrations"
                } else {
                    "unclean shutdowns"
                };
                let lost = match failure {
                    StorageFailure::SyncedData => "a disk that lost synced data",
                    StorageFailure::Disk | StorageFailure::DiskOrPower => "lost its disk",
                    StorageFailure::Power => "lost unsynced records",
                };
                let reason = format!(
                    "no replica was known to be complete after as many {events} as min.insync.replicas, and the last known \
                 leader had {lost}"
                );
                crash_loss(reason, remedy)
            }
        }
    }

    fn is_similar_to(&self, other: &Self) -> bool {
        use LossReason::{AllCopies, LastInSync, LastKnownLeader};
        match (self, other) {
            (LastInSync { has_lost_disk: a, .. }, LastInSync { has_lost_disk: b, .. }) => a == b,
            (LastKnownLeader { failure: a, .. }, LastKnownLeader { failure: b, .. }) => a == b,
            (AllCopies { failure: a, copies, .. }, AllCopies { failure: b, copies: others, .. }) => {
                a == b && same_variant(copies, others)
            }
            _ => same_variant(self, other),
        }
    }
}

fn all_copies(copies: CopyLimit, replicas: usize, medium: StorageFailure) -> String {
    let enough = match copies {
        CopyLimit::NoneLeft => return format!("all {replicas} replicas lost their disk"),
        CopyLimit::ClearedBy(setting) => format!("{setting} changed while replicas were out of sync"),
        CopyLimit::Reassigned(1) => "a reassignment left 1 copy".to_owned(),
        CopyLimit::Reassigned(count) => format!("a reassignment left {count} copies"),
        CopyLimit::Required(1) => "1 copy was enough for acks=all".to_owned(),
        CopyLimit::Required(count) => format!("{count} copies were enough for acks=all"),
    };
    let medium = match medium {
        StorageFailure::Power => "power",
        StorageFailure::Disk => "disk",
        StorageFailure::DiskOrPower => "disk or power",
        StorageFailure::SyncedData => "power, with a disk that lost synced data",
    };
    match replicas {
        1 => format!("{enough}, and 1 replica lost its {medium}"),
        many => format!("{enough}, and {many} replicas lost their {medium}"),
    }
}

fn crash_loss(reason: impl Into<String>, remedy: LossRemedy) -> CauseDescription {
    match remedy {
        LossRemedy::Flush | LossRemedy::Copies { .. } => plain(reason),
        LossRemedy::FlushOnReliableDisks => {
            text(reason, "flush.messages=1 on disks that do not lose synced data")
        }
        LossRemedy::AwaitIsr => text(
            "the replicas' disks were wiped one after another, before the previous broker had caught up",
            "waiting for a full ISR before the next broker stops, or persistent volumes",
        ),
        LossRemedy::ChangeLater => text(reason, "postponing the config change until the ISR has recovered"),
        LossRemedy::Reassign(replicas) => text(reason, format!("a reassignment to {replicas} replicas")),
    }
}

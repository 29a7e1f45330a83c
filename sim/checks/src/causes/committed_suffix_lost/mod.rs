//! `committed-suffix-lost`: a leader lacks committed records, after more faults than the configuration protects against.

use reports::model::CauseKind;
use state::UnnoticedRestart;

use crate::anomaly::AnomalyKind;
use crate::causes::behaviour::{ABORTED, Explains, LOST, NO_PROGRESS, WRONG_RESULTS};
use crate::causes::{Behaviour, CauseRow};

pub mod budget;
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
    /// The leader needed fewer in-sync replicas than the controller, because of its own config or an earlier assignment.
    LowerMinIsrOnLeader,
    /// In ZooKeeper mode, the leader no longer waited for an ISR member that a reassignment was removing.
    Released,
    /// The last member of the ISR lost records, without eligible leader replicas.
    LastInSync { has_lost_disk: bool, crashes: CrashPattern },
    /// In ZooKeeper mode, a replica that had lost records was in the ISR after its restart.
    Unnoticed { restart: state::UnnoticedRestart, crashes: CrashPattern },
    /// Every replica that was required to have the records lost them.
    AllCopies { copies: CopyLimit, replicas: usize, failure: StorageFailure, crashes: CrashPattern },
    /// No replica was eligible, and the last known leader had lost records.
    LastKnownLeader { has_unregistered: bool, failure: StorageFailure, crashes: CrashPattern },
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

/// How the crashes came to destroy every copy of some records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashPattern {
    /// No replica had synced them.
    Unsynced,
    /// Several disks lost synced data.
    UnreliableDisks,
    /// A config change had cleared the eligible leader replicas.
    ClearedElr,
    /// This many copies failed, after a reassignment had reduced the replicas.
    Reduced { failed: usize },
    /// A disk was replaced before the replicas of the previous one were back in the ISR.
    WipedInTurn,
    /// This many copies of the log with this index failed.
    Copies { log: usize, failed: usize },
}

impl LossReason {
    /// Returns the pattern of the crashes, if crashes have caused the loss.
    pub fn crashes(self) -> Option<CrashPattern> {
        match self {
            Self::LastInSync { crashes, .. }
            | Self::Unnoticed { crashes, .. }
            | Self::AllCopies { crashes, .. }
            | Self::LastKnownLeader { crashes, .. } => Some(crashes),
            _ => None,
        }
    }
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
        source: "KIP-966, `unclean.leader.election.enable`",
    }];

    const LIMITS: &[&str] =
        &["**Lost coordinator state** labels all later harm to the groups and transactional producers \
        that the partition stores."];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[
            &[(Lost, LOST), (Incomplete, None), (Rewind, None), (Skipped, None)],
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

    fn text(&self) -> String {
        if self.crashes() == Some(CrashPattern::WipedInTurn) {
            return "the replicas' disks were wiped one after another, before the previous broker had \
                 caught up"
                .to_owned();
        }
        match *self {
            LossReason::RequestedElection { .. } => {
                "an unclean leader election requested by an operator".to_owned()
            }
            LossReason::UncleanElection => "unclean.leader.election.enable=true".to_owned(),
            LossReason::Released => {
                "a replica that a reassignment was removing was still in the ISR, although the \
                 leader no longer waited for it (a defect of Kafka 3.9)"
                    .to_owned()
            }
            LossReason::MinIsrRaised => {
                "min.insync.replicas was raised, but the leader had not yet applied the change".to_owned()
            }
            LossReason::LowerMinIsrOnLeader => {
                "the leader committed with fewer in-sync replicas than the controller's min.insync.replicas"
                    .to_owned()
            }
            LossReason::LastInSync { has_lost_disk: true, .. } => {
                "the last in-sync replica lost its disk".to_owned()
            }
            LossReason::LastInSync { has_lost_disk: false, .. } => {
                "power loss of the last in-sync replica".to_owned()
            }
            LossReason::Unnoticed { restart: UnnoticedRestart::NewController, .. } => {
                "a replica that had lost records stayed in the ISR, because it was back before a \
                 new controller took over"
                    .to_owned()
            }
            LossReason::Unnoticed { restart: UnnoticedRestart::StaleProposal, .. } => {
                "a replica lost records while it was being added to the ISR, which ZooKeeper mode \
                 does not detect (KIP-903)"
                    .to_owned()
            }
            LossReason::Unnoticed { restart: UnnoticedRestart::StaleRequest, .. } => {
                "a migrating broker that had lost records took its old role before it had \
                 registered with the KRaft quorum again"
                    .to_owned()
            }
            LossReason::AllCopies { copies, replicas, failure: medium, .. } => {
                all_copies(copies, replicas, medium)
            }
            LossReason::LastKnownLeader { has_unregistered, failure, .. } => {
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
                format!(
                    "no replica was known to be complete after as many {events} as min.insync.replicas, \
                     and the last known leader had {lost}"
                )
            }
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

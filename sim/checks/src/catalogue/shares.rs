//! The checks of share groups.

use state::CheckerConfig;

use super::{CheckDefinition, CheckKind, row};
use crate::EvidenceKind::{self, Change, Fault, Heal, Restart, Share};
use crate::properties::share;

const EVIDENCE: &[EvidenceKind] = &[Fault, Heal, Restart, Change, Share];

pub(super) const ROWS: &[CheckDefinition] = &[
    row::<share::DeliversAll>(
        "share-delivers-all",
        CheckKind::History,
        "a share group processes every record from its first start offset on, unless an application gives it up",
        "KIP-932, KIP-1191",
        EVIDENCE,
        CheckerConfig::has_share_groups,
    ),
    row::<share::AcknowledgedOnce>(
        "share-acknowledged-once",
        CheckKind::State,
        "a record is not delivered again once its holder's ACCEPT or REJECT has succeeded",
        "KIP-932",
        EVIDENCE,
        CheckerConfig::has_share_groups,
    ),
    row::<share::OneHolder>(
        "share-one-holder",
        CheckKind::State,
        "a leader gives a record to one member at a time, and only that member can acknowledge it",
        "KIP-932, KIP-1222",
        EVIDENCE,
        CheckerConfig::has_share_groups,
    ),
    row::<share::DeliveryCounts>(
        "share-delivery-counts",
        CheckKind::State,
        "a delivery count rises by one, and a record is archived when it reaches the limit and not before",
        "KIP-932, KIP-1191",
        EVIDENCE,
        CheckerConfig::has_share_groups,
    ),
    row::<share::StartOffset>(
        "share-start-offset",
        CheckKind::State,
        "the start offset of a share-partition passes only records whose delivery is complete",
        "KIP-932",
        EVIDENCE,
        CheckerConfig::has_share_groups,
    ),
    row::<share::ReadsCommitted>(
        "share-reads-committed",
        CheckKind::State,
        "a share group acquires only committed records and, with read_committed, no aborted or undecided ones",
        "KIP-932, KIP-98",
        EVIDENCE,
        CheckerConfig::has_share_groups,
    ),
];

//! The preludes, and the rows of `docs/reference/causes.md` that each brings about.

use kafkasim::checks::Cause;
use reports::model::CauseKind::{self, *};

/// A cause, and the index of one of its rows.
type Row = (CauseKind, usize);

pub struct Prelude {
    /// The file in `masking/`.
    pub name: &'static str,
    /// The prelude's duration, including the time for the cluster to recover.
    pub seconds: u64,
    pub causes: &'static [Row],
    pub needs: Needs,
}

/// What a prelude needs from a scenario.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    Topic,
    ReplicatedTopic,
    /// A replicated topic in a cluster with KRaft.
    EligibleLeaders,
    PartitionedTopic,
    Coordinator,
    ThreeControllers,
    /// A topic in a scenario with a flow from `primary` to `backup`.
    Mirror,
    /// A replicated topic in ZooKeeper mode.
    ZooKeeper,
    /// A topic in a scenario that has a share group.
    ShareGroup,
    /// A replicated topic in a cluster with tiered storage.
    TieredTopic,
}

const fn of(name: &'static str, seconds: u64, causes: &'static [Row], needs: Needs) -> Prelude {
    Prelude { name, seconds, causes, needs }
}

/// The preludes that run alone, and also one after another in this order.
pub const SEQUENCE: &[Prelude] = &[
    // First, so that it does not delete the logs to which the other causes apply.
    of("recreate-topic", 8, &[(DeletedByRequest, 0), (TopicReplaced, 0)], Needs::Topic),
    // Early, because brokers first apply retention 30 s after they start, and then every five minutes.
    of("retention", 55, &[(Retention, 0)], Needs::Topic),
    of("unclean-election", 50, &[(CommittedSuffixLost, 0)], Needs::ReplicatedTopic),
    of(
        "unclean-election-with-loss",
        50,
        &[(CommittedSuffixLost, 0), (CommittedSuffixLost, 1)],
        Needs::ReplicatedTopic,
    ),
    of("coordinator-state-lost", 58, &[(CommittedSuffixLost, 0)], Needs::Coordinator),
    of("weak-ack", 38, &[(WeakAck, 0)], Needs::ReplicatedTopic),
    of("delete-records", 10, &[(DeletedByRequest, 0)], Needs::Topic),
    of("stale-leader", 40, &[(StaleAuthority, 0)], Needs::ReplicatedTopic),
    of("delivery-timeout", 15, &[(SendFailed, 0), (SequenceReset, 0), (ClientSetting, 2)], Needs::Topic),
    // Its records have no fields, so a stream application skips them as malformed.
    of("retry-without-idempotence", 13, &[(ClientSetting, 0), (QuerySemantics, 0)], Needs::Topic),
    of("injected-error", 4, &[(ClientSetting, 0)], Needs::Topic),
    of("expired-producer", 4, &[(StateExpired, 1)], Needs::Topic),
    of("add-partitions", 13, &[(Repartitioned, 0)], Needs::Topic),
    of("no-eligible-leader", 55, &[(NoEligibleLeader, 0)], Needs::EligibleLeaders),
    of("quota", 20, &[(Blocked, 0)], Needs::Topic),
    of("controller-disk", 15, &[(MetadataLost, 0)], Needs::ThreeControllers),
    of("damaged-batch", 28, &[(DiskDamaged, 0)], Needs::ReplicatedTopic),
    of("replication-throttle", 19, &[(Blocked, 0)], Needs::ReplicatedTopic),
    of("two-partitioners", 3, &[(ClientSetting, 7)], Needs::PartitionedTopic),
    of("aborted-transaction", 5, &[(ClientSetting, 8)], Needs::Coordinator),
    // A load is not a cause, but it extends the bounds of the liveness checks.
    of("coordinator-load", 19, &[], Needs::Coordinator),
    of("poison-record", 5, &[(Blocked, 2)], Needs::Coordinator),
    of("offsets-reset", 5, &[(OffsetsReset, 0)], Needs::Coordinator),
    of("mirror-restart", 45, &[(MirroredAgain, 0), (MirrorGap, 0), (NotMirrored, 0)], Needs::Mirror),
    of("groups-fail-over", 10, &[(GroupMoved, 0)], Needs::Mirror),
    of("resent-write", 25, &[(ResentWrite, 0)], Needs::ZooKeeper),
    of("partial-metadata", 18, &[(PartialMetadata, 0)], Needs::ZooKeeper),
    of("share-start-reset", 20, &[(ShareStartReset, 0)], Needs::ShareGroup),
    of("share-discards", 10, &[(DeliveryLimit, 0), (DeadLetterDropped, 0)], Needs::ShareGroup),
    of("tiering-reenabled", 18, &[(TieringReenabled, 0), (DeletedByRequest, 1)], Needs::TieredTopic),
    of(
        "tiered-unclean-election",
        64,
        &[(DivergentRemoteRead, 0), (StaleUploadOffset, 0)],
        Needs::TieredTopic,
    ),
];

/// The preludes that run only alone.
pub const ALONE: &[Prelude] = &[
    of("reset-to-latest", 6, &[(ClientSetting, 3)], Needs::Coordinator),
    of("reset-to-earliest", 20, &[(ClientSetting, 4)], Needs::Coordinator),
    of("aborted-read", 5, &[(ClientSetting, 5)], Needs::Coordinator),
    of("stream-reads-again", 22, &[(ClientSetting, 6)], Needs::Coordinator),
    of("false-duplicate", 5, &[(SendFailed, 1)], Needs::Topic),
    of("expired-offsets", 78, &[(StateExpired, 0)], Needs::Coordinator),
    of("expired-tombstones", 18, &[(StateExpired, 2)], Needs::Coordinator),
    of("steady-load", 160, &[], Needs::Topic),
    of("member-stays-down", 4, &[(Blocked, 6)], Needs::Coordinator),
];

/// The rows without a prelude.
const WITHOUT_PRELUDE: &[Row] = &[
    // Only `serve` has external clients.
    (ClientSetting, 1),
    (SendFailed, 2),
    // `sim/tests/cases/libraries/` has a planted bug beside each behaviour of a library.
    (ClientSetting, 9),
    // The pruning of `__share_group_state` explains nothing but itself.
    (Retention, 1),
    // No check runs after a migration has broken down.
    (MetadataLost, 1),
    // These need a race inside the scenario's own share group, its migration, or its standby members.
    (StaleAuthority, 1),
    (Blocked, 1),
    (Blocked, 4),
    // It needs a lower message.max.bytes for the `__consumer_offsets` that the scenario uses too.
    (Blocked, 3),
    // These explain something only while a broker stays down or the object store stays slow.
    (Blocked, 5),
    (Blocked, 7),
];

#[test]
fn every_row_of_a_cause_has_a_prelude_or_is_listed() {
    let covered =
        Vec::from_iter(SEQUENCE.iter().chain(ALONE).flat_map(|prelude| prelude.causes.iter().copied()));
    for rows in Cause::situations().chunk_by(|row, next| row.kind == next.kind) {
        for (index, row) in rows.iter().enumerate() {
            let key = (row.kind, index);
            assert_ne!(
                covered.contains(&key),
                WITHOUT_PRELUDE.contains(&key),
                "{key:?}: {}",
                row.recorded_when
            );
        }
    }
}

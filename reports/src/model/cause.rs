//! The causes that can explain an anomaly.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! causes {
    ($($variant:ident = $name:literal, $about:literal;)+) => {
        /// A documented behaviour of Kafka that can explain an anomaly.
        /// `docs/concepts/verdicts-and-causes.md` gives the scope of each.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(rename_all = "kebab-case")]
        pub enum CauseKind { $(#[doc = $about] $variant,)+ }

        impl CauseKind {
            /// Every cause.
            pub const ALL: &[CauseKind] = &[$(CauseKind::$variant),+];

            /// Returns the causes that `[expect] accept` can name: all but `unknown`.
            pub fn acceptable() -> impl Iterator<Item = CauseKind> {
                CauseKind::ALL.iter().copied().filter(|cause| *cause != CauseKind::Unknown)
            }

            /// Returns the name used in reports and in `[expect] accept`.
            pub fn name(self) -> &'static str {
                match self { $(CauseKind::$variant => $name),+ }
            }
        }
    };
}

causes! {
    CommittedSuffixLost = "committed-suffix-lost", "A new leader lacks committed records, as the configuration allows.";
    WeakAck = "weak-ack", "Records were written with `acks=0` or `acks=1`.";
    Retention = "retention", "`retention.ms` or `retention.bytes` deleted segments.";
    Compaction = "compaction", "`cleanup.policy=compact` removed records that a stream application needed.";
    DeletedByRequest = "deleted-by-request", "An operator deleted records or a topic.";
    TopicReplaced = "topic-replaced", "A client used an offset or epoch of a deleted topic in a new topic of the same name.";
    StaleAuthority = "stale-authority", "A leader or coordinator responded after it had been replaced.";
    SequenceReset = "sequence-reset", "An idempotent producer resent in-flight batches with new sequence numbers.";
    ClientSetting = "client-setting", "A client's configuration disables a guarantee.";
    SendFailed = "send-failed", "A send timed out or was rejected by a configured limit.";
    StateExpired = "state-expired", "Offsets, producer state, a tombstone or a marker passed their retention.";
    Repartitioned = "repartitioned", "Partitions were added to a topic.";
    NoEligibleLeader = "no-eligible-leader", "A configuration change left a partition without a replica that may lead.";
    Blocked = "blocked", "A quota or a setting keeps a client or a follower from making progress.";
    MetadataLost = "metadata-lost", "The quorum lacks committed metadata that was on a replaced disk, or a migration to KRaft broke down.";
    DiskDamaged = "disk-damaged", "A batch was damaged in a segment that recovery does not check.";
    QuerySemantics = "query-semantics", "By design, Kafka Streams results differ from a batch query's.";
    OffsetsReset = "offsets-reset", "An operator reset a group's offsets or deleted the group.";
    ResentWrite = "resent-write", "The ZooKeeper controller treated a write as failed that it had sent twice, a defect of Kafka 3.9.";
    PartialMetadata = "partial-metadata", "A broker in ZooKeeper mode listed only some partitions of a topic, a defect of Kafka 3.9.";
    MarkerSkipped = "marker-skipped", "A transaction ended while one of its partitions had no leader, and got no marker there, a defect of Kafka 4.3 and 4.4.";
    KafkaHang = "kafka-hang", "A follower, a reassignment, the quorum or a group is in a state that Kafka does not leave by itself, a defect of Kafka 4.4.0.";
    NotMirrored = "not-mirrored", "Records had not reached another cluster when a site was lost, or when mirroring stopped.";
    MirrorGap = "mirror-gap", "MirrorMaker passed records that were deleted or at reused offsets, or the target lost their copies.";
    MirroredAgain = "mirrored-again", "MirrorMaker copied records again after a restart, a retry or an offset reset.";
    GroupMoved = "group-moved", "A group moved to another cluster, and continued there at another record.";
    ShareStartReset = "share-start-reset", "A share group resolved its start offset again, because nothing had stored it.";
    DeliveryLimit = "delivery-limit", "A share group archived records that had reached `share.delivery.count.limit`.";
    DeadLetterDropped = "dead-letter-dropped", "A share group archived records whose dead letters could not be written.";
    TieringReenabled = "tiering-reenabled", "Tiered storage was turned off and on, and records left the disk without an upload, a defect of Kafka 4.4.0.";
    DivergentRemoteRead = "divergent-remote-read", "A remote read returned records that an election had discarded, a defect of Kafka 4.4.0.";
    StaleUploadOffset = "stale-upload-offset", "After a truncation a replica deleted records that were not uploaded, a defect of Kafka 4.4.0.";
    Application = "application", "A real application has dropped or repeated records.";
    Unknown = "unknown", "No cause was recorded for the harm. It may be a bug in kafkasim.";
}

impl fmt::Display for CauseKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

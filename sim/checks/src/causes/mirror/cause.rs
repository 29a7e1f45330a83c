//! The behaviours of MirrorMaker 2 and of failovers, with their descriptions.

use std::sync::Arc;

use plan::ShorterRetention;
use reports::model::CauseKind;
use state::sites::MissingOffset;

use crate::anomaly::AnomalyKind;
use crate::causes::behaviour::{
    ABORTED, CauseDescription, DUPLICATED, Explains, LOST, REORDERED, UNREAD, same_variant,
};
use crate::causes::{Behaviour, CauseRow};

/// A documented behaviour of a deployment with several clusters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MirrorCause {
    /// This site was lost with records beyond the position of its flow.
    SiteLost(String),
    /// The site was lost before the flow had found the partition. It looks for partitions at this interval, in seconds.
    NotDiscovered { refresh_seconds: u64 },
    /// The site was lost while the partition had no source task, or only one on a paused node.
    NoTask,
    /// The site was lost while a task waited for the target. `has_few_replicas`: copies have fewer than three.
    TargetStalled { is_below_min_isr: bool, has_few_replicas: bool },
    /// The target has deleted copies that the source still had.
    CopyExpired(ShorterRetention),
    /// The sites of the original and of the copy were lost.
    SitesLost,
    /// No flow copies the records from this cluster to where they are needed.
    NotMirrored(String),
    /// A source task has failed with this error.
    TaskFailed(String),
    /// A source task has failed with this error, after its transaction had timed out or the target had lost its state.
    TransactionFailed { error: String, is_timeout: bool },
    /// A batch failed with this error, and the target accepted later ones. Another task filled the gap.
    CopiedAfterFailure(String),
    /// A replaced task has written records that the source had deleted before its successor could read them.
    CopiedByReplacedTask,
    /// The flow or the group cannot make progress, for this reason.
    Blocked(String),
    /// The source deleted the records before they were copied.
    SourceDeleted,
    /// The source topic was re-created, or lost committed records, and the flow kept its position.
    OffsetsReused { is_recreated: bool },
    /// The target has lost acknowledged copies, or the state of the flow. `has_few_replicas`: the copy has fewer than
    /// three replicas, or a minimum ISR of 1.
    TargetLost { has_few_replicas: bool },
    /// An operator has deleted the topic with the copies.
    CopyDeleted,
    /// A task has started from the position of the last offset flush, whose interval has this many milliseconds.
    Restarted { flush_ms: u128 },
    /// The producer, which is not idempotent, has sent a batch again.
    Retried,
    /// That producer has several requests in flight, and a later batch was appended before a retry.
    RetryOvertaken,
    /// This override of a client config skips or drops records.
    Override(String),
    /// The consumer was reset to an earlier offset.
    Reset,
    /// Older records were copied again after these, and a translation may refer to such a copy.
    Overtaken,
    /// The consumer has `isolation.level=read_uncommitted`.
    ReadUncommitted,
    /// The source lost the marker of a transaction, and then aborted the transaction.
    MarkerLost,
    /// A moved group had no offset, and applied this `auto.offset.reset`.
    NoOffset { group: Arc<str>, policy: String, why: MissingOffset },
    /// An operator had reset the offsets of a moved group.
    GroupReset { group: Arc<str>, is_rewind: bool },
    /// The group's new cluster deleted or truncated records before the group had read them.
    GoneBeforeRead(Arc<str>),
    /// A failover has moved the producers, but not this group.
    GroupStayed(Arc<str>),
    /// A failover has moved the producers of this transform, stream, share group or application, which cannot move.
    Unmovable(Arc<str>),
    /// The source was lost, and the only copies are on another site than this moved group.
    OnOtherSite(Arc<str>),
    /// The translated offset of this group passed records that producers had written between the copies.
    SharedTopic(Arc<str>),
    /// This moved group continued at the offset that it had committed in a deleted topic of the same name.
    StaleOffset(Arc<str>),
    /// A failover has moved the group away from the cluster.
    GroupMoved,
}

/// Returns what lets MirrorMaker copy a batch that was rejected with this error.
fn limits(error: &str) -> &'static str {
    let remedies = [
        ("delivery.timeout.ms", "the default producer.delivery.timeout.ms of MirrorMaker"),
        ("retries", "the default producer.retries of MirrorMaker"),
        ("RecordTooLarge", "a higher producer.max.request.size in MirrorMaker"),
        (
            "MESSAGE_TOO_LARGE",
            "a higher message.max.bytes on the target, or max.message.bytes if the copy overrides it",
        ),
        ("RECORD_LIST_TOO_LARGE", "a producer.batch.size in MirrorMaker below the segment.bytes of the copy"),
        ("INVALID_TIMESTAMP", "a higher message.timestamp.before.max.ms or message.timestamp.after.max.ms"),
    ];
    let known = remedies.into_iter().find(|(name, _)| error.contains(name));
    known.map_or("configs of the copy that admit every record of the source", |(_, remedy)| remedy)
}

impl Behaviour for MirrorCause {
    const SITUATIONS: &[CauseRow] = &[
        CauseRow {
            kind: CauseKind::NotMirrored,
            recorded_when: "A site is lost; a source task fails at a record that is too large or invalid, or because its \
                retries are limited, its transaction timed out or the target lost its state; no node of a flow \
                runs at the end, or one of its clusters stays impaired; or no flow leads to where a topic is needed.",
            scope: "The records after the last one that was copied, stored as copied or delivered. Without a flow: the topic.",
            closes: "Never.",
            explains: "Records that the target lacks, or that a moved group never receives",
            source: "KIP-382",
        },
        CauseRow {
            kind: CauseKind::MirrorGap,
            recorded_when: "The source deletes records that a flow has not passed; it reuses offsets in a re-created topic or \
                after a lost commit; or the target loses acknowledged copies or the state of the flow, or has a shorter retention.",
            scope: "The deleted records; those at the reused offsets; those whose copies or marker were lost or have expired, or that were read again.",
            closes: "Never.",
            explains: "Missing, duplicated, reordered and aborted copies; translations that skip them",
            source: "`MirrorSourceTask`",
        },
        CauseRow {
            kind: CauseKind::MirroredAgain,
            recorded_when: "Without exactly-once mode, a source task starts again or its producer retries. In any mode, the \
                task's consumer is reset, or the target rejects a batch.",
            scope: "The rejected batch. The deleted records that only a replaced task had read. The records that were read or sent twice and, with one node, were not stored as copied. For a translation: the \
                records whose last copy precedes a repeated copy of an older one.",
            closes: "Never.",
            explains: "Duplicated and reordered copies; translations that skip records",
            source: "`offset.flush.interval.ms`, KIP-618",
        },
        CauseRow {
            kind: CauseKind::GroupMoved,
            recorded_when: "A failover moves a group. It applies `auto.offset.reset` there, an operator has reset it, its new \
                cluster deletes records or has kept its offset in a deleted topic, or its translated offset passes that cluster's own records. Or a failover moves only its producers.",
            scope: "On the old cluster, what the group had not passed. On the new one, the records below the position, the \
                records to replay, or the deleted ones. For a group that stays, the records of the other cluster.",
            closes: "Never.",
            explains: "Unread records",
            source: "KIP-545",
        },
    ];

    fn kind(&self) -> CauseKind {
        use MirrorCause::*;
        match self {
            SitesLost
            | SiteLost(_)
            | NotDiscovered { .. }
            | NoTask
            | TargetStalled { .. }
            | NotMirrored(_)
            | OnOtherSite(_)
            | TaskFailed(_)
            | TransactionFailed { .. }
            | Blocked(_) => CauseKind::NotMirrored,
            CopyDeleted
            | SourceDeleted
            | MarkerLost
            | OffsetsReused { .. }
            | TargetLost { .. }
            | CopyExpired(_) => CauseKind::MirrorGap,
            CopiedAfterFailure(_)
            | CopiedByReplacedTask
            | Restarted { .. }
            | Retried
            | Reset
            | RetryOvertaken
            | Overtaken => CauseKind::MirroredAgain,
            Override(_) | ReadUncommitted => CauseKind::ClientSetting,
            NoOffset { .. }
            | GroupReset { .. }
            | GroupStayed(_)
            | Unmovable(_)
            | SharedTopic(_)
            | StaleOffset(_)
            | GoneBeforeRead(_)
            | GroupMoved => CauseKind::GroupMoved,
        }
    }

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        use MirrorCause::*;
        match self {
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
            OffsetsReused { .. } => {
                &[&[(Lost, LOST), (Reordered, REORDERED), (Skipped, None), (Unread, UNREAD)]]
            }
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

    fn text(&self) -> CauseDescription {
        use MirrorCause::*;
        let (reason, suggestion) = match self {
            SiteLost(site) => (
                format!(
                    "the site {site} was lost before MirrorMaker, which is asynchronous, had copied them"
                ),
                None,
            ),
            NotDiscovered { refresh_seconds } => (
                format!(
                    "the site was lost before MirrorMaker had found their partition (refresh.topics.interval.seconds={refresh_seconds})"
                ),
                Some("a lower refresh.topics.interval.seconds"),
            ),
            NoTask => (
                "the site was lost while no node of MirrorMaker ran a task for their partition".to_owned(),
                Some("a faster recovery of the node; another node takes over after at most session.timeout.ms plus scheduled.rebalance.max.delay.ms"),
            ),
            TargetStalled { is_below_min_isr, has_few_replicas } => (
                format!(
                    "the site was lost while the target did not accept MirrorMaker's writes{}",
                    if *is_below_min_isr { " (NOT_ENOUGH_REPLICAS)" } else { "" }
                ),
                Some(match *is_below_min_isr && *has_few_replicas {
                    true => "a replication.factor in MirrorMaker above the target's min.insync.replicas",
                    false => "an alert on the lag of MirrorMaker, whose task stays RUNNING while it retries",
                }),
            ),
            CopyExpired(retention) => (
                format!("the target had deleted their copies ({retention})"),
                Some("the same retention on the target's brokers: MirrorMaker copies only the configs of a topic itself"),
            ),
            NotMirrored(cluster) => (
                format!("they exist only on {cluster}"),
                Some("a [[mirror]] from that cluster that includes the topic"),
            ),
            TaskFailed(error) => (
                format!("MirrorMaker's source task failed with {error}, which stops all its partitions"),
                Some(limits(error)),
            ),
            TransactionFailed { error, is_timeout: true } => (
                format!(
                    "MirrorMaker's source task failed with {error}, because its transaction had timed out"
                ),
                Some("restarting the node once the target accepts writes, or a producer.transaction.timeout.ms in MirrorMaker that outlasts the outage"),
            ),
            TransactionFailed { error, .. } => (
                format!(
                    "MirrorMaker's source task failed with {error}, because the target had lost its writes"
                ),
                Some("restarting the node"),
            ),
            MarkerLost => (
                "the source lost the marker of their transaction, and aborted it afterwards".to_owned(),
                None,
            ),
            CopiedAfterFailure(error) => (
                format!(
                    "their batch failed with {error}, and the target accepted later ones from MirrorMaker"
                ),
                Some(limits(error)),
            ),
            SitesLost => ("the site with their copies was lost too".to_owned(), None),
            CopyDeleted => (
                "the topic with their copies was deleted, and MirrorMaker kept its position".to_owned(),
                Some("resetting the connector's offsets"),
            ),
            GroupStayed(group) => (
                format!("a failover moved their producers, but not group {group}"),
                Some("a failover of the groups too"),
            ),
            Unmovable(group) => (
                format!("a failover moved their producers, but not {group}: the simulator moves only [[group]] tables"),
                Some("a [[group]] in its place"),
            ),
            OnOtherSite(group) => (
                format!("their site was lost, and their only copies are on another site than group {group}"),
                Some("a failover to the cluster with the smallest lag"),
            ),
            SharedTopic(group) => (
                format!(
                    "they were written between the copies (IdentityReplicationPolicy), and the translated offset of group {group} passed them"
                ),
                Some("a planned failover, or the default replication.policy.class"),
            ),
            StaleOffset(group) => (
                format!("their topic was re-created, and group {group} kept its offset in the old one"),
                Some("a new topic name, or resetting the group's offsets"),
            ),
            CopiedByReplacedTask => (
                "a replaced task of MirrorMaker wrote them late, and the source had deleted them before its successor could".to_owned(),
                Some("deleting only what MirrorMaker has copied"),
            ),
            Blocked(reason) => (reason.clone(), None),
            SourceDeleted => (
                "the source deleted them before MirrorMaker had copied them".to_owned(),
                Some("a retention that outlasts any outage of MirrorMaker, and deleting only what it has copied"),
            ),
            OffsetsReused { is_recreated: true } => (
                "the source topic was re-created, and MirrorMaker kept its offsets in the old one".to_owned(),
                Some("a new topic name, or resetting the connector's offsets"),
            ),
            OffsetsReused { .. } => (
                "the source lost committed records, and MirrorMaker had already passed their offsets"
                    .to_owned(),
                None,
            ),
            TargetLost { has_few_replicas } => (
                "the target lost what MirrorMaker had written".to_owned(),
                has_few_replicas.then_some(
                    "replication.factor=3 in MirrorMaker with min.insync.replicas=2 on the target's brokers: neither is copied from the source",
                ),
            ),
            Restarted { flush_ms } => (
                format!(
                    "a task of MirrorMaker started from its last flushed position (offset.flush.interval.ms={flush_ms})"
                ),
                None,
            ),
            Retried => {
                ("MirrorMaker's producer, which is not idempotent, sent a batch again".to_owned(), None)
            }
            RetryOvertaken => (
                "a later batch of MirrorMaker's producer, which is not idempotent, overtook a retry"
                    .to_owned(),
                Some("producer.max.in.flight.requests.per.connection=1"),
            ),
            Override(setting) => (format!("MirrorMaker has {setting}"), Some("the default of that config")),
            Reset => ("MirrorMaker's consumer was reset to an earlier offset".to_owned(), None),
            Overtaken => (
                "the group's offset was translated while MirrorMaker was copying older records again"
                    .to_owned(),
                Some("a planned failover"),
            ),
            ReadUncommitted => (
                "MirrorMaker reads with isolation.level=read_uncommitted, and its copies are never aborted"
                    .to_owned(),
                None,
            ),
            NoOffset { group, policy, why } => {
                (format!("group {group} had no offset after the failover ({why}), and {policy}"), None)
            }
            GroupReset { group, is_rewind: true } => (
                format!(
                    "group {group} was rewound on the source, and MirrorMaker never lowers an offset on the target"
                ),
                Some("resetting the group on the target too"),
            ),
            GroupReset { group, .. } => {
                (format!("an operator moved the offsets of group {group} past them"), None)
            }
            GoneBeforeRead(group) => (
                format!(
                    "the new cluster of group {group} deleted them, or reused their offsets, before the group had read them"
                ),
                None,
            ),
            GroupMoved => ("a failover moved the group to another cluster".to_owned(), None),
        };
        CauseDescription { reason, suggestion: suggestion.map(str::to_owned) }
    }

    fn is_similar_to(&self, other: &Self) -> bool {
        same_variant(self, other)
    }
}

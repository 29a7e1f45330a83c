//! The behaviours of MirrorMaker 2 and of failovers, with their descriptions.

use std::sync::Arc;

use plan::ShorterRetention;
use plan::history::TaskError;
use reports::model::CauseKind;
use state::sites::MissingOffset;

use crate::anomaly::AnomalyKind;
use crate::causes::behaviour::{ABORTED, DUPLICATED, Entry, Explains, LOST, REORDERED, UNREAD};
use crate::causes::{Behaviour, CauseRow};

/// A documented behaviour of a deployment with several clusters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MirrorCause {
    /// This site was lost with records of which no copy survives.
    SiteLost { site: String, wait: Option<FlowWait> },
    /// No flow copies the records of this lost cluster.
    OnlyOn(String),
    /// A batch or a source task has failed with this error.
    TaskFailed(TaskError),
    /// The flow cannot make progress, for this reason.
    Blocked(String),
    /// The source deleted the records before they were copied.
    SourceDeleted,
    /// A task that had been replaced copied records that the source had deleted before its successor could read them.
    CopiedByReplacedTask,
    /// The source topic was re-created or lost committed records, after the flow had read their offsets.
    SourceRewritten { is_recreated: bool },
    /// The target has lost acknowledged copies or the state of the flow, or an operator has deleted the copy.
    TargetLost { is_deleted: bool },
    /// The target has deleted copies that the source still had.
    CopyExpired(ShorterRetention),
    /// A task has started from the position of the last offset flush, whose interval has this many milliseconds.
    Restarted { flush_ms: u128 },
    /// The producer, which is not idempotent, has sent a batch again. A later batch in flight can overtake it.
    Retried { is_overtaken: bool },
    /// This config skips or drops records.
    Setting(String),
    /// The consumer was reset to an earlier offset.
    Reset,
    /// Older records were copied again after these, and a translation may refer to such a copy.
    Overtaken,
    /// The consumer has `isolation.level=read_uncommitted`.
    ReadUncommitted,
    /// A moved group had no offset, and applied this `auto.offset.reset`.
    NoOffset { group: Arc<str>, policy: String, why: MissingOffset },
    /// An operator had reset the offsets of a moved group.
    GroupReset { group: Arc<str>, is_rewind: bool },
    /// The group's new cluster deleted or truncated records before the group had read them.
    GoneBeforeRead(Arc<str>),
    /// The records and their copies are on other clusters than this group.
    OtherCluster { group: Arc<str>, has_moved: bool },
    /// The translated offset of this group passed records that producers had written between the copies.
    SharedTopic(Arc<str>),
    /// The queries of this moved stream application name a topic, but not its copy.
    RenamedCopy(Arc<str>),
    /// This moved group continued at the offset that it had committed in a deleted topic of the same name.
    StaleOffset(Arc<str>),
    /// A failover has moved the group away from the cluster.
    GroupMoved,
}

/// What a flow was waiting for when its source was lost. It only changes the description.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlowWait {
    /// Its next listing of the partitions.
    Discovery { refresh_seconds: u64 },
    /// A node that runs the partition's task.
    Task,
    /// The target, to accept a write.
    Write { is_below_min_isr: bool },
    /// Nothing, because the target was lost too.
    LostTarget,
}

impl Behaviour for MirrorCause {
    const SITUATIONS: &[CauseRow] = &[
        CauseRow {
            kind: CauseKind::NotMirrored,
            recorded_when: "A site is lost; a source task fails; no node of a flow \
                runs at the end, or one of its clusters stays impaired; or no flow leads to where a topic is needed.",
            source: "KIP-382",
        },
        CauseRow {
            kind: CauseKind::MirrorGap,
            recorded_when: "The source deletes records that a flow has not passed; it reuses offsets in a re-created topic or \
                after a lost commit; or the target loses acknowledged copies or the state of the flow, or has a shorter retention.",
            source: "`MirrorSourceTask`",
        },
        CauseRow {
            kind: CauseKind::MirroredAgain,
            recorded_when: "Without exactly-once mode, a source task starts again or its producer retries. In any mode, the \
                task's consumer is reset in a log that has shrunk.",
            source: "`offset.flush.interval.ms`, KIP-618",
        },
        CauseRow {
            kind: CauseKind::GroupMoved,
            recorded_when: "A failover moves a group. It applies `auto.offset.reset` there, an operator has reset it, its new \
                cluster deletes records or has kept its offset in a deleted topic, or its translated offset passes that cluster's own records. Or it is a stream application, and the copies have other names. Or a failover moves only its producers.",
            source: "KIP-545",
        },
    ];

    const LIMITS: &[&str] = &["A cluster that stays impaired explains a flow's \
        whole backlog. Checkpoints \
        of transactional groups have no bound, and content is compared only where both final logs have the record."];

    fn kind(&self) -> CauseKind {
        use MirrorCause::*;
        match self {
            SiteLost { .. }
            | OnlyOn(_)
            | TaskFailed(_)
            | Blocked(_)
            | OtherCluster { has_moved: true, .. } => CauseKind::NotMirrored,
            SourceDeleted
            | CopiedByReplacedTask
            | SourceRewritten { .. }
            | TargetLost { .. }
            | CopyExpired(_) => CauseKind::MirrorGap,
            Restarted { .. } | Retried { .. } | Reset | Overtaken => CauseKind::MirroredAgain,
            Setting(_) | ReadUncommitted => CauseKind::ClientSetting,
            NoOffset { .. }
            | GroupReset { .. }
            | OtherCluster { .. }
            | SharedTopic(_)
            | RenamedCopy(_)
            | StaleOffset(_)
            | GoneBeforeRead(_)
            | GroupMoved => CauseKind::GroupMoved,
        }
    }

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        use MirrorCause::*;
        const GAP: &[Entry] = &[(Lost, LOST), (Reordered, REORDERED), (Unread, UNREAD)];
        match self {
            SiteLost { .. } | OnlyOn(_) | Blocked(_) | Setting(_) | CopyExpired(_) | SourceDeleted => {
                &[&[(Lost, LOST), (Unread, UNREAD)]]
            }
            TaskFailed(_) | SourceRewritten { is_recreated: true } => &[GAP],
            SourceRewritten { .. } => &[GAP, &[(AbortedRead, ABORTED)]],
            TargetLost { .. } => &[GAP, &[(Duplicate, DUPLICATED)]],
            Retried { is_overtaken: true } | CopiedByReplacedTask => &[&[(Reordered, REORDERED)]],
            Restarted { .. } | Retried { .. } | Reset => &[&[(Duplicate, DUPLICATED)]],
            ReadUncommitted => &[&[(AbortedRead, ABORTED)]],
            NoOffset { .. }
            | GroupReset { .. }
            | OtherCluster { .. }
            | SharedTopic(_)
            | RenamedCopy(_)
            | StaleOffset(_)
            | GoneBeforeRead(_)
            | Overtaken => &[&[(Unread, UNREAD)]],
            GroupMoved => &[&[(Stalled, None), (Unread, None), (OutputNotProduced, None)]],
        }
    }

    fn text(&self) -> String {
        use MirrorCause::*;
        match self {
            SiteLost { site, wait: None } => {
                format!("the site {site} was lost before MirrorMaker, which is asynchronous, had copied them")
            }
            SiteLost { wait: Some(FlowWait::Discovery { refresh_seconds }), .. } => format!(
                "the site was lost before MirrorMaker had found their partition \
                 (refresh.topics.interval.seconds={refresh_seconds})"
            ),
            SiteLost { wait: Some(FlowWait::Task), .. } => {
                "the site was lost while no node of MirrorMaker ran a task for their partition".to_owned()
            }
            SiteLost { wait: Some(FlowWait::Write { is_below_min_isr, .. }), .. } => format!(
                "the site was lost while the target did not accept MirrorMaker's writes{}",
                if *is_below_min_isr { " (NOT_ENOUGH_REPLICAS)" } else { "" }
            ),
            CopyExpired(retention) => format!("the target had deleted their copies ({retention})"),
            OnlyOn(cluster) => format!("they exist only on {cluster}"),
            TaskFailed(error) => {
                format!("MirrorMaker's source task failed with {error}, which stops all its partitions")
            }
            SiteLost { wait: Some(FlowWait::LostTarget), .. } => {
                "the site with their copies was lost too".to_owned()
            }
            TargetLost { is_deleted: true, .. } => {
                "the topic with their copies was deleted, and MirrorMaker kept its position".to_owned()
            }
            OtherCluster { group, has_moved: false } => {
                format!("a failover moved their producers, but not group {group}")
            }
            OtherCluster { group, .. } => format!("they exist only on another site than group {group}"),
            SharedTopic(group) => format!(
                "they were written between the copies (IdentityReplicationPolicy), and the \
                 translated offset of group {group} passed them"
            ),
            RenamedCopy(application) => format!(
                "the stream application {application} neither reads nor restores copies, whose \
                 names begin with the alias of their source"
            ),
            CopiedByReplacedTask => {
                "a replaced task of MirrorMaker wrote them late, and the source had deleted them \
                 before its successor could"
                    .to_owned()
            }
            StaleOffset(group) => {
                format!("their topic was re-created, and group {group} kept its offset in the old one")
            }
            Blocked(reason) => reason.clone(),
            SourceDeleted => "the source deleted them before MirrorMaker had copied them".to_owned(),
            SourceRewritten { is_recreated: true } => {
                "the source topic was re-created, and MirrorMaker kept its offsets in the old one".to_owned()
            }
            SourceRewritten { .. } => {
                "the source lost committed records or markers, and MirrorMaker had already passed \
                 their offsets"
                    .to_owned()
            }
            TargetLost { .. } => "the target lost what MirrorMaker had written".to_owned(),
            Restarted { flush_ms } => format!(
                "a task of MirrorMaker started from its last flushed position \
                 (offset.flush.interval.ms={flush_ms})"
            ),
            Retried { is_overtaken: false } => {
                "MirrorMaker's producer, which is not idempotent, sent a batch again".to_owned()
            }
            Retried { is_overtaken: true } => {
                "a later batch of MirrorMaker's producer, which is not idempotent, overtook a retry"
                    .to_owned()
            }
            Setting(setting) => format!("MirrorMaker has {setting}"),
            Reset => "MirrorMaker's consumer was reset to an earlier offset".to_owned(),
            Overtaken => {
                "the group's offset was translated while MirrorMaker was copying older records again"
                    .to_owned()
            }
            ReadUncommitted => {
                "MirrorMaker reads with isolation.level=read_uncommitted, and its copies are never \
                 aborted"
                    .to_owned()
            }
            NoOffset { group, policy, why } => {
                format!("group {group} had no offset after the failover ({why}), and {policy}")
            }
            GroupReset { group, is_rewind: true } => format!(
                "group {group} was rewound on the source, and MirrorMaker never lowers an offset on \
                 the target"
            ),
            GroupReset { group, .. } => {
                format!("an operator moved the offsets of group {group} past them")
            }
            GoneBeforeRead(group) => format!(
                "the new cluster of group {group} deleted them, or reused their offsets, before the \
                 group had read them"
            ),
            GroupMoved => "a failover moved the group to another cluster".to_owned(),
        }
    }
}

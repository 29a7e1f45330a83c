//! What to try where a scenario cannot express the change: in the application, the hardware or a procedure.

use broker::defects::TieringDefect;
use broker::io::ExitReason;
use broker::share::DeadLetterDrop;
use broker::wire::{ClientError, ErrorCode};
use checks::anomaly::QueryRule;
use checks::causes::Cause;
use checks::causes::client_setting::ClientSetting;
use checks::causes::client_setting::aborts::AbortReason;
use checks::causes::client_setting::fencing::{FencedBy, Fencing};
use checks::causes::client_setting::library::{LibraryCause, Omission};
use checks::causes::committed_suffix_lost::{CrashPattern, LossReason};
use checks::causes::metadata_lost::ReplacedDisks;
use checks::causes::mirror::{FlowWait, MirrorCause};
use checks::causes::send_failed::{Limit, SendFailure};
use checks::causes::sequence_reset::ResetTrigger;
use checks::causes::shares::{FailedAttempts, ShareCause};
use checks::causes::stalls::StallCause;
use checks::causes::topic_replaced::{Carryover, ReplacedTopic};
use plan::history::STAYS_PAUSED;
use plan::{ClientNames, ClientRole, Fix};
use reports::model::{DelayKind, EffectKind, WaitReason};
use state::NotIdempotent;
use state::cluster::MigrationBreakdown;
use streams::reference::DifferenceCause;

const CHANGE_LATER: &str = "postponing the config change until the ISR has recovered";
pub(super) const DISK_FOR_OUTAGE: &str =
    "local disks that can hold all writes during an outage of the object store";
const DEAD_LETTERS: &str = "an error handler that sends such records to a dead-letter topic";
const MOVE_LEADER: &str = "moving the leadership, which starts a new leader epoch";
const NEW_PRODUCER: &str = "creating a new producer after a fencing error";

/// Returns what to try against a cause.
pub(super) fn of_cause(cause: &Cause, names: ClientNames) -> Option<String> {
    let text = match cause {
        Cause::Stall(reason) => return of_stall(reason, names),
        Cause::ClientSetting(setting) => return of_client_setting(setting, names),
        Cause::CommittedSuffixLost(reason) => return of_loss(*reason),
        Cause::SequenceReset(ResetTrigger::After(cause)) => return of_cause(cause, names),
        Cause::SequenceReset(ResetTrigger::External) => {
            "a delivery.timeout.ms that outlasts the outage, and leaving retries to the producer"
        }
        Cause::MetadataLost(ReplacedDisks { quorum, .. }) => {
            &format!("persistent volumes for the {}s", quorum.host_name())
        }
        Cause::MigrationBrokeDown(breakdown) => of_breakdown(breakdown),
        Cause::Library(LibraryCause(_, omission)) => match omission {
            Omission::RetriesEachSend | Omission::SharedSequence { .. } => {
                "waiting for each send before the next"
            }
            Omission::CommitsBeforeProcessing => "committing each record after it is processed",
            Omission::NoPositionValidation => "a library that validates positions (KIP-320)",
            Omission::DeliversAborted => "a library that implements read_committed",
        },
        Cause::SendFailed(SendFailure { limit: Limit::SequenceGap(_), .. }) => {
            "a new producer after that error"
        }
        Cause::Mirror(cause) => of_mirror(cause)?,
        Cause::NoEligibleLeader(_) => CHANGE_LATER,
        Cause::QuerySemantics(rule) => of_query(rule)?,
        Cause::ReportedFailure(_) => "retries and a timeout of the producer that outlast the outage",
        Cause::ResentWrite(write) if write.is_first_state => {
            "electing a new controller, by deleting /controller"
        }
        Cause::ResentWrite(_) => MOVE_LEADER,
        Cause::SendFailed(SendFailure { limit: Limit::MissingKey, .. }) => "a key in every record",
        Cause::SendFailed(SendFailure { limit: Limit::DeletedPartition, .. }) => {
            "stopping the producers before the deletion"
        }
        Cause::ShareGroup(ShareCause::DeliveryLimit { attempts, .. }) => of_attempts(attempts),
        Cause::ShareGroup(ShareCause::DeadLetterDropped { drop: None, .. }) => "share.version=2",
        Cause::ShareGroup(ShareCause::DeadLetterDropped { topic, drop: Some(drop) }) => {
            return of_dead_letters(topic, *drop);
        }
        Cause::Tiering(TieringDefect::Reenabled) => {
            "remote.log.copy.disable=true to pause uploads, instead of \
             remote.storage.enable=false"
        }
        Cause::Tiering(_) => {
            "unclean.leader.election.enable=false, and enough replicas that no leader lacks \
             committed records"
        }
        Cause::TopicReplaced(ReplacedTopic(_, Carryover::Offset)) => {
            "auto.offset.reset=earliest, and stopping the consumers first: a running one keeps \
             its old position"
        }
        _ => return None,
    };
    Some(text.to_owned())
}

fn of_stall(cause: &StallCause, names: ClientNames) -> Option<String> {
    let text = match cause {
        StallCause::Setting(setting) if let Fix::Other(text) = &setting.fix => text,
        StallCause::Exited(ExitReason::InvalidTopics { .. }) => {
            "resetting the application (kafka-streams-application-reset) after a change of its topics"
        }
        StallCause::Exited(reason) => of_error(&reason.to_string())?,
        StallCause::FailedUpgrade => "starting it once the classic members have their assignments",
        StallCause::Fenced(fencing) => return of_fencing(fencing, names),
        StallCause::ExpiredId { .. } => "a new producer after an idle period",
        StallCause::PoisonRecord { .. } => DEAD_LETTERS,
        StallCause::Failed(failure) if failure.is_probe_kill() => {
            "a probe that waits longer, or bounding the work that it interrupts"
        }
        _ => return None,
    };
    Some(text.to_owned())
}

fn of_fencing(fencing: &Fencing, names: ClientNames) -> Option<String> {
    match fencing.by {
        FencedBy::Producer(_) => None,
        FencedBy::EarlierProcess => Some(NEW_PRODUCER.to_owned()),
        FencedBy::TimedOutRequest => {
            Some(format!("a {} above the delay of that request", names.response_timeout(ClientRole::Writers)))
        }
    }
}

fn of_client_setting(setting: &ClientSetting, names: ClientNames) -> Option<String> {
    let text = match setting {
        ClientSetting::Resend => &format!(
            "leaving retries to an idempotent producer, with a {} that outlasts the outage",
            names.send_limit()
        ),
        ClientSetting::NotIdempotent {
            reason: NotIdempotent::Unavailable(_) | NotIdempotent::ReusedSequences(_),
            ..
        } => "a library whose retries are idempotent, or consumers that drop duplicates",
        ClientSetting::Rewound => "auto.offset.reset=none, which leaves the decision to the application",
        ClientSetting::PositionMoved => {
            "auto.offset.reset=earliest, unless the application skips them on purpose"
        }
        ClientSetting::Aborted(AbortReason::LongDowntime { .. }) => {
            "sending the records again; or, if the application commits after its restart as \
             Flink does (`checkpoints = true`), a timeout above the downtime"
        }
        ClientSetting::Aborted(AbortReason::Timeout { .. }) => {
            "a commit, or a restart of the producer, within transaction.timeout.ms"
        }
        ClientSetting::Aborted(AbortReason::Fenced { fencing, .. }) => return of_fencing(fencing, names),
        ClientSetting::Aborted(AbortReason::Error(Some(cause))) => return of_cause(cause, names),
        _ => return None,
    };
    Some(text.to_owned())
}

fn of_loss(reason: LossReason) -> Option<String> {
    if reason == LossReason::MinIsrRaised {
        return Some("raising min.insync.replicas while all replicas are in sync".to_owned());
    }
    let text = match reason.crashes()? {
        CrashPattern::Unsynced | CrashPattern::Copies { .. } => return None,
        CrashPattern::UnreliableDisks => "flush.messages=1 on disks that do not lose synced data",
        CrashPattern::WipedInTurn => {
            "waiting for a full ISR before the next broker stops, or persistent volumes"
        }
        CrashPattern::ClearedElr => CHANGE_LATER,
        CrashPattern::Reduced { failed } => &format!("a reassignment to {} replicas", failed + 2),
    };
    Some(text.to_owned())
}

fn of_query(rule: &QueryRule) -> Option<&'static str> {
    Some(match rule {
        QueryRule::Row(DifferenceCause::Late | DifferenceCause::Reopened) => "a longer GRACE PERIOD",
        QueryRule::Row(DifferenceCause::Overtaken) => "LEFT JOIN",
        QueryRule::Row(DifferenceCause::Expired) => "a RETENTION that is longer than any pause of the input",
        QueryRule::Row(DifferenceCause::Scattered) => return None,
        QueryRule::Malformed(_) => {
            "producer `values` and a `key_format` that match the declared column types"
        }
    })
}

fn of_breakdown(breakdown: &MigrationBreakdown) -> &'static str {
    match breakdown {
        MigrationBreakdown::StaleZnode => "deleting /migration in the rollback",
        MigrationBreakdown::CopyNotRecorded => "a rollback, and then another attempt",
        MigrationBreakdown::ZnodeDeleted => "stopping the quorum before /migration is deleted",
        MigrationBreakdown::TwoControllers => "stopping the quorum before /controller is deleted",
        MigrationBreakdown::ChangesDiscarded => {
            "waiting until ZkWriteBehindLag is 0 before the quorum is stopped"
        }
        MigrationBreakdown::DeletionUndone => "deleting no topic until the metadata is copied",
    }
}

fn of_attempts(attempts: &FailedAttempts) -> &'static str {
    match attempts {
        FailedAttempts::Poison => "a dead-letter topic (errors.deadletterqueue.topic.name)",
        FailedAttempts::WithPoison => {
            "releasing or rejecting only the record that fails, or a limit above 2, whose last \
             delivery is of one record"
        }
        FailedAttempts::Hidden => "calling commitSync() after RENEW (`commit_sync = true`)",
        FailedAttempts::Expired => {
            "a longer share.record.lock.duration.ms, fewer records per poll, or renewing the \
             locks"
        }
        FailedAttempts::Released => "a higher limit, or pausing the polls while processing keeps failing",
        FailedAttempts::Closed => "a higher limit",
    }
}

fn of_dead_letters(topic: &str, drop: DeadLetterDrop) -> Option<String> {
    let DeadLetterDrop::Failed(error) = drop else { return None };
    Some(match error.error() {
        ErrorCode::InvalidRecord => {
            format!("cleanup.policy=delete for {topic}: a dead letter may have no key")
        }
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {
            format!("a larger max.message.bytes and segment.bytes for {topic}")
        }
        _ => format!(
            "enough replicas for {topic} to stay writable, or writing dead letters in the \
             application before it accepts"
        ),
    })
}

fn of_mirror(cause: &MirrorCause) -> Option<&'static str> {
    use MirrorCause::*;
    match cause {
        SiteLost { wait: Some(FlowWait::Task | FlowWait::Write { .. }), .. } => {
            Some("an alert on the lag of MirrorMaker, whose task stays RUNNING while it retries")
        }
        CopyExpired(_) => Some(
            "the same retention on the target's brokers: MirrorMaker copies only the configs of \
             a topic itself",
        ),
        OnlyOn(_) => Some("a [[mirror]] from that cluster that includes the topic"),
        TaskFailed(error) => of_task_error(error.of_send),
        TargetLost { is_deleted: true, .. } => Some("resetting the connector's offsets"),
        OtherCluster { has_moved: false, .. } => Some("a failover of the groups too"),
        OtherCluster { .. } => {
            Some("a [[mirror]] from that site, and a failover to the cluster with the smallest lag")
        }
        SharedTopic(_) => Some("a planned failover, or the default replication.policy.class"),
        RenamedCopy(_) => Some("IdentityReplicationPolicy, which keeps the names of topics"),
        CopiedByReplacedTask | SourceDeleted => Some("deleting only what MirrorMaker has copied"),
        StaleOffset(_) => Some("a new topic name, or resetting the group's offsets"),
        SourceRewritten { is_recreated: true } => {
            Some("a new topic name, or resetting the connector's offsets")
        }
        Setting(_) => Some("the default of that config"),
        Overtaken => Some("a planned failover"),
        GroupReset { is_rewind: true, .. } => Some("resetting the group on the target too"),
        _ => None,
    }
}

fn of_task_error(error: Option<ClientError>) -> Option<&'static str> {
    use ErrorCode::{InvalidRecord, InvalidTimestamp, MessageTooLarge, RecordListTooLarge};
    Some(match error {
        Some(ClientError::RecordTooLarge | ClientError::Code(MessageTooLarge | RecordListTooLarge)) => {
            return None;
        }
        Some(ClientError::Code(InvalidTimestamp)) => {
            "a higher message.timestamp.before.max.ms or message.timestamp.after.max.ms"
        }
        Some(ClientError::Code(InvalidRecord)) => {
            "a copy that is not compacted, because the records have no keys"
        }
        _ => "restarting the node once the target accepts writes",
    })
}

/// Returns what to try against a wait.
pub(super) fn of_wait(reason: WaitReason) -> Option<&'static str> {
    use WaitReason::*;
    Some(match reason {
        NoQuorum => {
            "keeping a majority of the controllers or ZooKeeper servers running and connected, in three racks and on fast disks"
        }
        ResentWrite => "moving the leadership, or a new controller if no broker leads",
        BelowMinIsr | NoEligibleReplica => {
            "stopping one broker at a time, when no partition is under-replicated"
        }
        DiskFull => "larger disks, and restarting the nodes whose disks are full",
        ProducerIsolated => "a link that stays up and carries the write rate, or compression",
        SlowDisk => "stopping its broker, or moving the replicas off the slow disk",
        LeaderUnreachable => "moving leadership off a broker that is unreachable and not fenced",
        IdleConnection => "TCP keepalive, with a tcp_keepalive_time below the idle timeout",
        SlowReplication => "faster links between brokers, compression, or a throttle for a reassignment",
        ZookeeperWriteBehind => {
            "keeping ZooKeeper healthy, and restarting the active controller if ZkWriteBehindLag grows"
        }
        ElectionBlocked => {
            "raising /controller_epoch above the quorum's epoch in a rollback; otherwise a preferred leader election"
        }
        FailingRecord => DEAD_LETTERS,
        CoordinatorLoading => "smaller internal topics: check that the log cleaner compacts them",
        LaggingFollower => "stopping that broker",
        SlowPoll => "shorter polls, or processing in the background",
        Processing => "faster processing, or keys that spread evenly over more partitions",
        LeftPaused => STAYS_PAUSED.1,
        OpenTransaction => {
            "more frequent commits, or restarting a stopped producer with its transactional.id"
        }
        RemoteRead => "a local retention that covers the lag of the consumers",
        _ => return None,
    })
}

/// Returns what to try against an error that has ended or refused a member.
pub(super) fn of_error(error: &str) -> Option<&'static str> {
    Some(match error {
        "FENCED_INSTANCE_ID" => "a group.instance.id that no two processes use at once",
        "UNRELEASED_INSTANCE_ID" => "closing the consumer first, or restarting after the session timeout",
        "PRODUCER_FENCED" => NEW_PRODUCER,
        "INCONSISTENT_GROUP_PROTOCOL" => {
            "listing both assignors in a first rolling update; librdkafka cannot, so stop all members first"
        }
        _ => return None,
    })
}

/// Returns the wait that a latency amounts to.
pub(super) fn wait_of(kind: EffectKind) -> Option<WaitReason> {
    match kind {
        EffectKind::Delay(DelayKind::SlowDisk) => Some(WaitReason::SlowDisk),
        EffectKind::Delay(DelayKind::Reassignment) => Some(WaitReason::SlowReplication),
        _ => None,
    }
}

//! The text of each cause. Remedies that are settings are in `remedies/`; any other is a suggestion here.

use broker::defects::TieringDefect;
use broker::share::DeadLetterDrop;
use broker::wire::ErrorCode;
use plan::MetadataQuorum;
use plan::history::{Acks, STALE_ASSIGNMENT, STAYS_PAUSED};
use scenarios::model::OnFailure;
use state::{NotIdempotent, UnnoticedRestart};
use streams::reference::DifferenceCause;

use super::cause::{
    AbortReason, BlockReason, Carryover, Cause, ClientSetting, CopyLimit, Delay, DeletionTarget, Expiry,
    FailedAttempts, FencedBy, Fencing, HostLoss, Limit, LossReason, LossRemedy, OffsetChange, QueryRule,
    ResetOccasion, ResetTrigger, RetentionRule, SendFailure, ShareCause, StaleRole, StorageFailure,
};
use super::taint::{Consequence, Taint};

/// The description of a cause, for reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CauseDescription {
    /// The setting or event that allows the anomaly.
    pub reason: String,
    /// What to try if no setting is known to prevent the anomaly.
    pub suggestion: Option<String>,
}

fn text(reason: impl Into<String>, suggestion: impl Into<String>) -> CauseDescription {
    CauseDescription { reason: reason.into(), suggestion: Some(suggestion.into()) }
}

fn plain(reason: impl Into<String>) -> CauseDescription {
    CauseDescription { reason: reason.into(), suggestion: None }
}

impl Taint {
    /// Returns the description of the cause, including any indirect effect.
    pub fn text(&self) -> CauseDescription {
        let mut text = self.cause.text();
        text.reason += match self.consequence {
            None => "",
            Some(Consequence::Transactions) => ", which also affected transactions",
            Some(Consequence::OpenTransaction) => ", which left a transaction open",
            Some(Consequence::ShareState) => ", which lost the stored state of a share group",
            Some(Consequence::ReusedOffsets) => {
                ", after which a share group skipped the new records at offsets that it had completed"
            }
        };
        text
    }
}

impl Cause {
    /// Returns the reason and the suggestion.
    pub fn text(&self) -> CauseDescription {
        match self {
            Cause::CommittedSuffixLost(reason) => loss(*reason),
            Cause::WeakAck(acks) => plain(format!("acks={}", number(*acks))),
            Cause::SentOnDroppedConnection(timeout) => plain(format!(
                "{}, and acks=0 does not notice",
                super::outages::RootCause::IdleConnection(*timeout)
            )),
            Cause::Retention(rule) => retention(*rule),
            Cause::DeletedByRequest(DeletionTarget::Records) => {
                plain("deletion of records by a DeleteRecords request")
            }
            Cause::DeletedByRequest(DeletionTarget::External) => {
                plain("deletion of records by an external client")
            }
            Cause::DeletedByRequest(DeletionTarget::Topic(topic)) => {
                plain(format!("deletion of {topic} by request"))
            }
            Cause::TopicReplaced(topic, carryover) => replaced(topic, *carryover),
            Cause::Mirror(cause) => cause.text(),
            Cause::StaleAuthority(authority) => stale(*authority),
            Cause::SequenceReset(trigger) => reset(trigger),
            Cause::ClientSetting(setting) => client_setting(setting),
            Cause::SendFailed(failure) => failed(failure),
            Cause::StateExpired(expiry) => expired(*expiry),
            Cause::Repartitioned(topic) => plain(format!("partitions were added to {topic}")),
            Cause::NoEligibleLeader { setting, had_no_leader } => {
                let state = if *had_no_leader { "the partition had no leader" } else { "the ISR was empty" };
                text(
                    format!("{setting} changed while {state}"),
                    "postponing the config change until the ISR has recovered",
                )
            }
            Cause::Blocked(block) => blocked(block),
            Cause::MigrationBrokeDown(breakdown) => {
                let (reason, suggestion) = super::migration::describe(*breakdown);
                text(reason, suggestion)
            }
            Cause::MetadataLost { lost: 0, .. } => {
                text("the disk of the only voter was replaced", "a quorum of 3 controllers")
            }
            Cause::MetadataLost { lost, controllers, quorum: MetadataQuorum::ZooKeeper } => {
                CauseDescription {
                    reason: format!(
                        "the disks of {lost} of {controllers} ZooKeeper servers were replaced or restored"
                    ),
                    suggestion: (*controllers == 1).then(|| "an ensemble of 3 ZooKeeper servers".to_owned()),
                }
            }
            Cause::MetadataLost { lost, controllers, .. } => CauseDescription {
                reason: format!("the disks of {lost} of {controllers} controllers were replaced"),
                suggestion: (*controllers == 1).then(|| "a quorum of 3 controllers".to_owned()),
            },
            Cause::DiskDamaged => plain(
                "Kafka would serve this corrupt batch, because it does not validate closed segments; the simulator truncates it",
            ),
            Cause::ResentWrite { is_first_state } => resent_write(*is_first_state),
            Cause::PartialMetadata(topic) => plain(format!(
                "a broker listed too few partitions of {topic}, which the controller had not sent it yet \
                 (a defect of Kafka 3.9)"
            )),
            Cause::Tiering(defect) => tiering(*defect),
            Cause::SegmentsForgotten => {
                plain("__remote_log_metadata lost the records of their remote segments")
            }
            Cause::DeletedByRequest(DeletionTarget::RemoteSegments) => {
                plain("an operator turned tiered storage off with remote.log.delete.on.disable=true")
            }
            Cause::ShareGroup(cause) => share_group(cause),
            Cause::QuerySemantics(rule) => query(rule),
            Cause::OffsetsReset(group, change) => plain(match change {
                OffsetChange::Reset(to) => format!("an operator reset the offsets of group {group} {to}"),
                OffsetChange::GroupDeleted { reset_policy: None } => {
                    format!("an operator deleted group {group}")
                }
                OffsetChange::GroupDeleted { reset_policy: Some(setting) } => {
                    format!("an operator deleted group {group}, and {setting}")
                }
            }),
        }
    }
}

fn tiering(defect: TieringDefect) -> CauseDescription {
    let clean =
        "unclean.leader.election.enable=false, and enough replicas that no leader lacks committed records";
    let (reason, suggestion) = match defect {
        TieringDefect::Reenabled => (
            "after tiered storage was turned off and on, brokers deleted local segments as if they were still uploaded",
            "remote.log.copy.disable=true to pause uploads, instead of remote.storage.enable=false",
        ),
        TieringDefect::DivergentRead => {
            ("a remote read returned the discarded records of an earlier leader in their place", clean)
        }
        TieringDefect::StaleUploadOffset => (
            "a replica kept its highest uploaded offset across a truncation, and deleted them without an upload",
            clean,
        ),
    };
    text(format!("{reason} (a known defect of Kafka 4.4.0)"), suggestion)
}

fn share_group(cause: &ShareCause) -> CauseDescription {
    match cause {
        ShareCause::StartReset { policy, is_first: true } => plain(format!(
            "share.auto.offset.reset={policy} applied at the first fetch, after they were written"
        )),
        ShareCause::StartReset { policy, .. } => plain(format!(
            "share.auto.offset.reset={policy} applied again, because the start offset is not stored before the first acknowledgement"
        )),
        ShareCause::DeliveryLimit { limit, attempts } => {
            let (how, suggestion) = match attempts {
                FailedAttempts::Poison => {
                    ("by the poison record", "a dead-letter topic (errors.deadletterqueue.topic.name)")
                }
                FailedAttempts::WithPoison => (
                    "in polls that failed at a poison record",
                    "releasing or rejecting only the record that fails, or a limit above 2, whose last delivery is of one record",
                ),
                FailedAttempts::Hidden => (
                    "before any application saw them: polls that renewed locks had acquired and hidden them",
                    "calling commitSync() after RENEW (`commit_sync = true`)",
                ),
                FailedAttempts::Expired => (
                    "after their locks had expired",
                    "a longer share.record.lock.duration.ms, fewer records per poll, or renewing the locks",
                ),
                FailedAttempts::Released => (
                    "after members had released them, with no backoff between deliveries",
                    "a higher limit, or pausing the polls while processing keeps failing",
                ),
                FailedAttempts::Closed => (
                    "after their holders had stopped or lost their connections, which counts as a failed delivery",
                    "a higher limit",
                ),
            };
            text(format!("share.delivery.count.limit={limit} was reached {how}"), suggestion)
        }
        ShareCause::DeadLetterDropped { topic, drop: None } => {
            text(format!("share.version=1 ignores the dead-letter topic {topic}"), "share.version=2")
        }
        ShareCause::DeadLetterDropped { topic, drop: Some(drop) } => CauseDescription {
            reason: format!(
                "their dead letters in {topic} were dropped: {}",
                plan::trace::describe_drop(*drop)
            ),
            suggestion: dead_letter_remedy(topic, *drop),
        },
        ShareCause::ReadUncommitted => plain("share.isolation.level=read_uncommitted"),
        ShareCause::StaleLeader => {
            plain("a stale leader delivered records that had been acknowledged to its successor")
        }
        ShareCause::Reinitialized => plain("a delayed request initialized the state of a share group again"),
        ShareCause::StatePruned => plain("the share coordinator pruned its topic"),
    }
}

fn dead_letter_remedy(topic: &str, drop: DeadLetterDrop) -> Option<String> {
    let DeadLetterDrop::Failed(error) = drop else { return None };
    Some(match error.error() {
        ErrorCode::InvalidRecord => {
            format!("cleanup.policy=delete for {topic}: a dead letter may have no key")
        }
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {
            format!("a larger max.message.bytes and segment.bytes for {topic}")
        }
        _ => format!(
            "enough replicas for {topic} to stay writable, or writing dead letters in the application before it accepts"
        ),
    })
}

fn resent_write(is_first_state: bool) -> CauseDescription {
    let (effect, remedy) = match is_first_state {
        true => ("no broker leads the new partition", "electing a new controller, by deleting /controller"),
        false => {
            ("the leader cannot change the ISR", "moving the leadership, which starts a new leader epoch")
        }
    };
    let reason = "the controller did not recognise a write that it had sent to ZooKeeper twice (a defect \
        of Kafka 3.9)";
    text(format!("{effect}, because {reason}"), remedy)
}

fn number(acks: Acks) -> &'static str {
    match acks {
        Acks::None => "0",
        Acks::Leader => "1",
        Acks::All => "all",
    }
}

fn loss(reason: LossReason) -> CauseDescription {
    match reason {
        LossReason::RequestedElection { .. } => plain("an unclean leader election requested by an operator"),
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
            let events =
                if has_unregistered { "unclean shutdowns and unregistrations" } else { "unclean shutdowns" };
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

fn retention(rule: RetentionRule) -> CauseDescription {
    match rule {
        RetentionRule::Bytes(bytes) => plain(format!("retention.bytes={bytes}")),
        RetentionRule::Age { ms, is_backdated } => {
            let backdated =
                if is_backdated { " and record timestamps backdated beyond the retention time" } else { "" };
            plain(format!("retention.ms={ms}{backdated}"))
        }
    }
}

fn replaced(topic: &str, carryover: Carryover) -> CauseDescription {
    match carryover {
        Carryover::Offset => text(
            format!("{topic} was deleted and re-created"),
            "auto.offset.reset=earliest, and stopping the consumers first: a running one keeps its old position",
        ),
        Carryover::LeaderEpoch => {
            plain(format!("a stale leader epoch of {topic}, which was deleted and re-created"))
        }
        Carryover::PartitionCount => {
            plain(format!("a client re-created {topic} with another partition count"))
        }
        Carryover::Assignment => plain(format!("{topic} was deleted and re-created")),
    }
}

fn stale(authority: StaleRole) -> CauseDescription {
    match authority {
        StaleRole::Leader => plain("a stale leader returned an old end offset"),
        StaleRole::ChangelogLeader => plain("a store was restored from a stale leader of its changelog"),
        StaleRole::Coordinator => plain("a stale group coordinator returned an old offset"),
        StaleRole::LateJoin => {
            plain("group.instance.id, and a delayed JoinGroup request of the member's previous process")
        }
        StaleRole::UnpersistedMember => plain(
            "group.instance.id, and a group coordinator that failed before it had persisted a new member",
        ),
    }
}

fn reset(trigger: &ResetTrigger) -> CauseDescription {
    match trigger {
        ResetTrigger::StaleLeader => {
            plain("a stale leader rejected a sequence number, and the producer reset its sequences")
        }
        ResetTrigger::TooManyInFlight => plain(
            "more than five batches were in flight to an old and a new leader, and the producer reset its sequences",
        ),
        ResetTrigger::Compaction => plain("cleanup.policy=compact"),
        ResetTrigger::External => text(
            "an idempotent producer sent failed records again under new sequence numbers",
            "a delivery.timeout.ms that outlasts the outage, and leaving retries to the producer",
        ),
        ResetTrigger::After(cause) => match &**cause {
            Cause::SendFailed(SendFailure { limit: Limit::DeliveryTimeout { ms, .. }, .. }) => {
                plain(format!("delivery.timeout.ms={ms}"))
            }
            Cause::SendFailed(failure) => {
                let failed = failed(failure);
                CauseDescription {
                    reason: format!("a sequence number reset after {}", failed.reason),
                    ..failed
                }
            }
            other => other.text(),
        },
    }
}

fn client_setting(setting: &ClientSetting) -> CauseDescription {
    match setting {
        ClientSetting::NotIdempotent { reason, .. } => not_idempotent(*reason),
        ClientSetting::Partitioners([(one, hash), (other, other_hash)]) => plain(format!(
            "{one} partitions keys by {} and {other} by {}, so the order of a key is not kept",
            hash.name(),
            other_hash.name()
        )),
        ClientSetting::Aborted(reason) => aborted(reason),
        ClientSetting::Resend => text(
            "the application resent records whose send had failed, although they had been written",
            "leaving retries to an idempotent producer, with a delivery.timeout.ms that outlasts the outage",
        ),
        ClientSetting::OffsetReset { setting, occasion } => plain(match occasion {
            ResetOccasion::NoCommit => format!("the group had no committed offset, and {setting}"),
            ResetOccasion::AddedPartition => {
                format!("they were written to an added partition before the group noticed it, and {setting}")
            }
            ResetOccasion::OutOfRange => format!("OFFSET_OUT_OF_RANGE, then {setting}"),
            ResetOccasion::Expiry { minutes } => format!("offsets.retention.minutes={minutes} and {setting}"),
        }),
        ClientSetting::EarlyCommit => {
            plain("enable.auto.commit=true committed records that were polled but not yet processed")
        }
        ClientSetting::OutOfOrderCommit => plain(
            "a worker committed a later offset while earlier records were unfinished, and then the member \
             stopped",
        ),
        ClientSetting::Rewound => text(
            "auto.offset.reset moved the group back after OFFSET_OUT_OF_RANGE (injected by a fault)",
            "auto.offset.reset=none, which leaves the decision to the application",
        ),
        ClientSetting::PositionMoved => text(
            "a seek, auto.offset.reset or an offset reset moved the group past them",
            "auto.offset.reset=earliest, unless the application skips them on purpose",
        ),
        ClientSetting::ReadUncommitted => plain("isolation.level=read_uncommitted"),
        ClientSetting::AtLeastOnce | ClientSetting::ZombieWrite { .. } => {
            plain("processing.guarantee=at_least_once")
        }
    }
}

fn aborted(reason: &AbortReason) -> CauseDescription {
    match reason {
        AbortReason::Exit => plain(
            "the producer stopped before its commit, so its transaction was aborted (with `checkpoints = true` \
             it commits after the restart, as Flink does, unless transaction.timeout.ms has passed)",
        ),
        AbortReason::LongDowntime { ms } => text(
            format!(
                "the producer was down until transaction.timeout.ms={ms} had aborted its open transaction"
            ),
            "sending the records again; or, if the application commits after its restart as Flink does \
             (`checkpoints = true`), a timeout above the downtime",
        ),
        AbortReason::Timeout { ms, is_checkpointed } => {
            let which = if *is_checkpointed { "a checkpointed" } else { "an open" };
            text(
                format!("{which} transaction was aborted after transaction.timeout.ms={ms}"),
                "a longer transaction.timeout.ms",
            )
        }
        AbortReason::CommitRefused(error) => plain(format!(
            "the commit of a checkpointed transaction failed with {error} (injected by a fault)"
        )),
        AbortReason::Fenced { fencing, is_checkpointed } => {
            let which = if *is_checkpointed { "checkpointed" } else { "open" };
            let mut text = fenced(fencing);
            text.reason += &format!(", which aborted the {which} transaction of {}", fencing.fenced);
            text
        }
        AbortReason::Error(None) => plain("the producer got an error, and its transaction was aborted"),
        AbortReason::Error(Some(cause)) => {
            let failed = cause.text();
            CauseDescription {
                reason: format!("a transaction was aborted after {}", failed.reason),
                ..failed
            }
        }
    }
}

fn fenced(Fencing { transactional_id, fenced, by }: &Fencing) -> CauseDescription {
    match by {
        FencedBy::Producer(by) => plain(format!(
            "{by} fenced {fenced} by initialising their shared transactional.id={transactional_id}"
        )),
        FencedBy::EarlierProcess => text(
            format!("{fenced} was fenced by a delayed InitProducerId request of its previous process"),
            "creating a new producer after a fencing error",
        ),
        FencedBy::TimedOutRequest => text(
            format!(
                "{fenced} fenced itself with an InitProducerId request that timed out and arrived after its retry"
            ),
            "a request.timeout.ms above the delay of that request",
        ),
    }
}

fn not_idempotent(reason: NotIdempotent) -> CauseDescription {
    let setting = match reason {
        NotIdempotent::Disabled => return plain("enable.idempotence=false"),
        NotIdempotent::Acks(acks) => format!("acks={}", number(acks)),
        NotIdempotent::NoRetries => "retries=0".to_owned(),
        NotIdempotent::InFlight(count) => format!("max.in.flight.requests.per.connection={count}"),
    };
    plain(format!("{setting} disables idempotence"))
}

fn failed(SendFailure { error, limit }: &SendFailure) -> CauseDescription {
    let setting = match limit {
        Limit::MessageSize { is_per_batch: false } => "max.message.bytes".to_owned(),
        Limit::MessageSize { is_per_batch: true } => {
            "max.message.bytes; librdkafka fails the whole batch, small records included".to_owned()
        }
        Limit::SegmentSize => "segment.bytes".to_owned(),
        Limit::Timestamp => "message.timestamp.after.max.ms or .before.max.ms".to_owned(),
        Limit::MissingKey => {
            return text(format!("{error} (cleanup.policy=compact, no key)"), "a key in every record");
        }
        Limit::DeletedPartition => {
            let reason =
                format!("the partition was deleted, so librdkafka failed its queued records with {error}");
            return text(reason, "stopping the producers before the deletion");
        }
        Limit::Injected => "injected by a fault".to_owned(),
        Limit::Queue { name, value, .. } => format!("{name}={value}, which all partitions share"),
        _ => limit.producer_config().map(|(name, value)| format!("{name}={value}")).unwrap_or_default(),
    };
    match limit.delay() {
        Some(Delay::TopicDeleted) => plain(format!("the partition was deleted, then {error} ({setting})")),
        Some(Delay::Outage(root)) => plain(format!("{root}, then {error} ({setting})")),
        None => plain(format!("{error} ({setting})")),
    }
}

fn expired(expiry: Expiry) -> CauseDescription {
    match expiry {
        Expiry::Offsets { minutes } => plain(format!("offsets.retention.minutes={minutes}")),
        Expiry::Producer { ms } => plain(format!("timestamps older than producer.id.expiration.ms={ms}")),
        Expiry::Tombstone { ms, is_clock_ahead } => {
            let clock = if is_clock_ahead { " on a clock that runs ahead" } else { "" };
            let reason = format!(
                "tombstones expired after delete.retention.ms={ms}{clock}, so a consumer still has their keys"
            );
            plain(reason)
        }
        Expiry::Marker => {
            plain("a replica lagged for longer than delete.retention.ms and missed a transaction marker")
        }
        Expiry::EpochStart => plain("cleanup.policy=compact removed the first batch of a leader epoch"),
    }
}

fn blocked(block: &BlockReason) -> CauseDescription {
    match block {
        BlockReason::Setting(setting) => text(&setting.reason, setting.fix.to_string()),
        BlockReason::OutOfService(loss) => host_loss(loss),
        BlockReason::FeatureOff(name) => plain(format!("{name}=0")),
        BlockReason::Quota(name, rate) => plain(format!("{name}={rate}")),
        BlockReason::PoisonRecord { group, partition, offset, reaction } => {
            let effect = match reaction {
                OnFailure::Retry => "retries it for ever, which blocks the partition",
                OnFailure::Crash => "each member that is assigned the partition exits",
                OnFailure::Skip => "skips it",
            };
            text(
                format!("group {group} always fails to process offset {offset} of {partition}, and {effect}"),
                "an error handler that sends such records to a dead-letter topic",
            )
        }
        BlockReason::NoSubscriber { group, topic } => {
            plain(format!("no running member of group {group} subscribes to {topic}"))
        }
        BlockReason::ReplicationThrottle { config, rate, follower, is_new: true } => plain(format!(
            "the reassignment to {follower} cannot complete while the writes use up {config}={rate} (the old \
             replicas stay in place)"
        )),
        BlockReason::ReplicationThrottle { config, rate, follower, .. } => plain(format!(
            "{config}={rate} keeps {follower} out of the ISR for as long as the writes continue"
        )),
        BlockReason::LeftPaused => text(STAYS_PAUSED.0, STAYS_PAUSED.1),
        BlockReason::StaticAssignment => plain(STALE_ASSIGNMENT),
        BlockReason::OutputDeleted(topic) => plain(format!("deletion of {topic} by request")),
        BlockReason::InvalidTimestamps(topic) => {
            plain(format!("writes to {topic} fail with INVALID_TIMESTAMP"))
        }
        BlockReason::Exited(reason) | BlockReason::NoListedBroker(_, reason) => plain(reason),
        BlockReason::Fenced(fencing) => fenced(fencing),
    }
}

fn host_loss(loss: &HostLoss) -> CauseDescription {
    use state::PermanentOutage::{BelowMinIsr, ElectionBlocked, NoQuorum, Offline, ResentWrite};
    const REASSIGN: &str = "reassigning the replicas before the brokers stop";
    match loss {
        HostLoss::Failed(failure) if failure.is_probe_kill() => {
            text(failure.to_string(), "a probe that waits longer")
        }
        HostLoss::Failed(failure) => plain(failure.to_string()),
        HostLoss::Removed(name) => plain(format!("{name} never returns")),
        HostLoss::Outage(ResentWrite) => resent_write(false),
        HostLoss::Outage(ElectionBlocked(block)) => plain(block.outage().label()),
        HostLoss::Outage(Offline) => {
            text("offline, because every replica that may become leader stays down", REASSIGN)
        }
        HostLoss::Outage(BelowMinIsr(min_isr)) => text(
            format!(
                "no write is committed, because fewer than min.insync.replicas={min_isr} replicas remain"
            ),
            REASSIGN,
        ),
        HostLoss::Outage(NoQuorum(quorum)) => CauseDescription {
            reason: format!(
                "no majority of the {}s remains, so no leader or ISR can change",
                quorum.host_name()
            ),
            suggestion: Some(format!("keeping a majority of the {}s", quorum.host_name())),
        },
        HostLoss::InternalTopic => text(
            "too few brokers remain to create the coordinator's internal topic",
            "a lower replication factor for the coordinator's internal topic",
        ),
    }
}

fn query(rule: &QueryRule) -> CauseDescription {
    const GRACE: &str = "a longer GRACE PERIOD";
    match rule {
        QueryRule::Row(DifferenceCause::Late) => {
            text("the records arrived after their windows had closed", GRACE)
        }
        QueryRule::Row(DifferenceCause::Reopened) => {
            text("a restarted task reopens closed windows (KAFKA-9368)", GRACE)
        }
        QueryRule::Row(DifferenceCause::Overtaken) => {
            text("a foreign-key inner join misses a deletion when the row changes concurrently", "LEFT JOIN")
        }
        QueryRule::Row(DifferenceCause::Expired) => text(
            "without a record cache, EMIT FINAL loses a window that has left its retention when it closes",
            "a RETENTION that is longer than any pause of the input",
        ),
        QueryRule::Row(DifferenceCause::Scattered) => plain("the records of a key are in several partitions"),
        QueryRule::Malformed(relation) => text(
            format!("the records do not match the columns of {relation} and are skipped"),
            "producer `values` and a `key_format` that match the declared column types",
        ),
    }
}

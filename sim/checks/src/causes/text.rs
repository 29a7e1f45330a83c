//! The text of each cause and of its remedy. No logic depends on these sentences.

use engine::history::{Acks, STALE_ASSIGNMENT, STAYS_PAUSED};
use engine::plan::ReplicationKeys;
use scenarios::model::OnFailure;
use streams::reference::DifferenceCause;

use super::cause::{
    AbortReason, BlockReason, Carryover, Cause, ClientSetting, CopyLimit, Delay, DeletionTarget, Expiry,
    HostLoss, Limit, LossReason, LossRemedy, QueryRule, ResetTrigger, RetentionRule, SendFailure, StaleRole,
    StorageFailure,
};
use super::taint::{Consequence, Taint};
use crate::NotIdempotent;

/// The description of a cause, for reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CauseDescription {
    /// The setting or event that allows the anomaly.
    pub reason: String,
    /// The change that would prevent it, if there is one.
    pub remedy: Option<String>,
}

fn text(reason: impl Into<String>, remedy: impl Into<String>) -> CauseDescription {
    CauseDescription { reason: reason.into(), remedy: Some(remedy.into()) }
}

fn without_remedy(reason: impl Into<String>) -> CauseDescription {
    CauseDescription { reason: reason.into(), remedy: None }
}

impl Taint {
    /// Returns the description of the cause and its remedy, including any indirect effect on transactions.
    pub fn text(&self) -> CauseDescription {
        let mut text = self.cause.text();
        text.reason += match self.consequence {
            None => "",
            Some(Consequence::Transactions) => ", which also affected transactions",
            Some(Consequence::OpenTransaction) => ", which left a transaction open",
        };
        text
    }
}

impl Cause {
    /// Returns the reason and the remedy.
    pub fn text(&self) -> CauseDescription {
        match self {
            Cause::CommittedSuffixLost(reason) => loss(*reason),
            Cause::WeakAck(acks) => text(format!("acks={}", number(*acks)), "acks=all"),
            Cause::Retention(rule) => retention(*rule),
            Cause::DeletedByRequest(DeletionTarget::Records) => {
                without_remedy("deletion of records by a DeleteRecords request")
            }
            Cause::DeletedByRequest(DeletionTarget::External) => {
                without_remedy("deletion of records by an external client")
            }
            Cause::DeletedByRequest(DeletionTarget::Topic(topic)) => {
                without_remedy(format!("deletion of {topic} by request"))
            }
            Cause::TopicReplaced(topic, carryover) => replaced(topic, *carryover),
            Cause::StaleAuthority(authority) => stale(*authority),
            Cause::SequenceReset(trigger) => reset(trigger),
            Cause::ClientSetting(setting) => client_setting(setting),
            Cause::SendFailed(failure) => failed(failure),
            Cause::StateExpired(expiry) => expired(*expiry),
            Cause::Repartitioned(topic) => without_remedy(format!("partitions were added to {topic}")),
            Cause::NoEligibleLeader { setting, had_no_leader } => {
                let state = if *had_no_leader { "the partition had no leader" } else { "the ISR was empty" };
                text(
                    format!("{setting} changed while {state}"),
                    "postponing the config change until the ISR has recovered",
                )
            }
            Cause::Blocked(block) => blocked(block),
            Cause::MetadataLost { lost: 0, .. } => {
                text("the disk of the only voter was replaced", "a quorum of 3")
            }
            Cause::MetadataLost { lost, controllers } => CauseDescription {
                reason: format!("the disks of {lost} of {controllers} controllers were replaced"),
                remedy: (*controllers == 1).then(|| "a quorum of 3".to_owned()),
            },
            Cause::DiskDamaged => without_remedy(
                "Kafka would serve this corrupt batch, because it does not validate closed segments; the simulator truncates it",
            ),
            Cause::QuerySemantics(rule) => query(rule),
        }
    }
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
        LossReason::UncleanElection { is_requested: true } => {
            without_remedy("an unclean leader election requested by an operator")
        }
        LossReason::UncleanElection { is_requested: false } => {
            text("unclean.leader.election.enable=true", "unclean.leader.election.enable=false")
        }
        LossReason::MinIsrRaised => text(
            "min.insync.replicas was raised, but the leader had not yet applied the change",
            "raising it while all replicas are in sync",
        ),
        LossReason::LastInSync { has_lost_disk: true, remedy } => {
            text("the last in-sync replica lost its disk", loss_remedy(remedy))
        }
        LossReason::LastInSync { has_lost_disk: false, remedy } => {
            text("power loss of the last in-sync replica", loss_remedy(remedy))
        }
        LossReason::AllCopies { copies, replicas, failure: medium, remedy } => {
            text(all_copies(copies, replicas, medium), loss_remedy(remedy))
        }
        LossReason::LastKnownLeader { has_unregistered, is_damaged, remedy } => {
            let events =
                if has_unregistered { "unclean shutdowns and unregistrations" } else { "unclean shutdowns" };
            let lost = if is_damaged { "a disk that lost synced data" } else { "lost unsynced records" };
            let reason =
                format!("as many {events} as min.insync.replicas, and the last known leader had {lost}");
            text(reason, loss_remedy(remedy))
        }
    }
}

fn all_copies(copies: CopyLimit, replicas: usize, medium: StorageFailure) -> String {
    let enough = match copies {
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

fn loss_remedy(remedy: LossRemedy) -> String {
    match remedy {
        LossRemedy::Flush => "flush.messages=1".to_owned(),
        LossRemedy::FlushOnReliableDisks => {
            "flush.messages=1 on disks that do not lose synced data".to_owned()
        }
        LossRemedy::ChangeLater => "postponing the config change until the ISR has recovered".to_owned(),
        LossRemedy::EnableElr(ReplicationKeys { min_isr, .. }, copies) => {
            format!("eligible.leader.replicas.version=1 with {min_isr}={copies}")
        }
        LossRemedy::Reassign(replicas) => format!("a reassignment to {replicas} replicas"),
        LossRemedy::MinIsr(ReplicationKeys { min_isr, .. }, copies) => format!("{min_isr}={copies}"),
        LossRemedy::MoreReplicas { kept_by: ReplicationKeys { factor, min_isr }, copies, needs_brokers } => {
            let brokers = if needs_brokers { " on more brokers" } else { "" };
            format!("{factor}={} with {min_isr}={copies}{brokers}", copies + 1)
        }
    }
}

fn retention(rule: RetentionRule) -> CauseDescription {
    match rule {
        RetentionRule::Bytes(bytes) => text(format!("retention.bytes={bytes}"), "retention.bytes=-1"),
        RetentionRule::Age { ms, is_backdated } => {
            let backdated = if is_backdated { " and timestamps that look older than that" } else { "" };
            text(format!("retention.ms={ms}{backdated}"), "retention.ms=-1")
        }
    }
}

fn replaced(topic: &str, carryover: Carryover) -> CauseDescription {
    match carryover {
        Carryover::Offset => without_remedy(format!("{topic} was deleted and re-created")),
        Carryover::LeaderEpoch => {
            without_remedy(format!("a stale leader epoch of {topic}, which was deleted and re-created"))
        }
        Carryover::Assignment => {
            text(format!("{topic} was deleted and re-created"), "group.protocol=classic")
        }
    }
}

fn stale(authority: StaleRole) -> CauseDescription {
    match authority {
        StaleRole::Leader => without_remedy("a stale leader returned an old end offset"),
        StaleRole::ChangelogLeader => {
            without_remedy("a store was restored from a stale leader of its changelog")
        }
        StaleRole::Coordinator => without_remedy("a stale group coordinator returned an old offset"),
        StaleRole::LateJoin => text(
            "group.instance.id, and a delayed JoinGroup request of the member's previous process",
            "a group without group.instance.id",
        ),
        StaleRole::UnpersistedMember => text(
            "group.instance.id, and a group coordinator that failed before it had persisted a new member",
            "a group without group.instance.id",
        ),
    }
}

fn reset(trigger: &ResetTrigger) -> CauseDescription {
    match trigger {
        ResetTrigger::StaleLeader => {
            without_remedy("a stale leader rejected a sequence number, and the producer reset its sequences")
        }
        ResetTrigger::TooManyInFlight => text(
            "more than five batches were in flight to an old and a new leader, and the producer reset its sequences",
            "max.in.flight.requests.per.connection=1",
        ),
        ResetTrigger::Compaction => {
            text("cleanup.policy=compact", "a min.compaction.lag.ms above delivery.timeout.ms")
        }
        ResetTrigger::After(cause) => match &**cause {
            Cause::SendFailed(SendFailure { limit: Limit::DeliveryTimeout { ms, .. }, .. }) => {
                text(format!("delivery.timeout.ms={ms}"), "a longer delivery.timeout.ms")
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
        ClientSetting::Partitioners([(one, hash), (other, other_hash)]) => text(
            format!(
                "{one} partitions keys by {} and {other} by {}, so the order of a key is not kept",
                hash.name(),
                other_hash.name()
            ),
            "partitioner=murmur2_random",
        ),
        ClientSetting::Aborted(reason) => aborted(reason),
        ClientSetting::Resend => without_remedy(
            "the application resent records whose send had failed, although they had been written",
        ),
        ClientSetting::OffsetReset { setting, expired_after: None } => {
            text(setting, "auto.offset.reset=earliest")
        }
        ClientSetting::OffsetReset { setting, expired_after: Some(minutes) } => text(
            format!("offsets.retention.minutes={minutes} and {setting}"),
            "a longer offsets.retention.minutes",
        ),
        ClientSetting::EarlyCommit => text(
            "enable.auto.commit=true committed records that were polled but not yet processed",
            "enable.auto.commit=false",
        ),
        ClientSetting::ReadUncommitted => {
            text("isolation.level=read_uncommitted", "isolation.level=read_committed")
        }
        ClientSetting::AtLeastOnce | ClientSetting::ZombieWrite { .. } => {
            text("processing.guarantee=at_least_once", "processing.guarantee=exactly_once_v2")
        }
    }
}

fn aborted(reason: &AbortReason) -> CauseDescription {
    match reason {
        AbortReason::Exit => without_remedy(
            "the producer stopped before its commit, so its transaction was aborted (with `checkpoints = true` \
             it commits after the restart, as Flink does, unless transaction.timeout.ms has passed)",
        ),
        AbortReason::Timeout { ms, is_checkpointed } => {
            let which = if *is_checkpointed { "a checkpointed" } else { "an open" };
            text(
                format!("{which} transaction was aborted after transaction.timeout.ms={ms}"),
                "a longer transaction.timeout.ms",
            )
        }
        AbortReason::Error(None) => {
            without_remedy("the producer got an error, and its transaction was aborted")
        }
        AbortReason::Error(Some(cause)) => {
            let failed = cause.text();
            CauseDescription {
                reason: format!("a transaction was aborted after {}", failed.reason),
                ..failed
            }
        }
    }
}

fn not_idempotent(reason: NotIdempotent) -> CauseDescription {
    const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
    let (setting, remedy) = match reason {
        NotIdempotent::Disabled => return text("enable.idempotence=false", "enable.idempotence=true"),
        NotIdempotent::Acks(acks) => (format!("acks={}", number(acks)), "acks=all".to_owned()),
        NotIdempotent::NoRetries => ("retries=0".to_owned(), "retries=2147483647".to_owned()),
        NotIdempotent::InFlight(count) => (format!("{IN_FLIGHT}={count}"), format!("{IN_FLIGHT}=5")),
    };
    text(format!("{setting} disables idempotence"), remedy)
}

fn failed(SendFailure { error, limit }: &SendFailure) -> CauseDescription {
    let (setting, remedy) = match limit {
        Limit::DeliveryTimeout { ms, .. } => {
            (format!("delivery.timeout.ms={ms}"), "a longer delivery.timeout.ms")
        }
        Limit::MaxBlock { ms } => (format!("max.block.ms={ms}"), "a longer max.block.ms"),
        Limit::Retries(retries) => (format!("retries={retries}"), "retries=2147483647"),
        Limit::RequestSize(bytes) => (format!("max.request.size={bytes}"), "a larger max.request.size"),
        Limit::BufferMemory(bytes) => (format!("buffer.memory={bytes}"), "a larger buffer.memory"),
        Limit::MessageSize => ("max.message.bytes".to_owned(), "a larger max.message.bytes"),
        Limit::SegmentSize => ("segment.bytes".to_owned(), "a batch.size below segment.bytes"),
        Limit::Timestamp => (
            "message.timestamp.after.max.ms or .before.max.ms".to_owned(),
            "message.timestamp.type=LogAppendTime",
        ),
        Limit::Injected => return without_remedy(format!("{error} (injected by a fault)")),
        Limit::MissingKey => ("cleanup.policy=compact, no key".to_owned(), "a key in every record"),
    };
    let reason = format!("{error} ({setting})");
    let Limit::DeliveryTimeout { delay: Some(delay), .. } = limit else { return text(reason, remedy) };
    match delay {
        Delay::Quota(name, rate) => text(format!("{reason}; {name}={rate}"), format!("a larger {name}")),
        Delay::UnderMinIsr { wanted, in_sync } => {
            text(format!("{reason}; min.insync.replicas={wanted}, {in_sync} in sync"), remedy)
        }
        Delay::TopicDeleted => without_remedy(reason),
    }
}

fn expired(expiry: Expiry) -> CauseDescription {
    match expiry {
        Expiry::Offsets { minutes } => {
            text(format!("offsets.retention.minutes={minutes}"), "a longer offsets.retention.minutes")
        }
        Expiry::Producer { ms } => text(
            format!("timestamps older than producer.id.expiration.ms={ms}"),
            "a longer producer.id.expiration.ms",
        ),
        Expiry::Tombstone { ms, is_clock_ahead } => {
            let clock = if is_clock_ahead { " on a clock that runs ahead" } else { "" };
            let reason = format!(
                "tombstones expired after delete.retention.ms={ms}{clock}, so a consumer still has their keys"
            );
            text(reason, "a longer delete.retention.ms")
        }
        Expiry::Marker => text(
            "a replica lagged for longer than delete.retention.ms and missed a transaction marker",
            "a longer delete.retention.ms",
        ),
        Expiry::EpochStart => text(
            "cleanup.policy=compact removed the first batch of a leader epoch",
            "a longer min.compaction.lag.ms",
        ),
    }
}

fn blocked(block: &BlockReason) -> CauseDescription {
    match block {
        BlockReason::Setting { setting, remedy } => text(setting, remedy),
        BlockReason::OutOfService(loss) => host_loss(loss),
        BlockReason::FeatureOff(name) => text(format!("{name}=0"), format!("{name}=1")),
        BlockReason::Quota(name, rate) => text(format!("{name}={rate}"), format!("a larger {name}")),
        BlockReason::PoisonRecord { group, partition, offset, reaction } => {
            let effect = match reaction {
                OnFailure::Retry => "retries it for ever, which blocks the partition",
                OnFailure::Crash => "each member that is assigned the partition exits",
                OnFailure::Skip => "skips it",
            };
            without_remedy(format!(
                "group {group} always fails to process offset {offset} of {partition}, and {effect}"
            ))
        }
        BlockReason::NoSubscriber { group, topic } => {
            without_remedy(format!("no running member of group {group} subscribes to {topic}"))
        }
        BlockReason::LeftPaused => text(STAYS_PAUSED.0, STAYS_PAUSED.1),
        BlockReason::StaticAssignment => text(STALE_ASSIGNMENT.0, STALE_ASSIGNMENT.1),
        BlockReason::OutputDeleted(topic) => without_remedy(format!("deletion of {topic} by request")),
        BlockReason::Exited(error) => without_remedy(error),
    }
}

fn host_loss(loss: &HostLoss) -> CauseDescription {
    use crate::model::PermanentOutage::{BelowMinIsr, NoQuorum, Offline};
    const REASSIGN: &str = "reassigning the replicas before the brokers stop";
    match loss {
        HostLoss::Host(reason) if reason.contains(reports::model::ProcessExit::PROBE) => {
            text(reason, "a probe that waits longer")
        }
        HostLoss::Host(reason) => without_remedy(reason),
        HostLoss::Outage(Offline) => {
            text("offline, because no replica that may become leader returns", REASSIGN)
        }
        HostLoss::Outage(BelowMinIsr(min_isr)) => text(
            format!(
                "no write is committed, because fewer than min.insync.replicas={min_isr} replicas remain"
            ),
            REASSIGN,
        ),
        HostLoss::Outage(NoQuorum) => text(
            "no majority of the controllers remains, so no leader or ISR can change",
            "keeping a majority of the controllers",
        ),
        HostLoss::InternalTopic => text(
            "too few brokers remain to create the coordinator's internal topic",
            "a lower replication factor for that topic",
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
        QueryRule::Row(DifferenceCause::Scattered) => {
            without_remedy("the records of a key are in several partitions")
        }
        QueryRule::Malformed(relation) => text(
            format!("the records do not match the columns of {relation} and are skipped"),
            "a producer with `values` of the declared types",
        ),
    }
}

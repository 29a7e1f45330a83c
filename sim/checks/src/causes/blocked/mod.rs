//! `blocked`: a client, a group or a follower cannot make progress.

use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};
use plan::history::STAYS_PAUSED;
use plan::{Fix, Misconfiguration};
use reports::model::{Anomaly as Harm, CauseKind};
use scenarios::model::OnFailure;

use crate::anomaly::AnomalyKind;
use crate::causes::behaviour::{Explains, FAILED, NO_PROGRESS, OUT_OF_SERVICE, UNREAD, same_variant};
use crate::causes::blocked::fencing::{Fencing, describe_fencing};
use crate::causes::blocked::permanent::{HostLoss, host_loss};
use crate::causes::{Behaviour, CauseRow};

pub mod assignments;
pub mod bootstrap;
pub mod deployments;
pub mod exit_cause;
pub mod exits;
pub mod failed_commits;
pub mod fencing;
pub mod permanent;
pub mod poison;
pub mod propagation;
pub mod quotas;
pub mod refused_members;
mod stale_assignments;
pub mod stream_timeouts;
pub mod throttles;
pub mod unreadable;

/// What keeps a client or a follower from making progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BlockReason {
    /// A setting under which no progress is possible, and the change that would fix it.
    Setting(Misconfiguration),
    /// Hosts stay out of service, with this effect.
    OutOfService(HostLoss),
    /// The metadata or offsets of a group exceed this `max.message.bytes` of `__consumer_offsets`.
    OversizedBatch { group: String, limit: i32 },
    /// The producer was idle for this `transactional.id.expiration.ms`.
    ExpiredId { ms: u128 },
    /// This feature is at level 0.
    FeatureOff(&'static str),
    /// This quota, in bytes per second (KIP-13).
    Quota(&'static str, u64),
    /// This replication throttle, in bytes per second, keeps a follower from catching up (KIP-73). `is_new`
    /// is set if a reassignment adds the follower.
    ReplicationThrottle { config: &'static str, rate: i64, follower: String, is_new: bool },
    /// librdkafka kept a partition paused over a rebalance.
    LeftPaused,
    /// A static leader kept an assignment that lacks a newer partition (KIP-814).
    StaticAssignment,
    /// An operator deleted this topic, to which the application writes.
    OutputDeleted(Arc<str>),
    /// A broker rejects the timestamps of what a transactional application writes to this topic (KIP-937).
    InvalidTimestamps(Arc<str>),
    /// The application exited with this error.
    Exited { error: String, cause: exit_cause::ExitCause },
    /// The producer exited because it was fenced.
    Fenced(Fencing),
    /// Every broker to which a client is limited is down. Holds the text to report.
    NoListedBroker(state::BrokerList, String),
    /// No running member of the group subscribes to the topic.
    NoSubscriber { group: String, topic: String },
    /// The group fails to process this record every time.
    PoisonRecord { group: Arc<str>, partition: TopicPartition, offset: Offset, reaction: OnFailure },
}

impl Behaviour for BlockReason {
    const SITUATIONS: &[CauseRow] = &[
        CauseRow {
            kind: CauseKind::Blocked,
            recorded_when: "A client is blocked by a setting, a feature level, a quota, a deleted output \
                topic, rejected output timestamps, \
                a partition that librdkafka left paused, or an old assignment that a static group \
                leader kept. Or a client exited after a transaction timeout, a change of its topics, an \
                injected error, a rejected config, a permitted sequence gap, a failed upgrade of its classic group, \
                an epoch bump that it retried at a new coordinator, \
                another producer's InitProducerId for its `transactional.id` or a late one of its own, \
                or a restart before its old \
                session expired (UNRELEASED_INSTANCE_ID). Or a replication throttle keeps a follower from \
                catching up.",
            scope: "The blocked client, group or partition, the consumers that wait for the client's open \
                transaction, or a quorum that never forms. With a replication throttle: the offsets that the \
                follower lacks when the writes end.",
            closes: "When the blocking condition ends, which is checked at the end of the run. For an \
                application that exited: when it restarts.",
            explains: "Unresolved sends, unread records, clients that stall or exit, lagging followers",
            source: "KIP-13, KIP-73, KIP-447, KIP-814",
        },
        CauseRow {
            kind: CauseKind::Blocked,
            recorded_when: "A partition needs an election that a migration to KRaft or its rollback blocks: \
                `high-quorum-epoch`, `fenced-before-copy` or `unfenced-before-copy`.",
            scope: "That partition, and the groups and transactions that depend on it.",
            closes: "When the controller can change the partition again.",
            explains: "Unavailability, unresolved sends, unread records",
            source: "KIP-866, KAFKA-20488",
        },
        CauseRow {
            kind: CauseKind::Blocked,
            recorded_when: "A member fails to process a `poison` record, or any record with `failures = 1`.",
            scope: "The record that failed. With `retry`, also the rest of its partition; with `crash`, also \
                the member's exit and its group.",
            closes: "When the group moves past the failed record. For the failed record itself: never.",
            explains: "Unread records, members that exit",
            source: "`KafkaConsumer.seek`",
        },
        CauseRow {
            kind: CauseKind::Blocked,
            recorded_when: "A member gets `UNKNOWN_SERVER_ERROR` for a request during which its coordinator has reported \
                a batch above `max.message.bytes` of `__consumer_offsets`. Such a batch of `__transaction_state` is a violation.",
            scope: "That member and its group.",
            closes: "When such a request of the member succeeds, or of another one while it is down.",
            explains: "Unread records, members that stall or exit",
            source: "`CoordinatorOperationExceptionHelper`",
        },
        CauseRow {
            kind: CauseKind::Blocked,
            recorded_when: "In a group with standby members, no running member subscribes to a topic.",
            scope: "The group's reads of that topic.",
            closes: "When a subscriber starts.",
            explains: "Unread records",
            source: "`KafkaConsumer.subscribe`",
        },
        CauseRow {
            kind: CauseKind::Blocked,
            recorded_when: "A client has no metadata, its `bootstrap.servers` omits a broker, and no broker that it \
                lists is running. Or it has `metadata.recovery.strategy=none`, and only brokers that it does not know \
                are running.",
            scope: "That client; its group's reads of a topic only if no running subscriber can connect.",
            closes: "When a listed broker starts.",
            explains: "Unread records, unresolved sends",
            source: "`bootstrap.servers`, KIP-899",
        },
        CauseRow {
            kind: CauseKind::Blocked,
            recorded_when: "Hosts stay out of service in the settle phase: after a permanent fault, in a crash loop, \
                or with `restart = false`.",
            scope: "The hosts that stay down, the partitions that stay offline, the uncommitted offsets of \
                partitions below `min.insync.replicas`, a lost quorum, and the groups and transactions that \
                depend on any of these.",
            closes: "Never.",
            explains: "Permanent unavailability, unresolved sends, unread records",
            source: "KIP-595, KIP-966",
        },
        CauseRow {
            kind: CauseKind::Blocked,
            recorded_when: "Remote reads time out at the end, and the store's latency reaches `remote.fetch.max.wait.ms`.",
            scope: "The readers of that partition.",
            closes: "When no read has timed out for five seconds.",
            explains: "Unread records, consumers that stall",
            source: "`DelayedRemoteFetch`",
        },
    ];

    const LIMITS: &[&str] = &[
        "**Replication throttles.** Half of the configured rate counts as exceeding it. Within a quota window of a \
         fault, any traffic may do. A reassignment's list of throttled replicas is taken \
        from the metadata. As an upper bound, a rate applies from a follower's third Fetch response after a \
        restart or a change of the partition or of a throttle; in ZooKeeper mode only after a session \
        timeout without faults.",
        "**Permanent faults.** A lost quorum, or one unavailable partition, blocks a whole stream \
        application. Why a client fails its liveness probe is not checked for producers, stream applications \
        and clients with a quota, while a broker is down, or if the probe is shorter than the longest \
        legitimate rebalance. The summary says so.",
        "**Blocked clients.** A blocked member explains a lack of progress in its whole group, but no record \
        that the group has passed. In a run that does not settle, so does a last poll that exceeded \
        `max.poll.interval.ms` because of `processing_per_record` or a `slow_record` without `once`. For a \
        transform, any poll since its last commit counts, and so does `transaction.timeout.ms`. For a stream \
        thread its last round counts. An unavailable global table explains a lack of progress in its \
        application while an instance has not started its threads.",
    ];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self {
            BlockReason::OutOfService(_) => OUT_OF_SERVICE,
            BlockReason::ReplicationThrottle { .. } => &[&[(Lagging, Some(Harm::Unreplicated))]],
            // The group cannot get past the record, but it still rebalances.
            BlockReason::PoisonRecord { .. } | BlockReason::InvalidTimestamps(_) => &[&[
                (Unresolved, FAILED),
                (Exited, None),
                (Stalled, None),
                (Unread, UNREAD),
                (OutputNotProduced, None),
            ]],
            _ => &[&[(Unresolved, FAILED), (Exited, None)], NO_PROGRESS],
        }
    }

    fn text(&self) -> String {
        match self {
            BlockReason::Setting(setting) => setting.reason.clone(),
            BlockReason::OutOfService(loss) => host_loss(loss),
            BlockReason::OversizedBatch { group, limit } => format!(
                "the metadata or offsets of group {group} exceed max.message.bytes={limit} of __consumer_offsets"
            ),
            BlockReason::ExpiredId { ms } => {
                format!("the producer had been idle for transactional.id.expiration.ms={ms}")
            }
            BlockReason::FeatureOff(name) => format!("{name}=0"),
            BlockReason::Quota(name, rate) => format!("{name}={rate}"),
            BlockReason::PoisonRecord { group, partition, offset, reaction } => {
                let effect = match reaction {
                    OnFailure::Retry => "retries it for ever, which blocks the partition",
                    OnFailure::Crash => "each member that is assigned the partition exits",
                    OnFailure::Skip => "skips it",
                };
                format!("group {group} always fails to process offset {offset} of {partition}, and {effect}")
            }
            BlockReason::NoSubscriber { group, topic } => {
                format!("no running member of group {group} subscribes to {topic}")
            }
            BlockReason::ReplicationThrottle { config, rate, follower, is_new: true } => format!(
                "the reassignment to {follower} cannot complete while the writes use up {config}={rate} (the old \
             replicas stay in place)"
            ),
            BlockReason::ReplicationThrottle { config, rate, follower, .. } => {
                format!("{config}={rate} keeps {follower} out of the ISR for as long as the writes continue")
            }
            BlockReason::LeftPaused => STAYS_PAUSED.0.to_owned(),
            BlockReason::StaticAssignment => {
                "group.instance.id keeps an assignment that is older than the partition or the subscription"
                    .to_owned()
            }
            BlockReason::OutputDeleted(topic) => format!("deletion of {topic} by request"),
            BlockReason::InvalidTimestamps(topic) => {
                format!("writes to {topic} fail with INVALID_TIMESTAMP")
            }
            BlockReason::Exited { error, cause } => cause.describe(error),
            BlockReason::NoListedBroker(_, reason) => reason.clone(),
            BlockReason::Fenced(fencing) => describe_fencing(fencing),
        }
    }

    fn is_similar_to(&self, other: &Self) -> bool {
        use BlockReason::{
            Exited, FeatureOff, OutOfService, PoisonRecord, Quota, ReplicationThrottle, Setting,
        };
        match (self, other) {
            (Setting(a), Setting(b)) => match (&a.fix, &b.fix) {
                (Fix::Client(a, _), Fix::Client(b, _)) | (Fix::Broker(a, _), Fix::Broker(b, _)) => a == b,
                (a, b) => a == b,
            },
            (OutOfService(HostLoss::Outage(a)), OutOfService(HostLoss::Outage(b))) => same_variant(a, b),
            (Exited { cause: a, .. }, Exited { cause: b, .. }) => same_variant(a, b),
            (OutOfService(HostLoss::Failed(_)) | FeatureOff(_), _) => self == other,
            (OutOfService(a), OutOfService(b)) => same_variant(a, b),
            (Quota(a, _), Quota(b, _))
            | (ReplicationThrottle { config: a, .. }, ReplicationThrottle { config: b, .. }) => a == b,
            (PoisonRecord { reaction: a, .. }, PoisonRecord { reaction: b, .. }) => a == b,
            _ => same_variant(self, other),
        }
    }
}

//! The settings to try against each cause, wait reason and kind of effect, the most promising first.
//!
//! An option is a setting, followed by those without which Kafka would refuse it. It need not be sufficient, nor apply to
//! the scenario: the editor drops what a file already has, and reruns drop what does not help.

use broker::TRANSACTION_STATE_TOPIC;
use broker::group::OFFSETS_TOPIC;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::wire::{ClientError, ErrorCode};
use checks::anomaly::QueryRule;
use checks::causes::client_setting::aborts::AbortReason;
use checks::causes::client_setting::fencing::FencedBy;
use checks::causes::client_setting::library::{LibraryCause, Omission};
use checks::causes::client_setting::{ClientSetting, ResetOccasion};
use checks::causes::committed_suffix_lost::{CrashPattern, LossReason};
use checks::causes::mirror::MirrorCause;
use checks::causes::offsets_reset::{OffsetChange, ResetGroup};
use checks::causes::retention::RetentionRule;
use checks::causes::send_failed::Limit;
use checks::causes::sequence_reset::ResetTrigger;
use checks::causes::shares::{FailedAttempts, ShareCause};
use checks::causes::stalls::StallCause;
use checks::causes::state_expired::Expiry;
use checks::causes::topic_replaced::{Carryover, ReplacedTopic};
use diagnosis::Overload;
use reports::model::{
    DelayKind, EffectKind, EffectSubject, EffectUnit, NoticeKind, ProcessExit, Report, RunEffect, WaitReason,
};
use scenarios::model::{FaultAction, Heartbeats};
use state::NotIdempotent;
use streams::reference::DifferenceCause;

use super::editor::Setting::{self, *};
use super::editor::Value::{self, AtLeast, AtMost, Is};
use crate::checks::Cause;
use crate::plan::{PlannedMember, PlannedProducer, Suggestion};
use crate::run::RunOutcome;

pub(super) type Options<'a> = Vec<Vec<Setting<'a>>>;

pub(super) const ON: Value<'static> = Is("true");
pub(super) const OFF: Value<'static> = Is("false");
const UNLIMITED: Value<'static> = AtLeast(i32::MAX as u64);
const MIB: u64 = 1 << 20;
const DAY_MS: u64 = 86_400_000;
const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
const ASSIGNORS: &str = "partition.assignment.strategy";
/// Just above the default time to fence a broker.
const SHORT_REQUESTS: Setting<'static> = Affected("request.timeout.ms", AtMost(10_000));
/// The default before Kafka 2.5.
const SHORT_LAG: Setting<'static> = Brokers("replica.lag.time.max.ms", AtMost(10_000));
const FRESH_METADATA: Setting<'static> = Affected("metadata.max.age.ms", AtMost(5_000));
const EARLIEST: Setting<'static> = Clients("auto.offset.reset", Is("earliest"));
const APPEND_TIME: Setting<'static> = Topic("message.timestamp.type", Is("LogAppendTime"));
const NO_AUTO_CREATION: Setting<'static> = Brokers("auto.create.topics.enable", OFF);
const DYNAMIC_MEMBERS: Setting<'static> = Existing(".static", Some(OFF));
const JAVA_PARTITIONER: Setting<'static> = Clients("partitioner", Is("murmur2_random"));

/// Returns each setting as an option of its own.
pub(super) fn any<const N: usize>(settings: [Setting<'_>; N]) -> Options<'_> {
    settings.into_iter().map(|setting| vec![setting]).collect()
}

/// Returns one option with all of these settings.
fn together<const N: usize>(settings: [Setting<'_>; N]) -> Options<'_> {
    vec![settings.into()]
}

/// Returns one option with those of these settings that a file lacks.
fn missing<const N: usize>(settings: [Setting<'_>; N]) -> Options<'_> {
    any([All(settings.into())])
}

/// Returns the wait that a latency amounts to.
fn wait_of(kind: EffectKind) -> Option<WaitReason> {
    match kind {
        EffectKind::Delay(DelayKind::SlowDisk) => Some(WaitReason::SlowDisk),
        EffectKind::Delay(DelayKind::Reassignment) => Some(WaitReason::SlowReplication),
        _ => None,
    }
}

/// The options for one effect of the run of one cluster.
pub(super) struct Table<'a> {
    pub report: &'a Report,
    pub run: &'a RunOutcome,
    pub effect: &'a RunEffect,
    pub topic: Option<&'a str>,
    pub group: Option<&'a str>,
}

impl<'a> Table<'a> {
    /// Returns the options against the effect, which has these causes.
    pub fn options(&self, causes: &[&'a Cause]) -> Options<'a> {
        let mut all = self
            .effect
            .wait
            .or(wait_of(self.effect.kind))
            .map(|reason| self.of_wait(reason))
            .unwrap_or_default();
        all.extend(causes.iter().flat_map(|cause| self.of_cause(cause)));
        all.extend(self.errors().flat_map(Self::of_error));
        [all, self.of_kind()].concat()
    }

    /// Returns the errors of an exit or a refusal.
    fn errors(&self) -> impl Iterator<Item = &'a str> {
        let exits = self.report.run.operations.exits.iter().filter(|exit| {
            self.effect.kind == EffectKind::Exit
                && self.effect.subject == EffectSubject::Host(exit.host.clone())
        });
        let group = if self.effect.kind == EffectKind::Refused {
            self.group.and_then(|id| self.report.clients.groups.get(id))
        } else {
            None
        };
        exits
            .map(|exit| &exit.error)
            .chain(group.into_iter().flat_map(|group| group.refused.values()))
            .map(String::as_str)
    }

    fn of_error(error: &str) -> Options<'a> {
        match error {
            "UNRELEASED_INSTANCE_ID" | "FENCED_INSTANCE_ID" => any([DYNAMIC_MEMBERS]),
            "NoOffsetForPartitionException" | "OffsetOutOfRangeException" | "LogTruncationException" => {
                any([EARLIEST])
            }
            "GROUP_ID_NOT_FOUND" => any([Brokers("group.consumer.migration.policy", Is("bidirectional"))]),
            _ => Vec::new(),
        }
    }

    fn of_wait(&self, reason: WaitReason) -> Options<'a> {
        use WaitReason::*;
        let plan = &self.run.plan;
        // The defaults of KRaft, and of ZooKeeper mode before KIP-537.
        let broker_session = Brokers(
            plan.quorum().session_config(),
            AtMost(if plan.is_zookeeper_mode() { 6_000 } else { 9_000 }),
        );
        match reason {
            NoQuorum => any([AwaitReady, Quorum(if plan.quorum_members().len() < 3 { 3 } else { 5 })]),
            NoEligibleReplica => self.more_replicas(self.topic),
            BelowMinIsr => [self.more_replicas(self.topic), Self::no_replication_throttle()].concat(),
            NoCoordinator => self.more_coordinator_replicas(),
            LeaderUnreachable
                if self.effect.unit == EffectUnit::Microseconds && self.effect.size < 15_000_000 =>
            {
                any([broker_session])
            }
            LeaderUnreachable => [
                any([broker_session.clone(), SHORT_REQUESTS]),
                together([broker_session, SHORT_REQUESTS]),
                any([Replicas(3)]),
            ]
            .concat(),
            FollowerUnreachable => any([broker_session, SHORT_LAG]),
            SlowDisk => any([SHORT_LAG]),
            Unanswered => any([SHORT_REQUESTS]),
            SlowReplication => Self::larger_batches(),
            DiskFull => self.size_limit(),
            Throttled => self.higher_quotas(),
            IdleConnection => self.shorter_idle_time(),
            NoKnownBroker => any([
                Existing(".bootstrap.servers", None),
                Existing(".metadata.broker.list", None),
                Affected("metadata.recovery.strategy", Is("rebootstrap")),
            ]),
            NotRunning if !self.report.run.operations.exits.is_empty() => any([RestartPolicy]),
            OwnerDown => {
                let leave = any([Key("stream", "leaves_group", "false", ON), DYNAMIC_MEMBERS]);
                [self.session(AtMost(10_000)), leave].concat()
            }
            Unassigned => self.shorter_rebalances(),
            Fault if self.group.is_some() => self.session(AtMost(10_000)),
            SessionExpired => [self.session(AtLeast(self.longest_wait_ms())), any([SHORT_REQUESTS])].concat(),
            LaggingFollower => any([FRESH_METADATA, Existing(".client.rack", None)]),
            Restoring => [self.standby_replica(), self.shorter_member_transactions()].concat(),
            OpenTransaction => {
                let of_writers = any([FrequentCommits, Writers("transaction.timeout.ms", AtMost(10_000))]);
                [of_writers, self.shorter_member_transactions()].concat()
            }
            Acquired if self.effect.kind == EffectKind::Redelivered => self.longer_locks(),
            Acquired => any([
                Affected("max.poll.records", AtMost(10)),
                Brokers("group.share.partition.max.record.locks", AtLeast(4_000)),
            ]),
            NoValidOffset if self.effect.kind == EffectKind::Redelivered => {
                [self.longer_offsets_retention(), self.more_replicas(Some(OFFSETS_TOPIC))].concat()
            }
            NoValidOffset => any([EARLIEST]),
            SlowPoll | Redelivery => self.longer_polls(),
            Processing => self.more_capacity(),
            RemoteRead => any([Brokers("remote.fetch.max.wait.ms", AtLeast(20_000))]),
            _ => Vec::new(),
        }
    }

    fn of_kind(&self) -> Options<'a> {
        let quarter_ms = (self.effect.size / 4_000).next_multiple_of(1_000);
        match self.effect.kind {
            EffectKind::Unsent => {
                any([Existing(".flush_on_exit", Some(ON)), Writers("linger.ms", AtMost(5))])
            }
            EffectKind::ExpiredEarly => any([APPEND_TIME]),
            EffectKind::Recreated => any([NO_AUTO_CREATION]),
            EffectKind::Exit => self.against_exit(),
            EffectKind::NoQueries => {
                let reads = Key("stream", "pull_queries.standby_reads", "false", ON);
                [vec![[vec![reads], self.standby_replica().concat()].concat()], self.standby_replica()]
                    .concat()
            }
            EffectKind::Redelivered if self.effect.cause.is_some() => [
                any([Mirrors("sync.group.offsets.enabled", ON)]),
                missing([
                    Mirrors("offset.lag.max", AtMost(0)),
                    Mirrors("emit.checkpoints.interval.seconds", AtMost(5)),
                    Mirrors("sync.group.offsets.interval.seconds", AtMost(5)),
                ]),
            ]
            .concat(),
            EffectKind::NoProgress if matches!(self.effect.subject, EffectSubject::Mirror(_)) => {
                Self::against_mirror_lag()
            }
            EffectKind::Delay(DelayKind::LogRecovery) => {
                any([Brokers("num.recovery.threads.per.data.dir", AtLeast(8))])
            }
            EffectKind::Delay(DelayKind::ReplicationThrottle) => Self::no_replication_throttle(),
            EffectKind::Notice(NoticeKind::MisalignedJoin) => any([JAVA_PARTITIONER]),
            EffectKind::Notice(NoticeKind::CommitsTooLate | NoticeKind::TransactionTimedOut) => {
                self.longer_transactions(0)
            }
            EffectKind::Notice(NoticeKind::RetentionOverdue) => {
                let mut all = any([Topic("segment.ms", AtMost(quarter_ms))]);
                if self.run.plan.producers.iter().any(|producer| producer.timestamps.is_some())
                    || self.report.faults.iter().any(|fault| fault.kind == "clock")
                {
                    all.push(vec![APPEND_TIME]);
                }
                all
            }
            EffectKind::Notice(NoticeKind::CompactionOverdue) => any([Topic("segment.ms", AtMost(60_000))]),
            EffectKind::Notice(NoticeKind::CompactedUnread) => {
                any([Existing(".cleanup.policy", Some(Is("delete")))])
            }
            EffectKind::Notice(NoticeKind::CachedResults) => {
                any([Clients("statestore.cache.max.bytes", AtMost(0))])
            }
            EffectKind::Notice(NoticeKind::IdleInstance) => {
                any([Clients("probing.rebalance.interval.ms", AtMost(60_000))])
            }
            EffectKind::Notice(NoticeKind::QuorumLost) => any([Quorum(3)]),
            _ => Vec::new(),
        }
    }

    fn of_cause(&self, cause: &'a Cause) -> Options<'a> {
        let days = |count| AtLeast(self.beyond_run_ms(count * DAY_MS));
        match cause {
            Cause::CommittedSuffixLost(reason) => self.of_loss(*reason),
            Cause::Tiering(_) => self.of_loss(LossReason::UncleanElection),
            Cause::WeakAck(_) => any([Writers("acks", Is("all"))]),
            Cause::SentOnDroppedConnection(_) => self.shorter_idle_time(),
            Cause::MetadataLost(_) => any([Quorum(3)]),
            Cause::SendFailed(failure) => self.of_failed_send(&failure.limit),
            Cause::ClientSetting(setting) => self.of_client_setting(setting),
            Cause::Library(LibraryCause(_, Omission::CommitsBeforeProcessing)) => {
                any([Clients("enable.auto.commit", OFF)])
            }
            Cause::Library(LibraryCause(_, Omission::SharedSequence { .. })) => {
                any([Writers("enable.idempotence", OFF)])
            }
            Cause::Stall(reason) => self.of_stall(reason),
            Cause::Mirror(cause) => self.of_mirror(cause),
            Cause::OffsetsReset(ResetGroup(_, OffsetChange::GroupDeleted { reset_policy: Some(_) })) => {
                any([EARLIEST])
            }
            Cause::Compaction(_) => any([Existing(".cleanup.policy", Some(Is("delete")))]),
            Cause::Retention(rule) => {
                let longer = match rule {
                    RetentionRule::Bytes(_) => Topic("retention.bytes", Is("-1")),
                    RetentionRule::Age { is_backdated: true, .. } => APPEND_TIME,
                    RetentionRule::Age { .. } => Topic("retention.ms", days(7)),
                };
                [self.more_members(), self.higher_quotas(), any([longer])].concat()
            }
            Cause::SequenceReset(ResetTrigger::After(cause)) => self.of_cause(cause),
            Cause::SequenceReset(ResetTrigger::TooManyInFlight | ResetTrigger::FirstBatchOvertaken) => {
                any([Writers(IN_FLIGHT, AtMost(1))])
            }
            Cause::SequenceReset(ResetTrigger::Compaction) | Cause::StateExpired(Expiry::EpochStart) => {
                any([Topic("min.compaction.lag.ms", days(1))])
            }
            Cause::StateExpired(Expiry::Offsets { .. }) => self.longer_offsets_retention(),
            Cause::StateExpired(Expiry::Producer { .. }) => {
                any([Brokers("producer.id.expiration.ms", days(1))])
            }
            Cause::StateExpired(Expiry::Tombstone { .. } | Expiry::Marker) => any([
                Topic("delete.retention.ms", days(1)),
                Brokers("log.cleaner.delete.retention.ms", days(1)),
            ]),
            Cause::TopicReplaced(ReplacedTopic(_, Carryover::PartitionCount)) => any([NO_AUTO_CREATION]),
            // Timestamps from the future close windows early. Those from the past are right, and need a grace period.
            Cause::QuerySemantics(QueryRule::Row(DifferenceCause::Late)) => {
                let producers = self.run.plan.producers.iter();
                let ahead = producers
                    .filter(|producer| producer.timestamps.as_ref().is_some_and(|shift| shift.ahead.0 > 0));
                ahead.map(|producer| vec![On(&producer.topic), APPEND_TIME]).collect()
            }
            Cause::ShareGroup(ShareCause::StartReset { .. }) => {
                any([Clients("share.auto.offset.reset", Is("earliest"))])
            }
            Cause::ShareGroup(ShareCause::DeadLetterDropped { topic, drop: Some(_) }) => vec![
                vec![On(topic), Topic("cleanup.policy", Is("delete"))],
                vec![On(topic), Topic("max.message.bytes", AtLeast(self.record_bytes()))],
                vec![On(topic), Replicas(3)],
            ],
            Cause::ShareGroup(ShareCause::ReadUncommitted) => {
                any([Clients("share.isolation.level", Is("read_committed"))])
            }
            Cause::ShareGroup(ShareCause::DeliveryLimit { attempts, .. }) => match attempts {
                FailedAttempts::Poison => Vec::new(),
                FailedAttempts::Expired => self.longer_locks(),
                FailedAttempts::Hidden => any([Key("share_group", "commit_sync", "false", ON)]),
                _ => any([Clients("share.delivery.count.limit", AtLeast(10))]),
            },
            _ => Vec::new(),
        }
    }

    fn of_loss(&self, reason: LossReason) -> Options<'a> {
        const UNCLEAN: &str = "unclean.leader.election.enable";
        let (log, copies) = match (reason, reason.crashes()) {
            (LossReason::UncleanElection, _) => {
                return any([Topic(UNCLEAN, OFF), Brokers(UNCLEAN, OFF), MinIsr(AtLeast(2))]);
            }
            (LossReason::RequestedElection { log, copies }, _) => (log, copies),
            (_, Some(CrashPattern::Copies { log, failed })) => (log, failed + 1),
            (_, Some(CrashPattern::Unsynced)) => {
                return any([
                    Topic("flush.messages", AtMost(1)),
                    Brokers("log.flush.interval.messages", AtMost(1)),
                ]);
            }
            _ => return any([AwaitReady]),
        };
        let Some(topic) = self.run.diagnosis.logs.get(log).map(|log| On(&log.topic)) else {
            return Vec::new();
        };
        let min_isr = MinIsr(AtLeast(copies as u64));
        let elr = Feature(ELIGIBLE_LEADER_REPLICAS);
        // One replica more than the minimum ISR keeps the topic writable during a restart.
        let mut all = vec![
            vec![topic.clone(), Replicas((copies + 1).max(3)), min_isr.clone()],
            vec![topic.clone(), min_isr, elr.clone()],
        ];
        if copies > 3 {
            all.insert(0, vec![topic, Replicas(copies)]);
        }
        all.extend(any([AwaitReady, RackAware, elr, Existing(".coordination", Some(Is("kraft")))]));
        all
    }

    fn of_failed_send(&self, limit: &Limit) -> Options<'a> {
        let size = self.record_bytes();
        let longer =
            |ms: &u128| AtLeast(self.longest_wait_ms().max(*ms as u64 + 1).next_multiple_of(120_000));
        match limit {
            // A longer timeout would only outlast the run.
            Limit::DeliveryTimeout { .. } | Limit::MaxBlock { .. }
                if !self.report.run.operations.healed_by_settle.is_empty() =>
            {
                Vec::new()
            }
            Limit::DeliveryTimeout { ms, delay: None } => {
                [Self::larger_batches(), any([Writers("delivery.timeout.ms", longer(ms))])].concat()
            }
            Limit::DeliveryTimeout { ms, .. } => any([Writers("delivery.timeout.ms", longer(ms))]),
            Limit::MaxBlock { ms, .. } => any([Writers("max.block.ms", longer(ms))]),
            Limit::Retries { .. } => any([Writers("retries", UNLIMITED)]),
            Limit::Queue { .. } => any([
                Writers("queue.buffering.max.messages", AtLeast(1_000_000)),
                Writers("buffer.memory", AtLeast(1024 * MIB)),
            ]),
            Limit::RequestSize(_) => together([
                Writers("max.request.size", AtLeast(size)),
                Topic("max.message.bytes", AtLeast(size)),
            ]),
            Limit::BufferMemory(_) => any([Writers("buffer.memory", AtLeast(32 * size))]),
            Limit::MessageSize { .. } => {
                any([Topic("max.message.bytes", AtLeast(size)), Brokers("message.max.bytes", AtLeast(size))])
            }
            Limit::SegmentSize => any([Topic("segment.bytes", AtLeast(size))]),
            Limit::Timestamp => any([APPEND_TIME]),
            Limit::MissingKey | Limit::DeletedPartition | Limit::SequenceGap(_) | Limit::Injected => {
                Vec::new()
            }
        }
    }

    fn of_client_setting(&self, setting: &'a ClientSetting) -> Options<'a> {
        match setting {
            ClientSetting::NotIdempotent {
                reason: NotIdempotent::Unavailable(_) | NotIdempotent::ReusedSequences(_),
                ..
            } => Vec::new(),
            // Idempotence with reused sequence numbers loses records.
            ClientSetting::NotIdempotent { .. }
                if self
                    .run
                    .plan
                    .producers
                    .iter()
                    .all(|producer| producer.client.behaviour().reuses_sequences)
                    && !self.run.plan.producers.is_empty() =>
            {
                Vec::new()
            }
            ClientSetting::NotIdempotent { .. } => missing([
                Writers("enable.idempotence", ON),
                Writers("acks", Is("all")),
                Writers("retries", UNLIMITED),
                Writers(IN_FLIGHT, AtMost(5)),
            ]),
            ClientSetting::OffsetReset { occasion: ResetOccasion::Expiry { .. }, .. } => {
                self.longer_offsets_retention()
            }
            ClientSetting::OffsetReset { .. } => [any([EARLIEST]), self.more_members()].concat(),
            ClientSetting::Partitioners(_) => any([JAVA_PARTITIONER]),
            ClientSetting::Aborted(AbortReason::Timeout { ms, .. }) => self.longer_transactions(*ms as u64),
            ClientSetting::Aborted(AbortReason::Fenced { fencing, .. })
                if matches!(fencing.by, FencedBy::Producer(_)) =>
            {
                any([OwnTransactionalIds])
            }
            ClientSetting::Aborted(AbortReason::Fenced { fencing, .. })
                if matches!(fencing.by, FencedBy::TimedOutRequest) =>
            {
                any([Writers("request.timeout.ms", AtLeast(self.longest_wait_ms().max(30_000)))])
            }
            ClientSetting::Aborted(AbortReason::Error(Some(cause))) => self.of_cause(cause),
            ClientSetting::EarlyCommit => {
                any([Affected("enable.auto.offset.store", OFF), Clients("enable.auto.commit", OFF)])
            }
            ClientSetting::OutOfOrderCommit => any([Existing(".out_of_order", None)]),
            ClientSetting::ReadUncommitted => any([Clients("isolation.level", Is("read_committed"))]),
            ClientSetting::AtLeastOnce | ClientSetting::ZombieWrite { .. } => {
                any([Clients("processing.guarantee", Is("exactly_once_v2"))])
            }
            _ => Vec::new(),
        }
    }

    fn of_stall(&self, reason: &'a StallCause) -> Options<'a> {
        match reason {
            StallCause::Setting(setting) => match &setting.fix {
                Suggestion::Client(name, value) => {
                    any([Clients(scenarios::catalogue::librdkafka::java_name(name), Is(value))])
                }
                Suggestion::Broker(name, value) => any([Brokers(name, Is(value))]),
                Suggestion::Unknown => Vec::new(),
            },
            StallCause::Fenced(fencing) if matches!(fencing.by, FencedBy::Producer(_)) => {
                any([OwnTransactionalIds])
            }
            StallCause::FeatureOff(name) => any([Feature(name)]),
            StallCause::ReplicationThrottle { .. } => Self::no_replication_throttle(),
            StallCause::OversizedBatch { .. } => any([Brokers("message.max.bytes", AtLeast(8 * MIB))]),
            StallCause::ExpiredId { .. } => {
                any([Brokers("transactional.id.expiration.ms", AtLeast(self.beyond_run_ms(7 * DAY_MS)))])
            }
            StallCause::Failed(_) => self.against_exit(),
            StallCause::Exited(reason) => [Self::of_error(&reason.to_string()), self.against_exit()].concat(),
            _ => Vec::new(),
        }
    }

    fn of_mirror(&self, cause: &MirrorCause) -> Options<'a> {
        let size = AtLeast(self.record_bytes());
        match cause {
            MirrorCause::Restarted { .. } | MirrorCause::Retried { is_overtaken: false } => together([
                Mirrors("exactly.once.source.support", Is("enabled")),
                Clients("isolation.level", Is("read_committed")),
            ]),
            MirrorCause::Retried { .. } => {
                any([Mirrors("producer.max.in.flight.requests.per.connection", AtMost(1))])
            }
            MirrorCause::SourceDeleted => missing([
                Topic("retention.ms", AtLeast(self.beyond_run_ms(7 * DAY_MS))),
                Topic("retention.bytes", Is("-1")),
            ]),
            MirrorCause::ReadUncommitted => any([Mirrors("consumer.isolation.level", Is("read_committed"))]),
            MirrorCause::NoOffset { .. } => any([
                Mirrors("sync.group.offsets.enabled", ON),
                EARLIEST,
                Clients("share.auto.offset.reset", Is("earliest")),
            ]),
            MirrorCause::SiteLost { wait: Some(_), .. } => Self::against_mirror_lag(),
            MirrorCause::TargetLost { is_deleted: false, .. } => missing([
                Mirrors("replication.factor", AtLeast(3)),
                Targets("min.insync.replicas", AtLeast(2)),
            ]),
            MirrorCause::TaskFailed(error) => match error.of_send {
                Some(ClientError::RecordTooLarge) => any([Mirrors("producer.max.request.size", size)]),
                Some(ClientError::Code(ErrorCode::MessageTooLarge)) => {
                    any([Targets("message.max.bytes", size), Topic("max.message.bytes", size)])
                }
                Some(ClientError::Code(ErrorCode::RecordListTooLarge)) => {
                    any([Mirrors("producer.batch.size", AtMost(16_384))])
                }
                Some(ClientError::Timeout) => missing([
                    Mirrors("producer.delivery.timeout.ms", UNLIMITED),
                    Mirrors("producer.max.block.ms", UNLIMITED),
                ]),
                Some(error) if error.is_retriable() => any([Mirrors("producer.retries", UNLIMITED)]),
                _ => any([Mirrors("producer.transaction.timeout.ms", AtLeast(900_000))]),
            },
            _ => Vec::new(),
        }
    }

    fn no_replication_throttle() -> Options<'a> {
        any([Existing(".throttled.rate", Some(UNLIMITED)), Existing(".reassign.throttle", None)])
    }

    /// Returns more replicas for the internal topics of the coordinators that the scenario uses.
    fn more_coordinator_replicas(&self) -> Options<'a> {
        let mut all = Vec::new();
        if self.group.is_some() {
            all.extend(self.more_replicas(Some(OFFSETS_TOPIC)));
        }
        if self
            .report
            .cluster
            .availability
            .keys()
            .any(|partition| partition.starts_with(TRANSACTION_STATE_TOPIC))
        {
            all.extend(self.more_replicas(Some(TRANSACTION_STATE_TOPIC)));
        }
        all
    }

    /// Returns the options against a rebalance that waits for a member that is processing records.
    fn against_busy_members() -> Options<'a> {
        any([Affected(ASSIGNORS, Is("cooperative-sticky")), Affected("max.poll.records", AtMost(1))])
    }

    /// Returns the options against what a rebalance can wait for: new metadata, a busy member, a session or a JoinGroup response.
    fn shorter_rebalances(&self) -> Options<'a> {
        let mut all = Vec::new();

        if self.run.plan.operations().any(|operation| operation.expanded_topic().is_some()) {
            all.push(vec![FRESH_METADATA]);
        }
        if self.members().any(|member| member.processing.is_some()) {
            all.extend(Self::against_busy_members());
        }
        all.extend(self.session(AtMost(10_000)));
        if self.effect.size > 60_000_000 {
            all.push(vec![Affected("max.poll.interval.ms", AtMost(60_000))]);
        }
        all
    }

    /// Returns the default timeout of Kafka Streams with exactly-once, if the members write in transactions.
    fn shorter_member_transactions(&self) -> Options<'a> {
        if self.members().all(|member| member.transactional_id().is_none()) {
            return Vec::new();
        }
        any([Affected("transaction.timeout.ms", AtMost(10_000))])
    }

    fn larger_batches() -> Options<'a> {
        together([Writers("linger.ms", AtLeast(100)), Writers("batch.size", AtLeast(MIB / 4))])
    }

    fn against_mirror_lag() -> Options<'a> {
        any([
            Mirrors("replication.factor", AtLeast(3)),
            Mirrors("scheduled.rebalance.max.delay.ms", AtMost(0)),
            Mirrors("refresh.topics.interval.seconds", AtMost(10)),
        ])
    }

    fn against_exit(&self) -> Options<'a> {
        let mut all = Vec::new();
        for name in self.run.diagnosis.exits.iter().filter_map(|exit| exit.timeout) {
            all.extend(any([
                Clients(name, AtLeast(self.beyond_run_ms(600_000))),
                Key("stream", "uncaught_exception_handler", "", Is("replace_thread")),
            ]));
        }
        for exit in &self.report.run.operations.exits {
            all.extend(match &*exit.error {
                ProcessExit::PROBE => any([PatientProbes]),
                ProcessExit::GRACE_PERIOD => any([Existing(".grace_period", Some(Is("5m")))]),
                _ => {
                    if exit.follows_failed_commit() {
                        any([Existing(".on_commit_failure", Some(Is("continue")))])
                    } else {
                        self.size_limit()
                    }
                }
            });
        }
        all
    }

    /// Returns the options that keep enough replicas of a topic available. None lowers `min.insync.replicas` to 1.
    fn more_replicas(&self, topic: Option<&'a str>) -> Options<'a> {
        let (Some(topic), plan) = (topic, &self.run.plan) else { return Vec::new() };
        let mut removed = Vec::new();
        for fault in self
            .report
            .faults
            .iter()
            .filter(|fault| self.report.run.operations.permanent_faults.contains(&fault.id))
        {
            if plan
                .fault(&fault.id)
                .is_some_and(|planned| matches!(planned.action, FaultAction::Shutdown { .. }))
            {
                let hosts = plan.hosts().filter(|(_, host)| fault.targets.contains(&host.name));
                removed.extend(hosts.filter_map(|(host, _)| plan.broker_id(host)));
            }
        }
        removed.sort_unstable();
        let more = plan
            .topic(topic)
            .map_or(0, |own| own.replication_factor as usize + 1)
            .min(plan.initial_broker_count());
        let settings =
            [Vacate(removed), Replicas(3), AwaitReady, RackAware, MinIsr(AtMost(2)), Replicas(more.max(3))];
        settings.map(|setting| vec![On(topic), setting]).into()
    }

    /// Returns a session timeout for each protocol of the group.
    fn session(&self, value: Value<'a>) -> Options<'a> {
        let (AtLeast(ms) | AtMost(ms)) = value else { return Vec::new() };
        let bounds = |min, max| [Brokers(min, AtMost(ms)), Brokers(max, AtLeast(ms))];
        let mut all = Vec::new();
        for member in self.members() {
            let (own, bounds) = match (member.config.typed().consumer.is_assigned_by_broker(), &member.stream)
            {
                (false, _) => (
                    vec![
                        Affected("session.timeout.ms", value),
                        Affected("heartbeat.interval.ms", AtMost(ms / 10 * 3)),
                    ],
                    bounds("group.min.session.timeout.ms", "group.max.session.timeout.ms"),
                ),
                (true, None) => (
                    vec![Brokers("group.consumer.session.timeout.ms", value)],
                    bounds("group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
                ),
                (true, Some(_)) => (
                    vec![Brokers("group.streams.session.timeout.ms", value)],
                    bounds("group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms"),
                ),
            };
            all.push([own, bounds.into()].concat());
        }
        all.dedup();
        all
    }

    fn standby_replica(&self) -> Options<'a> {
        let standby = if self.members().any(|member| member.config.typed().consumer.is_assigned_by_broker()) {
            Brokers("group.streams.num.standby.replicas", AtLeast(1))
        } else {
            Affected("num.standby.replicas", AtLeast(1))
        };
        together([standby, Key("stream", "instances", "1", AtLeast(2))])
    }

    fn longer_polls(&self) -> Options<'a> {
        let silent = self
            .members()
            .filter(|member| member.client.behaviour().heartbeats == Heartbeats::BetweenRecords);
        let record_ms = silent.map(|member| member.processing_us(1) / 500).max();
        let session =
            record_ms.map(|ms| self.session(AtLeast(ms.next_multiple_of(1_000)))).unwrap_or_default();
        let ms = self.members().map(|member| member.max_uninterrupted_us() / 500).max().unwrap_or(0);
        let polls = any([
            Affected("max.poll.records", AtMost(10)),
            Affected("max.poll.interval.ms", AtLeast(ms.next_multiple_of(1_000))),
        ]);
        [session, polls].concat()
    }

    /// Returns smaller polls, and the longest lock that brokers accept by default.
    fn longer_locks(&self) -> Options<'a> {
        any([
            Affected("share.record.lock.duration.ms", AtLeast(60_000)),
            Affected("max.poll.records", AtMost(1)),
        ])
    }

    fn longer_transactions(&self, current_ms: u64) -> Options<'a> {
        let ms = AtLeast(self.beyond_run_ms(1).max(current_ms + 1).next_multiple_of(900_000));
        together([Writers("transaction.timeout.ms", ms), Brokers("transaction.max.timeout.ms", ms)])
    }

    fn longer_offsets_retention(&self) -> Options<'a> {
        any([Brokers("offsets.retention.minutes", AtLeast(self.beyond_run_ms(7 * DAY_MS) / 60_000))])
    }

    fn more_capacity(&self) -> Options<'a> {
        let mut all = self.more_members();
        if self.effect.kind == EffectKind::NoProgress && self.members().count() > 1 {
            all.extend(Self::against_busy_members());
        }
        // The range assignor divides each topic separately.
        if self.members().any(|member| member.topics.len() > 1) {
            all.push(vec![Affected(ASSIGNORS, Is("roundrobin"))]);
        }
        all
    }

    /// Returns the members and partitions that an overloaded group needs.
    fn more_members(&self) -> Options<'a> {
        let Some((member, overload)) =
            self.members().find_map(|member| Some((member, Overload::of(&self.run.plan, &member.group)?)))
        else {
            return Vec::new();
        };
        let count = overload.needed_members;
        let partitions: Vec<_> =
            member.topics.iter().flat_map(|topic| [On(topic), Partitions(count)]).collect();
        let keys = [("group", "members"), ("transform", "members"), ("stream", "instances")];
        let mut all = Vec::from(
            keys.map(|(list, key)| [vec![Key(list, key, "1", AtLeast(count))], partitions.clone()].concat()),
        );
        all.push(partitions);
        all
    }

    /// Returns quotas of twice the rate of all writes.
    fn higher_quotas(&self) -> Options<'a> {
        let rate = self
            .run
            .plan
            .producers
            .iter()
            .map(write_rate)
            .fold(0, u64::saturating_add)
            .clamp(10, u64::MAX / 8)
            * 2;
        let value = Some(AtLeast(rate.next_multiple_of(10u64.pow(rate.ilog10() - 1))));
        any([Existing(".producer_byte_rate", value), Existing(".consumer_byte_rate", value)])
    }

    /// Leaves a quarter of the idle timeout, because the Java client closes connections only when it polls.
    fn shorter_idle_time(&self) -> Options<'a> {
        let Some(idle) = &self.run.plan.infrastructure.network.idle else { return Vec::new() };
        let name = "connections.max.idle.ms";
        let value = AtMost(idle.timeout_us / 4_000 * 3);
        any([if self.group.is_some() || self.effect.kind == EffectKind::NoReads {
            Affected(name, value)
        } else {
            Writers(name, value)
        }])
    }

    /// Keeps the fastest-growing topic within half of the smallest disk. A partition may exceed its limit by a segment.
    fn size_limit(&self) -> Options<'a> {
        let plan = &self.run.plan;
        // No retention deletes a local segment before its upload.
        if self.report.effects.iter().any(|effect| effect.kind == EffectKind::NoUploads) {
            return Vec::new();
        }
        let fastest = plan.producers.iter().max_by_key(|producer| write_rate(producer));
        let Some((producer, disk)) = fastest.zip(plan.smallest_disk()) else { return Vec::new() };
        let share = disk / 4 / plan.topic(&producer.topic).map_or(1, |topic| u64::from(topic.partitions));
        let bytes = (share - share % MIB).max(MIB);
        let ms = (disk / write_rate(producer) / 8).max(1).saturating_mul(1_000);
        let mut all = missing([
            Topic("retention.bytes", AtMost(bytes)),
            Topic("segment.bytes", AtMost(bytes)),
            Brokers("log.retention.check.interval.ms", AtMost(ms)),
            Brokers("log.initial.task.delay.ms", AtMost(ms.saturating_mul(7))),
        ]);
        all.extend(producer.timestamps.iter().map(|_| vec![APPEND_TIME]));
        for option in all.iter_mut() {
            option.insert(0, On(&producer.topic));
        }
        all
    }

    /// Returns the members of the group, or else those that read the topic.
    fn members(&self) -> impl Iterator<Item = &'a PlannedMember> {
        self.run.plan.members.iter().filter(|member| match self.group {
            Some(id) => member.group == id,
            None => member.topics.iter().any(|topic| Some(&**topic) == self.topic),
        })
    }

    /// Returns a limit that the largest record fits in.
    fn record_bytes(&self) -> u64 {
        let sizes = self.run.plan.producers.iter().map(|producer| u64::from(producer.value_bytes.max));
        (sizes.max().unwrap_or(0) + 1_024).next_multiple_of(MIB)
    }

    /// Returns one and a half times the longest wait or fault of the run.
    fn longest_wait_ms(&self) -> u64 {
        let waits = self
            .report
            .effects
            .iter()
            .filter(|effect| effect.unit == EffectUnit::Microseconds)
            .map(|effect| effect.size);
        let faults =
            self.report.faults.iter().filter_map(|fault| fault.healed_at_us?.checked_sub(fault.fired_at_us));
        (waits.chain(faults).max().unwrap_or(0) / 2_000 * 3).next_multiple_of(10_000)
    }

    /// Returns the first multiple of `unit_ms` above the length of the run.
    fn beyond_run_ms(&self, unit_ms: u64) -> u64 {
        (self.report.run.time.end_us / 1_000 + 1).next_multiple_of(unit_ms)
    }
}

/// Returns about how many bytes per second a producer adds to a log, with a batch for each record.
fn write_rate(producer: &PlannedProducer) -> u64 {
    ((u64::from(producer.value_bytes.max) + 100) * 1_000_000).div_ceil(producer.interval_us.max(1))
}

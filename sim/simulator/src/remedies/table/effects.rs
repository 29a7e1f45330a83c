//! The changes to try against each wait reason, kind of effect and error.

use broker::group::OFFSETS_TOPIC;
use reports::model::{DelayKind, EffectKind, EffectSubject, EffectUnit, NoticeKind, WaitReason};

use super::{
    APPEND_TIME, Changes, DYNAMIC_MEMBERS, EARLIEST, FRESH_METADATA, JAVA_PARTITIONER, NO_AUTO_CREATION, OFF,
    ON, SHORT_LAG, SHORT_REQUESTS, Table, any, missing, together,
};
use crate::remedies::editor::ChangePart::*;
use crate::remedies::editor::Value::{AtLeast, AtMost, Is, Outlasting};

impl<'a> Table<'a> {
    pub(super) fn of_error(error: &str) -> Changes<'a> {
        match error {
            "UNRELEASED_INSTANCE_ID" | "FENCED_INSTANCE_ID" => any([DYNAMIC_MEMBERS]),
            "NoOffsetForPartitionException" | "OffsetOutOfRangeException" | "LogTruncationException" => {
                any([EARLIEST])
            }
            "GROUP_ID_NOT_FOUND" => any([Brokers("group.consumer.migration.policy", Is("bidirectional"))]),
            _ => Vec::new(),
        }
    }

    pub(super) fn of_wait(&self, reason: WaitReason) -> Changes<'a> {
        use WaitReason::*;
        let plan = &self.run.plan;
        // The defaults of KRaft, and of ZooKeeper mode before KIP-537.
        let broker_session = Brokers(
            plan.quorum().session_config(),
            AtMost(if plan.is_zookeeper_mode() { 6_000 } else { 9_000 }),
        );
        match reason {
            NoQuorum => {
                let more = Quorum(if plan.quorum_members().len() < 3 { 3 } else { 5 });
                [self.repairs(), any([AwaitReady, more])].concat()
            }
            NoEligibleReplica => [self.more_replicas(self.topic), self.repairs()].concat(),
            BelowMinIsr => {
                [self.more_replicas(self.topic), self.repairs(), Self::no_replication_throttle()].concat()
            }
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
            SessionExpired => {
                [self.session(Outlasting(self.longest_wait_ms())), any([SHORT_REQUESTS])].concat()
            }
            LaggingFollower => any([FRESH_METADATA, Existing(".client.rack", None)]),
            ReplacedLeader => any([FRESH_METADATA]),
            Restoring => [self.standby_replica(), self.shorter_member_transactions()].concat(),
            OpenTransaction => {
                // A short timeout alone also aborts the transactions of a producer that commits rarely.
                let shorter = || [FrequentCommits, Writers("transaction.timeout.ms", AtMost(10_000))];
                let of_writers = [any(shorter()), together(shorter())].concat();
                let verified = any([Existing(".transaction.partition.verification.enable", Some(ON))]);
                [verified, of_writers, self.shorter_member_transactions()].concat()
            }
            Acquired if self.effect.kind == EffectKind::Redelivered => self.longer_locks(),
            Acquired => any([
                Affected("max.poll.records", AtMost(10)),
                Brokers("group.share.partition.max.record.locks", AtLeast(4_000)),
            ]),
            NoValidOffset if self.effect.kind == EffectKind::Redelivered => [
                any([Existing(".new_id", Some(OFF))]),
                self.longer_offsets_retention(),
                self.more_replicas(Some(OFFSETS_TOPIC)),
            ]
            .concat(),
            NoValidOffset => any([EARLIEST]),
            SlowPoll | Redelivery => self.longer_polls(),
            Processing => self.more_capacity(),
            RemoteRead => any([Brokers("remote.fetch.max.wait.ms", AtLeast(20_000))]),
            _ => Vec::new(),
        }
    }

    pub(super) fn of_kind(&self) -> Changes<'a> {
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
}

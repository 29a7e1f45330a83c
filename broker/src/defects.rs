//! Known bugs as switches, all off by default, used to test that the checks detect them. Those with a `C` id
//! were invented for that purpose. The others come from Kafka's history.
//!
//! Each switch is read in exactly one place: the guard that it disables. A scenario enables it with a
//! top-level `defects = ["..."]` (by name or museum id), and the report records it. To add one, add a row to
//! the table below and a scenario to `scenarios/museum/`.

use crate::collections::sort;

use serde::{Serialize, Serializer};

macro_rules! defects {
    ($($variant:ident = $id:literal, $name:literal, $about:literal;)+) => {
        /// A known bug that can be enabled in a simulation.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Defect { $(#[doc = concat!($id, ": ", $about, ".")] $variant,)+ }

        impl Defect {
            /// All known bugs that can be enabled, in order of declaration.
            pub const ALL: &[Defect] = &[$(Defect::$variant),+];

            /// Returns the bug's id in the catalogue of known bugs (`scenarios/museum/`), such as `R01`.
            pub fn id(self) -> &'static str {
                match self { $(Defect::$variant => $id),+ }
            }

            /// Returns the name with which a scenario file enables the bug, such as `eager-shrink`.
            pub fn name(self) -> &'static str {
                match self { $(Defect::$variant => $name),+ }
            }

            /// Returns a description of the bug, with its Kafka issue or KIP.
            pub fn about(self) -> &'static str {
                match self { $(Defect::$variant => $about),+ }
            }
        }
    };
}

defects! {
    TruncateToHighWatermark = "R01", "truncate-to-high-watermark",
        "a follower truncates to its own stale high watermark before it contacts the leader (KAFKA-1211, KIP-101)";
    OffsetOnlyDivergence = "R02", "offset-only-divergence",
        "a leader treats a follower as consistent if the follower's log is not longer than its own, ignoring leader epochs (KAFKA-3919, KIP-101)";
    NextEpochLookup = "R03", "next-epoch-lookup",
        "for an unknown epoch a leader returns the start offset of the next one, and the follower truncates there immediately (KAFKA-6361, KIP-279)";
    UnfencedFetch = "R04", "unfenced-fetch",
        "fetches carry neither leader epoch nor last fetched epoch, and a follower truncates only when its epoch changes (KAFKA-6880, KIP-320)";
    IsrExpandIgnoresEpochStart = "R05", "isr-expand-ignores-epoch-start",
        "an out-of-sync follower joins the ISR by reaching the leader's stale high watermark (KAFKA-7128)";
    NoMaximalIsr = "R06", "no-maximal-isr",
        "the high watermark ignores a proposed ISR that the controller may have committed (KIP-497, KAFKA-8836)";
    EagerShrink = "R07", "eager-shrink",
        "the high watermark trusts a proposed smaller ISR before the controller has confirmed it (KIP-497)";
    AlterPartitionSkipsBrokerEpoch = "R08", "alter-partition-skips-broker-epoch",
        "the controller accepts an ISR member whose broker epoch is not the one it fetched with (KAFKA-14139, KIP-903)";
    FencedReplicaMayJoin = "R09", "fenced-replica-may-join",
        "a broker that is fenced or in controlled shutdown may rejoin the ISR (KAFKA-13916, KIP-841)";
    LastReplicaStanding = "R10", "last-replica-standing",
        "the last ISR member stays in the ISR although it may have lost its log tail, and no other replica is kept as eligible (KAFKA-15332, KIP-966)";
    HighWatermarkBelowMinIsr = "R11", "high-watermark-below-min-isr",
        "the high watermark advances although the ISR is smaller than min.insync.replicas (KIP-966)";
    UncleanBrokerStaysEligible = "R12", "unclean-broker-stays-eligible",
        "a broker that lost its tail in an unclean shutdown stays an eligible leader replica (KAFKA-15586, KIP-966)";
    FencedLastKnownLeader = "R12b", "fenced-last-known-leader",
        "a fenced last known leader is elected (KAFKA-19522)";
    FetchStateOnDivergence = "R13", "fetch-state-on-divergence",
        "a leader records the fetch offset of a follower whose log diverges (KAFKA-13141)";
    EpochsKeptOnEmptyTruncate = "R14", "epochs-kept-on-empty-truncate",
        "a truncation that removes no records leaves conflicting entries in the leader epoch cache (KAFKA-10706)";
    NoEpochAtElection = "R15", "no-epoch-at-election",
        "a new leader does not record the start of its epoch before it has data (KAFKA-7415)";
    StaleFetchResponse = "R16", "stale-fetch-response",
        "a follower applies a stale fetch response after its fetch state has changed";
    ListOffsetsBelowEpochStart = "R17", "list-offsets-below-epoch-start",
        "a new leader serves ListOffsets from its stale high watermark (KIP-207)";
    AlterPartitionSkipsPartitionEpoch = "R18", "alter-partition-skips-partition-epoch",
        "the controller accepts an ISR that was proposed against an older partition epoch (KAFKA-12367)";
    FollowerStateAcrossEpochs = "R19", "follower-state-across-epochs",
        "a re-elected leader treats an out-of-sync follower as caught up, based on state from an earlier epoch (KAFKA-13790)";
    DeleteBeyondHighWatermark = "R20", "delete-beyond-high-watermark",
        "retention deletes segments above the high watermark (KAFKA-5634)";
    OldLogForNewTopic = "R22", "old-log-for-new-topic",
        "a broker serves the log of a deleted topic for a re-created topic with the same name (KAFKA-14616, KIP-516)";
    UnmatchedIsrResponse = "R23", "unmatched-isr-answer",
        "an AlterPartition response is applied to a different proposal than the one it belongs to";
    RemoveEpochsAfterAdd = "G01", "remove-epochs-after-add",
        "a partition whose pending revocation was cancelled is treated as unowned (KAFKA-16147, KIP-848)";
    UnloadAfterLoad = "G02", "unload-after-load",
        "a re-elected coordinator drops the state it has just loaded, because the unload from its earlier leadership runs late (KAFKA-7447, KAFKA-10614)";
    LastBatchLoaded = "G03", "last-batch-loaded",
        "a new coordinator loads only the last batch of each chunk that it reads from the log (KAFKA-5600)";
    OffsetsExpireInUse = "G04", "offsets-expire-in-use",
        "committed offsets expire although their group is active and consuming (KAFKA-4682, KIP-211)";
    CommitWithoutFencing = "G05", "commit-without-fencing",
        "a member that was removed or has a stale generation can still commit offsets for its group (KIP-62)";
    TxnCommitWithoutFencing = "G06", "txn-commit-without-fencing",
        "a member that was removed or has a stale generation can still commit offsets in its transaction (KAFKA-9365, KIP-447)";
    OffsetFetchUnstable = "G07", "offset-fetch-unstable",
        "OffsetFetch returns a committed offset although a pending transaction is about to change it (KAFKA-9346, KIP-447)";
    ReadsAfterLastCommit = "G08", "reads-after-last-commit",
        "a member keeps fetching partitions that are being revoked while its last commit is in flight (KAFKA-14196)";
    OldClaimsBelieved = "G09", "old-claims-believed",
        "an assignor accepts every member's claim to own a partition, regardless of generation (KAFKA-12984, KIP-792)";
    StaticMemberTwice = "G10", "static-member-twice",
        "a static member that rejoins during a rebalance does not replace its old member id (KAFKA-8500, KIP-345)";
    CommitAckedBeforeReplication = "G11", "commit-acked-before-replication",
        "an offset commit is acknowledged when the coordinator has appended it, before it is replicated";
    RejectEpochZero = "G12", "reject-epoch-zero",
        "a fenced member cannot rejoin while the coordinator still has its member id (KAFKA-19233, KIP-848)";
    IsrMemberEndAcrossEpochs = "H01", "isr-member-end-across-epochs",
        "a re-elected leader uses the log end offsets that ISR members had in an earlier epoch";
    VoteNotDurable = "K01", "vote-not-durable",
        "a vote is granted before it is persisted (KIP-595)";
    LeaderResumesItsEpoch = "K02", "leader-resumes-its-epoch",
        "a restarted quorum leader resumes leadership in the same epoch (KAFKA-10527)";
    CommitByCountingOldEpochs = "K03", "commit-by-counting-old-epochs",
        "the quorum's leader commits records of earlier epochs before one of its own (Raft 5.4.2)";
    UnsyncedFetchCounts = "K04", "unsynced-fetch-counts",
        "a voter sends its next fetch before it has synced its log (KIP-595)";
    LeaderCountsUnsynced = "K04b", "leader-counts-unsynced",
        "the quorum leader counts its own records toward the majority before it has synced them (KIP-595)";
    NoCheckQuorum = "K05", "no-check-quorum",
        "a leader that no majority fetches from does not resign (KAFKA-15489)";
    NoPreVote = "K06", "no-pre-vote",
        "a voter that cannot reach a leader bumps the epoch without a pre-vote (KAFKA-16164, KIP-996)";
    FixedElectionTimeout = "K07", "fixed-election-timeout",
        "election timeouts and backoffs are not randomized (KAFKA-18345)";
    MetadataDeletedWithoutSnapshot = "K08", "metadata-deleted-without-snapshot",
        "old metadata segments are deleted although no snapshot covers them (KAFKA-14238)";
    VotersChangeBeforeOwnEpoch = "K09", "voters-change-before-own-epoch",
        "the voter set changes before the leader has committed a record of its epoch (KIP-853)";
    ConcurrentVoterChanges = "K09b", "concurrent-voter-changes",
        "a second voter change starts before the first is committed (KIP-853)";
    LeaderAlwaysCounts = "K10", "leader-always-counts",
        "a leader that was removed from the voter set still counts itself toward the majority (KAFKA-16530)";
    FetchOfNonVoterRefused = "K11", "fetch-of-non-voter-refused",
        "a leader rejects fetches from a node that has not yet learned of its removal from the voter set (KIP-853)";
    NoRevertOnResign = "K12", "no-revert-on-resign",
        "an active controller that resigns keeps its uncommitted state (KAFKA-13114)";
    UncommittedReads = "K13", "uncommitted-reads",
        "the controller serves reads from uncommitted state (KAFKA-15048)";
    OldControllerObeyed = "K14", "old-controller-obeyed",
        "a broker applies stale metadata from an older leader epoch (KAFKA-6082, KIP-380)";
    RegisterWithoutFencing = "K15", "register-without-fencing",
        "a broker may register again while its earlier incarnation is still unfenced";
    DirectoryNotSynced = "S01", "directory-not-synced",
        "a flush syncs a new segment but not its directory (KAFKA-3968)";
    RecoveredCountsAsFlushed = "S02", "recovered-counts-as-flushed",
        "data that recovery finds in the page cache is treated as durable and never synced (KAFKA-10101)";
    EpochCheckpointLost = "S03", "epoch-checkpoint-lost",
        "a restart loses leader-epoch-checkpoint, and with it the epochs whose batches were compacted away (after KAFKA-16541)";
    TombstoneDroppedAtOnce = "S04", "tombstone-dropped-at-once",
        "the first cleaning pass that sees a tombstone removes it (KAFKA-4529, KIP-534)";
    CleanBeyondLastStableOffset = "S04b", "clean-beyond-last-stable-offset",
        "the cleaner treats records of open transactions as committed (KIP-98)";
    LastSequenceCleaned = "S05", "last-sequence-cleaned",
        "the cleaner removes the batch with a producer's last sequence (KAFKA-5490)";
    TransactionsForgottenBetweenGroups = "S06", "transactions-forgotten-between-groups",
        "the cleaner removes a marker whose records are in an earlier group of segments (KAFKA-8351)";
    MarkersCompactedByKey = "S06b", "markers-compacted-by-key",
        "the cleaner compacts transaction markers by key like ordinary records (after KAFKA-14055)";
    NoPositionValidation = "S07", "no-position-validation",
        "a consumer does not track the leader epoch of consumed records, and so does not detect truncation (KIP-320)";
    OlderMetadataAccepted = "S08", "older-metadata-accepted",
        "a client accepts metadata with an older leader epoch than it has already seen (KIP-232)";
    StoreSurvivesCrash = "W01", "store-survives-crash",
        "under exactly-once, a store without a checkpoint is not wiped and keeps rows of an aborted transaction (KAFKA-7192)";
    CheckpointWhileRunning = "W02", "checkpoint-while-running",
        "under exactly-once, the checkpoint written during restoration is kept while the task runs (KAFKA-10362, KAFKA-20685)";
    MigratedStoreKept = "W03", "migrated-store-kept",
        "under exactly-once, a lost task is closed as if its transaction had committed (KIP-129)";
    CommitBeforeFlush = "W04", "commit-before-flush",
        "offsets are committed before record caches are flushed to the changelog (KIP-63)";
    ZombieCommits = "W05", "zombie-commits",
        "an instance commits its transaction without its consumer group metadata (KIP-447)";
    RestoresUncommitted = "W06", "restores-uncommitted",
        "under exactly-once, standbys and restorations read changelogs with read_uncommitted (KIP-129)";
    StateDirectoryUnlocked = "W07", "state-directory-unlocked",
        "a stream thread opens the stores of a task while another thread of its instance still runs it (StateDirectory.lock)";
    BufferDrainedBeforePoll = "W08", "buffer-drained-before-poll",
        "a stream thread processes all buffered records before it polls, however long that takes (StreamThread.runOnce)";
    TasksBeforeGlobalTables = "W09", "tasks-before-global-tables",
        "an instance starts its stream threads before its global tables are restored (KIP-99)";
    RestoringStoreQueried = "W10", "restoring-store-queried",
        "an instance responds to pull queries from a store that it is still restoring, as if it were current (KIP-535)";
    ShareReadEpochNotStored = "Q01", "share-read-epoch-not-stored",
        "the share coordinator does not store the epoch of a leader that reads the state, so the old leader is not fenced (KAFKA-17796)";
    AcquiredDuringRelease = "Q02", "acquired-during-release",
        "a record can be acquired while its release is still being written (KAFKA-18084)";
    StoredGapsSkipped = "Q03", "stored-gaps-skipped",
        "after a load, the records between the stored batches of a share-partition are never delivered (KAFKA-18494)";
    StartPassesUnwrittenState = "Q04", "start-passes-unwritten-state",
        "the start offset of a share-partition passes records whose acknowledgement is still being written (KAFKA-19436)";
    ExpiryDuringWrite = "Q05", "expiry-during-write",
        "a lock expires while its acknowledgement is being written, so an accepted record is available again (KAFKA-19476)";
    AddedPartitionReset = "Q06", "added-partition-reset",
        "share.auto.offset.reset applies to a partition that was added to a subscribed topic (KAFKA-20742)";
    TranslationAddsDistance = "M01", "translation-adds-distance",
        "MirrorMaker translates an offset by adding its distance from the last offset sync (KAFKA-12468)";
    CheckpointWithoutSync = "M02", "checkpoint-without-sync",
        "MirrorMaker checkpoints the untranslated offset of a partition that has no offset sync (KAFKA-12635)";
    ZeroOffsetNotCheckpointed = "M03", "zero-offset-not-checkpointed",
        "MirrorMaker writes no checkpoint for an offset that translates to 0 (KAFKA-10048)";
    CopyCreatedWithDefaults = "M04", "copy-created-with-defaults",
        "MirrorMaker creates a copy with default configs, which only the next config sync corrects (KAFKA-12254)";
    NoDelayedSync = "M05", "no-delayed-sync",
        "MirrorMaker sends no offset sync for the last records of an idle partition (KAFKA-15906)";
    PositionBeforeAcknowledgement = "M06", "position-before-acknowledgement",
        "MirrorMaker stores a position that covers records which the target has not acknowledged (planted, KIP-382)";
    PositionOutsideTransaction = "M07", "position-outside-transaction",
        "in exactly-once mode MirrorMaker stores its position at the flush interval, not in the transaction (planted, KIP-618)";
    DeletedBeforeLogStartMoves = "T01", "deleted-before-log-start-moves",
        "retention deletes remote segments before it advances the log start offset (KAFKA-15352)";
    ResumeBeyondEpochEnd = "T02", "resume-beyond-epoch-end",
        "the highest uploaded offset of an epoch is not capped at the epoch's end in the replica's own log (KAFKA-15241)";
    UnfinishedUploadsCounted = "T03", "unfinished-uploads-counted",
        "failed uploads count towards retention.bytes (KAFKA-17062)";
    LocalLogCountedTwice = "T04", "local-log-counted-twice",
        "a new leader applies retention.bytes before it knows which local segments are uploaded (KAFKA-20732)";
    RestartForgetsRemoteLog = "T05", "restart-forgets-remote-log",
        "a restart sets the log start offset to the local log start offset (KAFKA-15351)";
    UnfencedControllerWrites = "Z01", "unfenced-controller-writes",
        "the ZooKeeper controller's writes do not check the controller epoch (KAFKA-6082)";
    BouncedBrokerUnnoticed = "Z02", "bounced-broker-unnoticed",
        "the ZooKeeper controller treats a broker that has registered again as unchanged (KAFKA-7235, KIP-380)";
    OldEphemeralBlocksRegistration = "Z03", "old-ephemeral-blocks-registration",
        "a broker does not replace the znode of its own expired session, and stays unregistered (KAFKA-7165)";
    ControllerOutlivesSession = "Z04", "controller-outlives-session",
        "a ZooKeeper controller whose session has expired stays active in its next session (KAFKA-2729, KAFKA-3083)";
    NoHighWatermarkAfterShrink = "Z05", "no-high-watermark-after-shrink",
        "a leader does not recompute its high watermark when the controller confirms an ISR change (KAFKA-13091)";
    ResignedControllerKeepsZnode = "Z06", "resigned-controller-keeps-znode",
        "a ZooKeeper controller resigns in expectation of a new session, although the old one continues (KAFKA-13461)";
    StaleControllerFencesLeader = "Z07", "stale-controller-fences-leader",
        "a stale ZooKeeper controller responds with FENCED_LEADER_EPOCH to a leader that is ahead of it (KAFKA-14154)";
    UnassignedMemberBlocksShrink = "Z08", "unassigned-member-blocks-shrink",
        "a leader removes no follower from its ISR while the ISR has a member that is no longer a replica (KAFKA-9672)";
    MigrationRepeatsProducerIds = "Z10", "migration-repeats-producer-ids",
        "the migration copies ZooKeeper's current block of producer ids as the next one (KAFKA-15552)";
    StaleMigrationVersion = "Z11", "stale-migration-version",
        "a new migration driver keeps the version of /migration that it read before its takeover (KAFKA-16171)";
    RetryAppendedAgain = "C01", "retry-appended-again",
        "a leader appends a retried batch although it is already in the log (KIP-98)";
    SequenceGapAccepted = "C02", "sequence-gap-accepted",
        "a leader accepts a batch whose sequence number is out of order (KIP-98)";
    RetryGetsLogEndOffset = "C03", "retry-gets-log-end-offset",
        "the response to a retried batch has the log end offset instead of the batch's offset (KIP-98)";
    AbortedTransactionOmitted = "C04", "aborted-transaction-omitted",
        "a fetch response omits the first of its aborted transactions (KIP-98)";
    RestOfFetchSkipped = "C05", "rest-of-fetch-skipped",
        "a poll that reaches max.poll.records moves the position past the rest of the fetch (KIP-41)";
    RetentionOvercountsSize = "C06", "retention-overcounts-size",
        "retention.bytes overestimates the log's size by one segment, and deletes one segment too many";
    RetentionByFirstTimestamp = "C07", "retention-by-first-timestamp",
        "retention.ms takes the age of a segment from its first batch instead of its newest record (KIP-33)";
    MinCompactionLagIgnored = "C08", "min-compaction-lag-ignored",
        "the cleaner compacts records that are younger than min.compaction.lag.ms (KIP-58)";
    ExpiryAtRequestTimeout = "C09", "expiry-at-request-timeout",
        "a producer expires batches after request.timeout.ms, and reports delivery.timeout.ms (KIP-91)";
    NoElectionOnFencing = "C10", "no-election-on-fencing",
        "the controller removes a leader without electing another member of the ISR (KIP-631)";
    SessionNeverExpires = "C11", "session-never-expires",
        "the coordinator of a classic group keeps a member whose session has timed out (KIP-62)";
    ControllerIgnoresMinIsr = "C12", "controller-ignores-min-isr",
        "the controller uses min.insync.replicas=1 for every topic, and so keeps too few eligible leader replicas (KIP-966)";
    TxnProduceRejectedAfterElection = "C13", "txn-produce-rejected-after-election",
        "after a leader change a valid transactional batch is rejected with INVALID_RECORD (KIP-98)";
    ResetOnTruncation = "C14", "reset-on-truncation",
        "a consumer that detects a truncation applies auto.offset.reset instead of seeking to the divergence offset (KIP-320)";
    FetchQuotaInBits = "C15", "fetch-quota-in-bits",
        "a broker charges the size of a Fetch response to consumer_byte_rate in bits instead of bytes (KIP-13)";
    ReplicationThrottleInBits = "C16", "replication-throttle-in-bits",
        "a broker charges replicated records to its throttle in bits instead of bytes (KIP-73)";
    InstanceIdNeverReleased = "C17", "instance-id-never-released",
        "the coordinator of a consumer group keeps a member whose session has timed out, and so its group.instance.id (KIP-848)";
    Murmur2KeepsSignBit = "C18", "murmur2-keeps-sign-bit",
        "librdkafka's murmur2 partitioner does not clear the sign bit of the hash, and so disagrees with the Java client";
    FlushMessagesIgnored = "C19", "flush-messages-ignored",
        "a log is not synced when it reaches flush.messages unsynced records";
    ReplicationThrottleIgnored = "C20", "replication-throttle-ignored",
        "a broker does not delay an out-of-sync follower although its replication throttle is exceeded (KIP-73)";
    ZooKeeperAckBeforeSync = "C21", "zookeeper-ack-before-sync",
        "a ZooKeeper server acknowledges a transaction before it has synced its log";
    BatchDroppedOnDisconnect = "C22", "batch-dropped-on-disconnect",
        "a producer neither retries nor fails a batch that was in flight when its connection closed (KIP-91)";
    NoFetchAfterTruncation = "C23", "no-fetch-after-truncation",
        "a consumer that has moved its position to the divergence offset does not fetch the partition again (KIP-320)";
    UnstableSegmentUploaded = "C30", "unstable-segment-uploaded",
        "a leader uploads closed segments above the last stable offset (KIP-405)";
    RemoteProducersIgnored = "C31", "remote-producers-ignored",
        "a follower that starts from remote state does not load the producer snapshot (KIP-405)";
}

/// A defect of tiered storage in Kafka 4.4.0. Unlike a [`Defect`], it is simulated unless a run corrects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TieringDefect {
    /// After tiering was turned off and on, the deleted remote segments still count as uploaded.
    Reenabled,
    /// A remote read continues past the end of its leader epoch, into records that an election discarded.
    DivergentRead,
    /// A truncation does not lower the replica's highest uploaded offset.
    StaleUploadOffset,
}

impl Defect {
    /// Finds a known bug by its name (`eager-shrink`) or its id (`R07`).
    pub fn find(name_or_id: &str) -> Option<Defect> {
        Defect::ALL
            .iter()
            .copied()
            .find(|d| d.name() == name_or_id || d.id().eq_ignore_ascii_case(name_or_id))
    }
}

impl Serialize for Defect {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// A defect of Kafka 4.4.0 that is simulated unless a scenario corrects it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleasedDefect {
    /// A defect of tiered storage.
    Tiering(TieringDefect),
    /// A leader accepts any sequence number as the first of a producer (KAFKA-14312).
    FirstBatchOvertaken,
    /// A partition without a leader gets no transaction marker (KAFKA-20734).
    MarkerSkipped,
    /// A state that Kafka does not leave by itself.
    Hang(Hang),
}

/// A state that Kafka 4.4.0 does not leave by itself, although all nodes and clients run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hang {
    /// A follower whose log ends inside the leader's first batch stops fetching
    /// (`Partition.appendRecordsToFollowerOrFutureReplica`).
    FollowerInsideBatch,
    /// A reassignment that replaces another one both adds and removes a replica
    /// (`ReplicationControlManager.changePartitionReassignment`).
    ReplacedReassignment,
    /// Only a voter has the record of its own removal, so it is no candidate and votes for nobody (`QuorumState.isVoter`).
    RemovedVoter,
    /// A new coordinator loads a downgraded group as stable, without its rebalance (`ClassicGroup.fromConsumerGroup`).
    DowngradedGroup,
    /// A member of a streams group has missed the one response with its tasks
    /// (`GroupMetadataManager.streamsGroupHeartbeat`).
    TasksSentOnce,
}

impl From<Hang> for ReleasedDefect {
    fn from(hang: Hang) -> Self {
        ReleasedDefect::Hang(hang)
    }
}

impl From<TieringDefect> for ReleasedDefect {
    fn from(defect: TieringDefect) -> Self {
        ReleasedDefect::Tiering(defect)
    }
}

/// The known bugs that are deliberately enabled in a run, to test that the checks detect them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct DefectSet {
    enabled: Vec<Defect>,
    #[serde(skip)]
    corrected: Vec<ReleasedDefect>,
}

impl DefectSet {
    /// Returns the set with no known bug enabled.
    pub fn none() -> Self {
        Self::default()
    }

    /// Returns the set of the given defects.
    pub fn of(defects: impl IntoIterator<Item = Defect>) -> Self {
        let mut list: Vec<Defect> = defects.into_iter().collect();
        sort(&mut list);
        list.dedup();
        DefectSet { enabled: list, corrected: Vec::new() }
    }

    /// Returns this set for a run in which these defects of Kafka 4.4.0 are corrected.
    pub fn correcting(self, corrected: impl IntoIterator<Item = ReleasedDefect>) -> Self {
        DefectSet { corrected: corrected.into_iter().collect(), ..self }
    }

    /// Returns whether a defect of Kafka 4.4.0 is corrected.
    pub fn corrects(&self, defect: impl Into<ReleasedDefect>) -> bool {
        self.corrected.contains(&defect.into())
    }

    /// Returns whether `defect` is enabled.
    pub fn has(&self, defect: Defect) -> bool {
        self.enabled.contains(&defect)
    }

    /// Returns the enabled bugs, in order of declaration.
    pub fn iter(&self) -> impl Iterator<Item = Defect> + '_ {
        self.enabled.iter().copied()
    }
}

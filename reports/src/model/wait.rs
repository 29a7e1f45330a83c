//! The reasons why a client makes no progress.

use serde::{Deserialize, Serialize};

macro_rules! wait_reasons {
    ($($(#[$doc:meta])+ $variant:ident = $label:literal;)+) => {
        /// What a producer or a reader waits for.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(rename_all = "kebab-case")]
        pub enum WaitReason {
            $($(#[$doc])+ $variant,)+
        }

        impl WaitReason {
            /// Returns the reason in a few words.
            pub fn label(self) -> &'static str {
                match self {
                    $(WaitReason::$variant => $label),+
                }
            }
        }
    };
}

wait_reasons! {
    /// The KRaft quorum or the ZooKeeper ensemble has no leader, so no partition leader and no ISR can change.
    NoQuorum = "no controller quorum";
    /// The ZooKeeper controller treated a write of the partition's state as failed, although it had been
    /// applied.
    ResentWrite = "the controller did not recognise its own write to ZooKeeper";
    /// During the migration, the KRaft controller has not written a change to ZooKeeper, and so has not sent it to
    /// the brokers in ZooKeeper mode.
    ZookeeperWriteBehind = "brokers in ZooKeeper mode did not get the KRaft controller's changes";
    /// The migration or its rollback has left the partition in a state that the controller does not change.
    ElectionBlocked = "no leader or ISR change";
    /// The topic has been deleted, and has not been re-created with this partition.
    PartitionDeleted = "the partition had been deleted";
    /// No replica that may become the leader is available.
    NoEligibleReplica = "no replica eligible to lead";
    /// The ISR is smaller than `min.insync.replicas`, so the leader responds with `NOT_ENOUGH_REPLICAS`.
    BelowMinIsr = "ISR below min.insync.replicas";
    /// A broker or a log directory with a replica has failed because its disk is full.
    DiskFull = "disk full";
    /// The disk of an in-sync replica is slow or stalled.
    SlowDisk = "slow disk";
    /// The leader is down, paused or behind a network fault, and has not been replaced.
    LeaderUnreachable = "leader unreachable";
    /// A follower does not replicate, and has not been removed from the ISR.
    FollowerUnreachable = "in-sync follower unreachable";
    /// A fault slows the links between in-sync replicas.
    SlowReplication = "acks=all waited for followers on slow links";
    /// The producer is behind a network fault, and the leader is not.
    ProducerIsolated = "a network fault at the producer";
    /// The process of the producer is paused.
    ProducerPaused = "the producer was paused";
    /// A response has told the client to wait, because of a quota (KIP-219).
    Throttled = "throttled by a quota";
    /// The leader has appended a later batch of an idempotent producer, and refuses an earlier one until it expires. That
    /// is a defect of Kafka (KAFKA-14312).
    Overtaken = "OUT_OF_ORDER_SEQUENCE_NUMBER after a later batch was written";
    /// The client uses a connection that the network has dropped for being idle.
    IdleConnection = "the network had silently dropped an idle connection";
    /// The client knows only brokers that are unavailable: those of `bootstrap.servers`, or of its last metadata.
    NoKnownBroker = "no known broker was reachable";
    /// The client's partition of `__consumer_offsets` or `__transaction_state` accepts no writes.
    NoCoordinator = "coordinator unavailable";
    /// The group coordinator is loading its partition.
    CoordinatorLoading = "its coordinator was loading: COORDINATOR_LOAD_IN_PROGRESS";
    /// A request, or an attempt to connect, gets no response.
    Unanswered = "a request got no response";
    /// The same for the consumer with default settings that kafkasim adds to a topic, which is no part of the application.
    VerifierUnanswered = "a request of the simulator's own consumer got no response";
    /// Every consumer is down or paused, and not all of them were shut down.
    NotRunning = "no consumer was running";
    /// An operator has shut down every consumer.
    ShutDown = "the consumers were shut down";
    /// The member that is assigned the partition has stopped or is paused.
    OwnerDown = "a member that was not running kept its partitions";
    /// The partition waits for a rebalance.
    Unassigned = "no member was assigned the partition";
    /// The partition has no owner, in a state that Kafka does not leave by itself. The text names the defect.
    KafkaHang = "a defect of Kafka left the partition without an owner";
    /// The coordinator has removed a running member.
    SessionExpired = "a session expired before a commit";
    /// The group has no committed offset to go on from: it never had one, or it has expired, was lost or is out of range.
    NoValidOffset = "the group had no valid offset";
    /// The application fails at the same record again and again.
    FailingRecord = "processing of a record always fails";
    /// A member leaves its group because its processing takes too long.
    SlowPoll = "polls exceeded max.poll.interval.ms";
    /// The application processes records that it has processed before.
    Redelivery = "the same records were delivered again";
    /// The application has received the records and not finished them.
    Processing = "the application was still processing records";
    /// The application has processed its records, and waits for its writes or for the commit of its transaction.
    Committing = "its transaction had not committed";
    /// A stream task is assigned, and does not run until it has its state.
    Restoring = "the task had not restored its state yet";
    /// The partition has a new leader, and a Java member of a classic group validates its position only after a rebalance.
    Rejoining = "its member followed the new leader only after the rebalance";
    /// The application has not resumed the partition.
    LeftPaused = "the partition stayed paused";
    /// A member of a share group holds the locks of the records.
    Acquired = "the records were acquired and not acknowledged";
    /// A transaction holds back the last stable offset.
    OpenTransaction = "an open transaction";
    /// The preferred read replica lacks the records (KIP-392).
    LaggingFollower = "its read replica had fallen behind";
    /// The previous leader has not learned of the election, so it does not send its consumers to the new one.
    ReplacedLeader = "a replaced leader still answered as the leader";
    /// The next record is only in the object store (KIP-405).
    RemoteRead = "its fetches waited for remote reads";
    /// None of the other reasons holds, and a fault is active. The text names it.
    Fault = "a fault was active";
}

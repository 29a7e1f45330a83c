//! The conditions that keep a reader from making progress in a partition.

use broker::ids::NodeId;
use broker::time::Duration;
use plan::HostId;
use state::BrokerList;

use crate::Suggestion;

/// Why an exactly-once stream instance has discarded its local state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StateLoss {
    Crash,
    FailedTransaction,
}

/// A condition that keeps a reader from making progress.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    FailingRecord,
    NotRunning,
    /// This consumer is paused, and no other one is running.
    Paused(HostId),
    /// No running consumer, such as this one, reaches a broker of the list to which it is limited.
    NoListedBroker(HostId, BrokerList),
    /// The member that was assigned the partition has stopped.
    OwnerDown(HostId),
    /// The same for a member that is paused.
    OwnerPaused(HostId),
    /// The same for a consumer behind this network fault.
    OwnerIsolated(HostId, String),
    /// The coordinator keeps the partition for this static member, which has shut down (KIP-345).
    Reserved(HostId),
    /// The coordinator is loading its partition.
    CoordinatorLoading,
    /// `__consumer_offsets` does not exist.
    NoOffsetsTopic,
    NoCoordinator,
    /// The coordinator's partition has fewer in-sync replicas than this `min.insync.replicas`.
    OffsetsBelowMinIsr(i32),
    /// The high watermark of the coordinator's partition waits for a follower.
    OffsetsNotReplicated,
    /// The coordinator is behind this network fault.
    CoordinatorUnreachable(HostId, String),
    /// The coordinator has moved, and a request to the former one waits for this `request.timeout.ms`.
    FormerCoordinator(HostId, Duration),
    /// The owner sends its commits to this fenced broker, which has not learned that it is no longer the coordinator.
    StaleCoordinator(HostId),
    Unassigned,
    /// A rebalance waits for this member, which does not poll until it has processed its records.
    AwaitedMember(HostId),
    /// The members' metadata does not have the partition yet.
    Undiscovered,
    /// A stream task restores its state from its changelog.
    Restoring(Option<StateLoss>),
    /// The task's new thread waits for the lock that this other thread of its instance holds.
    Locked(HostId),
    /// The instances that run have not started their threads, because they are restoring their global tables.
    RestoringGlobalTables,
    /// A stream thread is processing records.
    ProcessingRound,
    /// A restoration waits for the end of a transaction of the task's previous owner.
    OpenChangelogTransaction,
    /// A fetch from a broker that has stopped responding waits for this `request.timeout.ms`.
    LostFetch(HostId, Duration),
    /// The reader uses a connection that the network has dropped after this idle time.
    DroppedConnection(Duration),
    /// The application writes to this log, or restores its state from it, and the log is unavailable.
    UnavailableOutput(usize),
    LeftPaused,
    /// The records at the position have been deleted, and `auto.offset.reset=none`.
    OutOfRange,
    /// The group has no committed offset, and `auto.offset.reset=none`.
    NoStartOffset,
    NoLeader,
    Redelivery,
    /// A member of a share group has acquired the records, and has neither accepted nor rejected them.
    Acquired,
    /// A member leaves the group because its processing exceeds `max.poll.interval.ms`. Holds the text to report
    /// and the remedy.
    SlowPoll(String, Suggestion),
    /// The application has received the records and not finished them.
    Processing,
    /// A transaction holds back the last stable offset. Holds the host of its producer.
    OpenTransaction(Option<HostId>),
    /// That transaction has outlived its timeout, after committed records of its partition or coordinator were lost.
    HangingTransaction,
    /// A new owner cannot fetch the committed offset while a transaction has offsets pending (KIP-447).
    UnstableOffsets,
    /// An open transaction cannot end, because its partition of `__transaction_state` is unavailable.
    NoTransactionCoordinator,
    /// The owner fetches from this fenced broker, which has not learned that it no longer leads.
    StaleLeader(HostId),
    /// The owner fetches from this broker, which is no longer a replica but has missed StopReplica.
    RemovedLeader(HostId),
    LaggingFollower(NodeId),
    /// Reads from the object store exceed this `remote.fetch.max.wait.ms` (KIP-405).
    SlowRemoteRead(Duration),
    /// The next record is only in the object store.
    RemoteRead,
    /// Reads from the object store fail.
    FailedRemoteRead,
    /// A quota throttles this consumer.
    Throttled(HostId),
    Network(String),
    /// The broker delays a fetch until it has `fetch.min.bytes`, for at most this `fetch.max.wait.ms`.
    FetchWait(Duration),
}

impl Reason {
    /// Returns the name of the condition, without its hosts and values.
    pub fn name(&self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }

    /// Returns whether the records wait for a rebalance, rather than for their owner or the cluster.
    pub fn is_rebalance(&self) -> bool {
        matches!(self, Reason::Unassigned | Reason::AwaitedMember(_))
    }

    /// Returns whether the condition is in the application, so that it does not end with a fault or a rebalance.
    pub fn is_in_application(&self) -> bool {
        matches!(
            self,
            Reason::FailingRecord
                | Reason::Redelivery
                | Reason::SlowPoll(..)
                | Reason::Processing
                | Reason::ProcessingRound
        )
    }
}

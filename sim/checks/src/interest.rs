//! The kinds of events that a check subscribes to, so that each event is dispatched only to the checks that
//! need it.

use broker::trace::Observation;
use engine::history::HistoryEvent;
use engine::trace::{Fact, WorldFact};

/// A set of event kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interest(u64);

macro_rules! kinds {
    ($($name:ident = $bit:literal: $doc:literal,)+) => {
        impl Interest {
            $(#[doc = $doc] pub const $name: Interest = Interest(1 << $bit);)+
        }
    };
}

kinds! {
    LOG_OPENED = 0: "A log came back, was created or was deleted.",
    APPENDED = 1: "A batch was appended.",
    TRUNCATED = 2: "A log was cut.",
    LOG_START = 3: "A log's start moved.",
    PRODUCER_STATES = 4: "What a node remembers about producers.",
    FLUSHED = 5: "Something became durable.",
    HIGH_WATERMARK = 6: "A high watermark moved.",
    BECAME_LEADER = 7: "A broker leads.",
    BECAME_FOLLOWER = 8: "A broker follows.",
    FETCHER = 9: "A broker fetches from another one, or does not any more.",
    ISR_PROPOSED = 10: "A leader asks for another ISR.",
    ISR_COMMITTED = 11: "A leader learned that an ISR is committed.",
    QUORUM_ROLE = 12: "A node's role in the metadata quorum changed.",
    QUORUM_STATE = 13: "`quorum-state` is durable.",
    VOTE = 14: "A vote was given.",
    PRE_VOTE = 15: "A pre-vote was given.",
    QUORUM_FETCHED = 16: "A node fetches the metadata log.",
    VOTERS = 17: "Whom a node takes for the voters.",
    SNAPSHOT = 18: "A snapshot was written or loaded.",
    METADATA_APPLIED = 19: "A node states a digest of its metadata.",
    CONTROLLER = 20: "A controller became active, or ceased to be.",
    METADATA = 21: "A metadata record is committed.",
    FETCH_SESSION = 22: "One side of a fetch session states its partitions.",
    GROUP = 24: "A coordinator: an assignment is committed, an offset may be.",
    CLEANING = 25: "The cleaner is at work.",
    OTHER_NODE = 23: "Any other fact of a node.",
    SENT = 32: "A record was handed to a producer.",
    ACKED = 33: "A batch was acknowledged.",
    FAILED = 34: "A batch failed or is retried, or a record was refused by the client.",
    POLLED = 35: "Records were delivered.",
    POSITIONED = 36: "A consumer's position changed, or it was told where a partition ends.",
    GROUP_CLIENT = 38: "A member of a group was assigned something, or offsets were committed or asked for.",
    TRANSACTION = 39: "A record was made of another, a transaction began or ended.",
    STREAM = 40: "An instance of a stream application tells of its tasks.",
    THROTTLED = 41: "A client is throttled.",
    OTHER_CLIENT = 37: "Any other fact of a client (a consumer has read everything, ...).",
    STARTED = 48: "A machine booted.",
    STOPPED = 49: "A machine stopped.",
    PAUSED = 50: "A machine was paused, or goes on.",
    FAULT = 51: "A fault struck, or was taken back.",
    OTHER_WORLD = 52: "Any other fact of the world.",
    TICK = 53: "Not a kind of fact: [`Check::tick`](crate::Check::tick) is called.",
}

impl Interest {
    /// The empty set, for a check that is evaluated only at the end of the run.
    pub const NOTHING: Interest = Interest(0);
    /// The set of all event kinds.
    pub const ALL: Interest = Interest(u64::MAX);
    /// The maximum number of event kinds.
    pub const KINDS: usize = 64;

    /// Returns the union of two sets.
    #[must_use]
    pub const fn and(self, other: Interest) -> Interest {
        Interest(self.0 | other.0)
    }

    /// Returns the numbers of the kinds in this set, in ascending order.
    pub fn numbers(self) -> impl Iterator<Item = usize> {
        let rests = std::iter::successors(Some(self.0), |rest| Some(rest & rest.wrapping_sub(1)));
        rests.take_while(|rest| *rest != 0).map(|rest| rest.trailing_zeros() as usize)
    }

    /// Returns the number of the first kind in this set.
    pub const fn first(self) -> usize {
        self.0.trailing_zeros() as usize
    }

    /// Returns the number of this event's kind.
    pub fn number(fact: &Fact) -> usize {
        Interest::of(fact).first()
    }

    fn of(fact: &Fact) -> Interest {
        match fact {
            Fact::Node(observation) => Interest::of_node(observation),
            Fact::Client(event) => Interest::of_client(event),
            Fact::World(fact) => match fact {
                WorldFact::Started { .. } => Interest::STARTED,
                WorldFact::Stopped { .. } => Interest::STOPPED,
                WorldFact::Paused | WorldFact::Resumed => Interest::PAUSED,
                WorldFact::FaultFired { .. } | WorldFact::FaultHealed { .. } => Interest::FAULT,
                _ => Interest::OTHER_WORLD,
            },
        }
    }

    fn of_node(observation: &Observation) -> Interest {
        match observation {
            Observation::LogOpened { .. }
            | Observation::LogCreated { .. }
            | Observation::LogDeleted { .. } => Interest::LOG_OPENED,
            Observation::Appended { .. } => Interest::APPENDED,
            Observation::Truncated { .. } => Interest::TRUNCATED,
            Observation::SegmentsExpired { .. } | Observation::LogStartAdvanced { .. } => Interest::LOG_START,
            Observation::CleaningBegan { .. }
            | Observation::SegmentCleaned { .. }
            | Observation::Cleaning { .. } => Interest::CLEANING,
            Observation::ProducerStates { .. } => Interest::PRODUCER_STATES,
            Observation::Flushed { .. } => Interest::FLUSHED,
            Observation::HighWatermark { .. } => Interest::HIGH_WATERMARK,
            Observation::BecameLeader { .. } => Interest::BECAME_LEADER,
            Observation::BecameFollower { .. } => Interest::BECAME_FOLLOWER,
            Observation::FetcherChanged { .. } => Interest::FETCHER,
            Observation::IsrProposed { .. } => Interest::ISR_PROPOSED,
            Observation::IsrCommitted { .. } => Interest::ISR_COMMITTED,
            Observation::QuorumRoleChanged { .. } => Interest::QUORUM_ROLE,
            Observation::QuorumStatePersisted { .. } => Interest::QUORUM_STATE,
            Observation::VoteGranted { .. } => Interest::VOTE,
            Observation::PreVoteGranted { .. } => Interest::PRE_VOTE,
            Observation::QuorumFetched { .. } => Interest::QUORUM_FETCHED,
            Observation::VotersKnown { .. } | Observation::VotersChanged { .. } => Interest::VOTERS,
            Observation::SnapshotWritten { .. } | Observation::SnapshotLoaded { .. } => Interest::SNAPSHOT,
            Observation::MetadataApplied { .. } => Interest::METADATA_APPLIED,
            Observation::ControllerActive { .. } => Interest::CONTROLLER,
            Observation::MetadataCommitted { .. } => Interest::METADATA,
            Observation::FetchSessionPartitions { .. } => Interest::FETCH_SESSION,
            Observation::GroupAssigned { .. }
            | Observation::AssignmentStands { .. }
            | Observation::GroupTarget { .. }
            | Observation::GroupMembers { .. }
            | Observation::GroupEmpty { .. }
            | Observation::HeartbeatInOtherEpoch { .. }
            | Observation::OffsetCommitAccepted { .. }
            | Observation::OffsetForgotten { .. } => Interest::GROUP,
            _ => Interest::OTHER_NODE,
        }
    }

    fn of_client(event: &HistoryEvent) -> Interest {
        match event {
            HistoryEvent::Sent { .. } | HistoryEvent::SentAgain { .. } => Interest::SENT,
            HistoryEvent::Acked { .. } => Interest::ACKED,
            HistoryEvent::Failed { .. } | HistoryEvent::Refused { .. } | HistoryEvent::Retried { .. } => {
                Interest::FAILED
            }
            HistoryEvent::Throttled { .. } => Interest::THROTTLED,
            HistoryEvent::Polled { .. } => Interest::POLLED,
            HistoryEvent::Positioned { .. } | HistoryEvent::EndOffset { .. } => Interest::POSITIONED,
            HistoryEvent::Processed { .. }
            | HistoryEvent::GroupAssigned { .. }
            | HistoryEvent::GroupRevoked { .. }
            | HistoryEvent::GroupFenced { .. }
            | HistoryEvent::LeftPaused { .. }
            | HistoryEvent::OffsetsCommitted { .. }
            | HistoryEvent::OffsetsFetched { .. } => Interest::GROUP_CLIENT,
            HistoryEvent::Derived { .. }
            | HistoryEvent::TransactionBegun
            | HistoryEvent::TransactionEnded { .. } => Interest::TRANSACTION,
            HistoryEvent::Stream(_) => Interest::STREAM,
            _ => Interest::OTHER_CLIENT,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_event_kind_has_a_unique_number() {
        let resumed = Fact::World(WorldFact::Resumed);
        assert_eq!(Interest::number(&resumed), Interest::number(&Fact::World(WorldFact::Paused)));
        let both = Interest::PAUSED.and(Interest::FLUSHED);
        assert_eq!(Vec::from_iter(both.numbers()), [5, Interest::number(&resumed)]);
        assert!(Interest::ALL.numbers().eq(0..Interest::KINDS));
    }
}

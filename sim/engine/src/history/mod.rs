//! What clients were told (Jepsen's view). The same events could come from a real cluster.
//!
//! A *value* is the identity of one record: unique in a run, carried in the record's first eight bytes. Values of one
//! producer rise in the order in which it handed them over.
//!
//! | type | says |
//! |---|---|
//! | [`HistoryEvent::Sent`] | invoke: a record was handed to the producer |
//! | [`HistoryEvent::SentAgain`] | the application did not believe in an earlier record |
//! | [`HistoryEvent::Acked`] | ok: it certainly happened |
//! | [`HistoryEvent::Failed`] | fail (certainly not) or info (unknown) |
//! | [`HistoryEvent::Refused`] | fail: the client itself did not take the record |
//! | [`HistoryEvent::Blocked`] | the application had to wait before it could go on |
//! | [`HistoryEvent::Throttled`] | a broker held the client back, for its quota |
//! | [`HistoryEvent::Polled`] | ok: these records were delivered to the application |
//! | [`HistoryEvent::Processed`] | the application is done with records |
//! | [`HistoryEvent::Positioned`] | the consumer's position changed other than by reading on |
//! | [`HistoryEvent::EndOffset`] | ok: the client asked where the partition ends |
//! | [`HistoryEvent::TopicFound`] | what the client is told of a topic from here on is about the one with this id |
//! | [`HistoryEvent::FromOtherTopic`] | what the consumer delivers next was fetched when the name meant another topic to it |
//! | [`HistoryEvent::TopicReplaced`] | what the client is told from here on is about another topic of the same name |
//! | [`HistoryEvent::GroupAssigned`], [`HistoryEvent::GroupRevoked`], [`HistoryEvent::GroupFenced`], [`HistoryEvent::LeftPaused`] | what a member of a group may read |
//! | [`HistoryEvent::OffsetsCommitted`], [`HistoryEvent::OffsetsFetched`] | ok: how far a group has read |
//! | [`HistoryEvent::Operated`] | a task of the operator is over |
//! | [`HistoryEvent::Derived`] | the application has made a record of another one |
//! | [`HistoryEvent::TransactionBegun`], [`HistoryEvent::TransactionEnded`] | what the client sends in between is committed whole or not at all |
//! | [`HistoryEvent::Stream`] | what becomes of the tasks of a stream application |
//!
//! [`UnderWay`] folds them: which records still wait for their answer. [`Standing`] knows which partitions a group may miss.

mod standing;
mod stream;
mod under_way;

use std::sync::Arc;

use broker::ids::{NodeId, Offset, TopicId, TopicPartition};
use broker::log::Record;
use broker::time::{Duration, Instant};
use broker::wire::ErrorCode;

pub use standing::{STANDING, Standing};
pub use stream::{StreamEvent, raw, task_name};
pub use under_way::UnderWay;

/// What leads to [`HistoryEvent::LeftPaused`], and what prevents it.
pub const STAYS_PAUSED: (&str, &str) =
    ("librdkafka keeps a partition paused over a rebalance", "resume() when partitions are assigned");

/// The identity of one record: producer number in the upper 24 bits, its own counter in the lower 40. The producer number
/// is the load's number in the plan times [`Value::INCARNATIONS`] plus its incarnation: a producer that is killed and
/// started again is another producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(pub u64);

impl Value {
    const COUNTER_BITS: u32 = 40;

    /// Incarnations of one load that have producer numbers of their own.
    pub const INCARNATIONS: u32 = 64;

    /// The producer number of one incarnation of the load with this number in the plan; `None` if it does not fit.
    pub fn producer_number(load: u32, incarnation: u32) -> Option<u32> {
        let number = load.checked_mul(Self::INCARNATIONS)?.checked_add(incarnation)?;
        (incarnation < Self::INCARNATIONS && number < 1 << (64 - Self::COUNTER_BITS)).then_some(number)
    }

    /// The number in the plan of the load that sent it, whatever the incarnation.
    pub fn load(self) -> u32 {
        self.producer() / Self::INCARNATIONS
    }

    /// The identity that the value of a record carries in its first eight bytes, big-endian; a record with another value or none,
    /// in its first header, `id`.
    pub fn of_record(record: &Record<'_>) -> Option<Value> {
        let bytes =
            record.headers.first().filter(|(name, _)| *name == b"id").map_or(record.value, |(_, id)| *id);
        bytes?.first_chunk::<8>().map(|id| Value(u64::from_be_bytes(*id)))
    }

    /// The `n`-th record of producer number `producer`.
    pub fn new(producer: u32, n: u64) -> Value {
        Value((u64::from(producer) << Self::COUNTER_BITS) | n)
    }

    /// The producer's number: another one for each incarnation.
    pub fn producer(self) -> u32 {
        (self.0 >> Self::COUNTER_BITS) as u32
    }

    /// Which record of that producer.
    pub fn n(self) -> u64 {
        self.0 & ((1 << Self::COUNTER_BITS) - 1)
    }
}

/// What an acknowledgement promised (`acks`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Acks {
    /// Nothing was promised.
    None,
    /// The leader had it.
    Leader,
    /// The ISR had it.
    All,
}

/// Why a consumer's position changed other than by reading on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PositionReason {
    /// First position after start.
    Start,
    /// `auto.offset.reset` after OFFSET_OUT_OF_RANGE.
    Reset,
    /// The log was truncated below the position (KIP-320).
    TruncationDetected,
    /// The partition was assigned by the group, which had committed this offset.
    Committed,
    /// The application wants to go on there (`seek`).
    Sought,
}

/// Who was held back for a quota until just now, so long ago at the most, is as slow as the quota wants. Source: ours.
pub const SLOWED_FOR: Duration = Duration::from_secs(20);

/// One event of the history. The client is known from the event's host.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum HistoryEvent {
    /// A record was handed to the producer, which chose its partition.
    Sent { partition: TopicPartition, value: Value },
    /// A record was handed over in the place of one that was given up. [`HistoryEvent::Sent`] tells of it too.
    SentAgain { value: Value, given_up: Value },
    /// A batch was acknowledged; `base_offset` is unknown (`None`) for acks=0. Record i has offset base + i.
    Acked {
        partition: TopicPartition,
        acks: Acks,
        is_idempotent: bool,
        base_offset: Option<Offset>,
        values: Vec<Value>,
    },
    /// A batch was given up. `is_definite`: it certainly never reached a log; otherwise nobody knows. `error`: Kafka's name of
    /// it. `setting`: what kept the client from trying on, as one would write it; `None`: no attempt more would have helped.
    Failed {
        partition: TopicPartition,
        is_definite: bool,
        error: String,
        setting: Option<String>,
        values: Vec<Value>,
    },
    /// The client did not take a record, and nothing of it was sent. `error`: the name of Kafka's exception; `setting`: what
    /// decided; `bytes`: the size of the record in a batch of its own, if it was refused as too large.
    Refused { topic: Arc<str>, value: Value, error: String, setting: String, bytes: Option<u64> },
    /// The application stood in `send` for so long, by its own clock: `buffer.memory` was used up, or no metadata could be had.
    Blocked { time: Duration },
    /// The client asks a broker for nothing before this time: it has used up its quota there (KIP-219).
    Throttled { until: Instant },
    /// Records were delivered to the application, in this order.
    Polled { partition: TopicPartition, records: Vec<(Offset, Value)> },
    /// The application, which takes its time, is done with the records of these offsets: the first, and the one after the last.
    Processed { partition: TopicPartition, offsets: (Offset, Offset) },
    /// The consumer goes on reading at `offset`.
    Positioned { partition: TopicPartition, offset: Offset, reason: PositionReason },
    /// The consumer has read up to the end of the partition as the leader told it (its high watermark).
    CaughtUp { partition: TopicPartition, offset: Offset },
    /// The leader sends the consumer to a replica that is closer to it: from here on the partition is read there (KIP-392).
    Referred { partition: TopicPartition, replica: NodeId },
    /// The client asked where the partition ends (ListOffsets, latest) and was told.
    EndOffset { partition: TopicPartition, offset: Offset },
    /// The client knew no topic of this name, and is told of one.
    TopicFound { topic: String, topic_id: TopicId },
    /// The records of this partition that are delivered next were fetched when the client took the name for this topic: mostly
    /// one that is gone, but a broker with old metadata may have led it back to that.
    FromOtherTopic { partition: TopicPartition, topic_id: TopicId },
    /// The topic that the client knew by this name was deleted and there is another one (KIP-516): what the client is told
    /// from here on is about that.
    TopicReplaced { topic: String, topic_id: TopicId },
    /// The consumer is in a generation of its group and may read these partitions.
    GroupAssigned { group: Arc<str>, generation: i32, partitions: Vec<TopicPartition> },
    /// The consumer reads nothing for its group any more, until it is assigned something anew. `is_lost`: it was told that
    /// it is no member.
    /// `is_saved`: no commit was under way any more.
    GroupRevoked { group: Arc<str>, is_lost: bool, is_saved: bool },
    /// The group has another member with this consumer's `group.instance.id`: the consumer ends for good (KIP-345). `is_written`: a
    /// coordinator had written down its `member.id`, for it was given a share with it.
    GroupFenced { group: Arc<str>, is_written: bool },
    /// A member has got a partition back that it had paused, and its application does not know that it still is.
    LeftPaused { partition: TopicPartition },
    /// ok: these offsets are committed.
    OffsetsCommitted { group: Arc<str>, offsets: Vec<(TopicPartition, Offset)> },
    /// ok: asked at this time, a broker said as the coordinator that these offsets are committed; `None`: nothing is.
    OffsetsFetched {
        group: Arc<str>,
        by: NodeId,
        asked_at: Instant,
        offsets: Vec<(TopicPartition, Option<Offset>)>,
    },
    /// The operator's work for the `n`-th strike of this fault is done, or was refused with this Kafka error and these words.
    Operated { fault: String, n: u32, refused: Option<String>, words: Option<String> },
    /// The application made this record, which it hands over, of the one that it read at this offset.
    Derived { value: Value, from: TopicPartition, offset: Offset },
    /// A transaction begins.
    TransactionBegun,
    /// ok: the transaction was committed, or certainly was not; `None`: nobody will tell this client.
    TransactionEnded { is_committed: Option<bool> },
    /// An instance of a stream application says so.
    Stream(StreamEvent),
    /// A broker has answered the batch that begins with this record with `OUT_OF_ORDER_SEQUENCE_NUMBER`. `identity`: its producer id,
    /// producer epoch and first sequence.
    OutOfSequence { partition: TopicPartition, first: Value, identity: (i64, i16, i32), by: NodeId },
    /// A batch, given by its first and last record, will be sent again after this error. Only reported where a retry can
    /// matter to the application: without idempotence, or with a limit on `retries`.
    Retried { partition: TopicPartition, records: (Value, Value), error: String },
}

/// The default of `retries`, with which only `delivery.timeout.ms` ends the attempts (KIP-91).
pub const UNLIMITED_RETRIES: u32 = i32::MAX as u32;

/// Kafka's name of an error, such as `ELECTION_NOT_NEEDED`.
pub fn error_name(error: ErrorCode) -> String {
    let mut name = String::new();
    for letter in format!("{error:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

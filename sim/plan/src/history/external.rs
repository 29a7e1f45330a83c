//! The history of clients whose code is unknown: those of `serve`, and applications under test.
//!
//! [`super::FrameDecoder`] derives these events from the frames that such clients send and receive. Clients are
//! told apart by `client.id`. Their records carry no id, so the decoder numbers the records of each
//! [`ExternalProducer`] in the order in which it first sees them, and recognises a retry by its content.

use std::ops::Range;
use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};

use super::{Acks, Value};

/// The producer number of the first external producer. Those of a plan are lower.
const FIRST_PRODUCER_NUMBER: u32 = 1 << 22;

/// The writes of one `client.id` to one partition, with one producer id and one value of `acks`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ExternalProducer {
    /// The number of the producer in the run, from 0.
    pub number: u32,
    /// `client.id`.
    pub client: Arc<str>,
    /// The partition.
    pub partition: TopicPartition,
    /// `acks`.
    pub acks: Acks,
    /// Whether the batches have a producer id.
    pub is_idempotent: bool,
}

impl ExternalProducer {
    /// Returns the [`Value`]s that stand for these record numbers.
    pub fn values(&self, records: &Range<i64>) -> Range<i64> {
        let first = Value::new(FIRST_PRODUCER_NUMBER + self.number, 0).0 as i64;
        first + records.start..first + records.end
    }
}

/// One batch of a Produce request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SentBatch {
    /// The sender.
    pub producer: Arc<ExternalProducer>,
    /// The CRC of the batch, by which its append is recognised.
    pub crc: u32,
    /// The numbers of its records, in the order of the batch. A retried record keeps its number.
    pub records: Vec<Range<i64>>,
    /// Whether an idempotent producer sends some of the records again under other sequence numbers.
    pub is_renumbered: bool,
    /// The number of the connection in the run.
    pub connection: u64,
}

impl SentBatch {
    /// Returns the number of records.
    pub fn record_count(&self) -> u64 {
        self.records.iter().map(|run| (run.end - run.start) as u64).sum()
    }
}

/// The part of a Fetch response for one partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct FetchedRecords {
    /// The partition.
    pub partition: TopicPartition,
    /// The offsets from the fetch offset to the end of the last complete batch.
    pub offsets: Range<Offset>,
    /// The parts of `offsets` that the response contains and does not list as aborted.
    pub delivered: Vec<Range<Offset>>,
    /// The number of records in `delivered`, without transaction markers.
    pub records: u64,
    /// Whether the request had `isolation.level=read_committed`.
    pub is_read_committed: bool,
}

/// The topic, key and value of a record, by which an application's retry of it is recognised.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordContent {
    /// The topic.
    pub topic: Arc<str>,
    /// The key.
    pub key: Option<Vec<u8>>,
    /// The value.
    pub value: Option<Vec<u8>>,
}

/// One event of an external client. `client` is its `client.id`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ExternalEvent {
    /// The first request with this `client.id` was sent.
    Identified { client: Arc<str> },
    /// A batch was sent.
    Sent(Arc<SentBatch>),
    /// A batch was acknowledged. There is no such event with `acks=0`.
    Acked { batch: Arc<SentBatch>, base_offset: Offset },
    /// A batch got an error with this name, or (`None`) its connection closed before the response.
    Failed { batch: Arc<SentBatch>, error: Option<String> },
    /// A connection on which batches were sent with `acks=0` has closed.
    Disconnected { connection: u64 },
    /// The client fetches from an offset at which its previous response did not end.
    Positioned { client: Arc<str>, partition: TopicPartition, offset: Offset },
    /// The client received records.
    Fetched { client: Arc<str>, fetched: Box<FetchedRecords> },
    /// The client requests to join a group. `is_static`: it has a `group.instance.id`.
    Joining { client: Arc<str>, group: Arc<str>, is_static: bool },
    /// The client received a group's committed offsets; `None`: no committed offset.
    OffsetsFetched { client: Arc<str>, group: Arc<str>, offsets: Vec<(TopicPartition, Option<Offset>)> },
    /// The client received confirmation that these offsets, or their transaction, are committed. `is_member`:
    /// the request had a generation or a member epoch.
    Committed { client: Arc<str>, group: Arc<str>, offsets: Vec<(TopicPartition, Offset)>, is_member: bool },
    /// The application reports that it has finished processing a record.
    Processed { group: Arc<str>, partition: TopicPartition, offset: Offset },
    /// The producer of an `[[application]]` has completed a send outside of a transaction, with this error or
    /// successfully. Frames do not show that, because a record can fail before it is sent.
    SendCompleted { record: Arc<RecordContent>, error: Option<String> },
    /// The function of an `[[application]]` has returned successfully, without a request to shut down.
    Finished,
}

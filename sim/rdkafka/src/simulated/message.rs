//! Records and their headers.

use std::marker::PhantomData;

use broker::ids::{LeaderEpoch, TopicPartition};

/// The timestamp of a record, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timestamp {
    /// The record has none.
    NotAvailable,
    /// The producer has set it.
    CreateTime(i64),
    /// The leader has set it.
    LogAppendTime(i64),
}

impl Timestamp {
    /// Returns the milliseconds, if there are any.
    pub fn to_millis(self) -> Option<i64> {
        match self {
            Timestamp::CreateTime(ms) | Timestamp::LogAppendTime(ms) => (ms != -1).then_some(ms),
            Timestamp::NotAvailable => None,
        }
    }
}

/// A record.
pub trait Message {
    /// The type of its headers.
    type Headers: Headers;

    /// Returns the key, unless it is null.
    fn key(&self) -> Option<&[u8]>;
    /// Returns the value, unless it is null.
    fn payload(&self) -> Option<&[u8]>;
    /// Returns the topic.
    fn topic(&self) -> &str;
    /// Returns the number of the partition.
    fn partition(&self) -> i32;
    /// Returns the offset.
    fn offset(&self) -> i64;
    /// Returns the timestamp.
    fn timestamp(&self) -> Timestamp;
    /// Returns the headers, if there are any.
    fn headers(&self) -> Option<&Self::Headers>;

    /// Returns the value as another type, such as `str`.
    fn payload_view<P: ?Sized + FromBytes>(&self) -> Option<Result<&P, P::Error>> {
        self.payload().map(P::from_bytes)
    }

    /// Returns the key as another type, such as `str`.
    fn key_view<K: ?Sized + FromBytes>(&self) -> Option<Result<&K, K::Error>> {
        self.key().map(K::from_bytes)
    }
}

/// A record that does not depend on its client.
#[derive(Debug, Clone)]
pub struct OwnedMessage {
    payload: Option<Vec<u8>>,
    key: Option<Vec<u8>>,
    pub(crate) place: TopicPartition,
    timestamp: Timestamp,
    offset: i64,
    headers: Option<OwnedHeaders>,
}

impl OwnedMessage {
    /// Creates a record.
    pub fn new(
        payload: Option<Vec<u8>>,
        key: Option<Vec<u8>>,
        topic: String,
        timestamp: Timestamp,
        partition: i32,
        offset: i64,
        headers: Option<OwnedHeaders>,
    ) -> OwnedMessage {
        OwnedMessage {
            payload,
            key,
            place: TopicPartition::new(topic, partition),
            timestamp,
            offset,
            headers,
        }
    }
}

/// A record that a consumer has delivered.
#[derive(Debug)]
pub struct BorrowedMessage<'a> {
    pub(crate) record: OwnedMessage,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) consumer: PhantomData<&'a ()>,
}

impl BorrowedMessage<'_> {
    /// Returns a copy that does not depend on the consumer.
    pub fn detach(&self) -> OwnedMessage {
        self.record.clone()
    }
}

/// Implements [`Message`] for a type that is an [`OwnedMessage`], or has one in the given field.
macro_rules! message {
    ($type:ty $(, $field:ident)?) => {
        impl Message for $type {
            type Headers = OwnedHeaders;

            fn key(&self) -> Option<&[u8]> {
                self$(.$field)?.key.as_deref()
            }
            fn payload(&self) -> Option<&[u8]> {
                self$(.$field)?.payload.as_deref()
            }
            fn topic(&self) -> &str {
                &self$(.$field)?.place.topic
            }
            fn partition(&self) -> i32 {
                self$(.$field)?.place.partition
            }
            fn offset(&self) -> i64 {
                self$(.$field)?.offset
            }
            fn timestamp(&self) -> Timestamp {
                self$(.$field)?.timestamp
            }
            fn headers(&self) -> Option<&OwnedHeaders> {
                self$(.$field)?.headers.as_ref()
            }
        }
    };
}
message!(OwnedMessage);
message!(BorrowedMessage<'_>, record);

/// One header of a record (KIP-82).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Header<'a, V> {
    /// The name.
    pub key: &'a str,
    /// The value, unless it is null.
    pub value: Option<V>,
}

/// The headers of a record.
pub trait Headers {
    /// Returns their number.
    fn count(&self) -> usize;

    /// Returns the header at this index, if there is one.
    fn try_get(&self, index: usize) -> Option<Header<'_, &[u8]>>;

    /// Returns the header at this index. Panics if there is none.
    fn get(&self, index: usize) -> Header<'_, &[u8]> {
        self.try_get(index).expect("the index of a header is below their count")
    }

    /// Returns all headers in order.
    fn iter(&self) -> impl Iterator<Item = Header<'_, &[u8]>> {
        (0..self.count()).map(|index| self.get(index))
    }
}

/// Headers that do not depend on a record.
#[derive(Debug, Clone, Default)]
pub struct OwnedHeaders(Vec<(String, Option<Vec<u8>>)>);

/// The headers of a [`BorrowedMessage`].
pub type BorrowedHeaders = OwnedHeaders;

impl OwnedHeaders {
    /// Creates an empty list of headers.
    pub fn new() -> OwnedHeaders {
        OwnedHeaders::default()
    }

    /// Creates an empty list with capacity for this many headers.
    pub fn new_with_capacity(capacity: usize) -> OwnedHeaders {
        OwnedHeaders(Vec::with_capacity(capacity))
    }

    /// Appends a header.
    pub fn insert<V: ToBytes + ?Sized>(mut self, header: Header<'_, &V>) -> OwnedHeaders {
        self.0.push((header.key.to_owned(), header.value.map(|value| value.to_bytes().to_vec())));
        self
    }

    /// Returns a copy.
    pub fn detach(&self) -> OwnedHeaders {
        self.clone()
    }
}

impl Headers for OwnedHeaders {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn try_get(&self, index: usize) -> Option<Header<'_, &[u8]>> {
        self.0.get(index).map(|(key, value)| Header { key, value: value.as_deref() })
    }
}

/// A type that bytes can be viewed as.
pub trait FromBytes {
    /// The error for bytes that are no such value.
    type Error;

    /// Views the bytes as this type.
    fn from_bytes(bytes: &[u8]) -> Result<&Self, Self::Error>;
}

impl FromBytes for [u8] {
    type Error = ();

    fn from_bytes(bytes: &[u8]) -> Result<&[u8], ()> {
        Ok(bytes)
    }
}

impl FromBytes for str {
    type Error = std::str::Utf8Error;

    fn from_bytes(bytes: &[u8]) -> Result<&str, Self::Error> {
        std::str::from_utf8(bytes)
    }
}

/// A type that can be a key, a value or a header.
pub trait ToBytes {
    /// Returns the bytes.
    fn to_bytes(&self) -> &[u8];
}

macro_rules! to_bytes {
    ($($type:ty),+) => {
        $(impl ToBytes for $type {
            fn to_bytes(&self) -> &[u8] {
                AsRef::<[u8]>::as_ref(self)
            }
        })+
    };
}
to_bytes!([u8], str, Vec<u8>, String);

impl<const N: usize> ToBytes for [u8; N] {
    fn to_bytes(&self) -> &[u8] {
        self
    }
}

impl<T: ToBytes> ToBytes for &T {
    fn to_bytes(&self) -> &[u8] {
        (*self).to_bytes()
    }
}

impl ToBytes for () {
    fn to_bytes(&self) -> &[u8] {
        &[]
    }
}

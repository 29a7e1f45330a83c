//! Decoding of messages whose array counts cannot be trusted.
//!
//! `kafka-protocol` reserves memory for the announced number of array elements before it reads them, up to one
//! element for each remaining byte. A large frame could request gigabytes, and a failed allocation aborts the process.
//! [`BoundedBytes`] wraps the input, so that the decoder never sees a count larger than
//! [`BoundedBytes::count_max`].
//!
//! A byte string may be longer than that limit, and the decoder does not reveal what it reads a number for.
//! Several passes over the same bytes determine this. Most messages need only the first pass, or the first
//! and the last.
//!
//! | pass | treatment of a number that is too large for a count |
//! |---|---|
//! | `Strict` | a varint is rejected, since only lengths are varints; a plain integer is replaced by an invalid length |
//! | `Search` | it is replaced by the length of an empty string; if that string is then read, it was a string length and is accepted from then on |
//! | `Trust` | it is unchanged: in a plain layout, `Strict` has shown that it is not a count |
//!
//! Differs from Kafka: in a request, an array of more than 16,384 elements needs at least 16 bytes per
//! element, and a tag is at most 16,384.

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::buf::{ByteBuf, NotEnoughBytesError};

use crate::collections::VecSet;

/// The largest count that is accepted regardless of the input size. That many elements cost only a few
/// megabytes briefly, and the tags of tagged fields are varints too (KIP-482).
const ALWAYS_ACCEPTED_COUNT: usize = 1 << 14;
/// The minimum number of input bytes per element of a longer array.
const ELEMENT_BYTES: usize = 16;
/// The maximum size in bytes of a 32-bit varint.
const VARINT_BYTES_MAX: usize = 5;
/// A value that the decoder rejects as a length but accepts as any other integer.
const NO_LENGTH: i32 = -2;

/// The way a message encodes its lengths (KIP-482).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// Lengths are varints, and only lengths, counts and tags are varints.
    Flexible,
    /// Lengths are fixed-size integers, like other fields.
    Plain,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pass {
    Strict,
    Search,
    Trust,
}

/// Decodes a message without trusting its lengths. Also returns the number of bytes left over.
///
/// # Errors
///
/// The errors of `decode`.
pub(super) fn decode_bounded<M, E>(
    bytes: Bytes,
    layout: Layout,
    decode: impl Fn(&mut BoundedBytes) -> Result<M, E>,
) -> Result<(M, usize), E> {
    let is_long = bytes.len() > ALWAYS_ACCEPTED_COUNT;
    let strings = VecSet::new();
    let hidden = None;
    let mut body = BoundedBytes { rest: bytes, layout, pass: Pass::Strict, strings, hidden };
    if layout == Layout::Flexible && !is_long {
        return decode(&mut body).map(|message| (message, body.rest.len()));
    }
    let bytes = std::mem::take(&mut body.rest);
    let mut run = |pass| {
        body.rest = bytes.clone();
        body.pass = pass;
        decode(&mut body).map(|message| (message, body.rest.len()))
    };
    let mut message = run(Pass::Strict);
    if message.is_err() && is_long {
        // This pass misreads everything after a false count. That is harmless, because the next pass stops
        // there.
        let _ = run(Pass::Search);
        message = run(Pass::Strict);
    }
    match layout {
        Layout::Flexible => message,
        Layout::Plain => message.and_then(|_| run(Pass::Trust)),
    }
}

/// An input buffer that keeps the decoder's allocations proportional to the input size. Source: this
/// project's design.
#[derive(Debug)]
pub(super) struct BoundedBytes {
    rest: Bytes,
    layout: Layout,
    pass: Pass,
    /// The positions of large numbers that are known to be string lengths and not array counts, each in bytes
    /// from the end of the input.
    strings: VecSet<usize>,
    /// Set if the last read replaced a large number with the length of an empty string: the number's
    /// position, and the real length if it turns out to be a string's.
    hidden: Option<(usize, usize)>,
}

impl BoundedBytes {
    /// Returns the largest array count that is plausible for the remaining bytes.
    fn count_max(&self) -> usize {
        (self.rest.len() / ELEMENT_BYTES).max(ALWAYS_ACCEPTED_COUNT)
    }

    /// Returns whether the number at this position is too large for a count and not known to be a string
    /// length.
    fn is_implausible(&self, number: usize) -> bool {
        number > self.count_max() && !self.strings.contains(&self.rest.len())
    }

    /// Returns the value and size of the varint at this position, if there is one.
    fn varint(&self) -> Option<(usize, usize)> {
        let mut value = 0;
        for (at, byte) in self.rest.iter().take(VARINT_BYTES_MAX).enumerate() {
            value |= usize::from(byte & 0x7f) << (7 * at);
            if *byte < 0x80 {
                return Some((value, at + 1));
            }
        }
        None
    }

    /// Reads the next byte of a varint that has further bytes, or replaces the whole varint if it is implausible.
    fn start_long_varint(&mut self) -> Result<u8, TryGetError> {
        let (number, bytes) = self.varint().ok_or_else(|| self.invalid_length())?;
        if !self.is_implausible(number) {
            return self.rest.try_get_u8();
        }
        if self.pass == Pass::Strict {
            return Err(self.invalid_length());
        }
        // Compact lengths are larger by one.
        self.hidden = Some((self.rest.len(), number - 1));
        self.rest.advance(bytes);
        Ok(1)
    }

    fn invalid_length(&self) -> TryGetError {
        TryGetError { requested: usize::MAX, available: self.rest.len() }
    }
}

impl Buf for BoundedBytes {
    fn remaining(&self) -> usize {
        self.rest.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.rest
    }

    fn advance(&mut self, count: usize) {
        self.hidden = None;
        self.rest.advance(count);
    }

    /// The decoder uses this method only for varints and booleans, byte by byte. The rest of a varint after
    /// its first byte is a smaller varint, and a boolean (0 or 1) is a small one.
    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        self.hidden = None;
        let is_longer = self.rest.first().is_some_and(|byte| *byte >= 0x80);
        if self.layout == Layout::Flexible && is_longer {
            self.start_long_varint()
        } else {
            self.rest.try_get_u8()
        }
    }

    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        self.hidden = None;
        let at = self.rest.len();
        let number = self.rest.first_chunk().map(|bytes| i32::from_be_bytes(*bytes));
        let number = number.ok_or(TryGetError { requested: 4, available: at })?;
        let length = usize::try_from(number).unwrap_or(0);
        let is_implausible = self.layout == Layout::Plain && self.is_implausible(length);
        self.rest.advance(4);
        Ok(match self.pass {
            Pass::Search if is_implausible => {
                self.hidden = Some((at, length));
                0
            }
            Pass::Strict if is_implausible => NO_LENGTH,
            _ => number,
        })
    }
}

impl ByteBuf for BoundedBytes {
    fn peek_bytes(&mut self, range: std::ops::Range<usize>) -> Bytes {
        self.rest.slice(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.hidden = None;
        self.rest.split_to(size)
    }

    /// The decoder calls this method for a byte string right after reading its length.
    fn try_get_bytes(&mut self, size: usize) -> Result<Bytes, NotEnoughBytesError> {
        let size = match self.hidden.take() {
            Some((at, length)) => {
                self.strings.insert(at);
                length + size
            }
            None => size,
        };
        if size > self.rest.len() { Err(NotEnoughBytesError) } else { Ok(self.get_bytes(size)) }
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
    use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
    use kafka_protocol::messages::{MetadataRequest, ProduceRequest};
    use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

    use super::*;

    const PLAIN: i16 = 8;
    const FLEXIBLE: i16 = 9;

    fn decode<M: Decodable>(bytes: &[u8], version: i16) -> Option<M> {
        let layout = if version == PLAIN { Layout::Plain } else { Layout::Flexible };
        let decoded = decode_bounded(Bytes::copy_from_slice(bytes), layout, |body| M::decode(body, version));
        decoded.ok().map(|(message, _)| message)
    }

    fn encode(message: &impl Encodable, version: i16) -> Vec<u8> {
        let mut bytes = Vec::new();
        message.encode(&mut bytes, version).unwrap();
        bytes
    }

    #[test]
    fn long_strings_and_large_numbers_pass_in_both_layouts() {
        let of_size = |bytes| {
            let data = PartitionProduceData::default().with_records(Some(vec![7; bytes].into()));
            TopicProduceData::default().with_partition_data(vec![data])
        };
        let request =
            ProduceRequest::default().with_timeout_ms(ALWAYS_ACCEPTED_COUNT as i32 + 9).with_topic_data(
                [ALWAYS_ACCEPTED_COUNT + 1, 0, 99, 10 * ALWAYS_ACCEPTED_COUNT].map(of_size).into(),
            );
        for version in [PLAIN, FLEXIBLE] {
            assert_eq!(decode(&encode(&request, version), version).as_ref(), Some(&request), "v{version}");
        }
    }

    #[test]
    fn long_arrays_pass_in_both_layouts() {
        let name = StrBytes::from_static_str("a name of 18 bytes");
        let topic = MetadataRequestTopic::default().with_name(Some(name.into()));
        let request = MetadataRequest::default().with_topics(Some(vec![topic; 3 * ALWAYS_ACCEPTED_COUNT]));
        for version in [PLAIN, FLEXIBLE] {
            assert_eq!(decode(&encode(&request, version), version).as_ref(), Some(&request), "v{version}");
        }
    }

    #[test]
    fn a_count_that_is_too_large_for_the_bytes_is_refused() {
        let zeros = [0; 10 * ALWAYS_ACCEPTED_COUNT];
        for count in [
            ALWAYS_ACCEPTED_COUNT + 1,
            9 * ALWAYS_ACCEPTED_COUNT,
            11 * ALWAYS_ACCEPTED_COUNT,
            i32::MAX as usize,
        ] {
            let plain = [&(count as i32).to_be_bytes()[..], &zeros].concat();
            assert_eq!(decode::<MetadataRequest>(&plain, PLAIN), None, "{count}");
            let varint = [0, 7, 14, 21].map(|shift| (count >> shift) as u8 | 0x80);
            let flexible = [&varint[..], &[(count >> 28) as u8], &zeros].concat();
            assert_eq!(decode::<MetadataRequest>(&flexible, FLEXIBLE), None, "{count}");
        }
    }

    #[test]
    fn a_varint_without_an_end_is_refused() {
        assert_eq!(decode::<MetadataRequest>(&[0x80; 9], FLEXIBLE), None);
    }
}

//! A record, and a lazy iterator over the records of a batch.
//!
//! Lengths are zigzag varints, as in Protocol Buffers. Every length is checked against the remaining bytes
//! before slicing, so malicious input cannot cause a panic or a large allocation.

use super::batch::{BatchError, BatchHeader};
use super::successors::{ID_BYTES, Layout};
use crate::ids::Offset;

/// A record that borrows from its batch. It avoids copying because a simulation reads tens of thousands of
/// records per second and needs only a few bytes of each. Source: KIP-98.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record<'a> {
    /// The record's offset.
    pub offset: Offset,
    /// The timestamp, in milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The key, or `None` for a null key.
    pub key: Option<&'a [u8]>,
    /// The value, or `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The record headers, in order. A key may occur more than once (KIP-82).
    pub headers: Vec<Header<'a>>,
    /// The encoded record from the offset delta on, which the cleaner copies unchanged.
    pub(super) after_timestamp: &'a [u8],
}

/// Key and value of a record's header. Source: KIP-82.
pub type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// Iterator over the records of one batch; ends after the first error.
#[derive(Debug, Clone)]
pub struct Records<'a> {
    rest: &'a [u8],
    remaining: i32,
    base_offset: Offset,
    last_offset_delta: i32,
    base_timestamp: i64,
    append_time: Option<i64>,
    compression: i16,
    has_headers: bool,
}

impl<'a> Records<'a> {
    pub(super) fn new(header: &BatchHeader, body: &'a [u8]) -> Self {
        Records {
            rest: body,
            remaining: header.record_count,
            base_offset: header.base_offset,
            last_offset_delta: header.last_offset_delta,
            base_timestamp: header.base_timestamp,
            append_time: header.is_log_append_time().then_some(header.max_timestamp),
            compression: header.compression(),
            has_headers: true,
        }
    }

    /// Iterates over the already decompressed body of a batch. Skips record headers, because a few compressed
    /// bytes could expand into a very large list of them.
    pub(super) fn of_decompressed(header: &BatchHeader, body: &'a [u8]) -> Self {
        Records { compression: 0, has_headers: false, ..Records::new(header, body) }
    }

    /// Returns the records as runs, each as its first record and its length. Within a run, a record has the next offset
    /// and the next id, which is the first eight bytes of its value, and otherwise equals the first.
    pub fn runs(mut self) -> impl Iterator<Item = Result<(Record<'a>, usize), BatchError>> {
        std::iter::from_fn(move || self.next_run())
    }

    fn next_run(&mut self) -> Option<Result<(Record<'a>, usize), BatchError>> {
        let bytes = self.rest;
        Some(self.next()?.map(|first| {
            let count = 1 + self.skip_successors(&first, bytes);
            (first, count)
        }))
    }

    /// Skips the successors of the record that was just decoded from the start of `bytes`, and returns their number.
    fn skip_successors(&mut self, first: &Record<'a>, bytes: &'a [u8]) -> usize {
        let Some(value) = first.value.filter(|value| value.len() >= ID_BYTES && first.headers.is_empty())
        else {
            return 0;
        };
        let len = bytes.len() - self.rest.len();
        let position = |part: &[u8]| part.as_ptr().addr() - bytes.as_ptr().addr();
        let later_offsets = i64::from(self.last_offset_delta) - (first.offset - self.base_offset);
        let limit = later_offsets.min(self.remaining.into()) as usize;
        let count =
            Layout::new(len, position(first.after_timestamp), position(value)).count_successors(bytes, limit);
        self.rest = &self.rest[count * len..];
        self.remaining -= count as i32;
        count
    }

    #[inline(always)]
    fn decode(&mut self) -> Result<Record<'a>, BatchError> {
        if self.compression != 0 {
            return Err(BatchError::Compressed(self.compression));
        }
        let length = take_length(&mut self.rest)?.ok_or(BatchError::Record("null record"))?;
        let mut body = split_to(&mut self.rest, length);
        take_byte(&mut body)?; // record attributes: unused in v2
        let timestamp_delta = take_varlong(&mut body)?;
        let after_timestamp = body;
        let offset_delta = take_varint(&mut body)?;
        if offset_delta < 0 || offset_delta > self.last_offset_delta {
            return Err(BatchError::Record("offset outside of its batch"));
        }
        let key = take_bytes(&mut body)?;
        let value = take_bytes(&mut body)?;
        let headers = if self.has_headers && body != [0] { parse_headers(body)? } else { Vec::new() };
        Ok(Record {
            offset: self.base_offset + i64::from(offset_delta),
            timestamp: self.append_time.unwrap_or(self.base_timestamp.wrapping_add(timestamp_delta)),
            key,
            value,
            headers,
            after_timestamp,
        })
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, BatchError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.remaining <= 0 {
            let left_over = !self.rest.is_empty() && self.compression == 0;
            self.rest = &[];
            if left_over {
                return Some(Err(BatchError::Record("bytes after the last record")));
            }
            return None;
        }
        self.remaining -= 1;
        let record = self.decode();
        if record.is_err() {
            self.remaining = 0;
            self.rest = &[];
        }
        Some(record)
    }
}

/// Parses the headers at the end of a record.
fn parse_headers(mut body: &[u8]) -> Result<Vec<Header<'_>>, BatchError> {
    let count = take_varint(&mut body)?;
    // A header takes at least two bytes, so reject a larger count before allocating for it.
    if count < 0 || count as usize > body.len() / 2 {
        return Err(BatchError::Record("impossible header count"));
    }
    let mut headers = Vec::with_capacity(count as usize);
    for _ in 0..count {
        let key = take_bytes(&mut body)?.ok_or(BatchError::Record("header without a key"))?;
        headers.push((key, take_bytes(&mut body)?));
    }
    if body.is_empty() { Ok(headers) } else { Err(BatchError::Record("bytes left over")) }
}

#[inline(always)]
pub(super) fn take_bytes<'a>(body: &mut &'a [u8]) -> Result<Option<&'a [u8]>, BatchError> {
    Ok(take_length(body)?.map(|length| split_to(body, length)))
}

/// Splits off the first `length` bytes. The caller has checked that they exist.
#[inline(always)]
fn split_to<'a>(body: &mut &'a [u8], length: usize) -> &'a [u8] {
    let (first, rest) = body.split_at(length);
    *body = rest;
    first
}

/// Reads a length and checks it against the remaining bytes. Returns `None` for -1.
#[inline(always)]
pub(super) fn take_length(body: &mut &[u8]) -> Result<Option<usize>, BatchError> {
    match take_varint(body)? {
        -1 => Ok(None),
        length if length < 0 || length as usize > body.len() => {
            Err(BatchError::Record("length beyond the end"))
        }
        length => Ok(Some(length as usize)),
    }
}

#[inline(always)]
fn take_byte(body: &mut &[u8]) -> Result<u8, BatchError> {
    let (first, rest) = body.split_first().ok_or(BatchError::Record("ends early"))?;
    *body = rest;
    Ok(*first)
}

#[inline(always)]
fn take_varint(body: &mut &[u8]) -> Result<i32, BatchError> {
    i32::try_from(take_varlong(body)?).map_err(|_| BatchError::Record("varint too long"))
}

#[inline(always)]
pub(super) fn take_varlong(body: &mut &[u8]) -> Result<i64, BatchError> {
    if let [byte @ ..0x80, rest @ ..] = *body {
        *body = rest;
        return Ok(i64::from(byte >> 1) ^ -i64::from(byte & 1));
    }
    let mut raw = 0u64;
    for shift in (0..70).step_by(7) {
        let byte = take_byte(body)?;
        if shift == 63 && byte > 1 {
            break;
        }
        raw |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok((raw >> 1) as i64 ^ -((raw & 1) as i64));
        }
    }
    Err(BatchError::Record("varint too long"))
}

/// Appends a zigzag varint.
#[inline]
pub(super) fn put_varlong(out: &mut Vec<u8>, value: i64) {
    let mut raw = ((value << 1) ^ (value >> 63)) as u64;
    while raw >= 0x80 {
        out.push(raw as u8 | 0x80);
        raw >>= 7;
    }
    out.push(raw as u8);
}

/// Returns the number of bytes that [`put_varlong`] writes for `value`.
#[inline]
pub(super) fn varlong_bytes(value: i64) -> usize {
    let raw = ((value << 1) ^ (value >> 63)) as u64;
    (64 - (raw | 1).leading_zeros() as usize).div_ceil(7)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::batch::Batch;
    use super::super::batch_builder::BatchBuilder;
    use super::*;

    #[test]
    fn headers_keep_their_order_and_duplicate_keys() {
        let mut builder = BatchBuilder::new().base_offset(10);
        builder.push(3, None, Some(b""), &[(b"h", Some(b"1")), (b"h", Some(b"2")), (b"\xff", None)]);
        let batch = Batch::parse(&builder.build()).unwrap();
        let record = batch.records().next().unwrap().unwrap();
        assert_eq!((record.offset, record.timestamp, record.key), (10, 3, None));
        assert_eq!(record.value, Some(&b""[..]), "an empty value is not a tombstone");
        let wanted: [(&[u8], Option<&[u8]>); 3] = [(b"h", Some(b"1")), (b"h", Some(b"2")), (b"\xff", None)];
        assert_eq!(record.headers, wanted);
    }

    #[test]
    fn lengths_beyond_the_input_are_rejected() {
        let mut huge = Vec::new();
        put_varlong(&mut huge, i64::from(i32::MAX));
        huge.extend([0; 10]);
        assert!(parse_headers(&huge).is_err());
        assert!(take_bytes(&mut &huge[..]).is_err());
        let mut endless = &[0xff; 12][..];
        assert_eq!(take_varlong(&mut endless), Err(BatchError::Record("varint too long")));
    }

    #[test]
    fn iterating_compressed_records_is_an_error() {
        let mut bytes = super::super::fixture::batch(1, 1).to_vec();
        bytes[22] = 4;
        let batch = Batch::parse(&bytes.into()).unwrap();
        assert_eq!(batch.records().collect::<Vec<_>>(), [Err(BatchError::Compressed(4))]);
    }

    proptest! {
        #[test]
        fn varints_round_trip_with_the_predicted_size(value in any::<i64>(), shift in 0u32..64) {
            let value = value >> shift;
            let mut bytes = Vec::new();
            put_varlong(&mut bytes, value);
            prop_assert_eq!(bytes.len(), varlong_bytes(value));
            prop_assert_eq!(take_varlong(&mut &bytes[..]), Ok(value));
        }
    }
}

//! A lossless encoding that keeps old batches in little memory. It is never sent or written to a real disk.
//!
//! A header is stored as its difference from the previous one. Generated records with consecutive
//! ids are stored as the first one, without its trailing zeros, and a count. Other bytes are stored unchanged.

use std::ops::Range;

use bytes::Bytes;

use super::batch::{BatchHeader, HEADER_BYTES};
use super::record::{put_varlong, take_bytes, take_length, take_varlong, varlong_bytes};
use super::successors::{ID_BYTES, Layout, advance_id};

fn take_number(code: &mut &[u8]) -> i64 {
    take_varlong(code).expect("this module wrote the number")
}

fn take_slice<'a>(code: &mut &'a [u8]) -> &'a [u8] {
    take_bytes(code).ok().flatten().expect("this module wrote the bytes")
}

fn put_slice(code: &mut Vec<u8>, bytes: &[u8]) {
    put_varlong(code, bytes.len() as i64);
    code.extend_from_slice(bytes);
}

impl BatchHeader {
    fn fields(&self) -> [i64; 12] {
        [
            self.base_timestamp,
            self.max_timestamp,
            self.crc.into(),
            self.batch_length.into(),
            self.last_offset_delta.into(),
            self.record_count.into(),
            self.base_offset,
            self.base_sequence.into(),
            self.leader_epoch.into(),
            self.attributes.into(),
            self.producer_id,
            self.producer_epoch.into(),
        ]
    }

    fn from_fields(fields: [i64; 12]) -> BatchHeader {
        BatchHeader {
            base_timestamp: fields[0],
            max_timestamp: fields[1],
            crc: fields[2] as u32,
            batch_length: fields[3] as i32,
            last_offset_delta: fields[4] as i32,
            record_count: fields[5] as i32,
            base_offset: fields[6],
            base_sequence: fields[7] as i32,
            leader_epoch: fields[8] as i32,
            attributes: fields[9] as i16,
            producer_id: fields[10],
            producer_epoch: fields[11] as i16,
        }
    }

    /// Returns the fields that the next header probably has.
    fn expected_fields(&self) -> [i64; 12] {
        let base_sequence =
            self.base_sequence.wrapping_add(if self.has_producer() { self.record_count } else { 0 });
        BatchHeader { base_offset: self.next_offset(), base_sequence, ..*self }.fields()
    }

    /// Appends the difference from this header to the `next` one: a bit for each unexpected field, and its deviation.
    pub(super) fn pack_next(&self, next: &BatchHeader, code: &mut Vec<u8>) {
        let expected = self.expected_fields();
        let actual = next.fields();
        let unexpected = || (0..actual.len()).filter(|field| actual[*field] != expected[*field]);
        put_varlong(code, unexpected().map(|field| 1 << field).sum());
        for field in unexpected() {
            put_varlong(code, actual[field].wrapping_sub(expected[field]));
        }
    }

    /// Reads the header that [`BatchHeader::pack_next`] stored after this one.
    pub(super) fn unpack_next(&self, code: &mut &[u8]) -> BatchHeader {
        let mut fields = self.expected_fields();
        let unexpected = take_number(code);
        for (_, field) in fields.iter_mut().enumerate().filter(|(bit, _)| unexpected >> bit & 1 == 1) {
            *field = field.wrapping_add(take_number(code));
        }
        BatchHeader::from_fields(fields)
    }
}

/// Takes the record at this index of a batch, and returns its timestamp delta and its payload: key, value and headers.
/// Returns `None` unless [`put_record`] would write the same bytes.
#[inline(always)]
fn take_record<'a>(body: &mut &'a [u8], index: i64) -> Option<(i64, &'a [u8])> {
    let before = body.len();
    let (0, mut record) = take_bytes(body).ok()??.split_first()? else { return None };
    let timestamp = take_varlong(&mut record).ok()?;
    let offset = take_varlong(&mut record).ok()?;
    let length = record_length(timestamp, index, record);
    if offset == index && before - body.len() == varlong_bytes(length as i64) + length {
        Some((timestamp, record))
    } else {
        None
    }
}

#[inline(always)]
fn record_length(timestamp: i64, index: i64, payload: &[u8]) -> usize {
    1 + varlong_bytes(timestamp) + varlong_bytes(index) + payload.len()
}

fn put_record(out: &mut Vec<u8>, timestamp: i64, index: i64, payload: &[u8]) {
    put_varlong(out, record_length(timestamp, index, payload) as i64);
    out.push(0);
    put_varlong(out, timestamp);
    put_varlong(out, index);
    out.extend_from_slice(payload);
}

/// The payload that the next record is predicted to have.
#[derive(Default)]
struct Payload {
    bytes: Vec<u8>,
    /// The position of the value, if it is long enough for an id.
    id_at: Option<usize>,
}

impl Payload {
    fn set(&mut self, start: &[u8], len: usize) {
        self.bytes.clear();
        self.bytes.extend_from_slice(start);
        self.bytes.resize(len, 0);
        let mut rest = &self.bytes[..];
        let value_bytes = take_bytes(&mut rest).and_then(|_key| take_length(&mut rest)).ok().flatten();
        self.id_at = value_bytes.filter(|bytes| *bytes >= ID_BYTES).map(|_| len - rest.len());
    }

    /// Changes to the payload whose id is higher by `count`.
    fn advance(&mut self, count: usize) {
        if let Some(at) = self.id_at {
            advance_id(&mut self.bytes[at..], count);
        }
    }

    /// Returns the layout of the record at this index, of `len` bytes, if the payload has an id.
    fn layout(&self, index: i64, len: usize) -> Option<Layout> {
        let start = len - self.bytes.len();
        Some(Layout::new(len, start - varlong_bytes(index), start + self.id_at?))
    }
}

/// Consecutive records with one timestamp, whose payloads are predicted.
struct Run<'a> {
    timestamp: i64,
    count: usize,
    /// The payload of the first record; empty if it is predicted too.
    first: &'a [u8],
}

impl Run<'_> {
    fn pack(&self, code: &mut Vec<u8>) {
        put_varlong(code, self.timestamp);
        put_varlong(code, self.count as i64);
        put_varlong(code, self.first.len() as i64);
        if !self.first.is_empty() {
            let mut start = self.first;
            while let Some(shorter) = start.strip_suffix(&[0; 16]).or_else(|| start.strip_suffix(&[0])) {
                start = shorter;
            }
            put_slice(code, start);
        }
    }
}

/// Appends the code of a batch's records. Returns `None` if they could not be restored from it.
fn pack_records(mut body: &[u8], code: &mut Vec<u8>) -> Option<()> {
    let mut expected = Payload::default();
    let mut run = None::<Run>;
    let mut index = 0;
    while !body.is_empty() {
        let bytes = body;
        let (timestamp, payload) =
            take_record(&mut body, index).filter(|(_, payload)| !payload.is_empty())?;
        let len = bytes.len() - body.len();
        let is_predicted = payload == expected.bytes;
        if !is_predicted {
            expected.set(payload, payload.len());
        }
        let count =
            1 + expected.layout(index, len).map_or(0, |layout| layout.count_successors(bytes, usize::MAX));
        match &mut run {
            Some(run) if is_predicted && run.timestamp == timestamp => run.count += count,
            _ => {
                let first = if is_predicted { &[] } else { payload };
                run.replace(Run { timestamp, count, first }).inspect(|last| last.pack(code));
            }
        }
        expected.advance(count);
        body = &bytes[count * len..];
        index += count as i64;
    }
    run.map(|last| last.pack(code))
}

fn unpack_records(mut code: &[u8], out: &mut Vec<u8>) {
    let mut payload = Payload::default();
    let mut index = 0;
    while !code.is_empty() {
        let timestamp = take_number(&mut code);
        let end = index + take_number(&mut code);
        if let len @ 1.. = take_number(&mut code) {
            payload.set(take_slice(&mut code), len as usize);
        }
        while index < end {
            let start = out.len();
            put_record(out, timestamp, index, &payload.bytes);
            let layout = payload.layout(index, out.len() - start);
            let count = 1 + layout.map_or(0, |layout| layout.put_successors(out, (end - index - 1) as usize));
            payload.advance(count);
            index += count as i64;
        }
    }
}

/// The bytes of consecutive appends to a file, in packed form.
#[derive(Debug)]
pub(crate) struct PackedAppends {
    /// For each [`Part`]: its flags, its header if it is a batch, and its body.
    code: Box<[u8]>,
    len: usize,
}

/// A packed batch, or other bytes of one append.
struct Part<'a> {
    /// The positions of the unpacked bytes.
    range: Range<usize>,
    starts_append: bool,
    header: Option<BatchHeader>,
    /// The code of the batch's records, or the unchanged bytes.
    body: &'a [u8],
}

impl PackedAppends {
    const STARTS_APPEND: u8 = 1;
    const IS_BATCH: u8 = 2;

    /// Returns whether packing these bytes is likely to save memory. Small appends often keep a larger buffer alive.
    pub fn is_worthwhile(append: &[u8]) -> bool {
        append.len() < 4096 || append.ends_with(&[0; 4])
    }

    /// Packs non-empty appends of any content.
    pub fn new<'a>(appends: impl Iterator<Item = &'a Bytes>) -> PackedAppends {
        let mut code = Vec::new();
        let mut records = Vec::new();
        let mut len = 0;
        let mut previous = BatchHeader::default();
        for append in appends {
            let mut rest = &append[..];
            let mut flags = Self::STARTS_APPEND;
            while !rest.is_empty() {
                let header = BatchHeader::parse(rest).ok().filter(|header| header.size_bytes() <= rest.len());
                let (part, later) = rest.split_at(header.map_or(rest.len(), |header| header.size_bytes()));
                records.clear();
                if let Some(header) = header
                    && pack_records(&part[HEADER_BYTES..], &mut records).is_some()
                {
                    code.push(flags | Self::IS_BATCH);
                    std::mem::replace(&mut previous, header).pack_next(&header, &mut code);
                    put_slice(&mut code, &records);
                } else {
                    code.push(flags);
                    put_slice(&mut code, part);
                }
                rest = later;
                flags = 0;
            }
            len += append.len();
        }
        PackedAppends { code: code[..].into(), len }
    }

    /// Returns the unpacked size in bytes.
    pub fn len(&self) -> usize {
        self.len
    }

    fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        let mut code = &self.code[..];
        let mut previous = BatchHeader::default();
        let mut end = 0;
        std::iter::from_fn(move || {
            let flags = *code.split_off_first()?;
            let header = (flags & Self::IS_BATCH != 0).then(|| previous.unpack_next(&mut code));
            let body = take_slice(&mut code);
            let start = end;
            previous = header.unwrap_or(previous);
            end += header.map_or(body.len(), |header| header.size_bytes());
            Some(Part { range: start..end, starts_append: flags & Self::STARTS_APPEND != 0, header, body })
        })
    }

    /// Returns the positions at which the appends start.
    pub fn starts(&self) -> impl Iterator<Item = usize> {
        self.parts().filter(|part| part.starts_append).map(|part| part.range.start)
    }

    /// Appends the original bytes at the positions `range` to `out`.
    pub fn unpack(&self, range: Range<usize>, out: &mut Vec<u8>) {
        let parts = self.parts().skip_while(|part| part.range.end <= range.start);
        for part in parts.take_while(|part| part.range.start < range.end) {
            let from = range.start.saturating_sub(part.range.start);
            let to = range.end.min(part.range.end) - part.range.start;
            let Some(header) = part.header else {
                out.extend_from_slice(&part.body[from..to]);
                continue;
            };
            let start = out.len();
            out.extend_from_slice(&header.encode());
            if to > HEADER_BYTES {
                unpack_records(part.body, out);
            }
            out.truncate(start + to);
            out.drain(start..start + from);
        }
    }

    /// Returns the memory in use, in bytes.
    #[cfg(test)]
    pub fn packed_len(&self) -> usize {
        self.code.len()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::log::BatchBuilder;

    /// Returns a batch of generated records, 50 in each millisecond.
    fn generated(ids: Range<u64>, key: Option<&[u8]>) -> Bytes {
        let mut builder = BatchBuilder::new().base_offset(ids.start as i64).producer(7, 0, ids.start as i32);
        for id in ids {
            let mut value = [0; 100];
            value[..ID_BYTES].copy_from_slice(&id.to_be_bytes());
            builder.push(1_000 + id as i64 / 50, key, Some(&value), &[]);
        }
        builder.build()
    }

    #[test]
    fn a_batch_of_generated_records_takes_fewer_than_50_bytes() {
        let appends: Vec<_> = (0..20).map(|n| generated(n * 134..(n + 1) * 134, None)).collect();
        let size = PackedAppends::new(appends.iter()).packed_len();
        assert!(size < 20 * 50, "{size}");
    }

    #[test]
    fn a_record_with_a_longer_varint_than_necessary_is_restored() {
        let mut batch = generated(0..1, None).to_vec();
        // The timestamp delta follows the length, of two bytes, and the attributes.
        batch.insert(HEADER_BYTES + 3, 0x80);
        batch[HEADER_BYTES] += 2;
        let batch = BatchHeader::parse(&batch).unwrap().sealed(batch);
        let mut out = Vec::new();
        PackedAppends::new([&batch].into_iter()).unpack(0..batch.len(), &mut out);
        assert_eq!(out, batch);
    }

    /// One to three batches, perhaps cut off and with a changed byte.
    fn append() -> impl Strategy<Value = Bytes> {
        let batch = (0..600u64, 0..80u64, any::<bool>())
            .prop_map(|(first, count, has_key)| generated(first..first + count, has_key.then_some(b"k1")));
        let change = proptest::option::of((0..200usize, any::<u8>()));
        (proptest::collection::vec(batch, 1..4), change, proptest::option::of(1..300usize)).prop_map(
            |(batches, change, len)| {
                let mut bytes = batches.concat();
                if let Some((byte, value)) = change.and_then(|(at, value)| Some((bytes.get_mut(at)?, value)))
                {
                    *byte = value;
                }
                bytes.truncate(len.unwrap_or(usize::MAX));
                bytes.into()
            },
        )
    }

    proptest! {
            #[test]
            fn every_range_and_every_start_of_an_append_is_restored(
                appends in proptest::collection::vec(append(), 1..5),
                ends in any::<[prop::sample::Index; 2]>(),
            ) {
                let packed = PackedAppends::new(appends.iter());
    let all = appends.concat();
                let [first, second] = ends.map(|end| end.index(all.len() + 1));
                for range in [0..all.len(), first.min(second)..first.max(second)] {
                    let mut out = Vec::new();
                    packed.unpack(range.clone(), &mut out);
                    prop_assert_eq!(&out[..], &all[range]);
                }
                let starts = (0..appends.len()).map(|count| appends[..count].concat().len());
                prop_assert!(packed.starts().eq(starts));
            }
        }
}

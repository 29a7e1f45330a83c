//! Corrupt compressed batches, which a broker decompresses for a timestamp lookup. Memory use must be bounded
//! whatever they contain. The lookup must return an offset, unless all records are readable and earlier than
//! the timestamp.

use std::io::Write;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use kafkasim_broker::ids::*;
use kafkasim_broker::log::*;
use kafkasim_broker::time::Instant;
use kafkasim_broker::{MemoryDisk, Outbox};
use lz4_flex::frame::FrameEncoder;
use proptest::collection::vec;
use proptest::prelude::*;

use super::cases;
use super::mutations::{mutated, mutation};

/// The memory limit. A batch is decompressed up to 64 MiB, the buffer doubles as it grows, and zstd also
/// needs a window.
const MAX_BYTES: u64 = 300 << 20;
const GZIP: u8 = 1;

fn gzip(body: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body).expect("memory");
    encoder.finish().expect("memory")
}

fn compressed(codec: u8, body: &[u8]) -> Vec<u8> {
    match codec {
        GZIP => gzip(body),
        2 => snap::raw::Encoder::new().compress_vec(body).expect("a short body"),
        3 => {
            let mut encoder = FrameEncoder::new(Vec::new());
            encoder.write_all(body).expect("memory");
            encoder.finish().expect("memory")
        }
        _ => ruzstd::encoding::compress_to_vec(body, ruzstd::encoding::CompressionLevel::Fastest),
    }
}

/// Returns the largest timestamp in a compressed body, if all its records can be read. Like the lookup, it does not
/// read their headers.
fn latest(codec: u8, body: &[u8]) -> Option<i64> {
    let batch = batches(batch(codec, body)).next()?.ok()?;
    batch.map_records(|record| record.timestamp)?.into_iter().max()
}

fn plain() -> Bytes {
    let mut builder = BatchBuilder::new();
    for n in 0..20 {
        builder.push(n, Some(b"key"), Some(b"the same value again"), &[(b"a", None)]);
    }
    builder.build()
}

/// Builds a batch with the header of `plain` and the given body, as a client would send it.
fn batch(codec: u8, body: &[u8]) -> Bytes {
    let mut bytes = [&plain()[..HEADER_BYTES], body].concat();
    let length = bytes.len() as u32 - 12;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    bytes[22] = codec;
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes.into()
}

/// Appends the batch to a log and looks up a timestamp in its middle. Returns the result and the memory used.
fn look_up_timestamp(batch: Bytes) -> (Option<(i64, Offset)>, u64) {
    let mut disk = MemoryDisk::new();
    let mut out = Outbox::default();
    let now = Instant(1_000_000);
    let id = LogId { partition: TopicPartition::new("orders", 0), topic_id: Uuid::from_u128(7) };
    let hints = RecoveryHints::default();
    let mut log =
        PartitionLog::open(id, LogSettings::default(), hints, now, &mut disk, &mut out).expect("a new log");
    let mut reported = None;
    let taken = allocation_counter::measure(|| {
        // A follower copies, without decompressing, even a batch that a leader would reject.
        let appended = log.append_as_leader(batch.clone(), 0, now, &mut disk, &mut out);
        appended.or_else(|_| log.append_as_follower(batch, now, &mut disk, &mut out)).expect("a good header");
        reported = log.offset_for_timestamp(10, &disk).expect("a disk that works")
    });
    (reported, taken.bytes_max)
}

proptest! {
    #![proptest_config(cases(1_000))]

    #[test]
    fn corrupt_compressed_bodies_are_handled_in_bounded_memory(codec in 1u8..=4, changes in vec(mutation(), 0..4)) {
        let good = compressed(codec, &plain()[HEADER_BYTES..]);
        let bytes = mutated(&good, &changes);
        let (reported, taken) = look_up_timestamp(batch(codec, &bytes));
        prop_assert!(taken <= MAX_BYTES, "codec {codec} took {taken} bytes");
        match reported {
            Some((_, offset)) => prop_assert!((0..20).contains(&offset), "{offset}"),
            None => prop_assert!(latest(codec, &bytes).is_some_and(|latest| latest < 10)),
        }
        if bytes == good {
            prop_assert_eq!(reported, Some((10, 10)));
        }
    }
}

/// Each empty header takes two bytes, and about a thousandth of that when compressed.
#[test]
fn a_record_with_millions_of_headers_costs_no_more_than_its_bytes() {
    const HEADERS: u32 = 30_000_000;
    let varint = |mut number: u32| {
        let mut bytes = Vec::new();
        number *= 2; // zigzag
        while number >= 0x80 {
            bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        bytes.push(number as u8);
        bytes
    };
    // Attributes, timestamp delta, offset delta, an empty key and an empty value; then empty headers.
    let record = [&[0; 5][..], &varint(HEADERS), &vec![0; 2 * HEADERS as usize]].concat();
    let body = gzip(&[&varint(record.len() as u32), &record[..]].concat());
    let (reported, taken) = look_up_timestamp(batch(GZIP, &body));
    assert!(taken <= MAX_BYTES, "{} bytes took {taken}", body.len());
    assert!(reported.is_some());
}

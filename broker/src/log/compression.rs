//! Compression codecs for record batches.

use std::borrow::Cow;
use std::io::{Read, Write};

use bytes::Bytes;

use super::batch::{Batch, BatchError, BatchHeader, COMPRESSION_MASK, HEADER_BYTES, batches};
use super::record::Records;

/// Codec id of zstd, the highest valid id.
pub(crate) const ZSTD: i16 = 4;
/// Maximum decompressed size of a batch, in bytes.
const MAX_DECOMPRESSED_BYTES: usize = 64 << 20;
/// Upper bound on snappy's compression ratio: 3 bytes of input copy at most 64 bytes.
const SNAPPY_MAX_RATIO: usize = 32;
/// Magic bytes of the Java client's snappy framing (`org.xerial.snappy`). Two version fields and
/// length-prefixed blocks follow.
const XERIAL: &[u8] = b"\x82SNAPPY\0";
const XERIAL_VERSIONS: [u8; 8] = [0, 0, 0, 1, 0, 0, 0, 1];
const XERIAL_BLOCK: usize = 32 << 10;

/// A compression codec, with its id in a batch's attributes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    /// No compression.
    None = 0,
    /// gzip.
    Gzip = 1,
    /// Snappy.
    Snappy = 2,
    /// LZ4 (KIP-57).
    Lz4 = 3,
    /// Zstandard (KIP-110).
    Zstd = 4,
}

impl Batch {
    /// Returns the batch with the same records in another codec, and with a new CRC.
    ///
    /// # Errors
    ///
    /// `Compressed` if the records cannot be decompressed.
    pub fn with_codec(self, codec: Codec) -> Result<Batch, BatchError> {
        let id = codec as i16;
        if self.header.compression() == id {
            return Ok(self);
        }
        let plain = DecompressedBatch::of(&self)?.body;
        let body = match codec {
            Codec::None => plain,
            _ => compressed(id, &plain).ok_or(BatchError::Compressed(id))?.into(),
        };
        let header =
            BatchHeader { attributes: self.header.attributes & !COMPRESSION_MASK | id, ..self.header };
        Batch::parse(&header.sealed([&[0; HEADER_BYTES], &*body].concat()))
    }

    /// Returns the batch without compression, so that [`Batch::records`] can read it.
    ///
    /// # Errors
    ///
    /// `Compressed` if the records cannot be decompressed.
    pub fn decompress(self) -> Result<Batch, BatchError> {
        self.with_codec(Codec::None)
    }
}

/// Splits `records` into batches without compression. It ends before the first batch that is incomplete or malformed.
pub fn readable_batches(records: Bytes) -> impl Iterator<Item = Batch> {
    batches(records).map_while(|batch| batch.and_then(Batch::decompress).ok())
}

/// A batch with its records decompressed, if they were compressed.
pub(super) struct DecompressedBatch<'a> {
    header: &'a BatchHeader,
    body: Cow<'a, [u8]>,
}

impl<'a> DecompressedBatch<'a> {
    /// Decompresses the batch if needed. Fails with `Compressed` if decompression fails.
    pub fn of(batch: &'a Batch) -> Result<Self, BatchError> {
        let body = match batch.header.compression() {
            0 => batch.body().into(),
            codec => decompressed(codec, batch.body()).ok_or(BatchError::Compressed(codec))?.into(),
        };
        Ok(DecompressedBatch { header: &batch.header, body })
    }

    /// Returns an iterator over the records, without their record headers.
    pub fn records(&self) -> Records<'_> {
        Records::of_decompressed(self.header, &self.body)
    }
}

/// Decompresses `body` with the codec id from a batch's attributes: gzip, snappy, lz4 (KIP-57) or zstd
/// (KIP-110).
pub(super) fn decompressed(codec: i16, body: &[u8]) -> Option<Vec<u8>> {
    match codec {
        1 => read(flate2::read::MultiGzDecoder::new(body)),
        2 => snappy(body),
        3 => read(lz4_flex::frame::FrameDecoder::new(body)),
        ZSTD => read(ruzstd::decoding::StreamingDecoder::new(body).ok()?),
        _ => None,
    }
}

/// Compresses `body` with the given codec id, using the Java client's framing.
pub(super) fn compressed(codec: i16, body: &[u8]) -> Option<Vec<u8>> {
    match codec {
        1 => {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
            encoder.write_all(body).ok()?;
            encoder.finish().ok()
        }
        2 => body.chunks(XERIAL_BLOCK).try_fold([XERIAL, &XERIAL_VERSIONS].concat(), |mut bytes, block| {
            let block = snap::raw::Encoder::new().compress_vec(block).ok()?;
            bytes.extend((block.len() as u32).to_be_bytes());
            bytes.extend(block);
            Some(bytes)
        }),
        3 => {
            let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
            encoder.write_all(body).ok()?;
            encoder.finish().ok()
        }
        ZSTD => Some(ruzstd::encoding::compress_to_vec(body, ruzstd::encoding::CompressionLevel::Fastest)),
        _ => None,
    }
}

fn read(decoder: impl Read) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    decoder.take(MAX_DECOMPRESSED_BYTES as u64 + 1).read_to_end(&mut bytes).ok()?;
    if bytes.len() <= MAX_DECOMPRESSED_BYTES { Some(bytes) } else { None }
}

fn snappy(body: &[u8]) -> Option<Vec<u8>> {
    let Some(framed) = body.strip_prefix(XERIAL) else { return snappy_block(body) };
    let mut rest = framed.get(XERIAL_VERSIONS.len()..)?;
    let mut bytes = Vec::new();
    while let Some((length, tail)) = rest.split_first_chunk() {
        let (block, tail) = tail.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        bytes.extend(snappy_block(block)?);
        if bytes.len() > MAX_DECOMPRESSED_BYTES {
            return None;
        }
        rest = tail;
    }
    Some(bytes)
}

fn snappy_block(block: &[u8]) -> Option<Vec<u8>> {
    let claimed = snap::raw::decompress_len(block).ok()?;
    let is_possible = claimed <= MAX_DECOMPRESSED_BYTES && claimed / SNAPPY_MAX_RATIO <= block.len();
    if is_possible { snap::raw::Decoder::new().decompress_vec(block).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::super::fixture::Fixture;
    use super::super::{AppendError, BatchBuilder, HEADER_BYTES, LogSettings};
    use super::*;
    use crate::config::CleanupPolicy;

    const TEXT: &[u8] = b"what is said again and again and again takes little room";

    fn lz4() -> Vec<u8> {
        let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
        encoder.write_all(TEXT).unwrap();
        encoder.finish().unwrap()
    }

    fn gzip() -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(TEXT).unwrap();
        encoder.finish().unwrap()
    }

    /// Returns snappy data in the Java client's framing, with two blocks.
    fn xerial() -> Vec<u8> {
        let mut bytes = [XERIAL, &[0, 0, 0, 1, 0, 0, 0, 1]].concat();
        for part in [&TEXT[..20], &TEXT[20..]] {
            let block = snap::raw::Encoder::new().compress_vec(part).unwrap();
            bytes.extend((block.len() as u32).to_be_bytes());
            bytes.extend(block);
        }
        bytes
    }

    /// Returns a snappy batch of five records without keys, with timestamps one second apart.
    fn batch() -> Vec<u8> {
        let mut builder = BatchBuilder::new();
        for second in 0..5 {
            builder.push(second * 1_000, None, Some(TEXT), &[]);
        }
        let plain = builder.build();
        let body = snap::raw::Encoder::new().compress_vec(&plain[HEADER_BYTES..]).unwrap();
        let mut bytes = [&plain[..HEADER_BYTES], &body].concat();
        let length = (bytes.len() - 12) as u32;
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[22] = 2;
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        bytes
    }

    #[test]
    fn every_codec_of_kafka_is_read_and_a_damaged_body_is_not() {
        let snappy = snap::raw::Encoder::new().compress_vec(TEXT).unwrap();
        let zstd = ruzstd::encoding::compress_to_vec(TEXT, ruzstd::encoding::CompressionLevel::Fastest);
        for (codec, body) in [(1, gzip()), (2, snappy), (2, xerial()), (3, lz4()), (4, zstd)] {
            assert_eq!(decompressed(codec, &body).as_deref(), Some(TEXT), "codec {codec}");
            assert_eq!(decompressed(codec, &body[..body.len() * 2 / 3]), None, "a part of codec {codec}");
        }
        assert_eq!(decompressed(5, TEXT), None);
    }

    #[test]
    fn a_time_is_found_inside_of_a_compressed_batch() {
        let mut log = Fixture::new(LogSettings::default());
        log.append(batch().into(), 0).unwrap();
        assert_eq!(log.log.offset_for_timestamp(2_001, &log.disk), Ok(Some((3_000, 3))));
        assert_eq!(log.log.max_timestamp(&log.disk), Ok(Some((4_000, 4))));
    }

    #[test]
    fn a_compacted_log_requires_keys_in_compressed_batches_too() {
        let cleanup_policy = CleanupPolicy { deletes: true, compacts: true };
        let mut log = Fixture::new(LogSettings { cleanup_policy, ..Default::default() });
        assert!(
            matches!(log.append(batch().into(), 0), Err(AppendError::Records(errors)) if errors.len() == 5)
        );
    }

    #[test]
    fn huge_declared_size_is_rejected_without_allocating() {
        let claims_4_gib = [0xff, 0xff, 0xff, 0xff, 0x0f, 0];
        assert_eq!(decompressed(2, &claims_4_gib), None);
        let claims_32_mib = [0x80, 0x80, 0x80, 0x10, 0];
        assert_eq!(decompressed(2, &claims_32_mib), None);
    }
}

//! Generates valid frames for every API and version without per-API code, by feeding the decoder short random
//! sequences of small numbers and names until one decodes.

use bytes::{BufMut, Bytes, BytesMut};
use kafkasim_broker::wire::{self, ApiKey};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

/// A frame and the parameters needed to decode it.
#[derive(Debug, Clone)]
pub struct Frame {
    pub api_key: ApiKey,
    pub version: i16,
    pub is_request: bool,
    pub bytes: Bytes,
}

/// The maximum number of attempts per message.
const ATTEMPTS: usize = 1_000_000;
/// How many decodable frames are collected per message. The longest is kept.
const DECODABLE_FRAMES: usize = 4;

/// Typical fragments of messages: counts and lengths in both encodings, names, ids and numbers.
const FRAGMENTS: [&[u8]; 12] = [
    &[0],
    &[0],
    &[1],
    &[2],
    &[0; 4],
    &[0, 0, 0, 1],
    &[0, 0, 0, 2],
    &[0, 6, b'o', b'r', b'd', b'e', b'r', b's'],
    &[7, b'o', b'r', b'd', b'e', b'r', b's'],
    &[0xff; 2],
    &[0xff; 8],
    &[0; 16],
];

/// Returns a request and a response of every API in every version.
pub fn all() -> Vec<Frame> {
    let mut rng = TestRunner::deterministic().new_rng();
    let mut frames = Vec::new();
    for api_key in wire::SUPPORTED.iter().copied() {
        let (min, max) = wire::versions(api_key);
        for (version, is_request) in (min..=max).flat_map(|version| [(version, true), (version, false)]) {
            let found = (0..ATTEMPTS).filter_map(|_| {
                let mut choices = [0; 60];
                let mut body = Vec::with_capacity(512);
                rng.fill_bytes(&mut choices);
                for choice in choices {
                    body.extend_from_slice(FRAGMENTS[choice as usize % FRAGMENTS.len()]);
                }
                decodable(Frame {
                    api_key,
                    version,
                    is_request,
                    bytes: framed(api_key, version, is_request, &body),
                })
            });
            frames.extend(found.take(DECODABLE_FRAMES).max_by_key(|frame| frame.bytes.len()));
        }
    }
    frames
}

/// Returns the frame without trailing bytes, if it decodes to a message.
fn decodable(frame: Frame) -> Option<Frame> {
    let Frame { api_key, version, is_request, bytes } = frame;
    let bytes = if is_request {
        let (head, request) = wire::decode_request(bytes).ok()?;
        wire::encode_request(&request, version, head.correlation_id, &head.client_id?).ok()?
    } else {
        let (correlation_id, response) = wire::decode_response(api_key, version, bytes).ok()?;
        wire::encode_response(&response, version, correlation_id).ok()?
    };
    Some(Frame { api_key, version, is_request, bytes })
}

/// Builds a frame from a header and `body`.
pub fn framed(api_key: ApiKey, version: i16, is_request: bool, body: &[u8]) -> Bytes {
    let mut bytes = BytesMut::zeroed(4);
    let is_flexible = if is_request {
        bytes.put_i16(api_key as i16);
        bytes.put_i16(version);
        api_key.request_header_version(version) >= 2
    } else {
        api_key.response_header_version(version) >= 1
    };
    bytes.put_i32(7); // correlation id
    if is_request {
        bytes.put_i16(0); // client id: empty
    }
    if is_flexible {
        bytes.put_u8(0); // no tagged fields
    }
    bytes.put_slice(body);
    with_actual_length(bytes)
}

/// Sets the frame's length prefix to its actual length.
pub fn with_actual_length(mut frame: BytesMut) -> Bytes {
    if let Some(length) = frame.len().checked_sub(4) {
        frame[..4].copy_from_slice(&(length as u32).to_be_bytes());
    }
    frame.freeze()
}

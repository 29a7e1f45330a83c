//! Decoding any frame yields a message or an error.

use std::sync::OnceLock;

use bytes::{Bytes, BytesMut};
use kafkasim_broker::wire;
use kafkasim_broker::wire::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use proptest::collection::vec;
use proptest::prelude::*;

use super::frames::{self, Frame, framed, with_actual_length};
use super::mutations::{mutated, mutation};
use super::{assert_bounded_memory, cases};

fn good_frames() -> &'static [Frame] {
    static FRAMES: OnceLock<Vec<Frame>> = OnceLock::new();
    FRAMES.get_or_init(frames::all)
}

fn decode(frame: &Frame, bytes: Bytes) {
    if frame.is_request {
        let _ = wire::decode_request(bytes);
    } else {
        let _ = wire::decode_response(frame.api_key, frame.version, bytes);
    }
}

#[test]
fn there_is_a_good_frame_of_every_message() {
    let versions = wire::SUPPORTED.iter().map(|key| wire::versions(*key));
    let count: i16 = versions.map(|(min, max)| 2 * (max - min + 1)).sum();
    assert_eq!(good_frames().len(), count as usize);
}

/// Uses a 256 KiB frame that declares an array with one element per byte, either at the start or after the
/// throttle time that begins most responses.
#[test]
#[ignore = "a campaign"]
fn a_large_frame_does_not_allocate_an_array_that_it_does_not_contain() {
    const BYTES: usize = 1 << 18;
    let plain = (BYTES as u32).to_be_bytes();
    let compact = [0x80, 0x80, (BYTES >> 14) as u8];
    for frame in good_frames() {
        for (before, announced) in [(0, &plain[..]), (4, &plain), (0, &compact), (4, &compact)] {
            let body = [&[0; 4][..before], announced, &[0; BYTES]].concat();
            let bytes = framed(frame.api_key, frame.version, frame.is_request, &body);
            assert_bounded_memory(&bytes, |bytes| decode(frame, bytes));
        }
    }
}

proptest! {
    #![proptest_config(cases(500))]

    #[test]
    fn mutated_frames_decode_or_fail_cleanly(
        frame in prop::sample::select(good_frames()),
        changes in vec(mutation(), 1..4),
        is_relabelled in prop::bool::weighted(0.9),
    ) {
        let bytes = mutated(&frame.bytes, &changes);
        let bytes = if is_relabelled { with_actual_length(bytes) } else { bytes.freeze() };
        assert_bounded_memory(&bytes, |bytes| decode(&frame, bytes));
    }

    #[test]
    fn arbitrary_bytes_decode_or_fail_cleanly(
        api_key in prop::sample::select(wire::SUPPORTED),
        version in 0i16..20,
        bytes in vec(any::<u8>(), 0..200),
    ) {
        let bytes = Bytes::from(bytes);
        let labelled = with_actual_length(BytesMut::from(&[&[0; 4], &bytes[..]].concat()[..]));
        assert_bounded_memory(&bytes, |bytes| _ = wire::decode_request(bytes));
        assert_bounded_memory(&labelled, |bytes| _ = wire::decode_request(bytes));
        assert_bounded_memory(&labelled, |bytes| _ = wire::decode_response(api_key, version, bytes));
        assert_bounded_memory(&bytes, |bytes| _ = wire::decode_versioned::<ConsumerProtocolSubscription>(bytes));
        assert_bounded_memory(&bytes, |bytes| _ = wire::decode_versioned::<ConsumerProtocolAssignment>(bytes));
    }
}

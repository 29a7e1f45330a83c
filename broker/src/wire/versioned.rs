//! Version-prefixed messages embedded in other messages: the subscriptions and assignments that consumers
//! exchange through their coordinator (`ConsumerProtocol`).

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable, Message};

use super::WireError;
use super::bounded::{Layout, decode_bounded};

/// Decodes a version-prefixed message. A version above the highest known one is read as that one, as in
/// Kafka, since newer fields come last.
///
/// # Errors
///
/// `Malformed` if the bytes are invalid.
pub fn decode_versioned<M: Decodable + Message>(mut bytes: Bytes) -> Result<M, WireError> {
    let malformed = |error: String| WireError::Malformed(error);
    let version = bytes.try_get_i16().map_err(|error| malformed(error.to_string()))?;
    if version < M::VERSIONS.min {
        return Err(malformed(format!("version {version}")));
    }
    let version = version.min(M::VERSIONS.max);
    let (message, _) = decode_bounded(bytes, Layout::Plain, |body| M::decode(body, version))
        .map_err(|error| malformed(error.to_string()))?;
    Ok(message)
}

/// Encodes a message, prefixed with its version.
///
/// # Errors
///
/// `Unencodable` if a field that is set does not exist in `version`.
pub fn encode_versioned<M: Encodable>(version: i16, message: &M) -> Result<Bytes, WireError> {
    let mut out = BytesMut::new();
    out.put_i16(version);
    message.encode(&mut out, version).map_err(|error| WireError::Unencodable(error.to_string()))?;
    Ok(out.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::StrBytes;
    use crate::wire::messages::ConsumerProtocolSubscription as Subscription;

    #[test]
    fn a_message_round_trips_and_a_newer_version_is_read_as_the_newest_known() {
        let subscription = Subscription::default().with_topics(vec![StrBytes::from_static_str("orders")]);
        let bytes = encode_versioned(1, &subscription).unwrap();
        assert_eq!(decode_versioned::<Subscription>(bytes).unwrap(), subscription);
        let newest = encode_versioned(Subscription::VERSIONS.max, &subscription).unwrap();
        let mut newer = BytesMut::from(&newest[..]);
        newer[..2].copy_from_slice(&99_i16.to_be_bytes());
        newer.put_u8(7);
        assert_eq!(decode_versioned::<Subscription>(newer.freeze()).unwrap(), subscription);
    }

    #[test]
    fn malformed_messages_are_rejected() {
        for bytes in [&[][..], &[0], &[0, 0], &[255, 255, 0, 0, 0, 0], &[0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0]]
        {
            assert!(decode_versioned::<Subscription>(Bytes::copy_from_slice(bytes)).is_err(), "{bytes:?}");
        }
    }
}

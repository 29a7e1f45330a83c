//! A common interface for encoding and decoding messages, whether they come from `kafka-protocol` or are
//! declared with `record!`.

use bytes::Buf;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request};

use super::WireError;
use super::bounded::BoundedBytes;
use crate::records::{Field, FieldReader, FieldWriter};

/// A message body: the part of a frame after the header.
pub(super) trait Body: Sized {
    /// The lowest and the highest supported version.
    const SUPPORTED_VERSIONS: (i16, i16);

    /// Returns the header version for this version of the message.
    fn header(version: i16) -> i16;

    /// Decodes the message.
    ///
    /// # Errors
    ///
    /// `Malformed` if the bytes are invalid.
    fn take(body: &mut BoundedBytes, version: i16) -> Result<Self, WireError>;

    /// Encodes the message.
    ///
    /// # Errors
    ///
    /// `Unencodable` if the message does not fit this version.
    fn put(&self, out: &mut Vec<u8>, version: i16) -> Result<(), WireError>;

    /// Returns the number of bytes to reserve for encoding the message.
    fn size(&self, version: i16) -> usize;
}

/// A request message, which has an API key.
pub(super) trait HasApiKey {
    /// The request's API key.
    const KEY: i16;
}

impl<R: Request> HasApiKey for R {
    const KEY: i16 = R::KEY;
}

impl<M: Message + HeaderVersion + Decodable + Encodable> Body for M {
    const SUPPORTED_VERSIONS: (i16, i16) = (M::VERSIONS.min, M::VERSIONS.max);

    fn header(version: i16) -> i16 {
        M::header_version(version)
    }

    fn take(body: &mut BoundedBytes, version: i16) -> Result<Self, WireError> {
        M::decode(body, version).map_err(|error| WireError::Malformed(error.to_string()))
    }

    fn put(&self, out: &mut Vec<u8>, version: i16) -> Result<(), WireError> {
        self.encode(out, version).map_err(|error| WireError::Unencodable(error.to_string()))
    }

    fn size(&self, version: i16) -> usize {
        super::size_of(self, version)
    }
}

/// Decodes a message declared with `record!`, in the flexible encoding.
///
/// # Errors
///
/// `Malformed` if the bytes are invalid.
pub(super) fn take_table<F: Field>(body: &mut BoundedBytes, version: i16) -> Result<F, WireError> {
    let mut from = FieldReader::flexible(body.chunk());
    from.version = version;
    let message = from.get().map_err(|error| WireError::Malformed(error.to_string()))?;
    body.advance(body.remaining() - from.remaining());
    Ok(message)
}

/// Encodes a message declared with `record!`, in the flexible encoding.
pub(super) fn put_table(message: &impl Field, out: &mut Vec<u8>, version: i16) {
    let mut bytes = FieldWriter::flexible();
    bytes.version = version;
    bytes.put(message);
    out.extend_from_slice(&bytes.finish());
}

/// Declares two `record!` structs as the request and response of the API with this key, in a range of
/// flexible versions.
macro_rules! api_of_tables {
    ($key:literal versions $min:literal to $max:literal: $request:ident => $response:ident) => {
        impl $crate::wire::body::HasApiKey for $request {
            const KEY: i16 = $key;
        }
        api_of_tables!($request versions $min to $max after header 2);
        api_of_tables!($response versions $min to $max after header 1);
    };
    ($message:ident versions $min:literal to $max:literal after header $header:literal) => {
        impl $crate::wire::body::Body for $message {
            const SUPPORTED_VERSIONS: (i16, i16) = ($min, $max);

            fn header(_: i16) -> i16 {
                $header
            }

            fn take(body: &mut $crate::wire::bounded::BoundedBytes, version: i16) -> Result<Self, $crate::wire::WireError> {
                $crate::wire::body::take_table(body, version)
            }

            fn put(&self, out: &mut Vec<u8>, version: i16) -> Result<(), $crate::wire::WireError> {
                $crate::wire::body::put_table(self, out, version);
                Ok(())
            }

            fn size(&self, _: i16) -> usize {
                0
            }
        }
    };
}
pub(super) use api_of_tables;

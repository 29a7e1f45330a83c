//! One way to read and write a message, whether `kafka-protocol` has it or it is a table of ours.

use bytes::Buf;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Message, Request};

use super::WireError;
use super::bounded::BoundedBytes;
use crate::records::{Field, Reader, Writer};

/// What stands in a frame behind its header.
pub(super) trait Body: Sized {
    /// The oldest and the newest version.
    const SPOKEN: (i16, i16);

    /// The version of the header before it.
    fn header(version: i16) -> i16;

    /// Reads it. Errors: `Malformed`.
    fn take(body: &mut BoundedBytes, version: i16) -> Result<Self, WireError>;

    /// Writes it. Errors: `Unencodable`.
    fn put(&self, out: &mut Vec<u8>, version: i16) -> Result<(), WireError>;

    /// How many bytes to make room for.
    fn size(&self, version: i16) -> usize;
}

/// A request.
pub(super) trait Asks {
    /// Kafka's number of its API.
    const KEY: i16;
}

impl<R: Request> Asks for R {
    const KEY: i16 = R::KEY;
}

impl<M: Message + HeaderVersion + Decodable + Encodable> Body for M {
    const SPOKEN: (i16, i16) = (M::VERSIONS.min, M::VERSIONS.max);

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

/// Reads a message that is a table of ours, in the flexible encoding. Errors: `Malformed`.
pub(super) fn take_table<F: Field>(body: &mut BoundedBytes) -> Result<F, WireError> {
    let mut from = Reader::flexible(body.chunk());
    let message = from.get().map_err(|error| WireError::Malformed(error.to_string()))?;
    body.advance(body.remaining() - from.remaining());
    Ok(message)
}

/// The other way round.
pub(super) fn put_table(message: &impl Field, out: &mut Vec<u8>) {
    let mut bytes = Writer::flexible();
    bytes.put(message);
    out.extend_from_slice(&bytes.finish());
}

/// Declares two tables as request and response of the API with this number, in its version 0.
macro_rules! api_of_tables {
    ($key:literal: $request:ident => $response:ident) => {
        impl $crate::wire::body::Asks for $request {
            const KEY: i16 = $key;
        }
        api_of_tables!($request after header 2);
        api_of_tables!($response after header 1);
    };
    ($message:ident after header $header:literal) => {
        impl $crate::wire::body::Body for $message {
            const SPOKEN: (i16, i16) = (0, 0);

            fn header(_: i16) -> i16 {
                $header
            }

            fn take(body: &mut $crate::wire::bounded::BoundedBytes, _: i16) -> Result<Self, $crate::wire::WireError> {
                $crate::wire::body::take_table(body)
            }

            fn put(&self, out: &mut Vec<u8>, _: i16) -> Result<(), $crate::wire::WireError> {
                $crate::wire::body::put_table(self, out);
                Ok(())
            }

            fn size(&self, _: i16) -> usize {
                0
            }
        }
    };
}
pub(super) use api_of_tables;

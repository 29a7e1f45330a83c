//! The framing of metadata records, and their decoding errors.

use crate::records::Malformed;

/// Version of the frame around a record (`MetadataRecordSerde`).
pub(super) const FRAME_VERSION: u32 = 1;

/// An error in decoding a metadata record. A node that hits one must halt, because it would otherwise diverge
/// from its peers.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The frame's version is not 1.
    #[error("unknown metadata frame version {0}")]
    UnknownFrame(u32),
    /// The record type is unknown.
    #[error("unknown metadata record type {0}")]
    UnknownRecord(u32),
    /// The record type is known, but its version is not.
    #[error("unknown version {version} of metadata record type {api_key}")]
    UnknownVersion { api_key: u32, version: u32 },
    /// The bytes do not follow the format.
    #[error("malformed metadata record: {0}")]
    Malformed(&'static str),
}

impl From<Malformed> for RecordError {
    fn from(Malformed(what): Malformed) -> Self {
        RecordError::Malformed(what)
    }
}

/// Declares all metadata record types. Each has a type id, the one version in which it is encoded, and fields
/// in the syntax of `record!`.
macro_rules! metadata_records {
    ($(
        $(#[$doc:meta])*
        $name:ident = $key:literal, version $version:literal => $body:ident { $($fields:tt)* }
            $(tagged { $($tagged:tt)* })?;
    )+) => {
        /// A record of the metadata log, in Kafka's own binary format: frame version, type, version (all
        /// unsigned varints), then the message with flexible fields (KIP-482, KIP-746).
        ///
        /// Differs from Kafka: each metadata record is written and read in one version, whatever
        /// `metadata.version` is.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum MetadataRecord { $($(#[$doc])* $name($body),)+ }

        $(
            $crate::records::record! {
                $(#[$doc])*
                ///
                #[doc = concat!("Kafka's `", stringify!($body), "`, version ", $version, ".")]
                pub struct $body { $($fields)* } $(tagged { $($tagged)* })?
            }

            impl From<$body> for MetadataRecord { fn from(body: $body) -> Self { MetadataRecord::$name(body) } }
        )+

        impl MetadataRecord {
            /// Encodes the record as it is stored in the metadata log, as a log record's value.
            pub fn encode(&self) -> ::bytes::Bytes {
                let mut out = $crate::records::FieldWriter::flexible();
                out.varint(FRAME_VERSION);
                match self {
                    $(MetadataRecord::$name(body) => {
                        out.varint($key);
                        out.varint($version);
                        out.put(body);
                    })+
                }
                out.finish()
            }

            /// Decodes a metadata record.
            ///
            /// # Errors
            ///
            /// Fails if the bytes are malformed or of an unknown type or version. See [`RecordError`].
            pub fn decode(bytes: ::bytes::Bytes) -> Result<MetadataRecord, RecordError> {
                let mut from = $crate::records::FieldReader::flexible(&bytes);
                let frame = from.varint()?;
                if frame != FRAME_VERSION {
                    return Err(RecordError::UnknownFrame(frame));
                }
                let api_key = from.varint()?;
                let version = from.varint()?;
                let record = match (api_key, version) {
                    $(($key, $version) => MetadataRecord::$name(from.get()?),)+
                    $(($key, _) => return Err(RecordError::UnknownVersion { api_key, version }),)+
                    _ => return Err(RecordError::UnknownRecord(api_key)),
                };
                from.finish()?;
                Ok(record)
            }
        }
    };
}
pub(super) use metadata_records;

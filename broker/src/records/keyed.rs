//! The records of a coordinator's log. The key holds the record type and identifies the subject. A record
//! without a value is a tombstone, which deletes the key.

use bytes::Bytes;

use super::{Field, FieldReader, FieldWriter, Malformed};

/// The records of one coordinator's log; declared with `coordinator_records!`.
pub trait Keyed: Sized {
    /// Returns the record type, with which the key starts.
    fn kind(&self) -> i16;

    /// Writes the key's fields after the record type.
    fn write_key(&self, key: &mut FieldWriter);

    /// Returns the encoded value, or `None` for a tombstone.
    fn value(&self) -> Option<Bytes>;

    /// Decodes a record from the rest of its key and its value. Returns `None` for an unknown record type.
    fn read(kind: i16, key: &mut FieldReader<'_>, value: Option<&[u8]>) -> Result<Option<Self>, Malformed>;
}

/// Encodes a record as its key and value in the log.
pub fn encode(record: &impl Keyed) -> (Bytes, Option<Bytes>) {
    let mut key = FieldWriter::plain();
    key.put(&record.kind());
    record.write_key(&mut key);
    (key.finish(), record.value())
}

/// Decodes a record from its key and value. Returns `None` for an unknown record type (KIP-915).
///
/// # Errors
///
/// Fails if the bytes end early or are invalid, or if the value's version is not the one that this code
/// writes.
pub fn decode<K: Keyed>(key: &[u8], value: Option<&[u8]>) -> Result<Option<K>, Malformed> {
    let mut key = FieldReader::plain(key);
    K::read(key.get()?, &mut key, value)
}

/// Encodes a record value, prefixed with its version.
pub fn write_value(mut out: FieldWriter, version: i16, value: &impl Field) -> Bytes {
    out.put(&version);
    value.write_struct(&mut out);
    out.finish()
}

/// Decodes a version-prefixed record value.
///
/// # Errors
///
/// Fails if the version is not `version` or the value is malformed.
pub fn read_value<F: Field>(mut from: FieldReader<'_>, version: i16) -> Result<F, Malformed> {
    if from.get::<i16>()? == version {
        F::read_struct(&mut from)
    } else {
        Err(Malformed("a value of an unknown version"))
    }
}

/// Declares the record types of a coordinator's log. Each entry gives the key's fields, the record type
/// number (and older numbers with the same meaning), the value type, and the value's encoding and version.
///
/// `including` embeds other such enums, whose records belong to an owner such as a group. The owner's name
/// comes first in their keys.
macro_rules! coordinator_records {
    (
        $(#[$meta:meta])* $visible:vis enum $records:ident {
            $(
                $(#[$doc:meta])*
                $record:ident { $($key:ident: $ktype:ty),* } = $kind:literal $(| $older:literal)*
                    => $value:ty, $encoding:ident $version:literal;
            )+
        } $(including {
            $($(#[$idoc:meta])* $included:ident { $owner:ident: $otype:ty, record: $inner:ty })+
        })?
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        $visible enum $records {
            $($(#[$doc])* $record { $($key: $ktype,)* value: Option<$value> },)+
            $($($(#[$idoc])* $included { $owner: $otype, record: $inner },)+)?
        }

        impl $crate::records::Keyed for $records {
            fn kind(&self) -> i16 {
                match self {
                    $($records::$record { .. } => $kind,)+
                    $($($records::$included { record, .. } => record.kind(),)+)?
                }
            }

            fn write_key(&self, out: &mut $crate::records::FieldWriter) {
                match self {
                    $($records::$record { $($key,)* .. } => { $(out.put($key);)* })+
                    $($($records::$included { $owner, record } => record.write_key(out.put($owner)),)+)?
                }
            }

            fn value(&self) -> Option<::bytes::Bytes> {
                use $crate::records::{FieldWriter, write_value};
                match self {
                    $($records::$record { value, .. } => {
                        value.as_ref().map(|value| write_value(FieldWriter::$encoding(), $version, value))
                    })+
                    $($($records::$included { record, .. } => record.value(),)+)?
                }
            }

            fn read(
                kind: i16,
                key: &mut $crate::records::FieldReader<'_>,
                value: Option<&[u8]>,
            ) -> Result<Option<Self>, $crate::records::Malformed> {
                use $crate::records::{FieldReader, read_value};
                let found = match kind {
                    $($kind $(| $older)* => Some($records::$record {
                        $($key: key.get()?,)*
                        value: value.map(|value| read_value(FieldReader::$encoding(value), $version)).transpose()?,
                    }),)+
                    _ => None,
                };
                $($(if found.is_none() {
                    // An unknown record type may have any key, so fail on the owner only for known types.
                    let mut key = key.clone();
                    let $owner = key.get();
                    if let Some(record) = <$inner>::read(kind, &mut key, value)? {
                        return Ok(Some($records::$included { $owner: $owner?, record }));
                    }
                })+)?
                Ok(found)
            }
        }
    };
}
pub(crate) use coordinator_records;

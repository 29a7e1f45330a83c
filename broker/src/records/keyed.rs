//! Records of a coordinator's log: a key that says of what kind the record is and whom it is about, and a value. Without one
//! the record is a tombstone: what it names is gone.

use bytes::Bytes;

use super::{Field, Malformed, Reader, Writer};

/// The records of one coordinator's log; declared with `coordinator_records!`.
pub trait Keyed: Sized {
    /// The number of its kind, with which the key begins.
    fn kind(&self) -> i16;

    /// Writes the rest of the key.
    fn write_key(&self, key: &mut Writer);

    /// The bytes of the value.
    fn value(&self) -> Option<Bytes>;

    /// Reads the rest of the key, and the value. `None`: the kind is unknown.
    fn read(kind: i16, key: &mut Reader<'_>, value: Option<&[u8]>) -> Result<Option<Self>, Malformed>;
}

/// Key and value as they stand in the log.
pub fn encode(record: &impl Keyed) -> (Bytes, Option<Bytes>) {
    let mut key = Writer::plain();
    key.put(&record.kind());
    record.write_key(&mut key);
    (key.finish(), record.value())
}

/// The other way round. `None`: a kind that is not known here (KIP-915). Errors: the bytes end early or hold what cannot be
/// there, or the value has another version than the one that is written.
pub fn decode<K: Keyed>(key: &[u8], value: Option<&[u8]>) -> Result<Option<K>, Malformed> {
    let mut key = Reader::plain(key);
    K::read(key.get()?, &mut key, value)
}

/// A value and its version before it.
pub fn write_value(mut out: Writer, version: i16, value: &impl Field) -> Bytes {
    out.put(&version);
    value.write_struct(&mut out);
    out.finish()
}

/// The other way round.
pub fn read_value<F: Field>(mut from: Reader<'_>, version: i16) -> Result<F, Malformed> {
    match from.get::<i16>()? == version {
        true => F::read_struct(&mut from),
        false => Err(Malformed("a value of an unknown version")),
    }
}

/// Declares the kinds of records of a coordinator's log: the fields of the key, its number (and older ones that mean the
/// same), the value, the value's encoding and version.
///
/// `including` names tables whose records are about something that this one names: its name comes first in their keys.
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

            fn write_key(&self, out: &mut $crate::records::Writer) {
                match self {
                    $($records::$record { $($key,)* .. } => { $(out.put($key);)* })+
                    $($($records::$included { $owner, record } => record.write_key(out.put($owner)),)+)?
                }
            }

            fn value(&self) -> Option<::bytes::Bytes> {
                use $crate::records::{Writer, write_value};
                match self {
                    $($records::$record { value, .. } => {
                        value.as_ref().map(|value| write_value(Writer::$encoding(), $version, value))
                    })+
                    $($($records::$included { record, .. } => record.value(),)+)?
                }
            }

            fn read(
                kind: i16,
                key: &mut $crate::records::Reader<'_>,
                value: Option<&[u8]>,
            ) -> Result<Option<Self>, $crate::records::Malformed> {
                use $crate::records::{Reader, read_value};
                let own = match kind {
                    $($kind $(| $older)* => Some($records::$record {
                        $($key: key.get()?,)*
                        value: value.map(|value| read_value(Reader::$encoding(value), $version)).transpose()?,
                    }),)+
                    _ => None,
                };
                $($(if own.is_none() {
                    // Kinds that nobody knows may have any key.
                    let mut key = key.clone();
                    let $owner = key.get();
                    if let Some(record) = <$inner>::read(kind, &mut key, value)? {
                        return Ok(Some($records::$included { $owner: $owner?, record }));
                    }
                })+)?
                Ok(own)
            }
        }
    };
}
pub(crate) use coordinator_records;

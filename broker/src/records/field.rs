//! The types that a record field can have, and their encodings.

use std::sync::Arc;

use bytes::Bytes;

use super::{FieldReader, FieldWriter, Malformed};
use crate::collections::VecSet;
use crate::ids::{NodeId, Uuid};

/// A value that can be encoded as a field of a record. Types from other modules implement it where they are
/// declared.
pub trait Field: Sized {
    /// Encodes the value.
    fn write(&self, out: &mut FieldWriter);

    /// Decodes a value.
    ///
    /// # Errors
    ///
    /// Fails if the input ends early or holds an invalid value.
    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed>;

    /// Encodes the value as the only field of a struct. Structs override this to encode just themselves.
    fn write_struct(&self, out: &mut FieldWriter) {
        self.write(out);
        out.end(&[]);
    }

    /// Decodes a value that was encoded as the only field of a struct.
    fn read_struct(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let only = Self::read(from)?;
        from.end(&mut [])?;
        Ok(only)
    }
}

macro_rules! numbers {
    ($($number:ident)+) => {
        $(impl Field for $number {
            fn write(&self, out: &mut FieldWriter) {
                out.raw(&self.to_be_bytes());
            }

            fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
                from.array().map($number::from_be_bytes)
            }
        })+
    };
}

numbers! { i8 i16 u16 i32 i64 f64 }

/// Implements `Field` for an enum that is encoded as Kafka's 8-bit code for it (`code` and `from_code`). The
/// second argument is the error message for an unknown code.
macro_rules! coded {
    ($type:ty, $unknown:literal) => {
        impl $crate::records::Field for $type {
            fn write(&self, out: &mut $crate::records::FieldWriter) {
                out.put(&self.code());
            }

            fn read(from: &mut $crate::records::FieldReader<'_>) -> Result<Self, $crate::records::Malformed> {
                Self::from_code(from.get()?).ok_or($crate::records::Malformed($unknown))
            }
        }
    };
}
pub(crate) use coded;

impl Field for bool {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&i8::from(*self));
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        match from.get::<i8>()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Malformed("neither true nor false")),
        }
    }
}

impl Field for Uuid {
    fn write(&self, out: &mut FieldWriter) {
        out.raw(self.as_bytes());
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        from.array().map(Uuid::from_bytes)
    }
}

impl Field for NodeId {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.0);
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        from.get().map(NodeId)
    }
}

macro_rules! texts {
    ($($text:ty)+) => {
        $(impl Field for Option<$text> {
            fn write(&self, out: &mut FieldWriter) {
                out.text(self.as_deref());
            }

            fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
                Ok(from.text()?.map(Into::into))
            }
        }

        impl Field for $text {
            fn write(&self, out: &mut FieldWriter) {
                out.text(Some(self));
            }

            fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
                from.text()?.map(Into::into).ok_or(Malformed("null where text must be"))
            }
        })+
    };
}

texts! { String Arc<str> }

impl Field for Bytes {
    fn write(&self, out: &mut FieldWriter) {
        out.length(Some(self.len()));
        out.raw(self);
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let length = from.length()?.ok_or(Malformed("null where bytes must be"))?;
        from.raw(length).map(Bytes::copy_from_slice)
    }
}

impl<F: Field> Field for Option<Vec<F>> {
    fn write(&self, out: &mut FieldWriter) {
        out.length(self.as_ref().map(Vec::len));
        for field in self.iter().flatten() {
            field.write(out);
        }
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let Some(length) = from.length()? else { return Ok(None) };
        (0..length).map(|_| from.get()).collect::<Result<_, _>>().map(Some)
    }
}

impl<F: Field> Field for Vec<F> {
    fn write(&self, out: &mut FieldWriter) {
        out.length(Some(self.len()));
        for field in self {
            field.write(out);
        }
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        from.get::<Option<_>>()?.ok_or(Malformed("null where a list must be"))
    }
}

impl Field for VecSet<Arc<str>> {
    fn write(&self, out: &mut FieldWriter) {
        out.length(Some(self.len()));
        for field in self {
            field.write(out);
        }
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        Ok(from.get::<Vec<_>>()?.into_iter().collect())
    }
}

/// Encodes topic partitions or subtopology tasks grouped by name: each name once, with its list of numbers.
impl<K: Field + Ord + Clone> Field for Option<VecSet<(K, i32)>> {
    fn write(&self, out: &mut FieldWriter) {
        match self {
            Some(all) => all.write(out),
            None => out.length(None),
        }
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let each = |(name, numbers): (K, Vec<i32>)| numbers.into_iter().map(move |n| (name.clone(), n));
        Ok(from.get::<Option<Vec<_>>>()?.map(|lists| lists.into_iter().flat_map(each).collect()))
    }
}

impl<K: Field + Ord + Clone> Field for VecSet<(K, i32)> {
    fn write(&self, out: &mut FieldWriter) {
        let all: Vec<_> = self.iter().collect();
        let list =
            |same: &[&(K, i32)]| (same[0].0.clone(), same.iter().map(|partition| partition.1).collect());
        out.put(&all.chunk_by(|a, b| a.0 == b.0).map(list).collect::<Vec<(K, Vec<i32>)>>());
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        from.get::<Option<_>>()?.ok_or(Malformed("null where a list must be"))
    }
}

/// A marker for structs declared with `record!`.
pub trait Struct: Field {}

/// A nullable struct starts with a byte that tells whether it is present.
impl<S: Struct> Field for Option<S> {
    fn write(&self, out: &mut FieldWriter) {
        out.put(if self.is_some() { &1_i8 } else { &-1_i8 });
        if let Some(there) = self {
            there.write(out);
        }
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        if from.get::<i8>()? < 0 { Ok(None) } else { from.get().map(Some) }
    }
}

/// A pair is encoded as a struct of two fields.
impl<A: Field, B: Field> Field for (A, B) {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.0).put(&self.1).end(&[]);
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let pair = (from.get()?, from.get()?);
        from.end(&mut [])?;
        Ok(pair)
    }
}

/// A field that exists only in one version of a message. In other versions it has its type's default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InVersion<const VERSION: i16, F>(pub F);

impl<const VERSION: i16, F: Field + Default> Field for InVersion<VERSION, F> {
    fn write(&self, out: &mut FieldWriter) {
        if out.version == VERSION {
            out.put(&self.0);
        }
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        Ok(InVersion(if from.version == VERSION { from.get()? } else { F::default() }))
    }
}

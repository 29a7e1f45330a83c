//! Kafka's two binary encodings of numbers, strings and arrays.
//!
//! Older messages are *plain*: a string has a 16-bit length, everything else a 32-bit length, and -1 means
//! null. Newer messages are *flexible* (KIP-482): lengths are varints, increased by one so that 0 means null,
//! and each struct ends with tagged fields, of which a reader skips the unknown ones.

use bytes::{BufMut, Bytes, BytesMut};

use super::Field;

/// The error for bytes that do not follow the format, with a description of the problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

/// An encoder that writes fields in sequence, in the plain or the flexible encoding.
#[derive(Debug)]
pub struct FieldWriter {
    bytes: BytesMut,
    is_flexible: bool,
    /// The version of the message, 0 by default. Only [`super::InVersion`] depends on it.
    pub version: i16,
}

impl FieldWriter {
    /// Creates a writer for the plain (non-flexible) encoding.
    pub fn plain() -> Self {
        FieldWriter { bytes: BytesMut::new(), is_flexible: false, version: 0 }
    }

    /// Creates a writer for the flexible encoding (KIP-482).
    pub fn flexible() -> Self {
        FieldWriter { bytes: BytesMut::new(), is_flexible: true, version: 0 }
    }

    /// Returns the bytes written.
    pub fn finish(self) -> Bytes {
        self.bytes.freeze()
    }

    /// Writes one field.
    pub fn put(&mut self, field: &impl Field) -> &mut Self {
        field.write(self);
        self
    }

    /// Writes bytes without a length prefix.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.bytes.put_slice(bytes);
    }

    /// Writes an unsigned varint: 7 bits per byte, least significant first.
    pub fn varint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.bytes.put_u8(value as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.put_u8(value as u8);
    }

    /// Writes the length of an array or byte string, or null for `None`. The length always fits, because
    /// stored data came from requests with the same limits.
    pub fn length(&mut self, length: Option<usize>) {
        if self.is_flexible {
            self.varint(length.map_or(0, |length| length as u32 + 1));
        } else {
            self.bytes.put_i32(length.map_or(-1, |length| length as i32));
        }
    }

    /// Writes a nullable string.
    pub fn text(&mut self, text: Option<&str>) {
        if self.is_flexible {
            self.length(text.map(str::len));
        } else {
            self.bytes.put_i16(text.map_or(-1, |text| text.len() as i16));
        }
        self.raw(text.unwrap_or_default().as_bytes());
    }

    /// Ends a struct by writing those of its tagged fields that have a value. They must be sorted by tag.
    /// Writes nothing in the plain encoding.
    pub fn end(&mut self, tagged: &[(u32, Option<Bytes>)]) {
        if !self.is_flexible {
            return;
        }
        self.varint(tagged.iter().filter(|(_, value)| value.is_some()).count() as u32);
        for (tag, value) in tagged {
            let Some(value) = value else { continue };
            self.varint(*tag);
            self.varint(value.len() as u32);
            self.raw(value);
        }
    }
}

/// Encodes a tagged field, or returns `None` if it has its default value and is omitted.
pub fn tagged<F: Field + Default + PartialEq>(field: &F) -> Option<Bytes> {
    if *field == F::default() {
        return None;
    }
    let mut out = FieldWriter::flexible();
    out.put(field);
    Some(out.finish())
}

/// A decoder that reads fields in sequence. Every read fails if the input ends early.
#[derive(Debug, Clone)]
pub struct FieldReader<'a> {
    rest: &'a [u8],
    is_flexible: bool,
    /// The version of the message, 0 by default. Only [`super::InVersion`] depends on it.
    pub version: i16,
}

impl<'a> FieldReader<'a> {
    /// Creates a reader for the plain (non-flexible) encoding.
    pub fn plain(bytes: &'a [u8]) -> Self {
        FieldReader { rest: bytes, is_flexible: false, version: 0 }
    }

    /// Creates a reader for the flexible encoding (KIP-482).
    pub fn flexible(bytes: &'a [u8]) -> Self {
        FieldReader { rest: bytes, is_flexible: true, version: 0 }
    }

    /// Reads one field.
    pub fn get<F: Field>(&mut self) -> Result<F, Malformed> {
        F::read(self)
    }

    /// Returns the number of unread bytes.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Checks that all input has been read.
    ///
    /// # Errors
    ///
    /// Fails if bytes are left over.
    pub fn finish(self) -> Result<(), Malformed> {
        if self.rest.is_empty() { Ok(()) } else { Err(Malformed("bytes after the record")) }
    }

    /// Reads the next `length` bytes without decoding them.
    pub fn raw(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(Malformed("record cut short"))?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads the next `N` bytes into an array.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        Ok(self.raw(N)?.try_into().expect("the slice has exactly N bytes"))
    }

    /// Reads an unsigned varint.
    ///
    /// # Errors
    ///
    /// Fails if the input ends early or the value does not fit in 32 bits.
    pub fn varint(&mut self) -> Result<u32, Malformed> {
        let mut value = 0_u64;
        for shift in (0..35).step_by(7) {
            let [byte] = self.array()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u32::try_from(value).map_err(|_| Malformed("varint out of range"));
            }
        }
        Err(Malformed("varint too long"))
    }

    /// Reads the length of an array or byte string, or `None` for null. The length is untrusted and must not
    /// be used to allocate memory.
    pub fn length(&mut self) -> Result<Option<usize>, Malformed> {
        if self.is_flexible {
            Ok(self.varint()?.checked_sub(1).map(|length| length as usize))
        } else {
            Ok(usize::try_from(i32::from_be_bytes(self.array()?)).ok())
        }
    }

    /// Reads a nullable string.
    pub fn text(&mut self) -> Result<Option<&'a str>, Malformed> {
        let length = if self.is_flexible {
            self.length()?
        } else {
            usize::try_from(i16::from_be_bytes(self.array()?)).ok()
        };
        let Some(length) = length else { return Ok(None) };
        std::str::from_utf8(self.raw(length)?).map(Some).map_err(|_| Malformed("text that is not UTF-8"))
    }

    /// Ends a struct by reading its tagged fields into the slots of `tagged`. Each must use all of its bytes.
    /// Unknown tags are skipped.
    pub fn end(&mut self, tagged: &mut [(u32, &mut dyn Slot)]) -> Result<(), Malformed> {
        let count = if self.is_flexible { self.varint()? } else { 0 };
        for _ in 0..count {
            let tag = self.varint()?;
            let length = self.varint()?;
            let mut value = FieldReader::flexible(self.raw(length as usize)?);
            if let Some((_, slot)) = tagged.iter_mut().find(|(field_tag, _)| *field_tag == tag) {
                slot.fill(&mut value)?;
                value.finish()?;
            }
        }
        Ok(())
    }
}

/// The destination of a tagged field, which holds the default value until the field is read.
pub trait Slot {
    /// Reads the field's value into the slot.
    fn fill(&mut self, from: &mut FieldReader<'_>) -> Result<(), Malformed>;
}

impl<F: Field> Slot for F {
    fn fill(&mut self, from: &mut FieldReader<'_>) -> Result<(), Malformed> {
        *self = from.get()?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_match_kafkas_encoding() {
        for (value, bytes) in [
            (0u32, vec![0u8]),
            (127, vec![127]),
            (128, vec![0x80, 1]),
            (u32::MAX, vec![255, 255, 255, 255, 15]),
        ] {
            let mut out = FieldWriter::flexible();
            out.varint(value);
            assert_eq!(out.finish(), bytes);
            assert_eq!(FieldReader::flexible(&bytes).varint(), Ok(value));
        }
    }

    #[test]
    fn a_varint_beyond_32_bits_is_refused() {
        assert!(FieldReader::flexible(&[255, 255, 255, 255, 31]).varint().is_err());
        assert!(FieldReader::flexible(&[255, 255, 255, 255, 255, 1]).varint().is_err());
    }

    #[test]
    fn a_huge_length_does_not_allocate() {
        let truncated = Err(Malformed("record cut short"));
        assert_eq!(FieldReader::flexible(&[255, 255, 255, 255, 15, 1, 2]).get::<Vec<i8>>(), truncated);
        assert_eq!(FieldReader::plain(&[127, 255, 255, 255, 1, 2]).get::<Vec<i8>>(), truncated);
    }
}

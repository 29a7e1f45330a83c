//! Kafka's two encodings of numbers, text and lists.
//!
//! Older messages are *plain*: text has a length of 16 bits, everything else one of 32 bits, and -1 is null. Newer ones are
//! *flexible* (KIP-482): lengths are varints, larger by one so that 0 is null, and each struct ends with tagged fields, of
//! which a reader passes over those that it does not know.

use bytes::{BufMut, Bytes, BytesMut};

use super::Field;

/// The bytes do not follow the format; says what is wrong with them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

/// Writes fields one after the other.
#[derive(Debug)]
pub struct Writer {
    bytes: BytesMut,
    is_flexible: bool,
}

impl Writer {
    /// Writes an older message.
    pub fn plain() -> Self {
        Writer { bytes: BytesMut::new(), is_flexible: false }
    }

    /// Writes a newer message.
    pub fn flexible() -> Self {
        Writer { bytes: BytesMut::new(), is_flexible: true }
    }

    /// What was written.
    pub fn finish(self) -> Bytes {
        self.bytes.freeze()
    }

    /// Writes one field.
    pub fn put(&mut self, field: &impl Field) -> &mut Self {
        field.write(self);
        self
    }

    /// Writes bytes as they are.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.bytes.put_slice(bytes);
    }

    /// Unsigned varint, 7 bits a byte, the lowest first.
    pub fn varint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.bytes.put_u8(value as u8 | 0x80);
            value >>= 7;
        }
        self.bytes.put_u8(value as u8);
    }

    /// The length of a list or of bytes; `None` is null. What is stored came in requests, which have the same limits.
    pub fn length(&mut self, length: Option<usize>) {
        match self.is_flexible {
            true => self.varint(length.map_or(0, |length| length as u32 + 1)),
            false => self.bytes.put_i32(length.map_or(-1, |length| length as i32)),
        }
    }

    /// Text, or null.
    pub fn text(&mut self, text: Option<&str>) {
        match self.is_flexible {
            true => self.length(text.map(str::len)),
            false => self.bytes.put_i16(text.map_or(-1, |text| text.len() as i16)),
        }
        self.raw(text.unwrap_or_default().as_bytes());
    }

    /// Ends a struct with its tagged fields, the lowest tag first: those that have bytes. Plain structs have none.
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

/// The bytes of a tagged field; none if it is as when it is absent.
pub fn tagged<F: Field + Default + PartialEq>(field: &F) -> Option<Bytes> {
    if *field == F::default() {
        return None;
    }
    let mut out = Writer::flexible();
    out.put(field);
    Some(out.finish())
}

/// Reads fields one after the other. Every method fails where the bytes run out.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    rest: &'a [u8],
    is_flexible: bool,
}

impl<'a> Reader<'a> {
    /// Reads an older message.
    pub fn plain(bytes: &'a [u8]) -> Self {
        Reader { rest: bytes, is_flexible: false }
    }

    /// Reads a newer message.
    pub fn flexible(bytes: &'a [u8]) -> Self {
        Reader { rest: bytes, is_flexible: true }
    }

    /// Reads one field.
    pub fn get<F: Field>(&mut self) -> Result<F, Malformed> {
        F::read(self)
    }

    /// How many bytes are not read yet.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// Fails if something is left.
    pub fn finish(self) -> Result<(), Malformed> {
        if self.rest.is_empty() { Ok(()) } else { Err(Malformed("bytes after the record")) }
    }

    /// The next bytes as they are.
    pub fn raw(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(Malformed("record cut short"))?;
        self.rest = rest;
        Ok(taken)
    }

    /// The next bytes, as many as the array has.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        Ok(self.raw(N)?.try_into().expect("as many as were asked for"))
    }

    /// Unsigned varint. Errors also: it does not fit 32 bits.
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

    /// The length of a list or of bytes; `None` is null. It may lie: nobody makes room by it.
    pub fn length(&mut self) -> Result<Option<usize>, Malformed> {
        match self.is_flexible {
            true => Ok(self.varint()?.checked_sub(1).map(|length| length as usize)),
            false => Ok(usize::try_from(i32::from_be_bytes(self.array()?)).ok()),
        }
    }

    /// Text, or null.
    pub fn text(&mut self) -> Result<Option<&'a str>, Malformed> {
        let length = match self.is_flexible {
            true => self.length()?,
            false => usize::try_from(i16::from_be_bytes(self.array()?)).ok(),
        };
        let Some(length) = length else { return Ok(None) };
        std::str::from_utf8(self.raw(length)?).map(Some).map_err(|_| Malformed("text that is not UTF-8"))
    }

    /// Ends a struct: fills in its tagged fields, each to the end of its bytes, and passes over those that are not asked for.
    pub fn end(&mut self, tagged: &mut [(u32, &mut dyn Slot)]) -> Result<(), Malformed> {
        let count = if self.is_flexible { self.varint()? } else { 0 };
        for _ in 0..count {
            let (tag, length) = (self.varint()?, self.varint()?);
            let mut value = Reader::flexible(self.raw(length as usize)?);
            if let Some((_, slot)) = tagged.iter_mut().find(|(known, _)| *known == tag) {
                slot.fill(&mut value)?;
                value.finish()?;
            }
        }
        Ok(())
    }
}

/// Where a tagged field goes: the field as it is when it is absent.
pub trait Slot {
    /// It is there.
    fn fill(&mut self, from: &mut Reader<'_>) -> Result<(), Malformed>;
}

impl<F: Field> Slot for F {
    fn fill(&mut self, from: &mut Reader<'_>) -> Result<(), Malformed> {
        *self = from.get()?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_are_kafkas() {
        for (value, bytes) in [
            (0u32, vec![0u8]),
            (127, vec![127]),
            (128, vec![0x80, 1]),
            (u32::MAX, vec![255, 255, 255, 255, 15]),
        ] {
            let mut out = Writer::flexible();
            out.varint(value);
            assert_eq!(out.finish(), bytes);
            assert_eq!(Reader::flexible(&bytes).varint(), Ok(value));
        }
    }

    #[test]
    fn a_varint_beyond_32_bits_is_refused() {
        assert!(Reader::flexible(&[255, 255, 255, 255, 31]).varint().is_err());
        assert!(Reader::flexible(&[255, 255, 255, 255, 255, 1]).varint().is_err());
    }

    #[test]
    fn a_huge_length_does_not_allocate() {
        let cut = Err(Malformed("record cut short"));
        assert_eq!(Reader::flexible(&[255, 255, 255, 255, 15, 1, 2]).get::<Vec<i8>>(), cut);
        assert_eq!(Reader::plain(&[127, 255, 255, 255, 1, 2]).get::<Vec<i8>>(), cut);
    }
}

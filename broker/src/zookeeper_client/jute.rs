//! Jute, ZooKeeper's binary encoding: big-endian integers, and strings and lists with a 4-byte length.

use bytes::{Buf, Bytes};

/// The error for bytes that are not the expected message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("malformed ZooKeeper message")]
pub struct Malformed;

/// A value with a Jute encoding. A tuple is encoded as a record of its fields.
pub trait Jute: Sized {
    /// Appends the encoding to `out`.
    fn put(&self, out: &mut Vec<u8>);

    /// Removes one value from the start of `input`.
    fn get(input: &mut Bytes) -> Result<Self, Malformed>;
}

/// Removes one value of the inferred type from the start of `input`.
pub fn get<T: Jute>(input: &mut Bytes) -> Result<T, Malformed> {
    T::get(input)
}

/// Returns the bytes that `write` appends, preceded by their length.
pub fn frame(write: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut out = Vec::with_capacity(64);
    0i32.put(&mut out);
    write(&mut out);
    let length = (out.len() - 4) as i32;
    out[..4].copy_from_slice(&length.to_be_bytes());
    out.into()
}

/// Returns the content of a frame, without its length.
pub fn unframe(mut frame: Bytes) -> Result<Bytes, Malformed> {
    get(&mut frame)
}

macro_rules! integers {
    ($($type:ty => $read:ident),+) => {$(
        impl Jute for $type {
            fn put(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }

            fn get(input: &mut Bytes) -> Result<Self, Malformed> {
                input.$read().map_err(|_| Malformed)
            }
        }
    )+};
}
integers!(u8 => try_get_u8, i32 => try_get_i32, u32 => try_get_u32, i64 => try_get_i64, u64 => try_get_u64);

macro_rules! tuples {
    ($(($($field:tt $type:ident),+))+) => {$(
        impl<$($type: Jute),+> Jute for ($($type,)+) {
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)+
            }

            fn get(input: &mut Bytes) -> Result<Self, Malformed> {
                Ok(($($type::get(input)?,)+))
            }
        }
    )+};
}
tuples!((0 A, 1 B) (0 A, 1 B, 2 C) (0 A, 1 B, 2 C, 3 D));

impl Jute for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn get(input: &mut Bytes) -> Result<Self, Malformed> {
        Ok(u8::get(input)? != 0)
    }
}

/// Reads the length of a buffer or list. Null, which has the length -1, is read as empty.
fn length(input: &mut Bytes) -> Result<usize, Malformed> {
    let length = i32::get(input)?.max(0) as usize;
    if length <= input.len() { Ok(length) } else { Err(Malformed) }
}

fn put_buffer(bytes: &[u8], out: &mut Vec<u8>) {
    (bytes.len() as i32).put(out);
    out.extend_from_slice(bytes);
}

impl Jute for Bytes {
    fn put(&self, out: &mut Vec<u8>) {
        put_buffer(self, out);
    }

    fn get(input: &mut Bytes) -> Result<Self, Malformed> {
        let length = length(input)?;
        Ok(input.split_to(length))
    }
}

impl Jute for String {
    fn put(&self, out: &mut Vec<u8>) {
        put_buffer(self.as_bytes(), out);
    }

    fn get(input: &mut Bytes) -> Result<Self, Malformed> {
        String::from_utf8(Bytes::get(input)?.to_vec()).map_err(|_| Malformed)
    }
}

impl<T: Jute> Jute for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as i32).put(out);
        for item in self {
            item.put(out);
        }
    }

    fn get(input: &mut Bytes) -> Result<Self, Malformed> {
        let mut items = Vec::new();
        for _ in 0..length(input)? {
            items.push(get(input)?);
        }
        Ok(items)
    }
}
